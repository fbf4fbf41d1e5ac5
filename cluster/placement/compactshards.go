package placement

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"sync"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// Rewrite is the plan to compact a volume straight from its shards into ordinary copies
// (rule R23).
type Rewrite struct {
	Volume Volume
	Order  volume.Rewrite
	// Damaged says that its shards cannot be repaired. NeedsSpace says that it has to leave its
	// shards, and that there may be no space to restore all of it first.
	Damaged, NeedsSpace bool
	// HasGarbage says that it has all its shards, and enough garbage for the GarbageRule, or for a store that is tight.
	HasGarbage bool
	// RunsAlone says that its copies take room which a tight store has only once. AwaitsShards says that the copies of
	// another volume have that room until they are in shards. Both hold also if an operator asks for the rewrite.
	RunsAlone, AwaitsShards bool
	// MayNotFit says that a chosen copy seems to lack the space even for the live files.
	MayNotFit   bool
	PrimaryStep *Step  // makes one of the chosen copies the primary first; nil if one is
	Waits       string // why it cannot begin now; "" if it can
	// Awaited is the node that is down, or the directory that cannot be used, if that is the
	// reason.
	Awaited Location
}

// PlanRewrites plans a rewrite for each volume in shards that is damaged, lacks the space to be decoded, is due by
// code.Garbage, or has at least the share of garbage that an operator has requested. Without a request, requestedShare
// is math.Inf(1). The damaged ones come first, then those with the most garbage. A rewrite that takes space waits until
// the volumes before it are in shards again.
func PlanRewrites(v View, settings Settings, code CodeSettings, requestedShare float64) (out []Rewrite) {
	p := newPlanner(v, settings)
	hasQueue := sync.OnceValue(func() bool { return p.hasQueueForShards(code) }) // once, since it examines all volumes
	for vol := range v.eachVolume {
		hasAllShardsMade := vol.Entry.Coding != nil && vol.Entry.Coding.Stage != volume.CodingBegun
		if !hasAllShardsMade || vol.Entry.Unsure {
			continue
		}
		r := Rewrite{
			Volume:     *vol,
			Damaged:    vol.hasUnrepairableShards(),
			NeedsSpace: p.needsRewriteForSpace(vol, code.Garbage.Threshold),
			HasGarbage: p.isRewriteDue(vol, code, hasQueue),
		}
		isNecessary := r.Damaged || r.NeedsSpace
		isRequested := vol.GarbageShare() > 0 && vol.GarbageShare() >= requestedShare
		if !isNecessary && !r.HasGarbage && !isRequested {
			continue
		}
		r.Waits = p.draftOf(vol).planRewrite(&r)
		if r.MayNotFit || !p.shardsNeedNothing(vol) || vol.hasBadFiles() { // garbage alone is not worth that risk
			r.HasGarbage = false
		}
		if vol.growsByRewrite() && !isNecessary {
			p.restrainGrowingRewrite(&r, vol, code, hasQueue)
		}
		out = append(out, r)
	}
	slices.SortFunc(out, moreUrgentFirst)
	return out
}

// isRewriteDue reports whether vol, which is in shards, is to be rewritten now for its garbage. hasQueue reports
// whether other volumes are on their way into shards.
func (p *planner) isRewriteDue(vol *Volume, code CodeSettings, hasQueue func() bool) bool {
	if !code.Garbage.IsDue(vol) && !p.isWorthRecoding(vol, code) {
		return false
	}
	takesTheirRoom := vol.growsByRewrite() && hasQueue()
	return !takesTheirRoom
}

func moreUrgentFirst(a, b Rewrite) int {
	urgency := func(r Rewrite) float64 {
		if r.Damaged {
			return 2 // above any share
		}
		return r.Volume.GarbageShare()
	}
	return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(a.Volume.Entry.Volume, b.Volume.Entry.Volume))
}

// restrainGrowingRewrite holds back a rewrite r whose copies take more room than the shards of vol. Garbage is no
// reason for r if the copies would leave no room for new shards. On a pressed disk, r may also have to wait.
func (p *planner) restrainGrowingRewrite(r *Rewrite, vol *Volume, code CodeSettings, hasQueue func() bool) {
	leavesRoom := p.leavesRoomForShards(vol, r.Order.Copies)
	r.HasGarbage = r.HasGarbage && leavesRoom
	if p.returnsToShards(vol, code) && p.isPressed(vol) {
		r.RunsAlone = p.uploadRoomFor(vol.Entry.Spec).isTight()
		r.AwaitsShards = hasQueue() || code.AwaitsRoom && !leavesRoom
		if !leavesRoom && !r.AwaitsShards {
			r.Waits = cmp.Or(r.Waits, "its copies would leave no room for its new shards")
		}
	}
}

func (vol *Volume) anyReport(holders []volume.Holder, is func(*volume.CopyReport) bool) bool {
	return slices.ContainsFunc(holders, func(h volume.Holder) bool {
		r := vol.exactReport(h)
		return r != nil && is(r)
	})
}

// hasUnrepairableShards reports whether a copy cannot repair or rebuild shards because others
// are damaged.
func (vol *Volume) hasUnrepairableShards() bool {
	// A lost copy is not believed, because on a dying disk all shards seem damaged.
	cannotRepair := func(r *volume.CopyReport) bool { return r.Unrepairable && r.State != volume.CopyLost }
	return vol.anyReport(vol.Entry.InSync, cannotRepair) || vol.anyReport(vol.Entry.Joining, cannotRepair)
}

// needsRewriteForSpace reports whether a volume in shards should be compacted straight from its shards,
// because there may be no space to decode it first. That is so if a copy has failed to decode it and it has
// garbage, or if one of its disks is full and it has much garbage.
func (p *planner) needsRewriteForSpace(vol *Volume, threshold float64) bool {
	e := vol.Entry
	cannotDecode := func(r *volume.CopyReport) bool { return r.CodingErr != "" }
	if e.Coding.Stage == volume.CodingPlain && vol.GarbageShare() > 0 && vol.anyReport(e.InSync, cannotDecode) {
		return true
	}
	isOnFullDisk := func(r *volume.CopyReport) bool { return r.NoRoom }
	return p.isWorthARewriteForSpace(vol, threshold) && vol.anyReport(e.InSync, isOnFullDisk)
}

// minShardGarbage is the share of garbage below which no volume in shards is compacted by itself.
const minShardGarbage = 1.0 / 3

// isWorthARewriteForSpace reports whether a volume in shards has so much garbage that whole copies of
// the rest take less than its shards. Those of holders that are down take no room.
func (c *candidates) isWorthARewriteForSpace(vol *Volume, threshold float64) bool {
	if threshold == 0 || vol.GarbageShare() < max(minShardGarbage, threshold) {
		return false
	}
	coding := vol.Entry.Coding
	var up, down uint32
	for _, h := range slices.Concat(vol.Entry.InSync, vol.Entry.Joining) {
		if c.isAlive(h) {
			up |= coding.Shards(h.Copy)
		} else {
			down |= coding.Shards(h.Copy)
		}
	}
	return !vol.copiesOutgrow(coding.All() &^ (down &^ up))
}

// planRewrite plans the compaction of a volume in shards into ordinary copies. It fills in r with the shards that are
// given up, the copies that write the new files, whether these may lack the room, and a change of the primary if that
// is not one of them. If the rewrite cannot begin now, it returns the reason.
func (d *draft) planRewrite(r *Rewrite) (waits string) {
	e := d.vol.Entry
	switch lead := d.vol.reportFrom(e.Primary); {
	case !e.State.Changeable():
		return fmt.Sprintf("it is read-only; weedd readonly --undo %d makes it writable", e.Volume)
	case !d.primaryIsLive() || lead == nil || !lead.Leads && !lead.Compacting:
		return "it has no primary that accepts writes"
	}
	r.Order.MissingShards, waits = d.abandonedShards(r)
	if waits != "" {
		return waits
	}
	r.Order.Copies = d.firstFittingCopies(d.rankRewriters())
	if r.Order.Copies == nil {
		return fmt.Sprintf("it needs %s in sync on nodes that placement %s allows",
			volume.Count(e.Wholes(), "copy"), e.Spec.Placement)
	}
	lacksRoom := func(h volume.Holder) bool { return d.freeBytes(h) <= d.vol.liveBytes() }
	r.MayNotFit = slices.ContainsFunc(r.Order.Copies, lacksRoom) || d.obstacleToCompaction(d.vol).Lacks > 0
	if !volume.HasNode(r.Order.Copies, e.Primary) {
		d.next.Primary = r.Order.Copies[0].Node
		d.addReason("node %s is better placed to write its files into an ordinary copy", d.next.Primary)
		s, _ := d.toStep()
		r.PrimaryStep = &s
	}
	return ""
}

// abandonedShards returns, as a bit mask, the shards that the rewrite rw gives up, or else why rw must wait. If it
// waits for a node or a directory, that goes into rw.Awaited.
//
// A file that needs an abandoned shard is marked as lost, so only shards that cannot return are abandoned (rule R23).
// Those on a node that has been down for long, or in a missing directory, may return. A damaged volume waits for them.
// Any other begins with none abandoned, and its rewrite fails if it turns out to need them.
func (d *draft) abandonedShards(rw *Rewrite) (missing uint32, waits string) {
	e, c := d.vol.Entry, d.vol.Entry.Coding
	missing = c.All()         // the loop takes out those that a holder has
	declaredLost := uint32(0) // the shards of nodes that an operator has given up for good
	absentMayReturn := false  // a holder is down, and neither awaited nor given up
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		switch s, r := d.byID[h.Node], d.vol.exactReport(h); {
		case s != nil && s.isDeclaredLost():
			declaredLost |= c.Shards(h.Copy)
		case s != nil && s.Replaced: // its host runs as another node, which has reported what the disks have
		case !rw.Damaged && (d.isOverdue(h) || rw.NeedsSpace && !d.isAlive(h)):
			absentMayReturn = true
		case !d.isAlive(h):
			rw.Awaited = Location{Node: h.Node}
			return 0, fmt.Sprintf("node %s may have good shards, and is down", h.Node)
		case r == nil:
			return 0, fmt.Sprintf("node %s has not reported its copy yet", h.Node)
		case rw.Damaged && r.Epoch != 0 && r.Shards.Here == 0 && r.Size < c.End:
			// An old, short copy without shards can catch up only from the damaged ones, so it is not awaited.
		case slices.Contains(e.Joining, h) && !d.vol.isBad(h) && !r.Stalled:
			return 0, fmt.Sprintf("the copy on node %s is joining", h.Node)
		case r.State != volume.CopyLost && r.Shards.End == c.End && r.Generation == e.Generation:
			// Its shards were made from the same bytes as the entry's, so they count.
			missing &^= r.Shards.Here & c.Shards(h.Copy)
		}
	}
	if availableShards := bits.OnesCount32(c.All() &^ missing); availableShards < c.Data {
		return 0, fmt.Sprintf("only %d of its shards are available, and reading needs %d", availableShards, c.Data)
	}
	dir, isDirMissing := d.findMissingDir() // of any node, since no report says what a missing directory holds
	dirMayHaveThem := isDirMissing && missing&^declaredLost != 0
	switch {
	case dirMayHaveThem && rw.Damaged:
		rw.Awaited = dir
		return 0, fmt.Sprintf("%s of node %s may have good shards, and cannot be used", dir.Dir, dir.Node)
	case dirMayHaveThem || absentMayReturn: // no damage is known, so it begins, but abandons none
		return 0, ""
	}
	return missing, ""
}

// isDeclaredLost reports whether an operator has given the node up for good, with both weedd drain and weedd
// repair. Neither is enough alone: a node may be down during its drain only for a reboot, and weedd repair
// says only that the node will not be back soon.
func (s *candidate) isDeclaredLost() bool { return s.Lost && s.Drain.Node }

// rankRewriters lists the copies that may write the new files, the best first: those with space
// to spare, those that stay, the primary, and then by free space.
func (d *draft) rankRewriters() []volume.Holder {
	e, liveBytes := d.vol.Entry, d.vol.liveBytes()
	eligible := slices.DeleteFunc(slices.Clone(e.InSync), func(h volume.Holder) bool {
		return !d.isLive(h) || !d.vol.isHealthy(h) || d.vol.exactReport(h).Epoch != e.Epoch
	})
	slices.SortFunc(eligible, func(a, b volume.Holder) int {
		freeA, freeB := d.freeBytes(a), d.freeBytes(b)
		return cmp.Or(
			trueFirst(freeA > liveBytes, freeB > liveBytes),     // the new files fit
			trueFirst(freeA > 2*liveBytes, freeB > 2*liveBytes), // with as much to spare
			falseFirst(d.isLeaving(d.vol, a), d.isLeaving(d.vol, b)),
			trueFirst(a.Node == e.Primary, b.Node == e.Primary),
			cmp.Compare(freeB, freeA),
			cmp.Compare(a.Node, b.Node),
		)
	})
	return eligible
}

// liveBytes returns how large the volume is at most after a compaction.
func (vol *Volume) liveBytes() uint64 {
	r := vol.reportFrom(vol.Entry.Primary)
	return uint64(max(r.Size-r.DeletedB, 0))
}

// grantRewrite grants the next generation to a volume that was compacted straight from its shards. The volume
// leaves its shards, and continues with only the copies that req names as ready. The catalog checks that these
// are enough.
func (d *draft) grantRewrite(req volume.Request, ch *catalog.Change) error {
	if d.next.Coding.Stage == volume.CodingBegun {
		return fmt.Errorf("%w: volume %d is being put into shards", volume.ErrUnavailable, d.next.Volume)
	}
	ch.Rewrite = true
	isNotReady := func(h volume.Holder) bool { return h != req.From && !slices.Contains(req.Copies, h) }
	d.next.InSync = slices.DeleteFunc(d.next.InSync, isNotReady)
	d.next.Generation, d.next.Joining, d.next.Coding = req.Generation, nil, nil
	return nil
}
