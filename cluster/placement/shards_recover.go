package placement

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"

	"weedd/volume"
)

// hasPrefix reports whether a copy has the prefix of its volume in its .dat, not only shards of it.
func hasPrefix(r *volume.CopyReport) bool { return r.Shards.Data == 0 || r.Whole > 0 }

// isSameEncoding reports whether two sets of shards of one generation were made from the same bytes, in the same way.
func isSameEncoding(a, b volume.Shards) bool {
	return a.Data == b.Data && a.Parity == b.Parity && a.End == b.End
}

// sameEncoding returns the first of copies, and the others with shards that were made from the same bytes as its own.
// An entry names each node and each copy id once. So of two copies that share either, only the earlier one is returned.
func sameEncoding(copies []reportedCopy) (matching []reportedCopy) {
	first := copies[0].report
	for i, c := range copies {
		s := c.report.Shards
		sharesNodeOrID := func(o reportedCopy) bool {
			return o.holder.Node == c.holder.Node || o.holder.Copy == c.holder.Copy
		}
		twice := slices.ContainsFunc(matching, sharesNodeOrID)
		matches := s.Here != 0 && isSameEncoding(s, first.Shards) && c.report.Generation == first.Generation
		if i == 0 || matches && !twice {
			matching = append(matching, c)
		}
	}
	return matching
}

func shardsOf(copies []reportedCopy) (here uint32) {
	for _, c := range copies {
		here |= c.report.Shards.Here
	}
	return here
}

// recoverCoding sets next.Coding from the reports of the copies, for a volume whose newest decisions may be lost (rule
// R24). The volume continues with copies[0]. It is in shards if that copy has only shards. It also is if the copies
// together have all shards, because a whole copy may be deleting the encoded part of its .dat just now. Otherwise it is
// plain, and the copies that have only shards leave the entry, to be rebuilt.
func recoverCoding(next *volume.Entry, copies []reportedCopy) {
	next.Coding = nil
	first, matching := copies[0].report, sameEncoding(copies)
	hasShards := first.Shards.Data > 0
	hasOnlyShards := hasShards && !hasPrefix(first)
	allShardsExist := hasShards && shardsOf(matching) == first.Shards.All()
	if hasOnlyShards || allShardsExist {
		setCodingFrom(next, matching)
		return
	}
	for _, c := range copies {
		if !hasPrefix(c.report) {
			next.Joining = slices.DeleteFunc(next.Joining, func(h volume.Holder) bool { return h == c.holder })
		}
	}
}

// setCodingFrom makes next the entry of a volume in the shards that the copies have. The first
// copy is in sync, the others join.
func setCodingFrom(next *volume.Entry, copies []reportedCopy) {
	encoding := copies[0].report.Shards
	next.Coding = &volume.Coding{
		Stage: volume.CodingDone, End: encoding.End, Data: encoding.Data, Parity: encoding.Parity,
	}
	next.InSync, next.Joining = []volume.Holder{copies[0].holder}, nil
	for i, c := range copies {
		// Every holder needs a part. If the first has no shard left, it gets those that it has lost, or else shard 0.
		part := cmp.Or(c.report.Shards.Here, c.report.Shards.Lost, 1)
		next.Coding.Parts = append(next.Coding.Parts, volume.Part{Copy: c.holder.Copy, Shards: part})
		if i > 0 {
			next.Joining = append(next.Joining, c.holder)
		}
	}
	if next.State != volume.StateReadOnly {
		next.State = volume.StateFull
	}
}

// planPromotedCoding sets the coding and the holders of next for a volume that an operator continues with the copy lead
// (see Promote). lead determines the encoding, since after a restore the entry may have another one, or none. If lead
// has only shards, the usable joining copies and healthy strays of the same encoding join with theirs. If all these
// have too few shards to read the volume, it returns the reason for a refusal.
func (p *planner) planPromotedCoding(vol *Volume, next *volume.Entry, lead reportedCopy) (refused string) {
	next.Coding = nil
	if hasPrefix(lead.report) { // the copy is whole, so the volume continues without shards
		return ""
	}
	copies := []reportedCopy{lead}
	for _, h := range vol.Entry.Joining {
		if r := vol.exactReport(h); h != lead.holder && r != nil && p.isAlive(h) && !vol.isBad(h) {
			copies = append(copies, reportedCopy{h, r})
		}
	}
	copies = sameEncoding(append(copies, p.healthyStrays(vol)...))
	if here := shardsOf(copies); !lead.report.Shards.Enough(here) {
		return fmt.Sprintf("it is in shards, and only %d of them would be left; reading needs %d",
			bits.OnesCount32(here), lead.report.Shards.Data)
	}
	setCodingFrom(next, copies)
	return ""
}
