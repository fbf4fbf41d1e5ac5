package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/reader"
)

// RepairAt checks one record, or one block of a shard, as Scrub does. If it is bad, RepairAt tries to
// repair it, passes the outcome to o.Found, and reports true. The start of a MiB stands for all of it, as in
// the errors of conversions and backups. Only a scrub can find the damage there, so one becomes due.
func (sc *Scrubber) RepairAt(ctx context.Context, at Place, o ScrubOptions) (bool, error) {
	o.Found = sc.countFailures(o.Found)
	if at.File != "" { // it names a shard; "" is .dat
		return sc.repairShardAt(ctx, at, o)
	}
	offset := at.Offset
	if offset == format.BlockStart(offset) {
		sc.noteMismatch()
	}
	f, row, err := sc.v.idx.rowAt(offset)
	if err != nil {
		return false, fmt.Errorf("repair volume %d at %d: %w", sc.id, offset, err)
	}
	if datOf(f).InShards(offset) {
		return sc.checkRecordInShards(f, row, o), nil
	}
	_, err = readMatching(f, row)
	// A compaction, or a file that cannot be reopened, is no sign of damage.
	if err == nil || sc.v.files.Load() != f || errors.Is(err, vfs.ErrReopen) {
		return false, nil
	}
	s := &scrubPass{ScrubOptions: o, v: sc.v, files: f}
	s.repairRecord(ctx, row, err.Error())
	return true, nil
}

// Repair durably rewrites one published record in place. record must be what was
// once written there: a good record of the same key and length. The checksums of
// the volume do not change, as they are of what was appended. If the fsync fails
// the copy has failed. Repair may be called at any time.
func (sc *Scrubber) Repair(offset int64, record []byte) error {
	if err := sc.v.checkWritable(); err != nil {
		return err
	}
	f, row, err := sc.v.idx.rowAt(offset)
	if err == nil {
		err = format.DecodeMatching(new(needle.Needle), row, record)
	}
	if err != nil {
		return fmt.Errorf("repair volume %d at %d: %w: %w", sc.id, offset, volume.ErrBadRequest, err)
	}
	if d := datOf(f); d.InShards(offset) {
		return fmt.Errorf("repair volume %d at %d: %w: the record is in shards, which are repaired block by block", sc.id, offset, volume.ErrStale)
	}
	_, err = f.Dat.WriteAt(record, offset)
	if err == nil {
		err = sc.v.syncFile(&sc.v.datSync, f.Dat)
	}
	if err != nil {
		return fmt.Errorf("repair volume %d at %d: %w", sc.id, offset, err)
	}
	sc.log.Info("record was repaired", "volume", sc.id, "offset", offset, "key", row.Key)
	return nil
}

// ReadRecord reads the published record at offset, of length bytes, so that another copy of this generation
// can be repaired with it. The error is volume.ErrStale if this copy has no such record, or is compacted
// meanwhile. It is volume.ErrCorrupt if the record fails its check, or lies in a MiB whose checksum is
// wrong although all its records pass theirs: any of them may then be the damaged one.
func (sc *Scrubber) ReadRecord(generation uint32, offset, length int64) ([]byte, error) {
	f, row, err := sc.v.idx.rowAt(offset)
	committed := sc.v.committedState()
	if err != nil || uint16(generation) != committed.revision || row.End(needle.V3)-offset != length { // a revision is the low 16 bits of a generation
		return nil, fmt.Errorf("record at %d of volume %d, generation %d: %w: %w", offset, sc.id, generation, volume.ErrStale, orDifferentRecord(err))
	}
	// The pass is only used to check the MiB around the record.
	s := &scrubPass{v: sc.v, files: f, sums: committed.sums, end: committed.sums.End, truncations: committed.truncations}
	if shards := datOf(f).Prefix(); shards != nil && offset >= shards.End() { // so that the check of its MiB reads no shards
		s.prefix = shards
	}
	rec, err := readMatching(f, row)
	if err == nil && s.hasUnlocatedDamage(offset, offset+length) {
		err = errors.New("the bytes around it differ from what was written")
	}
	switch {
	case err == nil:
		return rec, nil
	case sc.v.files.Load() != f:
		return nil, fmt.Errorf("record at %d of volume %d: %w", offset, sc.id, errReplaced)
	case errors.Is(err, vfs.ErrReopen): // the file could not be opened again, which is no sign of damage
		return nil, err
	}
	return nil, &volume.CorruptError{Volume: sc.id, Offset: offset, Reason: err.Error()}
}

// ReadPendingRecord is ReadRecord for a record that is not published. Only its own checksum is checked, since no
// checkpoint has a sum of its MiB.
func (sc *Scrubber) ReadPendingRecord(generation uint32, offset, length int64) ([]byte, error) {
	v := sc.v
	v.mu.Lock()
	f, pending, revision := v.files.Load(), slices.Clone(v.pending), v.super.Revision
	v.mu.Unlock()
	i := slices.IndexFunc(pending, func(r pendingRow) bool { return r.Offset == offset && r.End(needle.V3) == offset+length })
	if i < 0 || uint16(generation) != revision {
		return nil, fmt.Errorf("%w: volume %d has no pending record at %d of generation %d", volume.ErrStale, sc.id, offset, generation)
	}
	rec, err := readMatching(f, pending[i].Row)
	if err != nil && !errors.Is(err, vfs.ErrReopen) {
		return nil, &volume.CorruptError{Volume: sc.id, Offset: offset, Reason: err.Error()}
	}
	return rec, err
}

// readMatching reads the record of row from f, and checks it.
func readMatching(f *reader.Files, row format.Row) ([]byte, error) {
	rec := make([]byte, row.End(needle.V3)-row.Offset)
	if _, err := f.Dat.ReadAt(rec, row.Offset); err != nil {
		return nil, err
	}
	return rec, format.DecodeMatching(new(needle.Needle), row, rec)
}

// orDifferentRecord returns err or, if that is nil, says that there is another record.
func orDifferentRecord(err error) error {
	if err == nil {
		return errors.New("this copy has a different record there")
	}
	return err
}

// ensureIndexed adds the record of row to the index of f, unless that has it or a later record of
// its key. It reports whether it added the record. If f was replaced meanwhile it does nothing.
func (v *Volume) ensureIndexed(f *reader.Files, row format.Row) (added bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.files.Load() != f {
		return false
	}
	p := f.Index.Get(row.Key)
	if accountsFor(p, row) {
		return false
	}
	f.Index.Set(row.Key, p.ReplacedBy(row.Offset, row.Size))
	return true
}

// accountsFor reports whether a key can be at p once row was entered, and perhaps later rows, too.
func accountsFor(p index.Place, row format.Row) bool {
	switch {
	case p == index.NoPlace:
		return false
	case p.Offset() > row.Offset: // a later record
		return true
	case row.Deleted(): // the place of a deleted key is that of its data, not of its tombstone
		return !p.Live()
	}
	return p.Offset() == row.Offset && (p.Size() == row.Size || p.DeletedSize() == row.Size)
}

// removeFromIndex undoes a damaged row, which has given its key the record of another key. If the
// index of f still points there, the key is marked as deleted: an index cannot drop a key.
func (v *Volume) removeFromIndex(f *reader.Files, row format.Row) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if p := f.Index.Get(row.Key); v.files.Load() == f && p.Offset() == row.Offset {
		f.Index.Set(row.Key, index.PlaceOf(row.Offset, format.DeletionSize))
	}
}
