package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// draft is the next entry of one volume while it is being planned.
type draft struct {
	*planner
	vol     *Volume
	next    volume.Entry
	reasons []string
	lostOn  []volume.NodeID // nodes whose copy was dropped as lost
	renew   bool            // a new epoch begins even if the sets do not change
}

func (d *draft) addReason(format string, args ...any) {
	d.reasons = append(d.reasons, fmt.Sprintf(format, args...))
}

// hasChanged reports whether the draft differs from the entry. Every change adds a reason.
func (d *draft) hasChanged() bool { return len(d.reasons) > 0 }

// nextHolders returns the copies of the next entry in a new slice, those in sync first.
func (d *draft) nextHolders() []volume.Holder { return slices.Concat(d.next.InSync, d.next.Joining) }

// isLeavingNext reports whether h is to leave its place. Unlike isLeaving it asks the next entry, and so sees the moves
// that this draft has begun or cancelled.
func (d *draft) isLeavingNext(h volume.Holder) bool {
	return slices.Contains(d.next.Leaving, h) || d.beingDrained(d.vol, h)
}

// needsReplacement reports whether h does not count among the copies that the volume is to keep.
func (d *draft) needsReplacement(h volume.Holder) bool {
	return d.isOverdue(h) || d.isLeavingNext(h) || d.waitsForSpace(d.vol, h)
}

// isLive reports whether h can be the primary, or be copied from.
func (d *draft) isLive(h volume.Holder) bool { return d.isAlive(h) && !d.vol.isBad(h) }

// isKnownLive reports whether h is live, and its node has been heard: it is ready, or has reported h. A new
// leader takes every node for alive at first, so isLive alone proves little.
func (d *draft) isKnownLive(h volume.Holder) bool {
	return d.isLive(h) && (d.byID[h.Node].Ready || d.vol.exactReport(h) != nil)
}

// hasAllCopiesLive reports whether the next entry has enough copies in sync, and all of them are live.
func (d *draft) hasAllCopiesLive() bool {
	return len(d.next.InSync) >= d.next.Copies() && isTrueOfAll(d.next.InSync, d.isLive)
}

// dropBadCopies removes lost and failed copies from the next entry. A copy in sync is removed only if another copy in
// sync is known to be live, because that one has everything acknowledged. Otherwise all stay, and if the last copy has
// failed, the volume becomes read-only. A bad joining copy is always removed.
func (d *draft) dropBadCopies() {
	dropIfBad := func(h volume.Holder) bool {
		if !d.vol.isBad(h) {
			return false
		}
		d.addReason("the copy on node %s is %s", h.Node, d.vol.describeBad(h))
		// The nodes in lostOn are preferred for the new copy. One whose copy failed is left out: the next may fail too.
		if r := d.vol.reportFrom(h.Node); r == nil || r.State != volume.CopyFailed {
			d.lostOn = append(d.lostOn, h.Node)
		}
		return true
	}
	switch {
	case slices.ContainsFunc(d.next.InSync, d.isKnownLive):
		d.next.InSync = slices.DeleteFunc(d.next.InSync, dropIfBad)
	case d.next.State != volume.StateReadOnly && d.lastCopyFailed():
		d.next.State = volume.StateReadOnly
		d.addReason("its last copy has failed")
	}
	d.next.Joining = slices.DeleteFunc(d.next.Joining, dropIfBad)
}

// lastCopyFailed reports whether the primary's copy has failed and no other is in sync.
func (d *draft) lastCopyFailed() bool {
	if len(d.next.InSync) != 1 || !d.vol.isBad(d.next.InSync[0]) {
		return false
	}
	r := d.vol.reportFrom(d.next.Primary)
	return r != nil && r.State == volume.CopyFailed && !r.Frozen // a frozen copy fails only while its disk is read-only
}

func (d *draft) primaryIsLive() bool {
	h, ok, _ := d.next.Holder(d.next.Primary)
	return ok && d.isLive(h)
}

func (p *planner) hasLivePrimary(vol *Volume) bool {
	h, ok, _ := vol.Entry.Holder(vol.Entry.Primary)
	return ok && p.isAlive(h) && !vol.isBad(h)
}

// failOver makes another live copy in sync the primary if the primary is down or bad. Copies that
// are down join again when they are back. If no copy in sync is live, the volume waits:
// only a copy in sync may become the primary (rule R7), however much data the others have.
func (d *draft) failOver() {
	if d.primaryIsLive() {
		return
	}
	const exceptNone = ""
	successor, ok := d.choosePrimary(d.next.InSync, exceptNone)
	if !ok || !d.isKnownLive(successor) { // one that has not been heard may be down too, and for longer than the primary
		return
	}
	d.addReason("the primary on node %s is unavailable; node %s is in sync", d.next.Primary, successor.Node)
	d.makePrimary(successor)
}

// choosePrimary chooses the next primary among the live copies that are not on node except. It
// prefers a copy that is not leaving and is reported healthy, then the node with the fewest
// primaries.
func (d *draft) choosePrimary(among []volume.Holder, except volume.NodeID) (successor volume.Holder, ok bool) {
	id := d.next.Volume
	rank := func(h volume.Holder) int {
		switch {
		case d.isLeavingNext(h):
			return 2
		case !d.vol.isHealthy(h):
			return 1
		}
		return 0
	}
	better := func(a, b volume.Holder) bool {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(d.byID[a.Node].primaries, d.byID[b.Node].primaries),
			breakTie(id, a.Node, b.Node)) < 0
	}
	for _, h := range among {
		if h.Node != except && d.isLive(h) && (!ok || better(h, successor)) {
			successor, ok = h, true
		}
	}
	return successor, ok
}

// makePrimary makes h the primary, and updates the nodes' counts of primaries. Copies in sync that are down or
// bad become joining ones, so that the new primary's writes do not wait for them.
func (d *draft) makePrimary(h volume.Holder) {
	if s := d.byID[d.next.Primary]; s != nil {
		s.primaries--
	}
	d.byID[h.Node].primaries++
	d.next.Primary = h.Node
	var inSync []volume.Holder
	for _, h := range d.next.InSync {
		if d.isLive(h) {
			inSync = append(inSync, h)
		} else {
			d.moveToJoining(h)
		}
	}
	d.next.InSync = inSync
}

// drainYieldsAt is the share of garbage from which a drain gives up a new copy on a full disk. With less,
// that copy may as well use the last of the space.
const drainYieldsAt = 0.1

// dropMovesToFullDisks removes joining copies whose disks are full. Such a copy may never catch up, and no compaction
// runs while a copy joins, so deleting files would free no space on any disk of the volume. It acts only if the volume
// has all its copies live and in sync, so that the joining copy merely serves a move.
func (d *draft) dropMovesToFullDisks() {
	mayServeRepair := !d.hasAllCopiesLive() || d.vol.hasBadFiles()
	if mayServeRepair || isChangingReplication(&d.next) {
		return
	}
	isDrained := func(h volume.Holder) bool { return d.beingDrained(d.vol, h) }
	servesDrain := slices.ContainsFunc(d.next.InSync, isDrained)
	if servesDrain && d.vol.GarbageShare() < drainYieldsAt { // a compaction would free little anyway
		return
	}
	d.next.Joining = slices.DeleteFunc(d.next.Joining, func(h volume.Holder) bool {
		if !d.vol.isOnFullDisk(h) || d.mayHaveOnlyBytes(h) { // a copy stays if it may have bytes that no other has
			return false
		}
		d.addReason("the new copy on node %s is given up, because its disk is full", h.Node)
		return true
	})
}

// cancelOrphanedMoves lets a copy that was leaving stay, if the copy that was to replace it is gone. No other
// destination is chosen, because none was planned, and it might be worse than the present place.
func (d *draft) cancelOrphanedMoves() {
	if isChangingReplication(&d.next) { // markMisplacedCopies then decides which copies leave
		return
	}
	staying := 0
	for _, h := range d.nextHolders() {
		if !d.isOverdue(h) && !d.isLeavingNext(h) {
			staying++
		}
	}
	cancel := func(h volume.Holder) bool {
		isNeeded := staying < d.next.Spec.Placement.Copies()
		if !isNeeded || !slices.Contains(d.next.InSync, h) || d.isOverdue(h) || d.beingDrained(d.vol, h) {
			return false
		}
		if volume.HasNode(d.next.Joining, h.Node) { // its replacement is in another directory, and another copy is gone
			return false
		}
		d.addReason("the copy on node %s stays, because its replacement is gone", h.Node)
		staying++
		return true
	}
	d.next.Leaving = slices.DeleteFunc(slices.Clone(d.next.Leaving), cancel)
}

// addMissingCopies adds joining copies until the volume has as many as its placement asks for, or no node can take one.
// Copies that count as lost, are leaving or wait for space do not count, and so get a replacement. For each missing
// copy it tries a former copy, then a new node, then another directory of a node that is being drained in part.
func (d *draft) addMissingCopies() {
	d.cancelOrphanedMoves() // first, because a leaving copy that stays after all needs no replacement
	holders := d.nextHolders()
	var staying []volume.NodeID
	var replaced []volume.Holder
	for _, h := range holders {
		if d.needsReplacement(h) {
			replaced = append(replaced, h)
		} else {
			staying = append(staying, h.Node)
		}
	}
	for missing := d.next.Spec.Placement.Copies() - len(staying); missing > 0; missing-- {
		if node, ok := d.rejoinFormerCopy(staying); ok {
			staying = append(staying, node)
			holders = slices.Concat(holders, d.next.Joining) // with the copy that has rejoined; duplicates do no harm
			continue
		}
		node, ok := d.chooseNodeForCopy(staying, holders)
		if !ok { // a copy in a drained directory can still move to another one on its node
			node, ok = d.beginMoveWithinNode(staying)
		}
		if !ok {
			return
		}
		replaced = d.dropOneJoining(replaced) // the new copy takes the place of a useless joining one, if there is any
		d.addReason("a new copy joins on node %s%s", node, d.replacementReason(replaced))
		d.addJoining(volume.Holder{Node: node}, d.byID[node], d.vol.size())
		staying = append(staying, node)
	}
}

// beginMoveWithinNode marks the copy that findMoveWithinNode finds as leaving, and returns its node.
func (d *draft) beginMoveWithinNode(staying []volume.NodeID) (volume.NodeID, bool) {
	old, moves := d.findMoveWithinNode(staying)
	if !moves {
		return "", false
	}
	d.next.Leaving = append(slices.Clip(d.next.Leaving), old)
	return old.Node, true
}

// dropOneJoining drops the first of the replaced copies that is joining and of no further use. It returns the others.
// A copy stays if it may have bytes that no other has. It also stays if it may still catch up: building its
// replacement may reveal a damaged record that only this copy can repair.
func (d *draft) dropOneJoining(replaced []volume.Holder) []volume.Holder {
	canGoAtOnce := func(h volume.Holder) bool {
		return slices.Contains(d.next.Joining, h) && !d.mayCatchUp(h) && !d.mayHaveOnlyBytes(h)
	}
	i := slices.IndexFunc(replaced, canGoAtOnce)
	if i < 0 {
		return replaced
	}
	dropped := replaced[i]
	replaced = slices.Delete(replaced, i, i+1)
	d.next.Joining = slices.DeleteFunc(d.next.Joining, func(h volume.Holder) bool { return h == dropped })
	d.addReason("%s", d.whyReplaced(dropped))
	return replaced
}

// mayCatchUp reports whether copy h is replaced only because its node is down, or its disk is full.
func (d *draft) mayCatchUp(h volume.Holder) bool {
	isHeldUp := d.isOverdue(h) || d.waitsForSpace(d.vol, h)
	return isHeldUp && !d.isLeavingNext(h) && d.byID[h.Node].isStaying()
}

// mayHaveOnlyBytes reports whether copy h must stay in the entry for now: it has committed bytes
// that the primary lacks (rule R25), or may repair a file while the volume lacks copies.
func (d *draft) mayHaveOnlyBytes(h volume.Holder) bool {
	return d.isAlive(h) && (d.vol.contests(h) || d.vol.hasBadFiles() && len(d.next.InSync) < d.next.Copies())
}

// wellPlaced returns the nodes without the misplaced ones. A node is misplaced if the volume's placement does not allow
// it beside the nodes before it, as after a host has moved to another rack. If such a node counted, no further node
// would fit. While the rack of some node is unknown, all nodes are returned.
func (d *draft) wellPlaced(nodes []volume.NodeID) (fit []volume.NodeID) {
	for _, node := range nodes {
		if s := d.byID[node]; s == nil || s.locationUnknown() {
			return slices.Clip(nodes)
		}
		if more := append(slices.Clip(fit), node); d.fitsPlacement(d.next.Spec.Placement, more) {
			fit = more
		}
	}
	return fit
}

// whyReplaced says why the copy h needs a replacement.
func (d *draft) whyReplaced(h volume.Holder) string {
	switch {
	case d.beingDrained(d.vol, h):
		return fmt.Sprintf("node %s is being drained", h.Node)
	case d.isLeavingNext(h) && isChangingReplication(&d.next):
		return fmt.Sprintf("replication %s does not allow the copy on node %s", d.next.Spec.Placement, h.Node)
	case d.isLeavingNext(h):
		return fmt.Sprintf("the copy on node %s is being moved", h.Node)
	case d.waitsForSpace(d.vol, h):
		return fmt.Sprintf("the copy on node %s cannot catch up, because its disk is full", h.Node)
	}
	return fmt.Sprintf("node %s has been down for %v", h.Node, d.awayFor(h).Round(time.Second))
}

// replacementReason returns the end of the message on a new copy, with its colon: why that replaces a copy which is
// still in the entry. It returns "" if it replaces none.
func (d *draft) replacementReason(replaced []volume.Holder) string {
	for _, h := range replaced {
		if slices.Contains(d.next.InSync, h) || d.mayCatchUp(h) {
			return ": " + d.whyReplaced(h)
		}
	}
	return ""
}

// findMoveWithinNode finds a copy in sync whose directory is being drained and whose node has space in
// another one. If no other node can take the copy, it moves there.
func (d *draft) findMoveWithinNode(staying []volume.NodeID) (old volume.Holder, ok bool) {
	for _, h := range d.next.InSync {
		s := d.byID[h.Node]
		if !d.beingDrained(d.vol, h) {
			continue
		}
		canBuild := s.hasFreeSlot(d.diskTypeOf(s, &d.next)) && !d.isBusy(s)
		hasOtherCopy := slices.Contains(staying, h.Node) || volume.HasNode(d.next.Joining, h.Node)
		if canBuild && !hasOtherCopy && d.hasDirToMoveTo(s) {
			return h, true
		}
	}
	return old, false
}

// hasDirToMoveTo reports whether s has a directory that takes copies, and has no left-over copy of the volume.
func (d *draft) hasDirToMoveTo(s *candidate) bool {
	return slices.ContainsFunc(s.Disks, func(disk volume.DiskReport) bool {
		isThere := func(o Stray) bool { return o.Node == s.ID && o.Report.Dir == disk.Dir }
		takesCopy := s.dirTakesCopies(disk) && disk.Disk == d.diskTypeOf(s, &d.next)
		return takesCopy && !slices.ContainsFunc(d.strays[d.next.Volume], isThere)
	})
}

// chooseNodeForCopy finds a node for a new copy in addition to those on the nodes in staying.
// It prefers the node that lost its copy, then one with files that the volume was adopted from
// (these are set aside for it), then any that fits. Nodes that still hold a copy are excluded.
func (d *draft) chooseNodeForCopy(staying []volume.NodeID, holders []volume.Holder) (volume.NodeID, bool) {
	if len(staying) < d.next.Spec.Placement.Copies() {
		staying = d.wellPlaced(staying) // beside a misplaced copy, no further node would fit the placement
	}
	holdsNone := func(s *candidate) bool {
		return s.understands(&d.next) && !d.blockedByForeign(s.ID, &d.next) && !volume.HasNode(holders, s.ID)
	}
	usable := func(s *candidate) bool { return !d.isBusy(s) && holdsNone(s) && d.fitsRebuild(s, d.vol.size()) }
	for _, node := range d.lostOn {
		s := d.byID[node]
		if s != nil && s.hasFreeSlot(d.diskTypeOf(s, &d.next)) && usable(s) && d.fitsBeside(staying, node) {
			return node, true
		}
	}
	hasBusySource := false
	for _, source := range d.next.Sources {
		switch s := d.byID[source.Node]; {
		case s == nil || !s.acceptsCopies() || !holdsNone(s) || !d.fitsBeside(staying, s.ID):
		case d.isBusy(s):
			hasBusySource = true
		default:
			return s.ID, true
		}
	}
	if hasBusySource { // wait for that node, because a copy on any other would leave its old files in place
		return "", false
	}
	return d.chooseExtraNode(d.next.Volume, d.next.Spec, staying, usable)
}

// fitsBeside reports whether the volume's placement allows a copy on node in addition to those on others.
func (d *draft) fitsBeside(others []volume.NodeID, node volume.NodeID) bool {
	return !slices.Contains(others, node) && d.fitsPlacement(d.next.Spec.Placement, append(slices.Clip(others), node))
}

// removeSurplusCopies removes the copies beyond those that the placement asks for, once enough copies that stay are
// live and in sync. The unwanted ones go first, then live ones. The primary always stays: a leaving primary hands over
// by itself first, so that no write is interrupted.
func (d *draft) removeSurplusCopies() {
	wantedCopies := d.next.Spec.Placement.Copies()
	stayingCopies := 0
	for _, h := range d.next.InSync {
		if d.isLive(h) && !d.isLeavingNext(h) {
			stayingCopies++
		}
	}
	if stayingCopies < wantedCopies || len(d.next.InSync)+len(d.next.Joining) <= wantedCopies {
		return
	}
	d.removeUnwantedCopies()
	d.removeLiveCopies(stayingCopies - wantedCopies)
}

// removeUnwantedCopies removes the copies that count as lost, are leaving or still join. It spares the primary, a copy
// that may have bytes which no other has, and a joining copy that is to replace a misplaced one.
func (d *draft) removeUnwantedCopies() {
	remove := func(h volume.Holder) bool {
		switch {
		case h.Node == d.next.Primary, d.mayHaveOnlyBytes(h):
			return false
		case d.isOverdue(h), d.isLeavingNext(h):
			d.addReason("a surplus copy is removed: %s", d.whyReplaced(h))
			return true
		case slices.Contains(d.next.Joining, h) && !d.mendsPlacement(h):
			d.addReason("node %s is no longer needed", h.Node)
			return true
		}
		return false
	}
	d.next.InSync = slices.DeleteFunc(d.next.InSync, remove)
	d.next.Joining = slices.DeleteFunc(d.next.Joining, remove)
}

// removeLiveCopies removes up to surplus live copies in sync, from the last, as far as the rest fits the placement. It
// spares the primary, and a copy that may have bytes which no other has.
func (d *draft) removeLiveCopies(surplus int) {
	for i := len(d.next.InSync) - 1; i >= 0 && surplus > 0; i-- {
		h := d.next.InSync[i]
		rest := slices.Delete(slices.Clone(d.next.InSync), i, i+1)
		mustStay := h.Node == d.next.Primary || !d.isLive(h) || d.mayHaveOnlyBytes(h)
		if mustStay || !d.fitsPlacement(d.next.Spec.Placement, volume.NodesOf(rest)) {
			continue
		}
		d.addReason("it has more copies than required; the copy on node %s is removed", h.Node)
		d.next.InSync = rest
		surplus--
	}
}

// mendsPlacement reports whether the joining copy h is alive, and can take the place of a misplaced one in sync.
func (d *draft) mendsPlacement(h volume.Holder) bool {
	p, fit := d.next.Spec.Placement, d.wellPlaced(volume.NodesOf(d.next.InSync))
	return d.isAlive(h) && len(fit) < p.Copies() && d.fitsPlacement(p, append(fit, h.Node))
}

// updateSpaceState closes a volume to new ids when it has reached its limit, and for as long as the disk of a copy has
// no space. It opens the volume again when there is space, or a compaction has shrunk it.
func (d *draft) updateSpaceState() {
	switch space := d.spaceForNewFiles(d.vol); {
	case d.next.State == volume.StateOpen && space == spaceLacking:
		d.next.State = volume.StateNoRoom
		d.addReason("the disk of a copy is full or nearly full")
	case d.next.State == volume.StateNoRoom && space == spaceAvailable:
		d.next.State = volume.StateOpen
		d.addReason("all of its copies can accept new files again")
	case d.next.State == volume.StateFull && d.shouldReopen(d.vol):
		d.next.State = volume.StateOpen
		d.open[d.next.Spec]++
		d.addReason("compaction has made room for new files")
	}
	if d.next.State == volume.StateOpen && d.reachedSizeLimit(d.vol) {
		d.next.State = volume.StateFull
		d.addReason("its file has reached the limit of %d bytes", d.sizeLimit(d.vol))
	}
}

// toStep returns the step that proposes the next entry, and false if the draft has no change.
func (d *draft) toStep() (Step, bool) {
	e := d.vol.Entry
	if !d.hasChanged() {
		return Step{}, false
	}
	change := &catalog.Change{Version: e.Version, Next: d.next, Renew: d.renew}
	return Step{Volume: e.Volume, Change: change, Reason: strings.Join(d.reasons, "; ")}, true
}

// draftOf begins a change of a volume. The draft has its own copies of the lists that plans change in place.
func (p *planner) draftOf(vol *Volume) *draft {
	d := &draft{planner: p, vol: vol, next: *vol.Entry}
	d.next.InSync, d.next.Joining = slices.Clone(d.next.InSync), slices.Clone(d.next.Joining)
	if c := vol.Entry.Coding; c != nil {
		next := *c
		next.Parts = slices.Clone(c.Parts)
		d.next.Coding = &next
	}
	return d
}

// addJoining adds the copy h on s, which will write n bytes there.
func (d *draft) addJoining(h volume.Holder, s *candidate, n int64) {
	s.incoming += n
	d.next.Joining = append(d.next.Joining, h)
	s.freeSlots[d.diskTypeOf(s, &d.next)]--
	s.copies++
	s.joining++
}
