package leader

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	// compactLook is how often the leader looks for volumes to compact.
	compactLook = 250 * time.Millisecond
	// compactAtOnce bounds the volumes compacted at a time in the whole cluster;
	// on one node it is one.
	compactAtOnce = 4
	// orderAgain is how soon an order that shows no effect is repeated, and
	// orderLost how long until it is abandoned.
	orderAgain = time.Second
	orderLost  = 6 * time.Second
	// compactPause is how long a volume is left alone after its first failed compaction.
	// The pause doubles up to compactPauseMost.
	compactPause     = time.Minute
	compactPauseMost = time.Hour
	// compactMore is by how much the share of garbage must grow to count as much more.
	compactMore = 0.1
	// compactRest is how long a volume that was compacted is left alone, unless an operator
	// asks for it. A small volume whose only file is overwritten all the time is always
	// half garbage, and each compaction costs an epoch.
	compactRest = 10 * time.Minute
	// reportsLag is how old sizes in the view may be: volume servers report them
	// every second.
	reportsLag = 2 * time.Second
)

// compactions are the volumes that are being compacted, or were recently.
type compactions struct {
	looked  time.Time // by the round loop
	slowest time.Time // the slowest clock then, by which expired files are left out

	mu     sync.Mutex
	runs   map[volume.ID]*compaction
	byHand *vacuum // at most one at a time
	// damaged has since when volumes with damaged shards could have been rewritten.
	damaged map[volume.ID]time.Time
}

// compaction tracks one volume that is being compacted, or that is left alone for a while.
type compaction struct {
	order   volume.CompactOrder
	version uint64 // of the entry when it was ordered
	primary volume.NodeID
	holders []volume.NodeID
	before  int64         // bytes of .dat
	ordered time.Time     // zero when it is not under way
	begun   bool          // the primary has reported that it is compacting
	garbage float64       // share of garbage when it was ordered
	tight   bool          // it is a rewrite, and a copy seemed to lack the space for it
	pause   time.Duration // after a failure; 0 after a success
	again   time.Time     // the earliest time for the next attempt
}

// rests reports whether vol is to be left alone now. One minute is enough if its disk is
// full, or if the last compaction failed and the volume has much more garbage by now. Most
// failures come from too little space for the new files.
func (c *compaction) rests(vol *placement.Volume, now time.Time) bool {
	soon := c.pause > 0 && vol.GarbageShare() >= c.garbage+compactMore || c.pause == 0 && vol.Entry.State == volume.StateNoRoom
	if soon {
		return now.Before(c.again.Add(compactPause - cmp.Or(c.pause, compactRest)))
	}
	return now.Before(c.again)
}

// vacuum is a compaction that was requested by an operator.
type vacuum struct {
	what  cluster.Compact
	until time.Time // it is not done before, because recent deletions may not have been reported yet
	tried map[volume.ID]bool
	done  chan struct{}
}

// Compact compacts volumes, and returns when each has been compacted or tried without
// success. If another such call is being served, it returns at once.
func (l *Leader) Compact(ctx context.Context, what cluster.Compact) error {
	t, err := l.leading(ctx)
	if err != nil {
		return err
	}
	return t.compactions.byOrder(ctx, t.ctx, what)
}

func (c *compactions) byOrder(ctx, term context.Context, what cluster.Compact) error {
	c.mu.Lock()
	if c.byHand != nil {
		c.mu.Unlock()
		return nil
	}
	v := &vacuum{what: what, until: time.Now().Add(reportsLag), tried: map[volume.ID]bool{}, done: make(chan struct{})}
	c.byHand = v
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.byHand == v {
			c.byHand = nil
		}
	}()
	select {
	case <-v.done:
		return nil
	case <-term.Done():
		return &cluster.NotLeaderError{}
	case <-ctx.Done():
		return fmt.Errorf("compact volumes: %w: %w", volume.ErrUnavailable, ctx.Err())
	}
}

// compact checks the compactions under way, and begins others.
func (t *term) compact(view placement.View, now time.Time) {
	c := &t.compactions
	if now.Sub(c.looked) < compactLook {
		return
	}
	c.looked, c.slowest = now, t.topo.Slowest(now)
	if steps := t.orderCompactions(view, now); len(steps) > 0 {
		t.takeSteps(steps)
	}
}

// orderCompactions does the work of compact. It returns the steps that rewrites wait for.
func (t *term) orderCompactions(view placement.View, now time.Time) []placement.Step {
	c := &t.compactions
	c.mu.Lock()
	defer c.mu.Unlock()
	byID := map[volume.ID]*placement.Volume{}
	for i := range view.Volumes {
		byID[view.Volumes[i].Entry.Volume] = &view.Volumes[i]
	}
	busy, under := map[volume.NodeID]bool{}, 0
	for id, run := range c.runs {
		if t.follow(run, byID[id], now) {
			delete(c.runs, id)
		} else if !run.ordered.IsZero() {
			under++
			for _, n := range run.holders {
				busy[n] = true
			}
		}
	}
	steps, left := t.rewriteLocked(view, now, busy, &under)
	if v := c.byHand; v != nil {
		for _, vol := range placement.Compactable(view, v.what.Share) {
			if v.tried[vol.Entry.Volume] || !v.what.Names(vol.Entry) {
				continue
			}
			left++
			if c.begin(vol, vol.Entry.InSync, now, true, busy, &under) {
				v.tried[vol.Entry.Volume] = true
			}
		}
		if left == 0 && !c.underWay(v.tried) && !now.Before(v.until) {
			close(v.done)
			c.byHand = nil
		}
	}
	threshold := t.opt.GarbageThreshold
	if threshold == 0 || t.memory.compactionOff() {
		return steps
	}
	for _, vol := range placement.Compactable(view, threshold/3) { // a third is enough where a disk is full
		if vol.HasDeadDamage() || vol.Entry.State == volume.StateNoRoom || vol.GarbageShare() >= threshold {
			run := c.runs[vol.Entry.Volume]
			c.begin(vol, vol.Entry.InSync, now, vol.HasDeadDamage() && run != nil && run.pause == 0, busy, &under)
		}
	}
	return steps
}

func (c *compactions) underWay(ids map[volume.ID]bool) bool {
	for id, run := range c.runs {
		if ids[id] && !run.ordered.IsZero() {
			return true
		}
	}
	return false
}

// follow checks one compaction, and reports whether it can be forgotten.
func (t *term) follow(run *compaction, vol *placement.Volume, now time.Time) (over bool) {
	if vol == nil {
		return true
	}
	var report volume.CopyReport
	for _, r := range vol.Copies {
		if r.Node == run.primary {
			report = *r.Report
		}
	}
	e := vol.Entry
	switch {
	case e.Compacted > run.order.Epoch:
		if !run.ordered.IsZero() {
			t.log.Info("volume compacted", "volume", e.Volume, "epoch", e.Epoch, "generation", e.Generation, "before", run.before)
		}
		run.order.Epoch, run.ordered, run.again, run.pause = e.Compacted, time.Time{}, now.Add(compactRest), 0
		return false
	case run.ordered.IsZero():
		return run.pause == 0 && now.After(run.again) || now.Sub(run.again) > compactPauseMost
	case e.Epoch == run.order.Epoch && report.Compacting: // the last report of a primary that is gone says so for ever
		run.begun = true
		return false
	case e.Epoch == run.order.Epoch && !run.begun && now.Sub(run.ordered) < orderLost:
		return false
	}
	// A compaction has failed if the primary gives a reason, or ignores the order. Otherwise it gave
	// way to a change of the volume.
	failed := !report.Compacting && report.Compaction != "" || !run.begun && e.Version == run.version
	run.ordered = time.Time{}
	if !failed && !run.begun { // no work was wasted, so it may be ordered again at once
		if v := t.compactions.byHand; v != nil {
			delete(v.tried, e.Volume)
		}
		run.again = now
		return false
	}
	run.pause = min(max(2*run.pause, compactPause), compactPauseMost)
	run.again = now.Add(run.pause)
	if failed || run.pause == compactPauseMost {
		t.log.Warn("volume not compacted", "volume", e.Volume, "peer", run.primary, "again", run.pause, "reason", cmp.Or(report.Compaction, "its primary did not begin, or was interrupted each time"))
	} else {
		t.log.Info("compaction postponed", "volume", e.Volume, "peer", run.primary, "again", run.pause)
	}
	return false
}

// begin orders one compaction, if the nodes of these copies have none under way. With
// urgent, the volume need not have rested.
func (c *compactions) begin(vol placement.Volume, copies []volume.Holder, now time.Time, urgent bool, busy map[volume.NodeID]bool, under *int) bool {
	e := vol.Entry
	run := c.runs[e.Volume]
	if run != nil && (!run.ordered.IsZero() || !urgent && run.rests(&vol, now)) || *under >= compactAtOnce {
		return false
	}
	if slices.ContainsFunc(copies, func(h volume.Holder) bool { return busy[h.Node] }) {
		return false
	}
	if run == nil {
		run = &compaction{}
		c.runs[e.Volume] = run
	}
	run.order, run.primary, run.ordered, run.begun = volume.CompactOrder{Volume: e.Volume, Epoch: e.Epoch, Clock: c.slowest}, e.Primary, now, false
	run.version, run.holders, run.garbage = e.Version, nil, vol.GarbageShare()
	for _, h := range copies {
		run.holders = append(run.holders, h.Node)
		busy[h.Node] = true
	}
	for _, r := range vol.Copies {
		if r.Node == e.Primary {
			run.before = r.Report.Size
		}
	}
	*under++
	return true
}

// orders lists what a node is to compact, except orders that it got a moment ago. told has
// the time at which it last got each.
func (c *compactions) orders(node volume.NodeID, now time.Time, told map[volume.ID]time.Time) []volume.CompactOrder {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []volume.CompactOrder
	for id, run := range c.runs {
		if run.primary == node && !run.ordered.IsZero() && !run.begun && now.Sub(told[id]) >= orderAgain {
			out = append(out, run.order)
			told[id] = now
		}
	}
	for id := range told {
		if c.runs[id] == nil {
			delete(told, id)
		}
	}
	return out
}
