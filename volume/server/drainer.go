package server

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/replica"
)

// handOverRetryEvery is how often a primary tries again that has to hand over before it can leave.
const handOverRetryEvery = 2 * time.Second

// handOverTimeout limits one hand-over, as writes wait meanwhile.
const handOverTimeout = 5 * time.Second

// parallelHandOvers is how many volumes are handed over at once. The masters decide together what
// arrives together, in about the time of one decision.
const parallelHandOvers = 256

// drainer hands over the volumes that this node should not lead any more.
type drainer struct {
	*env
	due *pace.Worklist[volume.ID] // their primaries may have to hand over

	mu       sync.Mutex
	draining volume.DrainOrder // which part of this node is being drained
}

// drain learns which part of this node is being drained. The masters move the copies. This
// node creates no new ones there, and its primaries hand over once enough other copies are in sync.
func (dn *drainer) drain(d volume.DrainOrder) {
	dn.opts.Store.AvoidDirs(d.Dirs)
	dn.mu.Lock()
	dn.draining = d
	dn.mu.Unlock()
	dn.due.Add(dn.servedIDs()...)
}

// requestHandOvers notes the volumes whose primaries the masters want on other nodes.
func (dn *drainer) requestHandOvers(orders []volume.YieldOrder) {
	for _, y := range orders {
		dn.volumes.update(y.Volume, func(st *volumeState) { st.handOver = y.Epoch })
		dn.due.Add(y.Volume)
	}
}

// run hands over volumes whose primary is on this node, in two cases: the copy here
// has to go and enough other copies are in sync, or the masters want the primary on another
// node. Without a hand-over, writes under way would be interrupted when the masters remove
// the primary.
func (dn *drainer) run(ctx context.Context) {
	var tried []volume.ID
	for {
		select {
		case <-ctx.Done():
			return
		case <-dn.due.Added():
		case <-retryIf(len(tried) > 0, handOverRetryEvery):
		}
		var g errgroup.Group
		g.SetLimit(parallelHandOvers)
		primaries := dn.duePrimaries(dn.due.Pop(tried...))
		tried = nil
		for _, r := range primaries {
			tried = append(tried, r.Entry().Volume)
			g.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
				defer cancel()
				if err := r.HandOverToStaying(ctx); err != nil { // the time is over, or the copy was closed
					dn.log.Debug("cannot hand over a volume yet", "volume", r.Entry().Volume, "err", err)
				}
				return nil
			})
		}
		g.Wait() // no error: the next check tries again
	}
}

// duePrimaries returns the copies of these volumes that lead and must hand over now. Either the masters have
// asked for that in the present epoch, or the copy has to leave and the volume has more copies in sync than it
// needs. The masters' requests are used up.
func (dn *drainer) duePrimaries(ids []volume.ID) (out []*replica.Replica) {
	dn.mu.Lock()
	d := dn.draining
	dn.mu.Unlock()
	for _, id := range ids {
		var r *replica.Replica
		var requestedIn volume.Epoch
		dn.volumes.update(id, func(st *volumeState) {
			r, requestedIn = st.copy, st.handOver
			st.handOver = 0
		})
		if r == nil {
			continue
		}
		e := r.Entry()
		if e.Primary != dn.opts.Node {
			continue
		}
		h, _, _ := e.Holder(dn.opts.Node)
		isRequested := requestedIn != 0 && requestedIn == e.Epoch
		isSpare := len(e.InSync) > e.Spec.Placement.Copies()
		mustLeave := func() bool { return slices.Contains(e.Leaving, h) || d.Has(dn.dir(e.Volume)) }
		if isRequested || isSpare && mustLeave() {
			out = append(out, r)
		}
	}
	return out
}
