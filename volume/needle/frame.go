package needle

import (
	"math/bits"
	"sync"
	"sync/atomic"
)

const (
	frameHead = HeaderSize + 4 // what comes before the data in a record of version 3
	frameTail = 1 << 10        // usually enough for what comes after it
)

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
}

// frames are kept by length, in 16 steps from one power of two to the next.
var frames [32 * 32]sync.Pool

func frameClass(n int64) (class int, length int64) {
	shift := max(bits.Len64(uint64(n-1))-5, 0)
	steps := (n-1)>>shift + 1
	return shift*32 + int(steps) - 1, steps << shift
}

// NewFrame returns a frame for n bytes of data, held by the caller. reused reports
// whether it was used before.
func NewFrame(n int64) (f *Frame, reused bool) {
	class, length := frameClass(frameHead + n + frameTail)
	if class >= len(frames) {
		return &Frame{buf: make([]byte, length), size: n, class: -1}, false
	}
	if f, reused = frames[class].Get().(*Frame); !reused {
		f = &Frame{buf: make([]byte, length), class: class}
	}
	f.size = n
	f.encoded.Store(false)
	f.refs.Store(1)
	return f, reused
}

// Retain keeps the data as it is until Release.
func (f *Frame) Retain() {
	if f != nil {
		f.refs.Add(1)
	}
}

// Release ends a hold that began with NewFrame, ClaimFrame or Retain.
func (f *Frame) Release() {
	if f != nil && f.refs.Add(-1) == 0 && f.class >= 0 {
		frames[f.class].Put(f)
	}
}

// Data returns the empty slice to which the data is to be appended.
func (f *Frame) Data() []byte { return f.buf[frameHead : frameHead : frameHead+f.size] }

// ClaimFrame returns an empty buffer for Append, in which the data of n is already in place.
// It is valid until Release of n.Frame. It is nil if n has no frame, and from the second
// call on, because the bytes of the first record may still be on their way to a disk.
func (n *Needle) ClaimFrame() []byte {
	f := n.Frame
	if f == nil || len(n.Data) == 0 || &n.Data[0] != &f.buf[frameHead] || n.RecordLength() > int64(len(f.buf)) || f.encoded.Swap(true) {
		return nil
	}
	f.Retain()
	return f.buf[:0]
}
