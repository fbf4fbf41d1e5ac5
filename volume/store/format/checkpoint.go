package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"slices"

	"weedd/volume"
)

// Checkpoint is what was known for certain about a copy just after its .dat and
// .idx had been synced. As a file:
//
//	8 "weedckpt" | 2 format, 1 | 2 flags | 4 volume id | 8 copy id | 8 super block |
//	8 durable | 8 committed | 8 rows | 8 append time | 8 boot | 4 sum | 4 n | n × 4 sums | 4 CRC-32C of all before
type Checkpoint struct {
	Volume    volume.ID
	Copy      volume.CopyID
	Super     [SuperBlockSize]byte
	Durable   int64  // bytes of .dat on disk
	Committed int64  // bytes of .dat published
	Rows      int64  // rows of .idx on disk; they describe what is committed
	Appended  uint64 // append time of the last committed record
	Boot      uint64 // NoBoot, or the BootHash of the host if later appends were not synced
	Sums      Sums   // of the committed bytes
}

const (
	ckptMagic  = "weedckpt"
	ckptFormat = 1
	ckptHeader = 80
)

// Encode returns the content of .wckpt.
func (c *Checkpoint) Encode() []byte {
	b := make([]byte, 0, ckptHeader+4*len(c.Sums.Blocks)+4)
	b = binary.BigEndian.AppendUint16(append(b, ckptMagic...), ckptFormat)
	b = binary.BigEndian.AppendUint32(append(b, 0, 0), uint32(c.Volume))
	b = append(binary.BigEndian.AppendUint64(b, uint64(c.Copy)), c.Super[:]...)
	for _, n := range []uint64{uint64(c.Durable), uint64(c.Committed), uint64(c.Rows), c.Appended, c.Boot} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	b = binary.BigEndian.AppendUint32(b, c.Sums.Last)
	b = binary.BigEndian.AppendUint32(b, uint32(len(c.Sums.Blocks)))
	for _, s := range c.Sums.Blocks {
		b = binary.BigEndian.AppendUint32(b, s)
	}
	return AppendChecksum(b, 0)
}

// DecodeCheckpoint decodes and checks the content of .wckpt. Type Checkpoint shows the offsets of the
// fields.
func DecodeCheckpoint(b []byte) (*Checkpoint, error) {
	if len(b) < ckptHeader+4 || string(b[:8]) != ckptMagic || !EndsWithChecksum(b) {
		return nil, errors.New("checkpoint: fails its checksum")
	}
	if f := binary.BigEndian.Uint16(b[8:]); f != ckptFormat {
		return nil, fmt.Errorf("checkpoint: format %d is newer than this program supports", f)
	}
	u64 := func(off int) uint64 { return binary.BigEndian.Uint64(b[off:]) }
	c := &Checkpoint{
		Volume: volume.ID(binary.BigEndian.Uint32(b[12:])), Copy: volume.CopyID(u64(16)), Super: [SuperBlockSize]byte(b[24:]),
		Durable: int64(u64(32)), Committed: int64(u64(40)), Rows: int64(u64(48)), Appended: u64(56), Boot: u64(64),
	}
	c.Sums = Sums{End: c.Committed, Last: binary.BigEndian.Uint32(b[72:])}
	n := int64(binary.BigEndian.Uint32(b[76:])) // how many sums follow, one for each whole MiB
	sumsFit := int64(len(b)) == ckptHeader+4*n+4 && n == c.Committed/SumBlock
	lengthsFit := SuperBlockSize <= c.Committed && c.Committed <= c.Durable && c.Rows <= math.MaxInt64/RowSize
	if !sumsFit || !lengthsFit {
		return nil, errors.New("checkpoint: inconsistent contents")
	}
	c.Sums.Blocks = slices.Grow(c.Sums.Blocks, int(n))
	for i := range n {
		c.Sums.Blocks = append(c.Sums.Blocks, binary.BigEndian.Uint32(b[ckptHeader+4*i:]))
	}
	return c, nil
}

// NoBoot is the Boot of a checkpoint after which no append counts as durable without a sync.
const NoBoot = 0

// BootHash hashes the name of a boot of the host. The result is never NoBoot.
func BootHash(boot string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(boot)) // a hash never fails
	return h.Sum64() | 1
}
