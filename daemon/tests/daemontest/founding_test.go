package daemontest_test

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
)

// publicPorts opens the public ports of n masters that are not yet added, and returns them with
// their URLs. To masters that ask there, they look like those of starting daemons.
func publicPorts(c *daemontest.Cluster, n int) (held []net.Listener, urls []string) {
	c.T.Helper()
	for i := range n {
		addr := net.JoinHostPort(c.Address(i), strconv.Itoa(config.Default().Master.HTTP.Port))
		l, err := c.Host(c.Address(i)).Listen(addr, net.KeepAliveConfig{})
		if err != nil {
			c.T.Fatal(err)
		}
		held, urls = append(held, l), append(urls, "http://"+addr)
	}
	return held, urls
}

// Masters that know only one another's public ports found one cluster, in whatever order
// and however slowly they start. After a restart they find one another again without
// being told.
func TestOneClusterInWhateverOrderMastersStart(t *testing.T) {
	t.Parallel()
	all := func(names []string, _ int) []string { return names }
	one := func(names []string, i int) []string { return names[max(i-1, 0):i] } // the one before
	for _, test := range []struct {
		name   string
		expect int
		join   func(names []string, i int) []string
		order  []int
		again  []int // order in which they are restarted, without contact to the others
	}{
		{"all name all", 3, all, []int{2, 0, 1}, []int{0, 1, 2}},
		{"each names one", 1, one, []int{0, 1, 2}, []int{2, 1, 0}},
		{"each names one", 1, one, []int{0, 2, 1}, nil},
		{"each names one", 1, one, []int{1, 0, 2}, nil},
		{"each names one", 1, one, []int{1, 2, 0}, nil},
		{"each names one", 1, one, []int{2, 0, 1}, nil},
		{"each names one", 1, one, []int{2, 1, 0}, nil},
	} {
		t.Run(fmt.Sprint(test.name, test.order), func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				c := daemontest.New(t)
				held, names := publicPorts(c, len(test.order))
				for _, i := range test.order {
					held[i].Close()
					n := c.Add(test.expect, func(_ int, cfg *config.Config) {
						cfg.Roles, cfg.Volume.Disks = cluster.RoleMaster, nil
						cfg.Address, cfg.Master.AloneAfter = c.Address(i), 10*time.Millisecond
						cfg.Gossip.Join = test.join(names, i)
					})
					c.Await("the master is ready, or waits for others", func() error {
						status, answer, err := n.Master(http.MethodGet, "/readyz")
						if err == nil && status != http.StatusOK && !strings.Contains(string(answer), "waiting") && !strings.Contains(string(answer), "found, but a new cluster") {
							err = errors.New(string(answer))
						}
						return err
					})
				}
				c.AwaitReady()
				awaitVoters(c)
				if test.again == nil {
					return
				}
				was, err := c.View()
				if err != nil {
					t.Fatal(err)
				}
				for _, n := range c.Nodes {
					n.Kill()
					n.Config.Gossip.Join = nil
				}
				for _, i := range test.again {
					c.Nodes[slices.Index(test.order, i)].Start()
				}
				c.AwaitReady()
				awaitVoters(c)
				if now, err := c.View(); err != nil || now.ClusterID != was.ClusterID {
					t.Errorf("cluster %s was %s, %v", now.ClusterID, was.ClusterID, err)
				}
			})
		})
	}
}
