package placement_test

import (
	"testing"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

// An operator has changed the type of all directories. Redundancy matters more than the type.
func TestARetypedVolumeIsRepairedOnTheNewType(t *testing.T) {
	t.Parallel()
	for disk, repaired := range map[volume.DiskType]bool{"ssd": true, "": false} {
		left := rep("1", 1, volume.CopyHealthy)
		left.Report.Dir, left.Report.Spec.Disk = "/d", disk
		e := volume.Entry{Spec: volume.Spec{Placement: 1}, Primary: "1", InSync: hs("1.1", "2.2")}
		v := placement.View{Nodes: nodes("a/r/1", "a/r/2", "a/r/3"), Volumes: []placement.Volume{vol(e, left)}}
		v.Nodes[0].Disks[0].Disk, v.Nodes[2].Disks[0].Disk = disk, "ssd"
		v.Nodes[1] = gone(v.Nodes[1], time.Hour)
		steps := placement.Reconcile(v, placement.Settings{})
		if joins := len(steps) == 1 && len(steps[0].Change.Next.Joining) == 1 && steps[0].Change.Next.Joining[0].Node == "3"; joins != repaired {
			t.Errorf("with the other copy on type %q: %+v", disk, steps)
		}
	}
}
