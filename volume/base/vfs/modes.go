package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"weedd/volume"
)

// kindsWithoutModes are the file systems on which the options of the mount may give all files their mode.
var kindsWithoutModes = []string{"vfat", "msdos", "exfat", "ntfs", "ntfs3", "fuse", "fuseblk", "cifs", "smb3", "9p"}

// IsReadOnly reports whether nothing on the mount can be changed, as for the secrets of a container.
func (m Mount) IsReadOnly() bool { return slices.Contains(m.Options, "ro") }

// kindsOfObjectStorage are the mounts that show remote objects as files.
var kindsOfObjectStorage = []string{"fuse.rclone", "fuse.s3fs", "fuse.gcsfuse", "fuse.goofys", "fuse.geesefs"}

// IsObjectStorage reports whether a file system of this Mount.Kind uploads whole files later, and so does not keep
// what was synced.
func IsObjectStorage(kind string) bool { return slices.Contains(kindsOfObjectStorage, kind) }

// ObjectStorageRisk follows the path of a directory on such a mount.
const ObjectStorageRisk = "is on a mount of remote storage, such as rclone mount, where a crash can destroy the store"

// ObjectStorageAdvice is the remedy for ObjectStorageRisk.
const ObjectStorageAdvice = "use a disk of this host, and send backups to that storage with weedd backup"

// CheckPrivate returns an error, with the way to a mode such as 0600, if the group may write a file, or all may use it.
func CheckPrivate(path string, info fs.FileInfo, mode fs.FileMode) error {
	if info.Mode().Perm()&0o027 == 0 {
		return nil
	}
	advice := HowToMakePrivate(path, info, mode)
	if isReadByGroup := mode&0o040 != 0; isReadByGroup && isOnlyRoots(info) && os.Geteuid() == 0 {
		advice += "; with the package, also give the file to the group weedd"
	}
	return fmt.Errorf("%s has mode %04o, which gives other users access; %s", path, info.Mode().Perm(), advice)
}

// isOnlyRoots reports whether both the owner and the group of a file are root.
func isOnlyRoots(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Uid == 0 && stat.Gid == 0
}

// HowToMakePrivate says how the file at path gets a mode such as 0600, in a way that works on its mount, and
// so that this process can still read it. With a nil info the file keeps its owner.
func HowToMakePrivate(path string, info fs.FileInfo, mode fs.FileMode) string {
	mount, _ := MountOf(path) // an unknown mount gets the usual advice
	return mount.howToMakePrivate(path, mode, ownerNeeded(info, os.Geteuid()))
}

// ownerNeeded returns the reader of a file if that must become its owner, and otherwise 0. Root reads any file.
func ownerNeeded(info fs.FileInfo, reader int) int {
	if info == nil {
		return 0
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) == reader {
		return 0
	}
	return reader
}

// WithReadRemedy adds the remedy to an error that says that this process may not read the secret at path.
// Other errors stay as they are.
func WithReadRemedy(err error, path string) error {
	if denial, ok := errors.AsType[*fs.PathError](err); !ok || denial.Path != path || !errors.Is(denial, fs.ErrPermission) {
		return err
	}
	info, closed := os.Stat(path)
	if closed != nil {
		return fmt.Errorf("%w; user %d may not enter a directory above it, so allow that with `chmod a+x`, or move the file", err, os.Geteuid())
	}
	return fmt.Errorf("%w; %s", err, HowToMakePrivate(path, info, 0o600))
}

func (m Mount) howToMakePrivate(path string, mode fs.FileMode, owner int) string {
	chmod := fmt.Sprintf("chmod %o %s", mode, volume.ShellQuote(path))
	run, whose := "run `"+chmod+"`", ""
	if owner != 0 {
		run = fmt.Sprintf("run `chown %d %s && %s` as root", owner, volume.ShellQuote(path), chmod)
		whose = fmt.Sprintf(" (%d stands for the user that runs weedd)", owner)
	}
	if m.IsReadOnly() {
		return "it is mounted read-only. For a secret of Kubernetes, set `defaultMode: 0440` and the pod's `fsGroup`. " +
			"For one of Docker's swarm, set `mode: 0400` and `uid`. Otherwise " + run + " on the original" + whose
	}
	return run + whose + m.AdviceWithoutModes()
}

// PrivateMountOptions says with what a file system without modes is mounted for weedd alone. A mask without an owner would lock weedd out.
const PrivateMountOptions = "`uid=UID,gid=GID,umask=077`, or an SMB share with `uid=UID,gid=GID,file_mode=0600,dir_mode=0700`; " +
	"UID and GID are the numbers of the user that runs weedd"

// AdviceWithoutModes returns a sentence to follow the advice of chmod or chown, if these may have no effect on the mount; otherwise "".
func (m Mount) AdviceWithoutModes() string {
	kind, _, _ := strings.Cut(m.Kind, ".") // as in fuse.mergerfs
	if !slices.Contains(kindsWithoutModes, kind) {
		return ""
	}
	return fmt.Sprintf(". If %s (%s) keeps no modes, mount it with %s", m.Point, m.Kind, PrivateMountOptions)
}
