package server_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/needle"
)

func TestAnOldCopyStaysIfNoCopyInSyncResponds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b", "c")
		w := inShards(t, c, "a", "b", "c")
		w.wantSame(w.id, "a", "b", "c")
		old := c.master.report("c", w.id).Copy
		c.halt("a")
		c.halt("b")
		fresh := volume.Holder{Node: "c", Copy: volume.NewCopyID()}
		c.master.change(w.id, func(e *volume.Entry) { e.InSync, e.Joining = e.InSync[:2], []volume.Holder{fresh} })
		c.eventually("the order is answered", func() bool { return c.master.report("c", w.id).Copy == fresh.Copy })
		r := c.master.report("c", w.id)
		if r.State != volume.CopyFailed || r.Beside == nil || r.Beside.Copy != old || r.Beside.State != volume.CopyHealthy {
			t.Errorf("reported: %+v, and beside it %+v", r, r.Beside)
		}
		if aside := c.node("c").disk.Aside(); len(aside) > 0 {
			t.Errorf("set aside: %v", aside)
		}
	})
}

func TestAFailedCopyStaysIfNoCopyInSyncResponds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b")
		c.master.grow(1, spec001, "a", "b")
		c.open(1, 2)
		c.node("a").mustPut(t, fileID(1, 1), "kept")
		c.node("b").fs.SetFault(func(op faultfs.Op) error {
			if op.Kind == faultfs.Sync {
				return faultfs.ErrInjected
			}
			return nil
		})
		c.node("a").mustPut(t, fileID(1, 2), "only on a")
		c.eventually("b has failed", func() bool { return c.master.report("b", 1).State == volume.CopyFailed })
		c.node("b").fs.SetFault(nil)
		c.halt("a")
		fresh := volume.Holder{Node: "b", Copy: volume.NewCopyID()}
		c.master.change(1, func(e *volume.Entry) { e.InSync, e.Joining = e.InSync[:1], []volume.Holder{fresh} })
		c.eventually("the order is answered", func() bool { return c.master.report("b", 1).Copy == fresh.Copy })
		if aside := c.node("b").disk.Aside(); len(aside) > 0 || c.master.report("b", 1).Beside == nil {
			t.Errorf("set aside: %v; reported: %+v", aside, c.master.report("b", 1))
		}
	})
}

// The others went back in time, and a repair orders a new copy before the old one was compared (rule R25).
func TestAnOldCopyStaysIfItHasCommittedMoreThanTheOthers(t *testing.T) {
	t.Parallel()
	replaceLongerCopy(t, func(*volume.Spec) {}, true)
}

func TestACopyOfAnotherVolumeWithThatNumberIsSetAside(t *testing.T) {
	t.Parallel()
	replaceLongerCopy(t, func(s *volume.Spec) { s.Collection = "other" }, false)
}

func replaceLongerCopy(t *testing.T, change func(*volume.Spec), stays bool) {
	synctest.Test(t, func(t *testing.T) {
		c, d := surplus(t)
		v, err := c.node("c").disk.Volume(1)
		if err != nil {
			t.Fatal(err)
		}
		n := file(fileID(1, 2), "only here")
		n.AppendedAt = v.NextAppendTime(time.Now())
		record, err := needle.Append(nil, n)
		if err := errors.Join(err, v.Append(record)); err != nil {
			t.Fatal(err)
		}
		end, err := v.Sync()
		if err != nil {
			t.Fatal(err)
		}
		v.Publish(end)
		fs := c.node("c").fs
		c.halt("c")
		c.boot("c", fs) // it was down while it was replaced
		fresh := volume.Holder{Node: "c", Copy: volume.NewCopyID()}
		c.master.change(1, func(e *volume.Entry) {
			e.Joining = []volume.Holder{fresh}
			change(&e.Spec)
		})
		c.eventually("the order is answered", func() bool { return c.master.report("c", 1).Copy == fresh.Copy })
		r := c.master.report("c", 1)
		contests := r.State == volume.CopyFailed && r.Beside != nil && r.Beside.Copy == d.Copy && r.Beside.Contests
		if aside := c.node("c").disk.Aside(); contests != stays || (len(aside) == 0) != stays {
			t.Errorf("reported: %+v, and beside it %+v; set aside: %v", r, r.Beside, aside)
		}
	})
}
