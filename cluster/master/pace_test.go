package master_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/cluster/master"
	"weedd/cluster/master/mastertest"
)

func TestUploadsPassAtTheLeadersPace(t *testing.T) {
	t.Parallel()
	const uploads, size = 5, 1000
	for name, c := range map[string]struct {
		pace       cluster.Pace
		err        error
		endsAfter  time.Duration // the limit; 0 for never
		lastPasses time.Duration
	}{
		"no limit":                       {},
		"a leader that knows no pace":    {err: errors.New("unknown call")},
		"one upload a second":            {pace: cluster.Pace{Rate: size}, lastPasses: 4 * time.Second},
		"no wait is longer than a hold":  {pace: cluster.Pace{Rate: 1}, lastPasses: 10 * time.Second},
		"the limit ends while they wait": {pace: cluster.Pace{Rate: 1}, endsAfter: 2 * time.Second, lastPasses: 2 * time.Second},
		"other disks are short of room":  {pace: cluster.Pace{Rate: 1, Disk: "ssd"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, wasSlowed, fake := time.Now(), false, mastertest.New()
				m := master.New(master.Options{Log: fake, Gossip: fake, Leader: fake, Volumes: fake, Logger: slog.New(slog.DiscardHandler),
					Pace: func(_ context.Context, req cluster.PaceRequest) (cluster.Pace, error) {
						wasSlowed = wasSlowed || req.Slowed
						if c.endsAfter > 0 && time.Since(began) >= c.endsAfter {
							return cluster.Pace{}, nil
						}
						return c.pace, c.err
					}})
				m.AwaitTurn(t.Context(), master.Request{}, size) // the first upload makes the master ask
				synctest.Wait()
				var all sync.WaitGroup
				for range uploads {
					all.Go(func() { m.AwaitTurn(t.Context(), master.Request{}, size) })
				}
				all.Wait()
				took := time.Since(began)
				if err := m.Close(); err != nil {
					t.Fatal(err)
				}
				if (took-c.lastPasses).Abs() > 200*time.Millisecond || wasSlowed != (c.lastPasses > 0) {
					t.Errorf("the last upload passed after %v; the leader was told of waits: %v", took, wasSlowed)
				}
			})
		})
	}
}
