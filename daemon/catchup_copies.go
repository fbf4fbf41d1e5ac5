package daemon

import (
	"fmt"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// placementWait is how long the leader gets to give the node the copies that volumes lack. It needs a
// fraction of a second, but there may be no place for a copy at all.
const placementWait = 10 * time.Second

// copiesLack returns a reason if this node is a volume server that the leader has not heard from,
// or if it waits for copies that are still catching up.
func (c *catchUpCheck) copiesLack(view cluster.View) []string {
	if c.roles&cluster.RoleVolume == 0 {
		return nil
	}
	isHeard := func(n cluster.ViewNode) bool { return n.ID == c.self && n.Alive && !n.Unheard() }
	if !slices.ContainsFunc(view.Nodes, isHeard) {
		return []string{"the leading master has no report from this node yet"}
	}
	c.heardOnce.Do(func() { c.heardAt = time.Now() })
	down := map[cluster.NodeID]cluster.ViewNode{}
	for _, n := range view.Nodes {
		if !n.Alive {
			down[n.ID] = n
		}
	}
	behind := 0
	for _, v := range view.Volumes {
		if canCatchUp(v) && c.awaits(v, down) {
			behind++
		}
	}
	if behind == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the copies of %s are catching up", volume.Count(behind, "volume"))}
}

// canCatchUp reports whether a volume lacks a copy, and needs no operator and no other node to get it.
func canCatchUp(v cluster.ViewVolume) bool {
	e := v.Entry
	if e.State == volume.StateNew || e.State == volume.StateExpired || e.Unsure || e.Fork != nil {
		return false
	}
	available, wanted := v.Available()
	return available < wanted && available+v.Count(cluster.CopyUnheard) > 0
}

// awaits reports whether this node must wait for v, which lacks a copy, before it counts as caught
// up. down are the nodes that are down.
func (c *catchUpCheck) awaits(v cluster.ViewVolume, down map[cluster.NodeID]cluster.ViewNode) bool {
	wasReplaced := func(held cluster.ViewCopy) bool { return down[held.Node].ReplacedBy == c.self }
	own := slices.IndexFunc(v.Copies, func(held cluster.ViewCopy) bool { return held.Node == c.self })
	switch {
	case len(c.copies) == 0: // it may have been wiped; then its old copies are rebuilt on any node
		return slices.ContainsFunc(v.Copies, wasReplaced) || slices.ContainsFunc(v.Copies, isComing)
	case len(down) > 0 && !c.copies[v.Entry.Volume]: // the repair of another node may take hours, and involves all
		return false
	case own >= 0:
		return isComing(v.Copies[own])
	}
	unplaced := len(v.Copies) < v.Entry.Copies() // as in a volume that was made while this node was down
	return unplaced && time.Since(c.heardAt) < placementWait
}

// isComing reports whether a copy is about to be available. One on a full disk is not, and the deletions
// that free space must get through.
func isComing(held cluster.ViewCopy) bool {
	if held.Report != nil && held.Report.NoRoom {
		return false
	}
	return held.State == cluster.CopyJoining || held.State == cluster.CopyUnheard
}
