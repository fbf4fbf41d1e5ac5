package copysim

import (
	"bytes"
	"container/heap"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"weedd/cluster/catalog"
	"weedd/volume"
)

const ms = time.Millisecond

// faults sets how many faults there are. The zero value is a world without any.
type faults struct {
	drop, repeat, reorder float64       // probability per message, each
	slow                  float64       // messages that take long
	crash, pause, part    time.Duration // mean time between crashes, freezes and partitions, over all nodes; 0 for never
	replace, fsync        time.Duration // the same for replaced disks and failed fsyncs
	outage                time.Duration // the same for times without a leader
	whims                 float64       // probability of decisions without a reason
	lag                   time.Duration // how far masters may lag behind
}

var stormy = faults{
	drop: 0.02, repeat: 0.02, reorder: 0.02, slow: 0.01,
	crash: 250 * ms, pause: 400 * ms, part: 300 * ms, replace: 1500 * ms, fsync: 2500 * ms, outage: 900 * ms,
	whims: 0.03, lag: 400 * ms,
}

// world is a cluster in one goroutine. One random number generator decides everything, so
// that a seed can be replayed.
type world struct {
	faults
	rng   *rand.Rand
	now   time.Duration
	queue events
	count uint64 // number of all events so far, which orders simultaneous ones

	history []*catalog.Catalog // after each command; the last is the newest

	nodes   []*node
	masters []*master
	lead    *leader
	truths  map[volume.ID]*truth
	client  *client
	cut     map[link]bool // directed; the leader is node ""
	fifo    map[link]time.Duration
	streams uint64
	copies  uint64

	broken error // the first broken rule
	lines  []string
	acks   int

	compactions int
	rewrites    int // compactions of volumes in shards
	freezes     int // volumes of which an operator was told that they no longer change
	restores    int // of a node from a snapshot
}

type link struct{ from, to volume.NodeID }

func newWorld(seed uint64, nodes int, f faults) *world {
	w := &world{
		faults: f, rng: rand.New(rand.NewPCG(seed, 0x5eed)), history: []*catalog.Catalog{catalog.New()},
		truths: map[volume.ID]*truth{}, cut: map[link]bool{}, fifo: map[link]time.Duration{},
	}
	w.lead = &leader{w: w, heard: map[volume.NodeID]*heard{}, up: true, plans: true}
	w.client = &client{w: w, failNext: map[volume.NodeID]bool{}}
	for range 3 {
		w.masters = append(w.masters, &master{w: w})
	}
	for i := range nodes {
		w.nodes = append(w.nodes, w.newNode(volume.NodeID('a'+rune(i))))
	}
	w.commit(catalog.Command{Found: &catalog.Found{Cluster: "sim"}})
	w.every(40*ms, w.lead.tick)
	w.every(15*ms, func() { w.masters[w.rng.IntN(len(w.masters))].advance() })
	return w
}

// Time.

type event struct {
	at  time.Duration
	nth uint64
	do  func()
}

type events []event

func (q events) Len() int { return len(q) }
func (q events) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].nth < q[j].nth
}
func (q events) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *events) Push(e any)   { *q = append(*q, e.(event)) }
func (q *events) Pop() any {
	old := *q
	e := old[len(old)-1]
	*q = old[:len(old)-1]
	return e
}

func (w *world) after(d time.Duration, do func()) {
	w.count++
	heap.Push(&w.queue, event{w.now + d, w.count, do})
}

// every repeats do at varying intervals.
func (w *world) every(d time.Duration, do func()) {
	w.after(w.between(d/2, d), func() {
		do()
		w.every(d, do)
	})
}

// often repeats do at exponential intervals, for faults; never if d is 0.
func (w *world) often(d *time.Duration, do func()) {
	if *d == 0 {
		return
	}
	w.after(time.Duration(w.rng.ExpFloat64()*float64(*d)), func() {
		if *d != 0 {
			do()
			w.often(d, do)
		}
	})
}

func (w *world) between(a, b time.Duration) time.Duration {
	return a + time.Duration(w.rng.Int64N(int64(b-a)+1))
}

func (w *world) chance(p float64) bool { return p > 0 && w.rng.Float64() < p }

// step runs the next event and checks all rules.
func (w *world) step() bool {
	if w.broken != nil || len(w.queue) == 0 {
		return false
	}
	e := heap.Pop(&w.queue).(event)
	w.now = e.at
	e.do()
	w.buried()
	w.check()
	return w.broken == nil
}

func (w *world) run(d time.Duration) {
	for end := w.now + d; w.broken == nil && len(w.queue) > 0 && w.queue[0].at <= end; {
		w.step()
	}
}

// until runs until cond is true. It is a failure if that takes longer than d.
func (w *world) until(d time.Duration, what string, cond func() bool) {
	for end := w.now + d; w.broken == nil && !cond(); {
		if w.now > end {
			w.fail("%s: not within %v", what, d)
			return
		}
		w.step()
	}
}

func (w *world) fail(format string, args ...any) {
	if w.broken == nil {
		w.broken = fmt.Errorf(format, args...)
		w.trace("BROKEN: %v", w.broken)
	}
}

const traced = 400

func (w *world) trace(format string, args ...any) {
	w.lines = append(w.lines, fmt.Sprintf("%9.1fms ", float64(w.now)/float64(ms))+fmt.Sprintf(format, args...))
	if len(w.lines) > 2*traced {
		w.lines = append([]string(nil), w.lines[traced:]...)
	}
}

func (w *world) story() string {
	lines := w.lines[max(0, len(w.lines)-traced):]
	return strings.Join(lines, "\n")
}

// Network.

// carry sends something from one place to another, or loses it.
func (w *world) carry(from, to volume.NodeID, arrive func()) {
	if w.chance(w.drop) {
		return
	}
	l := link{from, to}
	d := w.between(ms/2, 3*ms)
	if w.chance(w.slow) {
		d = w.between(3*ms, 1500*ms)
	} else if !w.chance(w.reorder) { // mostly in order, like a connection
		d = max(d, w.fifo[l]-w.now+1)
		w.fifo[l] = w.now + d
	}
	deliver := func() {
		if !w.cut[l] {
			arrive()
		}
	}
	w.after(d, deliver)
	if w.chance(w.repeat) {
		w.after(d+w.between(0, 200*ms), deliver)
	}
}

// part cuts or restores the connection between two places in both directions.
func (w *world) part(a, b volume.NodeID, cut bool) {
	w.cut[link{a, b}], w.cut[link{b, a}] = cut, cut
}

func (w *world) node(id volume.NodeID) *node {
	for _, n := range w.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

// Masters.

func (w *world) catalog() *catalog.Catalog { return w.history[len(w.history)-1] }

// commit applies a command as every master would: from its encoded form.
func (w *world) commit(cmd catalog.Command) catalog.Result {
	decoded, err := catalog.Decode(cmd.Encode())
	if err != nil {
		w.fail("decode a command: %v", err)
		return catalog.Result{Err: err}
	}
	before := w.catalog()
	if w.chance(0.02) { // a master restarted from a snapshot must continue the same way
		var snapshot bytes.Buffer
		if err := before.Write(&snapshot); err != nil {
			w.fail("%v", err)
		}
		if before, err = catalog.Read(&snapshot); err != nil {
			w.fail("%v", err)
		}
	}
	next, res := before.Apply(decoded)
	w.history = append(w.history, next)
	for i, e := range res.Entries {
		if e == nil {
			continue
		}
		if w.truths[e.Volume] == nil {
			w.truths[e.Volume] = newTruth()
		}
		why := ""
		if i < len(res.Errs) && res.Errs[i] != nil {
			why = res.Errs[i].Error()
		}
		w.trace("COMMIT v%d %s %s", e.Volume, show(*e), why)
		w.decided(before, e)
	}
	return res
}

// decided handles an entry that a command has left.
func (w *world) decided(before *catalog.Catalog, e *volume.Entry) {
	t := w.truths[e.Volume]
	t.thaw(e)
	if e.Generation == t.generation {
		return
	}
	if old, _ := before.Volume(e.Volume); old.Coding != nil && old.Generation < e.Generation {
		w.rewrites++
		if len(e.InSync) < old.Wholes() {
			w.fail("R23: volume %d has left its shards with too few copies: %s", e.Volume, show(*e))
		}
	}
	w.compacted(e)
}

func (w *world) entry(id volume.ID) volume.Entry {
	e, ok := w.catalog().Volume(id)
	if !ok {
		return volume.Entry{}
	}
	return *e
}

func (w *world) newCopyID() volume.CopyID {
	w.copies++
	return volume.CopyID(w.copies)
}

// grow creates a volume with copies on the given nodes; the first is primary.
func (w *world) grow(placement volume.Placement, nodes ...volume.NodeID) volume.ID {
	v := catalog.NewVolume{Spec: volume.Spec{Placement: placement}, Primary: nodes[0]}
	for _, n := range nodes {
		v.Holders = append(v.Holders, volume.Holder{Node: n, Copy: w.newCopyID()})
	}
	res := w.commit(catalog.Command{Grow: &catalog.Grow{Volumes: []catalog.NewVolume{v}}})
	if res.Err != nil {
		w.fail("grow: %v", res.Err)
		return 0
	}
	return res.Entries[0].Volume
}

func show(e volume.Entry) string {
	hs := func(hs []volume.Holder) string {
		var s []string
		for _, h := range hs {
			s = append(s, fmt.Sprintf("%s%d", h.Node, uint64(h.Copy)))
		}
		return strings.Join(s, " ")
	}
	shards := ""
	if c := e.Coding; c != nil {
		shards = " shards " + string(c.Stage)
	}
	return fmt.Sprintf("epoch %d version %d generation %d %s primary %s in sync [%s] joining [%s]%s", e.Epoch, e.Version, e.Generation, e.State, e.Primary, hs(e.InSync), hs(e.Joining), shards)
}

// master knows the catalog up to some command.
type master struct {
	w       *world
	applied int // commands
}

// advance applies more of the log, perhaps not all.
func (m *master) advance() {
	newest := len(m.w.history) - 1
	if m.w.lag > 0 && m.w.chance(0.5) {
		m.applied += m.w.rng.IntN(newest - m.applied + 1)
		return
	}
	m.applied = newest
}

// restart makes the master apply its log again, from some earlier point.
func (m *master) restart() { m.applied = m.w.rng.IntN(len(m.w.history)) }
