package leader

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	// maxConcurrentCompactions bounds the volumes compacted at a time in the whole cluster;
	// on one node it is one.
	maxConcurrentCompactions = 4
	// orderRetryInterval is how soon an order that shows no effect is repeated, and
	// orderTimeout how long until it is abandoned.
	orderRetryInterval = time.Second
	orderTimeout       = 6 * time.Second
	// minCompactionBackoff is how long a volume is left alone after its first failed compaction.
	// The pause doubles up to maxCompactionBackoff.
	minCompactionBackoff = time.Minute
	maxCompactionBackoff = time.Hour
	// garbageGrowthToRetry is by how much the share of garbage must grow to count as much more.
	garbageGrowthToRetry = 0.1
	// compactionCooldown is how long a volume that was compacted is left alone, unless an operator
	// asks for it. A small volume whose only file is overwritten all the time is always
	// half garbage, and each compaction costs an epoch.
	compactionCooldown = 10 * time.Minute
	// backoffDivisorForRoom shortens the pause after a failure while a disk is short of space.
	backoffDivisorForRoom = 30
	// maxReportLag is how old sizes in the view may be: volume servers report them
	// every second.
	maxReportLag = 2 * time.Second
)

// compactions are the volumes that are being compacted, or were recently.
type compactions struct {
	slowestClock time.Time // the slowest clock at the last survey, by which expired files are left out

	mu     sync.Mutex
	runs   map[volume.ID]*compaction
	manual *manualCompaction // at most one at a time
	// damagedSince has since when volumes with damaged shards could have been rewritten.
	damagedSince map[volume.ID]time.Time
}

// compaction tracks one volume that is being compacted, or that is left alone for a while.
type compaction struct {
	order      volume.CompactOrder
	version    uint64 // of the entry when it was ordered
	primary    volume.NodeID
	holders    []volume.NodeID
	sizeBefore int64         // bytes of .dat
	orderedAt  time.Time     // zero when it is not under way
	begun      bool          // the primary has reported that it is compacting
	garbage    float64       // share of garbage when it was ordered
	mayNotFit  bool          // it is a rewrite, and a copy seemed to lack the space for it
	backoff    time.Duration // after a failure; 0 after a success
	retryAt    time.Time     // the earliest time for the next attempt
}

// inCooldown reports whether vol is to be left alone now. One minute is enough if its disk is
// full, or if the last compaction failed and the volume has much more garbage by now. Most
// failures come from too little space for the new files.
func (c *compaction) inCooldown(vol *placement.Volume, now time.Time) bool {
	soon := c.backoff > 0 && vol.GarbageShare() >= c.garbage+garbageGrowthToRetry || c.backoff == 0 && vol.Entry.State == volume.StateNoRoom
	if soon {
		return now.Before(c.retryAt.Add(minCompactionBackoff - cmp.Or(c.backoff, compactionCooldown)))
	}
	return now.Before(c.retryAt)
}

// mayMakeRoom reports whether the volume may be compacted now for a disk that is short of space. c may
// be nil.
func (c *compaction) mayMakeRoom(now time.Time) bool {
	return c == nil || c.backoff == 0 || !now.Before(c.retryAt.Add(c.backoff/backoffDivisorForRoom-c.backoff))
}

// manualCompaction is a compaction that was requested by an operator.
type manualCompaction struct {
	request       cluster.Compact
	notDoneBefore time.Time // it is not done before, because recent deletions may not have been reported yet
	tried         map[volume.ID]bool
	done          chan struct{}
	err           error // valid once done is closed
}

// Compact compacts volumes, and returns when each has been compacted or tried without
// success. If another such call is being served, it returns at once. The error is
// volume.ErrNoSpace if the new files of a volume did not fit.
func (l *Leader) Compact(ctx context.Context, what cluster.Compact) error {
	t, err := l.readyTerm(ctx)
	if err != nil {
		return err
	}
	return t.compactions.runManual(ctx, t.ctx, what, t.requestSurvey)
}

// runManual registers an operator's request to compact volumes, and waits until the round loop
// has served it, which it calls with wake. It returns at once if another such request is being served.
func (c *compactions) runManual(ctx, term context.Context, what cluster.Compact, wake func()) error {
	c.mu.Lock()
	if c.manual != nil {
		c.mu.Unlock()
		return nil
	}
	v := &manualCompaction{request: what, notDoneBefore: time.Now().Add(maxReportLag), tried: map[volume.ID]bool{}, done: make(chan struct{})}
	c.manual = v
	c.mu.Unlock()
	wake()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.manual == v {
			c.manual = nil
		}
	}()
	select {
	case <-v.done:
		return v.err
	case <-term.Done():
		return &cluster.NotLeaderError{}
	case <-ctx.Done():
		return fmt.Errorf("compact volumes: %w: %w", volume.ErrUnavailable, ctx.Err())
	}
}

// scheduleCompactions checks the compactions under way, and begins others.
func (t *term) scheduleCompactions(view placement.View, now time.Time) {
	c := &t.compactions
	c.slowestClock = t.topo.SlowestClock(now)
	if steps := t.orderCompactions(view, now); len(steps) > 0 {
		t.proposeSteps(steps)
	}
	if c.isBusy() {
		t.toConfirm.raised.Raise() // orders go out at once
	}
}

// isBusy reports whether a compaction is under way, or is about to be.
func (c *compactions) isBusy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, run := range c.runs {
		if !run.orderedAt.IsZero() {
			return true
		}
	}
	return c.manual != nil || len(c.damagedSince) > 0
}

// orderCompactions checks the compactions under way, and orders new ones: rewrites of volumes
// in shards, those that an operator asked for, and those of volumes with enough garbage. It
// returns the steps that rewrites wait for.
func (t *term) orderCompactions(view placement.View, now time.Time) []placement.Step {
	c := &t.compactions
	c.mu.Lock()
	defer c.mu.Unlock()
	busy, running := map[volume.NodeID]bool{}, 0
	for id, run := range c.runs {
		if t.checkCompaction(run, findVolume(view, id), now) {
			delete(c.runs, id)
		} else if !run.orderedAt.IsZero() {
			running++
			for _, n := range run.holders {
				busy[n] = true
			}
		}
	}
	steps, untried := t.orderRewritesLocked(view, now, busy, &running)
	if v := c.manual; v != nil {
		for _, vol := range placement.Compactable(view, v.request.Share) {
			if v.tried[vol.Entry.Volume] || !v.request.Names(vol.Entry) {
				continue
			}
			untried++
			if c.tryOrder(vol, vol.Entry.InSync, now, true, busy, &running) {
				v.tried[vol.Entry.Volume] = true
			}
		}
		if untried == 0 && !c.anyRunning(v.tried) && !now.Before(v.notDoneBefore) {
			v.err = t.errDidNotFitLocked(view, v.tried)
			close(v.done)
			c.manual = nil
		}
	}
	threshold := t.opt.GarbageThreshold
	shortages := placement.Shortages(view, t.opt.Placement, threshold)
	t.room.noteSurvey(t.isRoomComing(shortages), now)
	if !t.compactsByItself() {
		return steps
	}
	for _, vol := range placement.CompactableForRoom(view, shortages) {
		c.tryOrder(vol, vol.Entry.InSync, now, c.runs[vol.Entry.Volume].mayMakeRoom(now), busy, &running)
	}
	for _, vol := range placement.Compactable(view, threshold/3) { // a third is enough where a disk is full
		if vol.HasDeadDamage() || vol.Entry.State == volume.StateNoRoom || vol.GarbageShare() >= threshold {
			run := c.runs[vol.Entry.Volume]
			c.tryOrder(vol, vol.Entry.InSync, now, vol.HasDeadDamage() && run != nil && run.backoff == 0, busy, &running)
		}
	}
	return steps
}

func (t *term) compactsByItself() bool {
	return t.opt.GarbageThreshold > 0 && !t.volatile.compactionOff()
}

// errDidNotFitLocked names the first of the volumes whose compaction has failed for lack of space; nil
// if there is none.
func (t *term) errDidNotFitLocked(view placement.View, tried map[volume.ID]bool) error {
	for _, id := range slices.Sorted(maps.Keys(tried)) {
		vol, run := findVolume(view, id), t.compactions.runs[id]
		if vol == nil || run == nil || run.backoff == 0 {
			continue
		}
		if o := placement.ObstacleToCompaction(view, vol); o.Lacks > 0 {
			return fmt.Errorf("%w: volume %d was not compacted: %s; weedd status names a way out", volume.ErrNoSpace, id, o.Why)
		}
	}
	return nil
}

// findVolume returns a volume of a view that is sorted by id; nil if it has none.
func findVolume(view placement.View, id volume.ID) *placement.Volume {
	i, ok := slices.BinarySearchFunc(view.Volumes, id, func(vol placement.Volume, id volume.ID) int { return cmp.Compare(vol.Entry.Volume, id) })
	if !ok {
		return nil
	}
	return &view.Volumes[i]
}

func (c *compactions) anyRunning(ids map[volume.ID]bool) bool {
	for id, run := range c.runs {
		if ids[id] && !run.orderedAt.IsZero() {
			return true
		}
	}
	return false
}

// checkCompaction updates the record run of a compaction from the entry and the primary's
// report. A success starts a cooldown, and a failure a growing backoff. It reports whether the
// record can be forgotten.
func (t *term) checkCompaction(run *compaction, vol *placement.Volume, now time.Time) (forget bool) {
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
		if !run.orderedAt.IsZero() {
			t.log.Info("volume compacted", "volume", e.Volume, "epoch", e.Epoch, "generation", e.Generation, "before", run.sizeBefore)
		}
		run.order.Epoch, run.orderedAt, run.retryAt, run.backoff = e.Compacted, time.Time{}, now.Add(compactionCooldown), 0
		return false
	case run.orderedAt.IsZero():
		return run.backoff == 0 && now.After(run.retryAt) || now.Sub(run.retryAt) > maxCompactionBackoff
	case e.Epoch == run.order.Epoch && report.Compacting: // the last report of a primary that is gone says so for ever
		run.begun = true
		return false
	case e.Epoch == run.order.Epoch && !run.begun && now.Sub(run.orderedAt) < orderTimeout:
		return false
	}
	// A compaction has failed if the primary gives a reason, or ignores the order. Otherwise it
	// was interrupted by a change of the volume.
	failed := !report.Compacting && report.Compaction != "" || !run.begun && e.Version == run.version
	run.orderedAt = time.Time{}
	if !failed && !run.begun { // no work was wasted, so it may be ordered again at once
		if v := t.compactions.manual; v != nil {
			delete(v.tried, e.Volume)
		}
		run.retryAt = now
		return false
	}
	run.backoff = min(max(2*run.backoff, minCompactionBackoff), maxCompactionBackoff)
	run.retryAt = now.Add(run.backoff)
	if failed || run.backoff == maxCompactionBackoff {
		t.log.Warn("volume not compacted", "volume", e.Volume, "peer", run.primary, "again", run.backoff, "reason", cmp.Or(report.Compaction, "its primary did not begin, or was interrupted each time"))
	} else {
		t.log.Info("compaction postponed", "volume", e.Volume, "peer", run.primary, "again", run.backoff)
	}
	return false
}

// tryOrder records the order to compact vol on these copies, and reports whether it did. It
// refuses while one of their nodes is busy, too many compactions are running, or the volume is
// in its cooldown and urgent is not set. It updates busy and running.
func (c *compactions) tryOrder(vol placement.Volume, copies []volume.Holder, now time.Time, urgent bool, busy map[volume.NodeID]bool, running *int) bool {
	e := vol.Entry
	run := c.runs[e.Volume]
	if run != nil && (!run.orderedAt.IsZero() || !urgent && run.inCooldown(&vol, now)) || *running >= maxConcurrentCompactions {
		return false
	}
	if slices.ContainsFunc(copies, func(h volume.Holder) bool { return busy[h.Node] }) {
		return false
	}
	if run == nil {
		run = &compaction{}
		c.runs[e.Volume] = run
	}
	run.order, run.primary, run.orderedAt, run.begun = volume.CompactOrder{Volume: e.Volume, Epoch: e.Epoch, Clock: c.slowestClock}, e.Primary, now, false
	run.version, run.holders, run.garbage = e.Version, nil, vol.GarbageShare()
	for _, h := range copies {
		run.holders = append(run.holders, h.Node)
		busy[h.Node] = true
	}
	for _, r := range vol.Copies {
		if r.Node == e.Primary {
			run.sizeBefore = r.Report.Size
		}
	}
	*running++
	return true
}

// ordersFor lists what a node is to compact, except orders that it got a moment ago. sentAt has
// the time at which it last got each.
func (c *compactions) ordersFor(node volume.NodeID, now time.Time, sentAt map[volume.ID]time.Time) []volume.CompactOrder {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []volume.CompactOrder
	for id, run := range c.runs {
		if run.primary == node && now.Sub(run.orderedAt) < orderTimeout && !run.begun && now.Sub(sentAt[id]) >= orderRetryInterval {
			out = append(out, run.order)
			sentAt[id] = now
		}
	}
	for id := range sentAt {
		if c.runs[id] == nil {
			delete(sentAt, id)
		}
	}
	return out
}
