package api

import (
	"net"
	"net/http"
	"net/netip"
	"strconv"

	"weedd/volume/web/access"
)

// ConsolePort is where this host serves the console. The zero value leads nobody there.
type ConsolePort struct {
	At netip.AddrPort // with an unspecified address for all of the host's
	// IsOwn says that the port serves only the console. It is then meant for all who reach S3, also from outside a container.
	IsOwn bool
}

// leadToConsole redirects a browser that has opened the root of the port, and reports whether it has.
func (g *Gateway) leadToConsole(w http.ResponseWriter, r *http.Request, at address) bool {
	if at != (address{}) || !isPlainNavigation(r) {
		return false
	}
	url := g.consoleURL(r)
	if url == "" {
		return false
	}
	w.Header().Set("Cache-Control", "no-store")
	http.Redirect(w, r, url, http.StatusTemporaryRedirect)
	return true
}

// isPlainNavigation reports whether a person has opened an address without a signature or a query. Over plain HTTP a browser
// sends no Sec-Fetch-Mode. Accept would not tell it from Java, whose default names text/html.
func isPlainNavigation(r *http.Request) bool {
	mode := r.Header.Get("Sec-Fetch-Mode")
	isNavigation := mode == "navigate" || mode == "" && r.Header.Get("Upgrade-Insecure-Requests") == "1"
	return isNavigation && r.Method == http.MethodGet && r.URL.RawQuery == "" && r.Header.Get("Authorization") == ""
}

// consoleURL returns where the sender of r reaches the console. It is "" if that is closed to the sender, or not known, as
// behind a proxy or a port that is published under another number.
func (g *Gateway) consoleURL(r *http.Request) string {
	console, scheme, usualPort := g.opts.Console, "http", "80"
	if r.TLS != nil {
		scheme, usualPort = "https", "443"
	}
	host, port, err := net.SplitHostPort(r.Host)
	if err != nil {
		host, port, _ = net.SplitHostPort(r.Host + ":" + usualPort)
	}
	conn, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	local := conn.AddrPort().Addr().Unmap()
	isProxied := access.IsForwarded(r) || r.Header["X-Forwarded-For"] != nil || r.Header["Forwarded"] != nil || r.Header["Via"] != nil
	switch bound := console.At.Addr(); {
	case !console.At.IsValid() || isProxied || port != strconv.Itoa(int(conn.AddrPort().Port())):
	case !console.IsOwn && !g.namesThisHost(host, local):
	case !bound.IsUnspecified() && bound != local:
	case g.opts.Access.CheckAddress(r) != nil || g.lacksCertificate(r):
	default:
		return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(int(console.At.Port()))) + "/ui/files"
	}
	return ""
}

// namesThisHost reports whether a browser that has asked for host has reached the address local directly.
func (g *Gateway) namesThisHost(host string, local netip.Addr) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip == local
	}
	if host == "localhost" {
		return local.IsLoopback()
	}
	return g.opts.PublicURL == "" // which is probably a balancer's
}
