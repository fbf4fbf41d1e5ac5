package copysim

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store"
)

// client writes, overwrites, deletes and reads through any node that believes that it
// is the primary.
type client struct {
	w        *world
	ops      uint32
	keys     []fileKey
	failNext map[volume.NodeID]bool // the next fsync there fails
	stop     bool
}

type fileKey struct {
	volume volume.ID
	key    volume.Key
}

// op is a write or delete. It waits at the copy that appended it.
type op struct {
	id    uint32
	key   volume.Key
	kind  byte
	end   int64
	began time.Duration

	more       int // bytes in the file
	record     []byte
	generation uint32 // of the log it was appended to
}

// read is a read that waits until the copy is sure that it is still the primary, and that
// the data for the response is committed (rule R12).
type read struct {
	need    int64
	shows   record // result; zero for none
	barrier uint64
	began   time.Duration
	done    func()
}

// act starts one random operation.
func (c *client) act() {
	w := c.w
	if c.stop {
		return
	}
	f := fileKey{w.anyVolume(), volume.Key(1 + len(c.keys))}
	kind := put
	switch n := w.rng.IntN(10); {
	case n < 4 || len(c.keys) == 0:
		c.keys = append(c.keys, f)
	case n < 6:
		f = c.anyKey()
	case n < 7:
		f, kind = c.anyKey(), del
	default:
		f = c.anyKey()
		if n := w.nodes[w.rng.IntN(len(w.nodes))]; n.running[f.volume] != nil && n.froze <= w.now {
			n.running[f.volume].get(f.key)
		}
		if r := c.anyPrimary(f.volume); r != nil {
			r.read(f.key)
		}
		return
	}
	if r := c.anyPrimary(f.volume); r != nil {
		r.write(f.key, kind)
	}
}

// anyKey prefers recent keys, so that operations collide.
func (c *client) anyKey() fileKey {
	n := len(c.keys)
	return c.keys[n-1-c.w.rng.IntN(min(n, 12))]
}

// anyPrimary returns a random copy among those that believe that they lead; there may be
// several.
func (c *client) anyPrimary(id volume.ID) *run {
	var all []*run
	for _, n := range c.w.nodes {
		if r := n.running[id]; r != nil && n.froze <= c.w.now && r.core.Leading() {
			all = append(all, r)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return all[c.w.rng.IntN(len(all))]
}

// write appends a record, if this copy may, and fsyncs it. The outcome of the operation
// is known once the world has acknowledged it.
func (r *run) write(key volume.Key, kind byte) *op {
	c := r.node.w.client
	c.ops++
	o := &op{id: c.ops, key: key, kind: kind, more: r.node.w.rng.IntN(100), began: r.node.w.now}
	r.enqueue(job{
		func() bool {
			return r.core.Writable() == nil && r.append(o)
		},
		func() bool {
			durable, err := r.log.Sync()
			if r.failed(err) {
				return false
			}
			r.core.Synced(durable)
			return true
		},
	})
	return o
}

// append appends the record of o.
func (r *run) append(o *op) bool {
	n := r.node
	o.record = record{o.key, o.id, o.kind}.encode(o.more, r.log.NextAppendTime(n.now()))
	if err := r.extend(o.record); r.failed(err) {
		if r.log.Failed() == nil {
			n.w.fail("%s does not append: %v", r, err)
		}
		return false
	}
	o.end, o.generation = r.log.End(), r.core.Generation()
	r.core.Appended(o.end)
	r.writes = append(r.writes, o)
	return true
}

// read looks a key up in the log, including pending records, as the writer does for its
// decisions. It returns nil if that cannot be answered now.
func (r *run) read(key volume.Key) *read {
	if !r.core.Leading() {
		return nil
	}
	row, ok := r.log.Latest(key)
	need := int64(0)
	if ok {
		need = row.End()
	}
	rec, ok := r.found(key, row, ok)
	if !ok {
		return nil
	}
	known := r.node.w.truths[r.id].known[key]
	q := r.confirm(need, func() { r.answered(key, known, rec) })
	q.shows = rec
	return q
}

// confirm calls done once it is sure that this copy still led after the call, and that
// need is committed.
func (r *run) confirm(need int64, done func()) *read {
	q := &read{need: need, barrier: r.core.Barrier(), began: r.node.w.now, done: done}
	r.reads = append(r.reads, q)
	r.effects()
	return q
}

// answered passes the result to the client, unless the process died during the read.
func (r *run) answered(key volume.Key, known int, shows record) {
	if !r.node.dying {
		r.node.w.answered(r.id, key, known, shows)
	}
}

// found returns the record for a row of the index, zero for none. It returns false if the
// process died meanwhile.
func (r *run) found(key volume.Key, row store.Row, ok bool) (record, bool) {
	if !ok || row.Deleted() {
		return record{}, true
	}
	n, err := r.log.Read(row)
	return r.content(key, n, err)
}

// content returns the record that a client gets from a file.
func (r *run) content(key volume.Key, n *needle.Needle, err error) (record, bool) {
	switch {
	case r.node.dying:
		return record{}, false
	case errors.Is(err, volume.ErrNotFound):
		return record{}, true
	case err != nil:
		r.node.w.fail("%s: read key %d: %v", r, key, err)
		return record{}, false
	}
	defer n.Release()
	return record{key, binary.BigEndian.Uint32(n.Data), put}, true
}

// get reads a file through any copy, as clients do. Published data is returned at once.
// It may be outdated if the copy is cut off, but never if the copy is primary. A missing
// file is reported only if the copy has everything acknowledged.
func (r *run) get(key volume.Key) {
	w, known := r.node.w, r.node.w.truths[r.id].known[key]
	newest, ok := r.log.Latest(key)
	pending := r.core.PeerHasMore() || ok && newest.Pending && (!r.core.Leading() || r.core.Committed() < r.core.EpochStartOffset())
	rec, ok := r.published(key)
	if !ok {
		return
	}
	if rec.kind == put && !pending {
		if r.core.Leading() && r.core.Epoch() == w.entry(r.id).Epoch && (r.core.Compared() || !r.disk.restored) {
			r.answered(key, known, rec)
		}
		return
	}
	r.catchUp(func() {
		if rec, ok := r.published(key); ok {
			r.answered(key, known, rec)
		}
	})
}

// published returns the key's record that the log shows, like found.
func (r *run) published(key volume.Key) (record, bool) {
	n, err := r.log.Get(key, cookie(key), r.node.now(), false)
	return r.content(key, n, err)
}

// catchUp calls done once everything acknowledged before the call is committed here, as
// the primary confirms.
func (r *run) catchUp(done func()) {
	e, epoch := r.core.Entry(), r.core.Epoch()
	if r.core.Leading() {
		r.confirm(r.core.EpochStartOffset(), done)
		return
	}
	if _, ok := r.core.Following(); !ok || !slices.Contains(e.InSync, r.self) {
		return
	}
	there := r.node.w.node(e.Primary)
	r.node.carry(e.Primary, func() {
		there.after(0, func() {
			if p := there.running[r.id]; p != nil && p.core.Leading() && p.core.Epoch() == epoch && slices.Contains(p.core.Entry().InSync, r.self) {
				p.confirm(p.core.EpochStartOffset(), func() { p.tell(r, epoch, done) })
			}
		})
	})
}

// tell sends the committed length to a copy that asked for it, unless its epoch has
// ended.
func (r *run) tell(to *run, epoch volume.Epoch, done func()) {
	committed := r.core.Committed()
	if r.core.Epoch() != epoch {
		return
	}
	r.node.carry(to.node.id, func() {
		to.node.after(0, func() {
			if to.node.running[to.id] != to {
				return
			}
			if _, ok := to.core.Following(); !ok || to.core.Epoch() != epoch {
				return
			}
			to.core.LearnCommitted(committed)
			to.effects()
			if to.core.Committed() >= committed {
				done()
			}
		})
	})
}

// wake answers the requests that can be answered now.
func (r *run) wake() {
	if r.node.dying {
		return
	}
	w, committed := r.node.w, r.core.Committed()
	w.checkCopy(r.node, r.id, r)
	for len(r.writes) > 0 && r.writes[0].end <= committed {
		w.acknowledged(r.id, r.writes[0])
		r.writes = r.writes[1:]
	}
	r.reads = slices.DeleteFunc(r.reads, func(q *read) bool {
		if q.need > committed || !r.core.Confirmed(q.barrier) {
			return false
		}
		q.done()
		return true
	})
}

// expire gives up requests that have waited too long. Their outcome stays unknown.
func (r *run) expire() {
	late := func(began time.Duration) bool { return r.node.w.now-began > giveUp }
	r.writes = slices.DeleteFunc(r.writes, func(o *op) bool { return late(o.began) })
	r.reads = slices.DeleteFunc(r.reads, func(q *read) bool { return late(q.began) })
}
