package api

import (
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func (l *lab) updateBucket(change metadata.UpdateBucket) {
	l.t.Helper()
	l.command(metadata.Command{Bucket: metadata.BucketRef{Name: "bucket"}, UpdateBucket: &change})
}

func (l *lab) likeMinIO(is bool) *lab {
	l.updateBucket(metadata.UpdateBucket{LikeMinIO: &is})
	return l
}

func denyStatement(actions, resource string) string {
	return strings.Replace(allow(actions, resource), "Allow", "Deny", 1)
}

// beginUpload sends the only part of an upload, and returns what completes it.
func (c client) beginUpload(path, body string, headers ...string) func() reply {
	id := c.send("POST "+path+"?uploads", "", headers...).is(200).texts("UploadId")[0]
	etag := etagIn(c.send("PUT "+path+"?partNumber=1&uploadId="+id, body).is(200).Header())
	return func() reply {
		return c.send("POST "+path+"?uploadId="+id, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+etag+"</ETag></Part></CompleteMultipartUpload>")
	}
}

func TestABucketLikeMinIODropsLeadingSlashes(t *testing.T) {
	t.Parallel()
	l := newLab(t).likeMinIO(true)
	l.ann.send("PUT /bucket///a", "first").is(200)
	l.ann.send("GET /bucket/%2Fa", "").is(200, "first")
	l.ann.send("GET http://bucket.example.org//a", "").is(200, "first")
	l.ann.beginUpload("/bucket//parts", "bytes")().is(200)
	l.ann.postFields("", map[string]string{"key": "/form"}).is(204)

	l.ann.send("PUT /plain", "").is(200)
	l.ann.send("PUT /plain//a", "", "X-Amz-Copy-Source: bucket//a").is(200)
	l.ann.send("GET /plain/a", "").is(404)
	l.ann.send("PUT /bucket//copy", "", "X-Amz-Copy-Source: plain//a").is(200)

	l.ann.send("POST /bucket?delete", "<Delete><Object><Key>/a</Key></Object><Object><Key>//</Key></Object></Delete>").is(200, "<Deleted><Key>a<", "<Error><Key>//<")
	if got := strings.Join(l.ann.send("GET /bucket", "").texts("Key"), " "); got != "copy form parts" {
		t.Errorf("the keys are %s", got)
	}
	l.ann.send("GET /bucket?prefix=/", "").is(200).lacks("<Key>")
	for _, line := range []string{"GET /bucket//", "PUT /bucket//", "DELETE /bucket///", "GET /bucket//?acl"} {
		l.ann.send(line, "").fails(s3error.InvalidArgument)
	}
}

func TestAnUnsignedLinkMayOnlyAskForADownload(t *testing.T) {
	t.Parallel()
	l := newLab(t).likeMinIO(true)
	l.putKeys("a")
	l.ann.send("PUT /bucket?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/*"}]}`).is(204)
	const download = "GET /bucket/a?response-content-disposition=attachment%3Bfilename%3Db"
	l.anonymous.send(download, "").is(200)
	for _, line := range []string{"GET /bucket/a?response-content-disposition=inline", download + "&response-content-type=text/html"} {
		l.anonymous.send(line, "").fails(s3error.InvalidRequest)
	}
	l.likeMinIO(false).anonymous.send(download, "").fails(s3error.InvalidRequest)
}

func TestALeadingSlashEscapesNoDenial(t *testing.T) {
	t.Parallel()
	l := newLab(t).likeMinIO(true)
	l.putKeys("secret/x")
	l.givePolicy("bob", allow("*", "bucket/*"), denyStatement("*", "bucket/secret/*"))
	for _, line := range []string{"GET /bucket//secret/x", "PUT /bucket//secret/x", "DELETE /bucket//secret/x", "POST /bucket//secret/x?uploads"} {
		l.bob.send(line, "").fails(s3error.AccessDenied)
	}
	l.bob.send("PUT /bucket/copy", "", "X-Amz-Copy-Source: bucket//secret/x").fails(s3error.AccessDenied)
	l.bob.send("POST /bucket?delete", "<Delete><Object><Key>/secret/x</Key></Object></Delete>").is(200, "AccessDenied")
	l.bob.postFields("", map[string]string{"key": "/secret/x"}).fails(s3error.AccessDenied)
}

func TestTheMarkPutsNoObjectOutOfReach(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	refused := func(why string, c metadata.Command) {
		t.Helper()
		c.Caller.Admin, c.Bucket.Name = true, "bucket"
		if _, err := l.metadata.Do(t.Context(), c); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("got %v, want %s", err, why)
		}
	}
	marking := metadata.Command{UpdateBucket: &metadata.UpdateBucket{LikeMinIO: new(true)}}
	complete := l.ann.beginUpload("/bucket//a", "bytes")
	refused("an open upload", marking)
	complete().is(200)
	refused("the object", marking)
	l.ann.send("PUT /bucket?versioning", enableVersioning).is(200)
	l.ann.send("DELETE /bucket//a", "").is(204)
	refused("an old version", marking)

	l = newLab(t).likeMinIO(true) // as if it was marked after a gateway had looked
	refused("slash", metadata.Command{PutObject: &metadata.PutObject{Key: "/a"}})
	refused("slash", metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "/a"}})
	refused("slash", metadata.Command{RestoreObject: &metadata.RestoreObject{Object: metadata.Object{Key: "/a"}}})
}

func TestABucketLikeMinIOIgnoresACLs(t *testing.T) {
	t.Parallel()
	const public = "X-Amz-Acl: public-read"
	l := newLab(t)
	l.ann.send("PUT /bucket/before", "", public).is(200)
	l.ann.send("PUT /bucket?acl", "", public).is(200)
	l.likeMinIO(true).givePolicy("bob", allow("GetObject PutObject", "bucket/*"))
	for _, path := range []string{"/bucket", "/bucket/before"} {
		l.anonymous.send("GET "+path, "").is(403)
		l.ann.send("GET "+path+"?acl", "").is(200).lacks("AllUsers")
		l.ann.send("PUT "+path+"?acl", "", public).fails(s3error.NotImplemented)
	}
	l.bob.send("PUT /bucket/put", "", public).is(200)
	l.bob.send("PUT /bucket/query?x-amz-acl=public-read", "").is(200)
	l.bob.send("PUT /bucket/grant", "", "X-Amz-Grant-Read: id=ann", "X-Amz-Acl: unknown").is(200)
	l.bob.send("PUT /bucket/grant?acl", "", "X-Amz-Acl: private").is(200)
	l.bob.send("PUT /bucket/copy", "", public, "X-Amz-Copy-Source: bucket/put").is(200)
	l.bob.beginUpload("/bucket/parts", "bytes", public)().is(200)
	l.bob.postFields("", map[string]string{"key": "form", "acl": "public-read"}).is(204)

	l.likeMinIO(false)
	l.anonymous.send("GET /bucket/before", "").is(200)
	for _, key := range []string{"put", "query", "grant", "copy", "parts", "form"} {
		l.anonymous.send("GET /bucket/"+key, "").is(403)
	}
}

func TestInABucketLikeMinIOOnlyADenialOfAFurtherActionCounts(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	etag := etagIn(l.ann.send("PUT /bucket/source", "", "X-Amz-Tagging: scan=clean").Header())
	l.ann.send("PUT /bucket/blind", "").is(200)
	allGet := func(status int) {
		t.Helper()
		l.bob.send("PUT /bucket/tagged", "", "X-Amz-Tagging: a=b").is(status)
		l.bob.send("PUT /bucket/copy", "", "X-Amz-Copy-Source: bucket/source").is(status)
		l.bob.send("PUT /bucket/blind", "", "If-Match: "+etag).is(status)
		l.bob.send("PUT /bucket/blind?acl", "", "X-Amz-Acl: private").is(status)
	}
	allowed := allow("PutObject", "bucket/*") + "," + allow("GetObject", "bucket/source")
	l.givePolicy("bob", allowed)
	allGet(403)
	l.likeMinIO(true)
	allGet(200)
	l.ann.send("GET /bucket/copy?tagging", "").is(200, "clean")
	l.bob.send("GET /bucket/source?tagging", "").is(403)
	l.bob.send("PUT /bucket/copy", "", "X-Amz-Copy-Source: bucket/tagged").is(403)
	l.givePolicy("bob", allowed, denyStatement("PutObjectTagging", "bucket/tagged"), denyStatement("GetObjectTagging", "bucket/source"), denyStatement("GetObject PutObjectAcl", "bucket/blind"))
	allGet(403)
}

func TestOnlyABucketLikeMinIOListsMilliseconds(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	object := metadata.Object{Key: "a", Modified: time.UnixMilli(1234)}
	l.command(metadata.Command{Bucket: metadata.BucketRef{Name: "bucket"}, RestoreObject: &metadata.RestoreObject{Object: object}})
	for _, line := range []string{"GET /bucket", "GET /bucket?list-type=2", "GET /bucket?versions"} {
		l.likeMinIO(false).ann.send(line, "").is(200, ":01.000Z")
		l.likeMinIO(true).ann.send(line, "").is(200, ":01.234Z")
	}
}

func TestTheSettingMarksOnlyNewBuckets(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(o *Options) { o.LikeMinIO = true })
	l.ann.send("PUT /new", "", "X-Amz-Acl: public-read").is(200)
	for bucket, status := range map[string]int{"/new": 200, "/bucket": 404} {
		l.ann.send("PUT "+bucket, "").is(200)
		l.ann.send("PUT "+bucket+"//a", "").is(200)
		l.ann.send("GET "+bucket+"/a", "").is(status)
	}
}

func TestABucketLikeMinIOIgnoresAnACLThatIsNotSigned(t *testing.T) {
	t.Parallel()
	l := newLab(t).likeMinIO(true)
	send := func(line string, unsigned ...string) reply {
		r := l.ann.request(line, "")
		for _, name := range unsigned {
			r.Header.Set(name, "public-read")
		}
		return l.serve(r)
	}
	send("PUT /bucket/a", "X-Amz-Acl").is(200)
	send("PUT /bucket/a", "X-Amz-Acl", "X-Amz-Meta-A").fails(s3error.AccessDenied)
	send("PUT /bucket/a?acl", "X-Amz-Acl").fails(s3error.AccessDenied)
	l.likeMinIO(false)
	send("PUT /bucket/a", "X-Amz-Acl").fails(s3error.AccessDenied)
	l.anonymous.send("GET /bucket/a", "").is(403)
}

func TestAFormWithoutATypeGetsThatOfItsKeyInABucketLikeMinIO(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for _, c := range []struct {
		isMarked        bool
		key, sent, want string
	}{
		{true, "a.png", "", "image/png"},
		{true, "a.png", "text/plain", "text/plain"},
		{true, "a", "", "application/octet-stream"},
		{false, "a.png", "", "binary/octet-stream"},
	} {
		l.likeMinIO(c.isMarked).ann.postFields("", map[string]string{"key": c.key, "Content-Type": c.sent}).is(204)
		if got := l.ann.send("GET /bucket/"+c.key, "").Header().Get("Content-Type"); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestOnlyABucketLikeMinIOKeepsTheLastVersionsWithoutAnAge(t *testing.T) {
	t.Parallel()
	const kept = "<NewerNoncurrentVersions>3</NewerNoncurrentVersions>"
	rule := func(inner string) string {
		return "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><NoncurrentVersionExpiration>" + inner + "</NoncurrentVersionExpiration></Rule></LifecycleConfiguration>"
	}
	l := newLab(t)
	l.ann.send("PUT /bucket?lifecycle", rule(kept)).fails(s3error.MalformedXML, "needs NoncurrentDays")
	l.likeMinIO(true)
	for sent, stored := range map[string]string{"": "<NoncurrentDays>1</NoncurrentDays>", "<NoncurrentDays>7</NoncurrentDays>": "<NoncurrentDays>7</NoncurrentDays>"} {
		l.ann.send("PUT /bucket?lifecycle", rule(sent+kept)).is(200)
		l.ann.send("GET /bucket?lifecycle", "").is(200, stored+kept)
	}
	l.ann.send("PUT /bucket?lifecycle", rule("")).fails(s3error.MalformedXML)
}

func TestOnlyABucketLikeMinIOTakesARuleWithoutAFilter(t *testing.T) {
	t.Parallel()
	const rule = "<LifecycleConfiguration><Rule><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>"
	l := newLab(t)
	l.ann.send("PUT /bucket?lifecycle", rule).fails(s3error.MalformedXML, "either a Filter or a Prefix")
	l.likeMinIO(true)
	l.ann.send("PUT /bucket?lifecycle", rule).is(200)
	l.ann.send("GET /bucket?lifecycle", "").is(200, "<Filter></Filter>", "<Days>1</Days>")
}

func TestTheClientAndTheBucketDecideWhatAPlusInACopysSourceMeans(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.ann.send("PUT /bucket/a%20b", "with a space").is(200)
	l.ann.send("PUT /bucket/a%2Bb", "with a plus").is(200)
	l.ann.send("PUT /bucket/c%20d", "only with a space").is(200)
	l.ann.send("PUT /bucket/e%2Bf", "only with a plus").is(200)
	const minioJS, s5cmd, other = "MinIO (linux; x64) minio-js/8.0.5", "aws-sdk-go/1.44.298", "aws-sdk-js/3.700.0"
	for _, c := range []struct {
		isLikeMinIO         bool
		agent, source, want string
	}{
		{false, minioJS, "a+b", "with a plus"},
		{false, other, "a+b", "with a space"},
		{true, other, "a+b", "with a plus"},
		{true, minioJS, "a+b", "with a plus"},
		{true, minioJS, "a%20b", "with a space"},
		{true, other, "c+d", "only with a space"},
		{true, s5cmd, "a+b", "with a space"},
		{true, s5cmd, "a%2Bb", "with a plus"},
		{true, s5cmd, "e+f", "only with a plus"},
	} {
		l.likeMinIO(c.isLikeMinIO)
		l.ann.send("PUT /bucket/copy", "", "X-Amz-Copy-Source: /bucket/"+c.source, "User-Agent: "+c.agent).is(200)
		l.ann.send("GET /bucket/copy", "").is(200, c.want)
	}
}

func TestMcDoesNotSeemToCloseABucketWhoseVisitorsStay(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.likeMinIO(true)
	const mc = "User-Agent: MinIO (linux; amd64) minio-go/v7.0.90 mc/RELEASE"
	const asImported = `{"Version":"2012-10-17","Statement":[{"Action":["s3:GetObject"],"Condition":{"Null":{"aws:userid":["true"]}},` +
		`"Effect":"Allow","Principal":{"AWS":["*"]},"Resource":["arn:aws:s3:::bucket/*"]}]}`
	asEdited := strings.Replace(asImported, `"Effect"`, `"Sid":"","Effect"`, 1)
	l.ann.send("PUT /bucket?policy", asImported, mc).is(204)
	l.ann.send("PUT /bucket?policy", asEdited, mc).is(400, "still open", "set-json FILE ALIAS/bucket")
	l.ann.send("PUT /bucket?policy", strings.Replace(asEdited, "Allow", "Deny", 1), mc).is(204)
	l.ann.send("PUT /bucket?policy", asEdited).is(204)
}

func TestAnEmptyListOfStatementsMakesOnlyABucketLikeMinIOPrivate(t *testing.T) {
	t.Parallel()
	const empty = `{"Version": "2012-10-17", "Statement": []}`
	l := newLab(t)
	l.ann.send("PUT /bucket/a", "x").is(200)
	l.ann.send("PUT /bucket?policy", policyOf("Allow GetObject /*")).is(204)
	l.ann.send("PUT /bucket?policy", empty).fails(s3error.MalformedPolicy, "DeleteBucketPolicy")

	l.likeMinIO(true)
	l.bob.send("PUT /bucket?policy", empty).fails(s3error.AccessDenied)
	for _, other := range []string{`{}`, `{"Statement": [], "Statment": [{}]}`, `{"Statement": [{}], "Statement": []}`, empty + "x"} {
		l.ann.send("PUT /bucket?policy", other).fails(s3error.MalformedPolicy)
	}
	l.anonymous.send("GET /bucket/a", "").is(200)
	l.ann.send("PUT /bucket?policy", empty).is(204)
	l.anonymous.send("GET /bucket/a", "").is(403)
	l.ann.send("GET /bucket?policy", "").fails(s3error.NoSuchBucketPolicy)

	l.ann.send("PUT /bucket?policy", policyOf("Allow GetObject /*", "Allow PutBucketPolicy ")).is(204)
	l.bob.send("DELETE /bucket?policy", "").fails(s3error.AccessDenied)
	l.bob.send("PUT /bucket?policy", empty).is(204)
	l.anonymous.send("GET /bucket/a", "").is(403)
	l.ann.send("GET /bucket/a", "").is(200)
}
