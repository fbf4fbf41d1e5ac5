package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/vfs"
)

// New files are put in place as SeaweedFS does it, so that it could finish what
// we began: a marker file (.cpc) is the decision, then each file is renamed,
// then the marker is removed. Before that comes a mark of our own (.wcpr). It
// makes .cpd and .cpx survive a restart, and has the checkpoint of what they
// become:
//
//	8 "weedcomp" | 2 format, 1 | 2 zero | 4 generation | 8 epoch | 8 at | 8 clock, ns | 8 end | checkpoint | 4 CRC-32C of all before

// mark is the content of .wcpr. It says that the new files of a compaction are ready.
type mark struct {
	Compaction
	end  int64      // of the old .dat, all of which was processed
	ckpt checkpoint // of the new files
}

const (
	markMagic  = "weedcomp"
	markFormat = 1
	markHeader = 48
)

func (m *mark) encode() []byte {
	b := binary.BigEndian.AppendUint16([]byte(markMagic), markFormat)
	b = binary.BigEndian.AppendUint32(append(b, 0, 0), m.Generation)
	for _, n := range []int64{int64(m.Epoch), m.At, m.Clock.UnixNano(), m.end} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return appendSum(append(b, m.ckpt.encode()...), 0)
}

func decodeMark(b []byte) (*mark, error) {
	if len(b) < markHeader+4 || string(b[:8]) != markMagic || !sumFits(b) {
		return nil, errors.New("compaction mark: fails its checksum")
	}
	if f := binary.BigEndian.Uint16(b[8:]); f != markFormat {
		return nil, fmt.Errorf("compaction mark: format %d is newer than this program supports", f)
	}
	ckpt, err := decodeCheckpoint(b[markHeader : len(b)-4])
	if err != nil {
		return nil, fmt.Errorf("compaction mark: %w", err)
	}
	i64 := func(off int) int64 { return int64(binary.BigEndian.Uint64(b[off:])) }
	c := Compaction{Epoch: volume.Epoch(i64(16)), Generation: binary.BigEndian.Uint32(b[12:]), At: i64(24), Clock: time.Unix(0, i64(32))}
	return &mark{Compaction: c, end: i64(40), ckpt: *ckpt}, nil
}

// Switch replaces the files of the volume by the new ones that are ready. e is
// the entry of the epoch that names their generation, e.Start the length of the
// new .dat. It becomes the only entry of the epoch list. Reads may go on
// meanwhile, but nothing else. If the volume has already switched to e, Switch
// does nothing. Shards are removed with the old files.
//
// A crash at any point leaves either the old volume with new files that are
// ready, or the new volume. An error other than volume.ErrStale may leave
// either, so the copy has failed then; the next Open finds out which it is.
func (v *Volume) Switch(e EpochStart) error {
	v.work.Lock()
	defer v.work.Unlock()
	defer v.haltCoding()()
	v.noteMu.Lock()
	defer v.noteMu.Unlock()
	if err := v.writable(); err != nil {
		return err
	}
	epochs, m := v.Epochs(), v.readyMark()
	if m == nil && slices.Contains(epochs, e) {
		return nil
	}
	if err := v.switchable(e, m); err != nil {
		return fmt.Errorf("switch volume %d to generation %d: %w", v.id, e.Generation, err)
	}
	b, err := v.openReady(m)
	if err == nil {
		err = v.putInPlace(append(epochs[:len(epochs):len(epochs)], e), m)
	}
	if err != nil {
		return v.failUntilReopened(fmt.Errorf("switch to generation %d: %w", e.Generation, err))
	}
	before := v.install(b, m, e, len(epochs))
	v.log.Info("volume was compacted", "volume", v.id, "generation", e.Generation, "bytes", m.end, "now", m.ckpt.committed)
	if err := before.close(); err != nil {
		v.log.Warn("could not close the old files after a compaction", "volume", v.id, "err", err)
	}
	if k := v.coding.kept.Swap(nil); k != nil {
		k.close()
		if err := v.FindLost(); err != nil { // so that no report of the new files lacks them
			v.log.Warn("could not check the new files for lost ones", "volume", v.id, "err", err)
		}
	}
	return nil
}

func (v *Volume) switchable(e EpochStart, m *mark) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case m == nil:
		return fmt.Errorf("%w: no new files are ready", volume.ErrStale)
	case e.Generation != m.Generation || e.Start != m.ckpt.committed:
		return fmt.Errorf("%w: the prepared files have %d bytes of generation %d, expected %d bytes", volume.ErrStale, m.ckpt.committed, m.Generation, e.Start)
	case len(v.epochs) > 0 && e.Epoch <= v.epochs[len(v.epochs)-1].Epoch:
		return fmt.Errorf("%w: epoch %d is not newer than %d", volume.ErrStale, e.Epoch, v.epochs[len(v.epochs)-1].Epoch)
	case v.end > m.end: // it may be shorter: without fsync a crash may have taken the tail, which the new files have
		return fmt.Errorf("%w: the prepared files cover %d bytes, but the volume has %d", volume.ErrStale, m.end, v.end)
	}
	return nil
}

// openReady returns the build of the files that are ready. After a restart it
// opens them again.
func (v *Volume) openReady(m *mark) (*compactionBuild, error) {
	b := v.build
	if b == nil {
		b = &compactionBuild{}
		v.build = b
	}
	if err := errors.Join(b.dat.open(v.opts.FS, v.base+extNewDat), b.idx.open(v.opts.FS, v.base+extNewIdx)); err != nil {
		return nil, err
	}
	if b.dat.size != m.ckpt.committed || b.idx.size != m.ckpt.rows*rowSize {
		return nil, fmt.Errorf("the new files have %d and %d bytes, not %d and %d", b.dat.size, b.idx.size, m.ckpt.committed, m.ckpt.rows*rowSize)
	}
	if b.index != nil {
		return b, nil
	}
	return b, b.load()
}

// putInPlace makes the new files those of the volume, with this list of epochs.
func (v *Volume) putInPlace(epochs []EpochStart, m *mark) error {
	fs := v.opts.FS
	if err := v.put(extCopy, encodeCopy(v.id, v.copy, epochs)); err != nil {
		return err
	}
	if err := vfs.Write(fs, v.base+extCommit, nil); err != nil {
		return err
	}
	if err := syncDirOf(fs, v.base); err != nil {
		return err
	}
	return v.finishSwitch(m)
}

// finishSwitch does what follows the decision. It can be repeated after a
// crash, when parts of it may already be done.
func (v *Volume) finishSwitch(m *mark) error {
	fs, base := v.opts.FS, v.base
	for _, names := range [][2]string{{extNewDat, extDat}, {extNewIdx, extIdx}} {
		if err := fs.Rename(base+names[0], base+names[1]); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if err := syncDirOf(fs, base); err != nil {
		return err
	}
	if err := vfs.Replace(fs, base+extCkpt, m.ckpt.encode()); err != nil {
		return err
	}
	if err := v.removeOldShards(); err != nil {
		return err
	}
	// The mark goes before the marker: a mark without a marker would mean that
	// the new files are yet to be put in place.
	for _, ext := range []string{extReady, extCommit} {
		if err := fs.Remove(base + ext); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if err := syncDirOf(fs, base); err != nil {
			return err
		}
	}
	return nil
}

// replaced holds the files from before a switch. When they are closed, reads in progress
// still finish; later ones fail and look their key up again.
type replaced struct{ dat, idx vfs.File }

func (r replaced) close() error { return errors.Join(r.dat.Close(), r.idx.Close()) }

// install switches the state in memory to the new files. e is on disk behind
// skipped other entries.
func (v *Volume) install(b *compactionBuild, m *mark, e EpochStart, skipped int) replaced {
	v.build = nil
	v.idxMu.Lock()
	defer v.idxMu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	before := replaced{v.dat(), v.idx}
	v.idx, v.idxSize, v.idxSynced = b.idx.f, b.idx.size, b.idx.size
	v.ready = nil
	if v.coding.kept.Load() != nil { // a rewrite may have lost files
		v.prefixes = nil
	}
	v.image.due = nil
	v.image.saved.Store(0) // the image on disk is of the old files
	v.super.revision = uint16(e.Generation)
	v.end, v.durable, v.committed = m.ckpt.committed, m.ckpt.durable, m.ckpt.committed
	v.cuts++
	v.sums, v.shown, v.counts = m.ckpt.sums, m.ckpt.sums.last, b.counts
	v.clock = max(v.clock, v.appended)
	v.appended, v.published = m.ckpt.appended, m.ckpt.appended
	v.pending, v.rows = nil, nil
	clear(v.newest)
	v.epochs, v.skipped = []EpochStart{e}, skipped
	v.doubtful, v.boot = false, 0
	v.saved, v.noted = m.ckpt.durable, 0
	v.tried.Store(m.ckpt.durable)
	v.files.Store(newFiles(newData(b.dat.f), b.index))
	return before
}

// resumeCompaction is called at load. It finishes a switch that was decided,
// and finds new files that are ready. Those of a foreign volume are
// SeaweedFS's.
func (v *Volume) resumeCompaction() error {
	fs := v.opts.FS
	if v.Foreign() {
		return finishCompaction(fs, v.base)
	}
	decided, err := vfs.Exists(fs, v.base+extCommit)
	if err != nil {
		return err
	}
	m, err := v.readMark()
	switch {
	case err != nil && !isDamaged(err):
		return err
	case err != nil && decided:
		return fmt.Errorf("finish an interrupted compaction: %w", err)
	case err != nil:
		v.log.Warn("new files of a compaction cannot be used", "volume", v.id, "err", err)
		return v.removeMark()
	case m == nil && decided: // only the marker is left to be removed; or SeaweedFS ran here
		return finishCompaction(fs, v.base)
	case m == nil:
		return nil
	}
	there, err := v.readyFiles(m)
	if err != nil {
		return err
	}
	if !there && !decided { // has SeaweedFS finished it?
		if decided, err = v.begins(m.ckpt.super); err != nil {
			return err
		}
		if !decided {
			v.log.Warn("new files of a compaction are gone", "volume", v.id)
			return v.removeMark()
		}
	}
	if decided {
		v.log.Info("finishing an interrupted compaction", "volume", v.id, "generation", m.Generation)
		return v.finishSwitch(m)
	}
	v.ready = m
	return nil
}

// damagedMark is the error for a mark with bad contents; reading it again would not help.
type damagedMark struct{ error }

func isDamaged(err error) bool { return errors.As(err, new(damagedMark)) }

// readMark reads the mark; nil if there is none.
func (v *Volume) readMark() (*mark, error) {
	b, err := vfs.ReadFile(v.opts.FS, v.base+extReady)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	m, err := decodeMark(b)
	if err == nil && (m.ckpt.volume != v.id || m.ckpt.copy != v.copy) {
		err = fmt.Errorf("compaction mark: belongs to copy %s of volume %d", m.ckpt.copy, m.ckpt.volume)
	}
	if err != nil {
		return nil, damagedMark{err}
	}
	return m, nil
}

// removeMark durably makes the new files count for nothing.
func (v *Volume) removeMark() error {
	if err := v.opts.FS.Remove(v.base + extReady); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return syncDirOf(v.opts.FS, v.base)
}

// readyFiles reports whether the new files are there, with the lengths that m
// states.
func (v *Volume) readyFiles(m *mark) (bool, error) {
	for _, f := range []struct {
		ext  string
		size int64
	}{{extNewDat, m.ckpt.committed}, {extNewIdx, m.ckpt.rows * rowSize}} {
		info, err := v.opts.FS.Stat(v.base + f.ext)
		if errors.Is(err, os.ErrNotExist) || err == nil && info.Size != f.size {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}

// begins reports whether .dat has this super block.
func (v *Volume) begins(super [SuperBlockSize]byte) (ok bool, err error) {
	f, err := v.opts.FS.OpenFile(v.base+extDat, os.O_RDONLY)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	var b [SuperBlockSize]byte
	if _, err := f.ReadAt(b[:], 0); err != nil {
		return false, nil // too short, or unreadable: openFiles says so
	}
	return b == super, nil
}

// settleCompaction is called at load. It removes new files that are of no use:
// they were never made ready, or the volume has gone on since.
func (v *Volume) settleCompaction() error {
	if v.Foreign() {
		v.ready = nil
		return nil
	}
	if v.Failed() != nil {
		return nil // its files stay as they are
	}
	if m := v.ready; m != nil {
		if uint16(m.Generation) == v.super.revision+1 && v.end <= m.end {
			return nil
		}
		v.log.Warn("new files of a compaction no longer match the volume", "volume", v.id)
		v.ready = nil
		if err := v.removeMark(); err != nil {
			return err
		}
	}
	return removeNew(v.opts.FS, v.base)
}

// believe keeps only the epochs of the generation of .dat. The entry of new
// files is made durable before they are in place, and follows those of the old
// files in the list.
func (v *Volume) believe() {
	fits := func(e EpochStart) bool { return uint16(e.Generation) == v.super.revision }
	v.skipped = max(0, slices.IndexFunc(v.epochs, fits))
	n := v.skipped
	for n < len(v.epochs) && fits(v.epochs[n]) {
		n++
	}
	v.epochs = v.epochs[v.skipped:n]
}

// setGeneration makes an empty copy one of generation g.
func (v *Volume) setGeneration(g uint32) error {
	super := v.super
	if super.revision == uint16(g) {
		return nil
	}
	if v.End() != SuperBlockSize {
		return fmt.Errorf("%w: volume %d has records of revision %d and cannot change to generation %d", volume.ErrStale, v.id, super.revision, g)
	}
	super.revision = uint16(g)
	b := super.encode()
	// Write only these two bytes: whatever a crash makes of them, the super
	// block stays readable.
	if _, err := v.dat().WriteAt(b[4:6], 4); err != nil {
		return v.fail(fmt.Errorf("set generation %d: %w", g, err))
	}
	if err := v.syncFile(&v.datSync, v.dat()); err != nil {
		return fmt.Errorf("set generation %d: %w", g, err)
	}
	v.mu.Lock()
	v.super.revision = super.revision
	v.sums = sums{}.plus(b[:])
	v.shown = v.sums.last
	v.mu.Unlock()
	if err := v.shorten(SuperBlockSize); err != nil {
		err = fmt.Errorf("set generation %d: %w", g, err)
		if passing(err) != nil {
			return err // recovery can deal with the old checkpoint, see unfilled
		}
		return v.fail(err)
	}
	return nil
}

// unfilled reports whether .dat, of size bytes, differs from checkpoint c only
// because setGeneration was interrupted.
func (v *Volume) unfilled(c *checkpoint, size int64) bool {
	was, err := decodeSuperBlock(c.super[:])
	was.revision = v.super.revision
	return err == nil && was == v.super && size == SuperBlockSize && c.durable == SuperBlockSize
}

// Repair durably rewrites one published record in place. record must be what was
// once written there: a good record of the same key and length. The checksums of
// the volume do not change, as they are of what was appended. If the fsync fails
// the copy has failed. Repair may be called at any time.
func (v *Volume) Repair(offset int64, record []byte) error {
	if err := v.writable(); err != nil {
		return err
	}
	f, row, err := v.rowAt(offset)
	if err == nil {
		err = fits(new(needle.Needle), row, record)
	}
	if err != nil {
		return fmt.Errorf("repair volume %d at %d: %w: %w", v.id, offset, volume.ErrBadRequest, err)
	}
	if d := f.dat.(*data); d.inShards(offset) {
		return fmt.Errorf("repair volume %d at %d: %w: the record is in shards, which are repaired block by block", v.id, offset, volume.ErrStale)
	}
	_, err = f.dat.WriteAt(record, offset)
	if err == nil {
		err = v.syncFile(&v.datSync, f.dat)
	}
	if err != nil {
		return fmt.Errorf("repair volume %d at %d: %w", v.id, offset, err)
	}
	v.log.Info("record was repaired", "volume", v.id, "offset", offset, "key", row.key)
	return nil
}

// rowAt finds the row of the published record at offset in .idx, which is in
// file order. It does not read the record: its header may be what is bad.
func (v *Volume) rowAt(offset int64) (*files, indexRow, error) {
	v.idxMu.Lock()
	defer v.idxMu.Unlock()
	v.mu.Lock()
	rows, f := v.rows, v.files.Load() // rows is appended to, or replaced, but not changed
	v.mu.Unlock()
	var b [rowSize]byte
	low, high := int64(0), (v.idxSize+int64(len(rows)))/rowSize
	for low < high {
		mid := (low + high) / 2
		at := b[:]
		if off := mid * rowSize; off >= v.idxSize {
			at = rows[off-v.idxSize:]
		} else if _, err := v.idx.ReadAt(at, off); err != nil {
			return nil, indexRow{}, err
		}
		switch row := decodeRow(at); {
		case row.offset == offset:
			return f, row, nil
		case row.offset < offset:
			low = mid + 1
		default:
			high = mid
		}
	}
	return nil, indexRow{}, errors.New("no published record begins there")
}
