package store

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// Epoch files are small and change rarely, so none is kept open.

// SetEpochs durably replaces the epoch list. An empty copy takes on the generation of the last entry; one with records
// must already have that generation, else the error is volume.ErrStale. A full disk (volume.ErrNoSpace) or a lack of
// descriptors (ErrUnavailable) before the new file is in place leaves the old list. Any other failure to write the list
// fails the copy.
func (v *Volume) SetEpochs(epochs []volume.EpochStart) error {
	v.checkpoints.mu.Lock()
	defer v.checkpoints.mu.Unlock()
	defer v.dir.AwaitTurn()() // limits how many volumes write to the directory at once
	if err := v.checkWritable(); err != nil {
		return err
	}
	if err := v.dir.CheckWritable(); err != nil {
		return err
	}
	epochs = slices.Clone(epochs)
	if n := len(epochs); n > 0 {
		if err := v.setGeneration(epochs[n-1].Generation); err != nil {
			return err
		}
	}
	renamed, err := replaceFile(v.opts.FS, v.base+format.ExtCopy, format.EncodeCopyFile(v.id, v.copy, epochs))
	switch {
	case err != nil && !renamed && volumedir.TransientKind(err) != nil:
		return fmt.Errorf("replace epochs of volume %d: %w", v.id, volumedir.Classify(err))
	case vfs.NoDescriptors(err): // no fsync has failed, but the new name is not durable
		return v.failUntilReopened(fmt.Errorf("replace epochs: %w", err))
	case err != nil:
		return v.fail(fmt.Errorf("replace epochs: %w", err))
	}
	v.installEpochs(epochs, 0) // the new file has no older entries to skip
	return nil
}

// replaceFile is vfs.Replace, but also reports whether the rename was done.
func replaceFile(fs vfs.FS, path string, data []byte) (renamed bool, err error) {
	if err := vfs.Write(fs, path+".tmp", data); err != nil {
		return false, err
	}
	if err := fs.Rename(path+".tmp", path); err != nil {
		return false, err
	}
	return true, volumedir.SyncDirOf(fs, path)
}

// AddEpoch durably appends one entry to the epoch list. Its generation must fit as for SetEpochs.
// If there is no space nothing changes, and the error is volume.ErrNoSpace, or ErrUnavailable if the
// process has too many open files.
func (v *Volume) AddEpoch(e volume.EpochStart) error {
	v.checkpoints.mu.Lock()
	defer v.checkpoints.mu.Unlock()
	defer v.dir.AwaitTurn()() // limits how many volumes write to the directory at once
	if err := v.checkWritable(); err != nil {
		return err
	}
	if err := v.dir.CheckWritable(); err != nil {
		return err
	}
	epochs := v.Epochs()
	if n := len(epochs); n > 0 && e.Epoch <= epochs[n-1].Epoch {
		return fmt.Errorf("%w: volume %d: epoch %d is not newer than %d", volume.ErrStale, v.id, e.Epoch, epochs[n-1].Epoch)
	}
	if err := v.setGeneration(e.Generation); err != nil {
		return err
	}
	f, err := v.opts.FS.OpenFile(v.base+format.ExtCopy, os.O_RDWR)
	switch {
	case volumedir.TransientKind(err) != nil:
		return fmt.Errorf("append epoch to volume %d: %w", v.id, volumedir.Classify(err))
	case err != nil:
		return v.fail(fmt.Errorf("append epoch: %w", err))
	}
	entries := v.skippedEpochs + len(epochs) // the file also has entries of earlier generations
	_, err = f.WriteAt(format.AppendEpoch(nil, e), int64(format.CopyHeaderSize+format.CopyEntrySize*entries))
	if volumedir.IsDiskFull(err) { // an incomplete entry does not count, and the next one overwrites it
		return errors.Join(fmt.Errorf("append epoch to volume %d: %w", v.id, volumedir.Classify(err)), f.Close())
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return v.fail(fmt.Errorf("append epoch: %w", err))
	}
	v.installEpochs(append(slices.Clip(epochs), e), v.skippedEpochs)
	return nil
}

// installEpochs makes epochs the list in memory, once the copy file has it; skipped is the number of older entries in
// that file. It also adds two prefixes of the log to v.prefixes, the committed part and the whole, each with its
// checksum. By these a copy that drops out at this epoch is recognised later, even after a compaction. Last, a new
// epoch ends the doubt whether a reboot has lost unsynced appends.
func (v *Volume) installEpochs(epochs []volume.EpochStart, skipped int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.epochs, v.skippedEpochs = epochs, skipped
	if n := len(epochs); n > 0 {
		generation := epochs[n-1].Generation
		v.prefixes = v.prefixes.with(Prefix{generation, v.committed, v.committedSum})
		v.prefixes = v.prefixes.with(Prefix{generation, v.end, v.sums.Last})
	}
	if v.mayLackWrites {
		v.mayLackWrites = false
		v.checkpoints.boot, v.checkpoints.committed = format.NoBoot, outdated // makes Close write a checkpoint without that doubt
	}
}

// setGeneration durably makes the super block and the checkpoint say generation g, of which they hold
// the lower 16 bits as the revision. Only a copy without records can change its generation.
func (v *Volume) setGeneration(g uint32) error {
	super := v.super
	if super.Revision == uint16(g) && !v.checkpoints.hasOldRevision {
		return nil
	}
	if v.End() != format.SuperBlockSize {
		return fmt.Errorf("%w: volume %d has records of revision %d and cannot change to generation %d", volume.ErrStale, v.id, super.Revision, g)
	}
	super.Revision = uint16(g)
	b := super.Encode()
	// Only the two bytes of the revision are written: whatever a crash makes of them, the super
	// block stays readable.
	if _, err := v.dat().WriteAt(b[4:6], 4); err != nil {
		return v.fail(fmt.Errorf("set generation %d: %w", g, err))
	}
	if err := v.syncFile(&v.datSync, v.dat()); err != nil {
		return fmt.Errorf("set generation %d: %w", g, err)
	}
	v.mu.Lock()
	v.super.Revision = super.Revision
	v.sums = format.Sums{}.Extend(b[:])
	v.committedSum = v.sums.Last
	v.mu.Unlock()
	v.checkpoints.hasOldRevision = true
	if err := v.checkpoints.lower(format.SuperBlockSize); err != nil { // writes a checkpoint with the new super block
		err = fmt.Errorf("set generation %d: %w", g, err)
		if volumedir.TransientKind(err) != nil {
			return err // recovery can deal with the old checkpoint, see isGenerationHalfSet
		}
		return v.fail(err)
	}
	return nil
}

// isGenerationHalfSet reports whether .dat, of size bytes, differs from checkpoint c only because
// setGeneration was interrupted: both are empty, and their super blocks are equal but for the
// revision.
func (v *Volume) isGenerationHalfSet(c *format.Checkpoint, size int64) bool {
	was, err := format.DecodeSuperBlock(c.Super[:])
	was.Revision = v.super.Revision
	return err == nil && was == v.super && size == format.SuperBlockSize && c.Durable == format.SuperBlockSize
}

// NewestGeneration returns the generation of the files of v.
func NewestGeneration(v *Volume) uint32 {
	list := v.Epochs()
	if len(list) == 0 {
		return 0
	}
	return list[len(list)-1].Generation
}

// NewestEpoch returns the newest epoch that v has made durable.
func NewestEpoch(v *Volume) volume.Epoch {
	list := v.Epochs()
	if len(list) == 0 {
		return 0
	}
	return list[len(list)-1].Epoch
}
