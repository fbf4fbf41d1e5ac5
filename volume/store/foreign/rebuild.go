package foreign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// rebuilder writes the files that are to replace those of a foreign volume.
type rebuilder struct {
	v     *Volume
	a     Adoption
	super format.SuperBlock
	base  string // of the new files

	dat    vfs.Output
	record []byte // the one that was added last
	last   uint64 // append time of the last record
	idx    []byte
	sums   format.Sums
}

// build writes all files of the new copy in the staging folder. It writes the picked records in the
// order of their times, syncs them and reads them back, and then writes the small files.
func (b *rebuilder) build(ctx context.Context) (err error) {
	fs := b.v.opts.Dir.FS()
	picks := b.sortedPicks()
	if err := b.checkSpace(picks); err != nil {
		return err
	}
	if err := volumedir.MakeDir(fs, filepath.Dir(b.base)); err != nil {
		return err
	}
	if b.dat.File, err = fs.OpenFile(b.base+format.ExtDat, vfs.Anew); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.dat.Close()) }()
	super := b.super.Encode()
	if err := b.add(super[:]); err != nil {
		return err
	}
	for i, p := range picks {
		if i%64 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		if err := b.addRecord(ctx, p); err != nil {
			return fmt.Errorf("key %x: %w", uint64(p.Key), err)
		}
	}
	if err := b.dat.Sync(); err != nil {
		return err
	}
	if err := b.verify(ctx, format.SuperBlockSize, 0); err != nil { // all records, and all rows
		return fmt.Errorf("read back what was written: %w", err)
	}
	if b.v.IsErasureCoded() { // only such a volume has accepted deletions meanwhile
		if err := b.addLateDeletions(ctx, picks); err != nil {
			return err
		}
	}
	return b.writeSmallFiles()
}

// addLateDeletions stops deletions from the shards on all nodes. It then appends a tombstone for each
// of the picks that was deleted while the new file was being written.
func (b *rebuilder) addLateDeletions(ctx context.Context, picks []Pick) error {
	if err := b.a.StopDeletions(ctx); err != nil {
		return fmt.Errorf("stop deletions from the shards: %w", err)
	}
	if !b.v.DeletionsPaused() {
		return fmt.Errorf("%w: files may still be deleted from its shards", volume.ErrStale)
	}
	from, idxFrom := b.dat.Size, len(b.idx)
	for _, p := range picks {
		if r, _ := b.v.Lookup(p.Key); !r.Deleted() {
			continue
		}
		p.Size, p.Time = format.DeletionSize, uint64(b.v.opts.Now().UnixNano())
		if err := b.addRecord(ctx, p); err != nil {
			return fmt.Errorf("key %x: %w", uint64(p.Key), err)
		}
	}
	if from == b.dat.Size {
		return nil
	}
	if err := b.dat.Sync(); err != nil {
		return err
	}
	return b.verify(ctx, from, idxFrom)
}

// sortedPicks lists the records to write, oldest first.
func (b *rebuilder) sortedPicks() []Pick {
	picks := slices.Clone(b.a.Picks)
	if b.a.Picks == nil {
		for _, r := range b.a.Survey.Rows {
			picks = append(picks, Pick{localSource, r})
		}
	}
	slices.SortFunc(picks, comparePicks)
	return picks
}

func comparePicks(x, y Pick) int {
	return cmp.Or(cmp.Compare(x.Time, y.Time), cmp.Compare(x.Source, y.Source), cmp.Compare(x.Offset, y.Offset), cmp.Compare(x.Key, y.Key))
}

// appendTime returns the append time that a record of v gets in a log of ours. A recorded time is
// kept, unless it lies implausibly far ahead. Records before version 3 have none, and get the time of
// the file, or the present if that is earlier.
func (v *Volume) appendTime(recorded uint64) uint64 {
	if recorded == 0 {
		return uint64(min(v.header.Modified.UnixNano(), v.opts.Now().UnixNano()))
	}
	return min(recorded, v.latestPlausibleTime())
}

// checkSpace returns volume.ErrNoSpace unless MinFree stays free once the picks are written.
func (b *rebuilder) checkSpace(picks []Pick) error {
	need := int64(0)
	for _, p := range picks {
		need += needle.Length(max(p.Size, 0), needle.V3) + 64 // 64 spare bytes, as a record of version 1 grows when it is rewritten
	}
	return b.v.opts.Dir.CheckSpace("the rewritten files next to the old ones", need)
}

// addRecord adds a record of version 3 for p to .dat, with its row: a tombstone if p is a
// deletion, and otherwise the file, read from its source.
func (b *rebuilder) addRecord(ctx context.Context, p Pick) error {
	n := needle.Needle{Key: p.Key, Cookie: p.Cookie, Tombstone: true, Checksum: p.Sum}
	if !p.Deleted() {
		rec, err := b.readRecord(ctx, p)
		if err == nil {
			err = n.Decode(rec, b.v.header.Super.Version)
		}
		if err != nil {
			return err
		}
		n.Tombstone = false // an empty file may look like one
	}
	n.AppendedAt = max(b.v.appendTime(p.Time), b.last+1) // append times must rise
	row := format.Row{Key: p.Key, Offset: b.dat.Size, Size: int32(n.BodySize(needle.V3))}
	if n.Tombstone {
		row.Size = format.DeletionSize
	} else if row.Offset >= format.DataLimit {
		return fmt.Errorf("%w: the volume would be too large in format version 3", volume.ErrNoSpace)
	}
	var err error
	if b.record, err = needle.Append(b.record[:0], &n); err != nil {
		return err
	}
	b.last, b.idx = n.AppendedAt, row.Append(b.idx)
	return b.add(b.record)
}

func (b *rebuilder) readRecord(ctx context.Context, p Pick) ([]byte, error) {
	if p.Source == localSource {
		return b.v.SurveyedRecord(p.SurveyRow)
	}
	return b.a.Fetch(ctx, p)
}

func (b *rebuilder) add(p []byte) error {
	b.v.opts.Dir.CountWrite(int64(len(p)))
	b.sums = b.sums.Extend(p)
	return b.dat.Append(p)
}

// verify reads the new .dat from an offset to its end, by the rules of recovery. Each record must
// match the next row of b.idx, from the byte idxFrom on.
func (b *rebuilder) verify(ctx context.Context, from int64, idxFrom int) error {
	w := &format.Walker{F: b.dat.File, Version: needle.V3, Size: b.dat.Size, Pos: from}
	rows := b.idx[idxFrom:]
	err := w.Each(ctx, func(pos int64, rec []byte) error {
		if len(rows) == 0 || format.DecodeRow(rows).Offset != pos {
			return errors.New("it does not match the index")
		}
		row := format.DecodeRow(rows)
		rows = rows[format.RowSize:]
		return format.DecodeMatching(&w.Needle, row, rec)
	})
	if err != nil {
		return fmt.Errorf("record at %d: %w", w.Pos, err)
	}
	return nil
}

// writeSmallFiles durably writes the index, the volume info, the checkpoint and the copy file of the new
// copy.
func (b *rebuilder) writeSmallFiles() error {
	fs := b.v.opts.Dir.FS()
	super := b.super.Encode()
	c := format.Checkpoint{
		Volume: b.v.opts.ID, Copy: b.a.Copy, Super: super, Durable: b.dat.Size, Committed: b.dat.Size, Rows: int64(len(b.idx) / format.RowSize),
		Appended: b.last, Sums: b.sums,
	}
	for _, f := range []struct {
		ext  string
		data []byte
	}{
		{format.ExtIdx, b.idx}, {format.ExtVif, format.NewVif(b.a.Spec.TTL, b.v.opts.Now())}, {format.ExtCheckpoint, c.Encode()}, {format.ExtCopy, format.EncodeCopyFile(b.v.opts.ID, b.a.Copy, nil)},
	} {
		if err := vfs.Write(fs, b.base+f.ext, f.data); err != nil {
			return err
		}
	}
	return fs.SyncDir(filepath.Dir(b.base))
}
