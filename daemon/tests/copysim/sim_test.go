package copysim

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"weedd/volume"
)

var (
	seedsFlag = flag.Int("sim.seeds", 0, "how many seeds to run instead of the usual number")
	forFlag   = flag.Duration("sim.for", 0, "run seeds for this long instead of counting them, for make soak")
	seedFlag  = flag.Uint64("sim.seed", 0, "run this seed alone")
	baseFlag  = flag.Uint64("sim.base", 1, "the first seed")
)

// shortOr returns short under -short, and whole otherwise.
func shortOr[T any](short, whole T) T {
	if testing.Short() {
		return short
	}
	return whole
}

// seeds returns the seeds of a test: the usual number of them, unless flags ask for others.
func seeds(usual int) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		if *seedFlag != 0 {
			yield(*seedFlag)
			return
		}
		more := func(ran int) bool { return ran < cmp.Or(*seedsFlag, usual) }
		if began := time.Now(); *forFlag > 0 {
			more = func(ran int) bool { return ran == 0 || time.Since(began) < *forFlag }
		}
		for ran := 0; more(ran) && yield(*baseFlag+uint64(ran)); ran++ {
		}
	}
}

// TestSeeds runs random worlds with random faults.
func TestSeeds(t *testing.T) {
	t.Parallel()
	var ran, acks, compactions, rewrites, freezes, waiting int
	for seed := range seeds(shortOr(4, 64)) {
		w, stuck := trouble(seed)
		if w.broken != nil {
			t.Fatalf("seed %d: %v\nreplay: go test ./daemon/tests/copysim -run TestSeeds -sim.seed %d\n%s\n%s", seed, w.broken, seed, w.story(), w.copiesNow())
		}
		ran, acks, waiting = ran+1, acks+w.acks, waiting+stuck
		compactions, rewrites, freezes = compactions+w.compactions, rewrites+w.rewrites, freezes+w.freezes
	}
	t.Logf("%d seeds: %d writes acknowledged; %d compactions, %d of them rewrites; %d times read-only; %d volumes ended without a copy that may lead",
		ran, acks, compactions, rewrites, freezes, waiting)
}

// A failing seed is useful only if it fails again.
func TestASeedReplays(t *testing.T) {
	t.Parallel()
	for seed := *baseFlag; seed < *baseFlag+shortOr[uint64](1, 2); seed++ {
		first, _ := trouble(seed)
		again, _ := trouble(seed)
		if a, b := first.story(), again.story(); a != b || first.acks != again.acks {
			t.Errorf("seed %d goes another way the second time:\n%s\n--- and\n%s", seed, a, b)
		}
	}
}

// trouble runs one seed: some seconds of faults, then repair.
func trouble(seed uint64) (w *world, stuck int) {
	f := stormy
	w = newWorld(seed, 4, f)
	scale := []time.Duration{1, 1, 2, 4, 8}[w.rng.IntN(5)] // from many faults to few
	for _, d := range []*time.Duration{&w.crash, &w.pause, &w.faults.part, &w.replace, &w.fsync, &w.outage} {
		*d *= scale
		if w.chance(0.2) {
			*d = 0
		}
	}
	w.grow(1, "a", "b")
	w.grow(2, "b", "c", "d")
	w.every(6*ms, func() { w.client.act() })
	w.every(120*ms, func() {
		if r := w.client.anyPrimary(w.anyVolume()); r != nil && !w.client.stop {
			r.compact()
		}
	})
	w.every(600*ms, func() { w.code(w.anyVolume()) })
	w.unleash()
	w.run(4 * time.Second)
	return w, w.repair()
}

func (w *world) anyVolume() volume.ID {
	all := w.catalog().Volumes()
	return all[w.rng.IntN(len(all))].Volume
}

// unleash starts the faults.
func (w *world) unleash() {
	any := func() *node { return w.nodes[w.rng.IntN(len(w.nodes))] }
	w.often(&w.crash, func() {
		if n := any(); n.up && w.chance(0.5) {
			n.dieSoon(60)
		} else if n.up && w.chance(0.4) {
			n.sayGoodbye()
			w.after(w.between(0, 100*ms), func() {
				if n.up {
					n.crash()
				}
			})
			w.after(w.between(110*ms, 700*ms), n.revive)
		} else if n.up {
			n.crash()
			w.after(w.between(10*ms, 600*ms), n.revive)
		}
		if w.chance(0.2) {
			w.masters[w.rng.IntN(len(w.masters))].restart()
		}
	})
	w.often(&w.pause, func() {
		n := any()
		n.froze = w.now + w.between(20*ms, 600*ms)
		w.trace("%s freezes until %v", n.id, n.froze)
	})
	w.often(&w.faults.part, func() {
		places := []volume.NodeID{"", "masters"}
		for _, n := range w.nodes {
			places = append(places, n.id)
		}
		a, b := any().id, places[w.rng.IntN(len(places))]
		w.trace("cut %s from %q", a, b)
		w.part(a, b, true)
		w.after(w.between(50*ms, 700*ms), func() { w.part(a, b, false) })
	})
	w.often(&w.replace, func() { w.replaceDisk(any()) })
	w.often(&w.fsync, func() { w.failFsync(any()) })
	w.often(&w.outage, func() {
		w.lead.up = false
		w.after(w.between(50*ms, 800*ms), func() { w.lead.up = true })
	})
}

func (n *node) revive() {
	if !n.up {
		n.start()
	}
}

// spare reports whether every volume that n holds in sync is complete on another node in
// sync. The world never takes the last copy away.
func (w *world) spare(n *node) bool {
	for _, e := range w.catalog().Volumes() {
		if h, inSync, _ := e.Holder(n.id); inSync {
			others := 0
			for _, o := range e.InSync {
				if o != h && w.whole(e.Volume, o) && !w.client.failNext[o.Node] {
					others++
				}
			}
			if others == 0 {
				return false
			}
		}
	}
	return true
}

// whole reports whether a copy's disk exists and has not failed.
func (w *world) whole(id volume.ID, h volume.Holder) bool {
	d := w.disk(id, h)
	return d.holds(h.Copy) && d.volume().Failed() == nil
}

func (w *world) replaceDisk(n *node) {
	if !w.spare(n) {
		return
	}
	if n.up {
		n.crash()
	}
	w.trace("%s gets an empty disk", n.id)
	n.disks = map[volume.ID]*disk{}
	w.after(w.between(10*ms, 600*ms), n.revive)
}

func (w *world) failFsync(n *node) {
	if w.spare(n) {
		w.client.failNext[n.id] = true
	}
}

// repair ends all faults and waits until every volume is complete again. It returns the
// number of volumes for which that is impossible, because all copies that may lead are
// gone (rule R7).
func (w *world) repair() (stuck int) {
	if w.broken != nil {
		return 0
	}
	w.trace("REPAIR")
	w.faults = faults{}
	w.cut = map[link]bool{}
	w.client.failNext = map[volume.NodeID]bool{}
	w.lead.up, w.lead.hold, w.lead.deafTo = true, 0, ""
	for _, n := range w.nodes {
		n.froze, n.dieIn = w.now, 0
		n.revive()
	}
	for _, m := range w.masters {
		m.applied = len(w.history) - 1
	}
	w.client.stop = true
	for _, e := range w.catalog().Volumes() {
		if w.hopeless(e.Volume) {
			stuck++
		} else {
			w.heal(e.Volume)
		}
	}
	return stuck
}

func (w *world) hopeless(id volume.ID) bool {
	for _, h := range w.entry(id).InSync {
		if w.whole(id, h) {
			return false
		}
	}
	return true
}

// heal waits until a volume has all its copies, equal, accepts a write, and returns the
// newest state of every key.
func (w *world) heal(id volume.ID) {
	w.leaveShards(id)
	w.until(30*time.Second, fmt.Sprintf("volume %d whole again", id), func() bool { return w.isWhole(id) || w.hopeless(id) })
	if w.hopeless(id) || w.broken != nil {
		return
	}
	w.lastCompaction(id)
	w.lastWrite(id)
	w.until(10*time.Second, fmt.Sprintf("equal copies of volume %d", id), func() bool { return w.isWhole(id) })
	w.lastReads(id)
}

// primary returns the copy that may write, nil if there is none.
func (w *world) primary(id volume.ID) *run {
	r := w.node(w.entry(id).Primary).running[id]
	if r == nil || r.core.Writable() != nil {
		return nil
	}
	return r
}

// lastWrite writes until it is acknowledged. Requests from before the repair may still
// arrive and change the primary.
func (w *world) lastWrite(id volume.ID) {
	var o *op
	var at *run
	w.until(10*time.Second, fmt.Sprintf("a last write to volume %d", id), func() bool {
		if r := w.primary(id); r != nil && (r != at || w.now-o.began > time.Second) {
			o, at = r.write(1<<20, put), r
		}
		return o != nil && w.acked(id, o)
	})
}

// lastCompaction compacts the volume. Leftovers of earlier attempts must not prevent
// that.
func (w *world) lastCompaction(id volume.ID) {
	was := w.truths[id].generation
	w.until(10*time.Second, fmt.Sprintf("a last compaction of volume %d", id), func() bool {
		if r := w.primary(id); r != nil {
			r.compact()
		}
		return w.truths[id].generation > was
	})
	w.until(5*time.Second, fmt.Sprintf("equal copies of volume %d after compaction", id), func() bool { return w.isWhole(id) && w.isTidy(id) })
}

// lastReads reads every key after the repair.
func (w *world) lastReads(id volume.ID) {
	w.until(10*time.Second, fmt.Sprintf("a primary of volume %d", id), func() bool { return w.primary(id) != nil })
	if w.broken != nil {
		return
	}
	r, shown := w.primary(id), map[volume.Key]*read{}
	for _, f := range w.client.keys {
		if f.volume == id {
			shown[f.key] = r.read(f.key)
			if shown[f.key] == nil {
				w.fail("key %d of volume %d cannot be read when all is well", f.key, id)
				return
			}
		}
	}
	w.until(5*time.Second, fmt.Sprintf("the last reads of volume %d", id), func() bool { return len(r.reads) == 0 })
	files := w.truths[id].files()
	for _, f := range w.client.keys {
		if f.volume != id {
			continue
		}
		newest := files[f.key]
		if was := shown[f.key].shows; was != newest {
			w.fail("key %d of volume %d: %+v is the newest, %+v was shown", f.key, id, newest, was)
		}
	}
}

func (w *world) isWhole(id volume.ID) bool {
	e := w.entry(id)
	if e.State != volume.StateOpen && e.State != volume.StateFull || e.Coding != nil || len(e.InSync) != wanted(e) {
		return false
	}
	return w.isEqual(e)
}

// isEqual reports whether all copies of a volume are in sync and equal.
func (w *world) isEqual(e volume.Entry) bool {
	id := e.Volume
	if len(e.Joining) > 0 {
		return false
	}
	primary := w.node(e.Primary).running[id]
	if primary == nil || primary.core.Writable() != nil {
		return false
	}
	for _, h := range e.InSync {
		r := w.node(h.Node).running[id]
		if r == nil || r.self != h || r.core.Committed() != r.log.End() || r.log.Committed() != r.log.End() || r.log.End() != primary.log.End() {
			return false
		}
		mine, _ := r.disk.data()
		theirs, _ := primary.disk.data()
		if !bytes.Equal(mine, theirs) {
			return false
		}
	}
	return int64(len(w.truths[id].log)) == primary.log.End()
}

// isTidy reports whether no copy of a volume has leftovers of a compaction.
func (w *world) isTidy(id volume.ID) bool {
	for _, h := range w.entry(id).InSync {
		if !w.disk(id, h).tidy() {
			return false
		}
	}
	return true
}

// report fails the test if a rule was broken, and prints the trace.
func (w *world) report(t *testing.T) {
	t.Helper()
	if w.broken != nil {
		t.Fatalf("%v\n%s\n%s", w.broken, w.story(), w.copiesNow())
	}
}

func (w *world) copiesNow() string {
	var s []string
	for _, n := range w.nodes {
		for _, r := range n.runs() {
			s = append(s, r.String())
		}
	}
	return strings.Join(s, "\n")
}
