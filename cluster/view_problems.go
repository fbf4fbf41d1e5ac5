package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/volume"
)

// ViewProblem is something that an operator should know. An error means that copies, space
// or service are lost now. A warning may lead to that. Info is harmless.
type ViewProblem struct {
	Type     string `json:"type,omitempty"`    // the same for all problems with one cause, such as "node-down"; "" if a command found it
	About    string `json:"about,omitempty"`   // the node, disk, bucket or target that has it; "" for the store, or any number of volumes
	Severity string `json:"severity"`          // SeverityError, SeverityWarn or SeverityInfo
	What     string `json:"what"`              // a sentence, such as "volume 7: 1 of 2 copies available (10.0.0.2:8080 is away)"
	First    string `json:"first,omitempty"`   // what a person must do, before Command if there is one
	Command  string `json:"command,omitempty"` // a shell command that ends the problem; "" for none
	On       string `json:"on,omitempty"`      // the host that Command is for; "" for any with a master
	// Headline is set on a warning that ends the word "healthy", and View.Health says it instead. Such a
	// problem is no error, because errors hold up restarts, and stopping a host risks nothing more.
	// On an error, View.Health says it before the number of errors.
	Headline string `json:"headline,omitempty"`
	// Planned says that the problem is a server which was stopped as planned.
	Planned bool `json:"planned,omitempty"`
	// Remedy is nil unless weedd fix can mend the problem. The pointer keeps a ViewProblem comparable, as it was released.
	Remedy *Remedy `json:"remedy,omitempty"`
}

// The types of problems that masters also report while none of them leads.
const (
	ProblemNoLeader     = "no-leader"
	ProblemMasterDown   = "master-down"
	ProblemNodeDown     = "node-down"
	ProblemDiskOutOfUse = "disk-out-of-use"
)

// Then separates the steps of ViewProblem.First. That stays one line, as older commands expect.
const Then = "; then "

// Steps returns the lines in which First is shown. They have numbers if there are several.
func (p ViewProblem) Steps() []string {
	if p.First == "" {
		return nil
	}
	steps := strings.Split(p.First, Then)
	if len(steps) > 1 {
		for i, step := range steps {
			steps[i] = fmt.Sprintf("%d. %s", i+1, step)
		}
	}
	if p.Command != "" {
		steps[len(steps)-1] += "; then:"
	}
	return steps
}

// Advice returns the lines with what to do, and what to type.
func (p ViewProblem) Advice() (lines []string) {
	if p.Remedy != nil {
		lines = []string{FixHint}
	}
	lines = append(lines, p.Steps()...)
	switch {
	case p.Command == "":
		return lines
	case p.On != "":
		return append(lines, "on "+p.On+": "+p.Command)
	}
	return append(lines, p.Command)
}

// CheckNotRunning is the first step for a node that seems to be down.
const CheckNotRunning = "check that weedd is not running there (if it is, weedd doctor on that host shows why it is not seen)"

// The severities of a ViewProblem, the most severe first.
const (
	SeverityError = "error"
	SeverityWarn  = "warn"
	SeverityInfo  = "info"
)

// Rank orders problems: the most severe has the lowest.
func (p ViewProblem) Rank() int {
	switch p.Severity {
	case SeverityError:
		return 0
	case SeverityWarn:
		return 1
	}
	return 2
}

// ProblemGroup is a group of problems that differ only in names and numbers.
type ProblemGroup []ViewProblem

// maxUngrouped is how many problems of one kind are still shown one by one.
const maxUngrouped = 3

// Kind returns severity and text, with every word that contains a digit masked. Problems
// that differ only in names and numbers have the same kind.
func (p ViewProblem) Kind() string {
	words := strings.Fields(p.What)
	for i, w := range words {
		if strings.ContainsAny(w, "0123456789") {
			words[i] = "#"
		}
	}
	return p.Severity + " " + strings.Join(words, " ")
}

// GroupProblems groups the problems of one kind if there are more than maxUngrouped of them. It
// keeps their order.
func GroupProblems(problems []ViewProblem) (groups []ProblemGroup) {
	count := map[string]int{}
	for _, p := range problems {
		count[p.Kind()]++
	}
	groupOf := map[string]int{} // by kind, an index into groups
	for _, p := range problems {
		kind := p.Kind()
		if i, seen := groupOf[kind]; seen && count[kind] > maxUngrouped {
			groups[i] = append(groups[i], p)
			continue
		}
		groupOf[kind] = len(groups)
		groups = append(groups, ProblemGroup{p})
	}
	return groups
}

func (a ProblemGroup) String() string {
	if len(a) == 1 {
		return a[0].What
	}
	return fmt.Sprintf("%d like this one: %s", len(a), a[0].What)
}

// Severity returns the severity that all of them share.
func (a ProblemGroup) Severity() string { return a[0].Severity }

// NotKnownYet begins the Health of a cluster that has yet to find out how it is.
const NotKnownYet = "not known yet"

// Health sums up the view in a few words. It says "healthy" only if every volume has the copies
// that were asked for, there is room for more files, and no problem has a headline.
func (v View) Health() string {
	count := map[string]int{}
	for _, p := range v.Problems {
		count[p.Severity]++
	}
	warnings := volume.Count(count[SeverityWarn], "warning")
	// Trouble of the store comes before an overdue bucket, since it may be the cause.
	isOverdue := func(p ViewProblem) bool { return p.Type == BucketOverdue }
	headlined := slices.IndexFunc(v.Problems, func(p ViewProblem) bool { return p.Headline != "" && !isOverdue(p) })
	overdue := slices.IndexFunc(v.Problems, isOverdue)
	switch {
	case headlined >= 0 && v.Problems[headlined].Severity == SeverityError:
		return v.Problems[headlined].Headline + ", " + volume.Count(count[SeverityError], "error")
	case count[SeverityError] > 0:
		return volume.Count(count[SeverityError], "error")
	case slices.ContainsFunc(v.Nodes, ViewNode.Unheard):
		return NotKnownYet + ": the new leader is waiting for reports"
	case v.S3.IsPending():
		return NotKnownYet + ": S3 is starting, or electing a leader"
	case v.S3 != nil && !v.S3.IsServed():
		return "S3 is not served, " + warnings
	case headlined >= 0:
		return v.Problems[headlined].Headline + ", " + warnings
	case v.RefusesUploads():
		return "uploads are refused, " + warnings
	case count[SeverityWarn] > 0 && v.S3 != nil && !v.S3.IsWhole():
		return "degraded, " + warnings
	case count[SeverityWarn] > 0 && v.hasDegraded():
		return "degraded, " + warnings
	case v.S3.IsUnchecked():
		return NotKnownYet + ": the objects of S3 are being checked"
	case overdue >= 0:
		return v.Problems[overdue].Headline + ", " + warnings
	case count[SeverityWarn] > 0:
		return "healthy, " + warnings
	}
	return "healthy"
}

// unknownPatience is how long the health may be unknown before those who poll it are alarmed.
const unknownPatience = 5 * time.Minute

// PassesAsHealthy is the verdict for those who poll: Health begins with "healthy", or has only just become unknown.
func (v View) PassesAsHealthy() bool {
	if !strings.HasPrefix(v.Health(), NotKnownYet) {
		return strings.HasPrefix(v.Health(), "healthy")
	}
	hasHeadline := slices.ContainsFunc(v.Problems, func(p ViewProblem) bool { return p.Headline != "" })
	return !hasHeadline && !v.RefusesUploads() && time.Duration(v.UnknownSeconds)*time.Second < unknownPatience
}

// RefusesUploads reports whether the leader has found no room for files with the default replication.
func (v View) RefusesUploads() bool {
	return slices.ContainsFunc(v.Problems, func(p ViewProblem) bool { return p.Type == UploadsRefused })
}

// The types of problems that are only warnings, so that the store can still be restarted host by host.
const (
	UploadsRefused = "uploads-refused"
	ObjectsLost    = "objects-lost"
)

// BucketNearQuota is the type of the problem of buckets that soon refuse uploads, or do so already.
const BucketNearQuota = "bucket-near-quota"

// hasDegraded reports whether any volume is degraded, listed or not. New volumes do not count.
func (v View) hasDegraded() bool {
	if v.Summary != nil {
		return v.Summary.Degraded.Volumes > 0
	}
	return slices.ContainsFunc(v.Volumes, func(vol ViewVolume) bool { return vol.Entry.State != volume.StateNew && vol.Degraded() })
}

// NameData adds --data dir to each advice to run weedd recover on the master that has made v. dir is "" if the command
// finds that master's configuration by itself.
func (v *View) NameData(dir string) {
	if dir == "" {
		return
	}
	command := "weedd recover --data " + volume.ShellQuote(dir)
	for i, p := range v.Problems {
		v.Problems[i].Command = strings.Replace(p.Command, "weedd recover", command, 1)
		if len(v.Masters) == 1 { // otherwise the steps may be for another master
			v.Problems[i].First = strings.ReplaceAll(p.First, "weedd recover --names", command+" --names")
		}
	}
}
