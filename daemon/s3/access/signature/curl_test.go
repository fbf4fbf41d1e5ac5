package signature

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
)

// signedByOldCurl returns a request without a body, as curl 7.88 signs it: with the query as it is sent, and
// without x-amz-content-sha256.
func signedByOldCurl(line, copySource string, now time.Time) *http.Request {
	method, target, _ := strings.Cut(line, " ")
	path, query, _ := strings.Cut(target, "?")
	r, s := httptest.NewRequest(method, "http://s3.test"+target, nil), newScope(now, "us-east-1", serviceS3)
	r.Header.Set("X-Amz-Date", s.timestamp)
	headers, signed := "host:s3.test\n", "host;"
	if copySource != "" {
		r.Header.Set("X-Amz-Copy-Source", copySource)
		headers, signed = headers+"x-amz-copy-source:"+copySource+"\n", signed+"x-amz-copy-source;"
	}
	headers, signed = headers+"x-amz-date:"+s.timestamp+"\n", signed+"x-amz-date"
	text := s.stringToSign(algorithm4, hexSHA256(strings.Join([]string{method, path, query, headers, signed, hexSHA256("")}, "\n")))
	r.Header.Set("Authorization", fmt.Sprintf("%s Credential=KEY/%s, SignedHeaders=%s, Signature=%s", algorithm4, s, signed, sign4(s.signingKey("secret"), text)))
	return r
}

func TestAnOldCurlMayDoWhatStoresNoBody(t *testing.T) {
	now := time.Now()
	verify := func(r *http.Request, hostBucket string) s3error.Code {
		claim, err := Parse(r, hostBucket, now)
		if err == nil {
			err = claim.Verify("secret")
		}
		return s3error.CodeOf(err)
	}
	for _, c := range []struct {
		line, copySource, hostBucket string
		want                         s3error.Code
	}{
		{line: "GET /"}, {line: "GET /bucket/a%20b"}, {line: "HEAD /bucket/a"}, {line: "DELETE /bucket/a?versionId=null"},
		{line: "GET /bucket?versioning"}, {line: "GET /bucket?prefix=a/b&list-type=2"},
		{line: "PUT /bucket"}, {line: "PUT /bucket/"}, {line: "PUT /", hostBucket: "bucket"}, {line: "PUT /bucket/b", copySource: "bucket/a"},
		// Each of these may be an upload whose body somebody has removed.
		{line: "PUT /bucket/a", want: s3error.InvalidRequest},
		{line: "PUT /bucket//", want: s3error.InvalidRequest},
		{line: "PUT /a", hostBucket: "bucket", want: s3error.InvalidRequest},
		{line: "PUT /bucket?acl", want: s3error.InvalidRequest},
		{line: "POST /bucket?delete", want: s3error.InvalidRequest},
	} {
		r := signedByOldCurl(c.line, c.copySource, now)
		if got := verify(r, c.hostBucket); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
		for _, r.ContentLength = range []int64{1, -1} {
			if got := verify(r, c.hostBucket); got != s3error.InvalidRequest {
				t.Errorf("%+v with the length %d: %q", c, r.ContentLength, got)
			}
		}
	}
	r := signedByOldCurl("GET /bucket?prefix=a/b&list-type=2", "", now)
	r.URL.RawQuery = "prefix=a/&list-type=2"
	if got := verify(r, ""); got != s3error.SignatureDoesNotMatch {
		t.Errorf("another query: %q", got)
	}
}
