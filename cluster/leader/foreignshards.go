package leader

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// foreignShardProblems reports problems of volumes that SeaweedFS erasure-coded and that are not
// adopted, from the reports of the nodes that are alive. Missing shards of these are not
// rebuilt.
func foreignShardProblems(
	strays []placement.Stray, alive map[volume.NodeID]bool, settings placement.Settings,
) (out []cluster.ViewProblem) {
	volumes := map[volume.ID][]placement.Stray{}
	for _, s := range strays {
		if s.Report.IsForeign() && !s.Deleted && s.Report.Shards.Data > 0 {
			volumes[s.Report.Volume] = append(volumes[s.Report.Volume], s)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(volumes)) {
		out = append(out, foreignVolumeShardProblems(id, volumes[id], alive, settings.WithDefaults())...)
	}
	return out
}

// foreignVolumeShardProblems reports what is wrong with the shards of one foreign volume: some are missing,
// some are of another encoding than the first node's, or the nodes differ in which files are deleted.
func foreignVolumeShardProblems(
	id volume.ID, nodes []placement.Stray, alive map[volume.NodeID]bool, settings placement.Settings,
) (out []cluster.ViewProblem) {
	encoding := nodes[0].Report.Shards
	var available uint32 // a bit for each shard
	var withOtherEncoding []volume.NodeID
	deletionsDiffer := false
	for _, n := range nodes {
		switch shards := n.Report.Shards; {
		case !alive[n.Node]: // its shards count as missing
		case shards.Fits(encoding):
			available |= shards.Here
			deletionsDiffer = deletionsDiffer || shards.Deleted != encoding.Deleted
		default:
			withOtherEncoding = append(withOtherEncoding, n.Node)
		}
	}
	missing := encoding.All() &^ available
	what := fmt.Sprintf("volume %d is erasure-coded, and %d of its %d shards are missing (%v)",
		id, bits.OnesCount32(missing), encoding.Data+encoding.Parity, volume.ShardNumbers(missing))
	switch {
	case !encoding.Enough(available):
		out = append(out, errorProblem(foreignShardsLost,
			"%s: its files cannot be read until %d shards are available; bring back the disks that had them",
			what, encoding.Data))
	case missing != 0:
		next := fmt.Sprintf("unless the missing shards return within %v, the volume is adopted and gets copies; "+
			"weedd code %d does that immediately", settings.RepairAfter, id)
		if settings.NoAdopt {
			next = "bring back the disks that had them, or set master.adopt = true so that the volume gets copies"
		}
		out = append(out, warnProblem(foreignShardsMissing,
			"%s: its files are read from the other shards, and it can survive the loss of %d more; %s",
			what, bits.OnesCount32(available)-encoding.Data, next))
	}
	if len(withOtherEncoding) > 0 {
		p := errorProblem(foreignShardsMixed,
			"volume %d: the shards on %v come from a different encoding than those on node %s, "+
				"and are not used with them", id, withOtherEncoding, nodes[0].Node)
		out = append(out, withFirstStep(p,
			"move the shards of the older encoding out of their directories, and restart weedd there"))
	}
	if deletionsDiffer {
		out = append(out, warnProblem(foreignShardsBehind, "volume %d is erasure-coded, "+
			"and not all of its nodes know yet which files are deleted; do not give their disks back to SeaweedFS", id))
	}
	return out
}
