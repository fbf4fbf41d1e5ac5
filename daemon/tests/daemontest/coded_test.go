package daemontest_test

import (
	"bytes"
	"fmt"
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
	"weedd/volume"
	"weedd/volume/volumepb"
	"weedd/volume/volumetest"
)

// codedFiles are some files of volume 30, which SeaweedFS has split into 14 shards.
var codedFiles = []string{"30,01ec000001", "30,10ec000010", "30,02ec000002"}

// overShards starts four nodes. Three have 5, 5 and 4 of the shards of volume 30 and its
// index, the last one has nothing.
func overShards(t *testing.T, repairAfter time.Duration) (c *daemontest.Cluster, dirs []string) {
	t.Helper()
	from := volumetest.UnpackSome(t, "../../../volume/store/testdata/vectors/ec-small/files.tar.gz", "encoded/")
	for i := range 4 {
		dir := daemontest.TempDir(t)
		dirs = append(dirs, dir)
		for name, f := range volumetest.Files(t, from) {
			shard := i
			_, _ = fmt.Sscanf(filepath.Ext(name), ".ec%02d", &shard)
			if i < 3 && shard%3 == i {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(f.Data), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	return daemontest.Start(t, 4, func(i int, cfg *config.Config) {
		cfg.Volume.Disks, cfg.Limits.Hold, cfg.Master.Expect = []config.Disk{{Path: dirs[i], Max: 40}}, 2*time.Second, 3
		cfg.Master.RepairAfter = repairAfter
		if i == 3 {
			cfg.Roles = cluster.RoleVolume
		}
	}), dirs
}

// A volume whose shards are spread over nodes can be found, read and deleted from at
// every node. This works with one node down, which learns of the deletions later. With
// two nodes down, its files are not reported as missing.
func TestShardsSpreadOverNodes(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c, dirs := overShards(t, time.Hour)
		content := map[string]string{}
		for i, n := range c.Nodes {
			if n.Config.Roles&cluster.RoleMaster == 0 {
			} else if status, body, err := n.Master(http.MethodGet, "/dir/lookup?volumeId=30"); err != nil || status != http.StatusOK || strings.Count(string(body), `"url"`) != 3 {
				t.Errorf("node %d: lookup: %d %s %v", i+1, status, body, err)
			}
			for _, fid := range codedFiles {
				b, err := n.Read(fid)
				if was, ok := content[fid]; err != nil || ok && was != string(b) {
					t.Errorf("node %d: %s: %d bytes, %v", i+1, fid, len(b), err)
				}
				content[fid] = string(b)
			}
			wantStatus(t, n, http.MethodGet, "30,ffec00000f", http.StatusNotFound, "")
			wantStatus(t, n, http.MethodPut, codedFiles[0], http.StatusInternalServerError, "read-only")
		}
		c.Nodes[2].Kill()
		wantStatus(t, c.Nodes[3], http.MethodDelete, codedFiles[0], http.StatusAccepted, "")
		for _, n := range c.Nodes {
			if !n.Running() {
				continue
			}
			wantStatus(t, n, http.MethodGet, codedFiles[0], http.StatusNotFound, "")
			for _, fid := range codedFiles[1:] {
				wantRead(t, n, fid, content[fid])
			}
		}
		c.Await("status tells of the shards that are unreachable", func() error {
			v, err := c.View()
			if !strings.Contains(fmt.Sprint(v.Problems), "4 of its 14 shards are missing") {
				return fmt.Errorf("%v, %v", v.Problems, err)
			}
			return nil
		})
		c.Nodes[1].Kill()
		for i, n := range []*daemontest.Node{c.Nodes[0], c.Nodes[3]} {
			wantStatus(t, n, http.MethodGet, codedFiles[i], http.StatusServiceUnavailable, "")
		}
		c.Nodes[1].Start()
		c.Nodes[2].Start()
		c.AwaitReady()
		for _, n := range c.Nodes {
			wantStatus(t, n, http.MethodGet, codedFiles[0], http.StatusNotFound, "")
			wantRead(t, n, codedFiles[1], content[codedFiles[1]])
		}
		c.Await("the node that was down has journalled the deletion", func() error {
			if b, err := os.ReadFile(filepath.Join(dirs[2], "30.ecj")); err != nil || !bytes.HasPrefix(b, []byte{7: 1}) {
				return fmt.Errorf("%x, %v", b, err)
			}
			return nil
		})
		resp, err := volumeClient(c.Nodes[3]).BatchDelete(t.Context(), &volumepb.BatchDeleteRequest{FileIds: codedFiles, SkipCookieCheck: true})
		if err != nil || resp.Results[0].Status != http.StatusNotModified || resp.Results[1].Status != http.StatusAccepted || resp.Results[2].Status != http.StatusAccepted {
			t.Errorf("deleted together: %v, %v", resp, err)
		}
		for _, n := range c.Nodes {
			wantStatus(t, n, http.MethodGet, codedFiles[1], http.StatusNotFound, "")
		}
	})
}

// If a host with shards is lost for good, the cluster adopts the volume, with two copies.
// Files keep their content. Files deleted meanwhile stay deleted, even if the host
// returns.
func TestAVolumeWithLostShardsBecomesTheClustersOwn(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c, _ := overShards(t, 2*time.Second)
		c.Expect("copy set aside", "SeaweedFS's files set aside")
		content := map[string]string{}
		var fids []string
		for key := range 12 {
			fid := fmt.Sprintf("30,%02xec0000%02x", key+1, key+1)
			b, err := c.Nodes[3].Read(fid)
			if err != nil {
				t.Fatal(fid, err)
			}
			fids, content[fid] = append(fids, fid), string(b)
		}
		c.Nodes[2].Kill()
		there := c.Nodes[:2:2]
		there = append(there, c.Nodes[3])
		left := fids
		c.Await("the volume has two copies", func() error {
			v, err := c.View()
			i := slices.IndexFunc(v.Volumes, func(vol cluster.ViewVolume) bool { return vol.Entry.Volume == 30 })
			if len(left) == len(fids) || i >= 0 && len(left) > 4 { // before, and continuously from then on
				wantStatus(t, there[len(left)%3], http.MethodDelete, left[0], http.StatusAccepted, "")
				content[left[0]], left = "", left[1:]
			}
			if i < 0 {
				return fmt.Errorf("it is not the cluster's yet: %v, %v", v.Problems, err)
			}
			e, holders := v.Volumes[i].Entry, 2
			if e.Coding != nil { // it may go into shards again at once, on all three nodes
				holders = 3
			}
			if e.State != volume.StateFull || e.Spec.Placement.Copies() != 2 || len(e.InSync) != holders || len(e.Joining) > 0 {
				return fmt.Errorf("%+v", e)
			}
			return nil
		})
		check := func(nodes []*daemontest.Node) {
			t.Helper()
			for _, n := range nodes {
				for _, fid := range fids {
					wantRead(t, n, fid, content[fid])
				}
			}
		}
		check(there)
		c.Nodes[2].Start()
		c.AwaitReady()
		c.Await("the old shards are aside", func() error {
			v, err := c.View()
			if err != nil || len(v.LeftOvers) > 0 || len(v.Foreign) > 0 {
				return fmt.Errorf("%+v, %+v, %v", v.LeftOvers, v.Foreign, err)
			}
			return nil
		})
		check(c.Nodes)
	})
}
