package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"weedd/daemon/config/datadir"
	"weedd/volume/base/kernel"
	"weedd/volume/base/vfs"
)

const (
	probePattern = ".weedd-doctor-*"
	probeSize    = 4 << 10
	probeTimes   = 16
	probeLast    = time.Second // no further fsync is started after this time
	probeHole    = 128 << 10
)

// InspectDir gathers all facts about a directory. It hangs if the disk does, and leaves no
// files behind.
func InspectDir(path, marker string) Dir {
	d := Dir{Path: path}
	at, err := filepath.Abs(path)
	for err == nil {
		_, err = os.Stat(at)
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
		at, err = filepath.Dir(at), nil
		d.Above = at
	}
	if err == nil {
		at, err = filepath.EvalSymlinks(at)
	}
	if err != nil {
		d.note(err)
		return d
	}
	if err := d.inspectMount(at); err != nil {
		d.note(err)
		return d
	}
	if d.Above == "" {
		_, err := os.Stat(filepath.Join(at, marker))
		d.Marker = err == nil
		files, _ := fs.Glob(os.DirFS(at), "*.dat")
		d.Volumes = len(files)
	}
	if !d.ReadOnly {
		d.probeWrites(at)
	}
	if d.Above == "" && !d.Denied && !d.ReadOnly {
		d.Forbidden = findForbidden(at, marker)
	}
	return d
}

// rightsFor returns what the daemon must be allowed to do with a file below its directory. It returns 0 for another program's file.
func rightsFor(name string) uint32 {
	top, _, _ := strings.Cut(name, "/")
	switch extension := filepath.Ext(name); {
	case top == datadir.RaftDir, top == datadir.MetadataDir:
		return unix.R_OK | unix.W_OK
	case name == ".", name == "volumes", extension == ".dat", extension == ".idx", extension == ".wcopy": // those of SeaweedFS may be read-only
		return unix.R_OK
	}
	return 0
}

// findForbidden describes a file in dir that the daemon's user may not use; "" if there is none.
func findForbidden(dir, marker string) (found string) {
	first := filepath.Join(dir, marker) // it belongs to that user
	if _, err := os.Stat(first); err != nil {
		first = filepath.Join(dir, datadir.NodeFile)
	}
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		rights := rightsFor(name)
		if err != nil || rights == 0 && entry.IsDir() {
			return fs.SkipDir
		}
		if err := checkAccess(filepath.Join(dir, name), rights, first); err != nil && rights != 0 && !errors.Is(err, fs.ErrNotExist) {
			found = err.Error()
			return fs.SkipAll
		}
		return nil
	})
	return found
}

// inspectMount fills in the facts about the file system.
func (d *Dir) inspectMount(at string) error {
	fileSystem, err := kernel.FileSystemOf(at)
	if err != nil {
		return err
	}
	room, err := vfs.OS{}.Space(at)
	if err != nil {
		return err
	}
	d.All, d.Free, d.ReadOnly = room.All, room.Free, fileSystem.ReadOnly
	var st unix.Stat_t
	if err := unix.Stat(at, &st); err != nil {
		return fmt.Errorf("%s: %w", at, err)
	}
	d.Device = uint64(st.Dev)
	m, err := vfs.MountOf(at)
	if err != nil {
		return err
	}
	d.Mount, d.Kind, d.Options, d.Pool = m.Point, m.Kind, m.Options, m.Pool()
	d.Disks = m.Disks()
	block := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(d.Device), unix.Minor(d.Device))
	if name, err := os.Readlink(block); err == nil {
		if n, err := os.ReadFile(filepath.Join("/sys/fs/ext4", filepath.Base(name), "errors_count")); err == nil {
			d.Errors, _ = strconv.Atoi(strings.TrimSpace(string(n)))
		}
	}
	return nil
}

// probeWrites tries on a small file what weedd needs of a file system: it times some fsyncs,
// punches a hole, makes a hard link and takes a lock. It notes the results in d, and removes the
// file.
func (d *Dir) probeWrites(at string) {
	left, _ := fs.Glob(os.DirFS(at), probePattern) // left by a process that was killed
	for _, name := range left {
		_ = os.Remove(filepath.Join(at, name))
	}
	f, err := os.CreateTemp(at, probePattern)
	if err != nil {
		d.Denied = errors.Is(err, fs.ErrPermission)
		if !d.Denied && !errors.Is(err, unix.ENOSPC) {
			d.note(err)
		}
		return
	}
	defer os.Remove(f.Name())
	if info, err := f.Stat(); err == nil {
		d.Public = info.Mode()&0o004 != 0 // it was created with mode 0600
	}
	f.Close()
	file, err := vfs.OS{}.OpenFile(f.Name(), os.O_RDWR)
	if err != nil {
		d.note(err)
		return
	}
	defer file.Close()
	began := time.Now()
	for i := range probeTimes {
		if _, err = file.WriteAt(make([]byte, probeSize), int64(i)*probeSize); err != nil {
			break
		}
		start := time.Now()
		if err = file.Sync(); err != nil {
			break
		}
		d.Syncs = append(d.Syncs, time.Since(start))
		if time.Since(began) > probeLast {
			break
		}
	}
	slices.Sort(d.Syncs)
	if err != nil && !errors.Is(err, unix.ENOSPC) {
		d.note(err)
		return
	}
	if err := file.Punch(0, probeHole); err != nil {
		d.Punch = fmt.Sprintf("the file system cannot punch holes in files, so shards would save no space: %v", err)
	}
	if err := os.Link(f.Name(), f.Name()+".link"); err == nil {
		_ = os.Remove(f.Name() + ".link") // or the next probe does
	} else if errors.Is(err, unix.EPERM) || errors.Is(err, errors.ErrUnsupported) {
		d.Link = errors.Unwrap(err).Error()
	}
	if lock, err := (vfs.OS{}).Lock(f.Name()); err != nil {
		d.Lock = err.Error()
	} else {
		lock.Close()
	}
}

// note records the error that ends the examination.
func (d *Dir) note(err error) { d.Err, d.Broken = err.Error(), errors.Is(err, unix.EIO) }
