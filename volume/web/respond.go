// Package web has what the HTTP APIs of both roles share: the frame around every handler, the
// parameters of requests, the forms of responses and pages, and the counts of traffic. It has the
// one table from errors to statuses.
//
// The files file_*.go handle the headers that describe a stored file: its entity tag and its date,
// with the conditions on them, its ranges, its digests, and its media type.
package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
)

// Header names as net/http spells them, so that they can be put into a
// http.Header without being made canonical for each request.
const (
	headerType       = "Content-Type"
	headerLength     = "Content-Length"
	headerNoSniff    = "X-Content-Type-Options"
	headerRetryAfter = "Retry-After"
)

// Values of headers that are the same in every response. Nobody changes them in
// place: Set and Del replace the slice, Add copies it, since it has no spare capacity.
var (
	typeJSON = []string{"application/json"}
	noSniff  = []string{"nosniff"}
	zero     = []string{"0"}
)

// WriteJSON sends v with status: compact, without a newline at the end, or with an
// indent of two spaces when the query of r has a non-empty "pretty". For HEAD
// only the headers are sent. A v that cannot be encoded is a mistake of ours and
// panics.
func WriteJSON(w http.ResponseWriter, r *http.Request, status int, v any) {
	body, err := json.Marshal(v)
	if r.URL.RawQuery != "" && r.URL.Query().Get("pretty") != "" {
		body, err = json.MarshalIndent(v, "", "  ")
	}
	if err != nil {
		panic(fmt.Sprintf("encode response %T: %v", v, err))
	}
	sendJSON(w, r, status, body)
}

// sendJSON sends a body that is JSON already.
func sendJSON(w http.ResponseWriter, r *http.Request, status int, body []byte) {
	h := w.Header()
	h[headerType] = typeJSON
	h[headerNoSniff] = noSniff
	h[headerLength] = []string{strconv.Itoa(len(body))}
	w.WriteHeader(status)
	if r.Method != http.MethodHead {
		_, _ = w.Write(body) // the client is gone: there is nobody left to tell
	}
}

// WriteEmpty sends status without a body.
func WriteEmpty(w http.ResponseWriter, status int) {
	if status != http.StatusNoContent && status != http.StatusNotModified {
		w.Header()[headerLength] = zero
	}
	w.WriteHeader(status)
}

// Route is a handler that one package writes and another serves. An error of Handle is one of package volume.
type Route struct {
	Method, Path string
	Handle       func(http.ResponseWriter, *http.Request) error
}
