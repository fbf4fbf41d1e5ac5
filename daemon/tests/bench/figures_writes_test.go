//go:build e2e

package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	weeddcluster "weedd/cluster"
	"weedd/volume/base/pace"
	"weedd/volume/base/vfs"
)

var writesCopies = flag.Int("writes-copies", 2, "of the open volumes in BenchmarkWrites")

// A store of 24 TB, scaled down.
const (
	scaledDisks = 6
	scaledDisk  = 768 * mib
	// scaledReserve is on each disk besides that, for what is not scaled down: the reserves, the open volumes, and the last
	// MiB of each shard.
	scaledReserve = 480 * mib
	scaledPack    = 512 << 10
	scaledVolume  = "24MiB"
	livePacks     = scaledDisks * scaledDisk / 3 / scaledPack // half of what fits in 4+2 shards
	// turnover is in how many fortnights a backup program replaces all packs, at 1 % a day.
	turnover = 7
)

// BenchmarkWrites counts the bytes that a half-full host writes for each byte of a backup program. With pruning, that
// deletes packs at random, and with expiry the oldest. It needs root.
func BenchmarkWrites(b *testing.B) {
	requireOwnNetwork(b)
	must(b, sh(nil, "ip link set lo up"))
	ctx, stop := signal.NotifyContext(b.Context(), os.Interrupt, syscall.SIGTERM) // so that the disks are unmounted
	defer stop()
	b.Run("pruning", func(b *testing.B) { countWrites(ctx, b, rand.IntN) })
	b.Run("expiry", func(b *testing.B) { countWrites(ctx, b, func(int) int { return 0 }) })
}

// countWrites fills the store, and then replaces its packs. pick chooses which of n goes next, the oldest being 0.
func countWrites(ctx context.Context, b *testing.B, pick func(n int) int) {
	d := mountDisksOf(b, scaledDisks, fmt.Sprint(scaledDisk+scaledReserve), "-m 0 -J size=16 -N 16384")
	d.env = []string{
		"WEEDD_MASTER_VOLUME_SIZE_LIMIT=" + scaledVolume, "WEEDD_MASTER_CODE_AFTER=1s", "WEEDD_S3_GARBAGE_AFTER=1s", "WEEDD_VOLUME_REPAIR_RATE=0B",
		fmt.Sprint("WEEDD_DISKS_SURVIVE=", *writesCopies-1),
	}
	d.stores++
	p := d.startAt(ctx, b, diskPrograms(b)[0], filepath.Join(d.dir, "disk{1...6}")).nodes[0]
	var live []int
	uploaded, noise := 0, content(scaledPack)
	for round := range 3 { // the first one fills the store, and the second lets garbage gather
		before, fullest := writtenForVolumes(b, d), 0.0
		for fortnight := range turnover {
			if round > 0 {
				live = deletePacks(ctx, b, p, live, pick)
			}
			var uploads errgroup.Group
			uploads.SetLimit(8)
			for range livePacks / turnover {
				name, pack := fmt.Sprint("/pack", uploaded), stamp(slices.Clone(noise), int64(uploaded))
				uploads.Go(func() error {
					return p.retry(ctx, func(ctx context.Context) error {
						_, err := p.callS3(ctx, http.MethodPut, name, pack)
						return err
					})
				})
				live, uploaded = append(live, uploaded), uploaded+1
			}
			must(b, uploads.Wait())
			if round > 0 || fortnight == turnover-1 {
				awaitRest(ctx, b, p)
			}
			space, err := vfs.OS{}.Space(filepath.Join(d.dir, "disk1"))
			must(b, err)
			fullest = max(fullest, float64(space.All-space.Free)/float64(space.All))
		}
		written := writtenForVolumes(b, d) - before
		fmt.Printf("%s, %d copies, after %d turnovers: %.1f bytes written for each uploaded; a disk was up to %.0f %% full\n",
			b.Name(), *writesCopies, round, float64(written)/(livePacks/turnover*turnover*scaledPack), 100*fullest)
	}
}

// writtenForVolumes estimates what all disks have written from those without a master. The metadata is left out, since
// it is not scaled down.
func writtenForVolumes(b *testing.B, d *disks) (sum int64) {
	masters := weeddcluster.MastersToSurvive(*writesCopies - 1)
	for i := masters; i < d.count; i++ {
		const sectorsWritten = 6
		sum += 512 * d.stat(b, i)[sectorsWritten]
	}
	return sum * int64(d.count) / int64(d.count-masters)
}

// deletePacks deletes the packs of a fortnight, and returns those that are left.
func deletePacks(ctx context.Context, b *testing.B, p *process, live []int, pick func(n int) int) []int {
	request := []byte("<Delete>")
	for range livePacks / turnover {
		i := pick(len(live))
		request = fmt.Appendf(request, "<Object><Key>pack%d</Key></Object>", live[i])
		live = slices.Delete(live, i, i+1)
	}
	must(b, p.retry(ctx, func(ctx context.Context) error {
		_, err := p.callS3(ctx, http.MethodPost, "?delete", append(request, "</Delete>"...))
		return err
	}))
	return live
}

// awaitRest waits until the store has done the work of a fortnight: it has hardly written to the disks for three seconds.
func awaitRest(ctx context.Context, b *testing.B, p *process) {
	recent := []int64{sumOfMembers(b, p, "io", "write_bytes")}
	for len(recent) < 7 || recent[len(recent)-1]-recent[len(recent)-7] > 2*mib {
		if !pace.Sleep(ctx, time.Second/2) {
			b.Fatal(ctx.Err())
		}
		recent = append(recent, sumOfMembers(b, p, "io", "write_bytes"))
	}
}
