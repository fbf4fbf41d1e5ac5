// Package daemon runs one node from its configuration. It opens the parts, connects them, and
// stops them in order. Nothing in it is global, so that many daemons fit into one test.
//
// daemon.go opens and runs a node, and stop.go stops it. master.go and volume.go connect the two
// roles, ports.go has the ports for clients, and watch.go tells gossip and systemd how the node is.
// catchup*.go tells a rolling update when the next node may be restarted.
//
// A stop goes in this order. The health check of S3 fails, and s3.stop_delay passes.
// The node reports that it is not ready, so that nobody chooses it. It hands over the
// volumes whose primary it is and the leadership of the masters, while it still answers
// requests. Requests in flight finish, and the loops end. Then everything is closed in
// reverse order of opening: the store last, after everything that may write to it.
package daemon

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"weedd/cluster"
	"weedd/cluster/clock"
	"weedd/cluster/gossip"
	"weedd/cluster/masterpeer"
	"weedd/daemon/cli/doctor"
	"weedd/daemon/config"
	"weedd/daemon/config/datadir"
	"weedd/daemon/network/certs"
	"weedd/daemon/network/front"
	"weedd/daemon/network/internalnet"
	"weedd/daemon/s3/access/issuer"
	"weedd/volume"
	"weedd/volume/base/bypass"
	"weedd/volume/base/kernel"
	"weedd/volume/base/membudget"
	"weedd/volume/base/progress"
	"weedd/volume/base/trace"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vnet"
	"weedd/volume/picture"
	"weedd/volume/web"
	"weedd/volume/web/access"
)

// Options are what the surrounding program passes to a Daemon.
type Options struct {
	Log     *slog.Logger
	Version string
	// Reload requests a reload of the configuration while the daemon runs. The function
	// reads the configuration again and returns the new one, which may differ only in what
	// can change live. Run calls one at a time. May be nil.
	Reload <-chan func() config.Config
	// Ready is called once, when the node first serves all it should. May be nil.
	Ready func()
	// ReadyAwaitsS3 delays that call until S3 is served too, for some seconds at most.
	ReadyAwaitsS3 bool
	// Failing is called when something essential has failed, before the node stops:
	// stopping may hang for ever on a disk that hangs. May be nil.
	Failing func(error)
	// Net carries all that the node listens for and dials; nil is the host's network. Names
	// are always looked up by the host, and traces are exported over its network.
	Net vnet.Net
	// Addresses lists those of the host, among which the floating address may be; nil is config.HostAddresses.
	Addresses func() ([]netip.Addr, error)
	// FS has the volumes and the small files of the data directory; nil is the host's file
	// system. Raft's directory is always on the host's, because bbolt maps its file into memory.
	FS vfs.FS
	// Boot changes when FS may have lost what was not synced; "" is the kernel's boot id.
	Boot string
	// Memory is how many bytes of memory the process may use; 0 means Memory().
	Memory int64
	// MaxFiles returns the limit on open files, for tests; nil is that of the process.
	MaxFiles func() uint64
	// VolumeFiles is how many files of volumes stay open; 0 is their share of MaxFiles.
	VolumeFiles int
	// MinFree replaces the free space that a disk keeps besides the room for a compaction, so that tests
	// can scale their disks down; 0 is the default.
	MinFree uint64
	// ShardBlock replaces the size of the blocks of shards, so that such disks lose as little to padding. All nodes need the same.
	ShardBlock int64
	// MetadataNearlyFull replaces the measurement of the disk with the metadata of S3, which is not on FS, for
	// tests. May be nil.
	MetadataNearlyFull func() bool
	// Now is this host's clock, as far as the masters' time goes, for tests; nil is time.Now.
	Now func() time.Time
	// Protocol is the protocol version that the node tells the others, for tests of upgrades; 0 is this build's.
	Protocol uint8
	// HostDisks returns the disks of the host, if this is the node of one of them. It is nil otherwise.
	HostDisks func() cluster.HostDisks
	// SocketDir is where the nodes of those disks have their internalnet.LocalSockets; "" for none.
	SocketDir string
}

// Daemon is one node. Open creates it, Run runs it once, Close releases it.
type Daemon struct {
	cfg     config.Config
	opts    Options
	log     *slog.Logger
	closers closeStack

	dir      *datadir.Dir
	pulse    vfs.Pulse          // of the disk of dir
	ownDisks progress.Yardstick // measures the writes of all roles
	clock    *clock.Clock       // the masters' time
	key      internalnet.Key
	trust    *internalnet.Trust
	port     *internalnet.Port
	sockets  internalnet.LocalSockets
	pool     *internalnet.Pool
	bypasses *bypass.Pool
	mesh     *gossip.Mesh
	rpc      *grpc.Server
	client   *masterpeer.Client // to the leading master
	nodes    *internalnet.Nodes // to all nodes
	catchUp  *catchUpCheck
	metrics  *prometheus.Registry
	history  *web.TrafficHistory
	tracer   *trace.Tracer // nil without tracing
	access   access.Rules
	conns    *front.Limit
	certs    *certs.Set
	master   *masterRole // nil without the role
	volume   *volumeRole // nil without the role
	s3       *s3Port     // nil without the section
	issuers  *issuer.Set // nil without the master role

	grpcPorts []*grpcPort        // of both roles, as far as they are open
	stopLimit atomic.Int64       // Limits.Stop in effect, in nanoseconds
	uploads   *membudget.Uploads // shared memory budget of all uploads
	images    *picture.Editor    // for files and objects; nil if volume.images is 0

	loneWrites loneWrites

	fatal    chan error // errors that the process cannot survive
	stopping chan struct{}
}

// closeStack holds the close functions of what was opened. Close calls them last to first.
type closeStack []func() error

func (s *closeStack) push(f func() error) { *s = append(*s, f) }

// Close closes everything, once.
func (s *closeStack) Close() (err error) {
	for i := len(*s) - 1; i >= 0; i-- {
		err = errors.Join(err, (*s)[i]())
	}
	*s = nil
	return err
}

// Open opens the data directory, the disks and all ports, and starts what other nodes
// need to find this one. Nothing is served before Run. If Open fails, it leaves nothing
// open.
func Open(cfg config.Config, o Options) (_ *Daemon, err error) {
	d := &Daemon{cfg: cfg, opts: o, log: o.Log, metrics: prometheus.NewRegistry(), history: web.NewTrafficHistory(),
		clock: clock.New(o.Now), fatal: make(chan error, 1), stopping: make(chan struct{}), loneWrites: loneWrites{added: make(chan struct{}, 1)}}
	defer func() {
		if err != nil {
			err = errors.Join(err, d.closers.Close())
		}
	}()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	d.stopLimit.Store(int64(cfg.Limits.Stop))
	d.opts.Net = cmp.Or[vnet.Net](o.Net, vnet.OS{})
	d.opts.FS = cmp.Or[vfs.FS](o.FS, vfs.OS{})
	if d.opts.Addresses == nil {
		d.opts.Addresses = config.HostAddresses
	}
	if d.opts.Boot == "" {
		d.opts.Boot = cmp.Or(kernel.BootID(), rand.Text()) // if it is unknown, each start may be a new boot
	}
	if d.opts.Memory == 0 {
		d.opts.Memory = Memory()
	}
	d.images = picture.NewEditor(cfg.Volume.Images.Of(d.opts.Memory))
	d.uploads = membudget.NewUploads(d.uploadMemory(cfg), cfg.Limits.Hold)
	d.uploads.Collect = func() {
		runtime.GC() // pooled buffers are freed by the second GC
		debug.FreeOSMemory()
	}
	if d.dir, err = datadir.Open(d.opts.FS, cfg.Data); err != nil {
		return nil, err
	}
	d.closers.push(d.dir.Close)
	d.pulse.Feel(d.opts.FS, d.dir.Path())
	d.log = d.log.With("node", d.dir.Node())
	if remedy := datadir.RemedyForRoot(cfg.Data); remedy != "" {
		d.log.Warn("weedd runs as root in another user's directory; before that user starts it again, run the remedy, also for its disks", "remedy", remedy)
	}
	if warning := d.dir.CheckModes(); warning != "" {
		d.log.Warn(warning)
	}
	d.conns = front.NewLimit(d.log, o.MaxFiles)
	d.openTracer()
	if d.access, err = openAccess(cfg); err != nil {
		return nil, err
	}
	d.access.Clock = d.clock.Now
	if d.access.Warning != "" {
		d.log.Warn(d.access.Warning)
	}
	if err := d.openKeys(); err != nil {
		return nil, err
	}
	if d.certs, err = certs.Open(cfg, d.trust, d.log); err != nil {
		return nil, err
	}
	if err := d.openRoles(); err != nil {
		return nil, err
	}
	d.setLane(cfg)
	d.useTLS()
	return d, nil
}

// dialer connects to the internal ports of other nodes.
func (d *Daemon) dialer() internalnet.Dialer {
	return internalnet.Dialer{Net: d.opts.Net, Trust: d.trust, Local: d.sockets}
}

// listenLocally opens the sockets for the other nodes of this host. They only save time, so the node goes on without them.
func (d *Daemon) listenLocally() {
	var err error
	if d.sockets, err = d.port.ListenLocally(d.opts.SocketDir, d.dir.Node()); err != nil {
		d.log.Warn("this disk and the others reach one another by TCP, which is slower", "err", err)
	}
}

// nodeHandshakeTimeout is how long another node may take to begin gRPC after the handshake of TLS.
// A stop waits that long for a node that froze in between.
const nodeHandshakeTimeout = 5 * time.Second

// openRoles opens ports and parts in order of their dependencies.
func (d *Daemon) openRoles() (err error) {
	if d.cfg.Has(cluster.RoleVolume) {
		if err := d.openVolume(); err != nil {
			return err
		}
	}
	if d.port, err = internalnet.Listen(d.opts.Net, d.cfg.InternalAddr(), d.trust, d.log); err != nil {
		return fmt.Errorf("internal port: %w", err)
	}
	d.closers.push(d.port.Close)
	d.port.Limit(d.conns.AdmitNode)
	if d.opts.SocketDir != "" {
		d.listenLocally()
	}
	d.pool = internalnet.NewPool(d.dialer(), internalnet.TraceClient(d.tracer)...)
	d.closers.push(d.pool.Close)
	d.bypasses = bypass.NewPool(func(ctx context.Context, n volume.Node) (net.Conn, error) {
		return d.dialer().Dial(ctx, internalnet.ProtoBypass, n.Internal, n.ID)
	})
	d.closers.push(d.bypasses.Close)
	if d.cfg.Has(cluster.RoleMaster) {
		if err := d.listenMaster(); err != nil {
			return err
		}
	}
	if d.cfg.HasS3() {
		if err := d.listenS3(); err != nil {
			return err
		}
	}
	if err := d.openGossip(); err != nil {
		return err
	}
	if err := d.openGRPC(); err != nil {
		return err
	}
	d.rpc = grpc.NewServer(slices.Concat(internalnet.ServerOptions(), internalnet.TraceServer(d.tracer), []grpc.ServerOption{grpc.ConnectionTimeout(nodeHandshakeTimeout)})...)
	methods := doctor.Responder{State: d.doctorState, Mesh: d.mesh, Probe: d.dialer().Probe}.Methods()
	if d.opts.HostDisks != nil {
		methods = append(methods, internalnet.MethodDisks.Handler(func(context.Context, struct{}) (cluster.HostDisks, error) { return d.opts.HostDisks(), nil }))
		methods = append(methods, d.metricsMethod())
	}
	if d.master != nil {
		methods = append(methods, d.testAlertsMethod())
	}
	internalnet.RegisterNode(d.rpc, d.clock, d.history, methods...)
	d.nodes = &internalnet.Nodes{Self: d.dir.Node(), History: d.history, Members: d.mesh.Members, Conns: d.pool}
	if d.master != nil {
		if err := d.openMaster(); err != nil {
			return err
		}
	} else {
		_ = d.port.Raft().Close() // a master may have had this address, and its callers must not wait here
	}
	d.client = d.clusterClient()
	d.catchUp = d.newCatchUp()
	if d.volume != nil {
		d.startVolume(d.client)
	}
	if d.master != nil {
		d.startMaster(d.client)
	}
	if d.s3 != nil {
		d.startS3()
	}
	d.registerMetrics()
	return nil
}

// openGossip starts gossip, with the roles and the addresses of this node. The ports must be open,
// so that their real numbers are announced.
func (d *Daemon) openGossip() (err error) {
	self := cluster.Node{
		ID: d.dir.Node(), Roles: d.cfg.Roles, Version: cmp.Or(d.opts.Protocol, cluster.ProtocolVersion), ClusterID: d.dir.ClusterID(),
		Internal: d.port.Addr().String(), DataCenter: d.cfg.DataCenter, Rack: d.cfg.Rack,
		Name: d.cfg.Name, Returning: d.dir.ClusterID() != "", OnDisk: d.opts.HostDisks != nil,
	}
	if d.master != nil {
		self.MasterHTTP = d.cfg.Reach(d.cfg.Master.HTTP, portOf(d.master.listener))
		self.Expect = d.cfg.Master.Expect
		self.Floating = d.configuredFloating()
	}
	if d.s3 != nil {
		self.S3HTTP = d.cfg.Reach(d.cfg.S3.HTTP, portOf(d.s3.listener))
	}
	if d.volume != nil {
		self.VolumeHTTP = d.cfg.Reach(d.cfg.Volume.HTTP, portOf(d.volume.listener))
		self.PublicURL = d.publicURL()
	}
	d.mesh, err = gossip.Open(gossip.Options{
		Self: self, Bind: d.cfg.GossipAddr(), Key: d.key.Gossip(), Join: d.cfg.Join(),
		PeersFile: filepath.Join(d.cfg.Data, datadir.MembersFile), Log: d.log,
		Net: d.opts.Net, FS: d.opts.FS, Admit: d.conns.AdmitNode,
	})
	if err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	d.closers.push(d.mesh.Close)
	return nil
}

// publicURL returns the host:port of volume HTTP that clients should use.
func (d *Daemon) publicURL() string {
	reach := d.cfg.Reach(d.cfg.Volume.HTTP, portOf(d.volume.listener))
	if l := d.volume.public; l != nil {
		reach = d.cfg.Reach(d.cfg.Volume.Public, portOf(l))
	}
	if d.cfg.Volume.PublicURL == "" {
		return reach
	}
	if _, _, err := net.SplitHostPort(d.cfg.Volume.PublicURL); err == nil {
		return d.cfg.Volume.PublicURL
	}
	_, port, _ := net.SplitHostPort(reach)
	return net.JoinHostPort(d.cfg.Volume.PublicURL, port)
}

// Node is this node's id.
func (d *Daemon) Node() volume.NodeID { return d.dir.Node() }

// Self returns what this node announces: its addresses, with the ports really bound.
func (d *Daemon) Self() cluster.Node {
	n, _ := d.mesh.Node(d.dir.Node())
	return n
}

// ErrKilled, as the cause of the end of Run's context, skips the planned stop: nothing
// is handed over and requests are aborted. For tests.
var ErrKilled = errors.New("killed")

// Run serves until ctx ends, then stops in order and returns nil. It returns an error
// if something essential fails. Call it once, and Close after it.
func (d *Daemon) Run(ctx context.Context) error {
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	g, inner := errgroup.WithContext(inner)
	g.Go(func() error { return front.NilIfClosed(d.rpc.Serve(d.port.GRPC())) })
	changed := d.setClock(inner) // before any file is stamped or found expired
	g.Go(func() error { d.syncClock(inner, changed); return nil })
	if d.master != nil {
		g.Go(func() error { return d.master.serve(inner) })
	}
	if d.volume != nil {
		g.Go(func() error { return d.volume.run(inner, d) })
	}
	if d.s3 != nil {
		g.Go(func() error { return d.s3.serve(inner) })
	}
	if d.mayFloat() {
		g.Go(func() error { d.serveFloating(inner); return nil })
	}
	g.Go(func() error { return d.watch(inner) })
	g.Go(func() error { d.watchIdleDisks(inner); return nil })
	g.Go(func() error { d.certs.Run(inner, d.announceExpiry); return nil })
	g.Go(func() error { d.loneWrites.announce(inner, d.mesh.SetSelf); return nil })
	g.Go(func() error {
		defer cancel()
		defer d.rpc.Stop() // or Serve would never return
		err := d.awaitStop(ctx, inner)
		if err != nil && ctx.Err() == nil && d.opts.Failing != nil {
			d.opts.Failing(err)
		}
		return err
	})
	err := g.Wait()
	if ctx.Err() == nil && err == nil {
		err = errors.New("stopped unexpectedly")
	}
	return err
}

// awaitStop carries out the planned stop when ctx ends. If something essential fails first, which
// also ends inner, it returns that error instead.
func (d *Daemon) awaitStop(ctx, inner context.Context) error {
	select {
	case <-ctx.Done():
		if errors.Is(context.Cause(ctx), ErrKilled) {
			return nil
		}
		return d.stop()
	case <-inner.Done():
		return context.Cause(inner)
	case err := <-d.fatal:
		return err
	case err := <-d.mesh.Fatal():
		return err
	}
}

// Close ends at once whatever Run has left. It may be called without Run, and twice.
func (d *Daemon) Close() error {
	if d.rpc != nil {
		d.rpc.Stop()
	}
	for _, s := range d.servers() {
		_ = s.Close()
	}
	return d.closers.Close()
}

// Reasons lists why this node should get no requests. It is empty when it should.
func (d *Daemon) Reasons() (reasons []string) {
	select {
	case <-d.stopping:
		return []string{"stopping"}
	default:
	}
	if d.master != nil {
		reasons = append(reasons, d.master.Reasons()...)
	}
	if d.volume != nil {
		reasons = append(reasons, d.volume.server.Ready()...)
	}
	if d.s3 != nil && len(reasons) == 0 {
		reasons = d.s3.applier.Reasons()
	}
	return reasons
}

// fail stops the daemon because of err.
func (d *Daemon) fail(err error) {
	select {
	case d.fatal <- err:
	default: // it is already stopping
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

// announceExpiry tells the leader whether a certificate of this node expires soon.
func (d *Daemon) announceExpiry(expiring bool) {
	d.mesh.SetSelf(func(n *cluster.Node) { n.Expiring = expiring })
}

// openTracer configures tracing from the environment. If that fails, the node runs
// without it.
func (d *Daemon) openTracer() {
	var err error
	if d.tracer, err = trace.Open(d.dir.Node(), d.opts.Version, d.log); err != nil {
		d.log.Warn("tracing is off", "err", err)
	}
	ended, cancel := context.WithCancel(context.Background())
	cancel() // Close does not wait for spans to be sent
	d.closers.push(func() error { return d.tracer.Close(ended) })
}

// DoctorReasons is Reasons with the trouble of the metadata of S3. Reasons leaves that out, since the node still serves its volumes.
func (d *Daemon) DoctorReasons() []string {
	return append(d.Reasons(), doctor.MetadataReasons(d.viewMetadata(), d.dir.Node())...)
}

// doctorState returns what this node tells `weedd doctor`.
func (d *Daemon) doctorState() doctor.State {
	self := d.Self()
	s := doctor.State{
		Now: time.Now().UnixNano(), Node: string(d.dir.Node()), Release: d.opts.Version, ClusterID: d.dir.ClusterID(),
		Reasons: d.DoctorReasons(), Strangers: d.mesh.WrongKeyHosts(), Limits: doctor.OwnLimits(d.opts.Memory),
		Floating: self.Floating, Holding: self.Holding,
	}
	if d.master != nil {
		s.Removed = d.master.RemovedNodes()
		s.BadChannels = d.master.AlertFaults()
	}
	for _, r := range d.disks() {
		if trouble := r.Trouble(); trouble != "" && !r.Full { // doctor measures free space itself
			s.Disks = append(s.Disks, trouble)
		}
	}
	return s
}

// leaveCluster makes the node forget its cluster, whose masters are lost. It refuses that for a
// master with raft state, which would be admitted to the new cluster with the log of the old one.
func (d *Daemon) leaveCluster() error {
	id := d.dir.ClusterID()
	if id == "" {
		return nil
	}
	if d.master != nil && d.master.HasRaftState() {
		return fmt.Errorf("this master has the raft state of cluster %s; stop it, move the directory %q out of %s, and start it again", id, datadir.RaftDir, d.dir.Path())
	}
	if err := d.dir.LeaveCluster(); err != nil {
		return err
	}
	d.log.Warn("this node has left its cluster, whose masters were declared lost", "cluster", id)
	return nil
}
