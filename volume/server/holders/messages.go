package holders

import (
	"weedd/volume"
	"weedd/volume/store"
)

// OwnCopy takes the place of a fingerprint in a survey. It asks for a copy of ours, not a foreign one.
const OwnCopy = 0

// RecordRef names one record of one copy: Length bytes of .dat at Offset, padding included.
// Offsets are only valid within one generation.
type RecordRef struct {
	Copy       volume.CopyID `json:"copy"`
	Generation uint32        `json:"generation"`
	Offset     int64         `json:"offset"`
	Length     int64         `json:"length"`
	// IsShared says that the asker has committed the record, and that both logs have it by their epochs. The copy
	// then need not know it as committed.
	IsShared bool `json:"shared,omitempty"`
}

// ShardRequestKind is what a holder is asked for.
type ShardRequestKind string

// The kinds of requests.
const (
	RequestState ShardRequestKind = ""      // what it has
	RequestShard ShardRequestKind = "shard" // Length bytes at At of Shard
	RequestSeed  ShardRequestKind = "seed"  // what a new holder needs in addition to shards and rows
	RequestRows  ShardRequestKind = "rows"  // up to Length bytes at At of the index of what is in shards
)

// ShardRequest is a request to another holder of a volume of ours whose prefix is in
// shards. Generation, End, Data and Parity say which shards are meant; a holder that has
// different shards refuses with volume.ErrStale.
type ShardRequest struct {
	Volume     volume.ID        `json:"volume"`
	Generation uint32           `json:"generation"`
	End        int64            `json:"end"`
	Data       int              `json:"data"`
	Parity     int              `json:"parity"`
	Kind       ShardRequestKind `json:"what,omitempty"`
	Shard      int              `json:"shard,omitempty"`
	At         int64            `json:"at,omitempty"`
	Length     int              `json:"length,omitempty"`
	Check      bool             `json:"check,omitempty"` // of a shard: first make sure that it is not damaged
}

// ShardResponse is a holder's response to a ShardRequest.
type ShardResponse struct {
	Copy    volume.CopyID `json:"copy,omitempty"`
	Version uint64        `json:"version,omitempty"` // of the newest entry that it knows
	Epoch   volume.Epoch  `json:"epoch,omitempty"`   // the newest that it made durable
	InSync  bool          `json:"in_sync,omitempty"` // by that entry, and it can be written to
	Shards  uint32        `json:"shards,omitempty"`  // a bit for each shard that it has
	Seed    *store.Seed   `json:"seed,omitempty"`
	Bytes   []byte        `json:"-"`
}

// NewShardRequest returns a request about the shards of e. The caller adds what the kind needs.
func NewShardRequest(e volume.Entry, what ShardRequestKind) ShardRequest {
	return ShardRequest{Volume: e.Volume, Generation: e.Generation, End: e.Coding.End, Data: e.Coding.Data, Parity: e.Coding.Parity, Kind: what}
}

// Fits reports whether a copy of this generation has the shards that are asked about.
// Shards that were made in different runs are never combined (rule R17).
func (a ShardRequest) Fits(generation uint32, st store.CodingState) bool {
	return generation == a.Generation && st.End == a.End && st.Data == a.Data && st.Parity == a.Parity
}

// ForeignShardRequest is a request to another holder of SeaweedFS's shards. A holder responds
// only if its shards are of the same encoding.
type ForeignShardRequest struct {
	Volume volume.ID     `json:"volume"`
	Shards volume.Shards `json:"shards"` // of the node that asks
	Key    volume.Key    `json:"key,omitempty"`
	Delete []volume.Key  `json:"delete,omitempty"` // note durably that these are deleted
	List   bool          `json:"list,omitempty"`   // the deletions, from the From-th on
	From   int           `json:"from,omitempty"`
	Read   *ShardRange   `json:"read,omitempty"`
	// Hold is the node that asks, when it is about to make the cluster's own volume from the
	// shards. The holder then refuses deletions until Release. See ForeignShardResponse.Held.
	Hold    volume.NodeID `json:"hold,omitempty"`
	Release volume.NodeID `json:"release,omitempty"`
}

// ShardRange is a piece of a shard, of at most erasure.MaxPiece. With Check, the holder
// first makes sure that it is not known to be bad.
type ShardRange struct {
	Shard  int   `json:"shard"`
	At     int64 `json:"at"`
	Length int   `json:"length"`
	Check  bool  `json:"check,omitempty"`
}

// ForeignShardResponse is a holder's response to a ForeignShardRequest.
type ForeignShardResponse struct {
	Shards  volume.Shards `json:"shards"`
	Deleted bool          `json:"deleted,omitempty"` // the file Key is deleted
	Keys    []volume.Key  `json:"keys,omitempty"`    // with List; none after the last
	Held    bool          `json:"held,omitempty"`    // the node refuses deletions for now
	Data    []byte        `json:"-"`                 // with Read
}
