package cluster

import (
	"cmp"
	"slices"

	"weedd/volume"
)

// All returns the volumes of the catalog and the foreign ones.
func (v View) All() []ViewVolume {
	all := slices.Clip(v.Volumes)
	for _, f := range v.Foreign {
		all = append(all, f.ViewVolume)
	}
	return all
}

// SortByLocation sorts nodes by data center, rack and address.
func SortByLocation(nodes []ViewNode) []ViewNode {
	return slices.SortedFunc(slices.Values(nodes), func(a, b ViewNode) int {
		return cmp.Or(cmp.Compare(a.DataCenter, b.DataCenter), cmp.Compare(a.Rack, b.Rack), cmp.Compare(a.URL, b.URL))
	})
}

// Slots returns how many volumes the node can hold.
func (n ViewNode) Slots() (slots int) {
	for _, d := range n.Disks {
		slots += d.Max
	}
	return slots
}

// Coded reports whether any copy of the volume has erasure-coded shards.
func (v ViewVolume) Coded() bool {
	return slices.ContainsFunc(v.Copies, func(c ViewCopy) bool { return c.Report != nil && c.Report.Shards.Data > 0 })
}

// Sum counts the files and bytes in volumes, as their nodes report them.
type Sum struct {
	Files    uint64 // overwritten and deleted ones included
	Deleted  uint64
	Garbage  int64 // bytes of those
	Size     int64 // bytes of one copy
	Physical int64 // bytes of all
}

// Best returns the primary's report on the volume, or else that of the copy with the most
// committed bytes; nil if there is none.
func (v ViewVolume) Best() (best *volume.CopyReport) {
	leads := func(r *volume.CopyReport) int {
		if r.Leads {
			return 1
		}
		return 0
	}
	for _, c := range v.Copies {
		if r := c.Report; r != nil && (best == nil || cmp.Or(leads(r)-leads(best), cmp.Compare(r.Committed, best.Committed), cmp.Compare(r.Files, best.Files)) > 0) {
			best = r
		}
	}
	return best
}

// Sum returns the sum for one volume, based on its best report.
func (v ViewVolume) Sum() (sum Sum) {
	for _, c := range v.Copies {
		if c.Report != nil {
			sum.Physical += c.Report.OnDisk()
		}
	}
	if r := v.Best(); r != nil {
		sum.Files, sum.Deleted, sum.Garbage, sum.Size = r.Files, r.Deleted, r.DeletedB, r.Size
	}
	return sum
}

// Add adds another volume to the sum.
func (s *Sum) Add(o Sum) {
	s.Files += o.Files
	s.Deleted += o.Deleted
	s.Garbage += o.Garbage
	s.Size += o.Size
	s.Physical += o.Physical
}
