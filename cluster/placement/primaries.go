package placement

import (
	"math"
	"slices"

	"weedd/volume"
)

// HandOver is a volume whose primary should move to another node.
type HandOver struct {
	Volume   volume.ID
	Epoch    volume.Epoch
	From, To volume.NodeID
}

// BalancePrimaries returns the hand-over that does most to even out the primaries, and false if none is worth it.
// Volumes for which inCooldown is true are skipped. Each hand-over evens out the counts, so this comes to an end.
func BalancePrimaries(v View, settings Settings, inCooldown func(volume.ID) bool) (best HandOver, ok bool) {
	p, counts := newPlanner(v, settings), countPrimaries(v)
	bestGain := 0
	for vol := range v.eachVolume {
		e := vol.Entry
		isInUse := !isNewOrExpired(e) && e.Restoring == nil
		if !isInUse || inCooldown(e.Volume) || !p.needsNothing(vol) {
			continue
		}
		for _, h := range e.InSync {
			gain := counts.gainOfHandOver(e, h.Node)
			if gain > bestGain && p.byID[h.Node].acceptsCopies() && vol.isHealthy(h) && !vol.isOnFullDisk(h) {
				bestGain = gain
				best, ok = HandOver{Volume: e.Volume, Epoch: e.Epoch, From: e.Primary, To: h.Node}, true
			}
		}
	}
	return best, ok
}

// primaryCounts says how many volumes each node leads. Open volumes are counted apart from the others.
type primaryCounts struct {
	ofOpen, ofOthers map[volume.NodeID]int
	routes           routeCounts
}

func countPrimaries(v View) primaryCounts {
	counts := primaryCounts{map[volume.NodeID]int{}, map[volume.NodeID]int{}, routeCounts{}}
	for i := range v.Volumes {
		e := v.Volumes[i].Entry
		counts.routes.add(e)
		counts.ofVolumesLike(e)[e.Primary]++
	}
	return counts
}

func (c primaryCounts) ofVolumesLike(e *volume.Entry) map[volume.NodeID]int {
	if e.State == volume.StateOpen {
		return c.ofOpen
	}
	return c.ofOthers
}

// gainOfHandOver rates making successor the primary of e; 0 means that it is not worth it. The gain is how many more
// volumes the primary leads than the successor, if that is more than one and more than a tenth of the primary's.
//
// But routes count first. A route is the primary and the follower of an S3 volume with two copies, and a hand-over
// reverses it. Both directions should have equally many volumes, so evening them out beats every other gain.
func (c primaryCounts) gainOfHandOver(e *volume.Entry, successor volume.NodeID) int {
	if r, hasRoute := routeOf(e); hasRoute {
		switch surplus := c.routes.surplus(r); {
		case surplus < 1: // the route and its reverse would become less even
			return 0
		case surplus > 1 && successor == r.follower: // they would become more even
			return math.MaxInt
		}
	}
	led := c.ofVolumesLike(e)
	gap, tolerated := led[e.Primary]-led[successor], max(1, led[e.Primary]/10)
	if gap <= tolerated {
		return 0
	}
	return gap
}

// preferRequested returns the successors that were requested, or all of them if none was.
func preferRequested(successors, requested []volume.Holder) []volume.Holder {
	isNotRequested := func(h volume.Holder) bool { return !slices.Contains(requested, h) }
	wanted := slices.DeleteFunc(slices.Clone(successors), isNotRequested)
	if len(wanted) == 0 {
		return successors
	}
	return wanted
}
