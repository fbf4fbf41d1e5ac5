package placement_test

import (
	"errors"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// A leader that has never met a lost node knows only its id. Once that is drained, nothing may wait for it.
func TestNothingWaitsForADrainedNodeThatWasNeverMet(t *testing.T) {
	t.Parallel()
	full := node("a/r/1", 0)
	full.SupportsRestore = true
	unmet := placement.Node{ID: "2", AwayFor: 1}
	for _, isDrained := range []bool{false, true} {
		unmet.Drain.Node = isDrained
		v := placement.View{Nodes: []placement.Node{full, unmet}}
		if _, err := placement.ChooseNodes(v, placement.GrowRequest{}); errors.Is(err, volume.ErrNoSpace) != isDrained {
			t.Errorf("drained %t: a new volume gets: %v", isDrained, err)
		}
		if err := placement.WhyNoRoom(v, func() placement.View { return v }, "", 0, time.Now()); (err != nil) != isDrained {
			t.Errorf("drained %t: the status is told: %v", isDrained, err)
		}
		if err := placement.CheckReplication(v, volume.Spec{Placement: place(t, "001")}); (err != nil) != isDrained {
			t.Errorf("drained %t: two copies get: %v", isDrained, err)
		}
		restore := cluster.Restore{Cluster: "old", Volumes: []cluster.RestoreVolume{{Volume: 1, Origin: "old"}}}
		plan, err := placement.PlanRestore(v, catalog.New(), placement.Settings{}, placement.RestoreRequest{Restore: restore})
		if isRefused := err == nil && plan.Outcomes[0].State == cluster.RestoreRefused; isRefused != isDrained {
			t.Errorf("drained %t: a restore gets: %+v, %v", isDrained, plan, err)
		}
	}
}
