package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/vfs"
)

// codeMark is the content of .wcode. It says that the files .ec00, .ec01 and so on next
// to it are shards of the first bytes of this .dat, and holds what Open would otherwise
// read from those bytes. It is durable before any shard file is created, and is removed
// after the last one:
//
//	8 "weedcode" | 2 format, 1 | 1 data | 1 parity | 4 keep | 4 sum of rows |
//	4 n | n bytes of a checkpoint | 4 n | n × 4 offsets / 8 | 4 n | n bytes of .ecsum | 4 CRC-32C of all before
type codeMark struct {
	data, parity int
	keep         uint32        // the shards that count here, a bit for each; others are being made or removed
	rowsSum      uint32        // CRC-32C of the rows of .idx that describe what is in shards
	ckpt         checkpoint    // as of the end of what is in shards
	bare         []uint32      // offsets / 8 of records without a cookie, rising
	sums         *erasure.Sums // nil if keep is 0
}

const (
	codeMagic  = "weedcode"
	codeFormat = 1
	codeHeader = 20
)

// end is how many bytes of .dat are in shards.
func (m *codeMark) end() int64 { return m.ckpt.committed }

// layout says how the shards were cut.
func (m *codeMark) layout(o *Options) erasure.Layout {
	return erasure.Layout{Data: m.data, Parity: m.parity, Size: m.end(), Small: o.Small}
}

// all has a bit for each shard.
func (m *codeMark) all() uint32 { return 1<<(m.data+m.parity) - 1 }

func (m *codeMark) encode() []byte {
	b := binary.BigEndian.AppendUint16([]byte(codeMagic), codeFormat)
	b = append(b, byte(m.data), byte(m.parity))
	b = binary.BigEndian.AppendUint32(b, m.keep)
	b = binary.BigEndian.AppendUint32(b, m.rowsSum)
	b = appendPart(b, m.ckpt.encode())
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.bare)))
	for _, at := range m.bare {
		b = binary.BigEndian.AppendUint32(b, at)
	}
	var sums []byte
	if m.sums != nil {
		sums = m.sums.Encode()
	}
	return appendSum(appendPart(b, sums), 0)
}

func appendPart(b, part []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(part))), part...)
}

// cutPart cuts a part off the front of b: a number n, then n × size bytes.
func cutPart(b []byte, size int) (part, rest []byte, ok bool) {
	if len(b) < 4 {
		return nil, nil, false
	}
	n := int64(binary.BigEndian.Uint32(b)) * int64(size)
	if b = b[4:]; n > int64(len(b)) {
		return nil, nil, false
	}
	return b[:n], b[n:], true
}

func decodeCodeMark(b []byte) (*codeMark, error) {
	if len(b) < codeHeader+4 || string(b[:8]) != codeMagic || !sumFits(b) {
		return nil, errors.New("shard mark: fails its checksum")
	}
	if f := binary.BigEndian.Uint16(b[8:]); f != codeFormat {
		return nil, fmt.Errorf("shard mark: format %d is newer than this program supports", f)
	}
	m := &codeMark{data: int(b[10]), parity: int(b[11]), keep: binary.BigEndian.Uint32(b[12:]), rowsSum: binary.BigEndian.Uint32(b[16:])}
	ckpt, rest, ok := cutPart(b[codeHeader:len(b)-4], 1)
	bare, rest, ok2 := cutPart(rest, 4)
	sums, rest, ok3 := cutPart(rest, 1)
	if !ok || !ok2 || !ok3 || len(rest) > 0 || m.data < 1 || m.data+m.parity > erasure.MaxShards {
		return nil, errors.New("shard mark: inconsistent contents")
	}
	c, err := decodeCheckpoint(ckpt)
	if err != nil {
		return nil, fmt.Errorf("shard mark: %w", err)
	}
	m.ckpt = *c
	for ; len(bare) > 0; bare = bare[4:] {
		m.bare = append(m.bare, binary.BigEndian.Uint32(bare))
	}
	if m.keep != 0 {
		if m.sums, err = erasure.ParseSums(sums); err != nil {
			return nil, fmt.Errorf("shard mark: %w", err)
		}
	}
	return m, nil
}

// cookie tells whether the record at an offset below end has a cookie, without reading
// from shards. It returns 0 if it has none, and 1 in place of any other cookie.
func (m *codeMark) cookie(offset int64) volume.Cookie {
	if _, bare := slices.BinarySearch(m.bare, uint32(offset/rowUnit)); bare {
		return 0
	}
	return 1
}

// readCodeMark reads the mark; it returns nil if there is none.
func (v *Volume) readCodeMark() (*codeMark, error) {
	b, err := vfs.ReadFile(v.opts.FS, v.base+extCode)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	m, err := decodeCodeMark(b)
	if err == nil && (m.ckpt.volume != v.id || m.ckpt.copy != v.copy) {
		err = fmt.Errorf("shard mark: belongs to copy %s of volume %d", m.ckpt.copy, m.ckpt.volume)
	}
	return m, err
}
