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

	"weedd/volume/base/pace"
	"weedd/volume/base/vfs"
)

var (
	writesTurnover = flag.Duration("writes-turnover", 10*time.Minute, "in which BenchmarkWrites replaces as much as the store holds; it takes three of these")
	writesCopies   = flag.Int("writes-copies", 2, "of its open volumes")
)

// A store of 24 TB, scaled down. Each disk also has its reserve, which on so small a disk is an eighth.
const (
	scaledDisks  = 6
	scaledDisk   = 1 << 30
	scaledPack   = 256 << 10
	scaledVolume = "16MiB"
	livePacks    = scaledDisks * scaledDisk / 3 / scaledPack // half of what fits in 4+2 shards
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
	d := mountDisksOf(b, scaledDisks, fmt.Sprint(scaledDisk/1024*5/4, "K"), "-m 0 -J size=16 -N 16384")
	d.env = []string{"WEEDD_MASTER_VOLUME_SIZE_LIMIT=" + scaledVolume, "WEEDD_MASTER_CODE_AFTER=1s", "WEEDD_S3_GARBAGE_AFTER=1s", fmt.Sprint("WEEDD_DISKS_SURVIVE=", *writesCopies-1)}
	d.stores++
	p := d.startAt(ctx, b, diskPrograms(b)[0], filepath.Join(d.dir, "disk{1...6}")).nodes[0]
	var live []int
	uploaded, pack := 0, content(scaledPack)
	upload := func(count int, within time.Duration) {
		began := time.Now()
		for i := range count {
			pace.Sleep(ctx, time.Until(began.Add(within*time.Duration(i)/time.Duration(count))))
			_, err := p.callS3(ctx, http.MethodPut, fmt.Sprint("/pack", uploaded), stamp(pack, int64(uploaded)))
			must(b, err)
			live, uploaded = append(live, uploaded), uploaded+1
		}
	}
	upload(livePacks, *writesTurnover/2)
	const weeks = 14 // of one turnover, at 1 % a day
	for turnover := range 3 {
		before, fullest := sumOfMembers(b, p, "io", "write_bytes"), 0.0
		for range weeks {
			for range livePacks / weeks {
				i := pick(len(live))
				_, err := p.callS3(ctx, http.MethodDelete, fmt.Sprint("/pack", live[i]), nil)
				must(b, err)
				live = slices.Delete(live, i, i+1)
			}
			upload(livePacks/weeks, *writesTurnover/weeks)
			space, err := vfs.OS{}.Space(filepath.Join(d.dir, "disk1"))
			must(b, err)
			fullest = max(fullest, float64(space.All-space.Free)/scaledDisk)
		}
		written := sumOfMembers(b, p, "io", "write_bytes") - before
		fmt.Printf("%s, %d copies, turnover %d: %.1f bytes written for each uploaded; a disk was up to %.0f %% full\n",
			b.Name(), *writesCopies, turnover+1, float64(written)/(livePacks*scaledPack), 100*fullest)
	}
}
