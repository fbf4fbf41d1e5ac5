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

// usedAbove reports whether more than a share of the file system of d is in use.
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
		return d.Disk == disk && d.Fenced == "" && !d.Missing && d.Used < d.Max && !s.Drain.Has(d.Dir) && !usedAbove(d, highWatermark)
	})
}

// hasCopyAbove reports whether a copy in sync is on a disk of which more than share is in use.
func (c *candidates) hasCopyAbove(vol *Volume, share float64) bool {
	return slices.ContainsFunc(vol.Entry.InSync, func(h volume.Holder) bool {
		s, r := c.byID[h.Node], vol.reportFrom(h.Node)
		return s != nil && r != nil && slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool { return d.Dir == r.Dir && usedAbove(d, share) })
	})
}

// specsWithSpace lists the specs that have a complete volume on disks with enough space. It is nil
// while no disk is nearly full.
func (c *candidates) specsWithSpace(v View) map[volume.Spec]bool {
	if !slices.ContainsFunc(c.all, func(s *candidate) bool {
		return slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool { return usedAbove(d, lowWatermark) })
	}) {
		return nil
	}
	out := map[volume.Spec]bool{}
	for kind, d := range v.Resting.demands() {
		out[kind.spec] = out[kind.spec] || len(d.open) > 0
	}
	for i := range v.Volumes {
		vol := &v.Volumes[i]
		if vol.atRest {
			continue
		}
		if _, complete := c.writability(vol); complete && !out[vol.Entry.Spec] {
			out[vol.Entry.Spec] = !c.hasCopyAbove(vol, lowWatermark)
		}
	}
	return out
}

// spaceForNewFiles is Volume.spaceState, but also returns less than 0 if one of the volume's
// disks is nearly full and other volumes can take the new files.
func (p *planner) spaceForNewFiles(vol *Volume) int {
	n := vol.spaceState()
	if n >= 0 && p.specHasSpace[vol.Entry.Spec] {
		limit := highWatermark
		if vol.Entry.State == volume.StateNoRoom {
			limit = lowWatermark
		}
		if p.hasCopyAbove(vol, limit) {
			return -1
		}
	}
	return n
}
