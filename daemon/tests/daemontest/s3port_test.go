package daemontest_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/daemon/config"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api"
	"weedd/daemon/tests/daemontest"
)

// portClient sends requests to S3 ports, and fails the test for any status but the expected one.
type portClient struct {
	t   *testing.T
	key signature.Signer
}

func (p portClient) expect(want int, n *daemontest.Node, method, target string, body []byte) []byte {
	p.t.Helper()
	status, answer, err := n.S3(p.key, method, target, body)
	if err != nil || status != want {
		p.t.Fatalf("%s %s: %d %.500s %v, want %d", method, target, status, answer, err, want)
	}
	return answer
}

func TestS3ThroughThreeNodes(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, daemontest.WithS3, twoCopies)
		p := portClient{t, c.AddS3Key("app")}
		p.expect(200, c.Nodes[0], "PUT", "/photos", nil)
		// The lane answers the first two, and net/http the others.
		objects := map[string][]byte{"empty": {}, "a//b/../c": []byte("small"), "a%20b": []byte("escaped"), "large": bytes.Repeat([]byte("0123456789"), 40_000)}
		for i, key := range []string{"empty", "a//b/../c", "a%20b", "large"} {
			p.expect(200, c.Nodes[i%3], "PUT", "/photos/"+key, objects[key])
			for _, n := range c.Nodes {
				if got := p.expect(200, n, "GET", "/photos/"+key, nil); !bytes.Equal(got, objects[key]) {
					t.Errorf("%s holds %.20q", key, got)
				}
				if got := p.expect(200, n, "GET", "/photos?list-type=2&encoding-type=url", nil); !bytes.Contains(got, []byte("<Key>"+key+"</Key>")) {
					t.Errorf("%s is not in %s", key, got)
				}
			}
		}

		// A node that is cut off leaves the balancer. It holds as many requests as its limit says.
		alone := c.Nodes[2]
		p.expect(200, alone, "GET", api.HealthPath, nil)
		alone.Reload(func(cfg *config.Config) { cfg.Limits.HeldRequests = 1 })
		alone.Isolate()
		p.expect(503, alone, "GET", api.HealthPath, nil)
		var held sync.WaitGroup
		defer held.Wait()
		held.Go(func() {
			if _, answer, err := alone.S3(p.key, "GET", "/photos", nil); !bytes.Contains(answer, []byte("ServiceUnavailable")) {
				t.Errorf("the held request got %s, %v", answer, err)
			}
		})
		time.Sleep(time.Second)
		if got := p.expect(503, alone, "GET", "/photos", nil); !bytes.Contains(got, []byte("SlowDown")) {
			t.Errorf("the next got %s", got)
		}
		p.expect(200, c.Nodes[0], "GET", api.HealthPath, nil)
		p.expect(200, c.Nodes[0], "GET", "/photos/large", nil)
	})
}

// beginUpload sends the head of an upload that waits for "100 Continue". next returns the status of
// the next response.
func beginUpload(t *testing.T, c *daemontest.Cluster, key signature.Signer, target string, size int) (conn net.Conn, next func() int) {
	t.Helper()
	req := c.Nodes[0].S3Request(key, "PUT", target, nil)
	conn, err := c.Dial(t.Context(), "tcp", req.Host)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	var head strings.Builder
	req.Header.Write(&head)
	fmt.Fprintf(conn, "PUT %s HTTP/1.1\r\nHost: %s\r\nExpect: 100-continue\r\nContent-Length: %d\r\n%s\r\n", target, req.Host, size, &head)
	responses := bufio.NewReader(conn)
	return conn, func() int {
		res, err := http.ReadResponse(responses, req)
		if err != nil {
			t.Errorf("%s: %v", target, err)
			return 0
		}
		io.Copy(io.Discard, res.Body)
		return res.StatusCode
	}
}

func TestUploadsAtTheS3Port(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3)
		p, n := portClient{t, c.AddS3Key("app")}, c.Nodes[0]
		p.expect(200, n, "PUT", "/healthz", nil)
		expect := func(what string, next func() int, statuses ...int) {
			t.Helper()
			for _, want := range statuses {
				if got := next(); got != want {
					t.Errorf("%s: %d, want %d", what, got, want)
				}
			}
		}
		_, next := beginUpload(t, c, p.key, "/none/k", 1<<30)
		expect("a refused upload is not told to continue", next, 404)
		_, next = beginUpload(t, c, p.key, "/healthz/empty", 0)
		expect("an empty upload", next, 100, 200)
		_, next = beginUpload(t, c, p.key, "/healthz/stalled", 10)
		expect("a client that stalls", next, 100, 400)

		conn, next := beginUpload(t, c, p.key, "/healthz/slow", 4)
		expect("before the stop", next, 100)
		var client sync.WaitGroup
		client.Go(func() {
			time.Sleep(10 * time.Second)
			io.WriteString(conn, "late")
			expect("a planned stop waits for an upload", next, 200)
		})
		n.Stop()
		client.Wait()
		n.Start()
		c.AwaitReady()
		if got := p.expect(200, n, "GET", "/healthz/slow", nil); string(got) != "late" {
			t.Errorf("it holds %q", got)
		}
		p.expect(404, n, "GET", "/healthz/stalled", nil)
	})
}

func TestAStoppingMasterServesForItsDelay(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ delay, serves time.Duration }{
		{0, 0},
		{5 * time.Second, 5 * time.Second},
		{time.Minute, 15 * time.Second}, // half of limits.stop
	} {
		t.Run(c.delay.String(), func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				nodes := daemontest.Start(t, 3, daemontest.WithS3, func(_ int, cfg *config.Config) {
					cfg.Master.DefaultReplication, cfg.S3.StopDelay, cfg.Limits.Stop = 1, c.delay, 30*time.Second
				})
				p, leader := portClient{t, nodes.AddS3Key("app")}, nodes.Leader()
				p.expect(200, leader, "PUT", "/photos", nil)
				p.expect(200, leader, "PUT", "/photos/cat", []byte("before"))

				began := time.Now()
				var stopping sync.WaitGroup
				defer stopping.Wait()
				stopping.Go(func() {
					leader.Stop()
					if took := time.Since(began); took > c.serves+2*time.Second {
						t.Errorf("the stop took %s", took)
					}
				})
				for time.Since(began) < c.serves-time.Second {
					time.Sleep(500 * time.Millisecond)
					p.expect(503, leader, "GET", api.HealthPath, nil)
					res, err := nodes.HTTP.Do(leader.S3Request(p.key, "PUT", "/photos/cat", strings.NewReader("during")))
					if err != nil {
						t.Fatal(err)
					}
					res.Body.Close()
					if res.StatusCode != http.StatusOK || !res.Close {
						t.Errorf("after %s an upload got %s; its connection is closed: %t", time.Since(began), res.Status, res.Close)
					}
				}
			})
		})
	}
}
