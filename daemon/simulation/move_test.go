//go:build !race

package simulation

import (
	"cmp"
	"maps"
	"slices"

	"weedd/volume"
	"weedd/volume/replica"
)

// A volume moves between two directories of a node as in package server: another copy
// joins there, follows, and is served once it is in sync.

// move starts to move a copy of a volume to the other directory of its node.
func (l *leader) move(e volume.Entry) (volume.Entry, bool) {
	from := e.InSync[l.w.rng.IntN(len(e.InSync))]
	if e.State == volume.StateNew || len(apart(e.Joining, from)) < len(e.Joining) {
		return e, false
	}
	e.Joining = append(slices.Clip(e.Joining), volume.Holder{Node: from.Node, Copy: l.w.newCopyID()})
	e.Leaving = append(slices.Clip(e.Leaving), from)
	return e, true
}

// runs returns the running copies on a node.
func (n *node) runs() []*run {
	all := slices.Concat(slices.Collect(maps.Values(n.running)), slices.Collect(maps.Values(n.beside)))
	slices.SortFunc(all, func(a, b *run) int { return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.self.Copy, b.self.Copy)) })
	return all
}

// at returns the given copy if it runs on this node, otherwise the one that is served.
func (n *node) at(id volume.ID, h volume.Holder) *run {
	if r := n.beside[id]; r != nil && r.self == h {
		return r
	}
	return n.running[id]
}

// addressed is at for messages. It returns nil for a copy that is yet to be created, so
// that the message does not disturb the other copy.
func (n *node) addressed(id volume.ID, to volume.Holder, m replica.Message) *run {
	r := n.at(id, to)
	if next, moves := m.Entry.Successor(n.id); r != nil && r.self != to && moves && next == to {
		return nil
	}
	return r
}

// disk returns where a copy is, or where the one that is served is if it does not exist.
func (w *world) disk(id volume.ID, h volume.Holder) *disk {
	n := w.node(h.Node)
	if d := n.second[id]; d.holds(h.Copy) {
		return d
	}
	return n.disks[id]
}

// remembered returns the copies of a volume that the ledger must keep by e: those that e
// names, and those whose files are here.
func (n *node) remembered(e volume.Entry) (all []volume.CopyID) {
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		if h.Node == n.id {
			all = append(all, h.Copy)
		}
	}
	for _, d := range []*disk{n.disks[e.Volume], n.second[e.Volume]} {
		if v := d.volume(); v != nil && !v.Foreign() {
			all = append(all, v.CopyID())
		}
	}
	return all
}

// startBeside starts the copies in the other directories. Which of two copies counts is
// only known from an entry.
func (n *node) startBeside() {
	for _, id := range slices.Sorted(maps.Keys(n.second)) {
		v := n.second[id].volume()
		if v == nil {
			continue
		}
		n.beside[id] = n.open(v, n.second[id])
		if n.running[id] == nil && n.disks[id].volume() == nil || n.running[id] != nil && n.w.chance(0.5) {
			n.swap(id)
		}
	}
}

// swap exchanges the served copy and the one in the other directory.
func (n *node) swap(id volume.ID) {
	n.disks[id], n.second[id] = n.second[id], n.disks[id]
	n.running[id], n.beside[id] = n.beside[id], n.running[id]
	if n.beside[id] == nil {
		delete(n.beside, id)
	}
	if n.second[id] == nil {
		delete(n.second, id)
	}
}

// stale reports whether a local copy knows a newer entry than e.
func (n *node) stale(e volume.Entry) bool {
	newer := func(r *run) bool { return r != nil && r.core.Entry().Version > e.Version }
	return newer(n.running[e.Volume]) || newer(n.beside[e.Volume])
}

// succeed serves the copy that e names, if that is the one in the other directory.
func (n *node) succeed(e volume.Entry, copy volume.CopyID) {
	next := n.beside[e.Volume]
	if next == nil || next.self.Copy != copy || n.stale(e) {
		return
	}
	old := n.running[e.Volume]
	n.swap(e.Volume)
	delete(n.lost, e.Volume)
	if old != nil {
		n.w.trace("%s serves copy %d of v%d in place of %d", n.id, copy, e.Volume, old.self.Copy)
		n.after(n.w.between(0, 3*ms), func() {
			if !old.over {
				old.learn(e)
			}
		})
	}
}

// learned checks whether r, which may have learned an entry, should be served now.
func (n *node) learned(r *run) {
	if e := r.core.Entry(); n.beside[r.id] == r && slices.Contains(e.InSync, r.self) {
		n.succeed(e, r.self.Copy)
	}
}

// follow creates the copy that is to replace the one in sync, and passes e to it.
func (n *node) follow(e volume.Entry) {
	h, moves := e.Successor(n.id)
	r := n.beside[e.Volume]
	switch {
	case n.dying || n.stale(e):
	case r != nil:
		r.learn(e)
		if moves && r.self != h { // no directory is free
			n.missed[e.Volume] = volume.CopyReport{Volume: e.Volume, Copy: h.Copy, State: volume.CopyFailed}
		}
	case !moves:
		delete(n.missed, e.Volume)
	case n.joins[e.Volume] != nil && n.joins[e.Volume].copy == h:
	case n.ledger.Made(e.Volume, h.Copy):
		n.missed[e.Volume] = volume.CopyReport{Volume: e.Volume, Copy: h.Copy, State: volume.CopyLost}
	default:
		n.makeBeside(e, h)
	}
}

func (n *node) makeBeside(e volume.Entry, h volume.Holder) {
	if n.ledger.Make(e.Volume, h.Copy, e.Version) != nil {
		return
	}
	d := n.second[e.Volume]
	if d == nil {
		d = n.newDisk(e.Volume)
		n.second[e.Volume] = d
	}
	if d.store == nil {
		return
	}
	d.agreed, d.kept, d.spoiled, d.humble = 0, 0, false, false
	if e.Coding.Shards(h.Copy) != 0 {
		n.join(e, h, true)
		return
	}
	v, err := d.store.Create(e.Volume, e.Made(), h.Copy)
	if err != nil {
		n.w.trace("%s does not make copy %d of v%d: %v", n.id, h.Copy, e.Volume, err)
		n.missed[e.Volume] = volume.CopyReport{Volume: e.Volume, Copy: h.Copy, State: volume.CopyFailed}
		return
	}
	n.w.trace("%s makes copy %d of v%d in its other directory", n.id, h.Copy, e.Volume)
	n.beside[e.Volume] = n.open(v, d)
	n.beside[e.Volume].learn(e)
}

// end stops a running copy. If it was served, the one in the other directory takes over.
func (n *node) end(r *run) {
	r.over = true
	switch r {
	case n.beside[r.id]:
		delete(n.beside, r.id)
	case n.running[r.id]:
		delete(n.running, r.id)
		if n.beside[r.id] != nil {
			n.swap(r.id)
		}
	}
}
