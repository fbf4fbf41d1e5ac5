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
		stray.Copy, vol.Copies[1].Report.Size = 99, 8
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
		if steps := placement.Reconcile(v, placement.Settings{}); len(steps) != 0 {
			t.Errorf("once it is found to differ: %+v", steps)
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
