package foreign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/needle"
	"weedd/volume/store/format"
)

// Survey lists the contents of a foreign volume.
type Survey struct {
	Rows []SurveyRow // the newest state of each key, by key
	// Exact says that every byte is as weedd would have written it, and that
	// weedd reads it in the same way: the files can become ours in place.
	Exact bool

	end  int64       // where the last record ends
	last uint64      // append time of the last record
	idx  []byte      // a row for each record, if Exact
	sums format.Sums // of .dat below end, if Exact
}

// CheckAdoptable returns why a volume cannot become ours (rule R15), or nil.
func (v *Volume) CheckAdoptable() error {
	err := v.checkMergeable()
	if err == nil && v.MarkedReadOnly() {
		err = fmt.Errorf("%w: volume %d: it is marked read-only in SeaweedFS", volume.ErrReadOnly, v.opts.ID)
	}
	return err
}

// checkMergeable returns why a volume cannot be a source of one of ours (rule R16), or
// nil. A volume that is read-only for SeaweedFS can be one.
func (v *Volume) checkMergeable() error {
	switch {
	case v.Disowned():
		return fmt.Errorf("%w: volume %d was a weedd copy, but another program has written to it since", volume.ErrExists, v.opts.ID)
	case v.Unconvertible() != "":
		return fmt.Errorf("%w: volume %d: %s", volume.ErrReadOnly, v.opts.ID, v.Unconvertible())
	}
	return nil
}

// Survey reads every byte of a foreign volume and lists what is in it. Damage
// in a record that is served, or between records, is a *volume.CorruptError:
// such a volume is better left as it is.
func (v *Volume) Survey(ctx context.Context) (*Survey, error) {
	if err := v.checkMergeable(); err != nil {
		return nil, err
	}
	return v.surveyRecords(ctx)
}

// surveyRecords does the work of Survey. It begins with a row for each key of the index, and completes
// these rows from one walk over .dat.
func (v *Volume) surveyRecords(ctx context.Context) (*Survey, error) {
	s := &surveyor{v: v, Survey: &Survey{Exact: v.header.Super.Version == needle.V3}}
	for key, at := range v.files.Load().Index.All() {
		row := SurveyRow{Key: key, Size: format.DeletionSize} // the walk finds the record of a deletion
		if at.Live() {
			row.Offset, row.Size = at.Offset(), at.Size()
			s.missing++
		}
		s.Rows = append(s.Rows, row)
	}
	s.lastRecords = make([]lastRecord, len(s.Rows))
	if err := s.walk(ctx); err != nil {
		return nil, fmt.Errorf("survey volume %d: %w", v.opts.ID, err)
	}
	return s.Survey, nil
}

// timeAhead is how far an append time may be ahead of both the clock here and the
// time of the file. Our append times must rise. After one from the far future all
// later ones would lie there, too, and files with a time to live would not
// expire; after the highest possible one nothing could be appended.
const timeAhead = 24 * time.Hour

// latestPlausibleTime returns the latest append time that is believed in a foreign volume.
func (v *Volume) latestPlausibleTime() uint64 {
	now := v.opts.Now()
	if v.header.Modified.After(now) { // a host may begin with a clock that is years behind
		now = v.header.Modified
	}
	return uint64(now.Add(timeAhead).UnixNano())
}

type surveyor struct {
	*Survey
	v           *Volume
	missing     int          // live rows whose record was not met yet
	lastRecords []lastRecord // of the key of each of Rows
	needle      needle.Needle
}

// lastRecord is the offset of the last record of a key, or isTombstone if we would take that record
// for a deletion.
type lastRecord int64

const isTombstone lastRecord = -1

// walk visits every record of .dat. It fails if bytes cannot be read as records, or if the record of a
// live file is not met.
func (s *surveyor) walk(ctx context.Context) error {
	v := s.v
	super := make([]byte, format.SuperBlockSize)
	if err := v.ReadFull(nil, super, 0); err != nil {
		return err
	}
	// If loading had to correct the version, the file cannot be adopted as it is.
	if want := v.header.Super.Encode(); string(super) != string(want[:]) {
		s.Exact = false
	}
	s.sums = s.sums.Extend(super)
	w := v.walker(v.Version(), v.End()) // what follows is no record
	err := w.Each(ctx, func(pos int64, rec []byte) error {
		progress.Made(ctx)
		return s.visitRecord(pos, rec)
	})
	if format.IsReadError(err) || ctx.Err() != nil {
		return cmp.Or(ctx.Err(), err)
	}
	if err != nil {
		return v.corrupt(w.Pos, err.Error())
	}
	s.end = w.Pos
	if s.missing > 0 {
		return fmt.Errorf("%w: %s %s not where the index says", volume.ErrCorrupt, volume.Count(s.missing, "file"), volume.Agree(s.missing, "is", "are"))
	}
	s.checkLastRecords()
	return nil
}

// visitRecord takes the next record of .dat, rec at pos, into the survey. If the index serves this record, or it is a
// tombstone of a key that the index has as deleted, the row of that key gets its offset, time, cookie and checksums.
// All other records are outdated and change no row. Only a served record that cannot be decoded is an error.
func (s *surveyor) visitRecord(pos int64, rec []byte) error {
	n, h := &s.needle, needle.ParseHeader(rec)
	i, known := slices.BinarySearchFunc(s.Rows, h.Key, func(r SurveyRow, k volume.Key) int { return cmp.Compare(r.Key, k) })
	served := known && !s.Rows[i].Deleted() && s.Rows[i].Offset == pos && s.Rows[i].Size == h.Size
	deletesKey := known && s.Rows[i].Deleted() && h.Size == 0
	s.checkExact(pos, rec, i, known) // any record may rule out an adoption in place
	err := n.Decode(rec, s.v.header.Super.Version)
	switch {
	case served && err != nil:
		return err
	case served:
		s.missing-- // counts the served records that the walk has yet to meet
	case err != nil || !deletesKey:
		return nil
	}
	r := &s.Rows[i] // of the file, or of the newest deletion
	r.Offset, r.Time, r.Cookie, r.Sum = pos, n.AppendedAt, n.Cookie, n.Checksum
	r.Body = needle.Checksum(rec[needle.HeaderSize : needle.HeaderSize+h.Size])
	return nil
}

// checkExact clears Exact, which allows an adoption in place, unless rec at pos is as we would have
// written it: strictly encoded, with a rising and plausible time, and with a key that the index knows.
// If known, i is the place of that key in Rows. While Exact holds, it collects the rows and sums for
// that adoption.
func (s *surveyor) checkExact(pos int64, rec []byte, i int, known bool) {
	if !s.Exact {
		return
	}
	n := &s.needle
	if err := n.DecodeStrict(rec); err != nil || n.AppendedAt <= s.last || n.AppendedAt > s.v.latestPlausibleTime() || !known {
		s.noteInexact()
		return
	}
	row := format.RowOf(n, pos, needle.ParseHeader(rec).Size)
	s.lastRecords[i] = lastRecord(pos) // checkLastRecords compares it with the index
	if n.Tombstone {
		s.lastRecords[i] = isTombstone
	}
	s.last = n.AppendedAt
	s.sums = s.sums.Extend(rec)
	s.idx = row.Append(s.idx)
}

// checkLastRecords rules out an adoption in place if the index and the log disagree about a key.
// Our recovery goes by the last record of each key, so that must be what SeaweedFS serves.
func (s *surveyor) checkLastRecords() {
	for i, r := range s.Rows {
		want := lastRecord(r.Offset)
		if r.Deleted() {
			want = isTombstone
		}
		if s.Exact && s.lastRecords[i] != want {
			s.noteInexact()
		}
	}
}

// noteInexact notes that the files cannot become ours in place, and frees what only that needs.
func (s *surveyor) noteInexact() { s.Exact, s.idx, s.sums = false, nil, format.Sums{} }

// SurveyedRecord reads and checks the record of a survey's row, for the node that merges
// copies of this volume.
func (v *Volume) SurveyedRecord(r SurveyRow) ([]byte, error) {
	if r.Deleted() || r.Offset < format.SuperBlockSize {
		return nil, fmt.Errorf("%w: volume %d: no record at %d", volume.ErrBadRequest, v.opts.ID, r.Offset)
	}
	rec := make([]byte, needle.Length(r.Size, v.header.Super.Version))
	if err := v.ReadFull(nil, rec, r.Offset); err != nil {
		return nil, err
	}
	var n needle.Needle
	err := n.Decode(rec, v.header.Super.Version)
	if err == nil && (n.Key != r.Key || needle.ParseHeader(rec).Size != r.Size || n.Checksum != r.Sum) {
		err = errors.New("it is not the record that was surveyed")
	}
	if err != nil {
		return nil, v.corrupt(r.Offset, err.Error())
	}
	return rec, nil
}

// Unconvertible returns why a foreign volume cannot become one of ours as it is: its .dat
// is in shards, or its index has another format. It returns "" for all others.
func (v *Volume) Unconvertible() string {
	switch {
	case v.shards.file != nil:
		s := v.Shards()
		return fmt.Sprintf("erasure-coded, %d of %d shards are here", bits.OnesCount32(s.Here), s.Data+s.Parity)
	case v.header.Info.Wide:
		return "its index has 5-byte offsets"
	case v.files.Load().Index.IsPaged():
		return "it is longer than 32 GiB"
	}
	return ""
}
