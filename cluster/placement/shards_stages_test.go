package placement_test

import (
	"slices"
	"testing"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

// plannedStage returns the stage of coding that the leader plans next, by the present reports; "" for a
// volume without shards.
func (w *world) plannedStage() volume.CodingStage {
	next := *w.entry()
	for _, s := range placement.Reconcile(w.view(), placement.Settings{}) {
		next = s.Change.Next
	}
	if next.Coding == nil {
		return ""
	}
	return next.Coding.Stage
}

// Rule R19: a volume counts as coded only once every copy reports all its shards.
func TestAVolumeIsCodedOnlyWhenAllShardsAreReported(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "001", "x/r/a", "x/r/b", "x/r/c")
	w.idle = 2 * time.Hour
	w.until(func() bool { return w.entry().Coding != nil && len(w.entry().InSync) == 3 })
	w.obey()
	if got := w.plannedStage(); w.entry().Coding.Stage != volume.CodingBegun || got != volume.CodingDone {
		w.fail("all shards are there, and the next stage is %q", got)
	}
	for _, h := range w.entry().InSync {
		p := w.kept[h]
		was := *p
		p.keep, p.here = 0, 0
		if got := w.plannedStage(); got == volume.CodingDone {
			t.Errorf("the volume counts as coded, though node %s has no shards yet", h.Node)
		}
		*p = was
	}
}

// Rule R23: a volume leaves its shards only once each copy that stays reports that it is whole,
// by the present entry. By an older one it may be about to release its beginning.
func TestAVolumeLeavesItsShardsOnlyWhenItsCopiesAreWhole(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "001", "x/r/a", "x/r/b", "x/r/c")
	w.idle = 2 * time.Hour
	w.want("coded: 2 2 2")
	w.setForm(volume.FormPlain)
	w.until(func() bool { return w.entry().Coding.Stage == volume.CodingPlain })
	w.obey()
	if got := w.plannedStage(); got != "" {
		w.fail("the copies are whole, and the next stage is %q", got)
	}
	for _, h := range w.entry().InSync {
		if !slices.Contains(w.entry().Coding.Whole, h.Copy) {
			continue
		}
		for what, change := range map[string]func(*piece){
			"is not whole yet":           func(p *piece) { p.whole = false },
			"is whole by an older entry": func(p *piece) { p.obeyed-- },
		} {
			was := *w.kept[h]
			change(w.kept[h])
			if got := w.plannedStage(); got != volume.CodingPlain {
				t.Errorf("the copy on node %s %s, and the next stage is %q", h.Node, what, got)
			}
			*w.kept[h] = was
		}
	}
}

func TestDecodingDoesNotWaitForANodeThatIsDownAndDrained(t *testing.T) {
	t.Parallel()
	w, _ := codedOnThree(t)
	w.setForm(volume.FormPlain)
	s := placement.PlanConversions(w.view(), placement.Settings{}, w.code).Steps[0]
	w.propose(s.Reason, *s.Change)
	e := w.entry()
	chosen := e.InSync[slices.IndexFunc(e.InSync, func(h volume.Holder) bool { return h.Node != e.Primary && slices.Contains(e.Coding.Whole, h.Copy) })]
	w.away(chosen.Node, time.Second)
	w.node(chosen.Node).Drain.Node = true
	w.want("plain on 2")
}

// A conversion that an operator has asked for is reversed if a copy cannot go on. It begins again if
// the cause can pass, as when a node has restarted while it created its copy.
func TestARequestForShardsOutlivesAReversalWhoseCausePasses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hit  func(*world, volume.Holder)
		want string
	}{
		"the new copy is lost":   {func(w *world, h volume.Holder) { delete(w.kept, h) }, "coded: 2 2 2"},
		"the new copy fails":     {func(w *world, h volume.Holder) { w.kept[h].failed = true }, "plain on 2"},
		"it cannot make a shard": {func(w *world, h volume.Holder) { w.kept[h].whyNot = "no holes" }, "plain on 2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "001", "x/r/a", "x/r/b", "x/r/c")
			w.setForm(volume.FormShards)
			w.obey()
			s := placement.PlanConversions(w.view(), placement.Settings{}, w.code).Steps[0]
			w.propose(s.Reason, *s.Change)
			w.obey()
			joining := w.entry().Joining[0]
			c.hit(w, joining)
			w.node(joining.Node).Blocked = []volume.ID{1} // for a moment it takes no new copy
			w.until(func() bool { return w.entry().Coding == nil })
			w.node(joining.Node).Blocked = nil
			w.want(c.want)
			if w.entry().Form != "" {
				w.fail("the volume is still marked %q", w.entry().Form)
			}
		})
	}
}
