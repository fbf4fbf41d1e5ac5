package server_test

import (
	"errors"
	"os"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store"
)

// watchedStore counts the volumes that a server gets from its store.
type watchedStore struct {
	*store.Store
	asked, yielded *atomic.Int64
}

func (s watchedStore) Volume(id volume.ID) (*store.Volume, error) {
	s.asked.Add(1)
	return s.Store.Volume(id)
}

func (s watchedStore) Volumes() []*store.Volume {
	list := s.Store.Volumes()
	s.asked.Add(int64(len(list)))
	return list
}

func (s watchedStore) YieldToReader() {
	s.yielded.Add(1)
	s.Store.YieldToReader()
}

func TestCompactionsYieldToReadersOnlyIfTheLeaderSaysSo(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t, "a")
		c.master.grow(7, spec000, "a")
		c.open(7, 1)
		a := c.node("a")
		a.mustPut(t, fileID(7, 1), "text")
		for _, unhurried := range []bool{false, true, false} {
			synctest.Wait() // so that no orders of the master come in between
			a.Obey(volume.Orders{Cluster: clusterID, Unhurried: unhurried})
			n, err := c.get("a", fileID(7, 1), false)
			if err != nil {
				t.Fatal(err)
			}
			n.Release()
			if yielded := c.yielded.Swap(0) > 0; yielded != unhurried {
				t.Errorf("with unhurried %v, compactions yield: %v", unhurried, yielded)
			}
		}
	})
}

// wantReported checks that the master soon has the present report on every copy of the nodes.
func (c *cluster) wantReported(after string, nodes ...volume.NodeID) {
	c.t.Helper()
	time.Sleep(2 * time.Second)
	synctest.Wait()
	for _, n := range nodes {
		for _, now := range c.node(n).Copies() {
			if got := c.master.report(n, now.Volume); !reflect.DeepEqual(got, now) {
				c.t.Errorf("after %s, node %s has reported\n%+v, and has\n%+v", after, n, got, now)
			}
		}
	}
}

func TestWorkFollowsWhatChanged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b")
		for id := range volume.ID(10) {
			c.master.grow(id+1, spec001, "a", "b")
			c.open(id+1, 2)
		}
		a, b := c.node("a"), c.node("b")
		a.mustPut(t, fileID(1, 1), "one")
		a.mustPut(t, fileID(1, 2), "two")
		c.wantReported("uploads", "a", "b")
		for _, n := range []*node{a, b} {
			if rows, _ := n.fs.Peek("/data/1.idx"); len(rows) != 32 {
				t.Errorf("node %s has flushed %d bytes of rows", n.id, len(rows))
			}
		}
		if _, err := b.Delete(t.Context(), fileID(1, 1), 0); err != nil {
			t.Fatal(err)
		}
		c.wantReported("a deletion", "a", "b")
		a.Obey(volume.Orders{Cluster: clusterID, Compact: []volume.CompactOrder{{Volume: 1, Epoch: c.master.entry(1).Epoch, Clock: time.Now()}}})
		c.wantReported("a compaction", "a", "b")
		c.master.change(2, func(e *volume.Entry) { e.State, e.Spec.Placement = volume.StateReadOnly, 10 })
		c.wantReported("an entry", "a", "b")

		time.Sleep(time.Minute)
		before := c.asked.Load()
		time.Sleep(time.Minute)
		if c.asked.Load() != before || c.master.entry(1).Generation != 1 {
			t.Errorf("idle servers have examined %d volumes; generation %d", c.asked.Load()-before, c.master.entry(1).Generation)
		}

		f, _ := b.fs.OpenFile("/data/1.dat", os.O_RDWR)
		if err := f.Truncate(8); err != nil {
			t.Fatal(err)
		}
		_ = f.Close()
		time.Sleep(time.Second)
		c.wantReported("the failure of an idle copy", "b")
		if c.master.report("b", 1).State != volume.CopyFailed {
			t.Errorf("%+v", c.master.report("b", 1))
		}
	})
}

func TestAChangeWithoutAMarkIsReportedInTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := (&cluster{t: t, sweep: 1}).start("a")
		for id := range volume.ID(4) {
			c.master.grow(id+1, spec000, "a")
			c.open(id+1, 1)
		}
		time.Sleep(time.Minute)
		v, err := c.node("a").disk.Volume(3)
		if err != nil {
			t.Fatal(err)
		}
		n := file(fileID(3, 1), "behind the server's back")
		n.AppendedAt = v.NextAppendTime(time.Now())
		record, err := needle.Append(nil, n)
		if err = errors.Join(err, v.Append(record)); err != nil {
			t.Fatal(err)
		}
		c.wantReported("an append", "a")
	})
}

func TestAttemptsToReachALeaderShareOneReport(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a")
		c.master.grow(1, spec000, "a")
		c.open(1, 1)
		c.halt("a")
		c.master.away.Store(true)
		a := c.boot("a", c.node("a").fs)
		time.Sleep(time.Minute)
		before := c.asked.Load()
		time.Sleep(time.Minute)
		if c.asked.Load() != before {
			t.Errorf("it has examined %d volumes", c.asked.Load()-before)
		}
		a.mustPut(t, fileID(1, 1), "one")
		c.master.away.Store(false)
		c.wantReported("an upload without a heartbeat", "a")
	})
}
