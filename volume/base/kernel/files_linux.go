//go:build !portable

package kernel

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// NoAccessTime is the flag of open with which reads leave the time of access alone.
const NoAccessTime = unix.O_NOATIME

// SyncData makes the bytes and the length of f durable.
func SyncData(f *os.File) error { return Control(f, "fdatasync", unix.Fdatasync) }

// StartWriteback sends a range of a file to the disk, and does not wait for it.
func StartWriteback(fd int, off, n int64) error {
	return unix.SyncFileRange(fd, off, n, unix.SYNC_FILE_RANGE_WRITE)
}

// Allocate gives a file blocks for its first n bytes.
func Allocate(fd int, n int64) error { return unix.Fallocate(fd, 0, 0, n) }

// Punch frees the blocks of a range of a file.
func Punch(fd int, off, n int64) error {
	return unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, n)
}

// DropCache drops a range of a file from the page cache. A length of 0 reaches to the end.
func DropCache(fd int, off, n int64) error { return unix.Fadvise(fd, off, n, unix.FADV_DONTNEED) }

// Prefetch begins to read a range of a file into the page cache.
func Prefetch(fd int, off, n int64) error { return unix.Fadvise(fd, off, n, unix.FADV_WILLNEED) }

// ReopenDirect opens a file a second time, for writes that pass the page cache by.
//
// It refuses a file of FUSE. mergerfs moves a file off a full branch only for the descriptor that writes, so the
// other would go on with the deleted file.
func ReopenDirect(fd int) (int, error) {
	var st unix.Statfs_t
	if err := unix.Fstatfs(fd, &st); err != nil || uint32(st.Type) == unix.FUSE_SUPER_MAGIC {
		return -1, cmp.Or(err, errors.ErrUnsupported)
	}
	return unix.Open(fmt.Sprint("/proc/self/fd/", fd), unix.O_WRONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
}

// getGeneration is FS_IOC_GETVERSION of linux/fs.h.
const getGeneration = 0x80007601 | unix.SizeofLong<<16

// Born returns the time of a file's creation, or else its inode's generation, or else 0.
func Born(fd int) int64 {
	var x unix.Statx_t
	if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &x); err == nil && x.Mask&unix.STATX_BTIME != 0 {
		return x.Btime.Sec*1e9 + int64(x.Btime.Nsec)
	}
	generation, _ := unix.IoctlGetInt(fd, getGeneration) // 0 where it is not supported
	return int64(generation)
}

// zfsMagic is the type that statfs reports for OpenZFS.
const zfsMagic = 0x2fc12fc1

var kinds = map[uint32]Kind{
	unix.XFS_SUPER_MAGIC: XFS, unix.BTRFS_SUPER_MAGIC: Pooled, zfsMagic: Pooled, unix.TMPFS_MAGIC: InMemory, unix.OVERLAYFS_SUPER_MAGIC: Overlay,
	unix.FUSE_SUPER_MAGIC: Renumbering, unix.MSDOS_SUPER_MAGIC: Renumbering, unix.EXFAT_SUPER_MAGIC: Renumbering,
	unix.CIFS_SUPER_MAGIC: Renumbering, unix.SMB2_SUPER_MAGIC: Renumbering, unix.V9FS_MAGIC: Renumbering,
}

// Describe reads an answer of statfs as statvfs does: blocks are counted in fragments.
// Bsize is the preferred size of a transfer, which on network file systems is some
// hundred times as much. If the kernel gives no fragment size, both are the same.
func Describe(st *unix.Statfs_t) FileSystem {
	unit := uint64(cmp.Or(st.Frsize, st.Bsize))
	return FileSystem{All: st.Blocks * unit, Free: st.Bavail * unit, Kind: kinds[uint32(st.Type)], ReadOnly: st.Flags&unix.ST_RDONLY != 0}
}
