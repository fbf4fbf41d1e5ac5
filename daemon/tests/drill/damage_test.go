//go:build e2e

package drill

import (
	"errors"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"weedd/volume/base/vfs"
	"weedd/volume/needle"
)

// This file has the faults that destroy stored bytes. Each ends with assess, which finds the
// files that no store could save.

func loseDisk(w *world, h *host, s step) {
	d := choose(s.pick, w.server(h).disks...)
	d.dead = true
	d.apply()
	w.files.assess()
}

// wipeDisk leaves an empty file system in the place of a disk.
func wipeDisk(w *world, h *host, s step) {
	h = w.server(h)
	h.powerOff()
	choose(s.pick, h.disks...).replace(h.seed())
	w.startLater(s.lasts, h)
	w.files.assess()
}

// swapDisks exchanges two disks, of one host or of two.
func swapDisks(w *world, h *host, s step) {
	h = w.server(h)
	other := w.server(choose(s.pick/3, w.present()...))
	a, b := choose(s.pick, h.disks...), choose(s.pick+1, other.disks...)
	for _, h := range []*host{h, other} {
		h.kill()
		w.startLater(s.lasts, h)
	}
	a.medium, b.medium = b.medium, a.medium
	if h != other { // each loses a disk suddenly, and gets copies that their volumes go on without (limit 9)
		h.wasLeftBehind, other.wasLeftBehind = true, true
	}
}

// volumeFiles returns the files of volumes on a disk that are not empty, and their names in order.
func volumeFiles(d *disk) (files map[string][]byte, names []string) {
	synctest.Wait() // the bytes stay as they are until time passes
	files = d.fs.Files()
	maps.DeleteFunc(files, func(name string, data []byte) bool {
		_, ok := volumeOf(name)
		return !ok || path.Dir(name) != "/" || len(data) == 0
	})
	return files, slices.Sorted(maps.Keys(files))
}

// victim returns a disk of h with its files, and the names among which a fault chooses: in half
// of the cases those of shards, if h has any.
func victim(h *host, pick int) (d *disk, files map[string][]byte, names []string) {
	for i := range h.disks {
		d = choose(pick/2+i, h.disks...)
		files, names = volumeFiles(d)
		if pick%2 == 1 {
			return d, files, names
		}
		if shards := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !shardFile.MatchString(name) }); len(shards) > 0 {
			return d, files, shards
		}
	}
	return d, files, names
}

// removeFiles removes a volume's shards, its data or all its files from a disk. In a third of the
// cases the daemon is killed before it can write them back.
func removeFiles(w *world, h *host, s step) {
	d, _, names := victim(w.server(h), s.pick)
	if len(names) == 0 {
		return
	}
	base := baseOf(choose(s.pick/6, names...))
	d.removed = append(d.removed, base)
	for _, name := range names {
		if baseOf(name) == base && (s.pick%5 == 0 || holdsRecords(name)) {
			w.journal.note("rm %s%s", d.path, name)
			d.fs.Unlink(name)
		}
	}
	if s.pick%3 == 0 {
		w.blame(died)
		kill(w, w.server(h), step{lasts: time.Second})
	}
	w.files.assess()
}

// flipByte damages a file's data in a log, a shard, or one of a volume's small files. It spares
// the headers of records in a log, which no checksum of the format covers (limit 17).
func flipByte(w *world, h *host, s step) {
	d, files, names := victim(w.server(h), s.pick)
	if s.pick%5 != 0 {
		names = slices.DeleteFunc(names, func(name string) bool { return !holdsRecords(name) })
	}
	if len(names) == 0 {
		return
	}
	name := choose(s.pick/6, names...)
	at := int64(s.pick*7919) % int64(len(files[name]))
	switch {
	case strings.HasSuffix(name, ".dat"), strings.HasSuffix(name, ".wlog"):
		records := withRows(parseLog(files[name]), files[baseOf(name)+".idx"])
		records = slices.DeleteFunc(records, func(r record) bool { return r.content == gone })
		if len(records) == 0 {
			return
		}
		r := choose(s.pick, records...)
		at = r.dataAt + at%int64(r.content.size)
		if !writeBack(d, baseOf(name)+".idx") {
			return
		}
	case !holdsRecords(name):
		id, _ := volumeOf(name)
		d.broken[baseOf(name)] = true
		w.files.breakCopy(id)
		w.objects.breakCopy(id)
	}
	w.journal.note("flip byte %d of %s%s", at, d.path, name)
	d.fs.Flip(name, at)
	w.files.latent = true
	w.files.assess()
}

// tearTails is a power cut that leaves an intact record behind a torn one in each log of h. The clients are too few to
// cause that often. The record repeats the last one, so the disks have no other files than before.
func tearTails(w *world, h *host, s step) {
	h = w.server(h)
	h.powerOff()
	for _, d := range h.disks {
		files, names := volumeFiles(d)
		for _, name := range names {
			log := files[name]
			records := parseLog(log)
			if path.Ext(name) != ".dat" || len(records) == 0 {
				continue
			}
			last := records[len(records)-1]
			tail := slices.Concat(make([]byte, 64), log[last.dataAt-needle.DataOffset:last.end])
			err := vfs.Change(d.fs, name, os.O_RDWR, func(f vfs.File) error { _, err := f.WriteAt(tail, int64(len(log))); return err })
			w.journal.note("tear the tail of %s%s: %v", d.path, name, err)
		}
	}
	w.startLater(s.lasts, h)
}

// flipAllCopies damages some data in each log that has it.
func (w *world) flipAllCopies(of content) {
	for _, h := range w.present() {
		for _, d := range h.disks {
			files, names := volumeFiles(d)
			for _, name := range slices.DeleteFunc(names, func(name string) bool { return path.Ext(name) != ".dat" }) {
				for _, r := range parseLog(files[name]) {
					if r.content == of && writeBack(d, baseOf(name)+".idx") {
						w.journal.note("flip byte %d of %s:%s%s", r.dataAt, h, d.path, name)
						d.fs.Flip(name, r.dataAt)
					}
				}
			}
		}
	}
	w.files.latent = true
	w.files.assess()
}

// rowSize is the length of a row of .idx.
const rowSize = 16

// withRows returns the first records, as far as the index has their rows. A power cut can leave rows of zeros.
func withRows(records []record, index []byte) []record {
	for i := range records {
		if len(index) < (i+1)*rowSize || !slices.ContainsFunc(index[i*rowSize:][:8], func(b byte) bool { return b != 0 }) {
			return records[:i]
		}
	}
	return records
}

// writeBack syncs an index, as the kernel does within half a minute. Bytes decay later than that.
// Without its row, recovery cannot tell a damaged record from a torn one (R4, limit 10).
func writeBack(d *disk, index string) bool {
	if d.failing != nil || d.delay > 0 {
		return false
	}
	f, err := d.fs.OpenFile(index, os.O_RDONLY)
	return err == nil && errors.Join(f.Sync(), f.Close()) == nil
}

// loseHost destroys h. The operator installs another host in its place, at a new address.
func loseHost(w *world, h *host, s step) {
	h.powerOff()
	h.lost = true
	roles := map[bool]string{true: "m"}[h.master] + map[bool]string{true: "v"}[h.server]
	w.startLater(s.lasts, w.newHost(roles, h.rack))
	if h.master {
		w.blame(stateLost)
		h.noteMetadataLost()
	}
	w.files.assess()
}

// wipeHost installs h anew, with empty disks.
func wipeHost(w *world, h *host, s step) {
	h.powerOff()
	h.install()
	h.noteMetadataLost()
	w.startLater(s.lasts, h)
	w.files.assess()
}

// loseDataDir installs h anew, and keeps the disks with its volumes.
func loseDataDir(w *world, h *host, s step) {
	h.powerOff()
	h.emptyDataDir()
	h.noteMetadataLost()
	w.startLater(s.lasts, h)
	w.files.assess()
}

// loseMasters is loseDataDir for all masters, all masters but h, or all hosts.
func loseMasters(w *world, h *host, s step) {
	for _, other := range w.present() {
		if choose(s.pick, other.master, other.master && other != h, true) {
			loseDataDir(w, other, step{lasts: min(s.lasts, 3*time.Second)})
		}
	}
}

// restoreHost puts h back to its snapshot. In half of the cases the others have a power cut
// meanwhile, and return at the same time or later.
func restoreHost(w *world, h *host, s step) {
	if h.snapshot == nil {
		return
	}
	others := slices.DeleteFunc(w.present(), func(o *host) bool { return !o.master || o == h })
	isCurrent := func(o *host) bool { return o.process != nil && time.Since(o.startedAt) > noticeTime }
	mayFindOutdatedMajority := len(others) == 0 || slices.ContainsFunc(others, func(o *host) bool { return o.process == nil })
	if s.pick%2 == 0 {
		for _, other := range w.present() {
			if other != h {
				powerCut(w, other, step{lasts: min(s.lasts, 20*time.Second)})
			}
		}
		s.lasts = time.Second
	}
	h.powerOff()
	h.reap()
	// No excuse: this only records the fault.
	w.catalogRestored = w.catalogRestored || h.master && mayFindOutdatedMajority && !slices.ContainsFunc(others, isCurrent)
	h.root = h.snapshot.root.Snapshot(0)
	w.must(errors.Join(copyDir(h.raftDir(), h.snapshot.raft), copyDir(h.metadataDir(), h.snapshot.metadata)))
	if h.master {
		w.masterRestoredAt = time.Now()
		w.allowForgetting(h.snapshot.metadataKeptUntil)
	}
	for i := range h.disks {
		h.restoreDisk(i)
	}
	w.startLater(s.lasts, h)
	w.files.assess()
}

func restoreDisk(w *world, h *host, s step) {
	if h.snapshot == nil || !h.server {
		return
	}
	h.powerOff()
	h.restoreDisk(s.pick % len(h.disks))
	h.diskRestored = true
	w.startLater(s.lasts, h)
	w.files.assess()
}
