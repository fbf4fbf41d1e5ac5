package console

import (
	"crypto/tls"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/volume"
)

// daemon/tests/e2e tests the scripts, in a browser.

const signed = "AWS4-HMAC-SHA256 Credential=..."

type onlyS3 struct {
	Gateway
	serve http.HandlerFunc
}

func (g onlyS3) ServeHTTP(w http.ResponseWriter, r *http.Request) { g.serve(w, r) }

func consoleOf(gateway http.HandlerFunc) Console {
	return New(Options{Gateway: onlyS3{serve: gateway}, Port: 9000, Now: func() time.Time { return time.UnixMilli(1234) }})
}

func relayed(request, authorization string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "https://master:9333/ui/files/s3", strings.NewReader("body"))
	r.RemoteAddr, r.TLS = "192.0.2.7:5", &tls.ConnectionState{}
	r.Header = http.Header{requestHeader: {request}, "Authorization": {authorization}, "Origin": {"https://master:9333"}}
	return r
}

func TestTheGatewayGetsTheRequestWithItsTrueConnection(t *testing.T) {
	var got *http.Request
	outer := relayed("PUT /photos/a//../%25%3F%20?tagging=", signed)
	if err := consoleOf(func(_ http.ResponseWriter, r *http.Request) { got = r }).Relay(httptest.NewRecorder(), outer); err != nil {
		t.Fatal(err)
	}
	body, _ := io.ReadAll(got.Body)
	if got.Method != "PUT" || got.URL.Path != "/photos/a//../%? " || got.URL.RawQuery != "tagging=" || got.Host != signedHost || string(body) != "body" {
		t.Errorf("the gateway got %s %s at %s, with %q", got.Method, got.URL, got.Host, body)
	}
	if got.RemoteAddr != outer.RemoteAddr || got.TLS != outer.TLS || len(got.Header) != 1 {
		t.Errorf("the gateway got the address %s, TLS %v and the headers %v", got.RemoteAddr, got.TLS != nil, got.Header)
	}
}

func TestOnlySignedRequestsOfAScriptAreRelayed(t *testing.T) {
	b := consoleOf(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the gateway got %s %s", r.Method, r.URL) })
	for _, c := range [][2]string{
		{"", signed}, {"GET", signed}, {"OPTIONS /photos", signed}, {"GET http://photos.example/a", signed}, {"GET *", signed}, {"GET /%zz", signed},
		{"GET /photos/public", ""}, {"GET /photos/a?X-Amz-Signature=1", ""}, {"GET /photos/a", "Bearer token"},
	} {
		if err := b.Relay(httptest.NewRecorder(), relayed(c[0], c[1])); !errors.Is(err, volume.ErrBadRequest) {
			t.Errorf("%q: %v", c, err)
		}
	}
}

func TestNoResponseOfTheRelayCanBeRendered(t *testing.T) {
	stored := http.Header{"Content-Type": {"text/html"}, "Content-Disposition": {"inline"}, "Content-Encoding": {"gzip"}, "Cache-Control": {"max-age=9"}, "Location": {"/"}}
	for name, begin := range map[string]func(http.ResponseWriter){
		"a status": func(w http.ResponseWriter) { w.WriteHeader(http.StatusSeeOther) },
		"a body":   func(w http.ResponseWriter) { _, _ = io.WriteString(w, "<script>") },
		"a flush":  func(w http.ResponseWriter) { _ = http.NewResponseController(w).Flush() },
		"nothing":  func(http.ResponseWriter) {},
	} {
		w := httptest.NewRecorder()
		err := consoleOf(func(w http.ResponseWriter, _ *http.Request) {
			for name, values := range stored {
				w.Header()[name] = values
			}
			begin(w)
		}).Relay(w, relayed("GET /photos/index.html", signed))
		if err != nil {
			t.Fatal(err)
		}
		sent := w.Result().Header
		for header, want := range map[string]string{
			"Content-Type": "application/octet-stream", "Content-Disposition": "attachment", "X-Content-Type-Options": "nosniff", "Cache-Control": "no-store",
			"Content-Security-Policy": "default-src 'none'; sandbox", "Content-Encoding": "", "Location": "", "Weedd-Content-Type": "text/html", timeHeader: "1234",
		} {
			if got := sent.Get(header); got != want {
				t.Errorf("after %s, %s is %q, want %q", name, header, got, want)
			}
		}
	}
}

func TestAHeadHasABodyOnlyIfItFails(t *testing.T) {
	for status, want := range map[int]string{http.StatusOK: "", http.StatusForbidden: "text"} {
		w := httptest.NewRecorder()
		err := consoleOf(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "4")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, "text")
		}).Relay(w, relayed("HEAD /photos/a", signed))
		if h := w.Result().Header; err != nil || w.Body.String() != want || h.Get("Content-Length") != "" || h.Get("Weedd-Content-Length") != "4" {
			t.Errorf("%d: %v, the body %q and the headers %v", status, err, w.Body, h)
		}
	}
}

func get(t *testing.T, handle func(http.ResponseWriter, *http.Request) error, path string) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	if err := handle(w, httptest.NewRequest(http.MethodGet, path, nil)); err != nil {
		t.Fatal(err)
	}
	return w
}

func TestEachPageHasANonceOfItsOwn(t *testing.T) {
	b, scriptSource, seen := consoleOf(http.NotFound), regexp.MustCompile(`script-src 'nonce-(\w+)';`), map[string]bool{}
	for range 2 {
		page := get(t, b.ServePage, "/ui/files")
		nonce := scriptSource.FindStringSubmatch(page.Header().Get("Content-Security-Policy"))
		if nonce == nil || seen[nonce[1]] || !strings.Contains(page.Body.String(), `<script nonce="`+nonce[1]) {
			t.Fatalf("%v\n%s", page.Header(), page.Body)
		}
		seen[nonce[1]] = true
	}
}

func TestThePageLoadsItsPartsBelowThePathOfAProxy(t *testing.T) {
	for _, path := range []string{"/ui/files", "/ui/files/"} {
		var parts []string
		for _, m := range regexp.MustCompile(`(?:src|href)="([^"]*)"`).FindAllStringSubmatch(get(t, consoleOf(http.NotFound).ServePage, path).Body.String(), -1) {
			parts = append(parts, (&url.URL{Path: "/storage" + path}).ResolveReference(&url.URL{Path: m[1]}).Path)
		}
		if want := []string{"/storage/ui/files/page.css", "/storage/ui/files/main.js"}; !slices.Equal(parts, want) {
			t.Errorf("the page at %s loads %q, want %q", path, parts, want)
		}
	}
}

func TestWithoutS3ThePageSaysHowToGetIt(t *testing.T) {
	if page := get(t, Console{}.ServePage, "/ui/files").Body.String(); !strings.Contains(page, "<code>[s3]</code>") || strings.Contains(page, "<script") {
		t.Error(page)
	}
	if err := (Console{}).Relay(httptest.NewRecorder(), relayed("GET /", signed)); err == nil || !strings.Contains(err.Error(), "[s3]") {
		t.Errorf("a request gets %v", err)
	}
}

// The test in a browser does not run everywhere.
func TestEveryScriptIsImportedAndServed(t *testing.T) {
	imports, served := regexp.MustCompile(`(?m)^import .* from '\./(.*)';$`), map[string]bool{}
	var load func(name string)
	load = func(name string) {
		if served[name] {
			return
		}
		served[name] = true
		script := get(t, Console{}.ServeAsset, "/ui/files/"+name)
		if kind := script.Header().Get("Content-Type"); !strings.HasPrefix(kind, "text/javascript") {
			t.Errorf("%s: %d, %s", name, script.Code, kind)
		}
		for _, m := range imports.FindAllStringSubmatch(script.Body.String(), -1) {
			load(m[1])
		}
	}
	load("main.js")
	if all, err := fs.Glob(assets, "assets/*.js"); err != nil || len(all) != len(served) {
		t.Errorf("of %v, %v are imported: %v", all, served, err)
	}
	for _, name := range []string{"page.html", "package.json", "..", "none.js"} {
		if code := get(t, (Console{}).ServeAsset, "/ui/files/"+name).Code; code != http.StatusNotFound {
			t.Errorf("%s: %d", name, code)
		}
	}
}
