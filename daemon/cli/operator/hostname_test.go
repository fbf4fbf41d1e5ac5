package operator

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
)

func TestANodeIsFoundByTheNameOfItsHost(t *testing.T) {
	t.Parallel()
	known := []string{"10.0.0.1:8080", "n1", "10.0.0.2:8080", "n2", "10.0.0.2:8081", "n3", "[fd00::1]:8080", "n4", "10.0.0.1:8080", "n5"}
	for _, c := range []struct{ ips, port, want string }{
		{"10.0.0.1", "8080", "10.0.0.1:8080"},
		{"10.0.0.1", "", "10.0.0.1:8080"},
		{"127.0.0.1 10.0.0.2", "8081", "10.0.0.2:8081"},
		{"::ffff:10.0.0.2", "8080", "10.0.0.2:8080"},
		{"10.0.0.9 fd00::1", "", "[fd00::1]:8080"},
		{"10.0.0.2", "", "that name matches several nodes: 10.0.0.2:8080, 10.0.0.2:8081"},
		{"10.0.0.1 10.0.0.2", "8080", "that name matches several nodes: 10.0.0.1:8080, 10.0.0.2:8080"},
		{"10.0.0.2 10.0.0.2", "9333", "that name resolves to 10.0.0.2"},
		{"10.0.0.3", "8080", "that name resolves to 10.0.0.3"},
	} {
		var ips []netip.Addr
		for _, ip := range strings.Fields(c.ips) {
			ips = append(ips, netip.MustParseAddr(ip))
		}
		got, err := matchAddress(ips, c.port, known)
		if err != nil {
			got += err.Error()
		}
		if got != c.want {
			t.Errorf("%s port %q: %s, want %s", c.ips, c.port, got, c.want)
		}
	}
}

// Masters know only addresses. What localhost means is resolved on this host.
func TestOperationsTakeNamesOfHosts(t *testing.T) {
	t.Parallel()
	m := clitest.StartMaster(t)
	m.SetViews([]cluster.View{{Masters: []cluster.ViewMaster{{Address: "127.0.0.1:9334"}},
		Nodes: []cluster.ViewNode{{ID: "n1", URL: "127.0.0.1:8081"}, {ID: "n2", URL: "127.0.0.1:8082"}}}})
	m.NotFound = func(op cluster.Operation) bool {
		name, _ := nodeNames(op, cluster.View{})
		return name != nil && !strings.HasPrefix(*name, "127.0.0.1:")
	}
	m.Respond(http.StatusOK, cluster.Outcome{})
	for _, c := range []struct{ args, want string }{
		{"drain localhost:8081", "127.0.0.1:8081"},
		{"promote 7 localhost:8082 --yes", "127.0.0.1:8082"},
		{"master remove localhost", "127.0.0.1:9334"},
		{"drain localhost", "that name matches several nodes: 127.0.0.1:8081, 127.0.0.1:8082"},
		{"drain localhost:9334", "that name resolves to 127.0.0.1"},
		{"drain n1 /nowhere", "no such thing"},
	} {
		_, _, err := clitest.RunCommand(t, clitest.Root(Commands()), append(strings.Fields(c.args), "-m", m.Addr)...)
		name, _ := nodeNames(m.LastOperation(), cluster.View{})
		if err == nil && *name != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: asked for %s (%v), want %s", c.args, *name, err, c.want)
		}
	}
}
