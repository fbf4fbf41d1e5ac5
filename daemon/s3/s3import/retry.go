package s3import

import (
	"cmp"
	"context"
	"errors"
	"time"

	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/api/s3error"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// patience is how long a call is repeated after its first failure.
const patience = 2 * time.Minute

// likelyDamage is a transient error that gets only briefPatience. Otherwise thousands of damaged versions would take
// days.
type likelyDamage struct{ error }

func (e likelyDamage) Unwrap() error { return e.error }

const briefPatience = time.Second

// restartPatience outlasts the restart of a master. If one stays down, the operator must learn soon that the import
// needs it. It also serves for a full store, since one that can free room answers SlowDown.
const restartPatience = 15 * time.Second

// Repeat calls the source or the store until that succeeds, fails with an error that is not transient, or has failed
// for too long.
func Repeat(ctx context.Context, call func() error) error {
	var failing failures
	var pause time.Duration
	for {
		err := call()
		if !isTransient(err) {
			return err
		}
		failing.note(err)
		pause = pace.NextPause(pause, 20*time.Millisecond, 5*time.Second)
		if failing.haveLastedTooLong(err) || !pace.Sleep(ctx, pause) {
			return cmp.Or(context.Cause(ctx), err)
		}
	}
}

// failures remembers since when a call fails, and since when the store tells it to slow down.
type failures struct{ firstFailure, firstSlowDown time.Time }

func (f *failures) note(err error) {
	if isSlowedByStore(err) {
		f.firstFailure = time.Time{} // the store works
		f.firstSlowDown = cmp.Or(f.firstSlowDown, time.Now())
	} else {
		f.firstFailure = cmp.Or(f.firstFailure, time.Now())
	}
}

func (f *failures) haveLastedTooLong(last error) bool {
	if isSlowedByStore(last) {
		return time.Since(f.firstSlowDown) > admincall.SlowDownPatience
	}
	return time.Since(f.firstFailure) > patienceWith(last)
}

func isSlowedByStore(err error) bool {
	_, isOfSource := errors.AsType[*sourceError](err)
	return !isOfSource && admincall.IsSlowDown(err)
}

func patienceWith(err error) time.Duration {
	if s3error.CodeOf(err) == s3error.ImportNeedsAllMasters || errors.Is(err, volume.ErrNoSpace) {
		return restartPatience
	}
	if _, ok := errors.AsType[likelyDamage](err); ok {
		return briefPatience
	}
	return patience
}

// fetch is Repeat for a call with a result.
func fetch[T any](ctx context.Context, call func() (T, error)) (result T, err error) {
	err = Repeat(ctx, func() error {
		result, err = call()
		return err
	})
	return result, err
}

func isTransient(err error) bool {
	if e, ok := errors.AsType[*sourceError](err); ok {
		return e.isTransient
	}
	isFull := errors.Is(err, volume.ErrNoSpace) // the master may not yet know of room that was just freed
	return admincall.IsPassing(err) || isFull
}
