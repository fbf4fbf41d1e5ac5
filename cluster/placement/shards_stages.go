package placement

import (
	"cmp"
	"fmt"
	"slices"

	"weedd/volume"
)

// finishCodingStage ends the current stage of a conversion if that is complete. Encoding (CodingBegun) ends once all
// holders have their shards, and is reversed if a node cannot create them. Decoding (CodingPlain) ends once the chosen
// copies are whole: these stay, one of them as the primary, and all other copies leave the entry.
func (d *draft) finishCodingStage() {
	switch d.next.Coding.Stage {
	case volume.CodingBegun:
		d.finishEncoding()
	case volume.CodingPlain:
		d.finishDecoding()
	}
}

// finishEncoding ends the stage CodingBegun once every holder has confirmed all its shards. If one reports that it
// cannot create them, the encoding is given up instead.
func (d *draft) finishEncoding() {
	c, e := d.next.Coding, d.vol.Entry
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		if trouble := d.codingError(h); trouble != "" {
			d.giveUpCoding(fmt.Sprintf("node %s cannot create its shards: %s", h.Node, trouble))
			return
		}
	}
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		if part := c.Shards(h.Copy); d.confirmedShards(h)&part != part {
			return // it still lacks some of its shards
		}
	}
	c.Stage = volume.CodingDone
	d.endRequestForShards()
	d.addReason("all its shards are complete")
}

// finishDecoding takes the volume out of its shards once all chosen copies are whole. Only these stay in the entry.
func (d *draft) finishDecoding() {
	c, e := d.next.Coding, d.vol.Entry
	var whole []volume.Holder
	for _, h := range e.InSync {
		if d.staysWhole(h) && slices.Contains(c.Whole, h.Copy) {
			whole = append(whole, h)
		}
	}
	if len(whole) < len(c.Whole) { // some have yet to become whole
		return
	}
	// Fewer whole copies than the placement wants will do if no other copy is in sync. A repair adds more later.
	if len(whole) < d.next.Wholes() && len(whole) != len(e.InSync) {
		return
	}
	if !volume.HasNode(whole, d.next.Primary) {
		successor, _ := d.choosePrimary(whole, "") // no node is excluded
		d.makePrimary(successor)
	}
	d.next.InSync, d.next.Joining, d.next.Coding = whole, nil, nil
	d.addReason("enough whole copies are rebuilt")
}

// staysWhole reports whether h is live, has the whole volume, and is not about to shed it. A report's Whole is the
// version of the entry by which the copy stays whole, so it must be the present one.
func (d *draft) staysWhole(h volume.Holder) bool {
	r := d.vol.exactReport(h)
	return r != nil && r.Whole >= d.vol.Entry.Version && d.isLive(h)
}

// cancelCoding ends an encoding whose primary cannot make its shards, and that has too few copies in sync for
// giveUpCoding. The volume continues with the copies that are still whole, and a repair adds more.
func (d *draft) cancelCoding() (Step, bool) {
	e := d.vol.Entry
	primary, _, _ := e.Holder(e.Primary)
	isStuck := e.Coding.Stage == volume.CodingBegun && d.codingError(primary) != ""
	if !isStuck || !d.staysWhole(primary) {
		return Step{}, false
	}
	if slices.ContainsFunc(slices.Concat(e.InSync, e.Joining), d.mayYetProveWhole) {
		return Step{}, false
	}
	leaves := func(h volume.Holder) bool { return !d.staysWhole(h) }
	d.next.InSync = slices.DeleteFunc(d.next.InSync, leaves)
	d.next.Joining = slices.DeleteFunc(d.next.Joining, leaves)
	d.next.Coding = nil
	d.endRequestForShards()
	d.addReason("node %s cannot create its shards: %s", primary.Node, d.codingError(primary))
	d.addReason("it continues with its whole copies")
	s, _ := d.toStep()
	s.Change.CancelCoding = true
	return s, true
}

// mayYetProveWhole reports whether h is worth waiting for, because a later report may show that its copy is whole. A
// holder that is down is waited for as long as a repair would.
func (d *draft) mayYetProveWhole(h volume.Holder) bool {
	if !d.isAlive(h) {
		return !d.isOverdue(h)
	}
	if !d.isLive(h) || d.staysWhole(h) { // it has shown what it is
		return false
	}
	r := d.vol.exactReport(h)
	return r == nil || r.Whole > 0 // it has not reported, or was whole by an earlier version of the entry
}

// endRequestForShards removes an operator's mark for shards. The mark stays while the shards are being made,
// so that a conversion which was reversed begins again.
func (d *draft) endRequestForShards() {
	if d.next.Form == volume.FormShards {
		d.next.Form = ""
	}
}

// giveUpCoding reverses a conversion into shards that would fail again at once. It also removes the operator's
// mark, which would start it again.
func (d *draft) giveUpCoding(why string) {
	if cannot := d.beginDecoding(why); cannot == "" {
		d.endRequestForShards()
	}
}

// beginDecoding begins to take a volume out of its shards: it chooses the copies that become
// whole again. If that has to wait, it returns the reason.
func (d *draft) beginDecoding(why string) (cannot string) {
	whole := d.chooseWholeCopies()
	if whole == nil {
		return fmt.Sprintf("%s; the conversion waits until %s %s in sync on nodes that placement %s allows", why,
			volume.Count(d.next.Wholes(), "copy"), volume.Agree(d.next.Wholes(), "is", "are"), d.next.Spec.Placement)
	}
	d.next.Coding.Stage, d.next.Coding.Whole = volume.CodingPlain, whole
	d.addReason("%s", why)
	return ""
}

// replaceWholeCopies chooses anew which copies of a volume that is being decoded become whole. It does so if too few
// are chosen, or if a chosen copy is bad, is down and due for replacement, or reports that it cannot decode.
func (d *draft) replaceWholeCopies() {
	c := d.next.Coding
	if c.Stage != volume.CodingPlain {
		return
	}
	if whole := d.chooseWholeCopies(); len(c.Whole) < d.next.Wholes() && whole != nil {
		c.Whole = whole
		d.addReason("a copy chosen to become whole is gone; another one replaces it")
		return
	}
	for _, h := range d.nextHolders() {
		givenUp := d.vol.isBad(h) || !d.isAlive(h) && d.partNeedsReplacement(h)
		hopeless := givenUp || d.codingError(h) != ""
		if !slices.Contains(c.Whole, h.Copy) || d.canBecomeWhole(h) || !hopeless {
			continue // h was not chosen, or may still become whole
		}
		whole := d.chooseWholeCopies()
		if whole != nil && !slices.Equal(whole, c.Whole) && (givenUp || d.haveRoomToDecode(whole)) {
			c.Whole = whole
			d.addReason("node %s cannot rebuild a whole copy; another node will", h.Node)
		}
		return // the new choice covers all copies, so one attempt is enough
	}
}

// haveRoomToDecode reports whether each of these copies is whole already, or has the room to become whole. Otherwise a
// decoding would only pass from one full disk to the next.
func (d *draft) haveRoomToDecode(copies []volume.CopyID) bool {
	neededBytes := 2 * d.next.Coding.End // a node demands room for the whole copy, and for its compaction
	for _, h := range d.next.InSync {
		r := d.vol.exactReport(h)
		if !slices.Contains(copies, h.Copy) || r == nil || r.Whole > 0 {
			continue
		}
		if disk, isKnown := d.diskOfCopy(d.vol, h); isKnown && roomAboveMinimum(disk) < neededBytes {
			return false
		}
	}
	return true
}

func (d *draft) codingError(h volume.Holder) string {
	if r := d.vol.exactReport(h); r != nil {
		return r.CodingErr
	}
	return ""
}

// canBecomeWhole reports whether h may be one of the copies that become whole again. It must be in sync, live
// and staying. A copy that reports an error in its coding is ruled out, unless it failed to make its shards
// and is still whole.
func (d *draft) canBecomeWhole(h volume.Holder) bool {
	if !slices.Contains(d.next.InSync, h) || !d.isLive(h) || d.isLeaving(d.vol, h) {
		return false
	}
	return d.codingError(h) == "" || d.next.Coding.Stage == volume.CodingBegun && d.vol.exactReport(h).Whole > 0
}

// chooseWholeCopies chooses the copies that become whole when a volume leaves its shards; nil
// if too few fit its placement. It prefers those that are still whole, then those with the most
// free space.
func (d *draft) chooseWholeCopies() []volume.CopyID {
	isRuledOut := func(h volume.Holder) bool { return !d.canBecomeWhole(h) }
	eligible := slices.DeleteFunc(slices.Clone(d.next.InSync), isRuledOut)
	slices.SortFunc(eligible, func(a, b volume.Holder) int {
		return cmp.Or(-cmp.Compare(d.wholeCopyRank(a), d.wholeCopyRank(b)), breakTie(d.next.Volume, a.Node, b.Node))
	})
	var ids []volume.CopyID
	for _, h := range d.firstFittingCopies(eligible) {
		ids = append(ids, h.Copy)
	}
	slices.Sort(ids)
	return ids
}

// firstFittingCopies chooses the copies that get the whole volume back when it leaves its shards. It returns the first
// combination of the given ones that has the needed number, on nodes that the volume's placement allows; nil if there
// is none. While the replication is being changed any nodes will do, because markMisplacedCopies moves them later.
// Shards may lie in more racks than copies would. If no holders fit for that reason, any will do that survive as much.
func (d *draft) firstFittingCopies(among []volume.Holder) []volume.Holder {
	p, count := d.next.Spec.Placement, d.next.Wholes()
	fits := func(copies []volume.Holder) bool {
		return isChangingReplication(&d.next) || d.fitsPlacement(p, volume.NodesOf(copies))
	}
	if firstCombination(nil, d.nextHolders(), count, fits) == nil {
		fits = func(copies []volume.Holder) bool { return len(copies) < count || d.areSpreadEnough(p, copies) }
	}
	return firstCombination(nil, among, count, fits)
}

// firstCombination adds holders of rest to chosen until there are count, and each addition fits. It returns nil if it cannot.
func firstCombination(chosen, rest []volume.Holder, count int, fits func([]volume.Holder) bool) []volume.Holder {
	if len(chosen) == count {
		return chosen
	}
	for i, h := range rest {
		with := append(slices.Clip(chosen), h)
		if !fits(with) {
			continue
		}
		if all := firstCombination(with, rest[i+1:], count, fits); all != nil {
			return all
		}
	}
	return nil
}

// areSpreadEnough reports whether copies on nodes that are up lie in as many data centers and racks as p asks for.
func (c *candidates) areSpreadEnough(p volume.Placement, copies []volume.Holder) bool {
	otherDCs, otherRacks, _ := p.Digits()
	dcs, racks := map[string]bool{}, map[zone]bool{}
	for _, h := range copies {
		s := c.byID[h.Node]
		dcs[s.DataCenter], racks[s.zone()] = true, true
	}
	return len(dcs) > otherDCs && len(racks) > otherDCs+otherRacks
}

// wholeCopyRank ranks a copy for chooseWholeCopies; higher is better. A copy that is still whole ranks above
// all others, which rank by the free bytes on their disks.
func (d *draft) wholeCopyRank(h volume.Holder) uint64 {
	r := d.vol.exactReport(h)
	if r == nil {
		return 0
	}
	if r.Whole > 0 {
		return 1 << 63
	}
	return d.freeBytes(h)
}

// freeBytes returns the free bytes in the directory of h, which must have been reported. They stay below the rank that
// wholeCopyRank gives to a whole copy.
func (d *draft) freeBytes(h volume.Holder) uint64 {
	for _, disk := range d.byID[h.Node].Disks {
		if disk.Dir == d.vol.exactReport(h).Dir {
			return min(disk.FreeB, 1<<63-1)
		}
	}
	return 0
}
