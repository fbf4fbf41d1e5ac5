package leader

import (
	"cmp"
	"slices"
	"time"

	"weedd/cluster"
)

// noteClock tells the topology how far the leader's clock is from the masters' time.
func (t *term) noteClock() {
	t.topo.SetClockAhead(time.Now().Round(0).Sub(t.opt.Now()).Round(time.Millisecond))
}

// maxClockOffset is by how much the clock of a node may differ from the masters' time.
const maxClockOffset = 10 * time.Second

// clockProblems reports wrong clocks, once for each node.
func clockProblems(v *cluster.View, names cluster.Names) (out []cluster.ViewProblem) {
	check := func(who, address string, offsetMS int64) {
		if offset := time.Duration(offsetMS) * time.Millisecond; offset.Abs() > maxClockOffset {
			p := warnProblem(clockWrong, "%s: its clock is off by %v", who, offset.Round(time.Second))
			out = append(out, withCommand(p, address, "timedatectl set-ntp true"))
		}
	}
	for _, n := range v.Nodes {
		if n.Alive {
			check("volume server "+names.Of(n.ID), n.URL, n.ClockMS)
		}
	}
	for _, m := range v.Masters {
		isVolumeServerToo := slices.ContainsFunc(v.Nodes, func(n cluster.ViewNode) bool { return n.ID == m.ID })
		if m.Alive && !isVolumeServerToo {
			check("master "+cmp.Or(m.Address, string(m.ID)), m.Address, m.ClockMS)
		}
	}
	return out
}
