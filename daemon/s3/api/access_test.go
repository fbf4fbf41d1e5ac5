package api

import (
	"crypto/md5"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
)

// policyOf makes a policy for everybody from statements such as `Allow GetObject /* CONDITIONS`.
func policyOf(statements ...string) string {
	for i, s := range statements {
		words := append(strings.SplitN(s, " ", 4), "")
		statements[i] = fmt.Sprintf(`{"Effect": %q, "Principal": "*", "Action": "s3:%s", "Resource": "arn:aws:s3:::bucket%s", "Condition": {%s}}`, words[0], words[1], words[2], words[3])
	}
	return `{"Statement": [` + strings.Join(statements, ", ") + `]}`
}

func TestAPolicyIsPutReadAndDeleted(t *testing.T) {
	l := newLab(t)
	l.ann.send("PUT /bucket/k", "bytes").is(200)
	l.ann.send("GET /bucket?policy", "").fails(s3error.NoSuchBucketPolicy)
	policy := policyOf("Allow GetObject /*")
	l.bob.send("PUT /bucket?policy", policy).fails(s3error.AccessDenied)
	l.ann.send("PUT /bucket?policy", policy).is(204)
	for body, text := range map[string]string{"": "is empty", "{\n\"a\": 1,}": "line 2 has a comma", policy + strings.Repeat(" ", 20<<10): "20480", policyOf("Allow Fly /*"): "s3:Fly"} {
		l.ann.send("PUT /bucket?policy", body).fails(s3error.MalformedPolicy, text)
	}
	l.ann.send("GET /bucket?policy", "").is(200, policy).has("Content-Type: application/json")
	l.ann.send("GET /bucket?policyStatus", "").is(200, "<IsPublic>true<")
	l.anonymous.send("GET /bucket/k", "").is(200, "bytes")
	l.anonymous.send("GET /bucket/k?response-content-type=text/html", "").is(400)
	l.anonymous.send("GET /bucket/missing", "").fails(s3error.NoSuchKey)
	l.ann.send("DELETE /bucket?policy", "").is(204)
	l.anonymous.send("GET /bucket/k", "").fails(s3error.AccessDenied)
}

func TestAPolicySeesTheConnectionAndNoHeader(t *testing.T) {
	l := newLab(t)
	l.ann.send("PUT /bucket/k", "bytes").is(200)
	l.bob.send("PUT /other", "").is(200)
	l.ann.send("PUT /bucket?policy", policyOf(`Allow * /* "IpAddress": {"aws:SourceIp": "2001:db8::/32"}, "Bool": {"aws:SecureTransport": true}`)).is(204)
	const form = "--b\r\nContent-Disposition: form-data; name=\"key\"\r\n\r\nf\r\n--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\n\r\nx\r\n--b--\r\n"
	for _, c := range []struct {
		scheme, address string
		allowed         bool
	}{{"https", "[2001:db8::1]:7", true}, {"http", "[2001:db8::1]:7", false}, {"https", "192.0.2.1:7", false}} {
		base := c.scheme + "://localhost:9000"
		for _, r := range []*http.Request{
			l.anonymous.request("GET "+base+"/bucket/k", ""),
			l.anonymous.request("PUT "+base+"/bucket/new", "bytes"),
			l.anonymous.request("POST "+base+"/bucket", form, "Content-Type: multipart/form-data; boundary=b"),
			l.bob.request("PUT "+base+"/other/copy", "", "X-Amz-Copy-Source: bucket/k"),
		} {
			r.RemoteAddr = c.address
			r.Header.Set("X-Forwarded-For", "2001:db8::1")
			r.Header.Set("X-Forwarded-Proto", "https")
			if got := l.serve(r); !c.allowed {
				got.fails(s3error.AccessDenied)
			} else if got.Code >= 300 {
				got.is(200)
			}
		}
	}
}

func TestAnAnonymousWriteReachesTheLogOnlyIfAPolicyMayAllowIt(t *testing.T) {
	l := newLab(t)
	l.ann.send("PUT /bucket?policy", policyOf("Allow PutObject /in/*")).is(204)
	before := l.metadata.commands.Load()
	for _, op := range allOperations() {
		method, rest, _ := strings.Cut(op.request, " ")
		if target, _, _ := strings.Cut(rest, " "); op.handle != nil && method != "GET" && method != "HEAD" && op.name != "PostObject" {
			l.anonymous.send(method+" "+target, "").fails(s3error.AccessDenied)
		}
	}
	if n := l.metadata.commands.Load() - before; n != 0 {
		t.Errorf("%d commands were sent", n)
	}
	l.anonymous.send("PUT /bucket/in/k", "bytes").is(200)
	l.anonymous.send("PUT /bucket/in/k", "bytes", "X-Amz-Acl: public-read").fails(s3error.AccessDenied)

	l.ann.send("PUT /bucket?policy", policyOf("Allow DeleteObject /in/*")).is(204)
	l.anonymous.send("POST /bucket?delete", "<Delete><Object><Key>in/k</Key></Object><Object><Key>k</Key></Object></Delete>").
		is(200, "<Deleted><Key>in/k<", "<Error><Key>k<", "AccessDenied")
}

// The parts of an upload do not repeat the ACL with which it began.
func TestAConditionOnTheACLLetsAnUploadGoOn(t *testing.T) {
	const acl = "X-Amz-Acl: bucket-owner-full-control"
	l := newLab(t)
	l.ann.send("PUT /bucket?policy", policyOf(`Deny PutObject /* "StringNotEquals": {"s3:x-amz-acl": "bucket-owner-full-control"}`)).is(204)
	l.ann.send("PUT /bucket/k", "").fails(s3error.AccessDenied, "policy")
	l.ann.send("PUT /bucket/k", "", acl).is(200)
	l.ann.send("POST /bucket/k?uploads", "").fails(s3error.AccessDenied)
	var upload struct{ UploadId string }
	l.ann.send("POST /bucket/k?uploads", "", acl).decode(&upload)
	l.ann.send("PUT /bucket/k?partNumber=1&uploadId="+upload.UploadId, "bytes").is(200)
	etag := fmt.Sprintf("%x", md5.Sum([]byte("bytes")))
	l.ann.send("POST /bucket/k?uploadId="+upload.UploadId, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+etag+"</ETag></Part></CompleteMultipartUpload>").is(200)
}

func TestEachFlagOfAPublicAccessBlockIsKept(t *testing.T) {
	l := newLab(t)
	put := func(flag string) reply {
		return l.ann.send("PUT /bucket?publicAccessBlock", fmt.Sprintf("<PublicAccessBlockConfiguration><%s>true</%[1]s></PublicAccessBlockConfiguration>", flag))
	}
	for _, flag := range []string{"IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets", "BlockPublicAcls"} {
		put(flag).is(200)
		if got := l.ann.send("GET /bucket?publicAccessBlock", "").is(200, "<"+flag+">true<"); strings.Count(got.Body.String(), ">true<") != 1 {
			t.Errorf("%s sets %s", flag, got.Body)
		}
	}
	put("BlockPublicACLs").fails(s3error.MalformedXML)
	for _, line := range []string{"PUT /bucket?acl", "PUT /bucket/k", "POST /bucket/k?uploads"} {
		l.ann.send(line, "", "X-Amz-Acl: public-read").fails(s3error.AccessDenied, "BlockPublicAcls")
	}
	l.ann.send("DELETE /bucket?publicAccessBlock", "").is(204)
	l.ann.send("GET /bucket?publicAccessBlock", "").fails(s3error.NoSuchPublicAccessBlockConfiguration)
}

func TestOwnershipControlsDecideOwnersAndTurnACLsOff(t *testing.T) {
	l := newLab(t)
	set := func(ownership string) reply {
		return l.ann.send("PUT /bucket?ownershipControls", "<OwnershipControls><Rule><ObjectOwnership>"+ownership+"</ObjectOwnership></Rule></OwnershipControls>")
	}
	l.ann.send("PUT /bucket?policy", policyOf("Allow Put* /*")).is(204)
	set("Mine").fails(s3error.InvalidArgument)
	set("BucketOwnerPreferred").is(200)
	l.bob.send("PUT /bucket/given", "", "X-Amz-Acl: bucket-owner-full-control").is(200)
	l.bob.send("PUT /bucket/public", "", "X-Amz-Acl: public-read").is(200)
	l.ann.send("GET /bucket/given?acl", "").is(200).lacks("bob")

	l.ann.send("PUT /bucket?acl", "", "X-Amz-Acl: public-read").is(200)
	set("BucketOwnerEnforced").fails(s3error.InvalidBucketACLWithObjectOwnership)
	l.ann.send("PUT /bucket?acl", "", "X-Amz-Acl: private").is(200)
	set("BucketOwnerEnforced").is(200)
	l.ann.send("GET /bucket/public?acl", "").is(200).lacks("bob").lacks("AllUsers")
	l.ann.send("GET /bucket", "").is(200, "<ID>ann<").lacks("bob")
	l.bob.send("PUT /bucket/k", "", "X-Amz-Acl: private").is(200)
	for _, line := range []string{"PUT /bucket?acl", "PUT /bucket/k", "PUT /bucket/k?acl"} {
		l.ann.send(line, "", "X-Amz-Acl: public-read").fails(s3error.AccessControlListNotSupported)
	}

	l.ann.send("DELETE /bucket?ownershipControls", "").is(204)
	l.ann.send("GET /bucket?ownershipControls", "").fails(s3error.OwnershipControlsNotFoundError)
	l.ann.send("GET /bucket/public?acl", "").is(200, "bob", "AllUsers")
	l.ann.send("PUT /other", "", "X-Amz-Object-Ownership: BucketOwnerEnforced").is(200)
	l.ann.send("GET /other?ownershipControls", "").is(200, "BucketOwnerEnforced")
}

func TestWhoeverCouldReadAnyObjectOfAKeyLearnsThatItIsMissing(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.ann.send("PUT /bucket?versioning", enableVersioning).is(200)
	l.putKeys("open/deleted")
	marker := "GET /bucket/open/deleted?versionId=" + l.ann.send("DELETE /bucket/open/deleted", "").Header().Get("X-Amz-Version-Id")
	ifTagged := func(statement string) string {
		return strings.TrimSuffix(statement, "}") + `, "Condition": {"StringEquals": {"s3:ExistingObjectTag/a": "b"}}}`
	}
	l.givePolicy("bob", allow("GetObject", "bucket/open/*"), ifTagged(allow("GetObject", "bucket/tagged")), ifTagged(denyStatement("GetObject", "bucket/open/tagged")))
	for _, key := range []string{"open/missing", "open/deleted"} {
		l.bob.send("GET /bucket/"+key, "").fails(s3error.NoSuchKey, "does not exist").has("X-Amz-Delete-Marker: ", "X-Amz-Version-Id: ")
	}
	for _, line := range []string{"GET /bucket/other", "GET /bucket/tagged", "GET /bucket/open/tagged", marker} {
		l.bob.send(line, "").fails(s3error.AccessDenied)
	}
	l.givePolicy("bob", allow("GetObjectVersion", "bucket/*"))
	l.bob.send(marker, "").fails(s3error.NoSuchVersion).has("X-Amz-Delete-Marker: ")
}
