package placement

import (
	"math"
	"math/bits"
	"slices"

	"weedd/volume"
)

// This file decides whether the copies that replace lost ones fit on the disks.

// unknownRoom stands for the room of a directory whose size is not known. Sums of it do not overflow.
const unknownRoom = math.MaxInt64 / 1024

// Values for the volumeSize of roomBeside.
const (
	noUploads      = 0 // leaves no room for uploads
	minimalUploads = 1 // leaves room by what the directory itself keeps for a compaction
)

// roomAboveMinimum returns how many bytes the directory takes until only its minimum is free.
func roomAboveMinimum(d volume.DiskReport) int64 {
	if d.AllB == 0 {
		return unknownRoom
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
// with the copies that are on their way it must fit in all together. Unless volumeSize is noUploads, each directory
// keeps the room for two more volumes of at least that size; see roomBeside.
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

// fitsRebuild reports whether s has room for so many more bytes of the volume. Normally room for uploads must be left.
// An urgent rebuild may take that room (see mayFillDisks). But if the volume is of a kind that goes into shards, even
// that leaves half a volume free: shards are how a full store frees itself, and they need room first.
func (d *draft) fitsRebuild(s *candidate, bytes int64) bool {
	volumeBytes, disk := d.vol.size(), d.diskTypeOf(s, &d.next)
	goesIntoShards := d.settings.putsIntoShards(d.next.Spec)
	if d.mayFillDisks() {
		if goesIntoShards {
			roomForShards := volumeBytes / 2
			bytes += roomForShards
		}
		return s.roomFor(disk, noUploads) >= bytes
	}
	if isDueForShards := goesIntoShards && d.next.Coding == nil && d.next.State == volume.StateFull; isDueForShards {
		bytes /= 4 // an estimate of the shards that will be left of this copy
	}
	return s.roomFor(disk, volumeBytes) >= bytes
}

// mayFillDisks reports whether a new copy of the volume matters more than room for uploads. That is so if the volume
// can bear no further loss, an operator empties one of its disks, or each node needs one of its shards.
func (d *draft) mayFillDisks() bool {
	isDrained := func(h volume.Holder) bool { return d.beingDrained(d.vol, h) }
	return d.bearableLosses(d.vol) == 0 || slices.ContainsFunc(d.vol.Entry.InSync, isDrained) || d.needsEveryNode()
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
	if hasWholeCopies := e.Coding == nil || e.Coding.Stage == volume.CodingBegun; hasWholeCopies {
		return max(len(left)-1, 0)
	}
	byHolder, total := vol.countDistinctShards(left)
	shardsLeftAfter := func(losses int) int { return total - worstCaseLoss(byHolder, losses) }
	losses := 0
	for losses < len(left) && shardsLeftAfter(losses+1) >= e.Coding.Data {
		losses++
	}
	return losses
}

// countDistinctShards counts the shards that each of the holders has. A shard that several have counts for the first.
// A holder without a report is taken to have all that the entry gives it.
func (vol *Volume) countDistinctShards(holders []volume.Holder) (byHolder map[volume.Holder]int, total int) {
	var seen uint32
	byHolder = map[volume.Holder]int{}
	for _, h := range holders {
		part := vol.Entry.Coding.Shards(h.Copy) &^ seen
		if r := vol.exactReport(h); r != nil {
			part &= r.Shards.Here
		}
		seen |= part
		byHolder[h] = bits.OnesCount32(part)
	}
	return byHolder, bits.OnesCount32(seen)
}

// NodesNeeded returns on how many nodes the copies or shards of the volume must lie.
func (vol *Volume) NodesNeeded() int {
	e := vol.Entry
	if e.Coding == nil {
		return e.Copies()
	}
	return shardLayout{data: e.Coding.Data, parity: e.Coding.Parity}.nodesNeeded(e.Spec.Placement)
}
