package leader

import (
	"slices"

	"weedd/cluster"
)

const certificateExpires problemType = "certificate-expires"

// certificateProblems reports each host that has a certificate near or past its end.
func certificateProblems(members []cluster.Node) (problems []cluster.ViewProblem) {
	var hosts []string
	for _, n := range members {
		if n.Alive && n.Expiring {
			hosts = append(hosts, hostOf(n.Internal))
		}
	}
	slices.Sort(hosts)
	for _, host := range slices.Compact(hosts) {
		p := warnProblem(certificateExpires, "a certificate of %s expires soon, or has expired", host)
		p = withFirstStep(p, "weedd doctor on that host says which, and when"+cluster.Then+
			"replace its files, which weedd reads again by itself")
		problems = append(problems, about(host, p)...)
	}
	return problems
}
