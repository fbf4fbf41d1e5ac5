package masterrole

import (
	"log/slog"
	"syscall"
	"testing"
	"time"

	"weedd/cluster/history"
	"weedd/daemon/config/datadir"
	"weedd/volume/base/vfs/faultfs"
)

// historyHost is a disk and a clock, on which a history can be opened again and again.
type historyHost struct {
	disk *faultfs.FS
	dir  *datadir.Dir
	now  time.Time
}

func newHistoryHost(t *testing.T) *historyHost {
	h := &historyHost{disk: faultfs.New(1), now: time.Date(2030, 1, 1, 9, 0, 0, 0, time.UTC)}
	if err := h.disk.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	h.dir = datadir.Unlocked(h.disk, "/data")
	return h
}

func (h *historyHost) open() *keptHistory {
	return openHistory(h.dir, func() time.Time { return h.now }, slog.New(slog.DiscardHandler))
}

// run adds the points of some hours, of a store that is full at the end of February.
func (h *historyHost) run(kept *keptHistory, hours int) {
	full := time.Date(2030, 3, 1, 0, 0, 0, 0, time.UTC)
	for range hours {
		kept.add(history.Point{At: h.now, Bytes: h.now.Unix(), Usable: full.Unix() - h.now.Unix()}, nil)
		h.now = h.now.Add(time.Hour)
	}
}

func TestAHostThatLosesPowerEachEveningGetsAForecast(t *testing.T) {
	t.Parallel()
	h := newHistoryHost(t)
	for range 36 {
		h.run(h.open(), 8)
		h.now = h.now.Add(16 * time.Hour)
	}
	if f := h.open().lastForecast(); !f.Warns(history.Point{Usable: history.Unknown}) {
		t.Errorf("no warning: %+v", f)
	}
}

func TestTheHistoryIsWrittenOnceADay(t *testing.T) {
	t.Parallel()
	h := newHistoryHost(t)
	kept := h.open()
	h.run(kept, 1)
	before := h.disk.Ops()
	h.run(kept, 14)
	if h.disk.Ops() != before {
		t.Error("the file was written again on the same day")
	}
	h.run(kept, 1)
	if len(h.open().recent()) != 16 {
		t.Errorf("after midnight the file has %v", h.open().recent())
	}
}

func TestAFullDiskKeepsTheOldHistory(t *testing.T) {
	t.Parallel()
	h := newHistoryHost(t)
	kept := h.open()
	h.run(kept, 1)
	h.disk.SetFault(func(op faultfs.Op) error {
		if op.Kind == faultfs.Write {
			return syscall.ENOSPC
		}
		return nil
	})
	h.run(kept, 15)
	if len(h.open().recent()) != 1 {
		t.Errorf("the file has %v", h.open().recent())
	}
	h.disk.SetFault(nil)
	kept.save()
	if len(h.open().recent()) != 16 {
		t.Errorf("with room again, the file has %v", h.open().recent())
	}
}
