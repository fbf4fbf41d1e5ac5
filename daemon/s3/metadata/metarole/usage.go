package metarole

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
)

const (
	// listedBuckets is how many of the largest buckets are listed, and how many of the fullest.
	listedBuckets = 20
	// surveyPause is how long a survey serves for each bucket in it, so that surveys cost the same
	// share of the leader's time with any number of buckets.
	surveyPause = 2 * time.Millisecond
)

// surveyor keeps the usage by bucket of one store. It reads no row while nothing is written. It is
// safe for concurrent use.
type surveyor struct {
	last    atomic.Pointer[survey]
	running atomic.Bool
}

type survey struct {
	usage   cluster.S3Usage
	index   uint64
	expires time.Time
}

// usage returns the usage by bucket in rows, whose last entry is index. It returns that of the last
// survey instead if nothing was written since, if that survey is still recent, or if another is running.
func (s *surveyor) usage(rows metadata.Reader, index uint64) cluster.S3Usage {
	last := cmp.Or(s.last.Load(), &survey{})
	if last.index == index || time.Now().Before(last.expires) {
		return last.usage
	}
	if wasRunning := s.running.Swap(true); wasRunning {
		return last.usage
	}
	defer s.running.Store(false)
	var all []cluster.S3BucketUsage
	var imports []cluster.S3Import
	var expected []cluster.S3Expected
	err := metadata.EachBucket(rows, func(b *metadata.Bucket) {
		all = append(all, usageOf(b))
		if b.Import.IsOpen() {
			imports = append(imports, b.UnfinishedImport())
		}
		if e := b.Expected(); !e.Due.IsZero() {
			expected = append(expected, e)
		}
	})
	if err != nil {
		return last.usage // the error stops the member
	}
	next := &survey{usage: sumUp(all), index: index, expires: time.Now().Add(time.Duration(len(all)) * surveyPause)}
	if len(imports) > 0 {
		next.usage.Importing, next.usage.FirstImport = int64(len(imports)), imports[0]
	}
	slices.SortStableFunc(expected, byDue)
	next.usage.Expected = expected // all of them, for judgeExpected
	s.last.Store(next)
	return next.usage
}

func usageOf(b *metadata.Bucket) cluster.S3BucketUsage {
	u := b.Usage
	return cluster.S3BucketUsage{
		Name: b.Name, Objects: u.Objects, OldVersions: u.OldVersions, DeleteMarkers: u.DeleteMarkers, Uploads: u.Uploads, Bytes: u.Bytes,
		QuotaBytes: b.Quota.Bytes, QuotaObjects: b.Quota.Objects, QuotaUsed: b.Quota.Share(u),
		Versioning: strings.ToLower(string(b.Versioning)), ObjectLock: b.Lock != nil, PublicBy: b.PublicBy(),
	}
}

// sumUp lists the largest and the fullest buckets, and adds up the rest. It reorders all.
func sumUp(all []cluster.S3BucketUsage) (u cluster.S3Usage) {
	bySize := func(a, b cluster.S3BucketUsage) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name))
	}
	slices.SortFunc(all, bySize)
	listed := min(listedBuckets, len(all))
	slices.SortFunc(all[listed:], func(a, b cluster.S3BucketUsage) int {
		return cmp.Or(cmp.Compare(b.QuotaUsed, a.QuotaUsed), bySize(a, b))
	})
	for i, b := range all {
		if b.IsNearQuota() {
			u.NearQuota++
		}
		if i < 2*listedBuckets {
			u.Listed = append(u.Listed, b)
			continue
		}
		u.Unlisted++
		u.Rest.Objects += b.Objects
		u.Rest.OldVersions += b.OldVersions
		u.Rest.DeleteMarkers += b.DeleteMarkers
		u.Rest.Uploads += b.Uploads
		u.Rest.Bytes += b.Bytes
	}
	slices.SortFunc(u.Listed, bySize)
	return u
}

// otherBuckets is the label of the unlisted buckets. No bucket can have that name.
const otherBuckets = "(other)"

// collectUsage exports the usage by bucket.
func collectUsage(out chan<- prometheus.Metric, u cluster.S3Usage) {
	buckets := u.Listed
	if u.Unlisted > 0 {
		buckets = append(slices.Clip(buckets), cluster.S3BucketUsage{Name: otherBuckets, S3Counts: u.Rest})
	}
	for _, b := range buckets {
		gauge := func(name, help string, value float64) {
			out <- prometheus.MustNewConstMetric(prometheus.NewDesc("weedd_s3_bucket_"+name, help, []string{"bucket"}, nil), prometheus.GaugeValue, value, b.Name)
		}
		gauge("bytes", "Bytes of a bucket's objects, old versions and open uploads.", float64(b.Bytes))
		gauge("objects", "Current objects of a bucket.", float64(b.Objects))
		gauge("old_versions", "Old versions in a bucket.", float64(b.OldVersions))
		gauge("delete_markers", "Delete markers in a bucket.", float64(b.DeleteMarkers))
		gauge("uploads", "Open multipart uploads of a bucket.", float64(b.Uploads))
		if b.QuotaBytes > 0 || b.QuotaObjects > 0 {
			gauge("quota_bytes", "Quota of a bucket in bytes; 0 for none.", float64(b.QuotaBytes))
			gauge("quota_objects", "Quota of a bucket in objects; 0 for none.", float64(b.QuotaObjects))
			gauge("quota_used_ratio", "Share of its quota that a bucket uses, by the limit that is nearer.", b.QuotaUsed)
		}
	}
}
