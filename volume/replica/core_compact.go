package replica

import (
	"fmt"
	"slices"
	"time"

	"weedd/volume"
)

// Compaction (rule R13) is a two-phase commit, run by two state machines next to
// the rest of the Core.
//
// newFiles is what this copy does with its files. It builds new ones next to the old,
// brings them to the end of the log, makes them durably ready, and waits for the
// decision.
//
// compactionAttempt is what the primary does with all copies. It pauses writes when all have
// built, asks the leader when all are ready and equal, and accepts no writes until
// it has learned of a newer epoch. The entry of that epoch is the decision: if it
// names the next generation, every copy switches to its new files, otherwise it
// drops them.
//
// A compaction of a volume in shards is a rewrite (rule R23). Only some copies take
// part in it, and the decision drops all others.

// filesPhase is the state of one copy's new files.
type filesPhase byte

const (
	phaseIdle      filesPhase = iota
	phaseBuilding             // BuildCompaction was emitted
	phaseBuilt                // up to what was committed when the attempt began
	phaseFinishing            // FinishCompaction was emitted: the log must not change
	phaseReady                // durably, so it survives a restart; ended by an entry of a newer epoch, or by the primary
	phaseDropping             // DropCompaction was emitted
	phaseSwitching            // SwitchGeneration was emitted: the log changes
)

// newFiles is the state of a compaction on one copy.
type newFiles struct {
	phase       filesPhase
	job         compactionJob
	build       uint64 // counts the builds of this copy, and names the newest
	dropPending bool   // to be dropped once FinishCompaction has ended
	length      int64
	checksum    uint32         // of the new .dat, when ready
	nextJob     *compactionJob // started once the present new files are dropped

	newestEpoch   volume.Epoch // of the newest attempt heard of,
	newestAttempt uint64       // and its number; earlier attempts are ignored
}

// compactionJob is one attempt, as announced to one copy.
type compactionJob struct {
	number     uint64 // counted by the primary; 0 after a restart
	stream     uint64 // by which the primary announced it; 0 on the primary itself
	compaction volume.Compaction
}

// isOwn reports whether no other copy has announced the job: this copy leads it, or has found it after a restart.
func (j compactionJob) isOwn() bool { return j.stream == 0 }

// attemptStep is the progress of an attempt.
type attemptStep byte

const (
	stepBuilding   attemptStep = iota
	stepPausing                // PauseWrites was emitted
	stepCommitting             // nothing is appended any more; the rest is being committed
	stepFinishing
	stepRequested // the leader was asked: the outcome is open until a newer epoch is known
)

// compactionAttempt is the state of a compaction on the primary.
type compactionAttempt struct {
	number        uint64
	compaction    volume.Compaction
	step          attemptStep
	end           int64 // of the log, once all of it is committed
	participants  map[volume.Holder]*participant
	others        []volume.Holder // the keys of participants, in the order of the entry
	isRewrite     bool            // it is a rewrite
	needsNewEpoch bool            // the request got no response: only a new epoch ends the pause
}

// participant is what the primary knows of another copy's new files.
type participant struct {
	stream                  uint64 // if it ends, so does the attempt
	sentCompact, sentFinish bool   // it was sent Compact, Finish
	built, ready            bool
	length                  int64
	checksum                uint32
}

// prepared describes new files that recovery found ready.
type prepared struct {
	Compaction volume.Compaction
	Length     int64 // of the new .dat
	Checksum   uint32
}

// BuildCompaction asks the caller to build new files next to the old ones,
// while everything else continues, and to call Built with the same Build.
type BuildCompaction struct {
	Build      uint64
	Compaction volume.Compaction
}

// FinishCompaction asks the caller to copy the rest of the log up to End into
// the new files, to make them durably ready, and to call Finished. The log does
// not change meanwhile.
type FinishCompaction struct {
	Build uint64
	End   int64
}

// DropCompaction asks the caller to stop a build that is under way, remove the
// new files, and call Dropped.
type DropCompaction struct{}

// SwitchGeneration asks the caller to replace the old files durably by the new ones,
// with Start in their list of epochs, and to call Switched. If that fails, it calls
// Fail.
type SwitchGeneration struct{ Start volume.EpochStart }

// PauseWrites asks the caller to call Paused at a moment when no append is
// under way.
type PauseWrites struct{ Number uint64 }

// SendMessages says that NextCompactionMessage or PopResponses has something to send.
type SendMessages struct{}

// CompactionEnded reports the outcome of an attempt of this primary. Err is nil
// if the volume has moved to the next generation.
type CompactionEnded struct {
	Compaction volume.Compaction
	Err        error
}

func (BuildCompaction) effect()  {}
func (FinishCompaction) effect() {}
func (DropCompaction) effect()   {}
func (SwitchGeneration) effect() {}
func (PauseWrites) effect()      {}
func (SendMessages) effect()     {}
func (CompactionEnded) effect()  {}

// Compact starts a compaction of what is committed now. Files that expired well
// before clock are left out. An error says why it cannot start now; nothing has
// changed then.
func (c *Core) Compact(clock time.Time) error {
	return c.beginAttempt(&compactionAttempt{others: c.RequiredPeers(), compaction: volume.Compaction{Clock: clock}})
}

// Rewrite is Compact for a volume in shards.
func (c *Core) Rewrite(clock time.Time, r volume.Rewrite) error {
	others := slices.DeleteFunc(c.RequiredPeers(), func(h volume.Holder) bool { return !slices.Contains(r.Copies, h) })
	if !slices.Contains(r.Copies, c.self) || len(others) != len(r.Copies)-1 {
		return fmt.Errorf("%w: volume %d: a rewrite needs the primary, and only copies in sync", volume.ErrBadRequest, c.id)
	}
	return c.beginAttempt(&compactionAttempt{others: others, isRewrite: true, compaction: volume.Compaction{Clock: clock, MissingShards: r.MissingShards}})
}

// beginAttempt starts the compaction a on the primary, if one may start now. It numbers the
// attempt, fixes what it covers, and schedules the build of the new files on all participants.
func (c *Core) beginAttempt(a *compactionAttempt) error {
	if err := c.checkCompactable(a); err != nil {
		return fmt.Errorf("compact volume %d: %w", c.id, err)
	}
	c.attempts++
	a.number, a.participants = c.attempts, map[volume.Holder]*participant{}
	a.compaction.Epoch, a.compaction.Generation, a.compaction.At = c.ledEpoch, c.Generation()+1, c.committed
	for _, h := range a.others {
		a.participants[h] = &participant{stream: c.peers[h].stream}
	}
	c.attempt, c.abortReason = a, nil
	c.files.nextJob = &compactionJob{number: a.number, compaction: a.compaction}
	c.emit(SendMessages{})
	c.reconcile()
	return nil
}

// checkCompactable returns nil if the compaction a may start, and otherwise the reason why not.
// This copy must accept writes, and all participants must be following it.
func (c *Core) checkCompactable(a *compactionAttempt) error {
	unavailable := func(format string, args ...any) error {
		return fmt.Errorf("%w: "+format, append([]any{volume.ErrUnavailable}, args...)...)
	}
	if err := c.Writable(); err != nil {
		return err
	}
	switch {
	case c.isCompacting() || c.files.phase != phaseIdle:
		return unavailable("a compaction is running or being cleaned up")
	case c.committed < c.EpochStartOffset():
		return unavailable("some writes of earlier epochs are not committed yet")
	}
	for _, h := range a.others {
		if !c.peers[h].isFollowing() {
			return unavailable("copy %s on node %s is not following the primary", h.Copy, h.Node)
		}
	}
	return c.checkCopiesStable(a)
}

// checkCopiesStable returns an error if the set of copies is changing: one of them would be left with files of
// the old generation. The same holds while shards are being made from the old files. A rewrite, which is the
// compaction of a volume in shards, does not wait for joining copies, because it drops them.
func (c *Core) checkCopiesStable(a *compactionAttempt) error {
	inShards := c.entry.Coding != nil
	makingShards := inShards && c.entry.Coding.Stage == volume.CodingBegun
	if a.isRewrite != inShards || makingShards {
		return fmt.Errorf("%w: the volume has gone into shards or out of them", volume.ErrUnavailable)
	}
	if len(c.entry.Joining) > 0 && !a.isRewrite || slices.ContainsFunc(c.RequiredPeers(), c.isBeingAdded) {
		return fmt.Errorf("%w: a copy is joining", volume.ErrUnavailable)
	}
	if c.wantsHandOver {
		return fmt.Errorf("%w: another copy is about to become the primary", volume.ErrUnavailable)
	}
	return nil
}

// Paused reports that no append is under way. None starts as long as Writable
// returns an error.
func (c *Core) Paused(number uint64) {
	if a := c.attempt; a != nil && a.number == number && a.step == stepPausing {
		a.step = stepCommitting
	}
	c.reconcile()
}

// AbortCompaction gives up the attempt under way. It does nothing once the
// leader was asked, because a timeout is not an outcome.
func (c *Core) AbortCompaction(why error) {
	c.abortAttempt(why)
	c.reconcile()
}

// abortAttempt ends the compaction that this copy leads, and has the participants that know of it told. Once the
// leader was asked it does nothing, because the leader may accept the new files.
func (c *Core) abortAttempt(why error) {
	a := c.attempt
	if a == nil || a.step == stepRequested {
		return
	}
	c.attempt, c.abortReason = nil, why
	for h, part := range a.participants {
		if p := c.peers[h]; p != nil && part.sentCompact && p.stream == part.stream {
			p.abortedAttempt = a.number
		}
	}
	c.emit(SendMessages{})
	c.emit(CompactionEnded{Compaction: a.compaction, Err: why})
}

// endAttempt ends the compaction that this copy leads, if there is one, when e begins a newer epoch. The compaction
// has succeeded if e names its generation.
func (c *Core) endAttempt(e volume.Entry) {
	a := c.attempt
	if a == nil {
		return
	}
	c.attempt = nil
	if e.Generation < a.compaction.Generation {
		c.abortReason = interruptedError{fmt.Errorf("%w: volume %d: epoch %d began with the old files", volume.ErrStale, c.id, e.Epoch)}
	}
	c.emit(CompactionEnded{Compaction: a.compaction, Err: c.abortReason})
}

// isCompacting reports whether this copy leads a compaction.
func (c *Core) isCompacting() bool { return c.attempt != nil }

// writesPaused reports whether a compaction keeps the log from being changed.
func (c *Core) writesPaused() bool {
	return c.files.phase == phaseFinishing || c.attempt != nil && c.attempt.step >= stepCommitting
}

// advanceAttempt moves the primary's compaction to its next step once all copies have finished
// the current one: build, pause writes, finish the files, request the new generation. It aborts
// if the volume has changed, or if the new files of the copies differ.
func (c *Core) advanceAttempt() {
	a := c.attempt
	if a == nil || a.step == stepRequested {
		return
	}
	if c.failed != nil {
		c.abortAttempt(c.failed)
		return
	}
	if err := c.checkInterrupted(a); err != nil {
		c.abortAttempt(interruptedError{err})
		return
	}
	allCopies := func(ok func(*participant) bool) bool {
		for _, p := range a.participants {
			if !ok(p) {
				return false
			}
		}
		return c.files.job.number == a.number // this copy's own new files are not those of an earlier attempt
	}
	switch a.step {
	case stepBuilding:
		if c.files.phase == phaseBuilt && allCopies(func(p *participant) bool { return p.built }) {
			a.step = stepPausing
			c.emit(PauseWrites{a.number})
		}
	case stepCommitting: // Paused has led here from stepPausing
		if c.committed == c.end && c.durable == c.end {
			a.step, a.end = stepFinishing, c.end
			c.finishNewFiles(c.end)
			c.emit(SendMessages{})
		}
	case stepFinishing:
		if c.files.phase != phaseReady || !allCopies(func(p *participant) bool { return p.ready }) {
			return
		}
		for h, p := range a.participants {
			if p.length != c.files.length || p.checksum != c.files.checksum {
				c.abortAttempt(fmt.Errorf("%w: volume %d: the new files of copy %s on node %s differ from the primary's", volume.ErrCorrupt, c.id, h.Copy, h.Node))
				return
			}
		}
		a.step = stepRequested // neededRequests now asks the leader
	}
}

// interruptedError is the error of an attempt that has ended because the volume or its copies
// changed, as in a move, a restart or an operator's command. Nothing is wrong with the
// compaction.
type interruptedError struct{ error }

func (e interruptedError) Unwrap() error { return e.error }

// checkInterrupted returns an error if the volume or its copies have changed so that the
// compaction a must end.
func (c *Core) checkInterrupted(a *compactionAttempt) error {
	switch {
	case !c.Leading() || c.entry.Epoch != a.compaction.Epoch:
		return fmt.Errorf("%w: epoch %d has passed", volume.ErrStale, a.compaction.Epoch)
	case !c.entry.State.Changeable():
		return fmt.Errorf("%w: the volume is %s", volume.ErrReadOnly, c.entry.State)
	}
	for h, part := range a.participants {
		if p := c.peers[h]; !p.isFollowing() || p.stream != part.stream {
			return fmt.Errorf("%w: copy %s on node %s stopped following the primary", volume.ErrUnavailable, h.Copy, h.Node)
		}
	}
	return c.checkCopiesStable(a)
}

// NextCompactionMessage returns the next message about a compaction that the primary has to send to the
// follower to: abort, begin or finish. It marks the message as sent, and returns false if there
// is none.
func (c *Core) NextCompactionMessage(to volume.Holder) (Message, bool) {
	p := c.peers[to]
	if p == nil || !p.attached || !c.Leading() {
		return Message{}, false
	}
	if p.abortedAttempt != 0 {
		m := Message{Kind: KindAbortCompaction, Stream: p.stream, Attempt: p.abortedAttempt}
		p.abortedAttempt = 0
		return m, true
	}
	a := c.attempt
	if a == nil || a.step == stepRequested || a.participants[to] == nil || a.participants[to].stream != p.stream {
		return Message{}, false
	}
	switch part := a.participants[to]; {
	case !part.sentCompact:
		part.sentCompact = true
		return Message{Kind: KindCompact, Stream: p.stream, Attempt: a.number, Compaction: a.compaction, Committed: a.compaction.At}, true
	case a.step == stepFinishing && !part.sentFinish:
		part.sentFinish = true
		return Message{Kind: KindFinishCompaction, Stream: p.stream, Attempt: a.number, End: a.end}, true
	}
	return Message{}, false
}

// OnCompactionResponse records on the primary a follower's response about its new files: built, ready or
// failed. A failure aborts the compaction.
func (c *Core) OnCompactionResponse(from volume.Holder, m Message) {
	a := c.attempt
	if c.currentPeer(from, m.Stream) == nil || a == nil || a.number != m.Attempt || a.participants[from] == nil {
		return
	}
	p := a.participants[from]
	switch m.Kind {
	case KindBuilt:
		p.built = true
	case KindReady:
		if a.step == stepFinishing {
			p.ready, p.length, p.checksum = true, m.End, m.Checksum
		}
	case KindCompactionFailed:
		c.abortAttempt(fmt.Errorf("copy %s on node %s: %s", from.Copy, from.Node, m.Reason))
	}
	c.reconcile()
}

// OnCompaction handles on a follower the primary's order to begin, finish or abort a compaction. It ignores an order
// from another stream than the followed one. Core.PopResponses returns the responses.
func (c *Core) OnCompaction(m Message) {
	if !c.followed.isOpen() || m.Stream != c.followed.id {
		return
	}
	switch m.Kind {
	case KindCompact:
		c.onCompact(m)
	case KindFinishCompaction:
		c.onFinish(m)
	case KindAbortCompaction:
		c.onAbort(m)
	}
	c.reconcile()
}

// onCompact schedules the build of new files that the primary has ordered, and drops those of
// an earlier attempt. It ignores outdated orders. It responds with a failure if this copy has
// not committed the start of the compaction, or is of another generation.
func (c *Core) onCompact(m Message) {
	files := &c.files
	heardBefore := files.newestEpoch == m.Compaction.Epoch && m.Attempt <= files.newestAttempt
	if m.Compaction.Epoch != c.followed.epoch || heardBefore {
		return
	}
	files.newestEpoch, files.newestAttempt = m.Compaction.Epoch, m.Attempt
	next := compactionJob{number: m.Attempt, stream: m.Stream, compaction: m.Compaction}
	c.commitUpTo(min(m.Committed, c.durable))
	if c.committed < m.Compaction.At || m.Compaction.Generation != c.Generation()+1 {
		c.queueResponse(next, Message{Kind: KindCompactionFailed, Reason: fmt.Sprintf("it is not where the compaction starts: it has committed %d bytes of generation %d", c.committed, c.Generation())})
		return
	}
	files.nextJob = &next
	// The primary has given up any earlier attempt. Its files are dropped now, or once they are finished.
	files.dropPending = files.phase == phaseFinishing
	if files.phase == phaseBuilding || files.phase == phaseBuilt || files.phase == phaseReady {
		c.dropNewFiles()
	}
}

// onFinish starts to finish a follower's new files, as the primary orders once it has paused writes. The follower's
// log must end where the primary's does, durably. If not, the follower responds with a failure and drops the files.
func (c *Core) onFinish(m Message) {
	files := &c.files
	if files.phase != phaseBuilt || files.job.number != m.Attempt || files.job.stream != m.Stream {
		return
	}
	if c.logChangePending() || c.end != m.End || c.durable != m.End {
		c.queueResponse(files.job, Message{Kind: KindCompactionFailed, Reason: fmt.Sprintf("its log ends at %d, expected %d", c.end, m.End)})
		c.dropNewFiles()
		return
	}
	c.commitUpTo(m.End)
	c.finishNewFiles(m.End)
}

// onAbort cancels on a follower the compaction that the primary has aborted. A build that is only scheduled never
// starts. New files are dropped at once, unless they are just being finished: then they are dropped afterwards.
func (c *Core) onAbort(m Message) {
	files := &c.files
	if files.nextJob != nil && files.nextJob.number == m.Attempt {
		files.nextJob = nil
	}
	if files.job.number != m.Attempt || files.job.stream != m.Stream {
		return
	}
	switch files.phase {
	case phaseBuilding, phaseBuilt, phaseReady:
		c.dropNewFiles()
	case phaseFinishing:
		files.dropPending = true
	}
}

func (c *Core) finishNewFiles(end int64) {
	c.files.phase = phaseFinishing
	c.emit(FinishCompaction{c.files.build, end})
}

func (c *Core) dropNewFiles() {
	c.files.phase = phaseDropping
	c.emit(DropCompaction{})
}

// queueResponse queues a message for the primary that announced j. The primary's own job needs none.
func (c *Core) queueResponse(j compactionJob, m Message) {
	if !j.isOwn() {
		m.Stream, m.Attempt = j.stream, j.number
		c.responses = append(c.responses, m)
		c.emit(SendMessages{})
	}
}

// PopResponses returns the queued messages for the primary, and clears the queue.
func (c *Core) PopResponses() []Message {
	out := slices.DeleteFunc(c.responses, func(m Message) bool { return m.Stream != c.followed.id })
	c.responses = nil
	return out
}

// Built tells the core that the build of a compaction's new files has ended, with err if it failed. build is the number
// from the effect BuildCompaction, by which the result of a build that was given up is ignored.
func (c *Core) Built(build uint64, err error) {
	files := &c.files
	if files.phase != phaseBuilding || files.build != build {
		return
	}
	files.phase = phaseBuilt
	if err == nil {
		c.queueResponse(files.job, Message{Kind: KindBuilt})
	} else {
		c.failNewFiles(err)
	}
	c.reconcile()
}

// failNewFiles gives up the new files because of err.
func (c *Core) failNewFiles(err error) {
	c.queueResponse(c.files.job, Message{Kind: KindCompactionFailed, Reason: err.Error()})
	if a := c.attempt; a != nil && a.number == c.files.job.number && c.files.job.isOwn() {
		c.abortAttempt(err)
	}
	c.dropNewFiles()
}

// Finished reports that FinishCompaction is done, or why it failed. If err is
// nil, the new files are durable, and so is the mark that they are ready. length
// and sum are those of the new .dat.
func (c *Core) Finished(build uint64, length int64, sum uint32, err error) {
	files := &c.files
	if files.phase != phaseFinishing || files.build != build {
		return
	}
	files.phase, files.length, files.checksum = phaseReady, length, sum
	switch {
	case err != nil:
		c.failNewFiles(err)
	case files.dropPending:
		c.dropNewFiles()
	default:
		c.queueResponse(files.job, Message{Kind: KindReady, End: length, Checksum: sum})
	}
	files.dropPending = false
	c.reconcile()
}

// Dropped reports that DropCompaction is done.
func (c *Core) Dropped() {
	if c.files.phase == phaseDropping {
		c.files.phase = phaseIdle
	}
	c.reconcile()
}

// Switched reports that SwitchGeneration is done. The copy now consists of the
// new files: all their bytes are committed, and epochs is their list of epochs.
func (c *Core) Switched(epochs []volume.EpochStart, end int64) {
	if c.files.phase != phaseSwitching {
		return
	}
	c.files.phase = phaseIdle
	c.epochs = slices.Clone(epochs)
	c.end, c.durable, c.committed = end, end, end
	c.startLeading(newestEpoch(epochs))
	c.reconcile()
}

// reconcileNewFiles decides what happens next to the new files of a compaction on this copy. It
// starts a scheduled build, drops the files of an attempt that has ended, or switches to them
// once the entry names their generation. A copy that has missed a compaction is marked as
// diverged.
func (c *Core) reconcileNewFiles() {
	switch files := &c.files; files.phase {
	case phaseIdle:
		if next := files.nextJob; next != nil {
			files.nextJob = nil
			if c.jobActive(*next) {
				files.phase, files.job, files.dropPending = phaseBuilding, *next, false
				files.build++
				c.emit(BuildCompaction{files.build, next.compaction})
			}
		}
	case phaseBuilding, phaseBuilt:
		if !c.jobActive(files.job) {
			c.dropNewFiles()
		}
	case phaseReady:
		// The masters accept a compaction by beginning the next epoch with its generation.
		planned := files.job.compaction
		accepted := c.entry.Generation == planned.Generation && c.entry.Compacted == planned.Epoch+1
		isNextGeneration := c.Generation()+1 == c.entry.Generation
		switch {
		case c.failed != nil: // a failed copy changes no files
		case c.entry.Epoch <= planned.Epoch: // the masters have not decided yet, so the files stay unless they never will
			if files.job.isOwn() && c.Leading() && !c.jobActive(files.job) {
				c.dropNewFiles() // this primary gave the attempt up before it asked the masters to accept it
			}
		case !accepted || !isNextGeneration: // a later epoch has begun without these files
			c.dropNewFiles()
		case !c.logChangePending(): // accepted; if the log is busy, a later call switches
			files.phase = phaseSwitching
			c.emit(SwitchGeneration{volume.EpochStart{Epoch: c.entry.Compacted, Start: files.length, Generation: c.entry.Generation}})
		}
	}
	hasNoFinishedFiles := c.files.phase <= phaseBuilt // idle, building or built: nothing that it could switch to
	if c.missedCompaction() && hasNoFinishedFiles && c.diverged == nil {
		c.diverged = fmt.Errorf("volume %d: copy %s has the files of generation %d and no prepared files of generation %d", c.id, c.self.Copy, c.Generation(), c.entry.Generation)
	}
}

// jobActive reports whether attempt j is still under way, as far as this copy can
// see.
func (c *Core) jobActive(j compactionJob) bool {
	switch {
	case c.failed != nil || c.entry.Epoch != j.compaction.Epoch:
		return false
	case !j.isOwn():
		return c.followed.id == j.stream
	}
	return c.attempt != nil && c.attempt.number == j.number
}

// missedCompaction reports whether this copy's files are of an older generation than the
// entry's: the volume was compacted after the newest epoch that they know.
func (c *Core) missedCompaction() bool {
	h, _, ok := c.entry.Holder(c.self.Node)
	return ok && h == c.self && len(c.epochs) > 0 && c.entry.Compacted > newestEpoch(c.epochs)
}

// CompactionStatus describes the progress of a compaction that this copy leads, "" for
// none, and says why the last one that it started was given up.
func (c *Core) CompactionStatus() (stage string, last error) {
	a := c.attempt
	if a == nil {
		return "", c.abortReason
	}
	switch a.step {
	case stepBuilding:
		n := 0
		for _, p := range a.participants {
			if p.built {
				n++
			}
		}
		if c.files.phase == phaseBuilt {
			n++
		}
		return fmt.Sprintf("building new files, %d of %d copies have them", n, len(a.participants)+1), nil
	case stepRequested:
		return "asking the masters to accept the new files", nil
	}
	return "finishing the new files; writes are paused", nil
}
