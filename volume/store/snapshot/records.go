package snapshot

import (
	"context"
	"errors"
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/reader"
)

// After returns the offset in .dat of the first record that was appended after a time, in
// ns since 1970; Dat if there is none. In a copy of ours append times rise, so it bisects.
// In a foreign volume SeaweedFS may have ordered the records otherwise, so it reads one
// after the other.
func (s *Snapshot) After(ctx context.Context, since uint64) (int64, error) {
	if since == 0 {
		return min(format.SuperBlockSize, s.Dat), nil
	}
	if s.foreign {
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

// row returns row i of the index, from memory if it is one of the last ones, and otherwise from .idx.
func (s *Snapshot) row(i int64) (format.Row, error) {
	if at := i*format.RowSize - (s.Idx - int64(len(s.rows))); at >= 0 {
		return format.DecodeRow(s.rows[at:]), nil
	}
	var b [format.RowSize]byte
	if _, err := s.idxFile.ReadAt(b[:], i*format.RowSize); err != nil {
		return format.Row{}, fmt.Errorf("read index of volume %d: %w", s.src.ID, err)
	}
	return format.DecodeRow(b[:]), nil
}

// Appended returns when the record at an offset was appended, in ns since 1970.
func (s *Snapshot) Appended(offset int64) (uint64, error) {
	var b [needle.HeaderSize]byte
	if _, err := s.datFile.ReadAt(b[:], offset); err != nil {
		return 0, fmt.Errorf("read volume %d at %d: %w", s.src.ID, offset, err)
	}
	return s.appendTime(offset, needle.ParseHeader(b[:]).Size)
}

// appendTime is Appended for a record with a body of size bytes. Records before version 3 have no
// time, and get 0.
func (s *Snapshot) appendTime(offset int64, size int32) (uint64, error) {
	if s.Version != needle.V3 {
		return 0, nil
	}
	at, err := format.AppendedAt(s.datFile, offset, size)
	if err != nil {
		return 0, fmt.Errorf("read volume %d at %d: %w", s.src.ID, offset, err)
	}
	return at, nil
}

// walkAfter is After for a foreign volume. It reads the header and the append time of one record after
// the other.
func (s *Snapshot) walkAfter(ctx context.Context, since uint64) (int64, error) {
	for pos := int64(format.SuperBlockSize); pos < s.Dat; {
		var b [needle.HeaderSize]byte
		if _, err := s.datFile.ReadAt(b[:], pos); err != nil {
			return 0, fmt.Errorf("read volume %d at %d: %w", s.src.ID, pos, err)
		}
		size := needle.ParseHeader(b[:]).Size
		if size < 0 || pos+needle.Length(size, s.Version) > s.Dat {
			return pos, nil // the walk cannot go on, and a backup had better repeat the rest than miss it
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
	return s.LiveRows(ctx, func(r format.Row) error {
		if err := reserve(int64(r.Size)); err != nil {
			return err
		}
		n, buf := needle.Get(int(needle.Length(r.Size, s.Version)))
		defer n.Release()
		if _, err := s.datFile.ReadAt(buf, r.Offset); err != nil {
			return fmt.Errorf("read volume %d at %d: %w", s.src.ID, r.Offset, err)
		}
		if err := reader.Decode(n, buf, r.Size, s.Version); err != nil {
			return &volume.CorruptError{Volume: s.src.ID, Offset: r.Offset, Reason: err.Error()}
		}
		if s.src.Reader.Expired(n, s.src.Now()) {
			return ctx.Err() // skips the file, and goes on unless ctx has ended
		}
		n.Tombstone = false // the row says that it is a file
		return errors.Join(ctx.Err(), do(n))
	})
}

// LiveRows calls do with the rows of the files that are live in s, in the order of .idx. A row is live
// if an index of the whole snapshot points at it. For a copy of ours, whose own index goes on
// changing, a first pass builds that index.
func (s *Snapshot) LiveRows(ctx context.Context, do func(r format.Row) error) error {
	live := s.src.Files.Index
	if !s.foreign {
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
		if !p.Live() || p.Offset()+base != r.Offset || p.Size() != r.Size { // skip the row, and go on unless ctx has ended
			return ctx.Err()
		}
		return do(r)
	})
}

// ExpiresAt returns when a file of s expires; zero for never.
func (s *Snapshot) ExpiresAt(n *needle.Needle) time.Time { return s.src.Reader.ExpiresAt(n) }

// eachRow calls do with every row of the snapshot's index, in file order.
func (s *Snapshot) eachRow(do func(r format.Row) error) error {
	width := format.RowWidth(s.Wide)
	return s.ReadIdx(func(p []byte) error {
		for ; len(p) > 0; p = p[width:] {
			if err := do(format.DecodeRowOf(p, s.Wide)); err != nil {
				return err
			}
		}
		return nil
	})
}
