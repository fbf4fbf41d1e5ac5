//go:build !race

package simulation

import (
	"context"
	"slices"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/replica"
	"weedd/volume/server"
	"weedd/volume/store"
)

// leftOvers returns the orders for a node to move files of SeaweedFS aside.
func (l *leader) leftOvers(node volume.NodeID) (drops []volume.Drop) {
	if len(l.w.origins) == 0 {
		return nil
	}
	for _, left := range placement.LeftOvers(l.view(), placement.Settings{RepairAfter: 3 * deadAfter}) {
		if left.Node == node && left.Drop != nil {
			drops = append(drops, *left.Drop)
		}
	}
	return drops
}

// giveWay does what package server does with files of SeaweedFS that are not part of
// their volume (rule R14).
func (n *node) giveWay(d volume.Drop) {
	disk := n.disks[d.Volume]
	v := disk.volume()
	if v == nil || !v.Foreign() || n.asking[d.Volume] {
		return
	}
	if d.Ended() {
		n.setAside(d.Volume, v, nil, 0)
		return
	}
	e, ok := n.w.history[n.master.applied].Volume(d.Volume)
	if !ok {
		return
	}
	s, err := server.NewSparing(d, n.id, *e, server.Verification{})
	if err != nil {
		return
	}
	n.asking[d.Volume] = true
	for _, h := range s.Ask() {
		answered := false
		n.askVerification(d.Volume, h, 0, func(got server.Verification) {
			if !answered {
				s.Heard(h, got, nil)
			}
			answered = true
		})
	}
	n.after(dropWait, func() {
		delete(n.asking, d.Volume)
		if s.Verdict() != nil || n.dying || n.disks[d.Volume] != disk || disk.volume() != v {
			return
		}
		if n.madeFrom(*e) && !v.Disowned() {
			n.setAside(d.Volume, v, nil, e.Generation)
		} else if only, generation, ok := n.onlyLeft(*e, v); ok {
			n.setAside(d.Volume, v, only, generation)
		}
	})
}

// onlyLeft returns what v has and the volume of e does not, compared with the files of
// the returned generation. The primary answers at once or not at all.
func (n *node) onlyLeft(e volume.Entry, v *store.Volume) (only []store.SurveyRow, generation uint32, ok bool) {
	there := n.w.node(e.Primary)
	r := there.running[e.Volume]
	if !n.reaches(there) || r == nil {
		return nil, 0, false
	}
	has, err := r.disk.volume().Contents(context.Background())
	if err != nil {
		return nil, 0, false
	}
	left, err := v.Left(context.Background())
	return store.OnlyIn(left, has), r.core.Generation(), err == nil
}

func (n *node) setAside(id volume.ID, v *store.Volume, only []store.SurveyRow, generation uint32) {
	n.w.checkLeft(n, id, only, generation)
	if err := n.disks[id].store.SetAsideLeft(id, "left over", only); err != nil {
		n.w.trace("%s does not move files of SeaweedFS of volume %d aside: %v", n.id, id, err)
		return
	}
	n.w.trace("%s moves files of SeaweedFS of volume %d aside, with %d states that are only there", n.id, id, len(only))
	n.w.left++
}

// checkLeft checks files of SeaweedFS that are about to be moved aside. For each key,
// their newest record must be listed, or the volume must have it or a later one. The
// comparison was with the files of the given generation; the masters may just have
// decided on the next.
func (w *world) checkLeft(n *node, id volume.ID, only []store.SurveyRow, generation uint32) {
	t := w.truths[id]
	if w.catalog().Deleted(id) {
		return
	}
	if t == nil || t.adopting {
		w.fail("R14: node %s moves files of SeaweedFS aside of which no volume is made: %d", n.id, id)
		return
	}
	newest := map[volume.Key]record{}
	records(t.of(generation), replica.Origin, func(r record, _, _ int64) { newest[r.key] = r })
	for _, o := range w.origins[id] {
		if o.node != n.id || n.disks[id] != o.disk || slices.ContainsFunc(w.entry(id).Sources, func(s volume.Source) bool { return s.Node == n.id }) {
			continue // it was merged into the volume, see founded
		}
		for key, r := range o.newest {
			has, known := newest[key]
			listed := slices.ContainsFunc(only, func(row store.SurveyRow) bool { return row.Key == key })
			if !listed && (r.kind == put || known && has.kind == put) && (!known || stamp(has.op) < r.time) {
				w.fail("R14: node %s moves volume %d aside, and does not list key %d: %v there, %v in the volume", n.id, id, key, r.record, has)
				return
			}
		}
	}
}

// noLeftOvers waits until no data directory has files of SeaweedFS for a volume that was
// adopted. If SeaweedFS got the directories back, it would serve them.
func (w *world) noLeftOvers() {
	w.until(10*time.Second, "files of SeaweedFS moved aside", func() bool {
		for id := range w.origins {
			if t := w.truths[id]; t != nil && !t.adopting && !w.hopeless(id) && len(w.foreigners(id)) > 0 {
				return false
			}
		}
		return true
	})
}
