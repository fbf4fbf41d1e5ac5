package offline

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"weedd/volume/needle"
	"weedd/volume/store/format"
)

// span is a piece of .dat: a record, or bytes that are not one.
type span struct {
	offset, length int64
	rec            []byte // valid during the visit; nil: no record
	err            error  // what is wrong
	row            format.Row
	needle         *needle.Needle // nil if rec cannot be decoded
}

// walk calls visit for all of .dat behind the super block, in order. Where it
// cannot follow the records it goes on at the next one that an index row names,
// or else at the next one that is proven by its checksum.
func (s *checker) walk(visit func(*span) error) error {
	w := &format.Walker{F: s.v.dat, Version: s.v.Super.Version, Size: s.size, Pos: format.SuperBlockSize} // what a daemon appends meanwhile is left out
	for {
		if err := s.ctx.Err(); err != nil {
			return err
		}
		sp := &span{offset: w.Pos}
		sp.rec, sp.err = w.Next()
		if errors.Is(sp.err, format.ErrEnd) {
			return nil
		}
		if sp.rec != nil {
			s.decode(w, sp)
		} else if !isRemote(sp.err) { // isRemote: the bytes are in shards on other nodes
			s.completePadding(w, sp)
		}
		if sp.rec == nil { // there is no record here, so look for the next
			s.resync(w, sp)
		}
		sp.length = w.Pos - sp.offset
		if err := visit(sp); err != nil {
			return err
		}
		s.progress(sp.length)
	}
}

// decode decodes and checks sp.rec, the bytes that w has just passed, and sets sp.row, sp.needle and
// sp.err. A damaged record keeps sp.rec and gets an error. sp.rec becomes nil if the bytes are no record at
// all: they are zeros, or the length in their header is in doubt. A record of ours must also be well-formed
// in every field, and later than s.lastAppendTime, which decode advances.
func (s *checker) decode(w *format.Walker, sp *span) {
	version := s.v.Super.Version
	h := needle.ParseHeader(sp.rec)
	sp.row = format.Row{Key: h.Key, Offset: sp.offset, Size: h.Size}
	sp.err = w.Needle.Decode(sp.rec, version)
	if sp.err != nil && s.v.shardsAt(sp.offset) != nil {
		s.reconstructRecord(w, sp) // from other shards; clears sp.err if that works
	}
	if sp.err == nil {
		sp.needle = &w.Needle
	}
	rowsHere := s.rowsAt(sp.offset)
	rowHasSameSize := slices.ContainsFunc(rowsHere, func(r format.Row) bool { return r.BodySize() == h.Size })
	rowHasOtherSize := slices.ContainsFunc(rowsHere, func(r format.Row) bool { return r.Key == h.Key && r.Size > 0 && r.Size != h.Size })
	const allowEmpty = true // an empty record counts as a plausible successor
	switch {
	case sp.err == nil && h.Size == 0 && version == needle.V3 && w.Needle.AppendedAt == 0: // zeros decode as an empty file without a time
		sp.rec, sp.err = nil, errors.New("not a valid record")
	case sp.err == nil && h.Size == 0 && rowHasOtherSize:
		sp.rec, sp.err = nil, errors.New("the size in the header is 0, but the index has another size")
	case sp.err != nil && !rowHasSameSize && w.Pos < w.Size && !s.isPlausibleRecord(w.Pos, allowEmpty): // no row, end of file or next record confirms its length
		sp.rec, sp.err = nil, fmt.Errorf("not a valid record: %w", sp.err)
	}
	if sp.err == nil && s.isOurs() {
		if err := w.Needle.DecodeStrict(sp.rec); err != nil {
			sp.err = err
		} else if w.Needle.AppendedAt <= s.lastAppendTime {
			sp.err = errors.New("its append time is not later than the previous record's")
		}
	}
	if sp.err == nil {
		s.lastAppendTime = w.Needle.AppendedAt
	}
}

// firstRowFrom returns the index in s.byOffset of the first row that points to offset or behind it.
func (s *checker) firstRowFrom(offset int64) int {
	i, _ := slices.BinarySearchFunc(s.byOffset, offset, func(r format.Row, o int64) int { return cmp.Compare(r.Offset, o) })
	return i
}

func (s *checker) rowsAt(offset int64) []format.Row {
	return s.byOffset[s.firstRowFrom(offset):s.firstRowFrom(offset+1)]
}

// isPlausibleRecord reports whether a record may begin at pos: it fits into the file, and its checksum
// or an index row confirms it. A record without data, which nothing proves, counts if allowEmpty is set.
func (s *checker) isPlausibleRecord(pos int64, allowEmpty bool) bool {
	var b [needle.HeaderSize]byte
	if pos+needle.HeaderSize > s.size {
		return false
	}
	if _, err := s.v.dat.ReadAt(b[:], pos); err != nil {
		return false
	}
	h := needle.ParseHeader(b[:])
	if h.Size < 0 || pos+needle.Length(h.Size, s.v.Super.Version) > s.size {
		return false
	}
	named := slices.ContainsFunc(s.rowsAt(pos), func(r format.Row) bool { return r.Key == h.Key && r.BodySize() == h.Size })
	isEmptyRecord := h.Size == 0 && h.Key != 0 // with key 0 it is just zeros
	return named || allowEmpty && isEmptyRecord || s.isProvenRecord(pos, h.Size)
}

// isProvenRecord reports whether there is a record with data at pos that has a fitting
// checksum.
func (s *checker) isProvenRecord(pos int64, size int32) bool {
	version := s.v.Super.Version
	length := needle.Length(size, version)
	if size <= 0 || pos+length > s.size {
		return false
	}
	if version != needle.V1 { // an impossible length is cheaper to find than a wrong checksum
		var b [4]byte
		if _, err := s.v.dat.ReadAt(b[:], pos+needle.HeaderSize); err != nil {
			return false
		}
		// The body is 4 bytes with the length of the data, the data, and the rest: fields of a limited
		// size.
		const most = 1 + 2*(1+255) + 5 + 2 + 2 + 65535 // flags, name, mime, modified, ttl, pairs
		if rest := int64(size) - 4 - int64(binary.BigEndian.Uint32(b[:])); rest < 1 || rest > most {
			return false
		}
	}
	n, buf := needle.Get(int(length))
	defer n.Release()
	if _, err := s.v.dat.ReadAt(buf, pos); err != nil {
		return false
	}
	return n.Decode(buf, version) == nil && (version != needle.V3 || n.AppendedAt != 0) // a record of version 3 always has a time
}

// completePadding looks at a record that the end of the file has cut short. If only padding is
// missing, it gives sp the whole record, with an error that says so.
func (s *checker) completePadding(w *format.Walker, sp *span) {
	var b [needle.HeaderSize]byte
	if _, err := s.v.dat.ReadAt(b[:], sp.offset); err != nil || !errors.Is(sp.err, format.ErrTorn) {
		return
	}
	h := needle.ParseHeader(b[:])
	if h.Size < 0 {
		return
	}
	length := needle.Length(h.Size, s.v.Super.Version)
	missing := sp.offset + length - s.size
	unpadded := int64(needle.HeaderSize) + int64(h.Size) + 4 // header, body and checksum
	if s.v.Super.Version == needle.V3 {
		unpadded += 8 // the append time
	}
	if missing <= 0 || missing > length-unpadded {
		return
	}
	rec := make([]byte, length)
	if _, err := s.v.dat.ReadAt(rec[:length-missing], sp.offset); err != nil || w.Needle.Decode(rec, s.v.Super.Version) != nil {
		return
	}
	if s.v.Super.Version == needle.V3 && w.Needle.AppendedAt == 0 { // just zeros
		return
	}
	sp.rec, sp.row, sp.needle = rec, format.Row{Key: h.Key, Offset: sp.offset, Size: h.Size}, &w.Needle
	sp.err = fmt.Errorf("the last %d bytes of its padding are missing", missing)
	s.padding = missing
	w.Pos = s.size
}

// resync moves w past the bytes at sp, which are not a record, to the first of these that exists: a later
// record that an index row points to; the end of the part that is only in shards; the next aligned offset
// with a record whose checksum fits; the end of the file. After a read error it does not scan the offsets,
// but sets s.unreadable and goes to the end of the file.
func (s *checker) resync(w *format.Walker, sp *span) {
	const allowEmpty = false // an empty record counts only if it matches its row
	for _, r := range s.byOffset[s.firstRowFrom(sp.offset+1):] {
		if s.isPlausibleRecord(r.Offset, allowEmpty) {
			w.Pos = r.Offset
			return
		}
	}
	if shards := s.v.prefix(); shards != nil && sp.offset < shards.End() && shards.End() < s.size {
		w.Pos = shards.End() // the records behind the shards are in the file
		return
	}
	if format.IsReadError(sp.err) {
		s.unreadable = true // a scan could not tell what is there
		w.Pos = s.size
		return
	}
	for w.Pos = sp.offset + needle.Align; w.Pos+needle.HeaderSize <= s.size && s.ctx.Err() == nil; w.Pos += needle.Align {
		b, err := w.Peek(needle.HeaderSize)
		if err != nil {
			s.unreadable = true
			break
		}
		if size := needle.ParseHeader(b).Size; size > 0 && s.isProvenRecord(w.Pos, size) {
			return
		}
	}
	w.Pos = s.size
}
