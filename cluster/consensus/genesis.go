package consensus

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/iolock"
)

// Founder is a master that a new cluster begins with.
type Founder struct {
	Node   cluster.NodeID `json:"node"`
	RaftID string         `json:"raft_id"`
	Addr   string         `json:"addr"` // internal address
}

// Proposal is a proposed cluster: its id and its founders, by node id. A proposer that needs other
// founders repeats it with the same cluster id and a higher round.
type Proposal struct {
	ClusterID string         `json:"cluster_id"`
	Proposer  cluster.NodeID `json:"proposer"`
	Round     uint64         `json:"round"`
	Founders  []Founder      `json:"founders"`
	// Replaces lists clusters in sight whose masters an operator has declared lost, see Refound.
	Replaces []string `json:"replaces,omitempty"`
}

func (p Proposal) equal(q Proposal) bool {
	return p.ClusterID == q.ClusterID && p.Proposer == q.Proposer && p.Round == q.Round && slices.Equal(p.Founders, q.Founders) &&
		slices.Equal(p.Replaces, q.Replaces)
}

// admits reports whether a node of that cluster, "" for none, is no obstacle to p.
func (p Proposal) admits(clusterID string) bool {
	return clusterID == "" || clusterID == p.ClusterID || slices.Contains(p.Replaces, clusterID)
}

// Promiser asks another master for its promise over the network, by calling Genesis.Promise there.
// An error that matches volume.ErrExists there must also match it here.
type Promiser interface {
	Promise(ctx context.Context, node cluster.Node, p Proposal) error
}

// RaftMember is the part of a Group that Genesis needs.
type RaftMember interface {
	RaftID() string
	HasState() bool
	Bootstrap([]Member) error
	LeaderChanged() <-chan struct{}
}

// GenesisOptions configure a Genesis.
type GenesisOptions struct {
	Dir    string // of the raft group; the promise is kept in genesis.json
	Seat   RaftMember
	Self   cluster.NodeID
	Addr   string // this node's internal address
	Expect int    // how many masters found the cluster
	// Joins reports whether the configuration names an address to join that is not this node's
	// own. While it does, this node founds no cluster with Expect 1. nil means that it never does.
	Joins func() bool
	// AloneAfter is how long a single founder first waits, from the start of Run, for a cluster
	// that knows its address: this node may have lost its directory.
	AloneAfter time.Duration
	// DirCluster returns the cluster id stored in the data directory of this node, "" for none. This
	// node then founds no other cluster. The volume role may store one at any time. May be nil.
	DirCluster func() string
	// Leave removes that id from the directory, before this node promises to replace the cluster.
	Leave    func() error
	View     View
	Promiser Promiser
	// Announce is called with the cluster id that this node has promised itself to, and with ""
	// when it is free again. It should spread the id by gossip, so that nobody else counts on this
	// node. May be nil.
	Announce func(clusterID string)
	Log      *slog.Logger
	Retry    time.Duration // longest pause before looking and asking again; 500 ms
}

// Genesis decides who bootstraps a cluster, so that it happens once.
//
// When exactly Expect masters are in sight, the one with the lowest node id proposes a cluster id
// and the list of founders. Each founder, the proposer first, records the one proposal that it
// agrees to before it says yes. When all founders have said yes, the proposer bootstraps. Nobody
// proposes or agrees while a cluster is in sight, unless an operator has declared it lost.
//
// A promise ends in only two ways. Both are safe, because only the proposer ever bootstraps a
// proposal, and only while its own record says so:
//
//   - The proposer changes its record before it bootstraps: it gives way to a
//     proposer with a lower node id, or to a running cluster, or it needs other
//     founders and starts the next round. Founders ask the proposer now and
//     then. If it answers that it no longer holds to the proposal, they are free.
//   - The raft directory is deleted. The raft id is lost with it, so promises under
//     the old id no longer count. An operator does this when the proposer's own data
//     is permanently lost and others still wait for it: stop the daemon, delete its
//     raft directory, start it. The log says when this is needed.
type Genesis struct {
	opt GenesisOptions

	mu      iolock.Mutex             // held while promise changes, and while bootstrapping
	promise atomic.Pointer[Proposal] // same as in the file; nil for none

	waitsFor     atomic.Pointer[string] // what Genesis waits for
	began        time.Time              // used only by Run, like the fields below
	lastConfirm  time.Time
	missingSince time.Time // since when gossip lacks the proposer; zero while it is alive
}

// OpenGenesis reads this node's promise from disk, if there is one.
func OpenGenesis(o GenesisOptions) (*Genesis, error) {
	o.Retry = cmp.Or(o.Retry, 500*time.Millisecond)
	if o.Joins == nil {
		o.Joins = func() bool { return false }
	}
	if o.DirCluster == nil {
		o.DirCluster = func() string { return "" }
	}
	if o.Announce == nil {
		o.Announce = func(string) {}
	}
	g := &Genesis{opt: o}
	b, err := os.ReadFile(g.path())
	if errors.Is(err, os.ErrNotExist) {
		return g, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read promise: %w", err)
	}
	p := new(Proposal)
	if err := json.Unmarshal(b, p); err != nil {
		if !o.Seat.HasState() { // the founding is not over, so the promise still binds
			return nil, fmt.Errorf("read promise %s: %w", g.path(), err)
		}
		o.Log.Warn("genesis: this master's old promise cannot be read, but is no longer needed", "err", err)
		return g, nil
	}
	g.promise.Store(p)
	return g, nil
}

func (g *Genesis) path() string { return filepath.Join(g.opt.Dir, "genesis.json") }

// ClusterID is the cluster that this node has promised itself to, "" for none. After genesis it is
// the id of the cluster that this node founded. It never blocks. A nil Genesis is allowed, because
// raft dials before there is one.
func (g *Genesis) ClusterID() string {
	if g == nil {
		return ""
	}
	if p := g.promise.Load(); p != nil {
		return p.ClusterID
	}
	return ""
}

// recordLocked durably replaces the promise by p, and announces its cluster. A nil p withdraws the promise.
func (g *Genesis) recordLocked(p *Proposal) error {
	if p == nil {
		if err := errors.Join(os.Remove(g.path()), syncDir(g.opt.Dir)); err != nil {
			return fmt.Errorf("withdraw promise: %w", err)
		}
	} else if err := g.writePromise(p); err != nil {
		return err
	}
	g.promise.Store(p)
	g.opt.Announce(g.ClusterID())
	return nil
}

// writePromise writes p to its file. If p replaces the cluster of this node's data directory, the node leaves
// that cluster first.
func (g *Genesis) writePromise(p *Proposal) error {
	if slices.Contains(p.Replaces, g.opt.DirCluster()) {
		if err := g.opt.Leave(); err != nil {
			return err
		}
	}
	b, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return fmt.Errorf("record promise: %w", err)
	}
	if err := writeFile(g.path(), b); err != nil {
		return fmt.Errorf("record promise: %w", err)
	}
	return nil
}

// Promise binds this node to found the cluster that p proposes, and returns nil once that is durable. It returns
// volume.ErrExists if the node is bound to something else, and another error if p is outdated, does not fit this
// node's settings, or a cluster exists already.
//
// Nodes that have promised also call it on the proposer, to learn whether p still stands. There ErrExists means that
// p was given up, and it releases them.
func (g *Genesis) Promise(p Proposal) error {
	nodes, _ := g.opt.View.Watch()
	g.mu.Lock()
	defer g.mu.Unlock()
	have := g.promise.Load()
	if have != nil && have.equal(p) {
		return nil
	}
	me := Founder{Node: g.opt.Self, RaftID: g.opt.Seat.RaftID(), Addr: g.opt.Addr}
	listsMyRaftID := slices.ContainsFunc(p.Founders, func(f Founder) bool { return f.RaftID == me.RaftID })
	switch {
	case p.Proposer == me.Node && !listsMyRaftID: // this node proposed p under a raft id that it has lost since
		return g.errBound("no proposal from before its raft directory was lost")
	case have == nil && g.opt.Seat.HasState():
		return fmt.Errorf("promise: %w: node %s has raft state already", volume.ErrUnavailable, g.opt.Self)
	case have == nil && p.Proposer == g.opt.Self: // this node has withdrawn p
		return g.errBound("no proposal, although it is named as the proposer")
	case have != nil && have.ClusterID == p.ClusterID && have.Proposer == p.Proposer && have.Round > p.Round:
		return fmt.Errorf("promise: %w: got round %d, but round %d is already promised", volume.ErrStale, p.Round, have.Round)
	case have != nil && !g.mayReplace(*have, p):
		return g.errBound("cluster " + have.ClusterID + " of node " + string(have.Proposer))
	case !p.admits(g.opt.DirCluster()): // that cluster is neither p's, nor one that p replaces
		return g.errBound("cluster " + g.opt.DirCluster() + ", according to its data directory")
	}
	if len(p.Founders) != g.opt.Expect || !slices.Contains(p.Founders, me) {
		return fmt.Errorf("promise: %w: node %s expects %d masters and is %v", volume.ErrBadRequest, g.opt.Self, g.opt.Expect, me)
	}
	// Gossip must show no cluster besides those of p and of the old promise, and no leader of one that p replaces.
	if otherClusterID(nodes, g.opt.Self, p, g.ClusterID()) != "" || p.revivedCluster(nodes) != "" {
		return fmt.Errorf("promise: %w: node %s sees a cluster", volume.ErrUnavailable, g.opt.Self)
	}
	if err := g.recordLocked(&p); err != nil {
		return err
	}
	g.opt.Log.Info("genesis: promised", "cluster", p.ClusterID, "proposer", p.Proposer, "round", p.Round)
	return nil
}

// mayReplace reports whether p may replace the promise have. The same proposer may start its next
// round. A proposer that has not bootstrapped gives way to a lower node id, and to an operator.
func (g *Genesis) mayReplace(have, p Proposal) bool {
	if g.opt.Seat.HasState() {
		return false
	}
	if have.Proposer == p.Proposer && have.ClusterID == p.ClusterID {
		return p.Round > have.Round
	}
	return have.Proposer == g.opt.Self && (p.Proposer < g.opt.Self || slices.Contains(p.Replaces, have.ClusterID))
}

func (g *Genesis) errBound(held string) error {
	return fmt.Errorf("promise: %w: node %s is bound to %s", volume.ErrExists, g.opt.Self, held)
}

// Run takes part in the genesis until this node has raft state, because it was bootstrapped here
// or heard from a leader. If ctx ends first, Run returns its error.
func (g *Genesis) Run(ctx context.Context) error {
	if id := g.ClusterID(); id != "" {
		g.opt.Announce(id)
	}
	g.began = time.Now()
	retry := time.NewTicker(g.opt.Retry)
	defer retry.Stop()
	for {
		leader := g.opt.Seat.LeaderChanged()
		nodes, changed := g.opt.View.Watch()
		if g.opt.Seat.HasState() {
			return nil
		}
		if err := g.step(ctx, nodes); err != nil { // the disk may have space later
			g.logWait(slog.LevelWarn, "cannot write to disk: "+err.Error())
		}
		if g.opt.Seat.HasState() {
			return nil
		}
		select {
		case <-retry.C:
		case <-changed:
		case <-leader:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// step takes this node's next step in the founding. Without a promise it may propose a cluster. With a promise
// to another node it checks that the proposal still stands. With its own proposal it collects promises. It
// returns only errors of the disk.
func (g *Genesis) step(ctx context.Context, nodes []cluster.Node) error {
	have := g.promise.Load()
	switch {
	case have == nil:
		return g.proposeIfFirst(nodes)
	case have.Proposer != g.opt.Self:
		return g.confirmPromise(ctx, nodes, *have)
	default:
		return g.advanceProposal(ctx, nodes, *have)
	}
}

// WaitsFor says what this node waits for, in the words of the log; "" for nothing yet.
func (g *Genesis) WaitsFor() string {
	if g == nil || g.waitsFor.Load() == nil {
		return ""
	}
	return *g.waitsFor.Load()
}

func (g *Genesis) logWait(level slog.Level, why string) {
	if why != g.WaitsFor() {
		g.waitsFor.Store(&why)
		g.opt.Log.Log(context.Background(), level, "genesis: "+why)
	}
}

// proposeIfFirst proposes a cluster if none is in sight, all expected masters are, and this node has the
// lowest id among them. Otherwise it logs what it waits for.
func (g *Genesis) proposeIfFirst(nodes []cluster.Node) error {
	if id := cmp.Or(g.opt.DirCluster(), otherClusterID(nodes, g.opt.Self, Proposal{}, "")); id != "" {
		g.logWait(slog.LevelInfo, g.describeAdmission(nodes, id))
		return nil
	}
	founders, why := g.founders(nodes, Proposal{})
	if why == "" && founders[0].Node != g.opt.Self {
		why = fmt.Sprintf("waiting for node %s to propose a cluster", founders[0].Node)
	}
	if why != "" {
		g.logWait(slog.LevelInfo, why)
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.promise.Load() != nil {
		return nil // another proposer came first
	}
	return g.recordLocked(&Proposal{ClusterID: randomID(), Proposer: g.opt.Self, Round: 1, Founders: founders})
}

// describeAdmission says why this node waits to be admitted to the existing cluster id, instead of founding
// one. If that cluster has no leader, the text names where the id comes from, and the ways out.
func (g *Genesis) describeAdmission(nodes []cluster.Node, id string) string {
	if cluster.HasLeader(nodes, id) {
		return "cluster " + id + " exists; waiting to be admitted by its leader"
	}
	by := "its data directory"
	if i := slices.IndexFunc(nodes, func(n cluster.Node) bool { return n.ID != g.opt.Self && n.ClusterID == id }); i >= 0 {
		by = fmt.Sprintf("node %s at %s", nodes[i].ID, cmp.Or(nodes[i].VolumeHTTP, nodes[i].MasterHTTP, nodes[i].Gossip))
	}
	return fmt.Sprintf("this master knows of cluster %s from %s, and will not start another; waiting for that cluster's leader; "+
		"if its masters are permanently lost, see weedd recover --help; if none of them has its state, run weedd takeover", id, by)
}

// founders returns the masters that would found a cluster, sorted by node id, or else why none can be founded
// yet. Exactly Expect masters must be in sight, and all must expect that number. They may belong to no cluster,
// to that of p, or to one that p replaces.
func (g *Genesis) founders(nodes []cluster.Node, p Proposal) (list []Founder, why string) {
	list = []Founder{{Node: g.opt.Self, RaftID: g.opt.Seat.RaftID(), Addr: g.opt.Addr}}
	if g.opt.Expect == 1 {
		if g.opt.Joins() {
			return nil, "expect = 1 and join names another address: waiting to be admitted to the cluster there"
		}
		if isTakeover := len(p.Replaces) > 0; !isTakeover && time.Since(g.began) < g.opt.AloneAfter {
			return nil, fmt.Sprintf("waiting %v for a cluster that knows this master; if none makes contact, this master starts a new cluster alone", g.opt.AloneAfter)
		}
		return list, ""
	}
	for _, n := range nodes {
		if n.ID == g.opt.Self || !n.Alive || n.Roles&cluster.RoleMaster == 0 || !p.admits(n.ClusterID) {
			continue
		}
		if n.RaftID == "" || n.Internal == "" {
			return nil, fmt.Sprintf("waiting for node %s to be ready", n.ID)
		}
		if n.Expect != g.opt.Expect {
			return nil, fmt.Sprintf("node %s has expect = %d, this one %d; they must agree", n.ID, n.Expect, g.opt.Expect)
		}
		list = append(list, Founder{Node: n.ID, RaftID: n.RaftID, Addr: n.Internal})
	}
	if len(list) != g.opt.Expect {
		why = fmt.Sprintf("%s found, but a new cluster needs exactly %d", volume.Count(len(list), "master"), g.opt.Expect)
		then := ""
		if len(p.Replaces) > 0 { // no cluster is founded by itself in place of another
			then = "repeat weedd takeover, "
		}
		if len(list) > g.opt.Expect {
			why += fmt.Sprintf("; stop all but %d of them, %sand start those again once a master leads", g.opt.Expect, then)
		}
		return nil, why
	}
	slices.SortFunc(list, func(a, b Founder) int { return cmp.Compare(a.Node, b.Node) })
	return list, ""
}

// otherClusterID returns the id of a cluster in sight other than but and those that p admits,
// "" for none. Dead nodes count: the members of that cluster may only be down.
func otherClusterID(nodes []cluster.Node, self cluster.NodeID, p Proposal, but string) string {
	for _, n := range nodes {
		if n.ID != self && !p.admits(n.ClusterID) && n.ClusterID != but {
			return n.ClusterID
		}
	}
	return ""
}

// confirmEvery is how often a founder asks its proposer whether the proposal
// still stands.
const confirmEvery = time.Second

// missingLimit is how long the proposer may be missing without a warning. Its call can arrive
// before gossip has told of it.
const missingLimit = 5 * time.Second

// confirmPromise asks the proposer of p regularly whether it still holds to p, and withdraws
// this node's promise if it does not. It warns if the proposer has been down for long.
func (g *Genesis) confirmPromise(ctx context.Context, nodes []cluster.Node, p Proposal) error {
	if time.Since(g.lastConfirm) < confirmEvery {
		return nil
	}
	g.lastConfirm = time.Now()
	i := slices.IndexFunc(nodes, func(n cluster.Node) bool { return n.ID == p.Proposer })
	alive := i >= 0 && nodes[i].Alive
	if alive {
		g.missingSince = time.Time{}
	} else if g.missingSince.IsZero() {
		g.missingSince = time.Now()
	}
	if !alive && time.Since(g.missingSince) >= missingLimit {
		g.logWait(slog.LevelWarn, fmt.Sprintf("this master has promised itself to node %s for cluster %s, and that node is down; "+
			"if that node's data is permanently lost, stop this daemon, delete %s and start it again", p.Proposer, p.ClusterID, g.opt.Dir))
		return nil
	}
	g.logWait(slog.LevelInfo, fmt.Sprintf("waiting for node %s to found cluster %s", p.Proposer, p.ClusterID))
	if !alive {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err := g.opt.Promiser.Promise(ctx, nodes[i], p) // a proposer answers ErrExists to a proposal that it has given up
	if !errors.Is(err, volume.ErrExists) {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opt.Seat.HasState() || !g.isPromised(p) { // that has changed during the call
		return nil
	}
	g.opt.Log.Info("genesis: promise released, the proposer has abandoned its proposal", "cluster", p.ClusterID, "proposer", p.Proposer)
	return g.recordLocked(nil)
}

func (g *Genesis) isPromised(p Proposal) bool {
	have := g.promise.Load()
	return have != nil && have.equal(p)
}

// advanceProposal continues this node's own proposal p. It withdraws p if a cluster that p replaces has a leader
// again, or another cluster runs. It begins the next round of p if the masters in sight are no longer p's founders.
// Otherwise it asks the founders for their promises, and bootstraps raft once all have promised.
func (g *Genesis) advanceProposal(ctx context.Context, nodes []cluster.Node, p Proposal) error {
	if id := p.revivedCluster(nodes); id != "" {
		return g.replaceOwn(p, nil, "cluster "+id+" has a leader again")
	}
	if id := otherClusterID(nodes, g.opt.Self, p, ""); id != "" && isRunning(nodes, id) {
		return g.replaceOwn(p, nil, "cluster "+id+" is running")
	}
	if list, why := g.founders(nodes, p); why == "" && !slices.Equal(list, p.Founders) {
		next := Proposal{ClusterID: p.ClusterID, Proposer: p.Proposer, Round: p.Round + 1, Founders: list, Replaces: p.Replaces}
		return g.replaceOwn(p, &next, "the founders have changed")
	}
	if err := g.collectPromises(ctx, nodes, p); err != nil {
		g.logWait(slog.LevelInfo, "not all founders have promised yet: "+err.Error())
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.isPromised(p) { // it has given way to another proposal meanwhile
		return nil
	}
	members := make([]Member, len(p.Founders))
	for i, f := range p.Founders {
		members[i] = Member{RaftID: f.RaftID, Addr: f.Addr, Voter: true}
	}
	if err := g.opt.Seat.Bootstrap(members); err != nil {
		return err
	}
	g.opt.Log.Info("genesis: cluster founded", "cluster", p.ClusterID, "masters", len(members))
	return nil
}

// isRunning reports whether clusterID is a running cluster, with members that serve, and not just a
// proposal. When two proposers see each other, the one with the higher id gives way when it is
// asked.
func isRunning(nodes []cluster.Node, clusterID string) bool {
	return slices.ContainsFunc(nodes, func(n cluster.Node) bool { return n.ClusterID == clusterID && n.Alive && n.Ready })
}

// replaceOwn replaces this node's own proposal p by next, or withdraws it if next is nil. It does nothing if
// the cluster was founded or the promise has changed meanwhile.
func (g *Genesis) replaceOwn(p Proposal, next *Proposal, why string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opt.Seat.HasState() || !g.isPromised(p) {
		return nil
	}
	g.opt.Log.Info("genesis: own proposal replaced", "cluster", p.ClusterID, "round", p.Round, "reason", why)
	return g.recordLocked(next)
}

// collectPromises asks all other founders of p for their promises, at the same time. It returns nil only if
// all have promised.
func (g *Genesis) collectPromises(ctx context.Context, nodes []cluster.Node, p Proposal) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	errs := make([]error, len(p.Founders))
	var wg sync.WaitGroup
	for i, f := range p.Founders {
		if f.Node == g.opt.Self {
			continue
		}
		node := cluster.Node{ID: f.Node, Internal: f.Addr}
		if j := slices.IndexFunc(nodes, func(n cluster.Node) bool { return n.ID == f.Node }); j >= 0 {
			node = nodes[j]
		}
		wg.Go(func() { errs[i] = g.opt.Promiser.Promise(ctx, node, p) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
