package placement

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/bits"
	"slices"

	"weedd/volume"
	"weedd/volume/erasure"
)

// shardLayout is the distribution of shards over nodes.
type shardLayout struct {
	data, parity int
	block        int64 // see CodeSettings.ShardBlock
	nodes        []*candidate
	parts        []uint32 // by node
	insteadOf    string   // a wider scheme that has lacked only the room, as in "4+2"
}

// Values for the extraHosts of survivesLosses.
const noExtraHost, oneExtraHost = 0, 1

// chooseShardLayout chooses how many shards a volume gets and on which nodes, or says why there is no layout. Of the
// schemes (numbers of data and parity shards, the widest first) it takes the first that saves space and that
// placeShards can place. A narrower scheme takes more space for good. So the volume waits if a scheme lacks only room
// that other work may free.
func (p *planner) chooseShardLayout(vol *Volume, code CodeSettings) (l shardLayout, blocker noConversion) {
	e, size := vol.Entry, vol.reportFrom(vol.Entry.Primary).Committed
	rooms, unlimited := map[*candidate]shardRoom{}, map[*candidate]shardRoom{}
	for _, s := range p.all {
		isEligible := volume.HasNode(e.InSync, s.ID) || s.acceptsCopies() && p.suitsShards(s, e)
		if room, ok := p.shardRoomOn(s, vol, code); ok && isEligible {
			rooms[s], unlimited[s] = room, shardRoom{now: math.MaxInt64}
		}
	}
	why := "it is so small that shards would not save space" // holds if the loop skips every scheme
	schemeWithoutRoom := ""                                  // the last one that lacked only room, as in "4+2"
	for _, scheme := range code.shardSchemes() {
		if !scheme.savesSpace(e, size) {
			continue
		}
		l, why = p.placeShards(scheme, vol, rooms)
		if why == "" {
			l.insteadOf = schemeWithoutRoom
			return l, noConversion{}
		}
		if _, whyNever := p.placeShards(scheme, vol, unlimited); whyNever != "" {
			continue
		}
		if code.AwaitsRoom {
			return shardLayout{}, noConversion{why: "it waits for the room that other volumes are freeing", passing: true}
		}
		schemeWithoutRoom = fmt.Sprintf("%d+%d", scheme.data, scheme.parity)
	}
	return shardLayout{}, noConversion{why: why, tooFewNodes: true}
}

// shardSchemes lists the numbers of shards to try, the widest first.
func (c CodeSettings) shardSchemes() []shardLayout {
	scheme := func(data, parity int) shardLayout {
		return shardLayout{data: data, parity: parity, block: c.ShardBlock}
	}
	switch {
	case c.Narrows:
		return []shardLayout{scheme(6, 2), scheme(4, 2), scheme(3, 2)}
	case c.Data > 0:
		return []shardLayout{scheme(c.Data, c.Parity)}
	}
	return []shardLayout{scheme(10, 4), scheme(4, 2)}
}

func (l shardLayout) shardLength(size int64) int64 {
	return erasure.Layout{Data: l.data, Parity: l.parity, Size: size, Small: l.block}.Length()
}

func (l shardLayout) savesSpace(e *volume.Entry, size int64) bool {
	return l.shardLength(size)*int64(l.data+l.parity) < size*int64(e.Spec.Placement.Copies())
}

// placeShards chooses the nodes for the shards of vol, or says why it cannot. l brings only the numbers of shards and
// their block size, and rooms has the eligible nodes. A layout is valid if its shards fit, and survive the loss of as
// many hosts, racks and data centers as copies would.
//
// It begins with the holders in sync, and adds one node at a time until a valid layout survives the loss of one extra
// host: shards are on more hosts than copies, so two fail together more often. If none does, it takes the valid layout
// with the fewest nodes. If vol is on a disk that is short of room, it takes that with the most, to fill disks evenly.
func (p *planner) placeShards(
	l shardLayout, vol *Volume, rooms map[*candidate]shardRoom,
) (best shardLayout, why string) {
	placement, isPressed := vol.Entry.Spec.Placement, p.isPressed(vol)
	shardLength := l.shardLength(vol.reportFrom(vol.Entry.Primary).Committed)
	for _, h := range vol.Entry.InSync {
		l.nodes = append(l.nodes, p.byID[h.Node])
	}
	isUsedOrFull := func(s *candidate) bool { return slices.Contains(l.nodes, s) || rooms[s].now < shardLength }
	spareNodes := slices.DeleteFunc(slices.Clone(p.all), isUsedOrFull)
	fullNodeCount := len(rooms) - len(l.nodes) - len(spareNodes) // eligible, but without room for one shard
	betterNext := func(a, b *candidate) int {
		roomier := 0
		if isPressed {
			roomier = cmp.Compare(rooms[b].later, rooms[a].later)
		}
		emptierRack := cmp.Compare(l.nodesInRack(a), l.nodesInRack(b))
		return cmp.Or(emptierRack, roomier, cmp.Compare(a.copies, b.copies), breakTie(vol.Entry.Volume, a.ID, b.ID))
	}
	for {
		l.distribute(placement, rooms, shardLength)
		if l.survivesLosses(placement, noExtraHost) {
			why = l.whyTooFull(rooms, shardLength)
		} else {
			why = l.whyTooFewNodes(placement, p) + describeWithoutRoom(fullNodeCount)
		}
		survivesExtra := l.survivesLosses(placement, oneExtraHost)
		usesAllNodes := !slices.Contains(l.parts, 0) // each node has got a shard
		beatsEarlier := usesAllNodes && (survivesExtra || isPressed)
		if why == "" && (best.nodes == nil || beatsEarlier) {
			best = shardLayout{data: l.data, parity: l.parity, nodes: slices.Clone(l.nodes), parts: l.parts}
		}
		isGoodEnough := best.nodes != nil && survivesExtra
		cannotGrow := len(spareNodes) == 0 || len(l.nodes) == l.data+l.parity // each node needs a shard
		if isGoodEnough || cannotGrow {
			break
		}
		next := slices.MinFunc(spareNodes, betterNext)
		l.nodes = append(l.nodes, next)
		spareNodes = slices.DeleteFunc(spareNodes, func(s *candidate) bool { return s == next })
	}
	if best.nodes == nil {
		return best, why
	}
	return best, ""
}

// describeWithoutRoom returns what follows whyTooFewNodes if so many nodes lack only the room.
func describeWithoutRoom(nodes int) string {
	if nodes <= 0 {
		return ""
	}
	return fmt.Sprintf(", and %d more %s no room for a shard", nodes, volume.Agree(nodes, "has", "have"))
}

// whyTooFull names the first node whose shards do not fit; "" if all fit.
func (l *shardLayout) whyTooFull(rooms map[*candidate]shardRoom, shardLength int64) string {
	for i, s := range l.nodes {
		if shards := bits.OnesCount32(l.parts[i]); rooms[s].now < int64(shards)*shardLength {
			return fmt.Sprintf("node %s has too little free space for %s of %d bytes",
				s.ID, volume.Count(shards, "shard"), shardLength)
		}
	}
	return ""
}

// mayHoldShards reports whether s suits the shards of e, and has a free slot for a new copy with them.
func (p *planner) mayHoldShards(s *candidate, e *volume.Entry) bool {
	return s.hasFreeSlot(p.diskTypeOf(s, e)) && p.suitsShards(s, e)
}

// suitsShards reports whether shards of e may be on s, whatever the state of its disks. Shards stay where copies would
// be: in the primary's rack, in its data center, or anywhere, as the placement has it.
func (p *planner) suitsShards(s *candidate, e *volume.Entry) bool {
	if !s.SupportsShards || !s.mayHold(e.Spec) {
		return false
	}
	if p.hasFilesInTheWay(s, e) {
		return false
	}
	otherDCs, otherRacks, _ := e.Spec.Placement.Digits()
	switch primary := p.byID[e.Primary]; {
	case otherDCs > 0:
		return true
	case primary == nil || s.DataCenter != primary.DataCenter:
		return false
	default:
		return otherRacks > 0 || s.Rack == primary.Rack
	}
}

// hasFreeBytes reports whether a working directory of that disk type has more than size bytes free. One whose size is
// not known counts as having them.
func (s *candidate) hasFreeBytes(disk volume.DiskType, size int64) bool {
	return slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool {
		return d.Disk == disk && d.Fenced == "" && !d.Missing && (d.AllB == 0 || d.FreeB > uint64(size))
	})
}

func (l *shardLayout) nodesInRack(s *candidate) (n int) {
	for _, o := range l.nodes {
		if o.zone() == s.zone() {
			n++
		}
	}
	return n
}

// distribute sets l.parts, the shards of each node. It gives each shard in turn to the node with the fewest shards. If
// placement p is to survive the loss of data centers or racks, the data center or rack with the fewest shards counts
// before that. Among equal nodes that have a shard already, one with room for another comes first, then the roomiest.
func (l *shardLayout) distribute(p volume.Placement, rooms map[*candidate]shardRoom, shardLength int64) {
	otherDCs, otherRacks, _ := p.Digits()
	inDC, inRack, onNode := map[string]int{}, map[zone]int{}, make([]int, len(l.nodes)) // shards so far
	compare := func(i, j int) int {
		a, b := l.nodes[i], l.nodes[j]
		byDC, byRack, byRoom := 0, 0, 0
		if otherDCs > 0 {
			byDC = cmp.Compare(inDC[a.DataCenter], inDC[b.DataCenter])
		}
		if otherDCs+otherRacks > 0 {
			byRack = cmp.Compare(inRack[a.zone()], inRack[b.zone()])
		}
		if onNode[i] > 0 { // byRoom only breaks ties, so whenever it counts, b has as many shards as a
			bytesWithOneMore := int64(onNode[i]+1) * shardLength
			fitsFirst := trueFirst(rooms[a].now >= bytesWithOneMore, rooms[b].now >= bytesWithOneMore)
			byRoom = cmp.Or(fitsFirst, cmp.Compare(rooms[b].later, rooms[a].later))
		}
		return cmp.Or(byDC, byRack, cmp.Compare(onNode[i], onNode[j]), byRoom)
	}
	for range l.data + l.parity {
		best := 0
		for i := range l.nodes {
			if compare(i, best) < 0 {
				best = i
			}
		}
		onNode[best]++
		inDC[l.nodes[best].DataCenter]++
		inRack[l.nodes[best].zone()]++
	}
	l.dealShards(onNode)
}

// dealShards sets l.parts, so that each node has as many shards as counts says. It deals them like cards, one to each
// node in a round. The parity shards come first, and so go to the first nodes, which have whole copies. Those read the
// volume in any case, while a node that fetches a parity shard makes its source read all of it again.
func (l *shardLayout) dealShards(counts []int) {
	l.parts = make([]uint32, len(counts))
	shards, firstParityShard := l.data+l.parity, l.data
	for round, dealt := 0, 0; dealt < shards; round++ {
		for i, count := range counts {
			if count > round {
				shard := (firstParityShard + dealt) % shards
				l.parts[i] |= 1 << shard
				dealt++
			}
		}
	}
}

// survivesLosses reports whether the shards survive the loss of as many data centers, racks and
// hosts as copies of placement p would, plus extraHosts hosts. Enough hosts must be
// left then for deletions to go on.
func (l *shardLayout) survivesLosses(p volume.Placement, extraHosts int) bool {
	otherDCs, otherRacks, otherNodes := p.Digits()
	shardsInDC, shardsInRack, shardsOnHost := map[string]int{}, map[zone]int{}, map[volume.NodeID]int{}
	for i, s := range l.nodes {
		n := bits.OnesCount32(l.parts[i])
		if n == 0 {
			continue
		}
		shardsInDC[s.DataCenter] += n
		shardsInRack[s.zone()] += n
		shardsOnHost[s.ID] += n
	}
	lostHosts := otherDCs + otherRacks + otherNodes // copies survive the loss of all but one
	// A deletion must reach more hosts than may be lost (rule R20), also after such a loss.
	deletionsGoOn := len(shardsOnHost)-lostHosts > lostHosts
	return deletionsGoOn &&
		worstCaseLoss(shardsInDC, otherDCs) <= l.parity &&
		worstCaseLoss(shardsInRack, otherDCs+otherRacks) <= l.parity &&
		worstCaseLoss(shardsOnHost, lostHosts+extraHosts) <= l.parity
}

// resolveDuplicates assigns each shard that several nodes have to only one of them, so that the layout
// survives the losses that placement p requires. It reports whether it found such an assignment, which it
// leaves in l.parts. It searches by backtracking, nodes with the fewest shards first, and gives up after 200
// assignments.
func (l *shardLayout) resolveDuplicates(p volume.Placement) bool {
	tries := 200
	var resolveFrom func(shard int) bool
	resolveFrom = func(shard int) bool {
		if shard == l.data+l.parity {
			tries--
			return l.survivesLosses(p, noExtraHost)
		}
		bit, before := uint32(1)<<shard, slices.Clone(l.parts)
		owners := ownersOf(bit, before)
		if len(owners) < 2 {
			return resolveFrom(shard + 1)
		}
		for _, owner := range owners {
			for _, i := range owners {
				if i != owner {
					l.parts[i] &^= bit
				}
			}
			if resolveFrom(shard+1) || tries <= 0 {
				return tries > 0
			}
			copy(l.parts, before)
		}
		return false
	}
	return resolveFrom(0)
}

// ownersOf returns the indexes of the parts that have a shard, those with the fewest shards first.
func ownersOf(bit uint32, parts []uint32) (owners []int) {
	for i, part := range parts {
		if part&bit != 0 {
			owners = append(owners, i)
		}
	}
	sortByShards(owners, parts)
	return owners
}

// worstCaseLoss returns how many shards are lost with the n places that have the most.
func worstCaseLoss[K comparable](shards map[K]int, n int) (lost int) {
	all := slices.SortedFunc(maps.Values(shards), func(a, b int) int { return b - a })
	for _, k := range all[:min(n, len(all))] {
		lost += k
	}
	return lost
}

// nodesNeeded returns the fewest nodes on which the shards survive the losses that placement p requires. A result above
// the number of shards means that no number of nodes will do.
func (l shardLayout) nodesNeeded(p volume.Placement) int {
	shards, lostNodes := l.data+l.parity, p.Copies()-1
	nodes := 2*lostNodes + 1 // a majority must be left, for deletions to go on (rule R20)
	// With the shards spread evenly over n nodes, this many are on the fullest nodes that may be lost.
	lostShards := func(n int) int { return lostNodes*(shards/n) + min(lostNodes, shards%n) }
	for nodes <= shards && lostShards(nodes) > l.parity {
		nodes++
	}
	return nodes
}

// whyTooFewNodes explains why the shards of l do not survive the losses that placement p
// requires: how many nodes they need, and how many are eligible.
func (l *shardLayout) whyTooFewNodes(p volume.Placement, pl *planner) string {
	shardCount, minNodes := l.data+l.parity, l.nodesNeeded(p)
	if minNodes > shardCount {
		return fmt.Sprintf("%d+%d shards survive fewer failures than copies with placement %s, on any number of nodes",
			l.data, l.parity, p)
	}
	where := fmt.Sprintf(", spread as placement %s requires", p)
	if otherDCs, otherRacks, _ := p.Digits(); otherDCs+otherRacks == 0 {
		where = " in one rack"
	}
	why := fmt.Sprintf("%d+%d shards need %d nodes%s; %d %s eligible",
		l.data, l.parity, minNodes, where, len(l.nodes), volume.Agree(len(l.nodes), "is", "are"))
	if len(l.nodes) >= minNodes { // their number is enough, so the fault is in where they are
		why = fmt.Sprintf("%d+%d shards would not survive the failures that placement %s survives: "+
			"the %d eligible nodes are in too few racks or data centers", l.data, l.parity, p, len(l.nodes))
	}
	if slices.ContainsFunc(pl.all, func(s *candidate) bool { return s.Alive && !s.SupportsShards }) {
		why += ", and some nodes have a file system or a version that does not support shards"
	}
	return why
}

// WhyNoShards says why volumes with placement p never go into shards on so many nodes of one rack; "" if some scheme
// will do. The reason is that of the last, narrowest scheme, and its words have the shards as their subject.
func (c CodeSettings) WhyNoShards(p volume.Placement, nodes int) (why string) {
	for _, scheme := range c.shardSchemes() {
		shards, minNodes := scheme.data+scheme.parity, scheme.nodesNeeded(p)
		switch {
		case shards >= scheme.data*p.Copies():
			why = "would take no less space than copies"
		case minNodes > shards:
			why = "would survive fewer losses than copies"
		case minNodes > nodes:
			why = fmt.Sprintf("need %d disks, and there are %d", minNodes, nodes)
		default:
			return ""
		}
	}
	return why
}
