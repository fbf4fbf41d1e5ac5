package server_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"weedd/volume"
	"weedd/volume/server/holders"
)

// firstData is the offset of the first byte of the first file.
const firstData = 8 + 16 + 4

// formerHolder is surplus with a copy on c that knows its file as committed.
func formerHolder(t *testing.T) (*cluster, volume.Drop) {
	c := start(t, "a", "b", "c")
	c.master.grow(1, spec001, "a", "b", "c")
	c.open(1, 3)
	c.node("a").mustPut(t, fileID(1, 1), "kept")
	c.eventually("c has committed it", func() bool { return c.master.report("c", 1).Committed > firstData })
	extra := c.master.entry(1).InSync[2]
	e := c.master.change(1, func(e *volume.Entry) { e.InSync = e.InSync[:2] })
	c.eventually("the epoch has begun", func() bool { return c.master.report("b", 1).Epoch == e.Epoch })
	return c, volume.Drop{Volume: 1, Copy: extra.Copy, Epoch: e.Epoch, Remaining: e.InSync}
}

// damageAndReport damages the first file of volume 1 on the nodes, and has it found.
func (c *cluster) damageAndReport(t *testing.T, nodes ...volume.NodeID) {
	t.Helper()
	for _, n := range nodes {
		c.node(n).flipAt(t, "/data/1.dat", firstData)
	}
	for _, n := range nodes {
		if _, err := c.node(n).Get(t.Context(), fileID(1, 1), false); err == nil {
			t.Fatal("read of a bad record")
		}
		c.eventually("the damage is reported", func() bool { return c.master.report(n, 1).BadFiles != "" })
	}
}

// Rule R32. The old copy ends within the damaged MiB, where the others cannot compute their checksums.
func TestACopyRepairsTheOthersBeforeItIsDeleted(t *testing.T) {
	t.Parallel()
	for _, isDamagedToo := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c, d := formerHolder(t)
			c.node("a").mustPut(t, fileID(1, 2), "later")
			c.damageAndReport(t, "a", "b")
			if isDamagedToo {
				c.node("c").flipAt(t, "/data/1.dat", firstData)
			}
			c.master.order("c", d)
			c.eventually("the copy is gone", func() bool { return len(c.node("c").disk.AllServed()) == 0 })
			if aside := c.node("c").disk.Aside(); (len(aside) > 0) != isDamagedToo {
				t.Errorf("it is damaged, too: %t; set aside: %+v", isDamagedToo, aside)
			}
			if !isDamagedToo {
				c.wantFile("a", fileID(1, 1), "kept")
				c.wantSame(1, "a", "b")
			}
		})
	}
}

// A power cut takes the rows by which a copy knows its last records as committed.
func TestACopyRepairsTheOthersFromAPendingRecord(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, d := surplus(t)
		if v, _ := c.node("c").disk.Volume(1); v.Committed() == v.End() {
			t.Fatal("the record is not pending")
		}
		c.damageAndReport(t, "a", "b")
		c.master.order("c", d)
		c.eventually("the copy is gone", func() bool { return len(c.node("c").disk.AllServed()) == 0 })
		c.wantFile("a", fileID(1, 1), "kept")
		c.wantSame(1, "a", "b")
	})
}

func TestAnOldCopyRepairsTheOthersBeforeANewOneTakesItsPlace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, d := formerHolder(t)
		c.damageAndReport(t, "a", "b")
		c.master.change(1, func(e *volume.Entry) { e.Joining = []volume.Holder{{Node: "c", Copy: d.Copy + 1}} })
		c.eventually("the new copy is in sync", func() bool { return len(c.master.entry(1).InSync) == 3 })
		for _, n := range []volume.NodeID{"a", "b", "c"} {
			c.wantFile(n, fileID(1, 1), "kept")
		}
	})
}

// A copy with other epochs may have another record with the same key and size at that offset.
func TestNoRecordIsRepairedFromAnotherLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, d := formerHolder(t)
		c.damageAndReport(t, "a", "b")
		v, _ := c.node("c").disk.Volume(1)
		offer := holders.Offer{From: volume.Holder{Node: "c", Copy: d.Copy}, Epochs: []volume.EpochStart{{Epoch: 99, Start: 8}}, End: v.End()}
		got, err := c.node("a").VerifyHere(t.Context(), holders.VerifyRequest{Volume: 1, Copy: d.Remaining[0].Copy, Offer: &offer})
		if err != nil || !got.BadFiles || got.Repairing {
			t.Errorf("the response is %+v, %v", got, err)
		}
	})
}

// Between two damaged records the primary has no checksum to compare a joining copy with.
func TestACopyThatCannotBeComparedIsReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, d := formerHolder(t)
		v, _ := c.node("c").disk.Volume(1)
		c.node("a").mustPut(t, fileID(1, 2), "later")
		c.node("c").flipAt(t, "/data/1.dat", firstData)
		for _, n := range []volume.NodeID{"a", "b"} {
			c.node(n).flipAt(t, "/data/1.dat", v.End()+firstData-8)
		}
		c.damageAndReport(t, "a", "b")
		c.master.change(1, func(e *volume.Entry) { e.Joining = []volume.Holder{{Node: "c", Copy: d.Copy}} })
		c.eventually("it is given up", func() bool { return strings.Contains(c.node("a").log.String(), "a copy differs and will be rebuilt") })
	})
}

// No scrub reads a pending record, and it cannot be committed before a copy has joined.
func TestADamagedPendingRecordKeepsNoCopyFromJoining(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b", "c")
		c.master.grow(1, volume.Spec{Placement: 2}, "a", "b")
		c.open(1, 2)
		c.node("a").mustPut(t, fileID(1, 1), "kept")
		v, _ := c.node("a").disk.Volume(1)
		pending := v.End()
		c.halt("b")
		if _, err := c.node("a").Put(t.Context(), fileID(1, 2), file(fileID(1, 2), "pending"), false); err == nil || v.End() == pending {
			t.Fatalf("the write is not pending: %v", err)
		}
		c.node("a").flipAt(t, "/data/1.dat", pending+firstData-8)
		c.master.change(1, func(e *volume.Entry) { e.InSync, e.Joining = e.InSync[:1], []volume.Holder{{Node: "c", Copy: 77}} })
		c.eventually("the new copy is in sync", func() bool { return len(c.master.entry(1).InSync) == 2 })
		c.node("a").mustPut(t, fileID(1, 3), "later")
		c.wantFile("c", fileID(1, 1), "kept")
		c.wantFile("c", fileID(1, 3), "later")
	})
}
