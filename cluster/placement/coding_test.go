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

// coders returns nodes that can keep shards.
func coders(where ...string) []placement.Node {
	out := nodes(where...)
	for i := range out {
		out[i].SupportsShards = true
	}
	return out
}

// quiet is a full volume of 30 GB with healthy copies on the first nodes. Nobody has
// written to it for a day.
func quiet(ns []placement.Node, p volume.Placement) placement.Volume {
	v := volume.Entry{Spec: volume.Spec{Placement: p}, State: volume.StateFull, Primary: ns[0].ID}
	var reports []placement.Copy
	for i, n := range ns[:p.Copies()] {
		c := rep(n.ID, volume.CopyID(i+1), volume.CopyHealthy)
		c.Report.Epoch, c.Report.Leads, c.Report.Size, c.Report.Committed = 4, i == 0, 30<<30, 30<<30
		reports = append(reports, c)
		v.InSync = append(v.InSync, volume.Holder{Node: n.ID, Copy: volume.CopyID(i + 1)})
	}
	out := vol(v, reports...)
	out.SinceLastWrite = 24 * time.Hour
	return out
}

// spreadOf writes how many shards each node is to keep: "4+2: a2 b2 c2".
func spreadOf(e volume.Entry) string {
	out := []string{fmt.Sprintf("%d+%d:", e.Coding.Data, e.Coding.Parity)}
	fresh := 0
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		shards := e.Coding.Shards(h.Copy)
		if h.Copy == 0 { // in the order of those that join
			for i, p := range e.Coding.Parts {
				if p.Copy == 0 && i == len(e.InSync)+fresh {
					shards = p.Shards
				}
			}
			fresh++
		}
		out = append(out, fmt.Sprintf("%s%d", h.Node, bits.OnesCount32(shards)))
	}
	return strings.Join(out, " ")
}

func TestShardsAreSpreadSoThatEnoughMayBeLost(t *testing.T) {
	t.Parallel()
	many := func(n int) (ns []placement.Node) {
		for i := range n {
			ns = append(ns, coders("x/r/"+string(rune('a'+i)))...)
		}
		return ns
	}
	tight := coders("x/r/a", "x/r/b", "x/r/c")
	tight[2].Disks[0].AllB, tight[2].Disks[0].FreeB = 100<<30, 10<<30
	old := coders("x/r/a", "x/r/b", "x/r/c")
	old[2].SupportsShards = false
	for name, tt := range map[string]struct {
		nodes []placement.Node
		p     string
		set   placement.CodeSettings
		want  string // or part of the reason
	}{
		"three hosts survive one with 4+2":                 {many(3), "001", placement.CodeSettings{}, "4+2: a2 b2 c2"},
		"four have 10+4":                                   {many(4), "001", placement.CodeSettings{}, "10+4: a4 b4 3 3"},
		"with seven, two may be lost":                      {many(9), "001", placement.CodeSettings{}, "10+4: a2 b2 2 2 2 2 2"},
		"two will not do":                                  {many(2), "001", placement.CodeSettings{}, "4+2 shards need 3 nodes in one rack; 2 are eligible"},
		"seven survive two":                                {many(7), "002", placement.CodeSettings{}, "10+4: a2 b2 c2 2 2 2 2"},
		"six do with 4+2":                                  {many(6), "002", placement.CodeSettings{}, "4+2: a1 b1 c1 1 1 1"},
		"five will not do":                                 {many(5), "002", placement.CodeSettings{}, "need 6 nodes"},
		"racks: each of three has two":                     {coders("x/r/a", "x/s/b", "x/t/c"), "010", placement.CodeSettings{}, "4+2: a2 b2 c2"},
		"racks: two of them will not do":                   {coders("x/r/a", "x/s/b", "x/r/c", "x/s/d", "x/r/e"), "010", placement.CodeSettings{}, "the 5 eligible nodes are in too few racks"},
		"racks: a rack has no more for having more hosts":  {coders("x/r/a", "x/s/b", "x/r/c", "x/s/d", "x/t/e"), "010", placement.CodeSettings{}, "4+2: a2 b2 e2"},
		"data centers":                                     {coders("x/r/a", "y/r/b", "x/s/c", "z/r/d"), "100", placement.CodeSettings{}, "4+2: a2 b2 d2"},
		"copies of 001 are in one rack, and so are shards": {coders("x/r/a", "x/r/b", "x/s/c", "y/r/d"), "001", placement.CodeSettings{}, "2 are eligible"},
		"copies of 010 are in one data center":             {coders("x/r/a", "x/s/b", "y/t/c"), "010", placement.CodeSettings{}, "2 are eligible"},
		"a layout may be set":                              {many(9), "001", placement.CodeSettings{Data: 4, Parity: 2}, "4+2: a1 b1 1 1 1 1"},
		"one that makes no sense is named":                 {many(9), "002", placement.CodeSettings{Data: 4, Parity: 1}, "4+1 shards survive fewer failures than copies with placement 002"},
		"one that saves nothing, too":                      {many(9), "001", placement.CodeSettings{Data: 2, Parity: 2}, "would not save space"},
		"a disk with too little room takes none":           {tight, "001", placement.CodeSettings{}, "node c has too little free space for 2 shards"},
		"nor does a node of an older build":                {old, "001", placement.CodeSettings{}, "a version that does not support shards"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tt.set.IdleAfter = time.Hour
			v := placement.View{Nodes: tt.nodes, Volumes: []placement.Volume{quiet(tt.nodes, place(t, tt.p))}}
			got := reason(v, tt.set)
			if steps := placement.PlanConversions(v, placement.Settings{}, tt.set).Steps; len(steps) == 1 && got == "" {
				got = spreadOf(steps[0].Change.Next)
			}
			if !matches(got, tt.want) {
				t.Errorf("%s, want %s", got, tt.want)
			}
		})
	}
}

func reason(v placement.View, code placement.CodeSettings) string {
	why, _ := placement.WhyNotConverted(v, placement.Settings{}, code, 1)
	return why
}

// matches compares spreads, where a number without a node is any node, and reasons.
func matches(got, want string) bool {
	g, w := strings.Fields(got), strings.Fields(want)
	if !strings.HasSuffix(w[0], ":") {
		return strings.Contains(got, want)
	}
	if len(g) != len(w) {
		return false
	}
	for i := range g {
		if g[i] != w[i] && !(len(w[i]) == 1 && strings.HasSuffix(g[i], w[i])) {
			return false
		}
	}
	return true
}

func TestWhichVolumesGoIntoShardsAndOut(t *testing.T) {
	t.Parallel()
	report := func(v *placement.Volume) *volume.CopyReport { return v.Copies[0].Report }
	done := func(v *placement.Volume) {
		v.Entry.Coding = &volume.Coding{Stage: volume.CodingDone, End: 30 << 30, Data: 4, Parity: 2, Parts: []volume.Part{{Copy: 1, Shards: 7}, {Copy: 2, Shards: 56}}}
	}
	for name, tt := range map[string]struct {
		do   func(*placement.Volume, *placement.View, *placement.CodeSettings)
		want string // the next stage, or part of the reason why there is none
	}{
		"a quiet one goes": {nil, "coding"},
		"not before its time": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			v.SinceLastWrite = 59 * time.Minute
		}, "last write was 59m0s ago; it goes into shards after 1h0m0s without writes"},
		"but at once if an operator says so": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			v.SinceLastWrite, v.Entry.Form = 1, volume.FormShards
		}, "coding"},
		"none if nobody says so": {func(_ *placement.Volume, _ *placement.View, c *placement.CodeSettings) { c.IdleAfter = 0 }, "master.code_after does not apply"},
		"of other collections none": {func(_ *placement.Volume, _ *placement.View, c *placement.CodeSettings) {
			c.Collections = []string{"films"}
		}, "master.code_after does not apply"},
		"of these all": {func(v *placement.Volume, _ *placement.View, c *placement.CodeSettings) {
			c.Collections, v.Entry.Spec.Collection = []string{"films"}, "films"
		}, "coding"},
		"one that an operator wants plain stays": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			v.Entry.Form = volume.FormPlain
		}, "an operator chose to keep it as copies"},
		"an open one waits": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			v.Entry.State = volume.StateOpen
		}, "still gets new files"},
		"and is closed when an operator wants it in shards": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			v.Entry.State, v.Entry.Form = volume.StateOpen, volume.FormShards
		}, "full"},
		"one whose files expire never goes": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			v.Entry.Spec.TTL = volume.TTL{Count: 3, Unit: 'd'}
		}, "time to live"},
		"one that is read-only stays": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			v.Entry.State = volume.StateReadOnly
		}, "weedd readonly --undo"},
		"one with garbage is compacted first": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) { report(v).DeletedB = 10 << 30 }, "compacted first"},
		"one that is not all committed waits": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) { report(v).Committed-- }, "not all of its copies"},
		"one with a copy away waits": {func(_ *placement.Volume, w *placement.View, _ *placement.CodeSettings) {
			w.Nodes[1] = gone(w.Nodes[1], 1)
		}, "not all of its copies"},
		"one that a drained node has waits": {func(_ *placement.Volume, w *placement.View, _ *placement.CodeSettings) {
			w.Nodes[1] = drained(w.Nodes[1])
		}, "must move first"},
		"one with records of an older form stays": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) { report(v).Version = 2 }, "have version 2"},
		"one with files of SeaweedFS left over waits": {func(_ *placement.Volume, w *placement.View, _ *placement.CodeSettings) {
			w.Strays = []placement.Stray{{Node: "c", Report: &volume.CopyReport{Volume: 1}}}
		}, "other files with its volume number"},
		"a small one stays": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			report(v).Size, report(v).Committed = 9000, 9000
		}, "so small"},
		"and is not closed for nothing": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			v.Entry.State, v.Entry.Form, report(v).Size = volume.StateOpen, volume.FormShards, 9000
		}, "open"}, // it only loses its mark
		"nor one for whose shards there are no nodes": {func(v *placement.Volume, w *placement.View, _ *placement.CodeSettings) {
			v.Entry.State, v.Entry.Form, w.Nodes[2].SupportsShards = volume.StateOpen, volume.FormShards, false
		}, "need 3 nodes"},
		"repairs come first": {func(_ *placement.Volume, w *placement.View, _ *placement.CodeSettings) {
			w.Volumes = append(w.Volumes, placement.Volume{Entry: &volume.Entry{Volume: 2, State: volume.StateFull, Primary: "a", InSync: hs("a.7"), Joining: hs("b.8")}})
		}, ""},
		"but for those that nobody can make": {func(_ *placement.Volume, w *placement.View, _ *placement.CodeSettings) {
			w.Volumes = append(w.Volumes, placement.Volume{Entry: &volume.Entry{Volume: 2, State: volume.StateFull, Primary: "gone", InSync: hs("gone.7"), Joining: hs("b.8")}})
		}, "coding"},
		"one in shards stays there": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) { done(v) }, "it is in shards"},
		"until an operator wants it plain": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			done(v)
			v.Entry.Form = volume.FormPlain
		}, "plain"},
		"or half of it was deleted": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			done(v)
			report(v).DeletedB = 15 << 30
		}, "plain"},
		"or replaced so often that shards save nothing": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			done(v)
			report(v).Size += 8 << 30
		}, "plain"},
		"a little does no harm": {func(v *placement.Volume, _ *placement.View, _ *placement.CodeSettings) {
			done(v)
			report(v).Size += 7 << 30
		}, "it is in shards"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns, code := coders("x/r/a", "x/r/b", "x/r/c"), placement.CodeSettings{IdleAfter: time.Hour, Garbage: placement.GarbageRule{Threshold: 0.3}}
			v := placement.View{Nodes: ns, Volumes: []placement.Volume{quiet(ns, 1)}}
			if tt.do != nil {
				tt.do(&v.Volumes[0], &v, &code)
			}
			got := reason(v, code)
			for _, s := range placement.PlanConversions(v, placement.Settings{}, code).Steps {
				got = string(s.Change.Next.State)
				if s.Change.Next.Coding != nil {
					got = string(s.Change.Next.Coding.Stage)
				}
			}
			if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}
}

func TestAFewVolumesGoIntoShardsAtATime(t *testing.T) {
	t.Parallel()
	ns := coders("x/r/a", "x/r/b", "x/r/c")
	v := placement.View{Nodes: ns}
	for id := range volume.ID(5) {
		vol := quiet(ns, 1)
		vol.Entry.Volume, vol.SinceLastWrite = id+1, vol.SinceLastWrite+time.Duration(id)
		v.Volumes = append(v.Volumes, vol)
	}
	v.Volumes[1].Entry.Form = volume.FormShards
	recode := func(skip volume.ID) (ids []volume.ID) {
		for _, s := range placement.PlanConversions(v, placement.Settings{}, placement.CodeSettings{IdleAfter: time.Hour, InBackoff: func(id volume.ID) bool { return id == skip }}).Steps {
			ids = append(ids, s.Volume)
		}
		return ids
	}
	if got := recode(0); !slices.Equal(got, []volume.ID{2, 5}) {
		t.Errorf("%v: want the one that an operator asked for, and the one that was quiet for longest", got)
	}
	if got := recode(5); !slices.Equal(got, []volume.ID{2, 4}) {
		t.Errorf("%v: volume 5 was to be passed over", got)
	}
}

// The entry of a recovered master may date from before the volume was coded, or from after.
func TestTheMastersLearnFromCopiesHowAVolumeIsKept(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		here  [3]uint32 // shards of each node; 0: no shards but the whole beginning
		whole [3]uint64
		want  string
	}{
		"in shards":                         {[3]uint32{3, 12, 48}, [3]uint64{}, "a: a.1 | b.2 c.3 full 4+2: a2 b2 c2"},
		"in shards, and one has all of it":  {[3]uint32{3, 12, 48}, [3]uint64{7}, "a: a.1 | b.2 c.3 full 4+2: a2 b2 c2"},
		"on its way, and the best has all":  {[3]uint32{3, 4, 0}, [3]uint64{7, 7, 7}, "a: a.1 | b.2 full"},
		"plain again, and one is forgotten": {[3]uint32{0, 0, 48}, [3]uint64{}, "a: a.1 | b.2 full"},
		"a part is lost":                    {[3]uint32{3, 12, 16}, [3]uint64{}, "a: a.1 | b.2 c.3 full 4+2: a2 b2 c1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := coders("x/r/a", "x/r/b", "x/r/c")
			e := volume.Entry{Volume: 1, Version: 9, Epoch: 4, Unsure: true, State: volume.StateFull, Spec: volume.Spec{Placement: 1}, Primary: "a", InSync: hs("a.1", "b.2")}
			v := placement.View{Nodes: ns, Volumes: []placement.Volume{{Entry: &e}}}
			for i := range ns {
				v.Nodes[i].Reported = true
				c := rep(ns[i].ID, volume.CopyID(i+1), volume.CopyHealthy)
				c.Report.Volume, c.Report.Epoch, c.Report.Size, c.Report.Whole = 1, 6, int64(100-i), tt.whole[i]
				if tt.here[i] != 0 {
					c.Report.Shards = volume.Shards{Here: tt.here[i], Data: 4, Parity: 2, End: 80}
				}
				if i < 2 {
					v.Volumes[0].Copies = append(v.Volumes[0].Copies, c)
				} else {
					v.Strays = []placement.Stray{{Node: c.Node, Report: c.Report}}
				}
			}
			steps := placement.Reconcile(v, placement.Settings{})
			if len(steps) != 1 {
				t.Fatalf("%+v", steps)
			}
			got := sets(steps[0].Change.Next)
			if steps[0].Change.Next.Coding != nil {
				got += " " + spreadOf(steps[0].Change.Next)
			}
			if got != tt.want {
				t.Errorf("%s, want %s", got, tt.want)
			}
		})
	}
}

// On three hosts a directory can be drained only into another one of the same node. A move
// planned by PlanBalance takes the shards along, too.
func TestShardsMoveWithTheirCopy(t *testing.T) {
	t.Parallel()
	ns := coders("x/r/a", "x/r/b", "x/r/c")
	ns[1].Disks = append(ns[1].Disks, volume.DiskReport{Dir: "/e", Max: 10})
	ns[1].Drain.Dirs = []string{"/d"}
	e := volume.Entry{Spec: volume.Spec{Placement: 1}, State: volume.StateFull, Primary: "a", InSync: hs("a.1", "b.2", "c.3"),
		Coding: &volume.Coding{Stage: volume.CodingDone, End: 80, Data: 4, Parity: 2, Parts: []volume.Part{{Copy: 1, Shards: 3}, {Copy: 2, Shards: 12}, {Copy: 3, Shards: 48}}}}
	var reports []placement.Copy
	for i, h := range e.InSync {
		c := repIn(h.Node, h.Copy, "/d")
		c.Report.Shards = volume.Shards{Here: e.Coding.Parts[i].Shards, Data: 4, Parity: 2, End: 80, Length: 20}
		reports = append(reports, c)
	}
	v := placement.View{Nodes: ns, Volumes: []placement.Volume{vol(e, reports...)}}
	steps := placement.Reconcile(v, placement.Settings{})
	if len(steps) != 1 {
		t.Fatalf("%+v", steps)
	}
	move := placement.BeginMove(cluster.ViewMove{Volume: 1, From: "b", To: "b"}, v.Volumes[0].Entry)
	for _, s := range []placement.Step{steps[0], move} {
		next := s.Change.Next
		if got := sets(next); got != "a: a.1 b.2 c.3 | b.0 full" || !slices.Equal(next.Leaving, hs("b.2")) || next.Coding.Shards(0) != 12 {
			t.Errorf("%s, leaving %v, %+v", got, next.Leaving, next.Coding)
		}
	}
}

// damagedShards is a volume on a, b and c whose copy on a cannot repair a shard.
func damagedShards(t *testing.T) placement.View {
	ns := coders("x/r/a", "x/r/b", "x/r/c")
	v := quiet(ns, place(t, "002"))
	v.Entry.Spec.Placement = place(t, "001")
	v.Entry.Coding = &volume.Coding{Stage: volume.CodingDone, End: 30 << 30, Data: 4, Parity: 2}
	for i, c := range v.Copies {
		v.Entry.Coding.Parts = append(v.Entry.Coding.Parts, volume.Part{Copy: c.Report.Copy, Shards: 0b1001 << i})
		c.Report.Shards = volume.Shards{Here: 0b1001 << i, Data: 4, Parity: 2, End: 30 << 30}
	}
	v.Copies[0].Report.Unrepairable = true
	return placement.View{Nodes: ns, Volumes: []placement.Volume{v}}
}

func TestStuckVolumesHoldBackNoConversion(t *testing.T) {
	t.Parallel()
	for name, stick := range map[string]func(*placement.Volume){
		"its shards cannot be rebuilt": func(v *placement.Volume) {
			v.Entry.InSync, v.Entry.Joining = v.Entry.InSync[:2], v.Entry.InSync[2:]
			v.Copies[2].Report.Stalled = true
		},
		"it cannot be restored": func(v *placement.Volume) {
			v.Entry.Coding.Stage, v.Entry.Coding.Whole = volume.CodingPlain, []volume.CopyID{1, 2}
			v.Copies[0].Report.Stalled = true
		},
	} {
		v := damagedShards(t)
		v.Volumes = append(v.Volumes, damagedShards(t).Volumes[0], quiet(v.Nodes, place(t, "001")))
		for i := range v.Volumes {
			v.Volumes[i].Entry.Volume = volume.ID(i + 1)
		}
		stick(&v.Volumes[0])
		stick(&v.Volumes[1])
		if steps := placement.PlanConversions(v, placement.Settings{}, placement.CodeSettings{IdleAfter: time.Hour}).Steps; len(steps) != 1 || steps[0].Volume != 3 {
			t.Errorf("%s: %+v", name, steps)
		}
	}
}

// The event of a conversion shows the first reason, which must not repeat the event.
func TestAConversionBeginsWithItsCause(t *testing.T) {
	t.Parallel()
	for form, want := range map[volume.Form]string{"": "it is full and has had no writes for 1h0m0s", volume.FormShards: "it is marked for conversion"} {
		ns := coders("x/r/a", "x/r/b", "x/r/c")
		v := placement.View{Nodes: ns, Volumes: []placement.Volume{quiet(ns, 1)}}
		v.Volumes[0].Entry.Form = form
		steps := placement.PlanConversions(v, placement.Settings{}, placement.CodeSettings{IdleAfter: time.Hour}).Steps
		if len(steps) != 1 || steps[0].Reason != want+"; it goes into 4+2 shards on 3 nodes" {
			t.Errorf("%+v, want %q", steps, want)
		}
	}
}
