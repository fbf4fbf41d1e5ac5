package leader

import (
	"maps"
	"slices"

	"weedd/cluster"
)

// wrongKeyProblems reports hosts that members hear and that have another cluster key, or
// none.
func wrongKeyProblems(members []cluster.Node) (out []cluster.ViewProblem) {
	heardBy := map[string]cluster.NodeID{}
	for _, n := range members {
		if n.Alive && n.Stranger != "" && heardBy[n.Stranger] == "" {
			heardBy[n.Stranger] = n.ID
		}
	}
	for _, host := range slices.Sorted(maps.Keys(heardBy)) {
		out = append(out, warnProblem(wrongClusterKey, "%s has another cluster key, or none, so it and node %s reject each other; all nodes need the same cluster_key", host, heardBy[host]))
	}
	return out
}
