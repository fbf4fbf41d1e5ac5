package audit

import (
	"errors"
	"os"
	"syscall"
	"time"

	"weedd/volume/base/vfs"
)

// appendLines adds all lines to a file, or none. It opens the file anew each time, so renaming the
// file rotates the log.
func appendLines(fs vfs.FS, path string, lines []byte) (err error) {
	f, err := openPrivate(fs, path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := awaitTurn(f); err != nil {
		return err
	}
	end, err := f.Size()
	if err != nil {
		return err
	}
	if endsWithinLine(f, end) { // after a crash
		lines = append([]byte{'\n'}, lines...)
	}
	if _, err := f.WriteAt(lines, end); err != nil {
		_ = f.Truncate(end) // if this fails too, the next lines begin on a new one
		return err
	}
	return nil
}

// turnPatience is how long another process may keep the file locked. One that hangs may never let go.
const turnPatience = time.Minute

// awaitTurn locks the file until it is closed, because the masters of a host with several disks share it.
// A file system without locks does without.
func awaitTurn(f vfs.File) error {
	onHost, ok := f.(interface{ Fd() uintptr })
	for began := time.Now(); ok && errors.Is(syscall.Flock(int(onHost.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK); {
		if time.Since(began) > turnPatience {
			return errors.New("another process keeps the file locked; rename it, and weedd begins a new one")
		}
		time.Sleep(5 * time.Millisecond)
	}
	return nil
}

func endsWithinLine(f vfs.File, size int64) bool {
	last := []byte{'\n'}
	if size > 0 {
		_, _ = f.ReadAt(last, size-1) // if this fails, so will the write
	}
	return last[0] != '\n'
}

// openPrivate creates a missing file for weedd's user alone. An existing file keeps the mode that the
// operator has given it.
func openPrivate(fs vfs.FS, path string) (vfs.File, error) {
	f, err := fs.OpenFile(path, os.O_RDWR)
	if !errors.Is(err, os.ErrNotExist) {
		return f, err
	}
	if f, err = fs.OpenFile(path, os.O_RDWR|os.O_CREATE); err != nil {
		return nil, err
	}
	if withMode, ok := f.(interface{ Chmod(os.FileMode) error }); ok {
		_ = withMode.Chmod(0o600) // some file systems have no modes
	}
	return f, nil
}
