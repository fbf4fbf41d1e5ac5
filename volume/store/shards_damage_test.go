package store

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"testing"

	"weedd/volume"
	"weedd/volume/vfs/faultfs"
)

// sharded is a volume in 4+2 shards on copies that have given up its beginning.
type sharded struct {
	*holders
	disks []*faultfs.FS
	files map[volume.Key][]byte
}

// shardedLong is the key of a file that is read piece by piece.
const shardedLong = 41

// newSharded makes one copy for each of the parts.
func newSharded(t *testing.T, parts ...uint32) *sharded {
	t.Helper()
	s := &sharded{files: map[volume.Key][]byte{}}
	s.holders, s.disks = newHolders(t, len(parts))
	for _, v := range s.copies {
		must(t, v.AddEpoch(EpochStart{Epoch: 1, Start: SuperBlockSize}))
	}
	for k := volume.Key(1); k <= shardedLong; k++ {
		if s.files[k] = bytes.Repeat([]byte{byte(k), 1, 2}, 1500); k == shardedLong {
			s.files[k] = bytes.Repeat([]byte{byte(k), 1, 2}, 400<<10)
		}
		s.append(t, record(t, s.copies[0], k, s.files[k]))
	}
	c := volume.Coding{End: s.copies[0].Committed(), Data: 4, Parity: 2}
	for i, v := range s.copies {
		must(t, errors.Join(v.Code(t.Context(), c, parts[i], nil), v.Shed()))
	}
	return s
}

// spoil flips the byte of the volume at off, in its data shard.
func (s *sharded) spoil(t *testing.T, off int64) {
	t.Helper()
	const block = 32 << 10
	shard := int(off / block % 4)
	i := slices.IndexFunc(s.copies, func(v *Volume) bool { return v.Coding().Here>>shard&1 == 1 })
	flip(t, s.disks[i], "/d/7"+shardExt(shard), off/block/4*block+off%block)
}

// offset returns where the record of a file begins.
func (s *sharded) offset(key volume.Key) int64 {
	r, _ := s.copies[0].Lookup(key)
	return r.Offset
}

// unreadable lists the files that v cannot read. They must be reported as damaged.
func (s *sharded) unreadable(t *testing.T, v *Volume) (keys []volume.Key) {
	t.Helper()
	for _, k := range slices.Sorted(maps.Keys(s.files)) {
		if err := has(v, k, s.files[k]); errors.Is(err, volume.ErrCorrupt) {
			keys = append(keys, k)
		} else if err != nil {
			t.Error(err)
		}
	}
	return keys
}

// With no parity to spare, a bad byte costs the file that it is in, and the file whose
// byte is computed from it. That stays so once its block is known to be bad.
func TestABadByteCostsOnlyTheFilesThatItTouches(t *testing.T) {
	t.Parallel()
	s := newSharded(t, 0b001001, 0b010010, 0b100100)
	s.spoil(t, s.offset(3)+100)
	s.away[2] = true
	for range 2 {
		for i, v := range s.copies[:2] {
			if got, want := s.unreadable(t, v), []volume.Key{3, 17}; !slices.Equal(got, want) {
				t.Errorf("copy %d cannot read the files %v, want %v", i, got, want)
			}
		}
	}
}

// Three blocks of six fail their checksums, but no two at the same byte.
func TestBadBlocksMakeUpForEachOther(t *testing.T) {
	t.Parallel()
	for _, keys := range [][]volume.Key{{3, 9, 20}, {shardedLong, 9, 20}} {
		s := newSharded(t, 0b001001, 0b010010, 0b100100)
		for _, k := range keys {
			s.spoil(t, s.offset(k)+int64(len(s.files[k]))*2/3)
		}
		flip(t, s.disks[2], "/d/7.ec05", 7)
		for i, v := range s.copies {
			if got := s.unreadable(t, v); len(got) > 0 {
				t.Errorf("with damage in %v, copy %d cannot read the files %v", keys, i, got)
			}
		}
	}
}
