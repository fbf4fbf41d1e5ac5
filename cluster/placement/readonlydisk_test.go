package placement_test

import (
	"errors"
	"testing"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

func frozenCopy(node volume.NodeID, id volume.CopyID) placement.Copy {
	c := rep(node, id, volume.CopyFailed)
	c.Report.Frozen = true
	return c
}

func TestACopyOnAReadOnlyDiskMovesOnlyIfNoOtherCanLead(t *testing.T) {
	t.Parallel()
	spare, none, down := node("a/r/1", 10), fenced(node("a/r/1", 10), "read-only"), gone(node("a/r/2", 10), time.Second)
	one, two := volume.Entry{Primary: "1", InSync: hs("1.1")}, volume.Entry{Spec: volume.Spec{Placement: 1}, Primary: "2", InSync: hs("1.1", "2.2")}
	moving := volume.Entry{State: volume.StateNoRoom, Primary: "1", InSync: hs("1.1"), Leaving: hs("1.1"), Joining: hs("1.3")}
	for name, tt := range map[string]struct {
		nodes []placement.Node
		entry volume.Entry
		want  string // "": no step
	}{
		"the only copy waits, and is not read-only for good": {[]placement.Node{none}, one, sets(volume.Entry{Primary: "1", InSync: hs("1.1"), State: volume.StateNoRoom})},
		"it moves to another directory":                      {[]placement.Node{spare}, one, sets(volume.Entry{Primary: "1", InSync: hs("1.1"), Joining: hs("1.0"), State: volume.StateNoRoom})},
		"once":                                               {[]placement.Node{spare}, moving, ""},
		"so does a follower whose primary is down":           {[]placement.Node{spare, down}, two, sets(volume.Entry{Primary: "1", InSync: hs("1.1", "2.2"), Joining: hs("1.0"), State: volume.StateOpen})},
		"it leaves the copies in sync if another can lead":   {[]placement.Node{none, node("a/r/2", 10)}, two, sets(volume.Entry{Primary: "2", InSync: hs("2.2"), State: volume.StateOpen})},
	} {
		got := ""
		for _, s := range placement.Reconcile(placement.View{Nodes: tt.nodes, Volumes: []placement.Volume{vol(tt.entry, frozenCopy("1", 1))}}, placement.Settings{}) {
			got = sets(s.Change.Next)
		}
		if got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}

func TestACopyOnAReadOnlyDiskCanBePromoted(t *testing.T) {
	t.Parallel()
	view := placement.View{Nodes: []placement.Node{node("a/r/1", 10), gone(node("a/r/2", 10), time.Hour)},
		Volumes: []placement.Volume{vol(volume.Entry{Primary: "2", InSync: hs("2.2"), Joining: hs("1.1")}, frozenCopy("1", 1))}}
	ch, _, err := placement.Promote(view, 1, "1")
	if err != nil {
		t.Fatal(err)
	}
	view.Volumes[0].Entry = &ch.Next
	if _, _, err := placement.Promote(view, 1, "1"); !errors.Is(err, volume.ErrBadRequest) {
		t.Errorf("promoted twice: %v", err)
	}
	if steps := placement.Reconcile(view, placement.Settings{}); len(steps) != 1 || len(steps[0].Change.Next.Leaving) != 1 {
		t.Errorf("it does not move: %+v", steps)
	}
}
