package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/reader"
)

// ScrubOptions has the options of Scrubber.Scrub.
type ScrubOptions struct {
	Rate      int64        // bytes a second; 0 is as fast as it goes
	RateNow   func() int64 // takes the place of Rate; may be nil
	FromStart bool         // from the beginning, not from where the last pass was interrupted
	// Repair fetches the bytes of a bad record from another copy;
	// volume.ErrCorrupt means that no copy has good ones. If it is nil nothing is
	// repaired.
	Repair func(ctx context.Context, offset, length int64) ([]byte, error)
	// Rows is SeedRows of another copy; nil if there is none.
	Rows  func(ctx context.Context, p []byte, at int64) (int, error)
	Found func(Damage) // called for each damage found; must not be nil
	Read  func(n int64)
}

func (o ScrubOptions) newThrottle() *throttle {
	return &throttle{rate: o.Rate, rateNow: o.RateNow}
}

// ErrOthersDown is the error of Scrub.Repair if only copies that are down may have good bytes.
var ErrOthersDown = fmt.Errorf("%w: the other copies are down", volume.ErrUnavailable)

// Place is a position in the files of a volume.
type Place struct {
	File   string `json:"file,omitempty"` // suffix of a shard; "" is .dat
	Offset int64  `json:"offset"`
}

// Damage describes one damaged place in a volume.
type Damage struct {
	Place
	Key      volume.Key `json:"-"`
	What     string     `json:"what"`
	Repaired bool       `json:"repaired"`
	Err      string     `json:"error,omitempty"` // why it was not repaired
	Removed  bool       `json:"-"`               // whole files are missing; Health tells when they are back
	// Everywhere means that no other copy that is up has good bytes of the record either.
	Everywhere bool `json:"-"`
}

func (d *Damage) noteRepair(err error) {
	d.Repaired = err == nil
	if err != nil {
		d.Err = err.Error()
	}
}

// scrubSave is how many bytes are scrubbed between two saves of the state.
const scrubSave = 256 << 20

// scrubDrop is how many bytes a scrub reads before it drops them from the page cache.
const scrubDrop = 16 << 20

// Scrubber finds damage in one copy and repairs it.
type Scrubber struct {
	*env
	v *Volume

	state         atomic.Pointer[format.ScrubState] // nil until it is first asked for
	saveMu        iolock.Mutex                      // held while the state is saved
	foundMismatch atomic.Bool                       // noteMismatch was called since the last repair
	failedRepairs atomic.Int64                      // since the last whole pass that had none
	suspicions    atomic.Int64                      // signs of damage since the last whole pass began
	unsettled     atomic.Int64                      // the end of damage that waits for SettleDamage; 0 for none
}

// HasDamage reports whether v has damage that could not be repaired, or has had some since its last whole scrub.
func (v *Volume) HasDamage() bool {
	v.scrubber.loadState()
	return v.scrubber.failedRepairs.Load() > 0
}

// AwaitsScrub reports whether there are signs of damage that no scrub has examined. Until one has, it is not known
// which files the copy lacks.
func (sc *Scrubber) AwaitsScrub() bool {
	sc.loadState()
	return sc.suspicions.Load() > 0 || sc.unsettled.Load() > 0
}

// expectDamage durably notes that the copy has damaged records, and makes a scrub due to find them.
func (sc *Scrubber) expectDamage() {
	sc.suspicions.Add(1)
	sc.failedRepairs.Add(1)
	sc.saveState(format.Unscrubbed())
}

// ScrubState returns how far v was scrubbed.
func (v *Volume) ScrubState() format.ScrubState { return v.scrubber.loadState() }

// loadState returns the state. The first call reads it from the disk.
func (sc *Scrubber) loadState() format.ScrubState {
	if s := sc.state.Load(); s != nil {
		return *s
	}
	s, saved := format.Unscrubbed(), false
	if b, err := vfs.ReadFile(sc.opts.FS, sc.base+format.ExtScrub); err == nil {
		s, saved = format.DecodeScrubState(b, sc.id, sc.copy, sc.v.revision())
	}
	if hadDamage := saved && s == format.Unscrubbed(); hadDamage { // see writeState
		sc.suspicions.Add(1)
		sc.failedRepairs.Add(1)
	}
	sc.state.CompareAndSwap(nil, &s)
	return *sc.state.Load()
}

func (v *Volume) revision() uint16 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.super.Revision
}

// noteState sets the state in memory only.
func (sc *Scrubber) noteState(s format.ScrubState) { sc.state.Store(&s) }

// saveState sets the state, and writes it to the disk. If that fails, some of the work is done
// again after a restart.
func (sc *Scrubber) saveState(s format.ScrubState) {
	sc.noteState(s)
	sc.writeState()
}

// writeState writes the state to the disk. Damage is remembered only in memory. So a copy with damage
// is written as never scrubbed, and the next run finds and reports the damage again.
func (sc *Scrubber) writeState() {
	sc.saveMu.Lock()
	defer sc.saveMu.Unlock()
	if sc.v.checkWritable() != nil {
		return
	}
	s := sc.loadState()
	if sc.failedRepairs.Load() > 0 {
		s = format.Unscrubbed()
	}
	if err := sc.Location().Replace(format.ExtScrub, format.EncodeScrubState(sc.id, sc.copy, sc.v.revision(), s)); err != nil {
		sc.log.Warn("could not save scrub progress", "volume", sc.id, "err", err)
	}
}

// countFailures returns found, extended to count the damage that was not repaired.
func (sc *Scrubber) countFailures(found func(Damage)) func(Damage) {
	return func(d Damage) {
		if !d.Repaired {
			failures := sc.failedRepairs.Add(1)
			if failures == 1 {
				sc.writeState()
			}
		}
		found(d)
	}
}

// request has the volume scrubbed because the MiB at offset is damaged. That is urgent: until the
// repair, this copy cannot be compared with others.
func (sc *Scrubber) request(offset int64) {
	sc.noteMismatch()
	sc.opts.reportBad(sc.id, Place{Offset: offset})
}

// noteMismatch makes a scrub due, however recent the last one is. Only the first call since the last
// repair does so, or else damage that cannot be repaired would keep the volume due.
func (sc *Scrubber) noteMismatch() {
	if !sc.foundMismatch.Swap(true) {
		sc.suspicions.Add(1)
		sc.noteState(format.Unscrubbed())
	}
}

// reportKeptDamage is called after a Switch, with the offsets of the damaged records that the
// compaction has copied as they were. It reports them at their new places. It also makes the volume
// due for a scrub, which finds those that BadPlaces has no room for.
func (sc *Scrubber) reportKeptDamage(offsets []int64) {
	if len(offsets) > 0 {
		sc.expectDamage()
	}
	for _, offset := range offsets {
		sc.opts.reportBad(sc.id, Place{Offset: offset})
	}
}

var errReplaced = fmt.Errorf("%w: a compaction has replaced the files", volume.ErrStale)

// Scrub reads every published record from where the last pass was interrupted.
// It verifies the record, its row in .idx, its place in the index in memory, and
// each whole MiB against the sum that was recorded when it was appended. Damage in
// .dat is repaired from another copy, damage in an index from .dat. Scrub may be
// called at any time, by one goroutine. If a compaction replaces the files the
// pass starts over (volume.ErrStale).
func (sc *Scrubber) Scrub(ctx context.Context, o ScrubOptions) error {
	if o.Read == nil {
		o.Read = func(int64) {}
	}
	o.Found = sc.countFailures(o.Found)
	isWhole := sc.loadState().Pos == format.SuperBlockSize || o.FromStart
	failedBefore, suspicionsBefore := sc.failedRepairs.Load(), sc.suspicions.Load()
	if err := sc.scrubFiles(ctx, o); err != nil {
		state := sc.loadState()
		if errors.Is(err, volume.ErrStale) { // the files have changed, so the next pass starts over
			state.Pos = format.SuperBlockSize
		}
		sc.noteState(state)
		if state != format.Unscrubbed() || sc.suspicions.Load() > 0 { // on the disk, that state is a sign of damage
			sc.writeState()
		}
		return fmt.Errorf("scrub volume %d: %w", sc.id, err)
	}
	if isWhole { // the earlier damage is gone, unless a repair has failed meanwhile
		sc.failedRepairs.CompareAndSwap(failedBefore, 0)
		sc.suspicions.CompareAndSwap(suspicionsBefore, 0)
	}
	sc.saveState(format.ScrubState{Pos: format.SuperBlockSize, Done: sc.opts.Now()})
	return nil
}

// scrubPass is one pass over a copy of ours.
type scrubPass struct {
	ScrubOptions
	v           *Volume
	files       *reader.Files
	idxRows     rowReader
	walker      format.Walker
	end         int64          // where the pass ends
	sums        format.Sums    // up to end
	truncations int            // of v when the pass began
	prefix      *reader.Shards // what is only in shards, and is checked there; nil if nothing is
	block       int64          // number of the MiB that is being read
	inBlock     []format.Row   // records that lie in it
	unrepaired  []format.Row   // records that are bad and could not be repaired
	savedPos    int64          // the position that was last saved on disk
	throttle    *throttle
}

// scrubFiles makes one pass over all files of the copy, as far as it is committed now. It checks
// that the files still have their names, then the copy file, what is in shards, and the records.
func (sc *Scrubber) scrubFiles(ctx context.Context, o ScrubOptions) error {
	sc.opts.guard.scrub(ctx, sc.v, o.Found)
	sc.scrubCopyFile(o.Found)
	state, now := sc.loadState(), sc.v.committedState()
	s := &scrubPass{
		ScrubOptions: o, v: sc.v, files: now.files, end: now.sums.End, sums: now.sums, truncations: now.truncations,
		prefix: datOf(now.files).Prefix(), idxRows: rowReader{v: sc.v}, throttle: o.newThrottle(),
	}
	if o.FromStart {
		state.Pos = format.SuperBlockSize
	}
	if err := s.checkPrefixRows(ctx); err != nil {
		return err
	}
	if err := s.checkShards(ctx, state); err != nil {
		return err
	}
	return s.checkRecords(ctx, state)
}

// checkRecords checks the records in .dat, from the end of the part that is only in shards. If state is that of an
// interrupted pass, it goes on from that position, provided that a record still begins there.
func (s *scrubPass) checkRecords(ctx context.Context, state format.ScrubState) error {
	pos := int64(format.SuperBlockSize)
	if s.prefix != nil { // the part that is only in shards
		pos, s.idxRows.off = s.prefix.End(), s.prefix.Checkpoint.Rows*format.RowSize
	}
	if state.Pos > pos && state.Pos < s.end {
		if n, err := s.v.idx.rowNumber(state.Pos); err == nil {
			pos, s.idxRows.off = state.Pos, n*format.RowSize
		}
	}
	s.walker = format.Walker{F: s.files.Dat, Version: needle.V3, Size: s.end, Pos: pos}
	s.block = pos / format.SumBlock
	s.savedPos = pos
	for cachedFrom := pos; pos < s.end; {
		if pos-cachedFrom >= scrubDrop { // a scrub must not fill the page cache
			s.files.Dat.DropCache(cachedFrom, pos-cachedFrom)
			cachedFrom = pos
		}
		n, err := s.checkRecord(ctx, pos)
		if err != nil {
			return err
		}
		pos += n
		s.Read(n)
		if err := s.checkBlocks(ctx, pos); err != nil {
			return err
		}
		s.noteProgress(format.ScrubState{Pos: pos, Done: state.Done})
		if err := s.throttle.wait(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

// noteProgress makes state that of the copy, and saves it every scrubSave bytes.
func (s *scrubPass) noteProgress(state format.ScrubState) {
	if state.Pos-s.savedPos < scrubSave {
		s.v.scrubber.noteState(state)
		return
	}
	s.v.scrubber.saveState(state)
	s.savedPos = state.Pos
}

// explainError returns errReplaced or volume.ErrClosed in place of err if a compaction or Close has
// closed the files, since err is then no sign of damage.
func (s *scrubPass) explainError(err error) error {
	switch {
	case s.v.files.Load() != s.files:
		return errReplaced
	case s.v.closed.Load():
		return volume.ErrClosed
	}
	return err
}

// checkRecord checks the record at pos against its row, and returns its length. If they do not match,
// either may be the damaged one. It first tries to rebuild the row from the record, and otherwise has
// the record repaired from another copy.
func (s *scrubPass) checkRecord(ctx context.Context, pos int64) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	if s.v.files.Load() != s.files {
		return 0, errReplaced
	}
	if datOf(s.files).Prefix() != s.prefix {
		return 0, errShardsChanged
	}
	row, problem := s.idxRows.next(pos)
	if problem == nil {
		s.walker.Pos = pos
		rec, err := s.walker.Peek(row.End(needle.V3) - pos)
		if err == nil {
			err = format.DecodeMatching(&s.walker.Needle, row, rec)
		}
		if err == nil {
			s.visitRow(row)
			return int64(len(rec)), nil
		}
		problem = err
	}
	if s.v.files.Load() != s.files || s.v.closed.Load() { // the files were closed, which is no damage
		return 0, s.explainError(problem)
	}
	if errors.Is(problem, vfs.ErrReopen) { // nor is a file that cannot be reopened
		return 0, problem
	}
	if fixed, ok := s.repairRowFromRecord(pos, row); ok {
		return fixed.End(needle.V3) - pos, nil
	}
	if row.Offset != pos { // there was no row for it
		return 0, fmt.Errorf("%w: neither the index nor the record at %d can be read: %w", volume.ErrCorrupt, pos, problem)
	}
	s.repairRecord(ctx, row, problem.Error())
	s.visitRow(row)
	return row.End(needle.V3) - pos, nil
}

// repairRecord replaces the record of row by that of another copy, and tells Found of the damage,
// repaired or not. why says what is wrong with the record.
func (s *scrubPass) repairRecord(ctx context.Context, row format.Row, why string) {
	d := Damage{Offset: row.Offset, Key: row.Key, What: why}
	rec, err := s.fetchGoodRecord(ctx, row)
	if s.v.files.Load() != s.files { // a compaction has moved or removed the record meanwhile
		return
	}
	d.Everywhere = volume.IsAny(err, volume.ErrCorrupt, ErrOthersDown) // no copy that is up has a good record
	if err == nil {
		err = s.v.scrubber.Repair(row.Offset, rec)
	}
	d.noteRepair(err)
	if d.Repaired {
		s.v.scrubber.foundMismatch.Store(false) // so that the next mismatch makes a scrub due again
	} else {
		s.unrepaired = append(s.unrepaired, row)
		s.v.checkpoints.cover(row.Offset)
	}
	s.walker.Reset() // it has the old bytes
	s.Found(d)
}

func (s *scrubPass) fetchGoodRecord(ctx context.Context, row format.Row) ([]byte, error) {
	if s.Repair == nil {
		return nil, fmt.Errorf("%w: there is no other copy", volume.ErrCorrupt)
	}
	return s.Repair(ctx, row.Offset, row.End(needle.V3)-row.Offset)
}

// repairRowFromRecord rebuilds the row of the record at pos from the record itself: it rewrites the row in
// .idx, corrects the index in memory, tells Found, and returns the new row. It does nothing, and reports
// false, unless the record's whole MiB is as it was written, because the record's own checksum does not
// cover the key. bad is the row that was read for pos, or the zero Row if there was none.
func (s *scrubPass) repairRowFromRecord(pos int64, bad format.Row) (format.Row, bool) {
	s.walker.Pos = pos
	rec, err := s.walker.Next()
	if err != nil || s.walker.Needle.DecodeStrict(rec) != nil || !s.isAsWritten(pos, pos+int64(len(rec))) {
		return format.Row{}, false
	}
	good := format.RowOf(&s.walker.Needle, pos, needle.ParseHeader(rec).Size)
	rowNumber := s.idxRows.off / format.RowSize
	if bad.Offset == pos {
		rowNumber-- // idxRows has already passed the bad row; it stops before one with a wrong offset
	}
	d := Damage{Offset: pos, Key: good.Key, What: "its row in the index is wrong"}
	d.noteRepair(s.v.idx.repairRow(rowNumber, good))
	s.idxRows.off, s.idxRows.buf = (rowNumber+1)*format.RowSize, nil // continue behind the new row
	if bad.Offset == pos && bad.Key != good.Key {                    // the bad row has given this record to another key
		s.v.removeFromIndex(s.files, bad)
	}
	s.visitRow(good)
	s.Found(d)
	return good, true
}

// visitRow notes that the record of row lies in the current MiB, and makes sure that the index in
// memory has it.
func (s *scrubPass) visitRow(row format.Row) {
	s.inBlock = append(s.inBlock, row)
	s.ensureIndexed(row)
}

// ensureIndexed makes sure that the index in memory knows the record of row.
func (s *scrubPass) ensureIndexed(row format.Row) {
	if s.v.ensureIndexed(s.files, row) {
		s.Found(Damage{Offset: row.Offset, Key: row.Key, What: "it was missing from the index in memory", Repaired: true})
	}
}

// checkBlocks checks each MiB whose records have all been checked, now that the pass has reached pos.
// A record that reaches into the next MiB stays in inBlock.
func (s *scrubPass) checkBlocks(ctx context.Context, pos int64) error {
	for {
		end := min((s.block+1)*format.SumBlock, s.end)
		if pos < end || s.block*format.SumBlock >= s.end {
			return nil
		}
		if err := s.checkBlock(ctx, end); err != nil {
			return err
		}
		s.block++
		s.inBlock = slices.DeleteFunc(s.inBlock, func(r format.Row) bool { return r.End(needle.V3) <= end })
	}
}

// checkBlock compares the current MiB, which ends at end, with its recorded sum. Its records were
// checked already, so a wrong sum usually means damage in bytes that their own checksums do not
// cover. checkBlock then repairs the records that differ from those of another copy, and reports
// the MiB if its sum is still wrong.
func (s *scrubPass) checkBlock(ctx context.Context, end int64) error {
	if ok, err := s.blockMatches(s.block, end); err != nil || ok {
		return err
	}
	patches, err := s.fetchPatches(ctx)
	if err != nil {
		return err
	}
	// The other copy may be the damaged one, so only the sum proves its bytes.
	proven, err := s.blockMatches(s.block, end, patches...)
	if err != nil {
		return err
	}
	if proven {
		for _, p := range patches {
			s.repairRecord(ctx, p.row, "it differs from what was written, in bytes that its own checksum does not cover")
		}
	}
	if ok, err := s.blockMatches(s.block, end); err != nil || ok {
		return err
	}
	start := s.block * format.SumBlock
	reported := slices.ContainsFunc(s.unrepaired, func(r format.Row) bool { return r.Offset < end && r.End(needle.V3) > start })
	if !reported {
		s.Found(Damage{Offset: start, What: fmt.Sprintf("the %d bytes from here on differ from what was written", end-start), Err: "no other copy could supply the correct bytes"})
	}
	return nil
}

// fetchPatches fetches the records of the current MiB from another copy, and returns those that
// differ from the bytes here. It skips a record that cannot be fetched.
func (s *scrubPass) fetchPatches(ctx context.Context) (patches []patch, err error) {
	for _, row := range s.inBlock {
		rec, err := s.fetchGoodRecord(ctx, row)
		if err != nil {
			continue
		}
		here := make([]byte, len(rec))
		if _, err := s.files.Dat.ReadAt(here, row.Offset); err != nil {
			return nil, s.explainError(err)
		}
		if string(here) != string(rec) {
			patches = append(patches, patch{row, rec})
		}
	}
	return patches, nil
}

// isAsWritten reports whether every MiB that overlaps the bytes between from and to has its recorded
// sum.
func (s *scrubPass) isAsWritten(from, to int64) bool {
	for block := from / format.SumBlock; block*format.SumBlock < to; block++ {
		end := min((block+1)*format.SumBlock, s.end)
		if ok, err := s.blockMatches(block, end); err != nil || !ok {
			return false
		}
	}
	return true
}

// hasUnlocatedDamage reports whether a MiB that overlaps the bytes between from and to has a wrong
// sum, although all its records pass their checks. Any of them may be the damaged one then.
func (s *scrubPass) hasUnlocatedDamage(from, to int64) bool {
	for start := format.BlockStart(from); start < to; start += format.SumBlock {
		if end := min(start+format.SumBlock, s.end); !s.isAsWritten(start, end) && !s.hasBadRecord(start, end) {
			return true
		}
	}
	return false
}

// hasBadRecord reports whether a record that overlaps the bytes between from and to fails its check.
// It starts at the last record that begins at or before from. If the rows cannot be read it reports
// false.
func (s *scrubPass) hasBadRecord(from, to int64) bool {
	if s.prefix != nil { // records that are only in shards are not read
		from = max(from, s.prefix.End())
	}
	n, row, err := s.v.idx.rowsBelow(from + 1)
	if err != nil {
		return false
	}
	rows := rowReader{v: s.v, off: max(n-1, 0) * format.RowSize}
	w := format.Walker{F: s.files.Dat, Version: needle.V3, Size: s.end}
	for w.Pos = max(row.Offset, format.SuperBlockSize); w.Pos < to; w.Pos = row.End(needle.V3) {
		if row, err = rows.next(w.Pos); err != nil {
			return false
		}
		if row.End(needle.V3) <= from {
			continue
		}
		if rec, err := w.Peek(row.End(needle.V3) - w.Pos); err != nil || format.DecodeMatching(&w.Needle, row, rec) != nil {
			return true
		}
	}
	return false
}

// patch is the record of a row as another copy has it.
type patch struct {
	row    format.Row
	record []byte
}

// blockMatches reports whether MiB number block is as it was written. The recorded sums are running
// checksums of the whole file. So the sum before the MiB, continued over its bytes, must give the sum at
// end, which is where the MiB or the pass ends. Patches stand in for the bytes on disk. If the log was
// truncated during the pass, the sums may not apply any more, and it reports true.
func (s *scrubPass) blockMatches(block, end int64, patches ...patch) (bool, error) {
	from := block * format.SumBlock
	before := s.sums.At(from)
	if s.prefix != nil && from < s.prefix.End() { // the first part of the MiB is in shards, and is not read
		sumAtEndOfShards := s.prefix.Checkpoint.Sums.Last
		from, before = s.prefix.End(), sumAtEndOfShards
	}
	n, buf := needle.Get(int(end - from))
	defer n.Release()
	if _, err := s.files.Dat.ReadAt(buf, from); err != nil {
		return false, s.explainError(&format.ReadError{Err: err})
	}
	for _, p := range patches { // a record may begin before from
		copy(buf[max(p.row.Offset-from, 0):], p.record[max(from-p.row.Offset, 0):])
	}
	s.v.mu.Lock()
	truncated := s.v.truncations != s.truncations
	s.v.mu.Unlock()
	return truncated || needle.UpdateChecksum(before, buf) == s.sums.At(end), nil
}
