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
	// progressInterval is how often the leader counts what is left to copy.
	progressInterval = 2 * time.Second
	// rateWindow is the time over which the speed is measured.
	rateWindow = 15 * time.Minute
)

// progressTracker remembers how much was left to copy, to estimate how long it will take.
type progressTracker struct {
	mu        sync.Mutex
	checkedAt time.Time
	repair    cluster.ViewWork
	drains    []cluster.ViewDrain
	samples   map[catalog.Drain][]byteSample // the zero Drain is all repairs
	postponed cluster.ViewWait
	stalls    stallMonitor
}

// byteSample is a sample of the bytes left to copy.
type byteSample struct {
	at    time.Time
	bytes int64
}

// update counts the copying that repairs and drains have left, estimates its rate and duration,
// and checks it for stalls. It does so at most once per progressInterval.
func (p *progressTracker) update(
	view placement.View, settings placement.Settings, drains []catalog.Drain, now time.Time,
) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.checkedAt) < progressInterval {
		return
	}
	p.checkedAt = now
	p.repair, p.drains = placement.OutstandingRepairs(view, settings), placement.DrainProgress(view, settings, drains)
	postponedCopies, shortestWait := placement.PostponedRepairs(view, settings) // they wait for nodes that are down
	p.postponed = cluster.ViewWait{Copies: postponedCopies, Seconds: int64(shortestWait.Seconds())}
	p.stalls.update(placement.CopyTasks(view, settings), p.drains, now)

	keptSamples := map[catalog.Drain][]byteSample{} // a new map, so that drains which have ended are forgotten
	estimate := func(key catalog.Drain, w *cluster.ViewWork) {
		keptSamples[key] = appendSample(p.samples[key], byteSample{now, w.Bytes})
		w.Rate, w.Seconds = estimateRate(keptSamples[key])
	}
	estimate(catalog.Drain{}, &p.repair) // the zero key stands for the repairs
	for i := range p.drains {
		d := &p.drains[i]
		estimate(catalog.Drain{Node: d.Node, Dir: d.Dir}, &d.Work)
	}
	p.samples = keptSamples
}

func (p *progressTracker) noteFailedCopies(view placement.View) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stalls.noteFailedCopies(view)
}

// appendSample adds latest to the samples of the bytes left to copy, and returns those from which the rate is
// estimated.
func appendSample(past []byteSample, latest byteSample) []byteSample {
	if latest.bytes == 0 || len(past) == 0 {
		return []byteSample{latest}
	}
	last := past[len(past)-1]
	if hasCopiedSome := last.bytes < past[0].bytes; !hasCopiedSome {
		past = past[len(past)-1:] // the samples of the wait for the first byte would lower the rate
	}
	// New work is added to all samples, as if it had always been there. Otherwise it would hide the progress.
	newWork := max(latest.bytes-last.bytes, 0)
	for i := range past {
		past[i].bytes += newWork
	}
	return append(withinRateWindow(past, latest.at), latest)
}

// withinRateWindow drops the samples that are older than rateWindow, but always keeps the newest.
func withinRateWindow(samples []byteSample, now time.Time) []byteSample {
	for len(samples) > 1 && now.Sub(samples[0].at) > rateWindow {
		samples = samples[1:]
	}
	return samples
}

// estimateRate returns the bytes copied per second, and the seconds that the rest will take. The samples count
// the bytes that are left, and there must be at least one.
func estimateRate(past []byteSample) (perSecond, seconds int64) {
	first, last := past[0], past[len(past)-1]
	if last.bytes == 0 {
		return 0, 0
	}
	tookSeconds := last.at.Sub(first.at).Seconds()
	copiedBytes := first.bytes - last.bytes
	negligibleBytes := min(first.bytes/100, 1<<20) // so little progress gives no usable rate
	if tookSeconds <= 0 || copiedBytes <= negligibleBytes {
		return 0, cluster.UnknownSeconds
	}
	perSecond = max(int64(float64(copiedBytes)/tookSeconds), 1)
	return perSecond, secondsToCopy(last.bytes, perSecond)
}

// secondsToCopy rounds up.
func secondsToCopy(bytes, perSecond int64) int64 { return (bytes + perSecond - 1) / perSecond }

func (p *progressTracker) status() (repair cluster.ViewWork, drains []cluster.ViewDrain) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.repair, slices.Clone(p.drains)
}

// fillView adds what was counted last to v, and returns the problems of work that does not advance.
// adv is the adviser of v.
func (p *progressTracker) fillView(v *cluster.View, adv *adviser) []cluster.ViewProblem {
	p.mu.Lock()
	defer p.mu.Unlock()
	v.Repair, v.RepairWaits, v.Drains = p.repair, p.postponed, slices.Clone(p.drains)
	nodesStable := !slices.ContainsFunc(v.Nodes, func(n cluster.ViewNode) bool { return n.Alive && !n.Ready })
	return p.stalls.problems(p.drains, adv, nodesStable, p.checkedAt)
}

// dropFinishedRepairs takes repairs out of v that have ended since they were last counted. That count may be older
// than the volumes in v, and the status must not show repairs beside volumes that are all whole.
func (t *term) dropFinishedRepairs(v *cluster.View, cat *catalog.Catalog) {
	if v.Summary.NotWhole > 0 || v.Repair.Copies+v.RepairWaits.Copies == 0 {
		return
	}
	v.RepairWaits = cluster.ViewWait{}
	// All volumes are whole, but only a new count shows whether any copying is left.
	if placement.OutstandingRepairs(t.topo.View(cat, time.Now()), t.currentSettings()).Copies == 0 {
		v.Repair = cluster.ViewWork{}
	}
}

// dropHopelessEstimate replaces the time left in v.Repair by what the repair waits for, while it cannot end by itself:
// some volume has no copy to read from, or no place for a new one.
func dropHopelessEstimate(v *cluster.View) {
	switch {
	case v.Repair.Copies == 0:
	case slices.ContainsFunc(v.Problems, isUnreadable):
		v.Repair.Seconds, v.Repair.Waits = cluster.UnknownSeconds, "a copy to read from"
	case slices.ContainsFunc(v.Problems, lacksPlace), lacksDisksForWidest(v):
		v.Repair.Seconds, v.Repair.Waits = cluster.UnknownSeconds, "a new disk, or for room"
	}
}

func lacksPlace(p cluster.ViewProblem) bool { return isOfType(p, repairStuck, shardsStuck) }

// lacksDisksForWidest reports whether the cluster is one host with fewer working disks than some volume needs.
func lacksDisksForWidest(v *cluster.View) bool {
	return v.IsOnlyDisks() && v.Disks.Widest > len(v.Disks.Members())-len(v.Disks.Faulty())
}
