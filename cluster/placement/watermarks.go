package placement

import (
	"slices"

	"weedd/volume"
)

const (
	// highWatermark is the share of a file system that may be in use. Beyond that, copies move
	// away from it, and new volumes and files go elsewhere if possible.
	highWatermark = 0.9
	// lowWatermark is the share below which it gets new files again.
	lowWatermark = 0.88
)

func usedAbove(d volume.DiskReport, share float64) bool {
	return d.AllB > 0 && float64(d.FreeB) < (1-share)*float64(d.AllB)
}

// NearlyFullDirs lists the directories that are so full that their volumes may be closed to new files.
func NearlyFullDirs(disks []volume.DiskReport) (dirs []string) {
	for _, d := range disks {
		if usedAbove(d, lowWatermark) {
			dirs = append(dirs, d.Dir)
		}
	}
	return dirs
}

// hasSpareSpace reports whether a new copy would come to a disk that is not nearly full.
func (s *candidate) hasSpareSpace(disk volume.DiskType) bool {
	return s.hasFreeSlot(disk) && slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool {
		return d.Disk == disk && s.dirTakesCopies(d) && !usedAbove(d, highWatermark)
	})
}

// hasCopyAbove reports whether vol has a copy in sync on a disk of which more than share is in use.
func (c *candidates) hasCopyAbove(vol *Volume, share float64) bool {
	return slices.ContainsFunc(vol.Entry.InSync, func(h volume.Holder) bool {
		s, r := c.byID[h.Node], vol.reportFrom(h.Node)
		isItsDirAbove := func(d volume.DiskReport) bool { return d.Dir == r.Dir && usedAbove(d, share) }
		return s != nil && r != nil && slices.ContainsFunc(s.Disks, isItsDirAbove)
	})
}

// specsWithSpace maps a spec to true if one of its open volumes has all its copies, and none on a disk filled above
// lowWatermark. If no disk at all is that full, no volume need be closed, and the result is nil.
func (c *candidates) specsWithSpace(v View) map[volume.Spec]bool {
	hasNearlyFullDisk := func(s *candidate) bool {
		return slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool { return usedAbove(d, lowWatermark) })
	}
	if !slices.ContainsFunc(c.all, hasNearlyFullDisk) {
		return nil
	}
	out := map[volume.Spec]bool{}
	// The volumes at rest come as sums. An open one is at rest only with all its copies, on disks with such space.
	for kind, d := range v.Resting.demands() {
		out[kind.spec] = out[kind.spec] || len(d.open) > 0
	}
	for vol := range v.eachVolume {
		if vol.atRest || out[vol.Entry.Spec] {
			continue
		}
		if _, complete := c.writability(vol); complete && !c.hasCopyAbove(vol, lowWatermark) {
			out[vol.Entry.Spec] = true
		}
	}
	return out
}

// spaceForNewFiles says whether vol has space for new files. Beyond what its copies report, a disk that is
// only nearly full counts as lacking space if other volumes of the spec can take the files. A volume that
// was closed for that reason opens again only below the low watermark.
func (p *planner) spaceForNewFiles(vol *Volume) diskSpace {
	space := vol.reportedSpace()
	if space == spaceLacking || !p.specHasSpace[vol.Entry.Spec] {
		return space
	}
	limit := highWatermark
	if vol.Entry.State == volume.StateNoRoom {
		limit = lowWatermark
	}
	if p.hasCopyAbove(vol, limit) {
		return spaceLacking
	}
	return space
}
