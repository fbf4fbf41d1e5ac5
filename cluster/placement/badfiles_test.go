package placement_test

import (
	"slices"
	"testing"

	"weedd/cluster/placement"
	"weedd/volume"
)

// oneOfTwo is a volume whose copy on a is in sync, and whose copy on b is joining. c has none.
func oneOfTwo(t *testing.T) (placement.View, *placement.Volume) {
	ns := coders("x/r/a", "x/r/b", "x/r/c")
	v := placement.View{Nodes: ns, Volumes: []placement.Volume{quiet(ns[:2], place(t, "001"))}}
	e := v.Volumes[0].Entry
	e.InSync, e.Joining = e.InSync[:1], e.InSync[1:]
	return v, &v.Volumes[0]
}

func TestAStrayCopyJoinsToRepairAFile(t *testing.T) {
	t.Parallel()
	for _, node := range []volume.NodeID{"b", "c"} {
		v, vol := oneOfTwo(t)
		stray := *vol.Copies[1].Report
		stray.Copy, stray.Epoch, vol.Copies[1].Report.Size = 99, vol.Entry.Epoch-1, 8
		v.Strays = []placement.Stray{{Node: node, Report: &stray}}
		if steps := placement.Reconcile(v, placement.Settings{}); len(steps) != 0 {
			t.Errorf("without damage: %+v", steps)
		}
		vol.Copies[0].Report.BadFiles = "1,01637037d6"
		h := volume.Holder{Node: node, Copy: stray.Copy}
		steps := placement.Reconcile(v, placement.Settings{})
		if len(steps) != 1 || !slices.Contains(steps[0].Change.Next.Joining, h) {
			t.Fatalf("on %s: %+v", node, steps)
		}
		*vol.Entry, v.Strays, vol.Unfit = steps[0].Change.Next, nil, []volume.Holder{h}
		vol.Copies = append([]placement.Copy{{Node: node, Report: &stray}}, vol.Copies...)
		stray.Epoch = vol.Entry.Epoch
		steps = placement.Reconcile(v, placement.Settings{})
		if len(steps) != 1 || slices.Contains(steps[0].Change.Next.Joining, h) {
			t.Fatalf("once it is found to differ, it keeps the place of a new copy: %+v", steps)
		}
		*vol.Entry, v.Strays, vol.Unfit, vol.Copies = steps[0].Change.Next, []placement.Stray{{Node: node, Report: &stray, Unfit: true}}, nil, vol.Copies[1:]
		if steps := placement.Reconcile(v, placement.Settings{}); len(steps) != 0 {
			t.Errorf("it joins again: %+v", steps)
		}
	}
}

func TestACopyWaitsForTheCompactionOfDamageOnlyBesideAnOlderBuild(t *testing.T) {
	t.Parallel()
	for _, isOld := range []bool{false, true} {
		v, vol := oneOfTwo(t)
		vol.Copies[0].Report.DeadDamage, v.Nodes[1].RefusesDamage = 1, isOld
		if steps := placement.Reconcile(v, placement.Settings{}); (len(steps) > 0) != isOld {
			t.Errorf("with an older build %t: %+v", isOld, steps)
		}
	}
}

func TestOnlyANodeThatMayReturnIsAwaitedForGoodBytes(t *testing.T) {
	t.Parallel()
	v, vol := oneOfTwo(t)
	for i := range v.Nodes {
		v.Nodes[i].Reported = true
	}
	for _, c := range []struct{ isDamaged, isDown, isDrained, want bool }{
		{true, true, false, true}, {false, true, false, false}, {true, false, false, false}, {true, true, true, false},
	} {
		vol.Copies[0].Report.BadFiles = map[bool]string{true: "1,01637037d6"}[c.isDamaged]
		v.Nodes[2].Alive, v.Nodes[2].Drain.Node = !c.isDown, c.isDrained
		if got := placement.AwaitsGoodBytes(v, vol); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}

// A copy proves its claim only in the epoch after it was added (rule R25).
func TestACopyWithMoreThanThePrimaryIsNoSurplus(t *testing.T) {
	t.Parallel()
	before := place(t, "001")
	for _, before := range []*volume.Placement{nil, &before} {
		for _, inSync := range []bool{false, true} {
			v, vol := oneOfTwo(t)
			e := vol.Entry
			if inSync {
				e.InSync, e.Joining = slices.Concat(e.InSync, e.Joining), nil
			}
			e.Spec.Placement, e.Before, vol.Copies[1].Report.Contests = place(t, "000"), before, true
			if steps := placement.Reconcile(v, placement.Settings{}); len(steps) != 0 {
				t.Errorf("%+v", steps)
			}
		}
	}
}

// The node refuses a new copy while it has one with more (rule R25).
func TestACopyWithMoreTakesThePlaceOfTheNewOneThatHasFailed(t *testing.T) {
	t.Parallel()
	v, vol := oneOfTwo(t)
	refused, kept := vol.Entry.Joining[0], *vol.Copies[1].Report
	kept.Copy, kept.Contests = 99, true
	vol.Copies[1].Report.State = volume.CopyFailed
	v.Strays = []placement.Stray{{Node: refused.Node, Report: &kept}}
	steps := placement.Reconcile(v, placement.Settings{})
	if want := []volume.Holder{{Node: refused.Node, Copy: 99}}; len(steps) != 1 || !slices.Equal(steps[0].Change.Next.Joining, want) {
		t.Errorf("%+v", steps)
	}
}
