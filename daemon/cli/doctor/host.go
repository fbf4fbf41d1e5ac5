package doctor

import (
	"cmp"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"weedd/cluster"

	"weedd/daemon/network/front"
	"weedd/volume"
)

func checkCertificates(f Facts, found *findings) {
	for _, c := range f.Certificates {
		day := c.Until.Format(time.DateOnly)
		switch {
		case c.Until.Before(time.Now()):
			found.fail(fmt.Sprintf("the certificate in [%s] expired on %s", c.Section, day), "replace it with a new one; weedd reloads the files within seconds")
		case c.Soon:
			found.warn(fmt.Sprintf("the certificate in [%s] expires on %s", c.Section, day), "replace it with a new one; weedd reloads the files within seconds")
		}
	}
}

func checkMessages(f Facts, found *findings) {
	if f.IsSilent {
		found.add(cluster.SeverityInfo, "nobody is told when a disk or a host fails",
			"name a channel in alerts.to, as weedd config default explains, and try it with weedd alerts test")
	}
	faults := f.BadChannels
	if f.Self != nil { // the daemon may run as another user
		faults = f.Self.BadChannels
	}
	for _, fault := range faults {
		if f.Self == nil && strings.Contains(fault, fs.ErrPermission.Error()) { // only for this user, perhaps
			continue
		}
		found.warn(fault, "put one URL into that file, let weedd's user read it, and run weedd alerts test; the unit sees no file in /tmp or in a home directory")
	}
}

func checkPorts(f Facts, found *findings) {
	for _, p := range f.PortsInUse {
		if f.NoFile { // the program may be the very store that the user asks about
			found.fail(fmt.Sprintf("%s uses %s, so a trial node could not start", cmp.Or(p.By, "another program"), p.Addr),
				"if that is your store, run doctor as root, or in its container; if it has a configuration file, name that: weedd doctor FILE")
			continue
		}
		if p.By == "" {
			found.fail(fmt.Sprintf("another program uses %s, which this node needs (%s)", p.Addr, p.Key), "see which: sudo ss -lntup; stop it, or choose another port")
			continue
		}
		found.fail(fmt.Sprintf("%s uses %s, which this node needs (%s)", p.By, p.Addr, p.Key), "stop it, or choose another port")
	}
}

// spareFiles are reserved for connections.
const spareFiles = 4096

// filesPerVolume is two, and one more for shards, compactions and transfers.
const filesPerVolume = 3

// checkOpenFiles compares the limit on open files with what the node has open, and with what its
// volumes may need. It takes the limit from the running daemon, or else from its unit, or else from
// this process.
func checkOpenFiles(f Facts, found *findings) {
	volumes := 0
	for _, d := range f.Dirs {
		volumes += d.Volumes
	}
	need := uint64(filesPerVolume*volumes + spareFiles)
	if f.usesS3() {
		need += metadataFiles
	}
	limit, where := f.Limits.MaxFiles, "ulimit -Hn"
	if f.Unit.Name != "" && !f.Runs {
		limit, where = f.Unit.MaxFiles, "LimitNOFILE"
	}
	if f.Self != nil {
		limit = f.Self.Limits.MaxFiles
	}
	raise := "start it with a higher limit, for example: ulimit -n 1048576"
	if f.Unit.Name != "" {
		raise = fmt.Sprintf("systemctl edit %s, and add under [Service]: LimitNOFILE=1048576; then systemctl restart %s", f.Unit.Name, f.Unit.Name)
	}
	switch {
	case limit == 0:
	case f.Self != nil && uint64(f.Self.Limits.Files) > limit/5*4: // from seven eighths on, connections are refused
		found.fail(fmt.Sprintf("weedd has %d files and connections open, and its limit is %d", f.Self.Limits.Files, limit), raise)
	case filesPerVolume*volumes > front.VolumeFiles(limit):
		found.warn(fmt.Sprintf("weedd is limited to %d files and connections (%s), and keeps at most half of that open for its %s; "+
			"it reopens the others when they are needed, which is slower, and cannot write them back if another program removes them", limit, where, volume.Count(volumes, "volume")), raise)
	case limit < need:
		found.warn(fmt.Sprintf("weedd is limited to %d files and connections (%s); with %s it may need %d", limit, where, volume.Count(volumes, "volume"), need), raise)
	}
}

// maxSwapped is how much of weedd may be swapped out without a warning: parts that are
// seldom used.
const maxSwapped = 64 << 20

func checkMemory(f Facts, found *findings) {
	l := f.Limits
	if f.Self != nil {
		l = f.Self.Limits
	}
	if l.Memory > 0 && f.FileSize > l.Memory/2 {
		found.warn(fmt.Sprintf("a file may be as large as %s (limits.file_size), and weedd has %s of memory: one upload may use most of it", formatSize(f.FileSize), formatSize(l.Memory)),
			"lower limits.file_size, or give weedd more memory")
	}
	if l.Swapped > maxSwapped {
		found.warn(fmt.Sprintf("%s of weedd are swapped out: requests stall while that memory is read back", formatSize(l.Swapped)),
			"give the host more memory, or keep weedd out of swap: systemctl edit weedd, and add under [Service]: MemorySwapMax=0")
	}
}

// manyRestarts is the number of restarts that suggests a recurring problem.
const manyRestarts = 3

func checkService(f Facts, found *findings) {
	u := f.Unit
	if u.Name == "" {
		if f.Ran && !f.Runs {
			found.warn("weedd has run on this host before, but is not running now", "as the user who owns its files: "+f.Start)
		}
		return
	}
	log := fmt.Sprintf("journalctl -u %s -n 50", u.Name)
	switch {
	case u.Active == "failed" || u.Active == "activating" && u.Restarts > 0:
		found.fail(fmt.Sprintf("%s does not stay up (%s, %s)", u.Name, u.Active, volume.Count(u.Restarts, "restart")), "see why: "+log)
	case u.Active == "inactive" && f.Runs:
		found.warn(fmt.Sprintf("weedd is running, but not as the service %s: nothing will restart it", u.Name), "stop it, then: systemctl enable --now "+u.Name)
	case u.Active == "inactive":
		found.fail(u.Name+" is not running", "systemctl enable --now "+u.Name)
	case u.Restarts >= manyRestarts:
		found.warn(fmt.Sprintf("%s was restarted %d times after it exited unexpectedly", u.Name, u.Restarts), "see why: "+log)
	}
	if !u.Enabled && u.Active != "inactive" {
		found.warn(u.Name+" does not start when the host boots", "systemctl enable "+u.Name)
	}
}

func formatSize(n int64) string {
	if n >= 1<<30 {
		return strings.Replace(fmt.Sprintf("%.1f GiB", float64(n)/(1<<30)), ".0 ", " ", 1)
	}
	return fmt.Sprintf("%d MiB", n>>20)
}
