package daemontest_test

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

func rewriteSettings(_ int, c *config.Config) {
	c.Master.WritableVolumes, c.Master.RepairAfter, c.Master.Balance = 1, time.Second, config.Hours{Off: true}
}

// rewriteCluster has one volume of 28 files in 4+2 shards on three nodes.
func rewriteCluster(t *testing.T) (*daemontest.Cluster, map[string][]byte) {
	t.Helper()
	c, files := daemontest.Start(t, 3, rewriteSettings), map[string][]byte{}
	for range 28 {
		data := make([]byte, 128<<10)
		rand.Read(data)
		fid, err := c.Nodes[0].Submit("replication=001", data)
		if err != nil || !strings.HasPrefix(fid, "1,") {
			t.Fatalf("%s: %v", fid, err)
		}
		files[fid] = data
	}
	c.OrderShards(1)
	c.Await("the volume is only in shards", func() error {
		if logs := daemontest.Glob("1.wlog", c.Nodes...); len(logs) != 3 {
			return fmt.Errorf("only %v", logs)
		}
		return nil
	})
	return c, files
}

// rewriteAwait waits until the volume has two ordinary copies, and the nodes have nothing else of it.
func rewriteAwait(c *daemontest.Cluster, nodes []*daemontest.Node) {
	c.T.Helper()
	c.Await("the volume is rewritten", func() error {
		left := slices.Concat(daemontest.Glob("1.ec*", nodes...), daemontest.Glob("1.wlog", nodes...), daemontest.Glob("aside/*", nodes...))
		if copies := daemontest.Glob("1.dat", nodes...); len(left) > 0 || len(copies) != 2 {
			return fmt.Errorf("there are %v and %v", copies, left)
		}
		v, err := c.View()
		if err != nil {
			return err
		}
		return daemontest.Whole(v.Volumes[0])
	})
}

// rewriteLost waits until the status names so many lost files, and returns them.
func rewriteLost(c *daemontest.Cluster, n int) (ids []string) {
	c.T.Helper()
	c.Await("the status names the lost files", func() error {
		v, err := c.View()
		ids = nil
		for _, p := range v.Problems {
			if p.Type == "files-lost" {
				ids = strings.Fields(strings.TrimPrefix(p.Command, "weedd rm"))
			}
		}
		if err == nil && len(ids) != n {
			err = fmt.Errorf("%+v", v.Problems)
		}
		return err
	})
	return ids
}

func TestABadByteAndALostHostCostTwoFiles(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c, files := rewriteCluster(t)
		c.Expect(warnings.RecordDamaged...)
		c.Expect("a file cannot be read from the damaged shards")
		path := daemontest.Glob("1.ec00", c.Nodes...)[0]
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		b := make([]byte, 1)
		if _, err := f.ReadAt(b, 50_000); err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt([]byte{^b[0]}, 50_000); err != nil {
			t.Fatal(err)
		}
		gone := slices.IndexFunc(c.Nodes, func(n *daemontest.Node) bool { return len(daemontest.Glob("1.ec01", n)) > 0 })
		c.Nodes[gone].Kill()
		c.Add(3, rewriteSettings)
		nodes := slices.Delete(slices.Clone(c.Nodes), gone, gone+1)
		for _, op := range []cluster.Operation{{Drain: &cluster.Drain{Node: string(c.Nodes[gone].Self.ID)}}, {Repair: &cluster.Repair{}}} {
			c.Await("the host is declared lost", func() error {
				v, err := c.View()
				if err == nil && !slices.ContainsFunc(v.Problems, func(p cluster.ViewProblem) bool { return strings.Contains(p.What, "may have good shards") }) {
					err = fmt.Errorf("%+v", v.Problems)
				}
				if err == nil {
					_, err = c.TryOperate(op)
				}
				return err
			})
		}
		rewriteAwait(c, nodes)

		lost := rewriteLost(c, 2)
		for fid, data := range files {
			for _, n := range nodes {
				status, got, err := n.Do(http.MethodGet, "/"+fid, nil)
				if slices.Contains(lost, fid) && status != http.StatusGone || !slices.Contains(lost, fid) && !bytes.Equal(got, data) {
					t.Errorf("%s: status %d, %d bytes, %v; lost are %v", fid, status, len(got), err, lost)
				}
			}
		}
		stranger := nodes[slices.IndexFunc(nodes, func(n *daemontest.Node) bool { return len(daemontest.Glob("1.dat", n)) == 0 })]
		stranger.Delete(lost[0])
		if left := rewriteLost(c, 1); left[0] != lost[1] {
			t.Errorf("%v are named after %s was deleted", left, lost[0])
		}
		if status, body, err := stranger.Do(http.MethodPut, "/"+lost[1], files[lost[1]]); status != http.StatusCreated {
			t.Fatalf("upload %s again: %d %s %v", lost[1], status, body, err)
		}
		rewriteLost(c, 0)
	})
}

func TestVacuumCompactsAVolumeInShards(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c, files := rewriteCluster(t)
		deleted := slices.Sorted(maps.Keys(files))[:7]
		for _, fid := range deleted {
			c.Nodes[0].Delete(fid)
		}
		for _, threshold := range []string{"0.3", "0.2"} {
			if len(daemontest.Glob("1.ec0?", c.Nodes...)) != 6 {
				t.Fatal("a threshold above its garbage has compacted the volume")
			}
			if status, body, err := c.Leader().Master(http.MethodPost, "/vol/vacuum?garbageThreshold="+threshold); status != http.StatusOK {
				t.Fatalf("vacuum: %d %s %v", status, body, err)
			}
		}
		rewriteAwait(c, c.Nodes)
		for fid, data := range files {
			for _, n := range c.Nodes {
				status, got, err := n.Do(http.MethodGet, "/"+fid, nil)
				if gone := slices.Contains(deleted, fid); gone && status != http.StatusNotFound || !gone && !bytes.Equal(got, data) {
					t.Errorf("%s: status %d, %d bytes, %v", fid, status, len(got), err)
				}
			}
		}
	})
}
