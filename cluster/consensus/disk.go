package consensus

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"weedd/volume/base/kernel"

	"golang.org/x/sys/unix"
)

// randomID returns a new name for a raft member or a cluster: 24 lower case hex digits.
func randomID() string {
	var b [12]byte
	rand.Read(b[:]) // never fails: crypto/rand ends the process instead
	return hex.EncodeToString(b[:])
}

func uint64Bytes(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// writeFile replaces a file durably, or not at all.
func writeFile(path string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".tmp*")
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	_, err = f.Write(data)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		os.Remove(f.Name())
		return fmt.Errorf("write %s: %w", path, err)
	}
	return syncDir(filepath.Dir(path))
}

func syncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return fmt.Errorf("sync directory %s: %w", path, err)
	}
	return nil
}

// preallocatedSize is the size that raft.db has from the start. It is enough for thousands of
// decisions, so that masters can elect and decide while the disk is otherwise full: freeing
// space may need a decision.
const preallocatedSize = 8 << 20

// preallocate allocates preallocatedSize bytes for the file, or its present size if that is more. Errors are
// ignored: some file systems cannot do it, and a full one has no space left.
func preallocate(path string) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer f.Close()
	var s unix.Stat_t
	if unix.Fstat(int(f.Fd()), &s) == nil && s.Blocks*512 < max(s.Size, preallocatedSize) {
		_ = kernel.Allocate(int(f.Fd()), max(s.Size, preallocatedSize))
	}
}
