package metadata_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

// feedModel says which changes a feed must have. It learns them from the listings of versions before and after
// each command, and from the answer to that.
type feedModel struct {
	*lab
	random *rand.Rand
	want   map[string][]metadata.Change // by target
}

var feedKeys = []string{"in/a.jpg", "in/b.png", "out/\x00ü +.jpg"}

func TestFeedsHaveExactlyTheAcknowledgedChangesInOrder(t *testing.T) {
	seen := map[metadata.Event]bool{}
	for seed := range seeds(8, 2) {
		m := feedModel{lab: newLab(t), random: rand.New(rand.NewPCG(seed, 0)), want: map[string][]metadata.Change{}}
		for _, name := range []string{"all", "jpg"} {
			m.must(addTarget(target(name, metadata.Webhook)))
		}
		m.must(addTarget(target("mirror", metadata.Mirror)))
		m.must(m.notify(metadata.NotificationRule{Target: "all", Events: allEvents},
			metadata.NotificationRule{Target: "jpg", Events: []string{"s3:ObjectCreated:Put", "s3:ObjectRemoved:*"}, Prefix: "in/", Suffix: ".jpg"}))
		ruleLab{m.lab}.setRules(s3rules.LifecycleRule{ExpireDays: 2, OldVersionDays: 1}, s3rules.LifecycleRule{ExpireMarkers: true})
		for step := range 200 {
			switch {
			case step == 50:
				m.must(m.setVersioning(metadata.VersioningEnabled))
			case step == 120 && seed%2 == 0:
				m.must(m.setVersioning(metadata.VersioningSuspended))
			case step == 120:
				m.must(m.setLock(metadata.BucketLock{}))
			}
			for _, c := range m.step() {
				seen[c.Event] = true
				m.note(c)
			}
			m.checkAndDeliver(fmt.Sprintf("seed %d, step %d", seed, step))
		}
	}
	equal(t, len(seen), 11)
}

// step carries out a random command, twice, and returns what must be announced.
func (m *feedModel) step() []metadata.Change {
	m.pass(time.Duration(1+m.random.IntN(6)) * time.Hour)
	c, event := m.command()
	before := m.versions()
	c = m.stamp(c)
	outcome := m.apply(c, c)[0]
	m.apply(c)
	if c.CompleteUpload != nil { // as a client repeats it
		m.apply(m.stamp(c))
	}
	if outcome.Err() != nil {
		return nil
	}
	if c.UpdateObject != nil && event != "" {
		return []metadata.Change{changeOf(event, *outcome.Result.Object)}
	}
	var changes []metadata.Change
	added, removed := missingFrom(before, m.versions()), missingFrom(m.versions(), before)
	for _, key := range feedKeys {
		hasKey := func(o metadata.Object) bool { return o.Key == key }
		if i := slices.IndexFunc(added, hasKey); i >= 0 && added[i].DeleteMarker {
			changes = append(changes, changeOf(event+"MarkerCreated", added[i]))
		} else if i >= 0 {
			changes = append(changes, changeOf(event, added[i]))
		} else if i := slices.IndexFunc(removed, hasKey); i >= 0 {
			changes = append(changes, changeOf(event, removed[i]))
		}
	}
	return changes
}

// missingFrom returns those versions that a listing lacks.
func missingFrom(listing, versions []metadata.Object) []metadata.Object {
	return slices.DeleteFunc(slices.Clone(versions), func(o metadata.Object) bool {
		return slices.ContainsFunc(listing, func(l metadata.Object) bool { return l.Key == o.Key && l.Modified.Equal(o.Modified) })
	})
}

func changeOf(event metadata.Event, o metadata.Object) metadata.Change {
	return metadata.Change{Event: event, Key: o.Key, Version: o.Version, DeleteMarker: o.DeleteMarker, Size: o.Size, ETag: o.ETag}
}

// command returns a random command that changes each key at most once, and its event if it changes anything.
func (m *feedModel) command() (metadata.Command, metadata.Event) {
	key, version := feedKeys[m.random.IntN(len(feedKeys))], metadata.VersionID("")
	if all := m.versions(); len(all) > 0 && m.random.IntN(2) == 0 {
		o := all[m.random.IntN(len(all))]
		key, version = o.Key, o.Version
	}
	switch m.random.IntN(13) {
	case 0, 1:
		via := metadata.Via(m.random.IntN(3))
		c := m.put(key, m.content(m.random.Int64N(99)+1))
		c.Via = via
		return c, []metadata.Event{metadata.CreatedByPut, metadata.CreatedByCopy, metadata.CreatedByPost}[via]
	case 2:
		return m.putIf(key, m.content(1), metadata.Condition{IfNoneMatch: "*"}), metadata.CreatedByPut
	case 3:
		return m.complete(m.upload(key, metadata.Checksum{}, m.content(7))), metadata.CreatedByUpload
	case 4:
		return m.delete(feedKeys[m.random.IntN(len(feedKeys)):]...), metadata.Removed
	case 5:
		return m.deleteVersion(key, version), metadata.Removed
	case 6:
		return m.update(metadata.UpdateObject{Key: key, Version: version, Tags: &temporary}), metadata.TagsPut
	case 7:
		return m.update(metadata.UpdateObject{Key: key, Version: version, Tags: new([]metadata.Pair)}), metadata.TagsDeleted
	case 8:
		return m.update(metadata.UpdateObject{Key: key, Version: version, LegalHold: new(m.random.IntN(2) == 0)}), metadata.LockChanged
	case 9:
		return m.update(metadata.UpdateObject{Key: key, ACL: new(rights.PublicRead)}), ""
	case 10:
		onto := metadata.UpdateObject{Key: key, Meta: &metadata.Meta{}}
		if found, err := metadata.Ask(m.table, metadata.Query{Caller: admin, Bucket: photos, GetObject: &metadata.GetObject{Key: key}}); err == nil {
			onto.IfContent = found.Object.Parts[0].Content
		}
		return m.update(onto), metadata.CreatedByCopy
	}
	due, _ := ruleLab{m.lab}.scan()
	return expireCommand(slices.CompactFunc(due, func(a, b metadata.DueItem) bool { return a.Expiry.Key == b.Expiry.Key })), metadata.Lapsed
}

func (m *feedModel) note(c metadata.Change) {
	c.Time = m.now
	m.want["mirror"] = append(m.want["mirror"], c)
	if c.Event != metadata.LockChanged {
		m.want["all"] = append(m.want["all"], c)
	}
	if c.Key == "in/a.jpg" && (c.Event == metadata.CreatedByPut || c.Event == metadata.Removed || c.Event == metadata.RemovedByMarker) {
		m.want["jpg"] = append(m.want["jpg"], c)
	}
}

// checkAndDeliver compares each feed with the model, and then removes a random change from both.
func (m *feedModel) checkAndDeliver(when string) {
	for _, name := range []string{"all", "jpg", "mirror"} {
		got, want := m.changes(name), m.want[name]
		isSame := func(g, w metadata.Change) bool {
			return g.Event == w.Event && g.Time.Equal(w.Time) && g.Key == w.Key && g.Version == w.Version && g.DeleteMarker == w.DeleteMarker && g.Size == w.Size && g.ETag == w.ETag
		}
		if !slices.EqualFunc(got, want, isSame) {
			m.t.Fatalf("%s: %s has\n%+v\ninstead of\n%+v", when, name, got, want)
		}
		feed := m.target(name).Feed
		equal(m.t, feed.Backlog, int64(len(want)))
		if len(want) == 0 {
			continue
		}
		equal(m.t, feed.Oldest, want[0].Time)
		if i := m.random.IntN(len(got)); m.random.IntN(2) == 0 {
			m.must(deliver(name, got[i], got[i]))
			m.want[name] = slices.Delete(want, i, i+1)
		}
	}
}

func TestAChangeHasWhatItsMessageNeeds(t *testing.T) {
	l := newFeedLab(t)
	minio := target("webhook", metadata.Webhook)
	minio.Form = metadata.MinIOForm
	l.must(setTarget(minio))
	put := l.put("k", l.content(3))
	put.Caller.Address, put.PutObject.Meta = "192.0.2.1", metadata.Meta{Headers: []metadata.Pair{{Name: "Content-Type", Value: "image/png"}}, User: temporary}
	o := l.must(put).Object
	want := changeOf(metadata.CreatedByPut, *o)
	want.Sequencer, want.Time, want.Bucket = l.changes("mirror")[0].Sequencer, l.now, "photos"
	equal(t, l.changes("replica")[0], want)
	want.Principal, want.Address, want.BucketOwner = "owner", "192.0.2.1", "owner"
	equal(t, l.changes("watch")[0], want)
	want.RuleID, want.ContentType, want.User = "all", "image/png", temporary
	equal(t, l.changes("webhook")[0], want)
}

func TestAFullFeedRefusesNoWrite(t *testing.T) {
	l := newFeedLab(t)
	for _, kind := range []metadata.TargetKind{metadata.Webhook, metadata.Mirror} {
		small := target(string(kind), kind)
		small.BacklogLimit = 4
		l.must(setTarget(small))
	}
	again := metadata.Requeue{Changes: []metadata.Change{{Key: "a", Event: metadata.Removed}, {Key: "b", Event: metadata.Unwanted}}, Progress: &metadata.Comparison{Round: 1, Position: "b"}}
	l.must(requeue("mirror", again))
	equal(t, []metadata.Event{l.changes("mirror")[0].Event, l.changes("mirror")[1].Event}, []metadata.Event{metadata.Requeued, metadata.Unwanted})
	equal(t, l.target("mirror").Feed.Running, *again.Progress)
	l.expect(s3error.SlowDown, requeue("mirror", again))
	l.expect(s3error.InvalidArgument, requeue("webhook", again))
	for range 7 {
		l.putVersion("k")
	}
	l.must(requeue("mirror", metadata.Requeue{Progress: again.Progress, Ends: true})) // it began before the overflow
	hook, mirror := l.target("webhook").Feed, l.target("mirror").Feed
	equal(t, []any{hook.Backlog, hook.Dropped, mirror.Backlog, mirror.NeedsComparison()}, []any{int64(4), int64(3), int64(4), true})
	l.putVersion("k")
	l.must(steer("webhook", metadata.SteerTarget{Acknowledge: hook.Dropped}))
	equal(t, l.target("webhook").Feed.Dropped, 1)
}

func TestSequencersRiseAcrossARecoveryAndAResetOfTheTime(t *testing.T) {
	l := newLab(t)
	l.must(addTarget(target("webhook", metadata.Webhook)))
	l.must(l.notify(metadata.NotificationRule{Target: "webhook", Events: allEvents}))
	var last metadata.Sequencer
	rises := func() {
		t.Helper()
		l.putVersion("k")
		all := l.changes("webhook")
		next := all[len(all)-1].Sequencer
		if next <= last || len(next) != 32 {
			t.Fatalf("%s follows %s", next, last)
		}
		last = next
	}
	for _, loss := range []metadata.Command{{Caller: admin, Recovered: &metadata.Recovered{Ceiling: 1}}, {Caller: admin, NoteLoss: &metadata.NoteLoss{Ceiling: 1}}} {
		survivor := l.table.Clone()
		for range 5 {
			rises()
		}
		l.table, l.now = survivor, l.now.Add(time.Second)
		l.must(loss)
		rises()
	}
	l.now = l.now.Add(-time.Hour)
	l.must(metadata.Command{Caller: admin, ResetTime: none})
	rises()
}

func TestALongFeedCostsNoMoreThanAShortOne(t *testing.T) {
	l := newFeedLab(t)
	l.fill(300, func(i int) metadata.Command { return l.put(fmt.Sprint(i), l.content(1)) })
	all := l.changes("mirror")
	page := func(q metadata.ChangePage) metadata.Answer {
		q.Target, q.Limit = named("mirror"), 2
		return l.ask(metadata.Query{Changes: &q})
	}
	equal(t, page(metadata.ChangePage{From: all[5].Sequencer}).Changes, all[5:7])
	equal(t, page(metadata.ChangePage{After: all[5].Sequencer}).Changes, all[6:8])
	equal(t, []bool{page(metadata.ChangePage{}).More, page(metadata.ChangePage{From: all[298].Sequencer}).More}, []bool{true, false})

	l.must(deliver("mirror", all[:200]...))
	reading := &meter{Batch: l.table}
	_, err := metadata.Ask(reading, metadata.Query{Caller: admin, Changes: &metadata.ChangePage{Target: named("mirror"), Limit: 1}})
	wantCode(t, err, "")
	if !bytes.HasSuffix(reading.scans[0], []byte(all[200].Sequencer)) {
		t.Errorf("the scan begins at %q, among tombstones", reading.scans[0])
	}
	if m := l.metered(removeTarget("replica", false)); m.reads+m.writes > 20 {
		t.Errorf("removing a target needs %d reads and %d writes", m.reads, m.writes)
	}
}

func TestTheBellRingsOnlyForTheTargetsThatAnEntryConcerns(t *testing.T) {
	store := metatest.New()
	put := func(bucket metadata.BucketRef) metadata.Command {
		return metadata.Command{Bucket: bucket, PutObject: &metadata.PutObject{Key: "k"}}
	}
	for _, step := range []struct {
		command metadata.Command
		want    string
	}{
		{metadata.Command{Bucket: photos, CreateBucket: &metadata.CreateBucket{}}, ""},
		{metadata.Command{Bucket: vault, CreateBucket: &metadata.CreateBucket{}}, ""},
		{addTarget(target("mirror", metadata.Mirror)), "* mirror"},
		{put(vault), ""},
		{put(photos), "mirror"},
		{deliver("mirror"), ""},
		{metadata.Command{Recovered: &metadata.Recovered{Ceiling: 1}}, "* mirror"},
		{removeTarget("mirror", false), "* mirror"},
	} {
		targets := []string{metadata.AllTargets, "mirror"}
		waits := []<-chan struct{}{store.Changed(targets[0]), store.Changed(targets[1])}
		step.command.Caller = admin
		_, err := store.Do(t.Context(), step.command)
		wantCode(t, err, "")
		var woken []string
		for i, wait := range waits {
			select {
			case <-wait:
				woken = append(woken, targets[i])
			default:
			}
		}
		equal(t, strings.Join(woken, " "), step.want)
	}
}
