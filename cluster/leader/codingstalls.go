package leader

import (
	"cmp"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	// stallAfterError is how long a conversion may stand still after a step of it has failed.
	stallAfterError = time.Minute
	// conversionStallAfter is how long it may without that. Nodes report each hundredth of a volume.
	conversionStallAfter = 5 * time.Minute
)

// Problems of conversions.
const (
	codingStalled problemType = "coding-stalled"
	codingWaiting problemType = "coding-waiting"
)

// conversionMonitor notices work on shards that makes no progress. It is not safe for concurrent
// use.
type conversionMonitor struct {
	list []*trackedConversion // in the order of the volumes
}

// trackedConversion is a conversion with its history.
type trackedConversion struct {
	placement.Conversion
	seenMarks    map[string]bool // all ProgressMarks that it has had
	progressedAt time.Time       // of its last progress
	lastError    string          // the last that was seen since then
}

// update replaces the tracked conversions by those found. One has made progress if it shows a progress mark that
// it has not shown before. One without an error also counts as advancing while another conversion on one of its
// nodes does, because a node works on one volume at a time.
func (cs *conversionMonitor) update(now time.Time, found []placement.Conversion) {
	previous := map[volume.ID]*trackedConversion{}
	for _, c := range cs.list {
		previous[c.Volume] = c
	}
	cs.list = nil
	busy := map[volume.NodeID]bool{} // the nodes on which some conversion has advanced
	for _, latest := range found {
		c := previous[latest.Volume]
		// Requested means that it cannot begin yet. Waiting to begin and running are timed separately.
		if c == nil || c.Requested != latest.Requested {
			c = &trackedConversion{seenMarks: map[string]bool{}, progressedAt: now}
		}
		c.Conversion = latest
		if advanced := c.noteMarks(latest.ProgressMarks); advanced {
			c.progressedAt, c.lastError = now, ""
			for _, n := range latest.Nodes {
				busy[n] = true
			}
		}
		c.lastError = cmp.Or(latest.Error, c.lastError)
		cs.list = append(cs.list, c)
	}
	for _, c := range cs.list {
		if c.lastError == "" && slices.ContainsFunc(c.Nodes, func(n volume.NodeID) bool { return busy[n] }) {
			c.progressedAt = now // it may be waiting for its turn
		}
	}
}

// noteMarks remembers the marks, and reports whether one of them is new.
func (c *trackedConversion) noteMarks(marks []string) (anyNew bool) {
	for _, mark := range marks {
		if !c.seenMarks[mark] {
			c.seenMarks[mark], anyNew = true, true
		}
	}
	return anyNew
}

// problems reports the conversions that have made no progress, or have not begun, for too long.
func (cs *conversionMonitor) problems(now time.Time) (out []cluster.ViewProblem) {
	const advice = "remove that cause; the work then goes on by itself"
	for _, c := range cs.list {
		switch stalledFor := now.Sub(c.progressedAt); {
		case c.lastError != "" && stalledFor >= stallAfterError:
			p := errorProblem(codingStalled, "volume %d: %s makes no progress: %s", c.Volume, c.What, c.lastError)
			out = append(out, withFirstStep(p, advice))
		case stalledFor < conversionStallAfter: // it is too early to report
		case c.Requested: // it has not begun
			p := warnProblem(codingWaiting, "volume %d: %s has not begun: %s", c.Volume, c.What, c.Waits)
			out = append(out, withFirstStep(p, advice))
		default:
			p := errorProblem(codingStalled, "volume %d: %s makes no progress: %s", c.Volume, c.What, c.Waits)
			out = append(out, withFirstStep(p, advice))
		}
	}
	return out
}
