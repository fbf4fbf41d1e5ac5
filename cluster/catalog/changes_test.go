package catalog_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// withMoreVolumes returns c with n more volumes of two copies.
func withMoreVolumes(c *catalog.Catalog, n int) *catalog.Catalog {
	v := catalog.NewVolume{Primary: "a", Holders: []volume.Holder{{Node: "a", Copy: 1}, {Node: "b", Copy: 2}}}
	c, _ = c.Apply(catalog.Command{Grow: &catalog.Grow{Volumes: slices.Repeat([]catalog.NewVolume{v}, n)}})
	return c
}

// withNewEpoch returns c with another entry for one volume, if it has that volume.
func withNewEpoch(c *catalog.Catalog, id volume.ID) *catalog.Catalog {
	if e, ok := c.Volume(id); ok {
		c, _ = c.Apply(catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{{Version: e.Version, Next: *e, Renew: true}}}})
	}
	return c
}

func TestChangesSinceAreWhatLookupsOfEveryVolumeFind(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	history := []*catalog.Catalog{catalog.New()}
	for range 60 {
		c := history[len(history)-1]
		switch id := volume.ID(rng.IntN(int(c.MaxVolume()) + 1)); rng.IntN(4) {
		case 0:
			c = withMoreVolumes(c, 1+rng.IntN(4))
		case 1:
			c, _ = c.Apply(catalog.Command{Delete: &catalog.Delete{Volumes: []volume.ID{id}}})
		case 2:
			c, _ = c.Apply(catalog.Command{Keys: &catalog.Keys{Count: 1}})
		default:
			c = withNewEpoch(c, id)
		}
		history = append(history, c)
	}
	for i, old := range history {
		for j, c := range history {
			var want []catalog.EntryChange
			for id := range max(old.MaxVolume(), c.MaxVolume()) + 1 {
				was, _ := old.Volume(id)
				if now, _ := c.Volume(id); was != now {
					want = append(want, catalog.EntryChange{Was: was, Now: now})
				}
			}
			if got := c.ChangesSince(old); !slices.Equal(got, want) {
				t.Fatalf("from catalog %d to %d: %v, want %v", i, j, got, want)
			}
		}
		if got := old.ChangesSince(nil); !slices.Equal(got, old.ChangesSince(catalog.New())) {
			t.Fatalf("catalog %d since nil: %v", i, got)
		}
	}
}

func BenchmarkOneChangeOf100000(b *testing.B) {
	old := withMoreVolumes(catalog.New(), 100_000)
	next := withNewEpoch(old, 50_000)
	b.Run("Apply", func(b *testing.B) {
		for b.Loop() {
			withNewEpoch(old, 50_000)
		}
	})
	b.Run("ChangesSince", func(b *testing.B) {
		for b.Loop() {
			next.ChangesSince(old)
		}
	})
}

func TestABatchThatChangesNothingCopiesNoList(t *testing.T) {
	old := withMoreVolumes(catalog.New(), 3)
	stale := catalog.Change{Version: 7, Next: *old.Volumes()[0]}
	if c, _ := old.Apply(catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{stale}}}); &c.Volumes()[0] != &old.Volumes()[0] {
		t.Error("the list of entries was copied")
	}
}

func TestBytesAfterACommandAreDamage(t *testing.T) {
	command := string(catalog.Command{Keys: &catalog.Keys{Count: 1}}.Encode())
	for tail, damaged := range map[string]bool{"": false, " \n": false, "}": true, "\x00": true, command: true} {
		if _, err := catalog.Decode([]byte(command + tail)); (err != nil) != damaged || errors.Is(err, catalog.ErrNewer) {
			t.Errorf("with %q at the end: %v", tail, err)
		}
	}
}
