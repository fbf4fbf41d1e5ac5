package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"weedd/volume/base/pace"
)

// leases lets the leader's lease adapt like the followers' timeout. Raft cannot change the lease
// while it runs, and refuses one that is longer than the heartbeat timeout. But it counts every
// heartbeat that returns without an error as contact. So while a heartbeat is late, but no later than
// the lease allows by now, the transport reports it as refused and goes on waiting for the response.
//
// Raft uses the response to a heartbeat only for the lease and for VerifyLeader. Never call that:
// a refusal would make the leader step down. Whatever must be sure of the leadership uses real
// responses (Confirm, and acknowledgements.noteResponse).
type leases struct {
	calls sync.WaitGroup // heartbeats under way

	mu      sync.Mutex
	members map[raft.ServerID]*lease
}

// lease is the heartbeats of one member in one term.
type lease struct {
	term      uint64
	tolerance adaptiveTimeout // of the pauses between responses

	// turn is filled while a call uses the fields below. Raft has one goroutine for a member's
	// heartbeats, but two for a moment if the member is removed and added again.
	turn        chan struct{}
	sentAt      time.Time // of the last heartbeat, if it got a response
	respondedAt time.Time
	pending     chan heartbeat // gets the outcome of the heartbeat under way; nil if there is none
}

type heartbeat struct {
	resp raft.AppendEntriesResponse
	err  error
}

// of returns the lease of a member in a term, whose timeout adapts between least and most. The lease of a new
// term starts with the longest pause that the last one has seen.
func (l *leases) of(id raft.ServerID, term uint64, least, most time.Duration) *lease {
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.members[id]
	if old != nil && old.term == term {
		return old
	}
	next := &lease{term: term, turn: make(chan struct{}, 1), respondedAt: time.Now(), tolerance: adaptiveTimeout{minTimeout: least, maxTimeout: most}}
	if old != nil {
		old.tolerance.mu.Lock()
		next.tolerance.pause, next.tolerance.pausedAt = old.tolerance.pause, old.tolerance.pausedAt
		old.tolerance.mu.Unlock()
	}
	if l.members == nil {
		l.members = map[raft.ServerID]*lease{}
	}
	l.members[id] = next
	return next
}

func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return args.PrevLogEntry == 0 && len(args.Entries) == 0 && args.LeaderCommitIndex == 0
}

// heartbeatInterval is the time between two heartbeats, for a timeout. Raft would send about twice as
// many, at random times. On the ticks of this interval, those of all members and groups go together.
// A longer timeout does not make it longer, since the other members may still have the default.
func heartbeatInterval(timeout time.Duration) time.Duration {
	return min(timeout, defaultHeartbeat) / 3
}

// heartbeat sends a heartbeat to a member when the next one is due, and returns the response. Raft's own lease is
// fixed, but a member with a slow link is allowed a longer, adaptive timeout. While the response is late but within
// that timeout, heartbeat returns a made-up refusal without an error. Raft counts that as contact, so the leader
// stays in office. The next call then sends nothing, and goes on waiting for the same response.
func (t *transport) heartbeat(id raft.ServerID, addr raft.ServerAddress, args raft.AppendEntriesRequest) (raft.AppendEntriesResponse, error) {
	opt := &t.group.opt
	interval := heartbeatInterval(opt.Lease)
	// There is a margin, because by default an interval plus a packet that TCP repeats take just over a lease.
	minTimeout := opt.Lease + 3*interval/2
	l := t.leases.of(id, args.Term, minTimeout, opt.Election)
	l.turn <- struct{}{} // locks l
	defer func() { <-l.turn }()
	if l.pending == nil { // no heartbeat is under way
		pace.Sleep(t.group.ctx, time.Until(pace.NextTick(l.sentAt, interval)))
		l.sentAt = time.Now()
		outcome := make(chan heartbeat, 1)
		l.pending = outcome
		t.leases.calls.Go(func() { // ends with its connection
			var h heartbeat
			h.err = t.appendEntries(id, addr, &args, &h.resp)
			outcome <- h
		})
	}
	// Raft stays in office for a whole lease after each return, so refusals end one lease before the timeout.
	var excused <-chan time.Time // stays nil if no time is left: then only the real outcome ends the wait
	if left := l.tolerance.timeout() - opt.Lease - time.Since(l.respondedAt); left > 0 {
		timer := time.NewTimer(min(left, opt.Lease/4)) // well before raft's lease runs out
		defer timer.Stop()
		excused = timer.C
	}
	select {
	case <-excused:
		return raft.AppendEntriesResponse{Term: args.Term}, nil
	case h := <-l.pending:
		l.pending = nil
		if h.err == nil {
			l.respondedAt = time.Now()
			l.tolerance.noteHeartbeat(args.Term, l.respondedAt)
		} else {
			l.sentAt = time.Time{} // the next one is due at once, because raft pauses after an error
		}
		return h.resp, h.err
	}
}
