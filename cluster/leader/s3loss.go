package leader

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/volume"
)

// Problems of data that S3 has lost.
const (
	objectsLost     problemType = cluster.ObjectsLost
	metadataDamaged problemType = "names-damaged"
)

const acceptLossCommand = "weedd s3 check --accept-loss"

// surelyUnreadable is what the status says of objects that lack blobs, unless data is out of reach.
const surelyUnreadable = "cannot be read"

// lostObjectProblems reports objects that lack blobs. This is only a warning, because an error would hold up restarts,
// and those blobs have no copy left that a restart could put at risk.
func lostObjectProblems(v *cluster.View) []cluster.ViewProblem {
	lost := v.S3.LostBlobs()
	if lost == nil || lost.Blobs == 0 {
		return nil
	}
	objects := "objects"
	if lost.Objects > 0 {
		objects = volume.Count(lost.Objects, "object")
	}
	p := warnProblem(objectsLost, "%s of S3 %s for lack of %s of data, %s in all; weedd s3 check lists them",
		objects, surelyUnreadable, volume.Count(lost.Blobs, "piece"), cluster.Bytes(lost.Bytes))
	p = withFirstStep(p, "%s, which repairs those that the backup has; or upload them again, or delete them (for the objects of a backup program, see Backup programs after a loss in EMERGENCIES.md); "+
		"a replica gets them from its source by itself; only after that, accept the loss of the rest",
		v.Backup.RestoreAdvice("s3:// --repair"))
	if slices.ContainsFunc(v.Nodes, func(n cluster.ViewNode) bool { return len(n.Aside) > 0 }) {
		p = withStepBefore(p, "a copy that was set aside may have their bytes, so keep it, and see what this status says of it; "+
			"weedd s3 salvage --from takes them from its directory")
	}
	p = withCutTailSteps(v, p) // records that were cut off the end of a log may have the bytes too
	p = withCommand(withHeadline(p, "objects are lost"), "", acceptLossCommand)
	return []cluster.ViewProblem{p.WithRemedy(cluster.Remedy{Kind: cluster.RepairObjects, Sources: leftoverDirs(v)})}
}

// withSearchAgain warns, in the advice p for some directories, that they may repair objects whose loss is accepted.
func withSearchAgain(v *cluster.View, p cluster.ViewProblem, node volume.NodeID, dirs ...string) cluster.ViewProblem {
	if !v.S3.HasAcceptedLoss() || len(dirs) == 0 {
		return p
	}
	salvage := "weedd s3 salvage"
	for _, dir := range dirs {
		salvage += " --from " + volume.ShellQuote(dir)
	}
	p = withStepBefore(p, "it may have the data of objects whose loss was accepted; unless you have tried that, run on its host: "+salvage)
	return p.WithRemedy(cluster.Remedy{Kind: cluster.SearchAgain, Sources: withSources(nil, node, dirs...)})
}

// asideDirs returns the directories into which a node has moved copies.
func asideDirs(n cluster.ViewNode) (dirs []string) {
	for _, aside := range n.Aside {
		if aside.Moved {
			dirs = append(dirs, path.Dir(aside.Path))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(dirs)))
}

// leftoverDirs returns the directories in cut and aside that may have lost bytes of S3, by node; nil for none.
func leftoverDirs(v *cluster.View) (dirs map[volume.NodeID][]string) {
	for _, n := range v.Nodes {
		own := asideDirs(n)
		for _, tail := range n.CutTails {
			if mayRepairObjects(v, tail) {
				own = append(own, path.Dir(tail.Path))
			}
		}
		if n.Alive && len(own) > 0 {
			dirs = withSources(dirs, n.ID, own...)
		}
	}
	return dirs
}

// withSources adds directories on the host of a node to sources, which may be nil.
func withSources(sources map[volume.NodeID][]string, node volume.NodeID, dirs ...string) map[volume.NodeID][]string {
	if sources == nil {
		sources = map[volume.NodeID][]string{}
	}
	sources[node] = slices.Compact(slices.Sorted(slices.Values(append(dirs, sources[node]...))))
	return sources
}

func mayRepairObjects(v *cluster.View, tail volume.CutTail) bool {
	return !tail.Lost && tail.Collection == volume.ReservedCollection(v.S3.Store)
}

// withCutTailSteps puts the steps of cutTailSteps before those of p.
func withCutTailSteps(v *cluster.View, p cluster.ViewProblem) cluster.ViewProblem {
	return p.WithFirst(strings.Join(append(cutTailSteps(v), p.First), cluster.Then))
}

// cutTailSteps says how to repair objects from cut tails, with one command for each host. A cut tail is the end of a
// copy's log that was cut off although it had intact records. Its node keeps it in a directory for a while.
func cutTailSteps(v *cluster.View) (steps []string) {
	hosts, dirs := cutTailDirs(v)
	if len(hosts) > 0 {
		steps = []string{"records that were cut off may have their bytes; " +
			"use them now, since weedd may keep them only for a week"}
	}
	for _, host := range hosts {
		slices.Sort(dirs[host])
		from := strings.Join(slices.Compact(dirs[host]), " --from ")
		steps = append(steps, fmt.Sprintf(
			"unless you have tried that, run on the host of node %s: weedd s3 salvage --from %s", host, from))
	}
	return steps
}

// cutTailDirs finds the directories that keep records of S3 which were cut off, quoted for a shell. It groups them by
// host, and names each host by one of its nodes. In a cluster of several hosts, each node counts as a host.
func cutTailDirs(v *cluster.View) (hosts []volume.NodeID, dirs map[volume.NodeID][]string) {
	dirs = map[volume.NodeID][]string{}
	for _, n := range v.Nodes {
		for _, tail := range n.CutTails {
			if !n.Alive || !mayRepairObjects(v, tail) {
				continue
			}
			isAnotherHost := dirs[n.ID] == nil && !v.IsOneHost()
			if len(hosts) == 0 || isAnotherHost {
				hosts = append(hosts, n.ID)
			}
			host := hosts[len(hosts)-1]
			dirs[host] = append(dirs[host], volume.ShellQuote(path.Dir(tail.Path)))
		}
	}
	return hosts, dirs
}

// metadataDamageProblem reports a master that has found damage in its database of S3's metadata, and runs on until it
// needs a damaged row. The advice depends on whether the other masters have the metadata intact.
func metadataDamageProblem(v *cluster.View, damaged cluster.NamesMember) cluster.ViewProblem {
	p := warnProblem(metadataDamaged, "master %s has damage in the metadata of S3: %s", damaged.Address, damaged.Damage)
	p = withHeadline(p, "the metadata of S3 is damaged")
	hasDamage := func(m cluster.NamesMember) bool { return m.ID == damaged.ID || m.Damage != "" }
	intact := slices.DeleteFunc(slices.Clone(v.S3.Members), hasDamage)
	switch {
	case v.S3.CanDoWithout(damaged.ID):
		return withFirstStep(p, "wait: it is about to get a new copy from the other masters")
	case len(intact) == 0:
		return withFirstStep(p, "no master has intact metadata; try a new backup at once, and keep the older ones; "+
			"then stop weedd on all masters, "+
			"run weedd recover --names --empty-names --yes on one, and start them; then restore: %s",
			v.Backup.RestoreAdvice("s3://"))
	case slices.ContainsFunc(intact, func(m cluster.NamesMember) bool { return !m.Current }):
		return withFirstStep(p, "bring back the other masters; it then gets a new copy of the metadata by itself")
	}
	return withFirstStep(p, "stop weedd there, move the subdirectory called names out of its data directory, "+
		"and start weedd; S3 may then wait for the step that this status shows next")
}
