package placement

import (
	"math"
	"math/bits"
	"slices"

	"weedd/volume"
)

// This file decides whether the copies that replace lost ones fit on the disks.

// Values for the volumeSize of roomBeside.
const (
	noUploads      = 0 // leaves no room for uploads
	minimalUploads = 1 // leaves room by what the directory itself keeps for a compaction
)

// roomAboveMinimum returns how many bytes the directory takes until only its minimum is free.
func roomAboveMinimum(d volume.DiskReport) int64 {
	if d.AllB == 0 {
		return math.MaxInt64 / 1024 // unknown; sums of this do not overflow
	}
	return int64(d.FreeB) - int64(d.MinFreeB)
}

// roomBeside returns how many bytes of new copies the directory takes beside its reserves. Unless volumeSize is
// noUploads, it also leaves the room for two volumes of at least that size: one for uploads, and one for a compaction.
func roomBeside(d volume.DiskReport, volumeSize int64) int64 {
	if d.AllB == 0 || volumeSize <= noUploads {
		return roomAboveMinimum(d)
	}
	oneVolume := max(int64(d.KeptB), volumeSize)
	return roomAboveMinimum(d) - 2*oneVolume
}

// roomFor returns the size in bytes of the largest further copy that s takes. The copy must fit in one directory, and
// with the copies that are on their way it must fit in all together. For volumeSize, see roomBeside.
func (s *candidate) roomFor(disk volume.DiskType, volumeSize int64) int64 {
	var largestRoom, totalRoom int64
	var countedDevices []string
	for _, d := range s.Disks {
		if d.Disk != disk || !s.dirTakesData(d) {
			continue
		}
		if isCounted := d.Device != "" && slices.Contains(countedDevices, d.Device); isCounted {
			continue // the directories of one device share its room
		}
		countedDevices = append(countedDevices, d.Device)
		room := max(roomBeside(d, volumeSize), 0)
		largestRoom, totalRoom = max(largestRoom, room), totalRoom+room
	}
	return min(largestRoom, totalRoom-s.incoming)
}

// fitsRebuild reports whether s has room for n more bytes of the volume. Normally room for uploads must be left. The
// rebuild may take that room if the volume can bear no further loss, an operator empties one of its disks, or each node
// needs one of its shards. If the spec goes into shards, half a volume stays free even then, since a full store frees
// itself by making them.
func (d *draft) fitsRebuild(s *candidate, n int64) bool {
	size, disk, isCoded := d.vol.size(), d.diskTypeOf(s, &d.next), d.settings.putsIntoShards(d.next.Spec)
	isDrained := func(h volume.Holder) bool { return d.beingDrained(d.vol, h) }
	mayFill := d.bearableLosses(d.vol) == 0 || slices.ContainsFunc(d.vol.Entry.InSync, isDrained) || d.needsEveryNode()
	switch {
	case mayFill && isCoded:
		return s.roomFor(disk, noUploads) >= n+size/2
	case mayFill:
		return s.roomFor(disk, noUploads) >= n
	case isCoded && d.next.Coding == nil && d.next.State == volume.StateFull: // of this copy, only a shard will stay
		return s.roomFor(disk, size) >= n/4
	}
	return s.roomFor(disk, size) >= n
}

// needsEveryNode reports whether the volume is in shards, and needs all nodes that take copies to spread them enough.
func (d *draft) needsEveryNode() bool {
	nodes := slices.DeleteFunc(slices.Clone(d.all), func(s *candidate) bool { return !s.acceptsCopies() })
	return d.next.Coding != nil && len(nodes) <= d.vol.NodesNeeded()
}

// bearableLosses returns how many more of its nodes vol can lose, whichever they are.
func (c *candidates) bearableLosses(vol *Volume) int {
	return vol.BearableLosses(func(h volume.Holder) bool { return c.isAlive(h) })
}

// BearableLosses returns how many more copies vol can lose without a loss of files, whichever they are. Only the good
// copies in sync are considered, and of these only those that counts accepts.
func (vol *Volume) BearableLosses(counts func(volume.Holder) bool) int {
	e := vol.Entry
	isOut := func(h volume.Holder) bool { return !counts(h) || vol.isBad(h) }
	left := slices.DeleteFunc(slices.Clone(e.InSync), isOut)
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
	shardsLeftAfter := func(losses int) int { return bits.OnesCount32(seen) - worstCaseLoss(shards, losses) }
	losses := 0
	for losses < len(left) && shardsLeftAfter(losses+1) >= e.Coding.Data {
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
