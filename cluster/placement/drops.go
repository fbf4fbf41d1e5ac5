package placement

import (
	"cmp"
	"slices"

	"weedd/volume"
)

// PlanDrops returns the orders to delete or set aside a node's strays, which are copies that the catalog does not name
// (rule R14). A copy of a deleted volume is deleted, or set aside if the volume was forgotten or the files are
// SeaweedFS's. A copy of ours of a living volume is deleted once enough other copies are in sync, which the node checks
// again. The partial copies of an abandoned restore do not wait for that (rule R27). entry returns the newest entry of
// a volume.
func PlanDrops(strays []Stray, entry func(volume.ID) (*volume.Entry, bool)) []volume.Drop {
	var out []volume.Drop
	for _, s := range strays {
		if drop, ok := planDrop(s, entry); ok {
			out = append(out, drop)
		}
	}
	slices.SortFunc(out, func(a, b volume.Drop) int {
		return cmp.Or(cmp.Compare(a.Volume, b.Volume), cmp.Compare(a.Copy, b.Copy))
	})
	return out
}

// planDrop returns the order for one stray, and false if it stays for now.
func planDrop(s Stray, entry func(volume.ID) (*volume.Entry, bool)) (volume.Drop, bool) {
	r := s.Report
	// SeaweedFS's files count here only if their volume was deleted, and they could be adopted or were once a
	// copy of ours. LeftOvers handles the others.
	if mayBeSetAside := s.Deleted && (canBeSource(r) || r.Changed); r.IsForeign() && !mayBeSetAside {
		return volume.Drop{}, false
	}
	if s.Deleted {
		keep := s.Forgotten && !s.Partial
		return volume.Drop{Volume: r.Volume, Copy: r.Copy, Deleted: !keep, Forgotten: keep}, true
	}
	e, ok := entry(r.Volume)
	if !ok || !canDoWithout(e, s) {
		return volume.Drop{}, false
	}
	return volume.Drop{Volume: r.Volume, Copy: r.Copy, Epoch: e.Epoch, Remaining: e.InSync}, true
}

// canDoWithout reports whether e, the newest entry of a volume, has no need of its stray s.
func canDoWithout(e *volume.Entry, s Stray) bool {
	_, isNamedAgain := e.Names(volume.Holder{Node: s.Node, Copy: s.Report.Copy})
	switch {
	case e.Unsure || e.State == volume.StateNew: // such an entry does not prove that other copies have the data
		return false
	case isNamedAgain:
		return false
	case s.Partial: // what an abandoned restore has left does not wait for other copies
		return true
	case s.EarlierLife && e.Restoring != nil: // s is from before a restore that has not ended
		return false
	}
	return len(e.InSync) >= e.Spec.Placement.Copies() && allShardsInSync(e)
}
