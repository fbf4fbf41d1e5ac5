package store

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"syscall"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// A copy that failed must stay failed after a restart: after a failed fsync the
// page cache holds bytes that never reached the disk, and marks them as clean
// (rule R5). So the failure is noted twice. What counts is the note in the node's
// ledger, as the disk of the copy may be the broken one. The other is a file next
// to the copy, if that can be written; it goes where the disk goes. If
// both are on the broken disk, neither may be written; see dropCacheAfter.

// fail ends the copy because of err: nothing is written to it any more, also after a restart. It returns
// the error for the caller, which is that of the first failure. Two kinds of errors say nothing about
// the disk, and leave the copy as it is: the files were closed, or could not be reopened for a harmless
// reason, such as a lack of descriptors.
func (v *Volume) fail(err error) error {
	if errors.Is(err, os.ErrClosed) {
		return fmt.Errorf("%w: volume %d: %w", volume.ErrClosed, v.id, err)
	}
	if isHarmlessReopenError(err) {
		return err
	}
	if !v.setFailed(err) {
		return v.Failed()
	}
	v.log.Error("copy failed and accepts no more writes", "volume", v.id, "copy", v.copy, "err", err)
	// The failure is noted twice: this disk may be broken, and it may be moved to another node.
	t := v.trustedLengths()
	if err := v.opts.Ledger.MarkFailed(v.id, v.copy, t); err != nil {
		v.log.Error("could not record a failed copy in this node's ledger", "volume", v.id, "copy", v.copy, "err", err)
	}
	v.markMu.Lock()
	defer v.markMu.Unlock()
	if v.isDropped {
		return v.Failed()
	}
	if err := v.Location().Replace(format.ExtFailure, format.EncodeFailureMark(v.id, v.copy, t, err.Error())); err != nil {
		v.log.Warn("could not write the failure mark next to a failed copy", "volume", v.id, "copy", v.copy, "err", err)
	}
	return v.Failed()
}

// markDropped is called before the files of v are removed. A write that is still under way may fail later. Its
// failure mark would stay behind, or lie beside the next copy of the volume, so none is written from now on.
func (v *Volume) markDropped() {
	v.markMu.Lock()
	defer v.markMu.Unlock()
	v.isDropped = true
}

// isHarmlessReopenError reports whether vfs.Limited could not reopen a file for a reason that
// passes, or that the monitor of the directory or the fileGuard deals with.
func isHarmlessReopenError(err error) bool {
	return errors.Is(err, vfs.ErrReopen) && (vfs.NoDescriptors(err) || volume.IsAny(err, syscall.ENOMEM, syscall.EROFS, vfs.ErrGone))
}

// trustedLengths returns how much of v can be trusted when it fails. Durable bytes are
// included: they may have been acknowledged before this copy heard that they are
// committed. With sync "os" nothing is known to be durable.
func (v *Volume) trustedLengths() format.TrustedLengths {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.opts.Sync == SyncOS {
		return format.TrustedLengths{Committed: v.committed, Durable: v.committed}
	}
	return format.TrustedLengths{Committed: v.committed, Durable: v.durable}
}

// failUntilReopened is fail for a change that may be half done, and that the next Open finishes or
// undoes. If the error is a passing one, such as a full disk, the failure is noted only in memory, so
// it ends when the copy is opened again.
func (v *Volume) failUntilReopened(err error) error {
	if volumedir.TransientKind(err) == nil {
		return v.fail(err)
	}
	if v.setFailed(err) {
		v.log.Error("copy accepts no more writes until it is reopened", "volume", v.id, "copy", v.copy, "err", err)
	}
	return v.Failed()
}

// setFailed notes err as the reason of the failure and reports whether it is
// the first.
func (v *Volume) setFailed(err error) bool {
	err = fmt.Errorf("%w: volume %d: copy %s failed: %w", volume.ErrReadOnly, v.id, v.copy, err)
	first := v.failed.CompareAndSwap(nil, &err)
	if first {
		v.opts.failures.Add(1)
	}
	return first
}

// Failures returns a number that rises whenever a copy has failed, or a failed one is newly served.
func (s *Store) Failures() uint64 { return s.opts.failures.Load() }

// failOwner ends the copy whose log or index is at path, because a sync of that file has failed.
func (s *Store) failOwner(path string, err error) {
	for _, v := range ofKind[*Volume](s.allOpen()) {
		if ext, ok := strings.CutPrefix(path, v.base); ok && (ext == format.ExtDat || ext == format.ExtLog || ext == format.ExtIdx) {
			_ = v.fail(err) // the copy's next write or report tells
		}
	}
}

// recallFailure finds out whether the copy failed in an earlier run, from its failure mark and from
// the ledger. If so, it fails the copy again, and sets v.trusted to the lower lengths of the two:
// anything beyond them may only be in the page cache.
func (v *Volume) recallFailure() error {
	v.trusted = format.TrustedLengths{Committed: math.MaxInt64, Durable: math.MaxInt64}
	b, err := vfs.ReadFile(v.opts.FS, v.base+format.ExtFailure)
	switch {
	case err == nil:
		t, reason := format.DecodeFailureMark(b, v.copy)
		v.trusted = t
		v.setFailed(fmt.Errorf("in an earlier run: %s", reason))
	case !errors.Is(err, os.ErrNotExist):
		return err
	}
	if v.opts.Ledger == nil {
		return nil
	}
	if t, failed := v.opts.Ledger.Failure(v.id, v.copy); failed {
		v.trusted = format.TrustedLengths{Committed: min(v.trusted.Committed, t.Committed), Durable: min(v.trusted.Durable, t.Durable)}
		v.setFailed(errors.New("in an earlier run, according to this node's ledger"))
	}
	return nil
}
