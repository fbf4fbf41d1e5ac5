package store

import (
	"errors"
	"fmt"
	"io"
	"os"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// After a failure the page cache may hold bytes that the disk lacks, and no fsync writes them
// (rule R5). Writing them again makes them dirty. Once that is synced, the files are as after
// a crash, and the usual recovery applies (rule R4).

// pageSize is the unit in which a failed fsync loses bytes.
const pageSize = 4096

// Revive ends the failure of v. It durably rewrites all that its checkpoint does not cover,
// and returns the copy as a restart would open it. After an error v stays in use, as failed.
func (s *Store) Revive(v *Volume) (Served, error) {
	if err := s.clearFailure(v); err != nil {
		return nil, fmt.Errorf("revive volume %d: %w", v.id, err)
	}
	opts := s.opts
	opts.reviving = true
	return s.replaceFailed(v, &opts)
}

// clearFailure rewrites what the disk of the failed copy v may lack, and then removes both records of
// the failure: the mark and the note in the ledger. It refuses if the files of v were cut or removed.
func (s *Store) clearFailure(v *Volume) error {
	fs := v.opts.FS
	if v.Failed() == nil || v.frozen || v.closed.Load() { // frozen: its disk was read-only, which is not recorded as a failure
		return volume.ErrStale
	}
	if err := v.dir.CheckWritable(); err != nil {
		return err
	}
	size, err := v.dat().Size()
	if err != nil {
		return err
	}
	if size < v.Durable() || len(s.opts.guard.unlinkedFiles(v)) > 0 {
		return errors.New("its files were cut or removed; a restart of weedd continues with what is left of them")
	}
	if err := rewriteUnproven(fs, v.base); err != nil {
		return err
	}
	if err := v.Location().Remove(format.ExtFailure); err != nil {
		return err
	}
	return v.opts.Ledger.ClearFailed(v.id, v.copy)
}

// rewriteUnproven writes the files of a failed copy over themselves, and syncs them. After a failed
// fsync the page cache may hold bytes that the disk lacks, and only a new write makes the kernel store
// them (rule R5). The copy file and the checkpoint are rewritten whole. Of the data file and .idx, the
// part that the checkpoint covers is known to be on disk, and is skipped.
func rewriteUnproven(fs vfs.FS, base string) error {
	var proven format.Checkpoint // covers nothing if there is no good checkpoint
	for _, ext := range []string{format.ExtCopy, format.ExtCheckpoint} {
		b, err := vfs.ReadFile(fs, base+ext)
		if ext == format.ExtCheckpoint && errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if err := vfs.Replace(fs, base+ext, b); err != nil {
			return err
		}
		if c, err := format.DecodeCheckpoint(b); err == nil { // never succeeds for the copy file
			proven = *c
		}
	}
	// The data file has one of two names, and rewriteFrom skips the other.
	return errors.Join(rewriteFrom(fs, base+format.ExtDat, proven.Durable), rewriteFrom(fs, base+format.ExtLog, proven.Durable),
		rewriteFrom(fs, base+format.ExtIdx, proven.Rows*format.RowSize))
}

// rewriteFrom writes a file over itself, from the page of offset from on, and syncs it. The file need
// not exist. Writing the same bytes makes their pages dirty again, which a failed fsync has left clean
// although the disk may lack them.
func rewriteFrom(fs vfs.FS, path string, from int64) (err error) {
	f, err := fs.OpenFile(path, os.O_RDWR)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	buf := make([]byte, format.SumBlock)
	for at := from - from%pageSize; ; at += format.SumBlock {
		n, err := f.ReadAt(buf, at)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if n == 0 {
			return f.Sync()
		}
		if _, err := f.WriteAt(buf[:n], at); err != nil {
			return err
		}
	}
}
