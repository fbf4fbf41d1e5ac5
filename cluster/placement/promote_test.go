package placement_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

// Only a copy with files on an alive node may be promoted, and only if no copy with all of the
// volume can still become the primary by itself.
func TestWhichCopyMayBePromotedByHand(t *testing.T) {
	t.Parallel()
	entry := volume.Entry{Spec: volume.Spec{Placement: 1}, State: volume.StateOpen, Epoch: 4, Generation: 2, Primary: "1", InSync: hs("1.1"), Joining: hs("2.2")}
	with := func(edit func(*volume.Entry)) volume.Entry { e := entry; edit(&e); return e }
	at := func(node volume.NodeID, id volume.CopyID, state volume.CopyState, generation uint32) placement.Copy {
		c := rep(node, id, state)
		c.Report.Epoch, c.Report.Generation = 3, generation
		return c
	}
	away := []placement.Node{gone(node("a/r/1", 9), time.Hour), node("a/r/2", 9), node("a/r/3", 9)}
	there := []placement.Node{node("a/r/1", 9), node("a/r/2", 9), node("a/r/3", 9)}
	stray := at("3", 3, volume.CopyHealthy, 2)
	stray.Report.Volume = 1
	for name, tt := range map[string]struct {
		nodes []placement.Node
		vol   placement.Volume
		on    volume.NodeID
		want  string // as sets writes it
		why   string // of a refusal
	}{
		"one that joined":                      {away, vol(entry, at("2", 2, volume.CopyHealthy, 2)), "2", "2: 2.2 |  open", ""},
		"one that the entry does not name":     {away, vol(entry), "3", "3: 3.3 |  open", ""},
		"the one in sync has failed":           {there, vol(entry, at("1", 1, volume.CopyFailed, 2), at("2", 2, volume.CopyHealthy, 2)), "2", "2: 2.2 |  open", ""},
		"the one in sync is there":             {there, vol(entry, at("1", 1, volume.CopyHealthy, 2), at("2", 2, volume.CopyHealthy, 2)), "2", "", "node 1 is up"},
		"it could not be made":                 {away, vol(entry, at("2", 2, volume.CopyFailed, 2)), "2", "", "is failed"},
		"there is none":                        {away, vol(entry), "2", "", "has not reported a copy"},
		"its node is away":                     {away, vol(entry, at("1", 1, volume.CopyHealthy, 2)), "1", "", "has not reported a copy"},
		"files of SeaweedFS are no copy":       {away, vol(entry, at("2", 0, volume.CopyHealthy, 2)), "2", "", "has not reported a copy"},
		"it missed a compaction":               {away, vol(entry, at("2", 2, volume.CopyHealthy, 1)), "2", "2: 2.2 |  open", ""},
		"it is in sync and waits for its disk": {there, vol(entry, at("1", 1, volume.CopyFailed, 2)), "1", "", "continues by itself"},
		"the masters were recovered":           {away, vol(with(func(e *volume.Entry) { e.Unsure = true }), at("2", 2, volume.CopyHealthy, 2)), "2", "", "weedd recover"},
		"a new volume":                         {away, vol(with(func(e *volume.Entry) { e.State = volume.StateNew }), at("2", 2, volume.CopyHealthy, 2)), "2", "", "is new"},
	} {
		v := placement.View{Nodes: tt.nodes, Volumes: []placement.Volume{tt.vol}, Strays: []placement.Stray{{Node: "3", Report: stray.Report}}}
		ch, why, err := placement.Promote(v, 1, tt.on)
		switch {
		case tt.why != "" && (err == nil || !strings.Contains(err.Error(), tt.why)):
			t.Errorf("%s: %v", name, err)
		case tt.why == "" && (err != nil || sets(ch.Next) != tt.want || !ch.Lost || ch.Sure != 4 || ch.Rewind != (ch.Next.Generation == 1) || !strings.Contains(why, "node 1 are abandoned")):
			t.Errorf("%s: %q, %+v, %v: %s", name, sets(ch.Next), ch, err, why)
		}
	}
}

// Restored hosts have shards of a volume that has left its shards since, or has others now.
func TestShardsThatTheVolumeHasLeftBehindMayBePromoted(t *testing.T) {
	t.Parallel()
	for name, coding := range map[string]*volume.Coding{
		"the volume is whole": nil,
		"it has other shards": {Stage: volume.CodingDone, End: 900, Data: 4, Parity: 2, Parts: []volume.Part{{Copy: 1, Shards: 0b111111}}},
	} {
		entry := volume.Entry{Spec: volume.Spec{Placement: 1}, State: volume.StateFull, Epoch: 4, Primary: "1", InSync: hs("1.1"), Coding: coding}
		v := placement.View{Nodes: []placement.Node{gone(node("a/r/1", 9), time.Hour), node("a/r/2", 9), node("a/r/3", 9)}, Volumes: []placement.Volume{vol(entry)}}
		for i, id := range []volume.NodeID{"2", "3"} {
			if got := placement.Rescues(v)[1].Promote; got != "" {
				t.Errorf("%s: node %s is advised with %d shards", name, got, 2*i)
			}
			v.Strays = append(v.Strays, placement.Stray{Node: id, Report: &volume.CopyReport{Volume: 1, Copy: volume.CopyID(i + 2), State: volume.CopyHealthy,
				Epoch: 2, Size: 500, Shards: volume.Shards{Data: 4, Parity: 2, End: 500, Here: 0b11 << (2 * i)}}})
		}
		ch, _, err := placement.Promote(v, 1, placement.Rescues(v)[1].Promote)
		if err != nil || sets(ch.Next) != "2: 2.2 | 3.3 full" || ch.Next.Coding.End != 500 {
			t.Errorf("%s: %q, %v", name, sets(ch.Next), err)
		}
	}
}

func TestTheCopyWithTheLatestWritesIsAdvised(t *testing.T) {
	t.Parallel()
	type report = volume.CopyReport
	for name, tt := range map[string]struct{ better, worse report }{
		"the other has only begun to join": {
			report{Epoch: 2, Generation: 2, Files: 9, Size: 900}, report{Epoch: 4, Generation: 2, Size: 8}},
		"the other has begun to join after a compaction": {
			report{Epoch: 2, Generation: 1, Files: 9, Size: 900, Committed: 900}, report{Epoch: 4, Generation: 2, Size: 8}},
		"the other has joined halfway": {
			report{Epoch: 2, Generation: 2, Files: 9, Size: 900, Committed: 900}, report{Epoch: 4, Generation: 2, Files: 4, Size: 400, Committed: 400}},
		"it has crashed before its first checkpoint": {
			report{Epoch: 4, Generation: 2, Size: 900, Committed: 8}, report{Epoch: 4, Generation: 2, Files: 4, Size: 400, Committed: 400}},
		"it has crashed so, and the other has only begun to join": {
			report{Epoch: 2, Generation: 1, Size: 900, Committed: 8}, report{Epoch: 4, Generation: 2, Size: 8, Committed: 8}},
		"it has crashed, and the other has joined halfway in a later epoch": {
			report{Epoch: 2, Generation: 2, Files: 3, Size: 900, Committed: 300}, report{Epoch: 4, WrittenIn: 2, Generation: 2, Files: 4, Size: 400, Committed: 400}},
		"the other is longer by writes that were never acknowledged": {
			report{Epoch: 4, Generation: 2, Files: 5, Size: 500, Committed: 500}, report{Epoch: 2, Generation: 2, Files: 9, Size: 900, Committed: 400}},
		"the other is longer, but was given up before these writes": {
			report{Epoch: 3 + volume.EpochsAhead, Generation: 2, Files: 5, Size: 600, Committed: 600}, report{Epoch: 2, Generation: 2, Files: 9, Size: 900, Committed: 900}},
		"the other has missed a compaction": {
			report{Epoch: 4, Generation: 2, Files: 5, Size: 500, Committed: 500}, report{Epoch: 2, Generation: 1, Files: 9, Size: 900, Committed: 900}},
	} {
		for _, on := range [][2]volume.NodeID{{"2", "3"}, {"3", "2"}} {
			entry := volume.Entry{Spec: volume.Spec{Placement: 1}, State: volume.StateOpen, Epoch: 4, Generation: 2, Primary: "1", InSync: hs("1.1")}
			v := placement.View{Nodes: []placement.Node{gone(node("a/r/1", 9), time.Hour), node("a/r/2", 9), node("a/r/3", 9)}, Volumes: []placement.Volume{vol(entry)}}
			for i, r := range []report{tt.better, tt.worse} {
				r.Volume, r.Copy, r.State = 1, volume.CopyID(i+2), volume.CopyHealthy
				v.Strays = append(v.Strays, placement.Stray{Node: on[i], Report: &r})
			}
			if got := placement.Rescues(v)[1].Promote; got != on[0] {
				t.Errorf("%s: node %q is advised, want %s", name, got, on[0])
			}
		}
	}
}

func TestAPromotionDoesNotCallACopyWithPendingRecordsEmpty(t *testing.T) {
	t.Parallel()
	entry := volume.Entry{Spec: volume.Spec{Placement: 1}, State: volume.StateOpen, Epoch: 4, Primary: "1", InSync: hs("1.1"), Joining: hs("2.2")}
	for size, want := range map[int64]string{8: "0 files, 8 bytes", 900: "0 files and further writes that are not counted yet, 900 bytes"} {
		c := rep("2", 2, volume.CopyHealthy)
		c.Report.Epoch, c.Report.Committed, c.Report.Size = 4, 8, size
		v := placement.View{Nodes: []placement.Node{gone(node("a/r/1", 9), time.Hour), node("a/r/2", 9)}, Volumes: []placement.Volume{vol(entry, c)}}
		if _, why, err := placement.Promote(v, 1, "2"); err != nil || !strings.Contains(why, want) {
			t.Errorf("%q, %v; want %q", why, err, want)
		}
	}
}

// Disks were swapped, so that a node has its own copy, which is behind, and the one that was in sync.
func TestTheNewerOfTwoCopiesOnANodeIsPromoted(t *testing.T) {
	t.Parallel()
	entry := volume.Entry{Spec: volume.Spec{Placement: 1}, State: volume.StateOpen, Epoch: 4, Primary: "1", InSync: hs("1.1"), Joining: hs("2.2")}
	own := rep("2", 2, volume.CopyHealthy)
	own.Report.Epoch, own.Report.Files, own.Report.Size = 3, 5, 500
	v := placement.View{Nodes: []placement.Node{gone(node("a/r/1", 9), time.Hour), node("a/r/2", 9)}, Volumes: []placement.Volume{vol(entry, own)},
		Strays: []placement.Stray{{Node: "2", Report: &volume.CopyReport{Volume: 1, Copy: 1, State: volume.CopyHealthy, Epoch: 4, Files: 6, Size: 600}}}}
	if ch, _, err := placement.Promote(v, 1, "2"); err != nil || !slices.Equal(ch.Next.InSync, hs("2.1")) {
		t.Errorf("%q, %v", sets(ch.Next), err)
	}
}

// A copy has failed, and the primary was lost while it filled a new one in another directory of that node.
func TestAFailedCopyIsPromotedIfItHasMoreThanItsReplacement(t *testing.T) {
	t.Parallel()
	entry := volume.Entry{Spec: volume.Spec{Placement: 1}, State: volume.StateOpen, Epoch: 4, Primary: "1", InSync: hs("1.1"), Joining: hs("2.2")}
	for filled, want := range map[int64]string{500: "2.3", 600: "2.2"} {
		own := rep("2", 2, volume.CopyHealthy)
		own.Report.Epoch, own.Report.Files, own.Report.Size = 4, 5, filled
		failed := &volume.CopyReport{Volume: 1, Copy: 3, State: volume.CopyFailed, Epoch: 3, Files: 6, Size: 600, Committed: 600}
		v := placement.View{Nodes: []placement.Node{gone(node("a/r/1", 9), time.Hour), node("a/r/2", 9)}, Volumes: []placement.Volume{vol(entry, own)},
			Strays: []placement.Stray{{Node: "2", Report: failed}}}
		if ch, _, err := placement.Promote(v, 1, "2"); err != nil || !slices.Equal(ch.Next.InSync, hs(want)) {
			t.Errorf("with %d bytes filled: %q, %v", filled, sets(ch.Next), err)
		}
	}
}

// The only master was restored from a snapshot, and the volume servers have got new ids since.
func TestARecoveryIsAdvisedForACopyThatIsNewerThanTheMastersKnow(t *testing.T) {
	t.Parallel()
	entry := volume.Entry{Spec: volume.Spec{Placement: 1}, State: volume.StateOpen, Epoch: 4, Generation: 2, Primary: "1", InSync: hs("1.1")}
	for generation, want := range map[uint32]placement.Rescue{2: {Promote: "2"}, 3: {Recover: true}} {
		r := &volume.CopyReport{Volume: 1, Copy: 2, State: volume.CopyHealthy, Epoch: 5, Generation: generation, Files: 9, Size: 900}
		v := placement.View{Nodes: []placement.Node{gone(node("a/r/1", 9), time.Hour), node("a/r/2", 9)}, Volumes: []placement.Volume{vol(entry)},
			Strays: []placement.Stray{{Node: "2", Report: r}}}
		if got := placement.Rescues(v)[1]; got != want {
			t.Errorf("at generation %d: %+v", generation, got)
		}
	}
}
