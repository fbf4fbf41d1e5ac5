package leader

import (
	"testing"

	"weedd/cluster"
)

func TestARepairThatCannotEndHasNoDuration(t *testing.T) {
	for problem, want := range map[problemType]int64{volumeDegraded: 6, volumeUnreadable: cluster.UnknownSeconds, repairStuck: cluster.UnknownSeconds} {
		v := cluster.View{Repair: cluster.ViewWork{Copies: 2, Seconds: 6}, Problems: []cluster.ViewProblem{{Type: string(problem)}}}
		dropHopelessEstimate(&v)
		if v.Repair.Seconds != want {
			t.Errorf("with %s: %d seconds, want %d", problem, v.Repair.Seconds, want)
		}
	}
}
