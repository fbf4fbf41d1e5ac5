package access

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"weedd/volume"
)

// Any web page can make a browser send requests, if only for an image. They come from the
// address, and with the cookies, of the person who looks at the page. This file distinguishes
// them from intended requests, by headers that only browsers send.

// CheckPage refuses a request to store or delete files that a browser sends for a page
// that is neither from this node nor in o. The error is volume.ErrUnauthorized.
func (o Origins) CheckPage(r *http.Request) error {
	page, site := r.Header.Get("Origin"), r.Header.Get("Sec-Fetch-Site")
	isAllowed := page != "" && (slices.Contains(o, page) || isSameHost(page, r.Host))
	if noPage := page == "" && site == ""; noPage || isAllowed || isOwnSite(site) {
		return nil
	}
	return fmt.Errorf("%w: this web page may not call %s: its origin %.100q is not in access.origins", volume.ErrUnauthorized, r.URL.Path, page)
}

// checkSite refuses a request that a browser sends for a page of another site, or without
// saying for which page, as all browsers do to plain HTTP addresses.
func (a *Rules) checkSite(r *http.Request) error {
	page, site := r.Header.Get("Origin"), r.Header.Get("Sec-Fetch-Site")
	switch {
	case !isFromBrowser(r):
		return nil
	case isOwnSite(site), site == "" && isSameHost(page, r.Host):
		return a.checkHost(r)
	}
	return fmt.Errorf("%w: a browser may call %s only from a page of this node, and must send Origin or Sec-Fetch-Site. In a terminal, use: %s",
		volume.ErrUnauthorized, r.URL.Path, curlCommand(r))
}

// checkHost refuses a request to a name that is not this node's. Otherwise a page could
// have its own name point at this node's address (DNS rebinding), and the browser would
// take both for one site.
func (a *Rules) checkHost(r *http.Request) error {
	if OverTLS(r) || a.isOwnName(r.Host) { // a browser has seen a certificate for the name
		return nil
	}
	return fmt.Errorf("%w: %.100q is not a known name of this node, and %s needs one: use the node's address, or add the name to access.names",
		volume.ErrUnauthorized, r.Host, r.URL.Path)
}

// isFromBrowser reports whether a browser has sent r. To a plain HTTP address other than loopback it sends no
// Sec-Fetch-Site, and Origin only with some requests. Sec-Fetch-Mode is no sign: Node.js sends it too.
func isFromBrowser(r *http.Request) bool {
	return r.Header.Get("Sec-Fetch-Site") != "" || r.Header.Get("Origin") != "" || isBrowser(r.UserAgent())
}

// namesOtherSite reports whether a browser says that a page of another site has caused r.
func namesOtherSite(r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" {
		return !isOwnSite(site)
	}
	page := r.Header.Get("Origin")
	return page != "" && !isSameHost(page, r.Host)
}

// isOwnSite reports whether the header Sec-Fetch-Site says that the request comes from a
// page of this node, or directly from the user.
func isOwnSite(site string) bool { return site == "same-origin" || site == "none" }

// isSameHost reports whether an origin such as http://10.0.0.1:9333 is that of a host.
func isSameHost(origin, host string) bool {
	_, of, ok := strings.Cut(origin, "://")
	return ok && strings.EqualFold(of, host)
}

// isBrowser reports whether User-Agent is that of a browser. They all begin like this, and
// no page can change it in requests to another site. PowerShell, a shell, begins so, too.
func isBrowser(agent string) bool {
	return strings.HasPrefix(agent, "Mozilla/") && !strings.Contains(agent, "PowerShell")
}

// privateTopLevelNames are the last parts of names that nobody can register.
var privateTopLevelNames = []string{"localhost", "localdomain", "local", "internal", "lan", "svc", "arpa"}

// isOwnName reports whether host, with or without a port, is this node: by address, by a name
// that only exists in private networks, or by one in Names.
func (a *Rules) isOwnName(host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	host = strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
	last := host[strings.LastIndexByte(host, '.')+1:]
	cannotBeRegistered := last == host || strings.Trim(last, "0123456789") == "" || slices.Contains(privateTopLevelNames, last)
	return len(a.Names) == 0 || cannotBeRegistered ||
		slices.ContainsFunc(a.Names, func(name string) bool {
			return host == name || name != "" && name[0] == '.' && strings.HasSuffix(host, name)
		})
}

// curlCommand returns the same request as a command for a terminal. It can be copied out of
// the response: it has no &, which JSON escapes, and no quotes of the client's.
func curlCommand(r *http.Request) string {
	scheme, line := "http", "curl"
	if OverTLS(r) {
		scheme = "https"
	}
	if r.Method != http.MethodGet {
		line += " -X " + r.Method
	}
	if q := r.URL.RawQuery; q != "" && len(q) < 500 {
		line += " -G"
		for param := range strings.SplitSeq(q, "&") {
			line += " -d '" + strings.ReplaceAll(param, "'", "%27") + "'"
		}
	}
	return line + " '" + scheme + "://" + strings.ReplaceAll(r.Host+r.URL.EscapedPath(), "'", "%27") + "'"
}
