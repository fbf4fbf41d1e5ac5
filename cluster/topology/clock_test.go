package topology_test

import (
	"testing"
	"time"

	"weedd/cluster/topology"
	"weedd/volume"
)

func TestALeaderWithAWrongClockBlamesNobodyElse(t *testing.T) {
	t.Parallel()
	right := time.Unix(2e9, 0)
	for _, ahead := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
		now := right.Add(ahead)
		m := topology.New(topology.Settings{}, now)
		m.SetClockAhead(ahead)
		if got, want := m.SlowestClock(now), right.Add(min(ahead, 0)); !got.Equal(want) {
			t.Errorf("ahead by %v: data is deleted as of %v, not %v", ahead, got, want)
		}
		m.Report(m.Attach("other", now), volume.Report{Node: "other", Full: true, Now: right}, now)
		m.Report(m.Attach("self", now), volume.Report{Node: "self", Full: true, Now: now}, now)
		if ns := m.Nodes(now); ns[0].ClockMS != 0 || ns[1].ClockMS != ahead.Milliseconds() {
			t.Errorf("ahead by %v: %+v", ahead, ns)
		}
	}
}
