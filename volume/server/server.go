// Package server is the volume role of a daemon.
//
// The masters decide which nodes hold a volume and which is the primary, and record that in
// entries. An entry arrives as an order, in a master's response, or over a primary's stream.
// Each copy's replica.Replica follows the newest entry. A copy that the orders do not mention
// is never deleted (rules R6 and R14).
//
// New starts serving requests, Run keeps up the heartbeat, HandOver hands volumes over
// before a planned stop, and Close ends the rest. The caller opens and closes the store.
//
// A Server answers requests itself, and leaves all else to its parts. Each part uses only those
// above it in this list. All find the first three in env, and new.go connects the others:
//
//	volumeTable        the state of each volume; begin with state.go
//	package holders    finds the other nodes of a volume, holds requests, and reads from other copies
//	package scrub      finds damage and repairs it
//	coder              creates, sheds and removes our own shards
//	merger             merges the copies of a forked volume
//	replicationWriter  records a changed replication in the files
//	flusher            writes the index rows of the copies to their files
//	drainer            hands primaries over
//	reporter           describes the copies
//	heartbeat          sends reports and receives orders
//	runner             starts and ends copies, under the lock of their volume
//	reviver            takes failed copies into use again
//	remover, dropper   delete copies that the other copies make redundant
//	adopter            creates copies out of foreign files
//	creator, joiner    create copies: empty ones, or from shards
//	reconciler         decides what an entry calls for
//	logs               serves backups, with foreignReader, and restores
//
// An idle copy costs nothing. The loops examine only the volumes that were marked for them, and a few
// others in turn. Whatever changes a report must call MarkChanged or MarkActive, hold the volume's
// lock, or be a step of the copy.
//
// Locks are taken in this order: that of a volume (runner.lock), that of a copy or of the
// scrubber, that of the table. The other locks guard a few fields, and nothing waits under them.
package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"weedd/volume"
	"weedd/volume/base/progress"
)

// Server is the volume role. Safe for concurrent use.
type Server struct {
	*env
	cancel    context.CancelFunc  // ends env.ctx
	surveying *semaphore.Weighted // held while a survey runs for another node

	otherDisks *progress.Yardstick // see replica.Options

	// These talk to the leader, and carry out its orders.
	heartbeat      *heartbeat
	reporter       *reporter
	reconciler     *reconciler
	runner         *runner
	dropper        *dropper
	adopter        *adopter
	drainer        *drainer
	fullOrdersOnce sync.Once // closes env.fullOrders

	// These look after the copies.
	coder       *coder
	merger      *merger
	reviver     *reviver
	replication *replicationWriter
	flusher     *flusher
	gauges      *gauges

	stopping     atomic.Bool
	unhurried    atomic.Bool  // by the last orders
	ignoredOrder atomic.Int64 // the Clock of the last order that compact has ignored, in ns

	mu           sync.Mutex
	heardLeader  bool   // the leader has answered at least once
	otherCluster string // the cluster whose orders were refused last
}

// SetRepair changes Options.Repair and Options.HurriesRebuilds.
func (s *Server) SetRepair(rate int64, hurriesRebuilds bool) {
	s.throttle.SetRate(rate)
	s.throttle.HurryRebuilds(hurriesRebuilds)
}

// SetHold changes Options.Hold, for requests to come.
func (s *Server) SetHold(d time.Duration) { s.router.SetHold(d) }

// Waiting returns how many requests wait for a primary of their volume, or for a master
// that says where it is.
func (s *Server) Waiting() int64 { return s.router.Waiting() }

// GiveUp ends all waiting for volumes, now and later. It is for a stop while no master
// leads: then waiting does not help.
func (s *Server) GiveUp() { s.router.GiveUp() }

// Ready returns the reasons why this node should get no requests; none when it should.
func (s *Server) Ready() (reasons []string) {
	disks := s.opts.Store.Disks() // it may wait for a disk
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping.Load() {
		reasons = append(reasons, "the volume server is stopping")
	}
	if !s.heardLeader {
		reasons = append(reasons, "no leading master has answered yet")
	}
	if s.otherCluster != "" {
		reasons = append(reasons, fmt.Sprintf("the masters belong to cluster %s, but the data belongs to cluster %s", s.otherCluster, s.opts.ClusterID()))
	}
	usable := func(d volume.DiskReport) bool { return (d.Fenced == "" || d.Full) && !d.Missing } // a full disk still serves reads
	if !slices.ContainsFunc(disks, usable) {
		reasons = append(reasons, "no disk can be used")
	}
	return reasons
}

// HandOver prepares a planned stop, for as long as ctx allows. Ready reports the stop from
// now on, and every volume whose primary is here is handed over if another copy is in sync.
// Requests are still answered. Run must go on, so that the leader hears of it.
func (s *Server) HandOver(ctx context.Context) error {
	s.stopping.Store(true)
	copies, next := s.volumes.running()
	var g errgroup.Group
	g.SetLimit(parallelHandOvers)
	errs := make([]error, len(copies))
	for i, r := range copies {
		if e := r.Entry(); e.Primary != s.opts.Node || len(e.InSync) < 2 {
			continue // a volume that cannot be handed over takes writes to the end
		}
		g.Go(func() error {
			errs[i] = r.HandOver(ctx)
			return nil
		})
	}
	g.Wait() // the errors are in errs: one volume that stays must not hide the others
	for _, r := range append(copies, next...) {
		r.AnnounceStop()
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("hand volumes over: %w", err)
	}
	return nil
}

// Close ends all copies and the requests that wait for them. Run must have returned. The
// store stays open. If a disk hangs, Close gives up after a few seconds and returns
// volume.ErrUnavailable. It may be called twice.
func (s *Server) Close() error {
	s.stopping.Store(true)
	copies := s.volumes.close()
	s.cancel()
	closers := []func() error{s.volumes.awaitBackground}
	for _, r := range copies {
		closers = append(closers, r.Close)
	}
	if err := closeAll(closers); err != nil {
		return fmt.Errorf("close the copies: %w", err)
	}
	return nil
}
