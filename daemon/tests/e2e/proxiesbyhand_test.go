//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pelletier/go-toml/v2"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/access/signature"
	"weedd/volume/base/testkit"
)

func pageByHand(t *testing.T) string {
	return string(must(os.ReadFile("../../docs/guide/INSTALL-BY-HAND.md"))(t))
}

// asOnThePage returns the example after the sed of INSTALL-BY-HAND.md, without the arguments in leftOut.
func (p proxy) asOnThePage(t *testing.T, leftOut ...string) string {
	command := regexp.MustCompile(`(?m)^(sed .*) /usr/share/weedd/examples/haproxy.cfg >>`).FindStringSubmatch(pageByHand(t))
	if command == nil {
		t.Fatal("the page has no sed for the example")
	}
	for _, argument := range leftOut {
		command[1] = edited(t, command[1], argument, "")
	}
	return mustRun(t, "sh", "-c", command[1]+` "$0"`, p.example())
}

// configureByHand gives the nodes all the TOML of INSTALL-BY-HAND.md, in its order.
func configureByHand(t *testing.T, nodes [3]*node, id identity) {
	for _, n := range nodes {
		disk := filepath.Join(filepath.Dir(n.data), "disk")
		page := edited(t, pageByHand(t), `address = "`+hosts[0], `address = "`+n.addr, "192.168.100.44", proxyHost, "/srv/data/weedd", disk,
			"/etc/weedd/cluster.key", filepath.Join(filepath.Dir(n.config), "cluster.key"), "/etc/weedd/public.pem", id.certificate, "/etc/weedd/public.key", id.key)
		for i, host := range hosts {
			page = edited(t, page, `"`+host+`"`, `"`+nodes[i].addr+`"`)
		}
		settings := map[string]any{"data": n.data}
		for _, block := range regexp.MustCompile("(?s)```toml\n(.*?)```").FindAllStringSubmatch(page, -1) {
			var added map[string]any
			if err := toml.Unmarshal([]byte(block[1]), &added); err != nil {
				t.Fatal(err)
			}
			for name, value := range added {
				if section, ok := settings[name].(map[string]any); ok {
					maps.Copy(section, value.(map[string]any))
				} else {
					settings[name] = value
				}
			}
		}
		if err := os.Mkdir(disk, 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(n.config, must(toml.Marshal(settings))(t), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// wholeByHand waits as the page does, and returns the status. The nodes have TLS, and serve only S3 to strangers.
func wholeByHand(t *testing.T, n *node) (v cluster.View) {
	t.Helper()
	code, out, errOut := tool(t, n.binary, "status", "--whole", "--wait", "2m", "--json", "--master", n.master())
	if err := json.Unmarshal([]byte(out), &v); err != nil || code != 0 {
		t.Fatalf("status: exit code %d, %v\n%s%s", code, err, out, errOut)
	}
	return v
}

// proxiesByHand follows INSTALL-BY-HAND.md to its end, with all proxies in front of one cluster. Then it
// restarts each node under load, and kills the leader.
func proxiesByHand(t *testing.T, binary string) {
	proxies := []proxy{haproxy, nginx, caddy}
	for _, p := range proxies {
		p.require(t)
	}
	nodes := threeHosts(t, binary)
	id := newIdentity(t, nodes)
	configureByHand(t, nodes, id)
	for _, n := range nodes {
		n.start()
	}
	wholeByHand(t, nodes[0])
	var key signature.Signer
	code, out, errOut := tool(t, binary, "s3", "key", "add", "test", "--master", nodes[0].master())
	if _, err := fmt.Sscanf(out, "export AWS_ACCESS_KEY_ID=%s\nexport AWS_SECRET_ACCESS_KEY=%s\n", &key.AccessKey, &key.Secret); err != nil {
		t.Fatalf("s3 key add: exit code %d, %v\n%s%s", code, err, out, errOut)
	}

	var loads []*proxyLoad
	for i, p := range proxies {
		running := p.run(t, p.asOnThePage(t), nodes[i].addr+"0", nodes, id)
		t.Run(p.command[0]+" changes nothing", func(t *testing.T) {
			p.changesNothing(t, running.connect(t, secureURL, key), running.bypass(t, secureURL, key, nodes[i]))
		})
		if p.file == haproxy.file {
			browser := running.connect(t, "https://"+s3Domain+":9001", key)
			if r, err := browser.do(browser.request(http.MethodGet, "/ui/files", "")); r.status != http.StatusOK {
				t.Errorf("the console: %d %.200s %v", r.status, r.body, err)
			}
		}
		loads = append(loads, &proxyLoad{t: t, bucket: "/" + p.command[0], client: running.connect(t, secureURL, key)})
	}
	for _, l := range loads {
		if r, err := l.client.send(http.MethodPut, l.bucket, ""); r.status != http.StatusOK {
			t.Fatalf("PUT %s: %v, %v", l.bucket, r, err)
		}
	}
	underLoad := func(fault func()) {
		ctx, cancel := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		defer clients.Wait()
		defer cancel()
		for _, l := range loads {
			clients.Go(func() { l.run(ctx) })
		}
		awaitWrites(t, loads)
		fault()
		awaitWrites(t, loads)
	}

	var v cluster.View
	underLoad(func() {
		for _, n := range nodes {
			stop(t, n)
			n.start()
			v = wholeByHand(t, n)
		}
	})
	for _, l := range loads {
		if len(l.failedWrites) > 0 {
			t.Errorf("%s: restarts cost writes: %q", l.bucket, l.failedWrites)
		}
	}

	leader := slices.IndexFunc(nodes[:], func(n *node) bool { return n.master() == v.Leader.Address })
	underLoad(nodes[leader].kill)
	for _, l := range loads {
		t.Logf("%s: %d writes succeeded, and the leader's death cost these: %q", l.bucket, l.written.Load(), l.failedWrites)
	}
	stop(t, slices.Delete(nodes[:], leader, leader+1)...)
}

// proxyLoad writes new objects through a proxy, and reads each back. No read may fail.
type proxyLoad struct {
	t      *testing.T
	bucket string // its path
	client *wireClient

	objects      int
	written      atomic.Int64
	failedWrites []string
}

func (l *proxyLoad) run(ctx context.Context) {
	pace := time.NewTicker(50 * time.Millisecond) // other tests need the processors, too
	defer pace.Stop()
	for ; ctx.Err() == nil; <-pace.C {
		l.objects++
		path := fmt.Sprint(l.bucket, "/", l.objects)
		put, err := l.client.send(http.MethodPut, path, path)
		if put.status == http.StatusOK {
			l.written.Add(1)
		} else {
			l.failedWrites = append(l.failedWrites, fmt.Sprint(put.status, " ", err))
		}
		got, err := l.client.send(http.MethodGet, path, "")
		neverWritten := put.status != http.StatusOK && got.status == http.StatusNotFound
		if got.body != path && !neverWritten {
			l.t.Errorf("GET %s after a PUT with the status %d: %d %.200s %v", path, put.status, got.status, got.body, err)
		}
	}
}

// awaitWrites waits until each load has been at every master several times.
func awaitWrites(t *testing.T, loads []*proxyLoad) {
	goals := map[*proxyLoad]int64{}
	for _, l := range loads {
		goals[l] = l.written.Load() + 12
	}
	for l, goal := range goals {
		testkit.AwaitTrue(t, "writes succeed in "+l.bucket, func() bool { return l.written.Load() >= goal })
	}
}

// mockMasters stand for three masters with TLS. They are always healthy.
type mockMasters struct {
	nodes [3]*node // only their addresses
	id    identity

	mu   sync.Mutex
	used map[net.Conn]bool // the connections that have carried requests
}

// connectionKey finds a request's connection in its context. The proxy's port does not tell connections
// apart, since the kernel gives out one port for connections to different masters.
type connectionKey struct{}

// startMockMasters answers /limited with 503, as for a key at its request limit. The first
// master holds /held, as when it is cut off from the others.
func startMockMasters(t *testing.T) *mockMasters {
	m, network := &mockMasters{used: map[net.Conn]bool{}}, newNetwork()
	for i := range m.nodes {
		m.nodes[i] = &node{addr: fmt.Sprint(network, i+1)}
	}
	m.id = newIdentity(t, m.nodes)
	for i, n := range m.nodes {
		server := &httptest.Server{
			Listener: must(net.Listen("tcp", n.addr+":9000"))(t),
			TLS:      &tls.Config{Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(m.id.certificate, m.id.key))(t)}},
			Config:   &http.Server{Handler: m.handler(i == 0), ErrorLog: log.New(io.Discard, "", 0)},
		}
		server.Config.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connectionKey{}, c)
		}
		server.StartTLS()
		t.Cleanup(server.Close)
	}
	return m
}

func (m *mockMasters) handler(cutOff bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // the proxy tells of errors
		switch {
		case r.URL.Path == "/_health":
		case r.URL.Path == "/limited":
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Path == "/held" && cutOff:
			select {
			case <-r.Context().Done():
			case <-time.After(config.Default().Limits.Hold):
			}
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			m.mu.Lock()
			defer m.mu.Unlock()
			m.used[r.Context().Value(connectionKey{}).(net.Conn)] = true
		}
	}
}

// connectionsFor returns over how many connections the masters get so many requests.
func (m *mockMasters) connectionsFor(t *testing.T, c *wireClient, method string, requests int) int {
	for range requests {
		if r, err := c.send(method, "/object", ""); r.status != http.StatusOK {
			t.Fatalf("%s: %v, %v", method, r, err)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	defer clear(m.used)
	return len(m.used)
}

// proxiesBeforeMocks checks what only masters can see of a proxy, and what real ones take long to show.
func proxiesBeforeMocks(t *testing.T, _ string) {
	t.Parallel()
	const requests = 60
	eachProxy(t, func(t *testing.T, p proxy) {
		m := startMockMasters(t)
		connect := func(config string, n int) *wireClient {
			return p.run(t, config, m.nodes[n].addr+"0", m.nodes, m.id).connect(t, plainURL, signature.Signer{})
		}

		wrongName := edited(t, p.asOnThePage(t), "s3.example.org", "not.this.s3.example.org")
		c := p.launch(t, wrongName, m.nodes[2].addr+"0", m.nodes, m.id).connect(t, plainURL, signature.Signer{})
		testkit.Await(t, "the proxy answers", func() error {
			r, err := c.send(http.MethodGet, "/object", "")
			if r.status == http.StatusOK {
				t.Error("the proxy accepts a certificate without the name")
			}
			return err
		})

		// A connection for each write is what lets masters stop without a delay.
		c = connect(p.asOnThePage(t, "-e '/# until stop_delay/d'"), 0)
		if got := m.connectionsFor(t, c, http.MethodPut, requests); got != requests {
			t.Errorf("before s3.stop_delay, %d writes shared %d connections", requests, got)
		}
		c = connect(p.asOnThePage(t), 1)
		for _, method := range []string{http.MethodGet, http.MethodPut} {
			if got := m.connectionsFor(t, c, method, requests); got > requests/3 {
				t.Errorf("%d of %s needed %d connections", requests, method, got)
			}
		}

		for range 2 * len(m.nodes) {
			if r, err := c.send(http.MethodGet, "/limited", ""); r.status != http.StatusServiceUnavailable || r.body != "" {
				t.Errorf("a request over its limit got %v, %v", r, err)
			}
		}
		m.connectionsFor(t, c, http.MethodPut, len(m.nodes)) // others are still served

		if strings.Contains(p.asOnThePage(t), "/_health") {
			return // then checks take a master out that is cut off
		}
		for range m.nodes {
			if r, err := c.send(http.MethodGet, "/held", ""); r.status != http.StatusOK {
				t.Errorf("while a master is cut off, a read got %v, %v", r, err)
			}
		}
	})
}
