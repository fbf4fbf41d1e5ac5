package placement

import (
	"cmp"
	"fmt"
	"iter"
	"math/bits"
	"slices"

	"weedd/volume"
)

// reconcileInShards returns the next change of a volume that is in shards, or is being encoded
// or decoded. It decides which copy is the primary, whether the stage is complete, and which
// copies get the shards of lost copies. Each of these is a separate step, so that a new primary
// never waits for the rest.
func (p *planner) reconcileInShards(vol *Volume) (Step, bool) {
	if p.writtenByOtherProgram(vol) {
		return Step{}, false
	}
	d := p.draftOf(vol)
	d.demoteBadCopies()
	if d.hasChanged() || !d.primaryIsLive() {
		return d.toStep()
	}
	steps := []func(){
		d.rejoinStrayShards,
		d.applyReplicationToShards,
		d.finishCodingStage,
		d.replaceWholeCopies,
		d.dropRedundantHolder,
	}
	// With too few shards to build from, a new copy would stay empty, and keep its node from taking shards that turn up.
	if p.canRebuildShards(vol) {
		steps = append(steps, d.reassignShards)
	}
	for _, do := range steps {
		do()
		if d.hasChanged() {
			return d.toStep()
		}
	}
	return d.cancelCoding() // only if it is stuck
}

// demoteBadCopies takes the bad copies of a volume in shards out of sync, provided that a copy in sync is known to be
// live. They stay in the entry as joining, because their shards have no other holder yet. If the only copy in sync has
// failed, the volume becomes read-only instead. Finally, a primary that is down or bad is replaced.
func (d *draft) demoteBadCopies() {
	switch {
	case slices.ContainsFunc(d.next.InSync, d.isKnownLive):
		var inSync []volume.Holder
		for _, h := range d.next.InSync {
			if !d.vol.isBad(h) {
				inSync = append(inSync, h)
				continue
			}
			d.addReason("the copy on node %s is %s", h.Node, d.vol.describeBad(h))
			d.retainShardHolder(h)
		}
		d.next.InSync = inSync
	case d.next.State != volume.StateReadOnly && d.lastCopyFailed():
		d.next.State = volume.StateReadOnly
		d.addReason("its last copy has failed")
	}
	// A bad joining copy leaves the entry if its node has another copy in sync, which still holds the shards.
	d.next.Joining = slices.DeleteFunc(d.next.Joining, func(h volume.Holder) bool {
		old, inSync, _ := d.next.Holder(h.Node)
		if !inSync || old == h || !d.vol.isBad(h) {
			return false
		}
		d.addReason("the replacement for the copy on node %s is %s", h.Node, d.vol.describeBad(h))
		return true
	})
	d.failOver()
	d.next.Coding = d.next.Coding.Of(d.next.InSync, d.next.Joining) // drops the parts of the copies that have left
}

// retainShardHolder keeps a copy that is no longer in sync in the entry if the volume is in shards,
// unless another copy on its node is to take its place.
func (d *draft) retainShardHolder(h volume.Holder) {
	if d.next.Coding != nil && !volume.HasNode(d.next.Joining, h.Node) {
		d.next.Joining = append(d.next.Joining, h)
	}
}

// applyReplicationToShards handles a volume whose replication was changed. It stays in shards if these survive as much
// as copies with the new placement would, or can be spread over enough nodes for that. Otherwise it is decoded first.
func (d *draft) applyReplicationToShards() {
	if !isChangingReplication(&d.next) || d.next.Coding.Stage == volume.CodingPlain {
		return
	}
	if d.next.Coding.Stage == volume.CodingDone {
		if l, _ := d.layoutOf(d.holdersAndParts()); l.resolveDuplicates(d.next.Spec.Placement) {
			d.next.Before = nil
			d.addReason("its shards survive the loss of as many hosts as copies with replication %s would",
				d.next.Spec.Placement)
			return
		}
		if added, shards := d.planSpread(); added != nil {
			d.spreadShards(added, shards)
			return
		}
	}
	d.beginDecoding(fmt.Sprintf("its replication is being changed to %s", d.next.Spec.Placement))
}

// spreadShards adds a joining copy on each of the added nodes, with the shard of the same index, and so ends the change
// of the replication. It changes nothing yet while the volume has other work, or one of the nodes cannot begin.
func (d *draft) spreadShards(added []*candidate, shards []uint32) {
	isSettled := d.shardsNeedNothing(d.vol) && hasEachShardOnce(d.vol.Entry)
	if !isSettled || slices.ContainsFunc(added, d.cannotBeginShard) {
		return
	}
	for i, s := range added {
		d.addJoining(volume.Holder{Node: s.ID}, s, d.vol.shardLength())
		d.next.Coding.Parts = append(d.next.Coding.Parts, volume.Part{Shards: shards[i]})
	}
	d.next.Before = nil
	d.addReason("its shards are spread over %d nodes, for replication %s",
		len(d.next.InSync)+len(d.next.Joining), d.next.Spec.Placement)
}

// planSpread chooses further nodes, each to take one shard from the holder with the most, until the shards survive what
// the new placement asks for. It returns these nodes and their shards, or nil if there are too few. It also chooses
// nodes that are down or lack room, because whole copies of all volumes would fill the other nodes too.
func (d *draft) planSpread() (added []*candidate, shards []uint32) {
	holders, parts := d.holdersAndParts()
	l, _ := d.layoutOf(holders, parts)
	holderCount := len(l.nodes) // the loop appends the added nodes after these
	spareNodes := d.nodesToSpreadTo(holders)
	for !l.survivesLosses(d.next.Spec.Placement, noExtraHost) {
		if len(spareNodes) == 0 || holderCount == 0 {
			return nil, nil
		}
		order := fewestShardsFirst(l.parts)
		fullest := order[len(order)-1]
		if bits.OnesCount32(l.parts[fullest]) < 2 { // no node has a shard to spare
			return nil, nil
		}
		shard := lowestShard(l.parts[fullest])
		l.parts[fullest] &^= shard
		l.nodes, l.parts = append(l.nodes, spareNodes[0]), append(l.parts, shard)
		spareNodes = spareNodes[1:]
	}
	return l.nodes[holderCount:], l.parts[holderCount:]
}

// nodesToSpreadTo lists the nodes besides the holders that may take a shard, now or later, the best first.
func (d *draft) nodesToSpreadTo(holders []volume.Holder) []*candidate {
	var others []*candidate
	for _, s := range d.all {
		if volume.HasNode(holders, s.ID) {
			continue
		}
		lacksOnlyRoom := s.hasFullDir() && s.isStaying() && d.suitsShards(s, &d.next)
		if d.mayHoldShards(s, &d.next) || lacksOnlyRoom || s.mayBecomeReady() {
			others = append(others, s)
		}
	}
	slices.SortStableFunc(others, func(a, b *candidate) int {
		return cmp.Or(
			falseFirst(d.cannotBeginShard(a), d.cannotBeginShard(b)),
			falseFirst(d.lacksRoomForShard(a), d.lacksRoomForShard(b)),
			cmp.Compare(a.copies, b.copies),
		)
	})
	return others
}

func (d *draft) lacksRoomForShard(s *candidate) bool {
	return s.Ready && !d.fitsRebuild(s, d.vol.shardLength())
}

// cannotBeginShard reports whether s is down, lacks room, is busy, or has yet to drop an old copy, which a new one
// would set aside.
func (d *draft) cannotBeginShard(s *candidate) bool {
	awaitsDrop := func(o Stray) bool {
		return o.Node == s.ID && !o.Report.IsForeign() && o.Report.State == volume.CopyHealthy
	}
	return !d.mayHoldShards(s, &d.next) || !d.fitsRebuild(s, d.vol.shardLength()) || d.isBusy(s) ||
		slices.ContainsFunc(d.strays[d.next.Volume], awaitsDrop)
}

// exactReport returns the report on exactly copy h, or nil if there is none.
func (vol *Volume) exactReport(h volume.Holder) *volume.CopyReport {
	if r := vol.reportFor(h); r != nil && r.Copy == h.Copy {
		return r
	}
	return nil
}

// confirmedShards returns the shards that h certainly has: it is live and in sync, and reports them.
func (d *draft) confirmedShards(h volume.Holder) uint32 {
	c, r := d.vol.Entry.Coding, d.vol.exactReport(h)
	if r == nil || !d.isLive(h) || !slices.Contains(d.vol.Entry.InSync, h) || !areShardsOf(c, r.Shards) {
		return 0
	}
	return r.Shards.Here
}

// areShardsOf reports whether s are shards of the encoding c.
func areShardsOf(c *volume.Coding, s volume.Shards) bool {
	return s.Data == c.Data && s.Parity == c.Parity && s.End == c.End
}

// partNeedsReplacement reports whether the part of h, which is the shards assigned to it, needs another holder.
func (d *draft) partNeedsReplacement(h volume.Holder) bool {
	return d.vol.isBad(h) || d.isOverdue(h) || d.isLeaving(d.vol, h)
}

// lostShards returns the shards that h was given, has lost, and cannot make again by itself (rule R22). While
// the shards are first being made, a copy that still has the whole volume can, so it has lost none.
func (d *draft) lostShards(h volume.Holder) uint32 {
	if r := d.vol.exactReport(h); r != nil && (d.next.Coding.Stage != volume.CodingBegun || r.Whole == 0) {
		return r.Shards.Lost & d.next.Coding.Shards(h.Copy)
	}
	return 0
}

// holdersAndParts returns the holders, those in sync first, and the part of each: its shards, with a bit for each.
func (d *draft) holdersAndParts() (holders []volume.Holder, parts []uint32) {
	holders = d.nextHolders()
	for _, h := range holders {
		parts = append(parts, d.next.Coding.Shards(h.Copy))
	}
	return holders, parts
}

// setParts puts new parts into the entry. A holder that has no shards left leaves the entry.
func (d *draft) setParts(holders []volume.Holder, parts []uint32) {
	hasNoShards := func(h volume.Holder) bool { return parts[slices.Index(holders, h)] == 0 }
	d.next.InSync = slices.DeleteFunc(d.next.InSync, hasNoShards)
	d.next.Joining = slices.DeleteFunc(d.next.Joining, hasNoShards)
	d.next.Coding.Parts = nil
	for i, h := range holders {
		if parts[i] != 0 {
			d.next.Coding.Parts = append(d.next.Coding.Parts, volume.Part{Copy: h.Copy, Shards: parts[i]})
		}
	}
	d.next.Coding = d.next.Coding.Of(d.next.InSync, d.next.Joining)
}

// dropRedundantHolder removes at most one holder from the entry. Staying copies must have confirmed all shards of that
// holder, and the volume must survive enough losses without it. A redundant primary is only replaced as the primary,
// and is removed in a later round. If no holder can go, dropDuplicateShards runs instead.
func (d *draft) dropRedundantHolder() {
	holders, parts := d.holdersAndParts()
	confirmed := d.confirmedParts(holders, parts)
	order := fewestShardsFirst(confirmed)
	// A holder that is down goes first. Otherwise a living one might go because the dead one has its shards.
	downFirst := func(a, b int) int { return falseFirst(d.isAlive(holders[a]), d.isAlive(holders[b])) }
	slices.SortStableFunc(order, downFirst)
	for _, i := range order {
		h, partsAfter := holders[i], slices.Clone(parts)
		partsAfter[i] = 0
		hasUniqueShards := parts[i]&^shardsOfOthers(confirmed, i) != 0
		if hasUniqueShards || !d.survives(holders, partsAfter) {
			continue
		}
		successor, hasSuccessor := d.choosePrimary(d.next.InSync, h.Node)
		switch {
		case h.Node == d.next.Primary && (d.isLeaving(d.vol, h) || !hasSuccessor):
			// if it is leaving, its node hands over first
			continue
		case h.Node == d.next.Primary:
			d.addReason("the primary on node %s is no longer needed; node %s is in sync", h.Node, successor.Node)
			d.makePrimary(successor)
			return
		case d.partNeedsReplacement(h):
			d.addReason("%s, and other nodes have its shards", d.whyShardsMove(h))
		default:
			d.addReason("node %s is no longer needed", h.Node)
		}
		d.setParts(holders, partsAfter)
		return
	}
	d.dropDuplicateShards(holders, parts, confirmed)
}

// confirmedParts returns for each holder the shards of its part that it reports; none if it must go.
func (d *draft) confirmedParts(holders []volume.Holder, parts []uint32) []uint32 {
	confirmed := make([]uint32, len(holders))
	for i, h := range holders {
		if !d.partNeedsReplacement(h) {
			confirmed[i] = parts[i] & d.confirmedShards(h)
		}
	}
	return confirmed
}

func shardsOfOthers(parts []uint32, except int) (shards uint32) {
	for i, part := range parts {
		if i != except {
			shards |= part
		}
	}
	return shards
}

// dropDuplicateShards leaves each shard that several copies have to only one of them, which completes the move of a
// shard between holders. It changes nothing if a holder would be left empty, or too few losses survived. For each
// holder, parts has the shards assigned to it, and confirmed those that it certainly has. parts is modified.
func (d *draft) dropDuplicateShards(holders []volume.Holder, parts, confirmed []uint32) {
	layout, indexInLayout := d.layoutOf(holders, confirmed)
	layout.resolveDuplicates(d.placementOfShards())
	var confirmedAnywhere uint32
	for _, part := range confirmed {
		confirmedAnywhere |= part
	}
	var why []string
	for i, h := range holders {
		surplus := d.lostShards(h) & confirmedAnywhere // it has lost them, and another holder has them now
		if at := indexInLayout[i]; at >= 0 {
			surplus |= confirmed[i] &^ layout.parts[at] // the resolved layout leaves them to another holder
		}
		surplus &= parts[i]
		if surplus != 0 && !d.partNeedsReplacement(h) {
			parts[i] &^= surplus
			why = append(why, fmt.Sprintf("node %s drops the shards %v, which other nodes have",
				h.Node, volume.ShardNumbers(surplus)))
		}
	}
	leavesHolderEmpty := slices.Contains(parts, 0) // removing a holder is up to dropRedundantHolder
	if len(why) > 0 && !leavesHolderEmpty && d.survives(holders, parts) {
		d.reasons = append(d.reasons, why...)
		d.setParts(holders, parts)
	}
}

func (d *draft) whyShardsMove(h volume.Holder) string {
	switch {
	case h == noHolder:
		return "some shards have no holder"
	case d.vol.isBad(h):
		return fmt.Sprintf("the copy on node %s is %s", h.Node, d.vol.describeBad(h))
	case !d.partNeedsReplacement(h):
		return fmt.Sprintf("node %s has lost shards", h.Node)
	}
	return d.whyReplaced(h)
}

// noHolder stands in for the former holder of shards that have none.
var noHolder volume.Holder

// retainedShards returns the shards that are assigned to copies which stay, and which have not lost them.
func (d *draft) retainedShards() (retained uint32) {
	for _, h := range d.nextHolders() {
		if !d.partNeedsReplacement(h) {
			retained |= d.next.Coding.Shards(h.Copy) &^ d.lostShards(h)
		}
	}
	return retained
}

// unassignedShards returns the shards for which the entry names no copy, as after a recovery of the masters.
func (d *draft) unassignedShards() uint32 {
	unassigned := d.next.Coding.All()
	for _, part := range d.next.Coding.Parts {
		unassigned &^= part.Shards
	}
	return unassigned
}

// reassignShards plans at most one change that gives a new holder to shards which no staying copy has. A copy stays
// unless it is bad, is leaving, or has been down for long. Its shards then go to a new copy, or else to present
// holders. Shards that a staying copy has lost go to present holders. A mere move whose target is gone is cancelled.
func (d *draft) reassignShards() {
	if d.next.Coding.Stage == volume.CodingPlain && d.chooseWholeCopies() != nil {
		return // the volume is being decoded, and has enough copies for that
	}
	holders, parts := d.holdersAndParts()
	retained := d.retainedShards()
	// after the loop, those without any holder, as after a recovery of the masters
	unassigned := d.next.Coding.All() &^ retained
	for i, h := range holders {
		switch unretained := parts[i] &^ retained; { // those of its shards that no staying copy has
		case unretained == 0 && d.partNeedsReplacement(h) && !d.survivesWithout(h):
			// Staying copies have all shards of h, but on too few nodes to survive a loss once h is gone.
			d.addShardHolder(h, parts[i])
		case unretained == 0: // all shards of h are safe
		case d.merelyMoves(h):
			isThis := func(l volume.Holder) bool { return l == h }
			d.next.Leaving = slices.DeleteFunc(slices.Clone(d.next.Leaving), isThis)
			d.addReason("the copy on node %s stays, because its replacement is gone", h.Node)
		case d.partNeedsReplacement(h):
			d.addShardHolder(h, unretained)
		default: // h stays, but has lost these shards
			d.giveShardsToHolders(h, unretained)
		}
		unassigned &^= parts[i]
		if d.hasChanged() {
			return // the next change must be planned on the result of this one
		}
	}
	if unassigned != 0 {
		d.addShardHolder(noHolder, unassigned)
	}
	if bits.OnesCount32(unassigned) > 1 && !d.hasChanged() { // no node may have them all
		d.addShardHolder(noHolder, lowestShard(unassigned))
	}
}

// merelyMoves reports whether h is leaving, and could as well stay.
func (d *draft) merelyMoves(h volume.Holder) bool {
	return slices.Contains(d.next.Leaving, h) && !d.beingDrained(d.vol, h) && !d.isOverdue(h) && !d.vol.isBad(h)
}

func (d *draft) survivesWithout(h volume.Holder) bool { return d.survives(d.partsWithout(h)) }

// canDropBadCopy reports whether h is bad, and may leave the entry now. Other copies can still read shards from a bad
// copy, so it stays while they may need to.
func (d *draft) canDropBadCopy(h volume.Holder) bool {
	switch {
	case !d.vol.isBad(h):
		return false
	case !d.vol.hasFailed(h): // it is lost, or differs from the primary's
		return !d.shardsNeeded(h)
	case d.vol.exactReport(h).Shards.Here == 0: // it has nothing to read
		return true
	}
	// It has failed, but has shards to read. Nobody needs them if another copy is whole, or all others are complete.
	others := slices.DeleteFunc(d.nextHolders(), func(other volume.Holder) bool { return other == h })
	return slices.ContainsFunc(others, d.hasWholeVolume) || isTrueOfAll(others, d.hasItsShards)
}

// hasWholeVolume reports whether the node of h is up, and reports that copy as whole.
func (d *draft) hasWholeVolume(h volume.Holder) bool {
	r := d.vol.exactReport(h)
	return r != nil && d.isAlive(h) && r.Whole > 0
}

// hasItsShards reports whether the node of h is up, and h needs nothing from other copies: it has all its shards, has
// no damage that it cannot repair, and is not catching up.
func (d *draft) hasItsShards(h volume.Holder) bool {
	r := d.vol.exactReport(h)
	if r == nil || !d.isAlive(h) {
		return false
	}
	lacking := d.next.Coding.Shards(h.Copy) &^ r.Shards.Here
	isCatchingUp := !slices.Contains(d.next.InSync, h) && r.State != volume.CopyFailed
	return lacking == 0 && !r.Unrepairable && !isCatchingUp
}

// addShardHolder adds a joining copy that takes over the given shards from h, which may be noHolder. The new copy is on
// a node that fits, or else in another directory of h's node. h leaves the entry at once if it is bad and not needed.
//
// If the nodes that fit are busy, nothing changes yet. If none fits, an encoding that is still under way is reversed;
// in any other stage the shards are offered to the present holders.
func (d *draft) addShardHolder(h volume.Holder, shards uint32) {
	target, busy := d.chooseNodeForShards(h, shards)
	// A node fits only if the volume then survives the loss of any one holder. If h's other shards are also at
	// a second holder, too many may depend on that one. A new node that takes all shards of h relieves it.
	allOfH := shards | d.next.Coding.Shards(h.Copy)
	if target == nil && !busy && allOfH != shards {
		target, busy = d.chooseNodeForShards(h, allOfH)
		if target != nil {
			shards = allOfH
		}
	}
	switch {
	case busy: // a later round tries again
	case target != nil:
		d.joinWithShards(target, h, shards)
	case d.canMoveShardsWithinNode(h):
		d.next.Leaving = append(slices.Clip(d.next.Leaving), h)
		d.joinWithShards(d.byID[h.Node], h, shards)
	case d.next.Coding.Stage == volume.CodingBegun:
		d.reverseEncoding(h)
	default:
		d.giveShardsToHolders(h, shards)
	}
}

// canMoveShardsWithinNode reports whether h may move from a directory that is being drained to another one of its
// node. It may not during a conversion: while shards are being made, h may be the only copy to make them from.
func (d *draft) canMoveShardsWithinNode(h volume.Holder) bool {
	mover, canMove := d.findMoveWithinNode(nil) // nil: no node is ruled out
	return canMove && mover == h && isInShards(&d.next)
}

// reverseEncoding begins to decode the volume, because no node can make the shards of h in its place.
func (d *draft) reverseEncoding(h volume.Holder) {
	why := fmt.Sprintf("%s, and no other node can create its shards", d.whyShardsMove(h))
	if r := d.vol.exactReport(h); r != nil && r.State == volume.CopyFailed {
		d.giveUpCoding(why) // decodes, and also withdraws the request for shards, since a new attempt would fail too
	} else {
		d.beginDecoding(why)
	}
}

// joinWithShards adds a joining copy on target, which takes over these shards from h.
func (d *draft) joinWithShards(target *candidate, h volume.Holder, shards uint32) {
	d.addReason("%s", d.whyShardsMove(h))
	d.addReason("a new copy joins on node %s with the shards %v", target.ID, volume.ShardNumbers(shards))
	holders, parts := d.holdersAndParts()
	for i := range holders {
		if holders[i] == h && d.canDropBadCopy(h) {
			parts[i] = 0 // so setParts removes h from the entry
		}
	}
	d.setParts(holders, parts)
	d.addJoining(volume.Holder{Node: target.ID}, target, d.vol.bytesOfShards(shards))
	d.next.Coding.Parts = append(d.next.Coding.Parts, volume.Part{Shards: shards}) // for the new copy, which has no id yet
}

// chooseNodeForShards returns the node for a new copy that takes these shards in place of h; nil if there is none. The
// node must have no holder of the volume, other than an h that can be dropped. It must have room, and the volume must
// survive enough losses with it. busy means that nodes fit, but all are at their limit of joining copies.
func (d *draft) chooseNodeForShards(h volume.Holder, shards uint32) (best *candidate, busy bool) {
	holders, parts := d.partsWithout(h)
	shardLength := int64(0)
	if r := d.vol.reportFrom(d.next.Primary); r != nil {
		shardLength = r.Shards.Length
	}
	// h's own node comes first, unless h has failed there, as the next copy might. Then comes the node with the fewest
	// copies.
	isFirstChoice := func(s *candidate) bool {
		r := d.vol.reportFrom(s.ID)
		return s.ID == h.Node && (r == nil || r.State != volume.CopyFailed)
	}
	better := func(a, b *candidate) bool {
		return cmp.Or(
			trueFirst(isFirstChoice(a), isFirstChoice(b)),
			cmp.Compare(a.copies, b.copies),
			breakTie(d.next.Volume, a.ID, b.ID),
		) < 0
	}
	reserved := d.reservedNodes()                 // a new copy there would displace a stray copy with useful shards
	placedLater := d.unassignedShards() &^ shards // other shards without a holder, which a later step places
	for _, s := range d.all {
		staysHere := func(o volume.Holder) bool { return o.Node == s.ID && !(o == h && d.canDropBadCopy(h)) }
		taken := slices.ContainsFunc(holders, staysHere)
		if taken || slices.Contains(reserved, s.ID) || !d.mayHoldShards(s, &d.next) {
			continue
		}
		size := shardLength * int64(bits.OnesCount32(shards))
		if !d.fitsRebuild(s, size) || !d.survivesWith(holders, parts, s, shards, placedLater) {
			continue
		}
		if d.isBusy(s) {
			busy = true
		} else if best == nil || better(s, best) {
			best = s
		}
	}
	return best, busy && best == nil
}

// partsWithout returns the holders and the shards of each, as holdersAndParts does, but with no shards for h.
func (d *draft) partsWithout(h volume.Holder) (holders []volume.Holder, parts []uint32) {
	holders, parts = d.holdersAndParts()
	if i := slices.Index(holders, h); i >= 0 {
		parts[i] = 0
	}
	return holders, parts
}

// layoutOf returns the layout in which the holders have these parts, less the shards that they have lost. Holders with
// no shard left, or on an unknown node, are not in it. indexes has the index of each holder in the layout, or -1.
func (d *draft) layoutOf(holders []volume.Holder, parts []uint32) (l *shardLayout, indexes []int) {
	l = &shardLayout{data: d.next.Coding.Data, parity: d.next.Coding.Parity}
	for i, h := range holders {
		indexes = append(indexes, -1)
		if s, part := d.byID[h.Node], parts[i]&^d.lostShards(h); s != nil && part != 0 {
			indexes[i] = len(l.nodes)
			l.nodes = append(l.nodes, s)
			l.parts = append(l.parts, part)
		}
	}
	return l, indexes
}

// survivesWith reports whether the volume survives enough losses if the holders have these parts, and the node s has
// these shards. Each of the shards placedLater counts as if a further node, in a data center of its own, had it.
func (d *draft) survivesWith(holders []volume.Holder, parts []uint32, s *candidate, shards, placedLater uint32) bool {
	l, _ := d.layoutOf(holders, parts)
	l.nodes, l.parts = append(l.nodes, s), append(l.parts, shards)
	for shard := range eachShard(placedLater) {
		imagined, name := new(candidate), fmt.Sprint("for shard ", shard)
		imagined.ID, imagined.DataCenter = volume.NodeID(name), name
		l.nodes, l.parts = append(l.nodes, imagined), append(l.parts, shard)
	}
	return l.resolveDuplicates(d.placementOfShards())
}

// placementOfShards returns the placement whose losses the shards must survive. After a change of the replication to
// more copies, that is the former placement, until the shards have been spread for the new one.
func (d *draft) placementOfShards() volume.Placement {
	if was := d.next.Before; was != nil && was.Copies() < d.next.Spec.Placement.Copies() {
		return *was
	}
	return d.next.Spec.Placement
}

// survives reports whether the shards survive enough losses if the holders have these parts. A shard that several
// holders have counts for only one of them.
func (d *draft) survives(holders []volume.Holder, parts []uint32) bool {
	l, _ := d.layoutOf(holders, parts)
	return l.resolveDuplicates(d.placementOfShards())
}

// giveShardsToHolders assigns these shards of h to present holders that are in sync, live and staying, and never had
// them. A holder may pass one of its own shards on to make room. Nothing changes unless every shard finds a place such
// that the volume survives enough losses.
func (d *draft) giveShardsToHolders(h volume.Holder, shards uint32) {
	holders, parts := d.holdersAndParts()
	final := slices.Clone(parts) // the shards of each holder once all is done
	for i, o := range holders {
		final[i] &^= d.lostShards(o)
		if o == h && d.partNeedsReplacement(h) {
			final[i] = 0
		}
	}
	canTake := func(i int, bit uint32) bool {
		o := holders[i]
		neverHadIt := (parts[i]|d.lostShards(o))&bit == 0
		return neverHadIt && !d.partNeedsReplacement(o) && d.isLive(o) && slices.Contains(d.next.InSync, o) &&
			d.fitsRebuild(d.byID[o.Node], d.vol.shardLength())
	}
	for bit := range eachShard(shards) {
		if placed := d.placeShard(holders, final, bit, canTake); !placed { // it adds the shard to final
			return
		}
	}
	for i := range holders { // each keeps its old shards too, until the new holders have built theirs
		if added := final[i] &^ parts[i]; added != 0 {
			d.byID[holders[i].Node].incoming += d.vol.bytesOfShards(added)
		}
		parts[i] |= final[i]
		if holders[i] == h && d.canDropBadCopy(h) {
			parts[i] = 0 // so setParts removes h from the entry
		}
	}
	d.addReason("%s", d.whyShardsMove(h))
	d.addReason("other copies take over the shards")
	d.setParts(holders, parts)
}

// placeShard adds one shard, given as a bit, to the part of a holder in final, such that the volume survives enough
// losses. It returns false if no holder will do. The holders with the fewest shards are tried first. If one would then
// have too many, it tries to pass one of its others on to a second holder. canTake says whether the holder with an
// index may get a shard.
func (d *draft) placeShard(holders []volume.Holder, final []uint32, bit uint32, canTake func(int, uint32) bool) bool {
	order := fewestShardsFirst(final)
	for _, taker := range order {
		if !canTake(taker, bit) {
			continue
		}
		final[taker] |= bit
		if d.survives(holders, final) {
			return true
		}
		for _, second := range order {
			for passed := range eachShard(final[taker] &^ bit) {
				if second == taker || !canTake(second, passed) {
					continue
				}
				secondHad := final[second]
				final[taker] &^= passed
				final[second] |= passed
				if d.survives(holders, final) {
					return true
				}
				final[taker] |= passed // undo
				final[second] = secondHad
			}
		}
		final[taker] &^= bit // undo
	}
	return false
}

// fewestShardsFirst returns the indexes of parts, sorted by the number of shards in each.
func fewestShardsFirst(parts []uint32) []int {
	order := make([]int, len(parts))
	for i := range order {
		order[i] = i
	}
	sortByShards(order, parts)
	return order
}

// sortByShards sorts indexes of parts, those with the fewest shards first.
func sortByShards(indexes []int, parts []uint32) {
	shards := func(i int) int { return bits.OnesCount32(parts[i]) }
	slices.SortStableFunc(indexes, func(a, b int) int { return cmp.Compare(shards(a), shards(b)) })
}

// lowestShard returns the bit of the shard with the lowest number.
func lowestShard(shards uint32) uint32 { return shards & -shards }

func eachShard(shards uint32) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for rest := shards; rest != 0; rest &= rest - 1 {
			if !yield(lowestShard(rest)) {
				return
			}
		}
	}
}

// mayTakeShardsOf reports whether s may take the place of h, with its shards of vol.
func (p *planner) mayTakeShardsOf(s *candidate, vol *Volume, h volume.Holder) bool {
	d := p.draftOf(vol)
	holders, parts := d.partsWithout(h)
	return !volume.HasNode(holders, s.ID) && p.mayHoldShards(s, vol.Entry) &&
		d.survivesWith(holders, parts, s, vol.Entry.Coding.Shards(h.Copy), 0)
}
