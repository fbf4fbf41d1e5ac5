package metadb

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"golang.org/x/sys/unix"

	"weedd/volume/base/kernel"
	"weedd/volume/base/pace"
)

// scrubRate is how many bytes a scrub reads in a second, on average.
const scrubRate = 32 << 20

// ScrubRows reads the tables of the rows from the disk, and compares their checksums. Its error matches
// consensus.ErrDamaged if data is lost. It does not stop the DB, whose other rows may still be of use.
func (db *DB) ScrubRows(ctx context.Context) error {
	e := db.engine.Load()
	tables, err := e.tables()
	if err != nil {
		return err
	}
	for name, size := range tables {
		damage := db.scrubTable(ctx, db.fs.PathJoin(db.path(rowsDir), name), size)
		if damage == nil {
			continue
		}
		left, err := e.tables() // a compaction may have removed it
		if err != nil {
			return err
		}
		if _, live := left[name]; live {
			return damage
		}
	}
	return nil
}

// ScrubCheckpoint compares the checksums of the tables in the newest checkpoint, as ScrubRows does for the rows.
func (db *DB) ScrubCheckpoint(ctx context.Context) error {
	c, release, err := db.checkpoints.acquire()
	if err != nil {
		return nil // there is none yet
	}
	defer release()
	for _, f := range c.Files {
		if !isTable(f.Name) {
			continue
		}
		if err := db.scrubTable(ctx, db.fs.PathJoin(db.checkpoints.path(c.Index), f.Name), f.Size); err != nil {
			return err
		}
	}
	return nil
}

// Discard stops the DB for the damage that a scrub has returned. Its files are never used again.
func (db *DB) Discard(damage error) { db.failure.stop(damage) }

// scrubTable waits as long as scrubRate asks for a table of this size, and then verifies it on the disk. It bypasses
// guardedFS, which would stop the DB: a sector that cannot be read is damage, and reopening the DB would not help.
func (db *DB) scrubTable(ctx context.Context, path string, size int64) error {
	if !pace.Sleep(ctx, time.Duration(float64(size)/scrubRate*float64(time.Second))) {
		return ctx.Err()
	}
	if f, err := db.fs.FS.Open(path); err == nil {
		_ = kernel.DropCache(int(f.Fd()), 0, 0) // the kernel's cache would hide the damage
		_ = f.Close()
	}
	err := verifyTable(db.fs.FS, path)
	if err == nil {
		return nil
	}
	if _, ofSystem := errors.AsType[*fs.PathError](err); ofSystem && !isMissing(err) && !errors.Is(err, unix.EIO) {
		return err // such as too many open files, which says nothing about the table
	}
	return damagef("%s: %w", path, err)
}

// tables returns the sizes of the files that hold the rows, by their names.
func (e *engine) tables() (map[string]int64, error) {
	sizes := map[string]int64{}
	return sizes, e.use(func() error {
		levels, err := e.db.SSTables()
		for _, level := range levels {
			for _, table := range level {
				sizes[table.BackingSSTNum.String()+".sst"] = int64(table.Size)
			}
		}
		return err
	})
}
