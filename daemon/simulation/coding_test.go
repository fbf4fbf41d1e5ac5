//go:build !race

package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/server"
	"weedd/volume/store"
)

// Volumes are coded into shards and back as by package server; see volume.Coding.

// smallBlock is the size of a block of shards.
const smallBlock = 256

// joinAgain is the pause before another attempt to create a copy from shards.
const joinAgain = 50 * ms

// headed updates how the beginning of the log is stored.
func (d *disk) headed() {
	head := int64(0)
	if v := d.volume(); v != nil && !v.Foreign() {
		if st := v.Coding(); st.End != 0 && !st.Whole {
			head = st.End
			revision := v.Stats().Revision
			d.coded = uint32(revision)
		}
	}
	if d.dat = d.path(".dat"); head > 0 {
		d.dat = d.path(".wlog")
	}
	d.remember()
	if d.head != head {
		d.head, d.agreed, d.kept = head, 0, 0
	}
	d.node.w.checkShards(d)
}

// nextCoding returns what package server would do next with the shards of a copy. It
// waits until the leader has told the node all decisions.
func (r *run) nextCoding() (server.CodingStep, error) {
	if !r.node.told {
		return server.CodingRests, nil
	}
	return server.NextCoding(r.core.Entry(), r.self, r.log.Committed(), r.log.Coding())
}

// code carries out that step, one at a time.
func (r *run) code() {
	step, err := r.nextCoding()
	if err != nil || step == server.CodingRests || r.coding {
		return
	}
	r.coding = true
	r.aside(r.node.w.between(ms, 60*ms), func() {
		r.coding = false
		switch now, err := r.nextCoding(); {
		case err != nil || now != step:
		case step == server.CodingSheds:
			r.askToShed()
		default:
			r.takeStep(step)
		}
	})
}

func (r *run) takeStep(step server.CodingStep) {
	var err error
	switch c := r.core.Entry().Coding; step {
	case server.CodingMakes:
		err = r.log.Code(context.Background(), *c, c.Shards(r.self.Copy), nil)
	case server.CodingSheds:
		err = r.log.Shed()
	case server.CodingRestores:
		err = r.log.Restore(context.Background(), nil)
	case server.CodingRemoves:
		err = r.log.Uncode()
	}
	r.trace("%s of shards: %v", step, err)
	r.failed(err)
	r.disk.headed()
}

// rewrite starts a rewrite if this copy may.
func (r *run) rewrite(o volume.Rewrite) {
	if err := r.core.Rewrite(time.Unix(0, 0), o); err == nil {
		r.trace("begins a rewrite at %d: %+v", r.core.Committed(), o)
		r.compacted = r.node.w.now
		r.effects()
	}
}

// askToShed gives up the beginning that is in shards, if all holders confirm now that
// they have theirs (rule R19).
func (r *run) askToShed() {
	n := r.node
	if e, ok := n.w.history[n.master.applied].Volume(r.id); ok {
		r.learn(*e)
	}
	e := r.core.Entry()
	if e.Coding == nil {
		return
	}
	r.coding = true
	answers := map[volume.Holder]server.PartAnswer{r.self: r.part()}
	for _, h := range e.InSync {
		n.carry(h.Node, func() {
			there := n.w.node(h.Node)
			there.after(0, func() {
				if other := there.at(r.id, h); other != nil && other.has(server.AskOf(e, server.PartState)) {
					a := other.part()
					there.carry(n.id, func() { n.after(0, func() { answers[h] = a }) })
				}
			})
		})
	}
	asked := n.w.now
	n.after(dropWait, func() {
		if r.coding = false; !r.over && server.MayShed(e, r.self, answers) == nil && r.core.Entry().Version == e.Version {
			n.w.checkShed(r, e, asked)
			r.takeStep(server.CodingSheds)
			r.effects()
		}
	})
}

// has reports whether a copy has the requested shards.
func (r *run) has(ask server.PartAsk) bool {
	epochs := r.log.Epochs()
	return len(epochs) > 0 && ask.Fits(epochs[len(epochs)-1].Generation, r.log.Coding())
}

// part reports which shards a copy has.
func (r *run) part() server.PartAnswer {
	e := r.core.Entry()
	return server.PartAnswer{Copy: r.self.Copy, Version: e.Version, Epoch: r.core.Epoch(),
		InSync: slices.Contains(e.InSync, r.self) && r.core.Failure() == nil, Shards: r.log.Coding().Here}
}

// reaches reports whether a node can be asked and answer at once.
func (n *node) reaches(there *node) bool {
	w := n.w
	return there.up && !there.dying && there.froze <= w.now && !w.cut[link{n.id, there.id}] && !w.cut[link{there.id, n.id}]
}

// far provides the shards of other nodes, immediately or not at all. Several are requested in
// parallel, so results must not depend on their order.
type far struct {
	n  *node
	id volume.ID
}

// holders returns the copies that may provide shards, by the newest entry that this node
// knows.
func (f far) holders(e volume.Entry) (all []*run) {
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		there := f.n.w.node(h.Node)
		if r := there.at(f.id, h); r != nil && r.self == h && f.n.reaches(there) && r.has(server.AskOf(e, server.PartShard)) {
			all = append(all, r)
		}
	}
	return all
}

func (f far) entry() (e volume.Entry) {
	if r := f.n.running[f.id]; r != nil {
		e = r.core.Entry()
	}
	if j := f.n.joins[f.id]; j != nil && j.entry.Version > e.Version {
		e = j.entry
	}
	return e
}

// Has implements erasure.Far.
func (f far) Has(shard int) bool {
	return f.ReadShard(context.Background(), make([]byte, 1), shard, 0, false) == nil
}

// ReadShard implements erasure.Far.
func (f far) ReadShard(_ context.Context, p []byte, shard int, at int64, check bool) error {
	e := f.entry()
	if e.Coding == nil {
		return volume.ErrUnavailable
	}
	errs := []error{fmt.Errorf("%w: shard %d", volume.ErrUnavailable, shard)}
	for _, r := range f.holders(e) {
		err := r.log.ShardAt(p, shard, at, check)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Rows implements store.Source.
func (f far) Rows(_ context.Context, p []byte, at int64) (int, error) {
	for _, r := range f.holders(f.entry()) {
		if n, err := r.log.SeedRows(p, at); err == nil {
			return n, nil
		}
	}
	return 0, volume.ErrUnavailable
}

// Pace implements store.Source.
func (f far) Pace(context.Context, int) error { return nil }

// making is a copy that is being created from the shards of others.
type making struct {
	copy   volume.Holder
	beside bool         // in the other directory of its node
	entry  volume.Entry // newest entry that names the copy
	due    time.Duration
}

// join starts to create a copy from shards. Because the ledger already has it, only this
// run of the process may create it.
func (n *node) join(e volume.Entry, h volume.Holder, beside bool) {
	j := &making{copy: h, beside: beside, entry: e, due: n.w.now + n.w.between(ms, 60*ms)}
	n.joins[e.Volume] = j
	n.absent(j)[e.Volume] = volume.CopyReport{Volume: e.Volume, Copy: h.Copy, State: volume.CopyHealthy}
}

// absent returns the map in which the copy is recorded as missing.
func (n *node) absent(j *making) map[volume.ID]volume.CopyReport {
	if j.beside {
		return n.missed
	}
	return n.lost
}

// learnJoin passes an entry to the copy that is being created; the entry may no longer
// want it. It reports whether the entry is older than the order, and so means nothing.
func (n *node) learnJoin(e volume.Entry) (old bool) {
	j := n.joins[e.Volume]
	if j == nil || e.Version <= j.entry.Version {
		return j != nil && e.Version < j.entry.Version
	}
	if j.entry = e; e.Coding.Shards(j.copy.Copy) == 0 {
		n.w.trace("%s does not make copy %d of v%d any more", n.id, j.copy.Copy, e.Volume)
		delete(n.joins, e.Volume)
		delete(n.absent(j), e.Volume)
	}
	return false
}

// joinNext creates the copies that are due.
func (n *node) joinNext() {
	for _, id := range slices.Sorted(maps.Keys(n.joins)) {
		if j := n.joins[id]; j.due <= n.w.now && !n.dying {
			n.makeOfShards(id, j)
		}
	}
}

func (n *node) makeOfShards(id volume.ID, j *making) {
	e, from, d := j.entry, far{n, id}, n.disks[id]
	if j.beside {
		d = n.second[id]
	}
	seed, err := store.Seed{}, error(volume.ErrUnavailable)
	for _, r := range from.holders(e) {
		if seed, err = r.log.Seed(); err == nil {
			break
		}
	}
	var fresh *store.Volume
	if err == nil {
		fresh, err = d.store.CreateCoded(context.Background(), id, e.Made(), j.copy.Copy, seed, e.Coding.Shards(j.copy.Copy), from, false)
	}
	switch {
	case n.dying:
	case errors.Is(err, volume.ErrUnavailable) || errors.Is(err, volume.ErrStale):
		n.w.trace("%s waits to make copy %d of v%d of shards: %v", n.id, j.copy.Copy, id, err)
		j.due = n.w.now + joinAgain
		n.absent(j)[id] = volume.CopyReport{Volume: id, Copy: j.copy.Copy, State: volume.CopyHealthy, Stalled: true, Spoiled: errors.Is(err, volume.ErrCorrupt)}
	case err != nil:
		n.w.trace("%s does not make copy %d of v%d: %v", n.id, j.copy.Copy, id, err)
		n.absent(j)[id] = volume.CopyReport{Volume: id, Copy: j.copy.Copy, State: volume.CopyFailed}
		delete(n.joins, id)
	default:
		n.w.trace("%s makes copy %d of v%d of shards", n.id, j.copy.Copy, id)
		delete(n.joins, id)
		delete(n.absent(j), id)
		d.headed()
		r := n.open(fresh, d)
		if j.beside {
			n.beside[id] = r
		} else {
			n.running[id] = r
		}
		r.learn(e)
	}
}
