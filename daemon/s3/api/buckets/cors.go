package buckets

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"weedd/daemon/s3/api/s3rules"
)

// The headers with which a browser asks before it sends a request.
const (
	RequestMethod  = "Access-Control-Request-Method"
	requestHeaders = "Access-Control-Request-Headers"
)

// AllowOrigin adds to a response what the first rule that matches r allows. It reports whether there is
// such a rule.
func AllowOrigin(response http.Header, rules []s3rules.CORSRule, r *http.Request) bool {
	origin, method := r.Header.Get("Origin"), r.Header.Get(RequestMethod)
	if method == "" { // it is no preflight, which names the method of the request to come
		method = r.Method
	}
	headers := announcedHeaders(r)
	response.Set("Vary", "Origin, "+requestHeaders+", "+RequestMethod)
	if len(headers) > maxRequestHeaders {
		return false
	}
	for _, rule := range rules {
		if slices.Contains(rule.Methods, method) && allowsOrigin(rule, origin) && allowsHeaders(rule, headers) {
			setCORSHeaders(response, rule, origin, headers)
			return true
		}
	}
	return false
}

// announcedHeaders returns the headers that a preflight names, in lower case.
func announcedHeaders(r *http.Request) []string {
	return strings.FieldsFunc(strings.ToLower(strings.Join(r.Header.Values(requestHeaders), ",")), func(c rune) bool { return c == ',' || c <= ' ' })
}

// maxRequestHeaders bounds the work of one request, which compares each header with each pattern.
const maxRequestHeaders = 200

func allowsHeaders(rule s3rules.CORSRule, headers []string) bool {
	return !slices.ContainsFunc(headers, func(h string) bool { return !matchesAny(rule.Headers, h) })
}

func matchesAny(patterns []string, text string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return matchesWildcard(pattern, text) })
}

// matchesWildcard reports whether text matches a pattern of a CORS rule, in any case. A pattern has at
// most one *, which stands for any text.
func matchesWildcard(pattern, text string) bool {
	before, after, wild := strings.Cut(pattern, "*")
	if !wild {
		return strings.EqualFold(pattern, text)
	}
	return len(text) >= len(before)+len(after) && strings.EqualFold(text[:len(before)], before) && strings.EqualFold(text[len(text)-len(after):], after)
}

func setCORSHeaders(h http.Header, rule s3rules.CORSRule, origin string, headers []string) {
	if slices.Contains(rule.Origins, "*") {
		h.Set("Access-Control-Allow-Origin", "*")
	} else {
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Allow-Credentials", "true")
	}
	h.Set("Access-Control-Allow-Methods", strings.Join(rule.Methods, ", "))
	if len(headers) > 0 {
		h.Set("Access-Control-Allow-Headers", strings.Join(headers, ", "))
	}
	if len(rule.ExposeHeaders) > 0 {
		h.Set("Access-Control-Expose-Headers", strings.Join(rule.ExposeHeaders, ", "))
	}
	if rule.MaxAgeSeconds != nil {
		h.Set("Access-Control-Max-Age", strconv.Itoa(*rule.MaxAgeSeconds))
	}
}
