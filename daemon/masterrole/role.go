// Package masterrole makes one master of the packages under cluster/.
//
// Those know one another only through small interfaces, which this package implements:
//
//	role.go          open, start, run, hand over
//	catalog.go       the catalog as raft's state machine; recover.go rewrites it offline
//	members.go       raft's members matched with gossip's nodes, and the calls to them
//	seat.go          the catalog and its members, as the metadata of S3 needs them
//	service.go       the calls of other nodes to this master
//	events.go        what goes into the event log
//	alerts.go        what the owner is told
//	rings.go         SeaweedFS's filers and their lock rings
//	idempotency.go   which master remembers an idempotency key
//	leaderless.go    what an operator learns while no master leads; takeover.go acts on it
//	seennodes.go     nodes that are remembered across restarts, as in foreignnodes.go
//	succession.go    which new node is the same host as one that is gone
//	lastbackup.go    the time and the place of the last good backup
//	backupproof.go   what the last backup knew of damage in its place
//	history.go       the hourly figures of the store
package masterrole

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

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
	"weedd/daemon/alerts"
	"weedd/daemon/alerts/channel"
	"weedd/daemon/config"
	"weedd/daemon/config/datadir"
	"weedd/daemon/network/internalnet"
	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/base/vfs"
)

// Options are the parts of a node that exist before its master role.
type Options struct {
	Config config.Config
	Dir    *datadir.Dir
	FS     vfs.FS
	Clock  *clock.Clock
	Mesh   *gossip.Mesh
	Port   *internalnet.Port
	Dialer internalnet.Dialer
	Log    *slog.Logger

	ShardBlock int64                    // see placement.CodeSettings
	HostDisks  func() cluster.HostDisks // nil unless the node is that of a disk
	DiskStalls func() bool              // see consensus.Options
	LastBeat   func() time.Time         // likewise
	OwnDisks   *progress.Yardstick      // likewise

	Fail         func(error)           // stops the node
	SetClusterID func(id string) error // records the node's cluster
	LeaveCluster func() error          // forgets a cluster whose masters are lost
	// CheckRemoval says why a master that is down must not be removed; nil if it may.
	CheckRemoval func(ctx context.Context, master string) error
}

// Services are the parts of a node that are made after its master role was opened.
type Services struct {
	Client  *masterpeer.Client // to the leading master
	Volumes master.Volumes
	RPC     *grpc.Server          // for the calls of other nodes
	GRPC    grpc.ServiceRegistrar // for SeaweedFS's programs; nil without that port

	// API has what the node gives to the HTTP API. Start adds the parts of the role, and its configuration.
	API masterhttp.Options

	Ping     func(ctx context.Context, kind, target string) (int64, error)
	ViewS3   func() *cluster.ViewS3 // never waits
	IsVacant func(context.Context, volume.Entry) (bool, error)
	AskDisks func(context.Context, cluster.Node) (cluster.HostDisks, error)

	OnLoneWrite func()          // see master.Options
	Channels    channel.Network // the way to the owner
}

// Role is the master role of one node. Call Open, Start, Run and Close, in this order.
type Role struct {
	opts    Options
	self    volume.NodeID
	dir     *datadir.Dir
	clock   *clock.Clock
	mesh    *gossip.Mesh
	data    *catalogMachine
	events  *events.Log
	log     catalogLog
	group   *consensus.Group
	foreign *foreignNodes
	seen    *seenNodes
	backup  *lastBackup
	history *keptHistory
	genesis atomic.Pointer[consensus.Genesis] // nil until genesis is open, but raft may ask earlier

	remoteDisks atomic.Pointer[cluster.HostDisks] // see learnDisks

	// These are set by Start.
	client   *masterpeer.Client
	viewS3   func() *cluster.ViewS3
	traffic  func(context.Context, time.Duration) cluster.Traffic
	askDisks func(context.Context, cluster.Node) (cluster.HostDisks, error)
	leader   *leader.Leader
	master   *master.Master
	ring     *ring.Coordinator
	api      *masterhttp.API
	live     atomic.Pointer[config.Master] // for the keys that change while running

	alerts        *alerts.Watcher
	alertSettings atomic.Pointer[alerts.Settings]
}

// quietAfterStuck is how long a master does not stand for election after a run
// that ended because it could not commit.
const quietAfterStuck = 30 * time.Second

// markStuckLimit is how long writing that mark may take, on a disk that hangs.
const markStuckLimit = time.Second

// Open opens the event log, raft and this master's part in genesis. If it fails, it leaves
// nothing open.
func Open(o Options) (*Role, error) {
	m := &Role{opts: o, self: o.Dir.Node(), dir: o.Dir, clock: o.Clock, mesh: o.Mesh}
	m.events = events.Open(events.Options{FS: o.FS, Path: filepath.Join(o.Config.Data, datadir.EventsFile), Log: o.Log})
	m.backup = openLastBackup(o.Dir, o.Clock.Now, o.Log)
	m.history = openHistory(o.Dir, o.Clock.Now, o.Log)
	if err := m.openRaft(); err != nil {
		return nil, errors.Join(err, m.events.Close())
	}
	if err := m.openGenesis(); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

// Close closes raft, and then the event log.
func (m *Role) Close() error { return errors.Join(m.group.Close(), m.events.Close()) }

// openRaft opens the catalog's raft group, with what this master remembers of other nodes, and
// announces its raft id.
func (m *Role) openRaft() (err error) {
	m.data = newCatalogMachine(m.opts.Fail, m.events)
	if m.foreign, err = openForeignNodes(m.dir); err != nil {
		return err
	}
	m.seen = openSeenNodes(m.dir, m.opts.Log)
	o := consensus.Options{
		Dir: filepath.Join(m.opts.Config.Data, datadir.RaftDir), Advertise: m.opts.Port.Addr().String(), Listener: m.opts.Port.Raft(), Machine: m.data, Log: m.opts.Log,
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return m.opts.Dialer.Dial(ctx, internalnet.ProtoRaft, addr, "")
		},
		Resolve: m.addressOf, NodeID: m.nodeOf, ClusterID: m.clusterID, Version: m.versionOf, Stopped: m.stoppedAsPlanned, Heartbeat: m.opts.Config.Master.Lease,
		Replaces: m.replaces, DiskStalls: m.opts.DiskStalls, LastBeat: m.opts.LastBeat, OwnDisks: m.opts.OwnDisks,
		OnStuck: func(err error) {
			marked := make(chan struct{})
			go func() { defer close(marked); m.dir.MarkStuck() }()
			select {
			case <-marked:
			case <-time.After(markStuckLimit):
			}
			m.opts.Fail(err)
		},
	}
	if m.dir.ClearStuck() {
		o.NoElectionFor = quietAfterStuck
	}
	if m.group, err = consensus.Open(o); err != nil {
		return fmt.Errorf("open raft: %w", cmp.Or(m.data.whyStopped(), err))
	}
	m.log = catalogLog{m.data, m.group, new(atomic.Bool)}
	m.mesh.SetSelf(func(n *cluster.Node) { n.RaftID = m.group.RaftID() })
	return nil
}

// openGenesis opens this master's part in founding a cluster, with the promises that it has given.
// It does nothing if raft has no directory to keep them in.
func (m *Role) openGenesis() error {
	dir := m.group.Dir()
	if dir == "" {
		return nil
	}
	g, err := consensus.OpenGenesis(consensus.GenesisOptions{
		Dir: dir, Seat: m.group, Self: m.self, Addr: m.opts.Port.Addr().String(), Expect: m.opts.Config.Master.Expect,
		AloneAfter: m.opts.Config.Master.AloneAfter, Joins: m.mesh.JoinsOthers, DirCluster: m.dir.ClusterID, View: m.mesh, Promiser: promiser{m},
		Leave: m.opts.LeaveCluster,
		Announce: func(id string) {
			m.mesh.SetSelf(func(n *cluster.Node) {
				if m.dir.ClusterID() == "" {
					n.ClusterID = id
				}
			})
		},
		Log: m.opts.Log,
	})
	if err != nil {
		return fmt.Errorf("open genesis: %w", err)
	}
	m.genesis.Store(g)
	return nil
}

// Start makes the parts that serve requests, and registers the gRPC services. It returns the
// HTTP API. Call EndRequests before Close.
func (m *Role) Start(s Services) http.Handler {
	cfg := m.opts.Config
	m.client, m.viewS3, m.askDisks = s.Client, s.ViewS3, s.AskDisks
	m.traffic = s.API.Traffic
	m.live.Store(&cfg.Master)
	m.backup.overdueAfter.Store(int64(cfg.Master.BackupOverdue))
	m.alertSettings.Store(&cfg.Alerts)
	m.alerts = m.newAlerts(s.Channels)
	writable := cfg.Master.WritableVolumes // whatever their number of copies
	m.leader = leader.New(leader.Options{
		Self: m.self, Log: m.log, Gossip: m.mesh, Probe: func(ctx context.Context, n cluster.Node) error { return m.opts.Dialer.Probe(ctx, n.Internal) },
		ConfirmLeadership: m.group.Confirm, LastLedAt: m.group.LastLedAt, NotifyMasters: m.announceDecision, Masters: m.viewMasters, Remove: m.removeMaster, Foreign: m.foreign.list, Remembered: m.seen.node, Successor: m.successor, Logger: m.opts.Log,
		GarbageThreshold: float64(cfg.Master.GarbageThreshold), GarbageMayWait: !cfg.Master.HasGarbageThreshold(), Collections: cfg.Master.Collections, DefaultReplication: cfg.Master.DefaultReplication, AdmitsAnyNode: cfg.AdmitsAnyNode(),
		WhyBalancePaused: m.whyBalancePaused, Coding: m.codeSettings, Now: m.clock.Now, WrongKeyHosts: m.mesh.WrongKeyHosts, Backup: m.backup.view, S3: s.ViewS3, Disks: m.viewDisks, DataToName: m.dataToName(), IsVacant: s.IsVacant, OwnDisks: m.opts.OwnDisks,
		AlertProblems: m.alerts.Problems,
		Forecast:      m.history.lastForecast,
		Placement: placement.Settings{VolumeLimit: int64(cfg.Master.VolumeSizeLimit), RepairAfter: cfg.Master.RepairAfter, RepairCopies: cfg.Master.RepairCopies,
			Grow: [4]int{writable, writable, writable, writable}, NoAdopt: !cfg.Master.Adopt},
	})
	m.master = master.New(master.Options{
		Log: m.data, Gossip: m.mesh, Leader: takeoverLeader{s.Client, m}, Volumes: s.Volumes, Self: m.self, Logger: m.opts.Log, Hold: cfg.Limits.Hold,
		Decisions: decisions{m}, Now: m.clock.Now, OnLoneWrite: s.OnLoneWrite, AddToTally: s.Client.AddToTally, Pace: s.Client.Pace,
		DiskHangs: m.diskHangs, OwnDisks: m.opts.OwnDisks,
	})
	m.master.RequireTwoCopies(cfg.Master.RequireTwoCopies)
	m.ring = m.newRing()
	m.api = m.newAPI(s.API)
	masterpeer.Register(s.RPC, service{m.leader, m})
	if s.GRPC != nil {
		mastergrpc.New(mastergrpc.Options{
			Master: m.master, Masters: m.Masters, Clients: ringClients{m}, Ping: s.Ping, Log: m.opts.Log, Version: s.API.Version, Access: s.API.Access,
			DefaultReplication: cfg.Master.DefaultReplication, VolumeLimit: int64(cfg.Master.VolumeSizeLimit),
		}).Register(s.GRPC)
	}
	return m.api.Handler()
}

func (m *Role) newAPI(o masterhttp.Options) *masterhttp.API {
	cfg := m.opts.Config
	o.Master, o.Group, o.Keys, o.Log = m.master, m, m, m.opts.Log
	o.WrongKeyHosts, o.Events, o.Known = m.mesh.WrongKeyHosts, m.events.Events, m.viewWithoutLeader
	o.DefaultReplication, o.GarbageThreshold, o.VolumeLimit = cfg.Master.DefaultReplication, float64(cfg.Master.GarbageThreshold), int64(cfg.Master.VolumeSizeLimit)
	o.Origins, o.TLS, o.NoFiles = cfg.Access.Origins, cfg.TLS.Cert != "", !cfg.Master.Files
	o.FileLimit, o.HeldRequests = int64(cfg.Limits.FileSize), cfg.Limits.HeldRequests
	o.Past, o.Forecast = m.history.recent, m.history.lastForecast
	return masterhttp.New(o)
}

// Run runs the role until ctx ends.
func (m *Role) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	if genesis := m.genesis.Load(); genesis != nil {
		g.Go(func() error {
			if err := genesis.Run(ctx); err != nil && ctx.Err() == nil {
				return fmt.Errorf("genesis: %w", err)
			}
			return nil
		})
	}
	g.Go(func() error { return m.learnCluster(ctx) })

	var loops sync.WaitGroup
	loops.Go(func() { m.group.Lead(ctx, m.lead) })
	loops.Go(func() { m.learnEvents(ctx) })
	loops.Go(func() { m.learnDisks(ctx) })
	loops.Go(func() { m.alerts.Run(ctx) })
	loops.Go(func() { m.keepHistory(ctx) })
	loops.Go(func() { m.rememberForeign(ctx) })
	loops.Go(func() { m.seen.follow(ctx, m.mesh) })
	loops.Wait()
	return g.Wait()
}

// lead does the leader's work until its term ends. The first leader of a new cluster begins by
// writing the cluster's id into the catalog.
func (m *Role) lead(ctx context.Context) {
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
func (m *Role) learnCluster(ctx context.Context) error {
	for {
		cat, changed := m.data.Catalog()
		if id := cat.ClusterID(); id != "" {
			err := m.opts.SetClusterID(id)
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

// HandOver transfers the leadership of the masters.
func (m *Role) HandOver(ctx context.Context) error {
	if !m.group.Leading() || len(m.group.Members()) < 2 {
		return nil
	}
	return m.group.TransferLeadership(ctx)
}

// Reasons lists why this master should get no requests. It is empty when it should.
func (m *Role) Reasons() []string {
	if err := m.group.StateError(); err != nil {
		return []string{"this master has no raft state: " + err.Error()}
	}
	if !m.group.HasState() {
		return []string{"no cluster yet: " + cmp.Or(m.genesis.Load().WaitsFor(), "looking for other masters")}
	}
	if _, _, ok := m.group.Leader(); !ok {
		return []string{"no master leads"}
	}
	return nil
}

// Reload applies limits that can change live.
func (m *Role) Reload(cfg config.Config) {
	m.api.SetLimits(int64(cfg.Limits.FileSize), cfg.Limits.HeldRequests)
	m.master.SetHold(cfg.Limits.Hold)
	m.master.RequireTwoCopies(cfg.Master.RequireTwoCopies)
	m.live.Store(&cfg.Master)
	m.alertSettings.Store(&cfg.Alerts)
	m.backup.overdueAfter.Store(int64(cfg.Master.BackupOverdue))
}

// codeSettings says which volumes are erasure coded automatically.
func (m *Role) codeSettings() placement.CodeSettings {
	cfg := m.live.Load()
	s := placement.CodeSettings{IdleAfter: cfg.CodeAfter, Data: cfg.CodeShards.Data, Parity: cfg.CodeShards.Parity, Narrows: cfg.CodeShards.Narrows, ShardBlock: m.opts.ShardBlock}
	for _, name := range cfg.CodeCollections {
		if name == config.DefaultCollection {
			name = ""
		}
		s.Collections = append(s.Collections, name)
	}
	return s
}

// whyBalancePaused says why volumes must not be moved automatically at this time of day; ""
// if they may.
func (m *Role) whyBalancePaused() string {
	if hours := m.live.Load().Balance; !hours.Has(time.Now()) {
		return fmt.Sprintf("master.balance is %s", hours)
	}
	return ""
}

// clusterID returns the cluster of the data directory, or else the one that genesis knows.
func (m *Role) clusterID() string {
	if id := m.dir.ClusterID(); id != "" {
		return id
	}
	return m.genesis.Load().ClusterID()
}

// EndRequests ends the requests that wait for a volume or a leader, and refuses further ones. It
// may be called twice.
func (m *Role) EndRequests() error { return m.master.Close() }

// Waiting returns how many requests wait for a volume.
func (m *Role) Waiting() int64 { return m.master.Waiting() }

// HasRaftState reports whether this master is, or was, a member of a group.
func (m *Role) HasRaftState() bool { return m.group.HasState() }

// Master returns the part that stores and finds files. It is nil before Start.
func (m *Role) Master() *master.Master { return m.master }
