package md5lanes

import (
	"crypto/md5"
	"encoding"
	"encoding/binary"
	"hash"
)

// minShared is the length from which a write is worth a wait.
const minShared = 512 << 10

// Hash is the MD5 of one upload.
type Hash struct {
	hash.Hash // has the state between writes, and hashes all that takes no lane
	lanes     *Lanes
	length    uint64
	isFast    bool
}

// NewHash returns a Hash that may use l. The caller must Close it.
func (l *Lanes) NewHash() *Hash { return &Hash{Hash: md5.New(), lanes: l} }

// NewLoneHash returns a Hash that uses no lanes.
func NewLoneHash() *Hash { return &Hash{Hash: md5.New()} }

// SetFast says whether the upload is fast, so that others may count on its writes. It is not at first.
func (h *Hash) SetFast(isFast bool) {
	switch {
	case h.lanes == nil || isFast == h.isFast:
		return
	case isFast:
		h.lanes.addFastUploads(1)
	default:
		h.lanes.addFastUploads(-1)
	}
	h.isFast = isFast
}

// Close notes that the upload's request has ended.
func (h *Hash) Close() { h.SetFast(false) }

// LanesAreShared reports whether the long writes of fast uploads now wait for one another.
func (h *Hash) LanesAreShared() bool {
	if h.lanes == nil {
		return false
	}
	h.lanes.mu.Lock()
	defer h.lanes.mu.Unlock()
	return h.lanes.groupSizeLocked() > 1
}

// Reset implements hash.Hash.
func (h *Hash) Reset() {
	h.Hash.Reset()
	h.length = 0
}

// Write implements hash.Hash. A long write of a fast upload may wait for others.
func (h *Hash) Write(p []byte) (int, error) {
	if len(p) >= minShared && h.isFast {
		h.writeInLane(p)
	} else {
		h.writeAlone(p)
	}
	return len(p), nil
}

func (h *Hash) writeAlone(p []byte) {
	h.Hash.Write(p)
	h.length += uint64(len(p))
}

// The marshaled state of crypto/md5, which Go keeps stable, is a magic number, four words, an incomplete block, and the length.
const (
	wordsAt  = 4
	lengthAt = wordsAt + md5.Size + md5.BlockSize
)

// writeInLane lends the state of h to a lane, from one end of a block to another.
func (h *Hash) writeInLane(p []byte) {
	toEndOfBlock := -h.length % md5.BlockSize
	h.writeAlone(p[:toEndOfBlock])
	p = p[toEndOfBlock:]

	marshaled, _ := h.Hash.(encoding.BinaryMarshaler).MarshalBinary() // it cannot fail
	j := &job{rest: p, done: make(chan struct{})}
	for i := range j.state {
		j.state[i] = binary.BigEndian.Uint32(marshaled[wordsAt+4*i:])
	}
	h.lanes.run(j)
	for i, word := range j.state {
		binary.BigEndian.PutUint32(marshaled[wordsAt+4*i:], word)
	}
	h.length += uint64(len(p) - len(j.rest))
	binary.BigEndian.PutUint64(marshaled[lengthAt:], h.length)
	_ = h.Hash.(encoding.BinaryUnmarshaler).UnmarshalBinary(marshaled) // only a wrong length or magic number fails

	h.writeAlone(j.rest)
}
