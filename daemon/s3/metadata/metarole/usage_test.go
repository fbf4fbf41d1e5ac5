package metarole

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

func TestTheUsageOfTenThousandBucketsIsBounded(t *testing.T) {
	var all []cluster.S3BucketUsage
	for i := range int64(10_000) { // the smallest are the fullest
		all = append(all, cluster.S3BucketUsage{Name: fmt.Sprint("b", i), Bytes: i, Objects: 1, QuotaObjects: 1, QuotaUsed: float64(10_000-i) / 10_000})
	}
	u := sumUp(all)
	bytes := u.Rest.Bytes
	for _, b := range u.Listed {
		bytes += b.Bytes
		if b.Bytes >= 20 && b.Bytes < 9980 {
			t.Errorf("%s is listed", b.Name)
		}
	}
	if len(u.Listed) != 40 || u.Listed[0].Name != "b9999" || u.Unlisted != 9960 || u.Rest.Objects != 9960 || bytes != 9999*5000 || u.NearQuota != 1001 {
		t.Errorf("the usage is %+v", u)
	}
	metrics := make(chan prometheus.Metric, 1000)
	collectUsage(metrics, u)
	if len(metrics) != 325 {
		t.Errorf("%d series", len(metrics))
	}
}

func TestASurveyReadsRowsOnlyAfterAChangeAndAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, s := metatest.New(), new(surveyor)
		create := func(name string) {
			if _, err := store.Do(t.Context(), metadata.Command{Caller: metadata.Caller{Admin: true}, Bucket: metadata.BucketRef{Name: name}, CreateBucket: &metadata.CreateBucket{}}); err != nil {
				t.Fatal(err)
			}
		}
		want := func(rows metadata.Reader, index uint64, buckets int) {
			t.Helper()
			if u := s.usage(rows, index); len(u.Listed) != buckets {
				t.Errorf("the usage is %+v, want %d buckets", u, buckets)
			}
		}
		create("first")
		want(store.Snapshot(), 1, 1)
		create("second")
		want(nil, 2, 1)
		time.Sleep(surveyPause)
		want(store.Snapshot(), 2, 2)
		time.Sleep(time.Hour)
		want(nil, 2, 2)
	})
}
