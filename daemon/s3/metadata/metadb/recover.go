package metadb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"weedd/cluster/consensus"
	"weedd/daemon/s3/metadata"
)

// State is what the directory of a member holds.
type State struct {
	RaftID    string // "" for none
	LastIndex uint64 // of the log or the checkpoint
	HasRows   bool   // on disk, or as entries that Recover would apply
}

// inspect describes the member in dir, which must not be running. It changes nothing, and reads no
// rows. A missing directory has the zero State.
func inspect(dir string) (State, error) {
	log, err := consensus.InspectLog(dir)
	if err != nil {
		return State{}, fmt.Errorf("read the metadata in %s: %w", dir, err)
	}
	s := State{RaftID: log.RaftID, LastIndex: log.LastIndex, HasRows: log.HasCommands}
	dir = consensus.CurrentDir(dir)
	fs := &guardedFS{FS: vfs.Default, failure: newFailure(vfs.Default, "")}
	if c, _, _ := (&checkpoints{fs: fs, dir: fs.PathJoin(dir, checkpointsDir)}).readNewest(); c != nil {
		s.LastIndex = max(s.LastIndex, c.Index)
		s.HasRows = s.HasRows || c.Rows > 0
	}
	files, _ := fs.List(fs.PathJoin(dir, rowsDir))
	s.HasRows = s.HasRows || slices.ContainsFunc(files, isTable)
	return s, fs.failure.err()
}

// Remains is what Recover would make of a member.
type Remains struct {
	consensus.Remains
	Dropped Changes // those that can be read

	rowsDamaged, checkpointDamaged bool
}

// FindRemains finds out what Recover would keep of the member in dir, which must not be running. It verifies the
// rows and the newest checkpoint, and reads the log that follows the intact ones. Damage is reported in the result,
// not as an error. A member that has never stored a command has the zero result. It changes nothing.
func FindRemains(dir string) (r Remains, err error) {
	state, err := inspect(dir)
	if err != nil || !state.HasRows {
		return r, err
	}
	dir = consensus.CurrentDir(dir)
	// A part that is missing or damaged comes back as its zero value, and so adds nothing to what is kept.
	applied, rowsErr := readOnly(filepath.Join(dir, rowsDir), verifyRows)
	saved, checkpointErr := readOnly(filepath.Join(dir, checkpointsDir), verifyCheckpoint)
	for _, err := range []error{rowsErr, checkpointErr} {
		if err != nil && !errors.Is(err, consensus.ErrDamaged) {
			return r, err
		}
	}
	r.rowsDamaged, r.checkpointDamaged = rowsErr != nil, checkpointErr != nil
	r.Remains, err = consensus.FindRemains(dir, saved.describe(), max(applied, saved.Rows), r.Dropped.Add) // Add counts the lost commands
	return r, err
}

// Recover makes the member in dir the only one of a new group, at the internal address addr. The
// member must not be running. All entries of its log count as committed. Recover sets damaged rows and
// checkpoints aside, and uses the rest. If it is interrupted, it must be called again. It returns the
// raft id of the member.
func Recover(dir, addr string) (raftID string, err error) {
	remains, err := FindRemains(dir)
	if err != nil {
		return "", err
	}
	if !remains.Usable {
		return "", fmt.Errorf("%s has no metadata that can be read", dir)
	}
	return consensus.RecoverDisk(dir, addr, func(dir string) (consensus.DiskMachine, error) {
		if err := remains.setDamagedAside(dir); err != nil {
			return nil, err
		}
		db, err := open(vfs.Default, dir, UsualCaches, slog.New(slog.DiscardHandler))
		return machine{db}, err
	})
}

// RecoveredFrom returns where the log in dir ended before Recover. The member must not have run since.
func RecoveredFrom(dir string) (consensus.Position, error) {
	fs := &guardedFS{FS: vfs.Default, failure: newFailure(vfs.Default, "")}
	c, _, err := (&checkpoints{fs: fs, dir: fs.PathJoin(dir, checkpointsDir)}).readNewest()
	if c == nil {
		return consensus.Position{}, fmt.Errorf("read the recovered metadata in %s: %w", dir, cmp.Or(err, fs.failure.err(), consensus.ErrDamaged))
	}
	return consensus.Checkpoint{Index: c.Index, Meta: c.Meta}.RecoveredFrom()
}

// setDamagedAside renames the rows and the checkpoints in dir if they are damaged, and then removes
// the note of damage, so that the rest can be opened.
func (r Remains) setDamagedAside(dir string) error {
	db, err := lockDir(vfs.Default, dir, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	aside := ".damaged-" + time.Now().UTC().Format("20060102T150405.000")
	if r.rowsDamaged { // guardedFS reports a failed rename at syncDir
		_ = db.fs.Rename(db.path(rowsDir), db.path(rowsDir+aside))
	}
	if r.checkpointDamaged {
		_ = db.fs.Rename(db.path(checkpointsDir), db.path(checkpointsDir+aside))
	}
	return errors.Join(db.fs.syncDir(dir), db.fs.RemoveAll(db.path(damageFile)), db.fs.syncDir(dir), db.close())
}

// readOnly calls read for dir with a guarded file system that writes no note of damage. It returns the first
// failure that the file system has seen. For a missing directory it returns the zero value, without calling read.
func readOnly[T any](dir string, read func(*guardedFS, string) (T, error)) (T, error) {
	var none, result T
	fs := &guardedFS{FS: vfs.Default, failure: newFailure(vfs.Default, "")}
	if _, err := fs.Stat(dir); isMissing(err) {
		return none, nil
	}
	_ = fs.failure.run(func() (err error) {
		result, err = read(fs, dir)
		return err
	})
	if fs.failure.stopped() {
		return none, context.Cause(fs.failure.ctx)
	}
	return result, nil
}

// verifyRows compares the checksums of all tables that Pebble uses in dir, and returns the index of the
// last entry in the rows. A table that a crash has left incomplete is not in use, and so is not read.
func verifyRows(fs *guardedFS, dir string) (index uint64, err error) {
	const isReadOnly = true
	e, err := openEngine(fs, dir, UsualCaches, slog.New(slog.DiscardHandler), isReadOnly)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, e.close()) }()
	var levels [][]pebble.SSTableInfo
	if err := e.use(func() (err error) { levels, err = e.db.SSTables(); return err }); err != nil {
		return 0, err
	}
	for _, table := range slices.Concat(levels...) {
		name := table.BackingSSTNum.String() + ".sst"
		if err := verifyFile(fs, fs.PathJoin(dir, name), file{Name: name}); err != nil {
			return 0, err
		}
	}
	snapshot, err := e.snapshot()
	if err != nil {
		return 0, err
	}
	defer snapshot.Close()
	return metadata.Applied(snapshot)
}

// verifyCheckpoint compares the checksums of the newest checkpoint in dir, and returns it. It returns
// an empty one if there is none.
func verifyCheckpoint(fs *guardedFS, dir string) (checkpoint, error) {
	saved := &checkpoints{fs: fs, dir: dir}
	c, _, err := saved.readNewest()
	if c == nil {
		return checkpoint{}, err
	}
	for _, f := range c.Files {
		if err := verifyFile(fs, fs.PathJoin(saved.path(c.Index), f.Name), f); err != nil {
			return checkpoint{}, err
		}
	}
	return *c, nil
}
