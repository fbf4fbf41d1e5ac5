package server

import (
	"context"
	"sync"

	"weedd/volume/base/pace"
	"weedd/volume/store"
)

// Run keeps up a heartbeat with the leading master and carries out its orders, until ctx
// ends. Then it returns nil. Only goroutines that wait for a disk that hangs may still run
// after that.
func (s *Server) Run(ctx context.Context) error {
	var work sync.WaitGroup
	defer func() {
		if err := withDiskTimeout(func() error { work.Wait(); return nil }); err != nil {
			s.log.Error("stopping without waiting for unfinished disk operations", "err", err)
		}
	}()
	work.Go(func() { s.dropper.run(ctx) })
	work.Go(func() { s.adopter.run(ctx) })
	work.Go(func() { s.drainer.run(ctx) })
	work.Go(func() { s.replication.run(ctx) })
	work.Go(func() { s.merger.run(ctx) })
	work.Go(func() { s.reviver.run(ctx) })
	work.Go(func() { s.scrubber.RunPasses(ctx) })
	work.Go(func() { s.scrubber.RunRepairs(ctx) })
	work.Go(func() { s.foreignShards.Run(ctx) })
	for _, heavy := range []bool{false, true} {
		work.Go(func() { s.coder.run(ctx, heavy) })
	}
	work.Go(func() { s.opts.Store.Watch(ctx, s.disksChanged) })
	for dir := range s.flusher.written { // one for each, so that a disk that hangs delays no other
		work.Go(func() { s.flusher.run(ctx, dir) })
	}
	s.heartbeat.run(ctx)
	return nil
}

// disksChanged is called by the store when the state of a directory has changed. found are the volumes of a
// directory that has just appeared. disksChanged starts their copies, and reopens the copies whose disks can be
// written again. If there are any, the heartbeat starts over, so that the leader gets a full report and sends
// full orders.
func (s *Server) disksChanged(found []store.Served) {
	for _, v := range found {
		s.runner.serveFound(v)
	}
	thawed := s.runner.thaw()
	s.volumes.markDisksChanged()
	if len(found) > 0 || thawed {
		pace.Wake(s.heartbeat.restart)
	}
}
