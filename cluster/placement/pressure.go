package placement

import (
	"math"
	"slices"

	"weedd/volume"
)

// This file measures how short of room a store is, and how much room shards may take.

const (
	// pressedAbove is the share of a disk in use from which its full volumes go into shards at once.
	pressedAbove = 0.75
	// A store is tight with less room for uploads than this, counted in volumes for each disk. A rewrite takes up to one.
	tightBelow = 1.5
	// brimBelow is the room, in the same unit, below which even little garbage is worth a rewrite.
	brimBelow = 0.5
)

// isPressed reports whether vol has a copy on a disk that is short of room.
func (c *candidates) isPressed(vol *Volume) bool {
	return c.fullestDisk(vol) > pressedAbove || vol.reportedSpace() == spaceLacking
}

// fullestDisk returns the share in use of the fullest disk with a copy of vol in sync.
func (c *candidates) fullestDisk(vol *Volume) (share float64) {
	for _, h := range vol.Entry.InSync {
		if d, ok := c.diskOfCopy(vol, h); ok && d.AllB > 0 {
			share = max(share, 1-float64(d.FreeB)/float64(d.AllB))
		}
	}
	return share
}

// hasWorkingDir reports whether d is a directory of s that is at worst full, and is not being drained.
func (s *candidate) hasWorkingDir(d volume.DiskReport) bool {
	return isAtWorstFull(d) && !s.Drain.Has(d.Dir)
}

// isAtWorstFull reports whether the directory d is there, and takes new data unless it is full.
func isAtWorstFull(d volume.DiskReport) bool {
	return !d.Missing && (d.Fenced == "" || d.Full)
}

// uploadRoom is what the disks take of the uploads of one spec, while these stay in copies.
type uploadRoom struct {
	bytes   int64
	volumes float64 // how many full volumes that is for each disk
}

func (r uploadRoom) isTight() bool { return r.volumes < tightBelow }

// uploadRoomFor returns the room for uploads like those of spec, after the copies and shards that are on their way.
func (p *planner) uploadRoomFor(spec volume.Spec) uploadRoom {
	kind := volume.Spec{Disk: spec.Disk, Placement: spec.Placement}
	if room, ok := p.uploadRooms[kind]; ok {
		return room
	}
	room := p.measureUploadRoom(spec)
	if p.uploadRooms == nil {
		p.uploadRooms = map[volume.Spec]uploadRoom{}
	}
	p.uploadRooms[kind] = room
	return room
}

func (p *planner) measureUploadRoom(spec volume.Spec) uploadRoom {
	var nodeRooms []int64
	var bytesOfOneVolumePerDisk int64
	for _, s := range p.all {
		takesNoUploads := func(d volume.DiskReport) bool { return d.Disk != spec.Disk || !s.hasWorkingDir(d) }
		dirs := slices.DeleteFunc(slices.Clone(s.Disks), takesNoUploads)
		if !s.Ready || len(dirs) == 0 {
			continue
		}
		var room int64
		for _, d := range dirs {
			room += max(roomAboveMinimum(d)-int64(d.KeptB), 0)
			bytesOfOneVolumePerDisk += d.VolumeLimit(p.settings.VolumeLimit)
		}
		nodeRooms = append(nodeRooms, max(room-s.incoming, 0))
	}
	if len(nodeRooms) == 0 { // without disks, the trouble is not one of room
		return uploadRoom{volumes: math.Inf(1)}
	}
	copies := min(spec.Placement.Copies(), len(nodeRooms))
	uploadBytes := evenShare(nodeRooms, copies)
	bytesOfAllCopies := float64(uploadBytes) * float64(copies)
	return uploadRoom{bytes: uploadBytes, volumes: bytesOfAllCopies / float64(bytesOfOneVolumePerDisk)}
}

// roomiestFor returns a test for the nodes that are best for a new volume of spec: those with room for a full one on a
// disk that is not nearly full. If too few have that much, it accepts those with the most room, so that the disks fill
// up together.
func (c *candidates) roomiestFor(spec volume.Spec) func(*candidate) bool {
	var rooms []int64
	for _, s := range c.all {
		rooms = append(rooms, s.roomForNewVolume(spec.Disk))
	}
	slices.Sort(rooms)
	return func(s *candidate) bool {
		enough := nthLargest(rooms, spec.Placement.Copies()) // so that there is a node for each copy
		return s.hasFreeSlot(spec.Disk) && s.roomForNewVolume(spec.Disk) >= enough
	}
}

// nthLargest returns the n-th largest of the ascending values, or the smallest if there are fewer than n.
func nthLargest(ascending []int64, n int) int64 { return ascending[max(len(ascending)-n, 0)] }

// roomForNewVolume returns the room for uploads in the best directory of s. It returns math.MaxInt64 if a full volume
// fits there and the disk is not nearly full, so that all nodes with plenty of room count as equal.
func (s *candidate) roomForNewVolume(disk volume.DiskType) (room int64) {
	for _, d := range s.Disks {
		if d.Disk == disk && s.acceptsCopies() && s.dirTakesCopies(d) {
			kept := int64(d.KeptB) // as much as a full volume has
			roomHere := roomAboveMinimum(d) - kept - s.incoming
			if roomHere >= kept && !usedAbove(d, highWatermark) {
				return math.MaxInt64
			}
			room = max(room, roomHere)
		}
	}
	return room
}

// evenShare returns how many bytes of data fit into the rooms, if each byte takes room in so many different ones. That
// is the sum of the rooms divided by pieces, unless one room is larger than that share. Such a room can take only one
// piece of each byte, so the other pieces have to share the other rooms.
func evenShare(rooms []int64, pieces int) int64 {
	if len(rooms) < pieces {
		return 0
	}
	rooms = slices.Sorted(slices.Values(rooms))
	var sum int64
	for _, r := range rooms {
		sum += r
	}
	for _, largest := range slices.Backward(rooms) {
		if largest <= sum/int64(pieces) {
			break
		}
		sum, pieces = sum-largest, pieces-1 // it takes one piece, and the rest of it is of no use
	}
	return sum / int64(pieces)
}

// isBoundForShards reports whether vol is kept in copies only until it is full, or until its turn has come.
func (vol *Volume) isBoundForShards(code CodeSettings) bool {
	e := vol.Entry
	isWanted := e.Form == volume.FormShards || e.Form == "" && code.appliesTo(e.Spec.Collection)
	return e.Coding == nil && isWanted && savesByShards(e.Spec) && e.State.Changeable()
}

// savesByShards reports whether volumes of spec are worth putting into shards. Those that expire are not, and a single
// copy is smaller than its shards.
func savesByShards(spec volume.Spec) bool { return spec.TTL.IsZero() && spec.Placement.Copies() > 1 }

// sheddable returns for each directory the bytes of the whole copies that shards will replace.
func sheddable(v View, code CodeSettings) map[Location]int64 {
	bytes := map[Location]int64{}
	for vol := range v.eachVolume {
		coding := vol.Entry.Coding
		headsForShards := coding != nil && coding.Stage != volume.CodingPlain
		for _, c := range vol.Copies {
			switch at := (Location{Node: c.Node, Dir: c.Report.Dir}); {
			case vol.isBoundForShards(code):
				bytes[at] += c.Report.Size
			case headsForShards && c.Report.Whole > 0: // the copy has yet to shed the encoded bytes
				bytes[at] += coding.End
			}
		}
	}
	return bytes
}

// shardRoom is what one node has for the shards of one volume, in bytes.
type shardRoom struct {
	now   int64
	later int64 // once its whole copies are shed
}

// shardRoomOn returns the room for shards of vol in the best directory of s, and false if s has no directory for them.
// Unless s is compacting, the shards may borrow from the room that the directory keeps for compactions.
func (p *planner) shardRoomOn(s *candidate, vol *Volume, code CodeSettings) (best shardRoom, ok bool) {
	if p.sheddable == nil {
		p.sheddable = sheddable(p.view, code)
	}
	var own *volume.CopyReport // beside which a holder puts its shards
	if volume.HasNode(vol.Entry.InSync, s.ID) {
		own = vol.reportFrom(s.ID)
	}
	for _, d := range s.Disks {
		isPlace := d.Disk == p.diskTypeOf(s, vol.Entry) && d.Used < d.Max
		if own != nil {
			isPlace = own.Dir == d.Dir || own.Dir == ""
		}
		if !isPlace || !s.hasWorkingDir(d) {
			continue
		}
		whole := p.sheddable[Location{Node: s.ID, Dir: d.Dir}]
		room := shardRoom{now: roomAboveMinimum(d) - int64(d.KeptB) - s.incoming}
		room.later = room.now + whole
		if !slices.Contains(code.Compacting, s.ID) {
			l := loan{whole: whole, byHolder: own != nil, debt: p.debtOfHolders(vol), isLastResort: !code.AwaitsRoom}
			room.now = max(room.now, s.roomWithLoan(d, l))
		}
		if !ok || room.now > best.now {
			best, ok = room, true
		}
	}
	return best, ok
}

// loan describes shards that would borrow the room which a disk keeps for compactions.
type loan struct {
	whole        int64 // bytes of the disk's whole copies, which will repay it
	byHolder     bool  // one of them is of this volume
	debt         int64 // see debtOfHolders
	isLastResort bool  // no other work frees room
}

// roomWithLoan returns the bytes that shards of a volume may take in d, if they may borrow the room that d keeps for
// compactions. A disk repays the loan when it sheds whole copies, so normally it lends no more than these take. It
// lends more if it holds the volume, or if the volume's holders are in debt: they lack much of their own kept room.
func (s *candidate) roomWithLoan(d volume.DiskReport, l loan) int64 {
	keptBytes := int64(d.KeptB)
	roomWithAllKept := roomAboveMinimum(d) - s.incoming + s.heldBackOn(d)
	roomWithoutLoan := roomWithAllKept - keptBytes
	roomWithMostOfMinimum := roomWithAllKept + int64(d.MinFreeB)/8*7
	repayableBytes := min(l.whole, keptBytes)
	holdersInDebt := l.debt > 0                  // only these shards can end that, so every disk lends
	awaitsNoShards := s.incoming == s.catchingUp // all bytes on their way to s are of volumes without shards

	var room int64
	switch {
	case holdersInDebt && l.isLastResort && awaitsNoShards: // uploads may have taken a part of the minimum too
		room = roomWithMostOfMinimum
	case holdersInDebt, l.byHolder: // a holder is repaid at once, when it sheds its whole copy
		room = roomWithAllKept
	default:
		room = roomWithoutLoan + repayableBytes
	}
	if l.byHolder {
		return room
	}
	// Any other disk keeps the room for its own shards of one of its whole copies. And after these have repaid what they
	// can, its debt must not exceed the holders'. Otherwise uploads to large disks would overdraw small ones for good.
	forOwnShards := repayableBytes / 2
	upToSameDebt := roomWithoutLoan + l.whole + l.debt
	return min(room, roomWithMostOfMinimum-forOwnShards, upToSameDebt)
}

// heldBackOn returns how many of the bytes that are catching up on s cannot be written to d. Such copies stop at the
// room that d keeps for compactions, and wait until shards free more. So shards may take the room of these bytes.
func (s *candidate) heldBackOn(d volume.DiskReport) int64 {
	usableMinimum := int64(d.MinFreeB) / 4 * 3
	writable := max(roomAboveMinimum(d)+usableMinimum-int64(d.KeptB), 0)
	return max(s.catchingUp-writable, 0)
}

// debtOfHolders returns the largest debt of any disk with a copy of vol in sync. A disk's debt is what it lacks of the
// room that it keeps for compactions. A disk that still has three quarters of that room has no debt.
func (c *candidates) debtOfHolders(vol *Volume) (debt int64) {
	for _, h := range vol.Entry.InSync {
		if d, ok := c.diskOfCopy(vol, h); ok && roomAboveMinimum(d) < int64(d.KeptB)/4*3 {
			debt = max(debt, int64(d.KeptB)-roomAboveMinimum(d))
		}
	}
	return debt
}
