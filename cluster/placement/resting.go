package placement

import (
	"maps"
	"slices"

	"weedd/volume"
)

// Resting sums up volumes that are *at rest*: they have all their copies on nodes that are alive,
// and no plan needs more of them than their load. Nearly all volumes are at rest nearly always. So
// a plan that sees only the others costs little, whatever the size of the cluster.
//
// These functions give the same result for a View that leaves out its resting volumes:
// Reconcile, PlanAdoptions, PlanShardAdoptions, LeftOvers, UnknownCopies, PlanGrowth, ChooseNodes,
// PlaceVolumes, WritableVolumes, NewVolumes, OutstandingRepairs, PostponedRepairs, DrainProgress and
// CopyTasks. All others need every volume in View.Volumes, and only get faster.
type Resting struct {
	volumes map[volume.ID]restingVolume
	nodes   map[volume.NodeID]*restingLoad
	kinds   map[restingKind]*restingDemand
	retyped map[volume.ID]volume.DiskType // see candidates
}

type restingVolume struct {
	entry  *volume.Entry
	copies []Copy
}

// restingLoad is the load that resting volumes put on one node.
type restingLoad struct {
	copies, primaries int
	unreported        map[volume.DiskType]int
}

// restingKind tells apart the volumes of a spec by what decides whether they count as demand.
type restingKind struct {
	spec            volume.Spec
	adopted, placed bool // placed: its replication was changed, see View.specMayGrow
}

// restingDemand sums up the resting volumes of one kind.
type restingDemand struct {
	volumes     int
	open        map[volume.ID]*volume.Entry // all are complete, and on disks with spare space
	withoutRoom int                         // volumes in volume.StateNoRoom
	bytes       int64
	files       uint64
}

// Absorb adds the volumes of v that are at rest to r, and marks them in v.Volumes. It returns a view that has
// only the other volumes, and r as its Resting. None of v.Volumes may be in r before. If r is nil, it makes a
// new one.
func (r *Resting) Absorb(v View, settings Settings) View {
	if r == nil {
		r = &Resting{
			volumes: make(map[volume.ID]restingVolume, len(v.Volumes)),
			nodes:   map[volume.NodeID]*restingLoad{},
			kinds:   map[restingKind]*restingDemand{},
			retyped: map[volume.ID]volume.DiskType{},
		}
	}
	p := &planner{candidates: newCandidates(View{Nodes: v.Nodes}), settings: settings.WithDefaults()}
	hasStray := map[volume.ID]bool{}
	for _, s := range v.Strays {
		hasStray[s.Report.Volume] = true
	}
	var others []Volume
	for vol := range v.eachVolume {
		if hasStray[vol.Entry.Volume] || !p.isAtRest(vol) {
			others = append(others, *vol)
			continue
		}
		r.volumes[vol.Entry.Volume] = restingVolume{vol.Entry, vol.Copies}
		r.count(vol, 1)
		if disk, ok := vol.retypedDiskType(); ok {
			r.retyped[vol.Entry.Volume] = disk
		}
		vol.atRest = true
	}
	v.Volumes, v.Resting = others, r
	return v
}

// Remove takes a volume out of r, if it is there.
func (r *Resting) Remove(id volume.ID) {
	if was, ok := r.volumes[id]; ok {
		delete(r.volumes, id)
		delete(r.retyped, id)
		r.count(&Volume{Entry: was.entry, Copies: was.copies}, -1)
	}
}

// count adds a volume at rest to the sums by node and by kind of volume if n is 1, and takes it out again if n is -1.
func (r *Resting) count(vol *Volume, n int) {
	e := vol.Entry
	for _, h := range e.InSync {
		load := r.nodes[h.Node]
		if load == nil {
			load = &restingLoad{unreported: map[volume.DiskType]int{}}
			r.nodes[h.Node] = load
		}
		load.copies += n
		if h.Node == e.Primary {
			load.primaries += n
		}
		if vol.reportFrom(h.Node) == nil {
			load.unreported[e.Spec.Disk] += n
		}
	}
	kind := restingKind{spec: e.Spec, adopted: e.Adopted(), placed: e.Super != nil}
	d := r.kinds[kind]
	if d == nil {
		d = &restingDemand{open: map[volume.ID]*volume.Entry{}}
		r.kinds[kind] = d
	}
	d.count(vol, n)
	if d.volumes == 0 {
		delete(r.kinds, kind)
	}
}

// count adds vol to the sums if n is 1, and takes it out again if n is -1.
func (d *restingDemand) count(vol *Volume, n int) {
	e := vol.Entry
	d.volumes += n
	if r := vol.reportFrom(e.Primary); r != nil {
		d.bytes += int64(n) * r.Size
		d.files += uint64(n) * r.Files // wraps round for -1
	}
	switch {
	case e.State == volume.StateNoRoom:
		d.withoutRoom += n
	case e.State == volume.StateOpen && n > 0:
		d.open[e.Volume] = e
	case e.State == volume.StateOpen:
		delete(d.open, e.Volume)
	}
}

// isAtRest reports whether vol is at rest: it needs no change, and no other volume can change that. Plans may then skip
// it, and only count its load. The caller has checked that vol has no strays. The answer holds until the volume or one
// of its nodes changes, or one of its deadlines passes.
func (p *planner) isAtRest(vol *Volume) bool {
	e := vol.Entry
	inTransition := isNewOrExpired(e) || e.Fork != nil || e.Restoring != nil || len(e.Leaving) > 0
	if inTransition || len(vol.Unfit) > 0 || !p.needsNothing(vol) {
		return false
	}
	hasDrain := func(h volume.Holder) bool { return p.byID[h.Node].hasDrain() }
	if slices.ContainsFunc(e.InSync, hasDrain) || slices.ContainsFunc(vol.Copies, vol.isAhead) {
		return false
	}
	hasUnreportedCopy := len(vol.Copies) < len(e.InSync)
	if hasUnreportedCopy && slices.ContainsFunc(vol.Copies, vol.IsRetyped) { // the type of that copy's disk is in doubt
		return false
	}
	if e.Coding != nil {
		return hasEachShardOnce(e)
	}
	// on a nearly full disk, other volumes decide whether it stays open
	return e.State != volume.StateOpen || !p.hasCopyAbove(vol, lowWatermark)
}

// isAhead reports whether the copy c knows of a decision that the entry of vol lacks.
func (vol *Volume) isAhead(c Copy) bool {
	e := vol.Entry
	return c.Report.Epoch > e.Epoch || c.Report.Generation > e.Generation || c.Report.EntryVersion > e.Version
}

// hasEachShardOnce reports whether every copy in sync has shards, and every shard one such copy.
func hasEachShardOnce(e *volume.Entry) bool {
	var seen uint32
	for _, h := range e.InSync {
		part := e.Coding.Shards(h.Copy)
		if part == 0 || part&seen != 0 {
			return false
		}
		seen |= part
	}
	return seen == e.Coding.All()
}

func (n *Node) hasDrain() bool { return n.Drain.Node || len(n.Drain.Dirs) > 0 }

// DisturbedNodes lists the nodes that have changed in a way that may end the rest of their volumes.
func DisturbedNodes(was, now []Node) (out []volume.NodeID) {
	before := make(map[volume.NodeID]*Node, len(was))
	for i := range was {
		before[was[i].ID] = &was[i]
	}
	for i := range now {
		a, b := before[now[i].ID], &now[i]
		if a == nil || isDisturbed(a, b) {
			out = append(out, b.ID)
		}
	}
	return out
}

func isDisturbed(was, now *Node) bool {
	return was.Alive != now.Alive ||
		was.hasDrain() != now.hasDrain() ||
		!slices.Equal(NearlyFullDirs(was.Disks), NearlyFullDirs(now.Disks))
}

// loads returns the load of each node; none if r is nil.
func (r *Resting) loads() map[volume.NodeID]*restingLoad {
	if r == nil {
		return nil
	}
	return r.nodes
}

// demands returns the sums of each kind; none if r is nil.
func (r *Resting) demands() map[restingKind]*restingDemand {
	if r == nil {
		return nil
	}
	return r.kinds
}

// openVolumes lists the open volumes of spec in r, which may be nil, in no order.
func (r *Resting) openVolumes(spec volume.Spec) (out []*volume.Entry) {
	for kind, d := range r.demands() {
		if kind.spec == spec {
			out = slices.AppendSeq(out, maps.Values(d.open))
		}
	}
	return out
}
