package server_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"weedd/volume"
)

// After a write was acknowledged, the files of every copy have it, committed, and are the
// same. The files of a restarted node are used once the others agree.
func TestFilesOfACopyHaveAllThatWasAcknowledged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b", "c")
		c.master.grow(1, spec001, "a", "b")
		c.open(1, 2)
		for i := range 20 {
			c.node("a").mustPut(t, fileID(1, 10+i), "x")
			at := map[volume.NodeID]int64{}
			for _, id := range []volume.NodeID{"a", "b"} {
				v, err := c.node(id).CaughtUpVolume(t.Context(), 1)
				if err != nil {
					t.Fatal(err)
				}
				if _, ok := v.Lookup(fileID(1, 10+i).Key); !ok {
					t.Fatalf("write %d is not at %s", i, id)
				}
				at[id] = v.Snapshot().Dat
			}
			if at["a"] != at["b"] {
				t.Fatalf("lengths %v", at)
			}
		}
		if _, err := c.node("b").Delete(t.Context(), fileID(1, 10), 0); err != nil {
			t.Fatal(err)
		}
		for key, deleted := range map[int]bool{10: true, 9: false} {
			if _, row, err := c.node("b").Newest(t.Context(), 1, fileID(1, key).Key); !errors.Is(err, volume.ErrNotFound) || row.Deleted() != deleted {
				t.Errorf("key %d: %+v, %v", key, row, err)
			}
		}
		n, _, err := c.node("b").Newest(t.Context(), 1, fileID(1, 11).Key)
		if err != nil || string(n.Data) != "x" {
			t.Error(err)
		}
		if _, err := c.node("c").CaughtUpVolume(t.Context(), 1); !errors.Is(err, volume.ErrNoVolume) {
			t.Errorf("at a node without a copy: %v", err)
		}
		fs := c.node("a").fs
		c.halt("a")
		c.halt("b")
		c.boot("a", fs)
		c.boot("b", c.node("b").fs)
		if v, err := c.node("b").CaughtUpVolume(t.Context(), 1); err != nil || v.Snapshot().Files != 20 {
			t.Errorf("after a restart: %v", err)
		}
	})
}

func TestBadBytesThatABackupMeetsAreRepaired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start2(t)
		a := c.node("a")
		a.flipAt(t, "/data/7.dat", 8+16+4+100)
		read := func() (err error) {
			v, err := a.CaughtUpVolume(t.Context(), 7)
			if err != nil {
				return err
			}
			s, err := v.OpenSnapshot()
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, s.Close()) }()
			return s.ReadDat(0, func([]byte) error { return nil })
		}
		err := read()
		if !errors.Is(err, volume.ErrCorrupt) {
			t.Fatal(err)
		}
		a.RepairIfCorrupt(7, err)
		c.eventually("the bytes are good again", func() bool { return read() == nil })
	})
}
