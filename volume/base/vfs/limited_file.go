package vfs

import (
	"container/list"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"syscall"

	"weedd/volume/base/iolock"
)

// parked is added to file.users while a file has no descriptor. It keeps the count negative, so that
// tryAcquire fails.
const parked = -1 << 40

// limitedFile is a file whose descriptor may be closed while nobody uses it. It is then called parked.
// While it has a descriptor, its operations take no lock.
type limitedFile struct {
	pool *filePool
	flag int // for reopening

	users    atomic.Int64 // operations under way, plus parked
	inner    Identified   // changes only under mu, while the file is parked
	used     atomic.Bool  // since its last turn to be parked
	unsynced atomic.Bool  // a change has ended since the last sync began

	mu       iolock.Mutex // held while the file is parked, reopened or closed
	identity Identity     // when it was last parked
	closed   bool

	synced  atomic.Bool           // it was synced before; an earlier process may have left unsynced bytes
	syncErr atomic.Pointer[error] // of a sync by park, until Sync returns it

	path    string        // guarded by pool.mu; "" after Close
	element *list.Element // in pool.open; guarded by pool.mu
}

// tryAcquire makes f.inner usable until release, if the file has a descriptor.
func (f *limitedFile) tryAcquire() bool {
	if f.users.Add(1) > 0 {
		return true
	}
	f.release()
	return false
}

func (f *limitedFile) release() { f.users.Add(-1) }

// acquire makes f.inner usable until release, and reopens the file if necessary.
func (f *limitedFile) acquire() error {
	if !f.used.Load() {
		f.used.Store(true)
	}
	if f.tryAcquire() {
		return nil
	}
	f.pool.makeRoom()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tryAcquire() {
		return nil
	}
	inner, err := f.reopenLocked(f.flag)
	if err != nil {
		return err
	}
	f.inner = inner
	f.pool.addOpen(f)
	f.users.Add(1 - parked) // it is no longer parked, and the caller uses it
	return nil
}

// reopenLocked opens a parked file by its name, and checks that it is still the same.
func (f *limitedFile) reopenLocked(flag int) (Identified, error) {
	if f.closed {
		return nil, os.ErrClosed
	}
	path := f.pool.pathOf(f)
	inner, err := f.openIfSame(path, flag)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrReopen, path, err)
	}
	return inner, nil
}

// openIfSame opens path. The error is ErrGone if another file has that name now, or none.
func (f *limitedFile) openIfSame(path string, flag int) (Identified, error) {
	opened, err := f.pool.fs.OpenFile(path, flag)
	if errors.Is(err, os.ErrNotExist) {
		return nil, ErrGone // callers take os.ErrNotExist for a file that need not be there
	}
	if err != nil {
		return nil, err
	}
	if err := f.checkSame(opened); err != nil {
		_ = opened.Close() // nothing was written
		return nil, err
	}
	return opened.(Identified), nil
}

// checkSame returns ErrGone unless opened is the file that f was when it was parked.
func (f *limitedFile) checkSame(opened File) error {
	inner, ok := opened.(Identified)
	if !ok {
		return ErrGone
	}
	now, err := inner.Identity()
	if err != nil {
		return err
	}
	if !f.identity.Same(now) {
		return ErrGone
	}
	return nil
}

// park syncs the file if it has unsynced changes, and closes its descriptor. It leaves a file open that is
// in use, or that could not be found again by its name. It returns the error of the sync, and also keeps it
// for the next Sync.
func (f *limitedFile) park() (syncErr error) {
	if !f.mu.TryLock() {
		return nil
	}
	defer f.mu.Unlock()
	if f.closed || !f.users.CompareAndSwap(0, parked) {
		return nil
	}
	if named, err := f.inner.Is(f.pool.pathOf(f)); err != nil || !named {
		f.users.Add(-parked)
		return nil
	}
	if f.unsynced.Swap(false) {
		if syncErr = f.inner.Sync(); syncErr != nil {
			f.syncErr.CompareAndSwap(nil, &syncErr)
		}
		f.synced.Store(true)
	}
	var err error
	if f.identity, err = f.inner.Identity(); err != nil { // after the sync, which may change the file's time
		f.users.Add(-parked)
		return syncErr
	}
	f.pool.removeOpen(f)
	_ = f.inner.Close() // nothing is left to write
	return syncErr
}

// peek calls do with the file, without counting that as a use. A parked file is opened only for
// that, and for reading.
func (f *limitedFile) peek(do func(Identified) error) error {
	if !f.tryAcquire() {
		f.mu.Lock()
		defer f.mu.Unlock()
		if !f.tryAcquire() {
			inner, err := f.reopenLocked(os.O_RDONLY)
			if err != nil {
				return err
			}
			defer inner.Close() // nothing was written
			return do(inner)
		}
	}
	defer f.release()
	return do(f.inner)
}

// ReadAt implements File.
func (f *limitedFile) ReadAt(p []byte, off int64) (n int, err error) {
	f.pool.begin()
	err = f.acquire()
	if err == nil {
		n, err = f.inner.ReadAt(p, off)
		f.release()
	} else if errors.Is(err, syscall.EROFS) { // the disk has become read-only
		err = f.peek(func(inner Identified) (err error) {
			n, err = inner.ReadAt(p, off)
			return err
		})
	}
	f.pool.end(err != nil && err != io.EOF)
	return n, err
}

// change calls do, which changes the file, while the file has a descriptor. It then marks the file as
// unsynced.
func (f *limitedFile) change(do func() error) error {
	f.pool.begin()
	defer f.pool.end(true)
	if err := f.acquire(); err != nil {
		return err
	}
	defer f.release()
	defer f.unsynced.Store(true)
	return do()
}

// WriteAt implements File.
func (f *limitedFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.change(func() (err error) {
		n, err = f.inner.WriteAt(p, off)
		return err
	})
	return n, err
}

// WriteDirect implements File.
func (f *limitedFile) WriteDirect(p []byte, off int64) (n int, err error) {
	err = f.change(func() (err error) {
		n, err = f.inner.WriteDirect(p, off)
		return err
	})
	return n, err
}

// Truncate implements File.
func (f *limitedFile) Truncate(size int64) error {
	return f.change(func() error { return f.inner.Truncate(size) })
}

// Punch implements File.
func (f *limitedFile) Punch(off, n int64) error {
	return f.change(func() error { return f.inner.Punch(off, n) })
}

// Sync implements File. A file that was synced when it was parked is not reopened. So a lack of
// descriptors never fails the sync of a write.
func (f *limitedFile) Sync() error {
	f.pool.begin()
	defer f.pool.end(true)
	if !f.tryAcquire() {
		if f.isParkedAndSynced() {
			return f.popSyncErr()
		}
		if err := f.acquire(); err != nil {
			return errors.Join(f.popSyncErr(), err)
		}
	}
	defer f.release()
	f.unsynced.Store(false)
	err := f.inner.Sync()
	f.synced.Store(err == nil)
	if earlier := f.popSyncErr(); earlier != nil {
		return earlier
	}
	return err
}

func (f *limitedFile) isParked() bool { return f.users.Load() < 0 }

func (f *limitedFile) isParkedAndSynced() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.closed && f.isParked() && f.synced.Load()
}

// popSyncErr returns the error of a sync by park, once, as the kernel would have.
func (f *limitedFile) popSyncErr() error {
	if err := f.syncErr.Swap(nil); err != nil {
		return *err
	}
	return nil
}

// Size implements File.
func (f *limitedFile) Size() (size int64, err error) {
	err = f.peek(func(inner Identified) (err error) {
		size, err = inner.Size()
		return err
	})
	return size, err
}

// DropCache implements File.
func (f *limitedFile) DropCache(off, n int64) {
	_ = f.peek(func(inner Identified) error { // it may do nothing
		inner.DropCache(off, n)
		return nil
	})
}

// Prefetch implements Prefetcher.
func (f *limitedFile) Prefetch(off, n int64) {
	_ = f.peek(func(inner Identified) error { // the read that follows has the error
		Prefetch(inner, off, n)
		return nil
	})
}

// Is reports whether path leads to the file.
func (f *limitedFile) Is(path string) (is bool, err error) {
	err = f.peek(func(inner Identified) (err error) {
		is, err = inner.Is(path)
		return err
	})
	if errors.Is(err, ErrGone) {
		return false, nil
	}
	return is, err
}

// Close implements File. It does not wait for operations under way.
func (f *limitedFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return os.ErrClosed
	}
	f.closed = true
	f.pool.setPath(f, "")
	if f.isParked() {
		return f.popSyncErr()
	}
	f.pool.removeOpen(f)
	return errors.Join(f.popSyncErr(), f.inner.Close())
}
