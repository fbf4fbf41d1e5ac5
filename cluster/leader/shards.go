package leader

import (
	"weedd/cluster"
)

// Problems of what copies consist of.
const (
	shardsTooFew  problemType = "shards-too-few"
	shardsMissing problemType = "shards-missing"
	filesRemoved  problemType = "files-removed"
)

// missingPartProblems reports shards and files that a volume lacks. Counting copies does not show
// them: a copy that has lost some still follows its primary.
func missingPartProblems(vol cluster.ViewVolume) (out []cluster.ViewProblem) {
	id := vol.Entry.Volume
	switch shards, inShards := vol.Shards(); {
	case !inShards || vol.Entry.Unsure: // an unsure volume waits for the end of a recovery
	case !shards.Readable:
		p := errorProblem(shardsTooFew, "volume %d: only %d of %d shards are available, and reading needs %d, "+
			"so many of its files cannot be read; the shards %v are missing%s",
			id, shards.Have, shards.Of, shards.Need, shards.Missing, describeUnavailable(vol))
		out = append(out, withFirstStep(p, "bring back the nodes or disks that had them, and nothing else is needed; "+
			"if they are gone, weedd forget %d abandons the volume, and only a backup has its files", id))
	case shards.Have < shards.Of && !vol.Degraded(): // a degraded volume is reported already
		out = append(out, warnProblem(shardsMissing, "volume %d: %d of %d shards are available, "+
			"and reading needs %d; the shards %v are rebuilt as soon as a node can take them",
			id, shards.Have, shards.Of, shards.Need, shards.Missing))
	}
	for _, c := range vol.Copies {
		switch r := c.Report; {
		case r == nil || r.Removed.Files == "" || c.State == cluster.CopyAway:
		case r.Removed.Err == "":
			out = append(out, warnProblem(filesRemoved,
				"volume %d: another program has removed or replaced %s on node %s, which is writing them back; "+
					"do not stop it meanwhile", id, r.Removed.Files, c.Node))
		default:
			p := errorProblem(filesRemoved, "volume %d: another program has removed or replaced %s on node %s, "+
				"which has them open but cannot write them back: %s", id, r.Removed.Files, c.Node, r.Removed.Err)
			out = append(out, withFirstStep(p,
				"do not stop that node; make space in %s or remove the other cause, or drain that directory", r.Dir))
		}
	}
	return out
}
