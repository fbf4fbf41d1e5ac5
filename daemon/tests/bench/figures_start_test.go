//go:build e2e

package main

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"weedd/daemon/diskset"
	"weedd/volume"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	volumestore "weedd/volume/store"
	"weedd/volume/store/volumedir"
)

var startVolumes = flag.Int("start-volumes", 1656, "volumes with which BenchmarkHardDisks starts a host; so many of 30 GiB fill four disks of 20 TB with 4+2 shards")

// blobsPerVolume is how many blobs of 4 MiB fill a volume.
const blobsPerVolume = 30 << 10 / 4

// startOnHardDisks starts a host whose four disks each have the index of every volume, as with shards. Short records
// stand in for the blobs.
func startOnHardDisks(ctx context.Context, b *testing.B, weedd program) {
	d := mountHardDisks(b, 4)
	d.env = []string{"WEEDD_MASTER_VOLUME_SIZE_LIMIT=1MiB", "WEEDD_MASTER_CODE_AFTER=0s"}
	d.stores++
	p := d.startAt(ctx, b, weedd, filepath.Join(d.dir, "disk{1...4}")).nodes[0]
	must(b, sh(nil, `curl --fail-with-body --silent "http://$1/vol/grow?collection=full&replication=003&count=$2" >/dev/null`, p.Master, fmt.Sprint(*startVolumes)))
	p.weedd(ctx, b, "status", "--whole", "--wait", "5m")
	must(b, testkit.Stop(&p.Process))
	records := standInRecords(b)
	for i := range d.count {
		appendToAll(b, filepath.Join(diskset.NodeDir(d.path(i)), "volumes"), records)
	}
	p.Start(b) // it closes the volumes, and makes the first scrub
	p.weedd(ctx, b, "status", "--whole", "--wait", "20m")
	must(b, testkit.Stop(&p.Process))

	must(b, sh(nil, `for disk in "$1"/disk*; do image=$(losetup -nO BACK-FILE "$(findmnt -no SOURCE "$disk")"); umount "$disk"; mount -o loop,noinit_itable "$image" "$disk"; done`, d.dir))
	d.setSlower(1)
	began, work := time.Now(), d.watch()
	p.Start(b)
	p.weedd(ctx, b, "status", "--whole", "--wait", "20m")
	fmt.Printf("\n%d volumes of %d blobs on each of four disks: whole after %.0f s and %d seeks of one disk, with %d MiB\n", *startVolumes, blobsPerVolume,
		time.Since(began).Seconds(), work()[0].Seeks, (sumOfMembers(b, p, "smaps_rollup", "Pss_Anon"))>>10)
	fmt.Printf("  and %d MiB of mapped files\n", sumOfMembers(b, p, "smaps_rollup", "Pss_File")>>10)
}

func standInRecords(b *testing.B) (records []byte) {
	for i := range blobsPerVolume {
		n := needle.Needle{Key: volume.Key(1 + i*6), Cookie: 1, Data: make([]byte, 100), AppendedAt: uint64(time.Now().UnixNano()/1e9*1e9) + uint64(i)}
		var err error
		records, err = needle.Append(records, &n)
		must(b, err)
	}
	return records
}

// appendToAll appends records to each volume of the collection "full" in a directory whose node has stopped.
func appendToAll(b *testing.B, dir string, records []byte) {
	s, err := volumestore.Open(volumestore.Options{FS: vfs.OS{}, Dirs: []volumedir.Config{{Path: dir}}})
	must(b, err)
	for _, served := range s.AllServed() {
		if v, ok := served.(*volumestore.Volume); ok && v.Spec().Collection == "full" {
			must(b, v.Append(records))
			end, err := v.Sync()
			must(b, err)
			v.Publish(end)
		}
	}
	must(b, s.Close())
}
