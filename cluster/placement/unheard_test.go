package placement_test

import (
	"slices"
	"testing"

	"weedd/cluster/placement"
	"weedd/volume"
)

// The other node may have been down since before the election, and the disk may come back.
func TestACopyStaysInSyncWhileTheOtherNodeHasNotBeenHeard(t *testing.T) {
	t.Parallel()
	entry := volume.Entry{Spec: volume.Spec{Placement: 1}, State: volume.StateOpen, Primary: "1", InSync: hs("1.1", "2.2")}
	for _, heard := range []bool{false, true} {
		v := placement.View{Nodes: []placement.Node{node("a/r/1", 9), node("a/r/2", 9)}, Volumes: []placement.Volume{vol(entry, rep("1", 1, volume.CopyLost))}}
		v.Nodes[1].Ready = heard
		inSync := entry.InSync
		for _, s := range placement.Reconcile(v, placement.Settings{}) {
			inSync = s.Change.Next.InSync
		}
		if slices.Contains(inSync, entry.InSync[0]) == heard {
			t.Errorf("heard: %v; in sync: %v", heard, inSync)
		}
	}
}
