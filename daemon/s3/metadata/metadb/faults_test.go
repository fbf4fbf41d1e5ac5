package metadb

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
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
)

// lifeOfMember opens a new member, saves two checkpoints, and installs that of a leader. It stores
// the index of each checkpoint that is durable.
func lifeOfMember(disk vfs.FS, c consensus.Checkpoint, stream []byte, durable *atomic.Uint64) (err error) {
	db, err := open(disk, "/data/metadata", UsualCaches, quiet)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.close(), db.Err()) }()
	for _, last := range []uint64{2, 4} {
		if err := errors.Join(applyUpTo(db, last), save(db)); err != nil {
			return err
		}
		durable.Store(last)
	}
	if err := (machine{db}).Receive(c, bytes.NewReader(stream)); err != nil {
		return err
	}
	durable.Store(c.Index)
	return machine{db}.Install()
}

// expectUsable opens what a crash or an error has left. Raft continues after the newest checkpoint,
// so the rows must not be older (rule N9).
func expectUsable(t *testing.T, disk vfs.FS, durable uint64, after errorfs.Op) {
	t.Helper()
	db, err := open(disk, "/data/metadata", UsualCaches, quiet)
	if err != nil {
		t.Fatalf("after %+v: %v", after, err)
	}
	defer db.close()
	if saved := db.checkpoints.newest().Index; saved < durable || db.Index() < saved {
		t.Fatalf("after %+v: checkpoint %d was durable, but the newest is %d, and the rows end at %d", after, durable, saved, db.Index())
	}
	expectNumbered(t, db)
}

// crashingDisk is a disk that can be copied as a crash would leave it.
type crashingDisk struct {
	*vfs.MemFS
	mu sync.Mutex // MemFS.Link takes its read lock twice, and would deadlock with CrashClone
}

func (d *crashingDisk) Link(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.MemFS.Link(from, to)
}

// stride returns 1, or with -short the distance between the steps that a test tries. That is odd, because the tests
// alternate between two kinds of fault.
func stride() int {
	if testing.Short() {
		return 11
	}
	return 1
}

func TestCrashAtEveryStep(t *testing.T) {
	c, stream := streamOf(t, 8)
	type crash struct {
		disk    *vfs.MemFS
		durable uint64
		before  errorfs.Op
	}
	var (
		crashes []crash
		durable atomic.Uint64
		disk    = &crashingDisk{MemFS: vfs.NewCrashableMem()}
		random  = rand.New(rand.NewPCG(1, 2))
	)
	note := func(op errorfs.Op) error {
		disk.mu.Lock()
		defer disk.mu.Unlock()
		if op.Kind.ReadOrWrite() == errorfs.OpIsRead || op.Kind == errorfs.OpFileClose {
			return nil
		}
		for _, kept := range []int{0, 100} { // a power cut, and a process that is killed
			was := durable.Load()
			crashes = append(crashes, crash{disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: random}), was, op})
		}
		return nil
	}
	must(t, lifeOfMember(errorfs.Wrap(disk, errorfs.InjectorFunc(note)), c, stream, &durable))
	_ = note(errorfs.Op{Kind: errorfs.OpCreate, Path: "the end"})
	for i := 0; i < len(crashes); i += stride() {
		expectUsable(t, crashes[i].disk, crashes[i].durable, crashes[i].before)
	}
	t.Logf("%d crashes", len(crashes))
}

// A full or failing disk stops the DB, and never counts as damage. The bubble would report a Close
// that hangs, and goroutines that remain.
func TestErrorAtEveryStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stream := streamOf(t, 8)
		for step := int64(1); ; step += int64(stride()) {
			var (
				ops     atomic.Int64
				failed  errorfs.Op
				durable atomic.Uint64
				disk    = vfs.NewMem()
			)
			fail := func(op errorfs.Op) error {
				switch n := ops.Add(1); {
				case n == step:
					failed = op
					return syscall.EIO
				case n > step && step%2 == 0 && op.Kind.ReadOrWrite() == errorfs.OpIsWrite: // half of the disks stay full
					return syscall.ENOSPC
				}
				return nil
			}
			err := lifeOfMember(errorfs.Wrap(disk, errorfs.InjectorFunc(fail)), c, stream, &durable)
			synctest.Wait()
			if ops.Load() < step {
				must(t, err)
				t.Logf("%d steps", step)
				return
			}
			if errors.Is(err, consensus.ErrDamaged) || err != nil && !errors.Is(err, syscall.EIO) && !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("after %+v: %v", failed, err)
			}
			expectUsable(t, disk, durable.Load(), failed)
		}
	})
}

func TestCloseDoesNotWaitForACompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const read = time.Second
		var slow atomic.Bool
		mem := vfs.NewMem()
		db := openDB(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if slow.Load() && op.Kind == errorfs.OpFileReadAt {
				time.Sleep(read)
			}
			return nil
		})), "/data/metadata")
		for db.engine.Load().db.Metrics().Compact.NumInProgress == 0 {
			slow.Store(false)
			must(t, applyUpTo(db, db.Index()+30))
			slow.Store(true)
			must(t, save(db))
			synctest.Wait()
		}
		began := time.Now()
		must(t, errors.Join(db.close(), db.Err()))
		if time.Since(began) > read {
			t.Errorf("closing took %v", time.Since(began))
		}
		expectUsable(t, mem, db.Index(), errorfs.Op{})
	})
}

// runuser -u weedd keeps root's home as the working directory.
func TestTheRowsOpenInAWorkingDirectoryThatIsClosed(t *testing.T) {
	dir := t.TempDir()
	disk := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpStat && !strings.HasPrefix(op.Path, "/") {
			return &os.PathError{Op: "stat", Path: op.Path, Err: syscall.EACCES}
		}
		return nil
	}))
	for range 3 { // each start makes files of the last one obsolete
		db, err := open(disk, dir, UsualCaches, quiet)
		must(t, err)
		must(t, errors.Join(db.Err(), db.close()))
	}
}
