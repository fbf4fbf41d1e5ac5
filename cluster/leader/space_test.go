package leader

import (
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

func TestShardsCanTakeOnlyTheRoomThatEnoughNodesHave(t *testing.T) {
	t.Parallel()
	for want, free := range map[int64][]uint64{30: {100, 10, 10}, 6: {100, 100, 100, 100, 1, 1}, 66: {10, 10, 10, 10, 10, 10, 10}} {
		nodes := []cluster.ViewNode{{}} // a dead one
		for i, bytes := range free {
			nodes = append(nodes, cluster.ViewNode{ID: volume.NodeID('a' + rune(i)), Alive: true, Disks: []volume.DiskReport{{FreeB: bytes}}})
		}
		if got := new(spaceState).sum(nodes, volume.Spec{Placement: 1}, drains{}.of).Even; got != want {
			t.Errorf("%v: %d, want %d", free, got, want)
		}
	}
}

type drains map[volume.NodeID]volume.DrainOrder

func (d drains) of(id volume.NodeID) volume.DrainOrder { return d[id] }

func TestWhatIsDrainedHasNoUsableSpace(t *testing.T) {
	t.Parallel()
	var nodes []cluster.ViewNode
	for _, id := range []volume.NodeID{"a", "b", "c"} {
		nodes = append(nodes, cluster.ViewNode{ID: id, Alive: true, Disks: []volume.DiskReport{{Dir: "/1", FreeB: 10}, {Dir: "/2", FreeB: 10}}})
	}
	for want, drained := range map[int64]drains{30: {}, 25: {"a": {Dirs: []string{"/2"}}}, 20: {"a": {Node: true}}} {
		if got := new(spaceState).sum(nodes, volume.Spec{Placement: 1}, drained.of).Usable; got != want {
			t.Errorf("%v: %d, want %d", drained, got, want)
		}
	}
}

func TestTheRoomForACompactionIsNotUsable(t *testing.T) {
	t.Parallel()
	for free, want := range map[uint64]int64{100: 30, 70: 0, 40: 0} {
		disk := volume.DiskReport{FreeB: free, MinFreeB: 10, KeptB: 60}
		space := new(spaceState).sum([]cluster.ViewNode{{Alive: true, Disks: []volume.DiskReport{disk}}}, volume.Spec{}, drains{}.of)
		if space.Usable != want || space.Available != int64(free)-10 {
			t.Errorf("%d free: %+v, want %d usable", free, space, want)
		}
	}
}

func TestDeletedObjectsCountOnceAsUsable(t *testing.T) {
	t.Parallel()
	const stored, deleted = 1000, 400
	// The volumes report these bytes as garbage already, which the usable space has by itself.
	for reported, want := range map[int64]int64{0: deleted, 100: deleted - 100, deleted: 0} {
		blobs := cluster.ViewGroup{Spec: volume.Spec{Collection: volume.ReservedCollection("1")}, Bytes: stored, Disk: 2 * stored, Garbage: reported}
		v := cluster.View{S3: new(cluster.ViewS3)}
		v.S3.Store, v.S3.Contents = "1", &cluster.S3Contents{Bytes: stored - deleted, GarbageBytes: deleted}
		v.Summary, v.Space.Copies = &cluster.ViewSummary{Groups: []cluster.ViewGroup{blobs}}, 2
		leading := &term{opt: &Options{GarbageThreshold: 0.3}}
		leading.addDeletedObjects(&v)
		if v.Space.Usable != want {
			t.Errorf("with %d bytes reported: %d, want %d", reported, v.Space.Usable, want)
		}
	}
}

// On a host with disks, "add a volume server" becomes "add a disk", which gives no second rack.
func TestTheAdviceForAnUnmetReplicationFitsWhatIsMissing(t *testing.T) {
	t.Parallel()
	for usual, want := range map[volume.Placement]string{2: "add a volume server", 10: "add a host", 100: "add a host"} {
		if p := unmetReplicationProblem(usual, volume.ErrUnsatisfiable); !strings.HasPrefix(p.First, want) {
			t.Errorf("replication %s: %q", usual, p.First)
		}
	}
}

func TestAFullDiskWithoutAutomaticCompactionNamesTheSetting(t *testing.T) {
	t.Parallel()
	full := placement.Shortage{Disk: volume.DiskReport{AllB: 100, FreeB: 1, Full: true}, Stored: 99}
	for threshold, isNamed := range map[float64]bool{0: true, 0.3: false} {
		leading := &term{opt: &Options{GarbageThreshold: threshold}}
		if cause := leading.causeOf(full, nil); strings.Contains(cause.advice, "garbage_threshold") != isNamed {
			t.Errorf("with the threshold %v: %+v", threshold, cause)
		}
	}
}
