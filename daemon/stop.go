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

// stop is the planned stop. Whatever takes longer than Limits.Stop is cut off.
func (d *Daemon) stop() error {
	within := time.Duration(d.stopLimit.Load())
	ctx, cancel := context.WithTimeout(context.Background(), within)
	led, unled := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel()
	watch.Go(func() { d.whileLed(ctx, unled) })
	d.notifyStopping(within)
	d.stopOnce.Do(func() { close(d.stopping) })
	if !d.alone() { // a node alone stays ready: its uploads would wait in vain for another one
		d.mesh.SetSelf(func(n *cluster.Node) { n.Ready, n.Stopping = false, true })
	}
	for _, s := range d.httpServers() {
		s.Leave()
	}
	left := time.NewTimer(leaveTime)
	defer left.Stop()
	d.handOver(led)
	<-left.C
	var wg sync.WaitGroup
	for _, s := range d.servers() {
		wg.Go(func() {
			if err := s.Shutdown(ctx); err != nil {
				d.log.Warn("requests were aborted: they did not finish within limits.stop", "err", err)
				_ = s.Close()
			}
		})
	}
	wg.Wait()
	wg.Go(func() { _ = d.tracer.Close(ctx) }) // spans that cannot be sent are lost
	if err := d.mesh.Leave(ctx); err != nil {
		d.log.Debug("leave gossip", "err", err)
	}
	wg.Wait()
	return nil
}

// alone reports whether no other node is alive.
func (d *Daemon) alone() bool {
	nodes, _ := d.mesh.Watch()
	return !slices.ContainsFunc(nodes, func(n cluster.Node) bool { return n.Alive && n.ID != d.dir.Node() })
}

// leaveTime is how long clients have to leave: every answer now closes its connection.
// Then Shutdown closes the connections that remain. Those are seldom used; a client
// that sends a request at that very moment loses it.
const leaveTime = 300 * time.Millisecond

// handOver gives this node's volumes and its leadership to other nodes.
func (d *Daemon) handOver(ctx context.Context) {
	if d.volume != nil {
		if err := d.volume.server.HandOver(ctx); err != nil {
			d.log.Warn("not all volumes could be handed over", "err", err)
		}
	}
	if d.master != nil {
		if err := d.master.HandOver(ctx); err != nil {
			d.log.Warn("leadership of the masters could not be handed over", "err", err)
		}
	}
}

// leaderless is how long a planned stop waits for the masters to have a leader. An
// election takes about one second.
const leaderless = 2 * time.Second

// whileLed watches over a planned stop until ctx ends. When no master has led for the
// time of leaderless, nobody can take anything over: it calls unled, and soon after
// ends the requests that wait for a leader.
func (d *Daemon) whileLed(ctx context.Context, unled context.CancelCauseFunc) {
	for led := time.Now(); time.Since(led) < leaderless; {
		ask, done := context.WithTimeout(ctx, leaderless/4)
		if d.client.Led(ask) {
			led = time.Now()
		}
		<-ask.Done() // also paces the loop
		done()
		if ctx.Err() != nil {
			return
		}
	}
	unled(fmt.Errorf("%w: no master leads", volume.ErrUnavailable))
	select {
	case <-ctx.Done():
	case <-time.After(leaderless / 4): // other requests have finished by then
		if d.master != nil {
			_ = d.master.EndRequests()
		}
		if d.volume != nil {
			d.volume.server.GiveUp()
		}
	}
}
