package needle

import (
	"bytes"
	"math/bits"
	"slices"
	"sync/atomic"
)

// frameTail is usually enough for what comes after the data in a record.
const frameTail = 1 << 10

// Frame is a buffer for the data of one needle, with space around it for the rest of its
// record, so that a large file is stored without being copied. Once the record has been
// encoded, the data must not change.
//
// Frames are reused, because the memory pages of new ones would cost more than the rest of
// an upload. Code that may still read the data when others are done with it therefore
// calls Retain first, and Release when it has finished. Code that cannot tell when that is
// never calls Release; the frame is then left to the garbage collector. A nil Frame does
// nothing.
type Frame struct {
	buf     []byte
	size    int64 // of the data, at most
	class   int
	encoded atomic.Bool // a record was encoded in it
	refs    atomic.Int32

	summed int    // how many bytes of the data Checksum has read
	sum    uint32 // of these
}

// frames are kept by length, in 16 steps from one power of two to the next.
var frames [32 * 32]framePool

// frameClass returns the pool for a frame of at least n bytes, and the length of the frames in it.
// That is n, rounded up to a number with five significant bits.
func frameClass(n int64) (class int, length int64) {
	shift := max(bits.Len64(uint64(n-1))-5, 0)
	steps := (n-1)>>shift + 1
	return shift*32 + int(steps) - 1, steps << shift
}

// unpooled is the class of a frame that is too large to be reused.
const unpooled = -1

// NewFrame returns a frame for n bytes of data, held by the caller. reused reports
// whether it was used before.
func NewFrame(n int64) (f *Frame, reused bool) {
	class, length := frameClass(DataOffset + n + frameTail)
	if class >= len(frames) {
		return &Frame{buf: make([]byte, length), size: n, class: unpooled}, false
	}
	f = frames[class].get()
	reused = f != nil
	if !reused {
		f = &Frame{buf: make([]byte, length), class: class}
	}
	f.size, f.summed, f.sum = n, 0, 0
	f.encoded.Store(false)
	f.refs.Store(1)
	return f, reused
}

// MinPooled is the length from which Borrow takes a frame.
const MinPooled = 256 << 10

// Borrow returns n bytes of any content, and the frame in which they lie. The frame is nil if n is below MinPooled.
// Bytes in a frame begin at a page of memory, as direct I/O needs.
func Borrow(n int) (*Frame, []byte) {
	if n < MinPooled {
		return nil, make([]byte, n)
	}
	f, _ := NewFrame(int64(n))
	return f, f.buf[:n:n]
}

// Retain keeps the data as it is until Release.
func (f *Frame) Retain() {
	if f != nil {
		f.refs.Add(1)
	}
}

// Release ends a hold that began with NewFrame, ClaimFrame or Retain.
func (f *Frame) Release() {
	if f != nil && f.refs.Add(-1) == 0 && f.class != unpooled {
		frames[f.class].put(f)
	}
}

// Data returns the empty slice to which the data is to be appended.
func (f *Frame) Data() []byte { return f.buf[DataOffset : DataOffset : DataOffset+f.size] }

// holds reports whether data is not empty, and lies where Data begins.
func (f *Frame) holds(data []byte) bool {
	return f != nil && len(data) > 0 && &data[0] == &f.buf[DataOffset]
}

// Checksum returns the Checksum of data. If data lies in f, only the bytes added since the last call
// are read: an upload can sum them as they arrive, while they are in the processor's cache. Bytes
// that were summed may change only if the data gets shorter. One goroutine at a time may call it,
// or encode the needle.
func (f *Frame) Checksum(data []byte) uint32 {
	if !f.holds(data) {
		return Checksum(data)
	}
	if len(data) < f.summed {
		f.summed, f.sum = 0, 0
	}
	f.summed, f.sum = len(data), UpdateChecksum(f.sum, data[f.summed:])
	return f.sum
}

// InFrame reports whether the record of n can be encoded in its frame, around the data.
func (n *Needle) InFrame() bool {
	f := n.Frame
	return f.holds(n.Data) && n.RecordLength() <= int64(len(f.buf)) && !f.encoded.Load()
}

// Padded returns n with so many spaces after its pairs that its record, if it begins at offset, ends at a multiple of
// block. Pairs are JSON, so the spaces mean nothing. It returns n itself if n has no pairs, or if the spaces do not fit.
func (n *Needle) Padded(offset, block int64) *Needle {
	spaces := (block - (offset+n.RecordLength())%block) % block
	padded := *n
	padded.Pairs = slices.Concat(n.Pairs, bytes.Repeat([]byte(" "), int(spaces)))
	if !n.Has(FlagPairs) || len(padded.Pairs) > maxPairs || !padded.InFrame() {
		return n
	}
	return &padded
}

// UnpaddedPairs returns the pairs without the spaces of Padded.
func (n *Needle) UnpaddedPairs() []byte { return bytes.TrimRight(n.Pairs, " ") }

// ClaimFrame returns an empty buffer for Append, in which the data of n is already in place.
// It is valid until Release of n.Frame. It is nil if n has no frame, and from the second
// call on, because the bytes of the first record may still be on their way to a disk.
func (n *Needle) ClaimFrame() []byte {
	if !n.InFrame() || n.Frame.encoded.Swap(true) {
		return nil
	}
	n.Frame.Retain()
	return n.Frame.buf[:0]
}
