// Package replica keeps the copies of one volume identical.
//
// It has two layers. Core is the protocol as a plain value: events go in, and
// effects to carry out come out. It does no I/O, starts no goroutines and reads
// no clock, so daemon/tests/copysim can drive it through crashes and bad networks.
// Replica is the runtime around it: one writer, links to the other copies, and
// a Log on disk.
//
// The primary is the copy that accepts the writes of a volume; the leader is the
// master that leads the cluster. daemon/docs/internals/REPLICATION.md says what the
// protocol promises and why it holds. Rules that comments cite are in daemon/docs/internals/RULES.md.
package replica

import (
	"fmt"
	"slices"

	"weedd/volume"
)

// FirstRecordOffset is the offset of the first record in a .dat: the length of the super
// block. A copy that ends there is empty.
const FirstRecordOffset = 8

// Core makes the protocol's decisions for one copy of one volume. It is not safe
// for concurrent use.
//
// A copy has three lengths, in bytes of .dat: end (appended) >= durable
// (fsynced) >= committed (known durable on every copy that counts).
//
// After every call, the caller carries out Effects in order. It changes the log
// from one place at a time, and reports the log's new state after each change.
// Until that report arrives, the Core starts nothing else that would change the
// log.
type Core struct {
	self volume.Holder
	id   volume.ID

	entry     volume.Entry // newest entry known to be committed; Version 0: none yet
	epochs    []volume.EpochStart
	end       int64
	durable   int64
	committed int64
	failed    error // permanent
	diverged  error // in the current epoch; cleared by the next one

	entering    volume.EpochStart // EnterEpoch was emitted, and Entered was not called yet
	attaching   *pendingAttach    // OnHello returned an Attach, and Attached was not called yet
	acceptedEnd int64             // end of the log with the bytes that OnBatch accepted; 0 once BatchesAppended was called

	ledEpoch      volume.Epoch // the newest epoch entered as primary by this run of the process
	writesMayWait bool         // for their commit: this copy led and was not deposed since, though it may be entering another epoch of its own
	peers         map[volume.Holder]*peerState
	seq           uint64 // of the last batch
	openRequests  []volume.Request
	wantsHandOver bool
	barrierSeq    uint64 // the newest barrier issued
	followed      stream

	// For rule R25, see core_restored.go.
	trustsNewEpochs bool  // epochs that it learns of from now on began after this run of the process did
	leadRequested   bool  // a request to lead is open; granting it sets trustsNewEpochs
	compared        bool  // see Compared
	behind          bool  // its last response to a primary was CodeBehind
	contests        bool  // see Contests
	contested       bool  // Contest has been called
	announcedEnd    int64 // the end in the last Hello that it accepted
	handOvers       int   // to longer copies, since it last followed or committed

	files       newFiles
	attempt     *compactionAttempt // under way
	attempts    uint64             // counts them
	abortReason error              // why the last attempt was abandoned
	responses   []Message

	effects []Effect
}

// coreState is what recovery found on disk. Recovery fsyncs the log first,
// because what a killed process left in the page cache may not be durable. So
// Durable equals End unless the log failed.
type coreState struct {
	Epochs    []volume.EpochStart
	End       int64
	Durable   int64
	Committed int64
	Prepared  *prepared // new files of a compaction that are ready; nil if there are none
}

// peerState is what the primary knows of another copy in the current epoch.
type peerState struct {
	stream         uint64 // of the last Hello; messages of other streams are ignored (rule R8)
	attached       bool   // it answered that Hello with a Welcome
	durable        int64
	ackedSeq       uint64 // highest sequence number acknowledged
	adding         bool   // the leader was asked to add it to the copies in sync; it counts until a newer epoch (rule R9)
	suspect        bool
	leaving        bool   // it announced that it is about to stop, and has not come back since
	refused        Code   // why it is unfit to follow this log; "" if it is fit
	abortedAttempt uint64 // an abandoned compaction attempt that it has not been notified of; 0 for none
	claim          claim  // for the rest of the epoch
	claimedEnd     int64  // with a claim: the end of its log
}

// pendingAttach is an Attach under way.
type pendingAttach struct {
	stream uint64
	epoch  volume.Epoch
	epochs []volume.EpochStart
}

// stream identifies the stream that this copy acknowledges. The zero value is no stream.
type stream struct {
	id    uint64
	epoch volume.Epoch
}

func (s stream) isOpen() bool { return s.id != 0 }

// Effect is an action that the Core asks its caller to carry out.
type Effect interface{ effect() }

// EnterEpoch asks the caller to fsync the log up to Start, then to add this
// epoch to the epoch list and fsync that, then to call Entered. If there was no
// space and nothing has changed, it calls NotEntered; after any other error,
// Fail.
type EnterEpoch struct {
	Epoch      volume.Epoch
	Start      int64
	Generation uint32
}

// SendRequest asks the caller to send a request to the leader, once. The outcome
// arrives through Learn. A missing response, a refusal or an error is not an
// outcome: the request may still reach the leader. Retry sends it again.
type SendRequest struct{ Request volume.Request }

// CommitAdvanced asks the caller to publish records up to Committed, wake
// whoever waits for them, and notify the followers.
type CommitAdvanced struct{ Committed int64 }

// Depose says that this copy is no longer the primary, or that its log failed. The
// outcome of pending writes is unknown. The caller closes the links to copies
// that Peers does not list.
type Depose struct{}

// Reattach asks for a link to Peer and a new Hello on it.
type Reattach struct{ Peer volume.Holder }

// Unfollow says that this copy no longer acknowledges a stream. The link may
// stay open: the next Hello can come over it.
type Unfollow struct{ Stream uint64 }

func (EnterEpoch) effect()     {}
func (SendRequest) effect()    {}
func (CommitAdvanced) effect() {}
func (Depose) effect()         {}
func (Reattach) effect()       {}
func (Unfollow) effect()       {}

// Attach says how a follower changes its files to attach. It truncates .dat and the index to
// TruncateTo and fsyncs them, unless that is keepAll. Then it replaces its epoch list by Epochs,
// durably and atomically, and calls Core.Attached. The order matters: a copy that had the list
// before the truncation would claim its own bytes for the primary's epochs. If there was no
// space, it calls Core.NotAttached; after any other error, Core.Fail.
type Attach struct {
	Stream     uint64
	TruncateTo int64
	Epochs     []volume.EpochStart
}

// keepAll is the TruncateTo of a follower that has nothing to truncate.
const keepAll = -1

// newCore returns the Core of a copy in the state that recovery found.
func newCore(self volume.Holder, id volume.ID, st coreState) *Core {
	c := &Core{
		self: self, id: id, epochs: slices.Clone(st.Epochs),
		end: st.End, durable: min(st.Durable, st.End), committed: min(st.Committed, st.Durable),
		peers: map[volume.Holder]*peerState{}, trustsNewEpochs: len(st.Epochs) == 0,
	}
	if p := st.Prepared; p != nil {
		c.files = newFiles{phase: phaseReady, job: compactionJob{compaction: p.Compaction}, length: p.Length, checksum: p.Checksum}
	}
	return c
}

// Effects returns the actions to carry out now, and clears the list.
func (c *Core) Effects() []Effect {
	e := c.effects
	c.effects = nil
	return e
}

func (c *Core) emit(e Effect) { c.effects = append(c.effects, e) }

// Learn applies an entry that is known to be committed: from a master's catalog,
// from the leader's response to a request, or from another copy. Older entries are ignored.
// So are entries of masters that have forgotten a compaction of this copy: it would
// fail if it entered their epoch, and must stay intact for weedd recover (rule R3).
func (c *Core) Learn(e volume.Entry) {
	if e.Volume != c.id || e.Version <= c.entry.Version {
		return
	}
	if forgetsCompaction := e.Generation < c.Generation() && slices.Contains(e.InSync, c.self); forgetsCompaction {
		return
	}
	old := c.entry
	c.entry = e
	if e.Epoch > old.Epoch { // what was requested, attempted or followed in the old epoch ends
		c.openRequests, c.wantsHandOver, c.diverged = nil, false, nil
		c.endAttempt(e)
		if !c.isPrimary() {
			c.depose()
		}
		if e.Epoch > c.followed.epoch {
			c.unfollow()
		}
	}
	if c.Leading() {
		c.updatePeers(old)
	}
	c.reconcile()
}

// updatePeers attaches to copies that began to join within the epoch, and forgets
// copies that the entry no longer names. A copy that the leader was asked to
// add is kept, because that request may still arrive.
func (c *Core) updatePeers(old volume.Entry) {
	peers := c.Peers()
	for h, p := range c.peers {
		if !slices.Contains(peers, h) && !p.adding {
			delete(c.peers, h)
		}
	}
	for _, h := range peers {
		if !slices.Contains(old.InSync, h) && !slices.Contains(old.Joining, h) {
			c.emit(Reattach{h})
		}
	}
}

// reconcile emits the effects that the current state calls for. It advances a compaction and
// the committed length, enters a new epoch of which this copy is the primary, and sends
// requests to the leader that are not open yet. Every method that changes the state ends with
// it.
func (c *Core) reconcile() {
	c.advanceAttempt()
	c.reconcileNewFiles()
	hasNewEpoch := c.isPrimary() && c.entry.Epoch > newestEpoch(c.epochs)
	// Entering needs a working log that nothing else is changing, and files of the entry's generation.
	if hasNewEpoch && c.failed == nil && !c.logChangePending() && !c.missedCompaction() && c.mayEnterEpoch() {
		c.entering = volume.EpochStart{Epoch: c.entry.Epoch, Start: c.end, Generation: c.entry.Generation}
		c.emit(EnterEpoch(c.entering))
	}
	c.advanceCommit()
	c.advanceAttempt() // again, because it may have waited for that commit
	c.updateCompared()
	c.commitForkedLog()
	for _, req := range c.neededRequests() {
		if !slices.ContainsFunc(c.openRequests, func(open volume.Request) bool { return sameRequest(open, req) }) {
			c.openRequests = append(c.openRequests, req)
			c.leadRequested = c.leadRequested || req.Kind == volume.RequestLead
			c.emit(SendRequest{req})
		}
	}
}

// logChangePending reports whether a change of the log is under way whose result was not
// reported yet.
func (c *Core) logChangePending() bool {
	return c.entering.Epoch != 0 || c.attaching != nil || c.acceptedEnd != 0 || c.files.phase == phaseFinishing || c.files.phase == phaseSwitching
}

// isPrimary reports whether the newest entry makes this very copy the primary.
func (c *Core) isPrimary() bool {
	return c.entry.Primary == c.self.Node && slices.Contains(c.entry.InSync, c.self)
}

// Entered reports that EnterEpoch is done: the epoch is durably in the list,
// and everything before its start is durable, too.
func (c *Core) Entered(epoch volume.Epoch) {
	if c.entering.Epoch != epoch || epoch == 0 {
		return
	}
	c.epochs = append(slices.Clip(c.epochs), c.entering)
	c.durable = max(c.durable, c.entering.Start)
	c.entering = volume.EpochStart{}
	c.startLeading(epoch)
	c.reconcile()
}

// NotEntered reports that EnterEpoch changed nothing because there was no space.
// The Core asks for it again if the entry still makes this copy the primary.
func (c *Core) NotEntered(epoch volume.Epoch) {
	if c.entering.Epoch != epoch || epoch == 0 {
		return
	}
	c.entering = volume.EpochStart{}
	c.reconcile()
}

// startLeading starts to lead in an epoch that has just become durable, unless the
// entry has moved on or names another primary.
func (c *Core) startLeading(epoch volume.Epoch) {
	if c.entry.Epoch != epoch || !c.isPrimary() {
		return
	}
	c.ledEpoch = epoch
	c.writesMayWait = true              // for their commit, until this copy is deposed
	c.trustsNewEpochs = true            // no earlier run of the process can have led in a later epoch (rule R25)
	c.behind, c.contests = false, false // as a follower, it may have found that its primary lacks bytes
	c.peers = map[volume.Holder]*peerState{}
	for _, h := range c.Peers() {
		c.emit(Reattach{h})
	}
}

// Appended reports that local records were appended.
func (c *Core) Appended(end int64) {
	if c.failed != nil {
		return
	}
	c.end = max(c.end, end)
	c.reconcile()
}

// Synced reports that everything up to durable has been fsynced.
func (c *Core) Synced(durable int64) {
	if c.failed != nil {
		return
	}
	c.durable = min(max(c.durable, durable), c.end)
	c.reconcile()
}

// Fail reports that the log can never be written again (rule R5). What was
// synced before stays readable, and is all that this copy claims to have. The core stops waiting for
// the changes of the log that were under way: a new epoch, attaching to a primary, accepted batches,
// and the switch to compacted files.
func (c *Core) Fail(err error) {
	if c.failed != nil || err == nil {
		return
	}
	c.failed = err
	c.end = c.durable
	c.entering, c.attaching, c.acceptedEnd = volume.EpochStart{}, nil, 0
	if c.files.phase == phaseSwitching {
		c.files.phase = phaseIdle
	}
	c.unfollow()
	c.depose()
	c.reconcile()
}

// unfollow stops acknowledging the stream that this copy follows, if there is one.
func (c *Core) unfollow() {
	if c.followed.isOpen() {
		c.emit(Unfollow{c.followed.id})
		c.followed = stream{}
	}
}

// depose asks the caller to end the pending writes, if there may be any. It goes by writesMayWait and not by Leading:
// a copy may lose the lead while it enters a second epoch of its own, and the writes that have been pending since
// the first must end then, too.
func (c *Core) depose() {
	if c.writesMayWait {
		c.writesMayWait = false
		c.emit(Depose{})
	}
}

// Yield asks the leader for another primary, as before a planned stop or when
// the disk is slow. This copy goes on leading until it learns of a newer epoch.
func (c *Core) Yield() {
	c.wantsHandOver = true
	c.reconcile()
}

// RetryRequests forgets which requests to the leader are open, so that all that are still needed are sent again. A
// request to accept compacted files is not repeated. The primary asks for a new epoch instead, whose entry decides
// the compaction either way.
func (c *Core) RetryRequests() {
	c.openRequests, c.leadRequested = nil, false
	if c.attempt != nil && c.attempt.step == stepRequested {
		c.attempt.needsNewEpoch = true
	}
	c.reconcile()
}

// Leading reports whether the newest entry known makes this copy primary, and
// this run of the process has entered its epoch.
func (c *Core) Leading() bool {
	return c.ledEpoch != 0 && c.ledEpoch == c.entry.Epoch && c.isPrimary()
}

// Writable returns nil if this copy may accept writes, and otherwise the reason
// why it may not.
func (c *Core) Writable() error {
	switch {
	case c.failed != nil:
		return fmt.Errorf("%w: volume %d: the copy on this node failed: %w", volume.ErrReadOnly, c.id, c.failed)
	case !c.isPrimary():
		return &volume.NotPrimaryError{Volume: c.id, Primary: c.entry.Primary}
	case !c.Leading():
		return fmt.Errorf("%w: volume %d: this copy has not started as the primary of epoch %d yet", volume.ErrUnavailable, c.id, c.entry.Epoch)
	case c.entry.Fork != nil:
		return fmt.Errorf("%w: volume %d: its copies have different files; see weedd status", volume.ErrReadOnly, c.id)
	case c.PeerHasMore():
		return errPeerHasMore(c.id)
	case c.entry.State == volume.StateReadOnly || c.entry.State == volume.StateExpired:
		return &volume.ReadOnlyError{Volume: c.id, State: c.entry.State}
	case c.entry.State == volume.StateNew:
		// The files of a new volume may still be created again (rule R6), so no
		// write may be acknowledged in it.
		return fmt.Errorf("%w: volume %d is new, and not all of its copies exist yet", volume.ErrUnavailable, c.id)
	case c.writesPaused():
		return fmt.Errorf("%w: volume %d: writes are paused while a compaction finishes", volume.ErrUnavailable, c.id)
	}
	return checkMinCopies(c.entry)
}

// checkMinCopies returns an error unless hasMinCopies.
func checkMinCopies(e volume.Entry) error {
	if hasMinCopies(e) {
		return nil
	}
	return fmt.Errorf("%w: volume %d has %s in sync and needs %d", volume.ErrUnavailable, e.Volume, volume.Count(len(e.InSync), "copy"), e.MinCopies())
}

// hasMinCopies reports whether e has enough copies in sync to acknowledge a write.
func hasMinCopies(e volume.Entry) bool { return len(e.InSync) >= e.MinCopies() }

// Following returns the stream that this copy acknowledges.
func (c *Core) Following() (stream uint64, ok bool) { return c.followed.id, c.followed.isOpen() }

// Committed is how many bytes are known durable on every copy that counts.
func (c *Core) Committed() int64 { return c.committed }

// Durable is how many bytes this copy has fsynced.
func (c *Core) Durable() int64 { return c.durable }

// Entry is the newest entry known.
func (c *Core) Entry() volume.Entry { return c.entry }

// Epochs returns the durable list of epochs. The caller must not change it.
func (c *Core) Epochs() []volume.EpochStart { return c.epochs }

// Epoch is the newest epoch made durable by this copy, 0 for none.
func (c *Core) Epoch() volume.Epoch { return newestEpoch(c.epochs) }

// Generation returns the generation of this copy's files.
func (c *Core) Generation() uint32 {
	if len(c.epochs) == 0 {
		return c.entry.Generation
	}
	return c.epochs[len(c.epochs)-1].Generation
}

// Failure returns why this copy is of no more use, or nil. Either its log
// failed, or its files do not match the primary's and must not be truncated to match.
// The node then needs a new copy.
func (c *Core) Failure() error {
	if c.failed != nil {
		return c.failed
	}
	return c.diverged
}
