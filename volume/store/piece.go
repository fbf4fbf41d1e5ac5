package store

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
)

// A copy derives its rows and checksums from the records that it appends, and so refuses a damaged one. A piece carries
// the rows and checksums that the source noted while the records were intact. So a new copy can take a damaged log, and
// like the source it can later find the damage and repair it in place (rule R32).

// Piece describes the whole records of a log between Start and End, without relying on their bytes.
type Piece struct {
	Start  int64    `json:"start"`
	End    int64    `json:"end"`
	Rows   []byte   `json:"rows"`             // as in .idx
	Blocks []uint32 `json:"blocks,omitempty"` // the sums at each whole MiB after Start, up to End
	Sum    uint32   `json:"sum"`              // at End
	// Exact says that Sum was noted when the last record was appended, at the time Appended. Otherwise it covers
	// the present bytes since the last whole MiB, and the next piece corrects it if they are damaged.
	Exact    bool   `json:"exact,omitempty"`
	Appended uint64 `json:"appended,omitempty"`
}

// Piece describes the records that begin at start: the committed ones up to the next whole MiB, or else one pending
// record. So a piece that ends at or after the committed length is exact. ReadPastErrors reads its bytes.
func (v *Volume) Piece(start int64) (Piece, error) {
	v.mu.Lock()
	sums := v.sums
	p := Piece{Start: start, End: v.committed, Sum: v.committedSum, Exact: true, Appended: v.lastPublishedTime}
	if i, ok := slices.BinarySearchFunc(v.pending, start, func(r pendingRow, at int64) int { return cmp.Compare(r.Offset, at) }); ok {
		r := v.pending[i]
		p.End, p.Rows, p.Sum, p.Appended = r.End(needle.V3), r.Append(nil), r.sum, r.appended
	}
	v.mu.Unlock()
	if isPending := p.Rows != nil; !isPending {
		if err := v.fillCommitted(&p, sums); err != nil {
			return p, fmt.Errorf("describe the records of volume %d from offset %d: %w", v.id, start, err)
		}
	}
	p.Blocks = sums.Blocks[start/format.SumBlock : p.End/format.SumBlock]
	return p, nil
}

// fillCommitted gives its rows to p, which ends at the committed length. It shortens p if a record ends earlier, in
// a later MiB than the one where p starts.
func (v *Volume) fillCommitted(p *Piece, sums format.Sums) error {
	n, before, err := v.idx.rowsBelow(p.Start)
	if err != nil {
		return err
	}
	rows, pos := rowReader{v: v, off: n * format.RowSize}, int64(format.SuperBlockSize)
	if n > 0 {
		pos = before.End(needle.V3)
	}
	for pos < min(p.End, format.BlockStart(p.Start)+format.SumBlock) {
		row, err := rows.next(pos)
		if err != nil {
			return err
		}
		if pos >= p.Start { // rowsBelow has not counted the rows that wait in memory
			p.Rows = row.Append(p.Rows)
		}
		pos = row.End(needle.V3)
	}
	if p.Rows == nil || pos > p.End {
		return fmt.Errorf("%w: the index has no such records", volume.ErrBadRequest)
	}
	if pos < p.End {
		sums, err = sums.UpTo(pastErrors{v}, pos)
		p.End, p.Sum, p.Exact, p.Appended = pos, sums.Last, false, 0
	}
	return err
}

// AppendPiece is Append for the bytes of a piece of another copy, which may be damaged. SettleDamage must
// follow before they count as stored.
func (v *Volume) AppendPiece(p Piece, records []byte) error {
	return v.appendParsed(records, func(records []byte, end int64, last uint64, before format.Sums) ([]pendingRow, format.Sums, error) {
		want := format.Sums{Blocks: slices.Concat(before.Blocks, p.Blocks), Last: p.Sum, End: p.End}
		rows, err := p.pendingRows(last)
		if err != nil || p.Start != end || p.End != end+int64(len(records)) {
			return nil, want, cmp.Or(err, fmt.Errorf("%w: %d bytes at offset %d are not the piece from %d to %d", volume.ErrBadRequest, len(records), end, p.Start, p.End))
		}
		parsed, sums, err := v.parseRecords(records, end, last, before)
		if isIntact := err == nil && sums.Last == want.Last && slices.Equal(sums.Blocks, want.Blocks); isIntact {
			return parsed, sums, nil
		}
		v.log.Warn("damaged records are copied as they are", "volume", v.id, "offset", p.Start, "bytes", len(records))
		v.scrubber.unsettled.Store(p.End)
		v.scrubber.expectDamage()
		return rows, want, nil
	})
}

// pendingRows returns the rows of p, or an error unless they and its sums cover it. All its records are committed
// together, so each gets the sum and the append time of the last. If that time is not known, they get an earlier one.
func (p Piece) pendingRows(earlier uint64) (rows []pendingRow, err error) {
	pos := p.Start
	for b := p.Rows; len(b) >= format.RowSize && format.DecodeRow(b).Offset == pos; b = b[format.RowSize:] {
		row := format.DecodeRow(b)
		rows = append(rows, pendingRow{Row: row, sum: p.Sum, appended: cmp.Or(p.Appended, earlier)})
		pos = row.End(needle.V3)
	}
	if pos != p.End || int64(len(p.Blocks)) != p.End/format.SumBlock-p.Start/format.SumBlock {
		return nil, fmt.Errorf("%w: the rows and sums of the piece at offset %d do not cover it", volume.ErrBadRequest, p.Start)
	}
	return rows, nil
}

// SettleDamage makes a checkpoint while damaged records from AppendPiece lie beyond the committed length of the last one. Recovery
// could take them for a torn tail, and cannot compute their sums (rule R4). Once a checkpoint covers them, it has the copy scrubbed.
func (v *Volume) SettleDamage() error {
	end := v.scrubber.unsettled.Load()
	if end == 0 {
		return nil
	}
	isCommitted := v.Committed() >= min(end, v.End()) // the log may have been truncated
	if err := v.Checkpoint(); err != nil || !isCommitted {
		return err
	}
	v.scrubber.expectDamage() // again, because a scrub reads only what is committed
	v.scrubber.unsettled.CompareAndSwap(end, 0)
	v.opts.reportBad(v.id, Place{})
	return nil
}

// Resembles reports whether sum proves that another copy has the first upto bytes of this log, where damage keeps
// Checksum from telling. That is so if it is the sum of the bytes that are here now, or if the bytes that follow
// here lead from it to the next recorded sum. false proves nothing: there may be damage on both sides of upto.
func (v *Volume) Resembles(upto int64, sum uint32) bool {
	v.mu.Lock()
	recorded := v.sums
	v.mu.Unlock()
	if upto < 0 || upto > recorded.End {
		return false
	}
	if here, err := recorded.UpTo(pastErrors{v}, upto); err == nil && here.Last == sum {
		return true
	}
	next := min(format.BlockStart(upto)+format.SumBlock, recorded.End)
	continued, err := format.Sums{Last: sum, End: upto}.UpTo(pastErrors{v}, next)
	return err == nil && continued.Last == recorded.At(next)
}

// ReadPastErrors is ReadAt with zeros in place of the pages that the disk cannot read. It returns the error if the
// disk has failed, rather than some of its sectors: the super block cannot be read either, or a whole MiB cannot.
func (v *Volume) ReadPastErrors(p []byte, off int64) (int, error) {
	n, readErr := v.ReadAt(p, off)
	if !errors.Is(readErr, syscall.EIO) || v.dat().InShards(off) || v.Health().Unreadable {
		return n, readErr
	}
	if _, err := v.ReadAt(make([]byte, format.SuperBlockSize), 0); err != nil {
		return 0, readErr
	}
	for done, unreadable := 0, 0; done < len(p); {
		at := off + int64(done)
		page := p[done:min(done+pageSize-int(at%pageSize), len(p))]
		if _, err := v.ReadAt(page, at); err != nil {
			unreadable += len(page)
			if !errors.Is(err, syscall.EIO) || unreadable >= format.SumBlock {
				return 0, err
			}
			clear(page)
		}
		done += len(page)
	}
	return len(p), nil
}

// pastErrors is an io.ReaderAt that reads with ReadPastErrors.
type pastErrors struct{ v *Volume }

func (r pastErrors) ReadAt(p []byte, off int64) (int, error) { return r.v.ReadPastErrors(p, off) }
