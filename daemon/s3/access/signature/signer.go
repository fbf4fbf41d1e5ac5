package signature

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Signer signs a client's requests with version 4.
type Signer struct {
	AccessKey, Secret string
	Token             string // of a session; "" for a key
	Region            string // "" for us-east-1
}

// Sign adds a signature to the headers of r. It covers the method, the URL, Content-Type,
// Content-MD5 and all x-amz-*. It covers the body if the caller has set x-amz-content-sha256.
func (s Signer) Sign(r *http.Request, now time.Time) {
	scope := s.scope(now)
	r.Header.Set("X-Amz-Date", scope.timestamp)
	if s.Token != "" {
		r.Header.Set(TokenHeader, s.Token)
	}
	r.Header.Set(payloadHeader, cmp.Or(r.Header.Get(payloadHeader), unsignedPayload))
	r.Header.Set("Authorization", fmt.Sprintf("%s Credential=%s/%s, SignedHeaders=%s, Signature=%s",
		algorithm4, s.AccessKey, scope, strings.Join(headersToSign(r.Header), ";"), s.signature(r, scope)))
}

// Presign adds a signature to the URL of r. Whoever uses the URL must send those of r's headers
// that Sign would cover.
func (s Signer) Presign(r *http.Request, now time.Time, lifetime time.Duration) {
	scope := s.scope(now)
	query := r.URL.Query()
	if s.Token != "" {
		query.Set(TokenHeader, s.Token)
	}
	query.Set("X-Amz-Algorithm", algorithm4)
	query.Set("X-Amz-Credential", s.AccessKey+"/"+scope.String())
	query.Set("X-Amz-Date", scope.timestamp)
	query.Set("X-Amz-Expires", strconv.FormatInt(int64(lifetime/time.Second), 10))
	query.Set("X-Amz-SignedHeaders", strings.Join(headersToSign(r.Header), ";"))
	r.URL.RawQuery = canonicalQuery(query)
	r.URL.RawQuery += "&X-Amz-Signature=" + s.signature(r, scope)
}

func (s Signer) scope(now time.Time) scope {
	return newScope(now, cmp.Or(s.Region, "us-east-1"), serviceS3)
}

func (s Signer) signature(r *http.Request, scope scope) string {
	payload := cmp.Or(r.Header.Get(payloadHeader), unsignedPayload)
	canonical := canonicalRequests(r, r.URL.Query(), headersToSign(r.Header), payload)[0]
	return sign4(scope.signingKey(s.Secret), scope.stringToSign(algorithm4, hexSHA256(canonical)))
}

func headersToSign(header http.Header) []string {
	names := append(amzNames(header), "host")
	for _, name := range []string{"content-md5", "content-type"} {
		if header.Get(name) != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
