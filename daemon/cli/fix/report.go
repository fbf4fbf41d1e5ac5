package fix

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/volume"
)

// ledger is what a run has to tell at its end.
type ledger struct {
	lost, left   []string
	mustRunAgain bool
	needsHosts   bool // some were given up
	lacksFiles   bool // a restore of files by id is left to do
}

func addLine(lines []string, line string) []string {
	if slices.Contains(lines, line) {
		return lines
	}
	return append(lines, line)
}

// lose notes what is lost.
func (l *ledger) lose(format string, args ...any) {
	l.lost = addLine(l.lost, fmt.Sprintf(format, args...))
}

// toDo notes what is left for the person to do.
func (l *ledger) toDo(format string, args ...any) {
	l.left = addLine(l.left, "* "+fmt.Sprintf(format, args...))
}

// toType notes a command for the last of those.
func (l *ledger) toType(line string) { l.left = addLine(l.left, "    "+line) }

// report says what works, what was lost, and what is left to do. It returns nil if the store is healthy, and no step is left.
func (r *run) report() error {
	if r.unanswered != nil {
		r.printLedger()
		return r.unanswered
	}
	lacksMasters := r.lacksMasters()
	if r.needsHosts || lacksMasters {
		r.toDo(`Install a new host for each lost one: see "A new host" in EMERGENCIES.md.`)
	}
	if lacksMasters && !r.needsHosts {
		r.toDo("If the store is to keep fewer masters instead, lower master.expect in its configuration.")
	}
	isNeeded := func(s step) bool { return s.Kind != cluster.UseDisk && s.Kind != cluster.SearchAgain && s.isKnown() }
	if r.mustRunAgain || lacksMasters || slices.ContainsFunc(r.steps, isNeeded) {
		r.toDo("Run weedd fix again, to go on.")
		r.mustRunAgain = true
	}
	r.list("What works:", whatWorks(r.view))
	r.list("The status advises:", r.adviceByHand())
	r.printLedger()
	if !strings.HasPrefix(r.view.Health(), "healthy") || r.mustRunAgain || r.lacksFiles {
		return command.WithExitCode(command.ExitProblems, errors.New("something is left to do"))
	}
	r.begin("The store is healthy.")
	if r.actedAt.IsZero() {
		r.say("weedd fix cannot see a wrong delete, or a host that was rolled back to a snapshot. For those, see EMERGENCIES.md.")
	}
	return nil
}

func (r *run) printLedger() {
	r.list("What is lost:", r.lost)
	r.list("Left to do:", r.left)
}

func (r *run) list(title string, lines []string) {
	if len(lines) > 0 {
		r.begin("%s", title)
	}
	for _, line := range lines {
		r.say("  %s", line)
	}
}

// lacksMasters reports whether the store has fewer masters than it began with, which the status does not know.
func (r *run) lacksMasters() bool {
	return r.view.Leader.ID != "" && r.view.Disks == nil && len(r.view.Masters) < r.Host.Config.Master.Expect
}

// unreadable are the types of problems with which reads fail.
var unreadable = []string{"volume-unreadable", "volumes-unsure", "shards-too-few", cluster.ObjectsLost}

func lacksData(p cluster.ViewProblem) bool { return slices.Contains(unreadable, p.Type) }

func whatWorks(v cluster.View) (lines []string) {
	if v.Leader.ID == "" {
		return []string{"Uploads and S3 do not work, because no master leads."}
	}
	switch {
	case v.S3 == nil:
	case v.S3.IsServed() && v.S3.Contents != nil:
		c := v.S3.Contents
		lines = append(lines, fmt.Sprintf("S3 answers, and lists %s in %s.", volume.Count(c.Objects, "object"), volume.Count(c.Buckets, "bucket")))
	default:
		lines = append(lines, "S3 does not answer.")
	}
	if v.RefusesUploads() {
		lines = append(lines, "Uploads are refused.")
	}
	if v.S3.HasAcceptedLoss() {
		lines = append(lines, "Objects whose loss was accepted may still be unreadable. weedd s3 check lists them.")
	}
	if slices.ContainsFunc(v.Problems, lacksData) {
		return append(lines, "Some data cannot be read.", "status: "+v.Health())
	}
	if v.Repair.Bytes > 0 {
		lines = append(lines, fmt.Sprintf("%s of copies must still be rebuilt; weedd status shows the progress.", command.FormatBytes(v.Repair.Bytes)))
	}
	if survival := v.Survival(); survival.Text != "" {
		lines = append(lines, survival.Label+": "+survival.Text)
	}
	return append(lines, "status: "+v.Health())
}

// isKnown reports whether this build has a procedure for the step.
func (s step) isKnown() bool {
	return slices.ContainsFunc(procedures, func(p procedure) bool { return p.kind == s.Kind })
}

// consequences are the beginnings of the types of problems that follow from a lost host or disk.
var consequences = []string{"volume", "shards-", "primary-down", "repair-stuck", "drain-stuck", cluster.ProblemMasterDown, cluster.ProblemDiskOutOfUse}

// adviceByHand returns the status's own advice for the errors and warnings without a step, or whose step has failed.
// It leaves out what may only follow from an error that still has a step.
func (r *run) adviceByHand() (lines []string) {
	steps := slices.DeleteFunc(slices.Clone(r.steps), func(s step) bool { return !s.isKnown() || slices.Contains(r.failed, s.key()) })
	hasCause := slices.ContainsFunc(steps, func(s step) bool { return slices.ContainsFunc(s.problems, isError) })
	problems := slices.DeleteFunc(slices.Clone(r.view.Problems), func(p cluster.ViewProblem) bool {
		hasStep := slices.ContainsFunc(steps, func(s step) bool { return slices.Contains(s.problems, p) })
		isConsequence := slices.ContainsFunc(consequences, func(start string) bool { return strings.HasPrefix(p.Type, start) })
		return p.Severity == cluster.SeverityInfo || hasStep || hasCause && isConsequence
	})
	for _, group := range cluster.GroupProblems(problems) {
		lines = append(lines, fmt.Sprintf("%s: %s", group.Severity(), group))
		byHand := group[0]
		byHand.Remedy = nil
		for _, line := range byHand.Advice() {
			lines = append(lines, "  → "+line)
		}
	}
	return lines
}
