// Package vfs is the narrow part of a file system that the storage engine needs.
// Tests put vfs/faultfs in its place, which fails, tears writes and loses data on
// demand. OS is the real file system.
//
// The engine assumes this of a file system: data is durable once Sync has
// returned nil; names are durable once SyncDir of their directory has returned
// nil; Rename replaces a name atomically. After a crash, everything else may be
// there whole, in part or not at all, in any order, but a sector of 512 bytes is
// never torn.
package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"
)

// ErrLocked is returned by Lock when another process, or another opener in this
// one, has the lock.
var ErrLocked = errors.New("locked by another process")

// FS is a file system. Paths are as in package os. Missing files are
// os.ErrNotExist, existing ones os.ErrExist. Safe for concurrent use.
type FS interface {
	// OpenFile opens path; flag is as for os.OpenFile, new files are 0640
	// before the umask.
	OpenFile(path string, flag int) (File, error)
	// Rename moves old to new, replacing new if it is there.
	Rename(oldpath, newpath string) error
	// Remove removes a file or an empty directory.
	Remove(path string) error
	// Mkdir makes one directory; its parent must be there.
	Mkdir(path string) error
	// ReadDir lists the names in a directory, sorted.
	ReadDir(path string) ([]string, error)
	// SyncDir makes the names in a directory durable.
	SyncDir(path string) error
	// Stat describes a file or directory.
	Stat(path string) (Info, error)
	// Space returns the size and free space of the file system that path is on.
	Space(path string) (Space, error)
	// Lock takes the lock of a file without waiting, and creates the file if it
	// does not exist. The lock ends with the process or when the result is
	// closed.
	Lock(path string) (io.Closer, error)
}

// File is an open file. ReadAt, WriteAt and Sync may be called concurrently.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// WriteDirect is WriteAt, but passes the page cache by if FitsDirect and the file system allow that. The bytes
	// still need Sync.
	WriteDirect(p []byte, off int64) (int, error)
	Truncate(size int64) error
	// Punch frees the disk space of the n bytes at off, which are no longer needed. What
	// is read there from then on is undefined. The length of the file stays the same,
	// and nothing changes past its end.
	Punch(off, n int64) error
	// DropCache makes the next reads of n bytes at off come from the disk, as far as they
	// are durable. It may do nothing.
	DropCache(off, n int64)
	// Sync makes the data and the length durable (fdatasync).
	Sync() error
	Size() (int64, error)
}

// A Prefetcher is a File that can read ahead.
type Prefetcher interface{ Prefetch(off, n int64) }

// Prefetch has the disk begin to read n bytes at off into the page cache, if f can. A hard disk then reads them in one
// sweep. Readers that ask for piece after piece would make it jump between them.
func Prefetch(f io.ReaderAt, off, n int64) {
	if p, ok := f.(Prefetcher); ok {
		p.Prefetch(off, n)
	}
}

// Info describes a file.
type Info struct {
	Size     int64
	Modified time.Time
	Dir      bool
}

// Space is the capacity of a file system in bytes. Free is what an unprivileged user may
// still use.
type Space struct {
	All, Free uint64
	Ahead     uint64 // the part of Free that is allocated beyond the ends of the directory's files
	Device    string // names the file system, everywhere; "" when that is not known
}

// ReadFile reads a whole file.
func ReadFile(fs FS, path string) (data []byte, err error) {
	f, err := fs.OpenFile(path, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	data = make([]byte, size)
	n, err := f.ReadAt(data, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return data[:n], nil
}

// Replace durably makes data the content of path, atomically: after a crash the
// file is the old one or the new one. If it fails, it leaves a file path+".tmp"
// behind.
func Replace(fs FS, path string, data []byte) error {
	tmp := path + ".tmp"
	if err := Write(fs, tmp, data); err != nil {
		return err
	}
	if err := fs.Rename(tmp, path); err != nil {
		return err
	}
	return fs.SyncDir(filepath.Dir(path))
}

// Write makes data the content of path, in place, and syncs it. A crash may leave
// any part of it.
func Write(fs FS, path string, data []byte) error {
	return Change(fs, path, Anew, func(f File) error {
		if _, err := f.WriteAt(data, 0); err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
		return nil
	})
}

// Anew is the flag that opens an empty file for writing, in place of any that is there.
const Anew = os.O_RDWR | os.O_CREATE | os.O_TRUNC

// Use opens a file, calls do with it, and closes it.
func Use(fs FS, path string, flag int, do func(File) error) error {
	f, err := fs.OpenFile(path, flag)
	if err != nil {
		return err
	}
	return errors.Join(do(f), f.Close())
}

// Change is Use, and syncs the file once do has succeeded. It does not sync the file's name.
func Change(fs FS, path string, flag int, do func(File) error) error {
	return Use(fs, path, flag, func(f File) error {
		if err := do(f); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return fmt.Errorf("sync %s: %w", path, err)
		}
		return nil
	})
}

// Decode reads a whole file, and returns what decode makes of it.
func Decode[T any](fs FS, path string, decode func([]byte) (*T, error)) (*T, error) {
	b, err := ReadFile(fs, path)
	if err != nil {
		return nil, err
	}
	return decode(b)
}

// Exists reports whether path is there; errors other than its absence are
// returned.
func Exists(fs FS, path string) (bool, error) {
	_, err := fs.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
