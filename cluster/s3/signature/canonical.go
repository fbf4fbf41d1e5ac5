package signature

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// canonicalRequests returns the texts that a client of version 4 may have made of r. The first is
// by the specification. The others exist only for odd paths and headers, on which clients differ.
func canonicalRequests(r *http.Request, query url.Values, signed []string, payload string) (texts []string) {
	headers := slices.Compact([]string{canonicalHeaders(r, signed, collapseSpaces), canonicalHeaders(r, signed, collapseWhiteSpace)})
	parameters := canonicalQuery(query)
	for _, path := range pathSpellings(r.URL) {
		for _, h := range headers {
			texts = append(texts, strings.Join([]string{r.Method, path, parameters, h, strings.Join(signed, ";"), payload}, "\n"))
		}
	}
	return texts
}

// pathSpellings returns u's path as S3 escapes it, and as it was sent if that differs. Both
// decode to u.Path, so a signature of either is good for no other key.
func pathSpellings(u *url.URL) []string {
	return slices.Compact([]string{cmp.Or(escapePath(u.Path), "/"), cmp.Or(u.RawPath, u.EscapedPath(), "/")})
}

func escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

func escapePath(path string) string { return strings.ReplaceAll(escape(path), "%2F", "/") }

func canonicalQuery(query url.Values) string {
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

func canonicalHeaders(r *http.Request, signed []string, collapse func(string) string) string {
	var b strings.Builder
	for _, name := range signed {
		b.WriteString(name)
		b.WriteByte(':')
		for i, value := range sentValues(r, name) {
			if i > 0 {
				b.WriteByte(',')
			}
			b.WriteString(collapse(value))
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// sentValues returns a header as the client sent it. net/http and proxies remove some headers, of
// which Expect and Transfer-Encoding have only one value in practice.
func sentValues(r *http.Request, name string) []string {
	values := r.Header.Values(name)
	switch {
	case name == "host":
		return []string{cmp.Or(r.Host, r.URL.Host)}
	case len(values) > 0:
		return values
	case name == "content-length":
		return []string{strconv.FormatInt(r.ContentLength, 10)}
	case name == "expect":
		return []string{"100-continue"}
	case name == "transfer-encoding":
		return []string{"chunked"}
	}
	return nil
}

// collapseSpaces is the rule of Amazon's client for Go.
func collapseSpaces(value string) string {
	return strings.Join(strings.FieldsFunc(strings.Trim(value, " \t"), func(r rune) bool { return r == ' ' }), " ")
}

// collapseWhiteSpace is the rule of boto3 and minio-go.
func collapseWhiteSpace(value string) string { return strings.Join(strings.Fields(value), " ") }
