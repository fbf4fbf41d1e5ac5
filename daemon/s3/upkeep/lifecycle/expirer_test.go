package lifecycle_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/daemon/s3/upkeep/lifecycle"
)

const day = 24 * time.Hour

var admin = metadata.Caller{Admin: true}

// lab is a store that records the scans, and fails some.
type lab struct {
	*metatest.Store
	t   *testing.T
	log bytes.Buffer // read only while no Expirer runs

	mu      sync.Mutex
	scans   []string // their buckets
	failing string   // a bucket
}

func withLab(t *testing.T, test func(l *lab)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(10 * time.Hour)
		test(&lab{Store: metatest.New(), t: t})
	})
}

func (l *lab) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if q.Scan != nil {
		l.scans = append(l.scans, q.Bucket.Name)
		if q.Bucket.Name == l.failing {
			return metadata.Answer{}, errors.New("injected")
		}
	}
	return l.Store.Ask(ctx, q)
}

// lead runs an Expirer for some time, and returns its scans.
func (l *lab) lead(d time.Duration) []string {
	ctx, cancel := context.WithTimeout(l.t.Context(), d)
	defer cancel()
	l.scans = nil
	lifecycle.NewExpirer(lifecycle.ExpirerOptions{Now: time.Now, Log: slog.New(slog.NewTextHandler(&l.log, nil))}).Run(ctx, l)
	return l.scans
}

func (l *lab) must(bucket string, c metadata.Command) {
	c.Caller, c.Bucket.Name = admin, bucket
	if _, err := l.Do(l.t.Context(), c); err != nil {
		l.t.Error(err)
	}
}

func (l *lab) setRules(bucket string, rules ...s3rules.LifecycleRule) {
	l.must(bucket, metadata.Command{UpdateBucket: &metadata.UpdateBucket{Lifecycle: &rules}})
}

func (l *lab) addBucket(name string, objects int, rules ...s3rules.LifecycleRule) {
	l.must(name, metadata.Command{CreateBucket: &metadata.CreateBucket{}})
	for i := range objects {
		l.must(name, metadata.Command{PutObject: &metadata.PutObject{Key: fmt.Sprintf("%05d", i)}})
	}
	l.setRules(name, rules...)
}

func (l *lab) summary() *metadata.Summary {
	a, _ := l.Store.Ask(l.t.Context(), metadata.Query{Caller: admin, Summary: new(struct{})})
	return a.Summary
}

func (l *lab) expectObjects(want int64) {
	l.t.Helper()
	if got := l.summary().Usage.Objects; got != want {
		l.t.Errorf("there are %d objects, want %d", got, want)
	}
}

var (
	afterADay = s3rules.LifecycleRule{ID: "day", ExpireDays: 1}
	atOnce    = s3rules.LifecycleRule{ID: "now", ExpireDate: time.Unix(0, 0)}
)

func TestAnIdleStoreExpiresSoonAfterMidnightForOneEntryADay(t *testing.T) {
	withLab(t, func(l *lab) {
		l.addBucket("logs", 3)
		before := l.summary().Index
		if scans := l.lead(15 * time.Hour); len(scans) > 0 || l.summary().Index != before {
			l.t.Errorf("without rules there were entries, or the scans %v", scans)
		}
		l.setRules("logs", afterADay)
		before = l.summary().Index
		time.AfterFunc(23*time.Hour-time.Second, func() { l.expectObjects(3) })
		scans := l.lead(23*time.Hour + 2*time.Minute)
		l.expectObjects(0)
		if entries := l.summary().Index - before; len(scans) != 2 || entries != 2 {
			l.t.Errorf("there were %d entries, and the scans %v", entries, scans)
		}
		if log := l.log.String(); strings.Count(log, "\n") != 1 || !strings.Contains(log, "bucket=logs current_versions=3") {
			l.t.Errorf("the log is %q", log)
		}
	})
}

func TestNewRulesAreAppliedWithinMinutesAndOnlyToTheirBucket(t *testing.T) {
	withLab(t, func(l *lab) {
		l.addBucket("one", 1, afterADay)
		l.addBucket("two", 1, afterADay)
		time.AfterFunc(90*time.Second, func() { l.setRules("two", atOnce) })
		if scans := l.lead(150 * time.Second); !slices.Equal(scans, []string{"one", "two", "two"}) {
			l.t.Errorf("the scans are %v", scans)
		}
		l.expectObjects(1)
	})
}

func TestNeitherAFailingBucketNorALargeOneDelaysAnother(t *testing.T) {
	withLab(t, func(l *lab) {
		l.addBucket("failing", 1, atOnce)
		l.addBucket("large", 2*metadata.MaxExpiries+1, atOnce)
		l.addBucket("small", 1, atOnce)
		l.failing = "failing"
		if scans := l.lead(150 * time.Second); !slices.Equal(scans, []string{"failing", "large", "small", "large", "large", "failing"}) {
			l.t.Errorf("the scans are %v", scans)
		}
		l.expectObjects(1)
	})
}

func TestEachOfManyBucketsIsScannedOnce(t *testing.T) {
	withLab(t, func(l *lab) {
		for i := range metadata.MaxPage + 1 {
			l.addBucket(fmt.Sprint("bucket-", i), 0, afterADay)
		}
		if scans := l.lead(5 * time.Minute); len(scans) != metadata.MaxPage+1 || len(slices.Compact(scans)) != len(scans) {
			l.t.Errorf("there were %d scans", len(scans))
		}
	})
}

// longScans makes each bucket seem to have 50 pages.
type longScans struct {
	*lab
	pages []int
}

func (s *longScans) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	if q.Scan == nil {
		return s.lab.Ask(ctx, q)
	}
	page := q.Scan.From.Newer
	s.pages = append(s.pages, page)
	if page == 49 {
		return metadata.Answer{Scanned: &metadata.Scanned{}}, nil
	}
	return metadata.Answer{Scanned: &metadata.Scanned{Next: &metadata.ScanCursor{Newer: page + 1}}}, nil
}

func TestTheNextLeaderContinuesALongPass(t *testing.T) {
	withLab(t, func(l *lab) {
		l.addBucket("large", 0, afterADay)
		expect := func(d time.Duration, first, count int) {
			l.t.Helper()
			ctx, cancel := context.WithTimeout(l.t.Context(), d)
			defer cancel()
			s := &longScans{lab: l}
			lifecycle.NewExpirer(lifecycle.ExpirerOptions{Now: time.Now, Log: slog.New(slog.DiscardHandler)}).Run(ctx, s)
			if len(s.pages) != count || count > 0 && s.pages[0] != first {
				l.t.Errorf("the pages are %v, want %d from %d", s.pages, count, first)
			}
		}
		expect(time.Minute+245*time.Millisecond, 0, 25)
		expect(time.Hour, 20, 30)
		expect(time.Hour, 0, 0)
		l.setRules("large", atOnce)
		expect(time.Hour, 0, 50)
		time.Sleep(day)
		expect(time.Hour, 0, 50)
	})
}

func TestRulesPauseAfterARecoveryUntilTheOperatorAgrees(t *testing.T) {
	withLab(t, func(l *lab) {
		l.addBucket("logs", 1, atOnce)
		l.must("", metadata.Command{Recovered: &metadata.Recovered{Ceiling: 100}})
		time.AfterFunc(90*time.Second, func() { l.must("", metadata.Command{ResumeSweep: new(struct{})}) })
		if scans := l.lead(150 * time.Second); len(scans) != 1 {
			l.t.Errorf("the scans are %v", scans)
		}
		l.expectObjects(0)
	})
}

func TestAStoresTimeThatIsAheadOfTheMastersExpiresNothing(t *testing.T) {
	withLab(t, func(l *lab) {
		l.addBucket("logs", 1, afterADay)
		l.Advance(100 * day)
		l.lead(time.Hour)
		l.expectObjects(1)
	})
}
