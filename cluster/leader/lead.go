package leader

import (
	"maps"
	"sync"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	// leadsWait is how long primaries may be spread unevenly before a volume is handed over:
	// after one restart others may follow.
	leadsWait = time.Minute
	// yieldLost is how long after an order without effect the next volume is tried.
	yieldLost = 6 * time.Second
)

// leads evens out the number of primaries per node, one hand-over at a time.
type leads struct {
	mu     sync.Mutex
	uneven time.Time // since when there is something to even out; zero while there is not
	wish   placement.HandOver
	wished time.Time               // zero when none is under way
	rests  map[volume.ID]time.Time // volumes that were handed over, and until when they are left alone
}

// evenLeads checks the last hand-over, and orders another. It reports whether none is left
// to do.
func (t *term) evenLeads(view placement.View, now time.Time) (done bool) {
	l := &t.leads
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, vol := range view.Volumes {
		if vol.Entry.Volume == l.wish.Volume && vol.Entry.Epoch != l.wish.Epoch {
			l.wished = time.Time{}
		}
	}
	if now.Sub(l.wished) < yieldLost {
		return false
	}
	l.wished = time.Time{}
	maps.DeleteFunc(l.rests, func(_ volume.ID, until time.Time) bool { return !now.Before(until) })
	next, ok := placement.BalancePrimaries(view, t.opt.Placement, func(id volume.ID) bool { _, rests := l.rests[id]; return rests })
	if ok {
		repair, drain := placement.PendingWork(view, t.opt.Placement)
		ok = !repair && !drain
	}
	switch {
	case !ok:
		l.uneven = time.Time{}
	case l.uneven.IsZero():
		l.uneven = now
	case (now.Sub(l.uneven) >= leadsWait || t.moves.wanted()) && t.balanceRests() == "":
		l.wish, l.wished = next, now
		if l.rests == nil {
			l.rests = map[volume.ID]time.Time{}
		}
		l.rests[next.Volume] = now.Add(moveRest)
		t.log.Info("handing over a volume to even out the primaries per node", "volume", next.Volume, "peer", next.From, "next", next.To)
		t.decided.raised.Raise() // orders go out at once
	}
	return !ok
}

// orders lists what a node is to hand over.
func (l *leads) orders(node volume.NodeID) []volume.YieldOrder {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wished.IsZero() || l.wish.From != node {
		return nil
	}
	return []volume.YieldOrder{{Volume: l.wish.Volume, Epoch: l.wish.Epoch}}
}

// heir returns the copy that was chosen as the next primary of e, if any.
func (l *leads) heir(e *volume.Entry) []volume.Holder {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h, inSync, _ := e.Holder(l.wish.To); inSync && !l.wished.IsZero() && e.Volume == l.wish.Volume && e.Epoch == l.wish.Epoch {
		return []volume.Holder{h}
	}
	return nil
}
