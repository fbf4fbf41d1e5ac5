package logstream

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/reader"
)

// meter is a Memory that counts.
type meter struct{ held, charged atomic.Int64 }

func (m *meter) reserve(_ context.Context, n int64) (func(), error) {
	m.held.Add(n)
	m.charged.Add(n)
	return func() { m.held.Add(-n) }, nil
}

func record(t testing.TB, n needle.Needle) []byte {
	t.Helper()
	b, err := needle.Append(nil, &n)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// wholeRecords returns the length of the whole records that b begins with.
func wholeRecords(b []byte) (n int) {
	for len(b)-n >= needle.HeaderSize {
		size := needle.ParseHeader(b[n:]).Size
		if size < 0 || needle.Length(size, needle.V3) > int64(len(b)-n) {
			break
		}
		n += int(needle.Length(size, needle.V3))
	}
	return n
}

// checkBatches checks that the batches of r, which has the bytes of log, are all its whole records.
func checkBatches(t *testing.T, log []byte, r io.Reader, limit int) *meter {
	t.Helper()
	m, rest := new(meter), log[:wholeRecords(log)]
	err := EachBatch(t.Context(), r, int64(limit), m.reserve, func(records []byte) error {
		var ok bool
		rest, ok = bytes.CutPrefix(rest, records)
		if !ok || wholeRecords(records) != len(records) {
			t.Errorf("a batch of %d bytes is not the next records", len(records))
		}
		return nil
	})
	if whole := wholeRecords(log) == len(log); len(rest) > 0 || whole && err != nil || !whole && !errors.Is(err, volume.ErrBadRequest) || m.held.Load() != 0 {
		t.Errorf("%d of %d bytes are left, and %d charged: %v", len(rest), len(log), m.held.Load(), err)
	}
	return m
}

func TestBatchesEndBetweenRecordsOfAnySize(t *testing.T) {
	var log []byte
	for _, size := range []int{batchSize - 45, 0, 100, freeBuffer - 100, freeBuffer, 1} { // the first batch ends within a header
		log = append(log, record(t, needle.Needle{Key: 1, Data: make([]byte, size)})...)
	}
	if m := checkBatches(t, log, iotest.DataErrReader(bytes.NewReader(log)), len(log)); m.charged.Load() != needle.Length(freeBuffer+5, needle.V3) {
		t.Errorf("%d bytes were charged", m.charged.Load())
	}
	for _, end := range []int{0, 5, batchSize, 2 * batchSize, len(log) - 50, len(log) - 1} {
		checkBatches(t, log[:end], bytes.NewReader(log[:end]), len(log))
	}
}

func TestAFailedBatchEndsTheReading(t *testing.T) {
	log := bytes.NewReader(bytes.Repeat(record(t, needle.Needle{Key: 1, Data: make([]byte, batchSize)}), 5))
	calls := 0
	err := EachBatch(t.Context(), log, log.Size(), new(meter).reserve, func([]byte) error { calls++; return volume.ErrNoSpace })
	if err != volume.ErrNoSpace || calls != 1 || log.Len() == 0 {
		t.Errorf("%v after %d calls, with %d bytes unread", err, calls, log.Len())
	}
}

func FuzzRecords(f *testing.F) {
	one := record(f, needle.Needle{Key: 1, Flags: needle.FlagName, Name: []byte("a"), Data: []byte("data")})
	f.Add(one)
	f.Add(slices.Concat(one, one, one[:20]))
	f.Fuzz(func(t *testing.T, log []byte) {
		checkBatches(t, log, iotest.HalfReader(bytes.NewReader(log)), len(log))
		n, release, err := ReadFile(t.Context(), bytes.NewReader(log), int64(len(log)), new(meter).reserve)
		if err != nil {
			return
		}
		defer release()
		if n.RecordLength() != int64(len(log)) || n.Tombstone {
			t.Errorf("%d bytes became %+v", len(log), n)
		}
	})
}

var (
	noon    = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	oneHour = volume.TTL{Count: 1, Unit: 2}
)

// sourceOf returns a source whose files expire as a reader with these options says.
func sourceOf(t *testing.T, ttl volume.TTL, o reader.Options, files ...needle.Needle) Source {
	return Source{
		ID: 7, Super: format.SuperBlock{TTL: ttl}, Version: needle.V3, ExpiresAt: reader.New(o, nil).ExpiresAt,
		Each: func(do func(foreign.Pick) error) (err error) {
			for i, n := range files {
				err = errors.Join(err, do(foreign.Pick{Key: n.Key, Offset: int64(i), Size: int32(n.BodySize(needle.V3))}))
			}
			return err
		},
		Read:   func(_ context.Context, p foreign.Pick) ([]byte, error) { return record(t, files[p.Offset]), nil },
		Cookie: func(p foreign.Pick) (volume.Cookie, bool) { return 0xabc, p.Key == 2 },
	}
}

func TestFilesExpireInANewLogWhenTheyWouldHave(t *testing.T) {
	const never, dropped = 255 * 365 * 24 * time.Hour, -1
	for _, tc := range []struct {
		name        string
		own, volume volume.TTL
		source      reader.Options
		appended    time.Duration // from noon, when the file before it was appended
		want        time.Duration // from noon; 0 for no TTL
	}{
		{name: "no TTL", appended: time.Second},
		{name: "its own TTL", own: oneHour, appended: time.Second, want: time.Hour + time.Second},
		{name: "that of our volume", volume: oneHour, source: reader.Options{TTL: oneHour}, want: time.Hour},
		{name: "none in a foreign volume with one", volume: oneHour, want: never},
		{name: "the volume info ends it", source: reader.Options{ExpiresAt: noon.Unix() + 599}, want: 10 * time.Minute},
		{name: "that is rounded up", own: oneHour, source: reader.Options{ExpiresAt: noon.Unix() + 610}, want: 11 * time.Minute},
		{name: "its time falls", own: oneHour, appended: -20 * time.Minute, want: 40 * time.Minute},
		{name: "it falls by more than the TTL", own: oneHour, appended: -2 * time.Hour, want: dropped},
	} {
		first := needle.Needle{Key: 1, AppendedAt: uint64(noon.UnixNano())}
		n := needle.Needle{Key: 2, Data: []byte("x"), AppendedAt: uint64(noon.Add(tc.appended).UnixNano()), TTL: tc.own}
		if !tc.own.IsZero() {
			n.Flags = needle.FlagTTL
		}
		var log bytes.Buffer
		if missing, err := WriteFiles(t.Context(), &log, sourceOf(t, tc.volume, tc.source, first, n), new(meter).reserve); err != nil || missing.Any() {
			t.Fatalf("%s: %+v, %v", tc.name, missing, err)
		}
		got, second := time.Duration(dropped), log.Bytes()[format.SuperBlockSize+first.RecordLength():]
		if len(second) > 0 {
			if err := n.DecodeStrict(second); err != nil || n.AppendedAt <= first.AppendedAt {
				t.Fatalf("%s: %+v, %v", tc.name, n, err)
			}
			got = max(reader.New(reader.Options{TTL: tc.volume}, nil).ExpiresAt(&n).Sub(noon), 0).Truncate(time.Microsecond)
		}
		if got != tc.want {
			t.Errorf("%s: it expires after %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestFilesBeyondTheLongestVolumeAreNamed(t *testing.T) {
	var log bytes.Buffer
	m, long := new(meter), needle.Needle{Key: 1, Data: make([]byte, freeBuffer)}
	src := sourceOf(t, volume.TTL{}, reader.Options{}, long, needle.Needle{Key: 2}, needle.Needle{Key: 3})
	missing, err := (&logWriter{Source: src, w: &log, memory: m.reserve, limit: 100}).run(t.Context())
	if want := []string{volume.FileID{Volume: 7, Key: 2, Cookie: 0xabc}.String(), "7,3"}; err != nil || !slices.Equal(missing.Files, want) || missing.Why != errFull.Error() {
		t.Errorf("%+v, %v", missing, err)
	}
	if int64(log.Len()) != format.SuperBlockSize+long.RecordLength() || m.charged.Load() != 2*long.RecordLength() || m.held.Load() != 0 {
		t.Errorf("%d bytes were written, %d charged, and %d still are", log.Len(), m.charged.Load(), m.held.Load())
	}
}

func TestAFailedWriteEndsTheLog(t *testing.T) {
	r, w := io.Pipe()
	r.CloseWithError(volume.ErrCorrupt)
	src := sourceOf(t, volume.TTL{}, reader.Options{}, needle.Needle{Key: 1, Data: make([]byte, batchSize)})
	if missing, err := WriteFiles(t.Context(), w, src, new(meter).reserve); !errors.Is(err, volume.ErrCorrupt) || missing.Any() {
		t.Errorf("%+v, %v", missing, err)
	}
}
