package ring

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// Options configure a Keeper. All are needed.
type Options struct {
	Self volume.NodeID
	// Masters lists the masters that vote and know rings, this node included.
	Masters func() []cluster.Node
	// Tell sends what the leader holds to another master, and returns what that master holds
	// afterwards.
	Tell func(ctx context.Context, master cluster.Node, held Held) (Held, error)
	// Gone reports whether the process of another master has certainly ended.
	Gone func(ctx context.Context, master cluster.Node) bool
	// Led returns the last time at which this node certainly led.
	Led func() time.Time
	// Term returns the number of the term in which this node leads; 0 if it does not.
	Term func() uint64
}

const (
	tellTime  = time.Second // how long a master may take to answer
	tellEvery = time.Second // how often masters are told again, because one may have been restarted
	tellAgain = 50 * time.Millisecond
	// mostBytes limits the clients of a roster, which is sent to the other masters in one message.
	mostBytes = 512 << 10
)

// Keeper maintains the roster on one master, whether or not it is the leader. Its methods are safe
// for concurrent use.
type Keeper struct {
	opt     Options
	changed cluster.Signal // shown has changed, or the leader
	news    cluster.Signal // the other masters have to be told
	wake    chan struct{}  // makes Lead look again

	mu    sync.Mutex
	held  Held
	term  *Term           // nil while this node does not lead
	over  <-chan struct{} // closed when this node no longer leads
	bytes int             // size of the connected clients that are listed
	shown sight
}

// sight is the part of a term that clients may see.
type sight struct {
	clients []Client
	known   bool // clients is complete
	public  Roster
}

// New makes a Keeper.
func New(opt Options) *Keeper { return &Keeper{opt: opt, wake: make(chan struct{}, 1)} }

// Hold takes what a leader tells this master, and returns the answer: what it holds now.
func (k *Keeper) Hold(told Held) Held {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held = k.held.Take(told)
	return k.held
}

// Lead does the leader's part until ctx ends.
func (k *Keeper) Lead(ctx context.Context) {
	term := k.opt.Term()
	if term == 0 {
		return // ctx is about to end
	}
	k.begin(NewTerm(term, time.Now()), ctx.Done())
	defer k.begin(nil, nil)
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // or the wait would hold up a panic
	telling := map[volume.NodeID]bool{}
	for ctx.Err() == nil {
		var ids []volume.NodeID
		for _, m := range k.opt.Masters() {
			ids = append(ids, m.ID)
			if m.ID != k.opt.Self && !telling[m.ID] {
				telling[m.ID] = true
				wg.Go(func() { k.tell(ctx, m.ID) })
			}
		}
		again := time.NewTimer(time.Until(k.tick(ids)))
		select {
		case <-ctx.Done():
		case <-k.wake:
		case <-again.C:
		}
		again.Stop()
	}
}

func (k *Keeper) begin(t *Term, over <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.term, k.over, k.bytes, k.shown = t, over, 0, sight{}
	k.changed.Raise()
}

// tick does what is due, and returns when to call it again.
func (k *Keeper) tick(masters []volume.NodeID) time.Time {
	led := k.opt.Led()
	k.mu.Lock()
	defer k.mu.Unlock()
	for {
		newest, now := k.term.Newest(), time.Now()
		k.held = k.held.Take(newest)
		k.term.Answer(k.opt.Self, k.held)
		again := k.term.Tick(now, masters, led)
		if k.term.Newest().same(newest) {
			k.show()
			return again
		}
		k.news.Raise()
	}
}

// show publishes the current state to the streams.
func (k *Keeper) show() {
	next := sight{public: k.term.Public()}
	next.clients, next.known = k.term.Clients()
	if next.known == k.shown.known && next.public.Number == k.shown.public.Number && slices.Equal(next.clients, k.shown.clients) {
		return
	}
	k.shown = next
	k.changed.Raise()
}

// tell keeps another master up to date until ctx ends.
func (k *Keeper) tell(ctx context.Context, id volume.NodeID) {
	for {
		news, pause := k.news.Wait(), tellEvery
		masters := k.opt.Masters()
		if i := slices.IndexFunc(masters, func(m cluster.Node) bool { return m.ID == id }); i >= 0 && !k.tellOnce(ctx, masters[i]) {
			pause = tellAgain
		}
		select {
		case <-ctx.Done():
			return
		case <-news:
		case <-time.After(pause):
		}
	}
}

// tellOnce tells another master once. known reports whether it answered, or has certainly ended.
func (k *Keeper) tellOnce(ctx context.Context, master cluster.Node) (known bool) {
	k.mu.Lock()
	newest := k.term.Newest()
	k.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, tellTime)
	defer cancel()
	holds, err := k.opt.Tell(ctx, master, newest)
	gone := err != nil && k.opt.Gone(ctx, master)
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case err == nil:
		k.term.Answer(master.ID, holds)
	case gone:
		k.term.Gone(master.ID)
	}
	k.look()
	return err == nil || gone
}

// look makes Lead look at the term again.
func (k *Keeper) look() {
	select {
	case k.wake <- struct{}{}:
	default: // it is about to
	}
}

// await returns the term, with k locked, once this node works as the leader. If known is set, it
// also waits until the list of clients is complete. ctx limits only this wait.
func (k *Keeper) await(ctx context.Context, known bool) (*Term, error) {
	for {
		changed := k.changed.Wait()
		k.mu.Lock()
		if k.term != nil && (k.shown.known || !known) {
			return k.term, nil
		}
		k.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, &cluster.NotLeaderError{}
		}
	}
}

// Clients lists all clients of a type and group. The error is volume.ErrNotLeader unless this node
// leads before ctx ends.
func (k *Keeper) Clients(ctx context.Context, kind, group string) (list []Client, err error) {
	if _, err := k.await(ctx, true); err != nil {
		return nil, err
	}
	defer k.mu.Unlock()
	for _, c := range k.shown.clients {
		if c.Type == kind && c.Group == group {
			list = append(list, c)
		}
	}
	return list, nil
}

// Seat identifies one client connection.
type Seat struct {
	Over   <-chan struct{} // closed when this node no longer leads
	keeper *Keeper
	term   *Term
	client Client
	bytes  int
}

// Join records a connection. It fails like Clients, and with volume.ErrBusy if there are too many.
func (k *Keeper) Join(ctx context.Context, c Client) (*Seat, error) {
	term, err := k.await(ctx, false)
	if err != nil {
		return nil, err
	}
	defer k.mu.Unlock()
	s := &Seat{Over: k.over, keeper: k, term: term, client: c}
	if !c.listed() {
		return s, nil
	}
	b, err := json.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encode a client: %w", err)
	}
	if s.bytes = len(b); k.bytes+s.bytes > mostBytes {
		return nil, fmt.Errorf("%w: the list of filers, gateways and brokers is full", volume.ErrBusy)
	}
	k.bytes += s.bytes
	term.Join(c, time.Now())
	k.show()
	k.look()
	return s, nil
}

// Leave records the end of the connection. Call it once.
func (s *Seat) Leave() {
	k := s.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	if !s.client.listed() || k.term != s.term {
		return
	}
	k.bytes -= s.bytes
	k.term.Leave(s.client, time.Now())
	k.show()
	k.look()
}

// Look returns the clients of this client's group, and the group's newest ring. Ignore both if
// Over is closed by then. The channel is closed when they may have changed.
func (s *Seat) Look() (clients []Client, ring Ring, changed <-chan struct{}) {
	k := s.keeper
	changed = k.changed.Wait()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range k.shown.clients {
		if c.Group == s.client.Group {
			clients = append(clients, c)
		}
	}
	return clients, k.shown.public.Ring(s.client.Group), changed
}

// Group is the filer group of the client.
func (s *Seat) Group() string { return s.client.Group }
