package placement

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"

	"weedd/volume"
)

// whole reports whether a copy has the beginning of its volume.
func whole(r *volume.CopyReport) bool { return r.Shards.Data == 0 || r.Whole > 0 }

// ofOne returns the copies whose shards were made from the same bytes as those of the
// first. An entry names each node and each copy id once, so of two only the newer counts.
func ofOne(copies []kept) (fit []kept) {
	first := copies[0].report
	for i, c := range copies {
		s := c.report.Shards
		twice := slices.ContainsFunc(fit, func(o kept) bool { return o.holder.Node == c.holder.Node || o.holder.Copy == c.holder.Copy })
		if i == 0 || !twice && s.Here != 0 && s.Data == first.Shards.Data && s.Parity == first.Shards.Parity && s.End == first.Shards.End && c.report.Generation == first.Generation {
			fit = append(fit, c)
		}
	}
	return fit
}

func shardsOf(copies []kept) (here uint32) {
	for _, c := range copies {
		here |= c.report.Shards.Here
	}
	return here
}

// recoverCoding finds out from the copies themselves how a volume is kept whose newest
// decisions may be lost (rule R24). The first copy is the one that goes on. If all shards
// are there, the volume stays in shards, because a copy may be giving up its beginning just
// now. Otherwise the volume is plain if the first copy has all of it, and copies that lack
// the beginning are rebuilt.
func recoverCoding(next *volume.Entry, copies []kept) {
	next.Coding = nil
	first, fit := copies[0].report, ofOne(copies)
	if first.Shards.Data > 0 && (!whole(first) || shardsOf(fit) == first.Shards.All()) {
		codeAs(next, fit)
		return
	}
	next.Joining = slices.DeleteFunc(next.Joining, func(h volume.Holder) bool {
		return slices.ContainsFunc(copies, func(c kept) bool { return c.holder == h && !whole(c.report) })
	})
}

// codeAs puts the volume into the shards that the copies have. The first copy is in sync,
// the others join.
func codeAs(next *volume.Entry, copies []kept) {
	made := copies[0].report.Shards
	next.Coding = &volume.Coding{Stage: volume.CodingDone, End: made.End, Data: made.Data, Parity: made.Parity}
	next.InSync, next.Joining = []volume.Holder{copies[0].holder}, nil
	for i, c := range copies {
		part := cmp.Or(c.report.Shards.Here, c.report.Shards.Lost, 1) // the first may have lost all of its own
		next.Coding.Parts = append(next.Coding.Parts, volume.Part{Copy: c.holder.Copy, Shards: part})
		if i > 0 {
			next.Joining = append(next.Joining, c.holder)
		}
	}
	if next.State != volume.StateReadOnly {
		next.State = volume.StateFull
	}
}

// promoteCoding plans how a volume in shards goes on with a promoted copy, see Promote.
// Joining copies keep their shards: they were not in sync, so they are not dropped. Copies
// that the entry does not name join with theirs. It refuses if too few shards would be left to
// read the volume.
func (p *plan) promoteCoding(vol *Volume, next *volume.Entry, lead kept) (refused string) {
	if next.Coding = nil; whole(lead.report) {
		return ""
	}
	copies := []kept{lead}
	for _, h := range vol.Entry.Joining {
		if r := vol.own(h); h != lead.holder && r != nil && p.alive(h) && !vol.bad(h) {
			copies = append(copies, kept{h, r})
		}
	}
	copies = ofOne(append(copies, p.strayShards(vol)...))
	if here := shardsOf(copies); !lead.report.Shards.Enough(here) {
		return fmt.Sprintf("it is in shards, and only %d of them would be left; reading needs %d", bits.OnesCount32(here), lead.report.Shards.Data)
	}
	codeAs(next, copies)
	return ""
}
