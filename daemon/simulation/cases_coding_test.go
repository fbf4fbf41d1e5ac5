//go:build !race

package simulation

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/volume"
	"weedd/volume/replica"
	"weedd/volume/vfs"
	"weedd/volume/vfs/faultfs"
)

// quiet creates a volume with some files, ready to be coded, with its primary on a.
func quiet(t *testing.T, nodes int) (*world, volume.ID) {
	t.Helper()
	w, id := calm(t, nodes, 2)
	for key := range volume.Key(12) {
		w.ack(id, "a", 1+key)
		w.client.keys = append(w.client.keys, fileKey{id, 1 + key})
	}
	w.lead.settles = true
	w.lead.wish(id, volume.FormShards)
	return w, id
}

// stage waits until the coding of a volume has reached a stage.
func (w *world) stage(id volume.ID, stage volume.CodingStage) {
	w.until(5*time.Second, "stage "+string(stage), func() bool { c := w.entry(id).Coding; return c != nil && c.Stage == stage })
}

func (w *world) coded(id volume.ID) {
	w.until(5*time.Second, "a volume in shards", func() bool { return w.inShards(id) })
}

// Deletions and overwrites in a volume with shards last, on every holder, and also after
// the volume has left its shards.
func TestAVolumeGoesIntoShardsAndBack(t *testing.T) {
	t.Parallel()
	w, id := quiet(t, 3)
	w.coded(id)
	o := w.copy(id, "a").write(3, del)
	w.until(time.Second, "a deletion", func() bool { return w.acked(id, o) })
	w.ack(id, "a", 4)
	w.coded(id)
	w.survives(id)
	w.lastReads(id)
	w.lead.wish(id, volume.FormPlain)
	w.until(5*time.Second, "a volume without shards", func() bool { return w.entry(id).Coding == nil })
	w.finish(t)
}

// Rule R19: as long as one holder cannot confirm that it has all its shards, no copy
// gives up the beginning. That holder may be away with its disk lost, or have lost a
// single shard.
func TestABeginningStaysUntilAllHaveTheirShards(t *testing.T) {
	t.Parallel()
	for _, lose := range []func(*world, *node){
		func(w *world, c *node) { w.kill("c"); c.disks = map[volume.ID]*disk{} },
		func(w *world, c *node) { w.loseShard(c) },
	} {
		w, id := quiet(t, 3)
		w.stage(id, volume.CodingDone)
		w.lead.settles = false
		lose(w, w.node("c"))
		w.run(time.Second)
		for _, n := range []volume.NodeID{"a", "b"} {
			if w.copy(id, n).disk.head != 0 {
				w.fail("node %s has given up the beginning of the volume", n)
			}
		}
		w.start("c")
		w.finish(t)
	}
}

// Rule R22: another copy gets the lost shard, and the volume is complete again.
func TestALostShardIsMadeForAnotherCopy(t *testing.T) {
	t.Parallel()
	w, id := quiet(t, 4)
	w.coded(id)
	before := w.entry(id)
	c := w.node(before.InSync[len(before.InSync)-1].Node)
	w.loseShard(c)
	w.until(5*time.Second, "another entry", func() bool { return w.entry(id).Version > before.Version })
	w.coded(id)
	w.survives(id)
	w.finish(t)
}

// If a node dies at any moment while a volume is coded into shards and back, nothing is
// lost, and the work continues.
func TestANodeDiesWhileAVolumeIsCoded(t *testing.T) {
	t.Parallel()
	for at, died := 1, true; died; at += 5 {
		w, id := quiet(t, 3)
		a := w.node([]volume.NodeID{"a", "b", "c"}[at%3])
		a.dieIn = at
		w.until(10*time.Second, "a volume in shards, or kept out of them", func() bool {
			e := w.entry(id)
			return w.inShards(id) || e.Coding == nil && e.Form == ""
		})
		w.lead.wish(id, volume.FormPlain)
		w.until(10*time.Second, "a volume without shards", func() bool { return w.entry(id).Coding == nil })
		died = a.dieIn == 0
		w.finish(t)
	}
}

// rewritten waits until a volume has left its shards for the next generation, and no shard
// is left on any disk, or set aside.
func (w *world) rewritten(id volume.ID) {
	w.until(10*time.Second, "a rewritten volume", func() bool { return w.entry(id).Generation == 1 && w.isWhole(id) })
	w.noStrays()
	for _, n := range w.nodes {
		d := n.disks[id]
		if d == nil || d.store == nil || !n.up {
			continue
		}
		names, _ := d.fs.ReadDir(dataDir)
		if slices.ContainsFunc(names, func(name string) bool { return strings.Contains(name, ".ec") || name == "aside" }) {
			w.fail("node %s still has %v", n.id, names)
		}
	}
}

// Rule R23: a deletion holds, in whichever phase of a rewrite it is acknowledged.
func TestDeletionsDuringARewriteHold(t *testing.T) {
	t.Parallel()
	w, id := quiet(t, 3)
	w.coded(id)
	r, deleted := w.primary(id), 0
	order := volume.Rewrite{Copies: []volume.Holder{r.self, without(w.entry(id).InSync, r.self)[0]}}
	w.until(5*time.Second, "a rewrite beside deletions", func() bool {
		if r.core.Writable() != nil || w.entry(id).Coding == nil {
			return w.entry(id).Coding == nil
		}
		r.rewrite(order)
		if doing, _ := r.core.Compacting(); doing != "" && deleted < 8 {
			deleted++
			o := r.write(volume.Key(deleted), del)
			w.until(time.Second, "a deletion", func() bool { return w.acked(id, o) })
		}
		return false
	})
	w.rewritten(id)
	if left := len(w.truths[id].files()); deleted == 0 || left != 12-deleted {
		w.fail("%d files are left after %d deletions", left, deleted)
	}
	w.finish(t)
}

// Rule R23: the shards stay unless all copies that the replication requires have the new files.
func TestARewriteIntoTooFewCopiesIsRefused(t *testing.T) {
	t.Parallel()
	w, id := quiet(t, 3)
	w.coded(id)
	r := w.primary(id)
	r.rewrite(volume.Rewrite{Copies: []volume.Holder{r.self}})
	w.run(time.Second)
	w.coded(id)
	w.survives(id)
	w.finish(t)
}

// If a node dies at any moment of a rewrite, the volume has either its shards or the new files.
func TestANodeDiesAtEachOperationOfARewrite(t *testing.T) {
	t.Parallel()
	for at, died := 1, true; died; at += 3 {
		w, id := quiet(t, 3)
		w.coded(id)
		a := w.node(w.entry(id).Primary)
		a.dieIn = at
		w.until(10*time.Second, "a rewritten volume", func() bool {
			if e := w.entry(id); e.Coding != nil && w.primary(id) != nil {
				w.rewrite(id)
			}
			return w.entry(id).Coding == nil
		})
		w.run(100 * ms)
		died = a.dieIn == 0
		w.finish(t)
	}
}

// Rule R22: a shard cannot be rebuilt from one that fails its checksum, so the volume is
// rewritten. The bad byte touches only deleted files, which is all that truth can follow.
func TestDamagedShardsAndALostHostEndInARewrite(t *testing.T) {
	t.Parallel()
	w, id := quiet(t, 3)
	w.coded(id)
	const at = 100
	records(w.truths[id].log, replica.Origin, func(r record, from, end int64) {
		for off := int64(at); off < 4*smallBlock; off += smallBlock {
			if from <= off && off < end {
				o := w.primary(id).write(r.key, del)
				w.until(time.Second, "a deletion", func() bool { return w.acked(id, o) })
			}
		}
	})
	e := w.entry(id)
	keeper := func(shard int) volume.NodeID {
		return e.InSync[slices.IndexFunc(e.InSync, func(h volume.Holder) bool { return e.Coding.Shards(h.Copy)>>shard&1 == 1 })].Node
	}
	bad, gone := w.node(keeper(0)), w.node(keeper(1))
	w.kill(bad.id)
	d := bad.disks[id]
	shard, _ := d.fs.Look(d.path(".ec00"))
	shard = slices.Clone(shard)
	shard[at] ^= 1
	w.truths[id].cut.all[0][at] ^= 1 // so that checkShards expects it
	d.change(func(fs *faultfs.FS) error { return vfs.Replace(fs, d.path(".ec00"), shard) })
	w.start(bad.id)
	w.coded(id)
	w.kill(gone.id)
	gone.disks, gone.mishap = map[volume.ID]*disk{}, w.now
	w.start(gone.id)
	w.rewritten(id)
	w.finish(t)
}
