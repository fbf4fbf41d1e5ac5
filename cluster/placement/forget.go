package placement

import (
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/volume"
)

// Forget reports what is lost with the volumes ids, by rising id. An operator has declared
// every copy of them permanently lost. It refuses, with a reason for each, volumes that do not
// exist, that may have a usable copy on an alive node, or that the masters open or delete by
// themselves. An unfinished restore may always be given up, and its partial copies are deleted. The nodes
// set the files of failed copies aside.
func Forget(v View, ids []volume.ID) (out []cluster.Explanation, err error) {
	p := newPlanner(v, Settings{})
	err = forEachVolume(v, ids, func(vol *Volume) (why string) {
		why = p.whyNotForgettable(vol)
		if why == "" {
			out = append(out, p.explain(vol, new(deletionStep(vol.Entry.Volume, p.describeLoss(vol)))))
		}
		return why
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// whyNotForgettable says why vol may not be forgotten; "" if no node that is up has a usable copy.
func (p *planner) whyNotForgettable(vol *Volume) string {
	e := vol.Entry
	if e.Restoring != nil && !e.Unsure { // it has nothing that its backup lacks
		return ""
	}
	if isCertainlyNew(e) && !e.Adopted() {
		return "it is new and has no files; the masters open or delete it automatically"
	}
	for _, s := range p.all {
		if s.IsUnheard() {
			return fmt.Sprintf("node %s is up but has not reported its volumes yet; wait for it, or stop it", s.ID)
		}
	}
	copies := slices.Clone(p.strays[e.Volume]) // all that nodes report, whether the entry names them or not
	for _, c := range vol.Copies {
		copies = append(copies, Stray{Node: c.Node, Report: c.Report})
	}
	for _, s := range copies {
		if s.Report.Generation > e.Generation && p.isNodeAlive(s.Node) {
			return fmt.Sprintf(
				"node %s has a copy that is newer than the masters' decisions; weedd recover makes it usable", s.Node)
		}
	}
	if p.tooFewShards(vol, copies) { // the volume cannot be read from these copies, even if they are healthy
		return ""
	}
	return p.describeUsableCopy(vol, copies)
}

// isCertainlyNew reports whether e is in StateNew, and no recovery of the masters has put that state in doubt.
func isCertainlyNew(e *volume.Entry) bool { return e.State == volume.StateNew && !e.Unsure }

// describeUsableCopy tells an operator who wants to forget vol about a copy with which it might continue; "" if there
// is none. copies are all that nodes report.
func (p *planner) describeUsableCopy(vol *Volume, copies []Stray) string {
	for _, h := range vol.Entry.InSync {
		if p.isAlive(h) && !vol.isBad(h) && !p.isMissingAfterRecovery(vol, h) {
			return fmt.Sprintf(
				"node %s is up, and its copy in sync is %s; to abandon that copy too, stop weedd on that node first",
				h.Node, p.describeCopy(vol, h))
		}
	}
	for _, s := range copies {
		if p.mayBePromoted(s, vol.Entry) {
			return fmt.Sprintf("node %s is up and has a copy, which is %s: weedd promote may be able to use it; "+
				"to abandon that copy too, stop weedd on that node first", s.Node, s.Report.State)
		}
	}
	return ""
}

// mayBePromoted reports whether the volume e might continue with the copy s. SeaweedFS's files count only if the
// volume is being adopted from them.
func (p *planner) mayBePromoted(s Stray, e *volume.Entry) bool {
	r := s.Report
	isBeingAdopted := isCertainlyNew(e) && e.Adopted()
	switch {
	case r.State != volume.CopyHealthy, !p.isNodeAlive(s.Node):
		return false
	case e.Coding != nil && isStillEmpty(r): // it waits for shards
		return false
	case r.Generation < e.Generation: // it has missed a compaction, and will be set aside (rule R13)
		return false
	}
	return !r.IsForeign() || isBeingAdopted
}

// isStillEmpty reports whether r is of a new copy that was never filled.
func isStillEmpty(r *volume.CopyReport) bool {
	hasNoData := r.Size == 0 && r.Shards.Data == 0
	return hasNoData && r.Epoch == 0 && !r.IsForeign()
}

// isMissingAfterRecovery reports whether vol is unsure, and the complete report of the node lacks h.
// Nodes ignore the entry of such a volume, so they never report the copy as lost.
func (p *planner) isMissingAfterRecovery(vol *Volume, h volume.Holder) bool {
	return vol.Entry.Unsure && vol.exactReport(h) == nil && !slices.Contains(p.unreported, h.Node)
}

// tooFewShards reports whether the copies on alive nodes have nothing but shards, and too few
// of them to read the volume. Such copies do not keep a volume from being forgotten. It is false
// while an alive copy in sync has not been reported, because that one may have more.
func (p *planner) tooFewShards(vol *Volume, copies []Stray) bool {
	notHeardYet := func(h volume.Holder) bool {
		isKnownGone := vol.isLost(h) || p.isMissingAfterRecovery(vol, h)
		return p.isAlive(h) && vol.exactReport(h) == nil && !isKnownGone
	}
	if slices.ContainsFunc(vol.Entry.InSync, notHeardYet) {
		return false
	}
	var encoding volume.Shards // of any copy with shards, to tell how many a read needs
	liveShards := uint32(0)    // a bit for each shard
	for _, c := range copies {
		r := c.Report
		isGone := r.State == volume.CopyLost || !p.isNodeAlive(c.Node)
		if isGone || isStillEmpty(r) {
			continue
		}
		if onlyShards := !hasPrefix(r); onlyShards {
			encoding = r.Shards
			liveShards |= r.Shards.Here
		} else if !vol.predatesShards(r) {
			return false // this copy is whole, and recent enough to rebuild the shards from
		}
	}
	foundShards := encoding.Data > 0
	return foundShards && !encoding.Enough(liveShards)
}

// predatesShards reports whether a copy is from before the bytes that the shards encode were complete, as
// after a restore. No shard can be rebuilt from it.
func (vol *Volume) predatesShards(r *volume.CopyReport) bool {
	e := vol.Entry
	canCompare := e.Coding != nil && !e.Unsure && !r.IsForeign()
	if !canCompare {
		return false
	}
	return r.Generation < e.Generation || r.Size < e.Coding.End
}

// describeLoss says, for weedd forget, which copies and how many files are abandoned with vol,
// as far as that is known.
func (p *planner) describeLoss(vol *Volume) string {
	var copies []string
	for _, h := range vol.Entry.InSync {
		copies = append(copies, fmt.Sprintf("the copy on node %s (%s)", h.Node, p.describeCopy(vol, h)))
	}
	contents := "its contents are unknown"
	var longest volume.CopyReport
	for _, c := range vol.Copies {
		if c.Report.Size > longest.Size {
			longest = *c.Report
			contents = fmt.Sprintf("at the last report it had %s, %d bytes",
				volume.Count(longest.Files-longest.Deleted, "file"), longest.Size)
		}
	}
	return fmt.Sprintf("all its data is abandoned, including %s; %s", strings.Join(copies, " and "), contents)
}
