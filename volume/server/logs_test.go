package server_test

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/bulk"
	"weedd/volume/needle"
	"weedd/volume/store/format"
)

// inBubble runs a test in fake time, beside the others.
func inBubble(t *testing.T, f func(*testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, f)
}

func prefixOf(log []byte) volume.LogPrefix {
	return volume.LogPrefix{End: int64(len(log)), Sum: needle.Checksum(log)}
}

func (n *node) describe(t *testing.T, id volume.ID, earlier ...volume.LogPrefix) bulk.Description {
	t.Helper()
	d, err := n.Logs().Describe(t.Context(), id, earlier)
	if err != nil {
		t.Fatalf("describe volume %d at %s: %v", id, n.id, err)
	}
	return d
}

// readLog returns the committed log, which must be as described.
func (n *node) readLog(t *testing.T, id volume.ID) []byte {
	t.Helper()
	var log bytes.Buffer
	d := n.describe(t, id)
	if err := n.Logs().ReadLog(t.Context(), id, volume.LogPrefix{}, d.Log, &log); err != nil || prefixOf(log.Bytes()) != d.Log {
		t.Fatalf("read the log %+v of volume %d at %s: %+v, %v", d.Log, id, n.id, prefixOf(log.Bytes()), err)
	}
	return log.Bytes()
}

// recordsOf decodes a log by the rules of store.Volume.Append.
func recordsOf(t *testing.T, log []byte) (records []*needle.Needle) {
	t.Helper()
	last := uint64(0)
	for rest := log[format.SuperBlockSize:]; len(rest) > 0; {
		n, length := new(needle.Needle), needle.Length(needle.ParseHeader(rest).Size, needle.V3)
		if err := n.DecodeStrict(rest[:length]); err != nil || n.AppendedAt <= last {
			t.Fatalf("record %d, appended at %d after %d: %v", len(records), n.AppendedAt, last, err)
		}
		records, last, rest = append(records, n), n.AppendedAt, rest[length:]
	}
	return records
}

// readFiles returns the data of the files that ReadFiles writes, by key.
func (n *node) readFiles(t *testing.T, id volume.ID) (map[int]string, bulk.Missing) {
	t.Helper()
	var log bytes.Buffer
	missing, err := n.Logs().ReadFiles(t.Context(), id, &log)
	if err != nil {
		t.Fatalf("read the files of volume %d at %s: %v", id, n.id, err)
	}
	files := map[int]string{}
	for _, r := range recordsOf(t, log.Bytes()) {
		files[int(r.Key)] = string(r.Data)
	}
	return files, missing
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

type writerFunc func([]byte) error

func (f writerFunc) Write(p []byte) (int, error) { return len(p), f(p) }

func TestEveryCopyInSyncGivesWhatWasAddedToTheLog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start2(t)
		a, b := c.node("a"), c.node("b")
		first := b.readLog(t, 7)
		a.mustPut(t, fileID(7, 6), strings.Repeat("long", 300<<10))
		second := b.describe(t, 7).Log
		if _, err := a.Delete(t.Context(), fileID(7, 1), 0); err != nil {
			t.Fatal(err)
		}
		other := volume.LogPrefix{End: second.End + 8, Sum: 1}
		d := b.describe(t, 7, prefixOf(first), other, second, volume.LogPrefix{End: 1 << 40})
		whole := a.readLog(t, 7)
		if d.Log != prefixOf(whole) || d.Files != 5 || !slices.Equal(d.Has, []bool{false, false, true, false}) {
			t.Errorf("%+v, want the log %+v", d, prefixOf(whole))
		}
		var added bytes.Buffer
		if err := b.Logs().ReadLog(t.Context(), 7, prefixOf(first), second, &added); err != nil || !bytes.Equal(added.Bytes(), whole[len(first):second.End]) {
			t.Errorf("%d bytes, %v", added.Len(), err)
		}
		wantError(t, "from other bytes", b.Logs().ReadLog(t.Context(), 7, other, d.Log, io.Discard), volume.ErrStale)
		wantError(t, "to other bytes", b.Logs().ReadLog(t.Context(), 7, second, other, io.Discard), volume.ErrStale)
		wantError(t, "backwards", b.Logs().ReadLog(t.Context(), 7, d.Log, second, io.Discard), volume.ErrBadRequest)

		b.fs.SetFault(func(op faultfs.Op) error {
			if op.Kind == faultfs.Read && strings.Contains(op.Path, "/7.") {
				t.Errorf("an unchanged volume costs a read of %s", op.Path)
			}
			return nil
		})
		if again := b.describe(t, 7, second, d.Log); !slices.Equal(again.Has, []bool{false, true}) {
			t.Errorf("%+v", again)
		}
	})
}

func TestACopyThatCannotConfirmItsLengthDescribesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start2(t)
		c.halt("a")
		_, err := c.node("b").Logs().Describe(t.Context(), 7, nil)
		wantError(t, "without the primary", err, volume.ErrUnavailable)
		_, err = c.node("b").Logs().Describe(t.Context(), 8, nil)
		wantError(t, "without a copy", err, volume.ErrNoVolume)
	})
}

func TestTheOnlyCopyIsBackedUpWithoutANewEpoch(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t, "a")
		c.master.grow(7, spec000, "a")
		c.open(7, 1)
		c.node("a").mustPut(t, fileID(7, 1), "x")
		want, epoch := c.node("a").readLog(t, 7), c.master.entry(7).Epoch
		c.halt("a")
		if got := c.boot("a", c.node("a").fs).readLog(t, 7); !bytes.Equal(got, want) || c.master.entry(7).Epoch != epoch {
			t.Errorf("after a restart: %d bytes, epoch %d", len(got), c.master.entry(7).Epoch)
		}
		if got := c.freezeDisk("a").readLog(t, 7); !bytes.Equal(got, want) {
			t.Errorf("frozen: %d bytes, want %d", len(got), len(want))
		}
	})
}

func TestAVolumeInShardsHasTheSameLog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := inShards(t, start(t, "a", "b", "c"), "a", "b", "c")
		before := w.node("a").readLog(t, 7)
		w.code()
		w.shed()
		w.remove("a", 3)
		w.node("a").flipAt(t, "/data/7.ec00", 100)
		if got := w.node("b").readLog(t, 7); !bytes.HasPrefix(got, before) || !w.node("b").describe(t, 7, prefixOf(before)).Has[0] {
			t.Error("the log does not begin as before")
		}
		delete(w.files, 3)
		if got, missing := w.node("c").readFiles(t, 7); !maps.Equal(got, w.files) || missing.Any() {
			t.Errorf("%d files, missing %+v", len(got), missing)
		}
	})
}

func TestALogIsReadToItsEndAcrossACompaction(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t, "a")
		c.master.grow(7, spec000, "a")
		c.open(7, 1)
		a := c.node("a")
		a.mustPut(t, fileID(7, 1), strings.Repeat("long", 300<<10))
		a.mustPut(t, fileID(7, 1), "short")
		old := a.describe(t, 7)
		var got []byte
		err := a.Logs().ReadLog(t.Context(), 7, volume.LogPrefix{}, old.Log, writerFunc(func(p []byte) error {
			got = append(got, p...)
			if len(got) == len(p) {
				a.Obey(volume.Orders{Cluster: clusterID, Compact: []volume.CompactOrder{{Volume: 7, Epoch: c.master.entry(7).Epoch, Clock: time.Now()}}})
				c.eventually("it is compacted", func() bool { return c.master.report("a", 7).Generation == 1 })
			}
			return nil
		}))
		if err != nil || prefixOf(got) != old.Log {
			t.Errorf("%+v, %v, want %+v", prefixOf(got), err, old.Log)
		}
		if now := a.describe(t, 7, old.Log); now.Generation != 1 || now.Has[0] {
			t.Errorf("afterwards: %+v", now)
		}
		wantError(t, "the old log", a.Logs().ReadLog(t.Context(), 7, volume.LogPrefix{}, old.Log, io.Discard), volume.ErrStale)
	})
}

func TestABackupIsThrottledAndLosesItsFilesIfItStalls(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		a := start2(t).node("a")
		a.mustPut(t, fileID(7, 6), strings.Repeat("long", 300<<10))
		a.SetRepair(1<<20, false)
		began := time.Now()
		log, open := a.readLog(t, 7), a.fs.OpenFiles()
		if took := time.Since(began); took < time.Second {
			t.Errorf("more than a MiB took %v", took)
		}
		err := a.Logs().ReadLog(t.Context(), 7, volume.LogPrefix{}, prefixOf(log), writerFunc(func([]byte) error {
			during := a.fs.OpenFiles()
			time.Sleep(121 * time.Second)
			if during <= open || a.fs.OpenFiles() > open {
				t.Errorf("open files: %d before, then %d, and %d after the stall", open, during, a.fs.OpenFiles())
			}
			return nil
		}))
		wantError(t, "stalled", err, volume.ErrUnavailable)
	})
}

func TestDamageIsNotTakenForAnotherLog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start2(t)
		a := c.node("a")
		earlier := a.describe(t, 7).Log
		a.mustPut(t, fileID(7, 6), "more")
		log := a.readLog(t, 7)
		a.flipAt(t, "/data/7.dat", 200)
		_, err := a.Logs().Describe(t.Context(), 7, []volume.LogPrefix{earlier})
		wantError(t, "within the prefix", err, volume.ErrCorrupt)
		c.eventually("it is repaired", func() bool { return a.bytes(t, "/data/7.dat") == string(log) })

		a.flipAt(t, "/data/7.dat", earlier.End+20)
		if !a.describe(t, 7, earlier).Has[0] {
			t.Error("damage behind a prefix hides it")
		}
		err = a.Logs().ReadLog(t.Context(), 7, earlier, prefixOf(log), writerFunc(func([]byte) error { return errors.New("damage was written") }))
		wantError(t, "behind the prefix", err, volume.ErrCorrupt)
	})
}

func TestFilesOfADamagedVolumeComeFromAnyCopy(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start2(t)
		a, b := c.node("a"), c.node("b")
		want, _ := a.readFiles(t, 7)
		length := (a.describe(t, 7).Log.End - format.SuperBlockSize) / 5
		for _, n := range []*node{a, b} {
			n.fs.SetFault(func(op faultfs.Op) error { // so that nothing is repaired
				if op.Kind == faultfs.Write && op.Path == "/data/7.dat" {
					return syscall.ENOSPC
				}
				return nil
			})
			n.fs.Flip("/data/7.dat", 2*length+100)
		}
		a.fs.Flip("/data/7.dat", 100)
		delete(want, 3)
		if got, missing := a.readFiles(t, 7); !maps.Equal(got, want) || !slices.Equal(missing.Files, []string{fileID(7, 3).String()}) || missing.Why == "" {
			t.Errorf("%d files, missing %+v", len(got), missing)
		}

		var bad atomic.Bool
		a.fs.SetFault(func(op faultfs.Op) error {
			if op.Kind == faultfs.Read && op.Path == "/data/7.dat" && !bad.Swap(true) {
				return syscall.EIO
			}
			return nil
		})
		wantError(t, "a bad sector", a.Logs().ReadLog(t.Context(), 7, volume.LogPrefix{}, a.describe(t, 7).Log, io.Discard), volume.ErrCorrupt)
	})
}
