package store

import (
	"io"

	"weedd/volume/needle"
)

// sums has the running CRC-32C of a file at each whole MiB and at the end. So the
// checksum up to any offset costs reading one MiB at most, and each MiB can be checked
// alone, by continuing from the sum before it. A value is never changed; the blocks of
// two values may share memory.
type sums struct {
	blocks []uint32 // blocks[i] is of the first i+1 MiB
	last   uint32   // of the first end bytes
	end    int64
}

// plus returns s after p was appended to the file.
func (s sums) plus(p []byte) sums {
	for len(p) > 0 {
		n := min(int64(len(p)), sumBlock-s.end%sumBlock)
		s.last = needle.UpdateChecksum(s.last, p[:n])
		s.end += n
		p = p[n:]
		if s.end%sumBlock == 0 {
			s.blocks = append(s.blocks, s.last)
		}
	}
	return s
}

// at returns the sum up to end, which must be a whole number of MiB or the end
// of s.
func (s sums) at(end int64) uint32 {
	if end == s.end {
		return s.last
	}
	return s.blocks[end/sumBlock-1]
}

// fits reports whether p is what was summed up. It has the bytes from a whole MiB to the
// next one, or to the end of s.
func (s sums) fits(p []byte, from int64) bool {
	before := uint32(0)
	if from > 0 {
		before = s.at(from)
	}
	return needle.UpdateChecksum(before, p) == s.at(from+int64(len(p)))
}

// cut returns s for the first end bytes of the file f; it does not matter what
// follows them. If end is past the end of s, the bytes between are read.
func (s sums) cut(f io.ReaderAt, end int64) (sums, error) {
	if end == s.end {
		return s, nil
	}
	if end < s.end {
		n := end / sumBlock
		s = sums{blocks: s.blocks[:n:n], end: n * sumBlock}
		if n > 0 {
			s.last = s.blocks[n-1]
		}
	}
	buf := make([]byte, min(sumBlock, end-s.end))
	for s.end < end {
		p := buf[:min(int64(len(buf)), end-s.end)]
		if _, err := f.ReadAt(p, s.end); err != nil {
			return s, err
		}
		s = s.plus(p)
	}
	return s, nil
}
