package format

import (
	"encoding/binary"
	"io"

	"weedd/volume/needle"
)

// SumBlock is how many bytes each checksum of a Sums adds to the one before.
const SumBlock = 1 << 20

// BlockStart returns where the MiB begins that has the byte at offset.
func BlockStart(offset int64) int64 { return offset / SumBlock * SumBlock }

// Sums has the running CRC-32C of a file at each whole MiB and at the end. So the
// checksum up to any offset costs reading one MiB at most, and each MiB can be checked
// alone, by continuing from the sum before it. A value is never changed; the blocks of
// two values may share memory.
type Sums struct {
	Blocks []uint32 // Blocks[i] is of the first i+1 MiB
	Last   uint32   // of the first End bytes
	End    int64
}

// Extend returns s after p was appended to the file. Last is the running checksum of the whole file; its
// value at each full MiB is added to Blocks.
func (s Sums) Extend(p []byte) Sums {
	for len(p) > 0 {
		n := min(int64(len(p)), SumBlock-s.End%SumBlock)
		s.Last = needle.UpdateChecksum(s.Last, p[:n])
		s.End += n
		p = p[n:]
		if s.End%SumBlock == 0 {
			s.Blocks = append(s.Blocks, s.Last)
		}
	}
	return s
}

// longData is the length from which deriving a checksum costs less than reading the data again.
const longData = 16 << 10

// ExtendChecked is Extend for one record, which it also checks and decodes into n, as
// needle.Needle.DecodeStrict does. Two checksums cover the data: that of the record and that of the
// file. Long data is read only once, for the file's, and the record's is derived from that.
func (s Sums) ExtendChecked(record []byte, n *needle.Needle) (Sums, error) {
	start := s.End
	err := n.DecodeStrictWith(record, func(data []byte) uint32 {
		if len(data) < longData {
			return needle.Checksum(data)
		}
		head := s.Extend(record[:needle.DataOffset])
		s = head.Extend(data)
		return needle.SuffixChecksum(head.Last, s.Last, len(data))
	})
	if err != nil {
		return Sums{}, err
	}
	return s.Extend(record[s.End-start:]), nil // the part of the record that the callback has not added
}

// At returns the sum up to end, which must be a whole number of MiB or the end
// of s.
func (s Sums) At(end int64) uint32 {
	switch end {
	case 0:
		return 0
	case s.End:
		return s.Last
	}
	return s.Blocks[end/SumBlock-1]
}

// Matches reports whether p has the bytes that the file had at offset from. p must be one whole MiB of
// the file, or the last part of it.
func (s Sums) Matches(p []byte, from int64) bool {
	return needle.UpdateChecksum(s.At(from), p) == s.At(from+int64(len(p)))
}

// UpTo returns the sums of the first end bytes of f, the file that s belongs to. It goes back to the
// last sum that s has at or before end, and reads the bytes from there to end.
func (s Sums) UpTo(f io.ReaderAt, end int64) (Sums, error) {
	if end == s.End {
		return s, nil
	}
	if end < s.End {
		n := end / SumBlock
		s = Sums{Blocks: s.Blocks[:n:n], Last: s.At(n * SumBlock), End: n * SumBlock}
	}
	buf := make([]byte, min(SumBlock, end-s.End))
	for s.End < end {
		p := buf[:min(int64(len(buf)), end-s.End)]
		if _, err := f.ReadAt(p, s.End); err != nil {
			return s, err
		}
		s = s.Extend(p)
	}
	return s, nil
}

// AppendChecksum appends the checksum of b[from:].
func AppendChecksum(b []byte, from int) []byte {
	return binary.BigEndian.AppendUint32(b, needle.Checksum(b[from:]))
}

// EndsWithChecksum reports whether b ends with the checksum of everything before it.
func EndsWithChecksum(b []byte) bool {
	n := len(b) - 4
	return n >= 0 && needle.Checksum(b[:n]) == binary.BigEndian.Uint32(b[n:])
}
