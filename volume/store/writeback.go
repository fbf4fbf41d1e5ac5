package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// Another program, or a person, may remove or replace the files of a copy while it is in
// use. Reads and writes go on in the open files, and all of it would be gone at the next
// start. These may be the last good bytes of the volume, so they are written back under
// their names. That needs neither another copy nor a master.

const (
	// fileCheckEvery is how often the files of some copies are checked.
	fileCheckEvery = 2 * time.Second
	// A check takes so many copies of a directory: few while its names stay as they are, and many
	// until all were checked since the names changed.
	fewFileChecks, manyFileChecks = 16, 256
)

// fileGuard puts the files of a Store's copies back.
type fileGuard struct {
	fs    *vfs.Tracker
	store *Store
}

// run checks the files of some copies in d every fileCheckEvery, until ctx ends. It calls changed when
// the Health of a copy has changed. Each check runs in a goroutine of its own, so that run can return
// although the disk hangs.
func (g fileGuard) run(ctx context.Context, d *volumedir.Dir, changed func()) {
	due := dueCopies{dir: d, all: pace.Sweep[*Volume]{List: func() []*Volume {
		return slices.DeleteFunc(ofKind[*Volume](g.store.allOpen()), func(v *Volume) bool { return v.dir != d })
	}}}
	var incomplete []*Volume
	for pause := pace.UntilTick(fileCheckEvery); ; {
		if !pace.Sleep(ctx, pause) {
			return
		}
		began, done := time.Now(), make(chan []*Volume, 1)
		go func() {
			g.store.opts.cuts.settle(d) // it needs no loop of its own
			done <- g.check(ctx, d, due.next(incomplete), changed)
		}()
		select {
		case incomplete = <-done:
			pause = pace.UntilTick(fileCheckEvery)
			if len(incomplete) > 0 { // an attempt that fails may have copied a large file, so the next one waits longer
				pause = max(pause, 4*time.Since(began))
			}
		case <-ctx.Done():
			volumedir.ReturnsInTime(func() { <-done })
			return
		}
	}
}

// dueCopies picks the copies of a directory whose files are checked next. A file that is removed
// or replaced changes the directory's time. One that is truncated is found by the slow round.
type dueCopies struct {
	dir      *volumedir.Dir
	all      pace.Sweep[*Volume]
	modified time.Time // of the directory, before the last fast round began
	fast     bool      // that round is under way
}

// next returns the copies to check now: those in again, and the next ones of the round. If the directory
// was modified, it starts a fast round over all copies. While the directory accepts no writes the round
// does not advance.
func (c *dueCopies) next(again []*Volume) []*Volume {
	if c.dir.CheckFence() != nil {
		return again
	}
	c.fast = c.fast && c.all.Left() > 0 // a fast round ends with its last copy
	if !c.fast {
		if info, err := c.dir.CheckFS().Stat(c.dir.Path); err == nil && !info.Modified.Equal(c.modified) {
			c.modified, c.fast = info.Modified, true
			c.all.Restart()
		}
	}
	n := fewFileChecks
	if c.fast {
		n = manyFileChecks
	}
	due := slices.Clone(again)
	for _, v := range c.all.Next(n) {
		if !slices.Contains(again, v) {
			due = append(due, v)
		}
	}
	return due
}

// check looks for missing files in all the copies, and only then writes them back. So the reports show
// every affected copy while the first large file is still being copied. It returns the copies that
// need another check.
func (g fileGuard) check(ctx context.Context, d *volumedir.Dir, copies []*Volume, changed func()) (left []*Volume) {
	var incomplete []*Volume
	for _, v := range copies {
		switch {
		case v.closed.Load():
		case d.CheckFence() != nil || ctx.Err() != nil: // cannot be checked now
			left = append(left, v)
		case len(g.findMissing(v)) > 0:
			incomplete = append(incomplete, v)
		}
	}
	for _, v := range incomplete {
		changed()
		if g.restore(ctx, v) != nil {
			left = append(left, v)
		}
	}
	if len(incomplete) > 0 {
		changed()
	}
	return left
}

// heldFiles lists the open files that v cannot do without.
func (g fileGuard) heldFiles(v *Volume) (log, idx *vfs.TrackedFile, shards map[int]*vfs.TrackedFile) {
	log, _ = v.dat().File.(*vfs.TrackedFile)
	rows, _ := v.idx.current()
	idx, _ = rows.(*vfs.TrackedFile)
	shards = map[int]*vfs.TrackedFile{}
	for _, i := range format.ShardList(v.Coding().Here) {
		if f := g.fs.At(v.base + format.ShardExt(i)); f != nil {
			shards[i] = f
		}
	}
	return log, idx, shards
}

// unlinkedFiles lists the open files of v that have lost their names, as when somebody has deleted them; .dat first.
func (g fileGuard) unlinkedFiles(v *Volume) (lost []*vfs.TrackedFile) {
	log, idx, shards := g.heldFiles(v)
	all := []*vfs.TrackedFile{log, idx}
	for _, i := range format.ShardList(format.AllShards) {
		all = append(all, shards[i])
	}
	for _, f := range all {
		if f != nil && f.Orphaned() {
			lost = append(lost, f)
		}
	}
	return lost
}

// findMissing returns the names of the files of v that another program has removed or replaced, for the
// caller to write back, and keeps them in v.removed for Health. It clears v.removed and returns no names in
// two cases. If nothing is missing, v is closed or its whole directory is gone, it only looks for truncated
// files. If a missing file had no open descriptor, its bytes are gone, and v fails.
func (g fileGuard) findMissing(v *Volume) (names []string) {
	var errGone error
	for _, f := range g.unlinkedFiles(v) { // the data file, .idx and shards that have lost their names
		names = append(names, filepath.Base(f.Path()))
		if _, err := f.Size(); errors.Is(err, vfs.ErrGone) {
			errGone = fmt.Errorf("another program has removed or replaced %s while it was not open", filepath.Base(f.Path()))
		}
	}
	missing := func(ext string) bool {
		there, err := vfs.Exists(v.dir.CheckFS(), v.base+ext)
		return !there && err == nil
	}
	if missing(format.ExtCopy) {
		names = append(names, filepath.Base(v.base)+format.ExtCopy)
	}
	if v.coder.hasLostShardMark(missing) {
		names = append(names, filepath.Base(v.base)+format.ExtShardMark)
	}
	if len(names) == 0 || v.closed.Load() || v.dir.CheckPresent() != nil { // if the whole directory is gone, the monitor fences it
		v.removed.Store(nil)
		g.checkLengths(v)
		return nil
	}
	if errGone != nil { // nothing can be written back
		v.removed.Store(nil)
		_ = v.fail(errGone) // Health reports it
		return nil
	}
	r := volume.Removed{Files: strings.Join(names, ", ")}
	if was := v.removed.Load(); was != nil {
		r.Err = was.Err // why the last attempt to write them back failed
	} else {
		v.log.Error("files of a copy were removed or replaced while in use; writing them back", "volume", v.id, "dir", v.dir.Path, "files", r.Files)
	}
	v.removed.Store(&r)
	return names
}

// checkLengths finds the files of v that another program has truncated. If .dat is shorter than its
// committed length, the copy fails. A short .idx is padded with zeros, and a scrub is made due, which
// rebuilds the rows. Of a short shard, each block that lacks bytes is reported as bad, to have it repaired.
func (g fileGuard) checkLengths(v *Volume) {
	v.mu.Lock()
	files, committed := v.files.Load(), v.committed
	v.mu.Unlock()
	size, err := files.Dat.Size()
	isCut := err == nil && size < committed && v.files.Load() == files // and no compaction came in between
	if isCut && v.checkWritable() == nil {
		_ = v.fail(fmt.Errorf("another program has cut its file to %d of %d bytes", size, committed)) // Health reports it
	}
	if v.checkWritable() == nil && v.idx.padIfTruncated() {
		v.log.Error("another program has cut the index of a copy; rebuilding it", "volume", v.id, "dir", v.dir.Path)
		v.scrubber.saveState(format.Unscrubbed())
		v.opts.reportBad(v.id, Place{Offset: format.SuperBlockSize}) // names the first record, as no single one is at fault
	}
	stored := v.coder.shards.Load()
	if !stored.Usable() {
		return
	}
	_, _, shards := g.heldFiles(v)
	for shard, f := range shards {
		size, err := f.Size()
		if err != nil || size >= stored.File.Length() {
			continue
		}
		for block := range stored.File.Blocks(shard) {
			if _, to := stored.File.Span(shard, block); to > size {
				stored.ReportBad(shard, block)
			}
		}
	}
}

// restore writes back the files that v has lost, and updates what Health says about them. It logs an
// error only if that differs from the last one.
func (g fileGuard) restore(ctx context.Context, v *Volume) error {
	err := g.writeBack(ctx, v)
	was := v.removed.Load()
	switch {
	case was == nil: // no files are reported as removed
	case err == nil:
		v.removed.Store(nil)
		v.log.Warn("removed files of a copy were written back", "volume", v.id, "dir", v.dir.Path, "files", was.Files)
	case was.Err != err.Error() && ctx.Err() == nil && !errors.Is(err, errBusy):
		v.removed.Store(&volume.Removed{Files: was.Files, Err: err.Error()})
		v.log.Error("cannot write back the removed files of a copy", "volume", v.id, "dir", v.dir.Path, "files", was.Files, "err", err)
	}
	return err
}

var errBusy = errors.New("other work on the volume's files has to end first")

// writeBack restores the files of v that somebody has deleted or replaced while they were open, from the open
// descriptors. Then it rewrites the small files. It returns errBusy while other work on the shards is under way.
func (g fileGuard) writeBack(ctx context.Context, v *Volume) error {
	if !v.coder.mu.TryLock() { // the name of .dat and the set of shards must not change
		return errBusy
	}
	defer v.coder.mu.Unlock()
	checkCanceled := func() error {
		if v.closed.Load() {
			return volume.ErrClosed
		}
		return ctx.Err()
	}
	if err := errors.Join(checkCanceled(), v.dir.CheckWritable()); err != nil {
		return err
	}
	log, _, _ := g.heldFiles(v)
	for _, f := range g.unlinkedFiles(v) {
		from := int64(0)
		if prefix := v.dat().Prefix(); prefix != nil && f == log {
			from = prefix.End() // the hole before it is not copied
		}
		name := filepath.Base(f.Path())
		if err := g.putBack(v, f, from, checkCanceled); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return v.rewriteSmallFiles()
}

// putBack copies the open file f, from an offset on, to a new file under its old name. If another
// program has put a file there, that is set aside first.
func (g fileGuard) putBack(v *Volume, f *vfs.TrackedFile, from int64, checkCanceled func() error) error {
	path := f.Path()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if err := v.dir.CheckSpace("the file", size-from); err != nil {
		return err
	}
	v.dir.CountWrite(size - from)
	return f.PutBack(from, checkCanceled, func() error { return g.setAsideIntruder(v, path) })
}

// setAsideIntruder sets aside a file that another program has put at path.
func (g fileGuard) setAsideIntruder(v *Volume, path string) error {
	if err := v.dir.CheckPresent(); err != nil {
		return err
	}
	if _, err := g.fs.Stat(path); err != nil {
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		return err
	}
	why := fmt.Sprintf("another program put this file in the place of %s while that was in use", filepath.Base(path))
	folder, err := v.dir.MakeAside(v.base, v.copy, why)
	if err != nil {
		return err
	}
	if err := g.fs.FS.Rename(path, filepath.Join(folder.Path, filepath.Base(path))); err != nil { // bypasses the tracker, since this is not the file that is open
		return err
	}
	g.store.noteMoved(v.dir, folder)
	return g.fs.SyncDir(folder.Path)
}

// rewriteSmallFiles writes the small files of v anew, from memory. Whoever removed the large files has
// often removed these, too. The copy file comes last, because it declares all the others to be ours.
func (v *Volume) rewriteSmallFiles() error {
	if err := v.changeVif("replication", fmt.Sprintf("%q", v.Spec().Placement)); err != nil {
		return err
	}
	if set := v.coder.shards.Load(); set.Usable() {
		if err := v.Location().Replace(format.ExtShardMark, set.Encode()); err != nil {
			return err
		}
	}
	if set := v.dat().Prefix(); set != nil { // a part is only in shards, so SeaweedFS's files for them are needed, too
		if err := errors.Join(v.handback.closeJournal(), v.handback.writeFiles(set)); err != nil {
			return err
		}
	}
	v.checkpoints.mu.Lock()
	defer v.checkpoints.mu.Unlock()
	if v.Failed() == nil {
		v.checkpoints.committed = outdated // if this fails, Close writes one
		if err := v.checkpoints.makeLocked(); err != nil {
			return err
		}
	}
	return v.rewriteCopyFileLocked()
}

// rewriteCopyFileLocked writes the copy file from memory. The caller holds checkpoints.mu.
func (v *Volume) rewriteCopyFileLocked() error {
	renamed, err := replaceFile(v.opts.FS, v.base+format.ExtCopy, format.EncodeCopyFile(v.id, v.copy, v.Epochs()))
	if renamed {
		v.mu.Lock()
		v.skippedEpochs = 0
		v.mu.Unlock()
	}
	return err
}

// scrub is the first step of a scrub of v. It writes back files that were removed, and tells found of
// them. The rest of the scrub would not notice, since it reads through handles that are open.
func (g fileGuard) scrub(ctx context.Context, v *Volume, found func(Damage)) {
	names := g.findMissing(v)
	if len(names) == 0 {
		return
	}
	d := Damage{File: filepath.Ext(names[0]), What: "removed or replaced while in use: " + strings.Join(names, ", "), Removed: true}
	d.noteRepair(g.restore(ctx, v))
	found(d)
}
