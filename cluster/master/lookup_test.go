package master_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster/catalog"
	"weedd/cluster/master"
	"weedd/cluster/master/mastertest"
	"weedd/volume"
)

// early is the log of a master that meets the others only when met is closed.
type early struct {
	*mastertest.Cluster
	met chan struct{}
}

func (e early) Catalog() (*catalog.Catalog, <-chan struct{}) {
	select {
	case <-e.met:
		return e.Cluster.Catalog()
	default:
		return catalog.New(), e.met
	}
}

// Leads and Learn implement master.Decisions.
func (e early) Leads() volume.NodeID { return "" }

func (e early) Learn(context.Context) (time.Time, error) { return time.Time{}, volume.ErrNotLeader }

func TestAMasterThatHasJustStartedHoldsRequestsUntilItMeetsTheOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := early{three(), make(chan struct{})}
		id := c.Make(volume.Spec{}, "a")
		m := master.New(master.Options{Log: c, Gossip: c, Leader: c, Volumes: c, Decisions: c, Logger: slog.New(slog.DiscardHandler), Hold: 10 * time.Second})
		defer m.Close()
		requests := map[string]func() error{
			"lookup":             func() error { _, err := m.Lookup(t.Context(), id, ""); return err },
			"assign":             func() error { _, err := m.Assign(t.Context(), master.Request{}); return err },
			"assign on one node": func() error { _, err := m.Assign(t.Context(), master.Request{Node: "a:8080"}); return err },
		}
		for name, do := range requests {
			began := time.Now()
			if err := do(); !errors.Is(err, volume.ErrUnavailable) || time.Since(began) < 10*time.Second {
				t.Errorf("%s, with nobody there: %v after %v", name, err, time.Since(began))
			}
		}
		answers := make(chan error, len(requests))
		for _, do := range requests {
			go func() { answers <- do() }()
		}
		time.Sleep(5 * time.Second)
		close(c.met)
		for range requests {
			if err := <-answers; err != nil {
				t.Errorf("met after 5 s: %v", err)
			}
		}
	})
}

func TestLivingServersBeginWithThoseOfTheEntry(t *testing.T) {
	t.Parallel()
	c := three()
	c.SetNode(mastertest.Node("d", "dc1", "r1"))
	m := open(t, c, time.Second)
	id := c.Make(twoCopies, "b", "d")
	c.Change(id, func(e *volume.Entry) { e.InSync, e.Joining = e.InSync[:1], e.InSync[1:] })
	away(c, "b", "dc1", "r1")
	if got := m.LivingServers(id); !slices.Equal(got, []volume.NodeID{"d", "a", "c"}) {
		t.Errorf("%v", got)
	}
}
