package leader

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/base/pace"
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
	log          *slog.Logger
	slowestClock time.Time   // the slowest clock at the last survey, by which expired files are left out
	unhurried    atomic.Bool // at the last survey; see volume.Orders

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

// isUnderWay reports whether the compaction was ordered and has not ended. c may be nil.
func (c *compaction) isUnderWay() bool { return c != nil && !c.orderedAt.IsZero() }

// hasFailed reports whether the last attempt ended without success. c may be nil.
func (c *compaction) hasFailed() bool { return c != nil && c.backoff > 0 }

// endedAt returns when the last attempt ended, by the pause that was set then.
func (c *compaction) endedAt() time.Time {
	if c.hasFailed() {
		return c.retryAt.Add(-c.backoff)
	}
	return c.retryAt.Add(-compactionCooldown)
}

// inCooldown reports whether it is too soon to compact vol again.
func (c *compaction) inCooldown(vol *placement.Volume, now time.Time) bool {
	mayRetryEarly := vol.Entry.State == volume.StateNoRoom // its disk is full
	if c.hasFailed() {
		// Most failures come from too little space for the new files. With much more garbage, those are smaller.
		mayRetryEarly = vol.GarbageShare() >= c.garbage+garbageGrowthToRetry
	}
	if mayRetryEarly {
		return now.Before(c.endedAt().Add(minCompactionBackoff))
	}
	return now.Before(c.retryAt)
}

// mayMakeRoom reports whether the volume may be compacted now for a disk that is short of space. Only a
// failure delays that, and only for a fraction of the usual backoff. c may be nil.
func (c *compaction) mayMakeRoom(now time.Time) bool {
	return !c.hasFailed() || !now.Before(c.endedAt().Add(c.backoff/backoffDivisorForRoom))
}

// compactionLoad counts the compactions under way during one survey, with those that it orders.
type compactionLoad struct {
	running int
	busy    map[volume.NodeID]bool // nodes with a copy that is being compacted, or whose room shards have borrowed
}

func (l *compactionLoad) add(run *compaction) {
	l.running++
	for _, node := range run.holders {
		l.busy[node] = true
	}
}

func (l *compactionLoad) hasRoomFor(copies []volume.Holder) bool {
	isBusy := func(h volume.Holder) bool { return l.busy[h.Node] }
	return l.running < maxConcurrentCompactions && !slices.ContainsFunc(copies, isBusy)
}

// manualCompaction is a compaction that was requested by an operator.
type manualCompaction struct {
	request       cluster.Compact
	notDoneBefore time.Time // it is not done before, because recent deletions may not have been reported yet
	tried         map[volume.ID]bool
	// lacksRoom says that a tried volume has not fitted. Others that seem not to fit are then skipped, since each
	// attempt takes orderTimeout.
	lacksRoom bool
	done      chan struct{}
	err       error // valid once done is closed
}

// Compact compacts volumes, and returns when each has been compacted or tried without success. The error is
// volume.ErrNoSpace if the new files of a volume did not fit. While another call is being served, Compact does nothing
// and returns nil; for the collection of S3 it fails instead.
func (l *Leader) Compact(ctx context.Context, what cluster.Compact) error {
	t, err := l.readyTerm(ctx)
	if err != nil {
		return err
	}
	return t.compactions.runManual(ctx, t.ctx, what, t.requestSurvey)
}

// runManual registers an operator's request to compact volumes, calls wake to start a survey, and waits until
// the round loop has served the request. It returns at once if another such request is being served.
func (c *compactions) runManual(ctx, term context.Context, what cluster.Compact, wake func()) error {
	c.mu.Lock()
	if c.manual != nil {
		c.mu.Unlock()
		if volume.IsReserved(what.Collection) { // a success would say that the bytes of deleted objects are gone
			return fmt.Errorf("%w: another compaction by hand is under way", volume.ErrUnavailable)
		}
		return nil
	}
	m := &manualCompaction{
		request:       what,
		notDoneBefore: time.Now().Add(maxReportLag),
		tried:         map[volume.ID]bool{},
		done:          make(chan struct{}),
	}
	c.manual = m
	c.mu.Unlock()
	wake()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.manual == m {
			c.manual = nil
		}
	}()
	select {
	case <-m.done:
		return m.err
	case <-term.Done():
		return &cluster.NotLeaderError{}
	case <-ctx.Done():
		return fmt.Errorf("compact volumes: %w: %w", volume.ErrUnavailable, ctx.Err())
	}
}

// scheduleCompactions orders the compactions that are due, and proposes the changes of primaries that they wait
// for.
func (t *term) scheduleCompactions(view placement.View, now time.Time) {
	c := &t.compactions
	c.slowestClock = t.topo.SlowestClock(now) // by this time the orders decide which files have expired
	if steps := t.orderCompactions(view, now); len(steps) > 0 {
		t.proposeSteps(steps)
	}
	if c.isBusy() {
		t.toConfirm.raised.Raise() // wakes the heartbeats, which send the orders
	}
}

// isBusy reports whether a compaction is under way, an operator's request is being served, or damaged shards wait
// for their rewrite.
func (c *compactions) isBusy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, run := range c.runs {
		if run.isUnderWay() {
			return true
		}
	}
	return c.manual != nil || len(c.damagedSince) > 0
}

// busyNodes lists the nodes on which a compaction is under way.
func (c *compactions) busyNodes() (nodes []volume.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, run := range c.runs {
		if run.isUnderWay() {
			nodes = append(nodes, run.holders...)
		}
	}
	return nodes
}

// orderCompactions checks the compactions under way, and orders new ones as far as the load allows. Rewrites of
// volumes in shards come first, then what an operator has asked for. Unless automatic compaction is off, volumes on
// disks that are short of space follow, and then those with enough garbage. It also notes whether uploads can expect
// room, and whether compactions must hurry. It returns the changes of primaries that rewrites wait for.
func (t *term) orderCompactions(view placement.View, now time.Time) []placement.Step {
	c, code := &t.compactions, t.automaticCoding(now)
	c.mu.Lock()
	defer c.mu.Unlock()
	// A node whose room for a compaction is taken by shards counts as busy from the start.
	load := &compactionLoad{busy: t.roomMaker.lendingNodes()}
	c.checkRunsLocked(view, now, load)
	if c.manual != nil { // once one of the operator's volumes has not fitted, others that seem not to fit are skipped
		c.manual.lacksRoom = c.errDidNotFitLocked(view, c.manual.tried) != nil
	}
	primaryChanges, untriedRewrites := t.orderRewritesLocked(view, code, now, load)
	if c.manual != nil {
		untried := c.orderManualLocked(view, now, load)
		if untried+untriedRewrites == 0 { // the operator gets an answer once these have ended
			c.finishManualLocked(view, now)
		}
	}
	shortages := placement.Shortages(view, t.opt.Placement, t.opt.GarbageThreshold)
	t.room.noteSurvey(t.isRoomComing(shortages), now) // uploads wait instead of failing while room is coming
	c.unhurried.Store(!c.isAwaitedLocked(view, shortages))
	if !t.compactsByItself() {
		return primaryChanges
	}
	for _, vol := range placement.CompactableForRoom(view, shortages) {
		skipCooldown := c.runs[vol.Entry.Volume].mayMakeRoom(now)
		c.tryOrder(vol, vol.Entry.InSync, now, skipCooldown, load)
	}
	c.orderForGarbageLocked(view, t.space.garbageRule(), now, load)
	return primaryChanges
}

// checkRunsLocked brings the records of all compactions up to date, and adds those under way to load.
func (c *compactions) checkRunsLocked(view placement.View, now time.Time, load *compactionLoad) {
	for id, run := range c.runs {
		if forget := c.checkLocked(run, findVolume(view, id), now); forget {
			delete(c.runs, id)
		} else if run.isUnderWay() {
			load.add(run)
		}
	}
}

// isAwaitedLocked reports whether a full disk, or the repair of a volume, waits for a compaction. If so, all
// compactions must hurry, because any of them may occupy a node that the awaited one needs.
func (c *compactions) isAwaitedLocked(view placement.View, shortages []placement.Shortage) bool {
	isFullOfGarbage := func(s placement.Shortage) bool { return s.Disk.Full && len(s.Garbage) > 0 }
	hasDeadDamage := func(vol placement.Volume) bool { return vol.HasDeadDamage() }
	return slices.ContainsFunc(shortages, isFullOfGarbage) ||
		len(c.damagedSince) > 0 ||
		slices.ContainsFunc(view.Volumes, hasDeadDamage)
}

// orderForGarbageLocked orders the compaction of each volume that has enough garbage, or a damaged record that no
// file needs. On a full disk, a third of the usual garbage is enough.
func (c *compactions) orderForGarbageLocked(
	view placement.View, rule placement.GarbageRule, now time.Time, load *compactionLoad,
) {
	for _, vol := range placement.Compactable(view, rule.Threshold/3) {
		// A compaction would prevent the repair of damaged files from a node or directory that is down.
		hasGarbage := rule.IsDue(&vol) && !placement.AwaitsGoodBytes(view, &vol)
		if vol.HasDeadDamage() || vol.Entry.State == volume.StateNoRoom || hasGarbage {
			// No copy on an older release can join until the damaged record is gone.
			urgent := vol.HasDeadDamage() && !c.runs[vol.Entry.Volume].hasFailed()
			c.tryOrder(vol, vol.Entry.InSync, now, urgent, load)
		}
	}
}

// orderManualLocked orders the compactions that the operator has asked for, as far as the load allows. It
// returns how many of those volumes had not been tried before this call.
func (c *compactions) orderManualLocked(view placement.View, now time.Time, load *compactionLoad) (untried int) {
	m := c.manual
	for _, vol := range placement.Compactable(view, m.request.Share) {
		if m.tried[vol.Entry.Volume] || !m.request.Names(vol.Entry) {
			continue
		}
		// One volume has already failed for lack of space. Trying another that lacks it would only take time.
		if m.lacksRoom && placement.ObstacleToCompaction(view, &vol).Lacks > 0 {
			continue
		}
		untried++
		const urgent = true // an operator's request ignores the cooldown
		if ordered := c.tryOrder(vol, vol.Entry.InSync, now, urgent, load); ordered {
			m.tried[vol.Entry.Volume] = true
		}
	}
	return untried
}

// finishManualLocked answers the operator's request, all of whose volumes were tried. It does nothing while
// one of them is still being compacted, or recent deletions may not have been reported yet.
func (c *compactions) finishManualLocked(view placement.View, now time.Time) {
	m := c.manual
	if c.anyRunning(m.tried) || now.Before(m.notDoneBefore) {
		return
	}
	m.err = c.errDidNotFitLocked(view, m.tried)
	close(m.done)
	c.manual = nil
}

func (t *term) compactsByItself() bool {
	return t.opt.GarbageThreshold > 0 && !t.volatile.compactionOff()
}

// errDidNotFitLocked names the first of the volumes whose compaction has failed for lack of space; nil
// if there is none.
func (c *compactions) errDidNotFitLocked(view placement.View, tried map[volume.ID]bool) error {
	for _, id := range slices.Sorted(maps.Keys(tried)) {
		vol := findVolume(view, id)
		if vol == nil || !c.runs[id].hasFailed() {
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
	i, ok := slices.BinarySearchFunc(view.Volumes, id, compareWithID)
	if !ok {
		return nil
	}
	return &view.Volumes[i]
}

func compareWithID(vol placement.Volume, id volume.ID) int { return cmp.Compare(vol.Entry.Volume, id) }

func (c *compactions) anyRunning(ids map[volume.ID]bool) bool {
	for id, run := range c.runs {
		if ids[id] && run.isUnderWay() {
			return true
		}
	}
	return false
}

// checkLocked brings run, the record of a volume's compaction, up to date with the entry and the primary's report.
// forget says that the record is no longer needed: the volume is gone (vol is nil), or its pause is over.
func (c *compactions) checkLocked(run *compaction, vol *placement.Volume, now time.Time) (forget bool) {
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
	// The last report of a primary that is gone says "compacting" for ever, so a report counts only in the same epoch.
	switch sameEpoch := e.Epoch == run.order.Epoch; {
	case e.Compacted > run.order.Epoch: // it has succeeded: the entry shows a compaction since the order
		if run.isUnderWay() {
			c.log.Info("volume compacted",
				"volume", e.Volume, "epoch", e.Epoch, "generation", e.Generation, "before", run.sizeBefore)
		}
		run.order.Epoch = e.Compacted // so that this success is noted only once
		run.orderedAt = time.Time{}   // no longer under way
		run.retryAt, run.backoff = now.Add(compactionCooldown), 0
	case !run.isUnderWay():
		if run.hasFailed() { // the record outlasts the pause, so that the backoff grows if it fails again
			return now.Sub(run.retryAt) > maxCompactionBackoff
		}
		return now.After(run.retryAt)
	case sameEpoch && report.Compacting:
		run.begun = true
	case sameEpoch && !run.begun && now.Sub(run.orderedAt) < orderTimeout: // the primary may yet begin
	default: // it was ignored, has failed, or was interrupted
		c.noteUnfinishedLocked(run, e, &report, now)
	}
	return false
}

// noteUnfinishedLocked ends a compaction that has not succeeded, and sets when it may be ordered again. It has
// failed if the primary's report gives a reason, or the primary has ignored the order. Otherwise a change of
// the volume has interrupted it. Both start or extend a backoff, unless it was interrupted before it had begun.
func (c *compactions) noteUnfinishedLocked(run *compaction, e *volume.Entry, report *volume.CopyReport, now time.Time) {
	gaveReason := !report.Compacting && report.Compaction != ""
	ignored := !run.begun && e.Version == run.version // it never began, although the entry has stayed the same
	failed := gaveReason || ignored
	run.orderedAt = time.Time{}
	if !failed && !run.begun { // no work was wasted, so it may be ordered again at once
		if c.manual != nil {
			delete(c.manual.tried, e.Volume)
		}
		run.retryAt = now
		return
	}
	run.backoff = pace.NextPause(run.backoff, minCompactionBackoff, maxCompactionBackoff)
	run.retryAt = now.Add(run.backoff)
	// Interruptions are worth a warning only once they have driven the backoff to its limit.
	if failed || run.backoff == maxCompactionBackoff {
		why := cmp.Or(report.Compaction, "its primary did not begin, or was interrupted each time")
		c.log.Warn("volume not compacted", "volume", e.Volume, "peer", run.primary, "again", run.backoff, "reason", why)
	} else {
		c.log.Info("compaction postponed", "volume", e.Volume, "peer", run.primary, "again", run.backoff)
	}
}

// tryOrder records the order to compact vol on these copies, adds it to load, and reports whether it did. It
// refuses if the volume is being compacted, or the load leaves no room. Unless urgent is set, it also
// refuses during the volume's cooldown. The heartbeat of the primary sends the order.
func (c *compactions) tryOrder(
	vol placement.Volume, copies []volume.Holder, now time.Time, urgent bool, load *compactionLoad,
) bool {
	e := vol.Entry
	run := c.runs[e.Volume]
	tooSoon := run != nil && !urgent && run.inCooldown(&vol, now)
	if run.isUnderWay() || tooSoon || !load.hasRoomFor(copies) {
		return false
	}
	if run == nil {
		run = &compaction{}
		c.runs[e.Volume] = run
	}
	run.order = volume.CompactOrder{Volume: e.Volume, Epoch: e.Epoch, Clock: c.slowestClock}
	run.orderedAt, run.begun = now, false
	run.primary, run.version, run.garbage = e.Primary, e.Version, vol.GarbageShare()
	run.holders = nil
	for _, h := range copies {
		run.holders = append(run.holders, h.Node)
	}
	for _, r := range vol.Copies {
		if r.Node == e.Primary {
			run.sizeBefore = r.Report.Size
		}
	}
	load.add(run)
	return true
}

// ordersFor returns the compactions that a node has been ordered to lead, and has not begun. It leaves out
// orders that the node got a moment ago. sentAt has the time at which the node last got each order, and is
// updated.
func (c *compactions) ordersFor(
	node volume.NodeID, now time.Time, sentAt map[volume.ID]time.Time,
) []volume.CompactOrder {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []volume.CompactOrder
	for _, id := range slices.Sorted(maps.Keys(c.runs)) {
		run := c.runs[id]
		pending := now.Sub(run.orderedAt) < orderTimeout && !run.begun
		if run.primary == node && pending && now.Sub(sentAt[id]) >= orderRetryInterval {
			out = append(out, run.order)
			sentAt[id] = now
		}
	}
	maps.DeleteFunc(sentAt, func(id volume.ID, _ time.Time) bool { return c.runs[id] == nil })
	return out
}
