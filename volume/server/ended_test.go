package server_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
)

// A node without a copy remembers where there was one, and a node with a copy keeps its
// files for a while. Neither uses that once it knows that the volume was deleted.
func TestADeletedVolumeIsNotFoundAtOnceAtEveryNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "holder", "other")
		const volumes = 20
		for id := volume.ID(1); id <= volumes; id++ {
			c.master.grow(id, spec000, "holder")
		}
		for id := volume.ID(1); id <= volumes; id++ {
			c.open(id, 1)
			c.node("other").mustPut(t, fileID(id, 1), "old")
			c.wantFile("other", fileID(id, 1), "old")
		}
		m := c.master
		m.mu.Lock()
		for id := volume.ID(1); id <= volumes; id++ {
			m.drops["holder"] = append(m.drops["holder"], volume.Drop{Volume: id, Copy: m.entries[id].InSync[0].Copy, Deleted: true})
		}
		clear(m.entries)
		m.decided = 7
		m.notifyLocked()
		m.mu.Unlock()
		c.eventually("both say that they know it", func() bool {
			m.mu.Lock()
			defer m.mu.Unlock()
			return m.knows["holder"] == 7 && m.knows["other"] == 7
		})
		for id := volume.ID(volumes); id >= 1; id-- {
			for _, n := range []*node{c.node("holder"), c.node("other")} {
				_, read := n.Get(context.Background(), fileID(id, 1), false)
				_, written := n.Put(context.Background(), fileID(id, 2), file(fileID(id, 2), "new"), false)
				_, deleted := n.Delete(context.Background(), fileID(id, 1), 0)
				for what, err := range map[string]error{"read": read, "write": written, "delete": deleted} {
					if !errors.Is(err, volume.ErrNoVolume) || errors.As(err, new(*volume.ElsewhereError)) {
						t.Fatalf("%s in volume %d at %s: %v", what, id, n.id, err)
					}
				}
			}
		}
	})
}

// Volumes with a TTL come and go for as long as a node runs, so none may leave anything in memory.
func TestANodeForgetsADeletedVolume(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a")
		c.master.grow(1, spec000, "a")
		c.open(1, 1)
		a, m := c.node("a"), c.master
		a.mustPut(t, fileID(1, 1), "old")
		if _, err := a.Scrub(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		drop := volume.Drop{Volume: 1, Copy: m.entry(1).InSync[0].Copy, Deleted: true}
		m.mu.Lock()
		clear(m.entries)
		m.mu.Unlock()
		m.order("a", drop)
		time.Sleep(2 * time.Minute)
		if n := a.Remembered(); n != 0 {
			t.Errorf("%d entries are left of a deleted volume", n)
		}
	})
}

// The leader orders each copy to be dropped once, and repeats that only much later.
func TestAVolumeThatIsDeletedWhileItMovesLosesBothCopies(t *testing.T) {
	t.Parallel()
	for _, order := range [][2]int{{0, 1}, {1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			c := startWide(t, "a")
			c.master.grow(1, spec000, "a")
			c.open(1, 1)
			a, m := c.node("a"), c.master
			a.mustPut(t, fileID(1, 1), "old")
			from, to := c.begin(1, "a")
			c.eventually("both copies are there", func() bool { return len(a.disk.Beside()) == 1 })
			m.mu.Lock()
			for _, i := range order {
				m.drops["a"] = append(m.drops["a"], volume.Drop{Volume: 1, Copy: []volume.Holder{from, to}[i].Copy, Deleted: true})
			}
			clear(m.entries)
			m.notifyLocked()
			m.mu.Unlock()
			synctest.Wait()
			if _, err := a.Get(context.Background(), fileID(1, 1), false); !errors.Is(err, volume.ErrNoVolume) {
				t.Errorf("a read after the orders %v: %v", order, err)
			}
			if left := len(a.disk.AllServed()) + len(a.disk.Beside()); left > 0 {
				t.Errorf("%d copies are left after the orders %v", left, order)
			}
			if aside := a.disk.Aside(); len(aside) > 0 {
				t.Errorf("set aside after the orders %v: %v", order, aside)
			}
		})
	}
}
