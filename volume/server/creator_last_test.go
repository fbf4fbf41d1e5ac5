package server_test

import (
	"testing"
	"testing/synctest"

	"weedd/volume"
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
