package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
)

// A Dir is a directory in the configuration, with facts about its disk.
type Dir struct {
	Path string `json:"path"`
	Key  string `json:"-"` // configuration key
	Home bool   `json:"-"` // the node's data directory: its id, and the decisions of the masters

	Silent  bool   `json:"-"`                // it did not answer in time
	Err     string `json:"err,omitempty"`    // why it could not be examined
	Broken  bool   `json:"broken,omitempty"` // Err is a fault of the disk
	Above   string `json:"above,omitempty"`  // if the directory is missing: its nearest existing parent
	Marker  bool   `json:"marker,omitempty"`
	Lost    bool   `json:"-"` // it was in use, but its marker is missing
	Volumes int    `json:"volumes,omitempty"`

	Mount    string   `json:"mount,omitempty"` // where its file system is mounted
	Kind     string   `json:"kind,omitempty"`  // of file system, such as ext4
	Options  []string `json:"options,omitempty"`
	Device   uint64   `json:"device,omitempty"` // device number of the file system
	Pool     string   `json:"pool,omitempty"`   // see vfs.Mount.Pool
	Disks    []string `json:"disks,omitempty"`  // physical disks below it, such as sda; none if unknown
	All      uint64   `json:"all,omitempty"`
	Free     uint64   `json:"free,omitempty"`
	ReadOnly bool     `json:"read_only,omitempty"`
	Errors   int      `json:"errors,omitempty"` // errors counted by the kernel in this file system

	Forbidden string `json:"forbidden,omitempty"` // why the daemon cannot use one of its files

	Denied bool            `json:"denied,omitempty"` // this user may not write there
	Public bool            `json:"public,omitempty"` // its mount lets every user read every file
	Syncs  []time.Duration `json:"syncs,omitempty"`  // durations of fsyncs, shortest first
	Punch  string          `json:"punch,omitempty"`  // why holes cannot be punched to free space, "" if they can
	Lock   string          `json:"lock,omitempty"`   // why files cannot be locked, "" if they can
	Link   string          `json:"link,omitempty"`   // why files cannot have hard links, "" if they can
}

// fileSystem returns a name that is the same for directories that share their free space.
func (d Dir) fileSystem() string { return cmp.Or(d.Pool, fmt.Sprint(d.Device)) }

// addDaemonTroubles adds what the running daemon reports of its disks, unless the directory has a
// finding already.
func addDaemonTroubles(f Facts, found *findings) {
	if f.Self == nil {
		return
	}
	hasFinding := func(d Dir) bool {
		return slices.ContainsFunc(found.all, func(x Finding) bool { return strings.Contains(x.What, d.Path) })
	}
	for _, trouble := range f.Self.Disks {
		if !slices.ContainsFunc(f.Dirs, func(d Dir) bool { return strings.Contains(trouble, d.Path) && hasFinding(d) }) {
			found.fail(trouble, "check the kernel log: sudo dmesg | tail")
		}
	}
}

// checkDirectories reports the directories that hang, are not mounted, or cannot be written.
func checkDirectories(f Facts, found *findings) {
	for _, bad := range f.BadDisks {
		found.fail(bad.What, bad.Do)
	}
	for _, d := range f.Dirs {
		switch {
		case d.Silent:
			found.fail(fmt.Sprintf("%s (%s) does not answer: its disk or file server hangs", d.Path, d.Key), "check the kernel log: sudo dmesg | tail")
		case d.Broken:
			found.fail(fmt.Sprintf("%s (%s) cannot be used: %s", d.Path, d.Key, d.Err), "check the kernel log: sudo dmesg | tail")
		case d.Err != "":
			found.unchecked(d.Err, "sudo weedd doctor")
		case d.Lost:
			found.fail(fmt.Sprintf("%s (%s) was in use, but its marker file is missing: its disk is probably not mounted", d.Path, d.Key), "mount it: findmnt --fstab shows what belongs where")
		case d.ReadOnly:
			found.fail(fmt.Sprintf("%s (%s) is read-only: %s was mounted that way, or remounted after an error", d.Path, d.Key, d.Mount), "see why: sudo dmesg | grep -i error; then: mount -o remount,rw "+d.Mount)
		case d.Forbidden != "":
			found.warn("the daemon needs all its files, but "+d.Forbidden, "give them to its user with chown -R, and restart weedd")
		case d.Denied:
			found.unchecked(fmt.Sprintf("whether %s is writable, and how fast: this user may not write there", d.Path), "sudo weedd doctor")
		}
	}
	addDaemonTroubles(f, found)
}

const (
	minFreeBytes    = 64 << 20 // with less free space, nothing new is stored on a disk
	lowSpacePercent = 10       // in percent
)

func checkSpace(f Facts, found *findings) {
	var seen []string
	for _, d := range f.Dirs {
		if d.All == 0 || slices.Contains(seen, d.fileSystem()) {
			continue
		}
		seen = append(seen, d.fileSystem())
		more := "free some space, add a disk or a host, or move the volumes away: weedd drain NODE " + volume.ShellQuote(d.Path)
		if d.Key == "disks" {
			more = "free some space, or mount one more disk: weedd disk add PATH"
		}
		if d.Home {
			more = "free some space: du -xh --max-depth 2 " + d.Mount + " | sort -h | tail"
		}
		switch free := formatSize(int64(d.Free)); {
		case d.Free < minFreeBytes:
			found.fail(fmt.Sprintf("%s is full: %s are free at %s", d.Path, free, d.Mount), more)
		case d.Free < d.All/100*lowSpacePercent:
			found.warn(fmt.Sprintf("%s is nearly full: %s of %s are free at %s", d.Path, free, formatSize(int64(d.All)), d.Mount), more)
		}
	}
}

const (
	slowSync = 50 * time.Millisecond
	longSync = time.Second
)

func checkSyncSpeed(f Facts, found *findings) {
	var seen []string
	for _, d := range f.Dirs {
		if len(d.Syncs) == 0 || slices.Contains(seen, d.fileSystem()) {
			continue
		}
		seen = append(seen, d.fileSystem())
		median, worst := d.Syncs[len(d.Syncs)/2], d.Syncs[len(d.Syncs)-1]
		took := fmt.Sprintf("fsync of 4 KiB in %s takes %v, at worst %v in %s", d.Path, median.Round(100*time.Microsecond), worst.Round(100*time.Microsecond), volume.Count(len(d.Syncs), "try"))
		switch {
		case median > slowSync:
			found.warn(fmt.Sprintf("%s: it should take less than %v, because every upload waits for an fsync on each copy", took, slowSync), "see what else uses the disk: iostat -x 1; or use a faster disk")
		case worst > longSync:
			found.warn(fmt.Sprintf("%s: it should take less than %v, because weedd stops using a disk that does not answer for 2.5 s", took, longSync), "see what else uses the disk: iostat -x 1; and check its health: sudo smartctl -a")
		}
	}
}

func checkSharedDisks(f Facts, found *findings) {
	root := slices.IndexFunc(f.Dirs, func(d Dir) bool { return !d.Home && d.Mount == "/" })
	if root >= 0 && !f.Loopback {
		d := f.Dirs[root]
		where := "[[volume.disks]]"
		if d.Key == "disks" {
			where = "the key disks"
		}
		found.warn(fmt.Sprintf("%s (%s) is on the system disk: if volumes fill it, every program on this host is affected", d.Path, d.Key),
			"mount a disk for the volumes, and list it in "+where)
	}
	for i, d := range f.Dirs {
		for _, other := range f.Dirs[:i] {
			if d.Home || other.Home {
				continue
			}
			if shared := d.sharedDisk(other); shared != "" {
				found.warn(fmt.Sprintf("%s and %s are on the same disk%s: they share its bandwidth, and fail together", other.Path, d.Path, shared), "give each a disk of its own, or remove one of them")
				break
			}
		}
	}
}

// sharedDisk returns the disk or the mount that both directories are on, in parentheses for a
// message. It returns "" if none is known.
func (d Dir) sharedDisk(other Dir) string {
	for _, disk := range d.Disks {
		if slices.Contains(other.Disks, disk) {
			return " (" + disk + ")"
		}
	}
	if d.Device != 0 && d.fileSystem() == other.fileSystem() {
		return " (" + d.Mount + ")"
	}
	return ""
}

func checkFileSystems(f Facts, found *findings) {
	var seen []string
	for _, d := range f.Dirs {
		switch kind := d.Kind; {
		case kind == "tmpfs" || kind == "ramfs":
			found.fail(fmt.Sprintf("%s is in memory (%s): its contents are lost when the host restarts", d.Path, kind), "use a directory on a disk")
		case vfs.IsObjectStorage(kind):
			found.fail(d.Path+" "+vfs.ObjectStorageRisk, vfs.ObjectStorageAdvice)
		case kind == "overlay":
			found.warn(fmt.Sprintf("%s is in the container's own file system: removing the container deletes the data", d.Path), "mount a directory of the host there")
		case slices.Contains([]string{"nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs", "9p"}, kind) || strings.HasPrefix(kind, "fuse.") && kind != "fuse.lxcfs":
			found.warn(fmt.Sprintf("%s is served by another machine or program (%s): if that goes down, so does this node", d.Path, kind), "use a directory on a disk of this host: weedd does its own replication")
		}
		if d.Public {
			found.warn(fmt.Sprintf("every user of this host can read the files in %s, since %s keeps no modes", d.Path, d.Mount), "mount it with "+vfs.PrivateMountOptions)
		}
		if d.Lock != "" {
			found.fail(fmt.Sprintf("files in %s cannot be locked: %s", d.Path, d.Lock), "weedd needs file locks; use another file system, such as ext4 or xfs")
		}
		if d.Punch != "" && f.Coding && !d.Home {
			found.warn(fmt.Sprintf("%s: %s", d.Path, d.Punch), "use another file system, such as ext4 or xfs, or do not set master.code_after")
		}
		if slices.Contains(seen, d.fileSystem()) {
			continue
		}
		seen = append(seen, d.fileSystem())
		for _, o := range d.Options {
			if o == "nobarrier" || o == "barrier=0" {
				found.fail(fmt.Sprintf("%s is mounted with %s: a power failure may lose acknowledged writes", d.Mount, o), "remove the option from /etc/fstab, then: mount -o remount,barrier "+d.Mount)
			}
		}
		if d.Errors > 0 {
			found.fail(fmt.Sprintf("the kernel has counted %s in the file system at %s", volume.Count(d.Errors, "error"), d.Mount), "see them: sudo dmesg | grep -i error; stop weedd, unmount it, and check it: fsck")
		}
	}
}
