package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
)

// dropper carries out the leader's orders to drop copies. The orders wait in the table.
type dropper struct {
	*env
	runner  *runner
	remover *remover
	wakeup  chan struct{} // there are drops to carry out
}

// order stores the orders to drop in the table, and wakes run. If a copy that is to be dropped is still being
// built from shards, that work is cancelled.
func (dr *dropper) order(drops []volume.Drop) {
	for _, d := range drops {
		dr.volumes.update(d.Volume, func(st *volumeState) {
			var p pendingDrop
			if st.drop != nil {
				p = *st.drop
			}
			// A volume keeps one order, and that for a copy which is not here must not displace another.
			if st.drop == nil || p.Copy == d.Copy || !st.lacks(d.Copy) {
				p = p.order(d, time.Now())
				st.drop = &p
			}
			if j := st.join; j != nil && (d.VolumeRemoved() || d.Copy == j.copy.Copy) {
				j.cancel()
			}
		})
	}
	if len(drops) > 0 {
		pace.Wake(dr.wakeup)
	}
}

// revoke discards the order to drop a copy that e names again.
func (dr *dropper) revoke(e volume.Entry) {
	dr.volumes.update(e.Volume, func(st *volumeState) {
		if st.drop != nil && st.drop.revokedBy(e, dr.opts.Node) {
			st.drop = nil
		}
	})
}

// run carries out orders to delete, one at a time for each directory. Comparing
// copies may take long and must not delay other orders. A disk that hangs must not delay
// the drops on other disks.
func (dr *dropper) run(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // runs before Wait, which would otherwise block for ever after a panic here
	ended := make(chan string)
	busy := map[string]bool{}
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-dr.wakeup:
		case <-retry:
		case dir := <-ended:
			delete(busy, dir)
		}
		due, next := dr.dueOrders(time.Now())
		retry = nil
		if !next.IsZero() {
			retry = time.After(max(time.Until(next), dropRetryMin))
		}
		for dir, drops := range due {
			if busy[dir] {
				continue
			}
			busy[dir] = true
			work.Go(func() {
				dr.dropAll(ctx, drops)
				select {
				case ended <- dir:
				case <-ctx.Done():
				}
			})
		}
	}
}

// dueOrders lists the orders that are due, by the directory of the copy; "" for copies
// that are not here. next is when the first of the others is due. Expired orders are discarded.
func (dr *dropper) dueOrders(now time.Time) (due map[string][]volume.Drop, next time.Time) {
	due = map[string][]volume.Drop{}
	dr.volumes.updateAll(func(id volume.ID, st *volumeState) {
		switch p := st.drop; {
		case p == nil:
		case p.expired(now):
			st.drop = nil
		case p.backoff.IsDue(now):
			dir := dr.dir(id)
			if v := dr.besideCopy(id, p.Copy); v != nil {
				dir = v.Dir()
			}
			due[dir] = append(due[dir], p.Drop)
		case next.IsZero() || p.backoff.RetryAt().Before(next):
			next = p.backoff.RetryAt()
		}
	})
	return due, next
}

// dropAll tries each of the orders once, and records the outcomes in the table.
func (dr *dropper) dropAll(ctx context.Context, drops []volume.Drop) {
	for _, d := range drops {
		err := dr.drop(ctx, d)
		if ctx.Err() != nil {
			return
		}
		level := slog.LevelDebug
		dr.volumes.update(d.Volume, func(st *volumeState) {
			switch p := st.drop; {
			case p == nil || p.Copy != d.Copy || p.Epoch != d.Epoch: // the order has expired or was replaced
			case err == nil:
				st.drop = p.done(time.Now())
			default:
				var next pendingDrop
				next, level = p.failed(time.Now())
				st.drop = &next
			}
		})
		if err != nil {
			dr.log.Log(ctx, level, "cannot drop a copy yet", "volume", d.Volume, "copy", d.Copy, "epoch", d.Epoch, "err", err)
		}
	}
}

// drop removes the copy that d names, and no other, if rule R14 allows it. It returns nil if the copy
// is gone or was not here. An error says why the copy is still here.
func (dr *dropper) drop(ctx context.Context, d volume.Drop) error {
	if v := dr.besideCopy(d.Volume, d.Copy); v != nil {
		return dr.dropBeside(ctx, d, v)
	}
	if err := dr.closeIfRemoved(d); err != nil {
		return err
	}
	served, err := dr.opts.Store.Served(d.Volume)
	v, ours := served.(*store.Volume)
	switch {
	case errors.Is(err, volume.ErrNoVolume):
		if d.VolumeRemoved() { // only the ledger may still list its copies
			dr.runner.lock(d.Volume)
			defer dr.runner.unlock(d.Volume)
			dr.pruneLedgerLocked(finalEntry(d.Volume))
		}
		dr.runner.reportGone(d.Volume)
		return nil
	case err != nil:
		return fmt.Errorf("find its files: %w", err)
	case d.Copy == volume.ForeignCopy && !ours: // the order is for SeaweedFS's old files
		return dr.dropLeftover(ctx, d, served.(*foreign.Volume))
	case !ours || v.CopyID() != d.Copy: // as when a new copy has replaced it since the order
		dr.log.Info("ignored an order to drop a copy that is not on this node", "volume", d.Volume, "copy", d.Copy)
		return nil
	}
	return dr.dropServed(ctx, d, v)
}

// dropServed deletes the copy v that this node serves, or sets it aside, as chooseRemoval decides for the order d. That
// compares v with the other copies and may take long, so it runs before the volume is locked, and what may have changed
// meanwhile is checked afterwards. An error says why the copy is still here.
func (dr *dropper) dropServed(ctx context.Context, d volume.Drop, v *store.Volume) error {
	e, remove, err := dr.remover.chooseRemoval(ctx, d, v)
	if err != nil {
		return err
	}
	dr.runner.lock(d.Volume)
	defer dr.runner.unlock(d.Volume)
	if now, err := dr.opts.Store.Served(d.Volume); err != nil || now != v { // a new copy must not be closed in its place
		return fmt.Errorf("%w: its files were replaced meanwhile", volume.ErrStale)
	}
	r := dr.volumes.Copy(d.Volume)
	if r != nil && !d.VolumeRemoved() {
		if h, _, ok := r.Entry().Holder(dr.opts.Node); ok && h.Copy == d.Copy && r.Entry().Epoch >= d.Epoch {
			return fmt.Errorf("%w: the volume's entry lists the copy again", volume.ErrStale)
		}
	}
	// After a failure the copy must run again: only a running copy is reported, and so gets another order to drop it.
	if err := dr.runner.closeCopyLocked(d.Volume); err != nil {
		dr.runner.serveOnceClosed(r, v)
		return err
	}
	if err := remove(d); err != nil {
		dr.runner.serveLocked(v)
		return err
	}
	dr.pruneLedgerLocked(e)                                       // the ledger of created copies forgets those that e does not name
	if other, err := dr.opts.Store.Served(d.Volume); err == nil { // a second copy on this node, as from a move between directories, takes its place
		dr.runner.serveLocked(other)
		return nil
	}
	dr.runner.reportGone(d.Volume)
	return nil
}

// pruneLedgerLocked lets the ledger forget the copies that e does not name, after a drop. For a deleted volume,
// e is newer than any other entry. If that volume was restored since, the version is lowered to that of the
// restore, so that the ledger keeps the copies made for the restored volume (rule R6).
func (dr *dropper) pruneLedgerLocked(e volume.Entry) {
	if p := dr.volumes.state(e.Volume).drop; p != nil && p.volumeRestored() {
		e.Version = min(e.Version, p.restoredIn)
	}
	dr.runner.pruneLedger(e)
}

// closeIfRemoved ends the runtime of the copy that d names if the store no longer has its files.
// That happens on a slow disk: an earlier attempt stopped waiting, and its removal went on.
func (dr *dropper) closeIfRemoved(d volume.Drop) error {
	runsWithoutFiles := func() bool {
		r := dr.volumes.Copy(d.Volume)
		served, err := dr.opts.Store.Served(d.Volume)
		filesGone := errors.Is(err, volume.ErrNoVolume) || err == nil && served.CopyID() != d.Copy
		return r != nil && r.Self().Copy == d.Copy && filesGone
	}
	if !runsWithoutFiles() {
		return nil
	}
	dr.runner.lock(d.Volume)
	defer dr.runner.unlock(d.Volume)
	if !runsWithoutFiles() {
		return nil
	}
	err := dr.runner.closeCopyLocked(d.Volume)
	if other, err := dr.opts.Store.Served(d.Volume); err == nil { // another copy, which was beside it
		dr.runner.serveLocked(other)
	}
	return err
}

// dropBeside is drop for a copy that is not served.
func (dr *dropper) dropBeside(ctx context.Context, d volume.Drop, v *store.Volume) error {
	e, remove, err := dr.remover.chooseRemoval(ctx, d, v)
	if err != nil {
		return err
	}
	dr.runner.lock(d.Volume)
	defer dr.runner.unlock(d.Volume)
	self := volume.Holder{Node: dr.opts.Node, Copy: d.Copy}
	if r := dr.volumes.Copy(d.Volume); r != nil && !d.VolumeRemoved() {
		if _, named := r.Entry().Names(self); named && r.Entry().Epoch >= d.Epoch {
			return fmt.Errorf("%w: the volume's entry lists the copy again", volume.ErrStale)
		}
	}
	if r := dr.volumes.successor(d.Volume); r != nil && r.Self() == self {
		dr.runner.closeSuccessorLocked(d.Volume)
	}
	if err := remove(d); err != nil {
		return err
	}
	dr.pruneLedgerLocked(e)
	dr.volumes.MarkChanged(d.Volume)
	return nil
}

// dropLeftover moves files of SeaweedFS aside that their volume does not need any more. If
// SeaweedFS got the directory back it would take them for a replica, however old. They are
// never deleted, and what exists only in them is listed next to them. An error says why
// they are still there.
func (dr *dropper) dropLeftover(ctx context.Context, d volume.Drop, v *foreign.Volume) error {
	why, only, err := dr.remover.reviewLeftover(ctx, d, v)
	if err != nil {
		return err
	}
	dr.runner.lock(d.Volume)
	defer dr.runner.unlock(d.Volume)
	if now, err := dr.opts.Store.Foreign(d.Volume); err != nil || now != v {
		return fmt.Errorf("%w: its files were replaced meanwhile", volume.ErrStale)
	}
	if err := dr.opts.Store.SetAsideLeftover(d.Volume, why, only); err != nil {
		return err
	}
	dr.log.Warn("SeaweedFS's files set aside", "volume", d.Volume, "epoch", d.Epoch, "only there", len(only), "reason", why)
	dr.runner.reportGone(d.Volume)
	return nil
}
