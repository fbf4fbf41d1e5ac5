package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"weedd/volume/store/format"
	"weedd/volume/vfs"
)

// A follower cuts records that its primary does not have (rule R11). Nobody was told of them,
// unless a restored host has misled everybody, so they are kept for a while (rule R25). Each
// tail is the .dat of a small volume in a folder of its own, from which weedd volume export
// reads.

const (
	tailsName = "cut"              // directory of these folders
	tailsKept = 7 * 24 * time.Hour // from the time in the name of a folder
)

// KeepTail saves the records from an offset on, before they are cut. If it cannot, it only logs
// that: a full disk must not keep a copy from following.
func (v *Volume) KeepTail(from int64) {
	path, err := v.keepTail(from)
	if err != nil {
		v.log.Warn("cannot keep the records that are cut off", "volume", v.id, "from", from, "err", err)
		return
	}
	v.log.Info("records that the primary does not have are cut off, and kept for a week", "volume", v.id, "bytes", v.End()-from, "path", path)
}

func (v *Volume) keepTail(from int64) (string, error) {
	fs, name := v.opts.FS, filepath.Base(v.base)
	parent := filepath.Join(v.dir.Path, tailsName)
	folder := filepath.Join(parent, fmt.Sprintf("%s-%d", name, v.opts.Now().UnixNano()))
	if err := v.dir.writable(fs); err != nil {
		return "", err
	}
	if err := errors.Join(makeDir(fs, parent), makeDir(fs, folder)); err != nil {
		return "", err
	}
	path := filepath.Join(folder, name+format.ExtDat)
	if err := v.writeTail(path, from); err != nil {
		return "", errors.Join(err, removeAll(fs, folder))
	}
	return path, fs.SyncDir(folder)
}

func (v *Volume) writeTail(path string, from int64) (err error) {
	f, err := v.opts.FS.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	super := v.super.Encode()
	log := io.MultiReader(bytes.NewReader(super[:]), io.NewSectionReader(v, from, v.End()-from))
	if _, err := io.Copy(io.NewOffsetWriter(f, 0), log); err != nil {
		return err
	}
	return f.Sync()
}

// expireTails removes the old tails of a directory every hour, until ctx ends. It does not wait
// for a disk that hangs.
func (s *Store) expireTails(ctx context.Context, d *dataDir) {
	tick := time.NewTicker(time.Hour)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		done := make(chan error, 1)
		go func() { done <- removeOldTails(s.opts.FS, d.Path, s.opts.Now()) }()
		select {
		case <-ctx.Done():
			return
		case err := <-done:
			if err != nil {
				s.opts.Log.Warn("cannot remove old records that were cut off", "dir", d.Path, "err", err)
			}
		}
	}
}

func removeOldTails(fs vfs.FS, dir string, now time.Time) error {
	parent := filepath.Join(dir, tailsName)
	names, err := fs.ReadDir(parent)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		at, bad := strconv.ParseInt(name[strings.LastIndexByte(name, '-')+1:], 10, 64)
		if bad == nil && now.Sub(time.Unix(0, at)) > tailsKept {
			err = errors.Join(err, removeAll(fs, filepath.Join(parent, name)))
		}
	}
	return err
}
