package api

import (
	"fmt"
	"net/http"

	"weedd/daemon/s3/api/buckets"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

// corsRules returns the rules of the bucket of r. A missing bucket has none.
func corsRules(r *s3request.Request, store metadata.Store) ([]s3rules.CORSRule, error) {
	if r.Bucket == "" || len(r.Bucket) > maxBucketLength {
		return nil, nil
	}
	answer, err := store.Ask(r.Context(), metadata.Query{Bucket: r.BucketRef(), CORS: &struct{}{}})
	if code := s3error.CodeOf(err); code == s3error.NoSuchBucket || code == s3error.InvalidBucketName {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return answer.Bucket.CORS, nil
}

var varyOnOrigin = []string{"Origin"} // no spare capacity, so append copies it

// allowOrigin lets the page that has sent r read the response, if the bucket's rules say so. That
// holds for errors too.
func allowOrigin(w http.ResponseWriter, r *s3request.Request, store metadata.Store) error {
	if r.Header("Origin") == "" {
		w.Header()["Vary"] = varyOnOrigin // or a cache would give this response to a page that needs the rules
		return nil
	}
	rules, err := corsRules(r, store)
	buckets.AllowOrigin(w.Header(), rules, r.HTTP)
	return err
}

// preflight tells a browser whether a page may send a request. It needs no signature.
func preflight(w http.ResponseWriter, r *s3request.Request, store metadata.Store) error {
	if r.Header("Origin") == "" || r.Header(buckets.RequestMethod) == "" {
		return s3error.New(s3error.BadRequest, "OPTIONS needs the headers Origin and %s.", buckets.RequestMethod)
	}
	rules, err := corsRules(r, store)
	if err != nil {
		return err
	}
	if buckets.AllowOrigin(w.Header(), rules, r.HTTP) {
		w.WriteHeader(http.StatusOK)
		return nil
	}
	const refused = "No CORS rule of the bucket allows this origin with this method and these headers."
	if len(buckets.OddOrigins(rules)) > 0 {
		return s3error.New(s3error.AccessForbidden, refused+" One AllowedOrigin is not as browsers send it; "+originAdvice+".")
	}
	return s3error.New(s3error.AccessForbidden, refused)
}

const originAdvice = "write a scheme and a host without a path, as in https://app.example.org"

// warnOfOrigins logs a probable mistake in rules that r has put. S3 has no way to warn its client.
func (g *Gateway) warnOfOrigins(r *s3request.Request, rules []s3rules.CORSRule) {
	if odd := buckets.OddOrigins(rules); len(odd) > 0 {
		g.opts.Log.Warn("a CORS rule has an origin that no browser sends; "+originAdvice, "bucket", r.Bucket, "origin", fmt.Sprintf("%.100s", odd[0]))
	}
}
