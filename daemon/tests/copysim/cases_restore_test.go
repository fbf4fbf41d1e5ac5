package copysim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// remembers makes a copy write down how much is committed, so that it knows after a power cut.
func (w *world) remembers(id volume.ID, n volume.NodeID) {
	w.run(50 * ms)
	if err := w.copy(id, n).log.Checkpoint(); err != nil {
		w.fail("%v", err)
	}
}

// rolledBack returns a world after a power cut, in which a, the primary, has lost keys 2 and 3 by
// a restore. With knows, b knows that they are committed.
func rolledBack(t *testing.T, copies int, knows bool) (*world, volume.ID) {
	t.Helper()
	w, id := calm(t, 3, copies)
	old := w.node("a").snapshot()
	w.ack(id, "a", 2)
	w.ack(id, "a", 3)
	if knows {
		w.remembers(id, "b")
	}
	w.blackout()
	if !knows {
		for _, n := range w.nodes[1:copies] {
			n.disks[id].change(n.disks[id].forget)
		}
	}
	old.restore(true)
	w.report(t)
	return w, id
}

// Rule R25: a copy in sync that has more leads, whether or not it knows that this is committed.
func TestARestoredPrimaryMakesWay(t *testing.T) {
	t.Parallel()
	for _, copies := range []int{2, 3} {
		for _, knows := range []bool{true, false} {
			t.Run(fmt.Sprintf("%d copies, committed length known: %v", copies, knows), func(t *testing.T) {
				w, id := rolledBack(t, copies, knows)
				before := w.entry(id).InSync
				w.reviveAll()
				w.until(time.Second, "another primary", func() bool { return w.entry(id).Primary != "a" })
				w.finish(t)
				if now := w.entry(id).InSync; !slices.Equal(now, before) {
					t.Errorf("the copies are %v, want %v still", now, before)
				}
			})
		}
	}
}

// Rule R25: so does a copy that has left the copies in sync because it came up late.
func TestARestoredPrimaryMakesWayForAJoiningCopy(t *testing.T) {
	t.Parallel()
	w, id := rolledBack(t, 2, true)
	w.must(w.decide(id, volume.Holder{}, func(e *volume.Entry) { move(&e.InSync, &e.Joining, "b") }))
	w.start("a")
	w.until(time.Second, "a leads alone", func() bool { return w.primary(id) != nil })
	w.start("b")
	w.until(time.Second, "b leads", func() bool { return w.entry(id).Primary == "b" })
	w.finish(t)
}

// Rule R25: a primary that knows that it went back in time waits for the copy that has more.
func TestARestoredPrimaryWaitsForTheCopyThatProvedIt(t *testing.T) {
	t.Parallel()
	w, id := rolledBack(t, 2, true)
	w.lead.deafTo = volume.RequestYield
	w.reviveAll()
	w.until(time.Second, "the proof", func() bool { return w.copy(id, "a").core.PeerHasMore() })
	w.kill("b")
	w.run(2 * deadAfter)
	w.lead.deafTo = ""
	w.copy(id, "a").read(2)
	w.unanswered(id, "a", 4, 3*time.Second)
	w.finish(t)
}

// Rule R25: a copy that is merely longer, and then dies, holds up writes only briefly.
func TestALongerCopyThatDiesIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	w, id := calm(t, 2, 2)
	w.part("a", "b", true)
	w.lead.deafTo = volume.RequestRemove
	w.unanswered(id, "a", 2, 20*ms)
	w.lead.deafTo = volume.RequestYield
	w.must(w.decide(id, volume.Holder{}, func(e *volume.Entry) { e.Primary = "b" }))
	w.part("a", "b", false)
	w.until(time.Second, "the claim", func() bool { return w.copy(id, "b").core.PeerHasMore() })
	w.kill("a")
	w.run(2 * deadAfter)
	w.lead.deafTo = ""
	w.until(3*time.Second, "b takes writes", func() bool { return w.primary(id) != nil })
	w.ack(id, "b", 3)
	w.finish(t)
}

// Rule R10: a host whose snapshot was taken while it was stopped must not lead again in the epoch
// that it began after that. Its new records would pass for those that the others have.
func TestARestoredPrimaryDoesNotEnterAnEpochTwice(t *testing.T) {
	t.Parallel()
	w, id := calm(t, 2, 2)
	w.kill("a")
	old := w.node("a").snapshot()
	w.start("a")
	w.until(time.Second, "a leads again", func() bool { return w.primary(id) != nil })
	w.ack(id, "a", 2)
	w.remembers(id, "b")
	epoch := w.entry(id).Epoch
	old.restore(true)
	w.part("a", "b", true)
	w.start("a")
	w.until(time.Second, "a leads after the restore", func() bool { return w.primary(id) != nil })
	if got := w.copy(id, "a").core.Epoch(); got <= epoch {
		w.fail("R10: a leads in epoch %d, and did so in %d before", got, epoch)
	}
	for key := range volume.Key(5) {
		w.copy(id, "a").write(10+key, put)
	}
	w.run(20 * ms)
	w.finish(t)
}

// forgive makes the log of a copy the truth, as when acknowledged writes are known to be missing.
func (w *world) forgive(id volume.ID, n volume.NodeID) {
	seen, _ := w.node(n).disks[id].data()
	w.truths[id] = newTruth()
	w.truths[id].append(seen[len(w.truths[id].log):])
}

// Rule R25: if both copies have committed different records, writes stop and both are kept,
// until an operator decides.
func TestCopiesThatBothCommittedAreKept(t *testing.T) {
	t.Parallel()
	w, id := rolledBack(t, 2, true)
	b, _, _ := w.entry(id).Holder("b")
	end := w.disk(id, b).volume().Committed()
	w.disk(id, b).overruled = true
	w.forgive(id, "a")
	w.start("a", "c")
	w.until(time.Second, "a leads", func() bool { return w.primary(id) != nil })
	w.ack(id, "a", 4)
	w.start("b")
	w.until(time.Second, "the fork is noted", func() bool { return w.entry(id).Fork.Has(b) })
	w.kill("a", "b")
	w.start("a")
	w.run(time.Second)
	w.unanswered(id, "a", 5, 500*ms)
	w.copy(id, "a").read(2)
	if w.broken == nil {
		w.run(200 * ms)
		if len(w.copy(id, "a").reads) == 0 {
			w.fail("a denies a file that b has")
		}
	}
	if w.decide(id, volume.Holder{}, func(e *volume.Entry) { e.Joining = nil }) == nil {
		w.fail("the catalog lets the copy go that differs")
	}
	w.start("b")
	w.run(500 * ms)
	if got := w.copy(id, "b"); got.self != b || got.log.Committed() != end || got.core.Failure() != nil {
		w.fail("b did not stay as it was: %s", got)
	}
	w.must(w.decide(id, volume.Holder{}, func(e *volume.Entry) { e.State, e.Fork = e.Fork.State, nil }))
	w.finish(t)
}

// Rule R25: after weedd promote, a copy that comes back with more proves nothing.
func TestAPromotedCopyIsNotOverruled(t *testing.T) {
	t.Parallel()
	w, id := calm(t, 3, 2)
	w.kill("b")
	w.ack(id, "a", 2)
	w.remembers(id, "a")
	w.kill("a")
	a, _, _ := w.entry(id).Holder("a")
	w.disk(id, a).overruled = true
	w.forgive(id, "b")
	w.start("b")
	w.run(2 * deadAfter)
	ch, _, err := placement.Promote(w.lead.view(id), id, "b")
	w.must(err)
	ch.Next.Joining = []volume.Holder{a} // as after weedd recover
	w.must(w.commit(catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{ch}}}).Errs[0])
	w.start("a")
	w.until(time.Second, "a gives up", func() bool { return w.copy(id, "a").core.Failure() != nil })
	w.finish(t)
}

func (w *world) must(err error) {
	if err != nil {
		w.fail("%v", err)
	}
}

// TestRestoredSeeds restores a node from a snapshot that was taken at some moment of a storm, with
// compactions and rewrites. Nothing that was acknowledged may be lost.
func TestRestoredSeeds(t *testing.T) {
	t.Parallel()
	for seed := range seeds(shortOr(3, 16)) {
		if w := restored(seed); w.broken != nil {
			t.Fatalf("seed %d: %v\nreplay: go test ./daemon/tests/copysim -run TestRestoredSeeds -sim.seed %d\n%s\n%s", seed, w.broken, seed, w.story(), w.copiesNow())
		}
	}
}

func restored(seed uint64) *world {
	f := stormy
	f.replace, f.fsync, f.whims = 0, 0, 0 // every volume keeps an intact copy
	f.crash, f.pause, f.part = 4*f.crash, 4*f.pause, 4*f.part
	w := newWorld(seed, 4, f)
	w.grow(1, "a", "b")
	w.grow(2, "a", "c", "d")
	w.every(10*ms, func() { w.client.act() })
	w.every(1200*ms, func() {
		if r := w.client.anyPrimary(w.anyVolume()); r != nil && !w.client.stop {
			r.compact()
		}
	})
	w.every(1200*ms, func() { w.code(w.anyVolume()) })
	w.unleash()
	w.run(w.between(100*ms, 1500*ms))
	old := w.nodes[w.rng.IntN(2)].snapshot()
	w.run(w.between(20*ms, 500*ms))

	// The faults end, and the restore waits until no volume depends on that node alone.
	w.faults, w.cut, w.client.stop = faults{}, map[link]bool{}, true
	for _, n := range w.nodes {
		n.dieIn = 0
	}
	w.reviveAll()
	w.run(1600 * ms) // for messages that are slow
	w.until(20*time.Second, "all copies in sync", func() bool {
		return !slices.ContainsFunc(w.catalog().Volumes(), func(e *volume.Entry) bool {
			return len(e.InSync) < e.Copies() || !w.isEqual(*e)
		})
	})
	if w.chance(0.6) {
		w.blackout()
	}
	old.restore(w.chance(0.5))
	w.reviveAll()
	w.repair()
	return w
}
