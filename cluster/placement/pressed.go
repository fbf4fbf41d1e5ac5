package placement

import (
	"slices"

	"weedd/volume"
)

const (
	// pressed is the share of a file system that may be in use. Beyond that, copies move
	// away from it, and new volumes and files go elsewhere if possible.
	pressed = 0.9
	// eased is the share below which it gets new files again.
	eased = 0.88
)

// over reports whether more than a share of the file system of d is in use.
func over(d volume.DiskReport, share float64) bool {
	return d.AllB > 0 && float64(d.FreeB) < (1-share)*float64(d.AllB)
}

// roomy reports whether a new copy would come to a disk that is not nearly full.
func (s *site) roomy(disk volume.DiskType) bool {
	return s.room(disk) && slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool {
		return d.Disk == disk && d.Fenced == "" && !d.Missing && d.Used < d.Max && !s.Drain.Has(d.Dir) && !over(d, pressed)
	})
}

// tight reports whether a copy in sync is on a disk of which more than share is in use.
func (c *sites) tight(vol *Volume, share float64) bool {
	return slices.ContainsFunc(vol.Entry.InSync, func(h volume.Holder) bool {
		s, r := c.byID[h.Node], vol.report(h.Node)
		return s != nil && r != nil && slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool { return d.Dir == r.Dir && over(d, share) })
	})
}

// spared lists the specs that have a whole volume on disks with enough space. It is nil
// while no disk is nearly full.
func (c *sites) spared(v View) map[volume.Spec]bool {
	if !slices.ContainsFunc(c.all, func(s *site) bool {
		return slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool { return over(d, eased) })
	}) {
		return nil
	}
	out := map[volume.Spec]bool{}
	for i := range v.Volumes {
		vol := &v.Volumes[i]
		if _, whole := c.usable(vol); whole && !out[vol.Entry.Spec] {
			out[vol.Entry.Spec] = !c.tight(vol, eased)
		}
	}
	return out
}

// room is vol.room, but also returns less than 0 if one of the volume's disks is nearly
// full and other volumes can take the new files.
func (p *plan) room(vol *Volume) int {
	n := vol.room()
	if n >= 0 && p.others[vol.Entry.Spec] {
		limit := pressed
		if vol.Entry.State == volume.StateNoRoom {
			limit = eased
		}
		if p.tight(vol, limit) {
			return -1
		}
	}
	return n
}
