package server

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
)

// obey carries out one message of orders from the leader, after checking that they come from this node's cluster. It
// passes each entry to the copy here, and hands the orders to drain, hand over, compact, unmark and drop to their
// workers. Full orders are the first of a stream and have all entries for this node, so they also start the work that
// waits for those. Lost or repeated orders do no harm, and a volume that they do not mention stays as it is.
func (s *Server) obey(o volume.Orders) {
	if err := errors.Join(s.leaveReplacedCluster(o), s.acceptCluster(o.Cluster)); err != nil {
		s.log.Error("orders refused", "err", err)
		return
	}
	s.mu.Lock()
	s.heardLeader, s.otherCluster = true, ""
	s.mu.Unlock()
	if o.Full { // the leader may be a new one, whose entries must replace the cached ones
		s.router.DoubtRoutes()
	}
	if o.Drain != nil {
		s.drainer.drain(*o.Drain)
	}
	if len(o.Entries) > 0 { // orders that only show that the leader is alive must not wait for a disk
		if err := s.opts.Ledger.RecordNamed(o.Entries); err != nil { // the copies that they name are of this cluster
			s.log.Warn("cannot write the ledger of copies", "err", err)
		}
	}
	for _, e := range o.Entries {
		s.volumes.AllowIfRestored(e) // a deleted volume may be back from a backup
		s.dropper.revoke(e)          // a copy that e names again must not be dropped
		s.reconciler.reconcile(e)
		s.entryArrived(e.Volume)
	}
	s.drainer.requestHandOvers(o.Yield)
	s.unhurried.Store(o.Unhurried)
	s.pressed.Store(o.Pressed)
	s.opts.Store.HurryCompactions(o.Pressed)
	s.freeable.Store(&freeable{o.Freeable, time.Now()})
	for _, c := range o.Compact {
		s.volumes.Background(func() { s.compact(c) }) // it may read from the disk
	}
	s.unmark(o.Unmark)
	s.dropper.order(o.Drop)
	if o.Full {
		s.fullOrdersOnce.Do(func() { close(s.fullOrders) })
		s.scrubber.WakePasses() // some passes wait until it is known where the other copies are
		s.coder.wake(s.servedIDs()...)
	}
	// The orders so far cover all that the masters have decided up to o.Decided. Cached routes may be older than
	// that. The next report confirms the number to the leader.
	if o.Decided != 0 {
		s.router.ExpireRoutes()
		s.volumes.setConfirmedDecision(o.Decided)
		pace.Wake(s.volumes.changed)
	}
}

// compact carries out an order to compact. It ignores one that the leader has given without knowing of the copy's
// damage, because a copy that returns can repair only records that have not moved (rule R32).
func (s *Server) compact(c volume.CompactOrder) {
	r := s.volumes.Copy(c.Volume)
	v, err := s.opts.Store.Volume(c.Volume)
	if r == nil || err != nil {
		return
	}
	if c.Rewrite == nil && s.scrubber.ExamineFirst(v) || s.ignoredOrder.Load() == c.Clock.UnixNano() { // the leader repeats an order
		s.ignoredOrder.Store(c.Clock.UnixNano())
		return
	}
	if err := r.Compact(c); err != nil {
		s.log.Info("cannot compact the volume now", "volume", c.Volume, "epoch", c.Epoch, "err", err)
	}
}

// acceptCluster checks that the leader is of the cluster that the data belongs to. Data without a
// cluster joins the first one that sends orders.
func (s *Server) acceptCluster(cluster string) error {
	ours := s.opts.ClusterID()
	switch {
	case cluster == "":
		return fmt.Errorf("%w: the orders name no cluster", volume.ErrBadRequest)
	case ours == "":
		if err := s.opts.SetClusterID(cluster); err != nil {
			return fmt.Errorf("record cluster %s: %w", cluster, err)
		}
	case ours != cluster:
		s.mu.Lock()
		s.otherCluster = cluster
		s.mu.Unlock()
		return fmt.Errorf("%w: the orders come from cluster %s, but the data directory belongs to cluster %s", volume.ErrUnauthorized, cluster, ours)
	}
	return nil
}

// leaveReplacedCluster leaves this node's cluster if the orders come from one that has taken it over (rule
// R26). It then starts a new heartbeat stream. Only the first orders of a stream have all entries, and this node may
// have refused those of the present stream while it belonged to the old cluster.
func (s *Server) leaveReplacedCluster(o volume.Orders) error {
	ours := s.opts.ClusterID()
	if !slices.Contains(o.Replaces, ours) {
		return nil
	}
	if err := s.opts.LeaveCluster(); err != nil {
		return fmt.Errorf("leave cluster %s: %w", ours, err)
	}
	pace.Wake(s.heartbeat.restart)
	return nil
}
