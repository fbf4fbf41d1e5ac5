package leader

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// changeAtRandom changes a volume or a node as the topology would: no entry and no report in place.
func changeAtRandom(rng *rand.Rand, observed *placement.View, v *cluster.View) {
	observed.Volumes = slices.Clone(observed.Volumes)
	at := rng.IntN(len(observed.Volumes))
	vol := &observed.Volumes[at]
	vol.Copies = slices.Clone(vol.Copies)
	c := &vol.Copies[rng.IntN(len(vol.Copies))]
	e, r := *vol.Entry, *c.Report
	switch rng.IntN(24) {
	case 0:
		n := &v.Nodes[rng.IntN(2)]
		n.Alive = !n.Alive
		return
	case 1:
		observed.Nodes[3].URL = observed.Nodes[4+rng.IntN(2)].URL
		return
	case 2:
		v.Foreign = make([]cluster.ViewForeign, rng.IntN(4)/3)
		return
	case 3:
		observed.Volumes = slices.Delete(observed.Volumes, at, at+1)
	case 4:
		e.Spec.Collection, vol.Entry = "other", &e
	case 5:
		e.State, vol.Entry = volume.StateOpen, &e
	case 6:
		vol.Unfit = e.InSync[:1-len(vol.Unfit)]
	case 7:
		r.Dir, c.Report = "/e", &r
	case 8:
		r.State, c.Report = volume.CopyLost, &r
	case 9:
		r.Mended, c.Report = 1, &r
	case 10:
		for i := range vol.Copies { // an empty volume does not depend on a host
			empty := *vol.Copies[i].Report
			empty.Deleted, vol.Copies[i].Report = empty.Files, &empty
		}
	default:
		r.Size, r.Files, r.Deleted, c.Report = rng.Int64N(1000), 2+rng.Uint64N(9), rng.Uint64N(2), &r
	}
	observed.Revision++
}

func TestTheCacheGivesWhatANewCountGives(t *testing.T) {
	t.Parallel()
	seeds := uint64(20)
	if testing.Short() {
		seeds = 2
	}
	for seed := range seeds {
		rng := rand.New(rand.NewPCG(seed, 0))
		var cache censusCache
		observed, v := hundredHosts(120)
		for i := range observed.Nodes[:len(observed.Nodes)/2] {
			observed.Nodes[50+i].URL = "10.0.1.1:8080"
		}
		for step := range 60 {
			for range rng.IntN(3) {
				changeAtRandom(rng, &observed, v)
			}
			q := []cluster.ViewQuery{
				{},
				{Limit: 1 + rng.IntN(9), After: volume.ID(rng.IntN(130))},
				{Limit: 1 + rng.IntN(9), Skip: rng.IntN(130) - 1, DegradedFirst: true},
				{Limit: 3, DegradedFirst: true},
				{Limit: 3, Problems: true},
			}[rng.IntN(5)]
			if got, want := cache.count(observed, v, q), countVolumes(observed, v, q); !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, step %d, query %+v:\n got %+v\n%+v\nwant %+v\n%+v", seed, step, q, got, got.page.Summary, want, want.page.Summary)
			}
		}
	}
}

func TestGrowthNeedsNoNewCount(t *testing.T) {
	t.Parallel()
	var cache censusCache
	observed, v := hundredHosts(100)
	first := cache.count(observed, v, cluster.ViewQuery{})
	if cache.find(placement.View{Nodes: observed.Nodes}, v, cluster.ViewQuery{}) != first {
		t.Error("the census of an idle cluster is not kept")
	}
	grown := *observed.Volumes[7].Copies[0].Report
	grown.Size += 50
	observed.Volumes[7].Copies = []placement.Copy{{Node: v.Nodes[7].ID, Report: &grown}, observed.Volumes[7].Copies[1]}
	observed.Revision++
	observed.Volumes[60].Copies[0].Report.Size = 1 << 30 // in place, so only a new count sees it
	for _, q := range []cluster.ViewQuery{{}, {Limit: 10, DegradedFirst: true}} {
		if got := cache.count(observed, v, q).page.Summary.Groups[0].Disk; got != 200*100+50 {
			t.Errorf("query %+v: %d bytes on disk, want 20050", q, got)
		}
	}
}
