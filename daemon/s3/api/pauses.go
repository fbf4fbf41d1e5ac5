package api

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"weedd/volume/base/pace"
)

// pauseLength is how long a gateway refuses a key by itself after the leader has. A key saves up
// its allowance for longer than that, so it loses none.
const pauseLength = 100 * time.Millisecond

// pauses keeps the requests of keys that are over their limit away from the leader.
type pauses struct {
	byAccessKey atomic.Pointer[map[string]pause] // nil before the first; replaced as a whole
}

type pause struct {
	until   time.Time
	refusal error
}

// refusal returns the leader's refusal of a key while its pause lasts, or nil.
func (p *pauses) refusal(accessKey string) error {
	if all := p.byAccessKey.Load(); all != nil {
		if found, ok := (*all)[accessKey]; ok && time.Now().Before(found.until) {
			return found.refusal
		}
	}
	return nil
}

// begin pauses a key for pauseLength, and drops the pauses that have ended. It takes no lock, so of
// two pauses that begin together one may be lost. The leader's next refusal then begins it again.
func (p *pauses) begin(accessKey string, refusal error) {
	now := time.Now()
	next := map[string]pause{accessKey: {now.Add(pauseLength), refusal}}
	if all := p.byAccessKey.Load(); all != nil {
		for key, running := range *all {
			if now.Before(running.until) {
				next[key] = running
			}
		}
	}
	p.byAccessKey.Store(&next)
}

// delayRefusal slows a client that repeats its requests at once. The delay is random, so that its
// connections do not all reach the leader when a pause ends.
func delayRefusal(ctx context.Context) { pace.Sleep(ctx, rand.N(pauseLength)) }
