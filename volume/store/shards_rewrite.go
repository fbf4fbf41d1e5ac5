package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/reader"
)

// A compaction of a copy in shards is a rewrite (rule R23). It reads the live records from
// the shards, wherever these are, and its new files are those of an ordinary copy.

// rewriter reads the records of a rewrite that are only in shards.
type rewriter struct {
	v      *Volume
	prefix *reader.Shards
	shards erasure.Salvage
	walker format.Walker
}

// newRewriter returns a reader of the records that v has only in shards, or nil if v has all of .dat.
// skip is the mask of the shards that are given up, and so are not waited for.
func newRewriter(v *Volume, skip uint32) (*rewriter, error) {
	set := v.dat().Prefix()
	if set == nil {
		return nil, nil
	}
	// A record that differs from its row counts as damaged, so the rows must be right.
	switch sum, err := v.idx.sumRows(set.Checkpoint.Rows); {
	case err != nil:
		return nil, err
	case sum != set.RowsSum:
		return nil, fmt.Errorf("%w: the index of what is in shards differs from what was written; the next scrub repairs it", volume.ErrCorrupt)
	}
	r := &rewriter{v: v, prefix: set, shards: erasure.Salvage{File: set.WithRemote(context.Background()), Skip: skip}}
	if v.opts.AllShards != nil {
		r.shards.LeftOver = v.opts.AllShards(v.id)
	}
	r.walker = format.Walker{F: r, Version: needle.V3, Size: set.End()}
	return r, nil
}

// has reports whether the record of row is to be read by r, which may be nil.
func (r *rewriter) has(row format.Row) bool { return r != nil && row.Offset < r.prefix.End() }

// ReadAt implements io.ReaderAt. It tries a read of checked blocks first, which is faster than a
// salvage.
func (r *rewriter) ReadAt(p []byte, off int64) (int, error) {
	if n, err := r.shards.File.Checked().ReadAt(p, off); err == nil {
		return n, nil
	}
	return r.shards.ReadAt(p, off)
}

// readRecord returns the record that the new files get for row, and decodes it into n. That is the
// original record if it can be read in any way, and otherwise a mark that the file is lost. last is
// the append time of the previous record in the new files.
func (r *rewriter) readRecord(ctx context.Context, n *needle.Needle, row format.Row, last uint64, repair repairer) ([]byte, error) {
	r.walker.Pos = row.Offset
	rec, err := r.walker.Peek(row.End(needle.V3) - row.Offset)
	if err != nil {
		return nil, fmt.Errorf("record at %d: %w", row.Offset, err)
	}
	unchanged := format.DecodeMatching(n, row, rec) == nil
	if !unchanged {
		if err := r.salvageRecord(ctx, n, row, rec, repair); err != nil {
			return nil, fmt.Errorf("record at %d: %w", row.Offset, err)
		}
	}
	// No checksum of the record covers its time, and other copies accept only rising ones.
	if n.AppendedAt <= last || n.AppendedAt > r.prefix.Checkpoint.Appended { // the checkpoint has the time of the last record in shards
		n.AppendedAt = last + 1
		unchanged = false
	}
	if unchanged {
		return rec, nil
	}
	return needle.Append(nil, n)
}

// salvageRecord tries harder to read the record of row, whose bytes in bad have failed their check. It
// tries each combination of shards that readers offers, and then another copy. It sets n to the file
// or, if nothing helps, to the mark that the file is lost.
func (r *rewriter) salvageRecord(ctx context.Context, n *needle.Needle, row format.Row, bad []byte, repair repairer) error {
	rec := make([]byte, len(bad))
	for _, from := range r.readers() {
		if err := ctx.Err(); err != nil {
			return err
		}
		if _, err := from.ReadAt(rec, row.Offset); err != nil {
			return err
		}
		if decodeProven(n, row, rec) {
			return nil
		}
	}
	if repair != nil { // a copy may still have all of .dat
		rec, err := repair(row.Offset, int64(len(bad)))
		if err == nil && format.DecodeMatching(n, row, rec) == nil {
			return nil
		}
		if err != nil && !errors.Is(err, volume.ErrCorrupt) {
			return fmt.Errorf("fetch it from another copy: %w", err)
		}
	}
	cookie := needle.ParseHeader(bad).Cookie
	if cookie == 0 && r.prefix.HasCookie(row.Offset) {
		cookie = 1 // the real one is unreadable, and the mark must not look like a record without one
	}
	r.v.log.Error("a file cannot be read from the damaged shards; the rewrite marks it as lost", "volume", r.v.id, "key", row.Key, "offset", row.Offset)
	n.Reset()
	n.MarkLost(row.Key, cookie)
	return nil
}

// readers lists the ways to read a record: from all shards, then without each in turn if one
// can be spared.
func (r *rewriter) readers() []io.ReaderAt {
	ways := []io.ReaderAt{r.shards}
	left := format.ShardList(r.prefix.All() &^ r.shards.Skip)
	if len(left) <= r.prefix.Data {
		return ways
	}
	for _, shard := range left {
		ways = append(ways, erasure.Salvage{File: r.shards.File, Skip: r.shards.Skip | 1<<shard})
	}
	return ways
}

// decodeProven decodes rec into n, and reports whether its checksum proves that the data is that of
// the file of row. The header may be damaged although the data is good, so it first overwrites the key
// and the size in rec with those of row.
func decodeProven(n *needle.Needle, row format.Row, rec []byte) bool {
	binary.BigEndian.PutUint64(rec[4:], uint64(row.Key))
	binary.BigEndian.PutUint32(rec[12:], uint32(row.Size))
	err := n.Decode(rec, needle.V3)
	n.Tombstone = false // an empty file with a damaged checksum looks like one
	return err == nil && (row.Size == 0 || len(n.Data) > 0)
}

// removeOldShards removes the shards of the generation before, and the log that followed them,
// once the files of a rewrite are in place. The mark is removed last.
func (cd *Coder) removeOldShards() error {
	// Without a mark there are no shards. A mark that cannot be read is removed with the rest.
	if m, err := format.ReadShardMark(cd.opts.FS, cd.base, cd.id, cd.copy); m == nil && err == nil {
		return nil
	}
	if err := cd.v.handback.removeFiles(); err != nil { // those that let SeaweedFS read the shards
		return err
	}
	if err := errors.Join(cd.Location().Remove(format.ExtLog), cd.Location().RemoveShards(format.AllShards)); err != nil {
		return err
	}
	return cd.Location().Remove(format.ExtOtherDeleted, format.ExtShardMark)
}

// finishRewrite forgets the shards of the old files after a Switch, if there were any. It looks
// for lost files at once, so that no report of the new files lacks them. The caller holds mu.
func (cd *Coder) finishRewrite() {
	set := cd.shards.Swap(nil)
	if set == nil {
		return
	}
	set.Discard()
	if err := cd.FindLostFiles(); err != nil {
		cd.log.Warn("could not check the new files for lost ones", "volume", cd.id, "err", err)
	}
}
