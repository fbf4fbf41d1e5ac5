package api

import (
	"cmp"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strings"

	"weedd/daemon/s3/api/buckets"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
	"weedd/volume/web"
)

// Websites says where browsers find the web sites of buckets. The zero value is a gateway without them.
type Websites struct {
	Scheme string
	Domain string // a host BUCKET.DOMAIN names a bucket; may be ""
	Port   string // "" for that of the scheme
}

// bucketOf returns the bucket that a host names: by a name under the domain, or else by its whole name.
func (s Websites) bucketOf(host string) string {
	name := strings.ToLower(strings.TrimSuffix((&url.URL{Host: host}).Hostname(), "."))
	return strings.TrimSuffix(name, "."+s.Domain)
}

// announce tells the console where the site of a bucket is, or would be.
func (s Websites) announce(h http.Header, bucket string) {
	if s.Scheme != "" {
		host := strings.TrimSuffix(bucket+"."+s.Domain, ".")
		h.Set("X-Weedd-Website-Url", s.Scheme+"://"+strings.TrimSuffix(host+":"+s.Port, ":")+"/")
	}
}

// ServeWebsite is the handler of the port of web sites. Each bucket is an origin of its own there, and the port has
// nothing else. So pages need no sandbox. Every caller is anonymous, whatever its request brings.
//
// It never redirects to another host. A browser would take such a request for the user's own, as it does the one that
// was redirected, and the routes for admins trust that.
func (g *Gateway) ServeWebsite(rw http.ResponseWriter, hr *http.Request) {
	if hr.URL.Path == HealthPath {
		g.frame.Uncounted(g.healthCheck(hr, address{bucket: HealthPath[1:]})).ServeHTTP(rw, hr)
		return
	}
	w := newResponse(hr.Context(), rw)
	w.operation, w.Kind, w.isWebsite = "GetWebsite", web.Read, true
	at := address{bucket: g.opts.Websites.bucketOf(hr.Host), key: strings.TrimPrefix(hr.URL.Path, "/"), inHost: true}
	g.run(w, hr, at, g.serveWebsite, sendErrorPage)
}

// serveWebsite answers a request for a page. A refusal gets the site's error document, if anybody may read that.
func (g *Gateway) serveWebsite(w *response, r *s3request.Request, at address) error {
	if err := cmp.Or(g.admit(w, r.HTTP), at.check()); err != nil {
		return err
	}
	r.Caller = anonymousCaller(r.HTTP)
	r.ChargeCaller()
	if r.HTTP.Method == http.MethodOptions {
		return g.preflight(w, r)
	}
	if !isRead(r.HTTP) {
		return s3error.New(s3error.MethodNotAllowed, "A web site can only be read.")
	}
	answer, err := g.metadata.Ask(r.Context(), metadata.Query{Bucket: r.BucketRef(), CORS: &struct{}{}})
	if s3error.CodeOf(err) == s3error.NoSuchBucket || err == nil && answer.Bucket.Website == (metadata.Website{}) {
		return s3error.New(s3error.NoSuchWebsiteConfiguration, "The host names the bucket %q, which does not exist or has no website configuration.", r.Bucket)
	}
	if err != nil {
		return err
	}
	site := answer.Bucket.Website
	w.Header()["Vary"] = varyOnOrigin
	if r.Header("Origin") != "" {
		buckets.AllowOrigin(w.Header(), answer.Bucket.CORS, r.HTTP)
	}
	err = g.sendPage(w, r, site)
	if s3error.CodeOf(err) == s3error.AccessDenied {
		err = cmp.Or(g.checkExists(r), err)
	}
	if !isAbsent(err) || site.Error == "" {
		return err
	}
	// Ranges and conditions are about the page, and not about this document.
	document := *r
	document.Key, document.HTTP = site.Error, r.HTTP.Clone(r.Context())
	clear(document.HTTP.Header)
	w.failure, w.inPlaceOfOK = string(s3error.CodeOf(err)), s3error.CodeOf(err).Status()
	documentErr := g.getObject(w, &document)
	if isAbsent(documentErr) {
		return err
	}
	return documentErr
}

// sendPage sends the object that the path names, or the index document of that folder. A folder that is named without
// its slash gets a redirect, so that the relative links of its index work.
func (g *Gateway) sendPage(w *response, r *s3request.Request, site metadata.Website) error {
	if r.Key == "" || strings.HasSuffix(r.Key, "/") {
		r.Key += site.Index
		return g.getObject(w, r)
	}
	err := g.getObject(w, r)
	if !isAbsent(err) {
		return err
	}
	index := &metadata.GetObject{Key: r.Key + "/" + site.Index, Only: &metadata.Span{}}
	_, indexErr := g.metadata.Ask(r.Context(), metadata.Query{Caller: r.Caller, Bucket: r.BucketRef(), GetObject: index})
	if isAbsent(indexErr) {
		return err
	}
	if indexErr != nil {
		return indexErr
	}
	// The target is relative to the folder's parent, so no path can make it name another host.
	folder := url.URL{Path: "./" + r.Key[strings.LastIndex(r.Key, "/")+1:] + "/", RawQuery: r.HTTP.URL.RawQuery}
	w.Header().Set("Location", folder.String())
	w.WriteHeader(http.StatusFound)
	return nil
}

// checkExists returns NoSuchKey for a page that is missing, if the visitor could read it otherwise. A leader of
// 0.5.0 says that only if it is asked in this way.
func (g *Gateway) checkExists(r *s3request.Request) error {
	page := &metadata.GetObject{Key: r.Key, Only: &metadata.Span{}}
	_, err := g.metadata.Ask(r.Context(), metadata.Query{Caller: r.Caller, Bucket: r.BucketRef(), GetObject: page, ForVisitor: true})
	return err
}

// isAbsent reports whether err says that an object is missing, or that it is not public.
func isAbsent(err error) bool {
	code := s3error.CodeOf(err)
	return code == s3error.NoSuchKey || code == s3error.AccessDenied
}

// sendErrorPage is sendError for people.
func sendErrorPage(w *response, r *s3request.Request, err error) {
	refusal, status := prepareError(w, r, err)
	if status == http.StatusMethodNotAllowed {
		w.Header().Set("Allow", "GET, HEAD, OPTIONS")
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	const page = "<!DOCTYPE html>\n<html lang=\"en\"><title>%d %s</title><h1>%[1]d %[2]s</h1><p>%s</p><p>%s, request %s</p></html>\n"
	fmt.Fprintf(w, page, status, http.StatusText(status), html.EscapeString(refusal.Message), refusal.Code, r.ID)
}
