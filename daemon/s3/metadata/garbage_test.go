package metadata_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

func keysUpTo(last volume.Key) (keys []volume.Key) {
	for key := range last + 1 {
		keys = append(keys, key)
	}
	return keys
}

func noteCeiling(ceiling volume.Key) metadata.Command {
	return metadata.Command{Caller: admin, NoteCeiling: &metadata.NoteCeiling{Ceiling: ceiling, MinAge: time.Hour}}
}

func hold(h metadata.Hold) metadata.Command { return metadata.Command{Caller: admin, Hold: &h} }

func TestABlobGetsNoSecondOwner(t *testing.T) {
	l := newLab(t)
	named, discarded := l.content(1), l.content(2)
	l.must(l.put("named", named))
	l.must(l.put("discarded", discarded))
	l.must(l.delete("discarded"))
	otherCookie := named.Blobs[0]
	otherCookie.ID.Cookie++
	ref, want := l.largeUpload("upload", 0).Upload, discarded.Blobs
	for _, write := range []func(metadata.Content) metadata.Command{
		func(c metadata.Content) metadata.Command { return l.put("named", c) },
		func(c metadata.Content) metadata.Command { return l.putPart(ref, 1, c) },
		func(c metadata.Content) metadata.Command { return restore(metadata.Object{Key: "k", Size: 4}, c, "") },
	} {
		for _, taken := range [][]metadata.Blob{named.Blobs, discarded.Blobs, {otherCookie}, nil} {
			c := l.content(3)
			want = append(want, c.Blobs[0])
			if taken == nil {
				taken = c.Blobs // twice in one command
			}
			c.Blobs = slices.Concat(taken, c.Blobs)
			l.expect(s3error.InternalError, write(c))
		}
	}
	equal(t, l.garbageBlobs(), want)
	equal(t, l.object("named").ETag, etagOf(named))
}

func TestEachRefusalMakesGarbageOfTheBlobs(t *testing.T) {
	l := newLab(t)
	for code, spoil := range map[s3error.Code]func(*metadata.Command){
		s3error.NoSuchBucket:       func(c *metadata.Command) { c.Bucket.ID = 999 },
		s3error.InvalidAccessKeyID: func(c *metadata.Command) { c.Caller.Serial++ },
		s3error.AccessDenied:       func(c *metadata.Command) { c.Caller = metadata.Caller{} },
		s3error.InvalidURI:         func(c *metadata.Command) { c.PutObject.Key = "\xff" },
		s3error.InvalidRequest:     func(c *metadata.Command) { c.PutObject.Content.Checksum.Algorithm = "CRC32" },
		s3error.NoSuchUpload: func(c *metadata.Command) {
			*c = l.putPart(metadata.UploadRef{Key: "k", ID: "1"}, 1, c.PutObject.Content)
		},
	} {
		content := l.content(1, 2)
		c := l.put("k", content)
		spoil(&c)
		l.expect(code, c)
		equal(t, l.garbageBlobs(), content.Blobs)
		l.must(collected(l.garbage()...))
	}
}

func TestTheFloorFollowsAnOldCeilingAndNeverFalls(t *testing.T) {
	l := newLab(t)
	for _, step := range []struct {
		after          time.Duration
		ceiling, floor volume.Key
	}{{0, 100, 0}, {59 * time.Minute, 200, 0}, {time.Minute, 300, 100}, {0, 400, 100}, {time.Hour, 50, 300}, {time.Hour, 500, 300}} {
		l.pass(step.after)
		l.must(noteCeiling(step.ceiling))
		equal(t, l.summary().Floor, step.floor)
	}
}

func TestABlobBelowTheFloorNeverGetsARow(t *testing.T) {
	l := newLab(t)
	early, slow := l.content(1), l.content(1, 2)
	upload := l.upload("early", metadata.Checksum{}, early)
	l.must(noteCeiling(slow.Blobs[1].ID.Key))
	l.pass(time.Hour)
	l.must(noteCeiling(1000))
	l.expect(s3error.ServiceUnavailable, l.put("slow", slow))
	l.must(l.complete(upload))

	keys := []volume.Key{early.Blobs[0].ID.Key, slow.Blobs[0].ID.Key, slow.Blobs[1].ID.Key}
	answer := l.ask(metadata.Query{Unreferenced: &metadata.Unreferenced{Volume: 7, Keys: keys}})
	equal(t, answer.Unreferenced, keys[1:2])
	equal(t, answer.Summary.Floor, keys[2])
	equal(t, l.ask(metadata.Query{Unreferenced: &metadata.Unreferenced{Volume: 8, Keys: keys}}).Unreferenced, keys)
}

func TestARecoverySparesBlobsAndDistrustsWhatWasLost(t *testing.T) {
	l := newLab(t)
	l.must(hold(metadata.Hold{ID: "backup", For: time.Hour}))
	inFlight := l.stamp(l.put("k", l.content(1)))
	lost := *l
	lost.table = l.table.Clone()
	lostKey := lost.addKey("app")
	newBucketID := func(l *lab) metadata.BucketID {
		return l.must(createBucket(admin, "new", metadata.CreateBucket{})).Bucket
	}
	lostBucket := newBucketID(&lost)

	l.must(metadata.Command{Caller: admin, Recovered: &metadata.Recovered{Ceiling: 700}})
	l.must(metadata.Command{Caller: admin, Recovered: &metadata.Recovered{Ceiling: 600}})
	equal(t, l.summary().Spared, 700)
	equal(t, l.apply(inFlight)[0].Unknown, true)
	equal(t, newBucketID(l) > lostBucket, true)
	equal(t, l.addKey("app").Serial != lostKey.Serial, true)
	l.expect(s3error.PreconditionFailed, hold(metadata.Hold{ID: "backup", For: time.Hour, Renew: true}))

	l.must(metadata.Command{Caller: admin, ResumeSweep: none})
	equal(t, l.summary().Spared, 0)
}

// After a takeover the catalog's ceiling follows the stored keys, and may be lower than it was.
func TestTheCeilingOfALostCatalogNeverBecomesTheFloor(t *testing.T) {
	l := newLab(t)
	l.must(noteCeiling(1 << 50))
	l.must(metadata.Command{Caller: admin, Recovered: &metadata.Recovered{Ceiling: 700}})
	for range 2 {
		l.pass(time.Hour)
		l.must(noteCeiling(800))
	}
	equal(t, l.summary().Floor, 800)
}

func TestAHoldKeepsWhatWasReferencedWhenItBegan(t *testing.T) {
	l := newLab(t)
	older, held := l.content(1), l.content(2)
	l.must(l.put("k", older))
	l.must(l.put("k", held))
	l.pass(time.Second)
	l.must(hold(metadata.Hold{ID: "a", For: time.Minute}))
	l.must(l.delete("k"))
	for range 3 {
		l.pass(59 * time.Second)
		l.must(hold(metadata.Hold{ID: "a", For: time.Minute, Renew: true}))
		equal(t, l.garbageBlobs(), older.Blobs)
	}
	l.must(hold(metadata.Hold{ID: "b", For: time.Hour}))
	l.pass(time.Minute)
	equal(t, l.garbageBlobs(), slices.Concat(older.Blobs, held.Blobs))
	l.expect(s3error.PreconditionFailed, hold(metadata.Hold{ID: "a", For: time.Minute, Renew: true}))
	l.expect(s3error.PreconditionFailed, hold(metadata.Hold{ID: "a", Renew: true}))
	l.must(hold(metadata.Hold{ID: "a"}))
	equal(t, l.summary().Holds, 1)
	l.must(hold(metadata.Hold{ID: "b", Renew: true}))
	equal(t, l.summary().Holds, 0)
}

func TestGarbageComesInPagesWhenItIsOldEnough(t *testing.T) {
	l := newLab(t)
	for i := range 3 {
		l.must(l.put("small", l.content(1)))
		l.must(l.complete(l.largeUpload("large", 3)))
		l.must(l.delete("large", "small"))
		l.pass(time.Duration(i) * time.Minute)
	}
	all := l.garbage()
	equal(t, len(all), 12)
	equal(t, l.ask(metadata.Query{Garbage: &metadata.GarbagePage{MinAge: 3 * time.Minute}}).Garbage, all[:8])
	for i, page := 0, (metadata.GarbagePage{Limit: 2}); i < len(all); i += 2 {
		answer := l.ask(metadata.Query{Garbage: &page})
		equal(t, answer.Garbage, all[i:i+2])
		equal(t, answer.More, i < 10)
		page.After = all[i+1].Ref
		l.must(collected(all[i+1], all[i+1])) // the other one's volume refuses
		l.verify()
	}
	l.must(collected(all[:8]...))
	equal(t, l.summary().OldestGarbage, epoch.Add(time.Minute))
	equal(t, l.garbage(), []metadata.Garbage{all[8], all[10]})
}

func TestCollectedRemovesNothingThatIsReferenced(t *testing.T) {
	l := newLab(t)
	l.must(l.put("small", l.content(1)))
	l.must(l.complete(l.largeUpload("deleted", 1)))
	l.must(l.delete("deleted"))
	named, part := l.object("small").Parts[0].Content, l.garbage()[0].Ref
	for _, ref := range []metadata.GarbageRef{
		{Since: epoch, Content: named}, {Since: epoch, Content: named, Upload: part.Upload, Part: 1},
		{Since: epoch, Content: metadata.ContentID(part.Upload)},
	} {
		l.must(collected(metadata.Garbage{Ref: ref}))
		equal(t, l.summary().Garbage, 1)
		l.verify()
	}
}

func TestBlobRowsNameTheirOwners(t *testing.T) {
	l := newLab(t)
	l.must(l.put("small", l.content(1)))
	l.must(l.put("small", l.content(1)))
	l.must(l.complete(l.largeUpload("large", 1)))
	l.must(l.complete(l.largeUpload("large", 1)))
	l.must(l.putPart(l.largeUpload("open", 1).Upload, 1, l.content(1)))
	var owners []string
	for q, more := (metadata.BlobRows{Limit: 4}), true; more; {
		answer := l.ask(metadata.Query{BlobRows: &q})
		for _, row := range answer.BlobRows {
			owners, q.After = append(owners, fmt.Sprint(row.Blob.ID.Cookie, row.Bucket, "/", row.Key)), row.Blob.ID
		}
		more = answer.More
	}
	equal(t, owners, []string{"99/", "99photos/small", "99/", "99photos/large", "99/", "99photos/open"})
}
