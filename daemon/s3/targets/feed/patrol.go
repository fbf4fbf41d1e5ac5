package feed

import (
	"context"
	"errors"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume/base/pace"
)

// A target may lose what it has got, and no change of the source shows that. So the leader looks at each mirror and replica
// every minute, and compares them now and then.
const (
	patrolEvery = time.Minute
	// patrolGap is the least time between two looks. An event, such as the return of the target, causes a look before its time.
	patrolGap = 2 * time.Second
	// routineAfter is the time from the end of one comparison to a routine one, which takes one step in each patrolEvery.
	routineAfter = 24 * time.Hour
	// silenceLimit is how long looks may fail. After that the target may have lost anything, so it is compared.
	silenceLimit = 2 * time.Minute
	// maxDoubtPause bounds the wait before the comparison if the target is doubted again and again.
	maxDoubtPause = 10 * time.Minute
)

// Sight is what a cheap look at a mirror or replica has shown.
type Sight struct {
	Loss     string        // a sign that it has lost something; "" for none
	Steady   time.Duration // the latest period in which it has certainly lost nothing; 0 if it does not say
	Unproved bool          // it is a replica that cannot tell whether it has the bytes of its versions
}

// patrol asks for a comparison whenever there is reason to doubt a target (rule N24). One goroutine uses it.
type patrol struct {
	Comparer
	*delivery

	covered      time.Time     // when the last comparison began; it has found all earlier losses
	failingSince time.Time     // of the looks; zero after one that has worked
	doubtPause   time.Duration // before the comparison for the next doubt
}

// newPatrol also asks for a first look, which follows after patrolGap.
func newPatrol(d *delivery, comparer Comparer) *patrol {
	pace.Wake(d.health.turned)
	return &patrol{Comparer: comparer, delivery: d, covered: time.Now().Add(-d.sinceCompared(d.target))}
}

// sinceCompared returns the age of the last comparison. A wrong clock may have dated it ahead.
func (d *delivery) sinceCompared(t metadata.Target) time.Duration {
	return d.now().Sub(t.Feed.Compared.Ended).Abs()
}

// Compare implements Comparer.
func (p *patrol) Compare(ctx context.Context, t metadata.Target) error {
	if t.Feed.NextStep().Position == "" {
		p.covered = time.Now()
	}
	defer pace.Wake(p.health.turned)
	return p.Comparer.Compare(ctx, t)
}

// round looks at the target, unless a comparison is needed anyway. onTime says that patrolEvery has caused the round, and
// no event. Only such a round also takes a step of the routine comparison.
func (p *patrol) round(ctx context.Context, onTime bool) {
	t, err := p.readTarget(ctx)
	if err != nil || t.Feed.NeedsComparison() || t.Feed.BucketGone {
		return
	}
	began := time.Now()
	sight, err := p.Look(ctx, t)
	if err == nil {
		p.health.noteUnproved(sight.Unproved)
	}
	doubt := sight.Loss
	if sight.Steady > 0 && sight.Steady < began.Sub(p.covered) {
		doubt = "its cluster has restarted, or may have lost something"
	}
	isDue := t.Feed.Running.Position != "" || p.sinceCompared(t) >= routineAfter
	if err == nil && doubt == "" && onTime && isDue {
		err = p.CompareStep(ctx, t)
	}
	switch {
	case err == nil:
		p.failingSince = time.Time{}
	case errors.Is(err, ErrPromoted), !p.failingSince.IsZero() && time.Since(p.failingSince) >= silenceLimit:
		doubt = oneLine(err)
	case p.failingSince.IsZero():
		p.failingSince = began
	}
	if doubt != "" && ctx.Err() == nil {
		p.doubt(ctx, doubt)
	} else if onTime {
		p.doubtPause = 0
	}
}

// doubt asks for a comparison, so that the status and the next leader know. If the last round has ended in a doubt too, it then
// waits, which delays the comparison.
func (p *patrol) doubt(ctx context.Context, why string) {
	p.health.log.Info("a target of S3 may have lost objects, and is compared again", "why", why)
	p.askForComparison(ctx)
	pace.Sleep(ctx, p.doubtPause)
	p.failingSince, p.doubtPause = time.Time{}, pace.NextPause(p.doubtPause, patrolGap, maxDoubtPause)
}
