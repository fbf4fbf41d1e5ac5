package leader

import (
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// adviser finds the remedies for the problems of disks and volumes, which depend on the rest of
// the cluster. It serves one view.
type adviser struct {
	observed placement.View
	settings placement.Settings
	view     *cluster.View // with its nodes, drains and moves, but not all volumes
	alive    liveness
	paused   bool                   // an operator has paused balancing
	absent   map[volume.NodeID]bool // for so long that they may be lost
	wrongKey wrongKeyHosts
	rescues  map[volume.ID]placement.Rescue // nil until it is needed
	catalog  *catalog.Catalog               // has all volumes; observed has none while the cluster is quiet
	causes   []fullCause                    // of the directories that are full
}

// coveringDrain returns the drain that covers a directory of a node, or with dir "" the whole node.
func (a *adviser) coveringDrain(node volume.NodeID, dir string) (cluster.ViewDrain, bool) {
	for _, d := range a.view.Drains {
		if d.Node == node && (d.Dir == "" || d.Dir == dir) {
			return d, true
		}
	}
	return cluster.ViewDrain{}, false
}

// address returns the argument that names a volume server in an advised command. That is the mount point of its
// disk, or else its URL. It is the server's id where those could mean another server.
func (a *adviser) address(id volume.NodeID) string {
	if d, ok := a.view.FindDisk(id); ok {
		return d.ArgumentFor(id)
	}
	url := a.url(id)
	sharesURL := func(n cluster.ViewNode) bool { return n.ID != id && n.URL == url && n.ReplacedBy == "" }
	if slices.ContainsFunc(a.view.Nodes, sharesURL) {
		return string(id)
	}
	return url
}

// masterArgument names a master in a command: by its address, or by its id if the address is unknown, if
// another master has it too, or if the status shows a mount point in its place.
func (a *adviser) masterArgument(m cluster.ViewMaster) string {
	hasItToo := func(o cluster.ViewMaster) bool { return o.ID != m.ID && o.Address == m.Address }
	shared := slices.ContainsFunc(a.view.Masters, hasItToo)
	_, isOnDisk := a.view.FindDisk(m.ID)
	isAddressUnusable := m.Address == "" || shared || isOnDisk
	if isAddressUnusable && m.ID != "" {
		return string(m.ID)
	}
	return m.Address
}

func (a *adviser) url(id volume.NodeID) string {
	for _, n := range a.view.Nodes {
		if n.ID == id && n.URL != "" {
			return n.URL
		}
	}
	return string(id)
}

// idleDiskNote reports a directory that works, but stays empty because of its drain. That may be intended, so
// the note has no step to take. A host with disks has its own advice.
func (a *adviser) idleDiskNote(node volume.NodeID, name, dir string) (p cluster.ViewProblem, isIdle bool) {
	drain, draining := a.coveringDrain(node, dir)
	if _, isOnDisk := a.view.FindDisk(node); isOnDisk || !draining || !drain.Done || drain.Dir == "" {
		return p, false
	}
	p = infoProblem(diskDrained, "volume server %s: %s works, but is drained, and so stays empty; to use it again, run weedd drain --undo %s %s",
		name, dir, volume.ShellQuote(a.address(node)), volume.ShellQuote(dir))
	return a.withDiskRemedy(p, cluster.UseDisk, node, dir), true
}

// withDiskRemedy gives p a remedy for the directory of a node, unless that is on a host with disks.
func (a *adviser) withDiskRemedy(
	p cluster.ViewProblem, kind cluster.RemedyKind, node volume.NodeID, dir string,
) cluster.ViewProblem {
	if _, isOnDisk := a.view.FindDisk(node); isOnDisk {
		return p
	}
	return p.WithRemedy(cluster.Remedy{Kind: kind, Nodes: []volume.NodeID{node}, Paths: []string{dir}})
}

// diskProblem returns the problem, with advice, of a directory that is full, failed or missing.
// name is that of its node.
func (a *adviser) diskProblem(node volume.NodeID, name string, d volume.DiskReport) cluster.ViewProblem {
	drain, draining := a.coveringDrain(node, d.Dir)
	disk, isOnDisk := a.view.FindDisk(node)
	switch {
	case draining && drain.Work.Copies == 0 && isOnDisk:
		return withFirstStep(infoProblem(diskDrained, "volume server %s: %s; it is drained", name, d.Trouble()),
			"take it out of the store with weedd disk remove %s", volume.ShellQuote(disk.Path))
	case draining && drain.Work.Copies == 0:
		p := withFirstStep(infoProblem(diskDrained, "volume server %s: %s; it is drained", name, d.Trouble()),
			"replace the disk and undo the drain, or remove it from volume.disks and restart weedd")
		if d.Full || drain.Dir == "" {
			return p
		}
		return a.withDiskRemedy(p, cluster.ExchangeDisk, node, d.Dir)
	case d.Full:
		return a.adviseOnFullDisk(warnProblem(diskFull, "volume server %s: %s", name, d.Trouble()), node, d.Dir)
	}
	p := errorProblem(diskFailed, "volume server %s: %s", name, d.Trouble())
	if draining {
		p.What += "; it is being drained"
		if d.Missing && drain.Stuck > 0 { // a new disk may be the only place for its copies
			return a.withDiskRemedy(p, cluster.ExchangeDisk, node, d.Dir)
		}
		return p
	}
	return a.adviseOnFailedDisk(p, node, d)
}

// adviseOnFailedDisk adds to p the drain of a directory that has failed or is missing, and what to do before that.
func (a *adviser) adviseOnFailedDisk(
	p cluster.ViewProblem, node volume.NodeID, d volume.DiskReport,
) cluster.ViewProblem {
	p = withCommand(p, "", "weedd drain", a.address(node), d.Dir)
	if d.Missing {
		p = withFirstStep(p, "if it is only unmounted, mount the disk again"+
			cluster.Then+"if it has failed, "+howToRepairDisk)
		return a.withDiskRemedy(p, cluster.DrainDisk, node, d.Dir)
	}
	// The advised drain helps only if all its copies can be moved. Otherwise drain.Volume is the first that cannot.
	drain := a.simulateDrain(node, d.Dir)
	if drain.Stuck == 0 {
		return a.withDiskRemedy(p, cluster.DrainDisk, node, d.Dir)
	}
	if _, lacksSource := a.blockingProblem(drain.Volume); lacksSource { // a new destination would not help
		p = withFirstStep(p, "remove the cause, which dmesg may show, and start weedd there if it has ended"+
			cluster.Then+"if the disk still fails, "+howToRepairDisk+" (%s)", drain.Why)
		return a.withDiskRemedy(p, cluster.DrainDisk, node, d.Dir)
	}
	p = withFirstStep(p, "add a disk or a volume server that can take its copies (%s)", drain.Why)
	if a.mayHaveLastCopy(node) {
		return p
	}
	return a.withDiskRemedy(p, cluster.ExchangeDisk, node, d.Dir)
}

// mayHaveLastCopy reports whether some volume has no copy in sync but on the node, or has shards there.
func (a *adviser) mayHaveLastCopy(node volume.NodeID) bool {
	return slices.ContainsFunc(a.observed.Volumes, func(v placement.Volume) bool {
		return volume.HasNode(v.Entry.InSync, node) && (len(v.Entry.InSync) == 1 || v.Entry.Coding != nil)
	})
}

// howToRepairDisk has the last steps before a failed disk is drained. weedd must stop, because its open files keep the
// disk mounted.
const howToRepairDisk = "stop weedd there, unmount the disk, check it with fsck, mount it, and start weedd" +
	cluster.Then + "go on only if the disk is permanently lost"

// simulateDrain returns the state that a drain of the directory would have.
func (a *adviser) simulateDrain(node volume.NodeID, dir string) cluster.ViewDrain {
	hypothetical := a.observed
	hypothetical.Nodes = slices.Clone(hypothetical.Nodes)
	for i := range hypothetical.Nodes {
		if n := &hypothetical.Nodes[i]; n.ID == node {
			n.Drain.Dirs = append(slices.Clip(n.Drain.Dirs), dir)
		}
	}
	return placement.DrainProgress(hypothetical, a.settings, []catalog.Drain{{Node: node, Dir: dir}})[0]
}

// adviseOnStuckDrain adds to the problem p of a drain the advice for the first volume that cannot
// be moved. A new destination helps only if that volume can be copied.
func (a *adviser) adviseOnStuckDrain(p cluster.ViewProblem, d cluster.ViewDrain) cluster.ViewProblem {
	if cause, blocked := a.blockingProblem(d.Volume); blocked {
		p.Command, p.On = cause.Command, cause.On
		return p.WithFirst(cause.First) // the volume's own problem has the remedy
	}
	p = withFirstStep(p, "%s; or give up the drain with %s", addSpaceAdvice, undoCommand(d))
	if d.Dir != "" && a.coversWorkingDisk(d) {
		return a.withDiskRemedy(p, cluster.UseDisk, d.Node, d.Dir)
	}
	return p
}

// undoCommand returns the command that ends a drain.
func undoCommand(d cluster.ViewDrain) string {
	command := "weedd drain --undo " + volume.ShellQuote(string(d.Node))
	if d.Dir != "" {
		command += " " + volume.ShellQuote(d.Dir)
	}
	return command
}

// adviseOnStuckRepair adds the advice to the problem p of copies that no node can take. A disk that was drained
// when it died stays drained after its replacement, and may be the room that is missing.
func (a *adviser) adviseOnStuckRepair(p cluster.ViewProblem) cluster.ViewProblem {
	for _, d := range a.view.Drains {
		if d.Work.Copies == 0 && a.coversWorkingDisk(d) {
			return withFirstStep(p, "%s is drained, and so gets no copies; if it is to be used again, run %s; otherwise %s",
				strings.TrimSpace(a.url(d.Node)+" "+d.Dir), undoCommand(d), addSpaceAdvice)
		}
	}
	return withFirstStep(p, addSpaceAdvice)
}

// coversWorkingDisk reports whether a drain keeps copies from a directory that could take them.
func (a *adviser) coversWorkingDisk(d cluster.ViewDrain) bool {
	works := func(disk volume.DiskReport) bool { return (d.Dir == "" || disk.Dir == d.Dir) && disk.Trouble() == "" }
	return slices.ContainsFunc(a.view.Nodes, func(n cluster.ViewNode) bool {
		return n.ID == d.Node && n.Alive && slices.ContainsFunc(n.Disks, works)
	})
}

// blockingProblem reports whether a volume cannot be copied at all, whatever the destination. If so, cause has the
// advice that makes the volume copyable again. A volume that no longer exists counts as blocked, without advice.
func (a *adviser) blockingProblem(id volume.ID) (cause cluster.ViewProblem, blocked bool) {
	vol := findVolume(a.observed, id)
	if vol == nil { // it was deleted since the drains were counted
		return cluster.ViewProblem{}, true
	}
	if vol.Entry.Unsure || vol.Entry.Fork != nil { // it waits for the end of a recovery, or for a merge
		return withFirstStep(cluster.ViewProblem{},
			"first fix the problem that is listed for volume %d; weedd explain %[1]d has the details", id), true
	}
	shown := a.alive.show(vol)
	problems := missingPartProblems(shown)
	if p, ok := volumeProblem(*vol, shown); ok {
		problems = append(problems, p)
	}
	for _, p := range problems {
		if isOfType(p, shardsTooFew, volumeUnreadable, primaryDown) {
			return a.adviseOnVolume(p, *vol), true
		}
	}
	return cluster.ViewProblem{}, false
}

// adviseOnFullDisk adds advice to the problem p of a full disk. The leader moves volumes off it by itself wherever
// another disk has space, so weedd balance is advised only to end a pause.
func (a *adviser) adviseOnFullDisk(p cluster.ViewProblem, node volume.NodeID, dir string) cluster.ViewProblem {
	movesOff := func(m cluster.ViewMove) bool { return m.From == node && m.FromDir == dir }
	if slices.ContainsFunc(a.view.Balance.Moves, movesOff) {
		if a.paused {
			return withCommand(p, "", "weedd balance")
		}
		p.What += "; volumes are being moved off it"
		return p
	}
	for _, cause := range a.causes {
		if cause.at == (placement.Location{Node: node, Dir: dir}) {
			return cause.addTo(p)
		}
	}
	return withFirstStep(p, freeSpaceAdvice)
}

// adviseOnVolume adds advice to the problem p of a volume that lacks copies or shards. An unwritable or degraded
// volume gets advice only if a node with one of its copies is down. Otherwise it is repaired by itself, or another
// problem says why not.
func (a *adviser) adviseOnVolume(p cluster.ViewProblem, vol placement.Volume) cluster.ViewProblem {
	switch problemType(p.Type) {
	case shardsTooFew:
		return a.adviseOnShards(p, vol)
	case volumeUnreadable:
		return a.adviseOnUnreadable(p, vol.Entry)
	case volumeUnwritable, volumeDegraded:
		if down, ok := a.firstExpectedBack(slices.Concat(vol.Entry.InSync, vol.Entry.Joining)); ok {
			return a.adviseOnDownServer(p, down)
		}
	}
	return p
}

// adviseOnUnreadable adds advice to the problem p of an unreadable volume: start a node that has a copy in sync, or
// else rescue the volume. A joining copy is behind, so starting its node only comes before the rescue.
func (a *adviser) adviseOnUnreadable(p cluster.ViewProblem, e *volume.Entry) cluster.ViewProblem {
	if down, ok := a.firstExpectedBack(e.InSync); ok {
		return a.adviseOnDownServer(p, down)
	}
	p = a.adviseOnRescue(p, e.Volume)
	if down, ok := a.firstExpectedBack(e.Joining); ok {
		return withStartFirst(p, a.address(down.ID), returnSavesOlder)
	}
	return p
}

// firstExpectedBack returns the first of the holders' volume servers that is down and expected to return.
func (a *adviser) firstExpectedBack(holders []volume.Holder) (_ cluster.ViewNode, found bool) {
	for _, h := range holders {
		if n, ok := a.expectedBack(h.Node); ok {
			return n, true
		}
	}
	return cluster.ViewNode{}, false
}

// adviseOnShards adds advice to the problem p of a volume with too few shards. More shards may lie unused on a node
// that serves another copy of the volume. The advice is then to move their disk, instead of giving the volume up.
func (a *adviser) adviseOnShards(p cluster.ViewProblem, vol placement.Volume) cluster.ViewProblem {
	s, ok := placement.ShardsBesideAnotherCopy(a.observed, &vol)
	if !ok {
		return a.withGivingUp(p, []volume.ID{vol.Entry.Volume}, nil)
	}
	return withFirstStep(p, "move the disk %s of %s into a host that has no files of this volume: "+
		"the disk has shards that the volume lacks, but a node serves only one copy of a volume",
		s.Report.Dir, a.address(s.Node))
}

// adviseOnRescue adds advice to the problem p of an unreadable volume, none of whose nodes is expected back:
// repair a disk, promote a copy that is not in sync, forget the volume, or recover the masters.
func (a *adviser) adviseOnRescue(p cluster.ViewProblem, id volume.ID) cluster.ViewProblem {
	if a.rescues == nil { // computed once for all volumes
		a.rescues = placement.Rescues(a.observed)
	}
	switch r := a.rescues[id]; {
	case r.Failed: // a copy in sync has all files, but its disk does not work
		instead := "weedd forget " + id.String()
		if r.Promote != "" {
			instead = fmt.Sprintf("weedd promote %d %s", id, volume.ShellQuote(a.address(r.Promote)))
		}
		return withFirstStep(p, "if a damaged record is the cause, wait without a restart: "+
			"the copy continues by itself within about three minutes, and only that file is lost; "+
			"otherwise repair the disk of the failed copy, or add a directory on that host; "+
			"the copy then continues by itself, at the latest after a restart of weedd there. "+
			"If it cannot, save its files with weedd volume export, and give it up with %s", instead)
	case r.Promote != "":
		p = withCommand(withFirstStep(p, allLostAdvice), "", "weedd promote", id.String(), a.address(r.Promote))
		return a.withGivingUp(p, nil, map[volume.ID]volume.NodeID{id: r.Promote})
	case r.Forget:
		p = withCommand(withFirstStep(p, allLostAdvice), "", "weedd forget", id.String())
		return a.withGivingUp(p, []volume.ID{id}, nil)
	case r.Recover:
		p.What += "; a copy is newer than the masters know, probably because one was restored from a snapshot"
		return withRecovery(p, a.view)
	}
	return withFirstStep(p, "save the files of the copies that are left with weedd volume export; "+
		"then stop weedd on their hosts, give the volume up with weedd forget %d, and start weedd on them again", id)
}

// withGivingUp gives p the remedy to forget and promote volumes. It gives none while a volume server is expected back,
// since that may have a copy which the catalog does not list.
func (a *adviser) withGivingUp(
	p cluster.ViewProblem, forget []volume.ID, promote map[volume.ID]volume.NodeID,
) cluster.ViewProblem {
	if len(a.serversExpectedBack()) > 0 {
		return p
	}
	return p.WithRemedy(cluster.Remedy{Kind: cluster.GiveUpCopies, Volumes: forget, Promote: promote})
}

const allLostAdvice = "bring back a disk or data directory that has a copy in sync, and nothing else is needed; " +
	"otherwise make sure that all are permanently lost, and add --yes once you have seen what is given up"

// maxForgetVolumes bounds the volumes that one advised command names.
const maxForgetVolumes = 20

// howToStopForRecovery returns the step that comes before weedd recover. The other masters must lose their raft state,
// or they would go on without the recovered one. Masters on the disks of one host set their state aside by themselves.
func howToStopForRecovery(v *cluster.View) string {
	if v.IsOnlyDisks() {
		return "stop weedd on this host (see weedd recover --help)"
	}
	return "stop weedd on all masters, and move the directory raft away on all but this one (see weedd recover --help)"
}

// unsureProblem reports the volumes that have been waiting since the masters were recovered.
func (a *adviser) unsureProblem(unsure placement.UnsureStatus) cluster.ViewProblem {
	p := errorProblem(volumesUnsure, "%s %s been waiting since the masters were recovered: %s",
		volume.Count(unsure.Count, "volume"), volume.Agree(unsure.Count, "has", "have"), unsure.Why)
	var ids []string
	switch {
	case len(unsure.Without) > 0: // they wait for these nodes
		for _, id := range unsure.Without {
			ids = append(ids, string(id)) // an address may belong to another node by now
		}
		if a.view.IsOnlyDisks() && !slices.ContainsFunc(unsure.Without, a.view.Disks.Has) { // all were replaced
			p = withFirstStep(p, "a disk that was replaced never reports; "+
				"if it can be read, mount it at a free path, "+
				"and do any rescue that this status then names%sstop weedd", cluster.Then)
		} else {
			p = withFirstStep(p, "start those nodes with all their disks, and nothing else is needed; "+
				"only if a missing node or disk is permanently lost, %s", howToStopForRecovery(a.view))
		}
		p = withCommand(p, a.view.Leader.Address, "weedd recover --without", strings.Join(ids, ","))
		if len(a.view.Masters) == 1 && a.view.Disks == nil && !slices.ContainsFunc(unsure.Without, func(id volume.NodeID) bool { return a.alive[id] }) {
			p = p.WithRemedy(cluster.Remedy{Kind: cluster.RecoverMasters, On: a.view.Leader.ID, Nodes: unsure.Without})
		}
		return p
	case len(unsure.Forget) > 0: // no node has a usable copy of these
		for _, id := range unsure.Forget[:min(len(unsure.Forget), maxForgetVolumes)] {
			ids = append(ids, id.String())
		}
		p = withCommand(withFirstStep(p, allLostAdvice), "", "weedd forget", ids...)
		return a.withGivingUp(p, unsure.Forget, unsure.Promotable)
	case unsure.Incomplete != 0: // the newest copy of this volume was not in sync
		node := a.address(unsure.IncompleteOn)
		p = withCommand(withFirstStep(p, allLostAdvice), "", "weedd promote", unsure.Incomplete.String(), node)
		return a.withGivingUp(p, nil, unsure.Promotable)
	case unsure.Behind != 0: // the newest copy of this volume has missed a compaction
		return withFirstStep(p, "bring back a disk that has a newer copy of volume %d; "+
			"or save its files with weedd volume export, stop weedd on the nodes that have a copy, "+
			"and run weedd forget %[1]d", unsure.Behind)
	}
	return p
}

func (a *adviser) adviseOnDownServer(p cluster.ViewProblem, n cluster.ViewNode) cluster.ViewProblem {
	return a.adviseOnDownHost(p, n.ID, n.Name, n.URL)
}

// adviseOnDownHost adds to p how to bring back the node id, which was last at address. Gossip cannot tell
// a node that has stopped from one that runs but is cut off.
func (a *adviser) adviseOnDownHost(p cluster.ViewProblem, id volume.NodeID, name, address string) cluster.ViewProblem {
	if d, ok := a.view.FindDisk(id); ok {
		return adviseOnDownDisk(p, id, d)
	}
	if address == "" || a.view.AddressTaken(id) {
		return withCommand(withFirstStep(p, "%s", cluster.FindHost(id, name)), "", startCommand)
	}
	if a.wrongKey.has(address) {
		p = withFirstStep(p, "give that host the cluster key of the other nodes")
		return withCommand(p, address, "systemctl restart weedd")
	}
	if isOfType(p, nodeDown, masterDown) { // the problems of its volumes do not repeat this step
		p = withFirstStep(p, cluster.CheckNotRunning)
	}
	isOnThatHost := func(m cluster.ViewMaster) bool { return hostOf(m.Address) == hostOf(address) }
	hasMaster := slices.ContainsFunc(a.view.Masters, isOnThatHost)
	if isOfType(p, nodeDown) && !hasMaster && slices.Contains(a.observed.Waived, id) {
		// It may have been a master, and must not return with its state from before; see limit 2 in LIMITS.md.
		p = withStepAfter(p, "weedd recover has given that host up, so move raft out of its data directory, "+
			"which is usually /var/lib/weedd; skip that if weedd has started there at boot, and look at the status again")
	}
	return withCommand(p, address, startCommand)
}

// withGivingUpNode gives p, the problem of the node id which is down, a remedy that gives the node up. It gives none to
// a node that runs with another key, or on a disk of a host with disks.
func (a *adviser) withGivingUpNode(
	p cluster.ViewProblem, id volume.NodeID, address string, r cluster.Remedy,
) cluster.ViewProblem {
	if _, isOnDisk := a.view.FindDisk(id); isOnDisk || a.wrongKey.has(address) {
		return p
	}
	r.Kind = cluster.GiveUpNodes
	return p.WithRemedy(r)
}

// expectedBack returns the volume server id if it is down and expected to return. A server that was replaced,
// or is being drained, is not expected.
func (a *adviser) expectedBack(id volume.NodeID) (_ cluster.ViewNode, isExpected bool) {
	if a.alive[id] || isDrained(a.view, id) || isOfReplacedDisk(a.view, id) {
		return cluster.ViewNode{}, false
	}
	for i := range a.view.Nodes {
		if n := &a.view.Nodes[i]; n.ID == id {
			return *n, !n.Alive && n.ReplacedBy == ""
		}
	}
	return cluster.ViewNode{}, false
}
