package store

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
	"weedd/volume/vfs"
)

// Adoption describes the copy that a foreign volume will become.
type Adoption struct {
	Copy       volume.CopyID
	Spec       volume.Spec
	Generation uint32  // its lower 16 bits become the super block's revision
	Survey     *Survey // nil for a volume in shards, all of whose records are fetched
	// Picks are the records to take; those with source 0 are here. nil means
	// all in Survey and no others.
	Picks []Pick
	// Fetch reads a record of another source, of the same version as the volume.
	Fetch func(ctx context.Context, p Pick) ([]byte, error)
	// StopDeletions is called for a volume in shards once all Picks are written. It notes here what was
	// deleted meanwhile on any node, and makes sure that no deletion follows; see Hold.
	StopDeletions func(ctx context.Context) error
	// Begin is called when everything is ready, before the volume is changed.
	// If it fails nothing is changed.
	Begin func() error
}

// Adopt turns a foreign volume into a copy of ours (rule R15). Files that are exactly as
// weedd would have written them become ours in place; bytes cut from their end, and an
// index that had to be replaced, are kept in the folder "aside". All other files are
// rewritten, with the records in the order of their append times. Once the new files have
// been read back, the originals are moved aside unchanged.
//
// A crash leaves the volume either foreign, with all its bytes, or ours. Reads
// go on meanwhile; the Volume that was foreign is closed at the end. Adopt may
// take long: until ctx ends, and for as long as the disk hangs. Only one call
// may run at a time for each volume.
func (s *Store) Adopt(ctx context.Context, id volume.ID, a Adoption) (*Volume, error) {
	v, err := s.Volume(id)
	switch {
	case err != nil:
	case v.IsErasureCoded():
		err = v.checkDecodable()
	default:
		err = v.CheckAdoptable()
	}
	if err != nil {
		return nil, fmt.Errorf("adopt volume %d: %w", id, err)
	}
	fresh, err := s.takeOver(ctx, v, a)
	if err != nil {
		return nil, fmt.Errorf("adopt volume %d: %w", id, err)
	}
	return fresh, nil
}

func (s *Store) takeOver(ctx context.Context, v *Volume, a Adoption) (*Volume, error) {
	super := format.SuperBlock{Version: needle.V3, Placement: a.Spec.Placement, TTL: a.Spec.TTL, Revision: uint16(a.Generation)}
	inPlace := a.Survey != nil && a.Survey.Exact && v.super.Encode() == super.Encode() && !s.opts.Ledger.AnyFailed(v.id) && !slices.ContainsFunc(a.Picks, func(p Pick) bool { return p.Source != 0 })
	if !inPlace {
		b := &adoptBuilder{s: s, v: v, a: a, super: super, base: v.dir.StagingBase(v.base)}
		if err := b.build(ctx); err != nil {
			return nil, errors.Join(err, volumedir.RemoveFiles(s.opts.FS, b.base))
		}
	}
	o, err := s.begin(v.id)
	if err != nil {
		return nil, err
	}
	defer s.end(v.id, o)
	if now, err := s.Volume(v.id); err != nil || now != v {
		return nil, fmt.Errorf("%w: its files were moved meanwhile", volume.ErrStale)
	}
	err = a.Begin()
	switch {
	case err != nil && !inPlace:
		err = errors.Join(err, volumedir.RemoveFiles(s.opts.FS, v.dir.StagingBase(v.base)))
	case err != nil:
	case inPlace:
		err = s.takeInPlace(v, a)
	default:
		err = s.takeNew(v)
	}
	if err != nil {
		return nil, err
	}
	fresh, err := s.reopen(v)
	if err == nil && v.IsErasureCoded() {
		if err := s.shelveParts(v, adoptedReason); err != nil { // they stay there, and are listed
			s.opts.Log.Warn("could not set aside shards in other directories; they stay where they are", "volume", v.id, "err", err)
		}
	}
	return fresh, err
}

// reopen opens the files that took the place of v's.
func (s *Store) reopen(v *Volume) (*Volume, error) {
	fresh, err := openVolume(v.dir, v.base, v.id, v.spec.Collection, &s.opts)
	if err == nil && fresh.Foreign() {
		err = errors.Join(errUnfit, fresh.closeFiles())
	}
	s.mu.Lock()
	if err != nil {
		delete(s.volumes, v.id)
		s.aside = append(s.aside, aside{id: v.id, copy: fresh.copy, dir: v.dir, base: v.base, path: v.base + format.ExtDat, reason: err.Error()})
		s.mu.Unlock()
		return nil, errors.Join(err, v.closeFiles())
	}
	if s.closed {
		s.mu.Unlock()
		return nil, errors.Join(volume.ErrClosed, fresh.closeFiles())
	}
	s.volumes[v.id] = fresh
	s.mu.Unlock()
	return fresh, v.closeFiles()
}

// takeInPlace makes the files of v ours. The copy file is written last: without
// it they are foreign.
func (s *Store) takeInPlace(v *Volume, a Adoption) error {
	fs := s.opts.FS
	if err := s.cutTail(v, a); err != nil {
		return fmt.Errorf("cut the bytes after the last record: %w", err)
	}
	if err := s.replaceIndex(v, a.Survey.idx); err != nil {
		return fmt.Errorf("rebuild the index: %w", err)
	}
	c := format.Checkpoint{
		Volume: v.id, Copy: a.Copy, Super: v.super.Encode(), Durable: a.Survey.end, Committed: a.Survey.end,
		Rows: int64(len(a.Survey.idx) / format.RowSize), Appended: a.Survey.last, Sums: a.Survey.sums,
	}
	if err := vfs.Replace(fs, v.base+format.ExtCheckpoint, c.Encode()); err != nil {
		return err
	}
	return vfs.Replace(fs, v.base+format.ExtCopy, format.EncodeCopyFile(v.id, a.Copy, nil))
}

// cutTail durably cuts .dat at the end of its last record, and keeps what it cuts
// off.
func (s *Store) cutTail(v *Volume, a Adoption) (err error) {
	fs, end := s.opts.FS, a.Survey.end
	f, err := fs.OpenFile(v.base+format.ExtDat, os.O_RDWR)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if size > end {
		tail := make([]byte, size-end)
		if _, err := f.ReadAt(tail, end); err != nil {
			return err
		}
		reason := fmt.Sprintf("bytes from offset %d to the end of %s%s, cut during adoption because they are not a complete record", end, filepath.Base(v.base), format.ExtDat)
		if err := s.keep(v, "tail", tail, reason); err != nil {
			return err
		}
		if err := f.Truncate(end); err != nil {
			return err
		}
	}
	// What SeaweedFS wrote may only be in the page cache. If it cannot be synced the
	// next attempt finds it there again, and its fsync succeeds. So that attempt has
	// to rewrite the files (rule R5).
	if err := f.Sync(); err != nil {
		return errors.Join(err, s.opts.Ledger.MarkFailed(v.id, a.Copy, format.TrustedLengths{Committed: format.SuperBlockSize, Durable: format.SuperBlockSize}))
	}
	return nil
}

// replaceIndex makes rows the durable content of .idx, and keeps the old index
// if it was different.
func (s *Store) replaceIndex(v *Volume, rows []byte) error {
	fs := s.opts.FS
	old, err := vfs.ReadFile(fs, v.base+format.ExtIdx)
	missing := errors.Is(err, os.ErrNotExist)
	if err != nil && !missing {
		return err
	}
	if !missing && !slices.Equal(old, rows) {
		if err := s.keep(v, filepath.Base(v.base)+format.ExtIdx, old, "the index as it was when the volume was adopted; the new one was rebuilt from the data"); err != nil {
			return err
		}
	}
	return vfs.Replace(fs, v.base+format.ExtIdx, rows)
}

// keep durably puts bytes of a foreign volume into a folder of their own.
func (s *Store) keep(v *Volume, name string, data []byte, reason string) error {
	folder, err := v.dir.MakeAside(v.base, 0, reason)
	if err != nil {
		return err
	}
	if err := vfs.Replace(s.opts.FS, filepath.Join(folder.Path, name), data); err != nil {
		return err
	}
	s.noteMoved(v.dir, folder)
	return nil
}

// noteMoved adds a folder of d to the list of what was moved aside.
func (s *Store) noteMoved(d *volumedir.Dir, folder volumedir.AsideFolder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.aside = append(s.aside, movedAside(d, folder))
}

const adoptedReason = "SeaweedFS's files as they were when the volume was adopted; their records are in the volume now. Delete them by hand"

// takeNew replaces the files of v by those that were built.
func (s *Store) takeNew(v *Volume) error {
	if err := volumedir.SyncForeign(s.opts.FS, v.base); err != nil {
		return fmt.Errorf("sync SeaweedFS's files before setting them aside: %w", err)
	}
	folder, err := v.dir.MakeAside(v.base, 0, adoptedReason)
	if err != nil {
		return err
	}
	if err := v.dir.MarkForReplacement(v.base, folder); err != nil {
		return err
	}
	s.noteMoved(v.dir, folder)
	return v.dir.FinishReplacement(v.base)
}

// adoptBuilder writes the files that are to replace those of a foreign volume.
type adoptBuilder struct {
	s     *Store
	v     *Volume
	a     Adoption
	super format.SuperBlock
	base  string // of the new files

	dat  vfs.File
	buf  []byte // not yet written
	end  int64  // including buf
	last uint64
	idx  []byte
	sums format.Sums
}

const buildBuffer = 1 << 20

func (b *adoptBuilder) build(ctx context.Context) (err error) {
	fs := b.s.opts.FS
	picks := b.sortedPicks()
	if err := b.checkSpace(picks); err != nil {
		return err
	}
	if err := volumedir.MakeDir(fs, filepath.Dir(b.base)); err != nil {
		return err
	}
	if b.dat, err = fs.OpenFile(b.base+format.ExtDat, os.O_RDWR|os.O_CREATE|os.O_TRUNC); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.dat.Close()) }()
	super := b.super.Encode()
	b.add(super[:])
	for i, p := range picks {
		if i%64 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		if err := b.addRecord(ctx, p); err != nil {
			return fmt.Errorf("key %x: %w", uint64(p.Key), err)
		}
	}
	if err := b.flush(); err != nil {
		return err
	}
	if err := b.dat.Sync(); err != nil {
		return err
	}
	if err := b.verify(ctx, format.SuperBlockSize, 0); err != nil {
		return fmt.Errorf("read back what was written: %w", err)
	}
	if b.v.IsErasureCoded() {
		if err := b.addLateDeletions(ctx, picks); err != nil {
			return err
		}
	}
	return b.writeSmallFiles()
}

// addLateDeletions adds tombstones for files that were deleted while they were being
// written.
func (b *adoptBuilder) addLateDeletions(ctx context.Context, picks []Pick) error {
	if err := b.a.StopDeletions(ctx); err != nil {
		return fmt.Errorf("stop deletions from the shards: %w", err)
	}
	if !b.v.Held() {
		return fmt.Errorf("%w: files may still be deleted from its shards", volume.ErrStale)
	}
	from, rows := b.end, len(b.idx)
	for _, p := range picks {
		if r, _ := b.v.Lookup(p.Key); !r.Deleted() {
			continue
		}
		p.Size, p.Time = -1, uint64(b.s.opts.Now().UnixNano())
		if err := b.addRecord(ctx, p); err != nil {
			return fmt.Errorf("key %x: %w", uint64(p.Key), err)
		}
	}
	if from == b.end {
		return nil
	}
	if err := errors.Join(b.flush(), b.dat.Sync()); err != nil {
		return err
	}
	return b.verify(ctx, from, rows)
}

// sortedPicks lists the records to write, oldest first.
func (b *adoptBuilder) sortedPicks() []Pick {
	picks := slices.Clone(b.a.Picks)
	if b.a.Picks == nil {
		for _, r := range b.a.Survey.Rows {
			picks = append(picks, Pick{0, r})
		}
	}
	slices.SortFunc(picks, func(x, y Pick) int {
		return cmp.Or(cmp.Compare(x.Time, y.Time), cmp.Compare(x.Source, y.Source), cmp.Compare(x.Offset, y.Offset), cmp.Compare(x.Key, y.Key))
	})
	return picks
}

// checkSpace returns an error if the new files would fill the disk.
func (b *adoptBuilder) checkSpace(picks []Pick) error {
	need := uint64(0)
	for _, p := range picks {
		need += uint64(needle.Length(max(p.Size, 0), needle.V3)) + 64 // version 1 has shorter records
	}
	space, err := b.s.opts.FS.Space(b.v.dir.Path)
	if err == nil && space.Free < need+b.s.opts.MinFree {
		err = fmt.Errorf("%w: about %d bytes are needed to rewrite its files next to the old ones", volume.ErrNoSpace, need)
	}
	return err
}

// addRecord adds the record that p stands for, in version 3.
func (b *adoptBuilder) addRecord(ctx context.Context, p Pick) error {
	n := needle.Needle{Key: p.Key, Cookie: p.Cookie, Tombstone: true, Checksum: p.Sum}
	if !p.Deleted() {
		rec, err := b.readRecord(ctx, p)
		if err == nil {
			err = n.Decode(rec, b.v.super.Version)
		}
		if err != nil {
			return err
		}
		n.Tombstone = false
	}
	// Records of old versions do not say when they were written: not later than
	// the file's own time.
	n.AppendedAt = min(p.Time, b.v.latestPlausibleTime())
	if p.Time == 0 {
		n.AppendedAt = uint64(min(b.v.modified.UnixNano(), b.s.opts.Now().UnixNano()))
	}
	n.AppendedAt = max(n.AppendedAt, b.last+1)
	row := format.Row{Key: p.Key, Offset: b.end, Size: int32(n.BodySize(needle.V3))}
	if n.Tombstone {
		row.Size = -1
	} else if row.Offset >= b.v.limit {
		return fmt.Errorf("%w: the volume would be too large in format version 3", volume.ErrNoSpace)
	}
	from := len(b.buf)
	buf, err := needle.Append(b.buf, &n)
	if err != nil {
		return err
	}
	b.buf, b.last, b.idx = buf, n.AppendedAt, row.Append(b.idx)
	b.end += int64(len(buf) - from)
	b.sums = b.sums.Extend(buf[from:])
	if len(b.buf) >= buildBuffer {
		return b.flush()
	}
	return nil
}

func (b *adoptBuilder) readRecord(ctx context.Context, p Pick) ([]byte, error) {
	if p.Source == 0 {
		return b.v.SurveyedRecord(p.SurveyRow)
	}
	return b.a.Fetch(ctx, p)
}

func (b *adoptBuilder) add(bytes []byte) {
	b.buf = append(b.buf, bytes...)
	b.end += int64(len(bytes))
	b.sums = b.sums.Extend(bytes)
}

func (b *adoptBuilder) flush() error {
	b.v.dir.CountWrite(int64(len(b.buf)))
	if _, err := b.dat.WriteAt(b.buf, b.end-int64(len(b.buf))); err != nil {
		return err
	}
	b.buf = b.buf[:0]
	return nil
}

// verify reads the new .dat from an offset on by the rules of recovery, and compares it with the
// index, from the byte row on.
func (b *adoptBuilder) verify(ctx context.Context, from int64, row int) error {
	w, err := format.NewWalker(b.dat, needle.V3, from)
	if err != nil {
		return err
	}
	rows := b.idx[row:]
	for n := 0; ; n++ {
		if n%1024 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		pos := w.Pos
		rec, err := w.Next()
		if errors.Is(err, format.ErrEnd) && len(rows) == 0 && pos == b.end {
			return nil
		}
		if err == nil {
			err = w.Needle.DecodeStrict(rec)
		}
		if err == nil && (len(rows) == 0 || format.DecodeRow(rows).Offset != pos || volume.Key(binary.BigEndian.Uint64(rows)) != w.Needle.Key) {
			err = errors.New("it does not match the index")
		}
		if err != nil {
			return fmt.Errorf("record at %d: %w", pos, err)
		}
		rows = rows[format.RowSize:]
	}
}

// writeSmallFiles writes the files that go with .dat.
func (b *adoptBuilder) writeSmallFiles() error {
	fs := b.s.opts.FS
	super := b.super.Encode()
	c := format.Checkpoint{
		Volume: b.v.id, Copy: b.a.Copy, Super: super, Durable: b.end, Committed: b.end, Rows: int64(len(b.idx) / format.RowSize),
		Appended: b.last, Sums: b.sums,
	}
	for _, f := range []struct {
		ext  string
		data []byte
	}{
		{format.ExtIdx, b.idx}, {format.ExtVif, format.NewVif(b.a.Spec.TTL, b.s.opts.Now())}, {format.ExtCheckpoint, c.Encode()}, {format.ExtCopy, format.EncodeCopyFile(b.v.id, b.a.Copy, nil)},
	} {
		if err := vfs.Write(fs, b.base+f.ext, f.data); err != nil {
			return err
		}
	}
	return fs.SyncDir(filepath.Dir(b.base))
}
