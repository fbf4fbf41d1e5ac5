package placement_test

import (
	"testing"

	"weedd/cluster/placement"
	"weedd/volume"
)

func TestAPartOfAFileIsProgressOfARepair(t *testing.T) {
	t.Parallel()
	done := func(receiving int64) int64 {
		joining := rep("2", 2, volume.CopyHealthy)
		joining.Report.Receiving = receiving
		e := volume.Entry{Spec: volume.Spec{Placement: 1}, Primary: "1", InSync: []volume.Holder{{Node: "1", Copy: 1}}, Joining: []volume.Holder{{Node: "2", Copy: 2}}}
		chores := placement.CopyTasks(placement.View{
			Nodes:   []placement.Node{node("a/r/1", 9), node("a/r/2", 9)},
			Volumes: []placement.Volume{vol(e, rep("1", 1, volume.CopyHealthy), joining)},
		}, placement.Settings{})
		if len(chores) != 1 {
			t.Fatalf("chores: %+v", chores)
		}
		return chores[0].Progress
	}
	if done(1<<20) == done(2<<20) {
		t.Error("the repair seems to stand still")
	}
}
