package store

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"

	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// A follower cuts records that its primary does not have (rule R11). Nobody was told of them,
// unless a restored host has misled everybody, so they are kept for a while (rule R25). Each
// tail is the .dat of a small volume in a folder of its own, from which weedd volume export
// reads.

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
	folder, err := v.dir.MakeTailFolder(v.base, v.opts.Now())
	if err != nil {
		return "", err
	}
	path := filepath.Join(folder, name+format.ExtDat)
	if err := v.writeTail(path, from); err != nil {
		return "", errors.Join(err, volumedir.RemoveAll(fs, folder))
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
