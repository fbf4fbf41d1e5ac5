package vfs

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Mount is a mounted file system.
type Mount struct {
	Point   string
	Kind    string // such as ext4
	Source  string // such as /dev/sda1, or a dataset of ZFS
	Options []string
	Depth   int // how many directories below the root of the file system the path is, also through a bind mount

	number string // major:minor; the same for all subvolumes of a btrfs
}

// MountOf finds the mount that path is on. The path must exist.
func MountOf(path string) (Mount, error) {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return Mount{}, err
	}
	resolved, err := filepath.EvalSymlinks(absolute)
	if err != nil {
		return Mount{}, err
	}
	text, err := os.ReadFile("/proc/self/mountinfo")
	return findMount(string(text), resolved), err
}

// findMount finds the mount of a path in text like /proc/self/mountinfo. That is the one with the longest
// mount point that contains the path. Of several at one point, the last covers the others.
func findMount(mountinfo, path string) (m Mount) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(mountinfo) {
		left, right, _ := strings.Cut(line, " - ")
		mount, file := strings.Fields(left), strings.Fields(right)
		if len(mount) < 6 || len(file) < 1 {
			continue
		}
		at := unescape.Replace(mount[4])
		containsPath := path == at || strings.HasPrefix(path, strings.TrimSuffix(at, "/")+"/")
		if !containsPath || len(at) < len(m.Point) {
			continue
		}
		m = Mount{Point: at, Kind: file[0], Options: strings.Split(mount[5], ","), number: mount[2]}
		m.Depth = len(strings.FieldsFunc(mount[3]+"/"+path[len(at):], func(r rune) bool { return r == '/' }))
		if len(file) > 2 {
			m.Source = unescape.Replace(file[1])
			m.Options = append(m.Options, strings.Split(file[2], ",")...)
		}
	}
	return m
}

// Pool names the space that the subvolumes of a btrfs share, or the datasets of a ZFS pool,
// on this host. Each of them has a device number of its own. It is "" for other file systems.
func (m Mount) Pool() string {
	switch m.Kind {
	case "btrfs":
		return "btrfs:" + m.number
	case "zfs":
		pool, _, _ := strings.Cut(m.Source, "/")
		return "zfs:" + pool
	}
	return ""
}

// IsSameFileSystem reports whether two mounts show one file system.
func (m Mount) IsSameFileSystem(other Mount) bool { return m.number == other.number }

// Devices names the whole disks that the file system is on, below partitions, LVM and mdraid. Where the kernel
// does not tell them, it names the file system itself.
func (m Mount) Devices() []string {
	if m.Kind == "btrfs" { // its number is that of no device
		if disks := disksBelow("/sys/class/block/" + filepath.Base(m.Source)); disks != nil {
			return append(disks, m.Pool())
		}
	}
	if disks := disksBelow("/sys/dev/block/" + m.number); disks != nil {
		return disks
	}
	return []string{cmp.Or(m.Pool(), m.number)}
}

// disksBelow returns the names of the disks below the block device that has this directory in sysfs.
func disksBelow(device string) (disks []string) {
	device, err := filepath.EvalSymlinks(device)
	if err != nil {
		return nil
	}
	if _, err := os.Stat(filepath.Join(device, "partition")); err == nil {
		device = filepath.Dir(device)
	}
	lower, _ := os.ReadDir(filepath.Join(device, "slaves"))
	for _, l := range lower {
		disks = append(disks, disksBelow(filepath.Join(device, "slaves", l.Name()))...)
	}
	if disks == nil {
		return []string{filepath.Base(device)}
	}
	return disks
}

// zfsMagic is the type that statfs reports for OpenZFS.
const zfsMagic = 0x2fc12fc1

// device returns a name for the file system of path that no other host has, or "" if it cannot. The name
// includes the id of this boot. The file system's own id would not do: it is the same on hosts that were
// cloned from one image.
func device(path string, fs *unix.Statfs_t) string {
	var st unix.Stat_t
	if bootID() == "" || unix.Stat(path, &st) != nil {
		return ""
	}
	if kind := uint32(fs.Type); kind == unix.BTRFS_SUPER_MAGIC || kind == zfsMagic {
		if m, err := MountOf(path); err == nil && m.Pool() != "" {
			return bootID() + "/" + m.Pool()
		}
	}
	return fmt.Sprintf("%s/%x", bootID(), st.Dev)
}
