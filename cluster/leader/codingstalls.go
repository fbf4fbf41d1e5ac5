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
	// troubledAfter is how long a conversion may stand still after a step of it has failed.
	troubledAfter = time.Minute
	// stillAfter is how long it may without that. Nodes report each hundredth of a volume.
	stillAfter = 5 * time.Minute
)

// Problems of conversions.
const (
	codingStalled problemType = "coding-stalled"
	codingWaiting problemType = "coding-waiting"
)

// conversions notices work on shards that makes no progress. It is not safe for concurrent
// use.
type conversions struct {
	list []*converting // in the order of the volumes
}

// converting is a conversion with its history.
type converting struct {
	placement.Conversion
	seen    map[string]bool // marks
	since   time.Time       // of its last progress
	trouble string          // the last that was seen since then
}

func (cs *conversions) look(now time.Time, found []placement.Conversion) {
	was := map[volume.ID]*converting{}
	for _, c := range cs.list {
		was[c.Volume] = c
	}
	cs.list = nil
	busy := map[volume.NodeID]bool{}
	for _, f := range found {
		c := was[f.Volume]
		if c == nil || c.Requested != f.Requested {
			c = &converting{seen: map[string]bool{}, since: now}
		}
		c.Conversion = f
		for _, mark := range f.ProgressMarks {
			if !c.seen[mark] {
				c.seen[mark], c.since, c.trouble = true, now, ""
				for _, n := range f.Nodes {
					busy[n] = true
				}
			}
		}
		c.trouble = cmp.Or(f.Error, c.trouble)
		cs.list = append(cs.list, c)
	}
	for _, c := range cs.list {
		if c.trouble == "" && slices.ContainsFunc(c.Nodes, func(n volume.NodeID) bool { return busy[n] }) {
			c.since = now // it may be waiting for its turn
		}
	}
}

func (cs *conversions) problems(now time.Time) (out []cluster.ViewProblem) {
	const cure = "remove that cause; the work then goes on by itself"
	for _, c := range cs.list {
		switch still := now.Sub(c.since); {
		case c.trouble != "" && still >= troubledAfter:
			out = append(out, first(fail(codingStalled, "volume %d: %s makes no progress: %s", c.Volume, c.What, c.trouble), cure))
		case still < stillAfter:
		case c.Requested:
			out = append(out, first(warn(codingWaiting, "volume %d: %s has not begun: %s", c.Volume, c.What, c.Waits), cure))
		default:
			out = append(out, first(fail(codingStalled, "volume %d: %s makes no progress: %s", c.Volume, c.What, c.Waits), cure))
		}
	}
	return out
}
