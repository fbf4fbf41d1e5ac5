//go:build e2e

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// loopDisk is ext4 on a loop device.
type loopDisk struct{ device, dir string }

// mountLoopDisk mounts a new disk at dir until the benchmark ends. Its image lies beside dir, and
// bypasses the page cache, which would otherwise have each byte twice.
func mountLoopDisk(b *testing.B, dir string, size int64) loopDisk {
	run := func(command ...string) string {
		out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
		if err != nil {
			b.Fatalf("%s: %v: %s", strings.Join(command, " "), err, out)
		}
		return strings.TrimSpace(string(out))
	}
	image := dir + ".img"
	must(b, os.MkdirAll(dir, 0o700))
	run("fallocate", "--length", fmt.Sprint(size), image)
	defer func() { must(b, os.Remove(image)) }() // the device keeps it open
	run("mkfs.ext4", "-q", "-m", "0", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0", image)
	device := run("losetup", "--find", "--show", "--direct-io=on", image)
	defer run("losetup", "--detach", device) // takes effect when it is unmounted
	run("mount", device, dir)
	b.Cleanup(func() { run("umount", dir) })
	return loopDisk{device, dir}
}

func (d loopDisk) space() (all, free int64) {
	var s unix.Statfs_t
	_ = unix.Statfs(d.dir, &s) // it is mounted
	return int64(s.Blocks) * s.Bsize, int64(s.Bavail) * s.Bsize
}

// written returns the bytes that the device has got, with those of the file system's journal.
func (d loopDisk) written() int64 {
	const writtenSectors, sectorSize = 6, 512 // see the kernel's Documentation/block/stat.rst
	text, _ := os.ReadFile(filepath.Join("/sys/block", filepath.Base(d.device), "stat"))
	fields := strings.Fields(string(text))
	if len(fields) <= writtenSectors {
		return 0
	}
	sectors, _ := strconv.ParseInt(fields[writtenSectors], 10, 64)
	return sectors * sectorSize
}

// sizeOfFiles returns the space that the files below dir take. A file with several names counts once.
func sizeOfFiles(dir string) (size int64) {
	seen := map[uint64]bool{}
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, walkErr error) error {
		var s syscall.Stat_t
		err := errors.Join(walkErr, syscall.Lstat(path, &s)) // files come and go meanwhile
		if err == nil && !seen[s.Ino] {
			seen[s.Ino] = true
			size += s.Blocks * 512
		}
		return nil
	})
	return size
}
