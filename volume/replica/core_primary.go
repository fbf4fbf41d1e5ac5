package replica

import (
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

// Hello begins a new stream from this primary to the follower to, and returns its first message. That describes the
// primary's log, so that the follower can cut its own to match. From now on responses on earlier streams are ignored,
// so stream must be a number that was never used. It returns false if this copy does not lead that follower.
func (c *Core) Hello(to volume.Holder, stream uint64) (Message, bool) {
	if !slices.Contains(c.Peers(), to) {
		return Message{}, false
	}
	p := c.ensurePeer(to)
	p.stream, p.attached = stream, false // until it answers
	// A follower with a longer log may have writes that this copy has lost, so it is offered the lead. The offer is
	// made only a few times in a row, but is not withdrawn from a follower that has already claimed to have more.
	offersLead := c.handOvers < maxHandOvers || p.claim != noClaim
	return Message{Kind: KindHello, Stream: stream, Entry: c.entry, From: c.self, To: to,
		Epochs: c.epochs, End: c.end, Committed: c.committed, Yields: offersLead}, true
}

func (c *Core) ensurePeer(h volume.Holder) *peerState {
	p := c.peers[h]
	if p == nil {
		p = &peerState{}
		c.peers[h] = p
	}
	return p
}

// currentPeer returns the peer that sent a message, or nil if this copy does not
// lead or the message belongs to an earlier stream.
func (c *Core) currentPeer(h volume.Holder, stream uint64) *peerState {
	p := c.peers[h]
	if p == nil || p.stream != stream || stream == 0 || !c.Leading() {
		return nil
	}
	return p
}

// OnWelcome handles a peer's acceptance of this primary's Hello, and attaches the peer. sameChecksum tells whether this
// copy's own bytes before m.End have the checksum that the peer sent. A peer whose log differs, or has lost what it
// acknowledged, is marked as refused instead, which leads to its removal. A Welcome of an old stream is ignored.
func (c *Core) OnWelcome(from volume.Holder, m Message, sameChecksum bool) {
	p := c.currentPeer(from, m.Stream)
	switch {
	case p == nil:
		return
	case p.attached: // a repeated hello was answered, perhaps after a restart
		p.leaving = m.Leaving
		c.reconcile()
		return
	}
	required := p.adding || slices.Contains(c.entry.InSync, from) // commits wait for it
	switch {
	case !sameChecksum || m.End > c.end:
		p.refused = CodeDiverged
	case required && m.End < p.durable:
		p.refused = CodeBehind // it has lost what it acknowledged in this epoch
	default: // it starts afresh: earlier refusals, claims and suspicions are void
		*p = peerState{stream: p.stream, attached: true, durable: m.End, ackedSeq: p.ackedSeq, adding: p.adding, leaving: m.Leaving}
	}
	c.reconcile()
}

// OnRefusal handles a follower's refusal of a Hello. It detaches the peer, and records whether
// that is unfit or has more than this copy. This copy fails if the refusal shows that it has
// lost its own tail.
func (c *Core) OnRefusal(from volume.Holder, m Message) {
	c.Learn(m.Entry)
	p := c.currentPeer(from, m.Stream)
	if p == nil {
		return
	}
	p.stream, p.attached = 0, false
	switch m.Code {
	case CodeWrongCopy, CodeDiverged, CodeBehind, CodeFailed:
		p.refused = m.Code
	case CodeMore:
		c.recordClaim(from, p, m)
	case CodeAhead:
		if m.End > c.end {
			// Only this copy writes in this epoch. If another copy has more of
			// it, this one has lost its tail without noticing, and must not go
			// on (rule R10).
			c.Fail(fmt.Errorf("volume %d: copy %s on node %s has %d bytes of epoch %d, but this copy, the primary of that epoch, has only %d",
				c.id, from.Copy, from.Node, m.End, c.ledEpoch, c.end))
		}
	}
	c.reconcile()
}

// NextSeq returns the number of the next batch. Numbers rise across all peers
// and streams.
func (c *Core) NextSeq() uint64 {
	c.seq++
	return c.seq
}

// BarrierSeq returns the newest number that Barrier issued. Each peer has to be
// sent a batch with that number or a higher one, empty if need be.
func (c *Core) BarrierSeq() uint64 { return c.barrierSeq }

// OnAck records how much a follower has made durable and which batch it has processed, and clears any suspicion of
// it. An acknowledgement of something that was never sent is ignored.
func (c *Core) OnAck(from volume.Holder, m Message) {
	p := c.currentPeer(from, m.Stream)
	if p == nil || !p.attached || m.Durable > c.end || m.Seq > c.seq {
		return
	}
	p.durable, p.ackedSeq, p.suspect = max(p.durable, m.Durable), max(p.ackedSeq, m.Seq), false
	c.reconcile()
}

// OnLeaving handles a copy's notice that it is about to be stopped. From then on,
// the first write that would wait for the copy has it removed from those in sync,
// while it still responds. If nobody writes to the volume, the copy stays in sync
// (rule R9).
func (c *Core) OnLeaving(from volume.Holder, m Message) {
	if p := c.currentPeer(from, m.Stream); p != nil {
		p.leaving = true
		c.reconcile()
	}
}

// Detached reports that the link of stream broke. Responses still wait for the peer, and what
// it made durable still counts.
func (c *Core) Detached(from volume.Holder, stream uint64) {
	if p := c.currentPeer(from, stream); p != nil {
		p.stream, p.attached = 0, false
		c.reconcile()
	}
}

// Suspect reports that a peer, attached or not, has not responded for longer
// than it may hold up a write or a barrier. It does nothing when nothing waits:
// an idle volume keeps its copies while one of them restarts (rule R9).
func (c *Core) Suspect(h volume.Holder) {
	isRequired := h != c.self && (slices.Contains(c.entry.InSync, h) || c.isBeingAdded(h))
	if !c.Leading() || !c.awaitsPeers() || !isRequired {
		return
	}
	c.ensurePeer(h).suspect = true
	c.reconcile()
}

func (c *Core) isBeingAdded(h volume.Holder) bool {
	p := c.peers[h]
	return p != nil && p.adding
}

// awaitsPeers reports whether a write or a barrier is waiting to be acknowledged.
func (c *Core) awaitsPeers() bool { return c.committed < c.end || !c.barrierAcked(c.barrierSeq) }

// RequiredPeers lists the other copies that every response waits for: those in sync in
// the epoch led, and those that the leader was asked to add (rule R9).
func (c *Core) RequiredPeers() []volume.Holder { return slices.Collect(c.eachRequiredPeer) }

// eachRequiredPeer yields the other copies for which a commit must wait: those in sync, and those that are being added
// to them. It allocates no slice, because it runs several times for every batch.
func (c *Core) eachRequiredPeer(yield func(volume.Holder) bool) {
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

// advanceCommit raises the primary's committed length to what all required copies have durably.
// It also marks the joining copies that have everything that was ever acknowledged, so that
// they are added to those in sync.
//
// What this epoch acknowledged is committed here. What earlier epochs acknowledged lies before
// the start of this one. This copy may not know that it is committed: it may have learned its
// predecessor's committed length late, or lost it in a restart.
func (c *Core) advanceCommit() {
	if !c.Leading() {
		return
	}
	n := c.durable
	for h := range c.eachRequiredPeer {
		n = min(n, c.ensurePeer(h).durable)
	}
	if hasMinCopies(c.entry) {
		c.commitUpTo(n)
	}
	acknowledged := max(c.committed, c.EpochStartOffset())
	for _, h := range c.entry.Joining {
		p := c.peers[h]
		if p != nil && p.attached && p.refused == "" && !p.adding && !p.leaving && p.durable >= acknowledged {
			p.adding = true // from now on commits wait for it, and the leader is asked to put it in sync
		}
	}
}

// EpochStartOffset returns where the newest epoch of this copy begins. On the copy that
// leads in it, everything acknowledged in earlier epochs lies before that
// offset. Until that much is committed, records that are pending here may
// already have been acknowledged, so no response may contradict them (rule R12).
func (c *Core) EpochStartOffset() int64 {
	if len(c.epochs) == 0 {
		return FirstRecordOffset
	}
	return c.epochs[len(c.epochs)-1].Start
}

// commitUpTo raises the committed length to n. That is progress, so the count of hand-overs starts again.
func (c *Core) commitUpTo(n int64) {
	if n > c.committed {
		c.committed, c.handOvers = n, 0
		c.emit(CommitAdvanced{n})
	}
}

// Barrier returns a number that is Confirmed once every copy that counts has
// acknowledged a batch sent after this call. This proves that no other copy led
// in a newer epoch when Barrier was called: its primary would be one of these
// copies, and would not have acknowledged.
func (c *Core) Barrier() (seq uint64) {
	c.barrierSeq = c.seq + 1
	return c.barrierSeq
}

// Confirmed reports whether a barrier was passed. It returns false if this copy
// does not lead. Barriers of an earlier leadership are void; Depose has ended
// them. It also returns false while another copy has what this one lacks (rule R25).
func (c *Core) Confirmed(seq uint64) bool { return c.barrierAcked(seq) && !c.mayLackFiles() }

// barrierAcked reports whether this copy leads, and every required peer has acknowledged batch seq or a later one.
func (c *Core) barrierAcked(seq uint64) bool {
	if !c.Leading() {
		return false
	}
	for h := range c.eachRequiredPeer {
		if c.ensurePeer(h).ackedSeq < seq {
			return false
		}
	}
	return true
}

// neededRequests returns what this copy should ask of the leader of the masters now, which is nothing unless the entry
// makes it the primary. Three cases exclude all other requests: a failed copy asks to be replaced as primary, one that
// does not lead yet may ask for a new epoch, and a peer's claim to have more data must be resolved. Otherwise it asks
// to remove copies, add copies, accept compacted files and hand over, as far as each is due.
func (c *Core) neededRequests() []volume.Request {
	if !c.isPrimary() {
		return nil
	}
	req := func(kind volume.RequestKind, copies ...volume.Holder) volume.Request {
		return volume.Request{Kind: kind, Volume: c.id, Epoch: c.entry.Epoch, From: c.self, Copies: copies}
	}
	if c.Failure() != nil && len(c.entry.InSync) > 1 {
		yield := req(volume.RequestYield)
		// The failure is that of its log, or a divergence from another copy. Only the first bars this copy from the set in
		// sync for good (rule R5). After the second it may go on taking writes if no other copy can take over.
		yield.Failed = c.failed != nil
		return []volume.Request{yield}
	}
	if !c.Leading() {
		isEnteringEpoch := c.entering.Epoch != 0
		hasNewEpoch := c.entry.Epoch > newestEpoch(c.epochs)
		willEnterEpoch := hasNewEpoch && (c.mayEnterEpoch() || c.leadRequested) // now, or once its open request is granted
		// Restored masters may have forgotten a jump of the epochs. It would take a request for each; the status advises a recovery.
		isFarAhead := c.entry.Epoch.Overruled(newestEpoch(c.epochs))
		if c.Failure() != nil || isEnteringEpoch || willEnterEpoch || isFarAhead {
			return nil
		}
		return []volume.Request{req(volume.RequestLead)} // rule R10: an earlier run of the process led in this epoch
	}
	if claim, ok := c.claimRequest(); ok {
		return []volume.Request{claim}
	}
	var requests []volume.Request
	unfit, silent, replace := c.peersToRemove()
	if len(unfit)+len(silent)+len(replace) > 0 {
		remove := req(volume.RequestRemove, silent...)
		if len(unfit) > 0 { // a request removes one kind only; the silent copies wait for the next epoch
			remove.Copies, remove.Unfit = unfit, true
		}
		remove.Replace = replace
		requests = append(requests, remove)
	}
	add, addIsInDoubt := c.peersToAdd()
	if len(add) > 0 {
		requests = append(requests, req(volume.RequestAdd, add...))
	}
	compacting := c.attempt
	switch filesReady := compacting != nil && compacting.step == stepRequested; {
	case addIsInDoubt, filesReady && compacting.needsNewEpoch: // only a new epoch settles an earlier request whose outcome is unknown
		requests = append(requests, req(volume.RequestLead))
	case filesReady:
		accept := req(volume.RequestCompact, compacting.others...)
		accept.Generation = compacting.compaction.Generation
		requests = append(requests, accept)
	}
	if c.wantsHandOver && len(c.entry.InSync) > 1 {
		requests = append(requests, req(volume.RequestYield))
	}
	return requests
}

// peersToRemove lists the copies that should leave the set in sync. Unfit copies do
// not hold what is committed and leave at once, however few are left. Silent copies are
// suspect or leaving while a write or a barrier waits. They leave only as long as the set in sync
// keeps the minimum for writes; the unfit ones still count towards it here.
// Copies to replace, in sync or joining, can never follow under their present
// ids.
func (c *Core) peersToRemove() (unfit, silent, replace []volume.Holder) {
	minCopies := c.entry.MinCopies()
	for _, h := range c.entry.InSync {
		p := c.peers[h]
		switch {
		case p == nil:
		case p.refused != "":
			unfit = append(unfit, h)
			if p.refused != CodeBehind { // one that is merely behind can catch up under its id
				replace = append(replace, h)
			}
		case p.blocksWrites() && c.awaitsPeers() && len(c.entry.InSync)-len(silent) > minCopies:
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

// isFollowing reports whether p, which may be nil, is attached, keeps up, and is fit to follow this log.
func (p *peerState) isFollowing() bool {
	return p != nil && p.attached && !p.suspect && p.refused == ""
}

// blocksWrites reports whether the peer is suspect or leaving, so that writes should not
// wait for it.
func (p *peerState) blocksWrites() bool { return p.suspect || p.leaving }

// peersToAdd lists the joining copies that the leader is to add. renew reports
// whether a new epoch with the old set is needed. This is the case when the
// leader was asked to add a copy that has since fallen silent or stopped
// joining. It may have been added all the same, so only a new epoch ends the
// wait for it.
func (c *Core) peersToAdd() (add []volume.Holder, renew bool) {
	for h, p := range c.peers {
		switch {
		case !p.adding:
		case !slices.Contains(c.entry.Joining, h), p.refused != "", p.blocksWrites() && c.awaitsPeers():
			renew = true
		default:
			add = append(add, h)
		}
	}
	slices.SortFunc(add, volume.Holder.Compare)
	return add, renew
}

func sameRequest(a, b volume.Request) bool {
	return a.Kind == b.Kind && a.Epoch == b.Epoch && slices.Equal(a.Copies, b.Copies) && a.Failed == b.Failed &&
		a.Successor == b.Successor && a.Proven == b.Proven && a.Unfit == b.Unfit && slices.Equal(a.Replace, b.Replace)
}
