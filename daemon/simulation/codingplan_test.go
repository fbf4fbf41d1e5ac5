//go:build !race

package simulation

import (
	"math"
	"slices"

	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/replica"
)

// The masters decide about volumes in shards as package placement plans.

// scale multiplies the sizes reported to package placement, because small volumes would
// take more space in shards.
const scale = 1 << 20

var shapes = placement.CodeSettings{Data: 4, Parity: 2}

// code proposes the next steps for volumes in shards, and for those that an operator
// wants coded or decoded.
func (l *leader) code() {
	view := l.view()
	view.Volumes = slices.DeleteFunc(view.Volumes, func(v placement.Volume) bool { return v.Entry.Coding == nil && v.Entry.Form == "" })
	if len(view.Volumes) == 0 {
		return
	}
	set := placement.Settings{RepairAfter: 3 * deadAfter}
	for _, s := range placement.Settle(view, set) {
		if l.w.entry(s.Volume).Coding != nil {
			l.take(s)
		}
	}
	for _, r := range placement.Rewrites(view, set, 0, math.Inf(1)) {
		switch primary := l.w.primary(r.Volume.Entry.Volume); {
		case r.Waits != "" || primary == nil:
		case r.Lead != nil:
			l.take(*r.Lead)
		default:
			primary.rewrite(r.Order)
		}
	}
	for _, v := range view.Volumes {
		for i, c := range v.Copies {
			if rep := *c.Report; rep.Committed > replica.Origin {
				rep.Committed, rep.Size = rep.Committed*scale, rep.Size*scale
				v.Copies[i].Report = &rep
			}
		}
	}
	for _, s := range placement.Recode(view, set, shapes, func(volume.ID) bool { return false }).Steps {
		if c := s.Change.Next.Coding; c != nil && c.Stage == volume.CodingBegun {
			c.End /= scale
		}
		l.take(s)
	}
}

// take proposes a step.
func (l *leader) take(s placement.Step) {
	next := s.Change.Next
	for i, h := range next.Joining {
		if h.Copy == 0 {
			next.Joining[i].Copy = l.w.newCopyID()
			next.Coding = next.Coding.Named(next.Joining[i].Copy)
		}
	}
	l.w.trace("PLAN v%d: %s", s.Volume, s.Reason)
	l.propose(l.w.entry(s.Volume), next, s.Change.By, s.Change.Renew, ignore)
}

// wish sets an operator's wish that a volume is in shards, or not.
func (l *leader) wish(id volume.ID, form volume.Form) {
	e := l.w.entry(id)
	next := e
	next.Form = form
	l.w.commit(catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{{Version: e.Version, Next: next}}}})
}

// answerCoded is the leader's answer to a question about a volume in shards.
func (l *leader) answerCoded(e volume.Entry, a volume.Ask) (catalog.Change, bool) {
	view := l.view()
	i := slices.IndexFunc(view.Volumes, func(v placement.Volume) bool { return v.Entry.Volume == e.Volume })
	ch, err := placement.Answer(view, view.Volumes[i], a)
	return ch, err == nil
}

// whimCoded is whim for a volume in shards. The necessary decisions are made by code.
func (l *leader) whimCoded(e volume.Entry) (next volume.Entry, renew, ok bool) {
	if next, ok = l.mark(e); ok {
		return next, next.State == volume.StateReadOnly, true
	}
	if !l.w.chance(l.w.whims) {
		return e, false, false
	}
	h := e.InSync[l.w.rng.IntN(len(e.InSync))]
	switch _, moves := e.Successor(h.Node); l.w.rng.IntN(3) {
	case 0:
		return e, true, true
	case 1:
		e.Primary = h.Node
		return e, false, true
	default:
		to := volume.Holder{Node: h.Node, Copy: l.w.newCopyID()}
		e.Joining, e.Leaving = append(slices.Clip(e.Joining), to), append(slices.Clip(e.Leaving), h)
		e.Coding = e.Coding.Also(h.Copy).Named(to.Copy)
		return e, false, !moves && e.Coding.Stage == volume.CodingDone // while it is being coded or decoded, this copy may hold the only complete data
	}
}

// rewrite orders a rewrite into any copies in sync, which may be too few. The rules must
// hold anyway.
func (w *world) rewrite(id volume.ID) {
	r := w.client.anyPrimary(id)
	if r == nil {
		return
	}
	e := r.core.Entry()
	others := without(e.InSync, r.self)
	w.rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	n := e.Wholes() - 1
	if w.chance(0.1) {
		n = w.rng.IntN(len(others) + 1)
	}
	r.rewrite(volume.Rewrite{Copies: append(others[:min(n, len(others))], r.self)})
}
