package leader

import (
	"cmp"
	"slices"
	"time"

	"weedd/cluster"
)

// mastersTime returns the time that the masters' clocks agree on. The leader's own clock
// serves only to measure durations.
func (t *term) mastersTime() time.Time {
	if t.opt.Now == nil {
		return time.Now()
	}
	return t.opt.Now()
}

// noteClock tells the topology how far the leader's clock is from the masters' time.
func (t *term) noteClock() {
	t.topo.SetClockAhead(time.Now().Round(0).Sub(t.mastersTime()).Round(time.Millisecond))
}

// maxClockOffset is by how much the clock of a node may differ from the masters' time.
const maxClockOffset = 10 * time.Second

// clockProblems reports wrong clocks, once for each node.
func clockProblems(v *cluster.View, names cluster.Names) (out []cluster.ViewProblem) {
	check := func(who, address string, ms int64) {
		if off := time.Duration(ms) * time.Millisecond; off.Abs() > maxClockOffset {
			out = append(out, withCommand(warnProblem(clockWrong, "%s: its clock is off by %v", who, off.Round(time.Second)), address, "timedatectl set-ntp true"))
		}
	}
	for _, n := range v.Nodes {
		if n.Alive {
			check("volume server "+names.Of(n.ID), n.URL, n.ClockMS)
		}
	}
	for _, m := range v.Masters {
		if m.Alive && !slices.ContainsFunc(v.Nodes, func(n cluster.ViewNode) bool { return n.ID == m.ID }) {
			check("master "+cmp.Or(m.Address, string(m.ID)), m.Address, m.ClockMS)
		}
	}
	return out
}
