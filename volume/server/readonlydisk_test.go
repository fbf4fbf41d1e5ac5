package server_test

import (
	"testing"
	"testing/synctest"

	"weedd/volume"
)

// freezeDisk kills a node, and starts it again with the disk of its copy of volume 7 read-only.
func (c *cluster) freezeDisk(id volume.NodeID) *node {
	c.t.Helper()
	v, err := c.node(id).disk.Volume(7)
	if err != nil {
		c.t.Fatal(err)
	}
	fs := c.kill(id, make(chan struct{}))
	fs.SetReadOnly(v.Dir())
	n := c.boot(id, fs)
	c.eventually("the copy is reported as frozen", func() bool {
		rep := c.master.report(id, 7)
		return rep.Frozen && rep.State == volume.CopyFailed && !rep.Leads
	})
	return n
}

func TestACopyOnAReadOnlyDiskIsReadAndGoesOnWhenItIsWritable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a")
		c.master.grow(7, spec000, "a")
		c.open(7, 1)
		c.node("a").mustPut(t, fileID(7, 1), "its row is not flushed")
		a := c.freezeDisk("a")
		c.wantFile("a", fileID(7, 1), "its row is not flushed")
		a.fs.SetReadOnly("")
		a.mustPut(t, fileID(7, 2), "after")
		c.wantFile("a", fileID(7, 1), "its row is not flushed")
	})
}

func TestACopyOnAReadOnlyDiskMovesToAnotherAndNeverLeadsAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startWide(t, "a")
		c.master.grow(7, spec000, "a")
		c.open(7, 1)
		c.node("a").mustPut(t, fileID(7, 1), "before")
		a := c.freezeDisk("a")
		from, to := c.begin(7, "a")
		c.moved(7, from, to)
		a.mustPut(t, fileID(7, 2), "after")
		c.wantFile("a", fileID(7, 1), "before")

		a.fs.SetReadOnly("")
		c.eventually("the old files are found again, as a failed copy", func() bool {
			for _, v := range a.disk.Beside() {
				if v.Frozen() || v.Failed() == nil {
					t.Fatal("the old copy could be written again")
				}
			}
			_, err := a.fs.Stat("/data/7.dat")
			_, err2 := a.fs.Stat("/data2/7.dat")
			return len(a.disk.Beside()) > 0 || err != nil || err2 != nil // or they were dropped already
		})
		c.wantFile("a", fileID(7, 2), "after")
	})
}

func TestACopyOnAReadOnlyDiskIsReplacedOnTheSameNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startWide(t, "a", "b")
		c.master.grow(7, spec001, "a", "b")
		c.open(7, 2)
		c.node("a").mustPut(t, fileID(7, 1), "before")
		c.freezeDisk("b")
		c.master.change(7, func(e *volume.Entry) {
			e.InSync, e.Joining = e.InSync[:1], []volume.Holder{{Node: "b", Copy: volume.NewCopyID()}}
		})
		c.open(7, 2)
		c.wantSame(7, "a", "b")
	})
}
