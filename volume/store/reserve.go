package store

import (
	"errors"
	"os"
	"path/filepath"

	"weedd/volume/vfs"
)

// The reserve is a file that only occupies space. Other programs may fill a disk to its
// last byte. That would leave no space for a deletion, nor for the small new files that a
// compaction needs to free what was deleted. So the reserve is removed when the disk is
// full, and recreated when it has free space again.
const (
	reserveName = ".weedd-reserve"
	reserveStep = 1 << 20 // bytes written at each look, so that a busy disk does not seem to hang
)

// reserve makes or removes the reserve of d as needed. free is what is free on
// its disk.
func (d *dataDir) reserve(fs vfs.FS, free, minFree uint64) error {
	want := int64(minFree / 8)
	switch {
	case d.reserved < want && free > minFree+minFree/8:
		f, err := d.openOwn(fs, reserveName, 0)
		if err != nil {
			return err
		}
		if d.reserved, err = f.Size(); err == nil && d.reserved < want {
			var n int
			n, err = f.WriteAt(make([]byte, min(want-d.reserved, reserveStep)), d.reserved)
			d.reserved += int64(n)
		}
		return errors.Join(err, f.Close())
	case free < minFree/64:
		d.reserved = 0
		if err := fs.Remove(filepath.Join(d.Path, reserveName)); !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
