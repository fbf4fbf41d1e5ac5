package feed

import (
	"errors"
	"hash/maphash"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume/base/pace"
)

const (
	// These bound the memory of a delivery. No more rows are read while so many keys wait for their turn, or
	// while so many have rows at all; a webhook then parks them instead. Of the rows that wait behind another, only
	// the sequencer is kept.
	maxReady = 10_000
	maxLanes = 100_000

	// largeSize is the size above which the copy of an object takes long, and much memory.
	largeSize = 1 << 20

	// A key that fails pauses between minPause and maxKeyPause. Once it has failed for a while, each other
	// failing key of its bucket adds retrySpacing, so that a bucket costs the target 50 attempts a second at most.
	minPause     = 250 * time.Millisecond
	maxKeyPause  = 5 * time.Second
	retrySpacing = 20 * time.Millisecond

	// After awayAfter keys in a row have failed, the target gets only probes. Their pause is a share of the time
	// since it last answered, so a receiver that fails most keys still gets the others soon.
	awayAfter     = 3
	probeShare    = 20
	minProbePause = 2 * time.Millisecond
	maxProbePause = 2 * time.Second
)

// lane is the rows of one key that were read and not delivered. It is in one queue, or its first row is being sent.
type lane struct {
	key     uint64 // a hash; two keys that share it only wait for each other
	source  *source
	rows    []metadata.Sequencer
	first   *metadata.Change // nil if it must be read again
	large   bool
	backoff pace.Backoff // zero unless the first row has failed
	from    queue        // while it is being sent

	purpose purpose // of its last row
	doubted bool    // an attempt with its first row had an unknown outcome
	waits   bool    // its sender has named its pause, so nothing shortens that
}

// queue is where the next lane comes from. Each has slots of its own, so that no kind of slow key holds up the others.
type queue int

const (
	oldest  queue = iota // of the lanes that are ready
	newest               // of the lanes that are ready; the way past a run of keys that hang, or that fail as if the target were down
	large                // the lanes with a large object
	retries              // the lanes that have failed
	queues
)

// The slots of the queues. Receivers of webhooks often take few connections. A mirror or replica that is 50 ms away
// gets 640 objects a second, even if each takes two requests.
var (
	webhookSlots = [queues]int{oldest: 8, newest: 4, retries: 4}
	copySlots    = [queues]int{oldest: 48, newest: 16, large: 4, retries: 12}
)

const maxSlots = 80 // of all queues together

// schedule decides which row of a feed is sent next. It does no I/O, and is not safe for concurrent use.
type schedule struct {
	kind    metadata.TargetKind
	seed    maphash.Seed
	lanes   map[uint64]*lane
	sources map[string]*source // by bucket; those with lanes

	ready, large []*lane
	troubled     []*source // that have failed lanes, in the order of their turns
	failing      int       // lanes with a backoff, also those being sent

	slots, busy [queues]int
	turn        queue        // whose probe is next
	answered    time.Time    // when the target last took a change, or first rejected one
	streak      int          // keys that have begun to fail since then
	probe       pace.Backoff // zero unless the target is down
	heldUntil   time.Time    // the target has asked to get nothing before then
}

func newSchedule(kind metadata.TargetKind) *schedule {
	s := &schedule{kind: kind, seed: maphash.MakeSeed(), lanes: map[uint64]*lane{}, sources: map[string]*source{}, slots: copySlots}
	if kind.IsChosenByRules() {
		s.slots = webhookSlots
	}
	return s
}

func (s *schedule) hasRoom() bool {
	return len(s.ready) < maxReady && (len(s.lanes) < maxLanes || s.kind.IsChosenByRules())
}

func (s *schedule) isAway() bool { return s.streak >= awayAfter }

// add takes the next row of the feed. A mirror gets the present state of a key, so there a row replaces one that
// waits behind another. add returns that one, which need not be sent.
func (s *schedule) add(c metadata.Change) (replaced metadata.Sequencer) {
	subject := [3]string{c.Bucket, c.Key}
	if s.kind.CopiesVersions() { // it takes versions in any order, so one that it refuses holds up no other
		subject[2] = string(c.Version)
	}
	key, b := maphash.Comparable(s.seed, subject), s.sourceOf(c.Bucket)
	if len(b.parked) > 0 || s.isCrowded(b) {
		b.park(key, c.Sequencer)
		return ""
	}
	isLarge := c.Size > largeSize && s.kind.IsCopy()
	l := s.laneOf(b, key, &c, isLarge)
	purpose := s.purposeOf(c)
	if last := len(l.rows) - 1; last > 0 && purpose != unique && purpose == l.purpose {
		replaced, l.rows = l.rows[last], l.rows[:last]
	}
	l.rows, l.purpose = append(l.rows, c.Sequencer), purpose
	l.large = l.large || isLarge
	return replaced
}

// laneOf returns the lane of a key. If that is new, it gets first and isLarge, and is queued.
func (s *schedule) laneOf(b *source, key uint64, first *metadata.Change, isLarge bool) *lane {
	l := s.lanes[key]
	if l == nil {
		l = &lane{key: key, source: b, first: first, large: isLarge}
		s.lanes[key] = l
		b.lanes++
		s.enqueue(l)
	}
	return l
}

// purpose is what a row is for. One replaces another only if both have the same, since each has its own rules for deleting.
type purpose uint8

const (
	unique purpose = iota // it replaces none
	following
	healing // each comparison queues a rejected key again
)

func (s *schedule) purposeOf(c metadata.Change) purpose {
	switch {
	case c.Event == metadata.Requeued:
		return healing
	case s.kind.CopiesCurrent() && c.Event != metadata.Unwanted:
		return following
	}
	return unique
}

func (s *schedule) enqueue(l *lane) {
	if l.large {
		l.first = nil // maxReady does not count these
		s.large = append(s.large, l)
	} else {
		s.ready = append(s.ready, l)
	}
}

// next returns a lane whose first row may be sent now, or nil. The caller passes the outcome to succeed or fail.
func (s *schedule) next(now time.Time) *lane {
	if now.Before(s.heldUntil) || !s.probe.IsDue(now) {
		return nil
	}
	for i := range queues {
		q := (s.turn + i) % queues
		if l := s.take(q, now); l != nil {
			l.from = q
			s.busy[q]++
			if s.isAway() {
				s.turn = q + 1
				s.probe = pace.Backoff{FailedAt: now, Pause: min(minProbePause+now.Sub(s.answered)/probeShare, maxProbePause)}
			}
			return l
		}
	}
	return nil
}

// take removes the next lane from a queue, if that has one and a free slot.
func (s *schedule) take(q queue, now time.Time) *lane {
	switch {
	case s.busy[q] == s.slots[q]:
	case q == oldest && len(s.ready) > 0:
		return shift(&s.ready)
	case q == newest && len(s.ready) > 0:
		l := s.ready[len(s.ready)-1]
		s.ready = s.ready[:len(s.ready)-1]
		return l
	case q == large && len(s.large) > 0:
		return shift(&s.large)
	case q == retries:
		return s.takeRetry(now)
	}
	return nil
}

func shift[T any](queue *[]T) T {
	first := (*queue)[0]
	*queue = (*queue)[1:]
	return first
}

// pauseEnd returns a channel that receives when next may have a lane only because time has passed; nil for never.
func (s *schedule) pauseEnd(now time.Time) <-chan time.Time {
	switch {
	case now.Before(s.heldUntil):
		return time.After(s.heldUntil.Sub(now))
	case !s.probe.IsDue(now):
		return time.After(s.probe.RetryAt().Sub(now))
	case len(s.troubled) > 0 && s.nextRetry().After(now):
		return time.After(s.nextRetry().Sub(now))
	}
	return nil
}

// succeed notes that the first row of l was delivered.
func (s *schedule) succeed(l *lane, now time.Time) {
	s.busy[l.from]--
	s.noteAnswer(now)
	b := l.source
	if l.from == retries {
		s.failing--
		if len(b.failed) > 0 && !b.failed[0].waits { // what has held this key up may have held up the others
			b.failed[0].backoff.FailedAt = time.Time{}
		}
	}
	l.rows, l.first, l.backoff, l.doubted = l.rows[1:], nil, pace.Backoff{}, false
	if len(l.rows) > 0 {
		s.enqueue(l)
		return
	}
	delete(s.lanes, l.key)
	b.lanes--
	s.unpark(b)
	if b.lanes == 0 {
		delete(s.sources, b.bucket)
	}
}

func (s *schedule) noteAnswer(now time.Time) {
	s.answered, s.streak, s.probe, s.turn = now, 0, pace.Backoff{}, oldest
}

// fail notes that the first row of l was not delivered. A key that fails again says nothing new about the target.
func (s *schedule) fail(l *lane, err error, now time.Time) {
	s.busy[l.from]--
	if l.from != retries {
		s.failing++
		s.streak++
		if IsRejection(err) {
			s.noteAnswer(now)
		}
	}
	l.first, l.backoff = nil, l.backoff.Failed(now, minPause, maxKeyPause)
	if l.backoff.Pause > time.Second {
		l.backoff.Pause += time.Duration(len(l.source.failed)) * retrySpacing
	}
	wait, named := errors.AsType[*WaitError](err)
	l.waits = named
	if named {
		least := min(wait.Least, MaxWait)
		l.backoff.Pause = max(l.backoff.Pause, least)
		if end := now.Add(least); wait.AllKeys && end.After(s.heldUntil) {
			s.heldUntil = end
		}
	}
	s.retryLater(l)
	s.unpark(l.source) // another bucket may have made room
}
