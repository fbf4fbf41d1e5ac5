package transfer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/client"
	"weedd/volume"
)

// FailureStreak stops a tool when all further work would fail. It counts consecutive failures
// whose cause is not the file.
type FailureStreak struct {
	mu sync.Mutex
	n  int
}

const maxFailureStreak = 20

// Record records the outcome of one file and reports whether to continue.
func (s *FailureStreak) Record(err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !affectsOtherFiles(err) {
		s.n = 0
		return true
	}
	s.n++
	return s.n < maxFailureStreak
}

// affectsOtherFiles reports whether err is likely to recur with the next file: the cluster is
// unavailable or full, it refuses this client or its options, or the local disk accepts nothing.
func affectsOtherFiles(err error) bool {
	return client.Temporary(err) && !errors.Is(err, volume.ErrCorrupt) ||
		volume.IsAny(err, volume.ErrUnauthorized, volume.ErrBadSpec, syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS)
}

// forEachFile calls one for each item, jobs at a time, and failed for each failure. Its error
// says why it ended early. verb describes the work, as in "stored".
func forEachFile[T any](ctx context.Context, jobs int, verb string, items []T, one func(context.Context, T) error, failed func(T, error)) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var g errgroup.Group
	g.SetLimit(jobs)
	var failing FailureStreak
	for _, item := range items {
		if ctx.Err() != nil {
			break
		}
		g.Go(func() error {
			err := one(ctx, item)
			if ctx.Err() != nil && err != nil {
				return nil // reported once, below
			}
			if nobody, ok := errors.AsType[*client.NoMasterError](err); ok {
				stop(nobody)
				return nil
			}
			if err != nil {
				failed(item, err)
			}
			if !failing.Record(err) {
				stop(fmt.Errorf("%d files in a row could not be %s; the last: %w", maxFailureStreak, verb, err))
			}
			return nil
		})
	}
	_ = g.Wait() // its functions never return an error
	if ctx.Err() != nil {
		return fmt.Errorf("stopped early: %w", context.Cause(ctx))
	}
	return nil
}
