package placement

import (
	"cmp"
	"math"
	"math/bits"
	"slices"

	"weedd/volume"
)

// This file decides whether the copies that replace lost ones fit on the disks.

// roomBeside returns how many bytes of new copies the directory takes beside its reserves. With an upload of more than 0
// it leaves room for new files too, and for the compaction of a volume of that size.
func roomBeside(d volume.DiskReport, upload int64) int64 {
	if d.AllB == 0 {
		return math.MaxInt64 / 1024 // unknown
	}
	room := int64(d.FreeB) - int64(d.MinFreeB)
	if upload > 0 {
		room -= 2 * max(int64(d.KeptB), upload)
	}
	return room
}

// roomFor returns the size of the largest further copy that s takes, after those on their way. See roomBeside.
func (s *candidate) roomFor(disk volume.DiskType, upload int64) int64 {
	var largest, all int64
	var devices []string
	for _, d := range s.Disks {
		if d.Disk != disk || d.Fenced != "" || d.Missing || s.Drain.Has(d.Dir) || d.Device != "" && slices.Contains(devices, d.Device) {
			continue
		}
		devices = append(devices, d.Device)
		room := max(roomBeside(d, upload), 0)
		largest, all = max(largest, room), all+room
	}
	return min(largest, all-s.incoming)
}

// fitsRebuild reports whether s has room for n more bytes of the volume. They may fill its disk, which stops uploads, only
// if the volume can bear no further loss, or an operator empties another disk.
func (d *draft) fitsRebuild(s *candidate, n int64) bool {
	upload := d.vol.size()
	isDrained := func(h volume.Holder) bool { return d.beingDrained(d.vol, h) }
	if d.bearableLosses(d.vol) == 0 || slices.ContainsFunc(d.vol.Entry.InSync, isDrained) {
		upload = 0
	}
	return s.roomFor(d.diskTypeOf(s, &d.next), upload) >= n
}

// bearableLosses returns how many more of its nodes vol can lose, whichever they are.
func (c *candidates) bearableLosses(vol *Volume) int {
	return vol.BearableLosses(func(h volume.Holder) bool { return c.isAlive(h) })
}

// BearableLosses returns how many of the copies in sync for which counts is true can be lost without a loss of files.
func (vol *Volume) BearableLosses(counts func(volume.Holder) bool) int {
	e := vol.Entry
	left := slices.DeleteFunc(slices.Clone(e.InSync), func(h volume.Holder) bool { return !counts(h) || vol.isBad(h) })
	if e.Coding == nil || e.Coding.Stage == volume.CodingBegun {
		return max(len(left)-1, 0)
	}
	var seen uint32
	shards := map[volume.Holder]int{}
	for _, h := range left {
		part := e.Coding.Shards(h.Copy) &^ seen
		if r := vol.exactReport(h); r != nil {
			part &= r.Shards.Here
		}
		seen |= part
		shards[h] = bits.OnesCount32(part)
	}
	losses := 0
	for losses < len(left) && bits.OnesCount32(seen)-worstCaseLoss(shards, losses+1) >= e.Coding.Data {
		losses++
	}
	return losses
}

// NodesNeeded returns on how many nodes the copies or shards of the volume must lie.
func (vol *Volume) NodesNeeded() int {
	e := vol.Entry
	if e.Coding == nil {
		return e.Copies()
	}
	return shardLayout{data: e.Coding.Data, parity: e.Coding.Parity}.nodesNeeded(e.Spec.Placement)
}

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
