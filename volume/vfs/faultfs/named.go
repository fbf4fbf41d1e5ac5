package faultfs

import (
	"os"
	"path/filepath"
)

// Is reports whether path leads to f. It is not an operation that a fault can hit.
func (f *file) Is(path string) (bool, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	switch {
	case f.closed:
		return false, os.ErrClosed
	case f.fs.crashed:
		return false, ErrCrashed
	}
	return f.fs.names[filepath.Clean(path)] == f.node, nil
}
