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
	"weedd/volume/base/pace"
)

// Options configure a Coordinator. All are needed.
type Options struct {
	Self volume.NodeID
	// Masters lists the masters that vote and know rings, this node included.
	Masters func() []cluster.Node
	// Send sends what the leader holds to another master, and returns what that master holds
	// afterwards.
	Send func(ctx context.Context, master cluster.Node, held Held) (Held, error)
	// HasExited reports whether the process of another master has certainly ended.
	HasExited func(ctx context.Context, master cluster.Node) bool
	// LastLedAt returns the last time at which this node certainly led.
	LastLedAt func() time.Time
	// Term returns the number of the term in which this node leads; 0 if it does not.
	Term func() uint64
}

const (
	sendTimeout    = time.Second // how long a master may take to answer
	resendInterval = time.Second // how often masters are told again, because one may have been restarted
	sendRetryDelay = 50 * time.Millisecond
	// maxRosterBytes limits the clients of a roster, which is sent to the other masters in one message.
	maxRosterBytes = 512 << 10
)

// Coordinator maintains the roster on one master, whether or not it is the leader. Its methods are safe
// for concurrent use.
type Coordinator struct {
	opt           Options
	changed       cluster.Signal // shown has changed, or the leader
	rosterChanged cluster.Signal // the other masters have to be told
	wakeup        chan struct{}  // makes Lead check again

	mu      sync.Mutex
	held    Held
	term    *Term           // nil while this node does not lead
	over    <-chan struct{} // closed when this node no longer leads
	bytes   int             // size of the connected clients that are listed
	visible visibleState
}

// visibleState is the part of a term that clients may see.
type visibleState struct {
	clients []Client
	known   bool // clients is complete
	public  Roster
}

// New makes a Coordinator.
func New(opt Options) *Coordinator { return &Coordinator{opt: opt, wakeup: make(chan struct{}, 1)} }

// Hold stores the roster that a leader has sent, and returns what this master holds now.
func (k *Coordinator) Hold(received Held) Held {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held = k.held.Merge(received)
	return k.held
}

// Lead does the leader's part until ctx ends.
func (k *Coordinator) Lead(ctx context.Context) {
	term := k.opt.Term()
	if term == 0 {
		return // ctx is about to end
	}
	k.setTerm(NewTerm(term, time.Now()), ctx.Done())
	defer k.setTerm(nil, nil)
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // or the wait would hold up a panic
	replicating := map[volume.NodeID]bool{}
	for ctx.Err() == nil {
		var ids []volume.NodeID
		for _, m := range k.opt.Masters() {
			ids = append(ids, m.ID)
			if m.ID != k.opt.Self && !replicating[m.ID] {
				replicating[m.ID] = true
				wg.Go(func() { k.replicateTo(ctx, m.ID) })
			}
		}
		again := time.NewTimer(time.Until(k.tick(ids)))
		select {
		case <-ctx.Done():
		case <-k.wakeup:
		case <-again.C:
		}
		again.Stop()
	}
}

func (k *Coordinator) setTerm(t *Term, over <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.term, k.over, k.bytes, k.visible = t, over, 0, visibleState{}
	k.changed.Raise()
}

// tick lets the term do what is due, and returns when to call it again. This master holds each new roster at
// once, so it ticks again until the roster stays the same. Then it publishes the state to the streams.
func (k *Coordinator) tick(masters []volume.NodeID) time.Time {
	led := k.opt.LastLedAt()
	k.mu.Lock()
	defer k.mu.Unlock()
	for {
		newest, now := k.term.Newest(), time.Now()
		k.held = k.held.Merge(newest)
		k.term.RecordHeld(k.opt.Self, k.held)
		again := k.term.Tick(now, masters, led)
		if k.term.Newest().same(newest) {
			k.publish()
			return again
		}
		k.rosterChanged.Raise()
	}
}

func (k *Coordinator) publish() {
	next := visibleState{public: k.term.Public()}
	next.clients, next.known = k.term.Clients()
	if next.known == k.visible.known && next.public.Number == k.visible.public.Number && slices.Equal(next.clients, k.visible.clients) {
		return
	}
	k.visible = next
	k.changed.Raise()
}

// replicateTo keeps another master up to date until ctx ends.
func (k *Coordinator) replicateTo(ctx context.Context, id volume.NodeID) {
	for {
		news, pause := k.rosterChanged.Wait(), resendInterval
		masters := k.opt.Masters()
		if i := slices.IndexFunc(masters, func(m cluster.Node) bool { return m.ID == id }); i >= 0 {
			if known := k.sendOnce(ctx, masters[i]); !known {
				pause = sendRetryDelay
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-news:
		case <-pace.AfterTick(pause):
		}
	}
}

// sendOnce sends the newest roster to another master, and records what that master holds then. known reports
// whether it answered, or has certainly ended.
func (k *Coordinator) sendOnce(ctx context.Context, master cluster.Node) (known bool) {
	k.mu.Lock()
	newest := k.term.Newest()
	k.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	holds, err := k.opt.Send(ctx, master, newest)
	exited := err != nil && k.opt.HasExited(ctx, master)
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case err == nil:
		k.term.RecordHeld(master.ID, holds)
	case exited:
		k.term.RecordExit(master.ID)
	}
	pace.Wake(k.wakeup)
	return err == nil || exited
}

// lockTerm returns the term, with k locked, once this node works as the leader. If known is set, it
// also waits until the list of clients is complete. ctx limits only this wait.
func (k *Coordinator) lockTerm(ctx context.Context, known bool) (*Term, error) {
	for {
		changed := k.changed.Wait()
		k.mu.Lock()
		if k.term != nil && (k.visible.known || !known) {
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
func (k *Coordinator) Clients(ctx context.Context, kind, group string) (list []Client, err error) {
	if _, err := k.lockTerm(ctx, true); err != nil { // it returns with k.mu held
		return nil, err
	}
	defer k.mu.Unlock()
	for _, c := range k.visible.clients {
		if c.Type == kind && c.Group == group {
			list = append(list, c)
		}
	}
	return list, nil
}

// Connection identifies one client connection.
type Connection struct {
	Over        <-chan struct{} // closed when this node no longer leads
	coordinator *Coordinator
	term        *Term
	client      Client
	bytes       int
}

// Join records the connection of a client, and adds the client to the roster if others may look for it. The
// error is volume.ErrNotLeader unless this node leads before ctx ends, and volume.ErrBusy if the roster is
// full.
func (k *Coordinator) Join(ctx context.Context, c Client) (*Connection, error) {
	term, err := k.lockTerm(ctx, false) // it returns with k.mu held
	if err != nil {
		return nil, err
	}
	defer k.mu.Unlock()
	s := &Connection{Over: k.over, coordinator: k, term: term, client: c}
	if !c.listed() {
		return s, nil
	}
	b, err := json.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encode a client: %w", err)
	}
	s.bytes = len(b)
	if k.bytes+s.bytes > maxRosterBytes {
		return nil, fmt.Errorf("%w: the list of filers, gateways and brokers is full", volume.ErrBusy)
	}
	k.bytes += s.bytes
	term.Join(c, time.Now())
	k.publish()
	pace.Wake(k.wakeup)
	return s, nil
}

// Leave records the end of the connection. Call it once.
func (s *Connection) Leave() {
	k := s.coordinator
	k.mu.Lock()
	defer k.mu.Unlock()
	if !s.client.listed() || k.term != s.term {
		return
	}
	k.bytes -= s.bytes
	k.term.Leave(s.client, time.Now())
	k.publish()
	pace.Wake(k.wakeup)
}

// Snapshot returns the clients of this client's group, and the group's newest ring. Ignore both if
// Over is closed by then. The channel is closed when they may have changed.
func (s *Connection) Snapshot() (clients []Client, ring Ring, changed <-chan struct{}) {
	k := s.coordinator
	changed = k.changed.Wait()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range k.visible.clients {
		if c.Group == s.client.Group {
			clients = append(clients, c)
		}
	}
	return clients, k.visible.public.Ring(s.client.Group), changed
}

// Group is the filer group of the client.
func (s *Connection) Group() string { return s.client.Group }
