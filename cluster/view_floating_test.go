package cluster_test

import (
	"fmt"
	"strings"
	"testing"

	"weedd/cluster"
)

func TestEachFloatingAddressHasTheLivingHostsThatHoldIt(t *testing.T) {
	t.Parallel()
	got := cluster.FloatingAddresses([]cluster.Node{
		{Internal: "[2001:db8::2]:9332", Floating: "2001:db8::50", Holding: true, Alive: true},
		{Internal: "[2001:db8::1]:9332", Floating: "2001:db8::50", Holding: true, Alive: true},
		{Internal: "[2001:db8::1]:9432", Floating: "2001:db8::50", Holding: true, Alive: true}, // on the same host
		{Internal: "10.0.0.1:9332", Floating: "10.0.0.50", Holding: true},
		{Internal: "10.0.0.2:9332", Floating: "10.0.0.50", Alive: true},
		{Internal: "10.0.0.3:9332", Floating: "10.0.0.51"},
		{Internal: "10.0.0.4:9332", Alive: true},
	})
	const want = "[10.0.0.50 is not known to be held by any master 2001:db8::50 is held by 2001:db8::1 and 2001:db8::2]"
	if fmt.Sprint(got) != want {
		t.Errorf("got %v", got)
	}
}

func TestAMasterTakesTheAddressOnlyOnceTheOthersKnowIt(t *testing.T) {
	t.Parallel()
	master := func(host, peers string) cluster.Node {
		return cluster.Node{Internal: host + ":9332", Roles: cluster.RoleMaster, Version: cluster.ProtocolVersion, Alive: true, Ready: true, VRRPPeers: peers}
	}
	self := master("c", "")
	group := []cluster.ViewMaster{{Address: "a:9332"}, {Address: "b:9333", Internal: "b:9332", Version: cluster.ProtocolVersion}}
	for name, c := range map[string]struct {
		change func(b *cluster.Node)
		isOld  bool
		waits  string
	}{
		"it knows this one":          {func(b *cluster.Node) { b.VRRPPeers = "a b c" }, false, ""},
		"it knows a longer address":  {func(b *cluster.Node) { b.VRRPPeers = "a b cc" }, false, "master b does not know"},
		"it stops, and still holds":  {func(b *cluster.Node) { b.Ready, b.Holding = false, true }, false, "master b does not know"},
		"it starts with an old list": {func(b *cluster.Node) { b.Ready = false }, false, ""},
		"it is down":                 {func(b *cluster.Node) { b.Alive = false }, false, ""},
		"it runs no keepalived":      {func(b *cluster.Node) { b.VRRPPeers = "" }, false, ""},
		"it has 0.5.0":               {func(b *cluster.Node) { b.VRRPPeers, b.Version = "", 5 }, true, "master b has a release before"},
	} {
		other := master("b", "a b")
		c.change(&other)
		plan := cluster.PlanFloating(self, group, []cluster.Node{other, self, {Internal: "v:9332", Roles: cluster.RoleVolume, Alive: true}})
		if strings.Join(plan.Peers, " ") != "a b c" || plan.HasOldMaster != c.isOld || !strings.HasPrefix(plan.Waits, c.waits) || (plan.Waits == "") != (c.waits == "") {
			t.Errorf("%s: %+v", name, plan)
		}
	}
	group[0].Version = 5
	if plan := cluster.PlanFloating(self, group, nil); !plan.HasOldMaster || plan.Waits != "" || len(plan.Peers) != 3 {
		t.Errorf("alone, while a master with 0.5.0 is down: %+v", plan)
	}
}
