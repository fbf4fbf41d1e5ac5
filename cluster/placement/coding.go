package placement

import (
	"cmp"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
	"weedd/volume/erasure"
)

// CodeSettings select which volumes go into shards automatically, and into how many. With the
// zero value only operators put volumes into shards.
type CodeSettings struct {
	After        time.Duration // for volumes that have been quiet for so long; 0: none
	Collections  []string      // only for these; nil: for all
	Data, Parity int           // 0: 10+4 if there are enough hosts, else 4+2
	Garbage      float64       // share of garbage from which a volume is compacted, 0: never
	Rewrites     bool          // the masters know rewrites, see Rewrite
}

// names reports whether volumes of a collection go into shards automatically.
func (c CodeSettings) names(collection string) bool {
	return c.After > 0 && (len(c.Collections) == 0 || slices.Contains(c.Collections, collection))
}

const (
	// recodeAtOnce bounds the volumes that go into shards, or out of them, on one node.
	recodeAtOnce = 2
	// garbageMost is the share of garbage from which a volume in shards is made plain and
	// compacted. If plain volumes are compacted only at a higher share, that one counts.
	garbageMost = 0.5
)

// stay says why a volume stays as it is. The zero value means that it changes.
type stay struct {
	why   string
	never bool // it stays permanently, unless the cause in why is removed
	short bool // it goes into shards once there are enough nodes with space
}

// Recoding is the result of Recode.
type Recoding struct {
	Steps []Step
	Short int    // volumes that would go into shards if there were nodes for them, of those looked at
	Why   string // of the first of these
	Stuck int    // volumes whose lost shards have no other place
	Lacks string // of the first of these
}

// Recode returns the steps that put volumes into shards now, or take them out: a few at a
// time, and those first that an operator asked for. No volume starts while copies are being
// made, because repairs, drains and moves come first. Work that is stuck does not count. rests reports for which volumes it is
// too soon; it does not apply to those that an operator asked for.
func Recode(v View, set Settings, code CodeSettings, rests func(volume.ID) bool) (out Recoding) {
	p := newPlan(v, set)
	busy, repairs := map[volume.NodeID]int{}, false
	var volumes []*Volume
	for i := range v.Volumes {
		vol := &v.Volumes[i]
		e := vol.Entry
		if e.Coding != nil && e.Coding.Stage != volume.CodingDone {
			if !p.halted(vol) {
				for _, h := range slices.Concat(e.InSync, e.Joining) {
					busy[h.Node]++
				}
			}
		} else if e.State != volume.StateNew {
			repairs = repairs || p.ledBy(vol) && slices.ContainsFunc(e.Joining, func(h volume.Holder) bool { return p.alive(h) && !vol.stalled(h) }) // without a primary they have nothing to copy from
			if e.Coding != nil {
				if why := p.stuckShards(vol); why != "" {
					out.Stuck++
					out.Lacks = cmp.Or(out.Lacks, fmt.Sprintf("volume %d: %s", e.Volume, why))
				}
			}
		}
		volumes = append(volumes, vol)
	}
	slices.SortFunc(volumes, func(a, b *Volume) int {
		return cmp.Or(cmp.Compare(wished(b), wished(a)), cmp.Compare(b.Idle, a.Idle), cmp.Compare(a.Entry.Volume, b.Entry.Volume))
	})
	full := func(h volume.Holder) bool { return busy[h.Node] >= recodeAtOnce }
	for _, vol := range volumes {
		e := vol.Entry
		if slices.ContainsFunc(e.InSync, full) || e.Coding == nil && e.Form == "" && rests(e.Volume) {
			continue
		}
		s, stays := p.recode(vol, code)
		if stays.short {
			out.Short++
			out.Why = cmp.Or(out.Why, stays.why)
		}
		if stays.never && e.Form == volume.FormShards && e.Coding == nil && e.State.Changeable() {
			out.Steps = append(out.Steps, unmark(vol, stays.why))
		}
		if stays.why != "" {
			continue
		}
		if next := s.Change.Next; next.Coding != e.Coding { // else it is only closed to new files
			holders := slices.Concat(next.InSync, next.Joining)
			if repairs || slices.ContainsFunc(holders, full) {
				continue
			}
			for _, h := range holders {
				busy[h.Node]++
			}
		}
		out.Steps = append(out.Steps, s)
	}
	return out
}

// unmark ends a request for shards that can no longer be met. The mark would keep the volume
// closed to new files.
func unmark(vol *Volume, why string) Step {
	next := *vol.Entry
	next.Form = ""
	return Step{Volume: next.Volume, Change: &catalog.Change{Version: next.Version, Next: next}, Reason: "it is no longer marked for conversion: " + why}
}

// stalled reports whether a copy does not get on with joining, or with its shards.
func (vol *Volume) stalled(h volume.Holder) bool {
	r := vol.own(h)
	return vol.bad(h) || r != nil && (r.Stalled || r.CodingErr != "")
}

// halted reports whether a conversion cannot end by itself, so that others must not wait for it.
// While shards are being made, it is normal that joining copies wait for those in sync.
func (p *plan) halted(vol *Volume) bool {
	e := vol.Entry
	return !p.ledBy(vol) || slices.ContainsFunc(slices.Concat(e.InSync, e.Joining), func(h volume.Holder) bool {
		if !e.Coding.Keeps(h.Copy) {
			return false
		}
		return !p.alive(h) || vol.stalled(h) && slices.Contains(e.InSync, h)
	})
}

// wished ranks volumes that an operator asked for higher.
func wished(vol *Volume) int {
	if vol.Entry.Form != "" {
		return 1
	}
	return 0
}

// WhyNotRecoded says why a volume does not go into shards, or out of them, now; "" if it
// does as soon as others are done. of reports whether the settings or an operator want it
// to.
func WhyNotRecoded(v View, set Settings, code CodeSettings, id volume.ID) (why string, of bool) {
	i := slices.IndexFunc(v.Volumes, func(vol Volume) bool { return vol.Entry.Volume == id })
	if i < 0 {
		return "there is no such volume", false
	}
	vol := &v.Volumes[i]
	_, stays := newPlan(v, set).recode(vol, code)
	return stays.why, vol.Entry.Coding == nil && (vol.Entry.Form != "" || code.names(vol.Entry.Spec.Collection)) || stays.why == ""
}

// AdoptedFirst is the reason given for a volume that has yet to be adopted.
const AdoptedFirst = "it is adopted from SeaweedFS's files first"

// Wish returns the changes by which an operator has volumes go into shards, or with undo be
// kept as copies. It also reports what follows for each. If some volumes can never go into
// shards, the whole request is refused, unless some is true: then they are skipped.
func Wish(v View, set Settings, code CodeSettings, ids []volume.ID, undo, some bool) (changes []catalog.Change, out []cluster.Explanation, err error) {
	p := newPlan(v, set)
	err = eachNamed(v, ids, func(vol *Volume) string {
		e := vol.Entry
		wish := *e
		switch {
		case undo:
			wish.Form = volume.FormPlain
		case e.Coding != nil && e.Coding.Stage != volume.CodingPlain:
			wish.Form = "" // it is in shards already
		default:
			wish.Form = volume.FormShards
		}
		as := *vol
		as.Entry = &wish
		x := cluster.Explanation{Entry: *e}
		s, stays := p.recode(&as, code)
		switch {
		case e.Adopting():
			x.Next, x.Why = &wish, AdoptedFirst
		case stays.why == "":
			x.Next, x.Why = &s.Change.Next, s.Reason
		case stays.never && !undo && !some:
			return stays.why
		default:
			x.Waits = []string{stays.why}
		}
		out = append(out, x)
		if wish.Form != e.Form && !(stays.never && !undo) {
			changes = append(changes, catalog.Change{Version: e.Version, Next: wish})
		}
		return ""
	})
	if err != nil {
		return nil, nil, err
	}
	return changes, out, nil
}

// recode returns the step that puts a volume into shards or takes it out, or else why it
// stays as it is.
func (p *plan) recode(vol *Volume, code CodeSettings) (s Step, stays stay) {
	e := vol.Entry
	switch {
	case e.Unsure:
		return s, stay{why: "the masters were recovered and are waiting for reports on its copies"}
	case e.State == volume.StateNew:
		if e.Adopted() {
			return s, stay{why: "it is being adopted from SeaweedFS's files first"}
		}
		return s, stay{why: "it is new"}
	case e.State == volume.StateExpired:
		return s, stay{why: "it has expired and is about to be deleted", never: true}
	case e.Coding != nil && e.Coding.Stage == volume.CodingPlain:
		return s, stay{why: "it is being converted back to whole copies"}
	case e.Coding != nil:
		why := vol.stale(code)
		if why == "" {
			return s, stay{why: "it is in shards"}
		}
		d := p.draftOf(vol)
		if cannot := d.plain(why); cannot != "" {
			return s, stay{why: cannot}
		}
		s, _ = d.step()
		return s, stay{}
	case e.Before != nil:
		return s, stay{why: "its replication is being changed"}
	case e.Form == volume.FormPlain:
		return s, stay{why: "an operator chose to keep it as copies; weedd code puts it into shards"}
	case e.Form == "" && !code.names(e.Spec.Collection):
		return s, stay{why: "master.code_after does not apply to it; weedd code puts it into shards"}
	}
	return p.code(vol, code)
}

// stale says why a volume in shards is to be plain again; "" if it is not.
func (vol *Volume) stale(code CodeSettings) string {
	e, r := vol.Entry, vol.report(vol.Entry.Primary)
	if e.Form == volume.FormPlain {
		return "an operator requested whole copies"
	}
	if r == nil || r.Epoch != e.Epoch || code.Garbage == 0 || e.Coding.Stage != volume.CodingDone {
		return ""
	}
	if code.Rewrites && (r.Compacting || vol.pressed(code.Garbage)) {
		return "" // a rewrite needs less space
	}
	if vol.wasteful(code.Garbage) {
		return fmt.Sprintf("%.0f%% of it is deleted and replaced files, so it needs compaction", 100*vol.Garbage())
	}
	// What was appended since is kept whole by each holder. There is no point in shards when that
	// takes what they save.
	end, made := e.Coding.End, int64(e.Coding.Data+e.Coding.Parity)
	saves := int64(e.Spec.Placement.Copies())*end - made*end/int64(e.Coding.Data)
	if after := (r.Size - end) * int64(len(e.InSync)); after > saves {
		return fmt.Sprintf("%d bytes were written to it after it went into shards, and each of its %d copies stores them in full", r.Size-end, len(e.InSync))
	}
	return ""
}

// TooSmallToCode reports whether shards would save no space, at the size that the primary
// reported last.
func (vol *Volume) TooSmallToCode(code CodeSettings) bool {
	r := vol.report(vol.Entry.Primary)
	return r != nil && r.Size > 0 && !slices.ContainsFunc(code.shapes(), func(l layout) bool { return l.saves(vol.Entry, r.Size) })
}

// NeverCoded says why a plain volume cannot go into shards, however long it waits; "" if it may.
func (vol *Volume) NeverCoded(code CodeSettings) string {
	switch e := vol.Entry; {
	case !e.Spec.TTL.IsZero():
		return "its files have a time to live, and volumes that expire are not put into shards"
	case e.Spec.Placement.Copies() == 1:
		return "it has only one copy, and shards would use more space"
	case vol.TooSmallToCode(code):
		return "it is so small that shards would not save space"
	case e.State == volume.StateReadOnly:
		return "it is read-only; weedd readonly --undo makes it writable"
	}
	return ""
}

// code puts a plain volume into shards, or says why not yet, or not at all.
func (p *plan) code(vol *Volume, code CodeSettings) (s Step, stays stay) {
	e, r := vol.Entry, vol.report(vol.Entry.Primary)
	leaves := func(h volume.Holder) bool { return p.leaving(vol, h) }
	ignorant := func(h volume.Holder) bool { return p.byID[h.Node] == nil || !p.byID[h.Node].Codes }
	switch never := vol.NeverCoded(code); {
	case never != "":
		return s, stay{why: never, never: true}
	case r == nil:
		return s, stay{why: "its primary has not reported it yet"}
	case (e.State == volume.StateOpen || e.State == volume.StateNoRoom) && e.Form == volume.FormShards && p.ledBy(vol):
		if _, why := p.layOut(vol, code); why != "" { // it must not be closed in vain
			return s, stay{why: why, short: true}
		}
		d := p.draftOf(vol)
		d.next.State = volume.StateFull
		d.because("it will go into shards, so it gets no new files")
		s, _ = d.step()
		return s, stay{}
	case e.State != volume.StateFull:
		return s, stay{why: "it still gets new files; it goes into shards once it is full"}
	case slices.ContainsFunc(e.InSync, ignorant):
		return s, stay{why: "one of its nodes runs a version that does not support shards"}
	case !vol.restful(p.sites) || r.Committed < r.Size:
		return s, stay{why: "not all of its copies are available, healthy and in sync"}
	case slices.ContainsFunc(e.InSync, leaves):
		return s, stay{why: "one of its copies must move first"}
	case r.Version != 0:
		return s, stay{why: fmt.Sprintf("its records have version %d, which is not put into shards", r.Version), never: true}
	case len(p.strays[e.Volume]) > 0:
		return s, stay{why: "other files with its volume number must be compared with it first"}
	case code.Garbage > 0 && vol.Garbage() >= code.Garbage:
		return s, stay{why: "it must be compacted first"}
	case e.Form == "" && vol.Idle < code.After:
		return s, stay{why: fmt.Sprintf("its last write was %v ago; it goes into shards after %v without writes", vol.Idle.Round(time.Second), code.After)}
	}
	l, why := p.layOut(vol, code)
	if why != "" {
		return s, stay{why: why, short: true}
	}
	d := p.draftOf(vol)
	d.next.Form, d.next.Coding = "", &volume.Coding{Stage: volume.CodingBegun, End: r.Committed, Data: l.data, Parity: l.parity}
	for i, s := range l.nodes {
		h, _, ok := e.Holder(s.ID)
		if !ok {
			h = volume.Holder{Node: s.ID}
			d.join(h, s)
		}
		d.next.Coding.Parts = append(d.next.Coding.Parts, volume.Part{Copy: h.Copy, Shards: l.parts[i]})
	}
	if e.Form == volume.FormShards {
		d.because("it is marked for conversion")
	} else {
		d.because("it is full and has had no writes for %v", code.After)
	}
	d.because("it goes into %d+%d shards on %d nodes", l.data, l.parity, len(l.nodes))
	s, _ = d.step()
	return s, stay{}
}

// layout is the distribution of shards over nodes.
type layout struct {
	data, parity int
	nodes        []*site
	parts        []uint32 // by node
}

// layOut finds places for the shards of a volume, on the nodes that have it and on others.
// As many hosts, racks and data centers may be lost as with copies. Shards are on more
// hosts than copies are, and two of these fail together more often. So one more may be lost
// if there are enough hosts for that. why says what is missing.
func (p *plan) layOut(vol *Volume, code CodeSettings) (l layout, why string) {
	e, size := vol.Entry, vol.report(vol.Entry.Primary).Committed
	for _, l = range code.shapes() {
		if !l.saves(e, size) {
			continue
		}
		if why = p.spread(&l, e, l.each(size)); why == "" {
			return l, ""
		}
	}
	return l, why
}

// shapes returns the possible numbers of shards, the best first.
func (c CodeSettings) shapes() []layout {
	if c.Data > 0 {
		return []layout{{data: c.Data, parity: c.Parity}}
	}
	return []layout{{data: 10, parity: 4}, {data: 4, parity: 2}}
}

// each returns the length of a shard of a volume of size bytes.
func (l layout) each(size int64) int64 {
	return erasure.Layout{Data: l.data, Parity: l.parity, Size: size}.Length()
}

// saves reports whether shards take less space than copies.
func (l layout) saves(e *volume.Entry, size int64) bool {
	return l.each(size)*int64(l.data+l.parity) < size*int64(e.Spec.Placement.Copies())
}

// spread fills in nodes and parts of l.
func (p *plan) spread(l *layout, e *volume.Entry, each int64) (why string) {
	for _, h := range e.InSync {
		l.nodes = append(l.nodes, p.byID[h.Node])
	}
	var others []*site
	for _, s := range p.all {
		if !slices.Contains(l.nodes, s) && p.keeps(s, e) && s.joining < p.set.RepairCopies {
			others = append(others, s)
		}
	}
	var good *layout // the first that survives enough, or one that survives more
	for {
		l.deal(e.Spec.Placement)
		more := l.survives(e.Spec.Placement, 1)
		tight := slices.IndexFunc(l.nodes, func(s *site) bool { return !s.fits(p.diskOf(s, e), int64(l.most())*each) })
		switch {
		case !l.survives(e.Spec.Placement, 0):
			why = l.lacks(e.Spec.Placement, p)
		case tight >= 0:
			why = fmt.Sprintf("node %s has too little free space for %d shards of %d bytes", l.nodes[tight].ID, l.most(), each)
		case good == nil || more:
			good = &layout{l.data, l.parity, slices.Clone(l.nodes), l.parts}
		}
		if good != nil && more || len(others) == 0 || len(l.nodes) == l.data+l.parity {
			break
		}
		next := slices.MinFunc(others, func(a, b *site) int {
			return cmp.Or(cmp.Compare(l.near(a), l.near(b)), cmp.Compare(a.holds, b.holds), cmp.Compare(tie(e.Volume, a.ID), tie(e.Volume, b.ID)), cmp.Compare(a.ID, b.ID))
		})
		l.nodes = append(l.nodes, next)
		others = slices.DeleteFunc(others, func(s *site) bool { return s == next })
	}
	if good == nil {
		return why
	}
	*l = *good
	return ""
}

// keeps reports whether a new copy with shards of e may be on s. Shards stay where copies
// would be: in the rack, in the data center, or anywhere, as the placement has it.
func (p *plan) keeps(s *site, e *volume.Entry) bool {
	x, y, _ := e.Spec.Placement.Digits()
	main := p.byID[e.Primary]
	return s.Codes && s.room(p.diskOf(s, e)) && !slices.Contains(s.Blocked, e.Volume) && !p.blocked(s.ID, e) &&
		(x > 0 || main != nil && s.DataCenter == main.DataCenter && (y > 0 || s.Rack == main.Rack))
}

// fits reports whether a directory of the node has so many bytes free, as far as is known.
func (s *site) fits(disk volume.DiskType, size int64) bool {
	return slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool {
		return d.Disk == disk && d.Fenced == "" && !d.Missing && (d.AllB == 0 || d.FreeB > uint64(size))
	})
}

// near counts the nodes of l that are in the rack of s.
func (l *layout) near(s *site) (n int) {
	for _, o := range l.nodes {
		if o.zone() == s.zone() {
			n++
		}
	}
	return n
}

// deal gives each shard to the node with the fewest shards. If data centers or racks may be
// lost, it chooses those with the fewest shards first.
func (l *layout) deal(p volume.Placement) {
	x, y, _ := p.Digits()
	l.parts = make([]uint32, len(l.nodes))
	dcs, racks := map[string]int{}, map[zone]int{}
	for shard := range l.data + l.parity {
		best, least := 0, [3]int{math.MaxInt}
		for i, s := range l.nodes {
			load := [3]int{0, 0, bits.OnesCount32(l.parts[i])}
			if x > 0 {
				load[0] = dcs[s.DataCenter]
			}
			if x+y > 0 {
				load[1] = racks[s.zone()]
			}
			if slices.Compare(load[:], least[:]) < 0 {
				best, least = i, load
			}
		}
		l.parts[best] |= 1 << shard
		dcs[l.nodes[best].DataCenter]++
		racks[l.nodes[best].zone()]++
	}
}

// most returns the largest number of shards on one node.
func (l *layout) most() (n int) {
	for _, part := range l.parts {
		n = max(n, bits.OnesCount32(part))
	}
	return n
}

// survives reports whether the shards survive the loss of as many data centers, racks and
// hosts as copies of placement p would, plus that many more hosts. Enough hosts must be
// left then for deletions to go on.
func (l *layout) survives(p volume.Placement, more int) bool {
	x, y, z := p.Digits()
	dcs, racks, hosts := map[string]int{}, map[zone]int{}, map[volume.NodeID]int{}
	for i, s := range l.nodes {
		n := bits.OnesCount32(l.parts[i])
		if n == 0 {
			continue
		}
		dcs[s.DataCenter] += n
		racks[s.zone()] += n
		hosts[s.ID] += n
	}
	return len(hosts) > 2*(x+y+z) && worst(dcs, x) <= l.parity && worst(racks, x+y) <= l.parity && worst(hosts, x+y+z+more) <= l.parity
}

// share leaves each shard that several nodes have to one of them, so that enough losses can
// be survived, and reports whether that is possible. It tries a limited number of ways,
// nodes with the fewest shards first.
func (l *layout) share(p volume.Placement) bool {
	tries := 200
	var from func(shard int) bool
	from = func(shard int) bool {
		if shard == l.data+l.parity {
			tries--
			return l.survives(p, 0)
		}
		bit, before := uint32(1)<<shard, slices.Clone(l.parts)
		var owners []int
		for i, part := range l.parts {
			if part&bit != 0 {
				owners = append(owners, i)
			}
		}
		if len(owners) < 2 {
			return from(shard + 1)
		}
		slices.SortStableFunc(owners, func(a, b int) int { return cmp.Compare(bits.OnesCount32(before[a]), bits.OnesCount32(before[b])) })
		for _, owner := range owners {
			for _, i := range owners {
				if i != owner {
					l.parts[i] &^= bit
				}
			}
			if from(shard+1) || tries <= 0 {
				return tries > 0
			}
			copy(l.parts, before)
		}
		return false
	}
	return from(0)
}

// worst returns how many shards are lost with the n places that have the most.
func worst[K comparable](shards map[K]int, n int) (lost int) {
	var all []int
	for _, k := range shards {
		all = append(all, k)
	}
	slices.SortFunc(all, func(a, b int) int { return b - a })
	for _, k := range all[:min(n, len(all))] {
		lost += k
	}
	return lost
}

// lacks says what is missing for the shards of l to survive enough.
func (l *layout) lacks(p volume.Placement, plan *plan) string {
	all, lost := l.data+l.parity, p.Copies()-1
	need := 2*lost + 1
	for ; need <= all && lost*(all/need)+min(lost, all%need) > l.parity; need++ {
	}
	if need > all {
		return fmt.Sprintf("%d+%d shards survive fewer failures than copies with placement %s, on any number of nodes", l.data, l.parity, p)
	}
	where := fmt.Sprintf(", spread as placement %s requires", p)
	if x, y, _ := p.Digits(); x+y == 0 {
		where = " in one rack"
	}
	why := fmt.Sprintf("%d+%d shards need %d nodes%s; %d %s eligible", l.data, l.parity, need, where, len(l.nodes), volume.Agree(len(l.nodes), "is", "are"))
	if len(l.nodes) >= need {
		why = fmt.Sprintf("%d+%d shards would not survive the failures that placement %s survives: the %d eligible nodes are in too few racks or data centers", l.data, l.parity, p, len(l.nodes))
	}
	if slices.ContainsFunc(plan.all, func(s *site) bool { return s.Alive && !s.Codes }) {
		why += ", and some nodes run a version that does not support shards"
	}
	return why
}

// draftOf begins a change of a volume.
func (p *plan) draftOf(vol *Volume) *draft {
	d := &draft{plan: p, vol: vol, next: *vol.Entry}
	d.next.InSync, d.next.Joining = slices.Clone(d.next.InSync), slices.Clone(d.next.Joining)
	if c := vol.Entry.Coding; c != nil {
		next := *c
		next.Parts = slices.Clone(c.Parts)
		d.next.Coding = &next
	}
	return d
}

// join adds h to the joining copies. It is to be made on s.
func (d *draft) join(h volume.Holder, s *site) {
	d.next.Joining = append(d.next.Joining, h)
	s.free[d.diskOf(s, &d.next)]--
	s.holds++
	s.joining++
}
