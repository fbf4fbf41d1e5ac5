package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
)

// Replica runs one copy of a volume. While the copy is the primary, it accepts
// writes and sends them to the other copies. Otherwise it follows the primary. All
// methods are safe for concurrent use.
//
// Locks: mu guards the core and the waiters, and is never held during disk or
// network I/O. logMu is held by whoever changes the log: the writer, the entering
// of an epoch, the switch to compacted files, or the follower's side of a link. It is taken
// before mu, and is not held during network I/O either.
type Replica struct {
	opts       Options
	ctx        context.Context // ends at Close
	cancel     context.CancelFunc
	goroutines sync.WaitGroup // Add only under mu before closed, or by the writer's queue before it is closed

	logMu  logLock // held by whoever changes the log
	writer *writer
	disk   diskProgress

	// readsAreCurrent says that this copy leads and has published everything
	// acknowledged in earlier epochs. Reads then do without the locks that
	// writes take.
	readsAreCurrent atomic.Bool // set under mu

	followersRoom atomic.Pointer[followersRoom] // nil if no follower sets a limit; set under mu

	peerHasMore atomic.Bool // see Core.PeerHasMore; set under mu
	compared    atomic.Bool // see Core.Compared; set under mu

	syncState atomic.Int32                 // a SyncState; set under mu
	entry     atomic.Pointer[volume.Entry] // the newest known, for readers without mu; set under mu

	// changed holds a channel that is closed and replaced, under mu, when
	// leadership, epoch or state changed.
	changed atomic.Pointer[chan struct{}]

	mu           sync.Mutex
	core         *Core
	closed       bool
	handingOver  bool         // accepts no new writes: it is handing over to another copy
	writesEnded  broadcast    // wakes a hand-over. It is apart from changed, or refused writes would wake each other without a pause
	leaving      bool         // is about to be stopped
	drainedEpoch volume.Epoch // the newest epoch in which sendRequestDrained held up writes
	leadNeeded   bool         // something has waited for this copy to lead
	reopened     bool         // its files are from an earlier run of the process
	copyDiffered bool         // a follower had another checksum, perhaps from damage here that no check of a record finds
	dormant      bool         // it has not asked to lead, see mayStayDormantLocked

	diskFullRequestOpen   bool             // the leader is being asked for a primary whose disk has space
	nextDiskFullRequestAt time.Time        // no such request before then, because one was sent recently
	refusedForSpace       bool             // there was no space here for what the primary sent last
	waiters               []*writeOp       // appended, not yet acknowledged; sorted by need
	lastAckAt             time.Time        // when a write was last acknowledged
	barrierWaiters        []*barrierWaiter // decisions and reads that wait for a barrier
	peers                 map[volume.Holder]*peer
	openRequests          map[requestKey]bool // under way
	watchdogRunning       bool
	follower              *followerStream // the stream followed now

	closingVersion uint64    // of the entry for which awaitClosing last paused uploads
	closingUntil   time.Time // the end of that pause

	compactor   compactor
	lastWatched watchedState // by watchers, when they were last woken

	barrier      uint64 // under way; 0 for none
	barrierSince time.Time
}

// requestKey identifies a request to the leader. Requests with different keys may run at
// the same time, so a request from a past epoch does not delay the same request in the
// next epoch.
type requestKey struct {
	kind  volume.RequestKind
	epoch volume.Epoch
}

// New returns the runtime of a copy whose log is open. It does nothing until
// Learn passes it an entry.
func New(opts Options) *Replica {
	opts.SlowSync = cmp.Or(opts.SlowSync, 2*time.Second)
	if opts.Changed == nil {
		opts.Changed = func() {}
	}
	if opts.LastBeat == nil {
		opts.LastBeat = func() time.Time { return time.Time{} }
	}
	if opts.Active == nil {
		opts.Active = func() {}
	}
	if opts.Compacted == nil {
		opts.Compacted = func(error) {}
	}
	r := &Replica{opts: opts, peers: map[volume.Holder]*peer{}, openRequests: map[requestKey]bool{}}
	r.writer = newWriter(r)
	r.compactor.copy = r
	changed := make(chan struct{})
	r.changed.Store(&changed)
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.core = Recover(opts.Self, opts.Volume, opts.Log)
	r.reopened = r.core.Epoch() != 0
	r.entry.Store(&volume.Entry{})
	return r
}

// Learn applies an entry that is known to be committed. It ignores entries that
// are older than the newest known, and unsure ones, after which later decisions
// may have been lost.
func (r *Replica) Learn(e volume.Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || e.Unsure || e.Volume != r.opts.Volume {
		return
	}
	r.core.Learn(e)
	r.applyEffectsLocked()
}

// Entry is the newest entry known. It takes no locks.
func (r *Replica) Entry() volume.Entry { return *r.entry.Load() }

// Self is this copy. It takes no locks.
func (r *Replica) Self() volume.Holder { return r.opts.Self }

// Watch returns the newest entry known, whether this copy leads, and a channel
// that is closed when either may have changed.
func (r *Replica) Watch() (e volume.Entry, leads bool, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.core.Entry(), r.core.Writable() == nil, *r.changed.Load()
}

// Report returns the report on this copy for the leader: its sizes, epoch and health, and the
// state of its compaction.
func (r *Replica) Report() volume.CopyReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	// Read under the lock, so that the size covers everything appended before the
	// epoch that is reported.
	stats := r.opts.Log.Stats()
	rep := volume.CopyReport{
		Volume: r.opts.Volume, Copy: r.opts.Self.Copy, Spec: r.opts.Log.Spec(), State: volume.CopyHealthy,
		Epoch: r.core.Epoch(), Generation: r.core.Generation(), Leads: r.acceptsWritesLocked(), Committed: r.core.Committed(),
		ReadOnly: r.core.Entry().State == volume.StateReadOnly, Contests: r.core.Contests(), EntryVersion: r.core.Entry().Version,
	}.With(stats)
	rep.WrittenIn = WrittenIn(r.core.epochs, rep.Size)
	if e := r.core.Entry(); e.Decided() { // after a change of the replication, the files may still have the old one
		rep.Spec.Placement = e.Spec.Placement
	}
	if r.follower != nil {
		rep.Receiving = r.follower.partialLength.Load()
	}
	rep.Compaction, rep.Compacting = r.compactor.statusLocked()
	if rep.ReadOnly {
		rep.Reason = "set read-only by the masters; see weedd explain"
	}
	if err := r.core.Failure(); err != nil {
		rep.State, rep.Reason = volume.CopyFailed, err.Error()
	}
	return rep
}

// step passes one event to the core, and carries out its effects.
func (r *Replica) step(event func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	event()
	r.applyEffectsLocked()
}

// applyEffectsLocked carries out the core's effects: cheap ones at once, those that touch disk
// or network in goroutines. Then it publishes the core's state to readers and watchers, and
// releases the callers whose writes are committed.
func (r *Replica) applyEffectsLocked() {
	r.endDormancyLocked() // first, because it may add effects
	for _, e := range r.core.Effects() {
		switch e := e.(type) {
		case EnterEpoch:
			r.goLocked(func() { r.enterEpoch(e) })
		case SendRequest: // an idle copy puts off its request to lead until something needs it
			r.dormant = e.Request.Kind == volume.RequestLead && r.mayStayDormantLocked()
			if !r.dormant {
				r.startRequestLocked(e.Request)
			}
		case CommitAdvanced:
			r.opts.Log.Publish(e.Committed)
			r.wakePeersLocked()
		case Depose:
			r.deposeLocked()
		case Reattach:
			r.attachPeerLocked(e.Peer)
		case Unfollow: // the link stays: the next hello may come by it
		default: // all other effects belong to a compaction
			r.compactor.applyEffectLocked(e)
		}
	}
	// Readers use these copies of the core's state without the lock.
	peerHasMore := r.core.PeerHasMore()
	r.peerHasMore.Store(peerHasMore)
	r.compared.Store(r.core.Compared())
	r.readsAreCurrent.Store(r.core.Leading() && r.core.Committed() >= r.core.EpochStartOffset() && !peerHasMore)
	state := watchedState{
		version: r.core.Entry().Version, epoch: r.core.Epoch(), writable: r.core.Writable() == nil, failed: r.core.Failure() != nil,
		compared: r.core.Compared(), lacksCommitted: r.core.LacksCommitted(), contests: r.core.Contests(),
	}
	if state != r.lastWatched { // the rest is needed only when the entry, the role or the health has changed
		r.lastWatched = state
		e := r.core.Entry()
		r.entry.Store(&e)
		r.updateSyncStateLocked()
		r.prunePeersLocked()
		r.notifyChangedLocked()
	}
	r.releaseWaitersLocked()
	r.startWatchdogLocked() // it times out followers that hold up the remaining waiters
	r.opts.Active()         // tells the server that this copy's report may have changed
}

// watchedState is the part of the core's state that Watch and Report show.
type watchedState struct {
	version        uint64
	epoch          volume.Epoch
	writable       bool
	failed         bool
	compared       bool
	lacksCommitted bool
	contests       bool
}

// SyncState says whether a copy has every acknowledged write, as far as the copy
// itself knows.
type SyncState int32

// The sync states of a copy.
const (
	SyncUnknown SyncState = iota // no entry was learned yet
	SyncCurrent                  // it is in sync, or was when it was last in touch
	SyncBehind                   // it may lack what was acknowledged
)

// SyncState says whether this copy has everything that was acknowledged, as far
// as it knows. It takes no locks.
func (r *Replica) SyncState() SyncState { return SyncState(r.syncState.Load()) }

// Compared reports whether this run of the process has compared the copy with the others; see Core.Compared. It
// takes no locks.
func (r *Replica) Compared() bool { return r.compared.Load() }

// updateSyncStateLocked computes what SyncState returns. A follower that has had no space for a batch counts as
// behind at once, because writes will soon be acknowledged without it.
func (r *Replica) updateSyncStateLocked() {
	now := SyncCurrent
	switch h, inSync, _ := r.core.Entry().Holder(r.opts.Self.Node); {
	case !r.core.Entry().Decided():
		now = SyncUnknown
	case !inSync || h != r.opts.Self, r.core.LacksCommitted(), r.refusedForSpace && !r.core.Leading():
		now = SyncBehind
	}
	r.syncState.Store(int32(now))
}

// notifyChangedLocked wakes the callers of Watch, and tells the server.
func (r *Replica) notifyChangedLocked() {
	next := make(chan struct{})
	close(*r.changed.Swap(&next))
	r.opts.Changed()
}

// goLocked starts a goroutine that Close waits for.
func (r *Replica) goLocked(f func()) {
	if r.closed {
		return
	}
	r.goroutines.Go(f)
}

// enterEpoch makes a new epoch durable: first everything appended so far, then the epoch in the list (rules R8, R11).
// The core leads only after that. A copy that may have lost acknowledged writes first asks for another primary. After a
// lack of space or of file descriptors it retries until the copy is closed or the epoch has passed, and asks for
// another primary between the attempts.
func (r *Replica) enterEpoch(e EnterEpoch) {
	if r.opts.Log.MayLackWrites() && !r.handOverUntilDecided() { // false: the copy was closed
		return
	}
	logged := "" // the last error that was logged
	for {
		err := r.tryEnterEpoch(e)
		if !isRetryable(err) { // it has entered the epoch, or has failed for good
			return
		}
		if err.Error() != logged {
			logged = err.Error()
			r.opts.Logger.Warn("cannot start the epoch yet", "volume", r.opts.Volume, "epoch", e.Epoch, "err", err)
		}
		pace.Sleep(r.ctx, handOverPause)
		r.tryHandOver(requestRetryDelay - handOverPause) // unless it succeeds, it sleeps for the rest of the delay
		if r.ctx.Err() != nil || r.Entry().Epoch != e.Epoch {
			r.step(func() { r.core.NotEntered(e.Epoch) })
			return
		}
	}
}

// tryEnterEpoch makes one attempt to store the epoch e, and reports success to the core. It
// returns an error only if a retry may help; see isRetryable. Any other error fails the copy.
func (r *Replica) tryEnterEpoch(e EnterEpoch) error {
	r.logMu.Lock()
	defer r.logMu.Unlock()
	durable, err := e.Apply(r.opts.Log)
	if isRetryable(err) {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.failLocked(fmt.Errorf("enter epoch %d: %w", e.Epoch, err))
		return nil
	}
	r.core.Synced(durable)
	r.core.Entered(e.Epoch)
	r.applyEffectsLocked()
	r.opts.Logger.Debug("copy is now the primary", "volume", r.opts.Volume, "epoch", e.Epoch, "start", e.Start)
	return nil
}

// isRetryable reports whether err means that there was no space, or that too many files
// are open, and that nothing has changed. The log has not failed then, and the
// caller may retry.
func isRetryable(err error) bool {
	return errors.Is(err, volume.ErrNoSpace) || errors.Is(err, volume.ErrUnavailable)
}

// tryHandOver asks for another primary, if another copy is in sync. Unless that begins a new epoch, it then pauses
// for wait.
func (r *Replica) tryHandOver(wait time.Duration) {
	if e := r.Entry(); e.Primary == r.opts.Self.Node && len(e.InSync) > 1 {
		next, err := r.requestHandOver(e, false)
		if err == nil && next.Epoch > e.Epoch {
			return
		}
	}
	pace.Sleep(r.ctx, wait)
}

// handOverUntilDecided keeps this copy, which may lack writes that it acknowledged, from
// leading while another copy can. It asks for another primary until one is
// named, or the leader says that there is none. It returns false if the replica
// was closed.
func (r *Replica) handOverUntilDecided() bool {
	for {
		e := r.Entry()
		if e.Primary != r.opts.Self.Node || len(e.InSync) < 2 {
			return true
		}
		const noRoom = false
		decided, err := r.requestHandOver(e, noRoom)
		switch {
		case r.ctx.Err() != nil:
			return false
		case errors.Is(err, volume.ErrUnsatisfiable):
			return true
		case decided.Epoch <= e.Epoch:
			pace.Sleep(r.ctx, requestRetryDelay)
		}
	}
}

// failLocked ends this copy: its log cannot be written any more (rule R5).
func (r *Replica) failLocked(err error) {
	if r.core.failed != nil {
		return
	}
	r.opts.Logger.Error("copy failed and accepts no more writes", "volume", r.opts.Volume, "copy", r.opts.Self.Copy, "err", err)
	r.core.Fail(err)
	r.applyEffectsLocked()
}

// startRequestLocked sends req to the leader in a goroutine, unless a request of that kind and
// epoch is under way. It learns the entry in the response. If no new epoch results, the core
// repeats its requests after a pause.
func (r *Replica) startRequestLocked(req volume.Request) {
	key := requestKey{req.Kind, req.Epoch}
	if r.openRequests[key] {
		return
	}
	r.openRequests[key] = true
	r.goLocked(func() {
		if req.Kind == volume.RequestLead && r.opts.Log.MayLackWrites() {
			r.handOverUntilDecided() // another copy should lead, if one can
		}
		send := r.sendRequest
		if r.addsLocalSuccessor(req) { // granting that ends this copy's lead
			send = r.sendRequestDrained
		}
		e, err := send(req)
		if err != nil && r.ctx.Err() == nil {
			r.opts.Logger.Debug("request to the leader failed", "volume", req.Volume, "ask", req.Kind, "epoch", req.Epoch, "err", err)
		}
		r.handleLeaderResponse(req, e, err)
		if r.Entry().Epoch <= req.Epoch {
			pace.Sleep(r.ctx, requestRetryDelay)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.openRequests, key)
		if !r.closed {
			r.core.RetryRequests()
			r.applyEffectsLocked()
		}
	})
}

// handleLeaderResponse learns the entry in the leader's response to req.
func (r *Replica) handleLeaderResponse(req volume.Request, e volume.Entry, err error) {
	r.Learn(e)
	r.mu.Lock()
	defer r.mu.Unlock()
	if req.Kind == volume.RequestLead && err == nil && !r.closed {
		r.core.LeadGranted()
		r.applyEffectsLocked()
	}
}

// addsLocalSuccessor reports whether req is to replace this copy, which leads, by another copy on
// the same node.
func (r *Replica) addsLocalSuccessor(req volume.Request) bool {
	return req.Kind == volume.RequestAdd && slices.ContainsFunc(req.Copies, func(h volume.Holder) bool { return h.Node == r.opts.Self.Node })
}

// maxWriteDrain bounds how long writes are held up while the lead passes to another copy on
// this node. Writes that are still under way after that are repeated there.
const maxWriteDrain = time.Second

// sendRequestDrained pauses new writes, waits a moment for those under way, and then sends req to the leader. So
// the decision interrupts no write. Only the first attempt in an epoch holds up writes.
func (r *Replica) sendRequestDrained(req volume.Request) (volume.Entry, error) {
	r.mu.Lock()
	first := r.drainedEpoch < req.Epoch
	r.drainedEpoch = req.Epoch
	r.mu.Unlock()
	if !first {
		return r.sendRequest(req)
	}
	r.setHandingOver(true)
	defer r.setHandingOver(false)
	r.awaitWritesEnded(maxWriteDrain)
	// If the leader is slow to respond, writes resume without waiting for it.
	resume := time.AfterFunc(maxWriteDrain, func() { r.setHandingOver(false) })
	defer resume.Stop()
	return r.sendRequest(req)
}

// awaitWritesEnded waits until no write is queued or waits for its commit, but no longer than timeout.
func (r *Replica) awaitWritesEnded(timeout time.Duration) {
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	for {
		r.mu.Lock()
		busy, changed, writesEnded := len(r.waiters) > 0, *r.changed.Load(), r.writesEnded.next()
		r.mu.Unlock()
		if !busy && !r.writer.queue.busy() {
			return
		}
		select {
		case <-changed:
		case <-writesEnded:
		case <-limit.C:
			return
		case <-r.ctx.Done():
			return
		}
	}
}

// requestHandOver asks for another copy to lead e, and learns the leader's response. With
// noRoom, it asks for a copy whose disk has space.
func (r *Replica) requestHandOver(e volume.Entry, noRoom bool) (next volume.Entry, err error) {
	next, err = r.sendRequest(volume.Request{Kind: volume.RequestYield, Volume: e.Volume, Epoch: e.Epoch, From: r.opts.Self, NoSpace: noRoom})
	r.Learn(next)
	return next, err
}

func (r *Replica) sendRequest(req volume.Request) (volume.Entry, error) {
	ctx, cancel := context.WithTimeout(r.ctx, 10*time.Second)
	defer cancel()
	return r.opts.SendRequest(ctx, req)
}

// deposeLocked fails everything that waits at this copy, because it no longer leads. Writes that were appended get
// an unknown outcome. Queued writes and waiting reads are told that this is not the primary.
func (r *Replica) deposeLocked() {
	for _, o := range r.waiters {
		o.finish(writeResult{err: r.errOutcomeUnknownLocked()})
	}
	r.waiters = nil
	for _, o := range r.writer.queue.pop() { // the writer may hang with the ops that it took before
		o.finish(writeResult{err: r.errNotPrimaryLocked()})
	}
	for _, c := range r.barrierWaiters {
		c.finish(r.errNotPrimaryLocked())
	}
	r.barrierWaiters, r.barrier = nil, 0
	r.prunePeersLocked()
}

// startWatchdogLocked runs a watchdog as long as something waits. An idle volume costs
// nothing.
func (r *Replica) startWatchdogLocked() {
	if r.watchdogRunning || r.closed || !r.waitsForPeersLocked() {
		return
	}
	r.watchdogRunning = true
	r.goLocked(r.runWatchdog)
}

func (r *Replica) waitsForPeersLocked() bool {
	return len(r.peers) > 0 && len(r.waiters)+len(r.barrierWaiters) > 0
}

// runWatchdog checks regularly for copies that hold up a write, until nothing waits any more.
func (r *Replica) runWatchdog() {
	tick := time.NewTicker(watchdogTick)
	defer tick.Stop()
	for {
		select {
		case <-r.ctx.Done():
			return
		case now := <-tick.C:
			r.mu.Lock()
			r.suspectSlowPeersLocked(now)
			r.applyEffectsLocked()
			if !r.waitsForPeersLocked() {
				r.watchdogRunning = false
				r.mu.Unlock()
				return
			}
			r.mu.Unlock()
		}
	}
}

// suspectSlowPeersLocked tells the core which copies have held up the oldest waiting
// write for too long.
func (r *Replica) suspectSlowPeersLocked(now time.Time) {
	var since time.Time
	if len(r.waiters) > 0 {
		since = r.waiters[0].appendedAt
	}
	if len(r.barrierWaiters) > 0 {
		first := r.barrierWaiters[0].since
		if r.barrier != 0 && r.barrierSince.Before(first) { // readers that gave up do not restart the clock
			first = r.barrierSince
		}
		if since.IsZero() || first.Before(since) {
			since = first
		}
	}
	if since.IsZero() || !r.core.Leading() {
		return
	}
	for _, p := range r.peers {
		p.pollProgressLocked(now)
		if p.timedOutLocked(since, now) {
			r.core.Suspect(p.holder)
		}
	}
}

// HandOver hands the volume over, as for a planned stop. It accepts no new writes, lets
// those under way finish, and asks the leader for another primary. It returns
// when this copy is no longer the primary, when there is no other copy to hand
// over to, or when ctx ends. If this copy is still the primary then, it accepts
// writes again.
func (r *Replica) HandOver(ctx context.Context) error { return r.handOver(ctx, false) }

// HandOverToStaying is HandOver for a copy that could go on as the primary. It does not hand
// over to a copy that is being drained or moved.
func (r *Replica) HandOverToStaying(ctx context.Context) error { return r.handOver(ctx, true) }

// handOver refuses new writes, waits for those under way, and then asks the leader for another primary. It repeats the
// request, and returns nil once this copy is no longer the primary, or no other copy can lead. With toStaying, the
// leader must not choose a copy that has to leave. When it returns, writes are no longer refused on its account.
func (r *Replica) handOver(ctx context.Context, toStaying bool) error {
	r.setHandingOver(true)
	defer r.setHandingOver(false)
	hasYielded := false
	for {
		r.mu.Lock()
		e, awaitsCommits, closed := r.core.Entry(), len(r.waiters) > 0, r.closed
		changed, writesEnded := *r.changed.Load(), r.writesEnded.next() // closed by the next such event
		r.mu.Unlock()
		if closed {
			return volume.ErrClosed
		}
		if e.Primary != r.opts.Self.Node || len(e.InSync) < 2 {
			return nil
		}
		if !awaitsCommits && !r.writer.queue.busy() {
			if hasYielded { // the volume has come back, as it does until the leader hears that this node stops
				pace.Sleep(ctx, handOverPause)
			}
			next, err := r.opts.SendRequest(ctx, volume.Request{Kind: volume.RequestYield, Volume: e.Volume, Epoch: e.Epoch, From: r.opts.Self, ToStaying: toStaying})
			hasYielded = err == nil
			r.Learn(next) // a refusal may carry a newer entry too
			if errors.Is(err, volume.ErrUnsatisfiable) {
				return nil // no other copy is there to lead: this one accepts writes to the end
			}
			changed, writesEnded = *r.changed.Load(), nil // only a later change, or the pause, leads to the next request
			if r.Entry().Epoch > e.Epoch {                // check at once who leads now
				continue
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("hand over volume %d: %w", e.Volume, context.Cause(ctx))
		case <-r.ctx.Done(): // the next round returns volume.ErrClosed
		case <-changed:
		case <-writesEnded:
		case <-time.After(requestRetryDelay):
		}
	}
}

// AnnounceStop tells the current primary, and any later one, that this copy is about to
// be stopped. The copy follows until then, and writes do not wait for it
// afterwards.
func (r *Replica) AnnounceStop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leaving = true
	if r.follower != nil {
		r.follower.wake()
	}
}

func (r *Replica) setHandingOver(yes bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.handingOver = yes
	r.notifyChangedLocked()
}

// Close ends all goroutines and links, including Serve. Writes that were
// appended and not yet acknowledged get volume.ErrOutcomeUnknown. The log stays
// open. Calling Close twice is fine.
func (r *Replica) Close() error {
	r.writer.queue.close()
	r.mu.Lock()
	r.closed = true
	r.deposeLocked()
	if r.follower != nil {
		r.follower.link.Close()
	}
	for _, p := range r.peers {
		p.closeLocked()
	}
	r.mu.Unlock()
	r.cancel()
	r.goroutines.Wait()
	return nil
}
