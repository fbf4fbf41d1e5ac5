package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"weedd/volume/base/pace"
)

// Throttle limits the total rate at which a node sends to copies that are catching up, so
// that repairs leave disk and network bandwidth for clients. Repairs start at
// a sixteenth of the rate. Their share doubles while writes are as fast as without
// repairs, and halves while they are slower. It never falls below a sixteenth,
// because lost copies have to be replaced. Without clients, the full rate is used
// from the start. Rebuilds can be given more, see HurryRebuilds. The zero value and nil are no limit. Safe for concurrent use.
type Throttle struct {
	rate            atomic.Int64
	hurriesRebuilds atomic.Bool
	clients         activity
	transfers       activity // of rebuilds

	mu         sync.Mutex
	nextSendAt time.Time     // when all that was counted should have been sent
	rebuildAt  time.Time     // the same for hurried rebuilds
	lastSentAt time.Time     // when something was last sent
	adjustedAt time.Time     // when share was last chosen
	halvings   int           // share is 1 / 2^halvings; 0 is all of the rate
	fastChecks int           // checks in a row at which writes were as fast as ever
	baseline   movingAverage // how long writes took while nothing was sent
	recent     movingAverage // how long they took since the last check
}

// activity remembers whether something has happened lately.
type activity struct{ at atomic.Int64 } // unix ns

func (a *activity) note() {
	if now := time.Now().UnixNano(); now-a.at.Load() > int64(throttleInterval) { // so that processors rarely contend for it
		a.at.Store(now)
	}
}

func (a *activity) isRecent() bool { return time.Since(time.Unix(0, a.at.Load())) < idleAfter }

// movingAverage is a moving average of durations. The zero value is empty.
type movingAverage struct {
	n     int
	value time.Duration
}

// add adds a value to an average of about the last window values.
func (m *movingAverage) add(d time.Duration, window int) {
	m.n = min(m.n+1, window)
	m.value += (d - m.value) / time.Duration(m.n)
}

const (
	// throttleInterval is how often a waiting sender checks whether the rate has changed,
	// and how often its share is chosen.
	throttleInterval = 250 * time.Millisecond
	// baselineAfter is how long after the last send writes count as undisturbed.
	baselineAfter = time.Second
	// idleAfter is how long after their last request clients count as idle.
	idleAfter     = 2 * time.Second
	averageWindow = 256 // writes in the average of undisturbed ones
	maxHalvings   = 4   // halvings: a sixteenth of the rate is always used
	// fastChecksToDouble in a row let the share be doubled again.
	fastChecksToDouble = 4
	// latencySlack is how much longer writes may take without counting as slow.
	latencySlack = time.Millisecond
)

// SetRate changes the rate, in bytes a second; 0 is no limit.
func (p *Throttle) SetRate(rate int64) { p.rate.Store(rate) }

// HurryRebuilds gives the rebuilds of lost copies and shards a rate of their own, which is never halved. While clients
// are idle they have no limit.
func (p *Throttle) HurryRebuilds(on bool) { p.hurriesRebuilds.Store(on) }

// NoteClient records that a client has made a request.
func (p *Throttle) NoteClient() {
	if p != nil {
		p.clients.note()
	}
}

// NoteTransfer records that the disk has worked for another node, or for a rebuild.
func (p *Throttle) NoteTransfer() {
	if p != nil {
		p.transfers.note()
	}
}

// IsBusy reports whether clients or other nodes have lately used the disks.
func (p *Throttle) IsBusy() bool { return p.clients.isRecent() || p.transfers.isRecent() }

// WaitToRebuild is Wait for a rebuild that writes n bytes. Unless it is hurried, it is charged for all that it moves.
func (p *Throttle) WaitToRebuild(ctx context.Context, n, moved int64) {
	if p == nil || n <= 0 {
		return
	}
	p.transfers.note()
	if !p.hurriesRebuilds.Load() {
		p.Wait(ctx, moved)
		return
	}
	pace.Sleep(ctx, p.reserveForRebuild(n))
}

// reserveForRebuild charges n bytes to the rate of hurried rebuilds, and returns how long to wait before they are sent.
func (p *Throttle) reserveForRebuild(n int64) (delay time.Duration) {
	rate := p.rate.Load()
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.lastSentAt = now
	if rate <= 0 || !p.clients.isRecent() {
		return 0
	}
	delay = max(p.rebuildAt.Sub(now), 0)
	p.rebuildAt = now.Add(delay + time.Duration(float64(n)/float64(rate)*float64(time.Second)))
	return delay
}

// Wait blocks until n more bytes may be sent, and charges them to the throttle. If ctx ends first, it returns without
// charging them. A nil Throttle sets no limit.
func (p *Throttle) Wait(ctx context.Context, n int64) {
	for p != nil && n > 0 && ctx.Err() == nil {
		delay := p.reserve(n) // charges n only if it returns 0
		if delay <= 0 {
			return
		}
		pace.Sleep(ctx, min(delay, throttleInterval)) // ask again soon, because the limit may be lifted meanwhile
	}
}

// reserve returns 0 and charges n bytes to the throttle if they may be sent now. Otherwise it
// returns how long to wait.
func (p *Throttle) reserve(n int64) (delay time.Duration) {
	rate := p.rate.Load()
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.adjustShareLocked(now)
	switch {
	case rate <= 0: // no limit
		p.nextSendAt, p.lastSentAt = now, now
		return 0
	case p.nextSendAt.After(now):
		return p.nextSendAt.Sub(now)
	}
	p.lastSentAt = now
	slowdown := float64(int(1) << p.halvings) // the rate is halved while the repairs slow down writes
	p.nextSendAt = now.Add(time.Duration(float64(n) / float64(rate) * float64(time.Second) * slowdown))
	return 0
}

// observeWrite records how long a write took from its append until it was durable on every copy. It counts towards
// the baseline if no repair has sent anything lately.
func (p *Throttle) observeWrite(took time.Duration) {
	if p == nil {
		return
	}
	p.clients.note()
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.lastSentAt) > baselineAfter {
		p.baseline.add(took, averageWindow)
	} else {
		p.recent.add(took, averageWindow)
	}
}

// adjustShareLocked sets, at most once in a throttleInterval, how often the rate of repairs is halved for the sake of
// clients. It compares the latency of the writes since the last check with the baseline, their latency without repairs.
// Slow writes add a halving, and fastChecksToDouble checks in a row without slow writes remove one.
func (p *Throttle) adjustShareLocked(now time.Time) {
	if now.Sub(p.adjustedAt) < throttleInterval {
		return
	}
	p.adjustedAt = now
	hasBaseline, wasIdle := p.baseline.n > 0, now.Sub(p.nextSendAt) > baselineAfter
	if hasBaseline && wasIdle { // clients have written, and repairs start after a pause: start at the lowest rate
		p.halvings, p.fastChecks = maxHalvings, 0
	}
	slow := hasBaseline && p.recent.n > 0 && p.recent.value > p.baseline.value*3/2+latencySlack // over 1.5 times the baseline
	p.recent = movingAverage{}
	p.fastChecks++
	switch {
	case slow:
		p.halvings, p.fastChecks = min(p.halvings+1, maxHalvings), 0
	case p.fastChecks >= fastChecksToDouble:
		p.halvings, p.fastChecks = max(p.halvings-1, 0), 0
	}
}
