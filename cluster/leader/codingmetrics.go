package leader

import (
	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
)

// codingMetrics exports how much data is kept as copies and how much in shards. Only the
// leader exports anything.
type codingMetrics struct {
	leader                                *Leader
	volumes, bytes, disk, changing, short *prometheus.Desc
}

func newCodingMetrics(l *Leader) *codingMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("weedd_master_coding_"+name, help, labels, nil)
	}
	return &codingMetrics{
		leader:   l,
		volumes:  desc("volumes", "Volumes by how they are kept: copies or shards.", "kept"),
		bytes:    desc("bytes", "Size of the volumes in bytes, counting one copy of each.", "kept"),
		disk:     desc("disk_bytes", "Disk space in bytes used by all copies or shards of the volumes.", "kept"),
		changing: desc("changing", "Volumes being converted to shards, or back to copies.", "to"),
		short:    desc("short", "Volumes kept as copies because too few nodes can take their shards."),
	}
}

// Describe implements prometheus.Collector.
func (m *codingMetrics) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.volumes, m.bytes, m.disk, m.changing, m.short} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (m *codingMetrics) Collect(out chan<- prometheus.Metric) {
	m.leader.mu.Lock()
	t := m.leader.term
	m.leader.mu.Unlock()
	if t == nil {
		return
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	seen, _ := t.conversions.status()
	for _, of := range []struct {
		label string
		k     cluster.ViewKept
		way   int
	}{{"copies", seen.Plain, len(seen.Out)}, {"shards", seen.Coded, len(seen.Into)}} {
		gauge(m.volumes, float64(of.k.Volumes), of.label)
		gauge(m.bytes, float64(of.k.Bytes), of.label)
		gauge(m.disk, float64(of.k.Disk), of.label)
		gauge(m.changing, float64(of.way), of.label)
	}
	gauge(m.short, float64(seen.Short))
}
