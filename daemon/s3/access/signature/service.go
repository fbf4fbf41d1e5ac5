package signature

import (
	"net/http"
	"strings"
	"time"

	"weedd/daemon/s3/api/s3error"
)

// ParseService returns the claim of a request to another service than S3, such as "sts", whose body has been read.
// Such a request has a signature of version 4 in its header, which always covers the body.
func ParseService(r *http.Request, service string, body []byte, now time.Time) (*Claim, error) {
	authorization, signed := strings.CutPrefix(r.Header.Get("Authorization"), algorithm4+" ")
	if !signed {
		return nil, s3error.New(s3error.AccessDenied, "Access denied: this action needs a signature of version 4 in the header Authorization.")
	}
	return request{Request: r, query: r.URL.Query(), merged: r.Header, now: now}.headerClaim4(authorization, service, hexSHA256(string(body)))
}
