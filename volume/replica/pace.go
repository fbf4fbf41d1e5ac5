package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Pace limits the total rate at which a node sends to copies that are catching up, so
// that repairs leave disk and network bandwidth for clients. Repairs start at
// a sixteenth of the rate. Their share doubles while writes are as fast as without
// repairs, and halves while they are slower. It never falls below a sixteenth,
// because lost copies have to be replaced. Without clients, the full rate is used
// from the start. The zero value and nil are no limit. Safe for concurrent use.
type Pace struct {
	rate atomic.Int64

	mu     sync.Mutex
	due    time.Time // when all that was counted should have been sent
	sent   time.Time // when something was last sent
	looked time.Time // when share was last chosen
	yields int       // share is 1 / 2^yields; 0 is all of the rate
	good   int       // looks in a row at which writes were as fast as ever
	calm   mean      // how long writes took while nothing was sent
	busy   mean      // how long they took since the last look
}

// mean is a moving average of durations. The zero value is empty.
type mean struct {
	n   int
	now time.Duration
}

// add adds a value to an average of about the last many.
func (m *mean) add(d time.Duration, many int) {
	m.n = min(m.n+1, many)
	m.now += (d - m.now) / time.Duration(m.n)
}

const (
	// paceLook is how often a waiting sender checks whether the rate has changed,
	// and how often its share is chosen.
	paceLook = 250 * time.Millisecond
	// calmAfter is how long after the last send writes count as undisturbed.
	calmAfter = time.Second
	calmOf    = 256 // writes in the average of undisturbed ones
	mostYield = 4   // halvings: a sixteenth of the rate is always used
	// goodLooks in a row let the share be doubled again.
	goodLooks = 4
	// paceSlack is how much longer writes may take without counting as slow.
	paceSlack = time.Millisecond
)

// Set changes the rate, in bytes a second; 0 is no limit.
func (p *Pace) Set(rate int64) { p.rate.Store(rate) }

// Wait returns when n more bytes may be sent, or ctx ends.
func (p *Pace) Wait(ctx context.Context, n int64) {
	for p != nil && n > 0 && ctx.Err() == nil {
		ahead := p.take(n)
		if ahead <= 0 {
			return
		}
		t := time.NewTimer(min(ahead, paceLook))
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
		}
	}
}

// take counts n bytes if they may be sent now. Otherwise it returns how long to
// wait.
func (p *Pace) take(n int64) (ahead time.Duration) {
	rate := p.rate.Load()
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.chooseLocked(now)
	switch {
	case rate <= 0:
		p.due, p.sent = now, now
		return 0
	case p.due.After(now):
		return p.due.Sub(now)
	}
	p.sent = now
	p.due = now.Add(time.Duration(float64(n) / float64(rate) * float64(time.Second) * float64(int(1)<<p.yields)))
	return 0
}

// wrote tells how long a write took from its append until it was durable on every
// copy.
func (p *Pace) wrote(took time.Duration) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.sent) > calmAfter {
		p.calm.add(took, calmOf)
	} else {
		p.busy.add(took, calmOf)
	}
}

// chooseLocked halves the share of the rate if writes since the last look took one
// and a half times as long as undisturbed ones, and doubles it if they have not for a
// while. After a pause it starts with the smallest share.
func (p *Pace) chooseLocked(now time.Time) {
	if now.Sub(p.looked) < paceLook {
		return
	}
	p.looked = now
	if p.calm.n > 0 && now.Sub(p.sent) > calmAfter {
		p.yields, p.good = mostYield, 0
	}
	slow := p.calm.n > 0 && p.busy.n > 0 && p.busy.now > p.calm.now*3/2+paceSlack
	p.busy = mean{}
	switch p.good++; {
	case slow:
		p.yields, p.good = min(p.yields+1, mostYield), 0
	case p.good >= goodLooks:
		p.yields, p.good = max(p.yields-1, 0), 0
	}
}
