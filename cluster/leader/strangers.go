package leader

import (
	"maps"
	"slices"

	"weedd/cluster"
)

// strangerProblems reports hosts that members hear and that have another cluster key, or
// none.
func strangerProblems(members []cluster.Node) (out []cluster.ViewProblem) {
	heard := map[string]cluster.NodeID{}
	for _, n := range members {
		if n.Alive && n.Stranger != "" && heard[n.Stranger] == "" {
			heard[n.Stranger] = n.ID
		}
	}
	for _, host := range slices.Sorted(maps.Keys(heard)) {
		out = append(out, warn(strangeKey, "%s has another cluster key, or none, so it and node %s reject each other; all nodes need the same cluster_key", host, heard[host]))
	}
	return out
}
