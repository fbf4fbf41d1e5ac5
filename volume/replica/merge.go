package replica

import (
	"context"
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/needle"
)

// commitTimeout is how long a merge or a restore waits for copies in sync that make no progress.
// Too few of them may be left.
const commitTimeout = time.Minute

// Merge appends records that only a forked copy has, with new append times, and returns when
// every copy in sync has them (rule R25). They are the only writes that a forked volume takes,
// and only after an operator has asked for them.
func (r *Replica) Merge(ctx context.Context, records []*needle.Needle) error {
	o := &writeOp{done: make(chan writeResult, 1)}
	if err := r.appendMerged(o, records); err != nil {
		return err
	}
	return o.await(ctx, r)
}

// await waits for the outcome of o at r, for as long as the copies make progress.
func (o *writeOp) await(ctx context.Context, r *Replica) error {
	select {
	case res := <-o.done:
		return res.err
	default:
	}
	ctx, cancel := progress.Limit(ctx, commitTimeout)
	defer cancel()
	defer progress.Watch(ctx, r.LastProgress)()
	select {
	case res := <-o.done:
		return res.err
	case <-ctx.Done():
		return fmt.Errorf("%w: volume %d: %w", volume.ErrOutcomeUnknown, r.opts.Volume, context.Cause(ctx))
	}
}

// appendMerged appends the records of a forked copy to this primary's log and syncs them. o is
// finished when they are committed. It refuses unless this copy leads a merge.
func (r *Replica) appendMerged(o *writeOp, records []*needle.Needle) (err error) {
	r.logMu.Lock()
	defer r.logMu.Unlock()
	r.mu.Lock()
	leadsMerge := !r.closed && r.core.LeadsMerge()
	r.mu.Unlock()
	if !leadsMerge {
		return fmt.Errorf("%w: volume %d: this copy does not lead a merge", volume.ErrStale, r.opts.Volume)
	}
	l, buf := r.opts.Log, []byte(nil)
	for _, n := range records {
		n.AppendedAt = l.NextAppendTime(r.opts.Now())
		if buf, err = needle.Append(buf, n); err != nil {
			return err
		}
	}
	if err := l.Append(buf); err != nil {
		o.refuse(fmt.Errorf("append: %w", err)) // registerOps passes this on, and notices if the log has failed
	}
	o.recordBytes, o.needsCommitted = len(buf), l.End()
	if stillLeads := r.registerOps([]*writeOp{o}, freshRecord{}, l.End(), l.Durable()); stillLeads {
		r.syncLog()
	}
	return nil
}

// Contest makes this copy object to being dropped, and reports whether it does; see Core.Contest.
func (r *Replica) Contest() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.applyEffectsLocked()
	return r.core.Contest()
}
