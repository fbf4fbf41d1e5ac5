package placement

import (
	"cmp"
	"math"
	"slices"

	"weedd/volume"
)

// MayLackRoom is a quick check for Shortfall that needs no volumes. It returns false if the loss of so many nodes
// surely leaves no shortfall, because that many of the fullest disks would fit on the one with the least room.
func MayLackRoom(nodes []Node, losses int) bool {
	mostUsed, leastRoom := int64(0), int64(math.MaxInt64)
	for _, n := range nodes {
		if !n.Ready { // what it had is not known
			return true
		}
		for _, d := range n.Disks {
			mostUsed = max(mostUsed, int64(d.AllB)-int64(d.FreeB))
			leastRoom = min(leastRoom, roomBeside(d, minimalUploads))
		}
	}
	return int64(losses)*mostUsed > leastRoom
}

// Shortfall returns how many bytes could not be rebuilt for lack of room, if a node were lost while uploads go on. With
// a dir, only that directory is lost. A copy that no node could take, however empty, does not count. Copies that
// volumes lack already do count, since an entry forgets the copies of a disk that fails.
func Shortfall(v View, node volume.NodeID, dir string) int64 {
	withoutRoom, _ := shortfall(v, loss{nodes: []volume.NodeID{node}, dir: dir})
	return withoutRoom
}

// ShortfallOfTwo is Shortfall for two nodes that are lost together.
func ShortfallOfTwo(v View, a, b volume.NodeID) int64 {
	withoutRoom, _ := shortfall(v, loss{nodes: []volume.NodeID{a, b}})
	return withoutRoom
}

// NotRebuilt returns all bytes that would wait for a new disk after the loss of these nodes: their shortfall, and the
// copies and shards that no other node could take.
func NotRebuilt(v View, nodes ...volume.NodeID) int64 {
	withoutRoom, withoutNode := shortfall(v, loss{nodes: nodes})
	return withoutRoom + withoutNode
}

// RepairShortfall returns how many bytes of room the rebuilds lack, once the nodes that are down count as lost.
func RepairShortfall(v View) int64 { return repairShortfall(v, loss{}) }

// RepairMayLackRoom reports whether room may be what the rebuilds wait for. That can be so without a shortfall: a
// rebuild leaves room for two volumes of its own size, even on a disk that has only small shards.
func RepairMayLackRoom(v View) bool { return repairShortfall(v, loss{leavesOwnSize: true}) > 0 }

// repairShortfall adds the nodes that are down to a loss without nodes.
func repairShortfall(v View, down loss) int64 {
	var overdrawn int64 // by the rebuilds that have begun
	for _, s := range newPlanner(v, Settings{}).all {
		if !s.Alive {
			down.nodes = append(down.nodes, s.ID)
		} else if s.incoming > 0 {
			overdrawn += max(-s.roomFor(usualDisk([]Node{s.Node}), noUploads), 0)
		}
	}
	withoutRoom, _ := shortfall(v, down)
	return withoutRoom + overdrawn
}

// A loss is of whole nodes, or with dir of that directory of one node.
type loss struct {
	nodes []volume.NodeID
	dir   string

	leavesOwnSize bool // each rebuild leaves the most room for uploads that fitsRebuild may demand
}

func (l loss) hits(node volume.NodeID) bool { return slices.Contains(l.nodes, node) }

// copiesToReplace returns the copies of vol that the loss takes. If it takes none, but vol lacks a copy already, it
// returns one zero Holder for that missing copy.
func (l loss) copiesToReplace(vol *Volume) (lost []volume.Holder) {
	for _, node := range l.nodes {
		if h, holds := vol.holderAt(Location{Node: node, Dir: l.dir}); holds {
			lost = append(lost, h)
		}
	}
	if len(lost) == 0 && vol.lacksHolders() {
		return []volume.Holder{noHolder}
	}
	return lost
}

// shortfall rebuilds the copies that the loss l takes, on paper: each goes to the roomiest node that could hold it. It
// returns the bytes for which that node lacks room, and the bytes that no node could take, however empty.
func shortfall(v View, l loss) (withoutRoom, withoutNode int64) {
	p := newPlanner(v, Settings{})
	for vol := range v.eachVolume {
		e, lostCopies := vol.Entry, l.copiesToReplace(vol)
		if len(lostCopies) == 0 {
			continue
		}
		holderNodes := slices.DeleteFunc(volume.NodesOf(slices.Concat(e.InSync, e.Joining)), l.hits)
		uploads := int64(minimalUploads)
		if l.leavesOwnSize {
			uploads = max(uploads, vol.size())
		}
		room := func(s *candidate) int64 { return s.roomFor(p.diskTypeOf(s, e), uploads) }
		for _, h := range lostCopies {
			if e.Coding == nil && len(holderNodes) >= e.Copies() { // it has enough copies
				break
			}
			heirs, size := p.heirsOf(vol, holderNodes, l), vol.expectedBytes(h)
			if len(heirs) == 0 {
				withoutNode += size
				continue
			}
			roomiest := slices.MaxFunc(heirs, func(a, b *candidate) int { return cmp.Compare(room(a), room(b)) })
			holderNodes = append(holderNodes, roomiest.ID)
			if size <= room(roomiest) {
				roomiest.incoming += size // so that later copies find less room there
			} else {
				withoutRoom += size
			}
		}
	}
	return withoutRoom, withoutNode
}

// lacksHolders reports whether the entry of a volume that is not in shards names fewer copies than it is to have.
func (vol *Volume) lacksHolders() bool {
	e := vol.Entry
	return e.Coding == nil && e.State != volume.StateExpired && len(e.InSync)+len(e.Joining) < e.Copies()
}

// heirsOf lists the nodes that could take a lost copy of vol, if they had room. others are the nodes that still hold
// vol. One of these can take only shards, and only if they are enough nodes for the shards to survive further losses.
func (p *planner) heirsOf(vol *Volume, others []volume.NodeID, l loss) (heirs []*candidate) {
	e := vol.Entry
	holdersMayTakeMore := e.Coding != nil && len(others) >= vol.NodesNeeded()
	for _, s := range p.all {
		switch {
		case !s.acceptsCopies() || l.hits(s.ID) && l.dir == "":
		case slices.Contains(others, s.ID):
			if holdersMayTakeMore {
				heirs = append(heirs, s)
			}
		case e.Coding != nil || p.fitsPlacement(e.Spec.Placement, append(slices.Clip(others), s.ID)):
			heirs = append(heirs, s)
		}
	}
	return heirs
}
