package replica

import (
	"cmp"
	"fmt"
	"slices"

	"weedd/volume"
)

// Peers lists the copies that this primary attaches to: those in sync and
// joining, except itself and those that have forked. It is empty unless this copy leads.
func (c *Core) Peers() []volume.Holder {
	if !c.Leading() {
		return nil
	}
	return slices.DeleteFunc(slices.Concat(c.entry.InSync, c.entry.Joining), func(h volume.Holder) bool { return h == c.self || c.entry.Fork.Has(h) })
}

// Hello returns the first message of a new stream to a peer. Messages of
// earlier streams to that peer are ignored from then on. stream must be unique.
// It returns false if there is nothing to say to the peer, for instance because
// this copy no longer leads.
func (c *Core) Hello(to volume.Holder, stream uint64) (Message, bool) {
	if !slices.Contains(c.Peers(), to) {
		return Message{}, false
	}
	p := c.peer(to)
	p.stream, p.attached = stream, false
	return Message{Kind: KindHello, Stream: stream, Entry: c.entry, From: c.self, To: to,
		Epochs: c.epochs, End: c.end, Committed: c.committed, Yields: c.yields < maxYields || p.claim != noClaim}, true
}

func (c *Core) peer(h volume.Holder) *peerState {
	p := c.peers[h]
	if p == nil {
		p = &peerState{}
		c.peers[h] = p
	}
	return p
}

// current returns the peer that sent a message, or nil if this copy does not
// lead or the message belongs to an earlier stream.
func (c *Core) current(h volume.Holder, stream uint64) *peerState {
	p := c.peers[h]
	if p == nil || p.stream != stream || stream == 0 || !c.Leading() {
		return nil
	}
	return p
}

// Welcomed handles a Welcome. sameChecksum tells whether this copy's own bytes
// before m.End have the checksum that the peer sent. If not, one of the two
// copies is damaged, and the peer is to be replaced.
func (c *Core) Welcomed(from volume.Holder, m Message, sameChecksum bool) {
	p := c.current(from, m.Stream)
	switch {
	case p == nil:
		return
	case p.attached: // a repeated hello was answered, perhaps after a restart
		p.leaving = m.Leaving
		c.settle()
		return
	}
	counts := p.adding || slices.Contains(c.entry.InSync, from)
	switch {
	case !sameChecksum || m.End > c.end:
		p.refused = CodeDiverged
	case counts && m.End < p.durable:
		p.refused = CodeBehind // it has lost what it acknowledged in this epoch
	default:
		*p = peerState{stream: p.stream, attached: true, durable: m.End, acked: p.acked, adding: p.adding, leaving: m.Leaving}
	}
	c.settle()
}

// Refused handles a Refusal.
func (c *Core) Refused(from volume.Holder, m Message) {
	c.Learn(m.Entry)
	p := c.current(from, m.Stream)
	if p == nil {
		return
	}
	p.stream, p.attached = 0, false
	switch m.Code {
	case CodeWrongCopy, CodeDiverged, CodeBehind, CodeFailed:
		p.refused = m.Code
	case CodeMore:
		c.outdone(from, p, m)
	case CodeAhead:
		if m.End > c.end {
			// Only this copy writes in this epoch. If another copy has more of
			// it, this one has lost its tail without noticing, and must not go
			// on (rule R10).
			c.Fail(fmt.Errorf("volume %d: copy %s on node %s has %d bytes of epoch %d, but this copy, the primary of that epoch, has only %d",
				c.id, from.Copy, from.Node, m.End, c.led, c.end))
		}
	}
	c.settle()
}

// NextSeq returns the number of the next batch. Numbers rise across all peers
// and streams.
func (c *Core) NextSeq() uint64 {
	c.seq++
	return c.seq
}

// BarrierSeq returns the newest number that Barrier issued. Each peer has to be
// sent a batch with that number or a higher one, empty if need be.
func (c *Core) BarrierSeq() uint64 { return c.waits }

// Acked handles an acknowledgement.
func (c *Core) Acked(from volume.Holder, m Message) {
	p := c.current(from, m.Stream)
	if p == nil || !p.attached || m.Durable > c.end || m.Seq > c.seq {
		return
	}
	p.durable, p.acked, p.suspect = max(p.durable, m.Durable), max(p.acked, m.Seq), false
	c.settle()
}

// Leaving handles a copy's notice that it is about to be stopped. From then on,
// the first write that would wait for the copy has it removed from those in sync,
// while it still answers. If nobody writes to the volume, the copy stays in sync
// (rule R9).
func (c *Core) Leaving(from volume.Holder, m Message) {
	if p := c.current(from, m.Stream); p != nil {
		p.leaving = true
		c.settle()
	}
}

// Detached reports that the link of stream broke. Answers still wait for the
// peer, and what it made durable still counts.
func (c *Core) Detached(from volume.Holder, stream uint64) {
	if p := c.current(from, stream); p != nil {
		p.stream, p.attached = 0, false
		c.settle()
	}
}

// Suspect reports that a peer, attached or not, has not answered for longer
// than it may hold up a write or a barrier. It does nothing when nothing waits:
// an idle volume keeps its copies while one of them restarts (rule R9).
func (c *Core) Suspect(h volume.Holder) {
	if !c.Leading() || !c.waiting() || (!slices.Contains(c.entry.InSync, h) && !c.adding(h)) || h == c.self {
		return
	}
	c.peer(h).suspect = true
	c.settle()
}

func (c *Core) adding(h volume.Holder) bool {
	p := c.peers[h]
	return p != nil && p.adding
}

func (c *Core) waiting() bool { return c.committed < c.end || !c.passed(c.waits) }

// counted lists the other copies that every answer waits for: those in sync in
// the epoch led, and those that the leader was asked to add (rule R9).
func (c *Core) counted() []volume.Holder { return slices.Collect(c.eachCounted) }

// eachCounted iterates over the copies that counted lists. It allocates no slice,
// because it runs several times for every batch.
func (c *Core) eachCounted(yield func(volume.Holder) bool) {
	for _, h := range c.entry.InSync {
		if h != c.self && !yield(h) {
			return
		}
	}
	for h, p := range c.peers {
		if p.adding && !yield(h) {
			return
		}
	}
}

// count works out how much is committed, and which joining copies have
// everything that was ever acknowledged. What this epoch acknowledged is
// committed here. What earlier epochs acknowledged lies before the start of
// this one. This copy may not know that it is committed: it may have learned
// its predecessor's committed length late, or lost it in a restart.
func (c *Core) count() {
	if !c.Leading() {
		return
	}
	n := c.durable
	for h := range c.eachCounted {
		n = min(n, c.peer(h).durable)
	}
	if c.enough() {
		c.commit(n)
	}
	all := max(c.committed, c.Base())
	for _, h := range c.entry.Joining {
		p := c.peers[h]
		if p != nil && p.attached && p.refused == "" && !p.adding && !p.leaving && p.durable >= all {
			p.adding = true
		}
	}
}

// Base returns where the newest epoch of this copy begins. On the copy that
// leads in it, everything acknowledged in earlier epochs lies before that
// offset. Until that much is committed, records that are pending here may
// already have been acknowledged, so no answer may contradict them (rule R12).
func (c *Core) Base() int64 {
	if len(c.epochs) == 0 {
		return Origin
	}
	return c.epochs[len(c.epochs)-1].Start
}

func (c *Core) commit(n int64) {
	if n > c.committed {
		c.committed, c.yields = n, 0
		c.emit(CommitAdvanced{n})
	}
}

// Barrier returns a number that is Confirmed once every copy that counts has
// acknowledged a batch sent after this call. This proves that no other copy led
// in a newer epoch when Barrier was called: its primary would be one of these
// copies, and would not have acknowledged.
func (c *Core) Barrier() (seq uint64) {
	c.waits = c.seq + 1
	return c.waits
}

// Confirmed reports whether a barrier was passed. It returns false if this copy
// does not lead. Barriers of an earlier leadership are void; Depose has ended
// them. It also returns false while another copy has what this one lacks (rule R25).
func (c *Core) Confirmed(seq uint64) bool { return c.passed(seq) && !c.incomplete() }

func (c *Core) passed(seq uint64) bool {
	if !c.Leading() {
		return false
	}
	for h := range c.eachCounted {
		if c.peer(h).acked < seq {
			return false
		}
	}
	return true
}

// wanted lists the questions that the current state calls for.
func (c *Core) wanted() []volume.Ask {
	if !c.primary() {
		return nil
	}
	ask := func(kind volume.AskKind, copies ...volume.Holder) volume.Ask {
		return volume.Ask{Kind: kind, Volume: c.id, Epoch: c.entry.Epoch, From: c.self, Copies: copies}
	}
	if c.Failure() != nil && len(c.entry.InSync) > 1 {
		a := ask(volume.AskYield)
		a.Failed = c.failed != nil // else it is outdated, which is no reason to end the writes while the others are down
		return []volume.Ask{a}
	}
	if !c.Leading() {
		if c.Failure() != nil || c.entering.Epoch != 0 || c.entry.Epoch > newest(c.epochs) && (c.mayEnter() || c.asking) {
			return nil // it leads as soon as it has entered
		}
		return []volume.Ask{ask(volume.AskLead)} // rule R10: an earlier run of the process led in this epoch
	}
	if a, ok := c.concede(); ok {
		return []volume.Ask{a}
	}
	var asks []volume.Ask
	unfit, silent, replace := c.removable()
	if len(unfit)+len(silent)+len(replace) > 0 {
		a := ask(volume.AskRemove, silent...)
		if len(unfit) > 0 {
			a.Copies, a.Unfit = unfit, true
		}
		a.Replace = replace
		asks = append(asks, a)
	}
	add, renew := c.addable()
	if len(add) > 0 {
		asks = append(asks, ask(volume.AskAdd, add...))
	}
	switch a := c.attempt; {
	case renew, a != nil && a.step == asking && a.renew:
		asks = append(asks, ask(volume.AskLead))
	case a != nil && a.step == asking:
		q := ask(volume.AskCompact, a.others...)
		q.Generation = a.what.Generation
		asks = append(asks, q)
	}
	if c.yield && len(c.entry.InSync) > 1 {
		asks = append(asks, ask(volume.AskYield))
	}
	return asks
}

// removable lists the copies that should leave the set in sync. Unfit copies do
// not hold what is committed and go at once, however few are left. Silent copies
// hold up a write or a barrier, and go only as long as enough are left to write.
// Copies to replace, in sync or joining, can never follow under their present
// ids.
func (c *Core) removable() (unfit, silent, replace []volume.Holder) {
	least := c.entry.MinCopies()
	for _, h := range c.entry.InSync {
		p := c.peers[h]
		switch {
		case p == nil:
		case p.refused != "":
			unfit = append(unfit, h)
			if p.refused != CodeBehind {
				replace = append(replace, h)
			}
		case p.holdsUp() && c.waiting() && len(c.entry.InSync)-len(silent) > least:
			silent = append(silent, h)
		}
	}
	for _, h := range c.entry.Joining {
		// CodeWrongCopy is no reason here: the copy may still have to be
		// created.
		if p := c.peers[h]; p != nil && (p.refused == CodeDiverged || p.refused == CodeFailed) {
			replace = append(replace, h)
		}
	}
	return unfit, silent, replace
}

// holdsUp reports whether the peer is suspect or leaving, so that writes should not
// wait for it.
func (p *peerState) holdsUp() bool { return p.suspect || p.leaving }

// addable lists the joining copies that the leader is to add. renew reports
// whether a new epoch with the old set is needed. This is the case when the
// leader was asked to add a copy that has since fallen silent or stopped
// joining. It may have been added all the same, so only a new epoch ends the
// wait for it.
func (c *Core) addable() (add []volume.Holder, renew bool) {
	for h, p := range c.peers {
		switch {
		case !p.adding:
		case !slices.Contains(c.entry.Joining, h), p.refused != "", p.holdsUp() && c.waiting():
			renew = true
		default:
			add = append(add, h)
		}
	}
	slices.SortFunc(add, compareHolders)
	return add, renew
}

func compareHolders(a, b volume.Holder) int {
	return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Copy, b.Copy))
}

func same(a, b volume.Ask) bool {
	return a.Kind == b.Kind && a.Epoch == b.Epoch && slices.Equal(a.Copies, b.Copies) && a.Failed == b.Failed &&
		a.Heir == b.Heir && a.Proven == b.Proven && a.Unfit == b.Unfit && slices.Equal(a.Replace, b.Replace)
}
