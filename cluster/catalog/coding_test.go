package catalog_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// shards reads "1:0,1 2:2,3": copy 1 keeps shards 0 and 1, copy 2 keeps 2 and 3.
func shards(s string) (parts []volume.Part) {
	for _, w := range strings.Fields(s) {
		p := volume.Part{Copy: volume.CopyID(w[0] - '0')}
		for _, n := range strings.Split(w[2:], ",") {
			p.Shards |= 1 << (n[0] - '0')
		}
		parts = append(parts, p)
	}
	return parts
}

// Volume 1 is led by a and has placement 001. Each stage follows from the one before.
func TestAVolumeGoesIntoShardsAndOutByTheRules(t *testing.T) {
	t.Parallel()
	type step struct {
		stage                  volume.CodingStage // "" for none
		inSync, joining, parts string
		whole                  []volume.CopyID
		state                  volume.State // "" for full
		by                     string
		cancel                 bool
		change                 func(*volume.Entry)
	}
	three := "1:0,1 2:2,3 3:4,5"
	full := step{inSync: "a1 b2"}
	begun := step{stage: volume.CodingBegun, inSync: "a1 b2", joining: "c3", parts: three}
	joined := step{stage: volume.CodingBegun, inSync: "a1 b2 c3", parts: three, by: "a1"}
	done := step{stage: volume.CodingDone, inSync: "a1 b2 c3", parts: three}
	plain := step{stage: volume.CodingPlain, inSync: "a1 b2 c3", parts: three, whole: []volume.CopyID{3, 1}}
	less := step{stage: volume.CodingPlain, inSync: "a1 b2", parts: "1:0,1,4 2:2,3,5", whole: []volume.CopyID{1}}
	tests := []struct {
		name   string
		before []step
		do     step
		rule   string // the rule that refuses it; "" if it is allowed
	}{
		{"a full one is begun", []step{full}, begun, ""},
		{"an open one is not", nil, begun, "R17"},
		{"one that becomes full with it is not", nil, step{stage: volume.CodingBegun, inSync: "a1 b2", parts: "1:0,1,2 2:3,4,5"}, "R17"},
		{"a read-only one is not", []step{{inSync: "a1 b2", state: volume.StateReadOnly}}, begun, "R17"},
		{"one with a copy too few is not", []step{{inSync: "a1"}}, step{stage: volume.CodingBegun, inSync: "a1", joining: "b4 c3", parts: "1:0,1 4:2,3 3:4,5"}, "R17"},
		{"one that a copy joins is not", []step{{inSync: "a1 b2", joining: "c3"}}, begun, "R17"},
		{"no copy leaves with it", []step{full}, step{stage: volume.CodingBegun, inSync: "a1", joining: "b2 c3", parts: three}, "R17"},
		{"it does not begin at the end", []step{full}, step{stage: volume.CodingDone, inSync: "a1 b2", parts: "1:0,1,2 2:3,4,5"}, "R17"},
		{"each shard has a holder", []step{full}, step{stage: volume.CodingBegun, inSync: "a1 b2", joining: "c3", parts: "1:0,1 2:2,3 3:4"}, "R17"},
		{"each holder has a shard", []step{full}, step{stage: volume.CodingBegun, inSync: "a1 b2", joining: "c3", parts: "1:0,1,4 2:2,3,5"}, "shards are assigned to"},
		{"nobody else has one", []step{full}, step{stage: volume.CodingBegun, inSync: "a1 b2", parts: three}, "shards are assigned to"},
		{"no copy is named twice", []step{full}, step{stage: volume.CodingBegun, inSync: "a1 b2", joining: "c3", parts: three + " 3:1"}, "shards are assigned to"},
		{"there are no more shards than that", []step{full}, step{stage: volume.CodingBegun, inSync: "a1 b2", joining: "c3", parts: "1:0,1 2:2,3 3:4,5,6"}, "for 6 shards"},
		{"a volume in shards is given no new ids", []step{full, begun}, step{stage: volume.CodingBegun, inSync: "a1 b2", joining: "c3", parts: three, state: volume.StateOpen}, "no new file ids"},
		{"it may be read-only", []step{full, begun}, step{stage: volume.CodingBegun, inSync: "a1 b2", joining: "c3", parts: three, state: volume.StateReadOnly}, ""},

		{"it is cancelled with a single copy", []step{full, begun}, step{inSync: "a1", cancel: true}, ""},
		{"no copy gets in sync by that", []step{full, begun}, step{inSync: "a1 c3", cancel: true}, "R9"},
		{"it is not cancelled once copies may shed", []step{full, begun, joined, done}, step{inSync: "a1", cancel: true}, "R23"},

		{"it is coded when all are in sync", []step{full, begun, joined}, done, ""},
		{"not while one joins", []step{full, begun}, step{stage: volume.CodingDone, inSync: "a1 b2", joining: "c3", parts: three}, "R19"},
		{"not as one gets in sync", []step{full, begun}, step{stage: volume.CodingDone, inSync: "a1 b2 c3", parts: three, by: "a1"}, ""},
		{"a copy that is coded may fall behind", []step{full, begun, joined, done}, step{stage: volume.CodingDone, inSync: "a1 b2", joining: "c3", parts: three}, ""},
		{"another copy takes its shards over", []step{full, begun, joined, done}, step{stage: volume.CodingDone, inSync: "a1 b2 c3", joining: "d4", parts: three + " 4:4,5"}, ""},
		{"or those there are do", []step{full, begun, joined, done}, step{stage: volume.CodingDone, inSync: "a1 b2", parts: "1:0,1,4 2:2,3,5"}, ""},
		{"no shard is left without a holder", []step{full, begun, joined, done}, step{stage: volume.CodingDone, inSync: "a1 b2", parts: "1:0,1,4 2:2,3"}, "R19"},
		{"it is not begun a second time", []step{full, begun, joined, done}, joined, "R19"},
		{"what the shards are made of stays", []step{full, begun}, step{stage: volume.CodingBegun, inSync: "a1 b2", joining: "c3", parts: three, change: func(e *volume.Entry) { e.Coding.End += 8 }}, "R17"},
		{"how many there are stays", []step{full, begun}, step{stage: volume.CodingBegun, inSync: "a1 b2", joining: "c3", parts: three, change: func(e *volume.Entry) { e.Coding.Data, e.Coding.Parity = 3, 3 }}, "R17"},
		{"it is not compacted", []step{full, begun, joined}, step{stage: volume.CodingBegun, inSync: "a1 b2 c3", parts: three, by: "a1", change: func(e *volume.Entry) { e.Generation++ }}, "R17"},
		{"nor in the step that begins it", []step{full}, step{stage: volume.CodingBegun, inSync: "a1 b2", parts: "1:0,1,2 2:3,4,5", by: "a1", change: func(e *volume.Entry) { e.Generation++ }}, "R17"},

		{"it is plain again for as many copies as are asked for", []step{full, begun, joined, done}, plain, ""},
		{"also when it was only begun", []step{full, begun}, step{stage: volume.CodingPlain, inSync: "a1 b2", joining: "c3", parts: three, whole: []volume.CopyID{1, 2}}, ""},
		{"fewer will not do", []step{full, begun, joined, done}, step{stage: volume.CodingPlain, inSync: "a1 b2 c3", parts: three, whole: []volume.CopyID{1}}, "R23"},
		{"nor one that is not in sync", []step{full, begun}, step{stage: volume.CodingPlain, inSync: "a1 b2", joining: "c3", parts: three, whole: []volume.CopyID{1, 3}}, "R23"},
		{"nor one that is no holder", []step{full, begun, joined, done}, step{stage: volume.CodingPlain, inSync: "a1 b2 c3", parts: three, whole: []volume.CopyID{1, 9}}, "is not a copy of this volume"},
		{"nobody gets it back before", []step{full, begun, joined}, step{stage: volume.CodingDone, inSync: "a1 b2 c3", parts: three, whole: []volume.CopyID{1, 2}}, "no whole copies may be listed in stage"},
		{"a copy that gets it back may fall behind", []step{full, begun, joined, done, plain}, step{stage: volume.CodingPlain, inSync: "a1 b2", joining: "c3", parts: three, whole: []volume.CopyID{3, 1}}, ""},
		{"then another one gets it", []step{full, begun, joined, done, plain}, step{stage: volume.CodingPlain, inSync: "a1 b2", joining: "c3", parts: three, whole: []volume.CopyID{2, 1}}, ""},
		{"one that was to get it back may be lost", []step{full, begun, joined, done, plain}, less, ""},
		{"it does not end with the others", []step{full, begun, joined, done, plain, less}, step{inSync: "a1"}, "R23"},
		{"unless no other copy is left", []step{full, begun, joined, done, plain, {stage: volume.CodingPlain, inSync: "a1", joining: "d4", parts: "1:0,1 4:2,3,4,5", whole: []volume.CopyID{1}}}, step{inSync: "a1"}, ""},
		{"it is coded again on the way", []step{full, begun, joined, done, plain}, done, ""},
		{"it ends with the copies that have it whole", []step{full, begun, joined, done, plain}, step{inSync: "a1 c3"}, ""},
		{"not with one more", []step{full, begun, joined, done, plain}, step{inSync: "a1 b2 c3"}, "R23"},
		{"nor with one less", []step{full, begun, joined, done, plain}, step{inSync: "a1"}, "R23"},
		{"nor with others", []step{full, begun, joined, done, plain}, step{inSync: "a1 b2"}, "R23"},
		{"nor with one that joins", []step{full, begun, joined, done, plain}, step{inSync: "a1 c3", joining: "b2"}, "R23"},
		{"nor at once", []step{full, begun, joined, done}, step{inSync: "a1 c3"}, "R23"},
		{"a form is one of two", []step{full}, step{inSync: "a1 b2", change: func(e *volume.Entry) { e.Form = "round" }}, "form"},
	}
	take := func(c *catalog.Catalog, s step) (*catalog.Catalog, error) {
		e := *c.Volumes()[0]
		e.State, e.InSync, e.Joining, e.Coding = volume.StateFull, holders(s.inSync), holders(s.joining), nil
		if s.state != "" {
			e.State = s.state
		}
		if s.stage != "" {
			e.Coding = &volume.Coding{Stage: s.stage, End: 4096, Data: 4, Parity: 2, Parts: shards(s.parts), Whole: s.whole}
		}
		if s.change != nil {
			s.change(&e)
		}
		ch := catalog.Change{Version: e.Version, Next: e, CancelCoding: s.cancel}
		if s.by != "" {
			ch.By = holders(s.by)[0]
		}
		c, res := apply(t, c, changeCommand(ch))
		return c, res.Errs[0]
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c, res := apply(t, catalog.New(), growCommand(catalog.NewVolume{Spec: volume.Spec{Placement: 1}, Primary: "a", Holders: holders("a1 b2")}))
			open := *res.Entries[0]
			open.State = volume.StateOpen
			c, _ = apply(t, c, changeCommand(catalog.Change{Version: 1, Next: open}))
			for i, s := range tt.before {
				var err error
				if c, err = take(c, s); err != nil {
					t.Fatalf("step %d: %v", i, err)
				}
			}
			after, err := take(c, tt.do)
			if tt.rule == "" && err != nil || tt.rule != "" && (!errors.Is(err, volume.ErrBadRequest) || !strings.Contains(err.Error(), tt.rule)) {
				t.Errorf("%v, want %q", err, tt.rule)
			}
			if again, err := catalog.Read(strings.NewReader(write(after))); err != nil || write(again) != write(after) {
				t.Errorf("a snapshot reads back differently: %v", err)
			}
		})
	}
}

// Sensible and senseless steps on a volume that a, b, c and d may hold.
func TestWhateverIsProposedShardsHaveHolders(t *testing.T) {
	t.Parallel()
	begun, ended := 0, 0
	rapid.Check(t, func(t *rapid.T) {
		c, res := catalog.New().Apply(growCommand(catalog.NewVolume{Spec: volume.Spec{Placement: 1}, Primary: "a", Holders: holders("a1 b2")}))
		for range rapid.IntRange(20, 50).Draw(t, "steps") {
			was := c.Volumes()[0]
			ch := catalog.Change{Version: was.Version, Next: coding(t, *was)}
			ch.By, _, _ = was.Holder(was.Primary)
			c, res = c.Apply(changeCommand(ch))
			if res.Errs[0] != nil {
				continue
			}
			e := c.Volumes()[0]
			checkCoding(t, was, e)
			if e.Coding != nil && was.Coding == nil {
				begun++
			}
			if e.Coding == nil && was.Coding != nil {
				ended++
			}
		}
	})
	if isWhole := !testing.Short(); isWhole && (begun < 10 || ended < 5) { // under -short, rapid runs a fifth of its cases
		t.Errorf("a volume went into shards %d times and out %d times: this shows little", begun, ended)
	}
}

// coding draws a successor of e, allowed or not.
func coding(t *rapid.T, e volume.Entry) volume.Entry {
	roll := func(name string, n int) int { return rapid.IntRange(0, n-1).Draw(t, name) }
	e.State, e.InSync, e.Joining = volume.StateFull, slices.Clone(e.InSync), slices.Clone(e.Joining)
	was := e.Coding
	switch roll("sets", 6) {
	case 0: // another joins
		e.Joining = append(e.Joining, holders("a1 b2 c3 d4")[roll("who", 4)])
	case 1: // all that join are in sync
		e.InSync, e.Joining = append(e.InSync, e.Joining...), nil
	case 2: // one falls behind
		e.Joining = append(e.Joining, e.InSync[len(e.InSync)-1])
		e.InSync = e.InSync[:len(e.InSync)-1]
	case 3: // one goes
		e.Joining = nil
	}
	stages := []volume.CodingStage{"", volume.CodingBegun, volume.CodingDone, volume.CodingPlain}
	stage := stages[roll("stage", len(stages))]
	if was != nil && roll("stays", 2) == 0 {
		stage = was.Stage
	}
	e.Coding = nil
	if stage == "" {
		if was != nil && roll("those", 2) == 0 {
			e.InSync = slices.DeleteFunc(e.InSync, func(h volume.Holder) bool { return !slices.Contains(was.Whole, h.Copy) })
			e.Joining = nil
		}
		e.Generation += uint32(roll("generation", 10) / 9)
		if len(e.InSync) > 0 {
			e.Primary = e.InSync[0].Node
		}
		return e
	}
	e.Coding = &volume.Coding{Stage: stage, End: 8 + 8*int64(roll("end", 10)/9), Data: 2, Parity: 1}
	hs := slices.Concat(e.InSync, e.Joining)
	for i, h := range hs {
		shards := uint32(1) << (i % 3)
		if i == len(hs)-1 && i < 2 && roll("all", 5) > 0 {
			shards = 7 &^ (1<<i - 1)
		}
		e.Coding.Parts = append(e.Coding.Parts, volume.Part{Copy: h.Copy, Shards: shards})
	}
	if stage == volume.CodingPlain {
		for _, h := range hs[:min(2, len(hs))] {
			e.Coding.Whole = append(e.Coding.Whole, h.Copy)
		}
	}
	return e
}

// checkCoding checks, independently of the code of Apply, what must hold for a step of a
// volume that is or was in shards.
func checkCoding(t *rapid.T, was, e *volume.Entry) {
	if e.Coding == nil && was.Coding == nil {
		return
	}
	fail := func(why string) {
		t.Fatalf("volume %d: %s: %+v with %+v after %+v with %+v", e.Volume, why, *e, e.Coding, *was, was.Coding)
	}
	if e.Generation != was.Generation {
		fail("its files were replaced")
	}
	if e.Coding == nil {
		for _, h := range e.InSync {
			if was.Coding.Stage != volume.CodingPlain || !slices.Contains(was.Coding.Whole, h.Copy) {
				fail(fmt.Sprintf("copy %s counts as whole", h.Copy))
			}
		}
		return
	}
	shards := uint32(0)
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		if e.Coding.Shards(h.Copy) == 0 {
			fail("a holder without shards")
		}
		shards |= e.Coding.Shards(h.Copy)
	}
	switch c, old := e.Coding, was.Coding; {
	case shards != c.All():
		fail("a shard without a holder")
	case old == nil && (was.State != volume.StateFull || len(was.Joining) > 0 || c.Stage != volume.CodingBegun):
		fail("begun too early")
	case old != nil && (old.End != c.End || old.Data != c.Data || old.Parity != c.Parity):
		fail("other shards")
	case old != nil && old.Stage != volume.CodingBegun && c.Stage == volume.CodingBegun:
		fail("begun again")
	case old != nil && old.Stage != volume.CodingDone && c.Stage == volume.CodingDone && len(e.Joining) > 0:
		fail("coded while a copy joins")
	}
}
