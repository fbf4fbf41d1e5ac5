package backup

import (
	"context"
	"errors"
	"io"
	"slices"

	"weedd/volume/base/vfs"
	"weedd/volume/needle"
)

// blockSet says which blocks of a segment are bad. nil means none.
type blockSet []bool

// touches reports whether any byte of a row's record lies in a bad block.
func (bad blockSet) touches(r row) bool {
	first, last := int64(r.offset)/blockSize, (int64(r.offset)+max(r.length()-1, 0))/blockSize
	return slices.Contains(bad[min(first, int64(len(bad))):min(last+1, int64(len(bad)))], true)
}

// verifySegment reads every byte of a file from the disk. With ErrDamaged it returns the blocks of
// data that are bad, or cannot be proven. progress, if not nil, is told of the bytes of data.
func (d *Dir) verifySegment(ctx context.Context, s segment, progress func(int64)) (bad blockSet, err error) {
	f, err := d.openFile(s.file())
	if err != nil {
		return allBlocks(s), readError(s.file(), err)
	}
	defer f.Close()
	f.DropCache(0, 0) // to its end
	defer f.DropCache(0, 0)
	sums, indexErr := verifyIndex(f, s)
	if indexErr != nil && !errors.Is(indexErr, ErrDamaged) {
		return nil, indexErr
	}
	bad, err = verifyData(ctx, f, s, sums, progress)
	if err == nil {
		err = indexErr
	}
	return bad, err
}

func allBlocks(s segment) blockSet {
	all := make(blockSet, header{Span: s.Span}.blocks())
	for i := range all {
		all[i] = true
	}
	return all
}

// verifyIndex reads the whole index of a segment. It returns the checksums of the blocks if these
// are intact, even if it also returns an error for the rest.
func verifyIndex(f vfs.File, s segment) (sums []uint32, err error) {
	x, err := openIndex(io.NewSectionReader(f, s.length(), maxSegment), s)
	if err != nil {
		return nil, err
	}
	if sums, err = x.readSums(); err != nil {
		return nil, err
	}
	if err := x.verifyRows(); err != nil {
		return sums, err
	}
	size, err := f.Size()
	if extra := size - s.length() - x.pageOffset(x.pages()); err == nil && extra != 0 {
		err = damaged(x.file, "has %d bytes after its end", extra)
	}
	return sums, err
}

// verifyData reads the data of a segment, and returns the blocks that fail sums, with the first
// error. If sums is nil because the index is damaged, it checks all the data against the checksum
// in the file's name; any damage then makes all blocks bad.
func verifyData(ctx context.Context, f io.ReaderAt, s segment, sums []uint32, progress func(int64)) (bad blockSet, damage error) {
	buf := blocks.Get().(*[blockSize]byte)
	defer blocks.Put(buf)
	sum, count := s.From.Sum, header{Span: s.Span}.blocks()
	for i := range count {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		p, err := readBlock(f, s, i, sums, buf[:])
		switch {
		case err == nil && sums == nil:
			sum = needle.UpdateChecksum(sum, p)
		case err != nil && !errors.Is(err, ErrDamaged):
			return nil, err
		case err != nil:
			if bad == nil {
				bad, damage = make(blockSet, count), err
			}
			bad[i] = true
		}
		if progress != nil {
			progress(int64(len(p)))
		}
	}
	if sums == nil && damage == nil && sum != s.To.Sum {
		damage = damaged(s.file(), "fails its checksum")
	}
	if sums == nil && damage != nil {
		bad = allBlocks(s)
	}
	return bad, damage
}

// readBlock reads block i of a segment into buf, and checks it unless sums is nil.
func readBlock(f io.ReaderAt, s segment, i int, sums []uint32, buf []byte) ([]byte, error) {
	at := int64(i) * blockSize
	p := buf[:min(blockSize, s.length()-at)]
	if _, err := f.ReadAt(p, at); err != nil {
		return p, readError(s.file(), err)
	}
	if sums != nil && needle.UpdateChecksum(sums[i], p) != sums[i+1] {
		return p, damaged(s.file(), "fails its checksum in the MiB at byte %d", at)
	}
	return p, nil
}
