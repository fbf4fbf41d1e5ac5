package metadata_test

import (
	"testing"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func newLockedLab(t testing.TB) *lab {
	l := newVersionedLab(t)
	l.must(l.setLock(metadata.BucketLock{}))
	return l
}

func (l *lab) setLock(lock metadata.BucketLock) metadata.Command {
	return l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Lock: &lock}})
}

func (l *lab) retention(mode metadata.LockMode, hours time.Duration) metadata.Retention {
	return metadata.Retention{Mode: mode, Until: l.now.Add(hours * time.Hour)}
}

func (l *lab) putLocked(key string, lock metadata.Lock) metadata.Command {
	c := l.put(key, l.content(1))
	c.PutObject.Meta.Lock = lock
	return c
}

func TestNobodyRemovesALockedVersion(t *testing.T) {
	for name, c := range map[string]struct {
		mode                metadata.LockMode
		hold, mayBeBypassed bool
	}{
		"compliance": {mode: metadata.Compliance}, "governance": {mode: metadata.Governance, mayBeBypassed: true},
		"legal hold": {hold: true}, "governance and legal hold": {mode: metadata.Governance, hold: true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			l.putVersion("k")
			l.must(l.setVersioning(metadata.VersioningEnabled))
			l.must(l.setLock(metadata.BucketLock{}))
			writer := l.addKey("writer")
			l.must(grant("writer", rights.Write))
			deletion := func(who metadata.Caller, id metadata.VersionID, bypass bool) metadata.Command {
				d := l.deleteVersion("k", id)
				d.Caller, d.DeleteObjects.BypassGovernance = who, bypass
				return d
			}
			ids := []metadata.VersionID{metadata.NullVersion, l.putVersion("k")}
			for _, id := range ids {
				update := metadata.UpdateObject{Key: "k", Version: id, LegalHold: &c.hold}
				if c.mode != "" {
					update.Retention = new(l.retention(c.mode, 1))
				}
				l.must(l.update(update))
				l.expectDeletion(s3error.AccessDenied, deletion(admin, id, false))
				l.expectDeletion(s3error.AccessDenied, deletion(writer, id, true))
				l.expect(s3error.AccessDenied, restore(metadata.Object{Key: "k", Version: id}, metadata.Content{}, ""))
				l.expect(s3error.AccessDenied, restore(metadata.Object{Key: "k", Version: id, DeleteMarker: true}, metadata.Content{}, ""))
			}
			l.expect(s3error.InvalidBucketState, l.setVersioning(metadata.VersioningSuspended))
			l.expectDeletion("", l.delete("k"))
			l.expect(s3error.BucketNotEmpty, metadata.Command{Caller: admin, Bucket: photos, DeleteBucket: none})
			l.pass(time.Hour - 1)
			l.expectDeletion(s3error.AccessDenied, deletion(l.owner, ids[0], false))
			equal(t, l.garbage(), nil)
			equal(t, len(l.must(deletion(l.owner, ids[0], true)).Refused) == 0, c.mayBeBypassed)
			l.pass(1)
			if c.hold {
				l.expectDeletion(s3error.AccessDenied, deletion(admin, ids[1], true))
				l.must(l.update(metadata.UpdateObject{Key: "k", Version: ids[1], LegalHold: new(false)}))
			}
			l.expectDeletion("", deletion(writer, ids[1], false))
		})
	}
}

func TestARetentionOnlyGrowsUnlessBypassed(t *testing.T) {
	l := newLockedLab(t)
	const g, c, denied = metadata.Governance, metadata.Compliance, s3error.AccessDenied
	for _, change := range []struct {
		from            metadata.LockMode // for two hours
		to              metadata.Retention
		plain, bypassed s3error.Code
	}{
		{g, l.retention(g, 2), "", ""}, {g, l.retention(g, 3), "", ""}, {c, l.retention(c, 3), "", ""},
		{g, l.retention(g, 1), denied, ""}, {g, l.retention(c, 2), denied, ""}, {g, metadata.Retention{}, denied, ""},
		{c, l.retention(c, 1), denied, denied}, {c, l.retention(g, 3), denied, denied}, {c, metadata.Retention{}, denied, denied},
		{g, l.retention(g, 0), s3error.InvalidArgument, s3error.InvalidArgument},
		{g, metadata.Retention{Mode: g}, s3error.InvalidArgument, s3error.InvalidArgument},
		{g, l.retention("", 3), s3error.MalformedXML, s3error.MalformedXML},
	} {
		want := l.retention(change.from, 2)
		l.must(l.putLocked("k", metadata.Lock{Retention: want}))
		for i, code := range []s3error.Code{change.plain, change.bypassed} {
			l.expect(code, l.update(metadata.UpdateObject{Key: "k", Retention: &change.to, BypassGovernance: i == 1}))
			if code == "" {
				want = change.to
			}
			equal(t, l.object("k").Meta.Lock.Retention, want)
		}
	}
	l.must(l.putLocked("k", metadata.Lock{Retention: l.retention(c, 1)}))
	l.pass(time.Hour)
	l.must(l.update(metadata.UpdateObject{Key: "k", Retention: new(l.retention(g, 1))}))
}

func TestALockNeedsABucketThatCanKeepIt(t *testing.T) {
	l := newLab(t)
	l.expect(s3error.InvalidBucketState, l.setLock(metadata.BucketLock{}))
	l.expect(s3error.BucketAlreadyOwnedByYou, l.inPhotos(metadata.Command{CreateBucket: &metadata.CreateBucket{Lock: true}}))
	l.must(l.setVersioning(metadata.VersioningSuspended))
	l.expect(s3error.InvalidBucketState, l.setLock(metadata.BucketLock{}))
	l.must(l.setVersioning(metadata.VersioningEnabled))
	l.putVersion("k")
	lock := metadata.Lock{Retention: l.retention(metadata.Compliance, 1)}
	for _, c := range []metadata.Command{
		l.putLocked("k", lock), l.putLocked("k", metadata.Lock{LegalHold: new(true)}),
		l.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "k", Meta: metadata.Meta{Lock: lock}}}),
		l.update(metadata.UpdateObject{Key: "k", Retention: &lock.Retention}), l.update(metadata.UpdateObject{Key: "k", LegalHold: new(false)}),
	} {
		l.expect(s3error.InvalidRequest, c)
	}
	for _, bad := range []metadata.BucketLock{{Mode: metadata.Governance}, {Mode: metadata.Governance, Days: 1, Years: 1}, {Mode: metadata.Governance, Days: -1}, {Mode: metadata.Governance, Years: 101}} {
		l.expect(s3error.InvalidArgument, l.setLock(bad))
	}
	l.expect(s3error.MalformedXML, l.setLock(metadata.BucketLock{Days: 1}))
}

func TestANewVersionGetsTheDefaultRetention(t *testing.T) {
	l := newLockedLab(t)
	upload := l.largeUpload("parts", 1)
	l.must(l.setLock(metadata.BucketLock{Mode: metadata.Compliance, Years: 1}))
	l.pass(time.Hour + time.Microsecond)
	own := l.retention(metadata.Governance, 1)
	l.must(l.complete(upload))
	l.must(l.putLocked("held", metadata.Lock{LegalHold: new(true)}))
	l.must(l.putLocked("own", metadata.Lock{Retention: own}))
	l.must(l.deleteVersion("own", l.must(l.delete("own")).Deleted[0].Version))
	l.must(l.setLock(metadata.BucketLock{}))
	l.putVersion("later")
	byDefault := metadata.Retention{Mode: metadata.Compliance, Until: epoch.Add(time.Hour).AddDate(1, 0, 0)}
	for key, want := range map[string]metadata.Retention{"parts": byDefault, "held": byDefault, "own": own, "later": {}} {
		equal(t, l.object(key).Meta.Lock.Retention, want)
	}
}
