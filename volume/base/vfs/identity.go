package vfs

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"weedd/volume"
	"weedd/volume/base/kernel"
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
	// Size and Modified are set only where the file system may give a file another inode number
	// once nobody has it open.
	Size, Modified int64
}

// Same reports whether now, the identity of an open file, belongs to the file that had the identity id when
// it was closed. Where inode numbers may change, an equal size and time count instead.
func (id Identity) Same(now Identity) bool {
	if id.Device != now.Device || id.Born != now.Born {
		return false
	}
	return id.Inode == now.Inode || id.Modified != 0 && id.Modified == now.Modified && id.Size == now.Size
}

// Identified is a File that can be found again by its name.
type Identified interface {
	File
	Identity() (Identity, error)
	// Is reports whether path leads to the file.
	Is(path string) (bool, error)
}

// Identity implements Identified.
func (f osFile) Identity() (id Identity, err error) {
	err = f.control("identify", func(fd int) error {
		var st unix.Stat_t
		if err := unix.Fstat(fd, &st); err != nil {
			return err
		}
		id = Identity{Device: uint64(st.Dev), Inode: st.Ino, Born: kernel.Born(fd)}
		var fs unix.Statfs_t
		if err := unix.Fstatfs(fd, &fs); err == nil && kernel.Describe(&fs).Kind == kernel.Renumbering {
			id.Size, id.Modified = st.Size, st.Mtim.Nano()
		}
		return nil
	})
	return id, err
}
