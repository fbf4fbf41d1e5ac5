package web

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"weedd/volume"
)

// IsYes reports whether the value of a parameter switches something on. Each language prints
// its booleans differently, so all usual spellings count, in any case.
func IsYes(value string) bool { return oneOf(value, "true", "1", "t", "yes", "y", "on") }

// IsNo reports whether the value of a parameter switches something off. A value that is
// neither leaves the default.
func IsNo(value string) bool { return oneOf(value, "false", "0", "f", "no", "n", "off") }

func oneOf(value string, words ...string) bool {
	return value != "" && slices.ContainsFunc(words, func(w string) bool { return strings.EqualFold(value, w) })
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
		return nil, fmt.Errorf("%w: query: %v", volume.ErrBadRequest, err)
	}
	return q, nil
}

// IsForm reports whether the body of r is a form in parts.
func IsForm(r *http.Request) bool {
	types := r.Header["Content-Type"]
	return len(types) > 0 && strings.Contains(strings.ToLower(types[0]), "form-data")
}

// ParseForm is r.ParseForm for both encodings of forms. The caller has limited the body to
// most bytes, so all of it stays in memory.
func ParseForm(r *http.Request, most int64) error {
	if err := r.ParseForm(); err != nil || r.ContentLength == 0 || !IsForm(r) {
		return err
	}
	return r.ParseMultipartForm(most)
}
