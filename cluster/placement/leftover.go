package placement

import (
	"cmp"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"weedd/volume"
)

// LeftOver is a copy in a data directory that no longer belongs to its volume, which the
// cluster has elsewhere or has deleted. weedd does not serve it. A SeaweedFS started there
// would take it for a replica.
type LeftOver struct {
	Stray
	Path string       // of its .dat
	Why  string       // why it is there, and what happens to it
	Drop *volume.Drop // SeaweedFS's files that may be moved aside now; nil for all else
}

// LeftOvers lists the copies that no longer belong to their volumes, by volume and node.
// SeaweedFS's files are moved aside once their volume has all its copies (rule R14).
func LeftOvers(v View, settings Settings) (out []LeftOver) {
	if len(v.Strays) == 0 {
		return nil
	}
	volumes := v.volumesByID()
	// The limit is lifted so that a node which is only busy with other copies still counts as a place for one more.
	settings.RepairCopies = math.MaxInt
	p := newPlanner(v, settings)
	for _, s := range v.Strays {
		vol := cmp.Or(volumes[s.Report.Volume], &Volume{}) // its Entry is nil if the catalog has no such volume
		if why := whyLeftOver(s, vol.Entry); why != "" {
			l := LeftOver{Stray: s, Path: s.Path(), Why: why}
			if s.Report.IsForeign() && !s.Deleted && belongsTo(s, vol.Entry) {
				l.Drop = p.setAsideOrder(vol)
			}
			out = append(out, l)
		}
	}
	slices.SortFunc(out, func(a, b LeftOver) int {
		return cmp.Or(cmp.Compare(a.Report.Volume, b.Report.Volume), cmp.Compare(a.Node, b.Node))
	})
	return out
}

// belongsTo reports whether the foreign files s are known to be of the volume e, and not of another with its
// number. They are a replica or a source of an adopted volume, or a copy that another program has changed.
func belongsTo(s Stray, e *volume.Entry) bool {
	isReplica := canBeSource(s.Report) && e.Adopted()
	return isReplica || e.From(s.Node, *s.Report) || s.Report.Changed
}

// whyLeftOver says why the stray copy s is a left-over, and what becomes of it; "" if it is none. e is nil while the
// catalog has no volume of that number.
func whyLeftOver(s Stray, e *volume.Entry) string {
	switch {
	case s.Deleted:
		return "its volume was deleted"
	case e == nil || e.State == volume.StateNew: // it is all that there is, or is about to become ours
		return ""
	case s.EarlierLife && !e.Spec.MayBeSameVolume(s.Report.Spec):
		return "it is a different volume whose number the masters have issued again; " +
			"it is set aside once the new volume has all its copies"
	case s.EarlierLife:
		return "it is from before the volume was restored; " +
			"once the restore has ended, it is dropped if the volume has all its bytes, and else set aside"
	case s.Report.Contests && e.Coding == nil: // it is about to join again
		return ""
	case s.Report.IsForeign():
		return whyForeignIsLeftOver(s, e)
	}
	return "the volume no longer needs this copy; it is dropped after it has been compared with the other copies"
}

// whyForeignIsLeftOver is whyLeftOver for the files of another program that have the number of e.
func whyForeignIsLeftOver(s Stray, e *volume.Entry) string {
	const setAsideWithList = "once the volume has all its copies, " +
		"it is set aside with a list of the files that only it has"
	const upToOperator = "inspect it and move it out of the data directory"
	switch {
	case s.Report.Changed:
		return "another program has written to this former copy; " + setAsideWithList
	case !e.Adopted():
		return "it is a different volume with the same number as one of the cluster's; " + upToOperator
	case e.From(s.Node, *s.Report):
		return "its files are in the cluster's volume; it is set aside once that volume has all its copies"
	case !canBeSource(s.Report):
		return "the volume was adopted without it, and the two cannot be compared; " + upToOperator
	}
	return "it was found after the volume was adopted from other nodes; " + setAsideWithList
}

// setAsideOrder returns the order to move SeaweedFS's files aside, or nil while they have to stay.
// They stay while fewer copies than asked for are in sync and more can be made without
// moving them.
func (p *planner) setAsideOrder(vol *Volume) *volume.Drop {
	e := vol.Entry
	if e.Unsure {
		return nil
	}
	if holders := slices.Concat(e.InSync, e.Joining); len(e.InSync) < e.Spec.Placement.Copies() {
		d := &draft{planner: p, vol: vol, next: *e}
		_, hasPlace := d.chooseNodeForCopy(volume.NodesOf(holders), holders)
		if hasPlace || len(e.Joining) > 0 || !p.hasLivePrimary(vol) {
			return nil
		}
	}
	return &volume.Drop{Volume: e.Volume, Epoch: e.Epoch, Remaining: e.InSync}
}

// Path returns the path of its .dat.
func (s Stray) Path() string {
	r := s.Report
	name := fmt.Sprintf("%d.dat", r.Volume)
	if c := r.Spec.Collection; c != "" {
		name = c + "_" + name
	}
	return filepath.Join(r.Dir, name)
}
