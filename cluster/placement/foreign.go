package placement

import (
	"cmp"
	"fmt"
	"slices"

	"weedd/volume"
)

// NotAdopted is a volume that volume servers have and the catalog does not.
type NotAdopted struct {
	Volume
	Why     string // why it is not adopted, and what to do about that
	Refused bool   // PlanAdoptions refused it
}

// ListNotAdopted lists the volumes that are not adopted, by rising id. entry looks a volume up in
// the catalog, and refused has the reasons for which PlanAdoptions refused volumes.
func ListNotAdopted(
	strays []Stray, entry func(volume.ID) (*volume.Entry, bool), settings Settings, refused map[volume.ID]string,
) (out []NotAdopted) {
	found := map[volume.ID]*Volume{}
	for _, s := range strays {
		r := s.Report
		if _, known := entry(r.Volume); known || s.Deleted || !r.IsForeign() || r.State != volume.CopyHealthy {
			continue
		}
		vol := found[r.Volume]
		if vol == nil {
			vol = &Volume{Entry: &volume.Entry{Volume: r.Volume, Spec: r.Spec, State: volume.StateReadOnly}}
			found[r.Volume] = vol
		}
		vol.Entry.InSync = append(vol.Entry.InSync, volume.Holder{Node: s.Node})
		vol.Copies = append(vol.Copies, Copy{s.Node, r})
	}
	for id, vol := range found {
		out = append(out, NotAdopted{*vol, vol.whyNotAdopted(settings, refused[id]), refused[id] != ""})
	}
	slices.SortFunc(out, func(a, b NotAdopted) int { return cmp.Compare(a.Entry.Volume, b.Entry.Volume) })
	return out
}

// OnlyInShards reports whether the volume exists only as shards.
func (vol *Volume) OnlyInShards() bool {
	return !slices.ContainsFunc(vol.Copies, func(c Copy) bool { return c.Report.Shards.Data == 0 })
}

// whyNotAdopted says why a volume is not adopted, and how to get it adopted.
func (vol *Volume) whyNotAdopted(settings Settings, refused string) string {
	marked := slices.ContainsFunc(vol.Copies, func(c Copy) bool { return c.Report.Marked })
	switch {
	case refused == "" && vol.OnlyInShards():
		return "SeaweedFS has erasure-coded it, and it stays in those shards while none is missing; " +
			"every node can read and delete its files"
	case settings.NoAdopt:
		return "master.adopt is false, so it is read-only; " +
			"to adopt it, set master.adopt = true on all masters and restart them"
	case refused != "":
		return refused
	case slices.ContainsFunc(vol.Copies, func(c Copy) bool { return c.Report.Adoptable }):
		return "it is about to be adopted"
	case marked:
		return fmt.Sprintf("it was marked read-only in SeaweedFS; run weedd readonly --undo %d to adopt it", vol.Entry.Volume)
	}
	return vol.Copies[0].Report.Reason
}
