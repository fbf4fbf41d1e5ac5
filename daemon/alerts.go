package daemon

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"weedd/cluster"
	"weedd/daemon/alerts/channel"
	"weedd/daemon/network/internalnet"
	"weedd/volume/base/peercall"
	"weedd/volume/web"
)

// methodTestAlerts has a master send a test message to the channels of its own configuration.
const methodTestAlerts peercall.Method[struct{}, []cluster.AlertTest] = internalnet.NodeService + "/TestAlerts"

func (d *Daemon) testAlertsMethod() grpc.MethodDesc {
	return methodTestAlerts.Handler(func(ctx context.Context, _ struct{}) ([]cluster.AlertTest, error) {
		return d.master.TestAlerts(ctx), nil
	})
}

// handleAlertTest has one master of each host test its channels.
func (d *Daemon) handleAlertTest(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), channel.Timeout+2*time.Second)
	defer cancel()
	masters := d.oneMasterOfEachHost()
	results := make([][]cluster.AlertTest, len(masters))
	var tests sync.WaitGroup
	for i, n := range masters {
		tests.Go(func() { results[i] = d.testAlertsAt(ctx, n) })
	}
	tests.Wait()
	web.WriteJSON(w, r, http.StatusOK, cluster.AlertTests{Tests: slices.Concat(results...)})
	return nil
}

// oneMasterOfEachHost prefers this master, and then those that are up. It skips masters that were removed.
func (d *Daemon) oneMasterOfEachHost() (masters []cluster.Node) {
	removed := d.master.RemovedNodes()
	for _, n := range mastersByNearness(d.mesh.Members(), d.dir.Node()) {
		isOnItsHost := func(other cluster.Node) bool { return hostOfNode(other) == hostOfNode(n) }
		if !slices.ContainsFunc(masters, isOnItsHost) && !slices.Contains(removed, n.ID) {
			masters = append(masters, n)
		}
	}
	return masters
}

func hostOfNode(n cluster.Node) string {
	host, _, _ := net.SplitHostPort(n.Internal)
	return host
}

func (d *Daemon) testAlertsAt(ctx context.Context, n cluster.Node) []cluster.AlertTest {
	notTested := func(why string) []cluster.AlertTest { return []cluster.AlertTest{{Host: hostOfNode(n), Error: why}} }
	if n.ID == d.dir.Node() {
		return d.master.TestAlerts(ctx)
	}
	if !n.Alive {
		return notTested("its master is down")
	}
	results, err := methodTestAlerts.Call(ctx, peercall.Connect(d.pool, n.Internal, n.ID, peercall.UseControl), struct{}{})
	switch {
	case errors.Is(err, peercall.ErrUnknownCall):
		return notTested("its release sends no messages; upgrade it")
	case err != nil:
		return notTested("its master does not answer: " + err.Error())
	}
	return results
}
