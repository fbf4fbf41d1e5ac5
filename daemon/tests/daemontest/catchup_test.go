package daemontest_test

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"weedd/cluster/summary"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

// askCaughtUp runs weedd ready --caught-up against a port.
func askCaughtUp(c *daemontest.Cluster, port string) error {
	return c.Weedd("ready --caught-up " + port).Want(0)
}

func awaitCaughtUp(c *daemontest.Cluster, nodes ...*daemontest.Node) {
	c.T.Helper()
	for _, n := range nodes {
		c.Await(n.Config.Address+" has caught up", func() error { return askCaughtUp(c, n.Self.MasterHTTP) })
	}
}

// wantWholeNow fails unless the next node could be stopped at this moment.
func wantWholeNow(c *daemontest.Cluster) {
	c.T.Helper()
	view, err := c.View()
	if err != nil {
		c.T.Fatal(err)
	}
	for _, v := range view.Volumes {
		if why := summary.WhyNotWhole(v); len(why) > 0 {
			c.T.Error(why)
		}
	}
	if state := c.Leader().MetadataState(); !state.IsWhole() {
		c.T.Errorf("the metadata: %+v", state)
	}
}

// startSlowToCatchUp starts three nodes on which a copy takes seconds to get what storeMegabytes stores.
func startSlowToCatchUp(t *testing.T) *daemontest.Cluster {
	c := daemontest.Start(t, 3, fewVolumes, daemontest.WithS3, func(_ int, cfg *config.Config) { cfg.Volume.RepairRate = 1 << 20 })
	c.Expect(warnings.StateLost...)
	c.Expect(warnings.AllStopped...)
	awaitCaughtUp(c, c.Nodes...)
	return c
}

// storeMegabytes stores files with a copy on each of the three nodes.
func storeMegabytes(c *daemontest.Cluster, at *daemontest.Node) {
	c.T.Helper()
	for range 2 {
		at.AwaitSubmit("replication=002", bytes.Repeat([]byte{0xfe, 0}, 512<<10))
	}
}

func TestANodeHasCaughtUpWhenTheNextMayStop(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := startSlowToCatchUp(t)
		n, other := c.Nodes[0], c.Nodes[1]
		storeMegabytes(c, other)

		n.Stop()
		storeMegabytes(c, other)
		n.Start()
		c.AwaitReady()
		if err := askCaughtUp(c, n.Self.VolumeHTTP); err == nil {
			t.Error("it has caught up as soon as it is ready for requests")
		}
		awaitCaughtUp(c, n)
		wantWholeNow(c)

		n.Kill()
		for _, dir := range []string{n.Config.Data, n.Config.Volume.Disks[0].Path} {
			if err := os.RemoveAll(dir); err != nil {
				t.Fatal(err)
			}
		}
		n.Start()
		awaitCaughtUp(c, n)
		wantWholeNow(c)
	})
}

func TestANodeCatchesUpAndStaysReadyWithoutTheOthers(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := startSlowToCatchUp(t)
		n, other, lost := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		storeMegabytes(c, other)
		n.Stop()
		storeMegabytes(c, other)
		lost.Kill()
		other.Kill()
		n.Start()
		other.Start()
		awaitCaughtUp(c, n, other)

		other.Kill()
		c.Await("the last master has no leader", func() error {
			if status, _, err := n.Master(http.MethodGet, "/readyz"); status != http.StatusServiceUnavailable {
				return fmt.Errorf("%d, %v", status, err)
			}
			return nil
		})
		if err := askCaughtUp(c, n.Self.MasterHTTP); err != nil {
			t.Error(err)
		}
	})
}

func TestTheLastNodeRefusesWhatOnlyAnotherCouldConfirm(t *testing.T) {
	t.Parallel()
	for last := range 3 { // one of them has the primary
		daemontest.Run(t, func(t *testing.T) {
			c := daemontest.Start(t, 3, func(_ int, cfg *config.Config) { cfg.Limits.Hold = 5 * time.Second }) // a deletion is held twice
			c.AwaitReported()
			n := c.Nodes[last]
			path := "/" + c.Nodes[0].MustSubmit("replication=002", []byte("deleted"))
			if status, _, err := n.Do(http.MethodDelete, path, nil); status != http.StatusAccepted {
				t.Fatal(status, err)
			}
			c.Expect("request failed")
			c.Nodes[(last+1)%3].Kill()
			c.Nodes[(last+2)%3].Kill()
			for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodDelete} {
				status, body, err := n.Do(method, path, nil)
				isQueued := method == http.MethodDelete && strings.Contains(string(body), "outcome unknown")
				if status != http.StatusServiceUnavailable && !isQueued {
					t.Errorf("%s at node %d: %d, %v", method, last+1, status, err)
				}
			}
		})
	}
}
