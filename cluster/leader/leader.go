// Package leader does the work of the leading master. It watches the catalog, gossip and
// the reports of the volume servers, asks package placement what should change, and
// proposes that. It handles the requests of copies (to change the primary or the copies in
// sync), hands out blocks of keys, creates volumes, and pushes orders to the volume
// servers.
//
// It decides nothing by itself: every decision is a command that catalog.Apply accepts or
// refuses. A Leader does nothing until Run is called. Each call of Run lasts for one term;
// between terms every method returns volume.ErrNotLeader. All methods are safe for
// concurrent use.
package leader

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/history"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/base/progress"
)

// GrowRequest asks for new volumes.
type GrowRequest = placement.GrowRequest

// Log replicates the catalog.
type Log interface {
	// Propose returns once cmd is applied here. Unless this node leads it fails
	// with a *cluster.NotLeaderError, and with volume.ErrOutcomeUnknown when
	// leadership was lost meanwhile.
	Propose(ctx context.Context, cmd catalog.Command) (catalog.Result, error)
	// Allows returns nil if commands of this version (see Command.Version) may be
	// proposed now, else a *cluster.UpgradeError, as Propose does.
	Allows(version uint8) error
	// Catalog returns the newest catalog applied here. The channel is closed when there is
	// a newer one.
	Catalog() (cat *catalog.Catalog, changed <-chan struct{})
	// Applied returns the number of the last command applied here. Catalog, called after
	// it, includes that command.
	Applied() uint64
}

// Gossip reports which nodes exist and are alive. It is only a hint.
type Gossip interface {
	// Watch returns all known members. The channel is closed when that changes.
	Watch() (members []cluster.Node, changed <-chan struct{})
}

// Options configure a Leader. All interfaces and functions are required.
type Options struct {
	Self   volume.NodeID
	Log    Log
	Gossip Gossip
	// Probe dials the internal port of a node. The error syscall.ECONNREFUSED means that nobody
	// listens there: the process is gone. Any other error counts as a probe without a response.
	Probe func(ctx context.Context, node cluster.Node) error
	// ConfirmLeadership returns nil once it is certain that this node still led after the call began.
	ConfirmLeadership func(ctx context.Context) error
	// LastLedAt returns the last time at which this node certainly led.
	LastLedAt func() time.Time
	// NotifyMasters returns once the other masters in sight, except those on the nodes in but, have
	// applied the command with the number decided, or when ctx ends. It returns those that
	// have not confirmed that.
	NotifyMasters func(ctx context.Context, decided uint64, but []volume.NodeID) (away []string)
	// Masters fills in that part of View, and raft's term.
	Masters func() (masters []cluster.ViewMaster, term uint64)
	// WrongKeyHosts lists the hosts that this node hears with another cluster key.
	WrongKeyHosts func() []string
	// AdmitsAnyNode says that the store has S3 alone, and no cluster key.
	AdmitsAnyNode bool
	// Remove takes a master out of the group.
	Remove func(ctx context.Context, master string) error
	// Foreign returns the volume servers that are known to have foreign volumes, whether
	// gossip has met them yet or not.
	Foreign func() []volume.NodeID
	// Remembered returns what this master remembers of a node, also from before its own start; the
	// zero Node for nothing.
	Remembered func(volume.NodeID) cluster.Node
	// Successor is topology.Settings.Successor.
	Successor func(volume.NodeID) volume.NodeID
	Placement placement.Settings
	// OwnDisks stretches the wait for new copies, whose disks are presumably as slow. May be nil.
	OwnDisks *progress.Yardstick
	// DefaultReplication is for uploads that name none. It also replaces that of a restored volume if the
	// nodes cannot meet it.
	DefaultReplication volume.Placement
	// WhyBalancePaused says why volumes must not move automatically to emptier disks now; "" if
	// they may.
	WhyBalancePaused func() string
	// GarbageThreshold is the share of a volume's bytes, from 0 to 1, that replaced and
	// deleted files may take before the volume is compacted; 0 is never.
	GarbageThreshold float64
	// GarbageMayWait lets large volumes exceed that share while the disks have room to spare.
	GarbageMayWait bool
	// Coding returns which volumes go into shards automatically. The result may change.
	Coding func() placement.CodeSettings
	// Collections is the maximum number of collections. A tenth of that may be created in
	// one minute. 0 is no limit.
	Collections int
	// Backup fills in that part of View.
	Backup func() *cluster.ViewBackup
	// AlertProblems returns the problems of the channels to the owner. It may be nil.
	AlertProblems func() []cluster.ViewProblem
	// Forecast says how fast the store fills, and must not wait. It may be nil.
	Forecast func() history.Forecast
	// S3 fills in that part of View, and must not wait.
	S3 func() *cluster.ViewS3
	// Disks fills in that part of View, and must not wait.
	Disks func() *cluster.HostDisks
	// DataToName is for cluster.View.NameData.
	DataToName string
	// IsVacant reports whether a volume has no file, or only garbage of S3.
	IsVacant func(context.Context, volume.Entry) (bool, error)
	// Warmup is how long after an election a volume server that gossip has not
	// met has to appear before it can count as down; default 1.5 s.
	Warmup time.Duration
	// Now returns the time that the masters' clocks agree on. The leader's own clock serves only to measure
	// durations.
	Now    func() time.Time
	Logger *slog.Logger
}

// Leader does the leader's work while Run runs.
type Leader struct {
	opt  Options
	term atomic.Pointer[term] // nil while not leading; it may not be ready yet, see readyTerm
}

// New makes a Leader that does not lead yet.
func New(opt Options) *Leader {
	opt.Placement = opt.Placement.WithDefaults()
	opt.Warmup = cmp.Or(opt.Warmup, 1500*time.Millisecond)
	if opt.AlertProblems == nil {
		opt.AlertProblems = func() []cluster.ViewProblem { return nil }
	}
	return &Leader{opt: opt}
}

// Run leads until ctx ends. Nothing of the term goes on after it has returned.
func (l *Leader) Run(ctx context.Context) {
	t := newTerm(ctx, &l.opt)
	l.term.Store(t)
	defer l.term.Store(nil)
	t.run()
}

// readyTerm returns the state of this node's present term as the leader. A new leader may lack its predecessor's last
// decisions, so it first waits until those are applied.
func (l *Leader) readyTerm(ctx context.Context) (*term, error) {
	t := l.term.Load()
	if t == nil {
		return nil, &cluster.NotLeaderError{}
	}
	select {
	case <-t.ready:
		return t, nil
	case <-t.ctx.Done():
		return nil, &cluster.NotLeaderError{}
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: the leader has just been elected: %w", volume.ErrUnavailable, ctx.Err())
	}
}

// ReserveKeys reserves a block of count keys (rule R1).
func (l *Leader) ReserveKeys(ctx context.Context, count uint64) (catalog.Block, error) {
	t, err := l.readyTerm(ctx)
	if err != nil {
		return catalog.Block{}, err
	}
	if err := t.awaitFirstReports(ctx); err != nil {
		return catalog.Block{}, err
	}
	return t.keys.grant(ctx, count)
}

// Decided returns the number of the last command applied here, and how long ago this master certainly led. A
// master that has applied that command knows everything that was decided up to that moment.
func (l *Leader) Decided(ctx context.Context) (decided uint64, ago time.Duration, err error) {
	t, err := l.readyTerm(ctx)
	if err != nil {
		return 0, 0, err
	}
	ago = time.Since(t.opt.LastLedAt())
	return t.opt.Log.Applied(), ago, nil
}

// DeleteCollection permanently deletes all volumes of a collection. The error is
// volume.ErrNotFound if there are none. away names the nodes that may not know of it yet,
// see propagateDecisions. The files are deleted when the volume servers carry out the order.
func (l *Leader) DeleteCollection(ctx context.Context, name string) (away []string, err error) {
	t, err := l.readyTerm(ctx)
	if err != nil {
		return nil, err
	}
	ids, err := t.deleteVolumesOf(ctx, name)
	if err != nil {
		return nil, err
	}
	cat, _ := t.opt.Log.Catalog()
	isOfThis := func(r catalog.Replication) bool { return r.Collection == name }
	if slices.ContainsFunc(cat.Replications(), isOfThis) { // a later collection of that name starts afresh
		if _, err := t.proposeReplication(ctx, catalog.Replicate{Collection: name, Undo: true}); err != nil {
			return nil, fmt.Errorf("delete collection %q: %w", name, err)
		}
	}
	away = t.propagateDecisions(ctx)
	t.log.Info("collection deleted", "collection", name, "volumes", len(ids), "away", away)
	return away, nil
}

// Nodes returns the part of View about volume servers.
func (l *Leader) Nodes() ([]cluster.ViewNode, error) {
	v, err := l.viewWith(func(t *term) cluster.View { return cluster.View{Nodes: t.topo.Nodes(time.Now())} })
	return v.Nodes, err
}

// begunTerm is readyTerm for callers that do not wait. It returns nil unless the term has begun: until then the
// catalog may be outdated, and no volume server is known.
func (l *Leader) begunTerm() *term {
	t := l.term.Load()
	if t == nil {
		return nil
	}
	select {
	case <-t.ready:
		return t
	default:
		return nil
	}
}

// viewWith returns a view of the present term. Before that has begun, the election counts as not over, so
// that the caller asks again.
func (l *Leader) viewWith(view func(*term) cluster.View) (cluster.View, error) {
	t := l.begunTerm()
	if t == nil {
		return cluster.View{}, &cluster.NotLeaderError{}
	}
	return view(t), nil
}
