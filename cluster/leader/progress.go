package leader

import (
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
)

const (
	// progressLook is how often the leader counts what is left to copy.
	progressLook = 2 * time.Second
	// progressOver is the time over which the speed is measured.
	progressOver = time.Minute
)

// progress remembers how much was left to copy, to estimate how long it will take.
type progress struct {
	mu     sync.Mutex
	looked time.Time
	repair cluster.ViewWork
	drains []cluster.ViewDrain
	past   map[catalog.Drain][]left // the zero Drain is all repairs
	waits  cluster.ViewWait
	stalls stalls
}

// left is a sample of the bytes left to copy.
type left struct {
	at    time.Time
	bytes int64
}

// look counts again, if it is time.
func (p *progress) look(view placement.View, set placement.Settings, drains []catalog.Drain, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.looked) < progressLook {
		return
	}
	p.looked = now
	p.repair, p.drains = placement.OutstandingRepairs(view, set), placement.DrainProgress(view, set, drains)
	copies, soonest := placement.PostponedRepairs(view, set)
	p.waits = cluster.ViewWait{Copies: copies, Seconds: int64(soonest.Seconds())}
	p.stalls.look(placement.CopyTasks(view, set), p.drains, now)
	past := map[catalog.Drain][]left{}
	estimate := func(key catalog.Drain, w *cluster.ViewWork) {
		past[key] = remember(p.past[key], left{now, w.Bytes})
		w.Rate, w.Seconds = rate(past[key])
	}
	estimate(catalog.Drain{}, &p.repair)
	for i := range p.drains {
		d := &p.drains[i]
		estimate(catalog.Drain{Node: d.Node, Dir: d.Dir}, &d.Work)
	}
	p.past = past
}

// noteFailed must see every round, see stalls.noteFailed.
func (p *progress) noteFailed(view placement.View) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stalls.noteFailed(view)
}

// remember adds what is left now. If that is more than before, work was added, and the
// speed is measured afresh.
func remember(past []left, now left) []left {
	if n := len(past); now.bytes == 0 || n > 0 && now.bytes > past[n-1].bytes {
		past = nil
	}
	for len(past) > 1 && now.at.Sub(past[0].at) > progressOver {
		past = past[1:]
	}
	return append(past, now)
}

// rate returns the bytes copied per second, and the seconds that the rest will take; -1 if
// no progress is seen.
func rate(past []left) (perSecond, seconds int64) {
	first, last := past[0], past[len(past)-1]
	if last.bytes == 0 {
		return 0, 0
	}
	took := last.at.Sub(first.at).Seconds()
	if took <= 0 || first.bytes == last.bytes {
		return 0, -1
	}
	perSecond = max(int64(float64(first.bytes-last.bytes)/took), 1)
	return perSecond, (last.bytes + perSecond - 1) / perSecond
}

// shown returns what was counted last.
func (p *progress) shown() (repair cluster.ViewWork, drains []cluster.ViewDrain) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.repair, slices.Clone(p.drains)
}

// show adds what was counted last to v, and returns the problems of work that does not advance.
func (p *progress) show(v *cluster.View) []cluster.ViewProblem {
	p.mu.Lock()
	defer p.mu.Unlock()
	v.Repair, v.RepairWaits, v.Drains = p.repair, p.waits, slices.Clone(p.drains)
	settled := !slices.ContainsFunc(v.Nodes, func(n cluster.ViewNode) bool { return n.Alive && !n.Ready })
	return p.stalls.problems(p.drains, v.Names(), settled, p.looked)
}
