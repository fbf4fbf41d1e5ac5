package metagroup

import (
	"context"
	"errors"
	"sync"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume/base/peercall"
)

const (
	// maxBatchDelay is how long queries wait for the call before theirs. It bounds what a distant leader costs.
	maxBatchDelay = 5 * time.Millisecond
	// batchTimeout is how long a batch may take. Its queries then go on alone, with all their retries.
	batchTimeout = 250 * time.Millisecond
	// After a failed batch, queries go alone for batchPause. If the leader is too old, they do for upgradePause.
	batchPause   = time.Second
	upgradePause = time.Minute
)

// isBrief reports whether a query reads few rows, so that it delays no other in a batch.
func isBrief(q *metadata.Query) bool { return q != nil && (q.GetObject != nil || q.Precheck != nil) }

// batcher sends the queries that wait at one time to one leader in one call. A call costs several
// times as much as its answer. Each call begins after all its queries have arrived, so the leader's
// confirmation covers them (rule N8). The zero value is ready to use.
type batcher struct {
	mu          sync.Mutex
	open        *batch // takes more queries; nil if there is none
	last        *batch // the newest
	pausedUntil time.Time
}

type batch struct {
	queries   []metadata.Query
	done      chan struct{}
	responses []Response // set before done is closed; nil after a failure
}

// batchCall sends a batch.
type batchCall func(context.Context, []metadata.Query) ([]Response, error)

// ask adds q to a batch, waits for that batch's call, and returns the response to q. The first query
// of a batch makes the call, after a short wait for the call before, during which others join. It
// reports false if batches are paused or the call has failed; the caller then sends q alone.
func (b *batcher) ask(q *metadata.Query, call batchCall) (_ Response, ok bool) {
	own, index, previous := b.join(q)
	if own == nil {
		return Response{}, false
	}
	if index == 0 {
		previous.awaitBriefly()
		b.send(own, call)
	}
	<-own.done
	if own.responses == nil {
		return Response{}, false
	}
	return own.responses[index], true
}

// join adds q to the open batch, and returns that batch with the index of q in it. If q opens a new
// batch, it also returns the batch before. During a pause it returns no batch.
func (b *batcher) join(q *metadata.Query) (own *batch, index int, previous *batch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Now().Before(b.pausedUntil) {
		return nil, 0, nil
	}
	if b.open == nil || len(b.open.queries) == maxBatch {
		previous = b.last
		b.open = &batch{done: make(chan struct{})}
		b.last = b.open
	}
	b.open.queries = append(b.open.queries, *q)
	return b.open, len(b.open.queries) - 1, previous
}

// awaitBriefly waits for the end of b, which may be nil, but only for maxBatchDelay.
func (b *batch) awaitBriefly() {
	if b == nil {
		return
	}
	select {
	case <-b.done:
	case <-time.After(maxBatchDelay):
	}
}

// send closes a batch to further queries, and makes its call. That call serves several requests, so it
// has a context of its own. A failure pauses all batches for a while.
func (b *batcher) send(own *batch, call batchCall) {
	defer close(own.done)
	b.mu.Lock()
	if b.open == own {
		b.open = nil
	}
	b.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), batchTimeout)
	defer cancel()
	var err error
	own.responses, err = call(ctx, own.queries)
	if err == nil {
		return
	}
	pause := batchPause
	if errors.Is(err, peercall.ErrUnknownCall) {
		pause = upgradePause
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pausedUntil = time.Now().Add(pause)
}
