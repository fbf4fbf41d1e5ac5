package store

import (
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/store/volumedir"
)

const (
	// operationLimit is how long an operation is waited for. By then a disk that hangs is
	// fenced, so the next operation goes elsewhere.
	operationLimit = 5 * time.Second
	// slowOperationLimit counts instead while the disk completes requests. A new copy takes nine syncs.
	slowOperationLimit = time.Minute
)

// operation is one operation that creates, adopts, moves or removes the files of a volume.
// Only one runs at a time for each volume; a disk that never responds does not delay
// operations for other volumes.
type operation struct {
	done chan struct{} // closed when it has ended
	// Guarded by Store.mu.
	dir       *volumedir.Dir // where it makes files; nil if it makes none
	admitted  bool           // what it makes is part of the store
	abandoned bool           // nobody waits for it, and what it makes must not become part of the store
}

// errAbandoned says that an operation was abandoned before its disk responded.
var errAbandoned = fmt.Errorf("%w: the disk did not answer within %v", volume.ErrUnavailable, operationLimit)

// beginOperation starts the only operation for a volume. It waits for an earlier one to end, for
// operationLimit at most. The caller must call endOperation.
func (s *Store) beginOperation(id volume.ID) (*operation, error) {
	limit := time.NewTimer(operationLimit)
	defer limit.Stop()
	o := &operation{done: make(chan struct{})}
	for {
		s.mu.Lock()
		other := s.operations[id]
		if other == nil {
			s.operations[id] = o
			s.mu.Unlock()
			return o, nil
		}
		s.mu.Unlock()
		select {
		case <-other.done:
		case <-limit.C:
			return nil, fmt.Errorf("%w: an earlier operation on the volume is still waiting for its disk", volume.ErrUnavailable)
		}
	}
}

func (s *Store) endOperation(id volume.ID, o *operation) {
	s.mu.Lock()
	delete(s.operations, id)
	s.mu.Unlock()
	close(o.done)
}

// runOperation runs f as the only operation for a volume, and waits for it as awaitOperation
// does. After that it returns volume.ErrUnavailable, and f goes on until the disk
// responds; f must then not add anything to the store.
func (s *Store) runOperation(id volume.ID, f func(*operation) error) error {
	o, err := s.beginOperation(id)
	if err != nil {
		return err
	}
	go func() {
		err = f(o)
		s.endOperation(id, o)
	}()
	if s.awaitOperation(o) {
		return err
	}
	s.mu.Lock()
	o.abandoned = !o.admitted // unless f has already added its copy to the store
	s.mu.Unlock()
	if o.abandoned {
		return errAbandoned
	}
	<-o.done // its copy is in the store already, so it is about to end
	return err
}

// awaitOperation reports whether o ends within operationLimit, or within slowOperationLimit on a disk that is only slow.
func (s *Store) awaitOperation(o *operation) bool {
	began := time.Now()
	for wait := operationLimit; ; wait = volumedir.CheckEvery {
		select {
		case <-o.done:
			return true
		case <-time.After(wait):
		}
		s.mu.Lock()
		dir := o.dir
		s.mu.Unlock()
		if dir == nil || time.Since(dir.Pulse().LastBeat()) > volumedir.ResponseLimit || time.Since(began) > slowOperationLimit {
			return false
		}
	}
}
