package leader

import (
	"cmp"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
)

const lossWouldNotFit problemType = "loss-would-not-fit"

// fillShortfalls sets ViewNode.Shortfall on a host with the key disks. observed may lack its volumes.
func (t *term) fillShortfalls(v *cluster.View, observed placement.View, cat *catalog.Catalog, now time.Time) {
	if !v.IsOnlyDisks() || !placement.MayLackRoom(observed.Nodes) {
		return
	}
	if observed.Volumes == nil {
		observed = t.topo.View(cat, now)
	}
	for i := range v.Nodes {
		v.Nodes[i].Shortfall = placement.Shortfall(observed, v.Nodes[i].ID, "")
	}
}

// shortfallProblems warns of the disk whose loss would fit least. While one is faulty or drained, that has the advice.
func shortfallProblems(v *cluster.View) []cluster.ViewProblem {
	if len(v.Nodes) == 0 || len(v.Disks.Faulty())+len(v.Drains) > 0 || v.AwaitsReports() {
		return nil
	}
	worst := slices.MaxFunc(v.Nodes, func(a, b cluster.ViewNode) int { return cmp.Compare(a.Shortfall, b.Shortfall) })
	d, isDisk := v.FindDisk(worst.ID)
	if !isDisk || worst.Shortfall == 0 {
		return nil
	}
	p := warnProblem(lossWouldNotFit, "if disk %s dies, %s of its data have no room on the others until you replace it, and uploads may stop", d.Path, cluster.Bytes(worst.Shortfall))
	return []cluster.ViewProblem{withFirstStep(p, "add a disk with weedd disk add, or delete objects; or keep a spare disk at hand")}
}
