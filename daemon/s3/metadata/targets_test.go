package metadata_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// target returns a valid target of a kind, with "photos" as its source.
func target(name string, kind metadata.TargetKind) metadata.Target {
	t := metadata.Target{Name: name, Kind: kind, URL: "https://example.org/in?token=hush", Secret: "hush"}
	if kind != metadata.Webhook {
		t.Bucket, t.RemoteBucket, t.AccessKey = photos, "copy", "AKother"
	}
	return t
}

func named(name string) metadata.TargetRef { return metadata.TargetRef{Name: name} }

func addTarget(t metadata.Target) metadata.Command {
	return metadata.Command{Caller: admin, PutTarget: &metadata.PutTarget{Target: t}}
}

func setTarget(t metadata.Target) metadata.Command {
	return metadata.Command{Caller: admin, PutTarget: &metadata.PutTarget{Target: t, Replace: true}}
}

func removeTarget(name string, withRules bool) metadata.Command {
	return metadata.Command{Caller: admin, DeleteTarget: &metadata.DeleteTarget{Target: named(name), WithRules: withRules}}
}

func steer(name string, c metadata.SteerTarget) metadata.Command {
	c.Target = named(name)
	return metadata.Command{Caller: admin, SteerTarget: &c}
}

func deliver(name string, changes ...metadata.Change) metadata.Command {
	c := &metadata.Delivered{Target: named(name)}
	for _, change := range changes {
		c.Changes = append(c.Changes, change.Sequencer)
	}
	return metadata.Command{Caller: admin, Delivered: c}
}

func requeue(name string, c metadata.Requeue) metadata.Command {
	c.Target = named(name)
	return metadata.Command{Caller: admin, Requeue: &c}
}

var allEvents = []string{"s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:LifecycleExpiration:*", "s3:ObjectTagging:*", "s3:ObjectLock:*"}

func (l *lab) notify(rules ...metadata.NotificationRule) metadata.Command {
	return l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Notifications: &rules}})
}

func (l *lab) target(name string) *metadata.Target {
	l.t.Helper()
	return l.ask(metadata.Query{TargetSecret: new(named(name))}).Target
}

func (l *lab) changes(name string) []metadata.Change {
	l.t.Helper()
	return l.ask(metadata.Query{Changes: &metadata.ChangePage{Target: named(name)}}).Changes
}

// newFeedLab has the targets "webhook", "mirror", "replica" and "watch", which get all events of "photos".
func newFeedLab(t *testing.T) *lab {
	l := newLab(t)
	l.must(l.setVersioning(metadata.VersioningEnabled))
	for _, kind := range []metadata.TargetKind{metadata.Webhook, metadata.Mirror, metadata.Replica, metadata.Watch} {
		l.must(addTarget(target(string(kind), kind)))
	}
	l.must(l.notify(metadata.NotificationRule{ID: "all", Target: "webhook", Events: allEvents}))
	return l
}

func TestATargetThatCannotWorkIsRefused(t *testing.T) {
	l := newLab(t)
	for what, spoil := range map[string]func(*metadata.Target){
		"no name":              func(t *metadata.Target) { t.Name = "" },
		"a name like a flag":   func(t *metadata.Target) { t.Name = "-f" },
		"a colon in its name":  func(t *metadata.Target) { t.Name = "a:b" },
		"an unknown kind":      func(t *metadata.Target) { t.Kind = "kafka" },
		"a webhook's bucket":   func(t *metadata.Target) { t.Kind = metadata.Webhook },
		"no source":            func(t *metadata.Target) { t.Bucket.Name = "" },
		"no scheme":            func(t *metadata.Target) { t.URL = "example.org/hush" },
		"no host":              func(t *metadata.Target) { t.URL = "https:///hush" },
		"a password":           func(t *metadata.Target) { t.URL = "https://ann:hush@example.org" },
		"two lines in its URL": func(t *metadata.Target) { t.URL += "\nhush" },
		"two lines of secret":  func(t *metadata.Target) { t.Secret += "\nhush" },
		"no secret":            func(t *metadata.Target) { t.Secret = "" },
		"no remote bucket":     func(t *metadata.Target) { t.RemoteBucket = "" },
		"a prefix":             func(t *metadata.Target) { t.Prefix = "a" },
		"a huge CA":            func(t *metadata.Target) { t.CA = strings.Repeat("x", 1<<20) },
		"a higher limit":       func(t *metadata.Target) { t.BacklogLimit = metadata.MaxBacklog + 1 },
	} {
		spoilt := target("t", metadata.Mirror)
		spoil(&spoilt)
		if _, err := l.do(addTarget(spoilt)); s3error.CodeOf(err) != s3error.InvalidArgument || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v", what, err)
		}
	}
	lost := target("t", metadata.Mirror)
	lost.Bucket.Name = "absent"
	l.expect(s3error.NoSuchBucket, addTarget(lost))
	l.expect(s3error.AccessDenied, l.inPhotos(addTarget(target("t", metadata.Mirror))))
	equal(t, l.summary().Targets, 0)
}

func TestTargetsHaveLimits(t *testing.T) {
	l := newLab(t)
	var rules []metadata.NotificationRule
	for i := range metadata.MaxTargets - 2 {
		l.must(addTarget(target(fmt.Sprint("hook", i), metadata.Webhook)))
		rules = append(rules, metadata.NotificationRule{Target: fmt.Sprint("hook", i), Events: allEvents})
	}
	l.must(addTarget(target("mirror", metadata.Mirror)))
	l.expect(s3error.InvalidArgument, l.notify(rules[:metadata.MaxNotifications+1]...))
	l.expect(s3error.InvalidRequest, l.notify(rules[:metadata.MaxBucketTargets]...))
	l.must(l.notify(rules[:metadata.MaxBucketTargets-1]...))
	l.expect(s3error.InvalidRequest, addTarget(target("second", metadata.Mirror)))
	l.must(addTarget(target("last", metadata.Webhook)))
	l.expect(s3error.InvalidRequest, addTarget(target("beyond", metadata.Webhook)))
	for i := range metadata.MaxWatches {
		l.must(addTarget(target(fmt.Sprint("watch", i), metadata.Watch)))
	}
	l.expect(s3error.InvalidRequest, addTarget(target("beyond", metadata.Watch)))
	equal(t, len(l.ask(metadata.Query{Targets: none}).Targets), metadata.MaxTargets)
}

func TestChangingATargetKeepsItsFeedAndItsSecret(t *testing.T) {
	l := newFeedLab(t)
	l.putVersion("k")
	l.must(requeue("mirror", metadata.Requeue{Progress: &metadata.Comparison{Round: 1}, Ends: true}))
	before := l.target("mirror")
	changed := target("mirror", metadata.Mirror)
	changed.Secret, changed.Deletes = "", true
	l.expect(s3error.EntityAlreadyExists, addTarget(changed))
	l.must(setTarget(changed))
	after := l.target("mirror")
	equal(t, []any{after.ID, after.Bucket, after.Secret, after.Feed, after.Deletes}, []any{before.ID, before.Bucket, "hush", before.Feed, true})
	l.expect(s3error.PreconditionFailed, requeue("mirror", metadata.Requeue{Revision: before.Revision}))
	changed.RemoteBucket = "elsewhere"
	l.must(setTarget(changed))
	equal(t, []bool{before.Feed.NeedsComparison(), l.target("mirror").Feed.NeedsComparison()}, []bool{false, true})
	l.expect(s3error.InvalidArgument, setTarget(target("mirror", metadata.Replica)))
}

func TestNoListingOrLogHasTheSecretOfATarget(t *testing.T) {
	l := newFeedLab(t)
	for _, listed := range l.ask(metadata.Query{Targets: none}).Targets {
		equal(t, listed.Secret, "")
	}
	_, err := metadata.Ask(l.table, metadata.Query{Caller: l.owner, TargetSecret: new(named("mirror"))})
	wantCode(t, err, s3error.AccessDenied)
	var text strings.Builder
	stored := l.target("mirror")
	for _, v := range []any{stored, *stored, addTarget(*stored), metadata.Command{ResealTarget: stored}, metadata.Answer{Target: stored}, metadata.Item{Target: stored}} {
		fmt.Fprintf(&text, "%v %+v %#v %s\n", v, v, v, v)
		slog.New(slog.NewJSONHandler(&text, nil)).Info("", "v", v)
	}
	if strings.Contains(text.String(), "hush") {
		t.Error(text.String())
	}
}

func TestRulesNeedTheirWebhookAndMustNotOverlap(t *testing.T) {
	l := newFeedLab(t)
	l.must(addTarget(target("other", metadata.Webhook)))
	first := metadata.NotificationRule{ID: "first", Target: "webhook", Events: []string{"s3:ObjectCreated:*"}, Prefix: "in/", Suffix: ".jpg"}
	put := []string{"s3:ObjectCreated:Put"}
	for _, test := range []struct {
		second metadata.NotificationRule
		want   s3error.Code
	}{
		{metadata.NotificationRule{Target: "absent", Events: put}, s3error.InvalidArgument},
		{metadata.NotificationRule{Target: "mirror", Events: put}, s3error.InvalidArgument},
		{metadata.NotificationRule{Target: "other"}, s3error.InvalidArgument},
		{metadata.NotificationRule{Target: "other", Events: put, ID: "first"}, s3error.InvalidArgument},
		{metadata.NotificationRule{Target: "other", Events: put, Prefix: strings.Repeat("x", 40<<10)}, s3error.InvalidArgument},
		{metadata.NotificationRule{Target: "webhook", Events: put}, s3error.InvalidArgument},
		{metadata.NotificationRule{Target: "webhook", Events: put, Prefix: "in/a", Suffix: "g"}, s3error.InvalidArgument},
		{metadata.NotificationRule{Target: "webhook", Events: put, Prefix: "out/"}, ""},
		{metadata.NotificationRule{Target: "webhook", Events: put, Suffix: ".png"}, ""},
		{metadata.NotificationRule{Target: "webhook", Events: []string{"s3:ObjectRemoved:*"}}, ""},
		{metadata.NotificationRule{Target: "other", Events: put}, ""},
	} {
		if _, err := l.do(l.notify(first, test.second)); s3error.CodeOf(err) != test.want {
			t.Errorf("%.200v: %v", test.second, err)
		}
	}
	l.expect(s3error.InvalidBucketState, removeTarget("other", false))
	l.must(removeTarget("other", true))
	equal(t, l.ask(metadata.Query{GetBucket: new(policy.GetBucketNotification)}).Bucket.Notifications, []metadata.NotificationRule{first})

	writer := l.addKey("writer")
	l.must(metadata.Command{Caller: admin, Bucket: photos, Grant: &metadata.Grant{Key: "writer", Right: rights.Write}})
	byWriter := l.notify()
	byWriter.Caller = writer
	l.expect(s3error.AccessDenied, byWriter)
}

func TestRulesCountFromTheirPlaceInAnEntry(t *testing.T) {
	l := newFeedLab(t)
	l.metered(l.put("a", l.content(1)), l.notify(), l.put("b", l.content(1)))
	equal(t, len(l.changes("webhook")), 1)
}

func TestTheSourceOfAReplicaNeedsVersioning(t *testing.T) {
	l := newLab(t)
	l.expect(s3error.InvalidBucketState, addTarget(target("replica", metadata.Replica)))
	l.must(l.setVersioning(metadata.VersioningEnabled))
	l.must(addTarget(target("replica", metadata.Replica)))
	l.expect(s3error.InvalidBucketState, l.setVersioning(metadata.VersioningSuspended))
	l.must(removeTarget("replica", false))
	l.must(l.setVersioning(metadata.VersioningSuspended))
}

func TestADeletedBucketLeavesItsChangesAndItsSuccessorAddsNone(t *testing.T) {
	l := newFeedLab(t)
	l.must(l.deleteVersion("k", l.putVersion("k")))
	l.must(l.inPhotos(metadata.Command{DeleteBucket: none}))
	l.must(l.inPhotos(metadata.Command{CreateBucket: &metadata.CreateBucket{}}))
	l.must(setTarget(target("mirror", metadata.Mirror)))
	l.putVersion("new")
	l.verify()
	for _, name := range []string{"webhook", "mirror", "replica", "watch"} {
		equal(t, len(l.changes(name)), 2)
		equal(t, l.target(name).Feed.BucketGone, name != "webhook")
		l.must(removeTarget(name, false))
	}
}

func TestAWatchEndsWithItsLease(t *testing.T) {
	l := newLab(t)
	watch := target("watch", metadata.Watch)
	watch.Prefix = "in/"
	l.must(addTarget(watch))
	l.putVersion("in/a")
	l.putVersion("out/a")
	for range 3 {
		l.pass(metadata.WatchLease - time.Second)
		l.must(deliver("watch"))
	}
	equal(t, len(l.changes("watch")), 1)
	l.pass(metadata.WatchLease + time.Second)
	l.expect(s3error.NoSuchEntity, deliver("watch"))
	for _, row := range rows(l.table) {
		if strings.Contains("tFw", string(row[0][:1])) {
			t.Errorf("row %q is left", row[0])
		}
	}
}

func TestCopiesPauseWhenTheirSourceMayHaveGoneBack(t *testing.T) {
	tagging := metadata.UpdateObject{Key: "k", Tags: &temporary}
	for _, test := range []struct {
		cause metadata.Command
		want  metadata.Pause
	}{
		{restore(metadata.Object{Key: "k"}, metadata.Content{}, ""), metadata.PausedAfterRestore},
		{metadata.Command{Caller: admin, Bucket: photos, UpdateObject: &tagging, Via: metadata.ViaRestore}, metadata.PausedAfterRestore},
		{metadata.Command{Caller: admin, Recovered: &metadata.Recovered{Ceiling: 9}}, metadata.PausedAfterRecovery},
		{metadata.Command{Caller: admin, NoteLoss: &metadata.NoteLoss{Ceiling: 9}}, metadata.PausedAfterRecovery},
	} {
		l := newFeedLab(t)
		l.putVersion("k")
		l.must(steer("replica", metadata.SteerTarget{Pause: true}))
		l.must(test.cause)
		l.must(metadata.Command{Caller: admin, ResumeSweep: none})
		l.putVersion("later")
		equal(t, len(l.changes("webhook")), 2)
		for _, name := range []string{"mirror", "replica"} {
			read := func() error {
				_, err := metadata.Ask(l.table, metadata.Query{Caller: admin, Bucket: photos, GetObject: &metadata.GetObject{Key: "k"}, ForTarget: named(name)})
				return err
			}
			l.must(steer(name, metadata.SteerTarget{Pause: true}))
			l.must(requeue(name, metadata.Requeue{Progress: &metadata.Comparison{Round: 1}, Ends: true}))
			equal(t, l.target(name).Feed.Paused, test.want)
			equal(t, len(l.changes(name)), 0)
			wantCode(t, read(), s3error.ServiceUnavailable)
			l.must(steer(name, metadata.SteerTarget{Resume: true}))
			equal(t, len(l.changes(name)), 2)
			equal(t, l.target(name).Feed.NeedsComparison(), true)
			wantCode(t, read(), "")
		}
	}
}

func TestVerifyAndApplyNoticeDamageInTheRowsOfTargets(t *testing.T) {
	l := newFeedLab(t)
	l.putVersion("a")
	l.putVersion("b")
	for _, row := range rows(l.table) {
		if table := l.table.Clone(); strings.Contains("tFwN", string(row[0][:1])) {
			table.Delete(row[0])
			if err := metadata.Verify(table); !errors.Is(err, volume.ErrCorrupt) {
				t.Errorf("row %q is lost: %v", row[0], err)
			}
		}
	}
	for i, c := range []metadata.Command{
		l.put("c", l.content(1)), deliver("mirror", l.changes("mirror")[0]), requeue("mirror", metadata.Requeue{}), setTarget(target("mirror", metadata.Mirror)),
		removeTarget("webhook", true), removeTarget("replica", false), {Caller: admin, Recovered: &metadata.Recovered{Ceiling: 9}},
	} {
		entry := l.entry(l.stamp(c))
		failEachRead(l, fmt.Sprint("command ", i), func(b metadata.Batch) error {
			_, err := metadata.Apply(b, l.index+1, entry)
			return err
		})
	}
}
