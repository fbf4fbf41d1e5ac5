package server

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"weedd/volume"
)

const (
	// closeLimit is how long to wait for work on a disk that may hang.
	closeLimit = 4 * time.Second
	// makers is how many copies are made at once. It is more than one so that a disk that
	// hangs delays few copies on others until it is fenced.
	makers = 8
)

// keeping is the lock of one volume. It is held while an entry is obeyed, and while files
// are made, moved or removed. Each volume has its own, because a disk may be slow.
type keeping struct {
	done chan struct{}
	next *volume.Entry // the newest entry that arrived meanwhile, obeyed afterwards; guarded by Server.mu
}

// keep locks a volume, and waits for that if somebody else works on it. free must follow.
func (s *Server) keep(id volume.ID) *keeping {
	for {
		s.mu.Lock()
		k := s.kept[id]
		if k == nil {
			k = s.keepLocked(id)
			s.mu.Unlock()
			return k
		}
		s.mu.Unlock()
		<-k.done
	}
}

func (s *Server) keepLocked(id volume.ID) *keeping {
	k := &keeping{done: make(chan struct{})}
	s.kept[id] = k
	return k
}

// free unlocks a volume, and obeys the entry that arrived meanwhile.
func (s *Server) free(id volume.ID, k *keeping) {
	s.mu.Lock()
	delete(s.kept, id)
	next := k.next
	s.mu.Unlock()
	close(k.done)
	if next != nil {
		s.obeyEntry(*next)
	}
}

// obeyEntry obeys an entry: at once if no copy has to be made, else in a goroutine of its
// own, so that orders for other volumes do not wait. An entry that arrives meanwhile for
// the same volume is obeyed afterwards.
func (s *Server) obeyEntry(e volume.Entry) {
	s.mu.Lock()
	if k := s.kept[e.Volume]; k != nil {
		if k.next == nil || k.next.Version < e.Version {
			k.next = &e
		}
		s.mu.Unlock()
		return
	}
	k := s.keepLocked(e.Volume)
	s.mu.Unlock()
	h := s.obeyKept(e)
	if h.Copy == 0 {
		s.free(e.Volume, k)
		return
	}
	started := s.background(func() {
		defer s.free(e.Volume, k)
		s.making <- struct{}{}
		defer func() { <-s.making }()
		if e.Coding.Shards(h.Copy) != 0 {
			s.join(e, h)
			return
		}
		s.makeCopy(e, h)
	})
	if !started {
		s.free(e.Volume, k)
	}
}

// background runs f in a goroutine that Close waits for. After Close it does nothing and
// returns false.
func (s *Server) background(f func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.work.Go(f)
	}
	return !s.closed
}

// inTime calls f, which may wait for a disk. After closeLimit it returns
// volume.ErrUnavailable and leaves f running.
func inTime(f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	limit := time.NewTimer(closeLimit)
	defer limit.Stop()
	select {
	case err := <-done:
		return err
	case <-limit.C:
		return fmt.Errorf("%w: a disk has not answered for %v", volume.ErrUnavailable, closeLimit)
	}
}

// closeAll closes copies in parallel, and gives up on those whose disk hangs.
func closeAll(closers []func() error) error {
	errs := make([]error, len(closers))
	var all sync.WaitGroup
	for i, f := range closers {
		all.Go(func() { errs[i] = inTime(f) })
	}
	all.Wait()
	return errors.Join(errs...)
}
