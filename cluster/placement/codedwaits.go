package placement

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"time"

	"weedd/volume"
)

// calmCoded is calm for a volume in shards.
func (p *plan) calmCoded(vol *Volume) bool {
	e, d := vol.Entry, &draft{plan: p, vol: vol, next: *vol.Entry}
	return e.Coding.Stage == volume.CodingDone && len(e.Joining) == 0 && !slices.ContainsFunc(e.InSync, func(h volume.Holder) bool {
		return !p.alive(h) || d.going(h) || d.lost(h) != 0
	})
}

// spares reports whether e can do without a copy that it does not name, because a copy in
// sync keeps each shard (rule R19). The node asks all of them before it deletes its own
// copy.
func spares(e *volume.Entry) bool {
	if e.Coding == nil {
		return true
	}
	left := e.Coding.All()
	for _, h := range e.InSync {
		left &^= e.Coding.Shards(h.Copy)
	}
	return left == 0
}

// noShard returns the shards that no staying copy has now.
func (d *draft) noShard() uint32 {
	left := d.next.Coding.All()
	for _, h := range d.next.InSync {
		if !d.going(h) {
			left &^= d.next.Coding.Shards(h.Copy) & d.has(h)
		}
	}
	return left
}

// unmade adds the shards of a volume that are to be rebuilt. A volume on its way into
// shards or out of them is not being repaired.
func (p *plan) unmade(vol *Volume, copies int, size int64) (int, int64) {
	d := p.draftOf(vol)
	if d.next.Coding.Stage != volume.CodingDone {
		return copies, size
	}
	left := d.noShard()
	for _, h := range slices.Concat(d.next.Joining, d.next.InSync) {
		if part := d.next.Coding.Shards(h.Copy) & left; part != 0 && !(slices.Contains(d.next.InSync, h) && !p.alive(h) && !p.overdue(h)) {
			copies++
			size += vol.shardLength() * int64(bits.OnesCount32(part))
			left &^= part
		}
	}
	return copies, size
}

func (vol *Volume) shardLength() (length int64) {
	for _, c := range vol.Copies {
		length = max(length, c.Report.Shards.Length)
	}
	return length
}

// kept returns how many bytes copy h has, or will have.
func (vol *Volume) kept(h volume.Holder) int64 {
	c := vol.Entry.Coding
	if c == nil || c.Stage == volume.CodingBegun {
		return vol.size()
	}
	return vol.shardLength()*int64(bits.OnesCount32(c.Shards(h.Copy))) + max(vol.size()-c.End, 0)
}

// stuckShards says why shards that need another holder cannot get one; "" if they can.
func (p *plan) stuckShards(vol *Volume) string {
	patient := *p
	patient.set.RepairCopies = math.MaxInt
	d := patient.draftOf(vol)
	kept := uint32(0)
	for _, h := range slices.Concat(d.next.InSync, d.next.Joining) {
		if !d.going(h) {
			kept |= d.next.Coding.Shards(h.Copy) &^ d.lost(h)
		}
	}
	left := d.next.Coding.All() &^ kept
	if left == 0 || d.next.Coding.Stage == volume.CodingPlain {
		return ""
	}
	if d.rehome(); len(d.reasons) > 0 {
		return ""
	}
	return fmt.Sprintf("no node can take the shards %v: no further node is eligible, and the current holders would have too many shards to survive a failure; "+
		"add a node, or return to whole copies with weedd code --undo %d", volume.ShardNames(left), vol.Entry.Volume)
}

// waitsCoded says what a volume in shards waits for.
func (p *plan) waitsCoded(vol *Volume) (out []string) {
	say := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	d := p.draftOf(vol)
	e, c := vol.Entry, vol.Entry.Coding
	for _, h := range slices.Concat(e.InSync, e.Joining) {
		part, has, trouble := c.Shards(h.Copy), d.has(h), d.trouble(h)
		switch {
		case trouble != "":
			say("node %s reports: %s", h.Node, trouble)
		case d.going(h) && h.Node == e.Primary:
			say("the primary on node %s must leave; it hands over first", h.Node)
		case d.going(h):
		case !p.alive(h):
			say("node %s has been down for %v; after %v its shards are rebuilt elsewhere", h.Node, p.away(h).Round(time.Second), p.set.RepairAfter)
		case c.Stage == volume.CodingPlain:
			if r := vol.own(h); slices.Contains(c.Whole, h.Copy) && (r == nil || r.Whole < e.Version) {
				say("node %s is rebuilding a whole copy", h.Node)
			}
		case part&^has != 0:
			say("node %s is creating the shards %v", h.Node, volume.ShardNames(part&^has))
		}
	}
	if why := p.stuckShards(vol); why != "" {
		say("%s", why)
	}
	if len(out) == 0 {
		say(AllIsWell)
	}
	return out
}
