// Package metarole runs a master's member of the metadata of S3, as the catalog says.
//
//	role.go      follow the catalog: which founding runs, and whether it is served
//	founder.go   the catalog's leader founds the store
//	runner.go    open the member of one founding, and reopen it after a failure
//	lead.go      the leader of the metadata opens the store; members.go keeps its members
//	room.go      limit the feeds to the disks, and get the room of deleted rows back
//	trash.go     store the choice of a trash; trashview.go describes the trash
//	gate.go      keep a command out of the log until all masters can decode it
//	obstacle.go  refuse requests at once that only an operator can help
//	dirs.go      the directories, one for each founding
//	recover.go   weedd recover; claim.go completes it at the next start
//	loss.go      find and report the entries that were lost because a master was rolled back
//	monitor.go   a recent state for operators; metrics.go exports it
//	peers.go     the calls between masters; state.go sums up their reports
//
// encryption.go finds which master has which key, and lets the active one outlive the metadata.
//
// No error of the metadata leaves this package other than through Client, State and the log (rule N11).
package metarole

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/clock"
	"weedd/cluster/consensus"
	"weedd/daemon/config"
	"weedd/daemon/network/internalnet"
	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/data/keyring"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metagroup"
	"weedd/volume"
	"weedd/volume/base/peercall"
	"weedd/volume/base/progress"
)

// Catalog is the masters' first raft group, as seen from this master.
type Catalog interface {
	// Catalog returns the newest catalog here, and a channel that is closed when there is a newer one.
	Catalog() (*catalog.Catalog, <-chan struct{})
	// CatchUp returns nil once this master knows what the leader has decided.
	CatchUp(ctx context.Context) error
	// Propose has a command applied. Only the leader can do it.
	Propose(ctx context.Context, cmd catalog.Command) (catalog.Result, error)
	// Leader returns the id and the internal address of the leader, if it was heard just now.
	Leader() (cluster.Node, bool)
	// Masters lists the members. Each has at least Internal and MasterHTTP.
	Masters() []cluster.Node
}

// Gossip is what the nodes announce.
type Gossip interface {
	Watch() (nodes []cluster.Node, changed <-chan struct{})
	SetSelf(change func(*cluster.Node))
}

// Options are the parts of a node that the metadata needs.
type Options struct {
	Config  config.Config
	Self    cluster.NodeID
	Catalog Catalog
	Gossip  Gossip
	Port    *internalnet.Port
	Dialer  internalnet.Dialer
	Conns   peercall.Conns
	RPC     grpc.ServiceRegistrar
	Clock   *clock.Clock
	Keys    *keyring.File
	Log     *slog.Logger
	// Issuers are this master's. May be nil.
	Issuers *issuer.Set
	// AuditTrouble says why this master's audit log drops lines. May be nil.
	AuditTrouble func() string
	// Lead is the work of the metadata's leader. It is called only while the store is open, and must
	// return when ctx ends. May be nil.
	Lead func(ctx context.Context, store string)
	// Sweep says what holds that work up. May be nil.
	Sweep func() cluster.S3Sweep
	// Delivery says what that work has met with at a target. May be nil.
	Delivery func(metadata.TargetID) cluster.S3Delivery
	// Note records a change that the configuration has made. May be nil.
	Note func(context.Context, metadata.Report)
	// NearlyFull replaces the measurement of the disk, for tests. May be nil.
	NearlyFull func() bool

	MastersOnHost int                 // see metagroup.Options
	DiskStalls    func() bool         // see consensus.Options
	LastBeat      func() time.Time    // likewise
	OwnDisks      *progress.Yardstick // likewise
}

// checkInterval is how often a leader looks for changes that nothing signals.
const checkInterval = time.Second

// catchUpRetry is the pause between the attempts of a starting master to hear from the catalog's
// leader.
const catchUpRetry = 100 * time.Millisecond

// Role is one master's part in the metadata. Safe for concurrent use.
type Role struct {
	opts     Options
	dirs     dirs
	peers    *peers
	founder  *founder
	losses   lossReporter
	scrubber *scrubber
	metrics  *metagroup.Metrics
	calls    *metagroup.PeerClient
	client   *metagroup.Client

	hold      atomic.Int64                   // limits.hold
	caughtUp  atomic.Bool                    // the catalog here has been current since the start
	runner    atomic.Pointer[runner]         // nil while no founding runs here
	latest    atomic.Pointer[cluster.ViewS3] // what monitor has found; nil before the first state
	leftovers leftovers
	steady    steadiness
	obstacles obstacles
	changed   cluster.Signal // the runner has opened or closed its member
}

// New registers the calls of other masters. It starts nothing, and touches no disk.
func New(o Options) *Role {
	r := &Role{opts: o, dirs: dirsOf(o.Config), peers: &peers{o.Conns, o.Catalog}, metrics: metagroup.NewMetrics(), calls: metagroup.NewPeerClient(o.Conns)}
	r.scrubber = &scrubber{self: o.Self, period: o.Config.Volume.Scrub, view: r.View, log: o.Log}
	r.steady.since = time.Now()
	r.founder = &founder{self: o.Self, catalog: o.Catalog, gossip: o.Gossip, peers: r.peers, log: o.Log, patience: foundingPatience}
	r.client = metagroup.NewClient(metagroup.ClientOptions{Self: o.Self, Peers: r.calls, Masters: o.Catalog.Masters, Metrics: r.metrics, Hold: r.holdLimit})
	r.losses = lossReporter{dirs: r.dirs, store: r.GateVersions(r.client), catalog: o.Catalog, log: o.Log}
	r.Reload(o.Config)
	if o.Config.HasS3() {
		r.client.Use(metagroup.State{NotOpen: errStarting})
	} else {
		r.client.Use(metagroup.State{NotOpen: errNoSection})
	}
	metagroup.Register(o.RPC, r.client.Service())
	register(o.RPC, o.Catalog, r.report)
	return r
}

// Client returns the metadata, wherever its leader is. While it is not open, its errors say why. Send commands only
// through GateVersions.
func (r *Role) Client() metadata.Store { return r.client }

// GateVersions returns a store that keeps a command out of the log until all masters can decode it.
func (r *Role) GateVersions(s metadata.Store) metadata.Store {
	return gate{Store: s, peers: r.peers, hold: r.holdLimit}
}

func (r *Role) holdLimit() time.Duration {
	return r.opts.OwnDisks.Stretch(time.Duration(r.hold.Load()))
}

// Snapshot returns this master's own rows, once they have all that was acknowledged before the
// call. The caller closes it.
func (r *Role) Snapshot(ctx context.Context) (metagroup.Snapshot, error) {
	if err := r.CheckServed(ctx); err != nil {
		return nil, err
	}
	return r.client.Snapshot(ctx)
}

// CheckServed returns an error if waiting for the metadata cannot help.
func (r *Role) CheckServed(ctx context.Context) error {
	if r.isOff() {
		return fmt.Errorf("%w: S3 is off; add the section [s3] to the configuration of every master", volume.ErrBadRequest)
	}
	return r.obstacles.check(ctx)
}

// isOff reports whether there is no store, and no master that wants one.
func (r *Role) isOff() bool {
	if cat, _ := r.opts.Catalog.Catalog(); r.opts.Config.HasS3() || cat.Metadata().Store != "" {
		return false
	}
	nodes, _ := r.opts.Gossip.Watch()
	return !slices.ContainsFunc(nodes, func(n cluster.Node) bool { return n.Alive && (n.S3HTTP != "" || n.MetadataID != "") })
}

// Reload applies limits that can change live.
func (r *Role) Reload(cfg config.Config) { r.hold.Store(int64(cfg.Limits.Hold)) }

// StoreID returns the id of the store; "" until it has been opened.
func (r *Role) StoreID() string {
	if cat, _ := r.opts.Catalog.Catalog(); cat.Metadata().Opened {
		return cat.Metadata().Store
	}
	return ""
}

// Run follows the catalog until ctx ends. It starts nothing while S3 is not in use.
func (r *Role) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { r.monitor(ctx) })
	if !r.awaitUse(ctx) || !r.catchUp(ctx) {
		return
	}
	wg.Go(func() { r.opts.Keys.Run(ctx) })
	claimer{self: r.opts.Self, dirs: r.dirs, catalog: r.opts.Catalog, peers: r.peers, log: r.opts.Log}.run(ctx)
	if r.opts.Config.HasS3() {
		wg.Go(func() { r.founder.run(ctx) })
	}
	r.follow(ctx)
}

// awaitUse waits until this master or its cluster uses S3. It reports false if ctx ends first.
func (r *Role) awaitUse(ctx context.Context) bool {
	for ctx.Err() == nil {
		cat, changed := r.opts.Catalog.Catalog()
		if r.opts.Config.HasS3() || cat.Metadata().Founding != 0 {
			return true
		}
		await(ctx, noLimit, changed, nil)
	}
	return false
}

// catchUp waits until the catalog here is current. Until then it may name a founding that a
// recovery has replaced, whose members must not meet again.
func (r *Role) catchUp(ctx context.Context) bool {
	for ctx.Err() == nil {
		_, changed := r.opts.Catalog.Catalog()
		if r.opts.Catalog.CatchUp(ctx) == nil {
			r.caughtUp.Store(true)
			return true
		}
		await(ctx, catchUpRetry, changed, nil)
	}
	return false
}

// follow runs the member of the founding that the catalog names, and tells the client whether the
// metadata is served. It looks again whenever the catalog, gossip or the member changes, until ctx ends.
func (r *Role) follow(ctx context.Context) {
	defer r.switchTo(ctx, metagroup.Founding{})
	for ctx.Err() == nil {
		member := r.changed.Wait()
		cat, decided := r.opts.Catalog.Catalog()
		nodes, moved := r.opts.Gossip.Watch()
		have := cat.Metadata()
		state := metagroup.State{Founding: metagroup.Founding{Store: have.Store, Number: have.Founding}, NotOpen: whyClosed(cat, r.opts.Catalog.Masters, nodes)}
		if have.Store == "" || errors.Is(state.NotOpen, errOvertaken) {
			state.Founding = metagroup.Founding{}
		}
		if run := r.runner.Load(); run != nil && run.founding == state.Founding {
			state.Member = run.member.Load()
		}
		r.client.Use(state)
		r.switchTo(ctx, state.Founding)
		select {
		case <-ctx.Done():
		case <-member:
		case <-decided:
		case <-moved:
		}
	}
}

// Why the metadata is not served.
var (
	errNoSection = errors.New("S3 begins once all masters have the section [s3], and this one has none")
	errStarting  = errors.New("this master has not heard from a leader of the masters since it started")
	errFounding  = errors.New("the metadata of S3 is being created; weedd status shows the progress")
	errRecovered = errors.New("the metadata of S3 is being recovered; weedd status shows the progress")
	errOvertaken = errors.New("another master has newer metadata of S3 than this one knows of; if weedd recover was run there, stop this master, " +
		"and move the directory \"raft\" out of its data directory")
)

// whyClosed says why the metadata is not served; nil if it is.
func whyClosed(cat *catalog.Catalog, masters func() []cluster.Node, nodes []cluster.Node) error {
	have := cat.Metadata()
	switch {
	case isOvertaken(cat, nodes):
		return errOvertaken
	case have.IsOpen():
		return nil
	case have.Opened:
		return errRecovered
	}
	if why := foundingWaitsFor(cat, masters(), nodes); why != "" {
		return errors.New(why)
	}
	return errFounding
}

// isOvertaken reports whether a master runs a later founding than the catalog's. Masters that return
// after a recovery can elect a leader of their old catalog, and then learn of it only from gossip.
func isOvertaken(cat *catalog.Catalog, nodes []cluster.Node) bool {
	have := cat.Metadata()
	return have.Opened && slices.ContainsFunc(nodes, func(n cluster.Node) bool {
		return n.Alive && n.ClusterID == cat.ClusterID() && n.Founding > have.Founding
	})
}

// switchTo makes f the founding that runs here: it stops the runner of any other, and starts one for
// f. The zero founding stands for none.
func (r *Role) switchTo(ctx context.Context, f metagroup.Founding) {
	last := r.runner.Load()
	if last != nil && last.founding == f {
		return
	}
	if last != nil {
		last.stop()
		r.runner.Store(nil)
	}
	if f == (metagroup.Founding{}) {
		return
	}
	next := &runner{role: r, founding: f}
	r.runner.Store(next)
	next.start(ctx)
}

// openMember opens this master's member of a founding.
func (r *Role) openMember(f metagroup.Founding, onDamage func()) (*metagroup.Member, error) {
	nodeOf := func(raftID, addr string) cluster.Node {
		nodes, _ := r.opts.Gossip.Watch()
		return findMember(nodes, f.Number, consensus.Member{RaftID: raftID, Addr: addr})
	}
	return metagroup.Open(metagroup.Options{
		Dir: r.dirs.memberDir(dirOf(f)), Founding: f, Peers: r.calls, Clock: r.opts.Clock, Metrics: r.metrics, Log: r.opts.Log, NearlyFull: r.opts.NearlyFull,
		MastersOnHost: r.opts.MastersOnHost,
		UsesVersion:   func(version uint8) bool { cat, _ := r.opts.Catalog.Catalog(); return cat.Version() >= version },
		Raft: consensus.Options{
			Advertise: r.opts.Port.Addr().String(), Listener: r.opts.Port.ListenMetadata(), Heartbeat: r.opts.Config.Master.Lease, OnDamage: onDamage,
			DiskStalls: r.opts.DiskStalls, LastBeat: r.opts.LastBeat, OwnDisks: r.opts.OwnDisks,
			MayJournal: func() bool { cat, _ := r.opts.Catalog.Catalog(); return cat.Version() >= cluster.JournalVersion },
			Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				return r.opts.Dialer.Dial(ctx, internalnet.ProtoMetadata, addr, "")
			},
			Resolve: func(raftID string) (string, bool) { n := nodeOf(raftID, ""); return n.Internal, n.Internal != "" },
			// The address must not count here: another master may have had it before, and package consensus keeps
			// the answer for as long as that member leads.
			NodeID:  func(raftID, _ string) cluster.NodeID { return nodeOf(raftID, "").ID },
			Version: func(raftID, addr string) uint8 { return max(nodeOf(raftID, addr).Version, catalog.MetadataVersion) },
			Stopped: func(raftID, addr string) bool {
				n := nodeOf(raftID, addr)
				return n.Stopping || n.Alive && n.MetadataID == ""
			},
		},
	})
}

// termOf returns the work of a member in each term in which it leads.
func (r *Role) termOf(f metagroup.Founding, m *metagroup.Member) func(context.Context, metadata.Store) {
	return func(ctx context.Context, store metadata.Store) {
		t := &term{founding: f.Number, store: r.GateVersions(store), member: m, catalog: r.opts.Catalog, peers: r.peers, work: r.opts.Lead, log: r.opts.Log,
			trash:  trashChooser{role: r, store: r.GateVersions(store)},
			roster: roster{founding: f.Number, group: m.Group(), catalog: r.opts.Catalog, gossip: r.opts.Gossip, log: r.opts.Log}}
		t.run(ctx)
	}
}

// report returns this master's report on its part in the metadata, for a master that asks.
func (r *Role) report(ctx context.Context, req reportRequest) (rep report) {
	if trouble := r.opts.AuditTrouble; trouble != nil {
		defer func() { rep.AuditTrouble = trouble() }()
	}
	if issuers := r.opts.Issuers; issuers != nil {
		defer func() { rep.SignIns = signInsOf(issuers, req) }()
	}
	keep, setsTrash := r.opts.Config.S3.Trash()
	defer func() { rep.SetsTrash, rep.TrashSeconds = setsTrash && r.opts.Config.HasS3(), wholeSeconds(keep) }()
	if req.ReadKeys {
		r.opts.Keys.Read()
	}
	keys := r.opts.Keys.Latest()
	defer func() { rep.Keys, rep.UnsavedKeys, rep.KeyFileTrouble = keys.Saved, keys.Unsaved, keys.Trouble }()
	if run := r.runner.Load(); run != nil {
		rep = run.report(ctx, req)
		rep.HalfRecovered = !rep.HasMetadata && r.dirs.isHalfRecovered()
		return rep
	}
	found, err := r.dirs.list()
	if err != nil {
		return report{Error: err.Error()}
	}
	return report{HasDirs: len(found) > 0}
}

// HandOver transfers the leadership of the metadata.
func (r *Role) HandOver(ctx context.Context) error {
	if m := r.member(); m != nil {
		return m.HandOver(ctx)
	}
	return nil
}

// FeedChanged is metadata.Bell.Changed, for the work of the leader. Without a member, nothing ever changes.
func (r *Role) FeedChanged(target string) <-chan struct{} {
	if m := r.member(); m != nil {
		return m.FeedChanged(target)
	}
	return nil
}

// member returns this master's member; nil while none is open.
func (r *Role) member() *metagroup.Member {
	if run := r.runner.Load(); run != nil {
		return run.member.Load()
	}
	return nil
}

// noLimit is the limit of an await that waits as long as it takes.
const noLimit = 0

// await waits until one of the channels is closed, ctx ends, or limit is over. A channel may be nil.
func await(ctx context.Context, limit time.Duration, a, b <-chan struct{}) {
	var over <-chan time.Time
	if limit > noLimit {
		timer := time.NewTimer(limit)
		defer timer.Stop()
		over = timer.C
	}
	select {
	case <-ctx.Done():
	case <-over:
	case <-a:
	case <-b:
	}
}
