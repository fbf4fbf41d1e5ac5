package daemontest_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

// startSulkingReceiver starts a receiver of events that answers 503 while its result is true.
func startSulkingReceiver(c *daemontest.Cluster) (url string, sulks *atomic.Bool) {
	listener, err := c.Host("10.9.9.9").Listen("10.9.9.9:80", net.KeepAliveConfig{})
	if err != nil {
		c.T.Fatal(err)
	}
	sulks = new(atomic.Bool)
	sulks.Store(true)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if sulks.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})}
	go func() { _ = server.Serve(listener) }()
	c.T.Cleanup(func() { server.Close() })
	return "http://10.9.9.9/events?token=hush", sulks
}

func TestOperatorsSeeWhatATargetLacks(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		d := s3Desk{daemontest.Start(t, 3, fewVolumes, twoCopies, daemontest.WithS3)}
		d.Expect(slices.Concat(warnings.Died, []string{"a target of S3 fails"})...)
		d.AwaitMetadata()
		url, sulks := startSulkingReceiver(d.Cluster)
		putPublicObject(t, d.Cluster, d.Nodes[0], "open")
		announceTo(t, d.Nodes[0], "open", url, 2)
		put := func() { requestObject(t, d.Cluster, d.Running()[0], "PUT", "open", "an object") }
		leader := func() *daemontest.Node {
			id := d.Running()[0].MetadataState().Leader
			return d.Nodes[slices.IndexFunc(d.Nodes, func(n *daemontest.Node) bool { return n.Self.ID == id })]
		}
		d.await("weedd status", 0, isHealthy, "webhook app: no backlog")

		put()
		put()
		time.Sleep(time.Minute)
		out := d.await(wholeLine, 0, "healthy, 1 warning", "webhook app: lacks 2 changes, the oldest for 1m", "last error: ", "503", "webhook app has failed for 1m")
		if json := d.await("weedd status --json", 0, `"backlog": 2`); strings.Contains(out+json, "hush") || strings.Contains(out+json, "of bucket open") {
			t.Errorf("the status has the token, or names the object:\n%s%s", out, json)
		}
		d.await("weedd s3 target list", 0, `(key "object" of bucket open)`)
		first := leader()
		d.awaitPage(first, "/metrics", `weedd_s3_target_backlog{kind="webhook",target="app"} 2`)

		first.Kill()
		for _, n := range d.Running() {
			d.Await("the next leader reports the same age, and its own error", func() error {
				if s := n.MetadataState(); len(s.Targets) != 1 || s.Targets[0].OldestSeconds < 60 || s.Targets[0].LastError == "" {
					return fmt.Errorf("%+v", s.Targets)
				}
				return nil
			})
			d.awaitPage(n, "/ui/index.html", "webhook app: lacks 2 changes", "503")
		}
		first.Start()
		d.await(wholeLine, 0)

		put()
		d.await("weedd status", 1, "1 error", "will never get 1 event")
		d.await(wholeLine, 0, "will never get 1 event")
		sulks.Store(false)
		d.await("weedd status", 1, "webhook app: no backlog; 1 event dropped")
		d.await(d.AwaitProblemOfType("target-dropped").Command, 0)
		d.await("weedd status", 0, isHealthy)

		// The last master knows what a failover would lose.
		sulks.Store(true)
		put()
		time.Sleep(5 * time.Second)
		d.Nodes[1].Kill()
		d.Nodes[2].Kill()
		d.await("weedd status", 2, "webhook app, when S3 was last served: lacks 1 change")
	})
}
