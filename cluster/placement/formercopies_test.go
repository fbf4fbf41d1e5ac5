package placement_test

import (
	"testing"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

// The volume is in sync on node 1. Node 2 has its former copy, and node 3 has room for a new one.
func TestAFormerCopyJoinsInPlaceOfANewOne(t *testing.T) {
	t.Parallel()
	const former, fresh = "1: 1.1 | 2.2 open", "1: 1.1 | 3.0 open"
	type scene struct {
		nodes []placement.Node
		entry *volume.Entry
		stray *placement.Stray
	}
	for _, c := range []struct {
		name, want string
		change     func(s scene)
	}{
		{"as it is", former, func(scene) {}},
		{"on a full disk", former, func(s scene) { fenced(s.nodes[1], "full").Disks[0].Full = true }},
		{"that was joining in this epoch", former, func(s scene) { s.stray.Report.Epoch = s.entry.Epoch }},
		{"that never had an epoch", former, func(s scene) { s.stray.Report.Epoch = 0 }},
		{"for a node that stays away", "1: 1.1 3.3 | 2.2 open", func(s scene) {
			s.entry.InSync, s.nodes[2] = hs("1.1", "3.3"), gone(s.nodes[2], time.Hour)
		}},
		{"not for a move", "1: 1.1 3.3 |  open", func(s scene) { s.entry.InSync, s.entry.Leaving = hs("1.1", "3.3"), hs("3.3") }},
		{"not on a faulty disk", fresh, func(s scene) { fenced(s.nodes[1], "it hangs") }},
		{"not on a node that is down", fresh, func(s scene) { s.nodes[1] = gone(s.nodes[1], time.Second) }},
		{"not on a node that is drained", fresh, func(s scene) { s.nodes[1] = drained(s.nodes[1]) }},
		{"not in another rack", fresh, func(s scene) { s.nodes[1].Rack = "other" }},
		{"not if it has failed", fresh, func(s scene) { s.stray.Report.State = volume.CopyFailed }},
		{"not if it was found to differ", fresh, func(s scene) { s.stray.Unfit = true }},
		{"not after a compaction", fresh, func(s scene) { s.entry.Generation++ }},
		{"not after a promotion", fresh, func(s scene) { s.entry.Epoch += volume.EpochsAhead }},
		{"not from a later epoch", fresh, func(s scene) { s.stray.Report.Epoch = s.entry.Epoch + 1 }},
		{"not of another collection", fresh, func(s scene) { s.stray.Report.Spec.Collection = "other" }},
		{"not from an abandoned restore", fresh, func(s scene) { s.stray.Partial = true }},
		{"not under the id of a holder", fresh, func(s scene) { s.stray.Report.Copy = 1 }},
	} {
		v := placement.View{
			Nodes:   []placement.Node{node("a/r/1", 9), node("a/r/2", 0), node("a/r/3", 9)},
			Volumes: []placement.Volume{vol(volume.Entry{Spec: volume.Spec{Placement: 1}, Primary: "1", InSync: hs("1.1")})},
			Strays:  []placement.Stray{{Node: "2", Report: &volume.CopyReport{Volume: 1, Copy: 2, State: volume.CopyHealthy, Epoch: 3, Dir: "/d"}}},
		}
		c.change(scene{v.Nodes, v.Volumes[0].Entry, &v.Strays[0]})
		if steps := placement.Reconcile(v, placement.Settings{}); len(steps) != 1 || sets(steps[0].Change.Next) != c.want {
			t.Errorf("%s: want %q, got %+v", c.name, c.want, steps)
		}
	}
}

func TestAFormerCopyIsNoFileOfAnotherProgram(t *testing.T) {
	t.Parallel()
	full := fenced(node("a/r/1", 9), "full")
	full.Disks[0].Full = true
	v := placement.View{Nodes: []placement.Node{full}, Strays: []placement.Stray{{Node: "1", Report: &volume.CopyReport{Copy: 2, Dir: "/d", Size: 1 << 20}}}}
	if got := placement.Shortages(v, placement.Settings{}, 0.3); len(got) != 1 || got[0].Stored < 1<<20 {
		t.Errorf("%+v", got)
	}
}
