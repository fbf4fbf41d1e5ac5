package volumehttp

import (
	"fmt"
	"net/http"

	"github.com/julienschmidt/httprouter"

	"weedd/volume"
	"weedd/volume/web/htmlpage"
	"weedd/volume/web/httpparam"
	"weedd/volume/web/middleware"
	"weedd/volume/web/traffic"
)

type handler func(x *exchange) error

// routes holds the routers of one port. httprouter allows no fixed word next to a
// parameter, so the paths of files, which begin with a digit, have a router of their own.
type routes struct{ files, words *httprouter.Router }

// ServeHTTP implements http.Handler.
func (t routes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if httpparam.IsFilePath(r.URL.Path) {
		t.files.ServeHTTP(w, r)
		return
	}
	t.words.ServeHTTP(w, r)
}

// port is where requests come in: from clients, or from other nodes.
type port struct {
	api    *API
	inner  bool // requests come from other nodes
	public bool // it is the read-only port
}

// routes builds the routes for clients, or those for other nodes.
func (a *API) routes(inner bool) routes {
	p := port{api: a, inner: inner}
	t := routes{p.router(a.other), p.router(a.unnamed)}
	p.handleFiles(t.files, traffic.Read, a.read, "GET", "HEAD")
	p.handleFiles(t.files, traffic.Write, a.write, "POST", "PUT")
	p.handleFiles(t.files, traffic.Delete, a.delete, "DELETE")
	p.handle(t.words, "/status", a.monitor(a.status), "GET", "HEAD")
	p.handle(t.words, "/healthz", a.healthz, "GET", "HEAD", "POST", "PUT", "DELETE")
	p.handle(t.words, "/readyz", a.readyz, "GET", "HEAD", "POST", "PUT", "DELETE")
	if a.hasPage() {
		p.handle(t.words, "/ui/index.html", a.monitor(a.page), "GET", "HEAD")
	}
	p.handleKind(t.words, "/delete", traffic.Delete, a.deleteBatch, "POST", "DELETE")
	if a.opts.Scrub != nil {
		p.handle(t.words, "/admin/scrub", a.scrubbed, "GET", "HEAD")
		p.handle(t.words, "/admin/scrub", a.scrub, "POST", "PUT")
	}
	for _, method := range []string{"GET", "HEAD"} {
		t.words.Handler(method, "/favicon.ico", a.requests.Uncounted(htmlpage.Favicon))
		if a.opts.Metrics != nil {
			t.words.Handler(method, "/metrics", a.requests.Uncounted(a.opts.Access.Monitored(a.opts.Metrics)))
		}
	}
	return t
}

// publicRoutes builds the routes of the public port.
func (a *API) publicRoutes() routes {
	p := port{api: a, public: true}
	t := routes{p.router(a.readOnly), p.router(a.readOnly)}
	p.handleFiles(t.files, traffic.Read, a.read, "GET", "HEAD")
	for _, method := range []string{"GET", "HEAD"} {
		t.words.Handler(method, "/favicon.ico", a.requests.Uncounted(htmlpage.Favicon))
	}
	return t
}

// router makes a router that leaves requests without a route to other.
func (p port) router(other handler) *httprouter.Router {
	return &httprouter.Router{NotFound: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.run(w, r, traffic.Other, other) })}
}

func (p port) handleFiles(to *httprouter.Router, kind traffic.Kind, h handler, methods ...string) {
	for _, path := range []string{"/:fid", "/:fid/:key", "/:fid/:key/:name"} {
		p.handleKind(to, path, kind, h, methods...)
	}
}

func (p port) handle(to *httprouter.Router, path string, h handler, methods ...string) {
	p.handleKind(to, path, traffic.Other, h, methods...)
}

func (p port) handleKind(to *httprouter.Router, path string, kind traffic.Kind, h handler, methods ...string) {
	if p.inner {
		kind = traffic.Peer
	}
	for _, method := range methods {
		to.Handle(method, path, func(w http.ResponseWriter, r *http.Request, _ httprouter.Params) { p.run(w, r, kind, h) })
	}
}

// run calls a handler, wrapped in what all requests have in common.
func (p port) run(w http.ResponseWriter, r *http.Request, kind traffic.Kind, h handler) {
	a := p.api
	x := &exchange{Writer: middleware.Writer{ResponseWriter: w, Kind: kind}, r: r, inner: p.inner, public: p.public}
	header := w.Header()
	header["Server"] = a.server
	if r.Header["Origin"] != nil || len(a.opts.Origins) > 0 {
		a.origin(header, r)
	}
	a.requests.Run(&x.Writer, r, func() error { return h(x) }, func(err error) { a.refuse(x, err) })
}

// unnamed answers a path without a route. If a person has typed it to see the page, that
// is the response.
func (a *API) unnamed(x *exchange) error {
	if a.hasPage() && htmlpage.Requested(x.r) {
		return a.monitor(a.page)(x)
	}
	return a.other(x)
}

var errNoPath = fmt.Errorf("%w: no such path; the path of a file is /<volume>,<key><cookie>, as in /3,01637037d6", volume.ErrBadRequest)

// other refuses requests without a route.
func (a *API) other(x *exchange) error {
	switch x.r.Method {
	case http.MethodOptions:
		x.preflight("PUT", "POST", "GET", "DELETE", "OPTIONS")
		return nil
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodDelete:
		return errNoPath
	}
	x.error(http.StatusBadRequest, "unsupported method "+x.r.Method)
	return nil
}

// readOnly refuses requests without a route on the public port.
func (a *API) readOnly(x *exchange) error {
	switch x.r.Method {
	case http.MethodGet, http.MethodHead:
		return errNoPath
	case http.MethodOptions:
		x.preflight("GET", "OPTIONS")
		return nil
	}
	x.Put("Allow", "GET, HEAD, OPTIONS")
	x.error(http.StatusMethodNotAllowed, "this port is read-only; send "+x.r.Method+" to the url from /dir/assign or /dir/lookup")
	return nil
}
