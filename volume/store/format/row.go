package format

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
)

// Sizes and limits of rows.
const (
	RowSize          = 16                               // of .idx
	RowUnit          = 8                                // offsets in .idx are divided by it
	MaxOffset        = int64(1)<<32*RowUnit - 1         // highest offset of a record: more does not fit a row
	TombstoneReserve = 1 << 20                          // bytes below MaxOffset that are kept for tombstones
	DataLimit        = MaxOffset + 1 - TombstoneReserve // records with data must start below this offset
)

// Row is one row of .idx.
type Row struct {
	Key    volume.Key
	Offset int64 // of the record in .dat
	Size   int32 // of its body; DeletionSize for a tombstone
}

// DeletionSize is the Size of a row that deletes its key.
const DeletionSize = -1

// RowOf returns the row of the record at offset. n is that record, decoded, and size is the size
// of its body.
func RowOf(n *needle.Needle, offset int64, size int32) Row {
	if n.Tombstone {
		size = DeletionSize
	}
	return Row{Key: n.Key, Offset: offset, Size: size}
}

// Deleted reports whether the row deletes its key.
func (r Row) Deleted() bool { return r.Size < 0 }

// BodySize is the size that the header of the record gives. A tombstone has no body.
func (r Row) BodySize() int32 { return max(r.Size, 0) }

// End is the offset just past the record.
func (r Row) End(v needle.Version) int64 { return r.Offset + needle.Length(r.BodySize(), v) }

// Append appends the row as it is in .idx.
func (r Row) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(r.Key))
	b = binary.BigEndian.AppendUint32(b, uint32(r.Offset/RowUnit))
	return binary.BigEndian.AppendUint32(b, uint32(r.Size))
}

// DecodeRow decodes the first row of b.
func DecodeRow(b []byte) Row { return DecodeRowOf(b, false) }

// wideRowSize is the size of a row in .idx as SeaweedFS built for large disks
// writes it: a fifth byte of the offset, the highest, follows the other four.
const wideRowSize = RowSize + 1

// DecodeRowOf is DecodeRow for an index that has 5-byte offsets if wide is set.
func DecodeRowOf(b []byte, wide bool) Row {
	offset, size := int64(binary.BigEndian.Uint32(b[8:])), b[12:]
	if wide {
		offset, size = offset|int64(b[12])<<32, b[13:]
	}
	r := Row{Key: volume.Key(binary.BigEndian.Uint64(b)), Offset: offset * RowUnit, Size: int32(binary.BigEndian.Uint32(size))}
	if r.Offset == 0 || r.Size < 0 { // SeaweedFS marks a deletion in either way
		r.Size = DeletionSize
	}
	return r
}

// AppendWide is Append for an index with 5-byte offsets.
func (r Row) AppendWide(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(r.Key))
	b = binary.BigEndian.AppendUint32(b, uint32(r.Offset/RowUnit))
	return binary.BigEndian.AppendUint32(append(b, byte(r.Offset/RowUnit>>32)), uint32(r.Size))
}

// ReadPieces calls do with the first size bytes of f, in pieces of whole rows.
func ReadPieces(f io.ReaderAt, size int64, do func(p []byte) error) error {
	const most = SumBlock / (RowSize * wideRowSize) * (RowSize * wideRowSize) // whole rows of both kinds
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

// EachRow calls do for the rows of an index file after the first skip ones, in
// file order, with their bytes, until it returns false. An incomplete last row is
// ignored.
func EachRow(f vfs.File, skip int64, do func(row Row, raw []byte) bool) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	size -= size % RowSize
	buf := make([]byte, min(max(size-skip*RowSize, 0), 1<<20))
	for off := skip * RowSize; off < size; off += int64(len(buf)) {
		buf = buf[:min(int64(len(buf)), size-off)]
		if _, err := f.ReadAt(buf, off); err != nil {
			return err
		}
		for b := buf; len(b) > 0; b = b[RowSize:] {
			if !do(DecodeRow(b), b[:RowSize]) {
				return nil
			}
		}
	}
	return nil
}

// ReadSortedRows reads the .ecx at base; see ParseSortedRows.
func ReadSortedRows(fs vfs.FS, base string) (rows []Row, wide bool, err error) {
	b, err := vfs.ReadFile(fs, base+ExtShardIndex)
	if err != nil {
		return nil, false, err
	}
	return ParseSortedRows(b)
}

// ParseSortedRows reads the rows of an .ecx file, which has each key once, in rising order. Nothing
// records whether its offsets have 4 or 5 bytes. So both widths are tried, and the one in which the
// keys rise is taken.
func ParseSortedRows(b []byte) (rows []Row, wide bool, err error) {
	for _, wide := range []bool{false, true} {
		width := int(RowWidth(wide))
		if len(b)%width != 0 {
			continue
		}
		rows := make([]Row, 0, len(b)/width)
		sorted := true
		for rest := b; len(rest) > 0 && sorted; rest = rest[width:] {
			r := DecodeRowOf(rest, wide)
			sorted = len(rows) == 0 || rows[len(rows)-1].Key < r.Key
			rows = append(rows, r)
		}
		if sorted {
			return rows, wide, nil
		}
	}
	return nil, false, fmt.Errorf("shard index: its %d bytes are not rows sorted by key", len(b))
}

// ReadRows reads the index file at path; a missing one has no rows. wide says that it has
// 5-byte offsets.
func ReadRows(fs vfs.FS, path string, wide bool) (rows []Row, err error) {
	f, err := fs.OpenFile(path, os.O_RDONLY)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	width := RowWidth(wide)
	rows = make([]Row, 0, size/width)
	err = ReadPieces(f, size-size%width, func(p []byte) error {
		for ; len(p) > 0; p = p[width:] {
			rows = append(rows, DecodeRowOf(p, wide))
		}
		return nil
	})
	return rows, err
}

// RowWidth returns the size of a row in an index with or without 5-byte offsets.
func RowWidth(wide bool) int64 {
	if wide {
		return wideRowSize
	}
	return RowSize
}

// DeletedKeySize is the size of a key in .ecj.
const DeletedKeySize = 8

// lastRow returns the row with the highest offset; rows must not be empty.
func lastRow(rows []Row) Row {
	return slices.MaxFunc(rows, func(a, b Row) int { return cmp.Compare(a.Offset, b.Offset) })
}

// RowsMatch reports whether rows can be the index of dat, a file of size bytes. It takes one sample:
// the row with the highest offset must point at a header with the same key and size.
func RowsMatch(dat io.ReaderAt, rows []Row, size int64) bool {
	if len(rows) == 0 {
		return size <= SuperBlockSize
	}
	last := lastRow(rows)
	var b [needle.HeaderSize]byte
	if last.Offset+needle.HeaderSize > size {
		return false
	}
	if _, err := dat.ReadAt(b[:], last.Offset); err != nil {
		return false
	}
	h := needle.ParseHeader(b[:])
	return h.Key == last.Key && h.Size == last.BodySize()
}

// ActualVersion returns the version of the records in a .dat of size bytes whose super block says v.
// The two may differ: SeaweedFS, asked for a new volume of version 1 or 2, writes records of version 3
// into it until it is restarted. That is recognised by the last record, which then ends with the file
// only if it is of version 3.
func ActualVersion(v needle.Version, rows []Row, size int64) needle.Version {
	if v == needle.V3 || len(rows) == 0 {
		return v
	}
	last := lastRow(rows)
	if last.End(v) != size && last.End(needle.V3) == size {
		return needle.V3
	}
	return v
}
