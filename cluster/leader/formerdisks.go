package leader

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/volume"
)

// This file finds the data that only disks have which were replaced or removed. weedd disk rescue takes what it names.

// adviseOnFormerDisks leaves only the needed copies in the view, and returns a problem for each disk with some. While
// one may be needed, it takes all advice to give data up out of others.
func (a *adviser) adviseOnFormerDisks(others []cluster.ViewProblem) (problems []cluster.ViewProblem) {
	v := a.view
	if len(v.Disks.Former) == 0 {
		return nil
	}
	v.Disks = new(*v.Disks) // other views may share it
	if v.AwaitsReports() {
		v.Disks.Former = nil
		replaceGivingUp(others, "wait: it is not known yet whether a disk that was replaced or removed has this data")
		return nil
	}
	a.adviseOnCopiesOfShards(others)
	v.Disks.Former = a.neededCopies(v.Disks.Former)
	isOutdated := func(c cluster.FormerCopy) bool { return c.Outdated }
	if len(v.Disks.Faulty()) > 0 && slices.ContainsFunc(v.Disks.Former, isOutdated) { // taking it is final, and a faulty disk may have a newer one
		v.Disks.Former = slices.DeleteFunc(v.Disks.Former, isOutdated)
		replaceGivingUp(others, "first bring back or replace each faulty disk; an outdated copy on a former disk is offered after that")
	}
	for _, d := range v.Disks.Disks {
		own := slices.DeleteFunc(slices.Clone(v.Disks.Former), func(c cluster.FormerCopy) bool { return c.Path != d.Path })
		if len(own) > 0 {
			p := errorProblem(diskNeeded, "%s was replaced or removed, but has data of %s that no disk of the store has", d.Path, volume.Count(len(own), "volume"))
			problems = append(problems, withCommand(p, remoteDiskHost(v), "weedd disk rescue", d.Path))
			replaceGivingUp(others, "first rescue the data on "+d.Path)
		}
	}
	return problems
}

// adviseOnCopiesOfShards names the disks with a whole copy of a volume that has too few shards. No rescue can put that into use.
func (a *adviser) adviseOnCopiesOfShards(problems []cluster.ViewProblem) {
	isNamed := map[string]bool{}
	for _, c := range a.view.Disks.Former {
		vol := findVolume(a.observed, c.Volume)
		if vol == nil || vol.Entry.Coding == nil || c.Shards.Data > 0 || isNamed[c.Path] || !a.alive.show(vol).IsUnreadable() {
			continue
		}
		isNamed[c.Path] = true
		precedeGivingUp(problems, fmt.Sprintf("keep %s: it has files from before their volumes went into shards; no rescue takes those files, but %s",
			c.Path, howToExport(cluster.HostDisk{Path: c.Path})))
	}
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

func givesUpCopies(p cluster.ViewProblem) bool {
	advice := p.First + p.Command
	return strings.Contains(advice, "weedd forget") || strings.Contains(advice, "weedd promote")
}

// adviseOnDuplicate puts a step before all advice to give data up, since a disk and its clone may each have writes that the other
// lacks. The one in use may go only once its writes have a second copy.
func adviseOnDuplicate(problems []cluster.ViewProblem, d cluster.HostDisk) {
	steps := []string{
		"bring back or replace each faulty disk, and wait until the other volumes are rebuilt",
		fmt.Sprintf("%s may have this data, since it is the original or a clone of %s; unless you have tried it, "+
			"stop weedd, unmount %s, start weedd, and see the status again", d.Path, d.Duplicates, d.Duplicates),
	}
	for i, p := range problems {
		if givesUpCopies(p) || problemType(p.Type) == objectsLost {
			problems[i].First = strings.TrimSuffix(strings.Join(append(steps, p.First), cluster.Then), cluster.Then)
		}
	}
}

// neededCopies returns those of the copies that a volume needs to be read again. Of several that would do, it takes
// one that is in sync, or else the newest.
func (a *adviser) neededCopies(former []cluster.FormerCopy) (needed []cluster.FormerCopy) {
	present := a.presentCopies()
	isInSync := func(r *volume.CopyReport) bool {
		vol := findVolume(a.observed, r.Volume)
		return vol != nil && slices.ContainsFunc(vol.Entry.InSync, func(h volume.Holder) bool { return h.Copy == r.Copy })
	}
	bestFirst := func(x, y cluster.FormerCopy) int {
		switch xInSync, yInSync := isInSync(reportOf(x)), isInSync(reportOf(y)); {
		case xInSync == yInSync:
			return compareCopies(reportOf(y), reportOf(x))
		case xInSync:
			return -1
		}
		return 1
	}
	for _, c := range slices.SortedStableFunc(slices.Values(former), bestFirst) {
		vol := findVolume(a.observed, c.Volume)
		_, exists := a.catalog.Volume(c.Volume)
		c.Unknown = !exists && !a.catalog.Deleted(c.Volume)
		if c.Unknown && addsData(c, &volume.Entry{Unsure: true}, false, present[c.Volume]) { // as after a recovery, any copy counts
			needed, present[c.Volume] = append(needed, c), append(present[c.Volume], reportOf(c))
		}
		if vol == nil || vol.Entry.Spec.Collection != c.Collection || vol.Entry.Restoring != nil {
			continue
		}
		e := vol.Entry
		available, _ := a.alive.show(vol).Available()
		isLed := available > 0 && !e.Unsure
		c.Outdated = !isLed && !isInSync(reportOf(c))
		mayReturn := slices.ContainsFunc(e.InSync, func(h volume.Holder) bool { _, ok := a.expectedBack(h.Node); return ok })
		hasBetter := mayReturn || c.Shards.Data == 0 && slices.ContainsFunc(needed, func(n cluster.FormerCopy) bool { return n.Volume == c.Volume && n.Shards.Data == 0 })
		rivals := present[c.Volume]
		if !isLed && !c.Outdated && e.Coding == nil { // another copy may be as long, but nobody knows that it has the same writes
			rivals = slices.DeleteFunc(slices.Clone(rivals), func(r *volume.CopyReport) bool { return !isInSync(r) && r.Epoch <= e.Epoch })
		}
		if addsData(c, e, isLed, rivals) && !(c.Outdated && hasBetter) {
			needed, present[c.Volume] = append(needed, c), append(present[c.Volume], reportOf(c))
		}
	}
	return needed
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

// addsData reports whether c has something that the present copies of its volume lack. isLed says that one of them is in sync.
func addsData(c cluster.FormerCopy, e *volume.Entry, isLed bool, present []*volume.CopyReport) bool {
	encoding := c.Shards
	if e.Coding != nil && !e.Unsure {
		encoding = volume.Shards{Data: e.Coding.Data, End: e.Coding.End}
	}
	var shards uint32
	for _, r := range present {
		if r.Copy == c.Copy && r.State == volume.CopyHealthy && c.Shards.Data == 0 && !isLed && (!e.Unsure || c.Outdated) {
			continue // an interrupted rescue has brought it, and has yet to put it into use
		}
		isWhole := r.Shards.Data == 0 || r.Whole > 0
		if r.Copy == c.Copy || isWhole && compareCopies(r, reportOf(c)) >= 0 {
			return false
		}
		if r.Shards.End == encoding.End {
			shards |= r.Shards.Here
		}
	}
	switch {
	case encoding.Data > 0 && bits.OnesCount32(shards) >= encoding.Data:
		return false
	case c.Shards.Data == 0:
		return !isLed
	}
	return (e.Coding != nil || e.Unsure) && c.Generation >= e.Generation && c.Shards.End == encoding.End && c.Shards.Here&^shards != 0
}

func reportOf(c cluster.FormerCopy) *volume.CopyReport {
	return &volume.CopyReport{Volume: c.Volume, Copy: c.Copy, Generation: c.Generation, Size: c.Size, Shards: c.Shards}
}

// compareCopies is positive if x has later writes than y.
func compareCopies(x, y *volume.CopyReport) int {
	return cmp.Or(cmp.Compare(x.Generation, y.Generation), cmp.Compare(x.Size, y.Size))
}
