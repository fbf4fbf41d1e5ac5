package leader

import (
	"errors"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

const uploadsRefused problemType = "uploads-refused"

// roomProblems reports that uploads which name no replication are refused. It is only a warning, as a
// full disk is, so that a full cluster can still be restarted host by host.
func (t *term) roomProblems(cat *catalog.Catalog, observed placement.View, now time.Time) []cluster.ViewProblem {
	if now.Sub(t.began) < startupGrace { // uploads wait for volume servers meanwhile
		return nil
	}
	usual := cat.Replication("", t.opt.DefaultReplication)
	err := placement.WhyNoRoom(observed, func() placement.View { return t.topo.View(cat, now) }, usual, t.mastersTime())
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
