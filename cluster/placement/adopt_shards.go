package placement

import (
	"cmp"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"time"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// maxDecodesPerNode bounds how many volumes one node rebuilds from SeaweedFS's shards at a
// time.
const maxDecodesPerNode = 2

// PlanShardAdoptions returns the volumes erasure-coded by SeaweedFS that are to be adopted now, or are refused, by
// rising id. Nothing rebuilds SeaweedFS's shards, so a volume is adopted when they are at risk, or when it is in
// requested. A stuck adoption is planned again. Nothing is planned until all live nodes have reported. missingFor is
// told whether a volume lacks shards, and returns for how long that has been so.
func PlanShardAdoptions(
	v View, settings Settings, missingFor func(id volume.ID, missing bool) time.Duration, requested ...volume.ID,
) (out []Adoption) {
	p := newPlanner(v, settings)
	if p.settings.NoAdopt || slices.ContainsFunc(v.Nodes, Node.IsUnheard) {
		return nil
	}
	decodesByNode := adoptionsByDecoder(v)
	found, inCatalog := findForeignShards(v), v.volumesByID()
	for _, id := range slices.Sorted(maps.Keys(found)) {
		f, vol := found[id], inCatalog[id]
		if len(f.nodes) == 0 || f.conflicting { // there are no shards, or the number is not theirs alone
			continue
		}
		isAtRisk := vol == nil && f.areAtRisk(p, missingFor(id, f.missingShards(p) != 0))
		isRequested := vol == nil && slices.Contains(requested, id)
		isRetry := vol != nil && vol.Entry.Adopting() && p.adoptionStuck(vol)
		if !isAtRisk && !isRequested && !isRetry {
			continue
		}
		adopt, problem := p.planShardAdoption(id, f, vol, decodesByNode)
		if adopt != nil {
			decoder := adopt.Holder.Node
			if !isRequested && !isRetry && decodesByNode[decoder] >= maxDecodesPerNode {
				continue
			}
			decodesByNode[decoder]++
		}
		if adopt != nil || problem != "" {
			out = append(out, Adoption{Volume: id, Adopt: adopt, Problem: problem})
		}
	}
	return out
}

// areAtRisk reports whether some of the shards count as lost, or are on a node or directory that is drained.
func (f *foreignShards) areAtRisk(p *planner, missingFor time.Duration) bool {
	isOverdue := missingFor > p.settings.RepairAfter || slices.ContainsFunc(f.nodes, p.strayOverdue)
	areLost := f.missingShards(p) != 0 && isOverdue
	return areLost || slices.ContainsFunc(f.nodes, p.strayBeingDrained)
}

// adoptionsByDecoder counts the adoptions under way, by the node that decodes.
func adoptionsByDecoder(v View) map[volume.NodeID]int {
	busy := map[volume.NodeID]int{}
	for vol := range v.eachVolume {
		if vol.Entry.Adopting() {
			busy[vol.Entry.Primary]++
		}
	}
	return busy
}

// findForeignShards groups the strays of v, and the shards whose adoption has failed, by volume.
func findForeignShards(v View) map[volume.ID]*foreignShards {
	found := map[volume.ID]*foreignShards{}
	decodes := func(r *volume.CopyReport) bool { return r.Shards.Decodes }
	for _, s := range slices.Concat(v.Strays, failedAdoptions(v, decodes)) {
		id := s.Report.Volume
		found[id] = cmp.Or(found[id], &foreignShards{})
		found[id].add(s)
	}
	return found
}

// foreignShards lists the nodes that have shards of one volume.
type foreignShards struct {
	nodes       []Stray
	conflicting bool // there is something else of that number
}

// add lists s among the nodes with shards. If s is anything else, or its volume was deleted, it marks f as conflicting.
func (f *foreignShards) add(s Stray) {
	isOfSeaweedFS := s.Report.IsForeign() || s.Report.Shards.Decodes // after a failed adoption, shards have a copy id
	if s.Deleted || s.Report.Shards.Data == 0 || !isOfSeaweedFS {
		f.conflicting = true
		return
	}
	f.nodes = append(f.nodes, s)
}

// missingShards returns, as a bit mask, the shards that no live node has.
func (f *foreignShards) missingShards(p *planner) uint32 {
	here := uint32(0)
	for _, s := range f.nodes {
		if p.isNodeAlive(s.Node) {
			here |= s.Report.Shards.Here
		}
	}
	return f.nodes[0].Report.Shards.All() &^ here
}

func (p *planner) strayBeingDrained(s Stray) bool {
	n := p.byID[s.Node]
	return n != nil && (n.Drain.Node || n.Drain.Has(s.Report.Dir))
}

// planShardAdoption returns the command that adopts a volume in SeaweedFS's shards, or the reason why that is refused,
// or neither while too few shards are on live nodes. One node, the decoder, turns the shards into an ordinary volume.
// vol is nil at the first attempt. busy counts the adoptions under way by decoder.
func (p *planner) planShardAdoption(
	id volume.ID, f *foreignShards, vol *Volume, busy map[volume.NodeID]int,
) (*catalog.Adopt, string) {
	if id > catalog.MaxAdoptedID {
		return nil, fmt.Sprintf("volume numbers above %d cannot be adopted", catalog.MaxAdoptedID)
	}
	var eligible []Stray
	onLiveNodes := uint32(0) // a bit for each shard
	for _, s := range f.nodes {
		r, n := s.Report, p.byID[s.Node]
		switch {
		case !r.Shards.Fits(f.nodes[0].Report.Shards):
			return nil, fmt.Sprintf(
				"the shards on nodes %s and %s come from different encodings; move one set out of the data directory",
				f.nodes[0].Node, s.Node)
		case n == nil || !n.Alive:
			continue
		case r.Marked:
			return nil, fmt.Sprintf("it was marked read-only in SeaweedFS; run weedd readonly --undo %d to adopt it", id)
		}
		onLiveNodes |= r.Shards.Here
		if n.Ready && r.Shards.Decodes && n.hasRoomToDecode(r) {
			eligible = append(eligible, s)
		}
	}
	switch {
	case !f.nodes[0].Report.Shards.Enough(onLiveNodes):
		return nil, "" // foreignShardProblems reports it
	case len(eligible) == 0:
		return nil, fmt.Sprintf("none of the nodes with its shards has space for all of its %d bytes", f.nodes[0].Report.Size)
	}
	base := p.chooseDecoder(id, eligible, vol, busy)
	cmd := &catalog.Adopt{Volume: id, Spec: base.Report.Spec, Holder: volume.Holder{Node: base.Node}}
	cmd.Spec.Placement = p.redundantPlacement(cmd.Spec.Placement, base.Node)
	if vol != nil {
		cmd.Version = vol.Entry.Version
	}
	addSources(cmd, f.nodes)
	return cmd, ""
}

// hasRoomToDecode reports whether the directory with the shards r can take their whole volume.
func (s *candidate) hasRoomToDecode(r *volume.CopyReport) bool {
	i := slices.IndexFunc(s.Disks, func(d volume.DiskReport) bool { return d.Dir == r.Dir })
	return i >= 0 && s.Disks[i].Fenced == "" && s.Disks[i].FreeB > uint64(r.Size)
}

// chooseDecoder returns the shards whose node is to decode the volume. vol is nil at the first attempt.
func (p *planner) chooseDecoder(id volume.ID, eligible []Stray, vol *Volume, busy map[volume.NodeID]int) Stray {
	failedLastTime := func(s Stray) bool { return vol != nil && vol.Entry.Primary == s.Node }
	shards := func(s Stray) int { return bits.OnesCount32(s.Report.Shards.Here) }
	return slices.MinFunc(eligible, func(a, b Stray) int {
		return cmp.Or(
			falseFirst(failedLastTime(a), failedLastTime(b)),
			falseFirst(p.strayBeingDrained(a), p.strayBeingDrained(b)),
			cmp.Compare(busy[a.Node], busy[b.Node]),
			cmp.Compare(shards(b), shards(a)), // the most first
			cmp.Compare(nodeHash(id, a.Node), nodeHash(id, b.Node)),
		)
	})
}

func (p *planner) hasForeignShards(vol *Volume) bool {
	areForeignShards := func(s Stray) bool { return s.Report.IsForeign() && s.Report.Shards.Data > 0 }
	return slices.ContainsFunc(p.strays[vol.Entry.Volume], areForeignShards)
}

// formAfterAdoption returns the mark for a volume that was adopted from SeaweedFS's shards. That is
// volume.FormShards, so that it goes into shards again, unless a trial shows that it never could.
func (p *planner) formAfterAdoption(vol *Volume) volume.Form {
	marked := *vol.Entry
	marked.State, marked.Form = volume.StateFull, volume.FormShards
	trial := *vol
	trial.Entry = &marked
	if _, blocker := p.planEncoding(&trial, CodeSettings{}); blocker.permanent {
		return ""
	}
	return volume.FormShards
}

// shardsAwaitAdoption reports whether s is SeaweedFS's shards, which a volume of ours is replacing or is about to.
func (p *planner) shardsAwaitAdoption(v View, s Stray) bool {
	if !s.Report.IsForeign() || !s.Report.Shards.Decodes || s.Deleted || p.settings.NoAdopt {
		return false
	}
	vol := v.find(s.Report.Volume)
	return vol == nil || vol.Entry.From(s.Node, *s.Report)
}

// redundantPlacement returns the placement for a volume that is adopted from SeaweedFS's shards
// on node. SeaweedFS encodes volumes of one copy, whose shards survive the loss of a host. So
// such a volume gets two copies, as near to each other as the other nodes allow.
func (p *planner) redundantPlacement(placement volume.Placement, node volume.NodeID) volume.Placement {
	at := p.byID[node]
	if placement.Copies() > 1 {
		return placement
	}
	best := placement
	for _, s := range p.all {
		if s.ID == node || !s.acceptsCopies() {
			continue
		}
		with := twoDataCenters
		switch {
		case s.zone() == at.zone():
			with = twoHosts
		case s.DataCenter == at.DataCenter:
			with = twoRacks
		}
		if best == placement || with < best { // nearer placements sort first
			best = with
		}
	}
	return best
}

// The placements with two copies, the nearest first.
const (
	twoHosts       volume.Placement = 1
	twoRacks       volume.Placement = 10
	twoDataCenters volume.Placement = 100
)
