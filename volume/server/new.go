package server

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/replica"
	"weedd/volume/server/holders"
	"weedd/volume/server/scrub"
	"weedd/volume/store"
)

// New starts the copies of all volumes in the store that are ours. They take no
// writes before an entry is known. Close must be called.
func New(o Options) *Server {
	o.ReportEvery = cmp.Or(o.ReportEvery, time.Second)
	ctx, cancel := context.WithCancel(context.Background())
	ev := &env{opts: o, log: o.Logger, metrics: newMetrics(), throttle: new(replica.Throttle), ctx: ctx, startedAt: time.Now(), fullOrders: make(chan struct{}), sweepSize: 32, volumes: newVolumeTable(o)}
	s := &Server{env: ev, cancel: cancel, surveying: semaphore.NewWeighted(1), otherDisks: o.OwnDisks.ForOthers()}
	s.createParts()
	s.SetRepair(o.Repair, o.HurriesRebuilds)
	s.SetHold(cmp.Or(o.Hold, 10*time.Second))
	for _, v := range o.Store.ForeignVolumes() {
		s.log.Info("volume is foreign (not adopted by weedd): served for reads only", "volume", v.ID())
	}
	for _, v := range o.Store.Volumes() {
		r := s.openReplica(v)
		s.volumes.update(v.ID(), func(st *volumeState) { st.copy = r })
	}
	o.Elsewhere.Connect(s.holders)
	return s
}

// createParts creates the parts from the bottom up. A part points only to those before it;
// what it needs of a later one, it gets as a function or a small interface.
func (s *Server) createParts() {
	ev, o := s.env, s.opts
	s.router = holders.NewRouter(s.ctx, holders.Options{
		Node: o.Node, Store: o.Store, Volumes: s.volumes, Master: o.Master, Peers: o.Peers, Remote: o.Remote, Throttle: s.throttle, OwnDisks: o.OwnDisks,
		Logger: s.log, Now: o.Now, Forwards: s.metrics.forwards, RemoteReads: s.metrics.remoteReads,
	})
	s.holders = holders.NewClient(s.router, s)
	s.foreignShards = holders.NewForeignShards(s.router)

	s.scrubber = scrub.New(scrub.Options{
		Node: o.Node, Store: o.Store, Ledger: o.Ledger, Volumes: s.volumes, Holders: s.holders, Period: o.Scrub, IsBusy: s.throttle.IsBusy,
		Logger: s.log, Now: o.Now, Scrubbed: s.metrics.scrubbed, Damaged: s.metrics.damaged, Repaired: s.metrics.repaired,
	})
	s.coder = &coder{env: ev, deleteFiles: s.deleteInVolume,
		light: pace.NewWorklist[volume.ID](), heavy: pace.NewWorklist[volume.ID](), written: pace.NewWorklist[volume.ID](),
		heavySlot: semaphore.NewWeighted(1), jobs: map[volume.ID]codingJob{}}
	s.merger = &merger{env: ev, wakeup: make(chan struct{}, 1)}
	s.replication = &replicationWriter{env: ev, due: pace.NewWorklist[volume.ID]()}
	s.flusher = newFlusher(ev)
	s.drainer = &drainer{env: ev, due: pace.NewWorklist[volume.ID]()}

	s.reporter = &reporter{env: ev, coder: s.coder, merger: s.merger}
	s.gauges = newGauges(ev, s.reporter)
	s.heartbeat = &heartbeat{env: ev, reporter: s.reporter, obey: s.obey, restart: make(chan struct{}, 1)}

	s.runner = &runner{env: ev, open: s.openReplica, onGone: s.coder.forget, reconcile: func(e volume.Entry) { s.reconciler.reconcile(e) }}
	s.reviver = &reviver{env: ev, runner: s.runner}
	remover := &remover{env: ev}
	s.dropper = &dropper{env: ev, runner: s.runner, remover: remover, wakeup: make(chan struct{}, 1)}
	s.adopter = &adopter{env: ev, runner: s.runner, wakeup: make(chan struct{}, 1)}
	creator := &creator{env: ev, runner: s.runner, remover: remover, reporter: s.reporter}
	joiner := &joiner{env: ev, runner: s.runner, creator: creator, heavySlot: s.coder.heavySlot}
	s.reconciler = &reconciler{env: ev, runner: s.runner, creator: creator, joiner: joiner, adopter: s.adopter,
		creating: make(chan struct{}, parallelCreations)}
}

// openReplica starts the runtime of one copy.
func (s *Server) openReplica(v *store.Volume) (r *replica.Replica) {
	id := v.ID()
	// Each of these puts the volume on a worklist: of the heartbeat, the flusher and the coder.
	report, flush, code := s.volumes.active.Marker(id), s.flusher.marker(v), s.coder.written.Marker(id)
	flush()            // recovery may have left index rows in memory
	var version uint64 // of the entry at the last change; guarded by the lock of r
	r = replica.New(replica.Options{
		Self: volume.Holder{Node: s.opts.Node, Copy: v.CopyID()}, Volume: id, Log: v,
		DiskHangs: func() bool { return v.Health().Fenced != nil },
		LastBeat:  v.LastBeat, AwaitBacklogTurn: v.AwaitBacklogTurn, OwnDisks: s.opts.OwnDisks, OtherDisks: s.otherDisks,
		Dial: func(ctx context.Context, node volume.NodeID) (replica.Link, error) {
			if node == s.opts.Node {
				return s.dialLocal(id)
			}
			n, err := s.router.FindNode(ctx, id, node)
			if err != nil {
				return nil, err
			}
			return s.opts.Remote.Dial(ctx, n)
		},
		SendRequest: s.leaderRequests(v),
		Confirm: func(ctx context.Context, node volume.NodeID, id volume.ID, epoch volume.Epoch, from volume.Holder) (int64, error) {
			n, err := s.router.FindNode(ctx, id, node)
			if err != nil {
				return 0, err
			}
			return s.opts.Remote.Confirm(ctx, n, id, epoch, from)
		},
		Repair:    s.holders.FetchRecord,
		Compacted: s.metrics.countCompaction,
		Active:    func() { report(); flush(); code() },
		Changed: func() {
			s.copyChanged(id, r)
			if r.Entry().Version != version {
				version = r.Entry().Version
				s.entryArrived(id)
			}
		},
		Throttle: s.throttle, Tracer: s.opts.Tracer, Logger: s.log, Now: s.opts.Now,
	})
	return r
}

// copyChanged wakes the parts that a change of the copy r may concern. The lock of r is held.
func (s *Server) copyChanged(id volume.ID, r *replica.Replica) {
	s.volumes.MarkChanged(id)
	s.scrubber.WakeRepairs() // a copy with good bytes may have come in sync
	s.reconciler.switchIfInSync(r)
	s.merger.wakeFor(r)
	s.coder.wake(id)
}

// entryArrived wakes the parts that compare a copy with its entry.
func (s *Server) entryArrived(id volume.ID) {
	s.drainer.due.Add(id)
	s.replication.due.Add(id)
}

// leaderRequests returns the function with which the copy v sends requests to the leader. For a copy on a
// read-only disk, that function only fails. Its report already tells the leader of the disk, and a request
// would present the copy as failed for good.
func (s *Server) leaderRequests(v *store.Volume) func(context.Context, volume.Request) (volume.Entry, error) {
	if !v.Frozen() {
		return s.opts.Master.SendRequest
	}
	return func(context.Context, volume.Request) (volume.Entry, error) {
		return volume.Entry{}, fmt.Errorf("%w: its disk is read-only", volume.ErrUnavailable)
	}
}

// dialLocal opens a link to another copy of a volume on this node.
func (s *Server) dialLocal(id volume.ID) (replica.Link, error) {
	there, back := make(chan *replica.Message), make(chan *replica.Message)
	ended := make(chan struct{})
	end := sync.OnceFunc(func() { close(ended) })
	ours, theirs := &localLink{there, back, ended, end}, &localLink{back, there, ended, end}
	started := s.volumes.Background(func() {
		defer theirs.Close()
		if err := s.Follow(s.ctx, id, theirs); err != nil {
			s.log.Debug("stream within the node ended", "volume", id, "err", err)
		}
	})
	if !started {
		return nil, volume.ErrClosed
	}
	return ours, nil
}
