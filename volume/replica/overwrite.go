package replica

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store"
)

// compareWithStored reports whether the file stored at row is what o would store, and returns its
// date. Times are not compared: a client that repeats a PUT sends it at another time.
func (e *encoder) compareWithStored(o *writeOp, row store.Row) (same bool, date uint64) {
	if row.Size < 0 {
		return false, needle.UnknownDate
	}
	old, err := readStored(e.log, o.needle, row, e.now())
	if err != nil {
		return false, needle.UnknownDate // a bad record is best replaced
	}
	defer old.Release()
	return old.Flags == o.needle.Flags && old.TTL == o.needle.TTL && sameFile(old, o.needle), old.Modified
}

// CompareRestored decides whether n, a file from a backup, may replace the newest record of its key, at row. With an
// error it may not: that is volume.ErrCookie, a read error, or volume.ErrExists if there is another version and
// overwrite is not set. Otherwise n is to be stored, unless same says that it is there already, perhaps with another
// TTL. A file that was deleted, has expired or was lost is replaced even without overwrite.
func CompareRestored(l Log, row store.Row, n *needle.Needle, overwrite bool, now time.Time) (same bool, err error) {
	h, err := l.ReadHeader(row)
	if err != nil {
		return false, err
	}
	old, readErr := readStored(l, n, row, now)
	if readErr == nil {
		defer old.Release()
	}
	switch lost := errors.Is(readErr, volume.ErrLost); {
	case lost && h.Cookie == 0: // store n: the cookie was lost with the file, so there is none to compare
	case h.Cookie != n.Cookie:
		return false, errOtherCookie(n.Key)
	case lost, row.Deleted(), readErr == nil && l.Expired(old, now): // store n: no file is in its way
	case readErr != nil && !errors.Is(readErr, volume.ErrCorrupt):
		return false, readErr
	case readErr == nil && sameFile(old, n):
		return true, nil
	case !overwrite: // another version is there, or a damaged one
		return false, fmt.Errorf("%w: file %d", volume.ErrExists, n.Key)
	}
	return false, nil
}

// readStored reads the file at row, the newest record of the key of n. It leaves the data of a long file on disk if
// it can, because no memory was reserved for that data.
func readStored(l Log, n *needle.Needle, row store.Row, now time.Time) (*needle.Needle, error) {
	if row.Size > needle.LongPiece && !row.Pending {
		if old, err := l.Get(n.Key, n.Cookie, now, false); err == nil {
			return old, nil
		}
	}
	return l.Read(row)
}

// sameFile reports whether old is n, apart from its date and TTL.
func sameFile(old, n *needle.Needle) bool {
	return old.Flags|needle.FlagTTL == n.Flags|needle.FlagTTL && bytes.Equal(old.Name, n.Name) &&
		bytes.Equal(old.Mime, n.Mime) && bytes.Equal(old.UnpaddedPairs(), n.UnpaddedPairs()) && hasData(old, n.Data)
}

// hasData reports whether the file n has exactly this data. The data of a long file is compared as it is read from
// the disk.
func hasData(n *needle.Needle, data []byte) bool {
	if n.Long == nil {
		return bytes.Equal(n.Data, data)
	}
	return n.Len() == int64(len(data)) && n.Long.CopyTo(&matchWriter{data}, 0, n.Len()) == nil
}

// matchWriter is a writer that accepts only certain bytes.
type matchWriter struct{ rest []byte }

var errDiffers = errors.New("the bytes differ")

// Write implements io.Writer.
func (e *matchWriter) Write(b []byte) (int, error) {
	var ok bool
	e.rest, ok = bytes.CutPrefix(e.rest, b)
	if !ok {
		return 0, errDiffers
	}
	return len(b), nil
}
