package store

import (
	"io"
	"sync"

	"weedd/volume"
	"weedd/volume/needle"
)

const (
	longFrom   = 1 << 20 // the size of a body above which the data stays on disk
	longRecall = 1 << 16 // checksums of at least this many pieces are remembered for a volume
	longPiece  = needle.LongPiece
)

// long is the data of a long record, which is read from disk while it is sent. All of it
// was checked once against the record's checksum, which also gave a checksum for each
// piece.
type long struct {
	v        *Volume
	r        Row
	at, size int64 // of the data in .dat
	id       longID
	sums     []uint32 // sums[i] is of the first i+1 pieces
}

// longID identifies a record among all that the volume ever had, wherever it lies.
type longID struct {
	key      volume.Key
	appended uint64
}

// staysOnDisk reports whether the data of a record of that size is read while it is sent.
// That is not possible in volumes of old versions, or in SeaweedFS's shards.
func (v *Volume) staysOnDisk(size int32) bool {
	return size > longFrom && v.super.Version == needle.V3 && !v.Coded()
}

// Memory returns how many bytes Get takes for the file that is published under key now. It
// neither waits nor allocates.
func (v *Volume) Memory(key volume.Key, readDeleted bool) int64 {
	r, ok := v.Lookup(key)
	if ok && r.Deleted() && readDeleted {
		r.Size = r.was
	}
	switch {
	case !ok || r.Size < 0:
		return 0
	case v.staysOnDisk(r.Size):
		return longPiece
	}
	return needle.BufferSize(needle.Length(r.Size, v.super.Version))
}

// readLong is readNeedle without the data. It returns nil if the data has to be in memory.
func (v *Volume) readLong(r Row) (*needle.Needle, error) {
	if !v.staysOnDisk(r.Size) {
		return nil, nil
	}
	n, at, size, err := v.readEdges(r)
	if err != nil {
		return nil, err
	}
	if size < longPiece {
		n.Release()
		return nil, nil
	}
	l := &long{v: v, r: r, at: at, size: size, id: longID{n.Key, n.AppendedAt}}
	l.sums = v.long.of(l.id)
	if l.sums == nil {
		l.sums, err = l.sum(v.readFull)
		if err == nil && n.Verify(l.sums[len(l.sums)-1]) != nil {
			l.sumAgain(n)
		}
	}
	if err == nil {
		if err = n.Verify(l.sums[len(l.sums)-1]); err != nil {
			err = v.corrupt(r.Offset, err.Error())
		}
	}
	if err != nil {
		v.long.forget(l.id)
		n.Release()
		return nil, err
	}
	v.long.keep(l.id, l.sums)
	n.Long = l
	return n, nil
}

// sum reads all of the data and returns the checksums of its pieces.
func (l *long) sum(read reread) ([]uint32, error) {
	n, buf := needle.Get(longPiece)
	defer n.Release()
	sums := make([]uint32, 0, (l.size+longPiece-1)/longPiece)
	sum := uint32(0)
	for off := int64(0); off < l.size; off += longPiece {
		p := buf[:min(longPiece, l.size-off)]
		if err := read(l.r.in, p, l.at+off); err != nil {
			return nil, err
		}
		sum = needle.UpdateChecksum(sum, p)
		sums = append(sums, sum)
	}
	return sums, nil
}

// sumAgain replaces the checksums by those of other bytes, if any can be read that are the
// data of n.
func (l *long) sumAgain(n *needle.Needle) {
	for _, read := range l.v.rereads(l.v.shardsOf(l.r)) {
		if sums, err := l.sum(read); err == nil && n.Verify(sums[len(sums)-1]) == nil {
			l.sums = sums
			return
		}
	}
}

// Len implements needle.Long.
func (l *long) Len() int64 { return l.size }

// CopyTo implements needle.Long.
func (l *long) CopyTo(w io.Writer, off, n int64) error {
	piece, buf := needle.Get(longPiece)
	defer piece.Release()
	for n > 0 {
		i := off / longPiece
		p := buf[:min(longPiece, l.size-i*longPiece)]
		if err := l.read(p, i); err != nil {
			return err
		}
		p = p[off-i*longPiece:]
		p = p[:min(int64(len(p)), n)]
		if _, err := w.Write(p); err != nil {
			return err
		}
		off, n = off+int64(len(p)), n-int64(len(p))
	}
	return nil
}

// read reads piece i.
func (l *long) read(p []byte, i int64) error {
	before := uint32(0)
	if i > 0 {
		before = l.sums[i-1]
	}
	at := l.at + i*longPiece
	if err := l.v.readFull(l.r.in, p, at); err != nil || needle.UpdateChecksum(before, p) == l.sums[i] {
		return err
	}
	for _, read := range l.v.rereads(l.v.shardsOf(l.r)) {
		if read(l.r.in, p, at) == nil && needle.UpdateChecksum(before, p) == l.sums[i] {
			return nil
		}
	}
	l.v.long.forget(l.id) // the next read checks all of it
	return l.v.corrupt(l.r.Offset, "it has changed since it was last read")
}

// longSums remembers the checksums of long files that were read, so that reading a
// part of one costs no more than that part. Those that have not been used for a while
// are forgotten.
type longSums struct {
	mu          sync.Mutex
	now, before map[longID][]uint32
	pieces      int // in now
}

func (s *longSums) of(id longID) []uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sums := s.now[id]; sums != nil {
		return sums
	}
	return s.before[id]
}

func (s *longSums) keep(id longID, sums []uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.now[id] != nil {
		return
	}
	if s.now == nil || s.pieces >= longRecall {
		s.before, s.now, s.pieces = s.now, map[longID][]uint32{}, 0
	}
	s.now[id] = sums
	s.pieces += len(sums)
}

func (s *longSums) forget(id longID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.now, id)
	delete(s.before, id)
}
