package placement

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// Rewrite is the plan to compact a volume straight from its shards into ordinary copies
// (rule R23).
type Rewrite struct {
	Volume Volume
	Order  volume.Rewrite
	// Damaged says that its shards cannot be repaired. Pressed says that it has to leave its
	// shards, and that there may be no space to restore all of it first.
	Damaged, Pressed bool
	// Tight says that a chosen copy seems to lack the space even for the live files.
	Tight bool
	Lead  *Step  // makes one of the chosen copies the primary first; nil if one is
	Waits string // why it cannot begin now; "" if it can
	// Awaits is the node that is down, if that is the reason.
	Awaits volume.NodeID
}

// Rewrites plans a rewrite for each volume in shards that is damaged or pressed, or has at
// least that share of garbage. The damaged ones come first, then those with the most garbage.
// threshold is the share from which volumes are compacted automatically, 0 for never.
func Rewrites(v View, set Settings, threshold, share float64) (out []Rewrite) {
	var p *plan
	for i := range v.Volumes {
		vol := &v.Volumes[i]
		if c := vol.Entry.Coding; c == nil || c.Stage == volume.CodingBegun || vol.Entry.Unsure {
			continue
		}
		r := Rewrite{Volume: *vol, Damaged: vol.spoiled(), Pressed: vol.pressed(threshold)}
		if !r.Damaged && !r.Pressed && (vol.Garbage() == 0 || vol.Garbage() < share) {
			continue
		}
		if p == nil {
			p = newPlan(v, set)
		}
		r.Waits = p.draftOf(vol).rewrite(&r)
		out = append(out, r)
	}
	urgency := func(r Rewrite) float64 {
		if r.Damaged {
			return 2
		}
		return r.Volume.Garbage()
	}
	slices.SortFunc(out, func(a, b Rewrite) int {
		return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(a.Volume.Entry.Volume, b.Volume.Entry.Volume))
	})
	return out
}

// reports reports whether is holds for the report on one of these copies.
func (vol *Volume) reports(holders []volume.Holder, is func(*volume.CopyReport) bool) bool {
	return slices.ContainsFunc(holders, func(h volume.Holder) bool { r := vol.own(h); return r != nil && is(r) })
}

// spoiled reports whether a copy cannot repair or rebuild shards because others are damaged.
func (vol *Volume) spoiled() bool {
	is := func(r *volume.CopyReport) bool { return r.Spoiled }
	return vol.reports(vol.Entry.InSync, is) || vol.reports(vol.Entry.Joining, is)
}

// pressed reports whether a volume in shards has so much garbage that it is to be compacted,
// while a disk of it is full, or whether a copy has failed to restore it with its garbage.
func (vol *Volume) pressed(threshold float64) bool {
	e := vol.Entry
	if e.Coding.Stage == volume.CodingPlain && vol.Garbage() > 0 && vol.reports(e.InSync, func(r *volume.CopyReport) bool { return r.CodingErr != "" }) {
		return true
	}
	return vol.wasteful(threshold) && vol.reports(e.InSync, func(r *volume.CopyReport) bool { return r.NoRoom })
}

// wasteful reports whether a volume in shards has enough garbage to be compacted automatically.
func (vol *Volume) wasteful(threshold float64) bool {
	return threshold > 0 && vol.Garbage() >= max(garbageMost, threshold)
}

// rewrite fills in r, or returns what it waits for.
func (d *draft) rewrite(r *Rewrite) (waits string) {
	e := d.vol.Entry
	switch lead := d.vol.report(e.Primary); {
	case !e.State.Changeable():
		return fmt.Sprintf("it is read-only; weedd readonly --undo %d makes it writable", e.Volume)
	case !d.led() || lead == nil || !lead.Leads && !lead.Compacting:
		return "it has no primary that accepts writes"
	}
	if r.Order.Gone, waits = d.givenUp(r); waits != "" {
		return waits
	}
	if r.Order.Copies = d.fitting(d.rewriters()); r.Order.Copies == nil {
		return fmt.Sprintf("it needs %s in sync on nodes that placement %s allows", volume.Count(e.Wholes(), "copy"), e.Spec.Placement)
	}
	r.Tight = slices.ContainsFunc(r.Order.Copies, func(h volume.Holder) bool { return d.free(h) <= d.vol.liveBytes() })
	if !slices.Contains(nodesOf(r.Order.Copies), e.Primary) {
		d.next.Primary = r.Order.Copies[0].Node
		d.because("node %s is better placed to write its files into an ordinary copy", d.next.Primary)
		s, _ := d.step()
		r.Lead = &s
	}
	return ""
}

// givenUp returns the shards that a rewrite does without. A node that is only away may have
// what the others lack, and a copy that is joining may soon, so the rewrite waits for both.
func (d *draft) givenUp(plan *Rewrite) (gone uint32, waits string) {
	e, c := d.vol.Entry, d.vol.Entry.Coding
	gone = c.All()
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		switch r := d.vol.own(h); {
		case d.overdue(h):
		case !d.alive(h):
			plan.Awaits = h.Node
			return 0, fmt.Sprintf("node %s may have good shards, and has been down for %v; after %v the rewrite does without it", h.Node, d.away(h).Round(time.Second), d.set.RepairAfter)
		case r == nil:
			return 0, fmt.Sprintf("node %s has not reported its copy yet", h.Node)
		case slices.Contains(e.Joining, h) && !d.vol.bad(h) && !r.Stalled:
			return 0, fmt.Sprintf("the copy on node %s is joining", h.Node)
		case r.State != volume.CopyLost && r.Shards.End == c.End && r.Generation == e.Generation:
			gone &^= r.Shards.Here & c.Shards(h.Copy)
		}
	}
	if left := bits.OnesCount32(c.All() &^ gone); left < c.Data {
		return 0, fmt.Sprintf("only %d of its shards are available, and reading needs %d", left, c.Data)
	}
	return gone, ""
}

// rewriters lists the copies that may write the new files, the best first: those with space
// to spare, those that stay, the primary, and then by free space.
func (d *draft) rewriters() []volume.Holder {
	e, live := d.vol.Entry, d.vol.liveBytes()
	able := slices.DeleteFunc(slices.Clone(e.InSync), func(h volume.Holder) bool {
		return !d.live(h) || !d.vol.healthy(h) || d.vol.own(h).Epoch != e.Epoch
	})
	rank := func(h volume.Holder) (n int) {
		for _, worse := range []bool{d.free(h) <= live, d.free(h) <= 2*live, d.leaving(d.vol, h), h.Node != e.Primary} {
			if n *= 2; worse {
				n++
			}
		}
		return n
	}
	slices.SortFunc(able, func(a, b volume.Holder) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(d.free(b), d.free(a)), cmp.Compare(a.Node, b.Node))
	})
	return able
}

// liveBytes returns how large the volume is at most after a compaction.
func (vol *Volume) liveBytes() uint64 {
	r := vol.report(vol.Entry.Primary)
	return uint64(max(r.Size-r.DeletedB, 0))
}

// askRewrite is askCompact for a volume in shards. It goes on with the copies that have the
// new files ready; the catalog checks that these are enough.
func (d *draft) askRewrite(ask volume.Ask, ch *catalog.Change) error {
	if d.next.Coding.Stage == volume.CodingBegun {
		return fmt.Errorf("%w: volume %d is being put into shards", volume.ErrUnavailable, d.next.Volume)
	}
	ch.Rewrite = true
	d.next.InSync = slices.DeleteFunc(d.next.InSync, func(h volume.Holder) bool { return h != ask.From && !slices.Contains(ask.Copies, h) })
	d.next.Generation, d.next.Joining, d.next.Coding = ask.Generation, nil, nil
	return nil
}
