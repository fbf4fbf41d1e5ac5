package leader

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// Problems of damaged shards.
const (
	shardsDamaged problemType = "shards-damaged"
	filesLost     problemType = "files-lost"
)

// damagedFor is how long shards must stay damaged, with nothing to wait for, before the
// volume is rewritten. A node that has just come back may have what repairs them in place.
const damagedFor = 5 * time.Second

// mayRewrite returns nil if all masters know the decision that ends a rewrite.
func (t *term) mayRewrite() error {
	return t.opt.Log.Allows(catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{{Rewrite: true}}}}.Version())
}

// rewriteLocked orders the rewrites that are due. It returns the steps that have to come first,
// and how many of the volumes that an operator has asked for were still to be tried.
func (t *term) rewriteLocked(view placement.View, now time.Time, busy map[volume.NodeID]bool, under *int) (steps []placement.Step, left int) {
	c := &t.compactions
	threshold, share := t.opt.GarbageThreshold, math.Inf(1)
	if t.memory.compactionOff() {
		threshold = 0
	}
	if c.byHand != nil {
		share = c.byHand.what.Share
	}
	was := c.damaged
	c.damaged = map[volume.ID]time.Time{}
	for _, r := range placement.PlanRewrites(view, t.opt.Placement, threshold, share) {
		e := r.Volume.Entry
		if r.Waits != "" || t.mayRewrite() != nil {
			continue
		}
		due := r.NeedsSpace
		if r.Damaged {
			c.damaged[e.Volume] = cmp.Or(was[e.Volume], now)
			due = due || now.Sub(c.damaged[e.Volume]) >= damagedFor
		}
		run, v := c.runs[e.Volume], c.byHand
		asked := v != nil && !v.tried[e.Volume] && v.what.Names(e) && (r.Damaged || r.Volume.GarbageShare() >= share)
		if asked {
			left++
		}
		switch {
		case !asked && (!due || run.failed(r, now)), run != nil && !run.ordered.IsZero():
		case r.PrimaryStep != nil:
			steps = append(steps, *r.PrimaryStep)
		case c.begin(r.Volume, r.Order.Copies, now, true, busy, under):
			run = c.runs[e.Volume]
			run.order.Rewrite, run.tight = &r.Order, r.MayNotFit
			if asked {
				v.tried[e.Volume] = true
			}
		}
	}
	return steps, left
}

// failed reports whether it is too soon to repeat a rewrite that has failed. It is not if
// there was too little space then, and there is enough now. c may be nil.
func (c *compaction) failed(r placement.Rewrite, now time.Time) bool {
	return c != nil && c.pause > 0 && c.rests(&r.Volume, now) && (!c.tight || r.MayNotFit)
}

// rewriteProblems reports damaged shards, and the files that they have cost.
func (t *term) rewriteProblems(view placement.View, advise *adviser) (out []cluster.ViewProblem) {
	for _, r := range placement.PlanRewrites(view, t.opt.Placement, 0, math.Inf(1)) {
		if r.Damaged {
			out = append(out, advise.damagedProblem(r, t.mayRewrite()))
		}
	}
	for _, vol := range view.Volumes {
		if r := primaryReport(vol); r != nil && r.Lost > 0 {
			out = append(out, lostProblem(r))
		}
	}
	return out
}

func primaryReport(vol placement.Volume) *volume.CopyReport {
	primary, _, _ := vol.Entry.Holder(vol.Entry.Primary)
	i := slices.IndexFunc(vol.Copies, func(c placement.Copy) bool { return c.Node == primary.Node && c.Report.Copy == primary.Copy })
	if i < 0 {
		return nil
	}
	return vol.Copies[i].Report
}

// damagedProblem says how far the rewrite of a volume with damaged shards is. refused is the
// error of mayRewrite.
func (a *adviser) damagedProblem(r placement.Rewrite, refused error) cluster.ViewProblem {
	p := fail(shardsDamaged, "volume %d: its shards are damaged, and too few others are left to repair them; its readable files are to be written into ordinary copies", r.Volume.Entry.Volume)
	switch lead := primaryReport(r.Volume); {
	case refused != nil:
		p.What += fmt.Sprintf(", which %v", refused)
		return first(p, "upgrade all masters")
	case r.AwaitedNode != "" && a.drained(r.AwaitedNode):
		p.What += ", but " + r.Waits
		return remedy(first(p, "start that node, which is enough; or make sure that all nodes that are down are permanently lost"), "", "weedd repair")
	case r.Waits != "":
		p.What += ", but " + r.Waits
		return first(p, "start the nodes of the volume that are down, and make it writable if it is read-only")
	case lead != nil && !lead.Compacting && lead.Compaction != "":
		p.What += "; the last attempt was " + lead.Compaction
		return first(p, "remove the cause of that failure; the leader tries again by itself")
	}
	return first(p, "wait until that is done")
}

const uploadOrRemove = "upload the files of which you have a backup again under their ids, and leave those out of the command"

// lostProblem names the lost files in the report of a primary.
func lostProblem(r *volume.CopyReport) cluster.ViewProblem {
	ids := strings.Fields(r.LostFiles)
	p := fail(filesLost, "volume %d: damaged shards have cost %d of its files: %s", r.Volume, r.Lost, strings.Join(ids, " "))
	p = first(p, uploadOrRemove)
	if more := r.Lost - len(ids); more > 0 {
		p.What += fmt.Sprintf(", and %d more that are named once these are deleted", more)
		p.First += "; repeat both with the files that are named next"
	}
	return remedy(p, "", "weedd rm", ids...)
}
