package format

import (
	"encoding/binary"
	"fmt"

	"weedd/volume"
	"weedd/volume/needle"
)

// SuperBlockSize is the length of the super block at the front of .dat; the
// first record follows it.
const SuperBlockSize = 8

// SuperBlock is the header of .dat.
type SuperBlock struct {
	Version   needle.Version
	Placement volume.Placement
	TTL       volume.TTL
	Revision  uint16
}

// Encode returns the bytes of the super block.
func (s SuperBlock) Encode() [SuperBlockSize]byte {
	b := [SuperBlockSize]byte{byte(s.Version), byte(s.Placement), s.TTL.Count, s.TTL.Unit}
	binary.BigEndian.PutUint16(b[4:], s.Revision)
	return b
}

// DecodeSuperBlock decodes the first SuperBlockSize bytes of b.
func DecodeSuperBlock(b []byte) (SuperBlock, error) {
	s := SuperBlock{
		Version:   needle.Version(b[0]),
		Placement: volume.Placement(b[1]),
		TTL:       volume.TTL{Count: b[2], Unit: b[3]},
		Revision:  binary.BigEndian.Uint16(b[4:]),
	}
	if s.Version < needle.V1 || s.Version > needle.V3 {
		return s, fmt.Errorf("super block: version %d is not 1, 2 or 3", s.Version)
	}
	if n := binary.BigEndian.Uint16(b[6:]); n != 0 {
		return s, fmt.Errorf("super block: %d extra bytes, which are not supported", n)
	}
	return s, nil
}
