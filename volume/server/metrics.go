package server

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/volume"
)

// metrics counts what happens, and computes the gauges when it is scraped.
type metrics struct {
	server   *Server
	corrupt  prometheus.Counter
	scrubbed prometheus.Counter
	damaged  prometheus.Counter
	repaired prometheus.Counter
	forwards prometheus.Counter
	epochs   prometheus.Counter
	far      prometheus.Counter
	coding   *prometheus.CounterVec

	compactions, compactionsFailed prometheus.Counter

	copies *prometheus.Desc
	bytes  *prometheus.Desc
	shards *prometheus.Desc
	disk   *prometheus.Desc
	fenced *prometheus.Desc
	aside  *prometheus.Desc
	bad    *prometheus.Desc
	taken  *prometheus.Desc
	oldest *prometheus.Desc

	copiesNow atomic.Pointer[copySums]
}

// copySums are totals over the copies of this node. Each report to the leader updates
// them, so that a scrape need not ask thousands of copies again.
type copySums struct {
	at          time.Time
	roles       map[string]int
	bytes       int64
	bad, shards int
	taken       map[string]int64 // bytes on disk, by directory
}

// sum computes and stores the totals.
func (m *metrics) sum(copies []volume.CopyReport) {
	now := &copySums{at: time.Now(), roles: map[string]int{"leading": 0, "following": 0, "failed": 0, "lost": 0}, taken: map[string]int64{}}
	for i := range copies {
		c := &copies[i]
		now.bytes += c.Size
		now.bad += c.Damaged
		if c.Copy != 0 {
			now.shards += bits.OnesCount32(c.Shards.Here)
		}
		switch {
		case c.State == volume.CopyLost:
			now.roles["lost"]++
		case c.State == volume.CopyFailed:
			now.roles["failed"]++
		case c.Leads:
			now.roles["leading"]++
		default:
			now.roles["following"]++
		}
		for ; c != nil; c = c.Beside {
			if c.Dir != "" {
				now.taken[c.Dir] += c.OnDisk()
			}
		}
	}
	m.copiesNow.Store(now)
}

// sums returns the totals: those of the last report, if it is recent.
func (m *metrics) sums() *copySums {
	if last := m.copiesNow.Load(); last == nil || time.Since(last.at) > 3*m.server.opts.Beat {
		m.server.reports()
	}
	return m.copiesNow.Load()
}

func newMetrics(s *Server) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: "weedd_volume_" + name, Help: help})
	}
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("weedd_volume_"+name, help, labels, nil)
	}
	return &metrics{
		server:   s,
		corrupt:  counter("corrupt_reads_total", "Reads that found data with a wrong checksum."),
		forwards: counter("forwards_total", "Writes and deletes forwarded to the primary on another node."),
		scrubbed: counter("scrubbed_bytes_total", "Bytes of .dat files scrubbed."),
		damaged:  counter("damage_total", "Damaged records and index rows found by scrubbing or after a failed read."),
		repaired: counter("repaired_total", "Damaged records and index rows that were repaired."),
		epochs:   counter("epoch_changes_total", "New epochs made durable by copies of this node."),
		far:      counter("far_reads_total", "Pieces of shards read from other nodes."),
		coding: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "weedd_volume_coding_total",
			Help: "Attempted erasure coding steps, by step and result."}, []string{"what", "result"}),
		compactions:       counter("compactions_total", "Compactions completed with the primary on this node."),
		compactionsFailed: counter("compactions_failed_total", "Compactions abandoned with the primary on this node."),
		copies:            desc("copies", "Copies on this node, by role.", "role"),
		bytes:             desc("bytes", "Bytes of all .dat files served."),
		shards:            desc("shards", "Shards on this node, not counting SeaweedFS's shards."),
		disk:              desc("disk_bytes", "Size and free bytes of the file systems of the directories.", "dir", "kind"),
		fenced:            desc("disk_fenced", "1 for a directory that accepts no new data because it is full or its disk has a problem.", "dir"),
		aside:             desc("aside", "Volumes on disk that are not served, or served for reads only."),
		bad:               desc("damaged_records", "Records known to be bad that could not be repaired."),
		taken:             desc("disk_volumes_bytes", "Bytes used by volumes in a directory.", "dir"),
		oldest:            desc("scrub_oldest_timestamp_seconds", "Time of the last scrub of the least recently scrubbed copy, in seconds since 1970."),
	}
}

// compacted counts a compaction by its outcome.
func (m *metrics) compacted(err error) {
	if err != nil {
		m.compactionsFailed.Inc()
		return
	}
	m.compactions.Inc()
}

// coded counts a step of work on shards by its outcome.
func (m *metrics) coded(step CodingStep, err error) {
	result := "done"
	switch {
	case waits(err):
		result = "waits"
	case err != nil:
		result = "failed"
	}
	m.coding.WithLabelValues(string(step), result).Inc()
}

// Collectors is what the process registers with Prometheus.
func (s *Server) Collectors() []prometheus.Collector { return []prometheus.Collector{s.metrics} }

// Describe implements prometheus.Collector.
func (m *metrics) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.corrupt.Desc(), m.scrubbed.Desc(), m.damaged.Desc(), m.repaired.Desc(), m.forwards.Desc(), m.epochs.Desc(), m.compactions.Desc(), m.compactionsFailed.Desc(), m.far.Desc(), m.copies, m.bytes, m.shards, m.disk, m.fenced, m.aside, m.bad, m.taken, m.oldest} {
		out <- d
	}
	m.coding.Describe(out)
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	out <- m.corrupt
	out <- m.scrubbed
	out <- m.damaged
	out <- m.repaired
	out <- m.forwards
	out <- m.epochs
	out <- m.compactions
	out <- m.compactionsFailed
	out <- m.far
	m.coding.Collect(out)
	now := m.sums()
	for role, n := range now.roles {
		gauge(m.copies, float64(n), role)
	}
	gauge(m.bytes, float64(now.bytes))
	gauge(m.shards, float64(now.shards))
	gauge(m.bad, float64(now.bad))
	for _, d := range m.server.opts.Store.Disks() {
		gauge(m.disk, float64(d.AllB), d.Dir, "all")
		gauge(m.disk, float64(d.FreeB), d.Dir, "free")
		fenced := 0.0
		if d.Fenced != "" {
			fenced = 1
		}
		gauge(m.fenced, fenced, d.Dir)
		gauge(m.taken, float64(now.taken[d.Dir]), d.Dir)
	}
	gauge(m.aside, float64(len(m.server.aside())))
	if oldest := m.server.scrubs.oldest.Load(); oldest > 0 {
		gauge(m.oldest, float64(oldest))
	}
}
