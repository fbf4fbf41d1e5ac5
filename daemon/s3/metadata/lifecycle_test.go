package metadata_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

const oneDay = 24 * time.Hour

var temporary = []metadata.Pair{{Name: "kind", Value: "temporary"}}

// ruleLab is a lab for lifecycle rules.
type ruleLab struct{ *lab }

func (l ruleLab) update(c metadata.UpdateBucket) {
	l.must(l.inPhotos(metadata.Command{UpdateBucket: &c}))
}

func (l ruleLab) setRules(rules ...s3rules.LifecycleRule) {
	for i := range rules {
		rules[i].ID = fmt.Sprint("r", i)
	}
	l.update(metadata.UpdateBucket{Lifecycle: &rules})
}

func (l ruleLab) keepVersions() {
	l.update(metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled), Lock: &metadata.BucketLock{}})
}

func (l ruleLab) write(key string, size int64, meta metadata.Meta) *metadata.Object {
	c := l.put(key, l.content(size))
	c.PutObject.Meta = meta
	return l.must(c).Object
}

// scan returns what is due now, and how many versions and uploads were examined.
func (l ruleLab) scan() (due []metadata.DueItem, examined int) {
	for from := new(metadata.ScanCursor); from != nil; {
		page := l.ask(metadata.Query{Scan: &metadata.Scan{At: l.now, From: *from}}).Scanned
		due, examined, from = append(due, page.Due...), examined+page.Examined, page.Next
	}
	return due, examined
}

func expireCommand(due []metadata.DueItem) metadata.Command {
	c := metadata.Command{Caller: admin, Bucket: photos, Expire: &metadata.Expire{}}
	for _, item := range due {
		c.Expire.Items = append(c.Expire.Items, item.Expiry)
	}
	return c
}

// expire applies the rules, and says what they have deleted.
func (l ruleLab) expire() string {
	due, _ := l.scan()
	var done []string
	for _, x := range l.must(expireCommand(due)).Expired {
		done = append(done, fmt.Sprint(x.Kind, ":", due[x.Index].Expiry.Key, ":", x.Size))
	}
	return strings.Join(done, " ")
}

func TestDaysEndAtTheNextMidnight(t *testing.T) {
	l := ruleLab{newLab(t)}
	l.setRules(s3rules.LifecycleRule{ExpireDays: 30}, s3rules.LifecycleRule{ExpireDays: 2, AbortUploadsAfter: 2}, s3rules.LifecycleRule{ExpireDays: 1, Disabled: true})
	want := &s3rules.Due{At: time.Date(2026, 1, 5, 0, 0, 0, 0, time.UTC), Rule: "r1"}
	equal(t, l.write("a", 5, metadata.Meta{}).Expires, want)
	equal(t, l.object("a").Expires, want)
	created := l.must(l.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "u"}}))
	equal(t, created.Aborts, want)
	ref := metadata.UploadRef{Key: "u", ID: created.UploadID}
	l.must(l.putPart(ref, 1, l.content(7)))
	equal(t, l.ask(metadata.Query{ListParts: &metadata.ListParts{Upload: ref, Limit: 1}}).Upload.Aborts, want)
	l.pass(want.At.Sub(l.now) - 1)
	equal(t, l.expire(), "")
	l.pass(1)
	equal(t, l.expire(), "current:a:5 upload:u:7")
	equal(t, l.summary().Usage, metadata.Usage{})
	equal(t, len(l.garbageBlobs()), 2)
	l.must(l.inPhotos(metadata.Command{DeleteBucket: none}))
	equal(t, l.summary().Lifecycles, 0)
}

func TestRulesSelectByPrefixTagsAndSize(t *testing.T) {
	for want, rule := range map[string]s3rules.LifecycleRule{
		"current:a/1:1 current:a/2:2": {Prefix: "a/"},
		"current:a/2:2 current:b:3":   {Tags: temporary},
		"current:b:3":                 {LargerThan: new(int64(2))},
		"current:a/1:1":               {SmallerThan: new(int64(2))},
		"current:a/2:2":               {Prefix: "a", Tags: temporary, LargerThan: new(int64(1)), SmallerThan: new(int64(3))},
		"":                            {Tags: append([]metadata.Pair{{Name: "x"}}, temporary...)},
		"current:a/1:1 current:a/2:2 current:b:3": {},
	} {
		l := ruleLab{newLab(t)}
		l.write("a/1", 1, metadata.Meta{Tags: []metadata.Pair{{Name: "kind", Value: "lasting"}}})
		l.write("a/2", 2, metadata.Meta{Tags: temporary})
		l.write("b", 3, metadata.Meta{Tags: temporary})
		rule.ExpireDate = epoch.Truncate(oneDay)
		l.setRules(rule)
		equal(t, l.expire(), want)
	}
}

func TestAVersionedKeyExpiresStepByStep(t *testing.T) {
	l := ruleLab{newLab(t)}
	l.write("k", 1, metadata.Meta{}) // a null version
	l.keepVersions()
	l.write("k", 2, metadata.Meta{Lock: metadata.Lock{Retention: metadata.Retention{Mode: metadata.Governance, Until: epoch.Add(10 * oneDay)}}})
	l.write("k", 3, metadata.Meta{})
	l.write("k", 4, metadata.Meta{})
	l.setRules(s3rules.LifecycleRule{ExpireDays: 3, OldVersionDays: 1, KeptOldVersions: 1}, s3rules.LifecycleRule{ExpireMarkers: true})
	for _, step := range []struct {
		days time.Duration
		want string
	}{{1, ""}, {1, "old:k:1"}, {2, "current:k:4"}, {0, "old:k:3"}, {5, ""}, {1, "old:k:2"}, {100, ""}} {
		l.pass(step.days * oneDay)
		equal(t, l.expire(), step.want)
	}
	l.setRules(s3rules.LifecycleRule{OldVersionDays: 1, ExpireMarkers: true})
	equal(t, l.expire(), "old:k:4")
	equal(t, l.expire(), "marker:k:0")
	l.must(l.delete("k"))
	l.setRules(s3rules.LifecycleRule{ExpireDays: 1})
	equal(t, l.expire(), "")
	l.pass(2 * oneDay)
	equal(t, l.expire(), "marker:k:0")
	equal(t, l.summary().Usage, metadata.Usage{})
}

// Rule N13.
func TestAnExpiryIsSkippedUnlessItIsStillDue(t *testing.T) {
	rule := s3rules.LifecycleRule{Tags: temporary, ExpireDays: 1, OldVersionDays: 1, KeptOldVersions: 1}
	update := func(l ruleLab, c metadata.UpdateObject) { l.must(l.inPhotos(metadata.Command{UpdateObject: &c})) }
	remove := func(l ruleLab, key string, id metadata.VersionID) {
		l.must(l.inPhotos(metadata.Command{DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: key, Version: id}}}}))
	}
	const current, old, marker = 0, 1, 2
	for name, c := range map[string]struct {
		item   int
		change func(l ruleLab, item metadata.Expiry, versions []*metadata.Object)
	}{
		"the rules were deleted": {current, func(l ruleLab, _ metadata.Expiry, _ []*metadata.Object) { l.setRules() }},
		"the rule has more days": {current, func(l ruleLab, _ metadata.Expiry, _ []*metadata.Object) {
			l.setRules(s3rules.LifecycleRule{ExpireDays: 9})
		}},
		"the tag was removed": {current, func(l ruleLab, _ metadata.Expiry, _ []*metadata.Object) {
			update(l, metadata.UpdateObject{Key: "k", Tags: new([]metadata.Pair)})
		}},
		"it was replaced": {current, func(l ruleLab, _ metadata.Expiry, _ []*metadata.Object) {
			l.write("k", 9, metadata.Meta{Tags: temporary})
		}},
		"it got a legal hold": {old, func(l ruleLab, item metadata.Expiry, _ []*metadata.Object) {
			update(l, metadata.UpdateObject{Key: "k", Version: item.Version, LegalHold: new(true)})
		}},
		"it is the newest old version now": {old, func(l ruleLab, _ metadata.Expiry, versions []*metadata.Object) { remove(l, "k", versions[1].Version) }},
		"the marker hides a restored version": {marker, func(l ruleLab, _ metadata.Expiry, versions []*metadata.Object) {
			o := metadata.Object{Key: "m", Size: 1, Version: versions[0].Version}
			l.must(metadata.Command{Caller: admin, Bucket: photos, RestoreObject: &metadata.RestoreObject{Object: o, Content: l.content(1)}})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l := ruleLab{newLab(t)}
			l.keepVersions()
			l.setRules(rule, s3rules.LifecycleRule{ExpireMarkers: true})
			var versions []*metadata.Object
			for size := range int64(3) {
				versions = append(versions, l.write("k", size+1, metadata.Meta{Tags: temporary}))
			}
			l.pass(time.Second)
			l.must(l.delete("m"))
			early := l.ask(metadata.Query{Scan: &metadata.Scan{At: l.now.Add(2 * oneDay)}}).Scanned.Due
			equal(t, len(l.must(expireCommand(early[:2])).Expired), 0)
			l.pass(2 * oneDay)
			due, _ := l.scan()
			equal(t, len(due), 3)
			c.change(l, due[c.item].Expiry, versions)
			equal(t, len(l.must(expireCommand(due[c.item:c.item+1])).Expired), 0)
		})
	}
}

func TestOnlyAdminsExpireAndNotBeforeTheyHaveAcceptedARecovery(t *testing.T) {
	l := ruleLab{newLab(t)}
	l.write("k", 1, metadata.Meta{})
	l.setRules(s3rules.LifecycleRule{ExpireDate: epoch})
	due, _ := l.scan()
	l.expect(s3error.AccessDenied, l.inPhotos(expireCommand(due)))
	l.must(metadata.Command{Caller: admin, Recovered: &metadata.Recovered{Ceiling: 100}})
	l.expect(s3error.InvalidBucketState, expireCommand(due))
	l.must(metadata.Command{Caller: admin, ResumeSweep: none})
	equal(t, l.expire(), "current:k:1")
}

func TestRulesMatchAsASearchOfAllWould(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	word := func(longest int) (s string) {
		for range random.IntN(longest + 1) {
			s += []string{"\x00", "a", "b"}[random.IntN(3)]
		}
		return s
	}
	for range 30 {
		l, rules := ruleLab{newLab(t)}, make([]s3rules.LifecycleRule, 1+random.IntN(12))
		for i, days := range random.Perm(len(rules)) {
			rules[i] = s3rules.LifecycleRule{Prefix: word(4), ExpireDays: 1 + days}
		}
		l.setRules(rules...)
		equal(t, l.ask(metadata.Query{GetBucket: new(policy.GetLifecycleConfiguration)}).Bucket.Lifecycle, rules)
		want := map[string]string{}
		for range 30 {
			key, got, earliest := word(4)+"a", "", s3rules.LifecycleRule{ExpireDays: 99}
			for _, r := range rules {
				if strings.HasPrefix(key, r.Prefix) && r.ExpireDays < earliest.ExpireDays {
					earliest, want[key] = r, r.ID
				}
			}
			if due := l.write(key, 1, metadata.Meta{}).Expires; due != nil {
				got = due.Rule
			}
			equal(t, got, earliest.ID)
		}
		l.pass(20 * oneDay)
		due, examined := l.scan()
		got := map[string]string{}
		for _, item := range due {
			got[item.Expiry.Key] = item.Rule
		}
		equal(t, got, want)
		equal(t, examined, len(want))
	}
}

func TestAScanContinuesWithinAKeyAndAmongUploads(t *testing.T) {
	const many = metadata.MaxExpiries + 30
	l := ruleLab{newLab(t)}
	l.keepVersions()
	for range many {
		l.write("a", 1, metadata.Meta{})
		l.write("b", 1, metadata.Meta{})
		l.must(l.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "a"}}))
	}
	l.setRules(s3rules.LifecycleRule{Prefix: "a", OldVersionDays: 1, KeptOldVersions: 3, AbortUploadsAfter: 1}, s3rules.LifecycleRule{Prefix: "b", ExpireDays: 9})
	l.pass(2 * oneDay)
	due, examined := l.scan()
	equal(t, examined, 2*many+1) // no rule is about the old versions of b
	l.expect(s3error.InvalidArgument, expireCommand(due))
	for page := range slices.Chunk(due, metadata.MaxExpiries) {
		equal(t, len(l.must(expireCommand(page)).Expired), len(page))
	}
	equal(t, l.summary().Usage, metadata.Usage{Objects: 2, OldVersions: 3 + many - 1, Bytes: 4 + many})
}

// seekCounter counts the seeks of all cursors.
type seekCounter struct {
	metadata.Reader
	seeks *int
}

type seekCountingCursor struct {
	metadata.Cursor
	seeks *int
}

func (r seekCounter) Scan(lower, upper []byte) (metadata.Cursor, error) {
	c, err := r.Reader.Scan(lower, upper)
	return seekCountingCursor{c, r.seeks}, err
}

func (c seekCountingCursor) Seek(key []byte) bool {
	*c.seeks++
	return c.Cursor.Seek(key)
}

func (c seekCountingCursor) Next() bool {
	*c.seeks++
	return c.Cursor.Next()
}

func TestAReadPaysOnlyForTheRulesAlongItsKey(t *testing.T) {
	l := ruleLab{newLab(t)}
	l.write("tenant-777/file", 1, metadata.Meta{})
	seeks := func() (n int) {
		_, err := metadata.Ask(seekCounter{l.table, &n}, metadata.Query{Caller: admin, Bucket: photos, GetObject: &metadata.GetObject{Key: "tenant-777/file"}})
		wantCode(t, err, "")
		return n
	}
	equal(t, seeks(), 0)
	rules := make([]s3rules.LifecycleRule, s3rules.MaxLifecycleRules)
	for i := range rules {
		rules[i] = s3rules.LifecycleRule{Prefix: fmt.Sprintf("tenant-%03d/", i), ExpireDays: 1}
	}
	l.setRules(rules...)
	equal(t, l.object("tenant-777/file").Expires.Rule, "r777")
	equal(t, seeks(), 5)
}

func TestNoDaysBeginWhileTheTimeIsInDoubt(t *testing.T) {
	l := ruleLab{newLab(t)}
	expect := func(code s3error.Code, c metadata.Command) {
		t.Helper()
		c.TimeInDoubt = true
		l.expect(code, c)
	}
	l.keepVersions()
	expect("", l.put("k", l.content(1)))
	l.setRules(s3rules.LifecycleRule{OldVersionDays: 1})
	expect(s3error.ServiceUnavailable, l.put("k", l.content(1)))
	expect(s3error.ServiceUnavailable, l.delete("k"))
	l.setRules()
	l.update(metadata.UpdateBucket{Lock: &metadata.BucketLock{Mode: metadata.Compliance, Days: 1}})
	expect(s3error.ServiceUnavailable, l.put("k", l.content(1)))
	expect("", l.delete("k"))
	expect(s3error.InvalidBucketState, metadata.Command{Caller: admin, ResetTime: none})
}

func TestAResetOfTheTimeShortensNoRetentionAndKeepsHolds(t *testing.T) {
	l := ruleLab{newLab(t)}
	l.keepVersions()
	discard := func() {
		o := l.write("k", 1, metadata.Meta{})
		l.must(l.inPhotos(metadata.Command{DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: "k", Version: o.Version}}}}))
	}
	l.pass(1000 * oneDay)
	discard()
	until := l.now.Add(oneDay)
	locked := l.write("locked", 1, metadata.Meta{Lock: metadata.Lock{Retention: metadata.Retention{Mode: metadata.Compliance, Until: until}}})
	l.must(metadata.Command{Caller: admin, Hold: &metadata.Hold{ID: "backup", For: time.Hour}})
	l.now = epoch.Add(oneDay)
	l.expect(s3error.AccessDenied, metadata.Command{Caller: l.owner, ResetTime: none})
	l.must(metadata.Command{Caller: admin, ResetTime: none})

	equal(t, l.write("locked", 1, metadata.Meta{}).Modified, l.now)
	equal(t, l.ask(metadata.Query{GetObject: &metadata.GetObject{Key: "locked", Version: locked.Version}}).Object.Meta.Lock.Retention.Until, until)
	equal(t, l.object("locked").Modified, l.now)
	discard()
	l.pass(59 * time.Minute)
	equal(t, len(l.garbage()), 0)
	l.pass(time.Minute)
	equal(t, len(l.garbage()), 1)
}
