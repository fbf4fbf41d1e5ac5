// Package reader reads files from a volume by their keys, whoever wrote the volume. It checks every
// record that it returns.
package reader

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
)

// Options describe the volume that a Reader reads.
type Options struct {
	ID      volume.ID
	Version needle.Version
	// TTL is the time to live of files without one of their own. In SeaweedFS's volumes it is
	// zero: there such a file (an empty one, or any of version 1) does not expire.
	TTL       volume.TTL
	ExpiresAt int64  // seconds since 1970 after which all files have expired; 0 is never
	Cache     *Cache // may be nil
	ReadWhole bool   // long files are read into memory, too
}

// Reader reads the published records of one volume. It is safe for concurrent use, and takes no
// lock unless a file is long.
type Reader struct {
	opts  Options
	files *atomic.Pointer[Files]
}

// New returns a Reader of files. Their owner may replace and close them at any time: a read that
// finds the old ones closed continues in the new ones.
func New(o Options, files *atomic.Pointer[Files]) *Reader { return &Reader{opts: o, files: files} }

// Lookup finds the newest published record of a key, deletions included. It
// neither waits nor allocates.
func (rd *Reader) Lookup(key volume.Key) (Row, bool) {
	f := rd.files.Load()
	p, base := f.Index.Locate(key)
	if p == index.NoPlace {
		return Row{}, false
	}
	r := rowOf(p)
	r.Offset += base
	r.key, r.in = key, f
	return r, true
}

// Get reads a published file; the caller must call Release on it. The data of a long file
// usually stays on disk: see needle.Long. The error is volume.ErrNotFound if the file is
// absent, deleted (unless readDeleted), expired at now, or has another cookie.
func (rd *Reader) Get(key volume.Key, cookie volume.Cookie, now time.Time, readDeleted bool) (*needle.Needle, error) {
	r, ok := rd.Lookup(key)
	if !ok {
		return nil, volume.ErrNotFound
	}
	for {
		n, err := rd.GetRow(r, cookie, now, readDeleted)
		if !rd.relocate(&r, err) { // else a compaction has moved the record, and r is its new row
			return n, err
		}
	}
}

// GetRow is Get for a row that was looked up already. With readDeleted, the row of a deletion leads to
// the data that it deleted. The error is volume.ErrLost for a file that was lost with damaged shards.
func (rd *Reader) GetRow(r Row, cookie volume.Cookie, now time.Time, readDeleted bool) (*needle.Needle, error) {
	deleted := r.Deleted()
	if deleted {
		if !readDeleted || r.deletedSize < 0 { // a negative size: the deleted data cannot be found
			return nil, volume.ErrNotFound
		}
		r.Size = r.deletedSize
	}
	n, err := rd.readLong(r)
	if n == nil && err == nil { // it is not a long file
		n, err = rd.readNeedle(r, rd.opts.Cache, now)
	}
	if err != nil {
		return nil, err
	}
	switch {
	case n.Key != r.key:
		err = rd.corrupt(r.Offset, "key does not match the index")
	case n.Cookie != cookie, rd.Expired(n, now):
		err = volume.ErrNotFound
	case deleted && (n.Tombstone || n.Lost()): // the deletion leads to no data
		err = volume.ErrNotFound
	case n.Lost():
		err = volume.ErrLost
	}
	if err != nil {
		n.Release()
		return nil, err
	}
	n.Tombstone = false // an empty file may look like one; the row knows better
	return n, nil
}

// Read reads the record that r points to, and checks its checksum and its size. The caller must call
// Release on it. If a check fails the error is a *volume.CorruptError; for a deletion it is
// volume.ErrNotFound, and for a file that was lost with damaged shards volume.ErrLost. If a compaction
// has replaced the files, Read takes the newest record of the key in the new ones.
func (rd *Reader) Read(r Row) (*needle.Needle, error) {
	for {
		if r.Deleted() {
			return nil, fmt.Errorf("volume %d: record at %d deletes its key: %w", rd.opts.ID, r.Offset, volume.ErrNotFound)
		}
		n, err := rd.readUncached(r)
		if err == nil && n.Lost() {
			n.Release()
			return nil, volume.ErrLost
		}
		if err == nil {
			n.Tombstone = false // an empty file with a checksum looks like one; the row knows better
		}
		if !rd.relocate(&r, err) {
			return n, err
		}
	}
}

// ReadWithoutData is Read without the data. Of a long record it checks only the form,
// not the checksum.
func (rd *Reader) ReadWithoutData(r Row) (*needle.Needle, error) {
	if rd.opts.Version != needle.V3 || r.Size <= WholeUpTo {
		return rd.Read(r)
	}
	n, _, _, err := rd.readMetadata(r)
	if errors.Is(err, volume.ErrStale) {
		return rd.Read(r) // which looks it up again
	}
	return n, err
}

// ReadHeader reads the header of the record that r points to.
func (rd *Reader) ReadHeader(r Row) (needle.Header, error) {
	n, buf := needle.Get(needle.HeaderSize)
	defer n.Release()
	for r.Offset > 0 { // a row without an offset has no record
		err := rd.ReadFull(r.in, buf, r.Offset)
		if !rd.relocate(&r, err) { // else a compaction has moved the record, and r is its new row
			return needle.ParseHeader(buf), err
		}
	}
	return needle.Header{}, volume.ErrNotFound
}

// relocate reports whether a read of r should be repeated, because err says that a compaction has
// closed the files in which r was looked up. It then changes r to the row of its key in the new files,
// or to a deletion without an offset if the key is gone.
func (rd *Reader) relocate(r *Row, err error) bool {
	if err == nil || !errors.Is(err, volume.ErrStale) {
		return false
	}
	again, ok := rd.Lookup(r.key)
	if !ok {
		again = Row{Size: format.DeletionSize, deletedSize: noDeletedData, key: r.key}
	}
	*r = again
	return true
}

// readMetadata reads a record of version 3 except for its data, in two reads: the header with the
// length of the data, and all that follows the data. at and size say where the data is in .dat.
func (rd *Reader) readMetadata(r Row) (n *needle.Needle, at, size int64, err error) {
	front, buf := needle.Get(needle.DataOffset)
	defer front.Release()
	if err := rd.ReadFull(r.in, buf, r.Offset); err != nil {
		return nil, 0, 0, err
	}
	h := needle.ParseHeader(buf)
	at, size = r.Offset+needle.DataOffset, int64(binary.BigEndian.Uint32(buf[needle.HeaderSize:]))
	if h.Size != r.Size || size >= int64(h.Size)-4 { // the body also has these 4 bytes, and the flags
		return nil, 0, 0, rd.corrupt(r.Offset, "its header does not match the index")
	}
	n, rest := needle.Get(int(needle.Length(h.Size, needle.V3) - needle.DataOffset - size))
	if err := rd.ReadFull(r.in, rest, at+size); err != nil {
		n.Release()
		return nil, 0, 0, err
	}
	if err := n.DecodeWithoutData(h, rest); err != nil {
		n.Release()
		return nil, 0, 0, rd.corrupt(r.Offset, err.Error())
	}
	return n, at, size, nil
}

// WholeUpTo is the size up to which a record is read in one piece.
const WholeUpTo = 64 << 10

func (rd *Reader) readUncached(r Row) (*needle.Needle, error) {
	return rd.readNeedle(r, nil, time.Time{})
}

// readNeedle reads and checks the record that r points to. It takes the bytes from cache, which may be
// nil, if they are there. If bytes from shards fail the check, it tries to compute the record from the
// other shards.
func (rd *Reader) readNeedle(r Row, cache *Cache, now time.Time) (*needle.Needle, error) {
	n, buf := needle.Get(int(needle.Length(r.Size, rd.opts.Version)))
	cached := cache.get(r, buf, now)
	if !cached {
		if err := rd.ReadFull(r.in, buf, r.Offset); err != nil {
			n.Release()
			return nil, err
		}
	}
	err := Decode(n, buf, r.Size, rd.opts.Version)
	if err == nil && !cached {
		cache.put(r, buf, now)
	}
	if f := rd.shardsOf(r); err != nil && f != nil && Reconstruct(f, n, buf, r.Offset, r.Size, rd.opts.Version) {
		err = nil
	}
	if err != nil {
		n.Release()
		return nil, rd.corrupt(r.Offset, err.Error())
	}
	return n, nil
}

func (rd *Reader) corrupt(offset int64, reason string) error {
	return &volume.CorruptError{Volume: rd.opts.ID, Offset: offset, Reason: reason}
}

// ReadFull reads len(p) bytes of f's .dat; nil stands for the current files.
// The error is volume.ErrStale if f was replaced and closed.
func (rd *Reader) ReadFull(f *Files, p []byte, off int64) error {
	if f == nil {
		f = rd.files.Load()
	}
	_, err := f.Dat.ReadAt(p, off)
	return rd.explainReadError(f, off, err)
}

// ReadChecked is ReadFull for bytes that turned out to be bad. It checks shards against
// their checksums first, and computes bad blocks from other shards.
func (rd *Reader) ReadChecked(f *Files, p []byte, off int64) error {
	if f == nil {
		f = rd.files.Load()
	}
	d, ok := f.Dat.(*Dat)
	if !ok {
		return rd.ReadFull(f, p, off)
	}
	_, err := d.ReadChecked(p, off)
	return rd.explainReadError(f, off, err)
}

// explainReadError says what the error of a read at off in f means.
func (rd *Reader) explainReadError(f *Files, off int64, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF):
		return rd.corrupt(off, format.ErrTorn.Error())
	case errors.Is(err, os.ErrClosed) && f != rd.files.Load():
		return fmt.Errorf("read volume %d: %w: its files were replaced", rd.opts.ID, volume.ErrStale)
	case errors.Is(err, os.ErrClosed):
		return fmt.Errorf("read volume %d: %w", rd.opts.ID, volume.ErrClosed)
	case errors.Is(err, volume.ErrStale): // another node lacks a shard; Get would take that for a compaction, and try again at once
		return fmt.Errorf("read volume %d at %d: %w: %v", rd.opts.ID, off, volume.ErrUnavailable, err)
	}
	return fmt.Errorf("read volume %d at %d: %w", rd.opts.ID, off, err)
}

// Decode decodes and checks a record whose body has size bytes, according to the index.
func Decode(n *needle.Needle, record []byte, size int32, version needle.Version) error {
	err := n.Decode(record, version)
	if err == nil && needle.ParseHeader(record).Size != size {
		err = errors.New("size does not match the index")
	}
	return err
}

// RecordBelow reads the record at offset, which must have a body of size bytes and lie wholly before end. A
// size of -1 stands for a deletion, which has no body. It returns the record both decoded and raw. offset
// and size need not be right: the error is volume.ErrNotFound if there is no such record, and
// volume.ErrCorrupt if it fails its check.
func (rd *Reader) RecordBelow(end, offset int64, size int32) (n *needle.Needle, record []byte, err error) {
	size = max(size, 0)
	length := needle.Length(size, rd.opts.Version)
	errNoRecord := fmt.Errorf("%w: volume %d has no record of size %d at offset %d", volume.ErrNotFound, rd.opts.ID, size, offset)
	if offset < format.SuperBlockSize || offset%format.RowUnit != 0 || offset > end-length {
		return nil, nil, errNoRecord
	}
	f := rd.files.Load()
	header := make([]byte, needle.HeaderSize) // read first, so that a wrong size allocates no large buffer
	if err := rd.ReadFull(f, header, offset); err != nil {
		return nil, nil, err
	}
	if needle.ParseHeader(header).Size != size {
		return nil, nil, errNoRecord
	}
	n, record = new(needle.Needle), make([]byte, length)
	if err := rd.ReadFull(f, record, offset); err != nil {
		return n, record, err
	}
	if err := n.Decode(record, rd.opts.Version); err != nil {
		return n, record, rd.corrupt(offset, err.Error())
	}
	return n, record, nil
}
