package masterhttp_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/masterhttp"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/web"
	"weedd/volume/web/access"
)

const (
	chromium     = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36"
	acceptsPages = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"
	ownPage      = "http://10.0.0.1:9333"
)

// actions are the requests that change something by GET, with what the page says when they are done.
var actions = map[string]string{
	"/col/delete?collection=pics":       "The collection is deleted",
	"/vol/grow?count=2&collection=pics": "Volumes created: 2",
	"/vol/vacuum?garbageThreshold=0.1":  "The compaction is done",
}

// actor counts the admin's actions that reach the master.
type actor struct {
	masterhttp.Master
	handler http.Handler
	acted   int
}

func (a *actor) Grow(ctx context.Context, req placement.GrowRequest) ([]*volume.Entry, error) {
	a.acted++
	return a.Master.Grow(ctx, req)
}

func (a *actor) DeleteCollection(context.Context, string) ([]string, error) {
	a.acted++
	return nil, nil
}

func (a *actor) Compact(context.Context, cluster.Compact) error {
	a.acted++
	return nil
}

func (a *actor) Operate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error) {
	if !op.Tells() {
		a.acted++
	}
	return a.Master.Operate(ctx, op)
}

// newActor makes a master that also has /new, an action by GET whose author has not thought of browsers.
func newActor(t *testing.T, rules access.Rules) *actor {
	a := new(actor)
	careless := web.Route{Method: "GET", Path: "/new", Handle: func(http.ResponseWriter, *http.Request) error {
		a.acted++
		return nil
	}}
	a.handler = newSingle(t, func(o *masterhttp.Options) {
		a.Master, o.Master = o.Master, a
		o.Access, o.S3 = rules, append(s3Routes(), careless)
	}).api.Handler()
	if rules.S3Only {
		a.handler = rules.Gate(a.handler, nil, nil)
	}
	return a
}

// send sends a request from loopback, and reports whether it has run an action. Headers are pairs. A POST is the page's form.
func (a *actor) send(method, target string, headers ...string) (w *httptest.ResponseRecorder, acted bool) {
	r := httptest.NewRequest(method, ownPage+target, nil)
	r.RemoteAddr = "127.0.0.1:5"
	if method == "POST" {
		r.Body = io.NopCloser(strings.NewReader("confirmed=on"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	r.Host = r.Header.Get("Host")
	if r.Host == "" {
		r.Host = r.URL.Host
	}
	w, before := httptest.NewRecorder(), a.acted
	a.handler.ServeHTTP(w, r)
	return w, a.acted > before
}

func asks(w *httptest.ResponseRecorder) bool {
	return w.Code == http.StatusUnauthorized && strings.Contains(w.Body.String(), `<form method="post">`)
}

// A browser sends Sec-Fetch-Site only to loopback and over TLS.
var readsOfBrowsers = []struct {
	what    string
	headers []string
	asked   bool
}{
	{"a link from a mail, also after a redirect", []string{"Accept", acceptsPages, "Sec-Fetch-Site", "none"}, true},
	{"a link on a page of this node", []string{"Accept", acceptsPages, "Sec-Fetch-Site", "same-origin"}, true},
	{"a link, by plain HTTP", []string{"Accept", acceptsPages}, true},
	{"a prefetch of the address bar", []string{"Accept", acceptsPages, "Sec-Fetch-Site", "none", "Sec-Purpose", "prefetch;prerender"}, true},
	{"a browser with another name", []string{"User-Agent", "curl/8.5.0", "Accept", acceptsPages, "Sec-Fetch-Site", "none"}, true},
	{"a link on another site", []string{"Accept", acceptsPages, "Sec-Fetch-Site", "cross-site"}, false},
	{"a link on another port", []string{"Accept", acceptsPages, "Sec-Fetch-Site", "same-site"}, false},
	{"an image on a page of this node", []string{"Accept", "image/*,*/*;q=0.8", "Sec-Fetch-Site", "same-origin"}, false},
	{"an image, by plain HTTP", []string{"Accept", "image/*,*/*;q=0.8", "Referer", ownPage + "/"}, false},
	{"a fetch without a referrer, by plain HTTP", []string{"Accept", "*/*"}, false},
	{"a fetch of this node's page, redirected back to it", []string{"User-Agent", "curl/8.5.0", "Origin", ownPage}, false},
	{"a fetch of another site", []string{"Accept", acceptsPages, "Origin", otherPage}, false},
}

func TestNoReadOfABrowserRunsAnAction(t *testing.T) {
	t.Parallel()
	a := newActor(t, access.Rules{})
	for _, path := range append(routesIn(t, "api.go"), "/new") {
		for _, c := range readsOfBrowsers {
			for _, method := range []string{"GET", "HEAD"} {
				w, acted := a.send(method, path+"?collection=pics&count=1", append([]string{"User-Agent", chromium}, c.headers...)...)
				isAction := slices.Contains([]string{"/col/delete", "/vol/grow", "/vol/vacuum"}, path)
				if acted || asks(w) != (isAction && c.asked && method == "GET") {
					t.Errorf("%s %s, %s: acted %v, %d %.200s", method, path, c.what, acted, w.Code, w.Body)
				}
				if isAction && method == "GET" && !c.asked && (w.Code != http.StatusUnauthorized || !strings.Contains(w.Body.String(), "use: curl")) {
					t.Errorf("%s, %s: %d %.200s", path, c.what, w.Code, w.Body)
				}
			}
		}
	}
}

func TestAnAdminsBrowserStillSeesWhatChangesNothing(t *testing.T) {
	t.Parallel()
	a := newActor(t, access.Rules{})
	for _, path := range append(routesIn(t, "api.go"), "/new") {
		w, _ := a.send("GET", path, "User-Agent", chromium, "Sec-Fetch-Site", "none")
		isAction := slices.Contains([]string{"/col/delete", "/vol/grow", "/vol/vacuum", "/new"}, path)
		if refused := w.Code == http.StatusUnauthorized; refused != isAction {
			t.Errorf("%s: %d %.200s", path, w.Code, w.Body)
		}
	}
}

func TestProgramsRunActionsByGet(t *testing.T) {
	t.Parallel()
	for _, headers := range [][]string{
		nil,
		{"User-Agent", "curl/8.5.0", "Accept", "*/*"},
		{"User-Agent", "Wget/1.21.4", "Accept", "*/*", "Referer", ownPage},
		{"User-Agent", "Go-http-client/1.1"},
		{"User-Agent", "python-requests/2.32.3", "Accept", "*/*"},
		{"User-Agent", "node", "Accept", "*/*", "Accept-Language", "*", "Sec-Fetch-Mode", "cors"},
		{"User-Agent", "Java/17.0.2", "Accept", "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2"},
		{"User-Agent", "Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1.19041.1"},
	} {
		a := newActor(t, access.Rules{})
		for target := range actions {
			if w, acted := a.send("GET", target, headers...); !acted || w.Code/100 != 2 || strings.Contains(w.Body.String(), "<html") {
				t.Errorf("%s with %q: acted %v, %d %.200s", target, headers, acted, w.Code, w.Body)
			}
		}
	}
}

func TestTheButtonWorksForWhoeverIsAsked(t *testing.T) {
	t.Parallel()
	keyed := access.Rules{WriteKey: []byte("write"), WriteLife: time.Hour, Proxied: true}
	token := strings.TrimPrefix(keyed.Token(access.AdminFileID, true), "Bearer ")
	s3Only := access.Rules{S3Only: true, AdminToken: "secret"}
	elsewhere := []netip.Prefix{netip.MustParsePrefix("10.9.9.9/32")}
	for _, c := range []struct {
		who     string
		rules   access.Rules
		query   string
		headers []string
		may     bool
	}{
		{"this host", access.Rules{}, "", nil, true},
		{"a token in the address", keyed, "&jwt=" + token, nil, true},
		{"a token in a cookie", keyed, "", []string{"Cookie", "AT=" + token}, true},
		{"no token", keyed, "", nil, false},
		{"signed in to a store with S3 alone", s3Only, "", []string{"Authorization", "Basic YW5uOnNlY3JldA=="}, true},
		{"not signed in there", s3Only, "", nil, false},
		{"not in access.allow", access.Rules{Allow: elsewhere}, "", nil, false},
		{"by a name that was pointed here", access.Rules{Names: []string{"weedd.example"}}, "", []string{"Host", "evil.example"}, false},
	} {
		for target, result := range actions {
			a, target := newActor(t, c.rules), target+c.query
			send := func(method string, more ...string) (*httptest.ResponseRecorder, bool) {
				return a.send(method, target, slices.Concat([]string{"User-Agent", chromium, "Accept", acceptsPages}, c.headers, more)...)
			}
			for _, site := range []string{"", "same-origin"} {
				if w, acted := send("GET", "Sec-Fetch-Site", site); acted || asks(w) != c.may || asks(w) && strings.Contains(w.Body.String(), token) {
					t.Errorf("%s, GET %s, site %q: acted %v, %d %.200s", c.who, target, site, acted, w.Code, w.Body)
				}
				if w, acted := send("POST", "Sec-Fetch-Site", site, "Origin", ownPage); acted != c.may || strings.Contains(w.Body.String(), "<h1>"+result) != c.may {
					t.Errorf("%s, POST %s, site %q: acted %v, %d %.200s", c.who, target, site, acted, w.Code, w.Body)
				}
			}
			for _, page := range []string{otherPage, "null", ""} {
				if _, acted := send("POST", "Origin", page); acted {
					t.Errorf("%s: the same form on the page %q has run %s", c.who, page, target)
				}
			}
		}
	}
}

func TestTheQuestionShowsTextAsTextAndCannotBeFramed(t *testing.T) {
	t.Parallel()
	w, _ := newActor(t, access.Rules{}).send("GET", "/col/delete?collection=%3Cscript%3Ea%E2%80%AEb&collection=unused&%3Cimg%3E=1", "User-Agent", chromium, "Accept", acceptsPages)
	page := w.Body.String()
	if !strings.Contains(page, `&lt;script&gt;a\u202eb`) || strings.Contains(page, "unused") || strings.Contains(page, "<img") {
		t.Errorf("the page:\n%s", page)
	}
	policy := w.Header().Get("Content-Security-Policy")
	for _, want := range []string{"default-src 'none'", "frame-ancestors 'none'", "form-action 'self'"} {
		if !strings.Contains(policy, want) {
			t.Errorf("the policy %q lacks %s", policy, want)
		}
	}
}
