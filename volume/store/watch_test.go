package store

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/vfs"
	"weedd/volume/vfs/faultfs"
)

// What is appended between two looks at a disk counts: the disk is full as soon as
// it is, not when the next look finds out, and that look comes at once. Room that
// somebody makes is found without a command.
func TestWhatIsAppendedBetweenTwoLooksTakesRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const keep, chunk = 1 << 20, 64 << 10
		fs := faultfs.New(1)
		o := testOptions(fs, "/d")
		o.Now, o.MinFree = time.Now, keep
		s, err := Open(o)
		must(t, err)
		v, err := s.Create(7, volume.Spec{}, 70)
		must(t, err)
		fs.SetSpace(vfs.Space{All: 1 << 40, Free: keep + 2*chunk})
		ctx, cancel := context.WithCancel(t.Context())
		var watching sync.WaitGroup
		var told atomic.Int64
		watching.Go(func() { s.Watch(ctx, func([]*Volume) { told.Add(1) }) })
		defer watching.Wait()
		defer cancel()
		time.Sleep(watchEvery)
		synctest.Wait()

		fs.SetSpace(vfs.Space{All: 1 << 40, Free: keep - chunk}) // as it is after three appends
		began, key := time.Now(), volume.Key(0)
		add := func() {
			key++
			must(t, write(v, record(t, v, key, make([]byte, chunk))))
		}
		add()
		if v.Reach().Full || s.Disks()[0].Full {
			t.Error("full with an eighth more than is to be kept")
		}
		add()
		if d := s.Disks()[0]; !v.Reach().Full || !d.Full || d.FreeB >= keep {
			t.Errorf("not full when less than is to be kept is free: %+v", d)
		}
		synctest.Wait()
		if told.Load() == 0 || !v.dir.now.Load().full || time.Since(began) > 0 {
			t.Errorf("nobody was told; %v passed", time.Since(began))
		}

		stuck := make(chan struct{})
		fs.SetHang(func(op faultfs.Op) <-chan struct{} { // no look ends from now on
			if op.Kind == faultfs.Space {
				return stuck
			}
			return nil
		})
		for free := int64(keep - chunk); free >= keep/4+2*chunk; free -= chunk {
			if err := v.Room(chunk); err != nil {
				t.Errorf("%d bytes are free: %v", free, err)
			}
			add()
		}
		add()
		if err := v.Room(chunk); !errors.Is(err, volume.ErrNoSpace) {
			t.Errorf("what is kept for deletions is given away: %v", err)
		}
		fs.SetHang(nil)
		close(stuck)
		fs.SetSpace(vfs.Space{All: 1 << 40, Free: 1 << 40})
		time.Sleep(2 * watchEvery)
		synctest.Wait()
		if err := v.Room(chunk); err != nil || v.Reach().Full {
			t.Errorf("there is room again: %v, full: %v", err, v.Reach().Full)
		}
		must(t, s.Close())
	})
}

// A disk may be unmounted at any moment of a check. The files that checks write must not end
// up in the bare directory below it.
func TestACheckWritesNothingIntoABareMountPoint(t *testing.T) {
	t.Parallel()
	for at := 0; ; at++ {
		fs := &unmounting{FS: faultfs.New(1), after: -1}
		o := testOptions(fs.FS, "/d")
		o.FS, o.MinFree = fs, 8*4*reserveStep // the reserve takes four checks to write
		fs.SetSpace(vfs.Space{All: 1 << 40, Free: 1 << 40})
		s, err := Open(o)
		must(t, err)
		must(t, fs.Mkdir("/bare"))
		d := s.directories()[0]
		for range writeEvery {
			must(t, s.look(d).fence)
		}

		fs.after = at
		s.look(d)
		whole := fs.after >= 0 // the check was over before the disk went
		if left, err := fs.ReadDir("/bare"); err != nil || len(left) > 0 {
			t.Errorf("unmounted after %d files were opened: the bare directory has %v, %v", at, left, err)
		}
		must(t, s.Close())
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
	if fs.after--; fs.bare {
		path = strings.Replace(path, "/d/", "/bare/", 1)
	}
	return fs.FS.OpenFile(path, flag)
}
