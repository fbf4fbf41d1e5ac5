package backup

import (
	"fmt"
	"os"
	"os/user"
	"syscall"

	"weedd/volume"
	"weedd/volume/base/vfs"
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
	uid, known := owner(dir)
	if !known || uid == 0 || uid == uint32(os.Geteuid()) {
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
		return otherOwnerError(d.path, uid)
	}
	return nil
}

// otherOwnerError tells root how to back up into the directory of uid. It names runuser, since sudo may not be installed.
func otherOwnerError(dir string, uid uint32) error {
	u, err := user.LookupId(fmt.Sprint(uid))
	if err != nil {
		return fmt.Errorf("%w: %s belongs to user %d, whom this host does not know; give it to the user who makes the backups, as with chown -R weedd:weedd %s",
			ErrWrite, dir, uid, volume.ShellQuote(dir))
	}
	return fmt.Errorf("%w: %s belongs to the user %s, who could not read what root writes there; put `runuser -u %s --` before the command",
		ErrWrite, dir, u.Username, volume.ShellQuote(u.Username))
}

// Exposed reports whether the file system lets others than the owner read new files, and returns their mode.
func (s *Session) Exposed() (os.FileMode, bool) { return s.fileMode, s.fileMode&0o044 != 0 }

// describe returns what the operating system knows of f, or nil if f is not one of its files.
func describe(f vfs.File) os.FileInfo {
	file, ok := f.(interface{ Stat() (os.FileInfo, error) })
	if !ok {
		return nil
	}
	info, _ := file.Stat() // nil after an error
	return info
}

// modeOf returns the permissions of f, or 0 if they are not known.
func modeOf(f vfs.File) os.FileMode {
	if info := describe(f); info != nil {
		return info.Mode().Perm()
	}
	return 0
}

func owner(f vfs.File) (uid uint32, known bool) {
	info := describe(f)
	if info == nil {
		return 0, false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, false
	}
	return stat.Uid, true
}
