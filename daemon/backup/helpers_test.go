package backup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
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

const dirPath = "/b"

var epoch = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("the error is %v, and should be: %v", err, want)
	}
}

// testLog is a volume's log. A copy of it is an earlier state, and may become a branch.
type testLog struct {
	id       volume.ID
	revision uint16
	bytes    []byte
}

func newTestLog(id volume.ID, revision uint16) testLog {
	b := format.SuperBlock{Version: needle.V3, Revision: revision}.Encode()
	return testLog{id, revision, b[:]}
}

func (l testLog) with(n needle.Needle) testLog {
	n.Cookie, n.AppendedAt = volume.Cookie(n.Key*7), uint64(epoch.UnixNano())+uint64(len(l.bytes))
	l.bytes, _ = needle.Append(slices.Clip(l.bytes), &n)
	return l
}

func (l testLog) put(key volume.Key, data string) testLog {
	return l.with(needle.Needle{Key: key, Data: []byte(data), Flags: needle.FlagName, Name: fmt.Append(nil, "file", uint64(key))})
}

func (l testLog) delete(key volume.Key) testLog {
	return l.with(needle.Needle{Key: key, Tombstone: true})
}

// grow appends n uploads, overwrites and deletions.
func (l testLog) grow(rng *rand.Rand, n int) testLog {
	for range n {
		if key := volume.Key(1 + rng.IntN(150)); rng.IntN(5) == 0 {
			l = l.delete(key)
		} else {
			l = l.put(key, strings.Repeat(string(rune('a'+rng.IntN(26))), rng.IntN(40)))
		}
	}
	return l
}

func (l testLog) fid(key volume.Key) volume.FileID {
	return volume.FileID{Volume: l.id, Key: key, Cookie: volume.Cookie(key * 7)}
}

func prefixOf(b []byte) volume.LogPrefix {
	return volume.LogPrefix{End: int64(len(b)), Sum: needle.Checksum(b)}
}

func (l testLog) volume() Volume {
	return Volume{ID: l.id, Generation: uint32(l.revision), Log: prefixOf(l.bytes)}
}

// replay returns the live records of a log, and how much of it a volume would accept.
func replay(log []byte) (live map[volume.Key][]byte, valid int) {
	live = map[volume.Key][]byte{}
	for valid = format.SuperBlockSize; len(log)-valid >= needle.HeaderSize; {
		var n needle.Needle
		length := needle.Length(max(needle.ParseHeader(log[valid:]).Size, 0), needle.V3)
		if length > int64(len(log)-valid) || n.DecodeStrict(log[valid:][:length]) != nil {
			break
		}
		live[n.Key] = log[valid:][:length]
		if n.Tombstone {
			delete(live, n.Key)
		}
		valid += int(length)
	}
	return live, valid
}

// saveLog continues from the longest candidate that the log has, as a backup does.
func saveLog(s *Session, l testLog) error {
	g, err := s.Segments(l.id)
	if err != nil {
		return err
	}
	var from volume.LogPrefix
	for _, p := range g.Candidates(volume.LogPrefix{}) {
		if p.End > from.End && p.End <= int64(len(l.bytes)) && p == prefixOf(l.bytes[:p.End]) {
			from = p
		}
	}
	return saveSpan(s, l, Span{from, prefixOf(l.bytes)})
}

func saveSpan(s *Session, l testLog, span Span) error {
	w, err := s.NewWriter(l.id, span.From)
	if err != nil {
		return err
	}
	_, _ = w.Write(l.bytes[span.From.End:span.To.End]) // Close has the error
	reached, err := w.Close()
	if err == nil && reached != span.To {
		err = fmt.Errorf("reached %v, not %v", reached, span.To)
	}
	return err
}

// backUp makes a run a day after the last, with segments of that many records.
func backUp(fs vfs.FS, rows int, logs ...testLog) (r Run, err error) {
	s, err := Create(fs, dirPath, keysOf(fs)...)
	if err != nil {
		return r, err
	}
	defer func() { err = cmp.Or(err, s.Close()) }()
	s.limits.rows = rows
	w, err := s.BeginRun(nil)
	if err != nil {
		return r, err
	}
	defer w.Abort()
	for _, l := range logs {
		if err := saveLog(s, l); err != nil {
			return r, err
		}
		if err := w.Add(l.volume()); err != nil {
			return r, err
		}
	}
	return w.Commit(Run{Cluster: "c", Began: epoch.AddDate(0, 0, int(s.number))})
}

func mustBackUp(t testing.TB, fs vfs.FS, rows int, logs ...testLog) Run {
	t.Helper()
	r, err := backUp(fs, rows, logs...)
	must(t, err)
	return r
}

func open(t testing.TB, fs vfs.FS) *Dir {
	t.Helper()
	d, err := Open(fs, dirPath, keysOf(fs)...)
	must(t, err)
	return d
}

func create(t testing.TB, fs vfs.FS) *Session {
	t.Helper()
	s, err := Create(fs, dirPath, keysOf(fs)...)
	must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func openLog(t testing.TB, fs vfs.FS, want testLog) *Log {
	t.Helper()
	l, err := open(t, fs).OpenLog(want.volume())
	must(t, err)
	t.Cleanup(l.Close)
	return l
}

func check(t testing.TB, fs vfs.FS) Report {
	t.Helper()
	report, err := open(t, fs).Check(t.Context(), nil)
	must(t, err)
	return report
}

func wantBytes(t testing.TB, fs vfs.FS, want testLog) {
	t.Helper()
	l := openLog(t, fs, want)
	defer l.Close()
	var got bytes.Buffer
	must(t, l.CopyTo(t.Context(), &got, 0, int64(len(want.bytes))))
	if !bytes.Equal(got.Bytes(), want.bytes) {
		t.Fatalf("the log of volume %d differs", want.id)
	}
}

func findRecord(l *Log, id volume.FileID) ([]byte, error) {
	f, err := l.Find(id, epoch)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	err = f.WriteRecord(&b)
	return b.Bytes(), err
}

// wantFiles compares what Files and Find return with the log.
func wantFiles(t testing.TB, l *Log, want testLog) {
	t.Helper()
	live, _ := replay(want.bytes)
	var keys []volume.Key
	for f, err := range l.Files(t.Context(), epoch) {
		must(t, err)
		keys = append(keys, f.ID.Key)
	}
	if !slices.Equal(keys, slices.Sorted(maps.Keys(live))) {
		t.Fatalf("the files are %v, and should be %v", keys, slices.Sorted(maps.Keys(live)))
	}
	for key := range slices.Max(append(keys, 0)) + 3 {
		got, err := findRecord(l, want.fid(key))
		if !bytes.Equal(got, live[key]) || (live[key] == nil) != errors.Is(err, volume.ErrNotFound) {
			t.Fatalf("key %d: %q, %v; want %q", key, got, err, live[key])
		}
	}
}

// filesIn returns the paths in a folder of the directory, in order.
func filesIn(fs *faultfs.FS, folder string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(fs.Files())), func(path string) bool {
		return !strings.HasPrefix(path, dirPath+"/"+folder+"/")
	})
}

func rewrite(t testing.TB, fs *faultfs.FS, path string, change func([]byte) []byte) {
	t.Helper()
	must(t, vfs.Write(fs, path, change(slices.Clone(fs.Files()[path]))))
}
