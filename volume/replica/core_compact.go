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
// work is what this copy does with its files. It builds new ones next to the old,
// brings them to the end of the log, makes them durably ready, and waits for the
// decision.
//
// attempt is what the primary does with all copies. It pauses writes when all have
// built, asks the leader when all are ready and equal, and accepts no writes until
// it has learned of a newer epoch. The entry of that epoch is the decision: if it
// names the next generation, every copy switches to its new files, otherwise it
// drops them.
//
// A compaction of a volume in shards is a rewrite (rule R23). Only some copies take
// part in it, and the decision drops all others.

// phase is the state of one copy's new files.
type phase byte

const (
	idle      phase = iota
	building        // BuildCompaction was emitted
	built           // up to what was committed when the attempt began
	finishing       // FinishCompaction was emitted: the log must not change
	ready           // durably, so it survives a restart; ended by an entry of a newer epoch, or by the primary
	dropping        // DropCompaction was emitted
	switching       // SwitchGeneration was emitted: the log changes
)

// work is the state of a compaction on one copy.
type work struct {
	phase  phase
	job    job
	build  uint64 // counts the builds of this copy, and names the newest
	doomed bool   // to be dropped once FinishCompaction has ended
	length int64
	sum    uint32 // of the new .dat, when ready
	next   *job   // started once the present new files are dropped

	epoch  volume.Epoch // of the newest attempt heard of,
	newest uint64       // and its number; earlier attempts are ignored
}

// job is one attempt, as announced to one copy.
type job struct {
	number uint64 // counted by the primary; 0 after a restart
	stream uint64 // by which the primary announced it; 0 on the primary itself
	what   volume.Compaction
}

// step is the progress of an attempt.
type step byte

const (
	copiesBuild step = iota
	pausing          // PauseWrites was emitted
	committing       // nothing is appended any more; the rest is being committed
	copiesFinish
	asking // the leader was asked: the outcome is open until a newer epoch is known
)

// attempt is the state of a compaction on the primary.
type attempt struct {
	number uint64
	what   volume.Compaction
	step   step
	end    int64 // of the log, once all of it is committed
	parts  map[volume.Holder]*part
	others []volume.Holder // the keys of parts, in the order of the entry
	shards bool            // it is a rewrite
	renew  bool            // the request got no response: only a new epoch ends the pause
}

// part is what the primary knows of another copy's new files.
type part struct {
	stream       uint64 // if it ends, so does the attempt
	told, finish bool   // it was sent Compact, Finish
	built, ready bool
	length       int64
	sum          uint32
}

// Prepared describes new files that recovery found ready.
type Prepared struct {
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

// Speak says that Control or Answers has something to send.
type Speak struct{}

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
func (Speak) effect()            {}
func (CompactionEnded) effect()  {}

// Compact starts a compaction of what is committed now. Files that expired well
// before clock are left out. An error says why it cannot start now; nothing has
// changed then.
func (c *Core) Compact(clock time.Time) error {
	return c.begin(&attempt{others: c.counted(), what: volume.Compaction{Clock: clock}})
}

// Rewrite is Compact for a volume in shards.
func (c *Core) Rewrite(clock time.Time, r volume.Rewrite) error {
	others := slices.DeleteFunc(c.counted(), func(h volume.Holder) bool { return !slices.Contains(r.Copies, h) })
	if !slices.Contains(r.Copies, c.self) || len(others) != len(r.Copies)-1 {
		return fmt.Errorf("%w: volume %d: a rewrite needs the primary, and only copies in sync", volume.ErrBadRequest, c.id)
	}
	return c.begin(&attempt{others: others, shards: true, what: volume.Compaction{Clock: clock, Gone: r.Gone}})
}

// begin fills in the rest of a, and starts it.
func (c *Core) begin(a *attempt) error {
	if err := c.compactable(a); err != nil {
		return fmt.Errorf("compact volume %d: %w", c.id, err)
	}
	c.attempts++
	a.number, a.parts = c.attempts, map[volume.Holder]*part{}
	a.what.Epoch, a.what.Generation, a.what.At = c.led, c.Generation()+1, c.committed
	for _, h := range a.others {
		a.parts[h] = &part{stream: c.peers[h].stream}
	}
	c.attempt, c.aborted = a, nil
	c.work.next = &job{number: a.number, what: a.what}
	c.emit(Speak{})
	c.settle()
	return nil
}

func (c *Core) compactable(a *attempt) error {
	unavailable := func(format string, args ...any) error {
		return fmt.Errorf("%w: "+format, append([]any{volume.ErrUnavailable}, args...)...)
	}
	if err := c.Writable(); err != nil {
		return err
	}
	switch {
	case c.attempt != nil || c.work.phase != idle:
		return unavailable("a compaction is running or being cleaned up")
	case c.committed < c.Base():
		return unavailable("some writes of earlier epochs are not committed yet")
	}
	for _, h := range a.others {
		if p := c.peers[h]; p == nil || !p.attached || p.suspect || p.refused != "" {
			return unavailable("copy %s on node %s is not following the primary", h.Copy, h.Node)
		}
	}
	return c.settled(a)
}

// settled returns an error if the set of copies is changing: one of them would
// be left with files of the old generation. The same holds for shards, which
// are made from the old files. A rewrite drops the shards and the joining copies.
func (c *Core) settled(a *attempt) error {
	if coding := c.entry.Coding; a.shards != (coding != nil) || a.shards && coding.Stage == volume.CodingBegun {
		return fmt.Errorf("%w: the volume has gone into shards or out of them", volume.ErrUnavailable)
	}
	if len(c.entry.Joining) > 0 && !a.shards || slices.ContainsFunc(c.counted(), c.adding) {
		return fmt.Errorf("%w: a copy is joining", volume.ErrUnavailable)
	}
	if c.yield {
		return fmt.Errorf("%w: another copy is about to become the primary", volume.ErrUnavailable)
	}
	return nil
}

// Paused reports that no append is under way. None starts as long as Writable
// returns an error.
func (c *Core) Paused(number uint64) {
	if a := c.attempt; a != nil && a.number == number && a.step == pausing {
		a.step = committing
	}
	c.settle()
}

// AbortCompaction gives up the attempt under way. It does nothing once the
// leader was asked, because a timeout is not an outcome.
func (c *Core) AbortCompaction(why error) {
	c.abort(why)
	c.settle()
}

func (c *Core) abort(why error) {
	a := c.attempt
	if a == nil || a.step == asking {
		return
	}
	c.attempt, c.aborted = nil, why
	for h, part := range a.parts {
		if p := c.peers[h]; p != nil && part.told && p.stream == part.stream {
			p.abort = a.number
		}
	}
	c.emit(Speak{})
	c.emit(CompactionEnded{Compaction: a.what, Err: why})
}

// decided ends the attempt: e, the entry of a newer epoch, is the decision.
func (c *Core) decided(e volume.Entry) {
	a := c.attempt
	if a == nil {
		return
	}
	c.attempt = nil
	if e.Generation < a.what.Generation {
		c.aborted = gaveWay{fmt.Errorf("%w: volume %d: epoch %d began with the old files", volume.ErrStale, c.id, e.Epoch)}
	}
	c.emit(CompactionEnded{Compaction: a.what, Err: c.aborted})
}

// paused reports whether a compaction keeps the log from being changed.
func (c *Core) paused() bool {
	return c.work.phase == finishing || c.attempt != nil && c.attempt.step >= committing
}

// advance moves the attempt forward as far as it can go now.
func (c *Core) advance() {
	a := c.attempt
	if a == nil || a.step == asking {
		return
	}
	if c.failed != nil {
		c.abort(c.failed)
		return
	}
	if err := c.hindered(a); err != nil {
		c.abort(gaveWay{err})
		return
	}
	all := func(ok func(*part) bool) bool {
		for _, p := range a.parts {
			if !ok(p) {
				return false
			}
		}
		return c.work.job.number == a.number
	}
	switch a.step {
	case copiesBuild:
		if c.work.phase == built && all(func(p *part) bool { return p.built }) {
			a.step = pausing
			c.emit(PauseWrites{a.number})
		}
	case committing:
		if c.committed == c.end && c.durable == c.end {
			a.step, a.end = copiesFinish, c.end
			c.finish(c.end)
			c.emit(Speak{})
		}
	case copiesFinish:
		if c.work.phase != ready || !all(func(p *part) bool { return p.ready }) {
			return
		}
		for h, p := range a.parts {
			if p.length != c.work.length || p.sum != c.work.sum {
				c.abort(fmt.Errorf("%w: volume %d: the new files of copy %s on node %s differ from the primary's", volume.ErrCorrupt, c.id, h.Copy, h.Node))
				return
			}
		}
		a.step = asking
	}
}

// gaveWay is the error of an attempt that has ended because the volume or its copies changed, as
// in a move, a restart or an operator's command. Nothing is wrong with the compaction.
type gaveWay struct{ error }

func (e gaveWay) Unwrap() error { return e.error }

// hindered returns the change that an attempt must give way to, or nil.
func (c *Core) hindered(a *attempt) error {
	switch {
	case !c.Leading() || c.entry.Epoch != a.what.Epoch:
		return fmt.Errorf("%w: epoch %d has passed", volume.ErrStale, a.what.Epoch)
	case !c.entry.State.Changeable():
		return fmt.Errorf("%w: the volume is %s", volume.ErrReadOnly, c.entry.State)
	}
	for h, part := range a.parts {
		if p := c.peers[h]; p == nil || !p.attached || p.stream != part.stream || p.suspect || p.refused != "" {
			return fmt.Errorf("%w: copy %s on node %s stopped following the primary", volume.ErrUnavailable, h.Copy, h.Node)
		}
	}
	return c.settled(a)
}

// Control returns the next message about a compaction for a follower, if there
// is one.
func (c *Core) Control(to volume.Holder) (Message, bool) {
	p := c.peers[to]
	if p == nil || !p.attached || !c.Leading() {
		return Message{}, false
	}
	if p.abort != 0 {
		m := Message{Kind: KindAbortCompaction, Stream: p.stream, Attempt: p.abort}
		p.abort = 0
		return m, true
	}
	a := c.attempt
	if a == nil || a.step == asking || a.parts[to] == nil || a.parts[to].stream != p.stream {
		return Message{}, false
	}
	switch part := a.parts[to]; {
	case !part.told:
		part.told = true
		return Message{Kind: KindCompact, Stream: p.stream, Attempt: a.number, Compaction: a.what, Committed: a.what.At}, true
	case a.step == copiesFinish && !part.finish:
		part.finish = true
		return Message{Kind: KindFinishCompaction, Stream: p.stream, Attempt: a.number, End: a.end}, true
	}
	return Message{}, false
}

// Answered handles what a follower says about its new files.
func (c *Core) Answered(from volume.Holder, m Message) {
	a := c.attempt
	if c.current(from, m.Stream) == nil || a == nil || a.number != m.Attempt || a.parts[from] == nil {
		return
	}
	p := a.parts[from]
	switch m.Kind {
	case KindBuilt:
		p.built = true
	case KindReady:
		if a.step == copiesFinish {
			p.ready, p.length, p.sum = true, m.End, m.Checksum
		}
	case KindCompactionFailed:
		c.abort(fmt.Errorf("copy %s on node %s: %s", from.Copy, from.Node, m.Reason))
	}
	c.settle()
}

// OnCompaction handles what the primary says about a compaction. Answers
// returns the replies.
func (c *Core) OnCompaction(m Message) {
	if c.follow.id == 0 || m.Stream != c.follow.id {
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
	c.settle()
}

func (c *Core) onCompact(m Message) {
	w := &c.work
	if m.Compaction.Epoch != c.follow.epoch || w.epoch == m.Compaction.Epoch && m.Attempt <= w.newest {
		return
	}
	w.epoch, w.newest = m.Compaction.Epoch, m.Attempt
	next := job{number: m.Attempt, stream: m.Stream, what: m.Compaction}
	c.commit(min(m.Committed, c.durable))
	if c.committed < m.Compaction.At || m.Compaction.Generation != c.Generation()+1 {
		c.answer(next, Message{Kind: KindCompactionFailed, Reason: fmt.Sprintf("it is not where the compaction starts: it has committed %d bytes of generation %d", c.committed, c.Generation())})
		return
	}
	w.next = &next
	w.doomed = w.phase == finishing
	if w.phase == building || w.phase == built || w.phase == ready {
		c.drop() // of an earlier attempt, which the primary has given up
	}
}

func (c *Core) onFinish(m Message) {
	w := &c.work
	if w.phase != built || w.job.number != m.Attempt || w.job.stream != m.Stream {
		return
	}
	if c.busy() || c.end != m.End || c.durable != m.End {
		c.answer(w.job, Message{Kind: KindCompactionFailed, Reason: fmt.Sprintf("its log ends at %d, expected %d", c.end, m.End)})
		c.drop()
		return
	}
	c.commit(m.End)
	c.finish(m.End)
}

func (c *Core) onAbort(m Message) {
	w := &c.work
	if w.next != nil && w.next.number == m.Attempt {
		w.next = nil
	}
	if w.job.number != m.Attempt || w.job.stream != m.Stream {
		return
	}
	switch w.phase {
	case building, built, ready:
		c.drop()
	case finishing:
		w.doomed = true
	}
}

func (c *Core) finish(end int64) {
	c.work.phase = finishing
	c.emit(FinishCompaction{c.work.build, end})
}

func (c *Core) drop() {
	c.work.phase = dropping
	c.emit(DropCompaction{})
}

// answer queues a message for the primary that announced j.
func (c *Core) answer(j job, m Message) {
	if j.stream != 0 {
		m.Stream, m.Attempt = j.stream, j.number
		c.answers = append(c.answers, m)
		c.emit(Speak{})
	}
}

// Answers returns the queued messages for the primary, and clears the queue.
func (c *Core) Answers() []Message {
	out := slices.DeleteFunc(c.answers, func(m Message) bool { return m.Stream != c.follow.id })
	c.answers = nil
	return out
}

// Built reports that BuildCompaction is done, or why it failed.
func (c *Core) Built(build uint64, err error) {
	w := &c.work
	if w.phase != building || w.build != build {
		return
	}
	w.phase = built
	if err == nil {
		c.answer(w.job, Message{Kind: KindBuilt})
	} else {
		c.unbuilt(err)
	}
	c.settle()
}

// unbuilt gives up the new files because of err.
func (c *Core) unbuilt(err error) {
	c.answer(c.work.job, Message{Kind: KindCompactionFailed, Reason: err.Error()})
	if a := c.attempt; a != nil && a.number == c.work.job.number && c.work.job.stream == 0 {
		c.abort(err)
	}
	c.drop()
}

// Finished reports that FinishCompaction is done, or why it failed. If err is
// nil, the new files are durable, and so is the mark that they are ready. length
// and sum are those of the new .dat.
func (c *Core) Finished(build uint64, length int64, sum uint32, err error) {
	w := &c.work
	if w.phase != finishing || w.build != build {
		return
	}
	w.phase, w.length, w.sum = ready, length, sum
	switch {
	case err != nil:
		c.unbuilt(err)
	case w.doomed:
		c.drop()
	default:
		c.answer(w.job, Message{Kind: KindReady, End: length, Checksum: sum})
	}
	w.doomed = false
	c.settle()
}

// Dropped reports that DropCompaction is done.
func (c *Core) Dropped() {
	if c.work.phase == dropping {
		c.work.phase = idle
	}
	c.settle()
}

// Switched reports that SwitchGeneration is done. The copy now consists of the
// new files: all their bytes are committed, and epochs is their list of epochs.
func (c *Core) Switched(epochs []volume.EpochStart, end int64) {
	if c.work.phase != switching {
		return
	}
	c.work.phase = idle
	c.epochs = slices.Clone(epochs)
	c.end, c.durable, c.committed = end, end, end
	c.entered(newest(epochs))
	c.settle()
}

// outcome handles the new files as the newest entry calls for: it builds, drops
// or switches to them.
func (c *Core) outcome() {
	switch w := &c.work; w.phase {
	case idle:
		if next := w.next; next != nil {
			w.next = nil
			if c.engaged(*next) {
				w.phase, w.job, w.doomed = building, *next, false
				w.build++
				c.emit(BuildCompaction{w.build, next.what})
			}
		}
	case building, built:
		if !c.engaged(w.job) {
			c.drop()
		}
	case ready:
		switch {
		case c.failed != nil:
		case c.entry.Epoch <= w.job.what.Epoch:
			if w.job.stream == 0 && c.Leading() && !c.engaged(w.job) {
				c.drop() // this run of the process gave the attempt up before it asked the leader
			}
		case c.entry.Generation != w.job.what.Generation || c.entry.Compacted != w.job.what.Epoch+1 || c.Generation()+1 != c.entry.Generation:
			c.drop()
		case !c.busy():
			w.phase = switching
			c.emit(SwitchGeneration{volume.EpochStart{Epoch: c.entry.Compacted, Start: w.length, Generation: c.entry.Generation}})
		}
	}
	if c.outdated() && c.work.phase <= built && c.diverged == nil {
		c.diverged = fmt.Errorf("volume %d: copy %s has the files of generation %d and no prepared files of generation %d", c.id, c.self.Copy, c.Generation(), c.entry.Generation)
	}
}

// engaged reports whether attempt j is still under way, as far as this copy can
// see.
func (c *Core) engaged(j job) bool {
	switch {
	case c.failed != nil || c.entry.Epoch != j.what.Epoch:
		return false
	case j.stream != 0:
		return c.follow.id == j.stream
	}
	return c.attempt != nil && c.attempt.number == j.number
}

// outdated reports whether this copy's files are of an older generation than the
// entry's: the volume was compacted after the newest epoch that they know.
func (c *Core) outdated() bool {
	h, _, ok := c.entry.Holder(c.self.Node)
	return ok && h == c.self && len(c.epochs) > 0 && c.entry.Compacted > newest(c.epochs)
}

// Compacting describes the progress of a compaction that this copy leads, "" for
// none, and says why the last one that it started was given up.
func (c *Core) Compacting() (doing string, last error) {
	a := c.attempt
	if a == nil {
		return "", c.aborted
	}
	switch a.step {
	case copiesBuild:
		n := 0
		for _, p := range a.parts {
			if p.built {
				n++
			}
		}
		if c.work.phase == built {
			n++
		}
		return fmt.Sprintf("building new files, %d of %d copies have them", n, len(a.parts)+1), nil
	case asking:
		return "asking the masters to accept the new files", nil
	}
	return "finishing the new files; writes are paused", nil
}
