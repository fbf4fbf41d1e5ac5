package daemontest_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/client"
	"weedd/daemon/config"
	"weedd/daemon/masterrole"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/vfs"
)

// takeoverFiles are the acknowledged files of a cluster, by id; nil for one that was deleted.
type takeoverFiles map[string][]byte

func (f takeoverFiles) put(c *daemontest.Cluster, query string, size int) (fid string) {
	c.T.Helper()
	data := make([]byte, size)
	rand.Read(data)
	fid = c.Nodes[0].AwaitSubmit(query, data)
	if _, again := f[fid]; again {
		c.T.Fatalf("file id %s was given out twice", fid)
	}
	f[fid] = data
	return fid
}

// change overwrites a file, or deletes it for nil.
func (f takeoverFiles) change(c *daemontest.Cluster, at *daemontest.Node, fid string, data []byte) {
	c.T.Helper()
	if data == nil {
		at.Delete(fid)
	} else {
		at.Overwrite(fid, data)
	}
	f[fid] = data
}

// takeoverWipe removes directories, and declares what a cluster logs on its way to a takeover.
func takeoverWipe(c *daemontest.Cluster, paths ...string) {
	c.T.Helper()
	c.Expect("volumes taken over at an operator's request", "orders refused", "this node has left its cluster")
	c.Expect(warnings.RaftStateLost...)
	removeAll(c.T, paths...)
}

// takeoverDo repeats the operation until it is done, as weedd takeover does.
func takeoverDo(c *daemontest.Cluster, servers int, without ...string) (done cluster.TakenOver) {
	c.T.Helper()
	c.Await("the takeover", func() error {
		op := cluster.Operation{TakeOver: &cluster.TakeOver{Without: without, DryRun: true}}
		out, err := c.TryOperate(op)
		op.TakeOver.DryRun = false
		if err == nil && len(out.TakeOver.Servers) == servers {
			out, err = c.TryOperate(op)
		}
		if err != nil || !out.TakeOver.Done {
			return fmt.Errorf("%+v, %v", out.TakeOver, err)
		}
		done = *out.TakeOver
		return nil
	})
	return done
}

// takeoverProblem waits for the error that has this command, at the leader or without one.
func takeoverProblem(c *daemontest.Cluster, at *daemontest.Node, led bool, command string) (v cluster.View) {
	c.T.Helper()
	tool, err := client.New(client.Options{Masters: []string{at.Self.MasterHTTP}, Dial: c.Dial})
	if err != nil {
		c.T.Fatal(err)
	}
	defer tool.Close()
	c.Await("the status says "+command, func() (err error) {
		if led {
			v, err = tool.Status(c.T.Context())
		} else {
			v, err = tool.Known(c.T.Context(), tool.Masters()[0])
		}
		if !slices.ContainsFunc(v.Problems, func(p cluster.ViewProblem) bool { return p.Command == command && p.Severity == cluster.SeverityError }) {
			return fmt.Errorf("%+v, %v", v.Problems, err)
		}
		return nil
	})
	return v
}

// takeoverHealthy waits until the status has no problem, except that files have a single copy.
func takeoverHealthy(c *daemontest.Cluster) (v cluster.View) {
	c.T.Helper()
	c.Await("the cluster is healthy", func() error {
		v = c.AwaitWhole()
		if slices.ContainsFunc(v.Problems, func(p cluster.ViewProblem) bool {
			return p.Severity != cluster.SeverityInfo && p.Type != "single-copies"
		}) {
			return fmt.Errorf("%+v", v.Problems)
		}
		return nil
	})
	return v
}

// All hosts are installed anew, twice; the second time one has lost its disk, too.
func TestTheDisksAloneAreEnough(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, func(_ int, cfg *config.Config) {
			cfg.Master.VolumeSizeLimit, cfg.Master.WritableVolumes, cfg.Master.Balance = 64*config.MiB, 1, config.Hours{Off: true}
			cfg.Limits.Hold = 3 * time.Second
		})
		files, n := takeoverFiles{}, c.Nodes[0]
		cold := files.put(c, "collection=cold&replication=001", 7<<19) // nearly fills one row of 4+2 shards
		id, _ := volume.ParseID(cold[:strings.IndexByte(cold, ',')])
		var small []string
		for len(small) < 3 {
			if fid := files.put(c, "collection=cold&replication=001", 100); strings.HasPrefix(fid, id.String()+",") {
				small = append(small, fid)
			}
		}
		files.put(c, "collection=brief&replication=002&ttl=3d", 100)
		raised, _, _ := strings.Cut(files.put(c, "collection=raised&replication=000", 100), ",")
		two := volume.Placement(1)
		c.Operate(cluster.Operation{Replication: &cluster.Replication{Collection: "raised", Placement: &two}})
		c.Await("the volume is only in shards, and the files tell the new replication", func() error {
			for _, n := range c.Nodes {
				dir := n.Config.Volume.Disks[0].Path
				if _, err := os.Stat(filepath.Join(dir, "cold_"+id.String()+".wlog")); err != nil {
					_, refused := c.TryOperate(cluster.Operation{Code: &cluster.Code{Volumes: []volume.ID{id}}})
					return errors.Join(err, refused)
				}
				infos, _ := filepath.Glob(filepath.Join(dir, "raised_"+raised+".vif"))
				for _, info := range infos {
					if text, _ := os.ReadFile(info); !bytes.Contains(text, []byte(`"001"`)) {
						return fmt.Errorf("%s: %s", info, text)
					}
				}
			}
			return nil
		})
		files.change(c, n, small[0], nil)
		files.change(c, n, small[1], []byte("written after the shards"))
		reinstall := func(lost ...string) (was cluster.View) {
			since := time.Now()
			c.Await("the leader has stopped creating volumes", func() error { // it goes by reports, which come every second
				now := takeoverHealthy(c)
				if len(now.Volumes) != len(was.Volumes) {
					since = time.Now()
				}
				was = now
				if time.Since(since) < 2*time.Second {
					return fmt.Errorf("there are %d now", len(now.Volumes))
				}
				return nil
			})
			for _, n := range c.Nodes {
				n.Kill()
				takeoverWipe(c, n.Config.Data)
			}
			takeoverWipe(c, lost...)
			for _, n := range c.Nodes {
				n.Start()
			}
			c.AwaitReady()
			c.AwaitReported()
			takeoverProblem(c, n, true, "weedd takeover")
			return was
		}
		same := func(was cluster.View) {
			now := takeoverHealthy(c)
			for i, old := range was.Volumes {
				if e, o := now.Volumes[i].Entry, old.Entry; e.Volume != o.Volume || e.Spec != o.Spec || e.Made() != o.Made() || e.Copies() != o.Copies() || e.Adopted() {
					t.Errorf("%+v was %+v", e, o)
				}
			}
			c.WantFiles(files)
		}

		was := reinstall()
		if fid, err := n.Submit("", []byte("too early")); err == nil || !strings.Contains(err.Error(), "weedd takeover") {
			t.Errorf("an upload before the takeover: %s, %v", fid, err)
		}
		if status, body, _ := n.Do(http.MethodDelete, "/"+small[2], nil); status != http.StatusServiceUnavailable {
			t.Errorf("a deletion before the takeover: %d %s", status, body)
		}
		if done := takeoverDo(c, 3); done.Volumes != len(was.Volumes) || done.InShards != 1 || done.Short != 0 {
			t.Errorf("%+v", done)
		}
		same(was)
		files.change(c, n, small[2], nil)
		files.put(c, "collection=raised&replication=001", 100)
		files.put(c, "collection=new&replication=001", 100)

		lost := c.Nodes[2]
		was = reinstall(lost.Config.Volume.Disks[0].Path)
		if out := c.Operate(cluster.Operation{TakeOver: &cluster.TakeOver{}}).TakeOver; out.Done || !strings.Contains(fmt.Sprint(out.Waits), "4 of 6 shards") {
			t.Fatalf("a disk is missing: %+v", out)
		}
		takeoverDo(c, 2, lost.Self.VolumeHTTP)
		c.Await("the lost shards are rebuilt", func() error {
			_, err := os.Stat(filepath.Join(lost.Config.Volume.Disks[0].Path, "cold_"+id.String()+".wlog"))
			return err
		})
		same(was)
	})
}

// The master loses its state, and the volume servers keep theirs. One of them comes late.
func TestVolumeServersChangeOverToANewMaster(t *testing.T) {
	t.Parallel()
	for name, founded := range map[string]bool{"they keep it from founding a cluster": false, "it has founded one before they came": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				c := daemontest.Start(t, 1, func(_ int, cfg *config.Config) {
					cfg.Roles, cfg.Volume.Disks, cfg.Master.WritableVolumes = cluster.RoleMaster, nil, 1
				})
				master := c.Nodes[0]
				for range 3 {
					c.Add(1, func(_ int, cfg *config.Config) { cfg.Roles = cluster.RoleVolume })
				}
				c.AwaitReported()
				files, late := takeoverFiles{}, c.Nodes[3]
				var fid string
				for i, n := range c.Nodes[1:] {
					fid = files.put(c, fmt.Sprintf("collection=c%d&dataNode=%s", i, n.Self.VolumeHTTP), 100)
				}
				was := takeoverHealthy(c)
				late.Kill()
				master.Kill()
				takeoverWipe(c, master.Config.Data)
				master.Config.Master.AloneAfter = time.Hour
				if founded {
					master.Config.Master.AloneAfter = 0
					c.Nodes[1].Kill()
					c.Nodes[2].Kill()
				}
				master.Start()
				if founded {
					c.AwaitReady()
					c.Nodes[1].Start()
					c.Nodes[2].Start()
				}
				takeoverProblem(c, master, founded, "weedd takeover")
				if done := takeoverDo(c, 2, late.Self.VolumeHTTP); done.Volumes != 2 || !slices.Equal(done.Clusters, []string{was.ClusterID}) {
					t.Errorf("%+v", done)
				}
				c.AwaitReady()
				files.put(c, "replication=001", 100)
				late.Start()
				takeoverProblem(c, master, true, "weedd takeover")
				takeoverDo(c, 1)
				takeoverHealthy(c)
				files.change(c, c.Nodes[1], fid, nil)
				files.put(c, "collection=c2&dataNode="+late.Self.VolumeHTTP, 100)
				c.WantFiles(files)
			})
		})
	}
}

// Three masters have lost only their raft directories, and operations need a token or an address
// in access.admin.
func TestMastersWithoutRaftStateFoundAnewBehindGuards(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c, files := daemontest.Start(t, 3), takeoverFiles{}
		files.put(c, "replication=002", 100)
		key := filepath.Join(daemontest.TempDir(t), "key")
		if err := os.WriteFile(key, []byte("write-key"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.Nodes {
			n.Kill()
			takeoverWipe(c, filepath.Join(n.Config.Data, "raft"))
			n.Config.Access.WriteKey, n.Config.Access.Loopback = key, false
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		takeoverProblem(c, c.Nodes[1], false, "weedd takeover")
		tool, err := client.New(client.Options{Masters: []string{c.Nodes[1].Self.MasterHTTP}, Dial: c.Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer tool.Close()
		if _, err := tool.Operate(t.Context(), cluster.Operation{TakeOver: &cluster.TakeOver{}}); !errors.Is(err, volume.ErrUnauthorized) {
			t.Fatalf("without permission: %v", err)
		}
		for _, n := range c.Nodes {
			n.Kill()
			n.Config.Access.Admin = []string{"127.0.0.0/8"}
			n.Start()
		}
		takeoverDo(c, 3)
		takeoverHealthy(c)
		c.WantFiles(files)
	})
}

func TestTheLastMasterNamesTheLostNodes(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3)
		last, lost := c.Nodes[0], []string{c.Nodes[1].Self.VolumeHTTP, c.Nodes[2].Self.VolumeHTTP}
		slices.Sort(lost)
		c.Await("the master has met all nodes", func() error {
			if seen := masterrole.SeenNodes(vfs.OS{}, last.Config.Data); len(seen) < 3 || slices.ContainsFunc(seen, func(n cluster.Node) bool { return n.RaftID == "" }) {
				return fmt.Errorf("%+v", seen)
			}
			return nil
		})
		c.Nodes[1].Kill()
		c.Nodes[2].Kill()
		for _, when := range []string{"while it runs", "after its restart"} {
			v := takeoverProblem(c, last, false, "weedd recover --without "+strings.Join(lost, ","))
			for _, n := range c.Nodes {
				if v.Names().Of(n.Self.ID) != n.Self.VolumeHTTP {
					t.Errorf("%s: node %s is not among %+v", when, n.Self.ID, v.Nodes)
				}
			}
			last.Kill()
			last.Start()
		}
	})
}
