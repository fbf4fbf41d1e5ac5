package backup

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/needle"
)

func wantRisingTimes(t testing.TB, log []byte) {
	t.Helper()
	for rest, last := log[8:], uint64(0); len(rest) > 0; {
		var n needle.Needle
		length := needle.Length(needle.ParseHeader(rest).Size, needle.V3)
		must(t, n.DecodeStrict(rest[:length]))
		if n.AppendedAt <= last {
			t.Fatalf("the append time of key %d does not rise", n.Key)
		}
		rest, last = rest[length:], n.AppendedAt
	}
}

// salvage returns the files of the salvaged log, once it has made sure that a volume would accept it.
func salvage(t testing.TB, l *Log, withUnproven bool) (*Salvage, map[volume.Key][]byte) {
	t.Helper()
	s, err := l.Salvage(t.Context(), withUnproven)
	must(t, err)
	var b bytes.Buffer
	must(t, s.CopyTo(t.Context(), &b, 0, s.Log.End/2))
	must(t, s.CopyTo(t.Context(), &b, s.Log.End/2, s.Log.End))
	wantRisingTimes(t, b.Bytes())
	live, _ := replay(b.Bytes())
	if prefixOf(b.Bytes()) != s.Log || s.Files != uint64(len(live)) {
		t.Fatalf("%+v has %v, with %d files", s, prefixOf(b.Bytes()), len(live))
	}
	return s, live
}

// Check finds each flipped byte. It costs at most the one file whose record it is in, and Check,
// Find and Salvage agree on that. Nothing wrong is ever handed on.
func TestFlipEachByte(t *testing.T) {
	t.Parallel()
	fs, log := faultfs.New(1), newTestLog(7, 2).put(1, "old").put(2, "deleted").put(3, "").put(1, "new").delete(2)
	mustBackUp(t, fs, 3, log)
	live, _ := replay(log.bytes)
	for path, content := range fs.Files() {
		name, isSegment := parseSegmentName(7, strings.TrimPrefix(path, dirPath+"/volumes/7/"))
		for at := int64(0); at < int64(len(content)); at += int64(stride()) {
			fs.Flip(path, at)
			report, inData := check(t, fs), isSegment && at < name.length()
			if report.Damaged != 1 || dirPath+"/"+report.Damage[0].File != path || (report.HurtRuns != nil) != (inData || strings.HasSuffix(path, ".run")) {
				t.Fatalf("%s, byte %d: %+v", path, at, report)
			}
			if isSegment {
				want, lost := maps.Clone(live), []string(nil)
				for key, record := range live {
					if i := name.From.End + at - int64(bytes.Index(log.bytes, record)); inData && i >= 0 && i < int64(len(record)) {
						delete(want, key)
						lost = append(lost, log.fid(key).String())
					}
				}
				l := openLog(t, fs, log)
				var b bytes.Buffer
				if err := l.CopyTo(t.Context(), &b, 0, int64(len(log.bytes))); errors.Is(err, ErrDamaged) != inData || !bytes.HasPrefix(log.bytes, b.Bytes()) {
					t.Fatalf("%s, byte %d: CopyTo: %v", path, at, err)
				}
				for key := range volume.Key(5) {
					if got, err := findRecord(l, log.fid(key)); !bytes.Equal(got, want[key]) || errors.Is(err, ErrDamaged) != !bytes.Equal(want[key], live[key]) {
						t.Fatalf("%s, byte %d, key %d: %q, %v", path, at, key, got, err)
					}
				}
				s, got := salvage(t, l, false)
				if !maps.EqualFunc(got, want, bytes.Equal) || !slices.Equal(s.Missing.Files, lost) || !slices.Equal(report.Damage[0].Files.Files, lost) {
					t.Fatalf("%s, byte %d: %v is lost, but: %+v, %+v", path, at, lost, s, report)
				}
				l.Close()
			}
			fs.Flip(path, at)
		}
	}
}

// The two sides of a gap are joined by a guess, which must not give a log that a volume refuses.
func TestSalvageLeavesOutWhatIsOlderThanItsPredecessor(t *testing.T) {
	t.Parallel()
	fs, base := faultfs.New(1), newTestLog(7, 0)
	mustBackUp(t, fs, 9, base.put(9, "").put(1, "of another branch"))
	log := base.put(2, strings.Repeat("lost", 40))
	gap := log.volume().Log
	log.bytes, _ = needle.Append(log.bytes, &needle.Needle{Key: 3, Cookie: 21, Data: []byte("early"), AppendedAt: 1})
	mustBackUp(t, fs, 1, log)
	l := openLog(t, fs, log)
	fs.Unlink(dirPath + "/" + l.parts[slices.IndexFunc(l.parts, func(p part) bool { return p.To == gap })].twins[0].file())
	if s, _ := salvage(t, openLog(t, fs, log), true); !slices.Equal(s.Missing.Files, []string{log.fid(3).String()}) {
		t.Errorf("%+v", s)
	}
}

func TestEachTruncationIsFound(t *testing.T) {
	t.Parallel()
	fs, log := faultfs.New(1), newTestLog(7, 0).put(1, "old").put(1, "new")
	mustBackUp(t, fs, 1, log)
	live, _ := replay(log.bytes)
	for path, content := range fs.Files() {
		content = slices.Clone(content)
		for size := 0; size <= len(content)+1 && len(content) > 0; size++ {
			must(t, vfs.Write(fs, path, append(slices.Clip(content), 0)[:size]))
			if r := check(t, fs); (r.Damaged == 0) != (size == len(content)) && (path != dirPath+"/"+markerFile || size < len(content)) {
				t.Fatalf("%s with %d bytes: %+v", path, size, r)
			}
			l := openLog(t, fs, log)
			if got, err := findRecord(l, log.fid(1)); !errors.Is(err, ErrDamaged) && !bytes.Equal(got, live[1]) {
				t.Fatalf("%s with %d bytes: %q, %v", path, size, got, err)
			}
			l.Close()
		}
		must(t, vfs.Write(fs, path, content))
	}
}

func TestAMissingSegmentMakesEarlierFilesUnproven(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	first := newTestLog(7, 1).put(1, "deleted").put(2, "old").put(3, "kept")
	second := first.delete(1).put(2, "new").put(4, "lost")
	third := second.put(5, "late")
	for _, l := range []testLog{first, second, third, newTestLog(7, 2).put(6, strings.Repeat("another generation", 12))} {
		mustBackUp(t, fs, 9, l)
	}
	fs.Unlink(filesIn(fs, volumesFolder)[1])

	wantFiles(t, openLog(t, fs, first), first)
	l := openLog(t, fs, third)
	wantError(t, l.Present(), ErrDamaged)
	for key, want := range map[volume.Key]error{1: ErrUnproven, 2: ErrUnproven, 3: ErrUnproven, 4: ErrDamaged, 5: nil, 6: ErrDamaged} {
		if f, err := l.Find(third.fid(key), epoch); !errors.Is(err, want) || (f != nil && f.Unproven) != (want == ErrUnproven) {
			t.Errorf("key %d: %+v, %v", key, f, err)
		}
	}
	var last error
	for _, last = range l.Files(t.Context(), epoch) {
	}
	wantError(t, last, ErrDamaged)
	if s, got := salvage(t, l, false); len(got) != 1 || got[5] == nil || s.Missing.Count != 3 || s.Unproven != 3 || s.Missing.Why == "" {
		t.Errorf("%+v", s)
	}
	if s, got := salvage(t, l, true); len(got) != 4 || s.Missing.Count != 0 || s.Unproven != 3 || s.Missing.Why == "" {
		t.Errorf("with the unproven files: %+v", s)
	}
	if r := check(t, fs); r.Damaged != 1 || !slices.Equal(r.HurtRuns, []uint64{2, 3}) || r.Damage[0].Volume != 7 || r.Damage[0].Unproven != 3 {
		t.Errorf("%+v", r)
	}

	must(t, saveSpan(create(t, fs), third, l.Gaps()[0]))
	wantBytes(t, fs, second)
	wantBytes(t, fs, third)
}

func TestATwinRepairsAllRuns(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	first := newTestLog(7, 0).put(1, "short").put(2, strings.Repeat("long", blockSize/2)).put(3, "short")
	second := first.put(4, "later")
	mustBackUp(t, fs, 9, first)
	mustBackUp(t, fs, 9, second)
	original := filesIn(fs, volumesFolder)[0]
	fs.Flip(original, 2*blockSize)

	l := openLog(t, fs, second)
	if got, err := findRecord(l, first.fid(2)); len(got) > 0 || !errors.Is(err, ErrDamaged) {
		t.Fatalf("%d bytes of a damaged file were written: %v", len(got), err)
	}
	if r := check(t, fs); !slices.Equal(r.HurtRuns, []uint64{1, 2}) || !slices.Equal(r.Damage[0].Files.Files, []string{first.fid(2).String()}) {
		t.Fatalf("%+v", r)
	}
	s := create(t, fs)
	_, err := s.Inspect(t.Context(), epoch, ProveOptions{All: true}, noProgress{})
	must(t, err)
	inspected, err := s.OpenLog(second.volume())
	must(t, err)
	bad := inspected.Gaps()
	must(t, errors.Join(saveSpan(s, second, bad[0]), s.Close()))
	if r := check(t, fs); len(bad) != 1 || r.Damaged != 1 || !r.Damage[0].Twin || r.HurtRuns != nil {
		t.Fatalf("%v, %+v", bad, r)
	}

	twin := filesIn(fs, volumesFolder)[1]
	fs.Flip(twin, blockSize-1) // each block is still intact in one of them
	wantBytes(t, fs, first)
	wantFiles(t, openLog(t, fs, second), second)
	f, err := openLog(t, fs, first).Find(first.fid(2), epoch)
	must(t, err)
	data := make([]byte, f.Size)
	if _, err := f.Data().ReadAt(data, 0); err != nil || needle.Checksum(data) != f.Needle.Checksum {
		t.Fatalf("Data differs: %v", err)
	}
	if plan, err := prune(t, fs, 9); err != nil || plan.Segments != 0 || check(t, fs).HurtRuns != nil {
		t.Fatalf("%+v, %v", plan, err)
	}
	fs.Flip(twin, blockSize-1)
	if plan, err := prune(t, fs, 9); err != nil || plan.Segments != 1 || check(t, fs).Damaged != 0 {
		t.Fatalf("%+v, %v", plan, err)
	}
}

func TestOnlyErrorsOfTheMediumAreDamage(t *testing.T) {
	t.Parallel()
	fs, log := faultfs.New(1), newTestLog(7, 0).put(1, "a")
	mustBackUp(t, fs, 9, log)
	for cause, want := range map[error]error{syscall.EIO: ErrDamaged, syscall.EACCES: os.ErrPermission} {
		fs.SetFault(func(op faultfs.Op) error {
			if op.Kind == faultfs.Read && strings.HasSuffix(op.Path, ".seg") {
				return cause
			}
			return nil
		})
		l := openLog(t, fs, log)
		wantError(t, l.CopyTo(t.Context(), io.Discard, 0, 8), want)
		_, salvaged := l.Salvage(t.Context(), false)
		r, checked := open(t, fs).Check(t.Context(), nil)
		if isDamage := want == ErrDamaged; (salvaged == nil) != isDamage || (checked == nil) != isDamage || (r.Damaged == 1) != isDamage {
			t.Errorf("%v: %v, %v, %+v", cause, salvaged, checked, r)
		}
	}
}

func TestASegmentUnderAnotherNameIsDamage(t *testing.T) {
	t.Parallel()
	fs, log := faultfs.New(1), newTestLog(7, 0).put(1, "a").put(2, "b").put(2, "c")
	mustBackUp(t, fs, 1, log)
	files := filesIn(fs, volumesFolder)
	must(t, vfs.Write(fs, files[2], fs.Files()[files[1]]))
	_, err := findRecord(openLog(t, fs, log), log.fid(2))
	wantError(t, err, ErrDamaged)
	if r := check(t, fs); r.Damaged != 1 || r.HurtRuns == nil {
		t.Errorf("%+v", r)
	}
}
