package daemontest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"weedd/cluster"
	"weedd/daemon/tests/daemontest"
)

// Client requests to any node are counted once, and all masters report the same. When a
// node is lost, the counts of the others remain.
func TestTraffic(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3)
		const files = 5
		for i := range files {
			fid := c.Nodes[0].MustSubmit("replication=001", []byte(fmt.Sprint(i))) // to two of three nodes
			for _, n := range c.Nodes {                                            // one of them asks another
				if b, err := n.Read(fid); err != nil || string(b) != fmt.Sprint(i) {
					t.Fatalf("%q, %v", b, err)
				}
			}
			if status, _, err := c.Nodes[1].Do(http.MethodDelete, "/"+fid, nil); err != nil || status != http.StatusAccepted {
				t.Fatalf("%d, %v", status, err)
			}
		}
		sums := func(at *daemontest.Node) (sum cluster.TrafficPoint, traffic cluster.Traffic) {
			status, b, err := at.Master(http.MethodGet, "/cluster/traffic?last=10m")
			if err != nil || status != http.StatusOK || json.Unmarshal(b, &traffic) != nil || len(traffic.Points) != 60 || traffic.Step != 10 {
				t.Fatalf("%d, %v: %s", status, err, b)
			}
			for _, p := range traffic.Points {
				sum.Reads += p.Reads
				sum.Writes += p.Writes
				sum.Deletes += p.Deletes
				sum.Errors += p.Errors
				sum.Out += p.Out
				if (p.ReadP99 > 0) != (p.Reads > 0) || p.ReadP99 < p.ReadP50 {
					t.Errorf("%+v", p)
				}
			}
			return sum, traffic
		}
		for i, n := range c.Nodes {
			c.Await(fmt.Sprintf("master %d tells of the step", i+1), func() error {
				if sum, traffic := sums(n); sum.Reads != 3*files || sum.Writes != files || sum.Deletes != files || sum.Errors != 0 || len(traffic.Silent) > 0 {
					return fmt.Errorf("%+v, silent %v", sum, traffic.Silent)
				}
				return nil
			})
		}
		lost := c.Nodes[2]
		lost.Kill()
		c.Await("only node 3 is silent", func() error { // on a busy machine, another may answer too late
			sum, traffic := sums(c.Nodes[0])
			if !slices.Equal(traffic.Silent, []string{lost.Self.VolumeHTTP}) || len(traffic.Nodes) != 2 || sum.Reads != 2*files || sum.Writes != files || sum.Deletes != files {
				return fmt.Errorf("%+v, silent %v, %v", sum, traffic.Silent, traffic.Nodes)
			}
			return nil
		})
	})
}
