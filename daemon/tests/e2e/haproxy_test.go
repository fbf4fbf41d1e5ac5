//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/daemon/probe"
	"weedd/volume/testkit"
)

// balancer runs HAProxy with the packaged configuration in front of three nodes.
func balancer(t *testing.T, binary string) {
	if _, err := exec.LookPath("haproxy"); err != nil {
		notChecked(t, "the configuration for HAProxy: haproxy is not installed")
	}
	t.Parallel()
	nodes := threeHosts(t, binary)
	key := startWithS3(t, nodes, "WEEDD_S3_DOMAINS="+balancedDomain)
	transport := &http.Transport{ExpectContinueTimeout: testkit.Timeout}
	defer transport.CloseIdleConnections()
	b := &balanced{t: t, url: startHAProxy(t, nodes), client: probe.Signing(&http.Client{Transport: transport, Timeout: 2 * time.Minute}, key)}
	b.want(http.StatusOK, b.request(http.MethodPut, "/photos", nil))

	b.keepsHostAndPath()
	large := bytes.Repeat([]byte("0123456789abcdef"), 2<<20)
	b.want(http.StatusOK, b.request(http.MethodPut, "/photos/large", bytes.NewReader(large)))
	if got := b.want(http.StatusOK, b.request(http.MethodGet, "/photos/large", nil)); got != string(large) {
		t.Errorf("read %d other bytes than the %d that were stored", len(got), len(large))
	}
	b.outlives(nodes[0])
	stop(t, nodes[1:]...)
}

// balancedDomain is only ever sent as a header.
const balancedDomain = "s3.balancer.test"

// startHAProxy changes only the addresses in the file, and returns the balancer's URL.
func startHAProxy(t *testing.T, nodes [3]*node) string {
	text, err := os.ReadFile("../../../packaging/haproxy/weedd.cfg")
	if err != nil {
		t.Fatal(err)
	}
	address, dir := nodes[0].addr+"0:9080", t.TempDir()
	replace := []string{"bind :80\n", "bind " + address + "\n", "bind :9001\n", "bind " + nodes[0].addr + "0:9001\n"}
	for i, host := range hosts {
		replace = append(replace, host+":", nodes[i].addr+":")
	}
	config := strings.NewReplacer(replace...).Replace(string(text))
	if strings.Contains(config, "192.168.") || !strings.Contains(config, address) {
		t.Fatalf("not all addresses were replaced:\n%s", config)
	}
	file := filepath.Join(dir, "haproxy.cfg")
	if err := os.WriteFile(file, []byte("global\n    maxconn 100\n    log stderr local0\n"+config), 0o600); err != nil {
		t.Fatal(err)
	}
	haproxy := &testkit.Process{Command: []string{"haproxy", "-db", "-dW", "-f", file}, LogFile: filepath.Join(dir, "haproxy.log")}
	haproxy.Start(t)
	testkit.Await(t, "HAProxy answers", func() error {
		if err := haproxy.Ended(); err != nil {
			t.Fatal(err)
		}
		return getOK("http://" + address + "/_health")
	})
	return "http://" + address
}

// balanced is a client of the balancer that repeats no request.
type balanced struct {
	t      *testing.T
	url    string
	client *http.Client
}

func (b *balanced) request(method, path string, body io.Reader) *http.Request {
	req, err := http.NewRequest(method, b.url+path, body)
	if err != nil {
		panic(err) // the test's own path is wrong
	}
	req.Close = true // net/http repeats a GET that fails on a kept connection
	return req
}

// send returns the status 0 if there is no response.
func (b *balanced) send(req *http.Request) (status int, body string) {
	resp, err := b.client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}

func (b *balanced) want(status int, req *http.Request) string {
	b.t.Helper()
	got, body := b.send(req)
	if got != status {
		b.t.Errorf("%s %s: %d %.300s; want %d", req.Method, req.URL, got, body, status)
	}
	return body
}

func (b *balanced) keepsHostAndPath() {
	const key = "/a//./../b%20c%2B%25%3F%C3%A4"
	b.want(http.StatusOK, b.request(http.MethodPut, "/photos"+key, strings.NewReader("odd")))
	byHost := b.request(http.MethodGet, key, nil)
	byHost.Host = "photos." + balancedDomain
	if got := b.want(http.StatusOK, byHost); got != "odd" {
		b.t.Errorf("read %q with the bucket in the host", got)
	}

	// The master answers although the body never comes, so the balancer does not wait for it.
	never, end := io.Pipe()
	defer end.Close()
	huge := b.request(http.MethodPut, "/no-such-bucket/key", never)
	huge.ContentLength = 5 << 30
	huge.Header.Set("Expect", "100-continue")
	b.want(http.StatusNotFound, huge)
}

// outlives kills a node while each has an upload and a read in progress.
func (b *balanced) outlives(victim *node) {
	const half = "half of an object"
	var requests sync.WaitGroup
	var bodies [3]*io.PipeWriter
	var statuses [3]int
	for i := range bodies {
		var body io.Reader
		body, bodies[i] = io.Pipe()
		req := b.request(http.MethodPut, fmt.Sprint("/photos/", i), body)
		req.ContentLength = 2 * int64(len(half))
		req.Header.Set("Expect", "100-continue")
		requests.Go(func() { statuses[i], _ = b.send(req) })
		_, _ = io.WriteString(bodies[i], half) // returns when a master has asked for the body; the status tells of errors
	}
	if err := frozen(b.t.Context(), victim); err != nil {
		b.t.Fatal(err)
	}
	answered := make(chan struct{}, 3)
	for range cap(answered) {
		requests.Go(func() {
			b.want(http.StatusOK, b.request(http.MethodGet, "/photos?list-type=2", nil))
			answered <- struct{}{}
		})
	}
	<-answered
	<-answered // the third waits at the frozen node
	victim.kill()
	for _, body := range bodies {
		_, _ = io.WriteString(body, half)
		body.Close()
	}
	requests.Wait()

	b.t.Logf("the uploads got %v", statuses)
	failed := 0
	for i, status := range statuses {
		path := fmt.Sprint("/photos/", i)
		if status != http.StatusOK {
			failed++
			b.want(http.StatusNotFound, b.request(http.MethodGet, path, nil))
		} else if got := b.want(http.StatusOK, b.request(http.MethodGet, path, nil)); got != half+half {
			b.t.Errorf("%s was acknowledged, and is %q", path, got)
		}
		for range 2 { // HAProxy may not know yet that the node is gone
			b.want(http.StatusOK, b.request(http.MethodPut, path, strings.NewReader("again")))
		}
	}
	if failed == len(statuses) {
		b.t.Error("the uploads at the other nodes have failed, too")
	}
}
