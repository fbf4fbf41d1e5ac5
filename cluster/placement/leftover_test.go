package placement_test

import (
	"reflect"
	"strings"
	"testing"

	"weedd/cluster/placement"
	"weedd/volume"
)

func TestLeftOvers(t *testing.T) {
	t.Parallel()
	a, b := foreignStray("a", 5), foreignStray("b", 6)
	ours := foreignStray("b", 6, func(r *volume.CopyReport) { r.Copy, r.Adoptable = 9, false })
	entry := func(state volume.State, sources ...placement.Stray) *volume.Entry {
		e := &volume.Entry{Volume: 7, State: state, Epoch: 1, Primary: "c", InSync: []volume.Holder{{Node: "c", Copy: 1}}}
		for _, s := range sources {
			e.Sources = append(e.Sources, volume.Source{Node: s.Node, Print: s.Report.Print()})
		}
		return e
	}
	for _, tt := range []struct {
		name  string
		stray placement.Stray
		entry *volume.Entry
		why   string // "" for no left-over
	}{
		{"it is all that there is", a, nil, ""},
		{"it is being adopted", a, entry(volume.StateNew, a), ""},
		{"it is in the volume", a, entry(volume.StateFull, a, b), "in the cluster's volume"},
		{"it came late", b, entry(volume.StateFull, a), "found after the volume was adopted"},
		{"it is of another volume", a, entry(volume.StateOpen), "a different volume"},
		{"the volume was deleted", placement.Stray{Node: "a", Report: a.Report, Deleted: true}, nil, "deleted"},
		{"a copy of ours that is not needed", ours, entry(volume.StateOpen), "dropped"},
		{"a copy of ours that nothing explains", ours, nil, ""},
	} {
		v := placement.View{Strays: []placement.Stray{tt.stray}}
		if tt.entry != nil {
			v.Volumes = []placement.Volume{{Entry: tt.entry}}
		}
		out := placement.LeftOvers(v, placement.Settings{})
		if (len(out) == 1) != (tt.why != "") || len(out) == 1 && (!strings.Contains(out[0].Why, tt.why) || out[0].Path != "7.dat") {
			t.Errorf("%s: %+v, want %q", tt.name, out, tt.why)
		}
	}
}

// A copy of an adopted volume is made where its old files are, so that they make room:
// on any other node it would leave them behind.
func TestABusyNodeWithOldFilesIsWaitedFor(t *testing.T) {
	t.Parallel()
	disks := []volume.DiskReport{{Max: 100}}
	v := placement.View{Nodes: []placement.Node{}}
	for _, id := range []volume.NodeID{"a", "b", "c"} {
		v.Nodes = append(v.Nodes, placement.Node{ID: id, Alive: true, Ready: true, Reported: true, Disks: disks})
	}
	for id := volume.ID(1); id <= 5; id++ {
		old := foreignStray("b", 5, func(r *volume.CopyReport) { r.Volume = id })
		e := &volume.Entry{Volume: id, Spec: volume.Spec{Placement: 1}, State: volume.StateFull, Epoch: 1, Version: 2, Primary: "a", InSync: []volume.Holder{{Node: "a", Copy: 1}},
			Sources: []volume.Source{{Node: "a"}, {Node: "b", Print: old.Report.Print()}}}
		v.Strays = append(v.Strays, old)
		v.Volumes = append(v.Volumes, placement.Volume{Entry: e, Copies: []placement.Copy{{Node: "a", Report: &volume.CopyReport{Volume: id, Copy: 1, State: volume.CopyHealthy}}}})
	}
	steps := placement.Reconcile(v, placement.Settings{RepairCopies: 4})
	for _, s := range steps {
		if j := s.Change.Next.Joining; len(j) != 1 || j[0].Node != "b" {
			t.Errorf("volume %d joins on %+v", s.Volume, j)
		}
	}
	if len(steps) != 4 {
		t.Errorf("%d volumes get copies, want 4", len(steps))
	}
}

// Files of SeaweedFS go once the volume is whole, or as whole as it can be with them in
// the way.
func TestWhenFilesThatAreLeftOverGo(t *testing.T) {
	t.Parallel()
	late := foreignStray("b", 6)
	shards := foreignStray("b", 6, func(r *volume.CopyReport) { r.Adoptable = false })
	whole := volume.Entry{Volume: 7, Spec: volume.Spec{Placement: 1}, State: volume.StateFull, Epoch: 3, Primary: "a", InSync: []volume.Holder{{Node: "a", Copy: 1}, {Node: "c", Copy: 2}}, Sources: []volume.Source{{Node: "a"}}}
	alone, joining, ours := whole, whole, whole
	alone.InSync = whole.InSync[:1]
	joining.InSync, joining.Joining = whole.InSync[:1], whole.InSync[1:]
	ours.Sources = nil
	for _, tt := range []struct {
		name  string
		stray placement.Stray
		entry *volume.Entry
		away  volume.NodeID
		drop  volume.Drop // zero for none
	}{
		{"the volume is whole", late, &whole, "", volume.Drop{Volume: 7, Epoch: 3, Remaining: whole.InSync}},
		{"another node may have the second copy", late, &alone, "", volume.Drop{}},
		{"it is being made", late, &joining, "", volume.Drop{}},
		{"there is no other node for it", late, &alone, "c", volume.Drop{Volume: 7, Epoch: 3, Remaining: alone.InSync}},
		{"nor one that leads", late, &alone, "a", volume.Drop{}},
		{"the volume was not adopted", late, &ours, "", volume.Drop{}},
		{"they are shards", shards, &whole, "", volume.Drop{}},
	} {
		v := placement.View{Strays: []placement.Stray{tt.stray}}
		for _, id := range []volume.NodeID{"a", "b", "c"} {
			v.Nodes = append(v.Nodes, placement.Node{ID: id, Alive: id != tt.away, Ready: id != tt.away, Reported: true, Disks: []volume.DiskReport{{Max: 9}}})
		}
		if tt.entry != nil {
			v.Volumes = []placement.Volume{{Entry: tt.entry}}
		}
		out := placement.LeftOvers(v, placement.Settings{})
		if len(out) != 1 || (out[0].Drop != nil) != (tt.drop.Volume != 0) || out[0].Drop != nil && !reflect.DeepEqual(*out[0].Drop, tt.drop) {
			t.Errorf("%s: %+v", tt.name, out)
		}
	}
}

// After SeaweedFS has run on the files, no copy is as it was, and these files are the only
// ones there are. Nothing is made anew until another copy is reported healthy.
func TestCopiesThatAnotherProgramWroteToAreLeftAlone(t *testing.T) {
	t.Parallel()
	e := &volume.Entry{Volume: 7, Spec: volume.Spec{Placement: 1}, State: volume.StateFull, Epoch: 3, Version: 4, Primary: "a", InSync: []volume.Holder{{Node: "a", Copy: 1}, {Node: "b", Copy: 2}}}
	v := placement.View{Volumes: []placement.Volume{{Entry: e, Copies: []placement.Copy{{Node: "a", Report: &volume.CopyReport{Volume: 7, Copy: 1, State: volume.CopyLost, Changed: true}}}}}}
	for _, id := range []volume.NodeID{"a", "b", "c"} {
		v.Nodes = append(v.Nodes, placement.Node{ID: id, Alive: true, Ready: true, Reported: true, Disks: []volume.DiskReport{{Max: 9}}})
	}
	if steps := placement.Reconcile(v, placement.Settings{}); len(steps) > 0 {
		t.Errorf("%+v", steps)
	}
	v.Volumes[0].Copies = append(v.Volumes[0].Copies, placement.Copy{Node: "b", Report: &volume.CopyReport{Volume: 7, Copy: 2, State: volume.CopyHealthy}})
	if steps := placement.Reconcile(v, placement.Settings{}); len(steps) != 1 || steps[0].Change.Next.Primary != "b" {
		t.Errorf("%+v", steps)
	}
}
