package placement

import (
	"cmp"
	"slices"
)

// A disk is full before its last byte is used: it keeps a minimum free, and the room to compact its largest volume.
// So a small disk can be full while its share of used bytes gives the balancer no reason to act. This file moves copies
// off full disks. No such move makes another disk full, so copies cannot move back and forth.

// indexBytesPerFile is what a file takes at most in .idx and in the image of the index.
const indexBytesPerFile = 32

// spareWith returns how many bytes of new files the disk would take with a further copy of n bytes. That is
// negative if it would be full.
func (d *disk) spareWith(n int64) int64 {
	forCompaction := max(d.fs.largestCopy, n)
	return d.fs.freeBytes + d.fs.pendingFreeBytes - n - d.fs.minFreeBytes - forCompaction
}

// missingBytes returns how many bytes have yet to leave a full disk until it takes new files; 0 if it is not full.
func (d *disk) missingBytes() int64 {
	if !d.fs.isFull {
		return 0
	}
	// The node reports the disk as full. So even if spareWith finds room, at least one byte more must leave than arrives.
	untilItShrinks := 1 - d.fs.pendingFreeBytes
	return max(-d.spareWith(0), untilItShrinks, 0)
}

// pickForSpace picks a copy to move off a full disk. It takes the one after whose move the tighter of the two disks has
// the most space. It returns nil unless the target can take all that has to leave, and enough copies may move there.
func (b *balancer) pickForSpace(from, to *disk) (best *movableCopy) {
	bytesToLeave := from.missingBytes()
	if from.fs == to.fs || to.spareWith(0) <= bytesToLeave || b.isBarred(from, to.node) {
		return nil
	}
	var bestSpare, movableBytes int64
	copies := from.largestFirst()
	for i := range copies {
		c := &copies[i]
		left := to.spareWith(c.size+c.indexBytes) - b.forRepairs[to.node] // spare bytes on the target, after the move
		if c.moved || left <= 0 || !b.mayHoldInstead(to.node, c) {
			continue
		}
		movableBytes += c.size
		if spare := min(c.size-bytesToLeave, left); best == nil || spare > bestSpare {
			best, bestSpare = c, spare
		}
	}
	if movableBytes < bytesToLeave {
		return nil
	}
	return best
}

// fullDisks lists the disks off which copies have yet to move, those that need least first.
func (b *balancer) fullDisks() []*disk {
	full := slices.DeleteFunc(slices.Clone(b.disks), func(d *disk) bool { return d.missingBytes() == 0 })
	slices.SortStableFunc(full, func(x, y *disk) int { return cmp.Compare(x.missingBytes(), y.missingBytes()) })
	return full
}

// volumeLimit returns the size at which a volume on the disk takes no new files.
func (b *balancer) volumeLimit(d *disk) int64 { return d.dirs[0].VolumeLimit(b.settings.VolumeLimit) }
