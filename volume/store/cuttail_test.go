package store

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/needle"
	"weedd/volume/store/offline"
	"weedd/volume/store/volumedir"
)

// rowless is a disk after a power cut. Key 1 is below the checkpoint; 2, 3 and 4 are acknowledged, and have no rows.
type rowless struct {
	fs      *faultfs.FS
	at      [5]int64 // where the record of each key begins
	records []byte   // of the keys 2 to 4
}

func newRowless(t *testing.T, p volume.Placement) (r rowless) {
	t.Helper()
	fs := newDisk(t, 1)
	v, err := openStore(t, fs).Create(7, volume.Spec{Placement: p}, 70)
	must(t, err)
	must(t, write(v, record(t, v, 1, []byte("file 1"))))
	must(t, v.Checkpoint())
	for key := volume.Key(2); key <= 4; key++ {
		r.at[key] = v.End()
		r.records = append(r.records, record(t, v, key, fmt.Append(nil, "file ", uint64(key)))...)
		must(t, write(v, r.records[v.End()-r.at[2]:]))
	}
	r.fs = fs.Crash(0)
	return r
}

// withDamage returns a rowless disk on which the data of key 2 is damaged.
func withDamage(t *testing.T, p volume.Placement) rowless {
	r := newRowless(t, p)
	r.fs.Flip("/d/7.dat", r.at[2]+needle.DataOffset)
	return r
}

// keptFiles returns what weedd volume export finds in the tails of s.
func keptFiles(t *testing.T, fs vfs.FS, s *Store) string {
	t.Helper()
	var files []string
	for _, tail := range s.CutTails() {
		found, err := offline.Find(fs, tail.Path)
		if err != nil || len(found) != 1 || tail.Volume != 7 {
			t.Fatalf("%+v has %+v, %v", tail, found, err)
		}
		add := func(n *needle.Needle, _ bool) error { files = append(files, string(n.Data)); return nil }
		_, err = offline.ReadFiles(context.Background(), fs, found[0], false, add, func(int64) {})
		must(t, err)
	}
	return strings.Join(files, ", ")
}

func TestRecoveryKeepsTheIntactRecordsThatItCutsOff(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flip func(r rowless) int64
		kept string
	}{
		"data":            {func(r rowless) int64 { return r.at[2] + needle.DataOffset }, "file 3, file 4"},
		"a length":        {func(r rowless) int64 { return r.at[2] + needle.HeaderSize - 2 }, "file 3, file 4"},
		"a time, raised":  {func(r rowless) int64 { return r.at[2] + int64(bytes.Index(r.records, []byte("name"))) + 8 }, "file 3, file 4"},
		"the last record": {func(r rowless) int64 { return r.at[4] + needle.DataOffset }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRowless(t, 0)
			r.fs.Flip("/d/7.dat", c.flip(r))
			s := openStore(t, r.fs)
			if got := keptFiles(t, r.fs, s); got != c.kept {
				t.Errorf("kept %q, want %q", got, c.kept)
			}
			s, v := reopen(t, r.fs, s)
			if got := keptFiles(t, r.fs, s); got != c.kept || v.End() > r.at[4] || len(s.Aside()) > 0 {
				t.Errorf("after a restart: kept %q; the log ends at %d; set aside: %v", got, v.End(), s.Aside())
			}
		})
	}
}

// Whichever step of recovery fails, or is the last before the process or the power ends, the records are kept once.
func TestCutRecordsSurviveAFaultAtEachOperation(t *testing.T) {
	t.Parallel()
	anyKind := func(faultfs.Kind) bool { return true }
	for i, hit := 0, true; hit; i += stride() {
		hit = false
		for seed := range uint64(8) {
			fs := withDamage(t, 0).fs
			cut := failures{at: i, of: anyKind, all: seed > 0, with: errPower}
			fs.SetFault(cut.fault)
			s, err := Open(testOptions(fs, "/d"))
			next := fs.Snapshot(seed)
			if seed < 2 {
				next = fs.Kill()
			}
			if err == nil {
				_ = s.Close() // its disk is gone
			}
			hit = hit || cut.hit
			openStore(t, next)
			next = next.Crash(seed) // what that start has found must be durable by now
			if got := keptFiles(t, next, openStore(t, next)); got != "file 3, file 4" {
				t.Fatalf("operation %d, seed %d: kept %q", i, seed, got)
			}
		}
	}
}

func TestAFullDiskStartsWithoutKeepingTheCutRecords(t *testing.T) {
	t.Parallel()
	for _, kind := range []faultfs.Kind{faultfs.Mkdir, faultfs.Write, faultfs.Sync} {
		r := withDamage(t, 0)
		r.fs.SetFault(func(op faultfs.Op) error {
			if op.Kind == kind && strings.HasPrefix(op.Path, "/d/cut") {
				return syscall.ENOSPC
			}
			return nil
		})
		s := openStore(t, r.fs)
		v, err := s.Volume(7)
		must(t, err)
		expect(t, v, 1, []byte("file 1"))
		left, _ := r.fs.ReadDir("/d/cut")
		if tails := s.CutTails(); len(tails) != 1 || !tails[0].Lost || len(left) > 0 || v.Failed() != nil {
			t.Errorf("no space for %v: %+v, with the folders %v and the failure %v", kind, tails, left, v.Failed())
		}
	}
}

func TestTheReserveOfAFullDiskKeepsTheCutRecords(t *testing.T) {
	t.Parallel()
	r := withDamage(t, 0)
	must(t, vfs.Write(r.fs, "/d/"+volumedir.ReserveName, make([]byte, 1<<16)))
	r.fs.SetSize(r.fs.Used())
	if got := keptFiles(t, r.fs, openStore(t, r.fs)); got != "file 3, file 4" {
		t.Errorf("kept %q", got)
	}
}

func TestCutRecordsThatAnotherCopyBringsBackAreNotKept(t *testing.T) {
	t.Parallel()
	for _, same := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			r := withDamage(t, 1)
			s := openStore(t, r.fs)
			go s.Watch(t.Context(), func([]Served) {})
			v, err := s.Volume(7)
			must(t, err)
			time.Sleep(returnPatience / 2)
			if tails := s.CutTails(); len(tails) != 1 || !tails[0].Awaited {
				t.Errorf("before the other copy had time: %+v", tails)
			}
			want := ""
			if !same { // later writes, of the same keys and sizes
				v.NextAppendTime(time.Unix(2e9, 0))
				r.records, want = slices.Concat(record(t, v, 2, []byte("next 2")), record(t, v, 3, []byte("next 3")), record(t, v, 4, []byte("next 4"))), "file 3, file 4"
			}
			must(t, write(v, r.records))
			time.Sleep(returnPatience)
			if got := keptFiles(t, r.fs, s); got != want || len(volumedir.KeptTails(r.fs, "/d")) != len(s.CutTails()) {
				t.Errorf("the same records: %v; kept %q in %+v", same, got, volumedir.KeptTails(r.fs, "/d"))
			}
		})
	}
}

func TestKeptTailsOutlastAWeekWithinLimits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ tails, size, stay int }{{3, 1000, 3}, {102, 8, 100}, {5, 300_000, 3}} {
		fs, s, v := newVolume(t)
		fs.SetSize(64 << 20)
		now := time.Now()
		for i := range c.tails {
			fs.SetNow(func() time.Time { return now.Add(time.Duration(i) * time.Second) })
			must(t, v.dir.KeepTail(v.dir.KeptTailFolder(v.base, fmt.Sprint(i)), v.base, func(path string) error { return vfs.Write(fs, path, make([]byte, c.size)) }))
		}
		must(t, s.Close())
		must(t, volumedir.RemoveOldTails(fs, "/d", now.Add(volumedir.TailRetention-time.Hour)))
		if kept := volumedir.KeptTails(fs, "/d"); len(kept) != c.tails {
			t.Errorf("%+v: within a week %d stay", c, len(kept))
		}
		must(t, volumedir.RemoveOldTails(fs, "/d", now.AddDate(1, 0, 0)))
		if kept := volumedir.KeptTails(fs, "/d"); len(kept) != c.stay || kept[0].Path != v.dir.KeptTailFolder(v.base, fmt.Sprint(c.tails-1)) {
			t.Errorf("%+v: after a year %d stay", c, len(kept))
		}
	}
}

// A torn upload may be a table of numbers in which every offset looks like the header of a long record.
func TestATailThatLooksLikeManyRecordsIsNotCheckedForLong(t *testing.T) {
	t.Parallel()
	r := newRowless(t, 0)
	header := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, 1<<20), 1<<20+8)
	damaged{t: t, fs: r.fs}.add(".dat", bytes.Repeat(header, 1<<18))
	before := r.fs.Ops()
	s := openStore(t, r.fs)
	if ops := r.fs.Ops() - before; ops > 1000 || len(s.CutTails()) != 1 {
		t.Errorf("%d file operations, and the tails %+v", ops, s.CutTails())
	}
}
