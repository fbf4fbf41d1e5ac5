package placement

import (
	"cmp"
	"slices"

	"weedd/volume"
)

// demand counts the volumes of one spec that accept new files, or are about to.
type demand struct {
	open       int
	complete   int // open, with all copies asked for alive and in sync
	nearlyFull int // of these, with a copy on a disk that is nearly full
	writable   int // open, with enough copies in sync for writing
	creating   int // new
	degraded   int // open and not complete, until a node is back or a copy is rebuilt
	repairing  int // of these, waiting for no node
	bytes      int64
	files      uint64
}

// PlanGrowth returns the volumes to create before uploads need them. A spec in use should have Settings.Grow writable
// volumes, or fewer while it holds little. It gets new ones when fewer than half of them are left. Volumes that will
// have all their copies again are not replaced, or every restart would leave empty ones behind; but if no volume has
// all its copies, one may be added. If nodes are down, one that can be written will do. At most half of the free slots
// are taken, so that one collection does not starve the next. S3 may get more; see route.
func PlanGrowth(v View, settings Settings) []GrowRequest {
	p := newPlanner(v, settings)
	c, settings := p.candidates, p.settings
	demands := restingDemands(v)
	for i := range v.Volumes {
		e := v.Volumes[i].Entry
		if v.Volumes[i].atRest {
			continue
		}
		if e.Adopted() || e.Restoring != nil || !v.specMayGrow(e) {
			continue // nobody has asked for new files of that kind yet
		}
		demands[e.Spec] = cmp.Or(demands[e.Spec], &demand{})
		c.countDemand(demands[e.Spec], &v.Volumes[i], settings)
	}
	var out []GrowRequest
	for spec, d := range demands {
		wanted := max(c.volumesToCreate(spec, *d, settings), c.missingRoutes(v, spec, *d, settings))
		if n := min(wanted, p.allowedGrowth(spec, *d)); n > 0 {
			out = append(out, GrowRequest{Spec: spec, Count: n})
		}
	}
	slices.SortFunc(out, func(a, b GrowRequest) int { return compareSpecs(a.Spec, b.Spec) })
	return out
}

func compareSpecs(a, b volume.Spec) int {
	return cmp.Or(
		cmp.Compare(a.Collection, b.Collection),
		cmp.Compare(a.Placement, b.Placement),
		cmp.Compare(a.TTL.String(), b.TTL.String()),
		cmp.Compare(a.Disk, b.Disk),
	)
}

// restingDemands returns the demand of each spec, counting only the volumes at rest. Their open volumes are
// all complete and writable.
func restingDemands(v View) map[volume.Spec]*demand {
	out := map[volume.Spec]*demand{}
	for kind, sum := range v.Resting.demands() {
		changedAlone := kind.placed && !v.isReplicationOf(kind.spec) // its replication is not that of its collection
		if kind.adopted || changedAlone {
			continue // nobody has asked for new files of that kind
		}
		d := cmp.Or(out[kind.spec], &demand{})
		d.open += len(sum.open)
		d.complete += len(sum.open)
		d.writable += len(sum.open)
		d.bytes += sum.bytes
		d.files += sum.files
		out[kind.spec] = d
	}
	return out
}

// countDemand adds a volume that is not at rest to d, the counts by which the leader decides whether its spec needs
// more volumes. A volume is complete if it is writable and has all its copies. It is degraded if it is open but not
// complete, is not unsure, and has a copy left to repair it from.
func (c *candidates) countDemand(d *demand, vol *Volume, settings Settings) {
	e := vol.Entry
	if r := vol.reportFrom(e.Primary); r != nil {
		d.bytes += r.Size
		d.files += r.Files
	}
	if e.State == volume.StateOpen {
		d.open++
	}
	writable, complete := c.writability(vol)
	if !complete && e.State == volume.StateOpen && !e.Unsure {
		c.countDegraded(d, vol, settings)
	}
	switch {
	case e.State == volume.StateNew && !e.Unsure:
		d.creating++
	case complete:
		d.complete++
		d.writable++
		if c.hasCopyAbove(vol, highWatermark) {
			d.nearlyFull++
		}
	case writable:
		d.writable++
	}
}

// countDegraded adds to d an open volume that lacks copies, provided that some copy is left to repair it from. It also
// counts as being repaired, unless it waits for a node that is down.
func (c *candidates) countDegraded(d *demand, vol *Volume, settings Settings) {
	awaited := func(h volume.Holder) bool {
		s := c.byID[h.Node]
		return s != nil && !s.Alive && !s.countsAsLost(settings)
	}
	usableSource := func(h volume.Holder) bool {
		s := c.byID[h.Node]
		return s != nil && !s.countsAsLost(settings) && !vol.isBad(h)
	}
	e := vol.Entry
	if !slices.ContainsFunc(e.InSync, usableSource) {
		return
	}
	d.degraded++
	if !slices.ContainsFunc(e.InSync, awaited) && !slices.ContainsFunc(e.Joining, awaited) {
		d.repairing++
	}
}

// countsAsLost reports whether s is down and no longer waited for, so that its copies are rebuilt elsewhere.
func (s *candidate) countsAsLost(settings Settings) bool {
	return !s.Alive && (s.Lost || s.AwayFor > settings.RepairAfter)
}

// needsCompleteVolume reports whether to create a volume with all its copies, because the writable ones all lack some.
// isSmall says that the spec holds few bytes.
func (d demand) needsCompleteVolume(isSmall bool) bool {
	switch {
	case d.complete+d.creating != 0: // it has one, or is getting one
		return false
	case d.writable <= 0: // the next upload asks for a volume itself
		return false
	case isSmall && d.files < fewFiles: // it may never get another file
		return false
	case isSmall && d.repairing != 0: // the repair of a small volume takes only a moment
		return false
	}
	return true
}

// volumesToCreate returns how many volumes of spec to create ahead of need, given the counts d of those it has. Once
// fewer than half of the target are left, it fills up to the target, as far as free slots allow. A small spec, one that
// holds few bytes, has a lower target. If there are enough volumes but all lack copies, it may add one. While too many
// nodes are down for a full set of copies, it creates one only if the spec has none.
func (c *candidates) volumesToCreate(spec volume.Spec, d demand, settings Settings) int {
	target := settings.writableTarget(spec)
	minimum := (target + 1) / 2
	small := d.bytes < min(settings.VolumeLimit/smallSpecDivisor, c.smallestLimit/2)
	if small {
		target = min(target, c.initialVolumeCount(spec, d.files, settings))
		minimum = 1
		if d.open < target { // it has too few open volumes for its files, so it fills up at once
			minimum = target
		}
	}
	hasSpareSpace := func(s *candidate) bool { return s.hasSpareSpace(spec.Disk) }
	if d.nearlyFull > 0 && c.findFullLayout(GrowRequest{Spec: spec}, hasSpareSpace) != nil {
		d.complete -= d.nearlyFull // volumes on nearly full disks do not count while other nodes have space
	}
	have := d.complete + d.degraded + d.creating
	if have >= minimum && !d.needsCompleteVolume(small) {
		return 0
	}
	switch nodes, err := c.chooseNodes(GrowRequest{Spec: spec}); {
	case err != nil:
		return 0
	case len(nodes) < spec.Placement.Copies(): // nodes are down
		if d.writable+have > 0 {
			return 0
		}
		return 1
	case have < minimum:
		return min(target-have, c.affordableVolumes(spec))
	}
	return 1 // there are enough, but none has all its copies
}

// A spec holds little if it has less than a volume's limit divided by smallSpecDivisor, and
// less than half of a volume on the smallest disk.
const smallSpecDivisor = 256

// fewFiles is how many files a spec may have before it gets more than one volume.
const fewFiles = 10

// initialVolumeCount returns how many volumes a spec should have while it holds little, as most collections do where
// there are very many. A spec with few files has one. Beyond that it has just enough that, whichever node is lost, some
// volume has no copy there and stays writable. It keeps one while a node is awaited or has not reported, because the
// volumes could not be spread over all nodes then.
func (c *candidates) initialVolumeCount(spec volume.Spec, files uint64, settings Settings) int {
	if files < fewFiles {
		return 1
	}
	copies, nodes := spec.Placement.Copies(), 0
	for _, s := range c.all {
		switch _, hasDiskType := s.freeSlots[spec.Disk]; {
		case s.Drain.Node || s.countsAsLost(settings): // it gets no copies
		case !s.Alive || len(s.Disks) == 0: // it is awaited, or has not reported
			return 1
		case hasDiskType:
			nodes++
		}
	}
	if nodes <= copies { // every volume is on every node, so more would not help
		return 1
	}
	nodesLeftOut := nodes - copies // by each volume; together they must leave out every node
	return divideUp(nodes, nodesLeftOut)
}

// affordableVolumes returns how many volumes of spec fit into half of the free slots, at least 1.
func (c *candidates) affordableVolumes(spec volume.Spec) int {
	free := 0
	for _, s := range c.all {
		if s.acceptsCopies() {
			free += max(0, s.freeSlots[spec.Disk])
		}
	}
	return max(1, free/2/spec.Placement.Copies())
}

// writability reports whether new ids may be given out in a volume now, and whether
// all its copies are there.
func (c *candidates) writability(vol *Volume) (writable, complete bool) {
	e := vol.Entry
	if e.State != volume.StateOpen || e.Unsure {
		return false, false
	}
	for _, h := range e.InSync {
		if !c.isAlive(h) || vol.isBad(h) {
			return false, false // a write would wait for it
		}
	}
	n := len(e.InSync)
	return n >= e.MinCopies(), n >= e.Spec.Placement.Copies()
}

// satisfies reports whether the copies in sync of e are as req asks for them.
func (c *candidates) satisfies(e *volume.Entry, req GrowRequest) bool {
	notReady := func(h volume.Holder) bool { return c.byID[h.Node] == nil || !c.byID[h.Node].Ready }
	if req.lacksCopies(e) || req.TwoCopies && slices.ContainsFunc(e.InSync, notReady) {
		return false
	}
	primary := c.byID[e.Primary]
	return primary != nil && req.allowsPrimary(primary)
}

// WithoutLagging returns a view in which the nodes that lag are not ready, and reports whether there are any. A node
// lags while it is ready, and a writable volume waits for it as a copy that req asks for. It has probably just failed
// to keep up, and would drop out of a new volume in the same way.
func WithoutLagging(v View, req GrowRequest) (_ View, found bool) {
	c := newCandidates(v)
	lagging := map[volume.NodeID]bool{}
	for vol := range v.eachVolume {
		if vol.atRest || vol.Entry.Spec != req.Spec || !req.lacksCopies(vol.Entry) {
			continue
		}
		if writable, _ := c.writability(vol); writable {
			for _, h := range vol.Entry.Joining {
				if movesWithinNode := h.Node == vol.Entry.Primary; !movesWithinNode {
					lagging[h.Node] = true
				}
			}
		}
	}
	v.Nodes = slices.Clone(v.Nodes)
	for i, n := range v.Nodes {
		if n.Ready && lagging[n.ID] {
			v.Nodes[i].Ready, found = false, true
		}
	}
	return v, found
}

// WritableVolumes lists the open volumes of view that can be given new ids now and
// whose copies are as req asks for them, by rising id.
func WritableVolumes(v View, req GrowRequest) []*volume.Entry {
	c := newCandidates(v)
	isUnsuitable := func(e *volume.Entry) bool { return !c.satisfies(e, req) }
	out := slices.DeleteFunc(v.Resting.openVolumes(req.Spec), isUnsuitable)
	for i := range v.Volumes {
		e := v.Volumes[i].Entry
		if v.Volumes[i].atRest || e.Spec != req.Spec {
			continue
		}
		if ok, _ := c.writability(&v.Volumes[i]); ok && c.satisfies(e, req) {
			out = append(out, e)
		}
	}
	slices.SortFunc(out, func(a, b *volume.Entry) int { return cmp.Compare(a.Volume, b.Volume) })
	return out
}

// isBeingCreated reports whether e is certainly a new volume without files. One that is adopted or restored
// begins in StateNew too, and after a recovery of the masters the state may be outdated.
func isBeingCreated(e *volume.Entry) bool {
	return e.State == volume.StateNew && !e.Unsure && !e.Adopted() && e.Restoring == nil
}

// NewVolumes lists the volumes in StateNew that will serve req, by rising id.
func NewVolumes(v View, req GrowRequest) []*volume.Entry {
	c := newCandidates(v)
	var out []*volume.Entry
	for i := range v.Volumes {
		e := v.Volumes[i].Entry
		if isBeingCreated(e) && e.Spec == req.Spec && c.satisfies(e, req) {
			out = append(out, e)
		}
	}
	slices.SortFunc(out, func(a, b *volume.Entry) int { return cmp.Compare(a.Volume, b.Volume) })
	return out
}
