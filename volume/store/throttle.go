package store

import (
	"context"
	"time"

	"weedd/volume/base/pace"
)

// throttle limits work to a number of bytes per second.
type throttle struct {
	rate    int64
	rateNow func() int64 // takes the place of rate; may be nil
	due     time.Time    // when all that was counted should have been done
}

// wait counts n bytes of work, and sleeps until p.due, the time by which all counted bytes would be done at
// p.rate bytes a second. A sleep of under 10 ms is skipped; p.due keeps that debt for the next call. The
// error is that of ctx, if it ends during the sleep. Without a rate it never waits.
func (p *throttle) wait(ctx context.Context, n int64) error {
	rate := p.rate
	if p.rateNow != nil {
		rate = p.rateNow()
	}
	if rate <= 0 {
		return nil
	}
	now := time.Now()
	if p.due.Before(now) { // idle time earns no credit
		p.due = now
	}
	p.due = p.due.Add(time.Duration(float64(n) / float64(rate) * float64(time.Second)))
	ahead := p.due.Sub(now)
	if ahead < 10*time.Millisecond || pace.Sleep(ctx, ahead) { // Sleep reports false if ctx has ended
		return nil
	}
	return ctx.Err()
}
