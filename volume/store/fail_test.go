package store

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/needle"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/ledger"
)

// withLedger opens a store over a disk with the ledger of a node.
func withLedger(t *testing.T, disk, home *faultfs.FS) (*Store, *ledger.Ledger) {
	t.Helper()
	l, err := ledger.Open(home, "/copies")
	must(t, err)
	o := testOptions(disk, "/d")
	o.Ledger = l
	s, err := Open(o)
	must(t, err)
	cleanup(t, func() { s.Close() })
	return s, l
}

// failing makes operations of one kind fail on paths that end with suffix.
func failing(fs *faultfs.FS, err error, kind faultfs.Kind, suffix string) {
	fs.SetFault(func(op faultfs.Op) error {
		if op.Kind == kind && strings.HasSuffix(op.Path, suffix) {
			return err
		}
		return nil
	})
}

// After a failed fsync the page cache has bytes that the disk never got, and
// lets the next fsync succeed. A restarted process must not believe it.
func TestAFailedFsyncIsRememberedOverARestart(t *testing.T) {
	t.Parallel()
	for _, marked := range []string{"beside the copy and in the ledger", "in the ledger alone", "beside the copy alone"} {
		t.Run(marked, func(t *testing.T) {
			t.Parallel()
			disk, home := newDisk(t, 1), faultfs.New(2)
			s, l := withLedger(t, disk, home)
			v, err := s.Create(7, volume.Spec{}, 70)
			must(t, err)
			must(t, l.RecordCreation(7, 70, 1))
			must(t, write(v, record(t, v, 1, []byte("kept"))))
			must(t, v.Checkpoint())
			committed := v.Committed()
			must(t, v.Append(record(t, v, 9, []byte("durable, and acknowledged by a primary that has not said so"))))
			good, err := v.Sync()
			must(t, err)
			must(t, v.Append(record(t, v, 2, []byte("a ghost"))))
			disk.SetFault(func(op faultfs.Op) error {
				if op.Kind == faultfs.Sync && (strings.HasSuffix(op.Path, format.ExtDat) || marked == "in the ledger alone") {
					return syscall.EIO
				}
				return nil
			})
			if marked == "beside the copy alone" {
				failing(home, syscall.EIO, faultfs.Write, "")
			}
			if _, err := v.Sync(); !errors.Is(err, volume.ErrReadOnly) || !errors.Is(err, syscall.EIO) {
				t.Fatalf("sync: %v", err)
			}
			disk.SetFault(nil)
			home.SetFault(nil)
			must(t, s.Close())
			if marked == "beside the copy alone" {
				home = faultfs.New(3)
			}
			s, _ = withLedger(t, disk, home)
			if v, err = s.Volume(7); err != nil {
				t.Fatalf("%v; aside: %v", err, s.Aside())
			}
			if v.Failed() == nil || v.Durable() != good || v.Committed() != committed {
				t.Errorf("after a restart: failed %v, end %d, durable %d, committed %d; %d bytes were synced, %d committed", v.Failed(), v.End(), v.Durable(), v.Committed(), good, committed)
			}
			if row, ok := v.Latest(9); !ok || !row.Pending {
				t.Errorf("what was durable: %+v, %v", row, ok)
			}
			if row, ok := v.Latest(2); ok && !row.Pending {
				t.Errorf("what was not: %+v", row)
			}
			must(t, has(v, 1, []byte("kept")))
			for what, err := range map[string]error{
				"append": v.Append(record(t, v, 3, nil)), "add epoch": v.AddEpoch(EpochStart{Epoch: 5, Start: good}),
				"set epochs": v.SetEpochs(nil), "cut": v.Truncate(format.SuperBlockSize), "checkpoint": v.Checkpoint(),
			} {
				if !errors.Is(err, volume.ErrReadOnly) {
					t.Errorf("%s: %v", what, err)
				}
			}
			must(t, s.Remove(7, 70))
			if names, err := disk.ReadDir("/d"); err != nil || slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(n, "7.") }) {
				t.Errorf("left after removal: %v %v", names, err)
			}
		})
	}
}

// A process was killed before it had synced what it appended. The next one finds it
// in the page cache, and its fsync fails. That must be remembered, too: the run
// after it finds the same bytes, and its fsync succeeds.
func TestAFailedFsyncInRecoveryIsRememberedOverARestart(t *testing.T) {
	t.Parallel()
	for _, marked := range []string{"beside the copy and in the ledger", "in the ledger alone", "beside the copy alone"} {
		t.Run(marked, func(t *testing.T) {
			t.Parallel()
			disk, home := newDisk(t, 1), faultfs.New(2)
			s, l := withLedger(t, disk, home)
			v, err := s.Create(7, volume.Spec{}, 70)
			must(t, err)
			must(t, l.RecordCreation(7, 70, 1))
			must(t, write(v, record(t, v, 1, []byte("kept"))))
			must(t, v.Append(record(t, v, 9, []byte("durable, and acknowledged by a primary that has not said so"))))
			good, err := v.Sync()
			must(t, err)
			must(t, v.Checkpoint())
			committed := v.Committed()
			must(t, v.Append(record(t, v, 2, []byte("in the page cache"))))

			disk, home = disk.Kill(), home.Kill()
			disk.SetFault(func(op faultfs.Op) error {
				if op.Kind == faultfs.Sync && (strings.HasSuffix(op.Path, format.ExtDat) || marked == "in the ledger alone") {
					return syscall.EIO
				}
				return nil
			})
			if marked == "beside the copy alone" {
				failing(home, syscall.EIO, faultfs.Write, "")
			}
			for run := range 3 {
				s, _ = withLedger(t, disk, home)
				if v, err = s.Volume(7); err != nil {
					t.Fatalf("run %d: %v; aside: %v", run, err, s.Aside())
				}
				if v.Failed() == nil || v.Durable() != good || v.Committed() != committed {
					t.Errorf("run %d: failed %v, end %d, durable %d, committed %d; %d bytes were synced, %d committed", run, v.Failed(), v.End(), v.Durable(), v.Committed(), good, committed)
				}
				if row, ok := v.Latest(9); !ok || !row.Pending {
					t.Errorf("run %d: what was durable: %+v, %v", run, row, ok)
				}
				if row, ok := v.Latest(2); ok && !row.Pending {
					t.Errorf("run %d: what was not: %+v", run, row)
				}
				must(t, has(v, 1, []byte("kept")))
				if err := v.Append(record(t, v, 3, nil)); !errors.Is(err, volume.ErrReadOnly) {
					t.Errorf("run %d: append: %v", run, err)
				}
				disk.SetFault(nil)
				home.SetFault(nil)
				must(t, s.Close())
				disk, home = disk.Kill(), home.Kill()
				if marked == "beside the copy alone" {
					home = faultfs.New(3)
				}
			}
		})
	}
}

// The ledger may be on the disk of the copy, and then fails with it. The next run finds a disk that works again.
func TestAFailedFsyncThatIsRecordedNowhereLosesNoLaterWrite(t *testing.T) {
	t.Parallel()
	for seed := range uint64(16) {
		disk := newDisk(t, seed)
		s, _ := withLedger(t, disk, disk)
		v, err := s.Create(7, volume.Spec{}, 70)
		must(t, err)
		must(t, write(v, record(t, v, 1, []byte("before"))))
		must(t, v.Append(record(t, v, 2, []byte("a ghost"))))
		disk.SetFault(func(op faultfs.Op) error {
			if op.Kind == faultfs.Write || op.Kind == faultfs.Sync {
				return syscall.EIO
			}
			return nil
		})
		if _, err := v.Sync(); !errors.Is(err, syscall.EIO) {
			t.Fatalf("sync: %v", err)
		}

		disk = disk.Kill()
		s, _ = withLedger(t, disk, disk)
		v, err = s.Volume(7)
		must(t, err)
		must(t, write(v, record(t, v, 3, []byte("after"))))

		disk = disk.Crash(0)
		s, _ = withLedger(t, disk, disk)
		v, err = s.Volume(7)
		must(t, err)
		v.Publish(v.Durable())
		if err := errors.Join(v.Failed(), has(v, 1, []byte("before")), has(v, 3, []byte("after"))); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// The power fails before the row of an acknowledged record is synced, and the disk then cannot sync. The copy cannot
// tell that record from one that is only in the page cache.
func TestARescueTakesTheIntactRecordsThatCouldNotBeSynced(t *testing.T) {
	t.Parallel()
	for _, isLastIntact := range []bool{true, false} {
		disk, home := newDisk(t, 1), faultfs.New(2)
		s, _ := withLedger(t, disk, home)
		v, err := s.Create(7, volume.Spec{}, 70)
		must(t, err)
		must(t, v.Append(record(t, v, 1, []byte("acknowledged"))))
		last, err := v.Sync()
		must(t, err)
		must(t, v.Append(record(t, v, 2, []byte("in the page cache"))))

		disk = disk.Kill()
		failing(disk, syscall.EIO, faultfs.Sync, format.ExtDat)
		s, _ = withLedger(t, disk, home.Kill())
		from, err := s.Volume(7)
		must(t, err)
		if from.Failed() == nil || from.Durable() != format.SuperBlockSize {
			t.Fatalf("failed %v, durable %d", from.Failed(), from.Durable())
		}
		disk.SetFault(nil)
		want := from.End()
		if !isLastIntact {
			flip(t, disk, "/d/7.dat", last+needle.DataOffset)
			want = last
		}

		_, _, to := newVolume(t)
		for done := false; !done; {
			done, err = to.CopyFrom(from, 1)
			must(t, err)
		}
		if to.Durable() != want || to.End() != want {
			t.Errorf("the successor has %d bytes, and %d are durable; want %d", to.End(), to.Durable(), want)
		}
		to.Publish(to.End())
		must(t, has(to, 1, []byte("acknowledged")))
	}
}

// The disk fails from any operation of a creation or a removal on. Once it works again, the volume gets a new copy there,
// which outlasts a restart.
func TestWhatAFailingDiskLeavesIsNotInTheWayOfANewCopy(t *testing.T) {
	t.Parallel()
	for from := 0; ; from++ {
		disk, home := newDisk(t, 1), faultfs.New(2)
		s, _ := withLedger(t, disk, home)
		first := disk.Ops() + from
		disk.SetFault(func(op faultfs.Op) error {
			if op.N >= first && lasts(op.Kind) {
				return syscall.EIO
			}
			return nil
		})
		_, err := s.Create(7, volume.Spec{}, 70)
		if err == nil && s.Remove(7, 70) == nil {
			return
		}
		disk.SetFault(nil)
		if _, err := s.Volume(7); err == nil {
			must(t, s.Remove(7, 70))
		}

		v, err := s.Create(7, volume.Spec{}, 71)
		if err != nil {
			t.Fatalf("after errors from operation %d on: %v", from, err)
		}
		must(t, write(v, record(t, v, 1, []byte("kept"))))
		must(t, s.Close())
		s, _ = withLedger(t, disk, home)
		if v, err = s.Volume(7); err != nil {
			t.Fatalf("after errors from operation %d on, and a restart: %v", from, err)
		}
		must(t, has(v, 1, []byte("kept")))
	}
}

func TestACopyOpensOnADiskThatTurnsReadOnlyDuringTheStart(t *testing.T) {
	t.Parallel()
	disk, home := newDisk(t, 1), faultfs.New(2)
	s, _ := withLedger(t, disk, home)
	v, err := s.Create(7, volume.Spec{}, 70)
	must(t, err)
	must(t, write(v, record(t, v, 1, []byte("kept"))))
	must(t, s.Close())

	failing(disk, syscall.EROFS, faultfs.Remove, "")
	s, _ = withLedger(t, disk, home)
	if v, err = s.Volume(7); err != nil {
		t.Fatalf("%v; aside: %v", err, s.Aside())
	}
	must(t, has(v, 1, []byte("kept")))
}

// What SeaweedFS wrote last may only be in the page cache, and the fsync that is to make
// it ours fails. The next attempt must not rely on an fsync that succeeds.
func TestAFailedFsyncOfAnAdoptionIsRemembered(t *testing.T) {
	t.Parallel()
	for seed := range uint64(8) {
		disk, home := newDisk(t, seed), faultfs.New(2)
		dat := foreignFiles(t, disk, needle.V3)
		f, err := disk.OpenFile("/d/7.dat", os.O_RDWR)
		must(t, err)
		_, err = f.WriteAt(dat, 0) // again, and not synced
		must(t, errors.Join(err, f.Close()))
		failing(disk, syscall.EIO, faultfs.Sync, "7.dat")
		for attempt := range 3 {
			s, l := withLedger(t, disk, home)
			v, err := s.Foreign(7)
			must(t, err)
			survey, err := v.Survey(t.Context())
			must(t, err)
			id := volume.CopyID(70 + attempt)
			ours, err := s.Adopt(t.Context(), 7, foreign.Adoption{Copy: id, Spec: v.Spec(), Survey: survey, Begin: func() error { return l.RecordCreation(7, id, uint64(1+attempt)) }})
			if (err == nil) != (attempt > 0) {
				t.Fatalf("attempt %d: %v", attempt, err)
			}
			disk.SetFault(nil)
			must(t, s.Close())
			disk, home = disk.Kill(), home.Kill()
			if ours != nil {
				break
			}
		}
		s, _ := withLedger(t, disk.Crash(0), home)
		v, err := s.Volume(7)
		if err != nil {
			t.Fatalf("seed %d: %v; aside: %v", seed, err, s.Aside())
		}
		if v.Failed() != nil {
			t.Errorf("seed %d: failed %v", seed, v.Failed())
		}
		must(t, checkAdopted(v))
	}
}

// A full disk is not a broken disk: what does not fit is refused, and succeeds
// as soon as there is room again.
func TestADiskWithoutRoomEndsNoCopy(t *testing.T) {
	t.Parallel()
	start := EpochStart{Epoch: 9, Start: format.SuperBlockSize}
	for name, op := range map[string]func(v *Volume) error{
		"append":     func(v *Volume) error { return v.Append(record(t, v, 5, []byte("more"))) },
		"add epoch":  func(v *Volume) error { return v.AddEpoch(start) },
		"set epochs": func(v *Volume) error { return v.SetEpochs([]EpochStart{start}) },
		"checkpoint": func(v *Volume) error { return v.Checkpoint() },
		"cut":        func(v *Volume) error { return v.Truncate(v.Committed()) },
	} {
		for _, full := range []error{syscall.ENOSPC, syscall.EDQUOT} {
			for i := 0; ; i++ {
				disk := newDisk(t, uint64(i))
				s, err := Open(testOptions(disk, "/d"))
				must(t, err)
				v, err := s.Create(7, volume.Spec{}, 70)
				must(t, err)
				must(t, write(v, record(t, v, 1, []byte("kept"))))
				must(t, v.Append(record(t, v, 2, []byte("pending"))))
				must(t, v.Checkpoint())
				hit := nthThatNeedsRoom(disk, i, full)
				err = op(v)
				disk.SetFault(nil)
				if !*hit {
					must(t, err)
					must(t, s.Close())
					break
				}
				where := fmt.Sprintf("%s, %v at the operation %d that needs room", name, full, i)
				if !errors.Is(err, volume.ErrNoSpace) || v.Failed() != nil {
					t.Fatalf("%s: %v; failed: %v", where, err, v.Failed())
				}
				if err := op(v); err != nil {
					t.Fatalf("%s, and again with room: %v", where, err)
				}
				must(t, write(v, record(t, v, 6, []byte("goes on"))))
				must(t, s.Close())
				if s, err = Open(testOptions(disk.Crash(0), "/d")); err != nil {
					t.Fatal(err)
				}
				if v, err = s.Volume(7); err != nil {
					t.Fatalf("%s: after a crash: %v", where, err)
				}
				must(t, has(v, 1, []byte("kept")))
				must(t, has(v, 6, []byte("goes on")))
				must(t, s.Close())
			}
		}
	}
}

// nthThatNeedsRoom makes the n-th operation fail that a full disk would refuse.
func nthThatNeedsRoom(fs *faultfs.FS, n int, err error) (hit *bool) {
	hit = new(bool)
	fs.SetFault(func(op faultfs.Op) error {
		if op.Kind != faultfs.Write && op.Kind != faultfs.Rename {
			return nil
		}
		n--
		*hit = *hit || n == -1
		if n == -1 {
			return err
		}
		return nil
	})
	return hit
}

func TestCopiesFoundOnDisksAreInTheLedger(t *testing.T) {
	t.Parallel()
	disk, home := newDisk(t, 1), faultfs.New(1)
	s, err := Open(testOptions(disk, "/d"))
	must(t, err)
	_, err = s.Create(7, volume.Spec{}, 70)
	must(t, err)
	must(t, s.Close())
	s, l := withLedger(t, disk, home)
	if !l.WasCreated(7, 70) {
		t.Error("a copy that is there is not in the ledger")
	}
	must(t, s.Close())
	l, err = ledger.Open(home.Crash(0), "/copies")
	if err != nil || !l.WasCreated(7, 70) {
		t.Errorf("not durably: %v", err)
	}
	if _, err := ledger.Open(home, "/nowhere/copies"); err == nil || !errors.Is(err, os.ErrNotExist) && !errors.Is(err, faultfs.ErrCrashed) {
		t.Errorf("a ledger without a directory: %v", err)
	}
}
