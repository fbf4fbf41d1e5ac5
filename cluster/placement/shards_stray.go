package placement

import (
	"math/bits"
	"slices"

	"weedd/volume"
)

// Shards can turn up on a node that the entry does not name for them: disks were put into the
// wrong hosts, or a host has lost its data directory and with it its id. Their copies join again
// where they are now (rule R21). The other shards may be too few to rebuild them.

// shardsInReport returns the shards of vol that a report shows. A whole copy can supply all of them.
func (vol *Volume) shardsInReport(r *volume.CopyReport) uint32 {
	c := vol.Entry.Coding
	switch {
	case r.State == volume.CopyLost || r.Generation != vol.Entry.Generation:
		return 0
	case r.Whole > 0:
		return c.All()
	case !areShardsOf(c, r.Shards):
		return 0
	}
	return r.Shards.Here
}

// availableShards returns the shards that the holders on alive nodes have, apart from the holder except, which may be
// noHolder. A copy in sync that has not reported yet counts with the shards that the entry assigns to it.
func (d *draft) availableShards(except volume.Holder) (here uint32) {
	for _, h := range d.nextHolders() {
		switch r := d.vol.exactReport(h); {
		case h == except || !d.isAlive(h):
		case r != nil:
			here |= d.vol.shardsInReport(r)
		case slices.Contains(d.next.InSync, h):
			here |= d.next.Coding.Shards(h.Copy)
		}
	}
	return here
}

// enoughShards reports whether these shards suffice to read the volume, and to rebuild the others. While the shards are
// being made, any will do, because the copies are still whole.
func (d *draft) enoughShards(shards uint32) bool {
	return d.next.Coding.Stage == volume.CodingBegun || bits.OnesCount32(shards) >= d.next.Coding.Data
}

// shardsNeeded reports whether the volume has too few shards without those of h.
func (d *draft) shardsNeeded(h volume.Holder) bool {
	r, others := d.vol.exactReport(h), d.availableShards(h)
	return r != nil && d.vol.shardsInReport(r)&^others != 0 && !d.enoughShards(others)
}

// healthyStrays lists the healthy copies of vol on alive nodes that the entry does not name there.
func (p *planner) healthyStrays(vol *Volume) []reportedCopy {
	return p.straysIn(volume.CopyHealthy, vol)
}

func (p *planner) straysIn(state volume.CopyState, vol *Volume) (out []reportedCopy) {
	for _, s := range p.strays[vol.Entry.Volume] {
		h, r := volume.Holder{Node: s.Node, Copy: s.Report.Copy}, s.Report
		if !r.IsForeign() && p.isAlive(h) && r.State == state {
			out = append(out, reportedCopy{h, r})
		}
	}
	return out
}

// strayShards lists the stray copies on alive nodes that have shards of the entry's encoding. A failed copy can still
// be read, so it counts while the volume has too few shards.
func (d *draft) strayShards() []reportedCopy {
	strays := d.healthyStrays(d.vol)
	if !d.enoughShards(d.availableShards(noHolder)) {
		strays = append(strays, d.straysIn(volume.CopyFailed, d.vol)...)
	}
	hasNoneOfThem := func(c reportedCopy) bool { return d.vol.shardsInReport(c.report)&c.report.Shards.Here == 0 }
	return slices.DeleteFunc(strays, hasNoneOfThem)
}

// wantedStrays lists the stray copies, which the entry does not name, that have a shard which the volume needs.
// Normally that is a shard whose holders are all bad or count as lost, so that it would have to be rebuilt. If the
// volume cannot be read or repaired now, it is any shard that is not available. No stray is wanted during encoding.
func (d *draft) wantedStrays() []reportedCopy {
	strays := d.strayShards()
	if len(strays) == 0 || d.next.Coding.Stage == volume.CodingBegun {
		return nil
	}
	covered := d.availableShards(noHolder)                         // the shards for which no stray is needed
	if d.enoughShards(covered) && !d.vol.hasUnrepairableShards() { // the volume can wait for holders that are briefly down
		covered = 0
		for _, h := range d.nextHolders() {
			if !d.vol.isBad(h) && !d.isOverdue(h) {
				covered |= d.next.Coding.Shards(h.Copy)
			}
		}
	}
	return slices.DeleteFunc(strays, func(c reportedCopy) bool { return c.report.Shards.Here&^covered == 0 })
}

// ShardsBesideAnotherCopy returns a stray copy with shards that vol lacks, on a node that holds another copy of vol. A
// node serves only one copy of a volume, so an operator must move that disk. ok is false if the shards would still be
// too few.
func ShardsBesideAnotherCopy(v View, vol *Volume) (found Stray, ok bool) {
	if vol.Entry.Coding == nil {
		return found, false
	}
	d := &draft{planner: newPlanner(v, Settings{}), vol: vol, next: *vol.Entry}
	shards := d.availableShards(noHolder)
	for _, c := range d.strayShards() {
		if _, _, hasAnother := vol.Entry.Holder(c.holder.Node); hasAnother && c.report.Shards.Here&^shards != 0 {
			found, ok = Stray{Node: c.holder.Node, Report: c.report}, true
			shards |= c.report.Shards.Here
		}
	}
	return found, ok && d.enoughShards(shards)
}

// reservedNodes lists the nodes that must get no new copy, because that would set aside a stray copy with
// useful shards. Useful are the wantedStrays, and copies that the entry names on another node: their disk has
// been moved, and the old node may not be known to have lost them yet.
func (d *draft) reservedNodes() (nodes []volume.NodeID) {
	wanted := d.wantedStrays()
	for _, c := range d.strayShards() {
		isNamedElsewhere := d.next.Coding.Shards(c.holder.Copy) != 0
		if isNamedElsewhere || slices.Contains(wanted, c) {
			nodes = append(nodes, c.holder.Node)
		}
	}
	return nodes
}

// rejoinStrayShards lets the copies of wantedStrays join. It tries all at once, because disks
// may have changed places, and then each alone.
func (d *draft) rejoinStrayShards() {
	strays := d.wantedStrays()
	if len(strays) == 0 || d.tryRejoin(strays) {
		return
	}
	for i := range strays {
		if d.tryRejoin(strays[i : i+1]) {
			return
		}
	}
}

// tryRejoin adds all of the stray copies to the entry as joining, with their shards, and reports true; or it changes
// nothing. An entry names each node and each copy id once, so a stray displaces any holder on its node or with its id.
// The attempt fails if such a holder must stay, or if its shards are left without a holder and no node can take them
// (rule R19).
func (d *draft) tryRejoin(copies []reportedCopy) bool {
	next, ok := d.entryWithStrays(copies)
	if !ok {
		return false
	}
	trial := draft{planner: d.planner, vol: d.vol, next: next}
	for _, c := range copies {
		trial.addReason("the missing shards %v were found on node %s",
			volume.ShardNumbers(c.report.Shards.Here), c.holder.Node)
	}
	if unassigned := d.next.Coding.Assigned() &^ next.Coding.Assigned(); unassigned != 0 { // those of displaced holders
		if s, _ := trial.chooseNodeForShards(noHolder, unassigned); s == nil {
			return false
		}
		trial.addShardHolder(noHolder, unassigned)
	}
	d.next, d.reasons = trial.next, trial.reasons
	return true
}

// entryWithStrays returns the next entry with the stray copies joining, and false if a holder is in their way. It
// clones slices before it changes them, so d stays as it is.
func (d *draft) entryWithStrays(copies []reportedCopy) (next volume.Entry, ok bool) {
	next = d.next
	shardsByCopy := map[volume.CopyID]uint32{}
	for _, p := range next.Coding.Parts {
		shardsByCopy[p.Copy] = p.Shards
	}
	for _, c := range copies {
		displaced := func(h volume.Holder) bool { return h.Node == c.holder.Node || h.Copy == c.holder.Copy }
		isInTheWay := func(h volume.Holder) bool { return displaced(h) && !d.canDisplace(h) }
		if slices.ContainsFunc(slices.Concat(next.InSync, next.Joining), isInTheWay) {
			return volume.Entry{}, false
		}
		next.InSync = slices.DeleteFunc(slices.Clone(next.InSync), displaced)
		next.Joining = append(slices.DeleteFunc(slices.Clone(next.Joining), displaced), c.holder)
		shardsByCopy[c.holder.Copy] |= c.report.Shards.Here
	}
	next.Coding = next.Coding.Of(next.InSync, next.Joining) // a new Coding, whose parts are filled in below
	next.Coding.Parts = nil
	for _, h := range slices.Concat(next.InSync, next.Joining) {
		next.Coding.Parts = append(next.Coding.Parts, volume.Part{Copy: h.Copy, Shards: shardsByCopy[h.Copy]})
	}
	return next, true
}

// canDisplace reports whether a stray copy may take the place of h in the entry. It may if h is down, or is
// bad and its shards are not needed. It also may if h is a new copy that damaged shards keep from being built.
func (d *draft) canDisplace(h volume.Holder) bool {
	if r := d.vol.exactReport(h); r != nil && r.Unrepairable && r.Epoch == 0 && r.Shards.Here == 0 {
		return true
	}
	return !d.isAlive(h) || d.vol.isBad(h) && !d.shardsNeeded(h)
}

// canRebuildShards reports whether the available shards of a volume suffice for that.
func (p *planner) canRebuildShards(vol *Volume) bool {
	d := p.draftOf(vol)
	return d.enoughShards(d.availableShards(noHolder))
}
