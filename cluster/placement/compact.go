package placement

import (
	"cmp"
	"slices"

	"weedd/volume"
)

// GarbageShare returns the share of a volume's bytes that replaced and deleted files take, from
// 0 to 1, as its primary reports it.
func (vol *Volume) GarbageShare() float64 {
	r := vol.reportFrom(vol.Entry.Primary)
	if r == nil || r.Size <= 0 {
		return 0
	}
	return min(float64(r.DeletedB)/float64(r.Size), 1)
}

// HasDeadDamage reports whether the primary has a damaged record that no copy can repair and no file needs. A
// compaction removes such a record, but is of no use while a file needs another damaged record. Then it returns false.
func (vol *Volume) HasDeadDamage() bool {
	r := vol.reportFrom(vol.Entry.Primary)
	return r != nil && r.DeadDamage > 0 && r.BadFiles == "" && r.Generation == vol.Entry.Generation
}

// hasUnnamedDamage reports whether the primary has damage that no copy can repair, and that is not known to be in any
// one file. The operator has nothing to delete, so only a compaction ends the report (limit 17).
func (vol *Volume) hasUnnamedDamage() bool {
	r := vol.reportFrom(vol.Entry.Primary)
	return r != nil && r.Damaged > 0 && r.BadFiles == ""
}

// joinsAwaitCompaction reports whether new copies of vol cannot catch up before it is compacted. That is so if it has a
// damaged record that no file needs, and some node runs a build that cannot copy such a record.
func (c *candidates) joinsAwaitCompaction(vol *Volume) bool {
	return vol.HasDeadDamage() && slices.ContainsFunc(c.all, func(s *candidate) bool { return s.RefusesDamage })
}

// mustCompactFirst reports whether the volume gets no new copies until a compaction has removed a damaged record. That
// is not so while a holder may still come back, because its copy may repair the record.
func (d *draft) mustCompactFirst() bool {
	mayReturn := func(h volume.Holder) bool { return !d.isAlive(h) && !d.willNotReturn(d.vol, h) }
	return d.joinsAwaitCompaction(d.vol) && !slices.ContainsFunc(d.nextHolders(), mayReturn)
}

// clearWayForCompaction removes the copies that would hold up the compaction of a damaged record. These are the copies
// in sync that count as lost, if enough others are left, and the joining copies, which cannot get past that record.
func (d *draft) clearWayForCompaction() {
	isLost := func(h volume.Holder) bool { return d.willNotReturn(d.vol, h) }
	left := slices.DeleteFunc(slices.Clone(d.next.InSync), isLost)
	if len(left) < len(d.next.InSync) && len(left) >= d.next.MinCopies() {
		d.next.InSync = left
		d.addReason("a compaction has to remove a damaged record, and cannot wait for copies that count as lost")
	}
	d.next.Joining = slices.DeleteFunc(d.next.Joining, func(h volume.Holder) bool {
		if d.vol.contests(h) { // it has committed bytes that the primary lacks
			return false
		}
		d.addReason("the copy on node %s cannot catch up until a compaction has removed a damaged record", h.Node)
		return true
	})
}

// Compactable lists the volumes that have at least that share of garbage and may be compacted now, those with the most
// garbage first. A volume may be compacted only with all its copies in sync and well, because a copy that misses a
// compaction has to be copied whole (rule R13). Some damaged volumes need no garbage, see wantsCompaction. A volume
// that HasDeadDamage may also lack copies.
func Compactable(v View, share float64) []Volume {
	s := newCandidates(v)
	awaitsDrop := map[volume.ID]bool{}
	for _, c := range v.Strays {
		isFormerCopy := !c.Report.IsForeign() && !c.EarlierLife // neither SeaweedFS's, nor from before a restore
		if s.isNodeAlive(c.Node) && isFormerCopy && c.Report.State == volume.CopyHealthy {
			awaitsDrop[c.Report.Volume] = true
		}
	}
	var out []Volume
	for vol := range v.eachVolume {
		if vol.wantsCompaction(share, awaitsDrop) && vol.allCopiesStable(s) {
			out = append(out, *vol)
		}
	}
	slices.SortFunc(out, func(a, b Volume) int {
		return cmp.Or(-cmp.Compare(a.GarbageShare(), b.GarbageShare()), cmp.Compare(a.Entry.Volume, b.Entry.Volume))
	})
	return out
}

// wantsCompaction reports whether vol should be compacted now, because of damage or at least that share of garbage.
// awaitsDrop has the volumes with a former copy that has yet to be dropped.
func (vol *Volume) wantsCompaction(share float64, awaitsDrop map[volume.ID]bool) bool {
	switch {
	case vol.HasDeadDamage(): // new copies and drops may wait for this compaction, so it waits for neither
		return true
	case awaitsDrop[vol.Entry.Volume]: // the former copy could not be compared with the new files, and would be set aside
		return false
	case share == 0 && vol.hasUnnamedDamage(): // only a compaction ends that damage, so it needs no garbage
		return true
	}
	return vol.GarbageShare() > 0 && vol.GarbageShare() >= share
}

// allCopiesStable reports whether a plain, writable volume has all its copies in sync, alive,
// healthy and in the present epoch, with none joining or compacting.
func (vol *Volume) allCopiesStable(s *candidates) bool {
	e := vol.Entry
	lacksCopies := len(e.InSync) < e.Spec.Placement.Copies() && !vol.HasDeadDamage() // with such damage it may get none
	if e.Unsure || e.Coding != nil || !e.State.Changeable() || len(e.Joining) > 0 || lacksCopies {
		return false
	}
	for _, h := range e.InSync {
		if !s.isAlive(h) || !vol.isHealthy(h) {
			return false
		}
		if r := vol.reportFrom(h.Node); r.Epoch != e.Epoch || r.Generation != e.Generation || r.Compacting {
			return false
		}
	}
	return vol.reportFrom(e.Primary).Leads
}
