package pace

import (
	"context"
	"time"
)

// NextPause returns the pause between attempts that follows the pause last: twice as long, but
// between least and most. The first pause follows 0.
func NextPause(last, least, most time.Duration) time.Duration {
	return min(max(2*last, least), most)
}

// A Backoff says when work that has failed may be tried again, for a loop that does other work
// meanwhile. The zero value is due.
type Backoff struct {
	FailedAt time.Time
	Pause    time.Duration // from FailedAt to the next attempt
}

// Failed returns the Backoff after one more failure, at the time now.
func (b Backoff) Failed(now time.Time, least, most time.Duration) Backoff {
	return Backoff{FailedAt: now, Pause: NextPause(b.Pause, least, most)}
}

// RetryAt returns the time of the next attempt.
func (b Backoff) RetryAt() time.Time { return b.FailedAt.Add(b.Pause) }

// IsDue reports whether the next attempt may be made.
func (b Backoff) IsDue(now time.Time) bool { return !now.Before(b.RetryAt()) }

// Wake tells the loop that receives from c to look for work, and never waits. c has a buffer of one, so calls that
// come while the loop is busy wake it once.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Sleep waits for d, or until ctx ends. It reports whether d has passed.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// IsClosed reports whether c is closed, and never waits. Nothing may be sent on c.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
