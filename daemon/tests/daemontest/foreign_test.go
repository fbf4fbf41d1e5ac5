package daemontest_test

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
	"weedd/volume/volumetest"
)

// markedFile is in volume 6 of the golden directory, which SeaweedFS marked read-only.
const markedFile = "6,03c0ffee03"

// overForeign starts three nodes with volumes of SeaweedFS that the cluster does not
// adopt. The first has 6, which is marked read-only. If adopt is false, the first two
// have 50.
func overForeign(t *testing.T, adopt bool) *daemontest.Cluster {
	t.Helper()
	dirs := []string{volumetest.UnpackSome(t, "../../../volume/store/testdata/vectors/read-only/files.tar.gz", "marked/"), daemontest.TempDir(t), daemontest.TempDir(t)}
	for _, dir := range dirs[:2] {
		if !adopt {
			seaweedVolume(t, dir, 50, 1, seaweedFile{key: 1, at: 10, data: "one"}, seaweedFile{key: 2, at: 20, data: "two"}, seaweedFile{key: 2, at: 30, data: "-"})
		}
	}
	return daemontest.Start(t, 3, func(i int, cfg *config.Config) {
		cfg.Master.Adopt, cfg.Limits.Hold = adopt, 2*time.Second
		cfg.Volume.Disks = []config.Disk{{Path: dirs[i], Max: 60}}
	})
}

// Volumes that are not adopted can be found and read at every node. Every node refuses
// changes to them like the one that has them.
func TestVolumesThatAreNotAdoptedAreServedByEveryNode(t *testing.T) {
	t.Parallel()
	for _, adopt := range []bool{true, false} {
		t.Run(fmt.Sprintf("adopt=%v", adopt), func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				c := overForeign(t, adopt)
				wantForeign(t, c, markedFile)
				if !adopt {
					wantForeign(t, c, fidOf(50, 1))
					for _, n := range c.Nodes {
						wantRead(t, n, fidOf(50, 2), "")
					}
				}
			})
		})
	}
}

// wantForeign checks that all nodes give the same answer about a file on the first one.
func wantForeign(t *testing.T, c *daemontest.Cluster, fid string) {
	t.Helper()
	has := c.Nodes[0].Self.VolumeHTTP
	id, _, _ := strings.Cut(fid, ",")
	want, err := c.Nodes[0].Read(fid)
	if err != nil {
		t.Fatal(err)
	}
	for i, n := range c.Nodes {
		if status, body, err := n.Master(http.MethodGet, "/dir/lookup?volumeId="+id); err != nil || status != http.StatusOK || !bytes.Contains(body, []byte(has)) {
			t.Errorf("node %d: lookup of %s: %d %s %v, want %s", i+1, id, status, body, err, has)
		}
		if status, body, err := n.Master(http.MethodGet, "/"+fid); err != nil || status != http.StatusOK || !bytes.Equal(body, want) {
			t.Errorf("node %d: GET /%s by its master: %d, %d bytes, %v", i+1, fid, status, len(body), err)
		}
		wantRead(t, n, fid, string(want))
		for _, method := range []string{http.MethodPut, http.MethodDelete} {
			if status, body, err := n.Do(method, "/"+fid, []byte("no")); err != nil || status != http.StatusInternalServerError || !bytes.Contains(body, []byte("read-only")) {
				t.Errorf("node %d: %s /%s: %d %s %v", i+1, method, fid, status, body, err)
			}
		}
	}
}

// During restarts, no client is told that a file does not exist if it is only unavailable
// for a moment.
func TestForeignFilesAreNeverUnknownWhileNodesRestart(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := overForeign(t, false)
		fid := fidOf(50, 1)
		awaitRead := func(when string) {
			t.Helper()
			c.Await(when, func() error {
				for _, n := range c.Nodes {
					if _, err := n.Read(fid); err != nil {
						return err
					}
					if status, body, err := n.Master(http.MethodGet, "/dir/lookup?volumeId=50"); err != nil || status != http.StatusOK {
						return fmt.Errorf("lookup: %d %s %v", status, body, err)
					}
				}
				return nil
			})
		}
		stop := make(chan struct{})
		var readers sync.WaitGroup
		for i, n := range c.Nodes {
			n := *n // a restart modifies the node; its addresses stay
			for _, get := range []func() (int, []byte, error){
				func() (int, []byte, error) { return n.Do(http.MethodGet, "/"+fid, nil) },
				func() (int, []byte, error) { return n.Do(http.MethodGet, "/"+markedFile, nil) },
				func() (int, []byte, error) { return n.Master(http.MethodGet, "/dir/lookup?volumeId=6") },
				func() (int, []byte, error) { return n.Master(http.MethodGet, "/"+fid) },
			} {
				readers.Go(func() {
					for {
						select {
						case <-stop:
							return
						case <-time.After(5 * time.Millisecond):
						}
						if status, body, err := get(); err == nil && status == http.StatusNotFound {
							t.Errorf("node %d: 404 %s", i+1, body)
							return
						}
					}
				})
			}
		}
		defer readers.Wait()
		defer close(stop)
		for range 2 { // the first node, which has the files, may be among them
			leader := c.Leader()
			leader.Kill()
			leader.Start()
			awaitRead("after a restart of the leader")
		}
		for _, n := range c.Nodes {
			n.Kill()
		}
		c.Nodes[1].Start()
		c.Nodes[2].Start()
		c.Await("two lead", func() error {
			if status, body, err := c.Nodes[1].Master(http.MethodGet, "/cluster/view"); err != nil || status != http.StatusOK {
				return fmt.Errorf("%d %s %v", status, body, err)
			}
			return nil
		})
		time.Sleep(2 * time.Second)
		c.Nodes[0].Start()
		awaitRead("after a restart of all")
	})
}

// A volume that is not adopted is shown with the reason. It is adopted once an operator
// has removed SeaweedFS's mark, unless the configuration turns adoption off.
func TestAVolumeThatSeaweedFSMarkedReadOnlyIsAdoptedByHand(t *testing.T) {
	t.Parallel()
	for _, adopt := range []bool{true, false} {
		t.Run(fmt.Sprintf("adopt=%v", adopt), func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				c := overForeign(t, adopt)
				id := volume.ID(6)
				why := "readonly --undo 6"
				if !adopt {
					why = "master.adopt"
				}
				if out := c.Operate(cluster.Operation{Explain: &id}); len(out.Volumes) != 1 || len(out.Volumes[0].Copies) != 1 || !strings.Contains(fmt.Sprint(out.Volumes[0].Waits), why) {
					t.Errorf("explained as %+v", out)
				}
				for i, n := range c.Nodes {
					for path, want := range map[string]string{"/cluster/view": why, "/dir/status": `"VolumeIds":" 6`, "/vol/status": `"Id":6,`} {
						if status, body, err := n.Master(http.MethodGet, path); err != nil || status != http.StatusOK || !bytes.Contains(body, []byte(want)) {
							t.Errorf("node %d: GET %s: %d %v, without %s: %s", i+1, path, status, err, want, body)
						}
					}
				}
				if out := c.Operate(cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{id}}}); len(out.Volumes) != 1 || len(out.Volumes[0].Waits) > 0 {
					t.Errorf("read-only already: %+v", out)
				}
				undo := cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{id}, Undo: true}}
				out, err := c.TryOperate(undo)
				if !adopt {
					if err == nil || !strings.Contains(err.Error(), "master.adopt") {
						t.Errorf("undone though nothing is adopted: %+v, %v", out, err)
					}
					return
				}
				if err != nil || len(out.Volumes) != 1 || len(out.Volumes[0].Waits) > 0 {
					t.Fatalf("undo: %+v, %v", out, err)
				}
				c.Await("it is adopted", func() error { _, err := allAdopted(c, []volume.ID{id}); return err })
				for i, n := range c.Nodes {
					data := fmt.Sprintf("written at node %d", i+1)
					if status, body, err := n.Do(http.MethodPut, "/"+markedFile, []byte(data)); err != nil || status != http.StatusCreated {
						t.Errorf("node %d: PUT: %d %s %v", i+1, status, body, err)
					}
					for _, n := range c.Nodes {
						wantRead(t, n, markedFile, data)
					}
				}
			})
		})
	}
}
