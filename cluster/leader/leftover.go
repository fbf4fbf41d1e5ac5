package leader

import (
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// leftOvers are SeaweedFS's files that may be set aside, by node.
type leftOvers struct {
	mu    sync.Mutex
	drops map[volume.NodeID][]volume.Drop
}

func (l *leftOvers) look(v placement.View, set placement.Settings) {
	drops := map[volume.NodeID][]volume.Drop{}
	for _, left := range placement.LeftOvers(v, set) {
		if left.Drop != nil {
			drops[left.Node] = append(drops[left.Node], *left.Drop)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drops = drops
}

// orders lists the drops for a node, except those that it got a moment ago.
func (l *leftOvers) orders(node volume.NodeID, now time.Time, told map[dropKey]time.Time) []volume.Drop {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.drops[node]), func(d volume.Drop) bool {
		key := dropKey{d.Volume, d.Copy, d.Epoch}
		if last, ok := told[key]; ok && now.Sub(last) < dropAgain {
			return true
		}
		told[key] = now
		return false
	})
}

func viewLeftOvers(v placement.View, set placement.Settings) (out []cluster.ViewLeftOver) {
	for _, l := range placement.LeftOvers(v, set) {
		out = append(out, cluster.ViewLeftOver{Volume: l.Report.Volume, Node: l.Node, Path: l.Path, Why: l.Why, Ours: l.Report.Copy != 0})
	}
	return out
}

// leftOverProblems reports copies in data directories that no longer belong to their
// volumes. All share one line, because there may be thousands for some seconds. Copies of
// ours are left over whenever a volume has moved, so they are no reason to warn.
func leftOverProblems(all []cluster.ViewLeftOver) []cluster.ViewProblem {
	tell := warn
	if !slices.ContainsFunc(all, func(l cluster.ViewLeftOver) bool { return !l.Ours }) {
		tell = info
	}
	switch len(all) {
	case 0:
		return nil
	case 1:
		return []cluster.ViewProblem{tell(copyLeftOver, "volume %d: %s on node %s is left over and not served: %s", all[0].Volume, all[0].Path, all[0].Node, all[0].Why)}
	}
	return []cluster.ViewProblem{tell(copyLeftOver, "%d copies are left over in data directories and not served; the first is %s of volume %d on node %s: %s",
		len(all), all[0].Path, all[0].Volume, all[0].Node, all[0].Why)}
}
