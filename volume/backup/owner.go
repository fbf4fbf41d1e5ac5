package backup

import (
	"fmt"
	"os"
	"syscall"

	"weedd/volume/vfs"
)

// checkOwner keeps root from writing into the directory of another user, who could not read the new
// files: one run by sudo would make all later runs of a timer fail. It tries with a file, because a
// network file system may give root's files to somebody else.
func (d *Dir) checkOwner() error {
	dir, err := d.fs.OpenFile(d.path, os.O_RDONLY)
	if err != nil {
		return nil // a file system without owners; any other cause shows next
	}
	defer dir.Close()
	user, known := owner(dir)
	if !known || user == 0 || user == uint32(os.Geteuid()) {
		return nil
	}
	path := d.join(fmt.Sprintf(".%016x.tmp", random64()))
	probe, err := d.fs.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return writeError(err)
	}
	writer, known := owner(probe)
	_ = probe.Close()     // nothing was written
	_ = d.fs.Remove(path) // if it stays, it is a stray file
	if known && writer == 0 {
		return fmt.Errorf("%w: %s belongs to user %d, who could not read what root writes there; run the backup as that user, with sudo -u '#%[3]d'", ErrWrite, d.path, user)
	}
	return nil
}

func owner(f vfs.File) (uid uint32, known bool) {
	file, ok := f.(interface{ Stat() (os.FileInfo, error) })
	if !ok {
		return 0, false
	}
	info, err := file.Stat()
	if err != nil {
		return 0, false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, false
	}
	return stat.Uid, true
}
