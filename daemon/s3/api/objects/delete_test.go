package objects_test

import (
	"strings"
	"testing"
)

func TestDelete(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		for condition, status := range map[string]int{
			"If-Match: " + etagOf("x"): 204, "If-Match: *": 204, "If-Match: other": 412, "If-Match: ": 400,
			"x-amz-if-match-size: 1": 204, "x-amz-if-match-size: 2": 412, "x-amz-if-match-size: -1": 400,
			"x-amz-if-match-last-modified-time: Sat, 01 Jan 2000 00:00:00 GMT": 204,
			"x-amz-if-match-last-modified-time: Sat, 01 Jan 2000 00:00:01 GMT": 412,
			"x-amz-if-match-last-modified-time: today":                         400,
		} {
			f.send("PUT /photos/a", "x").want(200)
			f.send("DELETE /photos/a", "", condition).want(status)
			if gone := f.send("HEAD /photos/a", "").status == 404; gone != (status == 204) {
				t.Errorf("with %s the object is gone: %v", condition, gone)
			}
		}
		f.send("PUT /photos/a", "x").want(200)
		f.send("DELETE /photos/a?versionId=7", "").wantError(400, "InvalidArgument")
		f.send("DELETE /photos/a?versionId=null", "").want(204)
		f.send("GET /photos/a", "").wantError(404, "NoSuchKey")
		f.send("DELETE /photos/a", "").want(204)
	})
}

func TestOnlyOneOfTwoWorkersTakesAJob(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		for _, etag := range []string{etagOf("x"), "*"} {
			f.send("PUT /photos/job", "x").want(200)
			f.send("DELETE /photos/job", "", "If-Match: "+etag).want(204)
			f.send("DELETE /photos/job", "", "If-Match: "+etag).wantError(404, "NoSuchKey")
			f.send("POST /photos?delete", "<Delete><Object><Key>job</Key><ETag>"+etag+"</ETag></Object></Delete>").want(200).wantElements("Code", "NoSuchKey")
		}
	})
}

func TestDeleteManyAnswersForEachKey(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		const list = `
			<Object><Key>a</Key><VersionId>7</VersionId></Object>
			<Object><Key>b</Key><VersionId>null</VersionId></Object>
			<Object><Key>c</Key><ETag>"other"</ETag></Object>
			<Object><Key>d</Key><ETag></ETag></Object>
			<Object><Key>e</Key><Size>1</Size><LastModifiedTime>2000-01-01T00:00:00.000Z</LastModifiedTime></Object>
			<Object><Key>f</Key><Size>2</Size></Object>
			<Object><Key> &lt;missing </Key></Object>`
		for quiet, keys := range map[string]string{"false": "a b c d e f  <missing ", "true": "a c d f"} {
			for _, key := range strings.Fields("a b c d e f") {
				f.send("PUT /photos/"+key, "x").want(200)
			}
			f.send("POST /photos?delete", "<Delete><Quiet>"+quiet+"</Quiet>"+list+"</Delete>").want(200).
				wantElements("Key", keys).wantElements("Code", "InvalidArgument PreconditionFailed InvalidArgument PreconditionFailed")
			f.send("GET /photos", "").wantElements("Key", "a c d f")
		}
	})
}

func TestLimitsOfDeleteMany(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		list := func(key string, n int) string {
			return "<Delete>" + strings.Repeat("<Object><Key>"+key+"</Key></Object>", n) + "</Delete>"
		}
		f.send("POST /photos?delete", list(strings.Repeat("k", 1024), 1000)).want(200).wantElements("Code", "")
		f.send("POST /photos?delete", list(strings.Repeat("k", 1025), 1)).want(200).wantElements("Code", "KeyTooLongError")
		for _, document := range []string{"", list("k", 0), list("k", 1001), list("", 1), "<Other/>"} {
			f.send("POST /photos?delete", document).wantError(400, "MalformedXML")
		}
		f.send("POST /photos?delete", list("k", 1), "x-amz-checksum-crc32: AAAAAA==").wantError(400, "BadDigest")
	})
}
