package cluster

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// ViewFloating is a floating address, and who says that it holds it.
type ViewFloating struct {
	Address string   `json:"address"`
	Holders []string `json:"holders,omitempty"` // the own addresses of those masters' hosts, sorted; one if all is well
}

// FloatingAddresses returns the floating addresses that living nodes announce, sorted. A node that is down
// does not count as a holder, whatever it last announced.
func FloatingAddresses(nodes []Node) (out []ViewFloating) {
	holders := map[string][]string{}
	for _, n := range nodes {
		if !n.Alive || n.Floating == "" {
			continue
		}
		hosts := holders[n.Floating]
		host := hostOf(n.Internal)
		if n.Holding && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
		holders[n.Floating] = hosts
	}
	for _, address := range slices.Sorted(maps.Keys(holders)) {
		slices.Sort(holders[address])
		out = append(out, ViewFloating{address, holders[address]})
	}
	return out
}

func (f ViewFloating) String() string {
	if len(f.Holders) == 0 {
		return f.Address + " is not known to be held by any master"
	}
	return f.Address + " is held by " + strings.Join(f.Holders, " and ")
}

func hostOf(hostPort string) string {
	return strings.Trim(hostPort[:max(0, strings.LastIndexByte(hostPort, ':'))], "[]")
}

// FloatingPlan is what a master tells the weedd-floating of its host.
type FloatingPlan struct {
	Peers        []string // the hosts of all masters, sorted
	HasOldMaster bool     // one of them knows only the peers in its floating.env
	Waits        string   // why this host must not take the address; "" if it may
}

// floatingPeersVersion is the first protocol version whose masters follow the cluster with their peers.
const floatingPeersVersion = 6

// PlanFloating returns the plan of the master self. It needs no leader: group has the members of its own raft log, and
// nodes is what gossip knows. A holder announces itself only to its peers, so a master that it does not know would
// take the address too.
func PlanFloating(self Node, group []ViewMaster, nodes []Node) (plan FloatingPlan) {
	own := hostOf(self.Internal)
	plan.Peers = []string{own}
	for _, m := range group {
		plan.Peers = append(plan.Peers, hostOf(cmp.Or(m.Internal, m.Address)))
		plan.HasOldMaster = plan.HasOldMaster || m.Version > 0 && m.Version < floatingPeersVersion
	}
	for _, n := range nodes {
		if !n.Alive || n.Roles&RoleMaster == 0 {
			continue
		}
		host := hostOf(n.Internal)
		plan.Peers = append(plan.Peers, host)
		mayHold := n.VRRPPeers != "" && (n.Ready || n.Holding)
		switch {
		case n.Version < floatingPeersVersion:
			plan.HasOldMaster, plan.Waits = true, "master "+host+" has a release before 0.6.0, which does not learn of other masters. Upgrade it"
		case mayHold && host != own && !slices.Contains(strings.Fields(n.VRRPPeers), own):
			plan.Waits = cmp.Or(plan.Waits, "master "+host+" does not know this host yet")
		}
	}
	slices.Sort(plan.Peers)
	plan.Peers = slices.Compact(plan.Peers)
	return plan
}
