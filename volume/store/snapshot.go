package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/vfs"
)

// Snapshot is the committed state of a volume at one moment, as the files that
// SeaweedFS would have: .dat, and .idx with a row for each record.
type Snapshot struct {
	Spec     volume.Spec
	Version  needle.Version
	Revision uint16    // of the compaction
	Modified time.Time // when the last record was appended
	Files    uint64    // puts, including those overwritten or deleted since
	Dat, Idx int64     // bytes
	Wide     bool      // the rows of .idx have 5-byte offsets
	ReadOnly bool      // as the volume info of SeaweedFS says

	v    *Volume
	rows []byte // the last rows of .idx, which may not be on disk yet
	sums sums   // of .dat; none for a foreign volume

	datFile, idxFile vfs.File // set by OpenSnapshot only
}

// Snapshot describes what is committed now, without opening the files.
func (v *Volume) Snapshot() *Snapshot {
	v.idxMu.Lock()
	defer v.idxMu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	s := &Snapshot{
		Spec: v.Spec(), Version: v.super.version, Revision: v.super.revision, Modified: v.modified, Files: v.counts.files,
		Dat: v.committed, Wide: v.alien.wide, ReadOnly: v.alien.marked, v: v,
	}
	if v.published > 0 {
		s.Modified = time.Unix(0, int64(v.published)) // what is pending came later
	}
	if v.Foreign() {
		s.Idx = v.alien.rows * s.rowSize()
		return s
	}
	s.rows = v.rows[:len(v.rows):len(v.rows)]
	s.Idx = v.idxSize + int64(len(s.rows))
	s.sums = v.sumsAtLocked(v.committed, v.shown)
	return s
}

// OpenSnapshot is Snapshot with open files. They stay as they are until Close, whatever
// becomes of the volume; if it is compacted or removed they take space until then. Only
// bytes in shards are lost when the copy is removed. For a volume in shards of SeaweedFS
// the error is volume.ErrNoVolume.
func (v *Volume) OpenSnapshot() (*Snapshot, error) {
	if v.Coded() {
		return nil, fmt.Errorf("%w: volume %d is erasure-coded", volume.ErrNoVolume, v.id)
	}
	v.noteMu.Lock() // so no Switch is under way
	defer v.noteMu.Unlock()
	s := v.Snapshot()
	err := s.open()
	if err == nil && v.closed.Load() { // the names may be those of other files by now
		err = volume.ErrClosed
	}
	if err != nil {
		return nil, fmt.Errorf("open files of volume %d: %w", v.id, errors.Join(typed(err), s.Close()))
	}
	return s, nil
}

func (s *Snapshot) open() (err error) {
	fs := s.v.opts.FS
	s.datFile, err = fs.OpenFile(s.v.base+extDat, os.O_RDONLY)
	if d, ok := s.v.dat().(*data); ok {
		if errors.Is(err, os.ErrNotExist) {
			s.datFile, err = fs.OpenFile(s.v.base+extLog, os.O_RDONLY)
		}
		if err == nil {
			s.datFile = d.again(s.datFile)
		}
	}
	if err != nil {
		return err
	}
	if !s.v.Foreign() || !s.v.alien.lacking && s.Idx > 0 {
		s.idxFile, err = fs.OpenFile(s.v.base+extIdx, os.O_RDONLY)
	}
	return err
}

// Close closes the files.
func (s *Snapshot) Close() error {
	var errs []error
	for _, f := range []vfs.File{s.datFile, s.idxFile} {
		if f != nil {
			errs = append(errs, f.Close())
		}
	}
	s.datFile, s.idxFile = nil, nil
	return errors.Join(errs...)
}

// Grow extends s by what was committed since. It returns false if the volume has other
// files by now: then s has everything that was ever committed in its own files, and a
// new snapshot of the volume has what came later.
func (s *Snapshot) Grow() (bool, error) {
	now := s.v.Snapshot()
	if now.Revision == s.Revision {
		now.datFile, now.idxFile = s.datFile, s.idxFile
		*s = *now
		return !s.v.closed.Load(), nil
	}
	size, err := s.datFile.Size() // nothing is pending when files are replaced
	s.Dat, s.sums = max(size, s.Dat), sums{}
	return false, err
}

// ReadDat calls do with the bytes of .dat from an offset on, in pieces of a MiB at most,
// which are valid until do returns. In a copy of ours they are checked against what was
// appended; if they differ the error is a *volume.CorruptError.
func (s *Snapshot) ReadDat(from int64, do func(p []byte) error) error {
	if from >= s.Dat {
		return nil
	}
	n, buf := needle.Get(sumBlock)
	defer n.Release()
	for at := from - from%sumBlock; at < s.Dat; at += sumBlock {
		p := buf[:min(sumBlock, s.Dat-at)]
		if _, err := s.datFile.ReadAt(p, at); err != nil {
			return fmt.Errorf("read volume %d at %d: %w", s.v.id, at, err)
		}
		if !s.fits(at, p) {
			if d, ok := s.datFile.(*data); ok && d.inShards(at) { // a shard may be bad
				if _, err := d.ReadChecked(p, at); err != nil {
					return fmt.Errorf("read volume %d at %d: %w", s.v.id, at, err)
				}
			}
		}
		if !s.fits(at, p) {
			return &volume.CorruptError{Volume: s.v.id, Offset: at, Reason: "the MiB that starts there differs from what was written"}
		}
		if err := do(p[max(from-at, 0):]); err != nil {
			return err
		}
	}
	return nil
}

// fits compares the MiB at an offset with its sum, if there is one.
func (s *Snapshot) fits(at int64, p []byte) bool { return s.sums.end == 0 || s.sums.fits(p, at) }

// ReadIdx calls do with the bytes of .idx, as ReadDat does.
func (s *Snapshot) ReadIdx(do func(p []byte) error) error {
	if s.idxFile == nil {
		return s.v.makeRows(do)
	}
	if err := readPieces(s.idxFile, s.Idx-int64(len(s.rows)), do); err != nil {
		return fmt.Errorf("read index of volume %d: %w", s.v.id, err)
	}
	if len(s.rows) > 0 {
		return do(s.rows)
	}
	return nil
}

// readPieces calls do with the first size bytes of f, in pieces of whole rows.
func readPieces(f io.ReaderAt, size int64, do func(p []byte) error) error {
	const most = sumBlock / (rowSize * wideRowSize) * (rowSize * wideRowSize) // whole rows of both kinds
	n, buf := needle.Get(most)
	defer n.Release()
	for at := int64(0); at < size; at += most {
		p := buf[:min(most, size-at)]
		if _, err := f.ReadAt(p, at); err != nil {
			return err
		}
		if err := do(p); err != nil {
			return err
		}
	}
	return nil
}

func (s *Snapshot) rowSize() int64 {
	if s.Wide {
		return wideRowSize
	}
	return rowSize
}

// makeRows calls do with rows for a foreign volume whose .idx lacks some: one for each
// key, by what was found in .dat.
func (v *Volume) makeRows(do func(p []byte) error) error {
	var buf []byte
	for page, x := range append([]*index{v.files.Load().index}, v.alien.far...) {
		for key, p := range x.all() {
			r := indexRow{key, p.offset() + int64(page)*farPage, p.size()}
			if !p.live() {
				r.size = -1
			}
			if v.alien.wide {
				buf = r.appendWide(buf)
			} else {
				buf = r.append(buf)
			}
			if len(buf) < walkBuffer {
				continue
			}
			if err := do(buf); err != nil {
				return err
			}
			buf = buf[:0]
		}
	}
	if len(buf) == 0 {
		return nil
	}
	return do(buf)
}

func (r indexRow) appendWide(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(r.key))
	b = binary.BigEndian.AppendUint32(b, uint32(r.offset/rowUnit))
	return binary.BigEndian.AppendUint32(append(b, byte(r.offset/rowUnit>>32)), uint32(r.size))
}

// After returns the offset in .dat of the first record that was appended after a time, in
// ns since 1970; Dat if there is none. In a copy of ours append times rise, so it bisects.
// In a foreign volume SeaweedFS may have ordered the records otherwise, so it looks at one
// after the other.
func (s *Snapshot) After(ctx context.Context, since uint64) (int64, error) {
	if since == 0 {
		return min(SuperBlockSize, s.Dat), nil
	}
	if s.v.Foreign() {
		return s.walkAfter(ctx, since)
	}
	low, high, found := int64(0), s.Idx/rowSize, s.Dat
	for low < high {
		mid := (low + high) / 2
		row, err := s.row(mid)
		if err != nil {
			return 0, err
		}
		at, err := s.appendTime(row.offset, row.size)
		if err != nil {
			return 0, err
		}
		if at <= since {
			low = mid + 1
		} else {
			high, found = mid, row.offset
		}
	}
	return found, nil
}

func (s *Snapshot) row(i int64) (indexRow, error) {
	if at := i*rowSize - (s.Idx - int64(len(s.rows))); at >= 0 {
		return decodeRow(s.rows[at:]), nil
	}
	var b [rowSize]byte
	if _, err := s.idxFile.ReadAt(b[:], i*rowSize); err != nil {
		return indexRow{}, fmt.Errorf("read index of volume %d: %w", s.v.id, err)
	}
	return decodeRow(b[:]), nil
}

// Appended returns when the record at an offset was appended, in ns since 1970.
func (s *Snapshot) Appended(offset int64) (uint64, error) {
	var b [needle.HeaderSize]byte
	if _, err := s.datFile.ReadAt(b[:], offset); err != nil {
		return 0, fmt.Errorf("read volume %d at %d: %w", s.v.id, offset, err)
	}
	return s.appendTime(offset, needle.ParseHeader(b[:]).Size)
}

// appendTime is Appended for a record with a body of size bytes.
func (s *Snapshot) appendTime(offset int64, size int32) (uint64, error) {
	if s.Version != needle.V3 {
		return 0, nil
	}
	at, err := appendedAt(s.datFile, offset, size)
	if err != nil {
		return 0, fmt.Errorf("read volume %d at %d: %w", s.v.id, offset, err)
	}
	return at, nil
}

// appendedAt reads when a record of version 3 was appended.
func appendedAt(f io.ReaderAt, offset int64, size int32) (uint64, error) {
	var b [8]byte
	_, err := f.ReadAt(b[:], offset+needle.HeaderSize+int64(max(size, 0))+4)
	return binary.BigEndian.Uint64(b[:]), err
}

func (s *Snapshot) walkAfter(ctx context.Context, since uint64) (int64, error) {
	for pos := int64(SuperBlockSize); pos < s.Dat; {
		var b [needle.HeaderSize]byte
		if _, err := s.datFile.ReadAt(b[:], pos); err != nil {
			return 0, fmt.Errorf("read volume %d at %d: %w", s.v.id, pos, err)
		}
		size := needle.ParseHeader(b[:]).Size
		if size < 0 || pos+needle.Length(size, s.Version) > s.Dat {
			return pos, nil // what follows is unknown: better to have it twice than not at all
		}
		at, err := s.appendTime(pos, size)
		if err == nil {
			err = ctx.Err()
		}
		if err != nil || at > since {
			return pos, err
		}
		pos += needle.Length(size, s.Version)
	}
	return s.Dat, nil
}

// Needles calls do with the files that are live in s, in the order of .idx. A needle is
// valid until do returns. Expired files are left out. reserve is called before a file is
// read into memory.
func (s *Snapshot) Needles(ctx context.Context, reserve func(size int64) error, do func(n *needle.Needle) error) error {
	live := s.v.files.Load().index
	if !s.v.Foreign() { // the index of the volume goes on changing
		live = newIndex(int(s.Idx / rowSize))
		err := s.eachRow(func(r indexRow) error {
			live.set(r.key, live.get(r.key).replacedBy(r.offset, r.size))
			return ctx.Err()
		})
		if err != nil {
			return err
		}
	}
	return s.eachRow(func(r indexRow) error {
		p, page := live.get(r.key), int64(0)
		if s.v.alien.far != nil {
			p, page = s.v.findForeign(live, r.key)
		}
		if !p.live() || p.offset()+page*farPage != r.offset || p.size() != r.size {
			return ctx.Err()
		}
		if err := reserve(int64(r.size)); err != nil {
			return err
		}
		n, buf := needle.Get(int(needle.Length(r.size, s.Version)))
		defer n.Release()
		if _, err := s.datFile.ReadAt(buf, r.offset); err != nil {
			return fmt.Errorf("read volume %d at %d: %w", s.v.id, r.offset, err)
		}
		if err := s.v.decodeRecord(n, buf, Row{Size: r.size}); err != nil {
			return s.v.corrupt(r.offset, err.Error())
		}
		if s.v.Expired(n, s.v.opts.Now()) {
			return ctx.Err()
		}
		n.Tombstone = false // the row says that it is a file
		return errors.Join(ctx.Err(), do(n))
	})
}

func (s *Snapshot) eachRow(do func(r indexRow) error) error {
	width, decode := s.rowSize(), decodeRow
	if s.Wide {
		decode = decodeWideRow
	}
	return s.ReadIdx(func(p []byte) error {
		for ; len(p) > 0; p = p[width:] {
			if err := do(decode(p)); err != nil {
				return err
			}
		}
		return nil
	})
}

// RecordAt reads the committed record at an offset, which has a body of size bytes; -1
// stands for a deletion. The error is volume.ErrNotFound if there is no such record, and
// volume.ErrCorrupt if it fails its check.
func (v *Volume) RecordAt(offset int64, size int32) (n *needle.Needle, record []byte, err error) {
	size = max(size, 0)
	length := needle.Length(size, v.super.version)
	none := fmt.Errorf("%w: volume %d has no record of size %d at offset %d", volume.ErrNotFound, v.id, size, offset)
	if offset < SuperBlockSize || offset%rowUnit != 0 || offset > v.Committed()-length {
		return nil, nil, none
	}
	f := v.files.Load()
	header := make([]byte, needle.HeaderSize)
	if err := v.readFull(f, header, offset); err != nil {
		return nil, nil, err
	}
	if needle.ParseHeader(header).Size != size {
		return nil, nil, none
	}
	n, record = new(needle.Needle), make([]byte, length)
	if err = v.readFull(f, record, offset); err == nil {
		if err = n.Decode(record, v.super.version); err != nil {
			err = v.corrupt(offset, err.Error())
		}
	}
	return n, record, err
}

// ReadVif reads the volume info file and returns when it was written. The error
// is os.ErrNotExist if there is none.
func (v *Volume) ReadVif() ([]byte, time.Time, error) {
	info, err := v.opts.FS.Stat(v.base + extVif)
	if err != nil {
		return nil, time.Time{}, err
	}
	b, err := vfs.ReadFile(v.opts.FS, v.base+extVif)
	return b, info.Modified, err
}

// ReadShardIndex calls do with the index of a volume in shards, .ecx, as ReadIdx does. Rows
// of files that were deleted since are marked as deleted, as SeaweedFS marks them sooner or
// later.
func (v *Volume) ReadShardIndex(do func(p []byte) error) (err error) {
	f, err := v.opts.FS.OpenFile(v.base+extErasure, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	width := int((&Snapshot{Wide: v.alien.wide}).rowSize())
	return readPieces(f, size, func(p []byte) error {
		for at := 0; at+width <= len(p); at += width {
			if row, ok := v.Lookup(volume.Key(binary.BigEndian.Uint64(p[at:]))); ok && row.Deleted() {
				binary.BigEndian.PutUint32(p[at+width-4:], math.MaxUint32)
			}
		}
		return do(p)
	})
}
