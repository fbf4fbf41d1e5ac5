package access

import (
	"crypto/subtle"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"weedd/volume"
	"weedd/volume/web"
)

// AsksForAdminToken is in the header WWW-Authenticate if a request lacks Rules.AdminToken.
const AsksForAdminToken = `Bearer realm="weedd"`

// HowToBeAdmin is the advice for a caller without Rules.AdminToken.
const HowToBeAdmin = "on a node, run weedd's commands with sudo; on another host, copy admin.token from a node " +
	"(from /run/weedd, or else from its data directory) to a file with mode 600, and name that in WEED_ADMIN_TOKEN_FILE"

// Routes lists paths. One that ends in /* stands for GET and HEAD of all paths below it.
type Routes []string

func (routes Routes) has(r *http.Request) bool {
	return slices.ContainsFunc(routes, func(route string) bool {
		folder, isFolder := strings.CutSuffix(route, "*")
		if isFolder {
			return isRead(r) && strings.HasPrefix(r.URL.Path, folder)
		}
		return r.URL.Path == route
	})
}

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// Gate closes a port of a store with S3 alone. Everybody gets through to the routes in open, monitors
// to those in monitored, and only admins to the rest. It reads no body. The checks of h apply in addition.
func (a *Rules) Gate(h http.Handler, open, monitored Routes) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !a.hasAdminToken(r) { // also if r gets through, since h or a later request may need the token
			w.Header().Add("WWW-Authenticate", AsksForAdminToken)
		}
		if open.has(r) {
			h.ServeHTTP(w, r)
			return
		}
		check := a.CheckAdminView
		if monitored.has(r) {
			check = a.CheckMonitor
		}
		err := check(r)
		if err == nil || needsQuestion(r, a.CheckAdmin(r)) { // h asks
			h.ServeHTTP(w, r)
			return
		}
		if monitored.has(r) && strings.Contains(r.Header.Get("Accept"), "text/html") { // a browser then asks its user
			w.Header().Set("WWW-Authenticate", `Basic realm="weedd: any name, and the admin's token as the password"`)
		}
		w.Header().Set("Cache-Control", "no-store")
		web.WriteErrorStatus(w, r, http.StatusUnauthorized, err.Error())
	})
}

// showsAdminToken reports whether r has AdminToken: as a bearer token, or as the password of any user.
func (a *Rules) showsAdminToken(r *http.Request) bool {
	if a.AdminToken == "" {
		return false
	}
	_, password, _ := r.BasicAuth()
	shown := []string{password}
	for _, value := range r.Header["Authorization"] {
		if scheme, token, _ := strings.Cut(value, " "); strings.EqualFold(scheme, "Bearer") {
			shown = append(shown, token)
		}
	}
	return slices.ContainsFunc(shown, func(token string) bool {
		return subtle.ConstantTimeCompare([]byte(token), []byte(a.AdminToken)) == 1
	})
}

// errOnlyS3 refuses a caller in a store with S3 alone. needs says what it lacks.
func errOnlyS3(r *http.Request, needs string) error {
	return fmt.Errorf("%w: this store serves only S3, and %.100s needs %s: %s", volume.ErrUnauthorized, r.URL.Path, needs, HowToBeAdmin)
}
