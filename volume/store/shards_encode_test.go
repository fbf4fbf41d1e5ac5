package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/erasure"
	"weedd/volume/needle"
	"weedd/volume/store/format"
)

// holders are copies of one volume that ask each other for shards, except those that are away.
type holders struct {
	copies []*Volume
	away   map[int]bool
}

func (h *holders) Has(shard int) bool {
	for i, v := range h.copies {
		if !h.away[i] && v.Coding().Here>>shard&1 == 1 {
			return true
		}
	}
	return false
}

func (h *holders) ReadShard(_ context.Context, p []byte, shard int, at int64, check bool) error {
	err := volume.ErrUnavailable
	for i, v := range h.copies {
		if !h.away[i] && v.Coding().Here>>shard&1 == 1 {
			err = v.Coder().ReadShard(p, shard, at, check)
			if err == nil {
				return nil
			}
		}
	}
	return err
}

// append writes the same records to all copies.
func (h *holders) append(t *testing.T, records []byte) {
	t.Helper()
	for _, v := range h.copies {
		must(t, write(v, records))
	}
}

// newHolders makes n copies, each on a file system of its own.
func newHolders(t *testing.T, n int) (h *holders, disks []*faultfs.FS) {
	h = &holders{away: map[int]bool{}}
	for i := range n {
		fs := newDisk(t, uint64(i))
		o := testOptions(fs, "/d")
		o.Small, o.RemoteShards = 32<<10, func(volume.ID) erasure.Remote { return h }
		s, err := Open(o)
		must(t, err)
		cleanup(t, func() { s.Close() })
		v, err := s.Create(7, volume.Spec{}, volume.CopyID(70+i))
		must(t, err)
		h.copies, disks = append(h.copies, v), append(disks, fs)
	}
	return h, disks
}

// shardSeeder lets a new copy fetch its shards from holders.
type shardSeeder struct {
	*seeder
	from *holders
}

func (s shardSeeder) ReadShard(ctx context.Context, p []byte, shard int, at int64, check bool) error {
	return s.from.ReadShard(ctx, p, shard, at, check)
}

// The volume ends just after its first row, so the second is nearly all padding.
func TestThePaddingOfShardsTakesNoSpace(t *testing.T) {
	t.Parallel()
	const block = 32 << 10
	h, disks := newHolders(t, 1)
	first, data := h.copies[0], bytes.Repeat([]byte{1}, 4*block)
	must(t, first.AddEpoch(EpochStart{Epoch: 1, Start: first.End()}))
	must(t, write(first, record(t, first, 1, data)))
	expectOneRow := func(what string, grown int64) {
		t.Helper()
		if grown < 6*block || grown > 7*block {
			t.Errorf("%s shards take %d bytes, and a row has %d", what, grown, 6*block)
		}
	}
	c, before := volume.Coding{End: first.Committed(), Data: 4, Parity: 2}, disks[0].Used()
	must(t, first.Coder().EncodeShards(t.Context(), c, c.All(), nil))
	expectOneRow("encoded", disks[0].Used()-before)

	seed, err := first.Coder().Seed()
	must(t, err)
	fs := newDisk(t, 1)
	o := testOptions(fs, "/d")
	o.Small = block
	s, err := Open(o)
	must(t, err)
	cleanup(t, func() { s.Close() })
	before = fs.Used()
	fetched, err := s.CreateFromShards(t.Context(), 7, volume.Spec{}, 78, seed, c.All(), shardSeeder{&seeder{v: first}, h}, false)
	must(t, err)
	expectOneRow("fetched", fs.Used()-before)
	must(t, errors.Join(has(fetched, 1, data), fullCheck(fs, fetched)))
}

// Three copies keep two shards of six each. Any one copy may be away, and a bad one has no
// effect on reads.
func TestCopiesShareTheirShards(t *testing.T) {
	t.Parallel()
	h, disks := newHolders(t, 3)
	files := map[volume.Key][]byte{}
	put := func(k volume.Key, n int) {
		files[k] = bytes.Repeat([]byte{byte(k), 1, 2}, n)
		h.append(t, record(t, h.copies[0], k, files[k]))
	}
	for k := range volume.Key(30) {
		put(k+1, 1+int(k)*11)
	}
	put(31, 350<<10) // it is read piece by piece
	c := volume.Coding{End: h.copies[0].Committed(), Data: 4, Parity: 2}
	for i, v := range h.copies {
		must(t, v.Coder().EncodeShards(t.Context(), c, 0b11<<(2*i), nil))
	}
	piece, other := make([]byte, 1000), make([]byte, 1000)
	for shard := range 6 { // each copy can compute every shard, as long as it has all of .dat
		must(t, h.copies[0].Coder().ReadShard(piece, shard, 5000, false))
		must(t, h.copies[shard/2].Coder().ReadShard(other, shard, 5000, false))
		if !bytes.Equal(piece, other) {
			t.Errorf("shard %d is not the same everywhere", shard)
		}
	}
	for _, v := range h.copies {
		must(t, v.Coder().Shed())
	}
	files[5] = nil
	h.append(t, tombstone(t, h.copies[0], 5))
	put(6, 3)
	put(32, 100)
	check := func(what string, v *Volume) {
		t.Helper()
		for k, data := range files {
			if err := has(v, k, data); err != nil {
				t.Errorf("%s: %v", what, err)
			}
		}
	}
	for away := range 4 {
		h.away = map[int]bool{away: true}
		for i, v := range h.copies {
			if i != away {
				check(fmt.Sprintf("copy %d without %d", i, away), v)
			}
		}
	}
	h.away = map[int]bool{}
	for i, v := range h.copies {
		must(t, errors.Join(v.Flush(), fullCheck(disks[i], v)))
	}

	// The last copy is lost. The first makes one of the lost shards from those that are
	// left, and leaves one of its own to the second.
	h.away = map[int]bool{2: true}
	must(t, h.copies[1].Coder().EncodeShards(t.Context(), c, 0b001110, nil))
	must(t, h.copies[0].Coder().EncodeShards(t.Context(), c, 0b010001, nil))
	if got := h.copies[0].Coding(); got.Here != 0b010001 || got.Assigned != got.Here || got.Whole {
		t.Errorf("%+v", got)
	}
	if names, err := disks[0].ReadDir("/d"); err != nil || slices.Contains(names, "7.ec01") || !slices.Contains(names, "7.ec00") {
		t.Errorf("%v, %v", names, err)
	}
	must(t, h.copies[0].Coder().ReadShard(piece, 4, 5000, true))
	must(t, h.copies[2].Coder().ReadShard(other, 4, 5000, true))
	if !bytes.Equal(piece, other) {
		t.Error("a shard that was made of others is another")
	}

	// One of the remaining shards is damaged.
	for _, at := range []int64{100, 300, 5000, 50000} {
		flip(t, disks[0], "/d/7.ec00", at)
	}
	for i, v := range h.copies {
		check(fmt.Sprintf("copy %d with a bad shard", i), v)
	}
	unwanted, pieces := errors.New("not wanted any more"), 0
	if err := h.copies[0].Coder().Restore(t.Context(), func(int) error {
		pieces++
		if pieces > 1 {
			return unwanted
		}
		return nil
	}); !errors.Is(err, unwanted) {
		t.Errorf("%d pieces: %v", pieces, err)
	}
	if log, _ := disks[0].Peek("/d/7.wlog"); len(bytes.Trim(log[:c.End], "\x00")) > 0 {
		t.Error("what was written back takes room")
	}
	must(t, h.copies[0].Coder().Restore(t.Context(), nil))
	must(t, h.copies[0].Coder().RemoveShards())
	h.copies = h.copies[:1]
	check("whole again", h.copies[0])
	must(t, fullCheck(disks[0], h.copies[0]))
	must(t, compact(h.copies[0], 1))
	check("compacted", h.copies[0])
}

// noHoles is the fault of a file system that cannot free a part of a file.
func noHoles(op faultfs.Op) error {
	if op.Kind == faultfs.Punch {
		return errors.ErrUnsupported
	}
	return nil
}

// What cannot be done returns the reason, and changes nothing.
func TestCodingIsRefused(t *testing.T) {
	t.Parallel()
	ready := func(v *Volume) error {
		if err := v.Compactor().Compact(context.Background(), Compaction{Generation: 1, At: v.Committed(), Clock: clock}, nil); err != nil {
			return err
		}
		_, _, err := v.Compactor().FinishCompaction(v.End())
		return err
	}
	for name, c := range map[string]struct {
		before func(fs *faultfs.FS, v *Volume) error
		change func(c *volume.Coding)
		err    error
	}{
		"no record ends there":      {change: func(c *volume.Coding) { c.End -= 8 }, err: volume.ErrBadRequest},
		"not committed":             {change: func(c *volume.Coding) { c.End += 8 }, err: volume.ErrStale},
		"no such counts":            {change: func(c *volume.Coding) { c.Parity = 40 }, err: volume.ErrBadRequest},
		"new files are ready":       {before: func(_ *faultfs.FS, v *Volume) error { return ready(v) }, err: volume.ErrUnavailable},
		"shards of another program": {before: func(fs *faultfs.FS, _ *Volume) error { return vfs.Write(fs, "/d/7.ec01", []byte("x")) }, err: volume.ErrExists},
		"no room": {before: func(fs *faultfs.FS, _ *Volume) error {
			fs.SetSpace(vfs.Space{All: 1 << 30, Free: 1000})
			return nil
		}, err: volume.ErrNoSpace},
		"no holes": {before: func(fs *faultfs.FS, _ *Volume) error {
			fs.SetFault(noHoles)
			return nil
		}, err: errors.ErrUnsupported},
		"a bad row": {before: func(fs *faultfs.FS, v *Volume) error {
			must(t, v.Flush())
			flip(t, fs, "/d/7.idx", 39)
			return nil
		}, err: volume.ErrCorrupt},
		"a bad MiB": {before: func(fs *faultfs.FS, _ *Volume) error { flip(t, fs, "/d/7.dat", 30); return nil }, err: volume.ErrCorrupt},
	} {
		fs, _, v := newVolume(t, func(o *Options) { o.Small = smallBlocks })
		for k := range volume.Key(9) {
			must(t, write(v, record(t, v, k, make([]byte, 100))))
		}
		coding := volume.Coding{End: v.Committed(), Data: 2, Parity: 1}
		if c.change != nil {
			c.change(&coding)
		}
		if c.before != nil {
			must(t, c.before(fs, v))
		}
		names, err := fs.ReadDir("/d")
		must(t, err)
		if err := v.Coder().EncodeShards(t.Context(), coding, 0b111, nil); !errors.Is(err, c.err) {
			t.Errorf("%s: %v, want %v", name, err, c.err)
		}
		after, err := fs.ReadDir("/d")
		must(t, err)
		if strings.Join(names, " ") != strings.Join(after, " ") || v.Coding() != (CodingState{}) {
			t.Errorf("%s: %v became %v, %+v", name, names, after, v.Coding())
		}
		must(t, write(v, record(t, v, 100, nil)))
	}

	_, s, v := newVolume(t, func(o *Options) { o.Small = smallBlocks })
	must(t, write(v, record(t, v, 1, make([]byte, 100))))
	c := volume.Coding{End: v.Committed(), Data: 2, Parity: 1}
	if err := v.Coder().Shed(); !errors.Is(err, volume.ErrStale) {
		t.Errorf("without shards: %v", err)
	}
	must(t, errors.Join(v.Coder().RemoveShards(), v.Coder().Restore(t.Context(), nil), v.Coder().EncodeShards(t.Context(), c, 0b111, nil), v.Coder().EncodeShards(t.Context(), c, 0b011, nil)))
	c.Data = 1
	if err := v.Coder().EncodeShards(t.Context(), c, 0b11, nil); !errors.Is(err, volume.ErrExists) {
		t.Errorf("other counts: %v", err)
	}
	if err := v.Compactor().Compact(t.Context(), Compaction{Generation: 1, At: format.SuperBlockSize}, nil); !errors.Is(err, volume.ErrStale) {
		t.Errorf("a compaction that began before the shards: %v", err)
	}
	must(t, v.Coder().Shed())
	if err := v.Coder().RemoveShards(); !errors.Is(err, volume.ErrStale) {
		t.Errorf("without the beginning: %v", err)
	}
	must(t, s.Remove(7, 70))
	if names, err := vfs.FS(v.opts.FS).ReadDir("/d"); err != nil || strings.Contains(strings.Join(names, " "), "7.") {
		t.Errorf("a copy that was removed left %v, %v", names, err)
	}
}

// The files that SeaweedFS needs are kept up to date. What it has deleted meanwhile is
// not silently forgotten.
func TestFilesForSeaweedFS(t *testing.T) {
	t.Parallel()
	small := func(o *Options) { o.Small = smallBlocks }
	fs, s, v := newVolume(t, small)
	for k := volume.Key(1); k < 6; k++ {
		must(t, write(v, record(t, v, k, []byte("x"))))
	}
	must(t, write(v, tombstone(t, v, 2)))
	before := everything(t, fs, "/d")
	c := volume.Coding{End: v.Committed(), Data: 2, Parity: 1}
	must(t, errors.Join(v.Coder().EncodeShards(t.Context(), c, 0b111, nil), v.Coder().Shed()))
	must(t, write(v, tombstone(t, v, 3)))
	must(t, v.Flush())
	must(t, write(v, record(t, v, 5, []byte("y"))))
	s, _ = reopen(t, fs, s, small)
	read := func(ext string) []byte {
		t.Helper()
		b, err := vfs.ReadFile(fs, "/d/7"+ext)
		must(t, err)
		return b
	}
	rows, _, err := format.ParseSortedRows(read(format.ExtShardIndex))
	must(t, err)
	if len(rows) != 4 || rows[0].Key != 1 || rows[1].Key != 3 || rows[0].Offset != format.SuperBlockSize {
		t.Errorf("%+v", rows)
	}
	if got := read(format.ExtDeleted); len(got) != 16 || got[7] != 3 || got[15] != 5 {
		t.Errorf("deleted: %x", got)
	}
	info, err := format.ReadVif(fs, "/d/7")
	if err != nil || info.Data != 2 || info.Parity != 1 || info.DatSize != c.End {
		t.Errorf("%+v, %v", info, err)
	}
	must(t, s.Close())
	must(t, vfs.Write(fs, "/d/7"+format.ExtDeleted, append(read(format.ExtDeleted), 0, 0, 0, 0, 0, 0, 0, 4)))
	s, _ = reopen(t, fs, s, small) // the same once more, before the store has done anything about that
	must(t, s.Close())
	folded := read(format.ExtShardIndex)
	copy(folded[12:16], "\xff\xff\xff\xff") // SeaweedFS does so when it makes a shard anew
	must(t, errors.Join(vfs.Write(fs, "/d/7"+format.ExtShardIndex, folded), fs.Remove("/d/7"+format.ExtDeleted)))
	_, v = reopen(t, fs, s, small)
	if got := v.Coder().DeletedByOthers(); !slices.Equal(got, []volume.Key{4, 1}) || len(read(format.ExtDeleted)) != 16 {
		t.Errorf("another program has deleted %v", got)
	}
	must(t, errors.Join(write(v, tombstone(t, v, 1)), write(v, record(t, v, 4, []byte("z")))))
	if got := v.Coder().DeletedByOthers(); len(got) != 0 {
		t.Errorf("of these %v are still there", got)
	}
	must(t, errors.Join(v.Coder().Restore(t.Context(), nil), v.Coder().RemoveShards()))
	after := everything(t, fs, "/d")
	if len(after) != len(before) || string(read(format.ExtVif)) != string(format.NewVif(volume.TTL{}, clock)) {
		t.Errorf("%d files became %d", len(before), len(after))
	}
}

// A start works with what is here, whatever was lost: it reads nothing of the
// beginning.
func TestAStartAsksNobodyForShards(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(fs *faultfs.FS)
		log    []byte // appended
		longer bool   // it is accepted
		aside  bool
	}{
		"all is there":              {},
		"no checkpoint":             {change: func(fs *faultfs.FS) { must(t, fs.Remove("/d/c_7"+format.ExtCheckpoint)) }},
		"a bad checkpoint":          {change: func(fs *faultfs.FS) { flip(t, fs, "/d/c_7"+format.ExtCheckpoint, 50) }},
		"a record lost its cookie":  {log: later(t, 1, needle.Needle{Data: []byte("new")})},
		"a file never had a cookie": {log: later(t, 40, needle.Needle{Data: []byte("new")}), longer: true},
		"rows are lost":             {change: func(fs *faultfs.FS) { must(t, vfs.Write(fs, "/d/c_7"+format.ExtIdx, nil)) }, aside: true},
	} {
		w := newCodingRun(t, newDisk(t, 1), SyncGroup)
		must(t, w.session(func(v *Volume) error {
			return first(
				func() error { return w.enter(v) },
				func() error { return w.batch(v, 1, 2, 3, 5) },
				func() error { return write(v, encode(t, v, needle.Needle{Key: 40, Data: []byte("old")})) },
				func() error { return w.code(v, 4) },
				func() error { return w.shedIt(v) },
				func() error { return w.batch(v, 8, -5) },
			)
		}))
		log, err := vfs.ReadFile(w.fs, "/d/c_7"+format.ExtLog)
		must(t, err)
		must(t, vfs.Write(w.fs, "/d/c_7"+format.ExtLog, append(log, c.log...)))
		if c.change != nil {
			c.change(w.fs)
		}
		s, err := w.open()
		must(t, err)
		v, err := s.Volume(7)
		if (err != nil) != c.aside || len(s.Aside()) > 0 != c.aside {
			t.Errorf("%s: %v, set aside: %v", name, err, s.Aside())
		}
		if err == nil {
			want := int64(len(log))
			if c.longer {
				want += int64(len(c.log))
			}
			if v.End() != want {
				t.Errorf("%s: end %d, want %d", name, v.End(), want)
			}
			if err := w.settle(v, false); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		must(t, s.Close())
	}
}

// Shards from before a compaction are ignored. They are left over when a program that does
// not know them has compacted the volume.
func TestShardsOfAnOldGeneration(t *testing.T) {
	t.Parallel()
	small := func(o *Options) { o.Small = smallBlocks }
	fs, s, v := newVolume(t, small)
	must(t, v.AddEpoch(epochOf(1)))
	for k := range volume.Key(5) {
		must(t, write(v, record(t, v, k, []byte("x"))))
	}
	must(t, v.Coder().EncodeShards(t.Context(), volume.Coding{End: v.Committed(), Data: 2, Parity: 1}, 0b001, nil))
	left := map[string][]byte{}
	for _, ext := range []string{format.ExtShardMark, format.ShardExt(0)} {
		b, err := vfs.ReadFile(fs, "/d/7"+ext)
		must(t, err)
		left[ext] = b
	}
	must(t, v.Coder().RemoveShards())
	must(t, write(v, record(t, v, 2, []byte("y"))))
	must(t, compact(v, 2))
	must(t, s.Close())
	for ext, b := range left {
		must(t, vfs.Write(fs, "/d/7"+ext, b))
	}
	_, v = reopen(t, fs, s, small)
	if c := v.Coding(); c != (CodingState{}) {
		t.Errorf("%+v", c)
	}
	for ext := range left {
		if there, err := vfs.Exists(fs, "/d/7"+ext); there || err != nil {
			t.Errorf("%s: %v, %v", ext, there, err)
		}
	}
	must(t, fullCheck(fs, v))
}

// Readers, a backup and a writer are not affected, on real files.
func TestReadersBesideCoding(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.OS{}, t.TempDir())
	o.Small = 16 << 10
	s, err := Open(o)
	must(t, err)
	defer s.Close()
	v, err := s.Create(7, volume.Spec{}, 70)
	must(t, err)
	data := func(k volume.Key) []byte { return bytes.Repeat([]byte{byte(k)}, 2000+int(k)) }
	for k := range volume.Key(100) {
		must(t, write(v, record(t, v, k, data(k))))
	}
	snapshot, err := v.OpenSnapshot()
	must(t, err)
	defer snapshot.Close()
	var stop atomic.Bool
	var beside sync.WaitGroup
	for i := range 3 {
		beside.Go(func() {
			held, _ := v.Lookup(volume.Key(i))
			for k := volume.Key(0); !stop.Load(); k = (k + 7) % 100 {
				if err := has(v, k, data(k)); err != nil {
					t.Error(err)
					return
				}
				if _, err := v.ReadHeader(held); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	beside.Go(func() {
		for k := volume.Key(1000); k < 1300 && !stop.Load(); k++ {
			if err := errors.Join(write(v, record(t, v, k, data(k))), v.Flush()); err != nil {
				t.Error(err)
				return
			}
		}
	})
	read := func() error { return snapshot.ReadDat(0, func([]byte) error { return nil }) }
	for range shortOr(1, 3) {
		c := volume.Coding{End: v.Committed(), Data: 4, Parity: 2}
		must(t, errors.Join(v.Coder().EncodeShards(t.Context(), c, c.All(), nil), v.Coder().Shed(), read(), v.Coder().Restore(t.Context(), nil), read(), v.Coder().RemoveShards()))
	}
	stop.Store(true)
	beside.Wait()
	must(t, v.Flush())
	must(t, fullCheck(vfs.OS{}, v))
}
