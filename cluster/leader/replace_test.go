package leader_test

import (
	"context"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// The leader has the last report of the dead host, and nobody is left to take it back.
func TestReplacingADeadHostEndsUnderTheLeaderThatSawItDie(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 1, "a", "b", "c")
		l.server("c").set(volume.CopyReport{Volume: 900, Copy: 77, State: volume.CopyHealthy, Damaged: 1})
		time.Sleep(time.Second)
		l.kill("c")
		if _, err := l.current().Operate(context.Background(), cluster.Operation{Drain: &cluster.Drain{Node: "c"}}); err != nil {
			t.Fatal(err)
		}
		l.within(time.Minute, "the drain is done and nothing is amiss", func() bool {
			v := l.view()
			return len(v.Drains) == 1 && v.Drains[0].Done && len(v.LeftOvers) == 0 && v.Health() == "healthy"
		})
		l.start("c")
		l.within(time.Minute, "the host drops its copies when it does return", func() bool { return len(l.server("c").dropsSeen()) > 0 })
	})
}
