package faultfs

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"weedd/volume/base/vfs"
)

// Mounts is the file system of a host: its disks by mount point, "/" for the root. A path goes
// to the disk with the longest mount point that contains it, and that point is the disk's "/".
// A mount point shows in its parent only if the disk below has a directory there. Errors name
// the whole path. Mount points must be clean, and the map must not change while it is in use.
type Mounts map[string]*FS

var _ vfs.FS = Mounts(nil)

// resolve returns the disk of a path, and the path on that disk.
func (m Mounts) resolve(path string) (fs *FS, inner string) {
	path = filepath.Clean(path)
	for point := path; filepath.IsAbs(point); point = filepath.Dir(point) {
		if fs := m[point]; fs != nil {
			return fs, "/" + strings.TrimPrefix(path[len(point):], "/")
		}
		if point == "/" {
			break
		}
	}
	return nil, ""
}

// onDisk calls do with the disk of a path, and the path on that disk.
func onDisk[T any](m Mounts, kind Kind, path string, do func(*FS, string) (T, error)) (result T, err error) {
	fs, inner := m.resolve(path)
	if fs == nil {
		return result, pathError(kind, path, os.ErrNotExist)
	}
	result, err = do(fs, inner)
	return result, withPath(kind, path, err)
}

// do is onDisk for operations without a result.
func (m Mounts) do(kind Kind, path string, do func(*FS, string) error) error {
	_, err := onDisk(m, kind, path, func(fs *FS, inner string) (struct{}, error) { return struct{}{}, do(fs, inner) })
	return err
}

// withPath makes err name path, as the errors of package os do.
func withPath(kind Kind, path string, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	if inner, ok := err.(*os.PathError); ok {
		err = inner.Err
	}
	return pathError(kind, path, err)
}

// OpenFile implements vfs.FS.
func (m Mounts) OpenFile(path string, flag int) (vfs.File, error) {
	f, err := onDisk(m, Open, path, func(fs *FS, inner string) (vfs.File, error) { return fs.OpenFile(inner, flag) })
	if err != nil {
		return nil, err
	}
	return &mounted{file: f.(*file), mounts: m, whole: path}, nil
}

// Rename implements vfs.FS. It fails with EXDEV between disks.
func (m Mounts) Rename(oldpath, newpath string) error {
	return m.do(Rename, oldpath, func(fs *FS, from string) error {
		other, to := m.resolve(newpath)
		if other != fs {
			return syscall.EXDEV
		}
		return fs.Rename(from, to)
	})
}

// Remove implements vfs.FS. It fails with EBUSY for a mount point.
func (m Mounts) Remove(path string) error {
	return m.do(Remove, path, func(fs *FS, inner string) error {
		if inner == "/" {
			return syscall.EBUSY
		}
		return fs.Remove(inner)
	})
}

// Mkdir implements vfs.FS.
func (m Mounts) Mkdir(path string) error { return m.do(Mkdir, path, (*FS).Mkdir) }

// ReadDir implements vfs.FS.
func (m Mounts) ReadDir(path string) ([]string, error) {
	return onDisk(m, ReadDir, path, (*FS).ReadDir)
}

// SyncDir implements vfs.FS.
func (m Mounts) SyncDir(path string) error { return m.do(SyncDir, path, (*FS).SyncDir) }

// Stat implements vfs.FS.
func (m Mounts) Stat(path string) (vfs.Info, error) { return onDisk(m, Stat, path, (*FS).Stat) }

// Space implements vfs.FS.
func (m Mounts) Space(path string) (vfs.Space, error) { return onDisk(m, Space, path, (*FS).Space) }

// Lock implements vfs.FS.
func (m Mounts) Lock(path string) (io.Closer, error) { return onDisk(m, Lock, path, (*FS).Lock) }

// mounted is a file that was opened through Mounts.
type mounted struct {
	*file
	mounts Mounts
	whole  string // its path on the host
}

func (f *mounted) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.file.ReadAt(p, off)
	return n, withPath(Read, f.whole, err)
}

func (f *mounted) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.file.WriteAt(p, off)
	return n, withPath(Write, f.whole, err)
}

func (f *mounted) Size() (int64, error) {
	n, err := f.file.Size()
	return n, withPath(Size, f.whole, err)
}

func (f *mounted) Truncate(size int64) error {
	return withPath(Truncate, f.whole, f.file.Truncate(size))
}

func (f *mounted) WriteDirect(p []byte, off int64) (int, error) { return f.WriteAt(p, off) }

func (f *mounted) Punch(off, n int64) error { return withPath(Punch, f.whole, f.file.Punch(off, n)) }
func (f *mounted) Sync() error              { return withPath(Sync, f.whole, f.file.Sync()) }
func (f *mounted) Close() error             { return withPath("close", f.whole, f.file.Close()) }

// Is reports whether path leads to f.
func (f *mounted) Is(path string) (bool, error) {
	fs, inner := f.mounts.resolve(path)
	if fs != f.fs {
		return false, nil
	}
	return f.file.Is(inner)
}
