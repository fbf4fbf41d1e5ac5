package daemontest_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
)

// BenchmarkThousandCollections measures the cost of a thousand collections with one file
// each on one node: the time to stop, the time from start to the first upload,
// /dir/status, volumes and open files.
func BenchmarkThousandCollections(b *testing.B) {
	c, dir := daemontest.NewOnLoopback(b), b.TempDir() // on a disk, because fsync is part of the cost
	n := c.Add(1, func(_ int, cfg *config.Config) {
		cfg.Data, cfg.Volume.Disks = filepath.Join(dir, "data"), []config.Disk{{Path: filepath.Join(dir, "volumes")}}
	})
	c.AwaitReady()
	var g errgroup.Group
	g.SetLimit(16)
	for i := range 1000 {
		g.Go(func() error {
			_, err := n.Submit(fmt.Sprint("collection=c", i), []byte("one file"))
			return err
		})
	}
	if err := g.Wait(); err != nil {
		b.Fatal(err)
	}
	var stop, write time.Duration
	var status []time.Duration
	for b.Loop() {
		began := time.Now()
		n.Stop()
		stop += time.Since(began)
		began = time.Now()
		n.Start()
		c.Await("the first upload", func() error {
			_, err := n.Submit("collection=c500", []byte("another"))
			return err
		})
		write += time.Since(began)
		for range 20 {
			began := time.Now()
			if code, text, err := n.Master(http.MethodGet, "/dir/status"); err != nil || code != http.StatusOK {
				b.Fatalf("%d %s %v", code, text, err)
			}
			status = append(status, time.Since(began))
		}
	}
	slices.Sort(status)
	volumes, err := filepath.Glob(filepath.Join(n.Config.Volume.Disks[0].Path, "*.dat"))
	if err != nil {
		b.Fatal(err)
	}
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(stop.Milliseconds())/float64(b.N), "ms/stop")
	b.ReportMetric(float64(write.Milliseconds())/float64(b.N), "ms/first-write")
	b.ReportMetric(float64(status[len(status)/2].Microseconds())/1000, "ms/status")
	b.ReportMetric(float64(len(volumes)), "volumes")
	b.ReportMetric(float64(len(open)), "files")
	b.ReportMetric(0, "ns/op")
}
