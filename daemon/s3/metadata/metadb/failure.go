package metadb

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"weedd/cluster/consensus"
	"weedd/volume"
	"weedd/volume/base/iolock"
)

// failure is the first error of a DB. Only that error tells damage from a failing disk, since later
// ones may be its consequences.
type failure struct {
	ctx    context.Context // its cause is the error
	cancel context.CancelCauseFunc
	disk   vfs.FS
	note   string // the path of damageFile

	mu    iolock.Mutex
	ended bool // by stop or by wait
}

func newFailure(disk vfs.FS, note string) *failure {
	f := &failure{disk: disk, note: note}
	f.ctx, f.cancel = context.WithCancelCause(context.Background())
	return f
}

// damageError says which data is lost.
type damageError struct{ error }

func (e damageError) Unwrap() []error { return []error{e.error, consensus.ErrDamaged} }

func damagef(format string, args ...any) error { return damageError{fmt.Errorf(format, args...)} }

// stop stops the DB with err, unless it has stopped before. Damage is also noted in a file, because
// the next start reads too little to find it again.
func (f *failure) stop(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return
	}
	f.ended = true
	if pebble.IsCorruptionError(err) {
		err = damageError{err}
	}
	f.cancel(err)
	if errors.Is(err, consensus.ErrDamaged) {
		f.writeNote(err.Error())
	}
}

// writeNote writes why the files are damaged, unless such a note exists. It ignores errors: without
// the note, the damage is only found later.
func (f *failure) writeNote(why string) {
	if _, err := f.disk.Stat(f.note); err == nil {
		return
	}
	if file, err := f.disk.Create(f.note, vfs.WriteCategoryUnspecified); err == nil {
		_, _ = io.WriteString(file, why)
		_ = file.Sync()
		_ = file.Close()
	}
}

// wait waits for a call of stop that is under way, and makes later calls do nothing. So no note is
// written after the directory has been unlocked.
func (f *failure) wait() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ended = true
}

func (f *failure) stopped() bool { return f.ctx.Err() != nil }

// err returns nil while the DB works. Otherwise its result matches volume.ErrUnavailable.
func (f *failure) err() error {
	if !f.stopped() {
		return nil
	}
	return fmt.Errorf("%w: the metadata of this master has stopped: %w", volume.ErrUnavailable, context.Cause(f.ctx))
}

// run calls step unless the DB has stopped. An error or a panic of step stops it. If the DB has
// stopped for any reason by the time step returns, run returns that failure.
func (f *failure) run(step func() error) (err error) {
	if f.stopped() {
		return f.err()
	}
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v", v)
		}
		if err != nil {
			f.stop(err)
		}
		if f.stopped() {
			err = f.err()
		}
	}()
	return step()
}
