// Package signature proves that an S3 request comes unchanged from the holder of a key.
//
// A server takes three steps. Parse says which access key a request claims. Claim.Verify checks the
// claim with that key's secret, which the caller has fetched in between. Claim.Body checks the
// bytes as they are read. Every error is an *s3error.Error. Signer is the client's side.
package signature

import (
	"cmp"
	"crypto/hmac"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/api/s3error"
)

const (
	maxSkew   = 15 * time.Minute
	amzPrefix = "x-amz-"
)

// Claim is what a request says about its sender. It is not safe for concurrent use.
type Claim struct {
	// AccessKey is "" for an anonymous request.
	AccessKey string
	// Header has the request's headers, and the parameters of its query that S3 treats as
	// headers. A signature covers every x-amz-* in it but x-amz-content-sha256. Nobody may change it.
	Header http.Header
	// Query has the request's parameters; nil for a form.
	Query url.Values
	// Keys and OnlyVersion4 may be set before Verify.
	Keys         *SigningKeys
	OnlyVersion4 bool

	signature string
	texts     []string // what the client may have signed; the first is by the specification
	canonical string   // the canonical request behind the first text, in version 4
	scope     *scope   // nil in version 2
	verified  bool
	key       []byte // the signing key of version 4, once verified

	sent          *http.Request // with signedHeaders: only for a header or a URL of version 4
	signedHeaders []string
}

// Parse returns the claim of r. It refuses what no secret could make valid, such as an expired
// URL. hostBucket is the bucket that r's host names, or "" if the bucket is in the path.
// The signature covers r.URL.Path as it is, so the caller must not clean it.
func Parse(r *http.Request, hostBucket string, now time.Time) (*Claim, error) {
	// A semicolon is ordinary text, as in X-Amz-SignedHeaders. Not every client escapes it.
	query, err := url.ParseQuery(strings.ReplaceAll(r.URL.RawQuery, ";", "%3B"))
	if err != nil {
		return nil, s3error.New(s3error.InvalidURI, "The query cannot be parsed: %v.", err)
	}
	header, err := mergeQuery(r, query)
	if err != nil {
		return nil, err
	}
	c, err := request{r, query, header, hostBucket, now}.claim()
	if err != nil {
		return nil, err
	}
	c.Query = query
	return c, nil
}

// request is an HTTP request with what Parse knows about it.
type request struct {
	*http.Request
	query      url.Values
	merged     http.Header // becomes Claim.Header
	hostBucket string
	now        time.Time
}

// claim finds the signature of a request, in its URL or its Authorization header and of version 2 or
// 4, and parses it. A request without one makes an anonymous claim.
func (r request) claim() (*Claim, error) {
	authorization := r.Header.Get("Authorization")
	inURL4 := r.query.Has("X-Amz-Algorithm") || r.query.Has("X-Amz-Credential") || r.query.Has("X-Amz-Signature")
	inURL2 := r.query.Has("AWSAccessKeyId") || r.query.Has("Signature")
	switch {
	case inURL4 && inURL2, authorization != "" && (inURL4 || inURL2), len(r.Header["Authorization"]) > 1:
		return nil, s3error.New(s3error.InvalidArgument, "A request may have only one signature, in the Authorization header or in the query.")
	case inURL4:
		return r.urlClaim4()
	case inURL2:
		return r.urlClaim2()
	case authorization == "":
		return &Claim{Header: r.merged}, nil
	}
	scheme, rest, _ := strings.Cut(authorization, " ")
	if scheme == "AWS" {
		return r.headerClaim2(rest)
	}
	if err := checkAlgorithm(scheme, s3error.InvalidArgument); err != nil {
		return nil, err
	}
	return r.headerClaim4(rest, serviceS3, cmp.Or(r.merged.Get(payloadHeader), r.impliedPayload()))
}

// impliedPayload returns what stands for the body in the signature of a request without x-amz-content-sha256, which
// curl before version 8 leaves out. It returns "" if the request must have that header.
//
// A request without a body is signed with the hash of no bytes. That is safe, because the signature still covers all
// that the request has. But such a curl also signs the upload of a file with that hash, and does not sign its length.
// Whoever saw that upload could send it with other bytes, or with none, and so overwrite the object. So only those
// requests pass that store no body anyway: reads, deletions, copies and the creation of a bucket.
func (r request) impliedPayload() string {
	isPut := r.Method == http.MethodPut
	_, key, _ := strings.Cut(strings.TrimPrefix(r.hostBucket+r.URL.Path, "/"), "/")
	switch {
	case r.ContentLength != 0:
		return ""
	case r.Method == http.MethodGet, r.Method == http.MethodHead, r.Method == http.MethodDelete,
		isPut && r.Header.Get("X-Amz-Copy-Source") != "",
		isPut && key == "" && len(r.query) == 0:
		return hexSHA256("")
	}
	return ""
}

// Verify checks that the holder of secret has signed one of the texts that the request may stand for.
// After SignatureDoesNotMatch it may be called again with another secret. An anonymous claim always holds.
func (c *Claim) Verify(secret string) error {
	if c.AccessKey == "" {
		return nil
	}
	if !c.isVersion4() && c.OnlyVersion4 {
		return errVersion2()
	}
	key, sign, known := []byte(secret), sign2, true // version 2 signs with the secret itself, so there is no key to cache
	if c.isVersion4() {
		key, known = c.Keys.keyFor(secret, *c.scope)
		sign = sign4
	}
	c.key, c.verified = nil, false
	for _, text := range c.texts {
		// Anybody can sign with an empty secret, so none is valid.
		if secret != "" && hmac.Equal([]byte(sign(key, text)), []byte(c.signature)) {
			c.key, c.verified = key, true
			if !known {
				c.Keys.remember(secret, *c.scope, key)
			}
			return nil
		}
	}
	return c.mismatch()
}

// TokenHeader has the token of a session. It may also be a parameter of a signed URL, or a field of a form.
const TokenHeader = "X-Amz-Security-Token"

// SessionToken returns "" unless the claim is that of a session.
func (c *Claim) SessionToken() string { return c.Header.Get(TokenHeader) }

func (c *Claim) isVersion4() bool { return c.scope != nil }

// requireVerified keeps a caller that forgot Verify from reading a body.
func (c *Claim) requireVerified() error {
	if c.AccessKey != "" && !c.verified {
		return s3error.New(s3error.InternalError, "The signature of the request has not been verified.")
	}
	return nil
}

// mergeQuery returns the headers of r with the parameters that count as headers. It does not change r.
func mergeQuery(r *http.Request, query url.Values) (http.Header, error) {
	if len(query) == 0 {
		return r.Header, nil
	}
	merged := make(http.Header, len(r.Header))
	maps.Copy(merged, r.Header)
	for name, values := range query {
		if !countsAsHeader(r, query, name) {
			continue
		}
		if len(values) > 1 || !ValidHeader(name, values[0]) {
			return nil, s3error.New(s3error.InvalidArgument, "The parameter %.64q is repeated, or has a character that no header may have.", name)
		}
		if other := merged.Values(name); other != nil && !slices.Equal(other, values) {
			return nil, s3error.New(s3error.InvalidArgument, "The request gives %.64q two different values.", name)
		}
		merged.Set(name, values[0])
	}
	return merged, nil
}

// countsAsHeader reports whether a query parameter of r stands for the header of the same name, as in
// a signed URL. A parameter that describes an upload, such as Content-Type, counts only if that header
// was not sent, since HTTP clients add a type by themselves.
func countsAsHeader(r *http.Request, query url.Values, name string) bool {
	if isAmz(name) {
		return !isSignatureParameter(name)
	}
	if r.Method != http.MethodPut && r.Method != http.MethodPost || query.Get(name) == "" {
		return false
	}
	switch header := http.CanonicalHeaderKey(name); header {
	case "Content-Md5":
		return true
	case "Cache-Control", "Content-Disposition", "Content-Encoding", "Content-Language", "Content-Type":
		return r.Header[header] == nil
	case "Expires": // in version 2 it is when the URL expires
		return r.Header[header] == nil && !query.Has("Signature")
	}
	return false
}

func isAmz(name string) bool {
	return len(name) >= len(amzPrefix) && strings.EqualFold(name[:len(amzPrefix)], amzPrefix)
}

func isSignatureParameter(name string) bool {
	switch strings.ToLower(name[len(amzPrefix):]) {
	case "algorithm", "credential", "date", "expires", "signedheaders", "signature":
		return true
	}
	return false
}

// ValidHeader reports whether HTTP can carry a header with this name and value.
func ValidHeader(name, value string) bool {
	badInName := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r) }
	badInValue := func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }
	return name != "" && !strings.ContainsFunc(name, badInName) && !strings.ContainsFunc(value, badInValue)
}

// signingTime returns the time in the headers of r, which must be near the server's.
func (r request) signingTime() (time.Time, error) {
	text := r.Header.Get("X-Amz-Date")
	if text == "" {
		text = r.Header.Get("Date")
	}
	for _, layout := range []string{timeLayout, http.TimeFormat, time.RFC1123Z, "Mon, 02 Jan 2006 15:04:05 UTC"} {
		t, err := time.Parse(layout, text)
		if err != nil {
			continue
		}
		if r.now.Sub(t).Abs() > maxSkew {
			return t, s3error.New(s3error.RequestTimeTooSkewed, "The request was signed at %s, but the server's time is %s. The clocks may differ by %.0f minutes at most.", formatTime(t), formatTime(r.now), maxSkew.Minutes()).
				With("RequestTime", text).With("ServerTime", formatTime(r.now))
		}
		return t, nil
	}
	return time.Time{}, s3error.New(s3error.AccessDenied, "A signed request needs a valid x-amz-date or Date header.")
}

func (r request) checkExpiry(expires time.Time) error {
	if r.now.Before(expires) {
		return nil
	}
	// Clients look for Amazon's first sentence.
	return s3error.New(s3error.AccessDenied, "Request has expired. The URL was valid until %s, and the server's time is %s.", formatTime(expires), formatTime(r.now)).
		With("Expires", formatTime(expires)).With("ServerTime", formatTime(r.now))
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
