package wire

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"weedd/volume"
)

// Gate limits the bytes of files that one API sends at a time. How much a request will
// send is only known once its file was read. So a request is let in while less than the
// limit is being sent, and then counts in full: the last ones let in may exceed the limit.
// Safe for concurrent use.
type Gate struct {
	bytes atomic.Int64 // 0 for no limit
	hold  atomic.Int64 // how long a request may wait, in nanoseconds
	sent  *atomic.Int64

	held atomic.Int64 // see Waiting

	mu      sync.Mutex
	below   chan struct{} // closed when sent falls below bytes; nil while nobody waits
	waiting atomic.Bool   // below is not nil; set under mu
}

// NewGate makes a gate for that many bytes, 0 for no limit. A request waits there up to
// hold (limits.hold).
func NewGate(bytes int64, hold time.Duration, m *Metrics) *Gate {
	g := &Gate{sent: &m.downloads}
	g.Set(bytes, hold)
	return g
}

// Set changes what NewGate was given. Requests that wait already notice it when something
// was sent.
func (g *Gate) Set(bytes int64, hold time.Duration) {
	g.bytes.Store(bytes)
	g.hold.Store(int64(hold))
}

// Waiting returns how many requests wait until less is being sent.
func (g *Gate) Waiting() int64 { return g.held.Load() }

// full reports whether the limit is reached.
func (g *Gate) full() bool {
	bytes := g.bytes.Load()
	return bytes > 0 && g.sent.Load() >= bytes
}

// Enter waits until less than the limit is being sent. Errors are volume.ErrBusy, and
// those of ctx.
func (g *Gate) Enter(ctx context.Context) error {
	var late <-chan time.Time
	for g.full() {
		below := g.wake()
		if !g.full() { // it fell before it was known that somebody waits
			return nil
		}
		if late == nil {
			t := time.NewTimer(time.Duration(g.hold.Load()))
			defer t.Stop()
			late = t.C
			g.held.Add(1)
			defer g.held.Add(-1)
		}
		select {
		case <-below:
		case <-ctx.Done():
			return ctx.Err()
		case <-late:
			return fmt.Errorf("%w: downloads in progress have reached the limit of %d bytes", volume.ErrBusy, g.bytes.Load())
		}
	}
	return nil
}

// wake returns a channel that is closed when less than the limit is being sent.
func (g *Gate) wake() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.below == nil {
		g.below = make(chan struct{})
		g.waiting.Store(true)
	}
	return g.below
}

// Add notes that n more (or fewer) bytes are being sent.
func (g *Gate) Add(n int64) {
	if g.sent.Add(n); g.full() || !g.waiting.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.below != nil {
		close(g.below)
		g.below = nil
		g.waiting.Store(false)
	}
}
