package store

import (
	"context"
	"errors"
	"fmt"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
	"weedd/volume/store/reader"
	"weedd/volume/store/volumedir"
)

// punchStep is how much space is freed in one call: appends to the file wait meanwhile.
const punchStep = 16 << 20

// restoreSync is how much Restore writes between two fsyncs. The fsyncs of appends have
// to wait for these.
const restoreSync = 4 << 20

// Shed frees the space of the part of .dat that is in shards. From then on, reads get
// that part from the shards, here or on other nodes. All shards that this copy has to
// store must be here. Called again, it finishes what an error left undone.
func (cd *Coder) Shed() (err error) {
	_, done := cd.mu.lockFor(context.Background())
	defer done()
	defer cd.explain(&err, "free the part of volume %d that is in shards")
	if err := cd.v.checkWritable(); err != nil {
		return err
	}
	set := cd.shards.Load()
	if !set.Usable() {
		return fmt.Errorf("%w: the copy has no shards", volume.ErrStale)
	}
	d := cd.v.dat()
	if lost := set.Lost(); lost != 0 && d.Prefix() == nil { // without a Prefix, .dat is still whole
		return fmt.Errorf("%w: shards %v are lost", volume.ErrUnavailable, format.ShardList(lost))
	}
	// An earlier write of the mark may have failed. It must be on disk before any space is freed.
	if err := cd.Location().Replace(format.ExtShardMark, set.Encode()); err != nil {
		return err
	}
	defer cd.dir.CheckSoon() // uploads may wait for the space
	return cd.releasePrefix(set)
}

// releasePrefix makes reads get the first part of the data file from the shards, and frees its space. It
// first renames the file to .wlog, because a file that is named .dat must be whole. It also writes the
// files with which SeaweedFS could read the shards.
func (cd *Coder) releasePrefix(set *reader.Shards) error {
	if err := cd.renameDat(format.ExtDat, format.ExtLog); err != nil {
		return err
	}
	before := cd.v.dat().SetPrefix(set)
	if before == nil { // .dat was whole until now
		cd.v.image.savedRows.Store(0) // makes a new image of the index due: a start cannot check one that ends within the shards
		cd.log.Info("the beginning of the volume is now only in shards", "volume", cd.id, "copy", cd.copy, "bytes", set.End())
	}
	return errors.Join(cd.v.handback.writeFiles(set), cd.punchPrefix(set, punchStep))
}

// punchPrefix frees the space of what is in shards, step bytes at a time.
func (cd *Coder) punchPrefix(set *reader.Shards, step int64) error {
	f := cd.v.dat().File
	for at := int64(0); at < set.End(); at += step {
		if err := f.Punch(at, min(step, set.End()-at)); err != nil {
			return err
		}
	}
	return nil
}

// renameDat durably changes the suffix of the data file. If an earlier call has renamed the file
// already, it only syncs the directory.
func (cd *Coder) renameDat(from, to string) error {
	fs := cd.opts.FS
	if err := cd.dir.CheckPresent(); err != nil {
		return err
	}
	before, err := vfs.Exists(fs, cd.base+from)
	if err != nil {
		return err
	}
	after, err := vfs.Exists(fs, cd.base+to)
	switch {
	case err != nil:
		return err
	case before && after:
		return fmt.Errorf("%w: both %s%s and %s; another program has created one of them", volume.ErrExists, cd.base, from, to)
	case !before && !after: // it is being written back, see writeback.go
		return fmt.Errorf("%w: %s%s was removed", volume.ErrUnavailable, cd.base, from)
	case before:
		cd.v.checkpoints.mu.Lock() // keeps out OpenSnapshot, which tries one name after the other and could miss both
		err = fs.Rename(cd.base+from, cd.base+to)
		cd.v.checkpoints.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return volumedir.SyncDirOf(fs, cd.base)
}

// Restore writes back into .dat the part that was shed, and checks each MiB against its
// checksum. throttle, if it is not nil, is called before each. After an error nothing has
// changed. The shards stay.
//
// It then removes the files that let SeaweedFS read the shards, renames the file from .wlog to .dat, and
// switches reads over to it. If the writing or the removal fails, it frees that part again.
func (cd *Coder) Restore(ctx context.Context, throttle func(n int) error) (err error) {
	ctx, done := cd.mu.lockFor(ctx)
	defer done()
	defer cd.explain(&err, "restore the beginning of volume %d from shards")
	if err := cd.v.checkWritable(); err != nil {
		return err
	}
	d := cd.v.dat()
	set := d.Prefix()
	if set == nil && cd.shards.Load() != nil { // the file is whole, but the name .dat may not be durable yet
		return cd.renameDat(format.ExtLog, format.ExtDat)
	}
	if set == nil { // the copy has no shards
		return nil
	}
	if err := errors.Join(cd.dir.CheckWritable(), cd.dir.CheckSpace("the whole copy and a compaction", set.End()+cd.dir.Kept())); err != nil {
		return err
	}
	err = cd.writePrefixBack(ctx, d, set, throttle)
	if err == nil {
		err = cd.v.handback.removeFiles()
	}
	if err != nil {
		if cd.v.Failed() == nil { // free what was written back, as Restore may never be called again
			err = errors.Join(err, cd.releasePrefix(set))
		}
		return err
	}
	if err := cd.renameDat(format.ExtLog, format.ExtDat); err != nil {
		return err
	}
	d.SetPrefix(nil)
	cd.log.Info("the beginning of the volume was restored from shards", "volume", cd.id, "copy", cd.copy, "bytes", set.End())
	return nil
}

// writePrefixBack reads the first part of .dat from the shards, checks each MiB, and writes it into the
// hole of d. After every restoreSync bytes it syncs them, and reads them back from the disk.
func (cd *Coder) writePrefixBack(ctx context.Context, d *reader.Dat, set *reader.Shards, throttle func(n int) error) error {
	from := &prefixVerifier{ctx: ctx, v: cd.v, dat: d, sums: set.Checkpoint.Sums, throttle: throttle}
	for at, synced := int64(0), int64(0); at < set.End(); {
		if err := from.load(at); err != nil {
			return err
		}
		cd.dir.CountWrite(int64(len(from.buf)))
		if _, err := d.File.WriteAt(from.buf, at); err != nil {
			return err
		}
		at += int64(len(from.buf))
		if at-synced >= restoreSync || at == set.End() {
			if err := cd.v.syncFile(&cd.v.datSync, d); err != nil {
				return err
			}
			if err := from.readBack(d.File, synced, at); err != nil {
				return err
			}
			synced = at
		}
	}
	return nil
}

// RemoveShards removes the shards of a copy that has all of .dat, and everything that was
// made with them. Without shards it does nothing.
// It first makes sure that the data file is durably named .dat, since without shards a start would not
// find a .wlog.
func (cd *Coder) RemoveShards() (err error) {
	_, done := cd.mu.lockFor(context.Background())
	defer done()
	defer cd.explain(&err, "remove shards of volume %d")
	set := cd.shards.Load()
	if set == nil {
		return nil
	}
	if err := cd.v.checkWritable(); err != nil {
		return err
	}
	if !cd.v.isWhole() {
		return fmt.Errorf("%w: its first %d bytes are only in shards", volume.ErrStale, set.End())
	}
	if err := cd.renameDat(format.ExtLog, format.ExtDat); err != nil {
		return err
	}
	return cd.removeShards()
}

// removeShards removes all shards and then their mark. It first writes a mark that names no shards, so
// that a crash in between leaves none that seem to be lost.
func (cd *Coder) removeShards() error {
	set := cd.shards.Load()
	if set.Usable() {
		unfinished := &reader.Shards{ShardMark: set.ShardMark}
		unfinished.Stored, unfinished.Sums, unfinished.Cookieless = 0, nil, nil
		if err := cd.Location().Replace(format.ExtShardMark, unfinished.Encode()); err != nil {
			return err
		}
		cd.shards.Store(unfinished)
		set.Discard()
	}
	if err := errors.Join(cd.dir.CheckPresent(), cd.Location().RemoveShards(format.AllShards)); err != nil {
		return err
	}
	if err := cd.Location().Remove(format.ExtShardMark, format.ExtOtherDeleted); err != nil {
		return err
	}
	cd.shards.Store(nil)
	return nil
}

// ignoreOutdatedShards runs before recovery. If the shards were made of another .dat, it marks them as
// unfinished, so that cleanUp removes them. That happens when a release that does not know shards has
// compacted the copy.
func (cd *Coder) ignoreOutdatedShards() {
	set := cd.shards.Load()
	if !set.Usable() || set.Checkpoint.Super == cd.v.super.Encode() {
		return
	}
	cd.log.Warn("removing shards that date from before a compaction", "volume", cd.id, "copy", cd.copy)
	cd.shards.Store(new(reader.Shards))
	set.Discard()
}

// cleanUp runs after recovery. It finishes the work on the shards that the last run has left.
// Nothing depends on it, so an error is only logged, and the next start tries again.
func (cd *Coder) cleanUp() {
	set := cd.shards.Load()
	if set == nil || cd.v.Failed() != nil {
		return
	}
	if err := cd.finishInterrupted(set); err != nil {
		cd.log.Warn("could not finish interrupted work on a volume's shards", "volume", cd.id, "err", err)
	}
}

// finishInterrupted finishes the work on the shards that a crash has interrupted. It removes the shards
// that the mark of set does not name. If the first part of .dat is only in shards, it also repeats the
// last steps of Shed: it writes the files for SeaweedFS, and frees that part.
func (cd *Coder) finishInterrupted(set *reader.Shards) error {
	if set.Unfinished() {
		return cd.removeShards()
	}
	set.Checkpoint.Sums = cd.v.sumsAtLocked(set.End(), set.Checkpoint.Sums.Last) // the same sums, but sharing memory with those of the volume
	if err := cd.Location().RemoveShards(set.All() &^ set.Stored); err != nil {
		return err
	}
	if cd.v.isWhole() {
		return nil
	}
	return errors.Join(cd.v.handback.writeFiles(set), cd.punchPrefix(set, set.End()))
}

// hasLostShardMark reports whether the copy has shards whose mark is missing on disk; missing looks for
// a file. A Switch removes the mark on purpose, just before it discards the shards, so only a look under
// the lock of the coder is reliable. If that lock is taken, the previous verdict stands: whether files
// of the copy were already known to be removed.
func (cd *Coder) hasLostShardMark(missing func(ext string) bool) bool {
	lost := func() bool { return cd.shards.Load().Usable() && missing(format.ExtShardMark) }
	if !lost() {
		return false
	}
	if !cd.mu.TryLock() {
		return cd.v.removed.Load() != nil
	}
	defer cd.mu.Unlock()
	return lost()
}
