package feed

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
)

func TestEventArrivesAtOnceAndThenAllIsSilent(t *testing.T) {
	runLab(t, metadata.Webhook, func(l *lab) {
		for i, key := range []string{"a", "a", "b"} {
			l.put(key)
			l.pass(gatherTime)
			l.wantReceived(i + 1)
		}
		l.pass(time.Second)
		l.wantAllDelivered()
		if n := l.commands.Load(); n != 1 {
			t.Errorf("%d commands have removed three rows", n)
		}
		queries := l.queries.Load()
		l.pass(24 * time.Hour)
		if l.queries.Load() != queries || l.commands.Load() != 1 {
			t.Error("the metadata was called while nothing happened")
		}
		l.wantLog(0, 0)
	})
}

func TestCopyKeepsUpOverADistantLink(t *testing.T) {
	runLab(t, metadata.Mirror, func(l *lab) {
		l.answerWith(acceptAfter(100 * time.Millisecond)) // two requests
		for _, key := range numbered("k", 1500) {
			l.put(key)
			l.pass(2 * time.Millisecond)
		}
		l.pass(150 * time.Millisecond)
		l.wantReceived(1500)
		if commands, queries := l.commands.Load(), l.queries.Load(); commands > 15 || queries > 170 {
			t.Errorf("three seconds have cost %d commands and %d queries", commands, queries)
		}
	})
}

func TestMirrorKeepsUpWithAHotKey(t *testing.T) {
	runLab(t, metadata.Mirror, func(l *lab) {
		l.answerWith(acceptAfter(100 * time.Millisecond))
		for range 200 {
			l.put("hot")
			l.pass(5 * time.Millisecond)
		}
		page, err := l.store.Ask(t.Context(), metadata.Query{Caller: admin, Changes: &metadata.ChangePage{Target: target}})
		if err != nil {
			t.Fatal(err)
		}
		l.pass(time.Second)
		if backlog := l.stored().Feed.Backlog; backlog != 0 || l.latest["hot"] != page.Changes[len(page.Changes)-1].Sequencer {
			t.Errorf("the backlog is %d, and the last change sent %s", backlog, l.latest["hot"])
		}
	})
}

func TestFailingKeysBlockNoOther(t *testing.T) {
	const manyBad = 2000
	bad := share(manyBad, 200)
	for _, c := range []struct {
		name   string
		answer answer
		within time.Duration
	}{
		{"rejected", fail(errRefused), 100 * time.Millisecond},
		{"refused as if the target were away", fail(errAway), 10 * time.Second},
		{"hanging", hang, 2*hangLimit + 10*time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			runLab(t, metadata.Webhook, func(l *lab) {
				l.answerWith(onlyFor("bad", c.answer))
				l.put(numbered("bad", bad)...)
				l.put("bad0", "bad0")
				l.put(numbered("good", 200)...)
				l.pass(c.within)
				l.wantReceived(200)

				l.pass(10 * time.Second)
				before := l.attempts.Load()
				l.pass(time.Minute)
				if n := l.attempts.Load() - before; n > 60*70 {
					t.Errorf("the failing keys have cost %d attempts in a minute", n)
				}
				l.answerWith(accept)
				l.pass(manyBad*retrySpacing + 2*maxKeyPause)
				l.wantAllDelivered()
				l.wantLog(1, 1)
			})
		})
	}
}

func TestFewGoodKeysAmongManyThatSeemDownArriveSoon(t *testing.T) {
	runLab(t, metadata.Webhook, func(l *lab) {
		l.answerWith(onlyFor("bad", fail(errAway)))
		for _, key := range numbered("good", 50) {
			l.put(numbered("bad"+key+"/", 19)...)
			l.put(key)
		}
		l.pass(time.Minute)
		l.wantReceived(50)
	})
}

func TestOneFailingKeyDelaysNoEvent(t *testing.T) {
	for _, bad := range []answer{fail(errRefused), fail(errAway), hang} {
		runLab(t, metadata.Webhook, func(l *lab) {
			l.answerWith(onlyFor("bad", bad))
			l.put("bad\n\x1b")
			for i := range 3 {
				l.pass(time.Minute)
				l.put("good")
				l.pass(gatherTime)
				l.wantReceived(i + 1)
			}
			l.pass(time.Minute)
			if d := l.delivery(); d.Rejected != 1 || d.FailingSeconds != 0 || !strings.Contains(d.LastError, `"bad\n\x1b"`) {
				t.Errorf("the state is %+v", d)
			}
			l.wantLog(1, 0)
		})
	}
}

func TestTargetThatIsDownForADay(t *testing.T) {
	runLab(t, metadata.Webhook, func(l *lab) {
		l.answerWith(fail(errors.New("refused\r\n\x1b[2J" + strings.Repeat("x", 5000))))
		hours := share(24, 2)
		for hour := range hours {
			l.put(numbered(fmt.Sprint(hour%12, "/"), 20)...)
			l.pass(time.Hour)
			if n := l.attempts.Swap(0); n > int64(time.Hour/maxProbePause)+100 {
				t.Fatalf("the target has got %d attempts in an hour", n)
			}
		}
		if d := l.delivery(); int(d.FailingSeconds) < hours*3600-1 || d.Rejected != 0 || len(d.LastError) > 500 || strings.ContainsAny(d.LastError, "\r\n\x1b") {
			t.Errorf("the state is %+v", d)
		}
		if n := l.commands.Load(); n != 0 {
			t.Errorf("the metadata has got %d commands", n)
		}
		l.answerWith(accept)
		l.pass(maxProbePause + time.Second)
		l.wantAllDelivered()
		l.wantLog(1, 1)
	})
}

func TestBacklogOfATargetThatIsDownIsNotRead(t *testing.T) {
	runLab(t, metadata.Mirror, func(l *lab) {
		l.answerWith(fail(errAway))
		for keys := range slices.Chunk(numbered("k", maxReady+2*metadata.MaxPage), metadata.MaxPage) { // quicker than by put
			requeue := &metadata.Requeue{Target: target}
			for _, key := range keys {
				requeue.Changes = append(requeue.Changes, metadata.Change{Key: key})
			}
			l.do(metadata.Command{Requeue: requeue})
			l.written += len(keys)
		}
		l.pass(time.Second)
		before := l.queries.Load()
		for _, key := range numbered("later", 50) {
			l.put(key)
			l.pass(2 * gatherTime)
		}
		if n := l.queries.Load() - before; n > 3 {
			t.Errorf("further writes have cost %d queries", n)
		}
		l.answerWith(accept)
		l.pass(maxProbePause + time.Second)
		l.wantAllDelivered()
	})
}

func TestChangesOfATargetTakeEffectAtOnce(t *testing.T) {
	runLab(t, metadata.Webhook, func(l *lab) {
		l.answerWith(onlyFor("stuck", hang))
		l.put("done", "stuck")
		l.pass(gatherTime)
		l.do(metadata.Command{SteerTarget: &metadata.SteerTarget{Target: target, Pause: true}})
		l.put("paused")
		l.pass(gatherTime)
		if n := l.stored().Feed.Backlog; n != 2 {
			t.Errorf("the backlog is %d: the pause has not removed what was delivered", n)
		}
		l.pass(time.Hour)
		if n := l.attempts.Load(); n != 2 {
			t.Errorf("the target has got %d attempts", n)
		}
		l.do(metadata.Command{SteerTarget: &metadata.SteerTarget{Target: target, Resume: true}})
		l.pass(gatherTime)
		l.wantReceived(2)

		l.answerWith(accept)
		l.putTarget(metadata.Webhook, "http://second")
		l.pass(gatherTime)
		l.wantReceived(3)
		if want := []string{"http://first", "http://first", "http://second"}; !slices.Equal(l.opened, want) {
			t.Errorf("the target was opened as %q", l.opened)
		}

		l.answerWith(fail(errAway))
		l.put("never")
		l.pass(time.Second)
		l.do(metadata.Command{DeleteTarget: &metadata.DeleteTarget{Target: target, WithRules: true}})
		l.pass(time.Second)
		calls := l.attempts.Load() + l.queries.Load()
		l.put("unannounced")
		l.pass(time.Hour)
		if l.attempts.Load()+l.queries.Load() != calls {
			t.Error("a removed target is still served")
		}
	})
}

// A paused target's rows are hidden. The Courier may read one before it has heard of the pause.
func TestHiddenRowDoesNotCountAsDelivered(t *testing.T) {
	runLab(t, metadata.Webhook, func(l *lab) {
		l.answerWith(func(context.Context, metadata.Change) error {
			l.answerWith(accept)
			l.do(metadata.Command{SteerTarget: &metadata.SteerTarget{Target: target, Pause: true}})
			return nil
		})
		l.endTerm()
		l.put("key", "key")
		l.beginTerm()
		l.pass(time.Second)
		l.do(metadata.Command{SteerTarget: &metadata.SteerTarget{Target: target, Resume: true}})
		l.pass(time.Second)
		l.wantAllDelivered()
	})
}

func TestDeliveryWaitsForTheKeyOfTheSecret(t *testing.T) {
	runLab(t, metadata.Webhook, func(l *lab) {
		l.noKey.Store(true)
		l.killLeader()
		l.put("key")
		l.pass(time.Minute)
		if d := l.delivery(); !d.SecretUnopened || d.FailingSeconds == 0 {
			t.Errorf("the state is %+v", d)
		}
		l.noKey.Store(false)
		l.pass(maxProbePause + time.Second)
		l.wantAllDelivered()
		l.wantLog(1, 1)
	})
}

func TestComparisonsRunWhenTheyAreNeeded(t *testing.T) {
	runLab(t, metadata.Mirror, func(l *lab) {
		want := func(n int64, when string) {
			t.Helper()
			l.pass(10 * doubtTime)
			if got := l.comparisons.Swap(0); got != n || l.stored().Feed.NeedsComparison() {
				t.Errorf("%d comparisons have run %s, want %d", got, when, n)
			}
		}
		want(1, "for the first copy")

		l.answerWith(fail(errAway))
		l.put("a")
		want(0, "while the target was away")
		l.killLeader()
		want(1, "after a term has begun with a backlog")

		l.answerWith(hang)
		want(0, "while one key always had an unknown outcome")
		l.answerWith(accept)
		want(1, "after an unknown outcome")
		l.killLeader()
		want(0, "after a term has begun without a backlog")

		l.locked(func() { l.compareErr = fmt.Errorf("list: %w", ErrPromoted) })
		l.do(metadata.Command{SteerTarget: &metadata.SteerTarget{Target: target, Compare: true}})
		l.pass(time.Minute)
		if d := l.delivery(); !d.Promoted || !strings.HasPrefix(d.LastError, "list") {
			t.Errorf("the state is %+v", d)
		}
		l.locked(func() { l.compareErr = nil })
		want(1, "after one has failed")
		l.wantAllDelivered()
	})
}

func TestATargetIsIncompleteWhileALateRequestMayArrive(t *testing.T) {
	runLab(t, metadata.Mirror, func(l *lab) {
		l.pass(time.Second)
		l.answerWith(fail(errAway))
		l.put("a")
		l.killLeader()
		l.answerWith(accept)
		l.comparisons.Store(0)
		l.pass(doubtTime - time.Second)
		if f := l.stored().Feed; f.Backlog > 0 || !f.NeedsComparison() || l.comparisons.Load() > 0 {
			t.Errorf("%d comparisons have run before the wait was over, and the feed is %+v", l.comparisons.Load(), f)
		}
		l.killLeader()
		l.pass(time.Second)
		if l.comparisons.Load() != 1 {
			t.Errorf("the next leader has run %d comparisons", l.comparisons.Load())
		}
	})
}

func TestANewTargetAwaitsNoLateRequests(t *testing.T) {
	runLab(t, metadata.Mirror, func(l *lab) {
		l.do(metadata.Command{DeleteTarget: &metadata.DeleteTarget{Target: target}})
		l.putTarget(metadata.Mirror, "http://other")
		l.put("a")
		l.pass(time.Second)
		if f := l.stored().Feed; f.Backlog > 0 || f.NeedsComparison() {
			t.Errorf("the feed is %+v", f)
		}
	})
}

func TestEveryChangeArrivesInOrderThroughFaults(t *testing.T) {
	for seed := range share[uint64](20, 4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			runLab(t, metadata.Webhook, func(l *lab) {
				r := rand.New(rand.NewPCG(seed, 0))
				answers := []answer{accept, accept, acceptAfter(time.Second), hang, fail(errAway), fail(errRefused), onlyFor("k1", fail(errRefused)), flaky(seed)}
				for range 300 {
					switch r.IntN(20) {
					case 0, 1:
						l.answerWith(answers[r.IntN(len(answers))])
					case 2:
						l.killLeader()
					case 3:
						l.metadataDown.Store(r.IntN(3) == 0)
					case 4:
						pause := r.IntN(4) == 0
						l.do(metadata.Command{SteerTarget: &metadata.SteerTarget{Target: target, Pause: pause, Resume: !pause}})
					case 5, 6, 7, 8:
						l.pass(time.Millisecond << r.IntN(15))
					default:
						l.put(fmt.Sprint("k", r.IntN(1+r.IntN(40))))
					}
				}
				l.answerWith(accept)
				l.metadataDown.Store(false)
				l.do(metadata.Command{SteerTarget: &metadata.SteerTarget{Target: target, Resume: true}})
				l.pass(2 * hangLimit)
				l.wantAllDelivered()
			})
		})
	}
}

// flaky fails a third of the attempts, and takes different times.
func flaky(seed uint64) answer {
	var mu sync.Mutex
	r := rand.New(rand.NewPCG(seed, 1))
	return func(ctx context.Context, c metadata.Change) error {
		mu.Lock()
		n := r.IntN(300)
		mu.Unlock()
		if err := acceptAfter(time.Duration(n)*time.Millisecond)(ctx, c); err != nil || n%3 != 0 {
			return err
		}
		return errAway
	}
}
