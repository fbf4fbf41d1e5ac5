package replica

import (
	"errors"
	"slices"
	"time"

	"weedd/volume/base/trace"
)

// traceSyncLocked adds an fsync to the traces of the writes that waited for it. The fsync started at began, and
// made the log durable from offset from up to offset to.
func (r *Replica) traceSyncLocked(began time.Time, from, to int64) {
	if !trace.On() {
		return
	}
	for _, o := range r.waiters {
		if o.span != nil && from < o.needsCommitted && o.needsCommitted <= to {
			o.span.Since("fsync", began).End(nil)
		}
	}
}

// traceAckLocked notes in the traces of writes that p has them durably, as ack says. The
// start of p's sync is estimated: it ignores how long the ack took to arrive.
func (p *peer) traceAckLocked(ack *Message) {
	if !trace.On() {
		return
	}
	for _, o := range p.primary.waiters {
		if o.span == nil || o.needsCommitted <= p.durable || ack.Durable < o.needsCommitted {
			continue
		}
		copied := o.span.Since("copy", o.appendedAt).Text(trace.Node, string(p.holder.Node))
		if ack.Synced > 0 {
			copied.Since("fsync", time.Now().Add(-ack.Synced)).Text(trace.Node, string(p.holder.Node)).End(nil)
		}
		copied.End(nil)
	}
}

// startCatchUpSpanLocked starts a trace of filling a copy that is new or was down.
func (p *peer) startCatchUpSpanLocked() {
	if p.catchUpSpan != nil || p.backlogEnd <= p.nextOffset || slices.Contains(p.primary.core.Entry().InSync, p.holder) {
		return
	}
	_, p.catchUpSpan = p.primary.opts.Tracer.Begin(p.primary.ctx, "fill copy")
	p.catchUpSpan.Number(trace.Volume, int64(p.primary.opts.Volume)).Number(trace.Bytes, p.backlogEnd-p.nextOffset).Text(trace.Node, string(p.holder.Node))
}

var errLinkEnded = errors.New("the link ended before the copy had caught up")

func (p *peer) endCatchUpSpanLocked(err error) {
	p.catchUpSpan.End(err)
	p.catchUpSpan = nil
}
