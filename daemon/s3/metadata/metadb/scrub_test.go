package metadb

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"weedd/cluster/consensus"
)

func TestTheScrubFindsDamageAndLeavesTheDBRunning(t *testing.T) {
	db := openDB(t, vfs.Default, t.TempDir())
	must(t, errors.Join(db.ScrubRows(t.Context()), db.ScrubCheckpoint(t.Context()), applyUpTo(db, 3), save(db)))
	must(t, errors.Join(db.ScrubRows(t.Context()), db.ScrubCheckpoint(t.Context())))

	flipTables(t, db.checkpoints.path(3))
	if rows, saved := db.ScrubRows(t.Context()), db.ScrubCheckpoint(t.Context()); rows != nil || !errors.Is(saved, consensus.ErrDamaged) {
		t.Errorf("with a damaged checkpoint: %v, %v", rows, saved)
	}
	flipTables(t, db.path(rowsDir))
	if err := db.ScrubRows(t.Context()); !errors.Is(err, consensus.ErrDamaged) {
		t.Errorf("with a damaged table: %v", err)
	}
	tables, _ := filepath.Glob(filepath.Join(db.path(rowsDir), "*.sst"))
	must(t, os.Remove(tables[0]))
	if err := db.ScrubRows(t.Context()); !errors.Is(err, consensus.ErrDamaged) {
		t.Errorf("without a table: %v", err)
	}
	must(t, db.Err())
}

func TestTheScrubTakesOnlyABadSectorForDamage(t *testing.T) {
	dir := t.TempDir()
	db := openDB(t, vfs.Default, dir)
	must(t, errors.Join(applyUpTo(db, 3), save(db)))
	for cause, isDamage := range map[error]bool{syscall.EIO: true, syscall.EMFILE: false} {
		failing := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt {
				return &os.PathError{Op: "read", Path: op.Path, Err: cause}
			}
			return nil
		}))
		reader := &DB{fs: &guardedFS{FS: failing}, checkpoints: db.checkpoints}
		if err := reader.ScrubCheckpoint(t.Context()); err == nil || errors.Is(err, consensus.ErrDamaged) != isDamage {
			t.Errorf("%v: %v", cause, err)
		}
	}
}
