package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/server/holders"
	"weedd/volume/server/scrub"
	"weedd/volume/store"
	"weedd/volume/store/format"
)

const (
	// verifyTimeout is how long the other copies may take to confirm that an old copy can be
	// deleted. They may not have entered the epoch of the order yet.
	verifyTimeout    = 3 * time.Second
	verifyRetryAfter = 100 * time.Millisecond
)

// creator creates the copies that entries order. The caller holds the lock of the volume.
type creator struct {
	*env
	runner   *runner
	remover  *remover
	reporter *reporter
}

// createCopy creates the copy h, which e orders, and runs it.
func (cr *creator) createCopy(e volume.Entry, h volume.Holder) {
	if cr.isSuccessor(e, h) {
		cr.setUpSuccessor(e, h)
		return
	}
	fresh, err := cr.createFiles(e, h)
	if err != nil {
		cr.reportFailure(e, h, err)
		return
	}
	cr.runner.serveCreatedLocked(e, fresh)
}

// createFiles creates the empty files of the copy h, after it has removed older copies of the volume from this node. If
// one of those has to stay, h is created beside it.
func (cr *creator) createFiles(e volume.Entry, h volume.Holder) (*store.Volume, error) {
	beside, err := cr.clearOldCopies(e, h)
	if err != nil {
		return nil, err
	}
	create := cr.opts.Store.Create
	if beside {
		create = cr.opts.Store.CreateBeside
	}
	created, err := create(e.Volume, cr.localSpec(e), h.Copy)
	if err != nil {
		return nil, fmt.Errorf("create copy %s of volume %d: %w", h.Copy, e.Volume, err)
	}
	return created, nil
}

// reportFailure reports why the copy h could not be created. An old copy that could not be removed runs
// again, so that it is reported, and dropped later.
func (cr *creator) reportFailure(e volume.Entry, h volume.Holder, err error) {
	if old, err := cr.opts.Store.Volume(e.Volume); err == nil && old.CopyID() != h.Copy {
		cr.runner.serveLocked(old)
	}
	if errors.Is(err, volume.ErrStale) { // a later entry has ordered another copy, so nobody waits for h
		cr.log.Warn("refused an order to create a copy", "volume", e.Volume, "copy", h.Copy, "epoch", e.Epoch, "err", err)
		return
	}
	if cr.isSuccessor(e, h) {
		cr.volumes.markSuccessorLost(e, h, volume.CopyFailed, err.Error())
		return
	}
	cr.volumes.markLost(e, h, volume.CopyReport{State: volume.CopyFailed, Reason: err.Error()})
}

// clearOldCopies prepares the creation of the copy h. It records h in the ledger, and removes or sets aside
// what is in its way: the copy served until now, copies that the store found and did not trust, and the foreign
// files that the volume was adopted from.
//
// beside means that an old copy had to stay, because its disk is unusable. h must then be created in another
// directory. volume.ErrStale means that a later entry has ordered another copy.
func (cr *creator) clearOldCopies(e volume.Entry, h volume.Holder) (beside bool, err error) {
	if err := cr.opts.Ledger.RecordCreation(e.Volume, h.Copy, e.Version); err != nil {
		return false, err
	}
	if why := cr.whyOldCopyStays(e); why != "" {
		return false, errors.New("this node keeps its old copy, because " + why)
	}
	cr.offerOldCopy(e)
	cr.runner.closeSuccessorLocked(e.Volume)
	// A copy on an unusable disk may fail to close. That must not prevent its replacement.
	if err := cr.runner.closeCopyLocked(e.Volume); err != nil && cr.health(e.Volume).Fenced == nil {
		return false, err
	}
	inTheWay, hasForeign := cr.opts.Store.CopiesOf(e.Volume)
	if hasForeign {
		inTheWay = append(inTheWay, volume.ForeignCopy)
	}
	note := fmt.Sprintf("replaced by copy %s at epoch %d, version %d of the volume", h.Copy, e.Epoch, e.Version)
	for _, old := range inTheWay {
		switch err := cr.removeOldCopy(e, old, note); {
		case old != volume.ForeignCopy && errors.Is(err, volume.ErrUnavailable): // it is dropped if its disk comes back
			cr.log.Warn("an old copy stays on a disk that cannot be used; the new one goes to another", "volume", e.Volume, "copy", old, "err", err)
			beside = true
		case err != nil:
			return false, err
		}
	}
	return beside, nil
}

// whyOldCopyStays returns why the copy that is served here must not make way for the new one that e orders, or "" if it
// may. A copy with data stays if no copy in sync responds, or if it is healthy and has committed bytes that they lack.
// In the second case the call also makes the old copy object, so that the leader lets it join again.
func (cr *creator) whyOldCopyStays(e volume.Entry) string {
	r := cr.volumes.Copy(e.Volume)
	if r == nil || e.State == volume.StateNew { // a new volume has acknowledged no write
		return ""
	}
	rep := cr.reporter.withDiskState(r.Report())
	if rep.State != volume.CopyHealthy && rep.State != volume.CopyFailed || rep.Size <= format.SuperBlockSize {
		return ""
	}
	other, responds := cr.firstToRespond(e)
	if !responds {
		// The leader may not know yet that their nodes are gone. No new copy can be filled then, and
		// the old one may be all that is left to promote.
		return "no copy in sync responds"
	}
	if rep.State == volume.CopyFailed {
		return ""
	}
	if _, wasHolder := r.Entry().Names(r.Self()); wasHolder { // its own entry lists it, so the primary has compared their logs
		return ""
	}
	if v, err := cr.opts.Store.Volume(e.Volume); err == nil && cr.hasMoreThan(v, other) && cr.remover.contest(e, v) {
		return "it has committed data that the other copies lack"
	}
	return ""
}

// offerOldCopy lets the copies in sync repair their damaged records from the copy that is served here, while that
// still runs. It does not wait for their scrubs: if they have damage, the old copy is only set aside.
func (cr *creator) offerOldCopy(e volume.Entry) {
	v, err := cr.opts.Store.Volume(e.Volume)
	if err != nil || e.State == volume.StateNew || v.Failed() != nil || v.Health().Unreadable {
		return
	}
	ctx, cancel := context.WithTimeout(cr.ctx, scrub.RepairTimeout)
	defer cancel()
	for _, h := range e.InSync {
		if cr.opts.Peers.Alive(h.Node) {
			_, _ = cr.remover.verifyAndOffer(ctx, v, h, 0) // removeOldCopy judges the outcome
		}
	}
}

// hasMoreThan reports whether v certainly has committed bytes that the copy h lacks. It is false if either cannot be
// read, or if they are of different generations, whose bytes cannot be compared.
func (cr *creator) hasMoreThan(v *store.Volume, h volume.Holder) bool {
	ctx, cancel := context.WithTimeout(cr.ctx, verifyTimeout)
	defer cancel()
	committed := v.Committed()
	sum, err := v.Checksum(committed)
	if err != nil {
		return false
	}
	mine := holders.Verification{Committed: committed, At: committed, Checksum: sum}
	got, err := cr.holders.Verify(ctx, v.ID(), h, mine.At)
	return err == nil && got.Generation == store.NewestGeneration(v) && got.Lacks(mine)
}

// firstToRespond asks the copies in sync in turn, and returns the first that responds. It reports false if none
// does within verifyTimeout.
func (cr *creator) firstToRespond(e volume.Entry) (volume.Holder, bool) {
	ctx, cancel := context.WithTimeout(cr.ctx, verifyTimeout)
	defer cancel()
	for {
		for _, h := range e.InSync {
			limited, stop := context.WithTimeout(ctx, verifyTimeout/time.Duration(len(e.InSync)))
			_, err := cr.holders.Verify(limited, e.Volume, h, 0)
			stop()
			if err == nil {
				return h, true
			}
		}
		if !pace.Sleep(ctx, verifyRetryAfter) {
			return volume.Holder{}, false
		}
	}
}

// removeOldCopy deletes an old copy if it is redundant, and else sets it aside with the note why.
func (cr *creator) removeOldCopy(e volume.Entry, old volume.CopyID, why string) error {
	if p := cr.volumes.state(e.Volume).drop; p != nil && p.Deleted && p.Copy == old && cr.opts.Ledger.IsOfCluster(e.Volume, old) {
		return cr.remover.remove(p.Drop) // it is left from before the volume was deleted, and its drop is ordered
	}
	d := volume.Drop{Volume: e.Volume, Copy: old, Epoch: e.Epoch, Remaining: e.InSync}
	if cr.isRedundant(e, d) {
		return cr.remover.remove(d)
	}
	if err := cr.opts.Store.SetAsideCopy(d.Volume, old, why); err != nil {
		return fmt.Errorf("set aside copy %s of volume %d: %w", old, d.Volume, err)
	}
	cr.log.Warn("copy set aside", "volume", d.Volume, "copy", old, "epoch", d.Epoch)
	return nil
}

// isRedundant reports whether the old copy that d names may be deleted to make way for a new one (rule R14).
// That is usual when a copy has left a healthy volume, and its node gets a new copy before the leader has
// ordered the drop. The other copies get verifyTimeout to confirm that they have all its data.
func (cr *creator) isRedundant(e volume.Entry, d volume.Drop) bool {
	v := cr.besideCopy(d.Volume, d.Copy)
	if served, err := cr.opts.Store.Volume(d.Volume); err == nil && served.CopyID() == d.Copy {
		v = served
	}
	if v != nil && isPartial(e, v) { // an abandoned restore has left it incomplete
		return true
	}
	canCompare := v != nil && v.Failed() == nil && v.Health().Fenced == nil
	enoughOthers := e.State != volume.StateNew && len(d.Remaining) >= e.Wholes()
	if !canCompare || !enoughOthers {
		return false
	}
	ctx, cancel := context.WithTimeout(cr.ctx, verifyTimeout)
	defer cancel()
	for {
		_, err := cr.remover.checkRedundant(ctx, d, v)
		if err == nil {
			return true
		}
		if holders.MustSetAside(err) || !pace.Sleep(ctx, verifyRetryAfter) {
			return false
		}
	}
}

// setUpSuccessor prepares the copy h, which is to replace the served copy from another directory. It creates
// the files unless they exist. Then h follows the primary or, if that cannot lead, is filled from its files.
func (cr *creator) setUpSuccessor(e volume.Entry, h volume.Holder) {
	v := cr.besideCopy(e.Volume, h.Copy)
	if v == nil {
		v = cr.createSuccessor(e, h)
	}
	switch from := cr.primaryToRescue(e); {
	case v == nil: // createSuccessor has said why
	case from != nil:
		cr.rescue(e, from, v)
	default:
		cr.runner.startSuccessorLocked(e, v)
	}
}

// createSuccessor creates the files of the copy h; nil if that fails.
func (cr *creator) createSuccessor(e volume.Entry, h volume.Holder) *store.Volume {
	err := cr.opts.Ledger.RecordCreation(e.Volume, h.Copy, e.Version)
	if err != nil {
		cr.log.Warn("refused an order to create a copy", "volume", e.Volume, "copy", h.Copy, "epoch", e.Epoch, "err", err)
		return nil
	}
	v, err := cr.opts.Store.CreateBeside(e.Volume, cr.localSpec(e), h.Copy)
	if err != nil {
		cr.volumes.markSuccessorLost(e, h, volume.CopyFailed, err.Error())
		return nil
	}
	cr.log.Info("started moving the volume to another directory", "volume", e.Volume, "copy", h.Copy, "epoch", e.Epoch, "dir", v.Dir())
	return v
}

// A frozen copy is one whose disk was read-only at the start. It never leads. If no other copy
// in sync can, the masters order a successor on this node, which is filled from its files.
// See daemon/docs/internals/STORAGE.md.

const (
	// rescueStep is how many bytes are copied before newer entries of the volume get their turn.
	rescueStep = 64 << 20
	// rescueRetryAfter is the pause after a step that has to be repeated.
	rescueRetryAfter = time.Second
)

// rescue copies the next rescueStep bytes from a primary that cannot lead into its successor to. Once
// the successor has everything, it asks the leader to add it, as in any move (rule R9).
//
// rescue ends by passing the entry to reconcile. The volume is still locked, so reconcile runs after
// the unlock, and takes the next step unless a newer entry has come.
func (cr *creator) rescue(e volume.Entry, from, to *store.Volume) {
	h := volume.Holder{Node: cr.opts.Node, Copy: to.CopyID()}
	done, err := to.CopyFrom(from, rescueStep)
	switch {
	case err != nil && !done && !volume.IsAny(err, volume.ErrNoSpace, volume.ErrUnavailable): // the copying has failed for good
		cr.volumes.markSuccessorLost(e, h, volume.CopyFailed, err.Error())
		return
	case err != nil: // space may come, or only the ledger could not be written: the step is repeated
		cr.pauseRescue(e.Volume, err)
	case done:
		e = cr.requestAdd(e, volume.Holder{Node: cr.opts.Node, Copy: from.CopyID()}, h)
	}
	cr.runner.reconcile(e)
}

// requestAdd asks the leader, in the name of the primary, to put its successor in sync. It returns the
// newer entry, or e if there is none. After an error it pauses first.
func (cr *creator) requestAdd(e volume.Entry, primary, successor volume.Holder) volume.Entry {
	ctx, cancel := context.WithTimeout(cr.ctx, 10*rescueRetryAfter)
	defer cancel()
	next, err := cr.opts.Master.SendRequest(ctx, volume.Request{Kind: volume.RequestAdd, Volume: e.Volume, Epoch: e.Epoch, From: primary, Copies: []volume.Holder{successor}})
	if next.Version > e.Version {
		return next
	}
	if err != nil {
		cr.pauseRescue(e.Volume, err)
	}
	return e
}

func (cr *creator) pauseRescue(id volume.ID, why error) {
	cr.log.Warn("cannot move the volume off its read-only disk yet", "volume", id, "err", why)
	pace.Sleep(cr.ctx, rescueRetryAfter)
}
