// raft races with itself when an address changes.

package daemontest_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// awaitVoters waits until the voters are exactly the running masters.
func awaitVoters(c *daemontest.Cluster) {
	c.T.Helper()
	running := map[volume.NodeID]bool{}
	for _, n := range c.Nodes {
		if n.Running() && n.Config.Has(cluster.RoleMaster) {
			running[n.Self.ID] = true
		}
	}
	c.AwaitView("the running masters are the voters", func(v cluster.View) error {
		for _, m := range v.Masters {
			if !m.Voter || !m.Alive || !running[m.ID] {
				return fmt.Errorf("%+v", v.Masters)
			}
		}
		if len(v.Masters) != len(running) {
			return fmt.Errorf("%d of %d masters: %+v", len(v.Masters), len(running), v.Masters)
		}
		return nil
	})
}

// One master grows to five. Each joins through another one than the last, told only by
// its configuration. Then two that are gone for good are removed, one of them is
// replaced, and the files are available all the time.
func TestMastersComeAndGo(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.New(t)
		c.Add(1, fewVolumes)
		c.AwaitReady()
		fid := c.Nodes[0].MustSubmit("", []byte("first"))
		for i := 1; i < 5; i++ {
			through := c.Nodes[i-1].Self.Gossip
			c.Add(1, fewVolumes, func(_ int, cfg *config.Config) { cfg.Gossip.Join = []string{through} })
			c.AwaitReady()
			awaitVoters(c)
		}
		// A running master is not removed, whichever master is asked.
		if _, err := c.TryOperate(cluster.Operation{Remove: &cluster.RemoveVoter{Master: c.Nodes[4].Self.MasterHTTP}}); err == nil || !strings.Contains(err.Error(), "stop it first") {
			t.Errorf("a master that runs: %v", err)
		}
		if _, err := c.TryOperate(cluster.Operation{Remove: &cluster.RemoveVoter{Master: "nobody"}}); err == nil || !strings.Contains(err.Error(), "no master is named") {
			t.Errorf("a master that is not: %v", err)
		}
		for i, name := range []func(n *daemontest.Node) string{
			func(n *daemontest.Node) string { return n.Self.MasterHTTP }, func(n *daemontest.Node) string { return string(n.Self.ID) }} {
			gone := c.Nodes[4-i]
			gone.Kill()
			c.Await("it is gone", func() error {
				_, err := c.TryOperate(cluster.Operation{Remove: &cluster.RemoveVoter{Master: name(gone)}})
				return err
			})
			awaitVoters(c)
		}
		c.Add(1, fewVolumes, func(_ int, cfg *config.Config) { cfg.Gossip.Join = []string{c.Nodes[2].Self.Gossip} })
		c.AwaitReady()
		awaitVoters(c)
		readAll(t, c, map[string][]byte{fid: []byte("first")})
	})
}

// One host loses all its data and returns as another node, configured to found a cluster
// alone. The others know its public port, and call it in time. Another host has damaged
// raft files. Both become masters again automatically, and the copies of the first are
// recreated.
func TestAMasterWithoutItsDataAndOneWithDamagedDataAreReplacedByThemselves(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, fewVolumes, func(_ int, cfg *config.Config) { cfg.Master.RepairAfter = time.Second })
		files := map[string][]byte{}
		for i := range 5 {
			data := bytes.Repeat([]byte{byte('a' + i)}, 1000)
			fid := c.Nodes[i%3].MustSubmit("replication=001", data)
			files[fid] = data
		}
		c.AwaitWhole()
		wiped := c.Nodes[0]
		old := wiped.Self.ID
		c.Expect(warnings.RaftStateLost...)
		wiped.Kill()
		for _, dir := range []string{wiped.Config.Data, wiped.Config.Volume.Disks[0].Path} {
			if err := os.RemoveAll(dir); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range c.Nodes[1:] {
			n.Reload(func(cfg *config.Config) { cfg.Gossip.Join = []string{"http://" + wiped.Self.MasterHTTP} })
		}
		wiped.Config.Gossip.Join, wiped.Config.Gossip.Port = nil, 0
		wiped.Config.Master.Expect, wiped.Config.Master.AloneAfter = 1, 5*time.Second
		wiped.Start()
		c.AwaitReady()
		awaitVoters(c)
		awaitOff(c, old)

		damaged := c.Nodes[1]
		c.Expect("this master has no usable raft state", "its damaged raft state was set aside")
		damaged.Kill()
		db := filepath.Join(damaged.Config.Data, "raft", "raft.db")
		if err := os.WriteFile(db, bytes.Repeat([]byte("damage "), 10000), 0o600); err != nil {
			t.Fatal(err)
		}
		damaged.Start()
		c.AwaitReady()
		awaitVoters(c)
		if aside, _ := filepath.Glob(filepath.Join(damaged.Config.Data, "raft.damaged-*", "raft.db")); len(aside) != 1 {
			t.Errorf("set aside: %v", aside)
		}
		c.AwaitWhole()
		readAll(t, c, files)
	})
}

// A master of another cluster that is configured to join this one is refused by name.
// Neither cluster is harmed.
func TestAMasterOfAnotherClusterIsRefusedByName(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		a := daemontest.Start(t, 1, fewVolumes)
		b := a.Neighbor()
		b.Add(1, fewVolumes)
		b.AwaitReady()
		one := a.Nodes[0].MustSubmit("", []byte("of a"))
		two := b.Nodes[0].MustSubmit("", []byte("of b"))
		view, err := a.View()
		if err != nil {
			t.Fatal(err)
		}
		a.Expect("a master is not admitted", "orders refused")
		b.Nodes[0].Stop()
		b.Nodes[0].Config.Gossip.Join = []string{a.Nodes[0].Self.Gossip}
		b.Nodes[0].Start()
		b.AwaitReady()
		a.Await("the stranger is refused by name", func() error {
			if log := a.Nodes[0].Log(); !strings.Contains(log, "a master is not admitted") || !strings.Contains(log, string(b.Nodes[0].Self.ID)) {
				return fmt.Errorf("the log does not say so")
			}
			return nil
		})
		now, err := a.View()
		if err != nil || now.ClusterID != view.ClusterID || len(now.Masters) != 1 {
			t.Errorf("%+v, %v", now.Masters, err)
		}
		readAll(t, a, map[string][]byte{one: []byte("of a")})
		readAll(t, b, map[string][]byte{two: []byte("of b")})
		for _, c := range []*daemontest.Cluster{a, b} {
			if _, err := c.Nodes[0].Submit("", []byte("still at work")); err != nil {
				t.Error(err)
			}
		}
	})
}

// Eight nodes join one cluster at the same time.
func TestEightNodesJoinAtOnce(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.New(t)
		c.Add(1, fewVolumes)
		c.AwaitReady()
		for range 8 {
			c.Add(1, fewVolumes)
		}
		c.AwaitReady()
		awaitVoters(c)
		c.AwaitView("all volume servers are ready", func(v cluster.View) error {
			ready := 0
			for _, n := range v.Nodes {
				if n.Alive && n.Ready {
					ready++
				}
			}
			if ready != 9 {
				return fmt.Errorf("%d of %d", ready, len(v.Nodes))
			}
			return nil
		})
		fid := c.Nodes[8].MustSubmit("replication=002", []byte("three copies"))
		readAll(t, c, map[string][]byte{fid: []byte("three copies")})
	})
}
