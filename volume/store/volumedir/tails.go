package volumedir

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// A tail is the records that a follower has truncated. Each is kept in a folder of its own.
const (
	tailsName     = "cut"              // directory of these folders
	TailRetention = 7 * 24 * time.Hour // from the time in the name of a folder
)

// Tail is a folder with the .dat of a tail, also of a kept one.
type Tail struct {
	volume.CutTail
	size int64
}

// Tails lists the tails that can be read in dir, the newest first.
func Tails(fs vfs.FS, dir string) (list []Tail) {
	parent := filepath.Join(dir, tailsName)
	names, _ := fs.ReadDir(parent)
	for _, name := range names {
		at, unshared := timeInName(name)
		if !unshared && !strings.HasSuffix(name, keptSuffix) {
			continue
		}
		folder := filepath.Join(parent, name)
		files, _ := fs.ReadDir(folder)
		for _, file := range files {
			collection, id, ok := format.ParseBase(strings.TrimSuffix(file, format.ExtDat))
			if info, err := fs.Stat(filepath.Join(folder, file)); ok && err == nil {
				if !unshared {
					at = info.Modified
				}
				list = append(list, Tail{volume.CutTail{Volume: id, Collection: collection, Path: folder, At: at, Unshared: unshared}, info.Size})
			}
		}
	}
	slices.SortFunc(list, func(a, b Tail) int { return a.Compare(b.CutTail) })
	return list
}

// IsTail reports whether the volume at base lies in the folder of a tail.
func IsTail(base string) bool {
	parent, folder := filepath.Split(filepath.Dir(base))
	return filepath.Base(parent) == tailsName && strings.HasPrefix(folder, filepath.Base(base)+"-")
}

// timeInName returns the time at which a folder was made. Its name ends with that, unless it is a kept one.
func timeInName(name string) (time.Time, bool) {
	at, err := strconv.ParseInt(name[strings.LastIndexByte(name, '-')+1:], 10, 64)
	return time.Unix(0, at), err == nil
}

// IsDeleted reports whether a folder of d is gone. One on a disk that is unmounted is not.
func (d *Dir) IsDeleted(folder string) bool {
	if there, err := vfs.Exists(d.opts.FS, folder); there || err != nil {
		return false
	}
	mounted, _ := vfs.Exists(d.opts.FS, filepath.Join(d.Path, MarkerName))
	return mounted
}

// ExpireTails removes old tails, the records that truncations have saved, every hour, until ctx ends. It
// does not wait for a disk that hangs.
func (d *Dir) ExpireTails(ctx context.Context, now func() time.Time) {
	tick := time.NewTicker(time.Hour)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		done := make(chan error, 1)
		go func() { done <- RemoveOldTails(d.opts.FS, d.Path, now()) }()
		select {
		case <-ctx.Done():
			return
		case err := <-done:
			if err != nil {
				d.opts.Log.Warn("cannot remove old records that were cut off", "dir", d.Path, "err", err)
			}
		}
	}
}

// RemoveOldTails removes the tails in dir that are older than TailRetention.
func RemoveOldTails(fs vfs.FS, dir string, now time.Time) error {
	parent := filepath.Join(dir, tailsName)
	names, err := fs.ReadDir(parent)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		if at, ok := timeInName(name); ok && now.Sub(at) > TailRetention {
			err = errors.Join(err, RemoveAll(fs, filepath.Join(parent, name)))
		}
	}
	return errors.Join(err, removeSurplusKept(fs, dir, now))
}

// MakeTailFolder makes the folder for a tail of the volume at base, and returns its path.
func (d *Dir) MakeTailFolder(base string, now time.Time) (string, error) {
	parent := filepath.Join(d.Path, tailsName)
	folder := filepath.Join(parent, fmt.Sprintf("%s-%d", filepath.Base(base), now.UnixNano()))
	if err := d.CheckWritable(); err != nil {
		return "", err
	}
	return folder, errors.Join(MakeDir(d.opts.FS, parent), MakeDir(d.opts.FS, folder))
}
