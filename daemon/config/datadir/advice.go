package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/volumedir"
)

// WithRemedy adds the remedy to an error that says that this user may not use dir. Other errors get that of WithPoolRemedy.
func WithRemedy(err error, dir string) error {
	if !errors.Is(err, fs.ErrPermission) {
		return WithPoolRemedy(err, dir)
	}
	return fmt.Errorf("%w; weedd runs as user %d, so run as root: `mkdir -p %s && chown -R %[2]d:%[4]d %[3]s`%[5]s. "+
		"For a container, run that on the host, with the host's path of the mounted directory, or mount a named volume at /data and use that path",
		err, os.Getuid(), volume.ShellQuote(dir), os.Getgid(), mountFor(dir).AdviceWithoutModes())
}

// mountFor returns the mount of dir, or that of the nearest directory above it if dir is missing or out of reach.
func mountFor(dir string) vfs.Mount {
	for {
		mount, err := vfs.MountOf(dir)
		if err == nil || dir == filepath.Dir(dir) {
			return mount
		}
		dir = filepath.Dir(dir)
	}
}

// CheckModes returns a warning if the mount of the data directory lets every user read what weedd has made private.
func (d *Dir) CheckModes() string {
	info, err := d.lock.Stat()
	if err != nil {
		return "" // whoever uses the directory meets the error too
	}
	return modesWarning(d.path, mountFor(d.path), info.Mode())
}

// modesWarning judges by the mode of a file that weedd has created as private.
func modesWarning(dir string, mount vfs.Mount, mode fs.FileMode) string {
	remedy := mount.AdviceWithoutModes()
	if mode&0o004 == 0 || remedy == "" {
		return ""
	}
	return fmt.Sprintf("every user of this host can read the data and the secrets of keys in %s%s", dir, remedy)
}

// CheckMount returns an error if dir is on a mount that cannot keep a store.
func CheckMount(dir string) error {
	if vfs.IsObjectStorage(mountFor(dir).Kind) {
		return fmt.Errorf("%s %s; %s", dir, vfs.ObjectStorageRisk, vfs.ObjectStorageAdvice)
	}
	return nil
}

// CheckPool returns warnings if dir is on a mergerfs whose options lose data, or make writes fail while it shows room.
func CheckPool(dir string) []string {
	mount := mountFor(dir)
	warnings := []string{
		policyWarning(mount.Point, mount.CreatePolicy()),
		reserveWarning(mount.Point, mount.MinFreeSpace()),
		fullBranchWarning(mount.Point, mount.MovePolicy()),
	}
	return slices.DeleteFunc(warnings, func(warning string) bool { return warning == "" })
}

// WithPoolRemedy adds the cause and the remedy to an error for lack of space, if dir is on a mergerfs with a large
// minfreespace. Other errors stay as they are.
func WithPoolRemedy(err error, dir string) error {
	if !lacksSpace(err) {
		return err
	}
	mount := mountFor(dir)
	warning := reserveWarning(mount.Point, mount.MinFreeSpace())
	if warning == "" || strings.Contains(err.Error(), warning) {
		return err
	}
	return fmt.Errorf("%w; %s", err, warning)
}

// lacksSpace goes by the text, since raft returns only that of its errors.
func lacksSpace(err error) bool {
	return err != nil && strings.Contains(err.Error(), syscall.ENOSPC.Error())
}

// harmlessReserve is the largest minfreespace that gets no warning.
const harmlessReserve = 1 << 20

func reserveWarning(point string, minFreeSpace int64) string {
	if minFreeSpace <= harmlessReserve {
		return ""
	}
	return fmt.Sprintf("the mergerfs at %s creates no file once its branches have less than its minfreespace of %d MiB, "+
		"although it shows room; weedd can then neither free space nor start; "+
		"mount it with minfreespace=1M, since weedd keeps its own reserve", point, minFreeSpace>>20)
}

func fullBranchWarning(point, movePolicy string) string {
	switch movePolicy {
	case "":
		return ""
	case "false":
		return fmt.Sprintf("the mergerfs at %s fails a write to a file whose branch is full, although it shows room; "+
			"that loses no data, but can stop S3; keep room on every branch, or better, "+
			"list three or more branches as disks (HOST-DISKS.md)", point)
	}
	return fmt.Sprintf("the mergerfs at %s moves open files off a full branch, which can lose stored data; "+
		"mount it with moveonenospc=false", point)
}

func policyWarning(point, policy string) string {
	if !strings.HasPrefix(policy, "ep") && policy != "newest" { // only these stay where the path exists
		return ""
	}
	return fmt.Sprintf("the mergerfs at %s has the create policy %s, so all data may land on one branch, and writes then fail while the pool shows room; "+
		"mount it with category.create=mfs, or better, "+
		"list three or more branches as disks (HOST-DISKS.md)", point, policy)
}

// IsNew reports whether no node has begun in the data directory at path. Other files may be there.
func IsNew(stat func(string) (fs.FileInfo, error), path string) (bool, error) {
	_, err := stat(filepath.Join(path, NodeFile))
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return false, err
}

// minioDir is in each directory that MinIO has used.
const minioDir = ".minio.sys"

const importSteps = `  1. Run MinIO on it as before, and weedd beside it, with a new volume and other published ports.
     Declare no buckets yet (MINIO_DEFAULT_BUCKETS), since the import creates them.
  2. Give MinIO's root user to weedd as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and run, with MinIO's address:
       weedd s3 import http://minio:9000 --users --follow    # until it has caught up; then stop the applications
       weedd s3 import http://minio:9000 --users --finish
     In a container, the program is /weedd. CONTAINERS.md has these steps for a compose file.`

// CheckForMinIO looks for MinIO's files in dir. They are an error if the node is new, because its empty buckets would hide
// MinIO's objects. A node that lives beside them already gets a warning.
func CheckForMinIO(stat func(string) (fs.FileInfo, error), dir string, isNew bool) (warning string, err error) {
	if _, err := stat(filepath.Join(dir, minioDir)); err != nil {
		return "", nil
	}
	if isNew {
		return "", fmt.Errorf("%s has the files of MinIO (%s), which weedd cannot read. Nothing was changed. To bring the objects over:\n%s", dir, minioDir, importSteps)
	}
	return fmt.Sprintf("%s also has the files of MinIO (%s), and weedd serves none of their objects; to bring them over, run MinIO on a copy of the directory, and use `weedd s3 import`", dir, minioDir), nil
}

// OtherStore says, in words that follow the path, whose files make dir unfit to become one of a host's disks; "" if none do.
func OtherStore(files vfs.FS, dir string) string {
	if _, err := files.Stat(filepath.Join(dir, minioDir)); err == nil {
		return "has the files of MinIO (" + minioDir + "), which weedd cannot read; give weedd a directory beside them on each disk, and bring the objects over with `weedd s3 import`"
	}
	names, _ := files.ReadDir(dir) // whoever uses dir meets the error too
	for _, name := range slices.Concat([]string{"."}, names) {
		below := filepath.Join(dir, name)
		if _, err := files.Stat(filepath.Join(below, NodeFile)); name != DiskNodeDir && (err == nil || HasVolumes(files, below)) {
			return "has the files of an earlier store, in " + below + "; `weedd disk convert --help` says how to convert that"
		}
	}
	return ""
}

// DiskNodeDir is the data directory on each of a host's disks.
const DiskNodeDir = "weedd-node"

// HasVolumes reports whether a node has used dir for volumes.
func HasVolumes(files vfs.FS, dir string) bool {
	_, err := files.Stat(filepath.Join(dir, volumedir.MarkerName))
	return err == nil
}
