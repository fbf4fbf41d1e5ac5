package store

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

const (
	flushAt      = 4096      // bytes of index rows that are buffered
	checkpointAt = 64 << 20  // bytes appended between checkpoints
	syncAt       = 4 << 20   // the same with sync "os", where nothing else syncs the files
	overdueAt    = 256 << 20 // the same at most: past this, writes wait for a checkpoint
)

// maxSpareRows is the most rows for which an idle volume keeps room. A restore or a repair has far
// more pending than uploads have, and a node would keep that room for each of its volumes.
const maxSpareRows = 1024

// Append writes whole version 3 records, encoded as by package needle, at End
// with one write. Their append times must rise. The records are pending until
// Publish, and may be lost until Sync. If there is no space nothing is appended
// and the error is volume.ErrNoSpace; after any other write error the copy has
// failed.
func (v *Volume) Append(records []byte) error { return v.appendParsed(records, v.parseRecords) }

// appendParsed is Append with a function in the place of parseRecords.
func (v *Volume) appendParsed(records []byte, parse func([]byte, int64, uint64, format.Sums) ([]pendingRow, format.Sums, error)) error {
	if err := errors.Join(v.checkWritable(), v.dir.CheckFence()); err != nil {
		return err
	}
	v.mu.Lock()
	end, lastTime, sumsBefore := v.end, v.lastAppendTime, v.sums
	mustFlush := len(v.unflushedRows) >= flushAt
	settled := min(v.durable, v.committed)
	v.mu.Unlock()
	if mustFlush {
		if err := v.idx.flush(); err != nil {
			v.log.Warn("could not write index rows; keeping them in memory for now", "volume", v.id, "err", err)
		}
	}
	rows, sums, err := parse(records, end, lastTime, sumsBefore)
	if err != nil {
		return fmt.Errorf("append to volume %d: %w", v.id, err)
	}
	if len(rows) == 0 {
		return nil
	}
	if err := v.checkpoints.beforeAppend(end); err != nil {
		return err
	}
	// A bulk load must not fill the page cache, so what is durable and committed is dropped from it.
	if len(records) >= minBulkAppend {
		if off, n := v.dropBehind.advance(settled, time.Now()); n > 0 {
			v.dat().DropCache(off, n)
		}
	}
	v.dir.CountWrite(int64(len(records)))
	v.dir.Writes.Begin()
	if v.opts.Sync != SyncOS && vfs.FitsDirect(records, end) { // with sync "os" nothing is to wait for the disk
		done := v.dir.AwaitLongWrite()
		_, err = v.dat().WriteDirect(records, end)
		done()
	} else {
		_, err = v.dat().WriteAt(records, end)
	}
	v.dir.Writes.End()
	if err != nil {
		return v.handleAppendError(end, err)
	}

	v.mu.Lock()
	v.end, v.sums = end+int64(len(records)), sums
	v.lastAppendTime = rows[len(rows)-1].appended
	if slices.ContainsFunc(rows, func(r pendingRow) bool { return !r.Deleted() }) {
		v.uploaded = time.Time{}
	} else if v.uploaded.IsZero() {
		v.uploaded = v.modified
	}
	v.modified = time.Unix(0, int64(v.lastAppendTime))
	v.pending = append(v.pending, rows...)
	for _, r := range rows {
		v.pendingByKey[r.Key] = r.Row
		v.opts.stored.Add(int64(r.BodySize()))
	}
	if v.opts.Sync == SyncOS {
		v.durable = v.end
	}
	needs := v.demandLocked().Needs
	v.mu.Unlock()
	v.dir.KeepRoom(needs) // the disk keeps enough space free to compact the grown volume
	return nil
}

// parseRecords checks the records that are to be appended at end. It returns their rows, which are
// valid until the next call, and sums extended by their bytes. last is the append time of the record
// before them. It applies the rules of recovery, so that Open accepts whatever Append accepted.
func (v *Volume) parseRecords(records []byte, end int64, last uint64, sums format.Sums) (_ []pendingRow, _ format.Sums, err error) {
	rows := v.scratch[:0]
	n := &v.needle
	defer n.Reset()
	for off := 0; off < len(records); {
		rec := records[off:]
		if len(rec) < needle.HeaderSize {
			return nil, sums, fmt.Errorf("%w: record %d is cut short", volume.ErrBadRequest, len(rows))
		}
		h := needle.ParseHeader(rec)
		length := needle.Length(max(h.Size, 0), needle.V3)
		if length > int64(len(rec)) {
			return nil, sums, fmt.Errorf("%w: record %d is cut short", volume.ErrBadRequest, len(rows))
		}
		if sums, err = sums.ExtendChecked(rec[:length], n); err != nil {
			return nil, sums, fmt.Errorf("%w: record %d, key %d: %w", volume.ErrBadRequest, len(rows), h.Key, err)
		}
		if n.AppendedAt <= last {
			return nil, sums, fmt.Errorf("%w: record %d, key %d: append time %d does not follow %d", volume.ErrBadRequest, len(rows), h.Key, n.AppendedAt, last)
		}
		row := pendingRow{Row: format.RowOf(n, end+int64(off), h.Size), sum: sums.Last, appended: n.AppendedAt}
		isFullForData := row.Offset >= v.limit && !n.Tombstone // a full volume still takes deletions
		if isFullForData || row.Offset > format.MaxOffset {
			return nil, sums, fmt.Errorf("%w: volume is full at %d bytes", volume.ErrNoSpace, row.Offset)
		}
		last = n.AppendedAt
		rows = append(rows, row)
		off += int(length)
	}
	if len(rows) <= maxSpareRows { // the next call reuses the slice, unless it is too large to keep
		v.scratch = rows
	}
	return rows, sums, nil
}

// handleAppendError undoes a write that failed because the disk is full. After any other
// error the contents of the file are uncertain, and the copy has failed.
func (v *Volume) handleAppendError(end int64, err error) error {
	err = fmt.Errorf("append to volume %d: %w", v.id, err)
	if !volumedir.IsDiskFull(err) {
		return v.fail(err)
	}
	switch cutErr := v.dat().Truncate(end); {
	case errors.Is(cutErr, vfs.ErrReopen): // the file may be longer than the state in memory says
		return v.failUntilReopened(fmt.Errorf("%w; it could not be undone: %v", err, cutErr))
	case cutErr != nil:
		return v.fail(errors.Join(err, cutErr))
	}
	return fmt.Errorf("%w: %w", volume.ErrNoSpace, err)
}

// Sync makes everything appended before the call durable and returns how much
// that is. If the fsync fails the copy has failed permanently: the kernel may have
// dropped the pages that it could not write, and the next fsync would report
// success. With sync "os" Sync does nothing.
func (v *Volume) Sync() (durable int64, err error) {
	if err := v.checkWritable(); err != nil {
		return v.Durable(), err
	}
	return v.syncAppended()
}

// syncAppended is Sync without the check that v is still open. It fsyncs .dat, unless all of it is
// durable, and returns the new durable length.
func (v *Volume) syncAppended() (int64, error) {
	v.mu.Lock()
	end, truncations, durable := v.end, v.truncations, v.durable
	v.mu.Unlock()
	if durable == end { // with sync "os" it always is
		return durable, nil
	}
	if err := v.syncFile(&v.datSync, v.dat()); err != nil {
		return durable, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if err := v.Failed(); err != nil { // the copy has failed meanwhile, and must not claim more than its failure mark says
		return v.durable, err
	}
	if v.truncations == truncations { // else the bytes below end may not be the ones that were synced
		v.durable = max(v.durable, end)
	}
	return v.durable, nil
}

// syncFile fsyncs f, which is .dat or .idx, while holding its lock mu. A failure ends
// the copy (rule R5). The kernel reports bytes that it could not write only once for
// each open file. A second fsync at the same time might therefore succeed although
// bytes were lost, so it waits for the result of the first.
func (v *Volume) syncFile(mu *iolock.Mutex, f vfs.File) error {
	mu.Lock()
	defer mu.Unlock()
	if err := v.Failed(); err != nil {
		return err
	}
	began := time.Now()
	v.dir.Writes.Begin()
	err := f.Sync()
	v.dir.Writes.End()
	v.dir.Writes.NoteSync(time.Since(began))
	if err == nil {
		v.dir.Writes.NoteSuccess()
	}
	v.dir.Pulse().Beat() // on ZFS nothing else tells
	if v.dir.Synced != nil {
		v.dir.Synced.Observe(time.Since(began).Seconds())
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, os.ErrClosed): // by Close, or f was replaced by a compaction
		return fmt.Errorf("sync volume %d: %w", v.id, volume.ErrClosed)
	default:
		return v.fail(err)
	}
}

// Publish makes the records below committed visible to readers. It never hides
// a published record again, and goes no further than End. It does no I/O.
func (v *Volume) Publish(committed int64) {
	v.mu.Lock()
	x := v.files.Load().Index
	n := 0 // records published
	for n < len(v.pending) && v.pending[n].End(needle.V3) <= committed {
		r := v.pending[n]
		v.counts.Enter(x, r.Row)
		v.unflushedRows = r.Append(v.unflushedRows)
		if v.pendingByKey[r.Key].Offset == r.Offset { // else a newer record of the key is still pending
			delete(v.pendingByKey, r.Key)
		}
		v.committed, v.lastPublishedTime, v.committedSum = r.End(needle.V3), r.appended, r.sum
		n++
	}
	v.pending = v.pending[:copy(v.pending, v.pending[n:])]
	if len(v.pending) == 0 && cap(v.pending) > maxSpareRows { // give back the memory of a burst
		v.pending, v.pendingByKey = nil, map[volume.Key]format.Row{}
	}
	v.mu.Unlock()
}

// Flush writes the rows of published records to .idx, without a sync. If the process is killed,
// recovery publishes the records that have a row, so these can be read at once. Flush also makes a
// checkpoint and an image of the index when they are due. It does nothing if the copy cannot be
// written.
func (v *Volume) Flush() error {
	if v.checkWritable() != nil || v.dir.CheckFence() != nil {
		return nil
	}
	every := int64(checkpointAt)
	if v.opts.Sync == SyncOS { // only checkpoints sync the files then, so they come more often
		every = syncAt
	}
	err := errors.Join(v.idx.flush(), v.SettleDamage(), v.checkpoints.makeIfDue(v.End(), every))
	v.image.save(false)
	return err
}
