package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/erasure"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/offline"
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
		must(t, v.AddEpoch(EpochStart{Epoch: 1, Start: format.SuperBlockSize}))
	}
	for k := volume.Key(1); k <= shardedLong; k++ {
		s.files[k] = bytes.Repeat([]byte{byte(k), 1, 2}, 1500)
		if k == shardedLong {
			s.files[k] = bytes.Repeat([]byte{byte(k), 1, 2}, 400<<10)
		}
		s.append(t, record(t, s.copies[0], k, s.files[k]))
	}
	c := volume.Coding{End: s.copies[0].Committed(), Data: 4, Parity: 2}
	for i, v := range s.copies {
		must(t, errors.Join(v.Coder().EncodeShards(t.Context(), c, parts[i], nil), v.Coder().Shed()))
	}
	return s
}

// spoil flips the byte of the volume at off, in its data shard.
func (s *sharded) spoil(t *testing.T, off int64) {
	t.Helper()
	const block = 32 << 10
	shard := int(off / block % 4)
	i := slices.IndexFunc(s.copies, func(v *Volume) bool { return v.Coding().Here>>shard&1 == 1 })
	flip(t, s.disks[i], "/d/7"+format.ShardExt(shard), off/block/4*block+off%block)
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

// prepare has v build the files of generation 1, without the shards in gone.
func (s *sharded) prepare(t *testing.T, v *Volume, gone uint32) (EpochStart, uint32, error) {
	t.Helper()
	if err := v.Compactor().Compact(t.Context(), Compaction{Epoch: 1, Generation: 1, At: v.Committed(), Clock: clock, MissingShards: gone}, nil); err != nil {
		return EpochStart{}, 0, err
	}
	length, sum, err := v.Compactor().FinishCompaction(v.End())
	return EpochStart{Epoch: 2, Start: length, Generation: 1}, sum, err
}

// rewrite rewrites the first two copies, which must get the same files, and returns one.
func (s *sharded) rewrite(t *testing.T, gone uint32) *Volume {
	t.Helper()
	start, sum, err := s.prepare(t, s.copies[0], gone)
	must(t, err)
	if other, otherSum, err := s.prepare(t, s.copies[1], gone); err != nil || other != start || otherSum != sum {
		t.Fatalf("the new files differ: %+v and %+v, %v", start, other, err)
	}
	for i, v := range s.copies[:2] {
		must(t, errors.Join(v.Compactor().Switch(start), fullCheck(s.disks[i], v), noShardsOn(s.disks[i])))
	}
	return s.copies[0]
}

// Two of six shards are given up and a third is damaged, but a copy that the volume no longer lists has the two.
func TestALeftOverCopySavesTheFilesOfARewrite(t *testing.T) {
	t.Parallel()
	const gone = 0b100100
	s := newSharded(t, 0b001001, 0b010010, gone)
	s.spoil(t, s.offset(3)+100)
	s.away[2] = true
	for _, v := range s.copies[:2] {
		v.opts.AllShards = func(volume.ID) erasure.Remote { return &holders{copies: s.copies[2:]} }
	}
	if lost := s.unreadable(t, s.rewrite(t, gone)); len(lost) > 0 {
		t.Errorf("the files %v are lost", lost)
	}
}

func noShardsOn(fs *faultfs.FS) error {
	names, err := fs.ReadDir("/d")
	for _, name := range names {
		if strings.Contains(name, ".ec") || strings.HasSuffix(name, format.ExtShardMark) || strings.HasSuffix(name, format.ExtLog) {
			return fmt.Errorf("%s is left", name)
		}
	}
	if info, _ := format.ReadVif(fs, "/d/7"); info.DatSize != 0 {
		return errors.New("the volume info still describes shards")
	}
	return err
}

func keysOfLost(v *Volume) (keys []volume.Key) {
	for _, id := range v.Coder().LostFiles() {
		if id.Cookie == cookieOf(id.Key) {
			keys = append(keys, id.Key)
		}
	}
	return keys
}

// The files that a rewrite cannot read are named until they are deleted or replaced: also by
// a copy that is made later, and after another compaction.
func TestARewriteNamesTheFilesThatItLoses(t *testing.T) {
	t.Parallel()
	s := newSharded(t, 0b001001, 0b010010, 0b100100)
	s.spoil(t, s.offset(3)+100)
	s.away[2] = true
	v, want := s.rewrite(t, 0b100100), []volume.Key{3, 17}
	if got := s.unreadable(t, v); !slices.Equal(got, want) || !slices.Equal(keysOfLost(v), want) || !errors.Is(has(v, 3, s.files[3]), volume.ErrLost) {
		t.Fatalf("the files %v cannot be read, and %v are named; want %v", got, v.Coder().LostFiles(), want)
	}

	found, err := offline.Find(s.disks[0], "/d")
	must(t, errors.Join(err, v.Flush()))
	exported := 0
	bad, err := offline.ReadFiles(t.Context(), s.disks[0], found[0], false, func(*needle.Needle, bool) error { exported++; return nil }, func(int64) {})
	if err != nil || len(bad) != len(want) || exported != len(s.files)-len(want) {
		t.Errorf("an export has %d files, and lacks %+v: %v", exported, bad, err)
	}

	_, _, later := newVolume(t)
	must(t, errors.Join(later.SetEpochs(v.Epochs()), later.Coder().FindLostFiles()))
	all := make([]byte, v.End()-format.SuperBlockSize)
	_, err = v.ReadAt(all, format.SuperBlockSize)
	must(t, errors.Join(err, write(later, all), later.Coder().FindLostFiles()))
	if !slices.Equal(keysOfLost(later), want) {
		t.Errorf("a new copy names %v", later.Coder().LostFiles())
	}

	must(t, errors.Join(write(v, tombstone(t, v, 1)), write(v, record(t, v, 3, s.files[3])), compact(v, 3)))
	for range 2 {
		if !slices.Equal(keysOfLost(v), want[1:]) {
			t.Errorf("after an upload and a compaction it names %v", v.Coder().LostFiles())
		}
		must(t, v.Coder().FindLostFiles())
	}
	must(t, write(v, tombstone(t, v, 17)))
	if len(v.Coder().LostFiles()) > 0 {
		t.Errorf("after a deletion it names %v", v.Coder().LostFiles())
	}
}

// A file is not given up while a node that may have its bytes does not respond.
func TestARewriteWaitsForEveryShardThatIsNotGone(t *testing.T) {
	t.Parallel()
	s := newSharded(t, 0b001001, 0b010010, 0b100100)
	s.spoil(t, s.offset(3)+100)
	s.away[2] = true
	if _, _, err := s.prepare(t, s.copies[0], 0); !errors.Is(err, volume.ErrUnavailable) {
		t.Fatalf("without a node that is only away: %v", err)
	}
	s.away[2] = false
	if v := s.rewrite(t, 0); len(s.unreadable(t, v)) > 0 {
		t.Errorf("it has lost %v", v.Coder().LostFiles())
	}
}

// A record has bytes that are not needed to prove its data, and shards make up for each other.
func TestARewriteKeepsEveryFileWhoseDataItCanProve(t *testing.T) {
	t.Parallel()
	s := newSharded(t, 0b001001, 0b010010, 0b100100)
	r, _ := s.copies[0].Lookup(2)
	clock := r.Offset + needle.HeaderSize + int64(r.Size) + 4
	for _, off := range []int64{r.Offset + 5, r.Offset + 14, clock, r.End() - 1} { // key, size, time, padding
		s.spoil(t, off)
	}
	for _, k := range []volume.Key{15, 16, 17} { // which are computed from those bytes
		s.append(t, tombstone(t, s.copies[0], k))
		s.files[k] = nil
	}
	s.away[2] = true
	if v := s.rewrite(t, 0b100100); len(s.unreadable(t, v)) > 0 {
		t.Errorf("with damage outside the data it has lost %v", v.Coder().LostFiles())
	}

	s = newSharded(t, 0b001001, 0b010010, 0b100100)
	for _, k := range []volume.Key{3, 9, 20} {
		s.spoil(t, s.offset(k)+3000)
	}
	if v := s.rewrite(t, 0); len(s.unreadable(t, v)) > 0 {
		t.Errorf("with three bad blocks it has lost %v", v.Coder().LostFiles())
	}
}

// badSector is a shard on another node of which one page cannot be read.
type badSector struct {
	erasure.Remote
	shard int
	at    int64
}

func (b badSector) ReadShard(ctx context.Context, p []byte, shard int, at int64, check bool) error {
	if shard == b.shard && at < b.at+4096 && at+int64(len(p)) > b.at {
		return volume.ErrCorrupt
	}
	return b.Remote.ReadShard(ctx, p, shard, at, check)
}

func TestASectorThatCannotBeReadCostsOnlyItsFiles(t *testing.T) {
	t.Parallel()
	s := newSharded(t, 0b001001, 0b010010, 0b100100)
	s.away[2] = true
	v := s.copies[0]
	v.opts.RemoteShards = func(volume.ID) erasure.Remote { return badSector{s.holders, 1, 4096} }
	start, _, err := s.prepare(t, v, 0b100100)
	must(t, errors.Join(err, v.Compactor().Switch(start)))
	var lost []volume.Key
	for _, id := range v.Coder().LostFiles() {
		lost = append(lost, id.Key)
	}
	if want := []volume.Key{9, 10, 16, 17}; !slices.Equal(lost, want) {
		t.Errorf("it has lost %v, want %v", lost, want)
	}
}

// A rewrite needs space for the live files only, and says truly how much.
func TestARewriteNeedsSpaceForTheLiveFilesOnly(t *testing.T) {
	t.Parallel()
	s := newSharded(t, 0b001001, 0b010010, 0b100100)
	s.append(t, tombstone(t, s.copies[0], shardedLong))
	s.files[shardedLong] = nil
	v := s.copies[0]
	v.opts.MinFree = 64 << 20
	s.disks[0].SetSpace(vfs.Space{All: 1 << 30, Free: 300_000})
	_, _, tight := s.prepare(t, v, 0)
	for _, err := range []error{tight, v.Coder().Restore(t.Context(), nil)} {
		var need, files, spare, free int
		_, text, _ := strings.Cut(strings.NewReplacer("the new files", "it", "the whole copy and a compaction", "it").Replace(fmt.Sprint(err)), volume.ErrNoSpace.Error()+": ")
		_, _ = fmt.Sscanf(text, "%d bytes are needed (%d for it, and %d that must stay free), but only %d are free", &need, &files, &spare, &free)
		if need != files+spare || need <= free || free != 300_000 {
			t.Errorf("on a full disk: %v", err)
		}
	}
	s.disks[0].SetSpace(vfs.Space{All: 1 << 30, Free: 400_000})
	if v := s.rewrite(t, 0); len(s.unreadable(t, v)) > 0 {
		t.Errorf("it has lost %v", v.Coder().LostFiles())
	}
}
