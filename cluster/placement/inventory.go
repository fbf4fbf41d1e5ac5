package placement

import (
	"cmp"
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// InventoryOf describes a volume of the catalog for a backup, or returns false if it cannot have a file
// yet. nodes must include those that its entry names.
func InventoryOf(nodes []Node, vol *Volume) (cluster.InventoryVolume, bool) {
	e := vol.Entry
	if e.State == volume.StateNew && !e.Unsure && !e.Adopted() && e.Restoring == nil {
		return cluster.InventoryVolume{}, false
	}
	out := cluster.InventoryVolume{Entry: *e, Readers: readersOf(nodes, vol), Marked: vol.isMarked()}
	for _, h := range e.InSync {
		if r := vol.reportFor(h); r != nil && (r.Copy == h.Copy || e.Adopting()) && r.Size > 0 && (out.Size == 0 || h.Node == e.Primary) {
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
	case e.Unsure:
		return readers
	case e.Adopting(): // if its sources differ, only their merge will have all files
		for _, node := range e.Readers() {
			if isAliveIn(nodes, node) && !slices.ContainsFunc(e.Sources, func(s volume.Source) bool { return s.Print != e.Sources[0].Print }) {
				readers = append(readers, node)
			}
		}
		return readers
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

// isMarked reports whether an operator has made vol read-only. The entry does not say who did. So a volume
// counts as marked once its last copy, which had failed, works again.
func (vol *Volume) isMarked() bool {
	switch e := vol.Entry; {
	case e.Restoring != nil:
		return e.Restoring.ReadOnly
	case e.Fork != nil:
		return e.Fork.State == volume.StateReadOnly
	default:
		return e.State == volume.StateReadOnly && !slices.ContainsFunc(e.InSync, func(h volume.Holder) bool {
			r := vol.exactReport(h)
			return h.Node == e.Primary && r != nil && r.State == volume.CopyFailed && !r.Frozen
		})
	}
}

// ForeignInventory describes a foreign volume for a backup. The strays of v are its copies, and it returns
// false if there are none.
func ForeignInventory(v View) (out cluster.InventoryVolume, ok bool) {
	if len(v.Strays) == 0 {
		return out, false
	}
	copies := slices.SortedFunc(slices.Values(v.Strays), compareForeign)
	best := copies[0].Report
	out = cluster.InventoryVolume{Entry: volume.Entry{Volume: best.Volume, Spec: best.Spec, State: volume.StateReadOnly}, Readers: []volume.NodeID{}}
	out.Size, out.Files = liveContents(best)
	shards := uint32(0)
	for _, c := range copies {
		r := c.Report
		out.Entry.InSync, out.Marked = append(out.Entry.InSync, volume.Holder{Node: c.Node}), out.Marked || r.Marked
		switch {
		case r.State != volume.CopyHealthy:
		case haveOtherFiles(best, r):
			out.Differs = fmt.Sprintf("SeaweedFS's copies on node %s and node %s have different files; weedd explain %d says how to have them merged", copies[0].Node, c.Node, r.Volume)
		case isAliveIn(v.Nodes, c.Node) && (r.Shards.Data > 0) == (best.Shards.Data > 0):
			out.Readers, shards = append(out.Readers, c.Node), shards|r.Shards.Here
		}
	}
	if best.Shards.Data > 0 && !best.Shards.Enough(shards) {
		out.Readers = out.Readers[:0]
	}
	return out, true
}

// compareForeign orders the copies of a foreign volume: healthy before failed, whole before shards, and
// then by their numbers of files.
func compareForeign(a, b Stray) int {
	rank := map[bool]int{true: 1}
	_, filesA := liveContents(a.Report)
	_, filesB := liveContents(b.Report)
	return cmp.Or(cmp.Compare(rank[a.Report.State != volume.CopyHealthy], rank[b.Report.State != volume.CopyHealthy]),
		cmp.Compare(rank[a.Report.Shards.Data > 0], rank[b.Report.Shards.Data > 0]), cmp.Compare(filesB, filesA), cmp.Compare(a.Node, b.Node))
}

// haveOtherFiles reports whether the reports on two foreign copies prove that their files differ. Their
// lengths prove nothing, because SeaweedFS compacts each copy on its own.
func haveOtherFiles(best, other *volume.CopyReport) bool {
	_, files := liveContents(best)
	_, otherFiles := liveContents(other)
	switch {
	case mergeConflict(best, other) != "":
		return true
	case best.Shards.Data > 0:
		return !other.Shards.Fits(best.Shards)
	case other.Shards.Data > 0:
		return other.Shards.Deleted != 0
	}
	return files != otherFiles
}
