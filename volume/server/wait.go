package server

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
)

// retryIf returns a channel that delivers the next tick of a period, or nothing if there is no need.
func retryIf(needed bool, period time.Duration) <-chan time.Time {
	if !needed {
		return nil
	}
	return pace.AfterTick(period)
}

// diskTimeout is how long to wait for work on a disk that may hang.
const diskTimeout = 4 * time.Second

// withDiskTimeout calls f, which may wait for a disk. After diskTimeout it returns
// volume.ErrUnavailable and leaves f running.
func withDiskTimeout(f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-time.After(diskTimeout):
		return fmt.Errorf("%w: a disk has not answered for %v", volume.ErrUnavailable, diskTimeout)
	}
}

// closeAll closes copies in parallel, and gives up on those whose disk hangs.
func closeAll(closers []func() error) error {
	errs := make([]error, len(closers))
	var all sync.WaitGroup
	for i, f := range closers {
		all.Go(func() { errs[i] = withDiskTimeout(f) })
	}
	all.Wait()
	return errors.Join(errs...)
}
