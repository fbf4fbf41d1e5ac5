package volumedir

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"weedd/volume"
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

// KeptTail is a folder that KeepTail has completed.
type KeptTail struct {
	volume.CutTail
	dat vfs.Info
}

// KeptTails lists the kept tails that can be read in dir, the newest first.
func KeptTails(fs vfs.FS, dir string) (list []KeptTail) {
	parent := filepath.Join(dir, tailsName)
	names, _ := fs.ReadDir(parent)
	for _, name := range names {
		if !strings.HasSuffix(name, keptSuffix) {
			continue
		}
		folder := filepath.Join(parent, name)
		files, _ := fs.ReadDir(folder)
		for _, file := range files {
			_, id, ok := format.ParseBase(strings.TrimSuffix(file, format.ExtDat))
			if info, err := fs.Stat(filepath.Join(folder, file)); ok && err == nil {
				list = append(list, KeptTail{volume.CutTail{Volume: id, Path: folder}, info})
			}
		}
	}
	slices.SortFunc(list, func(a, b KeptTail) int { return b.dat.Modified.Compare(a.dat.Modified) })
	return list
}

// removeSurplusKept removes the kept tails in dir that are beyond their limits, and older than TailRetention.
func removeSurplusKept(fs vfs.FS, dir string, now time.Time) error {
	space, err := fs.Space(dir)
	if err != nil {
		return err
	}
	var bytes uint64
	for i, t := range KeptTails(fs, dir) {
		bytes += uint64(t.dat.Size)
		if surplus := i >= maxKept || bytes > space.All/keptDivisor; surplus && now.Sub(t.dat.Modified) > TailRetention {
			err = errors.Join(err, RemoveAll(fs, t.Path))
		}
	}
	return err
}
