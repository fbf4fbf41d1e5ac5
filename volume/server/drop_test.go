package server_test

import (
	"bytes"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
)

// surplus returns a cluster in which the copy of volume 1 on c is no longer listed, and the
// order to drop it.
func surplus(t *testing.T) (*cluster, volume.Drop) {
	c := start(t, "a", "b", "c")
	c.master.grow(1, spec001, "a", "b", "c")
	c.open(1, 3)
	c.node("a").mustPut(t, fileID(1, 1), "kept")
	c.wantSame(1, "a", "b", "c")
	extra := c.master.entry(1).InSync[2]
	e := c.master.change(1, func(e *volume.Entry) { e.InSync = e.InSync[:2] })
	time.Sleep(time.Second) // until the others are in the new epoch
	return c, volume.Drop{Volume: 1, Copy: extra.Copy, Epoch: e.Epoch, Remaining: e.InSync}
}

// The masters name the copy again while its node compares it with the others (rule R14).
func TestACopyThatIsListedAgainDuringItsDropStays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, d := surplus(t)
		c.verify.Store(func() {
			c.verify.Store(func() {})
			c.master.change(1, func(e *volume.Entry) { e.Joining = []volume.Holder{{Node: "c", Copy: d.Copy}} })
			c.open(1, 3)
		})
		if err := c.node("c").Drop(t.Context(), d); !errors.Is(err, volume.ErrStale) {
			t.Errorf("drop: %v", err)
		}
		c.node("a").mustPut(t, fileID(1, 2), "later")
		c.wantSame(1, "a", "b", "c")
	})
}

// The leader repeats its order all the time, and a comparison of large copies takes long.
func TestADropIsNotBegunAgainWhileItRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, d := surplus(t)
		var begun atomic.Int64
		slow := make(chan struct{})
		c.verify.Store(func() { begun.Add(1); <-slow })
		for range 3 {
			c.master.order("c", d)
			time.Sleep(time.Second)
		}
		if n := begun.Load(); n != 1 {
			t.Errorf("%d comparisons run at once", n)
		}
		close(slow)
		c.eventually("the copy is gone", func() bool { _, there := c.node("c").Copy(1); return !there })
	})
}

// After a power cut a copy may not know that its last records were acknowledged (rule R25).
func TestADroppedCopyKeepsPendingRecordsThatNoOtherCopyHas(t *testing.T) {
	t.Parallel()
	for _, othersHaveIt := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c, d := surplus(t)
			v, _ := c.node("c").disk.Volume(1)
			n := file(fileID(1, 2), "only here")
			n.AppendedAt = v.NextAppendTime(time.Now())
			record, err := needle.Append(nil, n)
			if othersHaveIt {
				c.node("a").mustPut(t, fileID(1, 2), "everywhere")
				other, _ := c.node("a").disk.Volume(1)
				record = make([]byte, other.End()-v.End())
				_, err = other.ReadAt(record, v.End())
			}
			if err := errors.Join(err, v.Append(record), c.node("c").Drop(t.Context(), d)); err != nil {
				t.Fatal(err)
			}
			saved := false
			for name, data := range c.node("c").fs.Files() {
				saved = saved || strings.Contains(name, "/cut/") && bytes.HasSuffix(data, record)
			}
			if _, there := c.node("c").Copy(1); there || saved == othersHaveIt {
				t.Errorf("the others have the record: %v; the copy is there: %v; the record is saved: %v", othersHaveIt, there, saved)
			}
		})
	}
}

// The checksums that copies compare are remembered, so they still agree after a record was damaged.
func TestACopyIsSetAsideIfAllOthersHaveDamagedFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, d := surplus(t)
		v, _ := c.node("c").disk.Volume(1)
		v.Publish(v.End()) // or the others read the MiB to compare a part of it
		for _, n := range []volume.NodeID{"a", "b", "c"} {
			c.node(n).flipAt(t, "/data/1.dat", 8+16+4)
		}
		for _, n := range []volume.NodeID{"a", "b"} {
			if _, err := c.node(n).Get(t.Context(), fileID(1, 1), false); err == nil {
				t.Fatal("read of a bad record")
			}
			c.eventually("the damage is reported", func() bool { return c.master.report(n, 1).BadFiles != "" })
		}
		if err := c.node("c").Drop(t.Context(), d); err != nil {
			t.Fatal(err)
		}
		if aside := c.node("c").disk.Aside(); len(aside) != 1 || !strings.Contains(aside[0].Reason, "damaged files") {
			t.Errorf("set aside: %+v", aside)
		}
	})
}

// Nobody has read the damaged file yet, as when the replication is lowered to 000 (rule R14).
func TestTheLastCopyIsReadBeforeTheOtherGoes(t *testing.T) {
	t.Parallel()
	for _, damaged := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, "a", "b")
			c.master.grow(1, volume.Spec{}, "a", "b")
			c.open(1, 2)
			c.node("a").mustPut(t, fileID(1, 1), "kept")
			c.wantSame(1, "a", "b")
			extra := c.master.entry(1).InSync[1]
			e := c.master.change(1, func(e *volume.Entry) { e.InSync = e.InSync[:1] })
			time.Sleep(time.Second) // until a is in the new epoch
			v, _ := c.node("b").disk.Volume(1)
			v.Publish(v.End()) // or a reads the MiB to compare a part of it
			if damaged {
				c.node("a").flipAt(t, "/data/1.dat", 8+16+4)
			}
			if err := c.node("b").Drop(t.Context(), volume.Drop{Volume: 1, Copy: extra.Copy, Epoch: e.Epoch, Remaining: e.InSync}); err != nil {
				t.Fatal(err)
			}
			if aside := c.node("b").disk.Aside(); (len(aside) == 1) != damaged {
				t.Errorf("with damage %t, set aside: %+v", damaged, aside)
			}
			if damaged {
				c.eventually("the damage is reported", func() bool { return c.master.report("a", 1).BadFiles != "" })
			}
		})
	}
}

// The node reports both copies, so the leader orders both drops at once.
func TestACopyIsDroppedAlthoughAMissingOneIsOrderedAfterIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, d := surplus(t)
		missing := volume.Holder{Node: "c", Copy: d.Copy + 1}
		c.master.change(1, func(e *volume.Entry) { e.InSync = append(e.InSync, missing) })
		time.Sleep(time.Second)
		c.master.mu.Lock()
		c.master.drops["c"] = []volume.Drop{{Volume: 1, Copy: d.Copy, Deleted: true}}
		c.master.mu.Unlock()
		c.master.order("c", volume.Drop{Volume: 1, Copy: missing.Copy, Deleted: true})
		c.eventually("the copy is gone", func() bool { _, err := c.node("c").disk.Volume(1); return err != nil })
	})
}

// The store stops waiting for a removal after a few seconds, and the removal goes on.
func TestACopyWhoseRemovalEndsLateIsReportedGone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, d := surplus(t)
		n, stuck := c.node("c"), make(chan struct{})
		n.fs.SetHang(func(op faultfs.Op) <-chan struct{} {
			if strings.Contains(op.Path, format.ExtRemoval) {
				return stuck
			}
			return nil
		})
		if err := n.Drop(t.Context(), d); !errors.Is(err, volume.ErrUnavailable) {
			t.Errorf("the first attempt: %v", err)
		}
		close(stuck)
		synctest.Wait()
		if err := n.Drop(t.Context(), d); err != nil {
			t.Errorf("the second attempt: %v", err)
		}
		if rep, there := n.Copy(1); there {
			t.Errorf("the copy is still reported: %+v", rep)
		}
	})
}

// Only a copy that is reported gets another order, and this one would keep its space for ever.
func TestACopyWhoseDiskHangsWhileItIsClosedIsStillReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b", "c")
		c.master.grow(1, spec001, "a", "b", "c")
		c.open(1, 3)
		n, stuck := c.node("c"), make(chan struct{})
		n.fs.SetHang(func(op faultfs.Op) <-chan struct{} {
			if op.Kind == faultfs.Sync && strings.HasSuffix(op.Path, ".dat") {
				return stuck
			}
			return nil
		})
		d := volume.Drop{Volume: 1, Copy: c.master.entry(1).InSync[2].Copy, Deleted: true}
		c.node("a").mustPut(t, fileID(1, 1), "it hangs on c")
		if err := n.Drop(t.Context(), d); err == nil || !strings.Contains(err.Error(), "close copy") {
			t.Errorf("the first attempt: %v", err)
		}
		close(stuck)
		synctest.Wait()
		if _, there := n.Copy(1); !there {
			t.Error("the copy is not reported")
		}
		if err := n.Drop(t.Context(), d); err != nil {
			t.Errorf("the second attempt: %v", err)
		}
	})
}
