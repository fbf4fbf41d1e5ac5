package masterhttp_test

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"weedd/cluster/master/mastertest"
	"weedd/cluster/masterhttp"
	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/admin/s3backup"
	s3blobs "weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/volume"
	"weedd/volume/bulk/bulkhttp"
	"weedd/volume/volumehttp"
	"weedd/volume/web"
	"weedd/volume/web/access"
)

// This test checks the table in daemon/docs/reference/SECURITY.md that says who may do what. Each of its
// callers sends each of its requests, with each kind of token, to the APIs of both roles. A route
// missing in the table also fails.
func TestWhoMayDoWhat(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile("../../daemon/docs/reference/SECURITY.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(b), "\n## Who may do what\n")
	section, _, _ = strings.Cut(section, "\n## ")
	w := newWalk(t)
	for line := range strings.Lines(section) {
		if cells := strings.Split(line, "|"); len(cells) > 3 && w.apis[strings.TrimSpace(cells[1])] != nil {
			w.row(strings.TrimSpace(cells[1]), cells[2], line)
		}
	}
	for role, file := range map[string]string{"master": "api.go", "volume": "../../volume/volumehttp/routes.go"} {
		for _, path := range routesIn(t, file) {
			for _, method := range methods {
				if !w.walked[role+method+path] && w.send(role, shipped, others, "", "", method, path, "") != noRoute {
					t.Errorf("%s %s at the %s role is not in the table", method, path, role)
				}
			}
		}
	}
}

const fileInTable = "3,01637037d6"

var methods = []string{"GET", "HEAD", "POST", "PUT", "DELETE"}

// Two settings of [access]: nothing, and everything.
const (
	shipped = iota
	closed
)

// Addresses of callers, named after the lists that contain them.
const (
	others   = "10.5.0.1"
	inWatch  = "10.3.0.1"
	inAllow  = "10.1.0.1"
	inAdmin  = "10.2.0.1"
	thisHost = "127.0.0.1"
	inBoth   = "10.1.9.9"
)

const (
	listedPage = "https://app.example"
	otherPage  = "https://evil.example"
)

type walk struct {
	*testing.T
	apis   map[string][]http.Handler // by role and settings
	access access.Rules
	walked map[string]bool // role, method and path
}

func newWalk(t *testing.T) *walk {
	w := &walk{T: t, apis: map[string][]http.Handler{}, walked: map[string]bool{}}
	for settings := range closed + 1 {
		a, origins := access.Rules{Names: []string{"weedd.example"}}, access.Origins(nil)
		if settings == closed {
			nets := func(list ...string) (out []netip.Prefix) {
				for _, s := range list {
					out = append(out, netip.MustParsePrefix(s))
				}
				return out
			}
			a.WriteKey, a.ReadKey, a.WriteLife = []byte("write"), []byte("read"), time.Hour
			a.Allow, a.Admin, a.Monitor = nets("10.1.0.0/16"), nets(inAdmin+"/32", inBoth+"/32"), nets("10.3.0.0/16")
			w.access, origins = a, access.Origins{listedPage}
		}
		c := mastertest.New(mastertest.Node("a", "dc1", "r1"))
		for range 3 {
			c.Make(volume.Spec{}, "a")
		}
		o := options(t, c, &group{c, "m1:9333", []string{"m1:9333"}})
		o.Access, o.Origins, o.Metrics = a, origins, web.Favicon
		o.S3 = s3Routes()
		o.TestAlerts = func(http.ResponseWriter, *http.Request) error { return nil }
		vol := volumehttp.New(volumehttp.Options{Blobs: blobs{c}, Log: slog.New(slog.DiscardHandler), Access: a, Origins: origins, Metrics: o.Metrics, Scrub: scrubber{}})
		t.Cleanup(func() {
			if err := vol.Close(); err != nil {
				t.Errorf("close: %v", err)
			}
		})
		for role, h := range map[string]http.Handler{"master": masterhttp.New(o).Handler(), "volume": vol.Handler(), "public": vol.PublicHandler()} {
			w.apis[role] = append(w.apis[role], h)
		}
	}
	return w
}

// s3Routes returns the routes that the daemon adds for S3.
func s3Routes() []web.Route {
	store := metatest.New()
	backups := new(admincall.Master).Routes(bulkhttp.Handler{Log: slog.New(slog.DiscardHandler)}, s3backup.Calls)
	metadata := s3admin.Audited{Store: store, Note: func(context.Context, string) {}}
	o := s3admin.Options{Metadata: metadata, Blobs: func() s3blobs.Store { return nil }, Masters: noMasters{}, Issuers: &issuer.Set{}, Now: time.Now}
	return append(s3admin.Routes(o), backups...)
}

// noMasters is asked for encryption keys, and has none.
type noMasters struct{ s3admin.Masters }

func (noMasters) AskForKeys(context.Context) []s3admin.MasterKeys { return nil }

func (noMasters) AskForSignIns(context.Context) []s3admin.MasterSignIns { return nil }

type scrubber struct{}

func (scrubber) Scrub(...volume.ID) (int, error) { return 0, nil }
func (scrubber) ScrubProgress() any              { return nil }
func (scrubber) HostDisks() string               { return "" }

// outcome is whether a request was allowed.
type outcome int

const (
	may outcome = iota
	mayNot
	noRoute // there is no such route
)

// send sends a request from an address, with the named tokens, and from a web page if page is set.
func (w *walk) send(role string, settings int, from, tokens, page, method, path, body string) outcome {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.RemoteAddr, r.Host = from+":5", "10.0.0.1:9333"
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	for i, name := range strings.Fields(tokens) {
		fid := fileInTable
		if name == "`*`" {
			fid = access.AdminFileID
		}
		if value := w.access.Token(fid, name != "read"); i == 0 {
			r.Header.Set("Authorization", value)
		} else {
			r.AddCookie(&http.Cookie{Name: "AT", Value: strings.TrimPrefix(value, "Bearer ")})
		}
	}
	if page != "" {
		r.Header.Set("User-Agent", "Mozilla/5.0")
		r.Header.Set("Sec-Fetch-Site", "cross-site")
		r.Header.Set("Origin", page)
	}
	answer := httptest.NewRecorder()
	w.apis[role][settings].ServeHTTP(answer, r)
	text := answer.Body.String()
	switch {
	case answer.Code == http.StatusUnauthorized, strings.Contains(text, `"status":401`): // for one of many files
		return mayNot
	case answer.Code == http.StatusBadRequest && strings.Contains(text, "shows no page"):
		return mayNot
	case answer.Code == http.StatusMethodNotAllowed, answer.Code == http.StatusNotFound && strings.HasPrefix(text, "404 page"),
		answer.Code == http.StatusBadRequest && role != "master" && r.URL.Path != "/"+fileInTable && (text == "" || strings.Contains(text, "no such path")):
		return noRoute
	case answer.Code == http.StatusInternalServerError && strings.Contains(text, "internal error"):
		w.Errorf("%s %s at %s: %s", method, path, role, text)
	}
	return may
}

var request = regexp.MustCompile("`([A-Z ]*)(/[^ `]*) ?([^`]*)`")

// row checks one line of the table. All requests in a row have the same rights. A request without
// methods stands for all methods of the route.
func (w *walk) row(role, requests, line string) {
	found := request.FindAllStringSubmatch(requests, -1)
	if len(found) == 0 {
		w.Errorf("no request in %s", line)
	}
	for _, m := range found {
		names, path, body := strings.Fields(m[1]), m[2], m[3]
		some := len(names) > 0
		if !some {
			names = methods
		}
		there := false
		for _, method := range names {
			bare, _, _ := strings.Cut(path, "?")
			w.walked[role+method+bare] = true
			switch w.send(role, shipped, thisHost, "", "", method, path, body) {
			case noRoute:
				if !some {
					continue
				}
				if role != "public" {
					w.Errorf("%s has no %s %s", role, method, path)
				}
			case mayNot:
				if role != "public" {
					w.Errorf("%s %s at %s: refused to this host, with nothing set", method, path, role)
				}
			}
			there = true
			want := fmt.Sprintf("| %s |%s|%s\n", role, requests, w.cells(role, method, path, body))
			if line != want {
				w.Errorf("%s %s: the table says\n%swhere this is so:\n%s", method, path, line, want)
			}
		}
		if !there {
			w.Errorf("%s has no %s", role, path)
		}
	}
}

// cells returns the cells that the row of a request should have.
func (w *walk) cells(role, method, path, body string) string {
	yes := func(o outcome) string {
		if o == may {
			return "yes"
		}
		return "no"
	}
	cells := []string{
		yes(w.send(role, shipped, others, "", "", method, path, body)),
		yes(w.send(role, shipped, thisHost, "", otherPage, method, path, body)),
	}
	for _, from := range []string{others, inWatch, inAllow, inAdmin, inBoth} {
		cells = append(cells, w.tokens(role, from, "", method, path, body))
	}
	if host := w.tokens(role, thisHost, "", method, path, body); host != cells[5] {
		w.Errorf("%s %s at %s: this host %q, in admin %q", method, path, role, host, cells[5])
	}
	page := "yes"
	if w.tokens(role, inBoth, otherPage, method, path, body) == "no" {
		page = "listed"
		if w.tokens(role, inBoth, listedPage, method, path, body) == "no" {
			page = "no"
		}
	}
	return " " + strings.Join(append(cells, page), " | ") + " |"
}

// tokens returns which tokens let a caller send a request where everything is set: "yes" if none
// is needed, "no" if none helps.
func (w *walk) tokens(role, from, page, method, path, body string) string {
	var good []string
	for _, tokens := range []string{"", "read", "write", "`*`", "read write"} {
		if w.send(role, closed, from, tokens, page, method, path, body) != may {
			continue
		}
		if tokens == "" {
			return "yes"
		}
		if len(good) == 0 || !strings.Contains(tokens, " ") {
			good = append(good, strings.Replace(tokens, " ", " and ", 1))
		}
	}
	if len(good) == 0 {
		return "no"
	}
	return strings.Join(good, ", ")
}

var parameters = strings.NewReplacer(":fid", fileInTable, ":node", "NODE", ":volume", "3", ":call", "CALL", ":asset", "main.js")

// routesIn lists the paths in the functions route and routeFiles of a source file, with the
// table's examples in place of parameters. Volume servers have no fixed paths for files,
// because they parse them.
func routesIn(t *testing.T, file string) (paths []string) {
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	if file != "api.go" {
		apart := "/" + strings.Replace(fileInTable, ",", "/", 1)
		paths = []string{"/" + fileInTable, apart, apart + "/a.jpg"}
	} else {
		console, err := parser.ParseFile(token.NewFileSet(), "console.go", nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		f.Decls = append(f.Decls, console.Decls...)
		for _, route := range s3Routes() {
			paths = append(paths, route.Path)
		}
		paths = slices.Compact(paths)
	}
	for _, d := range f.Decls {
		fn, ok := d.(*ast.FuncDecl)
		if !ok || !strings.HasPrefix(fn.Name.Name, "route") {
			continue
		}
		ast.Inspect(fn, func(n ast.Node) bool {
			if lit, ok := n.(*ast.BasicLit); ok && strings.HasPrefix(lit.Value, `"/`) {
				path, _ := strconv.Unquote(lit.Value)
				path = parameters.Replace(path)
				if !slices.Contains(paths, path) {
					paths = append(paths, path)
				}
			}
			return true
		})
	}
	if len(paths) < 8 {
		t.Errorf("only %q found in %s", paths, file)
	}
	return paths
}
