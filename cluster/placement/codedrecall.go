package placement

import (
	"math/bits"
	"slices"

	"weedd/volume"
)

// Shards can turn up on a node that the entry does not name for them: disks were put into the
// wrong hosts, or a host has lost its data directory and with it its id. Their copies join again
// where they are now (rule R21). The other shards may be too few to rebuild them.

// shardsIn returns the shards of vol that a report shows. A whole copy can supply all of them.
func (vol *Volume) shardsIn(r *volume.CopyReport) uint32 {
	c := vol.Entry.Coding
	switch {
	case r.State == volume.CopyLost || r.Generation != vol.Entry.Generation:
		return 0
	case r.Whole > 0:
		return c.All()
	case r.Shards.Data != c.Data || r.Shards.Parity != c.Parity || r.Shards.End != c.End:
		return 0
	}
	return r.Shards.Here
}

// available returns the shards that the holders on alive nodes have, apart from except. A holder
// that has not reported yet counts with its part.
func (d *draft) available(except volume.Holder) (here uint32) {
	for _, h := range slices.Concat(d.next.InSync, d.next.Joining) {
		switch r := d.vol.own(h); {
		case h == except || !d.alive(h):
		case r != nil:
			here |= d.vol.shardsIn(r)
		case slices.Contains(d.next.InSync, h):
			here |= d.next.Coding.Shards(h.Copy)
		}
	}
	return here
}

// enough reports whether these shards suffice to read the volume, and to rebuild the others.
func (d *draft) enough(shards uint32) bool {
	return d.next.Coding.Stage == volume.CodingBegun || bits.OnesCount32(shards) >= d.next.Coding.Data
}

// needed reports whether the volume has too few shards without those of h.
func (d *draft) needed(h volume.Holder) bool {
	r, others := d.vol.own(h), d.available(h)
	return r != nil && d.vol.shardsIn(r)&^others != 0 && !d.enough(others)
}

// strayShards lists the healthy copies on alive nodes that the entry does not name there, and that
// have shards of vol.
func (p *plan) strayShards(vol *Volume) (out []kept) {
	for _, s := range p.strays[vol.Entry.Volume] {
		h, r := volume.Holder{Node: s.Node, Copy: s.Report.Copy}, s.Report
		if h.Copy != 0 && p.alive(h) && r.State == volume.CopyHealthy && vol.shardsIn(r)&r.Shards.Here != 0 {
			out = append(out, kept{h, r})
		}
	}
	return out
}

// wantedStrays lists those of strayShards that have shards which would have to be rebuilt, or
// which are missing while too few are available.
func (d *draft) wantedStrays() []kept {
	strays := d.strayShards(d.vol)
	if len(strays) == 0 || d.next.Coding.Stage == volume.CodingBegun {
		return nil
	}
	there := d.available(volume.Holder{})
	if d.enough(there) {
		there = 0
		for _, h := range slices.Concat(d.next.InSync, d.next.Joining) {
			if !d.vol.bad(h) && !d.overdue(h) {
				there |= d.next.Coding.Shards(h.Copy)
			}
		}
	}
	return slices.DeleteFunc(strays, func(c kept) bool { return c.report.Shards.Here&^there == 0 })
}

// reserved lists the nodes that must get no new copy, because it would set such shards aside. That
// includes copies that the entry names on another node, which may not be known to be gone yet.
func (d *draft) reserved() (nodes []volume.NodeID) {
	wanted := d.wantedStrays()
	for _, c := range d.strayShards(d.vol) {
		if d.next.Coding.Shards(c.holder.Copy) != 0 || slices.Contains(wanted, c) {
			nodes = append(nodes, c.holder.Node)
		}
	}
	return nodes
}

// recallShards lets the copies of wantedStrays join. It tries all at once, because disks may have changed
// places, and then each alone.
func (d *draft) recallShards() {
	strays := d.wantedStrays()
	if len(strays) == 0 || d.recalled(strays) {
		return
	}
	for i := range strays {
		if d.recalled(strays[i : i+1]) {
			return
		}
	}
}

// recalled lets all of copies join, or none. An entry names each node and each copy id once, so a
// copy displaces the holders with its node or its id. These must have nothing to offer. If
// that leaves shards without a holder, a new copy must take them (rule R19).
func (d *draft) recalled(copies []kept) bool {
	next, parts := d.next, map[volume.CopyID]uint32{}
	for _, p := range next.Coding.Parts {
		parts[p.Copy] = p.Shards
	}
	for _, c := range copies {
		displaced := func(h volume.Holder) bool { return h.Node == c.holder.Node || h.Copy == c.holder.Copy }
		if slices.ContainsFunc(slices.Concat(next.InSync, next.Joining), func(h volume.Holder) bool { return displaced(h) && (d.live(h) || d.alive(h) && d.needed(h)) }) {
			return false
		}
		next.InSync = slices.DeleteFunc(slices.Clone(next.InSync), displaced)
		next.Joining = append(slices.DeleteFunc(slices.Clone(next.Joining), displaced), c.holder)
		parts[c.holder.Copy] |= c.report.Shards.Here
	}
	next.Coding = next.Coding.Of(next.InSync, next.Joining)
	next.Coding.Parts = nil
	for _, h := range slices.Concat(next.InSync, next.Joining) {
		next.Coding.Parts = append(next.Coding.Parts, volume.Part{Copy: h.Copy, Shards: parts[h.Copy]})
	}
	after := draft{plan: d.plan, vol: d.vol, next: next}
	for _, c := range copies {
		after.because("the missing shards %v were found on node %s", volume.ShardNames(c.report.Shards.Here), c.holder.Node)
	}
	if left := assigned(d.next.Coding) &^ assigned(next.Coding); left != 0 {
		if s, _ := after.shardHome(volume.Holder{}, left); s == nil {
			return false
		}
		after.replaceHolder(volume.Holder{}, left)
	}
	d.next, d.reasons = after.next, after.reasons
	return true
}

// assigned returns the shards that have a holder.
func assigned(c *volume.Coding) (shards uint32) {
	for _, p := range c.Parts {
		shards |= p.Shards
	}
	return shards
}
