package placement

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"weedd/volume"
)

// ErrAway means that there are too few nodes, or too little space on them, until others come
// back. It matches volume.ErrUnavailable.
var ErrAway = fmt.Errorf("%w, nodes are down", volume.ErrUnavailable)

// zone is one rack of a data center.
type zone struct{ dc, rack string }

func (z zone) String() string {
	return fmt.Sprintf("data center %q, rack %q", z.dc, z.rack)
}

// candidate is a node with its load, as a candidate for copies.
type candidate struct {
	Node
	freeSlots  map[volume.DiskType]int // free slots, less those already planned for
	primaries  int                     // volumes of which it is the primary
	copies     int                     // copies it has
	joining    int                     // copies it is making now
	incoming   int64                   // bytes that those have yet to write
	catchingUp int64                   // the part of incoming that is for volumes without shards
	specCopies int                     // copies of open volumes of the planned spec, including those planned here
}

func (s *candidate) zone() zone { return zone{s.DataCenter, s.Rack} }

func (s *candidate) hasFreeSlot(disk volume.DiskType) bool {
	return s.acceptsCopies() && s.freeSlots[disk] > 0
}

func (s *candidate) acceptsCopies() bool { return s.Ready && !s.Drain.Node }

func (s *candidate) dirTakesCopies(d volume.DiskReport) bool {
	return s.dirTakesData(d) && d.Used < d.Max
}

// dirTakesData reports whether the directory d of s can be written, and is not being drained. It may lack a free slot.
func (s *candidate) dirTakesData(d volume.DiskReport) bool {
	return d.Fenced == "" && !d.Missing && !s.Drain.Has(d.Dir)
}

// mayHold reports whether the node may hold volumes of spec. A build from before S3 may not hold those of a reserved
// collection (rule N7).
func (s *candidate) mayHold(spec volume.Spec) bool {
	return !s.PredatesS3 || !volume.IsReserved(spec.Collection)
}

// isStaying reports whether the node belongs to the cluster's future, even if it is down now.
func (s *candidate) isStaying() bool { return !s.Drain.Node && !s.Replaced }

// mayBecomeReady reports whether the node is not ready, and is neither drained nor replaced.
func (s *candidate) mayBecomeReady() bool { return !s.Ready && s.isStaying() }

// hasFullDir reports whether any directory of the node is full.
func (s *candidate) hasFullDir() bool {
	return slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool { return d.Full })
}

// candidates counts the load of every node of a view. All choices of one plan share it, so that
// each takes the earlier ones into account.
type candidates struct {
	all  []*candidate // by id
	byID map[volume.NodeID]*candidate
	seed volume.ID // varies the order of equal candidates from one new volume to the next

	smallestLimit int64 // of a volume on any disk, see volume.DiskReport.VolumeLimit

	// volumes whose copies lie on another disk type than their entry names; see diskTypeFor
	retyped map[volume.ID]volume.DiskType
}

// newCandidates computes the load of every node of v: its free slots by disk type, and its
// numbers of copies and primaries. Volumes that need no change are summed up in v.Resting already. The seed,
// which breaks ties between nodes, is the number of volumes.
func newCandidates(v View) *candidates {
	c := &candidates{
		byID:          map[volume.NodeID]*candidate{},
		retyped:       map[volume.ID]volume.DiskType{},
		smallestLimit: math.MaxInt64,
	}
	if v.Resting != nil {
		c.seed = volume.ID(len(v.Resting.volumes))
		maps.Copy(c.retyped, v.Resting.retyped)
	}
	for _, n := range v.Nodes {
		s := &candidate{Node: n, freeSlots: map[volume.DiskType]int{}}
		for _, d := range n.Disks {
			c.smallestLimit = d.VolumeLimit(c.smallestLimit)
			if s.dirTakesData(d) {
				s.freeSlots[d.Disk] += d.Max - d.Used
			}
		}
		if load := v.Resting.loads()[n.ID]; load != nil {
			s.addLoad(load)
		}
		c.all = append(c.all, s)
		c.byID[n.ID] = s
	}
	slices.SortFunc(c.all, func(a, b *candidate) int { return cmp.Compare(a.ID, b.ID) })
	for vol := range v.eachVolume {
		if !vol.atRest {
			c.countVolume(vol)
			c.seed++
		}
	}
	return c
}

// addLoad starts the node's load with the copies and primaries of the volumes at rest.
func (s *candidate) addLoad(load *restingLoad) {
	s.copies, s.primaries = load.copies, load.primaries
	for disk, n := range load.unreported {
		if n > 0 {
			s.freeSlots[disk] -= n
		}
	}
}

// countVolume adds one volume to the load of its holders. A copy that is decided but not yet
// reported takes a slot that the disk reports do not show yet.
func (c *candidates) countVolume(vol *Volume) {
	e := vol.Entry
	if disk, ok := vol.retypedDiskType(); ok {
		c.retyped[e.Volume] = disk
	}
	for _, h := range e.InSync {
		if s := c.byID[h.Node]; s != nil {
			c.countCopyInSync(s, vol, h)
		}
	}
	for _, h := range e.Joining {
		if s := c.byID[h.Node]; s != nil {
			c.countJoiningCopy(s, vol, h)
		}
	}
}

func (c *candidates) countCopyInSync(s *candidate, vol *Volume, h volume.Holder) {
	e := vol.Entry
	s.copies++
	if mayTakeOverShards := e.Coding != nil && !vol.isBad(h); mayTakeOverShards {
		s.incoming += vol.bytesToArrive(h)
	}
	if h.Node == e.Primary {
		s.primaries++
	}
	if vol.reportFrom(h.Node) == nil { // the node's reports do not show its slot as used yet
		s.freeSlots[c.diskTypeOf(s, e)]--
	}
}

// countJoiningCopy adds the joining copy h of vol to the load of its node s. A copy that cannot advance takes a slot,
// but does not count as work in progress, so that it keeps no other copy waiting.
func (c *candidates) countJoiningCopy(s *candidate, vol *Volume, h volume.Holder) {
	e := vol.Entry
	s.copies++
	cannotAdvance := vol.hasUnrepairableShards() || c.hasTooFewShards(vol) || vol.isBad(h)
	if !cannotAdvance {
		s.joining++
		s.incoming += vol.bytesToArrive(h)
		if e.Coding == nil {
			s.catchingUp += vol.bytesToArrive(h)
		}
	}
	if h.Node == e.Primary {
		s.primaries++
	}
	isReported := vol.reportFrom(h.Node) != nil
	if movesWithinNode := volume.HasNode(e.InSync, h.Node); movesWithinNode { // a report on the old copy does not count
		isReported = vol.exactReport(h) != nil
	}
	if !isReported { // the node's reports do not show its slot as used yet
		s.freeSlots[c.diskTypeOf(s, e)]--
	}
}

// reserveVolume notes that nodes, the first as primary, are to get a new volume.
func (c *candidates) reserveVolume(nodes []volume.NodeID, disk volume.DiskType) {
	c.seed++
	for i, id := range nodes {
		s := c.byID[id]
		s.freeSlots[disk]--
		s.copies++
		s.specCopies++
		if i == 0 {
			s.primaries++
		}
	}
}

// ChooseNodes picks the nodes for one new volume, the primary first. With placement xyz the
// primary's rack holds 1+z copies, y other racks of its data center and x other data
// centers one each, every one on another node. The primary is where req says, on the node
// with the fewest primaries; the others go to the nodes with the fewest copies.
//
// If that fails only because nodes are down, it returns fewer nodes, but at least as many
// as the placement needs to accept writes. Otherwise the error is ErrAway, volume.ErrNoSpace
// or volume.ErrUnsatisfiable, see errNoLayout, and says what is missing. Disks that are nearly
// full are used when there are no others.
func ChooseNodes(v View, req GrowRequest) ([]volume.NodeID, error) {
	return newCandidates(v).chooseNodes(req)
}

// chooseNodes picks the nodes for one new volume, the primary first; see ChooseNodes. It tries
// the roomiest nodes, those with spare space, then all nodes with a free slot, then fewer nodes than the placement
// asks for if the others are only down.
func (c *candidates) chooseNodes(req GrowRequest) ([]volume.NodeID, error) {
	if nodes := c.findFullLayout(req, c.roomiestFor(req.Spec)); nodes != nil {
		return nodes, nil
	}
	hasSpareSpace := func(s *candidate) bool { return s.hasSpareSpace(req.Spec.Disk) }
	if nodes := c.findFullLayout(req, hasSpareSpace); nodes != nil {
		return nodes, nil
	}
	hasSlot := func(s *candidate) bool { return s.hasFreeSlot(req.Spec.Disk) && s.mayHold(req.Spec) }
	if nodes := c.findFullLayout(req, hasSlot); nodes != nil {
		return nodes, nil
	}
	// If the nodes that are up would do but for their free slots, a node that is down helps only if it brings a slot.
	othersAreFull := c.findFullLayout(req, (*candidate).acceptsCopies) != nil
	availableLater := func(s *candidate) bool {
		return hasSlot(s) || !s.Alive && s.isStaying() && (!othersAreFull || s.mayReturnWithRoom(req.Spec.Disk))
	}
	if c.findFullLayout(req, availableLater) != nil {
		if nodes := c.findPartialLayout(req, hasSlot, availableLater); nodes != nil {
			return nodes, nil
		}
	}
	return nil, c.errNoLayout(req)
}

// mayReturnWithRoom reports whether a node that is down may have a free slot when it is back. Its last report decides.
// Without a report, a node that is a whole host counts as having room. A node that is one disk of a host does not,
// because by default its store refuses uploads that get a single copy.
func (s *candidate) mayReturnWithRoom(disk volume.DiskType) bool {
	return s.freeSlots[disk] > 0 || len(s.Disks) == 0 && !s.OnDisk
}

// findFullLayout returns a node for every copy that the placement of req asks for, the primary first, or nil
// if the usable nodes are not enough. It tries each node as the primary, the least loaded first, and adds the
// least loaded nodes of its rack, of other racks and of other data centers.
func (c *candidates) findFullLayout(req GrowRequest, usable func(*candidate) bool) []volume.NodeID {
	var usableNodes []*candidate
	for _, s := range c.all {
		if usable(s) && s.mayHold(req.Spec) {
			usableNodes = append(usableNodes, s)
		}
	}
	c.sortNodes(usableNodes, compareForPrimary)
	possiblePrimaries := slices.Clone(usableNodes)
	req.preferRequester(possiblePrimaries)
	c.sortNodes(usableNodes, compareForCopy) // the other copies are picked in an order of their own
	for _, anchor := range possiblePrimaries {
		if !req.allowsPrimary(anchor) {
			continue
		}
		if nodes := c.pickAround(anchor, req.Spec.Placement, usableNodes); len(nodes) == req.Spec.Placement.Copies() {
			return nodes
		}
	}
	return nil
}

// pickAround returns the nodes for a volume with placement p and its primary on anchor. After anchor come other nodes
// of its rack, nodes of other racks, and nodes of other data centers. Of among it takes the first that fit. The result
// is shorter than p asks for if too few do.
func (c *candidates) pickAround(anchor *candidate, p volume.Placement, among []*candidate) []volume.NodeID {
	otherDCs, otherRacks, otherNodes := p.Digits()
	inSameRack := func(s *candidate) bool { return s.ID != anchor.ID && s.zone() == anchor.zone() }
	inOtherRack := func(s *candidate) bool { return s.DataCenter == anchor.DataCenter && s.Rack != anchor.Rack }
	inOtherDC := func(s *candidate) bool { return s.DataCenter != anchor.DataCenter }
	onePerNode := func(s *candidate) string { return string(s.ID) }
	onePerRack := func(s *candidate) string { return s.Rack }
	onePerDC := func(s *candidate) string { return s.DataCenter }
	return slices.Concat(
		[]volume.NodeID{anchor.ID},
		pickDistinct(among, otherNodes, inSameRack, onePerNode),
		pickDistinct(among, otherRacks, inOtherRack, onePerRack),
		pickDistinct(among, otherDCs, inOtherDC, onePerDC),
	)
}

// preferRequester moves the node r.From, where uploads wait for the new volume, to the front of the sorted candidates
// for the primary. As the primary, it need not forward their bytes. It is moved only if it is as lightly loaded as the
// first, or if all candidates get a copy anyway and it has as few of this spec as the first.
func (r GrowRequest) preferRequester(primaries []*candidate) {
	i := slices.IndexFunc(primaries, func(s *candidate) bool { return s.ID == r.From })
	if i <= 0 { // it is no candidate, or the first already
		return
	}
	best, requester := primaries[0], primaries[i]
	allGetACopy := len(primaries) == r.Spec.Placement.Copies()
	if compareForPrimary(best, requester) == 0 || allGetACopy && best.specCopies == requester.specCopies {
		copy(primaries[1:i+1], primaries[:i])
		primaries[0] = requester
	}
}

// pickDistinct returns the first n candidates that fit, and of which no two are in the same place, such as a rack.
func pickDistinct(
	among []*candidate, n int, fits func(*candidate) bool, placeOf func(*candidate) string,
) (ids []volume.NodeID) {
	taken := map[string]bool{}
	for _, s := range among {
		if len(ids) == n {
			break
		}
		if fits(s) && !taken[placeOf(s)] {
			taken[placeOf(s)] = true
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// findPartialLayout finds nodes for a new volume while others are down, the primary first. It takes as many
// usable nodes as can be part of a full layout once the nodes that are availableLater are back. It returns nil
// if these are too few for req.
func (c *candidates) findPartialLayout(req GrowRequest, usable, availableLater func(*candidate) bool) []volume.NodeID {
	var nodes []volume.NodeID
	p := req.Spec.Placement
	fits := func(nodes []volume.NodeID) bool {
		return slices.ContainsFunc(nodes, func(anchor volume.NodeID) bool {
			return c.fitsAround(p, nodes, anchor) && c.hasLayoutAround(p, anchor, availableLater)
		})
	}
	nodesByLoad := slices.Clone(c.all)
	c.sortNodes(nodesByLoad, compareForPrimary)
	for _, s := range nodesByLoad {
		if usable(s) && (len(nodes) > 0 || req.allowsPrimary(s)) && fits(append(nodes, s.ID)) {
			nodes = append(nodes, s.ID)
		}
	}
	if len(nodes) < req.minCopies() {
		return nil
	}
	return nodes
}

// fitsPlacement reports whether nodes can be part of a full layout of p.
func (c *candidates) fitsPlacement(p volume.Placement, nodes []volume.NodeID) bool {
	return slices.ContainsFunc(nodes, func(anchor volume.NodeID) bool { return c.fitsAround(p, nodes, anchor) })
}

// fitsAround reports whether nodes can be part of a full layout of placement p with its primary in the rack of
// anchor. Only that rack may have several copies. Every other rack of its data center, and every other data
// center, may have one.
func (c *candidates) fitsAround(p volume.Placement, nodes []volume.NodeID, anchor volume.NodeID) bool {
	otherDCs, otherRacks, otherNodes := p.Digits()
	center := c.byID[anchor]
	if center == nil {
		return false
	}
	inAnchorRack, racks, dcs := 0, map[string]bool{}, map[string]bool{}
	for _, id := range nodes {
		s := c.byID[id]
		switch {
		case s == nil:
			return false
		case s.zone() == center.zone():
			inAnchorRack++
		case s.DataCenter == center.DataCenter:
			racks[s.Rack] = true
		default:
			dcs[s.DataCenter] = true
		}
	}
	oneCopyInEach := len(racks)+len(dcs) == len(nodes)-inAnchorRack
	return oneCopyInEach && inAnchorRack <= 1+otherNodes && len(racks) <= otherRacks && len(dcs) <= otherDCs
}

// canCompleteLayout reports whether other usable nodes make a full layout of p with nodes.
func (c *candidates) canCompleteLayout(p volume.Placement, nodes []volume.NodeID, usable func(*candidate) bool) bool {
	holdsOrIsUsable := func(s *candidate) bool { return slices.Contains(nodes, s.ID) || usable(s) }
	return slices.ContainsFunc(c.all, func(anchor *candidate) bool {
		return c.fitsAround(p, nodes, anchor.ID) && c.hasLayoutAround(p, anchor.ID, holdsOrIsUsable)
	})
}

// hasLayoutAround reports whether the usable nodes are enough for a full layout of placement p with its primary
// in the rack of anchor. That takes enough nodes in that rack, enough other racks in its data center, and enough
// other data centers.
func (c *candidates) hasLayoutAround(p volume.Placement, anchor volume.NodeID, usable func(*candidate) bool) bool {
	center := c.byID[anchor]
	inAnchorRack, racks, dcs := 0, map[string]bool{}, map[string]bool{}
	for _, s := range c.all {
		switch {
		case !usable(s):
		case s.zone() == center.zone():
			inAnchorRack++
		case s.DataCenter == center.DataCenter:
			racks[s.Rack] = true
		default:
			dcs[s.DataCenter] = true
		}
	}
	otherDCs, otherRacks, otherNodes := p.Digits()
	return inAnchorRack >= 1+otherNodes && len(racks) >= otherRacks && len(dcs) >= otherDCs
}

// chooseExtraNode finds a node for one more copy of a volume that has copies on nodes. It prefers a node with which the
// placement can still be completed; any other is a dead end, and the last resort. Among equals, isRoomier decides.
func (c *candidates) chooseExtraNode(
	id volume.ID, spec volume.Spec, nodes []volume.NodeID, usable func(*candidate) bool,
) (volume.NodeID, bool) {
	eligible := func(s *candidate) bool { return usable(s) && s.hasFreeSlot(c.diskTypeFor(s, id, spec.Disk)) }
	isBetter := func(s, best *candidate) bool { return best == nil || isRoomier(s, best, id, spec.Disk) }
	isLastCopy := len(nodes)+1 >= spec.Placement.Copies()
	var best, bestDeadEnd *candidate
	for _, s := range c.all {
		hasFilesOfVolume := slices.Contains(s.Blocked, id) || slices.Contains(nodes, s.ID)
		if !eligible(s) || hasFilesOfVolume || !isBetter(s, best) {
			continue
		}
		switch with := append(slices.Clip(nodes), s.ID); {
		case !c.fitsPlacement(spec.Placement, with):
		case isLastCopy || c.canCompleteLayout(spec.Placement, with, eligible):
			best = s
		case isBetter(s, bestDeadEnd):
			bestDeadEnd = s
		}
	}
	if chosen := cmp.Or(best, bestDeadEnd); chosen != nil {
		return chosen.ID, true
	}
	return "", false
}

// isRoomier reports whether a is a better place than b for a copy of the volume id.
func isRoomier(a, b *candidate, id volume.ID, disk volume.DiskType) bool {
	if spare := a.hasSpareSpace(disk); spare != b.hasSpareSpace(disk) {
		return spare
	}
	if a.copies != b.copies {
		return a.copies < b.copies
	}
	return breakTie(id, a.ID, b.ID) < 0
}

// sortNodes sorts list by compare. It breaks ties by a hash that changes from one new volume to the next, so
// that equal nodes take turns.
func (c *candidates) sortNodes(list []*candidate, compare func(a, b *candidate) int) {
	slices.SortFunc(list, func(a, b *candidate) int {
		if order := compare(a, b); order != 0 { // hashing is slow, so it is done only for ties
			return order
		}
		return breakTie(c.seed, a.ID, b.ID)
	})
}

// compareForPrimary orders nodes for a primary. Spreading the volumes of one spec comes first, or a
// spec with few volumes would have them all on the least loaded node.
func compareForPrimary(a, b *candidate) int {
	return cmp.Or(
		cmp.Compare(a.specCopies, b.specCopies),
		cmp.Compare(a.primaries, b.primaries),
		cmp.Compare(a.copies, b.copies),
	)
}

// compareForCopy orders nodes for a copy that is not the primary. Of two nodes with equally many copies, it prefers the
// one with more primaries. The node with fewer will get the next primary, so their copies stay even.
func compareForCopy(a, b *candidate) int {
	return cmp.Or(
		cmp.Compare(a.specCopies, b.specCopies),
		cmp.Compare(a.copies, b.copies),
		cmp.Compare(b.primaries, a.primaries),
	)
}

// allowsPrimary reports whether s is in the location that r asks for the primary.
func (r GrowRequest) allowsPrimary(s *candidate) bool {
	return (r.Node == "" || r.Node == s.ID) &&
		(r.DataCenter == "" || r.DataCenter == s.DataCenter) &&
		(r.Rack == "" || r.Rack == s.Rack)
}

// errNoLayout returns an error that says why no nodes were found for req. It is ErrAway if the
// shortage is temporary, volume.ErrNoSpace if somebody has to delete files or add a disk or
// a node, and volume.ErrUnsatisfiable if even all nodes, alive and well, would not do.
func (c *candidates) errNoLayout(req GrowRequest) error {
	placement, tally := req.Spec.Placement, c.tallyNodes(req)
	notReadyText, allNodesText := tally.describeOthers(), tally.describe()
	kind := c.shortageKind(req)
	switch {
	case tally.ready == 0:
		return fmt.Errorf("%w: no volume server is ready (%s)", kind, notReadyText)
	case tally.mayBePrimary == 0:
		return fmt.Errorf("%w: no volume server is ready in %s; %s", kind, req.describeLocation(), allNodesText)
	case c.findFullLayout(req, (*candidate).acceptsCopies) == nil:
		return fmt.Errorf("%w: placement %s needs %s; %s", kind, placement, describePlacement(placement), allNodesText)
	}
	var whyFull []string // the ready nodes suit the placement, so what they lack is free slots
	for _, s := range c.all {
		if s.acceptsCopies() && !s.hasFreeSlot(req.Spec.Disk) {
			whyFull = append(whyFull, fmt.Sprintf("node %s: %s", s.ID, s.whyFull(req.Spec.Disk)))
		}
	}
	return fmt.Errorf("%w: a new volume with placement %s %w; %s", kind, placement, errDoesNotFit, strings.Join(whyFull, "; "))
}

var errDoesNotFit = errors.New("does not fit")

// LacksRoom reports whether room would end an error of ChooseNodes, even if the return of a node would do so too.
func LacksRoom(err error) bool { return volume.IsAny(err, volume.ErrNoSpace, errDoesNotFit) }

// nodeTally counts the nodes by what they can do for one request.
type nodeTally struct {
	ready, away, drained, predateS3 int

	mayBePrimary int          // of those that are ready
	zones        map[zone]int // of those that are ready
}

func (c *candidates) tallyNodes(req GrowRequest) nodeTally {
	n := nodeTally{zones: map[zone]int{}}
	for _, s := range c.all {
		switch {
		case s.Drain.Node:
			n.drained++
		case !s.mayHold(req.Spec):
			n.predateS3++
		case s.Ready:
			n.ready++
			n.zones[s.zone()]++
			if req.allowsPrimary(s) {
				n.mayBePrimary++
			}
		case !s.Alive && !s.Replaced:
			n.away++
		}
	}
	return n
}

func (n nodeTally) describe() string {
	servers, racks := volume.Count(n.ready, "volume server"), volume.Count(len(n.zones), "rack")
	return fmt.Sprintf("%s %s ready in %s, %s", servers, volume.Agree(n.ready, "is", "are"), racks, n.describeOthers())
}

// describeOthers says why the nodes that do not count as ready take no copy.
func (n nodeTally) describeOthers() string {
	text := fmt.Sprintf("%d %s down", n.away, volume.Agree(n.away, "is", "are"))
	if n.drained > 0 {
		text += fmt.Sprintf(", %d %s being drained", n.drained, volume.Agree(n.drained, "is", "are"))
	}
	if n.predateS3 > 0 {
		text += fmt.Sprintf(", %d must be upgraded for S3", n.predateS3)
	}
	return text
}

// shortageKind returns the kind of error for a request that findFullLayout cannot meet. It is ErrAway if nodes
// that are down or starting may help, volume.ErrNoSpace if the nodes would do but lack free slots, and else
// volume.ErrUnsatisfiable.
func (c *candidates) shortageKind(req GrowRequest) error {
	disk := req.Spec.Disk
	availableLater := func(s *candidate) bool { return s.mayBecomeReady() || s.hasFreeSlot(disk) }
	mayHaveDiskType := func(s *candidate) bool { return !s.Replaced && (!s.Ready || s.hasDirOfType(disk)) }
	switch {
	case len(c.all) == 0, c.hasUnknownLocation(), c.findFullLayout(req, availableLater) != nil:
		return ErrAway
	case c.findFullLayout(req, mayHaveDiskType) != nil:
		return volume.ErrNoSpace
	}
	return volume.ErrUnsatisfiable
}

func (s *candidate) hasDirOfType(disk volume.DiskType) bool {
	return slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool { return d.Disk == disk })
}

func (c *candidates) hasUnknownLocation() bool {
	return slices.ContainsFunc(c.all, (*candidate).locationUnknown)
}

// locationUnknown reports whether the node is down, and the leader knows nothing of it but its id. It may then be in
// any rack. A node that is drained or replaced does not count, since nothing may wait for it.
func (s *candidate) locationUnknown() bool {
	return !s.Alive && s.isStaying() && s.Node.Node == volume.Node{ID: s.ID}
}

// whyFull says why a node has no space for a new volume.
func (s *candidate) whyFull(disk volume.DiskType) string {
	var why []string
	for _, d := range s.Disks {
		switch {
		case d.Disk != disk:
		case d.Fenced != "":
			why = append(why, d.Dir+": "+d.Fenced)
		case s.Drain.Has(d.Dir):
			why = append(why, d.Dir+": it is being drained")
		default:
			why = append(why, fmt.Sprintf("%s: %d of %d volume slots are used", d.Dir, d.Used, d.Max))
		}
	}
	if len(why) == 0 {
		return fmt.Sprintf("it has no directory of disk type %q", cmp.Or(disk, "hdd"))
	}
	return strings.Join(why, ", ")
}

func (r GrowRequest) describeLocation() string {
	var parts []string
	places := []struct{ what, name string }{{"data center", r.DataCenter}, {"rack", r.Rack}, {"node", string(r.Node)}}
	for _, p := range places {
		if p.name != "" {
			parts = append(parts, fmt.Sprintf("%s %q", p.what, p.name))
		}
	}
	return strings.Join(parts, ", ")
}

func describePlacement(p volume.Placement) string {
	otherDCs, otherRacks, otherNodes := p.Digits()
	s := volume.Count(1+otherNodes, "node") + " in one rack"
	if otherRacks > 0 {
		s += fmt.Sprintf(", %s in the same data center", volume.Count(otherRacks, "more rack"))
	}
	if otherDCs > 0 {
		s += ", " + volume.Count(otherDCs, "more data center")
	}
	return s
}

// PlaceVolumes chooses the nodes for up to n new volumes, each with regard to those before. It fails only when not even
// one can be placed. For S3 volumes with two copies, the two nodes take turns as the primary; see route.
func PlaceVolumes(v View, req GrowRequest, n int) ([][]volume.NodeID, error) {
	c := newCandidates(v)
	routes := routeCounts{}
	for _, e := range v.openVolumes(req.Spec) { // nodes with few open volumes of this spec are chosen first
		routes.add(e)
		for _, h := range e.InSync {
			if s := c.byID[h.Node]; s != nil {
				s.specCopies++
			}
		}
	}
	var out [][]volume.NodeID
	for len(out) < n {
		nodes, err := c.chooseNodes(req)
		if err != nil && len(out) == 0 {
			return nil, err
		}
		if err != nil {
			break
		}
		if hasRoutes(req.Spec) && len(nodes) == 2 {
			reverseIsRarer := routes.surplus(route{req.Spec, nodes[0], nodes[1]}) > 0
			if reverseIsRarer && req.allowsPrimary(c.byID[nodes[1]]) {
				slices.Reverse(nodes)
			}
			routes[route{req.Spec, nodes[0], nodes[1]}]++
		}
		c.reserveVolume(nodes, req.Spec.Disk)
		out = append(out, nodes)
	}
	return out, nil
}

// openVolumes lists the open volumes of spec, at rest or not, in no order.
func (v *View) openVolumes(spec volume.Spec) []*volume.Entry {
	open := v.Resting.openVolumes(spec)
	for i := range v.Volumes {
		if e := v.Volumes[i].Entry; !v.Volumes[i].atRest && e.Spec == spec && e.State == volume.StateOpen {
			open = append(open, e)
		}
	}
	return open
}

// PlaceAllVolumes chooses the nodes for n new volumes as PlaceVolumes does, but fails unless all can be
// placed.
func PlaceAllVolumes(v View, req GrowRequest, n int) ([][]volume.NodeID, error) {
	sets, err := PlaceVolumes(v, req, n)
	if err == nil && len(sets) < n {
		return nil, fmt.Errorf("%w: only %s left, not enough for %d",
			volume.ErrUnsatisfiable, volume.Count(len(sets), "volume"), n)
	}
	return sets, err
}
