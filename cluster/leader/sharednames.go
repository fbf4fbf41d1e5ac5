package leader

import (
	"maps"
	"slices"
	"strings"

	"weedd/cluster"
)

// sharedNameProblems reports the names that several running nodes have. A node that has a successor does not count,
// because gossip may still show it as alive.
func (t *term) sharedNameProblems(members []cluster.Node) (out []cluster.ViewProblem) {
	hosts := map[string][]string{}
	for _, n := range members {
		succeeded := t.opt.Successor(n.ID) != ""
		if n.Alive && n.Name != "" && !succeeded {
			hosts[n.Name] = append(hosts[n.Name], hostOf(n.Internal))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		if len(hosts[name]) < 2 {
			continue
		}
		slices.Sort(hosts[name])
		p := warnProblem(nameShared, "the nodes on %s have the same name, %s: "+
			"if one of them is wiped, the cluster cannot tell which node it replaces",
			strings.Join(hosts[name], " and "), name)
		out = append(out, withFirstStep(p,
			"change name in the configuration on all but one of them, and restart weedd there"))
	}
	return out
}
