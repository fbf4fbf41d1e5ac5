package placement

import (
	"fmt"
	"slices"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// GrantRequest turns the request of a copy into the change to propose, which is valid only without an error. v needs to
// show only vol and the nodes of its holders. The error is volume.ErrStale if the request is of another epoch or the
// copy may not make it. It is volume.ErrUnavailable if the request cannot be granted now, and another one if it does
// not suit the entry.
func GrantRequest(v View, settings Settings, vol Volume, req volume.Request) (catalog.Change, error) {
	e := vol.Entry
	if err := CheckRequester(e, req); err != nil {
		return catalog.Change{}, err
	}
	if e.Unsure {
		return catalog.Change{}, fmt.Errorf(
			"%w: volume %d: the recovery of the masters is waiting for reports on its copies (rule R3)",
			volume.ErrUnavailable, e.Volume)
	}
	if vol.hasNewerGeneration() {
		return catalog.Change{}, fmt.Errorf("%w: volume %d: a copy is of a later generation than the masters know, "+
			"and waits for weedd recover (rule R3)", volume.ErrUnavailable, e.Volume)
	}
	p := &planner{candidates: newCandidates(v), settings: settings.WithDefaults()}
	d := &draft{planner: p, vol: &vol, next: *e}
	d.next.InSync, d.next.Joining = slices.Clone(e.InSync), slices.Clone(e.Joining)
	ch := catalog.Change{Version: e.Version}
	var err error
	switch req.Kind {
	case volume.RequestLead:
		ch.Renew = true
		err = d.grantLead(req)
	case volume.RequestRemove:
		err = d.grantRemove(req)
	case volume.RequestAdd:
		ch.By = req.From
		err = d.grantAdd(req)
	case volume.RequestYield:
		if req.Successor != (volume.Holder{}) { // the primary has found a copy that has more
			ch.Renew, err = d.grantYieldToLonger(req)
		} else {
			err = d.grantYield(req)
		}
	case volume.RequestFork:
		err = d.grantFork(req)
	case volume.RequestMerged:
		err = d.grantMerged(req)
	case volume.RequestCompact:
		ch.By = req.From
		if e.Coding != nil {
			err = d.grantRewrite(req, &ch)
		} else {
			err = d.grantCompact(req)
		}
	default:
		err = fmt.Errorf("%w: unknown request kind %q", volume.ErrBadRequest, req.Kind)
	}
	ch.Next = d.next
	ch.Next.Coding = d.next.Coding.Of(d.next.InSync, d.next.Joining) // without the shards of copies that have left
	return ch, err
}

// CheckRequester returns nil if the copy may make this request now, else volume.ErrStale.
func CheckRequester(e *volume.Entry, req volume.Request) error {
	holder, inSync, _ := e.Holder(req.From.Node)
	yieldsAsFailed := req.Kind == volume.RequestYield && req.Failed
	anyCopyMayAsk := req.Kind == volume.RequestLead || yieldsAsFailed
	switch {
	case req.Epoch != e.Epoch:
		return fmt.Errorf("%w: volume %d is at epoch %d, not %d", volume.ErrStale, e.Volume, e.Epoch, req.Epoch)
	case !inSync || holder != req.From:
		return fmt.Errorf("%w: volume %d: copy %s on node %s is not in sync in epoch %d",
			volume.ErrStale, e.Volume, req.From.Copy, req.From.Node, e.Epoch)
	case req.From.Node != e.Primary && !anyCopyMayAsk:
		return fmt.Errorf("%w: %w", volume.ErrStale, &volume.NotPrimaryError{Volume: e.Volume, Primary: e.Primary})
	}
	return nil
}

// grantLead grants a new epoch to the present primary, and to another copy only if the primary
// is down or bad.
func (d *draft) grantLead(req volume.Request) error {
	if req.From.Node == d.next.Primary {
		return nil
	}
	if d.primaryIsLive() {
		return fmt.Errorf("volume %d: its primary is alive: %w",
			d.next.Volume, &volume.NotPrimaryError{Volume: d.next.Volume, Primary: d.next.Primary})
	}
	if !d.isLive(req.From) {
		return fmt.Errorf("%w: volume %d: node %s appears to be down", volume.ErrUnavailable, d.next.Volume, req.From.Node)
	}
	d.makePrimary(req.From)
	return nil
}

// grantRemove moves copies out of sync. Silent copies stay if too few would be left for
// writing: nothing could be acknowledged then, and each copy in sync can bring the volume
// back. Unfit copies leave in any case: they lack what was acknowledged, and must not become
// the primary (rule R7).
func (d *draft) grantRemove(req volume.Request) error {
	if !d.isAlive(req.From) {
		return fmt.Errorf("%w: volume %d: node %s appears to be down", volume.ErrUnavailable, d.next.Volume, req.From.Node)
	}
	if why := d.vol.WhyBad(req.From); why != "" { // it would be the only one left
		return fmt.Errorf("%w: volume %d: the copy on node %s is %s, so it may not remove other copies",
			volume.ErrUnavailable, d.next.Volume, req.From.Node, why)
	}
	for _, h := range req.Copies {
		i := slices.Index(d.next.InSync, h)
		if i < 0 || h == req.From {
			return fmt.Errorf("%w: volume %d: copy %s on node %s cannot be removed: it is the primary or not in sync",
				volume.ErrBadRequest, d.next.Volume, h.Copy, h.Node)
		}
		d.next.InSync = slices.Delete(d.next.InSync, i, i+1)
		d.moveToJoining(h)
	}
	if least := d.next.MinCopies(); len(d.next.InSync) < least && !req.Unfit {
		return fmt.Errorf("%w: volume %d: %s would be left in sync, writing needs %d",
			volume.ErrUnavailable, d.next.Volume, volume.Count(len(d.next.InSync), "copy"), least)
	}
	return nil
}

// moveToJoining lists h among the joining copies, so that it catches up. It has nearly everything, so any
// other joining copy on its node is dropped. The caller removes h from the copies in sync.
func (d *draft) moveToJoining(h volume.Holder) {
	isOnItsNode := func(other volume.Holder) bool { return other.Node == h.Node }
	d.next.Joining = append(slices.DeleteFunc(d.next.Joining, isOnItsNode), h)
}

// grantAdd makes joining copies in sync. A copy that joined beside another on the same node
// replaces that one: it also has everything ever acknowledged (rule R9).
func (d *draft) grantAdd(req volume.Request) error {
	for _, h := range req.Copies {
		i := slices.Index(d.next.Joining, h)
		if i < 0 {
			return fmt.Errorf("%w: volume %d: copy %s on node %s is not joining",
				volume.ErrBadRequest, d.next.Volume, h.Copy, h.Node)
		}
		d.next.Joining = slices.Delete(d.next.Joining, i, i+1)
		isOnItsNode := func(old volume.Holder) bool { return old.Node == h.Node }
		d.next.InSync = append(slices.DeleteFunc(d.next.InSync, isOnItsNode), h)
	}
	return nil
}

// grantYield answers the copy req.From, which gives up: if it is the primary, another live copy in sync becomes the
// primary, preferably one of req.Copies. With req.Failed, req.From need not be the primary, and leaves the set in sync.
// If there is no successor, a failed copy stays and the volume becomes read-only; any other request is refused.
func (d *draft) grantYield(req volume.Request) error {
	successor, ok := d.chooseSuccessor(req)
	switch {
	case !ok && req.Failed:
		d.next.State = volume.StateReadOnly
		return nil
	case !ok:
		return fmt.Errorf("%w: volume %d: no other copy in sync is available as the primary",
			volume.ErrUnsatisfiable, d.next.Volume)
	}
	if req.From.Node == d.next.Primary {
		d.next.Primary = successor.Node
	}
	if req.Failed {
		d.next.InSync = slices.DeleteFunc(d.next.InSync, func(h volume.Holder) bool { return h == req.From })
		d.retainShardHolder(req.From) // in a volume in shards, it stays as a joining copy
	}
	return nil
}

// chooseSuccessor chooses the primary that follows req.From, which yields, and returns false if no copy will do. It
// prefers the copies that req names, and turns to the others in sync if none of those can lead.
func (d *draft) chooseSuccessor(req volume.Request) (volume.Holder, bool) {
	successors := slices.Clone(d.next.InSync)
	if req.NoSpace { // its disk is full, and a successor on another full disk would not help
		isOnFullDisk := func(h volume.Holder) bool {
			r := d.vol.reportFrom(h.Node)
			return r != nil && r.Copy == h.Copy && r.NoRoom
		}
		successors = slices.DeleteFunc(successors, isOnFullDisk)
	}
	if req.ToStaying { // a successor that is leaving or stopping would only hand the volume back
		isStopping := func(h volume.Holder) bool { return !d.isLive(h) || !d.byID[h.Node].Ready }
		successors = slices.DeleteFunc(successors, d.isLeavingNext)
		successors = slices.DeleteFunc(successors, isStopping)
	}
	if successor, ok := d.choosePrimary(preferRequested(successors, req.Copies), req.From.Node); ok {
		return successor, true
	}
	return d.choosePrimary(successors, req.From.Node)
}

// grantCompact grants the next generation if req names all copies in sync
// as ready for it, and no other copy would be left with the old files (rule R13).
func (d *draft) grantCompact(req volume.Request) error {
	e := d.next
	switch {
	case req.Generation != e.Generation+1:
		return fmt.Errorf("%w: volume %d is at generation %d; %d is not the next one",
			volume.ErrBadRequest, e.Volume, e.Generation, req.Generation)
	case len(e.Joining) > 0:
		return fmt.Errorf("%w: volume %d: %s %s joining",
			volume.ErrUnavailable, e.Volume, volume.Count(len(e.Joining), "copy"),
			volume.Agree(len(e.Joining), "is", "are"))
	}
	for _, h := range e.InSync {
		if h != req.From && !slices.Contains(req.Copies, h) {
			return fmt.Errorf("%w: volume %d: copy %s on node %s was not reported as ready",
				volume.ErrBadRequest, e.Volume, h.Copy, h.Node)
		}
	}
	d.next.Generation = req.Generation
	return nil
}
