package metagroup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// withMasters runs a test in fake time. The first master leads at its start.
func withMasters(t *testing.T, test func(t *testing.T, leader, second, third *master), change ...func(int, *master)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := newMasters(t, change...)
		test(t, ms.all[0], ms.all[1], ms.all[2])
	})
}

func wantError(t *testing.T, err, sentinel error, text string) {
	t.Helper()
	if !errors.Is(err, sentinel) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q with %q", err, sentinel, text)
	}
}

func TestEveryMasterServesTheSameMetadata(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, _, _ *master) {
		for i, writer := range leader.all {
			writer.mustPut("k", i+1)
			for _, reader := range leader.all {
				reader.mustHave("k", i+1)
			}
			if _, err := writer.client().Ask(t.Context(), get("missing")); s3error.CodeOf(err) != s3error.NoSuchKey {
				t.Errorf("a missing key: %v", err)
			}
			if err := writer.do(put("k", 10+i, metadata.Condition{IfNoneMatch: "*"})); s3error.CodeOf(err) != s3error.PreconditionFailed {
				t.Errorf("a failed condition: %v", err)
			}
		}
	})
}

// The time of an election is random. So the test bounds what the client adds to it.
func TestRequestsOutlastTheLossOfTheLeader(t *testing.T) {
	t.Parallel()
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			withMasters(t, func(t *testing.T, leader, second, third *master) {
				second.mustPut("k", 1)
				third.mustHave("k", 1)
				began := time.Now()
				f.begin(leader)
				var requests sync.WaitGroup
				for i, m := range []*master{second, third} {
					requests.Go(func() {
						if err := m.do(put(fmt.Sprint(i), 2+i, metadata.Condition{IfNoneMatch: "*"})); err != nil {
							t.Errorf("a command at %s: %v", m.ip, err)
						}
					})
					requests.Go(func() {
						if _, err := m.client().Ask(t.Context(), get("k")); err != nil {
							t.Errorf("a query at %s: %v", m.ip, err)
						}
					})
				}
				limit := time.Second
				if f.name == "cut off from one follower" {
					limit = 4 * time.Second // no election: that follower finds a relay
				} else {
					for second.member().term.Load() == nil && third.member().term.Load() == nil && time.Since(began) < hold {
						time.Sleep(10 * time.Millisecond)
					}
				}
				elected := time.Now()
				requests.Wait()
				t.Logf("elected after %v, answered after %v", elected.Sub(began), time.Since(began))
				if took := time.Since(elected); took > limit {
					t.Errorf("the requests took %v longer than the election", took)
				}
			})
		})
	}
}

// A leader that was frozen still takes itself for the leader. This one's long lease stands in for that.
func TestADeposedLeaderAnswersNoRead(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, third *master) {
		leader.mustPut("k", 1)
		leader.isolate()
		testkit.AwaitTrue(t, "another leader", func() bool { return second.member().Group().Leading() || third.member().Group().Leading() })
		second.mustPut("k", 2)
		for _, q := range []metadata.Query{get("k"), get("missing")} {
			a, err := leader.client().Ask(t.Context(), q)
			if !errors.Is(err, volume.ErrUnavailable) {
				t.Errorf("it has answered %+v, %v", a.Object, err)
			}
		}
		if _, err := leader.client().Snapshot(t.Context()); !errors.Is(err, volume.ErrUnavailable) {
			t.Errorf("a snapshot: %v", err)
		}
	}, func(i int, m *master) {
		m.heartbeat = 2 * time.Second
		if i == 0 {
			m.heartbeat = time.Minute
		}
	})
}

func TestARepeatedCommandTakesEffectOnce(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, third *master) {
		applied := make(chan struct{})
		var lost atomic.Bool
		leader.intercept.Store(new(interceptor(func(ctx context.Context, r Request, serve func() (Response, error)) (Response, error) {
			resp, err := serve()
			if r.Command == nil || lost.Swap(true) {
				return resp, err
			}
			close(applied)
			<-ctx.Done()
			return Response{}, ctx.Err()
		})))
		done := make(chan error)
		go func() { done <- second.do(put("k", 1, metadata.Condition{IfNoneMatch: "*"})) }()
		<-applied
		must(t, third.do(remove("k")))
		leader.kill()
		must(t, <-done)
		if _, err := third.client().Ask(t.Context(), get("k")); s3error.CodeOf(err) != s3error.NoSuchKey {
			t.Errorf("the deleted object is back: %v", err)
		}
	})
}

func TestASilentLeaderIsReachedThroughAnotherMaster(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, third *master) {
		var relayed atomic.Bool
		third.intercept.Store(new(interceptor(func(_ context.Context, _ Request, serve func() (Response, error)) (Response, error) {
			relayed.Store(true)
			return serve()
		})))
		second.mustPut("k", 1)
		leader.intercept.Store(new(interceptor(func(ctx context.Context, _ Request, serve func() (Response, error)) (Response, error) {
			if relayed.Load() {
				return serve()
			}
			<-ctx.Done()
			return Response{}, ctx.Err()
		})))
		began := time.Now()
		second.mustPut("k", 2)
		if took := time.Since(began); took > silenceLimit+time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

func TestAMasterWithoutAMemberServesThroughTheOthers(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, _ *master) {
		m := leader.member()
		m.fail(errors.New("its disk hangs"))
		<-m.Failed()
		leader.mustPut("k", 1)
		leader.client().Use(State{Founding: founding})
		leader.mustPut("k", 2)
		second.mustHave("k", 2)
		_, err := leader.client().Snapshot(t.Context())
		wantError(t, err, volume.ErrUnavailable, "ask another master")
		if m.Err() == nil || second.member().Err() != nil {
			t.Errorf("the errors of the members are %v and %v", m.Err(), second.member().Err())
		}
	})
}

func TestAMemberMayBeClosedWhileItStopsByItself(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, _, _ *master) {
		leader.mustPut("k", 1)
		leader.isolate()
		var request sync.WaitGroup
		request.Go(func() { _ = leader.do(remove("k")) }) // closing waits for its entry
		synctest.Wait()
		leader.member().fail(errors.New("its disk hangs"))
		synctest.Wait()
		must(t, leader.member().Close())
		request.Wait()
	})
}

func TestWithoutAMajorityRequestsEndAfterTheHoldAndSayWhy(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, _, _ *master) {
		leader.mustPut("k", 1)
		leader.isolate()
		wantError(t, leader.do(put("k", 2, metadata.Condition{})), volume.ErrOutcomeUnknown, "a majority of the masters must run") // it is in the log
		began := time.Now()
		wantError(t, leader.do(put("k", 3, metadata.Condition{})), volume.ErrUnavailable, "a majority of the masters must run")
		if took := time.Since(began); took != hold {
			t.Errorf("the request waited for %v", took)
		}
	})
}

func TestOnlyTheOpenFoundingIsServed(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, _ *master) {
		for _, other := range []Founding{{Store: founding.Store, Number: 2}, {Store: "fedcba9876543210", Number: 1}} {
			second.client().Use(State{Founding: other, Member: second.member()})
			wantError(t, second.do(put("k", 1, metadata.Condition{})), volume.ErrUnavailable, "but the master has "+founding.String())
		}
		leader.client().Use(State{Founding: founding, Member: leader.member(), NotOpen: errors.New("not all masters vote yet")})
		second.client().Use(State{Founding: founding, Member: second.member()})
		wantError(t, leader.do(put("k", 1, metadata.Condition{})), volume.ErrUnavailable, "not all masters vote yet")
		wantError(t, second.do(put("k", 1, metadata.Condition{})), volume.ErrUnavailable, "not all masters vote yet")

		ctx, cancel := context.WithCancel(t.Context())
		leader.member().Lead(ctx, func(ctx context.Context, s metadata.Store) {
			defer cancel()
			_, err := s.Do(ctx, put("k", 2, metadata.Condition{}))
			must(t, err)
		})
		time.AfterFunc(time.Second, func() { leader.client().Use(State{Founding: founding, Member: leader.member()}) })
		leader.mustHave("k", 2)
	})
}

func TestACommandNeedsACallForItsIndexOnlyAfterASilence(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, _ *master) {
		var calls atomic.Int64
		leader.intercept.Store(new(interceptor(func(_ context.Context, _ Request, serve func() (Response, error)) (Response, error) {
			calls.Add(1)
			return serve()
		})))
		for i, want := range []int64{2, 1, 1} {
			second.mustPut("k", i+1)
			if got := calls.Swap(0); got != want {
				t.Errorf("command %d made %d calls, want %d", i, got, want)
			}
		}
		time.Sleep(indexLifetime)
		second.mustPut("k", 4)
		if got := calls.Load(); got != 2 {
			t.Errorf("after a silence a command made %d calls", got)
		}
	})
}

func TestAnIndexThatTheStoreHasForgottenFailsOnlyARepeatedCommand(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, _ *master) {
		forget := func(value int) {
			for i := range 3 {
				for _, m := range leader.all {
					m.skew.Add(int64(24 * time.Hour))
					m.setClock()
				}
				leader.mustPut("other", value+i)
			}
		}
		second.mustPut("k", 1)
		forget(10)
		second.mustPut("k", 2)

		var lost atomic.Bool
		leader.intercept.Store(new(interceptor(func(_ context.Context, _ Request, serve func() (Response, error)) (Response, error) {
			resp, err := serve()
			if lost.Swap(true) {
				return resp, err
			}
			forget(20)
			return Response{}, volume.ErrUnavailable
		})))
		wantError(t, second.do(put("k", 3, metadata.Condition{})), volume.ErrOutcomeUnknown, "no longer remember")
	})
}

func TestASnapshotAtAFollowerHasAllThatWasAcknowledged(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, _ *master) {
		leader.mustPut("k", 1)
		s, err := second.client().Snapshot(t.Context())
		must(t, err)
		defer s.Close()
		second.mustPut("k", 2)
		if a, err := metadata.Ask(s, get("k")); err != nil || a.Object.ETag != etagOf(1) {
			t.Errorf("the snapshot has %+v, %v", a.Object, err)
		}
	})
}

func TestAFeedOutlastsItsLeaderAndGoesWithItsTarget(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, _ *master) {
		write := put("k", 1, metadata.Condition{})
		mirror := metadata.Target{Name: "mirror", Kind: metadata.Mirror, URL: "https://example.org", AccessKey: "AK", Secret: "hush", Bucket: write.Bucket, RemoteBucket: "copy"}
		admin := metadata.Caller{Admin: true}
		must(t, second.do(metadata.Command{Caller: admin, PutTarget: &metadata.PutTarget{Target: mirror}}))
		grown := leader.member().FeedChanged(mirror.Name)
		must(t, second.do(write))
		<-grown
		leader.kill()
		second.mustPut("k", 2)
		answer, err := second.client().Ask(t.Context(), metadata.Query{Caller: admin, Changes: &metadata.ChangePage{Target: mirror.Ref()}})
		must(t, err)
		if len(answer.Changes) != 2 {
			t.Fatalf("the feed has %+v", answer.Changes)
		}
		must(t, second.do(metadata.Command{Caller: admin, DeleteTarget: &metadata.DeleteTarget{Target: mirror.Ref()}}))
		rows, err := second.client().Snapshot(t.Context())
		must(t, err)
		defer rows.Close()
		must(t, metadata.Verify(rows))
	})
}
