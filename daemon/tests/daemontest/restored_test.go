package daemontest_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// restoredCase is a cluster with one volume, and what its files must be; nil for a deleted one.
type restoredCase struct {
	*daemontest.Cluster
	id    volume.ID
	files map[string][]byte
	first string // a file from before all snapshots
}

func restoredStart(t *testing.T) *restoredCase {
	t.Helper()
	c := &restoredCase{files: map[string][]byte{}, Cluster: daemontest.Start(t, 3, func(_ int, cfg *config.Config) {
		cfg.Master.DefaultReplication, cfg.Master.WritableVolumes = 1, 1
		cfg.Master.GarbageThreshold = 0 // a compaction by chance would leave a snapshot a generation behind
	})}
	c.first = c.Nodes[0].AwaitSubmit("", []byte("first"))
	id, err := volume.ParseFileID(c.first)
	if err != nil {
		t.Fatal(err)
	}
	c.id, c.files[c.first] = id.Volume, []byte("first")
	c.AwaitWhole()
	return c
}

func (c *restoredCase) entry() (e volume.Entry) {
	c.T.Helper()
	c.Await("the entry", func() error {
		v, err := c.View()
		for _, vol := range v.Volumes {
			if vol.Entry.Volume == c.id {
				e = vol.Entry
				return nil
			}
		}
		return errors.Join(err, volume.ErrNoVolume)
	})
	return e
}

// holders returns the nodes of the primary and of another copy in sync.
func (c *restoredCase) holders() (primary, follower *daemontest.Node) {
	e := c.entry()
	for _, n := range c.Nodes {
		if _, inSync, _ := e.Holder(n.Self.ID); n.Self.ID == e.Primary {
			primary = n
		} else if inSync {
			follower = n
		}
	}
	return primary, follower
}

// write stores size random bytes under a key of the volume through a node, or deletes the file
// if size is 0.
func (c *restoredCase) write(at *daemontest.Node, key volume.Key, size int) (fid string) {
	c.T.Helper()
	fid = volume.FileID{Volume: c.id, Key: 1<<30 + key, Cookie: 7}.String()
	method, data := http.MethodDelete, []byte(nil)
	if size > 0 {
		method, data = http.MethodPut, make([]byte, size)
		rand.Read(data)
	}
	c.Await(method+" "+fid, func() error {
		if status, body, err := at.Do(method, "/"+fid, data); status/100 != 2 {
			return fmt.Errorf("%d %s %v", status, body, err)
		}
		return nil
	})
	c.files[fid] = data
	return fid
}

// snapshot copies the volumes of a running node, and returns the function that puts them back.
func (c *restoredCase) snapshot(n *daemontest.Node) (restore func()) {
	c.T.Helper()
	dir, saved := n.Config.Volume.Disks[0].Path, filepath.Join(daemontest.TempDir(c.T), "snapshot")
	c.Await("a snapshot", func() error { return errors.Join(os.RemoveAll(saved), os.CopyFS(saved, os.DirFS(dir))) })
	return func() {
		c.Expect(warnings.CopyDiffers...)
		c.Expect("copy is missing on this node")
		if err := errors.Join(os.RemoveAll(dir), os.Rename(saved, dir)); err != nil {
			c.T.Fatal(err)
		}
	}
}

// restore kills nodes, puts their snapshots back, and starts them.
func (c *restoredCase) restore(snapshots map[*daemontest.Node]func()) {
	for n, restore := range snapshots {
		n.Kill()
		restore()
	}
	for n := range snapshots {
		n.Start()
	}
}

// awaitDown waits until the leader would not make a copy on n the primary.
func (c *restoredCase) awaitDown(n *daemontest.Node) {
	c.Await("the leader knows that the host is down", func() error {
		v, err := c.View()
		if slices.ContainsFunc(v.Nodes, func(seen cluster.ViewNode) bool { return seen.ID == n.Self.ID && seen.Alive }) {
			return errors.New("it seems alive")
		}
		return err
	})
}

// verify reads every file at every node. A node may be unable to answer yet, but must not give a
// wrong answer even once.
func (c *restoredCase) verify(nodes ...*daemontest.Node) {
	c.T.Helper()
	for _, n := range nodes {
		for fid, want := range c.files {
			c.Await("an answer for "+fid, func() error {
				status, got, err := n.Do(http.MethodGet, "/"+fid, nil)
				if err != nil || status >= 500 {
					return fmt.Errorf("%d %s %v", status, got, err)
				}
				if want == nil && status != http.StatusNotFound || want != nil && !bytes.Equal(got, want) {
					c.T.Errorf("%s at %s: status %d with %d bytes, want %d bytes", fid, n.Self.VolumeHTTP, status, len(got), len(want))
				}
				return nil
			})
		}
	}
}

func (c *restoredCase) compact() {
	c.Await("a compaction", func() error {
		if _, _, err := c.Nodes[0].Master(http.MethodPost, "/vol/vacuum?garbageThreshold=0.0001"); err != nil || c.entry().Generation == 0 {
			return fmt.Errorf("not compacted: %v", err)
		}
		return nil
	})
}

func (c *restoredCase) code() {
	c.OrderShards(c.id)
	c.Await("the volume is only in shards", func() error {
		for _, n := range c.Nodes {
			if _, err := os.Stat(filepath.Join(n.Config.Volume.Disks[0].Path, c.id.String()+".dat")); err == nil {
				return fmt.Errorf("%s has it whole", n.Self.VolumeHTTP)
			}
		}
		return nil
	})
	c.AwaitWhole()
}

// Rule R25.
func TestARestoredHostLosesNothing(t *testing.T) {
	t.Parallel()
	nothing := func(*restoredCase) {}
	for name, tt := range map[string]struct {
		before, after func(*restoredCase) // the snapshot
		follower      bool
	}{
		"the primary":             {nothing, nothing, false},
		"a follower":              {nothing, nothing, true},
		"before a compaction":     {nothing, (*restoredCase).compact, false},
		"in shards":               {(*restoredCase).code, nothing, false},
		"before it was in shards": {nothing, (*restoredCase).code, false},
	} {
		if testing.Short() && name != "the primary" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				c := restoredStart(t)
				for key := range volume.Key(6) {
					c.write(c.Nodes[0], key, 1<<20)
				}
				tt.before(c)
				old, follower := c.holders()
				if tt.follower {
					old = follower
				}
				restore := c.snapshot(old)
				c.write(old, 0, 0)
				c.write(old, 10, 1<<20)
				tt.after(c)
				c.write(old, 1, 0)
				c.write(old, 11, 100)
				c.KillAll()
				restore()
				for _, n := range c.Nodes {
					if n != old {
						n.Start()
					}
				}
				old.Start()
				c.verify(old)
				c.write(old, 12, 100)
				c.AwaitWhole()
				c.verify(c.Nodes...)
				if e := c.entry(); !e.State.Changeable() {
					t.Errorf("the volume is %s", e.State)
				}
			})
		})
	}
}

// Rule R25: just after its start, a host does not trust files that no other copy has confirmed.
func TestARestoredHostDoesNotServeADeletedFileAtItsStart(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := restoredStart(t)
		old, _ := c.holders()
		fid := c.write(old, 0, 100)
		old.Stop() // so that the snapshot knows that the file is committed
		restore := c.snapshot(old)
		other := c.Nodes[(slices.Index(c.Nodes, old)+1)%len(c.Nodes)]
		c.write(other, 0, 0)
		c.KillAll()
		restore()
		old.Start()
		impatient := http.Client{Transport: c.HTTP.Transport, Timeout: 2 * time.Second}
		if res, err := impatient.Get("http://" + old.Self.VolumeHTTP + "/" + fid); err == nil {
			res.Body.Close()
			if res.StatusCode == http.StatusOK {
				t.Error("the deleted file was served")
			}
		}
	})
}

// Rule R25: the restored host takes writes while the intact one is down.
func TestCopiesThatTookDifferentWritesAreMergedOrChosen(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"merged", "merged in shards", "merged after the intact copy was replaced",
		"merged while a host is down, after the intact copy was replaced", "the intact one", "the restored one"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				c := restoredStart(t)
				for key := range volume.Key(4) {
					c.write(c.Nodes[0], key, 100)
				}
				inShards, large := strings.HasSuffix(name, "shards"), 5<<20
				if inShards {
					large = 1 << 20 // more would take it out of shards
					c.write(c.Nodes[0], 4, 7<<20)
					c.code()
				}
				old, intact := c.holders()
				restores, common := map[*daemontest.Node]func(){}, c.files
				for _, n := range c.Nodes {
					if n == old || inShards && n != intact { // every host has shards, and so a copy
						restores[n] = c.snapshot(n)
					}
				}
				c.files = map[string][]byte{}
				c.write(old, 0, 0)
				c.write(old, 1, 200)
				c.write(old, 2, 200)
				only := c.write(old, 10, large)
				c.verify(intact)
				intact.Stop()
				c.awaitDown(intact)
				c.restore(restores)
				earlier := c.files
				c.files = map[string][]byte{}
				c.write(old, 2, 300)
				c.write(old, 3, 0)
				c.write(old, 11, 300)
				later := c.files
				if strings.HasSuffix(name, "replaced") {
					c.Await("the intact copy is replaced", func() error {
						_, err := c.TryOperate(cluster.Operation{Repair: &cluster.Repair{}})
						if _, _, named := c.entry().Holder(intact.Self.ID); named {
							return errors.Join(err, errors.New("it is still listed"))
						}
						return nil
					})
				}
				var down *daemontest.Node
				if strings.Contains(name, "is down") {
					c.Expect("cannot merge the copies yet") // its return changes the epoch
					_, down = c.holders()
					down.Stop()
				}
				intact.Start()

				if p := c.AwaitProblemOfType("volume-forked"); p.Severity != cluster.SeverityError || p.Command != "weedd merge "+c.id.String() {
					t.Errorf("the problem is %+v", p)
				}
				if down != nil {
					down.Start()
				}
				if status, body, _ := old.Do(http.MethodPut, "/"+c.first, []byte("x")); status/100 == 2 {
					t.Errorf("a write was accepted: %d %s", status, body)
				}
				if _, err := c.TryOperate(cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{c.id}, Undo: true}}); err == nil {
					t.Error("the volume was made writable without a merge")
				}

				c.Expect("operator decided about copies that differ")
				m, stays := cluster.Merge{Volumes: []volume.ID{c.id}}, []map[string][]byte{common, earlier, later}
				switch name {
				case "the intact one":
					m.Keep, stays = intact.Self.VolumeHTTP, stays[:2]
				case "the restored one":
					m.Keep, stays = old.Self.VolumeHTTP, []map[string][]byte{{only: nil}, common, later}
				}
				c.Await("the operator's decision", func() error {
					_, err := c.TryOperate(cluster.Operation{Merge: &m})
					return err
				})
				c.files = map[string][]byte{}
				for _, files := range stays {
					maps.Copy(c.files, files)
				}
				c.write(old, 12, 100)
				c.AwaitProblemOfType("aside-kept")
				c.AwaitWhole()
				c.verify(c.Nodes...)
				if e := c.entry(); e.Fork != nil || !e.State.Changeable() || !inShards && e.State != volume.StateOpen {
					t.Errorf("the entry is %+v", e)
				}
			})
		})
	}
}

// Rule R25: two restored hosts take the volume out of its shards while the intact one is down. Its
// copy cannot join them any more.
func TestANewerCopyInOutdatedShardsIsSetAsideWithItsFiles(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := restoredStart(t)
		c.write(c.Nodes[0], 0, 7<<20)
		c.code()
		old, intact := c.holders()
		restores := map[*daemontest.Node]func(){}
		for _, n := range c.Nodes {
			if n != intact {
				restores[n] = c.snapshot(n)
			}
		}
		only := c.write(old, 1, 100)
		want := c.files[only]
		delete(c.files, only)
		intact.Stop()
		c.awaitDown(intact)
		c.restore(restores)
		c.write(old, 2, 200)
		c.Await("the volume has left its shards", func() error {
			_, err := c.TryOperate(cluster.Operation{Code: &cluster.Code{Volumes: []volume.ID{c.id}, Undo: true}})
			if e := c.entry(); e.Coding != nil {
				return errors.Join(err, fmt.Errorf("%+v", e.Coding))
			}
			return nil
		})
		intact.Start()
		c.AwaitProblemOfType("aside-kept")
		c.AwaitWhole()
		c.verify(c.Nodes...)
		kept, _ := filepath.Glob(filepath.Join(intact.Config.Volume.Disks[0].Path, "aside", "*", "*"))
		if !slices.ContainsFunc(kept, func(path string) bool {
			b, _ := os.ReadFile(path)
			return bytes.Contains(b, want)
		}) {
			t.Errorf("the file that only the intact host had is in none of %q", kept)
		}
	})
}
