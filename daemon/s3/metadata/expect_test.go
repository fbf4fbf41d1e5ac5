package metadata_test

import (
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

var nightly = metadata.Expectation{Every: 24 * time.Hour, Prefix: "in/"}

func expecting(e metadata.Expectation) metadata.Command {
	return asAdmin(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Expect: &e}})
}

func (l *lab) wait() metadata.UploadWait {
	return l.ask(metadata.Query{Caller: admin, Bucket: photos, GetBucket: new(policy.GetBucketACL)}).Bucket.Wait
}

func (l *lab) uploadedNow(key string) metadata.UploadWait {
	return metadata.UploadWait{Since: l.now, LastUpload: l.now, LastKey: key}
}

func TestOnlyUploadsBelowThePrefixEndTheWait(t *testing.T) {
	putVia := func(via metadata.Via) func(*lab) metadata.Command {
		return func(l *lab) metadata.Command {
			c := l.put("in/new", l.content(3))
			c.Via = via
			return c
		}
	}
	for name, c := range map[string]struct {
		counts  bool
		command func(*lab) metadata.Command
	}{
		"a PUT":  {true, putVia(0)},
		"a POST": {true, putVia(metadata.ViaForm)},
		"a copy": {true, putVia(metadata.ViaCopy)},
		"a PUT that leaves the usage as it is": {true, func(l *lab) metadata.Command {
			return l.put("in/old", l.content(3))
		}},
		"a completed upload": {true, func(l *lab) metadata.Command {
			return l.complete(l.upload("in/new", metadata.Checksum{}, l.content(3)))
		}},
		"the parts of an upload": {false, func(l *lab) metadata.Command {
			return l.putPart(l.upload("in/new", metadata.Checksum{}, l.content(3)).Upload, 2, l.content(3))
		}},
		"a PUT elsewhere":   {false, func(l *lab) metadata.Command { return l.put("locks/in/a", l.content(3)) }},
		"a folder's marker": {false, func(l *lab) metadata.Command { return l.put("in/", l.content(3)) }},
		"a deletion":        {false, func(l *lab) metadata.Command { return l.delete("in/old") }},
		"new tags": {false, func(l *lab) metadata.Command {
			tags := []metadata.Pair{{Name: "a", Value: "b"}}
			return l.inPhotos(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "in/old", Tags: &tags}})
		}},
		"a restore": {false, func(l *lab) metadata.Command {
			restore := metadata.RestoreObject{Object: metadata.Object{Key: "in/new", Size: 3}, Content: l.content(3)}
			return asAdmin(metadata.Command{RestoreObject: &restore})
		}},
		"a rewind": {false, func(l *lab) metadata.Command {
			enable := metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)}
			l.must(asAdmin(metadata.Command{UpdateBucket: &enable}))
			c := putVia(metadata.ViaCopy)(l)
			c.UndoableTo = epoch
			return c
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			l.must(l.put("in/old", l.content(3)))
			equal(t, l.wait(), metadata.UploadWait{}) // older masters could not decode its row otherwise
			l.must(expecting(nightly))
			l.pass(time.Hour)
			l.must(c.command(l))
			want := metadata.UploadWait{Since: epoch}
			if c.counts {
				want = l.uploadedNow("owner")
			}
			equal(t, l.wait(), want)
		})
	}
}

func TestSlashesInFrontOfAPrefixOrKeyDoNotMatter(t *testing.T) {
	for prefix, key := range map[string]string{"/in/": "in/a", "in/": "/in/a", "/in": "/in/a"} {
		l := newLab(t)
		l.must(expecting(metadata.Expectation{Every: time.Hour, Prefix: prefix}))
		l.must(l.put(key, l.content(3)))
		equal(t, l.wait(), l.uploadedNow("owner"))
	}
}

func TestARefusedUploadDoesNotEndTheWait(t *testing.T) {
	l := newLab(t)
	l.must(expecting(nightly))
	l.must(asAdmin(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Quota: &metadata.Quota{Bytes: 1}}}))
	l.expect(s3error.QuotaExceeded, l.put("in/a", l.content(3)))
	equal(t, l.wait(), metadata.UploadWait{Since: epoch})
}

func TestAChangedExpectationBeginsTheWaitAnew(t *testing.T) {
	for next, want := range map[metadata.Expectation]metadata.UploadWait{
		{Every: time.Hour, Prefix: "in/"}: {Since: epoch.Add(time.Hour), LastUpload: epoch, LastKey: "owner"},
		{Every: time.Hour, Prefix: "ex/"}: {Since: epoch.Add(time.Hour)},
		{}:                                {},
	} {
		l := newLab(t)
		l.must(expecting(nightly))
		l.must(l.put("in/a", l.content(3)))
		l.pass(time.Hour)
		l.must(expecting(next))
		equal(t, l.wait(), want)
	}
}

func TestOnlyAnAdminSetsAnExpectationAndOnlyAValidOne(t *testing.T) {
	l := newLab(t)
	l.expect(s3error.AccessDenied, l.inPhotos(expecting(metadata.Expectation{})))
	for _, e := range []metadata.Expectation{
		{Prefix: "in/"}, {Every: -time.Hour}, {Every: 59 * time.Second}, {Every: 1001 * 24 * time.Hour},
		{Every: time.Hour + time.Millisecond}, {Every: time.Hour, Prefix: "\xff"},
		{Every: time.Hour, Prefix: strings.Repeat("a", metadata.MaxKeyLength+1)},
	} {
		l.expect(s3error.InvalidArgument, expecting(e))
	}
}

func TestAnUploadIsDatedByTheMastersEvenIfTheStoreIsAhead(t *testing.T) {
	l := newLab(t)
	l.must(expecting(nightly))
	l.pass(1000 * time.Hour)
	l.pass(-999 * time.Hour)
	l.must(l.put("in/a", l.content(3)))
	equal(t, l.wait(), l.uploadedNow("owner"))
}

func TestAVersionFromItsSourceEndsTheWaitOfAReplica(t *testing.T) {
	l := newReplicaLab(t)
	l.must(expecting(nightly))
	l.pass(time.Hour)
	l.must(l.send(l.offerMarker("in/gone", epoch)))
	equal(t, l.wait(), metadata.UploadWait{Since: epoch})
	l.must(l.send(l.version("in/a", epoch)))
	equal(t, l.wait(), l.uploadedNow("source"))
}

func TestTheWaitOfAnImportedBucketBeginsWhenTheImportIsFinished(t *testing.T) {
	l := newImportLab(t, false)
	l.must(expecting(nightly))
	l.pass(1000 * time.Hour)
	equal(t, l.bucket().Expected().IsOverdueAt(l.now), false)
	l.must(l.finish())
	equal(t, l.bucket().Expected().Due, l.now.Add(30*time.Hour))
}
