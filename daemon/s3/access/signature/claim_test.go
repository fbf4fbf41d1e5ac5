package signature

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	miniosigner "github.com/minio/minio-go/v7/pkg/signer"

	"weedd/daemon/s3/api/s3error"
)

func requireRefusal(t *testing.T, err error) {
	t.Helper()
	if code := s3error.CodeOf(err); code == "" || code == s3error.InternalError {
		t.Fatalf("%#v is no refusal", err)
	}
}

func TestARefusalNamesItsCause(t *testing.T) {
	const host = "Host: s3.test\r\n"
	for _, c := range []struct {
		client, old, new string
		later            time.Duration
		code             s3error.Code
		message          string
	}{
		{"amazon header", "", "", 15 * time.Minute, "", ""},
		{"amazon header", "", "", 16 * time.Minute, s3error.RequestTimeTooSkewed, "2000-01-01T00:16:00Z"},
		{"amazon header", "", "", -16 * time.Minute, s3error.RequestTimeTooSkewed, "clocks"},
		{"version 2 header", "", "", 16 * time.Minute, s3error.RequestTimeTooSkewed, "clocks"},
		{"amazon URL", "", "", 599 * time.Second, "", ""},
		{"amazon URL", "", "", 600 * time.Second, s3error.AccessDenied, "expired"},
		{"version 2 URL", "", "", 600 * time.Second, s3error.AccessDenied, "expired"},
		{"amazon URL", "", "", -16 * time.Minute, s3error.AccessDenied, "not valid yet"},
		{"amazon URL", "Expires=600", "Expires=604801", 0, s3error.AccessDenied, "a week"},
		{"amazon URL", "Expires=600", "Expires=soon", 0, s3error.AuthorizationQueryParametersError, "seconds"},
		{"amazon URL", "X-Amz-Date", "X-Amz-Day", 0, s3error.AuthorizationQueryParametersError, "X-Amz-Date"},
		{"amazon header", host, host + "X-Amz-Acl: public-read\r\n", 0, s3error.AccessDenied, "x-amz-acl"},
		{"amazon URL", host, host + "X-Amz-Copy-Source: /b/k\r\n", 0, s3error.AccessDenied, "x-amz-copy-source"},
		{"amazon header", ";host", "", 0, s3error.AccessDenied, "host"},
		{"amazon header", host, host + "X-Amz-Meta-Color: blue\r\n", 0, s3error.SignatureDoesNotMatch, "secret key"},
		{"amazon URL", "?", "?x-amz-acl=public-read&", 0, s3error.SignatureDoesNotMatch, ""},
		{"version 2 URL", "?", "?x-amz-acl=public-read&", 0, s3error.SignatureDoesNotMatch, ""},
		{"version 2 URL", "?", "?acl&", 0, s3error.SignatureDoesNotMatch, ""},
		{"version 2 URL", "?", "?response-content-type=text/html&", 0, s3error.SignatureDoesNotMatch, ""},
		{"version 2 URL", host, host + "X-Amz-Acl: public-read\r\n", 0, s3error.SignatureDoesNotMatch, ""},
		{"version 2 URL", "?", "?x-amz-meta-color=blue&", 0, s3error.InvalidArgument, "two different"},
		{"version 2 URL", "?", "?x-amz-meta-a=b%0Ac&", 0, s3error.InvalidArgument, "character"},
		{"amazon header", "/bucket/k", "/bucket/./k", 0, s3error.SignatureDoesNotMatch, ""},
		{"amazon header", "?", "?a%zz&", 0, s3error.InvalidURI, "query"},
		{"amazon header", host, host + "X-Amz-Security-Token: t\r\n", 0, s3error.AccessDenied, "must be signed"},
		{"amazon URL", "?", "?X-Amz-Security-Token=t&", 0, s3error.SignatureDoesNotMatch, ""},
		{"version 2 URL", "?", "?x-amz-security-token=t&", 0, s3error.SignatureDoesNotMatch, ""},
		{"amazon header", algorithm4, algorithm4A, 0, s3error.NotImplemented, "4A"},
		{"amazon URL", algorithm4, algorithm4A, 0, s3error.NotImplemented, "4A"},
		{"amazon header", algorithm4, "Bearer", 0, s3error.InvalidArgument, algorithm4},
		{"amazon header", "?", "?Signature=s&", 0, s3error.InvalidArgument, "only one"},
		{"amazon header", accessKey, "", 0, s3error.AuthorizationHeaderMalformed, "ACCESS-KEY"},
		{"version 2 header", accessKey, "", 0, s3error.InvalidArgument, "ACCESS-KEY"},
		{"version 2 URL", accessKey, "", 0, s3error.AccessDenied, "AWSAccessKeyId"},
		{"amazon header", "/s3/", "/sts/", 0, s3error.AuthorizationHeaderMalformed, "/s3/"},
		{"amazon header", "/20000101/", "/19991231/", 0, s3error.AuthorizationHeaderMalformed, "19991231"},
		{"amazon header", "X-Amz-Date", "Day", 0, s3error.AccessDenied, "x-amz-date"},
		{"amazon header", payloadHeader, "Sum", 0, s3error.InvalidRequest, "x-amz-content-sha256"},
	} {
		synctest.Test(t, func(t *testing.T) {
			text := string(wire(clients()[c.client](newPut("http://s3.test", "k", "data"), "data")))
			_, _, err := accept(must(parseWire([]byte(strings.Replace(text, c.old, c.new, 1)))), time.Now().Add(c.later))
			if s3error.CodeOf(err) != c.code || !strings.Contains(fmt.Sprint(err), c.message) {
				t.Errorf("%+v: %#v", c, err)
			}
		})
	}
}

func TestAWrongSecretShowsWhatWasSignedAndAllowsAnotherTry(t *testing.T) {
	r := must(parseWire(wire(minioChunks(newPut("http://s3.test", "k", "data"), "data"))))
	c := must(Parse(r, "", time.Now()))
	const stale = "a stale secret"
	text := fmt.Sprintf("%#v", c.Verify(stale))
	if !strings.Contains(text, `"CanonicalRequest", Value:"PUT\n/bucket/k\n`) || !strings.Contains(text, `"StringToSign", Value:"`+algorithm4) {
		t.Errorf("the details are missing: %s", text)
	}
	if strings.Contains(text, stale) || strings.Contains(text, sign4(c.scope.signingKey(stale), c.texts[0])) {
		t.Errorf("the error tells how to sign: %s", text)
	}
	if _, err := c.Body(r, BodyOptions{}); err == nil {
		t.Error("an unverified request has a body")
	}
	if err := c.Verify(secret); err != nil {
		t.Error(err)
	}
}

func TestAnEmptySecretVerifiesNothing(t *testing.T) {
	r := newPut("http://s3.test", "k", "")
	Signer{AccessKey: accessKey}.Sign(r, time.Now())
	if must(Parse(r, "", time.Now())).Verify("") == nil {
		t.Error("verified")
	}
}

func TestParametersOfAURLCountAsHeaders(t *testing.T) {
	// boto3 signs the header in version 2, and then moves it into the query.
	r := must(http.NewRequest("PUT", "http://s3.test/b/k", nil))
	r.Header.Set("X-Amz-Acl", "public-read")
	r = must(http.NewRequest("PUT", miniosigner.PreSignV2(*r, accessKey, secret, 600, false).URL.String()+"&x-amz-acl=public-read", nil))
	c, _, err := accept(r, time.Now())
	if err != nil || c.Header.Get("X-Amz-Acl") != "public-read" || len(r.Header) > 0 {
		t.Errorf("claim %+v, request's headers %v, error %v", c, r.Header, err)
	}
}
