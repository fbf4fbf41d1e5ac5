package vfs

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// New files cannot be read by other users, and existing ones keep their mode.
func TestModes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	mode := func(path string) os.FileMode {
		fi, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return fi.Mode()
	}
	ours, theirs := filepath.Join(dir, "ours"), filepath.Join(dir, "theirs")
	if err := os.WriteFile(theirs, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(theirs, 0o664); err != nil { // whatever the umask
		t.Fatal(err)
	}
	for range 2 {
		for _, path := range []string{ours, theirs} {
			if err := Replace(OS{}, path, []byte("new")); err != nil {
				t.Fatal(err)
			}
		}
		if got := mode(ours); got&^0o640 != 0 {
			t.Errorf("a new file has mode %v", got)
		}
		if got := mode(theirs); got != 0o664 {
			t.Errorf("a file that was there has mode %v now", got)
		}
	}
}

// The space of a part is freed; the bytes around it and the length stay the same.
func TestPunch(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "f")
	const size = 1 << 20
	if err := Write(OS{}, path, bytes.Repeat([]byte{1}, size)); err != nil {
		t.Fatal(err)
	}
	f, err := OS{}.OpenFile(path, os.O_RDWR)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	before := blocks(t, path)
	if err := errors.Join(f.Punch(1000, size-2000), f.Punch(1<<40, size), f.Punch(10, 10)); err != nil {
		t.Skip("the file system of the test has no holes:", err)
	}
	b, err := ReadFile(OS{}, path)
	if err != nil || len(b) != size || bytes.Count(b[:1000], []byte{1}) != 1000 || bytes.Count(b[size-1000:], []byte{1}) != 1000 {
		t.Errorf("%d bytes, %v; those around the hole have changed", len(b), err)
	}
	if after := blocks(t, path); after >= before/2 {
		t.Errorf("%d blocks before, %d after", before, after)
	}
}

func blocks(t *testing.T, path string) int64 {
	t.Helper()
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		t.Fatal(err)
	}
	return st.Blocks
}

// A child process has a duplicate of every descriptor between its fork and its exec.
func TestALockEndsAlthoughItsDescriptorIsShared(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	lock, err := OS{}.Lock(path)
	if err != nil {
		t.Fatal(err)
	}
	shared, err := unix.Dup(int(lock.(LockedFile).Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(shared)
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	if locked, err := (OS{}).Locked(path); locked || err != nil {
		t.Errorf("locked after Close: %v, %v", locked, err)
	}
}
