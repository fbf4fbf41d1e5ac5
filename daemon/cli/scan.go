package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"unicode/utf8"
)

// found is a file to upload.
type found struct {
	file string // path on disk
	path string // path in the manifest
	size int64
}

// baseName returns the last element of an argument's path, "" for the root directory.
func baseName(arg string) (string, error) {
	abs, err := filepath.Abs(arg) // gives "." and "dir/.." a name, too
	if err != nil {
		return "", fmt.Errorf("%s: %w", arg, err)
	}
	if name := filepath.Base(abs); name != string(filepath.Separator) {
		return name, nil
	}
	return "", nil
}

// scan finds all files below the arguments.
func (u *uploading) scan(args []string) []found {
	var files []found
	for _, arg := range args {
		name, err := baseName(arg)
		if err != nil {
			u.fail(arg, err)
			continue
		}
		top, err := filepath.EvalSymlinks(arg) // follow a link named on the command line
		if err != nil {
			u.fail(arg, err)
			continue
		}
		// The walk never returns an error: each is recorded, and the walk continues.
		_ = filepath.WalkDir(top, func(file string, d fs.DirEntry, err error) error {
			rel, relErr := filepath.Rel(top, file)
			if err = errors.Join(err, relErr); err != nil {
				u.fail(file, err)
				return nil
			}
			if f, ok := u.consider(file, path.Join(name, filepath.ToSlash(rel)), d); ok {
				files = append(files, f)
			}
			return nil
		})
	}
	return files
}

// consider decides whether to upload what the walk has found.
func (u *uploading) consider(file, as string, d fs.DirEntry) (found, bool) {
	switch {
	case d.IsDir():
	case d.Type()&fs.ModeSymlink != 0:
		u.skip(file, "a symbolic link")
	case !d.Type().IsRegular():
		u.skip(file, "not a regular file")
	case !utf8.ValidString(as):
		u.fail(file, errors.New("the name is not UTF-8 and cannot be written to the manifest"))
	default:
		info, err := d.Info()
		if err != nil {
			u.fail(file, err)
			return found{}, false
		}
		if u.draft.is(info) {
			return found{}, false
		}
		return found{file, as, info.Size()}, true
	}
	return found{}, false
}
