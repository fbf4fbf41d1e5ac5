package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
)

// twin is a copy of 40 files, over 3 MiB, some of them deleted or replaced, with
// its file system and the bytes of .dat as they were written.
type twin struct {
	fs  *faultfs.FS
	s   *Store
	v   *Volume
	dat string
}

func newTwin(t *testing.T) *twin {
	t.Helper()
	w := &twin{fs: faultfs.New(1)}
	must(t, w.fs.Mkdir("/d"))
	w.s = openStore(t, w.fs)
	cleanup(t, func() { must(t, w.s.Close()) })
	var err error
	w.v, err = w.s.Create(7, volume.Spec{}, 70)
	must(t, err)
	for k := volume.Key(1); k <= 40; k++ {
		must(t, write(w.v, record(t, w.v, k, []byte(strings.Repeat(fmt.Sprint("data ", k), 12_000)))))
	}
	for k := volume.Key(1); k <= 3; k++ {
		must(t, write(w.v, tombstone(t, w.v, k)))
	}
	must(t, write(w.v, record(t, w.v, 4, []byte("again"))))
	must(t, w.v.Flush())
	b, err := vfs.ReadFile(w.fs, "/d/7.dat")
	must(t, err)
	w.dat = string(b)
	return w
}

// scrub makes one pass, and repairs from what was written.
func (w *twin) scrub(t *testing.T) (found []Damage) {
	t.Helper()
	var read int64
	o := ScrubOptions{
		Found: func(d Damage) { found = append(found, d) }, Read: func(n int64) { read += n },
		Repair: func(_ context.Context, offset, length int64) ([]byte, error) {
			return []byte(w.dat[offset : offset+length]), nil
		},
	}
	must(t, w.v.Scrubber().Scrub(t.Context(), o))
	if read != int64(len(w.dat))-format.SuperBlockSize {
		t.Errorf("read %d of %d bytes", read, len(w.dat))
	}
	return found
}

// Whatever byte of .dat is flipped, a pass finds the record and repairs it.
func TestScrubRepairsWhatIsBad(t *testing.T) {
	t.Parallel()
	w := newTwin(t)
	if found := w.scrub(t); len(found) > 0 || w.v.ScrubState().Done.IsZero() {
		t.Fatalf("nothing is bad: %+v", found)
	}
	second, _ := w.v.Lookup(2)
	last, _ := w.v.Lookup(4)
	for name, at := range map[string]int64{
		"cookie": second.Offset, "key": second.Offset + 11, "size": second.Offset + 14, "data": second.Offset + 30, "flags": second.End() - 21,
		"checksum": second.End() - 15, "append time": second.End() - 5, "padding": second.End() - 1, "name in the last MiB": last.Offset + 27,
		"key in the last MiB": last.Offset + 11,
	} {
		flip(t, w.fs, "/d/7.dat", at)
		found := w.scrub(t)
		b, err := vfs.ReadFile(w.fs, "/d/7.dat")
		must(t, err)
		if len(found) != 1 || !found[0].Repaired || string(b) != w.dat {
			t.Errorf("%s: %+v; the file is as written: %v", name, found, string(b) == w.dat)
		}
		if want := map[bool]volume.Key{true: 4, false: 2}[at >= last.Offset]; len(found) > 0 && found[0].Key != want {
			t.Errorf("%s: of key %d", name, found[0].Key)
		}
	}
	must(t, fullCheck(w.fs, w.v))
}

// No checksum of a record covers its cookie or its name, so all records still look good.
func TestARestartDoesNotTakeDamageForAnotherProgramsWrite(t *testing.T) {
	t.Parallel()
	w := newTwin(t)
	last, _ := w.v.Lookup(4)
	for name, at := range map[string]int64{"cookie": last.Offset, "name": last.Offset + 27} {
		must(t, w.s.Close())
		flip(t, w.fs, "/d/7.dat", at)
		w.s = openStore(t, w.fs)
		var err error
		if w.v, err = w.s.Volume(7); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if found := w.scrub(t); len(found) != 1 || !found[0].Repaired {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

// A wrong row in .idx, and its effect on the index in memory, is corrected from
// the record.
func TestScrubMendsTheIndex(t *testing.T) {
	t.Parallel()
	w := newTwin(t)
	must(t, w.s.Close())
	flip(t, w.fs, "/d/7.idx", 5*format.RowSize+7) // the key in the row of key 6
	w.s = openStore(t, w.fs)
	var err error
	w.v, err = w.s.Volume(7)
	must(t, err)
	expectRepaired := func(want int) {
		t.Helper()
		found := w.scrub(t)
		if len(found) < want || want == 0 && len(found) > 0 {
			t.Fatalf("%+v", found)
		}
		for _, d := range found {
			if !d.Repaired || d.Key != 6 {
				t.Errorf("%+v", d)
			}
		}
	}
	expectRepaired(1)
	expectRepaired(0)
	n, err := w.v.Get(6, cookieOf(6), time.Unix(2e9, 0), false)
	must(t, err)
	n.Release()
	if _, err := w.v.Get(6^0x10, cookieOf(6^0x10), time.Unix(2e9, 0), false); err != nil && !errors.Is(err, volume.ErrNotFound) {
		t.Errorf("the key that the row named: %v", err)
	}
}

// Without a good copy elsewhere the damage is reported in each pass, and
// nothing is written. Other records are checked all the same.
func TestScrubTellsWhatItCannotRepair(t *testing.T) {
	t.Parallel()
	w := newTwin(t)
	a, _ := w.v.Lookup(10)
	b, _ := w.v.Lookup(20)
	flip(t, w.fs, "/d/7.dat", a.Offset+40)
	flip(t, w.fs, "/d/7.dat", b.Offset+41)
	before := everything(t, w.fs, "/d")["7.dat"]
	for _, repair := range []func(context.Context, int64, int64) ([]byte, error){
		nil,
		func(context.Context, int64, int64) ([]byte, error) { return nil, volume.ErrUnavailable },
		func(_ context.Context, offset, length int64) ([]byte, error) {
			return []byte(before[offset : offset+length]), nil
		},
	} {
		var keys []volume.Key
		must(t, w.v.Scrubber().Scrub(t.Context(), ScrubOptions{Repair: repair, Found: func(d Damage) {
			if d.Repaired || d.Err == "" {
				t.Errorf("%+v", d)
			}
			if d.Key != 0 {
				keys = append(keys, d.Key)
			}
		}}))
		if !reflect.DeepEqual(keys, []volume.Key{10, 20}) {
			t.Errorf("bad keys: %v", keys)
		}
	}
	if everything(t, w.fs, "/d")["7.dat"] != before {
		t.Error("something was written")
	}
}

// A pass that is interrupted continues where it was, also after a restart; a
// crash can only make it begin earlier.
func TestScrubGoesOnWhereItWas(t *testing.T) {
	t.Parallel()
	w := newTwin(t)
	ctx, stop := context.WithCancel(t.Context())
	var read int64
	err := w.v.Scrubber().Scrub(ctx, ScrubOptions{Found: func(d Damage) { t.Errorf("%+v", d) }, Read: func(n int64) {
		read += n
		if read > 1<<20 {
			stop()
		}
	}})
	if !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	was := w.v.ScrubState()
	must(t, w.s.Close())
	w.s = openStore(t, w.fs)
	w.v, err = w.s.Volume(7)
	must(t, err)
	if is := w.v.ScrubState(); is != was || is.Pos != format.SuperBlockSize+read || !is.Done.IsZero() {
		t.Errorf("%+v, was %+v after %d bytes", is, was, read)
	}
	var rest int64
	must(t, w.v.Scrubber().Scrub(t.Context(), ScrubOptions{Found: func(d Damage) { t.Errorf("%+v", d) }, Read: func(n int64) { rest += n }}))
	if read+rest != int64(len(w.dat))-format.SuperBlockSize || w.v.ScrubState().Done.IsZero() {
		t.Errorf("read %d and %d of %d", read, rest, len(w.dat))
	}
}

func TestAFirstScrubThatGetsNowhereLeavesNoSignOfDamage(t *testing.T) {
	t.Parallel()
	w := newTwin(t)
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if err := w.v.Scrubber().Scrub(ctx, ScrubOptions{Found: func(d Damage) { t.Errorf("%+v", d) }}); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	must(t, w.s.Close())
	w.s = openStore(t, w.fs)
	v, err := w.s.Volume(7)
	must(t, err)
	if v.HasDamage() || v.Scrubber().AwaitsScrub() {
		t.Error("the copy counts as damaged")
	}
}

func TestAClosedCopyIsNotTakenForDamaged(t *testing.T) {
	t.Parallel()
	w := newTwin(t)
	must(t, w.v.Close())
	err := w.v.Scrubber().Scrub(t.Context(), ScrubOptions{Found: func(d Damage) { t.Errorf("%+v", d) }})
	if !errors.Is(err, volume.ErrClosed) || errors.Is(err, volume.ErrCorrupt) {
		t.Errorf("got %v", err)
	}
}

// Damage is remembered only in memory, so a scrub must be due after a restart, whatever has found it.
func TestACopyWithDamageIsDueAfterARestart(t *testing.T) {
	t.Parallel()
	ignore := func(Damage) {}
	read := func(t *testing.T, w *twin, at Place) {
		_, err := w.v.Scrubber().RepairAt(t.Context(), at, ScrubOptions{Found: ignore})
		must(t, err)
	}
	for name, c := range map[string]struct {
		find func(t *testing.T, w *twin, at Place)
		due  bool
	}{
		"a read": {read, true},
		"a pass": {func(t *testing.T, w *twin, _ Place) {
			must(t, w.v.Scrubber().Scrub(t.Context(), ScrubOptions{Found: ignore}))
		}, true},
		"a pass that is interrupted and continued": {func(t *testing.T, w *twin, _ Place) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			stopBehindDamage := func(int64) {
				if w.v.ScrubState().Pos > 2*format.SumBlock {
					stop()
				}
			}
			if err := w.v.Scrubber().Scrub(ctx, ScrubOptions{Found: ignore, Read: stopBehindDamage}); !errors.Is(err, context.Canceled) {
				t.Fatal(err)
			}
			must(t, w.v.Scrubber().Scrub(t.Context(), ScrubOptions{Found: ignore}))
		}, true},
		"a read, before a pass that repairs it": {func(t *testing.T, w *twin, at Place) {
			read(t, w, at)
			w.scrub(t)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTwin(t)
			w.scrub(t)
			row, _ := w.v.Lookup(10)
			flip(t, w.fs, "/d/7.dat", row.Offset+50)
			c.find(t, w, Place{Offset: row.Offset})
			if w.v.ScrubState().Done.IsZero() {
				t.Error("known damage makes the copy due without a restart")
			}
			w.s, w.v = reopen(t, w.fs, w.s)
			if state := w.v.ScrubState(); (state == format.Unscrubbed()) != c.due {
				t.Errorf("after a restart: %+v", state)
			}
		})
	}
}

// A record is given to another copy only if everything that was written there is
// intact.
func TestARecordForAnotherCopyIsIntact(t *testing.T) {
	t.Parallel()
	w := newTwin(t)
	row, _ := w.v.Lookup(10)
	length := row.End() - row.Offset
	rec, err := w.v.Scrubber().ReadRecord(0, row.Offset, length)
	if err != nil || string(rec) != w.dat[row.Offset:row.End()] {
		t.Fatal(len(rec), err)
	}
	for _, c := range []struct {
		generation     uint32
		offset, length int64
	}{{1, row.Offset, length}, {0, row.Offset + 8, length}, {0, row.Offset, length + 8}} {
		if _, err := w.v.Scrubber().ReadRecord(c.generation, c.offset, c.length); !errors.Is(err, volume.ErrStale) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	flip(t, w.fs, "/d/7.dat", row.Offset) // the cookie, which no checksum of the record covers
	if _, err := w.v.Scrubber().ReadRecord(0, row.Offset, length); !errors.Is(err, volume.ErrCorrupt) {
		t.Error(err)
	}
}

func TestMendRepairsOneRecord(t *testing.T) {
	t.Parallel()
	w := newTwin(t)
	row, _ := w.v.Lookup(10)
	o := ScrubOptions{Found: func(d Damage) {
		if !d.Repaired || d.Key != 10 {
			t.Errorf("%+v", d)
		}
	}, Repair: func(_ context.Context, offset, length int64) ([]byte, error) {
		return []byte(w.dat[offset : offset+length]), nil
	}}
	for _, want := range []bool{true, false} {
		if want {
			flip(t, w.fs, "/d/7.dat", row.Offset+50)
		}
		if bad, err := w.v.Scrubber().RepairAt(t.Context(), Place{Offset: row.Offset}, o); err != nil || bad != want {
			t.Errorf("bad is %v, %v", bad, err)
		}
	}
	if everything(t, w.fs, "/d")["7.dat"] != w.dat {
		t.Error("the file is not as it was written")
	}
}

// A conversion or a backup knows only which MiB is damaged. It would fail again until the next scrub.
func TestDamagedMiBMakesAScrubDueOnce(t *testing.T) {
	t.Parallel()
	w := newTwin(t)
	for _, wantDue := range []bool{true, false} {
		w.scrub(t)
		if bad, _ := w.v.Scrubber().RepairAt(t.Context(), Place{Offset: format.SumBlock}, ScrubOptions{}); bad {
			t.Error("no record begins there")
		}
		if due := w.v.ScrubState().Done.IsZero(); due != wantDue {
			t.Errorf("a scrub is due: %v, want %v", due, wantDue)
		}
	}
}

func TestScrubOfAForeignVolumeWritesNothing(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	must(t, fs.Mkdir("/d"))
	unpack(t, fs, "testdata/vectors/damage/files.tar.gz", "flip-data/in/", "/d")
	s := openStore(t, fs)
	defer s.Close()
	v, err := s.Foreign(40)
	must(t, err)
	before := everything(t, fs, "/d")
	var found []Damage
	must(t, s.ScrubForeign(t.Context(), v, ScrubOptions{Found: func(d Damage) { found = append(found, d) }}))
	if len(found) != 1 || found[0].Offset != 8 || found[0].Repaired || v.ScrubState().Done.IsZero() {
		t.Errorf("%+v", found)
	}
	if !reflect.DeepEqual(before, everything(t, fs, "/d")) {
		t.Error("files were changed")
	}
}

// Missing parts of an index are made up, so no file has a problem.
func TestScrubOfAForeignVolumeWithoutItsIndex(t *testing.T) {
	t.Parallel()
	a := newForeign(needle.V3)
	a.put(t, needle.V3, 1, "one")
	a.put(t, needle.V3, 1, "ONE")
	a.put(t, needle.V3, 2, "two")
	a.put(t, needle.V3, 2, "gone")
	a.put(t, needle.V3, 3, "three")
	whole := a.idx()
	for what, idx := range map[string][]byte{
		"gone": nil, "empty": {}, "cut": whole[:3*format.RowSize-1], "without a row in the middle": slices.Concat(whole[:format.RowSize], whole[2*format.RowSize:]),
	} {
		for spoilt := range 2 {
			files := map[string][]byte{format.ExtDat: bytes.Clone(a.dat), format.ExtIdx: idx}
			if idx == nil {
				delete(files, format.ExtIdx)
			}
			files[format.ExtDat][a.rows[4].Offset+needle.HeaderSize+4] ^= byte(spoilt)
			_, s := openForeign(t, files)
			v := foreignVolume(t, s)
			must(t, has(v, 1, []byte("ONE")))
			must(t, has(v, 2, nil))
			var found []Damage
			must(t, s.ScrubForeign(t.Context(), v, ScrubOptions{Found: func(d Damage) { found = append(found, d) }}))
			if len(found) != spoilt {
				t.Errorf("index %s, %d bad records: %+v", what, spoilt, found)
			}
		}
	}
}

func TestAScrubRewritesADamagedCopyFile(t *testing.T) {
	t.Parallel()
	fs, s, v := newVolume(t)
	defer s.Close()
	must(t, v.AddEpoch(volume.EpochStart{Epoch: 1, Start: 8}))
	must(t, v.AddEpoch(volume.EpochStart{Epoch: 2, Start: 8}))
	intact := string(fs.Files()["/d/7.wcopy"])
	scrub := func() (found []Damage) {
		must(t, v.Scrubber().Scrub(t.Context(), ScrubOptions{Found: func(d Damage) { found = append(found, d) }}))
		return found
	}
	for at := range int64(len(intact)) {
		flip(t, fs, "/d/7.wcopy", at)
		if found := scrub(); len(found) != 1 || !found[0].Repaired || string(fs.Files()["/d/7.wcopy"]) != intact {
			t.Fatalf("byte %d: %+v", at, found)
		}
	}
	if found := scrub(); len(found) > 0 {
		t.Errorf("in an intact file: %+v", found)
	}
}
