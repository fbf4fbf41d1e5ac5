package logstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/bulk"
	"weedd/volume/needle"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/reader"
)

// Source is a volume whose files are written as a new log.
type Source struct {
	ID      volume.ID
	Super   format.SuperBlock // of the new log; its version is ignored
	Version needle.Version    // of the records that Read returns
	// Each calls do with the files, oldest first. Their Time is the append time in the new log, or
	// 0 for that of the record.
	Each func(do func(foreign.Pick) error) error
	// Read returns a record, which is valid until the next call. After volume.ErrCorrupt the file
	// counts as missing, and any other error ends the log.
	Read func(ctx context.Context, p foreign.Pick) ([]byte, error)
	// Cookie returns the cookie of a file that cannot be read, if it is known.
	Cookie    func(p foreign.Pick) (volume.Cookie, bool)
	ExpiresAt func(n *needle.Needle) time.Time
	Latest    uint64 // no record was appended later, whatever a damaged one says; 0: not known
}

// errFull says that a file does not fit into the new log.
var errFull = errors.New("the volume is longer than the 32 GiB that a weedd volume can hold")

type logWriter struct {
	Source
	w       io.Writer
	memory  Memory
	limit   int64  // records must start below this offset
	buf     []byte // not yet written
	end     int64  // of the log, including buf
	last    uint64 // append time
	missing bulk.Missing
	failed  error // of w; whatever it is, it is not the damage of a file
}

// WriteFiles writes a log with the files of src to w, which store.Volume.Append accepts. Each file
// expires there when it would have in src, as far as the units of a TTL allow, and never earlier.
func WriteFiles(ctx context.Context, w io.Writer, src Source, memory Memory) (bulk.Missing, error) {
	return (&logWriter{Source: src, w: w, memory: memory, limit: format.DataLimit}).run(ctx)
}

// run writes the super block and then each file. A file that is damaged, or does not fit, is listed as
// missing and does not end the log.
func (lw *logWriter) run(ctx context.Context) (bulk.Missing, error) {
	lw.Super.Version = needle.V3
	if lw.Super.TTL.Duration() == 0 {
		lw.Super.TTL = volume.TTL{} // the format has several ways to say "none", and an entry has only this one
	}
	super := lw.Super.Encode()
	lw.buf, lw.end = super[:], format.SuperBlockSize
	err := lw.Each(func(p foreign.Pick) error {
		progress.Made(ctx)
		err := lw.addFile(ctx, p)
		if volume.IsAny(err, volume.ErrCorrupt, errFull) {
			lw.addMissing(p, err)
			err = nil
		}
		return cmp.Or(err, lw.failed, context.Cause(ctx))
	})
	if err == nil && len(lw.buf) > 0 {
		lw.flush()
	}
	return lw.missing, cmp.Or(err, lw.failed)
}

// addFile reads, checks and re-encodes the record of one file, and adds it to the buffer. A file that
// has expired is left out.
func (lw *logWriter) addFile(ctx context.Context, p foreign.Pick) error {
	if lw.end >= lw.limit {
		return errFull
	}
	release, err := lw.memory.reserve(ctx, 2*needle.Length(p.Size, needle.V3)) // as it is read, and as it is encoded again
	if err != nil {
		return err
	}
	defer release()
	record, err := lw.Read(ctx, p)
	if err != nil {
		return err
	}
	var n needle.Needle
	err = reader.Decode(&n, record, p.Size, lw.Version)
	if err == nil && n.Key != p.Key {
		err = errors.New("key does not match the index")
	}
	if err != nil {
		return &volume.CorruptError{Volume: lw.ID, Offset: p.Offset, Reason: err.Error()}
	}
	n.Tombstone = false // an empty file may look like a tombstone
	alive := lw.setTimes(&n, p.Time)
	if !alive {
		return nil
	}
	buf, err := needle.Append(lw.buf, &n)
	if err != nil {
		return &volume.CorruptError{Volume: lw.ID, Offset: p.Offset, Reason: err.Error()}
	}
	lw.end += int64(len(buf) - len(lw.buf))
	lw.buf, lw.last = buf, n.AppendedAt
	if len(buf) >= batchSize {
		lw.flush() // now, while the memory of this record is still reserved
	}
	return nil
}

// setTimes gives n its append time in the new log, and a TTL, counted from that time, with which n expires
// when it would have in the source. The append time is appended or, if that is 0, the record's own. It is
// capped at lw.Latest, and then raised above the previous record's, since append times must rise. setTimes
// reports false if n has expired by that time.
func (lw *logWriter) setTimes(n *needle.Needle, appended uint64) bool {
	if appended != 0 {
		n.AppendedAt = appended
	}
	if lw.Latest != 0 { // the source appended nothing after Latest, so a later time is damage
		n.AppendedAt = min(n.AppendedAt, lw.Latest)
	}
	expires := lw.ExpiresAt(n) // zero for never; taken before the time is raised
	n.AppendedAt = max(n.AppendedAt, lw.last+1)
	if n.Lost() {
		return true // the mark of a lost file gets no TTL: with the TTL flag set it would pass for a real file
	}
	if expires.IsZero() {
		if lw.Super.TTL.IsZero() {
			return true
		}
		return SetLifetime(n, math.MaxInt64, lw.Super.TTL) // the longest TTL, to override the new volume's
	}
	return SetLifetime(n, expires.Sub(time.Unix(0, int64(n.AppendedAt))), lw.Super.TTL)
}

// addMissing lists the file of p as missing, with its full id if the cookie can still be read. Only
// the first reason is kept.
func (lw *logWriter) addMissing(p foreign.Pick, why error) {
	name := fmt.Sprintf("%d,%x", lw.ID, uint64(p.Key))
	if len(lw.missing.Files) < bulk.MaxMissing { // further files are only counted, so their cookies are not read
		if cookie, ok := lw.Cookie(p); ok {
			name = volume.FileID{Volume: lw.ID, Key: p.Key, Cookie: cookie}.String()
		}
	}
	lw.missing.Add(name)
	lw.missing.Why = cmp.Or(lw.missing.Why, why.Error())
}

// flush writes the buffer out. An error is left in lw.failed.
func (lw *logWriter) flush() {
	_, lw.failed = lw.w.Write(lw.buf)
	lw.buf = lw.buf[:0]
	if cap(lw.buf) > freeBuffer {
		lw.buf = nil
	}
}

var longestTTL = volume.TTL{Count: math.MaxUint8, Unit: 6}

// SetLifetime gives n a TTL of d, rounded up to what the format can express, unless n lives that long
// already in a volume with this TTL. It reports false, and changes nothing, if d is not positive.
func SetLifetime(n *needle.Needle, d time.Duration, ofVolume volume.TTL) bool {
	if d <= 0 {
		return false
	}
	ttl, err := volume.ParseTTL(strconv.FormatInt(int64((d-1)/time.Minute+1), 10)) // whole minutes, rounded up
	if err != nil {                                                                // longer than any TTL
		ttl = longestTTL
	}
	if ttl.Duration() != n.Lifetime(ofVolume) {
		n.Flags, n.TTL = n.Flags|needle.FlagTTL, ttl
	}
	return true
}
