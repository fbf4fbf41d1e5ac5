package placement

import (
	"slices"

	"weedd/volume"
)

// isFrozen reports whether the disk of copy h accepts no writes, and can still be read. Such a
// copy counts as failed, but only for as long as that lasts.
func (vol *Volume) isFrozen(h volume.Holder) bool {
	r := vol.exactReport(h)
	return r != nil && r.Frozen
}

// moveFrozenCopy rescues a volume that has no copy that can lead, but a copy in sync on a read-only disk. Its node
// fills a joining copy in another directory from the old files. The frozen copy is marked as leaving. It also becomes
// the primary, because only a primary may ask for a copy to be added (rule R9).
func (d *draft) moveFrozenCopy() {
	e := &d.next
	isUpAndFrozen := func(h volume.Holder) bool { return d.isAlive(h) && d.vol.isFrozen(h) }
	primary, _, _ := e.Holder(e.Primary)
	if isUpAndFrozen(primary) && d.movesWithin(e.Primary) { // the rescue is under way
		return
	}
	for _, h := range e.InSync {
		if !isUpAndFrozen(h) {
			continue
		}
		if !d.movesWithin(h.Node) {
			s := d.byID[h.Node]
			disk := d.diskTypeOf(s, e)
			if !s.hasFreeSlot(disk) || !s.hasFreeBytes(disk, d.vol.exactReport(h).Size) || d.isBusy(s) {
				continue
			}
			s.freeSlots[disk]--
			s.joining++
			e.Joining = append(e.Joining, volume.Holder{Node: h.Node})
		}
		e.Primary = h.Node
		if !slices.Contains(e.Leaving, h) {
			e.Leaving = append(slices.Clip(e.Leaving), h)
		}
		d.addReason("no copy can lead, so the one on node %s moves off its read-only disk", h.Node)
		return
	}
}

// movesWithin reports whether a copy is joining beside the one that node has in sync.
func (d *draft) movesWithin(node volume.NodeID) bool {
	_, hasSuccessor := d.next.Successor(node)
	return hasSuccessor
}
