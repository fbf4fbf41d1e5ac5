package collector_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
)

func TestGarbageIsDeletedWhenItIsDue(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		defer l.start()()
		old := l.put("a", l.store(1, 2, 1))
		kept := l.put("a", l.store(2))
		for range metadata.MaxPage + 10 {
			old = append(old, l.discard(l.store(3))...)
		}
		l.pass(garbageAfter - time.Minute)
		young := l.discard(l.store(1))
		l.expectStored("before it is due", old, kept, young)
		l.pass(2 * time.Minute)
		l.expectStored("when it is due", kept, young)
		if n := l.summary().Garbage; n != 1 {
			t.Errorf("%d contents are left", n)
		}
	})
}

func TestAPassBeginsGentlyUnlessUploadsWait(t *testing.T) {
	const contents, call = 3 * metadata.MaxPage, 250 * time.Millisecond
	for name, c := range map[string]struct {
		uploadsWait bool
		calls       int
		took        time.Duration
	}{
		"ten seconds of small pages, then whole ones": {calls: 10 + 2, took: 10*time.Second + 2*call},
		"while uploads wait":                          {uploadsWait: true, calls: 3, took: 3 * call},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.volumes.closed, l.volumes.deleteTakes = c.uploadsWait, call
				for range contents {
					l.discard(l.store(1))
				}
				l.pass(garbageAfter)
				defer l.start()()
				l.pass(time.Minute + c.took - time.Millisecond)
				if l.summary().Garbage == 0 {
					t.Errorf("the pass took less than %v", c.took)
				}
				l.pass(2 * time.Millisecond)
				if left := l.summary().Garbage; left != 0 || l.volumes.deletes[1] != c.calls {
					t.Errorf("%d contents are left after %d calls, want none after %d", left, l.volumes.deletes[1], c.calls)
				}
			})
		})
	}
}

func TestGarbageIsDeletedSoonerWhileADiskIsFull(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.volumes.space.HasFullDisk = true
		defer l.start()()
		blobs := l.discard(l.store(1))
		l.pass(4 * time.Minute)
		l.expectStored("downloads still get some minutes", blobs)
		l.pass(2 * time.Minute)
		l.expectStored("afterwards")
	})
}

func TestGarbageIsDeletedSoonerBeforeItFillsTheDisks(t *testing.T) {
	const taken = 10 * blobSize // by the garbage
	for name, c := range map[string]struct {
		space collector.Space
		stays bool
	}{
		"a quarter of the disks is free": {collector.Space{All: 2 * taken, Free: taken / 2}, true},
		"as much is free as it takes":    {collector.Space{All: 100 * taken, Free: taken}, true},
		"the disks are not known":        {collector.Space{}, true},
		"less is free than either":       {collector.Space{All: 4 * taken, Free: taken - 1}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.volumes.space = c.space
				defer l.start()()
				old := l.discard(l.storeMany(1, 9))
				l.pass(10 * time.Minute)
				young := l.discard(l.store(1))
				l.pass(4 * time.Minute)
				if !c.stays {
					old = nil
				}
				l.expectStored("downloads still get some minutes", old, young)
			})
		})
	}
}

func TestDisksThatGarbageMayFillAreWatchedClosely(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.volumes.space = collector.Space{All: 8 * blobSize, Free: 2 * blobSize}
		defer l.start()()
		blobs := l.discard(l.storeMany(1, 3))
		l.pass(10*time.Minute + time.Second)
		l.expectStored("while a quarter is free", blobs)
		l.volumes.change(func() { l.volumes.space.Free-- })
		l.pass(5 * time.Second)
		l.expectStored("long before the next poll")
	})
}

func TestAVolumeThatRefusesDelaysNoOther(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.volumes.fails[1] = volume.ErrReadOnly
		defer l.start()()
		var stuck []metadata.Blob
		for range metadata.MaxPage + 1 {
			stuck = append(stuck, l.discard(l.store(1, 2))[0])
		}
		l.pass(garbageAfter + 3*time.Hour)
		l.discard(l.store(2))
		l.pass(garbageAfter + time.Minute)
		l.expectStored("while it refuses", stuck)
		failed := l.collector.State().Undeletable
		if n := l.summary().Garbage; n != int64(len(stuck)) || l.volumes.deletes[1] > 20 || failed.Volumes != 1 || !strings.Contains(failed.First, "volume 1: volume is read-only") {
			t.Errorf("%d contents are left, after %d attempts: %+v", n, l.volumes.deletes[1], failed)
		}
		l.volumes.change(func() { clear(l.volumes.fails) })
		l.pass(time.Hour + time.Minute)
		l.expectStored("afterwards")
		if n, failed := l.summary().Garbage, l.collector.State().Undeletable; n != 0 || failed.Volumes != 0 {
			t.Errorf("%d contents are left: %+v", n, failed)
		}
	})
}

func TestAShortFailureDelaysGarbageByNoMoreThanItsTime(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.collector = collector.New(collector.Options{GarbageAfter: time.Second, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
		l.volumes.fails[1] = volume.ErrUnavailable
		blobs := l.discard(l.store(1))
		defer l.start()()
		l.pass(1500 * time.Millisecond)
		l.expectStored("while the volume has no primary", blobs)
		l.volumes.change(func() { clear(l.volumes.fails) })
		l.pass(time.Second)
		l.expectStored("afterwards")
	})
}

func TestGarbageThatIsGoneAlreadyLosesItsRows(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.discard(l.store(1, 2))
		delete(l.volumes.files, 1)
		clear(l.volumes.files[2]) // by a leader that then failed
		l.run(garbageAfter + time.Minute)
		if n := l.summary().Garbage; n != 0 {
			t.Errorf("%d contents are left", n)
		}
	})
}

func TestAHoldKeepsLaterGarbageUntilItExpires(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		defer l.start()()
		l.discard(l.store(1))
		held := l.put("a", l.store(1))
		l.pass(time.Second)
		l.must(metadata.Command{Hold: &metadata.Hold{ID: "backup", For: 2 * day}})
		l.remove("a")
		l.pass(2*day - time.Minute)
		l.expectStored("during the hold", held)
		l.pass(2 * time.Minute)
		l.expectStored("after the hold")
	})
}

func TestAnIdleCollectorWritesNothing(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		stop := l.start()
		l.put("a", l.store(1))
		l.pass(day)
		before := l.metadata.writes.Load()
		l.volumes.change(func() { l.volumes.listed = func() { t.Error("it has swept again") } })
		l.pass(2 * day)
		if l.metadata.writes.Load() != before {
			t.Errorf("it has written %d commands", l.metadata.writes.Load()-before)
		}
		stop()
		if l.collector.State() != (collector.State{}) {
			t.Errorf("after its term it reports %+v", l.collector.State())
		}
	})
}

func TestTheOlderGarbageGoesWhileUploadsWaitForRoom(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.collector = collector.New(collector.Options{GarbageAfter: garbageAfter, Now: time.Now, Log: slog.New(slog.DiscardHandler)}) // also under -short, it looks each second
		defer l.start()()
		old := l.discard(l.store(1))
		l.pass(time.Minute)
		young := l.discard(l.store(1))
		l.volumes.change(func() { l.volumes.closed = true })
		l.pass(10 * time.Second)
		l.expectStored("while no disk is full", old, young)
		l.volumes.change(func() { l.volumes.space.HasFullDisk = true })
		l.pass(1100 * time.Millisecond)
		l.expectStored("after a second without room", young)
		l.volumes.change(func() { l.volumes.closed = false })
		l.pass(time.Minute)
		l.expectStored("once there is room", young)
	})
}

func TestAVolumeThatHasFailedForHoursIsSoonTriedAgainWhileUploadsWait(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.collector = collector.New(collector.Options{GarbageAfter: garbageAfter, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
		l.volumes.fails[1] = volume.ErrUnavailable
		blobs := l.discard(l.store(1))
		defer l.start()()
		l.pass(garbageAfter + 90*time.Minute)
		l.expectStored("while it fails", blobs)
		l.volumes.change(func() {
			clear(l.volumes.fails)
			l.volumes.closed, l.volumes.space.HasFullDisk = true, true
		})
		l.pass(time.Minute + 2*time.Second)
		l.expectStored("a minute later")
	})
}
