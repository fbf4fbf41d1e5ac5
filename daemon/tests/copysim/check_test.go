package copysim

import (
	"bytes"

	"weedd/volume"
	"weedd/volume/replica"
)

// truth is the part of a volume's content that was ever reported as committed. It
// only grows.
type truth struct {
	generation uint32
	log        []byte            // of the current generation; the super block is not compared
	past       map[uint32][]byte // final logs of earlier generations
	acked      int64             // everything before is acknowledged, or precedes something acknowledged
	acks       map[place]uint32

	// Records are identified by the order in which they were committed, because offsets
	// change with the generation.
	order     map[uint32]int       // of an operation
	ends      map[uint32]int64     // of the operation's record in log
	known     map[volume.Key]int   // newest record of a key known to a client
	deletions map[volume.Key][]int // of a key

	frozen frozen
}

// place is the end of a record in the log of a generation.
type place struct {
	generation uint32
	end        int64
}

func newTruth() *truth {
	return &truth{log: make([]byte, replica.FirstRecordOffset), past: map[uint32][]byte{}, acked: replica.FirstRecordOffset, acks: map[place]uint32{},
		order: map[uint32]int{}, ends: map[uint32]int64{}, known: map[volume.Key]int{}, deletions: map[volume.Key][]int{}}
}

// of returns the log of a generation, nil if there is none yet.
func (t *truth) of(generation uint32) []byte {
	if generation == t.generation {
		return t.log
	}
	return t.past[generation]
}

// files returns the newest records of all files that are not deleted.
func (t *truth) files() map[volume.Key]record {
	files := map[volume.Key]record{}
	records(t.log, replica.FirstRecordOffset, func(r record, _, _ int64) {
		files[r.key] = r
		if r.kind == del {
			delete(files, r.key)
		}
	})
	return files
}

// agrees returns how many bytes of d's visible data match the truth, and how many would
// after any crash.
func (t *truth) agrees(d *disk) (seen, durable int64) {
	s, sure := d.data()
	log := t.of(d.generation())
	same := func(n *int64, dat []byte) int64 {
		end := int64(min(len(dat), len(log)))
		*n = max(*n, replica.FirstRecordOffset)
		if *n < end && bytes.Equal(dat[*n:end], log[*n:end]) {
			*n = end
		}
		for *n < end && dat[*n] == log[*n] {
			*n++
		}
		return min(*n, int64(len(dat)))
	}
	return same(&d.agreed, s), same(&d.kept, sure)
}

// has returns how much of the truth the copy on d durably has and claims. It looks at the
// new files if e refers to those.
func (t *truth) has(d *disk, e *volume.Entry) int64 {
	if d.generation() == t.generation {
		_, durable := t.agrees(d)
		return min(durable, d.claimed())
	}
	c, dat, ok := d.prepared()
	if d.generation()+1 != t.generation || !ok || c.Epoch+1 != e.Compacted || len(dat) > len(t.log) || !sameRecords(dat, t.log[:len(dat)]) {
		return 0
	}
	return int64(len(dat))
}

// claimed returns how many bytes the copy claims to be durable: now, or when it is
// opened.
func (d *disk) claimed() int64 {
	if r := d.node.running[d.id]; r != nil && r.disk == d {
		return r.core.Durable()
	}
	return d.volume().Durable()
}

// append adds records as committed.
func (t *truth) append(b []byte) {
	from := int64(len(t.log))
	records(b, 0, func(r record, _, end int64) {
		t.order[r.op], t.ends[r.op] = len(t.order)+1, from+end
		if r.kind == del {
			t.deletions[r.key] = append(t.deletions[r.key], t.order[r.op])
		}
	})
	t.log = append(t.log, b...)
}

// compacted is called when the masters have decided that e has new files. Every copy in
// sync must have them, and they must hold everything ever committed.
func (w *world) compacted(e *volume.Entry) {
	t := w.truths[e.Volume]
	var what []byte
	for _, h := range e.InSync {
		d := w.disk(e.Volume, h)
		if !d.holds(h.Copy) || d.spoiled {
			continue
		}
		c, dat, ok := d.prepared()
		if d.generation() != t.generation || !ok || c.Epoch+1 != e.Epoch || c.Generation != e.Generation {
			w.fail("R13: generation %d of volume %d is decided, and copy %d on node %s, of generation %d, has these files ready: %+v, %v", e.Generation, e.Volume, h.Copy, h.Node, d.generation(), c, ok)
			return
		}
		what = dat
		if log := compacted(t.log, c.At); !sameRecords(dat, log) {
			w.fail("R13: copy %d on node %s has %d bytes ready for generation %d of volume %d; they should be %d", h.Copy, h.Node, len(dat), e.Generation, e.Volume, len(log))
			return
		}
	}
	if what == nil {
		return // no copy is left, and none can lead
	}
	w.compactions++
	t.past[t.generation] = t.log
	t.generation, t.log, t.acked = e.Generation, bytes.Clone(what), int64(len(what))
	clear(t.ends)
	records(what, replica.FirstRecordOffset, func(r record, _, end int64) { t.ends[r.op] = end })
}

// check verifies all rules after an event.
func (w *world) check() {
	for _, e := range w.catalog().Volumes() {
		for _, n := range w.nodes {
			if r := n.running[e.Volume]; r != nil {
				w.checkCopy(n, e.Volume, r)
			}
		}
		w.checkInSync(e)
	}
}

// checkCopy checks a running copy: what it takes for committed must be so everywhere, and
// it must not claim more than it has.
func (w *world) checkCopy(n *node, id volume.ID, r *run) {
	t, committed := w.truths[id], r.core.Committed()
	if r.disk.overruled {
		return
	}
	seen, sure := r.disk.data()
	if st := r.core.Durable(); st > int64(len(sure)) && st > replica.FirstRecordOffset {
		w.fail("R5: node %s claims %d bytes of volume %d durable, and %d are", n.id, st, id, len(sure))
		return
	}
	if len(seen) > replica.FirstRecordOffset && len(r.core.Epochs()) == 0 {
		w.fail("R11: node %s has %d bytes of generation %d of volume %d and no epoch that they belong to", n.id, len(seen), r.disk.generation(), id)
		return
	}
	if committed > int64(len(seen)) {
		w.fail("R11: node %s cut volume %d to %d, below %d committed", n.id, id, len(seen), committed)
		return
	}
	if g := r.disk.generation(); g != t.generation {
		if log := t.of(g); committed > replica.FirstRecordOffset && committed > int64(len(log)) {
			w.fail("R13: node %s has committed %d bytes of generation %d of volume %d, which is at generation %d", n.id, committed, g, id, t.generation)
			return
		}
	} else if from := int64(len(t.log)); committed > from {
		if !sameRecords(t.log, seen[:from]) {
			w.fail("R12: node %s committed %d bytes of volume %d on top of others than the truth", n.id, committed, id)
			return
		}
		t.append(seen[from:committed])
	}
	if at, _ := t.agrees(r.disk); at < committed {
		w.fail("node %s has other committed bytes of volume %d at offset %d (of %d) than were committed before", n.id, id, at, committed)
	}
}

// checkInSync checks all candidates for the next primary: every copy in sync by the
// newest entry has everything acknowledged. A copy whose disk is gone cannot lead.
func (w *world) checkInSync(e *volume.Entry) {
	t := w.truths[e.Volume]
	for _, h := range e.InSync {
		n := w.node(h.Node)
		if !n.ledger.WasCreated(e.Volume, h.Copy) && e.State != volume.StateNew && !n.restored {
			w.fail("R6: copy %d on node %s counts as in sync at epoch %d of volume %d and was never made", h.Copy, h.Node, e.Epoch, e.Volume)
			return
		}
		d := w.disk(e.Volume, h)
		if !d.holds(h.Copy) || d.spoiled || d.overruled || d.humble && d.volume().Failed() != nil {
			continue
		}
		has := t.has(d, e)
		d.restored = d.restored && has < t.acked
		if has < t.acked && !d.restored {
			w.fail("R7: copy %d on node %s is in sync at epoch %d of volume %d with %d durable bytes, and %d are acknowledged",
				h.Copy, h.Node, e.Epoch, e.Volume, has, t.acked)
			return
		}
	}
}

// acknowledged records that a client was told that its operation succeeded.
func (w *world) acknowledged(id volume.ID, o *op) {
	t := w.truths[id]
	w.acks++
	w.still(id, o)
	at := place{o.generation, o.end}
	if other, ok := t.acks[at]; ok && other != o.id {
		w.fail("R8: operations %d and %d of volume %d are both acknowledged up to offset %d", other, o.id, id, o.end)
		return
	}
	t.acks[at] = o.id
	if o.generation == t.generation {
		t.acked = max(t.acked, o.end)
	}
	t.known[o.key] = max(t.known[o.key], t.order[o.id])
	if log := t.of(o.generation); o.end > int64(len(log)) || !bytes.HasSuffix(log[:o.end], o.record) {
		w.fail("R12: operation %d of volume %d was acknowledged up to offset %d without being committed", o.id, id, o.end)
	}
}

// answered records that a client read a file, or was told that there is none. began is
// the order of the newest record of the key that clients knew when they asked.
func (w *world) answered(id volume.ID, key volume.Key, began int, shows record) {
	t := w.truths[id]
	if shows.kind != put {
		w.denied(id, key, began)
		return
	}
	shown, committed := t.order[shows.op]
	if !committed {
		w.fail("R12: a read of key %d of volume %d shows a record that is not committed", key, id)
		return
	}
	if shown < began {
		w.fail("R12: a read of key %d of volume %d shows record %d; record %d was acknowledged before", key, id, shown, began)
		return
	}
	t.known[key] = max(t.known[key], shown)
	t.acked = max(t.acked, t.ends[shows.op]) // it was shown, so it must last
}

// denied records that a client was told that there is no file. As far as clients know, it
// must never have been written, or be deleted.
func (w *world) denied(id volume.ID, key volume.Key, began int) {
	t := w.truths[id]
	if began == 0 {
		return
	}
	for _, at := range t.deletions[key] {
		if at >= began {
			t.known[key] = max(t.known[key], at)
			return
		}
	}
	w.fail("R12: a read of key %d of volume %d shows nothing; record %d was acknowledged before, and no later one deletes it", key, id, began)
}
