//go:build !race

package simulation

import (
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/server"
)

// dropWait is how long the remaining copies have to answer.
const dropWait = 100 * ms

// drop carries out orders to delete a copy, one at a time, as package server does (rule
// R14).
func (n *node) drop(d volume.Drop) {
	if d.Copy == 0 {
		n.giveWay(d)
		return
	}
	r := n.running[d.Volume]
	if other := n.beside[d.Volume]; other != nil && other.self.Copy == d.Copy {
		r = other
	}
	if r == nil || r.self.Copy != d.Copy || r.dropping {
		return
	}
	e, known := r.core.Entry(), n.w.history[n.master.applied]
	if served := n.running[d.Volume]; served != nil && served.core.Entry().Version > e.Version {
		e = served.core.Entry()
	}
	if other, ok := known.Volume(d.Volume); ok && other.Version > e.Version {
		e = *other
	}
	committed := r.log.Committed()
	sum, err := r.log.Checksum(committed)
	if err != nil {
		return
	}
	s, err := server.NewSparing(d, n.id, e, server.Verification{Generation: r.core.Generation(), Committed: committed, At: committed, Checksum: sum, Shed: r.log.Coding().End != 0})
	if err != nil {
		return
	}
	r.dropping = true
	for _, h := range s.Ask() {
		answered := false // a call has one answer, even if the network repeats it
		n.askVerification(d.Volume, h, committed, func(got server.Verification) {
			if !answered {
				s.Heard(h, got, nil)
			}
			answered = true
		})
	}
	asked := n.w.now
	n.after(dropWait, func() {
		if r.dropping = false; !r.over {
			n.endDrop(r, d, asked, s.Verdict(), e)
		}
	})
}

// askVerification asks another copy what it has.
func (n *node) askVerification(id volume.ID, h volume.Holder, at int64, heard func(server.Verification)) {
	n.carry(h.Node, func() {
		there := n.w.node(h.Node)
		there.after(0, func() {
			other := there.at(id, h)
			if other == nil || other.self != h || other.core.Failure() != nil {
				return
			}
			st := other.log.Coding()
			v := server.Verification{Epoch: other.core.Epoch(), Generation: other.core.Generation(), Committed: other.core.Committed(), Shards: st.Here, Shed: st.End != 0 && !st.Whole}
			v.At = min(at, v.Committed)
			var err error
			if v.Checksum, err = other.log.Checksum(v.At); err == nil {
				there.carry(n.id, func() { n.after(0, func() { heard(v) }) })
			}
		})
	})
}

func (n *node) endDrop(r *run, d volume.Drop, asked time.Duration, verdict error, e volume.Entry) {
	_, named := r.core.Entry().Names(r.self)
	switch {
	case named && r.core.Entry().Epoch >= d.Epoch:
		return // an entry names it again
	case verdict != nil && !server.OtherBytes(verdict):
		return
	}
	n.w.checkDrop(r, d.Keep, asked, verdict == nil)
	n.end(r)
	n.gave[d.Volume] = n.w.now
	end := func() error { return r.disk.store.Remove(d.Volume, d.Copy) }
	if verdict != nil {
		end = func() error { return r.disk.store.SetAsideCopy(d.Volume, d.Copy, verdict.Error()) }
	}
	defer r.disk.headed()
	if err := end(); err != nil {
		n.w.trace("%s does not drop copy %d of v%d: %v", n.id, d.Copy, d.Volume, err)
		return
	}
	n.w.trace("%s drops copy %d of v%d, kept aside: %v", n.id, d.Copy, d.Volume, verdict)
	n.w.drops++
	if err := n.ledger.Forget(d.Volume, e.Version, n.remembered(e)...); err != nil {
		n.w.trace("%s: %v", n.id, err)
	}
}

// checkDrop checks a copy that is about to be dropped. No entry may count on it, and as
// many of the remaining copies as the placement asks for must have everything committed
// in it. Copies that have since lost their disk, failed to sync, or were removed and then
// dropped or replaced may have had it when they were asked.
func (w *world) checkDrop(r *run, keep []volume.Holder, asked time.Duration, deleted bool) {
	e, t := w.entry(r.id), w.truths[r.id]
	if slices.Contains(slices.Concat(e.InSync, e.Joining), r.self) {
		w.fail("R14: %s is dropped, and %s", r, show(e))
		return
	}
	if !deleted || r.core.Generation() != t.generation {
		return
	}
	have := 0
	for _, h := range keep {
		there := w.node(h.Node)
		d, gave := w.disk(r.id, h), there.gave[r.id]
		switch {
		case there.mishap >= asked, gave > 0 && gave >= asked:
			have++
		case h != r.self && d.holds(h.Copy) && t.has(d, &e) >= r.log.Committed():
			have++
		}
	}
	need := e.Spec.Placement.Copies()
	if at, ok := w.replicated[r.id]; ok && e.Before != nil && at >= asked-2*w.lag { // because of an entry that asked for fewer copies
		need = min(need, e.Before.Copies())
	}
	if have < need {
		w.fail("R14: %s is dropped, and %d copies have its bytes: %s", r, have, show(e))
	}
}

// strays returns the running copies that the newest entries do not name.
func (w *world) strays() (out []*run) {
	for _, n := range w.nodes {
		for _, r := range n.runs() {
			if e := w.entry(r.id); !slices.Contains(slices.Concat(e.InSync, e.Joining), r.self) {
				out = append(out, r)
			}
		}
	}
	return out
}

// noStrays waits until no unneeded copy is left.
func (w *world) noStrays() {
	w.until(10*time.Second, "surplus copies dropped", func() bool {
		return !slices.ContainsFunc(w.strays(), func(r *run) bool { return !w.hopeless(r.id) })
	})
}
