package ring

import (
	"slices"
	"time"

	"weedd/volume"
)

const (
	// debounce is how long a roster waits for more changes, and maxDebounce how long at most.
	debounce    = time.Second
	maxDebounce = 5 * time.Second
	// returnTime is how long clients may take to reach a new leader once they know that they have
	// lost the old one.
	returnTime = 3 * time.Second
	// noticeTime is how long they may take if nothing tells them, because their master is frozen
	// or its host is gone. They ask after 60 s, wait 20 s for the answer, and try the masters in
	// turn.
	noticeTime = 85 * time.Second
	// ledPoll is how often Tick checks whether this node still led.
	ledPoll = 20 * time.Millisecond
)

// Term is one term of a leader. Its methods record what happens; Newest, Clients and Public return
// the result. It is not safe for concurrent use.
type Term struct {
	began    time.Time
	masters  []volume.NodeID
	heldBy   map[volume.NodeID]Held // what masters last said they hold
	idle     map[volume.NodeID]bool // masters without clients, because they know of this term or have ended
	returnBy time.Time              // when the last leader's clients are dropped, unless they have connected
	clients  map[clientKey]*client

	resumed  bool // newest follows every roster that was ever public
	newest   Held
	stored   bool      // a majority is known to hold newest
	storedAt time.Time // when that became known
	public   Roster

	changed              bool      // clients have come or gone since the last roster was made
	dueAt, firstChangeAt time.Time // if so: when the next roster is made, and when the first of them did
}

type client struct {
	Client
	open int // connections; 0 for a client expected to return
}

// NewTerm begins the term with that number in raft. What this node itself holds is passed to
// RecordHeld, as for other masters.
func NewTerm(term uint64, now time.Time) *Term {
	return &Term{began: now, returnBy: now.Add(noticeTime), newest: Held{Term: term}, heldBy: map[volume.NodeID]Held{},
		idle: map[volume.NodeID]bool{}, clients: map[clientKey]*client{}}
}

// Newest is what all masters should hold. Without a number it is only a query to them.
func (t *Term) Newest() Held {
	if !t.resumed {
		return Held{Term: t.newest.Term}
	}
	return t.newest
}

// Public is the newest roster whose rings may be shown.
func (t *Term) Public() Roster { return t.public }

// Clients lists the clients that are connected, or expected to return to this leader. ok is false
// while the list may be incomplete.
func (t *Term) Clients() (all []Client, ok bool) {
	for _, c := range t.clients {
		all = append(all, c.Client)
	}
	slices.SortFunc(all, compare)
	return all, t.resumed
}

// Join records a connection of the client c. A client that is already known, or is in the newest roster, keeps
// the time at which it was first seen.
func (t *Term) Join(c Client, now time.Time) {
	c.Since = now.UnixNano()
	was, ok := t.clients[c.key()]
	if !ok {
		was = &client{}
		t.clients[c.key()] = was
	}
	c.Since = earliestKnown(c.Since, was.Since)
	for _, known := range t.newest.Roster.Clients { // it may have been away for a moment
		if known.key() == c.key() {
			c.Since = earliestKnown(c.Since, known.Since)
		}
	}
	was.Client = c
	was.open++
	t.scheduleRoster(now)
}

// earliestKnown returns the earlier of two times. known may be 0, for unknown.
func earliestKnown(at, known int64) int64 {
	if known == 0 {
		return at
	}
	return min(at, known)
}

// Leave records the end of a connection.
func (t *Term) Leave(c Client, now time.Time) {
	if was := t.clients[c.key()]; was.open > 1 {
		was.open--
		return
	}
	delete(t.clients, c.key())
	t.scheduleRoster(now)
}

// scheduleRoster makes the next roster due once changes have paused for debounce, and at most maxDebounce
// after the first of them.
func (t *Term) scheduleRoster(now time.Time) {
	if !t.changed {
		t.changed, t.firstChangeAt = true, now
	}
	t.dueAt = earlier(now.Add(debounce), t.firstChangeAt.Add(maxDebounce))
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// RecordHeld records what a master says it holds.
func (t *Term) RecordHeld(master volume.NodeID, h Held) { t.heldBy[master], t.idle[master] = h, true }

// RecordExit records that the process of a master has ended.
func (t *Term) RecordExit(master volume.NodeID) { t.idle[master] = true }

// Tick does what is due. masters are those that vote and know rings, this node included; led is
// the last time at which this node certainly led. Call Tick after every event, and at the time
// that it returns.
func (t *Term) Tick(now time.Time, masters []volume.NodeID, led time.Time) (again time.Time) {
	t.masters = masters
	if !t.resumed && t.enoughResponded(now) {
		t.resume(now)
	}
	again = now.Add(debounce)
	if !t.resumed {
		return again
	}
	t.dropLost(now)
	again = earlier(again, t.renewRoster(now))
	if t.public.Number == t.newest.Roster.Number {
		return again
	}
	if !t.stored && 2*t.count(t.newest.same) > len(masters) {
		t.stored, t.storedAt = true, now
	}
	// Any later leader is elected after a majority held the roster, so it will find it.
	if t.stored && !led.Before(t.storedAt) {
		t.public = t.newest.Roster
		return again
	}
	return earlier(again, now.Add(ledPoll))
}

// dropLost removes the clients of the last leader that have not connected to this one in time. They have
// returnTime once no other master can still have them, and noticeTime at most.
func (t *Term) dropLost(now time.Time) {
	mayHaveClients := func(m volume.NodeID) bool { return !t.idle[m] }
	if !slices.ContainsFunc(t.masters, mayHaveClients) {
		t.returnBy = earlier(t.returnBy, now.Add(returnTime))
	}
	if now.Before(t.returnBy) {
		return
	}
	for id, c := range t.clients {
		if c.open == 0 {
			delete(t.clients, id)
			t.scheduleRoster(now)
		}
	}
}

// renewRoster makes the next roster if it is due, and returns when to check again.
func (t *Term) renewRoster(now time.Time) (again time.Time) {
	if !t.changed {
		return now.Add(debounce)
	}
	// Without an earlier roster, nobody knows which clients to expect. So the first one waits until all could have connected.
	if first := t.began.Add(returnTime); t.newest.Roster.Number == 0 && t.dueAt.Before(first) {
		t.dueAt = first
	}
	if now.Before(t.dueAt) {
		return t.dueAt
	}
	t.changed = false
	all, _ := t.Clients()
	if next := t.newest.Roster.next(all, now.UnixNano()); next.Number != t.newest.Roster.Number {
		t.newest.Roster, t.stored = next, false
	}
	return now.Add(debounce)
}

// count returns how many masters hold something for which is returns true.
func (t *Term) count(is func(Held) bool) (n int) {
	for _, m := range t.masters {
		if h, ok := t.heldBy[m]; ok && is(h) {
			n++
		}
	}
	return n
}

// enoughResponded reports whether enough masters have said what they hold to continue from the newest of it.
// A majority is enough if each of them holds something. One that holds nothing has just started and may have
// forgotten. It counts only if all masters have responded, or after returnTime.
func (t *Term) enoughResponded(now time.Time) bool {
	responded := t.count(func(Held) bool { return true })
	remember := t.count(func(h Held) bool { return h.Term > 0 })
	waitedLong := !now.Before(t.began.Add(returnTime))
	return responded == len(t.masters) || 2*remember > len(t.masters) || waitedLong && 2*responded > len(t.masters)
}

// resume continues from the newest roster that any master holds. Its clients that have not connected yet are
// expected to return.
func (t *Term) resume(now time.Time) {
	var last Held
	for _, h := range t.heldBy {
		if last.older(h) {
			last = h
		}
	}
	t.resumed, t.newest.Roster = true, last.Roster
	for _, c := range last.Roster.Clients {
		if is, ok := t.clients[c.key()]; ok {
			is.Since = earliestKnown(is.Since, c.Since)
		} else {
			t.clients[c.key()] = &client{Client: c}
		}
	}
	t.scheduleRoster(now)
}
