package masterpeer_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/history"
	"weedd/cluster/masterpeer"
	"weedd/cluster/placement"
	"weedd/cluster/ring"
	"weedd/volume"
	"weedd/volume/base/peercall"
)

// fakeMaster gives the answers that a test sets.
type fakeMaster struct {
	id volume.NodeID

	mu      sync.Mutex
	leader  masterpeer.LeaderInfo
	asked   bool                  // it was asked who leads
	mute    bool                  // it accepts calls and never answers
	locate  func(context.Context) // called first; set before the master is asked
	version uint64                // of the entry that it knows; likewise
	calls   int
	grow    error
	ask     func(volume.Request) (volume.Entry, error)
	got     []volume.Report
	orders  chan volume.Orders
	view    cluster.View
	claim   func(ctx context.Context, key, print string) (masterpeer.Claim, func([]byte), error)
}

func (m *fakeMaster) notLeader(ctx context.Context) error {
	m.mu.Lock()
	m.calls++
	leader, mute := m.leader, m.mute
	m.mu.Unlock()
	if mute {
		<-ctx.Done()
		return ctx.Err()
	}
	if leader.ID != m.id {
		return fmt.Errorf("at %s: %w", m.id, volume.ErrNotLeader)
	}
	return nil
}

func (m *fakeMaster) Claim(ctx context.Context, key, print string) (masterpeer.Claim, func([]byte), error) {
	return m.claim(ctx, key, print)
}

func (m *fakeMaster) Operate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error) {
	return cluster.Outcome{Drain: &cluster.ViewDrain{Dir: op.Drain.Dir}}, m.notLeader(ctx)
}

func (m *fakeMaster) Memo(ctx context.Context, q cluster.MemoryRequest) (cluster.MemoryResponse, error) {
	return cluster.MemoryResponse{Holder: &cluster.LockHolder{Client: *q.Lock}}, m.notLeader(ctx)
}

func (m *fakeMaster) AddToTally(ctx context.Context, counts map[volume.NodeID]int64) (map[volume.NodeID]int64, error) {
	return counts, m.notLeader(ctx)
}

func (m *fakeMaster) Pace(ctx context.Context, _ cluster.PaceRequest) (cluster.Pace, error) {
	return cluster.Pace{}, m.notLeader(ctx)
}

func (m *fakeMaster) Compact(ctx context.Context, _ cluster.Compact) error { return m.notLeader(ctx) }

func (m *fakeMaster) HandleRequest(ctx context.Context, ask volume.Request) (volume.Entry, error) {
	if err := m.notLeader(ctx); err != nil {
		return volume.Entry{}, err
	}
	return m.ask(ask)
}

func (m *fakeMaster) ReserveKeys(ctx context.Context, count uint64) (catalog.Block, error) {
	return catalog.Block{From: 10, To: volume.Key(10 + count)}, m.notLeader(ctx)
}

func (m *fakeMaster) Grow(ctx context.Context, req placement.GrowRequest) ([]*volume.Entry, error) {
	if err := m.notLeader(ctx); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return []*volume.Entry{{Volume: 7, Spec: req.Spec}}, m.grow
}

func (m *fakeMaster) DeleteCollection(ctx context.Context, name string) (away []string, err error) {
	if err := m.notLeader(ctx); err != nil || name != "gone" {
		return []string{name}, err
	}
	return nil, fmt.Errorf("%w: collection %s", volume.ErrNotFound, name)
}

func (m *fakeMaster) Decided(ctx context.Context) (uint64, time.Duration, error) {
	return 5, time.Second, m.notLeader(ctx)
}

func (m *fakeMaster) AwaitDecision(_ context.Context, decided uint64) error {
	if decided > 5 {
		return volume.ErrUnavailable
	}
	return nil
}

func (m *fakeMaster) ServeHeartbeat(ctx context.Context, recv func() (volume.Report, error), send func(volume.Orders) error) error {
	if err := m.notLeader(ctx); err != nil {
		return err
	}
	go func() {
		for {
			r, err := recv()
			if err != nil {
				return
			}
			m.mu.Lock()
			m.got = append(m.got, r)
			m.mu.Unlock()
		}
	}()
	for {
		select {
		case o, ok := <-m.orders:
			if !ok {
				return volume.ErrNotLeader
			}
			if err := send(o); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (m *fakeMaster) View() (cluster.View, error) {
	if err := m.notLeader(context.Background()); err != nil {
		return cluster.View{}, err
	}
	return m.view, nil
}

// Summary answers as a leader that does not know queries.
func (m *fakeMaster) Summary(cluster.ViewQuery) (cluster.View, error) { return m.View() }

func (m *fakeMaster) Outline() (cluster.View, error) { return cluster.View{ClusterID: "outline"}, nil }

func (m *fakeMaster) Entry(ctx context.Context, id volume.ID) (volume.Entry, error) {
	if err := m.notLeader(ctx); err != nil {
		return volume.Entry{}, err
	}
	switch id {
	case 7, 9:
		return volume.Entry{Volume: id, Epoch: 3, Version: 1}, nil
	case 10:
		return volume.Entry{Volume: id, InSync: []volume.Holder{{Node: "n1"}}}, nil
	}
	return volume.Entry{}, fmt.Errorf("%w: volume %d", volume.ErrNoVolume, id)
}

func (m *fakeMaster) Locate(ctx context.Context, id volume.ID) (volume.Entry, []volume.Node, error) {
	if m.locate != nil {
		m.locate(ctx)
	}
	if id != 7 || m.id == "m2" {
		return volume.Entry{}, nil, fmt.Errorf("%w: volume %d", volume.ErrNoVolume, id)
	}
	return volume.Entry{Volume: id, Epoch: 3, Version: m.version}, []volume.Node{{ID: "n1", URL: "n1:8080"}}, nil
}

func (m *fakeMaster) Clients(ctx context.Context, kind, group string) ([]ring.Client, error) {
	return []ring.Client{{Type: kind, Group: group, Address: "f1:8888.18888", Since: 7}}, m.notLeader(ctx)
}

func (m *fakeMaster) HoldRing(_ context.Context, told ring.Held) (ring.Held, error) { return told, nil }

func (m *fakeMaster) History() history.Points { return nil }

func (m *fakeMaster) Notes(context.Context, cluster.NotesRequest) (cluster.Notes, error) {
	return cluster.Notes{}, nil
}

func (m *fakeMaster) WhoLeads() masterpeer.LeaderInfo {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.asked = true
	return m.leader
}

func (m *fakeMaster) Promise(_ context.Context, p json.RawMessage) error {
	if string(p) != `{"cluster_id":"x"}` {
		return fmt.Errorf("%w: promised already", volume.ErrExists)
	}
	return nil
}

// masters runs some masters in memory. It provides connections and the list of masters for a
// Client.
type masters struct {
	list  []*fakeMaster
	conns map[string]*grpc.ClientConn
}

func start(t *testing.T, ids ...volume.NodeID) *masters {
	t.Helper()
	ms := &masters{conns: map[string]*grpc.ClientConn{}}
	for _, id := range ids {
		m := &fakeMaster{id: id, orders: make(chan volume.Orders)}
		ln := bufconn.Listen(1 << 20)
		srv := grpc.NewServer()
		masterpeer.Register(srv, m)
		done := make(chan struct{})
		go func() { defer close(done); _ = srv.Serve(ln) }() // ends with Stop
		conn, err := grpc.NewClient("passthrough:///"+string(id), grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return ln.DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close(); srv.Stop(); <-done })
		ms.list = append(ms.list, m)
		ms.conns[string(id)+":1"] = conn
	}
	return ms
}

func (ms *masters) Conn(addr string, _ volume.NodeID, _ string) (grpc.ClientConnInterface, error) {
	if c := ms.conns[addr]; c != nil {
		return c, nil
	}
	return nil, errors.New("no route")
}

func (ms *masters) nodes() []cluster.Node {
	out := []cluster.Node{{ID: "v1", Roles: cluster.RoleVolume, Internal: "v1:1"}}
	for _, m := range ms.list {
		out = append(out, cluster.Node{ID: m.id, Roles: cluster.RoleMaster, Internal: string(m.id) + ":1"})
	}
	return out
}

// lead makes every master believe that id leads.
func (ms *masters) lead(id volume.NodeID) {
	for _, m := range ms.list {
		m.mu.Lock()
		m.leader = masterpeer.LeaderInfo{}
		if id != "" {
			m.leader = masterpeer.LeaderInfo{ID: id, Internal: string(id) + ":1"}
		}
		m.mu.Unlock()
	}
}

func (ms *masters) client() *masterpeer.Client {
	return masterpeer.NewClient(masterpeer.ClientOptions{Conns: ms, Masters: ms.nodes})
}

func ctx(t *testing.T) context.Context {
	t.Helper()
	c, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	t.Cleanup(cancel)
	return c
}

// wait looks again and again until cond holds.
func wait(t *testing.T, what string, cond func() bool) {
	t.Helper()
	deadline, tick := time.After(30*time.Second), time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !cond() {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("waited for %s", what)
		}
	}
}

func TestEveryCallReachesTheLeaderWhoeverIsAsked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m1", "m2", "m3")
		ms.lead("m3")
		c := ms.client()
		ms.list[2].view = cluster.View{ClusterID: strings.Repeat("x", 3<<20)}
		ms.list[2].ask = func(a volume.Request) (volume.Entry, error) { return volume.Entry{Volume: a.Volume, Epoch: 9}, nil }
		if b, err := c.ReserveKeys(ctx(t), 5); err != nil || b.From != 10 || b.To != 15 {
			t.Errorf("Keys: %v, %v", b, err)
		}
		if e, err := c.SendRequest(ctx(t), volume.Request{Volume: 4}); err != nil || e.Volume != 4 || e.Epoch != 9 {
			t.Errorf("Ask: %v, %v", e, err)
		}
		if es, err := c.Grow(ctx(t), placement.GrowRequest{Spec: volume.Spec{Collection: "c", Placement: 1}}); err != nil || len(es) != 1 || es[0].Spec.Placement != 1 {
			t.Errorf("Grow: %v, %v", es, err)
		}
		if n, err := c.DeleteCollection(ctx(t), "abc"); err != nil || !slices.Equal(n, []string{"abc"}) {
			t.Errorf("DeleteCollection: %v, %v", n, err)
		}
		if list, err := c.Clients(ctx(t), ring.Filer, "g"); err != nil || len(list) != 1 || list[0] != (ring.Client{Type: ring.Filer, Group: "g", Address: "f1:8888.18888", Since: 7}) {
			t.Errorf("Clients: %v, %v", list, err)
		}
		held := ring.Held{Term: 3, Roster: ring.Roster{Number: 9, Rings: map[string]int64{"": 8}}}
		if h, err := c.HoldRing(ctx(t), ms.nodes()[1], held); err != nil || !reflect.DeepEqual(h, held) {
			t.Errorf("HoldRing: %v, %v", h, err)
		}
		if v, err := c.View(ctx(t)); err != nil || len(v.ClusterID) != 3<<20 {
			t.Errorf("View of 3 MiB: %d bytes, %v", len(v.ClusterID), err)
		}
		if v, err := c.Outline(ctx(t)); err != nil || v.ClusterID != "outline" {
			t.Errorf("Outline: %d bytes, %v", len(v.ClusterID), err)
		}
	})
}

func TestANotLeaderErrorSaysWhoLeadsOnTheOtherSideToo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m1")
		ms.lead("far") // there is no connection to it
		c := ms.client()
		short, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if _, err := c.ReserveKeys(short, 1); !errors.Is(err, volume.ErrUnavailable) {
			t.Errorf("a leader that cannot be reached: %v", err)
		}
		for _, info := range []masterpeer.LeaderInfo{{}, {ID: "m9", Internal: "m9:1"}} {
			var nl *cluster.NotLeaderError
			err := masterpeer.OverTheWire(fmt.Errorf("tried it: %w", &cluster.NotLeaderError{Leader: info.ID, Internal: info.Internal}))
			if !errors.As(err, &nl) || nl.Leader != info.ID || nl.Internal != info.Internal || !errors.Is(err, volume.ErrNotLeader) {
				t.Errorf("%+v came over as %v", info, err)
			}
		}
		if err := masterpeer.OverTheWire(fmt.Errorf("x: %w", volume.ErrNotLeader)); !errors.Is(err, volume.ErrNotLeader) {
			t.Errorf("the bare sentinel came over as %v", err)
		}
	})
}

// The client remembers m1 as the leader, and has no master in sight that it could ask who leads.
// So it finds m2 only if the refusal of m1 names it.
func TestARefusalNamesTheLeader(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(context.Context, *masterpeer.Client) error{
		"a call": func(ctx context.Context, c *masterpeer.Client) error { _, err := c.ReserveKeys(ctx, 1); return err },
		"a call with a token": func(ctx context.Context, c *masterpeer.Client) error {
			_, err := c.Grow(ctx, placement.GrowRequest{Token: 1})
			return err
		},
		"a stream": func(ctx context.Context, c *masterpeer.Client) error { _, err := c.View(ctx); return err },
	} {
		synctest.Test(t, func(t *testing.T) {
			ms := start(t, "m1", "m2")
			inSight := ms.nodes()
			c := masterpeer.NewClient(masterpeer.ClientOptions{Conns: ms, Masters: func() []cluster.Node { return inSight }})
			ms.lead("m1")
			if err := call(ctx(t), c); err != nil {
				t.Fatalf("%s at the first leader: %v", name, err)
			}
			inSight = nil
			ms.lead("m2")
			if err := call(ctx(t), c); err != nil {
				t.Errorf("%s after the leader changed: %v", name, err)
			}
		})
	}
}

func TestRefusalsKeepTheirIdentityAndAreNotRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m1", "m2")
		ms.lead("m1")
		c := ms.client()
		ms.list[0].grow = fmt.Errorf("%w: two nodes needed", volume.ErrUnsatisfiable)
		if _, err := c.Grow(ctx(t), placement.GrowRequest{}); !errors.Is(err, volume.ErrUnsatisfiable) || !strings.Contains(err.Error(), "two nodes needed") {
			t.Errorf("Grow: %v", err)
		}
		for _, refusal := range []error{volume.ErrStale, volume.ErrUnavailable} {
			asked := 0
			ms.list[0].ask = func(a volume.Request) (volume.Entry, error) {
				asked++
				return volume.Entry{Volume: a.Volume, Epoch: 8, Primary: "n2"}, fmt.Errorf("%w: so it is", refusal)
			}
			e, err := c.SendRequest(ctx(t), volume.Request{Kind: volume.RequestYield, Volume: 3, Epoch: 7})
			if !errors.Is(err, refusal) || e.Epoch != 8 || e.Primary != "n2" || asked != 1 {
				t.Errorf("Ask refused as %v after %d times, with %+v: %v", refusal, asked, e, err)
			}
		}
		if err := c.Promise(ctx(t), ms.nodes()[1], json.RawMessage(`{"cluster_id":"x"}`)); err != nil {
			t.Errorf("Promise: %v", err)
		}
		if err := c.Promise(ctx(t), ms.nodes()[1], json.RawMessage(`{}`)); !errors.Is(err, volume.ErrExists) {
			t.Errorf("Promise refused: %v", err)
		}
		_, err := c.ReserveKeys(ctx(t), 1)
		if err != nil {
			t.Errorf("Keys after refusals: %v", err)
		}
	})
}

func TestCallsWaitForALeaderAndFollowANewOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m1", "m2")
		c := ms.client()
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := c.ReserveKeys(ctx(t), 1); err != nil {
				t.Errorf("while there is no leader: %v", err)
			}
		})
		wait(t, "the question who leads", func() bool {
			ms.list[0].mu.Lock()
			defer ms.list[0].mu.Unlock()
			return ms.list[0].asked
		})
		ms.lead("m2")
		wg.Wait()
		ms.lead("m1")
		if _, err := c.ReserveKeys(ctx(t), 1); err != nil {
			t.Errorf("after a change: %v", err)
		}
	})
}

// If a leader accepted no connection, it certainly did nothing. So even a call that must not be
// done twice can go to the next leader.
func TestACallThatWasNeverSentGoesToTheNextLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m1", "m2")
		dead, err := grpc.NewClient("passthrough:///m1", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = dead.Close() })
		ms.conns["m1:1"] = dead
		ms.lead("m1")
		c := ms.client()
		ended := make(chan error, 1)
		go func() {
			_, err := c.DeleteCollection(ctx(t), "abc")
			ended <- err
		}()
		m2 := ms.list[1]
		for range 2 { // before each attempt
			wait(t, "the question who leads", func() bool {
				m2.mu.Lock()
				defer m2.mu.Unlock()
				asked := m2.asked || len(ended) > 0
				m2.asked = false
				return asked
			})
		}
		ms.lead("m2")
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func TestACallAtAMuteLeaderIsGivenUpWhenAnotherLeads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m1", "m2")
		ms.lead("m1")
		ms.list[0].mute = true
		var mu sync.Mutex
		hint := masterpeer.LeaderInfo{ID: "m1", Internal: "m1:1"}
		c := masterpeer.NewClient(masterpeer.ClientOptions{Conns: ms, Masters: ms.nodes, Hint: func() masterpeer.LeaderInfo {
			mu.Lock()
			defer mu.Unlock()
			return hint
		}})
		began := time.Now()
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := c.ReserveKeys(ctx(t), 1); err != nil || time.Since(began) > 2*time.Second {
				t.Errorf("%v after %v", err, time.Since(began))
			}
		})
		wg.Go(func() { // perhaps m1 has done it
			if _, err := c.DeleteCollection(ctx(t), "gone"); err != nil {
				t.Error(err)
			}
			if _, err := c.DeleteCollection(ctx(t), "gone"); !errors.Is(err, volume.ErrNotFound) {
				t.Errorf("of a collection that nobody has deleted just now: %v", err)
			}
		})
		wait(t, "the calls at the mute master", func() bool {
			ms.list[0].mu.Lock()
			defer ms.list[0].mu.Unlock()
			return ms.list[0].calls > 1
		})
		ms.lead("m2")
		mu.Lock()
		hint = masterpeer.LeaderInfo{ID: "m2", Internal: "m2:1"}
		mu.Unlock()
		wg.Wait()
	})
}

// The leader accepts calls and answers none. A node that is no master can learn only from the
// other masters that another one leads.
func TestAMuteLeaderHoldsUpNoNodeThatIsNoMaster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m1", "m2", "m3")
		ms.lead("m1")
		c := ms.client()
		if _, err := c.ReserveKeys(ctx(t), 1); err != nil { // it knows who leads
			t.Fatal(err)
		}
		frozen := ms.list[0]
		frozen.mu.Lock()
		frozen.mute, frozen.calls = true, 0
		frozen.mu.Unlock()
		done := make(chan error, 1)
		go func() {
			_, err := c.ReserveKeys(ctx(t), 1)
			done <- err
		}()
		wait(t, "the call at the frozen master", func() bool {
			frozen.mu.Lock()
			defer frozen.mu.Unlock()
			return frozen.calls > 0
		})
		began := time.Now()
		ms.lead("m2")
		if err := <-done; err != nil || time.Since(began) > 2*time.Second { // without the others the call would end after 3 s
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestOneHeartbeatCarriesReportsUpAndOrdersDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m1")
		ms.lead("m1")
		m := ms.list[0]
		reports := make(chan volume.Report)
		var got []volume.Orders
		var mu sync.Mutex
		ended := make(chan error, 1)
		c := ms.client()
		go func() {
			ended <- c.Heartbeat(t.Context(), reports, func(o volume.Orders) {
				mu.Lock()
				defer mu.Unlock()
				got = append(got, o)
			})
		}()
		reports <- volume.Report{Node: "n1", Full: true, Copies: make([]volume.CopyReport, 1700), Disks: []volume.DiskReport{{Dir: "/a"}}}
		wait(t, "all copies", func() bool {
			m.mu.Lock()
			defer m.mu.Unlock()
			copies := 0
			for i, r := range m.got {
				copies += len(r.Copies)
				if r.Full != (i == 0) || r.Node != "n1" {
					t.Errorf("report %d: full %v, node %s", i, r.Full, r.Node)
				}
			}
			return copies == 1700
		})
		m.orders <- volume.Orders{} // a sign of life is not passed to obey
		m.orders <- volume.Orders{Full: true, Cluster: "c", Entries: make([]volume.Entry, 1200), Drop: make([]volume.Drop, 3)}
		ms.lead("next")
		close(m.orders)
		err := <-ended
		var nl *cluster.NotLeaderError
		if !errors.As(err, &nl) || nl.Leader != "next" {
			t.Errorf("the stream ended with %v", err)
		}
		entries, drops := 0, 0
		for i, o := range got {
			entries, drops = entries+len(o.Entries), drops+len(o.Drop)
			if o.Full != (i == 0) || o.Cluster != "c" {
				t.Errorf("orders %d: full %v, cluster %q", i, o.Full, o.Cluster)
			}
		}
		if entries != 1200 || drops != 3 {
			t.Errorf("%d entries and %d drops arrived", entries, drops)
		}
	})
}

// olderMasters makes masters seem to be of a build without the method PackedBeat.
type olderMasters struct {
	*masters
	grpc.ClientConnInterface
}

func (o olderMasters) Conn(addr string, node volume.NodeID, use string) (_ grpc.ClientConnInterface, err error) {
	o.ClientConnInterface, err = o.masters.Conn(addr, node, use)
	return o, err
}

func (o olderMasters) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return o.ClientConnInterface.NewStream(ctx, desc, strings.Replace(method, "PackedBeat", "Unknown", 1), opts...)
}

func TestTheSecondHeartbeatToAnOlderLeaderIsJSON(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m1")
		ms.lead("m1")
		m, c := ms.list[0], masterpeer.NewClient(masterpeer.ClientOptions{Conns: olderMasters{masters: ms}, Masters: ms.nodes})
		if err := c.Heartbeat(ctx(t), nil, nil); !errors.Is(err, peercall.ErrUnknownCall) {
			t.Fatal(err)
		}
		reports := make(chan volume.Report, 1)
		reports <- volume.Report{Node: "n1", Full: true, Copies: []volume.CopyReport{{Volume: 7}}}
		go func() { m.orders <- volume.Orders{Entries: []volume.Entry{{Volume: 7}}} }()
		var entries []volume.Entry
		err := c.Heartbeat(ctx(t), reports, func(o volume.Orders) { entries = o.Entries }) // until the leader is silent
		m.mu.Lock()
		defer m.mu.Unlock()
		if len(entries) != 1 || len(m.got) != 1 || len(m.got[0].Copies) != 1 {
			t.Errorf("entries %v, reports %v, and then %v", entries, m.got, err)
		}
	})
}

func TestAHeartbeatEndsWhenTheLeaderFallsSilent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m1")
		ms.lead("m1")
		began := time.Now()
		err := ms.client().Heartbeat(ctx(t), nil, func(volume.Orders) {})
		if !errors.Is(err, volume.ErrUnavailable) || time.Since(began) > 4*time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		ms.lead("")
		if err := ms.client().Heartbeat(ctx(t), nil, nil); !errors.Is(err, volume.ErrUnavailable) {
			t.Errorf("without a leader: %v", err)
		}
	})
}

func TestAnIdleHeartbeatDoesNotPollAndEndsWhenAnotherLeads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m1")
		ms.lead("m1")
		var changed cluster.Signal
		var reads atomic.Int64
		var hint atomic.Pointer[masterpeer.LeaderInfo]
		hint.Store(&masterpeer.LeaderInfo{ID: "m1", Internal: "m1:1"})
		c := masterpeer.NewClient(masterpeer.ClientOptions{Conns: ms, Masters: ms.nodes, HintChanged: changed.Wait,
			Hint: func() masterpeer.LeaderInfo { reads.Add(1); return *hint.Load() }})
		ended := make(chan error, 1)
		go func() { ended <- c.Heartbeat(t.Context(), nil, func(volume.Orders) {}) }()
		for range 5 {
			time.Sleep(time.Second)
			ms.list[0].orders <- volume.Orders{}
		}
		if n := reads.Load(); n > 2 {
			t.Errorf("the hint was read %d times", n)
		}
		hint.Store(&masterpeer.LeaderInfo{Internal: "m2:1"}) // raft knows it before gossip does
		changed.Raise()
		synctest.Wait()
		hint.Store(&masterpeer.LeaderInfo{ID: "m2", Internal: "m2:1"})
		began := time.Now()
		if err := <-ended; !errors.Is(err, volume.ErrNotLeader) || time.Since(began) > 100*time.Millisecond {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestThatThereIsNoVolumeIsBelievedOfTheLeaderOnly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m2", "m1") // m2 lags behind, and m1 does not know of volume 9 yet
		e, nodes, err := ms.client().Locate(ctx(t), 7, 0)
		if err != nil || e.Epoch != 3 || len(nodes) != 1 {
			t.Errorf("nobody leads, and a master knows it: %v, %v, %v", e, nodes, err)
		}
		if _, _, err := ms.client().Locate(ctx(t), 8, 0); !errors.Is(err, volume.ErrUnavailable) {
			t.Errorf("nobody leads: %v", err)
		}
		ms.lead("m1")
		if e, _, err := ms.client().Locate(ctx(t), 9, 0); err != nil || e.Epoch != 3 {
			t.Errorf("only the leader knows it: %v, %v", e, err)
		}
		if _, _, err := ms.client().Locate(ctx(t), 8, 0); !errors.Is(err, volume.ErrNoVolume) {
			t.Errorf("no such volume: %v", err)
		}
		if e, _, err := ms.client().Locate(ctx(t), 10, 0); err != nil || !e.Foreign() || len(e.InSync) != 1 {
			t.Errorf("only volume servers know it: %+v, %v", e, err)
		}
	})
}

// A frozen master accepts calls and says nothing.
func TestAMasterThatSaysNothingHoldsNoLocateUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m0", "m1")
		frozen, other := ms.list[0], ms.list[1]
		asked, waited := make(chan struct{}), make(chan bool, 1)
		other.version, other.locate = 1, func(context.Context) { close(asked) }
		frozen.locate = func(ctx context.Context) {
			select {
			case <-asked:
				waited <- false
			case <-ctx.Done():
				waited <- true
			}
			<-ctx.Done()
		}
		if e, _, err := ms.client().Locate(ctx(t), 7, 0); err != nil || e.Version != 1 {
			t.Fatalf("%v, %v", e, err)
		}
		if <-waited {
			t.Error("the other master was asked only after the frozen one had been given up")
		}
	})
}

func TestLocateAsksOnWhileAMasterMayKnowMore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ms := start(t, "m0", "m1")
		ms.list[0].version, ms.list[1].version = 4, 5
		c := ms.client()
		c.SetTurn(time.Minute) // wait for slow masters
		for past, want := range map[uint64]uint64{0: 4, 3: 4, 4: 5, 5: 5} {
			if e, nodes, err := c.Locate(ctx(t), 7, past); err != nil || e.Version != want || len(nodes) != 1 {
				t.Errorf("past version %d: %v, %v, %v; want version %d", past, e, nodes, err, want)
			}
		}
	})
}
