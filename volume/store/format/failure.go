package format

import (
	"encoding/binary"
	"fmt"

	"weedd/volume"
)

// TrustedLengths is how much of a failed copy can be trusted.
type TrustedLengths struct{ Committed, Durable int64 }

// The failure mark, .wfail:
//
//	8 "weedfail" | 2 format, 2 | 2 zero | 4 volume id | 8 copy id | 8 committed | 8 durable | n reason | 4 CRC-32C of all before
//
// Format 1 has no durable length.
const (
	failMagic   = "weedfail"
	failFormat  = 2
	failHeader  = 40
	failHeader1 = 32 // in format 1
)

// EncodeFailureMark returns the failure mark of a copy.
func EncodeFailureMark(id volume.ID, copy volume.CopyID, t TrustedLengths, reason string) []byte {
	b := binary.BigEndian.AppendUint16([]byte(failMagic), failFormat)
	b = binary.BigEndian.AppendUint32(append(b, 0, 0), uint32(id))
	b = binary.BigEndian.AppendUint64(b, uint64(copy))
	b = binary.BigEndian.AppendUint64(b, uint64(t.Committed))
	b = binary.BigEndian.AppendUint64(b, uint64(t.Durable))
	return AppendChecksum(append(b, reason...), 0)
}

// DecodeFailureMark reads a failure mark. One that cannot be read still counts,
// and then only the super block is trusted.
func DecodeFailureMark(b []byte, copy volume.CopyID) (t TrustedLengths, reason string) {
	none := TrustedLengths{SuperBlockSize, SuperBlockSize}
	if len(b) < failHeader1+4 || string(b[:8]) != failMagic || !EndsWithChecksum(b) || volume.CopyID(binary.BigEndian.Uint64(b[16:])) != copy {
		return none, "the failure mark with the reason cannot be read"
	}
	at := func(off int) int64 { return int64(binary.BigEndian.Uint64(b[off:])) }
	switch format := binary.BigEndian.Uint16(b[8:]); {
	case format == 1:
		return TrustedLengths{at(24), at(24)}, string(b[failHeader1 : len(b)-4])
	case format == failFormat && len(b) >= failHeader+4:
		return TrustedLengths{at(24), at(32)}, string(b[failHeader : len(b)-4])
	default:
		return none, fmt.Sprintf("the failure mark with the reason has unknown format %d", format)
	}
}
