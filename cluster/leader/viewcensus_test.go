package leader

import (
	"fmt"
	"testing"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// hundredHosts returns a healthy cluster with so many volumes of two copies, and its nodes.
func hundredHosts(volumes int) (placement.View, *cluster.View) {
	var observed placement.View
	v := &cluster.View{}
	for i := range 100 {
		n := volume.Node{ID: volume.NodeID(fmt.Sprintf("%016x", i)), URL: fmt.Sprintf("10.0.0.%d:8080", i)}
		observed.Nodes, v.Nodes = append(observed.Nodes, placement.Node{Node: n, Alive: true}), append(v.Nodes, cluster.ViewNode{Node: n, Alive: true})
	}
	for i := range volumes {
		vol := placement.Volume{Entry: &volume.Entry{Volume: volume.ID(i + 1), Spec: volume.Spec{Collection: "photos", Placement: 1}, State: volume.StateFull, Epoch: 1, Primary: v.Nodes[i%100].ID}}
		for c := range 2 {
			h := volume.Holder{Node: v.Nodes[(i+c)%100].ID, Copy: volume.CopyID(2*i + c + 1)}
			vol.Entry.InSync = append(vol.Entry.InSync, h)
			vol.Copies = append(vol.Copies, placement.Copy{Node: h.Node, Report: &volume.CopyReport{Volume: vol.Entry.Volume, Copy: h.Copy, State: volume.CopyHealthy, Dir: "/d", Files: 5, Size: 100}})
		}
		observed.Volumes = append(observed.Volumes, vol)
	}
	return observed, v
}

func TestACensusAllocatesNothingForAHealthyVolume(t *testing.T) {
	allocations := func(volumes int) float64 {
		observed, v := hundredHosts(volumes)
		return testing.AllocsPerRun(1, func() { countVolumes(observed, v, cluster.ViewQuery{Text: "nothing"}) })
	}
	if few, many := allocations(200), allocations(2200); many-few > 500 {
		t.Errorf("%v allocations for 200 volumes, %v for 2,200", few, many)
	}
}

func BenchmarkCensus(b *testing.B) {
	observed, v := hundredHosts(100_000)
	v.Nodes[7].Alive = false
	for name, q := range map[string]cluster.ViewQuery{"totals": {}, "page": {Limit: 100, DegradedFirst: true}, "text": {Limit: 100, Text: "4711"}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				countVolumes(observed, v, q)
			}
		})
	}
}
