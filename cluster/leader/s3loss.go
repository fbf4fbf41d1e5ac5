package leader

import (
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/volume"
)

// Problems of data that S3 has lost.
const (
	objectsLost     problemType = "objects-lost"
	metadataDamaged problemType = "names-damaged"
)

// surelyUnreadable is what the status says of objects that lack blobs, unless data is out of reach.
const surelyUnreadable = "cannot be read"

// lostObjectProblems reports objects that lack blobs. It is a warning: no copy of those is left that a
// restart could put at risk.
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
	p = withFirstStep(p, "%s, which repairs them; or upload them again, or delete them; a replica gets them from its source by itself; only after that, accept the loss of the rest", v.Backup.RestoreAdvice("s3:// --repair"))
	if slices.ContainsFunc(v.Nodes, func(n cluster.ViewNode) bool { return len(n.Aside) > 0 }) {
		p.First = "a copy that was set aside may have their bytes, so keep it, and see what this status says of it" + cluster.Then + p.First
	}
	p.First = strings.Join(append(cutTailSteps(v), p.First), cluster.Then)
	return []cluster.ViewProblem{withCommand(withHeadline(p, "objects are lost"), "", "weedd s3 check --accept-loss")}
}

// maxNamedTails limits the folders in cut/ that the advice names.
const maxNamedTails = 5

// cutTailSteps says how to repair objects from the records of S3 that were cut off, the newest first.
func cutTailSteps(v *cluster.View) []string {
	type nodeTail struct {
		volume.CutTail
		node volume.NodeID
	}
	var tails []nodeTail
	for _, n := range v.Nodes {
		for _, t := range n.CutTails {
			if n.Alive && !t.Lost && t.Collection == volume.ReservedCollection(v.S3.Store) {
				tails = append(tails, nodeTail{t, n.ID})
			}
		}
	}
	if len(tails) == 0 {
		return nil
	}
	slices.SortStableFunc(tails, func(a, b nodeTail) int { return a.Compare(b.CutTail) })
	var hosts []volume.NodeID // one node of each
	commands := map[volume.NodeID]string{}
	for _, t := range tails[:min(len(tails), maxNamedTails)] {
		if v.IsOneHost() {
			t.node = tails[0].node
		}
		if commands[t.node] == "" {
			hosts, commands[t.node] = append(hosts, t.node), "weedd s3 salvage"
		}
		commands[t.node] += " --from " + volume.ShellQuote(t.Path)
	}
	steps := []string{"records that were cut off may have their bytes; use them now, since weedd keeps them only for a week, unless their directory ends in -kept"}
	for _, node := range hosts {
		steps = append(steps, fmt.Sprintf("run on the host of node %s: %s", node, commands[node]))
	}
	if more := len(tails) - maxNamedTails; more > 0 {
		steps = append(steps, fmt.Sprintf("do the same for %d more, which weedd events --since 0 names", more))
	}
	return steps
}

// metadataDamageProblem reports a master that has found damage in its database of S3's metadata, and runs on until it
// needs a damaged row. The advice depends on whether the other masters have the metadata intact.
func metadataDamageProblem(v *cluster.View, damaged cluster.NamesMember) cluster.ViewProblem {
	p := withHeadline(warnProblem(metadataDamaged, "master %s has damage in the metadata of S3: %s", damaged.Address, damaged.Damage), "the metadata of S3 is damaged")
	intact := slices.DeleteFunc(slices.Clone(v.S3.Members), func(m cluster.NamesMember) bool { return m.ID == damaged.ID || m.Damage != "" })
	switch {
	case v.S3.CanDoWithout(damaged.ID):
		return withFirstStep(p, "wait: it is about to get a new copy from the other masters")
	case len(intact) == 0:
		return withFirstStep(p, "no master has intact metadata; try a new backup at once, and keep the older ones; then stop weedd on all masters, "+
			"run weedd recover --names --empty-names --yes on one, and start them; then restore: %s", v.Backup.RestoreAdvice("s3://"))
	case slices.ContainsFunc(intact, func(m cluster.NamesMember) bool { return !m.Current }):
		return withFirstStep(p, "bring back the other masters; it then gets a new copy of the metadata by itself")
	}
	return withFirstStep(p, "stop weedd there, move the subdirectory called names out of its data directory, and start weedd; S3 may then wait for the step that this status shows next")
}
