package leader

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
)

const lossWouldNotFit problemType = "loss-would-not-fit"

// A shortfall is what would have no room after the loss of some disks.
type shortfall struct {
	lost  []cluster.NodeID
	bytes int64
}

// fillShortfalls works out, for a cluster that is only the disks of one host, whether the data of a dead disk could be
// rebuilt on the others. It sets each node's Shortfall: the bytes that would have no room if its disk died. It returns
// the worst loss of one disk, and the worst loss of two if the host is set up to survive that. A loss whose data would
// fit is left out.
func (t *term) fillShortfalls(
	v *cluster.View, observed placement.View, cat *catalog.Catalog, now time.Time,
) (worst []shortfall) {
	if !v.IsOnlyDisks() || !placement.MayLackRoom(observed.Nodes, v.Disks.Losses()) {
		return nil
	}
	if observed.Volumes == nil { // observe leaves them out while the cluster is quiet
		observed = t.topo.View(cat, now)
	}
	const allDirs = ""
	givesWay := t.trashForRebuilds(v)
	for i, n := range v.Nodes {
		v.Nodes[i].Shortfall = max(placement.Shortfall(observed, n.ID, allDirs)-givesWay, 0)
	}
	add := func(lost ...cluster.NodeID) {
		worst = append(worst, shortfall{lost, placement.NotRebuilt(observed, lost...) - givesWay})
	}
	byShortfall := func(a, b cluster.ViewNode) int { return cmp.Compare(a.Shortfall, b.Shortfall) }
	if n := slices.MaxFunc(v.Nodes, byShortfall); n.Shortfall > 0 {
		add(n.ID)
	}
	if v.Disks.SurvivesTwo {
		if pair := worstPair(v.Nodes, observed, givesWay); pair != nil {
			add(pair...)
		}
	}
	return worst
}

// worstPair returns the two disks whose loss would leave the most data without room; nil if all data would fit. Each
// pair takes a pass over all volumes, so only the pairs with the largest disk are tried. Its loss takes away the most
// data and room. spare is room that the disks would gain.
func worstPair(nodes []cluster.ViewNode, observed placement.View, spare int64) (worst []cluster.NodeID) {
	bySize := func(a, b cluster.ViewNode) int { return cmp.Compare(sizeOfDisks(a), sizeOfDisks(b)) }
	largest, mostBytes := slices.MaxFunc(nodes, bySize), spare
	for _, n := range nodes {
		if n.ID == largest.ID {
			continue
		}
		if bytes := placement.ShortfallOfTwo(observed, largest.ID, n.ID); bytes > mostBytes {
			worst, mostBytes = []cluster.NodeID{largest.ID, n.ID}, bytes
		}
	}
	return worst
}

func sizeOfDisks(n cluster.ViewNode) (size uint64) {
	for _, d := range n.Disks {
		size += d.AllB
	}
	return size
}

// shortfallProblems warns that the data of a dead disk would have no room on the others. It is silent while a disk is
// faulty or drained, because that disk's problem has the advice, and while reports are missing.
func shortfallProblems(v *cluster.View, worst []shortfall) []cluster.ViewProblem {
	if len(worst) == 0 || len(v.Disks.Faulty())+len(v.Drains) > 0 || v.AwaitsReports() {
		return nil
	}
	var sentences []string
	for _, s := range worst {
		sentence, areDisks := s.describe(v)
		if !areDisks {
			return nil
		}
		sentences = append(sentences, sentence)
	}
	p := warnProblem(lossWouldNotFit, "%s, and uploads may stop", strings.Join(sentences, "; "))
	return []cluster.ViewProblem{withFirstStep(p,
		"add a disk with weedd disk add, or delete objects; or keep a spare disk at hand")}
}

// describe returns a sentence on what would follow from the loss. areDisks is false, and there is no sentence, if one
// of the lost nodes is not on a disk of v.
func (s shortfall) describe(v *cluster.View) (sentence string, areDisks bool) {
	var paths []string
	for _, id := range s.lost {
		d, isDisk := v.FindDisk(id)
		if !isDisk {
			return "", false
		}
		paths = append(paths, d.Path)
	}
	format := "if disk %s dies, %s of its data have no room on the others until you replace it"
	if len(paths) == 2 {
		format = "if disks %s both die, %s of their data have no room on the others until you replace them"
	}
	return fmt.Sprintf(format, strings.Join(paths, " and "), cluster.Bytes(s.bytes)), true
}
