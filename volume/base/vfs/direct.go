package vfs

import (
	"cmp"
	"errors"
	"unsafe"

	"weedd/volume/base/kernel"

	"golang.org/x/sys/unix"
)

const (
	// DirectAlign is the largest block size of disks in common use.
	DirectAlign = 4 << 10
	// MinDirect is the length from which copying to the page cache costs more than waiting for the disk.
	MinDirect = 1 << 20
)

// FitsDirect reports whether a write is long enough for File.WriteDirect, and begins and ends at whole blocks in the
// file and in memory.
func FitsDirect(p []byte, off int64) bool {
	address := uintptr(unsafe.Pointer(unsafe.SliceData(p)))
	return len(p) >= MinDirect && len(p)%DirectAlign == 0 && off%DirectAlign == 0 && address%DirectAlign == 0
}

// WriteDirect implements File. It opens the file a second time, because O_DIRECT on its own descriptor would also apply to
// reads. If that fails, or the file system refuses the write, it is WriteAt.
func (f osFile) WriteDirect(p []byte, off int64) (n int, err error) {
	err = f.control("write", func(fd int) error {
		direct, err := kernel.ReopenDirect(fd)
		if err != nil {
			return nil
		}
		written, err := unix.Pwrite(direct, p, off)
		n = max(written, 0)
		if errors.Is(err, unix.EINVAL) { // as with larger blocks
			err = nil
		}
		return cmp.Or(err, unix.Close(direct))
	})
	if err != nil || n == len(p) {
		return n, err
	}
	more, err := f.WriteAt(p[n:], off+int64(n))
	return n + more, err
}
