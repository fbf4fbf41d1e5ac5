package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"weedd/volume"
)

// A store that is short of room frees it in this order: it puts full volumes into shards, rewrites
// volumes with garbage, and then those with little garbage. Last it closes open volumes, so that they go into shards.
// That is cheap, but leaves small volumes, which stay for good.

const (
	// maxOpen is how many volumes of a spec that goes into shards may take new files, or wait for the room to do so.
	maxOpen = 12
	// maxOpenWhenTight is up to how many of them large compacted volumes open again in a tight store.
	maxOpenWhenTight = 4
)

// RoomWork is the work that frees room on pressed disks.
type RoomWork struct {
	Running []volume.ID // volumes that are being put into shards, or compacted
	Codes   bool        // volumes are being put into shards, or are about to be
	// Lenders are the nodes on which shards take the room that is kept for a compaction.
	Lenders []volume.NodeID
	// Close has the steps that close open volumes, which then go into shards.
	Close []Step

	// UploadRoom is how many bytes of uploads fit now, on the disks of type Disk. It is set if IsComing.
	UploadRoom int64
	Disk       volume.DiskType
	IsTight    bool
	// RewriteGain is what uploads may take for each rewrite, if one is running whose copies will need shards at once.
	RewriteGain int64
	rewrites    bool // such a rewrite is due
}

// IsComing reports whether the work is about to free room.
func (w RoomWork) IsComing() bool { return len(w.Running) > 0 || w.Codes || w.rewrites }

// PlanRoom finds the work that frees room on disks that are short of it, and says how many bytes of uploads fit
// meanwhile. It also closes open volumes, which then go into shards, if there are too many or nothing else frees room.
// deletedBytes returns the size of the deleted objects, which are about to become garbage of their volumes.
func PlanRoom(v View, settings Settings, code CodeSettings, deletedBytes func() int64) (w RoomWork) {
	p := newPlanner(v, settings)
	var leading *Volume // a volume of that work
	hasGarbage := false // that will be worth a rewrite before the store is full
	isCompacting := func(r *volume.CopyReport) bool { return r.Compacting }
	for vol := range v.eachVolume {
		if !p.isPressed(vol) {
			continue
		}
		switch {
		case vol.anyReport(vol.Entry.InSync, isCompacting) && p.hasLivePrimary(vol):
			w.Running = append(w.Running, vol.Entry.Volume)
			w.RewriteGain = max(w.RewriteGain, p.rewriteGain(vol))
		case p.isBeingCoded(vol):
			w.Running = append(w.Running, vol.Entry.Volume)
			w.Codes = true
			w.Lenders = append(w.Lenders, p.lendersTo(vol)...)
		case !w.Codes && p.isQueuedForShards(vol, code): // the check is costly, and one such volume is enough
			w.Codes = true
		case !w.rewrites && p.mayRecode(vol, code) && p.canRecode(vol): // here too, one that is due is enough
			hasGarbage = true
			w.rewrites = p.isWorthRecoding(vol, code)
		default:
			continue
		}
		leading = cmp.Or(leading, vol)
	}
	for _, open := range p.openByKind(v, code) {
		closed := p.closeSurplus(open, code)
		if len(closed) == 0 && !w.IsComing() && !hasGarbage {
			closed = p.closeForRoom(open, code, deletedBytes)
			w.Codes, leading = len(closed) > 0, open[0]
		}
		w.Close = append(w.Close, closed...)
	}
	if w.IsComing() {
		room := p.uploadRoomFor(leading.Entry.Spec)
		w.UploadRoom, w.Disk, w.IsTight = room.bytes, leading.Entry.Spec.Disk, room.isTight()
	}
	return w
}

// isBeingCoded reports whether vol is making its shards, or its holders are about to shed their whole copies.
func (p *planner) isBeingCoded(vol *Volume) bool {
	switch e := vol.Entry; {
	case e.Coding == nil || e.Coding.Stage == volume.CodingPlain:
		return false
	case e.Coding.Stage == volume.CodingBegun:
		return !p.conversionHalted(vol)
	}
	isStillWhole := func(r *volume.CopyReport) bool { return r.Whole > 0 }
	return vol.anyReport(vol.Entry.InSync, isStillWhole) && p.shardsNeedNothing(vol)
}

// isQueuedForShards reports whether a plain volume goes into shards as soon as its turn comes.
func (p *planner) isQueuedForShards(vol *Volume, code CodeSettings) bool {
	isPlainAndFull := vol.Entry.Coding == nil && vol.Entry.State == volume.StateFull
	if !isPlainAndFull || !p.mayConvert(vol, code) || code.isTooSoon(vol) {
		return false
	}
	_, blocker := p.planConversion(vol, code)
	return !blocker.blocks() || blocker.passing
}

// hasQueueForShards reports whether some volume is on its way into shards or out of them, or is about to be.
func (p *planner) hasQueueForShards(code CodeSettings) bool {
	for vol := range p.view.eachVolume {
		isAdvancing := vol.isConverting() && !p.conversionHalted(vol)
		if isAdvancing || p.isBeingCoded(vol) || p.isQueuedForShards(vol, code) {
			return true
		}
	}
	return false
}

// lendersTo lists the nodes of vol on which the incoming shards will use up some of the room that a disk keeps free for
// a compaction (KeptB). Such a node lends that room to the shards.
func (p *planner) lendersTo(vol *Volume) (nodes []volume.NodeID) {
	for _, h := range slices.Concat(vol.Entry.InSync, vol.Entry.Joining) {
		s := p.byID[h.Node]
		lends := func(d volume.DiskReport) bool {
			return s.hasWorkingDir(d) && roomAboveMinimum(d)-s.incoming < int64(d.KeptB)
		}
		if s != nil && slices.ContainsFunc(s.Disks, lends) {
			nodes = append(nodes, h.Node)
		}
	}
	return nodes
}

// shareWhenTight returns the share of garbage from which a volume is worth a compaction where room is short.
func (r GarbageRule) shareWhenTight() float64 { return r.Threshold / shortThresholdDivisor }

// shareAtBrim returns the still lower share that is enough in a store that is full to the brim.
func (r GarbageRule) shareAtBrim() float64 { return r.shareWhenTight() / shortThresholdDivisor }

// returnsToShards reports whether vol has all its shards, and would get new ones by itself after a rewrite.
func (p *planner) returnsToShards(vol *Volume, code CodeSettings) bool {
	e := vol.Entry
	if !isInShards(e) || vol.hasOperatorsMark() || e.State != volume.StateFull {
		return false
	}
	getsNewShards := code.appliesTo(e.Spec.Collection) && savesByShards(e.Spec)
	return getsNewShards && p.shardsNeedNothing(vol) && !vol.hasBadFiles()
}

// mayRecode reports whether vol would be rewritten and put into shards again if its store were full to the brim.
func (p *planner) mayRecode(vol *Volume, code CodeSettings) bool {
	isAutomatic := code.CanRewrite && code.Garbage.Threshold > 0
	return isAutomatic && vol.GarbageShare() >= code.Garbage.shareAtBrim() && p.returnsToShards(vol, code) &&
		vol.garbageBytes() >= volume.MinGarbage(p.sizeLimit(vol))
}

// isWorthRecoding reports whether the store is so short of room that vol is to be rewritten and put into shards again.
// With almost no room left (the brim), less garbage is enough.
func (p *planner) isWorthRecoding(vol *Volume, code CodeSettings) bool {
	if !p.mayRecode(vol, code) || !p.isPressed(vol) {
		return false
	}
	room := p.uploadRoomFor(vol.Entry.Spec)
	neededShare := code.Garbage.shareWhenTight()
	if room.volumes < brimBelow {
		neededShare = code.Garbage.shareAtBrim()
	}
	return room.isTight() && vol.GarbageShare() >= neededShare
}

// canRecode reports whether the rewrite of vol can begin once other work has ended.
func (p *planner) canRecode(vol *Volume) bool {
	r := Rewrite{Volume: *vol}
	if waits := p.draftOf(vol).planRewrite(&r); waits != "" {
		return false
	}
	return p.leavesRoomForShards(vol, r.Order.Copies) && p.obstacleToCompaction(vol).Why == ""
}

// leavesRoomForShards reports whether the copies that rewrite vol leave the minimum of their disks free. The new shards
// then fit where the old ones were.
func (p *planner) leavesRoomForShards(vol *Volume, copies []volume.Holder) bool {
	return !slices.ContainsFunc(copies, func(h volume.Holder) bool {
		d, ok := p.diskOfCopy(vol, h)
		return ok && roomAboveMinimum(d) < int64(vol.liveBytes())
	})
}

// rewriteGain returns how many bytes uploads may take while the running compaction of vol frees its garbage. It is 0,
// which sets no such limit, unless the store is tight and vol is rewritten from its shards into copies that take more
// room. If each disk has less room than one volume, uploads get only that fraction of the garbage, but at least half,
// so that the disks regain the room. With more room, uploads get more in proportion.
func (p *planner) rewriteGain(vol *Volume) int64 {
	room := p.uploadRoomFor(vol.Entry.Spec)
	if vol.Entry.Coding == nil || !vol.growsByRewrite() || !room.isTight() {
		return 0
	}
	return int64(float64(vol.garbageBytes()) * max(room.volumes, 0.5))
}

func (vol *Volume) garbageBytes() int64 { return int64(vol.GarbageShare() * float64(vol.size())) }

func takesNewFiles(e *volume.Entry) bool {
	return e.State == volume.StateOpen || e.State == volume.StateNoRoom
}

// openByKind lists, for each spec, the stable volumes that take new files and will go into shards, the largest first.
func (p *planner) openByKind(v View, code CodeSettings) (lists [][]*Volume) {
	index := map[volume.Spec]int{}
	for vol := range v.eachVolume {
		e := vol.Entry
		if !takesNewFiles(e) || !vol.isBoundForShards(code) || !vol.allCopiesStable(p.candidates) {
			continue
		}
		if _, listed := index[e.Spec]; !listed {
			index[e.Spec], lists = len(lists), append(lists, nil)
		}
		lists[index[e.Spec]] = append(lists[index[e.Spec]], vol)
	}
	for _, list := range lists {
		slices.SortFunc(list, func(a, b *Volume) int {
			return cmp.Or(cmp.Compare(b.size(), a.size()), cmp.Compare(a.Entry.Volume, b.Entry.Volume))
		})
	}
	return lists
}

// closeSurplus closes open volumes of one spec, the largest first, until no more are left than allowedOpen permits. It
// skips those that are not worth closing. open is sorted by falling size.
func (p *planner) closeSurplus(open []*Volume, code CodeSettings) (steps []Step) {
	allowed := p.settings.allowedOpen(open[0].Entry.Spec)
	for _, vol := range open {
		if len(open)-len(steps) > allowed && p.isWorthClosing(vol, code) {
			steps = append(steps, p.closingStep(vol, fmt.Sprintf("more than %d volumes of its kind are open", allowed)))
		}
	}
	return steps
}

func (s Settings) allowedOpen(spec volume.Spec) int { return max(maxOpen, s.writableTarget(spec)) }

// closeForRoom closes at most one of the open volumes of a spec, so that it goes into shards and frees room. open is
// sorted by falling size. A volume is closed only once it is larger than the room that each disk has left, and not
// while deleted objects are about to free much room. Closing volumes sooner would leave many small ones.
func (p *planner) closeForRoom(open []*Volume, code CodeSettings, deletedBytes func() int64) []Step {
	for _, vol := range open {
		room, limit := p.uploadRoomFor(vol.Entry.Spec), p.sizeLimit(vol)
		if !p.exceedsRoom(vol) || !p.isWorthClosing(vol, code) {
			continue
		}
		if deletedBytes() > max(room.bytes, limit/smallVolumeDivisor) {
			return nil
		}
		return []Step{p.closingStep(vol, "the disks are nearly full")}
	}
	return nil
}

// exceedsRoom reports whether vol is on a pressed disk, and larger than the room that each disk has left.
func (p *planner) exceedsRoom(vol *Volume) bool {
	if !p.isPressed(vol) {
		return false
	}
	roomOnEachDisk := p.uploadRoomFor(vol.Entry.Spec).volumes * float64(p.sizeLimit(vol))
	return float64(vol.size()) > roomOnEachDisk
}

// isWorthClosing reports whether an open volume is large enough for shards, and the nodes could take them.
func (p *planner) isWorthClosing(vol *Volume, code CodeSettings) bool {
	if p.isSmall(vol) || vol.WhyNeverInShards(code) != "" || code.isTooSoon(vol) {
		return false
	}
	_, blocker := p.chooseShardLayout(vol, code)
	return !blocker.blocks() || blocker.passing
}

// isSmall reports whether vol is too small to go into shards before it is full.
func (p *planner) isSmall(vol *Volume) bool { return vol.size() < p.sizeLimit(vol)/smallVolumeDivisor }

func (p *planner) closingStep(vol *Volume, why string) Step {
	d := p.draftOf(vol)
	d.next.State = volume.StateFull
	d.addReason("%s", why)
	d.addReason("it will go into shards, so it gets no new files")
	s, _ := d.toStep()
	return s
}

// goesIntoShardsInstead reports whether a compacted volume stays closed and goes into shards as it is, instead of
// opening again. That is so if the disks lack the room to keep it open, or enough volumes of its spec are open. For a
// large volume in a store that is short of room (tight), fewer are enough.
func (p *planner) goesIntoShardsInstead(vol *Volume) bool {
	spec := vol.Entry.Spec
	if !p.settings.putsIntoShards(spec) || vol.Entry.Form == volume.FormPlain || p.isSmall(vol) {
		return false
	}
	if p.exceedsRoom(vol) { // closeForRoom would close it again
		return true
	}
	isLarge := vol.size() >= p.sizeLimit(vol)/3
	if isLarge && p.uploadRoomFor(spec).isTight() {
		return p.open[spec] >= maxOpenWhenTight
	}
	return p.open[spec] >= maxOpen
}

// allowedGrowth returns how many volumes of spec may be created ahead of need; math.MaxInt for any number. There is a
// limit only if they go into shards, and none is degraded (see countDemand). A new volume stays for good, so none is
// made in the place of one that will open again. So volumes that wait for room count as open, and a store that is short
// of room (tight) gets none, since its compacted volumes open again.
func (p *planner) allowedGrowth(spec volume.Spec, d demand) int {
	switch {
	case !p.settings.putsIntoShards(spec) || d.degraded > 0:
		return math.MaxInt
	case p.uploadRoomFor(spec).isTight():
		return 0
	}
	return p.settings.allowedOpen(spec) - p.open[spec] - d.creating
}

// countOpenVolumes counts the volumes of each spec that take new files, or wait for the room to do so.
func countOpenVolumes(v View) map[volume.Spec]int {
	open := map[volume.Spec]int{}
	for kind, d := range v.Resting.demands() {
		open[kind.spec] += len(d.open) + d.withoutRoom
	}
	for vol := range v.eachVolume {
		if !vol.atRest && takesNewFiles(vol.Entry) {
			open[vol.Entry.Spec]++
		}
	}
	return open
}

// CountWithoutRoom counts the volumes of spec that take new files again once their disks have room.
func CountWithoutRoom(v View, spec volume.Spec) int {
	return countOpenVolumes(v)[spec] - len(v.openVolumes(spec))
}
