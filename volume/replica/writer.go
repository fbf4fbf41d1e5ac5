package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/progress"
	"weedd/volume/trace"
)

// writeOp is one write under way. The writer decides it and appends its records. It
// is finished when every copy that counts has what the result depends on.
type writeOp struct {
	key         volume.Key
	multiDelete bool  // it deletes several files, of which key is one
	length      int64 // of the records that it may append
	inFrame     bool  // its record is encoded in its needle's frame, and appended alone
	createOnly  bool
	rule        volume.DeleteRule
	after       volume.Epoch     // 0, or see Put
	done        chan writeResult // one result, buffered
	span        *trace.Span      // nil without a trace

	// claimed is set by the writer or by a caller that gives up, whichever comes
	// first. Only that one may use the needle, and drops it when done: an op may stay
	// for as long as a disk hangs, and must not keep its data in memory.
	claimed atomic.Bool
	needle  *needle.Needle
	targets []deleteTarget // files to delete; then there is no needle

	recordBytes    int   // bytes appended for it; 0 for none
	refused        bool  // res is an error that depends on no record
	needsCommitted int64 // the committed length that the result depends on
	appendedAt     time.Time
	res            writeResult
}

type writeResult struct {
	put     volume.PutResult
	deleted []volume.Deleted
	err     error
	retry   bool // nothing was done, and this copy is about to accept writes
}

// minLong is the length from which copying a record costs more than a write or a goroutine of its
// own.
const minLong = 256 << 10

func newPutOp(n *needle.Needle) *writeOp {
	length := n.RecordLength()
	return &writeOp{needle: n, key: n.Key, length: length, inFrame: length >= minLong && n.InFrame(), done: make(chan writeResult, 1)}
}

func (o *writeOp) isLong() bool { return o.length >= minLong }

func (o *writeOp) finish(res writeResult) {
	select {
	case o.done <- res:
	default: // finished already
	}
}

// releaseData releases the data of the op.
func (o *writeOp) releaseData() { o.needle, o.targets = nil, nil }

func (o *writeOp) refuse(err error) { o.res, o.refused = writeResult{err: err}, true }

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
		n.Frame.Checksum(n.Data) // the frame keeps it for the writer, which all uploads share
	}
	res := r.submitHolding(ctx, func() *writeOp {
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

// submitHolding submits an op, and retries as long as this copy is about to accept writes.
func (r *Replica) submitHolding(ctx context.Context, next func() *writeOp) writeResult {
	var limit <-chan time.Time
	for {
		changed := *r.changed.Load()
		res := r.submit(ctx, next())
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

// submit queues o for the writer and waits for its result. If ctx ends first, the error is
// volume.ErrUnavailable if the writer had not begun with o, and volume.ErrOutcomeUnknown if it
// had.
func (r *Replica) submit(ctx context.Context, o *writeOp) writeResult {
	if err := ctx.Err(); err != nil {
		return writeResult{err: fmt.Errorf("%w: volume %d: %w", volume.ErrUnavailable, r.opts.Volume, err)}
	}
	if !r.enqueue(o) {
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
	case <-r.quickWait.Expired():
	}
	defer progress.Watch(ctx, r.LastProgress)()
	select {
	case res := <-o.done:
		return res
	case <-ctx.Done():
		if o.claimed.CompareAndSwap(false, true) {
			o.releaseData()
			return writeResult{err: fmt.Errorf("%w: volume %d: %w", volume.ErrUnavailable, r.opts.Volume, context.Cause(ctx))}
		}
	}
	// The writer has claimed the op. Wait until it has copied what it needs of the needle,
	// but not for the outcome: that may take until a dead copy is dropped.
	r.encodeMu.Lock()
	defer r.encodeMu.Unlock()
	select {
	case res := <-o.done:
		return res
	default:
		return writeResult{err: fmt.Errorf("%w: volume %d: %w", volume.ErrOutcomeUnknown, r.opts.Volume, context.Cause(ctx))}
	}
}

// enqueue hands o to the writer, and starts one if none is running. If appends
// do not wait for the disk, the caller itself is the writer for one batch,
// which is faster than starting a goroutine. It returns false after Close.
func (r *Replica) enqueue(o *writeOp) bool {
	r.queueMu.Lock()
	if r.queueClosed {
		r.queueMu.Unlock()
		return false
	}
	r.queue = append(r.queue, o)
	if o.isLong() {
		r.longQueued.notify()
	}
	start := !r.writing
	if start {
		r.writing = true
		r.goroutines.Add(1)
	}
	r.queueMu.Unlock()
	switch {
	case start && r.appendsAreDurable.Load():
		r.runWriter(1)
	case start:
		go r.runWriter(math.MaxInt)
	}
	return true
}

// writerBusy reports whether the writer still has work.
func (r *Replica) writerBusy() bool {
	r.queueMu.Lock()
	defer r.queueMu.Unlock()
	return r.writing
}

// popQueue removes and returns the ops that the writer has not started with.
func (r *Replica) popQueue() []*writeOp {
	r.queueMu.Lock()
	defer r.queueMu.Unlock()
	queue := r.queue
	r.queue = nil
	return queue
}

// closeQueue refuses all queued ops, and all later ones.
func (r *Replica) closeQueue() {
	r.queueMu.Lock()
	queue := r.queue
	r.queue, r.queueClosed = nil, true
	r.queueMu.Unlock()
	for _, o := range queue {
		o.finish(writeResult{err: volume.ErrClosed})
	}
}

// runWriter pops all queued ops, appends their records with one write and syncs once, until the
// queue is empty. After the given number of batches it leaves the rest to a new goroutine.
func (r *Replica) runWriter(batches int) {
	for ; ; batches-- {
		if batches > 1 { // a goroutine of its own
			runtime.Gosched() // lets callers that are about to queue a write share the sync
		}
		r.queueMu.Lock()
		batch := r.queue
		if len(batch) == 0 {
			r.writing = false
			r.queueMu.Unlock()
			r.notifyWriterIdle()
			r.goroutines.Done()
			return
		}
		if batches == 0 {
			r.queueMu.Unlock()
			go r.runWriter(math.MaxInt)
			return
		}
		r.queue = nil
		r.queueMu.Unlock()
		for unsynced := false; len(batch) > 0 || unsynced; {
			batch, unsynced = r.writeBatch(batch, batches > 1) // a caller stays for its own batch only
		}
	}
}

// notifyWriterIdle wakes a hand-over that waits for the writer to end.
func (r *Replica) notifyWriterIdle() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writesEnded.notify()
}

// broadcast wakes all goroutines that wait for something. Its owner's lock guards it.
type broadcast struct{ c chan struct{} } // nil while nobody waits

// next returns a channel that the next notify closes.
func (b *broadcast) next() <-chan struct{} {
	if b.c == nil {
		b.c = make(chan struct{})
	}
	return b.c
}

func (b *broadcast) notify() {
	if b.c != nil {
		close(b.c)
		b.c = nil
	}
}

// writeBatch appends the records of the first ops of batch, and returns the ops that are left to
// do. It syncs at the end of the batch, or earlier if much was appended. With overlap, it may
// append newer ops during that sync; unsynced then says that it must be called again, even without
// ops. The other copies work at the same time; releaseWaitersLocked finishes the ops.
func (r *Replica) writeBatch(batch []*writeOp, overlap bool) (rest []*writeOp, unsynced bool) {
	r.logMu.Lock()
	defer r.logMu.Unlock()
	rest = r.appendOps(batch, false)
	if !r.unsynced {
		r.disk.done()
		return rest, false
	}
	switch bytes := r.unsyncedBytes(); {
	case len(rest) > 0 && bytes < maxUnsynced: // they share the sync
	case overlap && bytes >= minLong && bytes < maxUnsynced:
		rest = r.syncWhileAppending()
	default:
		r.syncLog()
	}
	return rest, r.unsynced
}

func (r *Replica) unsyncedBytes() int64 { return r.opts.Log.End() - r.opts.Log.Durable() }

// appendOps appends the records of the first ops of batch with one write, and returns the
// remaining ops. If this copy accepts no writes, all ops fail. The caller holds logMu.
func (r *Replica) appendOps(batch []*writeOp, duringSync bool) (rest []*writeOp) {
	if len(batch) == 0 || r.refuseUnlessWritable(batch) {
		return nil
	}
	l := r.opts.Log
	pooled, buf := needle.Get(int(bufferSizeFor(batch)))
	buf, count := r.encodeBatch(batch, buf[:0])
	ops := batch[:count]
	before := l.End()
	if len(buf) > 0 {
		r.disk.add(len(buf))
		if err := l.Append(buf); err != nil {
			r.appendEach(ops, buf, err)
		}
	}
	pooled.Release()
	r.batchFrame.Release()
	r.batchFrame = nil
	end, durable := l.End(), l.Durable()
	if end > before && !duringSync {
		r.appendsAreDurable.Store(durable >= end)
	}
	if r.registerOps(ops, end, durable) && durable < end {
		r.unsynced = true
	}
	return batch[count:]
}

// refuseUnlessWritable fails all ops if this copy accepts no writes, and reports whether it did.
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

// syncWhileAppending is syncLog, but appends long records that are queued meanwhile: copying them
// to the page cache may take as long as the sync. It returns the ops that it has popped and not
// appended. The caller holds logMu throughout, so nobody truncates or replaces the log. The sync
// may have to wait for the new bytes too, which is why maxUnsynced limits them.
func (r *Replica) syncWhileAppending() (rest []*writeOp) {
	r.unsynced = false
	synced := make(chan struct{})
	go func() {
		defer close(synced)
		r.syncAndReport()
	}()
	for !isClosed(synced) && r.unsyncedBytes() < maxUnsynced {
		if len(rest) == 0 {
			rest = r.awaitLongOp(synced)
		}
		rest = r.appendOps(rest, true)
	}
	<-synced
	r.disk.done()
	if r.unsynced {
		r.disk.add(int(r.unsyncedBytes()))
	}
	return rest
}

// awaitLongOp pops the queue once there is a long record in it. It returns nil if stop is closed
// first.
func (r *Replica) awaitLongOp(stop <-chan struct{}) []*writeOp {
	r.queueMu.Lock()
	found, queued := slices.ContainsFunc(r.queue, (*writeOp).isLong), r.longQueued.next()
	r.queueMu.Unlock()
	if !found {
		select {
		case <-queued:
		case <-stop:
			return nil
		}
	}
	return r.popQueue()
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// syncLog makes all that was appended durable. The caller holds logMu.
func (r *Replica) syncLog() {
	r.unsynced = false
	r.syncAndReport()
	r.disk.done()
}

// syncAndReport fsyncs the log and reports the durable length to the core. An error fails the copy,
// and a slow fsync makes it ask for another primary.
func (r *Replica) syncAndReport() {
	slow := time.AfterFunc(r.opts.SlowSync, r.handleSlowSync)
	began, before := time.Now(), r.opts.Log.Durable()
	durable, err := r.opts.Log.Sync()
	slow.Stop()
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

// bufferSizeFor returns the buffer size that encodeBatch may need for the first ops of batch. It
// is 0 if the first record lies in a frame, or is longer than a whole batch: such a record has a
// buffer of its own.
func bufferSizeFor(batch []*writeOp) int64 {
	if batch[0].inFrame || batch[0].length > maxBatch {
		return 0
	}
	size := int64(0)
	for _, o := range batch {
		if o.inFrame || size >= maxBatch {
			break
		}
		size += o.length
	}
	return min(size, maxBatch)
}

// encodeBatch decides the first ops of batch, encodes their records into buf, and returns how
// many ops it handled. It stops before buf gets too large, and before a key that it has already
// seen, since the log knows a record only once it was appended.
func (r *Replica) encodeBatch(batch []*writeOp, buf []byte) (_ []byte, count int) {
	r.encodeMu.Lock()
	defer r.encodeMu.Unlock()
	now, start := r.opts.Now(), r.opts.Log.End()
	clear(r.batchKeys)
	for count < len(batch) && count < maxBatchOps && (len(buf) == 0 || int64(len(buf))+batch[count].length <= maxBatch) {
		o := batch[count]
		if count > 0 && (o.multiDelete || batch[count-1].multiDelete) {
			break // they may have keys in common
		}
		if count > 0 && (o.inFrame || batch[count-1].inFrame) {
			break
		}
		if len(batch) > 1 && !o.multiDelete {
			if _, ok := r.batchKeys[o.key]; ok {
				break
			}
			r.batchKeys[o.key] = struct{}{}
		}
		count++
		if !o.claimed.CompareAndSwap(false, true) {
			o.refuse(volume.ErrUnavailable) // the caller gave up and has returned an error itself
			continue
		}
		if o.needle != nil {
			buf = r.encodePut(o, buf, now)
		} else {
			buf = r.encodeDeletes(o, buf, now)
		}
		if o.recordBytes > 0 {
			o.needsCommitted = start + int64(len(buf))
		}
		o.releaseData()
	}
	return buf, count
}

// encodePut appends the record of the upload o to buf, unless o needs none or the disk has no
// space. It sets the result of o.
func (r *Replica) encodePut(o *writeOp, buf []byte, now time.Time) []byte {
	if !r.decidePut(o) {
		return buf
	}
	if err := r.opts.Log.CheckSpace(int64(len(buf)) + o.length); err != nil {
		r.refuseForSpace(o, err)
		return buf
	}
	if len(buf) == 0 && o.length > int64(cap(buf)) {
		if buf = o.needle.ClaimFrame(); buf != nil {
			r.batchFrame = o.needle.Frame
		} else {
			buf = make([]byte, 0, o.length)
		}
	}
	o.needle.AppendedAt = r.opts.Log.NextAppendTime(now)
	next, err := needle.Append(buf, o.needle)
	if err != nil {
		o.refuse(err)
		return buf
	}
	o.recordBytes = len(next) - len(buf)
	o.res.put = volume.PutResult{Checksum: o.needle.Checksum, Size: int64(len(o.needle.Data))}
	return next
}

// appendEach appends the records of ops one by one, after there was no space for
// all of them together. A deletion still fits into a full volume, and a small
// file onto a disk that has no space for a large one. After any other failure all
// ops are refused.
func (r *Replica) appendEach(ops []*writeOp, buf []byte, err error) {
	oneByOne := errors.Is(err, volume.ErrNoSpace) && r.opts.Log.Failed() == nil
	for _, o := range ops {
		if o.recordBytes == 0 {
			continue
		}
		record := buf[:o.recordBytes]
		buf = buf[o.recordBytes:]
		if oneByOne {
			err = r.opts.Log.Append(record)
		}
		switch {
		case oneByOne && isDiskFull(err):
			r.refuseForSpace(o, err)
			continue
		case !oneByOne || err != nil:
			o.refuse(fmt.Errorf("append: %w", err))
			continue
		}
		o.needsCommitted = r.opts.Log.End()
	}
}

// isDiskFull reports whether err means that the disk is full, not the volume.
func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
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

// registerOps reports the new end of the log to the core, and makes each op wait for what its
// result depends on: the commit of its record, or else a barrier. Refused ops finish at once.
// It returns false if this copy has lost the lead.
func (r *Replica) registerOps(ops []*writeOp, end, durable int64) bool {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.opts.Log.Failed(); err != nil {
		r.failLocked(err)
	}
	r.core.Appended(end)
	// Writes go on if this copy is to lead in the new epoch as well and has not
	// entered it yet: what was appended is in its log.
	stillLeads := r.core.holdsWrites && !r.closed
	for _, o := range ops {
		switch {
		case o.refused:
			o.finish(o.res)
		case o.recordBytes == 0:
			r.awaitBarrierLocked(o.needsCommitted, now, func(err error) {
				if err != nil {
					o.res = writeResult{err: err}
				}
				o.finish(o.res)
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

// handleSlowSync asks for another primary, on a healthier disk.
func (r *Replica) handleSlowSync() {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.core.Entry()
	if r.closed || !r.core.Leading() || len(e.InSync) < 2 {
		return
	}
	r.opts.Logger.Warn("fsync is too slow; requesting another primary", "volume", e.Volume, "limit", r.opts.SlowSync)
	r.core.Yield()
	r.applyEffectsLocked()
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
	committed, i := r.core.Committed(), 0
	for i < len(r.waiters) && r.waiters[i].needsCommitted <= committed {
		r.waiters[i].finish(r.waiters[i].res)
		i++
	}
	if i > 0 {
		r.lastAckAt = time.Now()
		if r.core.entry.Restoring == nil { // a restore yields to uploads, and is none
			r.opts.Throttle.observeWrite(r.lastAckAt.Sub(r.waiters[0].appendedAt))
		}
	}
	left := copy(r.waiters, r.waiters[i:])
	clear(r.waiters[left:])
	r.waiters = r.waiters[:left]
	if left == 0 {
		r.writesEnded.notify()
	}
}
