package signature

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// canonicalRequests returns the canonical requests of version 4 that a client may have signed for r.
// The first follows the specification. There are others only if r has an oddly escaped path, spaces
// in its headers or a query in another form, which clients treat differently.
func canonicalRequests(r *http.Request, query url.Values, signed []string, payload string) (texts []string) {
	collapses := []func(string) string{collapseSpaces, collapseWhiteSpace}
	if !hasSpaces(r, signed) {
		collapses = []func(string) string{func(value string) string { return value }}
	}
	var room [1024]byte
	for _, target := range targetSpellings(r.URL, query) {
		for _, collapse := range collapses {
			b := appendLines(room[:0], r.Method, target[0], target[1])
			b = append(appendHeaders(b, r, signed, collapse), '\n')
			for _, name := range signed {
				b = append(append(b, name...), ';')
			}
			b[len(b)-1] = '\n' // replaces the last semicolon; there is one, since the host is always signed
			texts = append(texts, string(append(b, payload...)))
		}
	}
	return slices.Compact(texts)
}

func appendLines(b []byte, lines ...string) []byte {
	for _, line := range lines {
		b = append(append(b, line...), '\n')
	}
	return b
}

// targetSpellings returns the paths and queries that a client may have signed. curl before version 8 signs both as it
// sends them. That is safe too: either spelling of a query parses to the same parameters, so it is good for no others.
func targetSpellings(u *url.URL, query url.Values) (targets [][2]string) {
	parameters := canonicalQuery(query)
	for _, path := range pathSpellings(u) {
		targets = append(targets, [2]string{path, parameters})
	}
	if u.RawQuery != parameters && !query.Has("X-Amz-Signature") { // no signature can cover itself
		targets = append(targets, [2]string{targets[len(targets)-1][0], u.RawQuery})
	}
	return targets
}

// pathSpellings returns u's path as S3 escapes it, and as it was sent if that differs. Both
// decode to u.Path, so a signature of either is good for no other key.
func pathSpellings(u *url.URL) []string {
	escaped := EscapePath(u.Path)
	if escaped == u.Path && u.RawPath == "" {
		return []string{cmp.Or(escaped, "/")}
	}
	return slices.Compact([]string{cmp.Or(escaped, "/"), cmp.Or(u.RawPath, u.EscapedPath(), "/")})
}

func escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// EscapePath escapes a path or a key as S3 does: all but letters, digits and "/-._~". A space becomes %20.
func EscapePath(path string) string {
	for _, c := range []byte(path) {
		if !('a' <= c && c <= 'z' || '-' <= c && c <= '9' || 'A' <= c && c <= 'Z' || c == '_' || c == '~') {
			return strings.ReplaceAll(escape(path), "%2F", "/")
		}
	}
	return path
}

// canonicalQuery returns the query as version 4 signs it: escaped, sorted, and without the signature itself.
func canonicalQuery(query url.Values) string {
	if len(query) == 0 {
		return ""
	}
	var pairs [][2]string
	for name, values := range query {
		if name == "X-Amz-Signature" {
			continue
		}
		for _, value := range values {
			pairs = append(pairs, [2]string{escape(name), escape(value)})
		}
	}
	slices.SortFunc(pairs, func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	texts := make([]string, len(pairs))
	for i, pair := range pairs {
		texts[i] = pair[0] + "=" + pair[1]
	}
	return strings.Join(texts, "&")
}

// appendHeaders appends a line "name:values" for each signed header. The function collapse normalises
// the spaces in a value.
func appendHeaders(b []byte, r *http.Request, signed []string, collapse func(string) string) []byte {
	for _, name := range signed {
		b = append(append(b, name...), ':')
		values := sentValues(r, name)
		if len(values) == 0 {
			b = append(b, collapse(removedValue(r, name))...)
		}
		for i, value := range values {
			if i > 0 {
				b = append(b, ',')
			}
			b = append(b, collapse(value)...)
		}
		b = append(b, '\n')
	}
	return b
}

// sentValues returns the values of the header whose name is given in lower case. Unlike Header.Values,
// it allocates nothing. It returns none for the host, which removedValue has.
func sentValues(r *http.Request, name string) []string {
	if name == "host" {
		return nil
	}
	var room [64]byte
	key := append(room[:0], name...)
	for i, c := range key { // to the canonical form, as in Content-Type
		if 'a' <= c && c <= 'z' && (i == 0 || key[i-1] == '-') {
			key[i] -= 'a' - 'A'
		}
	}
	return r.Header[string(key)]
}

// removedValue returns what the client must have sent in a header that net/http or a proxy has
// removed, or "" if that is not known. Expect and Transfer-Encoding have only one value in practice.
func removedValue(r *http.Request, name string) string {
	switch name {
	case "host":
		return cmp.Or(r.Host, r.URL.Host)
	case "content-length":
		return strconv.FormatInt(r.ContentLength, 10)
	case "expect":
		return "100-continue"
	case "transfer-encoding":
		return "chunked"
	}
	return ""
}

// hasSpaces reports whether the rules for spaces may change a signed header.
func hasSpaces(r *http.Request, signed []string) bool {
	return maybeSpaced(r.Host) || slices.ContainsFunc(signed, func(name string) bool { return slices.ContainsFunc(sentValues(r, name), maybeSpaced) })
}

// maybeSpaced reports whether a value has more than visible ASCII.
func maybeSpaced(value string) bool {
	for _, c := range []byte(value) {
		if c <= ' ' || c > '~' {
			return true
		}
	}
	return false
}

// collapseSpaces trims a value and reduces each run of spaces to one, as Amazon's client for Go does.
func collapseSpaces(value string) string {
	return strings.Join(strings.FieldsFunc(strings.Trim(value, " \t"), func(r rune) bool { return r == ' ' }), " ")
}

// collapseWhiteSpace does the same for tabs and all other white space, as boto3 and minio-go do.
func collapseWhiteSpace(value string) string { return strings.Join(strings.Fields(value), " ") }
