package foreign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/reader"
)

// vacuumCookie is the cookie that SeaweedFS gives to records that it replays at
// the end of a compaction.
const vacuumCookie volume.Cookie = 0x12345678

// loadIndex builds the index in memory from .idx, and from the records of .dat that have no row there.
// It changes no file: a torn last record is just left out.
func (v *Volume) loadIndex() error {
	size, err := v.dat().Size()
	if err != nil {
		return err
	}
	rows, err := v.readIndexRows(size)
	if err != nil {
		return err
	}
	if v.header.Super.Version, err = v.findVersion(rows, size); err != nil {
		return err
	}
	x := index.New(len(rows))
	w := v.walker(v.Version(), size)
	pos, err := v.enterRows(x, rows, w)
	if err != nil {
		return err
	}
	if pos, err = v.enterUnindexed(x, w, pos, size); err != nil {
		return err
	}
	if pos < size {
		v.opts.Log.Warn("volume ends with bytes that are not a record", "volume", v.opts.ID, "offset", pos, "bytes", size-pos)
	}
	v.files.Store(reader.NewFiles(v.dat(), x))
	v.end = pos
	v.rows = int64(len(rows))
	if v.idxIncomplete { // a backup then gets the rows of the index in memory, so count those
		v.rows = 0
		for range x.Rows() {
			v.rows++
		}
	}
	return nil
}

// readIndexRows returns the rows that best describe .dat, which has size bytes. They usually come from
// .idx, but may come from the new index of an interrupted compaction. Rows that point past the end are
// left out.
func (v *Volume) readIndexRows(size int64) ([]format.Row, error) {
	rows, err := v.readRowsOfEitherWidth(size)
	if err != nil {
		return nil, err
	}
	if !format.RowsMatch(v.dat(), rows, size) {
		// An old SeaweedFS that stopped within the commit of a compaction left
		// a new .dat with an old .idx, and the new one beside it.
		fresh, err := v.readRows(format.ExtNewIdx)
		if err != nil {
			return nil, err
		}
		if len(fresh) > 0 && format.RowsMatch(v.dat(), fresh, size) {
			rows, v.idxIncomplete = fresh, true
		}
	}
	if !v.header.Info.Wide && size > format.MaxOffset { // 4-byte offsets have wrapped around at 32 GiB
		v.unwrapOffsets(rows)
	}
	inside := slices.DeleteFunc(rows, func(r format.Row) bool { return r.End(v.header.Super.Version) > size })
	if lost := len(rows) - len(inside); lost > 0 {
		v.idxIncomplete = true
		v.opts.Log.Warn("index rows point past the end of the volume", "volume", v.opts.ID, "rows", lost)
	}
	return inside, nil
}

// readRowsOfEitherWidth reads .idx with the width of offsets that the volume info gives. That may
// be gone, or be from another build of SeaweedFS. So if the rows do not match .dat, of size bytes,
// and those of the other width do, it takes these and corrects the header.
func (v *Volume) readRowsOfEitherWidth(size int64) ([]format.Row, error) {
	rows, err := v.readRows(format.ExtIdx)
	if err != nil || format.RowsMatch(v.dat(), rows, size) {
		return rows, err
	}
	other, err := format.ReadRows(v.opts.FS, v.opts.Base+format.ExtIdx, !v.header.Info.Wide)
	if err != nil {
		return nil, err
	}
	if len(other) == 0 || !format.RowsMatch(v.dat(), other, size) {
		return rows, nil
	}
	v.header.Info.Wide = !v.header.Info.Wide
	return other, nil
}

// unwrapOffsets corrects the rows of records past 32 GiB. SeaweedFS goes on appending tombstones and
// empty files to a full volume, and their offsets wrap around. Such a row lies a multiple of 32 GiB
// before the end of the previous record.
func (v *Volume) unwrapOffsets(rows []format.Row) {
	pos := int64(format.SuperBlockSize)
	for i := range rows {
		if d := pos - rows[i].Offset; d > 0 && d%(format.MaxOffset+1) == 0 {
			rows[i].Offset = pos
		}
		pos = rows[i].End(v.header.Super.Version)
	}
}

// enterRows enters rows into the index x in the order of their offsets, and returns where the last record ends. An .idx
// may have lost rows anywhere, so it also enters the records that w finds in the gaps between them. The exception is an
// .idx with deletions that have no record: its rows are entered in their own order, and no gap is searched.
func (v *Volume) enterRows(x *index.Index, rows []format.Row, w *format.Walker) (int64, error) {
	pos := int64(format.SuperBlockSize)
	byOffset := func(a, b format.Row) int { return cmp.Compare(a.Offset, b.Offset) }
	if slices.ContainsFunc(rows, func(r format.Row) bool { return r.Offset == 0 }) { // offset 0: the row has no record
		// Only the order of the rows tells when such a deletion happened.
		for _, r := range rows {
			v.counts.EnterPaged(x, r)
			pos = max(pos, r.End(v.header.Super.Version))
		}
		return pos, nil
	}
	if !slices.IsSortedFunc(rows, byOffset) {
		slices.SortStableFunc(rows, byOffset)
	}
	var last format.Row
	for _, r := range rows {
		if r.Offset > pos {
			if err := v.enterBetween(x, w, last, r.Offset); err != nil {
				return 0, err
			}
		}
		v.counts.EnterPaged(x, r)
		pos, last = max(pos, r.End(v.header.Super.Version)), r
	}
	return pos, nil
}

// enterBetween enters the records that lie after the record of the row last, if any, and
// before offset to. If a row does not match its record, the start of the next record is
// unknown. It is not searched for, because a client's file may contain bytes that look
// like a record.
func (v *Volume) enterBetween(x *index.Index, w *format.Walker, last format.Row, to int64) error {
	from := int64(format.SuperBlockSize)
	if last.Offset > 0 {
		var b [needle.HeaderSize]byte
		if _, err := v.dat().ReadAt(b[:], last.Offset); err != nil {
			return fmt.Errorf("read .dat: %w", err)
		}
		h := needle.ParseHeader(b[:])
		if h.Key != last.Key || h.Size < 0 {
			return nil
		}
		from = last.Offset + needle.Length(h.Size, v.header.Super.Version)
	}
	pos, err := v.enterUnindexed(x, w, from, to)
	if err == nil && pos < to {
		v.opts.Log.Warn("volume has bytes that are not a record", "volume", v.opts.ID, "offset", pos, "bytes", to-pos)
	}
	return err
}

func (v *Volume) readRows(ext string) ([]format.Row, error) {
	return format.ReadRows(v.opts.FS, v.opts.Base+ext, v.header.Info.Wide)
}

// findVersion returns the version in which the records were written, which may differ from what the
// super block says; see format.ActualVersion. Without rows, it takes version 3 if more of .dat can be
// decoded with that.
func (v *Volume) findVersion(rows []format.Row, size int64) (needle.Version, error) {
	says := v.header.Super.Version
	if says == needle.V3 || len(rows) > 0 {
		return format.ActualVersion(says, rows, size), nil
	}
	older, err := v.endOfRecords(says, size)
	if err != nil {
		return 0, err
	}
	newer, err := v.endOfRecords(needle.V3, size)
	if newer > older {
		says = needle.V3
	}
	return says, err
}

// endOfRecords returns how far whole records of a version go from the start of .dat, which has size bytes.
func (v *Volume) endOfRecords(version needle.Version, size int64) (int64, error) {
	w := v.walker(version, size)
	err := w.Each(context.Background(), func(_ int64, rec []byte) error { return w.Needle.Decode(rec, version) })
	if format.IsReadError(err) {
		return 0, fmt.Errorf("read .dat: %w", err)
	}
	return w.Pos, nil
}

// walker returns a walker over the records in the first size bytes of .dat.
func (v *Volume) walker(version needle.Version, size int64) *format.Walker {
	return &format.Walker{F: v.dat(), Version: version, Size: size, Pos: format.SuperBlockSize}
}

// enterUnindexed enters into x the records between the offsets from and to, which have no rows in .idx, and returns
// where the last of them ends. It stops without an error at bytes that are not a record. A damaged record is entered
// only if a good or an indexed record follows, which shows that its length is right: the file then exists, and reading
// it fails.
func (v *Volume) enterUnindexed(x *index.Index, w *format.Walker, from, to int64) (int64, error) {
	fileSize := w.Size // the walker is limited to the gap for this call only
	defer func() { w.Size = fileSize }()
	w.Pos, w.Size = from, to
	for {
		pos := w.Pos
		rec, err := w.Next()
		if format.IsReadError(err) {
			return 0, fmt.Errorf("read .dat: %w", err)
		}
		if err != nil {
			return pos, nil
		}
		h := needle.ParseHeader(rec)
		row := format.Row{Key: h.Key, Offset: pos, Size: h.Size}
		switch err := decodeWritten(&w.Needle, rec, v.header.Super.Version); {
		case err == nil:
			// A record without a body is an empty file or a tombstone. Without its row that is a guess.
			if before, _ := x.Locate(row.Key); row.Size == 0 && IsDeletion(&w.Needle, before) {
				row.Size = format.DeletionSize
			}
		case err == errZeros: // a run of zeros, not a record
			return pos, nil
		default: // damaged
			endsAtIndexedRecord := w.Pos == to && to < fileSize
			if !endsAtIndexedRecord && !hasRecordAt(w) {
				return pos, nil
			}
		}
		v.counts.EnterPaged(x, row)
		v.idxIncomplete = true
	}
}

// hasRecordAt reports whether a good record begins at the position of w. It does not move w.
func hasRecordAt(w *format.Walker) bool {
	pos := w.Pos
	defer func() { w.Pos = pos }()
	rec, err := w.Next()
	return err == nil && decodeWritten(&w.Needle, rec, w.Version) == nil
}

var errZeros = errors.New("zeros") // never written: a file that grew without its data

// decodeWritten decodes a record like n.Decode, but returns errZeros for one of version 3 without an
// append time. A run of zeros would otherwise pass for an empty file.
func decodeWritten(n *needle.Needle, rec []byte, v needle.Version) error {
	err := n.Decode(rec, v)
	if err == nil && v == needle.V3 && n.AppendedAt == 0 {
		err = errZeros
	}
	return err
}

// IsDeletion guesses whether n, a record without data whose row is lost, is a tombstone or an empty
// file. The format does not say. It takes n for a tombstone if it has the marks of one, or if its key
// had data at the place before.
func IsDeletion(n *needle.Needle, before index.Place) bool {
	return n.Tombstone || n.Cookie == 0 || n.Cookie == vacuumCookie || before.Live() && before.Size() > 0
}
