package faultfs

import (
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"weedd/volume/base/vfs"
)

// SetSpace sets the result of Space, whatever is written. It ends SetSize.
func (fs *FS) SetSpace(s vfs.Space) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.space, fs.sized = s, false
}

// SetSize gives the disk a size, which may be less than is used, and a device name of its
// own. Space then reports what is left, and a write that needs more stores what fits and
// fails with ENOSPC. Only the bytes of files take space, and holes take none.
func (fs *FS) SetSize(bytes int64) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if !fs.sized {
		fs.space, fs.sized = vfs.Space{Device: newDevice()}, true
	}
	fs.space.All = uint64(bytes)
}

var devices atomic.Int64

func newDevice() string { return fmt.Sprint("faultfs-", devices.Add(1)) }

// Used returns how many bytes the files take, including removed ones that are still open.
func (fs *FS) Used() int64 {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.used
}

// Space answers as SetSize or SetSpace have arranged.
func (fs *FS) Space(path string) (vfs.Space, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if err := fs.startLocked(Space, path); err != nil {
		return vfs.Space{}, err
	}
	space := fs.space
	if fs.sized {
		space.Free = uint64(fs.freeLocked())
	}
	return space, nil
}

func (fs *FS) freeLocked() int64 { return max(int64(fs.space.All)-fs.used, 0) }

// fitsLocked returns how many of length bytes can be written to n at off.
func (fs *FS) fitsLocked(n *node, off int64, length int) int {
	free := fs.freeLocked()
	if !fs.sized || free >= int64(length) {
		return length
	}
	for _, h := range slices.Concat(n.seen.holes, []span{{int64(len(n.seen.data)), math.MaxInt64}}) {
		from, to := max(h.from, off), min(h.to, off+int64(length))
		if to-from > free {
			return int(from + free - off)
		}
		free -= max(to-from, 0)
	}
	return length
}

// refLocked counts a name or an open file that leads to n, which may be nil.
func (fs *FS) refLocked(n *node) {
	if n == nil {
		return
	}
	fs.refs[n]++
	if fs.refs[n] == 1 {
		fs.used += n.seen.allocated()
	}
}

// unrefLocked undoes refLocked. The last one frees the space of n.
func (fs *FS) unrefLocked(n *node) {
	if n == nil {
		return
	}
	fs.refs[n]--
	if fs.refs[n] == 0 {
		delete(fs.refs, n)
		fs.used -= n.seen.allocated()
	}
}
