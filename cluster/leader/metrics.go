package leader

import (
	"cmp"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
	"weedd/cluster/summary"
	"weedd/volume"
	"weedd/volume/base/iolock"
)

// metrics exports what the leader counts. Masters that do not lead export nothing.
type metrics struct {
	leader  *Leader
	summary scrapedSummary
}

// scrapedSummary keeps the summary of a scrape for fifty times as long as it took. So scrapes take a
// fiftieth of a core at most, and those of a small cluster are current.
type scrapedSummary struct {
	mu    iolock.Mutex // held while a summary is made
	term  *term
	view  cluster.View
	until time.Time
}

// of returns the summary of the term t. It makes a new one if the last has expired or is of another term.
func (s *scrapedSummary) of(t *term) cluster.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	if began := time.Now(); s.term != t || !began.Before(s.until) {
		s.term, s.view = t, t.summary(cluster.ViewQuery{})
		s.until = began.Add(50 * time.Since(began)) // so scrapes take a fiftieth of a core at most
	}
	return s.view
}

// Collectors returns what the process registers with Prometheus.
func (l *Leader) Collectors() []prometheus.Collector {
	return []prometheus.Collector{&metrics{leader: l}}
}

// Describe implements prometheus.Collector. It describes nothing, because the metrics come and go.
func (m *metrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(out chan<- prometheus.Metric) {
	t := m.leader.begunTerm()
	if t == nil {
		return
	}
	s := scrape(out)
	s.addRepairs(t)
	s.addBalance(t)
	s.addCoding(t)
	s.addSummary(m.summary.of(t))
}

// scrape receives the values of one scrape.
type scrape chan<- prometheus.Metric

func (s scrape) gauge(name, help string, value float64, labels prometheus.Labels) {
	desc := prometheus.NewDesc("weedd_master_"+name, help, nil, labels)
	s <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value)
}

func (s scrape) counter(name, help string, value int64, labels prometheus.Labels) {
	desc := prometheus.NewDesc("weedd_master_"+name, help, nil, labels)
	s <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(value))
}

func (s scrape) addRepairs(t *term) {
	repair, drains := t.progress.status()
	s.gauge("repair_copies", "Copies that are missing, catching up, or due to be replaced.", float64(repair.Copies), nil)
	s.gauge("repair_bytes", "Bytes left to copy for repairs.", float64(repair.Bytes), nil)
	s.gauge("repair_seconds", "Estimated seconds until repairs finish at the current rate; -1 while unknown.",
		float64(repair.Seconds), nil)
	for result, n := range map[string]int64{"done": t.repairs.done.Load(), "failed": t.repairs.failed.Load()} {
		s.counter("repairs_total", "Copies that were rebuilt or caught up (done), "+
			"or failed before they were in sync (failed), since this master became the leader.",
			n, prometheus.Labels{"result": result})
	}
	for _, d := range drains {
		place, done := prometheus.Labels{"node": string(d.Node), "dir": d.Dir}, 0.0
		if d.Done {
			done = 1
		}
		s.gauge("drain_copies", "Copies that have yet to leave a node or directory that is being drained.",
			float64(d.Work.Copies), place)
		s.gauge("drain_bytes", "Bytes of the copies that have yet to leave a node or directory that is being drained.",
			float64(d.Work.Bytes), place)
		s.gauge("drain_done", "1 when nothing is left on a node or directory that is being drained.", done, place)
	}
}

func (s scrape) addBalance(t *term) {
	balance := t.moves.status()
	for _, spread := range balance.Spread {
		extremes := map[string]float64{"emptiest": spread.Nodes.Least.Full, "fullest": spread.Nodes.Most.Full}
		for node, full := range extremes {
			s.gauge("balance_full", "How full the emptiest and the fullest node are, from 0 to 1, by type of disk.",
				full, prometheus.Labels{"disk": cmp.Or(string(spread.Disk), "hdd"), "node": node})
		}
	}
	s.gauge("balance_copies", "Copies that are moving, or planned to move, to balance the disks.",
		float64(balance.Work.Copies), nil)
	s.gauge("balance_bytes", "Bytes left to copy to balance the disks.", float64(balance.Work.Bytes), nil)
	s.counter("balance_moves_total", "Moves started since this master became the leader.", t.moves.started.Load(), nil)
	s.counter("balance_moved_bytes_total", "Bytes of the moves started since this master became the leader.",
		t.moves.startedBytes.Load(), nil)
}

// addCoding exports how much data is kept as copies and how much in shards.
func (s scrape) addCoding(t *term) {
	add := func(form string, kept cluster.ViewKept, changingTo []volume.ID) {
		labels := prometheus.Labels{"kept": form}
		s.gauge("coding_volumes", "Volumes by how they are kept: copies or shards.", float64(kept.Volumes), labels)
		s.gauge("coding_bytes", "Size of the volumes in bytes, counting one copy of each.", float64(kept.Bytes), labels)
		s.gauge("coding_disk_bytes", "Disk space in bytes used by all copies or shards of the volumes.",
			float64(kept.Disk), labels)
		s.gauge("coding_changing", "Volumes being converted to shards, or back to copies.",
			float64(len(changingTo)), prometheus.Labels{"to": form})
	}
	seen, _ := t.conversions.status()
	add("copies", seen.Plain, seen.Out)
	add("shards", seen.Coded, seen.Into)
	s.gauge("coding_short", "Volumes kept as copies because too few nodes can take their shards.",
		float64(seen.Short), nil)
}

// addSummary exports the counts of problems, nodes and volumes, and the offsets of clocks. It
// counts as weedd status does: a copy that the leader has not heard of yet is not missing, and
// a volume that is being created lacks none.
func (s scrape) addSummary(v cluster.View) {
	s.addProblems(v.Problems)
	s.addNodes(v.Nodes)
	s.gauge("space_available_bytes",
		"Bytes of all disks that new copies and shards can take, with those that are freed when needed.",
		float64(v.Space.Available), nil)
	s.gauge("space_freeable_bytes", "The part of the available bytes that compactions free when it is needed.",
		float64(v.Space.Freeable), nil)
	total, degraded := summary.Total(summary.Adopted(v.Summary.Groups)), v.Summary.Degraded
	s.gauge("volumes", "Volumes of the cluster.", float64(total.Volumes), nil)
	s.gauge("volumes_writable", "Volumes that the masters have opened for new files.", float64(total.Open), nil)
	s.gauge("volumes_degraded", "Volumes with fewer copies available than their replication asks for.",
		float64(degraded.Volumes), nil)
	s.gauge("volumes_unavailable", "Volumes without any copy available: their files cannot be read.",
		float64(degraded.Unavailable), nil)
	s.gauge("copies_missing", "Missing copies, summed over all volumes.", float64(degraded.Copies), nil)
}

func (s scrape) addProblems(all []cluster.ViewProblem) {
	problems := map[string]int{cluster.SeverityError: 0, cluster.SeverityWarn: 0, cluster.SeverityInfo: 0}
	for _, p := range all {
		problems[p.Severity]++
	}
	for severity, count := range problems {
		s.gauge("problems", "Problems of the cluster, as weedd status counts them.",
			float64(count), prometheus.Labels{"severity": severity})
	}
}

func (s scrape) addNodes(all []cluster.ViewNode) {
	nodes := map[string]int{"ready": 0, "not ready": 0, "not heard yet": 0, "away": 0}
	clocks := map[string]time.Duration{}
	for _, n := range all {
		nodes[n.State()]++
		if n.Alive && !n.Unheard() {
			clocks[n.URL] = time.Duration(n.ClockMS) * time.Millisecond
		}
	}
	for state, count := range nodes {
		s.gauge("nodes", "Volume servers by state.", float64(count), prometheus.Labels{"state": state})
	}
	for address, ahead := range clocks {
		s.gauge("clock_offset_seconds", "Seconds by which a volume server's clock is ahead of this master's.",
			ahead.Seconds(), prometheus.Labels{"address": address})
	}
}
