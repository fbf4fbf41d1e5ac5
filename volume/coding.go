package volume

import (
	"fmt"
	"math/bits"
	"slices"
)

// Coding says that the prefix of a volume, the first End bytes of its .dat, all committed, is
// kept in shards (package erasure) instead of whole on every copy. What is appended after
// them, mostly deletions, is still kept whole on every copy. So the log of a volume, with
// its offsets, epochs and checksums, is the same in either form.
type Coding struct {
	Stage  CodingStage `json:"stage"`
	End    int64       `json:"end"`
	Data   int         `json:"data"`            // number of data shards, which is also how many shards a read needs
	Parity int         `json:"parity"`          // number of parity shards
	Parts  []Part      `json:"parts"`           // one for each copy that the entry names, by copy id; two keep the same shard while one takes over from the other
	Whole  []CopyID    `json:"whole,omitempty"` // in stage plain: copies that must restore the whole prefix
}

// CodingStage is the progress of coding a volume into shards, or of decoding it.
type CodingStage string

// The stages. A copy that has the whole prefix keeps it until the volume is coded, and
// in stage plain if it is listed in Whole.
const (
	CodingBegun CodingStage = "coding" // shards are being made
	CodingDone  CodingStage = "coded"  // all holders have their shards: none needs the whole prefix any more
	CodingPlain CodingStage = "plain"  // some copies restore the prefix; then the others are dropped, and the volume is no longer in shards
)

// Form is how an operator wants a volume to be kept.
type Form string

// The forms. Without one, the masters' settings decide whether a volume is coded.
const (
	FormShards Form = "shards" // code it as soon as possible; the form is cleared once it is coded, or has failed
	FormPlain  Form = "plain"  // do not code it; if it is in shards, restore whole copies
)

// Part says which shards a copy keeps: a bit for each, the lowest for shard 0.
type Part struct {
	Copy   CopyID `json:"copy"`
	Shards uint32 `json:"shards"`
}

// Copies returns how many copies the volume should have: as many as its placement says, or
// once it is in shards, enough for every shard to be on one of them.
func (e Entry) Copies() int {
	if e.Coding == nil || e.Coding.Stage == CodingBegun {
		return e.Spec.Placement.Copies()
	}
	// While one copy takes shards over from another, two parts have the same shards. Only one counts.
	parts := slices.Clone(e.Coding.Parts)
	for i := len(parts) - 1; i >= 0; i-- {
		others := uint32(0)
		for j, p := range parts {
			if j != i {
				others |= p.Shards
			}
		}
		if parts[i].Shards&^others == 0 { // the others have all its shards
			parts = slices.Delete(parts, i, i+1)
		}
	}
	return len(parts)
}

// Wholes returns how many copies get the whole volume back when it leaves its shards. This
// is the number that its placement asks for, or asked for before a change that is under way,
// whichever is smaller.
func (e Entry) Wholes() int {
	n := e.Spec.Placement.Copies()
	if e.Before != nil {
		n = min(n, e.Before.Copies())
	}
	return n
}

// Shards returns the shards of a copy; 0 if it keeps none.
func (c *Coding) Shards(id CopyID) uint32 {
	if c != nil {
		for _, p := range c.Parts {
			if p.Copy == id {
				return p.Shards
			}
		}
	}
	return 0
}

// All has a bit for each shard.
func (c *Coding) All() uint32 { return 1<<(c.Data+c.Parity) - 1 }

// Keeps reports whether the copy id must keep the whole prefix, if it has it. That is so until all shards are
// made, and for the copies chosen to get the volume out of its shards. c may be nil.
func (c *Coding) Keeps(id CopyID) bool {
	return c == nil || c.Stage == CodingBegun || c.Stage == CodingPlain && slices.Contains(c.Whole, id)
}

// Lost returns how many shards the copies in lost keep, added up. It is part of the released Go API.
func (c *Coding) Lost(lost ...CopyID) (n int) {
	for _, id := range lost {
		n += bits.OnesCount32(c.Shards(id))
	}
	return n
}

// Assigned returns the shards that some copy keeps, one bit each.
func (c *Coding) Assigned() (shards uint32) {
	for _, p := range c.Parts {
		shards |= p.Shards
	}
	return shards
}

// Of returns a new Coding whose Parts and Whole list only the given copies. It returns nil if c is nil.
func (c *Coding) Of(copies ...[]Holder) *Coding {
	if c == nil {
		return nil
	}
	next := *c
	holders := slices.Concat(copies...)
	gone := func(id CopyID) bool {
		return !slices.ContainsFunc(holders, func(h Holder) bool { return h.Copy == id })
	}
	next.Parts = slices.DeleteFunc(slices.Clone(c.Parts), func(p Part) bool { return gone(p.Copy) })
	next.Whole = slices.DeleteFunc(slices.Clone(c.Whole), gone)
	return &next
}

// Also returns a new Coding with one more part, which has the same shards as the copy id. The part is for a
// planned copy that has no id yet; see Named. It returns nil if c is nil.
func (c *Coding) Also(id CopyID) *Coding {
	if c == nil {
		return nil
	}
	next := *c
	next.Parts = append(slices.Clone(c.Parts), Part{Shards: c.Shards(id)})
	return &next
}

// Named returns c with id in the first part that has no copy yet. New copies are planned
// before they get their ids.
func (c *Coding) Named(id CopyID) *Coding {
	if c == nil {
		return nil
	}
	next := *c
	next.Parts = slices.Clone(c.Parts)
	if i := slices.IndexFunc(next.Parts, func(p Part) bool { return p.Copy == 0 }); i >= 0 {
		next.Parts[i].Copy = id
	}
	return &next
}

// Rewrite says how a volume in shards is compacted into ordinary copies (rule R23).
type Rewrite struct {
	Copies        []Holder `json:"copies"`         // the copies in sync that get the new files; the primary is one of them
	MissingShards uint32   `json:"gone,omitempty"` // shards that no available copy has, a bit for each
}

// ErrLost is the error for a read of a file that a rewrite could not read from damaged
// shards. No other copy has the file. It is ErrCorrupt.
var ErrLost = fmt.Errorf("%w: the file was lost with damaged shards; delete it, or upload it again", ErrCorrupt)
