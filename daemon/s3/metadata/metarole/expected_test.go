package metarole

import (
	"fmt"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

func TestEachOfManyBucketsBecomesOverdueWhileNothingIsWritten(t *testing.T) {
	const buckets = 150
	store, s, admin := metatest.New(), new(surveyor), metadata.Caller{Admin: true}
	for i := range buckets { // the last by name is due first, after 5 hours
		ref := metadata.BucketRef{Name: fmt.Sprintf("b%03d", i)}
		expect := metadata.Expectation{Every: time.Duration(buckets-i) * 4 * time.Hour}
		for _, c := range []metadata.Command{
			{Caller: admin, Bucket: ref, CreateBucket: &metadata.CreateBucket{}},
			{Caller: admin, Bucket: ref, UpdateBucket: &metadata.UpdateBucket{Expect: &expect}},
		} {
			if _, err := store.Do(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
	}
	began := s.usage(store.Snapshot(), 1).Expected[0].Since
	for _, overdue := range []int{0, 1, 41, buckets, 0} { // the last finds the survey unchanged by the others
		now := began.Add(time.Duration(overdue)*5*time.Hour + time.Hour)
		u := judgeExpected(s.usage(nil, 1), now)
		if u.Overdue != int64(overdue) || len(u.Expected) != listedExpected || u.Expected[0].Bucket != "b149" {
			t.Fatalf("want %d overdue, got %d; the first of %d is %+v",
				overdue, u.Overdue, len(u.Expected), u.Expected[0])
		}
		for i, e := range u.Expected {
			if e.Overdue != (i < overdue) {
				t.Fatalf("with %d overdue, number %d is %+v", overdue, i, e)
			}
		}
	}
}
