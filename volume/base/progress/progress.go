// Package progress limits how long work may stand still, however long it takes as a whole. A
// fixed deadline would limit the size of what can be sent over a slow link.
//
// Code that waits sets a Limit on its context. Code further in that sees the work advance reports
// this with Made or Watch, which restarts every Limit around it. Everything here is safe for
// concurrent use.
package progress

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// listener is told when the work of a context last advanced. The time may be older than one that
// it was told before.
type listener interface{ onProgress(at time.Time) }

type (
	listenerKey struct{} // finds the innermost listener
	limitKey    struct{} // finds the innermost *limit
)

// listenerOf returns the innermost listener of ctx, or nil.
func listenerOf(ctx context.Context) listener {
	ctx.Done() // a lazy context sets its limit only now
	l, _ := ctx.Value(listenerKey{}).(listener)
	return l
}

// Made reports that the work of ctx has advanced just now.
func Made(ctx context.Context) {
	if l := listenerOf(ctx); l != nil {
		l.onProgress(time.Now())
	}
}

// pollInterval is how often Watch calls its function.
const pollInterval = 100 * time.Millisecond

// Watch polls last and reports its results as the progress of ctx, until stop is called or ctx ends. last
// returns when the work last advanced, or the zero time, and must not block. Calls of last do not overlap,
// and there is none for work that ends within pollInterval.
func Watch(ctx context.Context, last func() time.Time) (stop func()) {
	l := listenerOf(ctx)
	if l == nil {
		return func() {}
	}
	var mu sync.Mutex
	var timer *time.Timer // nil after stop
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(pollInterval, func() {
		if at := last(); !at.IsZero() {
			l.onProgress(at)
		}
		mu.Lock()
		defer mu.Unlock()
		if timer != nil && ctx.Err() == nil {
			timer.Reset(pollInterval)
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		if timer != nil {
			timer.Stop()
			timer = nil
		}
	}
}

// Latest returns the later of two times.
func Latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// Notify returns a context that passes each report of progress to f, too. f may be called by
// several goroutines, and shortly after the work has ended.
func Notify(parent context.Context, f func(at time.Time)) context.Context {
	return context.WithValue(parent, listenerKey{}, notifier{parent, f})
}

type notifier struct {
	parent context.Context
	f      func(time.Time)
}

func (n notifier) onProgress(at time.Time) {
	n.f(at)
	if outer, ok := n.parent.Value(listenerKey{}).(listener); ok {
		outer.onProgress(at)
	}
}

// Limit is like context.WithTimeout, but d counts from the last progress. Without any, it counts
// from now. The context has no deadline of its own.
func Limit(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return LimitBy(parent, nil, d)
}

// LimitBy is Limit for work that waits for disks. Before the context would end, the yardstick may stretch d.
func LimitBy(parent context.Context, disks *Yardstick, d time.Duration) (context.Context, context.CancelFunc) {
	l := &limit{outer: listenerOf(parent), disks: disks, timeout: d, done: make(chan struct{}), progressAt: time.Now()}
	l.Context, l.cancel = context.WithCancelCause(parent)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timer = time.AfterFunc(d, l.checkStalled)
	stop := context.AfterFunc(l.Context, func() { l.end(nil) })
	return l, func() {
		stop()
		l.end(nil)
	}
}

// Failed reports that an attempt has failed, and that another may follow. Attempts that advance and then
// fail would restart a Limit for ever. So Failed ends the innermost Limit if its duration has passed since
// the first call of Failed.
func Failed(ctx context.Context) {
	ctx.Done() // as in listenerOf
	l, ok := ctx.Value(limitKey{}).(*limit)
	if !ok {
		return
	}
	l.mu.Lock()
	if l.firstFailedAt.IsZero() {
		l.firstFailedAt = time.Now()
	}
	timeout := l.disks.Stretch(l.timeout)
	over := time.Since(l.firstFailedAt) >= timeout
	l.mu.Unlock()
	if over {
		l.end(stalledError(timeout.Round(time.Millisecond)))
	}
}

// stalledError is the cause of a Limit that ran out.
type stalledError time.Duration

func (s stalledError) Error() string { return fmt.Sprintf("waited %v", time.Duration(s)) }

// Is makes it count as a timeout.
func (stalledError) Is(target error) bool { return target == context.DeadlineExceeded }

// limit is the context of Limit. It has a channel of its own, because contexts derived from it
// would otherwise take their error from the embedded one, which is always context.Canceled.
type limit struct {
	context.Context
	cancel  context.CancelCauseFunc
	outer   listener   // may be nil
	disks   *Yardstick // may be nil
	timeout time.Duration
	done    chan struct{}

	mu            sync.Mutex
	timer         *time.Timer
	progressAt    time.Time // the last progress, or the start
	firstFailedAt time.Time // the first call of Failed
	err           error     // set when done is closed
}

func (l *limit) onProgress(at time.Time) {
	l.mu.Lock()
	l.progressAt = Latest(l.progressAt, at)
	l.mu.Unlock()
	if l.outer != nil {
		l.outer.onProgress(at)
	}
}

// checkStalled runs when the timer fires. It ends the context if the timeout has passed since the last
// progress, and else sets the timer to the rest. So reports of progress need not touch the timer.
func (l *limit) checkStalled() {
	l.mu.Lock()
	timeout := l.disks.Stretch(l.timeout)
	left := timeout - time.Since(l.progressAt)
	if left > 0 && l.err == nil {
		l.timer.Reset(left)
	}
	l.mu.Unlock()
	if left <= 0 {
		l.end(stalledError(timeout.Round(time.Millisecond)))
	}
}

// end ends the context unless it has ended, and returns its error. cause is nil unless the time
// ran out.
func (l *limit) end(cause error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return l.err
	}
	ranOut := cause != nil && l.Context.Err() == nil
	l.cancel(cause)
	l.err = l.Context.Err()
	if ranOut {
		l.err = context.DeadlineExceeded
	}
	l.timer.Stop()
	close(l.done)
	return l.err
}

// Done implements context.Context.
func (l *limit) Done() <-chan struct{} { return l.done }

// Err implements context.Context.
func (l *limit) Err() error {
	if l.Context.Err() == nil {
		return nil
	}
	return l.end(nil)
}

// Value implements context.Context.
func (l *limit) Value(key any) any {
	switch key.(type) {
	case listenerKey, limitKey:
		return l
	}
	return l.Context.Value(key)
}
