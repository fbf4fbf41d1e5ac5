package store

import (
	"bytes"
	"syscall"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/store/format"
)

func TestARevivedCopyKeepsItsWritesOverAPowerCut(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		disk, home := newDisk(t, seed), faultfs.New(2)
		s, _ := withLedger(t, disk, home)
		v, err := s.Create(7, volume.Spec{}, 70)
		must(t, err)
		must(t, write(v, record(t, v, 1, []byte("before"))))
		must(t, v.Append(record(t, v, 2, bytes.Repeat([]byte("only in the page cache"), 1000))))
		failing(disk, syscall.EIO, faultfs.Sync, format.ExtDat)
		if _, err := v.Sync(); err == nil {
			t.Fatal("the fsync has not failed")
		}
		if _, err := s.Revive(v); err == nil || v.Failed() == nil {
			t.Fatalf("revived on a disk that fails: %v", err)
		}
		disk.SetFault(nil)
		revived, err := s.Revive(v)
		must(t, err)
		v = revived.(*Volume)
		must(t, write(v, record(t, v, 3, []byte("after"))))

		s, _ = withLedger(t, disk.Crash(seed), home.Crash(seed))
		v, err = s.Volume(7)
		must(t, err)
		must(t, v.Failed())
		for _, key := range []volume.Key{1, 3} {
			if _, ok := v.Latest(key); !ok {
				t.Errorf("seed %d: file %d is lost", seed, key)
			}
		}
	}
}

func TestARevivedCopyGetsBackTheCheckpointThatWasRemoved(t *testing.T) {
	t.Parallel()
	disk, s, v := newVolume(t)
	must(t, write(v, record(t, v, 1, []byte("acknowledged"))))
	must(t, disk.Remove(v.base+format.ExtCheckpoint))
	_ = v.fail(syscall.EIO)
	_, err := s.Revive(v)
	must(t, err)
	_, err = disk.Stat(v.base + format.ExtCheckpoint)
	must(t, err)
}

func TestACopyThatWasCutIsNotRevived(t *testing.T) {
	t.Parallel()
	_, s, v := newVolume(t)
	must(t, write(v, record(t, v, 1, []byte("acknowledged"))))
	must(t, v.dat().Truncate(format.SuperBlockSize))
	s.opts.guard.checkLengths(v)
	if _, err := s.Revive(v); err == nil || v.Failed() == nil {
		t.Errorf("Revive: %v; the copy: %v", err, v.Failed())
	}
}
