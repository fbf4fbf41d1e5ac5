package transfer

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"unicode/utf8"
)

// sourceFile is a file to upload.
type sourceFile struct {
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
func (u *uploader) scan(args []string) []sourceFile {
	var files []sourceFile
	for _, arg := range args {
		name, err := baseName(arg)
		if err != nil {
			u.recordFailure(arg, err)
			continue
		}
		top, err := filepath.EvalSymlinks(arg) // follow a link named on the command line
		if err != nil {
			u.recordFailure(arg, err)
			continue
		}
		// The walk never returns an error: each is recorded, and the walk continues.
		_ = filepath.WalkDir(top, func(file string, d fs.DirEntry, err error) error {
			rel, relErr := filepath.Rel(top, file)
			if err = errors.Join(err, relErr); err != nil {
				u.recordFailure(file, err)
				return nil
			}
			if f, ok := u.visit(file, path.Join(name, filepath.ToSlash(rel)), d); ok {
				files = append(files, f)
			}
			return nil
		})
	}
	return files
}

// visit decides whether to upload what the walk has found.
func (u *uploader) visit(file, as string, d fs.DirEntry) (sourceFile, bool) {
	switch {
	case d.IsDir():
	case d.Type()&fs.ModeSymlink != 0:
		u.skip(file, "a symbolic link")
	case !d.Type().IsRegular():
		u.skip(file, "not a regular file")
	case !utf8.ValidString(as):
		u.recordFailure(file, errors.New("the name is not UTF-8 and cannot be written to the manifest"))
	default:
		info, err := d.Info()
		if err != nil {
			u.recordFailure(file, err)
			return sourceFile{}, false
		}
		if u.draft.isFile(info) {
			return sourceFile{}, false
		}
		return sourceFile{file, as, info.Size()}, true
	}
	return sourceFile{}, false
}
