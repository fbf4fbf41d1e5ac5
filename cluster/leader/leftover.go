package leader

import (
	"slices"
	"sync"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// leftOverDrops are SeaweedFS's files that may be set aside, by node.
type leftOverDrops struct {
	mu    sync.Mutex
	drops map[volume.NodeID][]volume.Drop // its lists never change
}

// update replaces the orders to drop left-over copies by those that v calls for.
func (l *leftOverDrops) update(v placement.View, settings placement.Settings) {
	drops := map[volume.NodeID][]volume.Drop{}
	for _, left := range placement.LeftOvers(v, settings) {
		if left.Drop != nil {
			drops[left.Node] = append(drops[left.Node], *left.Drop)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drops = drops
}

func (l *leftOverDrops) ordersFor(node volume.NodeID) []volume.Drop {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.drops[node]
}

// viewLeftOvers lists the left-over copies for the status. It advises to keep those that their volumes may need.
func (a *adviser) viewLeftOvers() (out []cluster.ViewLeftOver) {
	for _, left := range placement.LeftOvers(a.observed, a.settings) {
		if !left.Report.IsForeign() && !left.EarlierLife && a.lacksCopyInSync(left.Report.Volume) {
			left.Why = "keep it, since its volume lacks a copy in sync and may need this one"
		}
		out = append(out, cluster.ViewLeftOver{
			Volume: left.Report.Volume, Node: left.Node, Path: left.Path, Why: left.Why, Ours: !left.Report.IsForeign(),
		})
	}
	return out
}

// lacksCopyInSync reports whether a volume exists, and no copies or shards are known to have all its data.
func (a *adviser) lacksCopyInSync(id volume.ID) bool {
	vol := findVolume(a.observed, id)
	if vol == nil {
		return false
	}
	shown := a.alive.show(vol)
	shards, isCoded := shown.Shards()
	return vol.Entry.Unsure || shown.Count(cluster.CopyAvailable) == 0 || (isCoded && !shards.Readable)
}

// leftOverProblems reports copies in data directories that no longer belong to their volumes. All share one line,
// because there may be thousands for some seconds. Copies that weedd made are left over whenever a volume has
// moved, so only others are a reason to warn.
func leftOverProblems(all []cluster.ViewLeftOver) []cluster.ViewProblem {
	problem := infoProblem
	if slices.ContainsFunc(all, func(l cluster.ViewLeftOver) bool { return !l.Ours }) {
		problem = warnProblem
	}
	switch len(all) {
	case 0:
		return nil
	case 1:
		return []cluster.ViewProblem{problem(copyLeftOver, "volume %d: %s on node %s is left over and not served: %s",
			all[0].Volume, all[0].Path, all[0].Node, all[0].Why)}
	}
	return []cluster.ViewProblem{problem(copyLeftOver,
		"%d copies are left over in data directories and not served; the first is %s of volume %d on node %s: %s",
		len(all), all[0].Path, all[0].Volume, all[0].Node, all[0].Why)}
}
