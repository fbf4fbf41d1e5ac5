package placement

import (
	"fmt"
	"math/bits"
	"slices"
	"time"

	"weedd/volume"
)

// shardsNeedNothing reports whether a volume in shards needs no change: no conversion is under way, no copy is
// joining, each shard has a holder, and every copy in sync is up, stays and has all its shards.
func (p *planner) shardsNeedNothing(vol *Volume) bool {
	e, d := vol.Entry, &draft{planner: p, vol: vol, next: *vol.Entry}
	if e.Coding.Stage != volume.CodingDone || len(e.Joining) > 0 || d.unassignedShards() != 0 {
		return false
	}
	needsWork := func(h volume.Holder) bool { return !p.isAlive(h) || d.partNeedsReplacement(h) || d.lostShards(h) != 0 }
	return !slices.ContainsFunc(e.InSync, needsWork)
}

// allShardsInSync reports whether e can do without a copy that it does not name, because a copy in
// sync keeps each shard (rule R19). The node asks all of them before it deletes its own
// copy.
func allShardsInSync(e *volume.Entry) bool {
	if e.Coding == nil {
		return true
	}
	missing := e.Coding.All()
	for _, h := range e.InSync {
		missing &^= e.Coding.Shards(h.Copy)
	}
	return missing == 0
}

// missingShards returns the shards that no staying copy in sync has confirmed.
func (d *draft) missingShards() uint32 {
	missing := d.next.Coding.All()
	for _, h := range d.next.InSync {
		if !d.partNeedsReplacement(h) {
			missing &^= d.next.Coding.Shards(h.Copy) & d.confirmedShards(h)
		}
	}
	return missing
}

// shardsToRebuild returns how many copies of vol have shards that are to be rebuilt, and the bytes of those
// shards. It leaves out copies in sync whose nodes may still come back, and volumes that are being encoded
// or decoded.
func (p *planner) shardsToRebuild(vol *Volume) (copies int, bytes int64) {
	d := p.draftOf(vol)
	if d.next.Coding.Stage != volume.CodingDone {
		return 0, 0
	}
	missing := d.missingShards()
	for _, h := range slices.Concat(d.next.Joining, d.next.InSync) { // a shard counts for its new holder, if it has one
		part := d.next.Coding.Shards(h.Copy) & missing
		r := vol.exactReport(h)
		awaited := slices.Contains(d.next.InSync, h) && p.isExpectedBack(h)
		if part == 0 || awaited {
			continue
		}
		copies++
		lacking, arrived := part, int64(0)
		if r != nil && !d.partNeedsReplacement(h) { // a copy has its shards some time before it is in sync
			lacking, arrived = part&^r.Shards.Here, r.Receiving
		}
		bytes += max(vol.bytesOfShards(lacking)-arrived, 0)
		missing &^= part // a shard counts only once
	}
	return copies, bytes
}

// isExpectedBack reports whether the node of h is down or has not reported, and does not count as lost.
func (p *planner) isExpectedBack(h volume.Holder) bool {
	return (!p.isAlive(h) || p.byID[h.Node].IsUnheard()) && !p.isOverdue(h)
}

// shardLength returns the bytes of one shard of vol: the most that any copy reports, or during the encoding at least
// an estimate from the length of the prefix.
func (vol *Volume) shardLength() (length int64) {
	if c := vol.Entry.Coding; c != nil && c.Stage == volume.CodingBegun { // no copy may have reported shards yet
		length = c.End / int64(c.Data)
	}
	for _, c := range vol.Copies {
		length = max(length, c.Report.Shards.Length)
	}
	return length
}

// bytesOfShards returns the size of the shards in a bit mask.
func (vol *Volume) bytesOfShards(shards uint32) int64 {
	return vol.shardLength() * int64(bits.OnesCount32(shards))
}

// expectedBytes returns how much copy h stores: the whole volume, or its shards and the tail.
func (vol *Volume) expectedBytes(h volume.Holder) int64 {
	c := vol.Entry.Coding
	if c == nil || c.Stage == volume.CodingBegun {
		return vol.size()
	}
	inShards := vol.bytesOfShards(c.Shards(h.Copy))
	tail := max(vol.size()-c.End, 0)
	return inShards + tail
}

// whyShardsStuck says why shards that need another holder cannot get one; "" if they can.
func (p *planner) whyShardsStuck(vol *Volume) string {
	d := p.withoutCopyLimit().draftOf(vol)
	needHolder := d.next.Coding.All() &^ d.retainedShards()
	for _, h := range d.nextHolders() {
		if d.partNeedsReplacement(h) && !d.survivesWithout(h) { // staying copies may have its shards, but on too few nodes
			needHolder |= d.next.Coding.Shards(h.Copy)
		}
	}
	if needHolder == 0 && isChangingReplication(vol.Entry) && !vol.isConverting() {
		added, _ := d.planSpread()
		if i := slices.IndexFunc(added, d.lacksRoomForShard); i >= 0 {
			return fmt.Sprintf("node %s has no room for a shard, which replication %s needs there; "+
				"whole copies take more room on fewer nodes: weedd code --undo %d",
				added[i].ID, d.next.Spec.Placement, vol.Entry.Volume)
		}
	}
	if needHolder == 0 || d.next.Coding.Stage == volume.CodingPlain {
		return ""
	}
	d.reassignShards() // on a draft that is thrown away, to see whether a plan would find a holder
	if d.hasChanged() {
		return ""
	}
	return fmt.Sprintf("no node can take the shards %v: "+
		"no further node is eligible, and the current holders lack the space, "+
		"or would have too many shards to survive a failure; "+
		"replace what was lost, add a node, or, if there is room for whole copies, "+
		"return to them with weedd code --undo %d", volume.ShardNumbers(needHolder), vol.Entry.Volume)
}

// hasTooFewShards reports whether vol is in shards, and the nodes that are alive have neither enough of them nor a
// whole copy.
func (c *candidates) hasTooFewShards(vol *Volume) bool {
	e := vol.Entry
	if e.Coding == nil || e.Coding.Stage != volume.CodingDone {
		return false
	}
	var available uint32
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		switch r := vol.exactReport(h); {
		case !c.isAlive(h): // its shards cannot be read
		case r == nil && slices.Contains(e.InSync, h): // it has its shards, and has yet to report them
			available |= e.Coding.Shards(h.Copy)
		case r == nil: // it is joining, and may have none
		case r.Whole > 0:
			return false
		default:
			available |= r.Shards.Here
		}
	}
	return bits.OnesCount32(available) < e.Coding.Data
}

// shardWaitReasons says what a volume in shards waits for: at most one reason for each holder, and then one for the
// shards that cannot be rebuilt now. If it waits for nothing, the only reason is NothingToDo.
func (p *planner) shardWaitReasons(vol *Volume) (out []string) {
	addf := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	d := p.draftOf(vol)
	e, c := vol.Entry, vol.Entry.Coding
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		assigned, confirmed, trouble := c.Shards(h.Copy), d.confirmedShards(h), d.codingError(h)
		switch {
		case trouble != "":
			addf("node %s reports: %s", h.Node, trouble)
		case d.partNeedsReplacement(h) && h.Node == e.Primary:
			addf("the primary on node %s must leave; it hands over first", h.Node)
		case d.partNeedsReplacement(h): // whyShardsStuck covers its shards, below
		case !p.isAlive(h):
			addf("node %s has been down for %v; after %v its shards are rebuilt, if another node can take them",
				h.Node, p.awayFor(h).Round(time.Second), p.settings.RepairAfter)
		case c.Stage == volume.CodingPlain:
			if slices.Contains(c.Whole, h.Copy) && !d.staysWhole(h) {
				addf("node %s is rebuilding a whole copy", h.Node)
			}
		case assigned&^confirmed != 0:
			addf("node %s is creating the shards %v", h.Node, volume.ShardNumbers(assigned&^confirmed))
		}
	}
	switch why, unassigned := p.whyShardsStuck(vol), d.unassignedShards(); {
	case p.hasTooFewShards(vol):
		addf("fewer than %d of its shards are available, so nothing can be rebuilt until another comes back", c.Data)
	case why != "":
		addf("%s", why)
	case unassigned != 0 && c.Stage == volume.CodingDone:
		addf("the shards %v are rebuilt once a node has finished other copies", volume.ShardNumbers(unassigned))
	}
	if len(out) == 0 {
		addf(NothingToDo)
	}
	return out
}
