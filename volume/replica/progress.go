package replica

import (
	"sync/atomic"
	"time"

	"weedd/volume/base/iolock"
	"weedd/volume/base/progress"
)

// ProgressLink is a Link that can find out why the other copy does not respond. Without it, only
// responses count as progress.
type ProgressLink interface {
	// Progress returns when the messages sent were last known to be still arriving, and what
	// Advanced last returned for the other copy. It must not block. It keeps finding out for as
	// long as it is called.
	Progress() (arriving, advanced time.Time)
}

// LastProgress returns when the requests that wait at this copy last made progress, so that their timeouts can be
// extended. They may wait for this copy's disk and for followers, and advance only as the slowest of these does. The
// result is never before the last acknowledged write. It is the zero time if nothing has happened yet, or the disk
// hangs.
func (r *Replica) LastProgress() time.Time {
	if r.opts.DiskHangs != nil && r.opts.DiskHangs() {
		return time.Time{}
	}
	now, beatAt := time.Now(), r.opts.LastBeat()
	r.mu.Lock()
	defer r.mu.Unlock()
	slowest, workUnderWay := now, r.disk.busy(now) // during a long write the disk counts as advancing right now
	if !workUnderWay && r.mayWaitForDiskLocked() {
		slowest, workUnderWay = beatAt, true
	}
	awaitsOwnSync := len(r.waiters) > 0 && r.core.durable < r.waiters[0].needsCommitted
	if !workUnderWay && awaitsOwnSync {
		return r.lastAckAt // an fsync shows no progress
	}
	if r.core.Leading() {
		for h := range r.core.eachRequiredPeer {
			switch p := r.peers[h]; {
			case p == nil: // nothing is sent to it yet, so it has not advanced
				return r.lastAckAt
			case !p.attached || !p.unackedSince.IsZero(): // it owes a welcome or an acknowledgement
				if at := p.lastProgressLocked(); at.Before(slowest) {
					slowest = at
				}
				workUnderWay = true
			}
		}
	}
	if !workUnderWay {
		return r.lastAckAt
	}
	return progress.Latest(r.lastAckAt, slowest)
}

// mayWaitForDiskLocked reports whether the log is being changed, and that is worth waiting for as long as the disk
// completes requests. It is not if this copy leads, and its disk is far slower than those of the followers.
func (r *Replica) mayWaitForDiskLocked() bool {
	patience := progress.MaxPatience
	if r.core.Leading() && len(r.core.Entry().InSync) > 1 {
		patience = r.opts.OtherDisks.Patience()
	}
	heldFor, isHeld := r.logMu.heldFor()
	return isHeld && heldFor < patience
}

// logLock is the lock of a log. Its holder waits for nothing but the disk, so it also tells how long that has taken.
type logLock struct {
	mu       iolock.Mutex
	lockedAt atomic.Int64 // unix ns; 0 while it is free
}

func (l *logLock) Lock() {
	l.mu.Lock()
	l.lockedAt.Store(time.Now().UnixNano())
}

func (l *logLock) Unlock() {
	l.lockedAt.Store(0)
	l.mu.Unlock()
}

func (l *logLock) heldFor() (_ time.Duration, isHeld bool) {
	at := l.lockedAt.Load()
	return time.Since(time.Unix(0, at)), at != 0
}

// lastProgressLocked returns when p last made progress towards a response.
func (p *peer) lastProgressLocked() time.Time {
	latest := progress.Latest(p.deliveredAt, p.diskAdvancedAt)
	if !p.attached {
		return latest // what it says may be one refusal after another
	}
	return progress.Latest(latest, p.progressedAt)
}

// pollProgressLocked asks the link whether data is still arriving at p, and whether its disk advances. It does so
// only once p has not responded for pollProgressAfter.
func (p *peer) pollProgressLocked(now time.Time) {
	if link, ok := p.link.(ProgressLink); ok && !p.unackedSince.IsZero() && now.Sub(p.unackedSince) > pollProgressAfter {
		arriving, advanced := link.Progress()
		p.deliveredAt, p.diskAdvancedAt = progress.Latest(p.deliveredAt, arriving), progress.Latest(p.diskAdvancedAt, advanced)
	}
}

const (
	pollProgressAfter = 200 * time.Millisecond
	// minDiskRate is how many bytes a second even a busy disk writes.
	minDiskRate = 2 << 20
)

// diskProgress stands in for the progress of a large write to a disk whose requests the kernel does not
// count. The write counts as advancing for as long as the slowest disk would need.
type diskProgress struct{ until atomic.Pointer[time.Time] }

// add notes that n bytes are about to be appended, and extends the time for which the disk counts as advancing.
// Small writes are ignored. The caller holds Replica.logMu.
func (d *diskProgress) add(n int) {
	if n < maxFrame {
		return
	}
	from := time.Now()
	if until := d.until.Load(); until != nil {
		from = progress.Latest(from, *until)
	}
	until := from.Add(time.Duration(n) * time.Second / minDiskRate)
	d.until.Store(&until)
}

// done notes that all of them are durable, or have failed.
func (d *diskProgress) done() {
	if d.until.Load() != nil {
		d.until.Store(nil)
	}
}

func (d *diskProgress) busy(now time.Time) bool {
	until := d.until.Load()
	return until != nil && now.Before(*until)
}
