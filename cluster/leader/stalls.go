package leader

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	// copyStallAfter is how long a copy may stand still before that is a problem.
	copyStallAfter = 2 * time.Minute
	// dropStallAfter is the same for deleting an old copy, which is first read and compared.
	dropStallAfter = 10 * time.Minute
)

// stallMonitor notices repairs and drains that make no progress. It is not safe for concurrent use.
type stallMonitor struct {
	tasks    []trackedTask // in the order of the volumes
	failed   map[volume.ID]copyFailures
	dropping map[catalog.Drain]progressReading
}

// progressReading is a measure of progress, and since when it has had its value.
type progressReading struct {
	value int64
	since time.Time
}

// updated returns the reading for a new value. Its time stays the same while the value does.
func (r progressReading) updated(value int64, now time.Time) progressReading {
	if r.since.IsZero() || value != r.value {
		return progressReading{value, now}
	}
	return r
}

// trackedTask is a copy task with its history.
type trackedTask struct {
	placement.CopyTask
	progress progressReading
}

// copyFailures is the last new copy of a volume that has failed, and how many have.
type copyFailures struct {
	copies []volume.CopyID // that have failed and were still in the entry then
	why    string
	count  int
}

// noteFailedCopies counts for each volume how often its new copies have failed. Copies that fail in the same round
// count once. Every round must call it before it proposes its steps, because those remove the failed copies.
func (s *stallMonitor) noteFailedCopies(view placement.View) {
	for i := range view.Volumes {
		vol := &view.Volumes[i]
		was := s.failed[vol.Entry.Volume]
		current := copyFailures{count: was.count + 1}
		for _, h := range vol.Entry.Joining {
			if bad := vol.WhyBad(h); bad != "" {
				current.copies = append(current.copies, h.Copy)
				if !slices.Contains(was.copies, h.Copy) {
					current.why = fmt.Sprintf("the last, on node %s, is %s", h.Node, bad)
				}
			}
		}
		if current.why != "" { // a copy has failed that was not counted yet
			if s.failed == nil {
				s.failed = map[volume.ID]copyFailures{}
			}
			s.failed[vol.Entry.Volume] = current
		}
	}
}

// update notes since when each copy task, and each drain that only has old copies left to drop, has made no progress.
func (s *stallMonitor) update(tasks []placement.CopyTask, drains []cluster.ViewDrain, now time.Time) {
	lastProgress := map[volume.ID]progressReading{}
	for _, task := range s.tasks {
		lastProgress[task.Volume] = task.progress
	}
	keptFailures := map[volume.ID]copyFailures{}
	s.tasks = nil
	for _, task := range tasks {
		progress := lastProgress[task.Volume].updated(task.Progress, now)
		if task.MayStall || task.Blocked != "" { // it has a reason to stand still, so this time does not count
			progress.since = now
		}
		if failures, ok := s.failed[task.Volume]; ok { // failures are kept only while the task lasts
			keptFailures[task.Volume] = failures
		}
		s.tasks = append(s.tasks, trackedTask{CopyTask: task, progress: progress})
	}
	dropping := map[catalog.Drain]progressReading{}
	for _, d := range drains {
		if d.Work.Copies == 0 && d.Dropping > 0 {
			key := catalog.Drain{Node: d.Node, Dir: d.Dir}
			dropping[key] = s.dropping[key].updated(int64(d.Dropping), now)
		}
	}
	s.failed, s.dropping = keptFailures, dropping
}

// whyStalled says why a task counts as stalled: more than two of its new copies have failed, or it has not
// advanced for copyStallAfter. Failures are counted because each failed copy is replaced silently, which looks
// like progress. It returns "" for a task that advances, or that no node can take.
func (s *stallMonitor) whyStalled(task trackedTask, now time.Time) string {
	switch failures := s.failed[task.Volume]; {
	case task.Blocked != "":
		return ""
	case failures.count > 2:
		return fmt.Sprintf("%d new copies have failed; %s", failures.count, failures.why)
	case now.Sub(task.progress.since) >= copyStallAfter:
		return task.Why
	}
	return ""
}

// problems reports repairs and drains that have no destination or make no progress, as of the last update.
// nodesStable is false while a volume server is starting or stopping. That server may be the missing destination, so
// the lack of one is then only a warning.
func (s *stallMonitor) problems(
	drains []cluster.ViewDrain, adv *adviser, nodesStable bool, now time.Time,
) (out []cluster.ViewProblem) {
	stuckProblem := errorProblem
	if !nodesStable {
		stuckProblem = warnProblem
	}
	whyRepairBlocked := func(w trackedTask) string {
		if w.Drained != "" { // reported with its drain below
			return ""
		}
		return w.Blocked
	}
	if n, why := s.countReasons(whyRepairBlocked); n > 0 {
		volumes, lack := volume.Count(n, "volume"), volume.Agree(n, "it lacks", "they lack")
		p := stuckProblem(repairStuck, "repair: %s cannot get the copies %s; %s", volumes, lack, why)
		out = append(out, adv.adviseOnStuckRepair(p))
	}
	if n, why := s.countReasons(func(w trackedTask) string { return s.whyStalled(w, now) }); n > 0 {
		p := errorProblem(copyingStalled, "repairs and drains make no progress with %s; %s", volume.Count(n, "volume"), why)
		out = append(out, withFirstStep(p,
			"remove the cause, which the logs of that server and of the volume's primary show"))
	}
	for _, d := range drains {
		key := catalog.Drain{Node: d.Node, Dir: d.Dir}
		if d.Stuck > 0 {
			p := stuckProblem(drainStuck, "drain of %s: %s cannot be moved; %s",
				key, volume.Count(d.Stuck, "volume"), d.Why)
			out = append(out, adv.adviseOnStuckDrain(p, d))
		}
		if r, ok := s.dropping[key]; ok && now.Sub(r.since) >= dropStallAfter {
			p := errorProblem(dropsStalled, "drain of %s: all copies have moved, but %s %s not deleted",
				key, volume.Count(d.Dropping, "old one"), volume.Agree(d.Dropping, "is", "are"))
			out = append(out, withFirstStep(p,
				"remove the cause, which the log of %s shows (cannot drop a copy yet); "+
					"if its disk is broken, take it out", adv.view.Names().Of(d.Node)))
		}
	}
	return out
}

// addSpaceAdvice is what a person can do when no node can take a copy.
const addSpaceAdvice = "add a volume server, or bring back or make room on one that is named here"

// countReasons asks why for each task, and counts the answers that are not empty. reason is the first of them, with the
// number of its volume.
func (s *stallMonitor) countReasons(why func(trackedTask) string) (n int, reason string) {
	for _, w := range s.tasks {
		if text := why(w); text != "" {
			n++
			reason = cmp.Or(reason, fmt.Sprintf("volume %d: %s", w.Volume, text))
		}
	}
	return n, reason
}
