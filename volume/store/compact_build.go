package store

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
)

// compactionBuild is the new .dat and .idx of a compaction, being written or ready.
type compactionBuild struct {
	Compaction
	*env
	old      *Volume       // the copy that is compacted
	progress *atomic.Int64 // the Compactor's, which follows pos
	size     *buildSize

	dat, idx       vfs.Output
	sums           format.Sums // of dat
	pos            int64       // offset in the old .dat up to which every record was copied or left out
	lastAppendTime uint64      // append time of the last record copied
	rows           rowReader
	walker         format.Walker // over the old .dat
	shards         *rewriter     // reads what is only in shards; nil if nothing is
	damaged        []int64       // offsets in dat of the records that were kept as they are

	// Not set before everything live at At was copied: until then the memory is
	// needed for the index as of At.
	index  *index.Index
	counts index.Counts
}

// copyLive copies the records below b.At that were the newest of their key at that point, except for
// deletions. It yields to clients.
func (b *compactionBuild) copyLive(ctx context.Context, repair repairer) error {
	live, err := indexAt(ctx, b.rows, b.At)
	if err != nil {
		return err
	}
	pace := newBuildPace(b.env)
	for b.pos < b.At {
		if err := pace.yield(ctx, b.pos, &b.dat); err != nil {
			return err
		}
		row, err := b.rows.next(b.pos)
		if err != nil {
			return err
		}
		if !row.Deleted() && live.Get(row.Key) == index.PlaceOf(row.Offset, row.Size) {
			if err := b.copyRecord(ctx, row, b.At, repair); err != nil {
				return err
			}
		}
		b.pos = row.End(needle.V3)
		b.progress.Store(b.pos)
	}
	return nil
}

// copyTail copies the records that were committed after b.At. The writer goes on meanwhile, so it
// works in rounds, until a round has had little to do. Then it syncs the new files and loads their
// index, so that FinishCompaction, during which writes wait, has little left.
func (b *compactionBuild) copyTail(ctx context.Context, repair repairer) error {
	for range tailRounds {
		end := b.old.Committed()
		caughtUp := end-b.pos <= maxTailLeft
		if err := b.copyUpTo(ctx, end, repair); err != nil {
			return err
		}
		if caughtUp {
			break
		}
	}
	if err := errors.Join(b.dat.Sync(), b.idx.Sync()); err != nil {
		return err
	}
	if b.index != nil {
		return nil
	}
	return b.loadIndex()
}

// copyUpTo copies all records up to end.
func (b *compactionBuild) copyUpTo(ctx context.Context, end int64, repair repairer) error {
	for b.pos < end {
		row, err := b.rows.next(b.pos)
		if err != nil {
			return err
		}
		if err := b.copyRecord(ctx, row, end, repair); err != nil {
			return err
		}
		b.pos = row.End(needle.V3)
		b.progress.Store(b.pos)
	}
	return nil
}

// repairer is described at Compact.
type repairer = func(offset, length int64) ([]byte, error)

// copyRecord appends the record of row to the new .dat, and a row with its new offset to the new .idx. It leaves out a
// file from before b.At, the offset at which the compaction began, if that file has long expired. A damaged record is
// fetched through repair; if no copy has a good one, it is copied as it is and noted in b.damaged. The old file no
// longer changes below the offset stable, and may be read ahead up to there.
func (b *compactionBuild) copyRecord(ctx context.Context, row format.Row, stable int64, repair repairer) error {
	w := &b.walker
	rec, good, err := b.readRecord(ctx, row, stable, repair) // decodes a good record into w.Needle
	if err != nil {
		return err
	}
	length := int64(len(rec))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if good && row.Offset < b.At && b.isLongExpired(&w.Needle, b.Clock) {
		return nil
	}
	if good {
		b.lastAppendTime = w.Needle.AppendedAt
	}
	if good && !row.Deleted() { // rec is shorter than row says if it only marks a file that was lost with its shards
		row.Size = needle.ParseHeader(rec).Size
	}
	row.Offset = b.dat.Size
	if !good {
		b.damaged = append(b.damaged, row.Offset)
	}
	b.dir.CountWrite(length + format.RowSize)
	b.size.written.Add(length + format.RowSize)
	if err := b.dat.Append(rec); err != nil {
		return err
	}
	b.sums = b.sums.Extend(rec)
	if err := b.idx.Append(row.Append(nil)); err != nil {
		return err
	}
	if b.index != nil { // the new index is in memory already; otherwise loadIndex reads the row later
		b.counts.Enter(b.index, row)
	}
	return nil
}

// readRecord reads the record of row from the old .dat or from its shards, and has it repaired if it
// is bad. A good record is also decoded into b.walker.Needle. good is false if the damaged bytes are
// returned. Nothing beyond the first stable bytes is read.
func (b *compactionBuild) readRecord(ctx context.Context, row format.Row, stable int64, repair repairer) (rec []byte, good bool, err error) {
	w := &b.walker
	if b.shards.has(row) {
		rec, err = b.shards.readRecord(ctx, &w.Needle, row, b.lastAppendTime, repair)
		return rec, true, err
	}
	w.Pos, w.Size = row.Offset, stable
	rec, err = w.Peek(row.End(needle.V3) - row.Offset)
	if err == nil {
		err = format.DecodeMatching(&w.Needle, row, rec)
	}
	if err == nil {
		return rec, true, nil
	}
	if errors.Is(err, vfs.ErrReopen) { // the file could not be opened, which is no sign of damage
		return nil, false, err
	}
	w.Reset() // it has buffered the bad bytes, which the repair may overwrite
	return b.repairRecord(&w.Needle, row, rec, err, repair)
}

// isLongExpired reports whether n expired so long before clock that no copy still serves
// it, whatever its own clock says. The margin is a tenth of n's time to live, an
// hour at most.
func (b *compactionBuild) isLongExpired(n *needle.Needle, clock time.Time) bool {
	ttl := b.old.TimeToLive(n)
	return ttl > 0 && b.old.Expired(n, clock.Add(-min(ttl/10, maxExpiryGrace)))
}

// repairRecord replaces the damaged record of row. bad are its bytes, or nil if they could not be read, and reason says
// what is wrong. It fetches a good record through repair, decodes it into n, and also writes it into the old file. If
// repair is nil or no copy has a good record, it returns bad with good false, or an error if bad is nil. Any other
// failure of repair is an error.
func (b *compactionBuild) repairRecord(n *needle.Needle, row format.Row, bad []byte, reason error, repair repairer) (rec []byte, good bool, err error) {
	failed := fmt.Errorf("record at %d: %w", row.Offset, reason)
	if repair != nil {
		rec, err = repair(row.Offset, row.End(needle.V3)-row.Offset)
		if err == nil {
			if err := format.DecodeMatching(n, row, rec); err != nil {
				return nil, false, fmt.Errorf("%w; the record from another copy is bad, too: %w", failed, err)
			}
			return rec, true, b.old.scrubber.Repair(row.Offset, rec)
		}
		if !errors.Is(err, volume.ErrCorrupt) { // ErrCorrupt means that no copy has a good one
			return nil, false, fmt.Errorf("%w; fetch it from another copy: %w", failed, err)
		}
	}
	if bad == nil {
		return nil, false, failed
	}
	b.log.Warn("a damaged record is kept as it is", "volume", b.id, "offset", row.Offset, "err", reason)
	return bad, false, nil
}

// loadIndex builds the index of the new files from their .idx, which must be
// flushed.
func (b *compactionBuild) loadIndex() error {
	b.index, b.counts = index.New(int(b.idx.Size/format.RowSize)), index.Counts{}
	return format.EachRow(b.idx.File, 0, func(r format.Row, _ []byte) bool {
		b.counts.Enter(b.index, r)
		return true
	})
}
