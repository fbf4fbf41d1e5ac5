package leader

import (
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

func TestDamagedBlobIsNamedOnlyIfItKeepsACopyFromJoining(t *testing.T) {
	const store, blob = "424d08235c01e8d9", "1,c00898d0544f"
	joining := []volume.Holder{{Node: "b", Copy: 2}}
	for name, c := range map[string]struct {
		oldNode volume.NodeID
		joining []volume.Holder
		isNamed bool
	}{
		"the primary is of an older release": {"a", joining, true},
		"the new copy is":                    {"b", joining, true},
		"another node is":                    {"c", joining, false},
		"no copy joins":                      {"a", nil, false},
	} {
		state := cluster.NamesState{Store: store, Contents: &cluster.S3Contents{}}
		state.Contents.Lost = &cluster.S3Loss{Known: true}
		a := adviser{view: &cluster.View{S3: &cluster.ViewS3{NamesState: state}}}
		a.observed.Nodes = []placement.Node{{ID: c.oldNode, RefusesDamage: true}}
		e := &volume.Entry{
			Volume: 1, Spec: volume.Spec{Collection: volume.ReservedCollection(store), Placement: 1},
			Primary: "a", InSync: []volume.Holder{{Node: "a", Copy: 1}}, Joining: c.joining,
		}
		got := a.damagedRecordProblems("a", &volume.CopyReport{Volume: 1, Damaged: 1, BadFiles: blob}, e)
		if isNamed := len(got) > 0; isNamed != c.isNamed {
			t.Errorf("%s: the problems are %+v", name, got)
		} else if isNamed && (!strings.Contains(got[0].What, blob+"; no new copy can join") || !strings.Contains(got[0].First, "upgrade")) {
			t.Errorf("%s: the problem is %+v", name, got[0])
		}
	}
}

func TestNoFileIsGivenUpForDamageInACopyThatIsBeingReplaced(t *testing.T) {
	a, b := volume.Holder{Node: "a", Copy: 1}, volume.Holder{Node: "b", Copy: 2}
	report := &volume.CopyReport{Volume: 1, Copy: 1, State: volume.CopyFailed, Damaged: 1}
	for name, c := range map[string]struct {
		inSync     []volume.Holder
		isReported bool
	}{
		"it is the last copy":    {[]volume.Holder{a}, true},
		"another one is in sync": {[]volume.Holder{a, b}, false},
		"it has left the entry":  {[]volume.Holder{b}, false},
	} {
		vol := placement.Volume{Entry: &volume.Entry{Volume: 1, Primary: c.inSync[0].Node, InSync: c.inSync}}
		var view placement.View
		if c.inSync[0] == a {
			vol.Copies = []placement.Copy{{Node: "a", Report: report}}
		} else {
			view.Strays = []placement.Stray{{Node: "a", Report: report}}
		}
		view.Volumes = []placement.Volume{vol}
		got := (&adviser{view: &cluster.View{}}).volumeProblems(view)
		isDamage := func(p cluster.ViewProblem) bool { return p.Type == string(recordsDamaged) }
		if slices.ContainsFunc(got, isDamage) != c.isReported {
			t.Errorf("%s: the problems are %+v", name, got)
		}
	}
}

func TestDamageInTheDataOfAnEarlierStoreIsNoError(t *testing.T) {
	const present, earlier = "424d08235c01e8d9", "47022cca75baca92"
	contents := &cluster.S3Contents{Recovered: true, Losses: []cluster.NamesLoss{{Store: earlier}, {Store: present}}}
	a := adviser{view: &cluster.View{S3: &cluster.ViewS3{Store: present, Contents: contents}}}
	for store, want := range map[string]string{present: cluster.SeverityError, earlier: cluster.SeverityInfo} {
		e := &volume.Entry{Volume: 1, Spec: volume.Spec{Collection: volume.ReservedCollection(store)}, Primary: "a", InSync: []volume.Holder{{Node: "a", Copy: 1}}}
		got := a.damagedRecordProblems("a", &volume.CopyReport{Volume: 1, Damaged: 1, BadFiles: "1,c00898d0544f"}, e)
		if len(got) != 1 || got[0].Severity != want {
			t.Errorf("store %s: %+v", store, got)
		}
	}
}
