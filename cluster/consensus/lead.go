package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
)

// queueTimeout is how long a proposal waits in raft's queue, at most.
const queueTimeout = 5 * time.Second

// term is one term of this node as the leader.
type term struct {
	ctx     context.Context
	cancel  context.CancelFunc
	newest  uint8        // the highest version proposed, applied or not
	joining []Member     // being admitted: they will get the whole log
	waiting atomic.Int32 // requests that raft has not finished
	leaving atomic.Int32 // hand-overs under way; new requests are refused meanwhile
}

// trackLeadership keeps the current term and the known leader up to date by raft's events,
// until the Group closes. Raft blocks while nobody reads notify, so this loop does nothing slow.
func (g *Group) trackLeadership(notify <-chan bool) {
	observed := make(chan raft.Observation, 16)
	observer := raft.NewObserver(observed, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	g.raft.RegisterObserver(observer)
	defer g.raft.DeregisterObserver(observer)
	defer g.setTerm(false)
	var last raft.ServerID // the last known leader
	var won uint64         // the last term that is known to have had a leader
	for {
		select {
		case leading := <-notify:
			g.setTerm(leading)
		case <-observed:
		case <-g.ctx.Done():
			return
		}
		if addr, id := g.raft.LeaderWithID(); id != "" && id != last {
			last = id
			g.log.Info("masters have a leader", "raft", string(id), "addr", string(addr), "self", string(id) == g.raftID)
		}
		if _, _, known := g.Leader(); known {
			if term := g.raft.CurrentTerm(); term != won {
				if won != 0 { // the first election is no change
					g.metrics.elections.Inc()
				}
				won = term
			}
		}
		g.changed.Raise()
	}
}

// setTerm ends the current term, if there is one, and begins the next if leading. Two events in a
// row with leading set are two terms.
func (g *Group) setTerm(leading bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.term != nil {
		g.term.cancel()
		g.term = nil
	}
	if leading && g.ctx.Err() == nil {
		t := new(term)
		t.ctx, t.cancel = context.WithCancel(g.ctx)
		g.term = t
	}
}

func (g *Group) currentTerm() *term {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.term
}

// Lead calls f each time this node is elected, as soon as everything committed before is applied.
// The context of f ends with the term, or as soon as a later leader calls, and f has returned before it is
// called again. Lead returns when ctx ends or the Group closes, and f has returned.
func (g *Group) Lead(ctx context.Context, f func(context.Context)) {
	g.lead(ctx, func(ctx context.Context) {
		var watcher sync.WaitGroup
		defer watcher.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		watcher.Go(func() {
			g.awaitOvertaken(ctx)
			cancel()
		})
		term, ok := g.passBarrier(ctx)
		if !ok {
			return
		}
		if stillLeads := g.transport.replacement.outlastLease(ctx, term); stillLeads {
			f(ctx)
		}
	})
}

// awaitOvertaken returns once a later leader has called, or ctx ends. Raft itself cannot end a term while the disk hangs.
func (g *Group) awaitOvertaken(ctx context.Context) {
	for {
		changed := g.changed.Wait()
		if g.isOvertaken() {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// lead calls f once in each term in which this node leads, until ctx ends or the Group closes.
// The context of f ends with the term.
func (g *Group) lead(ctx context.Context, f func(context.Context)) {
	var last *term
	for {
		changed := g.changed.Wait()
		if t := g.currentTerm(); t != nil && t != last {
			last = t
			termCtx, cancel := context.WithCancel(t.ctx)
			stop := context.AfterFunc(ctx, cancel) // so termCtx also ends with ctx
			f(termCtx)
			stop()
			cancel()
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		case <-g.ctx.Done():
			return
		}
	}
}

// await calls start, which submits a request to raft, and waits for the result. It stops waiting when ctx ends
// or the Group closes, though raft may still finish the request. The request counts as waiting for the
// watchdog, and is refused during a hand-over.
func await[F raft.Future](g *Group, ctx context.Context, start func() F) (future F, err error) {
	if err := g.beginProposal(); err != nil {
		return future, err
	}
	type answer struct {
		future F
		err    error
	}
	done := make(chan answer, 1)
	go func() {
		defer g.pending.Done()
		if t := g.currentTerm(); t != nil {
			t.waiting.Add(1)
			defer t.waiting.Add(-1)
			if handingOver := t.leaving.Load() > 0; handingOver {
				done <- answer{err: raft.ErrLeadershipTransferInProgress}
				return
			}
		}
		f := start()
		done <- answer{f, f.Error()}
	}()
	select {
	case a := <-done:
		return a.future, a.err
	case <-ctx.Done():
		return future, ctx.Err()
	case <-g.ctx.Done():
		return future, raft.ErrRaftShutdown
	}
}

// idleWriteInterval is how soon the members of an idle group notice that their disks refuse writes.
// Otherwise the disks of a majority could fail one by one, and the next failover would show it.
const idleWriteInterval = 15 * time.Minute

// runWatchdog notices that this leader's disk hangs, which raft does not: it keeps sending heartbeats, and can
// neither hand over nor step down. The watchdog commits an empty command while a request waits or the disk is in doubt, and otherwise once
// per idleWriteInterval. If that is slow, commitNoop stops the heartbeats, so that the others elect another leader.
// If it times out, and neither the followers' disks nor a long replay of the log explain that, the watchdog calls
// OnStuck and ends. Otherwise it runs until ctx ends with the term.
func (g *Group) runWatchdog(ctx context.Context) {
	wroteAt := time.Now()
	for {
		appliedBefore := g.Applied()
		// A member that has got a snapshot, or has come back, also needs a command: only that raises its Applied.
		memberNeedsCommand := g.transport.commandDue.Swap(false)
		if memberNeedsCommand || g.hasWaiting() || g.doubtsDisk() || time.Since(wroteAt) > idleWriteInterval {
			wroteAt = time.Now()
			err := g.commitNoop(ctx)
			if memberNeedsCommand && err != nil {
				g.transport.commandDue.Store(true) // try again in the next round
			}
			stuckHere := ctx.Err() == nil && isStuck(err) && !g.followersCannotStore() && !g.isCatchingUp(appliedBefore) && !g.diskIsOnlySlow()
			if stuckHere {
				g.reportStuck()
				return
			}
		}
		g.transport.silent.Store(false) // resumes the heartbeats, if commitNoop has stopped them
		if ctx.Err() != nil {
			return
		}
		select {
		case <-pace.AfterTick(g.opt.CheckEvery):
		case <-ctx.Done():
			return
		}
	}
}

// hasWaiting reports whether a request waits for a disk or for the machine.
func (g *Group) hasWaiting() bool {
	t := g.currentTerm()
	return t != nil && t.waiting.Load() > 0
}

// doubtsDisk reports whether this leader's disk may hang, and another could lead. An upload commits its object only
// after its blob is stored. If the test began with that commit, the upload would wait for two elections in a row.
func (g *Group) doubtsDisk() bool {
	return g.opt.DiskStalls != nil && g.opt.DiskStalls() && len(g.otherVoters()) > 0
}

// commitNoop commits an empty command to test the disks, and waits StuckAfter at most. If the commit is not done
// after SilentAfter, and a write to this node's own disk has hung for over half of that time, it stops the
// heartbeats so that the others can elect another leader. It then still waits for the outcome. The caller resumes
// the heartbeats.
func (g *Group) commitNoop(ctx context.Context) (commitErr error) {
	ctx, cancel := context.WithTimeout(ctx, g.opt.StuckAfter)
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		emptyCommand, enqueueTimeout := raft.Log{}, g.opt.StuckAfter
		_, commitErr = g.commit(ctx, emptyCommand, enqueueTimeout)
	}()
	const checksUntilSilent = 15 // the pulse of the disk has to be felt all the while
	tick := time.NewTicker(g.opt.SilentAfter / checksUntilSilent)
	defer tick.Stop()
	for checks := 1; ; checks++ {
		select {
		case <-done:
			return commitErr
		case <-tick.C:
		}
		// If no write hangs here, the others are slow, or this whole machine is. No other leader would do better.
		ownDiskHangs := !g.diskIsOnlySlow() && g.stores.writePendingFor() > g.opt.SilentAfter/2
		if ownDiskHangs && checks >= checksUntilSilent {
			g.stopHeartbeats()
			<-done
			return commitErr
		}
	}
}

// diskIsOnlySlow reports whether a write waits for a disk that completes requests, and is not far slower than those of the followers.
func (g *Group) diskIsOnlySlow() bool {
	advances, pendingFor := time.Since(g.opt.LastBeat()) < g.opt.SilentAfter/2, g.stores.writePendingFor()
	patience := progress.MaxPatience
	if len(g.otherVoters()) > 0 {
		patience = g.transport.otherDisks.Patience()
	}
	return advances && pendingFor > 0 && pendingFor < patience
}

func (g *Group) commit(ctx context.Context, entry raft.Log, queue time.Duration) (raft.ApplyFuture, error) {
	began := time.Now()
	future, err := await(g, ctx, func() raft.ApplyFuture { return g.raft.ApplyLog(entry, queue) })
	if err == nil || isStuck(err) {
		g.metrics.commit.Observe(time.Since(began).Seconds())
	}
	return future, err
}

func isStuck(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, raft.ErrEnqueueTimeout)
}

// isCatchingUp reports whether a DiskMachine has applied commands beyond the index after, so that it is slow
// but not stuck. After a start it may need long to replay the log, because its files are not cached. Another
// start would only repeat that.
func (g *Group) isCatchingUp(after uint64) bool { return g.disk != nil && g.Applied() > after }

// followersCannotStore reports whether this leader has written its whole log, but a majority of
// the others does not store it, for example because their disks are full. No other leader would
// do better.
func (g *Group) followersCannotStore() bool {
	return g.stores.writePendingFor() == 0 && g.raft.CommitIndex() < g.raft.LastIndex()
}

// stopHeartbeats stops the heartbeats of a leader that cannot commit. While its disk stays slow, it does so at
// most once per SilentCooldown, so that a majority with slow disks does not change its leader all the time.
func (g *Group) stopHeartbeats() {
	now := time.Now()
	staysSlow := now.Sub(g.silentAt) < g.opt.SilentCooldown && !g.stores.wroteQuicklySince(g.silentAt)
	if staysSlow || len(g.successors()) == 0 {
		return
	}
	g.silentAt = now
	g.log.Warn("this master is the leader but has been unable to commit: the others may elect a new leader", "limit", g.opt.SilentAfter, "dir", g.opt.Dir)
	g.transport.silent.Store(true)
}

func (g *Group) reportStuck() {
	err := fmt.Errorf("this master is the leader but could not commit for %v: the disk of %s hangs, or the disks of a majority do", g.opt.StuckAfter, g.opt.Dir)
	g.log.Error("raft is stuck", "err", err)
	g.opt.OnStuck(err)
}

// Confirm returns nil once a majority has stored an entry made after the call, and everything
// before that entry is applied here. So this node leads, and knows the newest decision. A process
// that was frozen may still consider itself the leader while there is another one. (Raft's own
// VerifyLeader also counts responses to calls that were under way when it was called, even from
// before the freeze.)
func (g *Group) Confirm(ctx context.Context) error {
	if _, err := await(g, ctx, func() raft.Future { return g.raft.Barrier(queueTimeout) }); err != nil {
		return fmt.Errorf("confirm leadership: %w", g.proposeError(err))
	}
	return nil
}

// Leader returns the internal address and the raft id of the leader, as far as this node knows.
func (g *Group) Leader() (addr, raftID string, ok bool) {
	if g.isOvertaken() {
		return "", "", false
	}
	a, id := g.raft.LeaderWithID()
	return string(a), string(id), a != ""
}

// HeardLeaderWithin reports whether this node has heard from the leader within d. A leader that is frozen or
// cut off remains the known leader until an election.
func (g *Group) HeardLeaderWithin(d time.Duration) bool {
	_, _, ok := g.Leader()
	return ok && (g.Leading() || time.Since(g.raft.LastContact()) < d || time.Since(g.transport.inbox.lastAccepted()) < d)
}

// LeaderChanged returns a channel that is closed when Leader, or this node's own leadership, may
// have changed. Take it before looking.
func (g *Group) LeaderChanged() <-chan struct{} { return g.changed.Wait() }

// Leading reports whether this node leads, as far as it knows.
func (g *Group) Leading() bool { return g.currentTerm() != nil }

// Term returns the number of the term in which this node leads; 0 if it does not.
func (g *Group) Term() uint64 {
	term := g.raft.CurrentTerm()
	if !g.inOffice() { // raft gives up the lead before it takes another term
		return 0
	}
	return term
}

func (g *Group) errNotLeader() error {
	addr, id, ok := g.Leader()
	if !ok || id == g.raftID {
		return &cluster.NotLeaderError{}
	}
	return &cluster.NotLeaderError{Leader: g.opt.NodeID(id, addr), Internal: addr}
}

// Propose has a command committed and applied, and returns the result of Machine.Apply on this
// node. The command must not be empty. version is the protocol version that introduced it: while
// Allows refuses that version, the error is a *cluster.UpgradeError. If another node leads, it is
// a *cluster.NotLeaderError. It is ErrOutcomeUnknown if the command may be committed now or later,
// because the leadership was lost or ctx ended while waiting.
func (g *Group) Propose(ctx context.Context, version uint8, command []byte) (any, error) {
	if len(command) == 0 {
		return nil, fmt.Errorf("propose: %w: empty command", volume.ErrBadRequest)
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("propose: %w: %w", volume.ErrUnavailable, err)
	}
	if !g.inOffice() {
		return nil, g.errNotLeader()
	}
	if err := g.useVersion(version); err != nil {
		return nil, fmt.Errorf("propose: %w", err)
	}
	entry := raft.Log{Data: command, Extensions: checksum(command)}
	future, err := g.commit(ctx, entry, queueTimeout)
	if err != nil {
		return nil, fmt.Errorf("propose: %w", g.proposeError(err))
	}
	return future.Response(), nil
}

// proposeError converts an error of await into what it means for a change of the log: it was not made, or
// its outcome is unknown.
func (g *Group) proposeError(err error) error {
	interrupted := errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrRaftShutdown) ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	switch {
	case errors.Is(err, volume.ErrClosed):
		return err
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return g.errNotLeader()
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", volume.ErrUnavailable, err)
	case !interrupted && g.stores.diskFull(): // the leader could not store the entry, so it has not sent it
		return fmt.Errorf("%w: the leader's disk has no space for the raft log: %w", volume.ErrUnavailable, err)
	default: // interrupted, or the log store has failed: the entry may be on some disk
		return fmt.Errorf("%w: %w", volume.ErrOutcomeUnknown, err)
	}
}

// TransferLeadership hands the leadership to the voter whose log is most complete, and returns
// when this node no longer leads. It fails if no other voter answers. On a node that does not lead
// it does nothing.
func (g *Group) TransferLeadership(ctx context.Context) error {
	return g.transferTo(ctx, g.successors())
}

// TransferLeadershipTo is TransferLeadership among the voters with those addresses.
func (g *Group) TransferLeadershipTo(ctx context.Context, addrs []string) error {
	return g.transferTo(ctx, slices.DeleteFunc(g.successors(), func(m Member) bool { return !slices.Contains(addrs, m.Addr) }))
}

// transferTo hands the leadership to the first of the successors that takes it. It succeeds as soon as this
// node no longer leads, whatever the reason.
func (g *Group) transferTo(ctx context.Context, successors []Member) error {
	var errs error
	for _, m := range successors {
		err := g.handOver(ctx, m)
		if err == nil || !g.inOffice() {
			return nil
		}
		errs = errors.Join(errs, fmt.Errorf("to %s at %s: %w", m.RaftID, m.Addr, err))
		if ctx.Err() != nil {
			break
		}
	}
	if !g.inOffice() {
		return nil
	}
	if errs == nil {
		errs = errors.New("no other voter")
	}
	return fmt.Errorf("hand over leadership: %w", errs)
}

// handOver stops taking requests, lets a member catch up, tells it to stand for election, and waits for
// the end of the term. It gives up after the time of an election.
//
// Raft's own hand-over is not used. Its second attempt with a member that is behind and does not respond
// may never end, and the node then refuses all commands in this term and in every later one.
func (g *Group) handOver(ctx context.Context, to Member) error {
	t := g.currentTerm()
	if t == nil || !g.inOffice() {
		return g.errNotLeader()
	}
	t.leaving.Add(1)
	defer t.leaving.Add(-1)
	ctx, cancel := context.WithTimeout(ctx, g.opt.Election)
	defer cancel()
	// A request that is under way may still add an entry, so wait for it, but only briefly. One that takes
	// longer has its entry already, and waits for the machine.
	for end := time.Now().Add(g.opt.Election / 4); t.waiting.Load() > 0 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	if err := g.awaitCaughtUp(ctx, to.RaftID, g.raft.LastIndex()); err != nil {
		return err
	}
	failed := make(chan error, 1)
	g.transport.calls.start(func() {
		if err := g.transport.tellToStand(to); err != nil {
			failed <- err
		}
	})
	select {
	case <-t.ctx.Done():
		return nil
	case err := <-failed:
		return err
	case <-ctx.Done():
		return fmt.Errorf("wait for its election: %w", ctx.Err())
	}
}
