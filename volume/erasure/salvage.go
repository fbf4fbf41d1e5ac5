package erasure

import (
	"errors"
	"fmt"
	"io"

	"weedd/volume"
)

// pageSize is the least that a disk fails to read.
const pageSize = 4 << 10

// errTooFew says that all shards were asked, and too few of them can be used.
var errTooFew = errors.New("too few shards can be used")

// Salvage reads the best bytes that the shards still have. It is for a reader that gives up
// what it cannot read, so it never accepts less because a node is slow or down. Every
// shard that it asks must respond with its bytes, or that these are damaged. For the same
// shards it reads the same bytes on every node.
//
// It prefers blocks that pass their checksums, then uses those that do not, and fills with
// zeros what no disk can read. The caller must check the result.
type Salvage struct {
	File *File
	Skip uint32 // shards that are not asked, a bit for each
	// LeftOver reads from copies that the volume no longer lists. It is asked for the checked blocks of shards that are
	// skipped or damaged, and need not respond. It may be nil.
	LeftOver Remote
}

// ReadAt implements io.ReaderAt, for bytes of .dat.
func (s Salvage) ReadAt(p []byte, off int64) (n int, err error) {
	if off < 0 || int64(len(p)) > s.File.size-off {
		return 0, io.ErrUnexpectedEOF
	}
	for n < len(p) {
		shard, at, left := s.File.locate(off + int64(n))
		part := p[n:min(int64(len(p)), int64(n)+min(left, pieceSize))]
		if err := s.readBest(part, shard, at); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// readBest fills p from one shard with the best bytes that there are. It tries with checked blocks,
// and then with any. If too few shards can be read even so, it tries each half of p alone, since bad
// sectors may lie in different places of different shards. A single page that cannot be had is filled
// with zeros.
func (s Salvage) readBest(p []byte, shard int, at int64) error {
	for _, check := range []bool{true, false} {
		if err := s.read(p, shard, at, check); !errors.Is(err, errTooFew) {
			return err
		}
	}
	first, last := at/pageSize, (at+int64(len(p))-1)/pageSize
	if first == last {
		clear(p)
		return nil
	}
	half := (first+last+1)/2*pageSize - at
	if err := s.readBest(p[:half], shard, at); err != nil {
		return err
	}
	return s.readBest(p[half:], shard, at+half)
}

// read reads a piece of a shard, or else computes it from the first shards that can be used.
func (s Salvage) read(p []byte, shard int, at int64, check bool) error {
	if ok, err := s.tryShard(p, shard, at, check); ok || err != nil {
		return err
	}
	shards, have := make([][]byte, len(s.File.shards)), int64(0)
	for i := range shards {
		if i == shard || have == s.File.data {
			continue
		}
		b := make([]byte, len(p))
		ok, err := s.tryShard(b, i, at, check)
		if err != nil {
			return err
		}
		if ok {
			shards[i] = b
			have++
		}
	}
	if have < s.File.data {
		return errTooFew
	}
	return s.File.reconstruct(p, shard, at, shards)
}

// tryShard is tryHolder, and then asks the copies that are left over.
func (s Salvage) tryShard(p []byte, shard int, at int64, check bool) (ok bool, err error) {
	ok, err = s.tryHolder(p, shard, at, check)
	if ok || err != nil || !check || s.LeftOver == nil {
		return ok, err
	}
	return s.LeftOver.ReadShard(s.File.ctx, p, shard, at, check) == nil, nil
}

// tryHolder reads from one shard, and reports whether the bytes can be used. A shard that is skipped or
// damaged cannot. The error says that the shard could not be asked, so it may still have good bytes.
func (s Salvage) tryHolder(p []byte, shard int, at int64, check bool) (ok bool, err error) {
	switch f := s.File; {
	case s.Skip>>shard&1 == 1:
		return false, nil
	case f.shards[shard] != nil || f.remote == nil:
		err = f.ReadShard(p, shard, at, check)
	default:
		err = f.remote.ReadShard(f.ctx, p, shard, at, check)
	}
	if err != nil && !errors.Is(err, volume.ErrCorrupt) {
		return false, fmt.Errorf("%w: shard %d may have good bytes at %d, but cannot be read: %w", volume.ErrUnavailable, shard, at, err)
	}
	return err == nil, nil
}
