package buckettest

import (
	"bytes"
	"compress/gzip"
	"crypto/md5"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"weedd/daemon/s3/api/s3error"
)

const (
	crcHeader      = "X-Amz-Checksum-Crc32c"
	taggingHeader  = "X-Amz-Tagging"
	redirectHeader = "X-Amz-Website-Redirect-Location"
)

// A Profile returns a server that has the habits of a provider, and keeps its objects in another. It serves as a
// Proxy's Server.
type Profile func(server http.Handler) http.Handler

// Providers are the profiles by their providers' names. None was compared with the real service. A habit is in the
// provider's documentation unless it is marked as assumed: those are awkward answers where no page was found that tells.
var Providers = map[string]Profile{
	"Backblaze B2": profile(func() []Fault {
		return []Fault{
			refusing(http.StatusBadRequest, "InvalidArgument", puts(taggingHeader)), // the code is assumed
			adding("Cache-Control", "max-age=0, no-cache, no-store"),
			markingDeletions,
			// assumed:
			refusing(http.StatusBadRequest, "InvalidArgument", puts(crcHeader)),
			answeringNoTags,
		}
	}),
	"Cloudflare R2": profile(func() []Fault {
		return []Fault{
			refusing(http.StatusNotImplemented, "NotImplemented", asksForTags, sends(taggingHeader), sends(redirectHeader)),
			wantingEvenParts(),
			oneWriteASecond("TooManyRequests"),
			// assumed:
			refusing(http.StatusNotImplemented, "NotImplemented", sends(crcHeader)),
			unpackingGzip,
		}
	}),
	"Google Cloud Storage": profile(func() []Fault {
		return []Fault{
			refusing(http.StatusBadRequest, "InvalidObjectName", func(r *http.Request) bool {
				return r.Method != http.MethodHead && strings.ContainsAny(r.URL.Path, "\r\n")
			}),
			adding("Cache-Control", "private, max-age=0"),
			unpackingGzip,
			ownETagsForParts,
			// assumed:
			adding("Expires", "Mon, 01 Jan 1990 00:00:00 GMT"),
			dropping("Expires", redirectHeader, "X-Amz-Tagging-Count", crcHeader),
			refusing(http.StatusBadRequest, "InvalidArgument", asksForTags),
			oneWriteASecond("SlowDown"),
		}
	}),
	// The pages of these two that were read name no habit that concerns backups or mirrors. All theirs are assumed.
	"Wasabi":  profile(func() []Fault { return []Fault{dropping(crcHeader, "X-Amz-Tagging-Count")} }),
	"Hetzner": profile(func() []Fault { return []Fault{dropping(crcHeader, redirectHeader)} }),
}

// profile passes each request through the habits, in their order.
func profile(habits func() []Fault) Profile {
	return func(server http.Handler) http.Handler {
		for _, habit := range slices.Backward(habits()) {
			next := server
			server = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { habit(w, r, next) })
		}
		return server
	}
}

func sends(header string) func(*http.Request) bool {
	return func(r *http.Request) bool { return r.Header.Get(header) != "" }
}

func puts(header string) func(*http.Request) bool {
	return func(r *http.Request) bool { return r.Method == http.MethodPut && r.Header.Get(header) != "" }
}

func asksForTags(r *http.Request) bool { return r.URL.Query().Has("tagging") }

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

func completes(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.Query().Has("uploadId")
}

// refusing refuses the requests that meet any of the conditions.
func refusing(status int, code s3error.Code, conditions ...func(*http.Request) bool) Fault {
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if slices.ContainsFunc(conditions, func(meets func(*http.Request) bool) bool { return meets(r) }) {
			refuse(w, status, code)
		} else {
			server.ServeHTTP(w, r)
		}
	}
}

// rewrite passes the server's answer on, after change if it is a success.
func rewrite(w http.ResponseWriter, r *http.Request, server http.Handler, change func(http.Header, []byte) []byte) {
	answer := httptest.NewRecorder()
	server.ServeHTTP(answer, r)
	body := answer.Body.Bytes()
	for name, values := range answer.Header() {
		w.Header()[http.CanonicalHeaderKey(name)] = values
	}
	if answer.Code/100 == 2 {
		body = change(w.Header(), body)
	}
	if r.Method != http.MethodHead {
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	}
	w.WriteHeader(answer.Code)
	_, _ = w.Write(body)
}

func adding(name, value string) Fault {
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		rewrite(w, r, server, func(header http.Header, body []byte) []byte {
			if header.Get(name) == "" {
				header.Set(name, value)
			}
			return body
		})
	}
}

// dropping hides headers in the answers, since the signature forbids taking them out of the requests.
func dropping(names ...string) Fault {
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		rewrite(w, r, server, func(header http.Header, body []byte) []byte {
			for _, name := range names {
				header.Del(name)
			}
			return body
		})
	}
}

// markingDeletions says that each deletion has only added a delete marker.
func markingDeletions(w http.ResponseWriter, r *http.Request, server http.Handler) {
	if r.Method == http.MethodDelete && !r.URL.Query().Has("uploadId") {
		w.Header().Set("X-Amz-Delete-Marker", "true")
	}
	server.ServeHTTP(w, r)
}

func answeringNoTags(w http.ResponseWriter, r *http.Request, server http.Handler) {
	switch {
	case !asksForTags(r):
		dropping("X-Amz-Tagging-Count")(w, r, server)
	case isRead(r):
		_, _ = io.WriteString(w, "<Tagging><TagSet/></Tagging>")
	default:
		refuse(w, http.StatusNotImplemented, "NotImplemented")
	}
}

// unpackingGzip unpacks an object for a client that does not accept gzip.
func unpackingGzip(w http.ResponseWriter, r *http.Request, server http.Handler) {
	rewrite(w, r, server, func(header http.Header, body []byte) []byte {
		if header.Get("Content-Encoding") != "gzip" || strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			return body
		}
		header.Del("Content-Encoding")
		header.Del("Content-Length")
		if unpacked, err := gzip.NewReader(bytes.NewReader(body)); err == nil {
			body, _ = io.ReadAll(unpacked)
		}
		return body
	})
}

var etagOfParts = regexp.MustCompile(`[0-9a-f]{32}-\d+`)

func ownETagsForParts(w http.ResponseWriter, r *http.Request, server http.Handler) {
	other := func(etag []byte) []byte { return fmt.Appendf(nil, "%x", md5.Sum(etag)) }
	rewrite(w, r, server, func(header http.Header, body []byte) []byte {
		if etag := header.Get("ETag"); etag != "" {
			header.Set("ETag", string(etagOfParts.ReplaceAllFunc([]byte(etag), other)))
		}
		if completes(r) {
			return etagOfParts.ReplaceAllFunc(body, other)
		}
		return body
	})
}

// wantingEvenParts completes an upload only if its parts have one size, but for a smaller last one.
func wantingEvenParts() Fault {
	var mu sync.Mutex
	uploads := map[string]map[int]int64{}
	isEven := func(r *http.Request) bool {
		mu.Lock()
		defer mu.Unlock()
		id := r.URL.Query().Get("uploadId")
		if number, err := strconv.Atoi(r.URL.Query().Get("partNumber")); err == nil {
			if uploads[id] == nil {
				uploads[id] = map[int]int64{}
			}
			uploads[id][number] = r.ContentLength
		}
		numbers := slices.Sorted(maps.Keys(uploads[id]))
		for i, number := range numbers {
			if first, size := uploads[id][numbers[0]], uploads[id][number]; size > first || size < first && i < len(numbers)-1 {
				return false
			}
		}
		return true
	}
	return refusing(http.StatusBadRequest, "InvalidPart", func(r *http.Request) bool { return !isEven(r) && completes(r) })
}

// oneWriteASecond refuses to write a key that was written within the last second.
func oneWriteASecond(code s3error.Code) Fault {
	var written sync.Map
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		writes := completes(r) || r.Method == http.MethodPut && !r.URL.Query().Has("uploadId")
		if last, found := written.Load(r.URL.Path); writes && found && time.Since(last.(time.Time)) < time.Second {
			refuse(w, http.StatusTooManyRequests, code)
			return
		}
		rewrite(w, r, server, func(_ http.Header, body []byte) []byte {
			if writes {
				written.Store(r.URL.Path, time.Now())
			}
			return body
		})
	}
}
