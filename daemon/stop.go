package daemon

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// stop carries out the planned stop, in the order that the package's comment gives. Whatever takes
// longer than Limits.Stop is aborted.
func (d *Daemon) stop() error {
	limit := time.Duration(d.stopLimit.Load())
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	handOverCtx, abandon := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel()
	d.notifyStopping(limit)
	if d.s3 != nil {
		d.s3.leaveBalancers(min(d.cfg.S3.StopDelay, limit/2))
	}
	watch.Go(func() { d.abandonWithoutLeader(ctx, abandon) })
	close(d.stopping)
	if !d.isAlone() { // a node alone stays ready: its uploads would wait in vain for another one
		d.mesh.SetSelf(func(n *cluster.Node) { n.Ready, n.Stopping = false, true })
	}
	for _, s := range d.httpServers() {
		s.Leave()
	}
	clientsLeft := time.NewTimer(leaveTime)
	defer clientsLeft.Stop()
	d.handOver(handOverCtx)
	<-clientsLeft.C
	if handOverCtx.Err() == nil {
		d.handOverVolumes(handOverCtx) // the leader may have put new ones here before it heard of the stop
	}
	var wg sync.WaitGroup
	for _, s := range d.servers() {
		wg.Go(func() { d.shutDown(ctx, s) })
	}
	wg.Wait()
	wg.Go(func() { _ = d.tracer.Close(ctx) }) // spans that cannot be sent are lost
	if err := d.mesh.Leave(ctx); err != nil {
		d.log.Debug("leave gossip", "err", err)
	}
	wg.Wait()
	return nil
}

// shutDown closes a port, and waits for its requests in flight until ctx ends.
func (d *Daemon) shutDown(ctx context.Context, s clientPort) {
	if err := s.Shutdown(ctx); err != nil {
		d.log.Warn("requests were aborted: they did not finish within limits.stop", "err", err)
		_ = s.Close()
	}
}

// leaveBalancers fails the health check, and gives balancers time to notice. The node meanwhile works
// as ever, but closes each connection to S3 after its response, for balancers that make no checks.
func (p *s3Port) leaveBalancers(delay time.Duration) {
	close(p.leaving)
	p.http.Leave()
	if p.website != nil {
		p.website.http.Leave()
	}
	time.Sleep(delay)
}

// isAlone reports whether no other node is alive.
func (d *Daemon) isAlone() bool {
	return !slices.ContainsFunc(d.mesh.Members(), func(n cluster.Node) bool { return n.Alive && n.ID != d.dir.Node() })
}

// leaveTime is how long clients have to leave: every response now closes its connection.
// Then Shutdown closes the connections that remain. Those are seldom used; a client
// that sends a request at that very moment loses it.
const leaveTime = 300 * time.Millisecond

// handOver gives this node's volumes and its leaderships to other nodes.
func (d *Daemon) handOver(ctx context.Context) {
	var metadata sync.WaitGroup // by itself, so that trouble there delays nothing else (rule N11)
	defer metadata.Wait()
	if d.master != nil {
		metadata.Go(func() {
			if err := d.master.metadata.HandOver(ctx); err != nil {
				d.log.Warn("leadership of the metadata could not be handed over", "err", err)
			}
		})
	}
	d.handOverVolumes(ctx)
	if d.master != nil {
		if err := d.master.HandOver(ctx); err != nil {
			d.log.Warn("leadership of the masters could not be handed over", "err", err)
		}
	}
}

func (d *Daemon) handOverVolumes(ctx context.Context) {
	if d.volume == nil {
		return
	}
	if err := d.volume.server.HandOver(ctx); err != nil {
		d.log.Warn("not all volumes could be handed over", "err", err)
	}
}

// leaderWait is how long a planned stop waits for the masters to have a leader. An
// election takes about one second.
const leaderWait = 2 * time.Second

// abandonWithoutLeader keeps a planned stop from waiting for a leader that does not come. Once no
// master has led for leaderWait, nobody can take anything over. It then calls abandon, and soon
// after ends the requests that wait for a leader. It returns early when ctx ends.
func (d *Daemon) abandonWithoutLeader(ctx context.Context, abandon context.CancelCauseFunc) {
	for ledAt := time.Now(); time.Since(ledAt) < leaderWait; {
		query, done := context.WithTimeout(ctx, leaderWait/4)
		if d.client.HasLeader(query) {
			ledAt = time.Now()
		}
		<-query.Done() // also paces the loop
		done()
		if ctx.Err() != nil {
			return
		}
	}
	abandon(fmt.Errorf("%w: no master leads", volume.ErrUnavailable))
	select {
	case <-ctx.Done():
	case <-time.After(leaderWait / 4): // other requests have finished by then
		if d.master != nil {
			_ = d.master.EndRequests()
		}
		if d.volume != nil {
			d.volume.server.GiveUp()
		}
	}
}
