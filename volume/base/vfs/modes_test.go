package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheAdviceForAnOpenFileSuitsItsMount(t *testing.T) {
	t.Parallel()
	const mounts = `22 1 8:1 / / rw - ext4 /dev/sda1 rw,errors=remount-ro
30 22 0:41 / /run/secrets ro,relatime - tmpfs tmpfs rw,size=4k
31 22 8:17 / /media/usb rw - exfat /dev/sdb1 rw,fmask=0000
32 22 8:33 / /media/windows rw - fuseblk /dev/sdc1 rw,allow_other
33 22 0:50 / /share rw - cifs //nas/backups rw,file_mode=0777
34 22 0:51 / /pool rw - fuse.mergerfs a:b rw
`
	const mask = "uid=UID,gid=GID,umask=077"
	for path, want := range map[string]string{
		"/etc/weedd/key": "", "/run/secrets/key": "defaultMode", "/media/usb/key": mask, "/media/windows/key": mask,
		"/share/key": "uid=UID,gid=GID,file_mode=", "/pool/key": mask,
	} {
		advice, chmod := findMount(mounts, path).howToMakePrivate(path, 0o600, 0), "run `chmod 600 "+path+"`"
		if !strings.Contains(advice, want) || !strings.Contains(advice, chmod) || want == "" && advice != chmod {
			t.Errorf("%s: %s", path, advice)
		}
		advice = findMount(mounts, path).howToMakePrivate(path, 0o600, 1000)
		if !strings.Contains(advice, "`chown 1000 "+path+" && chmod 600 "+path+"`") || !strings.Contains(advice, want) {
			t.Errorf("%s of another user: %s", path, advice)
		}
	}
}

func TestOnlyAReaderWhoWouldBeLockedOutMustBecomeTheOwner(t *testing.T) {
	t.Parallel()
	info, err := os.Stat(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	owner := os.Geteuid()
	for reader, want := range map[int]int{owner: 0, owner + 1: owner + 1} {
		if got := ownerNeeded(info, reader); got != want {
			t.Errorf("reader %d: owner %d, want %d", reader, got, want)
		}
	}
}

func TestRootIsToldToGiveAFileOfTheGroupToWeedd(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if err := errors.Join(os.WriteFile(path, nil, 0o644), os.Chmod(path, 0o644)); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	isRoot := os.Geteuid() == 0 && os.Getegid() == 0
	for mode, want := range map[fs.FileMode]bool{0o640: isRoot, 0o600: false} {
		if err := CheckPrivate(path, info, mode); strings.Contains(err.Error(), "the group weedd") != want {
			t.Errorf("for mode %o: %v", mode, err)
		}
	}
}

func TestASecretThatMayNotBeReadGetsARemedy(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for path, want := range map[string]string{dir: "chmod 600 " + dir, dir + "/hidden": "a directory above it"} {
		err := WithReadRemedy(&fs.PathError{Op: "open", Path: path, Err: fs.ErrPermission}, path)
		if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), want) {
			t.Error(err)
		}
	}
	missing := &fs.PathError{Op: "open", Path: dir, Err: fs.ErrNotExist}
	if err := WithReadRemedy(missing, dir); err != error(missing) {
		t.Error(err)
	}
}
