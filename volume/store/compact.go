package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/volumedir"
	"weedd/volume/vfs"
)

// Compaction is volume.Compaction. Its Epoch is stored with new files that are
// ready, and has no other use here.
type Compaction = volume.Compaction

func equal(a, b Compaction) bool {
	return a.Epoch == b.Epoch && a.Generation == b.Generation && a.At == b.At && a.Clock.Equal(b.Clock)
}

const (
	outBuffer  = 256 << 10 // bytes gathered before they are written to a new file
	syncEach   = 32 << 20  // bytes of a new file between fsyncs: a single one at the end would hold up those of others
	tailEnough = 1 << 20   // bytes that may be left for FinishCompaction
	tailRounds = 8         // passes at most, each over what was appended during the one before
	paced      = 2         // the first passes, which keep to Options.CompactRate
	clockAhead = time.Minute
	graceMost  = time.Hour
)

// compactionBuild is the new .dat and .idx of a compaction, being written or ready.
type compactionBuild struct {
	Compaction
	dat, idx output
	sums     format.Sums // of dat
	pos      int64       // offset in the old .dat up to which every record was copied or left out
	last     uint64      // append time of the last record copied
	rows     rowReader
	walker   format.Walker // over the old .dat
	shards   *rewriter     // reads what is only in shards; nil if nothing is

	// Not set before everything live at At was copied: until then the memory is
	// needed for the index as of At.
	index  *index.Index
	counts index.Counts
}

// Compact builds new files next to those of the volume: the records that are live
// at c.At, in file order, then all that follow, as far as they are committed when
// it gets there. It may take long. When ctx ends, and on every error, what was
// built is removed. Appends, publishes and reads go on meanwhile.
//
// Called again with the same c it continues up to what is committed by then, and
// does nothing once the files are ready. With another c it starts over, unless
// files are ready, which is volume.ErrExists.
//
// repair, if it is not nil, fetches a record that fails its check from another
// copy. It returns a whole record of that length, or an error. volume.ErrCorrupt
// means that no copy has a good one: the record is then copied as it is, as
// happens without repair. Any other error ends Compact. A repaired record is
// corrected in the old file as well. If the disk has no space the error is
// volume.ErrNoSpace, and only the compaction ends.
//
// Records that are only in shards are read from those, without the ones in c.Gone. If
// one cannot be read although all others respond, the new files mark it as lost.
func (v *Volume) Compact(ctx context.Context, c Compaction, repair func(offset, length int64) ([]byte, error)) (err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	v.work.Lock()
	defer v.work.Unlock()
	v.mu.Lock()
	v.stop = stop
	ready := v.ready
	v.mu.Unlock()
	if err := v.compactable(c); err != nil {
		return fmt.Errorf("compact volume %d: %w", v.id, err)
	}
	if ready != nil {
		if !equal(ready.Compaction, c) {
			return fmt.Errorf("compact volume %d: %w: the files of another compaction are ready", v.id, volume.ErrExists)
		}
		return nil
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("compact volume %d: %w", v.id, errors.Join(volumedir.Classify(err), v.discard()))
		}
	}()
	pace := &pacer{rate: v.opts.CompactRate}
	if v.build == nil || !equal(v.build.Compaction, c) {
		if err := v.begin(c); err != nil {
			return err
		}
		if err := v.takeLive(ctx, repair, pace); err != nil {
			return err
		}
	}
	return v.takeTail(ctx, repair, pace)
}

// compactable returns why c cannot be done, or nil.
func (v *Volume) compactable(c Compaction) error {
	if err := v.writable(); err != nil {
		return err
	}
	v.mu.Lock()
	committed, revision := v.committed, v.super.Revision
	v.mu.Unlock()
	switch k := v.coding.shards.Load(); {
	case k != nil && (k.Stored == 0 || c.At < k.End()):
		return fmt.Errorf("%w: the shards of the volume are being made or removed, or end after offset %d", volume.ErrStale, c.At)
	case uint16(c.Generation) != revision+1:
		return fmt.Errorf("%w: generation %d does not follow revision %d", volume.ErrStale, c.Generation, revision)
	case c.At < format.SuperBlockSize || c.At > committed:
		return fmt.Errorf("%w: offset %d is outside the %d committed bytes", volume.ErrStale, c.At, committed)
	case c.Clock.After(v.opts.Now().Add(clockAhead)):
		return fmt.Errorf("%w: the given time, %s, is more than %s ahead of this node's clock", volume.ErrBadRequest, c.Clock, clockAhead)
	}
	return nil
}

// begin creates the new files.
func (v *Volume) begin(c Compaction) error {
	if err := errors.Join(v.discard(), v.removeMark()); err != nil {
		return err
	}
	if err := v.dir.CheckPresent(); err != nil {
		return err
	}
	err := v.roomForNew()
	if err != nil {
		return err
	}
	v.mu.Lock()
	super := v.super
	v.mu.Unlock()
	b := &compactionBuild{Compaction: c, pos: format.SuperBlockSize, rows: rowReader{v: v}, walker: format.Walker{F: v.dat(), Version: needle.V3}}
	if b.shards, err = newRewriter(v, c.Gone); err != nil {
		return err
	}
	v.build = b
	v.built.Store(0)
	const flag = os.O_RDWR | os.O_CREATE | os.O_TRUNC
	if b.dat.f, err = v.opts.FS.OpenFile(v.base+format.ExtNewDat, flag); err != nil {
		return err
	}
	if b.idx.f, err = v.opts.FS.OpenFile(v.base+format.ExtNewIdx, flag); err != nil {
		return err
	}
	super.Revision = uint16(c.Generation)
	front := super.Encode()
	b.sums = b.sums.Extend(front[:])
	return b.dat.write(front[:])
}

// roomForNew returns volume.ErrNoSpace if new files may not fit next to the old ones. On a
// nearly full disk a compaction is what frees space, so no more has to stay free than the
// new files take.
func (v *Volume) roomForNew() error {
	space, err := v.opts.FS.Space(v.dir.Path)
	if err != nil {
		return err
	}
	v.mu.Lock()
	need := max(v.end-v.counts.DeletedBytes, 0)
	v.mu.Unlock()
	spare := func() uint64 { return min(uint64(need), v.opts.MinFree) }
	fits := func() bool { return uint64(need)+spare() <= space.Free }
	if fits() {
		return nil
	}
	need = format.SuperBlockSize // without headers and tombstones of deleted files, which may be most of it
	for _, p := range v.files.Load().Index.Live() {
		need += needle.Length(p.Size(), needle.V3) + format.RowSize
	}
	if fits() {
		return nil
	}
	return volumedir.NoSpaceError("the new files", need, spare(), space.Free)
}

// takeLive copies what is live at b.At.
func (v *Volume) takeLive(ctx context.Context, repair repairer, pace *pacer) error {
	b := v.build
	live, err := v.indexAt(ctx, b.At)
	if err != nil {
		return err
	}
	for b.pos < b.At {
		row, err := b.nextRow()
		if err != nil {
			return err
		}
		if row.Size >= 0 && live.Get(row.Key) == index.PlaceOf(row.Offset, row.Size) {
			if err := v.take(ctx, row, b.At, repair, pace); err != nil {
				return err
			}
		}
		b.pos = row.End(needle.V3)
		v.built.Store(b.pos)
	}
	return nil
}

// indexAt returns the index as it was when at was the committed length. The
// current index has moved on since, not equally far on every copy.
func (v *Volume) indexAt(ctx context.Context, at int64) (*index.Index, error) {
	x, rows := index.New(0), rowReader{v: v}
	pos := int64(format.SuperBlockSize)
	for n := 0; pos < at; n++ {
		row, err := rows.next(pos)
		if err != nil {
			return nil, err
		}
		if n%4096 == 0 && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		x.Apply(row)
		pos = row.End(needle.V3)
	}
	if pos != at {
		return nil, fmt.Errorf("%w: no record ends at %d", volume.ErrBadRequest, at)
	}
	return x, nil
}

// takeTail copies what is committed by now, and repeats that until little is
// left.
func (v *Volume) takeTail(ctx context.Context, repair repairer, pace *pacer) error {
	b := v.build
	for round := range tailRounds {
		if round == paced {
			pace = nil // else it might never catch up
		}
		end := v.Committed()
		last := end-b.pos <= tailEnough
		if err := v.takeTo(ctx, end, repair, pace); err != nil {
			return err
		}
		if last {
			break
		}
	}
	if err := errors.Join(b.dat.sync(), b.idx.sync()); err != nil {
		return err
	}
	if b.index != nil {
		return nil
	}
	return b.load()
}

// takeTo copies all records up to end.
func (v *Volume) takeTo(ctx context.Context, end int64, repair repairer, pace *pacer) error {
	for b := v.build; b.pos < end; {
		row, err := b.nextRow()
		if err != nil {
			return err
		}
		if err := v.take(ctx, row, end, repair, pace); err != nil {
			return err
		}
		b.pos = row.End(needle.V3)
		v.built.Store(b.pos)
	}
	return nil
}

// repairer is described at Compact.
type repairer = func(offset, length int64) ([]byte, error)

// take copies the record of row, unless it lies before b.At and has expired.
// Bytes of the old file before limit no longer change.
func (v *Volume) take(ctx context.Context, row format.Row, limit int64, repair repairer, pace *pacer) error {
	b := v.build
	w := &b.walker
	rec, good, err := v.recordToTake(ctx, row, limit, repair)
	if err != nil {
		return err
	}
	length := int64(len(rec))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if good && row.Offset < b.At && v.gone(&w.Needle, b.Clock) {
		return pace.wait(ctx, length)
	}
	if good {
		b.last = w.Needle.AppendedAt
	}
	if good && row.Size >= 0 { // the mark of a lost file is shorter than the file was
		row.Size = needle.ParseHeader(rec).Size
	}
	row.Offset = b.dat.size
	v.dir.CountWrite(length + format.RowSize)
	if err := b.dat.write(rec); err != nil {
		return err
	}
	b.sums = b.sums.Extend(rec)
	if err := b.idx.write(row.Append(nil)); err != nil {
		return err
	}
	if b.index != nil {
		b.counts.Enter(b.index, row)
	}
	return pace.wait(ctx, 2*length)
}

// recordToTake reads the record of row. If it is good, it is decoded into the needle of the
// build's walker.
func (v *Volume) recordToTake(ctx context.Context, row format.Row, limit int64, repair repairer) (rec []byte, good bool, err error) {
	b := v.build
	w := &b.walker
	if b.shards.has(row) {
		rec, err = b.shards.record(ctx, &w.Needle, row, b.last, repair)
		return rec, true, err
	}
	w.Pos, w.Size = row.Offset, limit
	if rec, err = w.Peek(row.End(needle.V3) - row.Offset); err == nil {
		err = format.DecodeMatching(&w.Needle, row, rec)
	}
	if err == nil {
		return rec, true, nil
	}
	w.Reset()
	return v.repairForCompaction(&w.Needle, row, rec, err, repair)
}

// gone reports whether n expired so long before clock that no copy still serves
// it, whatever its own clock says. The margin is a tenth of n's time to live, an
// hour at most.
func (v *Volume) gone(n *needle.Needle, clock time.Time) bool {
	ttl := v.TimeToLive(n)
	return ttl > 0 && v.Expired(n, clock.Add(-min(ttl/10, graceMost)))
}

// repairForCompaction fetches good bytes for a record that cannot be used, writes
// them into the old file and decodes them into n. If no copy has them it returns
// the bad ones, and good is false.
func (v *Volume) repairForCompaction(n *needle.Needle, row format.Row, bad []byte, reason error, repair repairer) (rec []byte, good bool, err error) {
	failed := fmt.Errorf("record at %d: %w", row.Offset, reason)
	if repair != nil {
		rec, err = repair(row.Offset, row.End(needle.V3)-row.Offset)
		if err == nil {
			if err := format.DecodeMatching(n, row, rec); err != nil {
				return nil, false, fmt.Errorf("%w; the record from another copy is bad, too: %w", failed, err)
			}
			return rec, true, v.Repair(row.Offset, rec)
		}
		if !errors.Is(err, volume.ErrCorrupt) {
			return nil, false, fmt.Errorf("%w; fetch it from another copy: %w", failed, err)
		}
	}
	if bad == nil {
		return nil, false, failed
	}
	v.log.Warn("a damaged record is kept as it is", "volume", v.id, "offset", row.Offset, "err", reason)
	return bad, false, nil
}

// FinishCompaction copies the rest up to end, which must be both End and
// Committed; nothing may be appended meanwhile. It makes the new files durable,
// and with them the mark that they are ready: a promise that Switch can be done,
// even after a restart. It returns the length of the new .dat and its CRC-32C; if
// these are equal on two copies, so are the files. Called again it returns the
// same. After an error the new files are gone.
func (v *Volume) FinishCompaction(end int64) (length int64, sum uint32, err error) {
	v.work.Lock()
	defer v.work.Unlock()
	if m := v.readyMark(); m != nil {
		if m.End != end {
			return 0, 0, fmt.Errorf("finish compaction of volume %d: %w: new files are ready for its first %d bytes, not %d", v.id, volume.ErrStale, m.End, end)
		}
		return m.Checkpoint.Committed, m.Checkpoint.Sums.Last, nil
	}
	if err := v.writable(); err != nil {
		return 0, 0, err
	}
	m, err := v.finish(end)
	if err != nil {
		return 0, 0, fmt.Errorf("finish compaction of volume %d: %w", v.id, errors.Join(volumedir.Classify(err), v.removeMark(), v.discard()))
	}
	v.mu.Lock()
	v.ready = m
	v.mu.Unlock()
	return m.Checkpoint.Committed, m.Checkpoint.Sums.Last, nil
}

func (v *Volume) finish(end int64) (*format.CompactionMark, error) {
	b := v.build
	if b == nil {
		return nil, fmt.Errorf("%w: no new files were built", volume.ErrStale)
	}
	v.mu.Lock()
	has, committed, super := v.end, v.committed, v.super
	v.mu.Unlock()
	if end != has || end != committed {
		return nil, fmt.Errorf("%w: asked to finish at %d, but the volume ends at %d and %d bytes are committed", volume.ErrStale, end, has, committed)
	}
	if err := v.takeTo(context.Background(), end, nil, nil); err != nil {
		return nil, err
	}
	if err := errors.Join(b.dat.sync(), b.idx.sync()); err != nil {
		return nil, err
	}
	super.Revision = uint16(b.Generation)
	m := &format.CompactionMark{Compaction: b.Compaction, End: end, Checkpoint: format.Checkpoint{
		Volume: v.id, Copy: v.copy, Super: super.Encode(), Durable: b.dat.size, Committed: b.dat.size,
		Rows: b.idx.size / format.RowSize, Appended: b.last, Sums: b.sums,
	}}
	return m, v.put(format.ExtReady, m.Encode())
}

// Compacted is how many bytes of .dat the last Compact has processed. It rises
// as long as there is progress.
func (v *Volume) Compacted() int64 { return v.built.Load() }

// Prepared returns the compaction whose new files are ready, the length of
// their .dat and its CRC-32C. They stay ready over a restart, until Switch or
// DropCompaction.
func (v *Volume) Prepared() (c Compaction, length int64, sum uint32, ok bool) {
	m := v.readyMark()
	if m == nil {
		return Compaction{}, 0, 0, false
	}
	return m.Compaction, m.Checkpoint.Committed, m.Checkpoint.Sums.Last, true
}

func (v *Volume) readyMark() *format.CompactionMark {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.ready
}

// DropCompaction removes new files, ready or not; if there are none it does
// nothing. It waits for a running Compact, whose context should be ended first.
// It must not be called once it may have been decided to switch to the files.
func (v *Volume) DropCompaction() error {
	v.work.Lock()
	defer v.work.Unlock()
	ready := v.readyMark() != nil
	if v.build == nil && !ready {
		return nil
	}
	if ready {
		if err := v.writable(); err != nil {
			return err // it may have failed in the middle of a switch
		}
		if err := v.removeMark(); err != nil {
			return fmt.Errorf("drop compaction of volume %d: %w", v.id, err)
		}
		v.mu.Lock()
		v.ready = nil
		v.mu.Unlock()
	}
	if err := errors.Join(v.discard(), removeNew(v.opts.FS, v.base)); err != nil {
		return fmt.Errorf("drop compaction of volume %d: %w", v.id, err)
	}
	return nil
}

// endCompaction is called when a volume is closed. It ends Compact and discards
// what that built; files that are ready stay.
func (v *Volume) endCompaction() error {
	v.mu.Lock()
	stop := v.stop
	v.mu.Unlock()
	if stop != nil {
		stop()
	}
	v.work.Lock()
	defer v.work.Unlock()
	return v.discard()
}

// discard closes the new files, and removes them unless they are ready.
func (v *Volume) discard() error {
	b := v.build
	if b == nil {
		return nil
	}
	v.build = nil
	var err error
	for _, o := range []*output{&b.dat, &b.idx} {
		if o.f != nil {
			err = errors.Join(err, o.f.Close())
		}
	}
	if v.readyMark() != nil {
		return err
	}
	return errors.Join(err, removeNew(v.opts.FS, v.base))
}

// removeNew removes new files that are not ready.
func removeNew(fs vfs.FS, base string) error {
	var errs []error
	for _, ext := range []string{format.ExtNewDat, format.ExtNewIdx} {
		if err := fs.Remove(base + ext); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// nextRow returns the row of the record at b.pos.
func (b *compactionBuild) nextRow() (format.Row, error) { return b.rows.next(b.pos) }

// load builds the index of the new files from their .idx, which must be
// flushed.
func (b *compactionBuild) load() error {
	b.index, b.counts = index.New(int(b.idx.size/format.RowSize)), index.Counts{}
	return format.EachRow(b.idx.f, 0, func(r format.Row, _ []byte) bool {
		b.counts.Enter(b.index, r)
		return true
	})
}

// rowReader reads the rows of published records in file order, including those
// that are not in .idx yet. It may be used while more are published.
type rowReader struct {
	v   *Volume
	off int64 // in .idx, of the next row
	buf []byte
}

const rowBuffer = 64 << 10

// next returns the next row, which must be that of the record at pos.
func (r *rowReader) next(pos int64) (format.Row, error) {
	if len(r.buf) == 0 {
		if err := r.fill(); err != nil {
			return format.Row{}, fmt.Errorf("read index: %w", err)
		}
	}
	if len(r.buf) == 0 {
		return format.Row{}, fmt.Errorf("the index has no row for the record at %d", pos)
	}
	row := format.DecodeRow(r.buf)
	if row.Offset != pos {
		return format.Row{}, fmt.Errorf("the index has a row for offset %d, expected %d", row.Offset, pos)
	}
	r.buf, r.off = r.buf[format.RowSize:], r.off+format.RowSize
	return row, nil
}

func (r *rowReader) fill() error {
	v := r.v
	v.idxMu.Lock()
	idx, size := v.idx, v.idxSize
	if r.off >= size {
		v.mu.Lock()
		rest := v.rows[min(r.off-size, int64(len(v.rows))):]
		r.buf = append([]byte(nil), rest[:min(len(rest), rowBuffer)]...)
		v.mu.Unlock()
	}
	v.idxMu.Unlock()
	if r.off >= size {
		return nil
	}
	buf := make([]byte, min(rowBuffer, size-r.off))
	if _, err := idx.ReadAt(buf, r.off); err != nil {
		return err
	}
	r.buf = buf
	return nil
}

// output writes a new file from its beginning, through a buffer.
type output struct {
	f      vfs.File
	size   int64 // including what is in buf
	synced int64
	buf    []byte
}

// open opens an existing file.
func (o *output) open(fs vfs.FS, path string) (err error) {
	if o.f != nil {
		return nil
	}
	if o.f, err = fs.OpenFile(path, os.O_RDWR); err == nil {
		o.size, err = o.f.Size()
	}
	return err
}

func (o *output) write(p []byte) error {
	if len(o.buf)+len(p) > outBuffer {
		if err := o.flush(); err != nil {
			return err
		}
	}
	if len(p) >= outBuffer {
		if _, err := o.f.WriteAt(p, o.size); err != nil {
			return err
		}
	} else {
		o.buf = append(o.buf, p...)
	}
	o.size += int64(len(p))
	if o.size-o.synced >= syncEach {
		return o.sync()
	}
	return nil
}

func (o *output) flush() error {
	if len(o.buf) == 0 {
		return nil
	}
	_, err := o.f.WriteAt(o.buf, o.size-int64(len(o.buf)))
	o.buf = o.buf[:0]
	return err
}

func (o *output) sync() error {
	if err := o.flush(); err != nil || o.synced == o.size {
		return err
	}
	o.synced = o.size
	return o.f.Sync()
}

// pacer limits work to a number of bytes per second. A nil pacer sets no limit.
type pacer struct {
	rate int64
	due  time.Time // when all that was counted should have been done
}

// wait counts n bytes and waits until they are due.
func (p *pacer) wait(ctx context.Context, n int64) error {
	if p == nil || p.rate <= 0 {
		return nil
	}
	now := time.Now()
	if p.due.Before(now) {
		p.due = now
	}
	p.due = p.due.Add(time.Duration(float64(n) / float64(p.rate) * float64(time.Second)))
	ahead := p.due.Sub(now)
	if ahead < 10*time.Millisecond {
		return nil
	}
	t := time.NewTimer(ahead)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
