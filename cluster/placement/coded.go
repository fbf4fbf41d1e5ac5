package placement

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"

	"weedd/volume"
)

// settleCoded is settle for a volume that is in shards, or on its way into or out of them.
// It decides which copy is the primary, whether the stage is complete, and which copies
// keep the shards of copies that are gone. Each of these is a separate step, so that a new
// primary never waits for the rest.
func (p *plan) settleCoded(vol *Volume) (Step, bool) {
	if p.changed(vol) {
		return Step{}, false
	}
	d := p.draftOf(vol)
	if d.demote(); len(d.reasons) > 0 || !d.led() {
		return d.step()
	}
	for _, do := range []func(){d.recallShards, d.bear, d.finish, d.regain, d.tidy, d.rehome} {
		if do(); len(d.reasons) > 0 {
			return d.step()
		}
	}
	return Step{}, false
}

// demote takes bad copies out of sync, as dropBad does, and makes another copy the primary
// if needed. The bad copies stay in the entry, because their shards have no other holder
// yet.
func (d *draft) demote() {
	switch {
	case slices.ContainsFunc(d.next.InSync, d.live):
		var stay []volume.Holder
		for _, h := range d.next.InSync {
			if !d.vol.bad(h) {
				stay = append(stay, h)
				continue
			}
			d.because("the copy on node %s is %s", h.Node, d.vol.wrong(h))
			d.keepPart(h)
		}
		d.next.InSync = stay
	case d.next.State != volume.StateReadOnly && d.failed():
		d.next.State = volume.StateReadOnly
		d.because("its last copy has failed")
	}
	d.next.Joining = slices.DeleteFunc(d.next.Joining, func(h volume.Holder) bool {
		old, inSync, _ := d.next.Holder(h.Node)
		if !inSync || old == h || !d.vol.bad(h) {
			return false
		}
		d.because("the replacement for the copy on node %s is %s", h.Node, d.vol.wrong(h))
		return true
	})
	d.succeed()
	d.next.Coding = d.next.Coding.Of(d.next.InSync, d.next.Joining)
}

// keepPart keeps a copy that is no longer in sync in the entry if the volume is in shards,
// unless another copy on its node is to take its place.
func (d *draft) keepPart(h volume.Holder) {
	if d.next.Coding != nil && !slices.ContainsFunc(d.next.Joining, func(o volume.Holder) bool { return o.Node == h.Node }) {
		d.next.Joining = append(d.next.Joining, h)
	}
}

// bear handles a volume whose replication was changed. It stays in shards if these survive
// as much as copies with the new placement would. Otherwise it is made plain first.
func (d *draft) bear() {
	if d.next.Before == nil || d.next.Coding.Stage == volume.CodingPlain {
		return
	}
	if holders, parts := d.parts(); d.next.Coding.Stage == volume.CodingDone && d.spreads(holders, parts, nil, 0) {
		d.next.Before = nil
		d.because("its shards survive the loss of as many hosts as copies with replication %s would", d.next.Spec.Placement)
		return
	}
	d.plain(fmt.Sprintf("its replication is being changed to %s", d.next.Spec.Placement))
}

// own returns the report on exactly copy h, or nil if there is none.
func (vol *Volume) own(h volume.Holder) *volume.CopyReport {
	if r := vol.of(h); r != nil && r.Copy == h.Copy {
		return r
	}
	return nil
}

// has returns the shards that h certainly has: it is live and in sync, and reports them.
func (d *draft) has(h volume.Holder) uint32 {
	c, r := d.vol.Entry.Coding, d.vol.own(h)
	if r == nil || !d.live(h) || !slices.Contains(d.vol.Entry.InSync, h) || r.Shards.Data != c.Data || r.Shards.Parity != c.Parity || r.Shards.End != c.End {
		return 0
	}
	return r.Shards.Here
}

// finish ends a stage that is complete: the volume is coded when all shards are there, and
// plain when enough copies have all of it back.
func (d *draft) finish() {
	c, e := d.next.Coding, d.vol.Entry
	switch c.Stage {
	case volume.CodingBegun:
		for _, h := range slices.Concat(e.InSync, e.Joining) {
			if r := d.vol.own(h); r != nil && r.CodingErr != "" {
				d.plain(fmt.Sprintf("node %s cannot create its shards: %s", h.Node, r.CodingErr))
				return
			}
			if part := c.Shards(h.Copy); d.has(h)&part != part {
				return
			}
		}
		c.Stage = volume.CodingDone
		d.because("all its shards are complete")
	case volume.CodingPlain:
		var whole []volume.Holder
		for _, h := range e.InSync {
			if r := d.vol.own(h); slices.Contains(c.Whole, h.Copy) && d.live(h) && r != nil && r.Whole >= e.Version {
				whole = append(whole, h)
			}
		}
		alone := len(whole) == len(e.InSync) // the others are lost: new ones are made as of any volume
		if len(whole) < len(c.Whole) || len(whole) < d.next.Wholes() && !alone {
			return
		}
		if !slices.ContainsFunc(whole, func(h volume.Holder) bool { return h.Node == d.next.Primary }) {
			heir, _ := d.heir(whole, "")
			d.lead(heir)
		}
		d.next.InSync, d.next.Joining, d.next.Coding = whole, nil, nil
		d.because("enough whole copies are rebuilt")
	}
}

// plain begins the way out of shards: as many copies as asked for get all of the volume
// back. If that has to wait, it returns the reason.
func (d *draft) plain(why string) (cannot string) {
	whole := d.wholes()
	if whole == nil {
		return fmt.Sprintf("%s; the conversion waits until %s %s in sync on nodes that placement %s allows", why,
			volume.Count(d.next.Wholes(), "copy"), volume.Agree(d.next.Wholes(), "is", "are"), d.next.Spec.Placement)
	}
	d.next.Coding.Stage, d.next.Coding.Whole = volume.CodingPlain, whole
	d.because("%s", why)
	return ""
}

// regain chooses other copies to get the volume back if one of those chosen before is gone.
func (d *draft) regain() {
	c := d.next.Coding
	if c.Stage != volume.CodingPlain {
		return
	}
	if whole := d.wholes(); len(c.Whole) < d.next.Wholes() && whole != nil {
		c.Whole = whole
		d.because("a copy chosen to become whole is gone; another one replaces it")
		return
	}
	for _, h := range slices.Concat(d.next.InSync, d.next.Joining) {
		if !slices.Contains(c.Whole, h.Copy) || d.regains(h) || !d.overdue(h) && !d.vol.bad(h) && d.trouble(h) == "" {
			continue
		}
		if whole := d.wholes(); whole != nil && !slices.Equal(whole, c.Whole) {
			c.Whole = whole
			d.because("node %s cannot rebuild a whole copy; another node will", h.Node)
		}
		return
	}
}

// trouble says why h cannot make its shards, or get the beginning back.
func (d *draft) trouble(h volume.Holder) string {
	if r := d.vol.own(h); r != nil {
		return r.CodingErr
	}
	return ""
}

// regains reports whether h may be one of the copies that get the volume back.
func (d *draft) regains(h volume.Holder) bool {
	return slices.Contains(d.next.InSync, h) && d.live(h) && !d.leaving(d.vol, h) &&
		(d.trouble(h) == "" || d.next.Coding.Stage == volume.CodingBegun && d.vol.own(h).Whole > 0)
}

// wholes chooses these copies: first those that still have all of the volume, then those
// with the most free space.
func (d *draft) wholes() []volume.CopyID {
	var fit []volume.Holder
	for _, h := range d.next.InSync {
		if d.regains(h) {
			fit = append(fit, h)
		}
	}
	slices.SortFunc(fit, func(a, b volume.Holder) int {
		return cmp.Or(-cmp.Compare(d.ease(a), d.ease(b)), cmp.Compare(tie(d.next.Volume, a.Node), tie(d.next.Volume, b.Node)), cmp.Compare(a.Node, b.Node))
	})
	var ids []volume.CopyID
	for _, h := range d.fitting(fit) {
		ids = append(ids, h.Copy)
	}
	slices.Sort(ids)
	return ids
}

// fitting returns the first of these copies that can be all whole copies of the volume, by its
// placement; nil if there are too few.
func (d *draft) fitting(among []volume.Holder) []volume.Holder {
	var choose func(chosen []volume.Holder, rest []volume.Holder) []volume.Holder
	choose = func(chosen, rest []volume.Holder) []volume.Holder {
		if len(chosen) == d.next.Wholes() {
			return chosen
		}
		for i, h := range rest {
			with := append(slices.Clip(chosen), h)
			if d.next.Before == nil && !d.fits(d.next.Spec.Placement, nodesOf(with)) { // else refit sees to that
				continue
			}
			if all := choose(with, rest[i+1:]); all != nil {
				return all
			}
		}
		return nil
	}
	return choose(nil, among)
}

// ease ranks a copy for wholes, by the free bytes on its disk.
func (d *draft) ease(h volume.Holder) uint64 {
	r := d.vol.own(h)
	if r == nil {
		return 0
	}
	if r.Whole > 0 {
		return 1 << 63
	}
	return d.free(h)
}

// free returns the free bytes on the disk of a copy that was reported.
func (d *draft) free(h volume.Holder) uint64 {
	for _, disk := range d.byID[h.Node].Disks {
		if disk.Dir == d.vol.own(h).Dir {
			return min(disk.FreeB, 1<<63-1)
		}
	}
	return 0
}

// going reports whether another copy is to take the place of h.
func (d *draft) going(h volume.Holder) bool {
	return d.vol.bad(h) || d.overdue(h) || d.leaving(d.vol, h)
}

// lost returns the shards that h had and will not have again (rule R22). While shards are
// being made, nothing depends on them yet, and a copy that still has the beginning of the
// volume makes its lost ones again.
func (d *draft) lost(h volume.Holder) uint32 {
	if r := d.vol.own(h); r != nil && (d.next.Coding.Stage != volume.CodingBegun || r.Whole == 0) {
		return r.Shards.Lost & d.next.Coding.Shards(h.Copy)
	}
	return 0
}

// parts returns the holders, those in sync first, and the shards of each.
func (d *draft) parts() (holders []volume.Holder, parts []uint32) {
	holders = slices.Concat(d.next.InSync, d.next.Joining)
	for _, h := range holders {
		parts = append(parts, d.next.Coding.Shards(h.Copy))
	}
	return holders, parts
}

// share puts new parts into the entry. A holder that has no shards left leaves the entry.
func (d *draft) share(holders []volume.Holder, parts []uint32) {
	gone := func(h volume.Holder) bool { return parts[slices.Index(holders, h)] == 0 }
	d.next.InSync, d.next.Joining = slices.DeleteFunc(d.next.InSync, gone), slices.DeleteFunc(d.next.Joining, gone)
	d.next.Coding.Parts = nil
	for i, h := range holders {
		if parts[i] != 0 {
			d.next.Coding.Parts = append(d.next.Coding.Parts, volume.Part{Copy: h.Copy, Shards: parts[i]})
		}
	}
	d.next.Coding = d.next.Coding.Of(d.next.InSync, d.next.Joining)
}

// tidy removes duplicates: copies whose shards are all on others that stay, and else single
// shards. It waits while too few losses could be survived without them, because some copy
// is still making shards then.
func (d *draft) tidy() {
	holders, parts := d.parts()
	has := make([]uint32, len(holders)) // the shards of its part that it has and will keep
	order := make([]int, len(holders))
	for i, h := range holders {
		if order[i] = i; !d.going(h) {
			has[i] = parts[i] & d.has(h)
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { // the copy with the fewest shards goes first
		return cmp.Compare(bits.OnesCount32(has[a]), bits.OnesCount32(has[b]))
	})
	for _, i := range order {
		others := uint32(0)
		for j := range holders {
			if j != i {
				others |= has[j]
			}
		}
		h, without := holders[i], slices.Clone(parts)
		if without[i] = 0; parts[i]&^others != 0 || !d.spreads(holders, without, nil, 0) {
			continue
		}
		heir, ok := d.heir(d.next.InSync, h.Node)
		switch {
		case h.Node == d.next.Primary && (d.leaving(d.vol, h) || !ok): // its node hands over first
			continue
		case h.Node == d.next.Primary:
			d.because("the primary on node %s is no longer needed; node %s is in sync", h.Node, heir.Node)
			d.lead(heir)
			return
		case d.going(h):
			d.because("%s, and other nodes have its shards", d.why(h))
		default:
			d.because("node %s is no longer needed", h.Node)
		}
		d.share(holders, without)
		return
	}
	d.single(holders, parts, has)
}

// single leaves each shard that several copies have to one of them. That ends a takeover,
// or an exchange.
func (d *draft) single(holders []volume.Holder, parts, has []uint32) {
	l, at := d.layoutOf(holders, has)
	all := uint32(0)
	l.share(d.next.Spec.Placement)
	for _, part := range has {
		all |= part
	}
	var why []string
	for i, h := range holders {
		surplus := d.lost(h) & all
		if at[i] >= 0 {
			surplus |= has[i] &^ l.parts[at[i]]
		}
		if surplus &= parts[i]; surplus != 0 && !d.going(h) {
			parts[i] &^= surplus
			why = append(why, fmt.Sprintf("node %s drops the shards %v, which other nodes have", h.Node, volume.ShardNames(surplus)))
		}
	}
	if len(why) > 0 && !slices.Contains(parts, 0) && d.spreads(holders, parts, nil, 0) {
		d.reasons = append(d.reasons, why...)
		d.share(holders, parts)
	}
}

// why says why h is to go.
func (d *draft) why(h volume.Holder) string {
	switch {
	case h.Copy == 0:
		return "some shards have no holder"
	case d.vol.bad(h):
		return fmt.Sprintf("the copy on node %s is %s", h.Node, d.vol.wrong(h))
	case !d.going(h):
		return fmt.Sprintf("node %s has lost shards", h.Node)
	}
	return d.whyGone(h)
}

// rehome finds new holders for shards whose copies are lost, are to leave, or have been
// down for long: a new copy on another node or, if none is free, present holders that never
// had them. Copies that are to leave stay until then.
func (d *draft) rehome() {
	if d.next.Coding.Stage == volume.CodingPlain && d.wholes() != nil {
		return // it needs no more copies
	}
	holders, parts := d.parts()
	kept := uint32(0)
	for i, h := range holders {
		if !d.going(h) {
			kept |= parts[i] &^ d.lost(h)
		}
	}
	homeless := d.next.Coding.All() &^ kept // after a recovery of the masters some may have no holder
	for i, h := range holders {
		switch lacks := parts[i] &^ kept; {
		case lacks == 0 && d.going(h) && !d.spare(h):
			d.replaceHolder(h, parts[i])
		case lacks == 0:
		case slices.Contains(d.next.Leaving, h) && !d.beingDrained(d.vol, h) && !d.overdue(h) && !d.vol.bad(h):
			d.next.Leaving = slices.DeleteFunc(slices.Clone(d.next.Leaving), func(l volume.Holder) bool { return l == h })
			d.because("the copy on node %s stays, because its replacement is gone", h.Node)
		case d.going(h):
			d.replaceHolder(h, lacks)
		default:
			d.takeOver(h, lacks)
		}
		if homeless &^= parts[i]; len(d.reasons) > 0 {
			return // one at a time: each is planned on those before
		}
	}
	if homeless != 0 {
		d.replaceHolder(volume.Holder{}, homeless)
	}
}

// spare reports whether the shards survive enough losses without h.
func (d *draft) spare(h volume.Holder) bool {
	holders, parts := d.partsWithout(h)
	return d.spreads(holders, parts, nil, 0)
}

// useless reports whether h is bad and not needed to rebuild its shards. A failed copy
// can still be read. So it stays until all others have their shards, or another copy has
// the whole volume.
func (d *draft) useless(h volume.Holder) bool {
	if d.needed(h) && d.vol.own(h).State != volume.CopyFailed { // it differs from the primary, but only after its shards
		return false
	}
	if r := d.vol.own(h); !d.vol.bad(h) || r == nil || r.State != volume.CopyFailed || r.Shards.Here == 0 {
		return d.vol.bad(h)
	}
	all := true
	for _, o := range slices.Concat(d.next.InSync, d.next.Joining) {
		r, part := d.vol.own(o), d.next.Coding.Shards(o.Copy)
		switch there := r != nil && d.alive(o); {
		case o == h:
		case there && r.Whole > 0:
			return true
		case !there || r.Shards.Here&part != part || !slices.Contains(d.next.InSync, o) && r.State != volume.CopyFailed:
			all = false
		}
	}
	return all
}

// replaceHolder lets another copy join with these shards of h.
func (d *draft) replaceHolder(h volume.Holder, shards uint32) {
	s, busy := d.shardHome(h, shards)
	if all := shards | d.next.Coding.Shards(h.Copy); s == nil && !busy && all != shards { // another one has some of them, and more than it can keep
		if s, busy = d.shardHome(h, all); s != nil {
			shards = all
		}
	}
	// To another directory, but not while shards are being made: h may be the only copy to
	// make them from.
	if old, moves := d.within(nil); s == nil && !busy && moves && old == h && d.next.Coding.Stage == volume.CodingDone {
		s, d.next.Leaving = d.byID[h.Node], append(slices.Clip(d.next.Leaving), h)
	}
	switch {
	case busy:
		return
	case s == nil && d.next.Coding.Stage == volume.CodingBegun:
		d.plain(fmt.Sprintf("%s, and no other node can create its shards", d.why(h)))
		return
	case s == nil:
		d.takeOver(h, shards)
		return
	}
	d.because("%s", d.why(h))
	d.because("a new copy joins on node %s with the shards %v", s.ID, volume.ShardNames(shards))
	holders, parts := d.parts()
	for i := range holders {
		if holders[i] == h && d.useless(h) {
			parts[i] = 0
		}
	}
	d.share(holders, parts)
	d.join(volume.Holder{Node: s.ID}, s)
	d.next.Coding.Parts = append(d.next.Coding.Parts, volume.Part{Shards: shards})
}

// shardHome finds a node for a copy with these shards, in place of h. busy means that the
// only nodes that fit are busy with other copies.
func (d *draft) shardHome(h volume.Holder, shards uint32) (best *site, busy bool) {
	holders, parts := d.partsWithout(h)
	each := int64(0)
	if r := d.vol.report(d.next.Primary); r != nil {
		each = r.Shards.Length
	}
	better := func(a, b *site) bool {
		again := func(s *site) int { // one that lost its copy gets it back; where one failed the next may fail, too
			if r := d.vol.report(s.ID); s.ID == h.Node && (r == nil || r.State != volume.CopyFailed) {
				return 0
			}
			return 1
		}
		return cmp.Or(cmp.Compare(again(a), again(b)), cmp.Compare(a.holds, b.holds), cmp.Compare(tie(d.next.Volume, a.ID), tie(d.next.Volume, b.ID)), cmp.Compare(a.ID, b.ID)) < 0
	}
	reserved := d.reserved()
	for _, s := range d.all {
		taken := slices.ContainsFunc(holders, func(o volume.Holder) bool { return o.Node == s.ID && !(o == h && d.useless(h)) })
		if taken || slices.Contains(reserved, s.ID) || !d.keeps(s, &d.next) || !s.fits(d.diskOf(s, &d.next), each*int64(bits.OnesCount32(shards))) || !d.spreads(holders, parts, s, shards) {
			continue
		}
		if s.joining >= d.set.RepairCopies {
			busy = true
		} else if best == nil || better(s, best) {
			best = s
		}
	}
	return best, busy && best == nil
}

// partsWithout is parts, but without shards for h.
func (d *draft) partsWithout(h volume.Holder) (holders []volume.Holder, parts []uint32) {
	holders, parts = d.parts()
	if i := slices.Index(holders, h); i >= 0 {
		parts[i] = 0
	}
	return holders, parts
}

// layoutOf returns how these parts lie on nodes, without lost shards. at has the index of
// each holder in the layout, or -1 if it has no shards there.
func (d *draft) layoutOf(holders []volume.Holder, parts []uint32) (l *layout, at []int) {
	l = &layout{data: d.next.Coding.Data, parity: d.next.Coding.Parity}
	for i, h := range holders {
		at = append(at, -1)
		if s, part := d.byID[h.Node], parts[i]&^d.lost(h); s != nil && part != 0 {
			at[i] = len(l.nodes)
			l.nodes, l.parts = append(l.nodes, s), append(l.parts, part)
		}
	}
	return l, at
}

// spreads reports whether the shards survive enough losses if the holders have these parts
// and s, if not nil, has the shards more. A shard that two of them have is left to one.
func (d *draft) spreads(holders []volume.Holder, parts []uint32, s *site, more uint32) bool {
	l, _ := d.layoutOf(holders, parts)
	if s != nil {
		l.nodes, l.parts = append(l.nodes, s), append(l.parts, more)
	}
	return l.share(d.next.Spec.Placement)
}

// takeOver gives shards of h to copies that stay and never had them, as long as enough
// losses can still be survived. If h stays and has only lost them, it may get a shard of
// another copy in exchange for each.
func (d *draft) takeOver(h volume.Holder, shards uint32) {
	holders, final := d.parts() // when all is done
	if d.going(h) {
		_, final = d.partsWithout(h)
	}
	_, parts := d.parts()
	for i, h := range holders {
		final[i] &^= d.lost(h)
	}
	can := func(i int, bit uint32) bool {
		return !d.going(holders[i]) && d.live(holders[i]) && slices.Contains(d.next.InSync, holders[i]) && (parts[i]|d.lost(holders[i]))&bit == 0
	}
	for ; shards != 0; shards &= shards - 1 {
		if bit := shards & -shards; !d.place(holders, final, bit, can) {
			return
		}
	}
	for i := range holders {
		if parts[i] |= final[i]; holders[i] == h && d.useless(h) {
			parts[i] = 0
		}
	}
	d.because("%s", d.why(h))
	d.because("other copies take over the shards")
	d.share(holders, parts)
}

// place gives one shard to the copy with the fewest shards that can take it. If none can, a
// copy takes it and gives another shard to a third one.
func (d *draft) place(holders []volume.Holder, final []uint32, bit uint32, can func(int, uint32) bool) bool {
	order := make([]int, len(holders))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(bits.OnesCount32(final[a]), bits.OnesCount32(final[b])) })
	for _, i := range order {
		if !can(i, bit) {
			continue
		}
		if final[i] |= bit; d.spreads(holders, final, nil, 0) {
			return true
		}
		for _, j := range order {
			for given := final[i] &^ bit; given != 0 && j != i; given &= given - 1 {
				if g := given & -given; can(j, g) {
					final[i], final[j] = final[i]&^g, final[j]|g
					if d.spreads(holders, final, nil, 0) {
						return true
					}
					final[i], final[j] = final[i]|g, final[j]&^g
				}
			}
		}
		final[i] &^= bit
	}
	return false
}

// mayKeep reports whether s may take the place of h, with its shards of vol.
func (p *plan) mayKeep(s *site, vol *Volume, h volume.Holder) bool {
	d := p.draftOf(vol)
	holders, parts := d.partsWithout(h)
	return !slices.ContainsFunc(holders, func(o volume.Holder) bool { return o.Node == s.ID }) && p.keeps(s, vol.Entry) &&
		d.spreads(holders, parts, s, vol.Entry.Coding.Shards(h.Copy))
}
