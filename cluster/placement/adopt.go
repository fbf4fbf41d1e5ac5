package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// Adoption is the decision about SeaweedFS's files of one volume.
type Adoption struct {
	Volume volume.ID
	Adopt  *catalog.Adopt // nil if they are not adopted; the caller fills in the holder's copy id
	// Problem says why they are not adopted; "" if it is only too early.
	Problem string
}

// PlanAdoptions returns the foreign volumes to adopt now (rules R15, R16), and those that are refused, by
// rising id. waited returns for how long a volume has been seen. The copies on all nodes become one volume, so
// an adoption waits until every node in sight has reported, and as many copies are known as their super blocks
// ask for. It waits at least a fifth of Settings.AdoptWait, because servers that start together do not appear
// at once, and at most all of it. A node that is down and may have a copy is waited for until
// Settings.RepairAfter.
func PlanAdoptions(v View, waited func(volume.ID) time.Duration, settings Settings) []Adoption {
	settings = settings.WithDefaults()
	p := &planner{candidates: newCandidates(v), settings: settings}
	allReported := !slices.ContainsFunc(v.Nodes, Node.IsUnheard)
	inCatalog, found := v.volumesByID(), findForeignCopies(v)
	var out []Adoption
	for id, f := range found {
		if len(f.copies) == 0 && len(f.ours) == 0 {
			continue
		}
		a := Adoption{Volume: id}
		settled := allReported && waited(id) >= settings.AdoptWait/5
		waitOver := waited(id) >= settings.AdoptWait
		a.Adopt, a.Problem = p.planAdoption(id, f, inCatalog[id], settled, waitOver)
		if a.Adopt != nil || a.Problem != "" {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, func(a, b Adoption) int { return cmp.Compare(a.Volume, b.Volume) })
	return out
}

// findForeignCopies groups the strays of v, and the files whose adoption has failed, by volume.
func findForeignCopies(v View) map[volume.ID]*foreignCopies {
	found := map[volume.ID]*foreignCopies{}
	copiesOf := func(id volume.ID) *foreignCopies {
		found[id] = cmp.Or(found[id], &foreignCopies{})
		return found[id]
	}
	for _, s := range v.Strays {
		copiesOf(s.Report.Volume).add(s)
	}
	for _, s := range failedAdoptions(v, func(r *volume.CopyReport) bool { return r.Adoptable }) {
		f := copiesOf(s.Report.Volume)
		f.copies = append(f.copies, s)
	}
	return found
}

// failedAdoptions lists the foreign files whose adoption has failed, and that are usable for another attempt. Their
// node reports them under the copy id that the entry has. So they look like a copy of ours, and are not in v.Strays.
func failedAdoptions(v View, usable func(*volume.CopyReport) bool) (out []Stray) {
	for vol := range v.eachVolume {
		for _, c := range vol.Copies {
			if vol.Entry.Adopting() && !c.Report.IsForeign() && usable(c.Report) {
				out = append(out, Stray{Node: c.Node, Report: c.Report})
			}
		}
	}
	return out
}

// foreignCopies holds the strays of one volume id.
type foreignCopies struct {
	copies            []Stray // that may be adopted, or merged into one that is
	ours              []Stray // copies of ours that nothing explains
	shardsWithDeletes []Stray // in shards, from which files were deleted
	deleted           bool
}

// add puts s into the list for its kind. Shards without deletions do not affect an adoption, and are left out.
func (f *foreignCopies) add(s Stray) {
	f.deleted = f.deleted || s.Deleted
	switch {
	case !s.Report.IsForeign():
		f.ours = append(f.ours, s)
	case canBeSource(s.Report):
		f.copies = append(f.copies, s)
	case s.Report.Shards.Deleted != 0:
		f.shardsWithDeletes = append(f.shardsWithDeletes, s)
	}
}

// canBeSource reports whether a volume of ours can be made from a foreign copy: it is adoptable, or is a .dat that
// SeaweedFS has marked read-only.
func canBeSource(r *volume.CopyReport) bool { return r.Adoptable || r.Marked && r.Shards.Data == 0 }

// planAdoption plans the merging of SeaweedFS's copies f of one volume into a volume of weedd. It returns the command,
// or a problem for the operator: a refusal, or a node that is down and awaited. It returns neither if there is nothing
// to do, or not yet. vol is nil if the catalog has no such volume. settled means that all live nodes have reported and
// the shortest wait has passed, and waitOver that the longest has. It removes the copies on lost nodes from f.
func (p *planner) planAdoption(
	id volume.ID, f *foreignCopies, vol *Volume, settled, waitOver bool,
) (*catalog.Adopt, string) {
	f.copies = slices.DeleteFunc(f.copies, p.strayOverdue)
	isRetry := vol != nil && vol.Entry.Adopting()
	isInUse := vol != nil && !isRetry
	switch {
	case p.settings.NoAdopt:
		return nil, ""
	case isRetry && slices.ContainsFunc(f.ours, p.onAwaitedSource(vol.Entry)): // an earlier attempt has made a copy
		return p.adoptFinishedCopy(f, vol), ""
	case !slices.ContainsFunc(f.copies, func(s Stray) bool { return s.Report.Adoptable }):
		return nil, ""
	case f.deleted, isInUse: // LeftOvers handles these files
		return nil, ""
	case id > catalog.MaxAdoptedID:
		return nil, fmt.Sprintf("volume numbers above %d cannot be adopted", catalog.MaxAdoptedID)
	case vol == nil && len(f.ours) > 0:
		return nil, "another node has a copy with this volume number that weedd created, but that is not in the catalog"
	case vol == nil && len(f.shardsWithDeletes) > 0:
		return nil, fmt.Sprintf("node %s has it erasure-coded, with deletions that the .dat on another node lacks; "+
			"move either the shards or the .dat out of the data directory", f.shardsWithDeletes[0].Node)
	}
	base := f.mergeTarget() // the copy that the others are merged into
	for _, s := range f.copies {
		if why := mergeConflict(base.Report, s.Report); why != "" {
			return nil, fmt.Sprintf("the files on nodes %s and %s differ in their %s", base.Node, s.Node, why)
		}
		if n := p.byID[s.Node]; n == nil || !n.Ready {
			return nil, "" // wait until it is ready, or gone
		}
	}
	cmd := f.adoptInto(base, id)
	if isRetry {
		return p.retryAdoption(cmd, f, vol), ""
	}
	// A first adoption waits for further copies, which may have newer files.
	if !waitOver && (!settled || len(f.copies) < cmd.Spec.Placement.Copies()) {
		return nil, ""
	}
	mostCopies := max(2, cmd.Spec.Placement.Copies()) // even a volume of one copy may be there twice
	if node := p.awaitedDownNode(); node != "" && len(f.copies) < mostCopies {
		return nil, fmt.Sprintf(
			"node %s is down and may have another copy with newer files; adoption waits for it for up to %v",
			node, p.settings.RepairAfter)
	}
	return cmd, ""
}

// adoptInto returns the command that merges all copies into base.
func (f *foreignCopies) adoptInto(base Stray, id volume.ID) *catalog.Adopt {
	cmd := &catalog.Adopt{
		Volume:     id,
		Spec:       base.Report.Spec,
		Generation: uint32(base.Report.Revision),
		Holder:     volume.Holder{Node: base.Node},
	}
	addSources(cmd, f.copies)
	return cmd
}

func addSources(cmd *catalog.Adopt, sources []Stray) {
	for _, s := range sources {
		cmd.Sources = append(cmd.Sources, volume.Source{Node: s.Node, Print: s.Report.Print()})
		cmd.MaxKey = max(cmd.MaxKey, s.Report.MaxKey)
	}
}

// retryAdoption lets cmd replace the adoption of vol that is under way. It returns nil unless that one is stuck, and
// another attempt would differ: the sources have changed, or the copy is lost and needs a new id.
func (p *planner) retryAdoption(cmd *catalog.Adopt, f *foreignCopies, vol *Volume) *catalog.Adopt {
	wouldDiffer := !f.matchesSources(vol.Entry) || vol.isLost(vol.Entry.InSync[0])
	if !p.adoptionStuck(vol) || !wouldDiffer {
		return nil
	}
	cmd.Version = vol.Entry.Version
	return cmd
}

// awaitedDownNode returns a node that is down and still waited for; "" if there is none.
func (p *planner) awaitedDownNode() volume.NodeID {
	for _, s := range p.all {
		if !s.Alive && !p.isOverdue(volume.Holder{Node: s.ID}) {
			return s.ID
		}
	}
	return ""
}

// strayOverdue reports whether the node of s has been down for so long that its copy is no longer
// waited for. If the copy turns up later, LeftOvers deals with it.
func (p *planner) strayOverdue(s Stray) bool {
	return p.isOverdue(volume.Holder{Node: s.Node})
}

// onAwaitedSource returns a function that reports whether a copy is on a node with sources of e, and
// that node is there or may come back. Other copies are not waited for.
func (p *planner) onAwaitedSource(e *volume.Entry) func(Stray) bool {
	return func(s Stray) bool { return sourceIndex(e, s.Node) >= 0 && !p.strayOverdue(s) }
}

func sourceIndex(e *volume.Entry, node volume.NodeID) int {
	return slices.IndexFunc(e.Sources, func(s volume.Source) bool { return s.Node == node })
}

// adoptFinishedCopy returns the command that continues the adoption of vol with a copy that an earlier attempt has
// made; nil if there is none to use. Such a copy arises when a node finishes it just as another plan replaces the
// entry. Its files are no longer SeaweedFS's then, so they cannot be adopted again.
func (p *planner) adoptFinishedCopy(f *foreignCopies, vol *Volume) *catalog.Adopt {
	e := vol.Entry
	for _, s := range f.ours {
		own := sourceIndex(e, s.Node) // if the node had no files to adopt, its copy may be of another cluster
		if own < 0 || s.Report.State != volume.CopyHealthy || !p.isNodeAlive(s.Node) {
			continue
		}
		if s.Node != e.InSync[0].Node && !p.adoptionStuck(vol) {
			continue // the holder may be about to make its copy
		}
		// Only the node's own files are named as a source, because it is not known which others the copy contains.
		return &catalog.Adopt{Volume: e.Volume, Version: e.Version, Spec: e.Spec, Generation: uint32(s.Report.Revision),
			Holder: volume.Holder{Node: s.Node, Copy: s.Report.Copy}, Sources: e.Sources[own : own+1], MaxKey: s.Report.MaxKey}
	}
	return nil
}

// mergeTarget chooses the copy that the others are merged into: the one with the most files among
// those that may become ours.
func (f *foreignCopies) mergeTarget() Stray {
	liveFiles := func(s Stray) uint64 { return s.Report.Files - s.Report.Deleted }
	return slices.MaxFunc(f.copies, func(a, b Stray) int {
		return cmp.Or(falseFirst(a.Report.Adoptable, b.Report.Adoptable), cmp.Compare(liveFiles(a), liveFiles(b)),
			cmp.Compare(a.Report.Size, b.Report.Size), cmp.Compare(b.Node, a.Node))
	})
}

// mergeConflict names what keeps two copies from being merged (rule R16).
func mergeConflict(a, b *volume.CopyReport) string {
	switch {
	case a.Spec.Collection != b.Spec.Collection:
		return "collection"
	case a.Spec.TTL != b.Spec.TTL:
		return "TTL"
	case a.Version != b.Version:
		return "version"
	}
	return ""
}

// adoptionStuck reports whether an adoption under way cannot succeed as planned.
func (p *planner) adoptionStuck(vol *Volume) bool {
	h := vol.Entry.InSync[0]
	return vol.isBad(h) || p.isOverdue(h)
}

// isLost reports whether copy h is lost, so that its copy id is used up. A copy that another
// program has changed does not count.
func (vol *Volume) isLost(h volume.Holder) bool {
	r := vol.reportFrom(h.Node)
	return r != nil && r.Copy == h.Copy && r.State == volume.CopyLost && !r.Changed
}

// writtenByOtherProgram reports whether another program has written to a copy in sync, and no copy in
// sync is known to be healthy. Then nothing is rebuilt: after SeaweedFS has run on the
// files, all copies are like that, and their files are the only ones there are.
func (p *planner) writtenByOtherProgram(vol *Volume) bool {
	isUpAndHealthy := func(h volume.Holder) bool { return p.isAlive(h) && vol.isHealthy(h) }
	isChanged := func(h volume.Holder) bool {
		r := vol.reportFrom(h.Node)
		return r != nil && r.Copy == h.Copy && r.Changed
	}
	return !slices.ContainsFunc(vol.Entry.InSync, isUpAndHealthy) && slices.ContainsFunc(vol.Entry.InSync, isChanged)
}

// matchesSources reports whether e was planned on these copies.
func (f *foreignCopies) matchesSources(e *volume.Entry) bool {
	for _, s := range f.copies {
		if !e.From(s.Node, *s.Report) {
			return false
		}
	}
	return len(f.copies) == len(e.Sources)
}

// reconcileAdopted puts a volume that is being adopted into use once its first copy is healthy. The volume becomes
// full, so that it gets no new file ids (rule R15). Unlike a new volume it is never abandoned, because its files belong
// to users. One that came from SeaweedFS's shards is marked to go into shards again, unless an operator has asked for
// whole copies (volume.FormPlain).
func (p *planner) reconcileAdopted(vol *Volume) (Step, bool) {
	e := vol.Entry
	if h := e.InSync[0]; !p.isAlive(h) || !vol.isHealthy(h) {
		return Step{}, false
	}
	next := *e
	next.State = volume.StateFull
	if e.Form != volume.FormPlain && p.hasForeignShards(vol) {
		next.Form = p.formAfterAdoption(vol)
	}
	return changeStep(e, next, "adopted from SeaweedFS's files"), true
}

// blockedByForeign reports whether node has SeaweedFS's files with the number of e that are not among the
// sources of e. Such files are never moved out of the way, so the node cannot take a copy.
func (p *planner) blockedByForeign(node volume.NodeID, e *volume.Entry) bool {
	return slices.ContainsFunc(p.strays[e.Volume], func(s Stray) bool {
		return s.Node == node && s.Report.IsForeign() && canBeSource(s.Report) && !e.From(node, *s.Report)
	})
}

// hasFilesInTheWay reports whether s can take no copy of e, because another program's files there have its number.
func (p *planner) hasFilesInTheWay(s *candidate, e *volume.Entry) bool {
	return slices.Contains(s.Blocked, e.Volume) || p.blockedByForeign(s.ID, e)
}
