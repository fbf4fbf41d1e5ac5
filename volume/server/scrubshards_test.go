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

// A flipped byte in a shard does no harm to reads at any node. The node that has it
// repairs it from the shards of the others, after the first read that meets it or by a
// pass.
func TestABadShardIsMendedFromOtherNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b", "c")
		w := inShards(t, c, "a", "b", "c")
		w.code()
		w.shed()
		data, rows, parity := c.node("a").bytes(t, "/data/7.ec00"), c.node("a").bytes(t, "/data/7.idx"), c.node("c").bytes(t, "/data/7.ec05")
		c.node("a").flipAt(t, "/data/7.ec00", 5000) // in the data of a file
		w.check("b")
		c.eventually("the shard is as it was made", func() bool { return c.node("a").bytes(t, "/data/7.ec00") == data })
		w.check("a")

		since := time.Now()
		c.node("c").flipAt(t, "/data/7.ec05", 77) // parity, which no read needs
		c.node("a").flipAt(t, "/data/7.idx", 5*16+7)
		for _, n := range []volume.NodeID{"a", "c"} {
			if _, err := c.node(n).ScrubNow(7); err != nil {
				t.Fatal(err)
			}
			if r := c.scrubbed(n, 7, since); r.Bad != 1 || r.Repaired != 1 {
				t.Errorf("at %s: %+v", n, r)
			} else if key := r.Problems[0].Key; n == "c" && key != "" {
				t.Errorf("a block of parity is said to belong to the file %q", key)
			}
		}
		if c.node("c").bytes(t, "/data/7.ec05") != parity || c.node("a").bytes(t, "/data/7.idx") != rows {
			t.Error("the files are not as they were written")
		}
	})
}

// The holders have too few good shards for a repair, and a copy that no entry lists has the rest.
func TestABadShardIsMendedFromALeftOverCopy(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name      string
		damaged   volume.NodeID
		leaveOver func(*shardWorld)
	}{
		{"the same shard on this node", "b", func(w *shardWorld) {
			w.moveWithin("b")
			w.complete()
			w.halt("c")
		}},
		{"the same shard on another node", "d", func(w *shardWorld) {
			w.takeOver("b", "d")
			w.complete()
			w.halt("c")
		}},
		{"the same shard beside another copy of another node", "d", func(w *shardWorld) {
			w.moveWithin("b")
			w.complete()
			w.takeOver("b", "d")
			w.complete()
			w.halt("c")
			v, err := w.node("b").disk.Volume(w.id)
			if err != nil {
				w.t.Fatal(err)
			}
			w.node("b").flipAt(w.t, v.Dir()+"/7.ec02", 5000)
		}},
		{"other shards of a failed copy", "b", func(w *shardWorld) {
			w.node("c").fs.SetFault(func(op faultfs.Op) error {
				if op.Kind == faultfs.Sync && strings.HasSuffix(op.Path, "7.dat") {
					return syscall.EIO
				}
				return nil
			})
			w.remove("a", 3)
			w.eventually("the copy has failed", func() bool { return w.master.report("c", w.id).State == volume.CopyFailed })
			w.halt("d")
			w.takeOver("c", "d")
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := inShards(t, startWide(t, "a", "b", "c", "d"), "a", "b", "c")
				w.code()
				w.shed()
				tc.leaveOver(w)
				n, since := w.node(tc.damaged), time.Now()
				v, err := n.disk.Volume(w.id)
				if err != nil {
					t.Fatal(err)
				}
				n.flipAt(t, v.Dir()+"/7.ec02", 5000)
				if _, err := n.ScrubNow(w.id); err != nil {
					t.Fatal(err)
				}
				if r := w.scrubbed(tc.damaged, w.id, since); r.Bad != 1 || r.Repaired != 1 {
					t.Errorf("%+v", r)
				}
				w.check("a")
			})
		})
	}
}
