package replica

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/needle"
	"weedd/volume/store"
)

// followerStream is the follower's side of one stream.
type followerStream struct {
	copy          *Replica
	link          Link
	ended         chan struct{}
	wakeup        chan struct{} // buffered: the core has something to send
	partial       []byte        // the first part of a record whose rest has not arrived
	partialFrame  *needle.Frame // in which partial lies
	partialLength atomic.Int64  // the length of partial, for reports
	piece         *store.Piece  // whose bytes are arriving; usually nil
	timed         bool          // the primary wants to know how long syncs take
	asksRoom      bool          // and how much room there is
}

// Serve runs the follower's side of a link that a primary opened. It returns
// when the link ends, or a newer one takes its place.
func (r *Replica) Serve(ctx context.Context, link Link) error {
	f := &followerStream{copy: r, link: link, ended: make(chan struct{}), wakeup: make(chan struct{}, 1)}
	defer link.Close()
	if err := r.replaceStream(ctx, f); err != nil {
		return err
	}
	defer r.goroutines.Done() // replaceStream has counted this call
	defer close(f.ended)
	defer r.unfollow(f)
	in := make(chan *Message, 16)
	done := make(chan struct{})
	defer close(done)
	go func() { // reads ahead, so that batches that arrive during an fsync share the next; ends with the link
		defer close(in)
		for {
			m, err := link.Recv()
			if err != nil {
				return
			}
			select {
			case in <- m:
			case <-done:
				return
			}
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-r.ctx.Done():
			return volume.ErrClosed
		case <-f.wakeup:
			if err := f.sendResponses(); err != nil {
				return err
			}
		case m, ok := <-in:
			if !ok {
				return nil
			}
			if err := f.handlePrimaryMessage(m, in); err != nil {
				return err
			}
		}
	}
}

// replaceStream makes f the stream that this copy follows. It first closes the previous stream
// and waits for its end, so that only one at a time writes. From then on Close waits for the
// new one.
func (r *Replica) replaceStream(ctx context.Context, f *followerStream) error {
	for {
		r.mu.Lock()
		if r.closed {
			r.mu.Unlock()
			return volume.ErrClosed
		}
		old := r.follower
		if old == nil {
			r.follower = f
			r.goroutines.Add(1)
			r.mu.Unlock()
			return nil
		}
		r.mu.Unlock()
		old.link.Close()
		select {
		case <-old.ended:
		case <-r.ctx.Done():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// unfollow tells the core that the stream f has ended, unless a newer one has replaced it.
func (r *Replica) unfollow(f *followerStream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.follower != f {
		return
	}
	r.follower = nil
	if stream, ok := r.core.Following(); ok {
		r.core.Unfollowed(stream)
		r.applyEffectsLocked()
	}
}

// handlePrimaryMessage handles one message from the primary on a follower. After a batch it
// also handles the batches that are queued in in.
func (f *followerStream) handlePrimaryMessage(m *Message, in <-chan *Message) error {
	switch m.Kind {
	case KindHello:
		response, err := f.attachToPrimary(m)
		if response == nil || err != nil {
			return err
		}
		return f.link.Send(response)
	case KindBatch:
		if !f.copy.follows(m.Stream) {
			return nil // of an epoch that has passed; the next hello may come by this link
		}
		return f.handleBatches(m, in)
	case KindPiece:
		if f.copy.follows(m.Stream) {
			f.piece = m.Piece
		}
		return nil
	case KindCompact, KindFinishCompaction, KindAbortCompaction:
		f.copy.step(func() { f.copy.core.OnCompaction(*m) })
		return nil
	}
	return fmt.Errorf("%w: unexpected %s from the primary", volume.ErrBadRequest, m.Kind)
}

// sendResponses sends the replies about a compaction, and the notice that this copy is
// about to be stopped.
func (f *followerStream) sendResponses() error {
	r := f.copy
	r.mu.Lock()
	responses := r.core.PopResponses()
	if stream, ok := r.core.Following(); ok && r.leaving {
		responses = append(responses, Message{Kind: KindLeaving, Stream: stream})
	}
	r.mu.Unlock()
	for i := range responses {
		if err := f.link.Send(&responses[i]); err != nil {
			return err
		}
	}
	return nil
}

func (f *followerStream) wake() { pace.Wake(f.wakeup) }

// follows reports whether stream is the one that this copy acknowledges.
func (r *Replica) follows(stream uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, ok := r.core.Following()
	return ok && now == stream
}

// attachToPrimary handles the primary's Hello m. As the core plans, it truncates the log to the end that both have
// in common, and makes the primary's epochs durable. Only then may a Welcome be sent (rule R11). It returns the Welcome
// or Refusal, or nil if a newer epoch began meanwhile. An error other than lack of space fails the copy.
func (f *followerStream) attachToPrimary(m *Message) (response *Message, err error) {
	r := f.copy
	r.logMu.Lock()
	defer r.logMu.Unlock()
	f.bufferPartial(nil) // the new stream does not continue a record that the old one left unfinished
	f.piece, f.timed, f.asksRoom = nil, m.Timed, m.AsksRoom
	r.mu.Lock()
	plan, refusal := r.core.OnHello(*m)
	r.applyEffectsLocked()
	r.mu.Unlock()
	if refusal != nil {
		return refusal, nil
	}
	sum, end, err := plan.Apply(r.opts.Log)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case isRetryable(err): // the link ends, and the primary offers the same on the next one
		r.refusedForSpace = true
		r.updateSyncStateLocked()
		r.core.NotAttached(plan.Stream, r.opts.Log.End(), r.opts.Log.Durable())
		r.applyEffectsLocked()
		return nil, err
	case err != nil:
		r.failLocked(fmt.Errorf("follow: %w", err))
		return nil, err
	}
	r.core.Attached(plan.Stream, end)
	r.refusedForSpace = false
	r.updateSyncStateLocked()
	r.applyEffectsLocked()
	if stream, ok := r.core.Following(); !ok || stream != plan.Stream {
		return nil, nil // a newer epoch came meanwhile, and its hello will follow
	}
	return &Message{Kind: KindWelcome, Stream: plan.Stream, End: end, Checksum: sum, Leaving: r.leaving, TakesPieces: true}, nil
}

// handleBatches stores the primary's batch m and those queued behind it, and acknowledges the last. It then
// handles the message that followed them, if any.
func (f *followerStream) handleBatches(m *Message, in <-chan *Message) error {
	ack, next, err := f.storeBatches(m, in)
	if err != nil {
		return err
	}
	if err := f.copy.opts.Log.SettleDamage(); err != nil { // before the acknowledgement, which may put this copy in sync
		return err
	}
	if ack != nil {
		if err := f.link.Send(ack); err != nil {
			return err
		}
	}
	if next == nil {
		return nil
	}
	return f.handlePrimaryMessage(next, in)
}

// storeBatches appends m and the batches queued behind it, syncs once, and tells the core. It returns the
// acknowledgement to send, if any, and the message that followed the batches. An error ends the link.
func (f *followerStream) storeBatches(m *Message, in <-chan *Message) (ack, next *Message, err error) {
	r := f.copy
	r.opts.Throttle.NoteTransfer()
	if f.isBacklog(m) && r.opts.AwaitBacklogTurn != nil {
		defer r.opts.AwaitBacklogTurn()()
	}
	r.logMu.Lock()
	defer r.logMu.Unlock()
	last, next, appendErr := f.appendQueuedBatches(m, in)
	ack, syncErr := f.syncBatches(last) // even if an append failed: the batches before it are in the log
	r.mu.Lock()
	defer r.mu.Unlock()
	cause := r.noteBatchErrorsLocked(appendErr, syncErr)
	r.core.BatchesAppended(r.opts.Log.End(), ack.Durable, last.Committed)
	stream, following := r.core.Following()
	r.applyEffectsLocked()
	if syncErr != nil {
		return nil, nil, cause
	}
	if !following || stream != m.Stream {
		// The stream has ended with its epoch. It needs no acknowledgement, and a batch that was refused must
		// not end the link, by which the next hello may come.
		return nil, next, nil
	}
	return ack, next, appendErr
}

// isBacklog reports whether this copy is so far behind at the batch m that no write waits for it.
func (f *followerStream) isBacklog(m *Message) bool {
	return m.Committed > f.copy.opts.Log.End()+maxBatch
}

// syncBatches fsyncs the log, and returns the acknowledgement of the batch last, even after an error. It adds the
// time of the fsync and the free room if the primary's hello asked for them.
func (f *followerStream) syncBatches(last *Message) (*Message, error) {
	began := time.Now()
	durable, err := f.copy.opts.Log.Sync()
	f.copy.disk.done()
	f.copy.opts.OwnDisks.Note(began)
	ack := &Message{Kind: KindAck, Stream: last.Stream, Seq: last.Seq, Durable: durable}
	if f.timed {
		ack.Synced = time.Since(began)
	}
	if f.asksRoom {
		ack.Room = f.copy.roomToState()
	}
	return ack, err
}

// noteBatchErrorsLocked fails this copy if an append has broken its log, or the fsync has failed. After a mere lack
// of space it marks the copy as behind. It returns the error that it went by.
func (r *Replica) noteBatchErrorsLocked(appendErr, syncErr error) error {
	switch {
	case appendErr != nil && r.opts.Log.Failed() != nil:
		r.failLocked(appendErr)
	case syncErr != nil:
		r.failLocked(fmt.Errorf("fsync: %w", syncErr))
		return syncErr
	case errors.Is(appendErr, volume.ErrNoSpace): // soon writes are acknowledged without this copy
		r.refusedForSpace = true
		r.updateSyncStateLocked()
	}
	return appendErr
}

// appendQueuedBatches appends m and the batches that wait behind it. It returns the last
// batch that it appended (empty if none), and the first message after it that
// is not a batch, if one has arrived.
func (f *followerStream) appendQueuedBatches(m *Message, in <-chan *Message) (last, trailing *Message, err error) {
	last = new(Message)
	for size, began := 0, time.Now(); ; {
		if err := f.appendBatch(m); err != nil {
			return last, nil, err
		}
		last = m
		size += len(m.Bytes)
		m.memory.Release()
		var next *Message
		switch {
		case f.isBacklog(m) && size < 2*maxUnsynced && time.Since(began) < backlogTurn: // each sync costs a hard disk some seeks
			select {
			case next = <-in:
			case <-time.After(backlogGap):
			}
		case size < maxBatch:
			select {
			case next = <-in:
			default:
			}
		}
		if next == nil || next.Kind != KindBatch {
			return m, next, nil
		}
		m = next
	}
}

// appendBatch appends the complete records of one batch. A record longer
// than a frame comes in several batches: its first part is buffered until the rest
// has arrived.
//
// A full disk does not fail the copy: nothing was appended, the link
// ends, and the primary offers the same bytes on the next one.
func (f *followerStream) appendBatch(m *Message) error {
	r := f.copy
	end := r.opts.Log.End()
	if want := end + int64(len(f.partial)); m.Offset != want {
		return fmt.Errorf("%w: volume %d: received a batch at offset %d, but this copy ends at %d", volume.ErrStale, r.opts.Volume, m.Offset, want)
	}
	records := m.Bytes
	if len(f.partial) > 0 {
		records = append(f.partial, records...)
	}
	complete, err := f.completeLength(records, end, m.Committed)
	if err != nil {
		return fmt.Errorf("volume %d: batch at offset %d: %w", r.opts.Volume, m.Offset, err)
	}
	if err := r.checkRoomToCatchUp(int64(complete), m.Committed); err != nil {
		return err
	}
	part := *m
	part.Offset, part.Bytes = end, records[:complete]
	r.mu.Lock()
	err = r.core.OnBatch(part)
	r.mu.Unlock()
	if err != nil {
		return err
	}
	if complete > 0 {
		r.disk.add(complete)
		if err := f.appendTo(r.opts.Log, part.Bytes); err != nil {
			return err
		}
	}
	f.bufferPartial(records[complete:])
	return nil
}

// bufferPartial keeps prefix, the part of a long record that has arrived so far, in f.partial. Its buffer is large
// enough for the whole record and the rest of its last message, so that appending to it copies nothing twice. An empty
// prefix releases the buffer.
func (f *followerStream) bufferPartial(prefix []byte) {
	length := int64(len(prefix))
	f.partialLength.Store(length)
	if length > 0 && f.piece != nil {
		length = f.piece.End - f.piece.Start
	} else if length >= needle.HeaderSize { // the header tells the length of the whole record
		length = needle.Length(needle.ParseHeader(prefix).Size, needle.V3)
	}
	switch old := f.partialFrame; { // may be nil, which Release allows
	case length == 0:
		f.partial, f.partialFrame = nil, nil
		old.Release()
	case len(f.partial) > 0 && &prefix[0] == &f.partial[0] && int64(cap(prefix)) >= length: // prefix is f.partial grown in place, and the record will fit
		f.partial = prefix
	default:
		f.partialFrame, _ = needle.NewFrame(length + maxFrame)
		f.partial = append(f.partialFrame.Data(), prefix...)
		old.Release()
	}
}

// completeRecordsLength returns the length of the complete records that b begins with.
func completeRecordsLength(b []byte) (n int, err error) {
	for len(b)-n >= needle.HeaderSize {
		h := needle.ParseHeader(b[n:])
		if h.Size < 0 {
			return 0, fmt.Errorf("%w: a record has the invalid body size %d", volume.ErrCorrupt, h.Size)
		}
		length := needle.Length(h.Size, needle.V3)
		if length > int64(len(b)-n) {
			break
		}
		n += int(length)
	}
	return n, nil
}
