package volumedir

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openDirs opens directories of one node.
func openDirs(t *testing.T, fs vfs.FS, minFree uint64, paths ...string) (dirs []*Dir) {
	t.Helper()
	o := Options{FS: fs, MinFree: minFree, Log: slog.New(slog.DiscardHandler), All: func() []*Dir { return dirs }}
	for _, path := range paths {
		d := New(Config{Path: path, Init: true}, o)
		must(t, d.Open())
		dirs = append(dirs, d)
	}
	return dirs
}

func TestALackOfDescriptorsNeitherFencesADiskNorEndsItsFence(t *testing.T) {
	t.Parallel()
	for _, before := range []error{nil, syscall.EIO} {
		for n := 0; ; n++ {
			fs := faultfs.New(1)
			d := openDirs(t, fs, 0, "/d")[0]
			d.recordCondition(&condition{fence: before})
			hit := lackDescriptor(fs, n)
			c := d.check()
			more := hit()
			if more && (c.fence != before || c.missing || before == nil && c.space.Free == 0) {
				t.Errorf("fenced by %v, and descriptor %d is lacking: %+v", before, n, c)
			}
			must(t, d.Close())
			if !more {
				break
			}
		}
	}
}

// A file system that compresses would store a reserve of zeros in no space.
func TestTheReserveCannotBeCompressed(t *testing.T) {
	t.Parallel()
	const keep = 1 << 20
	for name, old := range map[string][]byte{"new": nil, "of an earlier release": make([]byte, keep/8)} {
		fs := faultfs.New(1)
		d := openDirs(t, fs, keep, "/d")[0]
		must(t, vfs.Write(fs, "/d/"+ReserveName, old))
		must(t, d.adjustReserve(2*keep))
		b, err := vfs.ReadFile(fs, "/d/"+ReserveName)
		must(t, err)
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, err = w.Write(b)
		must(t, errors.Join(err, w.Close(), d.Close()))
		if len(b) != keep/8 || packed.Len() < len(b) {
			t.Errorf("%s: %d bytes, compressed %d", name, len(b), packed.Len())
		}
	}
}

func TestAFullDiskSaysHowMuchMustBeFree(t *testing.T) {
	t.Parallel()
	const room = 32
	for headroom, needed := range map[uint64]uint64{0: 72, 128: 136} { // in MiB, like the room
		d := openDirs(t, faultfs.New(1), 64<<20, "/d")[0]
		d.opts.Demands = func() []Demand { return []Demand{{Dir: d, Needs: room << 20}} }
		d.opts.Headroom = func(vfs.Space) uint64 { return headroom << 20 }
		reportWith := func(free uint64) volume.DiskReport {
			d.recordCondition(&condition{space: vfs.Space{All: 512 << 20, Free: free << 20}})
			return d.Report(0)
		}
		want := fmt.Sprintf("it needs %d MiB free besides the room that is kept for compactions", needed)
		for _, free := range []uint64{10, 70, 91, needed + room - 1} {
			if r := reportWith(free); !r.Full || r.Fenced != want {
				t.Errorf("with %d MiB free: %q, want %q", free, r.Fenced, want)
			}
		}
		if r := reportWith(needed + room); r.Full {
			t.Errorf("still full with what it has asked for: %q", r.Fenced)
		}
		must(t, d.Close())
	}
}

// aheadFS is one file system that has allocated ahead of the files in /a.
type aheadFS struct{ vfs.FS }

func (aheadFS) Space(path string) (vfs.Space, error) {
	if path == "/a" {
		return vfs.Space{All: 1000, Free: 400, Ahead: 300, Device: "one"}, nil
	}
	return vfs.Space{All: 1000, Free: 100, Device: map[string]string{"/b": "one", "/c": "another"}[path]}, nil
}

func TestSpaceAllocatedAheadIsFreeForTheWholeFileSystem(t *testing.T) {
	t.Parallel()
	dirs := openDirs(t, aheadFS{faultfs.New(1)}, 0, "/a", "/b", "/c")
	for range 2 {
		for _, d := range dirs {
			d.recordCondition(d.check())
		}
	}
	if d := []volume.DiskReport{dirs[0].Report(0), dirs[1].Report(0), dirs[2].Report(0)}; d[0].FreeB != 400 || d[1].FreeB != 400 || d[2].FreeB != 100 {
		t.Errorf("%+v", d)
	}
}

// A disk may be unmounted at any moment of a check. The files that checks write must not end
// up in the bare directory below it.
func TestACheckWritesNothingIntoABareMountPoint(t *testing.T) {
	t.Parallel()
	for at := 0; ; at++ {
		fs := &unmounting{FS: faultfs.New(1), after: -1}
		fs.SetSpace(vfs.Space{All: 1 << 40, Free: 1 << 40})
		d := openDirs(t, fs, 8*4*reserveStep, "/d")[0] // the reserve takes four checks to write
		must(t, fs.Mkdir("/bare"))
		for range WriteProbeEvery {
			must(t, d.check().fence)
		}

		fs.after = at
		d.check()
		whole := fs.after >= 0 // the check was over before the disk went
		if left, err := fs.ReadDir("/bare"); err != nil || len(left) > 0 {
			t.Errorf("unmounted after %d files were opened: the bare directory has %v, %v", at, left, err)
		}
		must(t, d.Close())
		if whole {
			if at < 3 {
				t.Errorf("a check opened %d files; want the marker, the probe and the reserve", at)
			}
			return
		}
	}
}

// unmounting is a file system in which /d shows the directory /bare after a number of files
// were opened.
type unmounting struct {
	*faultfs.FS
	after int // how many more; negative for no limit
	bare  bool
}

func (fs *unmounting) OpenFile(path string, flag int) (vfs.File, error) {
	fs.bare = fs.bare || fs.after == 0
	fs.after--
	if fs.bare {
		path = strings.Replace(path, "/d/", "/bare/", 1)
	}
	return fs.FS.OpenFile(path, flag)
}

// lackDescriptor makes the n-th operation from now on that needs a descriptor fail. The
// result reports whether there was one.
func lackDescriptor(fs *faultfs.FS, n int) (hit func() bool) {
	var seen atomic.Int64
	fs.SetFault(func(op faultfs.Op) error {
		if slices.Contains([]faultfs.Kind{faultfs.Open, faultfs.ReadDir, faultfs.SyncDir, faultfs.Lock}, op.Kind) && seen.Add(1) == int64(n)+1 {
			return syscall.EMFILE
		}
		return nil
	})
	return func() bool { fs.SetFault(nil); return seen.Load() > int64(n) }
}

func TestABusyHardDiskGetsATestWriteOnlyOnceItsSyncsStop(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fs := faultfs.New(1)
		d := openDirs(t, fs, 0, "/d")[0]
		d.recordCondition(&condition{})
		d.Writes.NoteSync(seekTime)
		fs.SetFault(func(op faultfs.Op) error {
			if op.Kind == faultfs.Write {
				return syscall.EIO
			}
			return nil
		})
		for range 3 {
			d.Writes.NoteSuccess()
			if c := d.check(); c.fence != nil {
				t.Fatalf("it got a test write: %v", c.fence)
			}
		}
		time.Sleep(CheckEvery)
		if c := d.check(); c.fence == nil {
			t.Error("it got no test write")
		}
		must(t, d.Close())
	})
}
