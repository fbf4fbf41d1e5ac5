package metadb

import (
	"errors"
	"io"
	"os"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// guardedFS hides failed writes from Pebble, which would end the process or retry without a pause.
// The first error stops the DB. From then on all changes seem to succeed, and none reaches the
// disk. So the files stay as a crash at that moment would leave them, and Pebble can be closed.
//
// Nothing is durable until syncDir has returned nil: only that reports an earlier error.
type guardedFS struct {
	vfs.FS
	failure *failure
	closing atomic.Bool // reads of tables fail, which ends a long compaction
}

func isMissing(err error) bool { return errors.Is(err, os.ErrNotExist) }

// change runs do, which changes the disk, unless the DB has stopped. An error of do stops the DB. The
// result is always nil, because Pebble must not see the error.
func (fs *guardedFS) change(do func() error) error {
	if !fs.failure.stopped() {
		if err := do(); err != nil {
			fs.failure.stop(err)
		}
	}
	return nil
}

// noteRead stops the DB if a read has failed. A missing file or a short one is no fault of the disk.
func (fs *guardedFS) noteRead(err error) error {
	if err != nil && !isMissing(err) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		fs.failure.stop(err)
	}
	return err
}

// openToWrite calls open, and makes the file private, since rows hold secrets. If open fails or the DB
// has stopped, it returns a file that discards all writes.
func (fs *guardedFS) openToWrite(open func() (vfs.File, error)) (vfs.File, error) {
	f := &guardedFile{fs: fs}
	_ = fs.change(func() error {
		file, err := open()
		if err != nil {
			return err
		}
		f.File = file
		if file.Fd() != vfs.InvalidFd {
			_ = unix.Fchmod(int(file.Fd()), 0o600) // some file systems have no modes; the directory is private, too
		}
		return nil
	})
	return f, nil
}

func (fs *guardedFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.openToWrite(func() (vfs.File, error) { return fs.FS.Create(name, c) })
}

func (fs *guardedFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return fs.openToWrite(func() (vfs.File, error) { return fs.FS.OpenReadWrite(name, c, opts...) })
}

func (fs *guardedFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.openToWrite(func() (vfs.File, error) { return fs.FS.ReuseForWrite(from, to, c) })
}

func (fs *guardedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, opts...)
	if err != nil {
		return nil, fs.noteRead(err)
	}
	return &guardedFile{f, fs}, nil
}

func (fs *guardedFS) OpenDir(name string) (vfs.File, error) {
	f, err := fs.FS.OpenDir(name)
	if fs.noteRead(err) != nil {
		return nil, err
	}
	return &guardedFile{f, fs}, nil
}

// Link returns its error, so that the caller can copy the file instead.
func (fs *guardedFS) Link(from, to string) error {
	if fs.failure.stopped() {
		return nil
	}
	return fs.FS.Link(from, to)
}

func (fs *guardedFS) Remove(name string) error {
	return fs.change(func() error {
		if err := fs.FS.Remove(name); !isMissing(err) {
			return err
		}
		return nil
	})
}

func (fs *guardedFS) RemoveAll(name string) error {
	return fs.change(func() error { return fs.FS.RemoveAll(name) })
}

func (fs *guardedFS) Rename(from, to string) error {
	return fs.change(func() error { return fs.FS.Rename(from, to) })
}

func (fs *guardedFS) MkdirAll(dir string, _ os.FileMode) error {
	return fs.change(func() error { return fs.FS.MkdirAll(dir, 0o700) })
}

func (fs *guardedFS) Lock(name string) (io.Closer, error) {
	lock, err := fs.FS.Lock(name)
	return lock, fs.noteRead(err)
}

// List lists a directory. After an error of the disk it stops the DB and returns an empty list, because
// pebble.Open lists as its last step, and would leave goroutines and files open if that failed.
func (fs *guardedFS) List(dir string) ([]string, error) {
	list, err := fs.FS.List(dir)
	if fs.noteRead(err) != nil && !isMissing(err) {
		return nil, nil
	}
	return list, err
}

// Stat does not blame the disk for a bare name. pebble.Open asks for obsolete files without their directory,
// and so looks into the working directory, which may be closed to weedd's user.
func (fs *guardedFS) Stat(name string) (vfs.FileInfo, error) {
	info, err := fs.FS.Stat(name)
	if name == fs.PathBase(name) {
		return info, err
	}
	return info, fs.noteRead(err)
}

func (fs *guardedFS) Unwrap() vfs.FS { return fs.FS }

// syncDir makes the names in dir durable. It fails if any change before it has failed.
func (fs *guardedFS) syncDir(dir string) error {
	return fs.failure.run(func() error {
		d, err := fs.OpenDir(dir)
		if err != nil {
			return err
		}
		return errors.Join(d.Sync(), d.Close())
	})
}

// makeDurableDir creates dir and its parents if they are missing.
func (fs *guardedFS) makeDurableDir(dir string) error {
	parent := fs.PathDir(dir)
	if _, err := fs.Stat(parent); isMissing(err) && parent != dir {
		if err := fs.makeDurableDir(parent); err != nil {
			return err
		}
	}
	return errors.Join(fs.MkdirAll(dir, 0), fs.syncDir(parent))
}

// guardedFile is a file of a guardedFS.
type guardedFile struct {
	vfs.File // nil if the DB stopped before the file was created
	fs       *guardedFS
}

func (f *guardedFile) Read(p []byte) (int, error) {
	if f.File == nil {
		return 0, f.fs.failure.err()
	}
	n, err := f.File.Read(p)
	return n, f.fs.noteRead(err)
}

func (f *guardedFile) ReadAt(p []byte, off int64) (int, error) {
	if f.fs.failure.stopped() || f.fs.closing.Load() {
		return 0, errClosed
	}
	n, err := f.File.ReadAt(p, off)
	return n, f.fs.noteRead(err)
}

func (f *guardedFile) Stat() (vfs.FileInfo, error) {
	if f.File == nil {
		return nil, f.fs.failure.err()
	}
	info, err := f.File.Stat()
	return info, f.fs.noteRead(err)
}

func (f *guardedFile) Write(p []byte) (int, error) {
	return len(p), f.fs.change(func() error { _, err := f.File.Write(p); return err })
}

func (f *guardedFile) WriteAt(p []byte, off int64) (int, error) {
	return len(p), f.fs.change(func() error { _, err := f.File.WriteAt(p, off); return err })
}

func (f *guardedFile) Sync() error     { return f.fs.change(func() error { return f.File.Sync() }) }
func (f *guardedFile) SyncData() error { return f.fs.change(func() error { return f.File.SyncData() }) }

func (f *guardedFile) SyncTo(length int64) (full bool, err error) {
	err = f.fs.change(func() (err error) { full, err = f.File.SyncTo(length); return err })
	return full, err
}

// Preallocate does nothing. Only Pebble's own log would use it.
func (f *guardedFile) Preallocate(_, _ int64) error { return nil }

func (f *guardedFile) Fd() uintptr {
	if f.File == nil {
		return vfs.InvalidFd
	}
	return f.File.Fd()
}

func (f *guardedFile) Close() error {
	if f.File != nil {
		_ = f.fs.noteRead(f.File.Close())
	}
	return nil
}

func readFile(fs vfs.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// writeFile writes and syncs a new file. It returns only an error of r: one of the disk stops the DB,
// and the next syncDir reports it.
func writeFile(fs *guardedFS, path string, r io.Reader) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	f = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: 1 << 20}) // a long sync would delay the logs
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Sync(), f.Close())
}
