package metarole

import (
	"context"
	"sync/atomic"
	"time"

	"weedd/volume"
)

// obstacleGrace is how long an obstacle must have lasted before requests are refused. Gossip may be that
// far behind a master that has restarted.
const obstacleGrace = 5 * time.Second

// obstacle is a reason for which the metadata is not served, and which only an operator can remove.
type obstacle struct {
	why     string
	since   time.Time
	removed chan struct{}
}

func (o *obstacle) Error() string { return o.why }

// Is makes an obstacle match two errors: volume.ErrBadRequest, at which an admin's command stops
// trying, and volume.ErrUnavailable, for which a client of S3 gets a 503.
func (o *obstacle) Is(target error) bool {
	return target == volume.ErrBadRequest || target == volume.ErrUnavailable
}

// obstacles keeps the present obstacle. One goroutine notes them, and any may check.
type obstacles struct {
	present atomic.Pointer[obstacle] // nil for none
}

// note records what the metadata waits for now. That is an obstacle only if it needs the operator. One
// with the same reason keeps its age, and any other change wakes those who wait in check.
func (s *obstacles) note(why string, needsOperator bool) {
	last := s.present.Load()
	if last != nil && needsOperator && last.why == why {
		return
	}
	var next *obstacle
	if needsOperator {
		next = &obstacle{why, time.Now(), make(chan struct{})}
	}
	s.present.Store(next)
	if last != nil {
		close(last.removed)
	}
}

// check returns the present obstacle as an error, or nil. If the obstacle is younger than
// obstacleGrace, it first waits that long, and returns nil if it goes away meanwhile.
func (s *obstacles) check(ctx context.Context) error {
	o := s.present.Load()
	if o == nil {
		return nil
	}
	if rest := obstacleGrace - time.Since(o.since); rest > 0 {
		await(ctx, rest, o.removed, nil)
	}
	if ctx.Err() != nil || s.present.Load() != o {
		return nil
	}
	return o
}
