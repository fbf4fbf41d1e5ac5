package master

import (
	"context"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/pace"
)

const (
	// askPaceEvery is how often a master that takes uploads asks the leader for their pace.
	askPaceEvery = 500 * time.Millisecond
	// checkTurnEvery is how often an upload that waits looks for a new pace.
	checkTurnEvery = 100 * time.Millisecond
	// noticeableWait is the wait from which an upload counts as slowed.
	noticeableWait = 2 * checkTurnEvery
)

// pacer lets uploads pass in the order of their arrival, at the pace that the leader has set. Safe for concurrent use.
type pacer struct {
	mu      sync.Mutex
	pace    cluster.Pace
	askedAt time.Time
	asking  bool
	slowed  bool // since askedAt

	// Each upload takes the next bytes of an endless queue, and passes when all before them have.
	queued, passed float64
	passedAt       time.Time
}

// AwaitTurn waits until an upload of so many bytes may go on. It returns at once unless the disks are short of room, and
// room is being freed. After Options.Hold the upload goes on in any case, and takes what room there is. It returns the
// request to submit. Submit calls it for all but the blobs of S3, whose writers wait before they read them.
func (m *Master) AwaitTurn(ctx context.Context, req Request, bytes int64) Request {
	turn, isPaced := m.takeTurn(req.Spec.Disk, bytes)
	if !isPaced {
		return req
	}
	began, hold := time.Now(), time.Duration(m.hold.Load())
	for m.ctx.Err() == nil {
		wait := min(m.untilTurn(turn, time.Since(began)), hold-time.Since(began))
		if wait <= 0 || !pace.Sleep(ctx, min(wait, checkTurnEvery)) {
			break
		}
	}
	m.pacer.skipTo(turn)
	req.waited = time.Since(began)
	return req
}

// takeTurn queues an upload, and returns its place in the queue. It returns false if the upload need not wait.
func (m *Master) takeTurn(disk volume.DiskType, bytes int64) (turn float64, isPaced bool) {
	p := &m.pacer
	p.mu.Lock()
	defer p.mu.Unlock()
	m.advancePacerLocked()
	if p.pace.Rate == 0 || p.pace.Disk != disk {
		return 0, false
	}
	turn = p.queued
	p.queued += float64(bytes)
	return turn, true
}

// untilTurn returns how long an upload that has waited so long has yet to wait, at the present pace.
func (m *Master) untilTurn(turn float64, waited time.Duration) time.Duration {
	p := &m.pacer
	p.mu.Lock()
	defer p.mu.Unlock()
	p.slowed = p.slowed || waited >= noticeableWait
	m.advancePacerLocked()
	if p.passed >= turn {
		return 0
	}
	seconds := min((turn-p.passed)/float64(p.pace.Rate), time.Hour.Seconds())
	return max(time.Duration(seconds*float64(time.Second)), time.Millisecond)
}

// skipTo lets the queue pass up to an upload that has stopped waiting, so that its wait is not added to later ones.
func (p *pacer) skipTo(turn float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.passed = max(p.passed, turn)
}

// advancePacerLocked lets the bytes pass whose time has come, and asks the leader for the pace if that is due.
func (m *Master) advancePacerLocked() {
	p, now := &m.pacer, time.Now()
	p.passed = min(p.passed+float64(p.pace.Rate)*now.Sub(p.passedAt).Seconds(), p.queued)
	p.passedAt = now
	if p.pace.Rate == 0 {
		p.passed = p.queued
	}
	if m.opt.Pace == nil || p.asking || now.Sub(p.askedAt) < askPaceEvery {
		return
	}
	req := cluster.PaceRequest{From: m.opt.Self, Slowed: p.slowed}
	p.asking, p.askedAt, p.slowed = true, now, false
	m.start(func(ctx context.Context) { m.askPace(ctx, req) })
}

// askPace gets the pace from the leader. Without an answer there is no limit: then nobody frees room either.
func (m *Master) askPace(ctx context.Context, req cluster.PaceRequest) {
	ctx, cancel := context.WithTimeout(ctx, tellTimeout)
	defer cancel()
	pace, _ := m.opt.Pace(ctx, req)
	m.pacer.mu.Lock()
	defer m.pacer.mu.Unlock()
	m.pacer.pace, m.pacer.asking = pace, false
}

// isRoomComing reports whether the leader has lately said that room is being freed.
func (p *pacer) isRoomComing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pace.Rate > 0
}

// hasWaitedEnough reports whether an upload that has waited for its turn, and since began for room, is to be told to slow
// down. The first wait counts, but leaves half of Options.Hold for the second.
func (m *Master) hasWaitedEnough(req Request, began time.Time) bool {
	hold := time.Duration(m.hold.Load())
	return req.waited > 0 && time.Since(began) >= max(hold-req.waited, hold/2)
}
