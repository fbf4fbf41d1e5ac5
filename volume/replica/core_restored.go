package replica

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"weedd/volume"
)

// A host that is restored from a snapshot has a valid copy that lacks acknowledged writes, and
// nothing on its disk says so. Only another copy can tell (rule R25). That copy refuses the
// Hello with CodeMore, and the primary decides what follows.

// claim is what the refusal of a copy with more bytes means for the primary. Of several claims,
// the highest is resolved first.
type claim int

const (
	noClaim     claim = iota
	claimForked       // each has committed bytes that the other lacks
	claimLonger       // it is in sync and continues this log; its tail may have been acknowledged
	claimProven       // it has committed bytes that this copy lacks, and everything that this copy acknowledged
)

// maxHandOvers is how often in a row a primary hands over to a copy that is merely longer. The lead
// comes back if the leader cannot reach that copy, or is too old to know which one is meant.
const maxHandOvers = 3

// mustNotTruncate reports whether this follower must refuse to truncate its log to offset at, because the primary that
// sent the Hello m may have been restored from a snapshot (rule R25). It must refuse if it would lose committed bytes,
// or a tail that may have been acknowledged. The answer is false if its bytes prove nothing: it has no epoch, its files
// are of another generation, or an operator has overruled its epoch.
func (c *Core) mustNotTruncate(m Message, inSync bool, at int64) bool {
	theirs := m.Epochs[len(m.Epochs)-1] // the epoch in which the primary leads
	if len(c.epochs) == 0 || c.Generation() != theirs.Generation || c.Epoch().Overruled(theirs.Epoch) {
		return false
	}
	losesCommitted := at < c.committed
	// The logs match in all that the primary has committed or inherited from earlier epochs, and this one goes on.
	isLonger := inSync && at < c.end && at >= max(theirs.Start, m.Committed)
	return losesCommitted || isLonger && m.Yields // Yields: the primary offers to hand over to a longer copy
}

// hasMoreFromForgottenEpoch reports whether this follower, which the Hello m lists as in sync, has entered a later epoch
// than that of m, and continues the sender's log. The masters may have been restored together with the sender, and have
// forgotten that epoch. This copy has restarted, and so has no newer entry to show. If it only called the Hello stale,
// it would be removed as silent, and its tail be cut once the epochs have caught up.
//
// If the sender is merely outdated, the leader refuses its request to hand over. After a jump of the epochs nothing is
// claimed, since this copy would not ask to lead: that takes a recovery.
func (c *Core) hasMoreFromForgottenEpoch(m Message) bool {
	isAhead := m.Entry.Epoch < c.Epoch() && !m.Entry.Epoch.Overruled(c.Epoch())
	if !isAhead || m.Entry.Version < c.entry.Version || c.failed != nil || c.logChangePending() {
		return false
	}
	_, commonEnd, sharesEpoch := commonPrefix(c.epochs, c.end, m.Epochs, m.End)
	return sharesEpoch && commonEnd >= m.Committed && c.mustNotTruncate(m, true, commonEnd)
}

// recordClaim classifies the refusal m of the peer p, whose log continues past m.Common, the end of what it shares with
// this primary. It sets p.claim: the peer is merely longer, has forked, or has proven that this copy lacks committed
// bytes. claimRequest then asks the leader to resolve that claim.
func (c *Core) recordClaim(from volume.Holder, p *peerState, m Message) {
	// acknowledged is how much of this log the peer must share, or else the two have forked. For a joining peer
	// that includes all earlier epochs, whose writes may be acknowledged though not known here as committed.
	inSync, acknowledged := slices.Contains(c.entry.InSync, from), c.committed
	if !inSync {
		acknowledged = max(acknowledged, c.EpochStartOffset())
	}
	p.claimedEnd = m.End
	switch {
	case m.Committed <= m.Common: // the peer has committed nothing past the common end
		if p.claim == noClaim {
			c.handOvers++ // this copy will hand over to it; Hello limits how often
		}
		p.claim = claimLonger
	case acknowledged > m.Common: // both have committed records that the other lacks
		p.claim = claimForked
	default: // only the peer has committed more, so this copy has gone back in time
		p.claim = claimProven
		p.adding = !inSync // a joining peer must be added before it can lead; commits wait for it from now on (rule R9)
	}
}

// strongestClaimant returns the peer with the highest claim, and among equal claims the one with the longest log.
// best is nil if no peer has a claim.
func (c *Core) strongestClaimant() (from volume.Holder, best *peerState) {
	if !c.Leading() || c.highestClaim() == noClaim {
		return from, nil
	}
	for _, h := range slices.SortedFunc(maps.Keys(c.peers), volume.Holder.Compare) {
		if p := c.peers[h]; best == nil || cmp.Or(cmp.Compare(p.claim, best.claim), cmp.Compare(p.claimedEnd, best.claimedEnd)) > 0 {
			from, best = h, p
		}
	}
	return from, best
}

// highestClaim returns the highest claim of any peer.
func (c *Core) highestClaim() (highest claim) {
	for _, p := range c.peers {
		highest = max(highest, p.claim)
	}
	return highest
}

// claimRequest returns the request to the leader that resolves the strongest claim of a peer
// with more data, and false if there is none. Nothing else is requested meanwhile: above all,
// that copy is not removed for being silent.
func (c *Core) claimRequest() (volume.Request, bool) {
	h, p := c.strongestClaimant()
	if p == nil {
		return volume.Request{}, false
	}
	a := volume.Request{Volume: c.id, Epoch: c.entry.Epoch, From: c.self}
	switch inSync, named := c.entry.Names(h); {
	case !named:
		a.Kind = volume.RequestLead // only a new epoch ends the wait for it (rule R9)
	case p.claim == claimForked:
		a.Kind, a.Copies = volume.RequestFork, []volume.Holder{h}
	case inSync:
		a.Kind, a.Successor, a.Proven = volume.RequestYield, h, p.claim == claimProven
	default: // only a copy in sync may lead (rule R7); it repeats its claim in the next epoch
		a.Kind, a.Copies = volume.RequestAdd, []volume.Holder{h}
	}
	return a, true
}

// PeerHasMore reports whether this copy leads, and another one has shown that it has more. Until
// the masters have decided, this copy serves neither writes nor reads.
func (c *Core) PeerHasMore() bool { return c.Leading() && c.highestClaim() != noClaim }

func errPeerHasMore(id volume.ID) error {
	return fmt.Errorf("%w: volume %d: another copy has data that the primary lacks; see weedd status", volume.ErrUnavailable, id)
}

// mayLackFiles reports whether another copy may have files that this primary lacks. A miss here then does not show
// that a file is absent.
func (c *Core) mayLackFiles() bool { return c.entry.Fork != nil || c.PeerHasMore() }

// Compared reports whether this run of the process has compared the copy with the others, and
// found that it lacks nothing. Before that, it may have been restored from a snapshot.
func (c *Core) Compared() bool { return c.compared }

// updateCompared notes when this copy has been compared with the others for the first time since it was opened. Until
// then it may have come from a snapshot, and lack writes without knowing it. A follower is compared once it has all
// that its primary announced. A primary is once every other copy in sync has attached, and none claims to have more.
func (c *Core) updateCompared() {
	if c.compared {
		return
	}
	if !c.Leading() {
		c.compared = c.followed.isOpen() && c.end >= c.announcedEnd
		return
	}
	c.compared = c.highestClaim() == noClaim && !slices.ContainsFunc(c.entry.InSync, func(h volume.Holder) bool {
		return h != c.self && (c.peers[h] == nil || !c.peers[h].attached)
	})
}

// LacksCommitted reports whether this copy has found out that it lacks committed records, whatever the
// entry says.
func (c *Core) LacksCommitted() bool { return c.behind || c.diverged != nil }

// LeadGranted reports that the leader granted this run's request to lead. Learn must have got the
// resulting entry before.
func (c *Core) LeadGranted() {
	c.trustsNewEpochs = true
	c.reconcile()
}

// mayEnterEpoch reports whether this copy can be sure that it has never led in the entry's epoch. That its list
// lacks the epoch is no proof: a copy restored from a snapshot may have led in it, from the same start. What it
// appended now could not be told from what the others got then (rule R10). Without other copies that does no harm.
func (c *Core) mayEnterEpoch() bool {
	return c.trustsNewEpochs || len(c.entry.InSync)+len(c.entry.Joining) == 1
}

// LeadsMerge reports whether this copy is to take over the records of the copies that have forked.
func (c *Core) LeadsMerge() bool {
	return c.entry.Fork != nil && c.entry.Fork.Merge && c.Leading() && c.Failure() == nil && !c.PeerHasMore()
}

// commitForkedLog makes a copy that has forked commit its whole log. It may not know that its last records were
// acknowledged, and a merge copies only what is committed. If the copy has a newer epoch than the entry, the fork
// has already ended, and nothing is done.
func (c *Core) commitForkedLog() {
	if c.entry.Fork.Has(c.self) && c.Epoch() <= c.entry.Epoch && !c.logChangePending() {
		c.commitUpTo(c.durable)
	}
}

// Contest is called when this copy is to be dropped, although the copies that stay lack some of its committed
// bytes. It returns true if the copy objects, and must first be shown to the primary. A copy objects only once in a
// run of the process, so that one which is merely damaged is dropped in the end.
func (c *Core) Contest() bool {
	if !c.contested && c.Failure() == nil {
		c.contests, c.contested = true, true
	}
	return c.contests
}

// Contests reports whether this copy has committed bytes that its primary lacks, or may lack.
// The leader keeps it in the entry then, or lets it join again.
func (c *Core) Contests() bool { return c.contests }
