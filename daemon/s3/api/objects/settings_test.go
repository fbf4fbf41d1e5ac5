package objects_test

import (
	"testing"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata"
)

const twoTags = "<Tagging><TagSet><Tag><Key>b</Key><Value>&lt;</Value></Tag><Tag><Key>a</Key><Value>1</Value></Tag></TagSet></Tagging>"

func TestTags(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a?tagging", twoTags).wantError(404, "NoSuchKey")
		f.send("PUT /photos/a", "x", "x-amz-tagging: old=1").want(200)
		f.send("PUT /photos/a?tagging", twoTags).want(200)
		f.send("GET /photos/a?tagging", "").want(200).wantElements("Key", "a b").wantElements("Value", "1 <")
		f.send("DELETE /photos/a?tagging", "").want(204)
		f.send("GET /photos/a?tagging", "").want(200).wantElements("Key", "")
		f.send("GET /photos/a", "").want(200, "x-amz-tagging-count: ").wantBody("x")
	})
}

func TestPublicObjectShowsOnlyItsBytes(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a", "x", "x-amz-tagging: a=1").want(200)
		f.anonymous.send("GET /photos/a", "").wantError(403, "AccessDenied")
		f.send("PUT /photos/a?acl", "", "x-amz-acl: public-read").want(200)
		f.anonymous.send("GET /photos/a", "").want(200, "x-amz-tagging-count: ").wantBody("x")
		for _, c := range []client{f.anonymous, f.stranger} {
			c.send("GET /photos/missing", "").wantError(403, "AccessDenied")
			c.send("GET /photos/a?tagging", "").wantError(403, "AccessDenied")
			c.send("GET /photos/a?acl", "").wantError(403, "AccessDenied")
			c.send("PUT /photos/a?tagging", twoTags).wantError(403, "AccessDenied")
			c.send("PUT /photos/a?acl", "", "x-amz-acl: private").wantError(403, "AccessDenied")
			c.send("DELETE /photos/a", "").wantError(403, "AccessDenied")
		}
	})
}

func TestACLThatWasReadCanBePutOnAnotherObject(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.do(metadata.Command{UpdateBucket: &metadata.UpdateBucket{ACL: new(rights.PublicReadWrite)}})
		f.anonymous.send("PUT /photos/a", "x", "x-amz-acl: public-read").want(200)
		f.send("PUT /photos/b", "y").want(200)
		acl := f.send("GET /photos/a?acl", "").want(200).wantElements("Permission", "READ FULL_CONTROL").wantElements("ID", "owner owner")
		f.send("PUT /photos/b?acl", acl.body).want(200)
		f.anonymous.send("GET /photos/b", "").want(200)
	})
}
