package volumedir

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// MakeDir creates a directory unless it exists; its parent must exist.
func MakeDir(fs vfs.FS, path string) error {
	err := fs.Mkdir(path)
	there := errors.Is(err, os.ErrExist)
	if err != nil && !there {
		return err
	}
	err = fs.SyncDir(filepath.Dir(path))
	if there && errors.Is(err, os.ErrPermission) { // somebody else made it, in a parent that we may not open
		return nil
	}
	return err
}

// SyncDirOf makes the name of the file at path durable.
func SyncDirOf(fs vfs.FS, path string) error { return fs.SyncDir(filepath.Dir(path)) }

// FilesOf lists the files of the volume at base. It includes shards if .wcode exists (a
// copy of ours) or .whold does (SeaweedFS's files that a copy of ours will replace).
func FilesOf(fs vfs.FS, base string) ([]string, error) {
	names, err := fs.ReadDir(filepath.Dir(base))
	if err != nil {
		return nil, err
	}
	suffixes := format.VolumeSuffixes
	if slices.Contains(names, filepath.Base(base)+format.ExtShardMark) || slices.Contains(names, filepath.Base(base)+format.ExtHold) {
		suffixes = append(format.ShardSuffixes(), suffixes...)
	}
	var files []string
	for _, name := range names {
		ext, ok := strings.CutPrefix(name, filepath.Base(base))
		if ok && slices.Contains(suffixes, strings.TrimSuffix(ext, ".tmp")) {
			files = append(files, name)
		}
	}
	return files, nil
}

// RemoveFiles removes the files at base. .wcode is removed after the shards, and the copy file
// last, because they tell what the other files are.
func RemoveFiles(fs vfs.FS, base string) error {
	files, err := FilesOf(fs, base)
	if err != nil {
		return err
	}
	last := []string{filepath.Base(base) + format.ExtShardMark, filepath.Base(base) + format.ExtCopy}
	// Index is -1 for all other files, so these come first.
	slices.SortFunc(files, func(a, b string) int {
		return cmp.Or(slices.Index(last, a)-slices.Index(last, b), strings.Compare(a, b))
	})
	for _, name := range files {
		if err := fs.Remove(filepath.Join(filepath.Dir(base), name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return SyncDirOf(fs, base)
}

// moveFiles durably moves the files at base into the folder target.
func moveFiles(fs vfs.FS, base, target string) error {
	files, err := FilesOf(fs, base)
	if err != nil {
		return err
	}
	for _, name := range files {
		if err := fs.Rename(filepath.Join(filepath.Dir(base), name), filepath.Join(target, name)); err != nil {
			return err
		}
	}
	return errors.Join(fs.SyncDir(target), SyncDirOf(fs, base))
}

// RemoveAll removes a file, or a directory of files, if it is there.
func RemoveAll(fs vfs.FS, path string) error {
	info, err := fs.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if info.Dir {
		names, err := fs.ReadDir(path)
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := fs.Remove(filepath.Join(path, name)); err != nil {
				return err
			}
		}
	}
	return fs.Remove(path)
}

func syncExisting(fs vfs.FS, paths ...string) (err error) {
	for _, path := range paths {
		if e := vfs.Use(fs, path, os.O_RDWR, vfs.File.Sync); !errors.Is(e, os.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	return err
}

// SyncForeign fsyncs what SeaweedFS wrote at base: it may only be in the page cache.
func SyncForeign(fs vfs.FS, base string) error {
	files, err := FilesOf(fs, base)
	for _, name := range files {
		if strings.HasPrefix(filepath.Ext(name), ".ec") {
			err = errors.Join(err, syncExisting(fs, filepath.Join(filepath.Dir(base), name)))
		}
	}
	return errors.Join(err, syncExisting(fs, base+format.ExtDat, base+format.ExtIdx))
}
