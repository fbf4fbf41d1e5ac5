package store

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/volumedir"
	"weedd/volume/vfs"
)

// errNeverMade says that the creation of a copy was not finished, so that
// nobody was told of it.
var errNeverMade = errors.New("creation was not finished")

// openVolume opens the files at base. If it fails the volume must be set aside;
// its files are unchanged then.
func openVolume(d *volumedir.Dir, base string, id volume.ID, collection string, o *Options) (v *Volume, err error) {
	v = &Volume{
		id: id, dir: d, base: base, opts: o, log: o.Log, limit: format.MaxOffset + 1 - format.TombstoneReserve,
		newest: map[volume.Key]format.Row{}, spec: volume.Spec{Collection: collection, Disk: d.Disk},
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, v.closeFiles())
		}
	}()
	raw, err := vfs.ReadFile(o.FS, base+format.ExtCopy)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return v, err
	}
	if err == nil {
		if v.copy, v.epochs, err = format.DecodeCopyFile(raw, id); err != nil {
			return v, err
		}
		if err := v.recallFailure(); err != nil {
			return v, err
		}
	}
	if v.Foreign() {
		opts := *o
		opts.FS = d.ForeignFS()
		v.opts = &opts
	}
	if err := v.resumeCompaction(); err != nil {
		return v, err
	}
	if v.Foreign() {
		if coded, err := isCoded(v.opts.FS, base); err != nil {
			return v, err
		} else if coded {
			return v, v.loadShards()
		}
	}
	ext := format.ExtDat
	if !v.Foreign() {
		if ext, err = v.loadShardsOf(); err != nil {
			return v, err
		}
	}
	if err := v.openFiles(ext); err != nil {
		return v, err
	}
	if v.Foreign() {
		return v, v.loadIndex()
	}
	v.believe()
	if err := v.recover(); err != nil {
		return v, err
	}
	v.settleShards()
	return v, v.settleCompaction()
}

// openFiles opens .idx and .dat, which may have another suffix, and reads what tells how to
// interpret them.
func (v *Volume) openFiles(ext string) error {
	if err := v.refuseUnknown(); err != nil {
		return err
	}
	flag := os.O_RDWR
	if v.Foreign() {
		flag = os.O_RDONLY
	}
	dat, err := v.openOrFreeze(ext, flag)
	if err != nil {
		return v.unmade(err)
	}
	if !v.Foreign() || ext == format.ExtLog {
		d := newData(dat)
		if dat = d; ext == format.ExtLog {
			d.head.Store(v.coding.shards.Load())
		}
	}
	v.files.Store(newFiles(dat, index.New(0)))
	if !v.Foreign() { // .idx is a cache and is made again if it is missing
		if v.idx, err = v.openOrFreeze(format.ExtIdx, flag|os.O_CREATE); err != nil {
			return err
		}
	}
	info, err := v.opts.FS.Stat(v.base + ext)
	if err != nil {
		return err
	}
	v.modified = info.Modified
	if info.Size <= format.SuperBlockSize {
		if err := v.unmade(nil); err != nil {
			return err
		}
	}
	if info.Size < format.SuperBlockSize {
		return fmt.Errorf("%s%s is shorter than a super block", v.base, ext)
	}
	vi, err := format.ReadVif(v.opts.FS, v.base)
	if err != nil {
		return err
	}
	return v.readSuper(vi)
}

// readSuper reads what the super block and the volume info say about the
// volume.
func (v *Volume) readSuper(vi format.VolumeInfo) (err error) {
	var b [format.SuperBlockSize]byte
	if !v.isWhole() {
		b = v.coding.shards.Load().Checkpoint.Super
	} else {
		_, err = v.dat().ReadAt(b[:], 0)
	}
	if err == nil {
		v.super, err = format.DecodeSuperBlock(b[:])
	} else if v.IsErasureCoded() && errors.Is(err, volume.ErrUnavailable) { // it is in a shard on another node
		v.super, v.alien.blind, err = format.SuperBlock{Version: needle.V3}, true, nil
	}
	if err != nil {
		return err
	}
	v.spec.Placement, v.spec.TTL = v.super.Placement, v.super.TTL
	if vi.Placement != nil {
		v.spec.Placement = *vi.Placement
	}
	v.alien.wide, v.alien.marked = vi.Wide, vi.ReadOnly
	if vi.Wide && !v.Foreign() {
		return errors.New("volume info: 5-byte index offsets are not supported in a weedd copy")
	}
	return nil
}

// refuseUnknown returns an error if other files show that this is not a plain
// volume.
func (v *Volume) refuseUnknown() error {
	for _, f := range []struct{ ext, reason string }{
		{format.ExtNote, "copying the volume from another server was not finished"},
		{format.ExtShardIndex, "another program has erasure-coded this weedd copy, or has begun to"},
	} {
		if f.ext == format.ExtShardIndex && (v.Foreign() || v.coding.shards.Load() != nil) { // foreign and not coded, see isCoded: the encoding was not finished; or the shards are ours
			continue
		}
		if there, err := vfs.Exists(v.opts.FS, v.base+f.ext); err != nil || there {
			return errors.Join(err, fmt.Errorf("%s exists: %s", v.base+f.ext, f.reason))
		}
	}
	return nil
}

// unmade turns err into errNeverMade if the copy has no checkpoint, the last
// file that Create writes.
func (v *Volume) unmade(err error) error {
	if there, e := vfs.Exists(v.opts.FS, v.base+format.ExtCheckpoint); v.Foreign() || there || e != nil {
		return errors.Join(err, e)
	}
	return errNeverMade
}

// recover brings a copy of ours to the state that its files prove (rule R4).
func (v *Volume) recover() error {
	if v.super.Version != needle.V3 {
		return fmt.Errorf("super block: version %d is not supported in a weedd copy", v.super.Version)
	}
	v.forgetOldShards()
	ckpt, err := v.readCheckpoint()
	if errors.Is(err, errUnfit) && v.isWhole() {
		return v.disown(err)
	}
	if err != nil {
		return err
	}
	r := &recovery{v: v, ckpt: ckpt, index: index.New(int(ckpt.Rows)), pos: format.SuperBlockSize}
	if err := r.loadImage(); err != nil {
		return err
	}
	if err := r.loadRows(); err != nil {
		return err
	}
	if v.dat().(*data).InShards(r.pos) { // a start asks no other node
		return &volume.CorruptError{Volume: v.id, Offset: r.pos, Reason: "the index lacks rows for the part in shards"}
	}
	if err := r.walk(); err != nil {
		return err
	}
	return r.finish()
}

// errUnfit says that .dat is not the file that our own files describe.
var errUnfit = errors.New(".dat does not match the checkpoint; another program has written to it")

// readCheckpoint reads the checkpoint. If there is no usable one it returns that of the
// shards, if there are any, or else one that covers only the super block.
func (v *Volume) readCheckpoint() (*format.Checkpoint, error) {
	super := v.super.Encode()
	none := &format.Checkpoint{Super: super, Durable: format.SuperBlockSize, Committed: format.SuperBlockSize, Sums: format.Sums{}.Extend(super[:])}
	k := v.coding.shards.Load()
	marked := k != nil && k.Stored != 0
	b, err := vfs.ReadFile(v.opts.FS, v.base+format.ExtCheckpoint)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var c *format.Checkpoint
	if err == nil {
		c, err = format.DecodeCheckpoint(b)
		if err == nil && (c.Volume != v.id || c.Copy != v.copy) {
			err = fmt.Errorf("checkpoint: belongs to copy %s of volume %d", c.Copy, c.Volume)
		}
		if err != nil {
			v.log.Warn("checkpoint cannot be used; reading the whole volume", "volume", v.id, "err", err)
		}
	}
	if err != nil && !marked {
		return none, nil
	}
	if err != nil {
		c = &k.Checkpoint
	}
	size, err := v.dat().Size()
	if err != nil {
		return nil, err
	}
	if c.Super != super && v.unfilled(c, size) {
		return none, nil
	}
	if size < c.Durable || c.Super != super {
		return nil, errUnfit
	}
	// Up to a MiB at the end is read again, to tell whether it is still the same
	// file.
	again, err := c.Sums.UpTo(v.dat(), (c.Committed-1)/format.SumBlock*format.SumBlock)
	if err == nil {
		again, err = near(again, v.dat(), c.Committed).UpTo(v.dat(), c.Committed)
	}
	if err != nil {
		return nil, err
	}
	if again.Last != c.Sums.Last {
		damaged, err := v.merelyDamaged(c)
		if err != nil || !damaged {
			return nil, errors.Join(errUnfit, err)
		}
		v.log.Error("records near the end of the volume are damaged", "volume", v.id, "copy", v.copy)
	}
	if !marked || c != &k.Checkpoint { // else the checkpoint file is of no use, and Close must write a new one
		v.noted = c.Committed
	}
	return c, nil
}

// disown opens a copy whose .dat does not match the checkpoint as a foreign one
// (rule R15).
func (v *Volume) disown(reason error) error {
	v.log.Warn("volume is served for reads only", "volume", v.id, "copy", v.copy, "err", reason)
	v.was, v.copy, v.epochs, v.ours = v.copy, 0, nil, true
	err := v.idx.Close()
	v.idx = nil
	if err != nil {
		return err
	}
	return v.loadIndex()
}

// recovery is the state of recovering one copy.
type recovery struct {
	v     *Volume
	ckpt  *format.Checkpoint
	index *index.Index
	rest  []format.Row // rows of .idx that the checkpoint does not cover
	pos   int64        // everything before is known to be good
	rows  int64        // rows of .idx that describe what is before pos
	last  uint64       // append time before pos; 0 if not known
}

// loadRows reads the rows of .idx that the image does not have. It enters those
// that the checkpoint covers, as long as their records follow each other
// without a gap, and keeps the others as hints.
func (r *recovery) loadRows() error {
	v := r.v
	trusted := true
	err := format.EachRow(v.idx, r.rows, func(row format.Row, raw []byte) bool {
		trusted = trusted && r.rows < r.ckpt.Rows && row.Offset == r.pos && row.End(needle.V3) <= r.ckpt.Committed
		if trusted {
			v.counts.Enter(r.index, row)
			r.pos = row.End(needle.V3)
			r.rows++
		} else {
			if !bytes.Equal(raw, row.Append(nil)) {
				row.Size = math.MinInt32 // torn: matches no record, so that this row is rewritten
			}
			r.rest = append(r.rest, row)
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("read index: %w", err)
	}
	v.committed = r.pos
	if r.pos == r.ckpt.Committed {
		r.last = r.ckpt.Appended
	}
	v.published, v.appended = r.last, r.last
	v.sums, v.shown = r.ckpt.Sums, r.ckpt.Sums.Last
	return nil
}

// walk reads the records from pos on, up to the first bad one. Published
// records go into the index, the others become pending.
func (r *recovery) walk() error {
	v := r.v
	w, err := format.NewWalker(v.dat(), needle.V3, r.pos)
	if err != nil {
		return err
	}
	for {
		rec, err := w.Next()
		if err == nil {
			err = r.check(w, rec)
		}
		if err != nil {
			return r.stop(err)
		}
		row := format.Row{Key: w.Needle.Key, Offset: r.pos, Size: needle.ParseHeader(rec).Size}
		if w.Needle.Tombstone {
			row.Size = -1
		}
		r.pos += int64(len(rec))
		r.last = w.Needle.AppendedAt
		v.appended = r.last
		if r.pos > r.ckpt.Committed { // the checkpoint has the sums of what is before, which may be damaged by now
			v.sums = v.sums.Extend(rec)
		}
		r.take(row)
	}
}

// check returns an error unless rec, at pos, is a record that we wrote there
// and not left over from something else.
func (r *recovery) check(w *format.Walker, rec []byte) error {
	if err := w.Needle.DecodeStrict(rec); err != nil || r.pos < r.ckpt.Durable {
		return err
	}
	if w.Needle.AppendedAt <= r.last {
		return errors.New("append time does not increase")
	}
	if w.Needle.Cookie != 0 {
		return nil
	}
	// If the sector that ends 8 bytes into the record did not reach the disk, the
	// cookie is lost. No checksum covers it, and the file that the record replaces
	// could no longer be found.
	before, err := r.cookie(w.Needle.Key)
	if err == nil && before != 0 {
		err = errors.New("the cookie differs from that of the key's previous record")
	}
	return err
}

// cookie returns the cookie of the newest record of key before pos, or 0 if
// there is none. Writers accept no record with another cookie.
func (r *recovery) cookie(key volume.Key) (volume.Cookie, error) {
	at := r.index.Get(key).Offset()
	if row, ok := r.v.newest[key]; ok {
		at = row.Offset
	}
	if at == 0 {
		return 0, nil
	}
	if d := r.v.dat().(*data); d.InShards(at) {
		return d.head.Load().Cookie(at), nil
	}
	var h [needle.HeaderSize]byte
	if _, err := r.v.dat().ReadAt(h[:], at); err != nil {
		return 0, &format.ReadError{Err: err}
	}
	return needle.ParseHeader(h[:]).Cookie, nil
}

// take enters a good record. It counts as published if the checkpoint says so
// or if it has a row in .idx: rows are written for published records only.
func (r *recovery) take(row format.Row) {
	v := r.v
	hinted := len(r.rest) > 0 && r.rest[0] == row
	if hinted {
		r.rest = r.rest[1:]
	}
	if !hinted && r.pos > r.ckpt.Committed {
		r.rest = nil
		v.pending = append(v.pending, pendingRow{row, v.sums.Last, r.last})
		v.newest[row.Key] = row
		return
	}
	v.counts.Enter(r.index, row)
	if hinted && len(v.rows) == 0 {
		r.rows++
	} else {
		v.rows = row.Append(v.rows)
	}
	v.committed, v.published, v.shown = r.pos, r.last, v.sums.Last
}

// stop decides what a bad record at pos, or the end of the file, means. Bytes
// that are known to have been durable are never cut: damage there is for
// another copy to repair.
func (r *recovery) stop(err error) error {
	if errors.Is(err, format.ErrEnd) && r.pos >= r.ckpt.Durable {
		return nil
	}
	if format.IsReadError(err) {
		return err
	}
	proven := r.ckpt.Boot == 0 && len(r.rest) > 0 && r.rest[0].Offset == r.pos
	if r.pos < r.ckpt.Durable || proven {
		return &volume.CorruptError{Volume: r.v.id, Offset: r.pos, Reason: "committed record: " + err.Error()}
	}
	r.v.log.Info("cutting off a torn tail", "volume", r.v.id, "offset", r.pos, "reason", err)
	return nil
}

// finish makes the files match what is in memory.
func (r *recovery) finish() error {
	v := r.v
	v.files.Store(newFiles(v.dat(), r.index))
	if v.Failed() != nil { // its files stay as they are
		return r.trim()
	}
	v.end, v.durable = r.pos, r.pos
	v.clock = v.appended
	if v.appended > 0 {
		v.modified = time.Unix(0, int64(v.appended))
	}
	if boot := r.ckpt.Boot; boot != 0 {
		v.doubtful = boot != format.BootHash(v.opts.Boot)
		if v.doubtful || v.opts.Sync == SyncOS {
			v.boot = boot
		}
	}
	v.idxSize = r.rows * format.RowSize
	v.idxSynced = min(v.idxSize, r.ckpt.Rows*format.RowSize)
	v.saved = r.ckpt.Durable
	v.tried.Store(r.ckpt.Durable)
	changed, err := cutFile(v.dat(), r.pos)
	if err != nil {
		return fmt.Errorf("cut .dat: %w", err)
	}
	idxChanged, err := cutFile(v.idx, v.idxSize)
	if err != nil {
		return fmt.Errorf("cut .idx: %w", err)
	}
	if !changed && !idxChanged && r.pos == r.ckpt.Durable && len(v.rows) == 0 && v.boot == r.ckpt.Boot {
		return nil
	}
	v.noted = 0
	// What was found may only be in the page cache, left by a process that was
	// killed. It has to be synced before it counts as durable.
	if err := v.dat().Sync(); err != nil {
		return r.unsynced(err)
	}
	if err := v.syncAndCheckpoint(); err != nil {
		v.log.Warn("could not write a checkpoint after recovery", "volume", v.id, "err", err)
	}
	return nil
}

// unsynced ends the copy because what recovery found could not be synced (rule R5).
// The next run would find the same bytes in the page cache, and its fsync would
// succeed. What the checkpoint covers was durable before, and so was every record
// with a row.
func (r *recovery) unsynced(err error) error {
	v := r.v
	v.durable = max(r.ckpt.Durable, v.committed)
	_ = v.fail(fmt.Errorf("sync the data recovered after a crash: %w", err)) // it is still opened, for reads
	v.trusted = v.trust()
	return r.trim()
}

// trim reduces a copy that failed, now or in an earlier run, to what was
// durable then. Anything beyond that may only be in the page cache.
func (r *recovery) trim() error {
	v := r.v
	v.idxSize = r.rows * format.RowSize
	v.Publish(v.trusted.Committed)
	end := v.committed
	for _, p := range v.pending {
		if e := p.End(needle.V3); e <= v.trusted.Durable {
			end = e
		}
	}
	v.shrinkLocked(end) // nobody else knows v yet
	v.durable, v.clock = end, v.appended
	return nil
}

// cutFile cuts f to size and reports whether it was longer.
func cutFile(f vfs.File, size int64) (bool, error) {
	now, err := f.Size()
	if err != nil || now <= size {
		return false, err
	}
	return true, f.Truncate(size)
}
