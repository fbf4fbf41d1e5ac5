package daemontest_test

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
)

// A volume is coded into shards while its files are read and deleted. If a host is lost,
// its shards are recreated on another, and every node can read every file at all times.
func TestAVolumeInShardsOutlivesAHost(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		settings := func(_ int, c *config.Config) {
			c.Master.VolumeSizeLimit, c.Master.WritableVolumes, c.Master.RepairAfter = 4*config.MiB, 1, time.Second
			c.Master.Balance = config.Hours{Off: true}
		}
		c := daemontest.Start(t, 3, settings)
		c.Add(3, settings)
		c.AwaitReady()
		c.AwaitReported()
		files := map[string][]byte{}
		var id volume.ID // the first with 3.25 MiB: 4+2 shards have blocks of 1 MiB, so smaller volumes would save nothing
		for i, in := 0, map[volume.ID]int{}; in[id] < 26; i++ {
			data := bytes.Repeat(fmt.Appendf(nil, "%8d", i), 16<<10)
			fid := c.Nodes[i%4].MustSubmit("replication=001&collection=cold", data)
			files[fid] = data
			id = volumeOf(t, fid)
			in[id]++
		}
		least := len(files) - 6
		turn := 0
		// use reads some files, and sometimes deletes one.
		use := func(nodes ...*daemontest.Node) {
			t.Helper()
			some := 0
			for fid, data := range files {
				turn++
				n := nodes[turn%len(nodes)]
				if got, err := n.Read(fid); err != nil || !bytes.Equal(got, data) {
					t.Errorf("%s: %d bytes, %v", fid, len(got), err)
				}
				if turn%40 == 0 && len(files) > least {
					if status, answer, err := n.Do(http.MethodDelete, "/"+fid, nil); err != nil || status != http.StatusAccepted {
						t.Errorf("delete %s: %d %s, %v", fid, status, answer, err)
					}
					delete(files, fid)
				}
				some++
				if some == 5 {
					return
				}
			}
		}
		c.OrderShards(id)
		// coded waits until the volume is only in shards, and all of them are on nodes.
		coded := func(nodes ...*daemontest.Node) (e volume.Entry) {
			t.Helper()
			c.Await("the volume is in shards, and nowhere whole", func() error {
				use(nodes...)
				v, err := c.View()
				if err != nil {
					return err
				}
				vol := v.Volumes[slices.IndexFunc(v.Volumes, func(v cluster.ViewVolume) bool { return v.Entry.Volume == id })]
				e = vol.Entry
				if e.Coding == nil || e.Coding.Stage != volume.CodingDone || len(e.Joining) > 0 {
					return fmt.Errorf("%+v", e)
				}
				here := uint32(0)
				for _, h := range e.InSync {
					if !slices.ContainsFunc(nodes, func(n *daemontest.Node) bool { return n.Self.ID == h.Node }) {
						return fmt.Errorf("node %s has some", h.Node)
					}
					for _, copy := range vol.Copies {
						if copy.Node == h.Node && copy.Report != nil && copy.Report.Copy == h.Copy {
							here |= copy.Report.Shards.Here
						}
					}
				}
				if here != e.Coding.All() {
					return fmt.Errorf("shards %b are reported", here)
				}
				for _, n := range nodes {
					dat := filepath.Join(n.Config.Volume.Disks[0].Path, fmt.Sprintf("cold_%d.dat", id))
					if _, err := os.Stat(dat); !errors.Is(err, os.ErrNotExist) {
						return fmt.Errorf("%s is there, %v", dat, err)
					}
				}
				return nil
			})
			return e
		}
		e := coded(c.Nodes...)
		lost := slices.IndexFunc(c.Nodes, func(n *daemontest.Node) bool { return n.Self.ID == e.InSync[0].Node })
		c.Nodes[lost].Kill()
		rest := slices.Delete(slices.Clone(c.Nodes), lost, lost+1)
		coded(rest...)
		for fid, data := range files {
			for _, n := range rest {
				if got, err := n.Read(fid); err != nil || !bytes.Equal(got, data) {
					t.Errorf("%s: %d bytes, %v", fid, len(got), err)
				}
			}
		}
	})
}
