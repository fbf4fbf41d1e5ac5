package seal

import (
	"cmp"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"sync"

	"weedd/volume"
)

// A sealed blob is a row of frames, each with its tag. Only the last may be shorter.
const (
	FrameSize   = 64 << 10 // plain bytes
	tagSize     = 16
	storedFrame = FrameSize + tagSize
)

// Salt makes the key of one blob differ from that of every other. It is random, and no secret.
type Salt [16]byte

func newSalt() (s Salt) {
	rand.Read(s[:])
	return s
}

// MarshalText implements encoding.TextMarshaler.
func (s Salt) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, s[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Salt) UnmarshalText(text []byte) error { return decodeHex(s[:], string(text), "a salt") }

// Stamp is what opens a blob, together with the key that it names. A plain blob has the zero value.
type Stamp struct {
	Key  KeyID
	Salt Salt
}

// IsZero reports whether s is that of a plain blob.
func (s Stamp) IsZero() bool { return s == Stamp{} }

// StoredSize returns the size of a sealed blob that has so many plain bytes.
func StoredSize(plain int64) int64 { return plain + tagSize*frameCount(plain) }

// PlainSize returns the most plain bytes that fit a sealed blob of this size. It undoes StoredSize.
func PlainSize(stored int64) int64 {
	return stored/storedFrame*FrameSize + max(stored%storedFrame-tagSize, 0)
}

func frameCount(plain int64) int64 { return (plain + FrameSize - 1) / FrameSize }

// frames seals and opens the frames of one blob.
type frames struct {
	cipher cipher.AEAD
	size   int64 // of the plain blob
	buffer [12]byte
}

// nonce returns the nonce of frame i, which is valid until the next call. It has the frame's number and
// marks the last one, so that frames can be neither moved nor dropped.
func (f *frames) nonce(i int64) []byte {
	binary.BigEndian.PutUint64(f.buffer[3:], uint64(i))
	f.buffer[11] = 0
	if i == frameCount(f.size)-1 {
		f.buffer[11] = 1
	}
	return f.buffer[:]
}

// plainLength returns the number of plain bytes in frame i.
func (f *frames) plainLength(i int64) int64 { return min(FrameSize, f.size-i*FrameSize) }

// Seal encrypts a blob under a new salt. It overwrites plain, and the result lies in the same memory if
// plain has the capacity for StoredSize bytes.
func (k *Key) Seal(plain []byte) (Stamp, []byte) {
	stamp := Stamp{Key: k.id, Salt: newSalt()}
	f := frames{cipher: k.cipher(stamp.Salt, forBlob), size: int64(len(plain))}
	stored := StoredSize(f.size)
	sealed := slices.Grow(plain, int(stored-f.size))[:stored]
	// Each frame moves up by the tags before it. So the last goes first, and none is overwritten.
	for i := frameCount(f.size) - 1; i >= 0; i-- {
		frame := sealed[i*storedFrame:][:f.plainLength(i)]
		copy(frame, sealed[i*FrameSize:])
		f.cipher.Seal(frame[:0], f.nonce(i), frame, nil)
	}
	return stamp, sealed
}

// Opener decrypts a range of one blob. The stored bytes that Stored names are written to it in order, and
// it passes each frame on only after that has proved authentic (rule N16). The caller calls Close.
type Opener struct {
	frames
	out       io.Writer
	next, end int64 // of the plain bytes that are still to be passed on
	memory    *batch
	opened    int64 // plain bytes at the start of memory, from the start of the frame that has next
	gathered  int   // stored bytes of the frame after those, behind them in memory
}

// batchSize is how many plain bytes are passed on at a time, since each write is a system call.
const batchSize = 2 * FrameSize

type batch [batchSize + tagSize]byte

var batches = sync.Pool{New: func() any { return new(batch) }}

// NewOpener returns an Opener that writes length plain bytes from offset to w. size is the plain size of
// the whole blob. Without the stamp's key it returns a *MissingKeyError.
func (ks *Keys) NewOpener(w io.Writer, stamp Stamp, size, offset, length int64) (*Opener, error) {
	key, err := ks.Get(stamp.Key)
	if err != nil {
		return nil, err
	}
	if offset < 0 || length <= 0 || length > size || offset > size-length {
		return nil, fmt.Errorf("%w: %d bytes from %d are no range in a blob of %d", volume.ErrBadRequest, length, offset, size)
	}
	f := frames{cipher: key.cipher(stamp.Salt, forBlob), size: size}
	return &Opener{frames: f, out: w, next: offset, end: offset + length, memory: batches.Get().(*batch)}, nil
}

// Stored returns the range of the stored blob that a new Opener needs: all frames that hold a byte of its own.
func (o *Opener) Stored() (offset, length int64) {
	offset = o.next / FrameSize * storedFrame
	return offset, min(frameCount(o.end)*storedFrame, StoredSize(o.size)) - offset
}

// Write implements io.Writer. Its error is that of the writer behind it, or ErrNotAuthentic. It does not change p.
func (o *Opener) Write(p []byte) (n int, err error) {
	for n < len(p) {
		if o.next == o.end {
			return n, fmt.Errorf("%w: more bytes follow the last frame", ErrNotAuthentic)
		}
		length := int(o.plainLength(o.nextFrame())) + tagSize
		frame := p[n:min(n+length-o.gathered, len(p))]
		n += len(frame)
		if len(frame) < length { // a frame that arrives in one piece needs no copy
			room := o.memory[o.opened:]
			o.gathered += copy(room[o.gathered:], frame)
			frame = room[:o.gathered]
		}
		if len(frame) < length {
			break
		}
		o.gathered = 0
		if err := o.open(frame); err != nil {
			return n, err
		}
	}
	return n, nil
}

// nextFrame returns the number of the first frame that is not yet open.
func (o *Opener) nextFrame() int64 { return (o.next + o.opened) / FrameSize }

// open authenticates the next frame. It passes the batch on if that is full, or no good frame follows.
func (o *Opener) open(frame []byte) error {
	i := o.nextFrame()
	plain, err := o.cipher.Open(o.memory[o.opened:o.opened], o.nonce(i), frame, nil)
	if err != nil {
		return cmp.Or(o.flush(), fmt.Errorf("%w in frame %d", ErrNotAuthentic, i))
	}
	o.opened += int64(len(plain))
	if o.opened == batchSize || i == frameCount(o.end)-1 {
		return o.flush()
	}
	return nil
}

// flush passes on those of the opened bytes that belong to the range.
func (o *Opener) flush() error {
	if o.opened == 0 {
		return nil
	}
	start := o.next / FrameSize * FrameSize
	n, err := o.out.Write(o.memory[o.next-start : min(o.end-start, o.opened)])
	o.next += int64(n)
	o.opened = 0
	return err
}

// Close gives the memory back. It returns ErrNotAuthentic if a part of the range has not been passed on.
func (o *Opener) Close() error {
	if o.memory != nil {
		batches.Put(o.memory)
		o.memory = nil
	}
	if o.next < o.end {
		return fmt.Errorf("%w: they end early", ErrNotAuthentic)
	}
	return nil
}
