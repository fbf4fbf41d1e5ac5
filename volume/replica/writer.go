package replica

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
	"weedd/volume/needle"
	"weedd/volume/store/volumedir"
)

// writer appends and syncs the writes of a primary, in batches. It is one goroutine, which runs
// only while something is queued. The copy says whether writes are accepted, and finishes them.
type writer struct {
	copy    *Replica
	log     Log
	queue   writeQueue
	encoder encoder

	unsynced          bool        // it has appended records that it has not synced yet; guarded by the copy's logMu
	appendsAreDurable atomic.Bool // the last append was durable at once, as with sync "os"
	quickWait         progress.SharedTimer
}

func newWriter(r *Replica) *writer {
	return &writer{
		copy: r, log: r.opts.Log, queue: writeQueue{writers: &r.goroutines},
		encoder: encoder{copy: r, log: r.opts.Log, now: r.opts.Now, keys: map[volume.Key]struct{}{}},
	}
}

// submit queues o for the writer and waits for its result. If ctx ends first, the error is
// volume.ErrUnavailable if the writer had not begun with o, and volume.ErrOutcomeUnknown if it
// had.
func (w *writer) submit(ctx context.Context, o *writeOp) writeResult {
	if err := ctx.Err(); err != nil {
		return writeResult{err: fmt.Errorf("%w: volume %d: %w", volume.ErrUnavailable, w.copy.opts.Volume, err)}
	}
	if !w.enqueue(o) {
		return writeResult{err: volume.ErrClosed}
	}
	select {
	case res := <-o.done: // the usual case if appends do not wait for the disk
		return res
	default:
	}
	select {
	case res := <-o.done: // the usual case if they do
		return res
	case <-w.quickWait.Expired(): // only a slow write pays for watching the progress
	}
	defer progress.Watch(ctx, w.copy.LastProgress)()
	select {
	case res := <-o.done:
		return res
	case <-ctx.Done():
		if o.claimed.CompareAndSwap(false, true) {
			o.releaseData()
			return writeResult{err: fmt.Errorf("%w: volume %d: %w", volume.ErrUnavailable, w.copy.opts.Volume, context.Cause(ctx))}
		}
	}
	// The writer has claimed the op. Wait until it has copied what it needs of the needle,
	// but not for the outcome: that may take until a dead copy is dropped.
	w.encoder.mu.Lock()
	defer w.encoder.mu.Unlock()
	select {
	case res := <-o.done:
		return res
	default:
		return writeResult{err: fmt.Errorf("%w: volume %d: %w", volume.ErrOutcomeUnknown, w.copy.opts.Volume, context.Cause(ctx))}
	}
}

// enqueue queues o, and starts the writer if it is not running. If appends do not wait for the
// disk, the caller itself is the writer for one batch, which is faster than starting a goroutine.
// It returns false after Close.
func (w *writer) enqueue(o *writeOp) bool {
	ok, start := w.queue.push(o)
	switch {
	case start && w.appendsAreDurable.Load():
		w.runForCaller()
	case start:
		go w.run()
	}
	return ok
}

// run is the writer's goroutine. It writes batch after batch, and ends when the queue is empty.
func (w *writer) run() {
	for {
		runtime.Gosched() // lets callers that are about to queue a write share the sync
		if ended := w.endIfIdle(); ended {
			return
		}
		w.writeQueued(true)
	}
}

// runForCaller is run in the goroutine of a caller, which stays for its own batch only. If more was queued
// meanwhile, a new goroutine takes over.
func (w *writer) runForCaller() {
	if ended := w.endIfIdle(); ended {
		return
	}
	w.writeQueued(false)
	if ended := w.endIfIdle(); !ended {
		go w.run()
	}
}

// endIfIdle ends the writer's turn if nothing is queued, and reports whether it did.
func (w *writer) endIfIdle() (ended bool) {
	if !w.queue.endIfEmpty() {
		return false
	}
	w.copy.notifyWriterIdle()
	w.queue.writers.Done()
	return true
}

// writeQueued appends and syncs all ops that are queued now; see writeBatch for overlap.
func (w *writer) writeQueued(overlap bool) {
	for batch, unsynced := w.queue.pop(), false; len(batch) > 0 || unsynced; {
		batch, unsynced = w.writeBatch(batch, overlap)
	}
}

// writeBatch appends the records of the first ops of batch, and returns the ops that are left to do. It syncs when none
// are left, or when maxUnsynced bytes have accumulated. It does not wait for the commit, which finishes the ops.
//
// With overlap, newly queued ops may be appended during a long sync. unsynced says that appended records still need a
// sync, so that writeBatch must be called again, even without ops.
func (w *writer) writeBatch(batch []*writeOp, overlap bool) (rest []*writeOp, unsynced bool) {
	w.copy.logMu.Lock()
	defer w.copy.logMu.Unlock()
	const duringSync = false
	rest = w.appendOps(batch, duringSync)
	if !w.unsynced { // nothing was appended, or the append itself was durable
		w.copy.disk.done()
		return rest, false
	}
	switch bytes := w.unsyncedBytes(); {
	case len(rest) > 0 && bytes < maxUnsynced: // no sync yet: the remaining ops will share it
	case overlap && bytes >= minLong && bytes < maxUnsynced: // rest is empty here, and the sync will take a while
		rest = w.syncWhileAppending()
	default:
		w.unsynced = false
		w.copy.syncLog()
	}
	return rest, w.unsynced
}

func (w *writer) unsyncedBytes() int64 { return w.log.End() - w.log.Durable() }

// appendOps appends the records of the first ops of batch with one write, has these ops wait for their commit, and
// returns the remaining ops. It sets w.unsynced if the records still need an fsync. If this copy accepts no writes, all
// ops fail. duringSync says that another goroutine is syncing the log. The caller holds logMu.
func (w *writer) appendOps(batch []*writeOp, duringSync bool) (rest []*writeOp) {
	if len(batch) == 0 || w.copy.refuseUnlessWritable(batch) {
		return nil
	}
	l := w.log
	pooled, buf := needle.Get(int(bufferSizeFor(batch)))
	buf, count := w.encoder.encodeBatch(batch, buf[:0])
	ops := batch[:count]
	before := l.End()
	fresh := freshRecord{offset: before, bytes: buf, frame: w.encoder.frame}
	defer w.encoder.releaseBatch()
	if len(buf) > 0 {
		w.copy.disk.add(len(buf))
		if err := l.Append(buf); err != nil {
			fresh = freshRecord{}
			w.appendEach(ops, buf, err) // retries the records singly, or refuses their ops
		}
	}
	pooled.Release()
	end, durable := l.End(), l.Durable()
	if end > before && !duringSync { // a concurrent fsync could make the append look durable by itself
		w.appendsAreDurable.Store(durable >= end)
	}
	if stillLeads := w.copy.registerOps(ops, fresh, end, durable); stillLeads && durable < end {
		w.unsynced = true
	}
	return batch[count:]
}

// syncWhileAppending is syncLog, but appends long records that are queued meanwhile: copying them
// to the page cache may take as long as the sync. It returns the ops that it has popped and not
// appended. The caller holds logMu throughout, so nobody truncates or replaces the log. The sync
// may have to wait for the new bytes too, which is why maxUnsynced limits them.
func (w *writer) syncWhileAppending() (rest []*writeOp) {
	w.unsynced = false
	synced := make(chan struct{})
	go func() {
		defer close(synced)
		w.copy.syncAndReport()
	}()
	for !pace.IsClosed(synced) && w.unsyncedBytes() < maxUnsynced {
		if len(rest) == 0 {
			rest = w.queue.awaitLong(synced)
		}
		const duringSync = true
		rest = w.appendOps(rest, duringSync)
	}
	<-synced
	w.copy.disk.done()
	if w.unsynced { // what was appended meanwhile is still work for the disk
		w.copy.disk.add(int(w.unsyncedBytes()))
	}
	return rest
}

// appendEach handles batchErr, the failure to append buf, which has the records of ops. If space was
// lacking, it appends the records one by one: a deletion still fits into a full volume, and a small file
// onto a disk that has no space for a large one. After any other failure it refuses the ops.
func (w *writer) appendEach(ops []*writeOp, buf []byte, batchErr error) {
	oneByOne := errors.Is(batchErr, volume.ErrNoSpace) && w.log.Failed() == nil
	for _, o := range ops {
		if o.recordBytes == 0 {
			continue
		}
		if !oneByOne {
			o.refuse(fmt.Errorf("append: %w", batchErr))
			continue
		}
		record := buf[:o.recordBytes]
		buf = buf[o.recordBytes:]
		switch err := w.log.Append(record); {
		case volumedir.IsDiskFull(err):
			w.copy.refuseForSpace(o, err)
		case err != nil:
			o.refuse(fmt.Errorf("append: %w", err))
		default:
			o.needsCommitted = w.log.End()
		}
	}
}
