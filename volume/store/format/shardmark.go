package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/erasure"
)

// ShardMark is the content of .wcode. It says that the files .ec00, .ec01 and so on next
// to it are shards of the first bytes of this .dat, and holds what a start would otherwise
// read from those bytes. It is durable before any shard file is created, and is removed
// after the last one:
//
//	8 "weedcode" | 2 format, 1 | 1 data | 1 parity | 4 keep | 4 sum of rows |
//	4 n | n bytes of a checkpoint | 4 n | n × 4 offsets / 8 | 4 n | n bytes of .ecsum | 4 CRC-32C of all before
type ShardMark struct {
	Data, Parity int
	Stored       uint32        // the shards that count here, a bit for each; others are being made or removed
	RowsSum      uint32        // CRC-32C of the rows of .idx that describe what is in shards
	Checkpoint   Checkpoint    // as of the end of what is in shards
	Cookieless   []uint32      // offsets / 8 of records without a cookie, rising
	Sums         *erasure.Sums // nil if Unfinished
}

const (
	shardMarkMagic  = "weedcode"
	shardMarkFormat = 1
	shardMarkHeader = 20
)

// End is how many bytes of .dat are in shards.
func (m *ShardMark) End() int64 { return m.Checkpoint.Committed }

// Layout says how the shards were made. small is erasure.Layout.Small.
func (m *ShardMark) Layout(small int64) erasure.Layout {
	return erasure.Layout{Data: m.Data, Parity: m.Parity, Size: m.End(), Small: small}
}

// All has a bit for each shard.
func (m *ShardMark) All() uint32 { return 1<<(m.Data+m.Parity) - 1 }

// Unfinished reports whether no shard counts, because the shards are being made or removed.
func (m *ShardMark) Unfinished() bool { return m.Stored == 0 }

// Encode returns the content of .wcode.
func (m *ShardMark) Encode() []byte {
	b := binary.BigEndian.AppendUint16([]byte(shardMarkMagic), shardMarkFormat)
	b = append(b, byte(m.Data), byte(m.Parity))
	b = binary.BigEndian.AppendUint32(b, m.Stored)
	b = binary.BigEndian.AppendUint32(b, m.RowsSum)
	b = appendPart(b, m.Checkpoint.Encode())
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Cookieless)))
	for _, at := range m.Cookieless {
		b = binary.BigEndian.AppendUint32(b, at)
	}
	var sums []byte
	if m.Sums != nil {
		sums = m.Sums.Encode()
	}
	return AppendChecksum(appendPart(b, sums), 0)
}

func appendPart(b, part []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(part))), part...)
}

// splitPart splits a part off the front of b: a number n, then n × size bytes.
func splitPart(b []byte, size int) (part, rest []byte, ok bool) {
	if len(b) < 4 {
		return nil, nil, false
	}
	n := int64(binary.BigEndian.Uint32(b)) * int64(size)
	b = b[4:]
	if n > int64(len(b)) {
		return nil, nil, false
	}
	return b[:n], b[n:], true
}

// DecodeShardMark decodes and checks the content of .wcode. After the header come three parts, each with
// its count in front: a checkpoint, the offsets of the records without a cookie, and the checksums of
// the shards.
func DecodeShardMark(b []byte) (*ShardMark, error) {
	if len(b) < shardMarkHeader+4 || string(b[:8]) != shardMarkMagic || !EndsWithChecksum(b) {
		return nil, errors.New("shard mark: fails its checksum")
	}
	if f := binary.BigEndian.Uint16(b[8:]); f != shardMarkFormat {
		return nil, fmt.Errorf("shard mark: format %d is newer than this program supports", f)
	}
	m := &ShardMark{Data: int(b[10]), Parity: int(b[11]), Stored: binary.BigEndian.Uint32(b[12:]), RowsSum: binary.BigEndian.Uint32(b[16:])}
	ckpt, rest, ok := splitPart(b[shardMarkHeader:len(b)-4], 1)
	cookieless, rest, ok2 := splitPart(rest, 4)
	sums, rest, ok3 := splitPart(rest, 1)
	if !ok || !ok2 || !ok3 || len(rest) > 0 || m.Data < 1 || m.Data+m.Parity > erasure.MaxShards {
		return nil, errors.New("shard mark: inconsistent contents")
	}
	c, err := DecodeCheckpoint(ckpt)
	if err != nil {
		return nil, fmt.Errorf("shard mark: %w", err)
	}
	m.Checkpoint = *c
	for ; len(cookieless) > 0; cookieless = cookieless[4:] {
		m.Cookieless = append(m.Cookieless, binary.BigEndian.Uint32(cookieless))
	}
	if !m.Unfinished() { // a mark that names no shards has no checksums
		if m.Sums, err = erasure.ParseSums(sums); err != nil {
			return nil, fmt.Errorf("shard mark: %w", err)
		}
	}
	return m, nil
}

// HasCookie reports whether the record at an offset below End has a cookie other than 0. It reads
// nothing from the shards.
func (m *ShardMark) HasCookie(offset int64) bool {
	_, cookieless := slices.BinarySearch(m.Cookieless, uint32(offset/RowUnit))
	return !cookieless
}

// ReadShardMark reads the mark of the copy at base; it returns nil if there is none.
func ReadShardMark(fs vfs.FS, base string, id volume.ID, copy volume.CopyID) (*ShardMark, error) {
	m, err := vfs.Decode(fs, base+ExtShardMark, DecodeShardMark)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err == nil && (m.Checkpoint.Volume != id || m.Checkpoint.Copy != copy) {
		err = fmt.Errorf("shard mark: belongs to copy %s of volume %d", m.Checkpoint.Copy, m.Checkpoint.Volume)
	}
	return m, err
}
