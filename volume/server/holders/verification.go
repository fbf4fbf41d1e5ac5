package holders

import (
	"weedd/volume"
	"weedd/volume/store"
)

// VerifyRequest asks a copy for its Verification. Copy may be volume.ForeignCopy.
type VerifyRequest struct {
	Volume volume.ID     `json:"volume"`
	Copy   volume.CopyID `json:"copy"`
	At     int64         `json:"at"`
	Read   bool          `json:"read,omitempty"`  // it reads all its bytes first; an older build does not
	Offer  *Offer        `json:"offer,omitempty"` // it first repairs its damaged records from there; an older build does not
}

// Offer describes a copy that is about to be removed, and may have good bytes of records that are damaged elsewhere.
type Offer struct {
	From   volume.Holder       `json:"from"`
	Epochs []volume.EpochStart `json:"epochs"`
	End    int64               `json:"end"` // a power cut may have taken its knowledge that the last records are committed
}

// Verification is the progress of a copy, with the CRC-32C of its .dat from 0 to At.
type Verification struct {
	Epoch      volume.Epoch `json:"epoch"` // the newest that it made durable
	Generation uint32       `json:"generation"`
	Committed  int64        `json:"committed"`
	Size       int64        `json:"size,omitempty"` // of its log, pending records included; 0: an older build, which does not say
	At         int64        `json:"at"`
	Checksum   uint32       `json:"checksum"`
	Shards     uint32       `json:"shards,omitempty"`    // a bit for each shard that it has
	Shed       bool         `json:"shed,omitempty"`      // it has the prefix only in shards, and not whole
	BadFiles   bool         `json:"bad_files,omitempty"` // it has damaged files that no holder which is up can repair, or Read has found damage
	Repairing  bool         `json:"repairing,omitempty"` // it may yet need the Offer; BadFiles is set too

	Former []store.Prefix `json:"former,omitempty"` // see store.FormerPrefixes

	Foreign *volume.CopyReport `json:"foreign,omitempty"` // the only field for a foreign copy
}

// Lacks reports whether the copy that v describes certainly lacks bytes that other has committed: it is
// shorter, or its checksum over the same bytes differs. Both must be of one generation.
func (v Verification) Lacks(other Verification) bool {
	isShorter := v.Size != 0 && v.Size < other.Committed
	differs := v.At == other.At && v.Committed >= other.Committed && v.Checksum != other.Checksum
	return isShorter || differs
}
