package placement_test

import (
	"strings"
	"testing"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

// After a recovery a volume goes on with the longest copy of the newest epoch that any copy
// has entered, whatever the entry says, once every node has reported what it has.
func TestAnUnsureVolumeGoesOnWithWhatItsCopiesHave(t *testing.T) {
	t.Parallel()
	told := func(id string) placement.Node {
		n := node("a/r/"+id, 9)
		n.Reported = true
		return n
	}
	at := func(node volume.NodeID, id volume.CopyID, epoch volume.Epoch, size int64) placement.Copy {
		c := rep(node, id, "healthy")
		c.Report.Epoch, c.Report.Size = epoch, size
		return c
	}
	with := func(c placement.Copy, edit func(*volume.CopyReport)) placement.Copy { edit(c.Report); return c }
	restored := with(at("1", 1, 6, 100), func(r *volume.CopyReport) { r.WrittenIn = 4 })
	promoted := with(at("1", 1, 4+volume.EpochsAhead, 100), func(r *volume.CopyReport) { r.WrittenIn = 4 })
	committed := with(at("2", 2, 5, 200), func(r *volume.CopyReport) { r.Committed = 200 })
	compacted := with(at("2", 2, 4, 8), func(r *volume.CopyReport) { r.Generation = 1 })
	inShards := with(at("2", 2, 4, 200), func(r *volume.CopyReport) { r.Shards = volume.Shards{Data: 4, Parity: 2, End: 50, Here: 3} })
	failed := with(at("2", 2, 3, 200), func(r *volume.CopyReport) { r.State = volume.CopyFailed })
	two := volume.Entry{Spec: volume.Spec{Placement: 1}, Primary: "1", InSync: hs("1.1", "2.2"), Unsure: true}
	compactedOnce := two
	compactedOnce.Generation, compactedOnce.Compacted = 1, 5
	catchingUp := two
	catchingUp.InSync, catchingUp.Joining = hs("1.1"), hs("2.2")
	young := two
	young.State = volume.StateNew
	adopted := young
	adopted.Sources = []volume.Source{{Node: "1"}}
	all := []placement.Node{told("1"), told("2"), told("3")}
	stray := func(c placement.Copy) placement.Stray {
		c.Report.Volume = 1
		return placement.Stray{Node: c.Node, Report: c.Report}
	}
	for name, tt := range map[string]struct {
		nodes  []placement.Node
		vol    placement.Volume
		strays []placement.Stray
		waived []volume.NodeID
		want   string // as sets writes it; "" for nothing
		epoch  volume.Epoch
		why    string
	}{
		"the longest of one epoch":            {all, vol(two, at("1", 1, 4, 100), at("2", 2, 4, 200)), nil, nil, "2: 2.2 | 1.1 open", 4, ""},
		"a newer epoch counts for more":       {all, vol(two, at("1", 1, 6, 100), at("2", 2, 4, 200)), nil, nil, "1: 1.1 | 2.2 open", 6, ""},
		"unless nothing was written in it":    {all, vol(two, restored, at("2", 2, 4, 200)), nil, nil, "2: 2.2 | 1.1 open", 6, ""},
		"the longer log may be another one":   {all, vol(two, restored, at("2", 2, 5, 200)), nil, nil, "1: 1.1 | 2.2 open", 6, ""},
		"it has committed more":               {all, vol(two, restored, committed), nil, nil, "2: 2.2 | 1.1 open", 6, ""},
		"an operator has overruled it":        {all, vol(two, promoted, at("2", 2, 4, 200)), nil, nil, "1: 1.1 | 2.2 open", 4 + volume.EpochsAhead, ""},
		"one epoch was given out twice":       {all, vol(two, at("1", 1, 4, 100), compacted), nil, nil, "2: 2.2 | 1.1 open", 4, ""},
		"a later generation cannot join":      {all, vol(two, restored, compacted), nil, nil, "1: 1.1 |  open", 6, ""},
		"it has only some shards":             {all, vol(two, restored, inShards), nil, nil, "1: 1.1 |  open", 6, ""},
		"it may be of another cluster":        {all, vol(two, restored), []placement.Stray{stray(at("3", 3, 4, 200))}, nil, "1: 1.1 | 3.3 open", 6, ""},
		"a copy that the entry does not name": {all, vol(two, at("1", 1, 4, 100), at("2", 2, 4, 200)), []placement.Stray{stray(at("3", 3, 5, 50))}, nil, "3: 3.3 | 2.2 open", 5, ""},
		"files of SeaweedFS are no copy":      {all, vol(two, at("1", 1, 4, 100), at("2", 2, 4, 200)), []placement.Stray{stray(at("3", 0, 9, 500))}, nil, "2: 2.2 | 1.1 open", 4, ""},
		"a new volume may have been in use":   {all, vol(young, at("1", 1, 1, 8), at("2", 2, 1, 8)), nil, nil, "1: 1.1 | 2.2 open", 1, ""},
		"one holder has not told":             {[]placement.Node{told("1"), gone(node("a/r/2", 9), time.Hour)}, vol(two, at("1", 1, 4, 100)), nil, nil, "", 0, "still missing: node 2"},
		"it is waived":                        {[]placement.Node{told("1"), gone(node("a/r/2", 9), time.Hour)}, vol(two, at("1", 1, 4, 100)), nil, []volume.NodeID{"2"}, "1: 1.1 |  open", 4, ""},
		"a lost copy may be the one":          {all, vol(two, at("1", 1, 4, 100), rep("2", 2, "lost")), nil, nil, "", 0, "node 2 is lost"},
		"a failed copy may be the one":        {all, vol(two, at("1", 1, 4, 100), rep("2", 2, "failed")), nil, nil, "", 0, "node 2 is failed"},
		"not if its node is waived":           {all, vol(two, at("1", 1, 4, 100), rep("2", 2, "lost")), nil, []volume.NodeID{"2"}, "1: 1.1 |  open", 4, ""},
		"the last copy was catching up":       {all, vol(catchingUp, at("2", 2, 0, 8)), nil, nil, "", 0, "was behind"},
		"the last copy had dropped out":       {all, vol(two), []placement.Stray{stray(at("3", 3, 1, 50))}, nil, "", 0, "was behind"},
		"its node has another id":             {all, vol(two), []placement.Stray{stray(at("3", 2, 1, 50))}, nil, "3: 3.2 |  open", 1, ""},
		"the last copy has failed":            {all, vol(two, failed), nil, nil, "2: 2.2 |  open", 3, ""},
		"and the other is lost":               {all, vol(two, rep("1", 1, "lost"), failed), nil, []volume.NodeID{"1", "2"}, "2: 2.2 |  open", 3, ""},
		"the newest has an older generation":  {all, vol(compactedOnce, at("1", 1, 9, 100), compacted), nil, nil, "2: 2.2 | 1.1 open", 9, ""},
		"all have an older generation":        {all, vol(compactedOnce, at("1", 1, 9, 100)), nil, nil, "", 0, "is at generation 0"},
		"all have yet to switch":              {all, vol(compactedOnce, at("1", 1, 4, 100), at("2", 2, 4, 100)), nil, nil, "1: 1.1 | 2.2 open", 4, ""},
		"no copy at all":                      {all, vol(two), nil, nil, "", 0, "no node has a copy"},
		"a new volume without any copy":       {all, vol(young), nil, nil, "ends", 0, ""},
		"one that was to be adopted":          {all, vol(adopted), nil, nil, "", 0, "no node has a copy"},
		"a new one whose holder has not told": {[]placement.Node{told("1"), gone(node("a/r/2", 9), time.Hour)}, vol(young), nil, nil, "", 0, "still missing: node 2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := placement.View{Nodes: tt.nodes, Volumes: []placement.Volume{tt.vol}, Strays: tt.strays, Waived: tt.waived}
			got, epoch := "", volume.Epoch(0)
			for _, s := range placement.Reconcile(v, placement.Settings{}) {
				if s.Delete() && s.Forget {
					got = "ends"
					continue
				}
				got, epoch = sets(s.Change.Next), s.Change.Sure
				if s.Change.Next.Generation < tt.vol.Entry.Generation {
					t.Errorf("the generation falls to %d", s.Change.Next.Generation)
				}
			}
			if got != tt.want || epoch != tt.epoch {
				t.Errorf("%q above epoch %d, want %q above %d", got, epoch, tt.want, tt.epoch)
			}
			w := placement.UnsureVolumes(v, placement.Settings{})
			x, _ := placement.Explain(v, placement.Settings{}, 1)
			if w.Count != 1 || !strings.Contains(w.Why, tt.why) || tt.why != "" && !strings.Contains(strings.Join(x.Waits, ";"), tt.why) {
				t.Errorf("%d wait: %q; %q", w.Count, w.Why, x.Waits)
			}
		})
	}
	outdated := placement.View{Nodes: all, Volumes: []placement.Volume{vol(compactedOnce, failed)}, Waived: []volume.NodeID{"2"}}
	if w := placement.UnsureVolumes(outdated, placement.Settings{}); len(w.Without) > 0 || len(w.Forget) != 1 {
		t.Errorf("the advice for a failed copy that has missed a compaction is %+v", w)
	}
	entry := func(volume.ID) (*volume.Entry, bool) { e := vol(two).Entry; return e, true }
	if d := placement.PlanDrops([]placement.Stray{stray(at("3", 3, 4, 1))}, entry); len(d) != 0 {
		t.Errorf("dropped while nobody knows which copy is the newest: %+v", d)
	}
	a := volume.Request{Kind: volume.RequestLead, Epoch: 4, From: hs("1.1")[0]}
	if _, err := placement.GrantRequest(placement.View{Nodes: all}, placement.Settings{}, vol(two), a); err == nil || !strings.Contains(err.Error(), "R3") {
		t.Errorf("a copy may lead: %v", err)
	}
	// Another volume names a node that has not reported yet: it may have the newest copy of
	// this one.
	other := vol(volume.Entry{Primary: "9", InSync: hs("9.9")})
	other.Entry.Volume = 2
	v := placement.View{Nodes: all, Volumes: []placement.Volume{vol(two, at("1", 1, 4, 100), at("2", 2, 4, 200)), other}}
	if steps := placement.Reconcile(v, placement.Settings{}); len(steps) != 0 {
		t.Errorf("node 9 was not waited for: %+v", steps)
	}
}

// Rule R3: a host that has lost its data directory has its copies under an id that no entry names, and
// a waived node may be started after all. Both are waited for, and nothing is given up meanwhile.
func TestAnUnsureVolumeWaitsForEveryNodeThatIsUp(t *testing.T) {
	t.Parallel()
	reported := node("a/r/1", 9)
	reported.Reported = true
	two := volume.Entry{Spec: volume.Spec{Placement: 1}, Primary: "1", InSync: hs("1.1", "2.2"), Unsure: true}
	for name, nodes := range map[string][]placement.Node{
		"node 3": {reported, gone(node("a/r/2", 9), time.Hour), node("a/r/3", 9)},
		"node 2": {reported, node("a/r/2", 9)},
	} {
		for _, unsure := range []placement.Volume{vol(two, rep("1", 1, "healthy")), vol(two)} {
			v := placement.View{Nodes: nodes, Volumes: []placement.Volume{unsure}, Waived: []volume.NodeID{"2"}}
			if steps := placement.Reconcile(v, placement.Settings{}); len(steps) != 0 {
				t.Errorf("%s was not waited for: %s", name, steps[0].Reason)
			}
			w := placement.UnsureVolumes(v, placement.Settings{})
			if !strings.Contains(w.Why, name+" is up") || len(w.Without) != 0 || len(w.Forget) != 0 || w.Behind != 0 {
				t.Errorf("the status while %s is waited for: %+v", name, w)
			}
		}
	}
}

func TestAfterARecoveryTheCopyWithTheLatestRecordsIsAdvised(t *testing.T) {
	t.Parallel()
	nodes := []placement.Node{gone(node("a/r/1", 9), time.Hour), node("a/r/2", 9), node("a/r/3", 9)}
	nodes[1].Reported, nodes[2].Reported = true, true
	entry := volume.Entry{Spec: volume.Spec{Placement: 1}, Primary: "1", InSync: hs("1.1"), Joining: hs("3.3"), Unsure: true}
	longer, halfway := rep("2", 2, "healthy"), rep("3", 3, "healthy")
	longer.Report.Volume, longer.Report.Epoch, longer.Report.Size, longer.Report.Committed = 1, 2, 900, 300
	halfway.Report.Epoch, halfway.Report.WrittenIn, halfway.Report.Size, halfway.Report.Committed = 4, 2, 400, 400
	v := placement.View{Nodes: nodes, Volumes: []placement.Volume{vol(entry, halfway)}, Waived: []volume.NodeID{"1"},
		Strays: []placement.Stray{{Node: "2", Report: longer.Report}}}
	if w := placement.UnsureVolumes(v, placement.Settings{}); w.IncompleteOn != "2" {
		t.Errorf("%+v", w)
	}
	if change, _, err := placement.Promote(v, 1, "2"); err != nil || change.Next.Primary != "2" {
		t.Errorf("promote: %+v, %v", change, err)
	}
}

func TestAfterARecoveryAHolderThatIsUpPreventsAPromotionOnlyWithItsCopy(t *testing.T) {
	t.Parallel()
	nodes := []placement.Node{node("a/r/1", 9), node("a/r/3", 9)}
	nodes[0].Reported, nodes[1].Reported = true, true
	entry := volume.Entry{Spec: volume.Spec{Placement: 1}, Primary: "1", InSync: hs("1.1"), Joining: hs("3.3"), Unsure: true}
	behind := rep("3", 3, "healthy")
	v := placement.View{Nodes: nodes, Volumes: []placement.Volume{vol(entry, behind)}}
	behind.Report.Epoch = v.Volumes[0].Entry.Epoch
	if change, _, err := placement.Promote(v, 1, "3"); err != nil || change.Next.Primary != "3" {
		t.Errorf("its disk is dead: %+v, %v", change, err)
	}
	v.Volumes[0] = vol(entry, rep("1", 1, "healthy"), behind)
	if _, _, err := placement.Promote(v, 1, "3"); err == nil {
		t.Error("it has its copy, and was overruled")
	}
	nodes[0].Reported, v.Volumes[0] = false, vol(entry, behind)
	if _, _, err := placement.Promote(v, 1, "3"); err == nil {
		t.Error("it has not reported, and was overruled")
	}
}

// Rule R7 holds after a recovery too.
func TestOnlyAnOperatorContinuesWithACopyThatWasCatchingUp(t *testing.T) {
	t.Parallel()
	left := node("a/r/3", 9)
	left.Reported = true
	entry := volume.Entry{Spec: volume.Spec{Placement: 1}, Primary: "1", InSync: hs("1.1"), Joining: hs("3.3"), Unsure: true}
	partial := rep("3", 3, "healthy")
	v := placement.View{Nodes: []placement.Node{gone(node("a/r/1", 9), time.Hour), left}, Volumes: []placement.Volume{vol(entry, partial)}, Waived: []volume.NodeID{"1"}}
	e := v.Volumes[0].Entry
	partial.Report.Epoch = e.Epoch
	if w := placement.UnsureVolumes(v, placement.Settings{}); w.Incomplete != e.Volume || w.IncompleteOn != "3" || w.Behind != 0 {
		t.Errorf("it does not wait for an operator: %+v", w)
	}
	if change, _, err := placement.Promote(v, e.Volume, "3"); err != nil || change.Next.Primary != "3" || change.Sure == 0 {
		t.Errorf("promote: %+v, %v", change, err)
	}
	partial.Report.Epoch++ // a lost decision may have put it in sync
	if w := placement.UnsureVolumes(v, placement.Settings{}); w.Why != "" {
		t.Errorf("with a later epoch: %+v", w)
	}
}
