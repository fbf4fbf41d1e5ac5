// Package metagroup runs the metadata on the masters' second raft group. A Member is one master's
// seat. While it leads, it packs the waiting commands into entries, confirms reads, and sets the
// store's time. A Client is the metadata.Store of a master: it finds the leader, and repeats a
// request until that has responded.
//
// The package does not decide who is a member, nor when a store is open. Its caller does.
//
// Goroutines: a Member has one that follows the leader, and one that closes its group. A
// term adds its writers, one that polls the hosts, and one that leaves a full disk. A Client has none.
package metagroup

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/clock"
	"weedd/cluster/consensus"
	"weedd/daemon/s3/access/requestlimit"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metadb"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// commitNotice is how soon after its last entry a leader tells the followers that it is committed.
// Only local snapshots wait for that.
const commitNotice = 500 * time.Millisecond

// Options configure a Member. All but UsesVersion, NearlyFull and MastersOnHost are needed.
type Options struct {
	Dir      string
	Founding Founding
	// Raft says how members reach each other. Open sets Dir, Machine, ClusterID, OnStuck, Log and
	// what keeps an idle group quiet.
	Raft    consensus.Options
	Peers   *PeerClient
	Clock   *clock.Clock
	Metrics *Metrics
	Log     *slog.Logger
	// UsesVersion reports whether the catalog has recorded a protocol version, so that all masters know it.
	UsesVersion func(uint8) bool
	// NearlyFull replaces metadb.DB.NearlyFull, for tests.
	NearlyFull func() bool
	// MastersOnHost is how many masters share the memory that the caches of one usually have.
	MastersOnHost int
}

// Snapshot is one state of the rows.
type Snapshot interface {
	metadata.Reader
	Close() error
}

// Member is this master's seat in the group of the metadata. It is safe for concurrent use.
type Member struct {
	opt    Options
	db     *metadb.DB
	group  *consensus.Group
	leader atomic.Pointer[leader]

	term        atomic.Pointer[term] // nil unless this member leads, and has passed its barrier
	bell        metadata.Bell
	termChanged cluster.Signal

	ctx      context.Context // ends with Close, or with a failure
	cancel   context.CancelFunc
	running  sync.WaitGroup
	closeErr error // set before running is done

	failure context.Context // ends with the first failure, which is its cause
	fail    context.CancelCauseFunc
}

// leader is who leads, as far as a member knows. Its fields never change.
type leader struct {
	ctx  context.Context // ends when the member knows better
	peer Peer            // zero for none
	self bool
	lost Peer // the leader before

	queries *batcher // nil unless another master leads
}

// noLeader is what a master without a member knows.
var noLeader = leader{ctx: context.Background()}

func (l *leader) isKnown() bool { return l.peer.Internal != "" }

// Open starts the member whose state is in o.Dir. A member without state does nothing until it is
// bootstrapped or admitted; see Group.
func Open(o Options) (_ *Member, err error) {
	m := &Member{opt: o}
	m.failure, m.fail = context.WithCancelCause(context.Background())
	m.leader.Store(&noLeader)
	raft := o.Raft
	raft.Dir, raft.Log, raft.OnStuck = o.Dir, o.Log, m.fail
	raft.ClusterID = func() string { return fmt.Sprintf("%s-%d", o.Founding.Store, o.Founding.Number) }
	raft.CommitEvery = commitNotice
	if m.db, m.group, err = metadb.Open(raft, metadb.UsualCaches/max(o.MastersOnHost, 1)); err != nil {
		return nil, err
	}
	if o.NearlyFull == nil {
		m.opt.NearlyFull = m.db.NearlyFull
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.running.Go(m.followLeader)
	m.running.Go(func() { m.group.LeadConfirmed(m.ctx, m.runTerm) })
	m.running.Go(m.closeGroup)
	return m, nil
}

// Group is for changes of membership, and for status. The Member closes it.
func (m *Member) Group() *consensus.Group { return m.group }

// DB is for status. Its rows may be out of date; see Client.Snapshot.
func (m *Member) DB() *metadb.DB { return m.db }

// FeedChanged is metadata.Bell.Changed for the entries that this member commits as the leader.
func (m *Member) FeedChanged(target string) <-chan struct{} { return m.bell.Changed(target) }

// NearlyFull reports whether this member's disk should take no more metadata.
func (m *Member) NearlyFull() bool { return m.opt.NearlyFull() }

// SmallestDisk returns the size of the smallest disk that a voter has reported. It is 0 unless this member leads.
func (m *Member) SmallestDisk() uint64 {
	if t := m.term.Load(); t != nil {
		return t.hosts.smallestDisk()
	}
	return 0
}

// RefusesData reports whether this member leads, and refuses new objects because the members' disks are full.
func (m *Member) RefusesData() bool {
	t := m.term.Load()
	return t != nil && t.hosts.spaceError() != nil
}

// Failed returns a channel that is closed when the member stops by itself, because its disk fails
// or hangs, or because it cannot apply an entry. Nothing else stops with it (rule N11). The caller
// closes it, and may open it again.
func (m *Member) Failed() <-chan struct{} { return m.failure.Done() }

// Err says why the member has failed. It is nil if it has not.
func (m *Member) Err() error { return context.Cause(m.failure) }

// closeGroup waits for Close or for a failure, and then stops the member.
func (m *Member) closeGroup() {
	select {
	case <-m.db.Failed():
		m.fail(m.db.Err())
	case <-m.Failed():
	case <-m.ctx.Done():
	}
	m.cancel()
	m.closeErr = m.group.Close()
}

// HandOver lets another member lead, before a planned stop. Requests that arrive meanwhile wait
// for that one. A member that does not lead, or that is the only voter, does nothing.
func (m *Member) HandOver(ctx context.Context) error {
	if len(m.voters()) < 2 {
		return nil
	}
	return m.group.TransferLeadership(ctx)
}

// Close stops the member. Closing twice is fine.
func (m *Member) Close() error {
	m.cancel()
	m.running.Wait()
	return m.closeErr
}

// followLeader keeps m.leader up to date until the member stops. When the leader changes, it cancels
// the context of the old value, which wakes the requests that wait for that leader.
func (m *Member) followLeader() {
	cancelOld := func() {}
	defer func() {
		m.leader.Store(&noLeader)
		cancelOld()
	}()
	for first := true; ; first = false {
		changed := m.group.LeaderChanged()
		next, old := m.lookUpLeader(), m.leader.Load()
		if first || next.peer != old.peer || next.self != old.self {
			ctx, cancel := context.WithCancel(context.Background())
			next.ctx, next.lost = ctx, old.peer
			m.leader.Store(&next)
			cancelOld()
			cancelOld = cancel
		}
		select {
		case <-changed:
		case <-m.ctx.Done():
			return
		}
	}
}

// lookUpLeader returns the leader that raft knows now, or the zero value. A remote one gets a batcher for the queries
// to it.
func (m *Member) lookUpLeader() leader {
	addr, id, ok := m.group.Leader()
	if !ok {
		return leader{}
	}
	l := leader{peer: m.peerOf(id, addr), self: id == m.group.RaftID()}
	if !l.self {
		l.queries = new(batcher)
	}
	return l
}

// peerOf returns how to call the member with this raft id. It prefers the member's present address to
// the one in raft's configuration.
func (m *Member) peerOf(raftID, addr string) Peer {
	p, raft := Peer{Internal: addr}, &m.opt.Raft
	if raft.NodeID != nil {
		p.Node = raft.NodeID(raftID, addr)
	}
	if raft.Resolve != nil {
		if now, ok := raft.Resolve(raftID); ok {
			p.Internal = now
		}
	}
	return p
}

// voters returns the members that have a vote, each with the way to ask about its host.
func (m *Member) voters() (voters []voter) {
	for _, s := range m.group.Members() {
		switch peer := m.peerOf(s.RaftID, s.Addr); {
		case !s.Voter:
		case s.RaftID == m.group.RaftID():
			voters = append(voters, voter{addr: s.Addr, self: true, health: m.health})
		default:
			voters = append(voters, voter{addr: s.Addr, health: func(ctx context.Context) (Health, error) {
				return m.opt.Peers.Health(ctx, peer, m.opt.Founding)
			}})
		}
	}
	return voters
}

func (m *Member) health(ctx context.Context) (Health, error) {
	return interruptible(ctx, func() (Health, error) {
		return Health{Full: m.opt.NearlyFull(), Disk: m.db.DiskSize(), Clock: m.opt.Clock.Host().Round(0)}, nil
	})
}

// runTerm does the leader's work for one term, and offers that term to requests until it ends.
func (m *Member) runTerm(ctx context.Context, lead *consensus.Leadership) {
	t := &term{ctx: ctx, founding: m.opt.Founding, lead: lead, log: m.group, db: m.db, clock: m.opt.Clock, metrics: m.opt.Metrics, hosts: newHosts(m.voters), bell: &m.bell}
	t.limiter, t.uses = requestlimit.New(t.ask), t.newRecorder(m.opt.UsesVersion)
	m.setTerm(t)
	defer m.setTerm(nil)
	t.run()
}

func (m *Member) setTerm(t *term) {
	m.term.Store(t)
	m.termChanged.Raise()
}

// awaitTerm returns the term in which this member leads, or nil once ctx ends or the member stops.
func (m *Member) awaitTerm(ctx context.Context) *term {
	for ctx.Err() == nil {
		changed := m.termChanged.Wait()
		if t := m.term.Load(); t != nil && t.ctx.Err() == nil {
			return t
		}
		select {
		case <-changed:
		case <-ctx.Done():
		case <-m.ctx.Done():
			return nil
		}
	}
	return nil
}

// Lead calls f in each term in which this member leads, as consensus.Group.Lead does. The store
// that f gets makes one attempt, in that term only. It works before the store is open.
func (m *Member) Lead(ctx context.Context, f func(context.Context, metadata.Store)) {
	for t := m.awaitTerm(ctx); t != nil; t = m.awaitTerm(ctx) {
		both, cancel := context.WithCancel(t.ctx)
		stop := context.AfterFunc(ctx, cancel)
		f(both, t)
		<-both.Done() // if f returns early, it is not called again in the same term
		stop()
		cancel()
	}
}

// serve serves a request as the leader. A member that was just elected passes its barrier first.
func (m *Member) serve(ctx context.Context, req Request) (Response, error) {
	t := m.awaitTerm(ctx)
	if t == nil {
		return Response{}, errNotReady
	}
	return t.serve(ctx, req)
}

// serveBatch is serve for queries that share a confirmation.
func (m *Member) serveBatch(ctx context.Context, b Batch) ([]Response, error) {
	t := m.awaitTerm(ctx)
	if t == nil {
		return nil, errNotReady
	}
	return t.serveBatch(ctx, b.Queries, consensus.Witness{RaftID: b.RaftID, Term: b.Term})
}

// snapshotAt waits until this member has applied the entry at index, and returns a snapshot of its rows.
func (m *Member) snapshotAt(ctx context.Context, index uint64) (Snapshot, error) {
	for pause := minPause; m.db.Index() < index; pause = pace.NextPause(pause, minPause, maxPause) {
		if !pace.Sleep(ctx, pause) || m.ctx.Err() != nil {
			return nil, fmt.Errorf("%w: this master's copy of S3's metadata is behind: it has entry %d of %d; try again, or ask another master", volume.ErrUnavailable, m.db.Index(), index)
		}
	}
	s, err := m.db.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("%w: read S3's metadata: %w", volume.ErrUnavailable, err)
	}
	return s, nil
}

// interruptible runs f in a goroutine and returns its result, or an error as soon as ctx ends. So a
// disk that hangs holds up no caller.
func interruptible[T any](ctx context.Context, f func() (T, error)) (result T, err error) {
	var value T
	done := make(chan error, 1)
	go func() {
		var err error
		value, err = f()
		done <- err
	}()
	select {
	case err := <-done:
		return value, err
	case <-ctx.Done():
		return result, fmt.Errorf("%w: the leader's disk has not responded: %w", volume.ErrUnavailable, ctx.Err())
	}
}
