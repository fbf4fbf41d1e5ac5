package catalog

import (
	"cmp"
	"fmt"
	"slices"

	"weedd/volume"
)

// sortCoding returns a copy in canonical order, so that all masters have the same bytes.
func sortCoding(c *volume.Coding) *volume.Coding {
	if c == nil {
		return nil
	}
	next := *c
	next.Parts, next.Whole = slices.Clone(c.Parts), sortedUnion(c.Whole, nil)
	slices.SortFunc(next.Parts, func(a, b volume.Part) int { return cmp.Compare(a.Copy, b.Copy) })
	return &next
}

// maxShards is the maximum number of shards: volume.Part has a bit for each.
const maxShards = 32

// checkCoding checks what holds for the coding of every entry, whatever the entry before
// it was: each copy that the entry names keeps some shards, and no other copy does.
func checkCoding(e *volume.Entry) error {
	refuse := func(format string, args ...any) error {
		return fmt.Errorf("%w: volume %d: %s", volume.ErrBadRequest, e.Volume, fmt.Sprintf(format, args...))
	}
	if !isKnownForm(e.Form) {
		return refuse("unknown form %q", e.Form)
	}
	c := e.Coding
	if c == nil {
		return nil
	}
	switch {
	case !slices.Contains([]volume.CodingStage{volume.CodingBegun, volume.CodingDone, volume.CodingPlain}, c.Stage):
		return refuse("unknown coding stage %q", c.Stage)
	case c.Data < 1 || c.Parity < 1 || c.Data > maxShards || c.Parity > maxShards-c.Data || c.End <= 0:
		return refuse("invalid coding: %d+%d shards of %d bytes", c.Data, c.Parity, c.End)
	case e.State != volume.StateFull && e.State != volume.StateReadOnly && e.State != volume.StateExpired:
		return refuse("a volume in shards gets no new file ids, so its state cannot be %s", e.State)
	case len(c.Whole) > 0 && c.Stage != volume.CodingPlain:
		return refuse("no whole copies may be listed in stage %q", c.Stage)
	}
	holders := copiesOf(slices.Concat(e.InSync, e.Joining))
	var withShards []volume.CopyID
	for _, p := range c.Parts {
		if p.Shards == 0 || p.Shards&^c.All() != 0 {
			return refuse("copy %s has the invalid shard mask %#x for %d shards", p.Copy, p.Shards, c.Data+c.Parity)
		}
		withShards = append(withShards, p.Copy)
	}
	slices.Sort(withShards)
	eachHolderOnce := slices.Equal(withShards, holders) && len(slices.Compact(withShards)) == len(holders)
	if !eachHolderOnce {
		return refuse("shards are assigned to copies %v, but the holders have copies %v", withShards, holders)
	}
	for _, id := range c.Whole {
		if !slices.Contains(holders, id) {
			return refuse("copy %s is listed as a whole copy, but is not a copy of this volume", id)
		}
	}
	return nil
}

func isKnownForm(f volume.Form) bool {
	return f == "" || f == volume.FormShards || f == volume.FormPlain
}

func copiesOf(hs []volume.Holder) (ids []volume.CopyID) {
	for _, h := range hs {
		ids = append(ids, h.Copy)
	}
	slices.Sort(ids)
	return ids
}

// checkCodingTransition checks a step of a volume that goes into shards, is in shards, or goes back to copies.
// While it has shards, their encoding and its generation stay the same, and no shard loses its last holder.
func checkCodingTransition(old, next *volume.Entry, refuse func(rule, why string) error) error {
	was, is := old.Coding, next.Coding
	if was == nil && is == nil {
		return nil
	}
	if next.Generation != old.Generation {
		return refuse("R17", "a volume in shards gets a new generation only by a rewrite, which ends the shards")
	}
	switch {
	case was == nil:
		return checkCodingStart(old, next, refuse)
	case is == nil:
		return checkCodingEnd(old, next, refuse)
	case is.End != was.End || is.Data != was.Data || is.Parity != was.Parity:
		return refuse("R17", fmt.Sprintf("its coding (%d+%d shards of the first %d bytes) cannot change", was.Data, was.Parity, was.End))
	case was.Assigned()&^is.Assigned() != 0:
		return refuse("R19", fmt.Sprintf("no copy would keep the shards %v", volume.ShardNumbers(was.Assigned()&^is.Assigned())))
	}
	// Whole lists the copies chosen to get the whole volume back. Losing those that leave the entry is no new choice.
	remainingWhole := was.Of(next.InSync, next.Joining).Whole
	if is.Stage == was.Stage && slices.Equal(is.Whole, remainingWhole) {
		return nil
	}
	return checkNewStage(old, next, refuse)
}

// checkNewStage checks a step that changes the stage of a coding, or chooses other copies to get the whole
// volume back. Coding is done only when all shards are on copies in sync, and the chosen copies must be in sync.
func checkNewStage(old, next *volume.Entry, refuse func(rule, why string) error) error {
	is := next.Coding
	switch is.Stage {
	case volume.CodingBegun:
		return refuse("R19", "coding cannot begin again: copies may have dropped the beginning of the volume")
	case volume.CodingDone:
		if len(next.Joining) > 0 || is.Assigned() != is.All() {
			return refuse("R19", "not every shard is on a copy in sync")
		}
	case volume.CodingPlain:
		inSync := func(id volume.CopyID) bool {
			return slices.ContainsFunc(next.InSync, func(h volume.Holder) bool { return h.Copy == id })
		}
		if n := old.Wholes(); len(is.Whole) != n || slices.ContainsFunc(is.Whole, func(id volume.CopyID) bool { return !inSync(id) }) {
			return refuse("R23", fmt.Sprintf("exactly %d copies in sync must become whole copies", n))
		}
	}
	return nil
}

// checkCodingStart checks the step that starts making shards. Copies that join in this step get
// their shards from copies that have the whole volume.
func checkCodingStart(old, next *volume.Entry, refuse func(rule, why string) error) error {
	switch {
	case next.Coding.Stage != volume.CodingBegun:
		return refuse("R17", "coding must start at its first stage")
	case old.State != volume.StateFull || next.State != volume.StateFull:
		return refuse("R17", "only a full volume can be put into shards")
	case len(old.Joining) > 0 || len(old.InSync) < old.Spec.Placement.Copies():
		return refuse("R17", "not all of its copies are in sync")
	case next.Primary != old.Primary || !slices.Equal(next.InSync, old.InSync):
		return refuse("R17", "the primary and the copies in sync must not change when coding begins")
	case next.Coding.Assigned() != next.Coding.All():
		return refuse("R17", "a shard has no holder")
	}
	return nil
}

// checkCodingEnd checks the step that takes a volume out of shards. It continues with exactly the copies that were
// chosen to hold the whole volume. These may be fewer than its replication asks for only if no other copy is in
// sync.
func checkCodingEnd(old, next *volume.Entry, refuse func(rule, why string) error) error {
	switch {
	case old.Coding.Stage != volume.CodingPlain:
		return refuse("R23", "whole copies must be rebuilt before coding ends")
	case len(old.Coding.Whole) < old.Wholes() && !slices.Equal(copiesOf(old.InSync), old.Coding.Whole):
		return refuse("R23", fmt.Sprintf("%d whole copies are required", old.Wholes()))
	case len(next.Joining) > 0 || !slices.Equal(copiesOf(next.InSync), old.Coding.Whole):
		return refuse("R23", "the volume must continue with exactly its whole copies")
	}
	return nil
}

// checkCancelledCoding checks the step that ends a coding in its first stage. No copy has been allowed to
// release its prefix yet (rule R19), so none has to restore it.
func checkCancelledCoding(old, next *volume.Entry, by volume.Holder) error {
	if old.Coding == nil || old.Coding.Stage != volume.CodingBegun || next.Coding != nil {
		return fmt.Errorf("%w: volume %d: a coding can be cancelled only while its shards are being made (rule R23)", volume.ErrBadRequest, old.Volume)
	}
	plain := *old
	plain.Coding = nil
	return checkTransition(&plain, next, by)
}

// checkRewrite checks the step that replaces the shards of a volume by compacted copies. As
// many copies in sync as the replication requires have the new files ready, and the volume
// continues with only these.
func checkRewrite(old, next *volume.Entry, by volume.Holder) error {
	refuse := func(rule, why string) error {
		return fmt.Errorf("%w: volume %d: %s (rule %s)", volume.ErrBadRequest, old.Volume, why, rule)
	}
	switch {
	case old.Coding == nil || old.Coding.Stage == volume.CodingBegun || next.Coding != nil:
		return refuse("R23", "a rewrite takes a volume that is in shards out of them")
	case len(next.InSync) < old.Wholes() || slices.ContainsFunc(next.InSync, func(h volume.Holder) bool { return !slices.Contains(old.InSync, h) }):
		return refuse("R23", fmt.Sprintf("%d copies in sync must have the new files", old.Wholes()))
	}
	// Apart from the copies that it drops, a rewrite follows the rules of a compaction.
	rest := *old
	rest.InSync, rest.Joining = next.InSync, nil
	return checkCompaction(&rest, next, by, refuse)
}
