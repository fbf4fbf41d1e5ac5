package placement

import (
	"fmt"
	"slices"

	"weedd/volume"
)

// grantYieldToLonger answers a primary which has found that the copy req.Successor has more data (rule R25). If that
// copy is live, it becomes the primary. Otherwise the request fails, so that the primary waits, if the copy may return
// and either has committed records that the primary lacks, or has only just gone down. In all other cases renew is
// true: the old primary continues in a new epoch.
func (d *draft) grantYieldToLonger(req volume.Request) (renew bool, err error) {
	longer := req.Successor
	if longer == req.From || !slices.Contains(d.next.InSync, longer) {
		return false, fmt.Errorf("%w: volume %d: copy %s on node %s is not another copy in sync",
			volume.ErrBadRequest, d.next.Volume, longer.Copy, longer.Node)
	}
	lacksCommitted := req.Proven // the old primary lacks records that clients were promised
	if d.isLive(longer) {
		d.next.Primary = longer.Node
		if lacksCommitted { // so it is no longer in sync, and has to catch up
			d.next.InSync = slices.DeleteFunc(d.next.InSync, func(h volume.Holder) bool { return h == req.From })
			d.moveToJoining(req.From)
		}
		return false, nil
	}
	mayReturn := !d.vol.isBad(longer) && !d.isOverdue(longer)
	hasJustGoneDown := d.awayFor(longer) <= d.settings.NewTimeout
	if mayReturn && (lacksCommitted || hasJustGoneDown) {
		return false, fmt.Errorf("%w: volume %d: node %s has more of it, and appears to be down",
			volume.ErrUnavailable, d.next.Volume, longer.Node)
	}
	return true, nil
}

// grantFork marks a volume as forked and read-only. The copies that req names leave the set in
// sync, and are listed in the fork so that they are not dropped.
func (d *draft) grantFork(req volume.Request) error {
	f := volume.Fork{State: d.next.State} // the state to return to when the fork ends
	if d.next.Fork != nil {
		f = *d.next.Fork
	}
	for _, h := range req.Copies {
		inSync, named := d.next.Names(h)
		if !named || h == req.From {
			return fmt.Errorf("%w: volume %d: copy %s on node %s is not another copy of it",
				volume.ErrBadRequest, d.next.Volume, h.Copy, h.Node)
		}
		if inSync {
			d.next.InSync = slices.DeleteFunc(d.next.InSync, func(other volume.Holder) bool { return other == h })
			d.moveToJoining(h)
		}
		if !f.Has(h) {
			f.Copies = append(slices.Clip(f.Copies), h)
		}
	}
	d.next.Fork, d.next.State = &f, volume.StateReadOnly
	return nil
}

// reconcileForked only makes sure that a forked volume has a live primary. All else waits
// for the operator.
func (p *planner) reconcileForked(vol *Volume) (Step, bool) {
	d := p.draftOf(vol)
	d.failOver()
	return d.toStep()
}

// grantMerged ends the fork of a volume whose primary has taken over the records of all forked copies.
func (d *draft) grantMerged(req volume.Request) error {
	f := d.next.Fork
	if f == nil || !f.Merge || !slices.Equal(f.Copies, req.Copies) {
		return fmt.Errorf("%w: volume %d: no merge of exactly these copies is under way", volume.ErrStale, d.next.Volume)
	}
	d.next.State, d.next.Fork = f.State, nil
	return nil
}

// contests reports whether copy h says that it has committed bytes that its primary lacks.
func (vol *Volume) contests(h volume.Holder) bool {
	r := vol.exactReport(h)
	return r != nil && r.Contests
}

// rejoinContestingCopy lets a copy join again that was replaced while its node was down, and
// has committed bytes that the volume lacks. The primary then finds out what they mean (rule
// R25).
func (p *planner) rejoinContestingCopy(vol *Volume) (Step, bool) {
	for _, s := range p.strays[vol.Entry.Volume] {
		h := volume.Holder{Node: s.Node, Copy: s.Report.Copy}
		other, inSync, nodeHasCopy := vol.Entry.Holder(s.Node)
		hasPlace := !nodeHasCopy || !inSync && vol.isBad(other) // a new copy fails where the contesting one stays
		if s.Report.Contests && hasPlace && p.isAlive(h) && s.Report.Generation == vol.Entry.Generation {
			d := p.draftOf(vol)
			d.moveToJoining(h)
			d.addReason("the former copy on node %s has committed data that the others lack", s.Node)
			return d.toStep()
		}
	}
	return Step{}, false
}

// ForkStatus describes a forked volume, and says why a merge that was asked for is stuck.
func (vol *Volume) ForkStatus() (what, stuck string) {
	e := vol.Entry
	what = fmt.Sprintf("its copies on %s and on %s took different writes, "+
		"as after a host was restored from a snapshot; "+
		"it accepts no writes, and some of its files cannot be read or are outdated",
		describeNodes(volume.NodesOf(e.InSync)), describeNodes(volume.NodesOf(e.Fork.Copies)))
	if r := vol.reportFrom(e.Primary); r != nil && e.Fork.Merge {
		stuck = r.MergeErr
	}
	return what, stuck
}

// ResolveForks returns the steps by which an operator ends the forks of the volumes ids. Without keep,
// the primaries are asked to merge the copies. With it, each volume continues with the copy on
// that node as it is. If one volume is refused, all are.
func ResolveForks(v View, ids []volume.ID, keep volume.NodeID) (out []Step, err error) {
	p := newPlanner(v, Settings{})
	err = forEachVolume(v, ids, func(vol *Volume) (why string) {
		d := p.draftOf(vol)
		switch {
		case vol.Entry.Fork == nil:
			return "its copies do not differ, so there is nothing to merge"
		case vol.Entry.Unsure:
			return "it has been waiting since the masters were recovered; weedd explain shows why"
		case keep != "":
			why = d.keepOneSide(keep)
		default:
			why = d.beginMerge()
		}
		if s, ok := d.toStep(); ok {
			if d.next.Primary != vol.Entry.Primary {
				// The new primary was not in sync. The catalog allows that only if the copies in sync are declared lost.
				s.Change.Sure, s.Change.Lost = vol.Entry.Epoch, true
			}
			out = append(out, s)
		}
		return why
	})
	return out, err
}

// beginMerge asks the primary to merge, or says why it cannot.
func (d *draft) beginMerge() (cannot string) {
	f := *d.next.Fork
	for _, h := range f.Copies {
		if !d.isLive(h) {
			return fmt.Sprintf("the copy on node %s cannot be read now; "+
				"start that node, or if its copy is permanently lost, name another node with --keep", h.Node)
		}
	}
	f.Merge = true
	d.next.Fork = &f
	d.addReason("node %s takes over the files and deletions that are newer on %s",
		d.next.Primary, describeNodes(volume.NodesOf(f.Copies)))
	return ""
}

// keepOneSide ends a fork by continuing with the copy on node as it is, or says why it cannot. A fork has two sides:
// the copies in sync, and those in Fork.Copies, which differ from them. The copies of the losing side stay in the
// entry as joining. They find out by themselves that they cannot follow, and are set aside and rebuilt.
func (d *draft) keepOneSide(node volume.NodeID) (cannot string) {
	e := d.vol.Entry
	h, inSync, _ := e.Holder(node)
	losers := e.Fork.Copies // if h is in sync; they are joining already, so only the fork has to end
	switch {
	case !inSync && !e.Fork.Has(h):
		return fmt.Sprintf("node %s has none of the copies that differ", node)
	case !d.isLive(h):
		return fmt.Sprintf("the copy on node %s cannot be read now", node)
	case !inSync && e.Coding != nil:
		return fmt.Sprintf("it is in shards, and node %s alone has too few of them; merge the copies instead", node)
	case !inSync: // h is of the other side, so it takes the place of all copies in sync
		losers = e.InSync
		d.next.Primary, d.next.InSync = node, []volume.Holder{h}
		d.next.Joining = slices.DeleteFunc(d.next.Joining, func(other volume.Holder) bool { return other == h })
		for _, other := range losers {
			d.moveToJoining(other)
		}
		d.next.Leaving = nil // any move was planned for the former copies in sync
	}
	d.next.State, d.next.Fork = e.Fork.State, nil
	d.addReason("it continues with the copy on node %s; writes and deletes that only reached %s are lost",
		node, describeNodes(volume.NodesOf(losers)))
	return ""
}
