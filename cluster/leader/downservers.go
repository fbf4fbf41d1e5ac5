package leader

import (
	"strings"

	"weedd/cluster"
)

// The reasons to start a volume server that is down, before following advice that gives up data.
const (
	returnEndsLoss     = "if it has the data, nothing is lost once it is back"
	returnMayEndLoss   = "it may have the data"
	returnSavesOlder   = "its copy is behind, but the files in it are saved once it is back"
	returnHelpsSalvage = "its objects can be salvaged only while it runs"
)

// withDownServers puts a step before the advice of each problem: start the volume servers that are down and expected
// back. why is the reason given for that step.
func withDownServers(v *cluster.View, why string, problems ...cluster.ViewProblem) []cluster.ViewProblem {
	down := (&adviser{view: v}).serversExpectedBack()
	for i, p := range problems {
		if len(down) > 0 {
			problems[i] = withStartFirst(p, strings.Join(down, " and "), why)
		}
	}
	return problems
}

// serversExpectedBack names the volume servers that are down and expected back. All count, not only a volume's holders:
// after a restore from a snapshot, the newer data may be in a copy that the catalog does not list.
func (a *adviser) serversExpectedBack() (down []string) {
	for _, n := range a.view.Nodes {
		if n.Alive {
			continue
		}
		if _, ok := a.expectedBack(n.ID); ok {
			down = append(down, a.address(n.ID))
		}
	}
	return down
}

// withStartFirst puts the start of a volume server before the steps of p.
func withStartFirst(p cluster.ViewProblem, server, why string) cluster.ViewProblem {
	return withFirstStep(p, "start volume server %s, unless it is permanently lost: %s%s%s",
		server, why, cluster.Then, p.First)
}
