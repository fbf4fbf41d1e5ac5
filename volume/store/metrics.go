package store

import "github.com/prometheus/client_golang/prometheus"

func newSyncs() *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "weedd_volume_disk_sync_seconds", Help: "Time taken by each fsync of a volume's files.",
		Buckets: prometheus.ExponentialBuckets(0.0001, 2.5, 13), // 0.1 ms to 6 s
	}, []string{"dir"})
}

// Collectors returns what the process registers with Prometheus.
func (s *Store) Collectors() []prometheus.Collector { return []prometheus.Collector{s.syncs} }
