package index

import (
	"math"
	"slices"

	"weedd/volume"
)

// KeysFrom returns the first n keys from a key on, sorted, with those of deleted files. It may run
// while the index is set. It misses no key that was set before the call.
func (x *Index) KeysFrom(from volume.Key, n int) []volume.Key {
	keys := x.view.Load().appendKeys(nil, from, n)
	for _, page := range x.pages {
		keys = page.view.Load().appendKeys(keys, from, n)
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	return keys[:min(n, len(keys))]
}

// appendKeys appends at least the first n keys of v from a key on, in no order, some of them twice.
func (v *indexView) appendKeys(keys []volume.Key, from volume.Key, n int) []volume.Key {
	full := len(keys) + n
	for i := max(v.chunkOf(from), 0); i < len(v.chunks) && len(keys) < full; i++ {
		c := v.chunks[i].Load()
		for j := 0; j < int(c.n) && len(keys) < full; j++ {
			if k := c.first + volume.Key(c.key(j)); k >= from {
				keys = append(keys, k)
			}
		}
	}
	last := volume.Key(math.MaxUint64)
	if len(keys) == full {
		last = keys[full-1]
	}
	for _, t := range []*table{v.recent, v.merging} {
		for i := 0; t != nil && i < len(t.slots); i++ {
			if t.slots[i].at.Load() == 0 { // its key may not be written yet
				continue
			}
			if k := volume.Key(t.slots[i].key.Load()); from <= k && k <= last {
				keys = append(keys, k)
			}
		}
	}
	return keys
}
