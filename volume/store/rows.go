package store

import (
	"context"
	"errors"
	"fmt"
	"os"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/reader"
)

// rowReader reads the rows of published records in file order, including those
// that are not in .idx yet. It may be used while more are published.
type rowReader struct {
	v   *Volume
	off int64 // in .idx, of the next row
	buf []byte
}

const rowBuffer = 64 << 10

// next returns the next row, which must be that of the record at pos.
func (r *rowReader) next(pos int64) (format.Row, error) {
	if len(r.buf) == 0 {
		if err := r.fill(); err != nil {
			return format.Row{}, fmt.Errorf("read index: %w", err)
		}
	}
	if len(r.buf) == 0 {
		return format.Row{}, fmt.Errorf("the index has no row for the record at %d", pos)
	}
	row := format.DecodeRow(r.buf)
	if row.Offset != pos {
		return format.Row{}, fmt.Errorf("the index has a row for offset %d, expected %d", row.Offset, pos)
	}
	r.buf, r.off = r.buf[format.RowSize:], r.off+format.RowSize
	return row, nil
}

func (r *rowReader) fill() error {
	v := r.v
	v.idxMu.Lock()
	idx, size := v.idx, v.idxSize
	if r.off >= size {
		v.mu.Lock()
		rest := v.unflushedRows[min(r.off-size, int64(len(v.unflushedRows))):]
		r.buf = append([]byte(nil), rest[:min(len(rest), rowBuffer)]...)
		v.mu.Unlock()
	}
	v.idxMu.Unlock()
	if r.off >= size {
		return nil
	}
	buf := make([]byte, min(rowBuffer, size-r.off))
	if _, err := idx.ReadAt(buf, r.off); err != nil {
		return err
	}
	r.buf = buf
	return nil
}

// rowAt finds the row of the published record at offset in .idx, which is in
// file order. It does not read the record: its header may be what is bad.
func (v *Volume) rowAt(offset int64) (*reader.Files, format.Row, error) {
	v.idxMu.Lock()
	defer v.idxMu.Unlock()
	v.mu.Lock()
	rows, f := v.unflushedRows, v.files.Load() // rows is appended to, or replaced, but not changed
	v.mu.Unlock()
	var b [format.RowSize]byte
	low, high := int64(0), (v.idxSize+int64(len(rows)))/format.RowSize
	for low < high {
		mid := (low + high) / 2
		at := b[:]
		if off := mid * format.RowSize; off >= v.idxSize {
			at = rows[off-v.idxSize:]
		} else if _, err := v.idx.ReadAt(at, off); err != nil {
			return nil, format.Row{}, err
		}
		switch row := format.DecodeRow(at); {
		case row.Offset == offset:
			return f, row, nil
		case row.Offset < offset:
			low = mid + 1
		default:
			high = mid
		}
	}
	return nil, format.Row{}, errors.New("no published record begins there")
}

// rowNumber finds the number of the row of the published record at offset.
func (v *Volume) rowNumber(offset int64) (int64, error) {
	n, last, err := v.rowsBelow(offset + 1)
	if err == nil && (n == 0 || last.Offset != offset) {
		err = os.ErrNotExist
	}
	return n - 1, err
}

// rowsBelow counts the rows in .idx of records that begin below offset, and returns the
// last of them.
func (v *Volume) rowsBelow(offset int64) (n int64, last format.Row, err error) {
	v.idxMu.Lock()
	defer v.idxMu.Unlock()
	var b [format.RowSize]byte
	for high := v.idxSize / format.RowSize; n < high; {
		mid := (n + high) / 2
		if _, err := v.idx.ReadAt(b[:], mid*format.RowSize); err != nil {
			return 0, format.Row{}, err
		}
		if row := format.DecodeRow(b[:]); row.Offset < offset {
			n, last = mid+1, row
		} else {
			high = mid
		}
	}
	return n, last, nil
}

// sumRows returns the CRC-32C of the first n rows of .idx.
func (v *Volume) sumRows(n int64) (sum uint32, err error) {
	v.idxMu.Lock()
	idx := v.idx
	v.idxMu.Unlock()
	err = format.ReadPieces(idx, n*format.RowSize, func(p []byte) error {
		sum = needle.UpdateChecksum(sum, p)
		return nil
	})
	return sum, err
}

// indexAt returns the index as it was when at was the committed length. The
// current index has moved on since, not equally far on every copy. rows must be at the first row.
func indexAt(ctx context.Context, rows rowReader, at int64) (*index.Index, error) {
	x := index.New(0)
	pos := int64(format.SuperBlockSize)
	for n := 0; pos < at; n++ {
		row, err := rows.next(pos)
		if err != nil {
			return nil, err
		}
		if n%4096 == 0 && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		x.Apply(row)
		pos = row.End(needle.V3)
	}
	if pos != at {
		return nil, fmt.Errorf("%w: no record ends at %d", volume.ErrBadRequest, at)
	}
	return x, nil
}
