package vfs

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"weedd/volume"
)

// ErrReopen says that the descriptor of a file was closed to save descriptors, and that the file
// cannot be opened again now. Nothing was read or changed, and it is no sign of damage.
var ErrReopen = fmt.Errorf("%w: cannot reopen the file", volume.ErrUnavailable)

// ErrGone comes with ErrReopen if the file's name leads to another file, or to none.
var ErrGone = errors.New("it was removed or replaced")

// Identity tells a file from all others, also while nobody has it open.
type Identity struct {
	Device, Inode uint64
	// Born tells it from a later file with the same inode. It is the time of creation or the
	// inode's generation; 0 if the file system has neither.
	Born int64
}

// Identified is a File that can be found again by its name.
type Identified interface {
	File
	Identity() (Identity, error)
	// Is reports whether path leads to the file.
	Is(path string) (bool, error)
}

// getGeneration is FS_IOC_GETVERSION of linux/fs.h.
const getGeneration = 0x80007601 | unix.SizeofLong<<16

// Identity implements Identified.
func (f osFile) Identity() (id Identity, err error) {
	err = f.control("identify", func(fd int) error {
		var x unix.Statx_t
		if unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_INO|unix.STATX_BTIME, &x) == nil && x.Mask&unix.STATX_BTIME != 0 {
			id = Identity{unix.Mkdev(x.Dev_major, x.Dev_minor), x.Ino, x.Btime.Sec*1e9 + int64(x.Btime.Nsec)}
			return nil
		}
		var st unix.Stat_t
		err := unix.Fstat(fd, &st)
		generation, _ := unix.IoctlGetInt(fd, getGeneration) // 0 where it is not supported
		id = Identity{uint64(st.Dev), st.Ino, int64(generation)}
		return err
	})
	return id, err
}
