package replica

import (
	"bytes"
	"errors"

	"weedd/volume/needle"
	"weedd/volume/store"
)

// compareWithStored reports whether the file stored at row is what o would store, and returns its
// date. Times are not compared: a client that repeats a PUT sends it at another time.
func (r *Replica) compareWithStored(o *writeOp, row store.Row) (same bool, date uint64) {
	if row.Size < 0 {
		return false, needle.UnknownDate
	}
	old, err := r.readStored(o, row)
	if err != nil {
		return false, needle.UnknownDate // a bad record is best replaced
	}
	defer old.Release()
	same = old.Flags == o.needle.Flags && old.TTL == o.needle.TTL && bytes.Equal(old.Name, o.needle.Name) &&
		bytes.Equal(old.Mime, o.needle.Mime) && bytes.Equal(old.Pairs, o.needle.Pairs) && hasData(old, o.needle.Data)
	return same, old.Modified
}

// readStored reads the file at row, the newest record of the key of o. It leaves the data of a
// long one on disk if it can, because nobody was charged for it.
func (r *Replica) readStored(o *writeOp, row store.Row) (*needle.Needle, error) {
	if row.Size > needle.LongPiece && !row.Pending {
		if n, err := r.opts.Log.Get(o.needle.Key, o.needle.Cookie, r.opts.Now(), false); err == nil {
			return n, nil
		}
	}
	return r.opts.Log.Read(row)
}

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
	if e.rest, ok = bytes.CutPrefix(e.rest, b); !ok {
		return 0, errDiffers
	}
	return len(b), nil
}
