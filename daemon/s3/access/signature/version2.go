package signature

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/daemon/s3/api/s3error"
)

func sign2(secret []byte, text string) string {
	h := hmac.New(sha1.New, secret)
	h.Write([]byte(text))
	return base64.StdEncoding.EncodeToString(h.Sum(nil))
}

func (r request) headerClaim2(authorization string) (*Claim, error) {
	accessKey, signature, _ := strings.CutLast(authorization, ":") // an access key may have a colon too
	if accessKey == "" || signature == "" {
		return nil, s3error.New(s3error.InvalidArgument, "An Authorization header of version 2 must have the form AWS ACCESS-KEY:SIGNATURE.")
	}
	if _, err := r.signingTime(); err != nil {
		return nil, err
	}
	date := r.Header.Get("Date")
	if r.Header.Get("X-Amz-Date") != "" {
		date = "" // the time is signed among the x-amz-* headers
	}
	return r.claim2(accessKey, signature, date), nil
}

// urlClaim2 parses the signature in a presigned URL of version 2, and refuses it if it has expired.
func (r request) urlClaim2() (*Claim, error) {
	accessKey, signature, expires := r.query.Get("AWSAccessKeyId"), r.query.Get("Signature"), r.query.Get("Expires")
	seconds, err := strconv.ParseInt(expires, 10, 48)
	if accessKey == "" || signature == "" || err != nil {
		return nil, s3error.New(s3error.AccessDenied, "A signed URL of version 2 must have AWSAccessKeyId, Signature, and Expires in seconds since 1970.")
	}
	if err := r.checkExpiry(time.Unix(seconds, 0)); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(unsignedSubresources, r.query.Has); i >= 0 {
		return nil, s3error.New(s3error.InvalidRequest, "A signature of version 2 does not cover ?%s, so the holder of this URL could do another operation with it. Sign the URL with version 4 (%s).", unsignedSubresources[i], algorithm4)
	}
	return r.claim2(accessKey, signature, expires), nil
}

// unsignedSubresources select operations of weedd, but are newer than version 2. A URL with one is
// valid without it too, as for DeleteBucket. list-type is not here: without it, a listing stays one.
var unsignedSubresources = []string{"attributes", "ownershipControls", "policyStatus", "publicAccessBlock", "weedd-archive", "weedd-dry-run", "weedd-replica", "weedd-rewind", "weedd-webhooks"}

// errVersion2 begins with Amazon's words, which clients look for.
func errVersion2() error {
	return s3error.New(s3error.InvalidRequest, "The authorization mechanism you have provided is not supported. Please use %s. This server has turned signature version 2 off (s3.signature_v2).", algorithm4)
}

// claim2 returns a claim of version 2, with one text to verify for each spelling of the path. The date
// is the line of the text that stands for the time.
func (r request) claim2(accessKey, signature, date string) *Claim {
	joined := func(name string) string { return strings.Join(r.merged.Values(name), ",") }
	lines := []string{r.Method, joined("Content-Md5"), joined("Content-Type"), date}
	for _, name := range amzNames(r.merged) {
		lines = append(lines, name+":"+joined(name))
	}
	c := &Claim{AccessKey: accessKey, Header: r.merged, signature: signature}
	for _, path := range r.paths2() {
		c.texts = append(c.texts, strings.Join(lines, "\n")+"\n"+path+r.subresources())
	}
	return c
}

// paths2 returns the paths that a client of version 2 may have signed. Each begins with the bucket.
func (r request) paths2() []string {
	paths := pathSpellings(r.URL)
	if r.hostBucket != "" {
		for i := range paths {
			paths[i] = "/" + r.hostBucket + paths[i]
		}
	} else if strings.Count(r.URL.Path, "/") == 1 && r.URL.Path != "/" {
		paths = append(paths, paths[0]+"/") // boto3 signs /bucket/ and sends /bucket
	}
	return paths
}

// subresources returns the part of the query that version 2 signs.
func (r request) subresources() string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(r.query)) {
		if !isSubresource(name) {
			continue
		}
		for _, value := range r.query[name] {
			if value != "" {
				value = "=" + value
			}
			pairs = append(pairs, name+value)
		}
	}
	if pairs == nil {
		return ""
	}
	return "?" + strings.Join(pairs, "&")
}

func isSubresource(name string) bool {
	switch name {
	case "accelerate", "acl", "analytics", "cors", "delete", "encryption", "inventory", "legal-hold", "lifecycle",
		"location", "logging", "metrics", "notification", "object-lock", "partNumber", "policy", "replication",
		"requestPayment", "restore", "retention", "select", "select-type", "tagging", "torrent", "uploadId",
		"uploads", "versionId", "versioning", "versions", "website":
		return true
	}
	return strings.HasPrefix(name, "response-")
}
