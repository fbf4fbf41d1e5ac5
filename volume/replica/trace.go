package replica

import (
	"errors"
	"slices"
	"time"

	"weedd/volume/trace"
)

// syncedLocked adds a sync to the traces of the writes that waited for it. It began at
// then, and made the log durable from offset from up to offset to.
func (r *Replica) syncedLocked(then time.Time, from, to int64) {
	if !trace.On() {
		return
	}
	for _, o := range r.waiters {
		if o.span != nil && from < o.need && o.need <= to {
			o.span.Since("fsync", then).End(nil)
		}
	}
}

// copiedLocked notes in the traces of writes that p has them durably, as ack says. The
// start of p's sync is estimated: it ignores how long the ack took to arrive.
func (r *Replica) copiedLocked(p *peer, ack *Message) {
	if !trace.On() {
		return
	}
	for _, o := range r.waiters {
		if o.span == nil || o.need <= p.durable || ack.Durable < o.need {
			continue
		}
		copied := o.span.Since("copy", o.appended).Text(trace.Node, string(p.holder.Node))
		if ack.Synced > 0 {
			copied.Since("fsync", time.Now().Add(-ack.Synced)).Text(trace.Node, string(p.holder.Node)).End(nil)
		}
		copied.End(nil)
	}
}

// fillsLocked starts a trace of filling a copy that is new or was away.
func (r *Replica) fillsLocked(p *peer) {
	if p.filling != nil || p.backlog <= p.next || slices.Contains(r.core.Entry().InSync, p.holder) {
		return
	}
	_, p.filling = r.opts.Tracer.Begin(r.ctx, "fill copy")
	p.filling.Number(trace.Volume, int64(r.opts.Volume)).Number(trace.Bytes, p.backlog-p.next).Text(trace.Node, string(p.holder.Node))
}

var errLinkEnded = errors.New("the link ended before the copy had caught up")

func (p *peer) filledLocked(err error) {
	p.filling.End(err)
	p.filling = nil
}
