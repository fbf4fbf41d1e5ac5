package server

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"weedd/volume"
	"weedd/volume/replica"
	"weedd/volume/store"
)

// A volume moves to another directory of this node by means of a second copy, the
// successor. It joins while the old copy is still served, and only follows: nothing is
// read from it. One decision of the masters puts it in the place of the old copy, which is
// then dropped by order (rule R14). See volume/DESIGN.md.

// successor is the copy that will replace the copy being served.
type successor struct {
	copy *replica.Replica  // nil if it is not here
	lost volume.CopyReport // if copy is nil, the reason
}

// successor returns the copy that will replace the copy being served, or nil.
func (s *Server) successor(id volume.ID) *replica.Replica {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.next[id].copy
}

// stale reports whether a copy here knows a newer entry than e.
func (s *Server) stale(e volume.Entry) bool {
	for _, r := range []*replica.Replica{s.copy(e.Volume), s.successor(e.Volume)} {
		if r != nil && r.Entry().Version > e.Version {
			return true
		}
	}
	return false
}

// succeed starts serving the copy that e names for this node, if another one was served
// until now.
func (s *Server) succeed(e volume.Entry, copy volume.CopyID) {
	v := s.beside(e.Volume, copy)
	if v == nil || s.stale(e) {
		return
	}
	next := s.successor(e.Volume)
	if next == nil || next.Self().Copy != copy {
		next = s.open(v)
	}
	if !s.replace(next, e) {
		_ = next.Close() // it has done nothing yet
	}
}

// replace serves next instead of the copy served until now. That one learns e and ends.
// replace takes no lock of a copy, and reports false after Close.
func (s *Server) replace(next *replica.Replica, e volume.Entry) bool {
	id := e.Volume
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.copies[id]
	if s.closed || old == next {
		return old == next
	}
	s.opts.Store.Serve(id, next.Self().Copy)
	s.copies[id], s.dirty[id] = next, true
	other := s.next[id].copy
	delete(s.next, id)
	delete(s.lost, id)
	for _, r := range []*replica.Replica{old, other} {
		if r != nil && r != next {
			s.work.Go(func() {
				r.Learn(e) // so that waiting requests go on with the other copy
				_ = r.Close()
			})
		}
	}
	s.log.Info("switched to another copy of the volume on this node", "volume", id, "copy", next.Self().Copy, "epoch", e.Epoch)
	return true
}

// learned is called when copy r may have learned an entry, with the lock of r held. If the
// entry lists the successor as in sync, the successor is served before it answers anything
// in that epoch: the old copy may lack what is acknowledged from then on.
func (s *Server) learned(r *replica.Replica) {
	s.mu.Lock()
	next := s.next[r.Entry().Volume].copy
	s.mu.Unlock()
	if next == nil {
		return
	}
	switch e := r.Entry(); {
	case !slices.Contains(e.InSync, next.Self()):
	case r == next:
		s.replace(r, e)
	default:
		s.background(func() { s.obeyEntry(e) })
	}
}

// follow makes the successor that e names follow, and ends one that e does not name. It
// returns the successor if it has to be made first.
func (s *Server) follow(e volume.Entry) (toMake volume.Holder) {
	h, moves := e.Successor(s.opts.Node)
	if s.stale(e) {
		return volume.Holder{}
	}
	s.showAll(e)
	r := s.successor(e.Volume)
	if r != nil && r.Self() == h && s.stranded(e) == nil {
		r.Learn(e)
		return volume.Holder{}
	}
	if r != nil || !moves {
		s.endSuccessor(e.Volume)
	}
	if !moves {
		return volume.Holder{}
	}
	if v := s.beside(e.Volume, h.Copy); v != nil {
		if s.stranded(e) != nil {
			return h // to be filled
		}
		s.run(e, v)
		return volume.Holder{}
	}
	if s.isJoining(e.Volume, h) {
		return volume.Holder{}
	}
	if s.opts.Ledger.Made(e.Volume, h.Copy) {
		s.loseSuccessor(e, h, volume.CopyLost, "this node created the copy earlier, but its files are gone")
		return volume.Holder{}
	}
	return h
}

// run starts the successor v.
func (s *Server) run(e volume.Entry, v *store.Volume) {
	r := s.open(v)
	s.mu.Lock()
	closed := s.closed
	if !closed {
		s.next[e.Volume] = successor{copy: r}
	}
	s.mu.Unlock()
	if closed {
		_ = r.Close() // it has done nothing yet
		return
	}
	r.Learn(e)
	s.touch(e.Volume)
}

// makeSuccessor makes the copy h, which e orders, in another directory than the one served.
func (s *Server) makeSuccessor(e volume.Entry, h volume.Holder) {
	v := s.beside(e.Volume, h.Copy)
	if v == nil {
		v = s.createSuccessor(e, h)
	}
	switch from := s.stranded(e); {
	case v == nil:
	case from != nil:
		s.rescue(e, from, v)
	default:
		s.run(e, v)
	}
}

// createSuccessor makes the files of the copy h; nil if that fails.
func (s *Server) createSuccessor(e volume.Entry, h volume.Holder) *store.Volume {
	err := s.opts.Ledger.Make(e.Volume, h.Copy, e.Version)
	if err != nil {
		s.log.Warn("refused an order to create a copy", "volume", e.Volume, "copy", h.Copy, "epoch", e.Epoch, "err", err)
		return nil
	}
	v, err := s.opts.Store.CreateBeside(e.Volume, s.specHere(e), h.Copy)
	if err != nil {
		s.loseSuccessor(e, h, volume.CopyFailed, err.Error())
		return nil
	}
	s.log.Info("started moving the volume to another directory", "volume", e.Volume, "copy", h.Copy, "epoch", e.Epoch, "dir", v.Dir())
	return v
}

// loseSuccessor notes that the copy h is not here, and why.
func (s *Server) loseSuccessor(e volume.Entry, h volume.Holder, state volume.CopyState, why string) {
	s.mu.Lock()
	was := s.next[e.Volume].lost
	s.next[e.Volume] = successor{lost: volume.CopyReport{Volume: e.Volume, Copy: h.Copy, Spec: e.Spec, State: state, Reason: why}}
	s.mu.Unlock()
	if was.Copy != h.Copy {
		s.log.Error("copy is missing on this node", "volume", e.Volume, "copy", h.Copy, "epoch", e.Epoch, "err", why)
	}
	s.touch(e.Volume)
}

// endSuccessor ends the successor of a volume, if there is one. Its files stay.
func (s *Server) endSuccessor(id volume.ID) {
	s.mu.Lock()
	was, there := s.next[id]
	delete(s.next, id)
	s.mu.Unlock()
	if was.copy != nil {
		_ = inTime(was.copy.Close) // nothing waits for it
	}
	if there {
		s.touch(id)
	}
}

// beside finds a copy that is not served, nil without one.
func (s *Server) beside(id volume.ID, copy volume.CopyID) *store.Volume {
	for _, v := range s.opts.Store.Beside() {
		if v.ID() == id && v.CopyID() == copy {
			return v
		}
	}
	return nil
}

// besideReport reports on the successor of a volume, or else on a copy that is left over; nil
// without one.
func (s *Server) besideReport(id volume.ID) *volume.CopyReport {
	s.mu.Lock()
	next, moves := s.next[id]
	s.mu.Unlock()
	if moves && next.copy == nil {
		return &next.lost
	}
	for _, v := range s.opts.Store.Beside() {
		if v.ID() != id || moves && v.CopyID() != next.copy.Self().Copy {
			continue
		}
		rep := leftReport(v)
		if moves {
			rep = next.copy.Report()
		}
		rep = withSuper(rep, v)
		reach := v.Reach()
		rep.Dir, rep.NoRoom = v.Dir(), reach.Full
		if reach.Lost { // also if it has failed: no drop could reach it
			rep.State, rep.Reason = volume.CopyLost, "cannot reach its disk: "+reach.Fenced.Error()
		}
		return &rep
	}
	return nil
}

// leftReport describes a copy that has no runtime.
func leftReport(v *store.Volume) volume.CopyReport {
	rep := volume.CopyReport{Volume: v.ID(), Copy: v.CopyID(), Spec: v.Spec(), State: volume.CopyHealthy, Epoch: newestEpoch(v), Generation: generation(v),
		Committed: v.Committed()}.With(v.Stats())
	if err := v.Failed(); err != nil {
		rep.State, rep.Reason = volume.CopyFailed, err.Error()
	}
	return rep
}

// generation returns the generation of the files of v.
func generation(v *store.Volume) uint32 {
	list := v.Epochs()
	if len(list) == 0 {
		return 0
	}
	return list[len(list)-1].Generation
}

// sameReport compares two reports, including those on a copy beside.
func sameReport(a, b volume.CopyReport) bool {
	x, y := a.Beside, b.Beside
	a.Beside, b.Beside = nil, nil
	return a == b && (x == y || x != nil && y != nil && *x == *y)
}

// dropBeside is drop for a copy that is not served.
func (s *Server) dropBeside(ctx context.Context, d volume.Drop, v *store.Volume) error {
	e, end, err := s.mayEnd(ctx, d, v)
	if err != nil {
		return err
	}
	k := s.keep(d.Volume)
	defer s.free(d.Volume, k)
	self := volume.Holder{Node: s.opts.Node, Copy: d.Copy}
	if r := s.copy(d.Volume); r != nil && !d.Ended() {
		if _, named := r.Entry().Names(self); named && r.Entry().Epoch >= d.Epoch {
			return fmt.Errorf("%w: the volume's entry lists the copy again", volume.ErrStale)
		}
	}
	if r := s.successor(d.Volume); r != nil && r.Self() == self {
		s.endSuccessor(d.Volume)
	}
	if err := end(d); err != nil {
		return err
	}
	s.forget(e)
	s.touch(d.Volume)
	return nil
}

// dialHere opens a link to another copy of a volume on this node.
func (s *Server) dialHere(id volume.ID) (replica.Link, error) {
	there, back := make(chan *replica.Message), make(chan *replica.Message)
	ended := make(chan struct{})
	end := sync.OnceFunc(func() { close(ended) })
	near, far := &wire{there, back, ended, end}, &wire{back, there, ended, end}
	if !s.background(func() {
		defer far.Close()
		if err := s.Follow(s.ctx, id, far); err != nil {
			s.log.Debug("stream within the node ended", "volume", id, "err", err)
		}
	}) {
		return nil, volume.ErrClosed
	}
	return near, nil
}

// wire is one end of a link between two copies of this node.
type wire struct {
	out   chan<- *replica.Message
	in    <-chan *replica.Message
	ended <-chan struct{}
	end   func()
}

// Send implements replica.Link.
func (w *wire) Send(m *replica.Message) error {
	select {
	case w.out <- m:
		return nil
	case <-w.ended:
		return volume.ErrClosed
	}
}

// Recv implements replica.Link.
func (w *wire) Recv() (*replica.Message, error) {
	select {
	case m := <-w.in:
		return m, nil
	case <-w.ended:
		return nil, volume.ErrClosed
	}
}

// Close implements replica.Link.
func (w *wire) Close() { w.end() }

// begun is a link whose first message was read already.
type begun struct {
	replica.Link
	first *replica.Message
}

// Recv implements replica.Link.
func (b *begun) Recv() (*replica.Message, error) {
	if m := b.first; m != nil {
		b.first = nil
		return m, nil
	}
	return b.Link.Recv()
}
