package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"weedd/volume"
)

// reportFrom returns the node's report on its copy, or nil if there is none.
func (vol *Volume) reportFrom(node volume.NodeID) *volume.CopyReport {
	for _, c := range vol.Copies {
		if c.Node == node {
			return c.Report
		}
	}
	return nil
}

// reportFor returns the report on copy h. If its node reports only another copy of the volume, it returns that
// report, so callers must compare the copy id; see exactReport.
func (vol *Volume) reportFor(h volume.Holder) *volume.CopyReport {
	for _, c := range vol.Copies {
		if c.Node == h.Node && c.Report.Copy == h.Copy {
			return c.Report
		}
	}
	return vol.reportFrom(h.Node)
}

// isBad reports whether copy h can never be used again: it is lost (rule R6), has failed
// (rule R5), or differs from the primary's, whatever it says of itself. A report on another
// copy id says nothing about h.
func (vol *Volume) isBad(h volume.Holder) bool {
	r := vol.exactReport(h)
	saysSo := r != nil && (r.State == volume.CopyLost || r.State == volume.CopyFailed)
	return saysSo || slices.Contains(vol.Unfit, h)
}

// hasFailed reports whether the node of h reports that copy as failed. Unlike a lost copy, it may still be read.
func (vol *Volume) hasFailed(h volume.Holder) bool {
	r := vol.exactReport(h)
	return r != nil && r.State == volume.CopyFailed
}

// WhyBad says why copy h can never be used again; "" if it can, as far as is known.
func (vol *Volume) WhyBad(h volume.Holder) string {
	if !vol.isBad(h) {
		return ""
	}
	return vol.describeBad(h)
}

// describeBad says what is wrong with the bad copy h, in words that follow "the copy is".
func (vol *Volume) describeBad(h volume.Holder) string {
	r := vol.reportFor(h)
	if r == nil || r.Copy != h.Copy || r.State == volume.CopyHealthy {
		return "different from the primary's"
	}
	return fmt.Sprintf("%s (%s)", r.State, cmp.Or(r.Reason, "no reason given"))
}

// hasNewerGeneration reports whether a copy has gone through a compaction that the entry does
// not know, so the masters have lost decisions. The entry must stay as it is: a copy fails for
// good when it is told to enter a new epoch with an old generation.
func (vol *Volume) hasNewerGeneration() bool {
	return slices.ContainsFunc(vol.Copies, func(c Copy) bool {
		if c.Report.Generation <= vol.Entry.Generation {
			return false
		}
		_, named := vol.Entry.Names(volume.Holder{Node: c.Node, Copy: c.Report.Copy})
		return named
	})
}

func (vol *Volume) isHealthy(h volume.Holder) bool {
	r := vol.reportFor(h)
	return r != nil && r.Copy == h.Copy && r.State == volume.CopyHealthy
}

// Reconcile returns the entries that should change: at most one step for each volume, by
// rising id. A volume whose primary is alive is left alone until RepairAfter even if other
// holders are down. Its primary asks to remove them when a write waits for them (rule R9).
func Reconcile(v View, settings Settings) []Step {
	p := newPlanner(v, settings)
	type turn struct {
		vol            *Volume
		hasFailedCopy  bool
		bearableLosses int // how many more of its nodes it can lose
	}
	var turns []turn
	for vol := range v.eachVolume {
		if !vol.atRest {
			turns = append(turns, turn{vol, slices.ContainsFunc(vol.Entry.Joining, vol.isBad), p.bearableLosses(vol)})
		}
	}
	// A node builds only some copies at a time, so the volumes that are closest to losing files are planned first.
	// Volumes whose new copy has failed come last, since their next attempt may have to wait.
	slices.SortFunc(turns, func(a, b turn) int {
		return cmp.Or(
			falseFirst(a.hasFailedCopy, b.hasFailedCopy),
			cmp.Compare(a.bearableLosses, b.bearableLosses),
			cmp.Compare(a.vol.Entry.Volume, b.vol.Entry.Volume),
		)
	})
	var out []Step
	for _, t := range turns {
		if s, ok := p.reconcile(t.vol); ok {
			out = append(out, s)
		}
	}
	slices.SortFunc(out, func(a, b Step) int { return cmp.Compare(a.Volume, b.Volume) })
	return out
}

// planner holds what all decisions of one plan share: the load of the nodes, and the view's strays by volume.
type planner struct {
	*candidates
	settings     Settings
	strays       map[volume.ID][]Stray
	waived       []volume.NodeID
	specHasSpace map[volume.Spec]bool // see specsWithSpace
	open         map[volume.Spec]int  // see countOpenVolumes; filled if Settings.IntoShards is set
	// nodes that some volume names, that are not waived, and that have not reported everything
	unreported []volume.NodeID
	awaited    []volume.NodeID // see awaitedNodes

	view        View
	sheddable   map[Location]int64         // filled by shardRoomOn
	uploadRooms map[volume.Spec]uploadRoom // filled by uploadRoomFor
}

// newPlanner prepares the decisions about v. It leaves out the strays from before a restore of their volume. It lists
// the nodes that have yet to report only if some volume is unsure, since no other volume waits for them.
func newPlanner(v View, settings Settings) *planner {
	p := &planner{
		candidates: newCandidates(v),
		settings:   settings.WithDefaults(),
		strays:     map[volume.ID][]Stray{},
		waived:     v.Waived,
		view:       v,
	}
	for _, s := range v.Strays {
		if !s.EarlierLife {
			p.strays[s.Report.Volume] = append(p.strays[s.Report.Volume], s)
		}
	}
	p.specHasSpace, p.open = p.specsWithSpace(v), map[volume.Spec]int{}
	if p.settings.IntoShards {
		p.open = countOpenVolumes(v)
	}
	if slices.ContainsFunc(v.Volumes, func(vol Volume) bool { return !vol.atRest && vol.Entry.Unsure }) {
		p.unreported = p.unreportedNodes(v)
		p.awaited = p.awaitedNodes()
	}
	return p
}

func (c *candidates) isNodeAlive(id volume.NodeID) bool {
	s := c.byID[id]
	return s != nil && s.Alive
}

func (c *candidates) isAlive(h volume.Holder) bool { return c.isNodeAlive(h.Node) }

// isBusy reports whether s builds as many copies at a time as it may.
func (p *planner) isBusy(s *candidate) bool { return s.joining >= p.settings.RepairCopies }

// withoutCopyLimit returns a planner to which no node is busy. It shows what is possible once other copies are done.
func (p *planner) withoutCopyLimit() *planner {
	unlimited := *p
	unlimited.settings.RepairCopies = math.MaxInt
	return &unlimited
}

func (p *planner) awayFor(h volume.Holder) time.Duration {
	if s := p.byID[h.Node]; s != nil {
		return s.AwayFor
	}
	return 0 // never heard of since the term began
}

// isLeaving reports whether copy h is to leave its place: because the entry says so, or
// because its node or directory is being drained.
func (p *planner) isLeaving(vol *Volume, h volume.Holder) bool {
	return slices.Contains(vol.Entry.Leaving, h) || p.beingDrained(vol, h)
}

func (p *planner) beingDrained(vol *Volume, h volume.Holder) bool {
	s := p.byID[h.Node]
	if s == nil || !s.hasDrain() {
		return false
	}
	r := vol.exactReport(h)
	return s.Drain.Node || r != nil && s.Drain.Has(r.Dir)
}

// isOverdue reports whether h has been down for so long that it counts as lost.
func (p *planner) isOverdue(h volume.Holder) bool {
	s := p.byID[h.Node]
	return s != nil && s.countsAsLost(p.settings)
}

// willNotReturn reports whether the node of h is down and not waited for: it counts as lost, or h is being drained.
func (p *planner) willNotReturn(vol *Volume, h volume.Holder) bool {
	return !p.isAlive(h) && (p.isOverdue(h) || p.beingDrained(vol, h))
}

// isOnFullDisk reports whether the node of h reports that the disk of that copy has no room.
func (vol *Volume) isOnFullDisk(h volume.Holder) bool {
	r := vol.exactReport(h)
	return r != nil && r.NoRoom
}

// isNewOrExpired reports whether the volume e is not in use yet, or no longer.
// Such a volume is not balanced, and its missing copies are not replaced.
func isNewOrExpired(e *volume.Entry) bool {
	return e.State == volume.StateNew || e.State == volume.StateExpired
}

// spacePatience is how long a joining copy has to catch up after its disk has become full. Most copies
// lack only the deletions since then, for which a full disk has room.
const spacePatience = time.Minute

// waitsForSpace reports whether h is a joining copy that has not caught up, and whose disk stays full.
func (p *planner) waitsForSpace(vol *Volume, h volume.Holder) bool {
	diskStaysFull := vol.isOnFullDisk(h) && p.isAlive(h) && p.byID[h.Node].FullFor >= spacePatience
	return diskStaysFull && slices.Contains(vol.Entry.Joining, h) && vol.bytesToCatchUp(h) > 0
}

// deletionStep returns a step without a Change, which stands for the deletion of the volume.
func deletionStep(id volume.ID, why string) Step { return Step{Volume: id, Reason: why} }

// reconcile returns the next change of one volume, and false if it needs none. Unsure, new and
// forked volumes, and those in shards, have their own functions. For all others it drops bad
// copies, replaces a primary that is down, adds and removes copies, and updates the state for
// space and time to live.
func (p *planner) reconcile(vol *Volume) (Step, bool) {
	switch {
	case vol.Entry.Unsure:
		return p.reconcileUnsure(vol)
	case vol.hasNewerGeneration(): // the masters have lost decisions, so it waits for weedd recover
		return Step{}, false
	case vol.Entry.Adopting():
		return p.reconcileAdopted(vol)
	case vol.Entry.State == volume.StateNew:
		return p.reconcileNew(vol)
	case vol.Entry.Fork != nil:
		return p.reconcileForked(vol)
	case vol.Entry.Coding != nil:
		return p.reconcileInShards(vol)
	case vol.IsFilled(): // from a backup
		return p.finishRestore(vol)
	}
	if s, ok := p.rejoinContestingCopy(vol); ok {
		return s, true
	}
	if s, ok := p.rejoinForRepair(vol); ok {
		return s, true
	}
	if p.needsNothing(vol) || p.writtenByOtherProgram(vol) {
		return Step{}, false
	}
	if _, remove, why := vol.ttlTransition(); remove && p.hasLivePrimary(vol) {
		return deletionStep(vol.Entry.Volume, why), true
	}
	d := p.draftOf(vol)
	d.dropBadCopies()
	d.failOver()
	if d.primaryIsLive() {
		d.adjustCopies()
		d.updateSpaceState()
		d.applyTTL()
		return d.toStep()
	}
	d.moveFrozenCopy() // no copy can lead, but one on a read-only disk can still be copied
	if d.next.State == volume.StateOpen && vol.allInSyncBad() {
		d.next.State = volume.StateNoRoom
		d.addReason("none of its copies can be written now")
	}
	return d.toStep()
}

// adjustCopies adds and removes copies until they match the volume's replication. An expired volume gets no
// new copies, and neither does one that must be compacted first.
func (d *draft) adjustCopies() {
	if d.next.State == volume.StateExpired {
		return
	}
	if d.mustCompactFirst() {
		d.clearWayForCompaction()
		return
	}
	d.markMisplacedCopies()
	d.dropMovesToFullDisks()
	d.addMissingCopies()
	d.removeSurplusCopies()
	d.finishReplicationChange()
}

// allInSyncBad reports whether no copy in sync can be written, as their nodes say.
func (vol *Volume) allInSyncBad() bool { return isTrueOfAll(vol.Entry.InSync, vol.isBad) }

// needsNothing reports whether a volume has exactly its copies, all in sync and well, and needs
// no change of its state. It is a quick check, and true of nearly all volumes nearly always.
func (p *planner) needsNothing(vol *Volume) bool {
	e := vol.Entry
	switch {
	case vol.atRest:
		return true
	case e.Unsure || isChangingReplication(e):
		return false
	case e.Coding != nil:
		return p.shardsNeedNothing(vol)
	case len(e.InSync) != e.Spec.Placement.Copies() || len(e.Joining) > 0:
		return false
	}
	for _, h := range e.InSync {
		if !p.isAlive(h) || vol.isBad(h) || p.isLeaving(vol, h) {
			return false
		}
	}
	space := p.spaceForNewFiles(vol)
	closes := e.State == volume.StateOpen && (p.reachedSizeLimit(vol) || space == spaceLacking)
	hasRoomAgain := e.State == volume.StateNoRoom && space == spaceAvailable
	opens := hasRoomAgain || p.shouldReopen(vol)
	state, remove, _ := vol.ttlTransition()
	ages := state != e.State || remove
	return !closes && !opens && !ages
}

// diskSpace says whether the disks of a volume can take new files.
type diskSpace int

const (
	spaceUnknown diskSpace = iota // not all copies in sync have reported
	spaceLacking
	spaceAvailable
)

// reportedSpace returns what the copies in sync report about their disks. One full disk is enough for
// spaceLacking.
func (vol *Volume) reportedSpace() diskSpace {
	space := spaceAvailable
	for _, h := range vol.Entry.InSync {
		switch r := vol.reportFrom(h.Node); {
		case r == nil || r.Copy != h.Copy || vol.isBad(h):
			space = spaceUnknown
		case r.NoRoom:
			return spaceLacking
		}
	}
	return space
}

func (p *planner) reachedSizeLimit(vol *Volume) bool {
	r := vol.reportFrom(vol.Entry.Primary)
	return r != nil && r.Size >= p.sizeLimit(vol)
}

// reconcileNew opens a new volume once every holder has reported its copy, and deletes it if
// one of them cannot make its copy. No file id was given out for it, so nothing is lost.
func (p *planner) reconcileNew(vol *Volume) (Step, bool) {
	e := vol.Entry
	allCopiesExist := true
	for _, h := range e.InSync {
		if why := p.whyCreationFailed(vol, h); why != "" {
			return deletionStep(e.Volume, why), true
		}
		allCopiesExist = allCopiesExist && p.isAlive(h) && vol.isHealthy(h)
	}
	if !allCopiesExist {
		return Step{}, false
	}
	next := *e
	next.State = volume.StateOpen
	if e.Restoring != nil { // it is filled from the backup first
		next.State = volume.StateReadOnly
	}
	return changeStep(e, next, "all holders have their copies"), true
}

// whyCreationFailed says why the copy h of a new volume is no longer waited for; "" if it is there, or may come.
func (p *planner) whyCreationFailed(vol *Volume, h volume.Holder) string {
	timeout := p.settings.NewTimeout
	if vol.Entry.Restoring != nil {
		timeout *= restoreCreationFactor
	}
	switch {
	case vol.isBad(h):
		return fmt.Sprintf("node %s could not create its copy: %s", h.Node, vol.describeBad(h))
	case !p.isAlive(h) && p.awayFor(h) > p.settings.NewTimeout:
		return fmt.Sprintf("node %s went down before the volume was opened", h.Node)
	case vol.InStateFor > timeout && !vol.isHealthy(h) && p.isAlive(h) && !p.byID[h.Node].Ready:
		return fmt.Sprintf("node %s is not ready, and has not created its copy", h.Node)
	case vol.InStateFor > 5*timeout && !vol.isHealthy(h):
		return fmt.Sprintf("node %s has not created its copy within %v", h.Node, 5*timeout)
	}
	return ""
}
