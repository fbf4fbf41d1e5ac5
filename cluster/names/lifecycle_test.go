package names_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster/names"
	"weedd/cluster/names/policy"
	"weedd/cluster/names/s3error"
	"weedd/cluster/names/s3rules"
)

const oneDay = 24 * time.Hour

var temporary = []names.Pair{{Name: "kind", Value: "temporary"}}

// ruleLab is a lab for lifecycle rules.
type ruleLab struct{ *lab }

func (l ruleLab) update(c names.UpdateBucket) { l.must(l.inPhotos(names.Command{UpdateBucket: &c})) }

func (l ruleLab) setRules(rules ...s3rules.LifecycleRule) {
	for i := range rules {
		rules[i].ID = fmt.Sprint("r", i)
	}
	l.update(names.UpdateBucket{Lifecycle: &rules})
}

func (l ruleLab) keepVersions() {
	l.update(names.UpdateBucket{Versioning: new(names.VersioningEnabled), Lock: &names.BucketLock{}})
}

func (l ruleLab) write(key string, size int64, meta names.Meta) *names.Object {
	c := l.put(key, l.content(size))
	c.PutObject.Meta = meta
	return l.must(c).Object
}

// scan returns what is due now, and how many versions and uploads were examined.
func (l ruleLab) scan() (due []names.DueItem, examined int) {
	for from := new(names.ScanCursor); from != nil; {
		page := l.ask(names.Query{Scan: &names.Scan{At: l.now, From: *from}}).Scanned
		due, examined, from = append(due, page.Due...), examined+page.Examined, page.Next
	}
	return due, examined
}

func expireCommand(due []names.DueItem) names.Command {
	c := names.Command{Caller: admin, Bucket: photos, Expire: &names.Expire{}}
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
	equal(t, l.write("a", 5, names.Meta{}).Expires, want)
	equal(t, l.object("a").Expires, want)
	created := l.must(l.inPhotos(names.Command{CreateUpload: &names.CreateUpload{Key: "u"}}))
	equal(t, created.Aborts, want)
	ref := names.UploadRef{Key: "u", ID: created.UploadID}
	l.must(l.putPart(ref, 1, l.content(7)))
	equal(t, l.ask(names.Query{ListParts: &names.ListParts{Upload: ref, Limit: 1}}).Upload.Aborts, want)
	l.pass(want.At.Sub(l.now) - 1)
	equal(t, l.expire(), "")
	l.pass(1)
	equal(t, l.expire(), "current:a:5 upload:u:7")
	equal(t, l.summary().Usage, names.Usage{})
	equal(t, len(l.garbageBlobs()), 2)
	l.must(l.inPhotos(names.Command{DeleteBucket: none}))
	equal(t, l.summary().Lifecycles, 0)
}

func TestRulesSelectByPrefixTagsAndSize(t *testing.T) {
	for want, rule := range map[string]s3rules.LifecycleRule{
		"current:a/1:1 current:a/2:2": {Prefix: "a/"},
		"current:a/2:2 current:b:3":   {Tags: temporary},
		"current:b:3":                 {LargerThan: new(int64(2))},
		"current:a/1:1":               {SmallerThan: new(int64(2))},
		"current:a/2:2":               {Prefix: "a", Tags: temporary, LargerThan: new(int64(1)), SmallerThan: new(int64(3))},
		"":                            {Tags: append([]names.Pair{{Name: "x"}}, temporary...)},
		"current:a/1:1 current:a/2:2 current:b:3": {},
	} {
		l := ruleLab{newLab(t)}
		l.write("a/1", 1, names.Meta{Tags: []names.Pair{{Name: "kind", Value: "lasting"}}})
		l.write("a/2", 2, names.Meta{Tags: temporary})
		l.write("b", 3, names.Meta{Tags: temporary})
		rule.ExpireDate = epoch.Truncate(oneDay)
		l.setRules(rule)
		equal(t, l.expire(), want)
	}
}

func TestAVersionedKeyExpiresStepByStep(t *testing.T) {
	l := ruleLab{newLab(t)}
	l.write("k", 1, names.Meta{}) // a null version
	l.keepVersions()
	l.write("k", 2, names.Meta{Lock: names.Lock{Retention: names.Retention{Mode: names.Governance, Until: epoch.Add(10 * oneDay)}}})
	l.write("k", 3, names.Meta{})
	l.write("k", 4, names.Meta{})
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
	equal(t, l.summary().Usage, names.Usage{})
}

// Rule N13.
func TestAnExpiryIsSkippedUnlessItIsStillDue(t *testing.T) {
	rule := s3rules.LifecycleRule{Tags: temporary, ExpireDays: 1, OldVersionDays: 1, KeptOldVersions: 1}
	update := func(l ruleLab, c names.UpdateObject) { l.must(l.inPhotos(names.Command{UpdateObject: &c})) }
	remove := func(l ruleLab, key string, id names.VersionID) {
		l.must(l.inPhotos(names.Command{DeleteObjects: &names.DeleteObjects{Objects: []names.Deletion{{Key: key, Version: id}}}}))
	}
	const current, old, marker = 0, 1, 2
	for name, c := range map[string]struct {
		item   int
		change func(l ruleLab, item names.Expiry, versions []*names.Object)
	}{
		"the rules were deleted": {current, func(l ruleLab, _ names.Expiry, _ []*names.Object) { l.setRules() }},
		"the rule has more days": {current, func(l ruleLab, _ names.Expiry, _ []*names.Object) { l.setRules(s3rules.LifecycleRule{ExpireDays: 9}) }},
		"the tag was removed": {current, func(l ruleLab, _ names.Expiry, _ []*names.Object) {
			update(l, names.UpdateObject{Key: "k", Tags: new([]names.Pair)})
		}},
		"it was replaced": {current, func(l ruleLab, _ names.Expiry, _ []*names.Object) { l.write("k", 9, names.Meta{Tags: temporary}) }},
		"it got a legal hold": {old, func(l ruleLab, item names.Expiry, _ []*names.Object) {
			update(l, names.UpdateObject{Key: "k", Version: item.Version, LegalHold: new(true)})
		}},
		"it is the newest old version now": {old, func(l ruleLab, _ names.Expiry, versions []*names.Object) { remove(l, "k", versions[1].Version) }},
		"the marker hides a restored version": {marker, func(l ruleLab, _ names.Expiry, versions []*names.Object) {
			o := names.Object{Key: "m", Size: 1, Version: versions[0].Version}
			l.must(names.Command{Caller: admin, Bucket: photos, RestoreObject: &names.RestoreObject{Object: o, Content: l.content(1)}})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l := ruleLab{newLab(t)}
			l.keepVersions()
			l.setRules(rule, s3rules.LifecycleRule{ExpireMarkers: true})
			var versions []*names.Object
			for size := range int64(3) {
				versions = append(versions, l.write("k", size+1, names.Meta{Tags: temporary}))
			}
			l.pass(time.Second)
			l.must(l.delete("m"))
			early := l.ask(names.Query{Scan: &names.Scan{At: l.now.Add(2 * oneDay)}}).Scanned.Due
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
	l.write("k", 1, names.Meta{})
	l.setRules(s3rules.LifecycleRule{ExpireDate: epoch})
	due, _ := l.scan()
	l.expect(s3error.AccessDenied, l.inPhotos(expireCommand(due)))
	l.must(names.Command{Caller: admin, Recovered: &names.Recovered{Ceiling: 100}})
	l.expect(s3error.InvalidBucketState, expireCommand(due))
	l.must(names.Command{Caller: admin, ResumeSweep: none})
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
		equal(t, l.ask(names.Query{GetBucket: new(policy.GetLifecycleConfiguration)}).Bucket.Lifecycle, rules)
		want := map[string]string{}
		for range 30 {
			key, got, earliest := word(4)+"a", "", s3rules.LifecycleRule{ExpireDays: 99}
			for _, r := range rules {
				if strings.HasPrefix(key, r.Prefix) && r.ExpireDays < earliest.ExpireDays {
					earliest, want[key] = r, r.ID
				}
			}
			if due := l.write(key, 1, names.Meta{}).Expires; due != nil {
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
	const many = names.MaxExpiries + 30
	l := ruleLab{newLab(t)}
	l.keepVersions()
	for range many {
		l.write("a", 1, names.Meta{})
		l.write("b", 1, names.Meta{})
		l.must(l.inPhotos(names.Command{CreateUpload: &names.CreateUpload{Key: "a"}}))
	}
	l.setRules(s3rules.LifecycleRule{Prefix: "a", OldVersionDays: 1, KeptOldVersions: 3, AbortUploadsAfter: 1}, s3rules.LifecycleRule{Prefix: "b", ExpireDays: 9})
	l.pass(2 * oneDay)
	due, examined := l.scan()
	equal(t, examined, 2*many+1) // no rule is about the old versions of b
	l.expect(s3error.InvalidArgument, expireCommand(due))
	for page := range slices.Chunk(due, names.MaxExpiries) {
		equal(t, len(l.must(expireCommand(page)).Expired), len(page))
	}
	equal(t, l.summary().Usage, names.Usage{Objects: 2, OldVersions: 3 + many - 1, Bytes: 4 + many})
}

// seekCounter counts the seeks of all cursors.
type seekCounter struct {
	names.Reader
	seeks *int
}

type seekCountingCursor struct {
	names.Cursor
	seeks *int
}

func (r seekCounter) Scan(lower, upper []byte) (names.Cursor, error) {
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
	l.write("tenant-777/file", 1, names.Meta{})
	seeks := func() (n int) {
		_, err := names.Ask(seekCounter{l.table, &n}, names.Query{Caller: admin, Bucket: photos, GetObject: &names.GetObject{Key: "tenant-777/file"}})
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
	expect := func(code s3error.Code, c names.Command) {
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
	l.update(names.UpdateBucket{Lock: &names.BucketLock{Mode: names.Compliance, Days: 1}})
	expect(s3error.ServiceUnavailable, l.put("k", l.content(1)))
	expect("", l.delete("k"))
	expect(s3error.InvalidBucketState, names.Command{Caller: admin, ResetTime: none})
}

func TestAResetOfTheTimeShortensNoRetentionAndKeepsHolds(t *testing.T) {
	l := ruleLab{newLab(t)}
	l.keepVersions()
	discard := func() {
		o := l.write("k", 1, names.Meta{})
		l.must(l.inPhotos(names.Command{DeleteObjects: &names.DeleteObjects{Objects: []names.Deletion{{Key: "k", Version: o.Version}}}}))
	}
	l.pass(1000 * oneDay)
	discard()
	until := l.now.Add(oneDay)
	locked := l.write("locked", 1, names.Meta{Lock: names.Lock{Retention: names.Retention{Mode: names.Compliance, Until: until}}})
	l.must(names.Command{Caller: admin, Hold: &names.Hold{ID: "backup", For: time.Hour}})
	l.now = epoch.Add(oneDay)
	l.expect(s3error.AccessDenied, names.Command{Caller: l.owner, ResetTime: none})
	l.must(names.Command{Caller: admin, ResetTime: none})

	equal(t, l.write("locked", 1, names.Meta{}).Modified, l.now)
	equal(t, l.ask(names.Query{GetObject: &names.GetObject{Key: "locked", Version: locked.Version}}).Object.Meta.Lock.Retention.Until, until)
	equal(t, l.object("locked").Modified, l.now)
	discard()
	l.pass(59 * time.Minute)
	equal(t, len(l.garbage()), 0)
	l.pass(time.Minute)
	equal(t, len(l.garbage()), 1)
}
