package leader

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// This file finds the data that only disks have which were replaced or removed. weedd disk rescue takes what it names.

// adviseOnFormerDisks returns a problem for each replaced or removed disk that has copies which the store needs. It
// also changes two things in place. In others, the remaining problems of the store, it replaces the advice to give up
// data while such a disk may be needed. In the view's Disks.Former it keeps only the needed copies.
func (a *adviser) adviseOnFormerDisks(others []cluster.ViewProblem) (problems []cluster.ViewProblem) {
	v := a.view
	if len(v.Disks.Former) == 0 {
		return nil
	}
	v.Disks = new(*v.Disks) // other views may share it
	// What the store lacks is not known until its nodes have reported.
	if v.AwaitsReports() {
		v.Disks.Former = nil
		replaceGivingUp(others, "wait: it is not known yet whether a disk that was replaced or removed has this data")
		return nil
	}
	a.adviseOnCopiesOfShards(others)
	v.Disks.Former = a.neededCopies(v.Disks.Former)
	withholdOutdatedCopies(v.Disks, others)
	for _, d := range v.Disks.Disks {
		neededHere := countWhere(v.Disks.Former, func(c cluster.FormerCopy) bool { return c.Path == d.Path })
		if neededHere == 0 {
			continue
		}
		p := errorProblem(diskNeeded,
			"%s was replaced or removed, but has data of %s that no disk of the store has",
			d.Path, volume.Count(neededHere, "volume"))
		problems = append(problems, withCommand(p, remoteDiskHost(v), "weedd disk rescue", d.Path))
		replaceGivingUp(others, "first rescue the data on "+d.Path)
	}
	return problems
}

// withholdOutdatedCopies takes the outdated copies out of disks.Former while a disk is faulty, and says so in the
// advice of problems. Rescuing an outdated copy is final, and the faulty disk may have a newer one.
func withholdOutdatedCopies(disks *cluster.HostDisks, problems []cluster.ViewProblem) {
	isOutdated := func(c cluster.FormerCopy) bool { return c.Outdated }
	if len(disks.Faulty()) > 0 && slices.ContainsFunc(disks.Former, isOutdated) {
		disks.Former = slices.DeleteFunc(disks.Former, isOutdated)
		replaceGivingUp(problems,
			"first bring back or replace each faulty disk; an outdated copy on a former disk is offered after that")
	}
}

// adviseOnCopiesOfShards puts a step before the advice to give up data, for each former disk that has a whole copy of
// a volume whose shards are too few. The step is to keep the disk and export its files, since no rescue can use them.
func (a *adviser) adviseOnCopiesOfShards(problems []cluster.ViewProblem) {
	advisedDisks := map[string]bool{}
	for _, c := range a.view.Disks.Former {
		isWhole := c.Shards.Data <= 0
		if isWhole && !advisedDisks[c.Path] && a.isUnreadableInShards(c.Volume) {
			advisedDisks[c.Path] = true
			precedeGivingUp(problems, fmt.Sprintf(
				"keep %s: it has files from before their volumes went into shards; no rescue takes those files, but %s",
				c.Path, howToExport(cluster.HostDisk{Path: c.Path})))
		}
	}
}

func (a *adviser) isUnreadableInShards(id volume.ID) bool {
	vol := findVolume(a.observed, id)
	isInShards := vol != nil && vol.Entry.Coding != nil
	return isInShards && a.alive.show(vol).IsUnreadable()
}

// precedeGivingUp puts a step before all advice to forget a volume, or to go on with a copy that lacks data.
func precedeGivingUp(problems []cluster.ViewProblem, step string) {
	for i, p := range problems {
		if givesUpCopies(p) {
			problems[i].First = step + cluster.Then + p.First
		}
	}
}

// replaceGivingUp puts a step in the place of all advice to forget a volume, or to go on with a copy that lacks data.
func replaceGivingUp(problems []cluster.ViewProblem, step string) {
	for i, p := range problems {
		if givesUpCopies(p) {
			problems[i].First, problems[i].Command, problems[i].On = step, "", ""
		}
	}
}

// givesUpCopies reports whether p advises to forget a volume, or to go on with a copy that lacks data.
func givesUpCopies(p cluster.ViewProblem) bool {
	advice := p.First + p.Command
	return strings.Contains(advice, "weedd forget") || strings.Contains(advice, "weedd promote")
}

// adviseOnDuplicate puts two steps before all advice to give up data, because d and the disk that it duplicates may
// each have writes that the other lacks. The first step gives the writes on the disk in use a second copy. The second
// step tries d in its place.
func adviseOnDuplicate(problems []cluster.ViewProblem, d cluster.HostDisk) {
	const rebuild = "bring back or replace each faulty disk, and wait until the other volumes are rebuilt"
	tryOther := fmt.Sprintf(
		"%s may have this data, since it is the original or a clone of %s; unless you have tried it, "+
			"stop weedd, unmount %s, start weedd, and see the status again", d.Path, d.Duplicates, d.Duplicates)
	for i, p := range problems {
		if givesUpCopies(p) || isOfType(p, objectsLost) {
			steps := strings.Join([]string{rebuild, tryOther, p.First}, cluster.Then)
			problems[i].First = strings.TrimSuffix(steps, cluster.Then) // p.First may be empty
		}
	}
}

// neededCopies returns those copies on former (replaced or removed) disks that their volumes need to be read again. Of
// several copies that would do, it takes one that is in sync, or else the newest. It marks a copy as Unknown if the
// catalog has no record of its volume, and as Outdated if it may lack later writes.
func (a *adviser) neededCopies(former []cluster.FormerCopy) (needed []cluster.FormerCopy) {
	present := a.presentCopies()
	take := func(c cluster.FormerCopy) {
		needed = append(needed, c)
		present[c.Volume] = append(present[c.Volume], reportOf(c)) // later copies must add something to this one
	}
	for _, c := range slices.SortedStableFunc(slices.Values(former), a.betterCopyFirst) {
		c.Unknown = a.isUnknown(c.Volume)
		if c.Unknown && addsToUnknownVolume(c, present[c.Volume]) {
			take(c)
		}
		vol := findVolume(a.observed, c.Volume)
		if vol == nil || !canBeRescuedInto(c, vol.Entry) { // an unknown volume ends here, like a deleted one
			continue
		}
		isServedInSync := a.isServedInSync(vol)
		c.Outdated = !isServedInSync && !a.isInSync(reportOf(c))
		if c.Outdated && a.hasBetterSource(c, vol.Entry, needed) {
			continue
		}
		rivals := a.rivalsOfFormer(c, vol.Entry, isServedInSync, present[c.Volume])
		if addsData(c, vol.Entry, isServedInSync, rivals) {
			take(c)
		}
	}
	return needed
}

// canBeRescuedInto reports whether c is of the same collection as the volume e, and no restore is filling e.
func canBeRescuedInto(c cluster.FormerCopy, e *volume.Entry) bool {
	return e.Spec.Collection == c.Collection && e.Restoring == nil
}

// hasBetterSource reports whether the volume e can get its data from a better copy than the outdated c. That is a copy
// in sync on a node that is expected back. If c is whole, it may also be a whole copy that was taken before.
func (a *adviser) hasBetterSource(c cluster.FormerCopy, e *volume.Entry, taken []cluster.FormerCopy) bool {
	if _, mayReturn := a.firstExpectedBack(e.InSync); mayReturn {
		return true
	}
	isWhole := c.Shards.Data == 0
	return isWhole && hasWholeCopy(taken, c.Volume)
}

// betterCopyFirst puts the copies in sync first, and then the newest.
func (a *adviser) betterCopyFirst(x, y cluster.FormerCopy) int {
	switch xInSync, yInSync := a.isInSync(reportOf(x)), a.isInSync(reportOf(y)); {
	case xInSync == yInSync:
		return compareCopies(reportOf(y), reportOf(x))
	case xInSync:
		return -1
	}
	return 1
}

// isInSync reports whether the volume's entry lists the copy r as in sync. The copy's node plays no part.
func (a *adviser) isInSync(r *volume.CopyReport) bool {
	vol := findVolume(a.observed, r.Volume)
	return vol != nil && slices.ContainsFunc(vol.Entry.InSync, func(h volume.Holder) bool { return h.Copy == r.Copy })
}

// isUnknown reports whether the catalog has never had the volume.
func (a *adviser) isUnknown(id volume.ID) bool {
	_, exists := a.catalog.Volume(id)
	return !exists && !a.catalog.Deleted(id)
}

// addsToUnknownVolume reports whether c has something that the present copies lack, for a volume that the catalog does
// not know. Such a volume is judged like an unsure one after a recovery: no copy is known to be in sync.
func addsToUnknownVolume(c cluster.FormerCopy, present []*volume.CopyReport) bool {
	const isServedInSync = false
	return addsData(c, &volume.Entry{Unsure: true}, isServedInSync, present)
}

// isServedInSync reports whether vol has an available copy that is certainly in sync.
func (a *adviser) isServedInSync(vol *placement.Volume) bool {
	available, _ := a.alive.show(vol).Available()
	return available > 0 && !vol.Entry.Unsure
}

func hasWholeCopy(copies []cluster.FormerCopy, id volume.ID) bool {
	return slices.ContainsFunc(copies, func(c cluster.FormerCopy) bool { return c.Volume == id && c.Shards.Data == 0 })
}

// rivalsOfFormer returns those of the present copies that could make the former copy c unnecessary. Usually all could.
// But if c is the last whole copy in sync, the copies that may lack writes do not count, even if they are as long as c.
func (a *adviser) rivalsOfFormer(
	c cluster.FormerCopy, e *volume.Entry, isServedInSync bool, present []*volume.CopyReport,
) []*volume.CopyReport {
	isLastInSync := !isServedInSync && !c.Outdated
	if isLastInSync && e.Coding == nil {
		mayLackWrites := func(r *volume.CopyReport) bool { return !a.isInSync(r) && r.Epoch <= e.Epoch }
		return slices.DeleteFunc(slices.Clone(present), mayLackWrites)
	}
	return present
}

// presentCopies returns the copies on the nodes that are up, whether the entries name them or not.
func (a *adviser) presentCopies() map[volume.ID][]*volume.CopyReport {
	present := map[volume.ID][]*volume.CopyReport{}
	note := func(node volume.NodeID, r *volume.CopyReport) {
		if a.alive[node] && r.State != volume.CopyLost {
			present[r.Volume] = append(present[r.Volume], r)
		}
	}
	for _, vol := range a.observed.Volumes {
		for _, c := range vol.Copies {
			note(c.Node, c.Report)
		}
	}
	for _, s := range a.observed.Strays {
		note(s.Node, s.Report)
	}
	return present
}

// addsData reports whether the former copy c has something that the present copies of its volume e lack. It has not if
// one of them has all of c, or if they have enough shards to read the volume. Otherwise a whole c adds data unless a
// present copy is in sync (isServedInSync), and a c in shards does if it has a usable shard that they lack.
func addsData(c cluster.FormerCopy, e *volume.Entry, isServedInSync bool, present []*volume.CopyReport) bool {
	if !isServedInSync { // an interrupted rescue must be repeated, so the copy that it has brought does not count
		isUnfinished := func(r *volume.CopyReport) bool { return isHalfRescued(c, e, r) }
		present = slices.DeleteFunc(slices.Clone(present), isUnfinished)
	}
	hasAllOfIt := func(r *volume.CopyReport) bool { return r.Copy == c.Copy || isWholeAndAsNew(r, c) }
	if slices.ContainsFunc(present, hasAllOfIt) {
		return false
	}
	encoding := currentEncoding(c, e)
	presentShards := shardsAmong(present, encoding)
	if hasEnoughShards := encoding.Data > 0 && bits.OnesCount32(presentShards) >= encoding.Data; hasEnoughShards {
		return false
	}
	if isWhole := c.Shards.Data == 0; isWhole {
		return !isServedInSync
	}
	hasMissingShard := c.Shards.Here&^presentShards != 0
	return hasMissingShard && hasCurrentShards(c, e, encoding)
}

// shardsAmong returns a bit for each shard of the encoding that one of the copies has.
func shardsAmong(copies []*volume.CopyReport, encoding volume.Shards) (shards uint32) {
	for _, r := range copies {
		if r.Shards.End == encoding.End { // encodings are told apart by the length of the prefix that they cover
			shards |= r.Shards.Here
		}
	}
	return shards
}

// hasCurrentShards reports whether the shards of c belong to encoding, the one that the volume e uses now.
func hasCurrentShards(c cluster.FormerCopy, e *volume.Entry, encoding volume.Shards) bool {
	mayBeInShards := e.Coding != nil || e.Unsure
	missedCompaction := c.Generation < e.Generation
	return mayBeInShards && !missedCompaction && c.Shards.End == encoding.End
}

// currentEncoding returns how the volume e is split into shards. If e is unsure or not in shards, it returns the
// encoding of the former copy c.
func currentEncoding(c cluster.FormerCopy, e *volume.Entry) volume.Shards {
	if e.Coding != nil && !e.Unsure {
		return volume.Shards{Data: e.Coding.Data, End: e.Coding.End}
	}
	return c.Shards
}

// isHalfRescued reports whether an interrupted rescue has brought the whole former copy c to a node, as r, but has not
// put it into use. The caller has found that the volume e has no copy that is certainly in sync.
func isHalfRescued(c cluster.FormerCopy, e *volume.Entry, r *volume.CopyReport) bool {
	hasArrived := r.Copy == c.Copy && r.State == volume.CopyHealthy
	isWhole := c.Shards.Data == 0
	recoveryWillUseIt := e.Unsure && !c.Outdated
	return hasArrived && isWhole && !recoveryWillUseIt
}

// isWholeAndAsNew reports whether the present copy r is whole, and at least as new as the former copy c.
func isWholeAndAsNew(r *volume.CopyReport, c cluster.FormerCopy) bool {
	isWhole := r.Shards.Data == 0 || r.Whole > 0
	return isWhole && compareCopies(r, reportOf(c)) >= 0
}

// reportOf describes a copy on a former disk as a report, so that it can be compared with the copies in use.
func reportOf(c cluster.FormerCopy) *volume.CopyReport {
	return &volume.CopyReport{Volume: c.Volume, Copy: c.Copy, Generation: c.Generation, Size: c.Size, Shards: c.Shards}
}

// compareCopies is positive if x has later writes than y.
func compareCopies(x, y *volume.CopyReport) int {
	return cmp.Or(cmp.Compare(x.Generation, y.Generation), cmp.Compare(x.Size, y.Size))
}
