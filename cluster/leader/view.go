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

// outline is the part of view that does not grow with the number of the cluster's volumes.
func (t *term) outline() cluster.View {
	cat, _ := t.opt.Log.Catalog()
	return cluster.View{ClusterID: cat.ClusterID(), Leader: cluster.ViewLeader{ID: t.opt.Self}, Nodes: t.topo.Nodes(time.Now()), Foreign: viewForeign(t.foreignVolumes(cat))}
}

// view renders what the leader knows, for people and for GET /cluster/view.
func (t *term) view() cluster.View {
	now := time.Now()
	cat, _ := t.opt.Log.Catalog()
	observed := t.topo.View(cat, now)
	v := cluster.View{ClusterID: cat.ClusterID(), Leader: cluster.ViewLeader{ID: t.opt.Self}, Nodes: t.topo.Nodes(now)}
	if t.opt.Masters != nil {
		v.Masters, v.Term = t.opt.Masters()
	}
	if t.opt.S3 != nil {
		v.S3 = t.opt.S3()
	}
	for _, m := range v.Masters {
		if m.ID == t.opt.Self {
			v.Leader.Address = m.Address
		}
	}
	members, _ := t.opt.Gossip.Watch()
	wrongKey := t.findWrongKeyHosts(members)
	wrongKey.clearPlannedStops(&v)
	alive := map[volume.NodeID]bool{}
	for _, n := range v.Nodes {
		alive[n.ID] = n.Alive
	}
	v.Nodes = slices.DeleteFunc(v.Nodes, func(n cluster.ViewNode) bool { // nothing is left of it
		return n.ReplacedBy != "" && !t.topo.Holds(cat, n.ID) && !topology.Draining(cat, n.ID).Node
	})
	for _, vol := range observed.Volumes {
		v.Volumes = append(v.Volumes, viewVolume(vol))
	}
	foreign := t.foreignVolumes(cat)
	v.Foreign = viewForeign(foreign)
	v.Judge()
	t.progress.update(observed, t.opt.Placement, cat.Drains(), now) // or a new leader would show no drain at first
	t.trackMoves(observed, now)
	adv := adviser{observed: observed, settings: t.opt.Placement, view: &v, paused: t.moves.isPaused(now), absent: t.absences.longAbsent(&v, t.began, now), wrongKey: wrongKey}
	stalled := t.progress.fillView(&v, &adv)
	v.Balance = t.viewBalance()
	names := v.Names()
	coding, stuck := t.conversions.status()
	v.Coding = coding
	v.Problems = append(adv.nodeProblems(names), adv.masterProblems(cat.Version(), now.Sub(t.began) < t.opt.Warmup)...) // first, because other problems follow from them
	v.Problems = slices.Concat(v.Problems, t.lostDecisions.problems(v.Leader.Address, now), clockProblems(&v, names), stalled, singleHostProblems(observed, &v))
	for i, vol := range observed.Volumes {
		if p, ok := volumeProblem(vol, v.Volumes[i]); ok {
			v.Problems = append(v.Problems, adv.adviseOnVolume(p, vol))
		}
		v.Problems = append(v.Problems, missingPartProblems(v.Volumes[i])...)
		for _, c := range vol.Copies {
			v.Problems = append(v.Problems, adv.damagedRecordProblems(c.Node, c.Report, vol.Entry)...)
		}
	}
	for _, s := range observed.Strays {
		v.Problems = append(v.Problems, adv.damagedRecordProblems(s.Node, s.Report, nil)...)
	}
	v.Problems = slices.Concat(v.Problems, forkProblems(observed), t.restores.problems(observed, now))
	v.Problems = append(v.Problems, t.rewriteProblems(observed, &adv)...)
	v.Problems = append(v.Problems, foreignProblems(foreign)...)
	ours := func(s placement.Stray) bool {
		_, known := cat.Volume(s.Report.Volume)
		return known || s.Report.Copy != 0
	}
	v.Problems = append(v.Problems, foreignShardProblems(slices.DeleteFunc(slices.Clone(observed.Strays), ours), alive, t.opt.Placement)...)
	v.Problems = append(v.Problems, retypedProblems(observed)...)
	v.Problems = append(v.Problems, changedFilesProblems(observed.Volumes)...)
	if unreported := t.topo.Unreported(cat, now); len(unreported) > 0 && now.Sub(t.began) >= t.opt.Warmup {
		v.Problems = append(v.Problems, infoProblem(volumesUnreported, "requests for unknown volumes get 503 instead of 404, because the volumes may still exist: %s; if a node or directory is permanently lost, run weedd drain on it", strings.Join(unreported, ", ")))
	}
	v.Adopting, v.Oldest = t.pendingAdoptions(observed), cluster.FirstRelease(cat.Version())
	v.LeftOvers = viewLeftOvers(observed, t.opt.Placement)
	v.Problems = append(v.Problems, leftOverProblems(v.LeftOvers)...)
	v.Problems = append(v.Problems, t.notAdoptedProblems()...)
	v.Problems = append(v.Problems, stuck...)
	v.Problems = slices.Concat(v.Problems, wrongKey.problems(), deniedDeleteProblems(members))
	v.Problems = append(v.Problems, takeoverProblems(cat, observed, members)...)
	if t.opt.Backup != nil {
		v.Backup = t.opt.Backup()
		v.Problems = append(v.Problems, backupProblems(*v.Backup)...)
	}
	v.Problems = append(v.Problems, s3Problems(&v)...)
	if t.volatile.compactionOff() {
		v.Problems = append(v.Problems, infoProblem(compactionOff, "automatic compaction is off until the leader changes: an operator switched it off over gRPC"))
	}
	if w := placement.UnsureVolumes(observed, t.opt.Placement); w.Count > 0 {
		v.Problems = append(v.Problems, adv.unsureProblem(w))
	}
	for _, w := range catalog.BlockedFeatures(t.opt.Log.Allows) {
		if e := (*cluster.UpgradeError)(nil); errors.As(t.opt.Log.Allows(w.Version), &e) && len(e.Old()) > 0 { // the others are down, which is reported above
			v.Problems = append(v.Problems, infoProblem(upgradeAwaited, "%s %v", w.What, e))
		}
	}
	slices.SortStableFunc(v.Problems, func(a, b cluster.ViewProblem) int { return cmp.Compare(a.Rank(), b.Rank()) })
	replaceNodeIDs(&v, names.Replacer())
	return v
}

// replaceNodeIDs replaces node ids in the texts of the view with the names that people use.
func replaceNodeIDs(v *cluster.View, names *strings.Replacer) {
	for i := range v.Problems {
		v.Problems[i].What = names.Replace(v.Problems[i].What)
		v.Problems[i].First = names.Replace(v.Problems[i].First)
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

// viewVolume converts vol into the form that operators see: its entry, and each holder with its
// report.
func viewVolume(vol placement.Volume) cluster.ViewVolume {
	out := cluster.ViewVolume{Entry: *vol.Entry}
	for i, hs := range [][]volume.Holder{vol.Entry.InSync, vol.Entry.Joining} {
		for _, h := range hs {
			c := cluster.ViewCopy{Node: h.Node, InSync: i == 0, Bad: vol.WhyBad(h)}
			for _, r := range vol.Copies {
				if r.Node == h.Node && (c.Report == nil || r.Report.Copy == h.Copy) {
					c.Report = r.Report
				}
			}
			out.Copies = append(out.Copies, c)
		}
	}
	return out
}

// volumeProblem returns the most severe problem of one volume; shown is that volume in the
// view.
func volumeProblem(vol placement.Volume, shown cluster.ViewVolume) (cluster.ViewProblem, bool) {
	e := vol.Entry
	n, of := shown.Available()
	copies := fmt.Sprintf("%d of %s available%s", n, volume.Count(of, "copy"), describeUnavailable(shown))
	n += shown.Count(cluster.CopyUnheard) // not missed yet
	switch {
	case e.Unsure, e.Fork != nil && n > 0: // one line is for all of them
		return cluster.ViewProblem{}, false
	case e.State == volume.StateNew && e.Adopted():
		return adoptionProblem(vol)
	case e.State == volume.StateNew:
		return cluster.ViewProblem{}, false
	case n == 0:
		return errorProblem(volumeUnreadable, "volume %d: %s; waiting for a copy that is in sync; weedd explain %[1]d has the details", e.Volume, copies), true
	case slices.ContainsFunc(shown.Copies, func(c cluster.ViewCopy) bool { return c.Node == e.Primary && c.State == cluster.CopyAway }):
		return errorProblem(primaryDown, "volume %d: %s; node %s is its primary", e.Volume, copies, e.Primary), true
	case n < e.MinCopies():
		return errorProblem(volumeUnwritable, "volume %d: %s; writing needs %d", e.Volume, copies, e.MinCopies()), true
	case shown.Degraded():
		return warnProblem(volumeDegraded, "volume %d: %s", e.Volume, copies), true
	case e.State == volume.StateReadOnly && e.Restoring == nil: // with all its copies, so it waits only for an operator
		return withCommand(infoProblem(volumeReadOnly, "volume %d is read-only", e.Volume), "", "weedd readonly --undo", e.Volume.String()), true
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

// damagedRecordProblems reports files that a copy has lost: scrubbing found them damaged, and no
// other copy could supply good bytes. e is the entry that lists the copy; nil for a stray.
func (a *adviser) damagedRecordProblems(node volume.NodeID, r *volume.CopyReport, e *volume.Entry) []cluster.ViewProblem {
	if r == nil || r.Damaged == 0 || r.Unrepairable { // see rewriteProblems
		return nil
	}
	records := "1 record"
	if r.Damaged > 1 {
		records = fmt.Sprintf("%d records", r.Damaged)
	}
	p := errorProblem(recordsDamaged, "volume %d: %s of the copy on node %s could not be repaired", r.Volume, records, node)
	if e != nil {
		for _, h := range slices.Concat(e.InSync, e.Joining) {
			if n, ok := a.expectedBack(h.Node); ok { // its copy may have good bytes
				return []cluster.ViewProblem{a.adviseOnDownServer(p, n)}
			}
		}
		if at, ok := placement.FindMissingDir(a.observed); ok && (len(e.InSync) < e.Copies() || e.Coding != nil) {
			p.What = fmt.Sprintf("%s; %s of node %s may have good bytes, and cannot be used", p.What, at.Dir, at.Node)
			return []cluster.ViewProblem{a.adviseOnAwaited(p, at)}
		}
	}
	if ids := strings.Fields(r.BadFiles); len(ids) > 0 && e != nil {
		p.What += "; no copy has good bytes of " + r.BadFiles
		return []cluster.ViewProblem{adviseOnLostFiles(p, e, ids)}
	}
	p.What += "; /admin/scrub on that node has the details"
	p = withFirstStep(p, "delete the files that it names, or upload them again")
	return []cluster.ViewProblem{withCommand(p, a.address(node), "weedd volume check --server", a.address(node), "--volume", r.Volume.String())}
}

// nodeProblems reports volume servers and their disks.
func (a *adviser) nodeProblems(names cluster.Names) (out []cluster.ViewProblem) {
	for _, n := range a.view.Nodes {
		name := names.Of(n.ID)
		drain, draining := a.coveringDrain(n.ID, "")
		if !n.Alive && draining && drain.Work.Copies == 0 {
			out = append(out, infoProblem(nodeDrained, "volume server %s is down and drained", name))
			continue
		}
		if n.ReplacedBy != "" {
			out = append(out, errorProblem(nodeReplaced, "volume server %s was replaced by a new one at its address; its copies are rebuilt from the others", name))
			continue
		}
		if !n.Alive {
			p := errorProblem(nodeDown, "volume server %s %s", name, a.describeDown(n.URL, n.Stopped))
			if a.absent[n.ID] && !draining && !a.wrongKey.has(n.URL) {
				p = withGiveUpHint(p, "weedd drain", a.address(n.ID))
			}
			out = append(out, a.adviseOnDownServer(p, n))
			continue
		}
		switch {
		case n.Unheard():
			out = append(out, warnProblem(nodeUnheard, "volume server %s has not reported to this leader yet: its volumes are unknown", name))
		case !n.Ready:
			out = append(out, withFirstStep(warnProblem(nodeNotReady, "volume server %s is not ready", name), "unless it is starting or stopping, remove the cause that weedd doctor shows on its host"))
		}
		for _, d := range n.Disks {
			if d.Trouble() != "" {
				out = append(out, a.diskProblem(n.ID, name, d))
			}
		}
		out = append(out, asideProblems(n, name)...)
	}
	return out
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

// asideProblems reports what is set aside on a node. Files that were moved there are kept
// for an operator to look at, and may exist nowhere else. They share one line, and those
// known to exist nowhere else share another.
func asideProblems(n cluster.ViewNode, name string) (out []cluster.ViewProblem) {
	movedCount, uniqueCount := 0, 0
	var last, unique volume.SetAside
	for _, a := range n.Aside {
		if a.Only > 0 {
			uniqueCount, unique = uniqueCount+1, a
			continue
		}
		if a.Moved {
			movedCount, last = movedCount+1, a
			continue
		}
		if a.Bare {
			out = append(out, withFirstStep(warnProblem(indexLeftOver, "volume server %s: %s is not used: %s", name, a.Path, a.Reason),
				"if its shards are on a disk that weedd was not given, add that disk; otherwise move it, its .ecj and its .vif out of that directory; then restart weedd there"))
			continue
		}
		out = append(out, withFirstStep(errorProblem(filesUnusable, "volume server %s: %s is set aside: %s", name, a.Path, a.Reason),
			"remove the cause, or move the volume's files out of that directory; then restart weedd there"))
	}
	if uniqueCount > 0 {
		out = append(out, withFirstStep(warnProblem(asideUnique, "volume server %s: %d of the folders set aside have files that exist nowhere else; one is %s: %s", name, uniqueCount, unique.Path, unique.Reason), asideAdvice))
	}
	switch {
	case movedCount == 1:
		out = append(out, withFirstStep(warnProblem(asideKept, "volume server %s: %s is set aside: %s", name, last.Path, last.Reason), asideAdvice))
	case movedCount > 1:
		out = append(out, withFirstStep(warnProblem(asideKept, "volume server %s: %d folders are set aside and not served; one is %s: %s", name, movedCount, last.Path, last.Reason), asideAdvice))
	}
	return out
}

// masterProblems reports masters that are down, or too old for the commands that were used.
// early means that the leader is new, so that gossip may not have met them yet.
func (a *adviser) masterProblems(usedVersion uint8, early bool) (out []cluster.ViewProblem) {
	for _, m := range a.view.Masters {
		name := cmp.Or(m.Address, string(m.ID))
		switch {
		case m.ID == "" && early:
			out = append(out, warnProblem(masterUnseen, "master %s has not been seen by this leader yet", name))
		case !m.Alive:
			p := errorProblem(masterDown, "master %s %s", name, a.describeDown(m.Address, m.Stopped))
			if a.absent[m.ID] && !a.wrongKey.has(m.Address) {
				p = withGiveUpHint(p, "weedd master remove", name)
			}
			out = append(out, a.adviseOnDownHost(p, m.Address))
		case m.Version < usedVersion && m.Version > 0:
			out = append(out, errorProblem(masterOld, "master %s cannot follow: it has protocol version %d, but the masters already use version %d; upgrade it", name, m.Version, usedVersion))
		}
	}
	return out
}
