package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"weedd/volume"
)

const (
	// superBlockSize is the length of a .dat without records.
	superBlockSize = 8
	// emptyProofTimeout is how long the copies of a closed volume have to prove that they are empty.
	emptyProofTimeout = 10 * time.Second
	// firstUseGrace is how long a new volume is kept for the upload that it was made for.
	firstUseGrace = 10 * time.Second
)

// shouldReopen reports whether vol is full, but has shrunk in a compaction and can take new files
// again. A quarter of the limit must be free, so that it stays open for a while.
func (p *planner) shouldReopen(vol *Volume) bool {
	e := vol.Entry
	wasCompacted := e.Generation > 0
	staysClosed := e.Adopted() || e.Coding != nil || e.Form == volume.FormShards
	if e.State != volume.StateFull || !wasCompacted || staysClosed || p.goesIntoShardsInstead(vol) {
		return false
	}
	h, _, _ := e.Holder(e.Primary)
	r := vol.exactReport(h)
	if r == nil || r.State != volume.CopyHealthy || r.Generation != e.Generation {
		return false
	}
	hasQuarterFree := r.Size <= p.sizeLimit(vol)/4*3
	return hasQuarterFree && vol.farFromExpiry() && p.spaceForNewFiles(vol) == spaceAvailable
}

func (vol *Volume) isEmptyCopy(h volume.Holder) bool {
	r := vol.exactReport(h)
	return r != nil && !vol.isBad(h) && r.Size == superBlockSize && r.Generation == vol.Entry.Generation
}

// allCopiesEmpty reports whether all the copies that vol should have are in sync and empty.
func (vol *Volume) allCopiesEmpty() bool {
	e := vol.Entry
	hasAllCopies := len(e.Joining) == 0 && len(e.InSync) >= e.Spec.Placement.Copies()
	return hasAllCopies && isTrueOfAll(e.InSync, vol.isEmptyCopy)
}

// closedAsEmpty reports whether vol was closed because it is empty, not because its files expired.
func (vol *Volume) closedAsEmpty() bool {
	e := vol.Entry
	h, _, _ := e.Holder(e.Primary)
	return e.State == volume.StateExpired && (e.Spec.TTL.IsZero() || vol.isEmptyCopy(h))
}

// emptyTransition says what follows for a volume that FreeSlots has closed. The volume is deleted (remove) once every
// copy reports that it is empty in the epoch that accepts no writes. Earlier reports prove nothing, because a write may
// have followed them. While that proof may still come, the state stays and why is "". After that the volume is put back
// into use, in the state next.
func (vol *Volume) emptyTransition() (next volume.State, remove bool, why string) {
	e := vol.Entry
	earlier := func(c Copy) bool { return c.Report.Epoch != e.Epoch }
	switch {
	case vol.allCopiesEmpty() && vol.primaryStoppedWrites() && !slices.ContainsFunc(vol.Copies, earlier):
		return e.State, true, "it is empty, and another volume needs its slots"
	case vol.InStateFor < emptyProofTimeout && vol.size() <= superBlockSize: // the proof may still come
		return e.State, false, ""
	case e.Adopted(): // it gets no new file ids (rule R15)
		next = volume.StateFull
	default:
		next = volume.StateOpen
	}
	return next, false, "not all of its copies have confirmed that they are empty"
}

// FreeSlots frees slots for one volume of req, which does not fit now. It returns steps that
// close as few empty volumes as it takes; Reconcile deletes those. It returns no steps and true
// if enough slots are about to be free, and false if empty volumes would not help. now is
// the masters' time.
func FreeSlots(v View, req GrowRequest, now time.Time) (steps []Step, helps bool) {
	actual := candidatesAfterDeletes(v)
	if _, err := actual.chooseNodes(req); err == nil {
		return nil, true
	}
	// The nodes are chosen on a second count, as if all empty volumes were gone. Then only the volumes whose slots these
	// nodes need are closed, and each is taken off the actual count.
	withoutEmpty := candidatesAfterDeletes(v)
	deletable := withoutEmpty.deletableEmptyVolumes(v, now)
	for _, vol := range deletable {
		withoutEmpty.releaseSlots(vol)
	}
	chosenNodes, err := withoutEmpty.chooseNodes(req)
	if err != nil {
		return nil, false
	}
	freesNeededSlot := func(c Copy) bool {
		s := actual.byID[c.Node]
		needsSlot := slices.Contains(chosenNodes, c.Node) && !s.hasFreeSlot(req.Spec.Disk)
		return needsSlot && c.Report.Spec.Disk == req.Spec.Disk && s.dirUsable(c.Report.Dir)
	}
	for _, vol := range deletable {
		if slices.ContainsFunc(vol.Copies, freesNeededSlot) {
			actual.releaseSlots(vol)
			steps = append(steps, closeEmptyStep(vol, req.Spec.Collection))
		}
	}
	return steps, true
}

// closeEmptyStep closes an empty volume, whose slots a new one of the collection needs.
func closeEmptyStep(vol *Volume, collection string) Step {
	d := &draft{vol: vol, next: *vol.Entry, renew: true}
	d.next.State = volume.StateExpired // it accepts no writes then, and emptyTransition deletes it
	d.addReason("it is empty, and a new volume%s needs its slots", inCollection(collection))
	s, _ := d.toStep()
	return s
}

func inCollection(name string) string {
	if name == "" {
		return ""
	}
	return fmt.Sprintf(" of collection %q", name)
}

// candidatesAfterDeletes returns the load of the nodes, with the slots of volumes that are being deleted
// counted as free.
func candidatesAfterDeletes(v View) *candidates {
	c := newCandidates(v)
	for _, s := range v.Strays {
		if s.Deleted && !s.Report.IsForeign() {
			c.releaseSlot(Copy{s.Node, s.Report})
		}
	}
	for vol := range v.eachVolume {
		if vol.closedAsEmpty() && vol.allCopiesEmpty() {
			c.releaseSlots(vol)
		}
	}
	return c
}

// deletableEmptyVolumes lists the empty volumes that may be deleted to free their slots. The open ones come last.
func (c *candidates) deletableEmptyVolumes(v View, now time.Time) (spare []*Volume) {
	hasStray := map[volume.ID]bool{} // files that no entry names may hold data
	for _, s := range v.Strays {
		hasStray[s.Report.Volume] = true
	}
	isOnReadyNode := func(h volume.Holder) bool { return c.byID[h.Node] != nil && c.byID[h.Node].Ready }
	for vol := range v.eachVolume {
		e := vol.Entry
		isKnownEmpty := vol.allCopiesEmpty() && isTrueOfAll(e.InSync, isOnReadyNode) && !hasStray[e.Volume]
		// A volume created a moment ago is kept for the upload that asked for it. A compacted one has had that.
		awaitsUpload := e.Generation == 0 && now.Sub(time.Unix(e.Born, 0)).Abs() <= firstUseGrace
		if isKnownEmpty && e.Coding == nil && e.State.Changeable() && !e.Unsure && !awaitsUpload {
			spare = append(spare, vol)
		}
	}
	isOpen := func(vol *Volume) bool { return vol.Entry.State == volume.StateOpen }
	slices.SortFunc(spare, func(a, b *Volume) int {
		return cmp.Or(falseFirst(isOpen(a), isOpen(b)), cmp.Compare(a.Entry.Volume, b.Entry.Volume))
	})
	return spare
}

func (c *candidates) releaseSlots(vol *Volume) {
	for _, held := range vol.Copies {
		c.releaseSlot(held)
	}
}

func (c *candidates) releaseSlot(held Copy) {
	if s := c.byID[held.Node]; s != nil && s.dirUsable(held.Report.Dir) {
		s.freeSlots[held.Report.Spec.Disk]++
	}
}

func (s *candidate) dirUsable(dir string) bool {
	return slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool { return d.Dir == dir && s.dirTakesData(d) })
}
