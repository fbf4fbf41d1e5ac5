package copysim

import (
	"slices"
	"time"

	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

const deadAfter = 200 * ms

// leader makes the decisions of a leading master from reports that are late and
// incomplete. Its proposals are applied some time later, to the catalog of that time.
type leader struct {
	w      *world
	heard  map[volume.NodeID]*heard
	up     bool
	plans  bool // makes decisions of its own; it always answers questions
	hold   time.Duration
	deafTo volume.RequestKind // kind of question that it does not hear
}

// report is a node's report about itself; heard is the last one.
type report struct {
	life   int
	copies []volume.CopyReport
}

type heard struct {
	report
	at time.Duration
}

// hear handles a heartbeat and answers with the newest entries.
func (l *leader) hear(n *node, rep report) {
	if !l.up {
		return
	}
	if old := l.heard[n.id]; old != nil && old.life > rep.life {
		return
	}
	l.heard[n.id] = &heard{rep, l.w.now}
	cat := l.w.catalog()
	for _, c := range rep.copies {
		l.obeyed(n.id, c)
	}
	l.w.carry("", n.id, func() {
		n.after(0, func() {
			for _, e := range cat.Volumes() {
				n.obey(*e)
			}
		})
	})
}

func (l *leader) alive(id volume.NodeID) bool {
	h := l.heard[id]
	return h != nil && l.w.now-h.at < deadAfter
}

func (l *leader) silent(id volume.NodeID) time.Duration {
	if h := l.heard[id]; h != nil {
		return l.w.now - h.at
	}
	return 0
}

// report returns the last report on a copy, nil if there is none.
func (l *leader) report(id volume.ID, h volume.Holder) *volume.CopyReport {
	if rep := l.heard[h.Node]; rep != nil {
		for i, c := range rep.copies {
			if c.Volume == id && c.Copy == h.Copy {
				return &rep.copies[i]
			}
		}
	}
	return nil
}

// state returns the reported state of a copy, "" if there is none.
func (l *leader) state(id volume.ID, h volume.Holder) volume.CopyState {
	if c := l.report(id, h); c != nil {
		return c.State
	}
	return ""
}

func (l *leader) bad(id volume.ID, h volume.Holder) bool {
	s := l.state(id, h)
	return s == volume.CopyLost || s == volume.CopyFailed
}

// propose applies next later, if the entry has not changed until then.
func (l *leader) propose(e volume.Entry, next volume.Entry, by volume.Holder, renew bool, done func(applied bool)) {
	l.change(catalog.Change{Version: e.Version, Next: next, By: by, Renew: renew}, done)
}

// change is propose for any change.
func (l *leader) change(ch catalog.Change, done func(applied bool)) {
	ch.Next = withShards(ch.Next)
	l.w.after(l.w.between(ms, 15*ms)+l.hold, func() {
		res := l.w.commit(catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{ch}}})
		done(res.Errs[0] == nil)
	})
}

func ignore(bool) {}

func without(hs []volume.Holder, gone ...volume.Holder) []volume.Holder {
	return slices.DeleteFunc(slices.Clone(hs), func(h volume.Holder) bool { return slices.Contains(gone, h) })
}

// answer decides on a copy's question and replies with the resulting entry.
func (l *leader) answer(a volume.Request, reply func(e volume.Entry, granted bool)) {
	if !l.up || a.Kind == l.deafTo {
		return
	}
	e := l.w.entry(a.Volume)
	if (a.Proven || a.Kind == volume.RequestFork) && l.w.restores == 0 {
		l.w.fail("R25: no disk was restored, and the primary of volume %d asks %+v", a.Volume, a)
	}
	if a.Successor.Copy != 0 || a.Kind == volume.RequestFork || a.Kind == volume.RequestCompact && e.Coding != nil {
		view := l.view(a.Volume)
		ch, err := placement.GrantRequest(view, placement.Settings{}, view.Volumes[0], a)
		if err != nil {
			reply(e, false)
			return
		}
		l.change(ch, func(applied bool) { reply(l.w.entry(a.Volume), applied) })
		return
	}
	next, ok := l.granted(e, a)
	if !ok {
		reply(e, false)
		return
	}
	l.propose(e, next, a.From, a.Kind == volume.RequestLead, func(applied bool) { reply(l.w.entry(a.Volume), applied) })
}

// view is what package placement needs to know about one volume.
func (l *leader) view(id volume.ID) (v placement.View) {
	e := l.w.entry(id)
	vol := placement.Volume{Entry: &e}
	for _, n := range l.w.nodes {
		alive := l.alive(n.id)
		s := placement.Node{ID: n.id, Alive: alive, Ready: alive, Reported: l.heard[n.id] != nil}
		if !alive {
			s.AwayFor = l.silent(n.id)
		}
		v.Nodes = append(v.Nodes, s)
		if h, _, named := e.Holder(n.id); named && l.report(id, h) != nil {
			vol.Copies = append(vol.Copies, placement.Copy{Node: n.id, Report: l.report(id, h)})
		}
	}
	v.Volumes = []placement.Volume{vol}
	return v
}

func (l *leader) granted(e volume.Entry, a volume.Request) (next volume.Entry, ok bool) {
	next = e
	switch {
	case a.Epoch != e.Epoch || !slices.Contains(e.InSync, a.From):
		return e, false
	case a.Kind == volume.RequestLead:
		next.Primary = a.From.Node
		return next, true
	case e.Primary != a.From.Node:
		return e, false
	case a.Kind == volume.RequestRemove:
		next.InSync = without(e.InSync, a.Copies...)
		next.Joining = append(without(e.Joining, a.Copies...), without(e.InSync, next.InSync...)...)
		next.InSync, next.Joining = without(next.InSync, a.Replace...), without(next.Joining, a.Replace...)
		fewer := len(next.InSync)+len(next.Joining) < len(e.InSync)+len(e.Joining)
		return next, (fewer || len(next.InSync) < len(e.InSync)) && slices.Contains(next.InSync, a.From)
	case a.Kind == volume.RequestAdd:
		add := slices.DeleteFunc(slices.Clone(a.Copies), func(h volume.Holder) bool { return !slices.Contains(e.Joining, h) })
		next.InSync, next.Joining = slices.Concat(e.InSync, add), without(e.Joining, add...)
		return next, len(add) > 0
	case a.Kind == volume.RequestCompact:
		next.Generation = a.Generation
		ready := !slices.ContainsFunc(e.InSync, func(h volume.Holder) bool { return h != a.From && !slices.Contains(a.Copies, h) })
		return next, ready && len(e.Joining) == 0 && a.Generation == e.Generation+1
	case a.Kind == volume.RequestYield:
		return l.yielded(e, a)
	}
	return e, false
}

func (l *leader) yielded(e volume.Entry, a volume.Request) (volume.Entry, bool) {
	others := without(e.InSync, a.From)
	others = slices.DeleteFunc(others, func(h volume.Holder) bool { return !l.alive(h.Node) || l.bad(e.Volume, h) })
	if len(others) == 0 {
		return e, false
	}
	e.Primary = others[l.w.rng.IntN(len(others))].Node
	if a.Failed {
		e.InSync = without(e.InSync, a.From)
	}
	return e, true
}

func (l *leader) tick() {
	if !l.up || !l.plans {
		return
	}
	for _, e := range l.w.catalog().Volumes() {
		if next, renew, ok := l.plan(*e); ok {
			l.propose(*e, next, volume.Holder{}, renew, ignore)
		}
	}
}

// plan finds one change to make to a volume.
func (l *leader) plan(e volume.Entry) (next volume.Entry, renew, ok bool) {
	if l.w.chance(l.w.whims) {
		return l.whim(e)
	}
	if e.State == volume.StateNew {
		next, ok = l.open(e)
		return next, false, ok
	}
	next, ok = l.mark(e)
	if ok {
		return next, next.State == volume.StateReadOnly, true
	}
	for _, f := range []func(volume.Entry) (volume.Entry, bool){l.succeed, l.dropBad, l.trim, l.fill} {
		next, ok = f(e)
		if ok {
			return next, false, true
		}
	}
	return e, false, false
}

// open opens a new volume once every holder has its copy. It continues without those that
// cannot have one, because nothing was acknowledged yet.
func (l *leader) open(e volume.Entry) (volume.Entry, bool) {
	var ready, gone []volume.Holder
	for _, h := range e.InSync {
		switch {
		case l.state(e.Volume, h) == volume.CopyHealthy && l.alive(h.Node):
			ready = append(ready, h)
		case l.bad(e.Volume, h), l.silent(h.Node) > 2*deadAfter:
			gone = append(gone, h)
		}
	}
	switch {
	case len(ready) == len(e.InSync):
		e.State = volume.StateOpen
		return e, true
	case len(gone) > 0 && len(ready) > 0:
		e.InSync = without(e.InSync, gone...)
		if _, inSync, _ := e.Holder(e.Primary); !inSync {
			e.Primary = ready[0].Node
		}
		return e, true
	}
	return e, false
}

// succeed chooses another primary if the old one seems dead or useless.
func (l *leader) succeed(e volume.Entry) (volume.Entry, bool) {
	primary, _, _ := e.Holder(e.Primary)
	if l.alive(e.Primary) && !l.bad(e.Volume, primary) {
		return e, false
	}
	var able []volume.Holder
	for _, h := range e.InSync {
		if h != primary && l.alive(h.Node) && l.state(e.Volume, h) == volume.CopyHealthy {
			able = append(able, h)
		}
	}
	if len(able) == 0 {
		return e, false // rule R7: it waits
	}
	e.Primary = able[l.w.rng.IntN(len(able))].Node
	switch {
	case l.bad(e.Volume, primary):
		e.InSync = without(e.InSync, primary)
	case l.w.chance(0.5):
		e.InSync = without(e.InSync, primary)
		e.Joining = append(slices.Clip(e.Joining), primary)
	}
	return e, true
}

// dropBad removes useless copies.
func (l *leader) dropBad(e volume.Entry) (volume.Entry, bool) {
	for _, h := range e.InSync {
		if h.Node != e.Primary && l.bad(e.Volume, h) {
			e.InSync = without(e.InSync, h)
			return e, true
		}
	}
	for _, h := range e.Joining {
		if l.bad(e.Volume, h) || l.silent(h.Node) > 3*deadAfter {
			e.Joining = without(e.Joining, h)
			return e, true
		}
	}
	return e, false
}

// trim removes one copy if there are too many, but never the primary.
func (l *leader) trim(e volume.Entry) (volume.Entry, bool) {
	if len(e.InSync) <= wanted(e) {
		return e, false
	}
	for _, h := range e.InSync {
		if h.Node != e.Primary {
			e.InSync = without(e.InSync, h)
			return e, true
		}
	}
	return e, false
}

// fill adds a joining copy if there are too few.
func (l *leader) fill(e volume.Entry) (volume.Entry, bool) {
	if len(e.InSync)+len(e.Joining) >= wanted(e) {
		return e, false
	}
	return l.join(e)
}

func (l *leader) join(e volume.Entry) (volume.Entry, bool) {
	var free []volume.NodeID
	for _, n := range l.w.nodes {
		if _, _, named := e.Holder(n.id); !named && l.alive(n.id) {
			free = append(free, n.id)
		}
	}
	if len(free) == 0 {
		return e, false
	}
	h := volume.Holder{Node: free[l.w.rng.IntN(len(free))], Copy: l.w.newCopyID()}
	e.Joining = append(slices.Clip(e.Joining), h)
	return e, true
}

// whim makes a random decision without a reason. The rules must hold anyway.
func (l *leader) whim(e volume.Entry) (next volume.Entry, renew, ok bool) {
	others := slices.DeleteFunc(slices.Clone(e.InSync), func(h volume.Holder) bool { return h.Node == e.Primary })
	switch l.w.rng.IntN(6) {
	case 0:
		return e, true, true
	case 1:
		next, ok = l.join(e)
		return next, false, ok
	case 2:
		if len(e.Joining) > 0 {
			e.Joining = e.Joining[1:]
			return e, false, true
		}
	case 3:
		if len(others) > 0 {
			e.Primary = others[l.w.rng.IntN(len(others))].Node
			return e, false, true
		}
	case 4:
		if len(others) > 0 {
			h := others[l.w.rng.IntN(len(others))]
			e.InSync, e.Joining = without(e.InSync, h), append(slices.Clip(e.Joining), h)
			return e, false, true
		}
	case 5: // change the number of copies; fill and trim do the rest
		l.w.commit(catalog.Command{Replicate: &catalog.Replicate{Volumes: []volume.ID{e.Volume}, Placement: volume.Placement(l.w.rng.IntN(3))}})
	}
	return e, false, false
}
