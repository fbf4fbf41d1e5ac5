package leader

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/topology"
	"weedd/volume"
)

// probeTimeout bounds a probe. A refusal comes at once. A node that does not respond in this time has
// missed the probe.
const probeTimeout = 500 * time.Millisecond

// prober dials nodes to see whether their processes are there, and tells the topology what it finds.
type prober struct {
	opt      *Options
	ctx      context.Context // of the term
	topo     *topology.Map
	observed *cluster.Signal

	nextProbe time.Time // of the silent nodes; used by the round loop alone
	probes    sync.WaitGroup

	mu      sync.Mutex
	probing map[volume.NodeID]chan struct{} // closed when the probe has ended
}

// probeSilent probes all silent nodes at the same time, several times a second.
func (p *prober) probeSilent(cat *catalog.Catalog) {
	now := time.Now()
	if now.Before(p.nextProbe) {
		return
	}
	p.nextProbe = now.Add(roundInterval)
	for _, n := range p.topo.NodesToProbe(cat) {
		p.probe(n)
	}
}

// probe dials a node in the background, to see whether its process is there. If a probe of that node is under way, it
// starts no second one. The returned channel is closed once the outcome is noted. It is nil if the node has no known
// address, or if the term is over and no probe is under way.
func (p *prober) probe(n cluster.Node) (done chan struct{}) {
	if n.Internal == "" {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	done = p.probing[n.ID]
	if done != nil || p.ctx.Err() != nil {
		return done
	}
	done = make(chan struct{})
	p.probing[n.ID] = done
	p.probes.Go(func() {
		ctx, cancel := context.WithTimeout(p.ctx, probeTimeout)
		defer cancel()
		began := time.Now()
		err := p.opt.Probe(ctx, n)
		p.noteProbe(n.ID, began, err)
		p.mu.Lock()
		delete(p.probing, n.ID)
		p.mu.Unlock()
		close(done)
	})
	return done
}

// noteProbe records in the topology the outcome err of a probe. It wakes the round loop if a round has to act on it.
func (p *prober) noteProbe(id volume.NodeID, began time.Time, err error) {
	needsRound := false
	switch {
	case err == nil:
		p.topo.NoteProbeAccepted(id, time.Now())
	case errors.Is(err, syscall.ECONNREFUSED): // the host answers, but the process is gone
		needsRound = p.topo.NoteProbeRefused(id, began)
	case p.ctx.Err() != nil: // the end of the term has cut the probe short
	default: // the node did not answer
		hasReachedMissLimit := p.topo.NoteProbeMissed(id)
		// A node that still sends heartbeats needs further probes. Only rounds repeat them, and those are rare when
		// nothing changes.
		needsRound = hasReachedMissLimit || p.topo.HasStream(id)
	}
	if needsRound {
		p.observed.Raise()
	}
}

// canReach probes a node and reports whether the leader can reach it. A node that makes a request must be
// reachable, or it would never learn the outcome. A node that cannot be probed counts as reachable.
func (p *prober) canReach(ctx context.Context, id volume.NodeID) bool {
	done := p.probe(p.topo.Node(id))
	if done == nil || id == p.opt.Self {
		return true
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
	return p.topo.Reachable(id)
}

// awaitProbes waits for the probes under way. The term's context must have ended.
func (p *prober) awaitProbes() {
	// Whoever takes the lock after this sees that the term is over, and starts no probe.
	p.mu.Lock()
	//lint:ignore SA2001 only the order counts
	p.mu.Unlock()
	p.probes.Wait()
}
