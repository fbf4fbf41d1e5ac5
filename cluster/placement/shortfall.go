package placement

import (
	"cmp"
	"math"
	"slices"

	"weedd/volume"
)

// MayLackRoom reports whether Shortfall can be more than 0 for some node. It needs no volumes.
func MayLackRoom(nodes []Node) bool {
	mostUsed, leastRoom := int64(0), int64(math.MaxInt64)
	for _, n := range nodes {
		if !n.Ready { // what it had is not known
			return true
		}
		for _, d := range n.Disks {
			mostUsed, leastRoom = max(mostUsed, int64(d.AllB)-int64(d.FreeB)), min(leastRoom, roomBeside(d, 1))
		}
	}
	return mostUsed > leastRoom
}

// Shortfall places the copies of a node elsewhere, on paper, and returns the bytes for which the disks have no room
// while uploads go on. With a dir, only the copies in that directory count. A copy that no node could take, however
// empty, does not count. Copies that volumes lack count too, since an entry forgets the copies of a disk that fails.
func Shortfall(v View, node volume.NodeID, dir string) (lacking int64) {
	p := newPlanner(v, Settings{})
	for vol := range v.eachVolume {
		h, _, holds := vol.Entry.Holder(node)
		leaves := holds && (dir == "" || !vol.isOutsideDir(h, dir))
		if !leaves && !vol.lacksHolders() {
			continue
		}
		heirs := p.heirsOf(vol, node, dir != "")
		if len(heirs) == 0 {
			continue
		}
		room := func(s *candidate) int64 { return s.roomFor(p.diskTypeOf(s, vol.Entry), 1) }
		roomiest := slices.MaxFunc(heirs, func(a, b *candidate) int { return cmp.Compare(room(a), room(b)) })
		if size := vol.expectedBytes(h); size <= room(roomiest) {
			roomiest.incoming += size
		} else {
			lacking += size
		}
	}
	return lacking
}

// lacksHolders reports whether the entry of a volume that is not in shards names fewer copies than it is to have.
func (vol *Volume) lacksHolders() bool {
	e := vol.Entry
	return e.Coding == nil && e.State != volume.StateExpired && len(e.InSync)+len(e.Joining) < e.Copies()
}

// heirsOf lists the nodes that could take what node has of vol, if they had room. mayStay includes node itself.
func (p *planner) heirsOf(vol *Volume, node volume.NodeID, mayStay bool) (heirs []*candidate) {
	e := vol.Entry
	others := slices.DeleteFunc(volume.NodesOf(slices.Concat(e.InSync, e.Joining)), func(id volume.NodeID) bool { return id == node })
	mayDoubleUp := e.Coding != nil && len(others) >= vol.NodesNeeded()
	if e.Coding == nil && len(others) >= e.Copies() { // its replacement is on the way
		return nil
	}
	for _, s := range p.all {
		switch {
		case !s.acceptsCopies() || s.ID == node && !mayStay:
		case slices.Contains(others, s.ID):
			if mayDoubleUp {
				heirs = append(heirs, s)
			}
		case e.Coding != nil || p.fitsPlacement(e.Spec.Placement, append(slices.Clip(others), s.ID)):
			heirs = append(heirs, s)
		}
	}
	return heirs
}
