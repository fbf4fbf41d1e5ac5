package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// Compaction is volume.Compaction. Its Epoch is stored with new files that are
// ready, and has no other use here.
type Compaction = volume.Compaction

func isSameCompaction(a, b Compaction) bool {
	return a.Epoch == b.Epoch && a.Generation == b.Generation && a.At == b.At && a.Clock.Equal(b.Clock)
}

const (
	maxTailLeft    = 1 << 20 // bytes that may be left for FinishCompaction
	tailRounds     = 8       // passes at most, each over what was appended during the one before
	maxClockAhead  = time.Minute
	maxExpiryGrace = time.Hour
)

// Compactor compacts one copy. Compact builds new files without the garbage, FinishCompaction
// makes them ready, and Switch puts them in the place of the old ones.
type Compactor struct {
	*env
	v *Volume

	mu    workLock         // held while new files are built, made ready, put in place or removed
	build *compactionBuild // guarded by mu; nil if no new files are open

	// These are set under mu, and read without it.
	ready    atomic.Pointer[format.CompactionMark] // nil unless new files are ready
	building atomic.Pointer[buildSize]             // of the build; nil without one
	progress atomic.Int64                          // bytes of .dat that the build has processed
}

// Compact builds new files next to those of the volume: the records that are live
// at c.At, in file order, then all that follow, as far as they are committed when
// it gets there. It may take long. When ctx ends, and on every error, what was
// built is removed. Appends, publishes and reads go on meanwhile.
//
// Called again with the same c it continues up to what is committed by then, and
// does nothing once the files are ready. With another c it starts over, unless
// files are ready, which is volume.ErrExists.
//
// repair, if it is not nil, fetches a record that fails its check from another
// copy. It returns a whole record of that length, or an error. volume.ErrCorrupt
// means that no copy has a good one: the record is then copied as it is, as
// happens without repair. Any other error ends Compact. A repaired record is
// corrected in the old file as well. If the disk has no space the error is
// volume.ErrNoSpace, and only the compaction ends.
//
// Records that are only in shards are read from those, without the ones in c.Gone. If
// one cannot be read although all others respond, the new files mark it as lost.
func (cm *Compactor) Compact(ctx context.Context, c Compaction, repair func(offset, length int64) ([]byte, error)) (err error) {
	ctx, unlock := cm.mu.lockFor(ctx)
	defer unlock()
	if err := cm.checkCompactable(c); err != nil {
		return fmt.Errorf("compact volume %d: %w", cm.id, err)
	}
	if ready := cm.ready.Load(); ready != nil {
		if !isSameCompaction(ready.Compaction, c) {
			return fmt.Errorf("compact volume %d: %w: the files of another compaction are ready", cm.id, volume.ErrExists)
		}
		return nil
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("compact volume %d: %w", cm.id, errors.Join(volumedir.Classify(err), cm.discardBuild()))
		}
	}()
	if cm.build == nil || !isSameCompaction(cm.build.Compaction, c) { // else an earlier call has copied the live records
		if err := cm.beginBuild(c); err != nil {
			return err
		}
		if err := cm.build.copyLive(ctx, repair); err != nil {
			return err
		}
	}
	return cm.build.copyTail(ctx, repair)
}

// checkCompactable returns why c cannot be done, or nil.
func (cm *Compactor) checkCompactable(c Compaction) error {
	if err := cm.v.checkWritable(); err != nil {
		return err
	}
	cm.v.mu.Lock()
	committed, revision := cm.v.committed, cm.v.super.Revision
	cm.v.mu.Unlock()
	switch set := cm.v.coder.shards.Load(); {
	case set != nil && (set.Unfinished() || c.At < set.End()):
		return fmt.Errorf("%w: the shards of the volume are being made or removed, or end after offset %d", volume.ErrStale, c.At)
	case uint16(c.Generation) != revision+1: // the revision is the lower 16 bits of the generation
		return fmt.Errorf("%w: generation %d does not follow revision %d", volume.ErrStale, c.Generation, revision)
	case c.At < format.SuperBlockSize || c.At > committed:
		return fmt.Errorf("%w: offset %d is outside the %d committed bytes", volume.ErrStale, c.At, committed)
	case c.Clock.After(cm.opts.Now().Add(maxClockAhead)):
		return fmt.Errorf("%w: the given time, %s, is more than %s ahead of this node's clock", volume.ErrBadRequest, c.Clock, maxClockAhead)
	}
	return nil
}

// beginBuild discards any earlier build, and starts one for c: it creates the new files, with only the
// super block in them.
func (cm *Compactor) beginBuild(c Compaction) error {
	if err := errors.Join(cm.discardBuild(), cm.removeReadyMark()); err != nil {
		return err
	}
	if err := cm.dir.CheckPresent(); err != nil {
		return err
	}
	if err := cm.checkSpace(); err != nil {
		return err
	}
	cm.v.mu.Lock()
	super := cm.v.super
	size := &buildSize{leftOut: cm.v.demandLocked().Frees} // the present garbage is not copied
	cm.v.mu.Unlock()
	shards, err := newRewriter(cm.v, c.MissingShards) // nil unless some records are only in shards
	if err != nil {
		return err
	}
	b := &compactionBuild{
		Compaction: c, env: cm.env, old: cm.v, progress: &cm.progress, size: size, shards: shards,
		pos: format.SuperBlockSize, rows: rowReader{v: cm.v}, walker: format.Walker{F: cm.v.dat(), Version: needle.V3},
	}
	cm.build = b
	cm.building.Store(size)
	cm.progress.Store(0)
	if b.dat.File, err = cm.opts.FS.OpenFile(cm.base+format.ExtNewDat, vfs.Anew); err != nil {
		return err
	}
	if b.idx.File, err = cm.opts.FS.OpenFile(cm.base+format.ExtNewIdx, vfs.Anew); err != nil {
		return err
	}
	super.Revision = uint16(c.Generation)
	front := super.Encode()
	b.sums = b.sums.Extend(front[:])
	return b.dat.Append(front[:])
}

// checkSpace returns volume.ErrNoSpace if the new files would not fit next to the old ones. It first
// tries a cheap estimate from the counts. That includes tombstones, which may be most of the volume,
// so if it is too high the live records are added up.
func (cm *Compactor) checkSpace() error {
	space, err := cm.opts.FS.Space(cm.dir.Path)
	if err != nil {
		return err
	}
	fits := func(need int64) bool { return volume.SpaceToCompact(need, space.All) <= space.Free }
	if fits(cm.v.demand().Needs) {
		return nil
	}
	need := int64(format.SuperBlockSize)
	for _, p := range cm.v.files.Load().Index.Live() {
		need += needle.Length(p.Size(), needle.V3) + format.RowSize
	}
	if fits(need) {
		return nil
	}
	return volumedir.NoSpaceError("the new files", need, volume.SpaceToCompact(need, space.All)-uint64(need), space.Free)
}

// FinishCompaction copies the rest up to end, which must be both End and
// Committed; nothing may be appended meanwhile. It makes the new files durable,
// and with them the mark that they are ready: a promise that Switch can be done,
// even after a restart. It returns the length of the new .dat and its CRC-32C; if
// these are equal on two copies, so are the files. Called again it returns the
// same. After an error the new files are gone.
func (cm *Compactor) FinishCompaction(end int64) (length int64, sum uint32, err error) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if m := cm.ready.Load(); m != nil {
		if m.End != end {
			return 0, 0, fmt.Errorf("finish compaction of volume %d: %w: new files are ready for its first %d bytes, not %d", cm.id, volume.ErrStale, m.End, end)
		}
		return m.Checkpoint.Committed, m.Checkpoint.Sums.Last, nil
	}
	if err := cm.v.checkWritable(); err != nil {
		return 0, 0, err
	}
	m, err := cm.finishBuild(end)
	if err != nil {
		return 0, 0, fmt.Errorf("finish compaction of volume %d: %w", cm.id, errors.Join(volumedir.Classify(err), cm.removeReadyMark(), cm.discardBuild()))
	}
	cm.ready.Store(m)
	return m.Checkpoint.Committed, m.Checkpoint.Sums.Last, nil
}

// finishBuild copies the records up to end, syncs the new files, and durably writes the mark that they
// are ready. It returns that mark.
func (cm *Compactor) finishBuild(end int64) (*format.CompactionMark, error) {
	b := cm.build
	if b == nil {
		return nil, fmt.Errorf("%w: no new files were built", volume.ErrStale)
	}
	cm.v.mu.Lock()
	logEnd, committed, super := cm.v.end, cm.v.committed, cm.v.super
	cm.v.mu.Unlock()
	if end != logEnd || end != committed {
		return nil, fmt.Errorf("%w: asked to finish at %d, but the volume ends at %d and %d bytes are committed", volume.ErrStale, end, logEnd, committed)
	}
	if err := b.copyUpTo(context.Background(), end, nil); err != nil { // no repairs: writes are waiting
		return nil, err
	}
	if err := errors.Join(b.dat.Sync(), b.idx.Sync()); err != nil {
		return nil, err
	}
	super.Revision = uint16(b.Generation)
	m := &format.CompactionMark{Compaction: b.Compaction, End: end, Checkpoint: format.Checkpoint{
		Volume: cm.id, Copy: cm.copy, Super: super.Encode(), Durable: b.dat.Size, Committed: b.dat.Size,
		Rows: b.idx.Size / format.RowSize, Appended: b.lastAppendTime, Sums: b.sums,
	}}
	return m, cm.Location().Replace(format.ExtReady, m.Encode())
}

// CompactionProgress is how many bytes of .dat the last Compact has processed. It rises
// as long as there is progress.
func (cm *Compactor) CompactionProgress() int64 { return cm.progress.Load() }

// Prepared returns the compaction whose new files are ready, the length of
// their .dat and its CRC-32C. They stay ready over a restart, until Switch or
// DropCompaction.
func (cm *Compactor) Prepared() (c Compaction, length int64, sum uint32, ok bool) {
	m := cm.ready.Load()
	if m == nil {
		return Compaction{}, 0, 0, false
	}
	return m.Compaction, m.Checkpoint.Committed, m.Checkpoint.Sums.Last, true
}

// lockIfIdle takes mu and reports true, unless a compaction is under way or its files are ready.
func (cm *Compactor) lockIfIdle() bool {
	if !cm.mu.TryLock() {
		return false
	}
	if cm.build != nil || cm.ready.Load() != nil {
		cm.mu.Unlock()
		return false
	}
	return true
}

// DropCompaction removes the new files, ready or not; if there are none it does nothing. It waits for
// a running Compact, so the caller should cancel that first. It must not be called once the cluster
// may have decided to switch to these files.
func (cm *Compactor) DropCompaction() error {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	ready := cm.ready.Load() != nil
	if cm.build == nil && !ready {
		return nil
	}
	if ready {
		if err := cm.v.checkWritable(); err != nil {
			return err // the copy may have failed in the middle of a switch, which needs these files
		}
		if err := cm.removeReadyMark(); err != nil {
			return fmt.Errorf("drop compaction of volume %d: %w", cm.id, err)
		}
		cm.ready.Store(nil)
	}
	if err := errors.Join(cm.discardBuild(), removeNewFiles(cm.opts.FS, cm.base)); err != nil {
		return fmt.Errorf("drop compaction of volume %d: %w", cm.id, err)
	}
	return nil
}

// close is called when the volume is closed. It cancels Compact and discards what that has built.
// Files that are ready stay.
func (cm *Compactor) close() error {
	cm.mu.cancelAndLock()
	defer cm.mu.Unlock()
	return cm.discardBuild()
}

// discardBuild closes the new files, and removes them unless they are ready.
func (cm *Compactor) discardBuild() error {
	b := cm.build
	if b == nil {
		return nil
	}
	cm.build = nil
	cm.building.Store(nil)
	err := errors.Join(b.dat.Close(), b.idx.Close())
	if cm.ready.Load() != nil {
		return err
	}
	return errors.Join(err, removeNewFiles(cm.opts.FS, cm.base))
}

// removeNewFiles removes new files that are not ready.
func removeNewFiles(fs vfs.FS, base string) error {
	var errs []error
	for _, ext := range []string{format.ExtNewDat, format.ExtNewIdx} {
		if err := fs.Remove(base + ext); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
