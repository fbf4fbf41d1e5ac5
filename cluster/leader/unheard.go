package leader

import (
	"strings"

	"weedd/cluster"
)

// giveUpData lists the problems whose advice gives up data that some volume server may still have.
var giveUpData = []problemType{
	volumeUnreadable, volumesUnsure, shardsTooFew, shardsDamaged, recordsDamaged, filesLost, drainStuck, unknownCopy,
	objectsLost, sweepStopped, sweepSpares, metadataDropped, s3LeftOver,
}

// withUnheardServers replaces all advice to give up data by the advice to wait, while a volume server is up and has not
// reported its copies. If a new leader has not met any volume server yet, it adds a warning about that instead.
func (a *adviser) withUnheardServers(problems []cluster.ViewProblem, leaderIsNew bool) []cluster.ViewProblem {
	if leaderIsNew && len(a.observed.Nodes) == 0 {
		return append(problems, withHeadline(warnProblem(nodeUnheard,
			"no volume server has reported to this leader yet"), cluster.NotKnownYet))
	}
	var unheard []string
	for _, n := range a.observed.Nodes {
		if n.IsUnheard() {
			unheard = append(unheard, a.address(n.ID))
		}
	}
	for i, p := range problems {
		advisesLoss := isOfType(p, giveUpData...) && p.Command != startCommand // starting a server loses nothing
		if len(unheard) == 0 || !advisesLoss {
			continue
		}
		problems[i] = withOnlyStep(p, "wait: it is not known yet what volume server %s has; "+
			"if that lasts, weedd doctor on its host shows why it does not report",
			strings.Join(unheard, " and "))
	}
	return problems
}
