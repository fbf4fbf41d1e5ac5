package metadata_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

// absentVersion is well formed, and older than all that a lab gives out.
const absentVersion metadata.VersionID = "00000000000000090000000000000009"

func newVersionedLab(t testing.TB) *lab {
	l := newLab(t)
	l.must(l.setVersioning(metadata.VersioningEnabled))
	return l
}

func (l *lab) setVersioning(v metadata.Versioning) metadata.Command {
	return l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Versioning: &v}})
}

func (l *lab) update(c metadata.UpdateObject) metadata.Command {
	return l.inPhotos(metadata.Command{UpdateObject: &c})
}

func (l *lab) deleteVersion(key string, id metadata.VersionID) metadata.Command {
	return l.inPhotos(metadata.Command{DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: key, Version: id}}}})
}

// expectDeletion carries out the deletion of one key, and wants the code of its refusal, or "".
func (l *lab) expectDeletion(code s3error.Code, c metadata.Command) {
	l.t.Helper()
	var got string
	if refused := l.must(c).Refused; len(refused) > 0 {
		got = refused[0].Code
	}
	equal(l.t, got, string(code))
}

func (l *lab) putVersion(key string) metadata.VersionID {
	l.t.Helper()
	return l.must(l.put(key, l.content(1))).Object.Version
}

func (l *lab) version(key string, id metadata.VersionID) *metadata.Object {
	l.t.Helper()
	return l.ask(metadata.Query{GetObject: &metadata.GetObject{Key: key, Version: id}}).Object
}

func (l *lab) versions() []metadata.Object {
	return l.ask(metadata.Query{ListVersions: &metadata.ListVersions{Page: metadata.Page{Limit: metadata.MaxPage}}}).Objects
}

func (l *lab) versionIDs() (ids []metadata.VersionID) {
	for _, o := range l.versions() {
		ids = append(ids, o.Version)
	}
	return ids
}

func TestARefusalNamesTheDeleteMarker(t *testing.T) {
	l := newVersionedLab(t)
	id := l.putVersion("k")
	marker := l.must(l.delete("k")).Deleted[0].Version
	for _, c := range []struct {
		who         metadata.Caller
		id, marker  metadata.VersionID
		get, update s3error.Code
	}{
		{l.owner, "", marker, s3error.NoSuchKey, s3error.MethodNotAllowed},
		{l.owner, marker, marker, s3error.MethodNotAllowed, s3error.MethodNotAllowed},
		{l.owner, id, "", "", ""},
		{l.owner, absentVersion, "", s3error.NoSuchVersion, s3error.NoSuchVersion},
		{l.owner, metadata.NullVersion, "", s3error.NoSuchVersion, s3error.NoSuchVersion},
		{l.owner, "x", "", s3error.InvalidArgument, s3error.InvalidArgument},
		{l.owner, metadata.VersionID(strings.Repeat("f", 32)), "", s3error.InvalidArgument, s3error.InvalidArgument},
		{metadata.Caller{}, "", "", s3error.AccessDenied, s3error.AccessDenied},
		{metadata.Caller{}, marker, "", s3error.AccessDenied, s3error.AccessDenied},
		{metadata.Caller{}, absentVersion, "", s3error.AccessDenied, s3error.AccessDenied},
	} {
		_, err := metadata.Ask(l.table, metadata.Query{Caller: c.who, Bucket: photos, GetObject: &metadata.GetObject{Key: "k", Version: c.id}})
		wantCode(t, err, c.get)
		equal(t, metadata.MarkerOf(err), c.marker)
		_, err = l.do(metadata.Command{Caller: c.who, Bucket: photos, UpdateObject: &metadata.UpdateObject{Key: "k", Version: c.id, Tags: &[]metadata.Pair{}}})
		wantCode(t, err, c.update)
		equal(t, metadata.MarkerOf(err), c.marker)
	}
}

func TestADeleteMarkerMatchesNoCondition(t *testing.T) {
	l := newVersionedLab(t)
	deleteIf := func(id metadata.VersionID, etag string) metadata.Command {
		c := l.deleteVersion("k", id)
		c.DeleteObjects.Objects[0].Condition.IfMatch = etag
		return c
	}
	l.expectDeletion("", deleteIf("", "*"))
	equal(t, l.versions(), nil)
	old, latest := l.version("k", l.putVersion("k")), l.version("k", l.putVersion("k"))
	l.expectDeletion(s3error.PreconditionFailed, deleteIf("", old.ETag))
	l.expectDeletion(s3error.PreconditionFailed, deleteIf(old.Version, latest.ETag))
	l.expectDeletion("", deleteIf(old.Version, old.ETag))
	l.expectDeletion("", deleteIf("", latest.ETag))
	l.expectDeletion(s3error.PreconditionFailed, deleteIf("", "*"))
	l.expect(s3error.NoSuchKey, l.putIf("k", l.content(1), metadata.Condition{IfMatch: "*"}))
	l.must(l.putIf("k", l.content(1), metadata.Condition{IfNoneMatch: "*"}))
	equal(t, l.summary().Usage, metadata.Usage{Objects: 1, OldVersions: 1, DeleteMarkers: 1, Bytes: 2})
}

func TestABucketStaysWhileItHasAVersionOrAMarker(t *testing.T) {
	l := newVersionedLab(t)
	l.expect(s3error.MalformedXML, l.setVersioning(metadata.Unversioned))
	l.putVersion("k")
	l.must(l.delete("k"))
	for _, id := range slices.Backward(l.versionIDs()) {
		l.expect(s3error.BucketNotEmpty, l.inPhotos(metadata.Command{DeleteBucket: none}))
		l.must(l.deleteVersion("k", id))
	}
	l.must(l.inPhotos(metadata.Command{DeleteBucket: none}))
}

func TestACopyOntoItselfChangesNoVersion(t *testing.T) {
	l := newVersionedLab(t)
	content := l.version("k", l.putVersion("k")).Parts[0].Content
	l.expect(s3error.ConditionalRequestConflict, l.update(metadata.UpdateObject{Key: "k", Meta: &metadata.Meta{}, IfContent: content}))
}

// The store's time stands still here, so it tells no ids apart.
func TestAVersionIDIsNeverUsedAgain(t *testing.T) {
	l := newVersionedLab(t)
	survivor := *l
	survivor.table = l.table.Clone()
	ids := []metadata.VersionID{l.putVersion("k")}
	l.must(l.deleteVersion("k", ids[0]))
	survivor.must(metadata.Command{Caller: admin, Recovered: &metadata.Recovered{}})
	ids = append(ids, l.putVersion("k"), l.putVersion("other"), survivor.putVersion("k"))

	commands := []metadata.Command{{CreateBucket: &metadata.CreateBucket{Lock: true}}, {PutObject: &metadata.PutObject{Key: "k"}}}
	for i := range commands {
		commands[i].Request[0], commands[i].Store, commands[i].Caller, commands[i].Bucket = byte(1+i), "another store", admin, photos
	}
	outcomes, err := metadata.Apply(&metatest.Table{}, 1, metadata.Entry{Store: "another store", Now: epoch, Commands: commands})
	wantCode(t, err, "")
	ids = append(ids, outcomes[1].Result.Object.Version)
	for i, id := range ids {
		if slices.Contains(ids[:i], id) || url.QueryEscape(string(id)) != string(id) {
			t.Errorf("id %d of %q", i, ids)
		}
	}
}

// costsBeside returns the rows that operations read and write in a bucket whose key "many" has
// that many versions and delete markers above its null version.
func costsBeside(t *testing.T, count int) map[string]int {
	l := newLab(t)
	l.putVersion("many")
	l.must(l.setVersioning(metadata.VersioningEnabled))
	middle := l.putVersion("many")
	l.fill(count, func(i int) metadata.Command {
		if i%2 == 0 {
			return l.delete("many", fmt.Sprint("marked", i))
		}
		return l.put("many", l.content(1))
	})
	latest := l.putVersion("many")
	l.putVersion("other")
	costs := map[string]int{}
	for what, q := range map[string]metadata.Query{
		"get":           {GetObject: &metadata.GetObject{Key: "many", Blobs: true}},
		"get old":       {GetObject: &metadata.GetObject{Key: "many", Version: middle}},
		"get null":      {GetObject: &metadata.GetObject{Key: "many", Version: metadata.NullVersion}},
		"get other":     {GetObject: &metadata.GetObject{Key: "other"}},
		"list":          {ListObjects: &metadata.Page{Limit: 9}},
		"list other":    {ListVersions: &metadata.ListVersions{Page: metadata.Page{Prefix: "o", Limit: 9}}},
		"list prefixes": {ListVersions: &metadata.ListVersions{Page: metadata.Page{Delimiter: "a", Limit: 9}}},
		"list the rest": {ListVersions: &metadata.ListVersions{Page: metadata.Page{After: "many", Limit: 1}, AfterVersion: middle}},
	} {
		m := &meter{Batch: l.table}
		q.Caller, q.Bucket = l.owner, photos
		_, err := metadata.Ask(m, q)
		wantCode(t, err, "")
		costs[what] = m.reads
	}
	for i, c := range []metadata.Command{
		l.deleteVersion("many", latest), l.put("many", l.content(1)), l.delete("many"), l.deleteVersion("many", middle),
		l.setVersioning(metadata.VersioningSuspended), l.put("many", l.content(1)), l.delete("many"), l.deleteVersion("many", metadata.NullVersion),
	} {
		m := l.metered(c)
		costs[fmt.Sprint("command ", i)] = m.reads + m.writes
	}
	return costs
}

func TestManyVersionsSlowNothing(t *testing.T) { equal(t, costsBeside(t, 1000), costsBeside(t, 4)) }

func TestASmallObjectIsReadFromOneRow(t *testing.T) {
	l := newLab(t)
	for blobs, want := range []int{2, 1, 1, 2} { // for an empty one, the state says whether it counts as sealed
		content := l.content(slices.Repeat([]int64{1}, blobs)...)
		l.must(l.put("k", content))
		m := &meter{Batch: l.table}
		answer, err := metadata.Ask(m, metadata.Query{Caller: admin, Bucket: photos, GetObject: &metadata.GetObject{Key: "k", Blobs: true}})
		wantCode(t, err, "")
		equal(t, answer.Blobs, [][]metadata.Blob{content.Blobs})
		equal(t, m.reads-1, want) // one is the bucket's
	}
}

func TestARestoreKeepsVersionsInAnyOrder(t *testing.T) {
	source := newLockedLab(t)
	source.now = source.now.AddDate(1, 0, 0) // the target's clock is behind
	source.putVersion("k")
	source.must(source.putLocked("k", metadata.Lock{Retention: source.retention(metadata.Compliance, 1), LegalHold: new(true)}))
	source.must(source.delete("k"))
	source.putVersion("k")
	saved := source.versions()
	for _, order := range [][]int{{0, 1, 2, 3}, {3, 2, 1, 0}, {2, 0, 3, 1}} {
		target := newLockedLab(t)
		target.must(target.setLock(metadata.BucketLock{Mode: metadata.Governance, Days: 1}))
		for _, i := range order {
			o, content := saved[i], metadata.Content{}
			if !o.DeleteMarker {
				o, content = *source.version("k", o.Version), target.content(1)
			}
			target.must(restore(o, content, ""))
			if !o.DeleteMarker {
				equal(t, target.version("k", o.Version).Meta, o.Meta)
			}
		}
		if order[0] == 0 {
			equal(t, target.versions(), saved)
		}
		equal(t, append([]metadata.VersionID{target.putVersion("k")}, source.versionIDs()...), target.versionIDs())
	}
}

func TestARestoreRefusesVersionsThatTheBucketCannotKeep(t *testing.T) {
	l := newLab(t)
	expect := func(code s3error.Code, o metadata.Object) {
		t.Helper()
		o.Key = "k"
		l.expect(code, restore(o, metadata.Content{}, ""))
	}
	expect(s3error.InvalidBucketState, metadata.Object{Version: absentVersion})
	l.must(l.setVersioning(metadata.VersioningSuspended))
	expect(s3error.InvalidRequest, metadata.Object{Version: absentVersion, Meta: metadata.Meta{Lock: metadata.Lock{LegalHold: new(true)}}})
	expect(s3error.InvalidArgument, metadata.Object{Version: "x"})
	expect(s3error.InvalidArgument, metadata.Object{Version: "f" + absentVersion[1:]})
	expect(s3error.InvalidArgument, metadata.Object{DeleteMarker: true})
	expect("", metadata.Object{Version: absentVersion})
	expect(s3error.InvalidArgument, metadata.Object{Version: metadata.NullVersion, Place: absentVersion})
	expect("", metadata.Object{Version: metadata.NullVersion, Modified: time.Unix(0, 0)})
	equal(t, l.versionIDs(), []metadata.VersionID{absentVersion, metadata.NullVersion})
	l.expect(s3error.InvalidRequest, restore(metadata.Object{Key: "k", Size: 1, Version: absentVersion, DeleteMarker: true}, l.content(1), ""))
}

// A seek among the current objects would pass the tombstones of all later keys, once for each key.
func TestAScanOfDeletedKeysSeeksAmongTheObjectsOnce(t *testing.T) {
	const keys = 50
	l := ruleLab{newLab(t)}
	l.keepVersions()
	for i := range keys {
		key := "k" + strings.Repeat("\x00", i)
		l.write(key, 1, metadata.Meta{})
		l.must(l.delete(key))
	}
	l.setRules(s3rules.LifecycleRule{ExpireDays: 1})
	moves := 0
	answer, err := metadata.Ask(seekCounter{l.table, &moves}, metadata.Query{Caller: admin, Bucket: photos, Scan: &metadata.Scan{At: l.now}})
	wantCode(t, err, "")
	equal(t, answer.Scanned.Examined, keys)
	if moves > 2*keys+10 {
		t.Errorf("the cursors have moved %d times for %d keys", moves, keys)
	}
}
