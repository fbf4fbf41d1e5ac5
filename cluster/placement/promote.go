package placement

import (
	"cmp"
	"fmt"
	"slices"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// Promote returns the change that makes the copy on node the primary of volume id although
// it was not in sync. An operator has declared all copies in sync permanently lost; why
// says what is lost. It refuses while one of these is alive and usable, and if the copy on
// node is missing or cannot continue.
func Promote(v View, id volume.ID, node volume.NodeID) (ch catalog.Change, why string, err error) {
	refuse := func(sentinel error, format string, args ...any) (catalog.Change, string, error) {
		why := fmt.Sprintf(format, args...)
		return catalog.Change{}, "", fmt.Errorf("%w: promote a copy of volume %d: %s", sentinel, id, why)
	}
	p := newPlanner(v, Settings{})
	vol := v.find(id)
	if vol == nil {
		return refuse(volume.ErrNotFound, "there is no such volume")
	}
	e := vol.Entry
	switch {
	case e.Unsure && p.nodeToPromote(vol) == "":
		return refuse(volume.ErrUnavailable, "the masters were recovered and are waiting for reports on its copies; "+
			"weedd recover --without declares a node lost")
	case e.State == volume.StateNew:
		return refuse(volume.ErrBadRequest, "it is new and has no files")
	}
	var abandoned []volume.NodeID
	for _, h := range e.InSync {
		// The holders of an unsure volume may be up. But none has a copy in sync, or nodeToPromote would have refused.
		if p.isAlive(h) && !vol.isBad(h) && !e.Unsure {
			return refuse(volume.ErrBadRequest, "node %s is up and has a copy in sync, with every acknowledged write", h.Node)
		}
		abandoned = append(abandoned, h.Node)
	}
	c, ok := p.copyOn(vol, node)
	if !ok || !p.isAlive(c.holder) {
		return refuse(volume.ErrNotFound, "node %s is down or has not reported a copy of it", node)
	}
	next, refused := p.promotedEntry(vol, c)
	if refused != "" {
		return refuse(volume.ErrBadRequest, "%s", refused)
	}
	why = describePromotion(e, c, abandoned)
	return catalog.Change{
		Version: e.Version, Next: next,
		Sure:   max(c.report.Epoch, e.Epoch), // the new epoch begins above this one
		Lost:   !e.Unsure,                    // the copies in sync are declared lost, unless a recovery has done that
		Rewind: vol.isObsoleteCopy(c.report), // the volume goes back to older files
	}, why, nil
}

// describePromotion says what is lost if e continues with the copy c, and without the copies in sync on these nodes.
func describePromotion(e *volume.Entry, c reportedCopy, abandoned []volume.NodeID) string {
	node, r := c.holder.Node, c.report
	files := volume.Count(r.Files-r.Deleted, "file")
	if r.Committed < r.Size && hasRecords(r) {
		files += " and further writes that are not counted yet"
	}
	why := fmt.Sprintf(
		"the copy on node %s continues with the data it has: %s, %d bytes, from epoch %d (the newest is %d). "+
			"Writes and deletes made after it fell behind are lost",
		node, files, r.Size, r.Epoch, e.Epoch)
	if slices.Contains(e.InSync, c.holder) { // then the caller has listed its node too
		abandoned = slices.DeleteFunc(abandoned, func(n volume.NodeID) bool { return n == node })
	}
	if len(abandoned) > 0 {
		why = fmt.Sprintf("the copies on %s are abandoned; %s", describeNodes(abandoned), why)
	}
	return why
}

// promotedEntry returns the entry in which copy c continues the volume, or says why it cannot. A
// copy that has failed is revived by its node once it is in sync (rule R5).
func (p *planner) promotedEntry(vol *Volume, c reportedCopy) (next volume.Entry, refused string) {
	e, r, node := vol.Entry, c.report, c.holder.Node
	inSync := slices.Contains(e.InSync, c.holder) && !vol.isObsoleteCopy(r)
	onReadOnlyDisk := r.Frozen
	failedWithoutFiles := r.State == volume.CopyFailed && r.Size == 0 && !onReadOnlyDisk
	switch {
	case inSync && onReadOnlyDisk:
		return next, fmt.Sprintf("the copy on node %s is in sync, on a read-only disk; "+
			"it moves by itself once that node has another directory with room", node)
	case inSync && r.State == volume.CopyFailed:
		return next, fmt.Sprintf(
			"the copy on node %s is in sync and has failed; it continues by itself once its disk works", node)
	case r.State == volume.CopyLost, failedWithoutFiles, onReadOnlyDisk && e.Coding != nil:
		return next, fmt.Sprintf("the copy on node %s is %s (%s)", node, r.State, cmp.Or(r.Reason, "no reason given"))
	case e.Coding != nil && r.Size == 0 && r.Epoch == 0: // it was never filled
		return next, fmt.Sprintf("the copy on node %s has not been built from the shards yet", node)
	case r.Generation > e.Generation:
		return next, fmt.Sprintf("the copy on node %s is at generation %d, the volume only at %d",
			node, r.Generation, e.Generation)
	}
	next = *e
	next.Primary, next.InSync, next.Joining, next.Generation = node, []volume.Holder{c.holder}, nil, r.Generation
	return next, p.planPromotedCoding(vol, &next, c)
}

// isObsoleteCopy reports whether the copy in r has files from before vol was compacted or taken out of its shards.
// A copy in sync has such files only after a restore.
func (vol *Volume) isObsoleteCopy(r *volume.CopyReport) bool {
	missedCompaction := r.Generation < vol.Entry.Generation
	missedDecoding := vol.Entry.Coding == nil && !hasPrefix(r)
	return missedCompaction || missedDecoding
}

// copyOn returns the best copy of ours that a node reports of vol, whether the entry names it or not. A node may report
// several: it may have got the disk of another node, or have a failed copy beside its replacement.
func (p *planner) copyOn(vol *Volume, node volume.NodeID) (c reportedCopy, ok bool) {
	consider := func(r *volume.CopyReport) {
		if r != nil && !r.IsForeign() && (!ok || isBetterOnNode(r, c.report)) {
			c, ok = reportedCopy{volume.Holder{Node: node, Copy: r.Copy}, r}, true
		}
	}
	consider(vol.reportFrom(node))
	for _, s := range p.strays[vol.Entry.Volume] {
		if s.Node == node {
			consider(s.Report)
		}
	}
	return c, ok
}

// isBetterOnNode reports whether to promote a instead of b, which is on the same node. If b is on a read-only disk, it
// stays the choice. Otherwise a healthy copy beats any other, unless that one has failed and has more data. Of two
// healthy copies the newer wins.
func isBetterOnNode(a, b *volume.CopyReport) bool {
	switch {
	case b.Frozen:
		return false
	case a.State == volume.CopyHealthy && b.State == volume.CopyHealthy:
		return isNewer(a, b)
	case a.State == volume.CopyHealthy && b.State == volume.CopyFailed:
		return !hasMore(b, a)
	case a.State == volume.CopyFailed && b.State == volume.CopyHealthy:
		return hasMore(a, b)
	}
	return a.State == volume.CopyHealthy
}
