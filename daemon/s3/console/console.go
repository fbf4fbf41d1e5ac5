// Package console is the console on a master's port: a web page with the objects, the settings of buckets, and the keys.
//
// The console is an ordinary client of S3 that runs in a page, and signs its requests there. This
// package serves that page, and relays its requests to the gateway. It decides no rights.
// daemon/docs/reference/SECURITY.md has the reasons, and assets/main.js a map of the scripts.
package console

import (
	"bytes"
	"crypto/rand"
	"embed"
	"encoding/json"
	"html/template"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"

	"weedd/volume/web"
)

// Gateway answers the page's signed requests, and decides who may send them.
type Gateway interface {
	http.Handler // S3
	ServeSignIn(http.ResponseWriter, *http.Request)
	ServeAdminKey(w http.ResponseWriter, r *http.Request, next http.Handler)
}

// Options configure a Browser.
type Options struct {
	Gateway   Gateway          // nil without the section [s3]
	Port      int              // of S3, for links
	PublicURL string           // replaces the page's host and Port in links; may be ""
	Now       func() time.Time // the gateway's clock
	HasToken  bool             // weedd token prints one

	Providers map[string]string                              // the names of those at which people sign in, by their URLs
	SignIn    func(http.ResponseWriter, *http.Request) error // nil without the section [s3]
}

// Console has the handlers of the console's routes. The zero value is that of a master without
// S3. Safe for concurrent use.
type Console struct{ opts Options }

// New returns a Console.
func New(o Options) Console { return Console{o} }

//go:embed assets/*.js assets/*.css
var assets embed.FS

//go:embed assets/page.html
var pageText string

var pageTemplate = template.Must(template.New("page").Parse(pageText))

// contentPolicy lets only the scripts with the nonce run, and those that they import. 'self' would
// allow every response of the port. Trusted types make the browser refuse markup in strings.
func contentPolicy(nonce string) string {
	return "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
		"script-src 'nonce-" + nonce + "'; style-src 'nonce-" + nonce + "'; connect-src 'self'; frame-src 'self'; img-src 'self' blob:; media-src blob:; " +
		"require-trusted-types-for 'script'; trusted-types 'none'"
}

// ServePage sends the page. It has nothing about the cluster but the addresses of S3 and the ways to sign in.
func (b Console) ServePage(w http.ResponseWriter, r *http.Request) error {
	data := struct {
		Options
		Nonce        string
		Style        template.CSS
		Millis       int64
		ProviderList string
		Assets       string // relative, since a proxy may serve the page below a path of its own
	}{Options: b.opts, Nonce: rand.Text(), Style: web.PageStyle()}
	if !strings.HasSuffix(r.URL.Path, "/") {
		data.Assets = "files/"
	}
	if b.opts.Gateway != nil {
		data.Millis = b.opts.Now().UnixMilli()
	}
	if len(b.opts.Providers) > 0 {
		list, _ := json.Marshal(b.opts.Providers) // texts cannot fail
		data.ProviderList = string(list)
	}
	var page bytes.Buffer
	if err := pageTemplate.Execute(&page, data); err != nil {
		return err
	}
	w.Header().Set("Content-Security-Policy", contentPolicy(data.Nonce))
	w.Header().Set("Referrer-Policy", "same-origin")
	send(w, r, "text/html", page.Bytes())
	return nil
}

// SignIn answers the page's calls for a sign-in at a provider.
func (b Console) SignIn(w http.ResponseWriter, r *http.Request) error {
	if b.opts.SignIn == nil {
		return errNoS3
	}
	return b.opts.SignIn(w, r)
}

// ServeAsset sends the script or the style sheet that the path ends with.
func (Console) ServeAsset(w http.ResponseWriter, r *http.Request) error {
	name := path.Base(r.URL.Path)
	text, err := assets.ReadFile("assets/" + name)
	switch {
	case err != nil:
		http.NotFound(w, r)
	case path.Ext(name) == ".css":
		send(w, r, "text/css", text)
	default:
		send(w, r, "text/javascript", text)
	}
	return nil
}

func send(w http.ResponseWriter, r *http.Request, mediaType string, text []byte) {
	h := w.Header()
	h.Set("Content-Type", mediaType+"; charset=utf-8")
	h.Set("Content-Length", strconv.Itoa(len(text)))
	h.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(http.StatusOK)
	if r.Method != http.MethodHead {
		_, _ = w.Write(text) // fails only if the client is gone
	}
}
