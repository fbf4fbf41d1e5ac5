package leader_test

import (
	"testing"
	"time"

	"weedd/cluster"
)

func TestTheSummaryIsCountedAgainOnlyAfterAChange(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 1, "a", "b", "c")
		summarize := func() cluster.View {
			v, err := l.current().Summary(cluster.ViewQuery{})
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		l.within(time.Minute, "an idle cluster is not counted again", func() bool {
			before := summarize()
			time.Sleep(5 * time.Second)
			return before.Health() == "healthy" && summarize().Summary == before.Summary
		})
		l.kill("c")
		l.within(time.Minute, "the node is down", func() bool {
			nodes, _ := l.current().Nodes()
			return !nodes[2].Alive
		})
		if v := summarize(); v.Summary.Degraded.Volumes == 0 || len(v.Problems) == 0 {
			t.Errorf("the summary hides that a node is down: %+v", v.Summary)
		}
	})
}
