package placement_test

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// host returns disks a, b and so on of 1,000 GiB with so much free, of which 10 GiB are their reserve.
func host(free ...uint64) (v placement.View) {
	for i, f := range free {
		n := coders(fmt.Sprintf("x/r/%c", 'a'+i))[0]
		n.Disks[0] = volume.DiskReport{Dir: "/d", Max: 1000, AllB: 1000 * gib, FreeB: f * gib, MinFreeB: 10 * gib}
		v.Nodes = append(v.Nodes, n)
	}
	return v
}

// store adds a full volume of 30 GiB with copies on the nodes that are the letters of holders.
func store(v *placement.View, p volume.Placement, holders string, garbage float64) *placement.Volume {
	id := volume.ID(len(v.Volumes) + 1)
	e := &volume.Entry{Volume: id, Version: 1, Epoch: 1, State: volume.StateFull, Spec: volume.Spec{Placement: p}, Primary: volume.NodeID(holders[:1])}
	vol := placement.Volume{Entry: e}
	for i, letter := range holders {
		h := volume.Holder{Node: volume.NodeID(letter), Copy: volume.CopyID(int(id)*100 + i)}
		e.InSync = append(e.InSync, h)
		vol.Copies = append(vol.Copies, placement.Copy{Node: h.Node, Report: &volume.CopyReport{Volume: id, Copy: h.Copy, State: volume.CopyHealthy,
			Epoch: 1, Dir: "/d", Leads: i == 0, Size: 30 * gib, Committed: 30 * gib, DeletedB: int64(garbage * 30 * gib)}})
	}
	v.Volumes = append(v.Volumes, vol)
	return &v.Volumes[len(v.Volumes)-1]
}

// inShards gives each of the six holders of vol one of 4+2 shards.
func inShards(vol *placement.Volume) *placement.Volume {
	vol.Entry.Coding = &volume.Coding{Stage: volume.CodingDone, End: 30 * gib, Data: 4, Parity: 2}
	for i, h := range vol.Entry.InSync {
		vol.Entry.Coding.Parts = append(vol.Entry.Coding.Parts, volume.Part{Copy: h.Copy, Shards: 1 << i})
		vol.Copies[i].Report.Shards = volume.Shards{Here: 1 << i, Data: 4, Parity: 2, End: 30 * gib, Length: 30 * gib / 4}
	}
	return vol
}

func rebuilt(v placement.View, settings placement.Settings) (ids []volume.ID) {
	for _, s := range placement.Reconcile(v, settings) {
		if len(s.Change.Next.Joining) > 0 {
			ids = append(ids, s.Volume)
		}
	}
	return ids
}

func TestTheVolumeThatCanBearLeastIsRebuiltFirst(t *testing.T) {
	t.Parallel()
	v := host(500, 500, 500)
	store(&v, 2, "ab", 0)
	store(&v, 2, "a", 0)
	steps := placement.Reconcile(v, placement.Settings{RepairCopies: 1})
	if len(steps) != 1 || steps[0].Volume != 2 {
		t.Errorf("%+v", steps)
	}
}

func TestOnlyALastCopyMayFillADiskAndNoneTakesItsReserve(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		free    uint64 // on the one disk that lacks a copy of the three volumes
		holders string
		want    []volume.ID
	}{
		"there is room":              {500, "ab", []volume.ID{1, 2, 3}},
		"for one beside the uploads": {110, "ab", []volume.ID{1}},
		"for none beside them":       {75, "ab", nil},
		"for two last copies":        {75, "a", []volume.ID{1, 2}},
		"only in the reserve":        {39, "a", nil},
	} {
		v := host(500, 0, c.free)
		for range 3 {
			store(&v, volume.Placement(len(c.holders)), c.holders, 0)
		}
		if got := rebuilt(v, placement.Settings{}); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v are rebuilt, want %v", name, got, c.want)
		}
	}
}

// The trash gives way to a rebuild only if that may lack room.
func TestARebuildThatWaitsForRoomIsKnownToLackIt(t *testing.T) {
	t.Parallel()
	for free := uint64(0); free < 200; free++ {
		v := host(500, 0, free)
		store(&v, 2, "ab", 0)
		waits := len(rebuilt(v, placement.Settings{})) == 0
		if got := placement.RepairMayLackRoom(v); got != waits {
			t.Fatalf("with %d GiB free, the rebuild waits: %t, and may lack room: %t", free, waits, got)
		}
	}
	v := host(500, 0)
	store(&v, 2, "ab", 0)
	if placement.RepairMayLackRoom(v) {
		t.Error("a rebuild that lacks a disk lacks room")
	}
}

func TestWhatTheLossOfADiskWouldLeaveWithoutRoom(t *testing.T) {
	t.Parallel()
	twice := func(p volume.Placement, holders string, free ...uint64) placement.View {
		v := host(free...)
		for range 2 {
			if vol := store(&v, p, holders, 0); len(holders) == 6 {
				inShards(vol)
			}
		}
		return v
	}
	for name, c := range map[string]struct {
		placement.View
		want int64
	}{
		"all fits":                       {twice(1, "ab", 0, 0, 71), 0},
		"one of two fits":                {twice(1, "ab", 0, 0, 69), 30 * gib},
		"only the other holder has room": {twice(1, "ab", 0, 900, 0), 60 * gib},
		"the entries have forgotten it":  {twice(1, "b", 900, 0, 69), 30 * gib},
		"no disk could take a copy":      {twice(2, "abc", 0, 0, 0), 0},
		"holders can take more shards":   {twice(1, "abcdef", 0, 0, 0, 0, 0, 20), 30 * gib / 4},
		"each disk must have one shard":  {twice(2, "abcdef", 0, 0, 0, 0, 0, 0), 0},
	} {
		if got := placement.Shortfall(c.View, "a", ""); got != c.want || got > 0 && !placement.MayLackRoom(c.Nodes, 1) {
			t.Errorf("%s: %d bytes lack, want %d", name, got, c.want)
		}
	}
}

func TestCompactionWaitsOnlyWhileADiskCouldBeRebuilt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		disks, volumes int    // on each of these
		others         uint64 // GiB of other programs on each
		isSet          bool
		waits, isDue   float64 // shares of garbage
	}{
		"half full":             {6, 16, 0, false, 0.89, 0.91},
		"a threshold is set":    {6, 16, 0, true, 0.29, 0.31},
		"the room is shrinking": {6, 26, 0, false, 0.5, 0.85},
		"a share is not free":   {3, 22, 0, false, 0.29, 0.31},
		"the disks are shared":  {6, 5, 300, false, 0.29, 0.31},
		"there is one disk":     {1, 1, 0, false, 0.29, 0.31},
	} {
		v := host(slices.Repeat([]uint64{1000 - 30*uint64(c.volumes) - c.others}, c.disks)...)
		for range c.volumes {
			store(&v, 1, "abcdef"[:c.disks], 0)
		}
		rule := placement.GarbageRule{Threshold: 0.3, MayWait: !c.isSet}.At(v, placement.Settings{})
		if rule.IsDue(store(&v, 1, "a", c.waits)) || !rule.IsDue(store(&v, 1, "a", c.isDue)) {
			t.Errorf("%s: %+v", name, rule)
		}
	}
}

func TestGarbageIsCompactedStraightFromWholeShards(t *testing.T) {
	t.Parallel()
	code := placement.CodeSettings{IdleAfter: time.Hour, CanRewrite: true, Garbage: placement.GarbageRule{Threshold: 0.3, MayWait: true}}
	for name, c := range map[string]struct {
		change func(*placement.View)
		want   bool
	}{
		"all is well":                     {func(*placement.View) {}, true},
		"a holder is down":                {func(v *placement.View) { v.Nodes[5] = gone(v.Nodes[5], time.Hour) }, false},
		"another volume waits for shards": {func(v *placement.View) { store(v, 2, "abc", 0).SinceLastWrite = time.Hour }, false},
	} {
		v := host(500, 500, 500, 500, 500, 500)
		inShards(store(&v, 2, "abcdef", 0.4)) // its three copies will take more than its shards
		c.change(&v)
		plans := placement.PlanRewrites(v, placement.Settings{}, code, 2)
		if got := len(plans) == 1 && plans[0].HasGarbage && plans[0].Waits == ""; got != c.want {
			t.Errorf("%s: %+v", name, plans)
		}
		if why, _ := placement.WhyNotConverted(v, placement.Settings{}, code, 1); why != "it is in shards" {
			t.Errorf("%s: it is to be decoded: %q", name, why)
		}
		if freed := placement.NewProspect(v, placement.Settings{}, code).Freeable[placement.Location{Node: "a", Dir: "/d"}]; (freed == 3*gib) != v.Nodes[5].Alive {
			t.Errorf("%s: %d bytes can be freed", name, freed)
		}
	}
}

func TestDeletionsKeepNoVolumeOutOfShards(t *testing.T) {
	t.Parallel()
	for deleting, want := range map[time.Duration]int{time.Minute: 0, time.Hour: 1} {
		v := host(500, 500, 500)
		vol := store(&v, 1, "ab", 0.1)
		vol.SinceLastWrite, vol.DeletingFor = time.Second, deleting
		if steps := placement.PlanConversions(v, placement.Settings{}, placement.CodeSettings{IdleAfter: time.Hour}).Steps; len(steps) != want {
			t.Errorf("after deletions for %v: %+v", deleting, steps)
		}
	}
}

func TestOnlySoManyCompactedVolumesOpenAgain(t *testing.T) {
	t.Parallel()
	v := host(500, 500)
	for range 14 {
		vol := store(&v, 1, "ab", 0)
		vol.Entry.Generation = 1
		for _, c := range vol.Copies {
			c.Report.Generation, c.Report.Size = 1, 3*gib
		}
	}
	v.Volumes[0].Entry.State = volume.StateOpen
	v.Volumes[13].Copies[0].Report.Size = 8 // an emptied one opens in any case
	if steps := placement.Reconcile(v, placement.Settings{IntoShards: true}); len(steps) != 12 {
		t.Errorf("%+v", steps)
	}
}

func TestShardsAreSpreadForARaisedReplication(t *testing.T) {
	t.Parallel()
	grown := func() *world {
		w := newWorld(t, "001", "x/r/a", "x/r/b", "x/r/c", "x/r/d")
		w.code.Data, w.code.Parity = 4, 2
		w.setForm(volume.FormShards)
		w.want("coded: 2 2 2")
		w.add("x/r/e")
		w.add("x/r/f")
		return w
	}
	wantSpread := func(w *world) {
		w.until(func() bool {
			if c := w.entry().Coding; c == nil || c.Stage != volume.CodingDone {
				w.fail("it is decoded")
			}
			return w.form() == "coded: 1 1 1 1 1 1" && w.entry().Before == nil
		})
	}
	w := grown()
	w.replicate("002")
	wantSpread(w)

	w = grown() // it waits until an old copy is dropped
	old := volume.Holder{Node: "f", Copy: 7}
	w.kept[old] = &piece{epoch: 1}
	w.replicate("002")
	if steps := placement.Reconcile(w.view(), placement.Settings{}); len(steps) > 0 {
		t.Errorf("beside an old copy: %+v", steps)
	}
	delete(w.kept, old)
	wantSpread(w)

	w = grown() // it waits for room, and says so
	disk := &w.node("f").Disks[0]
	w.replicate("002")
	for _, fenced := range []string{"", "it is full"} {
		disk.AllB, disk.FreeB, disk.Fenced, disk.Full = 100<<30, 1, fenced, fenced != ""
		status := placement.ReplicationStatus(w.view(), placement.Settings{}, cluster.Replication{Volumes: []volume.ID{1}})
		if steps := placement.Reconcile(w.view(), placement.Settings{}); len(steps) > 0 || !strings.Contains(status.Why, "node f has no room") {
			t.Errorf("without room: %+v, %+v", steps, status)
		}
	}
	w.add("x/r/g")
	wantSpread(w)

	w = grown() // it waits for a node that is down
	*w.node("f") = gone(*w.node("f"), time.Second)
	w.replicate("002")
	w.want("coded: 2 2 2")
	w.node("f").Alive, w.node("f").Ready, w.node("f").AwayFor = true, true, 0
	wantSpread(w)
}

func TestAHostThatSurvivesTwoTakesTheWidestShardsThatFit(t *testing.T) {
	t.Parallel()
	for disks, want := range map[int]int{4: 0, 5: 3, 6: 4, 7: 4, 8: 6, 12: 6} {
		v := host(slices.Repeat([]uint64{500}, disks)...)
		store(&v, 2, "abc", 0).SinceLastWrite = time.Hour
		got := 0
		for _, s := range placement.PlanConversions(v, placement.Settings{}, placement.CodeSettings{IdleAfter: time.Hour, Narrows: true}).Steps {
			got = s.Change.Next.Coding.Data
		}
		if got != want {
			t.Errorf("%d disks: %d data shards, want %d", disks, got, want)
		}
	}
}

func oneShardOnEachOfSix(t *testing.T) *world {
	w := newWorld(t, "002", "x/r/a", "x/r/b", "x/r/c", "x/r/d", "x/r/e", "x/r/f")
	w.code.Data, w.code.Parity = 4, 2
	w.setForm(volume.FormShards)
	w.want("coded: 1 1 1 1 1 1")
	return w
}

// A recovery of the masters leaves such an entry.
func TestShardsWithoutAHolderGoToSeveralNodes(t *testing.T) {
	t.Parallel()
	w := oneShardOnEachOfSix(t)
	v, e := w.view(), *w.entry()
	vol := &v.Volumes[0]
	e.InSync = slices.Clone(e.InSync[:4])
	e.Coding, e.Primary = e.Coding.Of(e.InSync, nil), e.InSync[0].Node
	vol.Entry, vol.Copies = &e, slices.DeleteFunc(vol.Copies, func(c placement.Copy) bool { return !volume.HasNode(e.InSync, c.Node) })
	for i := range 2 {
		steps := placement.Reconcile(v, placement.Settings{})
		if len(steps) != 1 || len(steps[0].Change.Next.Joining) != i+1 {
			t.Fatalf("step %d: %+v", i+1, steps)
		}
		e = steps[0].Change.Next
		e.Joining[i].Copy = w.copyID()
		e.Coding = e.Coding.Named(e.Joining[i].Copy)
	}
	if a, b := e.Joining[0], e.Joining[1]; a.Node == b.Node || bits.OnesCount32(e.Coding.Shards(a.Copy)^e.Coding.Shards(b.Copy)) != 2 {
		t.Errorf("the entry is %+v, with %+v", e, e.Coding)
	}
}

func TestShardsThatHaveArrivedAreNoLongerLeftToRebuild(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "001", "x/r/a", "x/r/b", "x/r/c")
	w.code.Data, w.code.Parity = 4, 2
	w.setForm(volume.FormShards)
	w.want("coded: 2 2 2")
	v, e := w.view(), *w.entry()
	e.InSync, e.Joining, v.Volumes[0].Entry = e.InSync[:2], e.InSync[2:], &e
	if left := placement.OutstandingRepairs(v, placement.Settings{}); left.Copies != 1 || left.Bytes != 0 {
		t.Errorf("%+v is left", left)
	}
}

func TestAVolumeWithTooFewShardsSaysSoAndHoldsUpNoRebuild(t *testing.T) {
	t.Parallel()
	w := oneShardOnEachOfSix(t)
	// left returns the volume with so many of its shards. The other nodes have yet to build theirs, or to be chosen.
	left := func(id volume.ID, shards int, othersJoin bool) placement.Volume {
		vol, e := w.view().Volumes[0], *w.entry()
		e.Volume, e.InSync, e.Primary = id, e.InSync[:shards:shards], e.InSync[0].Node
		if othersJoin {
			e.Joining = w.entry().InSync[shards:]
		}
		e.Coding = e.Coding.Of(e.InSync, e.Joining)
		vol.Entry, vol.Copies = &e, slices.DeleteFunc(vol.Copies, func(c placement.Copy) bool { return !volume.HasNode(e.InSync, c.Node) })
		return vol
	}
	v, settings := placement.View{Nodes: w.nodes, Volumes: []placement.Volume{left(1, 3, true), left(2, 5, false)}}, placement.Settings{RepairCopies: 1}
	if steps := placement.Reconcile(v, settings); len(steps) != 1 || steps[0].Volume != 2 {
		t.Errorf("the steps are %+v", steps)
	}
	v.Volumes[0], v.Volumes[1] = left(1, 4, true), left(2, 5, false) // now it can be rebuilt, and comes first
	if x, _ := placement.Explain(v, settings, 2); !strings.Contains(fmt.Sprint(x.Waits), "once a node has finished") {
		t.Errorf("the second waits for %q", x.Waits)
	}
	v.Volumes[0] = left(1, 3, true)
	if x, _ := placement.Explain(v, settings, 1); !strings.Contains(fmt.Sprint(x.Waits), "fewer than 4 of its shards") {
		t.Errorf("it waits for %q", x.Waits)
	}
}

// After weedd recover, the entry of a volume in shards names only the nodes that are left.
func TestEveryPlanCopesWithTheShardsThatARecoveryLeaves(t *testing.T) {
	t.Parallel()
	code := placement.CodeSettings{IdleAfter: time.Hour, Garbage: placement.GarbageRule{Threshold: 0.3}}
	for _, p := range []string{"001", "002"} {
		for left := 1; left <= 6; left++ {
			for _, free := range []uint64{5, 40, 900} {
				v, settings := host(slices.Repeat([]uint64{free}, 6)...), placement.Settings{}
				vol := inShards(store(&v, place(t, p), "abcdef"[:left], 0.9))
				for i := range v.Nodes {
					v.Nodes[i].Disks[0].Full = free < 10
				}
				if o := placement.ObstacleToCompaction(v, vol); left < vol.Entry.Wholes() && o.Why == "" {
					t.Errorf("%s on %d nodes can be compacted", p, left)
				}
				placement.NewProspect(v, settings, code)
				placement.CompactableForRoom(v, placement.Shortages(v, settings, 0.3))
				placement.PlanRoom(v, settings, code, func() int64 { return 0 })
				placement.PlanRewrites(v, settings, code, 0.3)
				placement.PlanConversions(v, settings, code)
				placement.PlanBalance(v, settings)
				placement.Reconcile(v, settings)
				placement.Explain(v, settings, vol.Entry.Volume)
			}
		}
	}
}

func TestShardsInMoreRacksThanTheirCopiesNeedCanBeRewritten(t *testing.T) {
	t.Parallel()
	code := placement.CodeSettings{Garbage: placement.GarbageRule{Threshold: 0.3}}
	for _, c := range []struct {
		replication, racks string
		want               int // racks of the whole copies; 0 if they wait
	}{
		{"001", "abcdef", 2},
		{"001", "abcdee", 1},
		{"011", "abcdef", 3},
		{"010", "aaaaaa", 0},
	} {
		v := host(500, 500, 500, 500, 500, 500)
		for i := range v.Nodes {
			v.Nodes[i].Rack = c.racks[i : i+1]
		}
		inShards(store(&v, place(t, c.replication), "abcdef", 0.9))
		racks := map[byte]bool{}
		for _, h := range placement.PlanRewrites(v, placement.Settings{}, code, 0.3)[0].Order.Copies {
			racks[c.racks[h.Node[0]-'a']] = true
		}
		if len(racks) != c.want {
			t.Errorf("%+v: the copies are in %d racks", c, len(racks))
		}
	}
}

func TestShardsAreRewrittenWithoutAHolderOnceThatFreesRoom(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		down    int
		garbage float64
		want    bool
	}{
		{1, 0.5, true},
		{1, 0.35, false}, // its copies would take more than the five shards that are left
		{3, 0.9, false},
	} {
		v := host(5, 500, 500, 500, 500, 500)
		v.Nodes[0].Disks[0].Full = true
		for i := range c.down {
			v.Nodes[5-i].Alive, v.Nodes[5-i].Ready = false, false
		}
		inShards(store(&v, place(t, "001"), "abcdef", c.garbage))
		garbage := placement.Shortages(v, placement.Settings{}, 0.3)[0].Garbage
		if isFreed := len(garbage) == 1 && garbage[0].Why == ""; isFreed != c.want {
			t.Errorf("%+v: %+v", c, garbage)
		}
	}
}
