package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// Replicable returns nil if the nodes that the cluster knows allow the placement of spec.
// Otherwise it returns volume.ErrUnsatisfiable and says what is missing. Nodes that are
// down count, and free space is not checked.
func Replicable(v View, spec volume.Spec) error {
	c := newSites(v)
	draining, zones := 0, map[zone]int{}
	may := func(s *site) bool {
		return s.stays() && (len(s.Disks) == 0 || slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool { return d.Disk == spec.Disk }))
	}
	if slices.ContainsFunc(c.all, (*site).strange) || c.layout(GrowRequest{Spec: spec}, may) != nil {
		return nil
	}
	for _, s := range c.all {
		switch {
		case s.Drain.Node:
			draining++
		case may(s):
			zones[s.zone()]++
		}
	}
	var there []string
	for z, n := range zones {
		there = append(there, fmt.Sprintf("%d in %s", n, z))
	}
	slices.Sort(there)
	if draining > 0 {
		there = append(there, fmt.Sprintf("%d being drained", draining))
	}
	return fmt.Errorf("%w: replication %s needs %s; volume servers with disks of type %q: %s",
		volume.ErrUnsatisfiable, spec.Placement, needs(spec.Placement), cmp.Or(spec.Disk, "hdd"), cmp.Or(strings.Join(there, ", "), "none"))
}

// Replicated reports how the volumes that r names are replicated, and how far changes have
// come.
func Replicated(v View, set Settings, r cluster.Replication) cluster.Replicated {
	p, some := newPlan(v, set), v
	some.Volumes = slices.DeleteFunc(slices.Clone(v.Volumes), func(vol Volume) bool { return !r.Names(vol.Entry) })
	out, has := cluster.Replicated{Work: Outstanding(some, set)}, map[volume.Placement]int{}
	for i := range some.Volumes {
		vol := &some.Volumes[i]
		has[vol.Entry.Spec.Placement]++
		if vol.Entry.Before == nil {
			continue
		}
		out.Changing++
		if why := p.stuckAt(vol); why != "" {
			if out.Stuck++; out.Why == "" {
				out.Why = fmt.Sprintf("volume %d: %s", vol.Entry.Volume, why)
			}
		}
	}
	for placement, n := range has {
		out.Has = append(out.Has, cluster.ReplicatedCount{Placement: placement, Volumes: n})
	}
	slices.SortFunc(out.Has, func(a, b cluster.ReplicatedCount) int { return cmp.Compare(a.Placement, b.Placement) })
	return out
}

// refit handles a volume whose replication was changed. Copies that do not fit the new
// placement are listed as leaving, and leave when others are in sync.
func (d *draft) refit() {
	e := &d.next
	if e.Before == nil {
		return
	}
	var stay []volume.Holder // those in sync first, the primary first of all
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		switch {
		case d.overdue(h) || d.goes(h):
		case d.byID[h.Node] == nil || d.byID[h.Node].strange():
			return // its rack is unknown until it is back
		case h.Node == e.Primary:
			stay = slices.Insert(stay, 0, h)
		default:
			stay = append(stay, h)
		}
	}
	fit, ok := d.arrange(stay)
	if !ok {
		return // no nodes allow the new placement: the volume stays as it is
	}
	for _, h := range stay {
		if slices.Contains(fit, h) {
			continue
		}
		d.because("replication %s does not allow the copy on node %s", e.Spec.Placement, h.Node)
		if slices.Contains(e.InSync, h) {
			e.Leaving = append(slices.Clip(e.Leaving), h)
		} else {
			e.Joining = slices.DeleteFunc(e.Joining, func(j volume.Holder) bool { return j == h })
		}
	}
}

// refitted ends the change of a replication when all copies are as it asks.
func (d *draft) refitted() {
	e := &d.next
	if e.Before != nil && len(e.Joining) == 0 && len(e.InSync) == e.Spec.Placement.Copies() &&
		!slices.ContainsFunc(e.InSync, d.goes) && d.fits(e.Spec.Placement, nodesOf(e.InSync)) {
		d.because("its copies now match replication %s", e.Spec.Placement)
		e.Before = nil
	}
}

// changing says that the replication is being changed, and what stands in the way.
func (d *draft) changing() string {
	text := fmt.Sprintf("its replication was %s and is being changed to %s", d.next.Before, d.next.Spec.Placement)
	if _, ok := d.arrange(d.next.InSync); !ok {
		text += fmt.Sprintf(", which cannot be satisfied now: %v", d.missing(GrowRequest{Spec: d.next.Spec}))
	}
	return text
}

// arrange picks as many of the copies as can be part of one full layout by the placement,
// with a preference for the first of them. It returns false if no nodes can complete such a
// layout.
func (d *draft) arrange(copies []volume.Holder) (best []volume.Holder, ok bool) {
	p, tried := d.next.Spec.Placement, map[zone]bool{}
	for _, main := range d.all {
		if tried[main.zone()] {
			continue
		}
		tried[main.zone()] = true
		var fit []volume.Holder
		for _, h := range copies {
			if d.fitsAround(p, append(nodesOf(fit), h.Node), main.ID) {
				fit = append(fit, h)
			}
		}
		usable := func(s *site) bool {
			if _, _, holds := d.vol.Entry.Holder(s.ID); holds {
				return slices.ContainsFunc(fit, func(h volume.Holder) bool { return h.Node == s.ID })
			}
			return s.room(d.diskOf(s, &d.next)) && !slices.Contains(s.Blocked, d.next.Volume)
		}
		better := !ok || len(fit) > len(best) || len(fit) == len(best) && len(fit) > 0 && fit[0] == copies[0] && best[0] != copies[0]
		if better && d.enoughAround(p, main.ID, usable) {
			best, ok = fit, true
		}
	}
	return best, ok
}

// asked reports whether other volumes may be made with the spec of e. They may not if an
// operator changed the replication of this volume alone.
func (v *View) asked(e *volume.Entry) bool {
	return e.Super == nil || slices.Contains(v.Replications, catalog.Replication{Collection: e.Spec.Collection, Placement: e.Spec.Placement})
}
