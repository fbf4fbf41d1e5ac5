package metagroup

import "github.com/prometheus/client_golang/prometheus"

// Metrics are the measurements of the metadata on one master. They outlive its members.
type Metrics struct {
	requests     *prometheus.CounterVec
	latency      *prometheus.HistogramVec
	retries      prometheus.Counter
	entrySize    prometheus.Histogram
	commit       prometheus.Histogram
	confirmation prometheus.Histogram
}

// NewMetrics returns measurements that start at zero.
func NewMetrics() *Metrics {
	seconds := func(name, help string) prometheus.HistogramOpts {
		return prometheus.HistogramOpts{
			Name: "weedd_names_" + name + "_seconds", Help: help,
			Buckets: prometheus.ExponentialBuckets(0.0001, 2.5, 13), // 0.1 ms to 6 s
		}
	}
	return &Metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "weedd_names_requests_total", Help: "Commands and queries that this master has sent to S3's metadata, by their result.",
		}, []string{"kind", "result"}),
		latency: prometheus.NewHistogramVec(seconds("request", "Time that a command or a query to S3's metadata took on this master, with all its attempts."), []string{"kind"}),
		retries: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "weedd_names_retries_total", Help: "Attempts to reach the leader of S3's metadata that failed and were repeated.",
		}),
		entrySize: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "weedd_names_entry_commands", Help: "Commands in each entry that this master has committed as the leader of S3's metadata.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 11),
		}),
		commit:       prometheus.NewHistogram(seconds("commit", "Time from proposing an entry of S3's metadata until a majority has it on disk and the leader has applied it.")),
		confirmation: prometheus.NewHistogram(seconds("confirmation", "Time that a query waited until a majority had confirmed the leader of S3's metadata.")),
	}
}

// Collectors is what the process registers with Prometheus.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.requests, m.latency, m.retries, m.entrySize, m.commit, m.confirmation}
}
