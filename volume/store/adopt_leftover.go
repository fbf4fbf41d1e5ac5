package store

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
)

// Contents lists the newest committed state of each key of a copy of ours, by
// key. It reads all of .dat, which may be written to meanwhile. The error is
// volume.ErrStale if the volume was compacted meanwhile.
func (v *Volume) Contents(ctx context.Context) ([]SurveyRow, error) {
	if v.Foreign() {
		return nil, fmt.Errorf("%w: volume %d is foreign", volume.ErrStale, v.id)
	}
	f := v.files.Load()
	w, err := format.NewWalker(f.Dat, needle.V3, format.SuperBlockSize)
	if err != nil {
		return nil, err
	}
	w.Size = min(w.Size, v.Committed())
	newest := map[volume.Key]SurveyRow{}
	for n := 0; ; n++ {
		if n%1024 == 0 && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		pos := w.Pos
		rec, err := w.Next()
		if err == nil {
			err = w.Needle.Decode(rec, needle.V3)
		}
		if f != v.files.Load() {
			return nil, fmt.Errorf("%w: volume %d was compacted while it was read", volume.ErrStale, v.id)
		}
		if errors.Is(err, format.ErrEnd) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("read volume %d at %d: %w", v.id, pos, err)
		}
		r := SurveyRow{Key: w.Needle.Key, Time: w.Needle.AppendedAt, Offset: pos, Size: needle.ParseHeader(rec).Size, Cookie: w.Needle.Cookie, Sum: w.Needle.Checksum}
		if w.Needle.Tombstone {
			r.Size = -1
		}
		newest[r.Key] = r
	}
	rows := make([]SurveyRow, 0, len(newest))
	for _, r := range newest {
		rows = append(rows, r)
	}
	slices.SortFunc(rows, func(a, b SurveyRow) int { return cmp.Compare(a.Key, b.Key) })
	return rows, nil
}

// SurveyLeftover is Survey for files from which nothing needs to be served, including those that
// were once ours. Damaged files are listed by their index, without times.
func (v *Volume) SurveyLeftover(ctx context.Context) ([]SurveyRow, error) {
	if v.Unconvertible() != "" || !v.Foreign() {
		return nil, v.checkMergeable()
	}
	survey, err := v.surveyRecords(ctx) // also of what was ours once
	if err == nil {
		return survey.Rows, nil
	}
	if !errors.Is(err, volume.ErrCorrupt) {
		return nil, err
	}
	v.log.Warn("SeaweedFS's files are damaged; listing their contents from the index", "volume", v.id, "err", err)
	var rows []SurveyRow
	for key, at := range v.files.Load().Index.All() {
		if !at.Live() {
			continue
		}
		r := SurveyRow{Key: key, Offset: at.Offset(), Size: at.Size()}
		var b [needle.HeaderSize]byte
		if err := v.ReadFull(nil, b[:], r.Offset); err == nil && needle.ParseHeader(b[:]).Key == key {
			r.Cookie = needle.ParseHeader(b[:]).Cookie
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// OnlyIn lists the rows of left that are missing in has, a later state of the same
// volume: files that it lacks, and files and deletions that are newer than what it has.
// If times do not tell, a file is listed unless it is there with the same content. Both
// must be sorted by key.
func OnlyIn(left, has []SurveyRow) (only []SurveyRow) {
	for _, l := range left {
		i, known := slices.BinarySearchFunc(has, l.Key, func(r SurveyRow, k volume.Key) int { return cmp.Compare(r.Key, k) })
		switch {
		case l.Deleted() && (!known || has[i].Deleted() || l.Time <= has[i].Time):
		case !l.Deleted() && known && l.sameContent(has[i]) && (l.Cookie == has[i].Cookie || l.Cookie == 0):
		case !l.Deleted() && known && l.Time != 0 && l.Time < has[i].Time:
		default:
			only = append(only, l)
		}
	}
	return only
}

// SetAsideLeftover moves aside SeaweedFS's files once their volume no longer needs them. The
// rows in only are those that the volume lacks; they are listed in a file in the folder.
func (s *Store) SetAsideLeftover(id volume.ID, reason string, only []SurveyRow) error {
	v, err := s.Volume(id)
	if err == nil && !v.Foreign() {
		err = fmt.Errorf("%w: the volume is not foreign", volume.ErrStale)
	}
	if err == nil {
		lines := make([]string, 0, len(only))
		for _, r := range only {
			lines = append(lines, v.describe(r))
		}
		err = s.doom(id, 0, reason, lines)
	}
	if err != nil {
		return fmt.Errorf("set aside SeaweedFS's files of volume %d: %w", id, err)
	}
	return nil
}

// describe returns the line of one row: file id, bytes or "deleted", and when
// that was written, as far as these are known.
func (v *Volume) describe(r SurveyRow) string {
	size, at := "deleted", "-"
	if !r.Deleted() {
		n := uint32(max(r.Size, 0))
		var b [4]byte
		if v.super.Version != needle.V1 && n > 0 && v.ReadFull(nil, b[:], r.Offset+needle.HeaderSize) == nil {
			n = binary.BigEndian.Uint32(b[:]) // of the data; the rest is name and type
		}
		size = fmt.Sprint(n)
	}
	if r.Time != 0 {
		at = time.Unix(0, int64(r.Time)).UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("%s\t%s\t%s", volume.FileID{Volume: v.id, Key: r.Key, Cookie: r.Cookie}, size, at)
}
