package api

import (
	"fmt"
	"net/http"
	"strings"

	"weedd/daemon/s3/api/buckets"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/api/s3rules"
)

var varyOnOrigin = []string{"Origin"} // no spare capacity, so append copies it

// allowOrigin lets the page that has sent r read the response, if the bucket's rules or the store's origins say so. That
// holds for errors too.
func (g *Gateway) allowOrigin(w *response, r *s3request.Request) error {
	w.Header()["Vary"] = varyOnOrigin // also without one, or a cache would give this response to a page that needs the rules
	if r.Header("Origin") == "" {
		return nil
	}
	b, err := r.PeekAt(g.metadata, r.Bucket)
	if err != nil {
		return err
	}
	buckets.AllowOrigin(w.Header(), b.CORS, r.HTTP)
	w.pageAccess = g.opts.Origins.Access(b, r.Header("Origin"))
	switch {
	case w.operation == "PostObject" && w.pageAccess == buckets.SignedRequests: // authenticateLate decides it
		return nil
	case r.Claim == nil: // it is refused already, as an expired URL is
		return admitPage(w, r, true)
	}
	return admitPage(w, r, r.Claim.AccessKey != "")
}

// admitPage applies w.pageAccess. A preflight cannot know whether the request will really be signed. So it is not enough to
// hide the response to an unsigned write: the write is refused.
func admitPage(w *response, r *s3request.Request, isSigned bool) error {
	switch {
	case w.pageAccess == buckets.NoRequests:
	case w.pageAccess == buckets.AllRequests, isSigned:
		buckets.AllowPage(w.Header(), r.HTTP)
	case !isRead(r.HTTP) && !isSameOrigin(r):
		return s3error.New(s3error.AccessDenied, unsignedPage)
	}
	return nil
}

const unsignedPage = "A web page of this origin may send only signed requests. Give the bucket a CORS rule, or name the origin in s3.cors_origins."

func isSameOrigin(r *s3request.Request) bool {
	_, host, _ := strings.Cut(r.Header("Origin"), "://")
	return r.Header("Sec-Fetch-Site") == "same-origin" || strings.EqualFold(host, r.HTTP.Host)
}

// announcesSignature reports whether a preflight is for a request with a signature: in its header, its URL or its form.
func announcesSignature(r *s3request.Request) bool {
	query := r.HTTP.URL.Query()
	isForm := r.Header(buckets.RequestMethod) == http.MethodPost && targetOf(r) == onBucket && !query.Has("delete")
	return isForm || buckets.AnnouncesAuthorization(r.HTTP) || query.Has("X-Amz-Signature") || query.Has("Signature")
}

// preflight tells a browser whether a page may send a request. It needs no signature.
func (g *Gateway) preflight(w *response, r *s3request.Request) error {
	if r.Header("Origin") == "" || r.Header(buckets.RequestMethod) == "" {
		return s3error.New(s3error.BadRequest, "OPTIONS needs the headers Origin and %s.", buckets.RequestMethod)
	}
	b, err := r.PeekAt(g.metadata, r.Bucket)
	if err != nil {
		return err
	}
	allowed := buckets.AllowOrigin(w.Header(), b.CORS, r.HTTP)
	switch access := g.opts.Origins.Access(b, r.Header("Origin")); {
	case access == buckets.NoRequests, w.isWebsite:
	case access == buckets.AllRequests, announcesSignature(r):
		allowed = buckets.AllowPage(w.Header(), r.HTTP)
	default:
		return s3error.New(s3error.AccessForbidden, unsignedPage)
	}
	if allowed {
		w.WriteHeader(http.StatusOK)
		return nil
	}
	const refused = "No CORS rule of the bucket allows this origin with this method and these headers."
	if len(buckets.OddOrigins(b.CORS)) > 0 {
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
