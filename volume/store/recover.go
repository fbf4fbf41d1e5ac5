package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/reader"
)

// recover rebuilds the state in memory of a copy from its files (rule R4). It takes what the
// checkpoint covers from the image and from .idx, reads the later records from .dat, and cuts off a
// torn tail.
func (v *Volume) recover() error {
	if v.super.Version != needle.V3 {
		return fmt.Errorf("super block: version %d is not supported in a weedd copy", v.super.Version)
	}
	v.coder.ignoreOutdatedShards() // those made of an earlier .dat must not supply the checkpoint
	ckpt, err := v.readCheckpoint()
	if err != nil {
		return err
	}
	if v.Failed() == nil && ckpt.Boot == format.NoBoot { // otherwise the page cache may have the only bytes of acknowledged writes
		if err := errors.Join(dropCacheAfter(v.dat(), ckpt.Durable), dropCacheAfter(v.idx.file, ckpt.Rows*format.RowSize)); err != nil {
			return err
		}
	}
	r := &recovery{v: v, ckpt: ckpt, index: index.New(int(ckpt.Rows)), pos: format.SuperBlockSize}
	if err := r.loadImage(); err != nil {
		return err
	}
	if err := r.loadRows(); err != nil {
		return err
	}
	if v.dat().InShards(r.pos) { // these records would have to be read from other nodes, and a start asks none
		return &volume.CorruptError{Volume: v.id, Offset: r.pos, Reason: "the index lacks rows for the part in shards"}
	}
	if err := r.walk(); err != nil {
		return err
	}
	return r.finish()
}

// dropCacheAfter makes recovery read from the disk what a file has beyond its proven length. An fsync of the last
// run may have failed on a disk that could not record that either. The page cache then shows bytes that no fsync
// will write (rule R5).
func dropCacheAfter(f vfs.File, proven int64) error {
	const largestPage = 2 << 20 // the kernel keeps a page that the range covers only in part
	size, err := f.Size()
	if err == nil && size > proven {
		from := proven - proven%largestPage
		f.DropCache(from, size-from+largestPage)
	}
	return err
}

// errCheckpointMismatch says that .dat is not the file that our own files describe.
var errCheckpointMismatch = errors.New(".dat does not match the checkpoint; another program has written to it")

// readCheckpoint returns the checkpoint from which recovery starts, after checking that .dat is
// still the file that it describes. Without a usable checkpoint file it takes the checkpoint in the
// mark of the shards or, without shards, one that covers only the super block.
func (v *Volume) readCheckpoint() (*format.Checkpoint, error) {
	super := v.super.Encode()
	empty := &format.Checkpoint{Super: super, Durable: format.SuperBlockSize, Committed: format.SuperBlockSize, Sums: format.Sums{}.Extend(super[:])}
	c, fromFile, err := v.readCheckpointFile()
	if err != nil {
		return nil, err
	}
	switch set := v.coder.shards.Load(); {
	case !fromFile && !set.Usable():
		return empty, nil
	case !fromFile:
		c = &set.Checkpoint
	case set.Usable() && slices.Equal(c.Sums.Blocks, set.Checkpoint.Sums.Blocks): // they take more memory than the index
		c.Sums.Blocks = slices.Clip(set.Checkpoint.Sums.Blocks)
	}
	size, err := v.dat().Size()
	if err != nil {
		return nil, err
	}
	if c.Super != super && v.isGenerationHalfSet(c, size) { // a crash came while an empty copy changed its generation
		v.checkpoints.hasOldRevision = true
		return empty, nil
	}
	if size < c.Durable || c.Super != super {
		return nil, errCheckpointMismatch
	}
	if err := v.checkSameFile(c); err != nil {
		return nil, err
	}
	if fromFile { // else the checkpoint on disk counts as outdated, and Close writes a new one
		v.checkpoints.committed = c.Committed
	}
	return c, nil
}

// readCheckpointFile reads the checkpoint file. usable is false if the file is missing, damaged or
// of another copy.
func (v *Volume) readCheckpointFile() (c *format.Checkpoint, usable bool, err error) {
	b, err := vfs.ReadFile(v.opts.FS, v.base+format.ExtCheckpoint)
	if errors.Is(err, os.ErrNotExist) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	c, err = format.DecodeCheckpoint(b)
	if err == nil && (c.Volume != v.id || c.Copy != v.copy) {
		err = fmt.Errorf("checkpoint: belongs to copy %s of volume %d", c.Copy, c.Volume)
	}
	if err != nil {
		v.log.Warn("checkpoint cannot be used; reading the whole volume", "volume", v.id, "err", err)
		return nil, false, nil
	}
	return c, true, nil
}

// checkSameFile returns errCheckpointMismatch if another program has replaced the .dat that c
// describes. It reads the last MiB that c covers, and compares its checksum. A file that is only
// damaged there passes.
func (v *Volume) checkSameFile(c *format.Checkpoint) error {
	before, err := c.Sums.UpTo(v.dat(), format.BlockStart(c.Committed-1))
	if err != nil {
		return err
	}
	found, err := v.dat().SumsUpTo(before, c.Committed)
	if err != nil || found.Last == c.Sums.Last {
		return err
	}
	damaged, err := v.isDamagedNotReplaced(c)
	if err != nil || !damaged {
		return errors.Join(errCheckpointMismatch, err)
	}
	v.log.Error("records near the end of the volume are damaged", "volume", v.id, "copy", v.copy)
	return nil
}

type recovery struct {
	v              *Volume
	ckpt           *format.Checkpoint
	index          *index.Index
	hints          []format.Row // rows of .idx that the checkpoint does not cover
	pos            int64        // everything before is known to be good
	rows           int64        // rows of .idx that describe what is before pos
	lastAppendTime uint64       // append time before pos; 0 if not known
	afterDamage    bool         // the record before pos is bad, so lastAppendTime may be wrong
	sumsInDoubt    bool         // a bad record was kept
}

// tornSize marks a hint that is torn. It matches no record, so that the row is rewritten.
const tornSize = math.MinInt32

// loadRows reads .idx from row r.rows on; the image of the index has supplied the earlier rows. It enters
// rows into the index, and advances r.pos, as long as the checkpoint covers them and their records follow
// each other without a gap. All later rows go into r.hints, which walk compares with the records. Last it
// sets the committed length, append times and sums of the volume, from which walk continues.
func (r *recovery) loadRows() error {
	v := r.v
	trusted := true
	err := format.EachRow(v.idx.file, r.rows, func(row format.Row, raw []byte) bool {
		trusted = trusted && r.rows < r.ckpt.Rows && row.Offset == r.pos && row.End(needle.V3) <= r.ckpt.Committed
		if trusted {
			v.counts.Enter(r.index, row)
			r.pos = row.End(needle.V3)
			r.rows++
		} else {
			if !bytes.Equal(raw, row.Append(nil)) { // we did not write these bytes, so give the row a size that matches no record
				row.Size = tornSize
			}
			r.hints = append(r.hints, row)
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("read index: %w", err)
	}
	v.committed = r.pos
	if r.pos == r.ckpt.Committed { // the checkpoint has the append time only of the record that ends there
		r.lastAppendTime = r.ckpt.Appended
	}
	v.lastPublishedTime, v.lastAppendTime = r.lastAppendTime, r.lastAppendTime
	v.sums, v.committedSum = r.ckpt.Sums, r.ckpt.Sums.Last
	return nil
}

// walk reads the records from pos on. Published ones go into the index, the others become pending. It
// stops at the first bad record, unless that must be kept.
func (r *recovery) walk() error {
	v := r.v
	size, err := v.dat().Size()
	if err != nil {
		return err
	}
	w := &format.Walker{F: v.dat(), Version: needle.V3, Size: size, Pos: r.pos}
	for {
		rec, err := w.Next()
		if err == nil {
			err = r.checkRecord(w, rec)
		}
		if err != nil && r.mustKeep(err, w.Size) {
			if err := r.keepBadRecord(w); err != nil {
				return err
			}
			continue
		}
		if err != nil {
			return r.handleBadRecord(err)
		}
		row := format.RowOf(&w.Needle, r.pos, needle.ParseHeader(rec).Size)
		r.lastAppendTime, r.afterDamage = w.Needle.AppendedAt, false
		v.lastAppendTime = r.lastAppendTime
		r.advance(row, rec, format.Sums.Extend)
	}
}

// advance enters the record at pos, and moves pos behind it. extend adds it to the sums.
func (r *recovery) advance(row format.Row, rec []byte, extend func(format.Sums, []byte) format.Sums) {
	r.pos += int64(len(rec))
	if r.pos > r.ckpt.Committed { // the checkpoint has the sums of what is before, which may be damaged by now
		r.v.sums = extend(r.v.sums, rec)
	}
	r.enterRecord(row)
}

// mustKeep reports whether the bad record at pos stays in the log, so that only its own file is lost.
// That is so if the record was durable, and has an intact row that lies within the size bytes of .dat.
func (r *recovery) mustKeep(err error, size int64) bool {
	if format.IsReadError(err) {
		return false
	}
	return r.wasDurable() && r.hasRow() && r.hints[0].Size != tornSize && r.hints[0].End(needle.V3) <= size
}

// keepBadRecord enters the bad record at pos as its row describes it, and has the scrub report it.
func (r *recovery) keepBadRecord(w *format.Walker) error {
	row := r.hints[0] // the next row of .idx
	w.Pos = r.pos
	rec, err := w.Peek(row.End(needle.V3) - r.pos)
	if err != nil {
		return err
	}
	r.v.log.Error("records near the end of the volume are damaged", "volume", r.v.id, "copy", r.v.copy, "offset", r.pos)
	r.v.scrubber.request(r.pos)
	r.advance(row, rec, func(s format.Sums, rec []byte) format.Sums { return extendAsWritten(s, row, rec) })
	w.Pos, r.afterDamage = r.pos, true // the next append time cannot be compared with this record's
	r.sumsInDoubt = true
	return nil
}

// extendAsWritten extends s by the bad record of row. If only its data is damaged, the result ends with the sum that
// the good record would give: a CRC is linear, so the running sum is off by as much as the record's own checksum.
func extendAsWritten(s format.Sums, row format.Row, rec []byte) format.Sums {
	h := needle.ParseHeader(rec)
	size := int64(binary.BigEndian.Uint32(rec[needle.HeaderSize:])) // of the data, if there is a body
	if h.Key != row.Key || h.Size != row.Size || size+needle.DataOffset > needle.HeaderSize+int64(h.Size) {
		return s.Extend(rec)
	}
	upToFields := rec[:needle.DataOffset+size]
	s = s.Extend(upToFields)
	s.Last ^= needle.Checksum(upToFields[needle.DataOffset:]) ^ binary.BigEndian.Uint32(rec[needle.HeaderSize+h.Size:])
	return s.Extend(rec[len(upToFields):])
}

// ErrSumsInDoubt fails a replicated copy whose recovery has kept a bad record. Wrong sums would make the good copies
// look wrong, so it is rebuilt from those. If there are none, Revive takes it into use as it is.
var ErrSumsInDoubt = errors.New("a record after its checkpoint is damaged")

// hasRow reports whether .idx has a row for a record at pos.
func (r *recovery) hasRow() bool { return len(r.hints) > 0 && r.hints[0].Offset == r.pos }

// wasDurable reports whether the record at pos is known to have been synced. The checkpoint may say
// so. A row in .idx proves it, too, unless the copy ran with sync "os".
func (r *recovery) wasDurable() bool {
	return r.pos < r.ckpt.Durable || r.ckpt.Boot == format.NoBoot && r.hasRow()
}

// checkRecord returns an error unless rec, at pos, is a record that we wrote there. Beyond the durable
// length a well-formed record may be stale or partly written, so there its append time and its cookie
// are checked, too.
func (r *recovery) checkRecord(w *format.Walker, rec []byte) error {
	if err := w.Needle.DecodeStrict(rec); err != nil || r.pos < r.ckpt.Durable {
		return err
	}
	if w.Needle.AppendedAt <= r.lastAppendTime && !r.afterDamage {
		return errors.New("append time does not increase")
	}
	if w.Needle.Cookie != 0 {
		return nil
	}
	// If the sector that ends 8 bytes into the record did not reach the disk, the
	// cookie is lost. No checksum covers it, and the file that the record replaces
	// could no longer be found.
	hadCookie, err := r.hadCookie(w.Needle.Key)
	if err == nil && hadCookie {
		err = errors.New("the cookie differs from that of the key's previous record")
	}
	return err
}

// hadCookie reports whether the newest record of key before pos has a cookie other than 0. If so,
// the next record must have it, too: writers accept no record with another cookie.
func (r *recovery) hadCookie(key volume.Key) (bool, error) {
	at := r.index.Get(key).Offset()
	if row, ok := r.v.pendingByKey[key]; ok {
		at = row.Offset
	}
	if at == 0 { // the key has no record yet
		return false, nil
	}
	if d := r.v.dat(); d.InShards(at) {
		return d.Prefix().HasCookie(at), nil
	}
	var h [needle.HeaderSize]byte
	if _, err := r.v.dat().ReadAt(h[:], at); err != nil {
		return false, &format.ReadError{Err: err}
	}
	return needle.ParseHeader(h[:]).Cookie != 0, nil
}

// enterRecord enters the record of row, which ends at r.pos. The record was published if the checkpoint
// covers it or .idx has its row, since rows are written only for published records. It then goes into the
// index, and the committed length advances. Any other record becomes pending: appended, but not yet visible
// to readers.
func (r *recovery) enterRecord(row format.Row) {
	v := r.v
	hinted := len(r.hints) > 0 && r.hints[0] == row // the next row of .idx is that of this record
	if hinted {
		r.hints = r.hints[1:]
	}
	if !hinted && r.pos > r.ckpt.Committed {
		r.hints = nil // the remaining rows of .idx are dropped, so all later records are pending, too
		v.pending = append(v.pending, pendingRow{Row: row, sum: v.sums.Last, appended: r.lastAppendTime})
		v.pendingByKey[row.Key] = row
		return
	}
	v.counts.Enter(r.index, row)
	if hinted && len(v.unflushedRows) == 0 { // .idx is right up to here, so its row stays
		r.rows++
	} else { // .idx will be cut before this row, which is written anew
		v.unflushedRows = row.Append(v.unflushedRows)
	}
	v.committed, v.lastPublishedTime, v.committedSum = r.pos, r.lastAppendTime, v.sums.Last
}

// handleBadRecord decides what err, met at pos, means for the walk. It returns nil at the end of the
// file and for a torn tail, which is cut off later. A record that is known to have been durable is
// never cut off: it is damaged, and the error says so.
func (r *recovery) handleBadRecord(err error) error {
	if errors.Is(err, format.ErrEnd) && r.pos >= r.ckpt.Durable {
		return nil
	}
	if format.IsReadError(err) {
		return err
	}
	if r.wasDurable() {
		damage := &volume.CorruptError{Volume: r.v.id, Offset: r.pos, Reason: "committed record: " + err.Error()}
		return fmt.Errorf("%w; if the volume has no other copy in sync, save its intact files with weedd volume export %s --volume %d on that host",
			damage, volume.ShellQuote(r.v.dir.Path), r.v.id)
	}
	r.v.log.Info("cutting off a torn tail", "volume", r.v.id, "offset", r.pos, "reason", err)
	return nil
}

// finish gives the volume the index, lengths and times that recovery has found, and tells its checkpointer
// what the checkpoint on disk covers. It then makes the files match that state. A copy that has failed is
// only limited, in memory, to what can be trusted.
func (r *recovery) finish() error {
	v := r.v
	v.files.Store(reader.NewFiles(v.dat(), r.index))
	if r.sumsInDoubt && v.spec.Placement.Copies() > 1 && !v.opts.reviving && v.setFailed(ErrSumsInDoubt) {
		v.durable = max(r.ckpt.Durable, v.committed)
		v.trusted = v.trustedLengths()
	}
	if v.Failed() != nil { // its files stay as they are
		return r.limitToTrusted()
	}
	v.end, v.durable = r.pos, r.pos
	v.lastIssuedTime = v.lastAppendTime
	if v.lastAppendTime > 0 {
		v.modified = time.Unix(0, int64(v.lastAppendTime))
	}
	// A checkpoint names the host's boot if later appends were not synced. If the host has rebooted since,
	// those appends may be lost. New checkpoints must go on naming that boot in two cases: appends may be
	// lost, or (SyncOS) appends are still not synced.
	if boot := r.ckpt.Boot; boot != format.NoBoot {
		v.mayLackWrites = boot != format.BootHash(v.opts.Boot)
		if v.mayLackWrites || v.opts.Sync == SyncOS {
			v.checkpoints.boot = boot
		}
	}
	v.idx.size = r.rows * format.RowSize
	v.checkpoints.idxSynced = min(v.idx.size, r.ckpt.Rows*format.RowSize)
	v.checkpoints.durable = r.ckpt.Durable
	v.checkpoints.triedAt.Store(r.ckpt.Durable)
	return r.settleFiles()
}

// settleFiles cuts .dat and .idx behind the last good record and row. If the checkpoint describes the files
// as they are, that is all. Otherwise it syncs .dat; if that fails the copy is marked as failed, and is
// still opened for reads. It then writes a new checkpoint, unless the only change is that .dat has grown by
// less than a MiB.
func (r *recovery) settleFiles() error {
	v := r.v
	if err := v.keepTail(r.pos); err != nil {
		return fmt.Errorf("keep the records that are to be cut off: %w", err)
	}
	datCut, err := truncateIfLonger(v.dat(), r.pos)
	if err != nil {
		return fmt.Errorf("cut .dat: %w", err)
	}
	idxCut, err := truncateIfLonger(v.idx.file, v.idx.size)
	if err != nil {
		return fmt.Errorf("cut .idx: %w", err)
	}
	hasCheckpoint := v.checkpoints.committed != outdated
	intact := hasCheckpoint && !datCut && !idxCut && len(v.unflushedRows) == 0 && v.checkpoints.boot == r.ckpt.Boot // nothing has changed, except that .dat may have grown
	if intact && r.pos == r.ckpt.Durable {
		return nil
	}
	v.checkpoints.committed = outdated // so that Close writes a checkpoint, if none is written below
	// What was found may only be in the page cache, left by a process that was
	// killed. It has to be synced before it counts as durable.
	if err := v.dat().Sync(); errors.Is(err, vfs.ErrReopen) { // no fsync has run, so the copy has not failed
		return err
	} else if err != nil {
		return r.failUnsynced(err)
	}
	if intact && r.pos-r.ckpt.Durable < format.SumBlock { // the next start reads these few bytes faster than a checkpoint is synced
		return nil
	}
	if err := v.checkpoints.makeLocked(); err != nil {
		v.log.Warn("could not write a checkpoint after recovery", "volume", v.id, "err", err)
	}
	return nil
}

// failUnsynced fails the copy because what recovery found could not be synced (rule R5). The failure
// must be recorded: the next run would find the same bytes in the page cache, and its fsync would
// succeed. The copy counts as durable only what the checkpoint covers, and every record with a row.
func (r *recovery) failUnsynced(err error) error {
	v := r.v
	v.durable = max(r.ckpt.Durable, v.committed)
	_ = v.fail(fmt.Errorf("sync the data recovered after a crash: %w", err)) // it is still opened, for reads
	v.trusted = v.trustedLengths()
	return r.limitToTrusted()
}

// limitToTrusted limits what a copy that failed, now or in an earlier run, counts as committed and durable to the
// lengths in v.trusted. Records beyond them stay pending: they may only be in the page cache, but after a power cut
// they may also have been acknowledged. The files are not changed.
func (r *recovery) limitToTrusted() error {
	v := r.v
	v.idx.size = r.rows * format.RowSize
	v.Publish(v.trusted.Committed)
	v.end, v.durable, v.lastIssuedTime = r.pos, v.committed, v.lastAppendTime
	for _, p := range v.pending {
		if end := p.End(needle.V3); end <= v.trusted.Durable {
			v.durable = end
		}
	}
	return nil
}

func truncateIfLonger(f vfs.File, size int64) (bool, error) {
	now, err := f.Size()
	if err != nil || now <= size {
		return false, err
	}
	return true, f.Truncate(size)
}

// isDamagedNotReplaced tells why the last MiB that c covers has the wrong checksum: it reports true
// for damage, and false if another program has replaced the file. A new file would have good records
// at other offsets. So it is damage if at least half of the headers there are where .idx says, and either
// some records are bad, or the last one has the end and the time that c has noted. A damaged copy stays
// ours, so that it can be repaired from another one.
func (v *Volume) isDamagedNotReplaced(c *format.Checkpoint) (bool, error) {
	from := format.BlockStart(c.Committed - 1)
	rows, bad, placed, misplaced := int64(0), 0, 0, 0
	endsAsNoted := false
	var rec []byte
	var n needle.Needle
	err := format.EachRow(v.idx.file, 0, func(row format.Row, _ []byte) bool {
		rows++
		if rows > c.Rows {
			return false
		}
		end := row.End(needle.V3)
		// Skip records that are not in that MiB, or not in the file.
		if end <= from || end > c.Committed || row.Offset < format.SuperBlockSize || v.dat().InShards(row.Offset) {
			return true
		}
		length := int(end - row.Offset)
		rec = slices.Grow(rec[:0], length)[:length]
		_, err := v.dat().ReadAt(rec, row.Offset)
		if err != nil || format.DecodeMatching(&n, row, rec) != nil {
			bad++
		}
		endsAsNoted = end == c.Committed && n.AppendedAt == c.Appended
		if h := needle.ParseHeader(rec); err == nil && h.Key == row.Key && h.Size == row.BodySize() {
			placed++
		} else {
			misplaced++
		}
		return true
	})
	return err == nil && (bad > 0 || endsAsNoted) && placed >= misplaced, err
}
