//go:build !portable

package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestAReadLeavesTheTimeOfAccessAlone(t *testing.T) {
	t.Parallel()
	path, longAgo := filepath.Join(t.TempDir(), "file"), time.Unix(1_000_000, 0)
	if err := errors.Join(os.WriteFile(path, []byte("x"), 0o600), os.Chtimes(path, longAgo, time.Now())); err != nil {
		t.Fatal(err)
	}
	f, err := OS{}.OpenFile(path, os.O_RDONLY)
	if err != nil {
		t.Fatal(err)
	}
	var st unix.Stat_t
	_, err = f.ReadAt(make([]byte, 1), 0)
	if err := errors.Join(err, f.Close(), unix.Stat(path, &st)); err != nil {
		t.Fatal(err)
	}
	if accessed := time.Unix(st.Atim.Unix()); !accessed.Equal(longAgo) {
		t.Errorf("it was accessed at %v", accessed)
	}
}

func TestAFileOfAnotherUserCanBeRead(t *testing.T) {
	t.Parallel()
	runtime.LockOSThread() // never unlocked, so that the thread ends with the test
	if os.Geteuid() == 0 {
		const nobody = 65534
		if err := unix.Setfsuid(nobody); err != nil { // only of this thread
			t.Fatal(err)
		}
	}
	f, err := OS{}.OpenFile("/etc/passwd", os.O_RDONLY)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}
