package master_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster/catalog"
	"weedd/cluster/master"
	"weedd/cluster/placement"
	"weedd/volume"
)

func TestGrowthIsAwaitedWhileItMakesProgress(t *testing.T) {
	t.Parallel()
	spec := volume.Spec{Collection: "c"}
	for _, c := range []struct {
		why     string
		made    volume.Spec // of the volumes that appear, one every 8 s
		n       int
		pending bool          // they are not opened
		then    time.Duration // until the leader answers
		took    time.Duration
		err     string
	}{
		{"volume after volume", spec, 5, false, time.Second, 41 * time.Second, ""},
		{"a holder that takes its time", spec, 1, true, 11 * time.Second, 19 * time.Second, ""},
		{"no leader", spec, 0, false, time.Hour, 10 * time.Second, "waited 10s"},
		{"progress of others", volume.Spec{}, 5, false, time.Hour, 10 * time.Second, "waited 10s"},
		{"a leader that is lost half way", spec, 2, false, time.Hour, 26 * time.Second, "after creating 2, of which 2 are open"},
	} {
		synctest.Test(t, func(t *testing.T) {
			cl := three()
			cl.OnGrow = func(ctx context.Context, _ placement.GrowRequest) error {
				sleep := func(d time.Duration) bool {
					select {
					case <-time.After(d):
					case <-ctx.Done():
					}
					return ctx.Err() == nil
				}
				for i := 0; i < c.n && sleep(8*time.Second); i++ {
					if !c.pending {
						cl.Make(c.made, "a")
						continue
					}
					v := catalog.NewVolume{Spec: c.made, Primary: "a", Holders: []volume.Holder{{Node: "a", Copy: 1}}}
					cl.Apply(catalog.Command{Grow: &catalog.Grow{Volumes: []catalog.NewVolume{v}}})
				}
				sleep(c.then)
				return ctx.Err()
			}
			m := master.New(master.Options{Log: cl, Gossip: cl, Leader: cl, Volumes: cl, Logger: slog.New(slog.DiscardHandler)})
			defer m.Close()
			began := time.Now()
			_, err := m.Grow(t.Context(), placement.GrowRequest{Spec: spec, Count: 1})
			right := err == nil && c.err == "" || c.err != "" && errors.Is(err, volume.ErrUnavailable) && strings.Contains(err.Error(), c.err)
			if took := time.Since(began); took != c.took || !right {
				t.Errorf("%s: after %v: %v", c.why, took, err)
			}
		})
	}
}
