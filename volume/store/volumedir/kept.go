package volumedir

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// A tail that recovery has cut off may have the only bytes of acknowledged files, so it outlasts TailRetention. The
// newest of these stay until an operator deletes them: at most maxKept, in at most a fraction of the disk.
const (
	keptSuffix  = "-kept" // of their folders; earlier releases expire only folders whose names end in a time
	maxKept     = 100
	keptDivisor = 64
)

// KeptTailFolder returns the folder for a tail of the volume at base. id tells its tails apart.
func (d *Dir) KeptTailFolder(base, id string) string {
	return filepath.Join(d.Path, tailsName, fmt.Sprintf("%s-%s%s", filepath.Base(base), id, keptSuffix))
}

// KeepTail durably gives folder the .dat of a tail, unless it has that already. write makes the file, and syncs it.
// On a full disk it uses the reserve, since cutting the tail off frees as much again.
func (d *Dir) KeepTail(folder, base string, write func(path string) error) error {
	fs, path := d.opts.FS, filepath.Join(folder, filepath.Base(base)+format.ExtDat)
	err := writeKept(fs, path, write)
	if IsDiskFull(err) && fs.Remove(filepath.Join(d.Path, ReserveName)) == nil {
		return writeKept(fs, path, write)
	}
	return err
}

func writeKept(fs vfs.FS, path string, write func(path string) error) error {
	folder := filepath.Dir(path)
	if err := errors.Join(MakeDir(fs, filepath.Dir(folder)), MakeDir(fs, folder)); err != nil {
		return err
	}
	there, err := vfs.Exists(fs, path)
	if err != nil {
		return err
	}
	if !there {
		if err := write(path + ".tmp"); err != nil {
			return errors.Join(err, RemoveAll(fs, folder))
		}
		if err := fs.Rename(path+".tmp", path); err != nil {
			return err
		}
	}
	return fs.SyncDir(folder)
}

// KeptTails lists the tails in dir that KeepTail has completed, the newest first.
func KeptTails(fs vfs.FS, dir string) []Tail {
	return slices.DeleteFunc(Tails(fs, dir), func(t Tail) bool { return t.Unshared })
}

// removeSurplusKept removes the kept tails in dir that are beyond their limits, and older than TailRetention.
func removeSurplusKept(fs vfs.FS, dir string, now time.Time) error {
	space, err := fs.Space(dir)
	if err != nil {
		return err
	}
	var bytes uint64
	for i, t := range KeptTails(fs, dir) {
		bytes += uint64(t.size)
		if surplus := i >= maxKept || bytes > space.All/keptDivisor; surplus && now.Sub(t.At) > TailRetention {
			err = errors.Join(err, RemoveAll(fs, t.Path))
		}
	}
	return err
}
