package daemontest_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
)

func TestStatusAndMetricsFollowTheFloatingAddress(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, func(_ int, cfg *config.Config) { cfg.Master.FloatingAddress = netip.MustParseAddr("192.0.2.50") })
		a, b := c.Nodes[0], c.Nodes[1]
		awaitStatus := func(n *daemontest.Node, flags string, exit int, texts ...string) {
			t.Helper()
			c.Await("the status at "+n.Self.MasterHTTP, func() error {
				return c.Weedd("status --master "+n.Self.MasterHTTP+flags).Want(exit, texts...)
			})
		}
		wantMetric := func(n *daemontest.Node, value int) {
			t.Helper()
			line := fmt.Sprintf("\nweedd_floating_address_held{address=\"192.0.2.50\"} %d\n", value)
			if _, text, err := n.Master("GET", "/metrics"); !strings.Contains(string(text), line) {
				t.Errorf("%s lacks %q; %v", n.Self.MasterHTTP, line, err)
			}
		}
		awaitStatus(a, " --whole", 0, "the floating address has no holder", "systemctl enable --now weedd-floating")

		a.Holding.Store(true)
		for _, n := range c.Nodes {
			awaitStatus(n, "", 0, "healthy", "192.0.2.50 is held by "+a.Config.Address+"\n")
			awaitStatus(n, " --json", 0, `"floating_addresses"`)
		}
		wantMetric(a, 1)
		wantMetric(b, 0)
		if _, page, err := b.Master("GET", "/ui/index.html"); !strings.Contains(string(page), "192.0.2.50 is held by "+a.Config.Address) {
			t.Errorf("the page does not name the holder; %v", err)
		}

		b.Holding.Store(true)
		awaitStatus(a, " --whole", 0, "the floating address has several holders", a.Config.Address+" and "+b.Config.Address)

		a.Isolate() // each side knows only of its own holder, but the metrics show both
		c.AwaitView("the holder that is cut off does not count", func(v cluster.View) error {
			if got := fmt.Sprint(v.Floating); got != "[192.0.2.50 is held by "+b.Config.Address+"]" {
				return fmt.Errorf("the view has %s", got)
			}
			return nil
		})
		awaitStatus(a, "", 2, "no master leads", "192.0.2.50 is held by "+a.Config.Address+"\n")
		wantMetric(a, 1)
		wantMetric(b, 1)
	})
}
