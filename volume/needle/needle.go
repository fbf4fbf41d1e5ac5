// Package needle defines the record of one stored file, a needle. It encodes and decodes such
// records. It does no I/O.
//
// The format is that of SeaweedFS volumes, versions 1 to 3; daemon/docs/internals/FORMATS.md
// draws every byte. New records are always written in version 3.
package needle

import (
	"time"

	"weedd/volume"
)

// Flags say which parts of a record are present and what its data is.
type Flags byte

// The flags of a record, as stored.
const (
	FlagGzip     Flags = 0x01 // Data is gzip
	FlagName     Flags = 0x02
	FlagMime     Flags = 0x04
	FlagModified Flags = 0x08
	FlagTTL      Flags = 0x10
	FlagPairs    Flags = 0x20
	FlagManifest Flags = 0x80 // Data is a chunk manifest
)

// Needle is one stored file with everything known about it. Byte slices of a
// decoded needle point into the buffer that it was decoded from.
type Needle struct {
	Key        volume.Key
	Cookie     volume.Cookie
	Flags      Flags
	Data       []byte
	Name       []byte // at most 255 bytes
	Mime       []byte // at most 255 bytes
	Pairs      []byte // JSON object of strings, at most 65535 bytes
	Modified   uint64 // seconds since 1970, 40 bits; the client's time
	TTL        volume.TTL
	Checksum   uint32 // CRC-32C of Data, as stored
	AppendedAt uint64 // ns since 1970; when it was written to the volume
	Tombstone  bool   // the record deletes Key

	Stamped  bool // Modified is the time of the upload, not one that its writer chose; not stored
	Restored bool // it comes from a backup, see replica.CompareRestored; not stored

	Long  Long   // the data of a long file, and Data is nil; usually nil
	Frame *Frame // in which Data lies, or did; nil for none
	buf   []byte // of the pool; see Get
}

// Has reports whether all of f are set.
func (n *Needle) Has(f Flags) bool { return n.Flags&f == f }

// Lifetime returns how long n lives in a volume with this TTL; 0 is for ever.
func (n *Needle) Lifetime(ofVolume volume.TTL) time.Duration {
	if n.Has(FlagTTL) && !n.TTL.IsZero() {
		return n.TTL.Duration()
	}
	return ofVolume.Duration()
}
