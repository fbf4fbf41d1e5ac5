package leader

import (
	"testing"
	"time"

	"weedd/cluster"
)

func TestARepairThatCannotEndHasNoDuration(t *testing.T) {
	for problem, want := range map[problemType]int64{volumeDegraded: 6, volumeUnreadable: cluster.UnknownSeconds, repairStuck: cluster.UnknownSeconds, shardsStuck: cluster.UnknownSeconds} {
		v := cluster.View{Repair: cluster.ViewWork{Copies: 2, Seconds: 6}, Problems: []cluster.ViewProblem{{Type: string(problem)}}}
		dropHopelessEstimate(&v)
		if v.Repair.Seconds != want || (v.Repair.Waits != "") != (want == cluster.UnknownSeconds) {
			t.Errorf("with %s: %d seconds, want %d", problem, v.Repair.Seconds, want)
		}
	}
}

func TestTheRateOfARepairOutlastsPausesAndFurtherWork(t *testing.T) {
	for name, c := range map[string]struct {
		left []int64 // each minute
		want int64   // seconds
	}{
		"steady":        {[]int64{6000, 5400, 4800}, 480},
		"a late start":  {[]int64{6000, 6000, 6000, 5400}, 540},
		"a pause":       {[]int64{6000, 4800, 4800}, 480},
		"a second loss": {[]int64{6000, 5400, 4800, 9000, 7800}, 780},
	} {
		var samples []byteSample
		for i, left := range c.left {
			samples = appendSample(samples, byteSample{time.Unix(int64(60*i), 0), left})
		}
		if _, got := estimateRate(samples); got != c.want {
			t.Errorf("%s: %d seconds, want %d", name, got, c.want)
		}
	}
}
