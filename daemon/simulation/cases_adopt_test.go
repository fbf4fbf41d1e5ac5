//go:build !race

package simulation

import (
	"maps"
	"slices"
	"testing"
	"time"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// left returns a world with some nodes, and the history of a volume of SeaweedFS: file 1
// is overwritten, 2 deleted, and 3 unchanged.
func left(t *testing.T, nodes int) (*world, []written) {
	t.Helper()
	w := newWorld(uint64(len(t.Name())), nodes, faults{})
	return w, []written{
		w.nextWritten(1, false), w.nextWritten(2, false), w.nextWritten(1, false), w.nextWritten(3, false), w.nextWritten(2, true),
	}
}

// inherited repairs all faults and expects volume 7 to be adopted, or to be left
// unchanged.
func (w *world) inherited(t *testing.T, ours bool) {
	t.Helper()
	w.finish(t)
	if now := w.truths[7] != nil && !w.truths[7].adopting; now != ours {
		w.fail("volume 7 is ours: %v, want %v", now, ours)
	}
	w.report(t)
}

// Rule R15: if a node dies while it adopts files, they are afterwards either unchanged or
// completely adopted. In the end they are always adopted.
func TestANodeDiesAtEachOperationOfAnAdoption(t *testing.T) {
	t.Parallel()
	for _, u := range []untidy{{index: true, torn: true}, {order: true}, {}} {
		for power := range 2 {
			for at, died := 1, true; died; at++ {
				w, history := left(t, 2)
				w.nodes[0].leave(7, 0, 0, history, u)
				if u == (untidy{}) { // it must be merged, and a has less
					w.nodes[0].disks, w.origins = map[volume.ID]*disk{}, map[volume.ID][]*origin{}
					w.nodes[0].leave(7, 1, 0, history[:4], u)
					w.nodes[1].leave(7, 1, 0, history[1:], u)
				}
				var by *node
				w.until(time.Second, "an order to adopt", func() bool {
					for _, n := range w.nodes {
						if len(n.adopting) > 0 {
							by = n
						}
					}
					return by != nil
				})
				by.dieIn = at
				w.until(2*time.Second, "the adoption, or a death", func() bool { return by.dieIn == 0 || len(by.running) > 0 })
				died = by.dieIn == 0
				by.dieIn = 0
				if died {
					by.die(power == 1, func() uint64 { return 0 })
					w.start(by.id)
				}
				w.until(3*time.Second, "the volume", func() bool { return w.truths[7] != nil && !w.truths[7].adopting })
				if w.checkOrigins(); w.broken != nil {
					t.Fatalf("%+v: %s died at operation %d, power cut %d: %v\n%s", u, by.id, at, power, w.broken, w.story())
				}
			}
		}
	}
}

// Rule R16: the newest append time wins, also for deletions. What only one copy has is
// kept.
func TestCopiesThatDifferAreMerged(t *testing.T) {
	t.Parallel()
	w, story := left(t, 4)
	more := []written{
		w.nextWritten(4, false), // only on a
		w.nextWritten(3, false), // rewritten on b
		w.nextWritten(1, true),  // deleted on c
		w.nextWritten(5, false), // on a and b
		w.nextWritten(5, true),  // on b
		w.nextWritten(5, false), // on c
		w.nextWritten(6, false), // only on b
		w.nextWritten(7, false), // only on c
	}
	pick := func(nth ...int) []written {
		out := slices.Clone(story)
		for _, i := range nth {
			out = append(out, more[i])
		}
		return out
	}
	w.nodes[0].leave(7, 2, 3, pick(0, 3), untidy{})
	w.nodes[1].leave(7, 2, 3, pick(1, 3, 4, 6), untidy{order: true})
	w.nodes[2].leave(7, 2, 3, pick(2, 5, 7)[1:], untidy{torn: true})
	w.until(2*time.Second, "the volume", func() bool { return w.truths[7] != nil && !w.truths[7].adopting })
	want := map[volume.Key]record{3: more[1].record, 4: more[0].record, 5: more[5].record, 6: more[6].record, 7: more[7].record}
	if have := w.truths[7].files(); w.broken == nil && !maps.Equal(have, want) {
		w.fail("it has %v, want %v", have, want)
	}
	w.inherited(t, true)
}

// Rule R16: copies that contradict each other stay unchanged, and the key is named.
func TestCopiesThatContradictEachOtherAreLeftAsTheyAre(t *testing.T) {
	t.Parallel()
	for what, change := range map[string]func(w *world, r *written){
		"two cookies":               func(_ *world, r *written) { r.cookie++ },
		"two contents and one time": func(w *world, r *written) { *r = written{w.nextWritten(3, false).record, r.cookie, r.time, r.more + 8} },
	} {
		w, story := left(t, 3)
		other := slices.Clone(story)
		change(w, &other[3])
		w.nodes[0].leave(7, 1, 0, story, untidy{})
		w.nodes[1].leave(7, 1, 0, other, untidy{})
		w.run(time.Second)
		if e := w.entry(7); w.broken == nil && (!w.stand(e) || !namesAll(w.node(e.Primary).lost[7].Reason, []volume.Key{3})) {
			w.fail("%s: it should be left as it is, and key 3 named: %s, %+v", what, show(e), w.node(e.Primary).lost[7])
		}
		w.inherited(t, false)
	}
}

// Rule R15: SeaweedFS's files may be only in the page cache. They are adopted once they
// are durable.
func TestWhatSeaweedFSLeftInThePageCacheIsMadeDurable(t *testing.T) {
	t.Parallel()
	for _, u := range []untidy{{cache: true}, {cache: true, order: true}, {cache: true, index: true}} {
		w, story := left(t, 1)
		w.nodes[0].leave(7, 0, 0, story, u)
		w.until(time.Second, "the volume", func() bool { return w.truths[7] != nil && !w.truths[7].adopting })
		w.nodes[0].powerCut()
		w.check()
		w.start("a")
		w.inherited(t, true)
	}
}

// Rule R15: a volume number is adopted only if it is free and the cluster has never used
// it. Files of a deleted volume go aside.
func TestANumberOfOursIsNotAdopted(t *testing.T) {
	t.Parallel()
	w, id := calm(t, 3, 2)
	w.lead.settles = true
	gone := w.grow(0, "a")
	w.commit(catalog.Command{Delete: &catalog.Delete{Volumes: []volume.ID{gone}}})
	_, story := left(t, 1)
	for _, id := range []volume.ID{id, gone} {
		if o := w.node("c").leave(id, 0, 0, story, untidy{}); o != nil {
			w.run(2 * time.Second)
			if v := w.node("c").disks[id].volume(); w.broken == nil && (v == nil) != (id == gone) || v != nil && !v.Foreign() {
				w.fail("volume %d: %v, %s", id, v, show(w.entry(id)))
			}
		}
	}
	w.report(t)
}

// Rules R14 to R16: a copy that appears after the volume was adopted does not become part
// of it. It is moved aside to make room for one of our copies, because no other node is
// free. Files that only it has are listed.
func TestACopyThatComesLateGoesAside(t *testing.T) {
	t.Parallel()
	w, story := left(t, 3)
	w.nodes[0].leave(7, 1, 0, story[:4], untidy{})
	late := w.nodes[1].leave(7, 1, 0, story, untidy{})
	w.part("b", "", true)
	w.kill("c")
	w.until(2*time.Second, "the volume", func() bool { return w.truths[7] != nil && !w.truths[7].adopting })
	w.part("b", "", false)
	w.run(2 * time.Second)
	if e := w.entry(7); w.broken == nil && (len(e.InSync) != 2 || late.disk.volume().Foreign() || w.left != 1) {
		w.fail("the late copy is not out of the way: %s", show(e))
	}
	w.start("c")
	w.inherited(t, true)
}

// Rule R15: if an order is replaced at its last moment, its copy may exist although the
// next order does not name it. The adoption is then planned again with that copy.
func TestAnOrderReplacedInItsLastMomentIsPlannedAnew(t *testing.T) {
	t.Parallel()
	w, story := left(t, 3)
	w.nodes[0].leave(7, 0, 0, story, untidy{})
	w.until(time.Second, "an order", func() bool { return len(w.nodes[0].adopting) > 0 })
	e := w.entry(7)
	w.commit(catalog.Command{Adopt: &catalog.Adopt{Volume: 7, Version: e.Version, Spec: e.Spec, Holder: volume.Holder{Node: "a", Copy: w.newCopyID()}, Sources: e.Sources, MaxKey: 3}})
	w.until(time.Second, "a copy", func() bool { return w.copy(7, "a") != nil })
	if made := w.copy(7, "a"); w.broken == nil && made.self.Copy != e.InSync[0].Copy {
		t.Skip("the second order came in time")
	}
	w.inherited(t, true)
	if e := w.entry(7); w.broken == nil && e.Version < 3 {
		w.fail("%s", show(e))
	}
}

// Rules R6 and R15: a disk is restored to its state before its volume was adopted, and
// the node learns of the adoption from a master that lags behind. It must not create the
// same copy again: that would count as in sync, but lack later writes.
func TestADiskFromBeforeTheAdoptionIsNotAdoptedAgain(t *testing.T) {
	t.Parallel()
	w, story := left(t, 2)
	a := w.nodes[0]
	a.leave(7, 0, 0, story, untidy{})
	w.until(time.Second, "an order", func() bool { return len(a.adopting) > 0 })
	then := len(w.history) - 1
	w.until(time.Second, "the volume", func() bool { return w.primary(7) != nil })
	w.ack(7, "a", 3)
	w.kill("a")
	a.leave(7, 0, 0, story, untidy{})
	w.deaf("a", true)
	w.start("a")
	for _, e := range w.history[then].Volumes() {
		a.obey(*e)
	}
	w.run(500 * ms)
	if w.broken == nil && (w.copy(7, "a") != nil || a.lost[7].State != volume.CopyLost) {
		w.fail("a should have lost its copy: %+v", a.lost[7])
	}
	w.report(t)
}
