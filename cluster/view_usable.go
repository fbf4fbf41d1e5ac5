package cluster

import (
	"slices"

	"weedd/volume"
)

// KnowsUsableSpace reports whether Space.Usable can be relied on. A leader before 0.6.0 does not report it, and it leaves
// out the disks whose size is not known yet.
func (v View) KnowsUsableSpace() bool {
	isUnsized := func(d volume.DiskReport) bool { return d.AllB == 0 && d.Fenced == "" && !d.Missing }
	hasUnsizedDisk := func(n ViewNode) bool { return n.Alive && slices.ContainsFunc(n.Disks, isUnsized) }
	return v.Space.Copies > 0 && !v.AwaitsReports() && !slices.ContainsFunc(v.Nodes, hasUnsizedDisk)
}

// InUsableBytes is the reverse of OnDisks.
func (s ViewSpace) InUsableBytes(onDisks int64) int64 {
	if s.DataShards > 0 {
		return onDisks / int64(s.DataShards+s.ParityShards) * int64(s.DataShards)
	}
	return onDisks / int64(max(s.Copies, 1))
}
