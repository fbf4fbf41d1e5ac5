package leader

import (
	"maps"
	"slices"

	"weedd/cluster"
)

// wrongKeyHosts maps each host with another cluster key, or none, to a member that hears it.
type wrongKeyHosts map[string]cluster.NodeID

// findWrongKeyHosts returns the hosts with another cluster key: all that this node hears, and the one that
// each member announces by gossip.
func (t *term) findWrongKeyHosts(members []cluster.Node) wrongKeyHosts {
	heardBy := wrongKeyHosts{}
	for _, host := range t.opt.WrongKeyHosts() {
		heardBy[host] = t.opt.Self
	}
	for _, n := range members {
		if n.Alive && n.Stranger != "" && heardBy[n.Stranger] == "" {
			heardBy[n.Stranger] = n.ID
		}
	}
	return heardBy
}

func (h wrongKeyHosts) has(address string) bool { return h[hostOf(address)] != "" }

// clearPlannedStops removes the mark of a planned stop from the nodes of v whose hosts run with another key. The last
// that gossip has heard of such a node is its stop, but it has started again since.
func (h wrongKeyHosts) clearPlannedStops(v *cluster.View) {
	for i, n := range v.Nodes {
		v.Nodes[i].Stopped = n.Stopped && !h.has(n.URL)
	}
	v.Masters = slices.Clone(v.Masters)
	for i, m := range v.Masters {
		v.Masters[i].Stopped = m.Stopped && !h.has(m.Address)
	}
}

func (h wrongKeyHosts) problems() (out []cluster.ViewProblem) {
	for _, host := range slices.Sorted(maps.Keys(h)) {
		p := warnProblem(wrongClusterKey, "%s has another cluster key, or none, so it and node %s reject each other; "+
			"all nodes need the same cluster_key", host, h[host])
		out = append(out, withFirstStep(p, "if that node is yours, "+
			"name one key file in cluster_key or WEEDD_CLUSTER_KEY on every node, and restart those that lacked it; "+
			"without one, weedd server and a host with disks admit no other node"))
	}
	return out
}

func noKeyProblems(admitsAnyNode bool) []cluster.ViewProblem {
	if !admitsAnyNode {
		return nil
	}
	return []cluster.ViewProblem{withFirstStep(warnProblem(noClusterKey, cluster.NoKeyRisk), cluster.NoKeyAdvice)}
}
