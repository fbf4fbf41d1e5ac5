package summary

import (
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// groups sums up volumes by their Spec, in the order in which each Spec first appears.
type groups struct {
	list  []cluster.ViewGroup
	index map[groupKey]int
}

type groupKey struct {
	spec    volume.Spec
	foreign bool
}

// add adds g to the group with the same Spec, or begins that group.
func (gs *groups) add(g *cluster.ViewGroup) {
	key := groupKey{g.Spec, g.Foreign}
	if i, ok := gs.index[key]; ok {
		addGroup(&gs.list[i], g)
		return
	}
	if gs.index == nil {
		gs.index = map[groupKey]int{}
	}
	gs.index[key] = len(gs.list)
	gs.list = append(gs.list, *g)
}

// groupOf returns the group that has only v.
func groupOf(v *cluster.ViewVolume, s state, foreign bool) cluster.ViewGroup {
	sum := v.Sum()
	return cluster.ViewGroup{
		Spec: v.Entry.Spec, Foreign: foreign,
		Volumes: 1, Open: oneIf(v.Entry.State == volume.StateOpen), InShards: oneIf(s.inShards), Degraded: oneIf(s.degraded), Unreported: oneIf(!s.reported),
		Copies: len(v.Copies), Requested: s.requested, Available: s.available, Unheard: s.unheard,
		Files: sum.Files, Deleted: min(sum.Deleted, sum.Files), Garbage: sum.Garbage, Bytes: sum.Size, Disk: sum.Physical,
	}
}

func oneIf(is bool) int {
	if is {
		return 1
	}
	return 0
}

func addGroup(to, g *cluster.ViewGroup) {
	to.Volumes += g.Volumes
	to.Open += g.Open
	to.InShards += g.InShards
	to.Degraded += g.Degraded
	to.Unreported += g.Unreported
	to.Copies += g.Copies
	to.Requested += g.Requested
	to.Available += g.Available
	to.Unheard += g.Unheard
	to.Files += g.Files
	to.Deleted += g.Deleted
	to.Garbage += g.Garbage
	to.Bytes += g.Bytes
	to.Disk += g.Disk
}

// Total adds up groups. The result has no Spec.
func Total(all []cluster.ViewGroup) (total cluster.ViewGroup) {
	for i := range all {
		addGroup(&total, &all[i])
	}
	return total
}

// Adopted returns the groups of the volumes that are in the catalog.
func Adopted(all []cluster.ViewGroup) (out []cluster.ViewGroup) {
	for _, g := range all {
		if !g.Foreign {
			out = append(out, g)
		}
	}
	return out
}

// ByCollection sorts groups into their collections.
func ByCollection(all []cluster.ViewGroup) map[string][]cluster.ViewGroup {
	out := map[string][]cluster.ViewGroup{}
	for _, g := range all {
		out[g.Spec.Collection] = append(out[g.Spec.Collection], g)
	}
	return out
}

// OfFiles leaves out the groups that hold the pieces of S3's objects.
func OfFiles(groups []cluster.ViewGroup) []cluster.ViewGroup {
	return slices.DeleteFunc(slices.Clone(groups), func(g cluster.ViewGroup) bool { return volume.IsReserved(g.Spec.Collection) })
}
