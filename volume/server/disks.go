package server

import (
	"weedd/volume"
	"weedd/volume/store"
)

// disksChanged has the disks and the copies on them reported at once. found are the
// volumes of a directory that has just appeared. They are served, and the heartbeat starts
// over, for a full report and full orders.
func (s *Server) disksChanged(found []*store.Volume) {
	for _, v := range found {
		s.serveFound(v)
	}
	thawed := s.thaw()
	s.mu.Lock()
	s.disks = true
	s.mu.Unlock()
	s.wake()
	if len(found) > 0 || thawed {
		select {
		case s.beatAnew <- struct{}{}:
		default:
		}
	}
}

// serveFound starts the copy v, unless another one of its volume is here.
func (s *Server) serveFound(v *store.Volume) {
	id := v.ID()
	k := s.keep(id)
	defer s.free(id, k)
	s.serveKept(v)
}

func (s *Server) serveKept(v *store.Volume) {
	id := v.ID()
	if now, err := s.opts.Store.Volume(id); err != nil || now != v || s.copy(id) != nil || foreign(v) {
		return
	}
	r := s.open(v)
	s.mu.Lock()
	s.copies[id] = r
	if s.lost[id].Copy == v.CopyID() {
		delete(s.lost, id)
	}
	s.mu.Unlock()
	s.touch(id)
}

// reach returns the state of the directory that a volume's files are in.
func (s *Server) reach(id volume.ID) store.Reach {
	if v, err := s.opts.Store.Volume(id); err == nil {
		return v.Reach()
	}
	return store.Reach{}
}

// dir returns the directory that a volume's files are in.
func (s *Server) dir(id volume.ID) string {
	if v, err := s.opts.Store.Volume(id); err == nil {
		return v.Dir()
	}
	return ""
}

// reached adds to a copy's own report the state of its disk and what scrubbing found. A
// copy whose disk cannot be reached is reported lost. The others go on without it; without
// others, the volume waits for it. Once the disk is back the copy is reported as it is.
func (s *Server) reached(rep volume.CopyReport) volume.CopyReport {
	reach := s.reach(rep.Volume)
	rep.Dir, rep.NoRoom = s.dir(rep.Volume), reach.Full
	rep = s.damaged(rep)
	rep.Removed = reach.Removed
	if reach.Fenced != nil {
		rep.Leads = false
		if reach.Lost && (rep.State == volume.CopyHealthy || rep.State == volume.CopyFailed && reach.Unread) {
			rep.State, rep.Reason = volume.CopyLost, "cannot reach its disk: "+reach.Fenced.Error()
		}
	}
	if reach.Failed != nil && rep.State == volume.CopyHealthy { // an idle copy has not noticed
		rep.State, rep.Reason = volume.CopyFailed, reach.Failed.Error()
	}
	if v, err := s.opts.Store.Volume(rep.Volume); err == nil && v.Frozen() && v.CopyID() == rep.Copy {
		rep.Frozen, rep.Reason = true, frozenReason
	}
	if reach.Failed != nil && reach.Fenced != nil && !reach.Unread { // it cannot be revived in place, so it moves like a frozen one
		r := s.copy(rep.Volume)
		rep.Frozen = rep.Frozen || r != nil && r.Self().Copy == rep.Copy && s.stranded(r.Entry()) != nil
	}
	return rep
}
