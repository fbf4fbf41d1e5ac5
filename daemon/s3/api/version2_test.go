package api

import (
	"encoding/base64"
	"mime/multipart"
	"net/http/httptest"
	"strings"
	"testing"

	miniosigner "github.com/minio/minio-go/v7/pkg/signer"

	"weedd/daemon/s3/api/objects"
	"weedd/daemon/s3/api/s3error"
)

// url2 returns a URL with a signature of version 2.
func (c client) url2(method, path string) string {
	r := httptest.NewRequest(method, "http://localhost:9000"+path, nil)
	return miniosigner.PreSignV2(*r, c.signer.AccessKey, c.signer.Secret, 600, false).URL.String()
}

// A URL that is valid with and without a subresource would be one for two operations.
func TestURLOfVersion2HasNoUnsignedSubresource(t *testing.T) {
	l := newLab(t)
	for _, op := range operations(l.metadata, l.blobs, objects.Resizer{}, nil) {
		method, rest, _ := strings.Cut(op.request, " ")
		target, _, _ := strings.Cut(rest, " ")
		path, query, _ := strings.Cut(target, "?")
		if op.handle == nil || query == "" {
			continue
		}
		switch got := l.anonymous.send(method+" "+l.ann.url2(method, path)+"&"+query, ""); {
		case query == "list-type":
			got.lacks("Signature").lacks("version 2")
		case got.Code == 400:
			got.fails(s3error.InvalidRequest, "does not cover ?"+query)
		default:
			got.fails(s3error.SignatureDoesNotMatch)
		}
	}
	r := l.anonymous.request("GET /bucket?policyStatus", "")
	l.serve(miniosigner.SignV2(*r, l.ann.signer.AccessKey, l.ann.signer.Secret, false)).lacks("version 2")
}

func TestURLOfVersion2CoversTheTypeInItsQuery(t *testing.T) {
	l := newLab(t)
	r := l.anonymous.request("PUT /bucket/a", "", "Content-Type: image/png")
	url := miniosigner.PreSignV2(*r, l.ann.signer.AccessKey, l.ann.signer.Secret, 600, false).URL.String()
	l.anonymous.send("PUT "+url+"&Content-Type=image/png", "x").is(200)
	l.ann.send("HEAD /bucket/a", "").has("Content-Type: image/png", "Expires: ")
	l.anonymous.send("PUT "+url+"&Content-Type=text/html", "x").fails(s3error.SignatureDoesNotMatch)
	l.anonymous.send("PUT "+l.ann.url2("PUT", "/bucket/a")+"&Content-Type=text/html", "x").fails(s3error.SignatureDoesNotMatch)
}

func TestVersion2CanBeTurnedOff(t *testing.T) {
	for _, off := range []bool{false, true} {
		l := newLab(t, func(o *Options) { o.OnlyVersion4 = off })
		l.ann.send("PUT /bucket/a", "x", "X-Amz-Acl: public-read").is(200)
		l.anonymous.send("GET /bucket/a", "").is(200)
		inHeader := miniosigner.SignV2(*l.anonymous.request("GET /bucket/a", ""), l.ann.signer.AccessKey, l.ann.signer.Secret, false)
		for _, got := range []reply{l.serve(inHeader), l.anonymous.send("GET "+l.ann.url2("GET", "/bucket/a"), ""), l.ann.postForm2()} {
			if off {
				got.fails(s3error.InvalidRequest, "Please use AWS4-HMAC-SHA256", "s3.signature_v2")
			} else {
				got.is(200)
			}
		}
	}
}

// postForm2 uploads an object by a form with a signature of version 2.
func (c client) postForm2() reply {
	const conditions = `[{"bucket":"bucket"},{"key":"posted"},{"success_action_status":"200"}]`
	policy := base64.StdEncoding.EncodeToString([]byte(`{"expiration":"2999-01-01T00:00:00Z","conditions":` + conditions + `}`))
	var body strings.Builder
	form := multipart.NewWriter(&body)
	for _, field := range [][2]string{
		{"key", "posted"}, {"success_action_status", "200"}, {"policy", policy}, {"AWSAccessKeyId", c.signer.AccessKey},
		{"signature", miniosigner.PostPresignSignatureV2(policy, c.signer.Secret)}, {"file", "x"},
	} {
		form.WriteField(field[0], field[1])
	}
	form.Close()
	return c.lab.anonymous.send("POST /bucket", body.String(), "Content-Type: "+form.FormDataContentType())
}
