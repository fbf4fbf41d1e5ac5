package daemontest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
)

// awaitOff waits until no volume has a copy on node and every volume is complete on
// others.
func awaitOff(c *daemontest.Cluster, node volume.NodeID) {
	c.T.Helper()
	c.AwaitView("every volume is whole elsewhere", func(v cluster.View) error {
		for _, vol := range v.Volumes {
			if _, _, ok := vol.Entry.Holder(node); ok {
				return fmt.Errorf("volume %d is on node %s: %+v", vol.Entry.Volume, node, vol.Entry)
			}
			if e := vol.Entry; len(e.InSync) < e.Spec.Placement.Copies() || len(e.Joining) > 0 {
				return fmt.Errorf("volume %d: %+v", e.Volume, e)
			}
		}
		return nil
	})
}

// awaitEmpty waits until the node has deleted all its copies.
func awaitEmpty(c *daemontest.Cluster, n *daemontest.Node) {
	c.T.Helper()
	c.Await("no copy is left", func() error {
		var s struct{ Volumes []struct{ ID volume.ID } }
		status, body, err := n.Do(http.MethodGet, "/status", nil)
		if err == nil {
			err = json.Unmarshal(body, &s)
		}
		switch {
		case err != nil:
			return err
		case status != http.StatusOK || len(s.Volumes) > 0:
			return fmt.Errorf("%d: %d volumes, the first %+v", status, len(s.Volumes), s.Volumes[:min(1, len(s.Volumes))])
		}
		return nil
	})
}

// A lost host is replaced after repair_after, and its copies are dropped when it returns.
// Then a host is drained under load while the leader changes; no request fails and no
// file is lost. Afterwards all masters report what happened, even the one that restarted.
func TestAHostIsReplacedAndAnotherIsDrained(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.New(t)
		for i := range 4 {
			c.Add(3, func(_ int, cfg *config.Config) {
				cfg.Master.RepairAfter = time.Second
				cfg.Master.WritableVolumes = 4  // so that each node has a copy of something
				cfg.Master.GarbageThreshold = 0 // a replaced copy that has missed a compaction is set aside, not dropped
				if i == 3 {
					cfg.Roles = cluster.RoleVolume // three masters
				}
			})
		}
		c.AwaitReady()
		files := map[string][]byte{}
		store := func(i int) {
			data := bytes.Repeat(fmt.Appendf(nil, "file %d ", i), 50)
			fid := c.Nodes[i%3].MustSubmit("replication=001", data)
			files[fid] = data
		}
		for i := range 30 {
			store(i)
		}
		lost := c.Nodes[3]
		c.Await("the node has a copy", func() error {
			v, err := c.View()
			if err == nil && !slices.ContainsFunc(v.Volumes, func(vol cluster.ViewVolume) bool {
				_, inSync, _ := vol.Entry.Holder(lost.Self.ID)
				return inSync && vol.Entry.State == volume.StateOpen
			}) {
				err = fmt.Errorf("%+v", v.Volumes)
			}
			return err
		})
		gone := lost.Self.VolumeHTTP
		lost.Kill()
		awaitOff(c, lost.Self.ID)
		awaitStory(c, c.Nodes[:3], gone+" is down", "because "+gone+" has been down for")
		for i := range 5 {
			store(100 + i)
		}
		lost.Start()
		c.AwaitReady()
		awaitEmpty(c, lost)

		leader := c.Leader()
		var drained *daemontest.Node // a master that does not lead, with a copy of some volume
		view, err := c.View()
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range c.Nodes[:3] {
			for _, vol := range view.Volumes {
				if _, _, ok := vol.Entry.Holder(n.Self.ID); ok && n != leader {
					drained = n
				}
			}
		}
		out := c.Operate(cluster.Operation{Drain: &cluster.Drain{Node: drained.Self.VolumeHTTP}})
		if out.Drain == nil || out.Drain.Node != drained.Self.ID || out.Drain.Work.Copies == 0 {
			t.Fatalf("%+v", out.Drain)
		}
		load := c.Load("replication=001", lost, leader) // one of these has no master, the other restarts
		load.Await(5)
		leader.Stop()
		awaitOff(c, drained.Self.ID)
		load.Await(10)
		leader.Start()
		c.AwaitReady()
		for fid, data := range load.Stop() {
			files[fid] = data
		}
		awaitEmpty(c, drained)
		c.Await("the drain is done", func() error {
			v, err := c.View()
			if err == nil && (len(v.Drains) != 1 || !v.Drains[0].Done) {
				err = fmt.Errorf("%+v", v.Drains)
			}
			return err
		})
		c.AwaitWhole()
		awaitStory(c, c.Nodes[:3], gone+" is down", "because "+gone+" has been down for", gone+" is back",
			drained.Self.VolumeHTTP+" is being drained: its volumes move elsewhere by 127.")
		drained.Kill() // nothing depends on it any more
		readAll(t, c, files)
	})
}
