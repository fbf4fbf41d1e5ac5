package console

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/volume"
)

const (
	// requestHeader has the method and the target of the request for S3. No link, form or page of
	// another origin can send it. A browser does not resolve ".." in it, as it would in a URL.
	requestHeader = "Weedd-Request"
	// timeHeader has the gateway's time in milliseconds. The page signs by it.
	timeHeader = "Weedd-Time"
	// movedPrefix is put before the names in movedHeaders.
	movedPrefix = "Weedd-"
	// signedHost is the host that the page signs. So a proxy may change the true one, and no domain of
	// s3.domains turns it into a bucket.
	signedHost = "file-browser"
)

var errNoS3 = fmt.Errorf("%w: this master does not serve S3: its configuration has no section [s3]", volume.ErrBadRequest)

var methods = []string{http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete}

// movedHeaders are those of a response that a browser acts on. The writer of an object chooses most.
var movedHeaders = []string{"Content-Type", "Content-Disposition", "Content-Encoding", "Content-Language", "Cache-Control", "Expires", "Location"}

// Relay passes a signed request of the page to the gateway, with the address and the TLS of its
// connection. If it returns an error, it has sent nothing.
func (b Console) Relay(w http.ResponseWriter, r *http.Request) error {
	return b.relay(w, r, Gateway.ServeHTTP)
}

// RelaySignIn is Relay for the request by which a key gets a session.
func (b Console) RelaySignIn(w http.ResponseWriter, r *http.Request) error {
	return b.relay(w, r, Gateway.ServeSignIn)
}

// RelayForAdminKeys returns a Relay to routes of the master's port, for the requests of admin keys alone.
func (b Console) RelayForAdminKeys(routes http.Handler) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		return b.relay(w, r, func(g Gateway, w http.ResponseWriter, r *http.Request) { g.ServeAdminKey(w, r, routes) })
	}
}

func (b Console) relay(w http.ResponseWriter, r *http.Request, serve func(Gateway, http.ResponseWriter, *http.Request)) error {
	if b.opts.Gateway == nil {
		return errNoS3
	}
	inner, err := unwrap(r)
	if err != nil {
		return err
	}
	response := &inertResponse{ResponseWriter: w, isHead: inner.Method == http.MethodHead, now: b.opts.Now}
	w.Header().Del("Cache-Control") // it would pass for the object's
	serve(b.opts.Gateway, response, inner)
	response.WriteHeader(http.StatusOK) // in case the gateway has written nothing
	return nil
}

// unwrap returns the request for S3 that r carries.
func unwrap(r *http.Request) (*http.Request, error) {
	method, target, _ := strings.Cut(r.Header.Get(requestHeader), " ")
	u, err := url.ParseRequestURI(target)
	switch {
	case err != nil || !strings.HasPrefix(target, "/") || !slices.Contains(methods, method):
		return nil, fmt.Errorf("%w: the header %s must have a method and a path, as in \"GET /photos?list-type=2\"", volume.ErrBadRequest, requestHeader)
	case !strings.HasPrefix(r.Header.Get("Authorization"), "AWS4-HMAC-SHA256 "):
		return nil, fmt.Errorf("%w: the request needs a signature of version 4 in the header Authorization", volume.ErrBadRequest)
	}
	inner := r.Clone(r.Context())
	inner.Method, inner.URL, inner.RequestURI, inner.Host = method, u, target, signedHost
	inner.Header.Del(requestHeader)
	inner.Header.Del("Origin") // a bucket's CORS rules must not open the master's port
	return inner, nil
}

// inertResponse makes every response a download of unknown type, which no browser renders or runs.
type inertResponse struct {
	http.ResponseWriter
	isHead bool // the request for S3 was; the one on the connection is a POST
	now    func() time.Time
	status int // 0 until the response has begun
}

// WriteHeader implements http.ResponseWriter. It renames the headers that a browser would act on, so
// that only the page's script reads them, and sets those of a download in their place.
func (w *inertResponse) WriteHeader(status int) {
	if w.status != 0 || status < http.StatusOK { // a second call, or an interim status such as 100
		return
	}
	w.status = status
	h := w.Header()
	for _, name := range movedHeaders {
		moveHeader(h, name)
	}
	if w.isHead { // the outer request is no HEAD, so the browser would wait for that many bytes
		moveHeader(h, "Content-Length")
	}
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", "attachment")
	h.Set("Content-Security-Policy", "default-src 'none'; sandbox")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	h.Set(timeHeader, strconv.FormatInt(w.now().UnixMilli(), 10))
	w.ResponseWriter.WriteHeader(status)
}

func moveHeader(h http.Header, name string) {
	if values, ok := h[name]; ok {
		h[movedPrefix+name] = values
		delete(h, name)
	}
}

// Write implements http.ResponseWriter. The error of a HEAD keeps its body, so the page can show it.
func (w *inertResponse) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.isHead && w.status < http.StatusBadRequest {
		return len(b), nil
	}
	return w.ResponseWriter.Write(b)
}

// FlushError is for http.ResponseController.
func (w *inertResponse) FlushError() error {
	w.WriteHeader(http.StatusOK)
	return http.NewResponseController(w.ResponseWriter).Flush()
}
