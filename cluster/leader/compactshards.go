package leader

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// Problems of damaged shards.
const (
	shardsDamaged problemType = "shards-damaged"
	filesLost     problemType = "files-lost"
)

// rewriteDamagedAfter is how long shards must stay damaged, with nothing to wait for, before the
// volume is rewritten. A node that has just come back may have what repairs them in place.
const rewriteDamagedAfter = 5 * time.Second

// checkRewriteSupported returns nil if all masters know the decision that ends a rewrite.
func (t *term) checkRewriteSupported() error {
	return t.opt.Log.Allows(versionOfChange(catalog.Change{Rewrite: true}))
}

// orderRewritesLocked orders the rewrites that are due or requested, and adds them to load. A rewrite compacts a volume
// straight from its shards into ordinary copies. It returns the changes of primaries that must come first, and how many
// of the requested volumes had not been tried before this call.
func (t *term) orderRewritesLocked(
	view placement.View, code placement.CodeSettings, now time.Time, load *compactionLoad,
) (steps []placement.Step, untried int) {
	c := &t.compactions
	rewrites := t.possibleRewritesLocked(view, code)
	c.noteDamageLocked(rewrites, now)
	for _, r := range rewrites {
		isRequested := c.manual.stillWants(r)
		if isRequested {
			untried++
		}
		isWanted := isRequested || c.isRewriteDueLocked(r, now)
		lacksRoomYet := r.AwaitsShards || r.RunsAlone && load.running > 0
		if !isWanted || c.runs[r.Volume.Entry.Volume].isUnderWay() || lacksRoomYet {
			continue
		}
		if r.PrimaryStep != nil { // the primary must be one of the copies that get the new files
			steps = append(steps, *r.PrimaryStep)
			continue
		}
		if ordered := c.tryOrderRewrite(r, now, load); ordered && isRequested {
			c.manual.tried[r.Volume.Entry.Volume] = true
		}
	}
	return steps, untried
}

// possibleRewritesLocked lists the rewrites that could begin now.
func (t *term) possibleRewritesLocked(view placement.View, code placement.CodeSettings) []placement.Rewrite {
	if t.checkRewriteSupported() != nil {
		return nil
	}
	requestedShare := math.Inf(1) // without a request, no share of garbage is enough
	if manual := t.compactions.manual; manual != nil {
		requestedShare = manual.request.Share
	}
	waits := func(r placement.Rewrite) bool { return r.Waits != "" }
	return slices.DeleteFunc(placement.PlanRewrites(view, t.opt.Placement, code, requestedShare), waits)
}

// noteDamageLocked remembers since when the shards of these rewrites are damaged, and forgets all other volumes.
func (c *compactions) noteDamageLocked(rewrites []placement.Rewrite, now time.Time) {
	damagedSince := map[volume.ID]time.Time{}
	for _, r := range rewrites {
		if id := r.Volume.Entry.Volume; r.Damaged {
			damagedSince[id] = cmp.Or(c.damagedSince[id], now)
		}
	}
	c.damagedSince = damagedSince
}

// isRewriteDueLocked reports whether the rewrite r is to begin without an operator's request.
func (c *compactions) isRewriteDueLocked(r placement.Rewrite, now time.Time) bool {
	id := r.Volume.Entry.Volume
	isLongDamaged := r.Damaged && now.Sub(c.damagedSince[id]) >= rewriteDamagedAfter
	// NeedsSpace means that the volume must leave its shards, and may lack the space to decode them first.
	makesSpace := r.NeedsSpace && !r.MayNotFit // attempts in vain would keep the volumes that fit from their turn
	return (isLongDamaged || makesSpace || r.HasGarbage) && !c.runs[id].rewriteInBackoff(r, now)
}

// tryOrderRewrite orders r, unless the load forbids it.
func (c *compactions) tryOrderRewrite(r placement.Rewrite, now time.Time, load *compactionLoad) (ordered bool) {
	const skipCooldown = true // rewrites have a backoff of their own
	if !c.tryOrder(r.Volume, r.Order.Copies, now, skipCooldown, load) {
		return false
	}
	run := c.runs[r.Volume.Entry.Volume] // tryOrder has recorded a plain compaction
	run.order.Rewrite, run.mayNotFit = &r.Order, r.MayNotFit
	return true
}

// rewriteInBackoff reports whether it is too soon to repeat a rewrite that has failed. A rewrite that lacked space may
// be repeated as soon as it fits. c may be nil.
func (c *compaction) rewriteInBackoff(r placement.Rewrite, now time.Time) bool {
	if !c.hasFailed() {
		return false
	}
	gotSpace := c.mayNotFit && !r.MayNotFit
	return c.inCooldown(&r.Volume, now) && !gotSpace
}

// stillWants reports whether the operator's request covers the rewrite r, and has not tried it yet. m may be nil.
func (m *manualCompaction) stillWants(r placement.Rewrite) bool {
	e := r.Volume.Entry
	if m == nil || m.tried[e.Volume] || !m.request.Names(e) {
		return false
	}
	if m.lacksRoom && r.MayNotFit {
		return false
	}
	return r.Damaged || r.Volume.GarbageShare() >= m.request.Share
}

// rewriteProblems reports volumes with damaged shards, and the files that such damage has cost. Lost blobs of S3
// are left to the leader of S3's metadata, which knows whether they matter.
func (t *term) rewriteProblems(view placement.View, adv *adviser) (out []cluster.ViewProblem) {
	noThreshold, noRequest := placement.CodeSettings{}, math.Inf(1) // so that garbage is no reason for a rewrite
	for _, r := range placement.PlanRewrites(view, t.opt.Placement, noThreshold, noRequest) {
		if r.Damaged {
			out = append(out, adv.damagedShardsProblem(r, t.checkRewriteSupported()))
		}
	}
	for _, vol := range view.Volumes {
		if r := primaryReport(vol); r != nil && r.Lost > 0 && !adv.isLeftToMetadata(vol.Entry) {
			out = append(out, withDownServers(adv.view, returnEndsLoss, adv.lostFilesProblem(r, vol.Entry))...)
		}
	}
	return out
}

func primaryReport(vol placement.Volume) *volume.CopyReport {
	primary, _, _ := vol.Entry.Holder(vol.Entry.Primary)
	isPrimary := func(c placement.Copy) bool { return c.Node == primary.Node && c.Report.Copy == primary.Copy }
	i := slices.IndexFunc(vol.Copies, isPrimary)
	if i < 0 {
		return nil
	}
	return vol.Copies[i].Report
}

// damagedShardsProblem says how far the rewrite of a volume with damaged shards is. refused is the
// error of checkRewriteSupported.
func (a *adviser) damagedShardsProblem(r placement.Rewrite, refused error) cluster.ViewProblem {
	p := errorProblem(shardsDamaged, "volume %d: its shards are damaged, and too few others are left to repair them; "+
		"its readable files are to be written into ordinary copies", r.Volume.Entry.Volume)
	switch primary := primaryReport(r.Volume); {
	case refused != nil:
		p.What += fmt.Sprintf(", which %v", refused)
		return withFirstStep(p, "upgrade all masters")
	case r.Awaited.Node != "": // a node or a disk that is down may still save files
		p.What += ", but " + r.Waits + "; until then another failure may cost the whole volume"
		return a.adviseOnAwaited(p, r.Awaited)
	case r.Waits != "":
		p.What += ", but " + r.Waits
		return withFirstStep(p, "start the nodes of the volume that are down, and make it writable if it is read-only")
	case primary != nil && !primary.Compacting && primary.Compaction != "": // its last attempt has failed
		p.What += "; the last attempt was " + primary.Compaction
		return withFirstStep(p, "remove the cause of that failure; the leader tries again by itself")
	}
	return withFirstStep(p, "wait until that is done")
}

// adviseOnAwaited advises to bring back a node or a disk that may save damaged files, or to declare
// it lost.
func (a *adviser) adviseOnAwaited(p cluster.ViewProblem, at placement.Location) cluster.ViewProblem {
	if at.Dir != "" {
		return withFirstStep(p, "mount that disk again; only if it is permanently lost, run weedd drain %s %s",
			volume.ShellQuote(a.address(at.Node)), volume.ShellQuote(at.Dir))
	}
	if n, ok := a.expectedBack(at.Node); ok {
		return a.adviseOnDownServer(withGiveUpHint(p, "weedd drain", a.address(at.Node)), n)
	}
	p = withFirstStep(p, "start that node, and nothing else is needed; "+
		"otherwise make sure that it is permanently lost: "+
		"the command gives up the files that only its shards can save")
	return withCommand(p, "", "weedd repair")
}

const (
	reuploadAdvice = "upload the files of which you have a backup again under their ids, " +
		"and leave those out of the command"
	exportAdvice = "get the files from that directory with weedd volume export, or from a backup; " +
		"upload them again under their ids, " +
		"and leave those out of the command"
)

// adviseOnLostFiles adds to p what to do about the files ids of the volume e, of which no good bytes are left. Only S3
// may delete its blobs (rule N7), so for those the advice is about their objects.
func (a *adviser) adviseOnLostFiles(p cluster.ViewProblem, e *volume.Entry, ids []string) cluster.ViewProblem {
	if a.isOfEarlierStore(e) {
		p.Severity = cluster.SeverityInfo
		return withFirstStep(p,
			"no present object uses that data, so nothing is needed; this ends when collection %s is deleted",
			e.Spec.Collection)
	}
	if volume.IsReserved(e.Spec.Collection) {
		p = withFirstStep(p,
			"upload the objects that the command lists again, or delete them; this problem ends when their old data "+
				"is deleted, which takes s3.garbage_after, "+
				"or up to two days for data that belongs to no object")
		return withCommand(p, "", "weedd s3 check")
	}
	for _, n := range a.view.Nodes { // files of the volume that a node has set aside may still have the lost ones
		for _, aside := range n.Aside {
			if aside.Volume == e.Volume && aside.Moved {
				p.What += fmt.Sprintf("; %s is set aside on volume server %s, and may have them", aside.Path, n.URL)
				return withCommand(withFirstStep(p, exportAdvice), "", "weedd rm", ids...)
			}
		}
	}
	return withCommand(withFirstStep(p, reuploadAdvice), "", "weedd rm", ids...)
}

// lostFilesProblem reports the files that damaged shards have cost a volume. The report r counts all of them, but may
// name only the first few.
func (a *adviser) lostFilesProblem(r *volume.CopyReport, e *volume.Entry) cluster.ViewProblem {
	ids := strings.Fields(r.LostFiles)
	p := errorProblem(filesLost, "volume %d: %d of its files were lost to damaged shards: %s",
		r.Volume, r.Lost, strings.Join(ids, " "))
	unnamedFiles := r.Lost - len(ids)
	if unnamedFiles > 0 {
		p.What += fmt.Sprintf(", and %d more that are named once these are deleted", unnamedFiles)
	}
	p = a.adviseOnLostFiles(p, e, ids)
	if unnamedFiles > 0 {
		p = p.WithFirst(p.First + "; repeat both with the files that are named next")
	}
	return p
}
