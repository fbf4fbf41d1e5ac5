package namegroup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"weedd/cluster/clock"
	"weedd/cluster/consensus"
	"weedd/cluster/names"
	"weedd/cluster/names/namedb"
	"weedd/cluster/names/namepeer"
	"weedd/cluster/names/requestlimit"
	"weedd/cluster/s3/s3error"
	"weedd/volume"
)

const (
	// writers is how many entries are under way at a time. Raft writes an entry to the leader's disk
	// before it sends it, so a second one keeps all disks busy. More would only make entries smaller.
	writers = 2
	// entryVersion is the protocol version that introduced the entries of the names.
	entryVersion = 3
	// maxTimeLag is how far the store's time may be behind for a query by age.
	maxTimeLag = time.Second
)

// term is the work of the leader in one term. It implements names.Store without retries.
type term struct {
	ctx      context.Context // ends with the term
	founding namepeer.Founding
	lead     *consensus.Leadership
	log      *consensus.Group
	db       *namedb.DB
	clock    *clock.Clock
	metrics  *Metrics
	hosts    *hosts
	queue    queue
	limiter  *requestlimit.Limiter
}

// run commits commands until the term ends.
func (t *term) run() {
	var all sync.WaitGroup
	all.Go(func() { t.hosts.run(t.ctx) })
	for range writers {
		all.Go(t.writeEntries)
	}
	all.Wait()
	t.queue.close()
}

// Do implements names.Store.
func (t *term) Do(ctx context.Context, c names.Command) (names.Result, error) {
	stamp(&c, t.founding, t.db.Index())
	resp, err := t.serve(ctx, namepeer.Request{Command: &c})
	if err != nil {
		return names.Result{}, storeError(err)
	}
	return resp.Outcome.Result, resp.Outcome.Err()
}

// Ask implements names.Store.
func (t *term) Ask(ctx context.Context, q names.Query) (names.Answer, error) {
	resp, err := t.serve(ctx, namepeer.Request{Query: &q})
	if err != nil {
		return names.Answer{}, storeError(err)
	}
	return resp.Answer, resp.Outcome.Err()
}

// storeError turns the error of an only attempt into one that names.Store may return.
func storeError(err error) error {
	if final := finalError(err, false); final != nil {
		return final
	}
	if volume.IsAny(err, volume.ErrOutcomeUnknown, volume.ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w: S3's names: %w", volume.ErrUnavailable, err)
}

func (t *term) serve(ctx context.Context, req namepeer.Request) (resp namepeer.Response, err error) {
	switch err = t.admit(ctx, req); {
	case err != nil:
		resp.Index = t.db.Index()
	case req.Command != nil:
		resp, err = t.write(ctx, req.Command, req.Repeated)
	default:
		resp, err = t.read(ctx, req.Query)
	}
	if refusal, ok := errors.AsType[*s3error.Error](err); ok {
		resp.Outcome.Refusal, err = refusal, nil
	}
	if errors.Is(err, volume.ErrNotLeader) {
		err = errNotLeader
	}
	return resp, err
}

// admit refuses a request whose key is over its limit, before it costs a log entry or a confirmation.
// A repeated command passes, since it may have taken effect.
func (t *term) admit(ctx context.Context, req namepeer.Request) error {
	switch {
	case req.Query != nil:
		return t.limiter.Admit(ctx, req.Query.Caller)
	case req.Command != nil && !req.Repeated:
		return t.limiter.Admit(ctx, req.Command.Caller)
	}
	return nil
}

// write has a command committed and applied. A repeated one passes even without space, since only
// the log knows whether it has taken effect.
func (t *term) write(ctx context.Context, c *names.Command, repeated bool) (namepeer.Response, error) {
	t.hosts.refresh()
	if addsData(c) && !repeated {
		if err := t.hosts.spaceError(); err != nil {
			return namepeer.Response{}, err
		}
	}
	proposed := *c
	now, certain := t.now(ctx)
	proposed.TimeInDoubt = !certain
	p, err := newProposal(ctx, proposed)
	if err == nil {
		p.time = now
		err = t.queue.add(p)
	}
	if err != nil {
		return namepeer.Response{}, err
	}
	select {
	case <-p.done:
		return p.resp, p.err
	case <-ctx.Done():
		return namepeer.Response{}, fmt.Errorf("%w: the disks of a majority of masters have not stored it in time", volume.ErrOutcomeUnknown)
	}
}

// writeEntries packs the waiting commands into one entry after another, until the term ends. An entry
// has the latest time of its commands. A new reading could be in doubt, although theirs were not.
func (t *term) writeEntries() {
	for batch := t.queue.next(t.ctx); batch != nil; batch = t.queue.next(t.ctx) {
		commands := make([][]byte, len(batch))
		var now time.Time
		for i, p := range batch {
			if commands[i] = p.command; p.time.After(now) {
				now = p.time
			}
		}
		outcomes, err := t.commit(t.ctx, now, commands)
		index := t.db.Index()
		for i, p := range batch {
			if p.changedKey != "" {
				t.limiter.Forget(p.changedKey)
			}
			if err != nil {
				p.finish(namepeer.Response{}, err)
			} else {
				p.finish(namepeer.Response{Index: index, Outcome: outcomes[i]}, nil)
			}
		}
	}
}

// commit returns the outcomes of one entry.
func (t *term) commit(ctx context.Context, now time.Time, commands [][]byte) ([]names.Outcome, error) {
	entry := names.PackEntry(t.founding.Store, now, commands)
	began := time.Now()
	result, err := t.log.Propose(ctx, entryVersion, entry)
	if err != nil {
		return nil, err
	}
	outcomes, ok := result.([]names.Outcome)
	if !ok || len(outcomes) != len(commands) {
		return nil, fmt.Errorf("%w: the leader could not apply it: %v", volume.ErrOutcomeUnknown, result)
	}
	t.metrics.commit.Observe(time.Since(began).Seconds())
	t.metrics.entrySize.Observe(float64(len(commands)))
	return outcomes, nil
}

// now returns the time for an entry. The store's time does not go back, so no single host may set
// it (rule N12). A time that is not certain may be too early, but not too late. The zero time leaves
// the store's as it is.
func (t *term) now(ctx context.Context) (_ time.Time, certain bool) {
	if now, ok := t.clock.Confirmed(); ok {
		return now, true
	}
	return t.hosts.now(ctx)
}

// read answers a query, which may be nil, with all that was acknowledged before the call (rule N8).
func (t *term) read(ctx context.Context, q *names.Query) (resp namepeer.Response, err error) {
	if q != nil && q.Garbage != nil {
		if err := t.advanceTime(ctx); err != nil {
			return resp, err
		}
	}
	began := time.Now()
	if err := t.lead.Confirm(ctx); err != nil {
		return resp, err
	}
	t.metrics.confirmation.Observe(time.Since(began).Seconds())
	resp.Index = t.db.Index()
	if q != nil {
		resp.Answer, err = t.ask(ctx, *q)
	}
	// A later leader may commit an entry, and this member may apply it before that leader has. No
	// answer may show it, because the next read could miss it.
	if deposed := t.lead.Check(); deposed != nil {
		return namepeer.Response{}, deposed
	}
	return resp, err
}

// ask answers a query from the rows as they are here.
func (t *term) ask(ctx context.Context, q names.Query) (names.Answer, error) {
	answer, err := interruptible(ctx, func() (names.Answer, error) {
		s, err := t.db.Snapshot()
		if err != nil {
			return names.Answer{}, err
		}
		defer s.Close()
		return names.Ask(s, q)
	})
	if err != nil && s3error.CodeOf(err) == "" && ctx.Err() == nil {
		err = fmt.Errorf("%w: the leader cannot read them: %v", volume.ErrUnavailable, err)
	}
	return answer, err
}

// advanceTime commits an empty entry if something waits for the store's time, and that is behind.
// A store without garbage and holds writes nothing.
func (t *term) advanceTime(ctx context.Context) error {
	a, err := t.ask(ctx, names.Query{Caller: names.Caller{Admin: true}, Summary: &struct{}{}})
	if err != nil || a.Summary.Garbage == 0 && a.Summary.Holds == 0 {
		return err
	}
	t.hosts.refresh()
	now, _ := t.now(ctx)
	if now.Sub(a.Summary.Now) < maxTimeLag {
		return nil
	}
	if _, err := t.commit(ctx, now, nil); err != nil {
		return fmt.Errorf("%w: advance the store's time: %v", volume.ErrUnavailable, err)
	}
	return nil
}
