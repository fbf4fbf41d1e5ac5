//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	hdr "github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sync/errgroup"
)

// result is the outcome of one call of drive or timeCommand.
type result struct {
	rate    float64       // answers a second
	cpu     time.Duration // of the server, for one response
	latency *hdr.Histogram
	memory  int64 // peak bytes, of a command
}

// drive sends requests over conc connections, spread over the lanes, each waiting for its
// answer before the next, until the time is over. Any answer but want ends it: a server
// that fails fast would look fast.
//
// With a rate, that many requests are due each second, evenly spaced. Latency counts from
// when a request was due, so that a slow response also counts for the requests that wait
// behind it. With rate 0, each request is due when the response before it has arrived.
func drive(ctx context.Context, lanes []*lane, conc int, want int, d time.Duration, rate float64) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	workers := make([]*worker, conc)
	g, gctx := errgroup.WithContext(ctx)
	began := time.Now()
	for i := range workers {
		w := &worker{lane: lanes[i%len(lanes)], want: want, latency: hdr.New(1, 60_000_000, 3)}
		if rate > 0 {
			w.every = time.Duration(float64(conc) / rate * float64(time.Second))
			w.first = w.every * time.Duration(i) / time.Duration(conc)
		}
		workers[i] = w
		g.Go(func() error { return w.run(gctx, d) })
	}
	err := g.Wait()
	took := time.Since(began)
	res := result{latency: hdr.New(1, 60_000_000, 3)}
	for _, w := range workers {
		res.latency.Merge(w.latency)
	}
	res.rate = float64(res.latency.TotalCount()) / took.Seconds()
	return res, err
}

type worker struct {
	lane    *lane
	want    int
	first   time.Duration  // until its first request is due
	every   time.Duration  // between two that are due; 0: each is due when the one before is answered
	latency *hdr.Histogram // µs
}

func (w *worker) run(ctx context.Context, d time.Duration) (err error) {
	c := &client{lane: w.lane, deadline: time.Now().Add(d + 10*time.Second)}
	defer func() { err = errors.Join(err, c.close()) }()
	if err := c.dial(); err != nil {
		return err
	}
	for due := time.Now().Add(w.first); ; {
		if !wait(ctx, due) {
			return nil
		}
		i := w.lane.count.Add(1) - 1
		if w.lane.limit > 0 && i >= w.lane.limit {
			return fmt.Errorf("%s: all %d ids are used up", w.lane.addr, w.lane.limit)
		}
		if err := c.do(i, w.want); err != nil {
			return err
		}
		now := time.Now()
		_ = w.latency.RecordValue(min(max(now.Sub(due).Microseconds(), 1), 60_000_000)) // within its bounds
		if due = due.Add(w.every); w.every == 0 {
			due = now
		}
	}
}

// wait waits until a request is due, and reports false when ctx ends before.
func wait(ctx context.Context, due time.Time) bool {
	left := time.Until(due)
	if left <= 0 {
		return ctx.Err() == nil
	}
	t := time.NewTimer(left)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
