package daemontest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/daemon/tests/daemontest"
)

// awaitStory waits until all masters report the same events, including one with each of
// these words.
func awaitStory(c *daemontest.Cluster, masters []*daemontest.Node, words ...string) {
	c.T.Helper()
	c.Await("every master tells the same story", func() error {
		var first []cluster.Event
		for i, m := range masters {
			status, body, err := m.Master(http.MethodGet, "/cluster/events")
			var answer struct{ Events []cluster.Event }
			if err == nil {
				err = json.Unmarshal(body, &answer)
			}
			if err != nil || status != http.StatusOK {
				return fmt.Errorf("%d: %w", status, err)
			}
			if i == 0 {
				first = answer.Events
			}
			if !slices.Equal(answer.Events, first) {
				return fmt.Errorf("%d events at one master, %d at another: %+v and %+v", len(first), len(answer.Events), first, answer.Events)
			}
		}
		for _, w := range words {
			if !slices.ContainsFunc(first, func(e cluster.Event) bool { return strings.Contains(e.What+" by "+e.By, w) }) {
				return fmt.Errorf("nothing tells %q: %+v", w, first)
			}
		}
		return nil
	})
}
