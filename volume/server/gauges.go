package server

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// gauges computes the state of this node when it is scraped.
type gauges struct {
	*env
	reporter *reporter

	copies, bytes, shards, disk, fenced, aside, bad, used, oldest, garbage *prometheus.Desc
}

// freeable is volume.Orders.Freeable, and when it came.
type freeable struct {
	byDir map[string]int64
	at    time.Time
}

// in returns the bytes for a directory. Without a leader nothing is compacted, so old orders do not count. f may be nil.
func (f *freeable) in(dir string) int64 {
	if f == nil || time.Since(f.at) > time.Minute {
		return 0
	}
	return f.byDir[dir]
}

func newGauges(ev *env, reporter *reporter) *gauges {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("weedd_volume_"+name, help, labels, nil)
	}
	return &gauges{
		env: ev, reporter: reporter,

		copies:  desc("copies", "Copies on this node, by role.", "role"),
		bytes:   desc("bytes", "Bytes of all .dat files served."),
		shards:  desc("shards", "Shards on this node, not counting SeaweedFS's shards."),
		disk:    desc("disk_bytes", "Size and free bytes of the file systems of the directories.", "dir", "kind"),
		fenced:  desc("disk_fenced", "1 for a directory that accepts no new data because it is full or its disk has a problem.", "dir"),
		aside:   desc("aside", "Volumes on disk that are not served, or served for reads only."),
		bad:     desc("damaged_records", "Records known to be bad that could not be repaired."),
		used:    desc("disk_volumes_bytes", "Bytes used by volumes in a directory.", "dir"),
		garbage: desc("disk_freeable_bytes", "Bytes of deleted data in a directory that compactions can free now, and will when the space is needed.", "dir"),
		oldest:  desc("scrub_oldest_timestamp_seconds", "Time of the last scrub of the least recently scrubbed copy, in seconds since 1970."),
	}
}

func (g *gauges) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{g.copies, g.bytes, g.shards, g.disk, g.fenced, g.aside, g.bad, g.used, g.oldest, g.garbage} {
		out <- d
	}
}

func (g *gauges) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	sums := g.reporter.sums()
	for role, n := range sums.roles {
		gauge(g.copies, float64(n), role)
	}
	gauge(g.bytes, float64(sums.bytes))
	gauge(g.shards, float64(sums.shards))
	gauge(g.bad, float64(sums.bad))
	for _, d := range g.opts.Store.Disks() {
		gauge(g.disk, float64(d.AllB), d.Dir, "all")
		gauge(g.disk, float64(d.FreeB), d.Dir, "free")
		fenced := 0.0
		if d.Fenced != "" {
			fenced = 1
		}
		gauge(g.garbage, float64(g.freeable.Load().in(d.Dir)), d.Dir)
		gauge(g.fenced, fenced, d.Dir)
		gauge(g.used, float64(sums.usedByDir[d.Dir]), d.Dir)
	}
	gauge(g.aside, float64(len(g.listAside())))
	if oldest, ok := g.scrubber.OldestPass(); ok {
		gauge(g.oldest, float64(oldest))
	}
}
