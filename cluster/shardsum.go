package cluster

import (
	"math/bits"

	"weedd/volume"
)

// ShardCount says how many shards of a volume are on nodes that are up.
type ShardCount struct {
	Have, Of int
	Need     int   // for a read
	Missing  []int // by number
	Readable bool  // by these shards, or by a copy that is whole
}

// Shards counts the shards of a volume. ok is false if the volume does not depend on shards:
// it has none, or enough whole copies as well. A node that has not reported to this leader yet
// is taken to have its shards. View.Judge must have run.
func (v ViewVolume) Shards() (n ShardCount, ok bool) {
	c := v.Entry.Coding
	if c == nil || c.Stage == volume.CodingBegun {
		return n, false
	}
	here, whole := uint32(0), 0
	for _, vc := range v.Copies {
		r := vc.Report
		switch {
		case vc.State == CopyAway:
		case r == nil:
			h, _, _ := v.Entry.Holder(vc.Node)
			here |= c.Shards(h.Copy)
		case r.State == volume.CopyLost || c.Shards(r.Copy) == 0:
		default:
			if r.Shards.Data == c.Data && r.Shards.Parity == c.Parity && r.Shards.End == c.End {
				here |= r.Shards.Here
			}
			if r.Whole > 0 && vc.InSync {
				whole++
			}
		}
	}
	n = ShardCount{Have: bits.OnesCount32(here), Of: c.Data + c.Parity, Need: c.Data, Missing: volume.ShardNumbers(c.All() &^ here)}
	n.Readable = n.Have >= n.Need || whole > 0
	return n, whole < v.Entry.Wholes()
}
