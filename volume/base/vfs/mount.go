package vfs

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"weedd/volume/base/kernel"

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

// MountOf finds the mount that path is on. The path must exist. Other systems than Linux give the zero Mount.
func MountOf(path string) (Mount, error) {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return Mount{}, err
	}
	resolved, err := filepath.EvalSymlinks(absolute)
	if err != nil || !kernel.IsLinux {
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

// CreatePolicy returns the policy, such as epmfs, by which a mergerfs picks the branch for a new file; "" if it cannot tell.
func (m Mount) CreatePolicy() string { return m.mergerfsOption("func.create") }

// MinFreeSpace returns the bytes that a branch of a mergerfs must have free to get a new file; 0 if it cannot tell.
func (m Mount) MinFreeSpace() int64 {
	size, _ := strconv.ParseInt(m.mergerfsOption("minfreespace"), 10, 64)
	return size
}

// MovePolicy returns by which policy a mergerfs moves a file off a full branch. That is "false" if it moves none,
// and "" if it cannot tell.
func (m Mount) MovePolicy() string { return m.mergerfsOption("moveonenospc") }

func (m Mount) mergerfsOption(name string) string {
	if m.Kind != "fuse.mergerfs" {
		return ""
	}
	var value [64]byte
	n, err := unix.Getxattr(filepath.Join(m.Point, ".mergerfs"), "user.mergerfs."+name, value[:])
	if err != nil {
		return ""
	}
	return string(value[:n])
}

// IsSameFileSystem reports whether two mounts show one file system.
func (m Mount) IsSameFileSystem(other Mount) bool { return m.number == other.number }

// ID names the file system on this host, or the pool whose space it shares.
func (m Mount) ID() string { return cmp.Or(m.Pool(), m.number) }

// Disks names the whole disks that the file system is on, below partitions, LVM and mdraid. It returns nil where the
// kernel does not tell them, as for ZFS, NFS and tmpfs.
func (m Mount) Disks() []string { return m.disksIn("/sys") }

// disksIn is Disks, with sysfs mounted at sys.
func (m Mount) disksIn(sys string) (disks []string) {
	for _, name := range m.devicesIn(sys) {
		disks = append(disks, disksBelow(filepath.Join(sys, "class/block", name))...)
	}
	slices.Sort(disks)
	return slices.Compact(disks)
}

// devicesIn names the block devices from which the file system is mounted. It does not use dev/block in sysfs, which podman hides.
func (m Mount) devicesIn(sys string) []string {
	if m.Kind == "btrfs" { // its number is that of no device
		return btrfsDevices(sys, m.Source)
	}
	if name := findDevice(sys, "dev", m.number); name != "" {
		return []string{name}
	}
	return nil
}

// findDevice returns the kernel's name for the block device whose file in sysfs has that text; "" for none.
func findDevice(sys, file, text string) string {
	devices, _ := os.ReadDir(filepath.Join(sys, "class/block"))
	for _, d := range devices {
		if has, err := os.ReadFile(filepath.Join(sys, "class/block", d.Name(), file)); err == nil && strings.TrimSpace(string(has)) == text {
			return d.Name()
		}
	}
	return ""
}

// btrfsDevices returns the kernel's names for all devices of the btrfs that was mounted from source.
func btrfsDevices(sys, source string) []string {
	name := filepath.Base(source)
	var node unix.Stat_t
	if unix.Stat(source, &node) == nil && node.Mode&unix.S_IFMT == unix.S_IFBLK {
		name = findDevice(sys, "dev", fmt.Sprintf("%d:%d", unix.Major(uint64(node.Rdev)), unix.Minor(uint64(node.Rdev))))
	} else if strings.HasPrefix(source, "/dev/mapper/") { // a container lacks the host's /dev
		name = findDevice(sys, "dm/name", name)
	}
	fileSystems, _ := os.ReadDir(filepath.Join(sys, "fs/btrfs"))
	for _, f := range fileSystems {
		if names, _ := (OS{}).ReadDir(filepath.Join(sys, "fs/btrfs", f.Name(), "devices")); slices.Contains(names, name) {
			return names
		}
	}
	return nil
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

// device returns a name for the file system of path that no other host has, or "" if it cannot. The name
// includes the id of this boot. The file system's own id would not do: it is the same on hosts that were
// cloned from one image.
func device(path string, kind kernel.Kind) string {
	var st unix.Stat_t
	if bootID() == "" || unix.Stat(path, &st) != nil {
		return ""
	}
	if kind == kernel.Pooled {
		if m, err := MountOf(path); err == nil && m.Pool() != "" {
			return bootID() + "/" + m.Pool()
		}
	}
	return fmt.Sprintf("%s/%x", bootID(), st.Dev)
}
