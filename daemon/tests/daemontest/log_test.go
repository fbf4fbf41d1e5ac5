package daemontest_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
)

// At level debug both roles log every request, whichever route it takes or misses.
func TestDebugLogsEveryRequest(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, func(_ int, cfg *config.Config) { cfg.Log.Level = "debug" })
		n := c.Nodes[0]
		for _, line := range []string{
			"GET /dir/assign", "GET /healthz", "DELETE /healthz", "OPTIONS /submit", "GET /no/such/path",
			"GET /99,01637037d6", "PATCH /99,01637037d6", "GET /metrics", "HEAD /favicon.ico",
		} {
			method, path, _ := strings.Cut(line, " ")
			for role, send := range map[string]func() (int, []byte, error){
				"master": func() (int, []byte, error) { return n.Master(method, path) },
				"volume": func() (int, []byte, error) { return n.Do(method, path, nil) },
			} {
				before := len(n.Log())
				status, _, err := send()
				if err != nil || status == http.StatusInternalServerError {
					t.Fatalf("%s at the %s port: %d, %v", line, role, status, err)
				}
				want := fmt.Sprintf("method=%s path=%s status=%d ", method, path, status)
				c.Await(fmt.Sprintf("the %s role logs %s", role, line), func() error { // it does so after the response
					if logged := n.Log()[before:]; !strings.Contains(logged, want) {
						return fmt.Errorf("no %q in %q", want, logged)
					}
					return nil
				})
			}
		}
	})
}
