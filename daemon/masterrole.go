package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/clock"
	"weedd/cluster/consensus"
	"weedd/cluster/events"
	"weedd/cluster/gossip"
	"weedd/cluster/leader"
	"weedd/cluster/master"
	"weedd/cluster/mastergrpc"
	"weedd/cluster/masterhttp"
	"weedd/cluster/masterpeer"
	"weedd/cluster/placement"
	"weedd/cluster/ring"
	"weedd/daemon/config"
	"weedd/daemon/datadir"
	"weedd/daemon/httpfront"
	"weedd/daemon/internalnet"
	"weedd/volume"
)

// masterRole is the master role of one daemon. This file has its lifecycle: open, start, run and
// hand over. mastermembers.go has the other masters, masterservice.go the calls of other nodes,
// masterkeeper.go the idempotency keys, and mastervolumes.go the writes to volume servers.
type masterRole struct {
	listener net.Listener
	http     *httpfront.Server
	grpc     *grpcPort // nil without the port
	self     volume.NodeID
	dir      *datadir.Dir
	clock    *clock.Clock
	mesh     *gossip.Mesh
	data     *replicated
	events   *events.Log
	log      catalogLog
	group    *consensus.Group
	foreign  *foreignNodes
	seen     *seenNodes
	genesis  atomic.Pointer[consensus.Genesis] // nil until genesis is open, but raft may ask earlier
	leader   *leader.Leader
	client   *masterpeer.Client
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
	m := &masterRole{self: d.dir.Node(), dir: d.dir, clock: d.clock}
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
	m.seen = openSeenNodes(d.dir, d.log)
	o := consensus.Options{
		Dir: filepath.Join(d.cfg.Data, datadir.RaftDir), Advertise: d.port.Addr().String(), Listener: d.port.Raft(), Machine: m.data, Log: d.log,
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return d.dialer().Dial(ctx, internalnet.ProtoRaft, addr, "")
		},
		Resolve: m.addressOf, NodeID: m.nodeOf, ClusterID: m.clusterID, Version: m.versionOf, Stopped: m.stoppedAsPlanned, Heartbeat: d.cfg.Master.Lease,
		Stuck: func(err error) {
			marked := make(chan struct{})
			go func() { defer close(marked); d.dir.MarkStuck() }()
			select {
			case <-marked:
			case <-time.After(markStuckLimit):
			}
			d.fail(err)
		},
	}
	if d.dir.ClearStuck() {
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
		Dir: dir, Seat: m.group, Self: d.dir.Node(), Addr: d.port.Addr().String(), Expect: d.cfg.Master.Expect,
		AloneAfter: d.cfg.Master.AloneAfter, Joins: d.mesh.JoinsOthers, DirCluster: d.dir.ClusterID(), View: d.mesh, Promiser: promiser{m},
		Leave: d.leaveCluster,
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

// startMaster starts the role and registers its routes.
func (d *Daemon) startMaster(client *masterpeer.Client) {
	m := d.master
	m.client = client
	m.coding.set(d.cfg.Master)
	m.balance.Store(&d.cfg.Master.Balance)
	m.leader = leader.New(leader.Options{
		Self: d.dir.Node(), Log: m.log, Gossip: d.mesh, Probe: func(ctx context.Context, n cluster.Node) error { return d.dialer().Probe(ctx, n.Internal) },
		Confirm: m.group.Confirm, Led: m.group.Led, Tell: m.tell, Masters: m.viewMasters, Remove: m.remove, Foreign: m.foreign.list, Seen: m.seen.node, Logger: d.log,
		GarbageThreshold: float64(d.cfg.Master.GarbageThreshold), Collections: d.cfg.Master.Collections,
		BalanceRests: m.balanceRests, Coding: m.coding.get, Now: d.clock.Now,
		Placement: placement.Settings{VolumeLimit: int64(d.cfg.Master.VolumeSizeLimit), RepairAfter: d.cfg.Master.RepairAfter, RepairCopies: d.cfg.Master.RepairCopies,
			Grow: growth(d.cfg.Master.WritableVolumes), NoAdopt: !d.cfg.Master.Adopt},
	})
	m.master = master.New(master.Options{
		Log: m.data, Gossip: d.mesh, Leader: refounding{client, m}, Volumes: d.volumes(), Self: d.dir.Node(), Logger: d.log, Hold: d.cfg.Limits.Hold,
		Decisions: decisions{m},
	})
	d.open.push(m.master.Close)
	m.ring = m.newRing(d)
	m.api = masterhttp.New(masterhttp.Options{
		Master: m.master, Group: m, Keys: m, Self: d.Self, Ready: d.Reasons, Disks: d.disks, Strangers: d.strangers, Events: m.events.Events, Known: m.known, Log: d.log, Version: d.opts.Version, Metrics: d.metricsHandler(), History: d.history, Traffic: d.nodes.Traffic,
		DefaultReplication: d.cfg.Master.DefaultReplication, GarbageThreshold: float64(d.cfg.Master.GarbageThreshold), VolumeLimit: int64(d.cfg.Master.VolumeSizeLimit),
		Access: d.access, Origins: d.cfg.Access.Origins, TLS: d.cfg.TLS.Cert != "", NoFiles: !d.cfg.Master.Files,
		FileLimit: int64(d.cfg.Limits.FileSize), HeldRequests: d.cfg.Limits.HeldRequests, Uploads: d.uploads, DialFiles: d.dialHTTP,
	})
	masterpeer.Register(d.rpc, service{m.leader, m})
	m.http = d.newHTTPServer(m.api.Handler(), false)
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
	g.Go(func() error { return m.http.Serve(m.listener) })
	g.Go(m.grpc.serve)
	g.Go(func() error {
		<-ctx.Done()
		return errors.Join(m.http.Close(), m.grpc.close()) // after a planned stop nothing is left to cut off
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
	g.Go(func() error {
		m.seen.follow(ctx, m.mesh)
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

// handOver transfers the leadership of the masters.
func (m *masterRole) handOver(ctx context.Context) error {
	if !m.group.Leading() || len(m.group.Members()) < 2 {
		return nil
	}
	return m.group.TransferLeadership(ctx)
}

func (m *masterRole) reasons() []string {
	if err := m.group.Trouble(); err != nil {
		return []string{"this master has no raft state: " + err.Error()}
	}
	if !m.group.HasState() {
		return []string{"no cluster yet: " + cmp.Or(m.genesis.Load().Waits(), "looking for other masters")}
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

// startGRPC registers the role's gRPC service.
func (m *masterRole) startGRPC(d *Daemon) {
	if m.grpc == nil {
		return
	}
	mastergrpc.New(mastergrpc.Options{
		Master: m.master, Masters: m.masters, Clients: clients{m}, Ping: d.nodes.Ping, Log: d.log, Version: d.opts.Version, Access: d.access,
		DefaultReplication: d.cfg.Master.DefaultReplication, VolumeLimit: int64(d.cfg.Master.VolumeSizeLimit),
	}).Register(m.grpc)
}
