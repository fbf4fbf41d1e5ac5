package daemontest_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"

	"weedd/daemon/tests/daemontest"
	"weedd/volume"
)

// The keys alone must differ, although a random cookie would keep most ids with the same key apart.
func TestNoFileIDIsIssuedTwice(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, fewVolumes)
		issued := map[volume.Key]string{}
		assign := func(when string, except *daemontest.Node) {
			t.Helper()
			for _, n := range slices.DeleteFunc(c.Running(), func(n *daemontest.Node) bool { return n == except }) {
				status, body, err := n.Master(http.MethodGet, "/dir/assign?replication=001&count=3")
				var said struct {
					FID   string
					Count volume.Key
				}
				if err != nil || status != http.StatusOK || json.Unmarshal(body, &said) != nil || said.Count != 3 {
					t.Fatalf("assign %s: %d %s %v", when, status, body, err)
				}
				id, err := volume.ParseFileID(said.FID)
				if err != nil {
					t.Fatal(err)
				}
				for key := id.Key; key < id.Key+said.Count; key++ {
					if first, ok := issued[key]; ok {
						t.Errorf("the key %d was issued %s, and again %s", key, first, when)
					}
					issued[key] = when
				}
			}
		}
		assign("at first", nil)

		old := c.Leader()
		old.Isolate()
		assign("while the leader was cut off", old)
		old.Reconnect()
		c.AwaitReady()
		c.AwaitInSync()
		assign("after its return", nil)

		c.Leader().Kill()
		assign("after the leader was killed", nil)

		c.KillAll()
		startNodes(c.Nodes...)
		c.AwaitReady()
		assign("after all nodes were killed", nil)
	})
}
