package buckets

import (
	"testing"

	"weedd/daemon/s3/api/s3rules"
)

func TestOriginsMatchTheSiteThatTheyMean(t *testing.T) {
	t.Parallel()
	const app = "https://app.example.org"
	for _, c := range []struct {
		pattern, origin string
		allowed, odd    bool
	}{
		{app, app, true, false},
		{"*", app, true, false},
		{"https://*", app, true, false},
		{"*.example.org", app, true, false},
		{"null", "null", true, false},
		{"capacitor://localhost", "capacitor://localhost", true, false},
		{"http://localhost:8080", "http://localhost:80", false, false},
		{"http://app.example.org:443", "http://app.example.org", false, false},
		{"https://*:443", app + ":8443", false, false},
		{app + "/", app, true, true},
		{app + "/*", app, true, true},
		{app + "/*", app + ".other", false, true},
		{app + ":443", app, true, true},
		{app + ":443", app + ":443", true, true},
		{"https://*.example.org/", app, true, true},
		{"app.example.org", app, true, true},
		{"app.example.org", "http://app.example.org", false, true},
		{app + "/admin", app, false, true},
		{app + ", https://b.example.org", app, false, true},
		{"https://bücher.example", "https://xn--bcher-kva.example", false, true},
		{"*/", app, false, true},
		{"/*", app, false, true},
		{"", app, false, true},
	} {
		rule := s3rules.CORSRule{Origins: []string{c.pattern}}
		allowed, odd := allowsOrigin(rule, c.origin), len(OddOrigins([]s3rules.CORSRule{rule})) > 0
		if allowed != c.allowed || odd != c.odd {
			t.Errorf("%+v: allowed %t, odd %t", c, allowed, odd)
		}
	}
}
