package server_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
)

// begin has volume id move from one directory of a node to another.
func (c *cluster) begin(id volume.ID, on volume.NodeID) (from, to volume.Holder) {
	to = volume.Holder{Node: on, Copy: volume.NewCopyID()}
	c.master.change(id, func(e *volume.Entry) {
		from, _, _ = e.Holder(on)
		e.Joining, e.Leaving = append(e.Joining, to), []volume.Holder{from}
	})
	return from, to
}

// moved waits until copy to is served in place of another, which it drops as the leader would.
func (c *cluster) moved(id volume.ID, from, to volume.Holder) {
	c.t.Helper()
	c.eventually("the new copy is in sync, served, and the old one left over", func() bool {
		rep := c.master.report(to.Node, id)
		return slices.Contains(c.master.entry(id).InSync, to) && rep.Copy == to.Copy && rep.State == volume.CopyHealthy && rep.Beside != nil && rep.Beside.Copy == from.Copy
	})
	e := c.master.entry(id)
	c.master.order(to.Node, volume.Drop{Volume: id, Copy: from.Copy, Epoch: e.Epoch, Remaining: e.InSync})
	c.eventually("the old copy is gone", func() bool { return c.master.report(to.Node, id).Beside == nil })
	if left := c.node(to.Node).disk.Beside(); len(left) > 0 {
		c.t.Errorf("%d copies are left over", len(left))
	}
}

// A volume moves between two directories of a node while it is written, overwritten, deleted
// from and read, back and forth, and no request fails.
func TestAVolumeMovesBetweenDirectories(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name  string
		nodes []volume.NodeID // the first leads
		spec  volume.Spec
		moves volume.NodeID
	}{
		{"the only copy", []volume.NodeID{"a"}, spec000, "a"},
		{"that of the primary", []volume.NodeID{"a", "b"}, spec001, "a"},
		{"that of a follower", []volume.NodeID{"a", "b"}, spec001, "b"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := startWide(t, tt.nodes...)
				c.master.grow(1, tt.spec, tt.nodes...)
				c.open(1, len(tt.nodes))
				stop := make(chan struct{})
				var done atomic.Int64
				var work sync.WaitGroup
				end := sync.OnceFunc(func() { close(stop); work.Wait() })
				defer end()
				for w := range 4 {
					at := tt.nodes[w%len(tt.nodes)]
					work.Go(func() {
						changed := c.master.watch()
						for i := 1; ; i++ {
							if i%15 == 0 { // each step of the move begins with a decision, and so does a burst
								select {
								case <-stop:
									return
								case <-changed:
								case <-time.After(time.Second):
								}
								changed = c.master.watch()
							}
							id, data := fileID(1, 1+w+4*(i%50)), fmt.Sprint(w, i)
							if _, err := c.node(at).Put(context.Background(), id, file(id, data), false); err != nil {
								t.Errorf("put %s at %s: %v", id, at, err)
								return
							}
							c.wantFile(at, id, data)
							if i%7 == 0 {
								if _, err := c.node(at).Delete(context.Background(), id, 0); err != nil {
									t.Errorf("delete %s at %s: %v", id, at, err)
								}
								if _, err := c.get(at, id, false); err == nil {
									t.Errorf("file %s is there after it was deleted", id)
								}
							}
							done.Add(1)
						}
					})
				}
				more := func() {
					was := done.Load()
					c.eventually("requests go on", func() bool { return done.Load() > was+20 || t.Failed() })
				}
				dir := c.master.report(tt.moves, 1).Dir
				for range 2 {
					more()
					from, to := c.begin(1, tt.moves)
					c.moved(1, from, to)
					now := c.master.report(tt.moves, 1).Dir
					if now == dir {
						t.Errorf("the volume is still in %s", dir)
					}
					dir = now
				}
				more()
				end()
				c.wantSame(1, tt.nodes...)
			})
		})
	}
}

// The leader's orders may arrive after the successor has taken over. Their entry names the old
// copy, which is still beside the new one, and must not be reported as lost.
func TestAnOutdatedEntryDoesNotMakeAMovedCopyLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startWide(t, "a")
		c.master.grow(1, spec000, "a")
		c.open(1, 1)
		outdated := c.master.entry(1)
		_, to := c.begin(1, "a")
		c.eventually("the new copy is served", func() bool { return c.master.report("a", 1).Copy == to.Copy })
		synctest.Wait()

		c.node("a").Obey(volume.Orders{Cluster: clusterID, Entries: []volume.Entry{outdated}})
		synctest.Wait()
		if rep := c.master.report("a", 1); rep.Copy != to.Copy || rep.State != volume.CopyHealthy {
			t.Errorf("after an outdated entry the node reports copy %s as %s (%s), want %s healthy", rep.Copy, rep.State, rep.Reason, to.Copy)
		}
	})
}

// With nothing to lie beside, the successor would be served by the store, and neither run nor be reported.
func TestALostCopyGetsNoSuccessor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startWide(t, "a", "b")
		c.master.grow(1, spec001, "a", "b")
		c.open(1, 2)
		c.node("a").mustPut(t, fileID(1, 1), "kept")
		c.halt("b")
		from, to := c.begin(1, "b")
		c.boot("b", faultfs.New(99)) // another disk, the same node
		c.eventually("b reports its copy as lost", func() bool { return c.master.report("b", 1).State == volume.CopyLost })
		synctest.Wait()
		if files := c.node("b").disk.AllServed(); len(files) > 0 {
			t.Fatalf("b has created %v", files)
		}
		c.master.change(1, func(e *volume.Entry) {
			e.InSync, e.Leaving = slices.DeleteFunc(e.InSync, func(h volume.Holder) bool { return h == from }), nil
		})
		c.eventually("it joins as any new copy", func() bool { return slices.Contains(c.master.entry(1).InSync, to) })
		c.wantSame(1, "a", "b")
	})
}

// The only copy is damaged after a move, while the old one has not been dropped yet.
func TestARecordIsRepairedFromTheCopyThatAMoveHasLeft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startWide(t, "a")
		c.master.grow(1, spec000, "a")
		c.open(1, 1)
		a := c.node("a")
		a.mustPut(t, fileID(1, 1), "moved")
		from, to := c.begin(1, "a")
		c.eventually("the new copy is served", func() bool { return c.master.report("a", 1).Copy == to.Copy })
		path := c.master.report("a", 1).Dir + "/1.dat"
		good := a.bytes(t, path)
		a.flipAt(t, path, 8+16+4)
		if _, err := a.Get(t.Context(), fileID(1, 1), false); err == nil {
			t.Fatal("read of a bad record")
		}
		c.eventually("the record is as it was written", func() bool { return a.bytes(t, path) == good })
		c.moved(1, from, to)
	})
}
