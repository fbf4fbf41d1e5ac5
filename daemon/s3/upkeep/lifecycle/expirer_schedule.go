package lifecycle

import (
	"context"
	"fmt"
	"slices"
	"time"

	"weedd/daemon/s3/metadata"
)

// schedule says which bucket is scanned next. Passes take turns, one step each, so a large bucket
// delays no small one.
type schedule struct {
	store metadata.Store
	now   func() time.Time

	at      time.Time // what is due by then is deleted
	changed uint64    // metadata.Summary.LifecycleChanged when latest was read
	latest  []*pass   // of each bucket that has rules, by name
	queue   []*pass
	failed  int // passes that wait for the next refresh
}

func dayOf(t time.Time) time.Time { return t.UTC().Truncate(24 * time.Hour) }

// isActive reports whether there are rules to apply. They pause after a recovery.
func isActive(s *metadata.Summary) bool { return s.Lifecycles > 0 && !s.IsRecovered() }

// refresh learns of new rules and of a new day, and queues each pass that is not complete.
func (s *schedule) refresh(ctx context.Context) error {
	summary, err := s.summaryOfToday(ctx)
	if err != nil {
		return err
	}
	if !isActive(summary) { // no rules apply now, so all passes are dropped
		*s = schedule{store: s.store, now: s.now}
		return nil
	}
	if summary.LifecycleChanged != s.changed {
		if err := s.readBuckets(ctx); err != nil {
			return err
		}
		s.changed = summary.LifecycleChanged
	}
	// The earlier of the two times counts: the store's stays ahead if the masters' clocks once were.
	s.at = s.now()
	if summary.Now.Before(s.at) {
		s.at = summary.Now
	}
	s.requeue()
	return nil
}

// summaryOfToday returns the summary of the store, with a time of today if there are rules to apply.
// The store's time stands still while nothing is written, so if it is from an earlier day, an empty
// command moves it on. That costs one entry a day.
func (s *schedule) summaryOfToday(ctx context.Context) (*metadata.Summary, error) {
	query := metadata.Query{Caller: admin, Summary: new(struct{})}
	a, err := s.store.Ask(ctx, query)
	if err != nil || !isActive(a.Summary) || !a.Summary.Now.Before(dayOf(s.now())) {
		return a.Summary, err
	}
	if _, err := s.store.Do(ctx, metadata.Command{Caller: admin, Collected: new(metadata.Collected)}); err != nil {
		return nil, fmt.Errorf("advance the store's time: %w", err)
	}
	a, err = s.store.Ask(ctx, query)
	return a.Summary, err
}

// readBuckets lists the buckets that have rules into s.latest. A bucket keeps its pass unless its rules have changed.
func (s *schedule) readBuckets(ctx context.Context) error {
	known := map[metadata.BucketRef]*pass{}
	for _, p := range s.latest {
		known[p.bucket] = p
	}
	var latest []*pass
	for page, more := (metadata.Page{}), true; more; {
		a, err := s.store.Ask(ctx, metadata.Query{Caller: admin, Lifecycles: &page})
		if err != nil {
			return fmt.Errorf("list the buckets with rules: %w", err)
		}
		for _, l := range a.Lifecycles {
			p := known[l.Bucket]
			if p == nil || p.rules != l.Changed {
				p = notedPass(l)
			}
			latest = append(latest, p)
			page.After = l.Bucket.Name
		}
		more = a.More
	}
	s.latest = latest
	return nil
}

// requeue begins a new pass for each bucket whose last one is complete and from another day, and queues
// all passes that are not complete. Those that were waiting keep their order, and the others follow.
func (s *schedule) requeue() {
	unfinished := map[*pass]bool{}
	for _, p := range s.latest {
		if p.isComplete() && !p.day.Equal(dayOf(s.at)) {
			p.begin(dayOf(s.at))
		}
		if !p.isComplete() {
			unfinished[p] = true
		}
	}
	var queue []*pass
	for _, p := range slices.Concat(s.queue, s.latest) {
		if unfinished[p] {
			queue = append(queue, p)
			delete(unfinished, p)
		}
	}
	s.queue, s.failed = queue, 0
}

// next removes the pass whose turn it is from the queue; nil if there is none.
func (s *schedule) next() (p *pass) {
	if len(s.queue) > 0 {
		p, s.queue = s.queue[0], s.queue[1:]
	}
	return p
}

func (s *schedule) resume(p *pass) { s.queue = append(s.queue, p) }

func (s *schedule) pending() int { return len(s.queue) + s.failed }
