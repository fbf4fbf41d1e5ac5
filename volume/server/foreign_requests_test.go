// These tests send one request at a time. TestShardsOverManyNodes runs the same goroutines
// under the race detector.

package server_test

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
)

// SeaweedFS was stopped while it spread shards: the volume is still the .dat on another
// node, which may have more files.
func TestShardsThatAreNotTheVolumeYet(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, first := startLarge(t, "a", "b"), ecSmall(t, "encoded/")
		maps.DeleteFunc(first, func(name, _ string) bool { return name >= "30.ec05" && name <= "30.ec13" })
		c.lay("a", first)
		c.lay("b", ecSmall(t, "source/"))
		c.eventually("both have told", func() bool {
			return c.master.report("a", 30).Shards.Here == 0x1f && c.master.report("b", 30).Files > 0
		})
		for _, key := range []volume.Key{1, 99} {
			_, err := c.node("a").Get(t.Context(), volume.FileID{Volume: 30, Key: key, Cookie: 0xec000001}, false)
			if there := (*volume.ElsewhereError)(nil); !errors.As(err, &there) || len(there.Nodes) != 1 || there.Nodes[0].ID != "b" {
				t.Errorf("key %d: %v", key, err)
			}
		}
		if _, err := c.node("a").Delete(t.Context(), volume.FileID{Volume: 30, Key: 1, Cookie: 0xec000001}, 0); !errors.Is(err, volume.ErrReadOnly) {
			t.Errorf("delete: %v", err)
		}
	})
}

func TestTheNewestFileOfAVolumeInShards(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, files := spread(t, 3, [14]int{0, 0, 0, 0, 0, 1, 1, 1, 1, 1, 2, 2, 2, 2})
		first := true
		for id, data := range files {
			n, _, err := c.node("n0").Newest(t.Context(), id.Volume, id.Key)
			if err != nil || n.Cookie != id.Cookie || string(n.Data) != data {
				t.Fatalf("%s: %v", id, err)
			}
			if first {
				if _, err := c.node("n1").Delete(t.Context(), id, 0); err != nil {
					t.Fatal(err)
				}
				if _, _, err := c.node("n2").Newest(t.Context(), id.Volume, id.Key); !errors.Is(err, volume.ErrNotFound) {
					t.Errorf("deleted: %v", err)
				}
			}
			first = false
		}
	})
}

// onOneNode starts a node over files of volume 30.
func onOneNode(t *testing.T, files map[string]string) *cluster {
	t.Helper()
	c := startLarge(t, "a")
	c.lay("a", files)
	c.eventually("the volume is reported", func() bool { return c.master.report("a", 30).Files > 0 })
	return c
}

// firstOf30 is a file of that volume.
var firstOf30 = volume.FileID{Volume: 30, Key: 1, Cookie: 0xec000001}

// reserver is a needle.Reserver that calls a function.
type reserver func()

func (r reserver) Reserve(context.Context, int64) error { r(); return nil }

// A read has found SeaweedFS's files, and waits for memory. Meanwhile they are adopted and closed.
func TestAReadOutlivesTheAdoptionOfItsVolume(t *testing.T) {
	t.Parallel()
	for _, folder := range []string{"source/", "encoded/"} {
		t.Run(folder, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := &codedWorld{c: onOneNode(t, ecSmall(t, folder))}
				adopt := func() {
					if !w.adopting {
						w.adopt("a")
						w.adopted()
					}
				}
				n, err := w.c.node("a").Get(context.WithValue(t.Context(), needle.ReserverKey{}, reserver(adopt)), firstOf30, false)
				if err != nil || !w.adopting {
					t.Fatalf("adopted: %v; %v", w.adopting, err)
				}
				n.Release()
			})
		})
	}
}

func TestShardsThatAreMarkedReadOnlyRefuseABatchOfDeletions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		files := ecSmall(t, "encoded/")
		files["30.vif"] = strings.Replace(files["30.vif"], `"readOnly": false`, `"readOnly": true`, 1)
		c := onOneNode(t, files)
		if d := c.node("a").DeleteMany(t.Context(), []volume.FileID{firstOf30}, volume.DeleteAny); !errors.Is(d[0].Err, volume.ErrReadOnly) {
			t.Errorf("delete: %v", d[0].Err)
		}
		n, err := c.node("a").Get(t.Context(), firstOf30, false)
		if err != nil {
			t.Fatalf("the refused deletion was carried out: %v", err)
		}
		n.Release()
	})
}

func TestANodeWithEnoughShardsWaitsForNoOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, files := spread(t, 2, [14]int{10: 1, 1, 1, 1})
		c.frozen.Store(volume.NodeID("n1"))
		began := time.Now()
		c.wantFile("n0", firstOf30, files[firstOf30])
		if time.Since(began) > 0 {
			t.Errorf("the read took %v", time.Since(began))
		}
	})
}
