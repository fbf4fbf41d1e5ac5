package leader

import (
	"maps"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	// balanceInterval is how often the leader checks how evenly the disks are filled.
	balanceInterval = time.Second
	// maxConcurrentMoves bounds the copies that move in the whole cluster; on one node it is one.
	maxConcurrentMoves = 2
	// moveCooldown is how long a volume that has moved stays where it is.
	moveCooldown = 10 * time.Minute
)

// balancer holds the current balancing plan, and which volumes have moved.
type balancer struct {
	mu            sync.Mutex
	checkedAt     time.Time // by the round loop
	plannedAt     time.Time
	planDuration  time.Duration
	lastPlan      placement.BalancePlan
	cooldownUntil map[volume.ID]time.Time // volumes that have moved, and until when they stay
}

// currentPlan returns a plan for the status. It plans anew only if startMoves, which renews the plan every
// planInterval, has not done so lately.
func (b *balancer) currentPlan(view placement.View, settings placement.Settings, now time.Time) placement.BalancePlan {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.plannedAt.IsZero() && now.Sub(b.plannedAt) < 2*b.planInterval() {
		return b.lastPlan
	}
	return b.planLocked(view, settings, now)
}

// planInterval returns the time between two plans. Planning takes a twentieth of it at most.
func (b *balancer) planInterval() time.Duration { return max(balanceInterval, 20*b.planDuration) }

// replanIfDue makes a new plan and returns its moves, at most once per planInterval. ok is false if it is too soon.
func (b *balancer) replanIfDue(
	view placement.View, settings placement.Settings, now time.Time,
) (moves []cluster.ViewMove, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.checkedAt) < b.planInterval() {
		return nil, false
	}
	b.checkedAt = now
	return b.planLocked(view, settings, now).Moves, true
}

// startCooldown keeps volumes that begin to move from being moved again for a while.
func (b *balancer) startCooldown(moves []cluster.ViewMove, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range moves {
		b.cooldownUntil[m.Volume] = now.Add(moveCooldown)
	}
}

// planLocked computes and stores a new plan of moves. It first marks in view the volumes that are moving or have
// moved recently, so that the plan leaves them out.
func (b *balancer) planLocked(view placement.View, settings placement.Settings, now time.Time) placement.BalancePlan {
	if b.cooldownUntil == nil {
		b.cooldownUntil = map[volume.ID]time.Time{}
	}
	for i := range view.Volumes {
		vol := &view.Volumes[i]
		id := vol.Entry.Volume
		if len(vol.Entry.Leaving) > 0 {
			b.cooldownUntil[id] = now.Add(moveCooldown)
		}
		vol.MovedRecently = now.Before(b.cooldownUntil[id])
	}
	maps.DeleteFunc(b.cooldownUntil, func(_ volume.ID, until time.Time) bool { return !now.Before(until) })
	began := time.Now()
	b.lastPlan = placement.PlanBalance(view, settings)
	b.plannedAt, b.planDuration = now, time.Since(began)
	return b.lastPlan
}

// startMoves renews the balancing plan when that is due, and begins its next moves, unless moves are paused. If the
// plan has no moves, it balances the primaries instead. A move is one change of an entry, so it continues when the
// leader changes.
func (t *term) startMoves(view placement.View, now time.Time) {
	moves, replanned := t.balancer.replanIfDue(view, t.currentSettings(), now)
	if !replanned || t.moves.isPaused(now) {
		return
	}
	if len(moves) == 0 {
		if done := t.balancePrimaries(view, now); done {
			t.moves.noteBalanced()
		}
		return
	}
	repairing, draining := placement.PendingWork(view, t.currentSettings())
	t.moves.noteWaitsFor(repairing, draining) // for the status
	next := t.nextMoves(view, moves, repairing || draining)
	if len(next) == 0 {
		return
	}
	var steps []placement.Step
	for _, m := range next {
		steps = append(steps, placement.BeginMove(m, findVolume(view, m.Volume).Entry))
	}
	upgradeNeeded := t.opt.Log.Allows(commandVersion(steps)) != nil || t.checkServerVersions() != nil
	if upgradeNeeded {
		return
	}
	t.balancer.startCooldown(next, now)
	t.proposeSteps(steps)
	for _, m := range next {
		t.moves.started.Add(1)
		t.moves.startedBytes.Add(m.Bytes)
	}
}

// nextMoves returns those of the planned moves that may begin now, at most one for each node. hasOtherWork says that a
// repair or a drain is making copies.
func (t *term) nextMoves(view placement.View, planned []cluster.ViewMove, hasOtherWork bool) (next []cluster.ViewMove) {
	running, busy := movesUnderWay(view)
	for _, m := range planned {
		if running+len(next) >= maxConcurrentMoves {
			break
		}
		if findVolume(view, m.Volume) != nil && !busy[m.From] && !busy[m.To] && t.mayMove(m, hasOtherWork) {
			next = append(next, m)
		}
		// The nodes count as busy even if m has to wait, because their later moves were planned on its result.
		busy[m.From], busy[m.To] = true, true
	}
	return next
}

// mayMove reports whether m may begin now. A move off a nearly full disk always may. Others wait while a
// repair or a drain is making copies, or balancing is paused.
func (t *term) mayMove(m cluster.ViewMove, hasOtherWork bool) bool {
	return m.Relief || (!hasOtherWork && t.moves.whyPaused() == "")
}

// movesUnderWay counts the volumes that are moving, and returns the nodes that take part.
func movesUnderWay(view placement.View) (count int, nodes map[volume.NodeID]bool) {
	nodes = map[volume.NodeID]bool{}
	for _, vol := range view.Volumes {
		if len(vol.Entry.Leaving) == 0 {
			continue
		}
		count++
		for _, h := range slices.Concat(vol.Entry.Leaving, vol.Entry.Joining) {
			nodes[h.Node] = true
		}
	}
	return count, nodes
}
