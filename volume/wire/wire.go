// Package wire holds the code that the public HTTP APIs of the master and the volume server
// share: JSON responses, the mapping from errors to statuses, request ids, metrics, and
// upload parsing.
//
// It knows nothing about roles or their routes, except what the path of a file looks like.
// Everything in it is safe for concurrent use, unless its comment says otherwise.
package wire

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Header names as net/http spells them, so that they can be put into a
// http.Header without being made canonical for each request.
const (
	HeaderRequestID  = "X-Amz-Request-Id"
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

// JSON sends v with status: compact, without a newline at the end, or with an
// indent of two spaces when the query of r has a non-empty "pretty". For HEAD
// only the headers are sent. A v that cannot be encoded is a mistake of ours and
// panics.
func JSON(w http.ResponseWriter, r *http.Request, status int, v any) {
	body, err := json.Marshal(v)
	if r.URL.RawQuery != "" && r.URL.Query().Get("pretty") != "" {
		body, err = json.MarshalIndent(v, "", "  ")
	}
	if err != nil {
		panic(fmt.Sprintf("encode response %T: %v", v, err))
	}
	RawJSON(w, r, status, body)
}

// RawJSON sends a body that is JSON already.
func RawJSON(w http.ResponseWriter, r *http.Request, status int, body []byte) {
	h := w.Header()
	h[headerType] = typeJSON
	h[headerNoSniff] = noSniff
	h[headerLength] = []string{strconv.Itoa(len(body))}
	w.WriteHeader(status)
	if r.Method != http.MethodHead {
		_, _ = w.Write(body) // the client is gone: there is nobody left to tell
	}
}

// Empty sends status without a body.
func Empty(w http.ResponseWriter, status int) {
	if status != http.StatusNoContent && status != http.StatusNotModified {
		w.Header()[headerLength] = zero
	}
	w.WriteHeader(status)
}

// first is http.Header.Get for a header whose name is spelled canonically.
func first(fields []string) string {
	if len(fields) == 0 {
		return ""
	}
	return fields[0]
}

// IsFilePath reports whether a path is that of a file: only those begin with the digits of
// a volume id.
func IsFilePath(path string) bool {
	return len(path) > 1 && path[0] == '/' && path[1] >= '0' && path[1] <= '9'
}

// Query parses the query of r, which costs nothing when there is none. An error
// is volume.ErrBadRequest.
func Query(r *http.Request) (url.Values, error) {
	if r.URL.RawQuery == "" {
		return nil, nil
	}
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, badRequest("query: %v", err)
	}
	return q, nil
}

const upperHex = "0123456789ABCDEF"

// NewRequestID makes an id by which a gRPC call is found in logs.
func NewRequestID() string { return string(appendRequestID(nil, time.Now())) }

// appendRequestID appends a new id to b: the time in ns and 32 random bits, in upper case
// hex, which is what clients of SeaweedFS know.
func appendRequestID(b []byte, now time.Time) []byte {
	return appendHex(appendHex(b, uint64(now.UnixNano()), 16), uint64(rand.Uint32()), 8)
}

// AppendTime appends t, of year 0 or later, in the format http.TimeFormat.
func AppendTime(b []byte, t time.Time) []byte {
	t = t.UTC()
	year, month, day := t.Date()
	hour, minute, second := t.Clock()
	b = append(append(b, t.Weekday().String()[:3]...), ", "...)
	b = append(appendTwo(b, day), ' ')
	b = append(append(b, month.String()[:3]...), ' ')
	b = append(appendTwo(appendLeading(b, year/100), year%100), ' ')
	b = append(appendTwo(b, hour), ':')
	b = append(appendTwo(b, minute), ':')
	return append(appendTwo(b, second), " GMT"...)
}

// appendLeading appends n with two digits, or more if it has more.
func appendLeading(b []byte, n int) []byte {
	if n < 100 {
		return appendTwo(b, n)
	}
	return strconv.AppendInt(b, int64(n), 10)
}

func appendTwo(b []byte, n int) []byte { return append(b, byte('0'+n/10), byte('0'+n%10)) }

func appendHex(b []byte, n uint64, digits int) []byte {
	for shift := 4 * (digits - 1); shift >= 0; shift -= 4 {
		b = append(b, upperHex[n>>shift&15])
	}
	return b
}
