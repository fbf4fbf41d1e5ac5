package metadata_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

const trashWeek = 7 * 24 * time.Hour

func newTrashLab(t testing.TB) *lab {
	l := newLab(t)
	l.must(changeTrash(metadata.ChangeTrash{KeepFor: new(trashWeek)}))
	l.pass(time.Second)
	return l
}

func changeTrash(c metadata.ChangeTrash) metadata.Command {
	return metadata.Command{Caller: admin, Bucket: photos, ChangeTrash: &c}
}

func releasing(kind metadata.TrashKind, bytes int64) metadata.Command {
	return changeTrash(metadata.ChangeTrash{Release: &metadata.ReleaseTrash{Of: kind, Bytes: bytes}})
}

func adminUpdate(update metadata.UpdateBucket) metadata.Command {
	return metadata.Command{Caller: admin, Bucket: photos, UpdateBucket: &update}
}

// trashedKeys returns the key of each row in the trash that has bytes.
func (l *lab) trashedKeys() (keys []string) {
	for _, t := range l.ask(metadata.Query{ListTrash: &metadata.TrashPage{}}).Trashed {
		if t.Usage.Objects > 0 {
			keys = append(keys, t.Key)
		}
	}
	return keys
}

// trashEach stores and deletes an object of ten bytes for each key, an hour after the one before.
func (l *lab) trashEach(keys ...string) {
	for _, key := range keys {
		l.must(l.put(key, l.content(10)))
		l.pass(time.Hour)
		l.must(l.delete(key))
	}
}

func (l *lab) histories(at time.Time) (all []metadata.History) {
	for page := (metadata.HistoryPage{At: at}); ; {
		a := l.ask(metadata.Query{Histories: &page})
		all = append(all, a.Histories...)
		if !a.More {
			return all
		}
		page.After = all[len(all)-1].Key
	}
}

func (l *lab) returning(h metadata.History) metadata.Command {
	items := []metadata.Return{{Key: h.Key, From: h.From}}
	return metadata.Command{Caller: admin, Bucket: photos, UndoableTo: l.now.Add(-1), ReturnVersions: &metadata.ReturnVersions{Items: items}}
}

// trashModel changes the bucket "photos" at random, and remembers its current objects after each change.
type trashModel struct {
	*lab
	random *rand.Rand
	times  []time.Time
	states []map[string]string
}

var trashModelKeys = []string{"a", "a\x00", "a\x00b", "a/b", "b"}

// current describes each current object by its ETag, its tags and its blobs.
func (m *trashModel) current() map[string]string {
	state := map[string]string{}
	for _, o := range m.ask(metadata.Query{ListObjects: &metadata.Page{Limit: 100}}).Objects {
		state[o.Key] = m.describe(o.Key, "")
	}
	return state
}

func (m *trashModel) describe(key string, id metadata.VersionID) string {
	a := m.ask(metadata.Query{GetObject: &metadata.GetObject{Key: key, Version: id, Blobs: true}})
	return fmt.Sprint(a.Object.ETag, a.Object.Meta.Tags, a.Blobs)
}

func (m *trashModel) versions() []metadata.Object {
	return m.ask(metadata.Query{ListVersions: &metadata.ListVersions{Page: metadata.Page{Limit: metadata.MaxPage}}}).Objects
}

func (m *trashModel) deleteVersion(v metadata.Object) {
	m.must(m.inPhotos(metadata.Command{DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: v.Key, Version: v.Version}}}}))
}

func (m *trashModel) change() {
	key := trashModelKeys[m.random.IntN(len(trashModelKeys))]
	switch n, versions := m.random.IntN(40), m.versions(); {
	case n < 12:
		put := m.put(key, m.content(1+m.random.Int64N(9), 5, 5))
		put.PutObject.Meta.Tags = []metadata.Pair{{Name: "n", Value: fmt.Sprint(m.index)}}
		m.must(put)
	case n < 14: // the first never is current at any time
		m.apply(m.stamp(m.put(key, m.content(1))), m.stamp(m.put(key, m.content(2))))
	case n < 18:
		m.must(m.complete(m.largeUpload(key, 2)))
	case n < 24:
		m.must(m.delete(key))
	case n < 30 && len(versions) > 0:
		m.deleteVersion(versions[m.random.IntN(len(versions))])
	case n == 30:
		m.must(adminUpdate(metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)}))
	case n == 31:
		m.must(adminUpdate(metadata.UpdateBucket{Versioning: new(metadata.VersioningSuspended)}))
	case n == 32:
		for _, v := range versions {
			m.deleteVersion(v)
		}
		m.must(m.inPhotos(metadata.Command{DeleteBucket: none}))
		m.must(m.inPhotos(metadata.Command{CreateBucket: &metadata.CreateBucket{}}))
	case len(m.times) > 0:
		m.rewind(m.random.IntN(len(m.times)))
	}
}

// rewind returns to an earlier state, and compares. It makes no copies, so it only compares an old version in the bucket.
func (m *trashModel) rewind(to int) {
	inBucket, unknown := map[string]string{}, []string{}
	for _, h := range m.histories(m.times[to]) {
		switch h.Past {
		case metadata.PastInTrash:
			equal(m.t, m.must(m.returning(h)).Refused, nil)
		case metadata.PastInBucket:
			inBucket[h.Key] = m.describe(h.Key, h.Then.Version)
		case metadata.PastDeleted:
			m.must(m.delete(h.Key))
		case metadata.PastUnknown:
			unknown = append(unknown, h.Key)
		case metadata.PastGone:
			m.t.Fatalf("the version of %q is gone", h.Key)
		}
	}
	got := m.current()
	maps.Copy(got, inBucket)
	maps.DeleteFunc(got, func(key, _ string) bool { return slices.Contains(unknown, key) })
	equal(m.t, got, m.states[to])
}

func TestTheTrashKnowsEachEarlierStateOfABucket(t *testing.T) {
	for seed := range seeds(60, 10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &trashModel{lab: newTrashLab(t), random: rand.New(rand.NewPCG(seed, 0))}
			for range 80 {
				m.change()
				m.verify()
				m.times, m.states = append(m.times, m.now), append(m.states, m.current())
				m.pass(time.Second)
			}
			equal(t, m.summary().Garbage, 0)

			last := m.current()
			m.pass(trashWeek)
			m.must(releasing(metadata.ExpiredTrash, 0))
			m.verify()
			m.must(collected(m.garbage()...))
			equal(t, m.summary().Trash.Usage, metadata.TrashUsage{})
			equal(t, m.summary().StoredBytes(), m.summary().Usage.Bytes)
			equal(t, m.current(), last)
		})
	}
}

func TestHistoriesComeInPagesAndByScope(t *testing.T) {
	l := newTrashLab(t)
	var keys []string
	for i := range metadata.MaxPage + 200 {
		keys = append(keys, fmt.Sprintf("k/%04d", i))
		l.must(l.put(keys[i], l.content(1)))
	}
	good := l.now
	l.pass(time.Second)
	l.must(l.delete(keys[100:1100]...))
	var got []string
	for _, h := range l.histories(good) {
		got = append(got, h.Key)
		equal(t, h.Past == metadata.PastInTrash, h.Key >= keys[100] && h.Key < keys[1100])
	}
	equal(t, got, keys)
	for scope, want := range map[metadata.TrashScope]int{{Prefix: "k/01"}: 100, {Prefix: "k/01", Exact: true}: 0, {Prefix: "k/0100", Exact: true}: 1} {
		equal(t, len(l.ask(metadata.Query{Histories: &metadata.HistoryPage{TrashScope: scope, At: good}}).Histories), want)
		equal(t, len(l.ask(metadata.Query{ListTrash: &metadata.TrashPage{TrashScope: scope}}).Trashed), want)
	}
}

func TestTrashExpiresOnlyWhenItIsDue(t *testing.T) {
	l := newTrashLab(t)
	l.trashEach("a", "b")
	removedLast := l.now
	l.pass(trashWeek - time.Minute)
	doubted := releasing(metadata.ExpiredTrash, 0)
	doubted.TimeInDoubt = true
	l.expect(s3error.ServiceUnavailable, doubted)
	l.must(releasing(metadata.ExpiredTrash, 0))
	equal(t, l.trashedKeys(), []string{"b"})
	equal(t, l.summary().OldestGarbage, removedLast.Add(-time.Hour))

	l.pass(time.Minute)
	l.must(metadata.Command{Caller: admin, Recovered: &metadata.Recovered{Ceiling: 1}})
	l.expect(s3error.InvalidBucketState, releasing(metadata.ExpiredTrash, 0))
	l.must(metadata.Command{Caller: admin, ResumeSweep: none})
	l.must(releasing(metadata.ExpiredTrash, 0))
	equal(t, l.trashedKeys(), nil)
}

func TestABackupHoldsWhatWasRemovedAfterItBeganAndNothingOlder(t *testing.T) {
	l := newTrashLab(t)
	l.trashEach("before")
	l.pass(time.Second)
	l.must(metadata.Command{Caller: admin, Hold: &metadata.Hold{ID: "backup", For: 24 * time.Hour}})
	l.trashEach("during")
	l.must(changeTrash(metadata.ChangeTrash{Empty: &metadata.EmptyTrash{}}))
	equal(t, []int64{l.summary().Garbage, int64(len(l.garbage()))}, []int64{2, 1})
}

func TestWhatABackupHoldsDoesNotGiveWayForItsBytes(t *testing.T) {
	for _, kind := range []metadata.TrashKind{metadata.UnbrakedTrash, metadata.AnyTrash} {
		l := newTrashLab(t)
		l.trashEach("before1", "before2")
		l.pass(time.Second)
		l.must(metadata.Command{Caller: admin, Hold: &metadata.Hold{ID: "backup", For: 24 * time.Hour}})
		l.trashEach("during")
		isAllHeld := func() bool {
			a := l.ask(metadata.Query{Trashes: &metadata.Page{}})
			return a.Summary.HoldsAll(a.Trashes[0])
		}
		l.must(releasing(kind, 1))
		equal(t, isAllHeld(), false)
		for range 2 {
			l.must(releasing(kind, 1000))
			equal(t, l.trashedKeys(), []string{"during"})
			equal(t, isAllHeld(), true)
		}
		l.must(changeTrash(metadata.ChangeTrash{Release: &metadata.ReleaseTrash{Of: kind, RowBytes: 1}}))
		equal(t, l.trashedKeys(), nil)
	}
}

func TestABrakeKeepsTrashUntilNothingElseIsLeft(t *testing.T) {
	l := newTrashLab(t)
	l.trashEach("old1", "old2")
	brake := metadata.SetBrake{From: l.now.Add(time.Minute), Until: l.now.Add(4 * trashWeek), Accident: metadata.Accident{Began: l.now}}
	l.trashEach("victim1", "victim2", "junk1", "junk2")
	l.must(changeTrash(metadata.ChangeTrash{SetBrake: &brake}))

	l.must(releasing(metadata.UnbrakedTrash, 1))
	equal(t, l.trashedKeys(), []string{"junk1", "junk2", "old2", "victim1", "victim2"})
	l.must(releasing(metadata.UnbrakedTrash, 1000))
	l.must(releasing(metadata.AnyTrash, 11))
	equal(t, l.trashedKeys(), []string{"victim1", "victim2"})

	warns := func() bool { return l.ask(metadata.Query{Trashes: &metadata.Page{}}).Trashes[0].Brake.Warns(l.now) }
	equal(t, warns(), true)
	l.must(changeTrash(metadata.ChangeTrash{AnswerBrake: none}))
	l.must(changeTrash(metadata.ChangeTrash{SetBrake: &brake})) // of a leader that has not seen the answer
	equal(t, warns(), false)
	l.pass(3 * trashWeek)
	l.must(releasing(metadata.ExpiredTrash, 0))
	equal(t, l.trashedKeys(), []string{"victim1", "victim2"})
	l.pass(trashWeek)
	l.must(releasing(metadata.ExpiredTrash, 0))
	equal(t, l.trashedKeys(), nil)
}

func TestWhatWasErasedNeverReturns(t *testing.T) {
	l := newTrashLab(t)
	for _, key := range []string{"a", "ab", "dir/a", "z"} {
		l.must(l.put(key, l.content(10)))
	}
	good := l.now
	l.pass(time.Second)
	l.must(l.delete("a", "ab", "dir/a", "z"))
	planned := l.histories(good)
	for _, scope := range []metadata.TrashScope{{Prefix: "a", Exact: true}, {Prefix: "dir/"}} {
		l.must(changeTrash(metadata.ChangeTrash{Empty: &metadata.EmptyTrash{TrashScope: scope}}))
	}
	equal(t, l.trashedKeys(), []string{"ab", "z"})
	a := l.ask(metadata.Query{Histories: &metadata.HistoryPage{At: good}})
	equal(t, a.Summary.Trash.IsCompleteAt(good, a.Trashes[0], a.Bucket), false)

	isRefused := func(h metadata.History) bool { return len(l.must(l.returning(h)).Refused) > 0 }
	equal(t, []bool{isRefused(planned[0]), isRefused(planned[1]), isRefused(planned[1])}, []bool{true, false, true})
}

func TestLargeTrashGoesInPages(t *testing.T) {
	l := newTrashLab(t)
	for range 2*metadata.MaxReleases + 2 {
		l.must(l.put("busy", l.content(1)))
	}
	first := l.must(releasing(metadata.AnyTrash, 1<<40))
	second := l.must(changeTrash(metadata.ChangeTrash{Empty: &metadata.EmptyTrash{}}))
	third := l.must(changeTrash(metadata.ChangeTrash{Empty: &metadata.EmptyTrash{AfterKey: second.NextKey, After: second.NextRef}}))
	equal(t, []bool{first.More, second.More, third.More}, []bool{true, true, false})
	equal(t, []int64{first.Released.Rows, second.Released.Rows, third.Released.Rows}, []int64{metadata.MaxReleases, metadata.MaxReleases, 1})
}

func TestNoKeyReachesTheTrash(t *testing.T) {
	l := newTrashLab(t)
	l.trashEach("a")
	planned := l.histories(l.now.Add(-1))[0]
	l.must(metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: metadata.Key{Name: "boss", AccessKey: "AKboss", Secret: "secret", Admin: true}}})
	boss := metadata.Caller{AccessKey: "AKboss", Serial: l.ask(metadata.Query{Secret: new("AKboss")}).Key.Serial, Manages: true}
	for _, caller := range []metadata.Caller{l.owner, boss, {}} {
		for _, c := range []metadata.Command{
			changeTrash(metadata.ChangeTrash{KeepFor: new(time.Duration(0))}), changeTrash(metadata.ChangeTrash{Empty: &metadata.EmptyTrash{}}),
			changeTrash(metadata.ChangeTrash{AnswerBrake: none}), releasing(metadata.AnyTrash, 100), l.returning(planned),
			adminUpdate(metadata.UpdateBucket{NoTrash: new(true)}),
		} {
			c.Caller = caller
			l.expect(s3error.AccessDenied, c)
		}
		for _, q := range []metadata.Query{{Trashes: &metadata.Page{}}, {ListTrash: &metadata.TrashPage{}}, {Histories: &metadata.HistoryPage{}}} {
			q.Caller, q.Bucket = caller, photos
			_, err := metadata.Ask(l.table, q)
			wantCode(t, err, s3error.AccessDenied)
		}
	}

	overwrite := l.put("a", l.content(1)) // its owner could not undo that
	overwrite.UndoableTo = l.now.Add(-1)
	l.expect(s3error.InvalidBucketState, overwrite)
}

func TestABucketWithoutTrashKeepsWhatItHasAndWhatARewindDisplaces(t *testing.T) {
	l := newTrashLab(t)
	l.trashEach("a")
	good := l.now.Add(-1)
	l.must(adminUpdate(metadata.UpdateBucket{NoTrash: new(true)}))
	l.trashEach("b")
	l.must(l.put("a", l.content(7)))
	equal(t, []int64{l.summary().Trash.Usage.Bytes, l.summary().GarbageBytes}, []int64{10, 10})
	l.must(l.returning(l.histories(good)[0]))
	equal(t, []int64{l.summary().Trash.Usage.Bytes, l.object("a").Size}, []int64{7, 10})
}

func TestAVersionReturnsWithoutItsLockAndAsTheBucketAllows(t *testing.T) {
	l := newTrashLab(t)
	l.must(adminUpdate(metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled), Lock: &metadata.BucketLock{}}))
	put := l.put("a", l.content(10))
	put.PutObject.Meta = metadata.Meta{ACL: rights.PublicRead, Lock: metadata.Lock{Retention: metadata.Retention{Mode: metadata.Governance, Until: l.now.Add(trashWeek)}}}
	deletion := metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: "a", Version: l.must(put).Object.Version}}}
	good := l.now
	l.pass(time.Hour)
	l.must(l.inPhotos(metadata.Command{DeleteObjects: &deletion}))
	equal(t, l.trashedKeys(), nil)
	deletion.BypassGovernance = true
	l.must(l.inPhotos(metadata.Command{DeleteObjects: &deletion}))
	l.must(adminUpdate(metadata.UpdateBucket{PublicAccess: &metadata.PublicAccessChange{Block: &rights.PublicAccessBlock{BlockPublicACLs: true}}}))

	l.must(l.returning(l.histories(good)[0]))
	equal(t, l.object("a").Meta, metadata.Meta{})
	equal(t, l.object("a").Modified, l.now)
}

func TestAKeyThatWasOverwrittenWithoutATrashDoesNotCountAsDeleted(t *testing.T) {
	l := newTrashLab(t)
	put := func(size int64) time.Time {
		l.must(l.put("a", l.content(size)))
		l.pass(time.Hour)
		return l.now.Add(-time.Minute)
	}
	first := put(1)
	put(2)
	l.must(adminUpdate(metadata.UpdateBucket{NoTrash: new(true)}))
	second := l.now
	l.pass(time.Hour)
	third := put(3)
	for _, at := range []time.Time{first, third} {
		l.must(l.returning(l.histories(at)[0]))
		l.pass(time.Hour)
	}
	equal(t, l.histories(second)[0].Past, metadata.PastUnknown)
}

func TestJunkUnderTheNameOfALostObjectIsNoGain(t *testing.T) {
	for _, versioning := range []metadata.Versioning{metadata.Unversioned, metadata.VersioningEnabled} {
		l := newTrashLab(t)
		if versioning != metadata.Unversioned {
			l.must(adminUpdate(metadata.UpdateBucket{Versioning: &versioning}))
		}
		l.must(l.put("a", l.content(10)))
		l.pass(2 * trashWeek)
		l.must(l.delete("a"))
		l.must(l.put("a", l.content(20)))
		l.must(l.put("new", l.content(5)))
		today := l.ask(metadata.Query{Trashes: &metadata.Page{}}).Trashes[0].Today
		equal(t, []metadata.Amount{today.Lost, today.Added}, []metadata.Amount{{Objects: 1, Bytes: 10}, {Objects: 1, Bytes: 5}})
	}
}

func TestAVersionOfADeletedBucketReturnsPrivate(t *testing.T) {
	l := newTrashLab(t)
	put := l.put("a", l.content(10))
	put.PutObject.Meta.ACL = rights.PublicRead
	l.must(put)
	good := l.now
	l.pass(time.Hour)
	l.must(l.delete("a"))
	l.must(metadata.Command{Caller: admin, Bucket: photos, DeleteBucket: none})
	l.must(metadata.Command{Caller: admin, Bucket: photos, CreateBucket: &metadata.CreateBucket{}})
	l.must(l.returning(l.histories(good)[0]))
	equal(t, l.object("a").Meta.ACL, rights.Private)
}

func TestTheRowOfABlobSaysWhetherItIsTrash(t *testing.T) {
	l := newTrashLab(t)
	upload := l.largeUpload("parts", 2)
	l.must(l.putPart(upload.Upload, 3, l.content(3))) // it is not chosen, and so becomes garbage
	l.must(l.complete(upload))
	l.must(l.delete("parts"))
	l.trashEach("whole")
	var inTrash []bool
	for _, row := range l.ask(metadata.Query{BlobRows: &metadata.BlobRows{}}).BlobRows {
		inTrash = append(inTrash, row.InTrash)
	}
	equal(t, inTrash, []bool{true, true, false, true})
}

func TestACopyOntoItselfHidesNoObjectFromARewind(t *testing.T) {
	l := newTrashLab(t)
	l.must(l.put("a", l.content(10)))
	good := l.now
	l.pass(trashWeek)
	l.must(l.inPhotos(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "a", Meta: &metadata.Meta{}, IfContent: l.object("a").Parts[0].Content}}))
	equal(t, l.histories(good)[0].Past, metadata.PastAsNow)
	l.must(l.delete("a"))
	equal(t, l.histories(good)[0].Past, metadata.PastInTrash)
	equal(t, l.ask(metadata.Query{Trashes: &metadata.Page{}}).Trashes[0].Today.Lost, metadata.Amount{Objects: 1, Bytes: 10})
}

func TestARewindUndoesARestoreThatOverwrote(t *testing.T) {
	l := newTrashLab(t)
	l.must(l.put("a", l.content(10)))
	l.pass(time.Hour)
	restored := &metadata.RestoreObject{Object: metadata.Object{Key: "a", Size: 7, Modified: l.now.Add(-time.Minute)}, Content: l.content(7)}
	good := l.now
	l.pass(time.Hour)
	l.must(metadata.Command{Caller: admin, Bucket: photos, RestoreObject: restored})
	l.must(l.returning(l.histories(good)[0]))
	equal(t, l.object("a").Size, 10)
}

func TestTheBrakeCountsTheRewindOfAKey(t *testing.T) {
	l := newTrashLab(t)
	l.must(l.put("a", l.content(10)))
	l.must(adminUpdate(metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)}))
	l.pass(trashWeek)
	hiding := l.delete("a")
	hiding.UndoableTo = l.now.Add(-1)
	l.must(hiding)
	equal(t, l.ask(metadata.Query{Trashes: &metadata.Page{}}).Trashes[0].Today.Lost, metadata.Amount{Objects: 1, Bytes: 10})
}

func TestATrashThatIsTurnedOffKeepsWhatItHasForItsTime(t *testing.T) {
	l := newTrashLab(t)
	l.trashEach("a", "b")
	good := l.now.Add(-1)
	l.must(changeTrash(metadata.ChangeTrash{KeepFor: new(time.Duration(0))}))
	l.trashEach("c")
	l.must(releasing(metadata.ExpiredTrash, 0))
	equal(t, l.trashedKeys(), []string{"a", "b"})
	equal(t, l.must(l.returning(l.histories(good)[1])).Refused, nil)
	l.pass(trashWeek)
	l.must(releasing(metadata.ExpiredTrash, 0))
	equal(t, l.summary().Trash.IsUsable(), false)
}

func TestOnlyEmptyingAllOfItsTrashEndsTheWarningOfABucket(t *testing.T) {
	l := newTrashLab(t)
	l.trashEach("a", "b")
	l.must(changeTrash(metadata.ChangeTrash{SetBrake: &metadata.SetBrake{Until: l.now.Add(trashWeek), Accident: metadata.Accident{Began: l.now}}}))
	for _, scope := range []metadata.TrashScope{{Prefix: "a", Exact: true}, {}} {
		l.must(changeTrash(metadata.ChangeTrash{Empty: &metadata.EmptyTrash{TrashScope: scope}}))
		equal(t, l.ask(metadata.Query{Trashes: &metadata.Page{}}).Trashes[0].Brake.Warns(l.now), scope.Exact)
	}
}

func TestTheBrakeCountsWhatHasReturnedAsOlderData(t *testing.T) {
	l := newTrashLab(t)
	l.trashEach("a")
	l.must(l.returning(l.histories(l.now.Add(-1))[0]))
	l.must(l.delete("a"))
	equal(t, l.ask(metadata.Query{Trashes: &metadata.Page{}}).Trashes[0].Today.Lost, metadata.Amount{Objects: 1, Bytes: 10})
}
