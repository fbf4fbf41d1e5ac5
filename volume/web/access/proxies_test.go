package access_test

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"weedd/volume/web/access"
)

func TestOnlyTrustedProxiesSpeakForTheirClients(t *testing.T) {
	t.Parallel()
	list := func(networks ...string) (out []netip.Prefix) {
		for _, n := range networks {
			out = append(out, netip.MustParsePrefix(n))
		}
		return out
	}
	rules := access.Rules{Proxies: list("127.0.0.1/32", "10.0.0.0/24"), Admin: list("10.0.0.1/32", "192.0.2.9/32", "::1/128"), Monitor: list("192.0.2.8/32")}
	describe := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, netip.MustParseAddrPort(r.RemoteAddr).Addr())
		if access.OverTLS(r) {
			fmt.Fprint(w, " tls")
		}
		if rules.CheckAdmin(r) == nil {
			fmt.Fprint(w, " admin")
		} else if rules.CheckMonitor(r) == nil {
			fmt.Fprint(w, " monitor")
		}
	})
	const refused = "must send the IP address"
	for name, c := range map[string]struct{ scheme, peer, headers, want string }{
		"a client":                         {"", "10.0.0.1", "For: 192.0.2.1|Proto: HTTPS", "192.0.2.1 tls"},
		"a client that is an admin":        {"", "10.0.0.2", "For: 192.0.2.9", "192.0.2.9 admin"},
		"a client that is a monitor":       {"", "10.0.0.2", "For: 192.0.2.8", "192.0.2.8 monitor"},
		"a stranger's headers":             {"", "192.0.2.1", "For: 192.0.2.9|Proto: https", "192.0.2.1"},
		"a stranger with TLS":              {"https", "192.0.2.1", "For: x|Proto: http", "192.0.2.1 tls"},
		"what the client has made up":      {"", "10.0.0.1", "For: x, 192.0.2.9, 192.0.2.1|Proto: https, http", "192.0.2.1"},
		"the same in lines":                {"", "10.0.0.1", "For: 192.0.2.9|For: 192.0.2.1|Proto: https|Proto: http", "192.0.2.1"},
		"two proxies":                      {"", "10.0.0.1", "For: 192.0.2.9, 192.0.2.1, 10.0.0.2", "192.0.2.1"},
		"TLS only behind the proxy":        {"https", "10.0.0.1", "For: 192.0.2.1", "192.0.2.1"},
		"a port":                           {"", "10.0.0.1", "For: [2001:db8::1]:4711", "2001:db8::1"},
		"a mapped address":                 {"", "10.0.0.1", "For: ::ffff:192.0.2.1", "192.0.2.1"},
		"a client on loopback":             {"", "127.0.0.1", "For: 127.0.0.1", "127.0.0.1"},
		"a client on listed loopback":      {"", "10.0.0.1", "For: ::1", "::1"},
		"a command on the proxy's host":    {"", "127.0.0.1", "", "127.0.0.1 admin"},
		"a proxy that names no client":     {"", "127.0.0.1", "Proto: https", refused},
		"a proxy that names no IP address": {"", "127.0.0.1", "For: 192.0.2.9, unknown", refused},
		"an empty header":                  {"", "127.0.0.1", "For: ", refused},
	} {
		r := httptest.NewRequest(http.MethodPost, cmp.Or(c.scheme, "http")+"://localhost/", nil)
		r.RemoteAddr = c.peer + ":1234"
		for line := range strings.SplitSeq(c.headers, "|") {
			if name, value, ok := strings.Cut(line, ": "); ok {
				r.Header.Add("X-Forwarded-"+name, value)
			}
		}
		w := httptest.NewRecorder()
		rules.TrustProxies(describe).ServeHTTP(w, r)
		if got := w.Body.String(); got != c.want && (c.want != refused || w.Code != http.StatusBadRequest || !strings.Contains(got, refused)) {
			t.Errorf("%s: %d %s; want %s", name, w.Code, got, c.want)
		}
	}
}
