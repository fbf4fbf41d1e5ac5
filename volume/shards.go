package volume

import (
	"math/bits"
	"slices"
)

// Shards says which part of an erasure-coded volume a node has. The zero value means
// that the volume is not in shards.
type Shards struct {
	Here   uint32 `json:"here"`          // a bit for each shard, the lowest for shard 0
	Data   int    `json:"data"`          // number of data shards: this many are needed to read
	Parity int    `json:"parity"`        // number of parity shards
	Length int64  `json:"length"`        // bytes of each shard
	Run    int64  `json:"run,omitempty"` // identifies the run of the encoder; 0: not known
	// Lost has the shards that a copy of ours had and that cannot be repaired in place, so
	// another copy has to get them. They are not in Here.
	Lost uint32 `json:"lost,omitempty"`
	End  int64  `json:"end,omitempty"` // of a copy of ours: bytes of .dat that the shards are made of, see Coding
	// Deleted is a checksum of the keys of deleted files: it is the same on all nodes
	// once they have exchanged their deletions.
	Deleted uint64 `json:"deleted,omitempty"`
	// Decodes says that the node can decode SeaweedFS's shards into an ordinary volume, using
	// these and the shards on other nodes.
	Decodes bool `json:"decodes,omitempty"`
}

// Fits reports whether s and o are of one encoding, so that their shards may be used
// together.
func (s Shards) Fits(o Shards) bool {
	return s.Data == o.Data && s.Parity == o.Parity && s.Length == o.Length && (s.Run == o.Run || s.Run == 0 || o.Run == 0)
}

// Enough reports whether the set here has as many shards as a read needs.
func (s Shards) Enough(here uint32) bool { return bits.OnesCount32(here) >= s.Data }

// All has a bit for each shard that there should be.
func (s Shards) All() uint32 { return 1<<(s.Data+s.Parity) - 1 }

// HasShard reports whether a set of shards, which has a bit for each, includes shard n.
func HasShard(shards uint32, n int) bool { return shards>>n&1 != 0 }

// ShardNumbers lists the shards in here by number.
func ShardNumbers(here uint32) (list []int) {
	for ; here != 0; here &= here - 1 {
		list = append(list, bits.TrailingZeros32(here))
	}
	return slices.Clip(list)
}

// OnDisk returns how many bytes the copy takes on its disk. An erasure-coded copy takes the size of its shards,
// whose padding counts although it may be a hole.
// If it is a copy of ours, add the records that were appended after the coded prefix, and the prefix itself
// while the copy still has it whole.
func (r *CopyReport) OnDisk() int64 {
	if r.Shards.Data == 0 {
		return r.Size
	}
	size := r.Shards.Length * int64(bits.OnesCount32(r.Shards.Here))
	if r.Copy != ForeignCopy {
		size += max(r.Size-r.Shards.End, 0)
	}
	if r.Whole > 0 {
		size += r.Shards.End
	}
	return size
}
