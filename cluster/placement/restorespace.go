package placement

import (
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// restoreFillLimit is the share of a file system that a restore may fill. Nodes stop writing near its end.
const restoreFillLimit = 0.99

// restoreSpace chooses nodes for volumes whose size is known before they are filled.
type restoreSpace struct{ *balancer }

// newRestoreSpace counts the bytes and slots that are taken on each node: by the copies that it has, by those on their
// way to it, and by the planned loads. A directory without a limit on its volumes counts as having endless slots.
func newRestoreSpace(v View, settings Settings, planned []cluster.PlannedLoad) restoreSpace {
	r := restoreSpace{newBalancer(v, settings)}
	for _, l := range planned {
		s := r.byID[l.Node]
		if s == nil || l.Copies <= 0 {
			continue
		}
		portions := min(l.Copies, maxPlannedCopies)
		for range portions { // one by one, so that the bytes spread over the node's disks
			r.addBytes(s, l.Disk, l.Bytes/int64(portions))
		}
		s.freeSlots[l.Disk] -= l.Copies
		s.copies += l.Copies
	}
	for _, s := range r.all {
		for _, d := range s.Disks {
			hasNoLimit := d.Max-d.Used == volume.SpareSlots // such a directory always reports this many free slots
			if hasNoLimit && s.dirTakesData(d) {
				s.freeSlots[d.Disk] += unlimitedSlots
			}
		}
	}
	return r
}

const (
	// maxPlannedCopies bounds the steps in which a planned load is spread.
	maxPlannedCopies = 64
	unlimitedSlots   = 1 << 24
)

// roomiestDisk returns the disk of s with the most room; nil if its size is not known.
func (r restoreSpace) roomiestDisk(s *candidate, kind volume.DiskType) (best *disk) {
	room := func(d *disk) int64 { return d.fs.freeBytes + d.fs.pendingFreeBytes }
	for _, d := range r.disks {
		usable := func(dir volume.DiskReport) bool { return dir.Fenced == "" && dir.Used < dir.Max }
		takesCopy := d.node == s && d.diskType == kind && slices.ContainsFunc(d.dirs, usable)
		if takesCopy && (best == nil || room(d) > room(best)) {
			best = d
		}
	}
	return best
}

// addBytes counts n more bytes on the disk of s that would get the next copy. n may be negative.
func (r restoreSpace) addBytes(s *candidate, kind volume.DiskType, n int64) {
	if d := r.roomiestDisk(s, kind); d != nil {
		d.volumeBytes += n
		d.fs.pendingFreeBytes -= n
	}
}

// release counts the space and the slots of an unfinished restore as free. Its partial copies are
// deleted when it starts over.
func (r restoreSpace) release(vol *Volume) {
	e, abandoned := vol.Entry, catalog.AbandonedWith(vol.Entry)
	for _, c := range vol.Copies {
		if s := r.byID[c.Node]; s != nil && IsPartial(abandoned, c.Report) {
			r.addBytes(s, e.Spec.Disk, -e.Restoring.Log.End)
			s.freeSlots[e.Spec.Disk]++
		}
	}
}

// hasRoom reports whether s has a slot for a copy of that size, and its disk is then filled to that share at most. A
// disk whose size is not known counts as having room.
func (r restoreSpace) hasRoom(s *candidate, kind volume.DiskType, size int64, share float64) bool {
	d := r.roomiestDisk(s, kind)
	return s.hasFreeSlot(kind) && (d == nil || d.fsUsageWith(size) <= share)
}

// reserve returns the nodes for all copies of a volume of size bytes, the primary first, and counts their space as
// taken. It leaves out the nodes that are blocked, because they have foreign files with the volume's number.
func (r restoreSpace) reserve(spec volume.Spec, size int64, blocked func(*candidate) bool) ([]volume.NodeID, error) {
	for _, share := range []float64{highWatermark, restoreFillLimit} { // fill disks further only if it fits nowhere else
		fits := func(s *candidate) bool { return !blocked(s) && r.hasRoom(s, spec.Disk, size, share) }
		if nodes := r.reserveOn(spec, size, fits); nodes != nil {
			return nodes, nil
		}
	}
	return nil, r.errNoNodes(spec, size, blocked)
}

// reserveOn chooses the nodes for all copies of a volume among those that fits accepts, the primary first, and counts
// their space as taken. It prefers emptier disks, and returns nil if the nodes are too few.
func (r restoreSpace) reserveOn(spec volume.Spec, size int64, fits func(*candidate) bool) []volume.NodeID {
	for _, s := range r.all {
		s.specCopies = 0 // findFullLayout sorts by this first, so here it holds the disk's percentage in use
		if d := r.roomiestDisk(s, spec.Disk); d != nil {
			s.specCopies = int(100 * d.fullnessWith(0))
		}
	}
	takesIt := func(s *candidate) bool { return s.SupportsRestore && fits(s) }
	nodes := r.findFullLayout(GrowRequest{Spec: spec}, takesIt)
	if nodes == nil {
		return nil
	}
	for _, id := range nodes {
		r.addBytes(r.byID[id], spec.Disk, size)
	}
	r.reserveVolume(nodes, spec.Disk)
	return nodes
}

// errNoNodes says, node by node, why reserve has found no place for a volume. The error matches ErrAway if waiting may
// help: the volume would fit if the nodes that are not ready came back, or a node's location is unknown.
func (r restoreSpace) errNoNodes(spec volume.Spec, size int64, blocked func(*candidate) bool) error {
	var why []string
	mayFit := map[*candidate]bool{} // the nodes that can take a copy now, or perhaps once they are ready
	for _, s := range r.all {
		reason := ""
		switch {
		case !s.isStaying(): // it is being drained, or was replaced
		case !s.Ready:
			mayFit[s] = true
			reason = "is down or not ready: start it, or weedd drain it if it is lost"
		case !s.SupportsRestore:
			reason = "runs an older version of weedd: upgrade it"
		case blocked(s):
			reason = "has SeaweedFS's files with that number: move them out of the directory"
		case !s.hasFreeSlot(spec.Disk):
			reason = fmt.Sprintf("has no slot left for it (%s)", s.whyFull(spec.Disk))
		case !r.hasRoom(s, spec.Disk, size, restoreFillLimit):
			reason = "has too little space left for it"
		default:
			mayFit[s] = true
		}
		if reason != "" {
			why = append(why, fmt.Sprintf("node %s %s", s.ID, reason))
		}
	}
	text := fmt.Sprintf("it has %s, and replication %s needs %s; %s",
		cluster.Bytes(size), spec.Placement, describePlacement(spec.Placement), strings.Join(why, "; "))
	fitsLater := func(s *candidate) bool { return mayFit[s] }
	if r.hasUnknownLocation() || r.findFullLayout(GrowRequest{Spec: spec}, fitsLater) != nil {
		return fmt.Errorf("%w: %s", ErrAway, text)
	}
	return fmt.Errorf("%s; add disks or volume servers, or restore less with --collection or --replication", text)
}
