package leader

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

func TestTheAdviceNamesOnlyTheNewestTailsThatMayHaveObjects(t *testing.T) {
	const store = "0123456789abcdef"
	tail := func(path string, at int64) volume.CutTail {
		return volume.CutTail{Volume: 7, Collection: volume.ReservedCollection(store), Path: path, At: time.Unix(at, 0)}
	}
	ofFiles, lost := tail("/useless", 100), tail("/useless", 100)
	ofFiles.Collection, lost.Lost = "", true
	up := cluster.ViewNode{Alive: true, CutTails: []volume.CutTail{ofFiles, lost}}
	down := cluster.ViewNode{CutTails: []volume.CutTail{tail("/useless", 100)}}
	v := &cluster.View{Nodes: []cluster.ViewNode{up, down}, S3: &cluster.ViewS3{NamesState: cluster.NamesState{Store: store}}}
	if steps := cutTailSteps(v); len(steps) > 0 {
		t.Errorf("the steps are %q", steps)
	}
	for i := range int64(maxNamedTails + 2) {
		v.Nodes[0].CutTails = append(v.Nodes[0].CutTails, tail(fmt.Sprint("/my disk/cut/", i), i))
	}
	advice := strings.Join(cutTailSteps(v), "\n")
	if strings.Count(advice, "--from '/my disk/cut/") != maxNamedTails || strings.Contains(advice, "cut/1'") || !strings.Contains(advice, "2 more") {
		t.Errorf("the advice is:\n%s", advice)
	}
}

func TestAMissingDiskIsNotCalledEnoughWhileObjectsLackData(t *testing.T) {
	for _, lost := range []int64{0, 1} {
		disk := cluster.HostDisk{Path: "/mnt/b", Node: "b", State: cluster.DiskMissing}
		v := &cluster.View{Disks: &cluster.HostDisks{Disks: []cluster.HostDisk{disk}}, S3: &cluster.ViewS3{}}
		v.S3.Contents = &cluster.S3Contents{S3Sweep: cluster.S3Sweep{Lost: &cluster.S3Loss{Blobs: lost}}}
		if first := faultyDiskProblem(v, disk, false).First; strings.Contains(first, "nothing else is needed") != (lost == 0) {
			t.Errorf("with %d lost blobs: %s", lost, first)
		}
	}
}
