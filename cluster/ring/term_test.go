package ring_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"weedd/cluster/ring"
	"weedd/volume"
)

const step = 20 * time.Millisecond

// world simulates some masters and filers in fake time. It has the relevant properties of raft:
// each term has one leader, a majority knows of its election, and old leaders may not know of it
// yet.
type world struct {
	t       *testing.T
	rand    *rand.Rand
	now     time.Time
	term    uint64
	masters []*master
	filers  []*filer
	post    []letter
	rings   map[int64]string // by version
	holds   map[string]int   // masters that held a roster, by term and number
	newest  map[string]bool  // the filers of the newest ring
	version int64
}

type master struct {
	id      volume.NodeID
	clock   time.Duration // how far it is ahead
	up      bool
	frozen  bool
	cut     bool
	held    ring.Held
	follows uint64 // the newest term that it knows of

	leads *ring.Term // nil unless it considers itself the leader
	in    uint64
	led   time.Time
	tick  time.Time
}

// filer is a client. at is the master that it is connected to, and in the term at that time.
type filer struct {
	addr    string
	up      bool
	began   time.Time
	at      *master
	in      uint64
	notices time.Time // when it notices that at is frozen; zero while at works
	tries   time.Time // when it next looks for a leader
	version int64
	ring    string
}

// letter is a message on its way between masters.
type letter struct {
	at       time.Time
	from, to *master
	in       uint64
	ask      bool
	held     ring.Held
}

func (w *world) after(most time.Duration) time.Time {
	return w.now.Add(time.Duration(w.rand.Int64N(int64(most))))
}

func (m *master) works() bool { return m.up && !m.frozen }

func (w *world) reach(a, b *master) bool { return a == b || !a.cut && !b.cut }

// elect makes a master lead if a majority can follow it.
func (w *world) elect(m *master) {
	var voters []*master
	for _, v := range w.masters {
		if m.works() && v.works() && w.reach(m, v) {
			voters = append(voters, v)
		}
	}
	if 2*len(voters) <= len(w.masters) || m.leads != nil {
		return
	}
	w.term++
	for _, v := range voters {
		v.follows = w.term
	}
	m.leads, m.in, m.led, m.tick = ring.NewTerm(w.term, w.now.Add(m.clock)), w.term, w.now, w.now
}

// depose tells a master that it no longer leads: its streams end.
func (w *world) depose(m *master) {
	m.leads = nil
	for _, f := range w.filers {
		if f.at == m {
			f.at, f.tries = nil, w.after(2*time.Second)
		}
	}
}

// follow simulates raft's heartbeats.
func (w *world) follow(m *master) {
	n, later := 0, false
	for _, v := range w.masters {
		if v.works() && w.reach(m, v) {
			later = later || v.follows > m.in && w.rand.IntN(5) == 0
			if v.follows <= m.in {
				v.follows = m.in
				n++
			}
		}
	}
	if 2*n > len(w.masters) {
		m.led = w.now
	} else if later || w.now.Sub(m.led) > 300*time.Millisecond {
		w.depose(m)
	}
}

// work is what a leader does in a step.
func (w *world) work(m *master) {
	clock := func() time.Time { return w.now.Add(m.clock) }
	var ids []volume.NodeID
	for _, v := range w.masters {
		ids = append(ids, v.id)
	}
	for {
		was := m.leads.Newest()
		w.hold(m, was)
		m.leads.RecordHeld(m.id, m.held)
		public := m.leads.Public()
		m.leads.Tick(clock(), ids, m.led.Add(m.clock))
		if now := m.leads.Public(); now.Number != public.Number {
			w.published(m, now)
		}
		if now := m.leads.Newest(); now.Term == was.Term && now.Roster.Number == was.Roster.Number {
			break
		}
		m.tick = w.now
	}
	if !w.now.Before(m.tick) {
		m.tick = w.now.Add(time.Second)
		for _, v := range w.masters {
			if v != m {
				w.post = append(w.post, letter{w.after(100 * time.Millisecond), m, v, m.in, true, m.leads.Newest()})
			}
		}
	}
	for _, f := range w.filers {
		if f.at == m && f.version != m.leads.Public().Rings[""] {
			w.show(f, m.leads.Public().Ring(""))
		}
	}
}

func (w *world) hold(m *master, told ring.Held) {
	was := m.held
	m.held = m.held.Merge(told)
	if id := func(h ring.Held) string { return fmt.Sprint(h.Term, " ", h.Roster.Number) }; id(was) != id(m.held) {
		w.holds[id(m.held)]++
	}
}

// published checks the invariants of a roster that is shown.
func (w *world) published(m *master, r ring.Roster) {
	if 2*w.holds[fmt.Sprint(m.in, " ", r.Number)] <= len(w.masters) {
		w.t.Errorf("roster %d is public, and %d masters held it", r.Number, w.holds[fmt.Sprint(m.in, " ", r.Number)])
	}
	locks := r.Ring("")
	if locks.Version == 0 {
		return
	}
	if len(locks.Filers) == 0 {
		w.t.Errorf("ring %d is empty", locks.Version)
	}
	if locks.Version < w.version {
		w.t.Errorf("ring %d follows %d", locks.Version, w.version)
	}
	if got, was := fmt.Sprint(locks.Filers), w.rings[locks.Version]; was != "" && got != was {
		w.t.Errorf("two rings %d: %s and %s", locks.Version, was, got)
	} else {
		w.rings[locks.Version] = got
	}
	now := map[string]bool{}
	for _, f := range locks.Filers {
		now[f] = true
	}
	for _, f := range w.filers {
		if f.up && w.newest[f.addr] && !now[f.addr] && w.now.Sub(f.began) > 2*time.Second {
			w.t.Errorf("ring %d of term %d leaves out %s, which goes by an older one", locks.Version, m.in, f.addr)
		}
	}
	w.newest, w.version = now, locks.Version
}

func (w *world) show(f *filer, r ring.Ring) {
	if r.Version < f.version && r.Version != 0 {
		w.t.Errorf("%s gets ring %d after %d", f.addr, r.Version, f.version)
	}
	if r.Version != 0 {
		f.version, f.ring = r.Version, fmt.Sprint(r.Filers)
	}
}

func (w *world) deliver() {
	var rest []letter
	for _, l := range w.post {
		switch {
		case w.now.Before(l.at) || l.to.up && l.to.frozen:
			rest = append(rest, l)
		case !w.reach(l.from, l.to):
		case !l.ask:
			if l.to.works() && l.to.leads != nil && l.to.in == l.in {
				l.to.leads.RecordHeld(l.from.id, l.held)
			}
		case !l.to.up:
			if l.from.works() && l.from.leads != nil && l.from.in == l.in {
				l.from.leads.RecordExit(l.to.id)
			}
		default:
			w.hold(l.to, l.held)
			rest = append(rest, letter{w.after(100 * time.Millisecond), l.to, l.from, l.in, false, l.to.held})
		}
	}
	w.post = rest
}

// client is what a filer does in a step.
func (w *world) client(f *filer) {
	switch {
	case !f.up:
	case f.at != nil && !f.at.up:
		f.at, f.tries = nil, w.after(2*time.Second)
	case f.at != nil && f.at.frozen && f.notices.IsZero():
		f.notices = w.now.Add(20 * time.Second).Add(time.Duration(w.rand.Int64N(int64(time.Minute))))
	case f.at != nil && !f.at.frozen:
		f.notices = time.Time{}
	case f.at != nil && w.now.After(f.notices):
		f.at, f.tries, f.notices = nil, w.after(2*time.Second), time.Time{}
	case f.at == nil && w.now.After(f.tries):
		for _, m := range w.masters {
			if m.works() && m.leads != nil && m.led.Equal(w.now) {
				f.at, f.in = m, m.in
				m.leads.Join(f.client(), w.now.Add(m.clock))
			}
		}
	}
}

func (f *filer) client() ring.Client { return ring.Client{Type: ring.Filer, Address: f.addr} }

// hangUp ends the connection of a filer whose process ends. A frozen master does not see it.
func (w *world) hangUp(f *filer) {
	if f.at != nil && f.at.works() && f.at.leads != nil && f.at.in == f.in {
		f.at.leads.Leave(f.client(), w.now.Add(f.at.clock))
	}
	f.up, f.at, f.version, f.notices = false, nil, 0, time.Time{}
}

// trouble is what may go wrong in a step. At any time a majority of masters works, and has been
// told everything important.
func (w *world) trouble() {
	m, f := w.masters[w.rand.IntN(len(w.masters))], w.filers[w.rand.IntN(len(w.filers))]
	well := 0
	for _, v := range w.masters {
		if v != m && v.works() && !v.cut && v.held.Term == w.term {
			well++
		}
	}
	spare := 2*well > len(w.masters)
	switch w.rand.IntN(1200) {
	case 0:
		if m.up && spare {
			m.up, m.frozen, m.held = false, false, ring.Held{}
			w.depose(m)
		}
	case 1, 2:
		if !m.up {
			m.up = true
		}
	case 3:
		m.frozen = m.up && (m.frozen || spare)
	case 4, 5:
		m.frozen = false
	case 6:
		m.cut = spare
	case 7, 8:
		m.cut = false
	case 9:
		if m.leads != nil && m.works() {
			w.depose(m) // handed over
		}
	case 10:
		if f.up {
			w.hangUp(f)
		} else {
			f.up, f.began, f.tries = true, w.now, w.now
		}
	}
}

func (w *world) run(d time.Duration, trouble bool) {
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(step) {
		if trouble {
			w.trouble()
		}
		w.deliver()
		led := false
		for _, m := range w.masters {
			if m.leads != nil && m.works() {
				w.follow(m)
				if m.leads != nil {
					w.work(m)
					led = led || m.led.Equal(w.now)
				}
			}
		}
		if !led && w.rand.IntN(25) == 0 {
			w.elect(w.masters[w.rand.IntN(len(w.masters))])
		}
		for _, f := range w.filers {
			w.client(f)
		}
	}
}

func TestOneRingAtATime(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 17)), now: time.Unix(1e9, 0), rings: map[int64]string{}, holds: map[string]int{}, newest: map[string]bool{}}
			for i := range 3 + 2*int(seed%2) {
				w.masters = append(w.masters, &master{id: volume.NodeID(fmt.Sprint("m", i)), up: true, clock: time.Duration(w.rand.Int64N(int64(time.Minute)))})
			}
			for i := range 4 {
				w.filers = append(w.filers, &filer{addr: fmt.Sprint("f", i), up: true})
			}
			w.run(5*time.Minute, true)
			for _, m := range w.masters {
				m.up, m.frozen, m.cut = true, false, false
			}
			w.run(2*time.Minute, false)
			var live []string
			for _, f := range w.filers {
				if f.up {
					live = append(live, f.addr)
				}
			}
			slices.Sort(live)
			for _, f := range w.filers {
				if f.up && f.ring != fmt.Sprint(live) {
					t.Errorf("%s has ring %s in the end, live are %v", f.addr, f.ring, live)
				}
			}
		})
		if t.Failed() {
			return
		}
	}
}

// A new leader starts from what a majority held before. Nobody sees its own roster before a
// majority holds it and has followed the leader since then.
func TestNothingIsPublicBeforeItIsSafe(t *testing.T) {
	t.Parallel()
	now := time.Unix(1e9, 0)
	later := func(d time.Duration) time.Time { now = now.Add(d); return now }
	masters := []volume.NodeID{"a", "b", "c"}
	old := ring.Held{Term: 1, Roster: ring.Roster{Number: 5, Clients: []ring.Client{{Type: ring.Filer, Address: "f1"}}, Rings: map[string]int64{"": 5}}}
	newer := ring.Held{Term: 2, Roster: ring.Roster{Number: now.UnixNano() * 2, Clients: []ring.Client{{Type: ring.Filer, Address: "f2"}}, Rings: map[string]int64{"": 6}}}
	term := ring.NewTerm(3, now)
	term.Join(ring.Client{Type: ring.Filer, Address: "f3"}, now)
	term.RecordHeld("c", old)
	term.RecordHeld("b", ring.Held{}) // it was restarted, and may have known more
	term.Tick(now, masters, now)
	if term.Newest().Roster.Number != 0 {
		t.Error("a majority of which one has forgotten was enough")
	}
	term.RecordHeld("a", newer)
	term.Tick(now, masters, now)
	if term.Newest().Roster.Number != newer.Roster.Number {
		t.Errorf("it goes on from %d", term.Newest().Roster.Number)
	}
	term.Tick(later(time.Second), masters, now)
	if term.Newest().Roster.Number != newer.Roster.Number+1 {
		t.Errorf("%d follows %d", term.Newest().Roster.Number, newer.Roster.Number)
	}
	next := term.Newest()
	term.RecordHeld("c", next)
	term.Tick(later(0), masters, now)
	if term.Public().Number != 0 {
		t.Error("one of three is no majority")
	}
	term.RecordHeld("b", next)
	led := now
	term.Tick(later(time.Millisecond), masters, led)
	if term.Public().Number != 0 {
		t.Error("another may lead by now")
	}
	term.Tick(later(time.Millisecond), masters, now)
	if got := term.Public().Ring(""); got.Version != next.Roster.Number || !slices.Equal(got.Filers, []string{"f2", "f3"}) {
		t.Errorf("the ring is %+v", got)
	}
}
