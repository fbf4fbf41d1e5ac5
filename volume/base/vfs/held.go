package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"weedd/volume/base/iolock"
)

// Tracker is an FS that remembers the name of each open file, through its own renames and
// removals. So it can tell when another program has removed or replaced a file. Such a file
// is still complete as long as it is open, and TrackedFile.PutBack gives it its name again.
type Tracker struct {
	FS

	mu   sync.Mutex // not held during I/O
	open map[string][]*TrackedFile
}

// NewTracker returns a Tracker for fs. The files that it opens are of type *TrackedFile.
func NewTracker(fs FS) *Tracker { return &Tracker{FS: fs, open: map[string][]*TrackedFile{}} }

// TrackedFile is a file that a Tracker has opened. Reads take no lock.
type TrackedFile struct {
	fs   *Tracker
	file atomic.Pointer[File]

	nameMu iolock.Mutex // held while the name is changed or checked; locked before writeMu
	path   string       // "" once the file has lost its name through fs; guarded by fs.mu

	writeMu iolock.RWMutex // changes of the file share it; PutBack locks it for each of its steps
	twin    *twin          // set while PutBack runs
}

// twin is the copy that PutBack makes. It gets every change that the original gets.
type twin struct {
	File
	writeErr atomic.Pointer[error]
}

// OpenFile implements FS.
func (h *Tracker) OpenFile(path string, flag int) (File, error) {
	f, err := h.FS.OpenFile(path, flag)
	if err != nil {
		return nil, err
	}
	held := &TrackedFile{fs: h, path: path}
	held.file.Store(&f)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.open[path] = append(h.open[path], held)
	return held, nil
}

// At returns the file that has been open at path for the longest; nil if there is none.
func (h *Tracker) At(path string) *TrackedFile {
	h.mu.Lock()
	defer h.mu.Unlock()
	if open := h.open[path]; len(open) > 0 {
		return open[0]
	}
	return nil
}

// Rename implements FS.
func (h *Tracker) Rename(oldpath, newpath string) error {
	if oldpath == newpath {
		return h.FS.Rename(oldpath, newpath)
	}
	return h.rename(oldpath, newpath, func() error { return h.FS.Rename(oldpath, newpath) })
}

// Remove implements FS.
func (h *Tracker) Remove(path string) error {
	return h.rename(path, "", func() error { return h.FS.Remove(path) })
}

// rename calls do, which gives the file at from the name to, or no name if to is "". It then updates the
// paths of the open files. Their names are locked meanwhile, so that Orphaned does not take the change for
// another program's.
func (h *Tracker) rename(from, to string, do func() error) error {
	h.mu.Lock()
	touched := slices.Concat(h.open[min(from, to)], h.open[max(from, to)]) // always locked in one order
	h.mu.Unlock()
	for _, f := range touched {
		f.nameMu.Lock()
		defer f.nameMu.Unlock()
	}
	if err := do(); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range touched {
		switch f.path {
		case from:
			f.setPathLocked(to)
		case to:
			f.setPathLocked("")
		}
	}
	return nil
}

// setPathLocked lists f under path in its Tracker, or nowhere if path is "".
func (f *TrackedFile) setPathLocked(path string) {
	open := f.fs.open
	open[f.path] = slices.DeleteFunc(open[f.path], func(o *TrackedFile) bool { return o == f })
	if len(open[f.path]) == 0 {
		delete(open, f.path)
	}
	f.path = path
	if path != "" {
		open[path] = append(open[path], f)
	}
}

// Path returns the name that the file should have; "" if it was closed, or has lost its name
// through the Tracker.
func (f *TrackedFile) Path() string {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	return f.path
}

// pathChecker is a File that can tell whether a path leads to it.
type pathChecker interface {
	Is(path string) (bool, error)
}

// Is reports whether path leads to f.
func (f osFile) Is(path string) (bool, error) {
	open, err := f.Stat()
	if err != nil {
		return false, err
	}
	there, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil && os.SameFile(open, there), err
}

// Orphaned reports whether another program has certainly removed or replaced the file.
func (f *TrackedFile) Orphaned() bool {
	f.nameMu.Lock()
	defer f.nameMu.Unlock()
	file, can := f.current().(pathChecker)
	path := f.Path()
	if !can || path == "" {
		return false
	}
	is, err := file.Is(path)
	return err == nil && !is
}

func (f *TrackedFile) current() File { return *f.file.Load() }

// putBackPiece is how much PutBack copies at a time. Writes wait for one piece.
const putBackPiece = 1 << 20

// PutBack durably copies an orphaned file to its name, and makes f use the copy. The bytes
// before from are left out. f may be read and changed meanwhile, but only one PutBack may
// run. beforePiece is called before each piece. beforeRename is called when the copy is
// complete, and may move away what has the name now. If either returns an error, f stays as it was.
func (f *TrackedFile) PutBack(from int64, beforePiece func() error, beforeRename func() error) (err error) {
	path, fs := f.Path(), f.fs.FS
	if path == "" {
		return os.ErrClosed
	}
	file, err := fs.OpenFile(path+".tmp", os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	t := &twin{File: file}
	defer func() {
		f.writeMu.Lock()
		defer f.writeMu.Unlock()
		f.twin = nil
		if f.current() != file {
			err = errors.Join(err, file.Close())
			_ = fs.Remove(path + ".tmp") // it may have been renamed
		}
	}()
	if err := f.fillTwin(t, from, beforePiece); err != nil {
		return err
	}
	return f.switchToTwin(t, path, beforeRename)
}

// fillTwin copies f to t from the offset from on, and syncs t. Writes to f go on meanwhile, and reach t too.
func (f *TrackedFile) fillTwin(t *twin, from int64, beforePiece func() error) error {
	size, err := f.attachTwin(t)
	if err != nil {
		return err
	}
	buf := make([]byte, putBackPiece)
	for at := from; at < size; at += putBackPiece {
		if err := beforePiece(); err != nil {
			return err
		}
		if err := f.copyPiece(buf, at); err != nil {
			return err
		}
	}
	return t.Sync() // so that the sync in switchToTwin, for which writes wait, has little to do
}

// attachTwin makes t as long as f, and has it get all changes from now on.
func (f *TrackedFile) attachTwin(t *twin) (size int64, err error) {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	if size, err = f.current().Size(); err != nil {
		return 0, err
	}
	f.twin = t
	return size, t.Truncate(size)
}

// copyPiece copies the piece at an offset to the twin. Writes wait meanwhile, so that it cannot overwrite a
// newer one there.
func (f *TrackedFile) copyPiece(buf []byte, at int64) error {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	n, err := f.current().ReadAt(buf, at)
	if n > 0 && (err == nil || errors.Is(err, io.EOF)) {
		_, err = f.twin.WriteAt(buf[:n], at)
	}
	if errors.Is(err, io.EOF) { // it was truncated meanwhile
		return nil
	}
	return err
}

// switchToTwin durably renames the complete twin t to path, and makes f use it from now on.
func (f *TrackedFile) switchToTwin(t *twin, path string, beforeRename func() error) error {
	f.nameMu.Lock()
	defer f.nameMu.Unlock()
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	if f.Path() != path {
		return fmt.Errorf("%s is no longer in use: %w", path, os.ErrClosed)
	}
	if err := t.writeErr.Load(); err != nil {
		return *err
	}
	if err := t.Sync(); err != nil {
		return err
	}
	if err := beforeRename(); err != nil {
		return err
	}
	if err := f.fs.FS.Rename(path+".tmp", path); err != nil {
		return err
	}
	if err := f.fs.FS.SyncDir(filepath.Dir(path)); err != nil {
		return errors.Join(err, f.fs.FS.Remove(path)) // f stays orphaned, and the next try starts over
	}
	old := f.current()
	f.file.Store(&t.File)
	f.twin = nil
	return old.Close()
}

// change applies do to the file, and to its twin if there is one. A failure of either spoils the twin, but
// the caller gets only the file's error.
func (f *TrackedFile) change(do func(File) error) error {
	f.writeMu.RLock()
	defer f.writeMu.RUnlock()
	err := do(f.current())
	if t := f.twin; t != nil {
		if writeErr := errors.Join(err, do(t.File)); writeErr != nil {
			t.writeErr.Store(&writeErr)
		}
	}
	return err
}

// WriteAt implements File.
func (f *TrackedFile) WriteAt(p []byte, off int64) (int, error) { return f.write(File.WriteAt, p, off) }

// WriteDirect implements File.
func (f *TrackedFile) WriteDirect(p []byte, off int64) (int, error) {
	return f.write(File.WriteDirect, p, off)
}

func (f *TrackedFile) write(method func(File, []byte, int64) (int, error), p []byte, off int64) (n int, err error) {
	err = f.change(func(to File) error {
		written, err := method(to, p, off)
		if to == f.current() {
			n = written
		}
		return err
	})
	return n, err
}

// Truncate implements File.
func (f *TrackedFile) Truncate(size int64) error {
	return f.change(func(to File) error { return to.Truncate(size) })
}

// Punch implements File.
func (f *TrackedFile) Punch(off, n int64) error {
	return f.change(func(to File) error { return to.Punch(off, n) })
}

// Sync implements File.
func (f *TrackedFile) Sync() error {
	f.writeMu.RLock()
	defer f.writeMu.RUnlock()
	return f.current().Sync()
}

// ReadAt implements File. It repeats a read that has failed while PutBack replaced and closed the file.
func (f *TrackedFile) ReadAt(p []byte, off int64) (int, error) {
	for {
		file := f.file.Load()
		if n, err := (*file).ReadAt(p, off); err == nil || f.file.Load() == file {
			return n, err
		}
	}
}

// Size implements File. Like ReadAt, it tries again if PutBack has replaced the file.
func (f *TrackedFile) Size() (int64, error) {
	for {
		file := f.file.Load()
		if n, err := (*file).Size(); err == nil || f.file.Load() == file {
			return n, err
		}
	}
}

// DropCache implements File.
func (f *TrackedFile) DropCache(off, n int64) { f.current().DropCache(off, n) }

// Prefetch implements Prefetcher.
func (f *TrackedFile) Prefetch(off, n int64) { Prefetch(f.current(), off, n) }

// Close implements File.
func (f *TrackedFile) Close() error {
	f.fs.mu.Lock()
	f.setPathLocked("")
	f.fs.mu.Unlock()
	f.writeMu.RLock() // not while PutBack changes the file
	defer f.writeMu.RUnlock()
	return f.current().Close()
}
