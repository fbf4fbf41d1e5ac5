package daemontest_test

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
)

// Files get more copies, copies elsewhere, and fewer copies, while they are written,
// replaced, read and deleted at every node. No request fails. New files follow the new
// setting, and so do the files on disk, even on a node that was down.
func TestTheReplicationOfACollectionIsChangedUnderLoad(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, func(i int, cfg *config.Config) {
			cfg.Rack = []string{"a", "a", "b"}[i]
		})
		c.AwaitReady()
		load := c.Load("collection=pics")
		load.Await(5)
		change := func(code string) {
			t.Helper()
			p, err := volume.ParsePlacement(code)
			if err != nil {
				t.Fatal(err)
			}
			c.Operate(cluster.Operation{Replication: &cluster.Replication{Collection: "pics", Placement: &p}})
		}
		await := func(code string) {
			t.Helper()
			c.Await("all volumes have replication "+code, func() error {
				is := c.Operate(cluster.Operation{Replication: &cluster.Replication{Collection: "pics"}}).Replication
				if len(is.Has) != 1 || is.Has[0].Placement.String() != code || is.New.String() != code || is.Changing > 0 {
					return fmt.Errorf("%+v", is)
				}
				return nil
			})
		}
		for i, code := range []string{"001", "002"} {
			if code == "002" {
				two, _ := volume.ParsePlacement(code)
				if _, err := c.TryOperate(cluster.Operation{Replication: &cluster.Replication{Collection: "pics", Placement: &two}}); err == nil || !strings.Contains(err.Error(), "needs 3 nodes in one rack") {
					t.Errorf("a replication that no nodes allow: %v", err)
				}
				continue
			}
			change(code)
			n := c.Nodes[i%3]
			fid := n.MustSubmit("collection=pics", []byte("old"))
			for k := range 20 {
				data := fmt.Append(nil, code, k)
				if status, body, err := n.Do(http.MethodPut, "/"+fid, data); err != nil || status != http.StatusCreated {
					t.Fatalf("replaced: %d %s %v", status, body, err)
				}
				if got, err := c.Nodes[(i+1)%3].Read(fid); err != nil || !bytes.Equal(got, data) {
					t.Fatalf("read: %q %v", got, err)
				}
			}
			if status, body, err := n.Do(http.MethodDelete, "/"+fid, nil); err != nil || status != http.StatusAccepted {
				t.Fatalf("deleted: %d %s %v", status, body, err)
			}
			await(code)
			load.Await(3)
		}
		files := load.Stop()

		away := c.Nodes[0]
		away.Stop()
		change("000")
		away.Start()
		c.AwaitReady()
		await("000")
		c.AwaitWhole()
		for fid, data := range files {
			for _, n := range c.Nodes {
				if got, err := n.Read(fid); err != nil || !bytes.Equal(got, data) {
					t.Fatalf("%s at %s: %d of %d bytes, %v", fid, n.Self.VolumeHTTP, len(got), len(data), err)
				}
			}
		}
		c.Await("the files say it, and surplus copies are gone", func() error {
			n := 0
			for _, node := range c.Nodes {
				infos, _ := filepath.Glob(filepath.Join(node.Config.Volume.Disks[0].Path, "pics_*.vif"))
				for _, path := range infos {
					n++
					if b, err := os.ReadFile(path); err != nil || !strings.Contains(string(b), `"replication": "000"`) && !strings.Contains(string(b), `"replication": ""`) {
						return fmt.Errorf("%s: %s %v", path, b, err)
					}
				}
			}
			v, err := c.View()
			if err == nil && n != len(v.Volumes) {
				err = fmt.Errorf("%d copies of %d volumes", n, len(v.Volumes))
			}
			return err
		})
	})
}
