package erasure

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math/bits"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"weedd/volume/base/vfs"
)

// Sums are the checksums of shards, in the format of SeaweedFS's optional .ecsum file.
type Sums struct {
	block  int64            // bytes that one checksum covers
	shards map[int][]uint32 // of each block of a shard; the last may be shorter
	sizes  map[int]int64
	counts [2]int // data and parity shards
	name   []byte // 16 bytes, random if SeaweedFS made the file
}

const (
	sumsMagic  = "ECSU"
	sumsFormat = 1
	sumsHeader = 14
	minSumsLog = 20 // a block is a power of two, from 1 MiB
	maxSumsLog = 26 // to 64 MiB
	sumsBlock  = 16 << 20
)

// The fields of the protobuf message, of its numbers of shards, and of its entry for each shard.
const (
	fieldAlgorithm, fieldBlock, fieldCounts, fieldShard, fieldName = 1, 2, 4, 5, 6
	fieldData, fieldParity                                         = 1, 2
	fieldNumber, fieldSize, fieldSums                              = 1, 2, 3

	algorithmCRC32C = 1
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ParseSums reads a .ecsum file: 4 "ECSU" | 2 format | 4 length | 4 CRC-32C of
// the rest, a protobuf message. After an error the file is of no use.
func ParseSums(b []byte) (*Sums, error) {
	be := binary.BigEndian
	if len(b) < sumsHeader || string(b[:4]) != sumsMagic || be.Uint16(b[4:]) != sumsFormat {
		return nil, errors.New("shard checksums: unknown format")
	}
	body := b[sumsHeader:]
	if int64(be.Uint32(b[6:])) != int64(len(body)) || crc32.Checksum(body, castagnoli) != be.Uint32(b[10:]) {
		return nil, errors.New("shard checksums: the file fails its own checksum")
	}
	s := &Sums{shards: map[int][]uint32{}, sizes: map[int]int64{}}
	algorithm := uint64(0)
	err := eachField(body, func(field protowire.Number, n uint64, text []byte) error {
		switch field {
		case fieldAlgorithm:
			algorithm = n
		case fieldBlock:
			s.block = int64(n)
		case fieldCounts:
			return eachField(text, func(field protowire.Number, n uint64, _ []byte) error {
				if field == fieldData || field == fieldParity {
					s.counts[field-fieldData] = int(n)
				}
				return nil
			})
		case fieldShard:
			return s.addShard(text)
		case fieldName:
			s.name = text
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if log := bits.Len64(uint64(s.block)) - 1; algorithm != algorithmCRC32C || bits.OnesCount64(uint64(s.block)) != 1 || log < minSumsLog || log > maxSumsLog {
		return nil, fmt.Errorf("shard checksums: algorithm %d with blocks of %d bytes is not supported", algorithm, s.block)
	}
	for i, sums := range s.shards {
		if size := s.sizes[i]; size < 0 || int64(len(sums)) != size/s.block+min(size%s.block, 1) {
			return nil, fmt.Errorf("shard checksums: wrong number of checksums (%d) for the %d bytes of shard %d", len(sums), size, i)
		}
	}
	return s, nil
}

// addShard reads what the message says about one shard. This is the only place
// where SeaweedFS has little-endian numbers.
func (s *Sums) addShard(b []byte) error {
	shard, size, sums := uint64(0), uint64(0), []uint32(nil)
	err := eachField(b, func(field protowire.Number, n uint64, text []byte) error {
		switch field {
		case fieldNumber:
			shard = n
		case fieldSize:
			size = n
		case fieldSums:
			for ; len(text) >= 4; text = text[4:] {
				sums = append(sums, binary.LittleEndian.Uint32(text))
			}
		}
		return nil
	})
	if err != nil || shard >= MaxShards {
		return errors.Join(err, fmt.Errorf("shard checksums: invalid entry for shard %d", shard))
	}
	s.shards[int(shard)], s.sizes[int(shard)] = sums, int64(size)
	return nil
}

func newSums(data, parity int) *Sums {
	return &Sums{block: sumsBlock, shards: map[int][]uint32{}, sizes: map[int]int64{}, counts: [2]int{data, parity}}
}

// add continues the checksums of a shard with its next bytes.
func (s *Sums) add(shard int, p []byte) {
	for len(p) > 0 {
		at := s.sizes[shard]
		if at%s.block == 0 {
			s.shards[shard] = append(s.shards[shard], 0)
		}
		part := p[:min(int64(len(p)), s.block-at%s.block)]
		last := &s.shards[shard][at/s.block]
		*last = crc32.Update(*last, castagnoli, part)
		s.sizes[shard] = at + int64(len(part))
		p = p[len(part):]
	}
}

// Encode returns the .ecsum file that ParseSums reads. Where SeaweedFS gives the file a random name,
// we use a hash of the contents, so equal shards give equal files.
func (s *Sums) Encode() []byte {
	body := appendNumber(nil, fieldAlgorithm, algorithmCRC32C)
	body = appendNumber(body, fieldBlock, uint64(s.block))
	counts := appendNumber(nil, fieldData, uint64(s.counts[0]))
	counts = appendNumber(counts, fieldParity, uint64(s.counts[1]))
	body = appendText(body, fieldCounts, counts)
	for _, i := range slices.Sorted(maps.Keys(s.shards)) {
		var sums []byte
		for _, sum := range s.shards[i] {
			sums = binary.LittleEndian.AppendUint32(sums, sum)
		}
		shard := appendNumber(nil, fieldNumber, uint64(i))
		shard = appendNumber(shard, fieldSize, uint64(s.sizes[i]))
		shard = appendText(shard, fieldSums, sums)
		body = appendText(body, fieldShard, shard)
	}
	name := s.name
	if name == nil {
		sum := sha256.Sum256(body)
		name = sum[:16]
	}
	body = appendText(body, fieldName, name)
	b := binary.BigEndian.AppendUint16([]byte(sumsMagic), sumsFormat)
	b = binary.BigEndian.AppendUint32(b, uint32(len(body)))
	return append(binary.BigEndian.AppendUint32(b, crc32.Checksum(body, castagnoli)), body...)
}

// appendNumber appends a field to a protobuf message, in which zeros are left
// out.
func appendNumber(b []byte, field protowire.Number, n uint64) []byte {
	if n == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), n)
}

func appendText(b []byte, field protowire.Number, text []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), text)
}

var errMessage = errors.New("shard checksums: malformed protobuf message")

// eachField calls do for the fields of a protobuf message: n is the value of a
// number, text that of a string of bytes.
func eachField(b []byte, do func(field protowire.Number, n uint64, text []byte) error) error {
	for len(b) > 0 {
		field, kind, used := protowire.ConsumeTag(b)
		if used < 0 {
			return errMessage
		}
		b = b[used:]
		var n uint64
		var text []byte
		switch kind {
		case protowire.VarintType:
			n, used = protowire.ConsumeVarint(b)
		case protowire.BytesType:
			text, used = protowire.ConsumeBytes(b)
		default:
			used = protowire.ConsumeFieldValue(field, kind, b)
		}
		if used < 0 {
			return errMessage
		}
		b = b[used:]
		if err := do(field, n, text); err != nil {
			return err
		}
	}
	return nil
}

// Blocks is how many checksums there are of a shard.
func (s *Sums) Blocks(shard int) int64 { return int64(len(s.shards[shard])) }

// Span is where block n of a shard lies in it.
func (s *Sums) Span(shard int, n int64) (from, to int64) {
	return n * s.block, min((n+1)*s.block, s.sizes[shard])
}

// CheckBlock reads block n of a shard, MiB by MiB, and compares it with its checksum. throttle, which
// may be nil, is called after each, and its error ends the reading.
func (s *Sums) CheckBlock(f io.ReaderAt, shard int, n int64, throttle func(n int) error) (bool, error) {
	sum := uint32(0)
	at, end := s.Span(shard, n)
	vfs.Prefetch(f, at, end-at)
	for buf := make([]byte, min(smallBlock, end-at)); at < end; {
		p := buf[:min(int64(len(buf)), end-at)]
		if _, err := f.ReadAt(p, at); err != nil {
			return false, err
		}
		sum = crc32.Update(sum, castagnoli, p)
		at += int64(len(p))
		if throttle != nil {
			if err := throttle(len(p)); err != nil {
				return false, err
			}
		}
	}
	return sum == s.shards[shard][n], nil
}
