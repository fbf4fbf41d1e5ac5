package store

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/reader"
	"weedd/volume/store/volumedir"
)

// While the prefix of .dat is only in shards, the files that SeaweedFS needs to read
// shards are kept next to them, in case the disk is handed back to SeaweedFS. .ecx lists
// what was live at the end of the shards, .ecj the keys deleted or overwritten since,
// .ecsum has the checksums of all shards, and .vif the shard counts. .ecx is created last
// and removed first: without it, SeaweedFS leaves the shards alone as long as there is no
// .dat.

// handback keeps those files for one copy.
type handback struct {
	*env
	v *Volume

	// These change with the rows of .idx, so v.idx.mu guards them.
	journal       vfs.File // .ecj, while the prefix is only in shards
	othersDeleted []byte   // keys that another program has deleted, as in .wecj
}

// What .vif says about shards.
const (
	vifSize   = "datFileSize"
	vifCounts = "ecShardConfig"
	vifShards = `{
    "dataShards": %d,
    "parityShards": %d,
    "encodeTsNs": "%d"
  }`
)

// writeFiles creates the files with which SeaweedFS could read our shards, set, if it got the disk back. It
// always opens .ecj, the list of deleted keys. Then it writes the checksums of the shards, their layout in
// the volume info, and .ecx, their sorted index. As .ecx comes last, an existing .ecx means that an earlier
// call has written all three.
func (hb *handback) writeFiles(set *reader.Shards) error {
	if err := hb.openJournal(set); err != nil {
		return err
	}
	hasShardIndex, err := vfs.Exists(hb.opts.FS, hb.base+format.ExtShardIndex)
	if err != nil || hasShardIndex {
		return err
	}
	if err := hb.Location().Replace(format.ExtShardSums, set.Sums.Encode()); err != nil {
		return err
	}
	// SeaweedFS does not mix shards with different times of encoding. Our shards are the same whichever
	// node makes them, so all nodes state the same time: that of the last record in the shards.
	encodedAt := set.Checkpoint.Appended
	counts := fmt.Sprintf(vifShards, set.Data, set.Parity, encodedAt)
	if err := hb.v.changeVif(vifSize, fmt.Sprintf(`"%d"`, set.End()), vifCounts, counts); err != nil { // two fields, each with its JSON value
		return err
	}
	return hb.writeShardIndex(set)
}

// removeFiles undoes writeFiles. .ecx goes first, because its presence says that all the others are
// there. The fields of the volume info get the values of a volume without shards.
func (hb *handback) removeFiles() error {
	if err := hb.dir.CheckPresent(); err != nil {
		return err
	}
	if err := hb.Location().Remove(format.ExtShardIndex); err != nil {
		return err
	}
	if err := hb.v.changeVif(vifSize, `"0"`, vifCounts, "null"); err != nil {
		return err
	}
	return errors.Join(hb.closeJournal(), hb.Location().Remove(format.ExtDeleted, format.ExtShardSums, format.ExtShardSums+".tmp", format.ExtShardIndex+".tmp"))
}

// writeShardIndex makes .ecx: a row for each file that was live at the end of what is in
// shards.
func (hb *handback) writeShardIndex(set *reader.Shards) error {
	x, err := indexAt(context.Background(), rowReader{v: hb.v}, set.End())
	if err != nil {
		return err
	}
	tmp := hb.base + format.ExtShardIndex + ".tmp"
	if err := vfs.Use(hb.opts.FS, tmp, vfs.Anew, func(f vfs.File) error { return writeLiveRows(f, x) }); err != nil {
		return err
	}
	if err := hb.opts.FS.Rename(tmp, hb.base+format.ExtShardIndex); err != nil {
		return err
	}
	return volumedir.SyncDirOf(hb.opts.FS, hb.base)
}

// writeLiveRows writes a row for each live file of x to f, by key, and syncs f.
func writeLiveRows(f vfs.File, x *index.Index) error {
	out := vfs.Output{File: f}
	var row []byte
	for key, p := range x.All() {
		if !p.Live() {
			continue
		}
		row = format.Row{Key: key, Offset: p.Offset(), Size: p.Size()}.Append(row[:0])
		if err := out.Append(row); err != nil {
			return err
		}
	}
	return out.Sync()
}

// openJournal opens .ecj, SeaweedFS's list of the keys deleted from shards, as hb.journal, unless it is
// open. The file must list the key of every row of .idx after the rows of the shards, since each such row
// deletes or replaces what the shards have. If it is missing or differs it is rewritten, but first the
// deletions that another program has made are added to hb.othersDeleted, which is loaded from .wecj.
func (hb *handback) openJournal(set *reader.Shards) error {
	hb.v.idx.mu.Lock()
	defer hb.v.idx.mu.Unlock()
	if hb.journal != nil {
		return nil
	}
	rows := make([]byte, hb.v.idx.size-set.Checkpoint.Rows*format.RowSize)
	if len(rows) > 0 {
		if _, err := hb.v.idx.file.ReadAt(rows, set.Checkpoint.Rows*format.RowSize); err != nil {
			return err
		}
	}
	path, want := hb.base+format.ExtDeleted, keysOf(rows)
	found, err := vfs.ReadFile(hb.opts.FS, path)
	hasJournal := err == nil
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	hb.othersDeleted, err = vfs.ReadFile(hb.opts.FS, hb.base+format.ExtOtherDeleted) // those that earlier runs have saved
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if !hasJournal || !bytes.Equal(found, want) {
		if err := hb.recordOthersDeletions(found); err != nil {
			return err
		}
		if err := vfs.Write(hb.opts.FS, path, want); err != nil {
			return err
		}
	}
	hb.journal, err = hb.opts.FS.OpenFile(path, os.O_RDWR)
	return err
}

// recordOthersDeletions finds the files that another program deleted while it had the disk, and saves
// their keys in .wecj until they are deleted in the log, too. That program has either added the keys
// to .ecj, whose content is journal, or marked their rows in .ecx. The caller holds v.idx.mu.
func (hb *handback) recordOthersDeletions(journal []byte) error {
	rows, err := vfs.ReadFile(hb.opts.FS, hb.base+format.ExtShardIndex)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	keys := slices.Clone(journal)
	for ; len(rows) >= format.RowSize; rows = rows[format.RowSize:] {
		if r := format.DecodeRow(rows); r.Deleted() {
			keys = binary.BigEndian.AppendUint64(keys, uint64(r.Key))
		}
	}
	deleted := hb.liveKeysInShards(keys)
	if len(deleted) == 0 {
		return nil
	}
	hb.log.Warn("another program has deleted files of a volume that is in shards; they are deleted here, too", "volume", hb.id, "files", len(deleted))
	for _, key := range deleted {
		hb.othersDeleted = binary.BigEndian.AppendUint64(hb.othersDeleted, uint64(key))
	}
	return hb.Location().Replace(format.ExtOtherDeleted, hb.othersDeleted)
}

// DeletedByOthers lists the files in shards that another program has deleted, and that are
// still live in the log.
func (cd *Coder) DeletedByOthers() []volume.Key {
	hb := &cd.v.handback
	hb.v.idx.mu.Lock()
	defer hb.v.idx.mu.Unlock()
	return hb.liveKeysInShards(hb.othersDeleted)
}

// liveKeysInShards returns those of the keys, encoded as in .ecj, whose files are live
// and in shards.
func (hb *handback) liveKeysInShards(keys []byte) (live []volume.Key) {
	for ; len(keys) >= format.DeletedKeySize; keys = keys[format.DeletedKeySize:] {
		key := volume.Key(binary.BigEndian.Uint64(keys))
		if r, ok := hb.v.Latest(key); ok && !r.Deleted() && hb.v.dat().InShards(r.Offset) {
			live = append(live, key)
		}
	}
	return live
}

// keysOf returns the keys of rows of .idx, encoded as in .ecj. It includes the rows of new files:
// these may overwrite a file in the shards, which SeaweedFS must then take for deleted.
func keysOf(rows []byte) (keys []byte) {
	for ; len(rows) > 0; rows = rows[format.RowSize:] {
		keys = append(keys, rows[:format.DeletedKeySize]...)
	}
	return keys
}

// journalDeletions adds the keys of rows to .ecj. at is the offset of the first row in
// .idx. The caller holds v.idx.mu. After an error .ecj is rebuilt at the next start.
func (hb *handback) journalDeletions(rows []byte, at int64) {
	f, set := hb.journal, hb.v.coder.shards.Load()
	if f == nil || set == nil {
		return
	}
	if _, err := f.WriteAt(keysOf(rows), (at/format.RowSize-set.Checkpoint.Rows)*format.DeletedKeySize); err != nil {
		hb.log.Warn("deletions are not recorded in .ecj for SeaweedFS until the next start", "volume", hb.id, "err", err)
		hb.journal = nil
		_ = f.Close()
	}
}

func (hb *handback) closeJournal() error {
	hb.v.idx.mu.Lock()
	defer hb.v.idx.mu.Unlock()
	f := hb.journal
	hb.journal = nil
	if f == nil {
		return nil
	}
	return errors.Join(f.Sync(), f.Close())
}
