package store

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/needle"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// afterFault opens the store again and finishes what was begun.
func afterFault(t *testing.T, fs vfs.FS, dat []byte) {
	t.Helper()
	s, err := Open(withIndexes(fs))
	must(t, err)
	defer s.Close()
	served, err := s.Served(7)
	if err != nil {
		t.Fatal(err, s.Aside())
	}
	must(t, checkAdopted(served))
	allThere(t, fs, dat)
	v, ours := served.(*Volume)
	if !ours {
		v, _, err = adoptAll(s, 7)
		must(t, err)
		must(t, checkAdopted(v))
		allThere(t, fs, dat)
	}
	must(t, fullCheck(fs, v))
	if v.Failed() == nil { // the fault may have hit it after it became ours
		must(t, write(v, record(t, v, 9, []byte("goes on"))))
	}
	if left, err := fs.ReadDir("/d/adopting"); err == nil && len(left) > 0 {
		t.Fatalf("left behind: %v", left)
	}
}

func tryAdopt(fs vfs.FS) error {
	s, err := Open(withIndexes(fs))
	if err != nil {
		return err
	}
	_, _, err = adoptAll(s, 7)
	return errors.Join(err, s.Close())
}

// Whichever operation fails, and wherever the power goes, while a volume is
// adopted in place or anew: afterwards it is foreign or ours, and serves.
func TestAdoptionUnderFaults(t *testing.T) {
	t.Parallel()
	for name, files := range map[string]func(*testing.T, vfs.FS) []byte{
		"version 2":           func(t *testing.T, fs vfs.FS) []byte { return foreignFiles(t, fs, needle.V2) },
		"version 3":           func(t *testing.T, fs vfs.FS) []byte { return foreignFiles(t, fs, needle.V3) },
		"with an index apart": apartFiles,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for i, done := 0, false; !done; i += stride() {
				fs := newDisk(t, 1)
				dat := files(t, fs)
				before := fs.Ops()
				fs.FailAt(i)
				err := tryAdopt(fs)
				fs.SetFault(nil)
				done = fs.Ops()-before <= i
				if done && err != nil {
					t.Fatal(err)
				}
				afterFault(t, fs, dat)
				for seed := range uint64(4) {
					fs := newDisk(t, seed)
					dat := files(t, fs)
					at := fs.Ops() + i
					fs.SetFault(func(op faultfs.Op) error {
						if op.N >= at {
							return errPower
						}
						return nil
					})
					_ = tryAdopt(fs) // the result is on the disk
					fs.SetFault(nil)
					afterFault(t, fs.Crash(seed), dat)
				}
			}
		})
	}
}

// Whichever operation fails, and wherever the power goes, while files of SeaweedFS
// are moved aside: afterwards all of them are where they were, or in one folder that
// has the reason and a list of what exists nowhere else.
func TestMovingAsideUnderFaults(t *testing.T) {
	t.Parallel()
	leave := func(fs vfs.FS) error {
		s, err := Open(testOptions(fs, "/d"))
		if err != nil {
			return err
		}
		return errors.Join(s.SetAsideLeftover(7, "late", []foreign.SurveyRow{{Key: 1, Cookie: cookieOf(1), Offset: format.SuperBlockSize, Size: 10, Time: 1e18}}), s.Close())
	}
	check := func(fs *faultfs.FS, dat []byte, at int) (moved bool) {
		s := openStore(t, fs)
		_, err := s.Served(7)
		path, aside := "/d/7.dat", s.Aside()
		moved = err != nil
		if moved {
			if len(aside) != 1 || aside[0].Only != 1 || aside[0].Reason != "late" || !aside[0].Moved {
				t.Fatalf("operation %d: %+v", at, aside)
			}
			path = filepath.Join(aside[0].Path, "7.dat")
			if b, err := vfs.ReadFile(fs, filepath.Join(aside[0].Path, volumedir.OnlyName)); err != nil || !strings.HasPrefix(string(b), "7,01") || !strings.HasSuffix(string(b), "\t2001-09-09T01:46:40Z\n") {
				t.Fatalf("operation %d: %q %v", at, b, err)
			}
		} else if len(aside) > 0 {
			t.Fatalf("operation %d: nothing was moved, and %+v", at, aside)
		}
		if b, err := vfs.ReadFile(fs, path); err != nil || !slices.Equal(b, dat) {
			t.Fatalf("operation %d: %s: %d bytes, %v", at, path, len(b), err)
		}
		must(t, s.Close())
		return moved
	}
	for i, done := 0, false; !done; i += stride() {
		fs := newDisk(t, 1)
		dat := foreignFiles(t, fs, needle.V3)
		before := fs.Ops()
		fs.FailAt(i)
		err := leave(fs)
		fs.SetFault(nil)
		done = fs.Ops()-before <= i
		if moved := check(fs, dat, i); done && (err != nil || !moved) {
			t.Fatalf("moved %v, %v", moved, err)
		}
		for seed := range uint64(4) {
			fs := newDisk(t, seed)
			dat := foreignFiles(t, fs, needle.V3)
			at := fs.Ops() + i
			fs.SetFault(func(op faultfs.Op) error {
				if op.N >= at {
					return errPower
				}
				return nil
			})
			_ = leave(fs) // the result is on the disk
			fs.SetFault(nil)
			check(fs.Crash(seed), dat, i)
		}
	}
}
