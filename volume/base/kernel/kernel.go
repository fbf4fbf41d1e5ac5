// Package kernel has the system calls that only Linux offers. Each has a twin in portable.go, for macOS and FreeBSD.
// The build tag "portable" selects the twins on Linux too, so that they can be tested.
package kernel

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// FileSystem is what statfs tells.
type FileSystem struct {
	All, Free uint64 // bytes; Free is what a user other than root can take
	Kind      Kind
	ReadOnly  bool
}

// Kind is a type of file system that needs special treatment. All others are 0.
type Kind int

// The kinds.
const (
	XFS         Kind = iota + 1
	Pooled           // btrfs or ZFS, whose subvolumes share their space
	Renumbering      // it may make up its inode numbers
	InMemory
	Overlay
)

// TCPStats are the counters of a TCP connection.
type TCPStats struct {
	Segments  uint32        // received, including acknowledgements and keep-alive probes
	SinceData time.Duration // since data was last received, or the connection was made
	Written   uint64        // bytes that the kernel has accepted
	Acked     uint64        // bytes that the peer has acknowledged
}

// User is the user and group of a process.
type User struct{ UID, GID int }

// FileSystemOf describes the file system that path is on.
func FileSystemOf(path string) (FileSystem, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return FileSystem{}, fmt.Errorf("statfs %s: %w", path, err)
	}
	return Describe(&st), nil
}

// Control makes a system call on f, and repeats it if a signal interrupts it.
func Control(f *os.File, op string, do func(fd int) error) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = conn.Control(func(fd uintptr) {
		for {
			failed = do(int(fd))
			if !errors.Is(failed, unix.EINTR) {
				return
			}
		}
	})
	if failed != nil {
		return &os.PathError{Op: op, Path: f.Name(), Err: failed}
	}
	return err
}
