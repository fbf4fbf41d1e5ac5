package consensus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// fakeSeat is a raft group that only knows whether it was bootstrapped.
type fakeSeat struct {
	id      string
	members []Member
}

func (s *fakeSeat) RaftID() string                 { return s.id }
func (s *fakeSeat) HasState() bool                 { return s.members != nil }
func (s *fakeSeat) LeaderChanged() <-chan struct{} { return nil }
func (s *fakeSeat) Bootstrap(m []Member) error     { s.members = m; return nil }

// village simulates some masters, their disks, and a network that loses messages. All of it runs
// in one goroutine, so an interleaving is a list of steps.
type village struct {
	t       *testing.T
	houses  []*house
	sees    func(a, b int) bool
	lose    func() (request, answer bool)
	founded map[string]bool
	guests  []cluster.Node // nodes that are no masters; all masters see them
	mu      sync.Mutex     // founders are asked at the same time
}

type house struct {
	*village
	i       int
	opt     GenesisOptions
	seat    *fakeSeat
	genesis *Genesis
	down    bool

	dirCluster string
}

func newVillage(t *testing.T, n, expect int) *village {
	v := &village{t: t, founded: make(map[string]bool), sees: func(a, b int) bool { return true },
		lose: func() (bool, bool) { return false, false }}
	for i := range n {
		h := &house{village: v, i: i, seat: &fakeSeat{id: fmt.Sprintf("raft-%d", i)}}
		h.opt = GenesisOptions{
			Dir: t.TempDir(), Seat: h.seat, Self: nodeName(i), Addr: fmt.Sprintf("host%d:9332", i), Expect: expect,
			DirCluster: func() string { return h.dirCluster }, View: h, Promiser: h, Log: slog.New(slog.DiscardHandler),
		}
		v.houses = append(v.houses, h)
		h.restart()
	}
	return v
}

func nodeName(i int) cluster.NodeID { return cluster.NodeID(fmt.Sprintf("node-%d", i)) }

func (h *house) restart() {
	g, err := OpenGenesis(h.opt)
	if err != nil {
		h.t.Fatal(err)
	}
	h.genesis, h.down = g, false
}

// wipe loses the raft directory.
func (h *house) wipe() {
	os.Remove(h.genesis.path())
	h.seat.id, h.seat.members = h.seat.id+"'", nil
	h.restart()
}

func (h *house) node() cluster.Node {
	return cluster.Node{
		ID: h.opt.Self, Roles: cluster.RoleMaster, ClusterID: h.genesis.ClusterID(), RaftID: h.seat.id,
		Expect: h.opt.Expect, Internal: h.opt.Addr, Alive: !h.down, Ready: h.seat.HasState(),
	}
}

// joins sets whether the configuration names other nodes.
func (h *house) joins(others bool) { h.opt.Joins = func() bool { return others }; h.restart() }

// wait sets how long a single founder waits, and how long it has been running.
func (h *house) wait(after, ran time.Duration) {
	h.opt.AloneAfter = after
	h.restart()
	h.genesis.began = time.Now().Add(-ran)
}

func (h *house) Watch() ([]cluster.Node, <-chan struct{}) {
	nodes := slices.Clone(h.guests)
	for _, other := range h.houses {
		if other == h || h.sees(h.i, other.i) {
			nodes = append(nodes, other.node())
		}
	}
	return nodes, nil
}

func (h *house) Promise(_ context.Context, node cluster.Node, p Proposal) error {
	for _, other := range h.houses {
		if other.opt.Self != node.ID {
			continue
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		request, answer := h.lose()
		if other.down || request || !h.sees(h.i, other.i) {
			return volume.ErrUnavailable
		}
		err := other.genesis.Promise(p)
		if answer {
			return volume.ErrUnavailable
		}
		return err
	}
	return volume.ErrUnavailable
}

func (h *house) step() {
	if h.down || h.seat.HasState() {
		return
	}
	h.genesis.lastConfirm = time.Time{}
	nodes, _ := h.Watch()
	if err := h.genesis.step(context.Background(), nodes); err != nil {
		h.t.Fatal(err)
	}
	if h.seat.HasState() {
		h.founded[h.genesis.ClusterID()] = true
		if len(h.founded) > 1 {
			h.t.Fatalf("two clusters: %v", h.founded)
		}
	}
}

func (v *village) runRounds(rounds int) {
	for range rounds {
		for _, h := range v.houses {
			h.step()
		}
	}
}

func TestGenesisFoundsOnceThroughTheLowestNode(t *testing.T) {
	t.Parallel()
	v := newVillage(t, 3, 3)
	v.runRounds(3)
	if len(v.founded) != 1 || !v.houses[0].seat.HasState() || len(v.houses[0].seat.members) != 3 {
		t.Errorf("founded %v by %v", v.founded, v.houses[0].seat)
	}
	for _, h := range v.houses {
		if !v.founded[h.genesis.ClusterID()] {
			t.Errorf("node %d does not know its cluster", h.i)
		}
	}
}

func TestGenesisWaits(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*village){
		"while one of three is away":            func(v *village) { v.houses[2].down = true },
		"while there are more than expected":    func(v *village) { v.houses = append(v.houses, newVillage(v.t, 4, 3).houses[3]) },
		"while the masters disagree on expect":  func(v *village) { v.houses[1].opt.Expect = 5; v.houses[1].restart() },
		"while a data directory has a cluster":  func(v *village) { v.houses[0].dirCluster = "old"; v.houses[0].restart() },
		"while a founder's data has a cluster":  func(v *village) { v.houses[2].dirCluster = "old"; v.houses[2].restart() },
		"while somebody has promised elsewhere": func(v *village) { v.houses[2].genesis.promise.Store(&Proposal{ClusterID: "x", Proposer: "gone"}) },
	} {
		t.Run(name, func(t *testing.T) {
			v := newVillage(t, 3, 3)
			prepare(v)
			v.runRounds(5)
			if len(v.founded) != 0 {
				t.Error("founded all the same")
			}
		})
	}
}

func TestGenesisOfOne(t *testing.T) {
	t.Parallel()
	server := func(id string) func(*village) {
		return func(v *village) {
			v.guests = []cluster.Node{{ID: "server", Roles: cluster.RoleVolume, ClusterID: id, VolumeHTTP: "host9:8080", Alive: true, Ready: true}}
		}
	}
	for name, test := range map[string]struct {
		masters int
		prepare func(*village) // the first house is the one that would found the cluster
		waits   string         // what it says it waits for; "" if it founds the cluster
	}{
		"alone":                                 {1, func(*village) {}, ""},
		"alone, and it was long enough":         {1, func(v *village) { v.houses[0].wait(time.Hour, 2*time.Hour) }, ""},
		"alone, and it was not long yet":        {1, func(v *village) { v.houses[0].wait(time.Hour, 0) }, "waiting 1h0m0s for a cluster that knows this master"},
		"others are to be joined":               {1, func(v *village) { v.houses[0].joins(true) }, "join names another address"},
		"another one joins it":                  {2, func(v *village) { v.houses[1].joins(true) }, ""},
		"a volume server without a cluster":     {1, server(""), ""},
		"a volume server of a cluster is there": {1, server("old"), "knows of cluster old from node server at host9:8080"},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVillage(t, test.masters, 1)
			test.prepare(v)
			v.runRounds(3)
			h := v.houses[0]
			if began := h.seat.HasState(); began != (test.waits == "") || len(v.founded) > 1 || !strings.Contains(h.genesis.WaitsFor(), test.waits) {
				t.Errorf("begins: %v, founded %v, waits: %q", began, v.founded, h.genesis.WaitsFor())
			}
		})
	}
}

func TestGenesisGoesOnAfterACrashBetweenPromiseAndBootstrap(t *testing.T) {
	t.Parallel()
	v := newVillage(t, 3, 3)
	v.lose = func() (bool, bool) { return false, true } // the promise is made, but the answer is lost
	v.runRounds(2)
	id := v.houses[0].genesis.ClusterID()
	if id == "" || v.houses[1].genesis.ClusterID() != id || len(v.founded) != 0 {
		t.Fatal("the promises are not as the test wants them")
	}
	for _, h := range v.houses {
		h.restart()
	}
	v.lose = func() (bool, bool) { return false, false }
	v.runRounds(2)
	if !v.founded[id] {
		t.Errorf("founded %v, promised %s", v.founded, id)
	}
}

func TestGenesisTakesAnotherFounderForOneThatIsGone(t *testing.T) {
	t.Parallel()
	v := newVillage(t, 4, 3)
	gone, fresh := v.houses[2], v.houses[3]
	v.sees = func(a, b int) bool { return a != fresh.i && b != fresh.i }
	v.lose = func() (bool, bool) { return true, false }
	v.runRounds(2) // node 0 has proposed {0,1,2}, and nobody has received it
	gone.down = true
	v.sees = func(a, b int) bool { return a != gone.i && b != gone.i }
	v.lose = func() (bool, bool) { return false, false }
	v.runRounds(3)
	if len(v.founded) != 1 || v.houses[0].genesis.promise.Load().Round != 2 {
		t.Errorf("founded %v, proposal %+v", v.founded, v.houses[0].genesis.promise.Load())
	}
}

func TestGenesisFreesFoundersOfAProposerThatLostItsRaftDirectory(t *testing.T) {
	t.Parallel()
	v := newVillage(t, 3, 3)
	v.lose = func() (bool, bool) { return false, true }
	v.runRounds(2)
	old := v.houses[1].genesis.ClusterID()
	v.houses[0].wipe()
	v.lose = func() (bool, bool) { return false, false }
	v.runRounds(6)
	if len(v.founded) != 1 || v.founded[old] {
		t.Errorf("founded %v; %s died with the directory", v.founded, old)
	}
}

func TestGenesisOperatorFreesFoundersOfAProposerThatIsGoneForEver(t *testing.T) {
	t.Parallel()
	v := newVillage(t, 4, 3)
	fresh := v.houses[3]
	v.sees = func(a, b int) bool { return a != fresh.i && b != fresh.i }
	v.lose = func() (bool, bool) { return false, true }
	v.runRounds(2)
	v.houses[0].down = true
	v.sees = func(a, b int) bool { return a != 0 && b != 0 }
	v.lose = func() (bool, bool) { return false, false }
	v.runRounds(3)
	if len(v.founded) != 0 {
		t.Fatal("a promise was broken")
	}
	v.houses[1].wipe() // as the log tells the operator to do
	v.houses[2].wipe()
	v.runRounds(5)
	if len(v.founded) != 1 {
		t.Error("still stuck")
	}
}

// Whatever is lost, crashes or is invisible, there are never two clusters. Once the network works
// again, there is one.
func TestGenesisUnderRandomFaults(t *testing.T) {
	t.Parallel()
	for seed := range shortOr[uint64](21, 100) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		n := 3 + int(seed%3)
		v := newVillage(t, n, 3)
		blind := make(map[[2]int]bool)
		v.sees = func(a, b int) bool { return !blind[[2]int{min(a, b), max(a, b)}] }
		v.lose = func() (bool, bool) { return rnd.IntN(4) == 0, rnd.IntN(4) == 0 }
		for range 60 {
			h := v.houses[rnd.IntN(n)]
			switch rnd.IntN(8) {
			case 0:
				a, b := rnd.IntN(n), rnd.IntN(n)
				blind[[2]int{min(a, b), max(a, b)}] = rnd.IntN(2) == 0
			case 1:
				h.down = true
			case 2:
				h.restart()
			default:
				h.step()
			}
		}
		clear(blind)
		v.lose = func() (bool, bool) { return false, false }
		for _, h := range v.houses {
			h.restart()
		}
		v.runRounds(12)
		if n == 3 && len(v.founded) != 1 {
			for _, h := range v.houses {
				t.Logf("%d: %+v", h.i, h.genesis.promise.Load())
			}
			t.Fatalf("seed %d: no cluster in the end", seed)
		}
	}
}

func TestPromiseIsRefusedForWhatItIs(t *testing.T) {
	t.Parallel()
	v := newVillage(t, 3, 3)
	v.runRounds(2)
	p := *v.houses[0].genesis.promise.Load()
	other := Proposal{ClusterID: "other", Proposer: nodeName(2), Round: 1, Founders: p.Founders}
	if err := v.houses[1].genesis.Promise(other); !errors.Is(err, volume.ErrExists) {
		t.Errorf("a second promise: %v", err)
	}
	if err := v.houses[1].genesis.Promise(p); err != nil {
		t.Errorf("the same again: %v", err)
	}
	lone := newVillage(t, 3, 3).houses[1]
	wrong := p
	wrong.Founders = []Founder{{lone.opt.Self, "another raft id", lone.opt.Addr}}
	if err := lone.genesis.Promise(wrong); !errors.Is(err, volume.ErrBadRequest) {
		t.Errorf("a promise for another raft id: %v", err)
	}
	lone.guests = []cluster.Node{{ID: "guest", ClusterID: "older"}} // the proposer may not see this node
	if err := lone.genesis.Promise(p); !errors.Is(err, volume.ErrUnavailable) {
		t.Errorf("a promise while a node of another cluster is in sight: %v", err)
	}
	lone.guests = nil
	if err := lone.genesis.Promise(p); err != nil {
		t.Errorf("the same promise without that node: %v", err)
	}
}
