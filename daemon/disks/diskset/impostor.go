package diskset

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"weedd/cluster"
	"weedd/daemon/config"
)

// checkSender returns an error unless the answer to r is from a user that may run this host's weedd. While that is
// stopped, any user can listen at Socket, and name any disks. So only what root has given to the user counts.
func (a Answer) checkSender(r Request) error {
	user := a.Owner.UID
	ownsDisk := func(d cluster.HostDisk) bool { return wasGivenTo(d.Path, user) && r.mayConcernHostOf(d.Path) }
	if user == 0 || user == os.Geteuid() || runsUnit(user) || slices.ContainsFunc(a.Disks, ownsDisk) {
		return nil
	}
	return StrangerError{user}
}

// StrangerError says that a user has answered who cannot be shown to run this host's weedd.
type StrangerError struct{ User int }

func (e StrangerError) Error() string {
	return fmt.Sprintf("a program of user %d has answered in place of weedd, and that user has neither the unit nor the other disks; "+
		"`ss -xlp | grep weedd-disks` shows the program. If it is your weedd, run this command as that user, who must own any new disk", e.User)
}

// runsUnit reports whether the user has the directory that systemd makes for a unit of weedd.
func runsUnit(user int) bool {
	instances, _ := filepath.Glob("/run/weedd-*") // the pattern is valid
	return slices.ContainsFunc(append(instances, "/run/weedd"), func(dir string) bool { return wasGivenTo(dir, user) })
}

// wasGivenTo reports whether dir belongs to the user, in a directory to which only root can add.
func wasGivenTo(dir string, user int) bool {
	own, err := config.StatInTime(os.Lstat, dir)
	if err != nil || !own.IsDir() || ownerOf(own) != user {
		return false
	}
	parent, err := config.StatInTime(os.Stat, filepath.Dir(dir))
	return err == nil && ownerOf(parent) == 0 && parent.Mode().Perm()&0o022 == 0
}

func ownerOf(info os.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }

// mayConcernHostOf reports whether the path that r names, if any, is beside that disk: as /mnt/disk5 is beside
// /mnt/disk1, and /mnt/disk5/weedd beside /mnt/disk1/weedd.
func (r Request) mayConcernHostOf(disk string) bool {
	if r.Change == nil {
		return true
	}
	named := cmp.Or(r.Change.New, r.Change.Old)
	if !filepath.IsAbs(named) || named == disk {
		return true
	}
	if filepath.Base(named) == filepath.Base(disk) {
		named, disk = filepath.Dir(named), filepath.Dir(disk)
	}
	return filepath.Dir(named) == filepath.Dir(disk)
}
