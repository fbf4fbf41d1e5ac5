package daemontest_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
)

// With three nodes and two copies, a byte must cross the network 1.0 times if clients use all nodes, and 1.33 times if
// they use one. A primary that is drawn at random makes that 1.67.
func TestUploadsCrossTheNetworkSeldom(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.New(t)
		c.DiskSize = 4 << 30
		c.Start(3, daemontest.WithS3, twoCopies)
		key := c.AddS3Key("app")
		put := func(n *daemontest.Node, target string, body []byte) {
			if status, answer, err := n.S3(key, http.MethodPut, target, body); status != http.StatusOK {
				t.Errorf("PUT %s: %d, %v: %s", target, status, err, answer)
			}
		}
		awaitRoutes := func() {
			c.AwaitView("each node leads a volume towards each other", func(v cluster.View) error {
				routes := map[[2]volume.NodeID]bool{}
				for _, vol := range v.Volumes {
					for _, h := range vol.Entry.InSync {
						if h.Node != vol.Entry.Primary && vol.Entry.State == volume.StateOpen {
							routes[[2]volume.NodeID{vol.Entry.Primary, h.Node}] = true
						}
					}
				}
				if len(routes) != 6 || len(v.Volumes) != 6 {
					return fmt.Errorf("%d volumes have %d routes", len(v.Volumes), len(routes))
				}
				return nil
			})
		}
		const objects, size = 150, 64 << 10
		var uploaded int64
		upload := func(when string, most float64, gateways ...*daemontest.Node) {
			before := c.BytesBetweenNodes()
			var clients sync.WaitGroup
			for client := range 3 {
				clients.Go(func() {
					for i := range objects / 3 {
						put(gateways[client%len(gateways)], fmt.Sprintf("/photos/%d-%d-%d", uploaded, client, i), make([]byte, size))
					}
				})
			}
			clients.Wait()
			uploaded += objects * size
			crossings := float64(c.BytesBetweenNodes()-before) / (objects * size)
			var disks []int64
			c.AwaitView("all uploads are reported", func(v cluster.View) error {
				bytes, sum := map[volume.NodeID]int64{}, int64(0)
				for _, vol := range v.Volumes {
					for _, held := range vol.Copies {
						if held.Report != nil {
							bytes[held.Node] += held.Report.Size
							sum += held.Report.Size
						}
					}
				}
				disks = slices.Sorted(maps.Values(bytes))
				if sum < 2*uploaded {
					return fmt.Errorf("the disks have %v", disks)
				}
				return nil
			})
			t.Logf("%s: each byte crossed the network %.3f times, and the disks have %v", when, crossings, disks)
			if crossings > most || disks[2] > disks[0]*11/10 {
				t.Errorf("%s: want at most %.2f times, and disks within a tenth", when, most)
			}
		}

		put(c.Nodes[0], "/photos", nil)
		for i := range 10 {
			put(c.Nodes[0], fmt.Sprint("/photos/first-", i), []byte("x"))
		}
		awaitRoutes()
		upload("at one node", 1.45, c.Nodes[0])
		upload("at another", 1.45, c.Nodes[1])
		upload("at all nodes", 1.15, c.Nodes...)

		for _, n := range c.Nodes {
			n.Stop()
			n.Start()
			c.AwaitReady()
			c.AwaitWhole()
		}
		time.Sleep(time.Minute) // the leader waits for further restarts
		awaitRoutes()
		upload("after a rolling restart, at one node", 1.45, c.Nodes[2])
		upload("after a rolling restart, at all nodes", 1.15, c.Nodes...)
	})
}
