package store

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/store/format"
)

// someFiles writes files to all copies, and returns them.
func someFiles(t *testing.T, copies ...*Volume) map[volume.Key][]byte {
	files := map[volume.Key][]byte{}
	for k := volume.Key(1); k <= 20; k++ {
		files[k] = bytes.Repeat([]byte{byte(k), 1, 2}, int(k)*500)
		(&holders{copies: copies}).append(t, record(t, copies[0], k, files[k]))
	}
	for _, v := range copies {
		must(t, v.AddEpoch(volume.EpochStart{Epoch: 3, Start: v.End()}))
		must(t, v.Checkpoint())
	}
	return files
}

// removeMatches removes the files of /d that match a pattern, as another program would.
func removeMatches(t *testing.T, fs vfs.FS, pattern string) {
	names, err := fs.ReadDir("/d")
	must(t, err)
	for _, name := range names {
		if is, _ := filepath.Match(pattern, name); is {
			must(t, fs.Remove("/d/"+name))
		}
	}
	must(t, fs.SyncDir("/d"))
}

// watch runs Watch until the test ends, and returns a function that waits for its next look
// at the files.
func watch(t *testing.T, s *Store) (look func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	watching.Go(func() { s.Watch(ctx, func([]Served) {}) })
	cleanup(t, func() { cancel(); watching.Wait() })
	return func() {
		time.Sleep(fileCheckEvery)
		synctest.Wait()
	}
}

// afterPowerCut opens what a power cut leaves of volume 7.
func afterPowerCut(t *testing.T, fs *faultfs.FS, change ...func(*Options)) *Volume {
	s := openStore(t, fs.Crash(0), change...)
	v, err := s.Volume(7)
	if err != nil || len(v.Epochs()) != 1 {
		t.Fatalf("the copy is gone: %v; set aside: %v", err, s.Aside())
	}
	v.Publish(v.Durable())
	return v
}

func TestRemovedFilesAreWrittenBack(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"7.dat", "7.idx", "7.wcopy", "7.*"} {
		t.Run(pattern, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs, s, v := newVolume(t)
				files, look := someFiles(t, v), watch(t, s)
				removeMatches(t, fs, pattern)
				look()
				files[21] = []byte("written afterwards")
				must(t, write(v, record(t, v, 21, files[21])))
				must(t, v.Checkpoint())
				if r := v.Health().Removed; r.Files != "" || len(s.Aside()) > 0 {
					t.Errorf("%+v; set aside: %v", r, s.Aside())
				}
				must(t, fullCheck(fs, v))
				v = afterPowerCut(t, fs)
				for k, data := range files {
					expect(t, v, k, data)
				}
			})
		})
	}
}

func TestWhatACrashLeavesOfAWriteBackIsSetAside(t *testing.T) {
	t.Parallel()
	fs, _, v := newVolume(t)
	someFiles(t, v)
	start := fs.Files()["/d/7.dat"][:5000]
	removeMatches(t, fs, "7.*")
	must(t, vfs.Write(fs, "/d/7.dat.tmp", start))
	fs = fs.Kill()
	aside := openStore(t, fs).Aside()
	if len(aside) != 1 || !bytes.Equal(fs.Files()[aside[0].Path+"/7.dat"], start) || fs.Files()["/d/7.dat.tmp"] != nil {
		t.Errorf("set aside: %v", aside)
	}
}

// More shards are removed than the volume can spare, and all of its other files, too.
func TestRemovedShardsAreWrittenBack(t *testing.T) {
	t.Parallel()
	h, disks := newHolders(t, 3)
	files := someFiles(t, h.copies...)
	c := volume.Coding{End: h.copies[0].Committed(), Data: 4, Parity: 2}
	for i, v := range h.copies {
		must(t, v.Coder().EncodeShards(t.Context(), c, 0b11<<(2*i), nil))
		must(t, v.Coder().Shed())
	}
	files[5] = nil
	h.append(t, tombstone(t, h.copies[0], 5))
	for i, v := range h.copies {
		removeMatches(t, disks[i], []string{"7.ec00", "7.ec0?", "7.*"}[i])
		var found []Damage
		must(t, v.Scrubber().Scrub(t.Context(), ScrubOptions{Found: func(d Damage) { found = append(found, d) }}))
		if len(found) != 1 || !found[0].Repaired || !strings.Contains(found[0].What, format.ShardExt(2*i)) {
			t.Errorf("the scrub of copy %d found %+v", i, found)
		}
	}
	for i, v := range h.copies {
		h.copies[i] = afterPowerCut(t, disks[i], func(o *Options) { o.Small, o.RemoteShards = v.opts.Small, v.opts.RemoteShards })
	}
	for i, v := range h.copies {
		if here := v.Coding().Here; here != 0b11<<(2*i) {
			t.Errorf("copy %d has the shards %v", i, format.ShardList(here))
		}
		for k, data := range files {
			expect(t, v, k, data)
		}
	}
}

func TestAFileThatReplacedOneInUseIsSetAside(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fs, s, v := newVolume(t)
		files, look := someFiles(t, v), watch(t, s)
		must(t, vfs.Replace(fs, "/d/7.dat", []byte("from a backup")))
		look()
		aside := s.Aside()
		if len(aside) != 1 {
			t.Fatalf("set aside: %v", aside)
		}
		if b, err := vfs.ReadFile(fs, aside[0].Path+"/7.dat"); string(b) != "from a backup" {
			t.Errorf("the other file: %q, %v", b, err)
		}
		expect(t, afterPowerCut(t, fs), 20, files[20])
	})
}

func TestRemovedFilesAreReportedUntilThereIsSpaceForThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fs, s, v := newVolume(t)
		files, look := someFiles(t, v), watch(t, s)
		fs.SetSpace(vfs.Space{All: 1 << 40, Free: 100})
		removeMatches(t, fs, "7.dat")
		look()
		if r := v.Health().Removed; r.Files != "7.dat" || !strings.Contains(r.Err, "free") {
			t.Errorf("%+v", r)
		}
		expect(t, v, 20, files[20])
		fs.SetSpace(vfs.Space{All: 1 << 40, Free: 1 << 40})
		look()
		if r := v.Health().Removed; r != (volume.Removed{}) {
			t.Errorf("%+v", r)
		}
		expect(t, afterPowerCut(t, fs), 20, files[20])
	})
}

func TestFilesThatWereCutShortAreNoticed(t *testing.T) {
	t.Parallel()
	h, disks := newHolders(t, 1)
	v := h.copies[0]
	someFiles(t, v)
	must(t, v.Coder().EncodeShards(t.Context(), volume.Coding{End: v.Committed(), Data: 4, Parity: 2}, 0b11, nil))
	cut := func(name string) (was []byte) {
		was, err := vfs.ReadFile(disks[0], name)
		must(t, err)
		f, err := disks[0].OpenFile(name, os.O_RDWR|os.O_TRUNC)
		must(t, err)
		must(t, f.Close())
		v.opts.guard.findMissing(v)
		return was
	}
	for _, name := range []string{"/d/7.ec01", "/d/7.idx"} {
		was := cut(name)
		if len(v.opts.bad) == 0 {
			t.Errorf("no repair of %s was asked for", name)
		}
		for len(v.opts.bad) > 0 {
			<-v.opts.bad
		}
		must(t, v.Scrubber().Scrub(t.Context(), ScrubOptions{FromStart: true, Found: func(Damage) {}}))
		if now, err := vfs.ReadFile(disks[0], name); !bytes.Equal(now, was) {
			t.Errorf("%s was not repaired: %v", name, err)
		}
	}
	cut("/d/7.dat")
	if v.Failed() == nil {
		t.Error("a copy without its data has not failed")
	}
}

// The way into shards and back changes the names of files that are open.
func TestFilesThatTheStoreRenamesAreNotMissed(t *testing.T) {
	t.Parallel()
	h, disks := newHolders(t, 1)
	v := h.copies[0]
	someFiles(t, v)
	must(t, v.Coder().EncodeShards(t.Context(), volume.Coding{End: v.Committed(), Data: 4, Parity: 2}, 0b111111, nil))
	removeMatches(t, disks[0], "7.dat")
	if err := v.Coder().Shed(); err == nil {
		t.Error("a file without a name was shed; it would come back as a complete .dat")
	}
	must(t, v.opts.guard.restore(t.Context(), v))
	for i, step := range []func() error{v.Coder().Shed, func() error { return v.Coder().Restore(t.Context(), nil) }, v.Coder().RemoveShards} {
		must(t, step())
		if names := v.opts.guard.findMissing(v); len(names) > 0 {
			t.Errorf("after step %d: %v", i, names)
		}
	}
}

// The switch to rewritten files removes the mark while the shards are still in use.
func TestTheShardMarkIsNotMissedDuringWorkOnTheShards(t *testing.T) {
	t.Parallel()
	h, disks := newHolders(t, 1)
	v := h.copies[0]
	someFiles(t, v)
	must(t, v.Coder().EncodeShards(t.Context(), volume.Coding{End: v.Committed(), Data: 4, Parity: 2}, 0b111111, nil))
	v.coder.mu.cancelAndLock()
	removeMatches(t, disks[0], "7"+format.ExtShardMark)
	during := v.opts.guard.findMissing(v)
	v.coder.mu.Unlock()
	if after := v.opts.guard.findMissing(v); len(during) != 0 || len(after) != 1 {
		t.Errorf("missing during the work: %v; after it: %v", during, after)
	}
}
