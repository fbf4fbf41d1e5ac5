package reader

import (
	"hash/maphash"
	"io"
	"unsafe"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
)

const (
	StreamAbove = 1 << 20 // the size of a body above which the data stays on disk
	longPiece   = needle.LongPiece
	prefetched  = 32 * longPiece // bytes of a record that are asked of the disk at once
)

// long is the data of a long record, which is read from disk while it is sent. All of it
// was checked once against the record's checksum, which also gave a hash of each piece.
type long struct {
	rd       *Reader
	r        Row
	at, size int64 // of the data in .dat
	sums     dataSums

	isRemembered bool // sums are from an earlier read, so the data may not be in the page cache
}

// dataSums is the result of one pass over the data of a long record. A piece that has the same
// hash later has the bytes that went into the checksum.
type dataSums struct {
	appendedAt uint64   // of the record
	checksum   uint32   // of all the data
	hashes     []uint64 // of each piece
}

var pieceSeed = maphash.MakeSeed()

// hashPiece returns a hash of p that is valid in this process only. It takes half the time of a
// CRC-32C. maphash.Bytes would take four times as long, because it hashes 128 bytes at a time.
func hashPiece(p []byte) uint64 {
	return maphash.Comparable(pieceSeed, unsafe.String(unsafe.SliceData(p), len(p))) // it keeps no reference
}

// isStreamed reports whether the data of a record of that size is read while it is sent.
// That is not possible in volumes of old versions, or in SeaweedFS's shards.
func (rd *Reader) isStreamed(size int32) bool {
	return size > StreamAbove && rd.opts.Version == needle.V3 && !rd.opts.ReadWhole
}

// Memory returns how many bytes of memory Get would take for the file that is published under key now.
// It neither waits nor allocates.
func (rd *Reader) Memory(key volume.Key, readDeleted bool) int64 {
	r, ok := rd.Lookup(key)
	if ok && r.Deleted() && readDeleted {
		r.Size = r.deletedSize
	}
	switch {
	case !ok || r.Deleted():
		return 0
	case rd.isStreamed(r.Size):
		return longPiece
	}
	return needle.BufferSize(needle.Length(r.Size, rd.opts.Version))
}

// readLong reads the fields of a long record, and returns a needle whose data stays on disk; see
// needle.Long. It returns nil if the data is short, or has to be in memory for another reason.
func (rd *Reader) readLong(r Row) (*needle.Needle, error) {
	if !rd.isStreamed(r.Size) {
		return nil, nil
	}
	sums := rd.opts.Cache.sumsOf(r)
	if sums.hashes == nil { // all of it will be read, and the fields at its ends would each cost a seek
		vfs.Prefetch(r.in.Dat, r.Offset, min(needle.Length(r.Size, needle.V3), prefetched))
	}
	n, at, size, err := rd.readMetadata(r)
	if err != nil {
		return nil, err
	}
	if size < longPiece {
		n.Release()
		return nil, nil
	}
	l := &long{rd: rd, r: r, at: at, size: size, sums: sums}
	if err := l.verify(n); err != nil {
		rd.opts.Cache.forgetSums(r)
		n.Release()
		return nil, err
	}
	l.sums.appendedAt = n.AppendedAt
	rd.opts.Cache.putSums(r, l.sums)
	n.Long = l
	return n, nil
}

// verify sets the sums of l, and checks them against the checksum of its record n. It reads all of
// the data, unless the sums are remembered from an earlier read.
func (l *long) verify(n *needle.Needle) (err error) {
	l.isRemembered = l.sums.hashes != nil && l.sums.appendedAt == n.AppendedAt
	if !l.isRemembered {
		if l.sums, err = l.computeSums(l.rd.ReadFull); err != nil {
			return err
		}
		if n.Verify(l.sums.checksum) != nil {
			l.recoverSums(n) // reads the data in other ways, such as from other shards
		}
	}
	if err := n.Verify(l.sums.checksum); err != nil {
		return l.rd.corrupt(l.r.Offset, err.Error())
	}
	return nil
}

// computeSums reads all of the data with read, and returns its checksum and the hash of each piece.
func (l *long) computeSums(read reread) (dataSums, error) {
	n, buf := needle.Get(longPiece)
	defer n.Release()
	sums := dataSums{hashes: make([]uint64, 0, (l.size+longPiece-1)/longPiece)}
	for off := int64(0); off < l.size; off += longPiece {
		if off%prefetched == 0 && l.size > prefetched {
			vfs.Prefetch(l.r.in.Dat, l.at+off, min(l.size-off, prefetched))
		}
		p := buf[:min(longPiece, l.size-off)]
		if err := read(l.r.in, p, l.at+off); err != nil {
			return dataSums{}, err
		}
		sums.hashes = append(sums.hashes, hashPiece(p))
		sums.checksum = needle.UpdateChecksum(sums.checksum, p)
	}
	return sums, nil
}

// recoverSums is called when the data has failed the checksum of n. It reads the data again in each
// way that rereads offers, and takes the sums of the first result that passes.
func (l *long) recoverSums(n *needle.Needle) {
	for _, read := range l.rd.rereads(l.rd.shardsOf(l.r)) {
		if sums, err := l.computeSums(read); err == nil && n.Verify(sums.checksum) == nil {
			l.sums = sums
			return
		}
	}
}

// Len implements needle.Long.
func (l *long) Len() int64 { return l.size }

// CopyTo implements needle.Long. It writes n bytes of the data, from off on, to w. Only whole pieces can
// be checked, so it reads each piece that has some of these bytes, and cuts them out.
func (l *long) CopyTo(w io.Writer, off, n int64) error {
	piece, buf := needle.Get(longPiece)
	defer piece.Release()
	for prefetchedTo := off; n > 0; {
		if l.isRemembered && n > longPiece && off >= prefetchedTo {
			prefetchedTo = off + min(n, prefetched)
			vfs.Prefetch(l.r.in.Dat, l.at+off, prefetchedTo-off)
		}
		i := off / longPiece
		p := buf[:min(longPiece, l.size-i*longPiece)]
		if err := l.readPiece(p, i); err != nil {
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

// readPiece reads piece i into p, and compares it with the hash that it had when the data was checked.
// If it differs, the other ways to read it are tried.
func (l *long) readPiece(p []byte, i int64) error {
	at := l.at + i*longPiece
	if err := l.rd.ReadFull(l.r.in, p, at); err != nil || hashPiece(p) == l.sums.hashes[i] {
		return err
	}
	for _, read := range l.rd.rereads(l.rd.shardsOf(l.r)) {
		if read(l.r.in, p, at) == nil && hashPiece(p) == l.sums.hashes[i] {
			return nil
		}
	}
	l.rd.opts.Cache.forgetSums(l.r) // the next read checks all of it
	return l.rd.corrupt(l.r.Offset, "it has changed since it was last read")
}
