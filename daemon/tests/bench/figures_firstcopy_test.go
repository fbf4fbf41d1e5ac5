//go:build e2e

package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"testing"
	"time"

	weeddcluster "weedd/cluster"
	"weedd/volume/base/pace"
)

var (
	firstCopyDisk   = flag.Int64("first-copy-disk", 1536, "MiB of each of the six disks of BenchmarkFirstCopy")
	firstCopySlower = flag.Float64("first-copy-slower", 2, "how many times slower they are than sound ones, so that they and not the processors are the limit")
	firstCopyLimit  = flag.Duration("first-copy-limit", 200*time.Second, "after which its copy ends unfinished")
)

// BenchmarkFirstCopy fills a new host with default settings in one go, so that it must code while it takes uploads. The
// MinIO that E2E_MINIO names codes on arrival, and is measured for a shorter time. It needs root, and keeps the disks in memory.
func BenchmarkFirstCopy(b *testing.B) {
	requireOwnNetwork(b)
	must(b, sh(nil, "ip link set lo up"))
	ctx, stop := signal.NotifyContext(b.Context(), os.Interrupt, syscall.SIGTERM) // so that the disks are unmounted
	defer stop()
	fmt.Printf("\nobjects of 16 MiB, %d at once, on six disks of %d MiB with 1/%v of the usual speed\n", *hardClients, *firstCopyDisk, *firstCopySlower)
	for _, with := range diskPrograms(b) {
		b.Run(with.name, func(b *testing.B) {
			d := mountHardDisksOf(b, 6, *firstCopyDisk*mib)
			c := d.start(ctx, b, with).nodes
			if with.name == "MinIO" {
				d.measureCopy(ctx, b, with, c, d.size*int64(d.count)/4) // half of what it holds
				return
			}
			c[0].weedd(ctx, b, "status", "--whole", "--wait", "1m")
			d.measureCopy(ctx, b, with, c, c[0].view(ctx).Space.Usable*9/10)
			coding := c[0].view(ctx).Coding
			fmt.Printf("         %v are in shards, and %v in copies\n", weeddcluster.Bytes(coding.Coded.Bytes), weeddcluster.Bytes(coding.Plain.Bytes))
		})
	}
}

// measureCopy uploads so many bytes, and prints the rate and the work of the disks.
func (d *hardDisks) measureCopy(ctx context.Context, b *testing.B, with program, c cluster, size int64) {
	defer d.keepUncached(ctx)()
	d.setSlower(*firstCopySlower)
	uploads := c.putLane(packsPrefix, backupObject)
	uploads.limit, uploads.finite = size/backupObject, true
	began, work := time.Now(), d.watch()
	res, err := drive(ctx, []*lane{uploads}, *hardClients, http.StatusOK, *firstCopyLimit, 0)
	must(b, err)
	seconds := time.Since(began).Seconds()
	var read, written, busy float64
	for _, w := range work() {
		read += float64(w.Read)
		written += float64(w.Written)
		busy += w.Busy.Seconds()
	}
	copied := float64(res.Count()) * backupObject
	rate := copied / 1e6 / seconds
	fmt.Printf("  %-6s %d of %d objects in %.0f s: %.1f MB/s, or %.0f at the usual speed\n", with.name, res.Count(), uploads.limit, seconds, rate, rate**firstCopySlower)
	fmt.Printf("         %.1f bytes written and %.1f read for each; the disks are busy for %.0f %% of the time\n",
		written/copied, read/copied, 100*busy/seconds/float64(d.count))
}

// keepUncached drops the caches each second until stop, since a real volume is larger than the memory.
func (d *hardDisks) keepUncached(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var dropping sync.WaitGroup
	dropping.Go(func() {
		for pace.Sleep(ctx, time.Second) {
			d.dropCaches()
		}
	})
	return func() {
		cancel()
		dropping.Wait()
	}
}
