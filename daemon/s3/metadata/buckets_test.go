package metadata_test

import (
	"testing"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

func createBucket(who metadata.Caller, name string, c metadata.CreateBucket) metadata.Command {
	return metadata.Command{Caller: who, Bucket: metadata.BucketRef{Name: name}, CreateBucket: &c}
}

func TestCreatingABucketThatExistsChangesNothing(t *testing.T) {
	l := newLab(t)
	other := l.addKey("other")
	want := l.ask(metadata.Query{GetBucket: new(policy.GetBucketACL)})
	equal(t, l.must(createBucket(l.owner, "photos", metadata.CreateBucket{})).Bucket, want.Bucket.ID)
	l.expect(s3error.BucketAlreadyOwnedByYou, createBucket(l.owner, "photos", metadata.CreateBucket{Region: "eu-west-1"}))
	l.expect(s3error.BucketAlreadyOwnedByYou, createBucket(l.owner, "photos", metadata.CreateBucket{ACL: rights.PublicRead}))
	l.expect(s3error.BucketAlreadyExists, createBucket(other, "photos", metadata.CreateBucket{}))
	l.expect(s3error.BucketAlreadyExists, createBucket(admin, "photos", metadata.CreateBucket{}))
	l.expect(s3error.AccessDenied, createBucket(metadata.Caller{}, "photos", metadata.CreateBucket{}))
	l.expect(s3error.NoSuchEntity, createBucket(admin, "new", metadata.CreateBucket{Owner: "nobody"}))
	equal(t, l.ask(metadata.Query{GetBucket: new(policy.GetBucketACL)}), want)
}

func TestANewBucketInheritsNothingFromADeletedOne(t *testing.T) {
	l := newLab(t)
	reader := l.addKey("reader")
	l.must(grant("reader", rights.Read))
	l.must(l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Tags: &[]metadata.Pair{{Name: "a", Value: "b"}}, CORS: &[]s3rules.CORSRule{{ID: "r"}}}}))
	l.must(l.put("k", l.content()))
	upload := l.largeUpload("open", 2)
	l.largeUpload("empty", 0)
	late := l.put("late", l.content(1))
	late.Bucket.ID = l.ask(metadata.Query{Precheck: &metadata.Precheck{Action: policy.PutObject}}).Bucket.ID

	l.expect(s3error.BucketNotEmpty, l.inPhotos(metadata.Command{DeleteBucket: none}))
	l.must(l.delete("k"))
	l.must(l.inPhotos(metadata.Command{DeleteBucket: none}))
	equal(t, len(l.garbageBlobs()), 2)
	id := l.must(createBucket(l.owner, "photos", metadata.CreateBucket{})).Bucket

	l.expect(s3error.NoSuchBucket, late)
	l.expect(s3error.NoSuchUpload, l.complete(upload))
	wantCode(t, attempt(*l, reader, metadata.Query{GetBucket: new(policy.ListBucket)}), s3error.AccessDenied)
	equal(t, *l.ask(metadata.Query{GetBucket: new(policy.GetBucketACL)}).Bucket, metadata.Bucket{Name: "photos", ID: id, Owner: "owner", Created: epoch})
}

func TestAKeyListsTheBucketsOnWhichItHasARight(t *testing.T) {
	l := newLab(t)
	app := l.addKey("own") // a prefix of "owner"
	for _, name := range []string{"app-1", "app-2", "zoo"} {
		l.must(createBucket(app, name, metadata.CreateBucket{ACL: rights.PublicRead}))
	}
	l.must(grant("own", rights.Read))
	list := func(who metadata.Caller, p metadata.Page) (found []string) {
		answer, err := metadata.Ask(l.table, metadata.Query{Caller: who, ListBuckets: &p})
		wantCode(t, err, "")
		for _, b := range answer.Buckets {
			found = append(found, b.Name)
		}
		if answer.More {
			found = append(found, "...")
		}
		return found
	}
	equal(t, list(l.owner, metadata.Page{}), []string{"photos"})
	for _, who := range []metadata.Caller{app, admin} {
		equal(t, list(who, metadata.Page{After: "app-1", Limit: 2}), []string{"app-2", "photos", "..."})
		equal(t, list(who, metadata.Page{Prefix: "app"}), []string{"app-1", "app-2"})
	}
	equal(t, l.ask(metadata.Query{ListBuckets: &metadata.Page{Prefix: "p"}}).Buckets[0].Grants, map[string]rights.Right{"own": rights.Read})
	wantCode(t, attempt(*l, metadata.Caller{}, metadata.Query{ListBuckets: &metadata.Page{}}), s3error.AccessDenied)

	l.must(metadata.Command{Caller: admin, Bucket: photos, UpdateBucket: &metadata.UpdateBucket{Owner: new("own")}})
	equal(t, list(l.owner, metadata.Page{}), nil)
	equal(t, l.ask(metadata.Query{GetBucket: new(policy.GetBucketACL)}).Bucket.Grants, nil)
}
