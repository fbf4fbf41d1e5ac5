package feed

import (
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
)

func (l *lab) show(sight Sight, err error) { l.locked(func() { l.sight, l.lookErr = sight, err }) }

func TestEachReasonToDoubtCausesAComparison(t *testing.T) {
	for name, c := range map[string]struct {
		sight  Sight
		err    error
		lasts  time.Duration
		doubts bool
	}{
		"a sign of a loss":        {sight: Sight{Loss: "gone"}, lasts: patrolEvery, doubts: true},
		"a restart":               {sight: Sight{Steady: 30 * time.Minute}, lasts: patrolEvery, doubts: true},
		"a restart before":        {sight: Sight{Steady: 2 * time.Hour}, lasts: 10 * patrolEvery},
		"a promotion":             {err: ErrPromoted, lasts: patrolEvery, doubts: true},
		"a short silence":         {err: errAway, lasts: silenceLimit},
		"a long silence":          {err: errAway, lasts: silenceLimit + patrolEvery, doubts: true},
		"bytes that are unproved": {sight: Sight{Unproved: true}, lasts: 10 * patrolEvery},
	} {
		runLab(t, metadata.Mirror, func(l *lab) {
			l.pass(time.Hour)
			l.show(c.sight, c.err)
			l.pass(c.lasts)
			if got := l.comparisons.Load() > 1; got != c.doubts || l.delivery().Unproved != c.sight.Unproved {
				t.Errorf("after %s: %d comparisons, and %+v", name, l.comparisons.Load(), l.delivery())
			}
		})
	}
}

func TestATargetThatFailsIsLookedAtSoon(t *testing.T) {
	runLab(t, metadata.Mirror, func(l *lab) {
		l.pass(10 * time.Second)
		l.show(Sight{Loss: "gone"}, nil)
		l.answerWith(fail(errAway))
		l.put("a")
		l.pass(2 * patrolGap)
		if l.comparisons.Load() < 2 {
			t.Error("no comparison has followed")
		}
	})
}

func TestADoubtThatStaysCostsFewComparisons(t *testing.T) {
	runLab(t, metadata.Mirror, func(l *lab) {
		l.show(Sight{Loss: "gone"}, nil)
		l.pass(10 * time.Hour)
		if n := l.comparisons.Load(); n > int64(10*time.Hour/maxDoubtPause)+15 || !l.stored().Feed.NeedsComparison() {
			t.Errorf("%d comparisons, and %+v", n, l.stored().Feed)
		}
	})
}

func TestComparisonsDoNotPileUpBehindARejectedKey(t *testing.T) {
	runLab(t, metadata.Mirror, func(l *lab) {
		l.answerWith(fail(errRefused))
		for range 10 {
			l.do(metadata.Command{Requeue: &metadata.Requeue{Target: target, Changes: []metadata.Change{{Key: "a"}}}})
		}
		l.pass(time.Second)
		if n := l.stored().Feed.Backlog; n != 2 {
			t.Errorf("the backlog is %d", n)
		}
	})
}
