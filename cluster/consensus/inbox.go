package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// inbox passes the calls of other members on to raft's main loop.
//
// Raft offers to take heartbeats on the goroutine of their connection, so that they do not wait for
// the disk. But there they change its state and term while its main loop sleeps in the old role. A
// candidate then leads in a term that another member has won, and a leader stamps entries with it
// (hashicorp/raft issue 695). So only the main loop gets heartbeats. The inbox responds by itself to
// those that change nothing.
//
// The leader takes each success as a promise not to elect another for a while; see Group.LastLedAt.
// Raft's election timer may run out before it gets the heartbeat, so the inbox keeps that promise
// itself: it holds back this member's vote.
type inbox struct {
	group    *Group
	calls    chan raft.RPC // the main loop reads it
	accepted chan raft.RPC // a heartbeat that has its response; raft needs it for its election timer
	match    logMatch

	mu         sync.Mutex
	acceptedAt time.Time // of a leader's last call; at first the start, since an earlier process may have had one
}

func newInbox(g *Group) *inbox {
	return &inbox{group: g, calls: make(chan raft.RPC), accepted: make(chan raft.RPC, 1), acceptedAt: time.Now()}
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.inbox.calls }

// SetHeartbeatHandler implements raft.Transport. Raft's handler is never called.
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(t.takeHeartbeat)
}

// takeHeartbeat handles a heartbeat or a probe on the goroutine of its connection. It responds at once to a
// heartbeat of the leader that raft already follows, so that a slow disk does not delay the response. Any
// other heartbeat goes to raft's main loop.
func (t *transport) takeHeartbeat(rpc raft.RPC) {
	g, beat := t.group, rpc.Command.(*raft.AppendEntriesRequest)
	if !g.awaitStart() {
		return
	}
	if beat.Term == probeTerm {
		t.replacement.respond(rpc)
		return
	}
	now := time.Now()
	// The pauses of other terms come from a hung disk: a deposed leader's, or this member's own.
	if beat.Term == g.raft.CurrentTerm() {
		t.tolerance.noteHeartbeat(beat.Term, now)
	}
	t.replacement.noteHeartbeat(beat.Term, string(beat.ID), now)
	if accepted := t.inbox.accept(beat); accepted {
		rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: g.rpcHeader(), Term: beat.Term, LastLog: g.raft.LastIndex(), Success: true}, nil)
		return
	}
	if g.isOvertaken() { // a later term has a leader: tell the watchers now, because raft's main loop may hang
		g.changed.Raise()
	}
	t.inbox.route(rpc)
}

// accept reports whether a heartbeat is from the leader that raft follows already. If so, it notes the time,
// and queues the heartbeat for raft's election timer; the caller responds to it.
func (in *inbox) accept(beat *raft.AppendEntriesRequest) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	_, leader := in.group.raft.LeaderWithID()
	if leader == "" || string(leader) != string(beat.ID) || in.group.raft.CurrentTerm() != beat.Term {
		return false
	}
	in.acceptedAt = time.Now()
	select {
	case in.accepted <- raft.RPC{Command: beat, RespChan: make(chan raft.RPCResponse, 1)}:
	default: // one is waiting already
	}
	return true
}

func (in *inbox) forwardAll(calls <-chan raft.RPC) {
	for {
		select {
		case rpc := <-calls:
			in.route(rpc)
		case <-in.group.ctx.Done():
			return
		}
	}
}

// route passes a call on to raft's main loop, by way of the checks for its kind.
func (in *inbox) route(rpc raft.RPC) {
	switch request := rpc.Command.(type) {
	case *raft.RequestVoteRequest:
		in.forwardVote(rpc, request)
	case *raft.InstallSnapshotRequest:
		in.forwardSnapshot(rpc, request)
	case *raft.AppendEntriesRequest:
		in.noteCall(request.Term)
		if isHeartbeat(request) {
			in.forward(rpc)
			return
		}
		in.forwardEntries(rpc, request)
	default:
		in.forward(rpc)
	}
}

func (in *inbox) forward(rpc raft.RPC) {
	select {
	case in.calls <- rpc:
	case <-in.group.ctx.Done():
	}
}

// exchange passes on a call, and returns the response instead of sending it.
func (in *inbox) exchange(rpc raft.RPC) raft.RPCResponse {
	responses := make(chan raft.RPCResponse, 1)
	rpc.RespChan = responses
	in.forward(rpc)
	select {
	case response := <-responses:
		return response
	case <-in.group.ctx.Done():
		return raft.RPCResponse{Error: raft.ErrRaftShutdown}
	}
}

// forwardVote passes on a request for a vote, and holds the response back if it grants one.
func (in *inbox) forwardVote(rpc raft.RPC, request *raft.RequestVoteRequest) {
	tagCandidate(request)
	response := in.exchange(rpc)
	if vote, ok := response.Response.(*raft.RequestVoteResponse); ok && vote.Granted {
		in.holdVote(request)
	}
	rpc.RespChan <- response
}

// holdVote waits until this member's promise to the last leader has run out. Raft has taken the
// request's term by now, so that leader gets no further promise. An ordinary election does not wait
// here, because raft's timer has waited as long.
func (in *inbox) holdVote(request *raft.RequestVoteRequest) {
	if request.LeadershipTransfer {
		return // the leader has asked for it, or see replacement.outlastLease
	}
	in.group.sleep(min(in.group.opt.Heartbeat, defaultHeartbeat) - time.Since(in.lastAccepted()))
}

// noteCall notes the time of a leader's call, from which this member holds back its vote; see holdVote. A call
// of an older term does not count, because raft will refuse it.
func (in *inbox) noteCall(term uint64) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if term >= in.group.raft.CurrentTerm() {
		in.acceptedAt = time.Now()
	}
}

func (in *inbox) lastAccepted() time.Time {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.acceptedAt
}

// isOvertaken reports whether the leader of a later term has called, and raft's main loop has not got
// to that call. That lasts while the disk hangs.
func (g *Group) isOvertaken() bool {
	return g.transport.replacement.lastHeard().term > g.raft.CurrentTerm()
}

// inOffice reports whether raft leads, and no later leader has called.
func (g *Group) inOffice() bool { return g.raft.State() == raft.Leader && !g.isOvertaken() }
