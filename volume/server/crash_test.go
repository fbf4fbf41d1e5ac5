package server_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
)

// countdown makes a process die in a file operation. That one and all later ones fail.
type countdown struct{ left atomic.Int64 }

// dieIn returns a countdown to the n-th operation on these disks that changes something.
func dieIn(n int, disks ...*faultfs.FS) *countdown {
	d := new(countdown)
	d.left.Store(int64(n))
	changes := []faultfs.Kind{faultfs.Write, faultfs.Truncate, faultfs.Punch, faultfs.Sync, faultfs.Mkdir, faultfs.Rename, faultfs.Remove, faultfs.SyncDir}
	for _, fs := range disks {
		fs.SetFault(func(op faultfs.Op) error {
			if slices.Contains(changes, op.Kind) {
				d.left.Add(-1)
			}
			if d.dead() {
				return faultfs.ErrCrashed
			}
			return nil
		})
	}
	return d
}

func (d *countdown) dead() bool { return d.left.Load() <= 0 }

// dieIn makes a node die in its n-th operation from now, on its disk or its data directory.
func (c *cluster) dieIn(id volume.NodeID, n int) *countdown {
	c.mu.Lock()
	defer c.mu.Unlock()
	return dieIn(n, c.nodes[id].fs, c.homes[id])
}

// crash kills a node and returns its disk. With power, the disk loses what the seed picks of
// its unsynced data.
func (c *cluster) crash(id volume.NodeID, power bool, seed uint64) *faultfs.FS {
	c.home(id) // a dead process does not record in its ledger that its disk is gone
	fs := c.kill(id, make(chan struct{}))
	c.master.mu.Lock()
	delete(c.master.reports, id) // a dead process does not report what failed as it died
	c.master.mu.Unlock()
	if power {
		return fs.Crash(seed)
	}
	return fs
}

// A node dies at any moment while its only copy of a volume moves between its directories. The
// volume goes on with one of the two copies, and has all that was acknowledged (rule R9).
func TestANodeDiesAtEachOperationOfAMove(t *testing.T) {
	t.Parallel()
	for at, died := 1, true; died && !t.Failed(); at += shortOr(7, 1) {
		for _, power := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) { died = dieInAMove(t, at, power) })
			if t.Failed() {
				t.Fatalf("death at operation %d, power cut: %v", at, power)
			}
		}
	}
}

// dieInAMove reports whether the node died before the move was complete.
func dieInAMove(t *testing.T, at int, power bool) bool {
	c := startWide(t, "a")
	c.master.grow(1, spec000, "a")
	c.open(1, 1)
	var acked []volume.FileID
	key := 0
	put := func() {
		key++
		if _, err := c.node("a").Put(t.Context(), fileID(1, key), file(fileID(1, key), fmt.Sprint(fileID(1, key))), false); err == nil {
			acked = append(acked, fileID(1, key))
		}
	}
	put()
	death := c.dieIn("a", at)
	from, to := c.begin(1, "a")
	ordered := false
	c.eventually("the move ends, or the node dies", func() bool {
		e, rep := c.master.entry(1), c.master.report("a", 1)
		if !ordered {
			put()
		}
		if ordered || e.InSync[0] != to || rep.Copy != to.Copy {
			return death.dead() || ordered && len(c.node("a").disk.Beside()) == 0
		}
		c.master.order("a", volume.Drop{Volume: 1, Copy: from.Copy, Epoch: e.Epoch, Remaining: e.InSync})
		ordered = true
		return false
	})
	died := death.dead()
	c.boot("a", c.crash("a", power, 0))
	c.open(1, 1)
	c.node("a").mustPut(t, fileID(1, key+1), "after the restart")
	for _, id := range acked {
		c.wantFile("a", id, fmt.Sprint(id))
	}
	return died
}

// A node dies at some moment while a volume goes into shards and back. Nothing is lost, and the
// work goes on. Package store has a crash at each operation of every single step.
func TestANodeDiesWhileAVolumeIsCoded(t *testing.T) {
	t.Parallel()
	for at, died := 1, true; died && !t.Failed(); at += shortOr(29, 7) {
		synctest.Test(t, func(t *testing.T) { died = dieInCoding(t, at) })
		if t.Failed() {
			t.Fatalf("death at operation %d", at)
		}
	}
}

// dieInCoding reports whether the node died before the volume had left its shards again.
func dieInCoding(t *testing.T, at int) (died bool) {
	c := start(t, "a", "b")
	w := &shardWorld{cluster: c, id: 7, files: map[int]string{1: "stays", 2: "goes"}}
	c.master.grow(w.id, spec001, "a", "b")
	c.open(w.id, 2)
	for key := 1; key <= len(w.files); key++ {
		c.node("a").mustPut(t, fileID(w.id, key), w.files[key])
	}
	w.remove("a", 2)
	c.master.change(w.id, func(e *volume.Entry) { e.State = volume.StateFull })
	victim := []volume.NodeID{"a", "b"}[at%2]
	death := c.dieIn(victim, at)
	both := func(what string, ok func(volume.CopyReport) bool) {
		t.Helper()
		c.eventually(what, func() bool {
			if death.dead() && !died {
				died = true
				c.boot(victim, c.crash(victim, at%3 > 0, uint64(at)))
			}
			return !slices.ContainsFunc(w.holders(), func(h volume.Holder) bool {
				r := c.master.report(h.Node, w.id)
				return r.Copy != h.Copy || r.State != volume.CopyHealthy || !ok(r)
			})
		})
	}
	w.begin()
	coding := c.master.entry(w.id).Coding
	both("all shards exist", func(r volume.CopyReport) bool { return r.Shards.Here == coding.Shards(r.Copy) })
	w.stage(volume.CodingDone)
	both("the beginnings are released", func(volume.CopyReport) bool { return !w.hasBeginning("a") && !w.hasBeginning("b") })
	e := w.stage(volume.CodingPlain, coding.Parts[0].Copy, coding.Parts[1].Copy)
	both("the beginnings are back", func(r volume.CopyReport) bool { return r.Whole >= e.Version })
	c.master.change(w.id, func(e *volume.Entry) { e.Coding = nil })
	both("the shards are gone", func(r volume.CopyReport) bool { return r.Shards.Here == 0 })
	c.boot(victim, c.crash(victim, true, 0))
	w.check("a")
	w.check("b")
	w.wantSame(w.id, "a", "b")
	return died
}
