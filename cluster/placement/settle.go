package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// report returns the node's report on its copy, or nil if there is none.
func (vol *Volume) report(node volume.NodeID) *volume.CopyReport {
	for _, c := range vol.Copies {
		if c.Node == node {
			return c.Report
		}
	}
	return nil
}

// of returns the report on copy h, or else on another copy on its node.
func (vol *Volume) of(h volume.Holder) *volume.CopyReport {
	for _, c := range vol.Copies {
		if c.Node == h.Node && c.Report.Copy == h.Copy {
			return c.Report
		}
	}
	return vol.report(h.Node)
}

// bad reports whether copy h can never be used again: it is lost (rule R6), has failed
// (rule R5), or differs from the primary's, whatever it says of itself. A report on another
// copy id says nothing about h.
func (vol *Volume) bad(h volume.Holder) bool {
	r := vol.of(h)
	return r != nil && r.Copy == h.Copy && (r.State == volume.CopyLost || r.State == volume.CopyFailed) || slices.Contains(vol.Unfit, h)
}

// Bad says why copy h can never be used again; "" if it can, as far as is known.
func (vol *Volume) Bad(h volume.Holder) string {
	if !vol.bad(h) {
		return ""
	}
	return vol.wrong(h)
}

// wrong says what is wrong with a bad copy.
func (vol *Volume) wrong(h volume.Holder) string {
	r := vol.of(h)
	if r == nil || r.Copy != h.Copy || r.State == volume.CopyHealthy {
		return "different from the primary's"
	}
	return fmt.Sprintf("%s (%s)", r.State, cmp.Or(r.Reason, "no reason given"))
}

// outrun reports whether a copy has gone through a compaction that the entry does not know, so the
// masters have lost decisions. The entry must stay as it is: a copy fails for good when it is told
// to enter a new epoch with an old generation.
func (vol *Volume) outrun() bool {
	return slices.ContainsFunc(vol.Copies, func(c Copy) bool {
		if c.Report.Generation <= vol.Entry.Generation {
			return false
		}
		_, named := vol.Entry.Names(volume.Holder{Node: c.Node, Copy: c.Report.Copy})
		return named
	})
}

// healthy reports whether its node reports h as healthy.
func (vol *Volume) healthy(h volume.Holder) bool {
	r := vol.of(h)
	return r != nil && r.Copy == h.Copy && r.State == volume.CopyHealthy
}

// Settle returns the entries that should change: at most one step for each volume, by
// rising id. A volume whose primary is alive is left alone until RepairAfter even if other
// holders are down. Its primary asks to remove them when a write waits for them (rule R9).
func Settle(v View, set Settings) []Step {
	p := newPlan(v, set)
	volumes := slices.Clone(v.Volumes)
	slices.SortFunc(volumes, func(a, b Volume) int { return cmp.Compare(a.Entry.Volume, b.Entry.Volume) })
	var out []Step
	// Volumes whose new copy has failed come last. Their next attempt may have to wait, and must
	// not use up the copies that a node builds at a time.
	for _, failed := range []bool{false, true} {
		for i := range volumes {
			if vol := &volumes[i]; slices.ContainsFunc(vol.Entry.Joining, vol.bad) == failed {
				if s, ok := p.settle(vol); ok {
					out = append(out, s)
				}
			}
		}
	}
	slices.SortFunc(out, func(a, b Step) int { return cmp.Compare(a.Volume, b.Volume) })
	return out
}

type plan struct {
	*sites
	set    Settings
	strays map[volume.ID][]Stray
	waived []volume.NodeID
	others map[volume.Spec]bool // see spared
	silent []volume.NodeID      // nodes that some volume names, that are not waived, and that have not reported everything
}

func newPlan(v View, set Settings) *plan {
	p := &plan{sites: newSites(v), set: set.WithDefaults(), strays: map[volume.ID][]Stray{}, waived: v.Waived}
	for _, s := range v.Strays {
		p.strays[s.Report.Volume] = append(p.strays[s.Report.Volume], s)
	}
	p.others = p.spared(v)
	if slices.ContainsFunc(v.Volumes, func(vol Volume) bool { return vol.Entry.Unsure }) {
		p.silent = p.untold(v)
	}
	return p
}

func (p *plan) alive(h volume.Holder) bool {
	s := p.byID[h.Node]
	return s != nil && s.Alive
}

func (p *plan) away(h volume.Holder) time.Duration {
	if s := p.byID[h.Node]; s != nil {
		return s.Away
	}
	return 0 // never heard of since the term began
}

// leaving reports whether copy h is to leave its place: because the entry says so, or
// because its node or directory is being drained.
func (p *plan) leaving(vol *Volume, h volume.Holder) bool {
	return slices.Contains(vol.Entry.Leaving, h) || p.beingDrained(vol, h)
}

// beingDrained reports whether the node or the directory of copy h is being drained.
func (p *plan) beingDrained(vol *Volume, h volume.Holder) bool {
	s := p.byID[h.Node]
	if s == nil || !s.Drain.Node && len(s.Drain.Dirs) == 0 {
		return false
	}
	r := vol.of(h)
	return s.Drain.Node || r != nil && r.Copy == h.Copy && s.Drain.Has(r.Dir)
}

// overdue reports whether h has been down for so long that it counts as lost.
func (p *plan) overdue(h volume.Holder) bool {
	s := p.byID[h.Node]
	return s != nil && s.givenUp(p.set)
}

func (p *plan) settle(vol *Volume) (Step, bool) {
	switch {
	case vol.Entry.Unsure:
		return p.settleUnsure(vol)
	case vol.outrun():
		return Step{}, false
	case vol.Entry.State == volume.StateNew && vol.Entry.Adopted():
		return p.settleAdopted(vol)
	case vol.Entry.State == volume.StateNew:
		return p.settleNew(vol)
	case vol.Entry.Fork != nil:
		return p.settleForked(vol)
	case vol.Entry.Coding != nil:
		return p.settleCoded(vol)
	}
	if s, ok := p.recall(vol); ok {
		return s, true
	}
	if p.calm(vol) || p.changed(vol) {
		return Step{}, false
	}
	if _, end, why := vol.aging(); end && p.ledBy(vol) {
		return Step{Volume: vol.Entry.Volume, Reason: why}, true
	}
	d := &draft{plan: p, vol: vol, next: *vol.Entry}
	d.next.InSync, d.next.Joining = slices.Clone(d.next.InSync), slices.Clone(d.next.Joining)
	d.dropBad()
	d.succeed()
	if d.led() {
		if d.next.State != volume.StateExpired && !d.holdJoins() { // an expired volume gets no new copies
			d.refit()
			d.replace()
			d.trim()
			d.refitted()
		}
		d.full()
		d.age()
		return d.step()
	}
	if d.rescue(); d.next.State == volume.StateOpen && vol.unusable() {
		d.next.State = volume.StateNoRoom
		d.because("none of its copies can be written now")
	}
	return d.step()
}

// unusable reports whether no copy in sync can be written, as their nodes say.
func (vol *Volume) unusable() bool {
	return !slices.ContainsFunc(vol.Entry.InSync, func(h volume.Holder) bool { return !vol.bad(h) })
}

// calm is a quick check that a volume needs nothing, which is true of nearly all volumes
// nearly always.
func (p *plan) calm(vol *Volume) bool {
	e := vol.Entry
	switch {
	case e.Unsure || e.Before != nil:
		return false
	case e.Coding != nil:
		return p.calmCoded(vol)
	}
	for _, h := range e.InSync {
		if !p.alive(h) || vol.bad(h) || p.leaving(vol, h) {
			return false
		}
	}
	room := p.room(vol)
	full := e.State == volume.StateOpen && (p.over(vol) || room < 0) || e.State == volume.StateNoRoom && room > 0 || p.reopens(vol)
	state, end, _ := vol.aging()
	return len(e.InSync) == e.Spec.Placement.Copies() && len(e.Joining) == 0 && !full && state == e.State && !end
}

// room returns less than 0 if the disk of a copy in sync is full, more than 0 if all copies
// in sync report free space, and else 0.
func (vol *Volume) room() int {
	known := 1
	for _, h := range vol.Entry.InSync {
		switch r := vol.report(h.Node); {
		case r == nil || r.Copy != h.Copy || vol.bad(h):
			known = 0
		case r.NoRoom:
			return -1
		}
	}
	return known
}

// over reports whether the primary's file has reached the limit.
func (p *plan) over(vol *Volume) bool {
	r := vol.report(vol.Entry.Primary)
	return r != nil && r.Size >= p.set.VolumeLimit
}

// settleNew opens a new volume once every holder has reported its copy, and deletes it if
// one of them cannot make its copy. No file id was given out for it, so nothing is lost.
func (p *plan) settleNew(vol *Volume) (Step, bool) {
	e := vol.Entry
	ready := true
	for _, h := range e.InSync {
		why := ""
		switch {
		case vol.bad(h):
			why = fmt.Sprintf("node %s could not create its copy: %s", h.Node, vol.wrong(h))
		case !p.alive(h) && p.away(h) > p.set.NewTimeout:
			why = fmt.Sprintf("node %s went down before the volume was opened", h.Node)
		case vol.Age > 5*p.set.NewTimeout && !vol.healthy(h):
			why = fmt.Sprintf("node %s has not created its copy within %v", h.Node, 5*p.set.NewTimeout)
		}
		if why != "" {
			return Step{Volume: e.Volume, Reason: why}, true
		}
		ready = ready && p.alive(h) && vol.healthy(h)
	}
	if !ready {
		return Step{}, false
	}
	next := *e
	next.State = volume.StateOpen
	return Step{Volume: e.Volume, Change: &catalog.Change{Version: e.Version, Next: next}, Reason: "all holders have their copies"}, true
}
