package metarole

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
)

// listedExpected is how many of the buckets that expect uploads are listed.
const listedExpected = 100

// judgeExpected returns the survey's usage with those of its buckets that are due first, and counts the overdue ones.
// The survey cannot do that, since it is kept while nothing is written.
func judgeExpected(u cluster.S3Usage, now time.Time) cluster.S3Usage {
	all := u.Expected
	u.Expected = slices.Clone(all[:min(len(all), listedExpected)])
	for i, e := range all {
		if !e.IsOverdueAt(now) {
			break
		}
		u.Overdue++
		if i < listedExpected {
			u.Expected[i].Overdue = true
		}
	}
	return u
}

func byDue(a, b cluster.S3Expected) int { return a.Due.Compare(b.Due) }

// collectExpected exports the state of the listed buckets that expect uploads.
func collectExpected(out chan<- prometheus.Metric, listed []cluster.S3Expected) {
	const help = "1 while an expected upload is overdue."
	desc := prometheus.NewDesc("weedd_s3_bucket_overdue", help, []string{"bucket"}, nil)
	for _, e := range listed {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(oneIf(e.Overdue)), e.Bucket)
	}
}
