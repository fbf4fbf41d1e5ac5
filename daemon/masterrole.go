package daemon

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/clusterrpc"
	"weedd/cluster/consensus"
	"weedd/cluster/events"
	"weedd/cluster/gossip"
	"weedd/cluster/leader"
	"weedd/cluster/master"
	"weedd/cluster/masterhttp"
	"weedd/cluster/placement"
	"weedd/cluster/ring"
	"weedd/daemon/config"
	"weedd/daemon/internalnet"
	"weedd/volume"
)

// masterRole is the master role of one daemon.
type masterRole struct {
	listener net.Listener
	http     *httpServer
	grpc     *grpcServer // nil without the port
	self     volume.NodeID
	dir      *dataDir
	mesh     *gossip.Mesh
	data     *replicated
	events   *events.Log
	log      catalogLog
	group    *consensus.Group
	foreign  *foreignNodes
	genesis  atomic.Pointer[consensus.Genesis] // nil until genesis is open, but raft may ask earlier
	leader   *leader.Leader
	client   *clusterrpc.Client
	master   *master.Master
	ring     *ring.Keeper
	api      *masterhttp.API
	balance  atomic.Pointer[config.Hours] // master.balance, which changes live
	coding   coding
}

// quietAfterStuck is how long a master does not stand for election after a run
// that ended because it could not commit.
const quietAfterStuck = 30 * time.Second

// markStuckLimit is how long writing that mark may take, on a disk that hangs.
const markStuckLimit = time.Second

// listenMaster opens the public port.
func (d *Daemon) listenMaster() (err error) {
	m := &masterRole{self: d.dir.node, dir: d.dir}
	if m.listener, err = d.listen(d.cfg.MasterAddr(), "public port of the master role"); err != nil {
		return err
	}
	d.master = m
	return nil
}

// openMaster opens raft and this master's part in genesis.
func (d *Daemon) openMaster() (err error) {
	m := d.master
	m.mesh = d.mesh
	m.events = d.openEvents()
	m.data = newReplicated(d.fail, m.events)
	if m.foreign, err = openForeignNodes(d.dir); err != nil {
		return err
	}
	o := consensus.Options{
		Dir: filepath.Join(d.cfg.Data, raftDir), Advertise: d.port.Addr().String(), Listener: d.port.Raft(), Machine: m.data, Log: d.log,
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return d.trust.Dial(ctx, internalnet.ProtoRaft, addr, "")
		},
		Resolve: m.addressOf, NodeID: m.nodeOf, ClusterID: m.clusterID, Version: m.versionOf,
		Stuck: func(err error) {
			marked := make(chan struct{})
			go func() { defer close(marked); d.dir.markStuck() }()
			select {
			case <-marked:
			case <-time.After(markStuckLimit):
			}
			d.fail(err)
		},
	}
	if d.dir.takeStuck() {
		o.Quiet = quietAfterStuck
	}
	if m.group, err = consensus.Open(o); err != nil {
		return fmt.Errorf("open raft: %w", cmp.Or(m.data.stop(nil), err))
	}
	d.open.push(m.group.Close)
	m.log = catalogLog{m.data, m.group}
	d.mesh.SetSelf(func(n *cluster.Node) { n.RaftID = m.group.RaftID() })
	return d.openGenesis()
}

// openGenesis reads what this master has promised, if it has a directory to remember it
// in.
func (d *Daemon) openGenesis() error {
	m := d.master
	dir := m.group.Dir()
	if dir == "" {
		return nil
	}
	g, err := consensus.OpenGenesis(consensus.GenesisOptions{
		Dir: dir, Seat: m.group, Self: d.dir.node, Addr: d.port.Addr().String(), Expect: d.cfg.Master.Expect,
		AloneAfter: d.cfg.Master.AloneAfter, Joins: d.mesh.JoinsOthers, DirCluster: d.dir.ClusterID(), View: d.mesh, Promiser: promiser{m},
		Announce: func(id string) {
			d.mesh.SetSelf(func(n *cluster.Node) {
				if d.dir.ClusterID() == "" {
					n.ClusterID = id
				}
			})
		},
		Log: d.log,
	})
	if err != nil {
		return fmt.Errorf("open genesis: %w", err)
	}
	m.genesis.Store(g)
	return nil
}

// fail stops the daemon because of err.
func (d *Daemon) fail(err error) {
	select {
	case d.fatal <- err:
	default: // it is already stopping
	}
}

// startMaster starts the role and registers its routes.
func (d *Daemon) startMaster(client *clusterrpc.Client) {
	m := d.master
	m.client = client
	m.coding.set(d.cfg.Master)
	m.balance.Store(&d.cfg.Master.Balance)
	m.leader = leader.New(leader.Options{
		Self: d.dir.node, Log: m.log, Gossip: d.mesh, Probe: func(ctx context.Context, n cluster.Node) error { return d.trust.Probe(ctx, n.Internal) },
		Confirm: m.group.Confirm, Led: m.group.Led, Tell: m.tell, Masters: m.viewMasters, Remove: m.remove, Foreign: m.foreign.list, Logger: d.log,
		GarbageThreshold: float64(d.cfg.Master.GarbageThreshold), Collections: d.cfg.Master.Collections,
		BalanceRests: m.balanceRests, Coding: m.coding.get,
		Placement: placement.Settings{VolumeLimit: int64(d.cfg.Master.VolumeSizeLimit), RepairAfter: d.cfg.Master.RepairAfter, RepairCopies: d.cfg.Master.RepairCopies,
			Grow: growth(d.cfg.Master.WritableVolumes), NoAdopt: !d.cfg.Master.Adopt},
	})
	m.master = master.New(master.Options{
		Log: m.data, Gossip: d.mesh, Leader: client, Volumes: d.volumes(), Self: d.dir.node, Logger: d.log, Hold: d.cfg.Limits.Hold,
		Decisions: decisions{m},
	})
	d.open.push(m.master.Close)
	m.ring = m.newRing(d)
	m.api = masterhttp.New(masterhttp.Options{
		Master: m.master, Group: m, Keys: m, Self: d.Self, Ready: d.Reasons, Disks: d.disks, Strangers: d.strangers, Events: m.events.Events, Log: d.log, Version: d.opts.Version, Metrics: d.metricsHandler(), History: d.history, Traffic: d.traffic,
		DefaultReplication: d.cfg.Master.DefaultReplication, GarbageThreshold: float64(d.cfg.Master.GarbageThreshold), VolumeLimit: int64(d.cfg.Master.VolumeSizeLimit),
		Access: d.access, Origins: d.cfg.Access.Origins, TLS: d.pair != nil, NoFiles: !d.cfg.Master.Files,
		FileLimit: int64(d.cfg.Limits.FileSize), HeldRequests: d.cfg.Limits.HeldRequests, Uploads: d.uploads, DialFiles: d.dialHTTP,
	})
	clusterrpc.Register(d.rpc, service{m.leader, m})
	m.http = newHTTP(d.traced(m.api.Handler(), false), d.log)
	m.startGRPC(d)
}

// growth returns how many writable volumes to keep for each number of copies: always n.
func growth(n int) (g [4]int) {
	for i := range g {
		g[i] = n
	}
	return g
}

// run runs the role until ctx ends.
func (m *masterRole) run(ctx context.Context, d *Daemon) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.http.serve(m.listener, d.pair) })
	g.Go(m.grpc.serve)
	g.Go(func() error {
		<-ctx.Done()
		return errors.Join(m.http.Close(), m.grpc.Close()) // after a planned stop nothing is left to cut off
	})
	if genesis := m.genesis.Load(); genesis != nil {
		g.Go(func() error {
			if err := genesis.Run(ctx); err != nil && ctx.Err() == nil {
				return fmt.Errorf("genesis: %w", err)
			}
			return nil
		})
	}
	g.Go(func() error {
		m.group.Lead(ctx, m.lead)
		return nil
	})
	g.Go(func() error { return m.learnCluster(ctx, d) })
	g.Go(func() error {
		m.learnEvents(ctx)
		return nil
	})
	g.Go(func() error {
		m.rememberForeign(ctx, d)
		return nil
	})
	return g.Wait()
}

// lead does the leader's work for one term.
func (m *masterRole) lead(ctx context.Context) {
	if cat, _ := m.data.Catalog(); cat.ClusterID() == "" {
		if _, err := m.log.Propose(ctx, catalog.Command{Found: &catalog.Found{Cluster: m.genesis.Load().ClusterID()}}); err != nil {
			return // the term is over, or raft is in trouble: the next leader retries
		}
	}
	cat, _ := m.data.Catalog()
	var wg sync.WaitGroup
	wg.Go(func() { m.group.AdmitLoop(ctx, cat.ClusterID(), m.mesh) })
	wg.Go(func() { m.leader.Run(ctx) })
	wg.Go(func() { m.ring.Lead(ctx) })
	wg.Go(func() { m.watchServers(ctx) })
	wg.Go(func() { m.watchProblems(ctx) })
	wg.Wait()
}

// learnCluster records the cluster id once the catalog has it.
func (m *masterRole) learnCluster(ctx context.Context, d *Daemon) error {
	for {
		cat, changed := m.data.Catalog()
		if id := cat.ClusterID(); id != "" {
			err := d.setClusterID(id)
			if !errors.Is(err, syscall.ENOSPC) {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-time.After(time.Second): // retry: the disk may have been full
		}
	}
}

// setClusterID records the node's cluster and announces it to the others.
func (d *Daemon) setClusterID(id string) error {
	if err := d.dir.SetClusterID(id); err != nil {
		return err
	}
	d.mesh.SetSelf(func(n *cluster.Node) { n.ClusterID = id })
	return nil
}

// handOver transfers the leadership of the masters.
func (m *masterRole) handOver(ctx context.Context) error {
	if !m.group.Leading() || len(m.group.Members()) < 2 {
		return nil
	}
	return m.group.TransferLeadership(ctx)
}

func (m *masterRole) reasons() []string {
	if err := m.group.Trouble(); err != nil {
		return []string{"this master has no memory: " + err.Error()}
	}
	if !m.group.HasState() {
		return []string{"no cluster yet: " + cmp.Or(m.genesis.Load().Waits(), "looks for other masters")}
	}
	if _, _, ok := m.group.Leader(); !ok {
		return []string{"no master leads"}
	}
	return nil
}

// setLimits applies limits that can change live.
func (m *masterRole) setLimits(cfg config.Config) {
	m.api.SetLimits(int64(cfg.Limits.FileSize), cfg.Limits.HeldRequests)
	m.master.SetHold(cfg.Limits.Hold)
	m.coding.set(cfg.Master)
	m.balance.Store(&cfg.Master.Balance)
}

// balanceRests says why volumes must not be moved automatically at this time of day; ""
// if they may.
func (m *masterRole) balanceRests() string {
	if hours := *m.balance.Load(); !hours.Has(time.Now()) {
		return fmt.Sprintf("master.balance is %s", hours)
	}
	return ""
}

func (m *masterRole) clusterID() string {
	if id := m.dir.ClusterID(); id != "" {
		return id
	}
	return m.genesis.Load().ClusterID()
}

// memberNode finds the node of a raft member by its raft id. A node that has just
// started has not announced one yet; it is found by its address.
func (m *masterRole) memberNode(raftID, addr string) (cluster.Node, bool) {
	nodes, _ := m.mesh.Watch()
	i := slices.IndexFunc(nodes, func(n cluster.Node) bool { return n.RaftID == raftID })
	if i < 0 {
		i = slices.IndexFunc(nodes, func(n cluster.Node) bool {
			return n.RaftID == "" && n.Internal == addr && n.Roles&cluster.RoleMaster != 0
		})
	}
	if i < 0 {
		return cluster.Node{}, false
	}
	return nodes[i], true
}

func (m *masterRole) addressOf(raftID string) (string, bool) {
	n, ok := m.memberNode(raftID, "")
	return n.Internal, ok
}

func (m *masterRole) nodeOf(raftID, addr string) volume.NodeID {
	n, _ := m.memberNode(raftID, addr)
	return n.ID
}

// versionOf returns the protocol version of a member when it was last seen; 0 if it
// never was.
func (m *masterRole) versionOf(raftID, addr string) uint8 {
	n, _ := m.memberNode(raftID, addr)
	return n.Version
}

// hint names the leader as this member of the group knows it.
func (m *masterRole) hint() clusterrpc.LeaderInfo {
	addr, raftID, ok := m.group.Leader()
	if !ok {
		return clusterrpc.LeaderInfo{}
	}
	id := m.nodeOf(raftID, addr)
	if raftID == m.group.RaftID() {
		id = m.self
	}
	return clusterrpc.LeaderInfo{ID: id, Internal: addr}
}

// Status implements masterhttp.Group.
func (m *masterRole) Status() (lead string, self bool, all []string, maxVolume volume.ID) {
	for _, v := range m.masters() {
		all = append(all, v.Address)
		if v.Leader {
			lead, self = v.Address, v.ID == m.self
		}
	}
	cat, _ := m.data.Catalog()
	return lead, self, all, cat.MaxVolume()
}

// Stats implements masterhttp.Group.
func (m *masterRole) Stats() map[string]string { return m.group.Stats() }

// masters lists the members of the group by public address.
func (m *masterRole) masters() (out []cluster.ViewMaster) {
	for _, mem := range m.group.Members() {
		out = append(out, m.viewOf(mem))
	}
	return out
}

// viewOf describes one member for display.
func (m *masterRole) viewOf(mem consensus.Member) cluster.ViewMaster {
	_, leads, ok := m.group.Leader()
	v := cluster.ViewMaster{Address: mem.Addr, Voter: mem.Voter, Leader: ok && mem.RaftID == leads}
	if n, ok := m.memberNode(mem.RaftID, mem.Addr); ok {
		v.ID, v.Address, v.GRPC, v.Alive, v.Version = n.ID, n.MasterHTTP, n.MasterGRPC, n.Alive, n.Version
	}
	return v
}

// remove removes a dead master from the group. name is its node id, its public or
// internal address, or its raft id.
func (m *masterRole) remove(ctx context.Context, name string) error {
	var known []string
	for _, mem := range m.group.Members() {
		v := m.viewOf(mem)
		known = append(known, fmt.Sprintf("%s (%s)", v.Address, cmp.Or(string(v.ID), mem.RaftID)))
		if name == "" || name != string(v.ID) && name != v.Address && name != mem.Addr && name != mem.RaftID {
			continue
		}
		if v.Alive || mem.RaftID == m.group.RaftID() {
			return fmt.Errorf("%w: master %s runs, and would be admitted again at once: stop it first", volume.ErrBadRequest, name)
		}
		ctx, cancel := context.WithTimeout(ctx, removeTime)
		defer cancel()
		return m.group.Remove(ctx, mem.RaftID)
	}
	return fmt.Errorf("%w: no master is named %q; there are %v", volume.ErrNotFound, name, known)
}

// removeTime is the timeout for removing a master, which needs a majority of the
// others.
const removeTime = 5 * time.Second

// tell makes sure that the other masters know a decision, and returns those that do
// not.
func (m *masterRole) tell(ctx context.Context, decided uint64, but []volume.NodeID) (away []string) {
	var asked sync.WaitGroup
	others := slices.DeleteFunc(m.group.Members(), func(mem consensus.Member) bool { return mem.RaftID == m.group.RaftID() })
	unaware := make([]string, len(others))
	for i, mem := range others {
		n, ok := m.memberNode(mem.RaftID, mem.Addr)
		if slices.Contains(but, n.ID) {
			continue
		}
		if !ok || !n.Alive {
			unaware[i] = cmp.Or(n.MasterHTTP, mem.Addr)
			continue
		}
		asked.Go(func() {
			if m.client.Know(ctx, n, decided) != nil {
				unaware[i] = n.MasterHTTP
			}
		})
	}
	if len(others) > 0 {
		_ = m.group.Confirm(ctx) // appends one more entry, from which they learn that the earlier ones are committed
	}
	asked.Wait()
	return slices.DeleteFunc(unaware, func(name string) bool { return name == "" })
}

// decisions is how this master learns what the leader has decided.
type decisions struct{ *masterRole }

// Leads implements master.Decisions.
func (d decisions) Leads() volume.NodeID {
	if !d.group.Hears(master.AskTime) {
		return ""
	}
	return d.hint().ID
}

// Learn implements master.Decisions.
func (d decisions) Learn(ctx context.Context) (asOf time.Time, err error) {
	if d.Leads() == "" {
		return asOf, &cluster.NotLeaderError{}
	}
	asked := time.Now()
	short, cancel := context.WithTimeout(ctx, master.AskTime)
	defer cancel()
	decided, ago, err := d.client.Decided(short)
	if err != nil {
		return asOf, err
	}
	return asked.Add(-ago), d.group.Reach(ctx, decided)
}

func (m *masterRole) viewMasters() ([]cluster.ViewMaster, uint64) {
	term, _ := strconv.ParseUint(m.group.Stats()["term"], 10, 64)
	return m.masters(), term
}

// Claim implements masterhttp.Keys.
func (m *masterRole) Claim(ctx context.Context, key, print string) (answer []byte, end func(answer []byte), err error) {
	nodes, _ := m.mesh.Watch()
	at := keeperOf(key, nodes)
	if at.ID == "" || at.ID == m.self {
		return nil, nil, nil
	}
	c, end, err := m.client.Claim(ctx, at, key, print)
	if c.Reused {
		err = masterhttp.ErrKeyReused
	}
	return c.Answer, end, err
}

// keeperOf chooses the master that remembers an idempotency key. All masters that see
// the same masters alive choose the same one. When a master comes or goes, only its own
// keys move.
func keeperOf(key string, nodes []cluster.Node) (keeper cluster.Node) {
	var best [sha256.Size]byte
	for _, n := range nodes {
		if n.Roles&cluster.RoleMaster == 0 || !n.Alive {
			continue
		}
		if rank := sha256.Sum256([]byte(string(n.ID) + "\n" + key)); keeper.ID == "" || bytes.Compare(rank[:], best[:]) > 0 {
			keeper, best = n, rank
		}
	}
	return keeper
}

// promiser asks other masters for their promise in a genesis.
type promiser struct{ m *masterRole }

// Promise implements consensus.Promiser.
func (p promiser) Promise(ctx context.Context, n cluster.Node, proposal consensus.Proposal) error {
	if p.m.client == nil {
		return fmt.Errorf("%w: still starting", volume.ErrUnavailable)
	}
	b, err := json.Marshal(proposal)
	if err != nil {
		return fmt.Errorf("encode proposal: %w", err)
	}
	return p.m.client.Promise(ctx, n, b)
}
