package leader

import (
	"errors"

	"weedd/cluster"
	"weedd/volume"
)

const uploadsRefused problemType = "uploads-refused"

// roomProblems reports the result of placement.WhyNoRoom for the default replication. It is only a
// warning, as a full disk is, so that a full cluster can still be restarted host by host.
func roomProblems(usual volume.Placement, err error) []cluster.ViewProblem {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, volume.ErrNoSpace):
		return []cluster.ViewProblem{withFirstStep(warnProblem(uploadsRefused, "uploads with replication %s are refused: no volume takes files, and a new one does not fit", usual),
			"add a disk or a volume server; or free space, raise a disk's max, or undo a drain")}
	}
	return []cluster.ViewProblem{withFirstStep(warnProblem(uploadsRefused, "uploads that name no replication are refused: %v", err),
		"add a volume server, or ask for fewer copies with master.default_replication or weedd replication")}
}
