package daemontest_test

import (
	"net/http"
	"strings"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
)

// Everybody who may request file ids can create collections, but only a limited number.
func TestNewCollectionsAreRefusedWithTheReason(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, func(_ int, c *config.Config) { c.Master.Collections = 10 }) // one per minute
		c.Expect("could not create a volume")
		for _, want := range []struct {
			collection string
			status     int
		}{{"first", 200}, {"second", 429}, {"first", 200}} {
			status, text, err := c.Nodes[0].Master(http.MethodGet, "/dir/assign?collection="+want.collection)
			if err != nil || status != want.status || status != 200 && !strings.Contains(string(text), "master.collections") {
				t.Errorf("%s: %d %s %v, want %d", want.collection, status, text, err, want.status)
			}
		}
	})
}
