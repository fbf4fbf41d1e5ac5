package leader

import (
	"maps"
	"slices"
	"sync"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	// primaryBalanceDelay is how long primaries may be spread unevenly before a volume is handed over:
	// after one restart others may follow.
	primaryBalanceDelay = time.Minute
	// handOverTimeout is how long after an order without effect the next volume is tried.
	handOverTimeout = 6 * time.Second
)

// primaryBalancer evens out the number of primaries per node, one hand-over at a time.
type primaryBalancer struct {
	mu            sync.Mutex
	unevenSince   time.Time // since when there is something to even out; zero while there is not
	handOver      placement.HandOver
	orderedAt     time.Time               // zero when none is under way
	cooldownUntil map[volume.ID]time.Time // volumes that were handed over, and until when they are left alone
}

// balancePrimaries evens out the number of primaries per node. Each call orders at most one hand-over: once the last is
// over, and mayHandOver agrees. A volume that was handed over is left alone for a cooldown. done says that there is
// nothing to hand over, or that repairs or drains come first.
func (t *term) balancePrimaries(view placement.View, now time.Time) (done bool) {
	balancer := &t.primaries
	balancer.mu.Lock()
	defer balancer.mu.Unlock()
	if !balancer.tookEffectLocked(view) && now.Sub(balancer.orderedAt) < handOverTimeout {
		return false
	}
	balancer.orderedAt = time.Time{} // withdraws the last order, which has taken effect or timed out
	maps.DeleteFunc(balancer.cooldownUntil, func(_ volume.ID, until time.Time) bool { return !now.Before(until) })
	inCooldown := func(id volume.ID) bool { return !balancer.cooldownUntil[id].IsZero() }
	next, wanted := placement.BalancePrimaries(view, t.opt.Placement, inCooldown)
	if wanted {
		repair, drain := placement.PendingWork(view, t.currentSettings())
		wanted = !repair && !drain
	}
	switch {
	case !wanted:
		balancer.unevenSince = time.Time{}
	case balancer.unevenSince.IsZero():
		balancer.unevenSince = now
	case t.mayHandOver(now.Sub(balancer.unevenSince)):
		balancer.orderLocked(next, now)
		t.log.Info("handing over a volume to even out the primaries per node",
			"volume", next.Volume, "peer", next.From, "next", next.To)
		t.toConfirm.raised.Raise() // wakes the heartbeats, which send the order
	}
	return !wanted
}

// mayHandOver reports whether a hand-over may be ordered now. The primaries must have been uneven for
// primaryBalanceDelay, unless an operator has started balancing, and balancing must not be paused.
func (t *term) mayHandOver(unevenFor time.Duration) bool {
	isDue := unevenFor >= primaryBalanceDelay || t.moves.isManual()
	return isDue && t.moves.whyPaused() == ""
}

// tookEffectLocked reports whether the volume of the last hand-over has a new epoch, as it gets with a new primary.
func (l *primaryBalancer) tookEffectLocked(view placement.View) bool {
	return slices.ContainsFunc(view.Volumes, func(vol placement.Volume) bool {
		return vol.Entry.Volume == l.handOver.Volume && vol.Entry.Epoch != l.handOver.Epoch
	})
}

func (l *primaryBalancer) orderLocked(next placement.HandOver, now time.Time) {
	l.handOver, l.orderedAt = next, now
	if l.cooldownUntil == nil {
		l.cooldownUntil = map[volume.ID]time.Time{}
	}
	l.cooldownUntil[next.Volume] = now.Add(moveCooldown)
}

// isOrderedLocked reports whether l.handOver is an order that still stands.
func (l *primaryBalancer) isOrderedLocked() bool { return !l.orderedAt.IsZero() }

func (l *primaryBalancer) isBusy(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return now.Sub(l.orderedAt) < handOverTimeout
}

func (l *primaryBalancer) ordersFor(node volume.NodeID) []volume.YieldOrder {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isOrderedLocked() || l.handOver.From != node {
		return nil
	}
	return []volume.YieldOrder{{Volume: l.handOver.Volume, Epoch: l.handOver.Epoch}}
}

// chosenSuccessor returns the copy that is to become the primary of e by the hand-over that was ordered. It returns
// nil if no order stands for this epoch of e, or if that copy is not in sync.
func (l *primaryBalancer) chosenSuccessor(e *volume.Entry) []volume.Holder {
	l.mu.Lock()
	defer l.mu.Unlock()
	h, inSync, _ := e.Holder(l.handOver.To)
	if inSync && l.isOrderedLocked() && e.Volume == l.handOver.Volume && e.Epoch == l.handOver.Epoch {
		return []volume.Holder{h}
	}
	return nil
}
