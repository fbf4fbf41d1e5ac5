package offline

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"weedd/volume/base/vfs"
	"weedd/volume/store/volumedir"
)

var errInUse = errors.New("a running weedd uses this directory; stop it first")

// HasMarker reports whether a directory is, or was, used by a daemon, and returns
// the path of the file that a daemon locks.
func HasMarker(fs vfs.FS, dir string) (marker string, marked bool, err error) {
	marker = filepath.Join(dir, volumedir.MarkerName)
	marked, err = vfs.Exists(fs, marker)
	return marker, marked, err
}

// LockDir makes sure that no daemon uses a directory until the result is closed.
// A directory that never was a daemon's has no file to lock. None is made, as
// the directory would then be taken for a daemon's.
func LockDir(fs vfs.FS, dir string) (io.Closer, error) {
	marker, marked, err := HasMarker(fs, dir)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	if !marked {
		return io.NopCloser(nil), nil
	}
	lock, err := fs.Lock(marker)
	if errors.Is(err, vfs.ErrLocked) {
		err = errInUse
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return lock, nil
}
