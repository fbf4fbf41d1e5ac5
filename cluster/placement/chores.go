package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/volume"
)

// Chore is a volume that a repair or a drain has to work on, and that has a primary to copy
// from. The leader compares one look with the next to notice work that stands still.
type Chore struct {
	Volume  volume.ID
	Drained volume.NodeID // the node whose copy a drain removes; "" for a repair
	Blocked string        // why no node can take a copy; "" if one can
	// Patient says that standing still means nothing: the volume waits for its turn or for a
	// node that is down, or shards are being built, whose progress is not reported.
	Patient bool
	Done    int64  // changes whenever the work advances
	Why     string // what the volume waits for, unless it is Blocked or Patient
}

// Chores lists them, in the order of v.Volumes.
func Chores(v View, set Settings) (out []Chore) {
	p := newPlan(v, set)
	for i := range v.Volumes {
		vol := &v.Volumes[i]
		e := vol.Entry
		if e.State == volume.StateNew || e.State == volume.StateExpired || e.Unsure || e.Fork != nil || p.calm(vol) || !p.ledBy(vol) {
			continue
		}
		if e.Coding != nil && e.Coding.Stage != volume.CodingDone { // a conversion
			continue
		}
		if c, ok := p.chore(vol); ok {
			out = append(out, c)
		}
	}
	return out
}

func (p *plan) chore(vol *Volume) (c Chore, ok bool) {
	e := vol.Entry
	c = Chore{Volume: e.Volume, Done: int64(len(e.InSync))}
	var kept []volume.NodeID
	for _, h := range e.InSync {
		switch {
		case p.beingDrained(vol, h):
			c.Drained = h.Node
		case !vol.bad(h) && !p.overdue(h):
			kept = append(kept, h.Node)
		}
	}
	if len(kept) >= e.Copies() && c.Drained == "" {
		return c, false
	}
	for _, h := range e.Joining {
		c.Done += vol.size() - vol.lacks(h)
		if r := vol.own(h); r != nil {
			c.Done += r.Receiving // on a slow link, one file can take minutes
		}
		c.Patient = c.Patient || !p.alive(h)
		if r := vol.own(h); r != nil && r.CodingErr != "" {
			c.Why = fmt.Sprintf("node %s cannot build its shards: %s", h.Node, r.CodingErr)
		}
	}
	if e.Coding != nil { // the leader reports shards without a place among the problems of coding
		c.Patient = c.Why == ""
		return c, true
	}
	c.Blocked = p.stuckAt(vol)
	if len(e.Joining) == 0 && len(kept) < e.Copies() {
		c.Patient = slices.ContainsFunc(p.all, func(s *site) bool { return s.joining >= p.set.RepairCopies })
	}
	if c.Why == "" && !c.Patient && c.Blocked == "" {
		c.Why = cmp.Or(strings.Join(slices.DeleteFunc(p.waits(vol), func(w string) bool { return w == AllIsWell }), "; "), "no new copy has begun")
	}
	return c, true
}

// Postponed counts the copies in sync whose repair waits for RepairAfter, because their nodes
// may come back. soonest is when the first of these waits ends.
func Postponed(v View, set Settings) (copies int, soonest time.Duration) {
	p := newPlan(v, set)
	for i := range v.Volumes {
		vol := &v.Volumes[i]
		if e := vol.Entry; e.State == volume.StateNew || e.State == volume.StateExpired {
			continue
		}
		for _, h := range vol.Entry.InSync {
			if p.alive(h) || p.overdue(h) || p.leaving(vol, h) {
				continue
			}
			if left := p.set.RepairAfter - p.away(h); copies == 0 || left < soonest {
				soonest = left
			}
			copies++
		}
	}
	return copies, soonest
}

// Rescue is what an operator can do for a volume whose copies in sync are permanently lost.
type Rescue struct {
	Promote volume.NodeID // the node with the best copy that Promote accepts; "" for none
	Forget  bool          // there is no such copy, and Forget accepts the volume
	Failed  bool          // a copy in sync has all files, and waits for its disk to work
}

// Rescues returns them for the volumes that have no usable copy in sync on a node that is up.
func Rescues(v View) map[volume.ID]Rescue {
	p, out := newPlan(v, Settings{}), map[volume.ID]Rescue{}
	for i := range v.Volumes {
		vol := &v.Volumes[i]
		if slices.ContainsFunc(vol.Entry.InSync, func(h volume.Holder) bool { return p.alive(h) && !vol.bad(h) }) {
			continue
		}
		heir := p.bestLeft(vol)
		out[vol.Entry.Volume] = Rescue{Promote: heir, Forget: heir == "" && p.mayHave(vol) == "",
			Failed: slices.ContainsFunc(vol.Entry.InSync, func(h volume.Holder) bool {
				r := vol.own(h)
				return p.alive(h) && r != nil && r.State == volume.CopyFailed && !vol.outgrew(r)
			})}
	}
	return out
}

// bestLeft returns the node with the newest copy of vol that can be promoted; "" for none.
func (p *plan) bestLeft(vol *Volume) volume.NodeID {
	var best kept
	for _, s := range p.all {
		c, ok := p.copyOn(vol, s.ID)
		if !ok || !s.Alive {
			continue
		}
		if _, refused := p.promoted(vol, c); refused != "" {
			continue
		}
		if best.report == nil || cmp.Or(cmp.Compare(c.report.Epoch, best.report.Epoch), cmp.Compare(c.report.Size, best.report.Size)) > 0 {
			best = c
		}
	}
	return best.holder.Node
}
