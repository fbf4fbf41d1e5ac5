package daemontest_test

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

func TestUploadsGoOnWhileAnyNodeIsKilledAndItComesBackWhole(t *testing.T) {
	for _, victim := range []string{"leader", "follower"} {
		t.Run(victim, func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				c := daemontest.Start(t, 3)
				lost := c.Leader()
				if victim == "follower" {
					for _, n := range c.Nodes {
						if n != lost {
							lost = n
							break
						}
					}
				}
				load := c.Load("replication=001", lost)
				load.Await(10)
				lost.Kill()
				load.Await(20)
				fids := load.Stop()
				readAll(t, c, fids)
				lost.Start()
				c.AwaitReady()
				c.AwaitWhole()
				readAll(t, c, fids)
			})
		})
	}
}

func TestALeaderThatIsAboutToStopTakesNoCopyOutOfSync(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3)
		leader := c.Leader()
		fid := leader.AwaitSubmit("replication=002", []byte("kept"))
		c.AwaitWhole()
		for _, n := range c.Nodes {
			n.StopDeciding()
		}
		c.Expect("request failed")
		c.Nodes[(slices.Index(c.Nodes, leader)+1)%3].Kill()
		if status, _, _ := leader.Do(http.MethodPut, "/"+fid, []byte("late")); status == http.StatusCreated {
			t.Error("a write was acknowledged without one of the copies")
		}
		v, err := c.View()
		if err != nil || len(v.Volumes) == 0 {
			t.Fatalf("%d volumes, %v", len(v.Volumes), err)
		}
		for _, vol := range v.Volumes {
			if len(vol.Entry.InSync) != vol.Entry.Spec.Placement.Copies() {
				t.Errorf("a copy is out of sync: %+v", vol.Entry)
			}
		}
		c.KillAll()
	})
}

func TestAPlannedStopIsNoticedByNobody(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3)
		for range 2 { // whichever leads
			n := c.Leader()
			load := c.Load("replication=001", n)
			load.Await(10)
			n.Stop()
			load.Await(10)
			fids := load.Stop()
			n.Start()
			c.AwaitReady()
			c.AwaitWhole()
			readAll(t, c, fids)
		}
		stored := c.Nodes[0].MustSubmit("replication=002", []byte("on every node"))
		c.Expect(warnings.MajorityStopped...)
		c.Expect("request failed", "could not create a volume")
		var waiting sync.WaitGroup
		for i, n := range c.Nodes { // the last ones have nobody to hand over to
			if i == len(c.Nodes)-1 {
				waiting.Go(func() { _, _ = n.Submit("replication=001", []byte("there is no second node")) })
				waiting.Go(func() { _, _, _ = n.Do("PUT", "/"+stored, []byte("nobody leads who could say that one copy will do")) })
			}
			began := time.Now()
			n.Stop()
			if took := time.Since(began); took > n.Config.Limits.Hold*3/4 {
				t.Errorf("node %d of %d was stopped after %v", i+1, len(c.Nodes), took)
			}
		}
		waiting.Wait()
	})
}

func TestAllNodesRestartWithoutSeeds(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3)
		load := c.Load("replication=001")
		load.Await(10)
		fids := load.Stop()
		readAll(t, c, fids)
		var deleted string
		for deleted = range fids { // any one
			break
		}
		delete(fids, deleted)
		wantStatus(t, c.Nodes[0], http.MethodDelete, deleted, http.StatusAccepted, "")
		gone := func() {
			t.Helper()
			for _, n := range c.Nodes {
				wantStatus(t, n, http.MethodGet, deleted, http.StatusNotFound, "")
			}
		}
		gone()
		c.AwaitWhole()
		for _, n := range c.Nodes {
			n.Kill()
			n.Config.Gossip.Join = nil
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		c.AwaitReady()
		c.AwaitWhole()
		readAll(t, c, fids)
		gone()
	})
}

func TestTheMajorityGoesOnWithoutALeaderThatIsCutOff(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3)
		lost := c.Leader()
		load := c.Load("replication=001", lost)
		load.Await(10)
		lost.Isolate()
		load.Await(20)
		c.Await("the cut off node says that nobody leads", func() error {
			if status, _, err := lost.Master(http.MethodGet, "/cluster/healthz"); err != nil || status != http.StatusServiceUnavailable {
				return fmt.Errorf("status %d %v", status, err)
			}
			return nil
		})
		lost.Reload(func(cfg *config.Config) { cfg.Limits.Hold = time.Second })
		if status, body, err := lost.Master(http.MethodGet, "/dir/assign?replication=001"); err != nil || status != http.StatusServiceUnavailable {
			t.Errorf("assign at the node that is cut off: %d %s %v", status, body, err)
		}
		fids := load.Stop()
		lost.Reconnect()
		c.AwaitReady()
		c.AwaitWhole()
		readAll(t, c, fids)
	})
}
