package store

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"sync/atomic"

	"weedd/volume"
)

// packedPlace says where the newest record of a key is, packed as in a row of .idx: the
// offset divided by 8 in the upper half, the size of the body in the lower. The size of a
// deleted file is inverted, so that its data can still be found until a compaction; -1
// stands for a deleted file that was empty or is unknown. A place is never 0, as only the
// super block is at offset 0.
type packedPlace uint64

func placeOf(offset int64, size int32) packedPlace {
	return packedPlace(uint64(offset/rowUnit)<<32 | uint64(uint32(size)))
}

func (p packedPlace) offset() int64 { return int64(p>>32) * rowUnit }
func (p packedPlace) size() int32   { return int32(uint32(p)) }
func (p packedPlace) live() bool    { return p.size() >= 0 && p>>32 != 0 }

// row converts p to what callers see.
func (p packedPlace) row() Row {
	if p.live() {
		return Row{Offset: p.offset(), Size: p.size()}
	}
	return Row{Offset: p.offset(), Size: -1, was: ^p.size()}
}

// replacedBy returns the place of a key at p after one more record of it.
func (p packedPlace) replacedBy(offset int64, size int32) packedPlace {
	switch {
	case size >= 0:
		return placeOf(offset, size)
	case p == 0: // deletes an unknown file
		return placeOf(offset, -1)
	case p.live():
		return placeOf(p.offset(), ^p.size())
	default:
		return p
	}
}

// index maps keys to places: sorted, packed chunks below a small table of
// recent changes. One goroutine at a time may set. Any number may get at the
// same time, without waiting and without allocating.
//
// A full table is merged into the chunks in small steps, one with each following set, so
// no set takes long. Until that is done, readers search it, too: first recent, then
// merging, then the chunks. So a chunk may be replaced during a search: the reader has
// already seen the chunk's new entries in merging.
type index struct {
	view atomic.Pointer[indexView]

	// Used by the writer only, while there is something to merge.
	fresh    []entry // entries of view.merging that no chunk has yet, sorted
	old, run []entry // reused from chunk to chunk
}

// indexView is what readers see. Its slices keep their lengths; an element of
// chunks may be replaced by a chunk with the same keys and more.
type indexView struct {
	recent  *table
	merging *table       // nil when the chunks have all of it
	firsts  []volume.Key // of each chunk
	chunks  []atomic.Pointer[chunk]
}

type entry struct {
	key volume.Key
	at  packedPlace
}

// newIndex makes an index that expects about this many keys.
func newIndex(keys int) *index {
	x := &index{}
	x.view.Store(&indexView{recent: newTable(keys)})
	return x
}

// get returns the place of k, 0 if there is none.
func (x *index) get(k volume.Key) packedPlace {
	v := x.view.Load()
	if p := v.recent.get(k); p != 0 {
		return p
	}
	if v.merging != nil {
		if p := v.merging.get(k); p != 0 {
			return p
		}
	}
	if i := v.chunkOf(k); i >= 0 {
		return v.chunks[i].Load().find(k)
	}
	return 0
}

// chunkOf returns the only chunk that may have k; -1 if k is before the first.
func (v *indexView) chunkOf(k volume.Key) int {
	low, high := 0, len(v.firsts)
	for low < high {
		if mid := int(uint(low+high) / 2); v.firsts[mid] <= k {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return low - 1
}

// set changes the place of k; p must not be 0.
func (x *index) set(k volume.Key, p packedPlace) {
	v := x.view.Load()
	if v.recent.full() {
		v = x.turn()
	}
	v.recent.set(k, p)
	if len(x.fresh) > 0 {
		x.step()
	}
}

// turn begins to merge the table of recent changes, and makes a new one.
func (x *index) turn() *indexView {
	for len(x.fresh) > 0 { // only if the table before was larger
		x.step()
	}
	v := x.view.Load()
	x.fresh = v.recent.entries()
	v = &indexView{recent: newTable(v.keys()), merging: v.recent, firsts: v.firsts, chunks: v.chunks}
	x.view.Store(v)
	return v
}

// step merges those of the fresh entries that belong to one chunk.
func (x *index) step() {
	v := x.view.Load()
	i := max(v.chunkOf(x.fresh[0].key), 0)
	last := i+1 >= len(v.firsts)
	n := len(x.fresh)
	if !last {
		n = sort.Search(n, func(j int) bool { return x.fresh[j].key >= v.firsts[i+1] })
	}
	x.old = v.unpacked(x.old[:0], i)
	x.run = union(x.run[:0], x.old, x.fresh[:n])
	pieces := pack(x.run, last)
	if x.fresh = x.fresh[n:]; len(x.fresh) == 0 {
		x.fresh, x.old, x.run = nil, nil, nil
	}
	if len(pieces) == 1 && len(x.fresh) > 0 && len(v.chunks) > 0 && pieces[0].first == v.firsts[i] {
		v.chunks[i].Store(pieces[0])
		return
	}
	v = v.spliced(i, pieces)
	if len(x.fresh) == 0 {
		v.merging = nil
	}
	x.view.Store(v)
}

// unpacked appends the entries of chunk i to out, or nothing if there is no
// such chunk.
func (v *indexView) unpacked(out []entry, i int) []entry {
	if i >= len(v.chunks) {
		return out
	}
	return v.chunks[i].Load().unpack(out)
}

// spliced returns a view like v with chunk i replaced by pieces.
func (v *indexView) spliced(i int, pieces []*chunk) *indexView {
	n := max(len(v.chunks)-1, 0) + len(pieces)
	out := &indexView{recent: v.recent, merging: v.merging, firsts: make([]volume.Key, n), chunks: make([]atomic.Pointer[chunk], n)}
	for j := range n {
		var c *chunk
		switch {
		case j < i:
			c = v.chunks[j].Load()
		case j < i+len(pieces):
			c = pieces[j-i]
		default:
			c = v.chunks[j-len(pieces)+1].Load()
		}
		out.chunks[j].Store(c)
		out.firsts[j] = c.first
	}
	return out
}

// keys estimates how many keys v has.
func (v *indexView) keys() int { return len(v.chunks)*chunkMax*3/4 + v.recent.used }

// all yields every key with its place, sorted by key. No set may run meanwhile.
func (x *index) all() iter.Seq2[volume.Key, packedPlace] {
	return func(yield func(volume.Key, packedPlace) bool) {
		v := x.view.Load()
		over := union(nil, x.fresh, v.recent.entries())
		var old, run []entry
		for i := range max(len(v.chunks), 1) {
			n := len(over)
			if i+1 < len(v.chunks) {
				n = sort.Search(n, func(j int) bool { return over[j].key >= v.firsts[i+1] })
			}
			old = v.unpacked(old[:0], i)
			run = union(run[:0], old, over[:n])
			for _, e := range run {
				if !yield(e.key, e.at) {
					return
				}
			}
			over = over[n:]
		}
	}
}

// live yields the keys of live files with their places, in no order. Unlike all, it may run
// while the index is set; it may then miss the keys that change.
func (x *index) live() iter.Seq2[volume.Key, packedPlace] {
	return func(yield func(volume.Key, packedPlace) bool) {
		v := x.view.Load()
		var newer []*table
		goOn := func(k volume.Key, p packedPlace) bool {
			return !p.live() || slices.ContainsFunc(newer, func(t *table) bool { return t.get(k) != 0 }) || yield(k, p)
		}
		for _, t := range []*table{v.recent, v.merging} {
			if t == nil {
				break
			}
			for i := range t.slots {
				if at := packedPlace(t.slots[i].at.Load()); !goOn(volume.Key(t.slots[i].key.Load()), at) {
					return
				}
			}
			newer = append(newer, t)
		}
		var run []entry
		for i := range v.chunks {
			run = v.unpacked(run[:0], i)
			for _, e := range run {
				if !goOn(e.key, e.at) {
					return
				}
			}
		}
	}
}

// union merges two sorted runs and appends them to out; of equal keys it takes
// b's entry.
func union(out, a, b []entry) []entry {
	out = slices.Grow(out, len(a)+len(b))
	for len(b) > 0 {
		for len(a) > 0 && a[0].key < b[0].key {
			out, a = append(out, a[0]), a[1:]
		}
		if len(a) > 0 && a[0].key == b[0].key {
			a = a[1:]
		}
		out, b = append(out, b[0]), b[1:]
	}
	return append(out, a...)
}

// table is a hash table of fixed size with one writer and many readers. A slot's
// key is written before its place and never changes; a place of 0 is an empty
// slot. At most half of the slots are used.
type table struct {
	slots []slot   // a power of two
	order []uint32 // the slots in the order in which they were filled; for the writer
	used  int      // for the writer
}

type slot struct{ key, at atomic.Uint64 }

// A table has a 32nd as many slots as there are keys, within these limits. A
// slot takes 18 bytes.
const (
	tableMin = 128
	tableMax = 1 << 16
)

// newTable makes a table for an index of about this many keys: small compared
// with the index, yet large enough that merging stays cheap.
func newTable(keys int) *table {
	size := tableMin
	for size < keys/32 && size < tableMax {
		size *= 2
	}
	return &table{slots: make([]slot, size), order: make([]uint32, size/2)}
}

func (t *table) full() bool { return t.used == len(t.order) }

// first is the slot where the search for k begins.
func (t *table) first(k volume.Key) int {
	return int(uint64(k)*0x9E3779B97F4A7C15>>32) & (len(t.slots) - 1)
}

func (t *table) get(k volume.Key) packedPlace {
	for i := t.first(k); ; i = (i + 1) & (len(t.slots) - 1) {
		at := t.slots[i].at.Load()
		if at == 0 || t.slots[i].key.Load() == uint64(k) {
			return packedPlace(at)
		}
	}
}

func (t *table) set(k volume.Key, p packedPlace) {
	for i := t.first(k); ; i = (i + 1) & (len(t.slots) - 1) {
		s := &t.slots[i]
		if s.at.Load() == 0 {
			s.key.Store(uint64(k))
			t.order[t.used] = uint32(i)
			t.used++
		} else if s.key.Load() != uint64(k) {
			continue
		}
		s.at.Store(uint64(p))
		return
	}
}

// entries lists the entries of t, sorted by key. Keys that were set in order
// cost no sorting.
func (t *table) entries() []entry {
	list := make([]entry, t.used)
	for i, s := range t.order[:t.used] {
		list[i] = entry{volume.Key(t.slots[s].key.Load()), packedPlace(t.slots[s].at.Load())}
	}
	slices.SortFunc(list, func(a, b entry) int { return cmp.Compare(a.key, b.key) })
	return list
}
