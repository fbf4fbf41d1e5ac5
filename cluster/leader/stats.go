package leader

import (
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// viewStats sums up the view for metrics, so that reading them does not wait for the view of
// a large cluster.
type viewStats struct {
	problems map[string]int // by severity
	nodes    map[string]int // by state
	clocks   map[string]time.Duration

	volumes, open         int
	degraded, unavailable int // volumes with fewer copies than asked for, and with none
	missing               int // copies
}

const (
	// statsInterval is how often the leader counts.
	statsInterval = 2 * time.Second
	// With very many volumes, counting takes at most about 1/statsCPUDivisor of one core.
	statsCPUDivisor = 50
)

// runStats counts until the term ends.
func (t *term) runStats() {
	for {
		began := time.Now()
		t.stats.Store(computeStats(t.view()))
		select {
		case <-t.ctx.Done():
			return
		case <-time.After(max(statsInterval, statsCPUDivisor*time.Since(began))):
		}
	}
}

// computeStats counts the problems, nodes, volumes and missing copies of v for the metrics. It
// counts as weedd status does: a copy that the leader has not heard of yet is not missing, and
// a volume that is being created lacks none.
func computeStats(v cluster.View) *viewStats {
	n := &viewStats{
		volumes:  len(v.Volumes),
		problems: map[string]int{cluster.SeverityError: 0, cluster.SeverityWarn: 0, cluster.SeverityInfo: 0},
		nodes:    map[string]int{"ready": 0, "not ready": 0, "not heard yet": 0, "away": 0},
		clocks:   map[string]time.Duration{},
	}
	for _, p := range v.Problems {
		n.problems[p.Severity]++
	}
	for _, s := range v.Nodes {
		n.nodes[s.State()]++
		if s.Alive && !s.Unheard() {
			n.clocks[s.URL] = time.Duration(s.ClockMS) * time.Millisecond
		}
	}
	for _, vol := range v.Volumes {
		if vol.Entry.State == volume.StateOpen {
			n.open++
		}
		if vol.Entry.State == volume.StateNew || !vol.Degraded() {
			continue
		}
		n.degraded++
		have, of := vol.Available()
		have += vol.Count(cluster.CopyUnheard)
		n.missing += of - have
		if have == 0 {
			n.unavailable++
		}
	}
	return n
}

// repairCounters counts copies made for volumes that lacked some, or to replace lost copies. done
// counts those that got in sync, failed those that failed first.
type repairCounters struct{ done, failed atomic.Int64 }

// countRepairs counts, for the metrics, the joining copies that a change of an entry from was
// to next has brought in sync, or has removed because they failed.
func (t *term) countRepairs(was, next *volume.Entry) {
	if was.State == volume.StateNew || len(was.Leaving) > 0 {
		return // the volume is being made, or moves
	}
	for _, h := range was.Joining {
		switch inSync, named := next.Names(h); {
		case inSync:
			t.repairs.done.Add(1)
		case !named:
			cat, _ := t.opt.Log.Catalog()
			if _, vol := t.topo.VolumeView(cat, was, time.Now()); vol.WhyBad(h) != "" {
				t.repairs.failed.Add(1)
			}
		}
	}
}
