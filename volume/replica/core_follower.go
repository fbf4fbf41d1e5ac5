package replica

import (
	"fmt"
	"slices"

	"weedd/volume"
)

// OnHello decides how to answer a primary's Hello. It returns either an Adopt
// to carry out, after which Adopted is to be called, or a Refusal to send.
func (c *Core) OnHello(m Message) (Adopt, *Message) {
	refuse := func(code Code, format string, args ...any) (Adopt, *Message) {
		return Adopt{}, &Message{Kind: KindRefusal, Stream: m.Stream, Code: code, Reason: fmt.Sprintf(format, args...), Entry: c.entry, End: c.end}
	}
	if m.To != c.self || m.Entry.Volume != c.id {
		return refuse(CodeWrongCopy, "this is copy %s of volume %d on node %s", c.self.Copy, c.id, c.self.Node)
	}
	c.Learn(m.Entry)
	switch inSync, ok := m.Entry.Names(c.self); {
	case m.Entry.Version < c.entry.Version || m.Entry.Epoch < newest(c.epochs):
		return refuse(CodeStale, "entry version %d of epoch %d is outdated", m.Entry.Version, m.Entry.Epoch)
	case !ok:
		return refuse(CodeWrongCopy, "the entry does not list copy %s on node %s", c.self.Copy, c.self.Node)
	case m.From.Node != m.Entry.Primary || !slices.Contains(m.Entry.InSync, m.From) || m.From == c.self || newest(m.Epochs) != m.Entry.Epoch || !plausible(m.Epochs):
		return refuse(CodeStale, "the primary of epoch %d is not copy %s on node %s", m.Entry.Epoch, m.From.Copy, m.From.Node)
	case c.failed != nil:
		return refuse(CodeFailed, "%v", c.failed)
	case c.busy():
		return refuse(CodeBusy, "its files are being changed")
	default:
		return c.attach(m, inSync, refuse)
	}
}

type refusal func(code Code, format string, args ...any) (Adopt, *Message)

// attach finds the common end of both copies, and what this copy has to do to
// get there (rule R11).
func (c *Core) attach(m Message, inSync bool, refuse refusal) (Adopt, *Message) {
	diverged := func(why string) (Adopt, *Message) {
		c.diverged = fmt.Errorf("volume %d: copy %s cannot follow node %s in epoch %d: %s", c.id, c.self.Copy, m.From.Node, m.Entry.Epoch, why)
		return refuse(CodeDiverged, "%v", c.diverged)
	}
	epoch, at, ok := common(c.epochs, c.end, m.Epochs, m.End)
	at = max(at, Origin)
	more := c.hasMore(m, inSync, at)
	c.contests = more && at < c.committed
	switch {
	case epoch == m.Entry.Epoch && c.end > m.End:
		// Bytes of this epoch came from this primary. Either a later Hello
		// overtook this one, or the primary lost its tail. Neither is a reason
		// to cut.
		return refuse(CodeAhead, "it has %d bytes of epoch %d, the primary announced only %d", c.end, epoch, m.End)
	case more:
		_, no := refuse(CodeMore, "the logs match up to offset %d; it has %d bytes, of which %d are committed", at, c.end, c.committed)
		no.Common, no.Committed = at, c.committed
		return Adopt{}, no
	case !ok && c.end > Origin:
		return diverged("no epoch in common")
	}
	if at < c.committed {
		return diverged(fmt.Sprintf("the logs match only up to offset %d, but %d bytes are committed", at, c.committed))
	}
	if c.behind = inSync && at < m.Committed; c.behind {
		return refuse(CodeBehind, "the logs match only up to offset %d, but %d bytes are committed", at, m.Committed)
	}
	cut := int64(-1)
	if at < c.end {
		cut = at
	}
	c.follow = stream{} // whatever was followed before
	c.end, c.durable = at, min(c.durable, at)
	c.recent, c.announced, c.yields = true, m.End, 0
	c.plan = &plan{stream: m.Stream, epoch: m.Entry.Epoch, epochs: m.Epochs}
	return Adopt{Stream: m.Stream, Cut: cut, Epochs: m.Epochs}, nil
}

// Adopted reports that the Adopt of stream was carried out durably, and that
// the copy now ends at end. It follows the stream from there, unless it has
// learned of a newer epoch meanwhile.
func (c *Core) Adopted(streamID uint64, end int64) {
	p := c.plan
	if p == nil || p.stream != streamID {
		return
	}
	c.plan = nil
	// Nothing is published yet. The primary still has to check that both copies
	// hold the same bytes. Its first batch then says how many of them are
	// committed.
	c.end, c.durable, c.epochs = end, end, p.epochs
	if c.entry.Epoch > p.epoch {
		c.emit(Unfollow{streamID})
	} else {
		c.follow = stream{streamID, p.epoch}
	}
	c.settle()
}

// NotAdopted reports that there was no room to carry out the Adopt of stream.
// The log may or may not have been cut: it ends at end, and is durable up to
// durable. Its list of epochs is unchanged.
func (c *Core) NotAdopted(streamID uint64, end, durable int64) {
	if c.plan == nil || c.plan.stream != streamID {
		return
	}
	c.plan = nil
	c.end, c.durable = end, min(durable, end)
	c.settle()
}

// OnBatch decides whether to accept a batch. If it returns nil, the caller
// appends the bytes, if there are any, and then calls Followed, whatever else
// happens meanwhile. Several batches may be accepted before that call. After an
// error the stream is of no more use.
func (c *Core) OnBatch(m Message) error {
	at := max(c.end, c.inFlight)
	switch {
	case c.follow.id == 0 || m.Stream != c.follow.id:
		return fmt.Errorf("%w: volume %d: this copy does not follow stream %x", volume.ErrStale, c.id, m.Stream)
	case len(m.Bytes) == 0 && m.Offset <= at:
		return nil
	case m.Offset != at:
		return fmt.Errorf("%w: volume %d: received a batch at offset %d, but the copy ends at %d", volume.ErrBadRequest, c.id, m.Offset, at)
	}
	if len(m.Bytes) > 0 && c.work.phase == finishing {
		return fmt.Errorf("%w: volume %d: its new files are being finished", volume.ErrUnavailable, c.id)
	}
	if len(m.Bytes) > 0 && c.work.phase == ready && c.work.job.what.Epoch == c.follow.epoch {
		c.drop() // a primary that had asked for the new files would append nothing more in this epoch
	}
	c.inFlight = at + int64(len(m.Bytes))
	return nil
}

// Followed reports the state of the log after batches: where it ends, how much
// of it is durable, and how much the primary says is committed.
func (c *Core) Followed(end, durable, committed int64) {
	c.inFlight = 0
	if c.failed != nil {
		return
	}
	c.end = max(c.end, end)
	c.durable = min(max(c.durable, durable), c.end)
	if c.follow.id != 0 {
		c.commit(min(committed, c.durable))
	}
	c.settle()
}

// Told reports how much the primary has committed, when this was learned
// outside the stream.
func (c *Core) Told(committed int64) {
	if c.follow.id != 0 {
		c.commit(min(committed, c.durable))
	}
}

// Unfollowed reports that the link of stream ended. An Adopt under way must
// still be completed, with Adopted, NotAdopted or Fail.
func (c *Core) Unfollowed(streamID uint64) {
	if c.follow.id == streamID {
		c.follow = stream{}
	}
	c.settle()
}
