package server

import (
	"errors"
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/store"
)

// obey carries out the orders of the leader. Lost or repeated orders do no harm, and a
// volume that they do not mention stays as it is.
func (s *Server) obey(o volume.Orders) {
	if err := errors.Join(s.changeOver(o), s.accept(o.Cluster)); err != nil {
		s.log.Error("orders refused", "err", err)
		return
	}
	s.mu.Lock()
	s.beating, s.foreign = true, ""
	s.mu.Unlock()
	if o.Drain != nil {
		s.drain(*o.Drain)
	}
	if len(o.Entries) > 0 { // a sign of life must not wait for the ledger's disk
		if err := s.opts.Ledger.Named(o.Entries); err != nil {
			s.log.Warn("cannot write the ledger of copies", "err", err)
		}
	}
	for _, e := range o.Entries {
		s.mu.Lock()
		if p, ok := s.drops[e.Volume]; ok && p.revokedBy(e, s.opts.Node) {
			delete(s.drops, e.Volume)
		}
		s.mu.Unlock()
		s.obeyEntry(e)
	}
	for _, y := range o.Yield {
		s.mu.Lock()
		s.yields[y.Volume] = y.Epoch
		s.mu.Unlock()
	}
	if len(o.Entries)+len(o.Yield) > 0 {
		s.wakeHandOver()
		s.wakeReplication()
	}
	for _, c := range o.Compact {
		if r := s.copy(c.Volume); r != nil {
			if err := r.Compact(c); err != nil {
				s.log.Info("cannot compact the volume now", "volume", c.Volume, "epoch", c.Epoch, "err", err)
			}
		}
	}
	s.unmark(o.Unmark)
	if len(o.Drop) > 0 {
		s.mu.Lock()
		for _, d := range o.Drop {
			s.drops[d.Volume] = s.drops[d.Volume].order(d, time.Now())
			if j := s.joins[d.Volume]; j != nil && (d.Ended() || d.Copy == j.copy.Copy) {
				j.cancel()
			}
		}
		s.mu.Unlock()
		s.wakeDrops()
	}
	if o.Full {
		s.telling.Do(func() { close(s.told) })
		s.wakeScrub() // some passes wait until it is known where the other copies are
		s.codings.soon()
	}
	if o.Decided != 0 {
		s.routes.doubt()
		s.mu.Lock()
		s.knows = o.Decided
		s.mu.Unlock()
		s.wake()
	}
}

// ended returns volume.ErrNoVolume if the volume was deleted and a copy of it is still
// here.
func (s *Server) ended(id volume.ID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.drops[id].Ended() {
		return fmt.Errorf("%w: volume %d was deleted", volume.ErrNoVolume, id)
	}
	return nil
}

// accept checks that the leader is of the cluster that the data belongs to. Data without a
// cluster joins the first one that sends orders.
func (s *Server) accept(cluster string) error {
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
		s.foreign = cluster
		s.mu.Unlock()
		return fmt.Errorf("%w: the orders come from cluster %s, but the data directory belongs to cluster %s", volume.ErrUnauthorized, cluster, ours)
	}
	return nil
}

// obeyKept applies an entry, and returns the copy that has to be made for it, if any (rule
// R6). It makes no files itself.
func (s *Server) obeyKept(e volume.Entry) (toMake volume.Holder) {
	if e.Unsure { // a later entry may be lost: copies here are kept and reported, and none is made
		return volume.Holder{}
	}
	if s.learnJoin(e) {
		return volume.Holder{}
	}
	h, inSync, named := e.Holder(s.opts.Node)
	s.succeed(e, h.Copy)
	v, err := s.opts.Store.Volume(e.Volume)
	if err != nil {
		v = nil
	}
	changed := inSync && v != nil && v.Disowned() && v.Was() == h.Copy
	if v != nil && foreign(v) && !changed && e.State != volume.StateNew {
		s.takenOver(e)
	}
	switch {
	case changed:
		s.lose(e, h, volume.CopyReport{State: volume.CopyLost, Changed: true, Dir: v.Dir(), Reason: changedReason})

	case named && inSync && e.State == volume.StateNew && e.Adopted() && (v == nil || v.CopyID() != h.Copy):
		s.adoptLater(e, h, v)
	case named && (v == nil || v.CopyID() != h.Copy || foreign(v)):
		if s.missing(e, h, inSync, v) {
			return h
		}
	default:
		s.mu.Lock()
		if a := s.adopting[e.Volume]; a == nil || a.entry.Version <= e.Version { // an older entry does not clear a loss reported under a newer one
			delete(s.lost, e.Volume)
		}
		s.mu.Unlock()
		if named || v == nil {
			s.forget(e)
		}
		s.learn(e)
	}
	return s.follow(e)
}

// forget lets the ledger forget the copies of a volume that an entry does not name. Only
// copies without files may be forgotten.
func (s *Server) forget(e volume.Entry) {
	var named []volume.CopyID
	for _, hs := range [][]volume.Holder{e.InSync, e.Joining} {
		for _, h := range hs {
			if h.Node == s.opts.Node {
				named = append(named, h.Copy)
			}
		}
	}
	for _, v := range s.opts.Store.Beside() {
		if v.ID() == e.Volume {
			named = append(named, v.CopyID())
		}
	}
	if err := s.opts.Ledger.Forget(e.Volume, e.Version, named...); err != nil {
		s.log.Warn("cannot remove old copies from the ledger", "volume", e.Volume, "err", err)
	}
}

// learn passes an entry to the copy of its volume, if there is one.
func (s *Server) learn(e volume.Entry) {
	if r := s.copy(e.Volume); r != nil {
		r.Learn(e)
	}
}

// missing handles an entry that names a copy that is not here, and reports whether the
// copy has to be made. v is the volume that is here instead, or nil. Files are only made
// for a new volume or a joining copy, and never for a copy that the ledger says was made
// before: what that had acknowledged is gone, so it must not count under the same id.
func (s *Server) missing(e volume.Entry, h volume.Holder, inSync bool, v *store.Volume) (toMake bool) {
	made := s.opts.Ledger.Made(e.Volume, h.Copy)
	s.mu.Lock()
	was, lost := s.lost[e.Volume]
	s.mu.Unlock()
	if lost && was.Copy == h.Copy && (was.State == volume.CopyLost || made) {
		return false
	}
	_, blocked := s.opts.Store.Here(e.Volume)
	switch {
	case inSync && s.stale(e) && s.beside(e.Volume, h.Copy) != nil: // its successor has taken over since
	case inSync && e.State != volume.StateNew:
		s.lose(e, h, volume.CopyReport{State: volume.CopyLost, Reason: "no copy with this id is on this node"})
		s.learn(e)
	case made:
		s.lose(e, h, volume.CopyReport{State: volume.CopyLost, Reason: "this node created the copy earlier, but its files are gone"})
		s.learn(e)
	case blocked && !s.madeFrom(e, v):
		s.lose(e, h, volume.CopyReport{State: volume.CopyFailed, Blocked: true,
			Reason: "this node has another program's files for a volume with this id"})
	case v != nil && foreign(v) && v.Reach().Fenced != nil && !v.Frozen(): // it cannot be moved out of the way
		s.lose(e, h, volume.CopyReport{State: volume.CopyFailed, Reason: v.Reach().Fenced.Error()})
	case v != nil && newestEpoch(v) > e.Epoch:
		s.log.Warn("refused an order to replace a copy: the copy has a newer epoch than the order", "volume", e.Volume, "copy", v.CopyID(), "epoch", e.Epoch)
	default:
		return true
	}
	return false
}

// makeCopy makes the copy h, which e orders, and runs it.
func (s *Server) makeCopy(e volume.Entry, h volume.Holder) {
	if next, moves := e.Successor(s.opts.Node); moves && next == h {
		s.makeSuccessor(e, h)
		return
	}
	fresh, err := s.makeFiles(e, h)
	if err != nil {
		s.notMade(e, h, err)
		return
	}
	s.serveMade(e, fresh)
}

// notMade reports why the copy h could not be made. An old copy that could not make way runs
// again, so that it is reported, and dropped later.
func (s *Server) notMade(e volume.Entry, h volume.Holder, err error) {
	if old, err := s.opts.Store.Volume(e.Volume); err == nil && old.CopyID() != h.Copy {
		s.serveKept(old)
	}
	if errors.Is(err, volume.ErrStale) {
		s.log.Warn("refused an order to create a copy", "volume", e.Volume, "copy", h.Copy, "epoch", e.Epoch, "err", err)
		return
	}
	if next, moves := e.Successor(s.opts.Node); moves && next == h {
		s.loseSuccessor(e, h, volume.CopyFailed, err.Error())
		return
	}
	s.lose(e, h, volume.CopyReport{State: volume.CopyFailed, Reason: err.Error()})
}

// serveMade runs a copy that was made by order of e.
func (s *Server) serveMade(e volume.Entry, fresh *store.Volume) {
	s.log.Info("copy created", "volume", e.Volume, "copy", fresh.CopyID(), "epoch", e.Epoch)
	s.opts.Store.Serve(e.Volume, fresh.CopyID()) // in place of an old copy that had to stay
	s.forget(e)
	r := s.open(fresh)
	s.mu.Lock()
	closed := s.closed
	if !closed {
		s.copies[e.Volume] = r
		delete(s.lost, e.Volume)
	}
	s.mu.Unlock()
	if closed {
		_ = r.Close() // it has done nothing yet
		return
	}
	r.Learn(e)
	s.touch(e.Volume)
}

// makeFiles makes the files of the copy h.
func (s *Server) makeFiles(e volume.Entry, h volume.Holder) (*store.Volume, error) {
	beside, err := s.makeWay(e, h)
	if err != nil {
		return nil, err
	}
	create := s.opts.Store.Create
	if beside {
		create = s.opts.Store.CreateBeside
	}
	made, err := create(e.Volume, s.specHere(e), h.Copy)
	if err != nil {
		return nil, fmt.Errorf("create copy %s of volume %d: %w", h.Copy, e.Volume, err)
	}
	return made, nil
}

// closeCopy ends the runtime of a volume, if there is one.
func (s *Server) closeCopy(id volume.ID) error {
	s.mu.Lock()
	r := s.copies[id]
	delete(s.copies, id)
	s.mu.Unlock()
	if r == nil {
		return nil
	}
	if err := inTime(r.Close); err != nil {
		return fmt.Errorf("close copy of volume %d: %w", id, err)
	}
	return nil
}

// lose notes that the copy h, which e names, is not here, and why.
func (s *Server) lose(e volume.Entry, h volume.Holder, now volume.CopyReport) {
	now.Volume, now.Copy, now.Spec = e.Volume, h.Copy, e.Spec
	s.mu.Lock()
	was := s.lost[e.Volume]
	s.lost[e.Volume] = now
	s.mu.Unlock()
	if was.Copy != h.Copy || was.Reason != now.Reason {
		s.log.Error("copy is missing on this node", "volume", e.Volume, "copy", h.Copy, "epoch", e.Epoch, "err", errors.New(now.Reason))
	}
	s.touch(e.Volume)
}

// newestEpoch is the newest epoch that a copy has made durable.
func newestEpoch(v *store.Volume) volume.Epoch {
	list := v.Epochs()
	if len(list) == 0 {
		return 0
	}
	return list[len(list)-1].Epoch
}
