package store

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// Recovery cuts a log off at a bad record, but cannot tell a torn record from one that was acknowledged and damaged since. So if
// the tail that it cuts off has intact records, it saves the tail. The operator is told, unless another copy brings them back.

// returnPatience is how long a replicated copy has to get its cut records back from another.
const returnPatience = time.Minute

// intactRecord names a record of a tail.
type intactRecord struct {
	offset   int64
	size     int32 // of its body
	appended uint64
}

// isIn reports whether v has committed this record. Its log is then the same up to there (rule R10).
func (r intactRecord) isIn(v *Volume) bool {
	if r.offset == 0 || r.offset >= v.Committed() {
		return false
	}
	appended, err := format.AppendedAt(v, r.offset, r.size)
	return err == nil && appended == r.appended
}

// findLastIntact searches from w.Pos on for deletions and records with data that pass their checks. Data can look like many
// long records, so it gives up once it has checked the length of the tail twice, and reports that there may be some.
func findLastIntact(w *format.Walker) (last intactRecord, found bool, err error) {
	const maxFields = 1 << 17 // more than a body has besides its data
	for budget := 2 * (w.Size - w.Pos); w.Pos+needle.DataOffset <= w.Size; w.Pos += needle.Align {
		b, err := w.Peek(needle.DataOffset)
		if err != nil {
			return last, false, err
		}
		size := needle.ParseHeader(b).Size
		length, fields := needle.Length(size, needle.V3), int64(size)-int64(binary.BigEndian.Uint32(b[needle.HeaderSize:]))
		mayBeDeletion := size == 0 && needle.ParseHeader(b).Key != 0
		if !mayBeDeletion && (fields <= 0 || fields > maxFields) || w.Pos+length > w.Size {
			continue
		}
		budget -= int64(size)
		if budget < 0 {
			return intactRecord{}, true, nil
		}
		rec, err := w.Peek(length)
		if err != nil {
			return last, false, err
		}
		if w.Needle.DecodeStrict(rec) == nil && (size > 0 || w.Needle.Tombstone && w.Needle.AppendedAt != 0) {
			last, found = intactRecord{w.Pos, size, w.Needle.AppendedAt}, true
			w.Pos += length - needle.Align
		}
	}
	return last, found, nil
}

// keepTail durably saves what .dat has from pos on, if an intact record is among it. On a full disk the tail is
// given up, since the copy could not be opened otherwise.
func (v *Volume) keepTail(pos int64) error {
	size, err := v.dat().Size()
	if err != nil {
		return err
	}
	last, found, err := findLastIntact(&format.Walker{F: v.dat(), Version: needle.V3, Size: size, Pos: pos})
	if !found {
		return err
	}
	// The name follows from the tail, so a recovery that is repeated keeps it once.
	t := v.newCutTail(v.dir.KeptTailFolder(v.base, fmt.Sprintf("%d-%d", last.appended, pos)), v.opts.Now())
	switch err := v.dir.KeepTail(t.Path, v.base, func(path string) error { return v.writeTail(path, v.dat(), pos, size) }); {
	case volumedir.IsDiskFull(err):
		t.Lost = true
		v.log.Warn("cannot keep the records that are cut off", "volume", v.id, "from", pos, "err", err)
	case err != nil:
		return err
	default:
		v.log.Info("intact records follow a bad one; they are cut off, and kept", "volume", v.id, "bytes", size-pos, "path", t.Path)
	}
	if v.spec.Placement.Copies() != 1 {
		t.copy, t.last, t.cutAt = v, last, time.Now()
	}
	v.opts.cuts.add(t)
	return nil
}

func (v *Volume) newCutTail(folder string, now time.Time) cutTail {
	return cutTail{Volume: v.id, Collection: v.spec.Collection, Path: folder, At: now, dir: v.dir}
}

// cutTail is a tail that recovery has cut off, or SaveTail has saved.
type cutTail struct {
	volume.CutTail
	dir *volumedir.Dir

	// These are set while another copy may bring it back.
	copy  *Volume
	last  intactRecord
	cutAt time.Time
}

// cutTails lists the tails of a Store: those that it has found in its directories, and those that it has cut off.
type cutTails struct {
	mu     sync.Mutex
	byPath map[string]cutTail
}

func (c *cutTails) add(t cutTail) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byPath[t.Path] = t
}

func (c *cutTails) remove(t cutTail) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byPath, t.Path)
}

func (c *cutTails) list() (all []cutTail) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.byPath {
		all = append(all, t)
	}
	return all
}

// settle removes the tails in d that were deleted or whose records are back in their copy, and stops waiting for those that are overdue.
func (c *cutTails) settle(d *volumedir.Dir) {
	for _, t := range c.list() {
		switch {
		case t.dir != d:
		case !t.Lost && d.IsDeleted(t.Path):
			c.remove(t)
		case t.copy == nil:
		case t.last.isIn(t.copy) && volumedir.RemoveAll(d.FS(), t.Path) == nil:
			c.remove(t)
		case time.Since(t.cutAt) >= returnPatience:
			c.add(cutTail{CutTail: t.CutTail, dir: d})
		}
	}
}

// maxCutTails limits the tails that a heartbeat lists.
const maxCutTails = 256

// CutTails lists the newest tails with intact records that no other copy has brought back yet. It does not use the
// disks, so one that was deleted is listed for a moment longer.
func (s *Store) CutTails() (list []volume.CutTail) {
	for _, t := range s.opts.cuts.list() {
		t.Awaited = t.copy != nil
		if path, err := filepath.Abs(t.Path); err == nil { // the operator's shell has another working directory
			t.Path = path
		}
		list = append(list, t.CutTail)
	}
	slices.SortFunc(list, volume.CutTail.Compare)
	return list[:min(len(list), maxCutTails)]
}
