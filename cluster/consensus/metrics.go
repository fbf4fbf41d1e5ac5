package consensus

import "github.com/prometheus/client_golang/prometheus"

// metrics are the measurements of a Group. Raft's own numbers are not used, because all groups of
// a process would share them.
type metrics struct {
	commit, apply, write prometheus.Histogram
	elections            prometheus.Counter
}

// newMetrics returns the metrics of the group with that Options.Name.
func newMetrics(group string) *metrics {
	prefix := "weedd_raft_"
	if group != "" {
		prefix = "weedd_" + group + "_raft_"
	}
	seconds := func(name, help string) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: prefix + name + "_seconds", Help: help,
			Buckets: prometheus.ExponentialBuckets(0.0001, 2.5, 13), // 0.1 ms to 6 s
		})
	}
	return &metrics{
		commit: seconds("commit", "Time from proposing a decision on the leader until a majority has it on disk and the leader has applied it."),
		apply:  seconds("apply", "Time to apply a decision on this master."),
		write:  seconds("write", "Time to write decisions to this master's disk."),
		elections: prometheus.NewCounter(prometheus.CounterOpts{
			Name: prefix + "leader_changes_total", Help: "Leader elections that this master has seen since it started, not counting the first.",
		}),
	}
}

// Collectors is what the process registers with Prometheus.
func (g *Group) Collectors() []prometheus.Collector {
	m := g.metrics
	return []prometheus.Collector{m.commit, m.apply, m.write, m.elections}
}
