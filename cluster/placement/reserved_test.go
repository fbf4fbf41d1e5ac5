package placement_test

import (
	"slices"
	"strings"
	"testing"

	"weedd/cluster/placement"
	"weedd/volume"
)

// Rule N7. An older volume server would serve the blobs to clients, and not to the gateways.
func TestAnOlderVolumeServerGetsNoBlobsOfS3(t *testing.T) {
	t.Parallel()
	v := placement.View{Nodes: nodes("a/r/1", "a/r/2", "a/r/3")}
	v.Nodes[1].PredatesS3 = true
	spec := volume.Spec{Collection: volume.ReservedCollection("0123456789abcdef"), Placement: 1}
	sets, err := placement.PlaceVolumes(v, placement.GrowRequest{Spec: spec}, 3)
	if err != nil || slices.Contains(slices.Concat(sets...), "2") {
		t.Errorf("new volumes: %v, %v", sets, err)
	}
	v.Nodes = v.Nodes[:2]
	if _, err := placement.ChooseNodes(v, placement.GrowRequest{Spec: spec}); err == nil || !strings.Contains(err.Error(), "1 must be upgraded") {
		t.Errorf("without another node: %v", err)
	}
	for collection, want := range map[string]int{spec.Collection: 0, "photos": 1} {
		v.Volumes = []placement.Volume{vol(volume.Entry{Spec: volume.Spec{Collection: collection, Placement: 1}, Primary: "1", InSync: hs("1.1")})}
		if steps := placement.Reconcile(v, placement.Settings{}); len(steps) != want {
			t.Errorf("the repair of a volume of %s takes %d steps, want %d", collection, len(steps), want)
		}
	}
}

func TestBalancingMovesNoBlobsOfS3ToAnOlderVolumeServer(t *testing.T) {
	t.Parallel()
	for _, old := range []bool{false, true} {
		v := placement.View{Nodes: []placement.Node{stock("a/r/1", 1000, 0), stock("a/r/2", 1000, 0)}}
		v.Nodes[1].PredatesS3 = old
		stored(&v, 20, 30, 0, "1")
		for _, vol := range v.Volumes {
			vol.Entry.Spec.Collection = volume.ReservedCollection("0123456789abcdef")
		}
		if got := moves(placement.PlanBalance(v, placement.Settings{VolumeLimit: 30 * gib})); (got == "") != old {
			t.Errorf("the empty node is old: %v; moves: %q", old, got)
		}
	}
}
