package placement

import (
	"cmp"
	"fmt"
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

// site is a node with its load, as a candidate for copies.
type site struct {
	Node
	free      map[volume.DiskType]int // free slots, less those already planned for
	primaries int                     // volumes of which it is the primary
	holds     int                     // copies it has
	joining   int                     // copies it is making now
	kind      int                     // copies of open volumes of the planned spec, including those planned here
}

func (s *site) zone() zone { return zone{s.DataCenter, s.Rack} }

// room reports whether a new copy may be put there.
func (s *site) room(disk volume.DiskType) bool { return s.open() && s.free[disk] > 0 }

// open reports whether the node takes new copies at all.
func (s *site) open() bool { return s.Ready && !s.Drain.Node }

// stays reports whether the node belongs to the cluster's future, even if it is down now.
func (s *site) stays() bool { return !s.Drain.Node && !s.Replaced }

// sites counts the load of every node of a view. All choices of one plan share it, so that
// each takes the earlier ones into account.
type sites struct {
	all  []*site // by id
	byID map[volume.NodeID]*site
	seed volume.ID

	retyped map[volume.ID]volume.DiskType // see diskFor
}

func newSites(v View) *sites {
	c := &sites{byID: map[volume.NodeID]*site{}, seed: volume.ID(len(v.Volumes)), retyped: map[volume.ID]volume.DiskType{}}
	for _, n := range v.Nodes {
		s := &site{Node: n, free: map[volume.DiskType]int{}}
		for _, d := range n.Disks {
			if d.Fenced == "" && !d.Missing && !n.Drain.Has(d.Dir) {
				s.free[d.Disk] += d.Max - d.Used
			}
		}
		c.all, c.byID[n.ID] = append(c.all, s), s
	}
	slices.SortFunc(c.all, func(a, b *site) int { return cmp.Compare(a.ID, b.ID) })
	for i := range v.Volumes {
		c.count(&v.Volumes[i])
	}
	return c
}

// count adds one volume to the load of its holders. A copy that is decided but not yet
// reported takes a slot that the disk reports do not show yet.
func (c *sites) count(vol *Volume) {
	e := vol.Entry
	if disk, ok := vol.retyped(); ok {
		c.retyped[e.Volume] = disk
	}
	for i, hs := range [][]volume.Holder{e.InSync, e.Joining} {
		for _, h := range hs {
			s := c.byID[h.Node]
			if s == nil {
				continue
			}
			s.holds++
			if i == 1 && !vol.spoiled() && !vol.bad(h) { // else it waits for a rewrite, or for another attempt
				s.joining++
			}
			if h.Node == e.Primary {
				s.primaries++
			}
			if vol.report(h.Node) == nil {
				s.free[c.diskOf(s, e)]--
			}
		}
	}
}

// take notes that nodes, the first as primary, are to get a new volume.
func (c *sites) take(nodes []volume.NodeID, disk volume.DiskType) {
	c.seed++
	for i, id := range nodes {
		s := c.byID[id]
		s.free[disk]--
		s.holds++
		s.kind++
		if i == 0 {
			s.primaries++
		}
	}
}

// Choose picks the nodes for one new volume, the primary first. With placement xyz the
// primary's rack holds 1+z copies, y other racks of its data center and x other data
// centers one each, every one on another node. The primary is where req says, on the node
// with the fewest primaries; the others go to the nodes with the fewest copies.
//
// If that fails only because nodes are down, it returns fewer nodes, but at least as many
// as the placement needs to take writes. Otherwise the error is ErrAway, volume.ErrNoSpace
// or volume.ErrUnsatisfiable, see missing, and says what is missing. Disks that are nearly
// full are used when there are no others.
func Choose(v View, req GrowRequest) ([]volume.NodeID, error) {
	return newSites(v).choose(req)
}

func (c *sites) choose(req GrowRequest) ([]volume.NodeID, error) {
	if nodes := c.layout(req, func(s *site) bool { return s.roomy(req.Spec.Disk) }); nodes != nil {
		return nodes, nil
	}
	room := func(s *site) bool { return s.room(req.Spec.Disk) }
	if nodes := c.layout(req, room); nodes != nil {
		return nodes, nil
	}
	back := func(s *site) bool { return !s.Alive && s.stays() || room(s) }
	if c.layout(req, back) != nil {
		if nodes := c.partial(req, room, back); nodes != nil {
			return nodes, nil
		}
	}
	return nil, c.missing(req)
}

// layout finds a full set of nodes that usable allows, nil if there is none.
func (c *sites) layout(req GrowRequest, usable func(*site) bool) []volume.NodeID {
	x, y, z := req.Spec.Placement.Digits()
	var candidates []*site
	for _, s := range c.all {
		if usable(s) {
			candidates = append(candidates, s)
		}
	}
	c.sort(candidates, leadsLess)
	mains := slices.Clone(candidates)
	if i := slices.IndexFunc(mains, func(s *site) bool { return s.ID == req.From }); i > 0 &&
		(leadsLess(mains[0], mains[i]) == 0 || mains[0].kind == mains[i].kind && len(mains) == req.Spec.Placement.Copies()) {
		mains = slices.Insert(slices.Delete(mains, i, i+1), 0, candidates[i])
	}
	c.sort(candidates, holdsLess)
	for _, main := range mains {
		if !req.allows(main) {
			continue
		}
		nodes := []volume.NodeID{main.ID}
		same := c.pick(candidates, z, func(s *site) (any, bool) { return s.ID, s.ID != main.ID && s.zone() == main.zone() })
		racks := c.pick(candidates, y, func(s *site) (any, bool) {
			return s.Rack, s.DataCenter == main.DataCenter && s.Rack != main.Rack
		})
		dcs := c.pick(candidates, x, func(s *site) (any, bool) { return s.DataCenter, s.DataCenter != main.DataCenter })
		nodes = slices.Concat(nodes, same, racks, dcs)
		if len(nodes) == req.Spec.Placement.Copies() {
			return nodes
		}
	}
	return nil
}

// pick takes the first n candidates that want accepts, one for each key.
func (c *sites) pick(candidates []*site, n int, want func(*site) (key any, ok bool)) (ids []volume.NodeID) {
	seen := map[any]bool{}
	for _, s := range candidates {
		if len(ids) == n {
			break
		}
		if key, ok := want(s); ok && !seen[key] {
			seen[key] = true
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// partial finds as many nodes as possible for a volume while others are down; nil if they
// are too few for writing. Together with the nodes that will be back they make a full
// layout.
func (c *sites) partial(req GrowRequest, usable, back func(*site) bool) []volume.NodeID {
	var nodes []volume.NodeID
	p := req.Spec.Placement
	fits := func(nodes []volume.NodeID) bool {
		return slices.ContainsFunc(nodes, func(main volume.NodeID) bool {
			return c.fitsAround(p, nodes, main) && c.enoughAround(p, main, back)
		})
	}
	candidates := slices.Clone(c.all)
	c.sort(candidates, leadsLess)
	for _, s := range candidates {
		if usable(s) && (len(nodes) > 0 || req.allows(s)) && fits(append(nodes, s.ID)) {
			nodes = append(nodes, s.ID)
		}
	}
	if len(nodes) < p.MinCopies() {
		return nil
	}
	return nodes
}

// fits reports whether nodes can be part of a full layout of p.
func (c *sites) fits(p volume.Placement, nodes []volume.NodeID) bool {
	return slices.ContainsFunc(nodes, func(main volume.NodeID) bool { return c.fitsAround(p, nodes, main) })
}

// fitsAround is fits with a given node in the rack that holds 1+z copies.
func (c *sites) fitsAround(p volume.Placement, nodes []volume.NodeID, main volume.NodeID) bool {
	x, y, z := p.Digits()
	m := c.byID[main]
	if m == nil {
		return false
	}
	same, racks, dcs := 0, map[string]int{}, map[string]int{}
	for _, id := range nodes {
		s := c.byID[id]
		switch {
		case s == nil:
			return false
		case s.zone() == m.zone():
			same++
		case s.DataCenter == m.DataCenter:
			racks[s.Rack]++
		default:
			dcs[s.DataCenter]++
		}
	}
	for _, n := range racks {
		if n > 1 {
			return false
		}
	}
	for _, n := range dcs {
		if n > 1 {
			return false
		}
	}
	return same <= 1+z && len(racks) <= y && len(dcs) <= x
}

// completes reports whether other usable nodes make a full layout of p with nodes.
func (c *sites) completes(p volume.Placement, nodes []volume.NodeID, usable func(*site) bool) bool {
	return slices.ContainsFunc(c.all, func(main *site) bool {
		return c.fitsAround(p, nodes, main.ID) && c.enoughAround(p, main.ID, func(s *site) bool { return slices.Contains(nodes, s.ID) || usable(s) })
	})
}

// enoughAround reports whether usable nodes make a full layout of p with main in the rack
// that holds 1+z copies.
func (c *sites) enoughAround(p volume.Placement, main volume.NodeID, usable func(*site) bool) bool {
	x, y, z := p.Digits()
	m, same, racks, dcs := c.byID[main], 0, map[string]bool{}, map[string]bool{}
	for _, s := range c.all {
		switch {
		case !usable(s):
		case s.zone() == m.zone():
			same++
		case s.DataCenter == m.DataCenter:
			racks[s.Rack] = true
		default:
			dcs[s.DataCenter] = true
		}
	}
	return same >= 1+z && len(racks) >= y && len(dcs) >= x
}

// extend finds a node for one more copy in addition to those on nodes. If others are to
// follow, it prefers a node that leaves places for them.
func (c *sites) extend(id volume.ID, spec volume.Spec, nodes []volume.NodeID, usable func(*site) bool) (volume.NodeID, bool) {
	var best *site
	last, open := len(nodes)+1 >= spec.Placement.Copies(), func(s *site) bool { return usable(s) && s.room(c.diskFor(s, id, spec.Disk)) }
	ends := func(s *site) int {
		if last || c.completes(spec.Placement, append(slices.Clip(nodes), s.ID), open) {
			return 0
		}
		return 1
	}
	tight := func(s *site) int {
		if s.roomy(spec.Disk) {
			return 0
		}
		return 1
	}
	better := func(a, b *site) bool {
		return cmp.Or(cmp.Compare(ends(a), ends(b)), cmp.Compare(tight(a), tight(b)), cmp.Compare(a.holds, b.holds),
			cmp.Compare(tie(id, a.ID), tie(id, b.ID)), cmp.Compare(a.ID, b.ID)) < 0
	}
	for _, s := range c.all {
		if !open(s) || slices.Contains(s.Blocked, id) || slices.Contains(nodes, s.ID) || !c.fits(spec.Placement, append(slices.Clip(nodes), s.ID)) {
			continue
		}
		if best == nil || better(s, best) {
			best = s
		}
	}
	if best == nil {
		return "", false
	}
	return best.ID, true
}

func (c *sites) sort(list []*site, compare func(a, b *site) int) {
	slices.SortFunc(list, func(a, b *site) int {
		return cmp.Or(compare(a, b), cmp.Compare(tie(c.seed, a.ID), tie(c.seed, b.ID)), cmp.Compare(a.ID, b.ID))
	})
}

// leadsLess orders nodes for a primary. Spreading the volumes of one spec comes first, or a
// spec with few volumes would have them all on the least loaded node.
func leadsLess(a, b *site) int {
	return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.primaries, b.primaries), cmp.Compare(a.holds, b.holds))
}

// holdsLess orders nodes for another copy. Of two nodes that hold equally many, the one
// with more primaries comes first: the other will get the next primary, and would hold more
// then.
func holdsLess(a, b *site) int {
	return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.holds, b.holds), cmp.Compare(b.primaries, a.primaries))
}

// allows reports whether the primary may be there.
func (r GrowRequest) allows(s *site) bool {
	return (r.Node == "" || r.Node == s.ID) && (r.DataCenter == "" || r.DataCenter == s.DataCenter) && (r.Rack == "" || r.Rack == s.Rack)
}

// missing returns an error that says why layout found nothing. It is ErrAway if the
// shortage is temporary, volume.ErrNoSpace if somebody has to delete files or add a disk or
// a node, and volume.ErrUnsatisfiable if even all nodes, alive and well, would not do.
func (c *sites) missing(req GrowRequest) error {
	p := req.Spec.Placement
	ready, away, allowed, drained := 0, 0, 0, 0
	zones := map[zone]int{}
	for _, s := range c.all {
		switch {
		case s.Drain.Node:
			drained++
		case s.Ready:
			ready++
			zones[s.zone()]++
			if req.allows(s) {
				allowed++
			}
		case !s.Alive && !s.Replaced:
			away++
		}
	}
	others := fmt.Sprintf("%d %s down", away, volume.Agree(away, "is", "are"))
	if drained > 0 {
		others += fmt.Sprintf(", %d %s being drained", drained, volume.Agree(drained, "is", "are"))
	}
	state := fmt.Sprintf("%s %s ready in %s, %s", volume.Count(ready, "volume server"), volume.Agree(ready, "is", "are"), volume.Count(len(zones), "rack"), others)
	kind := c.shortage(req)
	switch {
	case ready == 0:
		return fmt.Errorf("%w: no volume server is ready (%s)", kind, others)
	case allowed == 0:
		return fmt.Errorf("%w: no volume server is ready in %s; %s", kind, req.where(), state)
	case c.layout(req, (*site).open) == nil:
		return fmt.Errorf("%w: placement %s needs %s; %s", kind, p, needs(p), state)
	}
	var full []string
	for _, s := range c.all {
		if s.open() && !s.room(req.Spec.Disk) {
			full = append(full, fmt.Sprintf("node %s: %s", s.ID, s.whyFull(req.Spec.Disk)))
		}
	}
	return fmt.Errorf("%w: a new volume with placement %s does not fit; %s", kind, p, strings.Join(full, "; "))
}

// shortage returns the kind of error for a request that layout cannot meet.
func (c *sites) shortage(req GrowRequest) error {
	disk := req.Spec.Disk
	back := func(s *site) bool { return !s.Ready && s.stays() || s.room(disk) }
	well := func(s *site) bool {
		return !s.Replaced && (!s.Ready || slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool { return d.Disk == disk }))
	}
	switch {
	case len(c.all) == 0, slices.ContainsFunc(c.all, (*site).strange), c.layout(req, back) != nil:
		return ErrAway
	case c.layout(req, well) != nil:
		return volume.ErrNoSpace
	}
	return volume.ErrUnsatisfiable
}

// strange reports whether the node is known only as a holder, so that it may be in any
// rack.
func (s *site) strange() bool { return !s.Alive && !s.Replaced && s.Node.Node == volume.Node{ID: s.ID} }

// whyFull says why a node has no space for a new volume.
func (s *site) whyFull(disk volume.DiskType) string {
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

func (r GrowRequest) where() string {
	var parts []string
	for _, p := range []struct{ what, name string }{{"data center", r.DataCenter}, {"rack", r.Rack}, {"node", string(r.Node)}} {
		if p.name != "" {
			parts = append(parts, fmt.Sprintf("%s %q", p.what, p.name))
		}
	}
	return strings.Join(parts, ", ")
}

func needs(p volume.Placement) string {
	x, y, z := p.Digits()
	s := volume.Count(1+z, "node") + " in one rack"
	if y > 0 {
		s += fmt.Sprintf(", %s in the same data center", volume.Count(y, "more rack"))
	}
	if x > 0 {
		s += ", " + volume.Count(x, "more data center")
	}
	return s
}

// Plan chooses the nodes for up to n new volumes, each with regard to those before. It
// fails only when not even one can be placed.
func Plan(v View, req GrowRequest, n int) ([][]volume.NodeID, error) {
	c := newSites(v)
	for i := range v.Volumes {
		if e := v.Volumes[i].Entry; e.Spec == req.Spec && e.State == volume.StateOpen {
			for _, h := range e.InSync {
				if s := c.byID[h.Node]; s != nil {
					s.kind++
				}
			}
		}
	}
	var out [][]volume.NodeID
	for len(out) < n {
		nodes, err := c.choose(req)
		if err != nil && len(out) == 0 {
			return nil, err
		}
		if err != nil {
			break
		}
		c.take(nodes, req.Spec.Disk)
		out = append(out, nodes)
	}
	return out, nil
}

// PlanAll is Plan, but fails unless all n volumes can be placed.
func PlanAll(v View, req GrowRequest, n int) ([][]volume.NodeID, error) {
	sets, err := Plan(v, req, n)
	if err == nil && len(sets) < n {
		return nil, fmt.Errorf("%w: only %s left, not enough for %d", volume.ErrUnsatisfiable, volume.Count(len(sets), "volume"), n)
	}
	return sets, err
}
