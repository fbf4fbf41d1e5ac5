package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// Truncate removes everything from end on, in memory and durably on disk. end must
// be a record boundary and not below Committed. If there is no space for a new
// checkpoint nothing changes; the error is as for AddEpoch.
func (v *Volume) Truncate(end int64) error {
	v.checkpoints.mu.Lock()
	defer v.checkpoints.mu.Unlock()
	if err := v.checkWritable(); err != nil {
		return err
	}
	v.mu.Lock()
	was := v.end
	err := v.checkTruncateLocked(end)
	v.mu.Unlock()
	if err != nil || end == was {
		return err
	}
	// The checkpoint comes first: an old one that covers more than is left
	// would later seem to vouch for other bytes, appended after the truncation.
	if v.checkpoints.durable > end {
		if err := v.checkpoints.lower(end); err != nil {
			if volumedir.TransientKind(err) != nil || errors.Is(err, volume.ErrStale) { // no fault of the disk, so the copy has not failed
				return err
			}
			return v.fail(err)
		}
	}
	v.mu.Lock()
	if err := v.checkTruncateLocked(end); err != nil { // records may have been published meanwhile
		v.mu.Unlock()
		return err
	}
	v.shrinkLocked(end)
	v.mu.Unlock()
	return v.truncateDat(end)
}

// checkTruncateLocked returns an error unless end is the committed length or the end of a pending
// record.
func (v *Volume) checkTruncateLocked(end int64) error {
	boundary := v.committed
	for _, r := range v.pending {
		if r.End(needle.V3) <= end {
			boundary = r.End(needle.V3)
		}
	}
	switch {
	case end < v.committed:
		return fmt.Errorf("volume %d: cut at %d is below the committed length %d", v.id, end, v.committed)
	case end != boundary:
		return fmt.Errorf("volume %d: cut at %d: no record ends there", v.id, end)
	}
	return nil
}

// shrinkLocked forgets the pending records from end on, and takes the last append time and the sums
// back to the last record that stays.
func (v *Volume) shrinkLocked(end int64) {
	remaining := 0
	for remaining < len(v.pending) && v.pending[remaining].Offset < end {
		remaining++
	}
	v.pending = v.pending[:remaining]
	clear(v.pendingByKey)
	v.lastAppendTime = v.lastPublishedTime
	sum := v.committedSum
	for _, r := range v.pending {
		v.pendingByKey[r.Key] = r.Row
		v.lastAppendTime, sum = r.appended, r.sum
	}
	v.end, v.sums, v.durable = end, v.sumsAtLocked(end, sum), min(v.durable, end)
	v.truncations++                                          // tells a running sync or scrub that these bytes are gone
	v.prefixes = v.prefixes.truncated(v.super.Revision, end) // forgets the lengths beyond end at which epochs were entered
}

// truncateDat durably truncates .dat to end. By then the checkpoint covers no more than
// that.
func (v *Volume) truncateDat(end int64) error {
	switch err := v.dat().Truncate(end); {
	case errors.Is(err, vfs.ErrReopen):
		return v.failUntilReopened(err) // the file is longer than the state in memory says
	case err != nil:
		return v.fail(err)
	}
	if err := v.syncFile(&v.datSync, v.dat()); err != nil {
		return err
	}
	v.mu.Lock()
	v.durable = end
	v.mu.Unlock()
	return nil
}

// A follower truncates records that its primary does not have (rule R11). Nobody was told of them,
// unless a restored host has misled everybody, so they are kept for a while (rule R25). Each
// tail is the .dat of a small volume in a folder of its own, from which weedd volume export
// reads.

// SaveTail saves the records from an offset on, before they are truncated. If it cannot, it only logs
// that: a full disk must not keep a copy from following.
func (v *Volume) SaveTail(from int64) {
	now := v.opts.Now()
	path, err := v.saveTailFile(from, now)
	if err != nil {
		v.log.Warn("cannot keep the records that are cut off", "volume", v.id, "from", from, "err", err)
		return
	}
	v.log.Info("records that the primary does not have are cut off, and kept for a week", "volume", v.id, "bytes", v.End()-from, "path", path)
	t := v.newCutTail(filepath.Dir(path), now)
	t.Unshared = true
	v.opts.cuts.add(t)
}

// saveTailFile writes the records from an offset on into a new folder, and returns the path of the
// file.
func (v *Volume) saveTailFile(from int64, now time.Time) (string, error) {
	fs, name := v.opts.FS, filepath.Base(v.base)
	folder, err := v.dir.MakeTailFolder(v.base, now)
	if err != nil {
		return "", err
	}
	path := filepath.Join(folder, name+format.ExtDat)
	if err := v.writeTail(path, v, from, v.End()); err != nil {
		return "", errors.Join(err, volumedir.RemoveAll(fs, folder))
	}
	return path, fs.SyncDir(folder)
}

// writeTail durably writes a .dat at path that has the super block of v and the bytes of its log between two
// offsets.
func (v *Volume) writeTail(path string, log io.ReaderAt, from, to int64) error {
	return vfs.Change(v.opts.FS, path, vfs.Anew, func(f vfs.File) error {
		super := v.super.Encode()
		tail := io.MultiReader(bytes.NewReader(super[:]), io.NewSectionReader(log, from, to-from))
		_, err := io.Copy(io.NewOffsetWriter(f, 0), tail)
		return err
	})
}
