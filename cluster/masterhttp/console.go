package masterhttp

import (
	"net/http"

	"github.com/julienschmidt/httprouter"

	"weedd/volume/web"
)

// Console answers the routes below /ui/files. Safe for concurrent use.
type Console interface {
	ServePage(w http.ResponseWriter, r *http.Request) error
	ServeAsset(w http.ResponseWriter, r *http.Request) error
	SignIn(w http.ResponseWriter, r *http.Request) error
	Relay(w http.ResponseWriter, r *http.Request) error
	RelaySignIn(w http.ResponseWriter, r *http.Request) error
	RelayForAdminKeys(routes http.Handler) func(http.ResponseWriter, *http.Request) error
}

func (a *API) routeConsole(read []string) {
	a.handle("/ui/files", a.opts.Console.ServePage, read)
	a.handle("/ui/files/", a.opts.Console.ServePage, read)
	a.handle("/ui/files/:asset", a.handleAsset, read)
	a.fixed.POST("/ui/files/s3", a.relay(a.opts.Console.Relay))
	a.fixed.POST("/ui/files/session", a.relay(a.opts.Console.RelaySignIn))
	a.fixed.POST("/ui/files/admin", a.relay(a.opts.Console.RelayForAdminKeys(a.forAdminKeys())))
	a.fixed.POST("/ui/files/signin", a.wrap(web.Other, a.requireAllowed(a.opts.Console.SignIn)))
}

// relay makes a route that passes a signed request of the console to the gateway. It has no frame: the gateway counts
// and logs the request, and checks who may send it.
func (a *API) relay(h handler) httprouter.Handle {
	return func(w http.ResponseWriter, r *http.Request, p httprouter.Params) {
		if err := h(w, r); err != nil {
			a.wrap(web.Other, func(http.ResponseWriter, *http.Request) error { return err })(w, r, p)
		}
	}
}

// emptyPage is the master's page without its content, for a frame in the console. Its script fills it with what the
// console fetches, so anybody may have it.
var emptyPage = web.NewPageTemplate(`<!DOCTYPE html>
<html lang="en" class="framed">
<head><meta charset="utf-8"><title>weedd</title>{{style}}</head>
<body><main><p class="soft">Loading…</p></main>{{script}}</body>
</html>`, pageStyle, pageScript+pageListingScript, nil).ForOwnFrames()

// handleAsset sends a part of the console.
func (a *API) handleAsset(w http.ResponseWriter, r *http.Request) error {
	if r.URL.Path == "/ui/files/cluster" {
		return emptyPage.Send(w, r, http.StatusOK, nil)
	}
	return a.opts.Console.ServeAsset(w, r)
}
