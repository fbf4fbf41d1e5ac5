package server_test

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
)

// The leader orders a drop only for a copy that it hears of.
func TestACopyThatCannotBeRemovedIsStillReported(t *testing.T) {
	t.Parallel()
	for name, order := range map[string]func(*cluster, volume.Drop){
		"by an order to drop it": func(c *cluster, d volume.Drop) { c.master.order("c", d) },
		"for a new copy": func(c *cluster, _ volume.Drop) {
			c.master.change(1, func(e *volume.Entry) { e.Joining = []volume.Holder{{Node: "c", Copy: volume.NewCopyID()}} })
			c.eventually("the new copy has failed", func() bool { return c.master.report("c", 1).State == volume.CopyFailed })
			e := c.master.change(1, func(e *volume.Entry) { e.Joining = nil })
			c.node("c").Obey(volume.Orders{Cluster: clusterID, Entries: []volume.Entry{e}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c, d := surplus(t)
				c.node("c").fs.SetFault(func(op faultfs.Op) error {
					if strings.Contains(op.Path, ".wdoom") {
						return syscall.EACCES
					}
					return nil
				})
				order(c, d)
				time.Sleep(time.Second)
				if r, there := c.node("c").Copy(1); !there || r.Copy != d.Copy {
					t.Errorf("the report is %+v", r)
				}
				c.node("c").fs.SetFault(nil)
				c.master.order("c", d)
				c.eventually("the copy is gone", func() bool { return len(c.node("c").disk.AllServed()) == 0 })
			})
		})
	}
}

// The node has lost its ledger with its data directory, as before many a takeover.
func TestAFoundCopyThatAnEntryHasNamedIsDeletedWithItsVolume(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a")
		c.master.grow(1, spec000, "a")
		c.open(1, 1)
		c.node("a").mustPut(t, fileID(1, 1), "ours")
		h := c.master.entry(1).InSync[0]
		c.halt("a")
		delete(c.homes, "a")
		c.boot("a", c.node("a").fs).mustPut(t, fileID(1, 2), "ours too")
		synctest.Wait() // the upload may have asked for the entry before the first orders came
		c.halt("a")
		c.master.mu.Lock()
		delete(c.master.entries, 1)
		c.master.mu.Unlock()
		c.master.order("a", volume.Drop{Volume: 1, Copy: h.Copy, Deleted: true})
		a := c.boot("a", c.node("a").fs)
		c.eventually("the copy is gone", func() bool { return len(a.disk.AllServed()) == 0 })
		if aside := a.disk.Aside(); len(aside) > 0 {
			t.Errorf("set aside: %v", aside)
		}
	})
}

// A copy that stays has damage that no read or scrub has met, and so cannot confirm the drop.
func TestDamageThatHoldsUpADropIsRepaired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, d := surplus(t)
		c.node("a").mustPut(t, fileID(1, 2), "later")
		c.wantSame(1, "a", "b")
		if _, err := c.node("b").Scrub(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		c.node("b").flipAt(t, "/data/1.dat", 8+16+4+1)
		c.master.order("c", d)
		c.eventually("the copy is gone", func() bool { return len(c.node("c").disk.AllServed()) == 0 })
		c.wantSame(1, "a", "b")
	})
}
