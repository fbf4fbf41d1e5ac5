package s3

import (
	"net/http/httptest"
	"strings"
	"testing"

	miniosigner "github.com/minio/minio-go/v7/pkg/signer"

	"weedd/cluster/s3/pictures"
	"weedd/cluster/s3/s3error"
)

// url2 returns a URL with a signature of version 2.
func (c client) url2(method, path string) string {
	r := httptest.NewRequest(method, "http://localhost:9000"+path, nil)
	return miniosigner.PreSignV2(*r, c.signer.AccessKey, c.signer.Secret, 600, false).URL.String()
}

// A URL that is valid with and without a subresource would be one for two operations.
func TestURLOfVersion2HasNoUnsignedSubresource(t *testing.T) {
	l := newLab(t)
	for _, op := range operations(l.names, l.blobs, pictures.Resizer{}) {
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
