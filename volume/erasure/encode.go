package erasure

import (
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/reedsolomon"

	"weedd/volume"
	"weedd/volume/base/vfs"
)

// Encoder splits a .dat into shards. Their bytes depend only on those of .dat and on the
// numbers of shards. Its methods are safe for concurrent use.
type Encoder struct {
	geometry
	parity int
	code   reedsolomon.Encoder
	dat    io.ReaderAt
	ahead  []vfs.ReadAhead // by data shard, whose large blocks lie far apart
}

// NewEncoder returns an Encoder for the first l.Size bytes of dat.
func NewEncoder(dat io.ReaderAt, l Layout) (*Encoder, error) {
	if l.Size <= 0 {
		return nil, fmt.Errorf("%w: nothing to cut into shards", volume.ErrBadRequest)
	}
	code, err := l.code()
	if err != nil {
		return nil, err
	}
	return &Encoder{l.geometry(), l.Parity, code, dat, make([]vfs.ReadAhead, l.Data)}, nil
}

// Length is that of each shard.
func (e *Encoder) Length() int64 { return e.length }

// Encode reads .dat once and passes the content of all shards to put: pieces[i] belongs
// into shard i at at, which is where the previous pieces ended. They are valid until put
// returns. Each read of .dat is one whole small block, except for the last. The reads are
// in the order of .dat if there are no large blocks. One small block of each shard is kept
// in memory.
//
// It returns the checksums of all shards.
func (e *Encoder) Encode(put func(at int64, pieces [][]byte) error) (*Sums, error) {
	pieces := make([][]byte, int(e.data)+e.parity)
	for i := range pieces {
		pieces[i] = make([]byte, e.small)
	}
	sums := newSums(int(e.data), e.parity)
	for at := int64(0); at < e.length; at += e.small {
		for i := range int(e.data) {
			if err := e.readData(pieces[i], i, at); err != nil {
				return nil, err
			}
		}
		if err := e.code.Encode(pieces); err != nil {
			return nil, fmt.Errorf("compute shards at %d: %w", at, err)
		}
		for i, p := range pieces {
			sums.add(i, p)
		}
		if err := put(at, pieces); err != nil {
			return nil, err
		}
	}
	return sums, nil
}

// ReadShard reads what Encode puts into a shard at at. For a parity shard, it reads as
// many bytes of each data shard.
func (e *Encoder) ReadShard(p []byte, shard int, at int64) error {
	if shard < 0 || shard >= int(e.data)+e.parity || at < 0 || at > e.length-int64(len(p)) {
		return fmt.Errorf("%w: %d bytes at %d of shard %d are out of range", volume.ErrBadRequest, len(p), at, shard)
	}
	if shard < int(e.data) {
		return e.readData(p, shard, at)
	}
	for len(p) > 0 {
		n := min(len(p), pieceSize)
		if err := e.readParity(p[:n], shard, at); err != nil {
			return err
		}
		p, at = p[n:], at+int64(n)
	}
	return nil
}

// readParity computes the bytes of a parity shard from position at on, from the same bytes of all data
// shards.
func (e *Encoder) readParity(p []byte, shard int, at int64) error {
	shards, wanted := make([][]byte, int(e.data)+e.parity), make([]bool, int(e.data)+e.parity)
	for i := range int(e.data) {
		shards[i] = make([]byte, len(p))
		if err := e.readData(shards[i], i, at); err != nil {
			return err
		}
	}
	shards[shard], wanted[shard] = p[:0:len(p)], true // computed in place
	if err := e.code.ReconstructSome(shards, wanted); err != nil {
		return fmt.Errorf("compute shard %d at %d: %w", shard, at, err)
	}
	return nil
}

// readData reads the content of a data shard, with zeros past the end of .dat.
func (e *Encoder) readData(p []byte, shard int, at int64) error {
	for len(p) > 0 {
		off, left := e.source(shard, at)
		part := p[:min(int64(len(p)), left)]
		n := max(min(int64(len(part)), e.size-off), 0)
		if n > 0 {
			e.ahead[shard].Before(e.dat, off)
			got, err := e.dat.ReadAt(part[:n], off)
			if int64(got) < n {
				if err == nil || errors.Is(err, io.EOF) {
					err = io.ErrUnexpectedEOF
				}
				return fmt.Errorf("read %d bytes at %d: %w", n, off, err)
			}
		}
		clear(part[n:])
		p, at = p[len(part):], at+int64(len(part))
	}
	return nil
}
