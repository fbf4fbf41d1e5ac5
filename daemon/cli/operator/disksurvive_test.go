package operator

import (
	"fmt"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

func TestSurvivingTwoNeedsRoomInAllAndOnSixDisks(t *testing.T) {
	t.Parallel()
	for want, free := range map[string][]uint64{ // the first three disks hold 200 bytes of shards each
		"<nil>":                   {80, 80, 80, 160, 160, 160},
		"the further copies take": {0, 0, 0, 120, 120, 120},
		"the fullest lack 100 B":  {800, 800, 800, 800, 800, 0},
	} {
		v := cluster.View{Summary: &cluster.ViewSummary{}, Coding: cluster.ViewCoding{Plain: cluster.ViewKept{Bytes: 400, Disk: 800}, Coded: cluster.ViewKept{Disk: 600}}}
		for i, bytes := range free {
			id := cluster.NodeID(fmt.Sprint(i))
			v.Nodes = append(v.Nodes, cluster.ViewNode{ID: id, Disks: []volume.DiskReport{{FreeB: bytes}}})
			if i < 3 {
				v.Summary.Dirs = append(v.Summary.Dirs, cluster.ViewDir{Node: id, Disk: 200})
			}
		}
		if err := checkRoomToSurviveTwo(v); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with %v free: %v, want %s", free, err, want)
		}
	}
}

func TestRoomForThirdCopiesDoesNotCountOnDisksThatHaveTheData(t *testing.T) {
	t.Parallel()
	for free, fits := range map[uint64]bool{40: false, 160: true} { // on each of the four small disks
		v := cluster.View{Summary: &cluster.ViewSummary{}, Coding: cluster.ViewCoding{Plain: cluster.ViewKept{Bytes: 400, Disk: 800}}}
		for i, bytes := range []uint64{8000, 8000, free, free, free, free} {
			id := cluster.NodeID(fmt.Sprint(i))
			v.Nodes = append(v.Nodes, cluster.ViewNode{ID: id, Disks: []volume.DiskReport{{FreeB: bytes}}})
			if i < 2 {
				v.Summary.Dirs = append(v.Summary.Dirs, cluster.ViewDir{Node: id, Disk: 400})
			}
		}
		if err := checkRoomToSurviveTwo(v); (err == nil) != fits {
			t.Errorf("with %d free: %v", free, err)
		}
	}
}

func TestRoomIsKeptForWholeVolumesAndForThoseWithMoreShardsThanDisks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		data int
		free uint64 // on each disk
		want string
	}{{4, 232, "<nil>"}, {4, 208, "the fullest lack"}, {4, 199, "lacks 1 B; try again"}, {10, 264, "<nil>"}, {10, 232, "the further copies take 300 B"}} {
		v := cluster.View{Summary: &cluster.ViewSummary{}, Coding: cluster.ViewCoding{Coded: cluster.ViewKept{Disk: 150}}, Volumes: []cluster.ViewVolume{{
			Entry:  volume.Entry{Coding: &volume.Coding{Data: c.data, Parity: 2}},
			Copies: []cluster.ViewCopy{{InSync: true, Report: &volume.CopyReport{Size: 100}}},
		}}}
		for i := range 6 {
			v.Nodes = append(v.Nodes, cluster.ViewNode{ID: cluster.NodeID(fmt.Sprint(i)), Disks: []volume.DiskReport{{FreeB: c.free}}})
		}
		if err := checkRoomToSurviveTwo(v); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
