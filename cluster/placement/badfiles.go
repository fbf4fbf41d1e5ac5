package placement

import (
	"slices"

	"weedd/volume"
)

// A file with a damaged record on the primary keeps new copies from joining. A copy that the entry
// has forgotten, because its disk was missing, may have the only good bytes.

// hasBadFiles reports whether the primary has files that no holder which is up can repair.
func (vol *Volume) hasBadFiles() bool {
	r := vol.reportFrom(vol.Entry.Primary)
	return r != nil && r.BadFiles != "" && r.Generation == vol.Entry.Generation
}

// rejoinForRepair lets a stray copy join a volume that hasBadFiles, because records are fetched
// only from holders. It takes the place of a shorter copy that joins on its node.
func (p *planner) rejoinForRepair(vol *Volume) (Step, bool) {
	e := vol.Entry
	if !vol.hasBadFiles() || len(e.InSync) >= e.Copies() {
		return Step{}, false
	}
	for _, s := range p.strays[e.Volume] {
		h, r := volume.Holder{Node: s.Node, Copy: s.Report.Copy}, s.Report
		if h.Copy == 0 || !p.isAlive(h) || r.State != volume.CopyHealthy || r.Generation != e.Generation || r.Epoch > e.Epoch || !hasPrefix(r) || p.byID[h.Node].Drain.Node || p.byID[h.Node].Drain.Has(r.Dir) {
			continue
		}
		prevents := func(o volume.Holder) bool {
			other := vol.exactReport(o)
			return o.Copy == h.Copy || o.Node == h.Node && (slices.Contains(e.InSync, o) || other != nil && other.Size >= r.Size)
		}
		if !slices.ContainsFunc(slices.Concat(e.InSync, e.Joining), prevents) {
			d := p.draftOf(vol)
			d.moveToJoining(h)
			d.addReason("the former copy on node %s may have good bytes of damaged files", h.Node)
			return d.toStep()
		}
	}
	return Step{}, false
}

// FindMissingDir finds a directory that cannot be used and was not drained. Any such directory may
// have a copy of any volume that lacks one: an entry forgets a copy that is reported as lost.
func FindMissingDir(v View) (Location, bool) {
	return newCandidates(View{Nodes: v.Nodes}).findMissingDir()
}

func (c *candidates) findMissingDir() (Location, bool) {
	for _, s := range c.all {
		for _, disk := range s.Disks {
			if disk.Missing && s.isStaying() && !s.Drain.Has(disk.Dir) {
				return Location{s.ID, disk.Dir}, true
			}
		}
	}
	return Location{}, false
}

// Location is a node, or one of its directories.
type Location struct {
	Node volume.NodeID
	Dir  string // "" for the whole node
}
