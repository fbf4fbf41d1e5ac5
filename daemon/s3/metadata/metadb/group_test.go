package metadb

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"weedd/cluster/consensus"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

// network connects members in memory.
type network struct {
	listeners   sync.Map     // *listener by address
	delay       atomic.Int64 // a time.Duration for which each checkpoint stalls after its first bytes
	checkpoints atomic.Int64 // that were sent
}

type listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *listener) Addr() net.Addr { return &net.TCPAddr{} }
func (l *listener) Close() error   { l.once.Do(func() { close(l.closed) }); return nil }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (n *network) listen(addr string) net.Listener {
	l := &listener{conns: make(chan net.Conn), closed: make(chan struct{})}
	n.listeners.Store(addr, l)
	return l
}

func (n *network) dial(_ context.Context, addr string) (net.Conn, error) {
	found, ok := n.listeners.Load(addr)
	if !ok {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	select {
	case found.(*listener).conns <- server:
		ctx, cancel := context.WithCancel(context.Background())
		return &conn{client, n, ctx, cancel}, nil
	case <-found.(*listener).closed:
		return nil, syscall.ECONNREFUSED
	}
}

// conn slows down the stream of a checkpoint.
type conn struct {
	net.Conn
	network *network
	open    context.Context
	cancel  context.CancelFunc
}

func (c *conn) Close() error { c.cancel(); return c.Conn.Close() }

func (c *conn) Write(b []byte) (int, error) {
	start := bytes.Index(b, []byte(`{"index":`))
	if start < 0 {
		return c.Conn.Write(b)
	}
	n, err := c.Conn.Write(b[:start])
	c.network.checkpoints.Add(1)
	if err != nil {
		return n, err
	}
	select {
	case <-time.After(time.Duration(c.network.delay.Load())):
	case <-c.open.Done():
	}
	more, err := c.Conn.Write(b[start:])
	return n + more, err
}

// member is a member that a test can stop and start again.
type member struct {
	*consensus.Group
	t         *testing.T
	db        *DB
	network   *network
	disk      vfs.FS
	dir, addr string
	trailing  uint64 // entries that it keeps behind a checkpoint, from its next start on; 0 is 3
}

func (n *network) newMember(t *testing.T, addr string) *member {
	m := &member{t: t, network: n, disk: unsyncedDisk{vfs.Default}, dir: filepath.Join(t.TempDir(), "metadata"), addr: addr}
	m.start()
	t.Cleanup(func() { m.Close() })
	return m
}

func (m *member) start() {
	m.t.Helper()
	var err error
	m.db, m.Group, err = openGroup(m.disk, consensus.Options{
		Dir: m.dir, Advertise: m.addr, Listener: m.network.listen(m.addr), Dial: m.network.dial, Log: quiet,
		SnapshotThreshold: 10, TrailingLogs: cmp.Or(m.trailing, 3), CheckEvery: time.Hour, CommitEvery: 200 * time.Millisecond,
	}, UsualCaches)
	must(m.t, err)
}

func (m *member) seat() consensus.Member {
	return consensus.Member{RaftID: m.RaftID(), Addr: m.addr, Voter: true}
}

func (m *member) awaitLeading() {
	m.t.Helper()
	testkit.AwaitTrue(m.t, "leading", func() bool { return m.Leading() && m.Confirm(m.t.Context()) == nil })
}

// newLeader founds a group of one, with a bucket.
func (n *network) newLeader(t *testing.T) *member {
	m := n.newMember(t, "a:1")
	must(t, m.Bootstrap([]consensus.Member{m.seat()}))
	m.awaitLeading()
	must(t, m.do(createBucket()))
	return m
}

func (m *member) do(c metadata.Command) error {
	result, err := m.Propose(m.t.Context(), metadata.FirstVersion, entry(m.db.Index(), c))
	if outcomes, ok := result.([]metadata.Outcome); ok {
		return outcomes[0].Err()
	}
	failed, _ := result.(error)
	return errors.Join(err, failed)
}

// put adds objects, ten a second.
func (m *member) put(count int) {
	m.t.Helper()
	for range count {
		must(m.t, m.do(putObject(int(m.db.Index()))))
		time.Sleep(100 * time.Millisecond)
	}
}

func (m *member) expectObjects(want int) {
	m.t.Helper()
	if got := countObjects(m.t, m.db); got != want {
		m.t.Fatalf("%s has %d objects, want %d", m.addr, got, want)
	}
}

// admit adds a member in the background.
func (m *member) admit(other *member) <-chan error {
	done, group, seat := make(chan error, 1), m.Group, other.seat()
	go func() { done <- group.Admit(m.t.Context(), seat) }()
	return done
}

// unsyncedDisk saves the time of syncs that no test here depends on.
type unsyncedDisk struct{ vfs.FS }

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Sync() error     { return nil }
func (unsyncedFile) SyncData() error { return nil }

func (d unsyncedDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.FS.Create(name, c)
	return unsyncedFile{f}, err
}

func (d unsyncedDisk) OpenDir(name string) (vfs.File, error) {
	f, err := d.FS.OpenDir(name)
	return unsyncedFile{f}, err
}

// The leader saves several checkpoints while the first is on its way. It must keep its log, or the
// member would need one checkpoint after another.
func TestMemberCatchesUpByOneCheckpointUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(network)
		a, b := n.newLeader(t), n.newMember(t, "b:1")
		a.put(25)
		n.delay.Store(int64(4 * time.Second))
		admitted := a.admit(b)
		a.put(50)
		must(t, errors.Join(<-admitted, b.AwaitApplied(t.Context(), a.db.Index())))
		b.expectObjects(75)
		if n.checkpoints.Load() != 1 {
			t.Errorf("%d checkpoints were sent", n.checkpoints.Load())
		}
		must(t, b.Close())
		b.start()
		if b.StateError() != nil {
			t.Fatal(b.StateError())
		}
		must(t, b.AwaitApplied(t.Context(), a.db.Index()))
		b.expectObjects(75)
	})
}

// Raft waits for the rest of a snapshot without a limit, and does nothing else meanwhile.
func TestMemberGivesUpOnCheckpointThatStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(network)
		a, b := n.newLeader(t), n.newMember(t, "b:1")
		a.put(25)
		n.delay.Store(int64(time.Hour))
		a.admit(b)
		time.Sleep(5 * time.Second)
		if b.db.replacing.TryLock() {
			t.Fatal("no checkpoint is arriving")
		}
		time.Sleep(15 * time.Second)
		if !b.db.replacing.TryLock() {
			t.Fatal("the member still waits")
		}
		b.db.replacing.Unlock()
		must(t, b.db.Err())
	})
}

func TestFullDiskStopsTheMemberUntilItIsReopened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := new(network).newLeader(t)
		var full atomic.Bool
		must(t, a.Close())
		a.disk = errorfs.Wrap(a.disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if full.Load() && op.Kind == errorfs.OpFileWrite {
				return syscall.ENOSPC
			}
			return nil
		}))
		a.start()
		a.awaitLeading()
		a.put(15)
		full.Store(true)
		acknowledged := 15
		var err error
		for ; err == nil; acknowledged++ { // the last one is in the log, too
			time.Sleep(100 * time.Millisecond)
			err = a.do(putObject(1000 + acknowledged))
		}
		if !errors.Is(err, volume.ErrOutcomeUnknown) || !errors.Is(a.db.Err(), syscall.ENOSPC) {
			t.Fatalf("proposing: %v; the DB: %v", err, a.db.Err())
		}
		must(t, a.Close())
		full.Store(false)
		a.start()
		a.awaitLeading()
		a.expectObjects(acknowledged)
	})
}

// damages lose a part of the directory of a member that has a checkpoint.
var damages = map[string]func(t *testing.T, dir string){
	"rows":        func(t *testing.T, dir string) { flipTables(t, filepath.Join(dir, rowsDir)) },
	"checkpoints": func(t *testing.T, dir string) { must(t, os.RemoveAll(filepath.Join(dir, checkpointsDir))) },
	"log and raft id": func(t *testing.T, dir string) {
		must(t, errors.Join(os.Remove(filepath.Join(dir, "raft.db")), os.Remove(filepath.Join(dir, "raft-id"))))
	},
}

func TestDamagedMemberIsSetAsideOnceItIsAdmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(network)
		a, b := n.newLeader(t), n.newMember(t, "b:1")
		must(t, <-a.admit(b))
		a.put(15)
		old := b.RaftID()
		must(t, errors.Join(a.Remove(t.Context(), old), b.Close()))
		damages["rows"](t, b.dir)
		b.start()
		aside := func() []string { list, _ := filepath.Glob(b.dir + ".damaged-*"); return list }
		time.Sleep(time.Second)
		if !errors.Is(b.StateError(), consensus.ErrDamaged) || b.RaftID() == old || len(aside()) > 0 {
			t.Fatalf("state %v, raft id %s, set aside %v", b.StateError(), b.RaftID(), aside())
		}
		must(t, errors.Join(<-a.admit(b), b.AwaitApplied(t.Context(), a.db.Index()), b.StateError(), b.Close()))
		id := b.RaftID()
		if state, err := inspect(b.dir); err != nil || !state.HasRows || state.RaftID != id {
			t.Errorf("%+v, %v", state, err)
		}
		b.start()
		if b.RaftID() != id || len(aside()) != 1 {
			t.Fatalf("raft id %s, want %s; set aside %v", b.RaftID(), id, aside())
		}
		must(t, b.AwaitApplied(t.Context(), a.db.Index()))
		b.expectObjects(15)
	})
}

func TestDamagedSoleMemberWaitsForRecover(t *testing.T) {
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := new(network).newLeader(t)
				a.put(14)
				saved, last := a.db.checkpoints.newest().Rows, a.db.Index()
				must(t, a.Close())
				damage(t, a.dir)
				a.start()
				if err := a.Bootstrap([]consensus.Member{a.seat()}); !errors.Is(err, consensus.ErrDamaged) || a.HasState() {
					t.Fatalf("bootstrap: %v", err)
				}
				must(t, a.Close())
				_, err := Recover(a.dir, a.addr)
				must(t, err)
				a.start()
				a.awaitLeading()
				lost := int(last - a.db.Index())
				if a.db.Index() < saved || lost > 0 && !strings.HasPrefix(name, "log") {
					t.Fatalf("the rows end at %d; the checkpoint had %d, and the log %d", a.db.Index(), saved, last)
				}
				a.put(1)
				a.expectObjects(15 - lost)
			})
		})
	}
}

func TestRecoverSurvivor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(network)
		a, b := n.newLeader(t), n.newMember(t, "b:1")
		if _, err := Recover(filepath.Join(t.TempDir(), "none"), "c:1"); err == nil {
			t.Error("a missing directory was recovered")
		}
		must(t, <-a.admit(b))
		a.put(3) // less than a checkpoint
		if _, err := Recover(b.dir, "c:1"); err == nil {
			t.Error("a running member was recovered")
		}
		last := a.db.Index()
		must(t, errors.Join(a.Close(), b.Close()))
		if state, err := inspect(b.dir); err != nil || state != (State{b.RaftID(), last, true}) {
			t.Errorf("%+v, %v", state, err)
		}
		b.addr = "c:1"
		for range 2 {
			if id, err := Recover(b.dir, b.addr); err != nil || id != b.RaftID() {
				t.Fatalf("%s, %v", id, err)
			}
		}
		b.start()
		b.awaitLeading()
		b.put(1)
		c := n.newMember(t, "d:1")
		must(t, errors.Join(<-b.admit(c), c.AwaitApplied(t.Context(), b.db.Index())))
		c.expectObjects(4)
	})
}
