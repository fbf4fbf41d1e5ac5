package store

import (
	"context"
	"errors"
	"fmt"
	"os"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/reader"
)

// What is in shards is not scrubbed record by record. Each block of a shard has a
// checksum, and a bad one is computed from the other shards, wherever they are.

// errShardsChanged says that shards were created, shed or removed during a pass.
var errShardsChanged = fmt.Errorf("%w: the volume's shards have changed meanwhile", volume.ErrStale)

// BadPlace is a place where a read has found damage that RepairAt can repair.
type BadPlace struct {
	Volume volume.ID
	Place
}

// BadPlaces reports shard blocks that reads have found to be bad and worked around. If nobody
// listens, they are left to the next pass.
func (s *Store) BadPlaces() <-chan BadPlace { return s.opts.bad }

// maxBad is how many bad places wait for a listener at most.
const maxBad = 64

// checkShards checks every block of the shards that are here, and repairs the bad ones.
//
// The state of a scrub has only a position in .dat. If the first part of .dat is only in shards
// (s.prefix), the blocks are spread evenly over the positions of that part, so an interrupted pass can
// continue. If .dat is whole, the shards are checked only by a pass that starts at the beginning.
func (s *scrubPass) checkShards(ctx context.Context, state format.ScrubState) error {
	set, from := s.v.coder.shards.Load(), state.Pos
	if !set.Usable() || s.prefix == nil && from > format.SuperBlockSize {
		return nil
	}
	type block struct {
		shard int
		n     int64
	}
	var blocks []block
	for _, i := range format.ShardList(set.File.Here()) {
		for n := range set.File.Blocks(i) {
			blocks = append(blocks, block{i, n})
		}
	}
	position := func(i int) int64 { return max(set.End()*int64(i)/int64(len(blocks)), format.SuperBlockSize) }
	s.savedPos = from
	for i, b := range blocks {
		if position(i) < from {
			continue
		}
		if s.v.coder.shards.Load() != set {
			return errShardsChanged
		}
		if err := s.checkShardBlock(ctx, set, b.shard, b.n); err != nil {
			return err
		}
		if s.prefix != nil {
			s.noteProgress(format.ScrubState{Pos: position(i + 1), Done: state.Done})
		}
	}
	return nil
}

// checkShardBlock checks a block of a shard, and repairs it if it is bad. If the read failed because
// files were closed or could not be reopened, that is no damage, and ends the pass.
func (s *scrubPass) checkShardBlock(ctx context.Context, set *reader.Shards, shard int, n int64) error {
	good, err := set.File.CheckBlock(shard, n, func(n int) error {
		s.Read(int64(n))
		return s.throttle.wait(ctx, int64(n))
	})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case s.v.closed.Load():
		return volume.ErrClosed
	case errors.Is(err, os.ErrClosed):
		return errShardsChanged
	case errors.Is(err, vfs.ErrReopen):
		return err
	case good:
		set.File.DropBlock(shard, n)
		return nil
	}
	d := s.v.scrubber.repairBlock(ctx, set, shard, n, err)
	if !d.Repaired && s.v.coder.shards.Load() != set { // the repair failed because the shards were replaced
		return errShardsChanged
	}
	if err := s.v.dir.CheckPresent(); err != nil { // a disk that has died is no damage of these shards
		return err
	}
	s.Found(d)
	return nil
}

// checkPrefixRows checks the rows of .idx whose records are only in shards. It compares them with
// their checksum in the shard mark, since reading the records would need other nodes. Bad rows are
// fetched from another copy. If they are good, it makes sure that the index in memory has them.
func (s *scrubPass) checkPrefixRows(ctx context.Context) error {
	if s.prefix == nil {
		return nil
	}
	var sum uint32
	err := s.eachSeedRow(ctx, s.v.coder.SeedRows, func(_ int64, raw []byte) { sum = needle.UpdateChecksum(sum, raw) })
	if err != nil {
		return err
	}
	if sum != s.prefix.RowsSum {
		d := Damage{What: fmt.Sprintf("the first %d rows of the index differ from what was written", s.prefix.Checkpoint.Rows)}
		d.noteRepair(s.repairPrefixRows(ctx))
		s.Found(d)
		return nil
	}
	return s.eachSeedRow(ctx, s.v.coder.SeedRows, func(_ int64, raw []byte) { s.ensureIndexed(format.DecodeRow(raw)) })
}

// eachSeedRow calls do with the number and the bytes of each row whose record is in shards. read
// supplies the rows as Coder.SeedRows does, from this copy or from another.
func (s *scrubPass) eachSeedRow(ctx context.Context, read func(p []byte, at int64) (int, error), do func(number int64, raw []byte)) error {
	buf := make([]byte, rowBuffer)
	for at, all := int64(0), s.prefix.Checkpoint.Rows*format.RowSize; at < all; {
		n, err := read(buf, at)
		if err == nil && (n == 0 || n%format.RowSize != 0) {
			err = fmt.Errorf("%w: the rows end at %d", volume.ErrCorrupt, at)
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		for b := buf[:n]; len(b) > 0; b = b[format.RowSize:] {
			do(at/format.RowSize, b[:format.RowSize])
			at += format.RowSize
		}
	}
	return nil
}

// repairPrefixRows fetches the rows whose records are in shards from another copy. If they have the
// right checksum, it rewrites those that differ here, and corrects the index in memory.
func (s *scrubPass) repairPrefixRows(ctx context.Context) error {
	if s.Rows == nil {
		return fmt.Errorf("%w: there is no other copy", volume.ErrUnavailable)
	}
	type change struct {
		number   int64
		was, row format.Row
	}
	var changes []change
	sum, here := uint32(0), make([]byte, format.RowSize)
	var failed error
	fromOtherCopy := func(p []byte, at int64) (int, error) { return s.Rows(ctx, p, at) }
	err := s.eachSeedRow(ctx, fromOtherCopy, func(number int64, raw []byte) {
		sum = needle.UpdateChecksum(sum, raw)
		if _, err := s.v.coder.SeedRows(here, number*format.RowSize); err != nil { // the same row of this copy
			failed = err
		} else if string(here) != string(raw) {
			changes = append(changes, change{number, format.DecodeRow(here), format.DecodeRow(raw)})
		}
	})
	if err = errors.Join(err, failed); err != nil {
		return err
	}
	if sum != s.prefix.RowsSum {
		return fmt.Errorf("%w: the rows of another copy are damaged, too", volume.ErrCorrupt)
	}
	for _, c := range changes {
		if err := s.v.idx.repairRow(c.number, c.row); err != nil {
			return err
		}
		if c.was.Key != c.row.Key { // the bad row has given a record to another key
			s.v.removeFromIndex(s.files, c.was)
		}
		s.v.ensureIndexed(s.files, c.row)
	}
	return nil
}

// repairBlock rewrites block n of a shard, reads it back, and returns the damage with the outcome. why
// is the error of reading the block, or nil if it only failed its checksum.
func (sc *Scrubber) repairBlock(ctx context.Context, set *reader.Shards, shard int, n int64, why error) Damage {
	from, to := set.File.Span(shard, n)
	d := Damage{Place: Place{format.ShardExt(shard), from}, What: fmt.Sprintf("the %d bytes from here on differ from what was written", to-from)}
	if why != nil {
		d.What = why.Error()
	}
	if err := sc.rewriteBlock(ctx, set, shard, n); err != nil {
		d.noteRepair(err)
		return d
	}
	good, err := set.File.CheckBlock(shard, n, nil)
	if err == nil && !good {
		err = fmt.Errorf("%w: the block is still bad after it was rewritten", volume.ErrCorrupt)
	}
	d.noteRepair(err)
	return d
}

// rewriteBlock durably writes the good bytes of a block of a shard in place. If the fsync fails the
// copy has failed.
func (sc *Scrubber) rewriteBlock(ctx context.Context, set *reader.Shards, shard int, n int64) (err error) {
	if err := sc.v.checkWritable(); err != nil {
		return err
	}
	f, err := sc.opts.FS.OpenFile(sc.base+format.ShardExt(shard), os.O_RDWR)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if sc.v.coder.shards.Load() != set { // the file may be of shards that were made since
		return errShardsChanged
	}
	b, err := sc.goodBlock(ctx, set, shard, n)
	if err != nil {
		return err
	}
	from, _ := set.File.Span(shard, n)
	if _, err := f.WriteAt(b, from); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return sc.v.fail(fmt.Errorf("sync %s%s: %w", sc.base, format.ShardExt(shard), err))
	}
	return nil
}

// goodBlock computes a block of a shard. If the holders have too few good shards, copies that are left over may help.
func (sc *Scrubber) goodBlock(ctx context.Context, set *reader.Shards, shard int, n int64) ([]byte, error) {
	b, err := set.ComputeBlock(ctx, sc.v.dat(), shard, n)
	if err == nil || sc.opts.AllShards == nil {
		return b, err
	}
	if b, err := set.File.BlockFrom(ctx, sc.opts.AllShards(sc.id), shard, n); err == nil {
		return b, nil
	}
	return nil, err // the first error names the holders that have failed
}

// repairShardAt is RepairAt for the block of a shard that begins at a place. It reports false if this
// copy has no such block.
func (sc *Scrubber) repairShardAt(ctx context.Context, at Place, o ScrubOptions) (bool, error) {
	set := sc.v.coder.shards.Load()
	if !set.Usable() {
		return false, nil
	}
	for _, i := range format.ShardList(set.File.Here()) {
		for n := range set.File.Blocks(i) {
			if from, _ := set.File.Span(i, n); from != at.Offset || format.ShardExt(i) != at.File {
				continue
			}
			good, err := set.File.CheckBlock(i, n, nil)
			if good || volume.IsAny(err, os.ErrClosed, vfs.ErrReopen) { // closed files are no sign of damage
				return false, nil
			}
			d := sc.repairBlock(ctx, set, i, n, err)
			if d.Repaired || sc.v.coder.shards.Load() == set { // else the repair failed because the shards were replaced
				o.Found(d)
			}
			return true, nil
		}
	}
	return false, nil
}

// checkRecordInShards is RepairAt for a record that is only in shards. It reads the record with every
// block compared to its checksum. That read avoids bad blocks and sends them to BadPlaces, through
// which they are repaired. If the record is bad even so, it tells o.Found and reports true.
func (sc *Scrubber) checkRecordInShards(f *reader.Files, row format.Row, o ScrubOptions) bool {
	rec := make([]byte, row.End(needle.V3)-row.Offset)
	err := sc.v.ReadChecked(f, rec, row.Offset)
	if err == nil {
		err = format.DecodeMatching(new(needle.Needle), row, rec)
	}
	if err == nil || errors.Is(err, vfs.ErrReopen) {
		return false
	}
	o.Found(Damage{Offset: row.Offset, Key: row.Key, What: err.Error(), Err: "the shards with this record are damaged or unreachable, and too few others are available"})
	return true
}

// reportBad passes a damaged place to Store.BadPlaces. If too many are waiting, it is left to the next
// scrub.
func (o *Options) reportBad(id volume.ID, at Place) {
	select {
	case o.bad <- BadPlace{id, at}:
	default:
	}
}
