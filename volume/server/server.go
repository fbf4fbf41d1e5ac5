// Package server is the volume role of a daemon. It serves the copies on this node,
// reports them to the leading master, and carries out its orders.
//
// The masters decide which nodes hold a volume and which is the primary, and record that in
// entries. An entry arrives as an order, in a master's response, or over a primary's stream.
// Each copy's replica.Replica follows the newest entry. A copy that the orders do not mention
// is never deleted; volume/DESIGN.md says what is deleted, and when (rules R6 and R14).
//
// New starts serving requests, Run keeps up the heartbeat, HandOver hands volumes over
// before a planned stop, and Close ends the rest. The caller opens and closes the store.
package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/volume"
	"weedd/volume/lazy"
	"weedd/volume/needle"
	"weedd/volume/progress"
	"weedd/volume/replica"
	"weedd/volume/store"
	"weedd/volume/trace"
)

// Store is the part of *store.Store that this package uses.
type Store interface {
	Create(id volume.ID, spec volume.Spec, copy volume.CopyID) (*store.Volume, error)
	// CreateCoded makes a copy from shards on other nodes, completely or not at all.
	CreateCoded(ctx context.Context, id volume.ID, spec volume.Spec, copy volume.CopyID, seed store.Seed, keep uint32, from store.Source, beside bool) (*store.Volume, error)
	Volume(id volume.ID) (*store.Volume, error) // volume.ErrNoVolume
	Volumes() []*store.Volume
	// CreateBeside makes a second copy of a volume on this node, in another directory.
	// Beside lists the copies that are not served. Serve switches to one of them.
	CreateBeside(id volume.ID, spec volume.Spec, copy volume.CopyID) (*store.Volume, error)
	Beside() []*store.Volume
	Serve(id volume.ID, copy volume.CopyID) bool
	// Replicate records the replication of the volume in the files of that copy.
	Replicate(id volume.ID, copy volume.CopyID, p volume.Placement) error
	Aside() []volume.SetAside
	Disks() []volume.DiskReport
	// Avoid names the directories that get no new copies.
	Avoid(dirs []string)
	// Watch checks the directories until ctx ends, and calls changed when something has
	// changed. found are the volumes of a directory that has just appeared.
	Watch(ctx context.Context, changed func(found []*store.Volume))
	// Here lists the copies of a volume whose files are in the way of a new copy, and
	// reports whether foreign files are.
	Here(id volume.ID) (ours []volume.CopyID, foreign bool)
	// Remove deletes the files of that copy, SetAsideCopy renames them. Both refuse if the
	// copy here has another id.
	Remove(id volume.ID, copy volume.CopyID) error
	SetAsideCopy(id volume.ID, copy volume.CopyID, why string) error
	// SetAsideLeft is SetAsideCopy for SeaweedFS's files, with a list of what only they have.
	SetAsideLeft(id volume.ID, why string, only []store.SurveyRow) error
	// Thawed lists the frozen copies whose disks can be written again. Reopen replaces one.
	Thawed() []*store.Volume
	Reopen(*store.Volume) (*store.Volume, error)
	// Revive replaces a failed copy by one that can be written again.
	Revive(*store.Volume) (*store.Volume, error)
	// Bad delivers the damaged blocks of shards that reads have found.
	Bad() <-chan store.BadPlace
	// Adopt turns a foreign volume into a copy of ours.
	Adopt(ctx context.Context, id volume.ID, a store.Adoption) (*store.Volume, error)
}

// Master is how a volume server talks to the masters. All calls find the leader,
// or wait for one, within ctx.
type Master interface {
	// Beat holds one stream to the leader until it breaks or ctx ends.
	Beat(ctx context.Context, reports <-chan volume.Report, obey func(volume.Orders)) error
	// Ask returns the entry now in effect, also along with volume.ErrStale.
	Ask(ctx context.Context, ask volume.Ask) (volume.Entry, error)
	// Locate asks the masters for a volume's entry and the nodes of its holders. It returns
	// an entry newer than version past if any of them has one.
	Locate(ctx context.Context, id volume.ID, past uint64) (volume.Entry, []volume.Node, error)
}

// Peers knows the addresses of other nodes, by gossip.
type Peers interface {
	Node(id volume.NodeID) (volume.Node, bool)
	Alive(id volume.NodeID) bool // as far as it knows
}

// Remote calls other volume servers. If Put or DeleteMany fails, nothing was done, unless
// the error is volume.ErrOutcomeUnknown. For the argument after see replica.Replica.
type Remote interface {
	Put(ctx context.Context, node volume.Node, id volume.FileID, n *needle.Needle, createOnly bool, after volume.Epoch) (volume.PutResult, error)
	// DeleteMany returns the outcomes in the order of d. An error is that of all files. An
	// error that is worth a retry may also be that of a single file.
	DeleteMany(ctx context.Context, node volume.Node, d volume.Deletions) ([]volume.Deleted, error)
	Confirm(ctx context.Context, node volume.Node, id volume.ID, epoch volume.Epoch, from volume.Holder) (committed int64, err error)
	Verify(ctx context.Context, node volume.Node, id volume.ID, copy volume.CopyID, at int64) (Verification, error)
	// Fetch reads one whole record of a copy, see FetchHere.
	Fetch(ctx context.Context, node volume.Node, id volume.ID, p Piece) ([]byte, error)
	Dial(ctx context.Context, node volume.Node) (replica.Link, error)
	// Survey and Record read the foreign copy of a volume that has this print. With print 0,
	// Survey reads our own copy.
	Survey(ctx context.Context, node volume.Node, id volume.ID, print uint64) ([]store.SurveyRow, error)
	Record(ctx context.Context, node volume.Node, id volume.ID, print uint64, row store.SurveyRow) ([]byte, error)
	// Coded asks another holder of an erasure-coded volume, see CodedHere.
	Coded(ctx context.Context, node volume.Node, ask CodedAsk) (CodedAnswer, error)
	// Part asks another holder of a volume whose beginning is in shards, see PartHere.
	Part(ctx context.Context, node volume.Node, ask PartAsk) (PartAnswer, error)
}

// Verification is the progress of a copy, with the CRC-32C of its .dat from 0 to At.
type Verification struct {
	Epoch      volume.Epoch `json:"epoch"` // the newest that it made durable
	Generation uint32       `json:"generation"`
	Committed  int64        `json:"committed"`
	Size       int64        `json:"size,omitempty"` // of its log, pending records included; 0: an older build, which does not say
	At         int64        `json:"at"`
	Checksum   uint32       `json:"checksum"`
	Shards     uint32       `json:"shards,omitempty"` // a bit for each shard that it has
	Shed       bool         `json:"shed,omitempty"`   // it has the beginning only in shards, and not whole

	Former []store.Prefix `json:"former,omitempty"` // see store.FormerPrefixes
}

// Status lists what this node has, sorted by volume.
type Status struct {
	Disks  []volume.DiskReport
	Copies []volume.CopyReport
}

// Options configure a Server. The field comments say what a zero duration means.
type Options struct {
	Node   volume.NodeID
	Store  Store
	Ledger *store.Ledger // of this node; the Store has the same
	Master Master
	Peers  Peers
	Remote Remote
	// Elsewhere lets Store read shards on other nodes; nil if there are none.
	Elsewhere *Elsewhere
	// ClusterID is the cluster that the data directory belongs to, "" for none yet.
	// SetClusterID records it durably. Orders of another cluster are refused.
	ClusterID    func() string
	SetClusterID func(string) error
	LeaveCluster func() error // makes ClusterID "" again, see volume.Orders.Replaces
	Logger       *slog.Logger
	Tracer       *trace.Tracer    // nil: no traces
	Now          func() time.Time // the masters' time, by which files are stamped and expire
	HostNow      func() time.Time // this host's clock, for reports; nil: Now
	Run          uint64           // differs for every run of the process
	Version      string           // of the program, for display

	Hold     time.Duration // how long a request is held for a primary; 0 is 10 s
	Beat     time.Duration // between reports of sizes; 0 is 1 s
	SlowSync time.Duration // see replica.Options
	Scrub    time.Duration // each volume is scrubbed once in this time; 0: only on request
	Repair   int64         // bytes a second, in all, sent to copies on other nodes that catch up; 0: no limit
}

// Server is the volume role. Safe for concurrent use.
type Server struct {
	opts    Options
	log     *slog.Logger
	metrics *metrics
	ctx     context.Context // ends at Close
	cancel  context.CancelFunc
	patient context.Context // ends at GiveUp, or at Close
	giveUp  context.CancelFunc
	routes  routes
	scrubs  *scrubs
	codings *codings
	merger  *merger
	slow    slowNodes
	pace    replica.Pace // of repairs
	hold    atomic.Int64 // Options.Hold, in nanoseconds
	waiting atomic.Int64 // see Waiting

	changed     chan struct{} // a signal: some report may have changed
	beatAnew    chan struct{} // a signal: there are copies here that the leader's orders did not consider
	dropNow     chan struct{} // a signal: there are drops to carry out
	adoptNow    chan struct{} // a signal: there are volumes to adopt
	handOverNow chan struct{} // a signal: a primary here may have to hand over

	replicationNow chan struct{} // a signal: entries have come
	surveying      chan struct{} // holds a token while a survey runs for another node
	told           chan struct{} // closed after the first full orders of a leader
	telling        sync.Once     // closes told
	began          time.Time

	work   sync.WaitGroup // background goroutines; they are only started under mu, and not after closed is set
	making chan struct{}  // holds a token for each copy that is being made

	// No method that locks a copy may be called with mu held: copies call touch with their
	// own lock held.
	mu       sync.Mutex
	copies   map[volume.ID]*replica.Replica // foreign volumes have none
	next     map[volume.ID]successor        // of volumes that move to another directory
	dirty    map[volume.ID]bool             // to be reported
	gone     []volume.ID                    // to be reported
	disks    bool                           // the disks are to be reported
	lost     map[volume.ID]volume.CopyReport
	joins    map[volume.ID]*joining
	drops    map[volume.ID]pendingDrop // ordered and not carried out
	adopting map[volume.ID]*adoption   // ordered and not carried out
	underWay map[volume.ID]bool        // adoptions that are being carried out
	kept     map[volume.ID]*keeping
	closed   bool
	taken    map[volume.ID]bool         // foreign volumes whose number the cluster uses for a volume of its own
	draining volume.DrainOrder          // which part of this node is being drained
	yields   map[volume.ID]volume.Epoch // volumes to hand over, and the epoch in which the masters asked for that
	beating  bool                       // the leader has answered at least once
	knows    uint64                     // see volume.Report
	stopping bool
	foreign  string // the cluster whose orders were refused last
}

// New starts the copies of all volumes in the store that are ours. They take no
// writes before an entry is known. Close must be called.
func New(o Options) *Server {
	if o.Beat == 0 {
		o.Beat = time.Second
	}
	if o.HostNow == nil {
		o.HostNow = o.Now
	}
	s := &Server{
		opts: o, log: o.Logger, changed: make(chan struct{}, 1), beatAnew: make(chan struct{}, 1), dropNow: make(chan struct{}, 1),
		copies: map[volume.ID]*replica.Replica{}, next: map[volume.ID]successor{}, dirty: map[volume.ID]bool{}, lost: map[volume.ID]volume.CopyReport{}, joins: map[volume.ID]*joining{},
		drops: map[volume.ID]pendingDrop{}, adopting: map[volume.ID]*adoption{}, taken: map[volume.ID]bool{},
		underWay: map[volume.ID]bool{}, kept: map[volume.ID]*keeping{}, making: make(chan struct{}, makers),
		adoptNow: make(chan struct{}, 1), handOverNow: make(chan struct{}, 1), yields: map[volume.ID]volume.Epoch{}, surveying: make(chan struct{}, 1), scrubs: newScrubs(), codings: newCodings(),
		told: make(chan struct{}), replicationNow: make(chan struct{}, 1), began: time.Now(),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.patient, s.giveUp = context.WithCancel(s.ctx)
	s.metrics, s.merger = newMetrics(s), newMerger(s)
	s.SetRepair(o.Repair)
	s.SetHold(cmp.Or(o.Hold, 10*time.Second))
	for _, v := range o.Store.Volumes() {
		if foreign(v) {
			s.log.Info("volume is foreign (not adopted by weedd): served for reads only", "volume", v.ID())
			continue
		}
		s.copies[v.ID()] = s.open(v)
	}
	if o.Elsewhere != nil {
		o.Elsewhere.server.Store(s)
	}
	return s
}

// SetRepair changes Options.Repair.
func (s *Server) SetRepair(rate int64) { s.pace.Set(rate) }

// SetHold changes Options.Hold, for requests to come.
func (s *Server) SetHold(d time.Duration) { s.hold.Store(int64(d)) }

// deadline limits how long a request waits: by Options.Hold, counted from when it first has
// to wait or last made progress, and by GiveUp.
func (s *Server) deadline(ctx context.Context) (context.Context, context.CancelFunc) {
	return lazy.Context(ctx, func(ctx context.Context) (context.Context, context.CancelFunc) {
		ctx, cancel := progress.Limit(ctx, time.Duration(s.hold.Load()))
		done := context.AfterFunc(s.patient, cancel)
		return ctx, func() { done(); cancel() }
	})
}

// Waiting returns how many requests wait for a primary of their volume, or for a master
// that says where it is.
func (s *Server) Waiting() int64 { return s.waiting.Load() }

// GiveUp ends all waiting for volumes, now and later. It is for a stop while no master
// leads: then waiting does not help.
func (s *Server) GiveUp() { s.giveUp() }

// open starts the runtime of one copy.
func (s *Server) open(v *store.Volume) (r *replica.Replica) {
	id := v.ID()
	r = replica.New(replica.Options{
		Self: volume.Holder{Node: s.opts.Node, Copy: v.CopyID()}, Volume: id, Log: v,
		Hangs: func() bool { return v.Reach().Fenced != nil },
		Dial: func(ctx context.Context, node volume.NodeID) (replica.Link, error) {
			if node == s.opts.Node {
				return s.dialHere(id)
			}
			n, err := s.node(ctx, id, node)
			if err != nil {
				return nil, err
			}
			return s.opts.Remote.Dial(ctx, n)
		},
		Ask: s.askFor(v),
		Confirm: func(ctx context.Context, node volume.NodeID, id volume.ID, epoch volume.Epoch, from volume.Holder) (int64, error) {
			n, err := s.node(ctx, id, node)
			if err != nil {
				return 0, err
			}
			return s.opts.Remote.Confirm(ctx, n, id, epoch, from)
		},
		Repair:    s.fetch,
		Compacted: s.metrics.compacted,
		Changed:   func() { s.touch(id); s.mendSoon(); s.learned(r); s.merger.notice(r); s.codings.soon() },
		SlowSync:  s.opts.SlowSync, Pace: &s.pace, Tracer: s.opts.Tracer, Logger: s.log, Now: s.opts.Now,
	})
	return r
}

// node finds the addresses of another holder of a volume.
func (s *Server) node(ctx context.Context, id volume.ID, node volume.NodeID) (volume.Node, error) {
	if n, ok := s.opts.Peers.Node(node); ok {
		return n, nil
	}
	known, err := s.locate(ctx, id, false)
	if i := slices.IndexFunc(known.nodes, func(n volume.Node) bool { return n.ID == node && n.Internal != "" }); i >= 0 {
		return known.nodes[i], nil
	}
	if err == nil {
		err = errors.New("its address is unknown")
	}
	return volume.Node{}, fmt.Errorf("%w: find node %s: %w", volume.ErrUnavailable, node, err)
}

// copy returns the runtime of a volume, nil without one.
func (s *Server) copy(id volume.ID) *replica.Replica {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.copies[id]
}

// touch notes that a copy has something to report. It is called with the copy's lock held,
// so it must not call the copy.
func (s *Server) touch(id volume.ID) {
	s.mu.Lock()
	s.dirty[id] = true
	s.mu.Unlock()
	s.wake()
}

func (s *Server) wake() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// Ready returns the reasons why this node should get no requests; none when it should.
func (s *Server) Ready() (reasons []string) {
	disks := s.opts.Store.Disks() // it may wait for a disk
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		reasons = append(reasons, "the volume server is stopping")
	}
	if !s.beating {
		reasons = append(reasons, "no leading master has answered yet")
	}
	if s.foreign != "" {
		reasons = append(reasons, fmt.Sprintf("the masters belong to cluster %s, but the data belongs to cluster %s", s.foreign, s.opts.ClusterID()))
	}
	usable := func(d volume.DiskReport) bool { return (d.Fenced == "" || d.Full) && !d.Missing } // a full disk is read
	if !slices.ContainsFunc(disks, usable) {
		reasons = append(reasons, "no disk can be used")
	}
	return reasons
}

func (s *Server) isStopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopping
}

// handOvers is how many volumes are handed over at once. The masters decide together what
// arrives together, in about the time of one decision.
const handOvers = 256

// HandOver prepares a planned stop, for as long as ctx allows. Ready reports the stop from
// now on, and every volume whose primary is here is handed over if another copy is in sync.
// Requests are still answered. Run must go on, so that the leader hears of it.
func (s *Server) HandOver(ctx context.Context) error {
	s.mu.Lock()
	s.stopping = true
	copies := s.allLocked()
	next := s.nextLocked()
	s.mu.Unlock()
	var g errgroup.Group
	g.SetLimit(handOvers)
	errs := make([]error, len(copies))
	for i, r := range copies {
		if e := r.Entry(); e.Primary != s.opts.Node || len(e.InSync) < 2 {
			continue // a volume that cannot be handed over takes writes to the end
		}
		g.Go(func() error {
			errs[i] = r.Yield(ctx)
			return nil
		})
	}
	g.Wait() // the errors are in errs: one volume that stays must not hide the others
	for _, r := range append(copies, next...) {
		r.Leave()
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("hand volumes over: %w", err)
	}
	return nil
}

func (s *Server) allLocked() []*replica.Replica {
	all := make([]*replica.Replica, 0, len(s.copies))
	for _, r := range s.copies {
		all = append(all, r)
	}
	return all
}

func (s *Server) nextLocked() (all []*replica.Replica) {
	for _, next := range s.next {
		if next.copy != nil {
			all = append(all, next.copy)
		}
	}
	return all
}

// Close ends all copies and the requests that wait for them. Run must have returned. The
// store stays open. If a disk hangs, Close gives up after a few seconds and returns
// volume.ErrUnavailable. It may be called twice.
func (s *Server) Close() error {
	s.mu.Lock()
	s.stopping, s.closed = true, true
	copies := append(s.allLocked(), s.nextLocked()...)
	s.mu.Unlock()
	s.cancel()
	closers := []func() error{func() error { s.work.Wait(); return nil }}
	for _, r := range copies {
		closers = append(closers, r.Close)
	}
	if err := closeAll(closers); err != nil {
		return fmt.Errorf("close the copies: %w", err)
	}
	return nil
}
