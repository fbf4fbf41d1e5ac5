package metadata_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func limitFeeds(limit int64) metadata.Command {
	return metadata.Command{Caller: admin, LimitFeeds: &limit}
}

// announcing gives a bucket rules that send the events of the keys below NAME/ to each webhook.
func (l *lab) announcing(bucket string, webhooks ...string) metadata.Command {
	var rules []metadata.NotificationRule
	for _, name := range webhooks {
		rules = append(rules, metadata.NotificationRule{Target: name, Events: allEvents, Prefix: name + "/"})
	}
	return metadata.Command{Caller: admin, Bucket: metadata.BucketRef{Name: bucket}, UpdateBucket: &metadata.UpdateBucket{Notifications: &rules}}
}

// newHookLab has webhooks, which the buckets photos and scratch choose.
func newHookLab(t *testing.T, webhooks ...string) *lab {
	l := newLab(t)
	l.must(metadata.Command{Caller: admin, Bucket: metadata.BucketRef{Name: "scratch"}, CreateBucket: &metadata.CreateBucket{}})
	for _, name := range webhooks {
		l.must(addTarget(target(name, metadata.Webhook)))
	}
	for _, bucket := range []string{"photos", "scratch"} {
		l.must(l.announcing(bucket, webhooks...))
		l.must(metadata.Command{Caller: admin, Bucket: metadata.BucketRef{Name: bucket}, UpdateBucket: &metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)}})
	}
	return l
}

// flood causes so many events of a bucket for a webhook.
func (l *lab) flood(bucket, webhook string, count int) {
	for keys := range slices.Chunk(slices.Repeat([]string{webhook + "/" + strings.Repeat("x", 100)}, count), 1000) {
		for i := range keys {
			keys[i] += fmt.Sprint(i)
		}
		c := l.delete(keys...)
		c.Caller, c.Bucket = admin, metadata.BucketRef{Name: bucket}
		l.must(c)
	}
}

func (l *lab) isLimitDue(limit int64, isFree bool) bool {
	due, err := metadata.IsFeedLimitDue(l.table, limit, isFree)
	if err != nil {
		l.t.Fatal(err)
	}
	return due
}

func TestTheLargestBacklogStopsGrowingFirst(t *testing.T) {
	const limit = 200_000
	hooks := []string{"a", "b", "c", "d", "alive"}
	l := newHookLab(t, hooks...)
	l.must(limitFeeds(limit))
	total, before := int64(0), int64(limit)
	for _, name := range hooks[:4] {
		l.flood("photos", name, 1000)
		f := l.target(name).Feed
		if f.Dropped == 0 || f.Backlog < 20 || f.BacklogBytes >= before {
			t.Errorf("after a backlog of %d bytes, the next is %+v", before, f)
		}
		total, before = total+f.BacklogBytes, f.BacklogBytes
	}
	l.flood("photos", "alive", 10)
	if f := l.target("alive").Feed; total > limit || f.Backlog != 10 {
		t.Errorf("the dead webhooks have %d bytes, and the one that lives %+v", total, f)
	}
	l.must(removeTarget("a", true))
	l.must(deliver("b", l.changes("b")...))
	l.flood("photos", "alive", 100)
	equal(t, l.target("alive").Feed.Dropped, 0)
	l.verify()
}

func TestALimitThatComesLateLeavesOthersALittleRoom(t *testing.T) {
	l := newHookLab(t, "dead", "alive")
	l.flood("photos", "dead", 5000)
	l.must(limitFeeds(l.target("dead").Feed.BacklogBytes))
	l.flood("photos", "alive", 1)
	equal(t, l.target("alive").Feed.Backlog, 1)
	l.flood("photos", "dead", 1)
	equal(t, l.target("dead").Feed.Dropped, 1)
	l.verify()
}

func TestACopyWithoutRoomWantsAComparison(t *testing.T) {
	l := newHookLab(t)
	l.must(addTarget(target("mirror", metadata.Mirror)))
	l.must(limitFeeds(20_000))
	l.flood("photos", "any", 100)
	if f := l.target("mirror").Feed; f.BacklogBytes > 20_000 || f.Wanted < 2 {
		t.Errorf("the feed is %+v", f)
	}
	l.expect(s3error.SlowDown, requeue("mirror", metadata.Requeue{Changes: []metadata.Change{{Key: "a"}}}))
}

func TestTheFirstLimitIsDueOnlyWhenItIsNeeded(t *testing.T) {
	equal(t, newLab(t).isLimitDue(1<<20, true), false)
	l := newHookLab(t, "hook")
	l.flood("photos", "hook", 100)
	size := l.target("hook").Feed.BacklogBytes
	equal(t, l.isLimitDue(5*size, false), false)
	equal(t, l.isLimitDue(5*size, true), true)
	equal(t, l.isLimitDue(4*size, false), true)

	small := target("hook", metadata.Webhook)
	small.BacklogLimit = 200
	l.must(setTarget(small))
	equal(t, l.isLimitDue(1<<30, false), true)
	l.must(limitFeeds(1 << 30))
	equal(t, l.isLimitDue(1<<30+4096, true), false)
	equal(t, l.isLimitDue(1<<29, true), true)
}

func TestABucketThatFillsABacklogCostsOthersNoEvent(t *testing.T) {
	l := newHookLab(t, "hook")
	small := target("hook", metadata.Webhook)
	small.BacklogLimit = 500
	l.must(setTarget(small))
	l.must(limitFeeds(1 << 30))
	l.flood("scratch", "hook", 1000)
	full := l.target("hook").Feed
	if full.Backlog < 500 || full.Backlog > 520 {
		t.Errorf("the feed is %+v", full)
	}
	for range 10 {
		l.flood("photos", "hook", 10)
		l.verify()
		l.must(deliver("hook", l.changes("hook")[full.Backlog:]...))
	}
	equal(t, l.target("hook").Feed, full)
	l.must(removeTarget("hook", true))
	l.verify()
}

func TestTheEventsOfOneBucketAreDropped(t *testing.T) {
	l := newHookLab(t, "hook")
	l.must(limitFeeds(1 << 30))
	for range 3 {
		l.flood("scratch", "hook", 1500)
		l.flood("photos", "hook", 2)
	}
	l.must(steer("hook", metadata.SteerTarget{Pause: true}))
	before, drop := l.target("hook").Revision, metadata.DropEvents{Target: named("hook"), Bucket: "scratch"}
	first := l.must(metadata.Command{Caller: admin, DropEvents: &drop})
	drop.After = first.DroppedUntil
	last := l.must(metadata.Command{Caller: admin, DropEvents: &drop})
	if first.DroppedEvents+last.DroppedEvents != 4500 || last.DroppedEvents == 0 || last.DroppedUntil != "" || l.target("hook").Revision == before {
		t.Errorf("the results are %+v and %+v", first, last)
	}
	l.must(steer("hook", metadata.SteerTarget{Resume: true}))
	left := l.changes("hook")
	if len(left) != 6 || slices.ContainsFunc(left, func(c metadata.Change) bool { return c.Bucket != "photos" }) {
		t.Errorf("%d events are left", len(left))
	}
	l.verify()

	l.must(addTarget(target("mirror", metadata.Mirror)))
	l.expect(s3error.InvalidArgument, metadata.Command{Caller: admin, DropEvents: &metadata.DropEvents{Target: named("mirror"), Bucket: "photos"}})
}

func TestAWebhookIsLimitedToBuckets(t *testing.T) {
	l := newHookLab(t, "hook", "other")
	limited := target("hook", metadata.Webhook)
	limited.Buckets = []string{"photos"}
	set := setTarget(limited)
	l.expect(s3error.InvalidBucketState, set)
	set.PutTarget.WithRules = true
	l.must(set)
	l.expect(s3error.InvalidArgument, l.announcing("scratch", "hook"))
	l.must(l.announcing("photos", "hook"))
	l.flood("scratch", "hook", 1)
	l.flood("scratch", "other", 2)
	l.flood("photos", "hook", 3)
	equal(t, l.target("hook").Feed.Backlog, 3)
	equal(t, l.target("other").Feed.Backlog, 2)
	l.verify()
}
