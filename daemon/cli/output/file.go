package output

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// WriteFile creates a file that appears complete or not at all. It replaces an existing
// file only if force is set.
func WriteFile(name string, force bool, write func(*os.File) error) error {
	if to, err := filepath.EvalSymlinks(name); err == nil && force {
		name = to // write through a symbolic link, as cp does
	}
	temp := filepath.Join(filepath.Dir(name), fmt.Sprintf(".weedd-%016x.part", rand.Uint64()))
	f, err := os.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return &fs.PathError{Op: "create", Path: name, Err: errors.Unwrap(err)}
	}
	defer os.Remove(temp)
	if err := errors.Join(write(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	if force {
		return os.Rename(temp, name)
	}
	err = os.Link(temp, name) // fails if name exists
	if errors.Is(err, fs.ErrPermission) {
		if _, there := os.Lstat(name); errors.Is(there, fs.ErrNotExist) {
			return os.Rename(temp, name) // for file systems without hard links, such as on memory cards
		}
	}
	return err
}
