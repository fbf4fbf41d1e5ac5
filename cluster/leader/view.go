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

// render makes the view that weedd status shows for the query q, from the catalog and the reports as they are now.
// It fills in the servers, then the volumes, then the work under way, and last the problems, sorted by rank and with
// node names in place of ids. It also returns the volumes in which damaged records were repaired.
func (t *term) render(q cluster.ViewQuery) (v cluster.View, repaired []cluster.ViewVolume) {
	now := time.Now()
	cat, _ := t.opt.Log.Catalog()
	members, _ := t.opt.Gossip.Watch()
	wrongKey := t.findWrongKeyHosts(members)
	v = t.viewServers(cat, now)
	v.Floating = cluster.FloatingAddresses(members)
	wrongKey.clearPlannedStops(&v)
	foreign := t.adopter.foreignVolumes(cat)
	v.Foreign = viewForeign(foreign)
	v.Judge() // sets the state of each foreign copy
	observed, counted := t.observe(cat, &v, q, now)
	v.Volumes, v.Foreign, v.Summary = counted.page.Volumes, counted.page.Foreign, counted.page.Summary

	if v.IsOnlyDisks() {
		v.Disks = new(*v.Disks) // other views may share it
		// Widest is the most disks that one volume needs.
		v.Disks.Widest = min(counted.widest, len(v.Disks.Members()))
	}
	const defaultCollection = ""
	usual := cat.Replication(defaultCollection, t.opt.DefaultReplication)
	mainSpec := t.mainSpec(cat, &v, usual)
	main := mainSpec.Placement
	drainOf := func(id volume.NodeID) volume.DrainOrder { return topology.Draining(cat, id) }
	v.Space = t.space.sum(v.Nodes, mainSpec, drainOf)
	withoutDeleted := v.Space
	t.addDeletedObjects(&v)
	worstLosses := t.fillShortfalls(&v, observed, cat, now)

	adv := adviser{observed: observed, settings: t.currentSettings(), view: &v, alive: aliveNodes(v.Nodes), catalog: cat,
		paused: t.moves.isPaused(now), absent: t.absences.longAbsent(&v, t.began, now), wrongKey: wrongKey}
	adv.causes = t.causesOfFullDisks(observed, &v)
	stalledCopying, stuckConversions := t.fillWork(&adv)
	v.Space.Trash = t.claimsOnTrash(&adv, withoutDeleted, slices.Concat(stalledCopying, stuckConversions), now)
	v.Backup = t.opt.Backup()
	v.Backup.LostKey = lostKeyOfBackup(v.Backup, v.S3)

	noRoom := t.spaceProblems(&adv, usual, now)

	names := v.Names()
	troubled := counted.narrow(observed) // observed, usually without the healthy volumes
	leaderIsNew := now.Sub(t.began) < t.opt.Warmup
	t.s3Doubts.fillView(&v, troubled)
	lostDecisions := t.lostDecisions.problems(&v, now)
	if _, superseded := nodeOfLaterCluster(cat, members); superseded {
		// Another cluster has taken over the volumes of these masters. The advice to recover would not help, because
		// the nodes know far higher versions of the entries. takeoverProblems has better advice.
		lostDecisions = nil
	}
	v.Problems = slices.Concat(
		// Those of servers come first, because other problems follow from them.
		adv.nodeProblems(names),
		adv.masterProblems(cat.Version(), leaderIsNew),
		lostDecisions,
		clockProblems(&v, names),
		stalledCopying,
		counted.singleHost.problems(observed, v.S3),
		adv.volumeProblems(troubled),
		forkProblems(troubled),
		t.restores.problems(troubled, now),
		t.rewriteProblems(troubled, &adv),
		foreignProblems(foreign),
		foreignShardProblems(foreignStrays(cat, observed), adv.alive, t.opt.Placement),
		retypedProblems(troubled),
		changedFilesProblems(troubled.Volumes, v.S3 != nil),
		t.unreportedProblems(&v, cat, now),
		leftOverProblems(v.LeftOvers),
		t.adopter.notAdoptedProblems(),
		stuckConversions,
		secondClusterProblems(cat, members, &v),
		wrongKey.problems(),
		noKeyProblems(t.opt.AdmitsAnyNode),
		t.sharedNameProblems(members),
		deniedDeleteProblems(members),
		certificateProblems(members),
		t.opt.AlertProblems(),
		takeoverProblems(cat, observed, members, &v),
		loneWriteProblems(members, troubled, &v),
		noRoom,
		t.fullSoonProblems(&v),
		shortfallProblems(&v, worstLosses),
		t.clusterProblems(troubled, &adv),
		t.floating.problems(v.Floating, now),
	)
	v.Problems = adv.withUnheardServers(v.Problems, now.Sub(t.began) < startupGrace)
	dropHopelessEstimate(&v)
	v.Problems, v.Survives = adv.withDiskProblems(v.Problems), survival(&v, main, counted)
	v.HostsSurvive = survivalOfHosts(&v, main, counted.singleHost)
	v.OutOfReach = adv.findOutOfReach(troubled)
	adviseOnOutOfReach(&v)
	adviseOnUnusedFiles(v.Problems)

	slices.SortStableFunc(v.Problems, func(a, b cluster.ViewProblem) int { return cmp.Compare(a.Rank(), b.Rank()) })
	replaceNodeIDs(&v, names.Replacer())
	v.NameData(t.opt.DataToName)
	v.UnknownSeconds = t.unknown.seconds(v, now)
	for _, i := range counted.repaired {
		repaired = append(repaired, adv.alive.show(&observed.Volumes[i]))
	}
	return v, repaired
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
	if !leaderIsNew && len(cat.Drains()) == 0 && !slices.ContainsFunc(v.Nodes, hasDiskTrouble) {
		observed := t.topo.ViewWithoutVolumes(cat, now)
		if cached := t.censuses.find(observed, v, q); cached != nil && cached.isQuiet() && len(observed.Strays) == 0 {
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
	for _, feature := range catalog.BlockedFeatures(t.opt.Log.Allows) {
		refusal, ok := errors.AsType[*cluster.UpgradeError](t.opt.Log.Allows(feature.Version))
		if ok && len(refusal.Old()) > 0 { // a master that is merely down has its own problem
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

// damagedRecordProblems reports the records of the copy r that scrubbing has found damaged, and that no other copy
// could repair. e is the entry that lists the copy. If a server that is down or a missing directory
// may have good bytes, the advice is to bring that back. Otherwise the files are lost, and the advice is about them;
// but lost blobs of S3 are left to the check of S3's objects, unless they keep a new copy from joining.
func (a *adviser) damagedRecordProblems(
	node volume.NodeID, r *volume.CopyReport, e *volume.Entry,
) []cluster.ViewProblem {
	if r == nil || r.Damaged == 0 || r.Unrepairable { // rewriteProblems reports shards that cannot be repaired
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
	if down, ok := a.firstExpectedBack(slices.Concat(e.InSync, e.Joining)); ok { // its copy may have good bytes
		return []cluster.ViewProblem{a.adviseOnDownServer(p, down)}
	}
	at, lacksDir := placement.FindMissingDir(a.observed)
	mayHaveCopyOrShards := len(e.InSync) < e.Copies() || e.Coding != nil
	if lacksDir && (mayHaveCopyOrShards || r.BadFiles != "") {
		p.What = fmt.Sprintf("%s; %s of node %s may have intact data, but cannot be used", p.What, at.Dir, at.Node)
		return []cluster.ViewProblem{a.adviseOnAwaited(p, at)}
	}
	if ids := strings.Fields(r.BadFiles); len(ids) > 0 { // the report names file ids
		if len(ids) == r.Damaged && a.isLeftToMetadata(e) { // ids covers all damage, and they are blobs of S3
			return a.blockingBlobProblems(p, node, e)
		}
		// Any server that is down may have an old copy, because the entry forgets a holder once it is replaced.
		return withDownServers(a.view, returnEndsLoss, a.adviseOnLostFiles(p, e, ids))
	}
	p.What += "; /admin/scrub on that node has the details"
	p = withFirstStep(p,
		"delete the files that it names, or upload them again; if it names none, see limit 17 in LIMITS.md")
	url := a.url(node)
	return []cluster.ViewProblem{withCommand(p, url, "weedd volume check --server", url, "--volume", r.Volume.String())}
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
			} else if p, isIdle := a.idleDiskNote(n.ID, name, d.Dir); isIdle {
				out = append(out, about(name+" "+d.Dir, p)...)
			}
		}
		out = append(out, about(name, asideProblems(a.view, n, name)...)...)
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
	switch drain, draining := a.coveringDrain(n.ID, wholeNode); {
	case !n.Alive && draining && drain.Work.Copies == 0:
		return infoProblem(nodeDrained, "volume server %s is down and drained", name), true
	case n.ReplacedBy != "":
		return errorProblem(nodeReplaced, "volume server %s was replaced by a new one with its name or address; "+
			"its copies are rebuilt where the others have the data", name), true
	case !n.Alive:
		p = errorProblem(nodeDown, "volume server %s %s", name, a.describeDown(n.URL, n.Stopped))
		p.Planned = n.Stopped
		if a.absent[n.ID] && !draining && !a.wrongKey.has(n.URL) {
			p = withGiveUpHint(p, "weedd drain", a.address(n.ID))
		}
		p = a.adviseOnDownServer(p, n)
		if !draining {
			p = a.withGivingUpNode(p, n.ID, n.URL, cluster.Remedy{Nodes: []volume.NodeID{n.ID}})
		}
		return p, true
	}
	return p, false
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
func asideProblems(v *cluster.View, n cluster.ViewNode, name string) (out []cluster.ViewProblem) {
	advise := func(p cluster.ViewProblem) cluster.ViewProblem {
		return withSearchAgain(v, withFirstStep(p, asideAdvice), n.ID, asideDirs(n)...)
	}
	movedCount, uniqueCount := 0, 0
	var last, unique volume.SetAside
	for _, a := range n.Aside {
		if a.Only > 0 { // it has files that its volume lacks
			uniqueCount++
			unique = a
			continue
		}
		if a.Moved {
			movedCount++
			last = a
			continue
		}
		if a.Bare { // only an index of shards, without data
			p := warnProblem(indexLeftOver, "volume server %s: %s is not used: %s", name, a.Path, a.Reason)
			out = append(out, withFirstStep(p,
				"if its shards are on a disk that weedd was not given, add that disk; "+
					"otherwise move it, its .ecj and its .vif out of that directory; then restart weedd there"))
			continue
		}
		p := errorProblem(filesUnusable, "volume server %s: %s is set aside: %s", name, a.Path, a.Reason)
		out = append(out, withFirstStep(p,
			"remove the cause, or move the volume's files out of that directory; then restart weedd there"))
	}
	if uniqueCount > 0 {
		p := warnProblem(asideUnique,
			"volume server %s: %d of the directories set aside have files that exist nowhere else; one is %s: %s",
			name, uniqueCount, unique.Path, unique.Reason)
		out = append(out, advise(p))
	}
	switch {
	case movedCount == 1:
		p := warnProblem(asideKept, "volume server %s: %s is set aside: %s", name, last.Path, last.Reason)
		out = append(out, advise(p))
	case movedCount > 1:
		p := warnProblem(asideKept, "volume server %s: %d directories are set aside and not served; one is %s: %s",
			name, movedCount, last.Path, last.Reason)
		out = append(out, advise(p))
	}
	return out
}

// masterProblems reports masters that are down, or too old for the protocol version in use. A new leader's gossip may
// not have met all masters yet, so those are only called unseen.
func (a *adviser) masterProblems(usedVersion uint8, leaderIsNew bool) (out []cluster.ViewProblem) {
	for _, m := range a.view.Masters {
		name, first := cmp.Or(m.Address, string(m.ID)), len(out)
		hasItsAddress := func(o cluster.ViewMaster) bool { return o.Alive && o.Internal == m.Address }
		removal := cluster.Remedy{Masters: []volume.NodeID{cmp.Or(m.ID, volume.NodeID(m.RaftID))}}
		switch {
		case isOnFaultyDisk(a.view, m.ID):
		case m.ID == "" && leaderIsNew:
			out = append(out, warnProblem(masterUnseen, "master %s has not been seen by this leader yet", name))
		case isSurplusMaster(a.view, m):
			p := errorProblem(masterDown, "a master that was taken off its disk still counts")
			out = append(out, withCommand(p, "", "weedd master remove", m.RaftID))
		case m.ID == "" && slices.ContainsFunc(a.view.Masters, hasItsAddress):
			p := errorProblem(masterDown,
				"the master that had the address %s is down; another master has that address now", name)
			p = withFirstStep(p, "start weedd on each master's host where it does not run; "+
				"if that master is permanently lost, run weedd master remove %s", m.RaftID)
			out = append(out, a.withGivingUpNode(p, m.ID, m.Address, removal))
		case !m.Alive && isDrained(a.view, m.ID) && isOneMasterTooMany(a.view):
			p := errorProblem(masterDown, "master %s is down, and its host was drained; "+
				"it still counts, as after a replaced host has started again", name)
			p = withFirstStep(p, "if that host is to stay, start it; if not, see that weedd never starts there again, and remove it")
			p = withCommand(p, "", "weedd master remove", a.masterArgument(m))
			out = append(out, a.withGivingUpNode(p, m.ID, m.Address, removal))
		case !m.Alive:
			p := errorProblem(masterDown, "master %s %s", name, a.describeDown(m.Address, m.Stopped))
			p.Planned = m.Stopped
			if a.absent[m.ID] && !a.wrongKey.has(m.Address) {
				p = withGiveUpHint(p, "weedd master remove", a.masterArgument(m))
			}
			p = a.adviseOnDownHost(p, m.ID, m.Name, m.Address)
			out = append(out, a.withGivingUpNode(p, m.ID, m.Address, removal))
		case m.Version < usedVersion && m.Version > 0: // 0 means that its version is not known
			out = append(out, errorProblem(masterOld, "master %s cannot follow: it has protocol version %d, "+
				"but the masters already use version %d; upgrade it", name, m.Version, usedVersion))
		}
		about(name, out[first:]...) // sets the subject in place
	}
	return out
}

// isOneMasterTooMany reports whether the masters survive no more losses than they would with one less.
func isOneMasterTooMany(v *cluster.View) bool { return len(v.Masters) >= 4 && len(v.Masters)%2 == 0 }
