package buckets

import (
	"slices"
	"strings"
	"unicode"

	"weedd/daemon/s3/api/s3rules"
)

func allowsOrigin(rule s3rules.CORSRule, origin string) bool {
	return slices.ContainsFunc(rule.Origins, func(pattern string) bool {
		return matchesWildcard(pattern, origin) || matchesWildcard(meantOrigin(pattern), origin)
	})
}

var defaultPorts = map[string]string{"http": ":80", "https": ":443"}

// meantOrigin returns a pattern of an origin as a browser would send it, if it plainly means a whole
// site. It drops a final / or /* and the default port, and adds https if there is no scheme. A longer
// path stays, and so matches nothing, because its author has meant less than the whole site.
func meantOrigin(pattern string) string {
	scheme, host, hasScheme := strings.Cut(pattern, "://")
	if !hasScheme {
		hasWildcard := strings.Contains(strings.TrimSuffix(pattern, "/*"), "*") // it may stand for the scheme
		if hasWildcard || pattern == "null" {                                   // browsers send "null" for a page without an origin
			return pattern
		}
		scheme, host = "https", pattern
	}
	if site, path, _ := strings.Cut(host, "/"); path == "" || path == "*" {
		host = site
	}
	if !strings.Contains(host, "*") { // without its port, a wildcard would match every port
		host = strings.TrimSuffix(host, defaultPorts[strings.ToLower(scheme)])
	}
	return scheme + "://" + host
}

// OddOrigins returns the origins in rules that no browser sends as they are written.
func OddOrigins(rules []s3rules.CORSRule) (odd []string) {
	for _, rule := range rules {
		for _, pattern := range rule.Origins {
			if meantOrigin(pattern) != pattern || strings.ContainsFunc(strings.Replace(pattern, "://", "", 1), isForeignToHost) {
				odd = append(odd, pattern)
			}
		}
	}
	return odd
}

func isForeignToHost(c rune) bool {
	return c <= ' ' || c > unicode.MaxASCII || strings.ContainsRune(`/?#@,"'`, c)
}
