// Package master implements what every master does from memory: leader or not, it assigns file
// ids, looks up volumes, and accepts uploads. File ids come from its own blocks of keys, and
// volumes from the catalog. So none of this waits for a leader, or costs a write to the raft
// log. Requests for what only the leader can provide (another block, more volumes) are sent to
// it, and held for a limited time while there is none.
//
// The methods of a Master are safe for concurrent use.
package master

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/needle"
)

// Log provides the decisions, as far as this master knows them.
type Log interface {
	// Catalog returns the newest catalog applied here. The channel is closed when there is a newer
	// one.
	Catalog() (cat *catalog.Catalog, changed <-chan struct{})
}

// Gossip lists the members of the cluster. The list is only a hint for choosing volumes.
type Gossip interface {
	// Watch returns all known members. The channel is closed when they change.
	Watch() (members []cluster.Node, changed <-chan struct{})
}

// Leader calls the leading master, wherever it is. While there is none, calls wait as long as
// their context allows.
type Leader interface {
	ReserveKeys(ctx context.Context, count uint64) (catalog.Block, error)
	Grow(ctx context.Context, req placement.GrowRequest) ([]*volume.Entry, error)
	DeleteCollection(ctx context.Context, name string) (away []string, err error)
	Compact(ctx context.Context, what cluster.Compact) error
	Operate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error)
	Memo(ctx context.Context, m cluster.MemoryRequest) (cluster.MemoryResponse, error)
	View(ctx context.Context) (cluster.View, error)
	// Summary is View with the totals of all volumes, and a list of those that q selects.
	Summary(ctx context.Context, q cluster.ViewQuery) (cluster.View, error)
	// Outline is View without volumes, work and problems.
	Outline(ctx context.Context) (cluster.View, error)
	// Entry returns the leader's entry of a volume; volume.ErrNoVolume if there is none.
	Entry(ctx context.Context, id volume.ID) (volume.Entry, error)
}

// Volumes calls volume servers.
type Volumes interface {
	// Put stores n on the primary node. Errors of unknown kinds become volume.ErrUnavailable if
	// certainly nothing was done, else volume.ErrOutcomeUnknown.
	Put(ctx context.Context, node volume.Node, id volume.FileID, n *needle.Needle, createOnly bool) (volume.PutResult, error)
	Delete(ctx context.Context, node volume.Node, id volume.FileID) (size int64, err error)
	// Has returns nil if the copy on node has the file. It returns volume.ErrNotFound or
	// volume.ErrNoVolume if the node is certain that there is none.
	Has(ctx context.Context, node volume.Node, id volume.FileID) error
}

// Options configure a Master. All are needed except those with defaults.
type Options struct {
	Log     Log
	Gossip  Gossip
	Leader  Leader
	Volumes Volumes
	Self    volume.NodeID // may also be a volume server
	Logger  *slog.Logger
	// Decisions keeps this master from using old decisions. If nil, it uses what it has.
	Decisions Decisions
	// Hold is how long a request may wait for what it needs; 10 s by default.
	Hold time.Duration
	// Attempt is how long one write of Submit to a volume server may make no progress; 2.5 s by
	// default, which is more than a volume needs to drop a dead copy.
	Attempt time.Duration
	// Now is the masters' time; time.Now by default.
	Now func() time.Time
	// OnLoneWrite is called for each Submit that succeeds with one copy, where the replication asks for more. May be nil.
	OnLoneWrite func()
	// DiskHangs reports whether a node's disk is known to hang, which gossip may not have told yet. May be nil.
	DiskHangs func(volume.NodeID) bool
	// OwnDisks stretches Hold. May be nil.
	OwnDisks *progress.Yardstick
	// AddToTally calls Master.AddToTally at the leader. It may be nil, and needs Decisions.
	AddToTally func(ctx context.Context, counts Tally) (Tally, error)
	// Pace asks the leader how fast this master may take uploads. It may be nil.
	Pace func(ctx context.Context, req cluster.PaceRequest) (cluster.Pace, error)
}

// Master assigns file ids and accepts uploads.
type Master struct {
	opt       Options
	hold      atomic.Int64 // Options.Hold, in ns; can change at any time
	waiting   atomic.Int64 // see Waiting
	needsTwo  atomic.Bool  // see RequireTwoCopies
	keys      keyAllocator
	blobKeys  keyAllocator // for reserved collections
	freshness *freshness
	foreign   foreignCache
	streaks   streaks
	tally     tallyKeeper
	pacer     pacer
	choice    atomic.Pointer[choices] // the newest state of catalog and gossip

	choosing sync.Mutex // held while choice is recomputed

	placing sync.Mutex
	placed  *choices // what places was made from
	places  Places

	mu            sync.Mutex
	growing       map[growKey]*growRun
	refusals      map[growKey]refusal         // of requests for two copies
	lastGrowError string                      // why growth failed last; "" after a success
	avoid         map[volume.NodeID]time.Time // primaries that failed us, and until when to avoid them

	ctx    context.Context // of background work
	cancel context.CancelCauseFunc

	life   sync.Mutex
	closed bool
	work   sync.WaitGroup // grows only while life is held and closed is false
}

// New makes a Master.
func New(opt Options) *Master {
	opt.Hold = cmp.Or(opt.Hold, 10*time.Second)
	opt.Attempt = cmp.Or(opt.Attempt, 2500*time.Millisecond)
	if opt.Now == nil {
		opt.Now = time.Now
	}
	m := &Master{opt: opt, freshness: newFreshness(), growing: map[growKey]*growRun{}, refusals: map[growKey]refusal{}, avoid: map[volume.NodeID]time.Time{}}
	m.ctx, m.cancel = context.WithCancelCause(context.Background())
	m.SetHold(opt.Hold)
	m.tally.known, m.tally.untold = Tally{}, Tally{}
	floor := func() volume.Key { return m.choices().cat.KeyFloor() }
	m.keys = keyAllocator{fetch: opt.Leader.ReserveKeys, start: m.start, floor: floor, now: opt.Now, disks: opt.OwnDisks}
	m.blobKeys = keyAllocator{fetch: opt.Leader.ReserveKeys, start: m.start, floor: floor, now: opt.Now, disks: opt.OwnDisks, maxAge: blobKeysLast}
	if opt.Decisions != nil {
		m.start(m.runSync)
	}
	return m
}

// SetHold changes Options.Hold.
func (m *Master) SetHold(d time.Duration) { m.hold.Store(int64(d)) }

// withHoldLimit limits a request to Options.Hold without progress, and to the lifetime of m. The timer and the
// contexts are set up lazily, because most requests never wait.
func (m *Master) withHoldLimit(ctx context.Context) (context.Context, context.CancelFunc) {
	return progress.LazyContext(ctx, func(ctx context.Context) (context.Context, context.CancelFunc) {
		ctx, cancelCause := context.WithCancelCause(ctx)
		stop := context.AfterFunc(m.ctx, func() { cancelCause(context.Cause(m.ctx)) })
		ctx, cancel := progress.LimitBy(ctx, m.opt.OwnDisks, time.Duration(m.hold.Load()))
		return ctx, func() {
			stop()
			cancel()
			cancelCause(nil)
		}
	})
}

// Close ends background work and waiting requests. Closing twice is fine.
func (m *Master) Close() error {
	m.life.Lock()
	m.closed = true
	m.life.Unlock()
	m.cancel(fmt.Errorf("%w: this master is shutting down", volume.ErrClosed))
	m.work.Wait()
	return nil
}

// Waiting returns how many requests wait for a writable volume, or for a leader to make one.
func (m *Master) Waiting() int64 { return m.waiting.Load() }

// start runs f in the background; its context ends at Close. After Close it does nothing, so
// callers that wait for f must watch m.ctx, too.
func (m *Master) start(f func(ctx context.Context)) {
	m.life.Lock()
	defer m.life.Unlock()
	if !m.closed {
		m.work.Go(func() { f(m.ctx) })
	}
}

// Compact has volumes compacted, and returns when that is done, however long it takes.
func (m *Master) Compact(ctx context.Context, what cluster.Compact) error {
	return m.opt.Leader.Compact(ctx, what)
}

// Operate has the leader do what an operator asks.
func (m *Master) Operate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error) {
	ctx, cancel := m.withHoldLimit(ctx)
	defer cancel()
	return m.opt.Leader.Operate(ctx, op)
}

// Memo reads or changes the leader's memory.
func (m *Master) Memo(ctx context.Context, q cluster.MemoryRequest) (cluster.MemoryResponse, error) {
	ctx, cancel := m.withHoldLimit(ctx)
	defer cancel()
	return m.opt.Leader.Memo(ctx, q)
}

// DeleteCollection deletes all volumes of a collection permanently, and returns the nodes that may
// not know yet. The error is volume.ErrNotFound if there are none.
func (m *Master) DeleteCollection(ctx context.Context, name string) (away []string, err error) {
	ctx, cancel := m.withHoldLimit(ctx)
	defer cancel()
	return m.opt.Leader.DeleteCollection(ctx, name)
}

// View returns what the leader knows of the cluster.
func (m *Master) View(ctx context.Context) (cluster.View, error) {
	ctx, cancel := m.withHoldLimit(ctx)
	defer cancel()
	return m.opt.Leader.View(ctx)
}

// Summary is View with the totals of all volumes, and a list of those that q selects.
func (m *Master) Summary(ctx context.Context, q cluster.ViewQuery) (cluster.View, error) {
	ctx, cancel := m.withHoldLimit(ctx)
	defer cancel()
	return m.opt.Leader.Summary(ctx, q)
}

// Outline is View without work, problems and reports of copies. The decisions come from this
// master's own catalog, so the call to the leader does not take longer in a larger cluster.
func (m *Master) Outline(ctx context.Context) (cluster.View, error) {
	ctx, cancel := m.withHoldLimit(ctx)
	defer cancel()
	v, err := m.opt.Leader.Outline(ctx)
	if err != nil {
		return v, err
	}
	cat, _ := m.opt.Log.Catalog()
	v.Volumes = make([]cluster.ViewVolume, 0, len(cat.Volumes()))
	for _, e := range cat.Volumes() {
		v.Volumes = append(v.Volumes, cluster.ViewVolume{Entry: *e})
	}
	return v, nil
}

func (m *Master) avoidPrimary(node volume.NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.avoid[node] = time.Now().Add(avoidFor)
}

// avoidFor is how long a primary that failed is avoided while there are others. Gossip needs about
// a second to notice a dead one.
const avoidFor = 3 * time.Second

// avoidedPrimaries returns the nodes whose volumes should get no uploads for the moment, usually none. It forgets those
// whose time is over.
func (m *Master) avoidedPrimaries() map[volume.NodeID]bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.avoid) == 0 {
		return nil
	}
	now, out := time.Now(), map[volume.NodeID]bool{}
	for n, until := range m.avoid {
		if now.After(until) {
			delete(m.avoid, n)
			continue
		}
		out[n] = true
	}
	return out
}

func newCookie() volume.Cookie {
	var b [4]byte
	rand.Read(b[:]) // never fails: crypto/rand ends the process instead
	return volume.Cookie(binary.BigEndian.Uint32(b[:]))
}

// isPermanent reports whether neither another volume nor waiting can help against err.
func isPermanent(err error) bool {
	return volume.IsAny(err, volume.ErrBadSpec, volume.ErrBadRequest, volume.ErrUnsatisfiable, volume.ErrNoSpace, volume.ErrTooLarge, volume.ErrBusy)
}
