package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"

	"golang.org/x/sync/errgroup"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/erasure"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// A new copy of a volume whose prefix is in shards starts where the shards end. It
// gets the rest like any joining copy.

// ShardSource is what CreateFromShards reads from other nodes.
type ShardSource interface {
	erasure.Remote
	// Rows is SeedRows of another copy.
	Rows(ctx context.Context, p []byte, at int64) (int, error)
	// Throttle waits until n more bytes of shards may be written, for which so many are fetched. An error ends
	// CreateFromShards.
	Throttle(ctx context.Context, n, fetched int64) error
	// ReplacesCopies reports whether the volume is being put into shards, so that they free room on other disks.
	ReplacesCopies() bool
}

// Seed returns what another node needs, besides shards and index rows, to build a copy from the shards: the mark that
// describes them, and the epochs up to their end.
func (cd *Coder) Seed() (Seed, error) {
	set := cd.shards.Load()
	if !set.Usable() {
		return Seed{}, fmt.Errorf("%w: volume %d has no shards here", volume.ErrUnavailable, cd.id)
	}
	seed := Seed{Mark: set.Encode(), Rows: set.Checkpoint.Rows}
	for _, e := range cd.v.Epochs() {
		if e.Start <= set.End() {
			seed.Epochs = append(seed.Epochs, e)
		}
	}
	return seed, nil
}

// SeedRows reads the rows of .idx that describe what is in shards, from the byte at on. It
// returns up to len(p) bytes, and 0 at the end of these rows.
func (cd *Coder) SeedRows(p []byte, at int64) (int, error) {
	set := cd.shards.Load()
	if !set.Usable() || at < 0 {
		return 0, fmt.Errorf("%w: volume %d has no shards here, or no row at %d", volume.ErrUnavailable, cd.id, at)
	}
	p = p[:max(min(int64(len(p)), set.Checkpoint.Rows*format.RowSize-at), 0)]
	if len(p) == 0 {
		return 0, nil
	}
	cd.v.idx.mu.Lock()
	defer cd.v.idx.mu.Unlock()
	n, err := cd.v.idx.file.ReadAt(p, at)
	if err != nil {
		return 0, fmt.Errorf("read the index of volume %d: %w", cd.id, err)
	}
	return n, nil
}

// CreateFromShards makes a copy that keeps some shards of a volume, from a seed and from what
// other nodes have. The copy exists once all of it is durable; an error leaves nothing. It
// may take until ctx ends, and fails like Create, or with beside like CreateBeside.
func (s *Store) CreateFromShards(ctx context.Context, id volume.ID, spec volume.Spec, copy volume.CopyID, seed Seed, assigned uint32, from ShardSource, beside bool) (*Volume, error) {
	g, err := newSeededCopy(id, copy, seed, assigned)
	if err != nil {
		return nil, fmt.Errorf("create volume %d from shards: %w", id, err)
	}
	o, err := s.beginOperation(id)
	if err != nil {
		return nil, fmt.Errorf("create volume %d from shards: %w", id, err)
	}
	defer s.endOperation(id, o)
	v, err := s.createWith(o, id, spec, copy, beside, func(d *volumedir.Dir, base string) error {
		g.s, g.d, g.base, g.from = s, d, base, from
		return g.write(ctx, spec)
	})
	if err != nil {
		return nil, fmt.Errorf("create volume %d from shards: %w", id, volumedir.Classify(err))
	}
	return v, nil
}

// seededCopy is a copy that is being made from a seed.
type seededCopy struct {
	s      *Store
	d      *volumedir.Dir
	base   string
	from   ShardSource
	mark   format.ShardMark // as it will be
	epochs []volume.EpochStart
}

// newSeededCopy checks that seed belongs to this volume, agrees with itself and has the assigned
// shards. It returns the plan for a copy that stores these shards under its own id.
func newSeededCopy(id volume.ID, copy volume.CopyID, seed Seed, assigned uint32) (*seededCopy, error) {
	m, err := format.DecodeShardMark(seed.Mark)
	if err != nil {
		return nil, err
	}
	super, err := format.DecodeSuperBlock(m.Checkpoint.Super[:])
	n := len(seed.Epochs)
	markFits := m.Sums != nil && m.Checkpoint.Volume == id && m.Checkpoint.Rows == seed.Rows
	shardsExist := assigned != 0 && assigned&^m.All() == 0
	switch {
	case err != nil:
		return nil, err
	case !markFits || !shardsExist:
		return nil, fmt.Errorf("%w: cannot create shards %v from a seed for %d+%d shards of volume %d", volume.ErrBadRequest, format.ShardList(assigned), m.Data, m.Parity, m.Checkpoint.Volume)
	case n == 0 || seed.Epochs[n-1].Start > m.End() || uint16(seed.Epochs[n-1].Generation) != super.Revision: // the last epoch must be that of the bytes in shards
		return nil, fmt.Errorf("%w: epochs %v do not match shards of the first %d bytes of generation %d", volume.ErrBadRequest, seed.Epochs, m.End(), super.Revision)
	}
	m.Stored, m.Checkpoint.Copy, m.Checkpoint.Boot = assigned, copy, format.NoBoot
	return &seededCopy{mark: *m, epochs: seed.Epochs}, nil
}

// write makes the files of the copy. It begins with a shard mark that names no shards, and ends with
// the real one. A start removes a copy that still has the first, so a crash leaves nothing.
func (g *seededCopy) write(ctx context.Context, spec volume.Spec) error {
	fs, m := g.s.opts.FS, g.mark
	length := m.Layout(g.s.opts.Small).Length()
	need := int64(bits.OnesCount32(m.Stored))*length + m.Checkpoint.Rows*format.RowSize
	if err := g.checkSpace(need); err != nil {
		return err
	}
	if err := vfs.Replace(fs, g.base+format.ExtCopy, format.EncodeCopyFile(m.Checkpoint.Volume, m.Checkpoint.Copy, g.epochs)); err != nil {
		return err
	}
	unfinished := m
	unfinished.Stored, unfinished.Cookieless, unfinished.Sums = 0, nil, nil
	if err := vfs.Replace(fs, g.base+format.ExtShardMark, unfinished.Encode()); err != nil {
		return err
	}
	// All records are in shards, so the data file is one hole. Its last byte gives it its length.
	if err := vfs.Change(fs, g.base+format.ExtLog, vfs.Anew, func(f vfs.File) error {
		if err := vfs.CheckCanPunch(f); err != nil {
			return err
		}
		_, err := f.WriteAt([]byte{0}, m.End()-1)
		return err
	}); err != nil {
		return err
	}
	if err := g.writeShards(ctx); err != nil {
		return err
	}
	if err := vfs.Change(fs, g.base+format.ExtIdx, vfs.Anew, func(f vfs.File) error { return g.copyRows(ctx, f) }); err != nil {
		return err
	}
	if err := vfs.Replace(fs, g.base+format.ExtVif, format.NewVif(spec.TTL, g.s.opts.Now())); err != nil {
		return err
	}
	if err := vfs.Replace(fs, g.base+format.ExtCheckpoint, m.Checkpoint.Encode()); err != nil {
		return err
	}
	return vfs.Replace(fs, g.base+format.ExtShardMark, m.Encode())
}

func (g *seededCopy) checkSpace(need int64) error {
	if g.from.ReplacesCopies() {
		return g.d.CheckSpaceForShards(need)
	}
	return g.d.CheckSpace("the shards", need+g.d.Headroom())
}

// writeShards fetches the shards that the copy stores from other nodes, block by block. A shard that
// no node has is computed from the others. Each block must have the checksum that the mark records for
// it.
func (g *seededCopy) writeShards(ctx context.Context) (err error) {
	all, err := erasure.Open(erasure.Options{FS: g.s.opts.FS, Layout: g.mark.Layout(g.s.opts.Small), Sums: g.mark.Sums, Remote: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, all.Close()) }()
	others := all.With(ctx, g.from)
	return g.openShards(format.ShardList(g.mark.Stored), map[int]vfs.File{}, func(files map[int]vfs.File) error { return g.writeBlocks(ctx, files, others) })
}

// openShards creates the files of some shards, adds them to files, and calls write. It then syncs and closes them.
func (g *seededCopy) openShards(shards []int, files map[int]vfs.File, write func(map[int]vfs.File) error) error {
	if len(shards) == 0 {
		return write(files)
	}
	return vfs.Change(g.s.opts.FS, g.base+format.ShardExt(shards[0]), vfs.Anew, func(f vfs.File) error {
		files[shards[0]] = f
		return g.openShards(shards[1:], files, write)
	})
}

// writeBlocks writes the same block of all shards before the next, so that the other nodes read theirs only once. The
// disk takes each block while the next one is fetched.
func (g *seededCopy) writeBlocks(ctx context.Context, files map[int]vfs.File, others *erasure.File) (err error) {
	var writing errgroup.Group
	defer func() { err = cmp.Or(err, writing.Wait()) }()
	var block, written []byte
	shards := format.ShardList(g.mark.Stored)
	for n := range others.Blocks(shards[0]) {
		for _, shard := range shards {
			from, to := others.Span(shard, n)
			fetched := to - from
			if !g.from.Has(shard) { // it is computed from others
				fetched *= int64(g.mark.Data)
			}
			if err := errors.Join(ctx.Err(), g.from.Throttle(ctx, to-from, fetched)); err != nil {
				return err
			}
			if block, err = others.Block(block, shard, n); err != nil {
				return fmt.Errorf("shard %d: %w", shard, err)
			}
			if err := writing.Wait(); err != nil {
				return err
			}
			block, written = written, block
			writing.Go(func() error { return g.writeBlock(files[shard], written, from) })
		}
	}
	return nil
}

// writeBlock passes the page cache by if it can. Otherwise gigabytes would wait there, and then hold up all else on the disk.
func (g *seededCopy) writeBlock(f vfs.File, block []byte, at int64) (err error) {
	length := g.mark.Layout(g.s.opts.Small).Length()
	data, padding := splitPadding(block, at, length)
	g.d.CountWrite(int64(len(data)))
	defer g.d.AwaitLongWrite()()
	if vfs.FitsDirect(data, at) {
		_, err = f.WriteDirect(data, at)
	} else {
		_, err = f.WriteAt(data, at)
	}
	if err != nil || padding == 0 {
		return err
	}
	return f.Truncate(length)
}

// copyRows fetches from another copy the rows of .idx whose records are in shards, and writes them to
// f. The rows must follow each other without a gap, and have the checksum that the mark records.
func (g *seededCopy) copyRows(ctx context.Context, f vfs.File) error {
	o := vfs.Output{File: f}
	buf := make([]byte, erasure.MaxPiece/format.RowSize*format.RowSize)
	pos := int64(format.SuperBlockSize) // where the record of the next row must begin
	var sum uint32
	for o.Size < g.mark.Checkpoint.Rows*format.RowSize {
		n, err := g.from.Rows(ctx, buf, o.Size)
		if err != nil {
			return err
		}
		if n == 0 || n%format.RowSize != 0 {
			return fmt.Errorf("%w: the index from another copy ends at %d", volume.ErrCorrupt, o.Size)
		}
		for b := buf[:n]; len(b) > 0; b = b[format.RowSize:] {
			r := format.DecodeRow(b)
			if r.Offset != pos {
				return fmt.Errorf("%w: the index from another copy has a row for %d instead of %d", volume.ErrCorrupt, r.Offset, pos)
			}
			pos = r.End(needle.V3)
		}
		sum = needle.UpdateChecksum(sum, buf[:n])
		if err := o.Append(buf[:n]); err != nil {
			return err
		}
	}
	if pos != g.mark.End() || sum != g.mark.RowsSum {
		return fmt.Errorf("%w: the index from another copy differs from what was written", volume.ErrCorrupt)
	}
	return o.Sync()
}
