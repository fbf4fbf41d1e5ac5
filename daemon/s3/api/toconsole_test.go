package api

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"testing"
)

func TestOnlyABrowserAtTheRootIsLedToAConsoleThatItCanReach(t *testing.T) {
	t.Parallel()
	const navigate = "Sec-Fetch-Mode: navigate"
	consoleAt := func(at string, isOwn bool) func(*Options) {
		return func(o *Options) { o.Console = ConsolePort{netip.MustParseAddrPort(at), isOwn} }
	}
	usual := func(*Options) {}
	for name, c := range map[string]struct {
		line    string
		headers []string
		change  func(*Options)
		want    string
	}{
		"by address":                {"GET http://10.0.0.1:9000/", []string{navigate}, usual, "http://10.0.0.1:9333/ui/files"},
		"by name, with TLS":         {"GET https://example.org:9000/", []string{navigate}, usual, "https://example.org:9333/ui/files"},
		"over plain HTTP":           {"GET http://nas:9000/", []string{"Upgrade-Insecure-Requests: 1"}, usual, "http://nas:9333/ui/files"},
		"a container with its port": {"GET http://localhost:9000/", []string{navigate}, consoleAt("0.0.0.0:9001", true), "http://localhost:9001/ui/files"},
		"a container without one":   {"GET http://localhost:9000/", []string{navigate}, usual, ""},
		"a balancer's address":      {"GET http://10.0.0.9:9000/", []string{navigate}, usual, ""},
		"a balancer's name":         {"GET http://s3:9000/", []string{navigate}, func(o *Options) { o.PublicURL = "http://s3:9000" }, ""},
		"another port":              {"GET http://10.0.0.1/", []string{navigate}, usual, ""},
		"a proxy":                   {"GET http://10.0.0.1:9000/", []string{navigate, "X-Forwarded-For: 10.0.0.7"}, usual, ""},
		"a console on loopback":     {"GET http://10.0.0.1:9000/", []string{navigate}, consoleAt("127.0.0.1:9333", false), ""},
		"no certificate":            {"GET https://10.0.0.1:9000/", []string{navigate}, func(o *Options) { o.AuthorityKey = "tls.ca" }, ""},
		"Java":                      {"GET http://10.0.0.1:9000/", []string{"Accept: text/html, image/gif"}, usual, ""},
		"a script":                  {"GET http://10.0.0.1:9000/", []string{"Sec-Fetch-Mode: cors"}, usual, ""},
		"a signature":               {"GET http://10.0.0.1:9000/", []string{navigate, "Authorization: AWS a:b"}, usual, ""},
		"a query":                   {"GET http://10.0.0.1:9000/?prefix=a", []string{navigate}, usual, ""},
		"a form":                    {"POST http://10.0.0.1:9000/", []string{navigate}, usual, ""},
		"a bucket":                  {"GET http://10.0.0.1:9000/bucket", []string{navigate}, usual, ""},
		"a bucket in the name":      {"GET http://bucket.example.org:9000/", []string{navigate}, usual, ""},
	} {
		l := newLab(t, consoleAt("0.0.0.0:9333", false), c.change)
		r := l.anonymous.request(c.line, "", c.headers...)
		got := l.serve(r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 9000})))
		isRedirect := got.Code == http.StatusTemporaryRedirect && got.Header().Get("Cache-Control") == "no-store"
		if got.Header().Get("Location") != c.want || isRedirect != (c.want != "") {
			t.Errorf("%s: %d %v", name, got.Code, got.Header())
		}
	}
}
