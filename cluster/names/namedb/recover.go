package namedb

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"weedd/cluster/consensus"
)

// State is what the directory of a member holds.
type State struct {
	RaftID    string // "" for none
	LastIndex uint64 // of the log or the checkpoint
	HasRows   bool   // on disk, or as entries that Recover would apply
}

// Inspect describes the member in dir, which must not be running. It changes nothing, and reads no
// rows. A missing directory has the zero State.
func Inspect(dir string) (State, error) {
	log, err := consensus.InspectLog(dir)
	if err != nil {
		return State{}, fmt.Errorf("read the names in %s: %w", dir, err)
	}
	s := State{RaftID: log.RaftID, LastIndex: log.LastIndex, HasRows: log.HasCommands}
	dir = consensus.CurrentDir(dir)
	fs := &guardedFS{FS: vfs.Default, failure: newFailure(vfs.Default, "")}
	if c, _, _ := (&checkpoints{fs: fs, dir: fs.PathJoin(dir, checkpointsDir)}).readNewest(); c != nil {
		s.LastIndex, s.HasRows = max(s.LastIndex, c.Index), s.HasRows || c.Rows > 0
	}
	files, _ := fs.List(fs.PathJoin(dir, rowsDir))
	s.HasRows = s.HasRows || slices.ContainsFunc(files, isTable)
	return s, fs.failure.err()
}

// Recover makes the member in dir the only one of a new group, at the internal address addr. The
// member must not be running. All entries of its log count as committed. Of damaged files, Recover
// uses the rows or the checkpoint, whichever is intact. If it is interrupted, it must be called
// again. It returns the raft id of the member.
func Recover(dir, addr string) (raftID string, err error) {
	state, err := Inspect(dir)
	if err != nil {
		return "", err
	}
	if !state.HasRows {
		return "", fmt.Errorf("%s has no names", dir)
	}
	log := slog.New(slog.DiscardHandler)
	return consensus.RecoverDisk(dir, addr, func(dir string) (consensus.DiskMachine, error) {
		db, err := open(vfs.Default, dir, log)
		if errors.Is(err, consensus.ErrDamaged) {
			if err = salvage(vfs.Default, dir, log); err == nil {
				db, err = open(vfs.Default, dir, log)
			}
		}
		return machine{db}, err
	})
}

// RecoveredFrom returns where the log in dir ended before Recover. The member must not have run since.
func RecoveredFrom(dir string) (consensus.Position, error) {
	fs := &guardedFS{FS: vfs.Default, failure: newFailure(vfs.Default, "")}
	c, _, err := (&checkpoints{fs: fs, dir: fs.PathJoin(dir, checkpointsDir)}).readNewest()
	if c == nil {
		return consensus.Position{}, fmt.Errorf("read the recovered names in %s: %w", dir, cmp.Or(err, fs.failure.err(), consensus.ErrDamaged))
	}
	return consensus.Checkpoint{Index: c.Index, Meta: c.Meta}.RecoveredFrom()
}

// salvage sets aside the rows or the checkpoints, if they are damaged. It reads all their files.
func salvage(disk vfs.FS, dir string, log *slog.Logger) error {
	rowsErr := withLockedDir(disk, dir, log, verifyRows)
	checkpointErr := withLockedDir(disk, dir, log, verifyCheckpoint)
	for _, err := range []error{rowsErr, checkpointErr} {
		if err != nil && !errors.Is(err, consensus.ErrDamaged) {
			return err
		}
	}
	if rowsErr != nil && checkpointErr != nil {
		return fmt.Errorf("the names in %s are damaged (%w): recover another master, or restore a backup", dir, rowsErr)
	}
	return withLockedDir(disk, dir, log, func(db *DB) error {
		aside := ".damaged-" + time.Now().UTC().Format("20060102T150405.000")
		if rowsErr != nil {
			_ = db.fs.Rename(db.path(rowsDir), db.path(rowsDir+aside))
		}
		if checkpointErr != nil {
			_ = db.fs.Rename(db.path(checkpointsDir), db.path(checkpointsDir+aside))
		}
		return errors.Join(db.fs.syncDir(db.dir), db.fs.Remove(db.path(damageFile)), db.fs.syncDir(db.dir))
	})
}

// withLockedDir calls f with a DB that has read nothing yet.
func withLockedDir(disk vfs.FS, dir string, log *slog.Logger, f func(*DB) error) error {
	db, err := lockDir(disk, dir, log)
	if err != nil {
		return err
	}
	_ = db.failure.run(func() error { return f(db) })
	closeErr := db.close()
	return cmp.Or(db.Err(), closeErr)
}

func verifyRows(db *DB) error {
	if err := errors.Join(db.openRows(), db.failure.err()); err != nil {
		return err
	}
	if err := db.engine.Load().close(); err != nil { // so that no compaction removes a table
		return err
	}
	list, err := db.fs.List(db.path(rowsDir))
	for _, name := range list {
		if isTable(name) && err == nil {
			err = verifyFile(db.fs, db.fs.PathJoin(db.path(rowsDir), name), file{Name: name})
		}
	}
	return err
}

func verifyCheckpoint(db *DB) error {
	err := db.checkpoints.load()
	c := db.checkpoints.newest()
	for _, f := range c.Files {
		if err == nil {
			err = verifyFile(db.fs, db.fs.PathJoin(db.checkpoints.path(c.Index), f.Name), f)
		}
	}
	return err
}
