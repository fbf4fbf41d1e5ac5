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

// CheckReplication returns nil if the nodes that the cluster knows allow the placement of spec.
// Otherwise it returns volume.ErrUnsatisfiable and says what is missing. Nodes that are
// down count, and free space is not checked.
func CheckReplication(v View, spec volume.Spec) error {
	c := newCandidates(v)
	eligible := func(s *candidate) bool { return s.isStaying() && (len(s.Disks) == 0 || s.hasDirOfType(spec.Disk)) }
	// A node whose rack or disks are not known yet may be the one that fits.
	if c.hasUnknownLocation() || c.findFullLayout(GrowRequest{Spec: spec}, eligible) != nil {
		return nil
	}
	return fmt.Errorf("%w: replication %s needs %s; volume servers with disks of type %q: %s",
		volume.ErrUnsatisfiable, spec.Placement, describePlacement(spec.Placement), cmp.Or(spec.Disk, "hdd"),
		c.describeZones(eligible))
}

// describeZones says how many eligible nodes each rack has, and how many nodes are being drained.
func (c *candidates) describeZones(eligible func(*candidate) bool) string {
	draining, zones := 0, map[zone]int{}
	for _, s := range c.all {
		switch {
		case s.Drain.Node:
			draining++
		case eligible(s):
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
	return cmp.Or(strings.Join(there, ", "), "none")
}

// ReplicationStatus reports on the volumes that r names: how many have each placement, how many are still changing to
// a new one, and how many of those are stuck because no node can take a copy.
func ReplicationStatus(v View, settings Settings, r cluster.Replication) cluster.Replicated {
	p := newPlanner(v, settings)
	namedView := v
	namedView.Volumes = slices.DeleteFunc(slices.Clone(v.Volumes), func(vol Volume) bool { return !r.Names(vol.Entry) })
	out := cluster.Replicated{Work: OutstandingRepairs(namedView, settings)}
	volumesByPlacement := map[volume.Placement]int{}
	for vol := range namedView.eachVolume {
		volumesByPlacement[vol.Entry.Spec.Placement]++
		if !isChangingReplication(vol.Entry) && !vol.isSpreadingShards() {
			continue
		}
		out.Changing++
		detailed := out.Why == "" // only the first reason is shown
		if why := p.whyNoDestination(vol, detailed); why != "" {
			out.Stuck++
			out.Why = cmp.Or(out.Why, fmt.Sprintf("volume %d: %s", vol.Entry.Volume, why))
		}
	}
	for placement, n := range volumesByPlacement {
		out.Has = append(out.Has, cluster.ReplicatedCount{Placement: placement, Volumes: n})
	}
	slices.SortFunc(out.Has, func(a, b cluster.ReplicatedCount) int { return cmp.Compare(a.Placement, b.Placement) })
	return out
}

// isSpreadingShards reports whether vol has new holders for its shards, after a change of its replication.
func (vol *Volume) isSpreadingShards() bool {
	e := vol.Entry
	return e.Super != nil && isInShards(e) && len(e.Joining) > 0 // Super: the replication has changed
}

// isChangingReplication reports whether the copies of e have yet to follow a change of its replication.
func isChangingReplication(e *volume.Entry) bool { return e.Before != nil }

// markMisplacedCopies sends away the copies that do not fit a volume's new replication. One in sync is listed as
// leaving, and leaves when others are in sync; a joining one is dropped at once. A copy that may have bytes which no
// other has is spared. Nothing changes while a staying copy's rack is unknown, or no nodes allow the new placement.
func (d *draft) markMisplacedCopies() {
	e := &d.next
	if !isChangingReplication(e) {
		return
	}
	var staying []volume.Holder // by priority for largestFittingSubset: the primary, those in sync, the joining
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		switch {
		case d.needsReplacement(h): // it goes in any case
		case d.byID[h.Node] == nil || d.byID[h.Node].locationUnknown():
			return // its rack is unknown until it is back
		case h.Node == e.Primary:
			staying = slices.Insert(staying, 0, h)
		default:
			staying = append(staying, h)
		}
	}
	fit, ok := d.largestFittingSubset(staying)
	if !ok {
		return // no nodes allow the new placement: the volume stays as it is
	}
	for _, h := range staying {
		if slices.Contains(fit, h) || d.mayHaveOnlyBytes(h) {
			continue
		}
		d.addReason("replication %s does not allow the copy on node %s", e.Spec.Placement, h.Node)
		if slices.Contains(e.InSync, h) {
			e.Leaving = append(slices.Clip(e.Leaving), h)
		} else {
			e.Joining = slices.DeleteFunc(e.Joining, func(j volume.Holder) bool { return j == h })
		}
	}
}

// finishReplicationChange ends the change of a replication when all copies are as it asks.
func (d *draft) finishReplicationChange() {
	e := &d.next
	if !isChangingReplication(e) {
		return
	}
	hasExactlyItsCopies := len(e.Joining) == 0 && len(e.InSync) == e.Spec.Placement.Copies()
	allStay := hasExactlyItsCopies && !slices.ContainsFunc(e.InSync, d.isLeavingNext)
	if allStay && d.fitsPlacement(e.Spec.Placement, volume.NodesOf(e.InSync)) {
		d.addReason("its copies now match replication %s", e.Spec.Placement)
		e.Before = nil
	}
}

func (d *draft) describeReplicationChange() string {
	text := fmt.Sprintf("its replication was %s and is being changed to %s", d.next.Before, d.next.Spec.Placement)
	if _, ok := d.largestFittingSubset(d.next.InSync); !ok {
		text += fmt.Sprintf(", which cannot be satisfied now: %v", d.errNoLayout(GrowRequest{Spec: d.next.Spec}))
	}
	return text
}

// largestFittingSubset returns the largest subset of copies that can be part of one full layout of the volume's
// placement. A layout has a main rack, which gets the most copies. Each rack is tried as that, and is represented by
// one of its nodes, the anchor. Among equally large subsets it prefers one with the first copy. It returns false if the
// other nodes cannot complete any such layout.
func (d *draft) largestFittingSubset(copies []volume.Holder) (best []volume.Holder, ok bool) {
	hasFirstCopy := func(subset []volume.Holder) bool { return len(subset) > 0 && subset[0] == copies[0] }
	tried := map[zone]bool{}
	for _, anchor := range d.all {
		if tried[anchor.zone()] {
			continue
		}
		tried[anchor.zone()] = true
		fit := d.subsetAround(anchor.ID, copies)
		winsTie := len(fit) == len(best) && hasFirstCopy(fit) && !hasFirstCopy(best)
		isBetter := !ok || len(fit) > len(best) || winsTie
		if isBetter && d.canCompleteAround(anchor.ID, fit) {
			best, ok = fit, true
		}
	}
	return best, ok
}

// subsetAround goes through copies in order, and keeps each that fits the placement beside those already kept.
// The rack of anchor is the main one, which gets the most copies.
func (d *draft) subsetAround(anchor volume.NodeID, copies []volume.Holder) (fit []volume.Holder) {
	for _, h := range copies {
		if d.fitsAround(d.next.Spec.Placement, append(volume.NodesOf(fit), h.Node), anchor) {
			fit = append(fit, h)
		}
	}
	return fit
}

// canCompleteAround reports whether the nodes of the copies in kept, together with nodes that have no copy of the
// volume, allow a full layout of its placement. The rack of the node anchor must get the most copies.
func (d *draft) canCompleteAround(anchor volume.NodeID, kept []volume.Holder) bool {
	return d.hasLayoutAround(d.next.Spec.Placement, anchor, func(s *candidate) bool {
		if _, _, holds := d.vol.Entry.Holder(s.ID); holds {
			return volume.HasNode(kept, s.ID)
		}
		return s.hasFreeSlot(d.diskTypeOf(s, &d.next)) && !slices.Contains(s.Blocked, d.next.Volume)
	})
}

// specMayGrow reports whether other volumes may be made with the spec of e. They may not if an
// operator changed the replication of this volume alone.
func (v *View) specMayGrow(e *volume.Entry) bool { return e.Super == nil || v.isReplicationOf(e.Spec) }

// isReplicationOf reports whether an operator has set the placement of spec for its collection.
func (v *View) isReplicationOf(spec volume.Spec) bool {
	return slices.Contains(v.Replications, catalog.Replication{Collection: spec.Collection, Placement: spec.Placement})
}

// AllowsReplication reports whether CheckReplication accepts p for some disk type that the nodes have.
func AllowsReplication(v View, p volume.Placement) bool {
	tried := map[volume.DiskType]bool{}
	for _, n := range v.Nodes {
		for _, d := range n.Disks {
			spec := volume.Spec{Placement: p, Disk: d.Disk}
			if !tried[d.Disk] && CheckReplication(View{Nodes: v.Nodes}, spec) == nil {
				return true
			}
			tried[d.Disk] = true
		}
	}
	return false
}
