package metadata_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

// replicaLab is a lab whose bucket is a replica with object lock. It has the null version of "old" from before.
type replicaLab struct {
	*lab
	source metadata.Caller
}

func newReplicaLab(t *testing.T) replicaLab {
	l := replicaLab{lab: newLab(t)}
	l.source = l.addKey("source")
	l.must(l.put("old", l.content(3)))
	l.must(asAdmin(metadata.Command{UpdateBucket: &metadata.UpdateBucket{
		Versioning: new(metadata.VersioningEnabled), Lock: &metadata.BucketLock{}, Replica: &metadata.ReplicaRole{Key: "source"},
	}}))
	return l
}

func asAdmin(c metadata.Command) metadata.Command {
	c.Caller, c.Bucket = admin, photos
	return c
}

func idAt(t time.Time) metadata.VersionID {
	return metadata.VersionID(fmt.Sprintf("%016x%016x", t.UnixMicro(), 7))
}

func (l replicaLab) send(c metadata.Replicate) metadata.Command {
	c.Source = "first"
	return metadata.Command{Caller: l.source, Bucket: photos, Replicate: &c}
}

// version returns a change that adds a version of 5 bytes, which was written at the given time.
func (l replicaLab) version(key string, at time.Time) metadata.Replicate {
	content := l.content(5)
	return metadata.Replicate{Step: metadata.AddVersion, Content: content, Object: metadata.Object{Key: key, Version: idAt(at), Modified: at, Size: 5, ETag: etagOf(content)}}
}

// again returns c with new blobs of the same bytes.
func (l replicaLab) again(c metadata.Replicate) metadata.Replicate {
	c.Content.Blobs = l.content(c.Object.Size).Blobs
	return c
}

// offerMarker offers a marker, and returns the change that adds it.
func (l replicaLab) offerMarker(key string, at time.Time) metadata.Replicate {
	c := metadata.Replicate{Step: metadata.OfferVersion, Object: metadata.Object{Key: key, Version: idAt(at), Modified: at, DeleteMarker: true}}
	c.Step, c.Upload = metadata.AddVersion, l.must(l.send(c)).UploadID
	return c
}

func (l replicaLab) removal(key string, id metadata.VersionID) metadata.Command {
	return l.send(metadata.Replicate{Step: metadata.RemoveMarker, Object: metadata.Object{Key: key, Version: id}})
}

func (l replicaLab) find(key string, id metadata.VersionID) metadata.Object {
	return l.ask(metadata.Query{FindVersions: &[]metadata.VersionRef{{Key: key, Version: id}}}).Objects[0]
}

func (l replicaLab) bucket() *metadata.Bucket {
	return l.ask(metadata.Query{GetBucket: new(policy.GetBucketACL)}).Bucket
}

func (l replicaLab) setRole(role metadata.ReplicaRole) {
	l.must(asAdmin(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Replica: &role}}))
}

func TestAReplicaRefusesOtherWriters(t *testing.T) {
	l := newReplicaLab(t)
	writes := func() []metadata.Command {
		return []metadata.Command{
			l.put("new", l.content(1)), l.delete("old"),
			l.inPhotos(metadata.Command{DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: "old", Version: metadata.NullVersion}}}}),
			l.complete(&metadata.CompleteUpload{Upload: metadata.UploadRef{Key: "old", ID: "1"}}),
			l.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "new"}, UndoableTo: epoch.Add(-time.Hour)}),
			l.inPhotos(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "old", Tags: &[]metadata.Pair{{Name: "a"}}}, UndoableTo: epoch.Add(-time.Hour)}),
		}
	}
	l.must(asAdmin(metadata.Command{Grant: &metadata.Grant{Key: "source", Right: rights.Own}}))
	for _, caller := range []metadata.Caller{l.owner, l.source, admin} {
		for i, c := range writes() {
			c.Caller = caller
			if _, err := l.do(c); err == nil || !strings.Contains(err.Error(), "read-only replica") {
				t.Errorf("write %d of %+v: %v", i, caller, err)
			}
		}
	}
	l.expect(s3error.InvalidBucketState, asAdmin(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Versioning: new(metadata.VersioningSuspended)}}))
	l.expect(s3error.AccessDenied, l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Replica: &metadata.ReplicaRole{}}}))
	equal(t, l.bucket().Usage, metadata.Usage{Objects: 1, Bytes: 3})

	// A restore goes on, also in parts.
	upload := l.must(asAdmin(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "saved"}})).UploadID
	l.must(asAdmin(l.putPart(metadata.UploadRef{Key: "saved", ID: upload}, 1, l.content(4))))
	l.must(asAdmin(metadata.Command{RestoreObject: &metadata.RestoreObject{Object: metadata.Object{Key: "saved", Size: 4, Version: idAt(epoch)}, Upload: upload}}))

	l.setRole(metadata.ReplicaRole{Key: "source", Promoted: l.now})
	l.must(l.put("new", l.content(1)))
	l.expect(s3error.ReplicaPromoted, l.send(l.version("late", epoch)))
}

func TestAReplicaNeedsVersioning(t *testing.T) {
	l := newLab(t)
	l.expect(s3error.InvalidBucketState, asAdmin(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Replica: &metadata.ReplicaRole{Key: "source"}}}))
}

func TestTheKeyOfTheSourceManagesNothing(t *testing.T) {
	l := newReplicaLab(t)
	l.must(asAdmin(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Owner: new("source")}}))
	for i, c := range []metadata.Command{
		{DeleteBucket: none},
		{UpdateBucket: &metadata.UpdateBucket{Lifecycle: &[]s3rules.LifecycleRule{{ID: "all", OldVersionDays: 1}}}},
		{UpdateBucket: &metadata.UpdateBucket{Policy: new("")}},
		{UpdateBucket: &metadata.UpdateBucket{Lock: &metadata.BucketLock{}}},
		{UpdateBucket: &metadata.UpdateBucket{ACL: new(rights.PublicRead)}},
		{UpdateObject: &metadata.UpdateObject{Key: "old", LegalHold: new(false)}},
		{UpdateObject: &metadata.UpdateObject{Key: "old", Retention: &metadata.Retention{}, BypassGovernance: true}},
		{AbortUpload: &metadata.UploadRef{Key: "old", ID: "1"}},
	} {
		c.Caller, c.Bucket = l.source, photos
		if _, err := l.do(c); s3error.CodeOf(err) != s3error.AccessDenied {
			t.Errorf("command %d: %v", i, err)
		}
	}
}

func TestAReplicaTakesOneKeyAndOneStore(t *testing.T) {
	l := newReplicaLab(t)
	byOwner := l.send(l.version("a", epoch))
	byOwner.Caller = l.owner
	l.expect(s3error.AccessDenied, byOwner)
	l.must(l.send(l.version("a", epoch)))
	equal(t, l.bucket().Replica, metadata.ReplicaRole{Key: "source", Source: "first"})

	fromOther := func() metadata.Command {
		c := l.send(l.version("b", epoch))
		c.Replicate.Source = "other"
		return c
	}
	l.expect(s3error.AccessDenied, fromOther())
	l.setRole(metadata.ReplicaRole{Key: "source"})
	l.must(fromOther())

	narrowed := fromOther()
	narrowed.Caller.Session = &metadata.Session{Policy: &policy.Policy{}}
	l.expect(s3error.AccessDenied, narrowed)
	deny := `{"Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:ReplicateObject","Resource":"arn:aws:s3:::photos/*"}]}`
	l.must(asAdmin(metadata.Command{Revised: true, UpdateBucket: &metadata.UpdateBucket{Policy: &deny}}))
	l.expect(s3error.AccessDenied, fromOther())
}

// Rule N22.
func TestNoChangeOfASourceDestroysAVersion(t *testing.T) {
	for seed := range seeds(20, 3) {
		l, random := newReplicaLab(t), rand.New(rand.NewPCG(seed, 0))
		kept := map[metadata.VersionID]string{metadata.NullVersion: l.object("old").ETag}
		for range 150 {
			c := l.version("old", epoch.Add(time.Duration(random.IntN(5)-2)*time.Second))
			if random.IntN(3) == 0 {
				c.Object.Version, c.Object.Place = metadata.NullVersion, c.Object.Version
			}
			c.Object.DeleteMarker = random.IntN(2) == 0
			if c.Object.DeleteMarker {
				c.Content, c.Object.Size, c.Object.ETag = metadata.Content{}, 0, ""
				offer, _ := l.do(l.send(metadata.Replicate{Object: c.Object}))
				c.Upload = offer.UploadID
			}
			c.Step = metadata.ReplicaStep(random.IntN(5))
			if result, _ := l.do(l.send(c)); result.Object != nil && !result.Object.DeleteMarker && kept[c.Object.Version] == "" {
				kept[c.Object.Version] = c.Object.ETag
			}
			for id, etag := range kept {
				if got := l.find("old", id); got.ETag != etag {
					t.Fatalf("seed %d: after %+v version %s is %+v", seed, c, id, got)
				}
			}
		}
	}
}

func TestARepeatChangesOnlyTagsAndGrowsLocks(t *testing.T) {
	l := newReplicaLab(t)
	days := func(mode metadata.LockMode, n int) metadata.Retention {
		return metadata.Retention{Mode: mode, Until: epoch.AddDate(0, 0, n)}
	}
	c := l.version("a", epoch)
	l.must(l.send(c))
	for i, step := range []struct{ sent, want metadata.Lock }{
		{metadata.Lock{Retention: days(metadata.Governance, 5)}, metadata.Lock{Retention: days(metadata.Governance, 5)}},
		{metadata.Lock{Retention: days(metadata.Governance, 4), LegalHold: new(true)}, metadata.Lock{Retention: days(metadata.Governance, 5), LegalHold: new(true)}},
		{metadata.Lock{LegalHold: new(false)}, metadata.Lock{Retention: days(metadata.Governance, 5), LegalHold: new(true)}},
		{metadata.Lock{Retention: days(metadata.Compliance, 5)}, metadata.Lock{Retention: days(metadata.Compliance, 5), LegalHold: new(true)}},
		{metadata.Lock{Retention: days(metadata.Governance, 9)}, metadata.Lock{Retention: days(metadata.Compliance, 5), LegalHold: new(true)}},
	} {
		tags := []metadata.Pair{{Name: "step", Value: fmt.Sprint(i)}}
		c.Object.Meta = metadata.Meta{Lock: step.sent, Tags: tags, ACL: rights.PublicRead, User: tags}
		c = l.again(c)
		l.must(l.send(c))
		equal(t, l.object("a").Meta, metadata.Meta{Lock: step.want, Tags: tags})
		equal(t, slices.Contains(l.garbageBlobs(), c.Content.Blobs[0]), true)
	}
	l.must(l.inPhotos(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "a", LegalHold: new(false)}}))
	l.expect(s3error.ReplicaConflict, l.send(l.version("a", epoch)))
}

func TestASourceCannotPublishOrBackdate(t *testing.T) {
	l := newReplicaLab(t)
	l.must(l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Lifecycle: &[]s3rules.LifecycleRule{{ID: "old", OldVersionDays: 30}}}}))
	longAgo := epoch.AddDate(-1, 0, 0)
	newer, older := l.version("a", longAgo.Add(time.Hour)), l.version("a", longAgo)
	older.Object.Replaced, newer.Object.Meta.ACL = longAgo, rights.PublicRead
	l.must(l.send(newer))
	l.must(l.send(older))
	equal(t, l.object("a").Meta.ACL, rights.Private)
	expire := asAdmin(metadata.Command{Expire: &metadata.Expire{Items: []metadata.Expiry{{Key: "a", Version: older.Object.Version, Modified: longAgo}}}})
	equal(t, len(l.must(expire).Expired), 0)
	l.pass(32 * 24 * time.Hour)
	equal(t, len(l.must(expire).Expired), 1)
}

func TestAReplicaRefusesMalformedVersions(t *testing.T) {
	l, tomorrow := newReplicaLab(t), epoch.AddDate(0, 0, 1)
	for name, change := range map[string]func(*metadata.Object){
		"a rank ahead":       func(o *metadata.Object) { o.Version = idAt(tomorrow) },
		"a null rank ahead":  func(o *metadata.Object) { o.Version, o.Place = metadata.NullVersion, idAt(tomorrow) },
		"a rank in disguise": func(o *metadata.Object) { o.Version, o.Place = idAt(tomorrow), idAt(epoch) },
		"a time ahead":       func(o *metadata.Object) { o.Modified = tomorrow },
		"no id":              func(o *metadata.Object) { o.Version = "" },
		"null without place": func(o *metadata.Object) { o.Version = metadata.NullVersion },
		"a year below zero":  func(o *metadata.Object) { o.Modified = epoch.AddDate(-3000, 0, 0) },
		"a year of 5 digits": func(o *metadata.Object) {
			o.Meta.Lock.Retention = metadata.Retention{Mode: metadata.Governance, Until: epoch.AddDate(9000, 0, 0)}
		},
	} {
		c := l.version("a", epoch)
		change(&c.Object)
		if _, err := l.do(l.send(c)); s3error.CodeOf(err) != s3error.InvalidArgument {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestALateRequestBringsNoMarkerBack(t *testing.T) {
	l := newReplicaLab(t)
	marker := l.offerMarker("old", epoch.Add(time.Second))
	l.must(l.send(marker))
	equal(t, l.find("old", "").DeleteMarker, true)
	l.must(l.removal("old", marker.Object.Version))
	l.expect(s3error.NoSuchUpload, l.send(marker))

	overtaken := l.offerMarker("old", epoch.Add(2*time.Second))
	l.must(l.removal("old", overtaken.Object.Version))
	l.expect(s3error.NoSuchUpload, l.send(overtaken))
	equal(t, l.bucket().Usage, metadata.Usage{Objects: 1, Bytes: 3})
}

func TestASourceKeepsToTheQuota(t *testing.T) {
	l := newReplicaLab(t)
	l.must(asAdmin(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Quota: &metadata.Quota{Bytes: 12}}}))
	first := l.version("a", epoch)
	l.must(l.send(first))
	l.expect(s3error.QuotaExceeded, l.send(l.version("b", epoch)))
	l.must(l.send(l.again(first)))
	l.must(l.send(l.offerMarker("a", epoch.Add(time.Second))))

	inParts := metadata.Replicate{Object: metadata.Object{Key: "c", Version: idAt(epoch), PartCount: 1, Size: 1}}
	inParts.Upload = l.must(l.send(inParts)).UploadID
	inParts.Step, inParts.Part, inParts.Content = metadata.AddPart, 1, l.content(5)
	l.expect(s3error.QuotaExceeded, l.send(inParts))
}

func TestASourceTouchesOnlyItsOwnUploads(t *testing.T) {
	l := newReplicaLab(t)
	restoring := l.must(asAdmin(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "a"}})).UploadID
	part := l.version("a", epoch)
	part.Step, part.Upload, part.Part, part.Object.PartCount = metadata.AddPart, restoring, 1, 1
	l.expect(s3error.NoSuchUpload, l.send(part))
}
