package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/volumedir"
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
	rows []byte      // the last rows of .idx, which may not be on disk yet
	sums format.Sums // of .dat; none for a foreign volume

	datFile, idxFile vfs.File // set by OpenSnapshot only
}

// Snapshot describes what is committed now, without opening the files.
func (v *Volume) Snapshot() *Snapshot {
	v.idxMu.Lock()
	defer v.idxMu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	s := &Snapshot{
		Spec: v.Spec(), Version: v.super.Version, Revision: v.super.Revision, Modified: v.modified, Files: v.counts.Files,
		Dat: v.committed, Wide: v.alien.wide, ReadOnly: v.alien.marked, v: v,
	}
	if v.published > 0 {
		s.Modified = time.Unix(0, int64(v.published)) // what is pending came later
	}
	if v.Foreign() {
		s.Idx = v.alien.rows * format.RowWidth(s.Wide)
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
	if v.IsErasureCoded() {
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
		return nil, fmt.Errorf("open files of volume %d: %w", v.id, errors.Join(volumedir.Classify(err), s.Close()))
	}
	return s, nil
}

func (s *Snapshot) open() (err error) {
	fs := s.v.opts.FS
	s.datFile, err = fs.OpenFile(s.v.base+format.ExtDat, os.O_RDONLY)
	if d, ok := s.v.dat().(*data); ok {
		if errors.Is(err, os.ErrNotExist) {
			s.datFile, err = fs.OpenFile(s.v.base+format.ExtLog, os.O_RDONLY)
		}
		if err == nil {
			s.datFile = d.Rewrap(s.datFile)
		}
	}
	if err != nil {
		return err
	}
	if !s.v.Foreign() || !s.v.alien.lacking && s.Idx > 0 {
		s.idxFile, err = fs.OpenFile(s.v.base+format.ExtIdx, os.O_RDONLY)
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
	s.Dat, s.sums = max(size, s.Dat), format.Sums{}
	return false, err
}

// ReadDat calls do with the bytes of .dat from an offset on, in pieces of a MiB at most,
// which are valid until do returns. In a copy of ours they are checked against what was
// appended; if they differ the error is a *volume.CorruptError.
func (s *Snapshot) ReadDat(from int64, do func(p []byte) error) error {
	if from >= s.Dat {
		return nil
	}
	n, buf := needle.Get(format.SumBlock)
	defer n.Release()
	for at := from - from%format.SumBlock; at < s.Dat; at += format.SumBlock {
		p := buf[:min(format.SumBlock, s.Dat-at)]
		if _, err := s.datFile.ReadAt(p, at); err != nil {
			return fmt.Errorf("read volume %d at %d: %w", s.v.id, at, err)
		}
		if !s.matchesSum(at, p) {
			if d, ok := s.datFile.(*data); ok && d.InShards(at) { // a shard may be bad
				if _, err := d.ReadChecked(p, at); err != nil {
					return fmt.Errorf("read volume %d at %d: %w", s.v.id, at, err)
				}
			}
		}
		if !s.matchesSum(at, p) {
			return &volume.CorruptError{Volume: s.v.id, Offset: at, Reason: "the MiB that starts there differs from what was written"}
		}
		if err := do(p[max(from-at, 0):]); err != nil {
			return err
		}
	}
	return nil
}

// matchesSum compares the MiB at an offset with its sum, if there is one.
func (s *Snapshot) matchesSum(at int64, p []byte) bool {
	return s.sums.End == 0 || s.sums.Matches(p, at)
}

// ReadIdx calls do with the bytes of .idx, as ReadDat does.
func (s *Snapshot) ReadIdx(do func(p []byte) error) error {
	if s.idxFile == nil {
		return s.v.makeRows(do)
	}
	if err := format.ReadPieces(s.idxFile, s.Idx-int64(len(s.rows)), do); err != nil {
		return fmt.Errorf("read index of volume %d: %w", s.v.id, err)
	}
	if len(s.rows) > 0 {
		return do(s.rows)
	}
	return nil
}

// makeRows calls do with rows for a foreign volume whose .idx lacks some: one for each
// key, by what was found in .dat.
func (v *Volume) makeRows(do func(p []byte) error) error {
	var buf []byte
	for r := range v.files.Load().Index.Rows() {
		if v.alien.wide {
			buf = r.AppendWide(buf)
		} else {
			buf = r.Append(buf)
		}
		if len(buf) < format.WalkBuffer {
			continue
		}
		if err := do(buf); err != nil {
			return err
		}
		buf = buf[:0]
	}
	if len(buf) == 0 {
		return nil
	}
	return do(buf)
}

// After returns the offset in .dat of the first record that was appended after a time, in
// ns since 1970; Dat if there is none. In a copy of ours append times rise, so it bisects.
// In a foreign volume SeaweedFS may have ordered the records otherwise, so it looks at one
// after the other.
func (s *Snapshot) After(ctx context.Context, since uint64) (int64, error) {
	if since == 0 {
		return min(format.SuperBlockSize, s.Dat), nil
	}
	if s.v.Foreign() {
		return s.walkAfter(ctx, since)
	}
	low, high, found := int64(0), s.Idx/format.RowSize, s.Dat
	for low < high {
		mid := (low + high) / 2
		row, err := s.row(mid)
		if err != nil {
			return 0, err
		}
		at, err := s.appendTime(row.Offset, row.Size)
		if err != nil {
			return 0, err
		}
		if at <= since {
			low = mid + 1
		} else {
			high, found = mid, row.Offset
		}
	}
	return found, nil
}

func (s *Snapshot) row(i int64) (format.Row, error) {
	if at := i*format.RowSize - (s.Idx - int64(len(s.rows))); at >= 0 {
		return format.DecodeRow(s.rows[at:]), nil
	}
	var b [format.RowSize]byte
	if _, err := s.idxFile.ReadAt(b[:], i*format.RowSize); err != nil {
		return format.Row{}, fmt.Errorf("read index of volume %d: %w", s.v.id, err)
	}
	return format.DecodeRow(b[:]), nil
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
	at, err := format.AppendedAt(s.datFile, offset, size)
	if err != nil {
		return 0, fmt.Errorf("read volume %d at %d: %w", s.v.id, offset, err)
	}
	return at, nil
}

func (s *Snapshot) walkAfter(ctx context.Context, since uint64) (int64, error) {
	for pos := int64(format.SuperBlockSize); pos < s.Dat; {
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
	live := s.v.files.Load().Index
	if !s.v.Foreign() { // the index of the volume goes on changing
		live = index.New(int(s.Idx / format.RowSize))
		err := s.eachRow(func(r format.Row) error {
			live.Apply(r)
			return ctx.Err()
		})
		if err != nil {
			return err
		}
	}
	return s.eachRow(func(r format.Row) error {
		p, base := live.Locate(r.Key)
		if !p.Live() || p.Offset()+base != r.Offset || p.Size() != r.Size {
			return ctx.Err()
		}
		if err := reserve(int64(r.Size)); err != nil {
			return err
		}
		n, buf := needle.Get(int(needle.Length(r.Size, s.Version)))
		defer n.Release()
		if _, err := s.datFile.ReadAt(buf, r.Offset); err != nil {
			return fmt.Errorf("read volume %d at %d: %w", s.v.id, r.Offset, err)
		}
		if err := s.v.decodeRecord(n, buf, Row{Size: r.Size}); err != nil {
			return s.v.corrupt(r.Offset, err.Error())
		}
		if s.v.Expired(n, s.v.opts.Now()) {
			return ctx.Err()
		}
		n.Tombstone = false // the row says that it is a file
		return errors.Join(ctx.Err(), do(n))
	})
}

func (s *Snapshot) eachRow(do func(r format.Row) error) error {
	width, decode := format.RowWidth(s.Wide), format.DecodeRow
	if s.Wide {
		decode = format.DecodeWideRow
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
	length := needle.Length(size, v.super.Version)
	none := fmt.Errorf("%w: volume %d has no record of size %d at offset %d", volume.ErrNotFound, v.id, size, offset)
	if offset < format.SuperBlockSize || offset%format.RowUnit != 0 || offset > v.Committed()-length {
		return nil, nil, none
	}
	f := v.files.Load()
	header := make([]byte, needle.HeaderSize)
	if err := v.ReadFull(f, header, offset); err != nil {
		return nil, nil, err
	}
	if needle.ParseHeader(header).Size != size {
		return nil, nil, none
	}
	n, record = new(needle.Needle), make([]byte, length)
	if err = v.ReadFull(f, record, offset); err == nil {
		if err = n.Decode(record, v.super.Version); err != nil {
			err = v.corrupt(offset, err.Error())
		}
	}
	return n, record, err
}

// ReadVif reads the volume info file and returns when it was written. The error
// is os.ErrNotExist if there is none.
func (v *Volume) ReadVif() ([]byte, time.Time, error) {
	info, err := v.opts.FS.Stat(v.base + format.ExtVif)
	if err != nil {
		return nil, time.Time{}, err
	}
	b, err := vfs.ReadFile(v.opts.FS, v.base+format.ExtVif)
	return b, info.Modified, err
}

// ReadShardIndex calls do with the index of a volume in shards, .ecx, as ReadIdx does. Rows
// of files that were deleted since are marked as deleted, as SeaweedFS marks them sooner or
// later.
func (v *Volume) ReadShardIndex(do func(p []byte) error) (err error) {
	f, err := v.opts.FS.OpenFile(v.base+format.ExtShardIndex, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	width := int(format.RowWidth(v.alien.wide))
	return format.ReadPieces(f, size, func(p []byte) error {
		for at := 0; at+width <= len(p); at += width {
			if row, ok := v.Lookup(volume.Key(binary.BigEndian.Uint64(p[at:]))); ok && row.Deleted() {
				binary.BigEndian.PutUint32(p[at+width-4:], math.MaxUint32)
			}
		}
		return do(p)
	})
}
