package index

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"weedd/volume"
	"weedd/volume/store/format"
)

// The index behaves like a map, whatever the order of keys.
func TestIndexIsAMap(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		x, want := New(0), map[volume.Key]Place{}
		span := rapid.SampledFrom([]uint64{3, 700, 5000, 1 << 63, ^uint64(0)}).Draw(t, "span")
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		rising := rapid.Bool().Draw(t, "rising")
		far := rapid.Bool().Draw(t, "far")
		for i := range rapid.IntRange(0, 5000).Draw(t, "n") {
			k := volume.Key(rng.Uint64N(span))
			if rising && i%50 != 0 {
				k = volume.Key(i)
			}
			offset, size := int64(i+1), rng.IntN(9)-2
			if far {
				offset, size = 1+rng.Int64N(1<<32-1), int(rng.Int64N(1<<32)-1<<31)
			}
			p := want[k].ReplacedBy(offset*format.RowUnit, int32(size))
			want[k] = p
			x.Set(k, p)
		}
		if err := checkMap(x, want); err != nil {
			t.Fatal(err)
		}
	})
}

// At most 16 bytes a key at every pattern, the table of recent changes included.
func TestIndexIsSmall(t *testing.T) {
	t.Parallel()
	for _, p := range patterns {
		for _, n := range []int{3000, 10_000} {
			t.Run(fmt.Sprintf("%s-%d", p.name, n), func(t *testing.T) {
				t.Parallel()
				x, keys := filled(p, n)
				for len(x.unmerged) > 0 { // the next sets would
					x.mergeStep()
				}
				if perKey := float64(x.bytes()) / float64(keys); perKey > 16 {
					t.Fatalf("%.2f bytes a key", perKey)
				}
			})
		}
	}
}
