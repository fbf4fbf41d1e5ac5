// Package consensus replicates one value to every master. It puts hashicorp/raft and
// raft-boltdb behind a small API. A Group replicates commands to a Machine, reports who leads,
// ties the work of a leader to the context of its term, admits and removes members, and notices a
// hung disk. A Genesis decides, once in the life of a cluster, who bootstraps it.
//
// A value that is too large for memory is a DiskMachine. Its snapshots are checkpoints on disk.
//
// The package does not know what the commands mean. Its callers provide the list of other nodes
// and the connections to them.
//
// Goroutines: raft has its own. In addition, a Group has one that takes leadership changes from
// raft, so that raft never waits for anybody, one for the watchdog, one that adapts the
// heartbeat timeout, one that replaces a late leader, and two that pass calls on to raft. One
// goroutine of raft calls Machine.Apply and Machine.Restore.
package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/progress"
)

// Machine is the replicated value.
type Machine interface {
	// Apply is called for every committed command, in log order, by one goroutine, and must do the
	// same on every member. Propose returns its result on the member that proposed. The empty
	// commands of the watchdog are not passed on. Indices rise, with gaps. at is the time when the
	// leader put the command into its log, by its clock. Both are the same on every member.
	Apply(index uint64, at time.Time, command []byte) (result any)
	// Snapshot captures the value and returns at once; the function it returns
	// writes what was captured, while Apply goes on.
	Snapshot() func(io.Writer) error
	// Restore replaces the value with one that such a function wrote.
	Restore(io.Reader) error
	// Version is the highest protocol version of all commands applied so far, including those in a
	// restored snapshot; see Propose. It is 1 or more.
	Version() uint8
}

// Options configure a Group. Durations of 0 take the default.
type Options struct {
	// Dir holds the durable state of a member: raft-id, raft.db, snapshots.
	Dir string
	// Advertise is the host:port at which other members reach Listener.
	Advertise string
	// Listener takes the connections of other members. The Group closes it,
	// even when Open fails.
	Listener net.Listener
	// Dial connects to the Listener of another member.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Resolve returns the current address of a member if it is known to be newer than the one in
	// the committed membership. May be nil.
	Resolve func(raftID string) (addr string, ok bool)
	// ClusterID is the cluster that this node belongs to or has promised itself to, "" for none
	// yet. Members of different clusters refuse each other. May be nil; then nothing is compared.
	ClusterID func() string
	// NodeID returns the node of a member, for NotLeaderError. May be nil.
	NodeID func(raftID, addr string) cluster.NodeID
	// Version returns the protocol version that a member had when it was last seen; less than 1
	// counts as 1. If nil, all members count as having this build's.
	Version func(raftID, addr string) uint8
	// Stopped reports whether a member has announced a planned stop. Its silence is then no cause
	// for a warning. May be nil.
	Stopped func(raftID, addr string) bool
	// Replaces reports whether a master that is no member takes the seat of m; see Admissions. If
	// nil, it takes that of the member at its address.
	Replaces func(n cluster.Node, m Member) bool
	Machine  Machine
	// OpenMachine opens a DiskMachine in a directory, which it creates if necessary. It is given in
	// place of Machine. The Group closes the machine.
	OpenMachine func(dir string) (DiskMachine, error)
	// OnDamage is called by Open if the directory of a DiskMachine is damaged. Nothing uses it until
	// OnDamage returns. May be nil.
	OnDamage func()
	// MayJournal reports whether a member with a DiskMachine may begin a journal, which releases before
	// 0.4.0 cannot read. It is asked at each append until the member has one. May be nil, for never.
	MayJournal func() bool
	// Name tells the metrics and log lines of a further group from those of the first, which has none.
	Name string
	Log  *slog.Logger
	// OnStuck is called when this node leads and cannot commit, most likely because its disk
	// hangs. The process should exit, since nothing else makes raft give up the leadership. It is
	// also called if a leader undoes commands that are applied here: only a new process can forget
	// them. Stuck must not call the Group.
	OnStuck func(error)
	// DiskStalls reports whether other writes of this node make no progress. They may share the disk with
	// Dir, so a leader then tests that, before a request needs it. May be nil.
	DiskStalls func() bool
	// LastBeat is vfs.Pulse.LastBeat of the disk of Dir. May be nil.
	LastBeat func() time.Time
	// OwnDisks is told how long the writes of entries take. May be nil.
	OwnDisks *progress.Yardstick
	// NoElectionFor is how long after Open this node does not stand for election if there are other
	// members: after an exit by OnStuck, somebody else should lead. It still votes, and can be
	// handed the leadership.
	NoElectionFor time.Duration

	Heartbeat         time.Duration // a follower that hears nothing for this long, or up to twice as long, calls an election; 300 ms
	Election          time.Duration // bounds one vote, likewise; 1 s
	Lease             time.Duration // a leader steps down when it reaches no majority for this long, or up to Election if responses were late before; as Heartbeat, and never more
	CheckEvery        time.Duration // the watchdog's interval; 0.5 s
	SilentAfter       time.Duration // a leader that commits nothing for this long stops its heartbeats, so that others call an election; 1.5 s
	SilentCooldown    time.Duration // how soon it does so again, while its disk stays slow; 1 min
	StuckAfter        time.Duration // 10 s
	CommitEvery       time.Duration // how soon after its last entry a leader tells the others that it is committed; 50 ms
	SnapshotEvery     time.Duration // how often to check whether a snapshot is due; 2 min; a DiskMachine needs none
	SnapshotThreshold uint64        // commands since the last one that make it due; 8192
	TrailingLogs      uint64        // commands kept behind a snapshot, for members that were down for a short time; 8192, with a DiskMachine 65536

	// Stores replace the files in Dir, if given. Tests use disks that hang, and that lose unsynced
	// writes in a crash.
	Stores *Stores
}

// Stores hold the durable state of a member.
type Stores struct {
	RaftID    string // lost together with the stores
	Logs      raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
}

const defaultHeartbeat = 300 * time.Millisecond

// withDefaults fills in the durations and limits that are zero, and the functions that are nil.
func (o Options) withDefaults() Options {
	o.Heartbeat = cmp.Or(o.Heartbeat, defaultHeartbeat)
	o.Election = cmp.Or(o.Election, max(time.Second, o.Heartbeat))
	o.Lease = cmp.Or(o.Lease, o.Heartbeat)
	o.CheckEvery = cmp.Or(o.CheckEvery, 500*time.Millisecond)
	o.SilentAfter = cmp.Or(o.SilentAfter, 1500*time.Millisecond)
	o.SilentCooldown = cmp.Or(o.SilentCooldown, time.Minute)
	o.StuckAfter = cmp.Or(o.StuckAfter, 10*time.Second)
	o.CommitEvery = cmp.Or(o.CommitEvery, 50*time.Millisecond)
	o.SnapshotEvery = cmp.Or(o.SnapshotEvery, 2*time.Minute)
	o.SnapshotThreshold = cmp.Or(o.SnapshotThreshold, 8192)
	if o.OpenMachine != nil {
		o.TrailingLogs = cmp.Or(o.TrailingLogs, 65536)
	} else {
		o.TrailingLogs = cmp.Or(o.TrailingLogs, 8192)
	}
	if o.Name != "" {
		o.Log = o.Log.With("group", o.Name)
	}
	if o.LastBeat == nil {
		o.LastBeat = func() time.Time { return time.Time{} }
	}
	if o.ClusterID == nil {
		o.ClusterID = func() string { return "" }
	}
	if o.NodeID == nil {
		o.NodeID = func(string, string) cluster.NodeID { return "" }
	}
	if o.Version == nil {
		o.Version = func(string, string) uint8 { return cluster.ProtocolVersion }
	}
	if o.Stopped == nil {
		o.Stopped = func(string, string) bool { return false }
	}
	if o.Resolve == nil {
		o.Resolve = func(string) (string, bool) { return "", false }
	}
	if o.Replaces == nil {
		o.Replaces = hasAddressOf
	}
	if o.MayJournal == nil {
		o.MayJournal = func() bool { return false }
	}
	if o.OnStuck == nil {
		o.OnStuck = func(error) {}
	}
	return o
}

// Group is this node's seat in the masters' raft group. All methods are safe for
// concurrent use.
type Group struct {
	opt      Options
	log      *slog.Logger
	raftID   string // "" without a seat
	hadState bool

	disk       *diskState  // nil without a DiskMachine
	dir        string      // the directory in use
	damagedDir string      // the damaged directory next to it, "" for none
	stateErr   error       // what is wrong with the directory that this member had before
	readmitted atomic.Bool // the other masters have admitted it as a new member

	raft        *raft.Raft
	started     chan struct{} // closed once raft is set; its goroutines begin earlier
	stores      *guardedStores
	transport   *transport
	closeStores func() error
	logs        *logSink

	checkpointWanted chan struct{} // has an element after RequestCheckpoint

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	changed cluster.Signal // the leader, or this node's leadership, has changed
	applied applied
	metrics *metrics
	pending sync.WaitGroup // proposals

	mu     sync.Mutex
	term   *term // nil while not leading
	closed bool

	silentAt time.Time // when this node last stopped its heartbeats; only the watchdog uses it
}

// Open starts the member whose state is in o.Dir. A member without state does nothing until it is
// bootstrapped, or admitted by others.
func Open(o Options) (_ *Group, err error) {
	o = o.withDefaults()
	g := &Group{opt: o, log: o.Log, dir: filepath.Clean(o.Dir), metrics: newMetrics(o.Name), started: make(chan struct{})}
	g.checkpointWanted = make(chan struct{}, 1)
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.logs = &logSink{log: o.Log, stopped: o.Stopped}
	undo := []func() error{o.Listener.Close} // what a failure must close, last to first
	defer func() {
		if err != nil {
			g.cancel()
			for i := len(undo) - 1; i >= 0; i-- {
				undo[i]()
			}
		}
	}()
	logger := g.logs.logger()
	var stores *Stores
	stores, g.closeStores, err = g.openState(logger)
	if err != nil {
		return nil, err
	}
	undo = append(undo, g.closeStores)
	g.raftID = stores.RaftID
	if err = undoPartialBootstrap(stores); err != nil {
		return nil, fmt.Errorf("look for raft state in %s: %w", o.Dir, err)
	}
	if g.hadState, err = raft.HasExistingState(stores.Logs, stores.Stable, stores.Snapshots); err != nil {
		return nil, fmt.Errorf("look for raft state in %s: %w", o.Dir, err)
	}
	g.transport = newTransport(g, logger)
	undo = append(undo, g.transport.closeAll)
	if err := g.start(stores, logger); err != nil {
		return nil, err
	}
	return g, nil
}

// openState opens the directory of this member. If that is damaged, the member starts empty in a
// directory next to it, until the other masters have admitted it. If the disk returns errors, this
// node gets empty stores in memory and no raft id, so it cannot be a member.
func (g *Group) openState(logger hclog.Logger) (_ *Stores, shut func() error, err error) {
	if g.opt.Stores != nil {
		return g.useStores(*g.opt.Stores)
	}
	if g.opt.OpenMachine != nil {
		return g.openDiskState()
	}
	if err := promoteNewDir(g.dir); err != nil {
		return nil, nil, fmt.Errorf("open raft directory: %w", err)
	}
	switch err := checkState(g.dir); {
	case err == nil:
		// The directory is intact, so a replacement that an earlier start began is not needed.
		if err := os.RemoveAll(g.dir + newSuffix); err != nil {
			return nil, nil, fmt.Errorf("open raft directory: %w", err)
		}
		return openStores(g.dir, logger)
	case errors.Is(err, errInUse):
		return nil, nil, err
	case isDamage(err):
		g.damagedDir = g.dir
		g.dir += newSuffix
		if isDamage(checkState(g.dir)) { // left by an earlier attempt; it has nothing to keep
			if err := os.RemoveAll(g.dir); err != nil {
				return nil, nil, fmt.Errorf("open raft directory: %w", err)
			}
		}
		g.noteUnusableState(errWillRejoin(err))
		return openStores(g.dir, logger)
	default:
		g.noteUnusableState(fmt.Errorf("its raft state cannot be read (%w): it cannot act as a master; %s", err, remedyFor(err, g.dir)))
		none := raft.NewInmemStore()
		return &Stores{Logs: none, Stable: none, Snapshots: raft.NewInmemSnapshotStore()}, func() error { return nil }, nil
	}
}

// noteUnusableState logs why this member cannot continue as it was, and keeps that for StateError.
func (g *Group) noteUnusableState(err error) {
	g.stateErr = err
	g.log.Error("this master has no usable raft state", "dir", g.opt.Dir, "err", err)
}

// hasSeat reports whether this node can be a member. It cannot if its disk returns errors.
func (g *Group) hasSeat() bool { return g.raftID != "" }

// useStores opens a member whose stores a test has provided. With a DiskMachine, the machine's checkpoints
// replace the store of snapshots, and the history is read from the log.
func (g *Group) useStores(stores Stores) (_ *Stores, shut func() error, err error) {
	if g.opt.OpenMachine == nil {
		return &stores, func() error { return nil }, nil
	}
	machine, err := g.opt.OpenMachine(g.dir)
	if err != nil {
		return nil, nil, err
	}
	g.disk = &diskState{machine: machine, history: &history{machine: machine}}
	last, _ := stores.Logs.LastIndex()
	for index := machine.Newest().Index + 1; index <= last; index++ {
		if log := new(raft.Log); stores.Logs.GetLog(index, log) == nil {
			g.disk.history.add(log)
		}
	}
	stores.Snapshots = checkpointStore{machine: machine, history: g.disk.history, hangUp: func() { g.transport.stream.dropIncoming() }}
	return &stores, machine.Close, nil
}

// remedyFor advises on a directory that cannot be read.
func remedyFor(err error, dir string) string {
	if errors.Is(err, os.ErrPermission) {
		return fmt.Sprintf("run `chown -R %d:%d %s` as root, and restart weedd", os.Getuid(), os.Getgid(), volume.ShellQuote(dir))
	}
	return "replace the disk, and see weedd recover if no other master is left"
}

// IsDamaged reports whether the cause of StateError is damage, of which Recover may read a part.
func (g *Group) IsDamaged() bool { return isDamage(g.StateError()) }

func errWillRejoin(damage error) error {
	return fmt.Errorf("its raft state is damaged (%w): it will rejoin the other masters as a new member once they have a leader; "+
		"if they cannot elect one, see weedd recover", damage)
}

func openStores(dir string, logger hclog.Logger) (_ *Stores, shut func() error, err error) {
	stores, shut, err := openLog(dir)
	if err != nil {
		return nil, nil, err
	}
	if stores.Snapshots, err = raft.NewFileSnapshotStoreWithLogger(dir, 2, logger); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("open snapshots in %s: %w", dir, err), shut())
	}
	return stores, shut, nil
}

// openLog opens raft.db in dir, creates it if it is missing, and reads or creates the member's raft id. The
// Stores have no Snapshots yet.
func openLog(dir string) (_ *Stores, shut func() error, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil, fmt.Errorf("create raft directory: %w", err)
	}
	bolt, err := openBolt(filepath.Join(dir, "raft.db"))
	if err != nil {
		return nil, nil, err
	}
	defer func() {
		if err != nil {
			bolt.Close()
		}
	}()
	preallocate(filepath.Join(dir, "raft.db"))
	id, err := loadRaftID(dir, bolt)
	if err != nil {
		return nil, nil, err
	}
	return &Stores{RaftID: id, Logs: bolt, Stable: bolt}, bolt.Close, nil
}

// replaceDamaged sets the damaged directory aside. It is called once the other masters have a
// leader that has admitted this one.
func (g *Group) replaceDamaged() {
	if g.damagedDir == "" {
		return
	}
	aside, err := setAside(g.damagedDir)
	if err != nil {
		g.log.Error("this master's damaged raft state could not be set aside", "err", err)
		return
	}
	g.readmitted.Store(true)
	g.log.Warn("this master has rejoined as a new member; its damaged raft state was set aside", "aside", aside)
}

// StateError says why this master cannot continue as the member it was. It is nil if it can, or if it
// was admitted as a new member.
func (g *Group) StateError() error {
	if g.readmitted.Load() {
		return nil
	}
	return g.stateErr
}

// Dir is the directory with this member's durable state, "" for none.
func (g *Group) Dir() string {
	if !g.hasSeat() {
		return ""
	}
	return g.dir
}

// start configures and starts raft on stores, and starts the goroutines of the Group.
func (g *Group) start(stores *Stores, logger hclog.Logger) error {
	g.stores = newGuardedStores(stores, g.logs, g.metrics.write)
	g.stores.ownDisks = g.opt.OwnDisks
	g.stores.truncating, g.stores.storing = g.checkTruncation, g.transport.idleAppends.noteStoring
	var logs raft.LogStore
	logs, err := raft.NewLogCache(cachedEntries(g.opt), g.stores)
	if err != nil {
		return fmt.Errorf("open raft log: %w", err)
	}
	if g.transport.inbox.match.snapshot, err = snapshotEnd(stores.Snapshots); err != nil {
		return fmt.Errorf("list raft snapshots: %w", err)
	}
	notify := make(chan bool, 16)
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(cmp.Or(g.raftID, "nobody")) // raft needs an id even if this node cannot be a member
	conf.HeartbeatTimeout = g.opt.Heartbeat
	conf.ElectionTimeout = g.opt.Election
	conf.LeaderLeaseTimeout = g.opt.Lease
	conf.CommitTimeout = g.opt.CommitEvery
	conf.SnapshotInterval = g.opt.SnapshotEvery
	conf.SnapshotThreshold = g.opt.SnapshotThreshold
	conf.TrailingLogs = g.opt.TrailingLogs
	conf.ShutdownOnRemove = false // a removed master still answers lookups, until somebody stops it
	conf.NotifyCh = notify
	conf.Logger = logger
	conf.NoLegacyTelemetry = true
	var onDisk *diskLog // nil without a DiskMachine
	if g.disk != nil {
		if onDisk, err = g.useDiskMachine(conf, logs); err != nil {
			return fmt.Errorf("open raft log: %w", err)
		}
		logs = historyLog{LogStore: onDisk, group: g, history: g.disk.history}
	} else {
		entries := &snapshotLog{LogStore: logs, snapshots: stores.Snapshots}
		logs = entries
		g.opt.Machine = memoryAdapter{Machine: g.opt.Machine, entries: entries, log: g.log}
	}
	machine := countingFSM{fsm{machine: g.opt.Machine, beforeApply: sync.OnceFunc(g.replaceDamaged)}, &g.applied, g.metrics.apply}
	err = catchExit(func() (err error) {
		g.raft, err = raft.NewRaft(conf, machine, logs, g.stores, stores.Snapshots, g.transport)
		return err
	})
	if err != nil {
		return fmt.Errorf("start raft in %s: %w", g.opt.Dir, err)
	}
	close(g.started)
	g.wg.Go(func() { g.trackLeadership(notify) })
	g.wg.Go(func() { g.lead(g.ctx, g.runWatchdog) })
	g.wg.Go(func() { g.transport.inbox.forwardAll(g.transport.NetworkTransport.Consumer()) })
	g.wg.Go(func() { g.transport.inbox.forwardAll(g.transport.inbox.accepted) })
	g.wg.Go(g.adaptHeartbeatTimeout)
	g.wg.Go(g.transport.replacement.run)
	if onDisk != nil {
		g.wg.Go(func() { g.saveCheckpoints(onDisk) })
	}
	return nil
}

// awaitStart waits until raft has started. It returns false if the Group closes first.
func (g *Group) awaitStart() bool {
	select {
	case <-g.started:
		return true
	case <-g.ctx.Done():
		return false
	}
}

// sleep waits for d. It returns false if the Group has closed by then.
func (g *Group) sleep(d time.Duration) bool {
	pace.Sleep(g.ctx, d)
	return g.ctx.Err() == nil
}

// cachedEntries is how many of the newest entries stay in memory. Those of a DiskMachine may be large.
func cachedEntries(o Options) int {
	if o.OpenMachine != nil {
		return 64
	}
	return 512
}

func openBolt(path string) (*raftboltdb.BoltStore, error) {
	store, err := raftboltdb.New(raftboltdb.Options{
		Path:                    path,
		BoltOptions:             &bbolt.Options{Timeout: time.Second, FreelistType: bbolt.FreelistMapType},
		MsgpackUseNewTimeFormat: true,
	})
	if errors.Is(err, bbolterrors.ErrTimeout) {
		return nil, fmt.Errorf("open %s: another process has it open", path)
	}
	if errors.Is(err, syscall.ENODEV) {
		return nil, fmt.Errorf("open %s: its file system lacks mmap, which a master needs; "+
			"mount mergerfs with cache.files=auto-full,category.create=mfs,minfreespace=1M,moveonenospc=false "+
			"(or better, list three or more branches as disks), "+
			"and another file system of FUSE without direct_io", path)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return store, nil
}

// The name of a member is stored in a file of its own and in the log's database: it must not
// outlive the log.
const (
	idFile = "raft-id"
	idKey  = "weedd raft id"
)

// loadRaftID reads the member's name, or creates it. The name is lost with the directory, and with
// the log: a member that lost its log must not vote under its old name, because it no longer knows
// what it has promised. So the name in the log's database takes precedence, and a new name is
// written there first.
func loadRaftID(dir string, stable raft.StableStore) (string, error) {
	inFile, err := readRaftIDFile(dir)
	if err != nil {
		return "", err
	}
	inLog, err := stable.Get([]byte(idKey))
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return "", fmt.Errorf("read raft id: %w", err)
	}
	id := cmp.Or(string(inLog), inFile, randomID())
	if string(inLog) != id {
		if err := stable.Set([]byte(idKey), []byte(id)); err != nil {
			return "", fmt.Errorf("write raft id: %w", err)
		}
	}
	if inFile != id {
		if err := writeFile(filepath.Join(dir, idFile), []byte(id)); err != nil {
			return "", fmt.Errorf("write raft id: %w", err)
		}
	}
	return id, nil
}

// readRaftIDFile returns the raft id in the file of dir; "" if the file is missing, or too short to hold one.
func readRaftIDFile(dir string) (string, error) {
	b, err := os.ReadFile(filepath.Join(dir, idFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("read raft id: %w", err)
	}
	if len(b) < 16 {
		return "", nil
	}
	return string(b), nil
}

// RaftID is the name of this member. It is random and lasts as long as Dir. It is "" if the disk
// returns errors: then this node has no seat.
func (g *Group) RaftID() string { return g.raftID }

// HasState reports whether this member belongs to a cluster: it was bootstrapped, or heard from a
// leader that has it among its members.
func (g *Group) HasState() bool {
	return g.hadState || g.raft.LastIndex() > 0
}

// Bootstrap makes the given members, this node among them, the first members of the group, all
// with a vote. Call it on one of them only. If there is state on disk, it does nothing.
func (g *Group) Bootstrap(members []Member) error {
	if g.HasState() || !g.hasSeat() {
		return nil
	}
	if g.disk != nil && g.stateErr != nil {
		return fmt.Errorf("bootstrap raft: %w", g.stateErr) // an empty value would replace the damaged one
	}
	var conf raft.Configuration
	for _, m := range members {
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(m.RaftID), Address: raft.ServerAddress(m.Addr)})
	}
	err := g.raft.BootstrapCluster(conf).Error()
	if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("bootstrap raft: %w", err)
	}
	return nil
}

// undoPartialBootstrap removes what a crash during Bootstrap leaves behind. Raft writes term 1
// first, then the members, and refuses to bootstrap a store that has a term. That is safe,
// because nobody votes in term 1: the first election is for term 2.
func undoPartialBootstrap(s *Stores) error {
	last, err := s.Logs.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	if term, err := s.Stable.GetUint64(termKey); err != nil || term != 1 {
		return nil // no term, most likely; raft reports any other error
	}
	return s.Stable.SetUint64(termKey, 0)
}

// Stats returns raft's own statistics, for display.
func (g *Group) Stats() map[string]string { return g.raft.Stats() }

// Close stops the member. It does not hand over the leadership; see TransferLeadership. Proposals
// under way get a moment to finish, then end with ErrOutcomeUnknown. If the disk hangs, Close
// gives up after some seconds with an error, and the files are closed once the disk responds.
// Closing twice is fine.
func (g *Group) Close() error {
	g.mu.Lock()
	again := g.closed
	g.closed = true
	g.mu.Unlock()
	if again {
		return nil
	}
	// When raft stops, it forgets proposals that are committed but not applied. So wait for them
	// first.
	waitFor(&g.pending, 500*time.Millisecond)
	g.cancel()
	g.logs.silence()
	// Without connections nothing waits for the network, and raft can stop.
	g.transport.closeAll()
	stopped := make(chan error, 1)
	go func() { stopped <- g.raft.Shutdown().Error() }()
	closeFiles := func() error {
		g.wg.Wait()
		g.transport.leases.calls.Wait()
		return g.closeStores()
	}
	select {
	case err := <-stopped:
		if err = errors.Join(err, closeFiles()); err != nil {
			return fmt.Errorf("close raft: %w", err)
		}
		return nil
	case <-time.After(10 * time.Second):
		go func() {
			<-stopped
			_ = closeFiles() // the caller has its error already
		}()
		return fmt.Errorf("close raft: shutdown timed out; the disk of %s hangs", g.opt.Dir)
	}
}

func waitFor(wg *sync.WaitGroup, atMost time.Duration) {
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(atMost):
	}
}

// beginProposal counts a proposal as under way, unless the Group is closed.
func (g *Group) beginProposal() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return fmt.Errorf("raft: %w", volume.ErrClosed)
	}
	g.pending.Add(1)
	return nil
}

// fsm is raft's view of the Machine.
type fsm struct {
	machine     Machine
	beforeApply func() // called before each committed command or snapshot is applied
}

func (f fsm) Apply(l *raft.Log) any {
	f.beforeApply()
	if len(l.Data) == 0 {
		return nil
	}
	return f.machine.Apply(l.Index, l.AppendedAt, l.Data)
}

func (f fsm) Snapshot() (raft.FSMSnapshot, error) { return fsmSnapshot{f.machine.Snapshot()}, nil }

func (f fsm) Restore(r io.ReadCloser) error {
	f.beforeApply()
	return errors.Join(f.machine.Restore(r), r.Close())
}

type fsmSnapshot struct{ write func(io.Writer) error }

func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.write(sink); err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	return sink.Close()
}

func (fsmSnapshot) Release() {}
