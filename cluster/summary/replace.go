package summary

import (
	"slices"

	"weedd/cluster"
)

// Replace returns sum after some of its volumes have changed. before and after are the summaries of
// only those volumes. None of them may have a problem or another Spec, and no query a filter. Replace
// returns nil if the copies are in other directories now. It changes none of its arguments.
func Replace(sum, before, after *cluster.ViewSummary) *cluster.ViewSummary {
	if !slices.EqualFunc(before.Dirs, after.Dirs, func(x, y cluster.ViewDir) bool { return compareDirs(x, y) == 0 }) {
		return nil
	}
	out := *sum
	out.Dirs = slices.Clone(sum.Dirs)
	for i, was := range before.Dirs {
		at, _ := slices.BinarySearchFunc(out.Dirs, was, compareDirs)
		out.Dirs[at].Bytes += after.Dirs[i].Bytes - was.Bytes
		out.Dirs[at].Disk += after.Dirs[i].Disk - was.Disk
	}
	var all groups
	for _, list := range [][]cluster.ViewGroup{sum.Groups, after.Groups} {
		for i := range list {
			all.add(&list[i])
		}
	}
	for _, g := range before.Groups {
		all.add(negated(g))
	}
	out.Groups = append([]cluster.ViewGroup{}, all.list...)
	return &out
}

// negated returns the group that cancels g in a sum. The unsigned counts wrap around.
func negated(g cluster.ViewGroup) *cluster.ViewGroup {
	return &cluster.ViewGroup{
		Spec: g.Spec, Foreign: g.Foreign,
		Volumes: -g.Volumes, Open: -g.Open, InShards: -g.InShards, Degraded: -g.Degraded, Unreported: -g.Unreported,
		Copies: -g.Copies, Requested: -g.Requested, Available: -g.Available, Unheard: -g.Unheard,
		Files: -g.Files, Deleted: -g.Deleted, Garbage: -g.Garbage, Bytes: -g.Bytes, Disk: -g.Disk,
	}
}
