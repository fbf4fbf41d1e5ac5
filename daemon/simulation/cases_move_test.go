//go:build !race

package simulation

import (
	"slices"
	"testing"
	"time"

	"weedd/volume"
)

// begin starts to move the volume on a node to its other directory.
func (w *world) begin(id volume.ID, on volume.NodeID) (from, to volume.Holder) {
	to = volume.Holder{Node: on, Copy: w.newCopyID()}
	err := w.decide(id, volume.Holder{}, func(e *volume.Entry) {
		from, _, _ = e.Holder(on)
		e.Joining, e.Leaving = append(slices.Clip(e.Joining), to), []volume.Holder{from}
	})
	if err != nil {
		w.fail("%v", err)
	}
	return from, to
}

func (w *world) inSync(id volume.ID, h volume.Holder) bool {
	return slices.Contains(w.entry(id).InSync, h)
}

// Rule R9: while the masters are asked to replace one copy by another, acknowledged
// writes are in both, because either may turn out to count. The other copy still has them
// later, whichever disk is lost, and also when the old disk returns (R6, R14).
func TestACopyThatTakesThePlaceOfThePrimaryHasAllThatWasAcknowledged(t *testing.T) {
	t.Parallel()
	w, id := calm(t, 1, 1)
	a := w.node("a")
	w.lead.hold = 300 * ms
	from, to := w.begin(id, "a")
	w.until(time.Second, "the question to take the new copy", func() bool {
		r := w.copy(id, "a")
		return r != nil && slices.ContainsFunc(r.core.Status().Peers, counts("a"))
	})
	w.part("a", "a", true) // the two copies cannot reach each other
	w.unanswered(id, "a", 50, 60*ms)
	w.part("a", "a", false)
	for key := range volume.Key(10) {
		w.ack(id, "a", 2+key)
	}
	if w.inSync(id, to) {
		w.fail("nothing was acknowledged before the decision")
	}
	w.until(time.Second, "the new copy in sync", func() bool { return w.inSync(id, to) })
	a.powerCut()
	old := w.disk(id, from)
	for _, disks := range []map[volume.ID]*disk{a.disks, a.second} {
		if disks[id] == old {
			delete(disks, id)
		}
	}
	w.start("a")
	w.until(time.Second, "the new copy leads", func() bool { return w.primary(id) != nil && w.primary(id).self == to })
	w.ack(id, "a", 100)
	a.powerCut()
	a.second[id] = old
	old.fs = old.fs.Crash(0)
	old.open()
	w.start("a")
	w.finish(t)
	if old.holds(from.Copy) {
		t.Error("the old copy is still there")
	}
}

// If a node dies at any moment while a volume moves between its directories, the volume
// continues with one of the two copies and everything acknowledged.
func TestANodeDiesAtEachOperationOfAMove(t *testing.T) {
	t.Parallel()
	for power := range 2 {
		for at, died := 1, true; died; at++ {
			w, id := calm(t, 1, 1)
			a := w.node("a")
			from, to := w.begin(id, "a")
			a.dieIn = at
			key, wrote := volume.Key(2), w.now
			w.until(5*time.Second, "the move, or a death", func() bool {
				if r := w.copy(id, "a"); r != nil && r.core.Leading() && !a.dying && w.now-wrote > 10*ms {
					r.write(key, put)
					key, wrote = key+1, w.now
				}
				return a.dieIn == 0 || w.inSync(id, to) && !w.disk(id, from).holds(from.Copy)
			})
			died = a.dieIn == 0
			a.dieIn, a.dying = 0, false
			if died {
				a.die(power == 1, func() uint64 { return 0 })
				w.start("a")
			}
			w.finish(t)
		}
	}
}
