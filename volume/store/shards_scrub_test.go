package store

import (
	"context"
	"errors"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/erasure"
	"weedd/volume/store/format"
)

// shedVolume is a copy that has shards 0 and 2 of the three of its beginning, and has
// given up the beginning itself. Shard 1 is elsewhere, unless lost is set.
type shedVolume struct {
	*seeder
	fs   *faultfs.FS
	s    *Store
	copy *Volume
	lost bool
}

func newShedVolume(t *testing.T) *shedVolume {
	t.Helper()
	w := &shedVolume{seeder: newSeeder(t), fs: newDisk(t, 1)}
	w.s = openStore(t, w.fs, func(o *Options) { o.Small, o.RemoteShards = smallBlocks, func(volume.ID) erasure.Remote { return w } })
	cleanup(t, func() { must(t, w.s.Close()) })
	var err error
	w.copy, err = w.make(t, w.s)
	must(t, err)
	must(t, write(w.copy, record(t, w.copy, 9, []byte("after the shards"))))
	return w
}

// inFirst returns where the first of the two data shards has a byte of a file's
// data.
func (w *shedVolume) inFirst(key volume.Key) int64 {
	row, _ := w.copy.Lookup(key)
	at := row.Offset + 20 // past header and length
	if at/smallBlocks%2 == 1 {
		at = (at/smallBlocks + 1) * smallBlocks
	}
	return at/smallBlocks/2*smallBlocks + at%smallBlocks
}

func (w *shedVolume) Has(shard int) bool { return !w.lost }

func (w *shedVolume) ReadShard(ctx context.Context, p []byte, shard int, at int64, check bool) error {
	if w.lost {
		return volume.ErrUnavailable
	}
	return w.seeder.ReadShard(ctx, p, shard, at, check)
}

func (w *shedVolume) scrub(t *testing.T) (found []Damage) {
	t.Helper()
	must(t, w.copy.Scrubber().Scrub(t.Context(), ScrubOptions{Found: func(d Damage) { found = append(found, d) }}))
	return found
}

// A flipped byte in a shard is found by a pass, or by a read that meets it and works around
// it, and is repaired in place from the other shards, wherever they are.
func TestABadShardIsMendedInPlace(t *testing.T) {
	t.Parallel()
	w := newShedVolume(t)
	in := w.inFirst(2)
	flip(t, w.fs, "/d/c_7.ec00", in)
	must(t, has(w.copy, 2, w.files[2]))
	for mended := false; !mended; {
		select {
		case bad := <-w.s.BadPlaces():
			var err error
			mended, err = w.copy.Scrubber().RepairAt(t.Context(), bad.Place, ScrubOptions{Found: func(d Damage) {}})
			if err != nil || !mended {
				t.Fatalf("mend %+v: %v", bad, err)
			}
		default:
			t.Fatal("the read has told of nothing")
		}
	}
	if found := w.scrub(t); len(found) > 0 || w.copy.ScrubState().Done.IsZero() {
		t.Fatalf("nothing is bad any more: %+v", found)
	}
	good := everything(t, w.fs, "/d")
	for name, at := range map[string]Place{"data": {".ec00", in}, "behind the data": {".ec00", w.copy.Coding().Length - 1}, "parity": {".ec02", 77}} {
		flip(t, w.fs, "/d/c_7"+at.File, at.Offset)
		w.lost = true
		if found := w.scrub(t); len(found) != 1 || found[0].Repaired || found[0].Err == "" || found[0].File != at.File {
			t.Errorf("%s, without the third shard: %+v", name, found)
		}
		w.lost = false
		if found := w.scrub(t); len(found) != 1 || !found[0].Repaired || found[0].Place != (Place{at.File, 0}) {
			t.Errorf("%s: %+v", name, found)
		}
		if b, err := vfs.ReadFile(w.fs, "/d/c_7"+at.File); err != nil || string(b) != good["c_7"+at.File] {
			t.Errorf("%s: the shard is not as it was: %v", name, err)
		}
	}
}

// The rows that describe what is in shards are checked against their checksum, and taken
// from another copy if they are bad.
func TestTheIndexOfShardsIsMended(t *testing.T) {
	t.Parallel()
	w := newShedVolume(t)
	must(t, w.s.Close())
	good := everything(t, w.fs, "/d")["c_7.idx"]
	flip(t, w.fs, "/d/c_7.idx", 3*format.RowSize+7)
	w.s = openStore(t, w.fs, func(o *Options) { o.Small, o.RemoteShards = smallBlocks, func(volume.ID) erasure.Remote { return w } })
	var err error
	w.copy, err = w.s.Volume(7)
	must(t, err)
	key := format.DecodeRow([]byte(good[3*format.RowSize:])).Key
	if has(w.copy, key, w.files[key]) == nil {
		t.Fatalf("key %d is found with a bad row", key)
	}
	for _, mends := range []bool{false, true, true} {
		var found []Damage
		o := ScrubOptions{Found: func(d Damage) { found = append(found, d) }, Rows: w.Rows}
		w.spoil = nil
		if !mends {
			w.spoil = func(rows []byte) { rows[0]++ }
		}
		must(t, w.copy.Scrubber().Scrub(t.Context(), o))
		is := everything(t, w.fs, "/d")["c_7.idx"]
		if mends != (is == good) || !mends && (len(found) != 1 || found[0].Repaired) {
			t.Errorf("mended %v: %+v", is == good, found)
		}
	}
	must(t, has(w.copy, key, w.files[key]))
}

// A pass over shards continues where it was, and ends when the shards are made,
// given up or removed.
func TestAPassOverShardsGoesOnWhereItWas(t *testing.T) {
	t.Parallel()
	w := newShedVolume(t)
	ctx, stop := context.WithCancel(t.Context())
	read := int64(0)
	o := ScrubOptions{Found: func(d Damage) { t.Errorf("%+v", d) }, Read: func(n int64) {
		read += n
		if read > w.copy.Coding().Length {
			stop()
		}
	}}
	if err := w.copy.Scrubber().Scrub(ctx, o); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	if state := w.copy.ScrubState(); state.Pos <= format.SuperBlockSize || state.Pos >= w.c.End {
		t.Errorf("%+v after one of two shards of %d bytes", state, w.c.End)
	}
	read = 0
	o.Read = func(n int64) { read += n }
	must(t, w.copy.Scrubber().Scrub(t.Context(), o))
	if want := w.copy.Coding().Length + w.copy.End() - w.c.End; read != want {
		t.Errorf("read %d bytes then, want %d", read, want)
	}
	o.Read = func(int64) {
		if !w.copy.isWhole() {
			must(t, w.copy.Coder().Restore(t.Context(), nil))
		}
	}
	if err := w.copy.Scrubber().Scrub(t.Context(), o); !errors.Is(err, volume.ErrStale) {
		t.Errorf("a pass while the beginning is written back: %v", err)
	}
	must(t, w.copy.Scrubber().Scrub(t.Context(), o))
	flip(t, w.fs, "/d/c_7.ec02", 99)
	w.lost = true
	var found []Damage
	must(t, w.copy.Scrubber().Scrub(t.Context(), ScrubOptions{Found: func(d Damage) { found = append(found, d) }}))
	if len(found) != 1 || !found[0].Repaired {
		t.Errorf("a shard beside the whole .dat, which suffices to mend it: %+v", found)
	}
}

// emptyShards are shards of another volume, which has only zeros.
type emptyShards struct{}

func (emptyShards) Has(int) bool { return true }

func (emptyShards) ReadShard(_ context.Context, p []byte, _ int, _ int64, _ bool) error {
	clear(p)
	return nil
}

func TestLeftOverShardsWithOtherBytesRepairNothing(t *testing.T) {
	t.Parallel()
	w := newShedVolume(t)
	w.lost = true
	flip(t, w.fs, "/d/c_7.ec00", w.inFirst(2))
	before := everything(t, w.fs, "/d")["c_7.ec00"]
	w.copy.opts.AllShards = func(volume.ID) erasure.Remote { return emptyShards{} }
	must(t, w.copy.Scrubber().Scrub(t.Context(), ScrubOptions{Found: func(Damage) {}}))
	if everything(t, w.fs, "/d")["c_7.ec00"] != before {
		t.Error("the shard was overwritten")
	}
}
