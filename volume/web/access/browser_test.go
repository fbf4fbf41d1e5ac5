package access_test

import (
	"crypto/tls"
	"errors"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"weedd/volume"
	"weedd/volume/web/access"
)

const (
	firefox    = "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"
	powerShell = "Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1.19041.1"
)

// A browser on this host, or on that of an admin, sends what any page wants. Other
// programs send none of the headers that are checked.
func TestWhatBrowsersSendForOtherSitesIsRefused(t *testing.T) {
	t.Parallel()
	admin := signed(t, jwt.SigningMethodHS256, []byte("write"), jwt.MapClaims{"fid": "*", "exp": int64(1 << 40)})
	own := access.Rules{WriteKey: []byte("write"), Names: []string{"", "weedd.example.org", ".example.net"}}
	for _, c := range []struct {
		why, host string
		headers   []string
		ok        bool
	}{
		{"a program", "127.0.0.1:9333", nil, true},
		{"curl", "localhost:9333", []string{"User-Agent", "curl/8.5.0"}, true},
		{"a shell that says it is a browser", "10.0.0.1:9333", []string{"User-Agent", powerShell}, true},
		{"fetch of Node.js", "10.0.0.1:9333", []string{"User-Agent", "node", "Sec-Fetch-Mode", "cors", "Accept-Language", "*"}, true},
		{"typed into a browser on this host", "localhost:9333", []string{"User-Agent", firefox, "Sec-Fetch-Site", "none"}, true},
		{"a page of this node", "localhost:9333", []string{"User-Agent", firefox, "Sec-Fetch-Site", "same-origin"}, true},
		{"a form of this node, by plain HTTP", "10.0.0.1:9333", []string{"User-Agent", firefox, "Origin", "http://10.0.0.1:9333"}, true},
		{"an image in a page", "localhost:9333", []string{"User-Agent", firefox, "Sec-Fetch-Site", "cross-site"}, false},
		{"a page of another port", "localhost:9333", []string{"User-Agent", firefox, "Sec-Fetch-Site", "same-site"}, false},
		{"an image in a page, by plain HTTP", "10.0.0.1:9333", []string{"User-Agent", firefox}, false},
		{"a form in a page", "10.0.0.1:9333", []string{"User-Agent", firefox, "Origin", "https://evil.example"}, false},
		{"a page that hides where it is from", "10.0.0.1:9333", []string{"User-Agent", firefox, "Origin", "null"}, false},
		{"a page of the same host, another port", "10.0.0.1:9333", []string{"Origin", "http://10.0.0.1:8080"}, false},
		{"with the cookie of an admin", "10.0.0.1:9333", []string{"User-Agent", firefox, "Cookie", "AT=" + admin}, false},
		{"a name that was pointed here", "evil.example:9333", []string{"User-Agent", firefox, "Origin", "http://evil.example:9333"}, false},
		{"the same by a page that hides the browser", "evil.example:9333", []string{"User-Agent", "curl"}, false},
		{"a program that has a token", "lb.example.com", []string{"Authorization", "Bearer " + admin}, true},
		{"a name that a certificate has", "lb.example.com", []string{"TLS", ""}, true},
		{"by name", "Weedd.Example.org.:9333", nil, true},
		{"by a name of the local network", "weedd-0.weedd.default.svc.cluster.local:9333", nil, true},
		{"by a name in the domain of the host", "lb.example.net:9333", nil, true}, {"by one that ends alike", "example.net.evil.example", nil, false},
		{"by the short name", "weedd1", nil, true},
		{"by IPv6", "[::1]:9333", nil, true}, {"by IPv6 without a port", "[fd00::1]", nil, true}, {"by a short address", "127.1:9333", nil, true},
	} {
		r := httptest.NewRequest("GET", "/col/delete?collection=photos&x='$(date)'", nil)
		r.Host, r.RemoteAddr = c.host, "127.0.0.1:5"
		for i := 0; i < len(c.headers); i += 2 {
			if c.headers[i] == "TLS" {
				r.TLS = &tls.ConnectionState{}
			}
			r.Header.Set(c.headers[i], c.headers[i+1])
		}
		post := r.Clone(t.Context())
		post.Method = "POST"
		if err := own.CheckAdmin(post); (err == nil) != c.ok {
			t.Errorf("%s, by POST: %v", c.why, err)
		}
		err := own.CheckAdminView(r)
		if (err == nil) != c.ok || err != nil && !errors.Is(err, volume.ErrUnauthorized) {
			t.Errorf("%s: %v", c.why, err)
		}
		if err != nil && !strings.Contains(err.Error(), "access.names") &&
			!strings.HasSuffix(err.Error(), "curl -G -d 'collection=photos' -d 'x=%27$(date)%27' 'http://"+c.host+"/col/delete'") {
			t.Errorf("%s: what to do instead is not said: %v", c.why, err)
		}
	}
}

// Everybody may have volumes made and compacted until admins are listed or keys are set.
// Web pages of other sites never may.
func TestWhoMayHaveVolumesMade(t *testing.T) {
	t.Parallel()
	admins := []netip.Prefix{netip.MustParsePrefix("10.9.9.9/32")}
	for _, c := range []struct {
		why, from, site string
		a               access.Rules
		ok              bool
	}{
		{"nothing is set", "10.1.1.1:5", "", access.Rules{}, true},
		{"nothing is set, for a page", "10.1.1.1:5", "cross-site", access.Rules{}, false},
		{"by a load balancer's name", "10.1.1.1:5", "", access.Rules{Names: []string{"a.example"}}, true},
		{"there are admins", "10.1.1.1:5", "", access.Rules{Admin: admins}, false},
		{"an admin", "10.9.9.9:5", "", access.Rules{Admin: admins}, true},
		{"there are keys", "10.1.1.1:5", "", access.Rules{ReadKey: []byte("k")}, false},
		{"this host", "127.0.0.1:5", "", access.Rules{ReadKey: []byte("k")}, true},
		{"this host behind a proxy", "127.0.0.1:5", "", access.Rules{ReadKey: []byte("k"), Proxied: true}, false},
	} {
		r := httptest.NewRequest("GET", "/vol/grow?count=1", nil)
		r.RemoteAddr = c.from
		r.Header.Set("Sec-Fetch-Site", c.site)
		if err := c.a.CheckMaintainer(r); (err == nil) != c.ok {
			t.Errorf("%s: %v", c.why, err)
		}
	}
}

func TestPagesThatMayStore(t *testing.T) {
	t.Parallel()
	listed := access.Origins{"https://app.example"}
	for _, c := range []struct {
		why     string
		headers []string
		ok      bool
	}{
		{"a program", nil, true},
		{"a page that is listed", []string{"Origin", "https://app.example", "Sec-Fetch-Site", "cross-site"}, true},
		{"a page of this node", []string{"Origin", "http://example.com"}, true},
		{"its form that hides where it is from", []string{"Origin", "null", "Sec-Fetch-Site", "same-origin"}, true},
		{"another page", []string{"Origin", "https://evil.example"}, false},
		{"a page that hides where it is from", []string{"Origin", "null"}, false},
		{"an image in a page", []string{"Sec-Fetch-Site", "cross-site"}, false},
	} {
		r := httptest.NewRequest("POST", "/submit", nil) // to example.com
		for i := 0; i < len(c.headers); i += 2 {
			r.Header.Set(c.headers[i], c.headers[i+1])
		}
		if err := listed.CheckPage(r); (err == nil) != c.ok || err != nil && !errors.Is(err, volume.ErrUnauthorized) {
			t.Errorf("%s: %v", c.why, err)
		}
	}
}
