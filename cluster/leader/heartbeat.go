package leader

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/cluster/topology"
	"weedd/volume"
)

const (
	// A volume server gets a sign of life as the answer to a report, which wakes nobody, unless
	// it got orders within minKeepAliveInterval. Without reports it gets one after
	// maxKeepAliveInterval. It reports every second, and hangs up after 2 s of silence.
	minKeepAliveInterval = 200 * time.Millisecond
	maxKeepAliveInterval = 1250 * time.Millisecond
	// overdueAfter is how long after its last report a server of a large cluster is probed.
	overdueAfter = 1250 * time.Millisecond
	// quickGossipMembers is up to how many members gossip finds a silent host as quickly as a probe.
	// memberlist waits for a suspect in proportion to the logarithm of their number, if that is over 1.
	quickGossipMembers = 10
	// dropRetryInterval is how soon an order to drop that was not obeyed is repeated: the node may
	// have found that a copy it must ask was not reachable.
	dropRetryInterval = 10 * time.Second
)

// ServeHeartbeat receives the reports of one volume server, and sends it orders whenever the catalog changes or a
// sign of life is due. It returns when the stream, ctx or the term ends, or the node opens a newer stream.
//
// The first report must be full. Reports must come at least once a second, if need be empty ones. recv is called on
// a goroutine that outlives ServeHeartbeat, so it must fail once ServeHeartbeat has returned. send is called by one
// goroutine at a time. Empty orders are signs of life.
func (l *Leader) ServeHeartbeat(
	ctx context.Context, recv func() (volume.Report, error), send func(volume.Orders) error,
) error {
	t, err := l.readyTerm(ctx)
	if err != nil {
		return err
	}
	done := make(chan struct{})
	defer close(done)
	reports, broken := receiveReports(recv, done)
	s := &heartbeatStream{t: t, send: send, dropSentAt: sentDrops{}, compactSentAt: map[volume.ID]time.Time{}}
	defer s.detach()
	keepAlive, overdue := time.NewTimer(maxKeepAliveInterval), time.NewTimer(overdueAfter)
	defer keepAlive.Stop()
	defer overdue.Stop()
	for { // each pass sends what is due, and then waits for a reason to look again
		confirmWanted := t.toConfirm.raised.Wait()
		decided := t.toConfirm.index.Load() // read before the catalog, so that the catalog includes this decision
		cat, changed := t.opt.Log.Catalog()
		if err := s.sendOrders(cat, decided); err != nil {
			return fmt.Errorf("send orders to node %s: %w", s.node, err)
		}
		if s.node != "" { // nothing is sent before the first report has named the node
			keepAlive.Reset(maxKeepAliveInterval - time.Since(s.sentAt))
		}
		select {
		case <-t.ctx.Done():
			return &cluster.NotLeaderError{}
		case <-ctx.Done():
			return fmt.Errorf("heartbeat of node %s: %w", s.node, ctx.Err())
		case err := <-broken:
			return fmt.Errorf("heartbeat of node %s: %w", s.node, err)
		case r := <-reports:
			if err := s.handleReport(r); err != nil {
				return err
			}
			overdue.Reset(overdueAfter)
		case <-overdue.C:
			// The node is silent. In a large cluster a probe finds out why sooner than gossip does.
			if members, _ := t.opt.Gossip.Watch(); s.node != "" && len(members) > quickGossipMembers {
				t.prober.probe(t.topo.Node(s.node))
			}
		case <-changed: // the catalog has changed
		case <-confirmWanted: // there are orders to send, or a decision to confirm
		case <-keepAlive.C:
			s.keepAliveDue = true
		}
	}
}

// receiveReports turns recv into channels. Its goroutine ends when recv fails, at the
// latest when the stream is over.
func receiveReports(recv func() (volume.Report, error), done <-chan struct{}) (<-chan volume.Report, <-chan error) {
	reports, broken := make(chan volume.Report), make(chan error, 1)
	go func() {
		for {
			r, err := recv()
			if err != nil {
				broken <- err
				return
			}
			select {
			case reports <- r:
			case <-done:
				return
			}
		}
	}()
	return reports, broken
}

// heartbeatStream is the leader's side of one heartbeat. One goroutine uses it.
type heartbeatStream struct {
	t    *term
	send func(volume.Orders) error
	node volume.NodeID // "" until the first report
	id   uint64        // of topology

	sentCatalog     *catalog.Catalog // the catalog that the last orders were made from
	sentDecided     uint64           // the last decision that it was asked to confirm
	inFullReport    bool             // the next report continues a full one
	hasNewReport    bool             // it has reported something since its strays were checked
	sentAt          time.Time        // when the last orders were sent
	keepAliveDue    bool             // a sign of life is due
	straysCheckedAt time.Time        // when its strays were checked
	dropSentAt      sentDrops
	compactSentAt   map[volume.ID]time.Time // when it was last sent the order to compact a volume
}

// dropKey identifies an order to drop. An order for a newer epoch is a new one.
type dropKey struct {
	volume volume.ID
	copy   volume.CopyID
	epoch  volume.Epoch
}

// sentDrops has when a node last got each order to drop.
type sentDrops map[dropKey]time.Time

// takeDue returns the drops except those that the node got within dropRetryInterval, and notes them as sent.
func (sentAt sentDrops) takeDue(drops []volume.Drop, now time.Time) (due []volume.Drop) {
	for _, d := range drops {
		key := dropKey{d.Volume, d.Copy, d.Epoch}
		if last, ok := sentAt[key]; !ok || now.Sub(last) >= dropRetryInterval {
			sentAt[key] = now
			due = append(due, d)
		}
	}
	return due
}

// handleReport records one report in the topology, and wakes the round loop if it has news. The first report names
// the node of the stream.
func (s *heartbeatStream) handleReport(r volume.Report) error {
	now := time.Now()
	switch {
	case s.node == "" && (r.Node == "" || !r.Full):
		return fmt.Errorf("%w: a heartbeat must begin with a full report that names its node", volume.ErrBadRequest)
	case s.node == "":
		s.attach(r.Node, now)
	case s.node != r.Node:
		return fmt.Errorf("%w: received a report from node %s on the heartbeat of node %s",
			volume.ErrBadRequest, r.Node, s.node)
	}
	if r.Full || s.inFullReport { // a full report may come in several parts
		s.t.skipUngrantedKeys(r)
		s.inFullReport = r.More
	}
	news, current := s.t.topo.Report(s.id, r, now)
	if !current {
		return fmt.Errorf("heartbeat of node %s: %w: the node has opened a newer stream", s.node, volume.ErrStale)
	}
	s.hasNewReport = s.hasNewReport || news
	// a report gets an answer, but not too often
	s.keepAliveDue = s.keepAliveDue || now.Sub(s.sentAt) >= minKeepAliveInterval
	cat, _ := s.t.opt.Log.Catalog()
	s.t.s3Doubts.noteCutTails(cat, r.CutTails)
	if news || completesRestore(cat, r) {
		s.t.observed.Raise()
	}
	return nil
}

// attach makes this stream the current one of the node that its first report names.
func (s *heartbeatStream) attach(node volume.NodeID, now time.Time) {
	s.node = node
	s.id = s.t.topo.Attach(node, now)
	cat, _ := s.t.opt.Log.Catalog()
	s.t.s3Doubts.noteReturn(cat, s.node) // it may have been restored from a snapshot, and lack blobs
	s.t.log.Info("volume server connected", "peer", s.node)
}

// sendOrders sends the node the changed entries, and the orders that are due: to drop, compact, hand over (Yield),
// drain, or remove SeaweedFS's read-only mark (Unmark). decided is the newest decision that the node is to confirm. It
// sends nothing before the node's first report, or if there is nothing new and no sign of life is due.
func (s *heartbeatStream) sendOrders(cat *catalog.Catalog, decided uint64) error {
	if s.node == "" {
		return nil
	}
	o := volume.Orders{
		Full:     s.sentCatalog == nil,
		Cluster:  cat.ClusterID(),
		Replaces: cat.Inherited().Clusters,
		Limit:    s.t.opt.Placement.VolumeLimit,
	}
	if s.sentCatalog != cat {
		o.Entries = s.t.topo.EntriesFor(s.node, s.sentCatalog, cat)
		o.Drain = s.changedDrain(cat)
	}
	now := time.Now()
	// Copies to drop are sought when the catalog or the node's report has changed, or an order may need repeating.
	if s.sentCatalog != cat || s.hasNewReport || now.Sub(s.straysCheckedAt) > dropRetryInterval {
		o.Drop = s.dropOrders(cat, now)
		s.straysCheckedAt, s.hasNewReport = now, false
	}
	// The leftOvers are orders to set aside SeaweedFS's files that their adopted volumes no longer need.
	o.Drop = append(o.Drop, s.dropSentAt.takeDue(s.t.leftOvers.ordersFor(s.node), now)...)
	o.Compact = s.t.compactions.ordersFor(s.node, now, s.compactSentAt)
	// The next three only go along with other orders or a sign of life; they are no reason to send.
	o.Unhurried = s.t.compactions.unhurried.Load()
	o.Pressed = s.t.roomMaker.isUrgent(now)
	o.Freeable = s.t.space.freeableOn(s.node)
	o.Yield = s.t.primaries.ordersFor(s.node)
	o.Unmark = s.t.unmark.ordersFor(s.t.topo, s.node, now)
	s.sentCatalog = cat
	if decided > s.sentDecided {
		o.Decided, s.sentDecided = decided, decided
	}
	if !s.keepAliveDue && !hasNews(&o) {
		return nil
	}
	s.keepAliveDue, s.sentAt = false, now
	return s.send(o)
}

// changedDrain returns what is drained on the node; nil if it was told that already.
func (s *heartbeatStream) changedDrain(cat *catalog.Catalog) *volume.DrainOrder {
	d := topology.Draining(cat, s.node)
	if s.sentCatalog != nil && reflect.DeepEqual(d, topology.Draining(s.sentCatalog, s.node)) {
		return nil
	}
	return &d
}

// hasNews reports whether o is more than a sign of life.
func hasNews(o *volume.Orders) bool {
	listed := len(o.Entries) + len(o.Drop) + len(o.Compact) + len(o.Yield) + len(o.Unmark)
	return o.Full || o.Decided != 0 || o.Drain != nil || listed > 0
}

// dropOrders lists the orders to delete the copies on this stream's node that no entry names. An order is repeated only
// after dropRetryInterval.
func (s *heartbeatStream) dropOrders(cat *catalog.Catalog, now time.Time) []volume.Drop {
	out := s.dropSentAt.takeDue(placement.PlanDrops(s.t.topo.Strays(cat, s.node), cat.Volume), now)
	for _, d := range out {
		s.t.log.Info("drop ordered", "peer", s.node, "volume", d.Volume, "copy", d.Copy, "epoch", d.Epoch,
			"deleted", d.Deleted, "forgotten", d.Forgotten)
	}
	// Older records no longer delay any order, and would only pile up.
	maps.DeleteFunc(s.dropSentAt, func(_ dropKey, last time.Time) bool { return now.Sub(last) >= 2*dropRetryInterval })
	return out
}

// detach notes that the stream is over, and probes the node at once to see whether its process has died. There
// is nothing to probe if the node has opened a newer stream, or the term is over.
func (s *heartbeatStream) detach() {
	if s.node == "" {
		return
	}
	wasCurrent := s.t.topo.Detach(s.node, s.id)
	if !wasCurrent || s.t.ctx.Err() != nil {
		return
	}
	s.t.log.Info("volume server disconnected", "peer", s.node)
	s.t.observed.Raise()
	s.t.prober.probe(s.t.topo.Node(s.node))
}
