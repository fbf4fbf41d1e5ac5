package replica

import (
	"fmt"
	"slices"

	"weedd/volume"
)

// OnHello learns the entry in a primary's Hello m, and decides how to respond. It returns either an Attach to carry
// out, after which Attached is to be called, or a Refusal to send. It refuses a Hello that is for another copy, is
// outdated or is not from the primary, and any Hello while this log has failed or is being changed. planAttach decides
// the rest.
func (c *Core) OnHello(m Message) (Attach, *Message) {
	refuse := func(code Code, format string, args ...any) (Attach, *Message) {
		return Attach{}, &Message{Kind: KindRefusal, Stream: m.Stream, Code: code, Reason: fmt.Sprintf(format, args...), Entry: c.entry, End: c.end}
	}
	if m.To != c.self || m.Entry.Volume != c.id {
		return refuse(CodeWrongCopy, "this is copy %s of volume %d on node %s", c.self.Copy, c.id, c.self.Node)
	}
	c.Learn(m.Entry)
	fromPrimary := m.From.Node == m.Entry.Primary && slices.Contains(m.Entry.InSync, m.From) && m.From != c.self
	senderLeads := newestEpoch(m.Epochs) == m.Entry.Epoch && validEpochs(m.Epochs) // the sender has begun the entry's epoch
	switch inSync, listed := m.Entry.Names(c.self); {
	case inSync && fromPrimary && senderLeads && c.hasMoreFromForgottenEpoch(m):
		return c.refuseWithMore(CommonEnd(c.epochs, c.end, m.Epochs, m.End), refuse)
	case m.Entry.Version < c.entry.Version || m.Entry.Epoch < newestEpoch(c.epochs):
		return refuse(CodeStale, "entry version %d of epoch %d is outdated", m.Entry.Version, m.Entry.Epoch)
	case !listed:
		return refuse(CodeWrongCopy, "the entry does not list copy %s on node %s", c.self.Copy, c.self.Node)
	case !fromPrimary || !senderLeads:
		return refuse(CodeStale, "the primary of epoch %d is not copy %s on node %s", m.Entry.Epoch, m.From.Copy, m.From.Node)
	case c.failed != nil:
		return refuse(CodeFailed, "%v", c.failed)
	case c.logChangePending():
		return refuse(CodeBusy, "its files are being changed")
	default:
		return c.planAttach(m, inSync, refuse)
	}
}

type refuseFunc func(code Code, format string, args ...any) (Attach, *Message)

// planAttach compares this follower's log with that of the primary that sent the Hello m (rule R11). inSync says that
// m's entry lists this copy as in sync. If it accepts, it returns the plan, which truncates the log to the prefix that
// both have, and the Core counts the log as truncated from then on.
//
// It refuses if the truncation would remove bytes that are or may be committed, or if this copy is listed as in sync
// and lacks committed bytes. It notes the finding in c.contests, c.diverged or c.behind, for the reports to the
// masters.
func (c *Core) planAttach(m Message, inSync bool, refuse refuseFunc) (Attach, *Message) {
	diverged := func(why string) (Attach, *Message) {
		c.diverged = fmt.Errorf("volume %d: copy %s cannot follow node %s in epoch %d: %s", c.id, c.self.Copy, m.From.Node, m.Entry.Epoch, why)
		return refuse(CodeDiverged, "%v", c.diverged)
	}
	commonEpoch, commonEnd, sharesEpoch := commonPrefix(c.epochs, c.end, m.Epochs, m.End)
	commonEnd = max(commonEnd, FirstRecordOffset) // even logs without a common epoch keep their super block
	hasMore := c.mustNotTruncate(m, inSync, commonEnd)
	c.contests = hasMore && commonEnd < c.committed // its reports then say that the primary lacks committed bytes
	switch {
	case commonEpoch == m.Entry.Epoch && c.end > m.End:
		// Bytes of this epoch came from this primary. Either a later Hello overtook this one,
		// or the primary lost its tail. Neither is a reason to truncate.
		return refuse(CodeAhead, "it has %d bytes of epoch %d, the primary announced only %d", c.end, commonEpoch, m.End)
	case hasMore:
		return c.refuseWithMore(commonEnd, refuse)
	case !sharesEpoch && c.end > FirstRecordOffset && !wasEmptyAfter(c.epochs, m.Epochs): // only an empty copy may follow an unrelated log
		return diverged("no epoch in common")
	}
	if commonEnd < c.committed { // bytes that an operator has overruled are no claim on the primary, but are not truncated either
		return diverged(fmt.Sprintf("the logs match only up to offset %d, but %d bytes are committed", commonEnd, c.committed))
	}
	c.behind = inSync && commonEnd < m.Committed
	if c.behind {
		return refuse(CodeBehind, "the logs match only up to offset %d, but %d bytes are committed", commonEnd, m.Committed)
	}
	// The Hello is accepted. This copy follows no stream until Attached reports that the plan was carried out.
	truncateTo := int64(keepAll)
	if commonEnd < c.end {
		truncateTo = commonEnd
	}
	c.followed = stream{}
	c.end, c.durable = commonEnd, min(c.durable, commonEnd)
	c.trustsNewEpochs = true // a running primary has told the present epoch, so this copy cannot have led in a later one
	c.announcedEnd, c.handOvers = m.End, 0
	c.attaching = &pendingAttach{stream: m.Stream, epoch: m.Entry.Epoch, epochs: m.Epochs}
	return Attach{Stream: m.Stream, TruncateTo: truncateTo, Epochs: m.Epochs}, nil
}

// refuseWithMore refuses a primary that may have gone back in time, and gives it the figures to judge that (rule R25).
func (c *Core) refuseWithMore(commonEnd int64, refuse refuseFunc) (Attach, *Message) {
	_, refusal := refuse(CodeMore, "the logs match up to offset %d; it has %d bytes, of which %d are committed", commonEnd, c.end, c.committed)
	refusal.Common, refusal.Committed = commonEnd, c.committed
	return Attach{}, refusal
}

// Attached reports that the Attach of stream was carried out durably, and that
// the copy now ends at end. It follows the stream from there, unless it has
// learned of a newer epoch meanwhile.
func (c *Core) Attached(streamID uint64, end int64) {
	p := c.attaching
	if p == nil || p.stream != streamID {
		return
	}
	c.attaching = nil
	// Nothing is published yet. The primary still has to check that both copies
	// hold the same bytes. Its first batch then says how many of them are
	// committed.
	c.end, c.durable, c.epochs = end, end, p.epochs
	if c.entry.Epoch > p.epoch {
		c.emit(Unfollow{streamID})
	} else {
		c.followed = stream{streamID, p.epoch}
	}
	c.reconcile()
}

// NotAttached reports that there was no space to carry out the Attach of stream.
// The log may or may not have been truncated: it ends at end, and is durable up to
// durable. Its list of epochs is unchanged.
func (c *Core) NotAttached(streamID uint64, end, durable int64) {
	if c.attaching == nil || c.attaching.stream != streamID {
		return
	}
	c.attaching = nil
	c.end, c.durable = end, min(durable, end)
	c.reconcile()
}

// OnBatch decides whether a follower accepts a batch: it must be of the followed stream and continue the log. After nil
// the caller appends the bytes, if any, and then calls BatchesAppended, whatever else happens meanwhile. Several
// batches may be accepted before that call. After an error the stream is of no more use.
func (c *Core) OnBatch(m Message) error {
	at := max(c.end, c.acceptedEnd) // where the next bytes belong
	switch {
	case !c.followed.isOpen() || m.Stream != c.followed.id:
		return fmt.Errorf("%w: volume %d: this copy does not follow stream %x", volume.ErrStale, c.id, m.Stream)
	case len(m.Bytes) == 0 && m.Offset <= at: // a barrier, or a notice of the committed length
		return nil
	case m.Offset != at:
		return fmt.Errorf("%w: volume %d: received a batch at offset %d, but the copy ends at %d", volume.ErrBadRequest, c.id, m.Offset, at)
	}
	if len(m.Bytes) > 0 && c.files.phase == phaseFinishing { // a compaction is closing its new files, so the log must not grow
		return fmt.Errorf("%w: volume %d: its new files are being finished", volume.ErrUnavailable, c.id)
	}
	if len(m.Bytes) > 0 && c.files.phase == phaseReady && c.files.job.compaction.Epoch == c.followed.epoch {
		// The primary writes again in the compaction's epoch, so it has given up that compaction.
		c.dropNewFiles()
	}
	c.acceptedEnd = at + int64(len(m.Bytes))
	return nil
}

// BatchesAppended reports the state of the log after batches: where it ends, how much
// of it is durable, and how much the primary says is committed.
func (c *Core) BatchesAppended(end, durable, committed int64) {
	c.acceptedEnd = 0
	if c.failed != nil {
		return
	}
	c.end = max(c.end, end)
	c.durable = min(max(c.durable, durable), c.end)
	if c.followed.isOpen() {
		c.commitUpTo(min(committed, c.durable))
	}
	c.reconcile()
}

// LearnCommitted reports how much the primary has committed, when this was learned
// outside the stream.
func (c *Core) LearnCommitted(committed int64) {
	if c.followed.isOpen() {
		c.commitUpTo(min(committed, c.durable))
	}
}

// Unfollowed reports that the link of stream ended. A plan to attach that is under way must
// still be completed, with Attached, NotAttached or Fail.
func (c *Core) Unfollowed(streamID uint64) {
	if c.followed.id == streamID {
		c.followed = stream{}
	}
	c.reconcile()
}
