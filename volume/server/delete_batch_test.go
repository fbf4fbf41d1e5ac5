package server_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"weedd/volume"
	"weedd/volume/needle"
)

// outcome shows what became of a file, by the identity of its error.
func outcome(d volume.Deleted) string { return fmt.Sprintf("%d %s", d.Size, volume.Code(d.Err)) }

// Files deleted together have the same outcomes as one by one, in the same order, and the
// copies stay equal.
func TestABatchOfDeletionsIsLikeSingleOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b", "c")
		nodes := []volume.NodeID{"a", "b", "c"}
		const together, apart, keys = 1, 2, 40
		for _, id := range []volume.ID{together, apart} {
			c.master.grow(id, spec001, "a", "b")
			c.open(id, 2)
		}
		for seed := range uint64(3) {
			r := rand.New(rand.NewPCG(seed, 1))
			for _, id := range []volume.ID{together, apart} {
				r := rand.New(rand.NewPCG(seed, 2))
				for range keys {
					id := fileID(id, 1+r.IntN(keys))
					n := file(id, string(make([]byte, r.IntN(3)*r.IntN(50_000))))
					if r.IntN(5) == 0 && len(n.Data) > 0 {
						n.Flags = needle.FlagManifest
					}
					if _, err := c.node("a").Put(t.Context(), id, n, false); err != nil {
						t.Fatal(err)
					}
				}
			}
			rule := volume.DeleteRule(seed % 3)
			ids := []volume.FileID{fileID(9, 1)}
			for range keys {
				id := fileID(together, 1+r.IntN(keys+5))
				id.Cookie += volume.Cookie(r.IntN(8) / 7) // a wrong one now and then
				ids = append(ids, id)
			}
			got := c.node(nodes[r.IntN(3)]).DeleteMany(t.Context(), ids, rule)
			if !errors.Is(got[0].Err, volume.ErrNoVolume) {
				t.Errorf("a file of a volume that nobody has: %v", got[0].Err)
			}
			for i, id := range ids[1:] {
				id.Volume = apart
				var want volume.Deleted
				if n, err := c.get("a", fileID(apart, int(id.Key)), false); err == nil {
					if rule == volume.DeletePlain && n.Has(needle.FlagManifest) && id.Cookie == n.Cookie {
						want.Err = volume.ErrManifest
					}
					n.Release()
				}
				if rule == volume.DeleteAny {
					id.Cookie = fileID(1, 1).Cookie
				}
				if want.Err == nil {
					want.Size, want.Err = c.node(nodes[r.IntN(3)]).Delete(t.Context(), id, 0)
				}
				if outcome(got[i+1]) != outcome(want) {
					t.Errorf("seed %d, rule %d: file %d of the batch, %s: %s, want %s", seed, rule, i, id, outcome(got[i+1]), outcome(want))
				}
			}
			for key := range keys {
				_, one := c.get("b", fileID(together, 1+key), false)
				_, other := c.get("b", fileID(apart, 1+key), false)
				if volume.Code(one) != volume.Code(other) {
					t.Errorf("seed %d: file %d is there after a batch: %v, after single deletions: %v", seed, 1+key, one, other)
				}
			}
		}
		c.wantSame(together, "a", "b")
	})
}
