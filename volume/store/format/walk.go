package format

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"weedd/volume/base/vfs"
	"weedd/volume/needle"
)

// ErrEnd says that a walk is at the end of the file.
var ErrEnd = errors.New("end of file")

// ErrTorn says that the file ends within a record.
var ErrTorn = errors.New("the file ends within the record")

// Walker reads records in file order.
type Walker struct {
	F       io.ReaderAt
	Version needle.Version
	Size    int64 // of the file
	Pos     int64 // of the next record
	buf     []byte
	from    int64 // offset of buf in the file
	ahead   vfs.ReadAhead
	Needle  needle.Needle
}

// WalkBuffer is how many bytes a Walker reads ahead.
const WalkBuffer = 256 << 10

// Reset forgets the bytes that were read ahead.
func (w *Walker) Reset() { w.buf = nil }

// Each calls do with the offset and the bytes of each record from Pos on, until the file or ctx ends. After
// an error of Next or of do, Pos is at that record.
func (w *Walker) Each(ctx context.Context, do func(pos int64, rec []byte) error) error {
	for n := 0; w.Pos < w.Size; n++ {
		if n%1024 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		pos := w.Pos
		rec, err := w.Next()
		if err == nil {
			err = do(pos, rec)
		}
		if err != nil {
			w.Pos = pos
			return err
		}
	}
	return nil
}

// Next returns the bytes of the record at Pos, and moves past it. They are valid until the next call,
// and are not checked. The error is ErrEnd, ErrTorn or a *ReadError, or says that the header has an
// impossible size.
func (w *Walker) Next() ([]byte, error) {
	if w.Pos >= w.Size {
		return nil, ErrEnd
	}
	h, err := w.Peek(needle.HeaderSize)
	if err != nil {
		return nil, err
	}
	size := needle.ParseHeader(h).Size
	if size < 0 {
		return nil, fmt.Errorf("the header gives an impossible size, %d", size)
	}
	rec, err := w.Peek(needle.Length(size, w.Version))
	if err != nil {
		return nil, err
	}
	w.Pos += int64(len(rec))
	return rec, nil
}

// Peek returns the n bytes at Pos, and does not move past them. They are valid until the next call.
// Peek serves them from its buffer, which it refills with at least WalkBuffer bytes. A buffer that a
// long record has made much too large is replaced.
func (w *Walker) Peek(n int64) ([]byte, error) {
	if n > w.Size-w.Pos {
		return nil, ErrTorn
	}
	if w.Pos < w.from || w.Pos+n > w.from+int64(len(w.buf)) {
		length := min(max(n, WalkBuffer), w.Size-w.Pos)
		if int64(cap(w.buf)) < length || int64(cap(w.buf)) > 4*max(length, WalkBuffer) {
			w.buf = make([]byte, length)
		}
		w.buf, w.from = w.buf[:length], w.Pos
		if w.Size-w.Pos > WalkBuffer {
			w.ahead.Before(w.F, w.Pos)
		}
		_, err := w.F.ReadAt(w.buf, w.Pos)
		if err != nil && n < length { // the unreadable bytes may be among those that were only read ahead
			w.buf = w.buf[:n]
			_, err = w.F.ReadAt(w.buf, w.Pos)
		}
		if err != nil {
			w.buf = w.buf[:0]
			return nil, &ReadError{err}
		}
	}
	i := w.Pos - w.from
	return w.buf[i : i+n : i+n], nil
}

// ReadError is an error of the disk, as opposed to bytes that make no sense.
type ReadError struct{ Err error }

func (e *ReadError) Error() string { return "read: " + e.Err.Error() }
func (e *ReadError) Unwrap() error { return e.Err }

// IsReadError reports whether err wraps a *ReadError.
func IsReadError(err error) bool { return errors.As(err, new(*ReadError)) }

// DecodeMatching returns an error unless rec is the record that row describes, as it was
// written.
func DecodeMatching(n *needle.Needle, row Row, rec []byte) error {
	if err := n.DecodeStrict(rec); err != nil {
		return err
	}
	if n.Key != row.Key || needle.ParseHeader(rec).Size != row.BodySize() || n.Tombstone != row.Deleted() {
		return errors.New("the record does not match its index row")
	}
	return nil
}

// AppendedAt reads when a record of version 3 was appended.
func AppendedAt(f io.ReaderAt, offset int64, size int32) (uint64, error) {
	var b [8]byte
	_, err := f.ReadAt(b[:], offset+needle.HeaderSize+int64(max(size, 0))+4)
	return binary.BigEndian.Uint64(b[:]), err
}
