package placement

import (
	"slices"

	"weedd/volume"
)

// New copies get a damaged record of the primary as it is (rule R32). A copy that the entry has forgotten, because
// its node or disk was down, may have the only good bytes.

// hasBadFiles reports whether the primary has files that no holder which is up can repair.
func (vol *Volume) hasBadFiles() bool {
	r := vol.reportFrom(vol.Entry.Primary)
	return r != nil && r.BadFiles != "" && r.Generation == vol.Entry.Generation
}

// AwaitsGoodBytes reports whether vol has damaged files that a node or directory which is down may still repair. Such a
// repair needs the records at their present offsets, so the volume should not be compacted meanwhile.
func AwaitsGoodBytes(v View, vol *Volume) bool {
	if !vol.hasBadFiles() {
		return false
	}
	c := newCandidates(View{Nodes: v.Nodes})
	_, lacksDir := c.findMissingDir()
	mayReportLater := func(s *candidate) bool { return (!s.Alive || !s.Reported) && s.isStaying() }
	return lacksDir || slices.ContainsFunc(c.all, mayReportLater)
}

// rejoinForRepair lets a former copy join again, if the primary has damaged files and the volume lacks copies.
// The former copy may have good bytes of those files, and the primary fetches records only from copies that
// the entry names. It takes the place of a shorter copy that is joining on its node.
func (p *planner) rejoinForRepair(vol *Volume) (Step, bool) {
	e := vol.Entry
	if !vol.hasBadFiles() || len(e.InSync) >= e.Copies() {
		return Step{}, false
	}
	for _, c := range p.formerCopies(vol) {
		h, r := c.holder, c.report
		isInTheWay := func(o volume.Holder) bool {
			other := vol.exactReport(o)
			atLeastAsGood := slices.Contains(e.InSync, o) || other != nil && other.Size >= r.Size
			return o.Node == h.Node && atLeastAsGood
		}
		if !slices.ContainsFunc(slices.Concat(e.InSync, e.Joining), isInTheWay) {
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

// findMissingDir finds a data directory that cannot be used but may come back: it is not drained, and its node stays.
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
