package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/trace"
	"weedd/volume/needle"
)

// Put stores n under n.Key and n.Cookie. It returns when every copy in sync has the record durably.
// n must not change before that. Its Data is copied, unless it lies in a needle.Frame.
//
// With createOnly, a key that exists with other bytes is volume.ErrExists. A key that exists, or
// existed, with another cookie is volume.ErrCookie. *volume.NotPrimaryError and
// volume.ErrUnavailable mean that nothing was done; volume.ErrOutcomeUnknown means that it may have
// been.
//
// after is for a repeated write: the epoch of an earlier attempt whose outcome is unknown, or 0.
// That epoch is over, so everything that the attempt appended lies before the next one. If the file
// was changed in a later epoch, Put leaves the change in place, because somebody may have been told
// of it. The outcome stays unknown then, since the write may have begun after that change.
func (r *Replica) Put(ctx context.Context, n *needle.Needle, createOnly bool, after volume.Epoch) (volume.PutResult, error) {
	if size := n.BodySize(needle.V3); size > math.MaxInt32 {
		return volume.PutResult{}, fmt.Errorf("%w: a record of %d bytes", volume.ErrTooLarge, size)
	}
	ctx, span := trace.Start(ctx, "write")
	if n.InFrame() {
		n.Frame.Checksum(n.Data) // the frame caches it, which spares the one writer of the volume this work
	}
	res := r.submitPut(ctx, int64(len(n.Data)), createOnly, func() *writeOp {
		o := newPutOp(n)
		o.createOnly, o.after, o.span = createOnly, after, span
		return o
	})
	span.Number(trace.Volume, int64(r.opts.Volume)).Number(trace.Bytes, int64(len(n.Data))).End(res.err)
	return res.put, res.err
}

// holdForLead is how long a write waits for a copy that is about to lead. Masters
// give out ids on a volume as soon as it is open, and its primary may learn of
// that a moment later.
const holdForLead = time.Second

// submitHolding submits the op that newOp makes. If this copy refuses it but is about to accept writes, a new op is
// submitted whenever the state of the copy changes, for up to holdForLead.
func (r *Replica) submitHolding(ctx context.Context, newOp func() *writeOp) writeResult {
	var limit <-chan time.Time
	for {
		changed := *r.changed.Load()
		res := r.writer.submit(ctx, newOp())
		if !res.retry {
			return res
		}
		if limit == nil {
			limit = time.After(holdForLead)
		}
		select {
		case <-changed:
		case <-limit:
			return res
		case <-ctx.Done():
			return res
		}
	}
}

// refuseUnlessWritable fails all ops if this copy accepts no writes, and reports whether it did. If the copy may
// accept them soon, it is made to ask for the lead, and the ops are marked for a retry.
func (r *Replica) refuseUnlessWritable(ops []*writeOp) bool {
	r.mu.Lock()
	err := r.checkWritableLocked()
	notYet := errors.Is(err, volume.ErrUnavailable) && !r.handingOver
	if notYet {
		r.demandLeadLocked()
	}
	r.mu.Unlock()
	if err == nil {
		return false
	}
	for _, o := range ops {
		o.finish(writeResult{err: err, retry: notYet})
	}
	return true
}

func (r *Replica) checkWritableLocked() error {
	if r.closed {
		return volume.ErrClosed
	}
	if err := r.core.Writable(); err != nil {
		return err
	}
	if r.handingOver {
		return errHandingOver(r.opts.Volume)
	}
	return nil
}

func errHandingOver(id volume.ID) error {
	return fmt.Errorf("%w: volume %d: another copy is about to become the primary", volume.ErrUnavailable, id)
}

// registerOps reports the new end of the log to the core, and makes each op wait for what its
// result depends on: the commit of its record, or else a barrier. Refused ops finish at once.
// It returns false if this copy has lost the lead.
func (r *Replica) registerOps(ops []*writeOp, fresh freshRecord, end, durable int64) bool {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.opts.Log.Failed(); err != nil {
		r.failLocked(err)
	}
	r.core.Appended(end)
	r.offerFreshLocked(fresh)
	// A primary that is between two epochs of its own still counts as leading: it will commit these records in the next.
	stillLeads := r.core.writesMayWait && !r.closed
	for _, o := range ops {
		switch {
		case o.refused:
			o.finish(o.res)
		case o.recordBytes == 0: // it has appended nothing, so no commit would show that this copy still leads
			r.awaitBarrierLocked(o.needsCommitted, now, func(err error) {
				if err != nil {
					o.finish(writeResult{err: err})
					return
				}
				o.acknowledge(&r.core.entry)
			})
		case stillLeads:
			o.appendedAt = now
			r.waiters = append(r.waiters, o)
		default:
			o.finish(writeResult{err: r.errOutcomeUnknownLocked()})
		}
	}
	r.core.Synced(durable)
	r.applyEffectsLocked()
	r.wakePeersLocked()
	return stillLeads
}

// errOutcomeUnknownLocked returns the error for a write that was appended and not yet
// acknowledged when this copy stopped leading.
func (r *Replica) errOutcomeUnknownLocked() error {
	why := "another copy is now the primary"
	if r.closed {
		why = "this copy was closed"
	} else if r.core.failed != nil {
		why = "this copy failed"
	}
	return fmt.Errorf("%w: volume %d: %s", volume.ErrOutcomeUnknown, r.opts.Volume, why)
}

// releaseWaitersLocked finishes all ops and reads whose results are committed and confirmed by
// now.
func (r *Replica) releaseWaitersLocked() {
	if len(r.barrierWaiters) > 0 {
		r.releaseBarrierWaitersLocked()
	}
	if len(r.waiters) == 0 {
		return
	}
	committed, done := r.core.Committed(), 0
	for done < len(r.waiters) && r.waiters[done].needsCommitted <= committed {
		r.waiters[done].acknowledge(&r.core.entry)
		done++
	}
	if done > 0 {
		r.lastAckAt = time.Now()
		if r.core.entry.Restoring == nil { // the throttle protects uploads, so it must not measure a restore
			r.opts.Throttle.observeWrite(r.lastAckAt.Sub(r.waiters[0].appendedAt))
		}
	}
	r.waiters = slices.Delete(r.waiters, 0, done)
	if len(r.waiters) == 0 {
		r.writesEnded.notify()
	}
}

// notifyWriterIdle wakes a hand-over that waits for the writer to end.
func (r *Replica) notifyWriterIdle() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writesEnded.notify()
}

// syncLog makes all that was appended durable. The caller holds logMu.
func (r *Replica) syncLog() {
	r.syncAndReport()
	r.disk.done()
}

// syncAndReport fsyncs the log and reports the durable length to the core. An error fails the copy,
// and a slow fsync makes it ask for another primary.
func (r *Replica) syncAndReport() {
	var isOver atomic.Bool
	slow := time.AfterFunc(r.opts.SlowSync, func() { r.watchSlowSync(&isOver) })
	began, before := time.Now(), r.opts.Log.Durable()
	durable, err := r.opts.Log.Sync()
	isOver.Store(true)
	slow.Stop()
	r.opts.OwnDisks.Note(began)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.failLocked(fmt.Errorf("fsync: %w", err))
		return
	}
	r.traceSyncLocked(began, before, durable)
	r.core.Synced(durable)
	r.applyEffectsLocked()
}

// watchSlowSync checks a slow sync until it is over. It asks for another primary once the disk has completed nothing
// for SlowSync, or is far slower than those of the followers.
func (r *Replica) watchSlowSync(isOver *atomic.Bool) {
	diskAdvances := time.Since(r.opts.LastBeat()) < r.opts.SlowSync
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.core.Entry()
	if isOver.Load() || r.closed || !r.core.Leading() || len(e.InSync) < 2 {
		return
	}
	if diskAdvances && r.mayWaitForDiskLocked() {
		time.AfterFunc(watchdogTick, func() { r.watchSlowSync(isOver) })
		return
	}
	r.opts.Logger.Warn("fsync is too slow; requesting another primary", "volume", e.Volume, "limit", r.opts.SlowSync)
	r.core.Yield()
	r.applyEffectsLocked()
}

// refuseForSpace refuses an op for which this disk has no space. The caller retries it
// while a copy on a disk with space may take over.
func (r *Replica) refuseForSpace(o *writeOp, err error) {
	o.refuse(fmt.Errorf("append: %w", err))
	o.res.retry = r.requestPrimaryWithSpace()
}

// diskFullRetryDelay is how long a copy on a full disk waits before it asks for another
// primary again. There may be none, or its disk may be full as well, so that it
// asks in turn.
const diskFullRetryDelay = 10 * time.Second

// requestPrimaryWithSpace asks the leader, in the background, to hand the volume over to a copy
// whose disk has space. It reports whether such a request is under way. It sends none if no
// other copy is in sync, or if one was sent recently.
func (r *Replica) requestPrimaryWithSpace() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.core.Entry()
	if len(e.InSync) < 2 || !r.core.Leading() || time.Now().Before(r.nextDiskFullRequestAt) {
		return false
	}
	if r.diskFullRequestOpen {
		return true
	}
	r.diskFullRequestOpen = true
	r.goLocked(func() {
		_, _ = r.requestHandOver(e, true) // if the leader names no other, this copy goes on leading
		r.mu.Lock()
		defer r.mu.Unlock()
		r.diskFullRequestOpen, r.nextDiskFullRequestAt = false, time.Now().Add(diskFullRetryDelay)
		r.notifyChangedLocked() // callers of submitHolding try again
	})
	return true
}
