package leader

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

const decisionsLost problemType = "decisions-lost"

// lostDecisionAfter is how long a copy may be ahead of the leader's catalog. A node may hear of a
// decision a moment before this master applies it, or learns that it no longer leads.
const lostDecisionAfter = 3 * time.Second

// lostDecisionMonitor finds copies that have an epoch, a generation or a version of their entry
// which the catalog has not reached. So the masters have lost decisions, as when they were restored from
// snapshots. Such a copy cannot obey its entry. It is safe for concurrent use.
type lostDecisionMonitor struct {
	mu         sync.Mutex
	aheadSince map[volume.ID]time.Time
	// proven lists the volumes of which a copy that the entry names was ahead for long. They stay
	// listed when the catalog catches up, because its numbers then mean other decisions.
	proven map[volume.ID]time.Time
}

// update notes since when each volume has had a copy that is ahead of its entry, which means that the copy has seen a
// decision that the catalog lacks. If a copy that the entry names stays ahead for lostDecisionAfter, the masters have
// certainly lost decisions. Such a volume is "proven", and stays listed for the rest of the term.
func (u *lostDecisionMonitor) update(view placement.View, now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	since := map[volume.ID]time.Time{}
	if u.proven == nil {
		u.proven = map[volume.ID]time.Time{}
	}
	for i := range view.Volumes {
		e := view.Volumes[i].Entry
		for _, c := range view.Volumes[i].Copies {
			ahead := c.Report.Epoch > e.Epoch || c.Report.Generation > e.Generation || c.Report.EntryVersion > e.Version
			if !ahead || e.Unsure { // after a recovery it is known already that decisions may be lost
				continue
			}
			_, inEntry := e.Names(volume.Holder{Node: c.Node, Copy: c.Report.Copy})
			// A node refuses to replace a copy with a newer epoch, so that counts even if the entry does not name it.
			cannotBeReplaced := c.Report.Epoch > e.Epoch && c.Report.Spec.Collection == e.Spec.Collection
			if inEntry || cannotBeReplaced {
				since[e.Volume] = cmp.Or(u.aheadSince[e.Volume], now)
			}
			if inEntry && now.Sub(since[e.Volume]) >= lostDecisionAfter {
				u.proven[e.Volume] = since[e.Volume]
			}
		}
	}
	maps.Copy(since, u.proven) // the other volumes drop out as soon as no copy is ahead
	u.aheadSince = since
}

// problems reports that the masters have lost decisions, once a copy has been ahead for lostDecisionAfter. It advises
// a recovery, because only that ends the use of old epochs, versions, keys and volume ids (rule R3).
func (u *lostDecisionMonitor) problems(v *cluster.View, now time.Time) []cluster.ViewProblem {
	u.mu.Lock()
	defer u.mu.Unlock()
	isTooRecent := func(id volume.ID) bool { return now.Sub(u.aheadSince[id]) < lostDecisionAfter }
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(u.aheadSince)), isTooRecent)
	if len(ids) == 0 {
		return nil
	}
	p := errorProblem(decisionsLost, "the masters have lost a part of their state, "+
		"probably because one was restored from a snapshot: "+
		"copies of %s are newer than the masters know, the first of volume %d; "+
		"writes may hang, and file ids may be given out twice",
		volume.Count(len(ids), "volume"), ids[0])
	return []cluster.ViewProblem{withRecovery(p, v)}
}

// withRecovery advises weedd recover on the host of the leader, and the stop that must precede it.
func withRecovery(p cluster.ViewProblem, v *cluster.View) cluster.ViewProblem {
	p = withFirstStep(p, "%s", howToStopForRecovery(v))
	return withCommand(p, v.Leader.Address, "weedd recover")
}
