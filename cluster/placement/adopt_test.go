package placement_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// foreignStray is a copy of volume 7 that SeaweedFS left on node, with that many files.
func foreignStray(node volume.NodeID, files uint64, change ...func(*volume.CopyReport)) placement.Stray {
	r := &volume.CopyReport{Volume: 7, State: volume.CopyHealthy, Spec: volume.Spec{Placement: 1}, Files: files, MaxKey: volume.Key(files), Revision: 2, Version: 3, Adoptable: true}
	for _, f := range change {
		f(r)
	}
	return placement.Stray{Node: node, Report: r}
}

func TestAdoptions(t *testing.T) {
	t.Parallel()
	adopting := func(copy volume.CopyID, sources ...placement.Stray) *volume.Entry {
		e := &volume.Entry{Volume: 7, Spec: volume.Spec{Placement: 1}, State: volume.StateNew, Epoch: 1, Version: 4, Primary: "a", InSync: []volume.Holder{{Node: "a", Copy: copy}}}
		for _, s := range sources {
			e.Sources = append(e.Sources, volume.Source{Node: s.Node, Print: s.Report.Print()})
		}
		return e
	}
	ours := &volume.Entry{Volume: 7, State: volume.StateOpen, Epoch: 1, Version: 2, Primary: "a", InSync: []volume.Holder{{Node: "a", Copy: 1}}}
	failed := func(state volume.CopyState) placement.Copy {
		s := foreignStray("a", 5)
		s.Report.Copy, s.Report.State = 1, state
		return placement.Copy{Node: "a", Report: s.Report}
	}
	a, b := foreignStray("a", 5), foreignStray("b", 6)
	made := func(r *volume.CopyReport) { r.Copy, r.Adoptable = 9, false }
	const moment = time.Second
	marked := func(r *volume.CopyReport) { r.Adoptable, r.Marked = false, true }
	coded := func(deleted uint64) placement.Stray {
		return foreignStray("b", 9, func(r *volume.CopyReport) {
			r.Adoptable, r.Shards = false, volume.Shards{Here: 1, Data: 10, Parity: 4, Deleted: deleted}
		})
	}
	used := adopting(1, a)
	used.State = volume.StateFull
	tests := []struct {
		name    string
		strays  []placement.Stray
		entry   *volume.Entry
		copies  []placement.Copy
		waited  time.Duration
		keep    bool
		away    bool          // node c was there a minute ago
		silent  bool          // node c is in sight but has not reported what it has
		holder  volume.NodeID // "" for no adoption
		copy    volume.CopyID // 0 for a new one
		sources int
		version uint64
		problem string
	}{
		{name: "as many copies as asked for, the fuller one first", strays: []placement.Stray{a, b}, waited: moment, holder: "b", sources: 2},
		{name: "not at once", strays: []placement.Stray{a, b}},
		{name: "one copy of two waits", strays: []placement.Stray{a}, waited: moment},
		{name: "and not for ever", strays: []placement.Stray{a}, waited: time.Minute, holder: "a", sources: 1},
		{name: "switched off", strays: []placement.Stray{a, b}, keep: true},
		{name: "a node has not told yet what it has", strays: []placement.Stray{a, b}, waited: moment, silent: true},
		{name: "and is not waited for for ever", strays: []placement.Stray{a, b}, silent: true, waited: time.Minute, holder: "b", sources: 2},
		{name: "a node that may have the other copy is away", strays: []placement.Stray{a}, waited: time.Minute, away: true, problem: "adoption waits for it"},
		{name: "and it does not matter, for all copies are there", strays: []placement.Stray{a, b}, waited: moment, away: true, holder: "b", sources: 2},
		{name: "SeaweedFS was told not to write to one", strays: []placement.Stray{a, foreignStray("b", 6, marked)}, waited: moment, holder: "a", sources: 2},
		{name: "nor to any", strays: []placement.Stray{foreignStray("a", 5, marked), foreignStray("b", 6, marked)}, waited: time.Minute},
		{name: "the number was deleted", strays: []placement.Stray{{Node: "a", Report: a.Report, Deleted: true}, b}, waited: time.Minute},
		{name: "the number is another volume's", strays: []placement.Stray{a, b}, entry: ours, waited: time.Minute},
		{name: "a copy of ours that nothing explains", strays: []placement.Stray{a, foreignStray("b", 1, func(r *volume.CopyReport) { r.Copy = 9 })}, waited: time.Minute, problem: "weedd created"},
		{name: "files were deleted from its shards", strays: []placement.Stray{a, coded(3)}, waited: time.Minute, problem: "deletions that the .dat"},
		{name: "none were", strays: []placement.Stray{a, coded(0)}, waited: time.Minute, holder: "a", sources: 1},
		{name: "another collection", strays: []placement.Stray{a, foreignStray("b", 1, func(r *volume.CopyReport) { r.Spec.Collection = "x" })}, problem: "collection"},
		{name: "another version", strays: []placement.Stray{a, foreignStray("b", 1, func(r *volume.CopyReport) { r.Version = 2 })}, problem: "version"},
		{name: "another time to live", strays: []placement.Stray{a, foreignStray("b", 1, func(r *volume.CopyReport) { r.Spec.TTL = volume.TTL{Count: 1, Unit: 1} })}, problem: "TTL"},
		{name: "a number near the end", strays: []placement.Stray{foreignStray("a", 1, func(r *volume.CopyReport) { r.Volume = 1<<31 + 1 })}, waited: time.Minute, problem: "numbers above"},
		{name: "a node that is not ready is waited for", strays: []placement.Stray{a, foreignStray("z", 1)}, waited: time.Minute},
		{name: "under way", strays: []placement.Stray{a, b}, entry: adopting(1, a, b)},
		{name: "under way, and another copy comes", strays: []placement.Stray{a, b}, entry: adopting(1, a)},
		{name: "failed, and nothing has changed", strays: []placement.Stray{b}, entry: adopting(1, a, b), copies: []placement.Copy{failed(volume.CopyFailed)}},
		{name: "failed, and another copy has come", strays: []placement.Stray{b}, entry: adopting(1, a), copies: []placement.Copy{failed(volume.CopyFailed)}, holder: "b", sources: 2, version: 4},
		{name: "its copy id was used up", strays: []placement.Stray{b}, entry: adopting(1, a, b), copies: []placement.Copy{failed(volume.CopyLost)}, holder: "b", sources: 2, version: 4},
		{name: "its copy was made by an older order", strays: []placement.Stray{foreignStray("a", 5, made), b}, entry: adopting(1, a, b), copies: []placement.Copy{{Node: "a", Report: foreignStray("a", 5, made).Report}}, holder: "a", copy: 9, sources: 1, version: 4},
		{name: "another node made it by an older order, and who is to make it may yet", strays: []placement.Stray{foreignStray("b", 6, made)}, entry: adopting(1, a, b)},
		{name: "another node made it by an older order, and who is to make it cannot", strays: []placement.Stray{foreignStray("b", 6, made)}, entry: adopting(1, a, b), copies: []placement.Copy{failed(volume.CopyFailed)}, holder: "b", copy: 9, sources: 1, version: 4},
		{name: "a copy of ours that it was not to be made from", strays: []placement.Stray{foreignStray("c", 6, made)}, entry: adopting(1, a), copies: []placement.Copy{failed(volume.CopyFailed)}},
		{name: "another node made it by an older order without what it is made from now, and the copy id was used up", strays: []placement.Stray{foreignStray("b", 6, made)}, entry: adopting(1, a), copies: []placement.Copy{failed(volume.CopyLost)}, holder: "a", sources: 1, version: 4},
		{name: "another node made it, is away for long now, and the copy id was used up", strays: []placement.Stray{foreignStray("d", 9, made)}, entry: adopting(1, a, foreignStray("d", 9)), copies: []placement.Copy{failed(volume.CopyLost)}, holder: "a", sources: 1, version: 4},
		{name: "a node that is away for long is not waited for", strays: []placement.Stray{a, foreignStray("d", 9)}, waited: time.Minute, holder: "a", sources: 1},
		{name: "failed for a node that is away for long now", strays: []placement.Stray{foreignStray("d", 9)}, entry: adopting(1, a, foreignStray("d", 9)), copies: []placement.Copy{failed(volume.CopyFailed)}, holder: "a", sources: 1, version: 4},
		{name: "a copy that comes late stays", strays: []placement.Stray{b}, entry: used, waited: time.Minute},
		{name: "a copy that was merged is no problem", strays: []placement.Stray{a}, entry: used},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			v := placement.View{Strays: tt.strays}
			for _, id := range []volume.NodeID{"a", "b", "c"} {
				v.Nodes = append(v.Nodes, placement.Node{ID: id, Alive: true, Ready: true, Reported: id != "c" || !tt.silent})
			}
			v.Nodes = append(v.Nodes, placement.Node{ID: "d", AwayFor: time.Hour})
			if tt.away {
				v.Nodes[2] = placement.Node{ID: "c", AwayFor: time.Minute}
			}
			if tt.entry != nil {
				v.Volumes = []placement.Volume{{Entry: tt.entry, Copies: tt.copies}}
			}
			check := func(v placement.View) {
				t.Helper()
				out := placement.PlanAdoptions(v, func(volume.ID) time.Duration { return tt.waited }, placement.Settings{NoAdopt: tt.keep})
				switch {
				case tt.holder == "" && tt.problem == "":
					if len(out) > 0 {
						t.Errorf("%+v, want nothing", out[0])
					}
				case len(out) != 1:
					t.Errorf("%+v, want one", out)
				case tt.holder == "":
					if out[0].Adopt != nil || !strings.Contains(out[0].Problem, tt.problem) {
						t.Errorf("%+v, want %q", out[0], tt.problem)
					}
				case out[0].Adopt == nil || out[0].Adopt.Holder != (volume.Holder{Node: tt.holder, Copy: tt.copy}) || len(out[0].Adopt.Sources) != tt.sources || out[0].Adopt.Version != tt.version ||
					out[0].Adopt.Generation != 2 || out[0].Adopt.Spec.Placement != 1:
					t.Errorf("%+v %+v", out[0], out[0].Adopt)
				}
			}
			check(v)
			v.Strays = slices.Clone(v.Strays)
			slices.Reverse(v.Strays) // the order does not matter
			check(v)
		})
	}
}

func TestARestoreTakesTheNumbersThatAnAdoptionTakes(t *testing.T) {
	t.Parallel()
	n := node("a/r/1", 9)
	n.SupportsRestore = true
	v := placement.View{Nodes: []placement.Node{n}}
	for _, id := range []volume.ID{catalog.MaxAdoptedID, catalog.MaxAdoptedID + 1} {
		b := cluster.RestoreVolume{Volume: id, Origin: "old"}
		b.Restoring.Adopted = true
		req := placement.RestoreRequest{Cluster: "old", Volumes: []cluster.RestoreVolume{b}}
		plan, err := placement.PlanRestore(v, catalog.New(), placement.Settings{}, req)
		if err != nil {
			t.Fatal(err)
		}
		if o := plan.Outcomes[0]; (o.State == cluster.RestoreRefused) != (id > catalog.MaxAdoptedID) {
			t.Errorf("volume %d: %+v", id, o)
		}
	}
}
