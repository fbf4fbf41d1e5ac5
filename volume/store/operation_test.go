package store

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// twoDisks opens a store with the directories /a and /b and a clock of its own. It
// is watched until unwatch is called. hang makes everything below /a hang until
// its result is called.
func twoDisks(t *testing.T) (fs *faultfs.FS, s *Store, unwatch func(), hang func() (release func())) {
	t.Helper()
	fs = faultfs.New(1)
	o := testOptions(fs, "/a", "/b")
	o.Now = time.Now
	s, err := Open(o)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	watching.Go(func() { s.Watch(ctx, func([]Served) {}) })
	unwatch = func() { cancel(); watching.Wait() }
	return fs, s, unwatch, func() func() {
		stuck := make(chan struct{})
		fs.SetHang(func(op faultfs.Op) <-chan struct{} {
			if strings.HasPrefix(op.Path, "/a") {
				return stuck
			}
			return nil
		})
		return func() { fs.SetHang(nil); close(stuck) }
	}
}

// took calls f, which must end within limit and return want.
func took(t *testing.T, what string, limit time.Duration, want error, f func() error) {
	t.Helper()
	began := time.Now()
	if err := f(); !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
	if d := time.Since(began); d > limit {
		t.Errorf("%s took %v", what, d)
	}
}

// Making a copy on a disk that hangs does not delay other orders, ends in time,
// and makes nothing when the disk finally answers.
func TestACopyIsNotMadeOnADiskThatHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fs, s, unwatch, hang := twoDisks(t)
		defer unwatch()
		create := func(id volume.ID) func() error {
			return func() error { _, err := s.Create(id, volume.Spec{}, volume.CopyID(id)); return err }
		}
		synctest.Wait()
		release := hang()
		var work sync.WaitGroup
		work.Go(func() { took(t, "create on the disk that hangs", operationLimit, volume.ErrUnavailable, create(1)) })
		synctest.Wait() // it is running
		took(t, "create while another one hangs", 0, nil, create(2))
		work.Wait()
		if d := s.Disks()[0]; !strings.Contains(d.Fenced, "not answered") {
			t.Errorf("the disk that hangs is fenced: %q", d.Fenced)
		}
		took(t, "create it again", operationLimit, volume.ErrUnavailable, create(1))
		took(t, "create elsewhere", 0, nil, create(3))
		release()
		synctest.Wait()
		if names, err := fs.ReadDir("/a"); err != nil || strings.Contains(strings.Join(names, " "), "1.") {
			t.Errorf("left behind: %v, %v", names, err)
		}
		if v, err := s.Served(1); err == nil {
			t.Errorf("it was made: %s", v.Location().Base)
		}
		took(t, "create it when the disk is well", 0, nil, create(1))
		must(t, s.Close())
	})
}

// The same holds for removing a copy and for moving it away: it is done later.
func TestACopyOnADiskThatHangsIsRemovedLater(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, s, unwatch, hang := twoDisks(t)
		defer unwatch()
		for id := volume.ID(1); id <= 4; id++ { // 1 and 3 on the first
			_, err := s.Create(id, volume.Spec{}, volume.CopyID(id))
			must(t, err)
		}
		release := hang()
		var work sync.WaitGroup
		work.Go(func() {
			took(t, "remove", operationLimit, volume.ErrUnavailable, func() error { return s.Remove(1, 1) })
		})
		work.Go(func() {
			took(t, "set aside", operationLimit, volume.ErrUnavailable, func() error { return s.SetAsideCopy(3, 3, "test") })
		})
		synctest.Wait()
		took(t, "remove another", 0, nil, func() error { return s.Remove(2, 2) })
		took(t, "set another aside", 0, nil, func() error { return s.SetAsideCopy(4, 4, "test") })
		work.Wait()
		release()
		synctest.Wait()
		if vs := s.AllServed(); len(vs) > 0 {
			t.Errorf("still there: %d", len(vs))
		}
		must(t, s.Close())
	})
}

func TestAWriteThatHangsIsAStall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, s, unwatch, hang := twoDisks(t)
		unwatch()
		v, err := s.Create(1, volume.Spec{}, 1)
		must(t, err)
		want := func(after time.Duration, stalled bool) {
			t.Helper()
			time.Sleep(after)
			if s.IsStalled() != stalled {
				t.Errorf("after %v, stalled is not %t", after, stalled)
			}
		}
		must(t, write(v, record(t, v, 5, []byte("first"))))
		want(time.Minute, false)
		release := hang()
		go write(v, record(t, v, 6, []byte("second")))
		want(100*time.Millisecond, false)
		want(time.Second, true)
		release()
		want(time.Millisecond, false)
		must(t, s.Close())
	})
}

// A store closes what it can. Volumes on a disk that hangs are left as they are,
// and are found again with everything that was acknowledged.
func TestADiskThatHangsDoesNotHoldUpClose(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fs, s, unwatch, hang := twoDisks(t)
		for id := volume.ID(1); id <= 2; id++ {
			v, err := s.Create(id, volume.Spec{}, volume.CopyID(id))
			must(t, err)
			must(t, write(v, record(t, v, 5, []byte("kept"))))
		}
		unwatch()
		release := hang()
		defer release()
		took(t, "close", closeLimit+volumedir.ResponseLimit, volume.ErrUnavailable, s.Close)
		up := fs.Crash(0)
		b, err := vfs.ReadFile(up, "/b/2.wckpt")
		must(t, err)
		if c, err := format.DecodeCheckpoint(b); err != nil || c.Rows != 1 {
			t.Errorf("the volume on the other disk was not closed: %+v, %v", c, err)
		}
		s, err = Open(testOptions(up, "/a", "/b"))
		must(t, err)
		for id := volume.ID(1); id <= 2; id++ {
			v, err := s.Volume(id)
			must(t, err)
			v.Publish(v.End())
			must(t, has(v, 5, []byte("kept")))
		}
		must(t, s.Close())
	})
}

// Each file operation of a write is slow in turn, and the copy is removed meanwhile.
func TestASlowWriteLeavesNoFileOfARemovedCopy(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Store, *Volume){
		"epochs":      func(_ *Store, v *Volume) { _ = v.SetEpochs([]volume.EpochStart{{Epoch: 2, Start: v.End()}}) },
		"checkpoint":  func(_ *Store, v *Volume) { _ = v.Checkpoint() },
		"replication": func(s *Store, _ *Volume) { _ = s.SetReplication(1, 1, 1) },
		"failure":     func(_ *Store, v *Volume) { _ = v.fail(volume.ErrCorrupt) },
	} {
		for nth, reached := 0, true; reached; nth++ {
			synctest.Test(t, func(t *testing.T) {
				fs := faultfs.New(1)
				s, err := Open(testOptions(fs, "/a"))
				must(t, err)
				v, err := s.Create(1, volume.Spec{}, 1)
				must(t, err)
				must(t, write(v, record(t, v, 5, []byte("first"))))
				slow := fs.Ops() + nth
				fs.SetDelay(func(op faultfs.Op) time.Duration {
					if op.N == slow {
						return time.Second
					}
					return 0
				})
				var changing sync.WaitGroup
				changing.Go(func() { change(s, v) })
				synctest.Wait()
				reached = fs.Ops() >= slow
				fs.SetDelay(nil)
				must(t, s.Remove(1, 1))
				changing.Wait()
				for path := range fs.Files() {
					if strings.HasPrefix(path, "/a/1.") {
						t.Errorf("%s, slow at operation %d: %s is left", name, nth, path)
					}
				}
				must(t, s.Close())
			})
		}
	}
}
