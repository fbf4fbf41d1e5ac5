package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// BalancePlan is a plan to make disks equally full.
type BalancePlan struct {
	Moves  []cluster.ViewMove   // in order, until no further move helps; at most mostMoves
	Spread []cluster.ViewSpread // how evenly the disks are filled, by type
}

const (
	// uneven is the difference between two disks from which a move is worth it, as a share
	// of how full all disks are together.
	uneven = 0.05
	// crumb and gap divide the limit of a volume: a volume smaller than limit/crumb is not
	// worth moving, and a difference smaller than limit/gap is not worth a move.
	crumb = 1024
	gap   = 8
	// mostMoves bounds a plan.
	mostMoves = 1000
)

// disk stands for all directories of one disk type that a node has on one file system. They
// share the free space, so it does not matter which of them a copy is in.
type disk struct {
	site   *site
	kind   volume.DiskType
	dirs   []volume.DiskReport
	fs     *fileSystem
	held   int64 // bytes of volumes, with incoming copies and without leaving ones
	copies []*placed
}

// fileSystem is shared by disks of one node, or of several nodes on one host.
type fileSystem struct {
	disks int
	ours  int64 // bytes of copies that are there now
	free  int64
	all   int64
	going int64 // bytes that will be free, less those that will be taken
}

// placed is a copy that may move.
type placed struct {
	vol    *Volume
	holder volume.Holder
	size   int64
}

// room returns how many bytes of volumes the disk can hold. Disks on one file system share
// it in equal parts.
func (d *disk) room() float64 {
	return max(float64(d.fs.ours+d.fs.free)/float64(d.fs.disks), 1)
}

// full returns how full the disk would be with n more bytes.
func (d *disk) full(n int64) float64 { return float64(d.held+n) / d.room() }

// use returns the share of the file system that would be in use with n more bytes, the
// files of other programs included.
func (d *disk) use(n int64) float64 {
	if d.fs.all <= 0 {
		return 0
	}
	return 1 - float64(d.fs.free+d.fs.going-n)/float64(d.fs.all)
}

// takes reports whether another copy can be put on the disk.
func (d *disk) takes() bool {
	return d.site.room(d.kind) && slices.ContainsFunc(d.dirs, func(r volume.DiskReport) bool {
		return r.Fenced == "" && !r.Missing && r.Used < r.Max && !d.site.Drain.Has(r.Dir)
	})
}

// dir returns the directory where a new copy would be put.
func (d *disk) dir() string {
	best := slices.MinFunc(d.dirs, func(a, b volume.DiskReport) int {
		return cmp.Or(cmp.Compare(a.Used, b.Used), cmp.Compare(a.Dir, b.Dir))
	})
	return best.Dir
}

// balancer plans moves.
type balancer struct {
	*plan
	disks []*disk
	moved map[volume.ID]bool
}

// Balance plans the moves that make disks equally full, whatever their size, within the
// placement of each volume. It also reports how even they are now. The caller decides whether
// a move may begin.
func Balance(v View, set Settings) BalancePlan {
	b := newBalancer(v, set)
	out := BalancePlan{Spread: b.spread()}
	for len(out.Moves) < mostMoves {
		m, ok := b.next()
		if !ok {
			break
		}
		out.Moves = append(out.Moves, m)
	}
	return out
}

func newBalancer(v View, set Settings) *balancer {
	b := &balancer{plan: newPlan(v, set), moved: map[volume.ID]bool{}}
	shared := map[string]*fileSystem{}
	for _, s := range b.all {
		if !s.Alive {
			continue
		}
		for _, r := range s.Disks {
			if r.Missing || r.AllB == 0 || s.Drain.Has(r.Dir) {
				continue
			}
			name := cmp.Or(r.Device, string(s.ID)+"\n"+r.Dir)
			fs := shared[name]
			if fs == nil {
				fs = &fileSystem{free: math.MaxInt64, all: int64(r.AllB)}
				shared[name] = fs
			}
			fs.free = min(fs.free, int64(r.FreeB))
			i := slices.IndexFunc(b.disks, func(d *disk) bool { return d.site == s && d.kind == r.Disk && d.fs == fs })
			if i < 0 {
				i = len(b.disks)
				b.disks = append(b.disks, &disk{site: s, kind: r.Disk, fs: fs})
				fs.disks++
			}
			b.disks[i].dirs = append(b.disks[i].dirs, r)
		}
	}
	for i := range v.Volumes {
		b.stored(&v.Volumes[i])
	}
	for _, s := range v.Strays {
		if d := b.diskOf(s.Node, s.Report.Dir); d != nil && s.Report.Copy != 0 { // it is about to be dropped
			d.fs.ours += s.Report.OnDisk()
			d.fs.going += s.Report.OnDisk()
		}
	}
	for i := range v.Volumes {
		b.coming(&v.Volumes[i])
	}
	for _, d := range b.disks {
		slices.SortFunc(d.copies, func(a, b *placed) int {
			return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.vol.Entry.Volume, b.vol.Entry.Volume))
		})
	}
	return b
}

func (b *balancer) diskOf(node volume.NodeID, dir string) *disk {
	for _, d := range b.disks {
		if d.site.ID == node && slices.ContainsFunc(d.dirs, func(r volume.DiskReport) bool { return r.Dir == dir }) {
			return d
		}
	}
	return nil
}

// told returns the report on copy h, also if it lies beside another copy on its node.
func (vol *Volume) told(h volume.Holder) *volume.CopyReport {
	for _, c := range vol.Copies {
		for r := c.Report; r != nil && c.Node == h.Node; r = r.Beside {
			if r.Copy == h.Copy && r.Dir != "" {
				return r
			}
		}
	}
	return nil
}

// stored counts the copies of vol that exist.
func (b *balancer) stored(vol *Volume) {
	e := vol.Entry
	still := e.State != volume.StateNew && e.State != volume.StateExpired && !vol.Rests && b.calm(vol)
	for i, h := range slices.Concat(e.InSync, e.Joining) {
		r := vol.told(h)
		if r == nil {
			continue
		}
		d := b.diskOf(h.Node, r.Dir)
		if d == nil {
			continue
		}
		size := r.OnDisk()
		d.fs.ours += size
		switch {
		case b.leaving(vol, h):
			d.fs.going += size
		case i < len(e.InSync):
			d.held += size
			if still && !r.Compacting {
				d.copies = append(d.copies, &placed{vol, h, size})
			}
		default:
			d.held += vol.kept(h)
			d.fs.going -= max(vol.kept(h)-size, 0)
		}
	}
}

// coming counts the copies of vol that are not made or not reported yet, on the disks where
// their nodes will put them.
func (b *balancer) coming(vol *Volume) {
	for _, h := range slices.Concat(vol.Entry.InSync, vol.Entry.Joining) {
		if vol.told(h) != nil || b.leaving(vol, h) {
			continue
		}
		var old *disk // that it moves away from, on the same node
		if r := vol.report(h.Node); r != nil {
			old = b.diskOf(h.Node, r.Dir)
		}
		if d := b.emptiest(h.Node, vol.Entry.Spec.Disk, old); d != nil {
			d.held += vol.kept(h)
			d.fs.going -= vol.kept(h)
		}
	}
}

// emptiest returns the disk of a node that gets its next copy, or nil if none can take one.
// If the disk but is on the same node, all disks on its file system are excluded.
func (b *balancer) emptiest(node volume.NodeID, kind volume.DiskType, but *disk) (best *disk) {
	for _, d := range b.disks {
		if but != nil && d.site == but.site && d.fs == but.fs {
			continue
		}
		if d.site.ID == node && d.kind == kind && d.takes() && (best == nil || d.full(0) < best.full(0)) {
			best = d
		}
	}
	return best
}

// next plans one move and counts it as made. Relieving a nearly full disk comes first, then
// moving from a disk that is much fuller than another.
func (b *balancer) next() (cluster.ViewMove, bool) {
	disks := slices.Clone(b.disks)
	slices.SortStableFunc(disks, func(x, y *disk) int { return cmp.Compare(y.use(0), x.use(0)) })
	for _, from := range disks {
		if from.use(0) <= pressed {
			break
		}
		if m, ok := b.from(from, b.relief); ok {
			m.Relief = true
			return m, true
		}
	}
	slices.SortStableFunc(disks, func(x, y *disk) int { return cmp.Compare(y.full(0), x.full(0)) })
	for _, from := range disks {
		if m, ok := b.from(from, b.evener); ok {
			return m, true
		}
	}
	return cluster.ViewMove{}, false
}

// from plans a move from one disk to the emptiest other one for which pick finds a copy.
func (b *balancer) from(from *disk, pick func(from, to *disk) *placed) (cluster.ViewMove, bool) {
	others := slices.DeleteFunc(slices.Clone(b.disks), func(d *disk) bool {
		return d.kind != from.kind || d.site == from.site && d.fs == from.fs || d != b.emptiest(d.site.ID, d.kind, from)
	})
	slices.SortStableFunc(others, func(x, y *disk) int { return cmp.Compare(x.full(0), y.full(0)) })
	for _, to := range others {
		if c := pick(from, to); c != nil {
			return b.move(c, from, to), true
		}
	}
	return cluster.ViewMove{}, false
}

// relief picks the copy to move from a disk that is nearly full: the smallest that is
// enough, or else the largest. It does not matter how full the disks are with volumes, but
// the other disk must not become the nearly full one instead.
func (b *balancer) relief(from, to *disk) (best *placed) {
	if from.fs == to.fs {
		return nil
	}
	over, all := int64((from.use(0)-pressed)*float64(from.fs.all)), int64(0)
	for _, c := range from.copies {
		all += c.size
	}
	if all < over/10 { // something else fills the disk
		return nil
	}
	for _, c := range from.copies {
		if best != nil && c.size < over {
			break
		}
		if c.size > 0 && b.may(c, from, to) {
			best = c
		}
	}
	return best
}

// evener picks the copy to move from a disk to an emptier one: the one that makes them most
// alike. A primary stays if another copy helps nearly as much, and a volume that is written
// to stays if another helps half as much.
func (b *balancer) evener(from, to *disk) (best *placed) {
	apart := from.full(0) - to.full(0)
	even := int64(math.Ceil(apart / (1/from.room() + 1/to.room()))) // moving so many bytes makes them equal
	if apart <= uneven*b.mean(from.kind) || even < b.set.VolumeLimit/gap {
		return nil
	}
	most, all := 0.0, int64(0)
	for _, c := range from.copies {
		if c.size < b.set.VolumeLimit/crumb {
			break
		}
		if b.moved[c.vol.Entry.Volume] || c.size > even && !halves(c.size, from, to) {
			continue
		}
		all += c.size
		if worth := c.worth(even); worth > most && b.may(c, from, to) {
			best, most = c, worth
		}
	}
	if all < even/10 { // the small ones change little, and the others are too large
		return nil
	}
	return best
}

// halves reports whether moving n bytes at least halves the difference between two disks,
// and leaves both within the range that they had.
func halves(n int64, from, to *disk) bool {
	most, least := from.full(0), to.full(0)
	return math.Abs(from.full(-n)-to.full(n)) <= (most-least)/2 && from.full(-n) >= least && to.full(n) <= most
}

// worth returns the benefit of moving c, in bytes, if moving even bytes would make the
// disks equal.
func (c *placed) worth(even int64) float64 {
	worth := float64(min(c.size, 2*even-c.size))
	if c.vol.Entry.Primary == c.holder.Node {
		worth *= 0.9
	}
	if c.vol.Entry.State == volume.StateOpen { // it grows, and clients would notice
		worth *= 0.5
	}
	return worth
}

// may reports whether c may move between two disks. Each volume moves at most once. The
// other disk must not become nearly full, unless it stays less full than this one.
func (b *balancer) may(c *placed, from, to *disk) bool {
	return !b.moved[c.vol.Entry.Volume] && (from.fs == to.fs || to.use(c.size) <= max(pressed, from.use(-c.size))) && b.mayHave(to.site, c)
}

// mayHave reports whether node s may have the copy c in place of its holder.
func (b *balancer) mayHave(s *site, c *placed) bool {
	e := c.vol.Entry
	switch {
	case s.ID == c.holder.Node:
		return true
	case slices.ContainsFunc(b.strays[e.Volume], func(o Stray) bool { return o.Node == s.ID }):
		return false // an older copy would have to be set aside there before it can be dropped
	case e.Coding != nil:
		return b.mayKeep(s, c.vol, c.holder)
	}
	var nodes []volume.NodeID
	for _, h := range e.InSync {
		if h != c.holder {
			nodes = append(nodes, h.Node)
		}
	}
	return !slices.Contains(nodes, s.ID) && !slices.Contains(s.Blocked, e.Volume) && !b.blocked(s.ID, e) &&
		b.fits(e.Spec.Placement, append(nodes, s.ID))
}

// mean returns how full all disks of a type are together.
func (b *balancer) mean(kind volume.DiskType) float64 {
	held, room := 0.0, 1.0
	for _, d := range b.disks {
		if d.kind == kind {
			held += float64(d.held)
			room += d.room()
		}
	}
	return held / room
}

// move counts c as moved.
func (b *balancer) move(c *placed, from, to *disk) cluster.ViewMove {
	r := c.vol.told(c.holder)
	m := cluster.ViewMove{Volume: c.vol.Entry.Volume, From: from.site.ID, To: to.site.ID, FromDir: r.Dir, ToDir: to.dir(), Bytes: c.size,
		Reason: fmt.Sprintf("the source disk is %s full, the target disk %s", cluster.Percent(from.full(0)), cluster.Percent(to.full(0)))}
	b.moved[m.Volume] = true
	from.held -= c.size
	to.held += c.size
	from.fs.going += c.size
	to.fs.going -= c.size
	to.site.free[to.kind]--
	return m
}

// spread returns how evenly the disks are filled.
func (b *balancer) spread() (out []cluster.ViewSpread) {
	type total struct{ held, room float64 }
	nodes := map[volume.DiskType]map[volume.NodeID]*total{}
	disks := map[volume.DiskType][]cluster.ViewFullness{}
	for _, d := range b.disks {
		if nodes[d.kind] == nil {
			nodes[d.kind] = map[volume.NodeID]*total{}
		}
		t := nodes[d.kind][d.site.ID]
		if t == nil {
			t = &total{}
			nodes[d.kind][d.site.ID] = t
		}
		t.held += float64(d.held)
		t.room += d.room()
		disks[d.kind] = append(disks[d.kind], cluster.ViewFullness{Node: d.site.ID, Dir: d.dirs[0].Dir, Full: d.full(0)})
	}
	for kind, of := range nodes {
		var all []cluster.ViewFullness
		for id, t := range of {
			all = append(all, cluster.ViewFullness{Node: id, Full: t.held / t.room})
		}
		out = append(out, cluster.ViewSpread{Disk: kind, Nodes: rangeOf(all), Disks: rangeOf(disks[kind])})
	}
	slices.SortFunc(out, func(a, b cluster.ViewSpread) int { return cmp.Compare(a.Disk, b.Disk) })
	return out
}

func rangeOf(all []cluster.ViewFullness) cluster.ViewRange {
	order := func(a, b cluster.ViewFullness) int {
		return cmp.Or(cmp.Compare(a.Full, b.Full), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Dir, b.Dir))
	}
	return cluster.ViewRange{Least: slices.MinFunc(all, order), Most: slices.MaxFunc(all, order)}
}

// BeginMove returns the change that begins a move of the volume with entry e: another copy
// joins, and the old one is listed as leaving. Settle does the rest.
func BeginMove(m cluster.ViewMove, e *volume.Entry) Step {
	next := *e
	h, _, _ := e.Holder(m.From)
	next.Joining = append(slices.Clip(e.Joining), volume.Holder{Node: m.To})
	next.Leaving = append(slices.Clip(e.Leaving), h)
	next.Coding = e.Coding.Also(h.Copy)
	return Step{Volume: e.Volume, Change: &catalog.Change{Version: e.Version, Next: next},
		Reason: fmt.Sprintf("a copy moves from node %s to node %s: %s", m.From, m.To, m.Reason)}
}

// Unsettled reports whether missing copies are being made or can be made, and whether
// copies are made because of a drain. Moves for balance wait for both. They do not wait for
// copies that no node can take, nor for nodes that have been down for long.
func Unsettled(v View, set Settings) (repair, drain bool) {
	p := newPlan(v, set)
	for i := range v.Volumes {
		if vol := &v.Volumes[i]; !p.calm(vol) {
			r, d := p.unsettled(vol)
			repair, drain = repair || r, drain || d
		}
	}
	return repair, drain
}

func (p *plan) unsettled(vol *Volume) (repair, drain bool) {
	e := vol.Entry
	switch {
	case e.Unsure, e.State == volume.StateNew && e.Adopted():
		return true, false
	case e.State == volume.StateNew, e.State == volume.StateExpired:
		return false, false
	}
	missing, joining := e.Spec.Placement.Copies(), false
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		switch {
		case p.overdue(h), vol.bad(h):
		case !p.alive(h): // it will be back, or have to be replaced
			return true, false
		case p.beingDrained(vol, h):
			drain = true
		case !slices.Contains(e.Leaving, h):
			missing--
			joining = joining || slices.Contains(e.Joining, h)
		}
	}
	can := joining || missing > 0 && p.stuckAt(vol) == ""
	moves := len(e.Leaving) > 0 && e.Before == nil
	return can && !drain && !moves, can && drain
}
