package store

import (
	"bytes"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/store/volumedir"
)

func TestATailIsKeptForAWeek(t *testing.T) {
	t.Parallel()
	fs, s, v := newVolume(t)
	must(t, write(v, record(t, v, 1, []byte("committed"))))
	from, tail := v.End(), record(t, v, 2, []byte("cut"))
	must(t, v.Append(tail))

	fs.SetFault(func(op faultfs.Op) error {
		if op.Kind == faultfs.Write {
			return syscall.ENOSPC
		}
		return nil
	})
	v.SaveTail(from)
	fs.SetFault(nil)
	if names, _ := fs.ReadDir("/d/cut"); len(names) > 0 || len(s.CutTails()) > 0 || v.Failed() != nil {
		t.Fatalf("on a full disk it left %v, and the copy has the failure %v", names, v.Failed())
	}

	v.SaveTail(from)
	must(t, v.Truncate(from))
	now := v.opts.Now()
	s, _ = reopen(t, fs, s)
	if len(s.Aside()) > 0 {
		t.Errorf("the tail is reported: %v", s.Aside())
	}
	must(t, volumedir.RemoveOldTails(fs, "/d", now.Add(volumedir.TailRetention-time.Hour)))
	names, _ := fs.ReadDir("/d/cut")
	if len(names) != 1 {
		t.Fatalf("before the week is over, the tails are %v", names)
	}
	got, err := vfs.ReadFile(fs, filepath.Join("/d/cut", names[0], "7.dat"))
	must(t, err)
	if super := v.super.Encode(); !bytes.Equal(got, append(super[:], tail...)) {
		t.Errorf("the tail is %x, want the super block and %x", got, tail)
	}
	must(t, volumedir.RemoveOldTails(fs, "/d", now.Add(volumedir.TailRetention+time.Hour)))
	if names, _ := fs.ReadDir("/d/cut"); len(names) > 0 {
		t.Errorf("after a week, the tails are %v", names)
	}
}

func TestATailIsListedWhileItsFolderExists(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		apply func(fs vfs.FS, tail volume.CutTail) error
		stay  int
	}{
		{"nothing happens", func(vfs.FS, volume.CutTail) error { return nil }, 1},
		{"it is deleted", func(fs vfs.FS, tail volume.CutTail) error { return volumedir.RemoveAll(fs, tail.Path) }, 0},
		{"it expires", func(fs vfs.FS, tail volume.CutTail) error {
			return volumedir.RemoveOldTails(fs, "/d", tail.At.Add(volumedir.TailRetention+time.Hour))
		}, 0},
		{"its disk is unmounted", func(fs vfs.FS, tail volume.CutTail) error {
			must(t, fs.Remove("/d/"+volumedir.MarkerName))
			return volumedir.RemoveAll(fs, tail.Path)
		}, 1},
	} {
		fs, s, v := newVolume(t)
		from := v.End()
		must(t, v.Append(record(t, v, 1, []byte("cut"))))
		v.SaveTail(from)
		must(t, v.Truncate(from))
		before := s.CutTails()
		s, v = reopen(t, fs, s)
		after := s.CutTails()
		if len(before) != 1 || len(after) != 1 || before[0].Compare(after[0]) != 0 || !before[0].Unshared || !after[0].Unshared {
			t.Fatalf("the tails are %+v, and after a restart %+v", before, after)
		}
		must(t, c.apply(fs, after[0]))
		s.opts.cuts.settle(v.dir)
		if tails := s.CutTails(); len(tails) != c.stay {
			t.Errorf("%s: the tails are %+v", c.name, tails)
		}
	}
}

func TestOnlyTheNewestTailsAreListed(t *testing.T) {
	t.Parallel()
	_, s, v := newVolume(t)
	for i := range int64(maxCutTails + 1) {
		s.opts.cuts.add(v.newCutTail(fmt.Sprint("cut/7-", i), time.Unix(0, i)))
	}
	if tails := s.CutTails(); len(tails) != maxCutTails || tails[0].At.UnixNano() != maxCutTails || !filepath.IsAbs(tails[0].Path) {
		t.Errorf("%d tails, the first is %+v", len(tails), tails[0])
	}
}
