package replica

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
	"weedd/volume/base/trace"
	"weedd/volume/needle"
)

// peer is the primary's side of the stream to one other copy. It sends the log
// from where that copy ends, whether the copy is catching up or in sync.
// Fields are guarded by Replica.mu unless noted.
type peer struct {
	primary        *Replica // never changes
	holder         volume.Holder
	cancel         context.CancelFunc
	wakeup         chan struct{} // buffered: there may be something to send
	link           Link          // nil while there is none
	detachedAt     time.Time     // when the last link on which it acknowledged something was lost; at first, when we began to serve it
	stream         uint64
	epoch          volume.Epoch // that stream was offered in
	attached       bool
	ackedOnLink    bool        // it has acknowledged something on the last link
	checksumFailed bool        // its last welcome could not be checked, which was logged
	nextOffset     int64       // offset of the next byte to send
	backlogEnd     int64       // end of what it lacked when it attached; everything up to here is throttled
	durable        int64       // the last length that it reported as durable
	room           volume.Room // from there on, as it reported last
	roomStatedAt   time.Time
	sentSeq        uint64
	sentCommitted  int64         // committed length last sent
	catchUpSpan    *trace.Span   // the trace of sending the backlog; usually nil
	lastMessageAt  atomic.Int64  // unix ns of the last message from it
	unackedSince   time.Time     // when the oldest unacknowledged message was sent; zero if there is none
	deliveredAt    time.Time     // when the link was last seen opening, or delivering what was sent
	progressedAt   time.Time     // when it last acknowledged something
	diskAdvancedAt time.Time     // when its disk was last seen working; see ProgressLink
	fresh          []freshRecord // of this stream, that are still to be sent

	// For rule R32, see damage.go.
	needsPieces       bool  // another piece follows the one that is being sent
	pieceEnd          int64 // of that one
	welcomedAt        int64 // the end in its last welcome
	fruitlessWelcomes int   // in a row with that end
}

// attachPeerLocked makes sure that a goroutine serves the peer, and that it says
// hello in the current epoch.
func (r *Replica) attachPeerLocked(h volume.Holder) {
	if r.closed {
		return
	}
	if p := r.peers[h]; p != nil {
		p.attached, p.epoch = false, 0 // nextMessage says hello when the epoch differs
		p.wake()
		return
	}
	ctx, cancel := context.WithCancel(r.ctx)
	p := &peer{primary: r, holder: h, cancel: cancel, wakeup: make(chan struct{}, 1), detachedAt: time.Now()}
	r.peers[h] = p
	r.goLocked(func() { p.run(ctx) })
}

func (p *peer) wake() { pace.Wake(p.wakeup) }

func (p *peer) closeLocked() {
	p.cancel()
	if p.link != nil {
		p.link.Close()
	}
}

// wakePeersLocked makes the sender of each peer check for something to send.
func (r *Replica) wakePeersLocked() {
	for _, p := range r.peers {
		p.wake()
	}
}

// prunePeersLocked closes the links to copies that this one no longer leads. A primary that is just entering its next
// epoch leads nobody for a moment, but keeps its links for that epoch.
func (r *Replica) prunePeersLocked() {
	betweenEpochs := r.core.writesMayWait && !r.core.Leading() && !r.closed
	if len(r.peers) == 0 || betweenEpochs {
		return
	}
	wanted := r.core.Peers()
	for h, p := range r.peers {
		if !slices.Contains(wanted, h) {
			p.closeLocked()
			delete(r.peers, h)
		}
	}
}

// timedOutLocked reports whether the follower p has for too long held up a write or barrier that began to wait at
// since. A follower that is not attached has a fixed timeout, except just after this copy has restarted. An attached
// one times out only if it owes an acknowledgement, and gets more time the more bytes it owes. One whose disk advances
// times out only if that is far slower than this node's.
func (p *peer) timedOutLocked(since, now time.Time) bool {
	owesFor := now.Sub(progress.Latest(p.unackedSince, since))
	if !p.unackedSince.IsZero() && now.Sub(p.diskAdvancedAt) < ackTimeout && owesFor < p.primary.opts.OwnDisks.Patience() {
		return false
	}
	if p.link == nil || !p.attached {
		begun := progress.Latest(progress.Latest(p.detachedAt, since), p.deliveredAt) // the latest of the three
		limit := linkTimeout
		if p.link != nil { // it is connected, but has not answered the hello
			limit = ackTimeout
		}
		if p.primary.reopened && !p.primary.core.Compared() && now.Sub(p.detachedAt) < startupGrace {
			return false // this copy may have come from a snapshot, and the peer may have more (rule R25)
		}
		return now.Sub(begun) > limit
	}
	if p.unackedSince.IsZero() { // it has acknowledged all that was sent
		return false
	}
	unackedBytes := max(p.nextOffset-p.durable, 0) // they have to arrive and be written first
	limit := ackTimeout + time.Duration(unackedBytes)*time.Second/minFollowerRate
	if p.primary.core.entry.Restoring != nil {
		limit += restoreGrace
	}
	// The time counts from the latest of four events: its last message, the sending of what it has not
	// acknowledged, the last delivery on its link, and the start of the wait.
	silentFor := time.Duration(now.UnixNano() - p.lastMessageAt.Load())
	return min(silentFor, now.Sub(p.unackedSince), now.Sub(p.deliveredAt), now.Sub(since)) > limit
}

// run dials the follower p and replicates to it until ctx ends. Whenever the link ends it dials again, after a
// pause that grows until a link has carried an acknowledgement.
func (p *peer) run(ctx context.Context) {
	wait, lastLinkWorked := minRedialDelay, true // the first link counts as following one that worked
	for ctx.Err() == nil {
		err := p.runLink(ctx, lastLinkWorked)
		if ctx.Err() != nil {
			return
		}
		if err != nil && !errors.Is(err, context.Canceled) {
			p.primary.opts.Logger.Debug("stream to copy ended", "volume", p.primary.opts.Volume, "peer", p.holder.Node, "err", err)
		}
		p.primary.mu.Lock()
		lastLinkWorked = p.ackedOnLink
		if lastLinkWorked {
			p.ackedOnLink, wait = false, minRedialDelay
		}
		p.primary.mu.Unlock()
		pace.Sleep(ctx, wait+rand.N(wait/4+1)) // the random part keeps the volumes of a lost node from dialling at once
		wait = pace.NextPause(wait, minRedialDelay, maxRedialDelay)
	}
}

// runLink dials the follower p, and sends and receives on that link until it ends. Then it marks p as detached. With
// dialIsProgress, the steps of dialling put off the timeout of p, because a connection to a distant node takes several
// round trips. The caller clears it after a useless link, so that redialling cannot hold up writes for ever.
func (p *peer) runLink(ctx context.Context, dialIsProgress bool) (err error) {
	r := p.primary
	dialCtx := ctx
	if dialIsProgress {
		dialCtx = progress.Notify(ctx, func(at time.Time) {
			r.mu.Lock()
			defer r.mu.Unlock()
			p.deliveredAt = progress.Latest(p.deliveredAt, at)
		})
	}
	link, err := r.opts.Dial(dialCtx, p.holder.Node)
	if err != nil {
		return fmt.Errorf("dial: %w", err)
	}
	defer link.Close()
	r.mu.Lock()
	if ctx.Err() != nil { // closeLocked came before there was a link to close
		r.mu.Unlock()
		return ctx.Err()
	}
	p.link, p.attached, p.epoch, p.unackedSince = link, false, 0, time.Time{} // epoch 0 makes the sender begin with a hello
	r.mu.Unlock()
	err = p.exchange(ctx, link)
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.link == link {
		r.core.Detached(p.holder, p.stream)
		p.endCatchUpSpanLocked(errLinkEnded)
		p.link, p.attached, p.fresh = nil, false, nil
		if p.ackedOnLink { // a link without any acknowledgement does not restart the peer's timeout
			p.detachedAt = time.Now()
		}
		r.applyEffectsLocked()
	}
	return err
}

// exchange sends to p and receives from it until either direction ends. It closes the link, waits for the other
// direction, and returns the sender's error or else the receiver's.
func (p *peer) exchange(ctx context.Context, link Link) error {
	received := make(chan error, 1)
	linked, ended := context.WithCancel(ctx)
	defer ended()
	p.primary.goroutines.Go(func() {
		defer ended()
		received <- p.receiveLoop(link)
		p.wake()
	})
	err := p.sendLoop(ctx, linked, link, received)
	link.Close()
	if rerr := <-received; rerr != nil && err == nil {
		err = rerr
	}
	return err
}

// sendLoop sends hellos, batches and messages about compactions to the follower p. It returns when sending fails, ctx
// ends, or receiveLoop ends and puts its error into received. While p catches up, the loop is throttled. linkCtx ends
// with the link, and serves only to cut that wait short.
func (p *peer) sendLoop(ctx, linkCtx context.Context, link Link, received chan error) error {
	const never = time.Hour // in effect: it would do no harm if the timer fired
	idle := time.NewTimer(never)
	defer idle.Stop()
	for {
		if n, isRebuild := p.throttledBytes(); isRebuild {
			p.primary.opts.Throttle.WaitToRebuild(linkCtx, n, n)
		} else {
			p.primary.opts.Throttle.Wait(linkCtx, n)
		}
		m, commitUnsent, err := p.nextMessage()
		if err != nil {
			return err
		}
		if m != nil {
			if err := link.Send(m); err != nil {
				return fmt.Errorf("send: %w", err)
			}
			continue
		}
		idle.Reset(never)
		if commitUnsent {
			idle.Reset(commitNoticeDelay)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-received:
			received <- nil // the caller receives once more, to wait for receiveLoop
			return err
		case <-p.wakeup:
		case <-idle.C: // no batch has carried the new committed length, so an empty one does
			p.primary.mu.Lock()
			if p.attached && p.sentCommitted < p.primary.core.Committed() {
				m = p.nextBatchLocked(nil) // without records
			}
			p.primary.mu.Unlock()
			if m != nil {
				if err := link.Send(m); err != nil {
					return fmt.Errorf("send: %w", err)
				}
			}
		}
	}
}

// throttledBytes returns how many bytes of the next message for p are repair traffic. A
// copy in sync is never held back, because writes wait for it. Records appended
// after a copy attached are not held back either, or it would never catch up
// with a volume that is written faster than the throttle allows.
func (p *peer) throttledBytes() (n int64, isRebuild bool) {
	p.primary.mu.Lock()
	defer p.primary.mu.Unlock()
	e := p.primary.core.Entry()
	if !p.attached || slices.Contains(e.InSync, p.holder) {
		return 0, false
	}
	return min(p.backlogEnd-p.nextOffset, maxFrame), e.JoinsRebuild()
}

// nextMessage returns the next message for the follower p: a hello in a new epoch, else a message about a compaction,
// else a batch, which may be empty if it only carries a barrier. m is nil if nothing is to be sent now. commitUnsent
// then says that p has all records but not the newest committed length. The log is read without Replica.mu.
func (p *peer) nextMessage() (m *Message, commitUnsent bool, err error) {
	r := p.primary
	r.mu.Lock()
	if r.peers[p.holder] != p {
		// p was replaced, as when this copy lost the lead and got it back. A hello from p would end the stream of
		// its replacement.
		r.mu.Unlock()
		return nil, false, context.Canceled
	}
	if r.core.Leading() && p.epoch != r.core.Epoch() {
		defer r.mu.Unlock()
		return p.helloLocked(r.core), false, nil
	}
	if !p.attached || !r.core.Leading() {
		r.mu.Unlock()
		return nil, false, nil
	}
	if c, ok := r.core.NextCompactionMessage(p.holder); ok {
		r.mu.Unlock()
		return &c, false, nil
	}
	// Send only up to the end that the core knows, because it ignores acknowledgements of later bytes.
	stream, from, end := p.stream, p.nextOffset, r.core.end
	barrierUnsent := r.core.BarrierSeq() > p.sentSeq
	read, beginsPiece := r.opts.Log.ReadAt, p.needsPieces && from == p.pieceEnd && from < end
	if from < p.pieceEnd {
		read, end = r.opts.Log.ReadPastErrors, min(end, p.pieceEnd)
	}
	if len(p.fresh) > 0 && p.fresh[0].offset == from {
		defer r.mu.Unlock()
		return p.nextFreshBatchLocked(), false, nil
	}
	if len(p.fresh) > 0 {
		end = min(end, p.fresh[0].offset)
	}
	r.mu.Unlock()
	if beginsPiece {
		m, err = p.announcePiece(stream, from)
		return m, false, err
	}
	if from >= end && !barrierUnsent {
		r.mu.Lock()
		defer r.mu.Unlock()
		return nil, p.sentCommitted < r.core.Committed(), nil
	}
	// A buffer of its own for each message: the connection may use it after Send, and then releases it.
	memory, buf := needle.Borrow(int(min(max(end-from, 0), maxFrame)))
	if len(buf) > 0 { // a barrier may be all there is to send
		if _, err := read(buf, from); err != nil {
			return nil, false, fmt.Errorf("read back at %d: %w", from, err)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.stream != stream || !p.attached || !r.core.Leading() {
		// Either the peer attached again meanwhile, and the wakeup is still to come; or this
		// copy was deposed, and the log may have been truncated during the read.
		return nil, false, nil
	}
	m = p.nextBatchLocked(buf)
	m.memory = memory
	return m, false, nil
}

// helloLocked begins a new stream to p in the present epoch, and returns its first message. It returns nil if
// p is no longer a peer.
func (p *peer) helloLocked(core *Core) *Message {
	stream := rand.Uint64() | 1 // 0 means no stream
	hello, ok := core.Hello(p.holder, stream)
	if !ok {
		return nil
	}
	hello.Timed, hello.AsksRoom = trace.On(), true
	p.stream, p.epoch, p.attached, p.fresh = stream, core.Epoch(), false, nil
	p.unackedSince = time.Now()
	p.sentSeq = 0 // a batch that carried a barrier may have been lost with the previous link
	return &hello
}

// nextBatchLocked returns the batch that carries these records to p, and counts it as sent.
func (p *peer) nextBatchLocked(records []byte) *Message {
	m := &Message{Kind: KindBatch, Stream: p.stream, Seq: p.primary.core.NextSeq(), Offset: p.nextOffset, Bytes: records, Committed: p.primary.core.Committed()}
	p.nextOffset += int64(len(records))
	p.sentSeq, p.sentCommitted = m.Seq, m.Committed
	if p.unackedSince.IsZero() {
		p.unackedSince = time.Now()
	}
	return m
}

// receiveLoop passes the responses of the follower p to the core, until the link ends or p
// refuses to attach.
func (p *peer) receiveLoop(link Link) error {
	r := p.primary
	for {
		m, err := link.Recv()
		if err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		now := time.Now()
		p.lastMessageAt.Store(now.UnixNano())
		switch m.Kind {
		case KindWelcome:
			p.handleWelcome(m)
		case KindRefusal:
			r.step(func() { r.core.OnRefusal(p.holder, *m) })
			return fmt.Errorf("refused: %s: %s", m.Code, m.Reason)
		case KindAck:
			p.handleAck(m, now)
		case KindLeaving:
			r.step(func() { r.core.OnLeaving(p.holder, *m) })
		case KindBuilt, KindReady, KindCompactionFailed:
			r.step(func() { r.core.OnCompactionResponse(p.holder, *m) })
		default:
			return fmt.Errorf("%w: unexpected %s from a follower", volume.ErrBadRequest, m.Kind)
		}
	}
}

// handleAck records how much the follower p has made durable and how much room it has, and tells the core.
func (p *peer) handleAck(m *Message, now time.Time) {
	r := p.primary
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.Stream == p.stream {
		p.traceAckLocked(m)
		p.durable, p.ackedOnLink, p.progressedAt = m.Durable, true, now
		p.room, p.roomStatedAt = m.Room, now
		r.updateFollowersRoomLocked()
		if p.durable >= p.backlogEnd {
			p.endCatchUpSpanLocked(nil)
		}
		if !p.unackedSince.IsZero() && slices.Contains(r.core.Entry().InSync, p.holder) {
			r.opts.OtherDisks.Note(p.unackedSince)
		}
		p.unackedSince = time.Time{}
		if m.Seq < p.sentSeq {
			p.unackedSince = now // the next one is being worked on
		}
	}
	r.core.OnAck(p.holder, *m)
	r.applyEffectsLocked()
}

// handleWelcome handles the answer m of the follower p to a hello. It compares the follower's checksum with that of
// this log up to the follower's end. If they match, p is attached, and is sent the log from there. If not, the core has
// the follower replaced. If this copy cannot compute its checksum, it closes the link, so that both try again.
func (p *peer) handleWelcome(m *Message) {
	r := p.primary
	p.verifyRefusedBytes(m.End) // if p is stuck at that end, look for damage in this log
	own := compareWithLog(r.opts.Log, m)
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.Stream != p.stream { // it answers an earlier hello
		return
	}
	p.unackedSince = time.Time{}
	same, err := p.compareLocked(m, own)
	if err != nil {
		if !p.checksumFailed { // log only the first of a series
			r.opts.Logger.Error("cannot compute the checksum to compare with a follower", "volume", r.opts.Volume, "peer", p.holder.Node, "err", err)
		}
		p.checksumFailed = true
		p.link.Close()
		return
	}
	p.checksumFailed = false
	if !same {
		r.opts.Logger.Warn("a copy differs and will be rebuilt", "volume", r.opts.Volume, "peer", p.holder.Node, "upto", m.End)
	}
	r.core.OnWelcome(p.holder, *m, same)
	if same {
		p.attached, p.nextOffset, p.durable, p.sentCommitted = true, m.End, m.End, 0
		p.backlogEnd = r.core.end // sending up to here counts as catching up
		p.startCatchUpSpanLocked()
	}
	r.applyEffectsLocked()
	p.wake()
}

// verifyRefusedBytes looks for damage in this copy when the follower p comes back with the same end as before,
// having appended nothing of what it was sent. A follower refuses a damaged record.
// Computing the checksums of the bytes sent makes the log find that record and start its repair.
func (p *peer) verifyRefusedBytes(end int64) {
	p.primary.mu.Lock()
	sentEnd, stuck := p.nextOffset, p.durable == end && !p.checksumFailed
	p.primary.mu.Unlock()
	for at := end; stuck && at < sentEnd; at += maxFrame {
		if _, err := p.primary.opts.Log.Checksum(min(at+maxFrame, sentEnd) - 1); err != nil {
			return
		}
	}
}
