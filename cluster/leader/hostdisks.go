package leader

import (
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/topology"
	"weedd/volume"
)

// Problems of a host with the key disks.
const (
	diskOutOfUse    problemType = cluster.ProblemDiskOutOfUse
	diskUnused      problemType = "disk-unused"
	diskNeeded      problemType = "disk-needed"
	diskLeaving     problemType = "disk-leaving"
	diskCloned      problemType = "disk-cloned"
	diskRanApart    problemType = "disk-ran-apart"
	disksShared     problemType = "disks-shared"
	disksConverting problemType = "disks-converting"
	settingIgnored  problemType = "setting-ignored"
)

// endWithDisk lists the problems that a faulty disk causes, and that end when it is replaced.
var endWithDisk = []problemType{volumeDegraded, shardsMissing, shardsStuck, codingShort, repairStuck, volumesUnreported}

const replaceBeforeDeleting = "bring back or replace a disk that is out of use, or add one; " +
	"deleting frees no space in volumes that lack a copy"

// adviseOnFullDisks replaces the advice to delete data while a disk is faulty, because deleting frees no space in
// volumes that lack a copy.
func adviseOnFullDisks(v *cluster.View, problems []cluster.ViewProblem) {
	if !slices.ContainsFunc(v.Disks.Disks, cluster.HostDisk.IsFaulty) {
		return
	}
	for i, p := range problems {
		if strings.HasPrefix(p.First, deleteAdvice) {
			problems[i] = p.WithFirst(replaceBeforeDeleting)
		}
	}
}

// withDiskProblems returns the problems of a host's disks, followed by the other problems. It adapts the advice of the
// others to the disks, in place, and leaves out those that only follow from a faulty disk.
func (a *adviser) withDiskProblems(others []cluster.ViewProblem) []cluster.ViewProblem {
	v := a.view
	if v.Disks == nil {
		return others
	}
	adviseOnMountedDisks(v, others)
	adviseOnFullDisks(v, others)
	problems := a.adviseOnFormerDisks(others)
	if v.Disks.Converting != "" {
		p := warnProblem(disksConverting,
			"the store is not converted to the key disks yet, so a dead disk can still lose data")
		p = withFirstStep(p, "unless the conversion is running, begin or continue it")
		problems = append(problems, withCommand(p, remoteDiskHost(v), "weedd disk convert"))
	}
	for _, note := range v.Disks.Ignored {
		problems = append(problems, infoProblem(settingIgnored, "%s", note))
	}
	if lacksTwoDisksWithRoom(v) { // this more exact problem takes the place of the general one
		others = withoutProblems(others, uploadsRefused, roomComing)
		p := warnProblem(uploadsRefused, "uploads are refused: they need two disks that work and have room")
		p = withFirstStep(p, replaceBeforeDeleting)
		if slices.ContainsFunc(a.causes, fullCause.isPassing) {
			p = noRoomProblem("uploads", a.causes)
		}
		problems = append(problems, p)
	}
	for _, d := range v.Disks.Disks {
		if d.OldClone {
			problems = append(problems, infoProblem(diskCloned,
				"disk %s is an old clone that has taken the place of its original, "+
					"unless you have just put the original back; it gets what it lacks from the other disks", d.Path))
		}
		if d.RanApart {
			problems = append(problems, about(d.Path, ranApartProblem(d))...)
		}
		guardDataOn(d, others)
		if p, ok := a.problemOfDisk(d, others); ok {
			problems = append(problems, about(d.Path, p)...)
		}
	}
	if v.IsOnlyDisks() && len(v.Disks.Faulty()) > 0 {
		others = withoutProblems(others, endWithDisk...)
	}
	adaptCommandsToDisks(v, others)
	return append(problems, others...)
}

// guardDataOn keeps an operator from giving up data that the disk d may still have. Where problems advise to give data
// up, it puts a step about d before that advice, or in its place. Several of its cases may apply to one disk.
func guardDataOn(d cluster.HostDisk, problems []cluster.ViewProblem) {
	if d.State == cluster.DiskDuplicate {
		adviseOnDuplicate(problems, d)
	}
	if d.IsMember() && d.State == cluster.DiskReadOnly {
		replaceGivingUp(problems, "disk "+d.Path+" can be read, and may have this data; "+
			"first bring it back, or replace it and keep it mounted at a free path")
	}
	if d.IsFaulty() {
		precedeGivingUp(problems, "disk "+d.Path+" may have a better copy, so first bring it back if you can")
	}
	if isUnrecognized(d) {
		precedeGivingUp(problems, fmt.Sprintf(
			"if %s was a disk of this store, it may have these files; no rescue takes them, but %s",
			d.Path, howToExport(d)))
	}
	if d.IsUnexamined() {
		replaceGivingUp(problems, d.Path+" cannot be read, but may have this data; first remove that cause, or unmount it")
	}
}

// problemOfDisk returns the first problem that applies to d: it is faulty, it is leaving, it shares a device with
// another disk, or it is not used. others are the problems of the store, on which the advice depends.
func (a *adviser) problemOfDisk(d cluster.HostDisk, others []cluster.ViewProblem) (p cluster.ViewProblem, ok bool) {
	v := a.view
	isOnThisDisk := func(c cluster.FormerCopy) bool { return c.Path == d.Path }
	switch {
	case d.IsFaulty():
		return faultyDiskProblem(v, d, slices.ContainsFunc(others, isUnreadable)), true
	case d.IsMember() && isDrained(v, d.Node):
		return leavingDiskProblem(v, d), true
	case slices.ContainsFunc(v.Disks.Former, isOnThisDisk): // adviseOnFormerDisks has reported it
		return p, false
	case d.Shares != "" && !v.Disks.Trial:
		p = warnProblem(disksShared, "%s and %s are on one device, and would be lost together", d.Shares, d.Path)
		return withFirstStep(p, "add another disk with weedd disk add, and then run weedd disk remove %s",
			volume.ShellQuote(d.Path)), true
	case !d.IsMember() && d.State != cluster.DiskMissing && v.Disks.Converting == "":
		p = unusedDiskProblem(v, d, d.RanApart || mayLackData(v, others))
		// After a takeover, a replaced disk may have files that the store never got; see limit 3 in LIMITS.md.
		if d.State == cluster.DiskReplaced && a.catalog.Inherited().BeganWithTakeover() {
			p = withStepBefore(p, "the takeover may have continued from unfinished copies, "+
				"so first check that no file is missing; "+howToExport(d))
		}
		return p, true
	}
	return p, false
}

// adaptCommandsToDisks makes two changes to the advice of problems on a host with disks. weedd disk replace loses its
// --force if the replacement can lose no data. weedd recover gets --disk with the leader's disk.
func adaptCommandsToDisks(v *cluster.View, problems []cluster.ViewProblem) {
	leaderDisk, leaderIsOnDisk := v.FindDisk(v.Leader.ID)
	for i, p := range problems {
		losesNothing := v.Disks.SurvivesTwo && !hasTooManyFaulty(v.Disks) && !isUnreadable(p)
		if losesNothing && strings.Contains(p.First, "replace --force") {
			p = p.WithFirst(strings.ReplaceAll(p.First, "replace --force", "replace"))
		}
		if leaderIsOnDisk && strings.HasPrefix(p.Command, "weedd recover") {
			p = withCommand(p, remoteDiskHost(v), p.Command+" --disk", leaderDisk.Path)
		}
		problems[i] = p
	}
}

// hasTooManyFaulty reports whether more disks are faulty than the host is set up to lose.
func hasTooManyFaulty(disks *cluster.HostDisks) bool { return len(disks.Faulty()) > disks.Losses() }

// lacksTwoDisksWithRoom reports whether faulty and full disks together leave no place for the second copy of an upload.
// checkRoom misses this case, because it counts the room on faulty disks.
func lacksTwoDisksWithRoom(v *cluster.View) bool {
	isFull := func(d volume.DiskReport) bool { return d.Full }
	withRoom := slices.DeleteFunc(v.Disks.Members(), func(d cluster.HostDisk) bool {
		isItsFullNode := func(n cluster.ViewNode) bool { return n.ID == d.Node && slices.ContainsFunc(n.Disks, isFull) }
		return d.IsFaulty() || slices.ContainsFunc(v.Nodes, isItsFullNode)
	})
	return v.IsOnlyDisks() && !v.Disks.AcceptsOneCopy && len(v.Disks.Faulty()) > 0 && len(withRoom) < 2
}

// ranApartProblem warns of a disk that has been in use apart from the others. Clients may have made changes on it that
// the store never saw, so no other problem reports their loss.
func ranApartProblem(d cluster.HostDisk) cluster.ViewProblem {
	p := warnProblem(diskRanApart, "disk %s has been in use without the master that the store has continued with; "+
		"what clients changed then may be lost", d.Path)
	if d.IsMember() {
		return withFirstStep(p,
			"repeat the uploads and the changes of keys of that time; this warning ends when weedd restarts")
	}
	return withFirstStep(p, "repeat the uploads and the changes of keys of that time, "+
		"since neither a rescue nor a salvage may find them all; this warning ends when you unmount the disk")
}

func isUnreadable(p cluster.ViewProblem) bool {
	return isOfType(p, volumeUnreadable, volumesUnsure, shardsTooFew)
}

// faultyDiskProblem reports a disk that is out of use, with the advice to bring it back or replace it. lacksSource says
// that some volume has no copy to rebuild from.
func faultyDiskProblem(v *cluster.View, d cluster.HostDisk, lacksSource bool) cluster.ViewProblem {
	steps := d.HowToBringBack()
	if lost := v.S3.LostBlobs(); lost == nil || lost.Blobs == 0 { // otherwise its records may be cut off on its return
		steps += ", and nothing else is needed"
	}
	steps += "; if it is permanently lost, " + howToMountBlank(d)
	if d.Master && v.S3.LacksLeader() {
		steps += cluster.Then + "see to it that the metadata of S3 has a leader, from which a new disk gets it"
	} else if !lacksSource && canDoWithout(v, d) {
		steps += fmt.Sprintf(" (or do without it: weedd disk remove %s moves all that it had)",
			volume.ShellQuote(d.Path))
	}
	if lacksSource && !hasTooManyFaulty(v.Disks) { // with too many, withReplaceCommand deals with --force
		steps += cluster.Then + "if the command refuses, add --force to give up what only that disk has"
	}
	headline := "a disk is out of use"
	if n := len(v.Disks.Faulty()); n > 1 {
		headline = fmt.Sprintf("%d disks are out of use", n)
	}
	p := withHeadline(errorProblem(diskOutOfUse, "%s", d.Fault()), headline)
	p = withReplaceCommand(v, withFirstStep(p, "%s", steps), d.Path)
	switch {
	case d.Master && v.S3.LacksLeader():
		return p
	case lacksSource || hasTooManyFaulty(v.Disks):
		return p.WithRemedy(cluster.Remedy{Kind: cluster.GiveUpDisk, Paths: []string{d.Path}})
	}
	return p.WithRemedy(cluster.Remedy{Kind: cluster.ReplaceDisk, Paths: []string{d.Path}})
}

// howToMountBlank says how to put a blank disk in the place of the faulty disk d.
func howToMountBlank(d cluster.HostDisk) string {
	step := "unmount it, and mount a blank disk there"
	switch d.State {
	case cluster.DiskMissing:
		step = "mount a blank disk there"
	case cluster.DiskHanging: // its process cannot end, and keeps the file system busy
		step = "detach it with umount -l, and mount a blank disk there"
	}
	if d.Unfit != "" {
		step += ", " + d.Unfit
	}
	return step
}

// canDoWithout reports whether the other disks suffice, so that the faulty disk d can be removed instead of replaced.
func canDoWithout(v *cluster.View, d cluster.HostDisk) bool {
	hasOneToSpare := len(v.Disks.Members()) > v.Disks.Fewest()
	return hasOneToSpare && len(v.Disks.Faulty()) == 1 && v.HasRoomWithout(d.Node)
}

// withReplaceCommand adds to p the command that replaces the faulty disk at path. With too many faulty disks, that
// command needs --force. If the flag could lose data, it is only mentioned, so that nobody pastes it unread.
func withReplaceCommand(v *cluster.View, p cluster.ViewProblem, path string) cluster.ViewProblem {
	command := "weedd disk replace"
	if hasTooManyFaulty(v.Disks) {
		if losesNothing := v.Summary.NotWhole == 0 && !v.S3.LacksLeader(); losesNothing {
			command += " --force"
		} else {
			p = withStepAfter(p, "bring back the other disks, or add --force to give up what only they have")
		}
	}
	return withCommand(p, remoteDiskHost(v), command, path)
}

// leavingDiskProblem reports a disk that works and is drained, as weedd disk remove leaves it if it is interrupted.
func leavingDiskProblem(v *cluster.View, d cluster.HostDisk) cluster.ViewProblem {
	p := warnProblem(diskLeaving, "disk %s is drained and gets no new data, but is still part of the store", d.Path)
	removalWouldFail := len(v.Disks.Members()) <= v.Disks.Fewest() ||
		len(v.Disks.Faulty()) > 0 ||
		!v.HasRoomWithout(d.Node)
	if removalWouldFail {
		return withCommand(p, "", "weedd drain --undo", d.Path)
	}
	p = withFirstStep(p,
		"to keep the disk, run weedd drain --undo %s; otherwise finish its removal, unless that is running",
		volume.ShellQuote(d.Path))
	return withCommand(p, remoteDiskHost(v), "weedd disk remove", d.Path)
}

// mayLackData reports whether the store may be missing data, so that a disk which is not in use could still be needed.
func mayLackData(v *cluster.View, problems []cluster.ViewProblem) bool {
	mayMeanLoss := func(p cluster.ViewProblem) bool {
		// Grave warnings have a headline. An overdue bucket does not count: an upload that never came is on no disk.
		isGraveWarning := p.Headline != "" && !isOfType(p, bucketOverdue)
		return p.Severity == cluster.SeverityError || isGraveWarning
	}
	return v.Summary.NotWhole > 0 || v.AwaitsReports() || slices.ContainsFunc(problems, mayMeanLoss)
}

// unusedDiskProblem reports a configured path whose disk is no part of the store, and says what to do with that disk.
// mayBeNeeded says that the store may lack data, so that no advice may delete the disk's files.
func unusedDiskProblem(v *cluster.View, d cluster.HostDisk, mayBeNeeded bool) cluster.ViewProblem {
	p := infoProblem(diskUnused, "%s is not used: %s", d.Path, d.Why)
	switch faulty := len(v.Disks.Faulty()); {
	case d.State == cluster.DiskDuplicate && isOldClone(v, d.Duplicates):
		return withFirstStep(p,
			"it may have later writes than %s; keep its files until you know that the store lacks none; %s",
			d.Duplicates, howToExport(d))
	case mayBeNeeded && (wasOfThisStore(d) || isUnrecognized(d)):
		return withFirstStep(p, "keep its files while the store may lack data; %s", howToExport(d))
	case d.State == cluster.DiskReplaced || d.State == cluster.DiskForeign:
		p = withFirstStep(p,
			"unmount it; or, if nothing on it is needed, delete its directory weedd-node, which makes it blank")
		if wasOfThisStore(d) || isUnrecognized(d) {
			p = withSearchAgain(v, p, v.Disks.Disks[0].Node, d.VolumesDir()) // the members come first
		}
		return p
	case d.IsUnexamined() && mayBeNeeded:
		return p // p says why it cannot be read; no advice to unmount it, since it may have data that the store lacks
	case d.State != cluster.DiskBlank:
		return withFirstStep(p, "unmount it")
	case d.Unfit != "":
		return infoProblem(diskUnused, "%s", d.Unfit) // that has its own advice
	case faulty > 1:
		return withFirstStep(p, "let it take the place of a disk that is out of use, with weedd disk replace and --old")
	case faulty == 1:
		return withReplaceCommand(v, p, d.Path)
	}
	return withCommand(p, remoteDiskHost(v), "weedd disk add", d.Path)
}

// wasOfThisStore reports whether d has been replaced, or is the clone or the original of a disk in use.
func wasOfThisStore(d cluster.HostDisk) bool {
	return d.State == cluster.DiskReplaced || d.State == cluster.DiskDuplicate
}

// isUnrecognized reports whether d is not in use and can be read, but does not name this store. Such a disk may have
// lost its label or its id.
func isUnrecognized(d cluster.HostDisk) bool {
	return !d.IsMember() && (d.State == cluster.DiskForeign || d.State == cluster.DiskReadOnly)
}

func isOldClone(v *cluster.View, path string) bool {
	return slices.ContainsFunc(v.Disks.Disks, func(d cluster.HostDisk) bool { return d.Path == path && d.OldClone })
}

func howToExport(d cluster.HostDisk) string {
	return "weedd volume export reads them from " + volume.ShellQuote(d.VolumesDir())
}

// diskHost returns the host that has v.Disks; "" if there is none.
func diskHost(v *cluster.View) string {
	isOnADisk := func(n cluster.ViewNode) bool { return v.Disks != nil && n.Alive && v.Disks.Has(n.ID) }
	if i := slices.IndexFunc(v.Nodes, isOnADisk); i >= 0 {
		return hostOf(v.Nodes[i].URL)
	}
	return ""
}

// remoteDiskHost returns the host on which a weedd disk command must run. It returns "" in a cluster of one host, where
// the advice need not name the host.
func remoteDiskHost(v *cluster.View) string {
	if v.IsOneHost() {
		return ""
	}
	return diskHost(v)
}

// isOnFaultyDisk reports whether a node runs on a faulty disk. The disk's problem then covers those of the node.
func isOnFaultyDisk(v *cluster.View, id volume.NodeID) bool {
	return slices.ContainsFunc(v.Disks.Faulty(), func(d cluster.HostDisk) bool { return d.Node == id })
}

// isOfReplacedDisk reports whether the node id ran on a disk that another disk has replaced. The host knows of a
// replacement before gossip does.
func isOfReplacedDisk(v *cluster.View, id volume.NodeID) bool {
	d, isDisk := v.FindDisk(id)
	return isDisk && d.Node != id
}

// adviseOnDownDisk adds advice to the problem p of the node id, which is down and belongs to a host's disk. weedd
// starts such nodes by itself, so the advice is to wait unless the disk is faulty. d is the disk now at that path.
func adviseOnDownDisk(p cluster.ViewProblem, id volume.NodeID, d cluster.HostDisk) cluster.ViewProblem {
	switch {
	case !d.IsFaulty() && d.Node != id:
		return withFirstStep(p, "wait: it was replaced, and the new disk at %s is taking its place", d.Path)
	case !d.IsFaulty():
		return withFirstStep(p, "wait: weedd starts it by itself; if that does not end, its log has the cause")
	case p.Severity == cluster.SeverityError:
		return withFirstStep(p,
			"bring back disk %s; only if it is permanently lost, replace it with weedd disk replace --force", d.Path)
	}
	return p
}

// isSurplusMaster reports whether the master m still counts although its disk is gone, or runs without a master. An
// interrupted weedd disk remove or weedd disk masters leaves such a master behind.
func isSurplusMaster(v *cluster.View, m cluster.ViewMaster) bool {
	if v.Disks == nil || m.Alive || hostOf(m.Address) != diskHost(v) {
		return false
	}
	id := m.ID
	isKnownByAddress := func(n cluster.ViewNode) bool { return m.ID == "" && n.Internal == m.Address }
	if i := slices.IndexFunc(v.Nodes, isKnownByAddress); i >= 0 {
		id = v.Nodes[i].ID
	}
	disk, _ := v.FindDisk(id) // the zero value, without a master, if the disk is gone
	return id != "" && id != v.Disks.Converting && !disk.Master
}

// isRemovedDisk reports whether the node id ran on a disk that was taken out of the store. The status hides such a
// node, because its drain stays in the catalog for ever.
func (t *term) isRemovedDisk(v *cluster.View, cat *catalog.Catalog, id volume.NodeID) bool {
	if v.Disks == nil || v.Disks.Has(id) || !topology.Draining(cat, id).Node || t.topo.Holds(cat, id) {
		return false
	}
	isAlive := slices.ContainsFunc(v.Nodes, func(n cluster.ViewNode) bool { return n.ID == id && n.Alive })
	lastHost := hostOf(t.opt.Remembered(id).VolumeHTTP)
	return !isAlive && (lastHost == "" || lastHost == diskHost(v))
}

// faultyNodes returns the nodes of the disks that are out of use. h may be nil.
func faultyNodes(h *cluster.HostDisks) (nodes []volume.NodeID) {
	for _, d := range h.Faulty() {
		nodes = append(nodes, d.Node)
	}
	return nodes
}
