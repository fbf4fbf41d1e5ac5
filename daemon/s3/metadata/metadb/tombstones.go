package metadb

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"weedd/volume/base/pace"
)

// tombstoneLimit is how many deleted or replaced rows one walk may pass without causing a
// compaction. Passing them takes about a millisecond.
const tombstoneLimit = 10_000

// maxSpans is how many spans may wait. Others are reported again by their next reader.
const maxSpans = 8

// span is the keys from lower up to, but without, upper.
type span struct{ lower, upper []byte }

func (s span) overlaps(t span) bool {
	return bytes.Compare(s.lower, t.upper) < 0 && bytes.Compare(t.lower, s.upper) < 0
}

// tombstones compacts the spans in which readers have passed many deleted rows. Pebble alone
// compacts a span only when writes bring it about, so a listing could stay slow for ever.
type tombstones struct {
	reported chan struct{} // has an element if there may be spans
	deleted  chan struct{} // has an element if rows were deleted

	mu    sync.Mutex
	spans []span // the first may be in work
}

func newTombstones() *tombstones {
	return &tombstones{reported: make(chan struct{}, 1), deleted: make(chan struct{}, 1)}
}

// report asks for the compaction of s, and does not wait. It drops s if that overlaps a span that
// waits, or if too many wait.
func (t *tombstones) report(s span) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if bytes.Compare(s.lower, s.upper) >= 0 || len(t.spans) == maxSpans || slices.ContainsFunc(t.spans, s.overlaps) {
		return
	}
	t.spans = append(t.spans, s)
	pace.Wake(t.reported)
}

// run compacts the reported spans, and those that find returns, until ctx ends. It works a fifth of the time at most,
// since an old snapshot can keep the deleted rows however often they are compacted.
func (t *tombstones) run(ctx context.Context, find func() (span, bool), compact func(span)) {
	look := func() {
		if s, found := find(); found {
			t.report(s)
		}
	}
	// The looks grow rare while no row is deleted, so that an idle DB costs nothing.
	lastDeletion, deleted, due := time.Now(), t.deleted, pace.AfterTick(reclaimEvery)
	for ctx.Err() == nil {
		s, ok := t.first()
		if !ok {
			select {
			case <-t.reported:
			case <-deleted:
				lastDeletion, due = time.Now(), pace.AfterTick(reclaimEvery)
				deleted = nil // further ones must not put that look off
			case <-due:
				look()
				deleted, due = t.deleted, pace.AfterTick(max(reclaimEvery, time.Since(lastDeletion)/4))
			case <-ctx.Done():
			}
			continue
		}
		began := time.Now()
		compact(s)
		t.removeFirst()
		pace.Sleep(ctx, max(time.Second, 4*time.Since(began)))
		look()
	}
}

func (t *tombstones) first() (span, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.spans) == 0 {
		return span{}, false
	}
	return t.spans[0], true
}

func (t *tombstones) removeFirst() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.spans = t.spans[1:]
}
