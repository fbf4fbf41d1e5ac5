package consensus

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"weedd/cluster"
	"weedd/volume/base/pace"
)

// probeTerm marks a heartbeat as a probe. Nobody leads in that term, so an older
// build refuses the probe, which reads as "no complaint".
const probeTerm = 1

// replacement lets the followers replace a leader whose network is poor. Raft keeps a leader for as
// long as some heartbeats arrive, though each commit may take seconds. If that leader does step
// down, it usually wins again, because its log is the longest.
//
// After a late heartbeat a follower begins a trial, in which it probes the other voters. It
// complains if the leader stays late while a majority without the leader responds promptly. Once
// such a majority complains, its member with the longest log calls an election. So nothing changes
// if all links are slow, or all hosts stall, or only one follower has trouble. No step needs the
// leader, and raft decides the election as always.
type replacement struct {
	group   *Group
	wasLate cluster.Signal

	mu        sync.Mutex
	heard     heardLeader
	complaint complaint
	triedAt   time.Time // when the last trial began

	// Only run uses these.
	calls    sync.WaitGroup // probes; they end with their connections
	calledAt time.Time      // when this member last had an election called
	cooldown time.Duration  // from then until its next trial
}

// heardLeader is the last heartbeat.
type heardLeader struct {
	term   uint64
	raftID string
	at     time.Time
}

// complaint is about the leader of a term.
type complaint struct {
	term  uint64
	until time.Time
}

// probeResult is what a follower has responded.
type probeResult struct {
	Member
	at        time.Time // zero if the call has failed
	complains bool
	term      uint64 // of the complaint
	lastIndex uint64
}

// noteHeartbeat notes a heartbeat of a leader, and signals if it is late: if the pause before it was longer than
// two thirds of the timeout. By default that is 200 ms, which is when TCP repeats a lost packet, and twice
// the usual pause.
func (r *replacement) noteHeartbeat(term uint64, raftID string, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if term < r.heard.term {
		return
	}
	if raftID == r.heard.raftID && now.Sub(r.heard.at) > 2*r.group.opt.Heartbeat/3 {
		r.wasLate.Raise()
	}
	r.heard = heardLeader{term, raftID, now}
}

func (r *replacement) lastHeard() heardLeader {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.heard
}

// respond answers the probe by which another follower tests whether the leader should be replaced. Success in the
// response means that this member finds the leader late too. The probe also starts such a trial here, unless one has
// just begun: otherwise two members would keep each other's trials going.
func (r *replacement) respond(rpc raft.RPC) {
	r.mu.Lock()
	c := r.complaint
	if time.Since(r.triedAt) > 2*r.trialTime() {
		r.wasLate.Raise()
	}
	r.mu.Unlock()
	resp := &raft.AppendEntriesResponse{Term: c.term}
	if time.Now().Before(c.until) && r.canElect(c.term) {
		resp.Success, resp.LastLog = true, r.group.raft.LastIndex()
	}
	rpc.Respond(resp, nil)
}

// canElect reports whether this member still follows in that term, and can store a vote.
func (r *replacement) canElect(term uint64) bool {
	g := r.group
	return g.raft.State() == raft.Follower && g.raft.CurrentTerm() == term && !g.stores.diskFull() && g.stores.writePendingFor() < g.opt.Heartbeat
}

// run tests after each late heartbeat whether the leader should be replaced, until the Group closes. After it has
// called an election, it lets a cooldown pass first.
func (r *replacement) run() {
	defer r.calls.Wait()
	for r.group.sleep(time.Until(r.calledAt.Add(r.cooldown))) {
		select {
		case <-r.wasLate.Wait():
			r.mu.Lock()
			r.triedAt = time.Now()
			r.mu.Unlock()
			r.holdTrial()
		case <-r.group.ctx.Done():
		}
	}
}

func (r *replacement) trialTime() time.Duration { return 10 * r.group.opt.Heartbeat }

// holdTrial finds out whether the leader's network is so poor that it should be replaced. For some seconds it probes
// the leader and, in rounds, the other followers. A follower that responds late drops out. Once the leader has
// proved late, this member complains, which the others learn from their own probes. If a majority complains, one of
// them calls an election. The trial ends early if the prompt followers are no majority with this member, or the
// leader changes.
func (r *replacement) holdTrial() {
	g := r.group
	leader, known := g.member(r.lastHeard().raftID)
	self, _ := g.member(g.raftID)
	voters := slices.DeleteFunc(g.Members(), func(m Member) bool { return !m.Voter })
	if !known || !self.Voter || len(voters) < 3 || g.Leading() { // of two voters, no majority lacks the leader
		return
	}
	othersNeeded := len(voters) / 2 // for a majority with this member
	prompt := slices.DeleteFunc(voters, func(m Member) bool { return m == self || m == leader })
	ctx, cancel := context.WithTimeout(g.ctx, r.trialTime())
	defer cancel()
	var leaderIsLate atomic.Bool
	r.calls.Go(func() { leaderIsLate.Store(r.awaitLateness(ctx, leader)) })
	for ctx.Err() == nil {
		results := r.probe(prompt)
		heard := r.lastHeard() // read anew, because the same leader may have won a later term
		if len(results) < othersNeeded || heard.raftID != leader.RaftID || g.Leading() {
			return
		}
		prompt = nil
		for _, p := range results {
			prompt = append(prompt, p.Member)
		}
		if !leaderIsLate.Load() {
			continue
		}
		r.complain(heard.term)
		complaining := slices.DeleteFunc(results, func(p probeResult) bool { return !p.complains || p.term != heard.term })
		if len(complaining) < othersNeeded || !r.canElect(heard.term) {
			continue
		}
		if called := r.callElection(complaining); called { // else that falls to another member
			return
		}
	}
}

// awaitLateness probes the leader again and again. It returns true once the late responses have added up to
// three heartbeat timeouts, and false if ctx ends first. A response is late after half a timeout. A follower
// must respond within a third, so equally slow links cause no election.
func (r *replacement) awaitLateness(ctx context.Context, leader Member) bool {
	heartbeat := r.group.opt.Heartbeat
	for total := time.Duration(0); total < 3*heartbeat; {
		began, done := time.Now(), make(chan probeResult, 1)
		r.calls.Go(func() { done <- r.call(leader) })
		select {
		case <-done:
		case <-time.After(heartbeat):
		case <-ctx.Done():
			return false
		}
		if took := time.Since(began); took > heartbeat/2 {
			total += min(took, heartbeat)
			continue
		}
		if open := r.group.sleep(heartbeat / 6); !open || ctx.Err() != nil {
			return false
		}
	}
	return true
}

// probe calls the members after a short pause, and returns the responses that were prompt. The
// pause counts too, so that a stall of this member spoils the round.
func (r *replacement) probe(members []Member) (prompt []probeResult) {
	heartbeat := r.group.opt.Heartbeat
	due := time.Now().Add(heartbeat / 2)
	if !r.group.sleep(heartbeat / 6) {
		return nil
	}
	results := make(chan probeResult, len(members))
	for _, m := range members {
		r.calls.Go(func() { results <- r.call(m) })
	}
	timeout := time.NewTimer(time.Until(due))
	defer timeout.Stop()
	for range members {
		select {
		case p := <-results:
			if failed := p.at.IsZero(); !failed && p.at.Before(due) {
				prompt = append(prompt, p)
			}
		case <-timeout.C:
			return prompt
		}
	}
	return prompt
}

// call sends one probe to m. The result is the zero value if the call fails.
func (r *replacement) call(m Member) probeResult {
	id, header := raft.ServerID(m.RaftID), r.group.rpcHeader()
	var resp raft.AppendEntriesResponse
	req := &raft.AppendEntriesRequest{RPCHeader: header, Term: probeTerm}
	if err := r.group.transport.NetworkTransport.AppendEntries(id, target(id, raft.ServerAddress(m.Addr)), req, &resp); err != nil {
		return probeResult{}
	}
	return probeResult{m, time.Now(), resp.Success, resp.Term, resp.LastLog}
}

// complain makes this member say, for the next two heartbeat timeouts, that the leader of term is late.
func (r *replacement) complain(term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.complaint = complaint{term, time.Now().Add(2 * r.group.opt.Heartbeat)}
}

// callElection tells the complaining member with the longest log to stand for election at once. All who
// complain call it, but only the one with the second longest log acts, so that it happens once. It reports
// whether this member is that one.
func (r *replacement) callElection(others []probeResult) bool {
	g := r.group
	all := append(others, probeResult{RaftID: g.raftID, lastIndex: g.raft.LastIndex()})
	slices.SortFunc(all, func(a, b probeResult) int {
		return cmp.Or(cmp.Compare(b.lastIndex, a.lastIndex), cmp.Compare(a.RaftID, b.RaftID))
	})
	if all[1].RaftID != g.raftID {
		return false
	}
	// The cooldown doubles, in case the load makes each leader late.
	if time.Since(r.calledAt) > 2*g.opt.SilentCooldown {
		r.cooldown = 0
	}
	r.calledAt, r.cooldown = time.Now(), pace.NextPause(r.cooldown, g.opt.Election, g.opt.SilentCooldown)
	next := all[0]
	if err := g.transport.tellToStand(next.Member); err == nil {
		g.log.Info("the leader responds late, while the other masters reach each other well: they elect another", "next", next.Addr)
	}
	return true
}

// outlastLease delays the work of a new leader that may have won its term by a replacement. Such an election
// does not wait for the last leader's lease, and that leader counts on it; see Group.LastLedAt. So this member
// waits as long as an ordinary election would have. It returns false if ctx ends or the Group closes meanwhile.
func (r *replacement) outlastLease(ctx context.Context, term uint64) bool {
	r.mu.Lock()
	complainedInLastTerm := r.complaint.term != 0 && r.complaint.term+1 == term
	r.mu.Unlock()
	if !complainedInLastTerm {
		return true
	}
	open := r.group.sleep(r.group.opt.Heartbeat)
	return open && ctx.Err() == nil
}
