package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
)

// Lookup finds the newest published record of a key, deletions included. It
// neither waits nor allocates.
func (v *Volume) Lookup(key volume.Key) (Row, bool) {
	f := v.files.Load()
	p, base := f.Index.Locate(key)
	if p == 0 {
		return Row{}, false
	}
	r := rowOf(p)
	r.Offset += base
	r.key, r.in = key, f
	return r, true
}

// Latest finds the newest record of a key, pending ones included.
func (v *Volume) Latest(key volume.Key) (Row, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if r, ok := v.newest[key]; ok {
		return Row{Offset: r.Offset, Size: r.Size, Pending: true, deletedSize: -1, key: key, in: v.files.Load()}, true
	}
	return v.Lookup(key)
}

// ReadHeader reads the header of the record that r points to.
func (v *Volume) ReadHeader(r Row) (needle.Header, error) {
	n, buf := needle.Get(needle.HeaderSize)
	defer n.Release()
	for r.Offset > 0 {
		err := v.ReadFull(r.in, buf, r.Offset)
		if !v.relocate(&r, err) {
			return needle.ParseHeader(buf), err
		}
	}
	return needle.Header{}, volume.ErrNotFound
}

// relocate reports whether a read of r failed with err because a compaction closed
// the file in which r was looked up. If so it changes r to the newest record of
// its key in the new file; r has no offset if there is none.
func (v *Volume) relocate(r *Row, err error) bool {
	if err == nil || !errors.Is(err, volume.ErrStale) {
		return false
	}
	again, ok := v.Lookup(r.key)
	if !ok {
		again = Row{Size: -1, deletedSize: -1, key: r.key}
	}
	*r = again
	return true
}

// Read reads the record that r points to, and checks its checksum and that it
// is the one r means. The caller must call Release on it. If a check fails the
// error is a *volume.CorruptError; for a deletion it is volume.ErrNotFound.
func (v *Volume) Read(r Row) (*needle.Needle, error) {
	for {
		if r.Size < 0 {
			return nil, fmt.Errorf("volume %d: record at %d deletes its key: %w", v.id, r.Offset, volume.ErrNotFound)
		}
		n, err := v.readNeedle(r, nil, time.Time{})
		if err == nil && n.Lost() {
			n.Release()
			return nil, volume.ErrLost
		}
		if err == nil {
			n.Tombstone = false // an empty file with a checksum looks like one; the row knows better
		}
		if !v.relocate(&r, err) {
			return n, err
		}
	}
}

// ReadWithoutData is Read without the data. Of a long record it checks only the form,
// not the checksum.
func (v *Volume) ReadWithoutData(r Row) (*needle.Needle, error) {
	if v.super.Version != needle.V3 || r.Size <= wholeBelow {
		return v.Read(r)
	}
	n, _, _, err := v.readMetadata(r)
	if errors.Is(err, volume.ErrStale) {
		return v.Read(r) // which looks it up again
	}
	return n, err
}

// readMetadata reads what a long record of version 3 has before and after its data, and
// returns offset and size of the data in .dat.
func (v *Volume) readMetadata(r Row) (n *needle.Needle, at, size int64, err error) {
	const front = needle.HeaderSize + 4 // up to the data
	n, buf := needle.Get(front)
	err = v.ReadFull(r.in, buf, r.Offset)
	h := needle.ParseHeader(buf)
	at, size = r.Offset+front, int64(binary.BigEndian.Uint32(buf[needle.HeaderSize:]))
	n.Release()
	if err == nil && (h.Size != r.Size || size >= int64(h.Size)-4) {
		err = v.corrupt(r.Offset, "its header does not match the index")
	}
	if err != nil {
		return nil, 0, 0, err
	}
	n, buf = needle.Get(int(needle.Length(h.Size, needle.V3) - front - size))
	if err = v.ReadFull(r.in, buf, at+size); err == nil {
		if err = n.DecodeWithoutData(h, buf); err != nil {
			err = v.corrupt(r.Offset, err.Error())
		}
	}
	if err != nil {
		n.Release()
		return nil, 0, 0, err
	}
	return n, at, size, nil
}

// wholeBelow is the size up to which a record is read in one piece.
const wholeBelow = 64 << 10

// readNeedle reads the record that r points to, from the cache h if it is
// there. h may be nil.
func (v *Volume) readNeedle(r Row, h *hot, now time.Time) (*needle.Needle, error) {
	n, buf := needle.Get(int(needle.Length(r.Size, v.super.Version)))
	if v.alien.shards != nil {
		h = nil
	}
	kept := h.get(r, buf, now)
	if !kept {
		if err := v.ReadFull(r.in, buf, r.Offset); err != nil {
			n.Release()
			return nil, err
		}
	}
	err := v.decodeRecord(n, buf, r)
	if err == nil && !kept {
		h.put(r, buf, now)
	}
	if f := v.shardsOf(r); err != nil && f != nil {
		err = v.readAround(f, n, buf, r, err)
	}
	if err != nil {
		n.Release()
		return nil, v.corrupt(r.Offset, err.Error())
	}
	return n, nil
}

func (v *Volume) decodeRecord(n *needle.Needle, buf []byte, r Row) error {
	err := n.Decode(buf, v.super.Version)
	if err == nil && needle.ParseHeader(buf).Size != r.Size {
		err = errors.New("size does not match the index")
	}
	return err
}

func (v *Volume) corrupt(offset int64, reason string) error {
	return &volume.CorruptError{Volume: v.id, Offset: offset, Reason: reason}
}

// ReadFull reads len(p) bytes of f's .dat; nil stands for the current files.
// The error is volume.ErrStale if f was replaced and closed.
func (v *Volume) ReadFull(f *files, p []byte, off int64) error {
	if f == nil {
		f = v.files.Load()
	}
	_, err := f.Dat.ReadAt(p, off)
	return v.explainReadError(f, off, err)
}

// ReadChecked is ReadFull for bytes that turned out to be bad. It checks shards against
// their checksums first, and computes bad blocks from other shards.
func (v *Volume) ReadChecked(f *files, p []byte, off int64) error {
	if f == nil {
		f = v.files.Load()
	}
	d, ok := f.Dat.(*data)
	if !ok {
		return v.ReadFull(f, p, off)
	}
	_, err := d.ReadChecked(p, off)
	return v.explainReadError(f, off, err)
}

// explainReadError says what the error of a read at off in f means.
func (v *Volume) explainReadError(f *files, off int64, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF):
		return v.corrupt(off, format.ErrTorn.Error())
	case errors.Is(err, os.ErrClosed) && f != v.files.Load():
		return fmt.Errorf("read volume %d: %w: its files were replaced", v.id, volume.ErrStale)
	case errors.Is(err, os.ErrClosed):
		return fmt.Errorf("read volume %d: %w", v.id, volume.ErrClosed)
	case errors.Is(err, volume.ErrStale): // another node lacks a shard; Get would take that for a compaction, and try again at once
		return fmt.Errorf("read volume %d at %d: %w: %v", v.id, off, volume.ErrUnavailable, err)
	}
	return fmt.Errorf("read volume %d at %d: %w", v.id, off, err)
}

// Get reads a published file; the caller must call Release on it. The data of a long file
// usually stays on disk: see needle.Long. The error is volume.ErrNotFound if the file is
// absent, deleted (unless readDeleted), expired at now, or has another cookie.
func (v *Volume) Get(key volume.Key, cookie volume.Cookie, now time.Time, readDeleted bool) (*needle.Needle, error) {
	r, ok := v.Lookup(key)
	if !ok {
		return nil, volume.ErrNotFound
	}
	for {
		n, err := v.GetRow(r, cookie, now, readDeleted)
		if !v.relocate(&r, err) {
			return n, err
		}
	}
}

// GetRow reads the file whose newest published record is r.
func (v *Volume) GetRow(r Row, cookie volume.Cookie, now time.Time, readDeleted bool) (*needle.Needle, error) {
	deleted := r.Deleted()
	if deleted {
		if !readDeleted || r.deletedSize < 0 {
			return nil, volume.ErrNotFound
		}
		r.Size = r.deletedSize
	}
	n, err := v.readLong(r)
	if n == nil && err == nil {
		n, err = v.readNeedle(r, v.opts.hot, now)
	}
	if err != nil {
		return nil, err
	}
	switch {
	case n.Key != r.key:
		err = v.corrupt(r.Offset, "key does not match the index")
	case n.Cookie != cookie, v.Expired(n, now), deleted && (n.Tombstone || n.Lost()):
		err = volume.ErrNotFound
	case n.Lost():
		err = volume.ErrLost
	}
	if err != nil {
		n.Release()
		return nil, err
	}
	n.Tombstone = false
	return n, nil
}

// Expired reports whether n's time to live, counted from when it was appended, has
// passed. A file without its own time to live has the volume's. In SeaweedFS's volumes
// such a file (an empty file, or any of version 1) does not expire.
func (v *Volume) Expired(n *needle.Needle, now time.Time) bool {
	if e := v.alien.expires; e != 0 && now.Unix() > e {
		return true
	}
	ttl := v.TimeToLive(n)
	return ttl > 0 && !now.Before(time.Unix(0, int64(n.AppendedAt)).Add(ttl))
}

// TimeToLive returns n's time to live; 0 is forever.
func (v *Volume) TimeToLive(n *needle.Needle) time.Duration {
	if n.Has(needle.FlagTTL) && !n.TTL.IsZero() || v.Foreign() {
		return n.TTL.Duration()
	}
	return v.super.TTL.Duration()
}

// ReadAt reads raw bytes of .dat below End, for other copies. At End it returns
// fewer bytes than asked for, with io.EOF. It may return volume.ErrStale if the
// files are replaced meanwhile.
func (v *Volume) ReadAt(p []byte, off int64) (int, error) {
	v.mu.Lock()
	end, f := v.end, v.files.Load()
	v.mu.Unlock()
	if off >= end {
		return 0, io.EOF
	}
	short := off+int64(len(p)) > end
	if short {
		p = p[:end-off]
	}
	if err := v.ReadFull(f, p, off); err != nil {
		return 0, err
	}
	if short {
		return len(p), io.EOF
	}
	return len(p), nil
}

// Checksum returns the CRC-32C of the first upto bytes of .dat as they were
// appended. It reads at most one MiB (everything in a foreign volume). If what
// it reads is not what was appended the error is a volume.CorruptError: this
// copy must then not be used to judge another, and is scrubbed.
func (v *Volume) Checksum(upto int64) (uint32, error) {
	s, err := v.sumsTo(upto)
	if err != nil {
		return 0, fmt.Errorf("checksum of volume %d: %w", v.id, err)
	}
	return s.Last, nil
}

// sumsTo is Checksum, but returns the sums of each MiB as well.
func (v *Volume) sumsTo(upto int64) (format.Sums, error) {
	v.mu.Lock()
	s, end, dat := v.sums, v.end, v.dat()
	v.mu.Unlock()
	if upto < 0 || upto > end {
		return format.Sums{}, fmt.Errorf("%w: %d bytes requested, but the volume has %d", volume.ErrBadRequest, upto, end)
	}
	part, err := near(s, dat, upto).UpTo(dat, upto)
	if err == nil && upto < s.End && upto%format.SumBlock != 0 {
		var whole format.Sums
		if whole, err = part.UpTo(dat, min((upto/format.SumBlock+1)*format.SumBlock, s.End)); err == nil && whole.Last != s.At(whole.End) {
			err = &volume.CorruptError{Volume: v.id, Offset: upto / format.SumBlock * format.SumBlock, Reason: "the MiB that starts there differs from what was written"}
			askForScrub(v, upto/format.SumBlock*format.SumBlock)
		}
	}
	return part, err
}

// askForScrub has the volume scrubbed because the MiB at offset is damaged. Until the repair
// this copy can neither attach another one nor confirm a drop. Damage that stays makes the
// volume due only once.
func askForScrub(v *Volume, offset int64) {
	if !v.mismatch.Swap(true) {
		v.setScrubState(format.ScrubState{Pos: format.SuperBlockSize}, false)
	}
	select {
	case v.opts.bad <- BadPlace{v.id, Place{Offset: offset}}:
	default: // the volume is due for a scrub anyway
	}
}

// rowOf converts a place to what callers see.
func rowOf(p index.Place) Row {
	if p.Live() {
		return Row{Offset: p.Offset(), Size: p.Size()}
	}
	return Row{Offset: p.Offset(), Size: -1, deletedSize: p.DeletedSize()}
}
