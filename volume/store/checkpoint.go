package store

import (
	"fmt"
	"math"
	"sync/atomic"

	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// checkpointer writes the checkpoints of one copy.
type checkpointer struct {
	*env
	v *Volume

	triedAt atomic.Int64 // End at the last attempt to make a checkpoint

	// mu guards the fields below. It is held while a checkpoint is made, and while anything that
	// a checkpoint records changes other than by appends.
	mu        iolock.Mutex
	durable   int64  // durable length of the checkpoint on disk
	committed int64  // committed length of that checkpoint; or outdated
	idxSynced int64  // bytes of .idx that are on disk
	boot      uint64 // see format.Checkpoint.Boot; only the writer changes it, so Append reads it without mu
	// hasOldRevision says that the checkpoint on disk is from before setGeneration. No record may follow until it is replaced.
	hasOldRevision bool
}

// outdated is a value of checkpointer.committed that no log has. It makes Close write a checkpoint.
const outdated = 0

// Checkpoint syncs .dat and .idx and notes what is then known for certain, so that
// the next Open need not check it again. The writer can go on meanwhile; what it
// appends is left to the next checkpoint.
func (v *Volume) Checkpoint() error {
	v.checkpoints.mu.Lock()
	defer v.checkpoints.mu.Unlock()
	if err := v.checkWritable(); err != nil {
		return err
	}
	return v.checkpoints.makeLocked()
}

// beforeAppend makes a checkpoint if the append at end has to wait for one. That is so for the first
// append of a run with sync "os"; see makeWithBoot. It is also so if Flush, which usually makes the
// checkpoints in parallel with the writer, has fallen far behind.
func (ck *checkpointer) beforeAppend(end int64) error {
	if ck.opts.Sync == SyncOS && ck.boot == format.NoBoot {
		return ck.makeWithBoot()
	}
	return ck.makeIfDue(end, overdueAt)
}

// makeIfDue makes a checkpoint if the log, now of length end, has grown by at least this many bytes
// since the last attempt. It returns an error only if the copy has failed: a missing checkpoint merely
// slows down recovery.
func (ck *checkpointer) makeIfDue(end, bytes int64) error {
	if end-ck.triedAt.Load() < bytes {
		return nil
	}
	ck.triedAt.Store(end)
	if err := ck.v.Checkpoint(); err != nil && ck.v.Failed() == nil {
		ck.log.Warn("could not write a checkpoint; recovery would take longer", "volume", ck.id, "err", err)
	}
	return ck.v.Failed()
}

// cover makes a checkpoint unless the last one covers the damaged record at offset. After a crash, recovery could
// not compute the sums that the record was appended with.
func (ck *checkpointer) cover(offset int64) {
	if offset >= ck.triedAt.Load() {
		_ = ck.makeIfDue(ck.v.End(), 1) // a failure of the copy is in its next report
	}
}

// makeWithBoot makes the first checkpoint of a run with sync "os". It records the boot of the host. If
// recovery finds another boot, it knows that the appends which followed may have been lost with the
// page cache.
func (ck *checkpointer) makeWithBoot() error {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	ck.boot = format.BootHash(ck.opts.Boot)
	err := ck.makeLocked()
	if err != nil {
		ck.boot = format.NoBoot
	}
	return err
}

// makeLocked syncs the files and writes a checkpoint of them.
func (ck *checkpointer) makeLocked() error {
	c, err := ck.syncFiles(false)
	if err != nil {
		return err
	}
	return ck.save(c)
}

// syncFiles fsyncs the appended records and the rows of published ones, and returns the checkpoint
// that describes them. closing says that Close is the caller, which makes an image of the index due
// sooner.
//
// The writer may go on meanwhile, so the order matters. First the rows are written, all of which
// belong to durable records. Then the lengths are noted. The last fsyncs come after that, so they
// cover all that was noted.
func (ck *checkpointer) syncFiles(closing bool) (*format.Checkpoint, error) {
	if _, err := ck.v.syncAppended(); err != nil {
		return nil, err
	}
	if err := ck.v.idx.flush(); err != nil {
		return nil, err
	}
	ck.v.image.capture(closing)
	idx, size := ck.v.idx.current()
	c, err := ck.next(math.MaxInt64) // covers all that is durable
	if err != nil {
		return nil, err
	}
	if ck.opts.Sync == SyncOS { // syncAppended does not fsync in this mode
		if err := ck.v.syncFile(&ck.v.datSync, ck.v.dat()); err != nil {
			return nil, err
		}
	}
	if err := ck.v.syncFile(&ck.v.idx.syncMu, idx); err != nil {
		return nil, err
	}
	ck.idxSynced = size
	c.Rows = size / format.RowSize
	return c, nil
}

// isCurrent reports whether the checkpoint on disk is up to date and no image is due.
func (ck *checkpointer) isCurrent() bool {
	v := ck.v
	v.idx.mu.Lock()
	defer v.idx.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	rowsSinceImage := v.idx.size/format.RowSize - v.image.savedRows.Load()
	return v.end == ck.durable && v.committed == ck.committed && ck.boot == format.NoBoot && rowsSinceImage < imageAtClose
}

// makeAtClose writes the last checkpoint of a copy, to which nothing will be appended any more. Unlike
// save, it leaves the fsync of the directory to the caller; until then a crash leaves the previous
// checkpoint, which is still valid.
func (ck *checkpointer) makeAtClose() error {
	c, err := ck.syncFiles(true)
	if err != nil {
		return err
	}
	// Boot warns the next start that unsynced appends may be gone. All is synced now, so the warning
	// stays only if an earlier reboot may have lost some.
	if !ck.v.MayLackWrites() {
		c.Boot = format.NoBoot
	}
	if err := ck.dir.CheckWritable(); err != nil {
		return fmt.Errorf("checkpoint of volume %d: %w", ck.id, err)
	}
	tmp := ck.base + format.ExtCheckpoint + ".tmp"
	err = vfs.Write(ck.opts.FS, tmp, c.Encode())
	if err == nil {
		err = ck.opts.FS.Rename(tmp, ck.base+format.ExtCheckpoint)
	}
	if err != nil {
		return fmt.Errorf("checkpoint of volume %d: %w", ck.id, volumedir.Classify(err))
	}
	return nil
}

// save durably replaces the checkpoint file by c, and remembers its lengths.
func (ck *checkpointer) save(c *format.Checkpoint) error {
	if err := ck.dir.CheckWritable(); err != nil {
		return fmt.Errorf("checkpoint of volume %d: %w", ck.id, err)
	}
	ck.committed = outdated // after an error either checkpoint may be on disk, so Close must write one
	if err := vfs.Replace(ck.opts.FS, ck.base+format.ExtCheckpoint, c.Encode()); err != nil {
		return fmt.Errorf("checkpoint of volume %d: %w", ck.id, volumedir.Classify(err))
	}
	ck.durable, ck.committed = c.Durable, c.Committed
	ck.hasOldRevision = false
	ck.triedAt.Store(c.Durable)
	return nil
}

// next returns a checkpoint of the log as it is now, with a durable length of end at most. It counts
// only the rows of .idx that were synced. Its checksums are those of the bytes as they were appended,
// not as read back: copies are compared by them, and the file may be damaged by now.
func (ck *checkpointer) next(end int64) (*format.Checkpoint, error) {
	v := ck.v
	v.mu.Lock()
	defer v.mu.Unlock()
	c := &format.Checkpoint{
		Volume: ck.id, Copy: ck.copy, Super: v.super.Encode(), Durable: min(v.durable, end), Committed: v.committed,
		Rows: ck.idxSynced / format.RowSize, Appended: v.lastPublishedTime, Boot: ck.boot, Sums: v.sumsAtLocked(v.committed, v.committedSum),
	}
	if c.Committed > c.Durable { // records were published that Truncate is about to remove
		return nil, fmt.Errorf("%w: checkpoint of volume %d: %d bytes are committed, but only %d would be kept", volume.ErrStale, ck.id, c.Committed, c.Durable)
	}
	return c, nil
}

// lower writes a checkpoint that covers end bytes at most.
func (ck *checkpointer) lower(end int64) error {
	c, err := ck.next(end)
	if err != nil {
		return err
	}
	return ck.save(c)
}

// resetLocked takes on c, the checkpoint of the files that a compaction has put in place.
func (ck *checkpointer) resetLocked(c *format.Checkpoint) {
	ck.durable, ck.committed = c.Durable, outdated
	ck.idxSynced = c.Rows * format.RowSize
	ck.boot = format.NoBoot
	ck.triedAt.Store(c.Durable)
}

// sumsAtLocked returns the sums of the first end bytes of .dat, whose checksum the caller gives as
// sum. It reads nothing of the file.
func (v *Volume) sumsAtLocked(end int64, sum uint32) format.Sums {
	n := end / format.SumBlock
	return format.Sums{Blocks: v.sums.Blocks[:n:n], Last: sum, End: end}
}
