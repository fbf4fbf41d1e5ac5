package leader

import (
	"cmp"
	"maps"
	"slices"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

const diskRetyped problemType = "disk-retyped"

// retypedProblems reports directories whose configured disk type differs from that of the volumes in them, as after a
// change of the configuration. There is one problem for each directory and type of volumes. Nodes that are down are
// skipped.
func retypedProblems(v placement.View) (out []cluster.ViewProblem) {
	type place struct {
		node                volume.NodeID
		dir                 string
		dirType, volumeType volume.DiskType
	}
	copyCounts := map[place]int{}
	for i := range v.Volumes {
		vol := &v.Volumes[i]
		for _, c := range vol.Copies {
			if vol.IsRetyped(c) {
				dirType, volumeType := cmp.Or(c.Report.Spec.Disk, "hdd"), cmp.Or(vol.Entry.Spec.Disk, "hdd")
				copyCounts[place{node: c.Node, dir: c.Report.Dir, dirType: dirType, volumeType: volumeType}]++
			}
		}
	}
	places := slices.SortedFunc(maps.Keys(copyCounts), func(a, b place) int {
		return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.dir, b.dir), cmp.Compare(a.volumeType, b.volumeType))
	})
	for _, at := range places {
		i := slices.IndexFunc(v.Nodes, func(n placement.Node) bool { return n.ID == at.node && n.Alive })
		if i < 0 {
			continue
		}
		p := warnProblem(diskRetyped, "volume server %s: %s has type %s, but holds volumes of type %s (%d); "+
			"it gets no new volumes for uploads of type %[4]s",
			at.node, at.dir, at.dirType, at.volumeType, copyCounts[at])
		p = withFirstStep(p, "set type = %q for that directory in the configuration, because a volume keeps its type",
			at.volumeType)
		out = append(out, withCommand(p, v.Nodes[i].URL, "systemctl restart weedd"))
	}
	return out
}
