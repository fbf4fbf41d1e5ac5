//go:build !race

package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/replica"
	"weedd/volume/vfs/faultfs"
)

// shards are the shards of the first bytes of a log.
type shards struct {
	generation   uint32
	end          int64
	data, parity int
	all          [][]byte // without the super block, which is not compared
}

// shards computes the correct shards of the committed data.
func (t *truth) shards(generation uint32, end int64, data, parity int) ([][]byte, error) {
	want := shards{generation: generation, end: end, data: data, parity: parity}
	if s := t.cut; s.generation == want.generation && s.end == want.end && s.data == data && s.parity == parity {
		return s.all, nil
	}
	log := t.of(generation)
	if end > int64(len(log)) {
		return nil, fmt.Errorf("%d bytes are in shards, and %d are committed", end, len(log))
	}
	log = append(make([]byte, replica.Origin), log[replica.Origin:end]...)
	e, err := erasure.NewEncoder(bytes.NewReader(log), erasure.Layout{Data: data, Parity: parity, Size: end, Small: smallBlock})
	if err != nil {
		return nil, err
	}
	want.all = make([][]byte, data+parity)
	_, err = e.Encode(func(_ int64, pieces [][]byte) error {
		for i, p := range pieces {
			want.all[i] = append(want.all[i], p...)
		}
		return nil
	})
	t.cut = want
	return want.all, err
}

// checkShards compares the shards that a copy claims to have durably with the committed
// data (rule R17).
func (w *world) checkShards(d *disk) {
	v, t := d.volume(), w.truths[d.id]
	if v == nil || v.Foreign() || d.spoiled || t == nil || d.node.dying {
		return
	}
	st := v.Coding()
	if st.End == 0 {
		return
	}
	revision := v.Stats().Revision
	want, err := t.shards(uint32(revision), st.End, st.Data, st.Parity)
	for i := range want {
		_, has := d.fs.Look(d.path(fmt.Sprintf(".ec%02d", i)))
		if err == nil && st.Here>>i&1 == 1 && (len(has) != len(want[i]) || !bytes.Equal(has[replica.Origin:], want[i][replica.Origin:])) {
			err = fmt.Errorf("shard %d is another one", i)
		}
	}
	if err != nil {
		w.fail("R17: copy %s of volume %d on node %s, with %+v: %v", v.CopyID(), d.id, d.node.id, st, err)
	}
}

// lost records the shards that a disk has lost.
type lost struct {
	copy   volume.CopyID
	end    int64
	shards uint32
}

// loseShard deletes a shard of a copy that has the beginning only in shards.
func (w *world) loseShard(n *node) {
	for _, id := range slices.Sorted(maps.Keys(n.disks)) {
		d := n.disks[id]
		if v := d.volume(); d.head > 0 && v.Coding().Here != 0 && w.spare(n) {
			if n.up {
				n.crash()
				w.after(w.between(10*ms, 600*ms), n.revive)
			}
			n.mishap = w.now
			shard := bits.TrailingZeros32(v.Coding().Here)
			d.lost = lost{v.CopyID(), d.head, d.lost.shards | 1<<shard}
			w.trace("%s loses shard %d of copy %d of v%d", n.id, shard, v.CopyID(), id)
			d.change(func(fs *faultfs.FS) error {
				return errors.Join(fs.Remove(d.path(fmt.Sprintf(".ec%02d", shard))), fs.SyncDir(dataDir))
			})
			return
		}
	}
}

// remember makes sure that a copy never has a shard again that it has lost (rule R22).
func (d *disk) remember() {
	v := d.volume()
	if v == nil || v.Foreign() || v.CopyID() != d.lost.copy || v.Coding().End != d.lost.end {
		d.lost = lost{}
		return
	}
	d.lost.shards &= v.Coding().Keep // otherwise another copy has it, and may give it back
	if again := v.Coding().Here & d.lost.shards; again != 0 {
		d.node.w.fail("R22: copy %d of volume %d on node %s has the shards %v again", d.lost.copy, d.id, d.node.id, volume.ShardNames(again))
	}
}

// readable reports whether the coded data of a volume can be read, even without one node
// and the failed copies, which are replaced. It can be read from a copy that has it
// complete and will keep it, or from the shards of the copies that the entry names.
func (w *world) readable(e *volume.Entry, without *node) bool {
	if e.Coding == nil {
		return true
	}
	here := uint32(0)
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		d := w.disk(e.Volume, h)
		if !d.holds(h.Copy) || without != nil && (h.Node == without.id || d.volume().Failed() != nil) {
			continue
		}
		if d.head == 0 && e.Coding.Keeps(h.Copy) && d.volume().Durable() >= e.Coding.End {
			return true
		}
		if st := d.volume().Coding(); st.End == e.Coding.End {
			here |= st.Here
		}
	}
	return bits.OnesCount32(here) >= e.Coding.Data
}

// checkBeginning checks that the beginning of a volume exists: in enough shards, or
// complete on every copy in sync if there are none (rule R23).
func (w *world) checkBeginning(e *volume.Entry) {
	if e.Coding != nil {
		if !w.readable(e, nil) {
			w.fail("R19: the first %d bytes of volume %d cannot be read any more: %s", e.Coding.End, e.Volume, show(*e))
		}
		return
	}
	for _, h := range e.InSync {
		if d := w.disk(e.Volume, h); d.holds(h.Copy) && d.head > 0 && d.generation() == e.Generation { // else it has the files of a rewrite ready, see checkInSync
			w.fail("R23: volume %d is in shards no more, and copy %d on node %s lacks its first %d bytes: %s", e.Volume, h.Copy, h.Node, d.head, show(*e))
			return
		}
	}
}

// checkShed checks a copy that is about to give up its beginning by e. All others must
// have their shards, except those that have lost their disk, or a copy, since they were
// asked.
func (w *world) checkShed(r *run, e volume.Entry, asked time.Duration) {
	w.sheds++
	if now := w.entry(r.id); now.Coding == nil {
		return // it has left its shards since: the copies that stay have it complete, see checkBeginning
	}
	for _, h := range e.InSync {
		there, d := w.node(h.Node), w.disk(r.id, h)
		if gave := there.gave[r.id]; there.mishap >= asked || gave > 0 && gave >= asked {
			continue
		}
		if part := e.Coding.Shards(h.Copy); part == 0 || !d.holds(h.Copy) || d.volume().Coding().Here&part != part {
			w.fail("R19: %s gives up its first %d bytes, and copy %d on node %s has not the shards %v", r, e.Coding.End, h.Copy, h.Node, volume.ShardNames(part))
			return
		}
	}
}

// counts notes volumes that are in shards.
func (t *truth) counts(w *world, e *volume.Entry) {
	done := e.Coding != nil && e.Coding.Stage == volume.CodingDone
	if done && !t.coded {
		w.codings++
	}
	if e.Coding == nil && t.shared > 0 && e.Generation > t.generation {
		w.checkRewrite(e, t.shared)
	}
	if t.coded, t.shared = done, 0; e.Coding != nil {
		t.shared = e.Wholes()
	}
}

// checkRewrite checks a decision that replaces shards by new files (rule R23).
func (w *world) checkRewrite(e *volume.Entry, need int) {
	if w.rewrites++; len(e.InSync) < min(need, e.Wholes()) {
		w.fail("R23: volume %d has left its shards with too few copies: %s", e.Volume, show(*e))
	}
}

// wish is what an operator says now and then: that a volume is to be in shards, or not.
func (w *world) wish() {
	id := w.anyVolume()
	e := w.entry(id)
	switch {
	case w.client.stop || e.State == volume.StateNew:
	case e.Coding == nil && w.chance(0.7):
		w.lead.wish(id, volume.FormShards)
	case w.chance(0.3):
		w.lead.wish(id, volume.FormPlain)
	case e.Coding != nil:
		w.rewrite(id)
	}
}

// leaveShards waits until a volume has all its shards, reads it while a host is away, and
// has it return to copies.
func (w *world) leaveShards(id volume.ID) {
	staying := func() bool {
		c := w.entry(id).Coding
		return c != nil && c.Stage != volume.CodingPlain && !w.hopeless(id)
	}
	w.until(30*time.Second, fmt.Sprintf("volume %d with all its shards", id), func() bool { return w.inShards(id) || !staying() })
	if w.broken == nil && staying() {
		w.survives(id)
	}
	w.lead.wish(id, volume.FormPlain)
	w.until(30*time.Second, fmt.Sprintf("volume %d without shards", id), func() bool { return w.entry(id).Coding == nil || w.hopeless(id) })
}

// inShards reports whether a volume is in shards and no copy has its beginning complete.
func (w *world) inShards(id volume.ID) bool {
	e := w.entry(id)
	if e.Coding == nil || e.Coding.Stage != volume.CodingDone || !w.isEqual(e) {
		return false
	}
	for _, h := range e.InSync {
		if r := w.node(h.Node).running[id]; r.disk.head == 0 || r.log.Coding().Here != e.Coding.Shards(h.Copy) {
			return false
		}
	}
	return true
}

// survives reads every file of a volume in shards while one host is away.
func (w *world) survives(id volume.ID) {
	e, files := w.entry(id), w.truths[id].files()
	i := w.rng.IntN(len(e.InSync))
	away, asked := w.node(e.InSync[i].Node), w.node(e.InSync[(i+1)%len(e.InSync)].Node)
	away.up = false
	for _, f := range w.client.keys {
		if f.volume == id {
			if got, ok := asked.running[id].published(f.key); !ok || got != files[f.key] {
				w.fail("without node %s, node %s shows %+v of key %d of volume %d, %v; the newest is %+v", away.id, asked.id, got, f.key, id, ok, files[f.key])
			}
		}
	}
	away.up = true
}
