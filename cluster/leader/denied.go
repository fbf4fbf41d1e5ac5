package leader

import (
	"maps"
	"slices"
	"strings"

	"weedd/cluster"
)

// deniedDeleteProblems reports the hosts whose deletes over gRPC were refused. Nobody else would notice, because a
// SeaweedFS filer tells its clients that the files are deleted all the same.
func deniedDeleteProblems(members []cluster.Node) []cluster.ViewProblem {
	denied := map[string]bool{}
	for _, n := range members {
		if n.Alive && n.Denied != "" {
			denied[n.Denied] = true
		}
	}
	if len(denied) == 0 {
		return nil
	}
	hosts := slices.Sorted(maps.Keys(denied))
	return []cluster.ViewProblem{withFirstStep(
		warnProblem(deletesRefused, "deletes over gRPC from %s were refused within the last hour, "+
			"so the files that a filer there deletes keep their space", strings.Join(hosts, ", ")),
		`if that is your filer, add admin = ["%s"] under [access] on every node (or set WEEDD_ACCESS_ADMIN=%s), `+
			"keeping the admins that are listed, and restart the nodes one at a time; "+
			"otherwise block its access to the gRPC ports",
		strings.Join(hosts, `", "`), strings.Join(hosts, ","))}
}
