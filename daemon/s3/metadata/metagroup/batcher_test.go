package metagroup

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster/consensus"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/peercall"
	"weedd/volume/base/testkit"
)

func TestQueriesShareCallsAndGetWhatTheLeaderAnswers(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, _ *master) {
		const queries = 2 * maxBatch
		for i := range 3 {
			leader.mustPut(fmt.Sprint(i), i+1)
		}
		var alone atomic.Int64
		leader.intercept.Store(new(interceptor(func(_ context.Context, _ Request, serve func() (Response, error)) (Response, error) {
			alone.Add(1)
			return serve()
		})))
		var all sync.WaitGroup
		for i := range queries {
			all.Go(func() {
				q := get(fmt.Sprint(i % 4)) // one is missing
				got, gotErr := second.client().Ask(t.Context(), q)
				want, wantErr := leader.client().Ask(t.Context(), q)
				if !reflect.DeepEqual(got, want) || fmt.Sprint(gotErr) != fmt.Sprint(wantErr) {
					t.Errorf("query %d: %+v, %v; the leader says %+v, %v", i, got.Object, gotErr, want.Object, wantErr)
				}
			})
		}
		all.Wait()
		if batches := leader.batches.Load(); alone.Load() != 0 || batches > 3 {
			t.Errorf("%d queries took %d batches and %d other calls", queries, batches, alone.Load())
		}
	})
}

func TestAQueryJoinsNoCallThatHasBegun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var b batcher
		var calls atomic.Uint64
		call := func(_ context.Context, queries []metadata.Query) ([]Response, error) {
			responses, number := make([]Response, len(queries)), calls.Add(1)
			for i := range responses {
				responses[i].Index = number
			}
			time.Sleep(batchTimeout / 2)
			return responses, nil
		}
		var all sync.WaitGroup
		for _, want := range []uint64{1, 2, 2} {
			all.Go(func() {
				began := time.Now()
				if resp, _ := b.ask(new(get("k")), call); resp.Index != want || time.Since(began) > batchTimeout/2+maxBatchDelay {
					t.Errorf("answered by call %d after %v, want call %d", resp.Index, time.Since(began), want)
				}
			})
			synctest.Wait()
		}
		all.Wait()
	})
}

func TestQueriesGoAloneAfterAFailedBatch(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, _ *master) {
		leader.mustPut("k", 1)
		leader.refusesBatches.Store(true)
		second.mustHave("k", 1)
		second.mustHave("k", 1)
		if n := leader.batches.Load(); n != 1 {
			t.Errorf("%d batches were tried", n)
		}
	})
}

func TestAnOlderLeaderIsRarelySentABatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var b batcher
		calls := 0
		for began := time.Now(); time.Since(began) < 3*upgradePause/2; time.Sleep(batchPause) {
			if _, ok := b.ask(new(get("k")), func(context.Context, []metadata.Query) ([]Response, error) {
				calls++
				return nil, peercall.ErrUnknownCall
			}); ok {
				t.Fatal("a query was answered")
			}
		}
		if calls != 2 {
			t.Errorf("%d batches were tried", calls)
		}
	})
}

// As in TestADeposedLeaderAnswersNoRead, the leader has not noticed the election.
func TestOnlyAWitnessOfTheLeadersTermConfirmsABatch(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, third *master) {
		leader.mustPut("k", 1)
		leader.isolate()
		early := second.member().Group().Witness()
		testkit.AwaitTrue(t, "another leader", func() bool { return second.member().Group().Leading() || third.member().Group().Leading() })
		second.mustPut("k", 2)
		ask := func(w consensus.Witness) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := leader.client().Service().ServeBatch(ctx, Batch{Founding: founding, Queries: []metadata.Query{get("k")}, RaftID: w.RaftID, Term: w.Term})
			return err
		}
		must(t, ask(early)) // its queries have arrived before the election
		closed := third.member()
		third.kill()
		for name, w := range map[string]consensus.Witness{
			"a later term": second.member().Group().Witness(), "no member": {RaftID: "other", Term: early.Term},
			"the leader itself": leader.member().Group().Witness(), "none": {},
		} {
			if err := ask(w); !errors.Is(err, volume.ErrUnavailable) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if w := closed.Group().Witness(); w != (consensus.Witness{}) {
			t.Errorf("a closed member says %+v", w)
		}
	}, func(i int, m *master) {
		m.heartbeat = 2 * time.Second
		if i == 0 {
			m.heartbeat = time.Minute
		}
	})
}
