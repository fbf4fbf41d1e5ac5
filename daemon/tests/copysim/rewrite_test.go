package copysim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"weedd/volume"
)

// A Core knows of shards only from the entry: they change how many copies a write needs (rule
// R20), and make a compaction a rewrite (rule R23). So here they exist only in the entry, and
// every copy stays whole.

// code puts a volume into shards, if the catalog allows it.
func (w *world) code(id volume.ID) {
	if e := w.entry(id); w.client.stop || e.Coding != nil || e.State != volume.StateOpen && e.State != volume.StateFull {
		return
	}
	err := w.decide(id, volume.Holder{}, func(e *volume.Entry) { e.State = volume.StateFull })
	for _, stage := range []volume.CodingStage{volume.CodingBegun, volume.CodingDone} {
		if err == nil {
			err = w.decide(id, volume.Holder{}, func(e *volume.Entry) { e.Coding = &volume.Coding{Stage: stage, End: 1, Data: 2, Parity: 1} })
		}
	}
}

// withShards gives all shards to every copy of e, so that the catalog lets any copy come and go.
func withShards(e volume.Entry) volume.Entry {
	if e.Coding != nil {
		c := *e.Coding
		c.Parts = nil
		for _, h := range slices.Concat(e.InSync, e.Joining) {
			c.Parts = append(c.Parts, volume.Part{Copy: h.Copy, Shards: c.All()})
		}
		e.Coding = &c
	}
	return e
}

// wanted returns how many copies a volume should have. One in shards has a copy that a rewrite
// leaves out.
func wanted(e volume.Entry) int {
	if e.Coding != nil {
		return e.Spec.Placement.Copies() + 1
	}
	return e.Spec.Placement.Copies()
}

// rewrite starts a rewrite into this copy and some others, if this copy may.
func (r *run) rewrite(others ...volume.Holder) bool {
	return r.began(r.core.Rewrite(time.Unix(0, 0), volume.Rewrite{Copies: append(others, r.self)}))
}

// anyCopies picks other copies in sync for a rewrite. Sometimes they are too few; the rules must
// hold anyway.
func (r *run) anyCopies() []volume.Holder {
	w, e := r.node.w, r.core.Entry()
	others := without(e.InSync, r.self)
	w.rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	if w.chance(0.1) {
		return others[:w.rng.IntN(len(others)+1)]
	}
	return others[:min(e.Wholes()-1, len(others))]
}

// leaveShards rewrites a volume until it is no longer in shards.
func (w *world) leaveShards(id volume.ID) {
	w.until(30*time.Second, fmt.Sprintf("volume %d without shards", id), func() bool {
		if r := w.primary(id); r != nil && r.core.Entry().Coding != nil {
			r.compact()
		}
		return w.entry(id).Coding == nil || w.hopeless(id)
	})
}

// inShards returns a volume of two copies that is in shards on a, b and c, with the files 1 to 12.
func inShards(t *testing.T) (*world, volume.ID) {
	t.Helper()
	w, id := calm(t, 3, 2)
	for key := range volume.Key(12) {
		w.ack(id, "a", 1+key)
		w.client.keys = append(w.client.keys, fileKey{id, 1 + key})
	}
	w.code(id)
	w.lead.plans = true
	w.until(time.Second, "three copies in sync", func() bool {
		e := w.entry(id)
		return e.Coding != nil && len(e.InSync) == 3 && w.isEqual(e) && w.copy(id, "a").core.Epoch() == e.Epoch
	})
	w.run(50 * ms) // the streams of the new epoch are attached
	w.report(t)
	return w, id
}

// Rule R23: a deletion holds, in whichever phase of a rewrite it is acknowledged.
func TestDeletionsDuringARewriteHold(t *testing.T) {
	t.Parallel()
	w, id := inShards(t)
	a, b, deleted := w.copy(id, "a"), w.copy(id, "b"), 0
	w.until(5*time.Second, "a rewrite beside deletions", func() bool {
		if a.core.Writable() != nil || w.entry(id).Coding == nil {
			return w.entry(id).Coding == nil
		}
		a.rewrite(b.self)
		if doing, _ := a.core.CompactionStatus(); doing != "" && deleted < 8 {
			deleted++
			o := a.write(volume.Key(deleted), del)
			w.until(time.Second, "a deletion", func() bool { return w.acked(id, o) })
		}
		return false
	})
	if e := w.entry(id); !slices.Equal(e.InSync, []volume.Holder{a.self, b.self}) {
		w.fail("only the copies with new files may stay: %s", show(e))
	}
	if left := len(w.truths[id].files()); deleted == 0 || left != 12-deleted {
		w.fail("%d files are left after %d deletions", left, deleted)
	}
	w.finish(t)
}

// Rule R23: the shards stay unless all copies that the replication requires have the new files.
func TestARewriteIntoTooFewCopiesIsRefused(t *testing.T) {
	t.Parallel()
	w, id := inShards(t)
	if !w.copy(id, "a").rewrite() {
		t.Fatal("the rewrite does not start")
	}
	w.run(time.Second)
	w.generation(id, 0)
	w.finish(t)
}
