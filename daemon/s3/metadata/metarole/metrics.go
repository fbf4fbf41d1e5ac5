package metarole

import (
	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
)

// exporter exports the metrics of the metadata, and none while S3 is not in use.
type exporter struct{ role *Role }

// Describe implements prometheus.Collector. It describes nothing, because the metrics come and go.
func (exporter) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (e exporter) Collect(out chan<- prometheus.Metric) {
	v, self := e.role.View(), e.role.opts.Self
	if v == nil {
		return
	}
	parts := e.role.metrics.Collectors()
	if m := e.role.member(); m != nil {
		parts = append(parts, m.Group().Collectors()...)
	}
	for _, part := range parts {
		part.Collect(out)
	}
	gauge := func(name, help string, value int64) {
		out <- prometheus.MustNewConstMetric(prometheus.NewDesc("weedd_"+name, help, nil, nil), prometheus.GaugeValue, float64(value))
	}
	gauge("names_served", "1 while this master finds that the metadata of S3 is open and has a leader.", oneIf(v.IsServed()))
	gauge("names_waiting", "1 while S3 is wanted, and its first store has yet to be founded.", oneIf(v.Phase == cluster.NamesWaiting && len(v.Leftovers) == 0))
	gauge("names_leading", "1 while this master leads the metadata.", oneIf(v.Leader == self))
	gauge("names_members", "Members that the metadata should have.", int64(len(v.Members)))
	gauge("names_members_current", "Members of the metadata that vote and are up to date.", int64(v.CountCurrent()))
	gauge("s3_ports", "Masters that are up and serve S3.", int64(len(v.Addresses())))
	for _, m := range v.Members {
		if m.ID == self {
			gauge("names_bytes", "Bytes that the rows and the log of the metadata take on this master's disk.", m.Size)
			gauge("names_disk_full", "1 while this master's disk is too full for more metadata.", oneIf(m.Full))
			gauge("names_damaged", "1 while this master runs on metadata in which the scrub has found damage.", oneIf(m.Damage != ""))
			if v.Contents != nil {
				gauge("s3_missing_encryption_keys", "Keys of encryption that the store needs, and this master's file lacks.", countMissing(v.Contents.NeededKeys, m))
			}
			break
		}
	}
	if c := v.Contents; c != nil && v.Leader == self {
		gauge("names_time_ahead_seconds", "Seconds by which the store's time is ahead of the masters' time.", c.AheadSeconds)
		gauge("s3_buckets", "Buckets.", c.Buckets)
		gauge("s3_objects", "Objects in all buckets.", c.Objects)
		gauge("s3_stored_bytes", "Bytes of all objects and open uploads.", c.Bytes)
		gauge("s3_garbage_bytes", "Bytes of deleted and replaced objects whose blobs have yet to be deleted.", c.GarbageBytes)
		gauge("s3_garbage_overdue_seconds", "Seconds for which the oldest garbage has been due.", c.GarbageOverdueSeconds)
		gauge("s3_trash_bytes", "Bytes of the deleted and replaced objects that a rewind can bring back.", c.Trash.Bytes)
		gauge("s3_trash_objects", "Objects in the trash.", c.Trash.Objects)
		gauge("s3_trash_row_bytes", "Bytes that the trash takes in each master's metadata.", c.Trash.RowBytes)
		gauge("s3_mass_deletions", "Buckets that have lost most of their older data, until an admin rewinds them or empties their trash.", c.Trash.Accidents)
		gauge("s3_buckets_near_quota", "Buckets that use 90% of their quota or more.", c.Usage.NearQuota)
		gauge("s3_access_keys_expiring", "Access keys that are in use, and expire within a week.", c.Expiring.Count)
		collectUsage(out, c.Usage)
		collectExpected(out, c.Usage.Expected)
		collectTargets(out, v.Targets)
		if c.Lost != nil && (c.Lost.Known || c.Lost.Blobs > 0) {
			gauge("s3_lost_blobs", "Blobs that objects lack, without those whose loss was accepted.", c.Lost.Blobs)
		}
	}
}

func countMissing(needed []string, m cluster.NamesMember) (n int64) {
	for _, id := range needed {
		n += oneIf(!m.Keys.HasSaved(id))
	}
	return n
}

func oneIf(is bool) int64 {
	if is {
		return 1
	}
	return 0
}

// Collectors returns the metrics of the metadata.
func (r *Role) Collectors() []prometheus.Collector { return []prometheus.Collector{exporter{r}} }

// collectTargets exports the state of each target.
func collectTargets(out chan<- prometheus.Metric, targets []cluster.S3Target) {
	for _, t := range targets {
		gauge := func(name, help string, value int64) {
			desc := prometheus.NewDesc("weedd_s3_target_"+name, help, []string{"target", "kind"}, nil)
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(value), t.Name, t.Kind)
		}
		gauge("backlog", "Changes that a target has yet to get.", t.Backlog)
		gauge("oldest_seconds", "Age of the oldest change that a target has yet to get.", t.OldestSeconds)
		gauge("incomplete", "1 while a target may lack more than its backlog, until its first copy or a comparison has finished.", oneIf(t.Incomplete))
		gauge("compared_timestamp_seconds", "When the last comparison of a mirror or replica has ended; 0 for none.", max(t.Compared.Unix(), 0))
		gauge("failing_seconds", "Seconds for which a target has taken no change from this leader.", t.FailingSeconds)
		gauge("paused", "1 while a target is paused.", oneIf(t.Paused != ""))
		gauge("dropped_events", "Events that a webhook will never get, without those that were acknowledged.", t.Dropped)
	}
}
