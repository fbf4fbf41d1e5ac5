package placement

import (
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// A volume returns from a backup as whole copies, which take more room than its shards will. So a store that codes
// takes a large backup in waves: a volume that does not fit yet waits until earlier ones are in shards.

// goesIntoShards reports whether a volume of spec that is restored as r will go into shards: the settings ask for that,
// and some scheme saves space and survives enough losses on the nodes that are ready and stay.
func (p *restorePlanner) goesIntoShards(spec volume.Spec, r volume.Restoring) bool {
	if !p.req.Code.appliesTo(spec.Collection) || r.StaysWhole(spec) {
		return false
	}
	nodes := slices.DeleteFunc(slices.Clone(p.all), func(s *candidate) bool { return !s.isStaying() || !s.Ready })
	if len(nodes) == 0 {
		return false
	}
	return slices.ContainsFunc(p.req.Code.shardSchemes(), func(l shardLayout) bool {
		l.nodes = nodes
		l.distribute(spec.Placement, nil, 0) // without regard to room
		return l.savesSpace(&volume.Entry{Spec: spec}, r.Log.End) && l.survivesLosses(spec.Placement, noExtraHost)
	})
}

// expectsRoom reports whether erasure coding will free room, by volumes that the cluster has or that a dry run has
// planned.
func (p *restorePlanner) expectsRoom() bool {
	if p.req.Code.IdleAfter == 0 { // no volume goes into shards by itself
		return false
	}
	return len(p.req.Planned) > 0 || slices.ContainsFunc(p.view.Volumes, p.willFreeRoom)
}

// willFreeRoom reports whether vol is being put into shards, or will be once it has its turn.
func (p *restorePlanner) willFreeRoom(vol Volume) bool {
	switch e := vol.Entry; {
	case e.Coding != nil:
		return e.Coding.Stage == volume.CodingBegun
	case e.Restoring != nil:
		return p.goesIntoShards(e.Spec, *e.Restoring)
	case e.State != volume.StateFull:
		return false
	default:
		asIfRestored := volume.Restoring{Log: volume.LogPrefix{End: vol.size()}, Form: e.Form}
		return p.goesIntoShards(e.Spec, asIfRestored)
	}
}

// placeBesideShards reserves nodes for a volume of size bytes. Each must not be blocked, and must still have room for
// the shards of earlier volumes. If only room is lacking, the outcome is that the volume waits. If anything else is
// lacking, waiting would not help, and decided is false.
func (p *restorePlanner) placeBesideShards(
	spec volume.Spec, size int64, blocked func(*candidate) bool,
) (o cluster.RestoreOutcome, decided bool) {
	keepsRoom := func(s *candidate) bool { return !blocked(s) && p.keepsRoomForShards(s, spec.Disk, size) }
	if nodes := p.reserveOn(spec, size, keepsRoom); nodes != nil {
		return cluster.RestoreOutcome{State: cluster.RestoreFilling, Spec: spec, Nodes: nodes}, true
	}
	lacksOnlyRoom := func(s *candidate) bool {
		takesRestores := s.isStaying() && s.Ready && s.SupportsRestore
		mayHaveSlot := s.hasFullDir() || s.hasFreeSlot(spec.Disk) // the slots of a full directory are not counted
		return takesRestores && mayHaveSlot && !blocked(s)
	}
	if p.findFullLayout(GrowRequest{Spec: spec}, lacksOnlyRoom) == nil {
		return o, false
	}
	const why = "it has no room until other volumes are in shards"
	return cluster.RestoreOutcome{State: cluster.RestoreWaiting, Spec: spec, Why: why}, true
}

// keepsRoomForShards reports whether s takes a copy of that size, and then still has its reserve and the room of two
// volumes: one for a compaction, and one for shards.
func (r restoreSpace) keepsRoomForShards(s *candidate, kind volume.DiskType, size int64) bool {
	d := r.roomiestDisk(s, kind)
	if d == nil || d.fs.totalBytes <= 0 { // its size is not known
		return s.hasFreeSlot(kind)
	}
	// A node reports its free space later than its copies, so the bytes of the last wave may be missing from that.
	freeBytes := min(d.fs.freeBytes+d.fs.pendingFreeBytes, d.fs.totalBytes-d.volumeBytes)
	bytesToKeep := d.fs.minFreeBytes + 2*max(d.fs.largestCopy, size)
	return s.hasFreeSlot(kind) && freeBytes-size >= bytesToKeep
}
