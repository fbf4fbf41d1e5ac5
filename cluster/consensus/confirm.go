package consensus

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// Leadership is one term of this node as the leader, after its barrier. It confirms reads without
// a write to any disk, and without a clock.
//
// Each read draws a ticket. A call to a member carries the last ticket drawn before it began. A
// ticket is confirmed once a majority of the voters has accepted this term in calls that carry it,
// or a later one. Then no later leader was elected before the ticket was drawn:
//
//   - A member stores a later term before it votes in it, and refuses this term from then on. A
//     member that has lost its disk has another raft id, and refuses the connection (see stream).
//   - The voters are read after the ticket was drawn. The barrier has committed an entry of this
//     term, and raft changes one member at a time. So the next leader is elected by these voters,
//     or by a set that differs in one member, and any two such majorities overlap.
//   - This node counts itself only while it is a voter, and only while the term holds.
//
// Raft's own calls count too. VerifyLeader does not: see Group.Confirm.
type Leadership struct {
	group *Group
	term  uint64
	ctx   context.Context // ends with the term

	mu        sync.Mutex
	drawn     uint64            // the last ticket
	confirmed uint64            // all tickets up to this one
	accepted  map[string]uint64 // by raft id: the last ticket in a call that it has accepted
	calling   map[string]bool   // by raft id: callMember runs for it
	advanced  cluster.Signal    // confirmed has risen
}

// LeadConfirmed calls f in each term in which this node leads, once the commands of earlier terms are applied. With the
// Leadership, f can confirm before a read that this node still leads. Only one call may run at a time.
func (g *Group) LeadConfirmed(ctx context.Context, f func(context.Context, *Leadership)) {
	g.lead(ctx, func(ctx context.Context) {
		term, ok := g.passBarrier(ctx)
		if !ok {
			return
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		l := &Leadership{group: g, term: term, ctx: ctx, accepted: map[string]uint64{}, calling: map[string]bool{}}
		g.transport.leadership.Store(l)
		defer g.transport.leadership.Store(nil)
		f(ctx, l)
	})
}

// passBarrier commits and applies an empty entry, and returns the term in which that happened. Everything that
// earlier leaders have committed is applied by then. It tries until ctx ends, because a barrier also fails
// during a hand-over that comes to nothing.
func (g *Group) passBarrier(ctx context.Context) (term uint64, ok bool) {
	for {
		term = g.raft.CurrentTerm()
		_, err := await(g, ctx, func() raft.Future { return g.raft.Barrier(0) })
		if err == nil && g.raft.CurrentTerm() == term {
			return term, true
		}
		if !pace.Sleep(ctx, g.opt.Heartbeat/3) {
			return 0, false
		}
	}
}

// Check returns a *cluster.NotLeaderError if the term is over, as far as this node knows. If it
// returns nil, the Machine has applied no entry of a later leader.
func (l *Leadership) Check() error {
	g := l.group
	if l.ctx.Err() != nil || !g.inOffice() || g.raft.CurrentTerm() != l.term {
		return g.errNotLeader()
	}
	return nil
}

// Confirm returns nil once a majority has accepted this term in calls that began after Confirm
// did. The Machine then has every command for which Propose had returned, on any member. All
// callers that wait at one time share their calls.
func (l *Leadership) Confirm(ctx context.Context) error {
	ticket := l.draw()
	for {
		advanced := l.advanced.Wait()
		if l.isConfirmed(ticket) {
			return l.Check()
		}
		select {
		case <-advanced:
		case <-l.ctx.Done():
			return l.Check()
		case <-ctx.Done():
			return fmt.Errorf("%w: no majority has confirmed the leader: %w", volume.ErrUnavailable, ctx.Err())
		}
	}
}

// draw returns the next ticket, a number that stands for a read that waits for confirmation. It starts
// heartbeats to each other voter that is not being called already.
func (l *Leadership) draw() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drawn++
	voters := l.voters()
	for _, s := range voters {
		if id := string(s.ID); id != l.group.raftID && !l.calling[id] {
			l.calling[id] = l.group.transport.calls.start(func() { l.callMember(s) })
		}
	}
	l.countLocked(voters) // a sole voter confirms the ticket at once
	return l.drawn
}

func (l *Leadership) voters() []raft.Server {
	all := l.group.raft.GetConfiguration().Configuration().Servers // never fails, and never waits
	return slices.DeleteFunc(slices.Clone(all), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

func (l *Leadership) isConfirmed(ticket uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.confirmed >= ticket
}

// callMember sends heartbeats to a member, one at a time, while reads wait for it to confirm this leader.
// appendEntries records the responses. After a failure it pauses before it ends, so that the next read does not
// start new calls at once.
func (l *Leadership) callMember(s raft.Server) {
	g := l.group
	header := g.rpcHeader()
	for l.needsCall(string(s.ID)) {
		var resp raft.AppendEntriesResponse
		err := g.transport.appendEntries(s.ID, s.Address, &raft.AppendEntriesRequest{RPCHeader: header, Term: l.term}, &resp)
		if err != nil || resp.Term != l.term {
			pace.Sleep(l.ctx, g.opt.Heartbeat) // raft's own heartbeats go on meanwhile
			l.endCalls(string(s.ID))
			return
		}
	}
}

// needsCall reports whether an unconfirmed ticket still waits for a member. If not, it notes that the calls to
// that member have ended, so that the next draw starts them again. It also returns false once the term is
// over, or this leader has stopped its heartbeats.
func (l *Leadership) needsCall(raftID string) bool {
	leads := l.Check() == nil && !l.group.transport.silent.Load()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calling[raftID] = leads && max(l.confirmed, l.accepted[raftID]) < l.drawn
	return l.calling[raftID]
}

func (l *Leadership) endCalls(raftID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.calling, raftID)
}

// ticketFor returns the ticket that a call to a member carries if it begins now. It returns 0 if no ticket
// waits for confirmation, or the call is of another term. l may be nil.
func (l *Leadership) ticketFor(term uint64) uint64 {
	if l == nil || l.term != term {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.confirmed == l.drawn {
		return 0
	}
	return l.drawn
}

// noteAccepted records that a member has accepted this term in a call with that ticket.
func (l *Leadership) noteAccepted(raftID string, ticket uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.accepted[raftID] = max(l.accepted[raftID], ticket)
	if ticket > l.confirmed {
		l.countLocked(l.voters())
	}
}

// countLocked finds the newest ticket that a majority of the voters has accepted, and wakes the reads up to it. Each
// read that waits to have this leader confirmed has a ticket, numbered in the order of arrival.
func (l *Leadership) countLocked(voters []raft.Server) {
	if len(voters) == 0 {
		return
	}
	tickets := make([]uint64, len(voters))
	for i, s := range voters {
		tickets[i] = l.accepted[string(s.ID)]
		if string(s.ID) == l.group.raftID {
			tickets[i] = l.drawn
		}
	}
	slices.Sort(tickets)
	reached := tickets[(len(tickets)-1)/2] // a majority has accepted this ticket or a later one
	if reached > l.confirmed {
		l.confirmed = reached
		l.advanced.Raise()
	}
}

// tasks are goroutines that anybody may start until they are stopped.
type tasks struct {
	mu      sync.Mutex
	stopped bool
	running sync.WaitGroup
}

// start runs f in a goroutine and returns true, unless the tasks were stopped.
func (t *tasks) start(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.stopped {
		t.running.Go(f)
	}
	return !t.stopped
}

// stop waits for all that were started.
func (t *tasks) stop() {
	t.mu.Lock()
	t.stopped = true
	t.mu.Unlock()
	t.running.Wait()
}
