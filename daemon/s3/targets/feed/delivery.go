package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/pace"
)

const (
	// removeEvery is how long delivered rows gather before one command removes them. A new leader sends those again that are left.
	removeEvery = 250 * time.Millisecond
	// lastRemovalLimit bounds the removal with which a delivery ends.
	lastRemovalLimit = time.Second
	// doubtTime is how long a request that was given up may still take effect.
	doubtTime          = time.Minute
	maxComparisonPause = 30 * time.Second
)

var errUnopened = errors.New("its secret cannot be opened")

// delivery serves one target, until that is changed or paused, or the term ends. Its goroutines read rows, dispatch
// them, send one each, remove them, and compare.
type delivery struct {
	target metadata.Target // as it was at the start
	isNew  bool            // the target has had no delivery before
	store  Metadata
	now    func() time.Time
	health *health

	delivered, failures prometheus.Counter

	removable *pace.Worklist[metadata.Sequencer]
	owed      chan struct{} // woken when a comparison is needed
	doubtful  chan struct{} // woken when a request that was given up may still take effect

	cancel context.CancelFunc
	done   sync.WaitGroup
}

func (c *Courier) start(ctx context.Context, store Metadata, t metadata.Target, isNew bool) *delivery {
	d := &delivery{
		target: t, isNew: isNew, store: store, now: c.opts.Now, health: &health{log: c.opts.Log.With("target", t.Name), turned: make(chan struct{}, 1)},
		delivered: c.delivered.WithLabelValues(t.Name), failures: c.failures.WithLabelValues(t.Name),
		removable: pace.NewWorklist[metadata.Sequencer](), owed: make(chan struct{}, 1), doubtful: make(chan struct{}, 1),
	}
	c.healths.Store(t.ID, d.health)
	ctx, d.cancel = context.WithCancel(ctx)
	d.done.Go(func() {
		for ctx.Err() == nil {
			if err := d.run(ctx, c.opts.Open); err != nil && ctx.Err() == nil {
				d.health.noteFailure(err, 0, true)
				pace.Sleep(ctx, maxProbePause)
			}
		}
	})
	return d
}

// run delivers until ctx ends. It returns an error if it cannot begin.
func (d *delivery) run(ctx context.Context, open func(metadata.Target) (Sender, error)) error {
	t, err := d.readTarget(ctx)
	if err != nil {
		return err
	}
	sender, err := open(t)
	if err != nil {
		return err
	}
	defer sender.Close()
	d.health.noteSuccess(0)
	if t.Feed.Backlog > 0 && !d.isNew { // the delivery before this one may have left requests on their way
		pace.Wake(d.doubtful)
	}

	var wg sync.WaitGroup
	defer wg.Wait()
	pages := make(chan []metadata.Change)
	wg.Go(func() { d.read(ctx, pages) })
	wg.Go(func() { d.remove(ctx) })
	if comparer, ok := sender.(Comparer); ok {
		wg.Go(func() { d.compare(ctx, comparer) })
	}
	d.dispatch(ctx, sender, pages)
	return nil
}

// readTarget returns the target as it is now, with its secret.
func (d *delivery) readTarget(ctx context.Context) (metadata.Target, error) {
	answer, err := d.store.Ask(ctx, metadata.Query{Caller: admin, TargetSecret: new(d.target.Ref())})
	if _, missing := errors.AsType[*seal.MissingKeyError](err); missing || errors.Is(err, seal.ErrNotAuthentic) {
		err = fmt.Errorf("%w: %w", errUnopened, err)
	}
	if err != nil {
		return metadata.Target{}, err
	}
	return *answer.Target, nil
}

// readPage fails while the target is paused, so that no row seems gone because of that.
func (d *delivery) readPage(ctx context.Context, page metadata.ChangePage) (metadata.Answer, error) {
	page.Target = d.target.Ref()
	return d.store.Ask(ctx, metadata.Query{Caller: admin, Changes: &page, ForTarget: page.Target})
}

// read passes each row of the feed on once, in order.
func (d *delivery) read(ctx context.Context, pages chan<- []metadata.Change) {
	var last metadata.Sequencer
	follow(ctx, d.store, d.target.Name, func() (bool, error) {
		answer, err := d.readPage(ctx, metadata.ChangePage{After: last})
		if err != nil {
			return false, err
		}
		if answer.Feed.NeedsComparison() {
			pace.Wake(d.owed)
		}
		if len(answer.Changes) > 0 {
			last = answer.Changes[len(answer.Changes)-1].Sequencer
			select {
			case pages <- answer.Changes:
			case <-ctx.Done():
			}
		}
		return answer.More, nil
	})
}

// attempt is the outcome of sending the first row of a lane.
type attempt struct {
	lane *lane
	err  error
}

// dispatch sends rows as the schedule says, until ctx ends.
func (d *delivery) dispatch(ctx context.Context, sender Sender, pages <-chan []metadata.Change) {
	var sends sync.WaitGroup
	defer sends.Wait()
	s := newSchedule(d.target.Kind)
	attempts := make(chan attempt, maxSlots)
	for ctx.Err() == nil {
		now := time.Now()
		for l := s.next(now); l != nil; l = s.next(now) {
			row, change := l.rows[0], l.first
			sends.Go(func() { attempts <- attempt{l, d.send(ctx, sender, row, change)} })
		}
		var wanted <-chan []metadata.Change
		if s.hasRoom() {
			wanted = pages
		}
		select {
		case page := <-wanted:
			for _, c := range page {
				if replaced := s.add(c); replaced != "" {
					d.removable.Add(replaced)
				}
			}
		case a := <-attempts:
			if ctx.Err() == nil {
				d.note(s, a)
			}
		case <-s.pauseEnd(now):
		case <-ctx.Done():
		}
	}
}

// send delivers a row, which it reads first if c is nil. A row that is gone was delivered by an earlier leader.
func (d *delivery) send(ctx context.Context, sender Sender, row metadata.Sequencer, c *metadata.Change) error {
	if c == nil {
		answer, err := d.readPage(ctx, metadata.ChangePage{From: row, Limit: 1})
		if err != nil || len(answer.Changes) == 0 || answer.Changes[0].Sequencer != row {
			return err
		}
		c = &answer.Changes[0]
	}
	if err := sender.Send(ctx, *c); err != nil {
		return fmt.Errorf("%w%s%.200q of bucket %s)", err, cluster.ObjectNote, c.Key, c.Bucket)
	}
	return nil
}

// note takes the outcome of an attempt into account.
func (d *delivery) note(s *schedule, a attempt) {
	if a.err == nil {
		if a.lane.doubted { // only now can a late request undo something
			pace.Wake(d.doubtful)
		}
		d.removable.Add(a.lane.rows[0])
		d.delivered.Inc()
		s.succeed(a.lane, time.Now())
		d.health.noteSuccess(s.failing)
		return
	}
	a.lane.doubted = a.lane.doubted || errors.Is(a.err, volume.ErrOutcomeUnknown)
	d.failures.Inc()
	s.fail(a.lane, a.err, time.Now())
	d.health.noteFailure(a.err, s.failing, s.streak > 0)
}

// remove deletes the delivered rows in batches. When ctx ends it tries once more, so that a pause or a planned stop
// causes few repeats.
func (d *delivery) remove(ctx context.Context) {
	var rows []metadata.Sequencer
	for ctx.Err() == nil {
		select {
		case <-d.removable.Added():
		case <-ctx.Done():
		}
		for pace.Sleep(ctx, removeEvery) {
			rows = d.removeRows(ctx, rows)
			if len(rows) == 0 {
				break
			}
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastRemovalLimit)
	defer cancel()
	d.removeRows(ctx, rows)
}

// removeRows deletes these rows, and then those that were delivered since. It returns those that are left.
func (d *delivery) removeRows(ctx context.Context, rows []metadata.Sequencer) []metadata.Sequencer {
	rows = append(rows, d.removable.Pop()...)
	for batch := range slices.Chunk(rows, metadata.MaxDelivered) {
		if _, err := d.store.Do(ctx, metadata.Command{Caller: admin, Delivered: &metadata.Delivered{Target: d.target.Ref(), Changes: batch}}); err != nil {
			break
		}
		rows = rows[len(batch):]
	}
	return rows
}

// compare runs the comparisons that the target needs, and its patrol.
func (d *delivery) compare(ctx context.Context, comparer Comparer) {
	p, onTime := newPatrol(d, comparer), pace.AfterTick(patrolEvery)
	var soon <-chan time.Time
	for ctx.Err() == nil {
		select {
		case <-d.doubtful:
			d.compareWhileNeeded(ctx, p) // asking for another would make this one start over
			d.awaitLateRequests(ctx)
		case <-d.owed:
			d.compareWhileNeeded(ctx, p)
		case <-d.health.turned:
			soon = cmp.Or(soon, time.After(patrolGap))
		case <-soon:
			soon = nil
			p.round(ctx, false)
		case <-onTime:
			p.round(ctx, true)
			onTime = pace.AfterTick(patrolEvery)
		case <-ctx.Done():
		}
	}
}

// awaitLateRequests asks for a comparison, and waits until that can see all damage: a request that was given up may overtake
// a later one for its key. It asks first, so that the status and the next leader know that the target may be wrong.
func (d *delivery) awaitLateRequests(ctx context.Context) {
	d.askForComparison(ctx)
	pace.Sleep(ctx, doubtTime)
}

func (d *delivery) askForComparison(ctx context.Context) {
	ask := metadata.Command{Caller: admin, SteerTarget: &metadata.SteerTarget{Target: d.target.Ref(), Compare: true}}
	for ctx.Err() == nil {
		if _, err := d.store.Do(ctx, ask); err == nil {
			break
		}
		pace.Sleep(ctx, failurePause)
	}
}

func (d *delivery) compareWhileNeeded(ctx context.Context, comparer Comparer) {
	for pause := time.Duration(0); pace.Sleep(ctx, pause); pause = pace.NextPause(pause, failurePause, maxComparisonPause) {
		t, err := d.readTarget(ctx)
		if err == nil && (!t.Feed.NeedsComparison() || t.Feed.BucketGone) {
			d.health.noteComparison(nil)
			return
		}
		if err == nil {
			err = comparer.Compare(ctx, t)
		}
		if ctx.Err() == nil {
			d.health.noteComparison(err)
		}
	}
}
