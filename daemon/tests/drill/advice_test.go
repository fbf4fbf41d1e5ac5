//go:build e2e

package drill

import (
	"encoding/json"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/vfs"
)

const (
	// recoveryLimit is how long the cluster may take to become healthy, and to come to rest.
	recoveryLimit = 5 * time.Minute
	// garbageWait is how long the garbage of S3 may stay on a full disk while uploads find room elsewhere: five minutes
	// for downloads, and one until the collector looks again (limit 22).
	garbageWait = 6 * time.Minute
	// An operator acts on advice that has stood for a while, and takes longer to make sure
	// before a command that can lose data.
	hesitation = 4 * time.Second
	makingSure = 25 * time.Second
)

// followAdvice does what the status says, until it has nothing more to say. The time begins
// again with each kind of problem that the operator acts on for the first time, since one disaster may hide the next.
// If the status says to wait for the garbage of S3, that wait comes on top.
func (w *world) followAdvice() cluster.View {
	since, followed := map[string]time.Time{}, map[string]bool{}
	limit := recoveryLimit
	for began, good := time.Now(), 0; time.Since(began) < limit; w.sleep(min(time.Second+time.Since(began)/20, 10*time.Second)) {
		w.helpToStart()
		view, healthy := w.statusOfAll()
		view.Problems = slices.DeleteFunc(view.Problems, w.accepted)
		healthy = healthy && !strings.HasPrefix(view.Health(), "not known yet")
		if healthy && len(view.Problems) == 0 && !w.startForgotten() && !w.undoDrains(view) && !w.mountUnnoticedDisks() && w.showsAll(view) {
			good++
			if good == 3 {
				return view
			}
			continue
		}
		good = 0
		standing := map[string]time.Time{}
		for _, p := range view.Problems {
			if p.Type == "disk-full" && strings.Contains(p.What, "objects are being removed") {
				limit = recoveryLimit + garbageWait
			}
			key := p.Type + p.On + p.Command + numbers.ReplaceAllString(p.First, "")
			if _, done := standing[key]; done {
				continue
			}
			standing[key] = since[key]
			if since[key].IsZero() {
				standing[key] = time.Now()
			}
			if stood := time.Since(standing[key]); stood >= hesitation && (advice{w, view, p, stood}).follow() {
				if !followed[p.Type] {
					followed[p.Type], began = true, time.Now()
				}
				standing[key] = time.Now()
				if strings.HasPrefix(p.Command, "weedd recover") {
					clear(standing) // the other masters gave the same advice before this one followed it
					break
				}
			}
		}
		since = standing
	}
	view, _ := w.operator.status("--whole")
	for _, v := range view.Volumes {
		if v.Degraded() || v.Entry.Unsure {
			w.operator.run("explain", v.Entry.Volume.String())
		}
	}
	w.fail(checkAdvice, "the cluster is not healthy %v after the last new advice:\n%s", limit, w.operator.lastStatus())
	return view
}

var numbers = regexp.MustCompile(`\d+`)

// statusOfAll is the status with --whole. Without a leader the operator asks each master, and
// starts those that do not respond.
func (w *world) statusOfAll() (view cluster.View, healthy bool) {
	view, healthy = w.operator.status("--whole")
	if view.Leader.Address != "" {
		return view, healthy
	}
	view.Problems = nil
	for _, h := range w.present() {
		if h.master && h.process != nil {
			own, _ := w.operator.statusAt([]string{h.masterAddr()})
			view.Problems = append(view.Problems, own.Problems...)
		}
	}
	if !slices.ContainsFunc(view.Problems, func(p cluster.ViewProblem) bool { return strings.HasPrefix(p.Command, "systemctl") }) {
		w.startForgotten()
	}
	return view, false
}

// showsAll reports whether the status lists every volume server. It cannot miss one that it has
// never met, but the operator does.
func (w *world) showsAll(view cluster.View) bool {
	return !slices.ContainsFunc(w.present(), func(h *host) bool {
		return h.server && !slices.ContainsFunc(view.Nodes, func(n cluster.ViewNode) bool { return n.Alive && n.URL == h.serverAddr() })
	})
}

// helpToStart follows the error of a daemon that does not start because none of its disks can
// be used.
func (w *world) helpToStart() {
	for _, h := range w.present() {
		if w.machine != nil || h.process != nil || h.failure == nil || !strings.HasPrefix(h.failure.Error(), "open store: ") {
			continue
		}
		w.journal.note("see to the disks of %s", h)
		for _, d := range h.disks {
			d.unmounted = false
			if d.dead {
				d.replace(h.seed())
			}
			if marked, _ := vfs.Exists(d.fs, marker); !marked {
				w.must(vfs.Replace(d.fs, marker, nil))
			}
		}
		h.failure = nil
	}
}

const marker = "/.weedd-disk"

// accepted reports whether an operator would live with a problem.
func (w *world) accepted(p cluster.ViewProblem) bool {
	return slices.Contains([]string{"single-copies", "names-on-one-host", "masters-on-one-host", "bucket-near-quota", "disk-unused", "trash-suggested"}, p.Type) || p.Severity == cluster.SeverityInfo && p.First == "" && p.Command == ""
}

// startForgotten starts the hosts that the status cannot know of, such as new ones, and reports
// whether there were any.
func (w *world) startForgotten() (any bool) {
	for _, h := range w.present() {
		isNew := h.nodeID() == ""
		if h.process == nil && h.retry.IsZero() {
			w.journal.note("start %s", h)
			h.start()
			w.lastStart = time.Now()
		}
		any = any || h.process == nil || isNew
	}
	return any
}

// undoDrains ends the drains of the story whose --undo has failed.
func (w *world) undoDrains(view cluster.View) (any bool) {
	for _, d := range view.Drains {
		if w.hostWithID(string(d.Node)) != nil {
			any = true
			w.operator.run(slices.DeleteFunc([]string{"drain", "--undo", string(d.Node), d.Dir}, func(s string) bool { return s == "" })...)
		}
	}
	return any
}

func (w *world) hostWithID(id string) *host {
	return find(w.present(), func(h *host) bool { return h.nodeID() == id })
}

func (w *world) hostAt(ip string) *host {
	return find(w.present(), func(h *host) bool { return h.ip.String() == ip })
}

func find[T any](list []*T, is func(*T) bool) *T {
	if i := slices.IndexFunc(list, is); i >= 0 {
		return list[i]
	}
	return nil
}

// advice is a problem of the status, which has stood for a while.
type advice struct {
	*world
	view cluster.View
	cluster.ViewProblem
	stood time.Duration
}

var (
	addressPattern = regexp.MustCompile(`127\.9\.0\.\d+`)
	diskPattern    = regexp.MustCompile(`/srv/disk\d`)
	nodePattern    = regexp.MustCompile(`\b[0-9a-f]{16}\b`)
	forgetPattern  = regexp.MustCompile(`weedd forget \d+`)
	volumePattern  = regexp.MustCompile(`volume (\d+):`)

	fullSlotsPattern       = regexp.MustCompile(`([\d.]+):8080 has no space: [^;]* volume slots are used`)
	recoverMetadataPattern = regexp.MustCompile(`weedd recover --names( --empty-names)?`)
)

// subject returns the first host and disk that the problem names; nil for none.
func (a advice) subject() (*host, *disk) {
	if a.machine != nil {
		return a.machine.subject(a.What)
	}
	h := a.hostAt(addressPattern.FindString(a.What))
	if h == nil {
		return nil, nil
	}
	return h, find(h.disks, func(d *disk) bool { return d.path == diskPattern.FindString(a.What) })
}

// sure reports whether the operator has made sure that what is missing is lost: everything that
// exists has been running for a while.
func (a advice) sure() bool { return a.allRun() && a.stood >= makingSure }

// allRun reports whether everything that exists runs. weedd fix hesitates by itself.
func (a advice) allRun() bool {
	if a.startForgotten() || time.Since(a.lastStart) < hesitation { // the advice may be from before that start
		return false
	}
	for _, h := range a.present() {
		for _, d := range h.disks {
			if d.unmounted && a.view.Leader.Address != "" { // only a leader's status asks for the disk
				a.mountUnnoticedDisks()
				return false
			}
		}
	}
	return true
}

// follow does what a person must do first, then types the command. It reports whether it did
// anything.
func (a advice) follow() bool {
	says := func(text string) bool { return strings.Contains(a.First, text) }
	hasRemedy := func(kinds ...cluster.RemedyKind) bool {
		return a.Remedy != nil && slices.Contains(kinds, a.Remedy.Kind)
	}
	h, d := a.subject()
	switch {
	case a.machine != nil && strings.HasPrefix(a.Command, "weedd disk "):
		return a.machine.seeToDisk(a)
	case a.machine != nil && (says("--yes") || strings.HasPrefix(a.Command, "weedd recover") || strings.HasPrefix(a.Command, "systemctl start")):
		// One faulty disk never calls for giving data up, and weedd runs.
		return false
	case strings.HasPrefix(a.Type, "target-"):
		return a.mendTarget()
	case strings.HasPrefix(a.Command, "systemctl start"):
		return a.startHost()
	case a.Type == "" && strings.Contains(a.What, "does not answer") && h != nil && a.view.Leader.Address != "" && !hasMaster(a.view, cluster.NodeID(h.nodeID())):
		// This master has never joined, so only --master names it.
		return a.startForgotten()
	case strings.HasPrefix(a.Command, "timedatectl"):
		return a.restartWith(a.hostAt(a.On), func(h *host) { h.clockAhead = 0 }) // fake time has no monotonic clock
	case strings.Contains(a.What, "stop all but"):
		return a.pauseAddedMasters()
	case strings.Contains(a.What, "has promised itself to node"):
		bound := find(a.masters(), func(h *host) bool { return strings.Contains(a.What, "delete "+h.raftDir()+" ") })
		return a.sure() && a.restartWith(bound, func(h *host) {
			h.reap()
			a.must(os.RemoveAll(h.raftDir()))
		})
	case a.Type == "encryption-key-missing", a.Type == "encryption-key-unsaved":
		return a.mendKeys()
	case a.Type == "backup-key-missing":
		return a.mendKeyOfBackup()
	case a.Type == "master-survived":
		return a.sure() && a.returnToSurvivor()
	case a.Type == "master-outdated":
		return a.sure() && a.restartWith(h, (*host).leaveCluster)
	case says("give its disks to masters with empty data directories"):
		return a.sure() && a.emptyMasters()
	case a.Type == "encryption-off":
		return a.turnOn()
	case hasRemedy(cluster.RepairObjects, cluster.SearchDisks):
		return a.allRun() && a.repairObjects()
	case hasRemedy(cluster.RegainMetadata):
		return a.allRun() && a.recoverObjects()
	case a.Type == "objects-lost", a.Type == "sweep-stopped", slices.Contains(metadataLossTypes, a.Type):
		return false // another problem comes first
	case (says("bring back") || says("with all their disks")) && a.mountDisks():
		return true
	case says("mount the disk again") && d != nil && d.unmounted:
		return a.restartWith(h, func(*host) { d.unmounted = false })
	case a.Remedy != nil && !hasRemedy(cluster.ExchangeDisk, cluster.UseDisk, cluster.SearchAgain):
		return a.runFix()
	case recoverMetadataPattern.MatchString(a.First):
		return a.sure() && a.recoverMetadata()
	case strings.HasPrefix(a.Command, "weedd recover"):
		return a.sure() && a.recoverMaster()
	case strings.HasPrefix(a.Command, "weedd takeover"): // it has no remedy while it must wait
		return false
	case strings.HasPrefix(a.Command, "weedd volume check"):
		return a.deleteDamaged()
	case says("replace the disk and undo the drain") && d != nil:
		return a.replaceDisk(h, d)
	case says("into a host that has no files of this volume"):
		return a.sure() && a.moveDisk()
	case says("free space on that disk") && d != nil:
		d.size = d.capacity
		d.apply()
		return true
	case says("give up the drain") && a.undoDrains(a.healthyDrains()):
		return true
	case says("add a volume server"), says("add a disk or a volume server"), says("add a host where that replication needs one"):
		if a.startForgotten() || a.stood < 2*hesitation {
			return false
		}
		if strings.Contains(a.What+a.First, "for placement 020") { // it was accepted while the racks of some hosts were unknown
			a.shape.racks = max(a.shape.racks, 3)
		}
		if a.shape.small && len(a.present()) >= mostHosts {
			a.enlargeDisks()
		}
		if m := fullSlotsPattern.FindStringSubmatch(a.What); m != nil && len(a.present()) >= mostHosts { // "or make room on one"
			a.shape.slots++
			return a.restartWith(a.hostAt(m[1]), func(*host) {})
		}
		addHost(a.world, nil, step{})
	case says("get the files from that directory"):
		a.exportNamedFiles()
	case says("delete what was set aside"):
		return a.restartWith(h, func(h *host) {
			a.exportAndRemove(h, func(_ *disk, name string) bool { return strings.HasPrefix(name, "/aside/") })
		})
	case says("remove the cause, or move") && d != nil && !d.dead && passingDiskError.MatchString(a.What): // that cause has ended
		return a.sure() && a.restartWith(h, func(*host) {})
	case says("move the volume's files out of that directory") && d != nil:
		return a.sure() && a.moveOut(h, d)
	case strings.Contains(a.What, "move it out of the data directory") && d != nil && slices.Contains(d.removed, a.namedCopy(d)):
		return a.sure() && a.moveOut(h, d) // a stop has interrupted weedd while it wrote the removed files back
	case strings.HasPrefix(a.Command, "weedd collection delete"):
		return a.sure() && a.typeIn(a.Command+" --yes")
	case says("repeat weedd restore") && a.backups.repeatRestore():
		return true
	case says("name another node with --keep"):
		return a.sure() && a.keepLivingCopy()
	case says("or choose one of the copies") && a.catalogRestored && strings.Contains(a.What, ": cookies "): // an id was issued twice (limits 2 and 9)
		return a.sure() && a.keepLivingCopy()
	case says("permanently lost, and add --yes"): // a step comes first, so weedd fix does not offer it
		return a.sure() && !a.hasRemedyElsewhere() && a.typeIn(a.Command+" --yes")
	case says("stop weedd on the nodes that have a copy"):
		return a.sure() && h != nil && a.forgetWithout(h)
	case says("then stop weedd on their hosts"):
		return a.sure() && a.forgetWithout(a.hostsWithCopiesLeft()...)
	case says("or give each volume up"):
		return a.sure() && a.forgetRestoringVolumes()
	case forgetPattern.MatchString(a.First):
		return a.sure() && !a.hasRemedyElsewhere() && a.typeIn(forgetPattern.FindString(a.First)+" --yes")
	case a.Command == "":
		return false
	}
	a.typeIn(a.Command)
	return true
}

// hasRemedyElsewhere reports whether weedd fix can give up a node or copies for another problem, which may end this one.
func (a advice) hasRemedyElsewhere() bool {
	return slices.ContainsFunc(a.view.Problems, func(p cluster.ViewProblem) bool {
		return p.Remedy != nil && (p.Remedy.Kind == cluster.GiveUpNodes || p.Remedy.Kind == cluster.GiveUpCopies)
	})
}

// namedCopy returns the path without extension of the first file on d that the problem names; "" for none.
func (a advice) namedCopy(d *disk) string {
	return strings.TrimPrefix(regexp.MustCompile(d.path+`/[\w-]+`).FindString(a.What), d.path)
}

// moveOut takes the files of that copy out of their directory.
func (a advice) moveOut(h *host, d *disk) bool {
	base := a.namedCopy(d)
	return base != "" && a.restartWith(h, func(h *host) {
		a.exportAndRemove(h, func(on *disk, name string) bool { return on == d && strings.HasPrefix(name, base+".") })
	})
}

// typeIn runs a command line of the status.
func (a advice) typeIn(line string) bool {
	a.blame(operated)
	for command := range strings.SplitSeq(line, " && ") {
		words := strings.Fields(strings.ReplaceAll(command, "'", ""))
		if len(words) > 0 && (words[0] != "weedd" || !a.operator.run(words[1:]...)) {
			break
		}
	}
	return true
}

// healthyDrains returns the view with only those drains that the story has asked for.
func (a advice) healthyDrains() cluster.View {
	view := a.view
	view.Drains = slices.DeleteFunc(slices.Clone(view.Drains), func(drain cluster.ViewDrain) bool {
		return slices.ContainsFunc(view.Nodes, func(n cluster.ViewNode) bool {
			return n.ID == drain.Node && slices.ContainsFunc(n.Disks, func(d volume.DiskReport) bool { return d.Dir == drain.Dir && d.Trouble() != "" })
		})
	})
	return view
}

// startHost starts the host that the status asks for. If that no longer exists, the operator runs weedd fix.
func (a advice) startHost() bool {
	h := a.hostAt(a.On)
	if a.On == "" {
		h = a.hostWithID(nodePattern.FindString(a.First))
	}
	if a.Type == "master-down" && h != nil && !h.master { // a volume server has its address by now
		h = nil
	}
	if h != nil && h.process == nil {
		a.journal.note("start %s", h)
		h.start()
		a.lastStart = time.Now()
		return true
	}
	return h == nil && a.Remedy != nil && a.runFix()
}

// pauseAddedMasters lets as many masters as the story began with found a new cluster. They do so by
// themselves, or by the takeover that their status then advises. Each call chooses others, since a founder may be bound to
// the proposal of a master that was stopped.
func (a advice) pauseAddedMasters() bool {
	masters := a.masters()
	turn := a.pausesOfMasters % len(masters)
	masters = slices.Concat(masters[turn:], masters[:turn])
	a.pausesOfMasters++
	founders := masters[:min(len(masters), strings.Count(a.shape.hosts, "m"))]
	a.blame(stopped)
	for _, h := range masters[len(founders):] {
		a.journal.note("stop %s to follow: %s", h, describe(a.ViewProblem))
		h.stop()
	}
	a.sleep(noticeTime)
	for _, h := range founders {
		view, _ := a.operator.statusAt([]string{h.masterAddr()})
		if view.Leader.Address == "" && slices.ContainsFunc(view.Problems, func(p cluster.ViewProblem) bool { return p.Command == "weedd takeover" }) {
			a.takeOverAt(h)
		}
	}
	return a.startForgotten()
}

// takeOverAt runs weedd takeover at one master, since the others may not know of the earlier cluster.
func (a advice) takeOverAt(h *host) (stderr string) {
	args := []string{"takeover", "--yes", "--wait", "10s", "--master", h.masterAddr()}
	stdout, stderr, code := a.operator.exec(nil, args...)
	a.journal.note("$ weedd %s\n%s%sexit code %d", strings.Join(args, " "), stdout, stderr, code)
	return stderr
}

func (a advice) restartWith(h *host, change func(*host)) bool {
	if h == nil {
		return false
	}
	a.journal.note("restart %s to follow: %s", h, describe(a.ViewProblem))
	a.blame(stopped)
	h.stop()
	change(h)
	h.start()
	return true
}

func (a advice) forgetRestoringVolumes() (typed bool) {
	defer a.journal.log.Expect("volume forgotten at an operator's request")()
	for _, v := range a.view.Volumes {
		if v.Entry.Restoring != nil {
			typed = a.typeIn("weedd forget "+v.Entry.Volume.String()+" --yes") || typed
		}
	}
	return typed
}

var passingDiskError = regexp.MustCompile(`read-only file system|input/output error`)

// forgetWithout gives up a volume while the hosts with its last copies, which cannot lead, are stopped.
func (a advice) forgetWithout(hosts ...*host) bool {
	const noticed = 15 * time.Second // by then the leader counts a stopped node as down
	for _, h := range hosts {
		a.journal.note("stop %s to follow: %s", h, describe(a.ViewProblem))
		a.blame(stopped)
		h.stop()
	}
	a.sleep(noticed)
	a.typeIn(forgetPattern.FindString(a.First) + " --yes")
	for _, h := range hosts {
		h.start()
	}
	return true
}

// keepLivingCopy ends a fork that cannot be merged.
func (a advice) keepLivingCopy() bool {
	id := volumePattern.FindStringSubmatch(a.First + a.What)[1]
	for _, v := range a.view.Volumes {
		for _, c := range v.Copies {
			if v.Entry.Volume.String() == id && a.hostWithID(string(c.Node)) != nil {
				return a.typeIn("weedd merge " + id + " --keep " + string(c.Node) + " --yes")
			}
		}
	}
	return false
}

// hostsWithCopiesLeft returns the hosts with a healthy copy of the volume that the advice is to forget.
func (a advice) hostsWithCopiesLeft() (hosts []*host) {
	for _, v := range a.view.Volumes {
		if forgetPattern.FindString(a.First) != "weedd forget "+v.Entry.Volume.String() {
			continue
		}
		for _, c := range v.Copies {
			if h := a.hostWithID(string(c.Node)); h != nil && c.Report != nil && c.Report.State == volume.CopyHealthy {
				hosts = append(hosts, h)
			}
		}
	}
	return hosts
}

// usesMountPoint reports whether a daemon stores its copies below an empty mount point. The status cannot know that (limit 12).
func (w *world) usesMountPoint() bool {
	return slices.ContainsFunc(w.present(), func(h *host) bool {
		return slices.ContainsFunc(h.disks, func(d *disk) bool {
			marked, _ := vfs.Exists(h.root, d.path+marker)
			return d.unmounted && marked
		})
	})
}

// mountUnnoticedDisks hides the copies below such mount points. It reports whether there were any.
func (w *world) mountUnnoticedDisks() bool {
	if !w.usesMountPoint() {
		return false
	}
	w.blame(diskTrouble | damaged)
	advice{world: w}.mountDisks()
	w.files.assess()
	return true
}

// mountDisks mounts the disks that no daemon misses, because its data directory is new. It reports
// whether there were any.
func (a advice) mountDisks() (any bool) {
	for _, h := range a.present() {
		if d := find(h.disks, func(d *disk) bool { return d.unmounted }); d != nil {
			any = a.restartWith(h, func(*host) { d.unmounted = false })
		}
	}
	return any
}

// replaceDisk follows "A lost disk" of BY-HAND.md. That waits for the repairs, which
// the host's other disks can take.
func (a advice) replaceDisk(h *host, d *disk) bool {
	others := slices.ContainsFunc(h.disks, func(other *disk) bool { return other != d && !other.dead })
	stuck := slices.ContainsFunc(a.view.Problems, func(p cluster.ViewProblem) bool { return p.Type == "repair-stuck" })
	if a.view.Repair.Copies > 0 && others && !stuck {
		return false
	}
	a.restartWith(h, func(h *host) {
		d.replace(h.seed())
		a.must(vfs.Replace(d.fs, marker, nil))
	})
	return a.typeIn("weedd drain --undo " + h.nodeID() + " " + d.path)
}

// moveDisk lets the disk that the advice names change places with one of a host that has no files of the volume.
func (a advice) moveDisk() bool {
	from := a.hostAt(addressPattern.FindString(a.First))
	id, err := strconv.Atoi(volumePattern.FindStringSubmatch(a.What)[1])
	a.must(err)
	copies := a.readDisks()[volume.ID(id)]
	to := find(a.present(), func(h *host) bool {
		return h.server && !slices.ContainsFunc(copies, func(c *storedCopy) bool { return c.host == h })
	})
	if to == nil {
		addHost(a.world, nil, step{})
		return true
	}
	a.blame(died | diskTrouble | damaged)
	return a.restartWith(from, func(*host) {
		d := find(from.disks, func(d *disk) bool { return d.path == diskPattern.FindString(a.First) })
		a.restartWith(to, func(*host) { d.medium, to.disks[0].medium = to.disks[0].medium, d.medium })
	})
}

// exportAndRemove removes files from the disks of h. The cluster should have no use for them. But
// after masters have lost their state, or a restore that a copy could not prove (R25), files may
// exist only there. The operator has exported those, so the cluster no longer owes them.
func (a advice) exportAndRemove(h *host, selected func(d *disk, name string) bool) {
	serving, unproven := a.readDisks(), map[volume.ID]bool{}
	earlierLife := map[volume.ID]bool{} // such a copy is of no use to a restored volume (R27), even if that is lost (limit 19)
	for _, d := range h.disks {
		files := d.fs.Files()
		for _, name := range slices.Sorted(maps.Keys(files)) {
			if !selected(d, name) {
				continue
			}
			if id, _ := volumeOf(name); path.Ext(name) == ".wckpt" {
				old := readCopy(files, baseOf(name), map[string]*shardSet{})
				if a.files.missedDeletion(files[baseOf(name)+".wcopy"]) {
					earlierLife[id] = true
				}
				// A copy on a failing disk is replaced before it can object, and the new one has its place.
				// So is one that a power cut has left unaware of its commits (rule R25).
				displaced := (a.chapter.has(diskTrouble) || h.wasLeftBehind) && slices.ContainsFunc(serving[id], func(c *storedCopy) bool { return c.host == h })
				// A copy that was dropped, and came back with its disk, could be of another cluster.
				revived := h.diskRestored && !slices.ContainsFunc(serving[id], func(c *storedCopy) bool { return c.host == h })
				// A restored catalog gives epochs and generations out again, so they prove nothing (limit 9).
				unproven[id] = unproven[id] || displaced || revived || a.catalogRestored || old.shards != nil || !slices.ContainsFunc(serving[id], func(c *storedCopy) bool {
					return c.generation == old.generation && c.shards == nil
				})
			}
			d.fs.Unlink(name)
			for dir := path.Dir(name); dir != "/" && d.fs.Remove(dir) == nil; {
				dir = path.Dir(dir)
			}
		}
	}
	a.files.assessSome(func(f *file) bool {
		if earlierLife[f.id.Volume] || f.chunks != nil && len(earlierLife) > 0 {
			return true
		}
		return a.chapter.has(stateLost) || a.chapter.has(restored) && (unproven[f.id.Volume] || f.chunks != nil) // limits 3 and 9
	})
}

// exportNamedFiles saves the files of the command that a folder below aside/ has, so that the cluster no longer owes them.
func (a advice) exportNamedFiles() {
	saved := stored{}
	for _, h := range a.present() {
		for _, d := range h.disks {
			files := d.fs.Files()
			for name := range files {
				if id, _ := volumeOf(name); strings.HasPrefix(name, "/aside/") && path.Ext(name) == ".wckpt" {
					saved[id] = append(saved[id], readCopy(files, baseOf(name), map[string]*shardSet{}))
				}
			}
		}
	}
	contents := saved.contents()
	a.files.assessSome(func(f *file) bool {
		return slices.Contains(strings.Fields(a.Command), f.id.String()) && f.survives(saved, contents, false)
	})
}

// deleteDamaged deletes the files that a scrub cannot repair.
func (a advice) deleteDamaged() bool {
	stdout, _, _ := a.operator.exec(nil, append(strings.Fields(a.Command)[1:], "--json")...)
	var reports []struct {
		Volume   volume.ID
		Problems []struct {
			Key      string
			Repaired bool
		}
	}
	a.journal.note("$ %s\n%s", a.Command, stdout)
	if json.Unmarshal(stdout, &reports) != nil {
		return false
	}
	for _, r := range reports {
		for _, p := range r.Problems {
			key, _ := strconv.ParseUint(p.Key, 16, 64)
			if f := find(a.files.list(), func(f *file) bool { return f.id.Volume == r.Volume && f.id.Key == volume.Key(key) }); f != nil && !p.Repaired {
				a.typeIn("weedd rm " + f.id.String())
			}
		}
	}
	return a.typeIn("")
}

// hasState reports whether a host has the raft state of a cluster.
func (h *host) hasState() bool {
	_, err := os.Stat(h.raftDir())
	return h.master && err == nil && h.dataFile("cluster-id") != ""
}

// recoverMaster follows the help of weedd recover, where weedd fix has no remedy, as after a rollback.
func (a advice) recoverMaster() bool {
	chosen := a.hostAt(a.On)
	if chosen == nil {
		return false
	}
	a.blame(stateLost | stopped)
	var others []*host
	for _, h := range a.present() {
		if h != chosen && h.hasState() {
			h.stop()
			others = append(others, h)
		}
	}
	a.journal.note("stop %s to follow: %s", chosen, describe(a.ViewProblem))
	chosen.stop()
	all := append([]*host{chosen}, others...)
	recovered := find(all, func(h *host) bool { return !strings.Contains(a.recoverOn(h), "--empty-names") })
	if recovered == nil { // each has refused, for lack of metadata
		recovered = chosen
		a.recoverOn(chosen, "--empty-names")
	}
	for _, h := range all {
		h.reap()
		if h != recovered {
			a.must(os.RemoveAll(h.raftDir()))
		}
		h.start()
	}
	return true
}

// recoverMetadata follows the advice to recover only the metadata. It tries the masters until one can read it, first those that the advice names.
func (a advice) recoverMetadata() bool {
	a.Command = recoverMetadataPattern.FindString(a.First)
	var named []*host
	for _, ip := range addressPattern.FindAllString(a.First+a.What, -1) {
		if h := a.hostAt(ip); h != nil && !slices.Contains(named, h) {
			named = append(named, h)
		}
	}
	others := slices.DeleteFunc(a.masters(), func(h *host) bool { return slices.Contains(named, h) })
	for _, h := range slices.Concat(named, others) {
		lacksMetadata := false
		a.restartWith(h, func(h *host) {
			a.blame(metadataLost)
			lacksMetadata = strings.Contains(a.recoverOn(h), "--empty-names")
			if noneHasMetadata := !slices.ContainsFunc(a.masters(), func(m *host) bool { return !m.lacksMetadata }); lacksMetadata && noneHasMetadata {
				a.recoverOn(h, "--empty-names")
				lacksMetadata = false
			}
		})
		if !lacksMetadata {
			break
		}
	}
	return true
}

// recoverOn types the command of the advice on a stopped master. It returns the error, if any.
func (a advice) recoverOn(h *host, flags ...string) (stderr string) {
	h.reap()
	args := slices.Concat(strings.Fields(a.Command)[1:], flags, []string{"--config", h.configFile()})
	_, preview, _ := a.operator.exec(h.fs(), args...)
	a.journal.note("$ weedd %s\n%s", strings.Join(args, " "), preview)
	args = append(args, "--yes")
	stdout, stderr, code := a.operator.exec(h.fs(), args...)
	a.journal.note("$ weedd %s\n%s%sexit code %d", strings.Join(args, " "), stdout, stderr, code)
	if code != 0 {
		return stderr
	}
	a.noteRecovery(h, args, preview, string(stdout))
	return ""
}

// noteRecovery tells the checks of a recovery that has succeeded.
func (a advice) noteRecovery(h *host, args []string, preview, output string) {
	if slices.Contains(args, "--empty-names") {
		h.lacksMetadata = true
	} else {
		a.checkDropsAreTold(h, preview, output)
	}
	h.doomedUploads = 0
	a.site.holdMirror(false)
	a.allowForgetting(h.metadataKeptUntil())
}
