package consensus

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"weedd/volume/base/vfs/faultfs"
)

var (
	seedsFlag = flag.Int("sim.seeds", 0, "how many seeds TestSeeds runs instead of the usual number")
	seedFlag  = flag.Uint64("sim.seed", 0, "run this seed alone")
	baseFlag  = flag.Uint64("sim.base", 1, "the first seed")
	forFlag   = flag.Duration("sim.for", 0, "run seeds for this long instead of counting them, for make soak")
)

// shortOr returns short under -short, and whole otherwise.
func shortOr[T any](short, whole T) T {
	if testing.Short() {
		return short
	}
	return whole
}

// TestSeeds runs real groups while single messages are delayed, dropped and reordered, single calls to
// disks stall or fail, members crash, and elections are called. Odd seeds have a Machine like the catalog,
// and even seeds a DiskMachine like the metadata of S3. Those begin their journals at random times, and half of their crashes
// are power cuts, which may tear a record. It checks:
//
//   - One member at most sends entries or heartbeats in a term, and only that member makes its entries.
//   - All machines apply the same commands in the same order, and none goes back while it runs.
//   - No acknowledged command is lost.
//   - A confirmed read sees all commands that were acknowledged before it began.
//   - No leader begins its work within the lease of another; see Group.LastLedAt.
//   - All members catch up once the faults end.
//
// A seed fixes the kinds and rates of faults. Go's scheduler and raft's timers differ from run to run.
func TestSeeds(t *testing.T) {
	t.Parallel()
	base, n, began := *baseFlag, cmp.Or(*seedsFlag, shortOr(4, 60)), time.Now()
	if *seedFlag != 0 {
		base, n = *seedFlag, 1
	}
	counts := map[string]int{}
	seed := base
	for ; !t.Failed() && (seed < base+uint64(n) || time.Since(began) < *forFlag); seed++ {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, seed)
			w.run()
			counts["terms"] += len(w.leaders)
			counts["commands"] += len(w.history)
			counts["reads"] += w.reads
			counts["snapshots"] += w.restores
			counts["power cuts"] += w.powerCuts
			if w.failure != "" {
				t.Errorf("seed %d: %s\nrepeat: go test ./cluster/consensus -run TestSeeds -sim.seed %d -count 100\n%s",
					seed, w.failure, seed, strings.Join(w.story[max(0, len(w.story)-200):], "\n"))
			}
		})
	}
	t.Logf("seeds %d to %d in %v: %v", base, seed-1, time.Since(began).Round(time.Millisecond), counts)
}

const (
	troubleTime = 10 * time.Second
	mendTime    = time.Minute // raft pauses for up to 10 s between calls that have failed
)

// world is one run of a seed.
type world struct {
	t       *testing.T
	began   time.Time
	onDisk  bool   // the members have a DiskMachine
	entries uint64 // between two snapshots
	rates   rates
	hosts   []*simHost
	relays  sync.WaitGroup

	mu        sync.Mutex
	rng       *rand.Rand
	mended    bool
	outage    outage
	leaders   map[uint64]*simHost // by term
	handedTo  map[uint64]bool     // the terms in which a candidate was told to stand
	stored    map[simEntry]bool   // the entries that have reached any disk
	history   []string            // the commands, in the order in which the first machine applied them
	acked     int                 // this many of them end with one that was acknowledged
	proposals int
	reads     int
	restores  int
	powerCuts int
	story     []string
	failure   string // the first check that has failed
}

// rates are the chances of faults. Each is zero in some seeds, so that the others have their turn.
type rates struct {
	delay, drop float64 // of a message
	stall, fail float64 // of a write
	crash       float64 // of a member, in a second
	handOver    float64 // by a leader, in a second
	replace     float64 // that a member tells another to stand, as in a replacement, in a tenth of a second
}

func oneOf[T any](rng *rand.Rand, all ...T) T { return all[rng.IntN(len(all))] }

func newWorld(t *testing.T, seed uint64) *world {
	rng := rand.New(rand.NewPCG(seed, 0))
	w := &world{
		t: t, began: time.Now(), mended: true, onDisk: seed%2 == 0, entries: oneOf[uint64](rng, 5, 20, 1000), rng: rng,
		leaders: map[uint64]*simHost{}, handedTo: map[uint64]bool{}, stored: map[simEntry]bool{},
		rates: rates{
			delay: oneOf(rng, 0, 0.005, 0.02), drop: oneOf(rng, 0, 0, 0.005), stall: oneOf(rng, 0, 0.005, 0.02), fail: oneOf(rng, 0, 0, 0.05),
			crash: oneOf(rng, 0, 0, 0.1), handOver: oneOf(rng, 0, 0.3, 1), replace: oneOf(rng, 0, 0.1, 0.2, 0.2, 0.3),
		},
	}
	for i := range oneOf(rng, 3, 3, 3, 3, 3, 5) {
		w.hosts = append(w.hosts, newSimHost(w, fmt.Sprint("m", i)))
	}
	return w
}

func (w *world) run() {
	ctx, stop := context.WithCancel(context.Background())
	var all sync.WaitGroup
	var seats []Member
	for _, h := range w.hosts {
		seats = append(seats, Member{RaftID: h.name, Addr: h.name})
	}
	for _, h := range w.hosts {
		all.Go(func() { h.run(ctx) })
	}
	synctest.Wait()
	if err := w.hosts[0].process().Bootstrap(seats); err != nil {
		w.fail("bootstrap: %v", err)
	}
	w.await(mendTime, func() bool { return w.acked > 0 })
	w.setMended(false)
	w.await(troubleTime, func() bool { return false })
	w.setMended(true)
	w.awaitCatchUp()
	stop()
	all.Wait()
	w.relays.Wait()
}

// awaitCatchUp checks that another command is acknowledged, and reaches all members.
func (w *world) awaitCatchUp() {
	w.mu.Lock()
	before := len(w.history)
	w.mu.Unlock()
	caughtUp := w.await(mendTime, func() bool {
		return w.acked > before && !slices.ContainsFunc(w.hosts, func(h *simHost) bool { return h.value.Count <= before })
	})
	if !caughtUp {
		for _, h := range w.hosts {
			w.note("%s", h.describe())
		}
		w.fail("not all members have a new command %v after the last fault", mendTime)
	}
}

// await reports whether a condition has come true in time. It gives up if a check fails. The condition runs with the lock.
func (w *world) await(limit time.Duration, condition func() bool) bool {
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		w.mu.Lock()
		met, failed := condition(), w.failure != ""
		w.mu.Unlock()
		if met || failed {
			return met
		}
	}
	return false
}

func (w *world) setMended(mended bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mended = mended
	w.noteLocked("mended: %v", mended)
}

// happens reports whether a fault with that chance happens now.
func (w *world) happens(chance float64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.mended && w.rng.Float64() < chance
}

// upTo returns a random time below a limit.
func (w *world) upTo(limit time.Duration) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Duration(w.rng.Int64N(int64(limit)))
}

// faultTime returns how long a fault lasts: mostly less than an election, and sometimes longer than a call may.
func (w *world) faultTime() time.Duration {
	if w.happens(0.1) {
		return w.upTo(2 * rpcTimeout)
	}
	return w.upTo(time.Second)
}

func (w *world) anyHost() *simHost {
	w.mu.Lock()
	defer w.mu.Unlock()
	return oneOf(w.rng, w.hosts...)
}

func (w *world) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.noteLocked(format, args...)
}

func (w *world) noteLocked(format string, args ...any) {
	if w.failure == "" {
		w.story = append(w.story, fmt.Sprintf("%8.3f ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
	}
}

func (w *world) fail(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failLocked(format, args...)
}

func (w *world) failLocked(format string, args ...any) {
	w.noteLocked(format, args...)
	if w.failure == "" {
		w.failure = fmt.Sprintf(format, args...)
	}
}

// checkLeaderLocked checks that nobody but h has acted as the leader of a term.
func (w *world) checkLeaderLocked(h *simHost, term uint64, act string) {
	switch first := w.leaders[term]; first {
	case nil:
		w.leaders[term] = h
		w.noteLocked("%s leads in term %d", h.name, term)
	case h:
	default:
		w.failLocked("%s %s in term %d, which %s has won", h.name, act, term, first.name)
	}
}

type simEntry struct {
	term, index uint64
	madeAt      int64
	command     string
}

// checkStored checks the entries that a member stores. The first to store an entry has made it.
func (w *world) checkStored(h *simHost, logs []*raft.Log) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range logs {
		entry := simEntry{l.Term, l.Index, l.AppendedAt.UnixNano(), string(l.Data)}
		switch {
		case w.stored[entry]:
		case l.Type == raft.LogNoop:
			w.checkLeaderLocked(h, l.Term, "takes office")
		default:
			w.checkLeaderLocked(h, l.Term, "makes an entry")
		}
		w.stored[entry] = true
	}
}

// simHost is a member through all its crashes.
type simHost struct {
	w     *world
	name  string
	disk  *simDisk
	files *faultfs.FS   // has the journal
	stuck chan struct{} // has an element if the process should exit

	// The world's lock guards these.
	running    *simProcess // nil while it is down
	value      simValue
	checkpoint Checkpoint
	saved      simValue // in the checkpoint
}

type simProcess struct {
	*Group
	listener *pipeListener
}

func newSimHost(w *world, name string) *simHost {
	h := &simHost{w: w, name: name, files: faultfs.New(w.rng.Uint64()), stuck: make(chan struct{}, 1)}
	h.disk = &simDisk{InmemStore: raft.NewInmemStore(), host: h}
	return h
}

func (h *simHost) process() *simProcess {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.running
}

// describe tells what raft believes, and what the disk has.
func (h *simHost) describe() string {
	p := h.process()
	if p == nil {
		return h.name + " is down"
	}
	stats := p.Stats()
	text := h.name + ":"
	for _, key := range []string{"state", "term", "commit_index", "last_log_index", "last_log_term", "last_snapshot_index", "last_snapshot_term"} {
		text += fmt.Sprintf(" %s=%s", key, stats[key])
	}
	first, _ := p.stores.FirstIndex()
	last, _ := p.stores.LastIndex()
	return fmt.Sprintf("%s; its disk has the entries %d to %d", text, first, last)
}

func (h *simHost) setProcess(p *simProcess) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	h.running = p
}

// run starts the member again and again, until ctx ends.
func (h *simHost) run(ctx context.Context) {
	for ctx.Err() == nil {
		switch p, err := h.open(); {
		case err == nil:
			h.serve(ctx, p)
		case h.w.onDisk && errors.Is(err, syscall.ENOSPC): // its owner opens it again (rule N11)
			h.w.note("%s does not start: %v", h.name, err)
		default:
			h.w.fail("%s does not start: %v", h.name, err)
			return
		}
		pause(ctx, h.w.faultTime())
	}
}

func (h *simHost) open() (*simProcess, error) {
	w, listener := h.w, newPipeListener()
	w.mu.Lock()
	h.value = h.saved // a crash takes a DiskMachine back to its checkpoint, and a Machine has none
	w.mu.Unlock()
	h.disk.off.Store(false)
	logs, err := h.openLog()
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	o := Options{
		Advertise: h.name, Listener: listener, Dial: h.dial, Log: slog.New(slog.DiscardHandler), OnStuck: h.onStuck,
		SnapshotEvery: 500 * time.Millisecond, SnapshotThreshold: w.entries, TrailingLogs: w.entries,
		Stores: &Stores{RaftID: h.name, Logs: checkedLog{logs, h}, Stable: h.disk},
	}
	if w.onDisk {
		o.OpenMachine = func(string) (DiskMachine, error) { return simMachine{h}, nil }
	} else {
		o.Machine, o.Stores.Snapshots = simMachine{h}, simSnapshots{h.disk}
	}
	g, err := Open(o)
	return &simProcess{g, listener}, err
}

func (h *simHost) onStuck(err error) {
	if strings.Contains(err.Error(), "the leader lacks") {
		h.w.fail("%s: %v", h.name, err)
	}
	select {
	case h.stuck <- struct{}{}:
	default:
	}
}

// serve lets clients use a process until it crashes, or ctx ends.
func (h *simHost) serve(ctx context.Context, p *simProcess) {
	w := h.w
	h.setProcess(p)
	w.note("%s starts", h.name)
	ctx, crash := context.WithCancel(ctx)
	var clients sync.WaitGroup
	clients.Go(func() { w.repeat(ctx, func(ctx context.Context) { h.write(ctx, p) }) })
	clients.Go(func() { w.repeat(ctx, func(context.Context) { h.callElection(p) }) })
	clients.Go(func() {
		p.Lead(ctx, func(ctx context.Context) {
			h.checkLease(p)
			read := func() { w.repeat(ctx, func(ctx context.Context) { h.read(ctx, p.Confirm) }) }
			clients.Go(read)
			read()
		})
	})
	if w.onDisk {
		clients.Go(func() { p.LeadConfirmed(ctx, h.readInTerm) })
	}
	for pause(ctx, w.upTo(2*time.Second)) && len(h.stuck) == 0 && !w.happens(w.rates.crash) {
		if p.Leading() && w.happens(w.rates.handOver) {
			w.note("%s hands over", h.name)
			clients.Go(func() { _ = p.TransferLeadership(ctx) })
		}
	}
	w.note("%s crashes", h.name)
	h.setProcess(nil)
	h.disk.off.Store(true)
	h.crashFiles()
	crash()
	clients.Wait()
	if err := p.Close(); err != nil {
		w.fail("%s: %v", h.name, err)
	}
	select {
	case <-h.stuck:
	default:
	}
}

// pause reports whether d has passed before ctx has ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// repeat makes requests until ctx ends. It waits for each only briefly, as if there were many clients.
func (w *world) repeat(ctx context.Context, request func(context.Context)) {
	for pause(ctx, w.upTo(200*time.Millisecond)) {
		ctx, cancel := context.WithTimeout(ctx, w.faultTime()/8)
		request(ctx)
		cancel()
	}
}

// callElection may tell a member to stand. That gives many elections in little time.
func (h *simHost) callElection(p *simProcess) {
	if next := h.w.anyHost(); next != h && h.w.happens(h.w.rates.replace) {
		h.w.note("%s tells %s to stand", h.name, next.name)
		p.transport.calls.start(func() { _ = p.transport.tellToStand(Member{RaftID: next.name, Addr: next.name}) })
	}
}

func (h *simHost) write(ctx context.Context, p *simProcess) {
	w := h.w
	w.mu.Lock()
	w.proposals++
	command := fmt.Sprint(h.name, "-", w.proposals)
	w.mu.Unlock()
	result, err := p.Propose(ctx, 1, []byte(command))
	if err != nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	count, _ := result.(int)
	if count == 0 || count > len(w.history) || w.history[count-1] != command {
		w.failLocked("%s was acknowledged as command %v, which it is not", command, result)
	}
	w.acked = max(w.acked, count)
}

func (h *simHost) read(ctx context.Context, confirm func(context.Context) error) {
	w := h.w
	w.mu.Lock()
	acked := w.acked
	w.mu.Unlock()
	if confirm(ctx) != nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reads++
	if h.value.Count < acked {
		w.failLocked("a confirmed read at %s sees %d commands, but %d were acknowledged before", h.name, h.value.Count, acked)
	}
}

// readInTerm reads as the leader of the metadata does: for its own clients, and for those of other members.
func (h *simHost) readInTerm(ctx context.Context, l *Leadership) {
	h.w.repeat(ctx, func(ctx context.Context) {
		h.read(ctx, func(ctx context.Context) error {
			switch witness := h.w.anyHost().process(); {
			case witness == nil:
				return errors.New("the member is down")
			case witness.Group == l.group:
				return l.Confirm(ctx)
			default:
				return l.ConfirmWith(ctx, witness.Witness())
			}
		})
	})
}

// checkLease checks that no other member counts on its lease while h begins to lead.
func (h *simHost) checkLease(p *simProcess) {
	w, term := h.w, p.Term()
	w.mu.Lock()
	handed := w.handedTo[term]
	w.mu.Unlock()
	for _, other := range w.hosts {
		old := other.process()
		if term == 0 || handed || old == nil || old.Term() == 0 || old.Term() >= term {
			continue
		}
		if ago := time.Since(old.LastLedAt()); ago < defaultHeartbeat {
			w.fail("%s begins its work %v after a majority has followed %s", h.name, ago, other.name)
		}
	}
}
