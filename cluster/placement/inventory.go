package placement

import (
	"cmp"
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// InventoryOf describes a volume of the catalog for a backup. It returns false for a volume that is still
// being created, which cannot have a file yet. nodes must include those that its entry names.
func InventoryOf(nodes []Node, vol *Volume) (cluster.InventoryVolume, bool) {
	e := vol.Entry
	if isBeingCreated(e) {
		return cluster.InventoryVolume{}, false
	}
	out := cluster.InventoryVolume{Entry: *e, Readers: readersOf(nodes, vol), Marked: vol.isMarked()}
	for _, h := range e.InSync {
		r := vol.reportFor(h)
		usable := r != nil && (r.Copy == h.Copy || e.Adopting()) && r.Size > 0 // SeaweedFS's files have no copy id
		if usable && (out.Size == 0 || h.Node == e.Primary) {                  // the primary's report wins
			out.Size, out.Files = liveContents(r)
		}
	}
	return out, true
}

func liveContents(r *volume.CopyReport) (size int64, files uint64) {
	return max(r.Size-r.DeletedB, 0), r.Files - min(r.Deleted, r.Files)
}

func isAliveIn(nodes []Node, id volume.NodeID) bool {
	return slices.ContainsFunc(nodes, func(n Node) bool { return n.ID == id && n.Alive })
}

// readersOf lists the nodes that are up and can supply all files of vol, the primary first. A copy that
// has failed can still be read, and comes last.
func readersOf(nodes []Node, vol *Volume) []volume.NodeID {
	e := vol.Entry
	readers, failed := []volume.NodeID{}, []volume.NodeID{}
	switch {
	case e.Unsure: // since the masters were recovered, it is not known which copies are complete
		return readers
	case e.Adopting():
		isDown := func(node volume.NodeID) bool { return !isAliveIn(nodes, node) }
		return append(readers, slices.DeleteFunc(e.Readers(), isDown)...)
	case e.State == volume.StateNew:
		return readers
	}
	for _, h := range e.InSync {
		switch r := vol.exactReport(h); {
		case !isAliveIn(nodes, h.Node), slices.Contains(vol.Unfit, h), r != nil && r.State == volume.CopyLost:
		case r != nil && r.State == volume.CopyFailed:
			if r.Size > 0 && !vol.isObsoleteCopy(r) {
				failed = append(failed, h.Node)
			}
		case h.Node == e.Primary:
			readers = slices.Insert(readers, 0, h.Node)
		default:
			readers = append(readers, h.Node)
		}
	}
	return append(readers, failed...)
}

// isMarked reports whether an operator has made vol read-only. The masters also make a volume read-only when
// its last copy fails, and the entry does not say who did. So a read-only volume counts as marked unless its
// primary is failed right now. During a restore or a fork, the state from before counts.
func (vol *Volume) isMarked() bool {
	switch e := vol.Entry; {
	case e.Restoring != nil:
		return e.Restoring.ReadOnly
	case e.Fork != nil:
		return e.Fork.State == volume.StateReadOnly
	default:
		return e.State == volume.StateReadOnly && !slices.ContainsFunc(e.InSync, vol.isFailedPrimary)
	}
}

// isFailedPrimary reports whether h is the primary, and has failed. A copy that is only on a read-only disk does not
// count.
func (vol *Volume) isFailedPrimary(h volume.Holder) bool {
	return h.Node == vol.Entry.Primary && vol.hasFailed(h) && !vol.isFrozen(h)
}

// ForeignInventory describes a foreign volume for a backup. The strays of v are its copies, and it returns
// false if there are none. A node merges its files with those of the other copies when it is read.
func ForeignInventory(v View) (out cluster.InventoryVolume, ok bool) {
	if len(v.Strays) == 0 {
		return out, false
	}
	copies := slices.SortedFunc(slices.Values(v.Strays), compareForeign)
	best := copies[0].Report
	entry := volume.Entry{Volume: best.Volume, Spec: best.Spec, State: volume.StateReadOnly}
	out = cluster.InventoryVolume{Entry: entry, Readers: []volume.NodeID{}}
	out.Size, out.Files = liveContents(best)
	shards := uint32(0)
	for _, c := range copies {
		r := c.Report
		out.Entry.InSync = append(out.Entry.InSync, volume.Holder{Node: c.Node})
		out.Marked = out.Marked || r.Marked
		if r.Shards.Data > 0 { // it is in shards, and gets the mark that an adoption would give it
			out.Entry.Form = volume.FormShards
		}
		sameKind := r.Shards.Data == best.Shards.Data && (r.Shards.Data == 0 || r.Shards.Fits(best.Shards))
		if r.State == volume.CopyHealthy && sameKind && isAliveIn(v.Nodes, c.Node) {
			out.Readers = append(out.Readers, c.Node)
			shards |= r.Shards.Here
		}
	}
	if best.Shards.Data > 0 && !best.Shards.Enough(shards) {
		out.Readers = out.Readers[:0]
	}
	return out, true
}

// compareForeign orders the copies of a foreign volume, the best to read from first. Shards with deletions come before
// a .dat, which lacks these deletions. Other shards come after a .dat, because shards are slower to read.
func compareForeign(a, b Stray) int {
	const shardsWithDeletes, plainDat, otherShards, unhealthy = 0, 1, 2, 3
	rank := func(r *volume.CopyReport) int {
		switch {
		case r.State != volume.CopyHealthy:
			return unhealthy
		case r.Shards.Data == 0:
			return plainDat
		case r.Shards.Deleted != 0:
			return shardsWithDeletes
		}
		return otherShards
	}
	_, filesA := liveContents(a.Report)
	_, filesB := liveContents(b.Report)
	return cmp.Or(cmp.Compare(rank(a.Report), rank(b.Report)), cmp.Compare(filesB, filesA), cmp.Compare(a.Node, b.Node))
}
