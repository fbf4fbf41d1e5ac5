// Package metadb keeps the rows of package metadata in Pebble, as the state machine of a
// consensus.Group.
//
// Pebble has no log of its own here, since raft has one. So a crash takes the rows back to their
// last flush, and raft applies the rest again. The directory of a member holds:
//
//	raft-id, raft.db   package consensus
//	journal            package consensus, for rule N23
//	committed, fork    package consensus, for rule N15
//	rows/              Pebble
//	checkpoints/N/     the rows up to log index N, mostly as hard links; raft's snapshot
//	damaged            if it exists, why these files must not be used again
//
// The first error of the disk or of Pebble stops the DB, and never the process (rule N11). Its
// owner then closes the Group, and opens it again later.
package metadb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"weedd/cluster/consensus"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/iolock"
)

// The names in the directory of a member.
const (
	rowsDir        = "rows"
	checkpointsDir = "checkpoints"
	damageFile     = "damaged"
	lockFile       = "lock"
	tmpSuffix      = ".tmp" // not complete
	oldSuffix      = ".old" // replaced
)

// DB is the rows of one member. All methods are safe for concurrent use.
type DB struct {
	dir         string
	caches      int // bytes
	fs          *guardedFS
	log         *slog.Logger
	failure     *failure
	lock        io.Closer
	checkpoints *checkpoints
	usage       usage

	replacing iolock.Mutex // held while the engine or the newest checkpoint is replaced
	engine    atomic.Pointer[engine]
	index     atomic.Uint64

	closing  sync.Once
	closeErr error
}

// Open starts the member in o.Dir, with the rows as its machine. Closing the Group closes the DB.
// The result of a proposal is a []metadata.Outcome, or an error if the DB has stopped.
//
// If the files are damaged, the member starts empty, and Group.StateError says so. If the disk is
// full or fails, Open fails. caches is UsualCaches, or a part of that.
func Open(o consensus.Options, caches int) (*DB, *consensus.Group, error) {
	return openGroup(vfs.Default, o, caches)
}

func openGroup(disk vfs.FS, o consensus.Options, caches int) (db *DB, _ *consensus.Group, err error) {
	o.Name = "names"
	o.OpenMachine = func(dir string) (_ consensus.DiskMachine, err error) {
		db, err = open(disk, dir, caches, o.Log.With("group", o.Name))
		return machine{db}, err
	}
	group, err := consensus.Open(o)
	if err != nil {
		return nil, nil, err
	}
	return db, group, nil
}

// open opens the rows in dir, and creates them if there are none.
func open(disk vfs.FS, dir string, caches int, log *slog.Logger) (*DB, error) {
	db, err := lockDir(disk, dir, log)
	if err != nil {
		return nil, err
	}
	db.caches = caches
	if err := db.failure.run(db.load); err != nil {
		return nil, errors.Join(fmt.Errorf("open the metadata in %s: %w", dir, db.Err()), db.close())
	}
	return db, nil
}

// lockDir creates dir if it is missing, and locks it. It returns a DB that has read nothing yet.
func lockDir(disk vfs.FS, dir string, log *slog.Logger) (*DB, error) {
	failure := newFailure(disk, disk.PathJoin(dir, damageFile))
	db := &DB{dir: dir, caches: UsualCaches, fs: &guardedFS{FS: disk, failure: failure}, log: log, failure: failure}
	db.checkpoints = &checkpoints{fs: db.fs, dir: db.path(checkpointsDir)}
	err := db.fs.makeDurableDir(dir)
	if err == nil {
		db.lock, err = disk.Lock(db.path(lockFile))
	}
	if err != nil {
		return nil, fmt.Errorf("open the metadata in %s: %w", dir, err)
	}
	return db, nil
}

func (db *DB) path(name string) string { return db.fs.PathJoin(db.dir, name) }

// load opens the checkpoints and the rows, unless a note says that they are damaged. Raft makes a checkpoint
// durable before it installs it, so after a crash the rows may be older than the checkpoint, and load installs it.
func (db *DB) load() error {
	if why, err := readFile(db.fs, db.path(damageFile)); !isMissing(err) {
		return errors.Join(err, damagef("%s", why))
	}
	if err := db.checkpoints.load(); err != nil {
		return err
	}
	if err := db.openRows(); err != nil {
		return err
	}
	if err := db.install(); err != nil {
		return err
	}
	return db.removeLeftovers()
}

// openRows opens Pebble on the directory of the rows, and reads the index of the last entry in them.
func (db *DB) openRows() error {
	const isReadOnly = false
	e, err := openEngine(db.fs, db.path(rowsDir), db.caches, db.log, isReadOnly)
	if err != nil {
		return err
	}
	db.engine.Store(e)
	snapshot, err := e.snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Close()
	index, err := metadata.Applied(snapshot)
	db.index.Store(index)
	return err
}

// install replaces the rows by the newest checkpoint, if they are older. It prepares the new directory
// beside the old one, and then swaps the two. Snapshots that are open fail from then on.
func (db *DB) install() error {
	db.replacing.Lock()
	defer db.replacing.Unlock()
	c := db.checkpoints.newest()
	if db.Index() >= c.Rows {
		return nil
	}
	rows := db.path(rowsDir)
	if err := errors.Join(db.removeLeftovers(), db.checkpoints.link(c, rows+tmpSuffix)); err != nil {
		return err
	}
	if err := db.engine.Load().close(); err != nil {
		return err
	}
	if err := errors.Join(db.fs.Rename(rows, rows+oldSuffix), db.fs.Rename(rows+tmpSuffix, rows), db.fs.syncDir(db.dir)); err != nil {
		return err
	}
	if err := db.openRows(); err != nil {
		return err
	}
	if db.Index() < c.Rows {
		return damagef("checkpoint %d ends at entry %d instead of %d", c.Index, db.Index(), c.Rows)
	}
	db.log.Info("the metadata was replaced by a checkpoint", "index", c.Index, "bytes", c.streamSize())
	return db.removeLeftovers()
}

func (db *DB) removeLeftovers() error {
	return errors.Join(db.fs.RemoveAll(db.path(rowsDir+tmpSuffix)), db.fs.RemoveAll(db.path(rowsDir+oldSuffix)))
}

// apply carries out one entry of the log as one batch, which also stores the entry's index. It skips
// an entry that the rows have already. Any error stops the DB.
func (db *DB) apply(index uint64, entry []byte) (outcomes []metadata.Outcome, err error) {
	err = db.failure.run(func() error {
		if index <= db.Index() {
			return nil
		}
		e, err := metadata.Decode[metadata.Entry](entry)
		if err != nil {
			return fmt.Errorf("apply entry %d: %w", index, err)
		}
		err = db.engine.Load().write(func(b metadata.Batch) (err error) {
			outcomes, err = metadata.Apply(b, index, e)
			return err
		})
		if err != nil {
			return fmt.Errorf("apply entry %d: %w", index, err)
		}
		db.index.Store(index)
		return nil
	})
	return outcomes, err
}

// Snapshot returns the rows as they are now. The caller must close it.
func (db *DB) Snapshot() (*Snapshot, error) { return db.engine.Load().snapshot() }

// Cached returns a reader of the present rows that uses only the cache of rows, and so never waits for the disk. It
// fails with errNotCached for a row that no snapshot has read lately, for scans, and once another entry is applied.
func (db *DB) Cached() metadata.Reader { return db.engine.Load().cached() }

// Index returns the index of the last entry in the rows. Group.Applied can be higher, since it counts empty entries.
func (db *DB) Index() uint64 { return db.index.Load() }

// Failed returns a channel that is closed when an error has stopped the DB.
func (db *DB) Failed() <-chan struct{} { return db.failure.ctx.Done() }

// Err returns that error, or nil. It matches consensus.ErrDamaged if data is lost.
func (db *DB) Err() error { return context.Cause(db.failure.ctx) }

// closeTimeout is how long close waits for Pebble.
const closeTimeout = 10 * time.Second

// close closes the files. If Pebble hangs, the directory stays locked until it returns.
func (db *DB) close() error {
	db.closing.Do(func() {
		closed := make(chan error, 1)
		go func() {
			var err error
			if e := db.engine.Load(); e != nil {
				err = e.close()
			}
			db.failure.wait()
			closed <- errors.Join(err, db.lock.Close())
		}()
		select {
		case db.closeErr = <-closed:
		case <-time.After(closeTimeout):
			db.closeErr = fmt.Errorf("close the metadata: the disk of %s hangs", db.dir)
		}
	})
	return db.closeErr
}

// machine is the DB as package consensus sees it.
type machine struct{ *DB }

func (m machine) Apply(index uint64, _ time.Time, entry []byte) any {
	outcomes, err := m.apply(index, entry)
	if err != nil {
		return fmt.Errorf("%w: %v", volume.ErrOutcomeUnknown, err) // other members apply it
	}
	return outcomes
}

func (m machine) Version() uint8   { return metadata.FirstVersion }
func (m machine) Install() error   { return m.failure.run(m.install) }
func (m machine) Stop(cause error) { m.failure.stop(cause) }
func (m machine) Close() error     { return m.close() }

func (m machine) Newest() consensus.Checkpoint { return m.checkpoints.newest().describe() }

// Save makes a durable copy of the rows, which becomes the newest checkpoint.
func (m machine) Save(c consensus.Checkpoint) error {
	m.replacing.Lock()
	defer m.replacing.Unlock()
	saved := &checkpoint{Index: c.Index, Meta: c.Meta, Rows: m.Index()}
	return m.checkpoints.add(saved, func(dir string) error {
		return m.failure.run(func() (err error) {
			if err := m.engine.Load().checkpoint(dir); err != nil {
				return err
			}
			saved.Files, err = listFiles(m.fs, dir)
			return err
		})
	})
}

func (m machine) Send() (consensus.Checkpoint, io.ReadCloser, error) {
	c, release, err := m.checkpoints.acquire()
	if err != nil {
		return consensus.Checkpoint{}, nil, err
	}
	return c.describe(), &sender{fs: m.fs, dir: m.checkpoints.path(c.Index), checkpoint: c, release: release}, nil
}

// Receive stores a checkpoint that the leader sends. It reads the stream to its end, even if that
// checkpoint is here already.
func (m machine) Receive(c consensus.Checkpoint, r io.Reader) error {
	m.replacing.Lock()
	defer m.replacing.Unlock()
	received := &checkpoint{Index: c.Index}
	err := m.checkpoints.add(received, func(dir string) error { return receive(m.fs, dir, received, r, c.Check) })
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, r)
	return err
}
