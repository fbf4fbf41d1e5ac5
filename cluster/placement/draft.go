package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// draft is the next entry of one volume while it is being planned.
type draft struct {
	*plan
	vol     *Volume
	next    volume.Entry
	reasons []string
	remade  []volume.NodeID // nodes whose copy was dropped as lost
	renew   bool            // a new epoch begins even if the sets do not change
}

func (d *draft) because(format string, args ...any) {
	d.reasons = append(d.reasons, fmt.Sprintf(format, args...))
}

// goes reports whether copy h is to leave its place.
func (d *draft) goes(h volume.Holder) bool {
	return slices.Contains(d.next.Leaving, h) || d.beingDrained(d.vol, h)
}

// live reports whether h can be the primary, or be copied from.
func (d *draft) live(h volume.Holder) bool { return d.alive(h) && !d.vol.bad(h) }

// dropBad removes lost and failed copies. One in sync goes only if another copy in sync is
// live, because that one has everything acknowledged. If the only copy in sync has failed,
// it stays and the volume becomes read-only. If it is lost, the volume waits.
func (d *draft) dropBad() {
	drop := func(h volume.Holder) bool {
		if !d.vol.bad(h) {
			return false
		}
		d.because("the copy on node %s is %s", h.Node, d.vol.wrong(h))
		if r := d.vol.report(h.Node); r == nil || r.State != volume.CopyFailed { // a new copy may fail there, too, so the node of a failed one is not preferred
			d.remade = append(d.remade, h.Node)
		}
		return true
	}
	switch {
	case slices.ContainsFunc(d.next.InSync, d.live):
		d.next.InSync = slices.DeleteFunc(d.next.InSync, drop)
	case d.next.State != volume.StateReadOnly && d.failed():
		d.next.State = volume.StateReadOnly
		d.because("its last copy has failed")
	}
	d.next.Joining = slices.DeleteFunc(d.next.Joining, drop)
}

// failed reports whether the primary's copy has failed and no other is in sync.
func (d *draft) failed() bool {
	if len(d.next.InSync) != 1 {
		return false
	}
	r := d.vol.report(d.next.Primary)
	return d.vol.bad(d.next.InSync[0]) && r != nil && r.State == volume.CopyFailed && !r.Frozen
}

// led reports whether the primary is live.
func (d *draft) led() bool {
	h, ok, _ := d.next.Holder(d.next.Primary)
	return ok && d.live(h)
}

// ledBy is led for the present entry of vol.
func (p *plan) ledBy(vol *Volume) bool {
	h, ok, _ := vol.Entry.Holder(vol.Entry.Primary)
	return ok && p.alive(h) && !vol.bad(h)
}

// succeed makes another live copy in sync the primary if the primary is gone. Copies that
// are down join again when they are back. If no copy in sync is live, the volume waits:
// only a copy in sync may become the primary (rule R7), however much data the others have.
func (d *draft) succeed() {
	if d.led() {
		return
	}
	heir, ok := d.heir(d.next.InSync, "")
	if !ok {
		return
	}
	d.because("the primary on node %s is unavailable; node %s is in sync", d.next.Primary, heir.Node)
	d.lead(heir)
}

// heir chooses the next primary. It prefers a copy that stays and is reported healthy, then
// the node with the fewest primaries.
func (d *draft) heir(among []volume.Holder, not volume.NodeID) (heir volume.Holder, ok bool) {
	id := d.next.Volume
	rank := func(h volume.Holder) int {
		switch {
		case d.goes(h):
			return 2
		case !d.vol.healthy(h):
			return 1
		}
		return 0
	}
	better := func(a, b volume.Holder) bool {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(d.byID[a.Node].primaries, d.byID[b.Node].primaries),
			cmp.Compare(tie(id, a.Node), tie(id, b.Node)), cmp.Compare(a.Node, b.Node)) < 0
	}
	for _, h := range among {
		if h.Node != not && d.live(h) && (!ok || better(h, heir)) {
			heir, ok = h, true
		}
	}
	return heir, ok
}

// lead makes h the primary and moves copies that are not live out of sync.
func (d *draft) lead(h volume.Holder) {
	if s := d.byID[d.next.Primary]; s != nil {
		s.primaries--
	}
	d.byID[h.Node].primaries++
	d.next.Primary = h.Node
	var stay []volume.Holder
	for _, h := range d.next.InSync {
		if d.live(h) {
			stay = append(stay, h)
		} else {
			d.rejoin(h)
		}
	}
	d.next.InSync = stay
}

// stay cancels moves whose new copy is gone: the old copy stays. Another destination was
// not planned, and may be worse than the present place.
func (d *draft) stay() {
	if d.next.Before != nil { // refit decides then
		return
	}
	kept := 0
	for _, h := range slices.Concat(d.next.InSync, d.next.Joining) {
		if !d.overdue(h) && !d.goes(h) {
			kept++
		}
	}
	stays := func(h volume.Holder) bool {
		if kept >= d.next.Spec.Placement.Copies() || !slices.Contains(d.next.InSync, h) || d.overdue(h) || d.beingDrained(d.vol, h) {
			return false
		}
		d.because("the copy on node %s stays, because its replacement is gone", h.Node)
		kept++
		return true
	}
	d.next.Leaving = slices.DeleteFunc(slices.Clone(d.next.Leaving), stays)
}

// replace lets new copies join for missing ones, for holders that count as lost, and for
// those that are to leave their place.
func (d *draft) replace() {
	d.stay()
	holders := slices.Concat(d.next.InSync, d.next.Joining)
	var kept []volume.NodeID
	var lost []volume.Holder
	for _, h := range holders {
		if d.overdue(h) || d.goes(h) {
			lost = append(lost, h)
		} else {
			kept = append(kept, h.Node)
		}
	}
	for missing := d.next.Spec.Placement.Copies() - len(kept); missing > 0; missing-- {
		node, ok := d.newHome(kept, holders)
		if !ok {
			old, moves := d.within(kept)
			if !moves {
				return
			}
			node, d.next.Leaving = old.Node, append(slices.Clip(d.next.Leaving), old)
		}
		if i := slices.IndexFunc(lost, func(h volume.Holder) bool { return slices.Contains(d.next.Joining, h) }); i >= 0 {
			gone := lost[i]
			lost = slices.Delete(lost, i, i+1)
			d.next.Joining = slices.DeleteFunc(d.next.Joining, func(h volume.Holder) bool { return h == gone })
			d.because("%s", d.whyGone(gone))
		}
		d.because("a new copy joins on node %s%s", node, d.inPlaceOf(lost))
		d.next.Joining = append(d.next.Joining, volume.Holder{Node: node})
		kept = append(kept, node)
		s := d.byID[node]
		s.free[d.diskOf(s, &d.next)]--
		s.holds++
		s.joining++
	}
}

// whyGone says why copy h does not count any more.
func (d *draft) whyGone(h volume.Holder) string {
	switch {
	case d.beingDrained(d.vol, h):
		return fmt.Sprintf("node %s is being drained", h.Node)
	case d.goes(h) && d.next.Before != nil:
		return fmt.Sprintf("replication %s does not allow the copy on node %s", d.next.Spec.Placement, h.Node)
	case d.goes(h):
		return fmt.Sprintf("the copy on node %s is being moved", h.Node)
	}
	return fmt.Sprintf("node %s has been down for %v", h.Node, d.away(h).Round(time.Second))
}

// inPlaceOf says why a new copy replaces one that is still in sync; "" if it replaces none.
func (d *draft) inPlaceOf(lost []volume.Holder) string {
	for _, h := range lost {
		if slices.Contains(d.next.InSync, h) {
			return ": " + d.whyGone(h)
		}
	}
	return ""
}

// within finds a copy in sync whose directory is being drained and whose node has space in
// another one. If no other node can take the copy, it moves there.
func (d *draft) within(kept []volume.NodeID) (old volume.Holder, ok bool) {
	for _, h := range d.next.InSync {
		s := d.byID[h.Node]
		if d.beingDrained(d.vol, h) && s.room(d.diskOf(s, &d.next)) && s.joining < d.set.RepairCopies && !slices.Contains(kept, h.Node) &&
			!slices.ContainsFunc(d.next.Joining, func(j volume.Holder) bool { return j.Node == h.Node }) {
			return h, true
		}
	}
	return old, false
}

// newHome finds a node for a new copy in addition to those on kept. It prefers the node
// that lost its copy, then one with files that the volume was adopted from (they make
// room), then any that fits. Nodes that still hold a copy are excluded.
func (d *draft) newHome(kept []volume.NodeID, holders []volume.Holder) (volume.NodeID, bool) {
	free := func(s *site) bool {
		return !d.blocked(s.ID, &d.next) && !slices.ContainsFunc(holders, func(h volume.Holder) bool { return h.Node == s.ID })
	}
	usable := func(s *site) bool { return s.joining < d.set.RepairCopies && free(s) }
	for _, node := range d.remade {
		s := d.byID[node]
		if s != nil && s.room(d.diskOf(s, &d.next)) && usable(s) && !slices.Contains(kept, node) && d.fits(d.next.Spec.Placement, append(slices.Clip(kept), node)) {
			return node, true
		}
	}
	busy := false
	for _, src := range d.next.Sources {
		s := d.byID[src.Node]
		if s == nil || !s.open() || !free(s) || slices.Contains(kept, src.Node) || !d.fits(d.next.Spec.Placement, append(slices.Clip(kept), src.Node)) {
			continue
		}
		if usable(s) {
			return src.Node, true
		}
		busy = true
	}
	if busy { // making other copies: wait, because a copy on any other node would leave the old files in place
		return "", false
	}
	return d.extend(d.next.Volume, d.next.Spec, kept, usable)
}

// trim removes surplus copies once enough copies that stay are live and in sync. First go
// copies that have been down for long, are to leave or still join, then any but the
// primary. A primary that is to leave goes after it has handed over. Its own node sees to
// that, so that no write is cut off.
func (d *draft) trim() {
	want := d.next.Spec.Placement.Copies()
	stay := 0
	for _, h := range d.next.InSync {
		if d.live(h) && !d.goes(h) {
			stay++
		}
	}
	if stay < want || len(d.next.InSync)+len(d.next.Joining) <= want {
		return
	}
	surplus := func(h volume.Holder) bool {
		switch {
		case h.Node == d.next.Primary, d.alive(h) && d.vol.contests(h):
			return false
		case d.overdue(h), d.goes(h):
			d.because("a surplus copy is removed: %s", d.whyGone(h))
			return true
		case slices.Contains(d.next.Joining, h):
			d.because("node %s is no longer needed", h.Node)
			return true
		}
		return false
	}
	d.next.InSync = slices.DeleteFunc(d.next.InSync, surplus)
	d.next.Joining = slices.DeleteFunc(d.next.Joining, surplus)
	for i := len(d.next.InSync) - 1; i >= 0 && stay > want; i-- {
		h := d.next.InSync[i]
		rest := slices.Delete(slices.Clone(d.next.InSync), i, i+1)
		if h.Node == d.next.Primary || !d.live(h) || !d.fits(d.next.Spec.Placement, nodesOf(rest)) {
			continue
		}
		d.because("it has more copies than required; the copy on node %s is removed", h.Node)
		d.next.InSync = rest
		stay--
	}
}

func nodesOf(hs []volume.Holder) (ids []volume.NodeID) {
	for _, h := range hs {
		ids = append(ids, h.Node)
	}
	return ids
}

// full closes a volume to new ids when it has reached its limit, and for as long
// as the disk of a copy has no space. It opens the volume again when there is room.
func (d *draft) full() {
	switch room := d.room(d.vol); {
	case d.next.State == volume.StateOpen && room < 0:
		d.next.State = volume.StateNoRoom
		d.because("the disk of a copy is full or nearly full")
	case d.next.State == volume.StateNoRoom && room > 0:
		d.next.State = volume.StateOpen
		d.because("all of its copies can accept new files again")
	case d.next.State == volume.StateFull && d.reopens(d.vol):
		d.next.State = volume.StateOpen
		d.because("compaction has made room for new files")
	}
	if d.next.State == volume.StateOpen && d.over(d.vol) {
		d.next.State = volume.StateFull
		d.because("its file has reached the limit of %d bytes", d.set.VolumeLimit)
	}
}

func (d *draft) step() (Step, bool) {
	e := d.vol.Entry
	if len(d.reasons) == 0 {
		return Step{}, false
	}
	return Step{Volume: e.Volume, Change: &catalog.Change{Version: e.Version, Next: d.next, Renew: d.renew}, Reason: strings.Join(d.reasons, "; ")}, true
}
