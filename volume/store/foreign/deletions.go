package foreign

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/erasure"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/reader"
	"weedd/volume/store/volumedir"
)

// CheckDeletion checks that a volume in shards has a file that may be deleted by this
// rule, and returns the size of its record's body. remote reads shards on other nodes.
// The error is volume.ErrNotFound, ErrCookie, ErrManifest or ErrReadOnly, or comes
// from reading. With volume.DeleteAny nothing is read.
func (v *Volume) CheckDeletion(ctx context.Context, remote erasure.Remote, f volume.Deletion, rule volume.DeleteRule) (size int64, err error) {
	if v.MarkedReadOnly() {
		return 0, fmt.Errorf("%w: volume %d accepts no deletions", volume.ErrReadOnly, v.opts.ID)
	}
	row, ok := v.lookupRemote(ctx, remote, f.Key)
	if !ok || row.Deleted() {
		return 0, fmt.Errorf("%w: file %d", volume.ErrNotFound, f.Key)
	}
	if rule != volume.DeleteAny {
		if err := v.checkDeletable(row, f.Cookie, rule); err != nil {
			return 0, err
		}
	}
	return int64(row.Size), nil
}

// checkDeletable checks that the file at row has this cookie and has not expired. With
// volume.DeletePlain it must not be a manifest. A damaged file may be deleted.
func (v *Volume) checkDeletable(row reader.Row, cookie volume.Cookie, rule volume.DeleteRule) error {
	h, err := v.ReadHeader(row)
	if err != nil {
		return err
	}
	if h.Cookie != cookie {
		return fmt.Errorf("%w: file %d", volume.ErrCookie, row.Key())
	}
	n, err := v.Read(row)
	if errors.Is(err, volume.ErrCorrupt) {
		return nil
	}
	if err != nil {
		return err
	}
	defer n.Release()
	switch {
	case v.Expired(n, v.opts.Now()):
		return fmt.Errorf("%w: file %d", volume.ErrNotFound, row.Key())
	case rule == volume.DeletePlain && n.Has(needle.FlagManifest):
		return fmt.Errorf("%w: file %d", volume.ErrManifest, row.Key())
	}
	return nil
}

// Delete deletes files from a volume in shards, the only change that such a
// volume allows. When it returns, the keys are durably in .ecj. Keys that are absent
// or deleted already are skipped. The error is volume.ErrNoSpace, after which nothing
// has changed, ErrUnavailable while PauseDeletions is in effect, or ErrReadOnly: an earlier
// deletion could not be made durable, and only the next start will tell whether that
// one was done. Safe for concurrent use.
func (v *Volume) Delete(keys ...volume.Key) error {
	v.journalMu.Lock()
	defer v.journalMu.Unlock()
	var fresh []byte
	for _, key := range keys {
		if row, ok := v.Lookup(key); ok && !row.Deleted() {
			fresh = binary.BigEndian.AppendUint64(fresh, uint64(key))
		}
	}
	if len(fresh) == 0 {
		return nil
	}
	if err := errors.Join(v.Failed(), v.opts.Dir.CheckWritable()); err != nil {
		return err
	}
	if v.DeletionsPaused() {
		return fmt.Errorf("delete from volume %d: %w", v.opts.ID, errPaused)
	}
	for _, base := range v.shards.indexBases { // each index of the volume on this node has its own .ecj
		if err := v.appendToJournal(base+format.ExtDeleted, fresh); err != nil {
			return fmt.Errorf("delete from volume %d: %w", v.opts.ID, err)
		}
	}
	v.enterDeleted(fresh)
	return nil
}

// DeletedKeys returns up to n of the keys that were deleted from a volume in shards, after skipping
// the first from of them. New deletions are added at the end, so a caller can read the list in pages
// as long as v is open.
func (v *Volume) DeletedKeys(from, n int) []volume.Key {
	v.mu.Lock()
	defer v.mu.Unlock()
	keys := v.shards.deleted[min(max(from, 0), len(v.shards.deleted)):]
	return slices.Clone(keys[:min(n, len(keys))])
}

// loadDeleted enters the deletions that the volume's own .ecx lacks. This node may have an index of
// the volume in several directories, and another program may have deleted in only one of them. So it
// reads every .ecj, and every other .ecx.
func (v *Volume) loadDeleted() error {
	for i, base := range v.shards.indexBases {
		keys, err := vfs.ReadFile(v.opts.FS, base+format.ExtDeleted)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		v.enterDeleted(keys)
		if i == 0 {
			continue // its index was read before
		}
		rows, _, err := format.ReadSortedRows(v.opts.FS, base)
		if err != nil {
			return err
		}
		for _, r := range rows {
			if r.Deleted() {
				v.enterDeleted(binary.BigEndian.AppendUint64(nil, uint64(r.Key)))
			}
		}
	}
	return nil
}

// enterDeleted marks keys, encoded as in .ecj, as deleted in the index. An
// incomplete one at the end is ignored.
func (v *Volume) enterDeleted(keys []byte) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for ; len(keys) >= format.DeletedKeySize; keys = keys[format.DeletedKeySize:] {
		key := volume.Key(binary.BigEndian.Uint64(keys))
		if row, ok := v.Lookup(key); ok && !row.Deleted() {
			v.counts.EnterPaged(v.files.Load().Index, format.Row{Key: key, Size: format.DeletionSize})
			v.noteDeleted(key)
		}
	}
}

// noteDeleted adds a key to the list that other nodes are told of, and to the sum by which nodes
// compare their lists. The sum does not depend on the order. The caller holds mu, unless v is still
// being opened.
func (v *Volume) noteDeleted(key volume.Key) {
	v.shards.deleted = append(v.shards.deleted, key)
	h := fnv.New64a()
	h.Write(binary.BigEndian.AppendUint64(nil, uint64(key))) // a hash never fails
	v.shards.deletedSum ^= h.Sum64()
}

// appendToJournal durably appends keys to the .ecj at path. It overwrites an incomplete key that a
// crash has left, and opens the file each time, as another program may have replaced it. If an fsync
// fails, the volume accepts no more deletions.
func (v *Volume) appendToJournal(path string, keys []byte) (err error) {
	f, err := v.opts.FS.OpenFile(path, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return volumedir.Classify(err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	size -= size % format.DeletedKeySize
	if _, err := f.WriteAt(keys, size); err != nil {
		if volumedir.IsDiskFull(err) {
			err = errors.Join(volumedir.Classify(err), f.Truncate(size))
		}
		return err
	}
	err = f.Sync()
	if err == nil { // the file may just have been created
		err = volumedir.SyncDirOf(v.opts.FS, path)
	}
	if vfs.NoDescriptors(err) { // the next deletion syncs the directory
		return volumedir.Classify(err)
	}
	if err != nil {
		v.setFailed(err) // the next fsync would report success
		v.opts.Log.Error("could not make a deletion durable; the volume accepts no more deletions", "volume", v.opts.ID, "err", err)
	}
	return err
}
