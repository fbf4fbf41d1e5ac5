package erasure

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/volume"
)

// block names a block of a shard that has a checksum.
type block struct {
	shard int
	n     int64
}

// verdict is the result of comparing a block with its checksum. A bad block stays bad
// until it is repaired; a good one may still rot.
type verdict struct {
	good bool
	at   time.Time
}

const verdictLifetime = time.Minute

// isBad reports whether a block of a local shard is bad that overlaps the n bytes from at on. Without
// check it goes only by earlier verdicts. With check it reads the blocks that have no recent one.
func (f *File) isBad(shard int, at, n int64, check bool) bool {
	if f.sums == nil {
		return false
	}
	for b := at / f.sums.block; b*f.sums.block < at+n; b++ {
		if check && !f.isGoodBlock(block{shard, b}) || !check && f.isKnownBad(block{shard, b}) {
			return true
		}
	}
	return false
}

func (f *File) isKnownBad(b block) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	was, ok := f.checked[b]
	return ok && !was.good
}

// isGoodBlock reports whether a block passes its checksum, by a verdict that is still valid or else by
// reading it. A newly found bad block is passed to Options.Bad. A block without a checksum, or one
// that cannot be read, counts as good, and is left to the read that follows.
func (f *File) isGoodBlock(b block) bool {
	if f.shards[b.shard] == nil || b.n >= f.Blocks(b.shard) {
		return true
	}
	f.mu.Lock()
	was, ok := f.checked[b]
	f.mu.Unlock()
	if ok && (!was.good || time.Since(was.at) < verdictLifetime) {
		return was.good
	}
	good, err := f.CheckBlock(b.shard, b.n, nil)
	if err == nil && !good && f.opts.Bad != nil {
		f.opts.Bad(b.shard, b.n)
	}
	return good || err != nil
}

// CheckBlock reads a block of a shard that is here, even if a verdict is known, and reports
// whether it matches its checksum. throttle is as in Sums.CheckBlock.
func (f *File) CheckBlock(shard int, n int64, throttle func(n int) error) (bool, error) {
	if f.shards[shard] == nil || n >= f.Blocks(shard) {
		return false, errMissing
	}
	good, err := f.sums.CheckBlock(f.shards[shard], shard, n, throttle)
	if err == nil {
		f.recordVerdict(block{shard, n}, good)
	}
	return good, err
}

// DropBlock takes a block of a shard that is here out of the page cache.
func (f *File) DropBlock(shard int, n int64) {
	from, to := f.Span(shard, n)
	f.shards[shard].DropCache(from, to-from)
}

func (f *File) recordVerdict(b block, good bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.checked[b] = verdict{good, time.Now()}
}

// Blocks returns how many blocks of a shard have a checksum. It is 0 if there are no checksums, or if
// they are of a shard of another length.
func (f *File) Blocks(shard int) int64 {
	if f.sums == nil || f.sums.sizes[shard] != f.length {
		return 0
	}
	return f.sums.Blocks(shard)
}

// Span is where a block of a shard lies in it.
func (f *File) Span(shard int, n int64) (from, to int64) { return f.sums.Span(shard, n) }

// Block returns a block of a shard that matches its checksum. It is read from the shard, or
// else computed from the others. buf is used if it has space. A caller that writes the block
// into a shard here then has CheckBlock read it. The error is volume.ErrCorrupt if everything
// could be read and the result is still wrong.
func (f *File) Block(buf []byte, shard int, n int64) ([]byte, error) {
	if n >= f.Blocks(shard) {
		return nil, fmt.Errorf("%w: shard %d has no checksum of block %d", volume.ErrBadRequest, shard, n)
	}
	from, to := f.Span(shard, n)
	buf = slices.Grow(buf[:0], int(to-from))[:to-from]
	err := f.readInPieces(buf, from, func(p []byte, at int64) error { return f.readShard(p, shard, at, nil) })
	if err == nil && f.sums.matches(buf, shard, n) {
		return buf, nil
	}
	others := f.Checked()
	if err := f.readInPieces(buf, from, func(p []byte, at int64) error { return others.computeAll(p, shard, at, nil) }); err != nil {
		return nil, err
	}
	if !f.sums.matches(buf, shard, n) {
		return nil, fmt.Errorf("%w: shard %d between %d and %d: the bytes computed from the other shards do not match the checksum", volume.ErrCorrupt, shard, from, to)
	}
	return buf, nil
}

// BlockFrom is Block for a remote that may have a second file of a shard that is here.
func (f *File) BlockFrom(ctx context.Context, remote Remote, shard int, n int64) ([]byte, error) {
	from, to := f.Span(shard, n)
	buf := make([]byte, to-from)
	err := f.readInPieces(buf, from, func(p []byte, at int64) error { return remote.ReadShard(ctx, p, shard, at, true) })
	if err == nil && f.sums.matches(buf, shard, n) {
		return buf, nil
	}
	return f.With(ctx, remote).Block(buf, shard, n)
}

// readInPieces fills buf, which belongs at position at of a shard, by calling read for pieces of at
// most MaxPiece. If shards on other nodes are used, several pieces are read at once.
func (f *File) readInPieces(buf []byte, at int64, read func(p []byte, at int64) error) error {
	var parts pieces
	parts.group.SetLimit(1)
	if f.remote != nil {
		parts.group.SetLimit(remoteParts)
	}
	for len(buf) > 0 {
		p, from := buf[:min(len(buf), MaxPiece)], at
		parts.read(func() error { return read(p, from) })
		buf, at = buf[len(p):], at+int64(len(p))
	}
	return parts.wait()
}

// pieces runs several reads at the same time. Its error is that of the first failed read
// in the order in which they were started, regardless of timing, so that a simulation can
// be replayed.
type pieces struct {
	group errgroup.Group
	errs  []*error
}

func (p *pieces) read(piece func() error) {
	err := new(error)
	p.errs = append(p.errs, err)
	p.group.Go(func() error {
		*err = piece()
		return nil
	})
}

func (p *pieces) wait() error {
	_ = p.group.Wait()
	for _, err := range p.errs {
		if *err != nil {
			return *err
		}
	}
	return nil
}

// matches compares b with the checksum of a block.
func (s *Sums) matches(b []byte, shard int, n int64) bool {
	return crc32.Checksum(b, castagnoli) == s.shards[shard][n]
}
