package volumedir

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"weedd/volume/base/vfs"
)

// A tail is the records that a follower has truncated. Each is kept in a folder of its own.
const (
	tailsName     = "cut"              // directory of these folders
	TailRetention = 7 * 24 * time.Hour // from the time in the name of a folder
)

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

// RemoveOldTails removes the tails in dir that are older than TailRetention. The name of each folder
// ends with the time at which it was made, unless it is a kept one.
func RemoveOldTails(fs vfs.FS, dir string, now time.Time) error {
	parent := filepath.Join(dir, tailsName)
	names, err := fs.ReadDir(parent)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		at, parseErr := strconv.ParseInt(name[strings.LastIndexByte(name, '-')+1:], 10, 64)
		if parseErr == nil && now.Sub(time.Unix(0, at)) > TailRetention {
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
