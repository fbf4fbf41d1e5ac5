package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// unreportedNodes lists the nodes that have yet to report before a volume gets a primary after a recovery
// of the masters. Every node that any volume names must report, unless it was declared lost, because the
// volume's own entry may be too old to name the node with the newest copy.
func (p *planner) unreportedNodes(v View) (out []volume.NodeID) {
	named := map[volume.NodeID]bool{}
	for id, load := range v.Resting.loads() {
		if load.copies > 0 {
			named[id] = true
		}
	}
	for i := range v.Volumes {
		for _, h := range slices.Concat(v.Volumes[i].Entry.InSync, v.Volumes[i].Entry.Joining) {
			named[h.Node] = true
		}
	}
	for id := range named {
		if s := p.byID[id]; (s == nil || !s.Reported || !s.allDirsUsable()) && !slices.Contains(v.Waived, id) {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// awaitedNodes lists the nodes that are up and have yet to report. They count even if they are waived,
// or if no entry names them: a host that has lost its data directory has its copies under a new id.
func (p *planner) awaitedNodes() (out []volume.NodeID) {
	for _, s := range p.all {
		if s.IsUnheard() {
			out = append(out, s.ID)
		}
	}
	return out
}

// allDirsUsable reports whether all directories of the node are usable. Reports on copies in a
// missing or failing directory cannot be relied on.
func (s *candidate) allDirsUsable() bool {
	return isTrueOfAll(s.Disks, isAtWorstFull)
}

// reconcileUnsure returns the step that gives a primary to a volume whose newest decision may be lost (rule R3). It
// returns false while the reports do not show which copy is the most complete. A new volume of which no node has a copy
// is forgotten instead.
//
// The longest copy of the newest epoch has all acknowledged writes: the epoch's one primary entered it before any were
// acknowledged, and the others cut their logs to a prefix of the primary's before they entered. A longer copy of an
// earlier epoch is chosen only if the later epochs have added nothing to it.
func (p *planner) reconcileUnsure(vol *Volume) (Step, bool) {
	best, others, why := p.copyToContinue(vol)
	if why != "" {
		return Step{}, false
	}
	if best.report == nil {
		const reason = "recovered: it was new, and no node has a copy of it"
		return Step{Volume: vol.Entry.Volume, Forget: true, Reason: reason}, true
	}
	newestEpoch := best.report.Epoch // of any copy; the catalog gives the volume an epoch far above it
	reason := fmt.Sprintf("recovered: the copy on node %s is the longest in epoch %d, the newest epoch of any copy",
		best.holder.Node, newestEpoch)
	if len(others) > 0 && others[0].report.Epoch > newestEpoch {
		// others is sorted newest first, so best is of an earlier epoch
		newestEpoch = others[0].report.Epoch
		reason = fmt.Sprintf("recovered: the copy on node %s is used although others have the newer epoch %d, "+
			"because those have no additional writes, or have missed a compaction", best.holder.Node, newestEpoch)
	}
	change := &catalog.Change{Version: vol.Entry.Version, Next: recoveredEntry(vol.Entry, best, others)}
	change.Sure = max(newestEpoch, 1) // 0 would mean an ordinary change
	return Step{Volume: vol.Entry.Volume, Change: change, Reason: reason}, true
}

// recoveredEntry returns the entry that follows old, which is unsure. The copy best is the primary, and alone in sync.
// The others join, up to the number that the placement asks for. A new volume leaves that state, because a lost
// decision may have opened it.
func recoveredEntry(old *volume.Entry, best reportedCopy, others []reportedCopy) volume.Entry {
	next := *old
	next.Primary, next.InSync, next.Joining = best.holder.Node, []volume.Holder{best.holder}, nil
	next.Generation = max(best.report.Generation, old.Generation) // best may have yet to switch, see awaitsSwitch
	for _, c := range others {
		if c.report.Generation > next.Generation {
			// only after a restore: c is compacted further than the primary, so it cannot follow
			continue
		}
		_, _, nodeHasHolder := next.Holder(c.holder.Node)
		if !nodeHasHolder && 1+len(next.Joining) < next.Spec.Placement.Copies() { // 1 is the primary
			next.Joining = append(next.Joining, c.holder)
		}
	}
	recoverCoding(&next, append([]reportedCopy{best}, others...))
	switch {
	case next.Restoring != nil:
		recoverRestoring(&next, old, best.report)
	case next.State == volume.StateNew && next.Adopted(): // an adopted volume gets no new file ids
		next.State = volume.StateFull
	case next.State == volume.StateNew:
		next.State = volume.StateOpen
	}
	return next
}

// reportedCopy is a copy on some node, and the report on it.
type reportedCopy struct {
	holder volume.Holder
	report *volume.CopyReport
}

// copiesNewestFirst lists the reported copies of vol that are not foreign, whether its entry names them or not, the
// newest first. Unhealthy copies on nodes that were declared lost are given up, and left out. If that leaves none, it
// returns the newest one that its node can revive, as a last resort.
func (p *planner) copiesNewestFirst(vol *Volume) []reportedCopy {
	all := slices.DeleteFunc(p.reportedCopies(vol), func(c reportedCopy) bool { return c.report.IsForeign() })
	slices.SortFunc(all, newerCopyFirst)
	all = slices.CompactFunc(all, func(a, b reportedCopy) bool { return a.holder == b.holder })
	isGivenUp := func(c reportedCopy) bool {
		return slices.Contains(p.waived, c.holder.Node) && c.report.State != volume.CopyHealthy
	}
	if counted := slices.DeleteFunc(slices.Clone(all), isGivenUp); len(counted) > 0 {
		return counted
	}
	if i := slices.IndexFunc(all, p.canBeRevived); i >= 0 {
		return all[i : i+1]
	}
	return nil
}

// reportedCopies lists the copies and the strays of vol, each with the latest generation that its report shows.
func (p *planner) reportedCopies(vol *Volume) (all []reportedCopy) {
	for _, c := range vol.Copies {
		all = append(all, reportedCopy{volume.Holder{Node: c.Node, Copy: c.Report.Copy}, c.Report})
	}
	for _, s := range p.strays[vol.Entry.Volume] {
		all = append(all, reportedCopy{volume.Holder{Node: s.Node, Copy: s.Report.Copy}, s.Report})
	}
	for i, c := range all {
		if c.report.Epoch == 0 { // it has no list of epochs, or has lost it, so only the super block tells its generation
			report := *c.report
			report.Generation = max(report.Generation, uint32(report.Revision))
			all[i].report = &report
		}
	}
	return all
}

func newerCopyFirst(a, b reportedCopy) int {
	return cmp.Or(
		-cmp.Compare(a.report.Epoch, b.report.Epoch),
		-cmp.Compare(a.report.Generation, b.report.Generation), // they differ if restored masters gave the epoch out again
		-cmp.Compare(a.report.Size, b.report.Size),
		cmp.Compare(a.holder.Node, b.holder.Node),
		cmp.Compare(a.holder.Copy, b.holder.Copy),
	)
}

// awaitedCopies returns the unhealthy ones among all copies of an unsure volume. The volume waits for them, since any
// may be the only complete one. It does not wait if it has just one copy, and its node can revive that.
func (p *planner) awaitedCopies(all []reportedCopy) []reportedCopy {
	if len(all) == 1 && p.canBeRevived(all[0]) {
		return nil
	}
	isHealthy := func(c reportedCopy) bool { return c.report.State == volume.CopyHealthy }
	return slices.DeleteFunc(slices.Clone(all), isHealthy)
}

// canBeRevived reports whether c has failed, and its node takes it into use again once it is in sync (rule R5).
func (p *planner) canBeRevived(c reportedCopy) bool {
	r := c.report
	return r.State == volume.CopyFailed && r.Size > 0 && !r.Frozen && r.Shards.Data == 0 && p.isAlive(c.holder)
}

// newestCopy returns the copy that vol should continue with after a recovery of the masters, and its other copies,
// newest first. That is the longest copy of the newest epoch, unless an older one outranks it. If no choice is safe
// yet, only why is set, and says what is waited for. All results are empty for a new volume that has no copy.
func (p *planner) newestCopy(vol *Volume) (best reportedCopy, others []reportedCopy, why string) {
	if len(p.unreported) > 0 {
		return best, nil, fmt.Sprintf("the masters may not know which copies are the newest, "+
			"so they wait until every node has reported all its disks; "+
			"still missing: %s (weedd recover --without declares a node permanently lost)", describeNodes(p.unreported))
	}
	if len(p.awaited) > 0 {
		return best, nil, fmt.Sprintf("node %s is up but has not reported its volumes yet; wait for it, or stop it",
			p.awaited[0])
	}
	all := p.copiesNewestFirst(vol)
	if awaited := p.awaitedCopies(all); len(awaited) > 0 {
		c := awaited[0]
		return best, nil, fmt.Sprintf("the copy on node %s is %s (%s), and may be the only complete one",
			c.holder.Node, c.report.State, cmp.Or(c.report.Reason, "no reason given"))
	}
	// A copy of an older generation cannot lead, even if a lost decision, such as a restore, has made it the newest.
	chosen := slices.IndexFunc(all, func(c reportedCopy) bool { return c.report.Generation >= vol.Entry.Generation })
	if chosen < 0 {
		chosen = slices.IndexFunc(all, vol.awaitsSwitch)
	}
	switch {
	case len(all) == 0 && vol.Entry.State == volume.StateNew && !vol.Entry.Adopted():
		return best, nil, ""
	case len(all) == 0:
		return best, nil, "no node has a copy of it (if all copies are permanently lost, weedd forget deletes the volume)"
	case chosen < 0: // all have missed a compaction
		return best, nil, fmt.Sprintf("even the newest copy, on node %s, has missed a compaction: "+
			"it is at generation %d, but the volume is at %d",
			all[0].holder.Node, all[0].report.Generation, vol.Entry.Generation)
	}
	for i, c := range all {
		if _, named := vol.Entry.Names(c.holder); named && outranks(c.report, all[chosen].report) {
			// a copy that the entry does not name may be of another cluster
			chosen = i
		}
	}
	best = all[chosen]
	return best, slices.Delete(all, chosen, chosen+1), ""
}

// nodeToPromote returns the node with the newest copy of an unsure volume, if that copy was not in sync and no copy in
// sync is left; otherwise "". Such a copy may have next to nothing, so only an operator continues with it (rule R7).
func (p *planner) nodeToPromote(vol *Volume) volume.NodeID {
	e := vol.Entry
	isPlainAndInUse := e.Coding == nil && e.Restoring == nil && e.State != volume.StateNew
	isTakeover := len(e.InSync) == 0 // no entry says which copies were in sync
	if !isPlainAndInUse || isTakeover {
		return ""
	}
	best, others, why := p.newestCopy(vol)
	wasInSync := func(c reportedCopy) bool { return hasCopyID(e.InSync, c.holder.Copy) } // its node may have a new id
	switch {
	case why != "" || best.report == nil:
		return ""
	case best.report.Epoch > e.Epoch: // a lost decision may have put it in sync
		return ""
	case wasInSync(best) || slices.ContainsFunc(others, wasInSync):
		return ""
	}
	for _, c := range others { // the copy of the newest epoch may have joined only halfway
		isAlike := c.report.Generation == best.report.Generation && c.report.Spec.Collection == e.Spec.Collection
		if isAlike && c.report.State == volume.CopyHealthy && isNewer(c.report, best.report) {
			best = c
		}
	}
	return best.holder.Node
}

// copyToContinue is newestCopy, except that it waits if that copy needs a promotion.
func (p *planner) copyToContinue(vol *Volume) (best reportedCopy, others []reportedCopy, why string) {
	if node := p.nodeToPromote(vol); node != "" {
		return best, nil, fmt.Sprintf("no copy in sync of volume %d is left, and the one on node %s was behind",
			vol.Entry.Volume, node)
	}
	return p.newestCopy(vol)
}

// awaitsSwitch reports whether c took part in the last compaction, and has not learned that the masters accepted it. It
// has the new files ready (rule R13), and switches to them with the next entry.
func (vol *Volume) awaitsSwitch(c reportedCopy) bool {
	e, r := vol.Entry, c.report
	if !slices.Contains(e.InSync, c.holder) {
		return false
	}
	isOneStepBehind := r.Generation+1 == e.Generation && r.Epoch+1 == e.Compacted
	return isOneStepBehind && r.Shards.Data == 0
}

// outranks reports whether a volume should continue with the copy older, although the copy newer has entered a later
// epoch. That can be right, because a host that was restored from a snapshot enters epochs with a log that lacks
// acknowledged writes (rule R25). older must be longer. And either both last records are of one epoch, or that of older
// is of a later epoch and older has committed more bytes than newer has.
func outranks(older, newer *volume.CopyReport) bool {
	isLonger := older.Generation == newer.Generation && older.Size > newer.Size
	isOverruled := older.Epoch.Overruled(newer.Epoch) // an operator has since chosen which copy continues
	if !isLonger || isOverruled {
		return false
	}
	onlyShards := !hasPrefix(older)
	if onlyShards && (hasPrefix(newer) || !isSameEncoding(older.Shards, newer.Shards)) {
		return false // the other shards of older's encoding may be gone
	}
	switch olderWroteIn, newerWroteIn := epochOfLastRecord(older), epochOfLastRecord(newer); {
	case olderWroteIn == newerWroteIn: // older continues the log of newer
		return true
	case olderWroteIn > newerWroteIn:
		return older.Committed > newer.Size
	}
	return false
}

func epochOfLastRecord(r *volume.CopyReport) volume.Epoch { return cmp.Or(r.WrittenIn, r.Epoch) }

// UnsureStatus describes the volumes that wait since the masters were recovered. At most one of the
// remedies is set: it says what an operator can do for the first of them.
type UnsureStatus struct {
	Count   int
	Why     string          // what the first waits for; "" if it is about to be resolved
	Without []volume.NodeID // nodes to declare lost, sorted
	Forget  []volume.ID     // volumes of which no node has a usable copy
	Behind  volume.ID       // a volume whose newest copy has missed a compaction

	Incomplete   volume.ID     // a volume whose newest copy was not in sync
	IncompleteOn volume.NodeID // the node of that copy

	Promotable map[volume.ID]volume.NodeID // all such volumes, whichever remedy is set
}

// UnsureVolumes counts the volumes that are unsure since the masters were recovered, and says what the first waiting
// one waits for. That volume also decides which one remedy is offered: declare nodes lost (Without), forget volumes
// (Forget), promote a copy (Incomplete), or deal with one that has missed a compaction (Behind). Without and Forget
// cover all waiting volumes.
func UnsureVolumes(v View, settings Settings) (status UnsureStatus) {
	p := newPlanner(v, settings)
	var allBlockers []volume.NodeID
	var forget []volume.ID
	promotable := map[volume.ID]volume.NodeID{}
	var firstWaiting volume.ID
	var firstWaitsForNodes, firstHasNoCopy bool
	for vol := range v.eachVolume {
		if !vol.Entry.Unsure {
			continue
		}
		status.Count++
		_, _, why := p.copyToContinue(vol)
		if why == "" {
			continue
		}
		copies := p.copiesNewestFirst(vol)
		blockers := p.nodesWaitedFor(copies)
		forgettable := len(blockers) == 0 && p.whyNotForgettable(vol) == ""
		if status.Why == "" {
			firstWaiting, status.Why, status.IncompleteOn = vol.Entry.Volume, why, p.nodeToPromote(vol)
			firstWaitsForNodes = len(blockers) > 0
			firstHasNoCopy = forgettable || len(copies) == 0
		}
		allBlockers = append(allBlockers, blockers...)
		if holder := p.nodeToPromote(vol); holder != "" {
			promotable[vol.Entry.Volume] = holder
		}
		if forgettable {
			forget = append(forget, vol.Entry.Volume)
		}
	}
	if len(promotable) > 0 {
		status.Promotable = promotable
	}
	switch {
	case len(p.awaited) > 0 && len(p.unreported) == 0:
		// no remedy: a node that is up is about to report, which may change everything
	case status.IncompleteOn != "":
		status.Incomplete = firstWaiting
	case firstWaitsForNodes:
		slices.Sort(allBlockers)
		status.Without = slices.Compact(allBlockers)
	case firstHasNoCopy:
		status.Forget = forget
	default:
		status.Behind = firstWaiting
	}
	return status
}

// nodesWaitedFor lists the nodes that an unsure volume with these copies waits for, some perhaps twice.
func (p *planner) nodesWaitedFor(copies []reportedCopy) []volume.NodeID {
	nodes := slices.Clone(p.unreported)
	for _, c := range p.awaitedCopies(copies) {
		nodes = append(nodes, c.holder.Node)
	}
	return nodes
}

func describeNodes(ids []volume.NodeID) string {
	var s []string
	for _, id := range ids {
		s = append(s, "node "+string(id))
	}
	return strings.Join(s, ", ")
}
