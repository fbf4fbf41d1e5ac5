package volumehttp

import (
	"fmt"
	"net/http"

	"github.com/julienschmidt/httprouter"

	"weedd/volume"
	"weedd/volume/web"
)

type handler func(x *exchange) error

// routes holds the routers of one port. httprouter allows no fixed word next to a
// parameter, so the paths of files, which begin with a digit, have a router of their own.
type routes struct{ files, fixed *httprouter.Router }

// ServeHTTP implements http.Handler.
func (t routes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if web.IsFilePath(r.URL.Path) {
		t.files.ServeHTTP(w, r)
		return
	}
	t.fixed.ServeHTTP(w, r)
}

// port is where requests come in: from clients, or from other nodes.
type port struct {
	api      *API
	fromPeer bool // requests come from other nodes
	public   bool // it is the read-only port
}

// routes builds the routes for clients, or those for other nodes.
func (a *API) routes(fromPeer bool) routes {
	p := port{api: a, fromPeer: fromPeer}
	t := routes{p.newRouter(a.handleNoRoute), p.newRouter(a.handlePageOrNoRoute)}
	p.handleFiles(t.files, web.Read, a.handleRead, "GET", "HEAD")
	p.handleFiles(t.files, web.Write, a.handleWrite, "POST", "PUT")
	p.handleFiles(t.files, web.Delete, a.handleDelete, "DELETE")
	p.handle(t.fixed, "/status", a.requireMonitor(a.handleStatus), "GET", "HEAD")
	p.handle(t.fixed, "/healthz", a.handleHealthz, "GET", "HEAD", "POST", "PUT", "DELETE")
	p.handle(t.fixed, "/readyz", a.handleReadyz, "GET", "HEAD", "POST", "PUT", "DELETE")
	p.handle(t.fixed, "/ui/index.html", a.handlePageIfAny, "GET", "HEAD")
	p.handleKind(t.fixed, "/delete", web.Delete, a.handleDeleteBatch, "POST", "DELETE")
	if a.opts.Scrub != nil {
		p.handle(t.fixed, "/admin/scrub", a.handleScrubProgress, "GET", "HEAD")
		p.handle(t.fixed, "/admin/scrub", a.handleStartScrub, "POST", "PUT")
	}
	for _, method := range []string{"GET", "HEAD"} {
		t.fixed.Handler(method, "/favicon.ico", a.frame.Uncounted(web.Favicon))
		if a.opts.Metrics != nil {
			t.fixed.Handler(method, "/metrics", a.frame.Uncounted(a.opts.Access.RequireMonitor(a.opts.Metrics)))
		}
	}
	return t
}

// PublicHandler is the handler for untrusted clients: it only reads files.
func (a *API) PublicHandler() http.Handler {
	p := port{api: a, public: true}
	t := routes{p.newRouter(a.handleNoPublicRoute), p.newRouter(a.handleNoPublicRoute)}
	p.handleFiles(t.files, web.Read, a.handleRead, "GET", "HEAD")
	for _, method := range []string{"GET", "HEAD"} {
		t.fixed.Handler(method, "/favicon.ico", a.frame.Uncounted(web.Favicon))
	}
	return t
}

// newRouter makes a router that leaves requests without a route to other.
func (p port) newRouter(other handler) *httprouter.Router {
	return &httprouter.Router{NotFound: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.run(w, r, web.Other, other) })}
}

func (p port) handleFiles(to *httprouter.Router, kind web.RequestKind, h handler, methods ...string) {
	for _, path := range []string{"/:fid", "/:fid/:key", "/:fid/:key/:name"} {
		p.handleKind(to, path, kind, h, methods...)
	}
}

func (p port) handle(to *httprouter.Router, path string, h handler, methods ...string) {
	p.handleKind(to, path, web.Other, h, methods...)
}

func (p port) handleKind(to *httprouter.Router, path string, kind web.RequestKind, h handler, methods ...string) {
	if p.fromPeer {
		kind = web.Peer
	}
	for _, method := range methods {
		to.Handle(method, path, func(w http.ResponseWriter, r *http.Request, _ httprouter.Params) { p.run(w, r, kind, h) })
	}
}

// run serves one request with h. It sets the common headers, and lets the frame count the request, log it and
// answer its error.
func (p port) run(w http.ResponseWriter, r *http.Request, kind web.RequestKind, h handler) {
	a := p.api
	x := &exchange{ResponseWriter: w, Kind: kind, r: r, fromPeer: p.fromPeer, public: p.public}
	header := w.Header()
	header["Server"] = a.serverHeader
	if r.Header["Origin"] != nil || len(a.opts.Origins) > 0 {
		a.putCORSHeaders(header, r)
	}
	a.frame.Run(&x.FrameWriter, r, func() error { return h(x) }, func(err error) { a.respondWithError(x, err) })
}

// handlePageOrNoRoute answers a path without a route. A browser that asks for / or /ui gets the status page.
func (a *API) handlePageOrNoRoute(x *exchange) error {
	if web.WantsPage(x.r) {
		return a.handlePageIfAny(x)
	}
	return a.handleNoRoute(x)
}

var errNoPath = fmt.Errorf("%w: no such path; the path of a file is /<volume>,<key><cookie>, as in /3,01637037d6", volume.ErrBadRequest)

// handleNoRoute refuses requests without a route.
func (a *API) handleNoRoute(x *exchange) error {
	switch x.r.Method {
	case http.MethodOptions:
		x.respondToPreflight("PUT", "POST", "GET", "DELETE", "OPTIONS")
		return nil
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodDelete:
		return errNoPath
	}
	x.sendError(http.StatusBadRequest, "unsupported method "+x.r.Method)
	return nil
}

// handleNoPublicRoute refuses requests without a route on the public port.
func (a *API) handleNoPublicRoute(x *exchange) error {
	switch x.r.Method {
	case http.MethodGet, http.MethodHead:
		return errNoPath
	case http.MethodOptions:
		x.respondToPreflight("GET", "OPTIONS")
		return nil
	}
	x.Put("Allow", "GET, HEAD, OPTIONS")
	x.sendError(http.StatusMethodNotAllowed, "this port is read-only; send "+x.r.Method+" to the url from /dir/assign or /dir/lookup")
	return nil
}
