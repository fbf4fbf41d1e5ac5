package placement

import (
	"slices"

	"weedd/volume"
)

// An entry forgets a copy whose disk cannot be reached. If that disk returns, the copy joins again and catches up, like
// one whose node was down (rule R11). A new copy would need the room once more, since the former one stays until the
// volume is whole (rule R14).

// formerCopies lists the copies of vol that its entry does not name, and that could follow its primary.
func (p *planner) formerCopies(vol *Volume) (out []reportedCopy) {
	e := vol.Entry
	for _, s := range p.strays[e.Volume] {
		h := volume.Holder{Node: s.Node, Copy: s.Report.Copy}
		mayStay := p.isAlive(h) && p.byID[h.Node].mayKeepCopyIn(s.Report.Dir)
		if mayStay && s.isSound() && isEarlierStateOf(e, s.Report) && !namesCopy(e, h.Copy) {
			out = append(out, reportedCopy{h, s.Report})
		}
	}
	return out
}

// isSound reports whether s is a healthy copy of ours that is not known to be incomplete or to differ from its volume.
func (s Stray) isSound() bool {
	return s.Report.State == volume.CopyHealthy && !s.Report.IsForeign() && !s.Partial && !s.Unfit
}

// isEarlierStateOf reports whether the copy r has a beginning of the log of e.
func isEarlierStateOf(e *volume.Entry, r *volume.CopyReport) bool {
	return e.Spec.MayBeSameVolume(r.Spec) && r.Generation == e.Generation && r.Epoch <= e.Epoch && hasPrefix(r)
}

// namesCopy reports whether e names the copy on any node. Its disk may have moved to another.
func namesCopy(e *volume.Entry, id volume.CopyID) bool {
	return hasCopyID(e.InSync, id) || hasCopyID(e.Joining, id)
}

func hasCopyID(holders []volume.Holder, id volume.CopyID) bool {
	return slices.ContainsFunc(holders, func(h volume.Holder) bool { return h.Copy == id })
}

// mayKeepCopyIn reports whether dir is not drained, and can be written. It may be full.
func (s *candidate) mayKeepCopyIn(dir string) bool {
	isUnwritable := func(d volume.DiskReport) bool { return d.Dir == dir && d.Fenced != "" && !d.Full }
	return !s.Drain.Node && !s.Drain.Has(dir) && !slices.ContainsFunc(s.Disks, isUnwritable)
}

// rejoinFormerCopy lets a former copy join in addition to those on the nodes in staying, and returns its node. The copy
// must fit the placement, and no operator may have overruled it. Former copies rejoin only for a repair, because
// dropMovesToFullDisks might give up again a copy that serves a move.
func (d *draft) rejoinFormerCopy(staying []volume.NodeID) (volume.NodeID, bool) {
	if d.hasAllCopiesLive() {
		return "", false
	}
	for _, c := range d.formerCopies(d.vol) {
		node := c.holder.Node
		_, _, holdsAnother := d.next.Holder(node)
		fits := d.fitsPlacement(d.next.Spec.Placement, append(d.wellPlaced(staying), node))
		if holdsAnother || !fits || c.report.Epoch.Overruled(d.next.Epoch) {
			continue
		}
		d.moveToJoining(c.holder)
		d.byID[node].incoming += max(d.vol.size()-c.report.Size, 0)
		d.addReason("the former copy on node %s is back", node)
		return node, true
	}
	return "", false
}
