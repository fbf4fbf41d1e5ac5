package store

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"sync/atomic"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/erasure"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/reader"
	"weedd/volume/store/volumedir"
)

// CodingState says how the prefix of a copy's .dat is stored. The zero value is that of a
// copy without shards.
type CodingState struct {
	End          int64  // how many bytes of .dat, from its start, are in shards
	Data, Parity int    // numbers of shards
	Assigned     uint32 // the shards that this copy has to have, a bit for each
	Here         uint32 // those of them that it has
	Length       int64  // of each shard
	Revision     uint16 // of the .dat that they were made of
	Whole        bool   // the prefix is still in .dat as well
}

// Seed is what a new copy needs from a copy that has shards, besides the shards and index
// rows.
type Seed struct {
	Mark   []byte              `json:"mark"`   // as in .wcode of the copy that was asked; with the checksums of all shards
	Epochs []volume.EpochStart `json:"epochs"` // that begin at or before the end of what is in shards
	Rows   int64               `json:"rows"`   // how many rows of .idx describe what is in shards
}

// Coder keeps the shards of one copy. It makes them of a prefix of .dat, frees the space of that
// prefix, writes the prefix back, and removes the shards.
type Coder struct {
	*env
	v *Volume

	mu     workLock                      // held while the shards or the name of .dat change
	shards atomic.Pointer[reader.Shards] // set under mu; nil for most copies
	lost   atomic.Pointer[lostFiles]     // see FindLostFiles
}

// shardOptions says where the shards of the copy are, how to reach those on other nodes, and that bad
// blocks go to Store.BadPlaces.
func (cd *Coder) shardOptions() reader.ShardOptions {
	return reader.ShardOptions{
		FS: cd.opts.FS, Base: cd.base, Small: cd.opts.Small, Log: cd.log,
		Remote: func() erasure.Remote {
			if cd.opts.RemoteShards == nil {
				return nil
			}
			return cd.opts.RemoteShards(cd.id)
		},
		OnBad: func(shard int, offset int64) { cd.opts.reportBad(cd.id, Place{format.ShardExt(shard), offset}) },
	}
}

// Coding describes the shards that v has of the first part of its .dat. It is the zero value if there
// are none.
func (v *Volume) Coding() CodingState {
	set := v.coder.shards.Load()
	if !set.Usable() {
		return CodingState{}
	}
	return CodingState{
		End: set.End(), Data: set.Data, Parity: set.Parity, Assigned: set.Stored, Here: set.File.Here(), Length: set.File.Length(), Whole: v.isWhole(),
		Revision: binary.BigEndian.Uint16(set.Checkpoint.Super[4:]), // its place in the super block
	}
}

// isWhole reports whether .dat still has its prefix.
func (v *Volume) isWhole() bool { return v.dat().Prefix() == nil }

// EncodeShards makes the copy store exactly the shards in assigned, of the first c.End bytes of .dat,
// which must be committed. Missing shards are made next to .dat: these bytes are read once
// and checked against their checksums, and what was written is read back. throttle, if it is not
// nil, is called before each piece. Then shards that are not in assigned are removed. When EncodeShards
// returns nil all of this is durable, and nothing else has changed.
//
// After an error no shards are left that were not there before. The error is a
// *volume.CorruptError if .dat is damaged, volume.ErrNoSpace if there is no space, and
// volume.ErrExists if there are shards of something else. Appends and everything else but a
// compaction may go on meanwhile.
func (cd *Coder) EncodeShards(ctx context.Context, c volume.Coding, assigned uint32, throttle func(n int) error) (err error) {
	ctx, done := cd.mu.lockFor(ctx)
	defer done()
	defer cd.explain(&err, "create shards of volume %d")
	if err := cd.v.checkWritable(); err != nil {
		return err
	}
	if err := cd.dir.CheckWritable(); err != nil {
		return err
	}
	validCounts := c.Data >= 1 && c.Parity >= 0 && c.Data+c.Parity <= erasure.MaxShards
	if !validCounts || assigned == 0 || assigned&^c.All() != 0 {
		return fmt.Errorf("%w: invalid shard mask %b for %d+%d shards", volume.ErrBadRequest, assigned, c.Data, c.Parity)
	}
	set := cd.shards.Load()
	if set != nil && set.Unfinished() { // an earlier attempt was interrupted
		if err := cd.removeShards(); err != nil {
			return err
		}
		set = nil
	}
	if set != nil && (set.End() != c.End || set.Data != c.Data || set.Parity != c.Parity) {
		return fmt.Errorf("%w: %d+%d shards of the first %d bytes are here", volume.ErrExists, set.Data, set.Parity, set.End())
	}
	if set == nil {
		if set, err = cd.beginShards(c); err != nil {
			return err
		}
	}
	if missing := assigned &^ set.Stored; missing != 0 {
		if err := cd.addShards(ctx, set, missing, throttle); err != nil {
			return err
		}
	}
	return cd.removeSurplusShards(assigned)
}

// explain is volume.Wrap for work on the shards. It also marks an error that has a passing cause.
func (cd *Coder) explain(err *error, format string) {
	*err = volumedir.Classify(*err)
	volume.Wrap(err, format, cd.id)
}

// close is called when a volume is closed. It ends work on the shards, and closes them.
func (cd *Coder) close() error {
	cd.mu.cancelAndLock()
	defer cd.mu.Unlock()
	return errors.Join(cd.shards.Load().Close(), cd.v.handback.closeJournal())
}

// addShards makes the missing shards, and commits a mark by which they count. After an error it
// removes what it has made.
func (cd *Coder) addShards(ctx context.Context, set *reader.Shards, missing uint32, throttle func(n int) error) (err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, cd.undoAddShards(set, missing))
		}
	}()
	need := int64(bits.OnesCount32(missing)) * set.Layout(cd.opts.Small).Length()
	if err := cd.checkSpaceForShards(need); err != nil {
		return err
	}
	m, err := cd.makeShards(ctx, set, missing, throttle)
	if err != nil {
		return err
	}
	return cd.commitShardMark(m)
}

func (cd *Coder) checkSpaceForShards(need int64) error {
	if cd.v.isWhole() {
		return cd.dir.CheckSpaceForShards(need)
	}
	return cd.dir.CheckSpace("the shards", need)
}

// undoAddShards goes back to set after a failed attempt to add shards to it. The mark on disk may
// already name the added shards, so they are removed only once the old mark is back.
func (cd *Coder) undoAddShards(set *reader.Shards, added uint32) error {
	if set.Unfinished() {
		return cd.removeShards()
	}
	if err := cd.Location().Replace(format.ExtShardMark, set.Encode()); err != nil {
		return err
	}
	return cd.Location().RemoveShards(added)
}

// removeSurplusShards removes the shards that are not in assigned, as other copies have them. Once
// the new mark is durable they no longer count; the next start removes any file that is
// left.
func (cd *Coder) removeSurplusShards(assigned uint32) error {
	m := cd.shards.Load().ShardMark
	surplus := m.Stored &^ assigned
	if surplus == 0 {
		return nil
	}
	m.Stored = assigned
	if err := cd.commitShardMark(m); err != nil {
		return err
	}
	cd.log.Info("removing shards that other copies keep", "volume", cd.id, "copy", cd.copy, "shards", format.ShardList(surplus))
	return cd.Location().RemoveShards(surplus)
}

// beginShards durably writes a mark that names no shards yet, so that a start after a crash knows the
// shard files for ours and removes them. It refuses if files of shards are there already, if the file
// system could not punch a hole later to free the encoded bytes, or during a compaction.
func (cd *Coder) beginShards(c volume.Coding) (*reader.Shards, error) {
	if c.End <= format.SuperBlockSize || c.End > cd.v.Committed() {
		return nil, fmt.Errorf("%w: %d bytes are committed, not %d", volume.ErrStale, cd.v.Committed(), c.End)
	}
	for _, ext := range format.ShardSuffixes() {
		switch there, err := vfs.Exists(cd.opts.FS, cd.base+ext); {
		case err != nil:
			return nil, err
		case there:
			return nil, fmt.Errorf("%w: %s%s does not belong to this copy", volume.ErrExists, cd.base, ext)
		}
	}
	if err := vfs.CheckCanPunch(cd.v.dat()); err != nil {
		return nil, err
	}
	if !cd.v.compactor.lockIfIdle() {
		return nil, fmt.Errorf("%w: the volume is being compacted", volume.ErrUnavailable)
	}
	defer cd.v.compactor.mu.Unlock()
	set := &reader.Shards{Data: c.Data, Parity: c.Parity}
	ckpt, err := cd.checkpointAt(c.End)
	if err != nil {
		return nil, err
	}
	set.Checkpoint = *ckpt
	if err := cd.Location().Replace(format.ExtShardMark, set.Encode()); err != nil {
		return nil, errors.Join(err, cd.removeShards())
	}
	cd.shards.Store(set)
	return set, nil
}

// checkpointAt returns a checkpoint of the first end bytes, which must be committed and end with a
// record. It first makes an ordinary checkpoint, so that these bytes and their rows are on disk.
func (cd *Coder) checkpointAt(end int64) (*format.Checkpoint, error) {
	if err := cd.v.Checkpoint(); err != nil {
		return nil, err
	}
	n, last, err := cd.v.idx.rowsBelow(end)
	if err != nil {
		return nil, err
	}
	if n == 0 || last.End(needle.V3) != end {
		return nil, fmt.Errorf("%w: no record ends at %d", volume.ErrBadRequest, end)
	}
	sums, err := cd.v.sumsTo(end)
	if err != nil {
		return nil, err
	}
	appended, err := format.AppendedAt(cd.v.dat(), last.Offset, last.Size)
	if err != nil {
		return nil, err
	}
	cd.v.mu.Lock()
	defer cd.v.mu.Unlock()
	return &format.Checkpoint{Volume: cd.id, Copy: cd.copy, Super: cd.v.super.Encode(), Durable: end, Committed: end, Rows: n, Appended: appended, Sums: sums}, nil
}

// makeShards encodes the first set.End() bytes of .dat, and durably writes the shards in the mask next
// to those that set has. It returns a mark that names them all; they count once that mark is durable.
//
// With the first shards it also checks the rows of these records. It notes in the mark their checksum,
// and which records have no cookie, since a start cannot read that from shards. Later shards must have
// the checksums that the first run recorded.
func (cd *Coder) makeShards(ctx context.Context, set *reader.Shards, shards uint32, throttle func(n int) error) (m format.ShardMark, err error) {
	first := set.Unfinished()
	from := &prefixVerifier{ctx: ctx, v: cd.v, dat: cd.v.dat(), sums: set.Checkpoint.Sums, throttle: throttle, checkRows: first}
	e, err := erasure.NewEncoder(from, set.Layout(cd.opts.Small))
	if err != nil {
		return m, err
	}
	files := make([]vfs.Output, set.Data+set.Parity) // only those of the wanted shards are opened
	defer func() {
		for _, o := range files {
			err = errors.Join(err, o.Close())
		}
	}()
	for i := range files {
		if shards>>i&1 == 1 {
			if files[i].File, err = cd.opts.FS.OpenFile(cd.base+format.ShardExt(i), vfs.Anew); err != nil {
				return m, err
			}
		}
	}
	sums, err := e.Encode(func(at int64, pieces [][]byte) error {
		for i := range files {
			if files[i].File == nil {
				continue
			}
			data, padding := splitPadding(pieces[i], at, e.Length())
			cd.dir.CountWrite(int64(len(data)))
			if err := files[i].Append(data); err != nil {
				return err
			}
			if err := files[i].AppendHole(padding); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return m, err
	}
	for i := range files {
		if files[i].File == nil {
			continue
		}
		if err := syncAndVerifyShard(&files[i], i, sums, throttle); err != nil {
			return m, err
		}
	}
	if !first && string(sums.Encode()) != string(set.Sums.Encode()) {
		return m, fmt.Errorf("%w: the new shards do not match the checksums of the original ones", volume.ErrCorrupt)
	}
	if err := volumedir.SyncDirOf(cd.opts.FS, cd.base); err != nil {
		return m, err
	}
	m = set.ShardMark
	m.Stored, m.Sums = set.Stored|shards, sums
	if first {
		slices.Sort(from.cookieless)
		m.Cookieless = from.cookieless
		if m.RowsSum, err = cd.v.idx.sumRows(m.Checkpoint.Rows); err != nil {
			return m, err
		}
	}
	return m, nil
}

// splitPadding takes the piece at position at of a shard of that length. If it is the last, it cuts off the pages of
// zeros at its end, and returns their bytes as padding. They are left as a hole, or each volume would waste up to a row.
func splitPadding(piece []byte, at, length int64) (data []byte, padding int64) {
	if at+int64(len(piece)) < length {
		return piece, 0
	}
	const page = vfs.DirectAlign
	pages := (len(bytes.TrimRight(piece, "\x00")) + page - 1) / page
	data = piece[:min(pages*page, len(piece))]
	return data, int64(len(piece) - len(data))
}

// syncAndVerifyShard syncs the file of a new shard, reads it back from the disk, and compares it
// with sums.
func syncAndVerifyShard(file *vfs.Output, shard int, sums *erasure.Sums, throttle func(n int) error) error {
	if err := file.Sync(); err != nil {
		return err
	}
	file.File.DropCache(0, file.Size)
	for n := range sums.Blocks(shard) {
		good, err := sums.CheckBlock(file.File, shard, n, throttle)
		if err != nil {
			return err
		}
		if !good {
			return fmt.Errorf("%w: shard %d differs from what was written", volume.ErrCorrupt, shard)
		}
	}
	return nil
}

// commitShardMark opens the shards that m names, durably makes m the mark, and switches readers over
// to these shards.
func (cd *Coder) commitShardMark(m format.ShardMark) error {
	now, err := reader.OpenShards(m, cd.shardOptions())
	if err != nil {
		return err
	}
	if err := cd.Location().Replace(format.ExtShardMark, m.Encode()); err != nil {
		return errors.Join(err, now.File.Close())
	}
	before := cd.shards.Swap(now)
	if d := cd.v.dat(); d.Prefix() != nil { // the first part of .dat is read from shards
		d.SetPrefix(now)
	}
	before.Discard()
	return nil
}

// ReadShard reads from a shard: from its file here, or from .dat while that is whole; never
// from other nodes. With check, the bytes must pass their checksum first. The error is
// also volume.ErrCorrupt if the shard is here and damaged.
func (cd *Coder) ReadShard(p []byte, shard int, at int64, check bool) error {
	for {
		set := cd.shards.Load()
		err := set.ReadShard(cd.v.dat(), p, shard, at, check)
		if err == nil {
			return nil
		}
		if cd.shards.Load() == set { // else the shards were replaced during the read, which is tried again
			return fmt.Errorf("read shard %d of volume %d at %d: %w", shard, cd.id, at, err)
		}
	}
}
