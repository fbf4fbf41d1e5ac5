package gossip

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"weedd/volume/base/testkit"
	"weedd/volume/base/vnet"
	"weedd/volume/base/vnet/faultnet"
)

// public serves the public port of a master, and returns its URL with the host's name.
func public(t *testing.T, network vnet.Net, secure bool, serve http.HandlerFunc) (url string) {
	t.Helper()
	l, err := network.Listen("127.0.0.1:0", net.KeepAliveConfig{})
	if err != nil {
		t.Fatal(err)
	}
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: serve}}
	s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	if secure {
		s.StartTLS()
	} else {
		s.Start()
	}
	t.Cleanup(s.Close)
	return strings.Replace(s.URL, "127.0.0.1", "localhost", 1)
}

// Nodes are joined by names, of gossip ports and of masters. They are found again when the name
// moves to another host, or the public port to another process. A node recognises its own address
// in the list.
func TestNodesAreJoinedByNamesAndFoundAgain(t *testing.T) {
	t.Parallel()
	for name, list := range map[string]func(t *testing.T, host vnet.Net, now *atomic.Pointer[Mesh]) string{
		"gossip": func(_ *testing.T, _ vnet.Net, now *atomic.Pointer[Mesh]) string {
			_, port, _ := net.SplitHostPort(now.Load().addr())
			return "localhost:" + port
		},
		"http": func(t *testing.T, host vnet.Net, now *atomic.Pointer[Mesh]) string {
			return public(t, host, false, told(now))
		},
		"https": func(t *testing.T, host vnet.Net, now *atomic.Pointer[Mesh]) string {
			return public(t, host, true, told(now))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, network *faultnet.Network, host *faultnet.Host) {
				network.Host(netip.IPv6Loopback()) // it refuses
				var now atomic.Pointer[Mesh]
				lookup := func(context.Context, string) ([]netip.Addr, error) { // nobody answers at ::1
					ip := netip.MustParseAddr("127.0.0.1")
					if at, err := netip.ParseAddrPort(now.Load().addr()); err == nil && name == "gossip" {
						ip = at.Addr()
					}
					return []netip.Addr{netip.IPv6Loopback(), ip}, nil
				}
				a := open(t, Options{Net: host, Self: node(1), lookup: lookup})
				now.Store(a)
				join := []string{list(t, host, &now)}
				a.SetJoin(join)
				testkit.AwaitTrue(t, "it knows its own address", func() bool { return !a.JoinsOthers() })
				b := open(t, Options{Net: host, Self: node(2), Join: join, lookup: lookup})
				sees(t, b, 1, 2)
				if !b.JoinsOthers() {
					t.Error("another node is taken for this one")
				}
				_, port, _ := net.SplitHostPort(a.addr())
				now.Store(open(t, Options{Net: network.Host(netip.MustParseAddr("127.0.0.2")), Self: node(3), Bind: "127.0.0.2:" + port}))
				if err := a.Close(); err != nil {
					t.Fatal(err)
				}
				sees(t, b, 2, 3)
			})
		})
	}
}

// told answers like the public port of a master that is asked for its gossip address.
func told(now *atomic.Pointer[Mesh]) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if m := now.Load(); r.URL.Path == "/cluster/gossip" {
			_ = json.NewEncoder(w).Encode(map[string]any{"gossip": m.addr(), "node": m.opts.Self.ID, "more": 1})
		}
	}
}

func TestWhatIsNoMasterIsNamedOnce(t *testing.T) {
	t.Parallel()
	answer := func(status int, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Server", "SeaweedFS 30GB 4.44")
			w.WriteHeader(status)
			_, _ = w.Write([]byte(body))
		}
	}
	for name, test := range map[string]struct {
		secure bool
		write  string // the scheme, if it is not the one of the port
		serve  http.HandlerFunc
		want   string
	}{
		"a master of SeaweedFS": {serve: answer(404, "404 page not found"), want: "SeaweedFS 30GB 4.44 404 Not Found"},
		"a web server":          {serve: answer(200, "<html>"), want: "http://HOST:PORT"},
		"JSON of something":     {serve: answer(200, `{"gossip":"x"}`), want: "http://HOST:PORT"},
		"a redirect":            {serve: http.RedirectHandler("http://192.0.2.1/", http.StatusFound).ServeHTTP, want: "302 Found"},
		"a port of gossip":      {serve: func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, want: "does not speak HTTP"},
		"no TLS":                {write: "https", serve: answer(200, ""), want: "write http://"},
		"TLS":                   {write: "http", secure: true, serve: answer(200, ""), want: "write https://"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, out := public(t, vnet.OS{}, test.secure, test.serve), new(syncBuffer)
			if _, rest, _ := strings.Cut(url, ":"); test.write != "" {
				url = test.write + ":" + rest
			}
			m := open(t, Options{Self: node(1), Join: []string{url}, Log: slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelWarn}))})
			for range 3 {
				if _, err := m.resolveJoin(t.Context(), url); err == nil {
					t.Error("taken for a master")
				}
			}
			if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, test.want) || !strings.Contains(got, url) {
				t.Errorf("said %s", got)
			}
		})
	}
}

// A host with the key disks keeps its port open while it has no master, and closes each connection.
func TestAPortAtWhichAMasterHasAnsweredIsNotCalledWrongForClosing(t *testing.T) {
	t.Parallel()
	var isGone atomic.Bool
	url, out := public(t, vnet.OS{}, false, func(w http.ResponseWriter, _ *http.Request) {
		if isGone.Load() {
			panic(http.ErrAbortHandler)
		}
		_, _ = w.Write([]byte(`{"gossip":"127.0.0.1:1","node":"n"}`))
	}), new(syncBuffer)
	m := open(t, Options{Self: node(1), Log: slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	if _, err := m.resolveJoin(t.Context(), url); err != nil {
		t.Fatal(err)
	}
	isGone.Store(true)
	if _, err := m.resolveJoin(t.Context(), url); err == nil || out.String() != "" {
		t.Errorf("got %v, and the log has %q", err, out.String())
	}
}

// Daemons that start together open their public ports before they serve them. Nobody waits for
// that.
func TestNobodyWaitsForPortsThatDoNotAnswerYet(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	url := "http://" + l.Addr().String()
	m := open(t, Options{Self: node(1), Join: []string{url}})
	m.mu.Lock()
	asking := m.trying[url]
	m.mu.Unlock()
	if !asking {
		t.Error("opened when the port had been given up")
	}
	if !m.JoinsOthers() {
		t.Error("a node that has not answered is no other")
	}
}
