package leader

import (
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// Problems of the targets of S3. The cluster serves as well with them as without, so only a loss is an error.
const (
	targetBehind     problemType = "target-behind"
	targetRejects    problemType = "target-rejects"
	targetDropped    problemType = "target-dropped"
	targetPaused     problemType = "target-paused"
	targetSecret     problemType = "target-secret"
	targetBucketGone problemType = "target-bucket-gone"
	targetPromoted   problemType = "target-promoted"
	targetIncomplete problemType = "target-incomplete"
	targetExtra      problemType = "target-extra"
)

const (
	failurePatience = time.Minute // a receiver restarts in less
	backlogPatience = 5 * time.Minute
)

// targetProblems reports the trouble of each target. The errors of a target are never quoted in a problem's What. They
// may change with each attempt, and each new What is logged as a new event.
func targetProblems(targets []cluster.S3Target) (problems []cluster.ViewProblem) {
	for _, t := range targets {
		firstOfTarget := len(problems)
		if p, ok := deliveryProblem(t); ok {
			problems = append(problems, p)
		}
		if t.Dropped > 0 {
			p := errorProblem(targetDropped, "%s will never get %s, because its backlog was full",
				t.Title(), volume.Count(t.Dropped, "event"))
			p = withFirstStep(p, "get it to accept its backlog"+cluster.Then+
				"let its application catch up by listing the buckets")
			problems = append(problems, withCommand(p, "", "weedd s3 target resume", t.Name))
		}
		if t.Extra > 0 && !t.BucketGone {
			p := infoProblem(targetExtra, "at its last comparison, %s had %s that the bucket lacked",
				t.Title(), volume.Count(t.Extra, "object"))
			problems = append(problems, withFirstStep(p, "weedd s3 target compare %s lists them: "+
				"either it has missed their deletion, which --remove-extra fixes, or this cluster has lost them, "+
				"and they are the only copy", t.Name))
		}
		about(t.Name, problems[firstOfTarget:]...) // sets their subject in place
	}
	return problems
}

// deliveryProblem reports the first of the reasons why a target lacks changes. It returns false if there is none.
func deliveryProblem(t cluster.S3Target) (p cluster.ViewProblem, ok bool) {
	failingFor, backlogAge := time.Duration(t.FailingSeconds)*time.Second, time.Duration(t.OldestSeconds)*time.Second
	// failingFor starts at 0 with each new leader. So a short failure also counts as long if the backlog is old.
	hasLongFailed := failingFor >= failurePatience || failingFor > 0 && backlogAge >= backlogPatience
	switch {
	case t.BucketGone:
		p = warnProblem(targetBucketGone,
			"%s has lost its source: that bucket was deleted, and a new bucket of the same name would not be copied",
			t.Title())
		return withCommand(p, "", "weedd s3 target remove", t.Name), true
	case t.Paused == cluster.PausedByOperator:
		p = infoProblem(targetPaused, "%s is paused %s", t.Title(), t.Paused)
		if t.Bucket != "" {
			p = withFirstStep(p, "if clients have written to a mirror, copy their changes back, because resuming undoes them")
		}
		return withCommand(p, "", "weedd s3 target resume", t.Name), true
	case t.Paused != "":
		p = warnProblem(targetPaused, "%s is paused %s", t.Title(), t.Paused)
		p = withFirstStep(p, "make sure that it should get this cluster's changes")
		if t.Bucket != "" {
			p = withFirstStep(p, "it may have newer objects than the bucket: "+
				"save what you need of those that weedd s3 target compare %s lists", t.Name)
		}
		return withCommand(p, "", "weedd s3 target resume", t.Name), true
	case t.Promoted:
		p = warnProblem(targetPromoted, "%s was promoted, and accepts no changes from this cluster", t.Title())
		return withFirstStep(p, `send the bucket's writers to that site, and follow "Failing back" in SECOND-SITE.md`), true
	case t.SecretUnopened:
		p = warnProblem(targetSecret, "%s gets nothing, because its secret cannot be decrypted", t.Title())
		return withFirstStep(p, "put the missing encryption key back, "+
			"or give the secret again with weedd s3 target set %s, and --secret-file or --credentials", t.Name), true
	case hasLongFailed:
		p = warnProblem(targetBehind, "%s has failed for %v", t.Title(), failingFor)
		return withFirstStep(p,
			"remove the cause, and weedd goes on by itself; weedd s3 target test %s tries it now (%s)",
			t.Name, t.LastError), true
	case t.Rejected > 0:
		p = warnProblem(targetRejects, "%s rejects the changes of some objects", t.Title())
		return withFirstStep(p,
			"remove the cause, and weedd tries them again by itself; weedd s3 target list names one (%s)",
			t.LastError), true
	case backlogAge >= backlogPatience:
		p = warnProblem(targetBehind, "%s is %v behind", t.Title(), backlogAge)
		return withFirstStep(p,
			"wait while its backlog shrinks; if it grows, the target or the link is too slow for the writes"), true
	case t.Incomplete && t.Backlog == 0 && t.LastError != "": // without a backlog, the error is not that of a change
		p = warnProblem(targetIncomplete, "%s may lack objects, because its first copy or comparison fails", t.Title())
		return withFirstStep(p, "remove the cause, and weedd goes on by itself (%s)", t.LastError), true
	case t.Incomplete:
		return infoProblem(targetIncomplete,
			"%s may lack more than its backlog, until its first copy or comparison has finished", t.Title()), true
	}
	return p, false
}
