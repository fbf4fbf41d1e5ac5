package reader

import (
	"bytes"
	"io"

	"weedd/volume"
	"weedd/volume/needle"
)

// LiveRows returns one page of a listing. It takes the first n keys from a key on, and returns the
// rows of those that are not deleted, so there may be fewer than n. All rows belong to the same files.
// next is the first key of the following page, or 0 after the last page.
func (rd *Reader) LiveRows(from volume.Key, n int) (rows []Row, next volume.Key) {
	f := rd.files.Load()
	keys := f.Index.KeysFrom(from, n+1)
	if len(keys) > n {
		keys, next = keys[:n], keys[n]
	}
	rows = make([]Row, 0, len(keys))
	for _, key := range keys {
		if p, base := f.Index.Locate(key); p.Live() {
			rows = append(rows, Row{Offset: p.Offset() + base, Size: p.Size(), key: key, in: f})
		}
	}
	return rows, next
}

// fieldsAbove is the size of a body above which two small reads cost less than one of all of it.
const fieldsAbove = 4 << 10

// ReadFields reads the record of a live row for a listing, which needs its name, type and times, and
// seldom its data. A record that is small, or of an old version, is read whole and checked. Of any
// other only the fields are read: n.Data is empty, and data reads from the disk on demand, without a
// check.
//
// The caller must call Release on n when it is done with data. The error is volume.ErrStale if a
// compaction has replaced the files since r was looked up.
func (rd *Reader) ReadFields(r Row) (n *needle.Needle, data *io.SectionReader, err error) {
	var at, size int64 // of data that stays on the disk
	onDisk := rd.opts.Version == needle.V3 && r.Size > fieldsAbove
	if onDisk {
		n, at, size, err = rd.readMetadata(r)
	} else {
		n, err = rd.readUncached(r)
	}
	if err != nil {
		return nil, nil, err
	}
	if n.Key != r.key {
		n.Release()
		return nil, nil, rd.corrupt(r.Offset, "key does not match the index")
	}
	if onDisk {
		return n, io.NewSectionReader(datReader{rd, r.in}, at, size), nil
	}
	return n, io.NewSectionReader(bytes.NewReader(n.Data), 0, int64(len(n.Data))), nil
}

// datReader reads a .dat with the errors of ReadFull.
type datReader struct {
	rd *Reader
	in *Files
}

func (d datReader) ReadAt(p []byte, off int64) (int, error) {
	if err := d.rd.ReadFull(d.in, p, off); err != nil {
		return 0, err
	}
	return len(p), nil
}
