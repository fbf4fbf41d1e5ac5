package placement

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// Explain reports what the leader sees of a volume, what Reconcile proposes now, and what the
// volume waits for. It returns false if v does not show the volume.
func Explain(v View, settings Settings, id volume.ID) (cluster.Explanation, bool) {
	vol := v.find(id)
	if vol == nil {
		return cluster.Explanation{}, false
	}
	var step *Step
	for _, s := range Reconcile(v, settings) {
		if s.Volume == id {
			step = &s
		}
	}
	return newPlanner(v, settings).explain(vol, step), true
}

// ExplainAll explains the volumes that are not as they should be, by rising id. It returns at most limit of
// them, and how many more there are.
func ExplainAll(v View, settings Settings, limit int) (out []cluster.Explanation, more int) {
	steps := map[volume.ID]*Step{}
	for _, s := range Reconcile(v, settings) {
		steps[s.Volume] = &s
	}
	volumes := slices.Clone(v.Volumes)
	slices.SortFunc(volumes, func(a, b Volume) int { return cmp.Compare(a.Entry.Volume, b.Entry.Volume) })
	p := newPlanner(v, settings)
	for i := range volumes {
		if steps[volumes[i].Entry.Volume] == nil && p.needsNothing(&volumes[i]) {
			continue
		}
		if len(out) == limit {
			more++
			continue
		}
		out = append(out, p.explain(&volumes[i], steps[volumes[i].Entry.Volume]))
	}
	return out, more
}

// explain describes the copies of vol for weedd explain, with the step that is planned for it.
// If step is nil, it lists what the volume waits for.
func (p *planner) explain(vol *Volume, step *Step) cluster.Explanation {
	e := cluster.Explanation{Entry: *vol.Entry}
	for i, h := range slices.Concat(vol.Entry.InSync, vol.Entry.Joining) {
		role := "joining"
		switch {
		case h.Node == vol.Entry.Primary:
			role = "primary"
		case i < len(vol.Entry.InSync):
			role = "in sync"
		}
		e.Copies = append(e.Copies, cluster.ExplainedCopy{Holder: h, Role: role, State: p.describeCopy(vol, h)})
	}
	switch {
	case step != nil && step.Delete():
		e.Delete, e.Why = true, step.Reason
	case step != nil:
		next := step.Change.Next
		e.Next, e.Why = &next, step.Reason
	default:
		e.Waits = p.waitReasons(vol)
	}
	return e
}

// describeCopy describes copy h for people: its state, size, epoch and shards, and whether it
// is moving.
func (p *planner) describeCopy(vol *Volume, h volume.Holder) string {
	r, bad := vol.reportFor(h), vol.WhyBad(h)
	inSync, _ := vol.Entry.Names(h)
	state := cluster.CopyStateOf(h, inSync, p.isAlive(h), bad, r)
	parts := []string{string(state)}
	switch {
	case state == cluster.CopyAway:
		parts[0] += fmt.Sprintf(" for %v", p.awayFor(h).Round(time.Second))
	case state == cluster.CopyUnusable:
		parts[0] += ": " + bad
	case r != nil && r.Copy == h.Copy:
		parts[0] += fmt.Sprintf(", %d bytes, epoch %d", r.Size, r.Epoch)
	}
	if part := vol.Entry.Coding.Shards(h.Copy); part != 0 {
		parts = append(parts, fmt.Sprintf("shards %v", volume.ShardNumbers(part)))
	}
	if r != nil && r.NoRoom {
		parts = append(parts, "its disk is nearly full")
	}
	switch {
	case p.beingDrained(vol, h):
		parts = append(parts, "being drained")
	case p.isLeaving(vol, h):
		parts = append(parts, "being moved")
	}
	return strings.Join(parts, "; ")
}

// NothingToDo is the text for a volume that waits for nothing.
const NothingToDo = "nothing to do: the volume is healthy"

func withoutNothingToDo(waits []string) []string {
	return slices.DeleteFunc(waits, func(w string) bool { return w == NothingToDo })
}

// waitReasons lists, for weedd explain, what a volume waits for while no step is proposed for
// it. For a healthy volume the only text is NothingToDo.
func (p *planner) waitReasons(vol *Volume) (out []string) {
	if overriding := p.overridingWaits(vol); len(overriding) > 0 {
		return overriding
	}
	e := vol.Entry
	if e.Restoring != nil {
		out = append(out, vol.describeRestore())
	} else if e.State == volume.StateReadOnly {
		out = append(out, vol.WhyReadOnly())
	}
	switch {
	case e.State == volume.StateNew:
		return append(out, "it is new and opens when all its holders have reported their copies")
	case !p.hasLivePrimary(vol):
		return append(out, "no copy in sync can be reached, and no other copy may become the primary, "+
			"however much data it has (rule R7), so the volume waits; "+
			"if all copies in sync are permanently lost, "+
			"weedd promote continues with another copy and shows what is lost; "+
			"if there is no other copy, weedd forget deletes the volume")
	case e.Coding != nil:
		return append(out, p.shardWaitReasons(vol)...)
	}
	out = slices.Concat(out, p.copyWaitReasons(vol), p.contentWaitReasons(vol))
	if len(out) == 0 {
		return []string{NothingToDo}
	}
	return out
}

// overridingWaits lists what keeps all other plans for vol from mattering: reports that are missing, a recovery of the
// masters, a fork or an adoption.
func (p *planner) overridingWaits(vol *Volume) (out []string) {
	e := vol.Entry
	for _, s := range p.all {
		_, _, isHolder := e.Holder(s.ID)
		if s.IsUnheard() && (isHolder || e.Unsure || !p.hasLivePrimary(vol)) {
			out = append(out, fmt.Sprintf(
				"node %s is up but has not reported its volumes yet, so the state of this one is not known", s.ID))
		}
	}
	switch {
	case len(out) > 0:
		return out
	case e.Unsure:
		_, _, why := p.copyToContinue(vol)
		return []string{why}
	case e.Fork != nil:
		what, _ := vol.ForkStatus()
		return []string{fmt.Sprintf("%s; weedd merge %d ends that (rule R25)", what, e.Volume)}
	case e.Adopting():
		return []string{fmt.Sprintf(
			"node %s is adopting it from SeaweedFS's files, which serve reads meanwhile", e.Primary)}
	}
	return nil
}

// contentWaitReasons describes the lost files of a plain volume, and what keeps it from taking new ones.
func (p *planner) contentWaitReasons(vol *Volume) (out []string) {
	if r := vol.reportFrom(vol.Entry.Primary); r != nil && r.Lost > 0 {
		out = append(out, fmt.Sprintf("damaged shards have cost %d of its files, "+
			"which stay marked as lost until they are deleted or uploaded again: %s", r.Lost, r.LostFiles))
	}
	switch obstacle, garbage := p.obstacleToCompaction(vol), vol.GarbageShare(); {
	case obstacle.Lacks > 0 && garbage > 0:
		out = append(out,
			fmt.Sprintf("%.0f%% of it is garbage, but it cannot be compacted: %s", 100*garbage, obstacle.Why))
	case vol.Entry.State == volume.StateNoRoom:
		out = append(out,
			"it gets new files again when the disks of its copies have room; weedd status says what takes it")
	}
	return out
}

// copyWaitReasons lists what the copies of a plain volume with a live primary wait for: a change of the
// replication, a hand-over, a node that is down, catching up, or a node for a missing copy.
func (p *planner) copyWaitReasons(vol *Volume) (out []string) {
	e := vol.Entry
	d := &draft{planner: p, vol: vol, next: *e}
	if isChangingReplication(e) {
		out = append(out, d.describeReplicationChange())
	}
	for _, h := range d.nextHolders() {
		isHeldUp := p.isOverdue(h) || p.waitsForSpace(vol, h)
		if handsOver := h.Node == e.Primary && p.isLeaving(vol, h) && !isHeldUp; handsOver {
			out = append(out,
				d.whyReplaced(h)+"; that copy is the primary, and hands over once enough other copies are in sync")
		}
		if why := p.whyCopyLags(vol, h); why != "" {
			out = append(out, why)
		}
	}
	if why := d.whyNoCopyJoins(); why != "" {
		out = append(out, why)
	}
	return out
}

// whyNoCopyJoins says what a new copy of a plain volume waits for; "" if the volume needs none.
func (d *draft) whyNoCopyJoins() string {
	if d.joinsAwaitCompaction(d.vol) {
		return "a deleted file has a damaged record; no copy can join until a compaction has removed it; " +
			"if automatic compaction is off, use /vol/vacuum"
	}
	holders, staying := d.nextHolders(), d.stayingNodes()
	if d.next.State == volume.StateExpired || len(staying) >= d.next.Spec.Placement.Copies() {
		return ""
	}
	if _, ok := d.chooseNodeForCopy(staying, holders); ok {
		return fmt.Sprintf("a new copy joins when others are done: a node builds at most %s at a time",
			volume.Count(d.settings.RepairCopies, "copy"))
	}
	return "no other node can take a copy: " + d.whyNoNodeFits(staying, holders)
}

// stayingNodes lists the nodes of the copies that need no replacement.
func (d *draft) stayingNodes() (nodes []volume.NodeID) {
	for _, h := range d.nextHolders() {
		if !d.needsReplacement(h) {
			nodes = append(nodes, h.Node)
		}
	}
	return nodes
}

// whyCopyLags says why copy h is behind: its node is down and waited for, or it is still joining; "" for neither.
func (p *planner) whyCopyLags(vol *Volume, h volume.Holder) string {
	inSync, _ := vol.Entry.Names(h)
	switch r := vol.reportFrom(h.Node); {
	case !p.isAlive(h) && !p.isOverdue(h) && !p.isLeaving(vol, h):
		return fmt.Sprintf("node %s has been down for %v; after %v its copy is rebuilt elsewhere",
			h.Node, p.awayFor(h).Round(time.Second), p.settings.RepairAfter)
	case inSync || !p.isAlive(h):
		return ""
	case r != nil && r.Copy == h.Copy:
		return fmt.Sprintf("the copy on node %s is catching up: %d of %d bytes", h.Node, r.Size, vol.size())
	}
	return fmt.Sprintf("node %s has not created its copy yet", h.Node)
}

// size returns the length of the volume as its primary reports it, or else the greatest
// that any copy reports.
func (vol *Volume) size() (n int64) {
	if r := vol.reportFrom(vol.Entry.Primary); r != nil && r.Size > 0 {
		return r.Size
	}
	for _, c := range vol.Copies {
		n = max(n, c.Report.Size)
	}
	return n
}

// whyNoNodeFits says for each node why it cannot take a copy in addition to those on the nodes
// in staying.
func (d *draft) whyNoNodeFits(staying []volume.NodeID, holders []volume.Holder) string {
	var why []string
	for _, s := range d.all {
		reason := ""
		waitsHere := func(h volume.Holder) bool { return h.Node == s.ID && d.waitsForSpace(d.vol, h) }
		switch {
		case slices.ContainsFunc(holders, waitsHere):
			reason = "has a part of one, and no space for the rest"
		case volume.HasNode(holders, s.ID):
			reason = "already has one"
		case s.Replaced:
			continue
		case !s.Alive:
			reason = "is down"
		case s.Drain.Node:
			reason = "is being drained"
		case !s.Ready:
			reason = "is not ready"
		case !s.mayHold(d.next.Spec):
			reason = "runs a version of weedd that does not know S3"
		case !s.understands(&d.next):
			reason = "runs a version of weedd that cannot restore volumes"
		case d.hasFilesInTheWay(s, &d.next):
			reason = "has another program's files with this volume number"
		case !d.fitsPlacement(d.next.Spec.Placement, append(d.wellPlaced(staying), s.ID)):
			reason = fmt.Sprintf("is in the wrong location (%s) for placement %s", s.zone(), d.next.Spec.Placement)
		case !s.hasFreeSlot(d.diskTypeOf(s, &d.next)):
			reason = "has no space: " + s.whyFull(d.diskTypeOf(s, &d.next))
		case !d.fitsRebuild(s, d.vol.size()):
			reason = "has no space: too little is free beside its reserves"
		case d.isBusy(s):
			reason = "is already building " + volume.Count(s.joining, "copy")
		default:
			continue
		}
		why = append(why, fmt.Sprintf("node %s %s", s.ID, reason))
	}
	if len(why) == 0 {
		return "there is none"
	}
	return strings.Join(why, "; ")
}

// OutstandingRepairs returns what has yet to be copied until every volume has as many copies in
// sync as asked for, on nodes where they may stay. It counts neither copies on nodes that
// have been down for less than RepairAfter, nor what MovesUnderWay lists.
func OutstandingRepairs(v View, settings Settings) (w cluster.ViewWork) {
	p := newPlanner(v, settings)
	for vol := range v.eachVolume {
		e := vol.Entry
		if isNewOrExpired(e) || p.needsNothing(vol) {
			continue
		}
		toRebuild := p.copiesToRebuild
		if e.Coding != nil {
			toRebuild = p.shardsToRebuild
		}
		copies, bytes := toRebuild(vol)
		w.Copies += copies
		w.Bytes += bytes
	}
	w.Seconds = cluster.UnknownSeconds
	return w
}

// copiesToRebuild returns how many copies a plain volume lacks, and the bytes that these have yet to get.
func (p *planner) copiesToRebuild(vol *Volume) (copies int, bytes int64) {
	e := vol.Entry
	uncovered := e.Spec.Placement.Copies() // less the good copies in sync, and then the joining ones
	for _, h := range e.InSync {
		if !vol.isBad(h) && !p.isOverdue(h) && !p.beingDrained(vol, h) {
			uncovered--
		}
	}
	for _, h := range e.Joining {
		if uncovered <= 0 || p.isOverdue(h) {
			continue
		}
		uncovered--
		copies++
		bytes += vol.bytesToCatchUp(h)
	}
	notBegun := max(uncovered, 0)
	return copies + notBegun, bytes + int64(notBegun)*vol.size()
}

// MovesUnderWay lists the copies that are on their way from one disk to another. The entry does not say which
// copy replaces which, so the leaving and the joining ones are paired in order.
func MovesUnderWay(v View) (out []cluster.ViewMove) {
	for vol := range v.eachVolume {
		e := vol.Entry
		for i, from := range e.Leaving {
			m := cluster.ViewMove{Volume: e.Volume, From: from.Node, FromDir: vol.dirOf(from), UnderWay: true}
			to := e.InSync[len(e.InSync)-1] // if none joins, the new copy is in sync already, as the last one
			if i < len(e.Joining) {
				to = e.Joining[i]
				m.Bytes = vol.bytesToCatchUp(to)
			}
			m.To, m.ToDir = to.Node, vol.dirOf(to)
			out = append(out, m)
		}
	}
	return out
}

// dirOf returns the directory of copy h, or "" if it is not known.
func (vol *Volume) dirOf(h volume.Holder) string {
	if r := vol.exactReport(h); r != nil {
		return r.Dir
	}
	return ""
}

// bytesToCatchUp returns how much of the log copy h lacks. A copy of another generation has to get all of it.
func (vol *Volume) bytesToCatchUp(h volume.Holder) int64 {
	if r := vol.exactReport(h); r != nil && r.Generation == vol.Entry.Generation {
		return max(vol.size()-r.Size, 0)
	}
	return vol.size()
}

// bytesToArrive returns how many bytes copy h has yet to write: the rest of the log, or the shards that it lacks.
func (vol *Volume) bytesToArrive(h volume.Holder) int64 {
	if vol.Entry.Coding == nil {
		return vol.bytesToCatchUp(h)
	}
	part := vol.Entry.Coding.Shards(h.Copy)
	switch r := vol.exactReport(h); {
	case r != nil:
		return max(vol.bytesOfShards(part&^r.Shards.Here)-r.Receiving, 0)
	case slices.Contains(vol.Entry.Joining, h): // it has not begun
		return vol.bytesOfShards(part)
	}
	return 0 // a copy in sync has its shards, even if it has not said so yet
}

// DrainProgress returns the progress of the drains.
func DrainProgress(v View, settings Settings, drains []catalog.Drain) (out []cluster.ViewDrain) {
	if len(drains) == 0 {
		return nil
	}
	p := newPlanner(v, settings)
	for _, w := range drains {
		out = append(out, p.drainProgress(v, w))
	}
	return out
}

// drainProgress counts what is left on the drained node or directory: copies to move, copies to drop, and foreign
// volumes. The drain is done when no copy of ours is left.
func (p *planner) drainProgress(v View, drain catalog.Drain) cluster.ViewDrain {
	progress := cluster.ViewDrain{Node: drain.Node, Dir: drain.Dir}
	inDrain := func(r *volume.CopyReport) bool { return drain.Dir == "" || r.Dir == drain.Dir }
	for vol := range v.eachVolume {
		h, holds := vol.holderAt(Location{Node: drain.Node, Dir: drain.Dir})
		if !holds {
			continue
		}
		progress.Work.Copies++
		progress.Work.Bytes += vol.expectedBytes(h)
		detailed := progress.Why == "" // only the first reason is shown
		if why := p.whyNoDestination(vol, detailed); why != "" {
			progress.Stuck++
			if progress.Why == "" {
				progress.Volume, progress.Why = vol.Entry.Volume, fmt.Sprintf("volume %d: %s", vol.Entry.Volume, why)
			}
		}
	}
	for _, s := range v.Strays {
		switch {
		case s.Node != drain.Node || !inDrain(s.Report): // it lies elsewhere
		case p.shardsAwaitAdoption(v, s): // it is set aside once the adopted volume has all its copies
			progress.Work.Copies++
			progress.Work.Bytes += s.Report.Shards.Length * int64(bits.OnesCount32(s.Report.Shards.Here))
		case s.Report.IsForeign():
			progress.Foreign++
		default:
			progress.Dropping++
		}
	}
	progress.Work.Seconds = cluster.UnknownSeconds
	progress.Done = progress.Work.Copies == 0 && progress.Dropping == 0 && p.drainStateKnown(drain)
	return progress
}

// holderAt returns the copy of vol on a node or in one of its directories, and false if there is none. A copy whose
// node has sent no report may be in any directory.
func (vol *Volume) holderAt(at Location) (h volume.Holder, ok bool) {
	h, _, ok = vol.Entry.Holder(at.Node)
	if !ok || at.Dir == "" {
		return h, ok
	}
	r := vol.reportFrom(h.Node)
	return h, r == nil || r.Copy == h.Copy && r.Dir == at.Dir
}

// drainStateKnown reports whether the leader need not wait for a report before it calls the drain w done.
func (p *planner) drainStateKnown(w catalog.Drain) bool {
	if n := p.byID[w.Node]; n != nil && n.Reported {
		return true
	}
	drainsWholeNode := w.Dir == ""
	return drainsWholeNode && !p.isNodeAlive(w.Node) // nothing on a drained node that is down is waited for
}

// whyNoDestination says why no node can take a copy that vol needs. It returns "" if the volume needs none, or
// a node can take it now or once it is less busy. detailed adds a reason for each node, which is too costly
// for thousands of volumes.
func (p *planner) whyNoDestination(vol *Volume, detailed bool) string {
	e := vol.Entry
	if e.Coding != nil {
		return p.whyShardsStuck(vol)
	}
	d := &draft{planner: p.withoutCopyLimit(), vol: vol, next: *e}
	holders, staying := d.nextHolders(), d.stayingNodes()
	switch {
	case e.State == volume.StateNew || len(staying) >= e.Spec.Placement.Copies():
		return ""
	case !p.hasLivePrimary(vol):
		return "no copy in sync can be reached"
	}
	if _, ok := d.chooseNodeForCopy(staying, holders); ok {
		return ""
	}
	if _, ok := d.findMoveWithinNode(staying); ok {
		return ""
	}
	const why = "no other node can take a copy"
	if !detailed {
		return why
	}
	return why + ": " + d.whyNoNodeFits(staying, holders)
}
