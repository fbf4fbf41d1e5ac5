package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/volume"
)

// CopyTask is a volume that a repair or a drain has to work on, and that has a primary to copy
// from. The leader compares successive values to notice work that has stalled.
type CopyTask struct {
	Volume  volume.ID
	Drained volume.NodeID // the node whose copy a drain removes; "" for a repair
	Blocked string        // why no node can take a copy; "" if one can. Only the first with this Drained has details
	// MayStall says that a lack of progress is no problem: the volume waits for its turn or for a
	// node that is down, or shards are being built, whose progress is not reported.
	MayStall bool
	Progress int64  // changes whenever the work advances
	Why      string // what the volume waits for, unless it is Blocked or MayStall
}

// CopyTasks lists the volumes that a repair or a drain has to make copies of, in the order of
// v.Volumes.
func CopyTasks(v View, settings Settings) (out []CopyTask) {
	p, explained := newPlanner(v, settings), map[volume.NodeID]bool{}
	for vol := range v.eachVolume {
		e := vol.Entry
		getsNoCopies := isNewOrExpired(e) || e.Unsure || e.Fork != nil || vol.isConverting()
		if getsNoCopies || p.needsNothing(vol) || !p.hasLivePrimary(vol) {
			continue
		}
		if c, ok := p.copyTask(vol, explained); ok {
			out = append(out, c)
			if c.Blocked != "" {
				explained[c.Drained] = true // only the first blocked task of a drain, or of the repairs, gets details
			}
		}
	}
	return out
}

// copyTask describes the repair or drain of one volume. It returns false if the volume has all its copies and none is
// being drained. Detailed reasons are costly, so explained notes for whom a blocked task has given them already: for
// the drain of a node, or under "" for the repairs.
func (p *planner) copyTask(vol *Volume, explained map[volume.NodeID]bool) (task CopyTask, ok bool) {
	e := vol.Entry
	task = CopyTask{Volume: e.Volume, Progress: int64(len(e.InSync))} // Progress has no unit; it only has to change
	stayingCopies := 0
	for _, h := range e.InSync {
		switch {
		case p.beingDrained(vol, h):
			task.Drained = h.Node
		case !vol.isBad(h) && !p.isOverdue(h):
			stayingCopies++
		}
	}
	lacksCopies := stayingCopies < e.Copies()
	if !lacksCopies && task.Drained == "" {
		return CopyTask{}, false
	}
	for _, h := range e.Joining {
		task.Progress += vol.size() - vol.bytesToCatchUp(h)
		r := vol.exactReport(h)
		if r != nil {
			task.Progress += r.Receiving // on a slow link, one file can take minutes
		}
		if r != nil && r.CodingErr != "" {
			task.Why = fmt.Sprintf("node %s cannot build its shards: %s", h.Node, r.CodingErr)
		}
	}
	if e.Coding != nil { // the progress of shards is not reported, and ConversionPlan counts those that no node can take
		task.MayStall = task.Why == "" // so only a coding error shows that it is stuck
		return task, true
	}
	detailed := !explained[task.Drained]
	task.Blocked = p.whyNoDestination(vol, detailed)
	isDownButAwaited := func(h volume.Holder) bool { return !p.isAlive(h) && !p.isOverdue(h) }
	noCopyHasBegun := lacksCopies && !slices.ContainsFunc(e.Joining, p.isAlive)
	waitsForItsTurn := noCopyHasBegun && slices.ContainsFunc(p.all, p.isBusy)
	task.MayStall = waitsForItsTurn || slices.ContainsFunc(e.Joining, isDownButAwaited)
	if task.Why == "" && !task.MayStall && task.Blocked == "" {
		waits := withoutNothingToDo(p.waitReasons(vol))
		task.Why = cmp.Or(strings.Join(waits, "; "), "no new copy has begun")
	}
	return task, true
}

// PostponedRepairs counts the copies in sync whose repair waits for RepairAfter, because their nodes
// may come back. soonest is when the first of these waits ends.
func PostponedRepairs(v View, settings Settings) (copies int, soonest time.Duration) {
	p := newPlanner(v, settings)
	for vol := range v.eachVolume {
		if isNewOrExpired(vol.Entry) {
			continue
		}
		for _, h := range vol.Entry.InSync {
			if p.isAlive(h) || p.isOverdue(h) || p.isLeaving(vol, h) {
				continue
			}
			if left := p.settings.RepairAfter - p.awayFor(h); copies == 0 || left < soonest {
				soonest = left
			}
			copies++
		}
	}
	return copies, soonest
}

// Rescue is what an operator can do for a volume whose copies in sync are permanently lost.
type Rescue struct {
	Promote volume.NodeID // the node with the best copy that Promote accepts; "" for none
	Forget  bool          // there is no such copy, and Forget accepts the volume
	Failed  bool          // a copy in sync has all files, and waits for its disk to work
	Recover bool          // a copy is newer than the masters' decisions, which a recovery makes usable
}

// Rescues returns what an operator can do for each volume that has no usable copy in sync on a
// node that is up: promote another copy, forget the volume, or repair a disk.
func Rescues(v View) map[volume.ID]Rescue {
	p, out := newPlanner(v, Settings{}), map[volume.ID]Rescue{}
	for vol := range v.eachVolume {
		isUsable := func(h volume.Holder) bool { return p.isAlive(h) && !vol.isBad(h) }
		if slices.ContainsFunc(vol.Entry.InSync, isUsable) {
			continue
		}
		waitsForItsDisk := func(h volume.Holder) bool {
			r := vol.exactReport(h)
			return p.isAlive(h) && r != nil && r.State == volume.CopyFailed && !vol.isObsoleteCopy(r)
		}
		isAhead := func(c reportedCopy) bool { return c.report.Generation > vol.Entry.Generation }
		best := p.bestPromotable(vol)
		out[vol.Entry.Volume] = Rescue{
			Promote: best,
			Forget:  best == "" && p.whyNotForgettable(vol) == "",
			Failed:  slices.ContainsFunc(vol.Entry.InSync, waitsForItsDisk),
			Recover: !vol.Entry.Unsure && slices.ContainsFunc(p.healthyStrays(vol), isAhead),
		}
	}
	return out
}

// bestPromotable returns the node with the newest copy of vol that can be promoted; "" for none.
func (p *planner) bestPromotable(vol *Volume) volume.NodeID {
	var best reportedCopy
	for _, s := range p.all {
		c, ok := p.copyOn(vol, s.ID)
		if !ok || !s.Alive {
			continue
		}
		if _, refused := p.promotedEntry(vol, c); refused != "" {
			continue
		}
		if best.report == nil || isNewer(c.report, best.report) {
			best = c
		}
	}
	return best.holder.Node
}

// hasMore reports whether copy a certainly has data that copy b lacks.
func hasMore(a, b *volume.CopyReport) bool {
	onlyAHasRecords := hasRecords(a) && !hasRecords(b)
	committedBeyondB := a.Generation == b.Generation && a.Committed > b.Size
	return onlyAHasRecords || committedBeyondB
}

// isGivenUp reports whether copy b has taken writes since an operator continued the volume without copy a.
func isGivenUp(a, b *volume.CopyReport) bool {
	return hasRecords(b) && a.Epoch.Overruled(epochOfLastRecord(b))
}

// hasRecords reports whether the copy in r is not empty. Files does not tell, since it leaves out pending records:
// after a crash, all that came after the last checkpoint is pending, though it may have been acknowledged (rule R4).
func hasRecords(r *volume.CopyReport) bool { return r.Size > superBlockSize }

// isNewer reports whether copy a has later writes than b. If neither certainly has more, their last records decide.
// Their epochs only break a tie, because a joining copy has the newest epoch before it has any data.
func isNewer(a, b *volume.CopyReport) bool {
	if isGivenUp(a, b) != isGivenUp(b, a) {
		return isGivenUp(b, a)
	}
	if hasMore(a, b) != hasMore(b, a) {
		return hasMore(a, b)
	}
	return cmp.Or(
		cmp.Compare(epochOfLastRecord(a), epochOfLastRecord(b)),
		cmp.Compare(a.Size, b.Size),
		cmp.Compare(a.Epoch, b.Epoch),
	) > 0
}
