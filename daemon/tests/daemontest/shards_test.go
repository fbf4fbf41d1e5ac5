package daemontest_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// shardsCluster is three hosts with two disks each, and one volume that is only in shards.
type shardsCluster struct {
	*daemontest.Cluster
	id    volume.ID
	files map[string][]byte
}

func shardsStart(t *testing.T) *shardsCluster {
	c := &shardsCluster{files: map[string][]byte{}, Cluster: daemontest.Start(t, 3, func(_ int, c *config.Config) {
		c.Master.WritableVolumes, c.Master.Balance = 1, config.Hours{Off: true}
		c.Volume.Disks = append(c.Volume.Disks, config.Disk{Path: c.Volume.Disks[0].Path + "2", Max: 40})
	})}
	for i := range 14 {
		data := bytes.Repeat(fmt.Appendf(nil, "%8d", i), 32<<10)
		fid, err := c.Nodes[0].Submit("replication=001&collection=cold", data)
		id, parsed := volume.ParseFileID(fid)
		if err = errors.Join(err, parsed); err != nil {
			t.Fatal(err)
		}
		c.files[fid], c.id = data, id.Volume
	}
	c.OrderShards(c.id)
	c.Await("the volume is only in shards", func() error {
		if logs := daemontest.Glob("*.wlog", c.Nodes...); len(logs) != 3 {
			return fmt.Errorf("released: %v", logs)
		}
		return nil
	})
	c.awaitWell()
	return c
}

// awaitWell waits until the volume has all copies and shards, and there are no problems but
// those of the given types.
func (c *shardsCluster) awaitWell(but ...string) {
	c.T.Helper()
	c.AwaitView("all is well", func(v cluster.View) (err error) {
		for _, vol := range v.Volumes {
			if n, ok := vol.Shards(); ok && n.Have < n.Of || vol.Entry.Before != nil {
				return fmt.Errorf("%+v of %+v", n, vol.Entry)
			}
			err = errors.Join(err, daemontest.Whole(vol))
		}
		for _, p := range v.Problems {
			if p.Severity != cluster.SeverityInfo && !slices.Contains(but, p.Type) {
				err = errors.Join(err, errors.New(p.What))
			}
		}
		return err
	})
}

// check deletes a file, and reads the others at every node that runs.
func (c *shardsCluster) check() {
	c.T.Helper()
	for fid := range c.files {
		c.Running()[0].Delete(fid)
		delete(c.files, fid)
		break
	}
	c.WantFiles(c.files)
}

// powerCut ends all nodes at once, calls meanwhile, and starts them.
func (c *shardsCluster) powerCut(meanwhile func()) {
	for _, n := range c.Nodes {
		n.Kill()
	}
	meanwhile()
	for _, n := range c.Nodes {
		n.Start()
	}
	c.AwaitReady()
	c.AwaitReported()
}

func (c *shardsCluster) removeAShardEverywhere() {
	for _, n := range c.Nodes {
		if err := os.Remove(daemontest.Glob("*.ec0?", n)[0]); err != nil {
			c.T.Fatal(err)
		}
	}
}

func TestShardsThatAreRemovedUnderRunningNodesSurviveAPowerCut(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := shardsStart(t)
		c.Expect("files of a copy were removed or replaced while in use", "removed files of a copy were written back")
		c.removeAShardEverywhere()
		c.Await("the shards are back", func() error {
			if shards := daemontest.Glob("*.ec0?", c.Nodes...); len(shards) != 6 {
				return fmt.Errorf("on the disks: %v", shards)
			}
			return nil
		})
		c.awaitWell()
		c.powerCut(func() {})
		c.awaitWell()
		c.check()
	})
}

func TestTooFewShardsAreAnErrorUntilTheyAreBack(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := shardsStart(t)
		saved := map[string][]byte{}
		for _, path := range daemontest.Glob("*.ec0?", c.Nodes...) {
			b, err := os.ReadFile(path)
			saved[path] = b
			if err != nil {
				t.Fatal(err)
			}
		}
		c.Expect("shards are lost")
		c.powerCut(c.removeAShardEverywhere)
		c.AwaitProblem("that is an error", func(p cluster.ViewProblem) bool {
			return p.Severity == cluster.SeverityError && strings.Contains(p.What, "only 3 of 6 shards")
		})
		c.powerCut(func() {
			for path, b := range saved {
				if err := os.WriteFile(path, b, 0o600); err != nil {
					t.Fatal(err)
				}
			}
		})
		c.awaitWell()
		c.check()
	})
}

func TestTheShardsOfAFailedCopySaveAVolumeThatLosesAnother(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := shardsStart(t)
		c.Expect(slices.Concat(warnings.Damaged, warnings.DiskTrouble)...)
		c.Add(3, func(_ int, c *config.Config) { c.Roles, c.Volume.RepairRate = cluster.RoleVolume, 256<<10 }) // its copy takes long
		c.AwaitReported()
		failing, wiped := c.Nodes[1], c.Nodes[2]
		failing.Stop()
		if err := os.WriteFile(strings.TrimSuffix(daemontest.Glob("*.wlog", failing)[0], "wlog")+"wfail", nil, 0o600); err != nil {
			t.Fatal(err)
		}
		failing.Start()
		c.AwaitView("the failed copy has left the entry", func(v cluster.View) error {
			if h, _, ok := v.Volumes[0].Entry.Holder(failing.Self.ID); ok {
				return fmt.Errorf("it names %v", h)
			}
			return nil
		})
		wiped.Kill()
		for _, path := range daemontest.Glob("cold_*", wiped) {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		wiped.Start()
		c.AwaitReported()
		c.awaitWell()
		c.check()
	})
}

func TestShardsOfADeadDiskGoToTheOtherDiskOfItsHost(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := shardsStart(t)
		n := c.Nodes[1]
		dir := filepath.Dir(daemontest.Glob("*.wlog", n)[0])
		c.Expect(warnings.DiskGone...)
		if err := os.Rename(dir, dir+".dead"); err != nil {
			t.Fatal(err)
		}
		c.Await("the shards are rebuilt", func() error {
			if shards := daemontest.Glob("*.ec0?", n); len(shards) != 2 {
				return fmt.Errorf("on the disks: %v", shards)
			}
			return nil
		})
		c.awaitWell("disk-failed")
		c.Operate(cluster.Operation{Drain: &cluster.Drain{Node: string(n.Self.ID), Dir: dir}})
		c.Await("the drain is done", func() error {
			if v, err := c.View(); len(v.Drains) != 1 || !v.Drains[0].Done || len(v.LeftOvers) > 0 {
				return fmt.Errorf("%+v, %+v, %v", v.Drains, v.LeftOvers, err)
			}
			return nil
		})
		c.Nodes[2].Stop()
		c.check()
	})
}

func TestMoreCopiesForAVolumeInShardsLeaveNothingAside(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := shardsStart(t)
		c.Operate(cluster.Operation{Replication: &cluster.Replication{Collection: "cold", Placement: new(volume.Placement(2))}})
		c.awaitWell("aside-kept")
		if left := daemontest.Glob("aside/*", c.Nodes...); len(left) > 0 {
			t.Errorf("set aside: %v", left)
		}
		c.check()
	})
}

// The configuration is that of the guide.
func TestFiveHostsGoOnWithoutAnyTwo(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := &shardsCluster{files: map[string][]byte{}, Cluster: daemontest.Start(t, 5, func(_ int, c *config.Config) {
			c.Master.DefaultReplication, c.Master.CodeShards, c.Master.WritableVolumes = cluster.ThreeDisks, config.Shards{Data: 3, Parity: 2}, 1
		})}
		store := func(n *daemontest.Node, count int) {
			for range count {
				data := bytes.Repeat(fmt.Appendf(nil, "%8d", len(c.files)), 32<<10)
				fid, err := n.Submit("", data)
				id, parsed := volume.ParseFileID(fid)
				if err = errors.Join(err, parsed); err != nil {
					t.Fatal(err)
				}
				c.files[fid], c.id = data, id.Volume
			}
		}
		store(c.Nodes[0], 24)
		c.OrderShards(c.id)
		c.Await("each host has only a shard", func() error {
			if logs := daemontest.Glob("*.wlog", c.Nodes...); len(logs) != 5 {
				return fmt.Errorf("released: %v", logs)
			}
			return nil
		})
		store(c.Nodes[0], 6)
		c.Leader().Kill()
		c.Running()[0].Kill()
		store(c.Running()[0], 6)
		c.WantFiles(c.files)
	})
}
