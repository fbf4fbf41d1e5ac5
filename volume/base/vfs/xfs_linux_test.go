package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// fallocate stands in for XFS here. Only XFS itself marks such blocks as asked for.
func TestBlocksBeyondTheEndOfAFileAreFreeUnlessTheyWereAskedFor(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f, err := os.Create(filepath.Join(dir, "1.dat"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var fs unix.Statfs_t
	if _, err := f.Write(make([]byte, 1<<20)); errors.Join(err, unix.Statfs(dir, &fs)) != nil {
		t.Fatal(err)
	}
	if err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, 3<<20); err != nil {
		t.Skip(err)
	}
	want, known := map[uint32]uint64{unix.XFS_SUPER_MAGIC: 0, unix.EXT4_SUPER_MAGIC: 2}[uint32(fs.Type)]
	if !known {
		t.Skip("neither XFS nor ext4")
	}
	if got := allocatedAhead(dir); got>>20 != want {
		t.Errorf("%d bytes, want %d MiB", got, want)
	}
}
