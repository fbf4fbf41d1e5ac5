//go:build e2e

package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	weeddcluster "weedd/cluster"
	"weedd/daemon/probe"
	"weedd/volume/base/pace"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vfs/harddisk"
)

var rebuiltObjects = flag.Int("rebuilt-objects", 192, "objects of 16 MiB in the store whose disks BenchmarkHardDisks replaces")

const (
	// rebuildSlower slows the disks of a rebuild down, so that they and not two processors are the limit.
	rebuildSlower = 2
	smallObjects  = 2000
)

// weedd runs a command of the process's program against it, and returns what that has printed.
func (p *process) weedd(ctx context.Context, b *testing.B, args ...string) []byte {
	out, err := p.command(ctx, args...).CombinedOutput()
	if err != nil {
		b.Fatalf("weedd %v: %v\n%s", args, err, out)
	}
	return out
}

// view returns the status, whether that is healthy or not.
func (p *process) view(ctx context.Context) (v weeddcluster.View) {
	out, _ := p.command(ctx, "status", "--json").Output()
	_ = json.Unmarshal(out, &v) // without a leader it stays empty
	return v
}

// awaitView waits for a status that is as wanted.
func (p *process) awaitView(ctx context.Context, b *testing.B, what string, is func(weeddcluster.View) bool) {
	must(b, p.retryFor(ctx, 3*time.Minute, func(ctx context.Context) error {
		if v := p.view(ctx); v.Leader.ID == "" || !is(v) {
			pace.Sleep(ctx, time.Second)
			return fmt.Errorf("waited for %s: %+v", what, v.Problems)
		}
		return nil
	}))
}

// rebuildOnHardDisks replaces one of four disks while clients are idle, and another under as much load as they can make.
func rebuildOnHardDisks(ctx context.Context, b *testing.B, weedd program, inShards bool) {
	d := mountHardDisks(b, 4)
	d.env = []string{"WEEDD_MASTER_VOLUME_SIZE_LIMIT=768MiB", "WEEDD_MASTER_WRITABLE_VOLUMES=4", "WEEDD_MASTER_BALANCE=off"}
	d.stores++
	c := d.startAt(ctx, b, weedd, filepath.Join(d.dir, "disk{1...4}")).nodes
	must(b, c.storeObjects(ctx, b.Logf, keysPrefix, s3Small, smallObjects))
	d.setSlower(1) // so that it stores blobs as on hard disks
	must(b, c.storeObjects(ctx, b.Logf, packsPrefix, backupObject, *rebuiltObjects))
	d.setSlower(0)
	if inShards {
		for _, vol := range c[0].view(ctx).Volumes {
			_ = c[0].command(ctx, "code", vol.Entry.Volume.String()).Run() // an empty one is refused
		}
		c[0].awaitView(ctx, b, "the shards", func(v weeddcluster.View) bool {
			return v.Coding.Coded.Volumes > 0 && v.Coding.Waiting+len(v.Coding.Into) == 0
		})
	}
	fmt.Printf("\nrebuild of one of four disks with %.0f MB/s, in shards: %t\n", harddisk.Rate/rebuildSlower/1e6, inShards)
	for i, clients := range []int{0, *hardClients} {
		c[0].weedd(ctx, b, "status", "--whole", "--wait", "10m")
		d.setSlower(0)
		must(b, testkit.Stop(&c[0].Process)) // or the rebuild would begin on the other disks, which have more than one disk's rate
		must(b, sh(nil, `sync --file-system "$2"/disk*/; umount "$1"`, d.path(i), d.dir))
		d.mountBlank(b, d.path(i))
		d.dropCaches()
		d.setSlower(rebuildSlower)
		c[0].Start(b)
		must(b, c[0].retry(ctx, func(ctx context.Context) error { return c[0].command(ctx, "disk", "replace", d.path(i)).Run() }))
		work := d.watch()
		watchRebuild(ctx, b, c, clients)
		b.Logf("the work of the disks: %+v", work())
	}
}

// watchRebuild prints the rate of the rebuild that is under way, and the estimate after a tenth. So many clients
// upload meanwhile, and then another one reads small objects.
func watchRebuild(ctx context.Context, b *testing.B, c cluster, clients int) {
	var v weeddcluster.View
	c[0].awaitView(ctx, b, "the rebuild", func(now weeddcluster.View) bool { v = now; return v.Repair.Bytes > 0 })
	load, stop := context.WithCancel(ctx)
	var loads errgroup.Group
	reads := probe.NewLatencies()
	for _, l := range []struct {
		*lane
		clients int
		rate    float64
	}{{c.putLane("load", backupObject), clients, 0}, {c.readLane(http.MethodGet, keysPrefix, smallObjects, s3Small), min(clients, 1), 5}} {
		loads.Go(func() error {
			for l.clients > 0 && load.Err() == nil {
				res, err := drive(ctx, []*lane{l.lane}, l.clients, http.StatusOK, 15*time.Second, l.rate)
				if err != nil {
					return err
				}
				if l.rate > 0 {
					reads.Merge(res.Latencies)
				}
			}
			return nil
		})
	}
	began, all := time.Now(), v.Repair.Bytes
	var promisedEnd time.Time
	for ; v.Leader.ID == "" || v.Repair.Copies > 0; v = c[0].view(ctx) {
		all = max(all, v.Repair.Bytes)
		if promisedEnd.IsZero() && v.Repair.Bytes <= all/10*9 && v.Repair.Seconds > 0 {
			promisedEnd = time.Now().Add(time.Duration(v.Repair.Seconds) * time.Second)
		}
		if !pace.Sleep(ctx, time.Second) {
			break
		}
	}
	took := time.Since(began)
	stop()
	must(b, loads.Wait())
	rate := float64(all) / took.Seconds()
	fmt.Printf("  %d clients: %.1f GB in %.0f s, %.0f MB/s, %.0f %% of the disk's rate; after a tenth the status said %.0f s; small reads take %.0f ms, and one in 100 %.0f\n",
		clients, float64(all)/1e9, took.Seconds(), rate/1e6, 100*rate*rebuildSlower/harddisk.Rate, promisedEnd.Sub(began).Seconds(), reads.Summary().P50, reads.Summary().P99)
}
