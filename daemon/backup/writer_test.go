package backup

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/bulk"
)

// Logs grow, are shortened and compacted, and are pruned. Every run that is left returns its own log.
func TestEveryRunReturnsItsLog(t *testing.T) {
	t.Parallel()
	for seed := uint64(0); seed < 8; seed += uint64(stride()) {
		rng, fs := rand.New(rand.NewPCG(seed, 0)), faultfs.New(seed)
		states, saved := []testLog{newTestLog(7, 0)}, map[uint64]testLog{}
		for range 12 {
			l := states[len(states)-1]
			switch rng.IntN(6) {
			case 0:
				l = states[rng.IntN(len(states))]
			case 1:
				l = newTestLog(7, l.revision+1)
			}
			l = l.grow(rng, 30*rng.IntN(4))
			states, saved[mustBackUp(t, fs, 1+rng.IntN(100), l).Number] = append(states, l), l
			if rng.IntN(4) == 0 {
				_, err := prune(t, fs, 4)
				must(t, err)
			}
		}
		runs, _, err := open(t, fs).Runs()
		must(t, err)
		for _, r := range runs {
			want := saved[r.Number]
			l := openLog(t, fs, want)
			wantBytes(t, fs, want)
			wantFiles(t, l, want)
			from := rng.IntN(len(want.bytes) + 1)
			to := from + rng.IntN(len(want.bytes)+1-from)
			var got bytes.Buffer
			must(t, l.CopyTo(t.Context(), &got, int64(from), int64(to)))
			prefix := prefixOf(want.bytes[:to])
			has, _ := l.HasPrefix(prefix)
			prefix.Sum++
			if other, _ := l.HasPrefix(prefix); !has || other || !bytes.Equal(got.Bytes(), want.bytes[from:to]) {
				t.Fatalf("seed %d, run %d: the bytes from %d to %d are wrong", seed, r.Number, from, to)
			}
			l.Close()
		}
		if r := check(t, fs); r.Damaged != 0 || len(runs) < 4 || fs.OpenFiles() != 0 {
			t.Fatalf("seed %d: %+v, %d open files", seed, r, fs.OpenFiles())
		}
	}
}

func TestABrokenStreamLeavesItsWholeRecords(t *testing.T) {
	t.Parallel()
	l := newTestLog(7, 0).put(1, "one").delete(1).put(2, "").put(3, "three")
	for end := range len(l.bytes) + 1 {
		fs := faultfs.New(1)
		s := create(t, fs)
		w, err := s.NewWriter(7, volume.LogPrefix{})
		must(t, err)
		for piece := range slices.Chunk(l.bytes[:end], 1+end%5) {
			_, err := w.Write(piece)
			must(t, err)
		}
		_, whole := replay(l.bytes[:end])
		if whole > end {
			whole = 0
		}
		reached, err := w.Close()
		if reached != prefixOf(l.bytes[:whole]) || (whole < end) != errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("%d bytes: reached %v, %v", end, reached, err)
		}
		must(t, saveSpan(s, l, Span{reached, prefixOf(l.bytes)}))
		wantBytes(t, fs, l)
	}
}

func TestABadRecordEndsTheStream(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	good := newTestLog(7, 3).put(1, "one")
	bad := good.put(2, strings.Repeat("x", 3*blockSize/2)).put(3, "three") // a part of it is in the file by then
	bad.bytes[blockSize]++
	w, err := create(t, fs).NewWriter(7, volume.LogPrefix{})
	must(t, err)
	_, err = w.Write(bad.bytes)
	wantError(t, err, volume.ErrCorrupt)
	reached, err := w.Close()
	wantError(t, err, volume.ErrCorrupt)
	if r := check(t, fs); reached != prefixOf(good.bytes) || w.SuperBlock().Revision != 3 || r.Damaged != 0 {
		t.Errorf("reached %v; %+v", reached, r)
	}
	wantBytes(t, fs, good)
}

func TestSegmentsEndAtTheirLimitAndAreStoredOnce(t *testing.T) {
	t.Parallel()
	fs, l := faultfs.New(1), newTestLog(7, 0)
	for key := range volume.Key(10) {
		l = l.put(key, strings.Repeat("x", 400))
	}
	s := create(t, fs)
	s.limits.bytes = 1000
	for range 2 {
		must(t, saveSpan(s, l, Span{To: prefixOf(l.bytes)}))
		if files := filesIn(fs, volumesFolder); len(files) != 4 {
			t.Fatalf("the segments are %v", files)
		}
	}
	_, err := s.NewWriter(7, volume.LogPrefix{End: 16, Sum: 1})
	wantError(t, err, ErrDamaged)
}

func TestARunWithoutChangesOpensNoSegmentAndSyncsLittle(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	var logs []testLog
	for id := range volume.ID(20) {
		logs = append(logs, newTestLog(id+1, 0).put(1, "a"))
	}
	mustBackUp(t, fs, 9, logs...)
	syncs := 0
	fs.SetFault(func(op faultfs.Op) error {
		if op.Kind == faultfs.Sync || op.Kind == faultfs.SyncDir {
			syncs++
		}
		if strings.HasSuffix(op.Path, ".seg") {
			return faultfs.ErrInjected
		}
		return nil
	})
	if r := mustBackUp(t, fs, 9, logs...); syncs > 4 || r.Added != 0 || r.Volumes != 20 {
		t.Errorf("%d syncs for %+v", syncs, r)
	}
}

func TestCandidates(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	old := newTestLog(7, 0).grow(rand.New(rand.NewPCG(1, 0)), 300)
	last, compacted := old.put(1, "last"), newTestLog(7, 1).put(1, "new")
	killed := last.put(2, "killed")
	mustBackUp(t, fs, 1, old)
	mustBackUp(t, fs, 1, compacted)
	mustBackUp(t, fs, 1, last)
	s := create(t, fs)
	must(t, saveLog(s, killed))
	g, err := s.Segments(7)
	must(t, err)
	got := g.Candidates(prefixOf(last.bytes))
	want := []volume.LogPrefix{prefixOf(last.bytes), prefixOf(killed.bytes), prefixOf(compacted.bytes), prefixOf(old.bytes)}
	if len(got) > bulk.MaxEarlier || !slices.Equal(got[:4], want) || !slices.ContainsFunc(got[4:], func(p volume.LogPrefix) bool { return p.End < want[3].End/2 }) {
		t.Errorf("the candidates are %v, and should begin with %v", got, want)
	}

	gone := g.chain(want[3], 0)[100]
	fs.Unlink(dirPath + "/" + g.twins(gone)[0].file())
	g, err = s.Segments(7)
	must(t, err)
	got = g.Candidates(want[0])
	if g.Has(want[0]) || !slices.Contains(got, gone.From) || slices.ContainsFunc(got, func(p volume.LogPrefix) bool { return p.End > gone.From.End }) {
		t.Errorf("without %v the candidates are %v", gone, got)
	}
}

func TestTombstonesAreAppendedForLiveFiles(t *testing.T) {
	t.Parallel()
	fs, l := faultfs.New(1), newTestLog(7, 0).put(1, "a").put(2, "b").put(3, "c").delete(2).put(4, "d")
	mustBackUp(t, fs, 2, l)
	s, v := create(t, fs), l.volume()
	log, deleted, err := s.AppendTombstones(t.Context(), v, []volume.Key{9, 4, 2, 1, 4})
	must(t, err)
	v.Log = log
	again, none, err := s.AppendTombstones(t.Context(), v, []volume.Key{1, 4})
	if err != nil || deleted != 2 || none != 0 || again != log {
		t.Fatalf("deleted %d and %d, %v", deleted, none, err)
	}
	got, err := s.OpenLog(v)
	must(t, err)
	defer got.Close()
	var b bytes.Buffer
	must(t, got.CopyTo(t.Context(), &b, 0, log.End))
	wantRisingTimes(t, b.Bytes())
	wantFiles(t, got, l.delete(1).delete(4))

	fs.Unlink(filesIn(fs, volumesFolder)[0])
	_, _, err = s.AppendTombstones(t.Context(), v, []volume.Key{3})
	wantError(t, err, ErrDamaged)
}
