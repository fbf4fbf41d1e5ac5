package leader

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

func TestTheAdviceNamesOnlyTailsThatMayHaveObjects(t *testing.T) {
	const store = "0123456789abcdef"
	tail := func(path string) volume.CutTail {
		return volume.CutTail{Volume: 7, Collection: volume.ReservedCollection(store), Path: path}
	}
	ofFiles, lost := tail("/useless/0"), tail("/useless/0")
	ofFiles.Collection, lost.Lost = "", true
	up := cluster.ViewNode{ID: "a", URL: "first:8080", Alive: true, CutTails: []volume.CutTail{ofFiles, lost}}
	down := cluster.ViewNode{CutTails: []volume.CutTail{tail("/useless/0")}}
	v := &cluster.View{Nodes: []cluster.ViewNode{up, down}, S3: &cluster.ViewS3{Store: store}}
	if steps := cutTailSteps(v); len(steps) > 0 {
		t.Errorf("the steps are %q", steps)
	}
	for i := range 7 {
		v.Nodes[0].CutTails = append(v.Nodes[0].CutTails, tail(fmt.Sprint("/my disk/cut/", i)))
	}
	v.Nodes = append(v.Nodes, cluster.ViewNode{ID: "b", Alive: true, CutTails: []volume.CutTail{tail("/other/cut/0")}})
	for url, want := range map[string][]string{
		"first:8081":  {"node a: weedd s3 salvage --from '/my disk/cut' --from /other/cut"},
		"second:8080": {"node a: weedd s3 salvage --from '/my disk/cut'", "node b: weedd s3 salvage --from /other/cut"},
	} {
		v.Nodes[2].URL = url
		if steps := cutTailSteps(v); !slices.EqualFunc(steps[1:], want, strings.HasSuffix) {
			t.Errorf("with %s, the steps are %q", url, steps)
		}
	}
}

func TestAMissingDiskIsNotCalledEnoughWhileObjectsLackData(t *testing.T) {
	for _, lost := range []int64{0, 1} {
		disk := cluster.HostDisk{Path: "/mnt/b", Node: "b", State: cluster.DiskMissing}
		v := &cluster.View{Disks: &cluster.HostDisks{Disks: []cluster.HostDisk{disk}}, S3: &cluster.ViewS3{}}
		v.S3.Contents = &cluster.S3Contents{Lost: &cluster.S3Loss{Blobs: lost}}
		if first := faultyDiskProblem(v, disk, false).First; strings.Contains(first, "nothing else is needed") != (lost == 0) {
			t.Errorf("with %d lost blobs: %s", lost, first)
		}
	}
}
