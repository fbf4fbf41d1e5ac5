package daemontest_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
)

func TestEveryPortSeesTheClientOfATrustedProxy(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		const proxy, stranger, office, home, outside = "10.9.9.1", "10.9.9.2", "192.0.2.1", "192.0.2.2", "198.51.100.1"
		c := daemontest.Start(t, 3, daemontest.WithS3, func(_ int, cfg *config.Config) {
			cfg.Access.Proxies, cfg.Access.Admin = []string{proxy}, []string{proxy, office}
			cfg.Access.Allow = []string{"10.0.0.0/8", "127.0.0.0/8", "192.0.2.0/24"}
			cfg.S3.AuditLog = cfg.Data + "/audit.jsonl"
		})
		app := portClient{t, c.AddS3Key("app")}
		app.expect(200, c.Nodes[0], "PUT", "/photos", nil)
		deny := func(condition string) string {
			return `{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::photos/*","Condition":` + condition + `}`
		}
		app.expect(204, c.Nodes[0], "PUT", "/photos?policy", []byte(`{"Version":"2012-10-17","Statement":[`+
			deny(`{"NotIpAddress":{"aws:SourceIp":"`+office+`"}}`)+","+deny(`{"Bool":{"aws:SecureTransport":"false"}}`)+`]}`))

		expect := func(want int, peer, client, scheme string, r *http.Request) {
			t.Helper()
			transport := &http.Transport{DisableKeepAlives: true, DialContext: c.DialFrom(peer)}
			r.Header.Set("X-Forwarded-For", client)
			r.Header.Set("X-Forwarded-Proto", scheme)
			res, err := transport.RoundTrip(r)
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			if body, _ := io.ReadAll(res.Body); res.StatusCode != want {
				t.Errorf("%s %s from %s for %s over %s: %d %.300s; want %d", r.Method, r.URL, peer, client, scheme, res.StatusCode, body, want)
			}
		}
		request := func(method, host, path string) *http.Request {
			r, _ := http.NewRequest(method, "http://"+host+path, nil)
			return r
		}
		for _, n := range c.Nodes { // two of them ask the leader
			put := func() *http.Request { return n.S3Request(app.key, "PUT", "/photos/a", strings.NewReader("bytes")) }
			browse := func() *http.Request {
				signed := request("GET", "file-browser", "/photos/a")
				app.key.Sign(signed, time.Now())
				r := request("POST", n.Self.MasterHTTP, "/ui/files/s3")
				r.Header = signed.Header
				r.Header.Set("Weedd-Request", "GET /photos/a")
				return r
			}
			for _, r := range []func() *http.Request{put, browse} {
				expect(200, proxy, office, "https", r())
				expect(403, proxy, office, "http", r())
				expect(403, proxy, office+", "+home, "https", r())
				expect(403, stranger, office, "https", r())
			}
			expect(200, proxy, home, "http", n.S3Request(app.key, "GET", "/", nil))
			expect(403, proxy, outside, "http", n.S3Request(app.key, "GET", "/", nil))
			expect(401, proxy, outside, "http", request("DELETE", n.Self.VolumeHTTP, "/3,01637037d6"))

			self := func() *http.Request { return request("GET", n.Self.MasterHTTP, "/cluster/self") }
			expect(200, proxy, office, "http", self())
			expect(401, proxy, home, "http", self())
			expect(401, proxy, "127.0.0.1", "http", self())
			expect(401, stranger, office, "http", self())
		}
		c.Await("the audit log has the addresses of the clients", func() error {
			text, err := os.ReadFile(c.Nodes[0].Config.S3.AuditLog)
			for _, address := range []string{office, home, stranger, outside} {
				if !strings.Contains(string(text), `"address":"`+address+`"`) {
					return fmt.Errorf("%v; no %s in\n%s", err, address, text)
				}
			}
			return nil
		})
	})
}
