//go:build e2e

package interop

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/volume/base/testkit"
)

// The state of a SeaweedFS cluster after years of use. Hosts 1 and 2 are in one rack, so
// they have the copies of 001.
var (
	plain    = collection{"plain", "001", ""}
	single   = collection{"single", "000", ""}
	racks    = collection{"racks", "010", ""}
	ending   = collection{"ending", "001", "80y"}
	vacuumed = collection{"vacuumed", "001", ""}
	readonly = collection{"readonly", "001", ""} // every copy is marked read-only
	marked   = collection{"marked", "001", ""}   // the copy on host 2 is marked read-only, and lacks later writes
	behind   = collection{"behind", "001", ""}   // host 2 was away when files were deleted
	surplus  = collection{"surplus", "001", ""}  // host 3 has an additional old copy
	twice    = collection{"twice", "000", ""}    // two hosts have it, each with its own changes
	coded    = collection{"coded", "001", ""}    // in shards, on all hosts

	collections = []collection{plain, single, racks, ending, vacuumed, readonly, marked, behind, surplus, twice, coded}
)

// fill creates that cluster, with each kind of file the given number of times, and stops
// it.
func (w *seaweedfs) fill(t *testing.T, times int) []file {
	t.Helper()
	w.start(t)
	files := []file{w.addLarge(t, single)}
	for _, c := range collections {
		for i := range times * len(kinds) {
			files = append(files, c.add(t, master(0), kinds[i%len(kinds)], fmt.Sprint(c.name, i)))
		}
	}
	id := func(c collection) string { return volumeOf(files, c) }
	for _, c := range collections {
		w.change(t, files, c, w.holders(t, id(c))[0], "")
	}
	t.Log(w.shell(t, "volume.vacuum -garbageThreshold=0.0001 -volumeId="+id(vacuumed),
		"volume.mark -readonly -node="+w.node(0)+" -volumeId="+id(readonly),
		"volume.mark -readonly -node="+w.node(1)+" -volumeId="+id(readonly),
		"volume.mark -readonly -node="+w.node(1)+" -volumeId="+id(marked)))
	w.encode(t, id(coded))
	w.judge(t, "in SeaweedFS", files)

	w.change(t, files, behind, 0, "type=replicate")
	w.change(t, files, marked, 0, "type=replicate")
	w.stop(t)
	old, one := t.TempDir(), w.holders(t, id(twice))[0]
	other := (one + 1) % hosts
	w.copyVolume(t, id(surplus), old)
	w.copyVolume(t, id(twice), w.disks[other][0])
	w.start(t)
	w.change(t, files, surplus, 0, "")
	w.change(t, files[:len(files)/2], twice, one, "type=replicate")
	w.change(t, files[len(files)/2:], twice, other, "type=replicate")
	w.stop(t)
	run(t, "", "sh", "-c", "mv "+old+"/* "+w.disks[2][0])
	w.limitShardsOfHost2(t, id(coded))
	return files
}

// limitShardsOfHost2 moves shards to a directory of another host, so that the
// volume survives the loss of host 2. How ec.encode spreads them varies from run to run.
func (w *seaweedfs) limitShardsOfHost2(t *testing.T, id string) {
	t.Helper()
	const parity = 4
	const anyShard = ".ec[01][0-9]"
	filesIn := func(disks []string, ext string) (all []string) {
		for _, disk := range disks {
			files, _ := filepath.Glob(filepath.Join(disk, coded.name+"_"+id+ext))
			all = append(all, files...)
		}
		return all
	}
	shards, others := filesIn(w.disks[1], anyShard), filesIn(slices.Concat(w.disks[0], w.disks[2]), anyShard)
	to := w.disks[0][0]
	if len(others) > 0 {
		to = filepath.Dir(others[0])
	} else { // host 1 needs the files that go with shards, too
		for _, ext := range []string{".ecx", ".ecj", ".vif"} {
			for _, file := range filesIn(w.disks[1], ext) {
				run(t, "", "cp", file, to)
			}
		}
	}
	for _, shard := range shards[min(len(shards), parity):] {
		run(t, "", "mv", shard, to)
	}
}

// encode puts the collection coded into shards. ec.encode passes over a volume until a heartbeat
// has told the master its size.
func (w *seaweedfs) encode(t *testing.T, id string) {
	t.Helper()
	testkit.AwaitWithin(t, 3*time.Minute, "volume "+id+" is in shards", func() error {
		said := w.shell(t, "ec.encode -force -fullPercent=0 -quietFor=0s -collection="+coded.name)
		for _, disk := range slices.Concat(w.disks[:]...) {
			if shards, _ := filepath.Glob(filepath.Join(disk, coded.name+"_"+id+".ec0*")); len(shards) > 0 {
				return nil
			}
		}
		return errors.New(said)
	})
}

// judge checks the files at every volume server of SeaweedFS.
func (w *seaweedfs) judge(t *testing.T, when string, files []file) {
	t.Helper()
	if olderThan(t, tested) {
		t.Logf("%s SeaweedFS's own reads from shards need 4.%d: 4.18 fails some, and serves files that weedd has deleted", notChecked, tested)
		files = slices.DeleteFunc(slices.Clone(files), func(f file) bool { return f.In == coded.name })
	}
	judge(t, when, each(volume), files)
}

// volumeOf returns the volume in which SeaweedFS put the files of a collection.
func volumeOf(files []file, c collection) string {
	return files[slices.IndexFunc(files, func(f file) bool { return f.In == c.name })].volume()
}

// change overwrites every third file of a collection and deletes every third, at one
// host. With type=replicate only the copy there learns of it, as if the others were away.
func (w *seaweedfs) change(t *testing.T, files []file, c collection, host int, query string) {
	t.Helper()
	for i := range files {
		f := &files[i]
		if f.In != c.name || f.Want == gone {
			continue
		}
		switch i % 3 {
		case 0:
			if status := f.overwrite(t, volume(host), query, fmt.Sprint("again, at ", time.Now().UnixNano())); status != http.StatusCreated {
				t.Errorf("SeaweedFS does not overwrite %+v: %d", f, status)
			}
		case 1:
			if status := f.remove(t, volume(host), query); status != http.StatusAccepted {
				t.Errorf("SeaweedFS does not delete %+v: %d", f, status)
			}
		}
	}
}

// holders returns the hosts that have a volume in their directories.
func (s *site) holders(t *testing.T, id string) (hosts []int) {
	t.Helper()
	for host, disks := range s.disks {
		for _, disk := range disks {
			if found, _ := filepath.Glob(filepath.Join(disk, "*_"+id+".dat")); len(found) > 0 {
				hosts = append(hosts, host)
			}
		}
	}
	if len(hosts) == 0 {
		t.Fatalf("volume %s is nowhere", id)
	}
	return hosts
}

// copyVolume copies the files of a volume from its first holder into a directory.
func (s *site) copyVolume(t *testing.T, id, to string) {
	t.Helper()
	for _, dir := range s.folders(s.holders(t, id)[0]) {
		if found, _ := filepath.Glob(filepath.Join(dir, "*_"+id+".*")); len(found) > 0 {
			run(t, "", "cp", append([]string{"-p"}, append(found, to)...)...)
		}
	}
}

// addLarge uploads a file in chunks, with SeaweedFS's own tool.
func (w *seaweedfs) addLarge(t *testing.T, c collection) file {
	t.Helper()
	data := []byte(strings.Repeat("a large file, of which each line is as the one before\n", 50_000))
	path := filepath.Join(w.dir, "large.log")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	out := run(t, "", w.binary, "upload", "-master="+w.shellAddress(), "-collection="+c.name, "-replication="+c.replication, "-maxMB=1", path)
	var stored []struct{ FID string }
	if err := json.Unmarshal([]byte(out[strings.Index(out, "["):]), &stored); err != nil || len(stored) != 1 {
		t.Fatalf("weed upload: %v %s", err, out)
	}
	f := file{FID: stored[0].FID, In: c.name, What: "a file in chunks"}
	f.learn(t, volume(0), data)
	return f
}
