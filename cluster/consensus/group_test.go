package consensus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"
	"google.golang.org/grpc/test/bufconn"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// list is a Machine that remembers its commands.
type list struct {
	mu   sync.Mutex
	text []string
	ever []string // also those before a snapshot was restored
}

func (l *list) Apply(_ uint64, _ time.Time, command []byte) any {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text, l.ever = append(l.text, string(command)), append(l.ever, string(command))
	return len(l.text)
}

func (l *list) Snapshot() func(io.Writer) error {
	text := l.all()
	return func(w io.Writer) error { return json.NewEncoder(w).Encode(text) }
}

func (l *list) Restore(r io.Reader) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = nil
	return json.NewDecoder(r).Decode(&l.text)
}

// Version understands "version 2: x" as a command that version 2 introduced.
func (l *list) Version() uint8 {
	version := uint8(1)
	for _, text := range l.all() {
		version = max(version, versionOf(text))
	}
	return version
}

func versionOf(command string) uint8 {
	version := uint8(1)
	fmt.Sscanf(command, "version %d:", &version)
	return version
}

func (l *list) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.text)
}

func (l *list) everApplied() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.ever)
}

// The members talk in memory, so that they all run within a synctest bubble. Then even a busy
// machine delays no heartbeat.
var (
	hosts     atomic.Int64
	listeners sync.Map // *bufconn.Listener by address
)

func newAddr() string { return fmt.Sprintf("host%d:9332", hosts.Add(1)) }

func listen(addr string) net.Listener {
	l := bufconn.Listen(1 << 20)
	listeners.Store(addr, l)
	return l
}

func dial(ctx context.Context, addr string) (net.Conn, error) {
	l, ok := listeners.Load(addr)
	if !ok {
		return nil, syscall.ECONNREFUSED
	}
	return l.(*bufconn.Listener).DialContext(ctx)
}

// peer is a member that a test can stop and start again.
type peer struct {
	*Group
	t       *testing.T
	opt     Options
	addr    string
	machine *list
}

func newPeer(t *testing.T, change ...func(*Options)) *peer {
	t.Helper()
	p := &peer{t: t}
	p.opt = Options{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Dial: dial}
	for _, c := range change {
		c(&p.opt)
	}
	p.start()
	cleanup(t, p.stop)
	return p
}

// start opens the member, under its old address if it had one.
func (p *peer) start() {
	p.t.Helper()
	if p.addr == "" {
		p.addr = newAddr()
	}
	p.machine = new(list)
	o := p.opt
	o.Listener, o.Advertise, o.Machine = listen(p.addr), p.addr, p.machine
	var err error
	if p.Group, err = Open(o); err != nil {
		p.t.Fatal(err)
	}
}

func (p *peer) stop() {
	if err := p.Close(); err != nil {
		p.t.Error(err)
	}
}

func (p *peer) seat() Member { return Member{RaftID: p.RaftID(), Addr: p.addr, Voter: true} }

func (p *peer) node(i int) cluster.Node {
	return cluster.Node{ID: nodeName(i), Roles: cluster.RoleMaster, RaftID: p.RaftID(), Internal: p.addr, Alive: true}
}

func newGroup(t *testing.T, n int, change ...func(*Options)) []*peer {
	t.Helper()
	var peers []*peer
	var seats []Member
	for range n {
		p := newPeer(t, change...)
		peers = append(peers, p)
		seats = append(seats, p.seat())
	}
	if err := peers[0].Bootstrap(seats); err != nil {
		t.Fatal(err)
	}
	return peers
}

func leaderOf(t *testing.T, peers []*peer) (leader *peer) {
	t.Helper()
	testkit.AwaitTrue(t, "a leader", func() bool {
		for _, p := range peers {
			if p.Leading() {
				leader = p
				return true
			}
		}
		return false
	})
	return leader
}

// propose has the current leader commit the command, once.
func propose(t *testing.T, peers []*peer, command string) (by *peer) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Timeout)
	defer cancel()
	for {
		by = leaderOf(t, peers)
		_, err := by.Propose(ctx, versionOf(command), []byte(command))
		if err == nil {
			return by
		}
		if !errors.Is(err, volume.ErrNotLeader) && !errors.Is(err, volume.ErrUnavailable) {
			t.Fatalf("propose %s: %v", command, err)
		}
	}
}

func agree(t *testing.T, peers []*peer, want ...string) {
	t.Helper()
	for i, p := range peers {
		testkit.AwaitTrue(t, fmt.Sprintf("member %d has %v", i, want), func() bool { return slices.Equal(p.machine.all(), want) })
	}
}

func without(peers []*peer, p *peer) []*peer {
	return slices.DeleteFunc(slices.Clone(peers), func(q *peer) bool { return q == p })
}

func TestCommandsReachEveryMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := newGroup(t, 3)
		leader := propose(t, peers, "a")
		propose(t, peers, "b")
		agree(t, peers, "a", "b")
		for _, p := range without(peers, leader) {
			_, err := p.Propose(context.Background(), 1, []byte("x"))
			if !errors.Is(err, volume.ErrNotLeader) {
				t.Errorf("at a follower: %v", err)
			}
		}
		if _, err := leader.Propose(context.Background(), 1, nil); !errors.Is(err, volume.ErrBadRequest) {
			t.Errorf("an empty command: %v", err)
		}
		if n := len(leader.Members()); n != 3 {
			t.Errorf("%d members", n)
		}
	})
}

func TestLeaderDiesAndComesBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := newGroup(t, 3)
		first := propose(t, peers, "a")
		agree(t, peers, "a")
		start := time.Now()
		first.stop()
		rest := without(peers, first)
		second := leaderOf(t, rest)
		t.Logf("another leads after %v", time.Since(start).Round(time.Millisecond))
		propose(t, rest, "b")
		t.Logf("and has committed after %v", time.Since(start).Round(time.Millisecond))
		if second == first {
			t.Fatal("the dead lead")
		}
		first.start()
		agree(t, peers, "a", "b")
		if !first.HasState() || first.Bootstrap([]Member{first.seat()}) != nil || len(first.Members()) != 3 {
			t.Error("bootstrapping with state on disk does something")
		}
	})
}

func TestTheLeadIsConfirmedByAMajorityOnly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := newGroup(t, 3, func(o *Options) { o.Lease, o.Heartbeat, o.Election = time.Second, time.Second, time.Second })
		leader := propose(t, peers, "a")
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Timeout)
		defer cancel()
		if err := leader.Confirm(ctx); err != nil {
			t.Errorf("with all there: %v", err)
		}
		for _, p := range without(peers, leader) {
			if err := p.Confirm(ctx); !errors.Is(err, volume.ErrNotLeader) {
				t.Errorf("at a follower: %v", err)
			}
			p.stop()
		}
		short, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		if err := leader.Confirm(short); err == nil { // for up to a second it still considers itself the leader
			t.Error("alone it is sure that it leads")
		}
	})
}

// Raft pauses longer after each failed call with entries, up to 10 s. A member that comes back
// would have a leader at once, but old decisions for as long.
func TestACallWithEntriesFailsOnlyWhenTheMemberIsBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var dials sync.Map // by address
		peers := newGroup(t, 3, func(o *Options) {
			o.Heartbeat = 2 * time.Second // a busy machine must not end the term
			dial := o.Dial
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				n, _ := dials.LoadOrStore(addr, new(atomic.Int64))
				n.(*atomic.Int64).Add(1)
				return dial(ctx, addr)
			}
		})
		leader := propose(t, peers, "a")
		agree(t, peers, "a")
		away := without(peers, leader)[0]
		away.stop()
		failed := make(chan error, 1)
		go func() {
			failed <- leader.transport.AppendEntries(raft.ServerID(away.RaftID()), raft.ServerAddress(away.addr),
				&raft.AppendEntriesRequest{PrevLogEntry: 1}, new(raft.AppendEntriesResponse))
		}()
		tried := func() int64 {
			n, _ := dials.LoadOrStore(away.addr, new(atomic.Int64))
			return n.(*atomic.Int64).Load()
		}
		before := tried()
		testkit.AwaitTrue(t, "heartbeats", func() bool { return tried() > before+3 })
		select {
		case err := <-failed:
			t.Errorf("while the member is away: %v", err)
		default:
		}
		away.start()
		select {
		case err := <-failed:
			if err == nil {
				t.Error("the call succeeded")
			}
		case <-time.After(testkit.Timeout):
			t.Error("the member is back and its call is held still")
		}
		propose(t, peers, "b")
		agree(t, peers, "a", "b")
	})
}

func TestSnapshotsRestoreAndReachNewMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		few := func(o *Options) { o.SnapshotEvery, o.SnapshotThreshold, o.TrailingLogs = 10*time.Millisecond, 5, 1 }
		peers := newGroup(t, 1, few)
		var want []string
		for i := range 40 {
			want = append(want, fmt.Sprint(i))
			propose(t, peers, want[i])
		}
		testkit.AwaitTrue(t, "a snapshot", func() bool {
			found, _ := filepath.Glob(filepath.Join(peers[0].opt.Dir, "snapshots", "*-*"))
			return len(found) > 0 && peers[0].Stats()["last_snapshot_index"] != "0"
		})
		peers[0].stop()
		peers[0].start()
		agree(t, peers, want...)
		leader := leaderOf(t, peers)
		late := newPeer(t, few)
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Timeout)
		defer cancel()
		if err := leader.Admit(ctx, late.seat()); err != nil {
			t.Fatal(err)
		}
		agree(t, []*peer{late}, want...)
	})
}

func TestLeadFollowsTheTerm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := newGroup(t, 3)
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		began, ended := make(chan *peer, 100), make(chan *peer, 100)
		for _, p := range peers {
			wg.Go(func() {
				p.Lead(ctx, func(ctx context.Context) {
					began <- p
					<-ctx.Done()
					ended <- p
				})
			})
		}
		first := <-began
		within, stop := context.WithTimeout(ctx, testkit.Timeout)
		defer stop()
		if err := first.TransferLeadership(within); err != nil {
			t.Fatal(err)
		}
		if p := <-ended; p != first {
			t.Error("another term ended")
		}
		if p := <-began; p == first {
			t.Log("the first leads again") // this may happen on a slow machine
		}
		if err := first.TransferLeadership(within); err != nil && !first.Leading() {
			t.Errorf("handing over what one has not: %v", err)
		}
	})
}

func TestGrowingFromOneToThreeAndShrinking(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := newGroup(t, 1)
		propose(t, peers, "a")
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Timeout)
		defer cancel()
		for range 2 {
			p := newPeer(t)
			if p.HasState() {
				t.Error("a fresh member has state")
			}
			if err := leaderOf(t, peers).Admit(ctx, p.seat()); err != nil {
				t.Fatal(err)
			}
			peers = append(peers, p)
			agree(t, peers, "a")
		}
		want := []Member{peers[0].seat(), peers[1].seat(), peers[2].seat()}
		slices.SortFunc(want, func(a, b Member) int { return strings.Compare(a.RaftID, b.RaftID) })
		testkit.AwaitTrue(t, "all know three voters", func() bool {
			return !slices.ContainsFunc(peers, func(p *peer) bool { return !slices.Equal(p.Members(), want) })
		})
		leader := propose(t, peers, "b")
		gone := without(peers, leader)[0]
		gone.stop()
		if err := leader.Remove(ctx, gone.RaftID()); err != nil {
			t.Fatal(err)
		}
		if err := leader.Remove(ctx, gone.RaftID()); err != nil || len(leader.Members()) != 2 {
			t.Errorf("removing again: %v, %d members", err, len(leader.Members()))
		}
	})
}

// A member that does not answer gets no vote, and does not cost the majority.
func TestAdmittingASilentMemberFailsAndHarmsNobody(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := newGroup(t, 1)
		leader := leaderOf(t, peers)
		addr := newAddr()
		silent := listen(addr)
		defer silent.Close()
		go func() {
			for _, err := silent.Accept(); err == nil; _, err = silent.Accept() {
			}
		}()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		err := leader.Admit(ctx, Member{RaftID: "silent", Addr: addr})
		if !errors.Is(err, volume.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
		propose(t, peers, "a")
		if m, ok := leader.member("silent"); !ok || m.Voter {
			t.Errorf("it is %+v", m)
		}
	})
}

// A master that lost its directory answers under its old address. It must not act as the member it
// was, because that member's votes and log are gone.
func TestWipedMemberDoesNotActAsItsOldSelf(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := newGroup(t, 3)
		leader := propose(t, peers, "a")
		agree(t, peers, "a")
		wiped := without(peers, leader)[0]
		old := wiped.RaftID()
		wiped.stop()
		wiped.opt.Dir = t.TempDir()
		wiped.start()
		third := without(without(peers, leader), wiped)[0]
		third.stop()
		testkit.AwaitTrue(t, "the leader has no majority", func() bool { return !leader.Leading() })
		third.start()
		propose(t, peers, "b")
		if wiped.RaftID() == old || wiped.HasState() {
			t.Fatal("the raft id outlived its directory, or entries came in under the old one")
		}
		view := &fakeView{}
		for i, p := range peers {
			view.nodes = append(view.nodes, p.node(i))
		}
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		for _, p := range peers {
			wg.Go(func() { p.Lead(ctx, func(ctx context.Context) { p.AdmitLoop(ctx, "c", view) }) })
		}
		agree(t, peers, "a", "b")
		testkit.AwaitTrue(t, "the old member is out, the new one has a vote", func() bool {
			m := leaderOf(t, peers).Members()
			return len(m) == 3 && slices.Contains(m, wiped.seat())
		})
	})
}

type fakeView struct{ nodes []cluster.Node }

func (v *fakeView) Watch() ([]cluster.Node, <-chan struct{}) { return v.nodes, nil }

func TestMemberWithAnotherAddressIsFoundAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := newGroup(t, 3)
		leader := propose(t, peers, "a")
		agree(t, peers, "a")
		moved := without(peers, leader)[0]
		moved.stop()
		moved.addr = ""
		moved.start()
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Timeout)
		defer cancel()
		testkit.AwaitTrue(t, "it is admitted under its new address", func() bool {
			return leaderOf(t, peers).Admit(ctx, moved.seat()) == nil
		})
		propose(t, peers, "b")
		agree(t, peers, "a", "b")
		if m, _ := moved.member(moved.RaftID()); m != moved.seat() {
			t.Errorf("it is %+v, want %+v", m, moved.seat())
		}
	})
}

func TestMembersOfAnotherClusterAreRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		of := func(id string) func(*Options) {
			return func(o *Options) { o.ClusterID = func() string { return id } }
		}
		ours := newGroup(t, 1, of("ours"))
		theirs := newPeer(t, of("theirs"))
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := leaderOf(t, ours).Admit(ctx, theirs.seat()); err == nil {
			t.Error("admitted")
		}
		if theirs.HasState() {
			t.Error("it has our log")
		}
	})
}

func TestSecondProcessIsToldSo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPeer(t)
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		o := p.opt
		o.Listener, o.Advertise, o.Machine = l, l.Addr().String(), new(list)
		if _, err := Open(o); err == nil || !strings.Contains(err.Error(), "another process") {
			t.Errorf("got %v", err)
		}
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("the listener is left open: %v", err)
		}
	})
}

// hangingLogs is a disk that stops answering.
type hangingLogs struct {
	raft.LogStore
	mu   sync.Mutex
	hang chan struct{} // closed to continue; nil while the disk works
}

func (h *hangingLogs) StoreLogs(logs []*raft.Log) error {
	h.mu.Lock()
	hang := h.hang
	h.mu.Unlock()
	if hang != nil {
		<-hang
	}
	return h.LogStore.StoreLogs(logs)
}

func TestWatchdogNoticesAHungDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var logs *hangingLogs
		stuck := make(chan error, 10)
		peers := newGroup(t, 1, func(o *Options) {
			o.Stores, logs = hangingStores("only")
			o.CheckEvery, o.StuckAfter = 50*time.Millisecond, time.Second
			o.OnStuck = func(err error) { stuck <- err }
		})
		propose(t, peers, "a")
		free := logs.setHang()
		time.Sleep(3 * time.Second)
		if len(stuck) > 0 {
			t.Fatal("an idle group has written")
		}
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		defer cancel()
		if _, err := peers[0].Propose(ctx, 1, []byte("b")); !errors.Is(err, volume.ErrOutcomeUnknown) {
			t.Errorf("a proposal: %v", err)
		}
		start := time.Now()
		select {
		case err := <-stuck:
			t.Logf("after %v: %v", time.Since(start).Round(time.Millisecond), err)
		case <-time.After(testkit.Timeout):
			t.Error("nobody noticed")
		}
		free()
	})
}

// hangingStores returns the stores of a member in memory, with such a disk.
func hangingStores(id string) (*Stores, *hangingLogs) {
	memory := raft.NewInmemStore()
	logs := &hangingLogs{LogStore: memory}
	return &Stores{RaftID: id, Logs: logs, Stable: memory, Snapshots: raft.NewInmemSnapshotStore()}, logs
}

// setHang makes the disk hang until free is called.
func (h *hangingLogs) setHang() (free func()) {
	hang := make(chan struct{})
	h.mu.Lock()
	defer h.mu.Unlock()
	h.hang = hang
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.hang = nil
		close(hang)
	}
}

func TestALeaderWhoseDiskHangsLetsAnotherLead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks := map[string]*hangingLogs{}
		peers := newGroup(t, 3, func(o *Options) {
			id := fmt.Sprint("member ", len(disks))
			o.Stores, disks[id] = hangingStores(id)
			o.CheckEvery, o.StuckAfter = 50*time.Millisecond, time.Hour
		})
		old := propose(t, peers, "a")
		agree(t, peers, "a")
		free := disks[old.RaftID()].setHang()
		began := time.Now()
		go old.Confirm(t.Context()) // something waits for the disk
		rest := without(peers, old)
		propose(t, rest, "b")
		t.Logf("another led after %v", time.Since(began).Round(time.Millisecond))
		free()
		testkit.AwaitTrue(t, "the old leader has stepped down", func() bool { return !old.Leading() })
		agree(t, peers, "a", "b")
	})
}

func TestEachHangOfALeadersDiskEndsItsTermAsSoon(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks := map[string]*hangingLogs{}
		peers := newGroup(t, 3, func(o *Options) {
			id := fmt.Sprint("member ", len(disks))
			o.Stores, disks[id] = hangingStores(id)
			o.CheckEvery, o.StuckAfter = 50*time.Millisecond, time.Hour
		})
		for hang := range len(peers) + 1 { // so one of them hangs twice
			old := propose(t, peers, "a")
			free := disks[old.RaftID()].setHang()
			go old.Confirm(t.Context())
			time.Sleep(3 * time.Second)
			replaced := slices.ContainsFunc(without(peers, old), (*peer).Leading)
			free()
			if !replaced {
				t.Fatalf("no other member leads 3 s after hang %d", hang+1)
			}
			testkit.AwaitTrue(t, "the old leader has stepped down", func() bool { return !old.Leading() })
		}
	})
}

// Otherwise volume servers go on reporting to it, and it refuses uploads for lack of the others.
func TestALeaderWhoseDiskHangsEndsItsWorkOnceAnotherLeads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks := map[string]*hangingLogs{}
		peers := newGroup(t, 3, func(o *Options) {
			id := fmt.Sprint("member ", len(disks))
			o.Stores, disks[id] = hangingStores(id)
			o.CheckEvery, o.StuckAfter = 50*time.Millisecond, time.Hour
		})
		old := propose(t, peers, "a")
		var works atomic.Bool
		go old.Lead(t.Context(), func(ctx context.Context) {
			works.Store(true)
			<-ctx.Done()
			works.Store(false)
		})
		testkit.AwaitTrue(t, "the leader works", works.Load)
		defer disks[old.RaftID()].setHang()()
		go old.Confirm(t.Context())
		testkit.AwaitTrue(t, "its work has ended", func() bool { return !works.Load() })
	})
}

// slowLogs is a disk that takes delay for each write of entries.
type slowLogs struct {
	raft.LogStore
	delay *atomic.Int64
}

func (s slowLogs) StoreLogs(logs []*raft.Log) error {
	time.Sleep(time.Duration(s.delay.Load()))
	return s.LogStore.StoreLogs(logs)
}

func TestMembersWithSlowDisksSettleOnALeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var delay atomic.Int64
		members := 0
		peers := newGroup(t, 3, func(o *Options) {
			members++
			o.Stores, _ = hangingStores(fmt.Sprint("member ", members))
			o.Stores.Logs = slowLogs{o.Stores.Logs, &delay}
			o.StuckAfter, o.DiskStalls = time.Hour, func() bool { return true }
		})
		propose(t, peers, "a")
		delay.Store(int64(3 * time.Second))
		defer delay.Store(0)
		time.Sleep(35 * time.Second) // each may give up once
		term := peers[0].raft.CurrentTerm()
		time.Sleep(20 * time.Second)
		if now := peers[0].raft.CurrentTerm(); now != term {
			t.Errorf("the term has risen from %d to %d", term, now)
		}
	})
}

func TestALeaderTestsItsDiskWhenOtherWritesStall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks := map[string]*hangingLogs{}
		var stalls atomic.Bool
		peers := newGroup(t, 3, func(o *Options) {
			id := fmt.Sprint("member ", len(disks))
			o.Stores, disks[id] = hangingStores(id)
			o.StuckAfter, o.DiskStalls = time.Hour, stalls.Load
		})
		old := propose(t, peers, "a")
		agree(t, peers, "a")
		anotherLeads := func() bool { return slices.ContainsFunc(without(peers, old), (*peer).Leading) }
		stalls.Store(true)
		time.Sleep(time.Minute)
		if anotherLeads() {
			t.Fatal("a stall on another disk has cost the leader its office")
		}
		defer disks[old.RaftID()].setHang()()
		testkit.AwaitTrue(t, "another leads, although no request waits", anotherLeads)
	})
}

func TestQuietMemberLeavesTheLeadToOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := newGroup(t, 3)
		leader := propose(t, peers, "a")
		agree(t, peers, "a")
		quiet := without(peers, leader)[0]
		quiet.stop()
		quiet.opt.NoElectionFor = time.Hour
		quiet.start()
		agree(t, peers, "a")
		leader.stop()
		rest := without(peers, leader)
		propose(t, rest, "b")
		if quiet.Leading() {
			t.Error("it leads")
		}
	})
}

func FuzzPreamble(f *testing.F) {
	f.Add(preamble("abc", "cluster"))
	f.Add([]byte("wrf1"))
	f.Fuzz(func(t *testing.T, b []byte) {
		id, clusterID, err := readPreamble(strings.NewReader(string(b)))
		if err == nil && !strings.HasPrefix(string(b), string(preamble(id, clusterID))) {
			t.Errorf("%q read as %q, %q", b, id, clusterID)
		}
	})
}

// A master that was away comes back with a new raft directory. The leader calls the old member
// until it is removed, and not after that. The new one logs no warnings about it.
func TestARemovedMemberIsLeftAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var old atomic.Pointer[string]
		var calls atomic.Int64
		peers := newGroup(t, 3, func(o *Options) {
			dial := o.Dial
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				if to := old.Load(); to != nil && *to == addr {
					calls.Add(1)
				}
				return dial(ctx, addr)
			}
		})
		leader := propose(t, peers, "a")
		agree(t, peers, "a")
		away := without(peers, leader)[0]
		old.Store(&away.addr)
		away.stop()
		propose(t, without(peers, away), "b")
		testkit.AwaitTrue(t, "calls in vain", func() bool { return calls.Load() > 3 })
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
		defer cancel()
		leader = leaderOf(t, without(peers, away))
		if err := leader.Remove(ctx, away.RaftID()); err != nil {
			t.Fatal(err)
		}
		last, since := calls.Load(), time.Now()
		testkit.AwaitTrue(t, "no call for a second", func() bool {
			if now := calls.Load(); now != last {
				last, since = now, time.Now()
			}
			return time.Since(since) > time.Second
		})
		if !leader.Leading() {
			t.Error("the term has ended, and with it the calls")
		}
	})
}

// Raft writes the first term, and then the members. A crash may happen between the two.
func TestACrashWhileFoundingIsNoEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPeer(t)
		p.stop()
		b, err := openBolt(filepath.Join(p.opt.Dir, "raft.db"))
		if err == nil {
			err = errors.Join(b.SetUint64(termKey, 1), b.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		p.start()
		if p.HasState() {
			t.Error("it takes itself for a member")
		}
		if err := p.Bootstrap([]Member{p.seat()}); err != nil {
			t.Fatal(err)
		}
		propose(t, []*peer{p}, "a")
	})
}

// cleanup is t.Cleanup, but forgets f once it has run. Package testing keeps the cleanups of a finished test
// until all parallel tests have ended, and they would keep every disk and buffer in memory.
func cleanup(t testing.TB, f func()) { t.Cleanup(func() { f(); f = nil }) }
