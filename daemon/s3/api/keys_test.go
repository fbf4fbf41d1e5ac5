package api

import (
	"testing"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// setKey gives a key other settings, and keeps its secret.
func (l *lab) setKey(k metadata.Key) {
	l.t.Helper()
	l.command(metadata.Command{PutKey: &metadata.PutKey{Key: k, Replace: true}})
}

func TestADisabledKeyIsRefusedAlthoughItsSecretIsCached(t *testing.T) {
	l := newLab(t)
	l.ann.send("PUT /bucket/k", "bytes", "X-Amz-Acl: public-read").is(200)
	l.setKey(metadata.Key{Name: "ann", MayCreate: true, Disabled: true})
	for _, line := range []string{"GET /", "GET /bucket", "GET /bucket/k", "PUT /bucket/new", "DELETE /bucket/k", "PUT /other", "GET /bucket?policy"} {
		l.ann.send(line, "").fails(s3error.InvalidAccessKeyID, "weedd s3 key enable ann")
	}
	l.anonymous.send("GET /bucket/k", "").is(200)
	l.setKey(metadata.Key{Name: "ann"})
	l.ann.send("DELETE /bucket/k", "").is(204)
}

func TestARightOnAllBucketsCoversLaterOnesAndYieldsToADenial(t *testing.T) {
	l := newLab(t)
	l.setKey(metadata.Key{Name: "bob", AllBuckets: rights.Read})
	l.ann.send("PUT /later", "").is(200)
	l.ann.send("PUT /later/k", "bytes").is(200)
	l.bob.send("GET /", "").is(200, "<Name>bucket<", "<Name>later<")
	l.bob.send("GET /later/k", "").is(200, "bytes")
	l.bob.send("PUT /later/k", "").fails(s3error.AccessDenied)

	l.command(metadata.Command{Bucket: metadata.BucketRef{Name: "bucket"}, Grant: &metadata.Grant{Key: "bob", Right: rights.Write}})
	l.bob.send("PUT /bucket/k", "").is(200)
	l.ann.send("PUT /bucket?policy", policyOf("Deny GetObject /*")).is(204)
	l.bob.send("GET /bucket/k", "").fails(s3error.AccessDenied)

	l.setKey(metadata.Key{Name: "bob"})
	l.bob.send("GET /later/k", "").fails(s3error.AccessDenied)
	l.bob.send("GET /", "").is(200).lacks("later")
}

func TestABucketLimitCountsOnlyTheBucketsThatAKeyOwns(t *testing.T) {
	l := newLab(t)
	l.setKey(metadata.Key{Name: "bob", MayCreate: true, BucketLimit: 2})
	l.command(metadata.Command{Bucket: metadata.BucketRef{Name: "bucket"}, Grant: &metadata.Grant{Key: "bob", Right: rights.Own}})
	for _, bucket := range []string{"one", "two", "two"} {
		l.bob.send("PUT /"+bucket, "").is(200)
	}
	l.bob.send("PUT /three", "").fails(s3error.TooManyBuckets, "bucket limit of 2")
	l.ann.send("PUT /anns", "").is(200)
	l.bob.send("DELETE /one", "").is(204)
	l.bob.send("PUT /three", "").is(200)
}

func TestAccessKeysMayHavePunctuation(t *testing.T) {
	l := newLab(t)
	for _, accessKey := range []string{"team:app", "team~app", "team#1", "app$prod", "a=b", `<"%&;\>`} {
		key := metadata.Key{Name: "bob", AccessKey: accessKey, Secret: "secret"}
		l.setKey(key)
		l.clientOf(key).send("GET /", "").is(200, "<ID>bob<")
	}
}
