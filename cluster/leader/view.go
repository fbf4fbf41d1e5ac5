package leader

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/cluster/topology"
	"weedd/volume"
)

// Summary is View with the totals of all volumes, and a list of those that q selects. The caller must
// not change the summary.
func (l *Leader) Summary(q cluster.ViewQuery) (cluster.View, error) {
	return l.viewWith(func(t *term) cluster.View { return t.summary(q) })
}

// Findings is the Summary for the log of events. It lists the volumes in which damaged records were
// repaired.
func (l *Leader) Findings() (cluster.View, error) { return l.viewWith((*term).findings) }

// Observed returns a channel that is closed when a volume server next reports something new, or is
// found to be down. It is nil while this master does not lead.
func (l *Leader) Observed() <-chan struct{} {
	t := l.term.Load()
	if t == nil {
		return nil
	}
	return t.observed.Wait()
}

// Outline is View without volumes, work and problems.
func (l *Leader) Outline() (cluster.View, error) { return l.viewWith((*term).outline) }

// outline is the part of View that does not grow with the number of the cluster's volumes.
func (t *term) outline() cluster.View {
	cat, _ := t.opt.Log.Catalog()
	return cluster.View{
		ClusterID: cat.ClusterID(),
		Leader:    cluster.ViewLeader{ID: t.opt.Self},
		Nodes:     t.topo.Nodes(time.Now()),
		Foreign:   viewForeign(t.adopter.foreignVolumes(cat)),
	}
}

// View returns all that the leader knows about the cluster.
func (l *Leader) View() (cluster.View, error) {
	v, err := l.Summary(cluster.ViewQuery{Limit: cluster.NoLimit})
	v.Summary = nil
	if len(v.Volumes) == 0 {
		v.Volumes = nil
	}
	return v, err
}

func (t *term) summary(q cluster.ViewQuery) cluster.View {
	v, _ := t.render(q)
	return v
}

func (t *term) findings() cluster.View {
	v, repaired := t.render(cluster.ViewQuery{})
	v.Volumes = repaired
	return v
}

// render makes the view that weedd status shows for the query q, from the catalog and the reports as they are now. It
// also returns the volumes in which damaged records were repaired.
func (t *term) render(q cluster.ViewQuery) (v cluster.View, repaired []cluster.ViewVolume) {
	r := rendering{t: t, now: time.Now(), view: &v}
	r.cat, _ = t.opt.Log.Catalog()
	r.members, _ = t.opt.Gossip.Watch()

	r.fillServers()
	r.fillVolumes(q)
	r.fillSpace()
	adv := r.newAdviser()
	r.fillProblems(adv)
	r.reviseAdvice(adv)

	slices.SortStableFunc(v.Problems, func(a, b cluster.ViewProblem) int { return cmp.Compare(a.Rank(), b.Rank()) })
	replaceNodeIDs(&v, r.names.Replacer())
	v.NameData(t.opt.DataToName)
	v.UnknownSeconds = t.unknown.seconds(v, r.now)
	for _, i := range r.counted.repaired {
		repaired = append(repaired, adv.alive.show(&r.observed.Volumes[i]))
	}
	return v, repaired
}

// rendering is a view that is being made, with what the steps of render pass on to the later ones.
type rendering struct {
	t       *term
	now     time.Time
	view    *cluster.View
	cat     *catalog.Catalog
	members []cluster.Node

	// From fillServers.
	wrongKey wrongKeyHosts

	// From fillVolumes.
	foreign  []placement.NotAdopted
	observed placement.View
	troubled placement.View // observed, usually without the healthy volumes
	counted  *census

	// From fillSpace.
	usual       volume.Placement // of uploads that name no replication
	mainSpec    volume.Spec
	worstLosses []shortfall

	// From fillProblems.
	names cluster.Names
}

// fillServers begins the view with the masters, the volume servers and S3.
func (r *rendering) fillServers() {
	r.wrongKey = r.t.findWrongKeyHosts(r.members)
	*r.view = r.t.viewServers(r.cat, r.now)
	r.view.Floating = cluster.FloatingAddresses(r.members)
	r.wrongKey.clearPlannedStops(r.view)
}

// fillVolumes adds the totals of all volumes, and the page of them that q asks for. It keeps for the later steps what
// the nodes report (r.observed), the same usually without the healthy volumes (r.troubled), and the counts.
func (r *rendering) fillVolumes(q cluster.ViewQuery) {
	v := r.view
	r.foreign = r.t.adopter.foreignVolumes(r.cat)
	v.Foreign = viewForeign(r.foreign)
	v.Judge() // sets the state of each foreign copy

	r.observed, r.counted = r.t.observe(r.cat, v, q, r.now)
	r.troubled = r.counted.narrow(r.observed)
	v.Volumes, v.Foreign, v.Summary = r.counted.page.Volumes, r.counted.page.Foreign, r.counted.page.Summary
	if v.IsOnlyDisks() {
		v.Disks = new(*v.Disks) // other views may share it
		// Widest is the most disks that one volume needs.
		v.Disks.Widest = min(r.counted.widest, len(v.Disks.Members()))
	}
}

// fillSpace adds the space that is left, and how much data would have no room after the loss of a disk.
func (r *rendering) fillSpace() {
	t, v := r.t, r.view
	const defaultCollection = ""
	r.usual = r.cat.Replication(defaultCollection, t.opt.DefaultReplication)
	r.mainSpec = t.mainSpec(r.cat, v, r.usual)
	drainOf := func(id volume.NodeID) volume.DrainOrder { return topology.Draining(r.cat, id) }
	v.Space = t.space.sum(v.Nodes, r.mainSpec, drainOf)
	t.addDeletedObjects(v)
	r.worstLosses = t.fillShortfalls(v, r.observed, r.cat, r.now)
}

func (r *rendering) newAdviser() *adviser {
	t, v := r.t, r.view
	return &adviser{
		observed: r.observed,
		settings: t.currentSettings(),
		view:     v,
		alive:    aliveNodes(v.Nodes),
		catalog:  r.cat,
		paused:   t.moves.isPaused(r.now),
		absent:   t.absences.longAbsent(v, t.began, r.now),
		wrongKey: r.wrongKey,
		causes:   t.causesOfFullDisks(r.observed, v),
	}
}

// fillProblems adds the work under way and the last backup to the view, and then collects the problems from all their
// sources.
func (r *rendering) fillProblems(adv *adviser) {
	t, v, cat, members, now, troubled := r.t, r.view, r.cat, r.members, r.now, r.troubled
	stalledCopying, stuckConversions := t.fillWork(adv)
	v.Backup = t.opt.Backup()
	v.Backup.LostKey = lostKeyOfBackup(v.Backup, v.S3)
	noRoom := t.spaceProblems(adv, r.usual, now)
	r.names = v.Names()
	leaderIsNew := now.Sub(t.began) < t.opt.Warmup
	t.s3Doubts.fillView(v, troubled)
	lostDecisions := t.lostDecisions.problems(v, now)
	if _, superseded := nodeOfLaterCluster(cat, members); superseded {
		// Another cluster has taken over the volumes of these masters. The advice to recover would not help, because
		// the nodes know far higher versions of the entries. takeoverProblems has better advice.
		lostDecisions = nil
	}

	v.Problems = slices.Concat(
		// Those of servers come first, because other problems follow from them.
		adv.nodeProblems(r.names),
		adv.masterProblems(cat.Version(), leaderIsNew),
		lostDecisions,
		clockProblems(v, r.names),
		stalledCopying,
		r.counted.singleHost.problems(r.observed, v.S3),
		adv.volumeProblems(troubled),
		forkProblems(troubled),
		t.restores.problems(troubled, now),
		t.rewriteProblems(troubled, adv),
		foreignProblems(r.foreign),
		foreignShardProblems(foreignStrays(cat, r.observed), adv.alive, t.opt.Placement),
		retypedProblems(troubled),
		changedFilesProblems(troubled.Volumes, v.S3 != nil),
		t.unreportedProblems(v, cat, now),
		leftOverProblems(v.LeftOvers),
		t.adopter.notAdoptedProblems(),
		stuckConversions,
		secondClusterProblems(cat, members, v),
		r.wrongKey.problems(),
		noKeyProblems(t.opt.AdmitsAnyNode),
		t.sharedNameProblems(members),
		deniedDeleteProblems(members),
		certificateProblems(members),
		t.opt.AlertProblems(),
		takeoverProblems(cat, r.observed, members, v),
		loneWriteProblems(members, troubled, v),
		noRoom,
		t.fullSoonProblems(v),
		shortfallProblems(v, r.worstLosses),
		t.clusterProblems(troubled, adv),
		t.floating.problems(v.Floating, now),
	)
}

// reviseAdvice adds what depends on all problems together. It withdraws or delays the advice to give up data that may
// still be somewhere, adds the problems of a host's disks, and says what losses the cluster survives.
func (r *rendering) reviseAdvice(adv *adviser) {
	v := r.view
	leaderIsNew := r.now.Sub(r.t.began) < startupGrace
	v.Problems = adv.withUnheardServers(v.Problems, leaderIsNew)
	dropHopelessEstimate(v)
	v.Problems, v.Survives = adv.withDiskProblems(v.Problems), survival(v, r.mainSpec.Placement, r.counted)
	v.HostsSurvive = survivalOfHosts(v, r.mainSpec.Placement, r.counted.singleHost)
	v.OutOfReach = adv.findOutOfReach(r.troubled)
	adviseOnOutOfReach(v)
	adviseOnUnusedFiles(v.Problems)
}

// fillWork adds the work under way to the view of adv: repairs, drains, conversions, moves, adoptions, and left-over
// copies. It also sets the oldest release that can run this cluster. It returns the problems of work that does not
// advance.
func (t *term) fillWork(adv *adviser) (stalledCopying, stuckConversions []cluster.ViewProblem) {
	v, cat := adv.view, adv.catalog
	stalledCopying = t.progress.fillView(v, adv)
	t.dropFinishedRepairs(v, cat)
	v.Drains = slices.DeleteFunc(v.Drains, func(d cluster.ViewDrain) bool { return t.isRemovedDisk(v, cat, d.Node) })
	v.Coding, stuckConversions = t.conversions.status()
	v.Balance = t.moves.status()
	v.Oldest = cluster.FirstRelease(max(cat.Version(), v.Disks.NeededVersion()))
	v.Adopting, v.LeftOvers = t.adopter.pendingAdoptions(adv.observed), adv.viewLeftOvers()
	v.LeftOvers = slices.DeleteFunc(v.LeftOvers, func(l cluster.ViewLeftOver) bool { return isOnFaultyDisk(v, l.Node) })
	return stalledCopying, stuckConversions
}

// spaceProblems reports that uploads have no room, or else that they are slowed or will soon lack it.
func (t *term) spaceProblems(adv *adviser, usual volume.Placement, now time.Time) []cluster.ViewProblem {
	if now.Sub(t.began) >= startupGrace { // until then uploads wait for volume servers
		if noRoom := t.checkRoom(adv.catalog, adv.observed, usual, adv.causes, now); noRoom != nil {
			return noRoom
		}
	}
	return slices.Concat(t.roomMaker.problems(now), nearlyFullProblems(adv.view))
}

// observe returns what the nodes report, and the census: the counts and the page of volumes that answer q.
//
// A pass over all volumes is slow in a large cluster. So while nothing needs advice and the last census still holds,
// observe returns that census and a placement.View without volumes. A new leader always makes the pass, and also counts
// the progress of repairs, drains and moves.
func (t *term) observe(
	cat *catalog.Catalog, v *cluster.View, q cluster.ViewQuery, now time.Time,
) (placement.View, *census) {
	leaderIsNew := now.Sub(t.began) < startupGrace
	disksNeedAdvice := len(cat.Drains()) > 0 || slices.ContainsFunc(v.Nodes, hasDiskTrouble)
	if !leaderIsNew && !disksNeedAdvice {
		observed := t.topo.ViewWithoutVolumes(cat, now)
		cached := t.censuses.find(observed, v, q)
		volumesAreQuiet := cached != nil && cached.isQuiet()
		if volumesAreQuiet && len(observed.Strays) == 0 {
			return observed, cached
		}
	}
	observed := t.topo.View(cat, now)
	if leaderIsNew { // no round may have done this yet, and the status would show no drain
		t.progress.update(observed, t.currentSettings(), cat.Drains(), now)
		t.trackMoves(observed, now)
	}
	return observed, t.censuses.count(observed, v, q)
}

func hasDiskTrouble(n cluster.ViewNode) bool {
	return slices.ContainsFunc(n.Disks, func(d volume.DiskReport) bool { return d.Trouble() != "" })
}

// viewServers returns the part of a view that is about masters, volume servers and S3.
func (t *term) viewServers(cat *catalog.Catalog, now time.Time) cluster.View {
	v := cluster.View{ClusterID: cat.ClusterID(), Leader: cluster.ViewLeader{ID: t.opt.Self}, Nodes: t.topo.Nodes(now)}
	v.Masters, v.Term = t.opt.Masters()
	v.S3, v.Disks = t.opt.S3(), t.opt.Disks()
	for _, m := range v.Masters {
		if m.ID == t.opt.Self {
			v.Leader.Address = m.Address
		}
	}
	// A node that was replaced is shown only while it holds copies or is being drained.
	v.Nodes = slices.DeleteFunc(slices.Clone(v.Nodes), func(n cluster.ViewNode) bool {
		isForgotten := n.ReplacedBy != "" && !t.topo.Holds(cat, n.ID) && !topology.Draining(cat, n.ID).Node
		return isForgotten || t.isRemovedDisk(&v, cat, n.ID)
	})
	return v
}

// volumeProblems reports what each of the volumes lacks, and the damaged records of their copies.
func (a *adviser) volumeProblems(view placement.View) (out []cluster.ViewProblem) {
	var shown cluster.ViewVolume
	for i, vol := range view.Volumes {
		a.alive.fill(&shown, &view.Volumes[i])
		if p, ok := volumeProblem(vol, shown); ok {
			out = append(out, a.adviseOnVolume(p, vol))
		}
		for _, p := range missingPartProblems(shown) {
			out = append(out, a.adviseOnVolume(p, vol))
		}
		for _, c := range vol.Copies {
			out = append(out, a.damagedRecordProblems(c.Node, c.Report, vol.Entry)...)
		}
	}
	return out
}

// foreignStrays returns the reported copies that weedd has neither made nor adopted.
func foreignStrays(cat *catalog.Catalog, observed placement.View) []placement.Stray {
	return slices.DeleteFunc(slices.Clone(observed.Strays), func(s placement.Stray) bool {
		_, known := cat.Volume(s.Report.Volume)
		return known || !s.Report.IsForeign()
	})
}

// unreportedProblems names the nodes and directories whose volumes are not known. It is silent during the warmup, in
// which they may yet report.
func (t *term) unreportedProblems(v *cluster.View, cat *catalog.Catalog, now time.Time) []cluster.ViewProblem {
	unreported := t.topo.Unreported(cat, now, faultyNodes(v.Disks)...) // a faulty disk has better advice than a drain
	if len(unreported) == 0 || now.Sub(t.began) < t.opt.Warmup {
		return nil
	}
	return []cluster.ViewProblem{infoProblem(volumesUnreported,
		"requests for unknown volumes get 503 instead of 404, because the volumes may still exist: %s; "+
			"if a node or directory is permanently lost, run weedd drain on it", strings.Join(unreported, ", "))}
}

// clusterProblems reports on backups, S3, compaction, a recovery and upgrades.
func (t *term) clusterProblems(troubled placement.View, adv *adviser) (out []cluster.ViewProblem) {
	out = slices.Concat(backupProblems(*adv.view.Backup), backupKeyProblems(*adv.view.Backup),
		oldCommandProblems(adv.view), s3Problems(adv.view), soleRoleProblems(adv.view))
	if t.volatile.compactionOff() {
		out = append(out, infoProblem(compactionOff,
			"automatic compaction is off until the leader changes: an operator switched it off over gRPC"))
	}
	if unsure := placement.UnsureVolumes(troubled, t.opt.Placement); unsure.Count > 0 {
		out = append(out, adv.unsureProblem(unsure))
	}
	return append(out, upgradeProblems(t.opt.Log)...)
}

// upgradeProblems reports the features that wait for the upgrade of an old master. A master that is merely down blocks
// them too, but has its own problem.
func upgradeProblems(log Log) (out []cluster.ViewProblem) {
	for _, feature := range catalog.BlockedFeatures(log.Allows) {
		refusal, ok := errors.AsType[*cluster.UpgradeError](log.Allows(feature.Version))
		if ok && len(refusal.Old()) > 0 {
			out = append(out, infoProblem(upgradeAwaited, "%s %v", feature.What, refusal))
		}
	}
	return out
}

// replaceNodeIDs replaces node ids in the texts of the view with the names that people use.
func replaceNodeIDs(v *cluster.View, names *strings.Replacer) {
	disks := v.DiskWording()
	for i := range v.Problems {
		v.Problems[i].What = disks.Replace(names.Replace(v.Problems[i].What))
		v.Problems[i].First = disks.Replace(names.Replace(v.Problems[i].First))
	}
	for i := range v.Drains {
		v.Drains[i].Why = names.Replace(v.Drains[i].Why)
	}
	for i := range v.Balance.Moves {
		v.Balance.Moves[i].Reason = names.Replace(v.Balance.Moves[i].Reason)
	}
	for i := range v.Foreign {
		v.Foreign[i].Why = names.Replace(v.Foreign[i].Why)
	}
}

// volumeProblem returns the most severe problem of one volume, or false if it has none that is reported here. vol and
// shown are the same volume: as the planner sees it, and as operators do, with the state of each copy.
func volumeProblem(vol placement.Volume, shown cluster.ViewVolume) (cluster.ViewProblem, bool) {
	e := vol.Entry
	available, wanted := shown.Available()
	describeCopies := func() string {
		return fmt.Sprintf("%d of %s available%s", available, volume.Count(wanted, "copy"), describeUnavailable(shown))
	}
	usable := available + shown.Count(cluster.CopyUnheard) // a copy that is not reported yet is presumed to work
	isAbsentPrimary := func(c cluster.ViewCopy) bool { return c.Node == e.Primary && c.State == cluster.CopyAway }
	switch {
	case e.Unsure: // unsureProblem reports it
		return cluster.ViewProblem{}, false
	case e.Fork != nil && usable > 0: // forkProblems reports it
		return cluster.ViewProblem{}, false
	case e.State == volume.StateNew && e.Adopted():
		return adoptionProblem(vol), true
	case e.State == volume.StateNew: // its copies are still being created
		return cluster.ViewProblem{}, false
	case usable == 0:
		return errorProblem(volumeUnreadable,
			"volume %d: %s; waiting for a copy that is in sync; weedd explain %[1]d has the details",
			e.Volume, describeCopies()), true
	case slices.ContainsFunc(shown.Copies, isAbsentPrimary):
		return errorProblem(primaryDown, "volume %d: %s; node %s is its primary",
			e.Volume, describeCopies(), e.Primary), true
	case usable < e.MinCopies():
		return errorProblem(volumeUnwritable, "volume %d: %s; writing needs %d",
			e.Volume, describeCopies(), e.MinCopies()), true
	case shown.Degraded():
		return warnProblem(volumeDegraded, "volume %d: %s", e.Volume, describeCopies()), true
	case e.State == volume.StateReadOnly && e.Restoring == nil: // with all its copies, so it waits only for an operator
		p := infoProblem(volumeReadOnly, "volume %d is read-only", e.Volume)
		return withCommand(p, "", "weedd readonly --undo", e.Volume.String()), true
	}
	return cluster.ViewProblem{}, false
}

// describeUnavailable describes the copies that are not available.
func describeUnavailable(vol cluster.ViewVolume) string {
	var out []string
	for _, c := range vol.Copies {
		if c.State != cluster.CopyAvailable {
			out = append(out, fmt.Sprintf("node %s is %s", c.Node, c))
		}
	}
	if missing := vol.Entry.Copies() - len(vol.Copies); missing > 0 {
		out = append(out, fmt.Sprintf("%d not created yet", missing))
	}
	if len(out) == 0 {
		return ""
	}
	return " (" + strings.Join(out, ", ") + ")"
}

// damagedRecordProblems reports the records of the copy r on node that scrubbing has found damaged, and that no other
// copy could repair. e is the entry that lists the copy.
func (a *adviser) damagedRecordProblems(
	node volume.NodeID, r *volume.CopyReport, e *volume.Entry,
) []cluster.ViewProblem {
	hasDamage := r != nil && r.Damaged != 0
	if !hasDamage || r.Unrepairable { // rewriteProblems reports shards that cannot be repaired
		return nil
	}
	isOnOtherNode := func(h volume.Holder) bool { return h.Node != node }
	if r.State == volume.CopyFailed && slices.ContainsFunc(e.InSync, isOnOtherNode) {
		return nil // a failed copy accepts no repair, so the other copy may well have the files intact
	}
	p := errorProblem(recordsDamaged, "volume %d: %s of the copy on node %s could not be repaired",
		r.Volume, volume.Count(r.Damaged, "record"), node)
	if r.BadFiles != "" {
		p.What += "; no copy that is up has intact data of " + r.BadFiles
	}
	if advised, found := a.adviseOnGoodBytes(p, r, e); found {
		return []cluster.ViewProblem{advised}
	}
	return a.adviseOnLostRecords(p, node, r, e)
}

// adviseOnGoodBytes looks for a server that is down, or a missing directory, which may have good bytes for the damaged
// copy r. If it finds one, it returns p with the advice to bring that back.
func (a *adviser) adviseOnGoodBytes(
	p cluster.ViewProblem, r *volume.CopyReport, e *volume.Entry,
) (advised cluster.ViewProblem, found bool) {
	if down, ok := a.firstExpectedBack(slices.Concat(e.InSync, e.Joining)); ok {
		return a.adviseOnDownServer(p, down), true
	}
	at, lacksDir := placement.FindMissingDir(a.observed)
	mayHaveCopyOrShards := len(e.InSync) < e.Copies() || e.Coding != nil
	filesAreAtStake := r.BadFiles != ""
	if lacksDir && (mayHaveCopyOrShards || filesAreAtStake) {
		p.What = fmt.Sprintf("%s; %s of node %s may have intact data, but cannot be used", p.What, at.Dir, at.Node)
		return a.adviseOnAwaited(p, at), true
	}
	return p, false
}

// adviseOnLostRecords adds advice to p, the problem of damaged records in the copy r on node, for which no good bytes
// are known. The advice depends on whether the report names their files. If it names all, and they are blobs that the
// check of S3's objects reports, p is dropped, unless they keep a new copy from joining.
func (a *adviser) adviseOnLostRecords(
	p cluster.ViewProblem, node volume.NodeID, r *volume.CopyReport, e *volume.Entry,
) []cluster.ViewProblem {
	fileIDs := strings.Fields(r.BadFiles)
	if len(fileIDs) == 0 {
		p.What += "; /admin/scrub on that node has the details"
		p = withFirstStep(p,
			"delete the files that it names, or upload them again; if it names none, see limit 17 in LIMITS.md")
		url := a.url(node)
		p = withCommand(p, url, "weedd volume check --server", url, "--volume", r.Volume.String())
		return []cluster.ViewProblem{p}
	}
	if allAreNamed := len(fileIDs) == r.Damaged; allAreNamed && a.isLeftToMetadata(e) {
		return a.blockingBlobProblems(p, node, e)
	}
	// The first step is to start all servers that are down and expected back. Any of them may have an old copy with the
	// files, because the entry forgets a holder once it is replaced.
	return withDownServers(a.view, returnEndsLoss, a.adviseOnLostFiles(p, e, fileIDs))
}

// nodeProblems reports volume servers and their disks.
func (a *adviser) nodeProblems(names cluster.Names) (out []cluster.ViewProblem) {
	for _, n := range a.view.Nodes {
		if isOnFaultyDisk(a.view, n.ID) {
			continue
		}
		name := names.Of(n.ID)
		if p, isAbsent := a.absenceProblem(n, name); isAbsent {
			out = append(out, about(name, p)...)
			continue // what it last reported may be outdated
		}
		out = append(out, about(name, unreadyProblems(n, name)...)...)
		for _, d := range n.Disks {
			if d.Trouble() != "" {
				out = append(out, about(name+" "+d.Dir, a.diskProblem(n.ID, name, d))...)
			}
		}
		out = append(out, about(name, asideProblems(n, name)...)...)
	}
	return out
}

// unreadyProblems reports a volume server that is up, but does not serve.
func unreadyProblems(n cluster.ViewNode, name string) []cluster.ViewProblem {
	switch {
	case n.Unheard():
		return []cluster.ViewProblem{warnProblem(nodeUnheard,
			"volume server %s has not reported to this leader yet: its volumes are unknown", name)}
	case !n.Ready:
		return []cluster.ViewProblem{withFirstStep(warnProblem(nodeNotReady, "volume server %s is not ready", name),
			"unless it is starting or stopping, remove the cause that weedd doctor or the log shows on its host")}
	}
	return nil
}

// absenceProblem reports a volume server that is down or was replaced.
func (a *adviser) absenceProblem(n cluster.ViewNode, name string) (p cluster.ViewProblem, isAbsent bool) {
	const wholeNode = ""
	drain, draining := a.coveringDrain(n.ID, wholeNode)
	isEmptied := draining && drain.Work.Copies == 0
	switch {
	case !n.Alive && isEmptied:
		return infoProblem(nodeDrained, "volume server %s is down and drained", name), true
	case n.ReplacedBy != "":
		return errorProblem(nodeReplaced, "volume server %s was replaced by a new one with its name or address; "+
			"its copies are rebuilt where the others have the data", name), true
	case !n.Alive:
		p = errorProblem(nodeDown, "volume server %s %s", name, a.describeDown(n.URL, n.Stopped))
		p.Planned = n.Stopped
		if a.mayBeLost(n.ID, n.URL) && !draining {
			p = withGiveUpHint(p, "weedd drain", a.address(n.ID))
		}
		return a.adviseOnDownServer(p, n), true
	}
	return p, false
}

// mayBeLost reports whether a node has been absent for long, and its host is not known to run with another key.
func (a *adviser) mayBeLost(id volume.NodeID, address string) bool {
	return a.absent[id] && !a.wrongKey.has(address)
}

func (a *adviser) describeDown(address string, planned bool) string {
	switch {
	case a.wrongKey.has(address):
		return "is refused: its host runs with another cluster key, or none"
	case planned:
		return "is down after a planned stop"
	}
	return "is down"
}

const asideAdvice = "save what you need with weedd volume export, delete what was set aside, and restart weedd there"

// asideProblems reports what is set aside on a node. Files that cannot be used and are still in their
// directory get a problem each. Folders that were moved aside share one problem, and those known to have files
// that exist nowhere else share another.
func asideProblems(n cluster.ViewNode, name string) (out []cluster.ViewProblem) {
	var unique, moved []volume.SetAside
	for _, aside := range n.Aside {
		switch {
		case aside.Only > 0: // it has files that its volume lacks
			unique = append(unique, aside)
		case aside.Moved:
			moved = append(moved, aside)
		default:
			out = append(out, unusableFilesProblem(aside, name))
		}
	}
	if len(unique) > 0 {
		example := unique[len(unique)-1]
		p := warnProblem(asideUnique,
			"volume server %s: %d of the directories set aside have files that exist nowhere else; one is %s: %s",
			name, len(unique), example.Path, example.Reason)
		out = append(out, withFirstStep(p, asideAdvice))
	}
	if len(moved) > 0 {
		out = append(out, withFirstStep(movedAsideProblem(moved, name), asideAdvice))
	}
	return out
}

// unusableFilesProblem reports files of a volume that the server called name cannot use, and has left in place.
func unusableFilesProblem(aside volume.SetAside, name string) cluster.ViewProblem {
	if aside.Bare { // only an index of shards, without data
		p := warnProblem(indexLeftOver, "volume server %s: %s is not used: %s", name, aside.Path, aside.Reason)
		return withFirstStep(p,
			"if its shards are on a disk that weedd was not given, add that disk; "+
				"otherwise move it, its .ecj and its .vif out of that directory; then restart weedd there")
	}
	p := errorProblem(filesUnusable, "volume server %s: %s is set aside: %s", name, aside.Path, aside.Reason)
	return withFirstStep(p,
		"remove the cause, or move the volume's files out of that directory; then restart weedd there")
}

// movedAsideProblem counts the folders that the server called name has moved aside, and describes the last.
func movedAsideProblem(moved []volume.SetAside, name string) cluster.ViewProblem {
	last := moved[len(moved)-1]
	if len(moved) == 1 {
		return warnProblem(asideKept, "volume server %s: %s is set aside: %s", name, last.Path, last.Reason)
	}
	return warnProblem(asideKept, "volume server %s: %d directories are set aside and not served; one is %s: %s",
		name, len(moved), last.Path, last.Reason)
}

// masterProblems reports masters that are down, or too old for the protocol version in use. A new leader's gossip may
// not have met all masters yet, so those are only called unseen.
func (a *adviser) masterProblems(usedVersion uint8, leaderIsNew bool) (out []cluster.ViewProblem) {
	for _, m := range a.view.Masters {
		if isOnFaultyDisk(a.view, m.ID) {
			continue
		}
		name := cmp.Or(m.Address, string(m.ID))
		if p, ok := a.masterProblem(m, name, usedVersion, leaderIsNew); ok {
			out = append(out, about(name, p)...)
		}
	}
	return out
}

// masterProblem returns the first problem that applies to the master m, which is called name; false if none does.
// usedVersion is the protocol version that the masters use. A master is unseen if raft lists it, but this leader does
// not know its node.
func (a *adviser) masterProblem(
	m cluster.ViewMaster, name string, usedVersion uint8, leaderIsNew bool,
) (p cluster.ViewProblem, ok bool) {
	isUnseen := m.ID == ""
	runsAtItsAddress := func(other cluster.ViewMaster) bool { return other.Alive && other.Internal == m.Address }
	switch {
	case isUnseen && leaderIsNew:
		return warnProblem(masterUnseen, "master %s has not been seen by this leader yet", name), true
	case isSurplusMaster(a.view, m):
		p = errorProblem(masterDown, "a master that was taken off its disk still counts")
		return withCommand(p, "", "weedd master remove", m.RaftID), true
	case isUnseen && slices.ContainsFunc(a.view.Masters, runsAtItsAddress):
		p = errorProblem(masterDown,
			"the master that had the address %s is down; another master has that address now", name)
		return withFirstStep(p, "start weedd on each master's host where it does not run; "+
			"if that master is permanently lost, run weedd master remove %s", m.RaftID), true
	case !m.Alive:
		p = errorProblem(masterDown, "master %s %s", name, a.describeDown(m.Address, m.Stopped))
		p.Planned = m.Stopped
		if a.mayBeLost(m.ID, m.Address) {
			p = withGiveUpHint(p, "weedd master remove", a.masterArgument(m))
		}
		return a.adviseOnDownHost(p, m.ID, m.Name, m.Address), true
	case m.Version < usedVersion && m.Version > 0: // 0 means that its version is not known
		return errorProblem(masterOld, "master %s cannot follow: it has protocol version %d, "+
			"but the masters already use version %d; upgrade it", name, m.Version, usedVersion), true
	}
	return p, false
}
