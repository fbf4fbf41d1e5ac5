// Package keyring puts a master's keys of encryption to work. It follows their file while that changes, and
// seals the secrets of access keys on their way to the names.
package keyring

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"weedd/cluster/s3/seal"
	"weedd/volume/base/iolock"
	"weedd/volume/base/pace"
)

// maxFileSize is room for hundreds of keys, and keeps a wrong path from filling the memory.
const maxFileSize = 64 << 10

// ReadFile reads a file of keys. It refuses one that other users can read. Its errors name the file,
// and quote nothing of it.
func ReadFile(path string) (*seal.Keys, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() > maxFileSize:
		return nil, fmt.Errorf("%s is no file of keys", path)
	case info.Mode().Perm()&0o027 != 0:
		return nil, fmt.Errorf("%s has mode %04o, which gives other users access; run `chmod g-w,o= %[1]s`", path, info.Mode().Perm())
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	keys, err := seal.ParseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return keys, nil
}

// checkInterval is how often the file is read. Kubernetes changes it without a signal.
const checkInterval = 5 * time.Second

// File has the keys of a file that may change. While that cannot be read, as in the middle of an edit,
// the keys from before stay in effect. Safe for concurrent use.
type File struct {
	log    *slog.Logger
	latest atomic.Pointer[reading]

	mu   iolock.Mutex // keeps an older reading from replacing a newer one
	path string
}

type reading struct {
	keys    *seal.Keys
	trouble string
}

// Open reads the file at path; "" stands for none. A file that cannot be read is no error, because the
// master's vote and its file ids do not depend on it (rule N11).
func Open(path string, log *slog.Logger) *File {
	f := &File{log: log}
	f.latest.Store(new(reading))
	f.SetPath(path)
	return f
}

// Keys returns the keys that are in effect; nil if there are none. It never waits.
func (f *File) Keys() *seal.Keys { return f.latest.Load().keys }

// Trouble says why the file cannot be read; "" if it can.
func (f *File) Trouble() string { return f.latest.Load().trouble }

// SetPath reads another file from now on.
func (f *File) SetPath(path string) {
	f.mu.Lock()
	f.path = path
	f.mu.Unlock()
	f.Read()
}

// Read reads the file now, and logs what has changed.
func (f *File) Read() {
	f.mu.Lock()
	defer f.mu.Unlock()
	last := f.latest.Load()
	var next reading
	if f.path != "" {
		var err error
		if next.keys, err = ReadFile(f.path); err != nil {
			next = reading{keys: last.keys, trouble: err.Error()}
		}
	}
	f.latest.Store(&next)
	if next.trouble != "" && next.trouble != last.trouble {
		f.log.Warn("the keys in s3.encryption_key cannot be read", "err", next.trouble)
	}
	if ids := next.keys.IDs(); !slices.Equal(ids, last.keys.IDs()) {
		f.log.Info("the keys of encryption have changed", "ids", ids)
	}
}

// Run follows the file until ctx ends.
func (f *File) Run(ctx context.Context) {
	for pace.Sleep(ctx, pace.UntilTick(checkInterval)) {
		f.Read()
	}
}
