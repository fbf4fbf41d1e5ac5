package store

import (
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"weedd/volume"
	"weedd/volume/iolock"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
	"weedd/volume/vfs"
)

const (
	flushAt      = 4096      // bytes of index rows that are buffered
	checkpointAt = 64 << 20  // bytes appended between checkpoints
	syncAt       = 4 << 20   // the same with sync "os", where nothing else syncs the files
	overdueAt    = 256 << 20 // the same at most: past this, writes wait for a checkpoint
)

// Append writes whole version 3 records, encoded as by package needle, at End
// with one write. Their append times must rise. The records are pending until
// Publish, and may be lost until Sync. If there is no space nothing is appended
// and the error is volume.ErrNoSpace; after any other write error the copy has
// failed.
func (v *Volume) Append(records []byte) error {
	if err := errors.Join(v.writable(), v.dir.CheckFence()); err != nil {
		return err
	}
	v.mu.Lock()
	end, last, sum := v.end, v.appended, v.sums
	full := len(v.rows) >= flushAt
	v.mu.Unlock()
	if full {
		if err := v.flushRows(); err != nil {
			v.log.Warn("could not write index rows; keeping them in memory for now", "volume", v.id, "err", err)
		}
	}
	rows, err := v.parse(records, end, last)
	if err != nil {
		return fmt.Errorf("append to volume %d: %w", v.id, err)
	}
	if len(rows) == 0 {
		return nil
	}
	if err := v.prepare(end); err != nil {
		return err
	}
	v.dir.CountWrite(int64(len(records)))
	if _, err := v.dat().WriteAt(records, end); err != nil {
		return v.appendFailed(end, err)
	}
	for i, r := range rows {
		from := r.Offset - end
		sum = sum.Extend(records[from : from+r.End(needle.V3)-r.Offset])
		rows[i].sum = sum.Last
	}

	v.mu.Lock()
	v.end, v.sums = end+int64(len(records)), sum
	v.appended = rows[len(rows)-1].appended
	v.modified = time.Unix(0, int64(v.appended))
	v.pending = append(v.pending, rows...)
	for _, r := range rows {
		v.newest[r.Key] = r.Row
	}
	if v.opts.Sync == SyncOS {
		v.durable = v.end
	}
	v.mu.Unlock()
	return nil
}

// prepare makes a checkpoint if the append at end must wait for one. With sync "os"
// the first append of a run does: the checkpoint notes that .dat may lose what is
// appended from then on if the host goes down. All others are made by Flush, in
// parallel with the writer, unless Flush falls behind.
func (v *Volume) prepare(end int64) error {
	if v.opts.Sync == SyncOS && v.boot == 0 {
		return v.noteBoot()
	}
	return v.checkpointAfter(end, overdueAt)
}

// checkpointAfter makes a checkpoint if at least this many bytes were appended before
// end since the last one was made or attempted.
func (v *Volume) checkpointAfter(end, bytes int64) error {
	if end-v.tried.Load() < bytes {
		return nil
	}
	v.tried.Store(end)
	if err := v.Checkpoint(); err != nil && v.Failed() == nil {
		v.log.Warn("could not write a checkpoint; recovery would take longer", "volume", v.id, "err", err)
	}
	return v.Failed()
}

// noteBoot makes the first checkpoint of a run with sync "os".
func (v *Volume) noteBoot() error {
	v.noteMu.Lock()
	defer v.noteMu.Unlock()
	v.boot = format.BootHash(v.opts.Boot)
	err := v.syncAndCheckpoint()
	if err != nil {
		v.boot = 0
	}
	return err
}

// parse checks records that are to be appended at end, after one with the
// append time last. It applies the rules of recovery, so that Open accepts
// whatever Append accepted.
func (v *Volume) parse(records []byte, end int64, last uint64) ([]pendingRow, error) {
	rows := v.scratch[:0]
	n := &v.needle
	defer n.Reset()
	for off := 0; off < len(records); {
		rec := records[off:]
		if len(rec) < needle.HeaderSize {
			return nil, fmt.Errorf("%w: record %d is cut short", volume.ErrBadRequest, len(rows))
		}
		h := needle.ParseHeader(rec)
		length := needle.Length(max(h.Size, 0), needle.V3)
		if length > int64(len(rec)) {
			return nil, fmt.Errorf("%w: record %d is cut short", volume.ErrBadRequest, len(rows))
		}
		if err := n.DecodeStrict(rec[:length]); err != nil {
			return nil, fmt.Errorf("%w: record %d, key %d: %w", volume.ErrBadRequest, len(rows), h.Key, err)
		}
		if n.AppendedAt <= last {
			return nil, fmt.Errorf("%w: record %d, key %d: append time %d does not follow %d", volume.ErrBadRequest, len(rows), h.Key, n.AppendedAt, last)
		}
		row := pendingRow{Row: format.Row{Key: n.Key, Offset: end + int64(off), Size: h.Size}, appended: n.AppendedAt}
		if n.Tombstone {
			row.Size = -1
		}
		if row.Offset > format.MaxOffset || row.Offset >= v.limit && !n.Tombstone {
			return nil, fmt.Errorf("%w: volume is full at %d bytes", volume.ErrNoSpace, row.Offset)
		}
		last = n.AppendedAt
		rows = append(rows, row)
		off += int(length)
	}
	v.scratch = rows
	return rows, nil
}

// appendFailed undoes a write that failed because the disk is full. After any other
// error the contents of the file are uncertain, and the copy has failed.
func (v *Volume) appendFailed(end int64, err error) error {
	err = fmt.Errorf("append to volume %d: %w", v.id, err)
	if !volumedir.IsDiskFull(err) {
		return v.fail(err)
	}
	if cutErr := v.dat().Truncate(end); cutErr != nil {
		return v.fail(errors.Join(err, cutErr))
	}
	return fmt.Errorf("%w: %w", volume.ErrNoSpace, err)
}

// Sync makes everything appended before the call durable and returns how much
// that is. If the fsync fails the copy has failed permanently: the kernel may have
// dropped the pages that it could not write, and the next fsync would report
// success. With sync "os" Sync does nothing.
func (v *Volume) Sync() (durable int64, err error) {
	if err := v.writable(); err != nil {
		return v.Durable(), err
	}
	return v.syncAppended()
}

func (v *Volume) syncAppended() (int64, error) {
	v.mu.Lock()
	end, cuts, durable := v.end, v.cuts, v.durable
	v.mu.Unlock()
	if durable == end { // with sync "os" it always is
		return durable, nil
	}
	if err := v.syncFile(&v.datSync, v.dat()); err != nil {
		return durable, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if err := v.Failed(); err != nil { // the sync of .idx failed meanwhile, and the failure was noted with less durable
		return v.durable, err
	}
	if v.cuts == cuts {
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
	err := f.Sync()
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
	n, x := 0, v.files.Load().Index
	for n < len(v.pending) && v.pending[n].End(needle.V3) <= committed {
		r := v.pending[n]
		v.counts.Enter(x, r.Row)
		v.rows = r.Append(v.rows)
		if v.newest[r.Key].Offset == r.Offset {
			delete(v.newest, r.Key)
		}
		v.committed, v.published, v.shown = r.End(needle.V3), r.appended, r.sum
		n++
	}
	v.pending = v.pending[:copy(v.pending, v.pending[n:])]
	v.mu.Unlock()
}

// Flush writes the rows of published records to .idx, without a sync. After the
// process was killed, these rows show what may be read before the committed length is
// known again. Flush also makes a checkpoint and an image of the index when they are
// due.
func (v *Volume) Flush() error {
	if v.writable() != nil || v.dir.CheckFence() != nil {
		return nil
	}
	every := int64(checkpointAt)
	if v.opts.Sync == SyncOS {
		every = syncAt
	}
	err := errors.Join(v.flushRows(), v.checkpointAfter(v.End(), every))
	v.saveImage(false)
	return err
}

// flushRows appends published rows to .idx, without a sync. Rows of records
// that are not durable yet are kept back: a row on disk proves that its record
// was durable.
func (v *Volume) flushRows() error {
	v.idxMu.Lock()
	defer v.idxMu.Unlock()
	v.mu.Lock()
	n := 0
	for n < len(v.rows) && format.DecodeRow(v.rows[n:]).End(needle.V3) <= v.durable {
		n += format.RowSize
	}
	rows := v.rows[:n:n]
	v.mu.Unlock()
	if n == 0 {
		return nil
	}
	if _, err := v.idx.WriteAt(rows, v.idxSize); err != nil {
		return fmt.Errorf("append to index of volume %d: %w", v.id, volumedir.Classify(err))
	}
	v.noteDeletions(rows, v.idxSize)
	v.idxSize += int64(n)
	v.mu.Lock()
	v.rows = append([]byte(nil), v.rows[n:]...)
	v.mu.Unlock()
	return nil
}

// Checkpoint syncs .dat and .idx and notes what is then known for certain, so that
// the next Open need not check it again. The writer can go on meanwhile; what it
// appends is left to the next checkpoint.
func (v *Volume) Checkpoint() error {
	v.noteMu.Lock()
	defer v.noteMu.Unlock()
	if err := v.writable(); err != nil {
		return err
	}
	return v.syncAndCheckpoint()
}

func (v *Volume) syncAndCheckpoint() error {
	c, err := v.syncFiles(false)
	if err != nil {
		return err
	}
	return v.saveCheckpoint(c)
}

// syncFiles fsyncs the appended records and the rows of published ones, and returns the
// checkpoint that describes them. The writer may go on meanwhile, so the order matters:
// first write the rows, all of which belong to durable records; then note what is
// committed and durable; only then sync, which makes all of it true.
func (v *Volume) syncFiles(closing bool) (*format.Checkpoint, error) {
	if _, err := v.syncAppended(); err != nil {
		return nil, err
	}
	if err := v.flushRows(); err != nil {
		return nil, err
	}
	v.takeImage(closing)
	v.idxMu.Lock()
	idx, size := v.idx, v.idxSize
	v.idxMu.Unlock()
	c, err := v.nextCheckpoint(math.MaxInt64)
	if err != nil {
		return nil, err
	}
	if v.opts.Sync == SyncOS {
		if err := v.syncFile(&v.datSync, v.dat()); err != nil {
			return nil, err
		}
	}
	if err := v.syncFile(&v.idxSync, idx); err != nil {
		return nil, err
	}
	v.idxSynced = size
	c.Rows = size / format.RowSize
	return c, nil
}

// rests reports whether the checkpoint on disk is up to date and no image is due.
func (v *Volume) rests() bool {
	v.idxMu.Lock()
	defer v.idxMu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.end == v.saved && v.committed == v.noted && v.boot == 0 && v.idxSize/format.RowSize-v.image.saved.Load() < imageAtClose
}

// lastCheckpoint is syncAndCheckpoint for when nothing will be appended any more. It does
// not sync the directory: until somebody does, the previous checkpoint serves.
func (v *Volume) lastCheckpoint() error {
	c, err := v.syncFiles(true)
	if err != nil {
		return err
	}
	if !v.Doubtful() {
		c.Boot = 0
	}
	if err := v.dir.CheckWritable(); err != nil {
		return fmt.Errorf("checkpoint of volume %d: %w", v.id, err)
	}
	tmp := v.base + format.ExtCheckpoint + ".tmp"
	if err = vfs.Write(v.opts.FS, tmp, c.Encode()); err == nil {
		err = v.opts.FS.Rename(tmp, v.base+format.ExtCheckpoint)
	}
	if err != nil {
		return fmt.Errorf("checkpoint of volume %d: %w", v.id, volumedir.Classify(err))
	}
	return nil
}

// saveCheckpoint writes the checkpoint file.
func (v *Volume) saveCheckpoint(c *format.Checkpoint) error {
	if err := v.dir.CheckWritable(); err != nil {
		return fmt.Errorf("checkpoint of volume %d: %w", v.id, err)
	}
	v.noted = 0
	if err := vfs.Replace(v.opts.FS, v.base+format.ExtCheckpoint, c.Encode()); err != nil {
		return fmt.Errorf("checkpoint of volume %d: %w", v.id, volumedir.Classify(err))
	}
	v.saved, v.noted = c.Durable, c.Committed
	v.tried.Store(c.Durable)
	return nil
}

// nextCheckpoint returns the checkpoint that is true once everything now durable is
// on disk; it covers end bytes at most. It counts only rows of .idx that were synced.
// Its checksums are those of the bytes as they were appended, not as read back:
// copies are compared by them, and the file may be damaged by now.
func (v *Volume) nextCheckpoint(end int64) (*format.Checkpoint, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	c := &format.Checkpoint{
		Volume: v.id, Copy: v.copy, Super: v.super.Encode(), Durable: min(v.durable, end), Committed: v.committed,
		Rows: v.idxSynced / format.RowSize, Appended: v.published, Boot: v.boot, Sums: v.sumsAtLocked(v.committed, v.shown),
	}
	if c.Committed > c.Durable { // published while it was about to be cut
		return nil, fmt.Errorf("%w: checkpoint of volume %d: %d bytes are committed, but only %d would be kept", volume.ErrStale, v.id, c.Committed, c.Durable)
	}
	return c, nil
}

// shorten writes a checkpoint that covers end bytes at most.
func (v *Volume) shorten(end int64) error {
	c, err := v.nextCheckpoint(end)
	if err != nil {
		return err
	}
	return v.saveCheckpoint(c)
}

// Cut removes everything from end on, in memory and durably on disk. end must
// be a record boundary and not below Committed. If there is no space for a new
// checkpoint nothing changes; the error is as for AddEpoch.
func (v *Volume) Cut(end int64) error {
	v.noteMu.Lock()
	defer v.noteMu.Unlock()
	if err := v.writable(); err != nil {
		return err
	}
	v.mu.Lock()
	was := v.end
	err := v.cuttableLocked(end)
	v.mu.Unlock()
	if err != nil || end == was {
		return err
	}
	// The checkpoint comes first: an old one that covers more than is left
	// would later seem to vouch for other bytes, appended after the cut.
	if v.saved > end {
		if err := v.shorten(end); err != nil {
			if volumedir.TransientKind(err) != nil || errors.Is(err, volume.ErrStale) {
				return err
			}
			return v.fail(err)
		}
	}
	v.mu.Lock()
	if err := v.cuttableLocked(end); err != nil { // published meanwhile
		v.mu.Unlock()
		return err
	}
	v.shrinkLocked(end)
	v.mu.Unlock()
	return v.cutFile(end)
}

// cuttableLocked returns why v cannot be cut at end, or nil.
func (v *Volume) cuttableLocked(end int64) error {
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

// shrinkLocked sets the state in memory to that of a .dat of end bytes.
func (v *Volume) shrinkLocked(end int64) {
	keep, sum := 0, v.shown
	for keep < len(v.pending) && v.pending[keep].Offset < end {
		keep++
	}
	v.pending = v.pending[:keep]
	clear(v.newest)
	v.appended = v.published
	for _, r := range v.pending {
		v.newest[r.Key] = r.Row
		v.appended, sum = r.appended, r.sum
	}
	v.end, v.sums, v.durable = end, v.sumsAtLocked(end, sum), min(v.durable, end)
	v.cuts++
	v.prefixes = v.prefixes.cut(v.super.Revision, end)
}

// sumsAtLocked returns the sums as they were when .dat had end bytes with this
// checksum. It reads nothing of the file.
func (v *Volume) sumsAtLocked(end int64, sum uint32) format.Sums {
	n := end / format.SumBlock
	return format.Sums{Blocks: v.sums.Blocks[:n:n], Last: sum, End: end}
}

// cutFile durably cuts .dat to end. By then the checkpoint covers no more than
// that.
func (v *Volume) cutFile(end int64) error {
	if err := v.dat().Truncate(end); err != nil {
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
