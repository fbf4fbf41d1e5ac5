package leader

import (
	"context"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// propagationTimeout bounds how long an operation waits for the masters, and then for the volume
// servers, to confirm its decision. Both together take less time than a call to the leader
// may. Nodes are notified at once; those that do not confirm in time are named.
const propagationTimeout = time.Second

// propagateDecisions returns once all nodes in sight know everything decided by now. So the
// response to an operation holds for the next request, at any node and by any client. It
// returns the nodes that are down or have not confirmed in time.
//
// Masters come first: a volume server that has been notified asks them again where volumes
// are.
func (t *term) propagateDecisions(ctx context.Context) (away []string) {
	return t.propagateWithin(ctx, propagationTimeout)
}

// removalPropagationTimeout is propagationTimeout for the removal of a copy: a write waits meanwhile.
const removalPropagationTimeout = 150 * time.Millisecond

// propagateRemoval tells all nodes at once if a change of an entry, from before to after, has taken copies out of sync.
// Those copies miss the next write, so clients must no longer be sent to them. This is best effort, because that write
// is waiting: the wait for confirmations is short, and leaves out the removed nodes, which may be cut off.
func (t *term) propagateRemoval(ctx context.Context, before, after *volume.Entry) {
	var removed []volume.NodeID
	for _, h := range before.InSync {
		if _, inSync, _ := after.Holder(h.Node); !inSync {
			removed = append(removed, h.Node)
		}
	}
	if len(removed) > 0 {
		t.propagateWithin(ctx, removalPropagationTimeout, removed...)
	}
}

// propagateWithin notifies the other masters, and then the volume servers, of everything
// decided by now. It waits up to limit for each group to confirm, but not for the nodes in
// except. It returns the nodes that are down or have not confirmed.
func (t *term) propagateWithin(ctx context.Context, limit time.Duration, except ...volume.NodeID) (away []string) {
	decidedIndex := t.opt.Log.Applied()
	mastersCtx, cancel := context.WithTimeout(ctx, limit)
	away = t.opt.NotifyMasters(mastersCtx, decidedIndex, except)
	cancel()

	ctx, cancel = context.WithTimeout(ctx, limit)
	defer cancel()
	t.toConfirm.raise(decidedIndex) // the heartbeats now ask the volume servers to confirm it
	for {
		observed := t.observed.Wait() // taken before the check, so that no confirmation is missed
		late, down := t.topo.Unconfirmed(decidedIndex, time.Now(), except...)
		if len(late) == 0 {
			return append(away, down...)
		}
		select {
		case <-observed:
		case <-time.After(roundInterval): // a node may count as down by now
		case <-t.ctx.Done():
			return append(away, append(down, late...)...)
		case <-ctx.Done():
			return append(away, append(down, late...)...)
		}
	}
}

// decisionToConfirm is the newest decision that volume servers are asked to confirm.
type decisionToConfirm struct {
	index  atomic.Uint64 // in the log of the masters
	raised cluster.Signal
}

// raise sets the decision to index unless a later one is set, and wakes the heartbeats.
func (d *decisionToConfirm) raise(index uint64) {
	for {
		was := d.index.Load()
		if was >= index || d.index.CompareAndSwap(was, index) {
			break
		}
	}
	d.raised.Raise()
}
