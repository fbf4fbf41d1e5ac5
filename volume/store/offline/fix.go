package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// FixResult is what Fix did to one volume, or would do.
type FixResult struct {
	Volume volume.ID `json:"volume"`
	Path   string    `json:"path"`
	Good   bool      `json:"good"`            // there was nothing to do
	Ours   bool      `json:"ours"`            // a copy of a cluster, which repairs itself
	Done   []string  `json:"done,omitempty"`  // in order
	Saved  []string  `json:"saved,omitempty"` // files that keep what was replaced or cut
	Left   []Finding `json:"left,omitempty"`  // problems that are still there
}

// Fix checks a volume, repairs it as far as it can without losing anything, and checks it again. res.Done
// lists the steps, and res.Left the problems that remain. What Fix replaces or truncates is saved in files
// next to the volume. With dry it only lists the steps. The caller must hold LockDir. progress is called
// with the bytes read. A Fix that fails or is killed may be repeated.
//
// For a SeaweedFS volume it finishes an interrupted compaction, mends a torn tail and rebuilds the index
// from the data; for one in shards it rebuilds bad blocks. A copy of ours is repaired by its cluster, so
// Fix only rebuilds a damaged copy file, and cuts wrong rows off the index for the daemon to rebuild.
func Fix(ctx context.Context, fs vfs.FS, f Found, dry bool, progress func(int64)) (res FixResult, err error) {
	f.Dirs = nil // only files of this directory are changed
	res = FixResult{Volume: f.ID, Path: f.Path(), Ours: f.has(format.ExtCopy)}
	x := &fixer{fs: fs, found: f, dry: dry, res: &res}
	if err := x.fixCopyFile(); err != nil {
		return res, fmt.Errorf("fix volume %d: %w", f.ID, err)
	}
	s, check, err := runChecker(ctx, fs, f, x.collect, progress) // collect builds the new index on the way
	x.checker = s
	if s != nil {
		defer func() { err = errors.Join(err, s.v.close()) }()
	}
	if err != nil || check.Good {
		res.Good = err == nil && len(res.Done) == 0 // Good means that nothing needed fixing, not even the copy file
		return res, err
	}
	res.Left = check.Problems()
	if s == nil { // the volume could not be opened
		return res, nil
	}
	switch {
	case s.v.foreignShards != nil:
		err = x.fixShards()
	case res.Ours:
		err = x.fixOurs()
	default:
		err = x.fixForeign()
	}
	if err != nil {
		return res, fmt.Errorf("fix volume %d: %w", f.ID, err)
	}
	if dry {
		if len(res.Done) > 0 && !x.unrepaired { // nothing was changed that could be checked, so assume that the steps would work
			res.Left = slices.DeleteFunc(res.Left, func(p Finding) bool { return isFixable(p.Fix) })
		}
		return res, nil
	}
	if len(res.Done) > 0 {
		check, err = Check(ctx, fs, Rescan(fs, f), progress)
		res.Left = check.Problems()
	}
	return res, err
}

// isFixable reports whether Fix acts on findings of that kind.
func isFixable(fix string) bool {
	return slices.Contains([]string{fixIndex, fixOwnIndex, fixTail, fixPadding, fixCompaction, fixShard, fixCopyFile}, fix)
}

type fixer struct {
	fs      vfs.FS
	found   Found
	dry     bool
	res     *FixResult
	checker *checker
	rows    []byte // the index as .dat has it
	// unrepaired says that some of the shards' bad blocks cannot be computed.
	unrepaired bool
}

// collect builds the new index: it is called for each span of .dat, with the old rows that point into
// it.
func (x *fixer) collect(s *checker, sp *span, old []format.Row) {
	switch {
	case sp.rec != nil:
		x.rows = sp.row.Append(x.rows)
	case s.tail == sp.offset: // to be truncated
	default: // unreadable bytes keep their rows, so that their files read as damaged and not as absent
		for _, r := range old {
			if r.End(s.v.Super.Version) <= s.size {
				x.rows = r.Append(x.rows)
			}
		}
	}
}

func (x *fixer) path(ext string) string { return x.found.Base + ext }

// step notes a step, and takes it unless this is a dry run.
func (x *fixer) step(f func() error, format string, args ...any) error {
	x.res.Done = append(x.res.Done, fmt.Sprintf(format, args...))
	if x.dry {
		return nil
	}
	return f()
}

// fixForeign repairs one of SeaweedFS's volumes.
func (x *fixer) fixForeign() error {
	s := x.checker
	if s.unreadable || s.hasOnlyRows() {
		return nil // too little is left of .dat to judge the index by it
	}
	if x.found.has(format.ExtCommit) {
		if err := x.step(x.finishCompaction, "finish the interrupted compaction"); err != nil {
			return err
		}
	}
	if s.padding > 0 {
		if err := x.step(x.pad, "add %d bytes of padding at the end", s.padding); err != nil {
			return err
		}
	}
	if s.tail < s.size {
		if err := x.step(x.truncateTail, "cut %d bytes at %d", s.size-s.tail, s.tail); err != nil {
			return err
		}
	}
	if !s.report.badIndex {
		return nil
	}
	return x.step(x.reindex, "rebuild the index from the data, with %s", volume.Count(len(x.rows)/format.RowSize+len(s.unrecorded), "row"))
}

// fixShards rewrites blocks of shards that fail their checksum, if the other shards
// suffice to compute them.
func (x *fixer) fixShards() error {
	var block []byte
	for _, bad := range x.checker.badSpans {
		var err error
		if block, err = x.checker.v.foreignShards.ShardFile().Block(block, bad.shard, bad.block); err != nil {
			x.unrepaired = true
			continue
		}
		ext := format.ShardExt(bad.shard)
		err = x.step(func() error {
			if err := x.save(ext, bad.from, bad.to, fmt.Sprintf("%s.before-fix-at-%d", ext, bad.from)); err != nil {
				return err
			}
			return x.changeFile(ext, func(f vfs.File) error {
				_, err := f.WriteAt(block, bad.from)
				return err
			})
		}, "rebuild the bytes from %d to %d of %s from the other shards", bad.from, bad.to, ext)
		if err != nil {
			return err
		}
	}
	return nil
}

// finishCompaction finishes a compaction, and keeps the old files. It replaces one after
// the other, so that there is always a file by which the volume is found.
func (x *fixer) finishCompaction() error {
	for _, m := range [][2]string{{format.ExtNewDat, format.ExtDat}, {format.ExtNewIdx, format.ExtIdx}} {
		newExt, ext := m[0], m[1]
		if !x.found.has(newExt) || !x.found.has(ext) {
			continue
		}
		to, err := x.unusedPath(ext + ".before-fix")
		if err != nil {
			return err
		}
		if err := x.fs.Rename(x.path(ext), to); err != nil {
			return err
		}
		if err := x.fs.Rename(x.path(newExt), x.path(ext)); err != nil {
			return err
		}
		if err := volumedir.SyncDirOf(x.fs, to); err != nil {
			return err
		}
	}
	return foreign.FinishCompaction(x.fs, x.found.Base)
}

// unusedPath returns a path for saving something: the volume's base, ext, and the first number that is
// free. It adds the path to the result's Saved.
func (x *fixer) unusedPath(ext string) (string, error) {
	for n := 1; ; n++ {
		path := fmt.Sprintf("%s-%d", x.path(ext), n)
		there, err := vfs.Exists(x.fs, path)
		if err != nil {
			return "", err
		}
		if !there {
			x.res.Saved = append(x.res.Saved, path)
			return path, nil
		}
	}
}

// pad completes the last record.
func (x *fixer) pad() error {
	return x.changeFile(format.ExtDat, func(f vfs.File) error {
		_, err := f.WriteAt(make([]byte, x.checker.padding), x.checker.size)
		return err
	})
}

func (x *fixer) truncateTail() error {
	s := x.checker
	if err := x.save(format.ExtDat, s.tail, s.size, fmt.Sprintf("%s.cut-at-%d", format.ExtDat, s.tail)); err != nil {
		return err
	}
	return x.changeFile(format.ExtDat, func(f vfs.File) error { return f.Truncate(s.tail) })
}

// reindex replaces the index, after saving the old one.
func (x *fixer) reindex() error {
	rows := x.rows
	for _, key := range slices.Sorted(maps.Keys(x.checker.unrecorded)) { // deletions that have a row and no record must survive
		rows = format.Row{Key: key, Offset: 0, Size: format.DeletionSize}.Append(rows)
	}
	info, err := x.fs.Stat(x.path(format.ExtIdx))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err == nil {
		if err := x.save(format.ExtIdx, 0, info.Size, format.ExtIdx+".before-fix"); err != nil {
			return err
		}
	}
	return vfs.Replace(x.fs, x.path(format.ExtIdx), rows)
}

// fixCopyFile rebuilds a damaged copy file. The daemon does not do that by itself: a copy that has lost
// its epochs cannot be compared with others, so it should be used only if it is the last one.
func (x *fixer) fixCopyFile() error {
	f := x.found
	_, _, err := format.ReadCopyFile(x.fs, f.Base, f.ID)
	if !errors.Is(err, format.ErrCopyFileDamaged) {
		return nil
	}
	copy, known := checkpointedCopy(x.fs, f)
	if !known {
		return nil
	}
	old, _ := vfs.ReadFile(x.fs, x.path(format.ExtCopy)) // one that cannot be read has no epochs to give
	epochs := format.SalvageEpochs(old)
	return x.step(func() error {
		if len(old) > 0 {
			if err := x.save(format.ExtCopy, 0, int64(len(old)), format.ExtCopy+".before-fix"); err != nil {
				return err
			}
		}
		return vfs.Replace(x.fs, x.path(format.ExtCopy), format.EncodeCopyFile(f.ID, copy, epochs))
	}, "rebuild %s from the checkpoint, with %s", format.ExtCopy, volume.Count(len(epochs), "intact epoch"))
}

// checkpointedCopy returns the id of a copy as its checkpoint has it.
func checkpointedCopy(fs vfs.FS, f Found) (copy volume.CopyID, known bool) {
	c, err := vfs.Decode(fs, f.Base+format.ExtCheckpoint, format.DecodeCheckpoint)
	if err != nil || c.Volume != f.ID {
		return 0, false
	}
	return c.Copy, true
}

// fixOurs cuts the index of a copy of ours before its first wrong row. The daemon then rebuilds the
// rows from .dat, as far as the checkpoint says that it was committed. fixOurs does nothing if .dat or
// the copy file has problems, too.
func (x *fixer) fixOurs() error {
	s := x.checker
	for _, p := range x.res.Left {
		if p.File == format.ExtDat || p.File == format.ExtCopy {
			return nil
		}
	}
	allRowsRight := s.badRow == len(s.rows) && s.partialRow == 0
	if !x.found.has(format.ExtIdx) || allRowsRight {
		return nil
	}
	if set := s.v.prefix(); set != nil && int64(s.badRow) < set.Checkpoint.Rows {
		return nil // their records are only in shards, so the daemon could not rebuild these rows
	}
	return x.step(func() error {
		if err := x.save(format.ExtIdx, 0, int64(len(s.rows))*format.RowSize+s.partialRow, format.ExtIdx+".before-fix"); err != nil {
			return err
		}
		// The image was made of the index, and is not needed.
		if err := x.fs.Remove(x.path(format.ExtImage)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return x.changeFile(format.ExtIdx, func(f vfs.File) error { return f.Truncate(int64(s.badRow) * format.RowSize) })
	}, "cut the index to its first %s; the daemon rebuilds the rest", volume.Count(s.badRow, "row"))
}

// changeFile opens a file of the volume, changes it and syncs it.
func (x *fixer) changeFile(ext string, do func(vfs.File) error) error {
	return vfs.Change(x.fs, x.path(ext), os.O_RDWR, do)
}

// save durably copies the bytes between from and to of the file with the suffix ext into a new file,
// whose name is made from as.
func (x *fixer) save(ext string, from, to int64, as string) error {
	path, err := x.unusedPath(as)
	if err != nil {
		return err
	}
	err = vfs.Use(x.fs, x.path(ext), os.O_RDONLY, func(src vfs.File) error {
		return vfs.Change(x.fs, path, vfs.Anew, func(dst vfs.File) error {
			_, err := io.CopyN(io.NewOffsetWriter(dst, 0), io.NewSectionReader(src, from, to-from), to-from)
			return err
		})
	})
	if err != nil {
		return fmt.Errorf("save %s as %s: %w", x.path(ext), path, err)
	}
	return volumedir.SyncDirOf(x.fs, path)
}
