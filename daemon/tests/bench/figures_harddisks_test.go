//go:build e2e

package main

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/harddisk"
)

var (
	hardClients = flag.Int("hard-clients", 8, "clients of BenchmarkHardDisks")
	hardTurn    = flag.Duration("hard-turn", 25*time.Second, "how long they begin new uploads")
)

const (
	backupObject = 16 * mib // the size of the packs of restic
	packsPrefix  = "packs"
)

// BenchmarkHardDisks measures one host with modelled hard disks, beside the MinIO that E2E_MINIO names. Any error of a
// request ends it. It needs root, and keeps the disks in memory.
func BenchmarkHardDisks(b *testing.B) {
	requireOwnNetwork(b)
	must(b, sh(nil, "ip link set lo up"))
	ctx, stop := signal.NotifyContext(b.Context(), os.Interrupt, syscall.SIGTERM) // so that the disks are unmounted
	defer stop()
	programs := diskPrograms(b)
	for name, slower := range map[string]float64{"sound": 1, "slow": 10} {
		b.Run(name, func(b *testing.B) {
			fmt.Printf("\nobjects of 16 MiB, %d at once, on four disks with 1/%v of the usual speed\n", *hardClients, slower)
			for _, with := range programs {
				b.Run(with.name, func(b *testing.B) { transferOnHardDisks(ctx, b, mountHardDisks(b, 4), with, slower) })
			}
		})
	}
	for _, losses := range []string{"1", "2"} {
		b.Run("survive/"+losses, func(b *testing.B) {
			const slower = 4 // so that the disks are the limit
			fmt.Printf("\nthe same on six disks with 1/%d of the usual speed, and disks_survive = %s\n", slower, losses)
			d := mountHardDisks(b, 6)
			d.env = []string{"WEEDD_DISKS_SURVIVE=" + losses}
			transferOnHardDisks(ctx, b, d, programs[0], slower)
		})
	}
	b.Run("rebuild/copies", func(b *testing.B) { rebuildOnHardDisks(ctx, b, programs[0], 4, false) })
	b.Run("rebuild/shards", func(b *testing.B) { rebuildOnHardDisks(ctx, b, programs[0], 6, true) })
	b.Run("start", func(b *testing.B) { startOnHardDisks(ctx, b, programs[0]) })
}

// hardDisks are disks whose images are as slow as their models. Those take no time at first.
type hardDisks struct {
	*disks
	size   int64 // of each
	models []*harddisk.Disk
}

func mountHardDisks(b *testing.B, count int) *hardDisks { return mountHardDisksOf(b, count, 200<<30) }

func mountHardDisksOf(b *testing.B, count int, size int64) *hardDisks {
	d := &hardDisks{disks: &disks{dir: scratchDir(b, *keptDir), count: count}, size: size}
	must(b, sh(nil, `mkdir "$1/images"; mount -t tmpfs -o size=75% none "$1/images"`, d.dir))
	b.Cleanup(func() { must(b, sh(nil, `umount --lazy "$1/images"`, d.dir)) })
	for i := range count {
		d.mountBlank(b, d.path(i))
	}
	return d
}

func (d *hardDisks) path(i int) string { return filepath.Join(d.dir, fmt.Sprint("disk", i+1)) }

// mountBlank mounts a further disk at path.
func (d *hardDisks) mountBlank(b *testing.B, path string) *harddisk.Disk {
	model, name := harddisk.New(0), filepath.Join(d.dir, "images", fmt.Sprint(len(d.models)))
	must(b, sh(nil, `truncate --size "$3" "$1"; mkdir -p "$1.slow" "$2"
		mkfs.ext4 -q -T largefile -J size=64 -E lazy_itable_init=1,lazy_journal_init=1 "$1"`, name, path, fmt.Sprint(d.size)))
	image, err := os.OpenFile(name, os.O_RDWR, 0)
	must(b, err)
	unmount, err := model.Mount(image, name+".slow")
	must(b, err)
	must(b, sh(nil, `mount -o loop,noinit_itable,no_prefetch_block_bitmaps "$1.slow/disk" "$2"`, name, path))
	b.Cleanup(func() {
		model.SetSlower(0)
		must(b, sh(nil, `! mountpoint -q "$1" || umount --lazy "$1"`, path))
		must(b, new(process).retry(context.Background(), func(context.Context) error { return unmount() })) // killed processes may not be gone yet
		must(b, image.Close())
	})
	d.models = append(d.models, model)
	return model
}

func (d *hardDisks) setSlower(slower float64) {
	for _, m := range d.models {
		m.SetSlower(slower)
	}
}

// watch returns a function that tells the work of each disk since now.
func (d *hardDisks) watch() func() []harddisk.Work {
	var before []harddisk.Work
	for _, m := range d.models {
		before = append(before, m.Work())
	}
	return func() (work []harddisk.Work) {
		for i, was := range before {
			now := d.models[i].Work()
			work = append(work, harddisk.Work{Seeks: now.Seeks - was.Seeks, Read: now.Read - was.Read, Written: now.Written - was.Written, Busy: now.Busy - was.Busy})
		}
		return work
	}
}

// dropCaches makes the next reads go to the disks.
func (d *hardDisks) dropCaches() {
	for i := range d.count {
		_ = filepath.WalkDir(d.path(i), func(path string, _ fs.DirEntry, _ error) error {
			_ = vfs.Change(vfs.OS{}, path, os.O_RDONLY, func(f vfs.File) error { // the store may have removed it
				f.DropCache(0, 0)
				return nil
			})
			return nil
		})
	}
}

func transferOnHardDisks(ctx context.Context, b *testing.B, d *hardDisks, with program, slower float64) {
	c := d.start(ctx, b, with).nodes
	d.setSlower(1)
	must(b, c.storeObjects(ctx, b.Logf, "first", backupObject, 2**hardClients)) // a new store makes its first files
	d.setSlower(slower)
	measure := func(what string, l *lane, turn time.Duration) {
		began, work := time.Now(), d.watch()
		res, err := drive(ctx, []*lane{l}, *hardClients, http.StatusOK, turn, 0)
		must(b, err)
		count := float64(res.Count())
		took, seeks, busy := time.Since(began), 0.0, ""
		for _, w := range work() {
			seeks += float64(w.Seeks)
			busy += fmt.Sprintf(" %.0f", 100*w.Busy.Seconds()/took.Seconds())
		}
		fmt.Printf("  %-6s %-9s %5.1f MB/s; %.0f seeks for each; the disks are busy for%s %% of the time\n",
			with.name, what, count*backupObject/1e6/took.Seconds(), seeks/count, busy)
	}
	uploads := c.putLane(packsPrefix, backupObject)
	measure("uploads", uploads, *hardTurn)
	d.dropCaches()
	downloads := c.readLane(http.MethodGet, packsPrefix, 1, backupObject)
	downloads.object, downloads.head = uploads.object, newObjectSigner(http.MethodGet, packsPrefix, 0, nil, time.Now()).head // each one once
	downloads.limit, downloads.finite = uploads.count.Load(), true
	measure("downloads", downloads, 2**hardTurn)
}
