package daemontest_test

import (
	"crypto/rand"
	"fmt"
	"net/http"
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

func TestEmptiedVolumesTakeFilesAgainOrMakeWay(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, func(_ int, cfg *config.Config) {
			cfg.Volume.Disks[0].Max, cfg.Master.VolumeSizeLimit, cfg.Master.DefaultReplication = 1, 1<<20, 2
		})
		n := c.Nodes[0]
		emptyIt := func(fid string) {
			t.Helper()
			if status, body, err := n.Do(http.MethodDelete, "/"+fid, nil); status != http.StatusAccepted {
				t.Fatalf("delete: %d %s %v", status, body, err)
			}
			c.Await("the volume is empty", func() error {
				if _, _, err := n.Master(http.MethodPost, "/vol/vacuum?garbageThreshold=0.01"); err != nil {
					return err
				}
				if size := c.AwaitWhole().Volumes[0].Copies[0].Report.Size; size > 8 {
					return fmt.Errorf("it has %d bytes", size)
				}
				return nil
			})
		}
		large := make([]byte, 2<<20)
		rand.Read(large)
		fid := n.AwaitSubmit("collection=a", large)
		c.Await("the volume is full", func() error {
			if state := c.AwaitWhole().Volumes[0].Entry.State; state != volume.StateFull {
				return fmt.Errorf("it is %s", state)
			}
			return nil
		})
		emptyIt(fid)
		fid = n.AwaitSubmit("collection=a", large[:1000])
		if id := c.AwaitWhole().Volumes[0].Entry.Volume; id != 1 {
			t.Errorf("the file is in volume %d, not in the emptied one", id)
		}
		c.Expect("could not create a volume")
		if _, err := n.Submit("collection=b", large[:1000]); err == nil {
			t.Fatal("a volume with a file gave up its slots")
		}
		emptyIt(fid)
		fid, err := n.Submit("collection=b", large[:1000])
		if err != nil {
			t.Fatalf("the empty volume of another collection kept its slots: %v", err)
		}
		if _, err := c.Nodes[1].Read(fid); err != nil {
			t.Error(err)
		}
	})
}

// disksProblems returns the problems of one type.
func disksProblems(c *daemontest.Cluster, kind string) (out []cluster.ViewProblem, err error) {
	v, err := c.View()
	for _, p := range v.Problems {
		if p.Type == kind {
			out = append(out, p)
		}
	}
	return out, err
}

func TestOneWrongClockExpiresNoFile(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, func(_ int, cfg *config.Config) { cfg.Master.DefaultReplication = 2 })
		wrong, right := c.Nodes[2], c.Nodes[0]
		c.Expect("this host's clock is wrong")
		fids := []string{right.AwaitSubmit("ttl=1h", []byte("before"))}
		for i, ahead := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
			wrong.Stop()
			wrong.Ahead = ahead
			wrong.Start()
			c.AwaitReady()
			c.AwaitReported()
			c.AwaitWhole()
			fids = append(fids, wrong.AwaitSubmit(fmt.Sprint("ttl=1h&collection=c", i), []byte("after")))
			for _, fid := range fids {
				for _, n := range c.Nodes {
					res, err := c.HTTP.Head("http://" + n.Self.VolumeHTTP + "/" + fid)
					if err != nil {
						t.Fatal(err)
					}
					res.Body.Close()
					if at, _ := http.ParseTime(res.Header.Get("Last-Modified")); res.StatusCode != http.StatusOK || time.Since(at).Abs() > 30*time.Minute {
						t.Errorf("one clock is ahead by %v: %s at %s: %s, modified %v", ahead, fid, n.Self.VolumeHTTP, res.Status, at)
					}
				}
			}
			c.Await("the status names the host, and no other", func() error {
				ps, err := disksProblems(c, "clock-wrong")
				if len(ps) != 1 || !strings.Contains(ps[0].What, wrong.Self.VolumeHTTP) {
					return fmt.Errorf("%+v, %v", ps, err)
				}
				return nil
			})
		}
	})
}

func TestVolumesOnRetypedDisksAreReportedAndRepaired(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, func(_ int, cfg *config.Config) { cfg.Master.DefaultReplication = 2 })
		fid := c.Nodes[0].AwaitSubmit("", []byte("file"))
		c.Expect(warnings.MajorityStopped...)
		c.Expect("copy is missing on this node")
		retype := func(disk volume.DiskType, problems int) {
			t.Helper()
			for _, n := range c.Nodes {
				n.Stop()
			}
			if disk != "" { // and one disk is replaced
				c.Nodes[2].Config.Volume.Disks[0].Path = filepath.Join(daemontest.TempDir(t), "new")
			}
			for _, n := range c.Nodes {
				n.Config.Volume.Disks[0].Type = disk
				n.Start()
			}
			c.AwaitReady()
			c.AwaitReported()
			c.AwaitWhole()
			c.Await("the status names the directories", func() error {
				if ps, err := disksProblems(c, "disk-retyped"); err != nil || len(ps) != problems {
					return fmt.Errorf("%+v, %v", ps, err)
				}
				return nil
			})
		}
		retype("ssd", 3)
		retype("", 0) // as the problem advises
		if _, err := c.Nodes[2].Read(fid); err != nil {
			t.Error(err)
		}
	})
}
