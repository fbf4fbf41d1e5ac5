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
	"weedd/daemon"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/vfs"
)

// Two of three masters are lost for good: one host with all its data, and the raft
// directory of another. One offline command lets the third continue alone. The second
// host returns, and nothing that two hosts had is lost. Volumes that wait for the lost
// host say so, until it is given up.
func TestTwoOfThreeMastersAreLostForGood(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, fewVolumes, func(_ int, cfg *config.Config) { cfg.Master.RepairAfter = time.Hour })
		files := map[string][]byte{}
		for i := range 20 {
			data := bytes.Repeat(fmt.Appendf(nil, "file %d ", i), 30)
			// One volume in each of three collections, so that every node has one.
			fid := c.Nodes[i%3].MustSubmit(fmt.Sprint("replication=001&collection=c", i%3), data)
			files[fid] = data
		}
		c.AwaitWhole()
		left, other, gone := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		if _, err := daemon.Recover(vfs.OS{}, left.Config, daemon.RecoverOptions{}); err == nil || !strings.Contains(err.Error(), "in use by another weedd") {
			t.Errorf("recovered while it runs: %v", err)
		}
		forget := func(n *daemontest.Node) {
			if err := os.RemoveAll(filepath.Join(n.Config.Data, "raft")); err != nil {
				t.Fatal(err)
			}
		}
		recovered := func(without ...volume.NodeID) {
			for _, n := range c.Nodes {
				n.Kill()
			}
			c.Expect(warnings.RaftStateLost...)
			forget(other)
			done, err := daemon.Recover(vfs.OS{}, left.Config, daemon.RecoverOptions{Without: without})
			if err != nil || done.Volumes == 0 || done.Cluster == "" || len(done.Was) == 0 {
				t.Fatalf("%+v, %v", done, err)
			}
			left.Config.Gossip.Join, other.Config.Gossip.Join = nil, []string{left.Self.Gossip}
			left.Start()
			other.Start()
			c.AwaitReady()
		}
		recovered()
		c.AwaitProblem("that says who is waited for", func(p cluster.ViewProblem) bool {
			return p.Severity == cluster.SeverityError && strings.Contains(p.What, "been waiting since the masters were recovered") && strings.Contains(p.What, gone.Self.VolumeHTTP)
		})
		c.Expect("deleting volumes") // the leader may just have decided on one that no node has created yet
		recovered(gone.Self.ID)
		c.AwaitView("no volume waits", func(v cluster.View) error {
			for _, vol := range v.Volumes {
				if vol.Entry.Unsure {
					return fmt.Errorf("%+v; %+v", vol.Entry, v.Problems)
				}
			}
			return nil
		})
		readAll(t, c, files) // each file has a copy on one of the two
		fid := other.AwaitSubmit("replication=001", []byte("after"))
		if _, again := files[fid]; again {
			t.Errorf("file id %s was given out twice", fid)
		}
		readAll(t, c, map[string][]byte{fid: []byte("after")})
	})
}

// The raft files of the only master have a wrong byte. The node still serves its data and
// says what to do. After that it has all its knowledge again.
func TestTheOnlyMasterHasDamagedRaftFiles(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, fewVolumes)
		n := c.Nodes[0]
		data := []byte("on the only node")
		fid := n.MustSubmit("", data)
		files := map[string][]byte{fid: data}
		c.Operate(cluster.Operation{Drain: &cluster.Drain{Node: string(n.Self.ID)}})
		n.Kill()
		c.Expect("this master has no usable raft state")
		db := filepath.Join(n.Config.Data, "raft", "raft.db")
		b, err := os.ReadFile(db)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(db, bytes.ReplaceAll(b, []byte(`"drain"`), []byte(`"brain"`)), 0o600); err != nil {
			t.Fatal(err)
		}
		n.Start()
		c.Await("the file is served", func() error { _, err := n.Read(fid); return err })
		c.Await("the node says what to do", func() error {
			status, answer, err := n.Master("GET", "/readyz")
			if err == nil && (status != 503 || !strings.Contains(string(answer), "weedd recover")) {
				err = fmt.Errorf("%d %s", status, answer)
			}
			return err
		})
		n.Kill()
		if done, err := daemon.Recover(vfs.OS{}, n.Config, daemon.RecoverOptions{}); err != nil || done.Volumes == 0 {
			t.Fatalf("%+v, %v", done, err)
		}
		n.Start()
		c.AwaitReady()
		readAll(t, c, files)
		n.AwaitSubmit("", data)
	})
}
