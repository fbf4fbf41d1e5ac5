//go:build e2e

package harddisk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"weedd/volume/base/kernel"
)

// mergerfs moves a file for only one of its descriptors, so what the other writes would be lost.
func TestAFileOfFUSEGetsNoSecondDescriptor(t *testing.T) {
	dir := t.TempDir()
	image, err := os.Create(filepath.Join(t.TempDir(), "image"))
	if err != nil {
		t.Fatal(err)
	}
	defer image.Close()
	unmount, err := New(0).Mount(image, dir)
	if err != nil {
		fmt.Println("NOT CHECKED: direct writes on FUSE:", err)
		t.SkipNow()
	}
	defer func() { _ = unmount() }()
	// os.Open would poll the file, which can hang in the process that serves it.
	fd, err := syscall.Open(filepath.Join(dir, "disk"), syscall.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(fd)
	if second, err := kernel.ReopenDirect(fd); !errors.Is(err, errors.ErrUnsupported) {
		_ = syscall.Close(second)
		t.Errorf("a second descriptor: %d, %v", second, err)
	}
}
