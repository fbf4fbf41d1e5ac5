package leader

import (
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	// balanceLook is how often the leader checks how evenly the disks are filled.
	balanceLook = time.Second
	// movesAtOnce bounds the copies that move in the whole cluster; on one node it is one.
	movesAtOnce = 2
	// moveRest is how long a volume that has moved stays where it is.
	moveRest = 10 * time.Minute
)

// balance holds the current balancing plan, and which volumes have moved.
type balance struct {
	mu      sync.Mutex
	looked  time.Time // by the round loop
	planned time.Time
	took    time.Duration
	last    placement.BalancePlan
	rests   map[volume.ID]time.Time // volumes that have moved, and until when they stay
}

// plan returns the present plan, which may be a moment old.
func (b *balance) plan(view placement.View, set placement.Settings, now time.Time) placement.BalancePlan {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.planned.IsZero() && now.Sub(b.planned) < 2*b.pause() {
		return b.last
	}
	return b.planLocked(view, set, now)
}

// pause returns the time between two plans. Planning takes a twentieth of it at most.
func (b *balance) pause() time.Duration { return max(balanceLook, 20*b.took) }

// next makes a new plan if it is time.
func (b *balance) next(view placement.View, set placement.Settings, now time.Time) (moves []cluster.ViewMove, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.looked) < b.pause() {
		return nil, false
	}
	b.looked = now
	return b.planLocked(view, set, now).Moves, true
}

// rest keeps volumes that begin to move at their destination for a while.
func (b *balance) rest(moves []cluster.ViewMove, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range moves {
		b.rests[m.Volume] = now.Add(moveRest)
	}
}

func (b *balance) planLocked(view placement.View, set placement.Settings, now time.Time) placement.BalancePlan {
	if b.rests == nil {
		b.rests = map[volume.ID]time.Time{}
	}
	for i := range view.Volumes {
		vol := &view.Volumes[i]
		id := vol.Entry.Volume
		if len(vol.Entry.Leaving) > 0 {
			b.rests[id] = now.Add(moveRest)
		}
		vol.MovedRecently = now.Before(b.rests[id])
	}
	for id, until := range b.rests {
		if !now.Before(until) {
			delete(b.rests, id)
		}
	}
	began := time.Now()
	b.last = placement.PlanBalance(view, set)
	b.planned, b.took = now, time.Since(began)
	return b.last
}

// balanceNow begins the next moves. They wait for all other work; those off a nearly full
// disk wait only for repairs. A move is one change of an entry, so it goes on when the
// leader changes.
func (t *term) balanceNow(view placement.View, now time.Time) {
	moves, ok := t.balance.next(view, t.opt.Placement, now)
	if !ok || t.moves.isPaused(now) {
		return
	}
	if len(moves) == 0 {
		if t.evenLeads(view, now) {
			t.moves.atRest()
		}
		return
	}
	repair, drain := placement.PendingWork(view, t.opt.Placement)
	if t.moves.yield(repair, drain); repair {
		return
	}
	busy, under := map[volume.NodeID]bool{}, 0
	byID := map[volume.ID]*volume.Entry{}
	for _, vol := range view.Volumes {
		byID[vol.Entry.Volume] = vol.Entry
		if len(vol.Entry.Leaving) == 0 {
			continue
		}
		under++
		for _, hs := range [][]volume.Holder{vol.Entry.Leaving, vol.Entry.Joining} {
			for _, h := range hs {
				busy[h.Node] = true
			}
		}
	}
	var steps []placement.Step
	var begun []cluster.ViewMove
	for _, m := range moves {
		if under+len(steps) >= movesAtOnce {
			break
		}
		if e := byID[m.Volume]; e != nil && !busy[m.From] && !busy[m.To] && t.mayMove(m, drain) {
			steps = append(steps, placement.BeginMove(m, e))
			begun = append(begun, m)
		}
		busy[m.From], busy[m.To] = true, true // later moves in the plan rely on this one
	}
	if len(steps) == 0 || t.opt.Log.Allows(versionOf(steps)) != nil || t.knownToServers() != nil {
		return
	}
	t.balance.rest(begun, now)
	t.takeSteps(steps)
	t.moves.began(begun)
}

// mayMove reports whether m may begin now.
func (t *term) mayMove(m cluster.ViewMove, drain bool) bool {
	return m.Relief || !drain && t.balanceRests() == ""
}

// versionOf returns the protocol version that knows the command of these steps.
func versionOf(steps []placement.Step) uint8 {
	var batch catalog.Batch
	for _, s := range steps {
		batch.Changes = append(batch.Changes, *s.Change)
	}
	return catalog.Command{Change: &batch}.Version()
}
