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
	isNew := e.State == volume.StateNew && !e.Unsure // after a recovery of the masters the state may be outdated
	if isNew && !e.Adopted() {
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
	for _, h := range e.InSync {
		if p.isAlive(h) && !vol.isBad(h) && !p.isMissingAfterRecovery(vol, h) {
			return fmt.Sprintf(
				"node %s is up, and its copy in sync is %s; to abandon that copy too, stop weedd on that node first",
				h.Node, p.describeCopy(vol, h))
		}
	}
	for _, s := range copies {
		if p.mayBePromoted(s, e, isNew) {
			return fmt.Sprintf("node %s is up and has a copy, which is %s: weedd promote may be able to use it; "+
				"to abandon that copy too, stop weedd on that node first", s.Node, s.Report.State)
		}
	}
	return ""
}

// mayBePromoted reports whether the volume e might continue with the copy s. SeaweedFS's files count only if the
// volume is being adopted from them.
func (p *planner) mayBePromoted(s Stray, e *volume.Entry, isBeingAdopted bool) bool {
	r := s.Report
	if e.Coding != nil && isStillEmpty(r) { // it waits for shards
		return false
	}
	usable := r.State == volume.CopyHealthy && (!r.IsForeign() || isBeingAdopted)
	// A copy that has missed a compaction cannot be promoted (rule R13). It will be set aside.
	return usable && r.Generation >= e.Generation && p.isNodeAlive(s.Node)
}

// isStillEmpty reports whether r is of a new copy that was never filled.
func isStillEmpty(r *volume.CopyReport) bool {
	return !r.IsForeign() && r.Epoch == 0 && r.Size == 0 && r.Shards.Data == 0
}

// isMissingAfterRecovery reports whether vol is unsure, and the complete report of the node lacks h.
// Nodes ignore the entry of such a volume, so they never report the copy as lost.
func (p *planner) isMissingAfterRecovery(vol *Volume, h volume.Holder) bool {
	return vol.Entry.Unsure && vol.exactReport(h) == nil && !slices.Contains(p.unreported, h.Node)
}

// tooFewShards reports whether the copies of vol on live nodes hold only shards, and too few shards to read the volume.
// It returns false while a live node has yet to report its copy in sync, because that copy may have more shards.
func (p *planner) tooFewShards(vol *Volume, copies []Stray) bool {
	notHeardYet := func(h volume.Holder) bool {
		return p.isAlive(h) && !vol.isLost(h) && vol.exactReport(h) == nil && !p.isMissingAfterRecovery(vol, h)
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
	return e.Coding != nil && !e.Unsure && !r.IsForeign() && (r.Generation < e.Generation || r.Size < e.Coding.End)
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
