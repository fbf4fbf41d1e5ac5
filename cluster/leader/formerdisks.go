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
	if v.AwaitsReports() {  // what the store lacks is not known yet
		v.Disks.Former = nil
		replaceGivingUp(others, "wait: it is not known yet whether a disk that was replaced or removed has this data")
		return nil
	}
	a.adviseOnCopiesOfShards(others)
	v.Disks.Former = a.neededCopies(v.Disks.Former)
	isOutdated := func(c cluster.FormerCopy) bool { return c.Outdated }
	if len(v.Disks.Faulty()) > 0 && slices.ContainsFunc(v.Disks.Former, isOutdated) {
		// Rescuing an outdated copy is final, and a faulty disk may have a newer one.
		v.Disks.Former = slices.DeleteFunc(v.Disks.Former, isOutdated)
		replaceGivingUp(others,
			"first bring back or replace each faulty disk; an outdated copy on a former disk is offered after that")
	}
	for _, d := range v.Disks.Disks {
		neededHere := countWhere(v.Disks.Former, func(c cluster.FormerCopy) bool { return c.Path == d.Path })
		if neededHere > 0 {
			p := errorProblem(diskNeeded,
				"%s was replaced or removed, but has data of %s that no disk of the store has",
				d.Path, volume.Count(neededHere, "volume"))
			p = withCommand(p, remoteDiskHost(v), "weedd disk rescue", d.Path)
			problems = append(problems, p.WithRemedy(cluster.Remedy{Kind: cluster.RescueDisk, Paths: []string{d.Path}}))
			replaceGivingUp(others, "first rescue the data on "+d.Path)
		}
	}
	return problems
}

// adviseOnCopiesOfShards puts a step before the advice to give up data, for each former disk that has a whole copy of
// a volume whose shards are too few. The step is to keep the disk and export its files, since no rescue can use them.
func (a *adviser) adviseOnCopiesOfShards(problems []cluster.ViewProblem) {
	advisedDisks := map[string]bool{}
	for _, c := range a.view.Disks.Former {
		vol := findVolume(a.observed, c.Volume)
		isWholeCopyOfShards := vol != nil && vol.Entry.Coding != nil && c.Shards.Data <= 0
		if !isWholeCopyOfShards || advisedDisks[c.Path] || !a.alive.show(vol).IsUnreadable() {
			continue
		}
		advisedDisks[c.Path] = true
		precedeGivingUp(problems, fmt.Sprintf(
			"keep %s: it has files from before their volumes went into shards; no rescue takes those files, but %s",
			c.Path, howToExport(cluster.HostDisk{Path: c.Path})))
	}
}

// precedeGivingUp puts a step before all advice to forget a volume, or to go on with a copy that lacks data.
func precedeGivingUp(problems []cluster.ViewProblem, step string) {
	for i, p := range problems {
		if givesUpCopies(p) {
			problems[i] = withStepBefore(p, step)
		}
	}
}

// replaceGivingUp puts a step in the place of all advice to forget a volume, or to go on with a copy that lacks data.
func replaceGivingUp(problems []cluster.ViewProblem, step string) {
	for i, p := range problems {
		if givesUpCopies(p) {
			problems[i] = withOnlyStep(p, "%s", step)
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
	steps := []string{
		"bring back or replace each faulty disk, and wait until the other volumes are rebuilt",
		fmt.Sprintf("%s may have this data, since it is the original or a clone of %s; unless you have tried it, "+
			"stop weedd, unmount %s, start weedd, and see the status again", d.Path, d.Duplicates, d.Duplicates),
	}
	for i, p := range problems {
		if givesUpCopies(p) || isOfType(p, objectsLost) {
			problems[i] = withStepBefore(p, strings.Join(steps, cluster.Then))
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
		if vol == nil || vol.Entry.Spec.Collection != c.Collection || vol.Entry.Restoring != nil {
			continue
		}
		isServedInSync := a.isServedInSync(vol)
		c.Outdated = !isServedInSync && !a.isInSync(reportOf(c))
		_, mayRegainInSync := a.firstExpectedBack(vol.Entry.InSync)
		hasBetter := mayRegainInSync || (c.Shards.Data == 0 && hasWholeCopy(needed, c.Volume))
		if c.Outdated && hasBetter {
			continue
		}
		rivals := a.rivalsOfFormer(c, vol.Entry, isServedInSync, present[c.Volume])
		if addsData(c, vol.Entry, isServedInSync, rivals) {
			take(c)
		}
	}
	return needed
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
	if isServedInSync || c.Outdated || e.Coding != nil {
		return present
	}
	mayLackWrites := func(r *volume.CopyReport) bool { return !a.isInSync(r) && r.Epoch <= e.Epoch }
	return slices.DeleteFunc(slices.Clone(present), mayLackWrites)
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

// addsData reports whether the former copy c has something that the present copies of its volume e lack. isServedInSync
// says that one of them is in sync.
func addsData(c cluster.FormerCopy, e *volume.Entry, isServedInSync bool, present []*volume.CopyReport) bool {
	encoding := currentEncoding(c, e)
	var presentShards uint32
	for _, r := range present {
		if !isServedInSync && isHalfRescued(c, e, r) { // an interrupted rescue must be repeated
			continue
		}
		if r.Copy == c.Copy || isWholeAndAsNew(r, c) {
			return false
		}
		if r.Shards.End == encoding.End { // encodings are told apart by the length of the prefix that they cover
			presentShards |= r.Shards.Here
		}
	}
	areShardsEnough := encoding.Data > 0 && bits.OnesCount32(presentShards) >= encoding.Data
	if areShardsEnough {
		return false
	}
	if isWhole := c.Shards.Data == 0; isWhole {
		return !isServedInSync
	}
	mayBeInShards := e.Coding != nil || e.Unsure
	hasCurrentShards := mayBeInShards && c.Generation >= e.Generation && c.Shards.End == encoding.End
	return hasCurrentShards && c.Shards.Here&^presentShards != 0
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
// put it into use.
func isHalfRescued(c cluster.FormerCopy, e *volume.Entry, r *volume.CopyReport) bool {
	isThisWholeCopy := r.Copy == c.Copy && r.State == volume.CopyHealthy && c.Shards.Data == 0
	recoveryWillUseIt := e.Unsure && !c.Outdated
	return isThisWholeCopy && !recoveryWillUseIt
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
