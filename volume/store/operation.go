package store

import (
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/store/volumedir"
)

// orderLimit is how long an order is waited for. By then a disk that hangs is
// fenced, so the next order goes elsewhere.
const orderLimit = 5 * time.Second

// order is one operation that creates, adopts, moves or removes the files of a volume.
// Only one runs at a time for each volume; a disk that never answers does not delay
// orders for other volumes.
type order struct {
	done chan struct{} // closed when it has ended
	// Guarded by Store.mu.
	at    *volumedir.Dir // where it makes files; nil if it makes none
	made  bool           // what it makes is part of the store
	given bool           // abandoned: nobody waits for it, and what it makes must not become part of the store
}

// errLate says that an order was abandoned before its disk answered.
var errLate = fmt.Errorf("%w: the disk did not answer within %v", volume.ErrUnavailable, orderLimit)

// begin waits until no other order for the volume is running, for orderLimit at
// most; the caller must call end.
func (s *Store) begin(id volume.ID) (*order, error) {
	limit := time.NewTimer(orderLimit)
	defer limit.Stop()
	o := &order{done: make(chan struct{})}
	for {
		s.mu.Lock()
		other := s.orders[id]
		if other == nil {
			s.orders[id] = o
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

func (s *Store) end(id volume.ID, o *order) {
	s.mu.Lock()
	delete(s.orders, id)
	s.mu.Unlock()
	close(o.done)
}

// order runs f as the only order for a volume, and waits for it for orderLimit at
// most. After that it returns volume.ErrUnavailable, and f goes on until the disk
// answers; f must then not add anything to the store.
func (s *Store) order(id volume.ID, f func(*order) error) error {
	o, err := s.begin(id)
	if err != nil {
		return err
	}
	go func() {
		err = f(o)
		s.end(id, o)
	}()
	limit := time.NewTimer(orderLimit)
	defer limit.Stop()
	select {
	case <-o.done:
		return err
	case <-limit.C:
	}
	s.mu.Lock()
	o.given = !o.made
	s.mu.Unlock()
	if o.given {
		return errLate
	}
	<-o.done
	return err
}
