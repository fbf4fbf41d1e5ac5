package consensus

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// Member is one seat in the group.
type Member struct {
	RaftID string
	Addr   string // internal address, as last recorded; another member may have it by now
	Voter  bool
}

// View shows the nodes that gossip knows. Watch returns them, and a channel that is closed when
// they may have changed.
type View interface {
	Watch() (nodes []cluster.Node, changed <-chan struct{})
}

// Members lists the group as this node knows it, which may include changes not committed yet. It
// is empty before genesis.
func (g *Group) Members() []Member {
	var members []Member
	future := g.raft.GetConfiguration()
	if future.Error() != nil {
		return nil
	}
	for _, s := range future.Configuration().Servers {
		members = append(members, Member{RaftID: string(s.ID), Addr: plainAddress(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.RaftID, b.RaftID) })
	return members
}

// LastIndex is the index of the last entry that this member has, applied or not.
func (g *Group) LastIndex() uint64 { return g.raft.LastIndex() }

// Position is the end of a member's log.
type Position struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// After reports whether p is newer than q, as a voter compares them. A longer log of an earlier term is
// older: its last entries were never committed.
func (p Position) After(q Position) bool {
	return p.Term > q.Term || p.Term == q.Term && p.Index > q.Index
}

// LastPosition returns the end of this member's log, or of its snapshot.
func (g *Group) LastPosition() Position {
	log, snapshot := g.ends()
	if snapshot.Index > log.Index {
		return snapshot
	}
	return log
}

// ends returns the end of the log, and that of the snapshot which raft has taken or restored last. The
// store may have a newer snapshot that could not be restored.
func (g *Group) ends() (log, snapshot Position) {
	stats := g.raft.Stats() // raft publishes the terms nowhere else
	number := func(key string) uint64 { n, _ := strconv.ParseUint(stats[key], 10, 64); return n }
	return Position{number("last_log_term"), number("last_log_index")}, Position{number("last_snapshot_term"), number("last_snapshot_index")}
}

func (g *Group) member(raftID string) (Member, bool) {
	members := g.Members()
	i := slices.IndexFunc(members, func(m Member) bool { return m.RaftID == raftID })
	if i < 0 {
		return Member{}, false
	}
	return members[i], true
}

func (g *Group) otherVoters() []Member {
	return slices.DeleteFunc(g.Members(), func(m Member) bool { return !m.Voter || m.RaftID == g.raftID })
}

// successors lists the other voters, best next leader first: those heard from just now come first,
// then those with the most complete log.
func (g *Group) successors() []Member {
	members := g.otherVoters()
	recent := time.Now().Add(-2 * g.opt.Heartbeat)
	slices.SortStableFunc(members, func(a, b Member) int {
		pa, pb := g.transport.progress.of(a.RaftID), g.transport.progress.of(b.RaftID)
		switch heardA, heardB := pa.contact.After(recent), pb.contact.After(recent); {
		case heardA && !heardB:
			return -1
		case heardB && !heardA:
			return 1
		}
		return cmp.Compare(pb.match, pa.match)
	})
	return members
}

// Admit makes m a voter. It first joins without a vote, so that a member that cannot keep up does
// not cost the majority. It gets its vote once it has everything that was in the log when it
// joined. If the address of a member has changed, Admit updates it. Admit returns when all of this
// is committed; if it fails half way, a retry continues from there. Only the leader can do it.
func (g *Group) Admit(ctx context.Context, m Member) error {
	have, ok := g.member(m.RaftID)
	if ok && have.Voter && have.Addr == m.Addr {
		return nil
	}
	done, err := g.addJoining(m)
	if err != nil {
		return fmt.Errorf("admit %s at %s: %w", m.RaftID, m.Addr, err)
	}
	defer done()
	g.transport.progress.forget(m.RaftID) // it may have lost what it acknowledged in another term
	if ok && have.Addr == m.Addr {        // it lacks only its vote
		return g.promote(ctx, m, g.raft.LastIndex())
	}
	index, err := g.enter(ctx, m)
	if err != nil {
		return fmt.Errorf("admit %s at %s: %w", m.RaftID, m.Addr, err)
	}
	if ok && have.Voter { // it had only another address
		return nil
	}
	return g.promote(ctx, m, index)
}

func (g *Group) promote(ctx context.Context, m Member, index uint64) error {
	if err := g.awaitCaughtUp(ctx, m.RaftID, index); err != nil {
		return fmt.Errorf("wait for %s at %s to catch up: %w", m.RaftID, m.Addr, err)
	}
	return g.addVoter(ctx, m)
}

// Join adds m without a vote, or gives a member its new address. It does not wait for m. Only the
// leader can do it.
func (g *Group) Join(ctx context.Context, m Member) error {
	done, err := g.addJoining(m)
	if err != nil {
		return fmt.Errorf("admit %s at %s: %w", m.RaftID, m.Addr, err)
	}
	defer done()
	if _, err := g.enter(ctx, m); err != nil {
		return fmt.Errorf("admit %s at %s: %w", m.RaftID, m.Addr, err)
	}
	return nil
}

// Promote gives a member its vote if it gets the whole present log within maxLag, and reports
// whether it did. A voter that is further behind would delay commits as soon as another one fails.
func (g *Group) Promote(ctx context.Context, m Member, maxLag time.Duration) (bool, error) {
	short, cancel := context.WithTimeout(ctx, maxLag)
	defer cancel()
	caughtUp := g.awaitCaughtUp(short, m.RaftID, g.raft.LastIndex()) == nil
	if !caughtUp || time.Since(g.transport.progress.of(m.RaftID).contact) > maxLag {
		return false, ctx.Err() // nil if the member is merely too slow
	}
	if err := g.addVoter(ctx, m); err != nil {
		return false, err
	}
	return true, nil
}

// addVoter gives m a vote. Raft allows an address only once, so another member that has it must give it up first.
func (g *Group) addVoter(ctx context.Context, m Member) error {
	if err := g.vacate(ctx, m); err != nil {
		return fmt.Errorf("give %s at %s a vote: %w", m.RaftID, m.Addr, err)
	}
	_, err := g.changeMembership(ctx, func() raft.IndexFuture {
		return g.raft.AddVoter(raft.ServerID(m.RaftID), raft.ServerAddress(m.Addr), 0, queueTimeout)
	})
	if err != nil {
		return fmt.Errorf("give %s at %s a vote: %w", m.RaftID, m.Addr, err)
	}
	return nil
}

// awaitCaughtUp waits until the member has acknowledged the entry at index.
func (g *Group) awaitCaughtUp(ctx context.Context, raftID string, index uint64) error {
	for {
		changed, leadership := g.transport.progress.changed.Wait(), g.changed.Wait()
		if g.transport.progress.of(raftID).match >= index {
			return nil
		}
		if !g.Leading() {
			return g.errNotLeader()
		}
		select {
		case <-changed:
		case <-leadership:
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", volume.ErrUnavailable, ctx.Err())
		}
	}
}

// Remove takes a member out of the group. It is no error if it is not in the group. A master that
// keeps running with the master role is admitted again, so stop it first. Only the leader can do
// it.
func (g *Group) Remove(ctx context.Context, raftID string) error {
	if _, ok := g.member(raftID); !ok && g.Leading() {
		return nil
	}
	_, err := g.changeMembership(ctx, func() raft.IndexFuture {
		return g.raft.RemoveServer(raft.ServerID(raftID), 0, queueTimeout)
	})
	if err != nil {
		return fmt.Errorf("remove %s: %w", raftID, err)
	}
	g.transport.progress.forget(raftID)
	return nil
}

// changeMembership calls start, which submits a change of the members to raft. It waits for the commit, and returns the
// index of the change in the log.
func (g *Group) changeMembership(ctx context.Context, start func() raft.IndexFuture) (uint64, error) {
	if !g.inOffice() {
		return 0, g.errNotLeader()
	}
	future, err := await(g, ctx, start)
	if err != nil {
		return 0, g.proposeError(err)
	}
	return future.Index(), nil
}

// stepKind is the kind of an admission step.
type stepKind int

// The kinds of steps. A refusal is only logged.
const (
	stepAdmit stepKind = iota + 1
	stepRemove
	stepRefuse
)

// step is one membership change, or refusal, for a master that gossip shows.
type step struct {
	Kind   stepKind
	Member Member
	Node   cluster.NodeID
	Reason string
}

// admissions lists what the leader of clusterID should do about the masters that gossip shows, in
// order. It refuses masters that do not know protocol version used, because they could not read
// the log. Masters that are down are left alone: the group shrinks only on request. A master that
// lost its raft directory comes back under a new raft id; replaces says which member it was, and that
// one is removed first. A master that is a member already replaces nobody, whatever its address.
func admissions(clusterID string, used uint8, self string, members []Member, nodes []cluster.Node, replaces func(cluster.Node, Member) bool) []step {
	var steps []step
	alive := make(map[string]bool) // raft ids
	for _, n := range nodes {
		alive[n.RaftID] = alive[n.RaftID] || n.Alive
	}
	for _, n := range nodes {
		isReadyMaster := n.Roles&cluster.RoleMaster != 0 && n.Alive && n.RaftID != "" && n.Internal != ""
		if !isReadyMaster {
			continue
		}
		want := Member{RaftID: n.RaftID, Addr: n.Internal, Voter: true}
		if n.ClusterID != "" && n.ClusterID != clusterID {
			// After a takeover, gossip shows the lost masters at the addresses of the new ones for some seconds.
			if !slices.ContainsFunc(members, func(m Member) bool { return alive[m.RaftID] && hasAddressOf(n, m) }) {
				steps = append(steps, step{Kind: stepRefuse, Member: want, Node: n.ID, Reason: "it belongs to cluster " + n.ClusterID + ", this is " + clusterID})
			}
			continue
		}
		if max(n.Version, 1) < used {
			steps = append(steps, step{Kind: stepRefuse, Member: want, Node: n.ID, Reason: errTooOld(n.Version, used).Error()})
			continue
		}
		if slices.Contains(members, want) {
			continue
		}
		isMember := slices.ContainsFunc(members, func(m Member) bool { return m.RaftID == n.RaftID })
		blocked := false
		for _, m := range members {
			if isMember || !replaces(n, m) {
				continue
			}
			if alive[m.RaftID] || m.RaftID == self {
				blocked = true // n waits until m is known to be dead, or to be another host
				continue
			}
			steps = append(steps, step{Kind: stepRemove, Member: m, Node: n.ID, Reason: "its node has a new raft directory"})
		}
		if !blocked {
			steps = append(steps, step{Kind: stepAdmit, Member: want, Node: n.ID, Reason: "a master of this cluster"})
		}
	}
	return steps
}

func hasAddressOf(n cluster.Node, m Member) bool { return n.Internal == m.Addr }

// admitTimeout bounds the admission of one master, so that one that does not catch up delays the
// others no longer than this.
const admitTimeout = 10 * time.Second

// AdmitLoop admits the masters that view shows, and replaces those that come back with a new raft
// directory, until ctx ends. The leader calls it in the context of its term; clusterID must be
// known by then.
func (g *Group) AdmitLoop(ctx context.Context, clusterID string, view View) {
	logged := make(map[cluster.NodeID]string)
	logOnce := func(msg string, s step, err error) {
		text := fmt.Sprint(msg, s.Member, s.Reason, err)
		if logged[s.Node] != text {
			logged[s.Node] = text
			g.log.Warn(msg, "node", s.Node, "peer", s.Member.Addr, "reason", s.Reason, "err", err)
		}
	}
	for {
		nodes, changed := view.Watch()
		members := g.Members()
		failed := make(map[cluster.NodeID]bool)
		for _, s := range admissions(clusterID, g.opt.Machine.Version(), g.raftID, members, nodes, g.opt.Replaces) {
			if failed[s.Node] {
				continue // if it were admitted now, its old seat would never be removed
			}
			if s.Kind == stepRefuse {
				logOnce("a master is not admitted", s, nil)
				continue
			}
			if err := g.admissionStep(ctx, s); err != nil {
				if ctx.Err() != nil {
					return
				}
				failed[s.Node] = true
				logOnce("a master could not be admitted yet", s, err)
			}
		}
		select {
		case <-changed:
		case <-pace.AfterTick(time.Second):
		case <-ctx.Done():
			return
		}
	}
}

// admissionStep admits or removes the member of s, within admitTimeout.
func (g *Group) admissionStep(ctx context.Context, s step) error {
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	if s.Kind == stepRemove {
		if err := g.Remove(ctx, s.Member.RaftID); err != nil {
			return err
		}
		g.log.Info("master removed", "node", s.Node, "peer", s.Member.Addr, "reason", s.Reason)
		return nil
	}
	if err := g.Admit(ctx, s.Member); err != nil {
		return err
	}
	g.log.Info("master admitted", "node", s.Node, "peer", s.Member.Addr)
	return nil
}
