package metadb

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// scheduler lets Pebble run one compaction at a time, and none after a failure. Unlike Pebble's own
// it has no ticker.
type scheduler struct {
	failure  *failure
	db       pebble.DBForCompaction
	rest     func()         // called after each compaction
	granting sync.WaitGroup // calls of db

	mu              sync.Mutex
	running, closed bool
	refused         bool // since the last call of Schedule began
}

// newScheduler returns a scheduler that grants no compaction before the first call of offer. The caller
// makes that call once pebble.Open has succeeded: a failed Open does not wait for a compaction that it
// has begun, and that compaction would end the process.
func newScheduler(f *failure) *scheduler { return &scheduler{failure: f, running: true} }

func (s *scheduler) Register(_ int, db pebble.DBForCompaction) { s.db = db }

func (s *scheduler) Unregister() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.granting.Wait()
}

// TrySchedule grants a compaction if none is running. After a refusal Pebble waits for a call of
// Schedule, and does not ask again.
func (s *scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running || s.closed || s.failure.stopped() {
		s.refused = true
		return false, nil
	}
	s.running = true
	return true, s
}

// Done is called when a compaction has ended.
func (s *scheduler) Done() {
	s.rest()
	s.offer()
}

// offer offers Pebble the turn for a compaction. If Pebble declines, but TrySchedule has refused one
// meanwhile, it offers the turn again.
func (s *scheduler) offer() {
	for first := true; s.beginGrant(first); first = false {
		accepted := s.db.Schedule(s)
		s.granting.Done()
		if accepted {
			return
		}
	}
}

// beginGrant reports whether offer should offer Pebble a compaction now, and sets running to that answer, so that
// TrySchedule grants no second one. first is set for the first offer of a call. A further offer is made only
// if TrySchedule has refused a compaction since the last. None is made once the DB has stopped or is closed.
func (s *scheduler) beginGrant(first bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = (first || s.refused) && !s.closed && !s.failure.stopped()
	if s.running {
		s.granting.Add(1) // scheduler.offer counts it down once Pebble has answered the offer
	}
	s.refused = false
	return s.running
}

// The rest of Pebble's interfaces is for schedulers that measure resources.

func (s *scheduler) UpdateGetAllowedWithoutPermission()                {}
func (s *scheduler) Started()                                          {}
func (s *scheduler) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (s *scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
